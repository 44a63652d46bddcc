//! Calls a storage as openraft 0.9 does.

use super::call::Call;
use super::contract::{LogEntry, Observation, RESPONSES, SnapshotMeta, Violation, broken};
use super::store::Parts;
use super::version::{Types, Version};
use openraft::entry::{RaftEntry, RaftPayload};
use openraft::storage::{
    RaftLogStorage, RaftLogStorageExt, RaftStateMachine, Snapshot, StorageHelper,
};
use openraft::{
    CommittedLeaderId, LogId, LogIdOptionExt, Membership, RaftLogId, RaftLogReader,
    RaftSnapshotBuilder, RaftTypeConfig, Vote,
};
use schism_simulator::catch_panic_text;
use std::fmt::Debug;
use std::ops::RangeBounds;

impl<C: RaftTypeConfig<NodeId: From<u32>>> Types for C {
    type LogId = LogId<C::NodeId>;
    type Vote = Vote<C::NodeId>;
    type Members = Membership<C::NodeId, C::Node>;

    const TRUNCATES_AFTER: bool = false;
    const RESTORES_SNAPSHOT: bool = false;

    fn log_id(term: u64, node: u32, index: u64) -> Self::LogId {
        // Early releases panic unless the first entry has the default id.
        let leader = CommittedLeaderId::new(term, node.into());
        catch_panic_text(|| LogId::new(leader, index)).unwrap_or_default()
    }

    fn index(id: &Self::LogId) -> u64 {
        id.index
    }

    fn vote(term: u64, node: u32, committed: bool) -> Self::Vote {
        Vote { committed, ..Vote::new(term, node.into()) }
    }

    fn sole_voter(node: u32) -> Self::Members {
        Membership::new(vec![[C::NodeId::from(node)].into()], ())
    }

    fn voters(members: &Self::Members) -> Vec<String> {
        members.voter_ids().map(|id| id.to_string()).collect()
    }
}

