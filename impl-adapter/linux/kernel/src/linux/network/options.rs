//! The options of sockets. Those that only tune performance are stored and have no effect.

mod table;

use super::interfaces::Interface;
use super::tcp::{Keepalive, Settings, TIMEOUT_SECONDS_MAX, statistics};
use crate::Nanoseconds;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId};
use crate::linux::{
    CallResult, Kernel, MILLISECOND, NEVER, SECOND, fail, report_hidden, unsupported,
};
use libc::*;
use schism_linux_trap::{Errno, Pointer, from_bytes};
use std::collections::BTreeMap;
use std::net::IpAddr;
use table::{Support, support};

/// The largest buffer that a program may ask for. It gets twice as much; see socket(7).
pub(crate) const BUFFER_SIZE_MAX: u32 = 4 << 20;
/// Each link of IPv6 carries packets of this size.
const IPV6_MTU_MIN: i32 = 1280;
const UNIX_BUFFER_SIZE: u128 = 212_992;

/// The options that were set, by level and name. Each value holds the bytes of its C type.
#[derive(Clone, Default)]
pub(crate) struct Options(BTreeMap<(i32, i32), u128>);

/// The size and the default of an option that a program may read.
fn describe(level: i32, name: i32) -> CallResult<(usize, u128)> {
    match support(level, name) {
        Support::Stored { size, default } => Ok((size, default)),
        Support::OnlyDefault { default, .. } => Ok((4, default.into())),
        Support::Refused(error) => fail(error),
        Support::Missing(purpose) => unsupported(purpose),
        Support::Hidden(feature) => {
            report_hidden(feature.to_owned());
            fail(ENOPROTOOPT)
        }
        Support::Unknown => {
            report_hidden(format!("the socket option {name} of level {level}"));
            fail(ENOPROTOOPT)
        }
    }
}

/// The value that Linux stores if a program sets an option to these bytes.
fn parse_value(level: i32, name: i32, bytes: &[u8]) -> CallResult<u128> {
    const MINUS_ONE: u128 = u32::MAX as u128;
    const NEGATIVE: u128 = 1 << 31;
    let (mut size, default) = describe(level, name)?;
    match (level, name) {
        (IPPROTO_TCP, TCP_CONGESTION) => return parse_congestion_control(bytes),
        (IPPROTO_IP, _) if bytes.len() < size => size = 1,
        (SOL_SOCKET, SO_MAX_PACING_RATE) if bytes.len() < size => size = 4,
        _ => {}
    }
    let mut value = [0; 16];
    value[..size].copy_from_slice(bytes.get(..size).ok_or(EINVAL)?);
    if let Support::OnlyDefault { purpose, .. } = support(level, name)
        && u128::from_le_bytes(value) != default
    {
        return unsupported(purpose);
    }
    let buffer = |size: u128, least| (2 * size.min(BUFFER_SIZE_MAX.into())).max(least);
    Ok(match (level, name, u128::from_le_bytes(value)) {
        (IPPROTO_TCP, TCP_LINGER2, 0)
        | (IPPROTO_IP, IP_TTL | IP_MULTICAST_TTL, MINUS_ONE)
        | (IPPROTO_IPV6, IPV6_UNICAST_HOPS | IPV6_MULTICAST_HOPS | IPV6_TCLASS, MINUS_ONE) => {
            default
        }
        (IPPROTO_TCP, TCP_KEEPIDLE | TCP_KEEPINTVL, 0 | 32_768..)
        | (IPPROTO_TCP, TCP_KEEPCNT | TCP_SYNCNT, 0 | 128..)
        | (IPPROTO_IP, IP_TTL, 0 | 256..)
        | (IPPROTO_IP, IP_MULTICAST_TTL, 256..)
        | (IPPROTO_IPV6, IPV6_UNICAST_HOPS | IPV6_MULTICAST_HOPS | IPV6_TCLASS, 256..) => {
            return fail(EINVAL);
        }
        (IPPROTO_TCP, TCP_LINGER2, NEGATIVE..) => MINUS_ONE,
        (IPPROTO_TCP, TCP_LINGER2, seconds) => seconds.min(TIMEOUT_SECONDS_MAX.into()),
        (SOL_SOCKET, SO_RCVBUF, size) => buffer(size, 2304),
        (SOL_SOCKET, SO_SNDBUF, size) => buffer(size, 4608),
        (.., value) => value,
    })
}

