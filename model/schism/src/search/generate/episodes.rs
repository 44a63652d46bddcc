//! Generates the cases for programs in virtual time, as a random walk: outages of a few kinds begin, pile up and
//! end, mostly around one node, while clients write and read. Waits and amounts come from all of their scales.
//!
//! A walk can start in the middle of an earlier case; see [`places`](super::places). Steps have absolute times, so
//! that one which waits in vain holds up no other.

use super::faults::{FaultPlanner, random_node, shuffled_nodes};
use super::focused::{Focus, route_requests, usable_kinds};
use super::kept_pages::random_pages;
use super::script::{allows_down, hits_any_node};
use super::{CaseSource, Shape};
use crate::fault::{ClockFault, DiskFault, Fault, FaultKind, KeptData, LinkFault, Target};
use crate::id::NodeId;
use crate::schedule::{Action, Anchor, Step, When};
use crate::seed::{Draws, Ratio, Seed};
use crate::time::{Time, micros};
use std::time::Duration;

mod handover;
mod relay;
mod sweep;
#[cfg(test)]
mod tests;
mod traffic;

/// The shortest wait.
const TICK: Duration = Duration::from_micros(100);
/// The largest numbers of changes and of requests in one burst. The first cases of a search have fewer.
const CHANGES_MAX: u64 = 14;
const BURST_MAX: u64 = 600;
/// The largest number of keys that a case draws from.
const KEYS_MAX: u64 = 24;

/// The facts about a system from which the sizes in its cases follow.
#[derive(Clone, Debug)]
pub(crate) struct Scales {
    pub focus: Focus,
    /// The times after which the nodes react to an outage. There is at least one.
    pub timeouts: Vec<Duration>,
    /// The time at which steps may begin.
    pub start: Time,
    /// The largest size of a value that the nodes are known to store; 0 if they get only numbers.
    pub value_size_max: u32,
    /// Maximum number of requests that may wait for an answer.
    pub open_requests_max: u32,
    /// Whether threads can be stalled.
    pub has_stalls: bool,
}

/// A fault that has begun and not ended.
struct Outage {
    since: Time,
    is_down: bool,
    /// The steps that end it.
    ends: Vec<Fault>,
    /// The chains whose faults have a duration, which is set when the outage ends.
    lasting: Vec<usize>,
}

/// A case while it is written.
pub(crate) struct Walk<'a, Op> {
    source: &'a CaseSource<'a, Op>,
    shape: &'a Shape,
    scales: &'a Scales,
    pub draws: Draws,
    /// Steps that wait for each other, and the time of the first. Their anchors count within the chain.
    chains: Vec<(Time, Vec<Step<Op>>)>,
    now: Time,
    open: Vec<Outage>,
    /// The node that most faults hit.
    centre: NodeId,
    /// The node that seemed to lead at the start.
    hub: Option<NodeId>,
    /// Whether the centre has started again since the cluster last depended on it.
    has_recovered: bool,
    kinds: Vec<FaultKind>,
    timeout: Duration,
    /// The number of keys, of requests in a burst, and of bytes for padded values that are left.
    keys: u64,
    volume: u64,
    bytes_left: u64,
    /// The last value that was written.
    unique: u64,
    /// The number of cases before this one.
    age: u64,
}

/// Draws a number with the same chance for each order of magnitude, and keeps two of its digits.
pub(super) fn spread(draws: &mut Draws, low: u64, high: u64) -> u64 {
    let (low, high) = (low.max(1), high.max(low).max(1));
    let bits = draws.between(low.ilog2().into(), high.ilog2().into());
    round(draws.between((1 << bits).max(low), ((2 << bits) - 1).min(high))).max(low)
}

fn round(number: u64) -> u64 {
    let unit = 10_u64.pow(number.max(1).ilog10().saturating_sub(1));
    number / unit * unit
}

