//! Checks recorded histories of concurrent operations for linearizability, sequential consistency
//! and session guarantees.
//!
//! A [`History`] lists the operations of all clients, each with the moments of its invocation and
//! its completion. A [`Spec`] says what one copy of the data would answer.
//! [`linearizability::check`] decides whether the two agree, and names the operation that can't be
//! right if they don't. [`isolation`] checks transactions, and [`invariants`] checks sets, counters
//! and other workloads.

pub mod anomaly;
pub mod consistency;
pub mod error;
pub mod eventual;
pub mod evidence;
#[cfg(feature = "formats")]
pub mod formats;
mod frontier;
pub mod history;
pub mod id;
#[doc(hidden)]
pub mod internal;
pub mod invariants;
pub mod isolation;
pub mod kafka;
pub mod linearizability;
pub mod numbers;
pub mod recorder;
pub mod seed;
pub mod spec;
pub mod stream;
mod ties;
pub mod time;
pub mod verdict;

pub use error::Error;
pub use history::History;
pub use id::{ClientId, NodeId, RequestId, SyncToken, TimerId};
pub use seed::Seed;
pub use spec::Spec;
pub use time::Time;
pub use verdict::Verdict;

// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
