//! Checks systems whose nodes are processes on this machine, such as a Redis server with its replicas.
//!
//! A target file describes the system; see [`System`]. Each case starts a new cluster, gives it the
//! requests and faults of a schedule, and judges what clients saw. Only loopback addresses, networks of
//! its own and a temporary folder are used, and everything is removed even if this process is killed.

use schism::spec::kv::PutGet;

mod action_state;
mod assertions;
mod client;
mod cluster;
mod command_result;
mod diagnosis;
mod exit;
mod judge;
mod judge_files;
pub(crate) mod links;
mod machine;
mod operator_protocol;
mod process_tree;
pub(crate) mod program;
mod runner;
mod shell;
mod simulated;
mod socket_owner;
mod system;
mod traffic;
pub(crate) mod watchdog;
mod workload;

pub use runner::SaveHistory;
pub use system::System;
pub use workload::JsonSpec;

/// The type parameter of checks and traces of a system of processes.
pub type Process = schism::internal::External<PutGet>;

/// The type parameter of checks of a system in virtual time.
pub type SimulatedProcess = schism_search::any_node::AnyNode;
