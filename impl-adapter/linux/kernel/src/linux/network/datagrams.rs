//! UDP, with broadcast and multicast; see udp(7), ip(7) and ipv6(7). A datagram for a group is sent to
//! each other node, whose kernel decides whether a socket wants it.

use super::interfaces::{Interface, is_broadcast, is_group};
use super::names::encode;
use super::sockets::{Socket, SocketState};
use super::transfer::{Control, MessageFlags, Outgoing, Received, parse_controls};
use crate::linux::calls::arguments::Buffers;
use crate::linux::calls::descriptors::ObjectId;
use crate::linux::calls::poll::{
    CLOSED, Events, FAILED, READ_CLOSED, READABLE, WRITABLE, events_if,
};
use crate::linux::{CallResult, Kernel, emit, fail, unsupported};
use crate::packet::Marks;
use crate::{Output, Packet};
use libc::*;
use schism_linux_trap::{Errno, bytes_of, from_bytes};
use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const SIZE_MAX: usize = 65_507;
/// The room that each message takes in a buffer beside its bytes.
pub(crate) const OVERHEAD: usize = 768;
/// Each interface is a member of this group.
const ALL_HOSTS: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 1);

/// The state of a socket of UDP.
#[derive(Default)]
pub(crate) struct Mailbox {
    pub peer: Option<SocketAddr>,
    pub error: Option<Errno>,
    pub groups: Vec<(IpAddr, Interface)>,
    pub is_read_closed: bool,
    pub is_write_closed: bool,
    queue: VecDeque<(Packet, Interface)>,
    /// The queue of errors of `IP_RECVERR`: the datagrams that found no socket.
    refused: VecDeque<Packet>,
    /// The room that both queues take.
    used: usize,
}

impl Mailbox {
    pub(crate) fn unread(&self) -> usize {
        self.queue.front().map_or(0, |(packet, _)| packet.bytes.len())
    }

    pub(crate) fn events(&self) -> Events {
        WRITABLE
            | events_if(!self.queue.is_empty(), READABLE)
            | events_if(self.is_read_closed, READABLE | READ_CLOSED)
            | events_if(self.is_read_closed && self.is_write_closed, CLOSED)
            | events_if(self.error.is_some() || !self.refused.is_empty(), FAILED)
    }
}

/// The level and the name of the option for the queue of errors, and of its control message.
const fn error_option(is_ipv4: bool) -> (i32, i32) {
    if is_ipv4 { (IPPROTO_IP, IP_RECVERR) } else { (IPPROTO_IPV6, IPV6_RECVERR) }
}

/// The way on which a datagram leaves, as options and control messages choose it.
struct Departure {
    /// It may be unspecified.
    source: IpAddr,
    /// The interface for a group.
    interface: Option<Interface>,
    marks: Marks,
}

impl Departure {
    fn new(socket: &Socket, to: IpAddr) -> Departure {
        let get = |level, name| socket.options.get(level, name) as u8;
        let hops = match to {
            IpAddr::V4(_) if to.is_multicast() => get(IPPROTO_IP, IP_MULTICAST_TTL),
            IpAddr::V4(_) => get(IPPROTO_IP, IP_TTL),
            IpAddr::V6(_) => get(IPPROTO_IPV6, IPV6_UNICAST_HOPS),
        };
        let class =
            if to.is_ipv4() { get(IPPROTO_IP, IP_TOS) } else { get(IPPROTO_IPV6, IPV6_TCLASS) };
        let interface = socket.options.multicast_interface().filter(|_| to.is_multicast());
        Departure { source: socket.local.ip(), interface, marks: Marks { hops, class } }
    }

    fn apply(&mut self, control: &Control, to: IpAddr) -> CallResult {
        let Control { level, kind, content } = control;
        let number = || <[u8; 4]>::try_from(&content[..]).map(i32::from_ne_bytes).or(Err(EINVAL));
        let byte = || u8::try_from(number()?).or(Err(EINVAL));
        match (*level, *kind, to.is_ipv4()) {
            (IPPROTO_IPV6, IPV6_HOPLIMIT | IPV6_TCLASS, false) if number()? == -1 => {}
            (IPPROTO_IP, IP_TTL, true) | (IPPROTO_IPV6, IPV6_HOPLIMIT, false) => {
                self.marks.hops = byte()?;
            }
            (IPPROTO_IP, IP_TOS, true) if content.len() == 1 => self.marks.class = content[0],
            (IPPROTO_IP, IP_TOS, true) | (IPPROTO_IPV6, IPV6_TCLASS, false) => {
                self.marks.class = byte()?;
            }
            (IPPROTO_IP, IP_PKTINFO, true) => {
                let [index, source, _]: [[u8; 4]; 3] = from_bytes(content).ok_or(EINVAL)?;
                self.choose(source.into(), i32::from_ne_bytes(index))?;
            }
            (IPPROTO_IPV6, IPV6_PKTINFO, _) => {
                let source = from_bytes::<[u8; 16]>(content).ok_or(EINVAL)?;
                let index = from_bytes(&content[source.len()..]).ok_or(EINVAL)?;
                self.choose(Ipv6Addr::from(source).to_canonical(), index)?;
            }
            (IPPROTO_UDP, ..) => return unsupported("to split a datagram (`UDP_SEGMENT`)"),
            _ => {}
        }
        Ok(())
    }

