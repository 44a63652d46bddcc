//! Answers questions about interfaces, their addresses and routes; see netlink(7) and rtnetlink(7).
//! `getifaddrs` and Go's `net.Interfaces` ask them.

use super::interfaces::{GATEWAY, Interface, QUEUE_LENGTH};
use super::sockets::SocketState;
use super::transfer::{MessageFlags, Outgoing, Received};
use crate::linux::calls::arguments::Buffers;
use crate::linux::calls::descriptors::ObjectId;
use crate::linux::calls::poll::READABLE;
use crate::linux::{CallResult, Interruption, Kernel, fail};
use libc::*;
use schism_linux_trap::{Errno, Plain, bytes_of, from_bytes, plain_struct};
use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

plain_struct! {
    /// `struct sockaddr_nl`.
    struct Address { family: u16, padding: u16, port: u32, groups: u32 }
}

plain_struct! {
    /// `struct nlmsghdr`. The length includes these fields.
    struct Header { length: u32, kind: u16, flags: u16, sequence: u32, port: u32 }
}

plain_struct! {
    /// `struct ifinfomsg`.
    struct Link { family: u16, hardware_type: u16, index: i32, flags: i32, changed_flags: u32 }
}

plain_struct! {
    /// `struct ifaddrmsg`.
    struct LinkAddress { family: u8, prefix_length: u8, flags: u8, scope: u8, index: i32 }
}

plain_struct! {
    /// `struct rtmsg`.
    struct Route {
        family: u8,
        prefix_length: u8,
        source_length: u8,
        class: u8,
        table: u8,
        origin: u8,
        scope: u8,
        kind: u8,
        flags: u32,
    }
}

#[derive(Default)]
pub(crate) struct NetlinkSocket {
    /// 0 until the socket is bound.
    port: u32,
    /// One bit for each kind of change that it wants to hear of.
    pub groups: u32,
    pub queue: VecDeque<Vec<u8>>,
}

impl NetlinkSocket {
    /// As a `sockaddr_nl`.
    pub(crate) fn address(&self) -> Vec<u8> {
        let family = AF_NETLINK as u16;
        bytes_of(&Address { family, padding: 0, port: self.port, groups: self.groups }).into()
    }
}

/// A structure that is followed by attributes.
fn with_attributes(head: &impl Plain, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let mut bytes = bytes_of(head).to_vec();
    for (kind, value) in attributes {
        bytes.extend(bytes_of(&[4 + value.len() as u16, *kind]));
        bytes.extend(*value);
        bytes.resize(bytes.len().next_multiple_of(4), 0);
    }
    bytes
}

/// The value of an attribute that follows a structure of this size.
fn find_attribute(body: &[u8], size: usize, wanted: u16) -> Option<&[u8]> {
    let mut rest = body.get(size..)?;
    loop {
        let [length, kind]: [u16; 2] = from_bytes(rest)?;
        let value = rest.get(4..length.into())?;
        if kind == wanted {
            return Some(value);
        }
        rest = rest.get(usize::from(length).next_multiple_of(4)..)?;
    }
}

fn message(header: Header, body: &[u8]) -> Vec<u8> {
    let length = (size_of::<Header>() + body.len()) as u32;
    [bytes_of(&Header { length, ..header }), body].concat()
}

fn describe_address(interface: Interface, address: IpAddr) -> Vec<u8> {
    let is_loopback = interface == Interface::Loopback;
    let head = LinkAddress {
        family: AF_INET as u8,
        prefix_length: interface.prefix_length(),
        flags: IFA_F_PERMANENT as u8,
        scope: if is_loopback { RT_SCOPE_HOST } else { RT_SCOPE_UNIVERSE },
        index: interface as i32,
    };
    let address = match address {
        IpAddr::V4(address) => address.octets(),
        IpAddr::V6(address) => {
            let head = LinkAddress { family: AF_INET6 as u8, prefix_length: 128, ..head };
            return with_attributes(&head, &[(IFA_ADDRESS, &address.octets())]);
        }
    };
    let name = [interface.name().as_bytes(), &[0]].concat();
    let broadcast = interface.broadcast().octets();
    let mut attributes: Vec<(u16, &[u8])> = vec![(IFA_ADDRESS, &address), (IFA_LOCAL, &address)];
    if !is_loopback {
        attributes.push((IFA_BROADCAST, &broadcast));
    }
    attributes.push((IFA_LABEL, &name));
    with_attributes(&head, &attributes)
}

impl Kernel {
    fn netlink(&mut self, id: ObjectId) -> Result<&mut NetlinkSocket, Errno> {
        match &mut self.descriptors.socket(id)?.state {
            SocketState::Netlink(socket) => Ok(socket),
            _ => Err(EINVAL),
        }
    }

    /// The port of a socket. The first one that has none gets the id of its process.
    fn netlink_port(&mut self, id: ObjectId, wanted: u32) -> CallResult<u32> {
        let own = self.netlink(id)?.port;
        if own != 0 {
            return if wanted == 0 || wanted == own { Ok(own) } else { fail(EINVAL) };
        }
        let mut port = if wanted == 0 { self.processes.current().id as u32 } else { wanted };
        if self
            .find_socket(
                |other| matches!(&other.state, SocketState::Netlink(it) if it.port == port),
            )
            .is_some()
        {
            if wanted != 0 {
                return fail(EADDRINUSE);
            }
            port = u32::MAX - 4096 - id as u32;
        }
        self.netlink(id)?.port = port;
        Ok(port)
    }

