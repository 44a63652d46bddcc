//! The standard library and small stores in recorded folders.
#![cfg(recording)]

mod calls;
mod environment;
mod faults;
mod power_loss;
mod random_calls;
mod recorded;
mod store_checks;
mod stores;
