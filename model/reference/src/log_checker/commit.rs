//! Checks what nodes report as committed, applied and acknowledged, and the snapshots that they
//! report.

use super::node_log::EntryId;
use super::persistent::{GrowableList, ListKind};
use super::programs::may_be_equal;
use super::{INDEX_MAX, LogChecker, NodeRecord};
use crate::clause::{CheckResult, Clause, Contradiction, Refusal};
use crate::fact::{Entry, Fact, FactRecord};
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::internal::hasher::StableHasher;
use schism_history::time::Time;
use std::hash::Hash;

/// The term of a commit if it is unknown.
pub(crate) const UNKNOWN_TERM: u64 = u64::MAX;

/// A commit bounds the term of this number of entries that its node's log does not show. Without a limit, each restart
/// would visit the whole history.
const LOOK_BACK: u64 = 256;

/// An index that was reported committed.
#[derive(Clone, Copy, Debug)]
pub struct CommittedEntry {
    /// The entry at this index.
    pub entry: EntryId,
    /// Upper bound for the term in which it was committed. A node that reports a commit is in that
    /// term or a later one, so this is the lowest term of all nodes that reported it.
    pub term: u64,
    /// The first node that reported it.
    pub node: NodeId,
    /// Virtual time of the first report.
    pub time: Time,
}

/// The first report of the entry that was applied at an index.
#[derive(Clone, Copy, Debug)]
pub struct AppliedEntry {
    pub entry: Entry,
    pub node: NodeId,
    pub time: Time,
}

impl<K: ListKind> LogChecker<K> {
    pub(crate) fn check_commit(
        &mut self,
        node: usize,
        record: &FactRecord,
        index: u64,
    ) -> CheckResult {
        let before = self.nodes[node].commit;
        if let Some(before) = before.filter(|before| index < *before) {
            self.skipped.refuse(
                Clause::CommitNeverGoesBack,
                record,
                Contradiction::Index(before),
            )?;
        }
        let known = self.committed.len() as u64;
        let last = index.min(known);
        let skipped = self.nodes[node].log.first_known().min(last).saturating_sub(LOOK_BACK);
        for i in before.unwrap_or(0).max(skipped) + 1..=last {
            self.check_repeated_commit(node, record, i)?;
        }
        if index > known {
            self.check_commit_quorum(node, record, index)?;
            for i in known + 1..=index {
                if self.is_by_slot {
                    self.check_chosen(node, record, i, Entry::UNKNOWN)?;
                }
                let id = self.nodes[node].log.id_at(i);
                let term = self.commit_term_bound(node, id);
                self.committed.push(CommittedEntry {
                    entry: id,
                    term,
                    node: record.node,
                    time: record.time,
                });
            }
        }
        self.nodes[node].commit = Some(index);
        self.record_commit_configuration(node);
        Ok(())
    }

    /// Checks a commit that another node has reported before: both must mean the same entry.
    fn check_repeated_commit(
        &mut self,
        node: usize,
        record: &FactRecord,
        index: u64,
    ) -> CheckResult {
        let log = &self.nodes[node].log;
        let (own_entry, last) = (log.id_at(index), log.last());
        let term = self.commit_term_bound(node, own_entry);
        let committed = &mut self.committed[index as usize - 1];
        committed.term = committed.term.min(term);
        if !own_entry.is_known() || own_entry == committed.entry {
            return Ok(());
        }
        if !committed.entry.is_known() {
            committed.entry = own_entry;
            return Ok(());
        }
        let contradiction = self.committed_contradiction(index, own_entry, last);
        self.skipped.refuse(Clause::OneEntryAtAnIndex, record, contradiction)
    }

    /// The predecessor of an entry that is written at this index. If the node's log no longer has
    /// it, but the node has applied it, it is the entry committed there.
    #[inline]
    pub fn predecessor(&self, member: &NodeRecord<K>, index: u64) -> EntryId {
        let below = member.log.predecessor(index);
        if below == EntryId::UNKNOWN && member.applied.is_some_and(|applied| applied + 1 >= index) {
            let committed = self.committed.get(index as usize - 2);
            return committed.map_or(below, |committed| committed.entry);
        }
        below
    }

    /// Checks that a quorum may have made the entry at `index` durable. A node counts if it
    /// reported the entry, or if its log is unknown at this index. Entries before `index` need no
    /// check, since logs match.
    fn check_commit_quorum(&self, node: usize, record: &FactRecord, index: u64) -> CheckResult {
        let log = &self.nodes[node].log;
        if self.entries.is_empty()
            || log.known() && log.is_unknown(index)
            || self.is_by_slot
            || !(self.reports_log(node) && self.knows_commit_quorum(node))
        {
            return Ok(());
        }
        let mut unreported = 0_u64;
        for (other, member) in self.nodes.iter().enumerate() {
            unreported |= u64::from(member.log.is_unknown(index) || !self.is_exact(other)) << other;
        }
        // A node can learn of a commit before the entry is on its own disk. Then any entry counts.
        let own = log.id_at(index);
        let candidates = self.entries.ids_at(index).filter(|id| *id == own || !own.is_known());
        self.check_holders(node, record, self.entries.entry(own), candidates, unreported)
    }

