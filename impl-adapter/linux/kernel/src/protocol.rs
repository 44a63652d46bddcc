//! The values that a test and the kernel of a node exchange.

use crate::{Packet, ProbedFile, Stalls, Survivors};
use schism_linux_types::{Alias, Container, JobRoot, SharedUse};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;

/// The directory for the sockets, locks and process ids of daemons. Linux keeps it in memory.
pub(crate) const RUN: &str = "/run";

/// A duration, or a time since the start of the run on a node's monotonic clock.
pub type Nanoseconds = u64;

/// The names and addresses that a machine knows.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct BootNetwork {
    /// The names that resolve, each with its node. A name can have several.
    pub names: Vec<(String, u8)>,
    /// The further addresses of containers.
    pub addresses: schism_linux_types::Addresses,
    /// The machine's own name, if it is not `n` with its number.
    pub host_name: Option<String>,
    /// Whether 127.0.0.1 leads to all machines, each of which has [its own ports](crate::server_ports).
    pub shares_loopback: bool,
}

/// The state that a node's machine keeps from one life to the next.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct PastLives {
    /// How often its machine has booted again.
    pub reboots: u32,
    /// The time of the last reboot.
    pub rebooted_at: Option<Nanoseconds>,
    /// The result of [`Input::End`] in its last life.
    pub survivors: Survivors,
}

/// How the standard streams of the first program reach the test.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct StandardStreams {
    /// Whether the standard streams use [`Output::Printed`] and [`Output::NeedsInput`]. Otherwise their
    /// lines are logged, and the input is empty.
    pub has_raw_streams: bool,
    /// Whether standard input is a pipe that [`Input::Read`] fills unasked, so that programs can poll it.
    pub has_piped_input: bool,
}

/// The work that a machine may share with others.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct SnapshotUse {
    /// Whether the machine may start from a snapshot, and leave one; see [`Machine::mark`](crate::Machine::mark).
    pub keeps_snapshot: bool,
    /// Whether it may also skip the events after its mark that an earlier life has had.
    #[serde(skip)]
    pub shares_events: bool,
    /// Machines with the same number can use the snapshot of a setup on any thread. Real files must not change between
    /// their starts.
    pub family: Option<u64>,
}

/// The places at which programs see other files than the real machine has.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct FileView {
    /// Real folders that get fixed paths.
    pub aliases: Vec<Alias>,
    /// The sources of the mounts whose changes reach other containers. These are not on the node's disk.
    pub shared_sources: BTreeSet<String>,
    /// Folders such as `/tmp`, in which new files belong to this machine. The real ones stay readable.
    pub private_folders: Vec<PathBuf>,
    /// Whether programs may change real files outside of the folders of the operating system. Only their own machine
    /// sees the changes.
    pub has_overlay: bool,
}

/// The parameters of one life of a node.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Boot {
    /// The number of the node, from 1.
    pub node: u8,
    /// The number of its earlier lives.
    pub life: u32,
    /// The state that its earlier lives have left.
    pub past: PastLives,
    /// The kernel's version, as `KernelVersion::to_byte` encodes it. By default the latest.
    pub version: Option<u8>,
    /// Its view of the real files.
    pub view: FileView,
    /// The container of the node, whose files are on its disk.
    pub container: Option<Container>,
    /// Decides random numbers and the order of threads.
    pub seed: u64,
    /// Its names and addresses.
    pub network: BootNetwork,
    /// Replaces [`START_DATE`](schism_linux_types::START_DATE).
    pub date: Option<u64>,
    /// The library that Antithesis's SDKs load. With it, programs can make [`Output::Reported`].
    #[serde(with = "serde_bytes")]
    pub sdk_library: Option<Vec<u8>>,
    /// The environment variables.
    pub environment: Vec<(String, String)>,
    /// The real folder for the node's files. The machine chooses it.
    #[serde(skip)]
    pub folder: PathBuf,
    /// The encoded operations that create the files with which the node starts, in blocks of whole operations. Starts
    /// share their equal blocks, so those travel apart from the other fields.
    #[serde(skip)]
    pub files: Vec<Cow<'static, [u8]>>,
    /// The signal that asks a server outside of a container to end, if it is not `SIGTERM`.
    pub stop_signal: Option<i32>,
    /// The limits for programs that never wait.
    pub limits: Limits,
    /// Whether a thread that only polls or spins may exceed [`Limits::busy`]. A survey then reports it.
    pub tolerates_busy_loops: bool,
    /// The kind of its standard streams.
    pub streams: StandardStreams,
    /// Whether each system call is logged.
    pub logs_calls: bool,
    /// Its use of snapshots.
    pub snapshots: SnapshotUse,
    /// The program whose code reports the places that it reaches.
    pub probes: Option<ProbedFile>,
}

