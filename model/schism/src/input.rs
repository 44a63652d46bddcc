//! The input of a run: the nodes under test, and the schedule with its faults and expectations.

pub mod availability;
pub mod dependency;
pub(crate) mod disk;
pub mod expectation;
pub mod fact;
pub mod fault;
pub mod gauge;
pub mod group;
pub(crate) mod ip_packet;
#[doc(hidden)]
pub mod kernel_version;
pub mod metric;
pub mod node;
pub(crate) mod recent_output;
pub(crate) mod run_options;
#[doc(hidden)]
pub mod sabotage;
pub mod scenario;
pub mod schedule;
pub mod warning;
