//! Records the state of the cluster at a step `available` whose claim was missed.

use schism_core::availability::Availability;
use schism_history::id::NodeId;
use schism_history::time::Time;

/// A claim of availability that a run has missed. The run ends there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MissedClaim {
    pub claim: Availability,
    pub miss: Miss,
    /// When the nodes were healed, and when the miss began.
    pub healed_at: Time,
    pub since: Time,
    /// The nodes that were up, healthy and connected.
    pub healthy: Vec<NodeId>,
    /// The other nodes, each with words such as `was down`.
    pub away: Vec<(NodeId, String)>,
    /// The nodes that lead at the end by their own reports; `None` if no node has reported a role.
    pub leaders: Option<Vec<NodeId>>,
    /// Number of times that a node began to lead during the miss.
    pub elections: usize,
}

/// The part of the claim that was missed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Miss {
    /// None of the requests with these indices in the history has succeeded. `server` is set if that node had to take them.
    Requests { kind: RequestKind, server: Option<NodeId>, requests: Vec<usize> },
    /// At most half of the probes have succeeded at once. `last` is the last request that has failed.
    MostProbes { failed: u64, all: u64, last: Option<usize> },
    /// No run of a test command has succeeded.
    Test { name: String, runs: u64, last_failure: Option<String> },
    /// This node still leads, though it is cut off. Holds the replication group, if there is one.
    SecondLeader(NodeId, Option<&'static str>),
    /// The members that each healthy node knew at the end.
    Views(Vec<(NodeId, Vec<String>)>),
    /// Twice a node has returned, and the leader was deposed. Holds the time, the nodes and the leader of each return.
    Returns([(Time, Vec<NodeId>, NodeId); 2]),
}

impl Miss {
    /// Whether requests or tests have failed.
    pub const fn is_about_probes(&self) -> bool {
        matches!(self, Miss::Requests { .. } | Miss::MostProbes { .. } | Miss::Test { .. })
    }
}

/// The requests of a [`Miss`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RequestKind {
    FirstWrite,
    /// The same write after it has succeeded once.
    LaterWrite,
    WriteOfKey,
    Read,
}
