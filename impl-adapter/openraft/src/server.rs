//! A node that runs an unchanged openraft application.

use crate::message::{Call, Message, Reply};
use crate::network::{self, Network};
use crate::recorded_disk::{RecordedDisk, Reliability};
use crate::recorder::{Action, Recorder, SharedRequests};
use crate::runtime::{self, Tasks, VirtualRuntime};
use crate::storage::{Recorded, RecordedMachine};
use crate::storage_check::Opener;
use crate::storage_runtime::{SNAPSHOT_HINT, StorageRuntime};
use crate::type_config::{Proposal, Simulated};
use openraft::error::{ClientWriteError, RaftError};
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{
    AsyncRuntime, Config, Raft, RaftMetrics, RaftTypeConfig, ServerState, SnapshotPolicy,
};
use schism::history::Outcome;
use schism::spec::kv::PutGet;
use schism::{Event, Fact, Io, Nemesis, Node, NodeId, RequestId, Role, Spec, Time, TimerId};
use schism_core::expectation::ClusterView;
use schism_core::node::Unreliable;
use schism_reference::fact::NodeSet;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// The functions of the application that a check needs.
pub(crate) struct Application<C: RaftTypeConfig, L, M, S: Spec> {
    pub opener: Opener<L, M>,
    pub commands: Arc<Commands<C, M, S>>,
    pub config: Config,
    /// Whether each node chooses at random how often it takes a snapshot.
    pub random_snapshots: bool,
    pub has_snapshots: bool,
    pub reliability: Arc<Reliability>,
}

/// Translates between the operations of a `Spec` and the application.
#[expect(clippy::type_complexity, reason = "aliases would only hide the signatures")]
pub(crate) struct Commands<C: RaftTypeConfig, M, S: Spec> {
    /// Returns `None` for an operation that `read` answers.
    pub request: Box<dyn Fn(&S::Op) -> Option<C::D> + Send + Sync>,
    pub answer: Box<dyn Fn(&S::Op, C::R) -> S::Ret + Send + Sync>,
    pub read: Box<dyn Fn(&M, &S::Op, &StorageRuntime) -> S::Ret + Send + Sync>,
}

/// A node of the application.
pub struct Server<C: RaftTypeConfig, M, S: Spec = PutGet> {
    /// `None` while the node handles an event. Dropped first, as a crash ends all tasks.
    tasks: Option<Box<Tasks>>,
    raft: Raft<Simulated<C>>,
    metrics: watch::Receiver<RaftMetrics<C::NodeId, C::Node>>,
    machine: Arc<Mutex<M>>,
    commands: Arc<Commands<C, M, S>>,
    has_snapshots: bool,
    network: Network<C>,
    recorder: Arc<Recorder<C>>,
    /// The number of events so far.
    events: Rc<Cell<u64>>,
    /// The running timer and the time at which it fires.
    timer: Option<(TimerId, u64)>,
    /// For each follower, the term and the index of the last report about its log.
    reported_matches: BTreeMap<NodeId, (u64, u64)>,
}

/// The view of a node: what openraft's metrics say.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// The node.
    pub id: NodeId,
    /// Its current term.
    pub term: u64,
    /// Its role: a leader, follower, candidate or learner, or stopped.
    pub state: ServerState,
    /// The leader that it knows.
    pub leader: Option<NodeId>,
    /// Number of entries that its state machine has applied.
    pub applied: u64,
}

/// Adds what an administrator can do at any time to the faults of a cluster with this number of nodes:
/// take a snapshot, start an election, and change the set of voters. Removed voters stay learners. The
/// leader stays a voter, because a cluster of openraft 0.9 can lose all leaders otherwise. The disturbance
/// `exact-voters`, which you can add yourself, removes the leader too.
#[must_use]
pub fn with_admin_requests(claim: Nemesis, nodes: u32) -> Nemesis {
    let all = (1 << nodes.min(63)) - 1;
    claim.disturbance("snapshot", 1..=1).disturbance("elect", 1..=1).disturbance("voters", 1..=all)
}

