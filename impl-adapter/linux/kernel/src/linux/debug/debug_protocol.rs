//! The values that the kernel of a debugged machine (`debugger.rs`) and its replay (`replay.rs`) exchange.
//!
//! The kernel numbers the *points* at which control passes between a thread and itself. These numbers are equal in each
//! replay, so they can name a moment without a counter of instructions.

use crate::linux::arch::gdb::RegisterWords;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PointKind {
    /// The thread is about to run its own code.
    Code,
    /// The kernel is about to handle the system call with this number.
    Call(u16),
    /// The process is about to exit with this status.
    Exit(u8),
    /// An instruction has caused this signal, whose handler is about to run.
    Fault(u8),
    /// This signal is about to end the process.
    Signal(u8),
    /// A thread of a Rust test has panicked.
    Panic,
    /// An event has ended, so no thread runs.
    Idle,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Point {
    pub kind: PointKind,
    /// Both are 0 for [`PointKind::Idle`].
    pub process: i32,
    pub thread: i32,
}

/// An entry in the log of a machine whose [`Traps`] name no process.
#[derive(Serialize, Deserialize)]
pub(crate) enum LogEntry {
    Point(Point),
    /// The next point is the first one of a process after its `fork` or `exec`.
    Started {
        process: i32,
        name: String,
        command: String,
        is_tool: bool,
    },
    Ended(i32),
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Watch {
    pub address: u64,
    pub length: u64,
    pub on_read: bool,
    pub on_write: bool,
}

/// The conditions at which the machine stops next.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Traps {
    /// The debugged process. Without one, the kernel only logs its points.
    pub process: Option<i32>,
    /// The number of a point.
    pub point: Option<usize>,
    pub breakpoints: BTreeSet<u64>,
    pub watches: Vec<Watch>,
    /// A thread, which stops after this number of instructions or at its next point.
    pub steps: Option<(i32, u64)>,
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StopCause {
    #[default]
    Point,
    /// The thread has reached a breakpoint, or has run its steps.
    Instruction,
    /// The next instruction may access these ranges. It stops again as long as one of them is watched.
    Access(Vec<Watch>),
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub cause: StopCause,
    /// The number of the last point.
    pub point: usize,
    /// That point, if the machine has stopped right there.
    pub reached: Option<Point>,
    /// The address of the next instruction, if a thread of the debugged process has just arrived there.
    pub address: Option<u64>,
    /// The number of instructions that the thread of [`Traps::steps`] has run.
    pub steps: u64,
    /// A range that the kernel or another process has changed since the point before.
    pub changed: Option<Watch>,
}

/// A request to a machine that has stopped. Each has its own type of response.
#[derive(Serialize, Deserialize)]
pub(crate) enum Query {
    /// Has no response.
    Resume(Traps),
    /// Returns a [`ProcessState`].
    Describe,
    /// Returns this number of bytes from an address, up to the first page that is not readable.
    Read(u64, usize),
    /// Returns whether it has succeeded, as the following ones do.
    Write(u64, Vec<u8>),
    SetRegisters(Box<ThreadState>),
    /// Runs a thread alone up to one of these addresses, for a function call of the debugger.
    Call(i32, BTreeSet<u64>),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ThreadState {
    pub id: i32,
    pub name: String,
    pub registers: RegisterWords,
    pub thread_pointer: u64,
    /// See [`Context::vectors`](schism_linux_trap::Context::vectors).
    #[serde(with = "serde_bytes")]
    pub vectors: Vec<u8>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MappedFile {
    /// The path that the program sees.
    pub path: PathBuf,
    pub real_path: PathBuf,
    /// Whether it belongs to the node's disk or its image, so that other tools need a copy.
    pub is_private: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Mapping {
    pub addresses: Range<u64>,
    pub protection: i32,
    pub is_shared: bool,
    pub is_anonymous: bool,
    /// Set for the executable and the libraries, unless they were removed.
    pub file: Option<MappedFile>,
    pub offset: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ProcessState {
    /// The id of the real process that holds the memory.
    pub host: i32,
    pub auxiliary_vector: Vec<u8>,
    pub threads: Vec<ThreadState>,
    pub mappings: Vec<Mapping>,
}
