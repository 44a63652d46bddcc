//! Facts that a node reports about itself, so that the reference model can check them.
//!
//! Report a fact about durable state after the sync that made it durable, and before the message that lets another
//! node rely on it. If one event makes several facts true, report them in the order of [`Fact`]'s variants. Each
//! incarnation of a node begins with [`Fact::Booted`] if it keeps a log, and with [`Fact::Recovering`] if it accepts
//! single slots. Members of a gossip group report [`Fact::Member`] instead.

use crate::protocol::Protocol;
use schism_history::id::{NodeId, RequestId};
use schism_history::time::Time;
use std::fmt;

mod membership;
mod program;

pub use membership::{MemberFact, MemberStatus};
pub use program::come_from_programs;
pub use program::{Accuracy, FactLine};
pub use program::{Definition, Field, ReportedFact, are_exact, is_key};

/// One thing that a node did or became. In Schism's simulator, a node reports it with
/// `Io::record_fact`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Fact {
    /// The node started. This is the first fact of each incarnation; report it again if a snapshot
    /// from another node replaces the state.
    ///
    /// The log is what the disk kept: entries above `log_last` are gone. Report the entries up to
    /// there next, as [`Fact::Appended`]; if the node does not, the contents of its log count as
    /// unknown.
    Booted {
        /// Index of the last entry that the restored state machine contains; 0 for none.
        applied: u64,
        /// Index of the last entry in the log, or of the last compacted entry if the log is empty;
        /// 0 if there never was one.
        log_last: u64,
    },
    /// The node's durable term and vote. Report it whenever either changes.
    Term {
        /// The current term. It never decreases.
        term: u64,
        /// The node that got this node's vote. It never changes within a term once it is set.
        vote: Option<NodeId>,
    },
    /// An entry is durable in the node's log, and the log now ends there: later entries are gone.
    Appended {
        /// Index of the entry, from 1.
        index: u64,
        /// The entry itself.
        entry: Entry,
    },
    /// The node became the leader of this term. It must have reported its own vote and its whole
    /// log before.
    Elected {
        /// The term that it leads.
        term: u64,
    },
    /// The node knows that the log is committed up to this index. It must have reported each entry
    /// that it replaced up to there. A leader may report a commit before the entry is durable on
    /// its own disk.
    Committed {
        /// Index of the last committed entry.
        index: u64,
    },
    /// The node's state machine applied an entry, which must equal the one in [`Fact::Appended`].
    /// Entries without a request, such as no-ops, may be left out if all nodes leave them out.
    Applied {
        /// Index of the entry.
        index: u64,
        /// The applied entry.
        entry: Entry,
        /// False only if the request had been applied before and was skipped, as for a duplicate
        /// proposal. An operation that changed nothing, such as a compare-and-set that did not
        /// match, was executed and counts as effective.
        effective: bool,
    },
    /// A client was told that its operation succeeded. The simulator records this, not the node.
    Acked {
        /// The acknowledged request.
        request: RequestId,
        /// Whether the operation was a read.
        read: bool,
    },
    /// The node uses this cluster configuration from now on, because it applied the entry at this
    /// index or a snapshot up to it. Report it at each change and after each start. If no node
    /// reports it, all initial nodes are voters for the whole run.
    ///
    /// A protocol that uses a configuration as soon as it is in the log (Raft thesis 4.1) reports
    /// it right after [`Fact::Appended`]. If another entry replaces that one, the reference model
    /// goes back to the previous configuration, which the node may also report again.
    Configured {
        /// Index of the entry that brought the configuration; 0 for the initial one.
        index: u64,
        /// The voters and learners.
        config: Config,
    },
    /// A snapshot of the state machine is durable on this node, so log entries up to its index may
    /// be deleted. The node took it itself or got it from another node.
    Snapshot {
        /// Index of the last entry that the snapshot contains.
        index: u64,
        /// Term of that entry.
        term: u64,
        /// Digest of the state, client sessions included. Equal states must have equal digests.
        digest: u64,
    },
    /// The node became a candidate for this term and votes for itself, durably or not. Report it at
    /// once, before the messages that it sends as a candidate.
    BecameCandidate {
        /// The term that it wants to lead.
        term: u64,
    },
    /// A leader appended this entry to its log, durably or not. Report it before the messages that
    /// carry the entry.
    LeaderAppended {
        /// Index of the entry.
        index: u64,
        /// The appended entry.
        entry: Entry,
    },
    /// The node is about to send a message to another node.
    Sent {
        /// The receiver.
        to: NodeId,
        /// The term in the message.
        term: u64,
        /// The content of the message.
        message: ProtocolMessage,
    },
    /// The node handled a message. Report it before the effects of the message. Do not report a
    /// message that the node ignored; it counts as lost.
    Handled {
        /// The sender.
        from: NodeId,
        /// The term in the message.
        term: u64,
        /// The content of the message.
        message: ProtocolMessage,
    },
    /// A step of the system's own protocol, for a user-written model; see `RefinementModel` in
    /// `schism-protocols`.
    Custom {
        /// Name of the step, one word.
        name: &'static str,
        /// Arguments of the step; unused ones are 0.
        values: [u64; 3],
    },
    /// A member of a gossip group reports something about itself or another member.
    Member(MemberFact),
    /// The node has received the vote of another node, so that vote was durable. This helps only if
    /// the voter's own facts are not [exact](Accuracy).
    VoteGranted {
        /// The voter.
        from: NodeId,
        /// The term of the vote.
        term: u64,
        /// Number of times that the voter had started before its latest start.
        incarnation: u32,
    },
    /// The node is a program. Schism records this before the first fact of each of its lives, and
    /// whenever the accuracy changes.
    Program {
        /// The accuracy of the facts that follow in this life.
        accuracy: Accuracy,
        /// Whether the node has got a new disk, or was removed and added again, so that nothing
        /// that it reported before still holds.
        is_replaced: bool,
    },
    /// The node has durably removed the entries after an index, and has written none in their place.
    Truncated {
        /// Index of the last entry that is left; 0 for none.
        last: u64,
    },
    /// A leader believes that the durable log of a follower equals its own up to an index (Raft's
    /// `matchIndex`). Report it whenever the index changes.
    Matched {
        /// The follower.
        follower: NodeId,
        /// Index of the last entry that the leader counts as stored there.
        index: u64,
    },
    /// A leader has appended a membership change to its log, durably or not. It is needed only if
    /// nodes report [`Fact::Configured`] when they apply a change.
    ChangeProposed {
        /// Index of the entry.
        index: u64,
    },
    /// All nodes are voters for the whole run, so the node needs the votes of a majority to lead. It
    /// is an alternative to [`Fact::Configured`], to be reported after each start.
    FixedMembers,
    /// The node's durable promise to accept nothing in an earlier epoch. It is a [`Fact::Term`] without a vote. If one
    /// sync stores promises and accepted values, report them in the order in which the node made them.
    Promised {
        /// The ballot, view or fencing token, from 1. A later one has a higher number.
        epoch: u64,
    },
    /// The node has durably accepted a value for one slot. Its other slots stay as they are.
    Accepted {
        /// The position in the sequence of commands, from 1.
        slot: u64,
        /// The epoch of the leader that asked for it.
        epoch: u64,
        /// Digest of the value, the same as in [`Fact::Chosen`] and [`Fact::Applied`].
        value: u64,
    },
    /// The node knows that a value is chosen for one slot.
    Chosen {
        /// The position in the sequence of commands, from 1.
        slot: u64,
        /// Digest of the value.
        value: u64,
    },
    /// The node has started. Next it reports each value that it still holds as [`Fact::Accepted`] or
    /// [`Fact::Chosen`], and then its [`Fact::Promised`].
    Recovering {
        /// It leaves out the slots up to this one, because a snapshot has them; 0 for none.
        after: u64,
    },
    /// The sizes of the node's quorums. Report them after each start, and before it uses new ones.
    Quorums(Quorums),
    /// The node has acquired or renewed a lease or a lock. Report each resource in a group of its own.
    Owns {
        /// The fencing token, if there is one. Each later owner gets a higher one.
        token: Option<u64>,
        /// The time on the node's own clock until which it relies on the lease; `None` if it cannot know that.
        until: Option<Time>,
    },
    /// The node no longer relies on its lease. Report it before another node can learn that. Schism also records it when
    /// the owner goes down, and when a fault changes its clock.
    Released,
    /// The protocol of the node's log. Report it first after each start. A declaration of the check overrides it.
    Protocol(Protocol),
    /// A fault has damaged the node's disk, so each later start may lack any durable state. The simulator records this,
    /// not the node.
    Damaged,
}

