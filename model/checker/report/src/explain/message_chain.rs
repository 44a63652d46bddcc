//! Quotes the messages that led to the event in which a Rust node panicked, or reported a fact that the reference model
//! refuses. The timeline has no room for the contents of messages.

use super::failure_context::FailureContext;
use super::layout::{printable, truncate};
use super::timeline::TimelineColumn;
use crate::html_report::causes::Causes;
use schism_core::node::Node;

/// Maximum number of messages, and the width of each.
const MESSAGES_MAX: usize = 3;
const TEXT_MAX: usize = 160;

/// A sentence for each message, from the one that the failing event handled back to the one that caused it.
pub(crate) fn describe_message_chain<N: Node>(context: &FailureContext<'_, N>) -> Vec<String> {
    let remarks = &context.trace.remarks;
    // The packets of programs say little, and they have a sequence diagram.
    let has_kernel = remarks.programs.is_some() || !remarks.processes.output_times.is_empty();
    let Some((node, order)) = context.broken_event.filter(|_| !has_kernel) else {
        return Vec::new();
    };
    let causes = Causes::new(context.trace);
    let (mut key, mut sentences) =
        ((causes.event_of(order), TimelineColumn::Node(node)), Vec::new());
    while let Some(event) = causes.get(key).filter(|_| sentences.len() < MESSAGES_MAX)
        && let (Some(source @ (_, TimelineColumn::Node(from))), TimelineColumn::Node(to)) =
            (event.source, key.1)
    {
        let what = if sentences.is_empty() { "failed at" } else { "sent that at" };
        let text = truncate(&printable(&event.message), TEXT_MAX);
        sentences.push(format!("{to} {what} {}, when it got from {from}: {text}", event.time));
        key = source;
    }
    sentences
}
