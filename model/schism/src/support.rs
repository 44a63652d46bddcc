//! Helpers that know nothing of nodes or schedules.

#[doc(hidden)]
pub mod campaign;
mod cancellation;
#[doc(hidden)]
pub mod quote;
#[doc(hidden)]
pub mod secrets;
mod shard;
mod speculation;
mod watchdog;