/// The name of an algorithm, as the value of `TCP_CONGESTION`.
fn parse_congestion_control(bytes: &[u8]) -> CallResult<u128> {
    let name = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    if !matches!(name, b"cubic" | b"reno" | b"bbr") {
        return fail(if bytes.is_empty() { EINVAL } else { ENOENT });
    }
    Ok(name.iter().rfold(0, |value, byte| value << 8 | u128::from(*byte)))
}

impl Options {
    pub(crate) fn for_unix() -> Options {
        Options([SO_RCVBUF, SO_SNDBUF].map(|name| ((SOL_SOCKET, name), UNIX_BUFFER_SIZE)).into())
    }

    pub(crate) fn get(&self, level: i32, name: i32) -> u128 {
        let default = || describe(level, name).map_or(0, |(_, default)| default);
        self.0.get(&(level, name)).copied().unwrap_or_else(default)
    }

    pub(crate) fn is_on(&self, level: i32, name: i32) -> bool {
        self.get(level, name) as u32 != 0
    }

    /// The value of `SO_RCVBUF` or `SO_SNDBUF`.
    pub(crate) fn buffer_size(&self, name: i32) -> usize {
        self.get(SOL_SOCKET, name) as usize
    }

    /// The time for which `close` waits, if `SO_LINGER` is on. 0 makes it reset the connection.
    pub(crate) fn linger(&self) -> Option<Nanoseconds> {
        let seconds = (self.get(SOL_SOCKET, SO_LINGER) >> 32) as u64;
        self.is_on(SOL_SOCKET, SO_LINGER).then_some(seconds * SECOND)
    }

    /// The value of `IP_MULTICAST_IF` holds an address, and then the index of the interface.
    pub(crate) fn multicast_interface(&self) -> Option<Interface> {
        Interface::with_index((self.get(IPPROTO_IP, IP_MULTICAST_IF) >> 32) as i32)
    }

    /// The value of `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    pub(crate) fn duration(&self, name: i32) -> Nanoseconds {
        let time @ 1.. = self.get(SOL_SOCKET, name) else { return NEVER };
        let nanoseconds = u128::from(time as u64) * u128::from(SECOND) + (time >> 64) * 1000;
        nanoseconds.try_into().unwrap_or(NEVER)
    }

    pub(crate) fn settings(&self) -> Settings {
        let get = |name| self.get(IPPROTO_TCP, name) as u64;
        Settings {
            send_buffer: self.buffer_size(SO_SNDBUF),
            receive_buffer: self.buffer_size(SO_RCVBUF),
            keepalive: self.is_on(SOL_SOCKET, SO_KEEPALIVE).then(|| Keepalive {
                idle: get(TCP_KEEPIDLE) * SECOND,
                interval: get(TCP_KEEPINTVL) * SECOND,
                probes: get(TCP_KEEPCNT),
            }),
            user_timeout: Some(get(TCP_USER_TIMEOUT) * MILLISECOND).filter(|timeout| *timeout > 0),
            syn_retries: get(TCP_SYNCNT) as u32,
            orphan_timeout: (get(TCP_LINGER2) as i32).max(0) as u64 * SECOND,
        }
    }
}

impl Kernel {
    pub(crate) fn options(&mut self, id: ObjectId) -> Result<&mut Options, Errno> {
        match &mut self.descriptors[id].body {
            Body::Socket(socket) => Ok(&mut socket.options),
            Body::Unix(socket) => Ok(&mut socket.options),
            _ => Err(ENOTSOCK),
        }
    }

