//! Stands in for the kernel on other platforms, where no machine starts.

use crate::{Boot, Clocks, Command, Input, Nanoseconds, Step};

/// Whether machines can run on this platform.
pub const IS_SUPPORTED: bool = false;

/// One life of a node.
#[non_exhaustive]
pub struct Machine;

impl Machine {
    /// Fails with the platforms that are supported.
    pub fn start(_: &Boot, _: impl Fn() + Copy + Send + Sync + 'static) -> Result<Machine, String> {
        Err("schism-tokio cannot run here: it needs Linux on x86-64 with glibc".to_owned())
    }

    /// Fails with the platforms that are supported.
    pub fn start_command(_: &Boot, _: &Command) -> Result<Machine, String> {
        Err("the simulated kernel needs Linux on x86-64 with glibc".to_owned())
    }

    /// Takes a snapshot.
    pub fn mark(&mut self) {}

    /// Replaces the seed.
    pub fn reseed(&mut self, _: u64) {}

    /// Handles one event.
    pub fn step(&mut self, _: Clocks, _: &[Input]) -> Step {
        Step::default()
    }

    /// Handles several events.
    pub fn run_until(&mut self, _: Clocks, _: &[Input], _: Nanoseconds) -> Step {
        Step::default()
    }
}

/// Compares the machines of two runs.
pub fn find_difference(_: &dyn Fn()) -> Option<String> {
    None
}

/// Functions for code in a machine. Nothing calls them here.
pub mod guest {
    /// Adds an output.
    pub fn emit(_: &crate::Output) {}

    /// Adds a message.
    pub fn send(_: &[u8]) {}

    /// Waits for a message.
    #[must_use]
    pub fn receive() -> Vec<u8> {
        Vec::new()
    }

    /// Waits for the end of an event.
    pub fn wait_until_idle() {}

    /// Marks a thread of the test.
    pub fn spare_thread() {}

    /// Stops for a debugger.
    pub fn show_panic() {}

    /// Sets the functions that report failures.
    pub fn report_failures(_: fn(&std::panic::PanicHookInfo<'_>), _: fn(), _: fn()) {}
}
