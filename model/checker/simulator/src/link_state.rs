//! Which links are cut or held, and how each step changes that. The simulator and all clusters that
//! run in real time use this state, so a partition has one meaning everywhere.

use schism_base::invariant;
use schism_core::fault::{Fault, Target};
use schism_history::id::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// The cuts and holds of all links. Cuts accumulate until the network heals.
pub struct LinkState {
    nodes: usize,
    /// For each link, why it is cut: the lowest bit is set by a cut, and the higher bits count the
    /// flaps that have the link down. A link works if this is 0.
    pub(super) cut: Vec<u32>,
    pub(super) held: BTreeSet<usize>,
    pub(super) flaps: Vec<Flap>,
}

/// Links that fail and recover repeatedly.
pub(crate) struct Flap {
    step: usize,
    links: Vec<usize>,
    down: bool,
}

impl Flap {
    pub(crate) const fn step(&self) -> usize {
        self.step
    }

    pub(crate) const fn is_down(&self) -> bool {
        self.down
    }

    fn contains(&self, link: usize) -> bool {
        self.links.contains(&link)
    }
}

/// The bit for a link that is cut. Each flap that has the link down adds [`FLAP`].
const CUT: u32 = 1;
const FLAP: u32 = 2;

impl LinkState {
    /// Minimum interval at which flapping links change their state.
    pub const FLAP_MIN: Duration = Duration::from_millis(1);

    /// The note of a step that leaves all links as they are.
    pub const NOTE_UNCHANGED: &str = "nothing to change";

    /// Working links between this number of nodes.
    #[must_use]
    pub fn new(nodes: usize) -> LinkState {
        LinkState { nodes, cut: vec![0; nodes * nodes], held: BTreeSet::new(), flaps: Vec::new() }
    }

    /// Whether [`LinkState::apply`] carries this fault out.
    #[must_use]
    pub const fn handles(fault: &Fault) -> bool {
        matches!(
            fault,
            Fault::Partition { .. }
                | Fault::Isolate { .. }
                | Fault::Cut { .. }
                | Fault::Ring { .. }
                | Fault::Bridge { .. }
                | Fault::Flap { .. }
                | Fault::Heal
                | Fault::Hold { .. }
                | Fault::Release { .. }
        )
    }

    /// Applies the fault of a step, and returns the node that it concerns, if it is a single one. The
    /// caller toggles and ends a flap. Groups leave out the targets that cannot be resolved.
    ///
    /// # Errors
    /// The reason why the step has no effect.
    pub fn apply(
        &mut self,
        step: usize,
        fault: &Fault,
        resolve: &dyn Fn(&Target) -> Result<NodeId, String>,
    ) -> Result<Option<NodeId>, String> {
        invariant!(
            LinkState::handles(fault),
            "`{fault}` is applied to the links, but is no fault of theirs"
        );
        let known = |targets: &Vec<Target>| -> Vec<NodeId> {
            targets.iter().filter_map(|target| resolve(target).ok()).collect()
        };
        let sides = |groups: &[Vec<Target>]| groups.iter().map(known).collect::<Vec<_>>();
        let mut concerned = None;
        let changed = match fault {
            Fault::Partition { groups } => self.partition(&sides(groups)),
            Fault::Isolate { node } => self.isolate(*concerned.insert(resolve(node)?)),
            Fault::Cut { from, to, both } => {
                let (from, to) = (resolve(from)?, resolve(to)?);
                self.cut(from, to) | (*both && self.cut(to, from))
            }
            Fault::Ring { order } => self.ring(&known(order)),
            Fault::Bridge { node } => self.bridge(*concerned.insert(resolve(node)?)),
            Fault::Flap { groups, .. } => self.flap(step, &sides(groups)),
            Fault::Heal => self.heal(),
            Fault::Hold { from, to } => self.held.insert(self.link(resolve(from)?, resolve(to)?)),
            Fault::Release { from, to } => {
                self.held.remove(&self.link(resolve(from)?, resolve(to)?))
            }
            _ => false,
        };
        invariant!(
            self.cut.iter().step_by(self.nodes + 1).all(|cut| *cut == 0),
            "`{fault}` has cut a node off from itself"
        );
        if changed { Ok(concerned) } else { Err(LinkState::NOTE_UNCHANGED.to_owned()) }
    }

    #[inline]
    fn link(&self, from: NodeId, to: NodeId) -> usize {
        from.index() * self.nodes + to.index()
    }

