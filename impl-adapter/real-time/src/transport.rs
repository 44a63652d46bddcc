//! Real networks: transports that carry frames of bytes over TCP, UDP or memory, and a wrapper that
//! injects faults into any of them. Only tokio's clock is read, so all of it also runs on tokio's
//! paused clock in tests.
//!
//! Every network is a [`Transport`], and [`FaultyTransport`] wraps any transport to break it on
//! request. Code that uses a transport doesn't notice the wrapper.

use schism::NodeId;
use std::io::{Error, ErrorKind, Result};

pub mod faulty_transport;
pub(crate) mod line_transport;
mod loopback;
mod memory;
#[allow(missing_docs, reason = "its public items are only for `schism-programs`")]
pub mod relay;
mod tcp;
mod tcp_proxy;
#[cfg(test)]
mod tests;
mod udp;

pub use faulty_transport::{Direction, FaultyTransport, LinkFaults, PartitionState};
pub use line_transport::LineTransport;
pub use loopback::Loopback;
pub use memory::MemoryTransport;
pub use tcp::TcpTransport;
pub use tcp_proxy::TcpProxy;
pub use udp::UdpTransport;

/// One peer's endpoint of a network that carries frames of bytes between peers.
///
/// A frame arrives whole or not at all. Whether frames can be lost, duplicated or reordered depends
/// on the implementation: TCP does none of it while a connection lasts, UDP can do all of it.
pub trait Transport: Send + Sync + 'static {
    /// Sends a frame. `Ok` doesn't mean that the frame arrives.
    ///
    /// # Errors
    /// The address of `to` is unknown, the frame is too large, or the connection failed.
    fn send(&self, to: NodeId, frame: Vec<u8>) -> impl Future<Output = Result<()>> + Send;

    /// Waits for the next frame and returns it with its sender. Cancelling this future loses no
    /// frame.
    ///
    /// # Errors
    /// The transport is closed: no frame will ever arrive again.
    fn receive(&self) -> impl Future<Output = Result<(NodeId, Vec<u8>)>> + Send;

    /// Whether the transport has connections, so that a sender gets an error if the peer is cut
    /// off. Without connections such frames are lost silently.
    fn is_connection_oriented(&self) -> bool {
        false
    }

    /// Closes the connection with `peer`, if there is one. The next frame opens a new one.
    fn disconnect(&self, _peer: NodeId) {}
}

impl<T: Transport> Transport for std::sync::Arc<T> {
    fn send(&self, to: NodeId, frame: Vec<u8>) -> impl Future<Output = Result<()>> + Send {
        (**self).send(to, frame)
    }

    fn receive(&self) -> impl Future<Output = Result<(NodeId, Vec<u8>)>> + Send {
        (**self).receive()
    }

    fn is_connection_oriented(&self) -> bool {
        (**self).is_connection_oriented()
    }

    fn disconnect(&self, peer: NodeId) {
        (**self).disconnect(peer);
    }
}

/// The error for a peer whose address is unknown.
pub(crate) fn unknown_peer(peer: NodeId) -> Error {
    Error::new(ErrorKind::NotFound, format!("the address of {peer} is unknown"))
}

/// The error for a frame that is longer than the transport allows.
pub(crate) fn frame_too_large(length: usize, most: usize) -> Error {
    let text = format!("a frame of {length} bytes is too large: at most {most}");
    Error::new(ErrorKind::InvalidInput, text)
}

/// The error for a closed transport or connection.
pub(crate) fn transport_closed() -> Error {
    Error::new(ErrorKind::BrokenPipe, "the transport is closed")
}