impl Fact {
    /// Whether this is a detail. In Schism's simulator a detail is no event, so reporting it does not
    /// change a run.
    #[inline]
    #[must_use]
    pub const fn is_detail(&self) -> bool {
        self.is_model_step()
            || matches!(
                self,
                Fact::Truncated { .. }
                    | Fact::Matched { .. }
                    | Fact::ChangeProposed { .. }
                    | Fact::FixedMembers
                    | Fact::Released
                    | Fact::Protocol(_)
                    | Fact::Damaged
            )
    }

    /// Whether only a protocol model needs this detail, so that most runs do not record it.
    #[inline]
    #[must_use]
    pub const fn is_model_step(&self) -> bool {
        matches!(
            self,
            Fact::BecameCandidate { .. }
                | Fact::LeaderAppended { .. }
                | Fact::Sent { .. }
                | Fact::Handled { .. }
                | Fact::Custom { .. }
        )
    }
}

/// A reported fact, with its node and time.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct FactRecord {
    /// Virtual time of the report.
    pub time: Time,
    /// Position in the total order of the run's events.
    pub order: u64,
    /// The node that reported it.
    pub node: NodeId,
    /// Number of times that the node had started before.
    pub incarnation: u32,
    /// The reported fact.
    pub fact: Fact,
}

