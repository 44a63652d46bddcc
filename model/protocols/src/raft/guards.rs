//! Raft's guards: whether a node may take a step and, if not, which rule forbids it. The model for
//! exhaustive search and the check of real runs ([`conformance`](super::conformance)) share them.
//!
//! All numbers are 64 bits wide, since real runs have no bounds.

use schism_reference::internal::departures::{is_up_to_date, may_count_replicas};
use std::fmt;

use super::Role;
use schism_reference::fact::{Config, NodeSet};

/// The rule that forbids a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Guard {
    /// A leader does not become a candidate.
    LeaderDoesNotCampaign,
    /// A node becomes a candidate for the term after its own.
    NextTerm,
    /// Only a candidate of the term is elected or asks for votes.
    OnlyCandidate,
    /// Elections and commits need a majority of the voters.
    Quorum,
    /// Only the leader of the term may do this.
    OnlyLeader,
    /// A message carries its sender's current term.
    CurrentTerm,
    /// A node votes for only one candidate in a term.
    OneVote,
    /// A vote is given only to a candidate whose log is at least as new.
    UpToDateLog,
    /// A new entry goes to the end of the log and has the leader's own term.
    AppendAtEnd,
    /// Messages and reports describe the log correctly.
    LogContent,
    /// A leader commits only entries of its own term by counting replicas.
    OwnTermCommit,
    /// A node claims only what it can know about commits and other logs.
    KnownToNode,
    /// An answer needs a matching request.
    AnswersRequest,
    /// Data is durable before another node relies on it.
    DurableFirst,
    /// Only committed entries are applied.
    CommittedBeforeApplied,
    /// Entries are applied one after the other.
    ApplyOrder,
    /// Only messages that were sent are handled.
    MessageWasSent,
    /// After a restart a node has everything that was durable. Later writes may be there too, in
    /// the order in which they were made.
    DurableAfterRestart,
}

impl Guard {
    /// The rule in one sentence.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Guard::LeaderDoesNotCampaign => "a leader does not become a candidate",
            Guard::NextTerm => "a node becomes a candidate for the next term only",
            Guard::OnlyCandidate => "only a candidate of the term does this",
            Guard::Quorum => "this needs a majority of the voters",
            Guard::OnlyLeader => "only the leader of the term does this",
            Guard::CurrentTerm => "a message carries its sender's current term",
            Guard::OneVote => "a node votes once in a term",
            Guard::UpToDateLog => "a node votes only for a log that is at least as new",
            Guard::AppendAtEnd => "a leader appends entries of its own term to the end of its log",
            Guard::LogContent => "a message must match the log",
            Guard::OwnTermCommit => {
                "only entries of the leader's own term are committed by counting"
            }
            Guard::KnownToNode => "a node claims only what it can know",
            Guard::AnswersRequest => "an answer needs a matching request",
            Guard::DurableFirst => "data is durable before another node relies on it",
            Guard::CommittedBeforeApplied => "only committed entries of the log are applied",
            Guard::ApplyOrder => "entries are applied one after the other",
            Guard::MessageWasSent => "only messages that were sent can arrive",
            Guard::DurableAfterRestart => "durable data survives a restart",
        }
    }

    /// The paper and section that define the rule.
    #[must_use]
    pub const fn source(self) -> &'static str {
        match self {
            Guard::LeaderDoesNotCampaign | Guard::NextTerm | Guard::OnlyCandidate => {
                "Raft, figure 2 (candidates)"
            }
            Guard::Quorum | Guard::OneVote => "Raft, section 5.2",
            Guard::OnlyLeader | Guard::AppendAtEnd => "Raft, figure 2 (leaders) and section 5.3",
            Guard::CurrentTerm => "Raft, section 5.1",
            Guard::UpToDateLog => "Raft, section 5.4.1",
            Guard::LogContent | Guard::KnownToNode | Guard::AnswersRequest => {
                "Raft, figure 2 (AppendEntries)"
            }
            Guard::OwnTermCommit => "Raft, section 5.4.2",
            Guard::DurableFirst | Guard::DurableAfterRestart => "Raft, figure 2 (persistent state)",
            Guard::CommittedBeforeApplied | Guard::ApplyOrder => "Raft, figure 2 (all servers)",
            Guard::MessageWasSent => {
                "Raft, section 2: messages may be lost or duplicated, but not invented"
            }
        }
    }
}

