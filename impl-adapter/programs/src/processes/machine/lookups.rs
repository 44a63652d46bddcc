//! Makes the name lookups of a node fail or take long. Each active fault is a file, which the library in
//! the program reads at each lookup; see `preload/lookups.rs`.

use schism_core::fault::HostFault;
use std::ffi::OsString;
use std::fs;
use std::io::Result;
use std::path::PathBuf;

/// The faults of one node's lookups.
pub(super) struct NodeLookups {
    /// The path of all files, without an extension.
    base: PathBuf,
    /// The steps that began a fault.
    steps: Vec<usize>,
}

impl NodeLookups {
    pub(super) const fn new(base: PathBuf) -> NodeLookups {
        NodeLookups { base, steps: Vec::new() }
    }

    /// The variable that makes a program read the files.
    pub(super) fn variable(&self) -> (&'static str, OsString) {
        ("SCHISM_LOOKUPS", self.base.clone().into())
    }

    pub(super) fn begin(&mut self, step: usize, fault: HostFault, argument: u64) -> Result<()> {
        self.steps.push(step);
        fs::write(self.base.with_extension(fault.name()), format!("{step} {argument}"))
    }

    pub(super) fn end(&self, fault: HostFault) {
        // Ignore errors: the fault may not be active.
        let _ = fs::remove_file(self.base.with_extension(fault.name()));
    }

    /// Forgets all steps, and returns those whose faults no lookup has met.
    pub(super) fn take_unmet_steps(&mut self) -> Vec<usize> {
        let is_unmet = |step: &usize| !self.base.with_extension(format!("hit-{step}")).exists();
        self.steps.drain(..).filter(is_unmet).collect()
    }
}
