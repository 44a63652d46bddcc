//! Records, in order, what a node does while it handles an event: changes of files, facts, messages
//! and answers. Afterwards the node passes them to the simulator, which can crash it between any
//! two of them.

use crate::message::Message;
use crate::recorded_disk::RecordedDisk;
use crate::storage_runtime::StorageRuntime;
use crate::type_config::NamedEntry;
use crate::write_order;
use openraft::entry::RaftPayload;
use openraft::{
    CommittedLeaderId, LogId, Membership, RaftLogId, RaftTypeConfig, StoredMembership, Vote,
};
use schism::{Fact, NodeId, RequestId};
use schism_files::Operation;
use schism_history::internal::hasher::StableHasher;
use schism_reference::fact;
use schism_reference::fact::{Config, NodeSet};
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// Everything that the parts of one node share: its storage, its network and its clients' requests.
pub(crate) struct Recorder<C: RaftTypeConfig> {
    /// The ids that openraft uses for n1, n2 and so on.
    names: Arc<[C::NodeId]>,
    pub(crate) node: NodeId,
    pub(crate) runtime: StorageRuntime,
    disk: Mutex<RecordedDisk>,
    sorts_writes: bool,
    state: Mutex<State<C>>,
    /// The number of entries that the state machine contains. `None` after it has stopped.
    applied: watch::Sender<Option<u64>>,
}

/// An action of the node that the simulator carries out.
pub(crate) enum Action<C: RaftTypeConfig> {
    ChangeFile(Operation),
    /// Sorted writes to one file.
    WriteBatch(Vec<Operation>),
    RecordFact(Fact),
    Send(NodeId, Message<C>),
    /// Holds an `Outcome` with the answer type of the node's `Spec`.
    Answer(RequestId, Box<dyn Any + Send>),
}

struct State<C: RaftTypeConfig> {
    actions: Vec<Action<C>>,
    /// The log as it was reported, by index.
    log: BTreeMap<u64, LogFact>,
    /// The index at which the log ends since a truncation, until a fact has said so.
    unreported_end: Option<u64>,
    /// The memberships that the node may have to use, by index. The last one is in use.
    memberships: Vec<(u64, Config)>,
    committed: u64,
    /// The highest term in which the node reported its election.
    elected_term: u64,
    requests: SharedRequests,
}

/// A log entry as it is reported.
#[derive(Clone, Copy)]
pub(crate) struct LogFact {
    index: u64,
    entry: fact::Entry,
    /// The membership, if the entry is one.
    config: Option<Config>,
}

/// Clients' requests, as far as the application does not store them. They are kept beside the node's
/// disk, over restarts.
#[derive(Default)]
pub(crate) struct Requests {
    /// The request in each log entry, by the entry's term and index.
    names: BTreeMap<(u64, u64), u64>,
    /// The writes that other nodes have passed on. The simulator's network can deliver one twice, which
    /// no real connection does.
    passed_on: BTreeSet<RequestId>,
}

pub(crate) type SharedRequests = Arc<Mutex<Requests>>;

/// openraft's default configuration allows one leader in each term *and node*. Both together are a
/// term in the reference model: 302 is term 3 of n2.
const TERM: u64 = 100;

impl<C: RaftTypeConfig> Recorder<C> {
    pub(crate) fn new(
        node: NodeId,
        names: Arc<[C::NodeId]>,
        disk: RecordedDisk,
        requests: SharedRequests,
        runtime: StorageRuntime,
        sorts_writes: bool,
    ) -> Recorder<C> {
        let state = State {
            actions: Vec::new(),
            log: BTreeMap::new(),
            unreported_end: None,
            memberships: Vec::new(),
            committed: 0,
            elected_term: 0,
            requests,
        };
        let disk = Mutex::new(disk);
        let applied = watch::Sender::new(Some(0));
        Recorder { names, node, runtime, disk, sorts_writes, state: Mutex::new(state), applied }
    }