    /// Zeros keep the earlier choice.
    fn choose(&mut self, source: IpAddr, index: i32) -> Result<(), Errno> {
        if !source.is_unspecified() {
            self.source = source;
        }
        if index != 0 {
            self.interface = Some(Interface::with_index(index).ok_or(ENODEV)?);
        }
        Ok(())
    }
}

impl Kernel {
    fn mailbox(&mut self, id: ObjectId) -> Result<&mut Mailbox, Errno> {
        match &mut self.descriptors.socket(id)?.state {
            SocketState::Datagrams(mailbox) => Ok(mailbox),
            _ => Err(EPROTO),
        }
    }

    /// The interface with this index, or else with this address. It is `None` if both are 0.
    pub(crate) fn find_interface(
        &self,
        index: i32,
        address: IpAddr,
    ) -> Result<Option<Interface>, Errno> {
        match index {
            0 if address.is_unspecified() => Ok(None),
            0 if self.network.is_own(self.internal_address(address)) => {
                Ok(Some(Interface::towards(address)))
            }
            _ => Interface::with_index(index).map(Some).ok_or(ENODEV),
        }
    }

    pub(crate) fn change_membership(
        &mut self,
        id: ObjectId,
        group: IpAddr,
        interface: Option<Interface>,
        joins: bool,
    ) -> CallResult {
        let groups = &mut self.mailbox(id)?.groups;
        let interface = if joins { interface.or(Some(Interface::Ethernet)) } else { interface };
        let is_meant =
            |it: &(IpAddr, Interface)| it.0 == group && interface.unwrap_or(it.1) == it.1;
        match groups.iter().position(is_meant) {
            Some(_) if joins => return fail(EADDRINUSE),
            Some(index) => _ = groups.remove(index),
            None if !joins => return fail(EADDRNOTAVAIL),
            None if !group.is_multicast() => return fail(EINVAL),
            None => groups.extend(interface.map(|interface| (group, interface))),
        }
        Ok(())
    }

    /// The groups of which an interface is a member.
    pub(crate) fn groups_on(&self, interface: Interface) -> BTreeSet<IpAddr> {
        let groups = self.all_sockets().flat_map(|(_, socket)| match &socket.state {
            SocketState::Datagrams(mailbox) => &mailbox.groups[..],
            _ => &[],
        });
        let groups = groups.filter(|(_, on)| *on == interface).map(|(group, _)| *group);
        groups.chain([ALL_HOSTS.into()]).collect()
    }

    /// Fails if a socket may not send to this peer.
    pub(crate) fn check_datagram_peer(&mut self, id: ObjectId, peer: IpAddr) -> CallResult {
        if is_broadcast(peer) && !self.options(id)?.is_on(SOL_SOCKET, SO_BROADCAST) {
            return fail(EACCES);
        } else if peer.is_ipv6() && !peer.is_loopback() {
            return self.hide("IPv6 beyond the loopback", ENETUNREACH);
        }
        Ok(())
    }

