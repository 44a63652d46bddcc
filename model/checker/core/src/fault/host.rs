//! Faults of the operating system around a program: name lookups, connections, descriptors and
//! memory. They are disturbances with fixed names, which tokio services and running systems know
//! without any code of their own.

use schism_base::kernel_version::KernelVersion;
use std::ops::RangeInclusive;
use std::time::Duration;

/// A fault of a node's operating system, as in `disturb n2 lookups-slow 300 for 2s`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum HostFault {
    /// The node's name lookups fail with a temporary error.
    LookupsFail,
    /// Each name lookup takes this number of milliseconds longer.
    LookupsSlow,
    /// The node's lookups return the address that a name had before its last move.
    LookupsStale,
    /// The node moves to a new address, and its name follows.
    NewAddress,
    /// The node refuses new connections of other nodes.
    RefuseConnections,
    /// The node's connections with other nodes are reset.
    ResetConnections,
    /// At most this number of files and sockets can be open.
    Descriptors,
    /// The descriptors that are open now are this percentage of the limit.
    OpenFiles,
    /// The memory that is in use now is this percentage of the limit.
    Memory,
    /// This number of MB is left, beyond the memory that is in use now.
    MemoryMb,
    /// The memory limit falls by this number of MB each second.
    MemoryLeak,
}

impl HostFault {
    /// All host faults.
    pub const ALL: &[HostFault] = &[
        HostFault::LookupsFail,
        HostFault::LookupsSlow,
        HostFault::LookupsStale,
        HostFault::NewAddress,
        HostFault::RefuseConnections,
        HostFault::ResetConnections,
        HostFault::Descriptors,
        HostFault::OpenFiles,
        HostFault::Memory,
        HostFault::MemoryMb,
        HostFault::MemoryLeak,
    ];

    /// The name of the disturbance.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            HostFault::LookupsFail => "lookups-fail",
            HostFault::LookupsSlow => "lookups-slow",
            HostFault::LookupsStale => "lookups-stale",
            HostFault::NewAddress => "new-address",
            HostFault::RefuseConnections => "refuse-connections",
            HostFault::ResetConnections => "reset-connections",
            HostFault::Descriptors => "descriptors",
            HostFault::OpenFiles => "open-files",
            HostFault::Memory => "memory",
            HostFault::MemoryMb => "memory-mb",
            HostFault::MemoryLeak => "memory-leak",
        }
    }

    /// Describes the fault in a few words. `N` is the argument.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            HostFault::LookupsFail => "name lookups fail",
            HostFault::LookupsSlow => "name lookups take N ms longer",
            HostFault::LookupsStale => "name lookups return old addresses",
            HostFault::NewAddress => "a node moves to a new address, and its name follows",
            HostFault::RefuseConnections => "a node refuses the connections of other nodes",
            HostFault::ResetConnections => "a node's connections with other nodes are reset",
            HostFault::Descriptors => "at most N files and sockets can be open",
            HostFault::OpenFiles => "the open files and sockets become N% of the limit",
            HostFault::Memory => "the memory in use becomes N% of the limit",
            HostFault::MemoryMb => "N MB of memory are left",
            HostFault::MemoryLeak => "the memory limit falls by N MB a second",
        }
    }

    /// The fault with this name.
    #[must_use]
    pub fn parse(name: &str) -> Option<HostFault> {
        HostFault::ALL.iter().copied().find(|fault| fault.name() == name)
    }

    /// The valid arguments; only 1 if the fault needs none.
    #[must_use]
    pub const fn arguments(self) -> RangeInclusive<u64> {
        match self {
            HostFault::OpenFiles | HostFault::Memory => 1..=99,
            HostFault::LookupsSlow
            | HostFault::Descriptors
            | HostFault::MemoryMb
            | HostFault::MemoryLeak => 1..=1_000_000,
            _ => 1..=1,
        }
    }

    /// Whether this is the name of a host fault that needs no argument.
    pub fn has_no_argument(name: &str) -> bool {
        HostFault::parse(name).is_some_and(|fault| fault.arguments() == (1..=1))
    }

    /// Whether the fault lasts for some time. The others happen at one moment.
    #[must_use]
    pub const fn is_lasting(self) -> bool {
        !matches!(self, HostFault::NewAddress | HostFault::ResetConnections)
    }

    /// Whether the fault limits memory.
    #[must_use]
    pub const fn limits_memory(self) -> bool {
        matches!(self, HostFault::Memory | HostFault::MemoryMb | HostFault::MemoryLeak)
    }

    /// Whether a correct program may end at this fault. Its node then counts as down.
    #[must_use]
    pub const fn may_end_program(self) -> bool {
        self.limits_memory() || matches!(self, HostFault::Descriptors | HostFault::OpenFiles)
    }

    /// Whether a smaller argument makes the fault worse.
    pub const fn is_worse_if_smaller(self) -> bool {
        matches!(self, HostFault::Descriptors | HostFault::MemoryMb)
    }

    /// Checks that the argument is among [`HostFault::arguments`].
    pub fn check_argument(self, argument: u64) -> Result<(), String> {
        match *self.arguments().end() {
            _ if self.arguments().contains(&argument) => Ok(()),
            1 => Err(format!("`{}` takes no number", self.name())),
            max => Err(format!("`{}` needs a number from 1 to {max}", self.name())),
        }
    }
}

