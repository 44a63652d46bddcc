//! Lets the operator of a target file act, and interrupts that: while a command runs or a node joins, the node or the
//! leader fails, or the cluster loses its leader for a while.

use super::links::PEERS_MAX;
use super::outages::Outage;
use super::{Walk, whole_micros};
use crate::generate::faults::shuffled_nodes;
use crate::generate::simple_faults::{hits_any_node, outage};
use schism_core::fault::{ActionTraits, Fault, FaultKind, LinkFault, Target, word_of_action};
use schism_core::group::role_target;
use schism_core::schedule::{Action, When};
use schism_history::id::NodeId;
use schism_history::time::Time;
use std::time::Duration;

/// An action for a node, and the steps that reverse it.
struct PlannedAction {
    node: Target,
    step: Fault,
    ends: Vec<Fault>,
    is_away: bool,
    changes_members: bool,
}

impl<'a, Op: Clone> Walk<'a, Op> {
    pub(super) fn can_act(&self) -> bool {
        hits_any_node(self.shape, FaultKind::Disturbances)
            && self.shape.claim.claimed_actions().next().is_some()
    }

    /// Decides whether the next disturbance is an action.
    pub(super) fn draws_action(&mut self) -> bool {
        let claim = &self.shape.claim;
        if self.choice.wanted.is_some() {
            return self.can_act() && claim.claimed_actions().any(|it| self.is_wanted(it));
        }
        let actions = claim.claimed_actions().count();
        self.can_act()
            && self.draws.chance(actions as u64, claim.disturbances().len().max(actions) as u64)
    }

    fn is_wanted(&self, action: &ActionTraits) -> bool {
        self.choice.wanted.as_ref().is_none_or(|it| it.word() == word_of_action(&action.name))
    }

    /// Follows which nodes are no members, if all steps have their effects.
    pub(super) fn track_members(&mut self, fault: &Fault, node: Option<NodeId>) {
        let (Fault::Act { node: target, name } | Fault::Undo { node: target, name }) = fault else {
            return;
        };
        let node = if let Target::Node(node) = target { Some(*node) } else { node };
        let action = self.shape.claim.action(name).filter(|action| action.change.is_some());
        if let Some((node, action)) = node.zip(action) {
            self.nodes.outside.retain(|other| *other != node);
            self.nodes.outside.extend((action.leaves() && fault.kind().is_some()).then_some(node));
        }
    }

    /// Whether a step that [`end_of`](super::end_of) has named can end anything.
    pub(super) fn is_possible_end(&self, end: &Fault) -> bool {
        let Fault::Undo { name, .. } = end else { return true };
        self.shape.claim.action(name).is_none_or(|action| action.has_undo)
    }

    /// Lets the nodes beyond the first members join at the start of some cases, so that faults meet a larger cluster.
    pub(super) fn sometimes_grow(&mut self) {
        for node in self.nodes.outside.clone() {
            if let Some(join) =
                self.draw_join().filter(|_| !self.is_bounded && self.draws.chance(1, 2))
            {
                self.add_fault(self.now, Fault::Act { node: node.into(), name: join.name.clone() });
                self.now = self.now + self.draw_long();
            }
        }
    }

    /// Begins an action beside the open outages. It is reversed like one of them.
    pub(super) fn begin_action(&mut self) {
        let Some(action) = self.plan_action() else { return };
        self.note("action");
        let at = self.time_for(&action, 2);
        self.add_fault(at, action.step);
        if !action.ends.is_empty() {
            let (is_down, ends) = (action.is_away, action.ends);
            self.open.push(Outage { since: at, is_down, ends, lasting: Vec::new() });
        }
    }