/// How long a follower waits for the leader, and for its own state machine, before it refuses a
/// read.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

impl<C, M, S: Spec> Server<C, M, S>
where
    C: RaftTypeConfig<NodeId: From<u32>, Entry: Clone>,
    M: RaftStateMachine<C>,
{
    /// Starts a node with the files that are left on its disk.
    pub(crate) fn boot<L: RaftLogStorage<C>>(
        application: &Application<C, L, M, S>,
        io: &mut Io<Self>,
    ) -> Self {
        let opener = &application.opener;
        let sorts_writes = opener.has_unordered_writes::<C>();
        let storage_runtime = StorageRuntime::new(&opener.obstacle);
        if let Some(reason) = opener.obstacle.get() {
            storage_runtime.give_up(reason.clone());
        }
        let (id, nodes) = (io.id(), io.peers().len() as u32 + 1);
        let names: Arc<[C::NodeId]> = (1..=nodes).map(C::NodeId::from).collect();
        let disk = RecordedDisk::restore(io, &application.reliability);
        let open = (opener.open)(disk.path().to_owned());
        let requests = io.notes::<SharedRequests>().clone();
        let recorder =
            Recorder::new(id, names.clone(), disk, requests, storage_runtime, sorts_writes);
        let recorder = Arc::new(recorder);
        let (mut log, mut machine) = recorder.finish("open", open);
        report_storage(&recorder, &mut log, &mut machine);

        let machine = Arc::new(Mutex::new(machine));
        let network = Network::new(recorder.clone(), io.incarnation());
        let started = Raft::new(
            C::NodeId::from(id.0),
            Arc::new(config(application, io)),
            network.clone(),
            Recorded::new(log, &recorder),
            RecordedMachine::new(&machine, &recorder),
        );
        let mut tasks = Some(Tasks::new(io.draw("openraft")));
        let result = Rc::new(RefCell::new(None));
        let output = result.clone();
        runtime::handle_event(&mut tasks, io.now().0, || {
            runtime::spawn(async move { *output.borrow_mut() = Some(started.await) });
        });
        let raft = match result.take() {
            Some(Ok(raft)) => raft,
            Some(Err(error)) => panic!("openraft cannot start with the storage of {id}: {error}"),
            None => panic!("openraft still waits for the storage of {id}"),
        };
        let mut server = Server {
            metrics: raft.metrics(),
            raft,
            machine,
            commands: application.commands.clone(),
            has_snapshots: application.has_snapshots,
            network,
            recorder,
            tasks,
            events: Rc::default(),
            timer: None,
            reported_matches: BTreeMap::new(),
        };
        if id == NodeId(1) {
            server.handle_event(io, |server| server.initialize(&names));
        } else {
            server.carry_out(false, io);
        }
        server
    }

    /// Forms the cluster, unless it exists.
    fn initialize(&self, names: &[C::NodeId]) {
        let members: BTreeMap<_, _> =
            names.iter().map(|name| (name.clone(), C::Node::default())).collect();
        let raft = self.raft.clone();
        runtime::spawn(async move {
            if matches!(raft.is_initialized().await, Ok(false)) {
                // Ignore errors: the members are valid, and the node is not initialized.
                let _ = raft.initialize(members).await;
            }
        });
    }

    /// Handles an event: runs `event`, then all tasks until they wait.
    fn handle_event(&mut self, io: &mut Io<Self>, event: impl FnOnce(&Self)) {
        self.events.set(self.events.get() + 1);
        self.recorder.disk().inject_faults(io);
        let mut tasks = self.tasks.take();
        let now = io.now().0;
        let event = || runtime::handle_event(&mut tasks, now, || event(self));
        let result = catch_unwind(AssertUnwindSafe(event));
        self.tasks = tasks;
        // An application may stop if its disk fails, by an error or a panic. Then the node is down
        // until it restarts.
        let error = self.metrics.borrow().running_state.clone().err();
        let has_stopped = result.is_err() || error.is_some();
        let disk_failed = self.carry_out(has_stopped, io);
        let gave_up = result.as_ref().is_err_and(|panic| panic.is::<Unreliable>());
        if gave_up || (has_stopped && !disk_failed) {
            if let Err(panic) = result {
                resume_unwind(panic);
            }
            let mut error = error.map_or_else(String::new, |error| error.to_string());
            if self.has_snapshots && error.to_lowercase().contains("snapshot") {
                error = format!("{error}. {SNAPSHOT_HINT}");
            }
            panic!("openraft stopped: {error}");
        }
    }

    /// Passes the recorded actions to the simulator, and sets a timer for the next deadline. Returns
    /// whether an injected fault hit the disk.
    fn carry_out(&mut self, has_stopped: bool, io: &mut Io<Self>) -> bool {
        let actions = self.recorder.take_actions();
        let mut disk = self.recorder.disk();
        for action in actions {
            match action {
                Action::ChangeFile(operation) => disk.mirror(&operation, has_stopped, io),
                Action::WriteBatch(writes) => disk.mirror_writes(&writes, has_stopped, io),
                Action::RecordFact(fact) => io.record_fact(fact),
                Action::Send(to, message) => io.send(to, message),
                Action::Answer(request, outcome) => {
                    let outcome = outcome.downcast().expect("the node has only one `Spec`");
                    io.answer(request, *outcome);
                }
            }
        }
        let disk_failed = disk.end_event(has_stopped, io);
        disk.verify();
        drop(disk);
        if !has_stopped {
            self.report_matches(io);
        }
        self.set_timer(io);
        disk_failed
    }

    /// Reports how far a leader counts each follower's log, if that has changed.
    fn report_matches(&mut self, io: &mut Io<Self>) {
        let metrics = self.metrics.borrow();
        for (name, matched) in metrics.replication.iter().flatten() {
            let (follower, index) =
                (self.recorder.node_number(name), Recorder::<C>::index(matched.as_ref()));
            let report = (metrics.current_term, index);
            if index > 0 && self.reported_matches.insert(follower, report) != Some(report) {
                io.record_fact(Fact::Matched { follower, index });
            }
        }
    }

    /// The voters that a request of an administrator asks for.
    fn wanted_voters(&self, name: &str, argument: u64) -> BTreeSet<C::NodeId> {
        let own = (name == "voters").then_some(self.recorder.node);
        NodeSet(argument).iter().chain(own).filter_map(|node| self.recorder.name(node)).collect()
    }

    fn set_timer(&mut self, io: &mut Io<Self>) {
        let deadline = self.tasks.as_ref().and_then(|tasks| tasks.next_deadline());
        let Some(deadline) = deadline else { return };
        // A timer that fires too early does no harm.
        if self.timer.is_none_or(|(_, at)| deadline < at) {
            if let Some((timer, _)) = self.timer {
                io.cancel(timer);
            }
            let delay = Time(deadline).since(io.now());
            self.timer = Some((io.after(delay, ()), deadline));
        }
    }

    /// Starts to execute a client's request.
    fn request(&self, id: RequestId, op: S::Op) {
        let leader = self.leader().filter(|leader| *leader != self.recorder.node());
        match ((self.commands.request)(&op), leader) {
            // Services redirect their clients to the leader, or pass on the request as here.
            (Some(_), Some(leader)) => {
                self.recorder.push(Action::Send(leader, Message::Write(id, Arc::new(op))));
            }
            (Some(data), None) => self.propose(id, op, data),
            (None, _) if S::is_read(&op) => self.read(id, op),
            (None, _) => self
                .recorder
                .runtime
                .give_up(format!("`{op}` is no read, but `.commands(..)` has no request for it")),
        }
    }

    /// The leader that the node knows.
    fn leader(&self) -> Option<NodeId> {
        let metrics = self.metrics.borrow();
        metrics.current_leader.as_ref().map(|leader| self.recorder.node_number(leader))
    }

    fn propose(&self, id: RequestId, op: S::Op, data: C::D) {
        let (raft, recorder, events) =
            (self.raft.clone(), self.recorder.clone(), self.events.clone());
        let (event, commands) = (events.get(), self.commands.clone());
        runtime::spawn(async move {
            let proposal = Proposal { data, request: id.into() };
            let outcome = match raft.client_write(proposal).await {
                Ok(response) => Outcome::Ok((commands.answer)(&op, response.data)),
                // openraft gives the same error for a proposal that it rejects at once, and for an
                // entry that it removes from its log later. Another node may still have that entry
                // and commit it.
                Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))
                    if events.get() == event =>
                {
                    Outcome::Refused
                }
                Err(_) => Outcome::Unknown,
            };
            recorder.push(Action::Answer(id, Box::new(outcome)));
        });
    }

    /// Reads from the node's own state machine, after the leader has confirmed how far it must have
    /// applied the log.
    fn read(&self, id: RequestId, op: S::Op) {
        let leader = self.leader();
        let (raft, network) = (self.raft.clone(), self.network.clone());
        let (machine, commands, recorder) =
            (self.machine.clone(), self.commands.clone(), self.recorder.clone());
        let is_leader = leader == Some(self.recorder.node());
        runtime::spawn(async move {
            let is_current = if is_leader {
                raft.ensure_linearizable().await.is_ok()
            } else if let Some(leader) = leader {
                let read = catch_up(&raft, &network, leader);
                VirtualRuntime::timeout(READ_TIMEOUT, read).await.unwrap_or(false)
            } else {
                false
            };
            let outcome = if is_current {
                let machine = machine.lock().unwrap_or_else(PoisonError::into_inner);
                Outcome::Ok((commands.read)(&machine, &op, &recorder.runtime))
            } else {
                Outcome::Refused
            };
            recorder.push(Action::Answer(id, Box::new(outcome)));
        });
    }

    /// Carries out a request of an administrator; see [`with_admin_requests`].
    fn administer(&self, name: &str, argument: u64) {
        let raft = self.raft.clone();
        let members = self.wanted_voters(name, argument);
        let name = name.to_owned();
        runtime::spawn(async move {
            // Ignore errors: only a leader can change the members, and only one change at a time.
            match name.as_str() {
                "snapshot" => drop(raft.trigger().snapshot().await),
                "elect" => drop(raft.trigger().elect().await),
                "voters" | "exact-voters" if !members.is_empty() => {
                    drop(raft.change_membership(members, true).await);
                }
                _ => {}
            }
        });
    }

    fn receive(&self, from: NodeId, message: Message<C>) {
        match message {
            Message::Call(id, call) => {
                let (raft, recorder) = (self.raft.clone(), self.recorder.clone());
                runtime::spawn(async move {
                    if let Some(reply) = network::execute(&raft, &call).await {
                        recorder.push(Action::Send(from, Message::Reply(id, Arc::new(reply))));
                    }
                });
            }
            Message::Reply(id, reply) => self.network.receive_reply(id, reply),
            Message::Write(id, op) => {
                let op: &dyn Any = &*op;
                let op: &S::Op = op.downcast_ref().expect("all nodes have the same `Spec`");
                if self.recorder.is_new_write(id)
                    && let Some(data) = (self.commands.request)(op)
                {
                    self.propose(id, op.clone(), data);
                }
            }
        }
    }
}

