//! Warnings: behaviour of a node that breaks no property, but is usually a bug.
//!
//! A pass lists the warnings of its runs. Like a lint, each kind can be allowed or denied with
//! [`Check::warning`](crate::check::Check::warning). A denied warning is a failure.

#[doc(hidden)]
pub use schism_core::warning::*;
pub use schism_core::warning::{Warning, WarningKind, WarningLevel};
