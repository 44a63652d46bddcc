//! The packets of the simulated kernel in the terms of TCP/IP, for a packet capture.

use schism_history::id::NodeId;
use std::net::SocketAddr;

/// A UDP datagram or a TCP segment. A segment can have more data than fits into a real packet.
#[derive(Clone, Debug)]
pub struct IpPacket {
    /// The source.
    pub from: SocketAddr,
    /// The destination.
    pub to: SocketAddr,
    /// The machine for which it is meant.
    pub receiver: NodeId,
    /// `None` for a datagram.
    pub tcp: Option<TcpFields>,
    /// The payload.
    pub data: Vec<u8>,
}

/// The header of a TCP segment; see RFC 9293.
#[derive(Clone, Copy, Debug)]
pub struct TcpFields {
    /// The sequence number.
    pub sequence: u32,
    /// The acknowledgement number, if the flag `ACK` is set.
    pub acknowledgement: Option<u32>,
    /// The receive window in bytes.
    pub window: u64,
    /// The flag `SYN`.
    pub syn: bool,
    /// The flag `FIN`.
    pub fin: bool,
    /// The flag `RST`.
    pub rst: bool,
}
