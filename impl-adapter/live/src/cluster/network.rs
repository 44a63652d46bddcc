//! The network of a live cluster: partitions and link faults.
//!
//! Several steps can break the same link at the same time, each until its own end. So the faults of
//! a link are always computed from all that are in effect.

use super::{LiveCluster, Wire};
use crate::real_time::ActiveLinkFault;
use crate::{Direction, FaultyTransport, LinkFaults, PartitionState, Transport};
use schism::fact::Config;
use schism::fault::{LinkFault, Overflow};
use schism::fault_timeline::recorder::ObservedCluster;
use schism::{Node, NodeId, Role};

impl<N: Node<Message: Wire>, T: Transport> LiveCluster<N, T> {
    /// The transport of one node, to inject faults.
    pub fn transport(&self, node: NodeId) -> Option<&FaultyTransport<T>> {
        Some(&*self.live_nodes.get(node.index())?.transport)
    }

    /// Partitions the network into these groups. Nodes that are not named form another group.
    pub fn partition(&mut self, groups: &[Vec<NodeId>]) {
        let group = |node| groups.iter().position(|group| group.contains(&node));
        for (id, live_node) in self.nodes().zip(&self.live_nodes) {
            live_node.transport.heal();
            let is_separated = |other: &NodeId| group(id) != group(*other);
            live_node.transport.partition(self.nodes().filter(is_separated));
        }
        self.record_changes();
    }

    /// Loses everything that `from` sends to `to`. The opposite direction stays as it was.
    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        if let Some(transport) = self.transport(from).filter(|_| from != to) {
            transport.cut(Direction::To(to));
        }
        self.record_changes();
    }

    /// Replaces the faults of what `from` sends to `to`.
    pub fn set_link_faults(&mut self, from: NodeId, to: NodeId, faults: LinkFaults) {
        if let Some(transport) = self.transport(from).filter(|_| from != to) {
            transport.set_faults(Direction::To(to), faults);
        }
        self.record_changes();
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
        self.live_nodes.iter().for_each(|member| member.transport.heal());
        self.record_changes();
    }

    /// Ends all cuts and all other network faults.
    pub fn heal(&mut self) {
        self.link_faults.clear();
        self.live_nodes.iter().for_each(|member| member.transport.clear_faults());
        self.restore_links();
    }

    /// Whether anything is cut.
    pub fn is_partitioned(&self) -> bool {
        self.live_nodes.iter().any(|member| member.transport.state() == PartitionState::Partitioned)
    }

    /// Begins a link fault.
    pub fn begin_link_fault(&mut self, fault: ActiveLinkFault) {
        let (from, to) = (fault.from, fault.to);
        self.link_faults.push(fault);
        self.update_link_faults(from, to);
    }

    /// Ends the link fault that this step caused.
    pub fn end_link_fault(&mut self, step: usize, from: NodeId, to: NodeId) {
        self.link_faults.retain(|fault| (fault.step, fault.from, fault.to) != (step, from, to));
        self.update_link_faults(from, to);
    }

    fn update_link_faults(&mut self, from: NodeId, to: NodeId) {
        let active = self.link_faults.iter().filter(|fault| (fault.from, fault.to) == (from, to));
        let faults = active.fold(LinkFaults::NONE, |all, fault| add_fault(all, &fault.fault));
        self.set_link_faults(from, to, faults);
    }

    /// Cuts the links between the groups, or restores them.
    pub fn set_groups_cut(&mut self, groups: &[Vec<NodeId>], cut: bool) {
        for (place, group) in groups.iter().enumerate() {
            let others = groups.iter().enumerate().filter(|(other, _)| *other != place);
            for to in others.flat_map(|(_, other)| other) {
                for transport in group.iter().filter_map(|from| self.transport(*from)) {
                    if cut {
                        transport.cut(Direction::To(*to));
                    } else {
                        transport.restore(Direction::To(*to));
                    }
                }
            }
        }
        self.record_changes();
    }

    /// Records changes: which nodes are up, who leads, which links have faults.
    pub fn record_changes(&mut self) {
        if !self.all_started {
            return;
        }
        let now = self.now();
        let mut recorder = std::mem::take(&mut self.timeline_recorder);
        recorder.update(&*self, now);
        self.timeline_recorder = recorder;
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
        self.recorder.configuration.map(|(_, config)| config)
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