    /// Performs an action and reverses it. Faults interrupt most of that.
    pub(super) fn act_and_reverse(&mut self) {
        let Some(action) = self.plan_action() else { return };
        let at = self.time_for(&action, if action.ends.is_empty() { 5 } else { 2 });
        self.add_fault(at, action.step.clone());
        let length = self.draw_long() + self.timeout;
        self.let_time_pass(length);
        if !action.ends.is_empty() {
            let at = self.time_for(&action, 5);
            action.ends.into_iter().for_each(|end| self.add_fault(at, end));
        }
    }

    /// Sometimes ends a case with actions. A later restart or election would often repair what that leaves.
    pub(super) fn sometimes_end_with_action(&mut self) {
        if self.can_act() && !self.is_bounded && self.draws.chance(1, 3) {
            self.note("last action");
            self.now = self.now + self.draw_long();
            self.act_and_reverse();
        } else if self.can_maintain() && self.draws.chance(1, 4) {
            self.note("maintenance");
            self.now = self.now + self.draw_long();
            self.maintain();
        }
    }

    pub(super) fn draw_join(&mut self) -> Option<&'a ActionTraits> {
        let claim = &self.shape.claim;
        let joins: Vec<&ActionTraits> = claim.claimed_actions().filter(|it| it.joins()).collect();
        self.draws.pick(&joins).copied()
    }

    fn plan_action(&mut self) -> Option<PlannedAction> {
        let actions: Vec<&ActionTraits> = self.shape.claim.claimed_actions().collect();
        let weight = |action: &&ActionTraits| match action.change {
            _ if !self.is_wanted(action) => 0,
            _ if action.joins() => 6 * u64::from(!self.nodes.outside.is_empty()),
            Some(_) if self.shape.nodes as usize > self.nodes.outside.len() + 2 => 2,
            _ => 1,
        };
        let weights: Vec<u64> = actions.iter().map(weight).collect();
        weights.iter().find(|weight| **weight > 0)?;
        let action = actions[self.draws.weighted(&weights)];
        let node = self.draw_node_for(action)?;
        // A node that has left returns in any of the possible ways, or stays out if it may.
        let rejoins = action.leaves() && self.draws.chance(if action.has_undo { 1 } else { 3 }, 4);
        let join = if rejoins { self.draw_join() } else { None };
        let end_at = |node: NodeId| match join {
            Some(join) => Some(Fault::Act { node: node.into(), name: join.name.clone() }),
            None => action
                .has_undo
                .then(|| Fault::Undo { node: node.into(), name: action.name.clone() }),
        };
        // It is unknown which node has a role.
        let nodes =
            if let Target::Node(node) = node { node.0..=node.0 } else { 1..=self.shape.nodes };
        Some(PlannedAction {
            step: Fault::Act { node: node.clone(), name: action.name.clone() },
            ends: nodes.map(NodeId).filter_map(end_at).collect(),
            is_away: action.is_away,
            changes_members: action.change.is_some(),
            node,
        })
    }

    pub(super) fn draw_node_for(&mut self, action: &ActionTraits) -> Option<Target> {
        let is_free = action.nodes.is_empty() && action.change.is_none();
        let main_role = self.scales.focus.main_role.filter(|_| is_free && self.draws.chance(1, 3));
        if let Some(role) = action.role.or(main_role) {
            let named = &self.shape.claim.named_nodes;
            let groups: Vec<&str> =
                action.nodes.iter().filter_map(|it| named.get(it.index())?.group).collect();
            let group = if groups.is_empty() { None } else { self.draws.pick(&groups).copied() };
            return Some(role_target(role, group));
        }
        let mut nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
        nodes.retain(|node| {
            self.nodes.outside.contains(node) == action.joins()
                && (action.nodes.is_empty() || action.nodes.contains(node))
        });
        let centre =
            Some(self.nodes.centre).filter(|it| nodes.contains(it) && self.draws.chance(2, 3));
        centre.or(nodes.first().copied()).map(Target::Node)
    }

    /// The time for the next step of an action. In this number of sixths of all cases, faults interrupt it.
    fn time_for(&mut self, action: &PlannedAction, sixths: u64) -> Time {
        if self.is_bounded || !self.draws.chance(sixths, 6) {
            return self.now;
        }
        self.note("interrupted action");
        let quarters = if action.changes_members { 3 } else { 1 };
        match action.node {
            Target::Node(node) if self.can_unseat_leader() && self.draws.chance(quarters, 4) => {
                self.unseat_leader_around(node)
            }
            _ => self.strike_soon(action.node.clone()),
        }
    }

    /// Takes the node or the leader away soon after the returned time, and brings it back.
    fn strike_soon(&mut self, node: Target) -> Time {
        use FaultKind::{Crashes, Partitions, Pauses, PowerLoss};
        let at = self.now;
        let Some(kind) = self.draw_claimed(&[Crashes, PowerLoss, Pauses, Partitions]) else {
            return at;
        };
        let leader = self.scales.focus.main_role.filter(|_| self.draws.chance(1, 2));
        self.now = at + self.draw_delay();
        self.begin(vec![outage(kind, leader.map_or(node, |role| Target::Role(role.to_owned())))]);
        self.now =
            self.now + if self.draws.chance(1, 2) { self.draw_long() } else { self.draw_delay() };
        self.end(self.open.len() - 1);
        at
    }

    fn can_unseat_leader(&self) -> bool {
        self.scales.election.is_some()
            && self.shape.nodes > 2
            && hits_any_node(self.shape, FaultKind::Partitions)
    }

    /// Cuts the other nodes off from each other until their leader has given up. The node keeps its links, but these are
    /// slow: its exchanges then last from before the change until after it. Returns a time near the start of the cut.
    fn unseat_leader_around(&mut self, node: NodeId) -> Time {
        let (start, failover) = (self.now, self.scales.election.unwrap_or(self.timeout) * 2 / 3);
        let mut others = shuffled_nodes(self.shape.nodes, &mut self.draws);
        others.retain(|other| *other != node && !self.nodes.outside.contains(other));
        others.truncate(PEERS_MAX);
        let at = start + self.tick + self.draw_within(failover * 3 / 2);
        let cut_at = start + self.draw_within(failover / 2);
        let lasts = whole_micros(failover * 2) + self.draw_within(failover);
        self.separate(&others, cut_at, lasts);
        self.now = cut_at + lasts + whole_micros(failover * 2);
        if self.draws.chance(2, 3) {
            // The old leader gets a write that only it has, and its links first. So it leads again, with its old state.
            let first =
                self.nodes.hub.filter(|hub| others.contains(hub)).or(others.first().copied());
            let rest: Vec<NodeId> =
                others.iter().copied().filter(|it| Some(*it) != first).collect();
            self.separate(&rest, cut_at, self.now.since(cut_at));
            self.write_to_leader(cut_at + self.tick);
        }
        if hits_any_node(self.shape, FaultKind::Delays) {
            let by = whole_micros(failover / 8) + self.draw_within(failover / 2);
            let (what, lasts) = (LinkFault::Late { by }, (cut_at + lasts).since(start));
            for other in others {
                let (from, to) = (node.into(), other.into());
                self.add_fault(start, Fault::Link { from, to, what, lasts });
            }
        }
        at
    }

    fn separate(&mut self, nodes: &[NodeId], at: Time, lasts: Duration) {
        if nodes.len() > 1 {
            let groups = nodes.iter().map(|node| vec![Target::Node(*node)]).collect();
            self.add_fault(at, Fault::Flap { groups, every: lasts, lasts });
        }
    }

    fn write_to_leader(&mut self, at: Time) {
        let (write, _) = self.draw_write();
        let mut step = self.request(When::At(at), self.nodes.centre, write);
        if let (Action::Request { to, .. }, Some(role)) =
            (&mut step.action, self.scales.focus.main_role)
        {
            *to = Target::Role(role.to_owned());
        }
        self.chains.push((at, vec![step]));
    }
}
