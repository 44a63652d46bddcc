//! The ports that belong to each machine. If all machines [share a loopback](crate::BootNetwork::shares_loopback),
//! a port decides which of them gets a packet.

use std::ops::Range;

/// The number of machines that have ports of their own.
pub const PORT_OWNERS: u8 = 17;

/// Consecutive ranges of ports, one for each machine.
#[derive(Clone, Copy)]
pub(crate) struct PortBlock {
    first: u16,
    each: u16,
}

const SERVER_PORTS: PortBlock = PortBlock { first: 20_100, each: 100 };
pub(crate) const EPHEMERAL_PORTS: PortBlock = PortBlock { first: 32_768, each: 1_600 };
/// The ephemeral ports of [tools](crate::JobKind::Tool).
pub(crate) const TOOL_PORTS: PortBlock = PortBlock { first: 63_100, each: 128 };

impl PortBlock {
    /// The ports of a machine. Those without ports of their own get the last ones.
    pub(crate) fn of(self, node: u8) -> Range<u16> {
        let start = self.first + self.each * u16::from(node.clamp(1, PORT_OWNERS) - 1);
        start..start + self.each
    }

    pub(crate) fn owner(self, port: u16) -> Option<u8> {
        let index = u8::try_from(port.checked_sub(self.first)? / self.each).ok()?;
        (index < PORT_OWNERS).then(|| index + 1)
    }
}

/// The ports at which the servers of a machine can listen for the others: from 20100 for `n1`, from 20200
/// for `n2`, and so on.
#[must_use]
pub fn server_ports(node: u8) -> Range<u16> {
    SERVER_PORTS.of(node)
}

/// The machine to which a port of the shared loopback belongs. Other ports are private to each.
#[allow(dead_code, reason = "only the kernel routes packets, and some platforms have none")]
pub(crate) fn port_owner(port: u16) -> Option<u8> {
    [SERVER_PORTS, EPHEMERAL_PORTS, TOOL_PORTS].into_iter().find_map(|block| block.owner(port))
}
