//! The safety rules of replication, and the description of a fact that breaks one.
//!
//! Most rules hold for every protocol, and [`Protocol::has_clause`](crate::Protocol::has_clause) names
//! the others. Nothing here is formatted, since almost no run has a refusal: `judge::replication`
//! writes the sentences.

use crate::fact::{Config, Entry, FactRecord, NodeSet, Quorums};
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_history::verdict::Failure;

/// A safety rule of replication.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Clause {
    /// At most one leader is elected in a term (Election Safety).
    OneLeader,
    /// A node's term only grows, even after a restart.
    TermNeverGoesBack,
    /// A node never changes its vote within a term, even after a restart.
    VoteNeverChanges,
    /// A leader never changes entries in its own log (Leader Append-Only).
    LeaderOnlyAppends,
    /// Logs that share an entry are equal up to that entry (Log Matching).
    LogsMatch,
    /// A leader has all entries that were committed in earlier terms (Leader Completeness).
    LeaderIsComplete,
    /// A commit needs a majority of voters that made the entry durable.
    CommitNeedsQuorum,
    /// A node never loses a committed entry that it made durable.
    DurableEntriesStay,
    /// The commit index only grows while a node runs.
    CommitNeverGoesBack,
    /// A node applies no entry beyond its commit index.
    OnlyCommittedIsApplied,
    /// A node applies every entry once, in log order.
    AppliedInOrder,
    /// Nodes never commit or apply different entries at the same index (State Machine Safety).
    OneEntryAtAnIndex,
    /// A client's request is executed at one index only.
    ExecutedOnce,
    /// Every write that was acknowledged to a client is applied.
    NoAcknowledgedWriteIsLost,
    /// A leader needs the votes of a majority.
    ElectionNeedsQuorum,
    /// Nodes that applied the same entries use the same configuration.
    OneConfiguration,
    /// Quorums of consecutive configurations always share a node.
    QuorumsIntersect,
    /// A snapshot contains exactly the entries that were applied up to its index.
    SnapshotIsApplied,
    /// The terms of the entries in a log never fall.
    TermsNeverFall,
    /// A follower has stored each entry that its leader counts for it.
    MatchedIsStored,
    /// A node accepts no value in an epoch below its promise.
    PromiseIsKept,
    /// Only one value is accepted for a slot in an epoch.
    OneValueInAnEpoch,
    /// Each later epoch proposes the value that was chosen for a slot.
    ChosenValueStays,
    /// Each in-sync replica has all committed entries.
    InSyncIsComplete,
    /// A lease has one owner at a time, and a token has one owner.
    OneOwner,
    /// A store accepts no write with an older fencing token than it has seen.
    NoOldToken,
}

impl Clause {
    /// All clauses, in a fixed order: protocol models pack a clause as its position here.
    pub const ALL: [Clause; 26] = [
        Clause::OneLeader,
        Clause::TermNeverGoesBack,
        Clause::VoteNeverChanges,
        Clause::LeaderOnlyAppends,
        Clause::LogsMatch,
        Clause::LeaderIsComplete,
        Clause::CommitNeedsQuorum,
        Clause::DurableEntriesStay,
        Clause::CommitNeverGoesBack,
        Clause::OnlyCommittedIsApplied,
        Clause::AppliedInOrder,
        Clause::OneEntryAtAnIndex,
        Clause::ExecutedOnce,
        Clause::NoAcknowledgedWriteIsLost,
        Clause::ElectionNeedsQuorum,
        Clause::OneConfiguration,
        Clause::QuorumsIntersect,
        Clause::SnapshotIsApplied,
        Clause::TermsNeverFall,
        Clause::MatchedIsStored,
        Clause::PromiseIsKept,
        Clause::OneValueInAnEpoch,
        Clause::ChosenValueStays,
        Clause::InSyncIsComplete,
        Clause::OneOwner,
        Clause::NoOldToken,
    ];

