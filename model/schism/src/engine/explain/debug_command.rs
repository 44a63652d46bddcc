//! The command that opens a failure in gdb.

use schism_history::verdict::Violation;
use schism_recording::trace::Trace;
use schism_report::explain::{NextCommands, SuggestedCommand};
use schism_search::any_node::AnyNode;

/// `None` unless the nodes have run on the simulated kernel.
pub(super) fn debug_command(
    next: &NextCommands,
    replay: Option<&SuggestedCommand>,
    trace: &Trace<AnyNode>,
    violation: &Violation,
) -> Option<String> {
    if trace.remarks.processes.output_times.is_empty() {
        return None;
    }
    match (&next.reproduce, &next.rerun) {
        (Some(test), Some(_)) => Some(format!("SCHISM_GDB={} {test}", trace.suspect(violation))),
        _ => Some(replay?.for_subcommand("inspect", &["--gdb"]).to_string()),
    }
}
