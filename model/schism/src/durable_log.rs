//! A durable log for the adapter of a consensus library. It stores the term, the vote, the entries, the configuration
//! and a snapshot on the simulated disk, and reports them to the reference model once they are durable.
//!
//! Changes are visible at once, and reach the disk together at the next [`DurableLog::sync`]:
//!
//! ```
//! use schism::durable_log::{DurableLog, Entry, HardState};
//! use schism::{Io, Node};
//!
//! fn start_a_term<N: Node>(io: &mut Io<N>) {
//!     let mut log: DurableLog = DurableLog::open(None, io);
//!     let (term, index) = (log.state().term + 1, log.last_index() + 1);
//!     log.set_state(HardState { term, vote: Some(io.id()), ..log.state() });
//!     log.append(Entry::new(index, term, Vec::new()));
//!     log.sync(io);
//! }
//! ```
//!
//! The log declares the protocol Raft. Call [`Check::protocol`](crate::Check::protocol) if yours is another.
//!
//! The log cannot see elections, commits and applied entries, so tell it about them with its `report_` methods.
//! `schism docs facts#report-facts-from-rust` explains that, and links to a complete adapter.

mod contents;
mod format;
#[doc(hidden)]
pub mod records;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use contents::Contents;
pub use format::{Entry, LogFormat, Plain, Position, Snapshot, SnapshotSummary};

use crate::fact::{self, Config};
use crate::{Fact, Io, Node, NodeId, Protocol, SyncToken};

/// The part of a node's state that is not in its log.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct HardState {
    /// The latest term that the node knows.
    pub term: u64,
    /// The node that it has voted for in that term.
    pub vote: Option<NodeId>,
    /// The index up to which the log is committed. Leave it at 0 if the library does not store it.
    pub commit: u64,
}

/// The log of one node; see the [module](self). It uses the files `wal`, `wal.1` and so on.
#[doc(alias("wal", "storage", "LogStore", "RaftStorage"))]
pub struct DurableLog<F: LogFormat = Plain> {
    contents: Contents<F>,
    /// `None` if the members never change.
    initial_config: Option<Config>,
    file: String,
    /// The records that have not been written, and their facts.
    buffer: Vec<u8>,
    unwritten: Written,
    reported: Reported,
}

/// The facts of one [write](DurableLog::write). They become true when it is durable.
#[derive(Default, Debug)]
#[must_use = "pass it to `report_durable` after the sync"]
pub struct Written {
    vote: Option<(u64, Option<NodeId>)>,
    changes: Vec<Change>,
}

#[doc(hidden)]
impl Written {
    /// For a write whose term and vote another write reports.
    pub fn without_vote(self) -> Written {
        Written { vote: None, ..self }
    }
}

#[derive(Debug)]
enum Change {
    Appended(u64, fact::Entry, Option<Config>),
    Compacted(SnapshotSummary),
    /// A snapshot has replaced a log that ended at this index.
    Installed(SnapshotSummary, u64),
    /// No entry is left after this index, and none at it.
    Emptied(u64),
}

impl Change {
    /// The index at which the log ends after this change, if the change sets that.
    const fn last_index(&self) -> Option<u64> {
        match self {
            Change::Appended(index, ..) | Change::Emptied(index) => Some(*index),
            Change::Installed(summary, _) => Some(summary.position.index),
            Change::Compacted(_) => None,
        }
    }
}

/// The last reports since the node started, or installed a snapshot.
#[derive(Default)]
struct Reported {
    vote: (u64, Option<NodeId>),
    leads: bool,
    commit: u64,
}

impl<F: LogFormat> DurableLog<F> {
    /// Recovers what the disk has kept, and reports that the node has started with the state of its snapshot.
    ///
    /// If the members can change, `initial_config` is the configuration of a new cluster. With `None`, all nodes are
    /// voters for the whole run.
    pub fn open<N: Node>(initial_config: Option<Config>, io: &mut Io<N>) -> DurableLog<F> {
        let mut log = DurableLog::recover(initial_config, true, io);
        log.report_start(log.contents.summary().position.index, io);
        log
    }

