//! Checks that a resource has one owner at a time, and that each fencing token has one owner.

use super::LogChecker;
use super::persistent::{GrowableList, ListKind};
use crate::clause::{CheckResult, Clause, Contradiction};
use crate::fact::FactRecord;
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use schism_history::time::Time;
use std::hash::Hash;

/// One report of [`Fact::Owns`](crate::Fact::Owns).
#[derive(Clone, Copy, Debug)]
struct Ownership {
    node: NodeId,
    token: Option<u64>,
    until: Option<Time>,
    time: Time,
}

impl Ownership {
    /// Whether the lease still lasted when the node reported it.
    fn was_in_time(&self) -> bool {
        self.until > Some(self.time)
    }
}

/// The owners of the resource of one checker.
#[derive(Clone, Debug)]
pub(super) struct Owners<K: ListKind> {
    /// The first report of each token, ordered by token.
    tokens: K::List<Ownership>,
    /// For each node, the lease that it relies on, if its end is known.
    leases: K::List<Option<Ownership>>,
}

impl<K: ListKind> Default for Owners<K> {
    fn default() -> Self {
        Owners { tokens: K::List::default(), leases: K::List::default() }
    }
}

impl<K: ListKind> Owners<K> {
    pub(super) fn has_tokens(&self) -> bool {
        !self.tokens.is_empty()
    }

    #[inline]
    pub(super) fn release(&mut self, node: usize) {
        if node < self.leases.len() {
            self.leases[node] = None;
        }
    }

    /// Hashes everything that can influence how later facts are judged.
    pub(super) fn hash_into(&self, hasher: &mut StableHasher) {
        self.tokens.iter().for_each(|it| (it.token, it.node, it.was_in_time()).hash(hasher));
        self.leases.iter().flatten().for_each(|it| (it.node, it.until).hash(hasher));
    }
}

impl<K: ListKind> LogChecker<K> {
    pub(super) fn check_owner(
        &mut self,
        node: usize,
        record: &FactRecord,
        token: Option<u64>,
        until: Option<Time>,
    ) -> CheckResult {
        let new = Ownership { node: record.node, token, until, time: record.time };
        let refuse = |Ownership { node, token, until, time }| {
            let contradiction = Contradiction::Owner { node, token, until, time };
            self.skipped.refuse(Clause::OneOwner, record, contradiction)
        };
        // A paused node can report a lease that has ended long ago. A late fact can hide a release.
        let lease = (new.was_in_time() && self.is_exact(node)).then_some(new);
        let overlaps = |it: &&Ownership| it.node != record.node && it.until > Some(record.time);
        if let Some(other) = lease.and(self.owners.leases.iter().flatten().find(overlaps)) {
            refuse(*other)?;
        }
        if token.is_some() {
            let position = self.owners.tokens.position_from_end(|it| it.token >= token);
            let mut later = (position..self.owners.tokens.len()).map(|it| &self.owners.tokens[it]);
            let replaces_it = |it: &&Ownership| it.node != record.node && it.was_in_time();
            if let Some(other) = lease.and_then(|_| later.find(replaces_it)) {
                refuse(*other)?;
            }
            match self.owners.tokens.get(position).filter(|it| it.token == token) {
                Some(first) if first.node != record.node => refuse(*first)?,
                Some(_) => {}
                None => self.owners.tokens.insert(position, new),
            }
        }
        self.owners.leases.grow_to(node + 1, &None);
        self.owners.leases[node] = lease;
        Ok(())
    }
}
