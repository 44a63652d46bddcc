//! Says which threads a failing run has stalled, where they stood, and what overtook them.

use super::describe::format_count;
use super::failure_context::FailureContext;
use super::layout::printable;
use schism_core::fault::ThreadDelay;
use schism_core::node::Node;
use schism_history::history::Outcome;
use schism_history::internal::text::DurationText;
use schism_history::time::micros;
use std::cmp::Reverse;

/// Maximum numbers of stalls in a report, and of the threads and requests for each.
const DELAYS_MAX: usize = 2;
const NAMES_MAX: usize = 3;

/// A paragraph for each stall before the failure. Of many, those that the failure's operations overtook come first.
pub(crate) fn describe_stalls<N: Node>(context: &FailureContext<'_, N>) -> Vec<String> {
    let delays = context
        .trace
        .remarks
        .processes
        .thread_delays
        .iter()
        .filter(|it| it.at <= context.failure_time());
    let mut delays: Vec<_> =
        delays.map(|delay| (delay, overtaking_operations(context, delay))).collect();
    delays.sort_by_key(|(delay, operations)| {
        Reverse((operations.first().map(|it| context.is_accused(*it)), delay.at))
    });
    let omitted = delays.split_off(DELAYS_MAX.min(delays.len())).len() as u64;
    delays.sort_by_key(|(delay, _)| delay.at);
    let texts = delays.iter().map(|(delay, operations)| describe_delay(context, delay, operations));
    let rest = (omitted > 0).then(|| {
        format!(
            "The run has {}; the cause may be any of them.",
            format_count(omitted + DELAYS_MAX as u64, "stall")
        )
    });
    texts.chain(rest).collect()
}

/// The operations that succeeded during a stall. Those that the failure names come first.
fn overtaking_operations<N: Node>(
    context: &FailureContext<'_, N>,
    delay: &ThreadDelay,
) -> Vec<usize> {
    let is_within = |index: &usize| {
        let operation = context.operation(*index);
        matches!(operation.outcome, Outcome::Ok(_))
            && (delay.at..=delay.until).contains(&operation.completed.time)
    };
    let mut indices: Vec<usize> =
        (0..context.trace.history.operations.len()).filter(is_within).collect();
    indices.sort_by_key(|index| !context.is_accused(*index));
    indices
}

fn describe_delay<N: Node>(
    context: &FailureContext<'_, N>,
    delay: &ThreadDelay,
    operations: &[usize],
) -> String {
    let ThreadDelay { node, stalled, at, until, overtakers, .. } = delay;
    let limit = if overtakers.is_some() { "" } else { "up to " };
    let length = DurationText(micros(until.since(*at)));
    let mut text = format!(
        "At {at}, thread {} of {node} stalled for {limit}{length} {}.",
        stalled.thread, stalled.position
    );
    let operations = operations.iter().map(|index| context.operation(*index));
    let operations: Vec<String> =
        operations.map(|it| format!("{}'s {}", it.request.client, it.op)).collect();
    let threads = overtakers.as_deref().unwrap_or_default();
    let noun = if threads.len() == 1 { "thread" } else { "threads" };
    let ran = list(threads).map(|threads| format!("{noun} {threads} ran"));
    let succeeded = list(&operations).map(|operations| format!("{operations} succeeded"));
    let clauses: Vec<String> = ran.into_iter().chain(succeeded).collect();
    if !clauses.is_empty() {
        text += &format!(" In that time, {}.", clauses.join("; "));
    }
    printable(&text)
}

fn list(names: &[String]) -> Option<String> {
    Some(match names.split_last()? {
        (last, []) => last.clone(),
        (last, others) if others.len() < NAMES_MAX => format!("{} and {last}", others.join(", ")),
        _ => format!("{} and {} more", names[..NAMES_MAX].join(", "), names.len() - NAMES_MAX),
    })
}