impl Boot {
    /// The value of [`FileView::private_folders`] for an ordinary host. Packages create their directories in `/run` at
    /// each boot, so a machine has those of this computer.
    #[must_use]
    pub fn usual_private_folders() -> Vec<PathBuf> {
        let mut folders = vec![PathBuf::from("/tmp"), PathBuf::from("/var/tmp")];
        let entries = std::fs::read_dir(RUN).into_iter().flatten().flatten();
        let directories = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()));
        let mut paths = BTreeSet::from_iter(directories.map(|entry| entry.path()));
        paths.insert(PathBuf::from(RUN).join("lock"));
        folders.extend(paths.into_iter().chain([RUN.into()]));
        folders
    }

    #[cfg(all(
        target_os = "linux",
        any(target_arch = "x86_64", target_arch = "aarch64"),
        target_env = "gnu"
    ))]
    pub(crate) fn has(&self, behaviour: schism_base::kernel_version::KernelBehaviour) -> bool {
        self.version
            .map(schism_base::kernel_version::KernelVersion::from_byte)
            .unwrap_or_default()
            .has(behaviour)
    }
}

/// The first program of a machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// The program, which is looked up in the `PATH` of [`Boot::environment`], and its arguments.
    /// If there are none, the machine waits for [`Input::Spawn`].
    pub arguments: Vec<OsString>,
    /// The absolute path of the working directory, as the program sees it.
    pub directory: PathBuf,
}

/// The number that the test gives a [`Job`].
pub type JobId = u32;

/// A program that starts in [`FOLDER`](schism_linux_types::FOLDER) or in a container, with all processes that come from it. Its end
/// is not that of the machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Job {
    /// It must differ from those of the other jobs of this life.
    pub id: JobId,
    /// Its purpose.
    pub kind: JobKind,
    /// Its container.
    pub root: JobRoot,
    /// As in [`Command::arguments`]. A container needs no program `env` for variables before the program.
    pub arguments: Vec<String>,
    /// All of its standard input.
    #[serde(with = "serde_bytes")]
    pub input: Vec<u8>,
}

/// The purpose of a [`Job`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum JobKind {
    /// The program of the node. It gets [`Input::Terminate`] first.
    Server,
    /// A program that runs beside it.
    Sidecar,
    /// A command of the test. [`Conditions`] spare it, and it prints [`Output::ToolPrinted`].
    Tool,
    /// A test of the user. It prints like a tool, and this seed alone decides its random numbers.
    Test(u64),
}

/// The end of a job's first process, or of another one whose parent had ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JobExit {
    /// The job.
    pub job: JobId,
    /// How the process ended.
    pub ending: Ending,
    /// Whether it was the first process of the job.
    pub is_first: bool,
    /// Whether the job has no process left.
    pub is_last: bool,
    /// The ports at which the machine still listens for connections.
    pub open_ports: Vec<u16>,
}

/// The limits after which the kernel [gives up](Ending::GaveUp).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Limits {
    /// The real CPU time for which a thread may compute without a call.
    pub computing: Nanoseconds,
    /// The virtual time for which threads may poll or spin without waiting.
    pub busy: Nanoseconds,
    /// The bytes of private data that a process may touch before it is killed.
    pub memory: u64,
}

