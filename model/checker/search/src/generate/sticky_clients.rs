//! Rewrites a generated schedule so that each client stays at one node.

use super::Shape;
use schism_core::expectation::Load;
use schism_core::fault::{Fault, Target};
use schism_core::schedule::{Action, Schedule};
use schism_history::id::{ClientId, NodeId};
use std::collections::BTreeMap;

/// Distributes the clients over the servers in turn. A request keeps its node, at which the faults around it are aimed,
/// and gets one of that node's clients. A second call changes nothing, so a branch keeps the steps of its parent.
pub fn pin_clients<Op>(shape: &Shape, schedule: &mut Schedule<Op>) {
    let serves = |node: &NodeId| {
        shape.dependencies.iter().all(|(other, _)| other != node)
            && shape.claim.named_nodes.get(node.index()).is_none_or(|it| it.serves_clients)
    };
    let servers: Vec<NodeId> = (1..=schedule.nodes).map(NodeId).filter(serves).collect();
    let count @ 1.. = servers.len() as u32 else { return };
    let home = |client: ClientId| Target::Node(servers[(client.0 % count) as usize]);
    let mut renamed = BTreeMap::new();
    for step in &mut schedule.steps {
        match &mut step.action {
            Action::Request { client, to, .. } | Action::Load(Load { client, to, .. }) => {
                let is_target = |node: &NodeId| match &*to {
                    Target::Node(other) => other == node,
                    Target::Role(name) => shape.claim.nodes_called(name) == [*node],
                };
                let position = servers.iter().position(is_target);
                let new =
                    position.map_or(*client, |it| ClientId(client.0 / count * count + it as u32));
                renamed.insert(*client, new);
                *client = new;
                if position.is_none() {
                    *to = home(new);
                }
            }
            Action::Fault(Fault::Retry { client, to }) => {
                *client = renamed.get(client).copied().unwrap_or(*client);
                *to = home(*client);
            }
            _ => {}
        }
    }
}
