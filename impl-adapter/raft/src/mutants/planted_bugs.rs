//! The bugs of the mutants. Each one overrides the hooks at which it differs from the correct
//! server.

use crate::Config;
use crate::hooks::Hooks;
use crate::log_store::Recovered;
use crate::state_machine::StateMachine;
use crate::targets::MAX_SYNC_DELAY;
use ::raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, Entry, EntryType,
    Message, MessageType,
};
use schism::durable_log::HardState;
use std::cell::Cell;

pub(super) struct AckedWhenProposed;

impl Hooks for AckedWhenProposed {
    fn answers_on_proposal(&self) -> bool {
        true
    }
}

pub(super) struct AckedByOneFollower;

impl Hooks for AckedByOneFollower {
    fn answers_on_first_ack(&self) -> bool {
        true
    }
}

pub(super) struct LeaderReadsLocally;

impl Hooks for LeaderReadsLocally {
    fn reads_locally(&self, leads: bool) -> bool {
        leads
    }
}

pub(super) struct AllReadLocally;

impl Hooks for AllReadLocally {
    fn reads_locally(&self, _leads: bool) -> bool {
        true
    }
}

pub(super) struct ReadsBeforeIndex;

impl Hooks for ReadsBeforeIndex {
    fn readable_index(&self, _applied: u64, _handed: u64) -> u64 {
        u64::MAX
    }
}

pub(super) struct ReadsAwaitOneMore;

impl Hooks for ReadsAwaitOneMore {
    fn readable_index(&self, applied: u64, _handed: u64) -> u64 {
        applied.saturating_sub(1)
    }
}

pub(super) struct FollowersSkip;

impl Hooks for FollowersSkip {
    fn applies_entry(&self, index: u64, leads: bool) -> bool {
        leads || !index.is_multiple_of(3)
    }
}

pub(super) struct BatchBackwards;

impl Hooks for BatchBackwards {
    fn alter_batch(&self, entries: &mut [Entry]) {
        entries.reverse();
    }
}

pub(super) struct WaitsForAll;

impl Hooks for WaitsForAll {
    fn requires_all_voters(&self) -> bool {
        true
    }
}

pub(super) struct LeaseTrusted;

impl Hooks for LeaseTrusted {
    fn configure(&self, config: &mut Config) {
        config.lease_reads = true;
    }
}

fn use_low_limits(config: &mut Config) {
    config.low_limits = true;
}

pub(super) struct DroppedWriteIgnored;

impl Hooks for DroppedWriteIgnored {
    fn configure(&self, config: &mut Config) {
        use_low_limits(config);
    }
    fn refuses_dropped(&self) -> bool {
        false
    }
}

pub(super) struct ReadsBeforeApplied;

impl Hooks for ReadsBeforeApplied {
    fn configure(&self, config: &mut Config) {
        use_low_limits(config);
    }
    fn readable_index(&self, applied: u64, handed: u64) -> u64 {
        applied.max(handed)
    }
}

pub(super) struct VoteNotSaved;

impl Hooks for VoteNotSaved {
    fn alter_hard_state(&self, state: &mut HardState) {
        state.vote = None;
    }
}

pub(super) struct TermNotSaved;

impl Hooks for TermNotSaved {
    fn alter_hard_state(&self, state: &mut HardState) {
        (state.term, state.vote) = (0, None);
    }
}

pub(super) struct EntriesNotSynced;

impl Hooks for EntriesNotSynced {
    fn syncs_write(&self, _asked: bool, state: bool) -> bool {
        state
    }
}

pub(super) struct OverwrittenInMemory;

impl Hooks for OverwrittenInMemory {
    fn writes_entry(&self, entry: &Entry, last: u64) -> bool {
        entry.index > last
    }
}

pub(super) struct LastEntryTorn;

impl Hooks for LastEntryTorn {
    fn alter_recovered(&self, recovered: &mut Recovered) {
        recovered.entries.pop();
        recovered.state.commit = recovered.state.commit.min(recovered.last_index());
    }
}