    /// The term, the vote and the commit index.
    #[must_use]
    pub const fn state(&self) -> HardState {
        self.contents.state
    }

    /// The latest snapshot.
    #[must_use]
    pub const fn snapshot(&self) -> Option<&F::Snapshot> {
        self.contents.snapshot.as_ref()
    }

    /// The entry before the first one of the log. Its index is 0 if nothing was compacted.
    #[must_use]
    pub const fn base(&self) -> Position {
        self.contents.base
    }

    /// The entries after the [base](DurableLog::base), oldest first.
    #[must_use]
    pub fn entries(&self) -> &[F::Entry] {
        &self.contents.entries
    }

    /// The entry at an index, unless the log does not reach it or has compacted it.
    #[must_use]
    pub fn entry(&self, index: u64) -> Option<&F::Entry> {
        self.entries().get(index.checked_sub(self.base().index + 1)? as usize)
    }

    /// The term of an entry, or that of the base.
    #[must_use]
    pub fn term_at(&self, index: u64) -> Option<u64> {
        let base = Some(self.base()).filter(|base| base.index == index);
        base.or_else(|| self.entry(index).map(F::position)).map(|it| it.term)
    }

    /// The index of the last entry, or that of the base if the log is empty.
    #[must_use]
    pub const fn last_index(&self) -> u64 {
        self.contents.last_index()
    }

    /// Replaces the term, the vote and the commit index.
    pub fn set_state(&mut self, state: HardState) {
        self.set_altered_state(state, state);
    }

    /// Adds an entry, and removes the existing ones from its index on.
    ///
    /// # Panics
    /// The entry would leave a gap, or its index is compacted.
    pub fn append(&mut self, entry: F::Entry) {
        records::add_entry::<F>(&mut self.buffer, &entry);
        self.append_in_memory(entry);
    }

    /// Removes the entries after an index.
    pub fn truncate(&mut self, last_index: u64) {
        if last_index >= self.last_index() {
            return;
        }
        records::add_truncation(&mut self.buffer, last_index);
        self.contents.truncate(last_index);
        self.unwritten.changes.push(match self.entry(last_index).map(F::entry_fact) {
            // That fact also says where the log ends.
            Some(entry) => Change::Appended(last_index, entry, None),
            None => Change::Emptied(self.last_index()),
        });
    }

    /// Stores a snapshot of the node's own state machine, and removes the entries up to the index `upto`.
    ///
    /// # Panics
    /// The log does not reach that index.
    pub fn compact(&mut self, snapshot: F::Snapshot, upto: u64) {
        let index = upto.max(self.base().index);
        let term = self.term_at(index).unwrap_or_else(|| panic!("the log has no entry {index}"));
        self.unwritten.changes.push(Change::Compacted(F::summary(&snapshot)));
        self.replace_snapshot(snapshot, Some(Position { index, term }));
    }

    /// Replaces the whole log by the snapshot of another node. Restore your state machine from it, too.
    ///
    /// To keep the entries after the snapshot (Raft, figure 13, step 6), [append](DurableLog::append) them again before
    /// the next sync.
    pub fn install_snapshot(&mut self, snapshot: F::Snapshot) {
        self.unwritten.changes.push(Change::Installed(F::summary(&snapshot), self.last_index()));
        self.replace_snapshot(snapshot, None);
    }

    fn replace_snapshot(&mut self, snapshot: F::Snapshot, base: Option<Position>) {
        records::add_snapshot::<F>(&mut self.buffer, &snapshot, base);
        self.contents.replace_snapshot(snapshot, base);
    }

    /// Writes and syncs the changes so far, and reports them. A crash keeps all of them or none. The node's later
    /// effects, such as its messages, wait for the sync. It does nothing if there are no changes.
    #[doc(alias("flush", "persist", "fsync"))]
    pub fn sync<N: Node>(&mut self, io: &mut Io<N>) {
        if !self.buffer.is_empty() {
            let written = self.write(io);
            self.sync_written(io);
            self.report_durable(written, io);
        }
    }

