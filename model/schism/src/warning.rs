//! Warnings: behaviour of a node that breaks no property, but may show a bug.
//!
//! A warning that shows a bug is a failure. A pass lists those that a correct system can have too. Like a lint, each
//! kind can get another level with [`Check::warning`](crate::check::Check::warning).

pub use schism_core::warning::{WarningKind, WarningLevel};