/// The configuration of a node. Most runs have few entries, and should have snapshots, too.
fn config<C, L, M, S: Spec, N>(application: &Application<C, L, M, S>, io: &Io<N>) -> Config
where
    C: RaftTypeConfig,
    N: Node,
{
    let mut config = application.config.clone();
    if !application.has_snapshots {
        config.snapshot_policy = SnapshotPolicy::Never;
    } else if application.random_snapshots {
        let draw = io.draw("snapshots");
        let interval = [None, None, Some(3), Some(9), Some(27)][draw as usize % 5];
        config.snapshot_policy =
            interval.map_or(SnapshotPolicy::Never, SnapshotPolicy::LogsSinceLast);
        config.max_in_snapshot_log_to_keep = draw / 5 % 3 * 3;
    }
    config
}

/// Waits until this node has applied what the leader had committed. Returns `false` if the leader
/// does not confirm that it leads.
async fn catch_up<C>(raft: &Raft<Simulated<C>>, network: &Network<C>, leader: NodeId) -> bool
where
    C: RaftTypeConfig,
{
    match network.call(leader, Call::ReadIndex).await.as_deref() {
        Some(Reply::ReadIndex(Some(0))) => true,
        Some(Reply::ReadIndex(Some(applied))) => {
            let wait = raft.wait(Some(READ_TIMEOUT));
            wait.applied_index_at_least(Some(applied - 1), "read").await.is_ok()
        }
        _ => false,
    }
}

