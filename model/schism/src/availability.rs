//! The claim that a system serves while some of its nodes are away, and its text.

pub use schism_core::availability::{Adversity, Availability, Guarantee};
