//! Describes a system whose runs are expensive. Its cases are [walks](super::episodes).

use schism_core::fault::{FaultKind, OLDEST_LEADER, Target};
use schism_core::schedule::{Action, Step};
use schism_history::id::NodeId;
use std::time::Duration;

/// Describes a system, so that the generator can make few, valuable cases for it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Focus {
    /// The role whose faults find the most bugs, if the nodes have one.
    pub main_role: Option<&'static str>,
    /// Whether the nodes themselves give that role to another node. That takes up to `longest_pause`, and
    /// requests fail meanwhile.
    pub holds_elections: bool,
    /// The time that a fault must last to have an effect, unless a trial has measured it.
    pub longest_pause: Duration,
    /// Where requests go.
    pub routing: Routing,
    /// Whether requests of different clients run at the same time. Most anomalies of transactions need
    /// that, and no fault.
    pub overlaps_requests: bool,
    /// Whether the node with the main role can take a backup.
    pub takes_backups: bool,
}

/// The nodes to which clients send their requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Routing {
    /// Each request can go to any node.
    AnyNode,
    /// All requests go to the node with [`Focus::main_role`].
    MainRole,
    /// Each client stays with one node.
    OwnNode,
}

/// Sends requests to the nodes that may get them. While a node is cut off or paused, a client can take it for the
/// leader although there is a new one, so every other read then goes there.
pub(crate) fn route_requests<Op>(
    steps: &mut [Step<Op>],
    (focus, is_read): (Focus, fn(&Op) -> bool),
    nodes: u32,
) {
    let (mut may_have_two_leaders, mut reads) = (false, 0);
    for step in steps {
        if let Action::Fault(fault) = &step.action {
            let hides_node = matches!(
                fault.kind(),
                Some(FaultKind::Partitions | FaultKind::Pauses | FaultKind::Holds)
            );
            may_have_two_leaders |= hides_node && focus.holds_elections;
        }
        let Action::Request { client, to, op } = &mut step.action else { continue };
        reads += u32::from(is_read(op));
        match (focus.routing, focus.main_role) {
            _ if matches!(to, Target::Role(role) if role == OLDEST_LEADER) => {}
            (Routing::MainRole, Some(_))
                if may_have_two_leaders && is_read(op) && reads % 2 == 0 =>
            {
                *to = Target::Role(OLDEST_LEADER.to_owned());
            }
            (Routing::MainRole, Some(role)) => *to = Target::Role(role.to_owned()),
            (Routing::OwnNode, _) => *to = NodeId(1 + client.0 % nodes).into(),
            _ => {}
        }
    }
}
