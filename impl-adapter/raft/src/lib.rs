//! Runs the consensus library raft-rs as a node that Schism can check, together with variants that
//! contain known bugs ([`mutants`]).

// `tour/main.rs` compiles the modules of the node, too.
mod fact_reporter;
mod hooks;
mod interface;
mod log_store;
mod message;
pub mod mutants;
pub mod raft_rs;
mod state_machine;
pub mod targets;
#[cfg(test)]
mod tests;
mod tick_clock;
#[cfg(test)]
mod tour;
mod tracing_logger;

use interface::node_id;
pub use interface::{Config, Status, Timer};
pub use message::Message;
