//! The option `TCP_INFO` of tcp(7). Its layout is `struct tcp_info` in <linux/tcp.h>.

use super::{Connection, MILLISECOND, Phase, RETRY_DELAY_MIN, SEGMENT_SIZE};

/// The structure ends after `tcpi_bytes_received`. Programs expect that, because it grows with the version
/// of Linux.
const SIZE: usize = 136;
const ETHERNET_MTU: u32 = 1_500;

/// The values of `tcpi_state`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::linux) enum State {
    Established = 1,
    SynSent = 2,
    SynReceived = 3,
    FinWait1 = 4,
    FinWait2 = 5,
    Closed = 7,
    CloseWait = 8,
    LastAck = 9,
    Listening = 10,
}

/// The statistics of a socket that has no connection.
pub(in crate::linux) fn without_connection(is_listening: bool) -> [u8; SIZE] {
    let mut bytes = [0; SIZE];
    bytes[0] = if is_listening { State::Listening } else { State::Closed } as u8;
    bytes
}

impl Connection {
    /// The number of bytes that the program has written, and the peer has not acknowledged.
    pub(in crate::linux) const fn unacknowledged_bytes(&self) -> u64 {
        self.sender.written.saturating_sub(self.sender.acknowledged)
    }

    pub(in crate::linux) fn state(&self) -> State {
        match (self.phase, self.sender.is_write_closed, self.receiver.has_peer_finished) {
            (Phase::Connecting, ..) => State::SynSent,
            (Phase::Accepting, ..) => State::SynReceived,
            (Phase::Closed, ..) => State::Closed,
            (Phase::Open, false, false) => State::Established,
            (Phase::Open, false, true) => State::CloseWait,
            (Phase::Open, true, false) if self.sender.outgoing.is_empty() => State::FinWait2,
            (Phase::Open, true, false) => State::FinWait1,
            (Phase::Open, true, true) => State::LastAck,
        }
    }

    /// The statistics of the connection. Those of congestion control and of round trips are zero.
    pub(in crate::linux) fn statistics(&self) -> [u8; SIZE] {
        let mut bytes = [0; SIZE];
        let mut set = |offset: usize, value: &[u8]| {
            bytes[offset..offset + value.len()].copy_from_slice(value);
        };
        let microseconds = |nanoseconds: u64| ((nanoseconds / 1_000) as u32).to_le_bytes();
        let segment_size = (SEGMENT_SIZE as u32).to_le_bytes();
        let silence = (self.now.saturating_sub(self.timers.heard_at) / MILLISECOND) as u32;
        set(0, &[self.state() as u8]);
        set(8, &microseconds(RETRY_DELAY_MIN)); // tcpi_rto
        set(12, &microseconds(self.ack_delay())); // tcpi_ato
        set(16, &segment_size); // tcpi_snd_mss
        set(20, &segment_size); // tcpi_rcv_mss
        set(24, &(self.sender.in_flight as u32).to_le_bytes()); // tcpi_unacked
        set(56, &silence.to_le_bytes()); // tcpi_last_ack_recv
        set(60, &ETHERNET_MTU.to_le_bytes()); // tcpi_pmtu
        set(84, &segment_size); // tcpi_advmss
        set(120, &self.sender.acknowledged.to_le_bytes()); // tcpi_bytes_acked
        set(128, &self.receiver.received.to_le_bytes()); // tcpi_bytes_received
        bytes
    }
}