/// The size of the machine's memory, as programs are told.
pub(crate) const MEMORY_SIZE: u64 = 8 << 30;

/// A loop without calls in which a thread has reached [`Limits::computing`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EndlessLoop {
    /// Identifies the call before it.
    pub(crate) origin: [u64; 2],
    pub(crate) limit: Nanoseconds,
    /// The address of an instruction in it, and the bytes there.
    pub(crate) place: u64,
    pub(crate) code: [u8; 8],
}

impl Default for Limits {
    /// The second limit is shorter than a run without steps.
    fn default() -> Limits {
        Limits { computing: 3_000_000_000, busy: 450_000_000, memory: MEMORY_SIZE }
    }
}

/// A standard stream for output.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Stream {
    /// Standard output.
    Output,
    /// Standard error.
    Error,
}

/// The clocks of a node at an event.
#[derive(Clone, Copy, Default, Debug, Serialize, Deserialize)]
pub struct Clocks {
    /// The monotonic clock.
    pub now: Nanoseconds,
    /// How far the wall clock has jumped ahead.
    pub jumped: Nanoseconds,
}

/// Something that reaches a machine from outside.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Input {
    /// A packet from another node.
    Packet(Packet),
    /// The process of another node has ended, which closes its connections.
    PeerExited {
        /// The other node.
        node: u8,
        /// The life that ended.
        life: u32,
        /// The packets for this node with which its machine has answered [`Input::End`]. The other
        /// connections are reset.
        remains: Vec<Packet>,
    },
    /// Ends the machine, even if its program has ended already. The outputs are one packet for each
    /// connection that Linux would close in order, with the data that its peer has not acknowledged,
    /// and [`Output::Survivors`].
    End {
        /// Later writes count as not made. A crash can fall between the effects of an event.
        written_before: Nanoseconds,
    },
    /// A message for [`guest::receive`](crate::guest::receive).
    Message(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Faults for the file layer.
    Files(DiskFaults),
    /// The changes to shared volumes that this life has not seen, in order.
    Volume(Vec<crate::VolumeChange>),
    /// Replaces the stalls of all processes but tools.
    Stalls(Stalls),
    /// New conditions.
    Conditions(Conditions),
    /// Resets all connections with other nodes; or those with this node, except for the ones of tools.
    ResetConnections(Option<u8>),
    /// Asks for [`Output::Survey`]. It must be the only input, and is no event: no time passes, and no thread runs.
    Survey(crate::survey::SurveyScope),
    /// Lets no thread run in this event, and asks for no next one. It must come before the other inputs.
    DeferThreads,
    /// Sends the delayed acknowledgements of TCP now, because no timer fires while the node is paused.
    Acknowledge,
    /// Ends the calls that fail with `EINTR` after `SIGSTOP` and `SIGCONT`.
    InterruptByStop,
    /// Asks for [`Output::Usage`].
    Measure,
    /// The signal `SIGTERM` or the stop signal of the node, for the first process. Those that a server or its sidecar leaves get it later.
    Terminate,
    /// Starts a job.
    Spawn(Job),
    /// Kills all processes of a job.
    Kill(JobId),
    /// The next bytes of standard input, or none at its end.
    Read(#[serde(with = "serde_bytes")] Vec<u8>),
}

/// Something that a program can ask for, and that the kernel hides.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Feature {
    /// A description, such as `io_uring`.
    Named(String),
    /// An address and port outside of the nodes.
    OutsideAddress(String),
    /// The name of a host outside of the nodes.
    OutsideHost(String),
}

impl Feature {
    /// The address or name, if this is a host outside of the nodes.
    #[must_use]
    pub fn outside_host(&self) -> Option<&str> {
        match self {
            Feature::Named(_) => None,
            Feature::OutsideAddress(host) | Feature::OutsideHost(host) => Some(host),
        }
    }
}

