//! Runs the cases of a [`Plan`] on raft-rs in a minimal simulation, with the configuration of `schism-raft`.

use raft::eraftpb::{ConfState, Entry, Message, Snapshot};
use raft::{Config, GetEntriesContext, RaftState, RawNode, ReadState, Storage, StorageError};
use schism_baselines::plan::{CLIENT_TIMEOUT, Counts, KEYS, LATENCY, Plan, Random, Step};
use schism_baselines::{Cuts, Queue, arguments};
use slog::Logger;
use std::collections::BTreeMap;
use std::hint::black_box;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// In microseconds, like all times of the queue.
const MILLISECOND: u64 = 1_000;
const TICK: u64 = 10 * MILLISECOND;
/// A read that no leader has confirmed is repeated after this time.
const READ_RETRY: u64 = 4 * TICK;

/// A store in memory. The library's own takes a lock in each call.
#[derive(Default)]
struct Store {
    state: RaftState,
    log: Vec<Entry>,
}

impl Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(self.state.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let mut entries = self.log[low as usize - 1..high as usize - 1].to_vec();
        raft::util::limit_size(&mut entries, size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let Some(position) = index.checked_sub(1) else { return Ok(0) };
        Ok(self.log.get(position as usize).ok_or(StorageError::Unavailable)?.term)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.log.len() as u64)
    }

    fn snapshot(&self, _: u64, _: u64) -> raft::Result<Snapshot> {
        unreachable!("the log is never compacted")
    }
}

#[expect(clippy::large_enum_variant, reason = "a box would add an allocation to each message")]
enum Event {
    Tick { node: usize, incarnation: u64 },
    Message(Message),
    Step(Step),
    RetryRead { node: usize, id: u64 },
}

/// An operation that waits for its answer.
struct Request {
    id: u64,
    sent: u64,
    key: u64,
    /// The index that a read waits for, once a leader has confirmed it.
    read_index: Option<u64>,
}

#[derive(Default)]
struct Node {
    process: Option<RawNode<Store>>,
    /// Holds the store while no process does.
    store: Store,
    incarnation: u64,
    values: BTreeMap<u64, u64>,
    applied_index: u64,
    requests: Vec<Request>,
}

impl Node {
    /// Answers the requests that `is_done` selects, and returns how many clients still waited.
    fn answer(&mut self, now: u64, is_done: impl Fn(&Request) -> bool) -> u64 {
        let done = self.requests.extract_if(.., |request| is_done(request));
        let in_time = done.filter(|request| now - request.sent <= CLIENT_TIMEOUT * MILLISECOND);
        in_time.inspect(|request| _ = black_box(self.values.get(&request.key))).count() as u64
    }
}

struct Cluster<'a> {
    seed: u64,
    random: Random,
    queue: Queue<Event>,
    logger: &'a Logger,
    nodes: Vec<Node>,
    cuts: Cuts,
    counts: &'a mut Counts,
}

