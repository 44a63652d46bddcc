//! Gauges: named numbers that nodes report about themselves, such as the length of a queue.
//!
//! A node reports one with [`Io::gauge`](crate::Io::gauge). Its value holds until the next report,
//! or until the node goes down.

#[doc(hidden)]
pub use schism_core::gauge::*;
pub use schism_core::gauge::{CLUSTER, GaugeLog, GaugeRecord};