    /// Whether a link loses everything.
    #[inline]
    #[must_use]
    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut[self.link(from, to)] != 0
    }

    /// Whether a link holds its messages back.
    #[inline]
    #[must_use]
    pub fn is_held(&self, from: NodeId, to: NodeId) -> bool {
        !self.held.is_empty() && self.held.contains(&self.link(from, to))
    }

    /// Whether a link is neither cut nor held, and does not flap.
    #[inline]
    #[must_use]
    pub fn is_clear(&self, from: NodeId, to: NodeId) -> bool {
        !self.is_cut(from, to)
            && !self.is_held(from, to)
            && !self.flaps.iter().any(|flap| flap.contains(self.link(from, to)))
    }

    /// Ends all cuts, flaps and holds.
    pub fn end_all_faults(&mut self) {
        self.heal();
        self.held.clear();
    }

    /// Ends the cut of one direction of a link.
    pub fn restore(&mut self, from: NodeId, to: NodeId) {
        let link = self.link(from, to);
        self.cut[link] &= !CUT;
    }

    /// Cuts one direction of a link. Returns `false` if it was already cut.
    pub fn cut(&mut self, from: NodeId, to: NodeId) -> bool {
        let link = self.link(from, to);
        let open = from != to && self.cut[link] & CUT == 0;
        if open {
            self.cut[link] |= CUT;
        }
        open
    }

    /// Cuts all links for which `is_cut` returns `true`. Returns whether that changed anything.
    fn cut_where(&mut self, mut is_cut: impl FnMut(NodeId, NodeId) -> bool) -> bool {
        let mut changed = false;
        for from in (0..self.nodes).map(NodeId::from_index) {
            for to in (0..self.nodes).map(NodeId::from_index) {
                changed |= is_cut(from, to) && self.cut(from, to);
            }
        }
        changed
    }

    /// Cuts all links of a node, in both directions. Returns whether that changed anything.
    fn isolate(&mut self, node: NodeId) -> bool {
        self.cut_where(|from, to| from == node || to == node)
    }

    /// Cuts all links between different groups. Nodes that are in no group form one more.
    pub fn partition(&mut self, groups: &[Vec<NodeId>]) -> bool {
        self.cut_where(|from, to| group(groups, from) != group(groups, to))
    }

    /// Arranges the nodes in a ring in which each receives messages only from a bare majority:
    /// itself and its nearest neighbours. Each node has a different majority. If the number of
    /// neighbours is odd, a node hears one more of those ahead of it, so some links work in one
    /// direction only.
    fn ring(&mut self, order: &[NodeId]) -> bool {
        let mut position = vec![0; self.nodes];
        let rest = (0..self.nodes).map(NodeId::from_index).filter(|node| !order.contains(node));
        let mut next_position = 0;
        let mut placed = vec![false; self.nodes];
        for node in order.iter().copied().chain(rest) {
            if !std::mem::replace(&mut placed[node.index()], true) {
                position[node.index()] = next_position;
                next_position += 1;
            }
        }
        invariant!(next_position == self.nodes, "a ring leaves out a node");
        let nodes = self.nodes;
        let others = nodes / 2;
        let behind = others / 2;
        self.cut_where(|from, to| {
            // How many places the sender is ahead of the receiver, counted around the ring.
            let ahead = (position[from.index()] + nodes - position[to.index()]) % nodes;
            ahead > others - behind && ahead < nodes - behind
        })
    }

    /// Splits all other nodes into two halves that can both reach this node but not each other.
    fn bridge(&mut self, node: NodeId) -> bool {
        let half = (self.nodes - 1) / 2;
        let is_in_first_half = |other: NodeId| other.index() - usize::from(other > node) < half;
        self.cut_where(|from, to| {
            from != node && to != node && is_in_first_half(from) != is_in_first_half(to)
        })
    }

    /// Whether no link is cut, not counting flapping links.
    pub(crate) fn has_no_cuts(&self) -> bool {
        self.cut.iter().all(|cut| cut & CUT == 0)
    }

    /// Whether any links flap.
    pub(crate) const fn has_flaps(&self) -> bool {
        !self.flaps.is_empty()
    }

    /// Whether the links of this step still flap.
    #[must_use]
    pub fn is_flapping(&self, step: usize) -> bool {
        self.flaps.iter().any(|flap| flap.step == step)
    }

    /// Ends all cuts and flaps. Returns whether there were any.
    pub fn heal(&mut self) -> bool {
        let any = !self.flaps.is_empty() || self.cut.iter().any(|cut| *cut != 0);
        self.flaps.clear();
        self.cut.fill(0);
        any
    }

    /// Starts to fail and restore the links between different groups repeatedly. Links of nodes in
    /// no group are not affected. Returns `false` if there are no such links.
    fn flap(&mut self, step: usize, groups: &[Vec<NodeId>]) -> bool {
        invariant!(!self.is_flapping(step), "step {step} begins a second flap");
        let mut links = Vec::new();
        for from in (0..self.nodes).map(NodeId::from_index) {
            for to in (0..self.nodes).map(NodeId::from_index) {
                let sides = (group(groups, from), group(groups, to));
                if matches!(sides, (Some(a), Some(b)) if a != b) {
                    links.push(self.link(from, to));
                }
            }
        }
        let some = !links.is_empty();
        if some {
            self.flaps.push(Flap { step, links, down: false });
            self.toggle_flap(step);
        }
        some
    }

    /// Switches the links of a step between failed and working. Returns `false` if the flap has
    /// ended.
    pub fn toggle_flap(&mut self, step: usize) -> bool {
        let Some(flap) = self.flaps.iter_mut().find(|flap| flap.step == step) else { return false };
        flap.down = !flap.down;
        for link in &flap.links {
            let cut = &mut self.cut[*link];
            invariant!(flap.down || *cut >= FLAP, "a flapping link recovers without having failed");
            *cut = if flap.down { *cut + FLAP } else { *cut - FLAP };
        }
        true
    }

    /// Ends a flap and restores its links.
    pub fn end_flap(&mut self, step: usize) {
        if self.flaps.iter().any(|flap| flap.step == step && flap.down) {
            self.toggle_flap(step);
        }
        self.flaps.retain(|flap| flap.step != step);
        let failed: usize =
            self.flaps.iter().filter(|flap| flap.down).map(|flap| flap.links.len()).sum();
        invariant!(
            self.cut.iter().map(|cut| (cut / FLAP) as usize).sum::<usize>() == failed,
            "a link stays down after its flap has ended"
        );
    }
}

