//! Pauses one node after another, and often the next before the last goes on. So requests and messages grow old at
//! one node while the cluster changes.

use super::Walk;
use super::links::PEERS_MAX;
use crate::generate::faults::shuffled_nodes;
use crate::generate::simple_faults::{allows_down, hits_any_node};
use schism_core::fault::{Fault, FaultKind};
use schism_history::id::NodeId;
use schism_history::time::micros;
use std::time::Duration;

/// The time in which a node handles what has waited for it.
const MOMENT: Duration = Duration::from_millis(10);

impl<Op: Clone> Walk<'_, Op> {
    pub(super) fn can_relay(&self) -> bool {
        self.choice.kinds.contains(&FaultKind::Pauses)
            && hits_any_node(self.shape, FaultKind::Pauses)
            && allows_down(self.shape, 2)
    }

    pub(super) fn relay(&mut self) {
        // The messages for a paused node then wait on their links, and can arrive in any order.
        let holds = hits_any_node(self.shape, FaultKind::Holds) && self.draws.chance(3, 4);
        let election = self.timeout.max(self.scales.election.unwrap_or_default());
        for _ in 0..self.draws.between(2, 4) {
            let nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
            let [first, second, ..] = nodes[..] else { return };
            self.leave(first, holds);
            self.wait_between(self.tick, MOMENT);
            self.leave(second, holds);
            self.wait_between(MOMENT, election * 4);
            self.come_back(first, holds);
            self.wait_between(election, election * 2);
            let writer = nodes.get(2).filter(|_| self.draws.chance(1, 2)).unwrap_or(&first);
            // Only one key shows an old value after each write.
            self.witness_of(1, self.now, *writer);
            self.now = self.now + MOMENT * 2;
            self.come_back(second, holds);
            self.now = self.now + election;
        }
    }

    fn wait_between(&mut self, least: Duration, most: Duration) {
        let ticks = self.draws.between(micros(least), micros(most.max(least))) / micros(self.tick);
        self.now = self.now + self.tick * ticks as u32;
    }

    fn held_senders(&mut self, node: NodeId, holds: bool) -> Vec<NodeId> {
        let mut senders = shuffled_nodes(self.shape.nodes, &mut self.draws);
        senders.retain(|other| holds && *other != node);
        senders.truncate(PEERS_MAX);
        senders
    }

    /// Pauses a node, often while it works on a request.
    fn leave(&mut self, node: NodeId, holds: bool) {
        for from in self.held_senders(node, holds) {
            self.add_fault(self.now, Fault::Hold { from: from.into(), to: node.into() });
        }
        match self.draws.weighted(&[2, 2, 1]) {
            0 => {}
            1 => self.read(self.now, node),
            _ => self.write(self.now, node),
        }
        self.now = self.now + self.tick * 10;
        self.add_fault(self.now, Fault::Pause { node: node.into() });
    }

    /// Lets a node find a read before it has heard from the others.
    fn come_back(&mut self, node: NodeId, holds: bool) {
        self.read_of(1, self.now, node);
        self.now = self.now + self.tick * 10;
        self.add_fault(self.now, Fault::Resume { node: node.into() });
        for from in self.held_senders(node, holds) {
            self.now = self.now + MOMENT;
            self.add_fault(self.now, Fault::Release { from: from.into(), to: node.into() });
        }
    }
}
