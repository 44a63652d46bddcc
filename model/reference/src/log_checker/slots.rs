//! Checks the values that nodes accept and choose for single slots, in any order.
//!
//! An accepted value is a vote: a value is chosen once a quorum has accepted it in one epoch (`Voting.tla`). The
//! entry of a log is no vote, since a follower also stores entries of earlier terms. Both are rows of one table,
//! which has the nodes that have ever held each value of a slot and an epoch.

use super::LogChecker;
use super::commit::UNKNOWN_TERM;
use super::node_log::EntryId;
use super::persistent::{GrowableList, ListKind};
use super::programs::may_be_equal;
use crate::clause::{CheckResult, Clause, Contradiction};
use crate::fact::{Entry, Fact, FactRecord};
use crate::protocol::Protocol;
use schism_history::id::NodeId;
use schism_history::time::Time;

/// The values that one node holds.
#[derive(Clone, Debug)]
pub(super) struct Votes<K: ListKind> {
    /// By slot, from 1.
    pub(super) slots: K::List<Vote>,
    /// Its first vote in the highest epoch in which it has voted.
    pub(super) newest: Option<NewestVote>,
    /// Number of times that it has begun to list its votes.
    listings: u32,
    /// Whether it is listing its votes now.
    pub(super) is_recovering: bool,
    /// It has reported each vote above this slot that another node can know of. `None` if it has not listed its votes
    /// in this incarnation.
    pub(super) listed_after: Option<u64>,
}

#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Vote {
    pub id: EntryId,
    time: Time,
    /// The value of [`Votes::listings`] when the node last reported it.
    listing: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct NewestVote {
    slot: u64,
    pub entry: Entry,
    time: Time,
}

/// The value that is chosen for a slot.
#[derive(Clone, Copy, Debug)]
pub(super) struct Choice {
    pub value: u64,
    /// An upper bound for the epoch in which it was chosen.
    pub epoch: u64,
    /// The quorum that has accepted it; 0 if a node has reported it as chosen.
    acceptors: u64,
    /// The node whose fact showed it first.
    node: NodeId,
    time: Time,
}

impl Choice {
    fn contradiction(self, slot: u64) -> Contradiction {
        let Choice { value, epoch, acceptors, node, time } = self;
        Contradiction::Chosen { slot, value, epoch, acceptors, node, time }
    }
}

impl<K: ListKind> Default for Votes<K> {
    fn default() -> Self {
        let slots = K::List::default();
        Votes { slots, newest: None, listings: 0, is_recovering: false, listed_after: None }
    }
}

impl<K: ListKind> Votes<K> {
    /// Whether the node has reported this vote since it last began to list them.
    pub(super) const fn is_confirmed(&self, vote: &Vote) -> bool {
        vote.listing == self.listings
    }

    fn id_at(&self, slot: u64) -> EntryId {
        self.slots.get(slot as usize - 1).map_or(EntryId::UNKNOWN, |vote| vote.id)
    }
}

impl<K: ListKind> LogChecker<K> {
    /// From now on, the entries of a node form no log, and an entry is identified by its value alone.
    pub(super) fn use_slots(&mut self) {
        if !std::mem::replace(&mut self.is_by_slot, true) {
            for node in 0..self.nodes.len() {
                self.nodes[node].log.forget();
                self.nodes[node].must_keep_index = 0;
            }
        }
    }

    /// Checks that a vote breaks no promise, and stores its value.
    pub(super) fn check_vote(
        &mut self,
        node: usize,
        record: &FactRecord,
        slot: u64,
        entry: Entry,
    ) -> CheckResult {
        self.use_slots();
        let is_held = |id| self.holds(node, id) && self.has_value(id, entry.digest);
        let is_repeated = self.entries.find(slot, entry.term).is_some_and(is_held);
        if !is_repeated && !self.nodes[node].votes.is_recovering {
            self.check_promise(node, record, slot, entry.term)?;
        }
        let newest = &mut self.nodes[node].votes.newest;
        if newest.is_none_or(|it| entry.term > it.entry.term) {
            *newest = Some(NewestVote { slot, entry, time: record.time });
        }
        if self.is_logged(node) {
            return Ok(());
        }
        let id = self.store_value(node, record, slot, entry)?;
        let (acceptors, epoch) = (self.entries.get(id).holders, entry.term);
        if self.is_certain_quorum(acceptors)
            && self.choice(slot).is_none_or(|known| epoch < known.epoch)
        {
            let (node, time) = (record.node, record.time);
            let choice = Choice { value: entry.digest, epoch, acceptors, node, time };
            self.record_choice(record, slot, choice)?;
        }
        Ok(())
    }

    fn holds(&self, node: usize, id: EntryId) -> bool {
        self.entries.get(id).holders.unbounded_shr(node as u32) & 1 == 1
    }

    /// Whether epochs are fencing tokens. Each store then numbers its own writes.
    fn is_fenced(&self) -> bool {
        self.protocol.map_or(self.owners.has_tokens(), |it| it == Protocol::Lease)
    }

