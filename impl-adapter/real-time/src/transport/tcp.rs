//! Frames on TCP connections: ordered and without loss while a connection lasts. A peer connects
//! when it sends the first frame; replies use the same connection.
//!
//! The connecting side first sends its id (4 bytes) and the secret of the network (8 bytes). After
//! that each side sends frames, each preceded by its length in 4 bytes. All numbers are
//! little-endian. The secret keeps out other processes that find the ports.

use crate::transport::{frame_too_large, transport_closed, unknown_peer};
use crate::{Task, Transport, lock, random_secret};
use schism::NodeId;
use std::collections::BTreeMap;
use std::io::{Error, ErrorKind, Result};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::timeout;

/// Longest frame in bytes. Both ends refuse longer ones, so that a wrong length cannot exhaust
/// memory.
const FRAME_MAX: usize = 1 << 24;
/// Timeout for the id and the secret on a new connection.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause after a failed `accept`, for example if too many files are open.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The secret of peers that were not created together as one network.
const NO_SECRET: u64 = 0;

/// One peer's endpoint.
pub struct TcpTransport {
    shared: Arc<Shared>,
    address: Option<SocketAddr>,
    inbox: tokio::sync::Mutex<UnboundedReceiver<(NodeId, Vec<u8>)>>,
    _listener: Option<Task>,
}

struct Shared {
    id: NodeId,
    /// The secret of the network, sent first on each connection.
    secret: u64,
    arrived: UnboundedSender<(NodeId, Vec<u8>)>,
    connections: Mutex<Connections>,
}

#[derive(Default)]
struct Connections {
    addresses: BTreeMap<NodeId, SocketAddr>,
    /// Connections by peer, and whether we opened them. Two peers that connect to each other at the
    /// same time keep both connections, because each may already be sending on its own.
    links: BTreeMap<(NodeId, bool), Link>,
    /// Number of connections so far; it identifies each of them.
    count: u64,
}

struct Link {
    number: u64,
    /// The writing half, taken out while a frame is written. A write that is cancelled halfway
    /// leaves `None`, and the connection is not used again.
    writer: Arc<tokio::sync::Mutex<Option<OwnedWriteHalf>>>,
    _reader: Task,
}

impl TcpTransport {
    /// A peer that listens on a free port of loopback.
    ///
    /// # Errors
    /// Loopback is unavailable, or no port is free.
    pub async fn listen(id: NodeId) -> Result<TcpTransport> {
        TcpTransport::listen_with(id, NO_SECRET).await
    }

    async fn listen_with(id: NodeId, secret: u64) -> Result<TcpTransport> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let mut transport = TcpTransport::with(id, secret, []);
        transport.address = Some(address);
        transport._listener = Some(Task::spawn(accept(listener, Arc::clone(&transport.shared))));
        Ok(transport)
    }

    /// A peer that doesn't listen, but can connect to these others.
    pub fn connect_only(
        id: NodeId,
        others: impl IntoIterator<Item = (NodeId, SocketAddr)>,
    ) -> TcpTransport {
        TcpTransport::with(id, NO_SECRET, others)
    }

    fn with(
        id: NodeId,
        secret: u64,
        others: impl IntoIterator<Item = (NodeId, SocketAddr)>,
    ) -> TcpTransport {
        let (arrived, inbox) = unbounded_channel();
        let addresses = others.into_iter().collect();
        let connections = Mutex::new(Connections { addresses, ..Connections::default() });
        let shared = Arc::new(Shared { id, secret, arrived, connections });
        TcpTransport {
            shared,
            address: None,
            inbox: tokio::sync::Mutex::new(inbox),
            _listener: None,
        }
    }

    /// The endpoints of a network of these peers, on free ports of loopback.
    ///
    /// # Errors
    /// Loopback is unavailable, or no port is free.
    pub async fn loopback(peers: impl IntoIterator<Item = NodeId>) -> Result<Vec<TcpTransport>> {
        let secret = random_secret();
        let mut endpoints = Vec::new();
        let mut addresses = BTreeMap::new();
        for id in peers {
            let endpoint = TcpTransport::listen_with(id, secret).await?;
            addresses.extend(endpoint.address.map(|address| (id, address)));
            endpoints.push(endpoint);
        }
        for endpoint in &endpoints {
            endpoint.shared.connections().addresses.clone_from(&addresses);
        }
        Ok(endpoints)
    }

    /// The address on which this peer listens, if it does.
    pub const fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Number of open connections.
    pub fn connections(&self) -> usize {
        self.shared.connections().links.len()
    }
}