    pub(crate) fn bind_netlink(&mut self, id: ObjectId, address: &[u8]) -> CallResult {
        let Address { port, groups, .. } = from_bytes(address).ok_or(EINVAL)?;
        self.netlink_port(id, port)?;
        self.netlink(id)?.groups = groups;
        Ok(())
    }

    /// Only privileged processes may talk to anything but the kernel.
    pub(crate) fn connect_netlink(&mut self, id: ObjectId, address: &[u8]) -> CallResult {
        match from_bytes(address).ok_or(EINVAL)? {
            Address { port: 0, groups: 0, .. } => self.netlink_port(id, 0).map(drop),
            _ => fail(EPERM),
        }
    }

    /// Joins or leaves a group by its number. Only those of the first 32 ever get a message.
    pub(crate) fn subscribe_netlink(
        &mut self,
        id: ObjectId,
        group: u32,
        joins: bool,
    ) -> CallResult {
        let bit = 1_u32.checked_shl(group.checked_sub(1).ok_or(EINVAL)?).unwrap_or(0);
        let groups = &mut self.netlink(id)?.groups;
        *groups = if joins { *groups | bit } else { *groups & !bit };
        Ok(())
    }

    fn describe_link(&self, interface: Interface) -> Vec<u8> {
        let is_loopback = interface == Interface::Loopback;
        let head = Link {
            hardware_type: interface.hardware_type(),
            index: interface as i32,
            flags: interface.flags(),
            ..Plain::ZERO
        };
        let state = if is_loopback { IF_OPER_UNKNOWN } else { IF_OPER_UP };
        let attributes: [(u16, &[u8]); 7] = [
            (IFLA_IFNAME, &[interface.name().as_bytes(), &[0]].concat()),
            (IFLA_TXQLEN, &QUEUE_LENGTH.to_ne_bytes()),
            (IFLA_OPERSTATE, &[state as u8]),
            (IFLA_MTU, &interface.mtu().to_ne_bytes()),
            (IFLA_CARRIER, &[1]),
            (IFLA_ADDRESS, &interface.hardware_address(self.boot.node)),
            (IFLA_BROADCAST, &[if is_loopback { 0 } else { 0xff }; 6]),
        ];
        with_attributes(&head, &attributes)
    }

    /// The route to the addresses that have this prefix.
    fn describe_route(&self, prefix: Ipv4Addr, prefix_length: u8) -> Vec<u8> {
        let is_own = prefix_length == 32 && self.network.is_own(prefix.into());
        let is_direct =
            is_own || prefix & Interface::Ethernet.mask() == Interface::Ethernet.network();
        let head = Route {
            family: AF_INET as u8,
            prefix_length,
            table: RT_TABLE_MAIN,
            origin: if is_direct { RTPROT_KERNEL } else { RTPROT_BOOT },
            scope: if is_direct { RT_SCOPE_LINK } else { RT_SCOPE_UNIVERSE },
            kind: if is_own { RTN_LOCAL } else { RTN_UNICAST },
            ..Plain::ZERO
        };
        let interface = if is_own { Interface::Loopback } else { Interface::Ethernet };
        let source = self.visible_address(self.address_on(Interface::towards(prefix.into())));
        let mut attributes = vec![(RTA_TABLE, u32::from(RT_TABLE_MAIN).to_ne_bytes())];
        attributes.extend((prefix_length > 0).then_some((RTA_DST, prefix.octets())));
        attributes.push((RTA_PREFSRC, source.octets()));
        attributes.extend((!is_direct).then_some((RTA_GATEWAY, GATEWAY.octets())));
        attributes.push((RTA_OIF, (interface as i32).to_ne_bytes()));
        let attributes: Vec<_> = attributes.iter().map(|(kind, it)| (*kind, &it[..])).collect();
        with_attributes(&head, &attributes)
    }

