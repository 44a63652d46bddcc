//! Lets a bare majority hand the cluster over to another one, again and again. Any two majorities share a node, and
//! consistency depends on what that node remembers.
//!
//! The walk watches a run while it writes these steps. So it knows the leader, and it can interrupt the nodes at an
//! election, an acknowledgement or a write to a disk, where a fault at a random time rarely falls.

use super::Walk;
use crate::generate::faults::{FaultPlanner, shuffled_nodes};
use crate::generate::simple_faults::{hits_any_node, outage};
use crate::generate::{CaseSource, Shape, draw_write, random_client};
use schism_core::fault::{CrashPoint, EffectKind, Fault, FaultKind, HostFault, Target};
use schism_core::schedule::Schedule;
use schism_history::id::NodeId;
use schism_history::seed::{Draws, Seed};
use schism_history::time::Time;
use schism_simulator::open_run::OpenRunWith;
use std::time::Duration;

mod watched_run;

use watched_run::{Sight, WatchedRun};

/// The name of this episode.
pub(super) const NAME: &str = "watched handovers";

/// The kinds of fault that keep a node away, each with the quarters of the schedules that use it.
const KINDS: [(FaultKind, u64); 4] = [
    (FaultKind::Crashes, 3),
    (FaultKind::PowerLoss, 3),
    (FaultKind::Partitions, 2),
    (FaultKind::Pauses, 1),
];
/// Larger clusters have too many majorities.
const NODES_MAX: u32 = 9;
/// A schedule ends soon after this number of requests. Many of them get no answer, which makes a history
/// hard to check.
const REQUESTS_MAX: u64 = 64;

/// The optional parts of a handover. A schedule has each of them never, sometimes or mostly.
#[derive(Clone, Copy)]
enum Part {
    /// The leader gets writes that reach no majority.
    StrandedWrites,
    /// The nodes that stay are restarted.
    Restart,
    /// Messages that are on their way are lost before nodes return.
    Gap,
    /// Many writes come at once, enough for snapshots and compaction.
    Burst,
    /// A node goes down in the middle of a write, and restarts at once.
    TornWrite,
    /// All nodes get a read of the last write.
    Reads,
    /// The leader gets some of the system's own disturbances.
    Disturbances,
}

const PARTS: usize = Part::Disturbances as usize + 1;

/// The moment at which the next handover interrupts a majority.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Interruption {
    /// A node has written to its disk.
    DiskWrite,
    /// A node has written in an order of events that is new in this run.
    NewDiskWrite,
    /// A node that has returned goes down before a sync.
    CrashPoint,
    Election,
    /// A few messages after an election.
    AfterElection,
    Acknowledgement,
    /// A few messages after an acknowledgement.
    AfterAcknowledgement,
}

/// Each interruption with its mean weight.
const INTERRUPTIONS: [(Interruption, u64); 7] = [
    (Interruption::DiskWrite, 2),
    (Interruption::NewDiskWrite, 2),
    (Interruption::CrashPoint, 1),
    (Interruption::Election, 4),
    (Interruption::AfterElection, 3),
    (Interruption::Acknowledgement, 3),
    (Interruption::AfterAcknowledgement, 1),
];

fn claimed_kinds(shape: &Shape) -> impl Iterator<Item = (FaultKind, u64)> {
    KINDS.into_iter().filter(|(kind, _)| hits_any_node(shape, *kind))
}