/// The limit that the faults of memory put on one process together.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct MemoryLimit {
    by_percent: Option<u64>,
    by_size: Option<u64>,
    /// The MB per second, the start, and the bytes that were in use then.
    leak: Option<(u64, Duration, u64)>,
}

const MB: u64 = 1 << 20;

impl MemoryLimit {
    /// Begins a fault while `used` bytes are in use, or ends it if the argument is 0.
    pub fn change(&mut self, fault: HostFault, argument: u64, used: u64, now: Duration) {
        let argument = Some(argument).filter(|argument| *argument > 0);
        match fault {
            HostFault::Memory => self.by_percent = argument.map(|percent| used * 100 / percent),
            HostFault::MemoryMb => self.by_size = argument.map(|left| used + left * MB),
            HostFault::MemoryLeak => self.leak = argument.map(|rate| (rate, now, used)),
            _ => {}
        }
    }

    /// The limit at this time. Without another limit, a leak begins with half of the memory free.
    #[must_use]
    pub fn bytes(&self, now: Duration) -> Option<u64> {
        let fixed = self.by_percent.into_iter().chain(self.by_size).min();
        let Some((rate, since, used)) = self.leak else { return fixed };
        let elapsed_ms = now.saturating_sub(since).as_millis() as u64;
        let leaked = (rate * MB).saturating_mul(elapsed_ms) / 1_000;
        Some(fixed.unwrap_or(2 * used).saturating_sub(leaked))
    }
}

/// The data that the simulator shares with an adapter that simulates an operating system.
#[derive(Clone, Default, Debug)]
pub struct HostState {
    /// Set by such an adapter. Other nodes may use the names of host faults for faults of their own.
    pub is_simulated: bool,
    /// See [`Nemesis::task_panics`](crate::fault::Nemesis::task_panics).
    pub survives_task_panics: bool,
    /// See [`Schedule::kernel`](crate::schedule::Schedule::kernel).
    pub kernel: KernelVersion,
    /// The seed of the schedule. It is the same for all nodes and incarnations.
    pub case_seed: u64,
    /// Those of the run.
    pub options: crate::run_options::RunOptions,
    /// How often the machine has lost power or was replaced. A power loss counts before the node's last messages
    /// are asked for.
    pub reboots: u32,
    /// Whether the quiesce phase has begun.
    pub is_quiescing: bool,
    /// Whether a worker process of any life has ended in a way that only a longer run can judge.
    pub has_lost_worker: bool,
    /// For each node, how often it has moved to a new address. Empty before the first move.
    pub moves: Vec<u32>,
    /// Set while [`HostFault::ResetConnections`] concerns only the connections with this node.
    pub reset_peer: Option<schism_history::id::NodeId>,
    /// The adapter sets this to the time of each event, in its own unit. The simulator clears it after
    /// the event's last effect, so it stays set if a crash has dropped some.
    pub unfinished_event: Option<u64>,
    /// Until this reading of the node's monotonic clock, only its own timers and effects can lead to further events.
    pub quiet_until: schism_history::time::Time,
    /// See [`Io::record_output`](crate::node::Io::record_output).
    pub recent_output: std::collections::VecDeque<(schism_history::time::Time, String)>,
    /// Set by an adapter whose program a search may watch. It then adds to `seen`.
    pub is_watched: bool,
    /// The stall that the program's threads have.
    pub stall: Option<super::ActiveStall>,
    pub event: EventReport,
    pub wake_up: WakeUp,
    pub facts: FactSource,
}