    /// The socket of a descriptor, if it can have options of this level. A socket of IPv4 fails with `ipv4_error`.
    fn find_level(
        &mut self,
        descriptor: Descriptor,
        level: i32,
        ipv4_error: Errno,
    ) -> CallResult<ObjectId> {
        let id = self.descriptors.find(descriptor)?;
        self.options(id)?;
        let Ok(socket) = self.descriptors.socket(id) else {
            return if level == SOL_SOCKET { Ok(id) } else { fail(EOPNOTSUPP) };
        };
        let transport = if socket.is_stream() { IPPROTO_TCP } else { IPPROTO_UDP };
        match (socket.family, level) {
            (_, SOL_SOCKET)
            | (AF_NETLINK, SOL_NETLINK)
            | (AF_INET | AF_INET6, IPPROTO_IP)
            | (AF_INET6, IPPROTO_IPV6) => Ok(id),
            (AF_INET | AF_INET6, _) if level == transport => Ok(id),
            (AF_INET, _) => fail(ipv4_error),
            _ => fail(ENOPROTOOPT),
        }
    }

    /// setsockopt(2).
    pub(crate) fn sys_setsockopt(
        &mut self,
        descriptor: Descriptor,
        level: i32,
        name: i32,
        value: Pointer<u8>,
        length: u32,
    ) -> CallResult {
        let id = self.find_level(descriptor, level, ENOPROTOOPT)?;
        let bytes =
            self.memory.read_bytes(value, (length as usize).min(size_of::<sockaddr_storage>()))?;
        let value = match (level, name) {
            (IPPROTO_IP, IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP)
            | (IPPROTO_IPV6, IPV6_ADD_MEMBERSHIP | IPV6_DROP_MEMBERSHIP)
            | (IPPROTO_IP | IPPROTO_IPV6, MCAST_JOIN_GROUP | MCAST_LEAVE_GROUP) => {
                let (group, interface) = self.parse_membership(level, name, &bytes)?;
                let joins =
                    matches!(name, IP_ADD_MEMBERSHIP | IPV6_ADD_MEMBERSHIP | MCAST_JOIN_GROUP);
                return self.change_membership(id, group, interface, joins);
            }
            (SOL_NETLINK, NETLINK_ADD_MEMBERSHIP | NETLINK_DROP_MEMBERSHIP) => {
                let group = from_bytes(&bytes).ok_or(EINVAL)?;
                return self.subscribe_netlink(id, group, name == NETLINK_ADD_MEMBERSHIP);
            }
            (IPPROTO_IP, IP_MULTICAST_IF) => {
                // A plain address may stand for the whole request.
                let request = if bytes.len() < 8 { [&[0; 4], &bytes[..]].concat() } else { bytes };
                let (_, interface) = match self.parse_membership(level, name, &request) {
                    Err(ENODEV) => return fail(EADDRNOTAVAIL),
                    result => result?,
                };
                let address = from_bytes::<u32>(&request[4..]).ok_or(EINVAL)?;
                u128::from(address) | interface.map_or(0, |it| it as u128) << 32
            }
            // It only says at which size Linux fragments packets, and no program sees fragments.
            (IPPROTO_IPV6, IPV6_MTU) => {
                return match from_bytes::<i32>(&bytes) {
                    Some(0 | IPV6_MTU_MIN..) => Ok(()),
                    _ => fail(EINVAL),
                };
            }
            _ => parse_value(level, name, &bytes)?,
        };
        let options = self.options(id)?;
        options.0.insert((level, name), value);
        let settings = options.settings();
        self.with_connection(id, |connection, _| connection.configure(settings));
        if (level, name) == (IPPROTO_TCP, libc::TCP_QUICKACK) {
            self.with_connection(id, |it, _| it.set_quick_acknowledgements(value != 0));
        }
        Ok(())
    }

    /// The group and the interface in an `ip_mreq`, `ip_mreqn`, `ipv6_mreq` or `group_req`.
    fn parse_membership(
        &self,
        level: i32,
        name: i32,
        bytes: &[u8],
    ) -> Result<(IpAddr, Option<Interface>), Errno> {
        let field = |offset: usize| bytes.get(offset..).ok_or(EINVAL);
        let index = |offset| from_bytes::<i32>(field(offset)?).ok_or(EINVAL);
        let ipv4 = |offset| from_bytes::<[u8; 4]>(field(offset)?).map(IpAddr::from).ok_or(EINVAL);
        let ipv6 = |offset| from_bytes::<[u8; 16]>(field(offset)?).map(IpAddr::from).ok_or(EINVAL);
        let any = IpAddr::from([0; 4]);
        let (group, index, address) = match (level, name) {
            (IPPROTO_IP, MCAST_JOIN_GROUP | MCAST_LEAVE_GROUP) => (ipv4(12)?, index(0)?, any),
            (_, MCAST_JOIN_GROUP | MCAST_LEAVE_GROUP) => (ipv6(16)?, index(0)?, any),
            (IPPROTO_IP, _) => (ipv4(0)?, index(8).unwrap_or(0), ipv4(4)?),
            _ => (ipv6(0)?, index(16)?, any),
        };
        Ok((group, self.find_interface(index, address)?))
    }

