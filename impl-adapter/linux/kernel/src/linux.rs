//! The kernel's state and its loop: take an event, run threads until all of them wait, and reply.
//!
//! `calls.rs` has the table of system calls. The other modules are grouped by subject, and only `arch` depends on the
//! processor.

mod arch;
mod calls;
mod debug;
mod diagnosis;
mod files;
mod host;
mod network;
mod pacing;

pub use debug::comparison::find_difference;
pub use debug::program_code::{Probes, ProgramCode};
pub use debug::recording::Recording;
pub(crate) use diagnosis::symbols::name_calls;
pub use host::guest;
pub use host::lives::with_cold_starts;
pub use host::machine::{Machine, count_exhaustions};
pub use host::used_files::{adopt_used_files, describe_used_files, setup_files, used_files};

use crate::{Boot, Clocks, Ending, EndlessLoop, Input, Nanoseconds, Output, Step, Stream};
use calls::threads::Wait;
use schism_linux_trap::{Errno, Memory, Runner};
use std::cell::RefCell;
use std::collections::BTreeSet;

/// Whether machines can run on this platform.
pub const IS_SUPPORTED: bool = true;

const MICROSECOND: Nanoseconds = 1_000;
const MILLISECOND: Nanoseconds = 1_000 * MICROSECOND;
const SECOND: Nanoseconds = 1_000 * MILLISECOND;
const NEVER: Nanoseconds = Nanoseconds::MAX;

/// Why a call has no result.
enum Interruption {
    Error(Errno),
    /// The call is made again when its thread wakes.
    Wait(Wait),
    /// A signal has arrived. The call fails with `EINTR` unless the handler has `SA_RESTART`.
    Restart,
    /// The call is not simulated. The text, which may be empty, follows its name.
    Unsupported(String),
    /// The thread exists no more.
    Gone,
}

impl From<Errno> for Interruption {
    fn from(error: Errno) -> Interruption {
        Interruption::Error(error)
    }
}

/// The start or the end of a program takes about as much real time as this number of other calls.
const COSTLY_CALL: u32 = 600;

/// For the errors of real calls.
impl From<std::io::Error> for Interruption {
    fn from(error: std::io::Error) -> Interruption {
        Interruption::Error(host::computer::note_real_error(
            error.raw_os_error().unwrap_or(libc::EIO),
        ))
    }
}

impl From<rustix::io::Errno> for Interruption {
    fn from(error: rustix::io::Errno) -> Interruption {
        Interruption::Error(host::computer::note_real_error(error.raw_os_error()))
    }
}

type CallResult<T = ()> = Result<T, Interruption>;

const fn fail<T>(error: Errno) -> CallResult<T> {
    Err(Interruption::Error(error))
}

/// Leaves the run without a verdict. `detail` says in a user's words what the program wanted.
fn unsupported<T>(detail: impl Into<String>) -> CallResult<T> {
    Err(Interruption::Unsupported(detail.into()))
}

thread_local! {
    static OUTPUTS: RefCell<Vec<Output>> = const { RefCell::new(Vec::new()) };
}

/// Adds an output to the current event.
fn emit(output: Output) {
    OUTPUTS.with_borrow_mut(|outputs| outputs.push(output));
}

/// Adds an output as early in the current event as the order of its changes of files allows.
fn emit_after_files(output: Output) {
    OUTPUTS.with_borrow_mut(|outputs| {
        let last = outputs
            .iter()
            .rposition(|output| matches!(output, Output::File(_) | Output::Volume(_)));
        outputs.insert(last.map_or(0, |last| last + 1), output);
    });
}

/// Reports that a program has asked for something that a real machine may have; see [`Kernel::hide`].
fn report_hidden(feature: String) {
    emit(Output::Hidden(crate::Feature::Named(feature)));
}

/// The generator wyrand.
struct Random(u64);

impl Random {
    const fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0xa076_1d64_78bd_642f);
        let product = self.0 as u128 * (self.0 ^ 0xe703_7ed1_a0b4_28db) as u128;
        (product >> 64) as u64 ^ product as u64
    }

    const fn below(&mut self, limit: u64) -> u64 {
        self.next() % limit
    }

    fn bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        for part in bytes.chunks_mut(8) {
            part.copy_from_slice(&self.next().to_le_bytes()[..part.len()]);
        }
        bytes
    }
}

/// The counters and settings of the current event.
#[derive(Default)]
struct Event {
    /// Number of calls in this event.
    calls: u32,
    /// Number of calls that have started or ended a program, since the last [`Step`].
    costly_calls: u32,
    /// Whether this event has [`Input::DeferThreads`].
    defers_threads: bool,
}

