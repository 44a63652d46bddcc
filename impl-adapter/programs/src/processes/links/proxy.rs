//! Links between processes on the same machine. Each node has a public port at which the others reach it, and
//! everything that arrives there is passed on to the node's own port, as far as the link is not cut.
//!
//! A cut link holds its data back, as a real network does: connections stay open, and what was sent
//! arrives once the link is restored. The process that opened a connection tells which link it belongs
//! to. Connections of other processes, such as clients, are never disturbed.

use super::LinkSetting;
use crate::processes::process_tree::descendants;
use crate::processes::socket_owner::{owns_socket, socket_number};
use crate::processes::traffic::{Conversation, Side};
use crate::{Task, lock};
use schism::NodeId;
use schism_real_time::runner::program_watch::ObservationLog;
use schism_real_time::transport::relay::{RelayObserver, Stream, listen, relay};
use std::collections::BTreeMap;
use std::io::Result;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::net::TcpStream;
use tokio::sync::watch;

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
    /// For each node, whether it refuses the connections of other nodes.
    refuses: Vec<AtomicBool>,
    /// A signal that resets the connections which one node has opened to another.
    resets: BTreeMap<(NodeId, NodeId), watch::Sender<()>>,
    /// Whether connections are accepted at all.
    is_open: AtomicBool,
    has_connected_nodes: AtomicBool,
    has_leaked: AtomicBool,
    /// Gets the data between the nodes, once the run has begun.
    observations: OnceLock<ObservationLog>,
}

/// A connection from one node to a port of another.
struct PeerConnection<'a> {
    shared: &'a Shared,
    from: NodeId,
    to: NodeId,
    port: u16,
    conversation: Mutex<Conversation>,
}

impl RelayObserver for PeerConnection<'_> {
    fn note_piece(&self, stream: Stream, bytes: &[u8], is_held: bool) -> Option<usize> {
        let (link, side, direction) = match stream {
            Stream::Requests => ((self.from, self.to), Side::Client, "to"),
            Stream::Answers => ((self.to, self.from), Side::Server, "from"),
        };
        let describe = || {
            let label = lock(&self.conversation).describe(side, bytes);
            format!("TCP {label} ({direction} port {})", self.port)
        };
        let Some(log) = self.shared.observations.get() else {
            // The decoder needs the bytes of the setup, too.
            describe();
            return None;
        };
        log.add_piece(link, is_held, describe)
    }

    fn note_delivery(&self, piece: usize) {
        self.shared.observations.get().iter().for_each(|log| log.add_delivery(piece));
    }
}

impl ProxyLinks {
    /// Opens a public port for each private port of each node. Connections are refused until
    /// [`ProxyLinks::accept_connections`] is called.
    pub(super) async fn new(private_ports: &[Vec<u16>]) -> Result<ProxyLinks> {
        let nodes = private_ports.len();
        let states = (0..nodes * nodes).map(|_| watch::Sender::new(LinkSetting::default()));
        let processes = Mutex::new(vec![None; nodes]);
        let ids = || (0..nodes).map(NodeId::from_index);
        let links = ids().flat_map(|from| ids().map(move |to| (from, to)));
        let shared = Arc::new(Shared {
            states: states.collect(),
            processes,
            refuses: (0..nodes).map(|_| AtomicBool::new(false)).collect(),
            resets: links.map(|link| (link, watch::Sender::new(()))).collect(),
            is_open: AtomicBool::new(false),
            has_leaked: AtomicBool::new(false),
            has_connected_nodes: AtomicBool::new(false),
            observations: OnceLock::new(),
        });
        let (mut public_ports, mut _listeners) = (BTreeMap::new(), Vec::new());
        for (index, ports) in private_ports.iter().enumerate() {
            for port in ports {
                let (to, shared) = ((NodeId::from_index(index), *port), Arc::clone(&shared));
                let (address, listener) =
                    listen(move |client| connect(client, to, Arc::clone(&shared))).await?;
                public_ports.insert(*port, address.port());
                _listeners.push(listener);
            }
        }
        Ok(ProxyLinks { shared, public_ports, _listeners })
    }

    /// Accepts connections from now on.
    pub(super) fn accept_connections(&self) {
        self.shared.is_open.store(true, Ordering::Relaxed);
    }

    /// Reports the data between the nodes from now on.
    pub(in crate::processes) fn report_to(&self, log: &ObservationLog) {
        self.shared.observations.get_or_init(|| log.clone());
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

    /// Sets the supervisor of the processes whose connections belong to a node.
    pub(super) fn set_process(&self, node: NodeId, process: Option<u32>) {
        lock(&self.shared.processes)[node.index()] = process;
    }

    pub(super) fn set_refusing(&self, node: NodeId, refuses: bool) {
        self.shared.refuses[node.index()].store(refuses, Ordering::Relaxed);
    }

    pub(super) fn reset_connections(&self, node: NodeId, peer: Option<NodeId>) -> bool {
        let is_hit = |one, other| one == node && peer.is_none_or(|peer| peer == other);
        let mut has_reset = false;
        for (&(from, to), signal) in &self.shared.resets {
            has_reset |= (is_hit(from, to) || is_hit(to, from)) && signal.send(()).is_ok();
        }
        has_reset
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
            .position(|process| process.is_some_and(|id| descendants(id).into_iter().any(owns)))?;
        Some(NodeId::from_index(index))
    }
}

/// Finds out which links a new connection uses, and relays it over them.
async fn connect(client: TcpStream, (to, port): (NodeId, u16), shared: Arc<Shared>) {
    let (Ok(sender), Ok(proxy)) = (client.peer_addr(), client.local_addr()) else { return };
    if !shared.is_open.load(Ordering::Relaxed) {
        return;
    }
    let from = shared.node_of(sender, proxy);
    let peer = from.filter(|from| *from != to);
    if peer.is_some() {
        shared.has_connected_nodes.store(true, Ordering::Relaxed);
        if shared.refuses[to.index()].load(Ordering::Relaxed) {
            // The sender is known only after the handshake, so the connection is reset instead.
            let _ = client.set_zero_linger();
            return;
        }
    }
    let mut senders = (0..shared.states.len().isqrt()).map(NodeId::from_index);
    if from.is_none()
        && senders.any(|from| shared.state(from, to).borrow().is_cut)
        && socket_number(sender, proxy).is_none()
        && matches!(client.peek(&mut [0]).await, Ok(1))
    {
        shared.has_leaked.store(true, Ordering::Relaxed);
    }
    let links =
        from.map(|from| [shared.state(from, to).subscribe(), shared.state(to, from).subscribe()]);
    let reset = async {
        let Some(peer) = peer else { return std::future::pending().await };
        // Ignore errors: `shared` keeps the sender.
        let _ = shared.resets[&(peer, to)].subscribe().changed().await;
    };
    let conversation = Mutex::new(Conversation::new(port, true));
    let connection =
        peer.map(|from| PeerConnection { shared: &shared, from, to, port, conversation });
    let observer = connection.as_ref().map(|it| it as &dyn RelayObserver);
    relay(client, (Ipv4Addr::LOCALHOST, port).into(), links, &|_| false, observer, reset).await;
}