    /// The size and the value of an option that only describes a socket.
    fn read_only_option(&mut self, id: ObjectId, name: i32) -> Option<(usize, u128)> {
        let value = match (&mut self.descriptors[id].body, name) {
            (_, SO_COOKIE) => return Some((8, id as u128 + 1)),
            (_, SO_SNDLOWAT) => 1,
            (_, SO_INCOMING_NAPI_ID) | (Body::Unix(_), SO_PROTOCOL) => 0,
            (Body::Socket(socket), SO_ERROR) => socket.take_error().unwrap_or(0),
            (Body::Socket(socket), SO_TYPE) if socket.family == AF_NETLINK => SOCK_RAW,
            (Body::Socket(socket), SO_PROTOCOL) if socket.family == AF_NETLINK => NETLINK_ROUTE,
            (Body::Socket(socket), SO_TYPE) if socket.is_stream() => SOCK_STREAM,
            (Body::Socket(_), SO_TYPE) => SOCK_DGRAM,
            (Body::Socket(socket), SO_PROTOCOL) if socket.is_stream() => IPPROTO_TCP,
            (Body::Socket(_), SO_PROTOCOL) => IPPROTO_UDP,
            (Body::Socket(socket), SO_DOMAIN) => socket.family,
            (Body::Socket(socket), SO_ACCEPTCONN) => socket.is_listening().into(),
            (Body::Unix(socket), SO_ERROR) => socket.error.take().unwrap_or(0),
            (Body::Unix(socket), SO_TYPE) => socket.kind,
            (Body::Unix(_), SO_DOMAIN) => AF_UNIX,
            (Body::Unix(socket), SO_ACCEPTCONN) => socket.backlog.is_some().into(),
            (Body::Unix(socket), SO_PEERCRED) => {
                let process = socket.peer.as_ref().map_or(0, |peer| peer.process);
                let [user, group] = self.owner_of(process).map(u128::from);
                return Some((12, process as u128 | user << 32 | group << 64));
            }
            _ => return None,
        };
        Some((4, value as u128))
    }

    /// getsockopt(2).
    pub(crate) fn sys_getsockopt(
        &mut self,
        descriptor: Descriptor,
        level: i32,
        name: i32,
        result: Pointer<u8>,
        length: Pointer<i32>,
    ) -> CallResult {
        let id = self.find_level(descriptor, level, EOPNOTSUPP)?;
        let capacity = usize::try_from(self.memory.read(length)?).map_err(|_| EINVAL)?;
        let bytes = self.option_bytes(id, level, name)?;
        let size = bytes.len().min(capacity);
        self.memory.write_bytes(result, &bytes[..size])?;
        Ok(self.memory.write(length, size as i32)?)
    }

    fn option_bytes(&mut self, id: ObjectId, level: i32, name: i32) -> CallResult<Vec<u8>> {
        if (level, name) == (IPPROTO_TCP, TCP_INFO) {
            let socket = self.descriptors.socket(id)?;
            if !socket.is_stream() {
                return fail(EOPNOTSUPP);
            }
            let unconnected = statistics::without_connection(socket.is_listening());
            let connected = self.with_connection(id, |connection, _| connection.statistics());
            return Ok(connected.unwrap_or(unconnected).to_vec());
        }
        let (size, value) =
            match (level == SOL_SOCKET).then(|| self.read_only_option(id, name)).flatten() {
                Some(option) => option,
                None => (describe(level, name)?.0, self.options(id)?.get(level, name)),
            };
        Ok(value.to_le_bytes()[..size].to_vec())
    }
}