impl<Op: Clone> Walk<'_, Op> {
    pub(super) fn can_succeed(&self) -> bool {
        let shape = self.shape;
        let treats_nodes_alike = shape.dependencies.is_empty();
        self.source.run_open.is_some()
            && !self.is_bounded
            && treats_nodes_alike
            && (3..=NODES_MAX).contains(&shape.nodes)
            && claimed_kinds(shape).next().is_some()
    }

    /// Writes the first steps of the walk while the nodes of `header` run them.
    pub(super) fn succeed(&mut self, header: &Schedule<Op>) {
        let Some(run_open) = self.source.run_open else { return };
        let mut schedule = header.clone();
        self.note(NAME);
        self.sightings = run_open(header, &mut |run| self.add_handovers(run, &mut schedule));
        self.chains.push((Time::ZERO, schedule.steps));
    }

    fn add_handovers(&mut self, run: &mut dyn OpenRunWith<Op>, schedule: &mut Schedule<Op>) {
        let shape = self.shape;
        let [mut draws, mut fault_draws] = [(); 2].map(|()| Seed(self.draws.bits()).draws());
        let all: Vec<(FaultKind, u64)> = claimed_kinds(shape).collect();
        let used = all.iter().filter(|(_, quarters)| draws.chance(*quarters, 4));
        let mut kinds: Vec<FaultKind> = used.map(|(kind, _)| *kind).collect();
        if kinds.is_empty() {
            kinds.extend(draws.pick(&all).map(|(kind, _)| *kind));
        }
        let mut handovers = Handovers {
            source: self.source,
            shape,
            planner: FaultPlanner::new(shape, &mut fault_draws),
            run: WatchedRun::new(run, schedule, !self.scales.is_cheap),
            kinds,
            quarters: [(); PARTS].map(|()| draws.below(4)),
            weights: INTERRUPTIONS.map(|(_, weight)| weight * draws.below(3)),
            draws,
            patience: self.scales.election.map_or(shape.timing.linger, |time| time * 8 / 3),
            away: Vec::new(),
            returned: Vec::new(),
            requests: 0,
            acked_read: None,
        };
        handovers.run.wait(self.start.since(Time::ZERO));
        handovers.go_on_until(Interruption::Acknowledgement);
        for _ in 0..handovers.draws.between(4, 14) {
            handovers.hand_over();
            let interruption = handovers.draw_interruption();
            handovers.go_on_until(interruption);
            if handovers.requests >= REQUESTS_MAX {
                break;
            }
        }
        // The last majority shows what it has forgotten before the others can remind it.
        handovers.hand_over();
        handovers.go_on_until(Interruption::AfterAcknowledgement);
        (self.workload.unique, self.now) = (handovers.requests, handovers.run.finish());
        self.start = self.now;
        let away = |kind| handovers.away.iter().map(move |node| outage(kind, (*node).into()));
        let faults: Vec<Fault> = away(FaultKind::Crashes).chain(away(FaultKind::Pauses)).collect();
        self.open.push(self.outage_of(&faults));
    }
}

struct Handovers<'a, Op> {
    source: &'a CaseSource<'a, Op>,
    shape: &'a Shape,
    planner: FaultPlanner<'a>,
    run: WatchedRun<'a, Op>,
    draws: Draws,
    /// The kinds of fault in this schedule.
    kinds: Vec<FaultKind>,
    /// The probability of each [`Part`], in quarters.
    quarters: [u64; PARTS],
    /// The weight of each [`Interruption`].
    weights: [u64; INTERRUPTIONS.len()],
    /// How long to wait for a leader.
    patience: Duration,
    /// The nodes outside of the current majority.
    away: Vec<NodeId>,
    /// The nodes that the last handover has brought back.
    returned: Vec<NodeId>,
    requests: u64,
    /// A read of the last write that was acknowledged.
    acked_read: Option<Op>,
}

