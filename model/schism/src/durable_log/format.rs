//! The types of the entries and snapshots of a durable log, and their encoding.

use super::records::{read_numbers, write_numbers};
use crate::fact::{self, Config, NodeSet};
use crate::{Fact, RequestId};
use schism_history::internal::hasher::StableHasher;
use std::hash::Hasher;

/// The index and the term of an entry.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Position {
    /// The first entry of a log has the index 1.
    pub index: u64,
    /// The term in which a leader created the entry.
    pub term: u64,
}

/// The parts of a snapshot that the reference model checks.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct SnapshotSummary {
    /// The last entry that it contains.
    pub position: Position,
    /// Equal states must have equal digests.
    pub digest: u64,
    /// The configuration at that entry, if the members can change.
    pub config: Option<Config>,
}

impl SnapshotSummary {
    pub(super) const fn to_fact(self) -> Fact {
        Fact::Snapshot { index: self.position.index, term: self.position.term, digest: self.digest }
    }
}

/// Lets a [`DurableLog`](super::DurableLog) hold the library's own types, which saves their conversion.
pub trait LogFormat {
    /// An entry, which knows its index and its term.
    type Entry;
    /// A snapshot of the state machine.
    type Snapshot;

    /// The index and the term of an entry.
    fn position(entry: &Self::Entry) -> Position;
    /// The parts of an entry that the reference model checks.
    fn entry_fact(entry: &Self::Entry) -> fact::Entry;
    /// See [`Entry::config`].
    fn entry_config(_entry: &Self::Entry) -> Option<Config> {
        None
    }
    /// Appends an entry to the bytes.
    fn encode_entry(entry: &Self::Entry, bytes: &mut Vec<u8>);
    /// The inverse of [`LogFormat::encode_entry`].
    fn decode_entry(bytes: &[u8]) -> Option<Self::Entry>;

    /// The parts of a snapshot that the reference model checks.
    fn summary(snapshot: &Self::Snapshot) -> SnapshotSummary;
    /// Appends a snapshot to the bytes.
    fn encode_snapshot(snapshot: &Self::Snapshot, bytes: &mut Vec<u8>);
    /// The inverse of [`LogFormat::encode_snapshot`].
    fn decode_snapshot(bytes: &[u8]) -> Option<Self::Snapshot>;
}

/// The default format, whose [entries](Entry) and [snapshots](Snapshot) hold bytes.
#[derive(Clone, Copy, Debug)]
pub struct Plain;

/// An entry in the [`Plain`] format.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Entry {
    /// The first entry of a log has the index 1.
    pub index: u64,
    /// The term in which a leader created the entry.
    pub term: u64,
    /// Any encoding of the library's entry that is the same on all nodes.
    pub data: Vec<u8>,
    /// The request of a client that it carries. The reference model then checks that no acknowledged write is lost.
    pub request: Option<RequestId>,
    /// The new configuration, if the library uses it as soon as the entry is in the log.
    pub config: Option<Config>,
}

impl Entry {
    /// An entry without a request and without a configuration.
    #[must_use]
    pub const fn new(index: u64, term: u64, data: Vec<u8>) -> Entry {
        Entry { index, term, data, request: None, config: None }
    }

    /// Sets [`Entry::request`].
    #[must_use]
    pub fn with_request(self, request: Option<RequestId>) -> Entry {
        Entry { request, ..self }
    }

    /// Sets [`Entry::config`].
    #[must_use]
    pub fn with_config(self, config: Option<Config>) -> Entry {
        Entry { config, ..self }
    }
}

/// A snapshot in the [`Plain`] format.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Snapshot {
    /// The index of the last entry that it contains.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The state machine. Equal states must have equal bytes.
    pub data: Vec<u8>,
    /// The configuration at that entry, if the members can change.
    pub config: Option<Config>,
}

fn digest(bytes: &[u8]) -> u64 {
    let mut hasher = StableHasher::default();
    hasher.write(bytes);
    hasher.finish()
}

fn write_config(bytes: &mut Vec<u8>, config: Option<Config>) {
    bytes.push(config.is_some().into());
    config
        .into_iter()
        .for_each(|it| write_numbers(bytes, &[it.voters.0, it.outgoing.0, it.learners.0]));
}

fn read_config(bytes: &[u8]) -> Option<(Option<Config>, &[u8])> {
    let (&1, rest) = bytes.split_first()? else { return Some((None, &bytes[1..])) };
    let (sets, rest) = read_numbers(rest)?;
    let [voters, outgoing, learners] = sets.map(NodeSet);
    Some((Some(Config { voters, outgoing, learners }), rest))
}

impl LogFormat for Plain {
    type Entry = Entry;
    type Snapshot = Snapshot;

    fn position(entry: &Entry) -> Position {
        Position { index: entry.index, term: entry.term }
    }

    fn entry_fact(entry: &Entry) -> fact::Entry {
        fact::Entry { term: entry.term, digest: digest(&entry.data), request: entry.request }
    }

    fn entry_config(entry: &Entry) -> Option<Config> {
        entry.config
    }

    fn encode_entry(entry: &Entry, bytes: &mut Vec<u8>) {
        let request = entry.request.map_or([0, 0], |id| [1, id.into()]);
        write_numbers(bytes, &[entry.index, entry.term, request[0], request[1]]);
        write_config(bytes, entry.config);
        bytes.extend_from_slice(&entry.data);
    }

    fn decode_entry(bytes: &[u8]) -> Option<Entry> {
        let ([index, term, has_request, request], rest) = read_numbers(bytes)?;
        let (config, data) = read_config(rest)?;
        let request = (has_request != 0).then(|| request.into());
        Some(Entry { index, term, data: data.to_vec(), request, config })
    }

    fn summary(snapshot: &Snapshot) -> SnapshotSummary {
        let position = Position { index: snapshot.index, term: snapshot.term };
        SnapshotSummary { position, digest: digest(&snapshot.data), config: snapshot.config }
    }

    fn encode_snapshot(snapshot: &Snapshot, bytes: &mut Vec<u8>) {
        write_numbers(bytes, &[snapshot.index, snapshot.term]);
        write_config(bytes, snapshot.config);
        bytes.extend_from_slice(&snapshot.data);
    }

    fn decode_snapshot(bytes: &[u8]) -> Option<Snapshot> {
        let ([index, term], rest) = read_numbers(bytes)?;
        let (config, data) = read_config(rest)?;
        Some(Snapshot { index, term, data: data.to_vec(), config })
    }
}
