//! Describes a system whose runs are expensive. Its cases are [walks](super::episodes).

use crate::fault::Target;
use crate::id::NodeId;
use crate::schedule::{Action, Step};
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

pub(super) fn route_requests<Op>(steps: &mut [Step<Op>], focus: Focus, nodes: u32) {
    for step in steps {
        let Action::Request { client, to, .. } = &mut step.action else { continue };
        match (focus.routing, focus.main_role) {
            (Routing::MainRole, Some(role)) => *to = Target::Role(role.to_owned()),
            (Routing::OwnNode, _) => *to = NodeId(1 + client.0 % nodes).into(),
            _ => {}
        }
    }
}