impl<C, L, M> Version<L, M> for C
where
    C: RaftTypeConfig<NodeId: From<u32>>,
    L: RaftLogStorage<C>,
    M: RaftStateMachine<C>,
{
    type Snapshot = Snapshot<C>;

    fn change_log(parts: &mut Parts<L, M>, call: &Call<Self>) -> Result<(), Violation> {
        let Parts { log, caller, .. } = parts;
        match call {
            Call::SaveVote(vote) => caller.try_call("save_vote", log.save_vote(vote)),
            Call::Append(entries) => {
                caller.try_call("append", log.blocking_append(to_entries(entries)))
            }
            Call::Truncate { first, .. } => {
                caller.try_call("truncate", log.truncate(first.clone()))
            }
            Call::Purge(last) => caller.try_call("purge", log.purge(last.clone())),
            Call::Apply(entries) => {
                let last = entries.last().map(|entry| entry.id.clone());
                caller.try_call("save_committed", log.save_committed(last))
            }
            Call::BuildSnapshot | Call::InstallSnapshot(_) | Call::Restart => Ok(()),
        }
    }

    fn apply(parts: &mut Parts<L, M>, entries: &[LogEntry<Self>]) -> Result<(), Violation> {
        let responses = parts.caller.try_call("apply", parts.machine.apply(to_entries(entries)))?;
        if responses.len() == entries.len() {
            return Ok(());
        }
        let expected = format!("as many responses as entries, {}", entries.len());
        Err(broken(RESPONSES, expected, responses.len().to_string()))
    }

    fn build_snapshot(
        parts: &mut Parts<L, M>,
    ) -> Result<(SnapshotMeta<Self>, Self::Snapshot), Violation> {
        let Parts { machine, caller, .. } = parts;
        let mut builder = caller.call("get_snapshot_builder", machine.get_snapshot_builder())?;
        let snapshot = caller.try_call("build_snapshot", builder.build_snapshot())?;
        Ok((from_meta(&snapshot.meta), snapshot))
    }

    fn install_snapshot(
        parts: &mut Parts<L, M>,
        snapshot: Self::Snapshot,
    ) -> Result<(), Violation> {
        let Parts { machine, caller, .. } = parts;
        let mut received =
            caller.try_call("begin_receiving_snapshot", machine.begin_receiving_snapshot())?;
        caller.try_call("SnapshotData::poll", copy::<C>(*snapshot.snapshot, &mut received))?;
        caller.try_call("install_snapshot", machine.install_snapshot(&snapshot.meta, received))
    }

    fn start(parts: &mut Parts<L, M>) -> Result<(), Violation> {
        let mut helper = StorageHelper::new(&mut parts.log, &mut parts.machine);
        parts.caller.try_call("get_initial_state", helper.get_initial_state()).map(drop)
    }

    fn observe(parts: &mut Parts<L, M>) -> Result<Observation<Self>, Violation> {
        let Parts { log, machine, caller } = parts;
        let vote = caller.try_call("read_vote", log.read_vote())?;
        let committed = caller.try_call("read_committed", log.read_committed())?;
        let state = caller.try_call("get_log_state", log.get_log_state())?;
        let (purged, last) = (state.last_purged_log_id, state.last_log_id);
        let range = purged.next_index()..last.next_index();
        let mut entries = Vec::new();
        // openraft never reads an empty range.
        if !range.is_empty() {
            let read = caller.try_call("try_get_log_entries", log.try_get_log_entries(range))?;
            entries.extend(read.iter().map(from_entry));
        }
        let (applied, membership) = caller.try_call("applied_state", machine.applied_state())?;
        let membership = (membership.log_id().clone(), membership.membership().clone());
        let snapshot = caller.try_call("get_current_snapshot", machine.get_current_snapshot())?;
        let snapshot = snapshot.map(|snapshot| from_meta(&snapshot.meta));
        Ok(Observation { vote, committed, purged, last, entries, applied, membership, snapshot })
    }

    fn read(
        parts: &mut Parts<L, M>,
        range: impl RangeBounds<u64> + Clone + Debug + Send,
    ) -> Result<Vec<u64>, Violation> {
        let mut reader = parts.caller.call("get_log_reader", parts.log.get_log_reader())?;
        let read =
            parts.caller.try_call("try_get_log_entries", reader.try_get_log_entries(range))?;
        Ok(read.iter().map(|entry| entry.get_log_id().index).collect())
    }

    fn read_limited(parts: &mut Parts<L, M>, start: u64, end: u64) -> Result<Vec<u64>, Violation> {
        let mut reader = parts.caller.call("get_log_reader", parts.log.get_log_reader())?;
        let read = reader.limited_get_log_entries(start, end);
        let read = parts.caller.try_call("limited_get_log_entries", read)?;
        Ok(read.iter().map(|entry| entry.get_log_id().index).collect())
    }
}

fn to_entries<C: RaftTypeConfig<NodeId: From<u32>>>(entries: &[LogEntry<C>]) -> Vec<C::Entry> {
    let to_entry = |entry: &LogEntry<C>| match &entry.members {
        Some(members) => C::Entry::new_membership(entry.id.clone(), members.clone()),
        None => C::Entry::new_blank(entry.id.clone()),
    };
    entries.iter().map(to_entry).collect()
}

fn from_entry<C: RaftTypeConfig<NodeId: From<u32>>>(entry: &C::Entry) -> LogEntry<C> {
    let members = entry.get_membership().cloned();
    let has_data = entry.is_blank() != members.is_none();
    LogEntry { id: entry.get_log_id().clone(), members, has_data }
}

fn from_meta<C: RaftTypeConfig<NodeId: From<u32>>>(
    meta: &openraft::SnapshotMeta<C::NodeId, C::Node>,
) -> SnapshotMeta<C> {
    let stored = &meta.last_membership;
    let membership = (stored.log_id().clone(), stored.membership().clone());
    SnapshotMeta { last: meta.last_log_id.clone(), membership }
}

#[cfg(not(feature = "generic-snapshot-data"))]
async fn copy<C: RaftTypeConfig>(
    mut from: C::SnapshotData,
    to: &mut C::SnapshotData,
) -> std::io::Result<()> {
    use tokio::io::{AsyncSeekExt, AsyncWriteExt};
    from.rewind().await?;
    tokio::io::copy(&mut from, to).await?;
    to.shutdown().await
}

#[cfg(feature = "generic-snapshot-data")]
async fn copy<C: RaftTypeConfig>(
    from: C::SnapshotData,
    to: &mut C::SnapshotData,
) -> std::io::Result<()> {
    *to = from;
    Ok(())
}
