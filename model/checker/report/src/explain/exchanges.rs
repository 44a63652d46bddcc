//! Chooses the requests and answers that a report on programs quotes, in the protocol of the server.

use super::failure_context::FailureContext;
use super::layout::printable;
use schism_core::node::Node;
use schism_history::history::Outcome;
use schism_history::id::{ClientId, NodeId};
use schism_recording::trace::End;
use std::collections::BTreeSet;

/// Maximum number of operations that are quoted although the failure does not name them.
const OTHERS_MAX: usize = 3;

/// A request with its answer, or the error of an operation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct QuotedExchange {
    pub client: ClientId,
    pub node: Option<NodeId>,
    /// The operation itself, if the client has recorded no request for it.
    pub sent: String,
    pub received: Option<String>,
    /// Why the operation has failed, unless the answer says so.
    pub error: Option<String>,
}

/// The exchanges of the operations at fault, in the order in which they were sent.
pub(crate) fn quoted_exchanges<N: Node>(context: &FailureContext<'_, N>) -> Vec<QuotedExchange> {
    let remarks = &context.trace.remarks;
    let mut quoted: Vec<(u64, QuotedExchange)> = Vec::new();
    for place in quoted_operations(context) {
        let operation = context.operation(place);
        let client = operation.request.client;
        let own = remarks.clients.exchanges.iter().filter(|(of, _)| *of == place);
        let first = quoted.len();
        quoted.extend(own.map(|(_, exchange)| {
            let sent = printable(&exchange.sent);
            let received = exchange.received.as_deref().map(printable);
            let node = Some(exchange.node);
            (exchange.order, QuotedExchange { client, node, sent, received, error: None })
        }));
        let Some(error) = error_of(context, place).map(printable) else { continue };
        let says_it = |(_, it): &(u64, QuotedExchange)| {
            it.received.as_ref().is_some_and(|received| received.contains(&error))
        };
        if quoted[first..].iter().any(says_it) {
            continue;
        }
        if let Some((_, last)) = quoted[first..].last_mut() {
            last.error = Some(error);
        } else {
            let order = quoted.iter().map(|(order, _)| *order).max().unwrap_or_default();
            let sent = format!("({})", operation.op);
            let node = operation.node;
            let error = Some(error);
            quoted.push((order, QuotedExchange { client, node, sent, received: None, error }));
        }
    }
    schism_history::internal::sorting::sort_by_key(&mut quoted, |(order, _)| *order);
    quoted.into_iter().map(|(_, exchange)| exchange).collect()
}

fn error_of<'a, N: Node>(context: &FailureContext<'a, N>, place: usize) -> Option<&'a str> {
    let mut errors = context.trace.remarks.clients.errors.iter();
    errors.rfind(|(of, _)| *of == place).map(|(_, error)| error.text.as_str())
}

/// The operations that the failure names. If the nodes no longer serve, also the last ones with different
/// errors. If there are still none, the last ones of the schedule.
fn quoted_operations<N: Node>(context: &FailureContext<'_, N>) -> BTreeSet<usize> {
    let operations = &context.trace.history.operations;
    let named = context.counterexample.violation.operations.iter().copied();
    let mut chosen: BTreeSet<usize> = named.filter(|place| *place < operations.len()).collect();
    let has_failed = |place: &usize| !matches!(operations[*place].outcome, Outcome::Ok(_));
    let latest_first = (0..operations.len()).rev();
    let latest_first =
        latest_first.filter(|place| operations[*place].invoked.time <= context.failure_time());
    if matches!(context.trace.end, End::Unsettled { .. }) || chosen.iter().all(has_failed) {
        let kind = |place: usize| (operations[place].node, error_of(context, place));
        let mut kinds: BTreeSet<_> = chosen.iter().copied().map(kind).collect();
        let probes = latest_first.clone().filter(|place| operations[*place].is_probe());
        let failed = probes.filter(has_failed).filter(|place| kinds.insert(kind(*place)));
        chosen.extend(failed.take(OTHERS_MAX));
    }
    if context.counterexample.violation.operations.is_empty() {
        let scheduled = latest_first.filter(|place| operations[*place].step.is_some());
        let room = OTHERS_MAX.saturating_sub(chosen.len());
        chosen.extend(scheduled.take(room));
    }
    chosen
}
