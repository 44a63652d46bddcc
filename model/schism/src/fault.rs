//! Faults that a schedule can inject, and the claim: the faults that a system says it survives.
//!
//! A [`Nemesis`] is the claim, and a [`FaultKind`] is one of its parts. A fault that the claim
//! does not name, or that exceeds its limits, has no effect and is noted in the trace. So neither
//! the shrinker nor a person who edits a schedule can turn a real bug into a run in which every
//! node is lost.

pub use schism_core::fault::{FaultKind, Hazard, Nemesis};
