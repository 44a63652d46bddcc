//! One type for both kinds of sockets on this machine, so that a cluster is compiled only once.

use super::{TcpTransport, Transport, UdpTransport};
use schism::NodeId;
use std::io::Result;

/// The endpoint of a node on the loopback interface.
pub enum Loopback {
    /// Over UDP.
    Udp(UdpTransport),
    /// Over TCP.
    Tcp(TcpTransport),
}

impl Loopback {
    /// Connects this number of nodes.
    ///
    /// # Errors
    /// A socket cannot be opened.
    pub async fn connect(nodes: u32, uses_tcp: bool) -> Result<Vec<Loopback>> {
        let ids = (1..=nodes).map(NodeId);
        Ok(if uses_tcp {
            TcpTransport::loopback(ids).await?.into_iter().map(Loopback::Tcp).collect()
        } else {
            UdpTransport::loopback(ids).await?.into_iter().map(Loopback::Udp).collect()
        })
    }
}

impl Transport for Loopback {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        match self {
            Loopback::Udp(udp) => udp.send(to, frame).await,
            Loopback::Tcp(tcp) => tcp.send(to, frame).await,
        }
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        match self {
            Loopback::Udp(udp) => udp.receive().await,
            Loopback::Tcp(tcp) => tcp.receive().await,
        }
    }

    fn is_connection_oriented(&self) -> bool {
        matches!(self, Loopback::Tcp(_))
    }

    fn disconnect(&self, peer: NodeId) {
        if let Loopback::Tcp(tcp) = self {
            tcp.disconnect(peer);
        }
    }
}
