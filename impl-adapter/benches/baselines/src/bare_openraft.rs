//! Runs three nodes of openraft on tokio's paused clock, with stores in memory and without faults.
//! A case elects a leader, and ends when all nodes have applied 50 writes.

use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::storage::{
    LogFlushed, LogState, RaftLogReader, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine,
    Snapshot,
};
use openraft::{
    Config, Entry, EntryPayload, LogId, OptionalSend, Raft, SnapshotMeta, StorageError,
    StoredMembership, Vote,
};
use schism_baselines::{Random, arguments};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::io::Cursor;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::sleep;

openraft::declare_raft_types!(pub Types: D = u64, R = u64, NodeId = u64, Node = ());
type StoreError = StorageError<u64>;
type CallResult<R, E = RaftError<u64>> = Result<R, RPCError<u64, (), E>>;

const WRITES: u64 = 50;

fn lock<V>(mutex: &Mutex<V>) -> MutexGuard<'_, V> {
    mutex.lock().expect("no task has panicked")
}

#[derive(Default)]
struct StoredLog {
    vote: Option<Vote<u64>>,
    log: BTreeMap<u64, Entry<Types>>,
    purged: Option<LogId<u64>>,
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<StoredLog>>);

#[derive(Default)]
struct AppliedState {
    last: Option<LogId<u64>>,
    membership: StoredMembership<u64, ()>,
    values: BTreeMap<u64, u64>,
    writes: u64,
}

#[derive(Clone, Default)]
struct StateMachine(Arc<Mutex<AppliedState>>);

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry<Types>>, StoreError> {
        Ok(lock(&self.0).log.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StoreError> {
        let stored = lock(&self.0);
        Ok(LogState {
            last_purged_log_id: stored.purged,
            last_log_id: stored
                .log
                .values()
                .next_back()
                .map(|entry| entry.log_id)
                .or(stored.purged),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Result<(), StoreError> {
        lock(&self.0).vote = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>, StoreError> {
        Ok(lock(&self.0).vote)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<Types>) -> Result<(), StoreError>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        lock(&self.0).log.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, id: LogId<u64>) -> Result<(), StoreError> {
        lock(&self.0).log.split_off(&id.index);
        Ok(())
    }

    async fn purge(&mut self, id: LogId<u64>) -> Result<(), StoreError> {
        let mut stored = lock(&self.0);
        stored.log = stored.log.split_off(&(id.index + 1));
        stored.purged = Some(id);
        Ok(())
    }
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StoreError> {
        unreachable!("the log is too short for a snapshot")
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId<u64>>, StoredMembership<u64, ()>), StoreError> {
        let state = lock(&self.0);
        Ok((state.last, state.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<u64>, StoreError>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut state = lock(&self.0);
        Ok(entries
            .into_iter()
            .map(|entry| {
                state.last = Some(entry.log_id);
                match entry.payload {
                    EntryPayload::Blank => 0,
                    EntryPayload::Normal(value) => {
                        state.values.insert(value % 10, value);
                        state.writes += 1;
                        value
                    }
                    EntryPayload::Membership(members) => {
                        state.membership = StoredMembership::new(Some(entry.log_id), members);
                        0
                    }
                }
            })
            .collect())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StoreError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMeta<u64, ()>,
        _: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StoreError> {
        unreachable!("the log is too short for a snapshot")
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StoreError> {
        Ok(None)
    }
}

#[derive(Clone)]
struct Network {
    nodes: Arc<Mutex<Vec<Raft<Types>>>>,
    random: Arc<Mutex<Random>>,
}

struct Connection {
    to: u64,
    network: Network,
}

impl Connection {
    async fn delay(&self) {
        let micros = 1_000 + lock(&self.network.random).below(9_000);
        sleep(Duration::from_micros(micros)).await;
    }

    fn peer(&self) -> Raft<Types> {
        lock(&self.network.nodes)[self.to as usize].clone()
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, to: u64, _: &()) -> Connection {
        Connection { to, network: self.clone() }
    }
}

impl RaftNetwork<Types> for Connection {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> CallResult<AppendEntriesResponse<u64>> {
        self.delay().await;
        let answer = self.peer().append_entries(request).await;
        self.delay().await;
        Ok(answer.map_err(|error| RemoteError::new(self.to, error))?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> CallResult<VoteResponse<u64>> {
        self.delay().await;
        let answer = self.peer().vote(request).await;
        self.delay().await;
        Ok(answer.map_err(|error| RemoteError::new(self.to, error))?)
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> CallResult<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>> {
        unreachable!("the log is too short for a snapshot")
    }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run_case(seed: u64) -> Result<(), Box<dyn std::error::Error>> {
    let config = Config {
        heartbeat_interval: 20,
        election_timeout_min: 100,
        election_timeout_max: 200,
        ..Config::default()
    };
    let config = Arc::new(config.validate()?);
    let network = Network { nodes: Arc::default(), random: Arc::new(Mutex::new(Random(seed))) };
    let machines: [StateMachine; 3] = Default::default();
    for (id, machine) in (0..).zip(machines.clone()) {
        let node = Raft::new(id, config.clone(), network.clone(), Log::default(), machine).await?;
        lock(&network.nodes).push(node);
    }
    let nodes = lock(&network.nodes).clone();
    nodes[0].initialize(BTreeSet::from([0, 1, 2])).await?;
    let mut leader = 0;
    for value in 0..WRITES {
        while nodes[leader].client_write(value).await.is_err() {
            sleep(Duration::from_millis(20)).await;
            leader = nodes[leader].metrics().borrow().current_leader.unwrap_or(0) as usize;
        }
    }
    while machines.iter().any(|machine| lock(&machine.0).writes < WRITES) {
        sleep(Duration::from_millis(5)).await;
    }
    for node in &nodes {
        node.shutdown().await?;
    }
    lock(&network.nodes).clear();
    Ok(())
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [cases] = arguments("bare-openraft CASES");
    (0..cases).try_for_each(run_case)
}