/// Reports the log, the vote and the state with which a node starts.
fn report_storage<C, L, M>(recorder: &Arc<Recorder<C>>, log: &mut L, machine: &mut M)
where
    C: RaftTypeConfig,
    L: RaftLogStorage<C>,
    M: RaftStateMachine<C>,
{
    let mut read = || {
        let state = recorder.finish("get_log_state", log.get_log_state())?;
        let first = state.last_purged_log_id.map_or(0, |purged| purged.index + 1);
        let end = state.last_log_id.map_or(0, |last| last.index + 1);
        let entries = if first < end {
            recorder.finish("try_get_log_entries", log.try_get_log_entries(first..end))?
        } else {
            Vec::new()
        };
        let vote = recorder.finish("read_vote", log.read_vote())?.unwrap_or_default();
        Ok((entries, vote, recorder.finish("applied_state", machine.applied_state())?))
    };
    let result: Result<_, openraft::StorageError<C::NodeId>> = read();
    let (entries, vote, (applied, membership)) =
        result.unwrap_or_else(|error| panic!("the storage cannot be read at the start: {error}"));
    let entries = recorder.name_entries(entries);
    recorder.report_start(applied.as_ref(), &membership, recorder.log_facts(&entries));
    recorder.report_vote(&vote);
    recorder.report_membership();
}

