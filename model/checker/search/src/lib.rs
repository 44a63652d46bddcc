//! Generates the cases of a search, learns from their runs, shrinks the failing ones, and saves them.
//!
//! This crate is internal, and any release may change it. Use the crate `schism` instead.

#![allow(missing_docs, reason = "most public items are only for the other crates of Schism")]

pub mod any_node;
pub mod avoidance;
pub mod budget;
pub mod case;
pub mod corpus;
pub mod counterexample;
pub mod failures;
mod fault_reach;
pub mod feedback;
pub mod generate;
pub mod identity;
pub mod mutate;
pub mod neighbours;
pub mod novelties;
pub mod places;
pub mod saved_failure;
pub mod scheduler;
pub mod set_ups;
pub mod shrink;
pub mod small_cases;
