//! The reference model: decides whether the facts that nodes report can all be true of a correct
//! system.
//!
//! [`log_checker`] checks replicated logs, and [`membership`] checks groups whose members detect
//! failures by gossip (SWIM). The other modules are tools for models of whole protocols.
//!
//! This crate is internal, and any release may change it. Use the crate `schism` instead.

#![allow(missing_docs, reason = "most public items are only for the other crates of Schism")]

mod advice;
mod clause;
pub mod fact;
pub mod inline_list;
pub mod log_checker;
pub mod membership;
mod needs;

pub use advice::fact_advice;
pub use clause::SkippedClauses;
pub use clause::{Clause, Contradiction, Refusal};
pub use inline_list::InlineList;
pub use log_checker::checker_state::CheckerState;
pub use log_checker::timeline::Timeline;
pub use log_checker::{FastLogChecker, LogChecker, PersistentLogChecker};
pub use needs::Needs;
