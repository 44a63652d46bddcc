//! The part of a [`Trace`](crate::Trace) that properties may see: what clients observed, what nodes reported, and
//! how the run ended. Properties cannot look at the network or at disks.

pub use schism_recording::observation::Observation;