    /// The entry that contradicts a snapshot whose last entry has this index and term, if one was
    /// applied there.
    pub fn conflicting_applied_entry(&self, index: u64, term: u64) -> Option<Contradiction> {
        let first = self.applied.get(index as usize - 1).copied().flatten()?;
        let AppliedEntry { entry, node, time } = first;
        (!may_be_equal(entry.term, term)).then_some(Contradiction::Applied {
            index,
            entry,
            node,
            time,
        })
    }

    pub(crate) fn check_apply(
        &mut self,
        node: usize,
        record: &FactRecord,
        index: u64,
        entry: Entry,
        effective: bool,
    ) -> CheckResult {
        let NodeRecord { applied, commit, .. } = self.nodes[node];
        let is_gapless = self.is_gapless(node);
        // Only `Booted` could explain a jump ahead, but nothing explains one back.
        match applied.filter(|_| is_gapless || self.is_by_slot && self.is_exact(node)) {
            Some(before) if index <= before => {
                self.skipped.refuse(
                    Clause::AppliedInOrder,
                    record,
                    Contradiction::Index(before),
                )?;
            }
            Some(before) if index > before + 1 && is_gapless => {
                self.check_gap(Clause::AppliedInOrder, record, before + 1..index)?;
            }
            _ => {}
        }
        self.check_outside_gaps(record, index)?;
        if let Some(commit) = commit.filter(|commit| index > *commit && self.is_exact(node)) {
            self.skipped.refuse(
                Clause::OnlyCommittedIsApplied,
                record,
                Contradiction::Index(commit),
            )?;
        }
        if is_gapless {
            self.check_no_skipped_configuration(node, record)?;
        }
        if self.is_by_slot {
            // Nodes may learn one value in different epochs.
            self.check_same_entry(record, index, Entry { term: Entry::UNKNOWN, ..entry })?;
            self.check_chosen(node, record, index, entry.digest)?;
        } else {
            self.check_same_entry(record, index, entry)?;
        }
        if let Some(request) = entry.request {
            self.requests.any_named = true;
            if effective {
                self.check_single_execution(record, index, entry, request)?;
            }
        }
        let member = &mut self.nodes[node];
        member.applied = Some(index);
        member.reports_applied = true;
        Ok(())
    }

    /// Checks that the entry is the one that others applied or reported committed at this index.
    fn check_same_entry(&mut self, record: &FactRecord, index: u64, entry: Entry) -> CheckResult {
        let at = index as usize - 1;
        self.applied.grow_to(at + 1, &None);
        let first = AppliedEntry { entry, node: record.node, time: record.time };
        let first = *self.applied[at].get_or_insert(first);
        if !self.may_be_same(first.entry, entry) {
            let AppliedEntry { entry, node, time } = first;
            let contradiction = Contradiction::Applied { index, entry, node, time };
            self.skipped.refuse(Clause::OneEntryAtAnIndex, record, contradiction)?;
        }
        let unknown_parts = |it: Entry| {
            [it.term, it.digest].map(|part| u8::from(part == Entry::UNKNOWN)).iter().sum::<u8>()
        };
        if unknown_parts(entry) < unknown_parts(first.entry) {
            self.applied[at] = Some(AppliedEntry { entry, node: record.node, time: record.time });
        }
        if let Some(committed) = self.committed.get(at)
            && let Some(agreed) = self.entries.entry(committed.entry)
            && !self.may_be_same(agreed, entry)
        {
            let contradiction = self.committed_contradiction(index, EntryId::UNKNOWN, index);
            self.skipped.refuse(Clause::OneEntryAtAnIndex, record, contradiction)?;
        }
        Ok(())
    }

    fn check_single_execution(
        &mut self,
        record: &FactRecord,
        index: u64,
        entry: Entry,
        request: RequestId,
    ) -> CheckResult {
        match self.requests.execution(request) {
            Some(Execution { index: before, node, time }) if before != index => {
                // The same request may be in entries of different terms, so name the entry that was
                // applied first.
                let first = self.applied.get(before as usize - 1).copied().flatten();
                let entry = first.map_or(entry, |first| first.entry);
                let contradiction = Contradiction::Applied { index: before, entry, node, time };
                self.skipped.refuse(Clause::ExecutedOnce, record, contradiction)
            }
            Some(_) => Ok(()),
            None => {
                let execution = Execution { index, node: record.node, time: record.time };
                self.requests.record_execution(request, execution);
                Ok(())
            }
        }
    }

