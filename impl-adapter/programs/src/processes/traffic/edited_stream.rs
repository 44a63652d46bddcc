//! One direction of a TCP connection whose bytes are edited on their way.
//!
//! The sender counts *original* positions, and the receiver *edited* ones. An original segment is acknowledged only
//! when the receiver has all that was made of it. So the sender's own retransmissions repair each loss, and no timer is
//! needed here.

use std::collections::VecDeque;

/// The window that is assumed until an end has sent a packet.
const FIRST_WINDOW: u64 = 64 << 10;

/// The position and the bytes of a segment. The end of a stream has no bytes, and takes one position.
pub(super) type Segment = (u64, Vec<u8>);

pub(super) struct EditedStream {
    /// Earlier positions are the same for both ends.
    pub start: u64,
    /// The original position of the next new byte.
    pub taken: u64,
    /// The edited bytes that the receiver has not acknowledged, and the position of the first one.
    output: Vec<u8>,
    output_start: u64,
    /// Whether the end of the edited stream follows them.
    pub is_closed: bool,
    /// The edited positions up to which segments were sent, were acknowledged, and may be sent.
    pub sent: u64,
    pub received: u64,
    pub limit: Option<u64>,
    /// The ends of the original segments that are not acknowledged, each with the edited position that it needs.
    segment_ends: VecDeque<[u64; 2]>,
    acknowledged: u64,
    /// The room that the sender has announced for the other direction.
    pub window: u64,
}

impl EditedStream {
    /// `start` follows all that has passed. That includes the end of the stream if `is_closed` is set.
    pub(super) fn new(start: u64, is_closed: bool) -> EditedStream {
        EditedStream {
            start,
            taken: start,
            output: Vec::new(),
            output_start: start - u64::from(is_closed),
            is_closed,
            sent: start,
            received: 0,
            limit: None,
            segment_ends: VecDeque::new(),
            acknowledged: start,
            window: FIRST_WINDOW,
        }
    }

    /// The edited position after the last byte.
    pub(super) const fn data_end(&self) -> u64 {
        self.output_start + self.output.len() as u64
    }

    /// Like [`Self::data_end`], but with the end of the stream.
    pub(super) const fn end(&self) -> u64 {
        self.data_end() + self.is_closed as u64
    }

    /// Appends edited bytes, unless the stream is closed.
    pub(super) fn push(&mut self, bytes: &[u8]) {
        if !self.is_closed {
            self.output.extend_from_slice(bytes);
        }
    }

    /// Closes the stream at an edited position, which must not have been sent.
    pub(super) fn close_at(&mut self, position: u64) {
        self.output.truncate((position - self.output_start) as usize);
        self.is_closed = true;
    }

    /// Notes that the output has all that belongs to the original positions before `end`.
    pub(super) fn end_segment(&mut self, end: u64) {
        self.taken = end;
        self.segment_ends.push_back([end, self.end()]);
    }

    /// Takes an acknowledgement of the receiver.
    pub(super) fn receive_up_to(&mut self, position: u64) {
        self.received = self.received.max(position);
        let count = self.received.min(self.data_end()).saturating_sub(self.output_start);
        self.output.drain(..count as usize);
        self.output_start += count;
    }

    /// The original position that may be acknowledged to the sender.
    pub(super) fn acknowledged(&mut self) -> u64 {
        while let Some([end, _]) = self.segment_ends.pop_front_if(|it| it[1] <= self.received) {
            self.acknowledged = end;
        }
        if self.received < self.start { self.received } else { self.acknowledged }
    }

    /// The segments that may be sent and were not. With `repeats`, also those that are not acknowledged.
    pub(super) fn flush(&mut self, repeats: bool) -> Vec<Segment> {
        let from = if repeats { self.received.max(self.start) } else { self.sent };
        let to = self.limit.map_or(self.end(), |limit| limit.min(self.end()));
        let (data_end, mut segments) = (to.min(self.data_end()), Vec::new());
        if from < data_end {
            let [first, last] = [from, data_end].map(|it| (it - self.output_start) as usize);
            segments.push((from, self.output[first..last].to_vec()));
        }
        if from < to && data_end < to {
            segments.push((data_end, Vec::new()));
        }
        self.sent = self.sent.max(to);
        segments
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_is_acknowledged_with_the_last_byte_that_was_made_of_it() {
        let mut stream = EditedStream::new(10, false);
        stream.push(b"abcd");
        stream.end_segment(12);
        // The next segment is removed.
        stream.end_segment(50);
        assert_eq!(stream.flush(false), [(10, b"abcd".to_vec())]);
        for (received, acknowledged) in [(7, 7), (13, 10), (14, 50)] {
            stream.receive_up_to(received);
            assert_eq!(stream.acknowledged(), acknowledged);
        }
    }

    #[test]
    fn a_repetition_has_the_unacknowledged_bytes_within_the_limit_and_the_end() {
        let mut stream = EditedStream::new(0, false);
        stream.push(b"abcdef");
        stream.close_at(4);
        stream.limit = Some(3);
        assert_eq!(stream.flush(false), [(0, b"abc".to_vec())]);
        stream.receive_up_to(1);
        assert_eq!(stream.flush(true), [(1, b"bc".to_vec())]);
        stream.limit = None;
        assert_eq!(stream.flush(false), [(3, b"d".to_vec()), (4, Vec::new())]);
        stream.receive_up_to(4);
        assert_eq!(stream.flush(true), [(4, Vec::new())]);
        assert_eq!(stream.flush(false), []);
    }
}
