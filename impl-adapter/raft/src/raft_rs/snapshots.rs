//! Snapshots of a server: it takes them of its own state to compact the log, and installs those of
//! a leader whose log no longer reaches back far enough.
//!
//! A snapshot is made durable before anything depends on it. Only then are the log entries dropped
//! that it replaces.

use super::Server;
use crate::hooks::Hooks;
use crate::state_machine::StateMachine;
use ::raft::SnapshotStatus;
use ::raft::eraftpb::{Message, MessageType, Snapshot};
use schism::{Io, Time};
use std::time::Duration;

/// Number of entries to keep before a snapshot, for followers that are only slightly behind.
const KEPT_ENTRIES: u64 = 2;

/// A snapshot that the follower hasn't answered for this long is considered lost.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_millis(100);

impl Server {
    /// Takes a snapshot if the log has grown enough since the last one, or if a follower needs a
    /// newer one.
    #[inline]
    pub(super) fn compact_if_due(&mut self, io: &mut Io<Self>) {
        let Some(every) = self.config.snapshot_every else { return };
        let is_outdated = self.raft.store().wants_snapshot() && self.applied > self.last_snapshot;
        if is_outdated || self.applied >= self.last_snapshot + every {
            self.compact(io);
        }
    }

    #[cold]
    fn compact(&mut self, io: &mut Io<Self>) {
        let index = self.applied;
        let Some(term) = self.log().term_at(index) else { return };
        let data = self.hooks.snapshot_data(&self.machine).into();
        let mut snapshot = Snapshot { data, ..Snapshot::default() };
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (index + self.hooks.snapshot_index_offset(), term);
        *metadata.mut_conf_state() = self.raft.raft.prs().conf().to_conf_state();
        self.log().compact(snapshot, index.saturating_sub(KEPT_ENTRIES));
        self.persist_hard_state(io);
        self.last_snapshot = index;
    }

    /// Replaces the state by a leader's snapshot, which must be durable.
    #[cold]
    pub(super) fn restore_snapshot(&mut self, snapshot: &Snapshot) {
        let index = snapshot.get_metadata().index;
        self.machine = StateMachine::decode(&snapshot.data).expect("leaders send whole images");
        self.applied = index;
        self.stall.clear();
        self.last_snapshot = index;
    }

    /// Remembers the recipient of a snapshot. The library sends it nothing else until the
    /// recipient answers or the caller reports the snapshot as lost.
    #[inline]
    pub(super) fn track_snapshot(&mut self, message: &Message, now: Time) {
        if message.msg_type == MessageType::MsgSnapshot {
            self.snapshots_sent.push((message.to, now));
        }
    }

    /// Reports snapshots as lost that have not been answered for too long.
    #[inline]
    pub(super) fn give_up_snapshots(&mut self, now: Time) {
        while let Some((to, sent)) = self.snapshots_sent.first().copied()
            && now.since(sent) >= SNAPSHOT_TIMEOUT
        {
            self.snapshots_sent.remove(0);
            // This has no effect if an answer has arrived.
            self.raft.report_snapshot(to, SnapshotStatus::Failure);
        }
    }
}
