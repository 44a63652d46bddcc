//! Checks nodes in any language that speak the [Maelstrom protocol]: JSON lines on standard input and
//! output.
//!
//! Each case starts a new cluster of processes. This process carries the messages between them, so it
//! can lose, delay, repeat and reorder single messages. It also plays the clients of a [`Workload`]
//! and the services that Maelstrom offers to nodes.
//!
//! [Maelstrom protocol]: https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md

mod broadcast;
mod checker;
mod clients;
mod cluster;
mod dialect;
mod echo;
mod eventual;
mod exchange;
pub(crate) mod faults;
mod figures;
mod final_reads;
mod g_counter;
mod kafka;
mod lin_kv;
mod network;
mod options;
mod protocol;
pub(crate) mod runner;
mod services;
mod shared;
mod simulated;
mod targets;
#[cfg(all(test, target_os = "linux"))]
mod tests;
mod topology;
mod workload;

pub use broadcast::Broadcast;
pub use echo::Echo;
pub use g_counter::GCounter;
pub use kafka::Kafka;
pub use lin_kv::LinKv;
pub use protocol::ProtocolError;
pub use runner::SaveHistory;
pub use shared::SharedWorkload;
pub use targets::Target;
pub use workload::{Workload, WrongAnswer};

/// The type parameter of checks and traces of a workload. The view of a node is its violation of the
/// protocol, if there was one.
pub type MaelstromNode<W> = schism::internal::External<W, Option<ProtocolError>>;