    /// Writes the changes so far without a sync, for a library with asynchronous storage. Keep the result until
    /// [`DurableLog::sync_later`] has completed, and then pass it to [`DurableLog::report_durable`].
    pub fn write<N: Node>(&mut self, io: &mut Io<N>) -> Written {
        records::join(&mut self.buffer);
        self.write_separately(io)
    }

    /// Like [`DurableLog::write`], but a crash can keep only the first changes.
    pub fn write_separately<N: Node>(&mut self, io: &mut Io<N>) -> Written {
        io.disk().append(&self.file, &self.buffer);
        self.buffer.clear();
        std::mem::take(&mut self.unwritten)
    }

    /// Makes all writes so far durable. Later effects wait for that.
    pub fn sync_written<N: Node>(&self, io: &mut Io<N>) {
        io.disk().sync(&self.file);
    }

    /// Begins to make all writes so far durable. [`Event::Synced`](crate::Event::Synced) then returns the token.
    pub fn sync_later<N: Node>(&self, token: SyncToken, io: &mut Io<N>) {
        io.disk().sync_later(&self.file, token);
    }

    /// Reports a write that has become durable. Report writes in their order.
    pub fn report_durable<N: Node>(&mut self, written: Written, io: &mut Io<N>) {
        written.vote.into_iter().for_each(|vote| self.report_vote(vote, io));
        let mut ends = written.changes.iter().enumerate().rev();
        let end = ends.find_map(|(position, change)| Some((position, change.last_index()?)));
        for (position, change) in written.changes.into_iter().enumerate() {
            let (index, config) = match change {
                Change::Emptied(last) => {
                    // Otherwise a later fact of this write says where the log ends.
                    if end == Some((position, last)) {
                        io.record_fact(Fact::Truncated { last });
                    }
                    continue;
                }
                Change::Appended(index, entry, config) => {
                    io.record_fact(Fact::Appended { index, entry });
                    (index, config)
                }
                Change::Compacted(summary) => {
                    io.record_fact(summary.to_fact());
                    continue;
                }
                Change::Installed(summary, former_last) => {
                    let index = summary.position.index;
                    io.record_fact(summary.to_fact());
                    // For the reference model, the node starts again with the state of another one.
                    let log_last = former_last.min(end.map_or(0, |(_, last)| last)).max(index);
                    io.record_fact(Fact::Booted { applied: index, log_last });
                    let earlier = std::mem::take(&mut self.reported);
                    self.report_vote(earlier.vote, io);
                    (index, summary.config)
                }
            };
            config.into_iter().for_each(|config| self.report_configuration(index, config, io));
        }
    }

    /// Whether this term and this vote are the last ones that were reported as durable.
    #[must_use]
    pub fn has_durable_vote(&self, term: u64, vote: Option<NodeId>) -> bool {
        self.reported.vote == (term, vote)
    }

    fn report_vote<N: Node>(&mut self, (term, vote): (u64, Option<NodeId>), io: &mut Io<N>) {
        if !self.has_durable_vote(term, vote) {
            self.reported.vote = (term, vote);
            io.record_fact(Fact::Term { term, vote });
        }
    }

    /// Reports whether the node leads its durable term. Call it after each sync; only an election is recorded.
    #[inline]
    pub fn report_leader<N: Node>(&mut self, leads: bool, io: &mut Io<N>) {
        if leads && !self.reported.leads {
            io.record_fact(Fact::Elected { term: self.reported.vote.0 });
        }
        self.reported.leads = leads;
    }

    /// Reports the node's commit index, if it has grown. Call it before you apply the entries.
    #[inline]
    pub fn report_commit<N: Node>(&mut self, index: u64, io: &mut Io<N>) {
        if index > self.reported.commit {
            self.reported.commit = index;
            io.record_fact(Fact::Committed { index });
        }
    }

    /// Reports the index up to which a leader counts its entries as stored on a follower. Call it when that index changes.
    #[inline]
    pub fn report_match<N: Node>(&self, follower: NodeId, index: u64, io: &mut Io<N>) {
        io.record_fact(Fact::Matched { follower, index });
    }

