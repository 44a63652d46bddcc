//! The calls that create, bind, connect and close sockets; see socket(7). `unix.rs` has the Unix sockets.

use super::datagrams::Mailbox;
use super::interfaces::is_group;
use super::names::encode;
use super::netlink::NetlinkSocket;
use super::options::Options;
use super::tcp::{Connection, Phase};
use super::transfer::MessageFlags;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use crate::linux::calls::poll::{ANY_EVENT, CLOSED, Events, READABLE, WRITABLE, events_if};
use crate::linux::calls::threads::Wait;
use crate::linux::{CallResult, Interruption, Kernel, fail, unsupported};
use libc::{AF_INET, AF_INET6, AF_NETLINK, AF_UNIX, SOCK_DGRAM, SOCK_STREAM, SOL_SOCKET};
use schism_base::invariant;
use schism_linux_trap::{Errno, Pointer};
use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The bits of a socket's type that are no flags.
const TYPE_MASK: i32 = 0xf;

pub(crate) struct Socket {
    pub family: i32,
    /// The port is 0 until the socket is bound. An IPv4 address is never mapped to IPv6 here.
    pub local: SocketAddr,
    /// The address that the program has asked for. The socket returns to it when it is disconnected.
    requested: SocketAddr,
    pub state: SocketState,
    pub options: Options,
    /// The listener that gets this socket after the handshake.
    pub listener: Option<ObjectId>,
    /// The argument of `listen`. One more connection than this can wait.
    pub backlog: usize,
    /// Whether `connect` has yet to report the result of the handshake.
    is_connecting: bool,
}

pub(crate) enum SocketState {
    Unconnected,
    /// Holds the connections that wait for `accept`.
    Listening(VecDeque<ObjectId>),
    Stream(Box<Connection>),
    Datagrams(Mailbox),
    Netlink(NetlinkSocket),
}

impl Socket {
    pub(crate) fn new(family: i32, state: SocketState) -> Socket {
        let any: IpAddr = if family == AF_INET6 {
            Ipv6Addr::UNSPECIFIED.into()
        } else {
            Ipv4Addr::UNSPECIFIED.into()
        };
        Socket {
            family,
            local: (any, 0).into(),
            requested: (any, 0).into(),
            state,
            options: Options::default(),
            listener: None,
            backlog: 0,
            is_connecting: false,
        }
    }

    pub(crate) fn attach(&mut self, mut connection: Connection) {
        invariant!(matches!(self.state, SocketState::Unconnected), "a socket gets a second role");
        connection.settings = self.options.settings();
        (self.local, self.state) = (connection.local, SocketState::Stream(Box::new(connection)));
    }

    pub(crate) fn connection(&self) -> Option<&Connection> {
        if let SocketState::Stream(connection) = &self.state { Some(connection) } else { None }
    }

    pub(crate) const fn is_stream(&self) -> bool {
        !matches!(self.state, SocketState::Datagrams(_) | SocketState::Netlink(_))
    }

    pub(crate) const fn is_listening(&self) -> bool {
        matches!(self.state, SocketState::Listening(_))
    }

    pub(crate) fn peer(&self) -> Option<SocketAddr> {
        match &self.state {
            SocketState::Stream(connection) if connection.phase == Phase::Open => {
                Some(connection.peer)
            }
            SocketState::Datagrams(mailbox) => mailbox.peer,
            _ => None,
        }
    }

    pub(crate) fn receives_at(&self, address: SocketAddr) -> bool {
        covers(self.local, &self.options, address)
    }

    pub(crate) fn take_error(&mut self) -> Option<Errno> {
        match &mut self.state {
            SocketState::Stream(connection) => connection.error.take(),
            SocketState::Datagrams(mailbox) => mailbox.error.take(),
            _ => None,
        }
    }

    /// The number of bytes that the next read can return.
    pub(crate) fn unread(&self) -> usize {
        match &self.state {
            SocketState::Stream(connection) => connection.receiver.incoming.len(),
            SocketState::Datagrams(mailbox) => mailbox.unread(),
            _ => 0,
        }
    }

    pub(crate) fn events(&self) -> Events {
        match &self.state {
            SocketState::Unconnected => WRITABLE | CLOSED,
            SocketState::Listening(queue) => events_if(!queue.is_empty(), READABLE),
            SocketState::Stream(connection) => connection.events(),
            SocketState::Datagrams(mailbox) => mailbox.events(),
            SocketState::Netlink(socket) => {
                WRITABLE | events_if(!socket.queue.is_empty(), READABLE)
            }
        }
    }
}