pub(super) struct EmptyDisk;

impl Hooks for EmptyDisk {
    fn alter_recovered(&self, recovered: &mut Recovered) {
        *recovered = Recovered::default();
    }
}

pub(super) struct AppliedTwice;

impl Hooks for AppliedTwice {
    fn persists_state_machine(&self) -> bool {
        true
    }
}

pub(super) struct WholeLogCommitted;

impl Hooks for WholeLogCommitted {
    fn alter_recovered(&self, recovered: &mut Recovered) {
        recovered.state.commit = recovered.last_index();
    }
}

pub(super) struct ReadBackNotSynced;

impl Hooks for ReadBackNotSynced {
    fn syncs_recovered(&self) -> bool {
        false
    }
}

fn use_async_sync(config: &mut Config) {
    config.max_sync_delay = Some(MAX_SYNC_DELAY);
}

pub(super) struct AnswersBeforeSync;

impl Hooks for AnswersBeforeSync {
    fn configure(&self, config: &mut Config) {
        use_async_sync(config);
    }
    fn answers_await_sync(&self) -> bool {
        false
    }
}

pub(super) struct DurableWhenWritten;

impl Hooks for DurableWhenWritten {
    fn configure(&self, config: &mut Config) {
        use_async_sync(config);
    }
    fn durable_when_synced(&self) -> bool {
        false
    }
}

pub(super) struct SyncCoversLaterWrites;

impl Hooks for SyncCoversLaterWrites {
    fn configure(&self, config: &mut Config) {
        use_async_sync(config);
    }
    fn durable_up_to(&self, _upto: u64) -> u64 {
        u64::MAX
    }
}

fn three_voters(config: &mut Config) {
    config.initial_voters = Some(3);
}

pub(super) struct ChangesForgotten;

impl Hooks for ChangesForgotten {
    fn configure(&self, config: &mut Config) {
        three_voters(config);
    }
    fn alter_recovered(&self, recovered: &mut Recovered) {
        for entry in &mut recovered.entries {
            entry.entry_type = EntryType::EntryNormal;
        }
    }
}

pub(super) struct JointSkipped;

impl Hooks for JointSkipped {
    fn configure(&self, config: &mut Config) {
        three_voters(config);
    }
    fn split_change(&self, change: ConfChangeV2) -> Vec<ConfChangeV2> {
        let single = |change: &_| {
            let changes = vec![Clone::clone(change)].into();
            let transition = ConfChangeTransition::Auto;
            ConfChangeV2 { transition, changes, ..Default::default() }
        };
        // Additions first, because the last voter cannot be removed.
        let is_removal =
            |change: &&ConfChangeSingle| change.change_type == ConfChangeType::RemoveNode;
        let (removals, additions): (Vec<_>, Vec<_>) = change.changes.iter().partition(is_removal);
        additions.into_iter().chain(removals).map(single).collect()
    }
}

pub(super) struct ConcurrentChanges;

impl Hooks for ConcurrentChanges {
    fn configure(&self, config: &mut Config) {
        three_voters(config);
    }
    fn one_change_at_a_time(&self) -> bool {
        false
    }
}

pub(super) struct CommitNotKept;

impl Hooks for CommitNotKept {
    fn configure(&self, config: &mut Config) {
        // A single voter is elected again after a restart without any other node.
        config.initial_voters = Some(1);
    }
    fn persists_change_commit(&self) -> bool {
        false
    }
}

pub(super) struct StaysInJoint;

impl Hooks for StaysInJoint {
    fn configure(&self, config: &mut Config) {
        three_voters(config);
    }
    fn leaves_sole_voter_joint(&self) -> bool {
        false
    }
}

pub(super) struct HardStateTorn;

impl Hooks for HardStateTorn {
    fn configure(&self, config: &mut Config) {
        three_voters(config);
    }
    fn writes_atomically(&self) -> bool {
        false
    }
}

