//! The reference model of replication: logs, single slots and leases, which share promises, quorums and chosen values.
//!
//! Facts come in one at a time, in the order of the run. Each is accepted, or refused with the
//! [`Clause`] that it breaks and data about both sides of the contradiction. Only reported facts
//! are judged: a clause is not checked if nodes don't report the facts that it needs, and missing
//! facts never lead to a refusal. A correct system therefore always passes.
//!
//! A run reports hundreds of facts, and many thousands of runs are judged. So accepting a fact only
//! changes a few flat lists and formats nothing.

pub(crate) mod checker_state;
mod commit;
mod configuration;
mod damage;
pub mod departures;
pub mod entry_content;
mod gaps;
mod matched;
mod node_log;
mod owners;
mod persistent;
mod programs;
mod quorums;
mod slots;
pub(crate) mod timeline;

#[cfg(test)]
mod tests;

use super::clause::{CheckResult, Clause, Contradiction, Refusal, SkippedClauses};
use crate::fact::{Entry, Fact, FactRecord, NodeSet, Quorums};
use crate::protocol::Protocol;
pub use commit::has_room_for;
use commit::{AppliedEntry, CommittedEntry, Requests, SnapshotRecord};
use configuration::{ConfigUsage, Configurations};
use node_log::{EntryId, EntryTable, NodeLog};
use persistent::{GrowableList, ListKind, VecLists};
use programs::ProgramRecord;
use schism_history::id::NodeId;
use schism_history::time::Time;

/// Facts with a higher index are ignored, so that a made-up index cannot fill the memory.
pub const INDEX_MAX: u64 = 1 << 20;

/// The reference model for judging a run, with lists that are changed in place.
pub type FastLogChecker = LogChecker<VecLists>;

/// The reference model with lists that are cheap to clone, for keeping the state after every fact.
#[cfg(feature = "explorer")]
pub type PersistentLogChecker = LogChecker<persistent::PersistentLists>;
/// Without the feature `explorer`, each state is a full copy. That needs no further dependency, and
/// only the listing of a single run uses it.
#[cfg(not(feature = "explorer"))]
pub type PersistentLogChecker = LogChecker<VecLists>;

/// The reference model of one replication group. Use it as [`FastLogChecker`].
///
/// It takes the facts of a run one at a time, and refuses the first one that breaks a [`Clause`]. `K` chooses the
/// type of its lists.
#[derive(Clone, Debug)]
pub struct LogChecker<K: ListKind> {
    /// The state that each node has reported.
    pub nodes: K::List<NodeRecord<K>>,
    /// The leader of each term, ordered by term.
    leaders: K::List<Leader>,
    /// Every entry that a node has reported.
    pub entries: EntryTable<K>,
    /// The committed entries, by index.
    pub committed: K::List<CommittedEntry>,
    /// The first report of each applied entry, by index.
    pub(crate) applied: K::List<Option<AppliedEntry>>,
    /// The highest index that a node's state machine contained when the node started.
    pub(crate) highest_restored_index: u64,
    pub(crate) requests: Requests<K>,
    pub(crate) configs: Configurations<K>,
    /// All reported snapshots, ordered by index.
    pub(crate) snapshots: K::List<SnapshotRecord>,
    /// One for each node; empty unless programs report facts.
    programs: K::List<ProgramRecord>,
    /// The nodes that vote until a configuration is reported, unless all do.
    first_voters: Option<NodeSet>,
    /// Whether a node has reported [`Fact::FixedMembers`].
    has_fixed_members: bool,
    /// The nodes that have no part in this log.
    outsiders: NodeSet,
    gaps: K::List<gaps::Gap>,
    /// The chosen values, by slot. A log has them in `committed`.
    chosen: K::List<Option<slots::Choice>>,
    quorums: quorums::ReportedQuorums<K>,
    owners: owners::Owners<K>,
    protocol: Option<Protocol>,
    /// Whether nodes agree on each slot separately, so that their entries form no logs.
    is_by_slot: bool,
    skipped: SkippedClauses,
}

#[derive(Clone, Copy, Debug)]
struct Leader {
    term: u64,
    node: NodeId,
    time: Time,
}

