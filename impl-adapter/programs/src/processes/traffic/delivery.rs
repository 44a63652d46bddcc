//! Records the calls of a connection for a report, and finds out which of their messages reached the other program.

use super::message::{Message, Part, Side};
use schism::history::Moment;
use schism_recording::traffic::{CONNECT, Call, Closing, Content, Leg, ReplyFault, TrafficRecord};
use std::collections::BTreeMap;
use std::ops::Range;

/// Maximum number of calls in a record. The earliest ones are dropped.
const CALLS_MAX: usize = 50_000;
/// Maximum number of requests of a connection that wait for a response.
pub(super) const PENDING_MAX: usize = 1_024;

/// The calls of a run by their numbers.
#[derive(Default)]
pub(super) struct Calls {
    all: BTreeMap<u64, Call>,
    count: u64,
    omitted: u64,
}

/// The number of a call, and whether its response is meant.
type LegId = (u64, bool);

impl Calls {
    fn add(&mut self, call: Call) -> u64 {
        self.count += 1;
        self.all.insert(self.count, call);
        if self.all.len() > CALLS_MAX {
            self.all.pop_first();
            self.omitted += 1;
        }
        self.count
    }

    fn change(&mut self, (number, is_response): LegId, change: impl FnOnce(&mut Leg)) {
        let call = self.all.get_mut(&number);
        if let Some(leg) = call
            .and_then(|it| if is_response { it.response.as_mut() } else { Some(&mut it.request) })
        {
            change(leg);
        }
    }

    /// Keeps only the requests that still wait, such as a blocking read of a queue, at the time 0.
    pub(super) fn end_setup(&mut self) {
        self.all.retain(|_, call| call.expects_response() && call.response.is_none());
        for Call { request, .. } in self.all.values_mut() {
            request.sent = Moment::default();
            request.arrived = request.arrived.map(|_| Moment::default());
        }
        self.omitted = 0;
    }

    pub(super) fn into_record(self) -> TrafficRecord {
        TrafficRecord { calls: self.all.into_values().collect(), omitted: self.omitted }
    }
}

/// The state of one connection in a fully recorded run.
pub(super) struct Delivery {
    /// The call that stands for the handshake. The others copy its ends.
    handshake: Call,
    /// The numbers of calls by those of their exchanges.
    pending: BTreeMap<u64, u64>,
    streams: [Stream; 2],
}

/// The data that one side has sent.
#[derive(Default)]
struct Stream {
    /// The labels of the packets by their ends.
    labels: BTreeMap<u64, String>,
    /// All bytes before this position have arrived.
    arrived: u64,
    /// The starts and ends of the packets that came before an earlier one.
    early: BTreeMap<u64, u64>,
    /// The parts of messages that have not arrived, each with its end.
    awaited: Vec<(u64, LegId)>,
    /// The end of the first packet of an incomplete message.
    first_end: Option<u64>,
    last: Option<LegId>,
    /// The messages that arrived after the receiver's FIN. It may still read them, or else it answers with a reset.
    after_fin: Vec<LegId>,
}

fn plain_leg(text: &str, at: Moment) -> Leg {
    Leg { content: Content::new(text.to_owned(), ""), sent: at, ..Leg::default() }
}

impl Delivery {
    /// `ends` has the nodes and the test of a connection whose first packet is sent now.
    pub(super) fn new(ends: Call, at: Moment, calls: &mut Calls) -> Delivery {
        let (kind, request) = (CONNECT.to_owned(), plain_leg(CONNECT, at));
        let handshake = Call { kind, request, connection: calls.count + 1, ..ends };
        calls.add(handshake.clone());
        Delivery { handshake, pending: BTreeMap::new(), streams: Default::default() }
    }

    /// Only a handshake that fails stays in the record.
    pub(super) fn accept(&mut self, calls: &mut Calls) {
        // An earlier SYN may have met a reset that was lost.
        self.handshake.closing.take_if(|closing| closing.is_reset && self.pending.is_empty());
        calls.all.remove(&self.handshake.connection);
    }

    /// Notes that a side has sent a reset.
    pub(super) fn reset(&mut self, side: Side, at: Moment, calls: &mut Calls) {
        self.close(side, at, true, calls);
        if let Some(call) =
            calls.all.get_mut(&self.handshake.connection).filter(|_| side == Side::Server)
        {
            (call.request.arrived, call.is_server_error) = (Some(at), true);
            call.response = Some(Leg { arrived: Some(at), ..plain_leg("refused", at) });
        }
        for id in self.streams[side.other() as usize].after_fin.drain(..) {
            calls.change(id, |leg| (leg.arrived, leg.is_dropped) = (None, true));
        }
    }