impl FactRecord {
    /// Moves it to the time 0 of a new clock, which begins at the time `passed` of the old one.
    pub const fn restart_time(&mut self, passed: Time) {
        self.time = Time::ZERO;
        if let Fact::Owns { until: Some(until), .. } = &mut self.fact {
            until.0 = until.0.saturating_sub(passed.0);
        }
    }
}

/// An entry of a replicated log, reduced to what the reference model needs.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Entry {
    /// The term in which a leader created the entry.
    pub term: u64,
    /// Digest of the contents. Equal contents must have equal digests.
    pub digest: u64,
    /// The client request that the entry carries; `None` for an entry of the protocol itself.
    pub request: Option<RequestId>,
}

impl Entry {
    /// The term or the digest of an entry or a snapshot, if a program has not reported it.
    pub const UNKNOWN: u64 = u64::MAX;
}

/// The members of a cluster and their roles in elections and commits.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// The nodes that vote. A majority of them elects leaders and commits entries.
    pub voters: NodeSet,
    /// In a joint configuration, the voters of the old one, whose majority is needed as well (Raft
    /// thesis 4.3); otherwise empty.
    pub outgoing: NodeSet,
    /// The nodes that receive the log but have no vote.
    pub learners: NodeSet,
}

impl Config {
    /// Whether these nodes are a quorum: a majority of the voters and, in a joint configuration,
    /// also a majority of the old voters.
    #[must_use]
    pub const fn is_quorum(&self, nodes: NodeSet) -> bool {
        nodes.has_majority_of(self.voters)
            && (self.outgoing.is_empty() || nodes.has_majority_of(self.outgoing))
    }
}

/// The sets of nodes that elect a leader, and those that choose a value.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Quorums {
    /// The nodes that promise and accept.
    pub voters: NodeSet,
    /// Number of voters whose promises elect a leader.
    pub elect: u32,
    /// Number of voters that must accept a value.
    pub commit: u32,
}

impl Quorums {
    /// A majority of these voters elects, and a majority commits.
    #[must_use]
    pub const fn majorities(voters: NodeSet) -> Quorums {
        let size = voters.len() / 2 + 1;
        Quorums { voters, elect: size, commit: size }
    }
}

/// A set of nodes from n1 to n64, as a bit mask.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct NodeSet(
    /// Bit 0 is n1.
    pub u64,
);

impl NodeSet {
    /// Whether the node is in the set.
    #[must_use]
    pub const fn contains(self, node: NodeId) -> bool {
        node.0 >= 1 && node.0 <= 64 && self.0 >> (node.0 - 1) & 1 == 1
    }