impl<K: ListKind> LogChecker<K> {
    /// Creates a cluster of `nodes` nodes that have reported nothing. All of them vote until a
    /// configuration is reported.
    #[must_use]
    pub fn new(nodes: u32) -> LogChecker<K> {
        let mut members = K::List::default();
        members.grow_to(nodes as usize, &NodeRecord::new());
        LogChecker {
            nodes: members,
            leaders: K::List::default(),
            entries: EntryTable::default(),
            committed: K::List::default(),
            applied: K::List::default(),
            highest_restored_index: 0,
            requests: Requests::default(),
            configs: Configurations::default(),
            snapshots: K::List::default(),
            programs: K::List::default(),
            first_voters: None,
            has_fixed_members: false,
            outsiders: NodeSet::default(),
            gaps: K::List::default(),
            chosen: K::List::default(),
            quorums: quorums::ReportedQuorums::default(),
            owners: owners::Owners::default(),
            protocol: None,
            is_by_slot: false,
            skipped: SkippedClauses::default(),
        }
    }

    /// Accepts the facts that break only these clauses.
    pub fn without(self, skipped: SkippedClauses) -> LogChecker<K> {
        LogChecker { skipped: skipped.union(self.skipped), ..self }
    }

    /// Declares the protocol, unless it is `None`. The first declaration counts, which may also be a
    /// [`Fact::Protocol`]. Without one, a log is held to the clauses of Raft.
    #[must_use]
    pub fn with_protocol(mut self, protocol: Option<Protocol>) -> LogChecker<K> {
        protocol.into_iter().for_each(|protocol| self.declare(protocol));
        self
    }

    /// The protocol that was declared.
    #[must_use]
    pub const fn protocol(&self) -> Option<Protocol> {
        self.protocol
    }

    fn declare(&mut self, protocol: Protocol) {
        if self.protocol.is_some() {
            return;
        }
        self.protocol = Some(protocol);
        let others = Clause::ALL.into_iter().filter(|clause| !protocol.has_clause(*clause));
        others.for_each(|clause| self.skipped.insert(clause));
        if protocol.has_holes() {
            self.use_slots();
        }
    }

    /// Like [`LogChecker::new`], for the log of a replication group. The `outsiders` never were in the group.
    pub fn of_group(
        nodes: u32,
        first_voters: Option<NodeSet>,
        outsiders: NodeSet,
    ) -> LogChecker<K> {
        LogChecker { first_voters, outsiders, ..LogChecker::new(nodes) }
    }

