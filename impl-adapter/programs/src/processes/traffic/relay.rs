//! Translates the packets of one connection after a step has begun to edit it. The relay sits directly in front of the
//! server, so no packet is lost between these two.

use super::edited_stream::{EditedStream, Segment};
use super::errors::{Answer, ErrorPlan, OwnAnswer, Replacement, Rewriter, Rewritten};
use super::message::Side::{self, Client, Server};
use super::message::append;
use super::request::REST;
use super::truncation::Truncation;
use bytes::Bytes;
use schism_linux_kernel::{Header, Packet, SegmentKind};
use schism_recording::traffic::ReplyFault;
use schism_simulator::{Relayed, ReplyEdit};
use std::collections::VecDeque;

type Outcomes = Vec<(usize, Result<ReplyFault, &'static str>)>;

const TOO_SHORT: &str = "the reply was no longer than the part that may arrive";

pub(super) struct Relay {
    streams: [EditedStream; 2],
    /// A packet of the server without data. Others copy its addresses and its tags.
    template: Packet,
    /// The changes of the client's stream that are not complete, in its order.
    replacements: VecDeque<Replacement>,
    own_answer: Option<(usize, OwnAnswer)>,
    /// No segment of the server stands for such an answer, so the client must repeat its request if that is lost. Holds
    /// the client's position at which acknowledgements stop, and the end of the answer.
    unconfirmed_answer: Option<[u64; 2]>,
    /// The last position that the client was told to have arrived.
    announced: u64,
    /// The server's bytes pass through these in turn.
    stages: Vec<Stage>,
    division: Option<Division>,
    /// The step that has set the limit of the server's stream, and whether it lets more bytes pass later.
    holder: Option<(usize, bool)>,
    /// Set if the client gets nothing from this position on, not even a reset.
    abandoned_at: Option<u64>,
    /// Collects [`Rewritten::refused`] for the record.
    pub refused: Vec<u64>,
}

struct Stage {
    step: usize,
    rewriter: Box<dyn Rewriter>,
    buffer: Bytes,
    out: Rewritten,
}

/// A [`ReplyEdit`] that waits for its byte.
struct Division {
    step: usize,
    edit: ReplyEdit,
    /// The edited position of the reply.
    start: u64,
    truncation: Truncation,
}

impl Stage {
    /// Takes the next bytes, or `None` at the end of the stream.
    fn feed(&mut self, bytes: Option<&[u8]>, outcomes: &mut Outcomes) -> Vec<u8> {
        let had_answered = self.out.answer.is_some();
        let mut input = append(std::mem::take(&mut self.buffer), bytes.unwrap_or_default());
        let mut before = 0;
        while !self.out.is_done && ![0, before].contains(&input.len()) {
            before = input.len();
            self.rewriter.rewrite(&mut input, &mut self.out);
        }
        if bytes.is_none() && !self.out.is_done {
            self.rewriter.finish(&mut self.out);
            self.out.is_done = true;
        }
        match &self.out.answer {
            Some(fault) if !had_answered => outcomes.push((self.step, Ok(fault.clone()))),
            None if self.out.is_done => {
                let reason =
                    self.out.reason.unwrap_or("the server failed before the error was due");
                outcomes.push((self.step, Err(reason)));
            }
            _ => {}
        }
        match self.out.is_done && !self.out.closes {
            true => self.out.bytes.extend_from_slice(&input),
            false => self.buffer = input,
        }
        std::mem::take(&mut self.out.bytes)
    }
}

impl Relay {
    /// `packet` is one of the side `side`. `streams` begin after all that has passed.
    pub(super) fn new(side: Side, packet: &Packet, streams: [EditedStream; 2]) -> Option<Relay> {
        let template = packet.to_reset()?;
        Some(Relay {
            streams,
            template: if side == Server { template } else { reversed(template) },
            replacements: VecDeque::new(),
            own_answer: None,
            unconfirmed_answer: None,
            announced: 0,
            stages: Vec::new(),
            division: None,
            holder: None,
            abandoned_at: None,
            refused: Vec::new(),
        })
    }

    /// Whether another step can begin.
    pub(super) fn is_idle(&self) -> bool {
        self.replacements.is_empty()
            && self.own_answer.is_none()
            && self.division.is_none()
            && self.abandoned_at.is_none()
            && (self.holder.is_none() || self.has_trickled())
            && !self.streams[Server as usize].is_closed
    }

    /// Whether all bytes of a slow reply have been sent.
    fn has_trickled(&self) -> bool {
        let stream = &self.streams[Server as usize];
        matches!(self.holder, Some((_, true))) && stream.sent == stream.end()
    }

    pub(super) fn begin_error(&mut self, step: usize, plan: ErrorPlan) {
        self.replacements.extend(plan.replacements);
        match plan.answer {
            Answer::Own(answer) => self.own_answer = Some((step, answer)),
            Answer::Rewritten(rewriter) => {
                let (buffer, out) = Default::default();
                self.stages.push(Stage { step, rewriter, buffer, out });
            }
        }
    }

    /// Edits the reply that the next bytes of the server begin.
    pub(super) fn begin_edit(&mut self, step: usize, edit: ReplyEdit, truncation: Truncation) {
        let start = self.streams[Server as usize].data_end();
        self.division = Some(Division { step, edit, start, truncation });
        (self.holder, self.streams[Server as usize].limit) = (None, None);
    }

    /// See [`ReplyEditor::end_edits`](schism_simulator::ReplyEditor::end_edits). The server's next retransmission
    /// delivers the bytes that were held back.
    pub(super) fn end_edits(&mut self) {
        (self.division, self.holder) = (None, None);
        self.streams[Server as usize].limit = self.abandoned_at;
        self.stages.iter_mut().for_each(|stage| stage.out.is_cancelled = true);
    }

    /// Prepares for the last packets of a server that has exited. Its kernel still sends all that it has written.
    pub(super) fn note_exit(&mut self) {
        self.division = None;
        if self.holder.take_if(|(_, is_temporary)| *is_temporary).is_some() {
            self.streams[Server as usize].limit = None;
        }
    }

    /// See [`ReplyEditor::release`](schism_simulator::ReplyEditor::release).
    pub(super) fn release(&mut self, step: usize, bytes: Option<u32>) -> Vec<Packet> {
        if self.holder.is_none_or(|(holder, _)| holder != step) {
            return Vec::new();
        }
        let stream = &mut self.streams[Server as usize];
        let bytes = bytes.filter(|_| stream.sent < stream.end());
        stream.limit = bytes.map(|bytes| stream.sent + u64::from(bytes));
        self.holder = self.holder.filter(|_| bytes.is_some());
        self.flush(Server, false)
    }

    /// Translates a packet of a side.
    pub(super) fn pass(&mut self, side: Side, packet: Packet) -> Relayed<Packet> {
        use SegmentKind::{Ack, Data, Fin, Probe, Reset, Syn, SynAck};
        if let Some((end, header)) = self.abandoned_at.zip(packet.header) {
            return self.pass_abandoned(side, header, end);
        }
        let Some(header) = packet.header.filter(|it| !matches!(it.kind, Syn | SynAck | Reset))
        else {
            return Relayed::new(vec![packet]);
        };
        self.streams[side.other() as usize].receive_up_to(header.received);
        let (stream, mut relayed) = (&mut self.streams[side as usize], Relayed::new(Vec::new()));
        stream.window = header.window_end.saturating_sub(header.received);
        let is_segment = matches!(header.kind, Data | Fin);
        let is_repeated = is_segment && header.position < stream.taken;
        let mut is_divided = false;
        if is_segment {
            if let Some(count @ 1..) = stream.start.checked_sub(header.position) {
                let unedited = packet.bytes[..packet.size().min(count as usize)].to_vec();
                relayed.forward.push(self.segment(side, (header.position, unedited)));
            }
            is_divided = self.take(side, &packet, header.position, &mut relayed.outcomes);
        }
        relayed.forward.extend(self.flush(side, is_repeated));
        if is_divided {
            self.streams[side as usize].limit = None;
            relayed.rest = self.flush(side, false);
        }
        let stream = &self.streams[side as usize];
        // The server may have forgotten the connection, and would reset it.
        let is_detached = side == Client && stream.is_closed;
        if relayed.forward.is_empty() && !is_divided {
            // A segment that was removed is acknowledged with the receiver's next packet.
            let asks = match side {
                Client => !is_detached && stream.received < stream.end(),
                Server => stream.limit.is_none(),
            };
            let kind = match header.kind {
                Data | Fin if asks => Probe,
                Data | Fin => Ack,
                Probe if is_detached => Ack,
                kind => kind,
            };
            relayed.forward.push(self.packet(side, kind, (0, Vec::new())));
        }
        if side == Client {
            relayed.back = self.answer_client(is_repeated || (is_detached && header.kind == Probe));
        }
        relayed
    }

    /// Lets the part before `end` arrive, and then resets the server's end. From then on, the client finds the connection
    /// as it would after a reboot of the server's machine.
    fn pass_abandoned(&mut self, side: Side, header: Header, end: u64) -> Relayed<Packet> {
        use SegmentKind::{Data, Fin, Probe, Reset};
        let mut relayed = Relayed::new(Vec::new());
        if side == Server {
            if matches!(header.kind, Data | Fin) {
                relayed.forward = self.flush(Server, true);
                relayed.forward.push(self.packet(Server, Probe, (0, Vec::new())));
            }
            return relayed;
        }
        self.streams[Server as usize].receive_up_to(header.received);
        let is_refused = matches!(header.kind, Data | Fin | Probe);
        if is_refused {
            relayed.back.push(self.packet(Server, Reset, (0, Vec::new())));
        }
        if is_refused || header.kind == Reset || header.received >= end {
            relayed.forward.push(self.packet(Client, Reset, (0, Vec::new())));
        }
        relayed
    }

    /// The packets for the client that no packet of the server causes. `is_waiting` says that it has asked again.
    fn answer_client(&mut self, is_waiting: bool) -> Vec<Packet> {
        let has_news = self.acknowledged(Client) > self.announced;
        let mut packets = self.flush(Server, is_waiting && self.unconfirmed_answer.is_some());
        if packets.is_empty() && (has_news || is_waiting) {
            packets.push(self.packet(Server, SegmentKind::Ack, (0, Vec::new())));
        }
        packets
    }

    /// Edits the new part of a segment. One that follows a gap is dropped. Returns whether the output now has the rest
    /// of a [`ReplyEdit::Divide`] behind its limit.
    fn take(
        &mut self,
        side: Side,
        packet: &Packet,
        position: u64,
        outcomes: &mut Outcomes,
    ) -> bool {
        let (taken, end) =
            (self.streams[side as usize].taken, position + packet.size().max(1) as u64);
        if !(position..end).contains(&taken) {
            return false;
        }
        let bytes = packet.has_data().then(|| &packet.bytes[(taken - position) as usize..]);
        let is_divided = match side {
            Client => {
                // The next reply has the usual speed.
                if self.has_trickled() {
                    (self.holder, self.streams[Server as usize].limit) = (None, None);
                }
                self.take_request(bytes);
                self.give_own_answer(position..end, outcomes);
                false
            }
            Server => self.take_reply(bytes, packet.reply > 0, outcomes),
        };
        self.streams[side as usize].end_segment(end);
        is_divided
    }

    /// Takes the next bytes of the client, or `None` at the end of its stream.
    fn take_request(&mut self, bytes: Option<&[u8]>) {
        let stream = &mut self.streams[Client as usize];
        let (taken, all) = (stream.taken, bytes.unwrap_or_default());
        let index = |position: u64| position.saturating_sub(taken).min(all.len() as u64) as usize;
        let (end, mut next) = (taken + all.len() as u64, 0);
        while let Some(Replacement { range, bytes }) = self.replacements.front_mut()
            && range.start <= end
        {
            stream.push(&all[next..index(range.start)]);
            stream.push(&std::mem::take(bytes));
            stream.is_closed |= range.end == REST;
            next = index(range.end);
            if range.end > end && !stream.is_closed {
                break;
            }
            self.replacements.pop_front();
        }
        stream.push(&all[next..]);
        stream.is_closed |= bytes.is_none();
    }

    /// Answers in place of the server, if the segment with these positions completes the request.
    fn give_own_answer(&mut self, segment: std::ops::Range<u64>, outcomes: &mut Outcomes) {
        let due = self.own_answer.take_if(|(_, answer)| answer.after <= segment.end);
        let Some((step, OwnAnswer { bytes, closes, .. })) = due else { return };
        let stream = &mut self.streams[Server as usize];
        if stream.is_closed {
            return outcomes.push((step, Err("the server has closed the connection")));
        }
        stream.push(&bytes);
        stream.is_closed = closes;
        self.unconfirmed_answer = Some([segment.start, stream.end()]);
        outcomes.push((step, Ok(ReplyFault::Refused)));
    }

    /// Like [`Self::take_request`], for the server. The result is that of [`Self::take`].
    fn take_reply(
        &mut self,
        bytes: Option<&[u8]>,
        begins_reply: bool,
        outcomes: &mut Outcomes,
    ) -> bool {
        let (mut edited, mut closes) = (bytes.unwrap_or_default().to_vec(), false);
        for stage in &mut self.stages {
            edited = stage.feed(Some(&edited), outcomes);
            if bytes.is_none() && !stage.out.is_done {
                edited.extend(stage.feed(None, outcomes));
            }
            closes |= stage.out.closes;
            self.refused.append(&mut stage.out.refused);
        }
        self.stages.retain(|stage| !stage.out.is_done);
        let stream = &mut self.streams[Server as usize];
        let is_later_reply = |it: &Division| begins_reply && it.start < stream.data_end();
        if let Some(division) = self.division.take_if(|it| bytes.is_none() || is_later_reply(it)) {
            outcomes.push((division.step, Err(TOO_SHORT)));
        }
        stream.push(&edited);
        stream.is_closed |= closes || bytes.is_none();
        self.streams[Client as usize].is_closed |= closes;
        self.divide(&edited, outcomes)
    }

    /// Applies the division if these bytes, the last of the output, reach it.
    fn divide(&mut self, bytes: &[u8], outcomes: &mut Outcomes) -> bool {
        let stream = &mut self.streams[Server as usize];
        let Some(mut division) = self.division.take() else { return false };
        let Division { step, edit, start, .. } = division;
        let position = match division.truncation.find_length(edit, bytes) {
            Ok(length) => length.map(|length| (start + length).max(stream.sent)),
            Err(reason) => {
                outcomes.push((step, Err(reason)));
                return false;
            }
        };
        let Some(position) = position.filter(|it| *it < stream.data_end()) else {
            self.division = Some(division);
            return false;
        };
        let is_slow = matches!(edit, ReplyEdit::Trickle(_));
        match edit {
            ReplyEdit::Close(_) => {
                stream.close_at(position);
                self.streams[Client as usize].is_closed = true;
            }
            ReplyEdit::Divide(_) => stream.limit = Some(position),
            ReplyEdit::Abandon(_) => {
                (stream.limit, self.abandoned_at) = (Some(position), Some(position));
            }
            ReplyEdit::Withhold(_) | ReplyEdit::Trickle(_) => {
                (stream.limit, self.holder) = (Some(position), Some((step, is_slow)));
            }
        }
        let fault =
            if is_slow { ReplyFault::Slowed } else { ReplyFault::Truncated(position - start) };
        outcomes.push((step, Ok(fault)));
        matches!(edit, ReplyEdit::Divide(_))
    }

    /// The original position up to which a side's stream may be acknowledged.
    fn acknowledged(&mut self, side: Side) -> u64 {
        let received = self.streams[Server as usize].received;
        self.unconfirmed_answer.take_if(|[_, end]| *end <= received);
        let position = self.streams[side as usize].acknowledged();
        match (side, self.unconfirmed_answer) {
            (Client, Some([most, _])) => position.min(most),
            _ => position,
        }
    }

    fn flush(&mut self, side: Side, repeats: bool) -> Vec<Packet> {
        let segments = self.streams[side as usize].flush(repeats);
        segments.into_iter().map(|segment| self.segment(side, segment)).collect()
    }

    fn segment(&mut self, side: Side, segment: Segment) -> Packet {
        let kind = if segment.1.is_empty() { SegmentKind::Fin } else { SegmentKind::Data };
        self.packet(side, kind, segment)
    }

    /// A packet that seems to come from this side.
    fn packet(&mut self, side: Side, kind: SegmentKind, (position, bytes): Segment) -> Packet {
        let received = self.acknowledged(side.other());
        let window_end = received + self.streams[side as usize].window;
        let mut packet = self.template.clone();
        match side {
            Client => packet = reversed(packet),
            Server => self.announced = self.announced.max(received),
        }
        packet.header =
            packet.header.map(|it| Header { kind, position, received, window_end, ..it });
        packet.bytes = bytes;
        packet
    }
}

/// The same packet for the other direction.
fn reversed(mut packet: Packet) -> Packet {
    std::mem::swap(&mut packet.from, &mut packet.to);
    packet.header.iter_mut().for_each(|it| std::mem::swap(&mut it.sender, &mut it.receiver));
    packet
}
