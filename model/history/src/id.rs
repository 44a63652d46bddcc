//! Identifiers of nodes, clients, requests and timers. They print as small numbers with a prefix:
//! `n1`, `c0`, `c0#3`.

use std::fmt;

/// A node of the cluster, counted from 1, because 0 means "no node" in several consensus libraries.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeId(pub u32);

impl NodeId {
    /// The node's index in a list of all nodes, from 0.
    #[inline]
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize - 1
    }

    /// The node at this index in a list of all nodes.
    #[inline]
    #[must_use]
    pub const fn from_index(index: usize) -> NodeId {
        NodeId(index as u32 + 1)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl From<u32> for NodeId {
    fn from(n: u32) -> NodeId {
        NodeId(n)
    }
}

impl From<u64> for NodeId {
    /// Converts the `u64` ids that many libraries use. A value that does not fit becomes
    /// `u32::MAX`, which no node has.
    fn from(n: u64) -> NodeId {
        NodeId(u32::try_from(n).unwrap_or(u32::MAX))
    }
}

impl From<NodeId> for u64 {
    fn from(id: NodeId) -> u64 {
        u64::from(id.0)
    }
}

/// A client, counted from 0. Clients are not part of the network between nodes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClientId(pub u32);

impl ClientId {
    /// The checker itself. It sends reads and writes of its own after all faults have ended (in the
    /// quiesce phase).
    pub const PROBE: ClientId = ClientId(u32::MAX);
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == ClientId::PROBE { f.write_str("probe") } else { write!(f, "c{}", self.0) }
    }
}

/// Identifies a request by its client and a count. A node can use it to recognise a repeated
/// request, like the session number of a real client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct RequestId {
    /// The client that sent the request.
    pub client: ClientId,
    /// The number of requests that this client had sent before.
    pub number: u32,
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.client, self.number)
    }
}

/// A running timer of a node; see `Io::cancel`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct TimerId(pub u32);

/// Identifies a sync that was started with `Disk::sync_later`.
/// `Event::Synced` returns it once the data is durable.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SyncToken(pub u64);

impl From<u64> for RequestId {
    /// Inverse of the conversion to `u64`, for a store that identifies requests by a number.
    fn from(n: u64) -> RequestId {
        RequestId { client: ClientId((n >> 32) as u32), number: n as u32 }
    }
}

impl From<RequestId> for u64 {
    fn from(id: RequestId) -> u64 {
        u64::from(id.client.0) << 32 | u64::from(id.number)
    }
}
