//! Stands in for the kernel on other platforms, where no machine starts.

use crate::{Boot, Clocks, Command, Function, Input, Nanoseconds, ProbedFile, StallPoints, Step};
use std::collections::BTreeSet;

/// Whether machines can run on this platform.
pub const IS_SUPPORTED: bool = false;

/// One life of a node.
#[non_exhaustive]
pub struct Machine;

/// The events of a machine.
#[non_exhaustive]
pub struct Recording;

impl Recording {
    /// The number of events.
    #[must_use]
    pub fn count_events(&self) -> usize {
        0
    }

    /// Finds no program.
    pub fn open(&self, _: &mut crate::DebugOptions<'_>) -> Result<bool, String> {
        Ok(false)
    }
}

/// Calls `run`.
pub fn with_cold_starts(run: &mut dyn FnMut()) {
    run();
}

impl Machine {
    /// Keeps the events for a debugger.
    pub fn start_recording(&mut self) -> Recording {
        Recording
    }
    /// Fails with the platforms that are supported.
    pub fn start(_: &Boot, _: impl Fn() + Copy + Send + Sync + 'static) -> Result<Machine, String> {
        Err("the simulated kernel needs Linux on x86-64 or arm64 with glibc".to_owned())
    }

    /// Fails with the platforms that are supported.
    pub fn start_command(_: &Boot, _: &Command) -> Result<Machine, String> {
        Err("the simulated kernel needs Linux on x86-64 or arm64 with glibc".to_owned())
    }

    /// Takes a snapshot.
    pub fn mark(&mut self) {}

    /// Takes a snapshot for the next run.
    pub fn expect_branch(&mut self) {}

    /// Replaces the seed.
    pub fn reseed(&mut self, _: u64) {}

    /// The probes that were reached.
    pub fn take_reached(&mut self) -> Vec<u32> {
        Vec::new()
    }

    /// Handles one event.
    pub fn step(&mut self, _: Clocks, _: &[Input]) -> Step {
        Step::default()
    }

    /// Lets the next event run ahead.
    pub fn run_ahead(&mut self, _: Nanoseconds) {}

    /// Handles several events.
    pub fn run_until(&mut self, _: Clocks, _: &[Input], _: Nanoseconds) -> Step {
        Step::default()
    }
}

/// The machine code of an executable.
#[non_exhaustive]
#[derive(Default)]
pub struct ProgramCode {
    /// Its functions.
    pub functions: Vec<Function>,
}

/// A copy of that code with breakpoints.
#[non_exhaustive]
pub struct Probes {
    /// Describes it.
    pub file: ProbedFile,
}

impl ProgramCode {
    /// Reads no file.
    #[must_use]
    pub fn needed_libraries(_: &std::path::Path) -> Option<crate::NeededLibraries> {
        None
    }

    /// Adds no file.
    pub fn add(&mut self, _: &std::path::Path) -> Option<std::ops::Range<usize>> {
        None
    }

    /// The function of a place.
    #[must_use]
    pub fn locate(&self, _: u32) -> Option<(usize, u32)> {
        None
    }

    /// Whether an instruction begins at a place.
    #[must_use]
    pub fn is_instruction(&self, _: u32) -> bool {
        false
    }

    /// The places at which a function is preempted.
    #[must_use]
    pub fn preemption_places(&self, _: &Function) -> BTreeSet<u32> {
        BTreeSet::new()
    }

    /// The basic blocks of a function.
    #[must_use]
    pub fn blocks(&self, _: &Function) -> BTreeSet<u32> {
        BTreeSet::new()
    }

    /// The atomic instructions of a function.
    #[must_use]
    pub fn locks(&self, _: &Function) -> Vec<u32> {
        Vec::new()
    }

    /// Describes stalls.
    #[must_use]
    pub fn stall_points(&self, _: &[u32]) -> StallPoints {
        StallPoints::None
    }

    /// Creates a copy.
    #[must_use]
    pub fn probe(&self, _: &[u32]) -> Option<Probes> {
        None
    }

    /// Removes breakpoints from it.
    pub fn remove_probes(&self, _: &Probes, _: &[u32]) {}
}

/// Compares the machines of two runs.
pub fn find_difference(_: &dyn Fn()) -> Option<String> {
    None
}

/// Always 0.
#[must_use]
pub fn count_exhaustions() -> u64 {
    0
}

/// Lists no files.
#[must_use]
pub fn used_files() -> Vec<(std::path::PathBuf, bool)> {
    Vec::new()
}

/// Lists no files.
#[must_use]
pub fn setup_files() -> std::collections::BTreeSet<std::path::PathBuf> {
    std::collections::BTreeSet::new()
}

/// Describes no files.
#[must_use]
pub fn describe_used_files() -> Vec<u8> {
    Vec::new()
}

/// Accepts no description.
#[must_use]
pub fn adopt_used_files(_: &[u8]) -> bool {
    false
}

/// No thread has a stack here.
pub(crate) fn name_calls(_: &[crate::stack::Call]) -> Vec<crate::Frame> {
    Vec::new()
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
    pub fn report_failures(_: fn(&std::panic::PanicHookInfo<'_>), _: fn()) {}
}