impl std::fmt::Display for Feature {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Feature::Named(text) => f.write_str(text),
            Feature::OutsideAddress(peer) => write!(f, "the address {peer} outside of the nodes"),
            Feature::OutsideHost(name) => write!(f, "the host `{name}` outside of the nodes"),
        }
    }
}

/// An effect of a machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Output {
    /// A packet for another node.
    Packet(Packet),
    /// A line of standard output or standard error, or a remark of the kernel.
    Log(String),
    /// Bytes that a program has written to a raw stream.
    Printed(Stream, #[serde(with = "serde_bytes")] Vec<u8>),
    /// Bytes that a [tool](JobKind::Tool) or a test has written to a standard stream.
    ToolPrinted(JobId, Stream, #[serde(with = "serde_bytes")] Vec<u8>),
    /// Bytes that a process has passed to the [`Boot::sdk_library`], or has written to
    /// [`ASSERTION_FILE`](crate::ASSERTION_FILE).
    Reported {
        /// The id of the process.
        process: i32,
        /// The job from which it comes.
        job: Option<JobId>,
        /// A message, a part of one, or several.
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
    },
    /// Bytes that a process has written to [`FACT_FILE`](crate::FACT_FILE); none if it has only opened it.
    Facts(#[serde(with = "serde_bytes")] Vec<u8>),
    /// A program asks for a quiet period of this length.
    StopFaults(std::time::Duration),
    /// A process of a job has ended.
    Exited(JobExit),
    /// A process of the node has crashed. Tools and tests do not count.
    Crashed(Box<crate::Crash>),
    /// A process of the node has ended with an error, but has not crashed.
    ErrorExit(Box<ErrorExit>),
    /// Text that a process of the node has printed to a file or a pipe, or written to the log of a sanitizer.
    Diagnostics(OutputKind, #[serde(with = "serde_bytes")] Vec<u8>),
    /// A program waits for [`Input::Read`].
    NeedsInput,
    /// A message from the test's code in the machine.
    Message(#[serde(with = "serde_bytes")] Vec<u8>),
    /// A record of the file layer.
    File(FileEffect),
    /// The conditions that calls have met in this event.
    Hits(Hits),
    /// A thread has stalled at a point of [`Input::Stalls`].
    Stalled(Box<crate::Stall>),
    /// A preempted thread goes on. Holds the threads that have run meanwhile.
    Resumed(Vec<String>),
    /// The answer to [`Input::Survey`].
    Survey(Box<crate::survey::Survey>),
    /// The answer to [`Input::Measure`].
    Usage(Usage),
    /// The program did something that is not simulated, so the run has no verdict. The text follows
    /// the node's name.
    Unsupported(String),
    /// The program asked for this feature, and got the answer of a Linux without it. Most programs then
    /// do without. One that fails at once is not to blame.
    Hidden(Feature),
    /// A warning of the kernel itself, for the log of the node.
    Warning(String),
    /// A thread has spent [`Limits::busy`] in a loop that changes memory. It goes on very slowly. If it
    /// computes something that the node needs, a failure to answer is no verdict. The text follows the node's name.
    Spins(String),
    /// The kernel gives up at this loop. It could go on if it knew the loop from the start.
    Endless(EndlessLoop),
    /// With [`Boot::logs_calls`]: a program has looked at this real file, which had this size and time.
    RealFile(String, [i64; 3]),
    /// A program reads, locks or claims this temporary file. In real time, it would share that with other nodes.
    UsesTemporary(String),
    /// A test opens a TCP connection.
    TestConnects {
        /// The test.
        job: JobId,
        /// The local port.
        port: u16,
    },
    /// A container has used a folder that others have, too.
    Shared(SharedUse),
    /// A container has changed a shared volume.
    Volume(Box<crate::VolumeChange>),
    /// The state for the next life.
    Survivors(Box<Survivors>),
    /// With [`Boot::logs_calls`]: a system call. Callers of a machine get it as an [`Output::Log`].
    Call {
        /// The time and the thread.
        origin: String,
        /// Its name, its arguments and its result.
        text: String,
    },
    /// A program takes memory or processes without end. Callers of a machine see it only in
    /// [`count_exhaustions`](crate::count_exhaustions).
    Exhaustion,
}

/// The faults that the next calls on files meet. Each `u8` is the percentage of the data that is kept.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DiskFaults {
    /// The next write fails.
    pub write: Option<u8>,
    /// The next sync fails.
    pub sync: Option<u8>,
    /// For each of those two faults, a number that identifies it, and how many calls succeed before it.
    pub spared: [Option<(usize, u32)>; 2],
    /// The disk is full.
    pub full: Option<u8>,
    /// The next write is torn (`true`) or misdirected (`false`).
    pub tears: Option<bool>,
    /// Each sync takes this much longer.
    pub sync_delay: Nanoseconds,
    /// A short transfer, or the failure of another call.
    pub aimed: Option<AimedDiskFault>,
    /// The percentage of changes that fail with `EROFS`, with the step that asks for it.
    pub read_only: Option<(usize, u8)>,
    /// The percentage of the disk's capacity that its files take up when the fault begins, with its step.
    pub used_space: Option<(usize, u8)>,
}

/// An [`AimedFault`](schism_base::disk_call::AimedFault) with its step.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AimedDiskFault {
    /// Identifies it in [`FileEffect::FailedCall`].
    pub step: usize,
    /// An index into [`DiskCall::ALL`](schism_base::disk_call::DiskCall::ALL).
    pub call: u8,
    /// The number of such calls that succeed before it.
    pub spared: u32,
    /// Whether the call succeeds with fewer bytes.
    pub is_short: bool,
}

/// A call that an [`AimedDiskFault`] counts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SeenFileCall {
    /// As in [`AimedDiskFault`].
    pub call: u8,
    /// The name of its file, without directories.
    pub file: String,
    /// Whether it can transfer fewer bytes.
    pub can_be_short: bool,
}

/// Something that happened to the files of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FileEffect {
    /// Encoded operations that no crash of the process separates.
    Operations(#[serde(with = "serde_bytes")] Vec<u8>),
    /// The encoded operations that copy a file of an image to the disk, where it is durable at once.
    Adoption(#[serde(with = "serde_bytes")] Vec<u8>),
    /// A write met a fault.
    FailedWrite,
    /// A write stored only a part of its bytes, and the next one will fail.
    ShortWrite,
    /// The write of the next effect was corrupted.
    CorruptedWrite,
    /// A sync has met a delay.
    SlowSync,
    /// A call has met a fault that names its step.
    FailedCall {
        /// That step.
        step: usize,
        /// The file and the result, for the report.
        text: String,
    },
}

/// The faults of a machine's names, connections and resources.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Conditions {
    /// Whether lookups fail with a temporary error.
    pub lookups_fail: bool,
    /// The time that a lookup takes.
    pub lookup_delay: Nanoseconds,
    /// Whether lookups return the address before the last move.
    pub stale_lookups: bool,
    /// For each node, how often it has moved to a new address. May be empty.
    pub moves: Vec<u32>,
    /// The nodes whose containers do not run, and whose names therefore do not resolve.
    pub stopped: Vec<u8>,
    /// Whether connections from other nodes are refused.
    pub refuses_connections: bool,
    /// Whether connections without `TCP_NODELAY` delay small writes.
    pub has_nagle: bool,
    /// Whether another thread may run after any call.
    pub interleaves_calls: bool,
    /// The limit of [`Usage::descriptors`].
    pub descriptors: Option<u64>,
    /// The limit of [`Usage::memory`].
    pub memory: Option<u64>,
}

/// The evidence that [`Conditions`] have acted.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Hits {
    /// The service looked up a node.
    pub lookup: bool,
    /// It got an old address.
    pub stale_lookup: bool,
    /// A connection was refused.
    pub refusal: bool,
    /// A connection was reset.
    pub reset: bool,
    /// A call got no descriptor or no memory.
    pub limit: bool,
}

