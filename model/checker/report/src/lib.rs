//! Explains a result, as text and as a page.
//!
//! This crate is internal, and any release may change it. Use the crate `schism` instead.

#![allow(missing_docs, reason = "most public items are only for the other crates of Schism")]

pub mod diagram;
pub mod erased;
pub mod explain;
pub mod html_report;