impl<C, M, S: Spec> Node for Server<C, M, S>
where
    C: RaftTypeConfig<NodeId: From<u32>, Entry: Clone>,
    M: RaftStateMachine<C>,
{
    type Spec = S;
    type Message = Message<C>;
    type Timer = ();
    type View = Status;

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        if matches!(event, Event::Timer(())) {
            self.timer = None;
        }
        self.handle_event(io, |server| match event {
            Event::Request { id, op } => server.request(id, op),
            Event::Message { from, body } => server.receive(from, body),
            _ => {}
        });
    }

    fn view(&self) -> Status {
        let metrics = self.metrics.borrow();
        Status {
            id: self.recorder.node(),
            term: metrics.current_term,
            state: metrics.state,
            leader: metrics.current_leader.as_ref().map(|id| self.recorder.node_number(id)),
            applied: Recorder::<C>::index(metrics.last_applied.as_ref()),
        }
    }

    fn role(&self) -> Role {
        let metrics = self.metrics.borrow();
        let term = metrics.current_term;
        match metrics.state {
            ServerState::Leader => Role::leader(term),
            ServerState::Candidate => Role::candidate(term),
            ServerState::Follower => Role::follower(term),
            ServerState::Learner => Role::named("learner", term),
            ServerState::Shutdown => Role::NONE,
        }
    }

    fn disturb(&mut self, name: &str, argument: u64, io: &mut Io<Self>) -> bool {
        let is_known = matches!(name, "elect" | "voters" | "exact-voters")
            || (name == "snapshot" && self.has_snapshots);
        if is_known {
            self.handle_event(io, |server| server.administer(name, argument));
        }
        is_known
    }

    fn has_carried_out(&self, name: &str, argument: u64) -> Option<bool> {
        let metrics = self.metrics.borrow();
        let halves = metrics.membership_config.membership().get_joint_config();
        (name == "voters").then(|| halves[..] == [self.wanted_voters(name, argument)])
    }

    fn answers_reads_as_follower(&self) -> bool {
        true
    }

    fn cluster_view(&self) -> ClusterView {
        ClusterView { leader: self.view().leader, members: None }
    }
}