/// A schedule has no shorter times.
fn whole_micros(time: Duration) -> Duration {
    Duration::from_micros(micros(time))
}

const fn takes_down(kind: FaultKind) -> bool {
    use FaultKind::{Crashes, DiskErrors, PowerLoss, Stops};
    matches!(kind, Crashes | PowerLoss | Stops | DiskErrors)
}

/// Draws a few of the claimed kinds. Most cases have one that takes a node down.
fn draw_kinds(shape: &Shape, draws: &mut Draws) -> Vec<FaultKind> {
    use FaultKind::{Crashes, Damage, Delays, DiskErrors, Disturbances, Holds};
    use FaultKind::{Partitions, Pauses, PowerLoss, Slowness};
    let weight = |kind: &FaultKind| match kind {
        Partitions => 9,
        Crashes | PowerLoss => 6,
        Pauses | Delays | Holds | Slowness | DiskErrors | Damage | Disturbances => 3,
        _ => 1,
    };
    let draw = |kinds: &[FaultKind], draws: &mut Draws| {
        let weights: Vec<u64> = kinds.iter().map(weight).collect();
        if kinds.is_empty() { None } else { kinds.get(draws.weighted(&weights)).copied() }
    };
    let (down, others): (Vec<_>, Vec<_>) =
        usable_kinds(shape).into_iter().partition(|it| takes_down(*it));
    let [of_down, of_others] = [[3, 6, 1], [1, 5, 3]].map(|counts| draws.weighted(&counts));
    let mut kinds: Vec<FaultKind> = (0..of_down).filter_map(|_| draw(&down, draws)).collect();
    kinds.extend((0..of_others).filter_map(|_| draw(&others, draws)));
    if kinds.is_empty() {
        draw(&[down, others].concat(), draws).into_iter().collect()
    } else {
        kinds
    }
}

/// The step that ends a fault which has no duration.
pub(crate) fn end_of(fault: &Fault, node: Target) -> Option<Fault> {
    Some(match fault {
        Fault::Pause { .. } => Fault::Resume { node },
        Fault::Hold { from, to } => Fault::Release { from: from.clone(), to: to.clone() },
        Fault::Flap { .. } | Fault::Clock { what: ClockFault::Freezes { .. }, .. } => return None,
        Fault::Clock { .. } => Fault::Mend { node },
        _ if fault.removes_member() => Fault::Restart { node },
        _ => match fault.kind()? {
            FaultKind::Partitions => Fault::Heal,
            kind if takes_down(kind) || kind == FaultKind::Damage => Fault::Restart { node },
            _ => return None,
        },
    })
}

/// Sets the duration of a fault, and returns whether it has one.
fn set_duration(fault: &mut Fault, time: Duration) -> bool {
    match fault {
        Fault::Flap { every, lasts, .. } if every == lasts => (*every, *lasts) = (time, time),
        Fault::Flap { lasts, .. }
        | Fault::Link { lasts, .. }
        | Fault::Slow { lasts, .. }
        | Fault::Stall { lasts, .. }
        | Fault::Disturb { lasts: Some(lasts), .. }
        | Fault::Clock { what: ClockFault::Freezes { lasts }, .. }
        | Fault::Disk {
            what:
                DiskFault::Full { lasts, .. }
                | DiskFault::Slow { lasts, .. }
                | DiskFault::Lies { lasts },
            ..
        } => *lasts = time,
        _ => return false,
    }
    true
}

