//! The state of a durable log in memory. Live changes and recovery both go through it, so they cannot disagree.

use super::{HardState, LogFormat, Position, SnapshotSummary};

/// All that a log stores.
pub struct Contents<F: LogFormat> {
    /// The term, the vote and the commit index.
    pub state: HardState,
    /// The latest snapshot.
    pub snapshot: Option<F::Snapshot>,
    /// The last compacted entry.
    pub base: Position,
    /// The entries after the base.
    pub entries: Vec<F::Entry>,
}

impl<F: LogFormat> Default for Contents<F> {
    fn default() -> Self {
        let (state, base) = Default::default();
        Contents { state, snapshot: None, base, entries: Vec::new() }
    }
}

impl<F: LogFormat> Contents<F> {
    /// That of the base if there are no entries.
    pub const fn last_index(&self) -> u64 {
        self.base.index + self.entries.len() as u64
    }

    /// Its index is 0 if there is no snapshot.
    pub(super) fn summary(&self) -> SnapshotSummary {
        self.snapshot.as_ref().map(F::summary).unwrap_or_default()
    }

    /// A crash may have cut off the hard state that was saved with an entry or a snapshot. The node was in this term,
    /// and had not voted in it, since a vote would have been synced earlier.
    const fn raise_term(&mut self, term: u64) {
        if term > self.state.term {
            (self.state.term, self.state.vote) = (term, None);
        }
    }

    /// Returns `None` if the entry would leave a gap, or its index is compacted.
    pub(super) fn append(&mut self, entry: F::Entry) -> Option<()> {
        let Position { index, term } = F::position(&entry);
        (self.base.index < index && index <= self.last_index() + 1).then(|| {
            self.raise_term(term);
            self.truncate(index - 1);
            self.entries.push(entry);
        })
    }

    pub(super) fn truncate(&mut self, last_index: u64) {
        self.entries.truncate(last_index.saturating_sub(self.base.index) as usize);
    }

    /// Removes the entries up to a base. Without one, the snapshot replaces the whole log.
    pub(super) fn replace_snapshot(&mut self, snapshot: F::Snapshot, base: Option<Position>) {
        let position = F::summary(&snapshot).position;
        let removed = base.map_or(u64::MAX, |base| base.index.saturating_sub(self.base.index));
        self.entries.drain(..removed.min(self.entries.len() as u64) as usize);
        (self.snapshot, self.base) = (Some(snapshot), base.unwrap_or(position));
        self.state.commit = self.state.commit.max(position.index);
        self.raise_term(position.term);
    }
}
