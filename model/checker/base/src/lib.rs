//! The few things that both the checker and the simulated kernel need. Neither of them depends on the other.
//!
//! This crate is internal, and any release may change it. Use the crate `schism` instead.

pub mod disk_call;
pub mod invariant;
pub mod kernel_version;
pub mod result_file;
pub mod text;
