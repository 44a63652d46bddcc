//! The types through which a check sees a Raft node: its configuration, its timers and its view.

use schism::{NodeId, Role};
use std::fmt;
use std::time::Duration;

/// Configuration of a Raft node, the same on every node of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Config {
    /// Whether a node holds a pre-vote before it starts an election (Raft thesis 9.6).
    pub pre_vote: bool,
    /// Whether a leader that has lost contact with a quorum steps down.
    pub check_quorum: bool,
    /// Whether a leader answers reads within its lease, relying on its clock instead of asking a
    /// quorum (Raft thesis 6.4.1). Requires `check_quorum`. Such a cluster isn't claimed to survive
    /// clocks that drift.
    pub lease_reads: bool,
    /// Length of a tick, the unit of the timeouts below.
    pub tick: Duration,
    /// The shortest election timeout in ticks; the longest is just below twice as much.
    pub election_ticks: u32,
    /// Time between two heartbeats, in ticks.
    pub heartbeat_ticks: u32,
    /// If set, only this number of nodes (those with the lowest ids) vote at first, and the
    /// membership can change while the cluster runs. `None` means that all nodes vote, always.
    pub initial_voters: Option<u32>,
    /// Number of applied entries after which a node takes a snapshot and compacts its log; `None`
    /// to keep the whole log.
    pub snapshot_every: Option<u64>,
    /// If set, writes are asynchronous: each sync begins after a random delay of at most this time,
    /// and the node handles other events meanwhile. `None` means that it waits for each sync.
    pub max_sync_delay: Option<Duration>,
    /// Whether the library's limits are so low that runs reach all of them: the size of messages,
    /// the number of messages in flight, the size of uncommitted entries, and the size of entries
    /// applied at once. Appends are then sent in batches, and followers learn of a commit from the
    /// next message.
    pub low_limits: bool,
    /// If set, a leader handles events for this long before it writes and sends their results together.
    pub batch_time: Option<Duration>,
    /// Whether a node is woken for every tick, instead of only for those at which it acts. This is
    /// slower and makes no difference to the library. It does to crash points and noise, because
    /// they count events.
    pub every_tick: bool,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            pre_vote: true,
            check_quorum: true,
            lease_reads: false,
            tick: Duration::from_millis(10),
            election_ticks: 10,
            heartbeat_ticks: 2,
            initial_voters: None,
            snapshot_every: None,
            max_sync_delay: None,
            low_limits: false,
            batch_time: None,
            every_tick: false,
        }
    }
}

impl Config {
    /// Whether the state machine may lag far behind the committed log. Such a configuration is
    /// claimed to survive `stall-apply`.
    #[must_use]
    pub const fn may_lag(&self) -> bool {
        self.low_limits || self.max_sync_delay.is_some()
    }
}

/// Timers that a node sets.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Timer {
    /// The next tick at which the library acts.
    Tick,
    /// Unconfirmed reads are due for a retry.
    Reads,
    /// Written data is due for a sync.
    Sync,
    /// The state machine continues after a stall.
    Apply,
    /// The results of a batch of events are due.
    Batch,
}

/// The view of a Raft node.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Status {
    /// The node's id.
    pub id: NodeId,
    /// Its current term, which may not be durable yet.
    pub term: u64,
    /// Its role.
    pub role: Role,
    /// The node it voted for in its current term.
    pub vote: Option<NodeId>,
    /// The node it considers the leader of its current term.
    pub leader: Option<NodeId>,
    /// Index up to which it knows the log to be committed.
    pub commit: u64,
    /// Index up to which its state machine has applied the log.
    pub applied: u64,
    /// Index of the last entry in its log, which may not be durable yet.
    pub last_index: u64,
    /// Number of client requests that it has not answered yet.
    pub pending: usize,
}

impl Status {
    /// Whether the node considers itself the leader.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.role.leads()
    }
}

impl fmt::Debug for Status {
    /// Formats like `leader of t2, voted for n1, committed 3, applied 3, log to 3`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of t{}", self.role.name, self.role.term)?;
        if self.term != self.role.term {
            write!(f, " in t{}", self.term)?;
        }
        if let Some(vote) = self.vote {
            write!(f, ", voted for {vote}")?;
        }
        match self.leader {
            Some(leader) if leader != self.id => write!(f, ", follows {leader}")?,
            Some(_) => {}
            None => f.write_str(", knows no leader")?,
        }
        let Status { commit, applied, last_index, pending, .. } = self;
        write!(f, ", committed {commit}, applied {applied}, log to {last_index}")?;
        if *pending > 0 { write!(f, ", {pending} requests wait") } else { Ok(()) }
    }
}

/// Converts the node id of a library that counts in `u64` and uses 0 for "none".
pub(crate) fn node_id(id: u64) -> Option<NodeId> {
    (id != 0).then(|| NodeId::from(id))
}
