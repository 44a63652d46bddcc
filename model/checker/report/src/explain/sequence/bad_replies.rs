//! Describes the calls whose responses a step has changed, and the next messages of their callers.

use crate::explain::describe::format_count;
use crate::explain::layout::truncate;
use schism_history::id::NodeId;
use schism_recording::traffic::{Call, LOGIN, ReplyFault};

/// Maximum number of such calls in a diagram.
const CHANGED_MAX: usize = 2;

/// A call with a changed response. The numbers are positions in the record.
pub(super) struct BadReply {
    index: usize,
    /// The repetitions of its request that got the same.
    repeats: Vec<usize>,
    /// The next other request of its caller, and the only call that the caller was serving.
    next: Option<usize>,
    served: Option<usize>,
}

/// The first calls with a changed response.
pub(super) fn find_bad_replies(calls: &[Call]) -> Vec<BadReply> {
    let mut found: Vec<BadReply> = Vec::new();
    for (index, own) in calls.iter().enumerate().filter(|(_, call)| call.fault.is_some()) {
        if found.len() == CHANGED_MAX || found.iter().any(|it| it.repeats.contains(&index)) {
            continue;
        }
        let causes = Vec::from_iter((0..index).filter(|it| calls[*it].encloses(own)));
        let served = if let [cause] = causes[..] { Some(cause) } else { None };
        let begun = own.response.as_ref().map(|leg| leg.sent).or(own.request.arrived);
        let is_later = |call: &Call| {
            (call.client, call.test) == (own.client, own.test)
                && begun.is_some_and(|begun| call.request.sent > begun)
                && !call.is_one_way
                && call.kind != LOGIN
                && served.is_none_or(|cause| calls[cause].encloses(call))
        };
        let is_repeat = |it: &usize| {
            calls[*it].fault == own.fault
                && calls[*it].request.content.text == own.request.content.text
        };
        let mut later = (index + 1..calls.len()).filter(|it| is_later(&calls[*it]));
        let repeats = Vec::from_iter(later.clone().filter(is_repeat));
        let next = later.find(|it| Some(it) > repeats.last());
        found.push(BadReply { index, repeats, next, served });
    }
    found
}

impl BadReply {
    /// The calls that show it.
    pub(super) fn calls(&self) -> impl Iterator<Item = usize> {
        [self.index]
            .into_iter()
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
            let is_related = is_same || self.served.is_some() || call.test.is_some();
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
        let reaction = Vec::from_iter(next.into_iter().chain(served)).join(", and ");
        let caller = if call.test.is_some() { "the test".to_owned() } else { name(call.client) };
        let reaction =
            if reaction.is_empty() { reaction } else { format!(" Then {caller} {reaction}.") };
        let (request, server) = (quote(&call.request.content.text), name(call.server));
        let repeats = match self.repeats.len() as u64 {
            0 => String::new(),
            count => format!(" The same happened to {} of it.", format_count(count, "repetition")),
        };
        format!("{client} sent {request} to {server}. {outcome}.{repeats}{reaction}")
    }
}