    pub(crate) fn send_datagram(&mut self, id: ObjectId, message: &Outgoing) -> CallResult<usize> {
        if message.flags.has(MessageFlags::MORE) {
            return unsupported("to send a datagram in parts (`MSG_MORE`)");
        }
        let port = self.ensure_bound(id)?.port();
        let socket = self.descriptors.socket(id)?;
        let to = match (message.peer, socket.family) {
            (None, _) => socket.peer().ok_or(EDESTADDRREQ)?,
            (Some(peer), family) => self.decode_peer(family, peer, true)?,
        };
        let length @ ..=SIZE_MAX = message.data.len() else { return fail(EMSGSIZE) };
        let mut departure = Departure::new(self.descriptors.socket(id)?, to.ip());
        parse_controls(message.control)?.iter().try_for_each(|it| departure.apply(it, to.ip()))?;
        let Departure { source, interface, marks } = departure;
        let from = self.network.source(SocketAddr::new(self.internal_address(source), port), to);
        if to.port() == 0 || !self.network.is_own(from.ip()) {
            return fail(EINVAL);
        }
        self.check_datagram_peer(id, to.ip())?;
        let asks_name_server = self.network.is_name_server(to)
            || to == (self.resolver_address(), super::name_server::PORT).into();
        if !is_group(to.ip()) && !asks_name_server {
            self.check_route(from, to)?;
        }
        let mailbox = self.mailbox(id)?;
        mailbox.error.take().or(mailbox.is_write_closed.then_some(EPIPE)).map_or(Ok(()), Err)?;
        let bytes = message.data.read(self.memory, 0, length)?;
        let mut packet = Packet { marks, ..Packet::new(from, to, None, bytes) };
        if is_group(to.ip()) {
            let side = if to.ip().is_loopback() { to } else { from };
            let interface = interface.unwrap_or(Interface::towards(side.ip()));
            if source.is_unspecified() {
                packet.from.set_ip(self.address_on(interface).into());
            }
            self.send_to_group(id, &packet, interface)?;
        } else if asks_name_server {
            self.ask_name_server(packet);
        } else {
            self.network.send(packet);
        }
        self.notify(id, WRITABLE);
        Ok(length)
    }

    fn send_to_group(&mut self, id: ObjectId, packet: &Packet, interface: Interface) -> CallResult {
        let is_local = interface == Interface::Loopback;
        if !is_local && packet.from.ip().is_loopback() {
            return fail(EINVAL);
        }
        if !is_local && packet.marks.hops > 0 {
            let nodes: BTreeSet<u8> =
                self.boot.network.names.iter().map(|(_, node)| *node).collect();
            for node in nodes.into_iter().filter(|node| *node != self.boot.node) {
                emit(Output::Packet(Packet { copy_for: Some(node), ..packet.clone() }));
            }
        }
        let returns = self.options(id)?.is_on(IPPROTO_IP, IP_MULTICAST_LOOP);
        if is_local || returns || !packet.to.ip().is_multicast() {
            self.receive_for_group(packet, interface);
        }
        Ok(())
    }

    /// Gives a broadcast or a multicast to each socket that wants it.
    pub(crate) fn receive_for_group(&mut self, packet: &Packet, interface: Interface) {
        let group = packet.to.ip();
        if group.is_multicast() && !self.groups_on(interface).contains(&group) {
            return;
        }
        let wants = |socket: &Socket| {
            let SocketState::Datagrams(mailbox) = &socket.state else { return false };
            let is_member = mailbox.groups.contains(&(group, interface))
                || socket.options.is_on(IPPROTO_IP, IP_MULTICAST_ALL);
            socket.receives_at(packet.to)
                && mailbox.peer.is_none_or(|peer| peer == packet.from)
                && (is_member || !group.is_multicast())
        };
        let receivers: Vec<_> =
            self.all_sockets().filter(|(_, socket)| wants(socket)).map(|(id, _)| id).collect();
        receivers.into_iter().for_each(|id| self.queue_datagram(id, packet.clone(), interface));
    }

    /// The socket that gets the datagrams from one address to another.
    fn find_mailbox(&self, from: SocketAddr, to: SocketAddr) -> Option<ObjectId> {
        let find = |peer| self.choose_socket(from, to, |it| !it.is_stream() && it.peer() == peer);
        find(Some(from)).or_else(|| find(None))
    }

    pub(crate) fn receive_datagram(&mut self, packet: Packet) {
        let Packet { from, to, .. } = packet;
        if let Some(id) = self.find_mailbox(from, to) {
            self.queue_datagram(id, packet, Interface::towards(to.ip()));
        } else if self.network.is_own(from.ip())
            && let Some(id) = self.find_mailbox(to, from)
            && let Ok(Socket { state: SocketState::Datagrams(mailbox), options, .. }) =
                self.descriptors.socket(id)
            && (mailbox.peer.is_some()
                || options.is_on(IPPROTO_IP, IP_RECVERR)
                || options.is_on(IPPROTO_IPV6, IPV6_RECVERR))
        {
            let (level, name) = error_option(to.is_ipv4());
            let has_room = mailbox.used <= options.buffer_size(SO_RCVBUF);
            if options.is_on(level, name) && has_room {
                mailbox.used += packet.bytes.len() + OVERHEAD;
                mailbox.refused.push_back(packet);
            }
            mailbox.error = Some(ECONNREFUSED);
            self.notify(id, FAILED);
        }
    }