    /// The indices of the nodes that may have a part in this log.
    fn replicas(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|node| !self.outsiders.contains(NodeId::from_index(*node)))
    }

    /// Checks the next fact of the run and records it.
    ///
    /// # Errors
    /// The [`Refusal`] names the broken clause. The state must not be used after that.
    pub fn check_fact(&mut self, record: &FactRecord) -> Result<(), Box<Refusal>> {
        if let Fact::Acked { request, read } = record.fact {
            if !read {
                self.requests.record_ack(request, record);
            }
            return Ok(());
        }
        // Nodes that were not in the cluster at the start have no vote and are ignored.
        let node = record.node.0.wrapping_sub(1) as usize;
        if node >= self.nodes.len() {
            return Ok(());
        }
        if matches!(record.fact, Fact::Damaged) {
            self.nodes[node].damage.get_or_insert_default();
        } else if self.nodes[node].incarnation != record.incarnation {
            self.restart_node(node, record.incarnation);
            self.excuse_losses(node);
        }
        match record.fact {
            Fact::Booted { applied, log_last } => self.check_start(node, record, applied, log_last),
            Fact::Term { term, vote } => self.check_term(node, record, term, vote),
            Fact::Elected { term } => self.check_election(node, record, term),
            Fact::Appended { index, .. }
            | Fact::Committed { index }
            | Fact::Applied { index, .. }
            | Fact::Accepted { slot: index, .. }
            | Fact::Chosen { slot: index, .. }
                if index == 0 || index > INDEX_MAX =>
            {
                Ok(())
            }
            Fact::Appended { index, entry } if self.is_by_slot && !self.is_logged(node) => {
                self.store_value(node, record, index, entry).map(drop)
            }
            Fact::Truncated { last } if self.is_by_slot => self.truncate_votes(node, record, last),
            Fact::Appended { .. } | Fact::Truncated { .. } if !self.reports_log(node) => Ok(()),
            Fact::Truncated { last } => self.check_truncation(node, record, last),
            Fact::Appended { index, entry } => self.check_append(node, record, index, entry),
            Fact::Committed { index } => self.check_commit(node, record, index),
            Fact::Applied { index, entry, effective } => {
                self.check_apply(node, record, index, entry, effective)
            }
            Fact::Configured { index, config } => {
                self.check_configuration(node, record, index, config)
            }
            Fact::Snapshot { index, term, digest } => {
                self.check_snapshot(node, record, index, term, digest)
            }
            Fact::VoteGranted { from, term, incarnation } => {
                self.check_granted_vote(record, (from, incarnation), term)
            }
            Fact::Matched { follower, index } => self.check_matched(node, record, follower, index),
            Fact::FixedMembers => {
                self.has_fixed_members = true;
                Ok(())
            }
            Fact::Program { accuracy, is_replaced } => {
                self.set_accuracy(node, accuracy, is_replaced);
                Ok(())
            }
            _ => self.check_slot_fact(node, record),
        }
    }

    /// Continues [`LogChecker::check_fact`] with the facts that a log does not need.
    fn check_slot_fact(&mut self, node: usize, record: &FactRecord) -> CheckResult {
        match record.fact {
            Fact::Promised { epoch } => {
                let member = &self.nodes[node];
                let vote =
                    member.vote.filter(|_| member.vote_reported && epoch == member.highest_term);
                self.check_term(node, record, epoch, vote)?;
            }
            Fact::Accepted { slot, epoch, value } => {
                let entry = Entry { term: epoch, digest: value, request: None };
                self.check_vote(node, record, slot, entry)?;
            }
            Fact::Chosen { slot, value } => {
                self.use_slots();
                self.check_chosen(node, record, slot, value)?;
            }
            Fact::Recovering { after } => self.begin_recovery(node, after),
            Fact::Quorums(quorums) => self.check_quorums(node, record, quorums)?,
            Fact::Owns { token, until } => self.check_owner(node, record, token, until)?,
            Fact::Released => self.owners.release(node),
            Fact::Protocol(protocol) => self.declare(protocol),
            // The other kinds are checked elsewhere: details by protocol models, and group
            // membership in `membership.rs`.
            _ => {}
        }
        Ok(())
    }

    /// The committed entries, by index from 1. An entry that no node has reported is `None`.
    pub fn committed_entries(&self) -> impl Iterator<Item = Option<Entry>> {
        self.committed.iter().map(|committed| self.entries.entry(committed.entry))
    }

    fn restart_node(&mut self, node: usize, incarnation: u32) {
        let must_keep = self.last_permanent_index(node, 1);
        let member = &mut self.nodes[node];
        member.must_keep_index = member.must_keep_index.max(must_keep);
        if member.incarnation != incarnation {
            (member.votes.is_recovering, member.votes.listed_after) = (false, None);
            self.owners.release(node);
        }
        member.restart(incarnation);
        self.restart_program(node, incarnation);
    }

    /// The highest index, from `low` on, at which a node's log has an entry that no leader may ever
    /// replace; 0 for none.
    ///
    /// Only an entry that was committed in the term that created it is permanent: every later
    /// leader has it. Other durable entries can be lost legally, if a newer leader replaces them
    /// and a crash prevents the report. That holds even for an entry that is committed now, because
    /// a later leader may have committed it after this node lost it (Raft, figure 8).
    fn last_permanent_index(&self, node: usize, low: u64) -> u64 {
        let log = &self.nodes[node].log;
        let high = log.last().min(self.committed.len() as u64);
        let is_permanent = |index: &u64| {
            let (committed, id) = (&self.committed[*index as usize - 1], log.id_at(*index));
            id.is_known()
                && id == committed.entry
                && self.entries.get(id).entry.term == committed.term
        };
        (low.max(log.first_known())..=high).rev().find(is_permanent).unwrap_or(0)
    }

    fn check_start(
        &mut self,
        node: usize,
        record: &FactRecord,
        applied: u64,
        log_last: u64,
    ) -> CheckResult {
        self.restart_node(node, record.incarnation);
        self.note_boot(node);
        let reports_log = self.reports_log(node) && !self.is_by_slot;
        let must_keep = self.nodes[node].must_keep_index;
        // Entries that the state machine contains are not lost, even if the log no longer has them.
        let last = log_last.max(applied);
        if last < must_keep && reports_log {
            let contradiction = self.committed_contradiction(must_keep, EntryId::UNKNOWN, last);
            self.skipped.refuse(Clause::DurableEntriesStay, record, contradiction)?;
        }
        let member = &mut self.nodes[node];
        if reports_log {
            member.log.reset_to(last);
        }
        member.applied = Some(applied);
        member.config_usage.restart(applied, record.time);
        self.highest_restored_index = self.highest_restored_index.max(applied);
        Ok(())
    }

    fn check_term(
        &mut self,
        node: usize,
        record: &FactRecord,
        term: u64,
        vote: Option<NodeId>,
    ) -> CheckResult {
        if self.nodes[node].damage.is_some() {
            self.check_vote_after_damage(node, record, term, vote)?;
        }
        self.advance_term(node, record, term)?;
        let member = &mut self.nodes[node];
        if member.vote != vote && (vote.is_some() || member.vote_reported) {
            if let Some(before) = member.vote {
                let restarted = member.vote_since.1 != record.incarnation;
                let time = member.vote_since.0;
                let contradiction = Contradiction::Vote { vote: before, time, restarted };
                self.skipped.refuse(Clause::VoteNeverChanges, record, contradiction)?;
            }
            member.vote = vote;
            member.vote_since = (record.time, record.incarnation);
        }
        member.vote_reported |= vote.is_some();
        member.current_term = term;
        if let Some(candidate) = vote {
            self.record_vote(node, term, candidate);
        }
        if self.nodes[node].votes.is_recovering {
            self.end_recovery(node, record)?;
        }
        Ok(())
    }

    /// Checks that the node's term does not go back, and records a new term.
    fn advance_term(&mut self, node: usize, record: &FactRecord, term: u64) -> CheckResult {
        let member = &mut self.nodes[node];
        if term < member.highest_term {
            let (time, incarnation) = member.term_since;
            let restarted = incarnation != record.incarnation;
            let contradiction = Contradiction::Term { term: member.highest_term, time, restarted };
            self.skipped.refuse(Clause::TermNeverGoesBack, record, contradiction)?;
        }
        if term != member.highest_term {
            member.highest_term = term;
            member.term_since = (record.time, record.incarnation);
            member.vote = None;
            member.vote_reported = false;
            self.record_term_configuration(node);
        }
        Ok(())
    }

    fn check_election(&mut self, node: usize, record: &FactRecord, term: u64) -> CheckResult {
        let position = self.leaders.position_from_end(|leader| leader.term >= term);
        let new = Leader { term, node: record.node, time: record.time };
        if let Some(leader) = self.leaders.get(position).filter(|leader| leader.term == term) {
            if leader.node == record.node {
                return Ok(());
            }
            let contradiction = Contradiction::Leader { node: leader.node, time: leader.time };
            self.skipped.refuse(Clause::OneLeader, record, contradiction)?;
        }
        if self.is_logged(node) && term != self.nodes[node].highest_term {
            // The line of this term may be missing, or that of a later one may have come first.
            self.leaders.insert(position, new);
            return Ok(());
        }
        // A proposer need not be an acceptor, and its own acceptor may have promised any epoch.
        if self.is_by_slot || self.nodes[node].votes.listed_after.is_some() {
            self.leaders.insert(position, new);
            return self.check_election_quorum(node, record, term);
        }
        self.advance_term(node, record, term)?;
        let member = &mut self.nodes[node];
        if let Some(vote) = member.vote.filter(|vote| *vote != record.node) {
            let (time, incarnation) = member.vote_since;
            let contradiction =
                Contradiction::Vote { vote, time, restarted: incarnation != record.incarnation };
            self.skipped.refuse(Clause::VoteNeverChanges, record, contradiction)?;
        }
        if member.vote.is_none() {
            member.vote = Some(record.node);
            member.vote_since = (record.time, record.incarnation);
        }
        member.elected_term = term;
        self.check_election_quorum(node, record, term)?;
        self.leaders.insert(position, new);
        self.check_leader_completeness(node, record, term)
    }

    /// Checks that the leader of a term has every entry that was committed in earlier terms.
    fn check_leader_completeness(
        &self,
        node: usize,
        record: &FactRecord,
        term: u64,
    ) -> CheckResult {
        let log = &self.nodes[node].log;
        if self.entries.is_empty() || !log.known() {
            return Ok(());
        }
        // Logs that share the last committed entry share all of them, and no entry of an unknown part counts.
        let last = self.committed.len() as u64;
        let has_last = |it: &CommittedEntry| it.entry.is_known() && it.entry == log.id_at(last);
        if log.is_unknown(last)
            || self.committed.last().is_some_and(has_last)
                && !self.skipped.contains(Clause::LogsMatch)
        {
            return Ok(());
        }
        for (index, committed) in (1..).zip(self.committed.iter()) {
            if committed.term >= term || log.is_unknown(index) {
                continue;
            }
            let own_entry = log.id_at(index);
            let other =
                own_entry.is_known() && committed.entry.is_known() && own_entry != committed.entry;
            if other || index > log.last() {
                let contradiction = self.committed_contradiction(index, own_entry, log.last());
                self.skipped.refuse(Clause::LeaderIsComplete, record, contradiction)?;
            }
        }
        Ok(())
    }

    fn check_append(
        &mut self,
        node: usize,
        record: &FactRecord,
        index: u64,
        entry: Entry,
    ) -> CheckResult {
        self.check_next_index(node, record, index)?;
        let found = self.entries.find(index, entry.term);
        let member = &self.nodes[node];
        let predecessor = self.predecessor(member, index);
        if member.log.known() && index <= member.log.last() {
            self.check_overwrite(node, record, index, entry)?;
        }
        if index <= member.must_keep_index
            && let Some(committed) = self.committed.get(index as usize - 1)
            && committed.entry.is_known()
            && found != Some(committed.entry)
        {
            let contradiction = self.committed_contradiction(index, EntryId::UNKNOWN, index);
            self.skipped.refuse(Clause::DurableEntriesStay, record, contradiction)?;
        }
        if self.protocol.is_some_and(|it| !it.has_clause(Clause::LeaderIsComplete)) {
            self.check_against_choice(record, index, entry)?;
        }
        let id = match found {
            Some(id) => self.check_log_matching(record, index, entry, id, predecessor)?,
            None => self.entries.add(index, entry, predecessor, record.node, record.time),
        };
        if let Some(below) = self.entries.entry(predecessor).filter(|it| it.term > entry.term)
            && self.is_exact(node)
        {
            self.skipped.refuse(Clause::TermsNeverFall, record, Contradiction::Below(below))?;
        }
        self.entries.get_mut(id).holders |= 1_u64.checked_shl(node as u32).unwrap_or(0);
        self.roll_back_configuration(node, index, id);
        self.nodes[node].log.write(index, id);
        Ok(())
    }

    /// Checks that the log of a program with exact facts skips no index, unless its state or a snapshot has the missing
    /// entries. Other nodes have not promised to report each entry.
    fn check_next_index(&self, node: usize, record: &FactRecord, index: u64) -> CheckResult {
        let member = &self.nodes[node];
        let last = member.log.last();
        let skips = index > last + 1
            && self.is_program(node)
            && self.is_gapless(node)
            && member.log.known()
            && member.applied.is_none_or(|applied| index > applied + 1)
            && self.snapshots.last().is_none_or(|snapshot| index > snapshot.index + 1);
        if skips {
            self.skipped.refuse(Clause::LogsMatch, record, Contradiction::Index(last))?;
        }
        Ok(())
    }

    /// Checks that the node may write at an index that its log already has. This removes all later
    /// entries.
    fn check_overwrite(
        &self,
        node: usize,
        record: &FactRecord,
        index: u64,
        new: Entry,
    ) -> CheckResult {
        let member = &self.nodes[node];
        let (last, old) = (member.log.last(), member.log.id_at(index));
        let same = self.entries.entry(old).is_some_and(|old| self.may_be_same(old, new));
        if same && index == last {
            return Ok(());
        }
        // An in-sync follower truncates without appending, so it may have removed these before its election.
        let may_be_gone = self.protocol == Some(Protocol::InSync)
            && self
                .entries
                .entry(member.log.id_at(last))
                .is_none_or(|it| it.term < member.elected_term);
        if member.is_leader() && !may_be_gone {
            let entry = self.entries.entry(old);
            let contradiction = Contradiction::Log { leads: member.elected_term, last, entry };
            self.skipped.refuse(Clause::LeaderOnlyAppends, record, contradiction)?;
        }
        let lost = self.last_permanent_index(node, index + u64::from(same));
        if lost != 0 {
            let contradiction = self.committed_contradiction(lost, member.log.id_at(lost), last);
            self.skipped.refuse(Clause::DurableEntriesStay, record, contradiction)?;
        }
        Ok(())
    }

    /// Checks that the node may remove the entries after `last`.
    fn check_truncation(&mut self, node: usize, record: &FactRecord, last: u64) -> CheckResult {
        let member = &self.nodes[node];
        let before = member.log.last();
        if !member.log.known() || last >= before {
            return Ok(());
        }
        if member.is_leader() {
            let entry = self.entries.entry(member.log.id_at(before));
            let contradiction =
                Contradiction::Log { leads: member.elected_term, last: before, entry };
            self.skipped.refuse(Clause::LeaderOnlyAppends, record, contradiction)?;
        }
        let lost = self.last_permanent_index(node, last + 1).max(member.must_keep_index);
        if lost > last {
            let contradiction = self.committed_contradiction(lost, EntryId::UNKNOWN, last);
            self.skipped.refuse(Clause::DurableEntriesStay, record, contradiction)?;
        }
        self.roll_back_configuration(node, last + 1, EntryId::UNKNOWN);
        self.nodes[node].log.truncate(last);
        Ok(())
    }

    /// Checks an entry against the known one with the same index and term: the contents and the
    /// predecessor must be equal. By induction the logs are then equal up to this entry.
    fn check_log_matching(
        &mut self,
        record: &FactRecord,
        index: u64,
        entry: Entry,
        id: EntryId,
        predecessor: EntryId,
    ) -> Result<EntryId, Box<Refusal>> {
        let known = *self.entries.get(id);
        if !self.may_be_same(known.entry, entry) {
            let contradiction =
                Contradiction::Durable { entry: known.entry, node: known.node, time: known.time };
            self.skipped.refuse(Clause::LogsMatch, record, contradiction)?;
        }
        if known.predecessor == EntryId::UNKNOWN {
            self.entries.get_mut(id).predecessor = predecessor;
        } else if let (true, Some(own_entry), Some(other)) = (
            predecessor != known.predecessor,
            self.entries.entry(predecessor),
            self.entries.entry(known.predecessor),
        ) {
            let (node, time) = (known.node, known.time);
            let contradiction =
                Contradiction::Predecessor { index: index - 1, own_entry, other, node, time };
            self.skipped.refuse(Clause::LogsMatch, record, contradiction)?;
        }
        Ok(id)
    }
}

