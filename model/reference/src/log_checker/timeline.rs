//! Keeps the reference's state after every fact of a run, so that reports can show each of them.
//!
//! The states share what they have in common, so a run with many facts needs little memory.

use super::commit::SnapshotRecord;
use super::node_log::{EntryId, NodeLog};
use super::persistent::{GrowableList, ListKind};
use super::{LogChecker, NodeRecord, PersistentLogChecker};
use crate::clause::Refusal;
use crate::fact::FactRecord;
use crate::protocol::Protocol;
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use std::fmt::Write;
use std::hash::{Hash, Hasher};

/// The states of one run, up to its end or to the first refused fact.
#[derive(Clone, Debug)]
pub struct Timeline {
    /// The initial state, then one state for each accepted fact.
    states: Vec<PersistentLogChecker>,
    /// Why the fact after the last state was refused, if one was.
    refusal: Option<Box<Refusal>>,
}

impl Timeline {
    /// Processes the facts of a run in a cluster of `nodes` nodes, with the protocol that its check declares.
    // The caller's crate compiles an inlined function, so `report` can compile this one without optimisation.
    #[inline]
    #[must_use]
    pub fn from_facts(nodes: u32, protocol: Option<Protocol>, facts: &[FactRecord]) -> Timeline {
        let mut states = vec![PersistentLogChecker::new(nodes).with_protocol(protocol)];
        for record in facts {
            let mut next = states[states.len() - 1].clone();
            if let Err(refusal) = next.check_fact(record) {
                return Timeline { states, refusal: Some(refusal) };
            }
            states.push(next);
        }
        Timeline { states, refusal: None }
    }

    /// The state after this number of facts, or the last state if there are fewer.
    #[must_use]
    pub fn after(&self, facts: usize) -> &PersistentLogChecker {
        &self.states[facts.min(self.states.len() - 1)]
    }

    /// The state at the end.
    #[must_use]
    pub fn last(&self) -> &PersistentLogChecker {
        self.after(usize::MAX)
    }

    /// The index of the refused fact, and why it was refused.
    #[must_use]
    pub fn refused(&self) -> Option<(usize, &Refusal)> {
        self.refusal.as_deref().map(|refusal| (self.states.len() - 1, refusal))
    }
}

/// Maximum number of log entries that are printed; longer logs are shortened in the middle.
const PRINTED_ENTRIES_MAX: u64 = 6;

impl<K: ListKind> LogChecker<K> {
    /// A digest of everything that can influence whether later facts are refused.
    pub fn digest(&self) -> u64 {
        let mut hasher = StableHasher::new(0x5efe);
        for member in self.nodes.iter() {
            self.hash_member(member, &mut hasher);
        }
        let mut leaders: Vec<_> =
            self.leaders.iter().map(|leader| (leader.term, leader.node)).collect();
        leaders.sort_unstable();
        leaders.hash(&mut hasher);
        for index in 1..=self.entries.last() {
            let mut known: Vec<_> =
                self.entries.ids_at(index).map(|id| self.entry_key(id)).collect();
            known.sort_unstable();
            known.hash(&mut hasher);
        }
        (self.committed.len(), self.applied.len()).hash(&mut hasher);
        for committed in self.committed.iter() {
            (self.term_of(committed.entry), committed.term).hash(&mut hasher);
        }
        for applied in self.applied.iter() {
            applied.map(|first| first.entry).hash(&mut hasher);
        }
        self.highest_restored_index.hash(&mut hasher);
        self.requests.hash_into(&mut hasher);
        self.configs.hash_into(&mut hasher, |id| self.term_of(id));
        let mut snapshots: Vec<_> = self.snapshots.iter().map(SnapshotRecord::key).collect();
        snapshots.sort_unstable();
        snapshots.hash(&mut hasher);
        self.gaps.iter().for_each(|gap| (&gap.indexes, gap.clause).hash(&mut hasher));
        for choice in self.chosen.iter() {
            choice.map(|it| (it.value, it.epoch)).hash(&mut hasher);
        }
        self.quorums.all.iter().for_each(|it| it.0.hash(&mut hasher));
        (self.quorums.has_changed, self.protocol, self.is_by_slot, self.has_fixed_members)
            .hash(&mut hasher);
        self.owners.hash_into(&mut hasher);
        self.programs.iter().for_each(|program| program.hash_into(&mut hasher));
        hasher.finish()
    }

