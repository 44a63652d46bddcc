//! Plain data that describes a simulated machine. Target files produce it, and the simulated kernel consumes it.
//!
//! This crate is internal, and any release may change it.
