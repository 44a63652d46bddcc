//! Calls the generic history checkers from this crate, so that they are compiled with optimisation.

use schism::history::History;
use schism::spec::object::Object;
use schism_history::consistency::{self, ConsistencyFinding, ConsistencyModel};
use schism_history::formats::history_builder::RecordedHistory;
use schism_history::linearizability;

/// See [`linearizability::witness`].
pub fn witness(history: &History<Object>, budget: u64) -> Option<Vec<usize>> {
    linearizability::witness(history, budget)
}

/// Checks a weaker guarantee than linearizability.
pub fn check_consistency(
    recorded: &RecordedHistory,
    model: ConsistencyModel,
    budget: u64,
) -> ConsistencyFinding {
    let initial: Vec<usize> =
        (0..recorded.lines.len()).filter(|index| recorded.lines[*index] == 0).collect();
    consistency::check_with_initial(&recorded.history, &initial, model, budget)
}