    /// The bodies of the answers to a request.
    fn answer_netlink(&self, kind: u16, wants_all: bool, body: &[u8]) -> CallResult<Vec<Vec<u8>>> {
        // Linux lists the addresses of all families if it does not know this one.
        let family = body.first().map_or(AF_UNSPEC, |family| i32::from(*family));
        Ok(match (kind, wants_all) {
            (RTM_GETLINK, true) => Interface::ALL.map(|it| self.describe_link(it)).into(),
            (RTM_GETLINK, false) => {
                let interface = match from_bytes::<Link>(body).ok_or(EINVAL)?.index {
                    0 => Interface::with_name(
                        find_attribute(body, size_of::<Link>(), IFLA_IFNAME).ok_or(EINVAL)?,
                    ),
                    index => Interface::with_index(index),
                };
                vec![self.describe_link(interface.ok_or(ENODEV)?)]
            }
            (RTM_GETADDR, true) => {
                let all = Interface::ALL.map(|it| self.visible_address(self.address_on(it)).into());
                let all = all.into_iter().chain([IpAddr::from(Ipv6Addr::LOCALHOST)]);
                all.filter(|it| family != if it.is_ipv4() { AF_INET6 } else { AF_INET })
                    .map(|address| describe_address(Interface::towards(address), address))
                    .collect()
            }
            (RTM_GETROUTE, true) if family == AF_INET6 => Vec::new(),
            (RTM_GETROUTE, false) if family == AF_INET6 => return fail(ENETUNREACH),
            (RTM_GETROUTE, true) => {
                let link = Interface::Ethernet;
                vec![
                    self.describe_route(Ipv4Addr::UNSPECIFIED, 0),
                    self.describe_route(link.network(), link.prefix_length()),
                ]
            }
            (RTM_GETROUTE, false) => {
                let target = find_attribute(body, size_of::<Route>(), RTA_DST);
                let target = target.and_then(from_bytes::<[u8; 4]>);
                vec![self.describe_route(target.map_or(Ipv4Addr::LOCALHOST, Into::into), 32)]
            }
            // Of the four kinds of messages about each subject, only this one changes nothing.
            _ if kind % 4 == RTM_GETLINK % 4 => {
                let feature = "more of netlink than interfaces, addresses and routes";
                return self.hide(feature, EOPNOTSUPP);
            }
            _ => return fail(EPERM),
        })
    }

    /// The datagrams that answer one message.
    fn reply_to_netlink(&self, request: Header, port: u32, body: &[u8]) -> Vec<Vec<u8>> {
        let has = |flags: i32| i32::from(request.flags) & flags != 0;
        let header = |kind, flags: i32| Header { kind, flags: flags as u16, port, ..request };
        let status = |error: Errno| {
            let repeated = if error == 0 { &[] } else { body };
            let body = [bytes_of(&-error), bytes_of(&request), repeated].concat();
            message(header(NLMSG_ERROR as u16, 0), &body)
        };
        let mut replies = Vec::new();
        if has(NLM_F_REQUEST) && request.kind >= RTM_NEWLINK {
            let bodies = match self.answer_netlink(request.kind, has(NLM_F_DUMP), body) {
                Ok(bodies) => bodies,
                Err(Interruption::Error(error)) => return vec![status(error)],
                Err(_) => return vec![status(EOPNOTSUPP)],
            };
            let kind = request.kind - (RTM_GETLINK - RTM_NEWLINK);
            let flags = if has(NLM_F_DUMP) { NLM_F_MULTI } else { 0 };
            let parts = bodies.iter().flat_map(|body| message(header(kind, flags), body));
            replies.extend((!bodies.is_empty()).then(|| parts.collect()));
            if has(NLM_F_DUMP) {
                replies.push(message(header(NLMSG_DONE as u16, flags), &[0; 4]));
                return replies;
            }
        }
        replies.extend(has(NLM_F_ACK).then(|| status(0)));
        replies
    }

    pub(crate) fn send_netlink(&mut self, id: ObjectId, outgoing: &Outgoing) -> CallResult<usize> {
        outgoing.peer.map_or(Ok(()), |peer| self.connect_netlink(id, peer))?;
        let port = self.netlink_port(id, 0)?;
        let bytes = outgoing.data.read(self.memory, 0, usize::MAX)?;
        let mut rest = &bytes[..];
        while let Some(header) = from_bytes::<Header>(rest)
            && let Some(body) = rest.get(size_of::<Header>()..header.length as usize)
        {
            let replies = self.reply_to_netlink(header, port, body);
            self.netlink(id)?.queue.extend(replies);
            rest = rest.get((header.length as usize).next_multiple_of(4)..).unwrap_or_default();
        }
        self.notify(id, READABLE);
        Ok(bytes.len())
    }

    pub(crate) fn receive_netlink(
        &mut self,
        id: ObjectId,
        buffers: Buffers,
        flags: MessageFlags,
    ) -> CallResult<Received> {
        let Some(bytes) = flags.take_first(&mut self.netlink(id)?.queue) else {
            return self.block_socket(id, flags, SO_RCVTIMEO);
        };
        let sender = NetlinkSocket::default().address();
        Ok(Received::message(buffers.fill(self.memory, 0, &bytes)?, bytes.len(), sender))
    }

    /// Informs the sockets that watch addresses that the node has moved.
    pub(crate) fn announce_move(&mut self, old: IpAddr) {
        if self.boot.network.addresses.fixed.iter().any(|(_, node)| *node == self.boot.node) {
            return;
        }
        let changes = [(RTM_DELADDR, old), (RTM_NEWADDR, self.network.address)];
        let messages = changes.map(|(kind, address)| {
            message(Header { kind, ..Plain::ZERO }, &describe_address(Interface::Ethernet, address))
        });
        for id in self.network.sockets.clone() {
            if let Ok(socket) = self.netlink(id)
                && socket.groups & RTMGRP_IPV4_IFADDR as u32 != 0
            {
                socket.queue.extend(messages.clone());
                self.notify(id, READABLE);
            }
        }
    }
}