    /// Notes that a side has sent a FIN or a reset. Later requests of the other side inherit that.
    pub(super) fn close(&mut self, side: Side, at: Moment, is_reset: bool, calls: &mut Calls) {
        let by = if side == Side::Client { self.handshake.client } else { self.handshake.server };
        if self.handshake.closing.is_none() {
            self.handshake.closing = Some(Closing { by, at, is_reset });
            for number in self.pending.values() {
                let call = calls.all.get_mut(number);
                call.into_iter().for_each(|call| call.closing = self.handshake.closing);
            }
        }
    }

    /// Notes that a step has changed the response of an exchange, or else that of the last request.
    pub(super) fn set_fault(&self, exchange: Option<u64>, fault: &ReplyFault, calls: &mut Calls) {
        let number = exchange.map_or(self.pending.values().next_back(), |it| self.pending.get(&it));
        if let Some(call) = number.and_then(|number| calls.all.get_mut(number)) {
            call.fault = Some(fault.clone());
        }
    }

    /// Notes whether a side has sent only a part of its last message so far.
    pub(super) fn set_unfinished(&self, side: Side, is_unfinished: bool, calls: &mut Calls) {
        if let Some(id) = self.streams[side as usize].last {
            calls.change(id, |leg| leg.is_unfinished = is_unfinished);
        }
    }

    /// Takes the messages of a packet that ends at `end`.
    pub(super) fn send(
        &mut self,
        (side, end, at): (Side, u64, Moment),
        label: String,
        messages: Vec<Message>,
        calls: &mut Calls,
    ) {
        self.set_unfinished(side, false, calls);
        let stream = &mut self.streams[side as usize];
        stream.labels.insert(end, label);
        stream.first_end.get_or_insert(end);
        for message in messages {
            let id = self.record(side, message, at, calls);
            let stream = &mut self.streams[side as usize];
            stream.last = id;
            let ends = stream.first_end.take().into_iter().chain([end]);
            for (end, id) in ends.filter_map(|end| Some((end, id?))) {
                stream.awaited.push((end, id));
                calls.change(id, |leg| leg.missing_parts += 1);
            }
        }
    }

    fn record(
        &mut self,
        side: Side,
        message: Message,
        at: Moment,
        calls: &mut Calls,
    ) -> Option<LegId> {
        let Message { exchange, part, content, .. } = message;
        let leg = Leg { content, sent: at, ..Leg::default() };
        match part {
            Part::Request { kind } => {
                let number = calls.add(Call { kind, request: leg, ..self.handshake.clone() });
                self.pending.insert(exchange, number);
                if self.pending.len() > PENDING_MAX {
                    self.pending.pop_first();
                }
                Some((number, false))
            }
            Part::Response { .. } | Part::Interim => {
                let number = *self.pending.get(&exchange)?;
                let call = calls.all.get_mut(&number)?;
                call.is_server_error = matches!(part, Part::Response { is_server_error: true, .. });
                call.is_rejected =
                    matches!(&part, Part::Response { status, .. } if status.starts_with("error"));
                match &mut call.response {
                    Some(earlier) => earlier.content = leg.content,
                    None => call.response = Some(leg),
                }
                Some((number, true))
            }
            Part::OneWay => {
                let mut call = Call { kind: String::new(), request: leg, ..self.handshake.clone() };
                call.is_one_way = true;
                if side == Side::Server {
                    std::mem::swap(&mut call.client, &mut call.server);
                }
                Some((calls.add(call), false))
            }
            Part::Revision => self.streams[side as usize]
                .last
                .inspect(|id| calls.change(*id, |old| old.content = leg.content)),
        }
    }

    /// Notes that these bytes of a side have reached the socket of the other, which may have sent a FIN.
    pub(super) fn arrive(
        &mut self,
        side: Side,
        bytes: Range<u64>,
        is_after_fin: bool,
        at: Moment,
        calls: &mut Calls,
    ) {
        let stream = &mut self.streams[side as usize];
        let end = stream.early.entry(bytes.start).or_default();
        *end = bytes.end.max(*end);
        while let Some(next) = stream.early.first_entry().filter(|it| *it.key() <= stream.arrived) {
            stream.arrived = stream.arrived.max(next.remove());
        }
        for (_, id) in stream.awaited.extract_if(.., |(end, _)| *end <= stream.arrived) {
            calls.change(id, |leg| {
                stream.after_fin.extend((is_after_fin && leg.arrived.is_none()).then_some(id));
                leg.arrived.get_or_insert(at);
                leg.missing_parts -= 1;
            });
        }
    }

    /// Notes that a packet of a side with the bytes from `start` on was lost.
    pub(super) fn lose(&self, side: Side, start: u64, calls: &mut Calls) {
        calls.change((self.handshake.connection, false), |leg| leg.is_dropped = true);
        for (_, id) in self.streams[side as usize].awaited.iter().filter(|(end, _)| *end > start) {
            calls.change(*id, |leg| leg.is_dropped = true);
        }
    }

    /// The label of a packet. A retransmission has that of the last packet which it includes.
    pub(super) fn label(&self, side: Side, end: u64) -> Option<&str> {
        self.streams[side as usize].labels.get(&end).map(String::as_str)
    }
}
