//! Describes the requests that a service has made for the operations of a `client`. The timeline shows only those
//! operations.

use super::unfinished::find_unfinished;
use super::{PUNCTUAL_MAX, QUOTE_WIDTH, calls_until_failure};
use crate::explain::failure_context::FailureContext;
use crate::explain::full_run::node_name;
use crate::explain::layout::truncate;
use schism_core::node::Node;
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_recording::traffic::{Call, words};

/// At most one paragraph, for a failure that has no diagram.
pub(in crate::explain) fn describe_inner_requests<N: Node>(
    context: &FailureContext<'_, N>,
) -> Option<String> {
    let name = |node| node_name(&context.counterexample.schedule, context.trace, node);
    if !context.counterexample.violation.failure.is_about_progress() {
        return describe_early_answer(context, &name);
    }
    let (calls, events) = (calls_until_failure(context), &context.trace.events);
    let failing = context.failing_nodes();
    let unfinished = find_unfinished(calls, events, context.failure_time());
    let first = unfinished.iter().find(|it| failing.contains(&calls[it.index].client))?;
    Some(first.describe(calls, events, &name, QUOTE_WIDTH))
}

/// Describes the request for the key of the last accused operation, if the service did not wait for its response, or
/// still got the response to an earlier request on that connection.
fn describe_early_answer<N: Node>(
    context: &FailureContext<'_, N>,
    name: &dyn Fn(NodeId) -> String,
) -> Option<String> {
    let accused = context.counterexample.violation.operations.iter();
    let accused = accused.filter_map(|index| context.trace.history.operations.get(*index));
    let operation = accused.max_by_key(|operation| operation.completed)?;
    let (calls, op) = (&context.trace.remarks.processes.traffic.calls, operation.op.to_string());
    let index = calls.iter().position(|call| {
        Some(call.client) == operation.node
            && (operation.invoked..=operation.completed).contains(&call.request.sent)
            && words(&op).skip(1).any(|word| call.request.content.has(word))
    })?;
    let (call, response) = (&calls[index], calls[index].response.as_ref()?);
    let quote = |text: &str| truncate(text, QUOTE_WIDTH / 2);
    let [client, server] = [call.client, call.server].map(name);
    let mut sentences = Vec::new();
    if matches!(operation.outcome, Outcome::Ok(_))
        && response.arrived.is_none_or(|at| at > operation.completed)
    {
        sentences.push(format!("{client} answered {op} before that response had arrived."));
    }
    let is_late = |earlier: &&Call| {
        let arrived = earlier.response.as_ref().and_then(|leg| leg.arrived);
        earlier.connection == call.connection
            && arrived.is_some_and(|at| at.time.since(earlier.request.sent.time) > PUNCTUAL_MAX)
            && (!sentences.is_empty() || arrived > Some(call.request.sent))
    };
    if let Some(earlier) = calls[..index].iter().rfind(is_late)
        && let Some(late) = &earlier.response
    {
        sentences.push(format!(
            "Earlier on the same connection, `{}` was sent at {}, and its response `{}` arrived only at {}.",
            quote(&earlier.request.content.text),
            earlier.request.sent.time,
            quote(&late.content.text),
            late.arrived?.time
        ));
    }
    let [request, response] = [&call.request, response].map(|leg| quote(&leg.content.text));
    let start = format!(
        "During {op}, {client} sent `{request}` to {server}, which responded `{response}`."
    );
    (!sentences.is_empty()).then(|| format!("{start} {}", sentences.join(" ")))
}