    /// Takes an entry from the queue of errors; see `IP_RECVERR` in ip(7).
    pub(crate) fn receive_refusal(
        &mut self,
        id: ObjectId,
        buffers: Buffers,
    ) -> CallResult<Received> {
        let family = self.descriptors.socket(id)?.family;
        let mailbox = self.mailbox(id)?;
        let Packet { to, bytes, .. } = mailbox.refused.pop_front().ok_or(EAGAIN)?;
        mailbox.used -= bytes.len() + OVERHEAD;
        mailbox.error = (!mailbox.refused.is_empty()).then_some(ECONNREFUSED);
        // The origin, the type and the code of "port unreachable" in a `struct sock_extended_err`.
        let cause =
            if to.is_ipv4() { [SO_EE_ORIGIN_ICMP, 3, 3, 0] } else { [SO_EE_ORIGIN_ICMP6, 1, 4, 0] };
        let reporter = encode(family, SocketAddr::new(to.ip(), 0));
        let content = [bytes_of(&ECONNREFUSED), &cause, &[0; 8], &reporter].concat();
        let (level, kind) = error_option(family == AF_INET);
        let count = buffers.fill(self.memory, 0, &bytes)?;
        let controls = vec![Control { level, kind, content }];
        Ok(Received { controls, ..Received::message(count, bytes.len(), encode(family, to)) })
    }

    /// Drops the datagram if the socket's buffer is full.
    fn queue_datagram(&mut self, id: ObjectId, packet: Packet, interface: Interface) {
        if let Ok(Socket { state: SocketState::Datagrams(mailbox), options, .. }) =
            self.descriptors.socket(id)
            && mailbox.used <= options.buffer_size(SO_RCVBUF)
        {
            mailbox.used += packet.bytes.len() + OVERHEAD;
            mailbox.queue.push_back((packet, interface));
            self.notify(id, READABLE);
        }
    }

    pub(crate) fn receive_from_mailbox(
        &mut self,
        id: ObjectId,
        buffers: Buffers,
        flags: MessageFlags,
    ) -> CallResult<Received> {
        let may_wait = !flags.has(MessageFlags::DONT_WAIT) && self.is_blocking(id);
        let mailbox = self.mailbox(id)?;
        mailbox.error.take().map_or(Ok(()), Err)?;
        let Some((packet, interface)) = flags.take_first(&mut mailbox.queue) else {
            if mailbox.is_read_closed && may_wait {
                return Ok(Received::default());
            }
            return self.block_socket(id, flags, SO_RCVTIMEO);
        };
        if !flags.has(MessageFlags::PEEK) {
            mailbox.used -= packet.bytes.len() + OVERHEAD;
        }
        let count = buffers.fill(self.memory, 0, &packet.bytes)?;
        let sender = encode(self.descriptors.socket(id)?.family, packet.from);
        let controls = self.describe_arrival(id, &packet, interface)?;
        Ok(Received { controls, ..Received::message(count, packet.bytes.len(), sender) })
    }

    /// The control messages that the options of a socket ask for.
    fn describe_arrival(
        &mut self,
        id: ObjectId,
        packet: &Packet,
        interface: Interface,
    ) -> Result<Vec<Control>, Errno> {
        let own = self.address_on(interface);
        let options = &*self.options(id)?;
        let mut controls = Vec::new();
        let mut add = |level, option, kind, parts: &[&[u8]]| {
            if options.is_on(level, option) {
                controls.push(Control { level, kind, content: parts.concat() });
            }
        };
        let index = (interface as i32).to_ne_bytes();
        let [hops, class] = [packet.marks.hops, packet.marks.class].map(i32::from);
        match packet.to.ip() {
            IpAddr::V4(to) => {
                let mapped = to.to_ipv6_mapped().octets();
                let local = if is_group(to.into()) { own } else { to };
                add(IPPROTO_IPV6, IPV6_RECVPKTINFO, IPV6_PKTINFO, &[&mapped, &index]);
                add(IPPROTO_IP, IP_PKTINFO, IP_PKTINFO, &[&index, &local.octets(), &to.octets()]);
                add(IPPROTO_IP, IP_RECVTTL, IP_TTL, &[bytes_of(&hops)]);
                add(IPPROTO_IP, IP_RECVTOS, IP_TOS, &[&[packet.marks.class]]);
            }
            IpAddr::V6(to) => {
                add(IPPROTO_IPV6, IPV6_RECVPKTINFO, IPV6_PKTINFO, &[&to.octets(), &index]);
                add(IPPROTO_IPV6, IPV6_RECVHOPLIMIT, IPV6_HOPLIMIT, &[bytes_of(&hops)]);
                add(IPPROTO_IPV6, IPV6_RECVTCLASS, IPV6_TCLASS, &[bytes_of(&class)]);
            }
        }
        Ok(controls)
    }
}