    /// Reports that the state machine has applied an entry. Call it before you answer the client. `is_effective` is
    /// false only if the state machine has skipped a request that it had applied before.
    pub fn report_applied<N: Node>(&self, entry: &F::Entry, is_effective: bool, io: &mut Io<N>) {
        let (index, entry) = (F::position(entry).index, F::entry_fact(entry));
        io.record_fact(Fact::Applied { index, entry, effective: is_effective });
    }

    /// Reports the configuration that the node uses since it applied the entry at an index. A library that uses a
    /// configuration as soon as it is in the log sets [`Entry::config`] instead.
    pub fn report_configuration<N: Node>(&self, index: u64, config: Config, io: &mut Io<N>) {
        if self.initial_config.is_some() {
            io.record_fact(Fact::Configured { index, config });
        }
    }
}

#[doc(hidden)]
impl<F: LogFormat> DurableLog<F> {
    /// The first part of [`DurableLog::open`]. Without the sync, a power loss could take what the node has read.
    pub fn recover<N: Node>(
        initial_config: Option<Config>,
        syncs: bool,
        io: &mut Io<N>,
    ) -> DurableLog<F> {
        let (mut contents, mut file) = (Contents::default(), "wal".to_owned());
        // Writing continues in the next file after a torn record. Saved failures depend on this layout.
        for number in 1.. {
            let bytes = io.disk().read(&file);
            let is_whole = records::recover(bytes, &mut contents) == bytes.len();
            if syncs && !bytes.is_empty() {
                io.disk().sync(&file);
            }
            if is_whole {
                break;
            }
            file = format!("wal.{number}");
        }
        let (buffer, unwritten, reported) = Default::default();
        DurableLog { contents, initial_config, file, buffer, unwritten, reported }
    }

    /// The second part of [`DurableLog::open`], for a state machine that has applied the entries up to `applied`.
    pub fn report_start<N: Node>(&mut self, applied: u64, io: &mut Io<N>) {
        io.record_fact(Fact::Protocol(Protocol::Raft));
        io.record_fact(Fact::Booted { applied, log_last: self.last_index() });
        if self.initial_config.is_none() {
            io.record_fact(Fact::FixedMembers);
        }
        // A crash may have come between a write and its facts.
        let summary = self.contents.summary();
        if self.contents.snapshot.is_some() {
            io.record_fact(summary.to_fact());
        }
        let mut config = (summary.position.index, summary.config.or(self.initial_config));
        for entry in &self.contents.entries {
            let index = F::position(entry).index;
            io.record_fact(Fact::Appended { index, entry: F::entry_fact(entry) });
            if let Some(new) = F::entry_config(entry).filter(|_| index > config.0) {
                config = (index, Some(new));
            }
        }
        self.report_vote((self.state().term, self.state().vote), io);
        config.1.into_iter().for_each(|it| self.report_configuration(config.0, it, io));
    }

    /// Lets a mutant store another state than it reports.
    pub fn set_altered_state(&mut self, reported: HardState, stored: HardState) {
        records::add_state(&mut self.buffer, stored);
        self.contents.state = reported;
        self.unwritten.vote = Some((reported.term, reported.vote));
    }

    /// Lets a mutant report an entry that it does not store.
    pub fn append_in_memory(&mut self, entry: F::Entry) {
        let (index, first, last) =
            (F::position(&entry).index, self.base().index + 1, self.last_index());
        self.unwritten.changes.push(Change::Appended(
            index,
            F::entry_fact(&entry),
            F::entry_config(&entry),
        ));
        assert!(
            self.contents.append(entry).is_some(),
            "entry {index} does not join the log {first}..={last}"
        );
    }

    /// Lets a mutant change what it has recovered.
    pub const fn contents_mut(&mut self) -> &mut Contents<F> {
        &mut self.contents
    }
}

impl<F: LogFormat> std::fmt::Debug for DurableLog<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DurableLog")
            .field("state", &self.state())
            .field("base", &self.base())
            .field("last_index", &self.last_index())
            .finish_non_exhaustive()
    }
}