    /// Checks at the end of a run that every acknowledged write was applied. `lagging` are the
    /// nodes that report applied entries but did not catch up
    /// (`End::Settled`).
    ///
    /// # Errors
    /// The [`Refusal`] contains the first acknowledged write that is missing.
    pub fn finish(&self, lagging: &[NodeId]) -> Result<(), Box<Refusal>> {
        if !self.requests.any_named || !self.any_node_caught_up(lagging) {
            return Ok(());
        }
        for record in self.requests.acked() {
            let Fact::Acked { request, .. } = record.fact else { continue };
            if self.requests.execution(request).is_none() && self.certainly_not_applied(request) {
                let last = self.highest_restored_index.max(self.applied.len() as u64);
                let contradiction = Contradiction::MissingRequest(last);
                self.skipped.refuse(Clause::NoAcknowledgedWriteIsLost, record, contradiction)?;
            }
        }
        Ok(())
    }

    /// Whether some node that reports what it applies has applied everything.
    fn any_node_caught_up(&self, lagging: &[NodeId]) -> bool {
        let committed = self.committed.len() as u64;
        // The end of a run does not wait for the facts of a target file.
        let has_all = |member: &NodeRecord<K>| committed > 0 && member.applied >= Some(committed);
        self.replicas().all(|node| self.is_gapless(node))
            && self.nodes.iter().enumerate().any(|(node, member)| {
                member.reports_applied
                    && !lagging.contains(&NodeId::from_index(node))
                    && (!self.is_program(node) || has_all(member))
            })
    }

    /// Whether it is certain that a request was never applied. A crash can prevent the report of an
    /// entry that the restarted state machine contains. So for each index without a report, the
    /// committed entry must be known and belong to another request.
    fn certainly_not_applied(&self, request: RequestId) -> bool {
        let restored = self.highest_restored_index.min(INDEX_MAX) as usize;
        (0..self.applied.len().max(restored)).all(|at| {
            let reported = self.applied.get(at).copied().flatten().is_some();
            let id = self.committed.get(at).map_or(EntryId::UNKNOWN, |committed| committed.entry);
            let agreed = self.entries.entry(id);
            reported || agreed.is_some_and(|entry| entry.request != Some(request))
        })
    }

    /// Describes the entry committed at `index`, for a refusal. `own_entry` is the entry in the
    /// reporting node's log, and `last` the end of that log.
    pub fn committed_contradiction(
        &self,
        index: u64,
        own_entry: EntryId,
        last: u64,
    ) -> Contradiction {
        let committed = &self.committed[index as usize - 1];
        Contradiction::Committed {
            index,
            entry: self.entries.entry(committed.entry),
            node: committed.node,
            time: committed.time,
            own_entry: self.entries.entry(own_entry),
            last,
        }
    }

    /// Upper bound for the term in which an entry was committed: the current term of the reporting
    /// node, or `UNKNOWN_TERM` if that is unknown.
    pub fn commit_term_bound(&self, node: usize, id: EntryId) -> u64 {
        let current = self.nodes[node].current_term;
        let created = self.entries.entry(id).map_or(0, |entry| entry.term);
        if current == 0 || created > current || self.is_logged(node) {
            UNKNOWN_TERM
        } else {
            current
        }
    }
}

/// Limits far above what a run reaches. A request with a larger number was made up by a node and is
/// ignored; without the limits it could fill the memory.
const CLIENTS_MAX: usize = 1 << 12;
const NUMBERS_MAX: usize = 1 << 20;

/// Whether the model can follow a request with this client and number.
#[inline]
pub fn has_room_for(id: RequestId) -> bool {
    client_row(id.client) <= CLIENTS_MAX && id.number as usize <= NUMBERS_MAX
}

/// The first execution of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Execution {
    pub index: u64,
    pub node: NodeId,
    pub time: Time,
}

/// The known facts about one request.
#[derive(Clone, Copy, Debug, Default)]
struct Request {
    /// The first execution; `None` if none was reported.
    execution: Option<Execution>,
    /// Whether the client was told that the request succeeded.
    acked: bool,
}

/// All requests of a run.
#[derive(Clone, Debug)]
pub(crate) struct Requests<K: ListKind> {
    /// Indexed by client, with the probe client first, then by the client's request number.
    clients: K::List<K::List<Request>>,
    /// The facts that report an acknowledged write, in the order of the run.
    acked: K::List<FactRecord>,
    /// Whether any applied entry named the request that it came from.
    pub any_named: bool,
}

