//! A replicated store on the crate `async-raft` 0.6.1, its last release.
//!
//! The library needs async tasks and timers, so each node has its own single-threaded `tokio`
//! runtime with a paused clock. An event advances that clock to the node's time and runs the tasks
//! until all of them wait. The requests that they have left in the [`Exchange`] are then carried
//! out through [`Io`], in a fixed order.
//!
//! Runs are not fully deterministic. The election timeout, which the library draws from the
//! thread's random generator, is fixed to one value per node. But `tokio::select!` picks at random
//! among branches that are ready at the same time. That is rare, because events are handled one by
//! one. With fixed timeouts, two candidates can compete forever, so a failure of `converges` would
//! prove nothing here.

use anyhow::Result;
use async_raft::network::RaftNetwork;
use async_raft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, ClientWriteRequest, ConflictOpt, Entry,
    InstallSnapshotRequest, InstallSnapshotResponse, VoteRequest, VoteResponse,
};
use async_raft::{ClientWriteError, Raft, State};
use async_trait::async_trait;
use schism::check::Check;
use schism::spec::kv::{Get, Op, Put, PutGet};
use schism::{Event, Io, Nemesis, Node, NodeId, RequestId, Role, Time, check};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage::{Store, Write};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

pub mod storage;

/// How often the runtime's clock is advanced. The library's timers can be late by up to this time.
const TICK: Duration = Duration::from_millis(5);
/// Number of times that all ready tasks are run after an event. This is enough for all of them to
/// finish.
const TASK_ROUNDS: usize = 24;

/// A server of the store.
pub struct Server {
    runtime: Runtime,
    raft: Raft<Write, storage::Written, Network, Store>,
    store: Arc<Store>,
    exchange: Arc<Exchange>,
    /// Calls to other nodes that have no reply yet, by number.
    pending_calls: BTreeMap<u64, oneshot::Sender<Reply>>,
    last_call: u64,
    /// The time to which the runtime's clock has been advanced.
    clock: Time,
}

/// A message between nodes.
#[derive(Clone, Debug)]
pub enum Message {
    /// A call, with a number that the caller has chosen.
    Call(u64, Rc<Call>),
    /// The reply to the call with this number.
    Reply(u64, Rc<Reply>),
}

/// The view of a server.
#[derive(Debug)]
pub struct Status {
    /// Its role and term.
    pub role: Role,
}

/// A check that clients see a single consistent store during partitions.
pub fn client_check() -> Check<Server> {
    check(Server::open).survives(Nemesis::new().partitions()).linearizable().nondeterministic()
}

/// A check that five servers keep a correct replicated log while processes crash, the network is
/// partitioned and messages are delayed.
pub fn log_check() -> Check<Server> {
    let claim = Nemesis::new().crashes().partitions().holds().delays();
    check(Server::open).survives(claim).nodes(5).nondeterministic()
}

