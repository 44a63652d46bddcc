//! The addresses of nodes, and the further addresses at which programs reach containers. Socket calls translate the
//! further ones, so packets carry only the usual addresses.

use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr};

/// The next hop of the default route. Containers reach published ports there.
pub const GATEWAY: Ipv4Addr = Ipv4Addr::new(198, 19, 0, 1);

/// The fixed addresses and the published ports that a machine knows.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Addresses {
    /// Each has the number of its node. Programs see the first address of a node in place of its usual one.
    pub fixed: Vec<(Ipv4Addr, u8)>,
    /// The ports of the [`GATEWAY`].
    pub published: Vec<PublishedPort>,
    /// Whether the machine stands for the host of the containers, whose loopback has the published ports, too.
    pub is_host: bool,
}

/// A port of the host that leads to a container.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct PublishedPort {
    /// The port of the host.
    pub port: u16,
    /// The number of the container's node.
    pub node: u8,
    /// The port in the container.
    pub target: u16,
    /// Whether it is only for UDP. The others serve UDP too, unless such a port has their number.
    pub is_udp: bool,
}

/// The address of a node, from the range that RFC 2544 reserves for tests.
#[must_use]
pub fn address_of(node: u8) -> IpAddr {
    address_after(node, 0)
}

/// The address of a node that has moved this number of times.
#[must_use]
pub fn address_after(node: u8, moves: u32) -> IpAddr {
    IpAddr::from([198, 18, moves as u8, node])
}

/// The node that has or had this address.
#[must_use]
pub fn node_at(address: IpAddr) -> Option<u8> {
    let IpAddr::V4(address) = address else { return None };
    let [198, 18, _, node @ 1..=254] = address.octets() else { return None };
    Some(node)
}