impl<'a, Op: Clone> Walk<'a, Op> {
    /// A walk without steps, for a search that has had `age` cases.
    pub(crate) fn new(
        source: &'a CaseSource<'a, Op>,
        shape: &'a Shape,
        scales: &'a Scales,
        (seed, age): (Seed, u64),
    ) -> Walk<'a, Op> {
        let mut draws = seed.draws();
        // A case with a long timeout costs more, so there are fewer of them.
        let roots = scales.timeouts.iter().map(|time| micros(*time).isqrt().max(1));
        let weights = roots.map(|root| 1_000_000_000 / (root * root.isqrt()));
        let timeout = scales.timeouts[draws.weighted(&weights.collect::<Vec<u64>>())];
        let is_padded = scales.value_size_max > 0 && draws.chance(1, 4);
        Walk {
            source,
            shape,
            scales,
            chains: Vec::new(),
            now: scales.start,
            open: Vec::new(),
            centre: random_node(shape.nodes, &mut draws),
            hub: None,
            has_recovered: false,
            kinds: draw_kinds(shape, &mut draws),
            timeout,
            keys: spread(&mut draws, 3, KEYS_MAX),
            volume: if draws.chance(1, 2) {
                spread(&mut draws, 8, BURST_MAX.min(16 * age))
            } else {
                0
            },
            bytes_left: if is_padded { 2 * u64::from(Fault::VALUE_SIZE_MAX) } else { 0 },
            unique: 0,
            age,
            draws,
        }
    }

    /// Goes on at a node after some steps, each with the node that it has affected. They have used values up to
    /// `unique`.
    pub(super) fn resume<'s>(
        &mut self,
        steps: impl Iterator<Item = (&'s Step<Op>, Option<NodeId>)>,
        (node, at): (NodeId, Time),
        unique: u64,
    ) where
        Op: 's,
    {
        (self.centre, self.now, self.unique) = (node, at, unique);
        let mut is_padded = false;
        for (step, node) in steps {
            let Action::Fault(fault) = &step.action else { continue };
            if let Fault::PadValues { bytes } = fault {
                is_padded = *bytes > 0;
            }
            self.open.retain(|outage| !outage.ends.contains(fault));
            if let Some(end) = end_of(fault, node.unwrap_or(self.centre).into()) {
                let is_down = matches!(end, Fault::Restart { .. } | Fault::Resume { .. });
                self.open.push(Outage { since: at, is_down, ends: vec![end], lasting: Vec::new() });
            }
        }
        if is_padded {
            self.add_fault(at + TICK, Fault::PadValues { bytes: 0 });
        }
    }

    /// Writes a whole case. `hub` is the node that seems to lead.
    pub(crate) fn walk_from_start(&mut self, hub: Option<NodeId>) {
        self.hub = hub;
        self.centre = hub.filter(|_| self.draws.chance(1, 3)).unwrap_or(self.centre);
        self.witness(self.now, self.centre);
        let length = self.draw_short(self.timeout / 20).max(TICK * 30);
        self.let_time_pass(length);
        let changes = spread(&mut self.draws, 2, CHANGES_MAX.min(4 + self.age / 2));
        self.walk(changes);
    }

    /// Lets this number of outages begin or end, and then ends the others.
    pub(super) fn walk(&mut self, changes: u64) {
        for _ in 0..changes {
            let begins = [10, 6, 4, 2].get(self.open.len()).copied().unwrap_or(1);
            match self.draws.chance(begins, 10) {
                true if self.open.is_empty() && self.draws.chance(1, 6) => self.hand_over(),
                true if self.open.is_empty() && self.draws.chance(1, 8) => self.sweep(),
                true if self.open.is_empty() && self.can_relay() && self.draws.chance(1, 3) => {
                    self.relay();
                }
                true => self.begin_any(),
                false => self.end_some(),
            }
            self.wait();
        }
        self.end_one_by_one();
        if self.has_recovered && self.draws.chance(1, 3) {
            self.hand_over();
            self.end_one_by_one();
        }
        // Nodes need time to catch up, and a later case may hit them meanwhile.
        let length = self.draw_long() / 2;
        self.let_time_pass(length);
        self.witness(self.now, self.centre);
    }

    fn end_one_by_one(&mut self) {
        while !self.open.is_empty() {
            self.end_some();
            self.wait();
        }
    }

    /// Appends the steps in the order of their times.
    pub(crate) fn add_to(mut self, steps: &mut Vec<Step<Op>>) {
        self.chains.sort_by_key(|(at, _)| *at);
        let first_new = steps.len();
        for (at, mut chain) in self.chains {
            chain[0].when = When::At(at);
            for step in &mut chain {
                if let When::On(Anchor::Acked(index) | Anchor::Answered(index), _) = &mut step.when
                {
                    *index += steps.len();
                }
            }
            steps.append(&mut chain);
        }
        route_requests(&mut steps[first_new..], self.scales.focus, self.shape.nodes);
    }

    /// Whether most nodes are down or paused, so that requests would show little.
    fn lacks_majority(&self) -> bool {
        2 * self.open.iter().filter(|outage| outage.is_down).count() as u32 > self.shape.nodes
    }

    /// Lets no time pass, or a short time, or about a timeout.
    pub(super) fn wait(&mut self) {
        let length = match self.draws.weighted(&[3, 3, 4]) {
            0 => return,
            1 => self.draw_delay(),
            _ => self.draw_long(),
        };
        if self.lacks_majority() && self.draws.chance(3, 4) {
            self.now = self.now + length;
        } else {
            self.let_time_pass(length);
        }
    }

    fn draw_short(&mut self, most: Duration) -> Duration {
        Duration::from_micros(spread(&mut self.draws, micros(TICK), micros(most)))
    }

    /// A timeout was measured once, and is often random itself.
    fn draw_long(&mut self) -> Duration {
        let timeout = micros(self.timeout);
        Duration::from_micros(round(self.draws.between(timeout / 2, timeout * 5 / 2)))
    }

    /// The time by which something is late: just noticeable, or up to a timeout.
    fn draw_delay(&mut self) -> Duration {
        let least = if self.draws.chance(1, 2) { self.timeout / 16 } else { TICK * 10 };
        Duration::from_micros(spread(&mut self.draws, micros(least), micros(self.timeout)))
    }

    fn add_fault(&mut self, at: Time, fault: Fault) {
        self.chains.push((at, vec![Step { when: When::At(at), action: Action::Fault(fault) }]));
    }

    /// Ends one outage, or all.
    fn end_some(&mut self) {
        let count = if self.draws.chance(1, 2) { self.open.len() } else { self.open.len().min(1) };
        for _ in 0..count {
            let index = self.draws.below(self.open.len() as u64) as usize;
            self.end(index);
        }
    }

    fn end(&mut self, index: usize) {
        let outage = self.open.remove(index);
        let time = self.now.since(outage.since).max(TICK * 10);
        for chain in outage.lasting {
            if let Action::Fault(fault) = &mut self.chains[chain].1[0].action {
                set_duration(fault, time);
            }
        }
        for end in outage.ends {
            self.now = self.now + TICK;
            if let Some(Target::Node(node)) = end.targets().last() {
                self.read_around_return(*node);
            }
            self.has_recovered |= end == Fault::Restart { node: self.centre.into() };
            self.add_fault(self.now, end);
        }
    }

    /// Begins an outage of one of the case's kinds.
    pub(super) fn begin_any(&mut self) {
        let Some(kind) = self.draws.pick(&self.kinds).copied() else { return };
        let can_stall = self.scales.has_stalls && hits_any_node(self.shape, kind);
        if kind == FaultKind::Pauses && can_stall && self.draws.chance(1, 3) {
            return self.stall();
        }
        let is_down = takes_down(kind) || kind == FaultKind::Pauses;
        let down = self.open.iter().filter(|outage| outage.is_down).count() as u32;
        if is_down
            && !allows_down(self.shape, (down + 1).min(self.shape.nodes))
            && let Some(index) = self.open.iter().position(|outage| outage.is_down)
        {
            self.end(index);
            let length = self.draw_long();
            self.let_time_pass(length);
        }
        let may_hit_all =
            kind == FaultKind::Slowness || is_down && allows_down(self.shape, self.shape.nodes);
        let mut nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
        match self.draws.weighted(&[6, 3, if may_hit_all { 2 } else { 0 }]) {
            0 => nodes = vec![self.centre],
            1 => nodes.truncate(1),
            _ => {}
        }
        let faults: Vec<Vec<Fault>> =
            nodes.iter().map(|node| self.draw_faults(kind, *node)).collect();
        let is_sudden = matches!(kind, FaultKind::Crashes | FaultKind::PowerLoss);
        if is_sudden && self.draws.chance(1, 3) {
            let writer = random_node(self.shape.nodes, &mut self.draws);
            self.begin_at_acknowledgement(faults.concat(), writer);
        } else {
            self.request_before_fault(nodes[0]);
            faults.into_iter().for_each(|faults| self.begin(faults));
        }
        if is_sudden && self.draws.chance(1, 3) {
            // A supervisor starts a program again at once.
            self.now = self.now + self.draw_short(self.timeout / 50);
        } else if !takes_down(kind) && self.draws.chance(1, 2) {
            // Requests that the outage has only delayed get their answers in time.
            let most = self.shape.timing.client_timeout.min(self.timeout);
            self.now = self.witnesses(self.now + TICK, most) + self.draw_short(most / 2);
            if kind == FaultKind::Partitions || self.draws.chance(1, 3) {
                return;
            }
        } else {
            return;
        }
        if let Some(last) = self.open.len().checked_sub(1) {
            self.end(last);
        }
    }

    /// Begins faults that end together.
    pub(super) fn begin(&mut self, faults: Vec<Fault>) {
        let mut outage = self.outage_of(&faults);
        for mut fault in faults {
            if set_duration(&mut fault, self.timeout) {
                outage.lasting.push(self.chains.len());
            }
            self.add_fault(self.now, fault);
        }
        self.open.push(outage);
    }

    /// Takes nodes down as soon as one of them has gone down by the first fault.
    pub(super) fn begin_together(&mut self, first: Fault, others: Vec<Fault>) {
        let mut when = When::On(Anchor::Down(self.centre), Duration::ZERO);
        self.begin(vec![first]);
        for fault in others {
            self.open.push(self.outage_of(std::slice::from_ref(&fault)));
            let when = std::mem::replace(&mut when, When::After(Duration::ZERO));
            let chain = self.chains.last_mut().map(|(_, chain)| chain);
            chain
                .into_iter()
                .for_each(|it| it.push(Step { when, action: Action::Fault(fault.clone()) }));
        }
    }

    fn outage_of(&self, faults: &[Fault]) -> Outage {
        let mut ends = Vec::new();
        for fault in faults {
            // It is unknown which node has a role.
            let nodes = match fault.targets().first() {
                Some(Target::Node(node)) => node.0..=node.0,
                _ => 1..=self.shape.nodes,
            };
            for node in nodes.map(|node| Target::Node(NodeId(node))) {
                // A node that has survived an error of its disk shows the damage after a restart.
                if fault.kind() == Some(FaultKind::DiskErrors)
                    && hits_any_node(self.shape, FaultKind::Crashes)
                {
                    ends.push(Fault::Crash { node: node.clone(), point: None });
                }
                ends.extend(end_of(fault, node).filter(|end| !ends.contains(end)));
            }
        }
        let is_down =
            ends.iter().any(|end| matches!(end, Fault::Restart { .. } | Fault::Resume { .. }));
        Outage { since: self.now, is_down, ends, lasting: Vec::new() }
    }

    /// The unsynced data that a power loss keeps.
    pub(super) fn draw_kept(&mut self) -> KeptData {
        match self.draws.weighted(&[2, 2, 1]) {
            0 => KeptData::Percent(0),
            1 => KeptData::Percent(self.draws.between(30, 99) as u8),
            _ => random_pages(&mut self.draws).map_or(KeptData::Percent(0), KeptData::Pages),
        }
    }

    /// The faults of one outage at a node.
    fn draw_faults(&mut self, kind: FaultKind, id: NodeId) -> Vec<Fault> {
        let is_aimed = self.draws.chance(1, 4);
        let role = self.scales.focus.main_role.filter(|_| is_aimed);
        let node = role.map_or(id.into(), |role| Target::Role(role.to_owned()));
        let mut draws = Seed(self.draws.bits()).draws();
        let mut planner =
            FaultPlanner::new(self.shape, &mut draws).limited_to(self.source.can_apply);
        let (mut fault, _) = planner.single_fault(kind);
        if !hits_any_node(self.shape, kind) {
            return vec![fault];
        }
        if let [target] = &mut fault.targets_mut()[..] {
            target.clone_from(&node);
        }
        let is_link = matches!(
            kind,
            FaultKind::Partitions | FaultKind::Holds | FaultKind::Loss | FaultKind::Delays
        );
        match &mut fault {
            _ if is_link && self.draws.chance(7, 8) => {
                return self.draw_link_faults(kind, id, node);
            }
            Fault::PowerLoss { point, .. } => {
                let point = *point;
                return vec![match self.draw_kept() {
                    KeptData::Percent(kept_percent) => {
                        Fault::PowerLoss { node, point, kept_percent }
                    }
                    KeptData::Pages(pages) => Fault::PowerLossKeepingPages { node, point, pages },
                }];
            }
            Fault::Disk { what: DiskFault::Slow { by, .. }, .. } => *by = self.draw_delay(),
            // Each event takes this long, and a request needs several.
            Fault::Slow { by, .. } => *by = whole_micros(self.draw_delay() / 10),
            Fault::Hurry { by, .. } => {
                *by = self.draw_long() * spread(&mut self.draws, 1, 1_000) as u32;
            }
            _ => {}
        }
        vec![fault]
    }

    /// Faults of some links of a node, in one direction or both.
    fn draw_link_faults(&mut self, kind: FaultKind, id: NodeId, node: Target) -> Vec<Fault> {
        let mut peers = shuffled_nodes(self.shape.nodes, &mut self.draws);
        peers.retain(|peer| *peer != id);
        if self.draws.chance(2, 5) {
            peers.truncate(self.draws.between(1, peers.len().max(2) as u64 - 1) as usize);
        }
        let lasts = self.timeout;
        if kind == FaultKind::Partitions && self.draws.chance(3, 4) {
            let groups = vec![vec![id.into()], peers.into_iter().map(Target::Node).collect()];
            return vec![match node {
                Target::Role(_) => Fault::Isolate { node },
                Target::Node(_) => Fault::Flap { groups, every: lasts, lasts },
            }];
        }
        let (inward, outward) =
            [(true, false), (false, true), (true, true)][self.draws.below(3) as usize];
        let links = peers
            .into_iter()
            .flat_map(|peer| [inward.then_some((peer, id)), outward.then_some((id, peer))]);
        self.faults_of_links(kind, links.flatten())
    }

    /// The same fault for each of these links, from its first node to its second.
    fn faults_of_links(
        &mut self,
        kind: FaultKind,
        links: impl Iterator<Item = (NodeId, NodeId)>,
    ) -> Vec<Fault> {
        let what = match kind {
            FaultKind::Loss => LinkFault::Loses { ratio: Ratio::new(1, self.draws.between(1, 4)) },
            _ => LinkFault::Late { by: whole_micros(self.draw_delay() / 2) },
        };
        let fault = |(from, to): (NodeId, NodeId)| {
            let (from, to) = (from.into(), to.into());
            match kind {
                FaultKind::Partitions => Fault::Cut { from, to, both: false },
                FaultKind::Holds => Fault::Hold { from, to },
                _ => Fault::Link { from, to, what, lasts: self.timeout },
            }
        };
        links.map(fault).collect()
    }
}