    /// The short name that reports print, as in `reference: one leader in a term`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.definition().0
    }

    /// The clause with this [name](Clause::name).
    ///
    /// # Errors
    /// There is none. The text lists all names.
    pub fn named(name: &str) -> Result<Clause, String> {
        let bare = name.trim().trim_start_matches("reference: ");
        Clause::ALL.into_iter().find(|clause| clause.name() == bare).ok_or_else(|| {
            let names = Clause::ALL.map(Clause::name).join("`, `");
            format!("the reference model has no clause `{name}`; it has `{names}`")
        })
    }

    /// The broken clause, if the failure is one of the reference model.
    pub fn of_failure(failure: &Failure) -> Option<Clause> {
        Clause::named(failure.wide_clause()).ok().filter(|_| failure.property == "reference")
    }

    /// The rule in one sentence.
    #[must_use]
    pub const fn statement(self) -> &'static str {
        self.definition().1
    }

    /// The paper and section that define the rule.
    #[must_use]
    pub const fn source(self) -> &'static str {
        self.definition().2
    }

    const fn definition(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Clause::OneLeader => (
                "one leader in a term",
                "At most one node is ever elected leader of a term.",
                "Raft, figure 3 (Election Safety) and section 5.2",
            ),
            Clause::TermNeverGoesBack => (
                "a term never goes back",
                "A node's term never goes back, even after a restart.",
                "Raft, figure 2 (persistent state) and section 5.1",
            ),
            Clause::VoteNeverChanges => (
                "a vote never changes",
                "A vote given in a term is never changed or forgotten, even after a restart.",
                "Raft, figure 2 (persistent state) and section 5.2",
            ),
            Clause::LeaderOnlyAppends => (
                "a leader only appends",
                "A leader never overwrites or deletes entries of its log; it only appends.",
                "Raft, figure 3 (Leader Append-Only) and section 5.3",
            ),
            Clause::LogsMatch => (
                "logs match",
                "If two logs have the same term at an index, they are identical up to that index. \
                 A log skips no index.",
                "Raft, figure 3 (Log Matching) and section 5.3",
            ),
            Clause::LeaderIsComplete => (
                "a leader holds what is committed",
                "The leader of a term holds every entry that was committed in an earlier term.",
                "Raft, figure 3 (Leader Completeness) and section 5.4",
            ),
            Clause::CommitNeedsQuorum => (
                "a commit needs a quorum",
                "An entry is committed only after a quorum of the voters made it durable.",
                "Raft, sections 5.3 and 5.4.2",
            ),
            Clause::DurableEntriesStay => (
                "durable entries stay",
                "A node keeps each committed entry that it made durable, and each value that it \
                 accepted in its current epoch, even after a restart.",
                "Raft, figure 2 (persistent state) and section 5.4.3",
            ),
            Clause::CommitNeverGoesBack => (
                "the commit index never goes back",
                "While a node runs, its commit index never goes back.",
                "Raft, figure 2 (volatile state)",
            ),
            Clause::OnlyCommittedIsApplied => (
                "only what is committed is applied",
                "A node applies an entry only after it knows that it is committed.",
                "Raft, figure 2 (rules for all servers) and section 5.3",
            ),
            Clause::AppliedInOrder => (
                "applied in order",
                "A node applies the entries of the log one after the other, and each of them once.",
                "Raft, figure 2 (rules for all servers) and section 5.4.3",
            ),
            Clause::OneEntryAtAnIndex => (
                "one entry at one index",
                "No two nodes ever commit or apply different entries at the same index.",
                "Raft, figure 3 (State Machine Safety) and section 5.4.3",
            ),
            _ => self.other_definition(),
        }
    }

    /// Continues [`Clause::definition`] with the other clauses.
    const fn other_definition(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Clause::ExecutedOnce => (
                "executed once",
                "A request takes effect at one index only, however often it was proposed.",
                "Raft thesis (Ongaro 2014), section 6.3",
            ),
            Clause::NoAcknowledgedWriteIsLost => (
                "no acknowledged write is lost",
                "A write that was acknowledged to a client is applied.",
                "Raft thesis (Ongaro 2014), section 6.3; Raft, section 5.3",
            ),
            Clause::ElectionNeedsQuorum => (
                "an election needs a quorum",
                "A leader must be elected by a quorum of the voters.",
                "Raft, section 5.2; Raft thesis (Ongaro 2014), sections 4.1 and 4.3",
            ),
            Clause::OneConfiguration => (
                "one configuration at an index",
                "No two nodes that applied the same log entries use different configurations.",
                "Raft thesis (Ongaro 2014), section 4.1",
            ),
            Clause::QuorumsIntersect => (
                "quorums intersect",
                "Every quorum that elects has a node in common with every quorum that commits, also \
                 across a change.",
                "Howard et al., Flexible Paxos, 2016; Raft thesis (Ongaro 2014), sections 4.1 and 4.3",
            ),
            Clause::TermsNeverFall => (
                "terms in a log never fall",
                "No entry of a log has a lower term than the entry before it.",
                "Raft, section 5.3; `MonoLogInv` in the TLA+ specification of CCF",
            ),
            Clause::MatchedIsStored => (
                "a leader counts only stored entries",
                "A leader counts an entry for a follower only after that follower made it durable.",
                "Raft, figure 2 (`matchIndex`)",
            ),
            Clause::SnapshotIsApplied => (
                "a snapshot holds what was applied",
                "Snapshots at the same index are equal, and contain only applied entries.",
                "Raft, section 7; Raft thesis (Ongaro 2014), section 5.1",
            ),
            _ => self.definition_without_raft(),
        }
    }

    /// Continues [`Clause::other_definition`] with the clauses that Raft does not need.
    const fn definition_without_raft(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Clause::PromiseIsKept => (
                "a promise is kept",
                "A node accepts no value in an earlier epoch than it has promised.",
                "`VoteFor` in Lamport's `Voting.tla`",
            ),
            Clause::OneValueInAnEpoch => (
                "one value in an epoch",
                "All nodes that accept a value for a slot in one epoch accept the same value.",
                "`OneValuePerBallot` in Lamport's `Voting.tla`",
            ),
            Clause::ChosenValueStays => (
                "a chosen value stays chosen",
                "Once a value is chosen for a slot, no later epoch proposes another one.",
                "`VotesSafe` in Lamport's `Voting.tla`",
            ),
            Clause::InSyncIsComplete => (
                "in-sync replicas hold what is committed",
                "Each member of the in-sync set holds every committed entry.",
                "`LeaderCandidateCompletenessProperty` in Vanlightly's specification of Kafka",
            ),
            Clause::OneOwner => (
                "one owner at a time",
                "No two nodes rely on a lease at the same time, and each later owner has a higher token.",
                "Gray and Cheriton, Leases, 1989; Burrows, Chubby, 2006, section 2.4",
            ),
            _ => (
                "no effect under an old token",
                "A store accepts no write with an older fencing token than one that it has seen.",
                "Burrows, Chubby, 2006, section 2.4 (sequencers)",
            ),
        }
    }
}

