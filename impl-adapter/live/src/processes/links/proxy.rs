//! Links between processes on the same machine. Each node has a public port at which the others reach it, and
//! everything that arrives there is passed on to the node's own port, as far as the link is not cut.
//!
//! A cut link holds its data back, as a real network does: connections stay open, and what was sent
//! arrives once the link is restored. The process that opened a connection tells which link it belongs
//! to. Connections of other processes, such as clients, are never disturbed.

use super::LinkSetting;
use crate::processes::program::process_tree;
use crate::processes::socket_owner::{owns_socket, socket_number};
use crate::{Task, lock};
use schism::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::io::Result;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// The links of a cluster whose nodes use loopback addresses.
pub(in crate::processes) struct ProxyLinks {
    shared: Arc<Shared>,
    /// The public port for each private one.
    public_ports: BTreeMap<u16, u16>,
    _listeners: Vec<Task>,
}

struct Shared {
    /// The state of each link, by sender and then by receiver.
    states: Vec<watch::Sender<LinkSetting>>,
    /// The main process of each node that is up.
    processes: Mutex<Vec<Option<u32>>>,
    /// Whether connections are accepted at all.
    is_open: AtomicBool,
    has_connected_nodes: AtomicBool,
    has_leaked: AtomicBool,
}

impl ProxyLinks {
    /// Opens a public port for each private port of each node. Connections are refused until
    /// [`ProxyLinks::accept_connections`] is called.
    pub(super) async fn new(private_ports: &[Vec<u16>]) -> Result<ProxyLinks> {
        let nodes = private_ports.len();
        let states = (0..nodes * nodes).map(|_| watch::Sender::new(LinkSetting::default()));
        let processes = Mutex::new(vec![None; nodes]);
        let shared = Arc::new(Shared {
            states: states.collect(),
            processes,
            is_open: AtomicBool::new(false),
            has_leaked: AtomicBool::new(false),
            has_connected_nodes: AtomicBool::new(false),
        });
        let (mut public_ports, mut _listeners) = (BTreeMap::new(), Vec::new());
        for (index, ports) in private_ports.iter().enumerate() {
            for port in ports {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
                public_ports.insert(*port, listener.local_addr()?.port());
                let to = NodeId::from_index(index);
                _listeners.push(Task::spawn(accept(listener, to, *port, Arc::clone(&shared))));
            }
        }
        Ok(ProxyLinks { shared, public_ports, _listeners })
    }

    /// Accepts connections from now on.
    pub(super) fn accept_connections(&self) {
        self.shared.is_open.store(true, Ordering::Relaxed);
    }

    /// Whether any node has connected to another one through its public port.
    pub(in crate::processes) fn has_connected_nodes(&self) -> bool {
        self.shared.has_connected_nodes.load(Ordering::Relaxed)
    }

    /// Whether data may have passed a cut, because its sender was gone before it could be identified.
    pub(in crate::processes) fn has_leaked(&self) -> bool {
        self.shared.has_leaked.load(Ordering::Relaxed)
    }

    /// The public port that leads to a private one.
    pub(super) fn public_port(&self, private_port: u16) -> u16 {
        self.public_ports.get(&private_port).copied().unwrap_or(private_port)
    }

    /// Sets the process whose connections belong to a node.
    pub(super) fn set_process(&self, node: NodeId, process: Option<u32>) {
        lock(&self.shared.processes)[node.index()] = process;
    }

    pub(super) fn change(&self, change: impl Fn(NodeId, NodeId, &mut LinkSetting)) {
        let nodes = self.shared.states.len().isqrt();
        for (index, state) in self.shared.states.iter().enumerate() {
            let (from, to) = (index / nodes, index % nodes);
            if from != to {
                state.send_modify(|state| {
                    change(NodeId::from_index(from), NodeId::from_index(to), state);
                });
            }
        }
    }
}

