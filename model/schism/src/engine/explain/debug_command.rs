//! The line of a report with the command that opens its failure in gdb.

use schism_history::verdict::Violation;
use schism_recording::trace::Trace;
use schism_report::explain::NextCommands;
use schism_search::any_node::AnyNode;

/// `None` unless the nodes have run on the simulated kernel.
pub(super) fn debug_line(
    next: &NextCommands,
    trace: &Trace<AnyNode>,
    violation: &Violation,
) -> Option<String> {
    if trace.remarks.output_times.is_empty() {
        return None;
    }
    let command = match (&next.reproduce, &next.rerun) {
        (Some(test), Some(_)) => format!("SCHISM_GDB={} {test}", trace.suspect(violation)),
        (_, replay) => replay.as_ref()?.replacen(" replay", " inspect --gdb", 1),
    };
    Some(format!("debug     {command}"))
}