impl fmt::Display for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.description())
    }
}

/// `Ok` if the step is allowed, otherwise the guard that forbids it.
pub type GuardResult = Result<(), Guard>;

#[inline]
pub(crate) const fn require(holds: bool, guard: Guard) -> GuardResult {
    if holds { Ok(()) } else { Err(guard) }
}

/// Whether a node with this role may become a candidate.
#[inline]
pub fn can_campaign(role: Role) -> GuardResult {
    require(role != Role::Leader, Guard::LeaderDoesNotCampaign)
}

/// Whether these nodes are a majority of the voters and, in a joint configuration, also of the
/// outgoing voters.
#[inline]
#[must_use]
pub const fn is_quorum(nodes: NodeSet, config: &Config) -> bool {
    const fn majority(nodes: u64, voters: u64) -> bool {
        2 * (nodes & voters).count_ones() > voters.count_ones()
    }
    majority(nodes.0, config.voters.0)
        && (config.outgoing.0 == 0 || majority(nodes.0, config.outgoing.0))
}

/// Whether a node with these votes becomes leader.
#[inline]
pub fn can_lead(role: Role, votes: NodeSet, config: &Config) -> GuardResult {
    require(role == Role::Candidate, Guard::OnlyCandidate)?;
    require(is_quorum(votes, config), Guard::Quorum)
}

/// Whether a node with this role may do what only a leader may do.
#[inline]
pub fn require_leader(role: Role) -> GuardResult {
    require(role == Role::Leader, Guard::OnlyLeader)
}

/// A node that is asked for its vote.
#[derive(Clone, Copy, Debug)]
pub struct Voter {
    /// Its term.
    pub term: u64,
    /// Whether it has voted for no other candidate in this term.
    pub can_choose: bool,
    /// Its role.
    pub role: Role,
    /// The term and index of its last entry.
    pub last_entry: (u64, u64),
}

/// Whether a node votes for a candidate of this term. `last` are the term and index of the
/// candidate's last entry.
#[inline]
pub fn can_vote(voter: &Voter, term: u64, last: (u64, u64)) -> GuardResult {
    require(term == voter.term, Guard::CurrentTerm)?;
    require(voter.can_choose && voter.role == Role::Follower, Guard::OneVote)?;
    require(is_up_to_date(last, voter.last_entry), Guard::UpToDateLog)
}

/// Whether a log accepts entries after an index at which the leader's log has the term `prev_term`.
/// `own` is the log's own term there, or `None` if it has no entry.
#[inline]
pub fn accepts_after(own: Option<u64>, prev_term: u64) -> GuardResult {
    require(own == Some(prev_term), Guard::LogContent)
}

/// Whether an entry of this term must be written, because the log has a different entry at its
/// index or none. `own` is the term of the existing entry. Without a conflict nothing is removed,
/// since the message may be an old one that arrives late.
#[inline]
#[must_use]
pub fn must_write(own: Option<u64>, term: u64) -> bool {
    own != Some(term)
}

/// The index up to which a node may consider its log committed after it accepted `count` entries
/// after `prev`. `commit` is the leader's commit index.
#[inline]
#[must_use]
pub fn committed_after_append(prev: u64, count: u64, commit: u64) -> u64 {
    if commit < prev + count { commit } else { prev + count }
}

/// Whether a leader of term `term` may commit an entry of term `of` that `holders` have.
#[inline]
pub fn can_commit(term: u64, of: u64, holders: NodeSet, config: &Config) -> GuardResult {
    require(is_quorum(holders, config), Guard::Quorum)?;
    require(may_count_replicas(term, of), Guard::OwnTermCommit)
}
