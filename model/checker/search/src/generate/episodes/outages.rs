//! Draws the faults of a [`Walk`], and begins and ends them.

use super::{Walk, spread, whole_micros};
use crate::generate::Shape;
use crate::generate::faults::{FaultPlanner, random_node, random_pages, shuffled_nodes};
use crate::generate::simple_faults::{allows_down, hits_any_node};
use crate::generate::swarm::{restrict, takes_down, usable_kinds};
use schism_core::dependency::is_dependency_fault;
use schism_core::fault::KeptPages;
use schism_core::fault::{ClockFault, CrashPoint, DiskFault, EffectKind, Fault, FaultKind};
use schism_core::fault::{KeptData, Target};
use schism_core::schedule::{Action, Anchor, Step, When};
use schism_history::id::NodeId;
use schism_history::seed::{Draws, Seed};
use schism_history::time::Time;
use std::time::Duration;

/// A fault that has begun and not ended.
pub(super) struct Outage {
    pub since: Time,
    pub is_down: bool,
    /// The steps that end it.
    pub ends: Vec<Fault>,
    /// The chains whose faults have a duration, which is set when the outage ends.
    pub lasting: Vec<usize>,
}

/// How often a kind of fault is drawn.
pub(super) const fn weight_of(kind: FaultKind, is_cheap: bool) -> u64 {
    use FaultKind::{Crashes, Damage, Delays, DiskErrors, Disturbances, Holds};
    use FaultKind::{Partitions, Pauses, PowerLoss, Slowness};
    match kind {
        Partitions => 12,
        Damage => 9,
        Crashes | PowerLoss | Disturbances => 6,
        Slowness => 5,
        Pauses | Delays | Holds | DiskErrors => 3,
        _ if is_cheap => 3,
        _ => 1,
    }
}

/// Draws a few of the claimed kinds. Most cases have one that takes a node down.
pub(super) fn draw_kinds(shape: &Shape, is_cheap: bool, draws: &mut Draws) -> Vec<FaultKind> {
    let draw = |kinds: &[FaultKind], draws: &mut Draws| {
        let weights: Vec<u64> = kinds.iter().map(|kind| weight_of(*kind, is_cheap)).collect();
        if kinds.is_empty() { None } else { kinds.get(draws.weighted(&weights)).copied() }
    };
    let (down, others): (Vec<_>, Vec<_>) =
        usable_kinds(shape).into_iter().partition(|it| takes_down(*it));
    let [of_down, of_others] = [[3, 6, 1], [1, 5, 3]].map(|counts| draws.weighted(&counts));
    let of_others = of_others + usize::from(is_cheap);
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
        Fault::Intercept(_) if fault.kind() != Some(FaultKind::Crashes) => return None,
        Fault::Clock { .. } => Fault::Mend { node },
        Fault::Act { name, .. } => Fault::Undo { node, name: name.clone() },
        _ if fault.removes_member() => Fault::Restart { node },
        _ => match fault.kind()? {
            FaultKind::Partitions => Fault::Heal,
            kind if takes_down(kind) || kind == FaultKind::Damage => Fault::Restart { node },
            _ => return None,
        },
    })
}