fn group(groups: &[Vec<NodeId>], node: NodeId) -> Option<usize> {
    groups.iter().position(|group| group.contains(&node))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn heard(nodes: u32, change: impl FnOnce(&mut LinkState) -> bool) -> Vec<String> {
        let mut network = LinkState::new(nodes as usize);
        assert!(change(&mut network));
        let all = || (1..=nodes).map(NodeId);
        let row = |to| {
            let heard = all().filter(|from| !network.is_cut(*from, to));
            heard.map(|from| from.0.to_string()).collect()
        };
        all().map(row).collect()
    }

    #[test]
    fn in_a_ring_each_node_hears_a_different_majority() {
        assert_eq!(heard(5, |net| net.ring(&[])), ["125", "123", "234", "345", "145"]);
        assert_eq!(heard(4, |net| net.ring(&[])), ["124", "123", "234", "134"]);
        assert_eq!(heard(3, |net| net.ring(&[])), ["12", "23", "13"]);
        for nodes in 3..=9 {
            let heard = heard(nodes, |net| net.ring(&[NodeId(2)]));
            let distinct: std::collections::BTreeSet<_> = heard.iter().collect();
            assert!(heard.iter().all(|row| row.len() as u32 == nodes / 2 + 1), "{heard:?}");
            assert_eq!(distinct.len() as u32, nodes);
        }
    }

    #[test]
    fn a_ring_follows_the_order_that_is_given() {
        let order = [NodeId(1), NodeId(3), NodeId(5), NodeId(2), NodeId(4)];
        assert_eq!(heard(5, |net| net.ring(&order)), ["134", "245", "135", "124", "235"]);
    }

    #[test]
    fn only_the_bridge_connects_the_two_halves() {
        assert_eq!(heard(5, |net| net.bridge(NodeId(3))), ["123", "123", "12345", "345", "345"]);
        assert_eq!(heard(3, |net| net.bridge(NodeId(1))), ["123", "12", "13"]);
    }

    #[test]
    fn a_flapping_link_does_not_change_other_cuts() {
        let mut network = LinkState::new(3);
        let (a, b, c) = (NodeId(1), NodeId(2), NodeId(3));
        network.cut(a, b);
        assert!(network.flap(7, &[vec![a], vec![b]]));
        assert!(network.is_cut(b, a) && network.is_cut(a, b) && !network.is_cut(a, c));
        assert!(network.toggle_flap(7));
        assert!(!network.is_cut(b, a) && network.is_cut(a, b));
        assert!(network.toggle_flap(7));
        network.end_flap(7);
        assert!(!network.is_cut(b, a) && network.is_cut(a, b));
        assert!(!network.toggle_flap(7), "it is over");
    }

    #[test]
    fn healing_ends_cuts_and_flapping() {
        let mut network = LinkState::new(3);
        assert!(!network.heal());
        assert!(network.flap(1, &[vec![NodeId(1)], vec![NodeId(2)]]));
        assert!(network.heal());
        assert!(!network.is_cut(NodeId(1), NodeId(2)) && !network.toggle_flap(1));
    }
}
