//! Finds the requests that an end of their connection or of their server has left without a whole response.

use crate::explain::layout::truncate;
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::trace::{EventKind, EventRecord};
use schism_recording::traffic::{CONNECT, Call, Closing};
use std::collections::{BTreeMap, BTreeSet};

/// The event after which no response could come.
#[derive(Clone, Copy)]
enum Interruption {
    /// The server went down in this way.
    Down(Time, &'static str),
    Closed(Closing),
}

/// A request without a whole response.
#[derive(Clone, Copy)]
pub(super) struct Unfinished {
    /// Its position in the record.
    pub index: usize,
    interruption: Interruption,
}

/// For each client, server and kind of request, the first call that was interrupted until `until`.
pub(super) fn find_unfinished(
    calls: &[Call],
    events: &[EventRecord],
    until: Time,
) -> Vec<Unfinished> {
    let downs = events.iter().filter_map(|record| match record.kind {
        EventKind::Down(how) if record.at.time <= until => Some((record.node?, record.at, how)),
        _ => None,
    });
    let downs: Vec<(NodeId, Moment, &'static str)> = downs.collect();
    let last: BTreeMap<u64, usize> = calls.iter().map(|it| it.connection).zip(0..).collect();
    let interruption = |index: usize, call: &Call| {
        // In an unknown protocol, only the last message of a client is known to have had no effect.
        let is_request =
            call.expects_response() || (!call.is_one_way && last[&call.connection] == index);
        if !is_request || call.kind == CONNECT || call.has_whole_response() {
            return None;
        }
        let closing = call.closing.filter(|it| it.at.time <= until);
        let down = downs.iter().find(|(node, at, _)| {
            *node == call.server
                && *at >= call.request.sent
                && closing.is_none_or(|closing| at.time <= closing.at.time)
        });
        let closing = closing.filter(|it| call.expects_response() || it.by == call.server);
        let down = down.map(|(_, at, how)| Interruption::Down(at.time, how));
        down.or(closing.map(Interruption::Closed))
    };
    let mut seen = BTreeSet::new();
    let found = calls.iter().enumerate().filter_map(|(index, call)| {
        let interruption = interruption(index, call)?;
        seen.insert((call.client, call.server, &call.kind))
            .then_some(Unfinished { index, interruption })
    });
    found.collect()
}

impl Unfinished {
    /// Sentences on the request and on what interrupted it. Each message takes at most `width` columns.
    pub(super) fn describe(
        &self,
        calls: &[Call],
        events: &[EventRecord],
        name: &dyn Fn(NodeId) -> String,
        width: usize,
    ) -> String {
        let call = &calls[self.index];
        let client = if call.test.is_some() { "A test".to_owned() } else { name(call.client) };
        let (server, request) = (name(call.server), truncate(&call.request.content.text, width));
        let outcome = match &call.response {
            Some(leg) if leg.arrived.is_some() => "got only a part of the response",
            _ => "got no response",
        };
        let end = match self.interruption {
            Interruption::Down(at, how) => {
                let is_up = |record: &EventRecord| {
                    record.node != Some(call.client)
                        || record.at < call.request.sent
                        || !matches!(record.kind, EventKind::Down(_))
                };
                // Only a peer that has lost power sends nothing, so the connection then stays open.
                let is_open = how == "lost power" && call.closing.is_none();
                let silence = match is_open && call.test.is_none() && events.iter().all(is_up) {
                    true => " No FIN or reset followed on that connection.".to_owned(),
                    false => String::new(),
                };
                format!("At {at}, {server} {how}.{silence}")
            }
            Interruption::Closed(closing) => self.describe_closing(calls, closing, name),
        };
        format!("{client} sent `{request}` to {server}, and {outcome}. {end}")
    }

    fn describe_closing(
        &self,
        calls: &[Call],
        Closing { by, at, is_reset }: Closing,
        name: &dyn Fn(NodeId) -> String,
    ) -> String {
        let call = &calls[self.index];
        let is_test = by == call.client && call.test.is_some();
        let closer = if is_test { "the test".to_owned() } else { name(by) };
        let verb = if is_reset { "reset" } else { "closed" };
        let mut text = format!("At {}, {closer} {verb} the connection", at.time);
        if by == call.server && !is_reset && call.request.arrived.is_none_or(|it| it > at) {
            text += ", before the request had arrived";
            let earlier = calls[..self.index].iter().rfind(|it| it.connection == call.connection);
            if let Some(response) = earlier.and_then(|it| it.response.as_ref()) {
                text += &format!("; its last response there was at {}", response.sent.time);
            }
        }
        text + "."
    }
}