/// Sets the duration of a fault, and returns whether it has one.
pub(crate) fn set_duration(fault: &mut Fault, time: Duration) -> bool {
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

impl<Op: Clone> Walk<'_, Op> {
    /// Ends one outage, or all.
    pub(super) fn end_some(&mut self) {
        let count = if self.draws.chance(1, 2) { self.open.len() } else { self.open.len().min(1) };
        for _ in 0..count {
            let index = self.draws.below(self.open.len() as u64) as usize;
            self.end(index);
        }
    }

    pub(super) fn end(&mut self, index: usize) {
        let outage = self.open.remove(index);
        let time = self.now.since(outage.since).max(self.tick * 10);
        for chain in outage.lasting {
            if let Action::Fault(fault) = &mut self.chains[chain].1[0].action {
                set_duration(fault, time);
            }
        }
        let mut returned = (!outage.ends.is_empty()).then_some(self.nodes.centre);
        for end in outage.ends {
            self.now = self.now + self.tick;
            if let Some(Target::Node(node)) = end.targets().last() {
                self.read_around_return(*node);
                returned = Some(*node);
            }
            self.nodes.has_recovered |= end == Fault::Restart { node: self.nodes.centre.into() };
            self.add_fault(self.now, end);
        }
        if let Some(node) = returned {
            self.disturb_return(node);
        }
    }

    /// Begins an outage of one of the case's kinds.
    pub(crate) fn begin_any(&mut self) {
        let Some(kind) = self.draws.pick(&self.choice.kinds).copied() else { return };
        if kind == FaultKind::Pauses && self.can_stall() && self.draws.chance(1, 6) {
            self.note("stall");
            return self.stall();
        }
        self.begin_kind(kind);
    }

    pub(super) fn begin_kind(&mut self, kind: FaultKind) {
        if kind == FaultKind::Disturbances && self.draws_action() {
            return self.begin_action();
        }
        if kind == FaultKind::Disturbances && self.has_administrator() {
            self.now = self.administer(self.now);
            return;
        }
        if kind == FaultKind::Retries && self.draws.chance(3, 4) && self.retry() {
            return;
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
            0 => nodes = vec![self.nodes.centre],
            1 => nodes.truncate(1),
            _ => {}
        }
        let faults: Vec<Vec<Fault>> =
            nodes.iter().map(|node| self.draw_faults(kind, *node)).collect();
        // The kernel writes old data back, so a power loss may keep that and lose what is newer.
        let can_write_back = self.source.has_files && !self.source.is_real_time;
        if kind == FaultKind::PowerLoss && can_write_back && self.draws.chance(1, 8) {
            let at = self.draw_time_so_far();
            self.add_fault(at, Fault::WriteBack { node: nodes[0].into() });
        }
        let is_sudden = matches!(kind, FaultKind::Crashes | FaultKind::PowerLoss);
        let first = faults.iter().flatten().next();
        let hits_role = first.is_some_and(|it| matches!(it.targets()[..], [Target::Role(_)]));
        let awaits_work = matches!(
            first,
            Some(
                Fault::Crash { point: Some(_), .. }
                    | Fault::PowerLoss { point: Some(_), .. }
                    | Fault::PowerLossKeepingPages {
                        point: Some(_),
                        pages: KeptPages::TORN_TRUNCATIONS,
                        ..
                    }
            )
        );
        if is_sudden && self.draws.chance(1, 3) {
            let writer = random_node(self.shape.nodes, &mut self.draws);
            self.begin_at_acknowledgement(faults.concat(), writer);
        } else {
            self.request_before_fault(nodes[0]);
            faults.into_iter().for_each(|faults| self.begin(faults));
        }
        if awaits_work {
            self.write(self.now, nodes[0]);
            self.now = self.now + self.tick * 20 + self.draw_within(self.tick * 80);
        }
        if hits_role && (is_down || kind == FaultKind::Partitions) && self.draws.chance(1, 2) {
            self.witness_at_election();
        }
        let open = self.open.len();
        self.sometimes_end_soon(kind);
        if self.open.len() == open && (hits_role || self.nodes.hub == Some(nodes[0])) {
            self.expect_rival(kind, nodes[0]);
        }
    }

    /// Lets the last outage, which is of this kind, be so short that clients hardly notice it.
    fn sometimes_end_soon(&mut self, kind: FaultKind) {
        let is_sudden = matches!(kind, FaultKind::Crashes | FaultKind::PowerLoss);
        if is_sudden && self.draws.chance(1, 3) {
            // A supervisor starts a program again at once.
            self.now = self.now + self.draw_short(self.timeout / 50);
        } else if !takes_down(kind) && self.draws.chance(1, 2) {
            // Requests that the outage has only delayed get their answers in time.
            let most = self.shape.timing.client_timeout.min(self.timeout);
            self.now = self.witnesses(self.now + self.tick, most) + self.draw_short(most / 2);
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
    pub(crate) fn begin(&mut self, faults: Vec<Fault>) {
        let mut outage = self.outage_of(&faults);
        for mut fault in faults {
            if let [Target::Node(node)] = fault.targets()[..] {
                self.nodes.last_hit = Some(*node);
            }
            if set_duration(&mut fault, self.timeout) {
                outage.lasting.push(self.chains.len());
            }
            self.add_fault(self.now, fault);
        }
        self.open.push(outage);
    }

    /// Takes nodes down as soon as one of them has gone down by the first fault.
    pub(crate) fn begin_together(&mut self, first: Fault, others: Vec<Fault>) {
        let mut when = When::On(Anchor::Down(self.nodes.centre), Duration::ZERO);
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

    pub(super) fn outage_of(&self, faults: &[Fault]) -> Outage {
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
    fn draw_kept(&mut self) -> KeptData {
        // Simulated runs show their truncations, so small cases and branches aim at those.
        if self.source.is_real_time && self.draws.chance(1, 8) {
            return KeptData::Pages(KeptPages::TORN_TRUNCATIONS.and_zeros());
        }
        match self.draws.weighted(&[2, 2, 1]) {
            0 => KeptData::Percent(0),
            1 => KeptData::Percent(self.draws.between(30, 99) as u8),
            _ => random_pages(&mut self.draws).map_or(KeptData::Percent(0), KeptData::Pages),
        }
    }

    /// The faults of one outage at a node.
    pub(super) fn draw_faults(&mut self, kind: FaultKind, id: NodeId) -> Vec<Fault> {
        // A case with few faults should not spend most of them on other nodes.
        let quarters = if self.scales.is_cheap || self.is_bounded { 2 } else { 1 };
        let is_aimed = self.draws.chance(quarters, 4);
        let role = self.scales.focus.main_role.filter(|_| is_aimed);
        let node = role.map_or(id.into(), |role| Target::Role(role.to_owned()));
        let mut draws = Seed(self.draws.bits()).draws();
        let wanted = self.choice.wanted.as_ref().filter(|it| it.kind() == kind);
        let narrow = wanted.map(|it| restrict(self.shape, std::slice::from_ref(it)));
        let mut planner = FaultPlanner::new(narrow.as_ref().unwrap_or(self.shape), &mut draws)
            .limited_to(self.source.can_apply);
        let (mut fault, _) = planner.single_fault(kind);
        let hits_dependency =
            matches!(&fault, Fault::Disturb { name, .. } if is_dependency_fault(name));
        if hits_dependency || !hits_any_node(self.shape, kind) {
            return vec![fault];
        }
        if let Fault::ResetLink { .. } = fault {
            return vec![crate::generate::faults::link_reset(self.shape, node, &mut self.draws)];
        }
        if let [target] = &mut fault.targets_mut()[..] {
            target.clone_from(&node);
        }
        let is_link = matches!(
            kind,
            FaultKind::Partitions | FaultKind::Holds | FaultKind::Loss | FaultKind::Delays
        );
        let hits_messages = self.scales.is_cheap && kind != FaultKind::Holds;
        if is_link && self.draws.chance(if hits_messages { 4 } else { 7 }, 8) {
            let faults = self.draw_link_faults(kind, id, node.clone());
            if faults.iter().all(self.source.can_apply) {
                return faults;
            }
        }
        let mut at_sync = fault.clone();
        if let Fault::Crash { point, .. } | Fault::PowerLoss { point, .. } = &mut at_sync
            && self.scales.is_cheap
        {
            *point = Some(CrashPoint::Before(EffectKind::Sync));
            if (self.source.can_apply)(&at_sync) && self.draws.chance(1, 3) {
                fault = at_sync;
            }
        }
        match &mut fault {
            Fault::PowerLoss { point, .. } if self.source.has_files => {
                let point = *point;
                return vec![match self.draw_kept() {
                    KeptData::Percent(kept_percent) => {
                        Fault::PowerLoss { node, point, kept_percent }
                    }
                    KeptData::Pages(pages) => Fault::PowerLossKeepingPages { node, point, pages },
                }];
            }
            // A write that lacks only its end is most easily taken for a whole one.
            Fault::PowerLoss { kept_percent, .. } if self.draws.chance(1, 3) => *kept_percent = 99,
            Fault::Disk { what: DiskFault::Slow { by, .. }, .. } => *by = self.draw_delay(),
            // Each event takes this long, and a request needs several.
            Fault::Slow { by, .. } => *by = whole_micros(self.draw_delay() / 10),
            // It moves only the wall clock of a program.
            Fault::Hurry { by, .. } if !self.scales.is_cheap => {
                *by = self.draw_long() * spread(&mut self.draws, 1, 1_000) as u32;
            }
            _ => {}
        }
        vec![self.source.tear_truncations(fault)]
    }
}
