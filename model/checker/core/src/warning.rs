//! Warnings: behaviour of a node that breaks no property, but may show a bug.

use schism_history::error::Error;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_reference::Protocol;
use std::fmt;
use std::str::FromStr;

/// The kinds of warnings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum WarningKind {
    /// A runtime reports an uncaught exception or a panic, and the process keeps running.
    Exception,
    /// A process crashes, and its supervisor restarts it.
    HiddenCrash,
    /// A node does not stop within its grace period, and is killed.
    ForcedStop,
    /// A thread polls or spins without waiting.
    BusyLoop,
    /// Threads wait for mutexes that no thread can release.
    Deadlock,
    /// An idle cluster sends far more messages after its faults have ended than before them.
    Traffic,
    /// The number of open file descriptors grows with each repetition of a fault.
    DescriptorLeak,
    /// The number of threads grows with each repetition of a fault.
    ThreadLeak,
    /// The mapped memory grows with each repetition of a fault.
    MemoryLeak,
    /// The number of files grows with each repetition of a fault.
    FileLeak,
    /// A thread waits without a timeout on a TCP connection that its peer no longer has.
    HalfOpen,
    /// A node votes for a candidate whose log is older than its own.
    StaleVote,
    /// A leader is the first to commit an entry of an earlier term, without one of its own.
    OldTermCommit,
    /// A leader begins a membership change before the previous one is committed.
    OverlappingChange,
    /// After all faults have ended, a follower does not reach the leader's commit index without a new write.
    StuckFollower,
    /// A cluster without faults keeps electing new leaders.
    UnstableLeader,
    /// The checks of a target file pass although its services forget what they have stored.
    WeakChecks,
}

impl WarningKind {
    /// All kinds.
    pub const ALL: &[WarningKind] = &[
        WarningKind::Exception,
        WarningKind::HiddenCrash,
        WarningKind::ForcedStop,
        WarningKind::BusyLoop,
        WarningKind::Deadlock,
        WarningKind::Traffic,
        WarningKind::DescriptorLeak,
        WarningKind::ThreadLeak,
        WarningKind::MemoryLeak,
        WarningKind::FileLeak,
        WarningKind::HalfOpen,
        WarningKind::StaleVote,
        WarningKind::OldTermCommit,
        WarningKind::OverlappingChange,
        WarningKind::StuckFollower,
        WarningKind::UnstableLeader,
        WarningKind::WeakChecks,
    ];

    /// Its name in target files, reports and JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            WarningKind::Exception => "exception",
            WarningKind::HiddenCrash => "hidden-crash",
            WarningKind::ForcedStop => "forced-stop",
            WarningKind::BusyLoop => "busy-loop",
            WarningKind::Deadlock => "deadlock",
            WarningKind::Traffic => "traffic",
            WarningKind::DescriptorLeak => "descriptor-leak",
            WarningKind::ThreadLeak => "thread-leak",
            WarningKind::MemoryLeak => "memory-leak",
            WarningKind::FileLeak => "file-leak",
            WarningKind::HalfOpen => "half-open",
            WarningKind::StaleVote => "stale-vote",
            WarningKind::OldTermCommit => "old-term-commit",
            WarningKind::OverlappingChange => "overlapping-change",
            WarningKind::StuckFollower => "stuck-follower",
            WarningKind::UnstableLeader => "unstable-leader",
            WarningKind::WeakChecks => "weak-checks",
        }
    }
}

#[doc(hidden)]
impl WarningKind {
    /// The name of the property that denies it.
    pub fn property(self) -> String {
        format!("no {self}")
    }

    /// Whether it is about a rule of Raft that other correct protocols may break.
    pub const fn is_about_protocol(self) -> bool {
        use WarningKind::{
            OldTermCommit, OverlappingChange, StaleVote, StuckFollower, UnstableLeader,
        };
        matches!(
            self,
            StaleVote | OldTermCommit | OverlappingChange | StuckFollower | UnstableLeader
        )
    }

