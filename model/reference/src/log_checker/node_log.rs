//! Stores the nodes' logs, as far as they were reported, so that they can be compared quickly.
//!
//! Each distinct pair of index and term has one id in a shared table. The
//! table holds the entry, the id of the entry before it, and the set of nodes that reported it
//! durable. By Log Matching an id identifies the whole log up to that entry, so two logs are
//! compared by comparing two numbers.

use super::persistent::{GrowableList, ListKind};
use crate::fact::Entry;
use schism_history::id::NodeId;
use schism_history::time::Time;

/// The position of an entry in [`EntryTable`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EntryId(u32);

impl Default for EntryId {
    fn default() -> EntryId {
        EntryId::UNKNOWN
    }
}

impl EntryId {
    /// Stands for an entry that is not known.
    pub const UNKNOWN: EntryId = EntryId(u32::MAX);
    /// The predecessor of the first entry of a log.
    pub const ROOT: EntryId = EntryId(u32::MAX - 1);

    #[inline]
    pub fn is_known(self) -> bool {
        self.0 < EntryId::ROOT.0
    }
}

/// An entry at some index. Any number of logs may contain it.
#[derive(Clone, Copy, Debug)]
pub struct KnownEntry {
    pub entry: Entry,
    /// The entry before it in the log.
    pub predecessor: EntryId,
    /// All nodes that ever reported it durable: bit 0 is n1.
    pub holders: u64,
    /// The first node that reported it.
    pub node: NodeId,
    /// Virtual time of the first report.
    pub time: Time,
    /// The next entry in the list of entries with the same index.
    next: EntryId,
}

/// All entries that any node ever reported durable.
#[derive(Clone, Debug)]
pub struct EntryTable<K: ListKind> {
    /// For each index the start of a linked list of its entries, the highest term first.
    heads: K::List<EntryId>,
    rows: K::List<KnownEntry>,
}

impl<K: ListKind> Default for EntryTable<K> {
    fn default() -> Self {
        EntryTable { heads: K::List::default(), rows: K::List::default() }
    }
}

impl<K: ListKind> EntryTable<K> {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    #[inline]
    pub fn get(&self, id: EntryId) -> &KnownEntry {
        &self.rows[id.0 as usize]
    }

    #[inline]
    pub fn get_mut(&mut self, id: EntryId) -> &mut KnownEntry {
        &mut self.rows[id.0 as usize]
    }

    /// The entry with this id, if it is known.
    pub fn entry(&self, id: EntryId) -> Option<Entry> {
        id.is_known().then(|| self.get(id).entry)
    }

    /// The highest index of any reported entry.
    pub fn last(&self) -> u64 {
        self.heads.len() as u64
    }

    /// The ids of all entries that were reported at an index.
    pub fn ids_at(&self, index: u64) -> impl Iterator<Item = EntryId> {
        let mut id = self.heads.get(index as usize - 1).copied().unwrap_or(EntryId::UNKNOWN);
        std::iter::from_fn(move || {
            let found = id.is_known().then_some(id)?;
            id = self.get(found).next;
            Some(found)
        })
    }

    /// The id of the entry with this index and term, if it was reported.
    #[inline]
    pub fn find(&self, index: u64, term: u64) -> Option<EntryId> {
        let id = self.ids_at(index).find(|id| self.get(*id).entry.term <= term);
        id.filter(|id| self.get(*id).entry.term == term)
    }

    /// Adds an entry that no node has reported before.
    pub fn add(
        &mut self,
        index: u64,
        entry: Entry,
        predecessor: EntryId,
        node: NodeId,
        time: Time,
    ) -> EntryId {
        let at = index as usize - 1;
        self.heads.grow_to(at + 1, &EntryId::UNKNOWN);
        let id = EntryId(self.rows.len() as u32);
        let later =
            self.ids_at(index).take_while(|it| self.get(*it).entry.term > entry.term).last();
        let link = match later {
            Some(later) => &mut self.get_mut(later).next,
            None => &mut self.heads[at],
        };
        let next = std::mem::replace(link, id);
        self.rows.push(KnownEntry { entry, predecessor, holders: 0, node, time, next });
        id
    }
}

/// One node's log, as far as it was reported.
#[derive(Clone, Debug)]
pub struct NodeLog<K: ListKind> {
    /// Whether the node has reported where its log ends since it last started.
    known: bool,
    /// The entries up to this index are unknown.
    unknown_until: u64,
    /// The highest value that `unknown_until` has ever had.
    pub(super) ever_unknown_until: u64,
    /// The entries after `unknown_until`.
    ids: K::List<EntryId>,
}

impl<K: ListKind> Default for NodeLog<K> {
    fn default() -> Self {
        NodeLog { known: false, unknown_until: 0, ever_unknown_until: 0, ids: K::List::default() }
    }
}

impl<K: ListKind> NodeLog<K> {
    #[inline]
    pub fn known(&self) -> bool {
        self.known
    }

    /// The index of the last entry.
    #[inline]
    pub fn last(&self) -> u64 {
        self.unknown_until + self.ids.len() as u64
    }

    /// The lowest index at which an entry can be known; `u64::MAX` if the whole log is unknown.
    #[inline]
    pub fn first_known(&self) -> u64 {
        if self.known { self.unknown_until.saturating_add(1) } else { u64::MAX }
    }

    /// Whether the log may have an entry at this index whose contents are unknown.
    #[inline]
    pub fn is_unknown(&self, index: u64) -> bool {
        !self.known || index <= self.unknown_until
    }

    /// Whether the node may once have had an entry at this index that it has not reported.
    #[inline]
    pub fn was_unknown(&self, index: u64) -> bool {
        !self.known || index <= self.ever_unknown_until
    }

    /// The entry at this index, or [`EntryId::UNKNOWN`].
    #[inline]
    pub fn id_at(&self, index: u64) -> EntryId {
        let above = index.wrapping_sub(self.unknown_until + 1) as usize;
        self.ids.get(above).copied().unwrap_or(EntryId::UNKNOWN)
    }

    /// The predecessor of an entry that is written at this index.
    #[inline]
    pub fn predecessor(&self, index: u64) -> EntryId {
        if index == 1 { EntryId::ROOT } else { self.id_at(index - 1) }
    }

    /// Writes an entry and drops everything after it. If this leaves a gap, or falls into the
    /// unknown part of the log, everything before the entry counts as unknown.
    #[inline]
    pub fn write(&mut self, index: u64, id: EntryId) {
        if self.is_unknown(index) || index > self.last() + 1 {
            self.reset_to(index - 1);
        }
        self.ids.truncate((index - self.unknown_until - 1) as usize);
        self.ids.push(id);
    }

    /// Drops the entries after an index.
    pub fn truncate(&mut self, last: u64) {
        self.unknown_until = self.unknown_until.min(last);
        self.ids.truncate((last - self.unknown_until) as usize);
    }

    /// Records that the log ends at index `last` with unknown contents.
    pub fn reset_to(&mut self, last: u64) {
        self.known = true;
        self.unknown_until = last;
        self.ever_unknown_until = self.ever_unknown_until.max(last);
        self.ids.truncate(0);
    }

    /// Records that nothing is known about the log.
    pub fn forget(&mut self) {
        self.reset_to(0);
        self.known = false;
    }
}
