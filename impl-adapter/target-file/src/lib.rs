//! Reads target files, Compose files and container images, and resolves them into a [`Topology`](system::Topology).
//! It starts no program itself: the caller supplies the [`tools`] for Compose files and images.
//! A search spends no time here, so this crate is compiled without optimisation.
//!
//! This crate is internal, and any release may change it. Use the crate `schism-live` instead.

#![allow(missing_docs, reason = "most public items are only for `schism-programs`")]

use schism_report::explain::printable;

pub mod disturbances;
pub mod faults;
pub mod images;
pub mod own_operations;
pub mod search_path;
pub mod sources;
pub mod system;
pub mod template;
pub mod tools;