impl<K: ListKind> Default for Requests<K> {
    fn default() -> Self {
        Requests { clients: K::List::default(), acked: K::List::default(), any_named: false }
    }
}

impl<K: ListKind> Requests<K> {
    /// The first execution of a request, if one was reported.
    #[inline]
    pub(crate) fn execution(&self, id: RequestId) -> Option<Execution> {
        self.clients.get(client_row(id.client))?.get(id.number as usize)?.execution
    }

    /// Records that a request was executed. Only the first execution is kept.
    #[inline]
    pub(crate) fn record_execution(&mut self, id: RequestId, execution: Execution) {
        if let Some(request) = self.request(id) {
            request.execution.get_or_insert(execution);
        }
    }

    /// Records that a client's write was acknowledged.
    #[inline]
    pub(crate) fn record_ack(&mut self, id: RequestId, record: &FactRecord) {
        if let Some(request) = self.request(id)
            && !std::mem::replace(&mut request.acked, true)
        {
            self.acked.push(*record);
        }
    }

    /// The facts that report an acknowledged write, in the order of the run.
    pub(crate) fn acked(&self) -> impl Iterator<Item = &FactRecord> {
        self.acked.iter()
    }

    /// Hashes everything that can influence how later facts are judged.
    pub(crate) fn hash_into(&self, hasher: &mut StableHasher) {
        self.any_named.hash(hasher);
        for (client, requests) in self.clients.iter().enumerate() {
            for (number, request) in requests.iter().enumerate() {
                let execution = request.execution.map(|execution| execution.index);
                (client, number, execution, request.acked).hash(hasher);
            }
        }
    }

    #[inline]
    fn request(&mut self, id: RequestId) -> Option<&mut Request> {
        if !has_room_for(id) {
            return None;
        }
        let (row, number) = (client_row(id.client), id.number as usize);
        self.clients.grow_to(row + 1, &K::List::default());
        let client = &mut self.clients[row];
        client.grow_to(number + 1, &Request::default());
        Some(&mut client[number])
    }
}

#[inline]
fn client_row(client: ClientId) -> usize {
    // The probe client has the largest possible number, which wraps to 0.
    client.0.wrapping_add(1) as usize
}

/// A snapshot, with the node that reported it first.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotRecord {
    pub index: u64,
    term: u64,
    digest: u64,
    node: NodeId,
    time: Time,
}

impl SnapshotRecord {
    /// The values that distinguish snapshots.
    pub const fn key(&self) -> (u64, u64, u64) {
        (self.index, self.term, self.digest)
    }
}

impl<K: ListKind> LogChecker<K> {
    /// Checks that a snapshot contains exactly what was applied up to its index. State machines are
    /// deterministic, so two snapshots up to the same index must be equal, and no snapshot can go
    /// beyond what some node has applied, except into a gap of committed entries.
    pub fn check_snapshot(
        &mut self,
        node: usize,
        record: &FactRecord,
        index: u64,
        term: u64,
        digest: u64,
    ) -> CheckResult {
        if index == 0 || index > INDEX_MAX {
            return Ok(());
        }
        let term = if self.is_by_slot { Entry::UNKNOWN } else { term };
        let position = self.snapshots.position_from_end(|snapshot| snapshot.index >= index);
        let first = self.snapshots.get(position).filter(|it| it.index == index).copied();
        if let Some(first) = first
            && !(may_be_equal(first.term, term) && may_be_equal(first.digest, digest))
        {
            let SnapshotRecord { term, digest, node, time, .. } = first;
            let contradiction = Contradiction::Snapshot { term, digest, node, time };
            self.skipped.refuse(Clause::SnapshotIsApplied, record, contradiction)?;
        }
        if let Some(contradiction) = self.conflicting_applied_entry(index, term) {
            self.skipped.refuse(Clause::SnapshotIsApplied, record, contradiction)?;
        }
        // A snapshot beyond the node's own state may come from another node: it can be on disk
        // before it replaces the state. So it is refused only if no node reported it and every node
        // reports what it applies.
        let reports_all = |node: usize| self.nodes[node].reports_applied && self.is_gapless(node);
        let unknown_to_all = first.is_none() && self.replicas().all(reports_all);
        if let Some(applied) = self.nodes[node].applied.filter(|applied| *applied < index)
            && unknown_to_all
        {
            let clause = Clause::SnapshotIsApplied;
            if (1..index).contains(&(self.committed.len() as u64)) {
                self.skipped.refuse(clause, record, Contradiction::Index(applied))?;
            }
            self.check_gap(clause, record, applied + 1..index + 1)?;
        }
        if first.is_none() {
            let (node, time) = (record.node, record.time);
            self.snapshots.insert(position, SnapshotRecord { index, term, digest, node, time });
        }
        Ok(())
    }
}
