//! The checker's hooks into its own process, which need `unsafe`.
//!
//! This crate is internal, and any release may change it. Use the crate `schism` instead.

pub mod aborts;
pub mod escapes;
