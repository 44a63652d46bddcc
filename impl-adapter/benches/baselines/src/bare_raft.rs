//! Runs raft-rs in a minimal simulation. A case elects a leader, commits 50 writes under 10 faults,
//! and ends when all nodes have applied the same log.

use raft::eraftpb::{ConfState, Entry, Message, Snapshot};
use raft::{Config, GetEntriesContext, RaftState, RawNode, StateRole, Storage, StorageError};
use schism_baselines::{Queue, Random, arguments};
use slog::Logger;
use std::collections::BTreeMap;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const WRITES: u64 = 50;
const FAULTS: u64 = 10;
/// In microseconds.
const TICK: u64 = 10_000;
/// Number of lost messages in a thousand, unless a fault raises it.
const LOSS: u64 = 50;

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
    Write(u64),
    Fault,
    Heal(Fault),
}

#[derive(Clone, Copy)]
enum Fault {
    Isolate(usize),
    Cut(usize, usize),
    Crash(usize),
    Loss,
    TransferLeadership(usize),
}

#[derive(Default)]
struct Node {
    process: Option<RawNode<Store>>,
    /// Holds the store while no process does.
    store: Store,
    incarnation: u64,
    values: BTreeMap<u64, u64>,
    applied: Vec<(u64, u64)>,
    applied_index: u64,
}

impl Node {
    fn as_leader(&mut self) -> Option<&mut RawNode<Store>> {
        self.process.as_mut().filter(|process| process.raft.state == StateRole::Leader)
    }
}

struct Cluster {
    seed: u64,
    random: Random,
    queue: Queue<Event>,
    logger: Logger,
    nodes: Vec<Node>,
    /// Indexed by `from * nodes + to`.
    is_cut: Vec<bool>,
    loss: u64,
    is_committed: [bool; WRITES as usize],
    /// The node that the client tries next.
    contact: usize,
    events: u64,
}

impl Cluster {
    fn new(size: usize, seed: u64, logger: Logger) -> Cluster {
        let mut cluster = Cluster {
            seed,
            random: Random(seed),
            queue: Queue::default(),
            logger,
            nodes: (0..size).map(|_| Node::default()).collect(),
            is_cut: vec![false; size * size],
            loss: LOSS,
            is_committed: [false; WRITES as usize],
            contact: 0,
            events: 0,
        };
        for at in 0..size {
            cluster.nodes[at].store.state.conf_state = ConfState::from((1..=size as u64, []));
            cluster.boot(at);
        }
        cluster
    }

