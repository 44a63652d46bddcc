//! The output of a run: its trace, and the part of it that properties see.

pub(crate) mod account;
#[doc(hidden)]
pub mod behaviour;
#[doc(hidden)]
pub mod fact_reader;
#[doc(hidden)]
pub mod fault_timeline;
pub(crate) mod group_record;
pub(crate) mod idle_periods;
pub(crate) mod landmark;
mod last_activity;
pub(crate) mod missed_claim;
pub mod observation;
pub(crate) mod output_times;
mod redaction;
#[doc(hidden)]
pub mod scrape;
pub(crate) mod sighting;
pub(crate) mod stalls;
pub mod trace;
#[doc(hidden)]
pub mod traffic;
pub(crate) mod warning_tally;