    /// Whether a protocol forbids what this kind is about.
    pub const fn is_forbidden_by(self, protocol: Protocol) -> bool {
        match self {
            // Any proposer with a request may take over, and so may any node that asks for a lease.
            WarningKind::UnstableLeader => !matches!(protocol, Protocol::Paxos | Protocol::Lease),
            _ => self.is_about_protocol() && matches!(protocol, Protocol::Raft),
        }
    }

    pub const fn is_leak(self) -> bool {
        use WarningKind::{DescriptorLeak, FileLeak, MemoryLeak, ThreadLeak};
        matches!(self, DescriptorLeak | ThreadLeak | MemoryLeak | FileLeak)
    }
}

impl fmt::Display for WarningKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

impl FromStr for WarningKind {
    type Err = Error;

    fn from_str(word: &str) -> Result<WarningKind, Error> {
        let kinds = || WarningKind::ALL.iter().copied();
        kinds().find(|kind| kind.word() == word).ok_or_else(|| {
            let known = kinds().map(WarningKind::word).collect::<Vec<&str>>().join(", ");
            Error::new(format!("unknown warning `{}`; the kinds are {known}", word.escape_debug()))
        })
    }
}

/// How a check treats a kind of warning.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum WarningLevel {
    /// It is not reported.
    Allow,
    /// The result lists it, and the check passes.
    Warn,
    /// It is a failure, which is shrunk and saved like any other.
    Deny,
    /// It is a failure if it shows a bug. The result lists it if a correct system can do the same.
    #[default]
    Auto,
}

/// How much an occurrence of a warning shows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Weight {
    /// The declared protocol allows it.
    Allowed,
    /// A correct system can do the same.
    Harmless,
    /// It is a bug in some protocols, and none is declared.
    Undeclared,
    /// It is a bug unless it ends by itself, which a longer run can show.
    Suspicion,
    /// It is a bug if it also occurs without faults.
    NeedsFault,
    /// It is a bug.
    Proof,
}

/// The level of each kind.
#[derive(Clone, Copy, Default, Debug)]
pub struct WarningLevels([WarningLevel; WarningKind::ALL.len()]);

impl WarningLevels {
    pub const fn all(level: WarningLevel) -> WarningLevels {
        WarningLevels([level; WarningKind::ALL.len()])
    }

    /// Whether this occurrence is a failure.
    pub fn fails_at(self, warning: &Warning) -> bool {
        let level = self.of(warning.kind);
        level == WarningLevel::Deny
            || (level == WarningLevel::Auto && warning.weight == Weight::Proof)
    }

    pub const fn of(self, kind: WarningKind) -> WarningLevel {
        self.0[kind as usize]
    }

    pub const fn set(&mut self, kind: WarningKind, level: WarningLevel) {
        self.0[kind as usize] = level;
    }

    pub fn denied(self) -> impl Iterator<Item = WarningKind> {
        WarningKind::ALL.iter().copied().filter(move |kind| self.of(*kind) == WarningLevel::Deny)
    }
}

/// One occurrence of a warning.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Warning {
    /// Its kind.
    pub kind: WarningKind,
    /// The node that it is about.
    pub node: NodeId,
    /// Tells it from other warnings of its kind, such as `KeyError in expire`. It names no node and no time, and may
    /// be empty.
    pub cause: String,
    /// A sentence that follows the name of the node.
    pub text: String,
    /// Further lines, such as a stack.
    pub details: Vec<String>,
    /// When it was noticed, if that is known.
    pub at: Option<Time>,
    /// The name of the node in reports: that of its service, or else one such as `n3`.
    pub node_name: String,
    pub weight: Weight,
    /// Whether it is about the end of a child process.
    pub is_of_child: bool,
}

