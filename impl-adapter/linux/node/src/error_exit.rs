//! Turns an error exit that does not end its node into a warning, for the nodes that no target file describes.

use crate::has_exception_banner;
use schism::NodeId;
use schism_core::warning::{Warning, WarningKind, Weight};
use schism_history::internal::failure_name::message_pattern;
use schism_linux_kernel::{Ending, ErrorExit, ProcessRole};
use schism_linux_types::without_colours;

/// A warning quotes at most this number of the last lines of a process.
const LINES_MAX: usize = 8;

/// Whether the process may have taken work with it that nothing resumes.
pub(crate) fn is_suspicious(exit: &ErrorExit) -> bool {
    exit.role == ProcessRole::Worker && !exit.circumstances.serves_connection
}

/// Returns `None` for a helper, whose status may be routine, and for an exception, which the scanner reports.
pub(crate) fn error_exit_warning(exit: &ErrorExit, node: NodeId) -> Option<Warning> {
    let status = match exit.ending {
        _ if has_exception_banner(&exit.last_output) => return None,
        Ending::Status(status) => format!("exit status: {status}"),
        Ending::Signal(signal) => format!("signal: {signal}"),
        Ending::GaveUp => return None,
    };
    let mut text = match exit.role {
        ProcessRole::Main => format!("ended ({status}) while it was being stopped"),
        ProcessRole::Worker => format!("has a process `{}` that ended ({status})", exit.program),
        ProcessRole::Helper => return None,
    };
    let lines = exit.last_output.lines().filter(|line| !line.trim().is_empty());
    let mut lines: Vec<String> = lines.map(without_colours).collect();
    lines.drain(..lines.len().saturating_sub(LINES_MAX));
    if let Some(last) = lines.last() {
        text += &format!(" after `{last}`");
    }
    let mut warning = Warning::new(WarningKind::Exception, node, message_pattern(&text), text);
    warning.is_of_child = exit.role == ProcessRole::Worker;
    let weight = if is_suspicious(exit) { Weight::Suspicion } else { Weight::Harmless };
    Some(warning.with_details(lines).with_weight(weight))
}
