//! The names that nodes have in messages, and the version of the messages.
//!
//! Maelstrom counts nodes from 0, and schedules from 1. The last node of a schedule is therefore `n0`
//! in messages, and all others keep their names. So no name stands for two different nodes in a report.

use super::options::Options;
use schism::NodeId;
use schism_core::schedule::Timing;
use std::time::Duration;

/// The timing of each schedule that was generated for the legacy messages. Schedules for Maelstrom's
/// messages have no client latency, so the header of a saved failure decides which ones it gets.
pub(super) const LEGACY_TIMING: Timing =
    Timing { linger: Duration::from_millis(20), ..Timing::DEFAULT };

/// The form of the messages in one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Dialect {
    /// Whether nodes get the messages of Schism's first release: numbers in `echo`, Kafka keys such as
    /// `k1`, and message ids that are unique among all clients. Their `src` is not checked.
    pub is_legacy: bool,
    /// The node that is called `n0`, if there is one.
    pub zero: Option<NodeId>,
    nodes: u32,
}

impl Dialect {
    pub(super) fn new(options: &Options, nodes: u32, timing: Timing) -> Dialect {
        let is_legacy = timing == LEGACY_TIMING && options.counts_from_zero != Some(true);
        let zero = options.counts_from_zero.unwrap_or(!is_legacy).then_some(NodeId(nodes));
        Dialect { is_legacy, zero, nodes }
    }

    pub(super) fn name(self, node: NodeId) -> String {
        if self.zero == Some(node) { "n0".to_owned() } else { node.to_string() }
    }

    /// All names, in the order of `node_ids`.
    pub(super) fn names(self) -> Vec<String> {
        let first = u32::from(self.zero.is_none());
        (first..first + self.nodes).map(|number| format!("n{number}")).collect()
    }

    /// The node with this name in messages.
    pub(super) fn node(self, name: &str) -> Option<NodeId> {
        let number: u32 = name.strip_prefix('n')?.parse().ok()?;
        let node = if number == 0 { self.zero? } else { NodeId(number) };
        (node.0 <= self.nodes && self.name(node) == name).then_some(node)
    }
}