/// The resources that a program has.
#[derive(Clone, Copy, Default, Debug, Serialize, Deserialize)]
pub struct Usage {
    /// Number of open files and sockets.
    pub descriptors: u64,
    /// Bytes of private data.
    pub memory: u64,
}

/// How the first process of a machine ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Ending {
    /// It exited with this status.
    Status(i32),
    /// This signal killed it.
    Signal(i32),
    /// The kernel cannot go on. An [`Output::Unsupported`] has the reason.
    GaveUp,
}

impl Ending {
    /// The signals by which programs ask each other to end: `SIGHUP`, `SIGINT`, `SIGQUIT`, `SIGKILL`, `SIGUSR1`,
    /// `SIGUSR2` and `SIGTERM`.
    pub(crate) const REQUESTS: [i32; 7] = [1, 2, 3, 9, 10, 12, 15];

    /// Whether the process has neither succeeded nor obeyed a request to end. Shells and runtimes add 128 to the
    /// number of a signal.
    #[must_use]
    pub fn is_error(self) -> bool {
        match self {
            Ending::Status(0) | Ending::GaveUp => false,
            Ending::Status(status) => !Ending::REQUESTS.contains(&(status - 128)),
            Ending::Signal(signal) => !Ending::REQUESTS.contains(&signal),
        }
    }
}