impl Warning {
    /// A warning without details and without a time.
    pub fn new(
        kind: WarningKind,
        node: NodeId,
        cause: impl Into<String>,
        text: impl Into<String>,
    ) -> Warning {
        let (cause, text) = (cause.into(), text.into());
        Warning {
            kind,
            node,
            cause,
            text,
            details: Vec::new(),
            at: None,
            node_name: node.to_string(),
            weight: Weight::Harmless,
            is_of_child: false,
        }
    }

    /// Sets [`Warning::details`].
    #[must_use]
    pub fn with_details(self, details: Vec<String>) -> Warning {
        Warning { details, ..self }
    }

    #[must_use]
    pub fn with_weight(self, weight: Weight) -> Warning {
        Warning { weight, ..self }
    }

    /// Weighs a warning about a rule of some protocols by the one that is declared.
    #[must_use]
    pub fn under(self, protocol: Option<Protocol>) -> Warning {
        let weight = match protocol {
            Some(protocol) if self.kind.is_forbidden_by(protocol) => Weight::Proof,
            Some(_) => Weight::Allowed,
            None => Weight::Undeclared,
        };
        self.with_weight(weight)
    }

    /// Whether both have the same kind and cause.
    #[must_use]
    pub fn is_like(&self, other: &Warning) -> bool {
        self.kind == other.kind && self.cause == other.cause
    }

    /// Adds it to a list, which keeps the first of the heaviest for each kind and cause.
    pub fn add_to(self, known: &mut Vec<Warning>) {
        match known.iter_mut().find(|it| it.is_like(&self)) {
            Some(earlier) if earlier.weight < self.weight => *earlier = self,
            Some(_) => {}
            None => known.push(self),
        }
    }

    /// Sets the time.
    #[must_use]
    pub fn at(self, time: Time) -> Warning {
        Warning { at: Some(time), ..self }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.node_name, self.text)
    }
}

/// The parts of a [`Survey`] that the simulator asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SurveyScope {
    /// Only the resources.
    Resources,
    /// Busy loops and deadlocks.
    Warnings,
    /// These, and the threads that wait for a lock.
    Locks,
    /// These, and all other threads that wait.
    Threads,
}

/// The state of a node's simulated machine. Taking it does not change the run.
#[derive(Clone, Default, Debug)]
pub struct Survey {
    /// The amount that the node holds, for each kind of leak and each sort of resource, such as `sockets`.
    pub resources: std::collections::BTreeMap<(WarningKind, String), u64>,
    /// The warnings of this incarnation.
    pub warnings: Vec<Warning>,
    /// For how long a thread has been busy until now, perhaps too briefly to raise a warning.
    pub busy_for: Option<std::time::Duration>,
    /// Its threads and processes.
    pub workers: Workers,
    /// Whether the stop signal has no effect, because the first process of a container has no handler for it.
    pub drops_stop_signal: bool,
    /// Whether a socket waits for TCP connections.
    pub listens: bool,
    /// A sentence for each group of waiting threads.
    pub waits: Vec<String>,
    /// Describes a computation that the kernel has slowed down. It may be to blame if the cluster does not recover.
    pub slowed_computation: Option<String>,
    /// The ids of the machine's ends of TCP connections. No two incarnations of a node share an id.
    pub connections: Vec<u64>,
    /// The threads that wait for another node.
    pub peer_waits: Vec<PeerWait>,
}

/// The numbers of threads and processes of a node, without those that were started for one connection.
#[derive(Clone, Copy, Default, Debug)]
pub struct Workers {
    pub threads: u64,
    pub processes: u64,
}

/// A thread that waits without a timeout for data from a server.
#[derive(Clone, Debug)]
pub struct PeerWait {
    /// The node of the server.
    pub peer: NodeId,
    /// The port of the server.
    pub port: u16,
    /// The id of the server's end; see [`Survey::connections`].
    pub connection: u64,
    /// Whether no other thread seems to use the connection, and could end the wait.
    pub is_only_user: bool,
    /// The id of the thread, and where it waits.
    pub thread: String,
}