    /// A vote in an epoch is a promise for its own slot. A fencing token is one for all slots.
    fn check_promise(
        &self,
        node: usize,
        record: &FactRecord,
        slot: u64,
        epoch: u64,
    ) -> CheckResult {
        let member = &self.nodes[node];
        let is_lease = self.protocol == Some(Protocol::Lease);
        let clause = if is_lease { Clause::NoOldToken } else { Clause::PromiseIsKept };
        if epoch < member.highest_term && !self.is_logged(node) {
            let (time, incarnation) = member.term_since;
            let restarted = incarnation != record.incarnation;
            let contradiction = Contradiction::Term { term: member.highest_term, time, restarted };
            self.skipped.refuse(clause, record, contradiction)?;
        }
        if let Some(contradiction) = self.lost_promise(node, epoch) {
            self.skipped.refuse(clause, record, contradiction)?;
        }
        let mut newer = None;
        if let Some(vote) = member.votes.slots.get(slot as usize - 1) {
            newer = self.entries.entry(vote.id).map(|entry| (clause, slot, entry, vote.time));
        }
        if self.is_fenced() {
            let newest = member.votes.newest;
            newer = newest.map(|it| (Clause::NoOldToken, it.slot, it.entry, it.time));
        }
        match newer.filter(|(_, _, entry, _)| entry.term > epoch) {
            Some((clause, slot, entry, time)) => {
                let contradiction =
                    Contradiction::Accepted { slot, entry, node: record.node, time };
                self.skipped.refuse(clause, record, contradiction)
            }
            None => Ok(()),
        }
    }

    /// Checks a value against the others of its slot, and records that the node holds it.
    pub(super) fn store_value(
        &mut self,
        node: usize,
        record: &FactRecord,
        slot: u64,
        entry: Entry,
    ) -> Result<EntryId, Box<crate::Refusal>> {
        let found = self.entries.find(slot, entry.term);
        let is_own_slot = self.is_fenced() && matches!(record.fact, Fact::Accepted { .. });
        if let Some(id) = found.filter(|id| !self.has_value(*id, entry.digest) && !is_own_slot) {
            self.skipped.refuse(Clause::OneValueInAnEpoch, record, self.acceptance(slot, id))?;
        }
        self.check_against_choice(record, slot, entry)?;
        let id = found.unwrap_or_else(|| {
            self.entries.add(slot, entry, EntryId::UNKNOWN, record.node, record.time)
        });
        self.entries.get_mut(id).holders |= 1_u64.unbounded_shl(node as u32);
        // A node that reads its journal again repeats the votes that it has replaced.
        let held = self.entries.entry(self.nodes[node].votes.id_at(slot));
        if held.is_none_or(|held| held.term <= entry.term) {
            let votes = &mut self.nodes[node].votes;
            votes.slots.grow_to(slot as usize, &Vote::default());
            votes.slots[slot as usize - 1] =
                Vote { id, time: record.time, listing: votes.listings };
        }
        Ok(id)
    }

    fn has_value(&self, id: EntryId, value: u64) -> bool {
        may_be_equal(self.entries.get(id).entry.digest, value)
    }

    fn acceptance(&self, slot: u64, id: EntryId) -> Contradiction {
        let known = self.entries.get(id);
        Contradiction::Accepted { slot, entry: known.entry, node: known.node, time: known.time }
    }

    fn choice(&self, slot: u64) -> Option<Choice> {
        self.chosen.get(slot as usize - 1).copied().flatten()
    }

    /// Checks that an entry of a later epoch has the value that was chosen for its slot, or committed at its index.
    pub(super) fn check_against_choice(
        &self,
        record: &FactRecord,
        slot: u64,
        entry: Entry,
    ) -> CheckResult {
        let committed = self.committed.get(slot as usize - 1).filter(|_| !self.is_by_slot);
        let contradiction = match committed {
            // In a log, an entry of another term is another entry.
            Some(committed) => (committed.entry.is_known() && entry.term > committed.term)
                .then(|| self.committed_contradiction(slot, EntryId::UNKNOWN, slot)),
            None => self
                .choice(slot)
                .filter(|it| entry.term > it.epoch && !may_be_equal(it.value, entry.digest))
                .map(|it| it.contradiction(slot)),
        };
        contradiction.map_or(Ok(()), |it| self.skipped.refuse(Clause::ChosenValueStays, record, it))
    }