impl Transport for TcpTransport {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        if frame.len() > FRAME_MAX {
            return Err(frame_too_large(frame.len(), FRAME_MAX));
        }
        let known = self.shared.connections().writer(to);
        let writer = match known {
            Some(writer) => writer,
            None => self.shared.dial(to).await?,
        };
        let mut slot = writer.lock().await;
        let mut half = slot.take().ok_or_else(transport_closed)?;
        let mut bytes = Vec::with_capacity(4 + frame.len());
        bytes.extend_from_slice(&(frame.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&frame);
        let written = half.write_all(&bytes).await;
        match written {
            Ok(()) => *slot = Some(half),
            Err(_) => self.disconnect(to),
        }
        written
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        self.inbox.lock().await.recv().await.ok_or_else(transport_closed)
    }

    fn is_connection_oriented(&self) -> bool {
        true
    }

    fn disconnect(&self, peer: NodeId) {
        self.shared.connections().links.retain(|(with, _), _| *with != peer);
    }
}

impl Shared {
    fn connections(&self) -> MutexGuard<'_, Connections> {
        lock(&self.connections)
    }

    async fn dial(self: &Arc<Self>, to: NodeId) -> Result<Writer> {
        let address =
            self.connections().addresses.get(&to).copied().ok_or_else(|| unknown_peer(to))?;
        let mut stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut handshake = self.id.0.to_le_bytes().to_vec();
        handshake.extend_from_slice(&self.secret.to_le_bytes());
        stream.write_all(&handshake).await?;
        Ok(self.add_connection(to, true, stream))
    }

    /// Stores a new connection. It replaces an earlier one with the same peer and direction.
    fn add_connection(self: &Arc<Self>, peer: NodeId, dialled: bool, stream: TcpStream) -> Writer {
        let (reader, writer) = stream.into_split();
        let writer = Arc::new(tokio::sync::Mutex::new(Some(writer)));
        let mut connections = self.connections();
        connections.count += 1;
        let number = connections.count;
        let shared = Arc::downgrade(self);
        let arrived = self.arrived.clone();
        let _reader = Task::spawn(async move {
            read(reader, peer, &arrived).await;
            if let Some(shared) = shared.upgrade() {
                shared.connections().links.retain(|_, link| link.number != number);
            }
        });
        let link = Link { number, writer: Arc::clone(&writer), _reader };
        connections.links.insert((peer, dialled), link);
        writer
    }
}

type Writer = Arc<tokio::sync::Mutex<Option<OwnedWriteHalf>>>;

impl Connections {
    fn writer(&mut self, to: NodeId) -> Option<Writer> {
        let link = self.links.get(&(to, true)).or_else(|| self.links.get(&(to, false)))?;
        let writer = Arc::clone(&link.writer);
        // Drop a connection on which a write was cancelled in the middle of a frame.
        let number = link.number;
        let broken = writer.try_lock().is_ok_and(|slot| slot.is_none());
        if broken {
            self.links.retain(|_, link| link.number != number);
            return None;
        }
        Some(writer)
    }
}

/// Passes on incoming frames until the connection ends.
async fn read(
    mut half: OwnedReadHalf,
    from: NodeId,
    arrived: &UnboundedSender<(NodeId, Vec<u8>)>,
) -> Option<()> {
    loop {
        let length = half.read_u32_le().await.ok()? as usize;
        if length > FRAME_MAX {
            return None;
        }
        let mut frame = vec![0; length];
        half.read_exact(&mut frame).await.ok()?;
        arrived.send((from, frame)).ok()?;
    }
}

/// Accepts connections until the task is aborted.
async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    // Handshakes run concurrently, so a peer that never completes its own doesn't block others.
    let mut handshakes = tokio::task::JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    handshakes.spawn(timeout(HANDSHAKE_TIMEOUT, receive_handshake(stream, shared.secret)));
                }
                Err(_) => tokio::time::sleep(ACCEPT_RETRY_PAUSE).await,
            },
            Some(finished) = handshakes.join_next() => {
                if let Ok(Ok(Ok((from, stream)))) = finished {
                    shared.add_connection(from, false, stream);
                }
            }
        }
    }
}

async fn receive_handshake(mut stream: TcpStream, secret: u64) -> Result<(NodeId, TcpStream)> {
    let id = stream.read_u32_le().await?;
    if id == 0 || stream.read_u64_le().await? != secret {
        return Err(Error::new(ErrorKind::InvalidData, "the peer does not belong to this network"));
    }
    stream.set_nodelay(true)?;
    Ok((NodeId(id), stream))
}
