//! Generates *plain cases*: random sequences over the whole grammar of steps and operations.
//!
//! It has no episodes and learns nothing from runs, so it reaches the short schedules that no other generator was shaped
//! for. Each case draws its own subset of faults, nodes, keys and clients, and its own scales of time and repetition.

mod faults;
#[cfg(test)]
mod tests;

use super::endings::{Ending, Move};
use super::episodes::{Scales, spread};
use super::faults::shuffled_nodes;
use super::focus::route_requests;
use super::swarm::usable_kinds;
use super::whole_system::SystemParts;
use super::{CaseSource, Shape, draw_write};
use crate::case::Case;
use schism_core::fault::{Fault, FaultKind, TestKind};
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::{Draws, Seed};
use schism_history::time::micros;
use std::time::Duration;

/// The largest number of turns. A turn begins or ends a fault, or sends a series of requests.
const TURNS_MAX: u64 = 48;
/// The largest numbers of requests and of test commands in a case of programs. Each command needs processes of its own.
const REQUESTS_MAX: u64 = 600;
const COMMANDS_MAX: u64 = 24;
/// During a fault, each request of a series may wait for a timeout.
const SERIES_DURING_FAULT_MAX: u64 = 12;
/// The keys of a case are at most this. Its ending uses the higher ones.
const KEYS_MAX: u64 = 24;
/// Some timeouts have no visible effect, so waits for programs without elections can be at least this long.
const QUIET_WAIT: Duration = Duration::from_secs(20);
/// The waits of a case add up to about this many of its longest ones.
const LONG_WAITS_MAX: u32 = 3;

/// A plain case while it is written.
pub struct Plain<'a, Op> {
    source: &'a CaseSource<'a, Op>,
    shape: &'a Shape,
    scales: &'a Scales,
    /// `None` unless the nodes are those of a target file.
    parts: Option<&'a SystemParts>,
    draws: Draws,
    steps: Vec<Step<Op>>,
    /// When the next step happens.
    when: When,
    keys: u64,
    clients: u64,
    /// The weights of a new write, of any operation of the workload, and of the read and the delete of an earlier write.
    operation_weights: [u64; 4],
    /// Most waits are near one of these.
    usual_waits: [Duration; 2],
    longest_wait: Duration,
    /// The remaining allowance for waits and requests.
    time_left: Duration,
    requests_left: u64,
    /// The steps that end each open fault.
    open: Vec<Vec<Fault>>,
    /// The writes so far, each with its client and its node.
    writes: Vec<(ClientId, NodeId, Op)>,
    unique: u64,
    subsets: Subsets,
}

/// The subsets that a case has drawn.
struct Subsets {
    kinds: Vec<FaultKind>,
    victims: Vec<NodeId>,
    servers: Vec<NodeId>,
    commands: Vec<String>,
}

/// Draws a subset that is not empty, and mostly small.
fn subset<T: Clone>(items: &[T], draws: &mut Draws) -> Vec<T> {
    let order = shuffled_nodes(items.len() as u32, draws).into_iter();
    let count = spread(draws, 1, items.len() as u64) as usize;
    order.take(count).map(|it| items[it.index()].clone()).collect()
}

