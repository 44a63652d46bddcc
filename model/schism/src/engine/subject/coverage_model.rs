//! The interface through which a check counts the transitions of a protocol's model.

use schism_reference::fact::FactRecord;
use std::collections::BTreeSet;

/// Translates the facts of a run into transitions of a protocol's model.
///
/// Each transition is identified by a number that the implementation chooses.
pub trait CoverageModel: Send + Sync {
    /// The transitions of the model that a run took.
    fn transitions(&self, nodes: u32, facts: &[FactRecord]) -> BTreeSet<u64>;

    /// Digests of all that a run covered: the transitions, and the state of all nodes after each.
    /// Searches do not use them.
    fn features(&self, nodes: u32, facts: &[FactRecord]) -> Vec<u64>;
}
