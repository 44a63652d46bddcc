//! Turns a trace into a verdict and into measurements.

#[doc(hidden)]
pub mod experiment;
pub mod judge;
#[doc(hidden)]
pub mod measurements;
#[doc(hidden)]
pub mod reference;
