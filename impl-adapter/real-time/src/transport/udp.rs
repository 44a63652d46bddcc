//! Frames as UDP datagrams, which can be lost, duplicated or reordered.

use crate::Transport;
use crate::transport::{frame_too_large, unknown_peer};
use schism::NodeId;
use std::collections::BTreeMap;
use std::io::Result;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::net::UdpSocket;
use tokio::sync::Mutex;

/// Largest payload of a UDP datagram over IPv4, in bytes.
const FRAME_MAX: usize = 65_507;

/// One peer's socket, and the addresses of the other peers.
pub struct UdpTransport {
    socket: UdpSocket,
    addresses: BTreeMap<NodeId, SocketAddr>,
    ids: BTreeMap<SocketAddr, NodeId>,
    buffer: Mutex<Vec<u8>>,
}

impl UdpTransport {
    /// The endpoint of a peer on a socket that is already bound.
    pub fn new(socket: UdpSocket, addresses: BTreeMap<NodeId, SocketAddr>) -> UdpTransport {
        let ids = addresses.iter().map(|(id, address)| (*address, *id)).collect();
        UdpTransport { socket, addresses, ids, buffer: Mutex::new(vec![0; FRAME_MAX]) }
    }

    /// The endpoints of a network of these peers, on free ports of loopback.
    ///
    /// # Errors
    /// Loopback is unavailable, or no port is free.
    pub async fn loopback(peers: impl IntoIterator<Item = NodeId>) -> Result<Vec<UdpTransport>> {
        let mut sockets = Vec::new();
        let mut addresses = BTreeMap::new();
        for id in peers {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            addresses.insert(id, socket.local_addr()?);
            sockets.push(socket);
        }
        Ok(sockets.into_iter().map(|socket| UdpTransport::new(socket, addresses.clone())).collect())
    }

    /// The address on which this peer listens.
    ///
    /// # Errors
    /// The operating system doesn't report it.
    pub fn address(&self) -> Result<SocketAddr> {
        self.socket.local_addr()
    }
}

impl Transport for UdpTransport {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        let address = self.addresses.get(&to).ok_or_else(|| unknown_peer(to))?;
        if frame.len() > FRAME_MAX {
            return Err(frame_too_large(frame.len(), FRAME_MAX));
        }
        // Ignore errors: UDP promises no delivery, and the error may belong to an earlier datagram
        // that found a closed port.
        let _ = self.socket.send_to(&frame, *address).await;
        Ok(())
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        let mut buffer = self.buffer.lock().await;
        loop {
            // Some systems report here that an earlier datagram of ours found a closed port.
            let Ok((length, address)) = self.socket.recv_from(&mut buffer).await else {
                tokio::task::yield_now().await;
                continue;
            };
            // Ignore datagrams from unknown senders.
            if let Some(from) = self.ids.get(&address) {
                return Ok((*from, buffer[..length].to_vec()));
            }
        }
    }
}
