//! The system under test of the conformance matrix: a small replicated store whose switches add bugs and awkward
//! behaviours. It knows nothing about Schism. `tests/matrix` connects it.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a real server reads clocks and starts threads"
)]

pub mod client;
pub mod judge;
pub mod replica;
pub mod server;
pub mod story;
pub mod test_commands;
