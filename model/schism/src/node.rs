//! The interface between the checker and an implementation under test.
//!
//! A [`Node`] receives one [`Event`] at a time and acts only through [`Io`]. It uses no socket,
//! clock, file or random number generator of its own. So the same code runs in the simulator and on
//! real sockets, and the simulator can crash a node between any two of its effects.

pub use schism_core::node::{ComponentAnswer, Event, Io, Node, Op, Ret, Role, Wire};