    /// Checks that a node may know this value as chosen. The value may be [`Entry::UNKNOWN`].
    pub(super) fn check_chosen(
        &mut self,
        node: usize,
        record: &FactRecord,
        slot: u64,
        value: u64,
    ) -> CheckResult {
        let votes = &mut self.nodes[node].votes;
        if slot as usize <= votes.slots.len() {
            // A node that keeps the chosen value no longer needs its vote.
            votes.slots[slot as usize - 1].listing = votes.listings;
        }
        if let Some(known) = self.choice(slot)
            && (known.value != Entry::UNKNOWN || value == Entry::UNKNOWN)
        {
            return self.check_same_choice(record, slot, known, value);
        }
        let mut unreported = 0_u64;
        for (other, member) in self.nodes.iter().enumerate() {
            let is_listed = member.votes.listed_after.is_some_and(|after| slot > after);
            unreported |=
                u64::from(!is_listed || !self.is_exact(other)).unbounded_shl(other as u32);
        }
        let candidates = || self.entries.ids_at(slot).filter(|id| self.has_value(*id, value));
        let mut epoch = UNKNOWN_TERM;
        if !self.entries.is_empty() && self.knows_commit_quorum(node) {
            self.check_holders(node, record, None, candidates(), unreported)?;
            let is_short = |holders| self.missing_commit_quorum(node, None, holders).is_some();
            let rows = candidates().map(|id| self.entries.get(id));
            let possible = rows.filter(|row| !is_short(row.holders | unreported));
            let highest = possible.map(|row| row.entry.term).max();
            epoch = highest.filter(|_| is_short(unreported)).unwrap_or(UNKNOWN_TERM);
        }
        let choice = Choice { value, epoch, acceptors: 0, node: record.node, time: record.time };
        self.record_choice(record, slot, choice)
    }

    fn check_same_choice(
        &self,
        record: &FactRecord,
        slot: u64,
        known: Choice,
        value: u64,
    ) -> CheckResult {
        match may_be_equal(known.value, value) {
            true => Ok(()),
            false => {
                self.skipped.refuse(Clause::OneEntryAtAnIndex, record, known.contradiction(slot))
            }
        }
    }

    fn record_choice(&mut self, record: &FactRecord, slot: u64, choice: Choice) -> CheckResult {
        if let Some(known) = self.choice(slot) {
            self.check_same_choice(record, slot, known, choice.value)?;
        }
        let is_later = |id: &EntryId| self.entries.get(*id).entry.term > choice.epoch;
        let mut later = self.entries.ids_at(slot).take_while(is_later);
        if let Some(id) = later.find(|id| !self.has_value(*id, choice.value)) {
            self.skipped.refuse(Clause::ChosenValueStays, record, self.acceptance(slot, id))?;
        }
        drop(later);
        self.chosen.grow_to(slot as usize, &None);
        self.chosen[slot as usize - 1] = Some(choice);
        Ok(())
    }

    /// The node begins to list its votes above a slot.
    pub(super) fn begin_recovery(&mut self, node: usize, after: u64) {
        let votes = &mut self.nodes[node].votes;
        (votes.is_recovering, votes.listed_after) = (true, Some(after));
        votes.listings += 1;
    }

    /// Checks the votes that a node has not listed again. Call it once the node has reported its promise.
    pub(super) fn end_recovery(&mut self, node: usize, record: &FactRecord) -> CheckResult {
        let member = &mut self.nodes[node];
        member.votes.is_recovering = false;
        let in_snapshot = self.snapshots.last().map(|snapshot| snapshot.index);
        let after = member.votes.listed_after.max(member.applied).max(in_snapshot).unwrap_or(0);
        for slot in after.saturating_add(1)..=self.nodes[node].votes.slots.len() as u64 {
            let votes = &self.nodes[node].votes;
            if !votes.is_confirmed(&votes.slots[slot as usize - 1]) {
                self.drop_vote(node, record, slot)?;
            }
        }
        Ok(())
    }

    /// Checks that the node may remove its votes after a slot.
    pub(super) fn truncate_votes(
        &mut self,
        node: usize,
        record: &FactRecord,
        last: u64,
    ) -> CheckResult {
        let slots = last.saturating_add(1)..=self.nodes[node].votes.slots.len() as u64;
        slots.into_iter().try_for_each(|slot| self.drop_vote(node, record, slot))?;
        self.nodes[node].votes.slots.truncate(last as usize);
        Ok(())
    }

    /// Only the leader of a later epoch can replace the votes of a node, and it keeps each chosen value.
    fn drop_vote(&mut self, node: usize, record: &FactRecord, slot: u64) -> CheckResult {
        let member = &mut self.nodes[node];
        let vote = std::mem::take(&mut member.votes.slots[slot as usize - 1]);
        let promise = Some(member.current_term).filter(|term| *term > 0);
        let Some(entry) = self.entries.entry(vote.id).filter(|_| !self.is_logged(node)) else {
            return Ok(());
        };
        let is_chosen = |it: &Choice| it.epoch <= entry.term && it.value == entry.digest;
        let contradiction = match self.choice(slot).filter(is_chosen) {
            Some(choice) => choice.contradiction(slot),
            None if promise.is_none_or(|promise| promise > entry.term) => return Ok(()),
            None => Contradiction::Accepted { slot, entry, node: record.node, time: vote.time },
        };
        self.skipped.refuse(Clause::DurableEntriesStay, record, contradiction)
    }
}
