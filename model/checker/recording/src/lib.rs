//! The output of a run: its trace, and the part of it that properties see.
//!
//! This crate is internal, and any release may change it. Use the crate `schism` instead.

#![allow(missing_docs, reason = "most public items are only for the other crates of Schism")]

pub mod account;
pub mod behaviour;
mod client_remarks;
pub mod configurations;
pub mod fact_reader;
pub mod fault_timeline;
pub mod flushes;
pub(crate) mod group_record;
pub mod idle_periods;
pub mod injection_point;
pub mod landmark;
mod last_activity;
pub mod missed_claim;
pub mod observation;
pub mod output_times;
pub mod own_note;
mod redaction;
pub mod scrape;
pub mod sighting;
pub(crate) mod stalls;
pub mod trace;
pub mod traffic;
pub mod warning_tally;