/// The likely nature of the text of [`Output::Diagnostics`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum OutputKind {
    /// Standard error in a file.
    Errors,
    /// Standard error in a pipe, whose reader may handle an exception; or the standard output of a server.
    Log,
    /// Any other standard output, or a file that is named after its process. It may be data.
    Other,
}

/// The part that a process has in its node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ProcessRole {
    /// The first process of the node's program.
    Main,
    /// It is a copy of its parent, has no parent, runs in the background, listens for connections, or has run for long.
    Worker,
    /// Another program that the node has started, or a worker that was asked to end. Its status may be routine.
    Helper,
}

/// A process that has ended with an [error](Ending::is_error).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ErrorExit {
    /// The name by which it was started, without directories.
    pub program: String,
    /// Its part in the node.
    pub role: ProcessRole,
    /// How it has ended.
    pub ending: Ending,
    /// The text that this process has printed just before, also to a file or a pipe.
    pub last_output: String,
    /// Whether it has run for at least a second.
    pub has_lasted: bool,
    /// Those of its last thread.
    pub circumstances: Circumstances,
}

/// The facts that can explain an error of a thread.
#[derive(Clone, Copy, Default, Debug, Serialize, Deserialize)]
pub struct Circumstances {
    /// Whether a connection or a resource has just failed it.
    pub follows_failure: bool,
    /// Whether it was started for one connection, so that its end takes nothing else away.
    pub serves_connection: bool,
}

/// The result of an event.
#[derive(Default, Debug, Serialize, Deserialize)]
pub struct Step {
    /// The monotonic clock after the event.
    pub now: Nanoseconds,
    /// The effects, in order.
    pub outputs: Vec<Output>,
    /// When the machine needs its next event, even without an input.
    pub wake_at: Option<Nanoseconds>,
    /// Set if the first process has ended. The others end with it.
    pub ending: Option<Ending>,
    /// The number of system calls in the event, as a measure of its cost. Those that start or end a program count as many.
    pub calls: u32,
    /// The circumstances of all threads that have printed in the event.
    pub printer: Circumstances,
    /// Its first calls on files that can fail. They are no outputs, because those end an event.
    pub file_calls: Vec<SeenFileCall>,
}

impl Step {
    /// The time of the next event without an input in a simulator, which counts microseconds.
    #[must_use]
    pub fn timer_due(&self) -> Option<Nanoseconds> {
        self.wake_at?.checked_next_multiple_of(1000)
    }
}
