//! Turns a trace into a verdict and into measurements.
//!
//! This crate is internal, and any release may change it. Use the crate `schism` instead.

#![allow(missing_docs, reason = "most public items are only for the other crates of Schism")]

pub mod experiment;
pub mod growth;
pub mod judge;
pub mod measurements;
