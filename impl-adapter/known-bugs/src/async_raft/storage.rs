//! The storage of the library: log, hard state and state machine. The node writes all of it to its
//! disk.
//!
//! The library waits for each of these calls before it continues. So everything that it has stored
//! by the end of an event can be written and synced at once, before any message is sent that
//! depends on it.

use anyhow::{Result, anyhow};
use async_raft::raft::{Entry, EntryPayload, MembershipConfig};
use async_raft::storage::{CurrentSnapshotData, HardState, InitialState, RaftStorage};
use async_raft::{AppData, AppDataResponse, NodeId};
use async_trait::async_trait;
use schism_history::internal::hasher::StableHasher;
use schism_reference::fact;
use schism_reference::fact::Fact;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::Hasher;
use std::io::Cursor;
use std::sync::{Mutex, MutexGuard};

/// A client's write as a log entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Write {
    /// The key.
    pub key: u64,
    /// The value.
    pub value: u64,
    /// The request that it belongs to.
    pub request: u64,
}

impl AppData for Write {}

/// The state machine's answer to a write.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Written;

impl AppDataResponse for Written {}

/// The content of a node's disk.
#[derive(Default, Serialize, Deserialize)]
struct DiskContent {
    hard: Option<HardState>,
    log: BTreeMap<u64, Entry<Write>>,
    values: BTreeMap<u64, u64>,
    applied: u64,
}

#[derive(Default)]
struct State {
    content: DiskContent,
    /// Whether the disk is up to date.
    written: bool,
    /// Facts to report once the disk is up to date.
    facts: Vec<Fact>,
}

/// The storage of one node.
pub struct Store {
    id: NodeId,
    state: Mutex<State>,
}

impl Store {
    /// Loads what the disk kept; `None` for an empty disk.
    #[must_use]
    pub fn open(id: NodeId, disk: Option<&[u8]>) -> Store {
        let content = disk.map(|bytes| bincode::deserialize(bytes).expect("the disk is honest"));
        let content: DiskContent = content.unwrap_or_default();
        let last = content.log.keys().next_back().copied().unwrap_or(0);
        let mut facts = vec![Fact::Booted { applied: content.applied, log_last: last }];
        facts.extend(content.log.values().map(appended_fact));
        facts.extend(content.hard.as_ref().map(term_fact));
        Store { id, state: Mutex::new(State { content, written: true, facts }) }
    }

    /// The new content of the disk, if it has changed.
    pub fn take_changes(&self) -> Option<Vec<u8>> {
        let mut state = self.state();
        if std::mem::replace(&mut state.written, true) {
            return None;
        }
        Some(bincode::serialize(&state.content).expect("numbers and maps of them can be written"))
    }

    /// Facts that have not been reported yet.
    pub fn take_facts(&self) -> Vec<Fact> {
        std::mem::take(&mut self.state().facts)
    }

    /// The value of a key in the state machine.
    #[must_use]
    pub fn get(&self, key: u64) -> Option<u64> {
        self.state().content.values.get(&key).copied()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("there is one thread, and it does not panic while it holds this")
    }

    /// Changes the content of the disk.
    fn change(&self, change: impl FnOnce(&mut DiskContent)) {
        let mut state = self.state();
        state.written = false;
        change(&mut state.content);
    }

    /// Appends an entry. The library repeats entries that are already in the log; those are
    /// skipped, and later entries stay.
    fn append(&self, entry: &Entry<Write>) {
        let fact = entry_fact(entry);
        if self.state().content.log.get(&entry.index).map(entry_fact) == Some(fact) {
            return;
        }
        self.change(|content| {
            content.log.insert(entry.index, entry.clone());
        });
        self.state().facts.push(Fact::Appended { index: entry.index, entry: fact });
    }

    fn apply(&self, index: u64, write: &Write) {
        let mut state = self.state();
        let State { content, written, facts } = &mut *state;
        *written = false;
        // The library doesn't pass its own entries to the state machine, so they count as applied
        // together with the next write.
        let next = index.min(content.applied + 1);
        let internal = content.log.range(next..index).filter(|(_, entry)| is_internal(entry));
        let applied_entries = internal.chain(content.log.get_key_value(&index));
        facts.push(Fact::Committed { index });
        facts.extend(applied_entries.map(|(index, entry)| Fact::Applied {
            index: *index,
            entry: entry_fact(entry),
            effective: true,
        }));
        content.values.insert(write.key, write.value);
        content.applied = index;
    }
}