/// The objects that processes find by a key or a name, and that are no files.
#[derive(Default)]
struct Ipc {
    segments: calls::shared_memory::Segments,
    semaphores: calls::semaphores::Sets,
    unix_names: network::unix::Names,
}

/// The state with which [`pacing`] follows the loops of the whole machine.
#[derive(Default)]
struct Pacing {
    /// Those that the test knows of.
    endless_loops: Vec<EndlessLoop>,
    /// The ticks before the last search for a loop, or 0 if that found one. It depends on real time, but changes no result.
    futile_ticks: u64,
    /// See [`pacing::pace`].
    counted_streaks: u32,
    /// The stack pointers of the readings of a clock after which [`pacing::timed_loops`] found ordinary code.
    ordinary_places: BTreeSet<u64>,
    busy: pacing::busy_loops::BusyEvents,
}

/// The kernel's changes to the code of programs.
struct Code {
    debugger: debug::debugger::Debugger,
    breakpoints: debug::breakpoints::Breakpoints,
    random_places: calls::replaced_code::Places,
    code_writer: debug::code_writer::CodeWriter,
}

/// The state that concerns the test and the real computer, and that programs never see.
#[derive(Default)]
struct HostState {
    guest: host::guest::Guest,
    memory_watch: host::computer::MemoryWatch,
    warm_starts: host::warm_starts::WarmStarts,
    /// The texts of [`Output::Unsupported`] and [`Output::UsesTemporary`] so far.
    reported: BTreeSet<String>,
    sampling: host::instance::samples::Sampling,
}

struct Kernel {
    runner: Runner,
    /// The memory of the running process.
    memory: Memory,
    boot: Boot,
    clocks: Clocks,
    /// The random numbers that programs ask for.
    entropy: Random,
    /// The kernel's own decisions.
    choices: Random,
    threads: calls::threads::Threads,
    processes: calls::processes::Processes,
    /// The layout of `memory`.
    space: calls::address_space::AddressSpace,
    ipc: Ipc,
    descriptors: calls::descriptors::Descriptors,
    console: calls::console::Console,
    network: network::Network,
    files: files::Files,
    faults: calls::conditions::HostFaults,
    host: HostState,
    code: Code,
    pacing: Pacing,
    event: Event,
    ending: Option<Ending>,
}

impl Kernel {
    /// A kernel without a node and without a program.
    fn new(runner: Runner) -> Kernel {
        let boot = Boot::default();
        Kernel {
            runner,
            memory: runner.memory(),
            clocks: Clocks::default(),
            entropy: Random(0),
            choices: Random(0),
            threads: calls::threads::Threads::default(),
            processes: calls::processes::Processes::default(),
            space: calls::address_space::AddressSpace::default(),
            ipc: Ipc::default(),
            descriptors: calls::descriptors::Descriptors::default(),
            console: calls::console::Console::default(),
            network: network::Network::new(&boot),
            files: files::Files::new(),
            faults: calls::conditions::HostFaults::default(),
            host: HostState::default(),
            code: Code {
                debugger: debug::debugger::Debugger::default(),
                breakpoints: debug::breakpoints::Breakpoints::default(),
                random_places: calls::replaced_code::Places::new(),
                code_writer: debug::code_writer::CodeWriter::default(),
            },
            pacing: Pacing::default(),
            event: Event::default(),
            ending: None,
            boot,
        }
    }

    /// Begins the life of a node.
    fn begin_life(&mut self, boot: Boot) {
        self.entropy = Random(boot.seed);
        self.clocks = Clocks::default();
        let sockets = std::mem::take(&mut self.network.sockets);
        self.network = network::Network::new(&boot);
        self.network.sockets = sockets;
        host::computer::note_folder(&boot.folder);
        if let Err(error) = self.files.mount(&boot) {
            error.raw_os_error().into_iter().for_each(|it| _ = host::computer::note_real_error(it));
            self.give_up(format!("cannot restore its files: {error}"));
        }
        self.boot = boot;
    }