impl std::fmt::Display for Clause {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// A fact that contradicts facts reported earlier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Refusal {
    /// The broken clause.
    pub clause: Clause,
    /// The refused fact.
    pub record: FactRecord,
    /// The earlier facts or rules that the fact contradicts.
    pub contradiction: Contradiction,
}

/// The result of processing one fact.
pub(crate) type CheckResult = Result<(), Box<Refusal>>;

/// The clauses that are switched off.
#[derive(Clone, Copy, Default, Debug)]
pub struct SkippedClauses(u32);

impl SkippedClauses {
    /// Leaves only this clause on.
    pub const fn all_but(clause: Clause) -> SkippedClauses {
        SkippedClauses(!(1 << clause as u32))
    }

    /// Every clause is off.
    pub const ALL: SkippedClauses = SkippedClauses(u32::MAX);

    /// Switches off a clause, and those that depend on it.
    pub const fn insert(&mut self, clause: Clause) {
        self.0 |= 1 << clause as u32;
        // A protocol that agrees on each index separately orders its terms in no way.
        if matches!(clause, Clause::LogsMatch) {
            self.insert(Clause::TermsNeverFall);
        }
    }

    /// The clauses that are off in either set.
    #[must_use]
    pub const fn union(self, other: SkippedClauses) -> SkippedClauses {
        SkippedClauses(self.0 | other.0)
    }