impl Shared {
    fn state(&self, from: NodeId, to: NodeId) -> &watch::Sender<LinkSetting> {
        let nodes = self.states.len().isqrt();
        &self.states[from.index() * nodes + to.index()]
    }

    /// The node whose process has opened the connection that comes from `client`.
    fn node_of(&self, client: SocketAddr, server: SocketAddr) -> Option<NodeId> {
        let socket = socket_number(client, server)?;
        let processes = lock(&self.processes).clone();
        let owns = |process: u32| owns_socket(process, socket);
        let index = processes
            .into_iter()
            .position(|process| process.is_some_and(|id| process_tree(id).into_iter().any(owns)))?;
        Some(NodeId::from_index(index))
    }
}

async fn accept(listener: TcpListener, to: NodeId, port: u16, shared: Arc<Shared>) {
    let Ok(address) = listener.local_addr() else { return };
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((client, client_address)) = accepted else { continue };
                if !shared.is_open.load(Ordering::Relaxed) {
                    continue;
                }
                let from = shared.node_of(client_address, address);
                if from.is_some_and(|from| from != to) {
                    shared.has_connected_nodes.store(true, Ordering::Relaxed);
                }
                connections.spawn(connect(client, from, (to, port), Arc::clone(&shared)));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Connects a client with a node, and passes data in both directions until both sides have ended.
async fn connect(
    client: TcpStream,
    from: Option<NodeId>,
    (to, port): (NodeId, u16),
    shared: Arc<Shared>,
) {
    let link = |from: Option<NodeId>, to: Option<NodeId>| match (from, to) {
        (Some(from), Some(to)) => shared.state(from, to).subscribe(),
        _ => watch::Sender::new(LinkSetting::default()).subscribe(),
    };
    let mut senders = (0..shared.states.len().isqrt()).map(NodeId::from_index);
    if from.is_none()
        && senders.any(|from| shared.state(from, to).borrow().is_cut)
        && let (Ok(sender), Ok(proxy)) = (client.peer_addr(), client.local_addr())
        && socket_number(sender, proxy).is_none()
        && matches!(client.peek(&mut [0]).await, Ok(1))
    {
        shared.has_leaked.store(true, Ordering::Relaxed);
    }
    let (mut there, mut back) = (link(from, Some(to)), link(Some(to), from));
    // A connection needs packets in both directions.
    wait_until_restored(&mut there).await;
    wait_until_restored(&mut back).await;
    let Ok(server) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await else { return };
    // Small messages must not wait for others. If this fails, they are only slower.
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    tokio::join!(pass(from_client, to_server, there), pass(from_server, to_client, back));
}

async fn wait_until_restored(link: &mut watch::Receiver<LinkSetting>) {
    // An error means that nobody can cut the link any more.
    let _ = link.wait_for(|state| !state.is_cut).await;
}

/// Number of pieces that can be under way on a slow link.
const PIECES_MAX: usize = 256;

/// Passes the data of one direction. The end of the data is held back by a cut like the data.
async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut link: watch::Receiver<LinkSetting>,
) {
    let mut pieces: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut buffer = vec![0; 1 << 16];
    let mut has_ended = false;
    while !has_ended || !pieces.is_empty() {
        let due = pieces.front().map(|(due, _)| *due);
        let has_room = !has_ended && pieces.len() < PIECES_MAX;
        tokio::select! {
            read = from.read(&mut buffer), if has_room => {
                let delay = link.borrow().delay;
                match read {
                    Ok(length @ 1..) => {
                        pieces.push_back((Instant::now() + delay, buffer[..length].to_vec()));
                    }
                    Ok(0) | Err(_) => has_ended = true,
                }
            }
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                wait_until_restored(&mut link).await;
                let Some((_, piece)) = pieces.pop_front() else { continue };
                if to.write_all(&piece).await.is_err() {
                    return;
                }
            }
        }
    }
    wait_until_restored(&mut link).await;
    // Ignore errors: the receiver may be gone.
    let _ = to.shutdown().await;
}