    fn state(&self) -> MutexGuard<'_, State<C>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The node's files.
    pub(crate) fn disk(&self) -> MutexGuard<'_, RecordedDisk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the actions since the last call.
    pub(crate) fn take_actions(&self) -> Vec<Action<C>> {
        self.record_file_changes();
        std::mem::take(&mut self.state().actions)
    }

    /// Runs a call into the application's storage to its end, and records the changes of files.
    pub(crate) fn finish<T>(&self, name: &str, call: impl Future<Output = T>) -> T {
        let result = self.runtime.finish(name, call);
        self.record_file_changes();
        result
    }

    fn record_file_changes(&self) {
        let mut operations = self.disk().take_operations();
        if self.sorts_writes {
            write_order::sort(&mut operations);
            for batch in operations.chunk_by(write_order::is_same_batch) {
                self.push(match write_order::place(&batch[0]) {
                    Some(_) => Action::WriteBatch(batch.to_vec()),
                    None => Action::ChangeFile(batch[0].clone()),
                });
            }
        } else if !operations.is_empty() {
            self.state().actions.extend(operations.into_iter().map(Action::ChangeFile));
        }
    }

    pub(crate) fn push(&self, action: Action<C>) {
        self.state().actions.push(action);
    }

    /// The node itself.
    pub(crate) const fn node(&self) -> NodeId {
        self.node
    }

    /// The id that openraft uses for a node, if the cluster has this node.
    pub(crate) fn name(&self, node: NodeId) -> Option<C::NodeId> {
        self.names.get(node.index()).cloned()
    }

    /// The node with this id. Unknown ids, such as the default one, become n0.
    pub(crate) fn node_number(&self, name: &C::NodeId) -> NodeId {
        let position = self.names.iter().position(|other| other == name);
        position.map_or(NodeId(0), NodeId::from_index)
    }

    #[cfg(not(feature = "single-term-leader"))]
    fn term(&self, leader: &CommittedLeaderId<C::NodeId>) -> u64 {
        TERM * leader.term + u64::from(self.node_number(&leader.node_id).0)
    }

    #[cfg(feature = "single-term-leader")]
    fn term(&self, leader: &CommittedLeaderId<C::NodeId>) -> u64 {
        TERM * leader.term
    }

    /// The term and the node in a vote, as they are reported.
    fn vote(&self, vote: &Vote<C::NodeId>) -> (u64, Option<NodeId>) {
        let leader = vote.leader_id();
        let node = leader.voted_for().map(|name| self.node_number(&name));
        let node = node.filter(|_| leader.term > 0);
        let own_terms = cfg!(not(feature = "single-term-leader"));
        let offset = if own_terms { node.map_or(0, |node| u64::from(node.0)) } else { 0 };
        (TERM * leader.term + offset, node)
    }

    fn config(&self, membership: &Membership<C::NodeId, C::Node>) -> Config {
        let set = |ids: &mut dyn Iterator<Item = C::NodeId>| -> NodeSet {
            ids.map(|id| self.node_number(&id)).collect()
        };
        let halves = membership.get_joint_config();
        let half = |position: Option<usize>| {
            let half = position.and_then(|position| halves.get(position));
            half.map_or(NodeSet::default(), |half| set(&mut half.iter().cloned()))
        };
        Config {
            voters: half(halves.len().checked_sub(1)),
            outgoing: half(halves.len().checked_sub(2)),
            learners: set(&mut membership.learner_ids()),
        }
    }

    /// The facts about these entries.
    pub(crate) fn log_facts(&self, entries: &[NamedEntry<C>]) -> Vec<LogFact> {
        entries.iter().map(|entry| self.log_fact(entry)).collect()
    }

    fn log_fact(&self, entry: &NamedEntry<C>) -> LogFact {
        let config = entry.get_membership().map(|membership| self.config(membership));
        let mut hasher = StableHasher::default();
        (config, entry.is_blank()).hash(&mut hasher);
        let term = self.term(&entry.get_log_id().leader_id);
        let digest = hasher.finish();
        LogFact {
            index: Self::index(Some(entry.get_log_id())),
            entry: fact::Entry { term, digest, request: entry.request() },
            config,
        }
    }

