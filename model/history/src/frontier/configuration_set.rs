//! A set of configurations. Those that add nothing to another one are left out.

use crate::internal::hasher::StableHasher;
use std::hash::{Hash, Hasher};

/// A possible state, the slots whose operations have taken effect in it, and the last of these in
/// the log.
#[derive(Clone, Debug)]
pub(super) struct Configuration<State> {
    pub(super) state: State,
    pub(super) used: u128,
    pub(super) last: u32,
}

impl<State: Eq + Hash> Configuration<State> {
    pub(super) fn without(mut self, slots: u128) -> Self {
        self.used &= !slots;
        self
    }

    /// Hashes what two configurations must have in common for one to cover the other.
    #[inline]
    fn hash(&self, open: u128) -> u64 {
        let used = self.used & !open;
        let mut hasher = StableHasher::new(used as u64 ^ ((used >> 64) as u64).rotate_left(32));
        self.state.hash(&mut hasher);
        hasher.finish()
    }

    /// Compares two configurations. One covers the other if they differ only in `open` operations
    /// and it used fewer: it explains every continuation that the other one explains. Returns
    /// `Some(false)` if this one covers `new`. If `new` covers this one, it takes its place, and the
    /// result is `Some(true)`. Returns `None` if both are needed.
    #[inline]
    fn merge(&mut self, new: &Self, open: u128) -> Option<bool> {
        if (self.used ^ new.used) & !open != 0 || self.state != new.state {
            return None;
        }
        if self.used & !new.used == 0 {
            return Some(false);
        }
        (new.used & !self.used == 0).then(|| {
            self.used = new.used;
            self.last = new.last;
            true
        })
    }
}

/// Up to this number, it is faster to compare configurations one by one than to hash them.
const LINEAR_SCAN_MAX: usize = 12;

/// A set of configurations. States are compared in full; the hash only finds the slot.
pub(super) struct ConfigurationSet<State> {
    /// The configurations, in the order in which they were inserted. If they are changed, the set
    /// must be cleared before the next insertion.
    pub(super) all: Vec<Configuration<State>>,
    /// For each slot, one more than an index into `all`, or 0 if it is empty. The table itself is
    /// empty while there are few configurations.
    slots: Vec<u32>,
    /// Number of comparisons in the table that the budget has not paid for yet.
    pub(super) comparisons: u64,
}

impl<State: Eq + Hash> ConfigurationSet<State> {
    pub(super) const fn new() -> ConfigurationSet<State> {
        ConfigurationSet { all: Vec::new(), slots: Vec::new(), comparisons: 0 }
    }

    pub(super) fn clear(&mut self) {
        self.all.clear();
        self.slots.clear();
    }

    /// Removes and returns all configurations.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = Configuration<State>> + '_ {
        self.slots.clear();
        self.all.drain(..)
    }

    /// Adds a configuration, unless one that covers it is there; returns whether it was added.
    /// `open` are the slots of open operations. Slots that no configuration has used may be added to
    /// it between two insertions.
    #[inline]
    pub(super) fn insert(&mut self, new: Configuration<State>, open: u128) -> bool {
        if self.slots.is_empty() {
            for old in &mut self.all {
                if let Some(added) = old.merge(&new, open) {
                    return added;
                }
            }
            self.all.push(new);
            if self.all.len() > LINEAR_SCAN_MAX {
                self.grow(open);
            }
            return true;
        }
        let mut slot = self.slot(new.hash(open));
        while let Some(index) = self.slots[slot].checked_sub(1) {
            if let Some(added) = self.all[index as usize].merge(&new, open) {
                return added;
            }
            slot = (slot + 1) & (self.slots.len() - 1);
            self.comparisons += 1;
        }
        self.all.push(new);
        self.slots[slot] = self.all.len() as u32;
        if self.all.len() * 2 > self.slots.len() {
            self.grow(open);
        }
        true
    }

    #[inline]
    const fn slot(&self, hash: u64) -> usize {
        hash as usize & (self.slots.len() - 1)
    }

    #[cold]
    fn grow(&mut self, open: u128) {
        let len = (self.all.len() * 4).next_power_of_two();
        self.slots.clear();
        self.slots.resize(len, 0);
        for index in 0..self.all.len() {
            let mut slot = self.slot(self.all[index].hash(open));
            while self.slots[slot] != 0 {
                slot = (slot + 1) & (len - 1);
            }
            self.slots[slot] = index as u32 + 1;
        }
    }
}