fn is_internal(entry: &Entry<Write>) -> bool {
    !matches!(entry.payload, EntryPayload::Normal(_))
}

fn term_fact(state: &HardState) -> Fact {
    let vote = state.voted_for.map(schism::NodeId::from);
    Fact::Term { term: state.current_term, vote }
}

fn appended_fact(entry: &Entry<Write>) -> Fact {
    Fact::Appended { index: entry.index, entry: entry_fact(entry) }
}

/// Converts an entry into a fact for the reference model.
fn entry_fact(entry: &Entry<Write>) -> fact::Entry {
    let mut hasher = StableHasher::default();
    let mut request = None;
    if let EntryPayload::Normal(write) = &entry.payload {
        hasher.write_u64(write.data.key);
        hasher.write_u64(write.data.value);
        request = Some(write.data.request.into());
    }
    fact::Entry { term: entry.term, digest: hasher.finish(), request }
}

#[async_trait]
impl RaftStorage<Write, Written> for Store {
    type Snapshot = Cursor<Vec<u8>>;
    type ShutdownError = Infallible;

    async fn get_membership_config(&self) -> Result<MembershipConfig> {
        let state = self.state();
        let last = state.content.log.values().rev().find_map(|entry| match &entry.payload {
            EntryPayload::ConfigChange(change) => Some(change.membership.clone()),
            _ => None,
        });
        Ok(last.unwrap_or_else(|| MembershipConfig::new_initial(self.id)))
    }

    async fn get_initial_state(&self) -> Result<InitialState> {
        let membership = self.get_membership_config().await?;
        let state = self.state();
        let Some(hard_state) = state.content.hard.clone() else {
            return Ok(InitialState::new_initial(self.id));
        };
        let last =
            state.content.log.values().next_back().map_or((0, 0), |last| (last.index, last.term));
        Ok(InitialState {
            last_log_index: last.0,
            last_log_term: last.1,
            last_applied_log: state.content.applied,
            hard_state,
            membership,
        })
    }

    async fn save_hard_state(&self, hard: &HardState) -> Result<()> {
        self.change(|content| content.hard = Some(hard.clone()));
        self.state().facts.push(term_fact(hard));
        Ok(())
    }

    async fn get_log_entries(&self, start: u64, stop: u64) -> Result<Vec<Entry<Write>>> {
        if start >= stop {
            return Ok(Vec::new());
        }
        let state = self.state();
        Ok(state.content.log.range(start..stop).map(|(_, entry)| entry.clone()).collect())
    }

    async fn delete_logs_from(&self, start: u64, stop: Option<u64>) -> Result<()> {
        let stays = |index: u64| index < start || stop.is_some_and(|stop| index >= stop);
        self.change(|content| content.log.retain(|index, _| stays(*index)));
        Ok(())
    }

    async fn append_entry_to_log(&self, entry: &Entry<Write>) -> Result<()> {
        self.append(entry);
        Ok(())
    }

    async fn replicate_to_log(&self, entries: &[Entry<Write>]) -> Result<()> {
        for entry in entries {
            self.append(entry);
        }
        Ok(())
    }

    async fn apply_entry_to_state_machine(&self, index: &u64, write: &Write) -> Result<Written> {
        self.apply(*index, write);
        Ok(Written)
    }

    async fn replicate_to_state_machine(&self, writes: &[(&u64, &Write)]) -> Result<()> {
        for (index, write) in writes {
            self.apply(**index, write);
        }
        Ok(())
    }

    async fn do_log_compaction(&self) -> Result<CurrentSnapshotData<Self::Snapshot>> {
        Err(anyhow!("the log is never compacted"))
    }

    async fn create_snapshot(&self) -> Result<(String, Box<Self::Snapshot>)> {
        Err(anyhow!("the log is never compacted"))
    }

    async fn finalize_snapshot_installation(
        &self,
        _: u64,
        _: u64,
        _: Option<u64>,
        _: String,
        _: Box<Self::Snapshot>,
    ) -> Result<()> {
        Err(anyhow!("the log is never compacted"))
    }

    async fn get_current_snapshot(&self) -> Result<Option<CurrentSnapshotData<Self::Snapshot>>> {
        Ok(None)
    }
}
