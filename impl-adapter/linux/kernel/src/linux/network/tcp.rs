//! One end of a TCP connection: a reliable stream over packets that may be lost, repeated or reordered,
//! with the errors and events that Linux shows to a program. There is no congestion control.

use crate::linux::calls::poll::{
    ANY_EVENT, CLOSED, Events, FAILED, READ_CLOSED, READABLE, WRITABLE, events_if,
};
use crate::linux::{MILLISECOND, NEVER, Random, SECOND};
use crate::packet::{Header, SegmentKind, Tag};
use crate::{Nanoseconds, Packet};
use acknowledgements::AckPolicy;
use schism_base::invariant;
use schism_linux_trap::Errno;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

pub(crate) mod acknowledgements;
pub(crate) mod statistics;
#[cfg(test)]
mod tests;

/// The default capacity of the receive buffer, and that of the send buffer, in bytes.
pub(crate) const BUFFER_SIZE: usize = 1 << 20;
/// The send buffer of a new connection over Ethernet. Linux enlarges it with the congestion window, unless the program
/// has set its size; see `tcp_wmem` in tcp(7).
const FIRST_SEND_BUFFER: usize = 87_040;
/// The payload of an Ethernet frame. Large writes are split at multiples of it.
pub(crate) const SEGMENT_SIZE: usize = 1448;
const FRAMES_PER_SEGMENT_MAX: usize = 44;
/// The delay of acknowledgements in the versions that have no [`AckPolicy`].
const FIXED_ACK_DELAY: Nanoseconds = 120 * MILLISECOND;
const RETRY_DELAY_MIN: Nanoseconds = 200 * MILLISECOND;
/// Linux backs off to two minutes, which would look like a service that does not recover.
const RETRY_DELAY_MAX: Nanoseconds = SECOND;
// The defaults of Linux; see `tcp_syn_retries`, `tcp_retries2` and `tcp_fin_timeout` in tcp(7).
pub(crate) const SYN_RETRIES: u32 = 6;
const SEND_TIMEOUT: Nanoseconds = 924 * SECOND;
pub(crate) const ORPHAN_SECONDS: u32 = 60;
/// The limit of Linux for one retransmission timeout, and for `TCP_LINGER2`.
pub(crate) const TIMEOUT_SECONDS_MAX: u32 = 120;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Connecting,
    Accepting,
    Open,
    Closed,
}

/// The options of a socket that affect its connection.
#[derive(Clone, Copy)]
pub(crate) struct Settings {
    pub send_buffer: usize,
    pub receive_buffer: usize,
    pub keepalive: Option<Keepalive>,
    pub user_timeout: Option<Nanoseconds>,
    /// The value of `TCP_SYNCNT`.
    pub syn_retries: u32,
    /// The time for which a closed socket waits for the end of its peer's stream; see `TCP_LINGER2` in tcp(7).
    pub orphan_timeout: Nanoseconds,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            send_buffer: 0,
            receive_buffer: 0,
            keepalive: None,
            user_timeout: None,
            syn_retries: SYN_RETRIES,
            orphan_timeout: u64::from(ORPHAN_SECONDS) * SECOND,
        }
    }
}

