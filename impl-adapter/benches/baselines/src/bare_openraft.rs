//! Runs the cases of a [`Plan`] on three nodes of openraft, with tokio's paused clock and the storage of
//! docs/howto/raftkv. Nodes treat requests as those of `schism-openraft` do.

use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, Config, Raft};
use raftkv::state_machine::StateMachine;
use raftkv::{Request, TypeConfig, open_storage};
use schism_baselines::plan::{CLIENT_TIMEOUT, Counts, KEYS, LATENCY, Plan, Step};
use schism_baselines::{Cuts, arguments};
use std::collections::BTreeMap;
use std::future::pending;
use std::hint::black_box;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Result<T, E = Box<dyn std::error::Error>> = std::result::Result<T, E>;
type CallResult<R, E = RaftError<u64>> = Result<R, RPCError<u64, BasicNode, E>>;

const NODES: usize = 3;
/// Time after which a follower refuses a read.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone)]
struct Node {
    raft: Raft<TypeConfig>,
    machine: StateMachine,
}

#[derive(Default)]
struct Cluster {
    /// `None` while a node is down.
    nodes: [Option<Node>; NODES],
    cuts: Cuts,
    counts: Counts,
}

/// The cluster as one node sees it.
#[derive(Clone)]
struct Host {
    id: usize,
    cluster: Arc<Mutex<Cluster>>,
}

impl Host {
    fn cluster(&self) -> MutexGuard<'_, Cluster> {
        self.cluster.lock().expect("no task has panicked")
    }

    async fn start(&self, folder: &Path) -> Result<Raft<TypeConfig>> {
        let folder = folder.join(self.id.to_string());
        std::fs::create_dir_all(&folder)?;
        let (log, machine) = open_storage(&folder).await?;
        let config = Arc::new(Config::default());
        let raft = Raft::new(self.id as u64, config, self.clone(), log, machine.clone()).await?;
        self.cluster().nodes[self.id] = Some(Node { raft: raft.clone(), machine });
        Ok(raft)
    }

    async fn stop(&self) -> Result<()> {
        let node = self.cluster().nodes[self.id].take().ok_or("the node is down")?;
        Ok(node.raft.shutdown().await?)
    }

    /// Waits until a message has arrived, and returns its receiver. For a lost one, it waits for ever.
    async fn deliver(&self, from: usize, to: usize) -> Node {
        self.cluster().counts.messages += 1;
        let is_cut = self.cluster().cuts.contains(from, to);
        if !is_cut {
            sleep(Duration::from_millis(LATENCY)).await;
            let receiver = self.cluster().nodes[to].clone();
            if let Some(receiver) = receiver {
                return receiver;
            }
        }
        pending().await
    }

    async fn call<R>(&self, to: usize, call: impl AsyncFnOnce(Raft<TypeConfig>) -> R) -> R {
        let reply = call(self.deliver(self.id, to).await.raft).await;
        self.deliver(to, self.id).await;
        reply
    }

    /// Carries out an operation. Returns `None` if it fails.
    async fn request(&self, step: Step) -> Option<()> {
        let node = self.cluster().nodes[self.id].clone()?;
        let leader = node.raft.metrics().borrow().current_leader? as usize;
        match step {
            Step::Write { key, value, .. } => {
                let node =
                    if leader == self.id { node } else { self.deliver(self.id, leader).await };
                let request = Request::Set { key: key.to_string(), value: value.to_string() };
                node.raft.client_write(request).await.ok()?;
            }
            Step::Read { key, .. } => {
                if leader == self.id {
                    node.raft.ensure_linearizable().await.ok()?;
                } else {
                    timeout(READ_TIMEOUT, self.catch_up(&node.raft, leader)).await.ok()??;
                }
                black_box(node.machine.get(&key.to_string()));
            }
            _ => unreachable!("it is no operation"),
        }
        Some(())
    }

    /// Waits until this node has applied what the leader has committed.
    async fn catch_up(&self, raft: &Raft<TypeConfig>, leader: usize) -> Option<()> {
        let confirmed = self.call(leader, async |raft| raft.get_read_log_id().await).await;
        let index = confirmed.ok()?.0.map(|id| id.index);
        raft.wait(None).applied_index_at_least(index, "read").await.ok().map(drop)
    }
}

struct Connection {
    host: Host,
    to: usize,
}

impl RaftNetworkFactory<TypeConfig> for Host {
    type Network = Connection;

    async fn new_client(&mut self, to: u64, _: &BasicNode) -> Connection {
        Connection { host: self.clone(), to: to as usize }
    }
}

impl RaftNetwork<TypeConfig> for Connection {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> CallResult<AppendEntriesResponse<u64>> {
        let reply = self.host.call(self.to, async |raft| raft.append_entries(request).await).await;
        Ok(reply.map_err(|error| RemoteError::new(self.to as u64, error))?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> CallResult<VoteResponse<u64>> {
        let reply = self.host.call(self.to, async |raft| raft.vote(request).await).await;
        Ok(reply.map_err(|error| RemoteError::new(self.to as u64, error))?)
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> CallResult<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>> {
        unreachable!("the log is too short for a snapshot")
    }
}

async fn run_client(host: Host, step: Step) {
    let answer = timeout(Duration::from_millis(CLIENT_TIMEOUT), host.request(step)).await;
    host.cluster().counts.acknowledged += u64::from(answer == Ok(Some(())));
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run_case(seed: u64, cluster: &Arc<Mutex<Cluster>>) -> Result<()> {
    let folder = tempfile::tempdir_in("/dev/shm")?;
    let hosts: [Host; NODES] = std::array::from_fn(|id| Host { id, cluster: cluster.clone() });
    let began = Instant::now();
    for host in &hosts[1..] {
        host.start(folder.path()).await?;
    }
    let members: BTreeMap<_, _> = (0..NODES as u64).map(|id| (id, BasicNode::default())).collect();
    hosts[0].start(folder.path()).await?.initialize(members).await?;
    let (steps, end) = Plan::new(NODES).with_ending(seed, 1..=KEYS);
    for (at, step) in steps {
        sleep_until(began + Duration::from_millis(at)).await;
        hosts[0].cluster().counts.add_step(step);
        match step {
            Step::Write { node, .. } | Step::Read { node, .. } => {
                tokio::spawn(run_client(hosts[node].clone(), step));
            }
            Step::Crash(node) => hosts[node].stop().await?,
            Step::Restart(node) => drop(hosts[node].start(folder.path()).await?),
            _ => hosts[0].cluster().cuts.apply(step),
        }
    }
    sleep_until(began + Duration::from_millis(end)).await;
    for host in &hosts {
        host.stop().await?;
    }
    Ok(())
}

fn main() -> Result<()> {
    let [cases] = arguments("bare-openraft CASES");
    let counts = Counts { cases, ..Counts::default() };
    let cluster = Arc::new(Mutex::new(Cluster { counts, ..Cluster::default() }));
    (0..cases).try_for_each(|seed| run_case(seed, &cluster))?;
    println!("{}", cluster.lock().expect("no task has panicked").counts);
    Ok(())
}
