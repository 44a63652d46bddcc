//! Helpers that know nothing of nodes or schedules.

#[doc(hidden)]
pub mod campaign;
mod cancellation;
#[doc(hidden)]
pub mod quote;
mod shard;
mod speculation;
mod watchdog;