    /// The index that the reference model uses, which counts entries from 1 and not from 0.
    pub(crate) fn index(log_id: Option<&LogId<C::NodeId>>) -> u64 {
        log_id.map_or(0, |log_id| log_id.index + 1)
    }

    /// Adds the clients' requests to entries that the application has stored.
    pub(crate) fn name_entries(&self, entries: Vec<C::Entry>) -> Vec<NamedEntry<C>> {
        let requests = self.state().requests.clone();
        let requests = requests.lock().unwrap_or_else(PoisonError::into_inner);
        let name = |entry: C::Entry| {
            let log_id = entry.get_log_id();
            let key = (self.term(&log_id.leader_id), log_id.index);
            NamedEntry { entry, request: requests.names.get(&key).copied() }
        };
        entries.into_iter().map(name).collect()
    }

    /// Remembers the clients' requests in entries that the application is about to store.
    pub(crate) fn remember_requests(&self, entries: &[NamedEntry<C>]) {
        let requests = self.state().requests.clone();
        let mut requests = requests.lock().unwrap_or_else(PoisonError::into_inner);
        for entry in entries {
            let log_id = entry.get_log_id();
            let key = (self.term(&log_id.leader_id), log_id.index);
            match entry.request {
                Some(request) => requests.names.insert(key, request),
                None => requests.names.remove(&key),
            };
        }
    }

    /// Whether another node passes on this write for the first time.
    pub(crate) fn is_new_write(&self, request: RequestId) -> bool {
        let requests = self.state().requests.clone();
        requests.lock().unwrap_or_else(PoisonError::into_inner).passed_on.insert(request)
    }

    /// Waits until the state machine contains the log up to this entry. Returns `false` if it has
    /// stopped before.
    pub(crate) async fn wait_until_applied(&self, log_id: &LogId<C::NodeId>) -> bool {
        let index = Self::index(Some(log_id));
        let mut applied = self.applied.subscribe();
        let reached = applied.wait_for(|applied| applied.is_none_or(|applied| applied >= index));
        reached.await.is_ok_and(|applied| applied.is_some())
    }

    /// Records that openraft has dropped the state machine, as it does after an error.
    pub(crate) fn end_machine(&self) {
        self.applied.send_replace(None);
    }

    /// Reports the state with which the node starts, or with which it goes on after a snapshot of
    /// another node replaced its own. `membership` is the one in the state machine.
    pub(crate) fn report_start(
        &self,
        applied: Option<&LogId<C::NodeId>>,
        membership: &StoredMembership<C::NodeId, C::Node>,
        log: Vec<LogFact>,
    ) {
        let applied_index = Self::index(applied);
        self.applied.send_replace(Some(applied_index));
        let config = self.config(membership.membership());
        let mut state = self.state();
        let log_last = log.last().map_or(applied_index, |last| last.index.max(applied_index));
        state.report(Fact::Booted { applied: applied_index, log_last });
        if let Some(applied) = applied {
            let term = self.term(&applied.leader_id);
            state.report(Fact::Snapshot { index: applied_index, term, digest: 0 });
        }
        state.committed = applied_index;
        state.log.clear();
        state.unreported_end = None;
        state.memberships = vec![(Self::index(membership.log_id().as_ref()), config)];
        for fact in log {
            state.report(Fact::Appended { index: fact.index, entry: fact.entry });
            // The state machine has the last membership up to its index.
            if let Some(config) = fact.config.filter(|_| fact.index > applied_index) {
                state.memberships.push((fact.index, config));
            }
            state.log.insert(fact.index, fact);
        }
    }

