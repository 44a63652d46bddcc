//! Turns an unchanged program into a function from events to effects, by simulating its kernel.
//!
//! A [`Machine`] is one life of one node, in processes of its own. It takes an [`Input`] and the time,
//! runs the program's threads until all of them wait, and returns their [`Output`]s. It knows nothing of
//! other machines: the caller carries the packets, and may lose, repeat and reorder them.
//!
//! The interface is only for the crates of Schism.

mod code;
mod debug_options;
#[cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu"
))]
mod linux;
#[cfg(not(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu"
)))]
#[path = "unsupported.rs"]
mod linux;
mod packet;
mod ports;
mod protocol;
pub mod sampling;
mod stack;
pub mod survey;
mod survivors;
mod volume;

pub use code::{
    FileId, FilePlaces, Function, NeededLibraries, PreemptionRules, ProbedFile, Residue, Stall,
    StallPoints, Stalls, kind_of_line, point_digest,
};
pub use debug_options::DebugOptions;
pub use linux::{
    IS_SUPPORTED, Machine, Probes, ProgramCode, Recording, adopt_used_files, count_exhaustions,
    describe_used_files, find_difference, guest, setup_files, used_files, with_cold_starts,
};

pub use packet::{Header, Packet, SegmentKind};
pub use ports::{PORT_OWNERS, server_ports};
pub use protocol::{
    AimedDiskFault, Boot, BootNetwork, Circumstances, Clocks, Command, Conditions, DiskFaults,
    Ending, EndlessLoop, ErrorExit, Feature, FileEffect, FileView, Hits, Input, Job, JobExit,
    JobId, JobKind, Limits, Nanoseconds, Output, OutputKind, PastLives, ProcessRole, SeenFileCall,
    SnapshotUse, StandardStreams, Step, Stream, Usage,
};
pub use stack::{Crash, Frame, Stack, crash_signal_name, describe_frames, own_functions};
pub use survivors::Survivors;
pub use volume::VolumeChange;

/// The file to which programs write their assertions, if the machine has a [`Boot::sdk_library`].
pub const ASSERTION_FILE: &str = "/schism/tmp/sdk.jsonl";

/// The program that takes a number of seconds, and makes an [`Output::StopFaults`].
pub const STOP_FAULTS_PROGRAM: &str = "/usr/lib/schism/stop-faults";

/// The file to which programs append their facts; see [`Output::Facts`].
pub const FACT_FILE: &str = "/schism/tmp/facts.jsonl";

/// The variable that says how a program and its descendants start Python and Node. With `warm`, they continue from an
/// image of an earlier start. With `rehearsal`, they only make that image. The kernel removes the variable.
pub const START_VARIABLE: &str = "SCHISM_START";
