//! Routes packets: out of the machine, over its loopback, and to the socket that they are for.

pub(super) mod datagrams;
pub(super) mod interfaces;
pub(super) mod name_server;
pub(super) mod names;
pub(super) mod netlink;
pub(super) mod options;
pub(super) mod sockets;
pub(super) mod tcp;
pub(super) mod transfer;
pub(super) mod unix;

use super::calls::descriptors::{Body, ObjectId};
use super::calls::poll::READABLE;
use super::calls::threads::Wait;
use super::{CallResult, Kernel, NEVER, Random, emit, fail};
use crate::packet::{Header, SegmentKind, Tag};
use crate::{Boot, Nanoseconds, Output, Packet, ports};
use interfaces::is_group;
use name_server::SlowQuery;
use schism_base::invariant;
use schism_base::kernel_version::KernelBehaviour;
use schism_linux_trap::Errno;
use schism_linux_types::{address_of, node_at};
use sockets::{Socket, SocketState};
use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Range;
use tcp::acknowledgements::AckPolicy;
use tcp::{Connection, Phase};

const EPHEMERAL_PORTS: Range<u16> = 32_768..61_000;

pub(super) struct Network {
    pub address: IpAddr,
    /// All sockets, including closed ones whose connections have not ended yet.
    pub sockets: Vec<ObjectId>,
    slow_queries: Vec<SlowQuery>,
    loopback: VecDeque<Packet>,
    last_tag: Tag,
    /// The number of connections so far, by the other machine and the port of the server.
    attempts: Option<BTreeMap<(IpAddr, u16), u32>>,
    ports_used: usize,
    has_growing_buffers: bool,
    has_quick_acknowledgements: bool,
}

impl Network {
    pub(super) fn new(boot: &Boot) -> Network {
        Network {
            address: address_of(boot.node),
            sockets: Vec::new(),
            slow_queries: Vec::new(),
            loopback: VecDeque::new(),
            last_tag: Tag::from(boot.life) << 32,
            attempts: boot.has(KernelBehaviour::NumberedConnections).then(BTreeMap::new),
            // A late datagram for an earlier life should not find a new socket at its port.
            ports_used: boot.life as usize * 1_000,
            has_growing_buffers: boot.has(KernelBehaviour::GrowingBuffers),
            has_quick_acknowledgements: boot.has(KernelBehaviour::QuickAcknowledgements),
        }
    }

    pub(super) fn is_own(&self, address: IpAddr) -> bool {
        address.is_loopback() || node_at(address) == node_at(self.address)
    }

    /// A connection of this machine. It is that of a client if the peer has no tag yet.
    pub(super) fn new_connection(
        &mut self,
        local: SocketAddr,
        peer: SocketAddr,
        peer_tag: Tag,
    ) -> Connection {
        self.last_tag += 1;
        let mut connection = Connection::new(local, peer, self.last_tag, peer_tag);
        connection.sender.may_start_small = self.has_growing_buffers;
        connection.ack_policy = self.has_quick_acknowledgements.then(AckPolicy::default);
        if let Some(attempts) = &mut self.attempts {
            let server = if peer_tag == 0 { peer } else { local };
            let count = attempts.entry((peer.ip(), server.port())).or_default();
            connection.attempt = *count;
            *count += 1;
        }
        connection
    }

    /// The address that a socket which is bound to `local` has for this peer.
    pub(super) fn source(&self, local: SocketAddr, peer: SocketAddr) -> SocketAddr {
        let address = match peer.ip() {
            _ if !local.ip().is_unspecified() && !is_group(local.ip()) => local.ip(),
            IpAddr::V4(peer) if peer.is_loopback() => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V4(_) => self.address,
            IpAddr::V6(_) => std::net::Ipv6Addr::LOCALHOST.into(),
        };
        SocketAddr::new(address, local.port())
    }

    fn is_name_server(&self, peer: SocketAddr) -> bool {
        let is_outside = !self.is_own(peer.ip()) && node_at(peer.ip()).is_none();
        peer.port() == name_server::PORT && is_outside
    }

    pub(super) fn send(&mut self, packet: Packet) {
        if self.is_own(packet.to.ip()) {
            self.loopback.push_back(packet);
        } else {
            emit(Output::Packet(packet));
        }
    }
}