impl<Op: Clone> Handovers<'_, Op> {
    /// Takes a minority away, and brings the other nodes back.
    fn hand_over(&mut self) {
        let leader = self.leader();
        let leaving = self.draw_minority(leader);
        if let Some(leader) = leader.filter(|_| self.has(Part::StrandedWrites)) {
            self.strand(leader);
        }
        let kinds: Vec<FaultKind> = leaving.iter().map(|_| self.draw_kind()).collect();
        self.take_away(&leaving, &kinds);
        if self.has(Part::Restart) {
            for node in self.present().into_iter().filter(|node| !leaving.contains(node)) {
                if let Some(kind) = self.draw_kind_that_ends_a_process() {
                    self.run.fault(outage(kind, node.into()));
                }
            }
        }
        if self.has(Part::Gap) || self.draws.chance(1, 4) {
            self.lose_messages(&leaving);
        }
        self.run.fault(Fault::Heal);
        let staying = self.all_nodes().filter(|node| !leaving.contains(node));
        for node in staying.collect::<Vec<NodeId>>() {
            self.run.fault(Fault::Resume { node: node.into() });
            self.run.fault(Fault::Restart { node: node.into() });
        }
        // The heal has ended the new cuts too, and the claim may allow an outage only now.
        self.take_away(&leaving, &kinds);
        self.returned = std::mem::replace(&mut self.away, leaving);
        self.returned.retain(|node| !self.away.contains(node));
    }

    /// Draws the nodes that leave. The first one is often the leader.
    fn draw_minority(&mut self, leader: Option<NodeId>) -> Vec<NodeId> {
        if self.draws.chance(1, 10) {
            return Vec::new();
        }
        let mut nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
        let first = match leader {
            Some(leader) if self.draws.chance(3, 10) => Some(leader),
            _ if self.draws.chance(1, 10) => None,
            _ => nodes.iter().copied().find(|node| !self.away.contains(node)),
        };
        nodes.sort_by_key(|node| Some(*node) != first);
        nodes.truncate((self.shape.nodes as usize - 1) / 2);
        nodes
    }

    fn take_away(&mut self, nodes: &[NodeId], kinds: &[FaultKind]) {
        let mut cut_off = Vec::new();
        for (node, kind) in nodes.iter().zip(kinds) {
            match kind {
                FaultKind::Partitions => cut_off.push(Target::Node(*node)),
                FaultKind::Pauses if self.run.is_paused(*node) => {}
                _ => _ = self.run.fault(outage(*kind, (*node).into())),
            }
        }
        match cut_off.len() {
            0 => {}
            1 => _ = self.run.fault(Fault::Isolate { node: cut_off.remove(0) }),
            _ => _ = self.run.fault(Fault::Partition { groups: vec![cut_off] }),
        }
    }

    /// Waits until the messages that are on their way have found no receiver, as far as the claim allows.
    fn lose_messages(&mut self, leaving: &[NodeId]) {
        let may_cut = claimed_kinds(self.shape).any(|(kind, _)| kind == FaultKind::Partitions);
        if may_cut && self.draws.chance(3, 4) {
            self.take_away(leaving, &vec![FaultKind::Partitions; leaving.len()]);
        }
        self.run.wait(self.shape.timing.latency + Duration::from_millis(1));
    }

    /// Separates the leader from the others, and sends it writes.
    fn strand(&mut self, leader: NodeId) {
        if self.kinds.contains(&FaultKind::Partitions) {
            self.run.fault(Fault::Isolate { node: leader.into() });
        } else {
            let kind = self.draw_kind();
            for node in self.present().into_iter().filter(|node| *node != leader) {
                self.run.fault(outage(kind, node.into()));
            }
        }
        for _ in 0..self.draw_burst() {
            self.write(leader);
        }
        let timing = self.shape.timing;
        self.run.wait(timing.client_latency + timing.latency + Duration::from_millis(1));
    }

    /// Lets the majority elect a leader and accept writes, but only up to this moment.
    fn go_on_until(&mut self, interruption: Interruption) {
        match interruption {
            Interruption::DiskWrite | Interruption::NewDiskWrite => {
                return self.await_disk_write(interruption == Interruption::NewDiskWrite);
            }
            Interruption::CrashPoint if self.await_crash_during_recovery() => return,
            _ => {}
        }
        if self.leader().is_none() {
            self.await_leader();
            match interruption {
                Interruption::Election => return,
                Interruption::AfterElection => return self.await_messages(),
                _ => {}
            }
        }
        self.disturb();
        self.write_with_success();
        if interruption == Interruption::AfterAcknowledgement {
            self.await_messages();
        }
    }

    fn await_leader(&mut self) {
        let away = &self.away;
        if self.shape.roles.contains(&"leader") {
            let is_seen = |sight: &Sight| sight.elected.is_some_and(|node| !away.contains(&node));
            self.run.wait_for(self.patience, is_seen);
        } else {
            let longest = self.patience.as_millis() as u64;
            self.run.wait(Duration::from_millis(self.draws.between(longest / 5, longest)));
        }
    }

    /// Waits for one of the next writes to a disk, mostly of a node that has just returned.
    fn await_disk_write(&mut self, must_be_new: bool) {
        let is_narrow = !self.returned.is_empty() && self.draws.chance(3, 4);
        let nodes = if is_narrow { self.returned.clone() } else { self.present() };
        let mut left = 1 + self.draws.weighted(&[4, 2, 1]);
        self.run.wait_for(self.patience / 2, |sight| {
            let write = sight.disk_write.filter(|write| nodes.contains(&write.node));
            left -= usize::from(write.is_some_and(|write| write.is_new || !must_be_new));
            left == 0
        });
    }

    fn await_crash_during_recovery(&mut self) -> bool {
        let node = self.draws.pick(&self.returned).copied();
        let Some(node) = node.filter(|node| self.set_crash_point(*node)) else { return false };
        self.run.wait_for(self.patience / 2, |sight| sight.went_down == Some(node))
    }

    /// Waits for the time of a few messages.
    fn await_messages(&mut self) {
        let latency = (self.shape.timing.latency.as_millis() as u64).max(1);
        self.run.wait(Duration::from_millis(self.draws.between(1, 5 * latency)));
    }

    /// Adds writes, and waits until the last one is acknowledged. Without a leader, each node is asked.
    fn write_with_success(&mut self) {
        let mut nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
        nodes.retain(|node| !self.away.contains(node));
        let leader = self.leader();
        let victim = nodes.iter().copied().find(|node| Some(*node) != leader);
        let victim = if self.draws.chance(1, 4) { leader } else { victim };
        let mut victim =
            victim.filter(|node| self.has(Part::TornWrite) && self.set_crash_point(*node));
        for node in leader.map_or(nodes, |leader| vec![leader]) {
            // Later writes would hide the loss of an earlier one.
            if let Some(read) = self.acked_read.clone().filter(|_| self.draws.chance(3, 4)) {
                self.request(node, &read);
            }
            let count = if self.has(Part::Burst) { self.draw_burst() } else { 1 };
            let mut read = None;
            for _ in 0..count {
                read = self.write(node);
            }
            if let Some(victim) = victim.take() {
                self.run.wait_for(self.patience / 4, |sight| sight.went_down == Some(victim));
                self.run.fault(Fault::Restart { node: victim.into() });
            }
            if self.run.await_acknowledgement(self.patience / 2) {
                self.acked_read.clone_from(&read);
                if let Some(read) = read.filter(|_| self.has(Part::Reads)) {
                    self.all_nodes().for_each(|node| self.request(node, &read));
                }
                return;
            }
        }
    }

    /// Lets a node go down at one of its next effects. Returns whether the schedule and the claim allow that.
    fn set_crash_point(&mut self, node: NodeId) -> bool {
        let Some(kind) = self.draw_kind_that_ends_a_process() else { return false };
        let point = if self.draws.chance(3, 4) { None } else { self.planner.random_crash_point() };
        let point = point.or(Some(CrashPoint::Before(EffectKind::Sync)));
        let node = node.into();
        self.run.fault(if kind == FaultKind::Crashes {
            Fault::Crash { node, point }
        } else {
            let part = self.draws.between(1, 99) as u8;
            let kept_percent = [0, part, 99][self.draws.below(3) as usize];
            Fault::PowerLoss { node, point, kept_percent }
        })
    }

    /// Adds some of the disturbances that happen at a moment.
    fn disturb(&mut self) {
        if self.shape.claim.disturbances().is_empty() || !self.has(Part::Disturbances) {
            return;
        }
        for _ in 0..self.draws.between(1, 3) {
            let node = self.leader().or_else(|| self.draws.pick(&self.present()).copied());
            let fault = self.planner.disturbance(node.unwrap_or(NodeId(1)).into());
            if let Fault::Disturb { name, lasts: None, .. } = &fault
                && HostFault::parse(name).is_none()
            {
                self.run.fault(fault);
            }
            if self.draws.chance(1, 2) {
                self.await_messages();
            }
        }
    }

    /// Adds a request, which is a write unless writes are rare. Returns a read of what it wrote.
    fn write(&mut self, to: NodeId) -> Option<Op> {
        let set = self.source.operations;
        let op = draw_write(self.source.generate, set, &mut self.draws, self.requests + 1);
        self.request(to, &op);
        (set.read_back)(&op)
    }

    fn request(&mut self, to: NodeId, op: &Op) {
        self.requests += 1;
        self.run.request(random_client(self.shape, &mut self.draws), to, op);
    }

    /// The leader of the majority, unless another of its nodes is in a later term.
    fn leader(&self) -> Option<NodeId> {
        let roles =
            self.present().into_iter().filter_map(|node| Some((node, self.run.role(node)?)));
        let (node, role) = roles.max_by_key(|(_, role)| (role.term, role.leads()))?;
        role.leads().then_some(node)
    }

    fn present(&self) -> Vec<NodeId> {
        self.all_nodes().filter(|node| !self.away.contains(node)).collect()
    }

    fn all_nodes(&self) -> impl Iterator<Item = NodeId> + use<Op> {
        (1..=self.shape.nodes).map(NodeId)
    }

    fn has(&mut self, part: Part) -> bool {
        self.draws.chance(self.quarters[part as usize], 4)
    }

    fn draw_burst(&mut self) -> u64 {
        let most = 1 << self.draws.between(1, 4);
        self.draws.between(most / 2, most)
    }

    fn draw_kind(&mut self) -> FaultKind {
        self.kinds[self.draws.below(self.kinds.len() as u64) as usize]
    }

    fn draw_kind_that_ends_a_process(&mut self) -> Option<FaultKind> {
        let mut kinds = self.kinds.clone();
        kinds.retain(|kind| matches!(kind, FaultKind::Crashes | FaultKind::PowerLoss));
        self.draws.pick(&kinds).copied()
    }

    fn draw_interruption(&mut self) -> Interruption {
        if self.weights.iter().all(|weight| *weight == 0) {
            return Interruption::Election;
        }
        INTERRUPTIONS[self.draws.weighted(&self.weights)].0
    }
}
