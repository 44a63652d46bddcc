//! The packets between nodes.

use crate::ports::TOOL_PORTS;
use schism_linux_types::node_at;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;

/// Whether a [tool](crate::JobKind::Tool) has the socket with this address.
pub(crate) fn is_end_of_tool(end: SocketAddr) -> bool {
    node_at(end.ip()).is_some_and(|node| TOOL_PORTS.of(node).contains(&end.port()))
}

/// A datagram of UDP or a segment of TCP.
#[derive(Clone, Serialize, Deserialize)]
pub struct Packet {
    /// The source.
    pub from: SocketAddr,
    /// The destination.
    pub to: SocketAddr,
    /// `None` for a datagram.
    pub header: Option<Header>,
    /// The number of the reply that this segment begins on its connection, from 1. It is 0 for all other packets,
    /// including retransmissions.
    pub reply: u32,
    /// If this segment is the first part of a write that was split within a frame, the length of that write.
    pub split_length: Option<usize>,
    pub(crate) marks: Marks,
    /// The node that gets this copy of a broadcast or a multicast.
    pub(crate) copy_for: Option<u8>,
    /// The payload.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

/// The fields of an IP header that programs can set and read for a datagram.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Marks {
    pub hops: u8,
    pub class: u8,
}

/// Identifies one end of a connection, so that no old segment fits a new one. The upper half is the
/// life of its node, and the lower half counts from 1.
pub(crate) type Tag = u64;

/// The header of a TCP segment.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Header {
    /// Stands for the flags.
    pub kind: SegmentKind,
    /// Identifies the sender's end of the connection.
    pub sender: Tag,
    /// 0 in [`SegmentKind::Syn`].
    pub receiver: Tag,
    /// The position of the segment in its stream. The end of a stream takes one position.
    pub position: u64,
    /// The sender has received everything before this position.
    pub received: u64,
    /// The sender has room for everything before this position.
    pub window_end: u64,
}

/// The purpose of a TCP segment.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most variants have the names of TCP's flags")]
pub enum SegmentKind {
    Syn,
    SynAck,
    Data,
    Fin,
    Ack,
    /// An acknowledgement that reports a missing segment.
    Gap,
    /// Asks for an acknowledgement: for keepalive, or because the window is full.
    Probe,
    /// An acknowledgement whose window may end earlier than before.
    Resize,
    Reset,
}

impl Packet {
    pub(crate) const fn new(
        from: SocketAddr,
        to: SocketAddr,
        header: Option<Header>,
        bytes: Vec<u8>,
    ) -> Packet {
        let marks = Marks { hops: 64, class: 0 };
        Packet { from, to, header, reply: 0, split_length: None, marks, copy_for: None, bytes }
    }

    /// A reset for the receiver of this segment.
    #[must_use]
    pub fn to_reset(&self) -> Option<Packet> {
        let header = Header { kind: SegmentKind::Reset, ..self.header? };
        Some(Packet::new(self.from, self.to, Some(header), Vec::new()))
    }

    /// The node that the packet is for.
    #[must_use]
    pub fn receiver(&self) -> Option<u8> {
        self.copy_for.or_else(|| node_at(self.to.ip()))
    }

    /// Whether the packet belongs to a connection.
    #[must_use]
    pub const fn is_tcp(&self) -> bool {
        self.header.is_some()
    }

    /// Whether it carries data.
    #[must_use]
    pub const fn has_data(&self) -> bool {
        !self.bytes.is_empty()
    }

    /// The number of bytes of data.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Whether a [tool](crate::JobKind::Tool) sends it or gets it.
    #[must_use]
    pub fn is_of_tool(&self) -> bool {
        is_end_of_tool(self.from) || is_end_of_tool(self.to)
    }

    /// The reply of a machine that has no socket for this packet.
    #[must_use]
    pub fn refusal(&self) -> Option<Packet> {
        use SegmentKind::{Ack, Gap, Reset, Resize};
        let old =
            self.header.filter(|header| !matches!(header.kind, Ack | Gap | Reset | Resize))?;
        let header = Header { kind: Reset, sender: old.receiver, receiver: old.sender, ..old };
        Some(Packet::new(self.to, self.from, Some(header), Vec::new()))
    }
}

/// Quotes only the first line of a text, since the headers after it may hold credentials.
impl fmt::Debug for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.header.map_or("UDP", |header| match header.kind {
            SegmentKind::Syn => "SYN",
            SegmentKind::SynAck => "SYN-ACK",
            SegmentKind::Data => "TCP",
            SegmentKind::Fin => "FIN",
            SegmentKind::Ack | SegmentKind::Gap | SegmentKind::Resize => "ACK",
            SegmentKind::Probe => "PROBE",
            SegmentKind::Reset => "RST",
        });
        let start = str::from_utf8(&self.bytes[..self.size().min(200)]).unwrap_or_default();
        match start.lines().next().filter(|line| line.len() > 1 && !line.contains(char::is_control))
        {
            Some(line) => write!(f, "{kind} text: {line}")?,
            None if self.has_data() => write!(f, "{kind} {} bytes", self.size())?,
            None => f.write_str(kind)?,
        }
        match self.copy_for {
            Some(_) => write!(f, " ({}>{})", self.from.port(), self.to),
            None => write!(f, " ({}>{})", self.from.port(), self.to.port()),
        }
    }
}