    /// Handles an event, and returns the time of the next one.
    fn handle_event(&mut self, clocks: Clocks, inputs: Vec<Input>) -> Nanoseconds {
        self.set_clocks(clocks);
        // Decisions depend on the time of the event and not on earlier ones, which helps shrinking.
        self.choices = Random(Random(self.boot.seed ^ clocks.now).next());
        self.event.calls = 0;
        self.processes.jobs.denials.clear();
        for input in inputs {
            match input {
                Input::Packet(packet) => self.receive_from_peer(packet),
                Input::Conditions(conditions) => self.set_conditions(conditions),
                Input::ResetConnections(peer) => self.reset_connections(peer),
                Input::DeferThreads => self.event.defers_threads = true,
                Input::Acknowledge => self.flush_acknowledgements(),
                Input::InterruptByStop => self.interrupt_threads_by_stop(),
                Input::Measure => self.report_usage(),
                Input::Survey(_) => unreachable!("a survey is no event"),
                Input::PeerExited { node, life, remains } => {
                    self.close_connections_with(node, life, remains);
                }
                Input::End { written_before } => {
                    self.send_remains(written_before);
                    self.report_survivors(written_before != NEVER);
                    self.ending = Some(Ending::Signal(libc::SIGKILL));
                    return NEVER;
                }
                Input::Volume(changes) => self.receive_changes(changes),
                Input::Message(bytes) => self.deliver_message(bytes),
                Input::Files(faults) => self.files.set_faults(faults),
                Input::Stalls(stalls) => self.set_stalls(stalls),
                Input::Terminate => self.terminate(),
                Input::Spawn(job) => self.spawn(job),
                Input::Kill(job) => self.kill_job(job),
                Input::Read(bytes) => self.deliver_input(&bytes),
            }
        }
        self.files.begin_event();
        if std::mem::take(&mut self.event.defers_threads) && self.ending.is_none() {
            return self.end_event_without_threads();
        }
        self.expire_timers();
        self.complete_due_requests();
        self.answer_slow_queries();
        self.run_threads();
        if self.event.calls > 0 && self.threads.wake(Wait::Idle) {
            self.run_threads();
        }
        // These timers come last, so that an acknowledgement can travel with the program's answer.
        let network_due = self.run_network_timers();
        if self.event.calls > 0 {
            self.record_mapped_writes();
            self.publish_mapped_writes();
        }
        self.faults.report_hits();
        let due = network_due.min(self.threads.next_due()).min(self.next_expiry());
        let due = due.min(self.next_completion());
        let due = due.max(self.clocks.now + self.duration_of_event());
        if self.ending.is_some() {
            self.console.flush();
            return NEVER;
        }
        due
    }

    /// Handles an event. While there is nothing to report, also handles its own ones up to `horizon`.
    fn step(&mut self, clocks: Clocks, inputs: Vec<Input>, horizon: Nanoseconds) -> Step {
        self.processes.has_freed_host = false;
        if let [Input::Survey(scope)] = inputs[..] {
            let outputs = vec![Output::Survey(Box::new(self.survey(scope)))];
            return Step { now: self.clocks.now, outputs, ending: self.ending, ..Step::default() };
        }
        let mut due = self.handle_event(clocks, inputs);
        let mut calls = self.event.calls;
        while due < horizon && OUTPUTS.with_borrow(Vec::is_empty) && !self.processes.has_freed_host
        {
            due = self.handle_event(Clocks { now: due, ..clocks }, Vec::new());
            calls = calls.saturating_add(self.event.calls);
        }
        let wake_at = (due != NEVER).then_some(due);
        let mut outputs = OUTPUTS.take();
        outputs.append(&mut self.processes.late_outputs);
        let calls =
            calls.saturating_add(std::mem::take(&mut self.event.costly_calls) * COSTLY_CALL);
        let printer = std::mem::take(&mut self.processes.printer);
        let (ending, file_calls) = (self.ending, std::mem::take(&mut self.files.failures.seen));
        Step { now: self.clocks.now, outputs, wake_at, ending, calls, printer, file_calls }
    }

    /// Reports once that the run has no verdict. The reason follows the node's name.
    fn report_unsupported(&mut self, reason: String) {
        if self.host.reported.insert(reason.clone()) {
            emit(Output::Unsupported(reason));
        }
    }

    /// Fails like a Linux without a feature for which programs usually have a fallback.
    fn hide<T>(&self, feature: &str, error: Errno) -> CallResult<T> {
        report_hidden(feature.to_owned());
        fail(error)
    }

    /// Like [`Kernel::hide`], for a request that only some programs can do without. So a test that fails in the same
    /// event has no verdict, either.
    fn deny<T>(&mut self, request: String, error: Errno) -> CallResult<T> {
        if let Some(test) = self.current_test() {
            // A test has no log.
            self.print(Stream::Error, format!("schism: not simulated: {request}\n").into_bytes());
            self.processes.jobs.denials.insert(test, request.clone());
        }
        report_hidden(request);
        fail(error)
    }

    fn give_up(&mut self, reason: String) {
        self.report_unsupported(reason);
        self.ending = Some(Ending::GaveUp);
    }
}
