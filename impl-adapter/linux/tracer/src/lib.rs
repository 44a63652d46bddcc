//! Records what a program does to a folder at the system call, so that its disk can fail and lose power.
//!
//! [`TracedFolder::spawn`] starts the program with a seccomp filter, which stops it at the calls that
//! change or sync files. A thread of this process follows those calls with `ptrace`. That needs no
//! privileges and loads nothing into the program, which may be static, written in Go, or start others.
//!
//! It works on Linux 5.3 or newer, on x86-64 and AArch64. Elsewhere, [`TracedFolder::new`] fails.
//!
//! A program that catches its own calls passes them to the same decoder and record through the module
//! `local`, which exists on 64-bit Linux.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::Path;
use std::time::Duration;

#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
mod linux;
#[cfg(not(all(target_os = "linux", target_pointer_width = "64")))]
#[path = "unsupported.rs"]
mod linux;

mod memory_folder;

#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
pub use linux::local;
pub use linux::{TracedFolder, TracedProgram};
pub use memory_folder::MemoryFolder;
use schism_files_core::CallError;

/// Selects files by their paths, which are relative to the folder.
pub type FileFilter = Box<dyn Fn(&Path) -> bool + Send + Sync + UnwindSafe + RefUnwindSafe>;

/// A fault that the calls of a program meet in its folder. All percentages are from 0 to 100.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum CallFault {
    /// One write fails with `EIO`. Before that, a short write stores this percentage of its data.
    FailWrite(u8),
    /// One write stores this percentage of its data and fails with `EIO`, without moving the position.
    AbortWrite(u8),
    /// One sync fails with `EIO`, after this percentage of the unsynced data became durable.
    FailSync(u8),
    /// Writes and new names fail with `ENOSPC`. Before that, a short write stores this percentage.
    Full(u8),
    /// The files may grow to this number of bytes in all. Calls that need more fail with `ENOSPC`.
    Capacity(u64),
    /// Each sync takes this much longer.
    Slow(Duration),
    /// Syncs succeed and make nothing durable.
    Lies,
    /// The second half of one write becomes zeros, without an error.
    Tear,
    /// One write lands halfway between the start of the file and its position, without an error.
    Misdirect,
    /// This percentage of the calls that can have the error fail, evenly spread from the first on.
    Error(CallError, u8),
}

/// Damage to stored data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Damage {
    /// Flips this bit, counted through the written pages of all files. It wraps around.
    FlipBit(u64),
    /// Truncates the nth file that has data to nothing. Files count from 0, oldest first, and wrap around.
    EmptyFile(usize),
    /// Restores the files from the last start. No program may run.
    Revert,
}

/// The result of cutting the power.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PowerLoss {
    /// For each path that lost a change, the call that was never synced. The latest call is first.
    Lost(Vec<String>),
    /// The record is incomplete for this reason. The files were left as they are.
    Inconclusive(String),
}
