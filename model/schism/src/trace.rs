//! The record of one run: what clients requested, what nodes reported, and how the run ended.
//! Properties and reports are computed from it.
//!
//! A fast run records only what properties need: the history, the facts, the views and the result
//! of each step. When a schedule fails, it is run again and fully recorded, with every event and
//! its cause. Both runs have the same digest.

pub use schism_recording::trace::{End, EventKind, Recording, Trace};