pub(super) struct ReadContextsKept;

impl Hooks for ReadContextsKept {
    fn renames_read_requests(&self) -> bool {
        false
    }
}

pub(super) struct LogOverstated;

impl Hooks for LogOverstated {
    fn alter_message(&self, message: &mut Message, _commit: u64) -> bool {
        if asks_for_a_vote(message) {
            message.log_term = message.term;
        }
        true
    }
}

fn asks_for_a_vote(message: &Message) -> bool {
    matches!(message.msg_type, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote)
}

pub(super) struct AcksOneTooMany;

impl Hooks for AcksOneTooMany {
    fn alter_message(&self, message: &mut Message, _commit: u64) -> bool {
        if message.msg_type == MessageType::MsgAppendResponse && !message.reject {
            message.index += 1;
        }
        true
    }
}

pub(super) struct HeartbeatCommits;

impl Hooks for HeartbeatCommits {
    fn alter_message(&self, message: &mut Message, commit: u64) -> bool {
        if message.msg_type == MessageType::MsgHeartbeat {
            message.commit = commit;
        }
        true
    }
}

pub(super) struct RejectionAccepts;

impl Hooks for RejectionAccepts {
    fn alter_message(&self, message: &mut Message, _commit: u64) -> bool {
        if message.msg_type == MessageType::MsgAppendResponse {
            message.reject = false;
        }
        true
    }
}

pub(super) struct RejectionSwallowed;

impl Hooks for RejectionSwallowed {
    fn alter_message(&self, message: &mut Message, _commit: u64) -> bool {
        !(message.msg_type == MessageType::MsgAppendResponse && message.reject)
    }
}

/// The term of its last answer; 0 before the first one.
#[derive(Default)]
pub(super) struct AnswersWithOldTerm(Cell<u64>);

impl Hooks for AnswersWithOldTerm {
    fn alter_message(&self, message: &mut Message, _commit: u64) -> bool {
        let is_response = matches!(
            message.msg_type,
            MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse
        );
        if is_response && message.term > self.0.get() {
            let before = self.0.replace(message.term);
            message.term = if before == 0 { message.term } else { before };
        }
        true
    }
}

pub(super) struct OldTermsCommitted;

impl Hooks for OldTermsCommitted {
    fn configure(&self, config: &mut Config) {
        config.low_limits = true;
    }

    fn commits_any_term(&self) -> bool {
        true
    }
}

pub(super) struct ConflictsRejected;

impl Hooks for ConflictsRejected {
    fn rejects_conflicting_append(&self) -> bool {
        true
    }
}

pub(super) struct VotesForAll;

impl Hooks for VotesForAll {
    fn alter_message(&self, message: &mut Message, _commit: u64) -> bool {
        if matches!(
            message.msg_type,
            MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse
        ) {
            message.reject = false;
        }
        true
    }
}

pub(super) struct SnapshotIndexTooHigh;

impl Hooks for SnapshotIndexTooHigh {
    fn configure(&self, config: &mut Config) {
        config.snapshot_every = Some(2);
    }
    fn snapshot_index_offset(&self) -> u64 {
        1
    }
}

pub(super) struct SnapshotWithoutSessions;

impl Hooks for SnapshotWithoutSessions {
    fn configure(&self, config: &mut Config) {
        config.snapshot_every = Some(2);
    }
    fn snapshot_data(&self, machine: &StateMachine) -> Vec<u8> {
        let mut copy = machine.clone();
        copy.clear_sessions();
        copy.encode()
    }
}

pub(super) struct SnapshotSyncedLate;

impl Hooks for SnapshotSyncedLate {
    fn configure(&self, config: &mut Config) {
        config.snapshot_every = Some(2);
        config.max_sync_delay = Some(MAX_SYNC_DELAY);
    }
    fn syncs_snapshot_first(&self) -> bool {
        false
    }
}
