//! Describes the calls whose responses a step has changed, and the next messages of their callers.

use crate::explain::describe::{describe_outcome, format_count};
use crate::explain::layout::truncate;
use schism_history::history::{Operation, Outcome};
use schism_history::id::NodeId;
use schism_history::spec::Spec;
use schism_recording::traffic::{Call, LOGIN, ReplyFault};

/// Maximum number of such calls in a diagram.
const CHANGED_MAX: usize = 2;

/// A call with a changed response. The numbers are positions in the record.
pub(super) struct BadReply {
    index: usize,
    /// The repetitions of its request that got the same.
    repeats: Vec<usize>,
    /// The later requests of its pipeline that got the same.
    pipelined: Vec<usize>,
    /// The next other request of its caller, and the only call that the caller was serving.
    next: Option<usize>,
    served: Option<usize>,
    /// The only operation of a `client` that the caller was serving, and its answer if it gave one. The record has no
    /// calls of such clients.
    operation: Option<(String, Option<String>)>,
}

/// The only operation that the sender of a call was serving.
fn find_operation<'a, S: Spec>(
    call: &Call,
    operations: &'a [Operation<S>],
) -> Option<&'a Operation<S>> {
    let mut open = operations.iter().filter(|it| is_during(call, it));
    open.next().filter(|_| open.next().is_none())
}

fn is_during<S: Spec>(call: &Call, operation: &Operation<S>) -> bool {
    operation.node == Some(call.client)
        && (operation.invoked..=operation.completed).contains(&call.request.sent)
}

/// The first calls with a changed response.
pub(super) fn find_bad_replies<S: Spec>(
    calls: &[Call],
    operations: &[Operation<S>],
) -> Vec<BadReply> {
    let mut found: Vec<BadReply> = Vec::new();
    for (index, own) in calls.iter().enumerate().filter(|(_, call)| call.fault.is_some()) {
        let is_known = |it: &BadReply| it.repeats.contains(&index) || it.pipelined.contains(&index);
        if found.len() == CHANGED_MAX || found.iter().any(is_known) {
            continue;
        }
        let causes = Vec::from_iter((0..index).filter(|it| calls[*it].encloses(own)));
        let served = if let [cause] = causes[..] { Some(cause) } else { None };
        let operation = find_operation(own, operations).filter(|_| causes.is_empty());
        let begun = own.response.as_ref().map(|leg| leg.sent).or(own.request.arrived);
        let is_later = |call: &Call| {
            (call.client, call.test) == (own.client, own.test)
                && begun.is_some_and(|begun| call.request.sent > begun)
                && !call.is_one_way
                && call.kind != LOGIN
                && served.is_none_or(|cause| calls[cause].encloses(call))
                && operation.is_none_or(|operation| is_during(call, operation))
        };
        let is_repeat = |it: &usize| {
            calls[*it].fault == own.fault
                && calls[*it].request.content.text == own.request.content.text
        };
        let mut later = (index + 1..calls.len()).filter(|it| is_later(&calls[*it]));
        let repeats = Vec::from_iter(later.clone().filter(is_repeat));
        let next = later.find(|it| Some(it) > repeats.last());
        let is_pipelined = |it: &usize| {
            (calls[*it].connection, &calls[*it].fault) == (own.connection, &own.fault)
                && begun.is_some_and(|begun| calls[*it].request.sent <= begun)
        };
        let pipelined = Vec::from_iter((index + 1..calls.len()).filter(is_pipelined));
        let operation = operation.map(|it| {
            let has_answer = !matches!(it.outcome, Outcome::Unknown);
            (it.op.to_string(), has_answer.then(|| describe_outcome(it)))
        });
        found.push(BadReply { index, repeats, pipelined, next, served, operation });
    }
    found
}

impl BadReply {
    /// The calls that show it.
    pub(super) fn calls(&self) -> impl Iterator<Item = usize> {
        [self.index]
            .into_iter()
            .chain(self.pipelined.first().copied())
            .chain(self.repeats.last().copied())
            .chain(self.next)
            .chain(self.served)
    }

    /// Sentences on the request, the response and the caller. Each message takes at most `width` columns.
    pub(super) fn describe(
        &self,
        calls: &[Call],
        name: &dyn Fn(NodeId) -> String,
        width: usize,
    ) -> String {
        let call = &calls[self.index];
        let quote = |text: &str| format!("`{}`", truncate(text, width));
        let response = |call: &Call| Some(quote(&call.response.as_ref()?.content.text));
        let client = if call.test.is_some() { "A test".to_owned() } else { name(call.client) };
        let error = response(call).unwrap_or_else(|| "an error".to_owned());
        let outcome = match &call.fault {
            Some(ReplyFault::Refused) => format!("It had no effect, and got the injected {error}"),
            Some(ReplyFault::Replaced(status)) => {
                format!("The response was {status}, but the injected {error} replaced it")
            }
            Some(ReplyFault::Truncated(0)) => "The response was lost".to_owned(),
            Some(ReplyFault::Truncated(bytes)) => {
                format!("The response was interrupted after {}", format_count(*bytes, "byte"))
            }
            Some(ReplyFault::Slowed) | None => "The response came in small pieces".to_owned(),
        };
        let next = self.next.map(|index| &calls[index]).map(|next| {
            let is_same = next.request.content.text == call.request.content.text;
            let request =
                if is_same { "it again".to_owned() } else { quote(&next.request.content.text) };
            let is_related =
                is_same || self.served.is_some() || self.operation.is_some() || call.test.is_some();
            let doubt = if is_related { "" } else { ", perhaps for another caller" };
            format!("sent {request} to {}{doubt}", name(next.server))
        });
        let served = self.served.map(|index| &calls[index]).and_then(|served| {
            Some(format!(
                "responded {} to {}",
                response(served)?,
                quote(&served.request.content.text)
            ))
        });
        let answer = self.operation.as_ref().and_then(|(op, answer)| {
            Some(format!("responded {} to {}", quote(answer.as_ref()?), quote(op)))
        });
        let reaction = Vec::from_iter([next, served, answer].into_iter().flatten()).join(", and ");
        let caller = if call.test.is_some() { "the test".to_owned() } else { name(call.client) };
        let reaction =
            if reaction.is_empty() { reaction } else { format!(" Then {caller} {reaction}.") };
        let (request, server) = (quote(&call.request.content.text), name(call.server));
        let others = [
            (&self.pipelined, "later request", "its pipeline"),
            (&self.repeats, "repetition", "it"),
        ];
        let others =
            others.into_iter().filter(|(all, ..)| !all.is_empty()).map(|(all, noun, whole)| {
                format!(
                    " The same happened to {} of {whole}.",
                    format_count(all.len() as u64, noun)
                )
            });
        let repeats = String::from_iter(others);
        format!("{client} sent {request} to {server}. {outcome}.{repeats}{reaction}")
    }
}