    fn hash_member(&self, member: &NodeRecord<K>, hasher: &mut StableHasher) {
        let restarted = |incarnation: u32| incarnation != member.incarnation;
        (member.highest_term, restarted(member.term_since.1), member.vote, member.vote_reported)
            .hash(hasher);
        (restarted(member.vote_since.1), member.current_term, member.elected_term).hash(hasher);
        (member.must_keep_index, member.commit, member.applied, member.reports_applied)
            .hash(hasher);
        (member.log.known(), member.log.last(), member.log.ever_unknown_until).hash(hasher);
        for index in 1..=member.log.last() {
            self.term_of(member.log.id_at(index)).hash(hasher);
        }
        member.config_usage.hash_into(hasher);
        member.damage.iter().for_each(|damage| damage.hash(hasher));
        let votes = &member.votes;
        (
            votes.is_recovering,
            votes.listed_after,
            votes.newest.map(|it| it.entry.term),
            votes.slots.len(),
        )
            .hash(hasher);
        for vote in votes.slots.iter() {
            (self.term_of(vote.id), votes.is_recovering && votes.is_confirmed(vote)).hash(hasher);
        }
        member.quorums.map(|(quorums, incarnation)| (quorums, restarted(incarnation))).hash(hasher);
    }

    /// The term and digest of an entry, the term of the entry before it, and the nodes that had it.
    fn entry_key(&self, id: EntryId) -> (u64, u64, u64, u64) {
        let known = self.entries.get(id);
        (known.entry.term, known.entry.digest, self.term_of(known.predecessor), known.holders)
    }

    /// The term of an entry, which identifies it at its index. The start of a log and unknown
    /// entries get the two largest numbers.
    fn term_of(&self, id: EntryId) -> u64 {
        match self.entries.entry(id) {
            Some(entry) => entry.term,
            None if id == EntryId::ROOT => u64::MAX - 1,
            None => u64::MAX,
        }
    }

    /// One line with everything that the node has reported. `None` if the node was not in the
    /// cluster at the start.
    pub fn describe_node(&self, node: NodeId) -> Option<String> {
        let member = self.nodes.get(node.index())?;
        let mut text = format!("term {}", member.highest_term);
        // Writing to a string cannot fail.
        if let Some(vote) = member.vote {
            let _ = write!(text, ", voted for {vote}");
        }
        if member.is_leader() {
            text.push_str(", leads");
        }
        if self.reports_log(node.index()) && !self.is_by_slot {
            let _ = write!(text, ", log {}", self.describe_log(&member.log));
        }
        if let Some(commit) = member.commit {
            let _ = write!(text, ", committed {commit}");
        }
        if let Some(applied) = member.applied {
            let _ = write!(text, ", applied {applied}");
        }
        Some(text)
    }

    fn describe_log(&self, log: &NodeLog<K>) -> String {
        let last = log.last();
        if last == 0 {
            return "empty".to_owned();
        }
        let mut text = String::new();
        for index in 1..=last {
            if last > PRINTED_ENTRIES_MAX && index > 1 && index + 3 < last {
                if index == 2 {
                    text.push_str(" ..");
                }
                continue;
            }
            let space = if text.is_empty() { "" } else { " " };
            let _ = match self.entries.entry(log.id_at(index)) {
                Some(entry) => write!(text, "{space}{index}.t{}", entry.term),
                None => write!(text, "{space}{index}.?"),
            };
        }
        text
    }
}