    fn boot(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let config = Config {
            id: at as u64 + 1,
            election_tick: 10,
            heartbeat_tick: 2,
            max_size_per_msg: 1 << 20,
            check_quorum: true,
            pre_vote: true,
            applied: node.applied_index,
            ..Config::default()
        };
        let process = RawNode::new(&config, std::mem::take(&mut node.store), &self.logger);
        node.process = Some(process.expect("the configuration is valid"));
        let tick = Event::Tick { node: at, incarnation: node.incarnation };
        self.queue.after(self.random.below(TICK), tick);
        self.seed_timeout(at);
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
            let link = (message.from as usize - 1) * self.nodes.len() + message.to as usize - 1;
            if !self.is_cut[link] && self.random.below(1_000) >= self.loss {
                self.queue.after(1_000 + self.random.below(9_000), Event::Message(message));
            }
        }
    }

    fn apply(&mut self, at: usize, entries: Vec<Entry>) {
        let node = &mut self.nodes[at];
        for entry in entries {
            node.applied_index = entry.index;
            if let ([write, value], _) = entry.data.as_chunks() {
                let write = u64::from_le_bytes(*write);
                node.values.insert(write % 10, u64::from_le_bytes(*value));
                node.applied.push((entry.index, write));
                self.is_committed[write as usize] = true;
            }
        }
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
            let committed = ready.take_committed_entries();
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
        }
        self.seed_timeout(at);
    }

    fn leader(&mut self) -> Option<(usize, &mut RawNode<Store>)> {
        self.nodes.iter_mut().enumerate().find_map(|(at, node)| Some((at, node.as_leader()?)))
    }

    fn draw_fault(&mut self) -> Fault {
        let size = self.nodes.len();
        let at = self.random.below(size as u64) as usize;
        let other = (at + 1 + self.random.below(size as u64 - 1) as usize) % size;
        match self.random.below(5) {
            0 => Fault::Isolate(at),
            1 => Fault::Cut(at, other),
            2 => Fault::Crash(at),
            3 => Fault::Loss,
            _ => Fault::TransferLeadership(at),
        }
    }

    fn set_fault(&mut self, fault: Fault, is_active: bool) {
        let size = self.nodes.len();
        match fault {
            Fault::Isolate(at) => {
                for other in 0..size {
                    self.is_cut[at * size + other] = is_active;
                    self.is_cut[other * size + at] = is_active;
                }
            }
            Fault::Cut(from, to) => self.is_cut[from * size + to] = is_active,
            Fault::Loss => self.loss = if is_active { 300 } else { LOSS },
            Fault::Crash(at) if is_active => {
                self.nodes[at].incarnation += 1;
                if let Some(mut process) = self.nodes[at].process.take() {
                    self.nodes[at].store = std::mem::take(process.mut_store());
                }
            }
            Fault::Crash(at) if self.nodes[at].process.is_none() => self.boot(at),
            Fault::TransferLeadership(to) if is_active => {
                if let Some((at, leader)) = self.leader() {
                    leader.transfer_leader(to as u64 + 1);
                    self.handle_ready(at);
                }
            }
            Fault::Crash(_) | Fault::TransferLeadership(_) => {}
        }
    }

    /// Proposes a write, and tries again after a timeout.
    fn write(&mut self, write: u64) {
        let data = [write, self.queue.now].map(u64::to_le_bytes);
        let leader = self.nodes[self.contact].as_leader();
        if leader.is_some_and(|leader| leader.propose(Vec::new(), data.concat()).is_ok()) {
            self.handle_ready(self.contact);
            self.queue.after(50 * TICK, Event::Write(write));
        } else {
            self.contact = (self.contact + 1) % self.nodes.len();
            self.queue.after(2 * TICK, Event::Write(write));
        }
    }

    fn step(&mut self) {
        self.events += 1;
        match self.queue.pop().expect("a tick or a restart is always pending") {
            Event::Tick { node, incarnation } if self.nodes[node].incarnation == incarnation => {
                if self.nodes[node].process.as_mut().is_some_and(RawNode::tick) {
                    self.handle_ready(node);
                }
                self.queue.after(TICK, Event::Tick { node, incarnation });
            }
            Event::Message(message) => {
                let at = message.to as usize - 1;
                if let Some(process) = &mut self.nodes[at].process {
                    // A rejected message is like a lost one.
                    let _ = process.step(message);
                    self.handle_ready(at);
                }
            }
            Event::Write(write) if !self.is_committed[write as usize] => self.write(write),
            Event::Fault => {
                let fault = self.draw_fault();
                self.set_fault(fault, true);
                self.queue.after(10 * TICK + self.random.below(30 * TICK), Event::Heal(fault));
            }
            Event::Heal(fault) => self.set_fault(fault, false),
            Event::Tick { .. } | Event::Write(_) => {}
        }
    }

    fn has_converged(&self) -> bool {
        self.nodes.iter().all(|node| node.applied_index == self.nodes[0].applied_index)
            && !self.is_committed.contains(&false)
    }

    /// Runs a case, and returns its number of events.
    fn run(mut self) -> u64 {
        while self.leader().is_none() {
            self.step();
        }
        let gap = 4 * TICK;
        for write in 0..WRITES {
            self.queue.after(write * gap, Event::Write(write));
        }
        let window = WRITES * gap / FAULTS;
        for fault in 0..FAULTS {
            self.queue.after(fault * window + self.random.below(window), Event::Fault);
        }
        let end = self.queue.now + WRITES * gap + 50 * TICK;
        while self.queue.now < end || !self.has_converged() {
            assert!(self.queue.now < end + 2_000 * TICK, "seed {} does not converge", self.seed);
            self.step();
        }
        for pair in self.nodes.windows(2) {
            assert_eq!((&pair[0].applied, &pair[0].values), (&pair[1].applied, &pair[1].values));
        }
        self.events
    }
}

fn main() {
    let [nodes, cases] = arguments("bare-raft NODES CASES");
    let logger = Logger::root(slog::Discard, slog::o!());
    let run = |seed: u64| Cluster::new(nodes as usize, seed, logger.clone()).run();
    println!("events={}", (0..cases).map(run).sum::<u64>());
}
