//! Finds out whether the faults of links could act. A proxy disturbs only the data that goes through it.

use super::real::RealCluster;
use crate::processes::links::Links;
use crate::processes::process_tree::descendants;
use crate::processes::socket_owner::{open_sockets, socket_table};
use schism::{NodeId, Schedule};
use schism_core::fault::{Fault, FaultKind, HostFault};
use schism_core::schedule::Action;
use schism_search::any_node::AnyOp;
use std::collections::BTreeMap;

/// The steps that disturb links, each with its kind of fault.
fn link_steps<Op>(schedule: &Schedule<Op>) -> impl Iterator<Item = (usize, FaultKind)> {
    schedule.steps.iter().enumerate().filter_map(|(index, step)| {
        let Action::Fault(fault) = &step.action else { return None };
        let kind = fault.kind().filter(|kind| schedule.claim.includes(*kind))?;
        let refusal = HostFault::RefuseConnections.name();
        let refuses = matches!(fault, Fault::Disturb { name, .. } if name == refusal);
        (refuses || matches!(kind, FaultKind::Partitions | FaultKind::Holds | FaultKind::Delays))
            .then_some((index, kind))
    })
}

impl RealCluster {
    /// The node of each socket, by its number.
    fn socket_owners(&self) -> BTreeMap<u32, NodeId> {
        let mut owners = BTreeMap::new();
        for (node, process) in self.state.ids().zip(&self.hosts.nodes) {
            let tree = process.program.iter().flat_map(|program| descendants(program.supervisor()));
            owners.extend(tree.flat_map(open_sockets).map(|socket| (socket, node)));
        }
        owners
    }

    /// Describes a TCP connection whose ends belong to different nodes, if the schedule needs the proxy.
    pub(super) fn find_bypass(&self, schedule: &Schedule<AnyOp>) -> Option<String> {
        link_steps(schedule).next().filter(|_| matches!(self.hosts.links, Links::Proxy(_)))?;
        let owners = self.socket_owners();
        let with_owner = |(socket, ports)| Some((ports, *owners.get(&socket)?));
        let ends: BTreeMap<(u16, u16), NodeId> =
            socket_table("tcp").into_iter().filter_map(with_owner).collect();
        ends.iter().find_map(|(&(local, remote), node)| {
            let other = ends.get(&(remote, local)).filter(|other| *other > node)?;
            Some(format!("{node} and {other} are connected directly, not through the proxy"))
        })
    }

    /// Whether the nodes have a way to send each other data over the network. Otherwise a cut holds anyway.
    fn may_communicate(&self) -> bool {
        let spec = self.system.only_spec();
        let has_udp = || {
            let owners = self.socket_owners();
            socket_table("udp").iter().any(|(socket, _)| owners.contains_key(socket))
        };
        self.nodes.len() > 1
            && (spec.replication.member.is_some()
                || spec.start.mentions("peer_port")
                || !spec.named_ports.is_empty()
                || has_udp())
    }

    /// Makes the run inconclusive if data could pass a disturbed link. `bypass` was found before the run.
    pub(super) fn doubt_link_faults(&mut self, schedule: &Schedule<AnyOp>, bypass: Option<String>) {
        let (Links::Proxy(proxy), Some((first, _))) =
            (&self.hosts.links, link_steps(schedule).next())
        else {
            return;
        };
        let is_unused = !proxy.has_connected_nodes();
        let reason = match bypass.or_else(|| self.find_bypass(schedule)) {
            Some(reason) => reason,
            None if proxy.has_leaked() => {
                "a connection closed before the proxy knew its sender".to_owned()
            }
            None if is_unused && self.may_communicate() => {
                "no node connected to another through the proxy".to_owned()
            }
            None => return,
        };
        for (step, kind) in link_steps(schedule).filter(|_| is_unused) {
            self.state.recorder.withdraw_fault(step, kind, reason.clone());
        }
        self.state.recorder.trace.remarks.doubts.push(format!(
            "`{}` was not seen to act: {reason}; let the nodes reach each other at `{{public_port}}`, or set \
             `network = \"namespaces\"`",
schedule.steps[first].action));
    }
}
