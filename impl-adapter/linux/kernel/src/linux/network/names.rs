//! Converts socket addresses from and to their C types.

use crate::linux::{CallResult, Kernel, fail};
use crate::ports::port_owner;
use libc::{AF_INET, AF_INET6, AF_UNSPEC};
use schism_linux_trap::{Errno, Pointer, from_bytes};
use schism_linux_types::{GATEWAY, address_of, node_at};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The `sockaddr_in` or `sockaddr_in6` for a socket of this family.
pub(crate) fn encode(family: i32, address: SocketAddr) -> Vec<u8> {
    let (tag, port) = ((family as u16).to_ne_bytes(), address.port().to_be_bytes());
    let long = match (family, address.ip()) {
        (AF_INET, IpAddr::V4(ip)) => return [&tag[..], &port, &ip.octets(), &[0; 8]].concat(),
        (_, IpAddr::V4(ip)) => ip.to_ipv6_mapped(),
        (_, IpAddr::V6(ip)) => ip,
    };
    [&tag[..], &port, &[0; 4], &long.octets(), &[0; 4]].concat()
}

fn loopback(is_ipv6: bool) -> IpAddr {
    if is_ipv6 { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() }
}

impl Kernel {
    /// The bytes of a `sockaddr`.
    pub(crate) fn read_address(&self, address: Pointer<u8>, length: u32) -> Result<Vec<u8>, Errno> {
        if length as usize > size_of::<libc::sockaddr_storage>() {
            return Err(libc::EINVAL);
        }
        self.memory.read_bytes(address, length as usize)
    }

    /// Fails if a socket of IPv6 gets an address of IPv4. Linux allows that only for the peer of a datagram.
    pub(crate) fn check_family(&self, family: i32, bytes: &[u8]) -> CallResult {
        let is_ipv4 = from_bytes(bytes) == Some(AF_INET as u16);
        if family == AF_INET6 && is_ipv4 {
            return fail(if bytes.len() < 24 { libc::EINVAL } else { libc::EAFNOSUPPORT });
        }
        Ok(())
    }

    /// Parses an address for a socket of this family.
    pub(crate) fn decode(&self, family: i32, bytes: &[u8]) -> CallResult<SocketAddr> {
        let [tag, port]: [u16; 2] = from_bytes(bytes).ok_or(libc::EINVAL)?;
        let ip = match (family, i32::from(tag), bytes.len()) {
            (_, AF_INET, 16..) | (AF_INET, AF_UNSPEC, 16..) => {
                from_bytes::<[u8; 4]>(&bytes[4..]).map(IpAddr::from)
            }
            (AF_INET6, AF_INET6, 24..) => from_bytes::<[u8; 16]>(&bytes[8..]).map(IpAddr::from),
            (AF_INET, _, 16..) => return fail(libc::EAFNOSUPPORT),
            _ => None,
        };
        let ip = self.internal_address(ip.ok_or(libc::EINVAL)?.to_canonical());
        // On the node itself, its earlier addresses still mean it.
        let ip = if node_at(ip) == Some(self.boot.node) { self.network.address } else { ip };
        Ok(self.route(SocketAddr::new(ip, u16::from_be(port))))
    }

    /// The address in packets for one that a program uses. They differ for the fixed address of a container.
    pub(crate) fn internal_address(&self, address: IpAddr) -> IpAddr {
        let fixed = self.boot.network.addresses.fixed.iter().find(|(fixed, _)| *fixed == address);
        fixed.map_or(address, |(_, node)| self.faults.address_of(*node))
    }

    /// The inverse of [`Kernel::internal_address`].
    pub(crate) fn visible_address(&self, address: Ipv4Addr) -> Ipv4Addr {
        let mut all = self.boot.network.addresses.fixed.iter();
        all.find(|(_, node)| Some(*node) == node_at(address.into())).map_or(address, |it| it.0)
    }

    /// The container behind a published port. A program that has the port on this machine comes first.
    fn forward(&self, peer: SocketAddr, is_udp: bool) -> Option<SocketAddr> {
        let addresses = &self.boot.network.addresses;
        let find = |is_udp| {
            addresses.published.iter().find(|it| it.port == peer.port() && it.is_udp == is_udp)
        };
        let published = find(is_udp).or_else(|| find(false))?;
        let is_local = addresses.is_host
            && peer.ip() == loopback(peer.is_ipv6())
            && self.find_socket(|socket| socket.receives_at(peer)).is_none();
        (is_local || peer.ip() == GATEWAY)
            .then(|| SocketAddr::new(self.faults.address_of(published.node), published.target))
    }

    /// The address of the machine that an address of the shared loopback stands for.
    fn route(&self, address: SocketAddr) -> SocketAddr {
        if !self.boot.network.shares_loopback || address.ip() != Ipv4Addr::LOCALHOST {
            return address;
        }
        let node = port_owner(address.port()).unwrap_or(self.boot.node);
        SocketAddr::new(address_of(node), address.port())
    }

    /// The inverse of [`Kernel::route`] and [`Kernel::internal_address`], for the bytes of any `sockaddr`.
    fn hide_machine(&self, address: &mut [u8]) {
        let mapped = Ipv4Addr::UNSPECIFIED.to_ipv6_mapped().octets();
        let place = match from_bytes::<u16>(address).map(i32::from) {
            Some(AF_INET) => address.get_mut(4..8),
            Some(AF_INET6) if address.get(8..20) == Some(&mapped[..12]) => address.get_mut(20..24),
            _ => None,
        };
        if let Some(place) = place
            && let Some(ip) = from_bytes::<[u8; 4]>(place).map(Ipv4Addr::from)
        {
            let is_shared = self.boot.network.shares_loopback && node_at(ip.into()).is_some();
            let visible = if is_shared { Ipv4Addr::LOCALHOST } else { self.visible_address(ip) };
            place.copy_from_slice(&visible.octets());
        }
    }

    /// Parses a destination. The wildcard address means this machine.
    pub(crate) fn decode_peer(
        &self,
        family: i32,
        bytes: &[u8],
        is_udp: bool,
    ) -> CallResult<SocketAddr> {
        let mut peer = self.decode(family, bytes)?;
        if peer.ip().is_unspecified() {
            peer.set_ip(loopback(peer.is_ipv6()));
        }
        Ok(self.forward(peer, is_udp).unwrap_or_else(|| self.route(peer)))
    }

    /// Writes as much of an address as fits, unless `place` is null. `length` holds the capacity.
    pub(crate) fn write_address(
        &self,
        address: &[u8],
        place: Pointer<u8>,
        length: Pointer<i32>,
    ) -> CallResult {
        if !place.is_null() {
            let mut address = address.to_vec();
            self.hide_machine(&mut address);
            let capacity = usize::try_from(self.memory.read(length)?).map_err(|_| libc::EINVAL)?;
            self.memory.write_bytes(place, &address[..address.len().min(capacity)])?;
            self.memory.write(length, address.len() as i32)?;
        }
        Ok(())
    }
}