    /// Number of nodes in the set.
    #[must_use]
    pub const fn len(self) -> u32 {
        self.0.count_ones()
    }

    /// Whether the set is empty.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether the set contains more than half of these voters.
    #[must_use]
    pub const fn has_majority_of(self, voters: NodeSet) -> bool {
        2 * (self.0 & voters.0).count_ones() > voters.len()
    }

    /// The nodes in the set, in ascending order.
    pub fn iter(self) -> impl Iterator<Item = NodeId> {
        (1..=64).map(NodeId).filter(move |node| self.contains(*node))
    }
}

impl FromIterator<NodeId> for NodeSet {
    /// Ignores nodes above n64.
    fn from_iter<T: IntoIterator<Item = NodeId>>(nodes: T) -> NodeSet {
        let bit = |node: NodeId| 1_u64.checked_shl(node.0.wrapping_sub(1)).unwrap_or(0);
        NodeSet(nodes.into_iter().fold(0, |set, node| set | bit(node)))
    }
}

/// Content of a message between the nodes of a replicated log. The term of the message is stored
/// beside it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ProtocolMessage {
    /// Asks for a vote.
    VoteRequest {
        /// Index of the last entry in the sender's log.
        last: u64,
        /// Term of that entry.
        last_term: u64,
        /// Index up to which the sender knows the log to be committed; 0 if the message does not
        /// say.
        commit: u64,
        /// Term of the entry at `commit`.
        commit_term: u64,
    },
    /// Answers a request for a vote.
    VoteResponse {
        /// Whether the vote is granted.
        granted: bool,
        /// Index up to which the sender knows the log to be committed; 0 if the message does not
        /// say.
        commit: u64,
        /// Term of the entry at `commit`.
        commit_term: u64,
    },
    /// Sends entries of the leader's log, starting right after `prev`.
    Append {
        /// Index of the entry before the first one sent.
        prev: u64,
        /// Term of the entry at `prev`.
        prev_term: u64,
        /// Number of entries sent.
        count: u64,
        /// Index up to which the receiver may treat its log as committed, once it has these
        /// entries.
        commit: u64,
    },
    /// Announces the leader and the commit index. The leader knows that the receiver's log matches
    /// its own up to there.
    Heartbeat {
        /// Index up to which the log is committed.
        commit: u64,
    },
    /// Confirms that the sender's log matches the leader's up to an index.
    AppendAccepted {
        /// The last matching index; 0 confirms nothing.
        upto: u64,
    },
    /// Rejects a [`ProtocolMessage::Append`] because the sender's log differs at `prev`.
    AppendRejected {
        /// The index before the first entry of the rejected message.
        prev: u64,
    },
    /// Sends a snapshot of the committed log up to an index.
    Snapshot {
        /// Index of the last entry that the snapshot contains.
        index: u64,
        /// Term of that entry.
        term: u64,
    },
    /// Tells the receiver that the log is committed up to an index.
    Committed {
        /// Index of the last committed entry.
        index: u64,
        /// Term of that entry.
        term: u64,
    },
    /// Carries only its term.
    TermOnly,
}

impl fmt::Display for ProtocolMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProtocolMessage::VoteRequest { last, last_term, .. } => {
                write!(f, "vote? log {last} t{last_term}")
            }
            ProtocolMessage::VoteResponse { granted: true, .. } => f.write_str("vote"),
            ProtocolMessage::VoteResponse { granted: false, .. } => f.write_str("no vote"),
            ProtocolMessage::Append { prev, prev_term, count, commit } => {
                write!(f, "append {count} after {prev} t{prev_term}, committed {commit}")
            }
            ProtocolMessage::Heartbeat { commit } => write!(f, "heartbeat, committed {commit}"),
            ProtocolMessage::AppendAccepted { upto } => write!(f, "appended {upto}"),
            ProtocolMessage::AppendRejected { prev } => write!(f, "refused after {prev}"),
            ProtocolMessage::Snapshot { index, term } => write!(f, "snapshot to {index} t{term}"),
            ProtocolMessage::Committed { index, term } => write!(f, "committed {index} t{term}"),
            ProtocolMessage::TermOnly => f.write_str("nothing"),
        }
    }
}
