//! The network of hosted nodes: applies the state of the links to their transports, and offers faults by hand.

use super::{LiveCluster, Wire};
use crate::runner::backend::update_links;
use crate::{Direction, FaultyTransport, LinkFaults, Transport};
use schism::{Node, NodeId, Role};
use schism_core::fault::{LinkFault, Overflow};
use schism_recording::fault_timeline::recorder::ObservedCluster;
use schism_reference::fact::Config;

impl<N: Node<Message: Wire>, T: Transport> LiveCluster<N, T> {
    /// The transport of one node, to inject faults.
    pub fn transport(&self, node: NodeId) -> Option<&FaultyTransport<T>> {
        Some(&*self.live_nodes.get(node.index())?.transport)
    }

    /// Replaces all cuts by a partition into these groups. Nodes that are not named form another group.
    pub fn partition(&mut self, groups: &[Vec<NodeId>]) {
        self.end_cuts();
        self.state.links.partition(groups);
        update_links(self);
    }

    /// Loses everything that `from` sends to `to`. The opposite direction stays as it was.
    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        if self.state.pairs().any(|link| link == (from, to)) {
            self.state.links.cut(from, to);
        }
        update_links(self);
    }

    /// Replaces the faults of what `from` sends to `to`.
    pub fn set_link_faults(&mut self, from: NodeId, to: NodeId, faults: LinkFaults) {
        if let Some(transport) = self.transport(from).filter(|_| from != to) {
            transport.set_faults(Direction::To(to), faults);
        }
        update_links(self);
    }

    /// Adds a fault to those of what `from` sends to `to`.
    pub fn add_link_fault(
        &mut self,
        from: NodeId,
        to: NodeId,
        change: impl FnOnce(LinkFaults) -> LinkFaults,
    ) {
        if let Some(transport) = self.transport(from) {
            let faults = change(transport.faults(Direction::To(to)));
            self.set_link_faults(from, to, faults);
        }
    }

    /// Ends all cuts.
    pub fn restore_links(&mut self) {
        self.end_cuts();
        update_links(self);
    }

    fn end_cuts(&mut self) {
        self.live_nodes.iter().for_each(|member| member.transport.heal());
        self.state.links.heal();
        self.update_transports();
    }

    /// Ends all cuts and all other network faults.
    pub fn heal(&mut self) {
        self.state.lasting_faults.clear();
        self.live_nodes.iter().for_each(|member| member.transport.clear_faults());
        self.restore_links();
    }

    /// Applies what has changed in the state of the links, so that faults by hand stay on the others.
    pub(super) fn update_transports(&mut self) {
        self.state.observed_faults.clear();
        for (from, to) in self.state.pairs() {
            let [sender, receiver] =
                [from, to].map(|node| &self.live_nodes[node.index()].transport);
            let (outgoing, incoming) = (Direction::To(to), Direction::From(from));
            let (was_cut, faults) = self.applied_links.entry((from, to)).or_default();
            match (std::mem::replace(was_cut, self.state.links.is_cut(from, to)), *was_cut) {
                (false, true) => sender.cut(outgoing),
                (true, false) => sender.restore(outgoing),
                _ => {}
            }
            if self.state.link_effects(from, to).ne(faults.iter().copied()) {
                *faults = self.state.link_effects(from, to).collect();
                sender.set_faults(outgoing, faults.iter().fold(LinkFaults::NONE, add_fault));
            }
            if !sender.is_clear(outgoing) || !receiver.is_clear(incoming) {
                let is_cut = sender.is_cut(outgoing) || receiver.is_cut(incoming);
                self.state.observed_faults.insert((from, to), is_cut);
            }
        }
    }
}

impl<N: Node<Message: Wire>, T: Transport> ObservedCluster for LiveCluster<N, T> {
    fn nodes(&self) -> usize {
        self.live_nodes.len()
    }

    fn role(&self, node: NodeId) -> Option<Role> {
        let live_node = &self.live_nodes[node.index()];
        live_node.node.is_some().then_some(live_node.role)
    }

    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        let transport = |node: NodeId| &self.live_nodes[node.index()].transport;
        transport(from).is_cut(Direction::To(to)) || transport(to).is_cut(Direction::From(from))
    }

    fn is_clear(&self, from: NodeId, to: NodeId) -> bool {
        let transport = |node: NodeId| &self.live_nodes[node.index()].transport;
        transport(from).is_clear(Direction::To(to)) && transport(to).is_clear(Direction::From(from))
    }

    fn configuration(&self) -> Option<Config> {
        self.state.recorder.configuration.map(|(_, config)| config)
    }
}

/// Adds a fault from a schedule to the faults of a link.
fn add_fault(faults: LinkFaults, what: &LinkFault) -> LinkFaults {
    match *what {
        LinkFault::Loses { ratio } => faults.loss(ratio),
        LinkFault::Late { by } => faults.delay(by..=by),
        LinkFault::Narrow { per_second, queue, overflow } => {
            let queue = (overflow != Overflow::Block).then_some(queue);
            faults.frame_rate(per_second, queue)
        }
        _ => faults,
    }
}