impl Settings {
    /// The time after which an unanswered segment ends a connection in this phase.
    fn retry_limit(&self, phase: Phase) -> Nanoseconds {
        if phase == Phase::Open {
            return self.user_timeout.unwrap_or(SEND_TIMEOUT);
        }
        // Linux waits a second for the answer to the first SYN, and twice as long for each further one.
        let timeout = |retry: u32| 2_u32.saturating_pow(retry).min(TIMEOUT_SECONDS_MAX);
        let seconds: u32 = (0..=self.syn_retries).map(timeout).sum();
        (u64::from(seconds) * SECOND).min(self.user_timeout.unwrap_or(NEVER))
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Keepalive {
    pub idle: Nanoseconds,
    pub interval: Nanoseconds,
    pub probes: u64,
}

#[derive(Clone)]
struct Segment {
    position: u64,
    /// Empty at the end of the stream.
    bytes: Vec<u8>,
    written_at: Nanoseconds,
}

/// The number of bytes after which a write is split at no boundary of a frame, if it is.
///
/// Linux does that when it has joined the write with earlier ones, or when a window ends within it. Here,
/// a quarter of the lives do it to a quarter of their writes. The choice differs for each `attempt`, so that a program
/// which connects again does not meet the same split forever. Other events do not change it.
fn choose_split(seed: u64, attempt: u32, position: u64, length: usize) -> Option<usize> {
    let mut life = Random(!seed);
    let mut write = Random(life.next() ^ position ^ (u64::from(attempt) << 40));
    (length > 1 && life.below(4) == 0 && write.below(4) == 0)
        .then(|| 1 + write.below(length as u64 - 1) as usize)
}

/// Whether a write is nothing but an interim response of HTTP, which says that the request is not done yet.
fn is_interim_response(bytes: &[u8]) -> bool {
    matches!(bytes.strip_prefix(b"HTTP/1.1 10"), Some([b'0' | b'2' | b'3', ..]))
        && bytes.windows(4).position(|it| it == b"\r\n\r\n") == Some(bytes.len() - 4)
}

/// The stream that this end writes.
#[derive(Default)]
pub(crate) struct Sender {
    /// The segments that the peer has not acknowledged.
    outgoing: VecDeque<Segment>,
    /// The number of them that have been sent.
    in_flight: usize,
    written: u64,
    acknowledged: u64,
    peer_window_end: u64,
    is_write_closed: bool,
    was_full: bool,
    last_gap: Option<u64>,
    /// Whether the first write decides if the send buffer grows from [`FIRST_SEND_BUFFER`], and its decision.
    pub may_start_small: bool,
    starts_small: bool,
}

/// The stream that this end reads.
#[derive(Default)]
pub(crate) struct Receiver {
    pub incoming: VecDeque<u8>,
    /// Segments that arrived before an earlier one.
    early: BTreeMap<u64, Vec<u8>>,
    received: u64,
    announced_window_end: u64,
    is_read_closed: bool,
    has_peer_finished: bool,
}

/// The state of Nagle's algorithm.
pub(crate) struct Nagle {
    /// Whether small writes may wait for an acknowledgement.
    pub has_nagle: bool,
    /// The end of such a wait, and the number of bytes that had been received when the last one timed out.
    held_until: Nanoseconds,
    received_at_flush: u64,
}

/// The times at which an end acknowledges, repeats and probes.
struct Timers {
    ack_at: Nanoseconds,
    retry_at: Nanoseconds,
    /// Since when the oldest unacknowledged segment waits.
    waiting_since: Nanoseconds,
    heard_at: Nanoseconds,
    probes: u64,
}

impl Sender {
    fn assert_invariants(&self) {
        invariant!(self.in_flight <= self.outgoing.len(), "TCP counts a segment that it lacks");
        invariant!(self.acknowledged <= self.written, "TCP has more acknowledged than written");
        if let Some((first, last)) = self.outgoing.front().zip(self.outgoing.back()) {
            let end = last.position + last.bytes.len().max(1) as u64;
            invariant!(end == self.written, "TCP's segments end before or after its stream");
            invariant!(first.position >= self.acknowledged, "TCP keeps an acknowledged segment");
            invariant!(
                last.bytes.is_empty() == self.is_write_closed,
                "TCP's last segment contradicts the state of its stream"
            );
        }
    }
}

impl Receiver {
    fn assert_invariants(&self) {
        let has_gap = self.early.first_key_value().is_none_or(|(first, _)| *first > self.received);
        invariant!(has_gap, "TCP withholds data that has arrived in order");
        invariant!(
            self.incoming.len() as u64 <= self.received,
            "TCP offers data that never arrived"
        );
        invariant!(
            self.is_read_closed || !self.has_peer_finished,
            "a stream goes on after its end"
        );
    }
}

pub(crate) struct Connection {
    pub local: SocketAddr,
    pub peer: SocketAddr,
    pub tag: Tag,
    pub peer_tag: Tag,
    pub phase: Phase,
    pub error: Option<Errno>,
    pub settings: Settings,
    /// The time of the current operation.
    pub now: Nanoseconds,
    /// The packets and the events that the kernel has not taken yet.
    pub packets: Vec<Packet>,
    pub changes: Events,
    /// Whether the program has closed the socket.
    pub is_orphan: bool,
    /// The number of earlier connections of this life between the same machines and to the same port.
    pub attempt: u32,
    pub nagle: Nagle,
    /// For an end that was accepted: the number of its replies, and of the bytes that it had received before the last.
    replies: Option<(u32, u64)>,
    /// The position after the last interim response.
    interim_end: u64,

    pub sender: Sender,

    pub receiver: Receiver,

    /// The thread that has written last.
    pub writer: Option<crate::linux::calls::processes::Id>,
    /// `None` in earlier versions of the kernel.
    pub ack_policy: Option<AckPolicy>,
    timers: Timers,
}

impl Connection {
    pub(crate) fn new(local: SocketAddr, peer: SocketAddr, tag: Tag, peer_tag: Tag) -> Connection {
        Connection {
            local,
            peer,
            tag,
            peer_tag,
            phase: Phase::Open,
            error: None,
            settings: Settings::default(),
            now: 0,
            packets: Vec::new(),
            changes: 0,
            is_orphan: false,
            attempt: 0,
            interim_end: 0,
            nagle: Nagle { has_nagle: false, held_until: NEVER, received_at_flush: 0 },
            replies: (peer_tag != 0).then_some((0, 0)),
            sender: Sender::default(),
            receiver: Receiver::default(),
            writer: None,
            ack_policy: None,
            timers: Timers {
                ack_at: NEVER,
                retry_at: NEVER,
                waiting_since: 0,
                heard_at: 0,
                probes: 0,
            },
        }
    }

    pub(crate) fn begin_handshake(&mut self) {
        self.phase = if self.peer_tag == 0 { Phase::Connecting } else { Phase::Accepting };
        self.restart_retries();
        self.retransmit();
    }

    /// Takes new options into account.
    pub(crate) fn configure(&mut self, settings: Settings) {
        let is_resized = settings.receive_buffer != self.settings.receive_buffer;
        self.settings = settings;
        if self.phase == Phase::Open {
            if is_resized {
                self.signal(SegmentKind::Resize);
            }
            self.notice_room();
        }
    }

    /// Asserts what holds after each operation. It takes constant time.
    pub(crate) fn assert_invariants(&self) {
        let Connection { sender, receiver, .. } = self;
        sender.assert_invariants();
        receiver.assert_invariants();
        let is_retrying = self.timers.retry_at != NEVER;
        match self.phase {
            Phase::Connecting | Phase::Accepting => {
                invariant!(
                    sender.written == 0 && receiver.received == 0,
                    "TCP has data before its handshake"
                );
                invariant!(is_retrying, "TCP would never repeat its handshake");
            }
            Phase::Open => {
                invariant!(
                    is_retrying || sender.outgoing.is_empty(),
                    "TCP would never repeat unacknowledged data"
                );
            }
            Phase::Closed => {
                invariant!(sender.outgoing.is_empty(), "a closed connection has data to send");
                invariant!(
                    receiver.is_read_closed && sender.is_write_closed,
                    "a closed connection can still be used"
                );
            }
        }
        invariant!(
            !self.is_orphan || sender.is_write_closed,
            "a closed socket never ends its stream"
        );
    }

    fn is_local(&self) -> bool {
        self.local.ip() == self.peer.ip()
            || self.peer.ip().is_loopback()
            || self.local.ip().is_loopback()
    }

    pub(crate) fn events(&self) -> Events {
        let has_room = self.phase == Phase::Open && self.room() >= self.send_buffer() / 3;
        events_if(!self.receiver.incoming.is_empty(), READABLE)
            | events_if(self.receiver.is_read_closed, READABLE | READ_CLOSED)
            | events_if(has_room || self.sender.is_write_closed, WRITABLE)
            | events_if(self.receiver.is_read_closed && self.sender.is_write_closed, CLOSED)
            | events_if(self.error.is_some(), FAILED)
    }

    /// The number of written bytes that the peer has not acknowledged. The end counts as one.
    pub(crate) const fn unacknowledged(&self) -> usize {
        (self.sender.written - self.sender.acknowledged) as usize
    }

    const fn send_buffer(&self) -> usize {
        let (full, grown) =
            (self.settings.send_buffer, FIRST_SEND_BUFFER + self.sender.acknowledged as usize);
        if self.sender.starts_small && full == BUFFER_SIZE && grown < full { grown } else { full }
    }

    pub(crate) const fn room(&self) -> usize {
        self.send_buffer().saturating_sub(self.unacknowledged())
    }

    fn notice_room(&mut self) {
        let has_room = self.events() & WRITABLE != 0;
        self.changes |= events_if(self.sender.was_full && has_room, WRITABLE);
        self.sender.was_full = !has_room;
    }

    fn window_end(&self) -> u64 {
        self.receiver.received
            + self.settings.receive_buffer.saturating_sub(self.receiver.incoming.len()) as u64
    }

    /// The peer is informed at once if its window lags behind by this number of bytes.
    const fn window_step(&self) -> u64 {
        self.settings.receive_buffer as u64 / 4
    }

    fn send(&mut self, kind: SegmentKind, position: u64, bytes: Vec<u8>) {
        let (received, window_end) = (self.receiver.received, self.window_end());
        (self.timers.ack_at, self.receiver.announced_window_end) = (NEVER, window_end);
        if let Some(policy) = &mut self.ack_policy {
            policy.send(!bytes.is_empty(), self.now);
        }
        let header = Header {
            kind,
            sender: self.tag,
            receiver: self.peer_tag,
            position,
            received,
            window_end,
        };
        self.packets.push(Packet::new(self.local, self.peer, Some(header), bytes));
    }

    fn signal(&mut self, kind: SegmentKind) {
        self.send(kind, 0, Vec::new());
    }

    /// Keeps the peer from delaying its acknowledgement, because the program waits for it.
    pub(crate) fn ask_for_acknowledgement(&mut self) {
        if !self.is_local() {
            self.signal(SegmentKind::Probe);
        }
    }

    const fn ack_delay(&self) -> Nanoseconds {
        if self.ack_policy.is_some() { acknowledgements::DELAY } else { FIXED_ACK_DELAY }
    }

    fn acknowledge_within(&mut self, delay: Nanoseconds) {
        if self.is_local() {
            self.signal(SegmentKind::Ack);
        } else {
            self.timers.ack_at = self.timers.ack_at.min(self.now + delay);
        }
    }

    /// Sends a delayed acknowledgement now.
    pub(crate) fn flush_acknowledgement(&mut self) {
        if self.timers.ack_at != NEVER && self.phase == Phase::Open {
            self.signal(SegmentKind::Ack);
        }
    }

    fn acknowledge_if_read(&mut self) {
        if self.receiver.incoming.is_empty()
            && self.ack_policy.as_ref().is_some_and(AckPolicy::is_due_after_read)
        {
            self.flush_acknowledgement();
        }
    }

    /// Applies `TCP_QUICKACK`. Its effect is not permanent; see tcp(7).
    pub(crate) fn set_quick_acknowledgements(&mut self, is_on: bool) {
        self.ack_policy.iter_mut().for_each(|policy| policy.set_interactive(!is_on));
        self.acknowledge_if_read();
    }

    fn send_segment(&mut self, index: usize) {
        let Segment { position, bytes, .. } = self.sender.outgoing[index].clone();
        self.send(
            if bytes.is_empty() { SegmentKind::Fin } else { SegmentKind::Data },
            position,
            bytes,
        );
    }

    /// The time until which Nagle's algorithm holds the unsent data back. Linux delays its acknowledgements only while
    /// both ends take turns, and stops that after one has timed out.
    fn nagle_deadline(&self) -> Option<Nanoseconds> {
        let takes_turns =
            self.sender.acknowledged > 0 && self.receiver.received > self.nagle.received_at_flush;
        let next = self
            .sender
            .outgoing
            .get(self.sender.in_flight)
            .filter(|_| self.nagle.has_nagle && takes_turns)?;
        let sent = self.sender.outgoing.get(self.sender.in_flight.checked_sub(1)?)?;
        let size = sent.bytes.len().max((self.sender.written - next.position) as usize);
        let until = sent.written_at + acknowledgements::TIMEOUT;
        (size < SEGMENT_SIZE && !self.sender.is_write_closed && self.now < until).then_some(until)
    }

    fn transmit(&mut self) {
        let deadline = self.nagle_deadline().unwrap_or(NEVER);
        let was_held = std::mem::replace(&mut self.nagle.held_until, deadline) != NEVER;
        let first = self.packets.len();
        if deadline == NEVER {
            self.send_within_window();
        }
        while was_held && self.packets.get(first + 1).is_some_and(Packet::has_data) {
            let next = self.packets.remove(first + 1);
            self.packets[first].bytes.extend(next.bytes);
        }
    }

    fn send_within_window(&mut self) {
        while let Some(segment) = self.sender.outgoing.get_mut(self.sender.in_flight) {
            let window = self.sender.peer_window_end.saturating_sub(segment.position) as usize;
            if segment.bytes.len() > window {
                // Fill the window only with a whole frame, or if no acknowledgement will widen it.
                if window == 0 || (window < SEGMENT_SIZE && self.sender.in_flight > 0) {
                    return;
                }
                let bytes = segment.bytes.split_off(window);
                let rest = Segment { position: self.sender.peer_window_end, bytes, ..*segment };
                self.sender.outgoing.insert(self.sender.in_flight + 1, rest);
            }
            self.send_segment(self.sender.in_flight);
            self.mark_reply();
            self.sender.in_flight += 1;
        }
    }

    /// Marks the last packet if it has the first data since a request has arrived.
    fn mark_reply(&mut self) {
        let received = self.receiver.received
            - u64::from(self.receiver.has_peer_finished && self.receiver.received > 0);
        if let Some((count, answered)) = &mut self.replies
            && let Some(packet) = self.packets.last_mut().filter(|it| it.has_data())
            && self.sender.outgoing[self.sender.in_flight].position >= self.interim_end
            && std::mem::replace(answered, received) < received
        {
            *count = count.saturating_add(1);
            packet.reply = *count;
        }
    }

    fn retransmit(&mut self) {
        match self.phase {
            Phase::Connecting => self.signal(SegmentKind::Syn),
            Phase::Accepting => self.signal(SegmentKind::SynAck),
            _ if self.sender.in_flight == 0 => self.signal(SegmentKind::Probe),
            _ => self.send_joined(self.sender.in_flight),
        }
    }

    /// Sends the first segments as one, like Linux, so that one packet repairs many losses.
    fn send_joined(&mut self, count: usize) {
        let mut bytes = Vec::new();
        self.sender
            .outgoing
            .range(..count)
            .for_each(|segment| bytes.extend_from_slice(&segment.bytes));
        if !bytes.is_empty() {
            self.send(SegmentKind::Data, self.sender.outgoing[0].position, bytes);
        }
        if let Some(last) =
            count.checked_sub(1).filter(|it| self.sender.outgoing[*it].bytes.is_empty())
        {
            self.send_segment(last);
        }
    }

    fn restart_retries(&mut self) {
        let is_done = self.phase == Phase::Open && self.sender.outgoing.is_empty();
        self.timers.retry_at = if is_done { NEVER } else { self.now + RETRY_DELAY_MIN };
        self.timers.waiting_since = self.now;
    }

    fn enqueue(&mut self, bytes: &[u8]) {
        let segment =
            Segment { position: self.sender.written, bytes: bytes.to_vec(), written_at: self.now };
        self.sender.outgoing.push_back(segment);
        self.sender.written += bytes.len().max(1) as u64;
        if self.timers.retry_at == NEVER {
            self.restart_retries();
        }
        self.transmit();
    }

    /// Takes as many bytes as fit, and returns their number.
    pub(crate) fn write(
        &mut self,
        bytes: &[u8],
        seed: u64,
        choices: &mut Random,
    ) -> Result<usize, Errno> {
        if self.sender.is_write_closed {
            return Err(self.error.take().unwrap_or(libc::EPIPE));
        }
        if std::mem::take(&mut self.sender.may_start_small) {
            // The other incarnations stand for a loopback, whose buffers are large from the start.
            self.sender.starts_small =
                !self.is_local() && Random(seed.rotate_left(17)).below(3) == 0;
        }
        let count = bytes.len().min(self.room());
        if self.phase != Phase::Open || (count == 0 && !bytes.is_empty()) {
            return Err(libc::EAGAIN);
        }
        if is_interim_response(bytes) {
            self.interim_end = self.sender.written + bytes.len() as u64;
        }
        let mut rest = &bytes[..count];
        if let Some(size) =
            choose_split(seed, self.attempt, self.sender.written, count.min(SEGMENT_SIZE))
            && !self.is_local()
            && !self.nagle.has_nagle
            && self.sender.written > 0
        {
            self.enqueue(&rest[..size]);
            if let Some(packet) = self.packets.last_mut().filter(|it| it.size() == size) {
                packet.split_length = Some(count);
            }
            rest = &rest[size..];
        }
        while !rest.is_empty() {
            let frames = rest.len().div_ceil(SEGMENT_SIZE).min(FRAMES_PER_SEGMENT_MAX);
            let size = SEGMENT_SIZE * (1 + choices.below(frames as u64) as usize);
            let (segment, after) = rest.split_at(size.min(rest.len()));
            self.enqueue(segment);
            rest = after;
        }
        if self.events() & WRITABLE == 0 && !std::mem::replace(&mut self.sender.was_full, true) {
            self.ask_for_acknowledgement();
        }
        Ok(count)
    }

    /// Returns at most `limit` bytes, and none at the end of the stream.
    pub(crate) fn read(&mut self, limit: usize, peeks: bool) -> Result<Vec<u8>, Errno> {
        if self.receiver.incoming.is_empty() && !self.receiver.has_peer_finished {
            let error =
                self.error.take().or((!self.receiver.is_read_closed).then_some(libc::EAGAIN));
            return error.map_or(Ok(Vec::new()), Err);
        }
        let count = limit.min(self.receiver.incoming.len());
        let (front, back) = self.receiver.incoming.as_slices();
        let split = count.min(front.len());
        let bytes = [&front[..split], &back[..count - split]].concat();
        if !peeks {
            self.receiver.incoming.drain(..count);
            self.acknowledge_if_read();
            if self.phase == Phase::Open
                && self.window_end() >= self.receiver.announced_window_end + self.window_step()
            {
                self.acknowledge_within(0);
            }
        }
        Ok(bytes)
    }

    pub(crate) fn shut_down(&mut self, reading: bool, writing: bool) -> Result<(), Errno> {
        self.changes |= ANY_EVENT;
        match self.phase {
            Phase::Closed => return Err(libc::ENOTCONN),
            Phase::Connecting | Phase::Accepting => self.end(Some(libc::ECONNRESET)),
            Phase::Open => {
                self.receiver.is_read_closed |= reading;
                if writing && !std::mem::replace(&mut self.sender.is_write_closed, true) {
                    self.enqueue(&[]);
                }
            }
        }
        Ok(())
    }

    /// The program closes its last descriptor. Unread data makes that a reset.
    pub(crate) fn close(&mut self, resets: bool) {
        (self.is_orphan, self.timers.heard_at) = (true, self.now);
        if resets || !self.receiver.incoming.is_empty() {
            self.abort(libc::ECONNRESET);
        } else {
            // Ignore errors: the connection may have ended already.
            let _ = self.shut_down(true, true);
        }
    }

    /// Sends at once the data that Linux would go on sending after the last process has ended, as far as
    /// it was written before a time. Sends nothing if Linux would reset the connection.
    pub(crate) fn send_remains(&mut self, resets: bool, written_before: Nanoseconds) {
        if self.phase == Phase::Open
            && (self.is_orphan || (!resets && self.receiver.incoming.is_empty()))
        {
            let is_written = |it: &&Segment| it.written_at < written_before && !it.bytes.is_empty();
            match self.sender.outgoing.iter().take_while(is_written).count() {
                0 => self.signal(SegmentKind::Ack),
                count => self.send_joined(count),
            }
        }
    }

    /// Ends the connection with this error, and resets the other end.
    pub(crate) fn abort(&mut self, error: Errno) {
        if matches!(self.phase, Phase::Open | Phase::Accepting) {
            self.signal(SegmentKind::Reset);
        }
        self.end(Some(error));
    }

    pub(crate) fn end(&mut self, error: Option<Errno>) {
        if self.phase != Phase::Closed {
            (self.phase, self.error, self.changes) = (Phase::Closed, error, ANY_EVENT);
            (self.receiver.is_read_closed, self.sender.is_write_closed) = (true, true);
            (self.sender.outgoing, self.sender.in_flight) = (VecDeque::new(), 0);
        }
    }

    /// The process at the other end is gone. `has_remains` says whether it has sent any; see
    /// [`Connection::send_remains`].
    pub(crate) fn peer_exited(&mut self, has_remains: bool) {
        let is_complete =
            self.receiver.has_peer_finished || (has_remains && self.receiver.early.is_empty());
        if self.phase == Phase::Open && is_complete {
            (self.receiver.has_peer_finished, self.receiver.is_read_closed, self.changes) =
                (true, true, ANY_EVENT);
            self.end_if_finished();
        } else {
            self.end(Some(libc::ECONNRESET));
        }
    }

    fn end_if_finished(&mut self) {
        if self.receiver.has_peer_finished
            && self.sender.is_write_closed
            && self.sender.outgoing.is_empty()
        {
            self.flush_acknowledgement();
            self.end(None);
        }
    }

    pub(crate) fn receive(&mut self, header: Header, bytes: Vec<u8>) {
        (self.timers.heard_at, self.timers.probes) = (self.now, 0);
        match (header.kind, self.phase) {
            (SegmentKind::Reset, Phase::Connecting) => return self.end(Some(libc::ECONNREFUSED)),
            // An end that has closed in order is forgotten at once, so it refuses repeated segments.
            (SegmentKind::Reset, _) if self.receiver.has_peer_finished => {
                return self.end((!self.sender.is_write_closed).then_some(libc::EPIPE));
            }
            (SegmentKind::Reset, _) => return self.end(Some(libc::ECONNRESET)),
            (SegmentKind::Syn, Phase::Accepting) => return self.retransmit(),
            (SegmentKind::Syn, _) => return,
            (_, Phase::Connecting | Phase::Accepting) => {
                (self.phase, self.peer_tag, self.changes) = (Phase::Open, header.sender, ANY_EVENT);
                self.restart_retries();
            }
            _ => {}
        }
        self.receive_acknowledgement(header);
        match header.kind {
            SegmentKind::Data | SegmentKind::Fin => self.receive_segment(header.position, bytes),
            SegmentKind::SynAck | SegmentKind::Probe => self.acknowledge_within(0),
            _ => {}
        }
        self.end_if_finished();
    }

    fn receive_acknowledgement(&mut self, header: Header) {
        invariant!(
            header.received <= self.sender.written,
            "TCP acknowledges data that was never written"
        );
        if header.received > self.sender.acknowledged {
            self.sender.acknowledged = header.received;
            while self.sender.outgoing.front().is_some_and(|it| it.position < header.received) {
                invariant!(
                    self.sender.in_flight > 0,
                    "TCP acknowledges a segment that was never sent"
                );
                self.sender.outgoing.pop_front();
                self.sender.in_flight -= 1;
            }
            self.restart_retries();
            self.notice_room();
        } else if self.sender.in_flight == 0 && self.settings.user_timeout.is_none() {
            // A peer that answers may keep its window closed forever.
            self.timers.waiting_since = self.now;
        }
        if header.kind == SegmentKind::Gap
            && self.sender.in_flight > 0
            && self.sender.last_gap < Some(header.received)
        {
            self.sender.last_gap = Some(header.received);
            self.retransmit();
        }
        if header.window_end > self.sender.peer_window_end || header.kind == SegmentKind::Resize {
            self.sender.peer_window_end = header.window_end;
        }
        self.transmit();
    }

    fn receive_segment(&mut self, position: u64, bytes: Vec<u8>) {
        if self.receiver.has_peer_finished
            || position + bytes.len().max(1) as u64 <= self.receiver.received
        {
            self.ack_policy.iter_mut().for_each(AckPolicy::notice_loss);
            return self.acknowledge_within(0);
        }
        if !bytes.is_empty() && self.receiver.is_read_closed && self.sender.is_write_closed {
            return self.abort(libc::ECONNRESET);
        }
        let (size, fills_gap) = (bytes.len(), !self.receiver.early.is_empty());
        if position > self.receiver.received {
            self.receiver.early.insert(position, bytes);
        } else {
            self.append(position, &bytes);
            while let Some(entry) =
                self.receiver.early.first_entry().filter(|it| *it.key() <= self.receiver.received)
            {
                let (position, bytes) = entry.remove_entry();
                self.append(position, &bytes);
            }
        }
        if !self.receiver.early.is_empty() {
            return self.signal(SegmentKind::Gap);
        }
        let is_bulk =
            self.receiver.announced_window_end < self.receiver.received + 3 * self.window_step();
        match self.ack_policy.as_mut().map(|policy| policy.receive(size, self.now) || fills_gap) {
            // Linux sends it before the program wakes.
            Some(true) => self.signal(SegmentKind::Ack),
            _ if is_bulk => self.acknowledge_within(0),
            _ => self.acknowledge_within(self.ack_delay()),
        }
    }

    /// Appends the new part of a segment that starts at or before the end of the stream so far.
    fn append(&mut self, position: u64, bytes: &[u8]) {
        if bytes.is_empty() {
            self.receiver.received = position + 1;
            (self.receiver.has_peer_finished, self.receiver.is_read_closed, self.changes) =
                (true, true, ANY_EVENT);
        } else if let Some(new) = bytes.get((self.receiver.received - position) as usize..) {
            self.receiver.incoming.extend(new);
            self.receiver.received += new.len() as u64;
            self.changes |= READABLE;
        }
    }

    /// When a connection that has nothing to send must act.
    fn idle_due(&self) -> Nanoseconds {
        match self.settings.keepalive {
            _ if self.timers.retry_at != NEVER => NEVER,
            _ if self.is_orphan => self.timers.heard_at + self.settings.orphan_timeout,
            Some(keepalive) if !self.is_local() => {
                self.timers.heard_at + keepalive.idle + self.timers.probes * keepalive.interval
            }
            _ => NEVER,
        }
    }

    /// Whether this is the end of a client, and only its server can wake a reader.
    pub(crate) fn depends_on_server(&self) -> bool {
        let is_passive = self.due() == NEVER && self.events() & READABLE == 0;
        is_passive && self.replies.is_none() && self.phase == Phase::Open && !self.is_local()
    }

    pub(crate) fn due(&self) -> Nanoseconds {
        if self.phase == Phase::Closed {
            NEVER
        } else {
            self.timers
                .ack_at
                .min(self.timers.retry_at)
                .min(self.idle_due())
                .min(self.nagle.held_until)
        }
    }

    pub(crate) fn run_timers(&mut self) {
        if self.nagle.held_until <= self.now {
            self.nagle.received_at_flush = self.receiver.received;
            self.transmit();
        }
        if self.timers.retry_at <= self.now {
            // Judge by the time when the timer was due. After a pause, the answer may be next in line.
            let waited = self.timers.retry_at.saturating_sub(self.timers.waiting_since);
            if waited > self.settings.retry_limit(self.phase).max(RETRY_DELAY_MIN) {
                return self.end(Some(libc::ETIMEDOUT));
            }
            self.timers.retry_at = self.now + (waited + RETRY_DELAY_MIN).min(RETRY_DELAY_MAX);
            self.retransmit();
        } else if let Some(late) = self.now.checked_sub(self.idle_due()) {
            self.timers.heard_at += late;
            let has_expired = match self.settings {
                // A negative `TCP_LINGER2` resets the peer as soon as it has acknowledged the end of the stream.
                Settings { orphan_timeout: 0, .. } if self.is_orphan => true,
                _ if self.is_orphan => return self.end(None),
                Settings { user_timeout: Some(limit), .. } => {
                    self.timers.probes > 0 && self.now - self.timers.heard_at >= limit
                }
                Settings { keepalive, .. } => {
                    keepalive.is_some_and(|it| self.timers.probes >= it.probes)
                }
            };
            if has_expired {
                return self.abort(libc::ETIMEDOUT);
            }
            self.timers.probes += 1;
            self.signal(SegmentKind::Probe);
        }
        if self.timers.ack_at <= self.now {
            self.ack_policy.iter_mut().for_each(|policy| policy.set_interactive(false));
            self.signal(SegmentKind::Ack);
        }
    }
}