impl<'a> Cluster<'a> {
    fn new(size: usize, seed: u64, logger: &'a Logger, counts: &'a mut Counts) -> Cluster<'a> {
        let mut cluster = Cluster {
            seed,
            random: Random(seed),
            queue: Queue::default(),
            logger,
            nodes: (0..size).map(|_| Node::default()).collect(),
            cuts: Cuts::default(),
            counts,
        };
        for at in 0..size {
            cluster.nodes[at].store.state.conf_state = ConfState::from((1..=size as u64, []));
            cluster.boot(at);
        }
        cluster
    }

    /// Starts a node, which applies its log again.
    fn boot(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let config = Config {
            id: at as u64 + 1,
            election_tick: 10,
            heartbeat_tick: 2,
            max_size_per_msg: 1 << 20,
            check_quorum: true,
            pre_vote: true,
            ..Config::default()
        };
        let process = RawNode::new(&config, std::mem::take(&mut node.store), self.logger);
        node.process = Some(process.expect("the configuration is valid"));
        let tick = Event::Tick { node: at, incarnation: node.incarnation };
        self.queue.after(self.random.below(TICK), tick);
        self.handle_ready(at);
    }

    /// Replaces the election timeout, which the library draws from an unseeded generator.
    fn seed_timeout(&mut self, at: usize) {
        let Node { process: Some(process), incarnation, .. } = &mut self.nodes[at] else { return };
        let role = (process.raft.term << 2) | process.raft.state as u64;
        let key = (at as u64 + 1).wrapping_mul(0xD134_2543_DE82_EF95)
            ^ role.wrapping_mul(0x2545_F491_4F6C_DD1D)
            ^ (*incarnation << 48);
        let ticks = 10 + Random(self.seed ^ key).below(10);
        process.raft.set_randomized_election_timeout(ticks as usize);
    }

    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            self.counts.messages += 1;
            if !self.cuts.contains(message.from as usize - 1, message.to as usize - 1) {
                self.queue.after(LATENCY * MILLISECOND, Event::Message(message));
            }
        }
    }

    fn apply(&mut self, at: usize, entries: Vec<Entry>) {
        let node = &mut self.nodes[at];
        for entry in entries {
            node.applied_index = entry.index;
            if let ([id, key, value], _) = entry.data.as_chunks() {
                let [id, key, value] = [*id, *key, *value].map(u64::from_le_bytes);
                node.values.insert(key, value);
                self.counts.acknowledged += node.answer(self.queue.now, |write| write.id == id);
            }
        }
    }

    fn answer_reads(&mut self, at: usize, confirmed: Vec<ReadState>) {
        let node = &mut self.nodes[at];
        for state in confirmed {
            let is_meant = |read: &&mut Request| state.request_ctx[..8] == read.id.to_le_bytes();
            if let Some(read) = node.requests.iter_mut().find(is_meant) {
                read.read_index.get_or_insert(state.index);
            }
        }
        let applied = node.applied_index;
        let is_done = |read: &Request| read.read_index.is_some_and(|index| index <= applied);
        self.counts.acknowledged += node.answer(self.queue.now, is_done);
    }

    fn handle_ready(&mut self, at: usize) {
        while let Some(process) = self.nodes[at].process.as_mut().filter(|raw| raw.has_ready()) {
            let mut ready = process.ready();
            let store = process.mut_store();
            if let Some(first) = ready.entries().first() {
                store.log.truncate(first.index as usize - 1);
                store.log.extend_from_slice(ready.entries());
            }
            if let Some(state) = ready.hs() {
                store.state.hard_state = state.clone();
            }
            let (early, persisted) = (ready.take_messages(), ready.take_persisted_messages());
            let (committed, reads) = (ready.take_committed_entries(), ready.take_read_states());
            let mut rest = process.advance(ready);
            if let Some(index) = rest.commit_index() {
                process.mut_store().state.hard_state.commit = index;
            }
            process.advance_apply();
            self.send(early);
            self.send(persisted);
            self.send(rest.take_messages());
            self.apply(at, committed);
            self.apply(at, rest.take_committed_entries());
            self.answer_reads(at, reads);
        }
        self.seed_timeout(at);
    }

    fn write(&mut self, at: usize, key: u64, value: u64) {
        let (id, sent, node) = (self.counts.operations, self.queue.now, &mut self.nodes[at]);
        let data = [id, key, value].map(u64::to_le_bytes).concat();
        if node.process.as_mut().is_some_and(|raw| raw.propose(Vec::new(), data).is_ok()) {
            node.requests.push(Request { id, sent, key, read_index: None });
            self.handle_ready(at);
        }
    }

    /// Asks a leader to confirm a read, unless one has done so or the node has lost the request.
    fn confirm_read(&mut self, at: usize, id: u64) {
        let Node { process: Some(process), requests, .. } = &mut self.nodes[at] else { return };
        if requests.iter().any(|read| read.id == id && read.read_index.is_none()) {
            process.read_index([id, self.queue.now].map(u64::to_le_bytes).concat());
            self.queue.after(READ_RETRY, Event::RetryRead { node: at, id });
            self.handle_ready(at);
        }
    }

    fn run_step(&mut self, step: Step) {
        self.counts.add_step(step);
        match step {
            Step::Write { node, key, value } => self.write(node, key, value),
            Step::Read { node, key } if self.nodes[node].process.is_some() => {
                let (id, sent) = (self.counts.operations, self.queue.now);
                self.nodes[node].requests.push(Request { id, sent, key, read_index: None });
                self.confirm_read(node, id);
            }
            Step::Crash(at) => {
                let node = &mut self.nodes[at];
                let store = std::mem::take(node.process.as_mut().expect("it is up").mut_store());
                *node = Node { store, incarnation: node.incarnation + 1, ..Node::default() };
            }
            Step::Restart(at) => self.boot(at),
            _ => self.cuts.apply(step),
        }
    }

    fn run_event(&mut self) {
        match self.queue.pop().expect("a tick is always pending") {
            Event::Tick { node, incarnation } if self.nodes[node].incarnation == incarnation => {
                if self.nodes[node].process.as_mut().is_some_and(RawNode::tick) {
                    self.handle_ready(node);
                }
                self.queue.after(TICK, Event::Tick { node, incarnation });
            }
            Event::Tick { .. } => {}
            Event::Message(message) => {
                let at = message.to as usize - 1;
                if let Some(process) = &mut self.nodes[at].process {
                    // A rejected message is like a lost one.
                    let _ = process.step(message);
                    self.handle_ready(at);
                }
            }
            Event::Step(step) => self.run_step(step),
            Event::RetryRead { node, id } => self.confirm_read(node, id),
        }
    }

    fn run(mut self, plan: Plan) {
        let (steps, end) = plan.with_ending(self.seed, 1..=KEYS);
        for (at, step) in steps {
            // Steps enter the queue late, so that it stays small.
            self.queue.after(at * MILLISECOND - self.queue.now, Event::Step(step));
            self.run_until(at);
        }
        self.run_until(end);
        for pair in self.nodes.windows(2) {
            assert_eq!(pair[0].values, pair[1].values, "seed {}", self.seed);
        }
    }

    fn run_until(&mut self, milliseconds: u64) {
        while self.queue.now < milliseconds * MILLISECOND {
            self.run_event();
        }
    }
}

fn main() {
    let [nodes, cases] = arguments("bare-raft NODES CASES");
    let plan = Plan::new(nodes as usize);
    let logger = Logger::root(slog::Discard, slog::o!());
    let mut counts = Counts { cases, ..Counts::default() };
    for seed in 0..cases {
        Cluster::new(plan.nodes, seed, &logger, &mut counts).run(plan);
    }
    println!("{counts}");
}
