//! Turns a trace into a verdict and into measurements.

#[doc(hidden)]
pub mod experiment;
pub(crate) mod growth;
pub mod judge;
#[doc(hidden)]
pub mod measurements;
#[doc(hidden)]
pub mod reference;
