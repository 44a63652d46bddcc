//! Generates the cases of a search, learns from their runs, shrinks the failing ones, and saves them.

#[doc(hidden)]
pub mod any_node;
pub(crate) mod avoidance;
pub(crate) mod case;
pub(crate) mod corpus;
#[doc(hidden)]
pub mod counterexample;
pub(crate) mod failures;
mod fault_reach;
pub(crate) mod feedback;
#[doc(hidden)]
pub mod generate;
pub(crate) mod mutate;
pub(crate) mod neighbours;
pub(crate) mod places;
#[doc(hidden)]
pub mod saved_failure;
pub(crate) mod scheduler;
pub(crate) mod set_ups;
#[doc(hidden)]
pub mod shrink;
