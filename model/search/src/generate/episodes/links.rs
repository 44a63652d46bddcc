//! Generates the faults of links in a [`Walk`]. Many bugs of elections need messages that arrive late, or that reach
//! only some nodes.

use super::{Walk, whole_micros};
use crate::generate::faults::{random_node, shuffled_nodes};
use crate::generate::simple_faults::{BLACKOUTS, hits_any_node, outage};
use schism_core::fault::{Fault, FaultKind, LinkFault, Target};
use schism_history::id::NodeId;
use schism_history::seed::Ratio;

/// Maximum number of nodes whose links are rewired.
const REWIRED_MAX: usize = 5;
/// Maximum number of a node's links that get a fault each.
pub(super) const PEERS_MAX: usize = 8;

impl<Op: Clone> Walk<'_, Op> {
    pub(super) fn can_rewire(&self) -> bool {
        let is_claimed = |kind| hits_any_node(self.shape, kind);
        self.shape.nodes > 2 && (is_claimed(FaultKind::Holds) || is_claimed(FaultKind::Partitions))
    }

    /// Lets a few phases of about one timeout pass. In each, some directed links become held or cut, or open again.
    pub(super) fn rewire(&mut self) {
        use FaultKind::{Holds, Partitions};
        let mut nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
        nodes.truncate(REWIRED_MAX);
        let links = nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to)));
        // Each link, and the outage that it has.
        let mut links: Vec<((NodeId, NodeId), Option<Fault>)> =
            links.filter(|(from, to)| from != to).map(|link| (link, None)).collect();
        let share = self.draws.between(2, 5);
        for _ in 0..self.draws.between(2, 4) {
            for ((from, to), fault) in &mut links {
                if fault.is_none()
                    && self.draws.chance(share, 8)
                    && let Some(kind) = self.draw_claimed(&[Holds, Holds, Partitions])
                {
                    let faults = self.faults_of_links(kind, std::iter::once((*from, *to)));
                    *fault = faults.first().cloned().filter(self.source.can_apply);
                    fault.iter().for_each(|it| self.add_fault(self.now, it.clone()));
                }
            }
            self.restart_at_once();
            self.now = self.now + self.draw_long();
            let writer = random_node(self.shape.nodes, &mut self.draws);
            self.witness_of(1, self.now, writer);
            self.now = self.now + self.tick * 200;
            self.restart_at_once();
            self.open_links(&mut links, false);
        }
        self.open_links(&mut links, true);
    }

    /// Ends the faults of some of these links or of all, one after the other.
    fn open_links(&mut self, links: &mut [((NodeId, NodeId), Option<Fault>)], opens_all: bool) {
        // One step ends all cuts.
        let heals = opens_all || self.draws.chance(1, 2);
        let has_cut = links.iter().any(|(_, fault)| matches!(fault, Some(Fault::Cut { .. })));
        if heals && has_cut {
            self.add_fault(self.now, Fault::Heal);
        }
        for ((from, to), fault) in links {
            match fault {
                Some(Fault::Hold { .. }) if opens_all || self.draws.chance(1, 2) => {
                    self.add_fault(
                        self.now,
                        Fault::Release { from: (*from).into(), to: (*to).into() },
                    );
                    self.now = self.now + self.tick * 200;
                    self.read_of(1, self.now, *to);
                    *fault = None;
                }
                Some(Fault::Cut { .. }) if heals => *fault = None,
                _ => {}
            }
        }
    }

    /// Sometimes restarts a node before the others can miss it. It forgets what it has only in memory.
    fn restart_at_once(&mut self) {
        if let Some(kind) = self.draw_claimed(&BLACKOUTS).filter(|_| self.draws.chance(1, 4)) {
            let node = Target::Node(random_node(self.shape.nodes, &mut self.draws));
            self.add_fault(self.now, outage(kind, node.clone()));
            self.now = self.now + self.tick * 100;
            self.add_fault(self.now, Fault::Restart { node });
        }
    }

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
