//! Lets the operator of a target file work as people do: with several actions in a row, at a leader that has been
//! deposed, and, if the fault model has these [hazards](Hazard), without a look at the state of the cluster.

use super::{Walk, spread, whole_micros};
use crate::generate::endings::Ending;
use crate::generate::faults::random_node;
use crate::generate::simple_faults::{BLACKOUTS, allows_down, hits_any_node, outage};
use schism_core::fault::{ActionTraits, Fault, FaultKind, Hazard, LinkFault, OperatorStep};
use schism_core::fault::{Target, word_of_action};
use schism_history::id::NodeId;
use schism_history::time::Time;

const RESTARTS: [FaultKind; 3] = [FaultKind::Crashes, FaultKind::Stops, FaultKind::PowerLoss];
/// Maximum number of different actions in one maintenance.
const ROUTINE_ACTIONS_MAX: usize = 4;

/// Whether an action can be repeated at once, since it changes no members and needs no undo.
const fn is_routine(action: &ActionTraits) -> bool {
    action.change.is_none() && !action.has_undo
}

impl<'a, Op: Clone> Walk<'a, Op> {
    fn actions_that(&self, fits: fn(&ActionTraits) -> bool) -> Vec<&'a ActionTraits> {
        self.shape.claim.claimed_actions().filter(|it| self.can_act() && fits(it)).collect()
    }

    fn draw_action_that(&mut self, fits: fn(&ActionTraits) -> bool) -> Option<&'a ActionTraits> {
        let actions = self.actions_that(fits);
        self.draws.pick(&actions).copied()
    }

    fn act_now(&mut self, action: &ActionTraits, node: Target) {
        self.add_fault(self.now, Fault::Act { node, name: action.name.clone() });
    }

    pub(super) fn can_maintain(&self) -> bool {
        !self.is_bounded && !self.actions_that(is_routine).is_empty()
    }

    fn has_main_action_that(&self, fits: fn(&ActionTraits) -> bool) -> bool {
        let Some(main) = &self.choice.main_feature else { return false };
        self.actions_that(fits).iter().any(|it| word_of_action(&it.name) == main.word())
    }

    pub(super) fn maintenance_weight(&self) -> u64 {
        match self.choice.main_feature {
            None => 4,
            Some(_) if self.has_main_action_that(is_routine) => 20,
            Some(_) => 0,
        }
    }

    /// Performs a few actions in rounds. Nodes then have to get their results from a disk or from each other, by a
    /// restart, a return or a join.
    pub(super) fn maintain(&mut self) {
        use FaultKind::{Crashes, Partitions, Stops};
        let election = self.election_time();
        if self.nodes.outside.contains(&self.nodes.centre) {
            self.nodes.centre =
                self.draw_peers(self.nodes.centre).pop().unwrap_or(self.nodes.centre);
        }
        let mut nodes = self.draw_peers(self.nodes.centre);
        let absence = self.draw_claimed(&[Partitions, Crashes, Stops]);
        let absence = absence.filter(|_| nodes.len() > 1 && self.draws.chance(2, 5));
        if let Some(kind) = absence {
            self.begin(vec![outage(kind, self.nodes.centre.into())]);
            self.now = self.now + election * 2;
        } else {
            nodes.insert(0, self.nodes.centre);
        }
        self.act_in_rounds(&nodes);
        self.now = self.now + election;
        self.end_all();
        if absence.is_none() {
            nodes.truncate(if self.draws.chance(1, 3) { 1 } else { nodes.len() });
            self.restart_nodes(&nodes);
        } else if absence != Some(Partitions) && self.draws.chance(1, 3) {
            self.interrupt_catch_up(self.nodes.centre);
        }
        self.sometimes_grow();
        self.now = self.now + election * 2;
        if self.draws.chance(1, 4) {
            self.add_ending(Ending::Dependence);
        }
    }

    /// With two rounds, each action follows each other one and itself. Writes give each round work to do. Often none
    /// follows the last round, since a write can repair the state.
    fn act_in_rounds(&mut self, nodes: &[NodeId]) {
        let mut all = self.actions_that(is_routine);
        let count = if self.draws.chance(1, 4) { 1 } else { ROUTINE_ACTIONS_MAX };
        let actions: Vec<&ActionTraits> = (0..count.min(all.len()))
            .map(|_| all.remove(self.draws.below(all.len() as u64) as usize))
            .collect();
        let is_busy = self.draws.chance(1, 3);
        for round in 0..self.draws.between(2, 3) {
            if round == 0 || self.draws.chance(3, 4) {
                for &node in nodes {
                    let (write, _) = self.draw_write();
                    self.request_and_wait(node, write);
                }
            }
            for action in &actions {
                self.act_in_turn(action, nodes);
                if is_busy {
                    self.let_time_pass(self.timeout / 4);
                }
            }
        }
    }

    pub(super) fn can_join(&self) -> bool {
        !self.is_bounded
            && !self.nodes.outside.is_empty()
            && !self.actions_that(ActionTraits::joins).is_empty()
    }

    pub(super) fn join_weight(&self) -> u64 {
        if self.has_main_action_that(ActionTraits::joins) { 7 } else { 2 }
    }

    pub(super) fn interrupt_join(&mut self) {
        let (Some(join), Some(&node)) = (self.draw_join(), self.nodes.outside.first()) else {
            return;
        };
        self.act_now(join, node.into());
        self.interrupt_catch_up(node);
        self.now = self.now + self.election_time() * 2;
    }

    /// Restarts a node that has just started several times, each time a little later, so that one restart falls into
    /// each phase of its catch-up. Slow links make these phases long compared to the start of a program.
    fn interrupt_catch_up(&mut self, node: NodeId) {
        let Some(kind) = self.draw_claimed(&BLACKOUTS) else { return };
        let (start, by) = (self.now, whole_micros(self.election_time() / 16));
        let is_slow = hits_any_node(self.shape, FaultKind::Delays);
        let least = if is_slow { by } else { self.tick * 10 };
        let mut uptime = least + self.draw_short(by);
        for _ in 0..self.draws.between(3, 6) {
            self.add_fault(self.now + uptime, outage(kind, node.into()));
            self.now = self.now + uptime + by * 2;
            self.add_fault(self.now, Fault::Restart { node: node.into() });
            uptime = whole_micros(uptime * 3 / 2);
        }
        let (what, lasts) = (LinkFault::Late { by }, self.now.since(start));
        for peer in self.draw_peers(node).into_iter().filter(|_| is_slow) {
            self.add_fault(start, Fault::Link { from: peer.into(), to: node.into(), what, lasts });
        }
    }

    /// Performs an action at one node, or at each of these.
    fn act_in_turn(&mut self, action: &ActionTraits, nodes: &[NodeId]) {
        let targets: Vec<Target> = if action.role.is_some() || self.draws.chance(1, 5) {
            self.draw_node_for(action).into_iter().collect()
        } else {
            let has_it = |node: &&NodeId| action.nodes.is_empty() || action.nodes.contains(node);
            nodes.iter().filter(has_it).map(|node| Target::Node(*node)).collect()
        };
        for node in targets {
            self.act_now(action, node);
            self.now = self.now + self.tick * 200 + self.draw_delay();
        }
    }

    /// Restarts nodes together, or one after the other.
    fn restart_nodes(&mut self, nodes: &[NodeId]) {
        let Some(kind) = self.draw_claimed(&RESTARTS) else { return };
        let together = allows_down(self.shape, nodes.len() as u32) && self.draws.chance(2, 3);
        for group in nodes.chunks(if together { nodes.len() } else { 1 }) {
            for &node in group {
                self.add_fault(self.now, outage(kind, node.into()));
            }
            self.now = self.now + self.tick * 100;
            for &node in group {
                self.add_fault(self.now, Fault::Restart { node: node.into() });
            }
            self.now = self.now + self.election_time();
        }
    }

    pub(super) fn can_ask_deposed_leader(&self) -> bool {
        self.can_act() && self.shape.nodes > 2 && hits_any_node(self.shape, FaultKind::Partitions)
    }

    /// Cuts the leader off with a minority, and sends it actions. Those that remove members name nodes of the other side,
    /// which could turn the minority into a majority.
    pub(super) fn ask_deposed_leader(&mut self) {
        let old = self.nodes.hub.unwrap_or(self.nodes.centre);
        let mut majority = self.draw_peers(old);
        let (Some(action), Some(&new)) = (self.draw_action_that(|_| true), majority.last()) else {
            return;
        };
        let minority = majority.drain(..majority.len().saturating_sub(2) / 2).chain([old]);
        self.begin(vec![Fault::Partition { groups: vec![minority.map(Target::Node).collect()] }]);
        let most = if self.draws.chance(2, 3) { self.tick * 100 } else { self.election_time() * 2 };
        self.now = self.now + self.draw_within(most);
        let nodes = match action.change {
            None => vec![old; 2],
            Some(_) if action.joins() => self.nodes.outside.clone(),
            Some(_) => majority,
        };
        for node in nodes.into_iter().take(2) {
            if node != old {
                self.add_fault(self.now, Fault::Operator(OperatorStep::Contact(old.into())));
            }
            self.act_now(action, node.into());
            self.now = self.now + self.tick * 100 + self.draw_short(self.timeout / 4);
        }
        self.now = self.now + self.election_time() * 2;
        self.challenge(self.now, old, new);
        self.witness_of(self.rare_key(), self.now + self.tick * 100, old);
        self.now = self.now + self.tick * 300;
    }

    pub(super) fn can_act_carelessly(&self) -> bool {
        self.can_act() && self.shape.claim.has_hazard(Hazard::CarelessActions)
    }

    /// Begins an action twice at once, or directs it at a node that is down.
    pub(super) fn act_carelessly(&mut self) {
        let Some(action) = self.draw_action_that(|it| !it.joins()) else { return };
        let Some(mut node) = self.draw_node_for(action) else { return };
        let actor = if let Target::Node(node) = node { Some(node) } else { self.nodes.hub };
        let victim = self.draw_peers(actor.unwrap_or(self.nodes.centre)).pop();
        let down =
            self.draw_claimed(&[FaultKind::Crashes, FaultKind::PowerLoss, FaultKind::Pauses]);
        match down.zip(victim).filter(|_| !is_routine(action) || self.draws.chance(2, 3)) {
            Some((kind, victim)) => {
                self.begin(vec![outage(kind, victim.into())]);
                self.wait();
                match action.leaves() {
                    true => node = victim.into(),
                    false => self
                        .add_fault(self.now, Fault::Operator(OperatorStep::Contact(victim.into()))),
                }
            }
            None => {
                self.act_now(action, node.clone());
                self.now = self.now + self.draw_short(self.tick * 100);
            }
        }
        self.act_now(action, node);
        self.let_time_pass(self.election_time() * 2);
    }

    pub(super) fn can_revive(&self) -> bool {
        self.shape.claim.has_hazard(Hazard::FormerMembers)
            && !self.actions_that(ActionTraits::leaves).is_empty()
    }

    /// Removes a node, and starts it again with its old data. It runs beside the later faults.
    pub(super) fn revive(&mut self) {
        let Some(action) = self.draw_action_that(ActionTraits::leaves) else { return };
        let Some(node) = self.draw_node_for(action) else { return };
        self.act_now(action, node.clone());
        // It is unknown when the node is out, and which node had a role.
        let nodes = if let Target::Node(it) = node { it.0..=it.0 } else { 1..=self.shape.nodes };
        for _ in 0..2 {
            self.let_time_pass((self.election_time() * 2).max(self.shape.timing.client_timeout));
            for node in nodes.clone().map(NodeId) {
                self.add_fault(self.now, Fault::Operator(OperatorStep::Revive(node.into())));
            }
        }
        self.let_time_pass(self.election_time() * 2);
    }

    /// Writes a whole case whose faults hit the cluster while it forms. It is unknown how long that takes.
    pub(super) fn disturb_formation(&mut self) {
        use FaultKind::{Crashes, Partitions, Pauses, PowerLoss};
        self.note("formation");
        (self.start, self.now, self.nodes.hub) = (Time::ZERO, Time::ZERO, None);
        self.add_fault(self.now, Fault::Operator(OperatorStep::Form));
        let most = self.scales.limits.faults.as_ref().unwrap_or(&self.shape.faults).end();
        for _ in 0..spread(&mut self.draws, 1, 4).min((*most).into()) {
            let node = random_node(self.shape.nodes, &mut self.draws).into();
            // Many other faults wait for a leader or a request.
            let plain = self.draw_claimed(&[Crashes, PowerLoss, Pauses, Partitions]);
            if plain != Some(Partitions) || self.draws.chance(1, 2) {
                self.now = self.now + self.tick * 10 + self.draw_short(self.election_time());
            }
            match plain.filter(|_| self.draws.chance(2, 3)) {
                Some(kind) => self.begin(vec![outage(kind, node)]),
                None => self.begin_any(),
            }
        }
        self.now = self.now + self.draw_long();
        self.end_one_by_one();
    }
}