impl<'a, Op: Clone> Plain<'a, Op> {
    pub fn new(
        (source, shape, scales): (&'a CaseSource<'a, Op>, &'a Shape, &'a Scales),
        parts: Option<&'a SystemParts>,
        seed: Seed,
    ) -> Plain<'a, Op> {
        let mut draws = seed.draws();
        let nodes = Vec::from_iter((1..=shape.nodes).map(NodeId));
        let is_repeatable =
            |it| matches!(it, TestKind::Parallel | TestKind::Serial | TestKind::Anytime);
        let commands = parts.map(|it| it.commands(is_repeatable)).unwrap_or_default();
        let timeouts = scales.timeouts.iter().copied().chain([scales.background]);
        let quiet = (!scales.is_cheap && scales.election.is_none()).then_some(QUIET_WAIT);
        let limits = Vec::from_iter(timeouts.map(|it| it * 5 / 2).chain(quiet));
        let longest_wait = draws.pick(&limits).copied().unwrap_or(QUIET_WAIT);
        let mut draw_wait = || spread(&mut draws, micros(scales.tick), micros(longest_wait));
        let usual_waits = [(); 2].map(|()| Duration::from_micros(draw_wait()));
        Plain {
            source,
            shape,
            scales,
            parts,
            steps: Vec::new(),
            when: When::At(scales.start),
            subsets: Subsets {
                kinds: subset(&usable_kinds(shape), &mut draws),
                victims: subset(&nodes, &mut draws),
                servers: subset(&nodes, &mut draws),
                commands: subset(&commands, &mut draws),
            },
            keys: spread(&mut draws, 1, KEYS_MAX),
            clients: spread(&mut draws, 1, shape.clients.into()),
            operation_weights: [1, 0, 0, 0].map(|least| least + draws.below(3).pow(2)),
            usual_waits,
            longest_wait,
            time_left: longest_wait * LONG_WAITS_MAX,
            requests_left: match parts {
                Some(parts) if parts.lacks_client => COMMANDS_MAX,
                Some(_) => REQUESTS_MAX,
                None => (*shape.operations.end()).into(),
            },
            open: Vec::new(),
            writes: Vec::new(),
            unique: 0,
            draws,
        }
    }

    /// Adds the steps to a header.
    pub fn into_case(mut self, mut schedule: Schedule<Op>) -> Case<Op> {
        if self.scales.is_cheap && self.draws.chance(5, 6) {
            self.wait_for(self.scales.election.unwrap_or_default());
        }
        let fault_sixteenths = self.draws.between(1, 8);
        let mut faults_left = *self.shape.faults.end();
        let mut affected = self.subsets.victims[0];
        // These requests succeed, so they are evidence and leave data to lose.
        self.send_series();
        for _ in 0..spread(&mut self.draws, 3, TURNS_MAX) {
            self.wait();
            if !self.open.is_empty() && self.draws.chance(1, 4) {
                let index = self.draws.below(self.open.len() as u64) as usize;
                self.open.remove(index).into_iter().for_each(|end| self.add_fault(end));
            } else if faults_left > 0 && self.draws.chance(fault_sixteenths, 16) {
                faults_left -= 1;
                affected = self.begin_fault();
            } else {
                self.send_series();
            }
        }
        let ending = self.end(affected);
        let routing = (self.scales.focus, self.source.operations.is_read);
        route_requests(&mut self.steps, routing, self.shape.nodes);
        schedule.steps = self.steps;
        let mut case = Case { unique: Some(self.unique), ..Case::new(schedule, "plain case") };
        case.episodes.push(ending.name());
        case
    }

    /// Ends the open faults, and adds one of the endings.
    fn end(&mut self, affected: NodeId) -> Ending {
        self.wait();
        std::mem::take(&mut self.open).concat().into_iter().for_each(|end| self.add_fault(end));
        let possible = Ending::possible(self.shape, affected);
        let ending = self.draws.pick(&possible).copied().unwrap_or(Ending::BackgroundWork);
        for step in ending.moves(self.shape, affected, self.scales.pace()) {
            match step {
                Move::Wait(time) => self.wait_for(time),
                Move::Fault(fault) => self.add_fault(fault),
                Move::Write(node) => {
                    let write = self.draw_write(KEYS_MAX + 1 + self.unique % KEYS_MAX);
                    self.send(ClientId(0), node, write);
                }
            }
        }
        ending
    }

    /// Sends one request, or many of which each waits for the one before it.
    fn send_series(&mut self) {
        let most = if self.open.is_empty() { REQUESTS_MAX } else { SERIES_DURING_FAULT_MAX };
        let count = if self.draws.chance(1, 4) { spread(&mut self.draws, 2, most) } else { 1 };
        let (count, waits) = (count.min(self.requests_left), self.draws.chance(2, 3));
        self.requests_left -= count;
        for left in (0..count).rev() {
            let (client, node, op) = self.draw_request();
            if self.send(client, node, op) && (waits || left > 0) {
                self.when = When::On(Anchor::Answered(self.steps.len() - 1), Duration::ZERO);
            }
        }
    }

    fn draw_request(&mut self) -> (ClientId, NodeId, Op) {
        let set = self.source.operations;
        let client = ClientId(self.draws.below(self.clients) as u32);
        let node = self.draws.pick(&self.subsets.servers).copied().unwrap_or(NodeId(1));
        let form = self.draws.weighted(&self.operation_weights);
        let age = spread(&mut self.draws, 1, self.writes.len() as u64) as usize;
        if let Some((writer, server, write)) =
            self.writes.iter().nth_back(age - 1).filter(|_| form > 1)
            && let Some(op) = if form == 2 { set.read_back } else { set.delete_of }(write)
        {
            return if self.draws.chance(1, 2) {
                (*writer, *server, op)
            } else {
                (client, node, op)
            };
        }
        let op = if form == 0 && self.has_own_keys() {
            let key = self.draws.between(1, self.keys);
            self.draw_write(key)
        } else {
            self.unique += 1;
            (self.source.generate)(&mut self.draws, self.unique)
        };
        self.writes.extend((!(set.is_read)(&op)).then(|| (client, node, op.clone())));
        (client, node, op)
    }

    /// Whether the nodes take a `put` of any key. Otherwise the workload chooses the keys.
    const fn has_own_keys(&self) -> bool {
        self.parts.is_some() && !self.scales.focus.overlaps_requests
    }

    fn draw_write(&mut self, key: u64) -> Op {
        let set = self.source.operations;
        self.unique += 1;
        let put = self.has_own_keys().then(|| format!("put k{key} {}", self.unique));
        put.and_then(|put| (set.parse)(&put).ok())
            .unwrap_or_else(|| draw_write(self.source.generate, set, &mut self.draws, self.unique))
    }

    /// Sends a request. A system without a client gets one of its test commands instead. Returns `false` if it has none.
    fn send(&mut self, client: ClientId, node: NodeId, op: Op) -> bool {
        if self.parts.is_none_or(|parts| !parts.lacks_client) {
            self.add(Action::Request { client, to: node.into(), op });
        } else if let Some(command) = self.draws.pick(&self.subsets.commands).cloned() {
            self.add_fault(Fault::Run { command, seed: None });
        } else {
            return false;
        }
        true
    }

    /// Mostly a time of one of the case's two scales, and sometimes of any scale.
    fn draw_time(&mut self) -> Duration {
        let tick = micros(self.scales.tick);
        let (least, most) = match self.usual_waits.get(self.draws.below(3) as usize) {
            Some(usual) => (micros(*usual) / 4, micros(*usual) * 2),
            None => (tick, micros(self.longest_wait)),
        };
        let most = most.min(micros(self.time_left)).max(tick * 10);
        Duration::from_micros(spread(&mut self.draws, least.clamp(tick, most), most))
    }

    fn wait(&mut self) {
        let time = self.draw_time();
        self.time_left = self.time_left.saturating_sub(time);
        self.wait_for(time);
    }

    fn wait_for(&mut self, time: Duration) {
        match &mut self.when {
            When::At(at) => *at = *at + time,
            When::After(delay) | When::On(_, delay) => *delay += time,
        }
    }

    fn add_fault(&mut self, fault: Fault) {
        self.add(Action::Fault(fault));
    }

    fn add(&mut self, action: Action<Op>) {
        // For programs, a step without a delay would wait for the answer to a request.
        let when = std::mem::replace(&mut self.when, When::After(self.scales.tick));
        self.steps.push(Step { when, action });
    }
}