impl Server {
    fn open(io: &mut Io<Self>) -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without sockets asks nothing of the machine");
        let id = u64::from(io.id());
        let store = Arc::new(Store::open(id, io.disk().get("store")));
        let exchange = Arc::new(Exchange::default());
        let network = Arc::new(Network(exchange.clone()));
        let raft = {
            let _inside = runtime.enter();
            Raft::new(id, Arc::new(config(io)), network, store.clone())
        };
        let mut members: Vec<u64> = io.peers().into_iter().map(u64::from).collect();
        members.push(id);
        let initializer = raft.clone();
        // Ignore errors: it fails if a leader has already contacted this node, which is fine.
        runtime.spawn(async move { initializer.initialize(members.into_iter().collect()).await });
        io.every(TICK, ());
        let mut server = Server {
            runtime,
            raft,
            store,
            exchange,
            pending_calls: BTreeMap::new(),
            last_call: 0,
            clock: io.now(),
        };
        server.run_tasks(io);
        server
    }

    /// Advances the clock, runs all tasks, and carries out what they request.
    fn run_tasks(&mut self, io: &mut Io<Self>) {
        let elapsed = io.now().since(self.clock);
        self.clock = io.now();
        self.runtime.block_on(async {
            if elapsed > Duration::ZERO {
                tokio::time::advance(elapsed).await;
            }
            for _ in 0..TASK_ROUNDS {
                tokio::task::yield_now().await;
            }
        });
        if let Some(bytes) = self.store.take_changes() {
            io.disk().put("store", &bytes);
            io.disk().sync("store");
        }
        for fact in self.store.take_facts() {
            io.record_fact(fact);
        }
        self.pending_calls.retain(|_, waiting| !waiting.is_closed());
        let mut requested = self.exchange.take();
        // The library calls its peers in the random order of a hash set, so sort the calls.
        requested.calls.sort_by_key(|(to, ..)| *to);
        for (to, call, waiting) in requested.calls {
            self.last_call += 1;
            self.pending_calls.insert(self.last_call, waiting);
            io.send(to, Message::Call(self.last_call, Rc::new(call)));
        }
        for (to, number, reply) in requested.replies {
            io.send(to, Message::Reply(number, Rc::new(reply)));
        }
        for (request, outcome) in requested.answers {
            match outcome {
                Outcome::Ok(value) => io.ok(request, value),
                Outcome::Refused => io.refused(request),
                Outcome::Unknown => io.unknown(request),
            }
        }
    }

    fn request(&self, id: RequestId, op: Op) {
        let (raft, exchange, store) =
            (self.raft.clone(), self.exchange.clone(), self.store.clone());
        self.runtime.spawn(async move {
            let outcome = match op {
                Put(key, value) => {
                    let write = Write { key, value, request: id.into() };
                    match raft.client_write(ClientWriteRequest::new(write)).await {
                        Ok(_) => Outcome::Ok(None),
                        Err(ClientWriteError::ForwardToLeader(..)) => Outcome::Refused,
                        Err(ClientWriteError::RaftError(_)) => Outcome::Unknown,
                    }
                }
                // From the documentation of `client_read`: "Check to ensure this node is still the
                // cluster leader, in order to guard against stale reads. The actual read operation
                // itself is up to the application."
                Get(key) => match raft.client_read().await {
                    Ok(()) => Outcome::Ok(store.get(key)),
                    Err(_) => Outcome::Refused,
                },
            };
            exchange.answer(id.into(), outcome);
        });
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        match message {
            Message::Call(number, call) => {
                let (raft, exchange) = (self.raft.clone(), self.exchange.clone());
                let call = (*call).clone();
                self.runtime.spawn(async move {
                    let reply = match call {
                        Call::Append(call) => {
                            raft.append_entries(call.into()).await.ok().map(Reply::from)
                        }
                        Call::Vote(call) => raft.vote(call.into()).await.ok().map(Reply::from),
                    };
                    if let Some(reply) = reply {
                        exchange.reply(from.into(), number, reply);
                    }
                });
            }
            Message::Reply(number, reply) => {
                if let Some(waiting) = self.pending_calls.remove(&number) {
                    // Ignore errors: the task may have stopped waiting.
                    let _ = waiting.send((*reply).clone());
                }
            }
        }
    }
}

impl Node for Server {
    type Spec = PutGet;
    type Message = Message;
    type Timer = ();
    type View = Status;

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } => self.request(id, op),
            Event::Message { from, body } => self.receive(from, body),
            _ => {}
        }
        self.run_tasks(io);
    }

    fn view(&self) -> Status {
        Status { role: self.role() }
    }

    fn role(&self) -> Role {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        match metrics.state {
            State::Leader => Role::leader(metrics.current_term),
            State::Candidate => Role::candidate(metrics.current_term),
            _ => Role::follower(metrics.current_term),
        }
    }
}

fn config(io: &Io<Server>) -> async_raft::Config {
    let timeout = 60 + 5 * (io.draw("election timeout") % 12);
    let config = async_raft::Config::build("known-bugs".to_owned())
        .heartbeat_interval(20)
        .election_timeout_min(timeout)
        .election_timeout_max(timeout + 1);
    config.validate().expect("the shortest timeout is below the longest")
}

/// A call to another node. The library's own types cannot be cloned.
#[derive(Clone, Debug)]
pub enum Call {
    /// Appends entries, or is a heartbeat.
    Append(Append),
    /// Requests a vote.
    Vote(Vote),
}

/// See [`AppendEntriesRequest`].
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "they are the library's fields")]
pub struct Append {
    pub term: u64,
    pub leader: u64,
    pub prev: (u64, u64),
    pub entries: Vec<Entry<Write>>,
    pub commit: u64,
}

/// See [`VoteRequest`].
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "they are the library's fields")]
pub struct Vote {
    pub term: u64,
    pub candidate: u64,
    pub last: (u64, u64),
}

/// The reply to a call.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "they are the library's fields")]
pub enum Reply {
    Append { term: u64, success: bool, conflict: Option<(u64, u64)> },
    Vote { term: u64, granted: bool },
}

