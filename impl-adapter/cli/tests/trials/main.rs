//! Resilience trials of services and clients within the test's process. A trial counts the open files
//! of the whole process, so these tests have their own binary and run one at a time.

use std::sync::{Mutex, PoisonError};

mod broken_services;
mod live_service;
mod tested_client;

/// Runs a test while no other one has a runtime or sockets.
fn run_alone(test: impl Future<Output = ()>) {
    static RUNNING: Mutex<()> = Mutex::new(());
    let _running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime should start").block_on(test);
}
