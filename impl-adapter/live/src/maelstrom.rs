//! Checks nodes in any language that speak the [Maelstrom protocol]: JSON lines on standard input and
//! output.
//!
//! Each case starts a new cluster of processes. This process carries the messages between them, so it
//! can lose, delay, repeat and reorder single messages. It also plays the clients of a [`Workload`]
//! and the services that Maelstrom offers to nodes.
//!
//! [Maelstrom protocol]: https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md

use schism::{Event, Io, Node};
use std::marker::PhantomData;

mod broadcast;
mod cluster;
mod echo;
mod faults;
mod g_counter;
mod generate;
mod kafka;
mod lin_kv;
mod network;
mod protocol;
mod runner;
mod services;
#[cfg(all(test, target_os = "linux"))]
mod tests;
mod workload;

pub use broadcast::Broadcast;
pub use echo::Echo;
pub use g_counter::GCounter;
pub use kafka::Kafka;
pub use lin_kv::LinKv;
pub use protocol::ProtocolError;
pub use runner::{SaveHistory, check};
pub use workload::{Workload, WrongAnswer};

/// Names the operations that clients request from nodes of a workload. The simulator never starts such
/// a node.
#[derive(Clone, Copy, Debug)]
pub struct MaelstromNode<W>(PhantomData<W>);

impl<W: Workload> Node for MaelstromNode<W> {
    type Spec = W;
    type Message = ();
    type Timer = ();
    /// A violation of the protocol by a node, if there was one.
    type View = Option<ProtocolError>;

    fn step(&mut self, _: Event<Self>, _: &mut Io<Self>) {}

    fn view(&self) -> Option<ProtocolError> {
        None
    }
}