/// The facts that one node has reported.
#[derive(Clone, Debug)]
pub struct NodeRecord<K: ListKind> {
    pub incarnation: u32,
    /// The highest term that it was in; 0 for none.
    pub highest_term: u64,
    /// Virtual time and incarnation of the first report of that term.
    pub term_since: (Time, u32),
    /// Its vote in that term.
    pub vote: Option<NodeId>,
    pub vote_since: (Time, u32),
    /// Whether the vote was reported, and not only implied by the node's election.
    pub vote_reported: bool,
    /// The last term that it reported in this incarnation; 0 for none.
    pub current_term: u64,
    /// The term in which it was elected in this incarnation; 0 for none.
    pub elected_term: u64,
    pub log: NodeLog<K>,
    /// Before its last start the node had a durable entry at this index that no leader may replace.
    /// It must still have it.
    pub must_keep_index: u64,
    /// The commit index that it reported in this incarnation.
    pub commit: Option<u64>,
    /// The last index that it applied, if it reported that in this incarnation.
    pub applied: Option<u64>,
    /// Whether it ever reported an applied entry.
    pub reports_applied: bool,
    pub config_usage: ConfigUsage,
    /// The values that it holds, if they form no log.
    votes: slots::Votes<K>,
    /// The last quorums that it reported, with that incarnation.
    quorums: Option<(Quorums, u32)>,
    /// `None` unless a fault has damaged its disk.
    damage: Option<damage::Damage>,
}

impl<K: ListKind> NodeRecord<K> {
    pub(crate) fn new() -> NodeRecord<K> {
        NodeRecord {
            incarnation: 0,
            highest_term: 0,
            term_since: (Time::ZERO, 0),
            vote: None,
            vote_since: (Time::ZERO, 0),
            vote_reported: false,
            current_term: 0,
            elected_term: 0,
            log: NodeLog::default(),
            must_keep_index: 0,
            commit: None,
            applied: None,
            reports_applied: false,
            config_usage: ConfigUsage::default(),
            votes: slots::Votes::default(),
            quorums: None,
            damage: None,
        }
    }

    /// Forgets what does not survive a restart.
    pub fn restart(&mut self, incarnation: u32) {
        self.incarnation = incarnation;
        self.current_term = 0;
        self.elected_term = 0;
        self.log.forget();
        self.commit = None;
        self.applied = None;
        self.config_usage.restart(0, Time::ZERO);
    }

    /// Whether the node is certainly leader. A node that does not report its terms counts as a
    /// follower, since it could not show that it stepped down.
    #[inline]
    pub fn is_leader(&self) -> bool {
        self.elected_term != 0 && self.elected_term == self.current_term
    }
}
