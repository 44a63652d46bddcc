//! The long computations of `schism history` and `schism explore`. They are optimised, unlike the commands themselves,
//! so none of the public functions may be generic.
//!
//! This crate is internal, and any release may change it. Use the crate `schism-commands` instead.

#![allow(missing_docs, reason = "the public items are only for the commands of Schism")]

pub mod facts;
pub mod models;
pub mod numbered;
pub mod objects;
pub mod streaming;
pub mod summary;
