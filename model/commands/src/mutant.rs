//! Mutants: variants of a target with planted bugs. `schism calibrate` measures how fast each one is found.

use schism::verdict::Failure;
use schism_core::built_in::is_listed;

/// A mutant that is registered on a command line.
pub(crate) struct Mutant {
    pub(crate) id: String,
    pub(crate) caught_by: Vec<String>,
    pub(crate) known_steps: usize,
}

impl Mutant {
    /// Whether the mutant is expected to cause this failure.
    pub(crate) fn is_revealed_by(&self, failure: &Failure) -> bool {
        is_listed(failure, self.caught_by.iter().map(String::as_str))
    }
}