/// Whether a socket that is bound to `local` gets the packets for `address`.
fn covers(local: SocketAddr, options: &Options, address: SocketAddr) -> bool {
    let is_dual = || local.is_ipv6() && !options.is_on(libc::IPPROTO_IPV6, libc::IPV6_V6ONLY);
    let is_wildcard =
        || local.ip().is_unspecified() && (local.is_ipv4() == address.is_ipv4() || is_dual());
    local.port() == address.port() && (local.ip() == address.ip() || is_wildcard())
}

impl Kernel {
    /// The first state of a socket of any family but `AF_UNIX`.
    fn first_state(&self, family: i32, kind: i32, protocol: i32) -> CallResult<SocketState> {
        const FIRST_INVALID_TYPE: i32 = 11;
        match (family, kind & TYPE_MASK, protocol) {
            (_, FIRST_INVALID_TYPE.., _) => fail(libc::EINVAL),
            (..=libc::AF_UNSPEC, ..) => fail(libc::EAFNOSUPPORT),
            (AF_INET | AF_INET6, SOCK_STREAM, 0 | libc::IPPROTO_TCP) => {
                Ok(SocketState::Unconnected)
            }
            (AF_INET | AF_INET6, SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => {
                Ok(SocketState::Datagrams(Mailbox::default()))
            }
            (_, _, libc::IPPROTO_MPTCP) | (AF_INET | AF_INET6, libc::SOCK_RAW, 0) => {
                fail(libc::EPROTONOSUPPORT)
            }
            (AF_NETLINK, SOCK_DGRAM | libc::SOCK_RAW, libc::NETLINK_ROUTE) => {
                Ok(SocketState::Netlink(NetlinkSocket::default()))
            }
            (AF_NETLINK, ..) => {
                self.hide("netlink for anything but routing", libc::EPROTONOSUPPORT)
            }
            (AF_INET | AF_INET6, libc::SOCK_RAW, _) | (libc::AF_PACKET, ..) => {
                self.hide("raw sockets", libc::EPERM)
            }
            (AF_INET | AF_INET6, ..) => {
                self.hide("protocols other than TCP and UDP", libc::EPROTONOSUPPORT)
            }
            _ => self.hide("sockets other than IP and Unix", libc::EAFNOSUPPORT),
        }
    }

    /// socket(2).
    pub(crate) fn sys_socket(
        &mut self,
        family: i32,
        kind: i32,
        protocol: i32,
    ) -> CallResult<Descriptor> {
        let id = match family {
            AF_UNIX => self.add_unix(kind & TYPE_MASK)?,
            _ => self.add_socket(Socket::new(family, self.first_state(family, kind, protocol)?)),
        };
        Ok(self.descriptors.open(id, OpenFlags(kind)))
    }

    /// socketpair(2).
    pub(crate) fn sys_socketpair(
        &mut self,
        family: i32,
        kind: i32,
        protocol: i32,
        result: Pointer<[i32; 2]>,
    ) -> CallResult {
        if family != AF_UNIX {
            return self.first_state(family, kind, protocol).and(fail(libc::EOPNOTSUPP));
        }
        self.memory.write(result, [0; 2])?;
        let pair = [self.add_unix(kind & TYPE_MASK)?, self.add_unix(kind & TYPE_MASK)?];
        self.link_unix(pair[0], pair[1])?;
        self.link_unix(pair[1], pair[0])?;
        Ok(self
            .memory
            .write(result, pair.map(|id| self.descriptors.open(id, OpenFlags(kind)).0))?)
    }

    /// The socket of a descriptor, with its family.
    fn find_family(&mut self, descriptor: Descriptor) -> Result<(ObjectId, i32), Errno> {
        let id = self.descriptors.find(descriptor)?;
        Ok((id, if self.unix(id).is_ok() { AF_UNIX } else { self.descriptors.socket(id)?.family }))
    }

    /// bind(2).
    pub(crate) fn sys_bind(
        &mut self,
        descriptor: Descriptor,
        address: Pointer<u8>,
        length: u32,
    ) -> CallResult {
        let (id, family) = self.find_family(descriptor)?;
        let address = self.read_address(address, length)?;
        if family == AF_UNIX {
            return self.bind_unix(id, &address);
        } else if family == AF_NETLINK {
            return self.bind_netlink(id, &address);
        } else if self.descriptors.socket(id)?.local.port() != 0 {
            return fail(libc::EINVAL);
        }
        self.check_family(family, &address)?;
        let address = self.decode(family, &address)?;
        self.bind(id, address)?;
        self.descriptors.socket(id)?.requested = address;
        Ok(())
    }

    /// listen(2).
    pub(crate) fn sys_listen(&mut self, descriptor: Descriptor, backlog: u32) -> CallResult {
        match self.find_family(descriptor)? {
            (id, AF_UNIX) => self.listen_unix(id),
            (id, _) => {
                self.descriptors.socket(id)?.backlog = backlog.min(libc::SOMAXCONN as u32) as usize;
                self.listen(id)
            }
        }
    }

    /// accept(2).
    pub(crate) fn sys_accept4(
        &mut self,
        descriptor: Descriptor,
        address: Pointer<u8>,
        length: Pointer<i32>,
        flags: OpenFlags,
    ) -> CallResult<Descriptor> {
        let (accepted, peer) = match self.find_family(descriptor)? {
            (id, AF_UNIX) => self.accept_unix(id, flags)?,
            (id, _) => self.accept(id, flags)?,
        };
        self.write_address(&peer, address, length).and(Ok(accepted))
    }

    /// connect(2).
    pub(crate) fn sys_connect(
        &mut self,
        descriptor: Descriptor,
        address: Pointer<u8>,
        length: u32,
    ) -> CallResult {
        let socket = self.find_family(descriptor)?;
        let address = self.read_address(address, length)?;
        match socket {
            (id, AF_UNIX) => self.connect_unix(id, &address),
            (id, AF_NETLINK) => self.connect_netlink(id, &address),
            (id, _) if address.starts_with(&[libc::AF_UNSPEC as u8, 0]) => self.disconnect(id),
            (id, family) => {
                let is_stream = self.descriptors.socket(id)?.is_stream();
                if is_stream {
                    self.check_family(family, &address)?;
                }
                self.connect(id, self.decode_peer(family, &address, !is_stream)?)
            }
        }
    }

    /// shutdown(2).
    pub(crate) fn sys_shutdown(&mut self, descriptor: Descriptor, how: i32) -> CallResult {
        let reading = how != libc::SHUT_WR;
        let writing = how != libc::SHUT_RD;
        match self.find_family(descriptor)? {
            _ if !matches!(how, libc::SHUT_RD..=libc::SHUT_RDWR) => fail(libc::EINVAL),
            (id, AF_UNIX) => self.shut_down_unix(id, reading, writing),
            (id, _) => self.shut_down(id, reading, writing),
        }
    }

    /// getsockname(2).
    pub(crate) fn own_address(&mut self, descriptor: Descriptor) -> CallResult<Vec<u8>> {
        Ok(match self.find_family(descriptor)? {
            (id, AF_UNIX) => self.unix(id)?.address.clone(),
            (id, family) => match self.descriptors.socket(id)? {
                Socket { state: SocketState::Netlink(socket), .. } => socket.address(),
                socket => encode(family, socket.local),
            },
        })
    }

    /// getpeername(2).
    pub(crate) fn peer_address(&mut self, descriptor: Descriptor) -> CallResult<Vec<u8>> {
        let address = match self.find_family(descriptor)? {
            (id, AF_UNIX) => self.unix(id)?.peer.clone().map(|peer| peer.address),
            (_, AF_NETLINK) => Some(NetlinkSocket::default().address()),
            (id, family) => self.descriptors.socket(id)?.peer().map(|peer| encode(family, peer)),
        };
        Ok(address.ok_or(libc::ENOTCONN)?)
    }

    fn bind(&mut self, id: ObjectId, mut address: SocketAddr) -> CallResult<SocketAddr> {
        let ip = address.ip();
        if !ip.is_unspecified() && !self.network.is_own(ip) && !is_group(ip) {
            // The option changes nothing for the addresses that a machine has; see ip(7).
            if self.options(id)?.is_on(libc::IPPROTO_IP, libc::IP_FREEBIND) {
                return unsupported("to use the address of another machine");
            }
            return fail(libc::EADDRNOTAVAIL);
        }
        if address.port() == 0 {
            address.set_port(self.free_port()?);
        } else {
            self.check_port(id, address)?;
        }
        self.descriptors.socket(id)?.local = address;
        Ok(address)
    }

    /// Fails if another socket keeps this one from using the address.
    fn check_port(&self, id: ObjectId, address: SocketAddr) -> CallResult<()> {
        let Body::Socket(own) = &self.descriptors[id].body else { return Ok(()) };
        let conflicts = |other: &Socket| {
            let both =
                |name| own.options.is_on(SOL_SOCKET, name) && other.options.is_on(SOL_SOCKET, name);
            let may_share =
                both(libc::SO_REUSEPORT) || (both(libc::SO_REUSEADDR) && !other.is_listening());
            let overlaps = other.receives_at(address) || covers(address, &own.options, other.local);
            let is_rival = other.is_stream() == own.is_stream();
            overlaps && is_rival && !may_share && !std::ptr::eq(other, &**own)
        };
        self.find_socket(conflicts).map_or(Ok(()), |_| fail(libc::EADDRINUSE))
    }

    /// The address of a socket, which gets a port if it has none.
    pub(crate) fn ensure_bound(&mut self, id: ObjectId) -> CallResult<SocketAddr> {
        let local = self.descriptors.socket(id)?.local;
        if local.port() == 0 { self.bind(id, local) } else { Ok(local) }
    }

    fn listen(&mut self, id: ObjectId) -> CallResult<()> {
        self.report_failed_start();
        match self.descriptors.socket(id)?.state {
            SocketState::Unconnected => {}
            SocketState::Listening(_) => return Ok(()),
            SocketState::Stream(_) => return fail(libc::EINVAL),
            SocketState::Datagrams(_) | SocketState::Netlink(_) => return fail(libc::EOPNOTSUPP),
        }
        let local = self.ensure_bound(id)?;
        self.check_port(id, local)?;
        self.descriptors.socket(id)?.state = SocketState::Listening(VecDeque::new());
        Ok(())
    }

    /// Also returns the address of the peer.
    fn accept(&mut self, id: ObjectId, flags: OpenFlags) -> CallResult<(Descriptor, Vec<u8>)> {
        let first = match &mut self.descriptors.socket(id)?.state {
            SocketState::Listening(queue) => queue.pop_front(),
            SocketState::Datagrams(_) | SocketState::Netlink(_) => return fail(libc::EOPNOTSUPP),
            _ => return fail(libc::EINVAL),
        };
        let Some(accepted) = first else {
            return self.block_socket(id, MessageFlags::NONE, libc::SO_RCVTIMEO);
        };
        let socket = self.descriptors.socket(accepted)?;
        let (family, peer) = (socket.family, socket.connection().ok_or(libc::ECONNABORTED)?.peer);
        invariant!(!self.descriptors[accepted].is_referenced(), "a connection is accepted twice");
        Ok((self.descriptors.open(accepted, flags), encode(family, peer)))
    }

    fn connect(&mut self, id: ObjectId, peer: SocketAddr) -> CallResult<()> {
        if !self.descriptors.socket(id)?.is_stream() {
            self.check_datagram_peer(id, peer.ip())?;
        }
        let local = self.ensure_bound(id)?;
        let local = self.network.source(local, peer);
        let socket = self.descriptors.socket(id)?;
        let pending = match &mut socket.state {
            SocketState::Datagrams(mailbox) => {
                (mailbox.peer, socket.local) = (Some(peer), local);
                return Ok(());
            }
            SocketState::Unconnected => {
                self.check_route(local, peer)?;
                let socket = self.descriptors.socket(id)?;
                socket.attach(self.network.new_connection(local, peer, 0));
                socket.is_connecting = true;
                if let Some(job) = self.current_test() {
                    crate::linux::emit(crate::Output::TestConnects { job, port: local.port() });
                }
                self.with_connection(id, |connection, _| connection.begin_handshake());
                libc::EINPROGRESS
            }
            SocketState::Stream(connection) if socket.is_connecting => match connection.phase {
                Phase::Open => {
                    socket.is_connecting = false;
                    return Ok(());
                }
                Phase::Closed => {
                    let error = connection.error.unwrap_or(libc::ECONNABORTED);
                    socket.state = SocketState::Unconnected;
                    return fail(error);
                }
                _ if self.threads.current().has_waited() => libc::EINPROGRESS,
                _ => libc::EALREADY,
            },
            _ => return fail(libc::EISCONN),
        };
        match self.block_socket(id, MessageFlags::NONE, libc::SO_SNDTIMEO) {
            Err(Interruption::Error(libc::EAGAIN)) => fail(pending),
            result => result,
        }
    }

    /// connect(2) with `AF_UNSPEC`.
    fn disconnect(&mut self, id: ObjectId) -> CallResult<()> {
        self.with_connection(id, |connection, _| connection.abort(libc::ECONNRESET));
        if self.descriptors.socket(id)?.is_listening() {
            self.stop_listening(id);
        }
        let address = self.network.address;
        let socket = self.descriptors.socket(id)?;
        socket.local = socket.requested;
        if schism_linux_types::node_at(socket.local.ip()).is_some() {
            // The node may have moved.
            socket.local.set_ip(address);
        }
        match &mut socket.state {
            SocketState::Datagrams(mailbox) => mailbox.peer = None,
            state => *state = SocketState::Unconnected,
        }
        Ok(())
    }

    fn shut_down(&mut self, id: ObjectId, reading: bool, writing: bool) -> CallResult<()> {
        let socket = self.descriptors.socket(id)?;
        match &mut socket.state {
            SocketState::Datagrams(mailbox) => {
                mailbox.is_read_closed |= reading;
                mailbox.is_write_closed |= writing;
                let result = mailbox.peer.map_or(fail(libc::ENOTCONN), |_| Ok(()));
                self.notify(id, ANY_EVENT);
                result
            }
            SocketState::Netlink(_) => fail(libc::EOPNOTSUPP),
            SocketState::Listening(_) => {
                if reading {
                    self.stop_listening(id);
                    self.notify(id, CLOSED);
                }
                Ok(())
            }
            _ => {
                let result = self.with_connection(id, |it, _| it.shut_down(reading, writing));
                Ok(result.ok_or(libc::ENOTCONN)??)
            }
        }
    }

    /// Resets the connections that were not accepted.
    fn stop_listening(&mut self, id: ObjectId) {
        let Ok(socket) = self.descriptors.socket(id) else { return };
        let SocketState::Listening(mut queue) =
            std::mem::replace(&mut socket.state, SocketState::Unconnected)
        else {
            return;
        };
        while let Some(waiting) =
            queue.pop_front().or_else(|| self.find_socket(|it| it.listener == Some(id)))
        {
            self.with_connection(waiting, |connection, _| connection.close(true));
        }
    }

    pub(crate) fn close_socket(&mut self, id: ObjectId) {
        let Ok(socket) = self.descriptors.socket(id) else { return };
        let resets = socket.options.linger() == Some(0);
        if self.with_connection(id, |connection, _| connection.close(resets)).is_none() {
            self.stop_listening(id);
            self.remove_socket(id);
        }
    }

    /// close(2). With `SO_LINGER`, it waits until the peer has acknowledged everything; see socket(7).
    pub(crate) fn close_and_linger(&mut self, descriptor: Descriptor) -> CallResult {
        let id = match self.threads.current().progress.created {
            Some(id) => id as ObjectId,
            None => {
                let id = self.descriptors.find(descriptor)?;
                let result = self.result_of_close(id);
                self.sys_close(descriptor)?;
                result?;
                id
            }
        };
        let Ok(socket) = self.descriptors.socket(id) else { return Ok(()) };
        let Some(timeout) = socket.options.linger() else { return Ok(()) };
        if socket.connection().is_none_or(|it| !it.is_orphan || it.unacknowledged() == 0) {
            return Ok(());
        }
        if self.threads.current().progress.created.replace(id as i32).is_none() {
            self.with_connection(id, |connection, _| connection.ask_for_acknowledgement());
        }
        match self.wait(Wait::Object(id), timeout) {
            // A signal only ends the wait.
            Err(Interruption::Error(_)) => Ok(()),
            result => result,
        }
    }

    /// The commands of ioctl(2) that only sockets have.
    pub(crate) fn control_socket(
        &mut self,
        id: ObjectId,
        command: u64,
        argument: Pointer<i32>,
    ) -> CallResult {
        const IS_AT_URGENT_MARK: u64 = 0x8905;
        let value = match (command, self.descriptors.socket(id)) {
            (libc::TIOCOUTQ, Ok(socket)) => {
                socket.connection().map_or(0, Connection::unacknowledged)
            }
            (libc::TIOCOUTQ, Err(_)) => self.unread_by_peer(id)?,
            (IS_AT_URGENT_MARK, Ok(socket)) if !socket.is_stream() => return fail(libc::ENOTTY),
            (IS_AT_URGENT_MARK, _) => 0,
            _ => return self.control_interface(command, argument.cast()),
        };
        Ok(self.memory.write(argument, value as i32)?)
    }

    /// Like [`Kernel::block`], for as long as the socket's option `timeout` allows.
    pub(crate) fn block_socket<T>(
        &mut self,
        id: ObjectId,
        flags: MessageFlags,
        timeout: i32,
    ) -> CallResult<T> {
        if flags.has(MessageFlags::DONT_WAIT) {
            return fail(libc::EAGAIN);
        }
        let timeout = self.options(id)?.duration(timeout);
        self.block(id, timeout)
    }
}
