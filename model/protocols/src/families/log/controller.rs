//! The controller of in-sync replication, and the master of a chain. It never fails, and each node learns its
//! decisions late or not at all. A chain runs through its nodes in the order of their numbers.

use super::{Actor, Replicas, configured, variants};
use crate::families::{Settings, Step, members, require};
use schism_reference::Protocol;

/// A leader with its in-sync set, or a head with its chain.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Decision {
    pub epoch: u8,
    pub leader: u8,
    pub voters: u8,
}

impl Replicas {
    pub(super) fn add_controller_steps(
        &self,
        settings: &Settings,
        node: u8,
        steps: &mut Vec<Step>,
    ) {
        let newest = self.decisions.len() as u8 - 1;
        let (me, last) = (&self.nodes[usize::from(node)], self.decisions[usize::from(newest)]);
        steps.extend((me.version + 1..=newest).map(|version| Step::LearnDecision { version }));
        if settings.protocol == Protocol::InSync && me.leads > 0 {
            steps.extend((0..settings.nodes).map(|follower| Step::AskToAdd { follower }));
            steps.extend(
                settings.has(variants::SHRINKS_ALONE).then_some(Step::Change { voters: 1 << node }),
            );
        }
        if newest == settings.changes {
            return;
        }
        // The decisions that add this node to the set, remove it, or make it the leader.
        let mut add = |epoch, leader, voters| steps.push(Step::Decide { epoch, leader, voters });
        let (is_member, toggled) = (last.voters >> node & 1 == 1, last.voters ^ 1 << node);
        if settings.protocol == Protocol::Chain {
            let is_possible = is_member || settings.has(variants::STALE_HEAD) && node < last.leader;
            if let Some(head) = members(toggled).next().filter(|_| is_possible) {
                add(last.epoch + 1, head, toggled);
            }
            return;
        }
        // The controller refuses a request that is based on an older decision.
        let leader = &self.nodes[usize::from(last.leader)];
        let is_requested = leader.version == newest && leader.joining >> node & 1 == 1;
        if node != last.leader && (is_member || is_requested) {
            add(last.epoch, last.leader, toggled);
        }
        if is_member && last.epoch < settings.epochs {
            let epoch = last.epoch + u8::from(!settings.has(variants::EPOCH_REUSED));
            add(epoch, node, last.voters & !(1 << last.leader) | 1 << node);
        }
    }
}

impl Actor<'_> {
    /// The newest decision that the node knows.
    pub(super) fn decision(&self) -> Decision {
        self.all.decisions[usize::from(self.me.version)]
    }

    pub(super) fn decide(&mut self, decision: Decision) -> Option<()> {
        require(self.all.decisions.last() != Some(&decision))?;
        self.all.decisions.push(decision);
        Some(())
    }

    pub(super) fn learn_decision(&mut self, version: u8) -> Option<()> {
        let decision = *self.all.decisions.get(usize::from(version))?;
        let is_new = decision.epoch > self.me.epoch || decision.leader != self.decision().leader;
        (self.me.version, self.me.joining) = (version, 0);
        self.enter(decision.epoch);
        self.facts.push(configured(version, decision.voters));
        if is_new && decision.leader == self.node {
            self.lead();
        }
        Some(())
    }

    /// From now on the leader waits for this follower, since the controller may have added it.
    pub(super) fn ask_to_add(&mut self, follower: u8) -> Option<()> {
        require((self.decision().voters | self.me.joining) >> follower & 1 == 0)?;
        let messages = *self.epoch();
        let has_caught_up =
            messages.acks[usize::from(follower)] >= messages.start.max(Some(self.me.commit));
        require(has_caught_up || self.settings.has(variants::JOINS_EARLY))?;
        self.me.joining |= 1 << follower;
        Some(())
    }

    pub(super) fn shrink_alone(&mut self, voters: u8) -> Option<()> {
        require(voters != self.decision().voters)?;
        self.facts.push(configured(self.me.version, voters));
        Some(())
    }

    /// The index of the node before this one in its chain.
    pub(super) fn predecessor(&self) -> Option<usize> {
        let chain = self.decision().voters;
        require(chain >> self.node & 1 == 1)?;
        members(chain).rfind(|other| *other < self.node).map(usize::from)
    }

    /// Whether the node is the tail of its chain.
    pub(super) fn commits_for_chain(&self) -> bool {
        let is_wrong_end = self.settings.has(variants::HEAD_COMMITS) && self.me.leads > 0;
        members(self.decision().voters).next_back() == Some(self.node) || is_wrong_end
    }
}
