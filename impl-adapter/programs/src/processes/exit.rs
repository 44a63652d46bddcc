//! Describes a program that has ended by itself, in the same words for both kinds of time.

use crate::output::last_lines_of;
use schism_history::internal::failure_name::NODE_EXIT;
use schism_real_time::runner::program_watch::START_MARK;
use schism_real_time::runner::state::Clause;
use std::fmt::Display;
use std::process::ExitStatus;
use std::time::Duration;

/// A disk error can leave files that a later life refuses. That must happen before the node is ready, or within this
/// time after its start.
pub(super) const RECOVERY_TIME: Duration = Duration::from_secs(5);

pub(super) const EXIT: Clause =
    Clause { property: "no panic", name: NODE_EXIT, rule: "a node runs until a step ends it" };

/// A sentence with the lines that say most about the end of a node's last life.
pub(super) fn describe_output(node: impl Display, printed: &str) -> String {
    match &*last_lines_of(printed) {
        "" if printed.contains(START_MARK) => {
            format!("{node} printed nothing after its last start.")
        }
        "" => format!("{node} printed nothing."),
        lines => format!("The last output of {node}:\n{lines}"),
    }
}

/// The explanation of the failure [`EXIT`].
pub(super) fn describe_exit(
    node: impl Display,
    is_sidecar: bool,
    status: ExitStatus,
    output: &str,
) -> String {
    format!("{} ended ({status}), though no step ended it. {output}", name(node, is_sidecar))
}

/// The error if the cluster had not formed yet.
pub(super) fn describe_failed_start(
    node: impl Display,
    is_sidecar: bool,
    status: ExitStatus,
    output: &str,
) -> String {
    let is_done = !is_sidecar && status.success();
    let hint = if is_done { " A role that is meant to end needs `once = true`." } else { "" };
    format!("{} ended while it started ({status}).{hint} {output}", name(node, is_sidecar))
}

fn name(node: impl Display, is_sidecar: bool) -> String {
    if is_sidecar { format!("the sidecar of {node}") } else { node.to_string() }
}
