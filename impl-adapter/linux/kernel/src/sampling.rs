//! Tells a thread where its machines spend their CPU time, and lets it cancel them, even in the middle of an event.
//! Samples change no run.

use crate::Stack;
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::ops::ControlFlow;
use std::sync::OnceLock;
use std::time::Duration;

/// The place of a program after its machine has used [`Sample::INTERVAL`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sample {
    /// The name of the node. The machine of the clients has none.
    pub node: Option<String>,
    /// The name of the running thread.
    pub thread: String,
    /// Its calls.
    pub stack: Stack,
}

impl Sample {
    /// The CPU time in user mode between two samples of a machine.
    pub const INTERVAL: Duration = Duration::from_millis(500);
}

/// Takes a sample. After `Break`, its machine [gives up](crate::Ending::GaveUp).
pub type Sampler = fn(Sample) -> ControlFlow<()>;

thread_local! {
    pub(crate) static SAMPLER: Cell<Option<Sampler>> = const { Cell::new(None) };
}

pub(crate) static IS_CANCELLED: OnceLock<fn() -> bool> = OnceLock::new();

/// Lets each machine with a [family](crate::SnapshotUse::family) call this function after each [`Sample::INTERVAL`], and give
/// up if it returns true. The machine keeps its snapshots. Only the first function counts.
pub fn cancel_machines_if(is_cancelled: fn() -> bool) {
    IS_CANCELLED.get_or_init(|| is_cancelled);
}

/// Calls `run`, and passes on the samples of the machines that this thread uses meanwhile.
pub fn with_sampler(sampler: Sampler, run: &mut dyn FnMut()) {
    let before = SAMPLER.replace(Some(sampler));
    run();
    SAMPLER.set(before);
}
