//! The durable log as the library's storage, and the encoding of the library's entries and snapshots.
//!
//! The library owns the store, and the server accesses it through the library, so no lock or second
//! handle is needed.

use crate::fact_reporter::entry_fact;
use crate::node_id;
use crate::raft_rs::membership::config_fact;
use ::raft::eraftpb::{self, ConfState, Entry, EntryType, Snapshot};
use ::raft::util::limit_size;
use ::raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};
use protobuf::{Message, ProtobufEnum};
use schism::durable_log::{Contents, DurableLog, HardState, LogFormat, Position, SnapshotSummary};
use schism_history::internal::hasher::StableHasher;
use schism_reference::fact;
use std::cell::Cell;
use std::hash::Hasher;

/// The types of raft-rs. Saved failures depend on the sizes of their records.
pub(crate) struct RaftFormat;

/// The state that was recovered from the disk.
pub(crate) type Recovered = Contents<RaftFormat>;

impl LogFormat for RaftFormat {
    type Entry = Entry;
    type Snapshot = Snapshot;

    fn position(entry: &Entry) -> Position {
        Position { index: entry.index, term: entry.term }
    }

    fn entry_fact(entry: &Entry) -> fact::Entry {
        entry_fact(entry)
    }

    fn encode_entry(entry: &Entry, bytes: &mut Vec<u8>) {
        bytes.push(entry.entry_type.value() as u8);
        bytes.extend_from_slice(&entry.index.to_le_bytes());
        bytes.extend_from_slice(&entry.term.to_le_bytes());
        // The field `context` is not stored: the adapter doesn't use it.
        bytes.extend_from_slice(&entry.data);
    }

    fn decode_entry(bytes: &[u8]) -> Option<Entry> {
        let (entry_type, rest) = bytes.split_first()?;
        let (index, rest) = rest.split_first_chunk()?;
        let (term, data) = rest.split_first_chunk()?;
        Some(Entry {
            entry_type: EntryType::from_i32((*entry_type).into())?,
            index: u64::from_le_bytes(*index),
            term: u64::from_le_bytes(*term),
            data: data.to_vec().into(),
            ..Entry::default()
        })
    }

    fn summary(snapshot: &Snapshot) -> SnapshotSummary {
        let (mut digest, metadata) = (StableHasher::default(), snapshot.get_metadata());
        digest.write(&snapshot.data);
        SnapshotSummary {
            position: Position { index: metadata.index, term: metadata.term },
            digest: digest.finish(),
            config: Some(config_fact(metadata.get_conf_state())),
        }
    }

    fn encode_snapshot(snapshot: &Snapshot, bytes: &mut Vec<u8>) {
        bytes.extend(snapshot.write_to_bytes().expect("a snapshot has no field that is required"));
    }

    fn decode_snapshot(bytes: &[u8]) -> Option<Snapshot> {
        Snapshot::parse_from_bytes(bytes).ok()
    }
}

/// Converts the library's hard state.
pub(crate) fn hard_state(state: &eraftpb::HardState) -> HardState {
    HardState { term: state.term, vote: node_id(state.vote), commit: state.commit }
}

/// The log, and the initial members.
pub(crate) struct LogStore {
    pub log: DurableLog<RaftFormat>,
    initial_members: ConfState,
    /// Whether the library requested a newer snapshot than this one.
    snapshot_outdated: Cell<bool>,
}

impl LogStore {
    /// `initial_members` are those of a new cluster, used if there is no snapshot.
    #[must_use]
    pub(crate) const fn new(log: DurableLog<RaftFormat>, initial_members: ConfState) -> LogStore {
        LogStore { log, initial_members, snapshot_outdated: Cell::new(false) }
    }

    /// Whether a newer snapshot has been requested since the last call.
    #[must_use]
    pub(crate) fn wants_snapshot(&self) -> bool {
        self.snapshot_outdated.take()
    }
}

impl Storage for LogStore {
    fn initial_state(&self) -> Result<RaftState> {
        let HardState { term, vote, commit } = self.log.state();
        let state = eraftpb::HardState {
            term,
            vote: vote.map_or(0, u64::from),
            commit,
            ..Default::default()
        };
        let members = self.log.snapshot().map(|it| it.get_metadata().get_conf_state());
        Ok(RaftState::new(state, members.unwrap_or(&self.initial_members).clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        let first = self.log.base().index + 1;
        if low < first {
            return Err(Error::Store(StorageError::Compacted));
        }
        let mut entries =
            self.log.entries()[(low - first) as usize..(high - first) as usize].to_vec();
        limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> Result<u64> {
        match self.log.term_at(index) {
            Some(term) => Ok(term),
            None if index < self.log.base().index => Err(Error::Store(StorageError::Compacted)),
            None => Err(Error::Store(StorageError::Unavailable)),
        }
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.log.base().index + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.log.last_index())
    }

    fn snapshot(&self, request_index: u64, to: u64) -> Result<Snapshot> {
        // The library rejects a snapshot in which its receiver is no member.
        let fits = |snapshot: &&Snapshot| {
            let metadata = snapshot.get_metadata();
            metadata.index >= request_index && is_member(metadata.get_conf_state(), to)
        };
        self.log.snapshot().filter(fits).cloned().ok_or_else(|| {
            self.snapshot_outdated.set(true);
            Error::Store(StorageError::SnapshotTemporarilyUnavailable)
        })
    }
}

/// Whether a node is a member, with or without a vote.
fn is_member(members: &ConfState, node: u64) -> bool {
    let lists = [&members.voters, &members.voters_outgoing, &members.learners];
    lists.into_iter().any(|list| list.contains(&node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ::raft::storage::MemStorage;
    use schism::{Io, NodeId, Seed};

    fn entry(index: u64, term: u64, size: u64) -> Entry {
        let mut entry = Entry::default();
        (entry.index, entry.term, entry.data) = (index, term, vec![7; size as usize].into());
        entry
    }

    #[test]
    fn the_store_behaves_like_the_librarys_own() {
        for seed in 0..200 {
            let mut draws = Seed(seed).draws();
            let io = &mut Io::<crate::raft_rs::Server>::new(NodeId(1), [NodeId(1)].into(), Seed(0));
            let mut ours =
                LogStore::new(DurableLog::open(None, io), (vec![1, 2, 3], vec![]).into());
            let theirs = MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
            for round in 0..20 {
                let first = draws.between(1, ours.log.last_index() + 1);
                let count = draws.between(1, 4);
                let entries: Vec<Entry> =
                    (first..first + count).map(|i| entry(i, round, draws.below(40))).collect();
                theirs.wl().append(&entries).expect("it joins the log");
                entries.into_iter().for_each(|entry| ours.log.append(entry));
                let last = ours.log.last_index();
                assert_eq!(Ok(last), theirs.last_index());
                assert_eq!(ours.first_index(), theirs.first_index());
                for index in 0..last + 3 {
                    assert_eq!(ours.term(index), theirs.term(index), "term of {index}");
                }
                let low = draws.between(0, last);
                let high = draws.between(low.max(1), last + 1);
                let size = draws.chance(1, 2).then(|| draws.below(100));
                let context = || GetEntriesContext::empty(false);
                assert_eq!(
                    ours.entries(low, high, size, context()),
                    theirs.entries(low, high, size, context()),
                    "{low}..{high} of at most {size:?}"
                );
            }
            let (ours, theirs) = (ours.initial_state(), theirs.initial_state());
            assert_eq!(ours.map(|s| s.conf_state), theirs.map(|s| s.conf_state));
        }
    }
}