    /// Whether this clause is off.
    pub const fn contains(self, clause: Clause) -> bool {
        self.0 >> clause as u32 & 1 == 1
    }

    /// Refuses a fact, unless its clause is off. The caller then goes on and records the fact.
    #[cold]
    pub(crate) fn refuse(
        self,
        clause: Clause,
        record: &FactRecord,
        contradiction: Contradiction,
    ) -> CheckResult {
        if self.contains(clause) {
            return Ok(());
        }
        Err(Box::new(Refusal { clause, record: *record, contradiction }))
    }
}

/// The other side of a contradiction: what was known before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Contradiction {
    /// Another node was elected in the same term.
    Leader {
        /// The other leader.
        node: NodeId,
        /// Virtual time at which it reported its election.
        time: Time,
    },
    /// The same node was in a higher term before.
    Term {
        /// The higher term.
        term: u64,
        /// Virtual time at which the node first reported that term.
        time: Time,
        /// Whether the node has restarted since.
        restarted: bool,
    },
    /// The same node voted for somebody else in the same term.
    Vote {
        /// The candidate that got the vote.
        vote: NodeId,
        /// Virtual time at which the vote was reported.
        time: Time,
        /// Whether the node has restarted since.
        restarted: bool,
    },
    /// The node's own log, which it must not change while it is leader.
    Log {
        /// The term in which the node is leader.
        leads: u64,
        /// The index of the last entry of its log.
        last: u64,
        /// The entry that it replaced; `None` if that is unknown.
        entry: Option<Entry>,
    },
    /// A different entry with the same index and term.
    Durable {
        /// The other entry.
        entry: Entry,
        /// The first node that reported it durable.
        node: NodeId,
        /// Virtual time of that report.
        time: Time,
    },
    /// Another log has the same entry, but a different one before it.
    Predecessor {
        /// The index at which the two logs differ.
        index: u64,
        /// The entry at that index in the log of the reporting node.
        own_entry: Entry,
        /// The entry at that index in the other log.
        other: Entry,
        /// The node that the other log belongs to.
        node: NodeId,
        /// Virtual time at which the other node reported the entry that both logs share.
        time: Time,
    },
    /// An entry that was reported committed.
    Committed {
        /// The index of the entry.
        index: u64,
        /// The entry; `None` if it is unknown.
        entry: Option<Entry>,
        /// The first node that reported it committed.
        node: NodeId,
        /// Virtual time of that report.
        time: Time,
        /// The entry at that index in the reporting node's log; `None` if there is none, or if it
        /// is unknown.
        own_entry: Option<Entry>,
        /// The index at which the reporting node's log ends.
        last: u64,
    },
    /// Too few nodes made the entry durable.
    Quorum {
        /// The entry; `None` if it is unknown.
        entry: Option<Entry>,
        /// The nodes that may have the entry, including those that don't report their logs: bit 0
        /// is n1.
        holders: u64,
        /// Number of nodes that a majority needs.
        needed: u32,
    },
    /// An entry that was applied: a different one at the same index, or one with the same request
    /// at another index.
    Applied {
        /// The index at which it was applied.
        index: u64,
        /// The entry that was applied.
        entry: Entry,
        /// The first node that reported it applied.
        node: NodeId,
        /// Virtual time of that report.
        time: Time,
    },
    /// Too few voters of a configuration voted for the leader, or made the entry durable.
    Voters {
        /// The entry; `None` for an election, or if the entry is unknown.
        entry: Option<Entry>,
        /// The nodes that may have done so, including those that don't report it: bit 0 is n1.
        holders: u64,
        /// The log index of the configuration.
        index: u64,
        /// The configuration whose majority is needed.
        config: Config,
    },
    /// A conflicting configuration.
    Configuration {
        /// The log index of the configuration.
        index: u64,
        /// The configuration.
        config: Config,
        /// The first node that reported it, and when; `None` if it is the reporting node's own
        /// previous configuration.
        first: Option<(NodeId, Time)>,
    },
    /// A different snapshot up to the same index.
    Snapshot {
        /// The term of the last entry in the snapshot.
        term: u64,
        /// The digest of the snapshot's state.
        digest: u64,
        /// The first node that reported the snapshot.
        node: NodeId,
        /// Virtual time of that report.
        time: Time,
    },
    /// The entry before the new one in the node's own log.
    Below(Entry),
    /// The follower has never reported the leader's entry.
    Unstored {
        /// The leader's entry; `None` if it is not durable on any node.
        entry: Option<Entry>,
        /// The follower's entry at that index, if it has one.
        own_entry: Option<Entry>,
        /// The index at which the follower's log ends.
        last: u64,
    },
    /// The node's own earlier commit index or applied index.
    Index(u64),
    /// The request is missing from everything that was applied up to this index.
    MissingRequest(u64),
    /// A node has passed the index without applying it.
    Gap {
        /// That node.
        node: NodeId,
        /// Virtual time at which it reported a later entry or a snapshot.
        time: Time,
    },
    /// A value that a node has accepted.
    Accepted {
        /// Its slot.
        slot: u64,
        /// The epoch as a term, and the value as a digest.
        entry: Entry,
        /// The node that accepted it.
        node: NodeId,
        /// Virtual time of that report.
        time: Time,
    },
    /// The value that is chosen for a slot.
    Chosen {
        /// The slot.
        slot: u64,
        /// Digest of the value.
        value: u64,
        /// It was chosen in this epoch or an earlier one; [`Entry::UNKNOWN`] if the facts do not say.
        epoch: u64,
        /// The quorum that accepted it in that epoch: bit 0 is n1. It is 0 if `node` reported it as chosen.
        acceptors: u64,
        /// The node whose report first showed that it is chosen.
        node: NodeId,
        /// Virtual time of that report.
        time: Time,
    },
    /// Fewer voters than the reported size of a quorum have promised the epoch, or hold the value.
    TooFew {
        /// The voters that may have done so: bit 0 is n1.
        holders: u64,
        /// All voters.
        voters: NodeSet,
        /// The size of a quorum.
        needed: u32,
    },
    /// Quorums that need not intersect the reported ones. They may be those themselves.
    Disjoint {
        /// The other quorums.
        quorums: Quorums,
        /// The first node that reported them, and when; `None` if they are the reporting node's own.
        first: Option<(NodeId, Time)>,
    },
    /// Voters that all need an entry have never stored it.
    Lacking {
        /// The index of the entry; 0 if it is that of the refused fact.
        index: u64,
        /// The entry; `None` if it is unknown.
        entry: Option<Entry>,
        /// The voters without it: bit 0 is n1.
        nodes: u64,
        /// The in-sync set or the chain.
        config: Config,
    },
    /// Another owner of the resource.
    Owner {
        /// That node.
        node: NodeId,
        /// Its fencing token.
        token: Option<u64>,
        /// Virtual time at which its lease ends.
        until: Option<Time>,
        /// Virtual time of its report.
        time: Time,
    },
}
