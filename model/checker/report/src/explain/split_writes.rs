//! Names the TCP writes that the simulated kernel has split. The seed chooses them, so no step of the schedule shows them.

use super::failure_context::FailureContext;
use schism_core::fault::SplitWrite;
use schism_core::node::Node;

/// Describes the last split write before a failure, if that failure depends on the seed.
pub(super) fn describe_split_write<N: Node>(context: &FailureContext<'_, N>) -> Option<String> {
    let confidence = &context.counterexample.confidence;
    // Each sender splits writes with only a quarter of the seeds.
    if confidence.moved_failures * 4 >= confidence.moved_runs * 3 {
        return None;
    }
    let mut writes = context.trace.remarks.processes.split_writes.iter();
    let SplitWrite { at, link, first_part, length } =
        writes.rfind(|write| write.at <= context.failure_time())?;
    let [from, to] = link.map(|end| end.map_or_else(|| "a client".to_owned(), |id| id.to_string()));
    Some(format!(
        "At {at}, TCP split a write of {length} bytes from {from} to {to} after byte {first_part}. This \
         matters only if the receiver expects one read to return a whole message."
    ))
}
