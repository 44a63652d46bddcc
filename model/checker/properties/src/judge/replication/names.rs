//! Names the nodes and the moments in an explanation. A run has ids and virtual times, and a recorded file has names
//! and lines.

use schism_history::id::NodeId;
use schism_history::internal::text::join_nodes;
use schism_history::time::Time;
use schism_reference::fact::{Config, NodeSet};
use schism_reference::{Contradiction, Refusal};

/// The words for the nodes and the times of facts.
pub trait Names {
    fn node(&self, node: NodeId) -> String;
    /// It follows `at` or `until`.
    fn time(&self, time: Time) -> String;
}

/// The names in the report of a run, such as `n1` and `0.250 s`.
pub struct RunNames;

impl Names for RunNames {
    fn node(&self, node: NodeId) -> String {
        node.to_string()
    }

    fn time(&self, time: Time) -> String {
        time.to_string()
    }
}

/// The two sides of a refusal, in words.
pub(super) struct Sides {
    /// The node and the time of the refused fact.
    pub reporter: String,
    pub now: String,
    /// Those of the earlier fact; empty if the contradiction has none.
    pub node: String,
    pub time: String,
}

/// The node and the time of the earlier fact, as far as the contradiction has them.
#[must_use]
pub const fn earlier_side(contradiction: Contradiction) -> (Option<NodeId>, Option<Time>) {
    match contradiction {
        Contradiction::Leader { node, time }
        | Contradiction::Gap { node, time }
        | Contradiction::Durable { node, time, .. }
        | Contradiction::Predecessor { node, time, .. }
        | Contradiction::Committed { node, time, .. }
        | Contradiction::Applied { node, time, .. }
        | Contradiction::Snapshot { node, time, .. }
        | Contradiction::Accepted { node, time, .. }
        | Contradiction::Chosen { node, time, .. }
        | Contradiction::Owner { node, time, .. }
        | Contradiction::Disjoint { first: Some((node, time)), .. }
        | Contradiction::Configuration { first: Some((node, time)), .. } => {
            (Some(node), Some(time))
        }
        Contradiction::Term { time, .. } | Contradiction::Vote { time, .. } => (None, Some(time)),
        _ => (None, None),
    }
}

impl dyn Names + '_ {
    pub(super) fn sides(&self, refusal: &Refusal) -> Sides {
        let (node, time) = earlier_side(refusal.contradiction);
        Sides {
            reporter: self.node(refusal.record.node),
            now: self.time(refusal.record.time),
            node: node.map(|node| self.node(node)).unwrap_or_default(),
            time: time.map(|time| self.time(time)).unwrap_or_default(),
        }
    }

    /// A list as text: `no node`, `n1`, `n1, n2 and n3`.
    pub(super) fn nodes(&self, nodes: NodeSet) -> String {
        join_nodes(nodes.iter().map(|node| self.node(node)))
    }

    /// A list as text: `no node`, `only n1`, `only n1 and n3`.
    pub(super) fn only_nodes(&self, nodes: u64) -> String {
        let list = self.nodes(NodeSet(nodes));
        if nodes == 0 { list } else { format!("only {list}") }
    }

    /// The voters whose majorities are needed: `n1, n2 and n3`, or `n1 and n4, and one of n1, n2 and
    /// n3` for a joint configuration.
    pub(super) fn voters(&self, config: &Config) -> String {
        let voters = self.nodes(config.voters);
        if config.outgoing.is_empty() {
            voters
        } else {
            format!("{voters}, and one of {}", self.nodes(config.outgoing))
        }
    }

    /// All members of a configuration: `voters n1, n2 and n3`, `voters n1 and n4 jointly with n1 and
    /// n2, learner n5`.
    pub(super) fn config(&self, config: &Config) -> String {
        let mut text = format!("voters {}", self.nodes(config.voters));
        if !config.outgoing.is_empty() {
            text = format!("{text} jointly with {}", self.nodes(config.outgoing));
        }
        match config.learners.len() {
            0 => text,
            1 => format!("{text}, learner {}", self.nodes(config.learners)),
            _ => format!("{text}, learners {}", self.nodes(config.learners)),
        }
    }
}