impl Kernel {
    /// Fails unless the peer is on this node or on another one.
    pub(super) fn check_route(&self, local: SocketAddr, peer: SocketAddr) -> CallResult<()> {
        match node_at(peer.ip()) {
            _ if is_group(peer.ip()) => fail(libc::ENETUNREACH),
            _ if self.network.is_own(peer.ip()) => Ok(()),
            Some(_) if local.ip().is_loopback() => fail(libc::EINVAL),
            Some(_) => Ok(()),
            None if peer.port() == name_server::PORT => {
                self.hide("DNS over TCP", libc::ENETUNREACH)
            }
            None => {
                super::emit(crate::Output::Hidden(crate::Feature::OutsideAddress(
                    peer.to_string(),
                )));
                super::fail(libc::ENETUNREACH)
            }
        }
    }

    /// From the oldest to the newest.
    pub(super) fn all_sockets(&self) -> impl DoubleEndedIterator<Item = (ObjectId, &Socket)> {
        self.network.sockets.iter().filter_map(|id| match &self.descriptors[*id].body {
            Body::Socket(socket) => Some((*id, &**socket)),
            _ => None,
        })
    }

    /// The newest socket that meets a condition.
    pub(super) fn find_socket(&self, condition: impl Fn(&Socket) -> bool) -> Option<ObjectId> {
        self.all_sockets().rfind(|(_, socket)| condition(socket)).map(|(id, _)| id)
    }

    /// The socket of a kind that gets the packets from one address to another. Sockets that share their address
    /// with `SO_REUSEPORT` divide the senders among them by a hash; see socket(7).
    fn choose_socket(
        &self,
        from: SocketAddr,
        to: SocketAddr,
        is_of_kind: impl Fn(&Socket) -> bool,
    ) -> Option<ObjectId> {
        // The sockets have moved with the node.
        let has_moved = node_at(to.ip()) == Some(self.boot.node);
        let to = if has_moved { SocketAddr::new(self.network.address, to.port()) } else { to };
        let receivers =
            || self.all_sockets().filter(|(_, it)| is_of_kind(it) && it.receives_at(to));
        let shares_port = |it: &Socket| it.options.is_on(libc::SOL_SOCKET, libc::SO_REUSEPORT);
        let (id, newest) = receivers().next_back()?;
        if !shares_port(newest) {
            return Some(id);
        }
        let group = receivers().filter(|(_, it)| it.local == newest.local && shares_port(it));
        let group: Vec<ObjectId> = group.map(|(id, _)| id).collect();
        let sender = u64::from(schism_linux_types::node_at(from.ip()).unwrap_or(0)) << 16
            | u64::from(from.port());
        let mut hash = super::Random(super::Random(self.boot.seed ^ sender).next());
        Some(group[hash.below(group.len() as u64) as usize])
    }

    pub(super) fn add_socket(&mut self, socket: Socket) -> ObjectId {
        let id = self.descriptors.add(Body::Socket(Box::new(socket)));
        self.network.sockets.push(id);
        id
    }

    pub(super) fn remove_socket(&mut self, id: ObjectId) {
        invariant!(!self.descriptors[id].is_referenced(), "an open socket is removed");
        self.descriptors[id].body = Body::Closed;
        self.network.sockets.retain(|other| *other != id);
    }

    pub(super) fn free_port(&mut self) -> Result<u16, Errno> {
        let range = match self.current_tool() {
            Some(_) => ports::TOOL_PORTS.of(self.boot.node),
            None if self.boot.network.shares_loopback => ports::EPHEMERAL_PORTS.of(self.boot.node),
            None => EPHEMERAL_PORTS,
        };
        for _ in range.clone() {
            self.network.ports_used += 1;
            let port = range.start + (self.network.ports_used % range.len()) as u16;
            if self.find_socket(|socket| socket.local.port() == port).is_none() {
                return Ok(port);
            }
        }
        Err(libc::EADDRNOTAVAIL)
    }

    /// Changes a connection, sends its packets and wakes what waits for it. Returns `None` if the
    /// object has no connection.
    pub(super) fn with_connection<T>(
        &mut self,
        id: ObjectId,
        change: impl FnOnce(&mut Connection, &mut Random) -> T,
    ) -> Option<T> {
        let socket = self.descriptors.socket(id).ok()?;
        let SocketState::Stream(connection) = &mut socket.state else { return None };
        connection.now = self.clocks.now;
        connection.nagle.has_nagle =
            self.faults.has_nagle() && !socket.options.is_on(libc::IPPROTO_TCP, libc::TCP_NODELAY);
        let result = change(connection, &mut self.choices);
        connection.assert_invariants();
        for packet in connection.packets.drain(..) {
            self.network.send(packet);
        }
        let changes = std::mem::take(&mut connection.changes);
        if connection.is_orphan {
            // A call of `close` may linger.
            self.threads.wake(Wait::Object(id));
        }
        match (connection.phase, socket.listener) {
            (Phase::Closed, listener) if connection.is_orphan || listener.is_some() => {
                self.remove_socket(id);
            }
            (Phase::Open, Some(listener)) => {
                socket.listener = None;
                invariant!(
                    !self.descriptors[id].is_referenced(),
                    "a socket is open before it is accepted"
                );
                if let Ok(Socket { state: SocketState::Listening(queue), .. }) =
                    self.descriptors.socket(listener)
                {
                    queue.push_back(id);
                }
                self.notify(listener, READABLE);
            }
            _ if changes != 0 => self.notify(id, changes),
            _ => {}
        }
        Some(result)
    }

