//! Disturbs nodes that have just returned, while they recover and catch up.

use super::Walk;
use crate::generate::Stage;
use crate::generate::faults::{random_node, shuffled_nodes};
use crate::generate::simple_faults::{BLACKOUTS, hits_any_node, outage};
use schism_core::fault::{CrashPoint, EffectKind, Fault, FaultKind, Target};
use schism_core::schedule::{Action, Anchor, Step, When};
use schism_history::id::NodeId;
use schism_history::time::Time;
use std::time::Duration;

/// Maximum number of nodes whose old messages are repeated.
const ECHOES_MAX: usize = 2;

impl<Op: Clone> Walk<'_, Op> {
    pub(super) fn can_bounce(&self) -> bool {
        !self.is_bounded && BLACKOUTS.iter().any(|kind| hits_any_node(self.shape, *kind))
    }

    /// Restarts nodes faster than messages travel, so that recoveries overlap with each other and with messages of
    /// earlier lives.
    pub(super) fn bounce(&mut self) {
        let has_one_victim = self.draws.chance(1, 3);
        let most = self.draw_short(self.timeout / 8).max(self.tick * 10);
        for _ in 0..self.draws.between(2, 8) {
            let Some(kind) = self.draw_claimed(&BLACKOUTS) else { return };
            let [writer, other] = [(); 2].map(|()| random_node(self.shape.nodes, &mut self.draws));
            if self.draws.chance(1, 2) {
                self.write(self.now, writer);
            }
            self.now = self.now + self.draw_within(most);
            let node = Target::Node(if has_one_victim { self.nodes.centre } else { other });
            self.add_fault(self.now, outage(kind, node.clone()));
            self.add_fault(self.now, Fault::Restart { node });
        }
    }

    pub(super) fn can_tear_catch_up(&self) -> bool {
        let kinds = [FaultKind::PowerLoss, FaultKind::Partitions];
        self.stage == Stage::Late
            && !self.is_bounded
            && self.shape.nodes > 2
            && kinds.into_iter().all(|kind| hits_any_node(self.shape, kind))
    }

    /// Lets the centre miss some writes and disturbances, and lose power while it stores them all at once. It then starts
    /// among nodes that have missed them, too, or that cannot reach the others.
    pub(super) fn tear_catch_up(&mut self) {
        let mut others = shuffled_nodes(self.shape.nodes, &mut self.draws);
        others.retain(|node| *node != self.nodes.centre);
        others.truncate(self.draws.between(1, (self.shape.nodes / 2).into()) as usize);
        let side: Vec<Target> =
            others.into_iter().chain([self.nodes.centre]).map(Target::Node).collect();
        let centre = Target::Node(self.nodes.centre);
        let away = if self.draws.chance(2, 3) { vec![centre.clone()] } else { side.clone() };
        self.add_fault(self.now, Fault::Partition { groups: vec![away] });
        self.now = self.now + self.draw_within(self.tick * 40);
        let writer = random_node(self.shape.nodes, &mut self.draws);
        self.write(self.now, writer);
        if self.has_administrator() {
            self.now = self.administer(self.now);
        }
        self.now = self.now + self.tick * 40 + self.draw_within(self.tick * 100);
        let kept_percent =
            if self.draws.chance(1, 2) { 99 } else { self.draws.between(30, 98) as u8 };
        let point = Some(CrashPoint::Before(EffectKind::Sync));
        let power_loss = Fault::PowerLoss { node: centre.clone(), point, kept_percent };
        let step = |when, fault| Step { when, action: Action::Fault(fault) };
        let at_once = When::After(Duration::ZERO);
        self.chains.push((
            self.now,
            vec![
                step(When::At(self.now), Fault::Heal),
                step(at_once, power_loss),
                step(
                    When::On(Anchor::Down(self.nodes.centre), Duration::ZERO),
                    Fault::Partition { groups: vec![side] },
                ),
                step(at_once, Fault::Restart { node: centre }),
            ],
        ));
        self.now = self.now + self.timeout / 2;
        self.open.push(self.outage_of(&[
            Fault::Isolate { node: self.nodes.centre.into() },
            outage(FaultKind::PowerLoss, self.nodes.centre.into()),
        ]));
        self.witnesses(self.now, self.timeout);
        self.now = self.now + self.scales.election.unwrap_or(self.timeout) * 2;
        self.witness(self.now, self.nodes.centre);
        self.now = self.now + self.tick * 100;
        self.end_all();
    }

    /// Sometimes gives a node that has just returned old messages again, lets its timers expire at once, or takes it down
    /// again while it catches up.
    pub(super) fn disturb_return(&mut self, node: NodeId) {
        if self.is_bounded || !self.scales.is_cheap {
            return;
        }
        let echoes = if self.draws.chance(1, 3) { self.draw_echoes(node) } else { Vec::new() };
        if !echoes.is_empty() {
            echoes.into_iter().for_each(|echo| self.add_fault(self.now, echo));
            self.read(self.now, node);
        }
        if hits_any_node(self.shape, FaultKind::Hurry) && self.draws.chance(1, 6) {
            let mut at = self.now;
            for _ in 0..self.draws.between(1, 4) {
                at = at + self.draw_within(self.tick * 40);
                let by = self.draw_long();
                self.add_fault(at, Fault::Hurry { node: node.into(), by });
            }
        }
        if self.draws.chance(1, 4) {
            let at = self.now + self.draw_within(self.tick * 80);
            self.tear_write(at, node);
        }
    }

    /// Lets a node lose power while it writes, so that its disk keeps at most a part of what belongs together.
    pub(super) fn tear_write(&mut self, at: Time, node: NodeId) {
        let kept_percent =
            if self.draws.chance(1, 3) { 0 } else { self.draws.between(1, 99) as u8 };
        let point = Some(CrashPoint::Before(EffectKind::Sync));
        let power_loss = Fault::PowerLoss { node: node.into(), point, kept_percent };
        if hits_any_node(self.shape, FaultKind::PowerLoss) && (self.source.can_apply)(&power_loss) {
            self.add_fault(at, power_loss);
            let back = at + self.tick * 40 + self.draw_delay();
            self.add_fault(back, Fault::Restart { node: node.into() });
        }
    }

    /// The faults that repeat old messages to a node, if the claim allows them.
    pub(super) fn draw_echoes(&mut self, to: NodeId) -> Vec<Fault> {
        if !hits_any_node(self.shape, FaultKind::Doubles) {
            return Vec::new();
        }
        let senders = shuffled_nodes(self.shape.nodes, &mut self.draws).into_iter();
        let senders = senders.filter(|from| *from != to).take(ECHOES_MAX);
        let echoes = senders.map(|from| Fault::Echo { from: from.into(), to: to.into() });
        echoes.filter(self.source.can_apply).collect()
    }
}
