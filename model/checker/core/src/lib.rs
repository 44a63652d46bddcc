//! The input of a run: the nodes under test, and the schedule with its faults and expectations.
//!
//! This crate is internal, and any release may change it. Use the crate `schism` instead.

#![allow(missing_docs, reason = "most public items are only for the other crates of Schism")]

pub mod availability;
pub mod built_in;
pub mod campaign;
mod cancellation;
pub mod dependency;
pub mod disk;
pub mod expectation;
pub mod fault;
pub mod gauge;
pub mod group;
pub mod ip_packet;
pub mod metric;
pub mod node;
pub mod quote;
pub mod recent_output;
pub mod run_options;
pub mod sabotage;
pub mod scenario;
pub mod schedule;
pub mod secrets;
mod shard;
mod speculation;
pub mod warning;
mod watchdog;
