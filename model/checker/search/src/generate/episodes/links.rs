//! Generates the faults of links in a [`Walk`]. Many bugs of elections need messages that arrive late, or that reach
//! only some nodes.

use super::{Walk, whole_micros};
use crate::generate::faults::shuffled_nodes;
use crate::generate::simple_faults::hits_any_node;
use schism_core::fault::{Fault, FaultKind, LinkFault, Target};
use schism_history::id::NodeId;
use schism_history::seed::Ratio;

/// Maximum number of a node's links that get a fault each.
pub(super) const PEERS_MAX: usize = 8;

impl<Op: Clone> Walk<'_, Op> {
    /// Holds the messages of a link until the others have gone on without its sender. Returns whether the claim allows
    /// that.
    pub(crate) fn outlive_sender(&mut self, from: NodeId, to: NodeId) -> bool {
        if self.shape.nodes < 3 || !hits_any_node(self.shape, FaultKind::Holds) {
            return false;
        }
        let mut others = shuffled_nodes(self.shape.nodes, &mut self.draws);
        others.retain(|node| *node != from && *node != to);
        let links = others.iter().flat_map(|other| [(from, *other), (*other, from)]);
        let held = self.faults_of_links(FaultKind::Holds, links);
        self.begin(vec![Fault::Hold { from: from.into(), to: to.into() }]);
        let of_link = self.open.len() - 1;
        self.begin(held);
        self.now = self.now + self.timeout * 5 / 2;
        let key = self.rare_key();
        self.witness_of(key, self.now, others[0]);
        self.now = self.now + self.tick * 200;
        self.end(of_link);
        self.now = self.now + self.tick * 200;
        self.read_of(key, self.now, to);
        true
    }

    /// Faults of some links of a node, in one direction or both.
    pub(super) fn draw_link_faults(
        &mut self,
        kind: FaultKind,
        id: NodeId,
        node: Target,
    ) -> Vec<Fault> {
        let mut peers = shuffled_nodes(self.shape.nodes, &mut self.draws);
        peers.retain(|peer| *peer != id);
        let has_all_peers = self.draws.chance(3, 5);
        if !has_all_peers {
            peers.truncate(self.draws.between(1, peers.len().max(2) as u64 - 1) as usize);
        }
        let lasts = self.timeout;
        if kind == FaultKind::Partitions && self.draws.chance(3, 4) {
            let groups = vec![vec![id.into()], peers.into_iter().map(Target::Node).collect()];
            return vec![match node {
                Target::Role(_) => Fault::Isolate { node },
                _ if self.scales.is_cheap && has_all_peers => Fault::Isolate { node },
                // Unlike the others, this partition ends alone.
                Target::Node(_) => Fault::Flap { groups, every: lasts, lasts },
            }];
        }
        peers.truncate(PEERS_MAX);
        let (inward, outward) =
            [(true, false), (false, true), (true, true)][self.draws.below(3) as usize];
        let links = peers
            .into_iter()
            .flat_map(|peer| [inward.then_some((peer, id)), outward.then_some((id, peer))]);
        self.faults_of_links(kind, links.flatten())
    }

    /// The same fault for each of these links, from its first node to its second.
    pub(super) fn faults_of_links(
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