/// The report of an adapter about the current event. The simulator takes it when the event ends.
#[derive(Clone, Default, Debug)]
pub struct EventReport {
    /// Whether the program has ended in this event, because it got no memory or no descriptor.
    pub is_exhausted: bool,
    /// The faults that a call of the program has met during this event.
    pub hits: Vec<HostFault>,
    /// Set if the program has exited in this event, and a supervisor restarts it.
    pub supervised_exit: Option<Box<SupervisedExit>>,
    /// The calls that have led to the panic or the crash of this event, the innermost first.
    pub backtrace: Vec<String>,
    /// The failure for which the adapter ends this event by a panic. The simulator sets its time.
    pub violation: Option<Box<schism_history::verdict::Violation>>,
    /// The things that the program has done in this event.
    pub seen: Vec<Seen>,
    /// The number of system calls that a watched program has made in this event.
    pub calls: u64,
    /// The warnings that the adapter has raised in this event.
    pub warnings: Vec<crate::warning::Warning>,
    /// The stalls that have begun or ended in this event.
    pub stall_events: Vec<super::StallEvent>,
}

/// When and how the threads of a program run, as the simulator has decided it.
#[derive(Clone, Default, Debug)]
pub struct WakeUp {
    /// The step [`Fault::WakeLate`](super::Fault::WakeLate) that lasts, and its delay.
    pub late_wake: Option<(usize, Duration)>,
    /// Whether the kernel takes the input of this event without running a thread, because more inputs follow.
    pub defers_threads: bool,
    /// Whether another message of the operator's machine arrives at the same instant as this one.
    pub has_simultaneous_input: bool,
    /// Whether a signal has stopped the program since its last event.
    pub was_stopped: bool,
    /// Whether this event reaches only the kernel, because the processes are paused.
    pub is_paused: bool,
    /// Whether connections without `TCP_NODELAY` delay small writes.
    pub has_nagle: bool,
    /// Whether another thread may run after any system call.
    pub interleaves_calls: bool,
}

/// How the facts of a program are read. Its adapter sets this.
#[derive(Clone, Default, Debug)]
pub struct FactSource {
    /// The address by which facts may name the node.
    pub address: Option<std::net::IpAddr>,
    /// Whether patterns take facts for the reference model from the program's output.
    pub has_logged_facts: bool,
    /// Whether the program's facts replace [`Node::role`](crate::node::Node::role), also if that names one.
    pub has_role_facts: bool,
    /// Whether a role without a group refers to another group than that of this node.
    pub lacks_plain_role: bool,
    /// The replication group of the program's facts that name none.
    pub default_group: Option<&'static str>,
    /// The program's wall clock when that of its node shows 0, in seconds since 1970.
    pub date: u64,
}

/// A kind of thing that a program does.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Seen {
    /// Holds a pattern for the name of the file.
    File(super::FileCall, String),
    /// It syncs a file with this number of unsynced pages, which it has not written from the first to the last in one
    /// piece. Holds a pattern for the name of the file.
    Pages(u8, String),
    /// It has brought the cluster into an abstract state. Holds a digest of that, and the leader.
    State(u64, Option<schism_history::id::NodeId>),
    /// It leads beside a newer leader. Holds a digest of the abstract state, and that leader.
    Rivals(u64, schism_history::id::NodeId),
    /// It has reached this place in its code.
    Code(u32),
    /// Holds a digest of the line's words, or of the name of a condition that it has reached.
    Log(u64),
    /// Holds the class of the message's size, and its receiver.
    Message(u32, schism_history::id::NodeId),
    /// It replies to a request.
    Reply(super::ReplyKind),
    /// A timer has expired. Holds a digest of what the program did then.
    Timer(u64),
    /// It syncs a file that it has cut inside a page and written since the last sync. Holds a pattern for the name of the file.
    Cut(String),
}

/// An exit of a program that is no failure, because a supervisor starts it again.
#[derive(Clone, Debug)]
pub struct SupervisedExit {
    /// The delay of the restart. It must not be zero.
    pub restart_after: Duration,
    /// For example, `the process exited with status 1`.
    pub description: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leak_eats_what_the_lowest_limit_leaves() {
        let (mut limit, at) = (MemoryLimit::default(), Duration::from_secs);
        limit.change(HostFault::MemoryLeak, 2, 40 * MB, at(1));
        assert_eq!(limit.bytes(at(4)), Some(74 * MB));
        limit.change(HostFault::Memory, 80, 40 * MB, at(4));
        limit.change(HostFault::MemoryMb, 8, 40 * MB, at(4));
        assert_eq!([4, 99].map(|now| limit.bytes(at(now))), [Some(42 * MB), Some(0)]);
        limit.change(HostFault::MemoryLeak, 0, 0, at(5));
        limit.change(HostFault::MemoryMb, 0, 0, at(5));
        assert_eq!(limit.bytes(at(5)), Some(50 * MB));
    }
}
