//! Follows one entry through the logs that nodes report as facts: who has it, and who lost it.
//!
//! Reports may be incomplete, so the answer can also be that it is unknown.

use schism_history::id::{NodeId, RequestId};
use schism_reference::fact::{Entry, Fact, FactRecord};
use std::collections::BTreeMap;

/// The entry to look for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SoughtEntry {
    /// Any entry that carries this request. It can have several, if the request was sent again.
    Request(RequestId),
    /// The entry at this index.
    At(u64, Entry),
}

impl SoughtEntry {
    fn matches(&self, index: u64, entry: &Entry) -> bool {
        match self {
            SoughtEntry::Request(request) => entry.request == Some(*request),
            SoughtEntry::At(at, sought) => *at == index && sought == entry,
        }
    }

    /// All places of the entry in logs: its index and its term there.
    fn places(self, facts: &[FactRecord]) -> impl Iterator<Item = (u64, u64)> {
        facts.iter().filter_map(move |record| match record.fact {
            Fact::Appended { index, entry } if self.matches(index, &entry) => {
                Some((index, entry.term))
            }
            _ => None,
        })
    }
}

/// Whether a node has the entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CopyState {
    /// It is in the node's log.
    Present,
    /// It is not in the node's log.
    Missing,
    /// The node does not report its log, but no message can have brought it the write yet.
    Unreached,
    /// It may have it or not.
    Unknown,
}

/// The logs of all nodes, as far as they were reported, with the place of one entry.
pub(crate) struct ReportedLogs {
    sought: SoughtEntry,
    /// The lowest index at which any node ever had the entry; `None` if none ever had it.
    first_index: Option<u64>,
    /// The highest term that the entry ever had.
    pub last_term: Option<u64>,
    logs: BTreeMap<NodeId, ReportedLog>,
}

impl ReportedLogs {
    /// Logs before the first fact. `all_facts` are the facts of the whole run.
    pub(crate) fn new(sought: SoughtEntry, all_facts: &[FactRecord]) -> ReportedLogs {
        let first_index = sought.places(all_facts).map(|(index, _)| index).min();
        let last_term = sought.places(all_facts).map(|(_, term)| term).max();
        ReportedLogs { sought, first_index, last_term, logs: BTreeMap::new() }
    }

    /// Takes the next fact of the run.
    pub(crate) fn record(&mut self, record: &FactRecord) {
        self.logs.entry(record.node).or_default().record(&record.fact);
    }

    /// Whether the node has the entry now.
    pub(crate) fn copy_at(&self, node: NodeId) -> CopyState {
        let Some(log) = self.logs.get(&node).filter(|log| log.is_known) else {
            return CopyState::Unknown;
        };
        let mut entries = (log.unknown_until + 1..).zip(&log.entries);
        if entries.any(|(index, entry)| self.sought.matches(index, entry)) {
            CopyState::Present
        } else if log.unknown_until.max(log.restored_last) >= self.first_index.unwrap_or(1) {
            CopyState::Unknown
        } else {
            CopyState::Missing
        }
    }

    /// Whether the node's log contains the entry at or below this index.
    pub(crate) fn has_up_to(&self, node: NodeId, last: u64) -> bool {
        self.logs.get(&node).is_some_and(|log| {
            let mut entries = (log.unknown_until + 1..=last).zip(&log.entries);
            entries.any(|(index, entry)| self.sought.matches(index, entry))
        })
    }
}

/// The log of one node.
#[derive(Default)]
pub(crate) struct ReportedLog {
    is_known: bool,
    /// The entries up to this index are unknown.
    unknown_until: u64,
    /// The entries after `unknown_until`.
    entries: Vec<Entry>,
    /// A node that has started reports its log again, one entry after the other. This is the index
    /// of the last one until that is done, then 0.
    restored_last: u64,
}

impl ReportedLog {
    /// Takes the next fact that the node reports.
    pub(crate) fn record(&mut self, fact: &Fact) {
        match *fact {
            Fact::Booted { applied, log_last } => self.restart(log_last.max(applied)),
            Fact::Appended { index, entry } if index > 0 => self.append(index, entry),
            // A snapshot from another node replaces the log up to there.
            Fact::Snapshot { index, .. } if index > self.last() => self.restart(index),
            _ => {}
        }
    }

    /// The entries that are known, each with its index. Earlier ones are in a snapshot, or were not
    /// reported.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (u64, Entry)> {
        (self.unknown_until + 1..).zip(self.entries.iter().copied())
    }

    /// Whether the node has reported anything about its log.
    pub(crate) const fn is_known(&self) -> bool {
        self.is_known
    }

    /// The index of the first known entry.
    pub(crate) const fn first_index(&self) -> u64 {
        self.unknown_until + 1
    }

    /// Whether the node is still reporting its log again after a start.
    pub(crate) const fn is_being_restored(&self) -> bool {
        self.restored_last != 0
    }

    fn restart(&mut self, last: u64) {
        let (is_known, entries) = (true, Vec::new());
        *self = ReportedLog { is_known, unknown_until: last, entries, restored_last: last };
    }

    fn last(&self) -> u64 {
        self.unknown_until + self.entries.len() as u64
    }

    /// Writes an entry and drops all later ones.
    fn append(&mut self, index: u64, entry: Entry) {
        if !self.is_known || index <= self.unknown_until || index > self.last() + 1 {
            self.is_known = true;
            self.unknown_until = index - 1;
            self.entries.clear();
        }
        self.entries.truncate((index - self.unknown_until - 1) as usize);
        self.entries.push(entry);
        if index >= self.restored_last {
            self.restored_last = 0;
        }
    }
}
