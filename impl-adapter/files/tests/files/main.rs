//! The standard library and small stores in recorded folders.
#![cfg(recording)]

mod calls;
mod environment;
mod faults;
mod file_systems;
mod power_loss;
mod random_calls;
mod recorded;
#[path = "../../../../tests/released/release_22b530b/files.rs"]
mod released;
mod store_checks;
mod stores;