    /// Reports new entries that are durable in the node's log. A membership counts at once.
    pub(crate) fn report_appended(&self, log: Vec<LogFact>) {
        let mut state = self.state();
        for fact in log {
            let index = fact.index;
            state.report(Fact::Appended { index, entry: fact.entry });
            state.unreported_end = None;
            if let Some(config) = fact.config {
                state.memberships.push((index, config));
                state.report(Fact::Configured { index, config });
            }
            state.log.split_off(&index);
            state.log.insert(index, fact);
        }
    }

    /// Reports the membership that the node uses.
    pub(crate) fn report_membership(&self) {
        let mut state = self.state();
        if let Some((index, config)) = state.memberships.last().copied() {
            state.report(Fact::Configured { index, config });
        }
    }

    /// Records that the log ends before `log_id`. A membership that is no longer in the log is
    /// replaced by the one before it.
    pub(crate) fn report_truncated(&self, log_id: &LogId<C::NodeId>) {
        let index = Self::index(Some(log_id));
        let mut state = self.state();
        state.log.split_off(&index);
        state.unreported_end = Some(index - 1);
        let before = state.memberships.len();
        state.memberships.retain(|(other, _)| *other < index);
        let was_replaced = state.memberships.len() < before;
        drop(state);
        if was_replaced {
            self.report_membership();
        }
    }

    /// Reports that a snapshot of another node replaced the node's state, and repeats the rest of
    /// the log.
    pub(crate) fn report_installed(
        &self,
        last: Option<&LogId<C::NodeId>>,
        membership: &StoredMembership<C::NodeId, C::Node>,
    ) {
        let later = self.state().log.split_off(&(Self::index(last) + 1));
        self.report_start(last, membership, later.into_values().collect());
        self.report_membership();
    }

    /// Reports the durable vote, and the election if it is the node's own and a quorum confirmed
    /// it.
    pub(crate) fn report_vote(&self, saved: &Vote<C::NodeId>) {
        let (term, vote) = self.vote(saved);
        let mut state = self.state();
        state.report(Fact::Term { term, vote });
        if saved.is_committed() && vote == Some(self.node) && term > state.elected_term {
            state.elected_term = term;
            state.report_end_of_log();
            state.report(Fact::Elected { term });
        }
    }

    pub(crate) fn report_committed(&self, index: u64) {
        let mut state = self.state();
        if index > state.committed {
            state.committed = index;
            state.report(Fact::Committed { index });
        }
    }

    /// Reports entries that the state machine has applied.
    pub(crate) fn report_applied(&self, log: &[LogFact]) {
        // While a node starts, openraft applies entries again without announcing the commit.
        self.report_committed(log.last().map_or(0, |last| last.index));
        if let Some(last) = log.last() {
            self.applied.send_replace(Some(last.index));
        }
        let mut state = self.state();
        for LogFact { index, entry, .. } in log {
            state.report(Fact::Applied { index: *index, entry: *entry, effective: true });
        }
    }

    /// Reports a snapshot that the node took itself.
    pub(crate) fn report_snapshot(&self, last: Option<&LogId<C::NodeId>>) {
        if let Some(last) = last {
            let (index, term) = (Self::index(Some(last)), self.term(&last.leader_id));
            self.state().report(Fact::Snapshot { index, term, digest: 0 });
        }
    }
}

impl<C: RaftTypeConfig> State<C> {
    fn report(&mut self, fact: Fact) {
        self.actions.push(Action::RecordFact(fact));
    }

    /// Reports a truncation that no new entry has followed. The first entry of a leader would otherwise seem to
    /// replace one that is gone.
    fn report_end_of_log(&mut self) {
        let Some(index) = self.unreported_end.take() else { return };
        self.report(match self.log.get(&index) {
            Some(last) => Fact::Appended { index, entry: last.entry },
            // The log ends with the state from which the node started.
            None => Fact::Booted { applied: index, log_last: index },
        });
        if let Some((index, config)) = self.memberships.last().copied() {
            self.report(Fact::Configured { index, config });
        }
    }
}
