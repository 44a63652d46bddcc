//! Runs machines on the real computer: their processes, their pipes to the test, and their snapshots.

pub(super) mod affinity;
pub(super) mod computer;
pub(super) mod freeze;
pub mod guest;
pub(super) mod instance;
pub(super) mod lives;
pub(super) mod machine;
pub(super) mod panics;
pub(super) mod used_files;
pub(super) mod warm_starts;
