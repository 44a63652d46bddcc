//! Decides whether received data is acknowledged at once or later, by the rules of Linux; see `tcp_event_data_recv`,
//! `__tcp_ack_snd_check` and `tcp_cleanup_rbuf` there. The choice matters if the receiver disappears: a sender repeats
//! unacknowledged data and so learns of it, but waits forever for the reply to acknowledged data.

use super::{RETRY_DELAY_MIN, SEGMENT_SIZE};
use crate::Nanoseconds;
use crate::linux::MILLISECOND;

/// The timeout of a delayed acknowledgement in a network whose round trip is shorter than that.
pub(super) const TIMEOUT: Nanoseconds = 40 * MILLISECOND;
/// The measured delay. The timer fires at the next tick of a kernel with 250 Hz.
pub(super) const DELAY: Nanoseconds = TIMEOUT + 4 * MILLISECOND;
/// The number of quick acknowledgements at the start of a connection, and after an idle time.
const QUICK_MAX: u8 = 16;
/// The size of the peer's frames, until a larger one arrives.
const FIRST_FRAME_SIZE: usize = 536;

/// The history of one end of a connection, as far as its acknowledgements depend on it.
#[derive(Default)]
pub(in crate::linux) struct AckPolicy {
    /// Whether this end replies so quickly that acknowledgements can travel with its data. Linux calls it ping-pong.
    is_interactive: bool,
    quick_left: u8,
    received_at: Option<Nanoseconds>,
    frame_size: usize,
    /// The bytes and the small segments that have arrived since the last acknowledgement.
    pending_bytes: usize,
    pending_small_segments: u32,
}

impl AckPolicy {
    /// Notes the next segment of the stream, and returns whether it must be acknowledged at once.
    pub(super) fn receive(&mut self, size: usize, now: Nanoseconds) -> bool {
        if size == 0 {
            // The end of the stream is usually answered by this end's own.
            self.is_interactive = true;
            return false;
        }
        if self.received_at.replace(now).is_none_or(|last| now > last + RETRY_DELAY_MIN) {
            self.quick_left = QUICK_MAX;
        }
        self.frame_size = self.frame_size.max(size.clamp(FIRST_FRAME_SIZE, SEGMENT_SIZE));
        self.pending_bytes += size;
        self.pending_small_segments += u32::from(size < self.frame_size);
        self.pending_bytes > self.frame_size || (self.quick_left > 0 && !self.is_interactive)
    }

    /// A segment was repeated, so the sender needs quick acknowledgements.
    pub(super) const fn notice_loss(&mut self) {
        (self.quick_left, self.is_interactive) = (QUICK_MAX, false);
    }

    /// Notes a segment of this end. Each one carries an acknowledgement.
    pub(super) fn send(&mut self, has_data: bool, now: Nanoseconds) {
        self.is_interactive |=
            has_data && self.received_at.is_some_and(|last| now < last + TIMEOUT);
        self.quick_left = self.quick_left.saturating_sub(u8::from(self.pending_bytes > 0));
        (self.pending_bytes, self.pending_small_segments) = (0, 0);
    }

    /// Whether an acknowledgement is due once the program has read all data.
    pub(super) fn is_due_after_read(&self) -> bool {
        self.pending_bytes > 0 && self.pending_small_segments > u32::from(self.is_interactive)
    }

    /// A delayed acknowledgement that finds no data to travel with ends the interactive mode. `TCP_QUICKACK` sets it.
    pub(super) const fn set_interactive(&mut self, is_interactive: bool) {
        self.is_interactive = is_interactive;
    }
}
