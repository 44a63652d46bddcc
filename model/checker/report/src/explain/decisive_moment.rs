//! Says which event decided a failure, and when the failure was noticed.

use super::failure_context::FailureContext;
use super::full_run::EventPrinter;
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_recording::trace::EventKind;
use schism_search::counterexample::DecisiveMoment;

/// The two moments, each with its label.
pub(crate) fn decisive_moments<N: Node>(
    context: &FailureContext<'_, N>,
    decisive: &DecisiveMoment,
) -> [(&'static str, String); 2] {
    let DecisiveMoment { at, failures, failures_before, runs } = decisive;
    let event =
        describe_event(context, decisive).map_or(String::new(), |event| format!(", {event}"));
    let label = if context.lost_write.is_some() { "lost" } else { "decided" };
    let changes = context.records().filter(|record| record.kind.changes_state());
    let before = changes.take_while(|record| record.at.order < at.order).last();
    let before = before.map_or(String::new(), |record| format!(" ({})", record.at.time));
    let decided = format!(
        "at {}{event}. With no further steps, {failures} of {runs} runs fail from there, \
         but {failures_before} of {runs} from the event before{before}",
        at.time
    );
    [(label, decided), ("noticed", format!("at {}", context.failure_time()))]
}

/// The event in words: `n4 leads t2`.
fn describe_event<N: Node>(
    context: &FailureContext<'_, N>,
    decisive: &DecisiveMoment,
) -> Option<String> {
    let (node, text) = describe_change(context, decisive.at.order)?;
    Some(node.map_or_else(|| text.clone(), |node| format!("{node} {text}")))
}

/// The change of state with this order number in words, and its node.
pub(crate) fn describe_change<N: Node>(
    context: &FailureContext<'_, N>,
    order: u64,
) -> Option<(Option<NodeId>, String)> {
    let changes = context.records().filter(|record| record.kind.changes_state());
    // The change of a node says more than the step that caused it.
    let record = changes
        .filter(|record| record.at.order == order)
        .min_by_key(|record| matches!(record.kind, EventKind::Step(_)))?;
    if let EventKind::Step(place) = record.kind {
        let schedule = &context.counterexample.schedule;
        let action = schedule.with_names(&schedule.steps.get(place)?.action);
        return Some((None, format!("step {}, {action}", place + 1)));
    }
    let printer = EventPrinter::new(&context.counterexample.schedule, context.trace);
    let text = printer.describe(record.node, &record.kind);
    Some((record.node, text.trim_start_matches(['•', '✗', '▲', ' ']).to_owned()))
}
