//! Asynchronous writes: data is written at once and synced a little later, while the server handles
//! other events. Whatever depends on the data waits for the sync.
//!
//! Each `Ready` that isn't durable yet is a [`PendingWrite`]. They complete in order, and one sync
//! can complete several. Only then does the library count this node's own entries and let them be
//! applied.

use super::Server;
use crate::Timer;
use crate::hooks::Hooks;
use ::raft::Ready;
use ::raft::eraftpb::{Message, Snapshot};
use schism::Io;
use schism::durable_log::Written;
use schism::id::SyncToken;
use std::collections::VecDeque;
use std::time::Duration;

/// Writes that wait for their sync.
#[derive(Default)]
pub(super) struct PendingWrites {
    waiting: VecDeque<PendingWrite>,
    /// Whether a timer for the next sync is running.
    sync_scheduled: bool,
}

impl PendingWrites {
    /// The lowest index of an entry that waits for its sync.
    pub(super) fn first_index(&self) -> Option<u64> {
        self.waiting.iter().filter_map(|write| write.first_index).min()
    }
}

/// The remaining work for a `Ready`, to be done once it is durable.
struct PendingWrite {
    number: u64,
    first_index: Option<u64>,
    must_sync: bool,
    snapshot: Snapshot,
    written: Written,
    messages: Vec<Message>,
}

impl Server {
    /// Carries out a `Ready` without waiting for the disk. Committed entries can be applied at
    /// once, because the library only returns those that are durable here.
    pub(super) fn handle_ready_async(&mut self, within: Duration, io: &mut Io<Self>) {
        let mut ready = self.raft.ready();
        self.report_leader_if_durable(io);
        self.report_leader_entries(&ready, io);
        let messages = ready.take_messages();
        let holds_messages = self.leads_before_sync() && self.hooks.guards_sole_voter();
        let write = if holds_messages {
            PendingWrite { messages, ..self.write_async(&mut ready, io) }
        } else {
            self.send(messages, io);
            self.write_async(&mut ready, io)
        };
        self.reads.confirm(ready.take_read_states());
        let committed = ready.take_committed_entries();
        self.raft.advance_append_async(ready);
        self.schedule_sync(write, within, io);
        self.report_commit(io);
        self.apply_or_queue(committed, io);
        self.raft.advance_apply_to(self.applied);
        self.compact_if_due(io);
        self.answer_reads(io);
    }

    /// Writes a `Ready` to the disk and to the store that the library reads.
    fn write_async(&mut self, ready: &mut Ready, io: &mut Io<Self>) -> PendingWrite {
        let number = ready.number();
        let first_index = ready.entries().first().map(|entry| entry.index);
        let must_sync = self.must_sync(ready);
        let (written, snapshot) = (self.write_ready(ready, io), ready.snapshot().clone());
        let mut messages = ready.take_persisted_messages();
        if !self.hooks.answers_await_sync() {
            self.send(std::mem::take(&mut messages), io);
        }
        PendingWrite { number, first_index, must_sync, snapshot, written, messages }
    }

    /// Completes a write at once if it needs no sync; otherwise schedules one. There are two cases
    /// in which it syncs immediately, because the library would panic or act too early
    /// (docs/FINDINGS.md): the write has a snapshot, or this node is the only voter and could
    /// become leader at any time.
    fn schedule_sync(&mut self, write: PendingWrite, within: Duration, io: &mut Io<Self>) {
        let number = write.number;
        let needs_sync = write.must_sync || !self.pending_writes.waiting.is_empty();
        let sync_snapshot = !write.snapshot.is_empty() && self.hooks.syncs_snapshot_first();
        let sync_now = sync_snapshot || needs_sync && self.can_elect_itself();
        self.pending_writes.waiting.push_back(write);
        if sync_now {
            self.log().sync_written(io);
        }
        if sync_now || !needs_sync {
            self.complete_up_to(number, io);
            return;
        }
        if !self.hooks.durable_when_synced() {
            self.raft.on_persist_ready(number);
        }
        if !self.pending_writes.sync_scheduled {
            self.pending_writes.sync_scheduled = true;
            let delay = io.draw(("sync", number)) % (within.as_micros() as u64 + 1);
            io.after(Duration::from_micros(delay), Timer::Sync);
        }
    }

    /// Begins a sync of everything that was written.
    pub(super) fn begin_sync(&mut self, io: &mut Io<Self>) {
        self.pending_writes.sync_scheduled = false;
        // Installing a snapshot may have completed all writes already.
        if let Some(last) = self.pending_writes.waiting.back() {
            self.raft.store().log.sync_later(SyncToken(last.number), io);
        }
    }

    /// Completes all writes up to this number. If a later sync ends first, nothing is left for the
    /// earlier one.
    pub(super) fn complete_up_to(&mut self, upto: u64, io: &mut Io<Self>) {
        while self.pending_writes.waiting.front().is_some_and(|next| next.number <= upto)
            && let Some(write) = self.pending_writes.waiting.pop_front()
        {
            self.complete_write(write, io);
        }
    }

    fn complete_write(&mut self, write: PendingWrite, io: &mut Io<Self>) {
        self.log().report_durable(write.written, io);
        let has_snapshot = !write.snapshot.is_empty();
        if has_snapshot {
            self.restore_snapshot(&write.snapshot);
        }
        self.report_leader_if_durable(io);
        self.send(write.messages, io);
        if self.hooks.durable_when_synced() {
            self.raft.on_persist_ready(write.number);
        }
        if has_snapshot {
            self.raft.advance_apply_to(self.applied);
        }
    }

    /// Reports that the node leads, unless its term and vote are not durable yet.
    fn report_leader_if_durable(&mut self, io: &mut Io<Self>) {
        let raft = &self.raft.raft;
        if !self.is_new_vote(raft.term, raft.vote) {
            self.report_leader(io);
        }
    }

    /// Whether the node leads a term that isn't durable yet. That happens if it is the only voter.
    /// The library would send its messages at once, but after a power loss the node could lead the
    /// same term again.
    #[inline]
    fn leads_before_sync(&self) -> bool {
        let raft = &self.raft.raft;
        self.is_new_vote(raft.term, raft.vote) && self.leads()
    }

    /// Whether the node would become leader as soon as it campaigned.
    #[inline]
    fn can_elect_itself(&self) -> bool {
        if self.config.initial_voters.is_none() || self.leads() {
            return false;
        }
        let voters = self.raft.raft.prs().conf().voters().ids();
        voters.len() == 1 && self.raft.raft.promotable() && self.hooks.guards_sole_voter()
    }

    /// Reports the commit index. A leader may know of a commit before its own disk has the entries;
    /// a follower reports it only as far as its log is durable.
    fn report_commit(&mut self, io: &mut Io<Self>) {
        let log = &self.raft.raft.raft_log;
        let commit = if self.leads() { log.committed } else { log.committed.min(log.persisted) };
        self.log().report_commit(commit, io);
    }
}