    pub(super) fn deliver_local_packets(&mut self) {
        while let Some(packet) = self.network.loopback.pop_front() {
            self.receive_packet(packet);
        }
    }

    pub(super) fn receive_packet(&mut self, packet: Packet) {
        let Some(header) = packet.header else { return self.receive_datagram(packet) };
        let is_syn = header.kind == SegmentKind::Syn;
        let is_for = |it: &Connection| {
            (it.tag == header.receiver || is_syn)
                && (it.peer_tag == header.sender || (it.phase == Phase::Connecting && !is_syn))
                && it.peer == packet.from
                && it.phase != Phase::Closed
        };
        if let Some(id) = self.find_socket(|socket| socket.connection().is_some_and(is_for)) {
            self.with_connection(id, |connection, _| connection.receive(header, packet.bytes));
        } else if !(is_syn && self.begin_accepting(&packet, header).is_some())
            && let Some(reset) = packet.refusal()
        {
            self.network.send(reset);
        }
    }

    /// Returns `None` if nothing listens.
    fn begin_accepting(&mut self, packet: &Packet, header: Header) -> Option<()> {
        let listener = self.choose_socket(packet.from, packet.to, Socket::is_listening)?;
        let parent = self.descriptors.socket(listener).ok()?;
        if matches!(&parent.state, SocketState::Listening(queue) if queue.len() > parent.backlog) {
            // The client repeats its request; see listen(2).
            return Some(());
        }
        let mut socket = Socket::new(parent.family, SocketState::Unconnected);
        (socket.options, socket.listener) = (parent.options.clone(), Some(listener));
        socket.attach(self.network.new_connection(packet.to, packet.from, header.sender));
        let id = self.add_socket(socket);
        self.with_connection(id, |connection, _| connection.begin_handshake())
    }

    /// Emits the last packets of all connections with other nodes; see [`Input::End`](crate::Input::End).
    pub(super) fn send_remains(&mut self, written_before: Nanoseconds) {
        let queues = self.all_sockets().filter_map(|(_, socket)| match &socket.state {
            SocketState::Listening(queue) => Some(queue),
            _ => None,
        });
        let unaccepted: Vec<ObjectId> = queues.flatten().copied().collect();
        let resets = |(id, socket): (ObjectId, &Socket)| {
            (id, unaccepted.contains(&id) || socket.options.linger() == Some(0))
        };
        for (id, resets) in self.all_sockets().map(resets).collect::<Vec<_>>() {
            self.with_connection(id, |connection, _| {
                connection.send_remains(resets, written_before);
            });
        }
    }

    /// Handles [`Input::PeerExited`](crate::Input::PeerExited).
    pub(super) fn close_connections_with(&mut self, node: u8, life: u32, remains: Vec<Packet>) {
        let tags: Vec<Tag> = remains.iter().filter_map(|it| Some(it.header?.sender)).collect();
        remains.into_iter().for_each(|packet| self.receive_from_peer(packet));
        for id in self.network.sockets.clone() {
            self.with_connection(id, |it, _| {
                if node_at(it.peer.ip()) == Some(node)
                    && it.peer_tag != 0
                    && it.peer_tag >> 32 == Tag::from(life)
                {
                    it.peer_exited(tags.contains(&it.peer_tag));
                }
            });
        }
    }

    /// Handles [`Input::Acknowledge`](crate::Input::Acknowledge).
    pub(super) fn flush_acknowledgements(&mut self) {
        for id in self.network.sockets.clone() {
            self.with_connection(id, |connection, _| connection.flush_acknowledgement());
        }
    }

    /// Runs the timers that are due, and returns the time of the next one.
    pub(super) fn run_network_timers(&mut self) -> Nanoseconds {
        loop {
            let timers =
                self.all_sockets().filter_map(|(id, it)| Some((it.connection()?.due(), id)));
            let (due, id) = timers.min().unwrap_or((NEVER, 0));
            if due > self.clocks.now {
                return due.min(self.next_slow_answer());
            }
            self.with_connection(id, |connection, _| connection.run_timers());
            self.deliver_local_packets();
        }
    }
}