/// The outcome of a client's request.
pub enum Outcome {
    /// It was applied.
    Ok(Option<u64>),
    /// It will never be applied.
    Refused,
    /// It may have been applied or not.
    Unknown,
}

/// Work that the tasks have requested.
#[derive(Default)]
pub struct RequestedWork {
    /// Calls: the recipient, the call, and where its reply goes.
    pub calls: Vec<(u64, Call, oneshot::Sender<Reply>)>,
    /// Replies: the recipient, the number of its call, and the reply.
    pub replies: Vec<(u64, u64, Reply)>,
    /// Answers to clients, by request.
    pub answers: Vec<(u64, Outcome)>,
}

/// The queue between the library's tasks and the node.
#[derive(Default)]
pub struct Exchange(Mutex<RequestedWork>);

const ALONE: &str = "there is one thread, and it does not panic while it holds this";

impl Exchange {
    /// Takes out everything that was queued.
    pub fn take(&self) -> RequestedWork {
        std::mem::take(&mut *self.0.lock().expect(ALONE))
    }

    /// Queues a reply.
    pub fn reply(&self, to: u64, number: u64, reply: Reply) {
        self.0.lock().expect(ALONE).replies.push((to, number, reply));
    }

    /// Queues an answer to a client.
    pub fn answer(&self, request: u64, outcome: Outcome) {
        self.0.lock().expect(ALONE).answers.push((request, outcome));
    }

    async fn call(&self, to: u64, call: Call) -> Result<Reply> {
        let (waiting, reply) = oneshot::channel();
        self.0.lock().expect(ALONE).calls.push((to, call, waiting));
        Ok(reply.await?)
    }
}

/// The library's side of an exchange.
pub struct Network(pub std::sync::Arc<Exchange>);

#[async_trait]
impl RaftNetwork<Write> for Network {
    async fn append_entries(
        &self,
        target: u64,
        rpc: AppendEntriesRequest<Write>,
    ) -> Result<AppendEntriesResponse> {
        let call = Call::Append(Append {
            term: rpc.term,
            leader: rpc.leader_id,
            prev: (rpc.prev_log_index, rpc.prev_log_term),
            entries: rpc.entries,
            commit: rpc.leader_commit,
        });
        match self.0.call(target, call).await? {
            Reply::Append { term, success, conflict } => {
                let conflict_opt = conflict.map(|(index, term)| ConflictOpt { term, index });
                Ok(AppendEntriesResponse { term, success, conflict_opt })
            }
            Reply::Vote { .. } => Err(anyhow::anyhow!("a vote is not a reply to an append")),
        }
    }

    async fn install_snapshot(
        &self,
        _: u64,
        _: InstallSnapshotRequest,
    ) -> Result<InstallSnapshotResponse> {
        Err(anyhow::anyhow!("the log is never compacted, so there are no snapshots"))
    }

    async fn vote(&self, target: u64, rpc: VoteRequest) -> Result<VoteResponse> {
        let call = Call::Vote(Vote {
            term: rpc.term,
            candidate: rpc.candidate_id,
            last: (rpc.last_log_index, rpc.last_log_term),
        });
        match self.0.call(target, call).await? {
            Reply::Vote { term, granted } => Ok(VoteResponse { term, vote_granted: granted }),
            Reply::Append { .. } => {
                Err(anyhow::anyhow!("an append reply is not a reply to a vote request"))
            }
        }
    }
}

impl From<Append> for AppendEntriesRequest<Write> {
    fn from(call: Append) -> Self {
        AppendEntriesRequest {
            term: call.term,
            leader_id: call.leader,
            prev_log_index: call.prev.0,
            prev_log_term: call.prev.1,
            entries: call.entries,
            leader_commit: call.commit,
        }
    }
}

impl From<Vote> for VoteRequest {
    fn from(call: Vote) -> Self {
        VoteRequest::new(call.term, call.candidate, call.last.0, call.last.1)
    }
}

impl From<AppendEntriesResponse> for Reply {
    fn from(reply: AppendEntriesResponse) -> Self {
        let conflict = reply.conflict_opt.map(|conflict| (conflict.index, conflict.term));
        Reply::Append { term: reply.term, success: reply.success, conflict }
    }
}

impl From<VoteResponse> for Reply {
    fn from(reply: VoteResponse) -> Self {
        Reply::Vote { term: reply.term, granted: reply.vote_granted }
    }
}
