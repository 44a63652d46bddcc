//! Faults that a schedule can inject, and the claim: the faults that a system says it survives.

use crate::availability::Availability;
use schism_history::id::{ClientId, NodeId};
use schism_history::internal::text::DurationText;
use schism_history::seed::Ratio;
use schism_history::time::micros;
use std::fmt;
use std::time::Duration;

mod action;
mod aliases;
mod file_point;
mod hazard;
mod host;
mod interception;
mod manual_step;
mod nemesis;
mod preemption;
mod region;
mod server_error;
mod stored_data;
mod whole_system;

pub use action::word_of_action;
pub use action::{
    ACTION_NOTE, ALL_ACTIONS, ActionSet, ActionTraits, MemberChange, Standing, action_of_word,
    is_action_word,
};
pub use aliases::FAULT_ALIASES;
pub(crate) use aliases::main_fault_name;
pub use file_point::{FileCall, FilePoint};
pub use file_point::{FileOperation, without_numbers};
pub use hazard::{Hazard, OperatorStep};
pub use host::{
    EventReport, FactSource, HostFault, HostState, MemoryLimit, Seen, SupervisedExit, WakeUp,
};
pub use interception::{BAD_REPLIES, ReplyPart, SplitWrite};
pub use interception::{Caller, Interception, ReplyKind, ReplyLoss, Segment};
pub use manual_step::{Endpoint, ManualStep};
pub(crate) use nemesis::one_word;
pub use nemesis::{Disturbance, FaultKind, Nemesis, OTHER_CLAIM_WORDS};
pub use preemption::ThreadDelay;
pub use preemption::{
    ActiveStall, END_OF_PREEMPTION, PointKind, Points, Preemption, Selection, StallEvent,
    StallPlan, StalledThread, ThreadTraits,
};
pub use region::RegionFault;
pub use schism_base::disk_call::DiskCall;
#[doc(hidden)]
pub use server_error::ServerError;
pub use stored_data::KeptData;
pub use stored_data::{DamageKind, FilePattern, KeptPages};
pub use whole_system::{DOWNGRADES, NamedNode, TO_THE_END, TestKind, UPGRADES, is_version_change};

/// The name of the disturbance that ends a node of a target file and removes it from its cluster. `restart`
/// adds it again.
pub const REMOVE_MEMBER: &str = "remove-member";

/// The role that names the leader with the lowest term. It differs from `leader` only if two nodes report that they lead.
pub const OLDEST_LEADER: &str = "oldest-leader";

/// The disturbance that a claim names to allow [`Fault::ResetLink`].
pub const LINK_RESETS: &str = "link-resets";

/// One fault in a schedule, the end of one, or an action of an operator, such as a backup.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Fault {
    /// The process dies; everything that it wrote stays. Example: a segmentation fault, or the
    /// out-of-memory killer.
    Crash {
        /// The node that crashes.
        node: Target,
        /// When it crashes, relative to its effects; `None` means at once.
        point: Option<CrashPoint>,
    },
    /// The machine loses power. Only a prefix of each file's unsynced data survives.
    PowerLoss {
        /// The node that loses power.
        node: Target,
        /// When it loses power, relative to its effects; `None` means at once.
        point: Option<CrashPoint>,
        /// Percentage of each file's unsynced data that had reached the disk anyway.
        kept_percent: u8,
    },
    /// The process is asked to stop, handles that one event and exits. Example: a deployment.
    Stop {
        /// The node to stop.
        node: Target,
    },
    /// A node that is down starts again from what its disk kept.
    Restart {
        /// The node to start.
        node: Target,
    },
    /// The process freezes but keeps its connections. Example: a long garbage collection, a
    /// suspended VM.
    Pause {
        /// The node to freeze.
        node: Target,
    },
    /// A paused process continues. Everything that waited for it arrives at once.
    Resume {
        /// The node to continue.
        node: Target,
    },
    /// The network splits into groups. Nodes that are not named form one more group.
    Partition {
        /// The groups. Only nodes of the same group can reach each other.
        groups: Vec<Vec<Target>>,
    },
    /// One node is cut off from all others in both directions. Example: a pulled cable.
    Isolate {
        /// The node to cut off.
        node: Target,
    },
    /// Messages from one node to another are lost. Example: a broken route or firewall rule.
    Cut {
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
        /// Whether the opposite direction is cut as well.
        both: bool,
    },
    /// Ends all cuts, isolations, partitions and flapping links.
    Heal,
    /// Messages from one node to another are held back until a [`Fault::Release`]. Example: a stuck
    /// switch or proxy.
    Hold {
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
    },
    /// Delivers all messages that a [`Fault::Hold`] kept back, in order.
    Release {
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
    },
    /// One message is lost. Example: a full buffer.
    Drop {
        /// Number of the message on this link, from 1, counted from this step on.
        nth: u32,
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
    },
    /// One message is late, so others can overtake it. Example: a different route.
    Delay {
        /// Number of the message on this link, from 1, counted from this step on.
        nth: u32,
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
        /// Delay added to the usual latency.
        by: Duration,
    },
    /// A node's clock jumps ahead, so its timers fire early. To the node, this looks as if all
    /// others had stalled.
    Hurry {
        /// The node whose clock jumps.
        node: Target,
        /// How far the clock jumps.
        by: Duration,
    },
    /// A disturbance that the node under test implements itself; see
    /// [`Node::disturb`](crate::node::Node::disturb).
    Disturb {
        /// The node to disturb.
        node: Target,
        /// Name of the disturbance, defined by the node.
        name: String,
        /// Argument passed to the node, such as a size or a count.
        argument: u64,
        /// Duration of the disturbance, if it has one.
        lasts: Option<Duration>,
    },
    /// The process crashes repeatedly, and a supervisor restarts it each time.
    CrashLoop {
        /// The node that crashes.
        node: Target,
        /// Number of crashes; at most [`Fault::TIMES_MAX`] happen.
        times: u32,
        /// Time from one crash to the next.
        every: Duration,
    },
    /// All processes crash at once and restart. Example: a bad configuration is rolled out
    /// everywhere.
    RestartAll,
    /// Each node in turn is stopped, and started again half an interval later. Example: a
    /// deployment.
    RollingRestart {
        /// Time from one node's stop to the next one's.
        every: Duration,
    },
    /// A node needs longer for each event. Example: an overloaded or throttled machine.
    Slow {
        /// The slow node.
        node: Target,
        /// Extra time for each event: its effects leave this much later, and the next event waits
        /// as long.
        by: Duration,
        /// Duration of the fault.
        lasts: Duration,
    },
    /// A node's disk fails, fills up, lies about syncs, or loses data.
    Disk {
        /// The node whose disk is affected.
        node: Target,
        /// The fault of the disk.
        what: DiskFault,
    },
    /// A node's clock runs at a wrong speed, which affects its timers too.
    Clock {
        /// The node whose clock is affected.
        node: Target,
        /// The fault of the clock.
        what: ClockFault,
    },
    /// Each node receives messages only from its nearest neighbours on a ring. Together with them
    /// it is a bare majority, and no two nodes have the same one. Example: several broken routes.
    Ring {
        /// Order of the nodes on the ring. Nodes that are not named follow by their numbers.
        order: Vec<Target>,
    },
    /// The cluster splits into two halves that can both reach one node, but not each other.
    Bridge {
        /// The node that both halves can reach.
        node: Target,
    },
    /// The links between groups fail and recover repeatedly. Example: a loose contact, a flapping
    /// route. Nodes that are not named keep their links.
    Flap {
        /// The groups that lose each other.
        groups: Vec<Vec<Target>>,
        /// Time between two changes. The links are down first.
        every: Duration,
        /// Duration of the fault.
        lasts: Duration,
    },
    /// One message arrives twice. Example: an unnecessary retransmission.
    Double {
        /// Number of the message on this link, from 1, counted from this step on.
        nth: u32,
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
        /// Time from the first copy to the second.
        by: Duration,
    },
    /// One message waits until the next one on its link has passed. Example: two connections or
    /// routes.
    Swap {
        /// Number of the message on this link, from 1, counted from this step on.
        nth: u32,
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
    },
    /// One bit of a message is flipped in transit. Example: a bad cable, faulty memory in a switch.
    /// If the node's codec notices, the message is lost.
    Corrupt {
        /// Number of the message on this link, from 1, counted from this step on.
        nth: u32,
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
        /// Bit of the encoded message to flip, as [`Node::corrupt`](crate::node::Node::corrupt) counts
        /// it.
        bit: u64,
    },
    /// All messages from one node to another are affected for some time.
    Link {
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
        /// The effect on the messages.
        what: LinkFault,
        /// Duration of the fault.
        lasts: Duration,
    },
    /// A client sends its last unanswered request again, to the same node or another.
    Retry {
        /// The client that retries.
        client: ClientId,
        /// The node that gets the request.
        to: Target,
    },
    /// A client's request arrives twice at the node that it was sent to.
    DoubleRequest {
        /// Number of the client's request, from 1, counted from this step on.
        nth: u32,
        /// The client that sends the request.
        client: ClientId,
        /// Time from the first copy to the second.
        by: Duration,
    },
    /// A manual step: the schedule chooses which event happens next, instead of the virtual clock.
    Manual(ManualStep),
    /// Ends all faults of a node's machine: its disk, clock and speed are normal again, and a crash
    /// that still waits for its crash point is cancelled.
    Mend {
        /// The node to repair.
        node: Target,
    },
    /// An operator takes a backup of a node's data. It is restored into a new cluster after the run.
    /// Only real systems have backups.
    Backup {
        /// The node whose data is saved.
        node: Target,
    },
    /// Ends the faults of a link that last for some time, and cancels those that still wait for a
    /// single message on it.
    Clear {
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
    },
    /// All nodes of a region fail or restart at once. Example: an outage of a data centre.
    Region {
        /// Any node of the region.
        node: Target,
        /// The effect on the nodes.
        what: RegionFault,
    },
    /// Old messages arrive again, in their order: of each kind, the last one that the link has
    /// delivered. Example: a proxy that repeats requests after a reconnect.
    Echo {
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
    },
    /// The machine loses power after the kernel has written unsynced pages in any order. All changes of
    /// names are kept. A file grows only up to the first new page that it loses, unless it
    /// [gets zeros](KeptPages::and_zeros).
    PowerLossKeepingPages {
        /// The node that loses power.
        node: Target,
        /// When it loses power, relative to its effects; `None` means at once.
        point: Option<CrashPoint>,
        /// The pages that had reached the disk.
        pages: KeptPages,
    },
    /// Damage that hits only some files, among which its bits and files are counted.
    FileDamage {
        /// The node whose disk is affected.
        node: Target,
        /// The damage: a torn or misdirected write, a flipped bit or a lost file. Other faults have no effect.
        what: DiskFault,
        /// The files that it may hit.
        files: FilePattern,
    },
    /// All unsynced data reaches the disk, as it does when it has aged for about half a minute.
    WriteBack {
        /// The node whose data becomes durable.
        node: Target,
    },
    /// A crash or a power loss at an operation on a real file.
    AtFile {
        /// The node that goes down.
        node: Target,
        /// When it goes down.
        point: FilePoint,
        /// The unsynced data that stays; `None` for a crash.
        kept: Option<KeptData>,
    },
    /// Threads of a program stall between two system calls, at some of its *locks*: before or after an atomic
    /// instruction, or a call of a library. Example: the scheduler gives the processor to another program.
    Stall {
        /// The node whose threads stall.
        node: Target,
        /// Selects the nth lock of each group in the program's code, from 1. Each stalls only one thread.
        nth: u32,
        /// The size of these groups.
        every: u32,
        /// Duration of each stall.
        by: Duration,
        /// Duration of the fault.
        lasts: Duration,
    },
    /// The clients of a running system pad the values that they put from now on.
    PadValues {
        /// The size of a value, at most [`Fault::VALUE_SIZE_MAX`]; 0 ends the padding.
        bytes: u32,
    },
    /// A test command of a target file starts.
    Run {
        /// The name of its file.
        command: String,
        /// Decides its random numbers. If it is `None`, the seed of the schedule does.
        seed: Option<u64>,
    },
    /// The TCP connections between two nodes are reset at both ends, and the data in transit is lost. Example: a
    /// firewall or a load balancer forgets them. Only tokio services and running systems have it.
    ResetLink {
        /// One node.
        from: Target,
        /// The other node.
        to: Target,
    },
    /// All faults end but those of the nodes that may be away, and writes must succeed. Later steps wait for the
    /// result.
    Available {
        /// The nodes that may be away, and the time for each write.
        claim: Availability,
        /// How long writes must go on succeeding after the first.
        lasts: Duration,
    },
    /// An operator performs an action of a target file. Its command runs while the steps go on.
    Act {
        /// The node that it concerns.
        node: Target,
        /// The name of its table `[actions.NAME]`.
        name: String,
    },
    /// The operator undoes an action, as soon as that is possible.
    Undo {
        /// The node of the action.
        node: Target,
        /// The name of the action.
        name: String,
    },
    /// The threads of a program run some time after an input has arrived, so they find several inputs ready. Every
    /// machine does that, so no claim has to name it.
    WakeLate {
        /// The node whose threads are late.
        node: Target,
        /// The delay, at most [`Fault::WAKE_DELAY_MAX`].
        by: Duration,
        /// Duration of the step.
        lasts: Duration,
    },
    /// A reply on a TCP connection is lost after its request has arrived.
    Intercept(Box<Interception>),
    /// A step of the operator that runs no action.
    Operator(OperatorStep),
    /// One thread of a program at a time is preempted, while the others run. In a schedule, it is a form of `stall`.
    #[non_exhaustive]
    Preempt {
        /// The node whose threads are preempted.
        node: Target,
        /// Where that happens.
        plan: Preemption,
        /// Duration of each preemption.
        by: Duration,
        /// Duration of the fault. No preemption outlasts it.
        lasts: Duration,
    },
}

impl Fault {
    /// Other crates cannot construct [`Fault::Preempt`] themselves.
    #[must_use]
    pub const fn preempt(node: Target, plan: Preemption, by: Duration, lasts: Duration) -> Fault {
        Fault::Preempt { node, plan, by, lasts }
    }

    /// Whether this is the disturbance [`REMOVE_MEMBER`].
    #[must_use]
    pub fn removes_member(&self) -> bool {
        matches!(self, Fault::Disturb { name, .. } if name == REMOVE_MEMBER)
    }

    /// The largest size of a padded value, in bytes.
    pub const VALUE_SIZE_MAX: u32 = 1_000_000;

    /// The longest delay of a wake-up. A longer one is a pause.
    pub const WAKE_DELAY_MAX: Duration = Duration::from_millis(100);

    /// The largest number of crashes in one crash loop.
    pub const TIMES_MAX: u32 = 100;

    /// The kind that the claim must name for this fault to take effect; `None` if this step is no
    /// fault, such as the end of one.
    #[must_use]
    pub const fn kind(&self) -> Option<FaultKind> {
        match self {
            Fault::Crash { .. } | Fault::CrashLoop { .. } | Fault::RestartAll => {
                Some(FaultKind::Crashes)
            }
            Fault::PowerLoss { .. } | Fault::PowerLossKeepingPages { .. } => {
                Some(FaultKind::PowerLoss)
            }
            Fault::AtFile { kept: None, .. } => Some(FaultKind::Crashes),
            Fault::AtFile { .. } => Some(FaultKind::PowerLoss),
            Fault::FileDamage { .. } => Some(FaultKind::Damage),
            Fault::Stop { .. } | Fault::RollingRestart { .. } => Some(FaultKind::Stops),
            Fault::Pause { .. } | Fault::Stall { .. } | Fault::Preempt { .. } => {
                Some(FaultKind::Pauses)
            }
            Fault::Partition { .. }
            | Fault::Isolate { .. }
            | Fault::Cut { .. }
            | Fault::Ring { .. }
            | Fault::Bridge { .. }
            | Fault::Flap { .. } => Some(FaultKind::Partitions),
            Fault::Hold { .. } => Some(FaultKind::Holds),
            Fault::Drop { .. } => Some(FaultKind::Loss),
            Fault::Delay { .. } => Some(FaultKind::Delays),
            Fault::Hurry { .. } => Some(FaultKind::Hurry),
            Fault::Disturb { .. } | Fault::Act { .. } | Fault::ResetLink { .. } => {
                Some(FaultKind::Disturbances)
            }
            Fault::Slow { .. } => Some(FaultKind::Slowness),
            Fault::Disk { what, .. } => Some(what.kind()),
            Fault::Clock { .. } => Some(FaultKind::Clocks),
            Fault::Double { .. } | Fault::Echo { .. } => Some(FaultKind::Doubles),
            Fault::Swap { .. } => Some(FaultKind::Overtaking),
            Fault::Corrupt { .. } => Some(FaultKind::Corruption),
            Fault::Link { what, .. } => Some(what.kind()),
            Fault::Retry { .. } | Fault::DoubleRequest { .. } => Some(FaultKind::Retries),
            Fault::Region { what, .. } => match what {
                RegionFault::Crash => Some(FaultKind::Crashes),
                RegionFault::PowerLoss => Some(FaultKind::PowerLoss),
                RegionFault::Isolate => Some(FaultKind::Partitions),
                RegionFault::Restart => None,
            },
            Fault::Manual(step) => step.kind(),
            Fault::Intercept(what) => Some(what.loss.kind()),
            Fault::Restart { .. }
            | Fault::WakeLate { .. }
            | Fault::Resume { .. }
            | Fault::Heal
            | Fault::Release { .. }
            | Fault::Mend { .. }
            | Fault::Backup { .. }
            | Fault::Operator(_)
            | Fault::WriteBack { .. }
            | Fault::PadValues { .. }
            | Fault::Run { .. }
            | Fault::Available { .. }
            | Fault::Undo { .. }
            | Fault::Clear { .. } => None,
        }
    }
}

/// Lists all targets of a fault in the order of its text. `$iter` is `iter` or `iter_mut`, and
/// `$node` is `node` or `node_mut`.
macro_rules! list_targets {
    ($fault:expr, $iter:ident, $node:ident) => {
        match $fault {
            Fault::Crash { node, .. }
            | Fault::PowerLoss { node, .. }
            | Fault::PowerLossKeepingPages { node, .. }
            | Fault::FileDamage { node, .. }
            | Fault::Stop { node }
            | Fault::Restart { node }
            | Fault::Pause { node }
            | Fault::Resume { node }
            | Fault::Isolate { node }
            | Fault::Hurry { node, .. }
            | Fault::WakeLate { node, .. }
            | Fault::Disturb { node, .. }
            | Fault::Act { node, .. }
            | Fault::Undo { node, .. }
            | Fault::Operator(OperatorStep::Contact(node) | OperatorStep::Revive(node))
            | Fault::CrashLoop { node, .. }
            | Fault::Slow { node, .. }
            | Fault::Disk { node, .. }
            | Fault::Bridge { node }
            | Fault::Retry { to: node, .. }
            | Fault::Clock { node, .. }
            | Fault::Mend { node }
            | Fault::Backup { node }
            | Fault::WriteBack { node }
            | Fault::AtFile { node, .. }
            | Fault::Stall { node, .. }
            | Fault::Preempt { node, .. }
            | Fault::Region { node, .. }
            | Fault::Manual(ManualStep::Fire { node, .. } | ManualStep::Sync { node }) => {
                vec![node]
            }
            Fault::Cut { from, to, .. }
            | Fault::Hold { from, to }
            | Fault::Release { from, to }
            | Fault::Drop { from, to, .. }
            | Fault::Delay { from, to, .. }
            | Fault::Double { from, to, .. }
            | Fault::Echo { from, to }
            | Fault::ResetLink { from, to }
            | Fault::Swap { from, to, .. }
            | Fault::Corrupt { from, to, .. }
            | Fault::Link { from, to, .. }
            | Fault::Clear { from, to }
            | Fault::Manual(
                ManualStep::Repeat { from, to, .. } | ManualStep::Lose { from, to, .. },
            ) => vec![from, to],
            Fault::Partition { groups } | Fault::Flap { groups, .. } => {
                groups.$iter().flatten().collect()
            }
            Fault::Ring { order } => order.$iter().collect(),
            Fault::Intercept(what) => what.$iter().collect(),
            Fault::Manual(ManualStep::Deliver { from, to, .. }) => {
                [from, to].into_iter().filter_map(Endpoint::$node).collect()
            }
            Fault::Manual(
                ManualStep::Begin
                | ManualStep::End
                | ManualStep::Next { .. }
                | ManualStep::GiveUp { .. },
            )
            | Fault::DoubleRequest { .. }
            | Fault::Operator(OperatorStep::Form | OperatorStep::SkipSetupWrite)
            | Fault::PadValues { .. }
            | Fault::Run { .. }
            | Fault::Available { .. }
            | Fault::Heal
            | Fault::RestartAll
            | Fault::RollingRestart { .. } => Vec::new(),
        }
    };
}

impl Fault {
    /// All targets that the fault names, in the order of its text.
    #[must_use]
    pub fn targets(&self) -> Vec<&Target> {
        list_targets!(self, iter, node)
    }

    /// The targets that decide whether a fault model with roles allows the fault. A crash or a pause at a reply hits
    /// only the server.
    #[must_use]
    pub fn affected_targets(&self) -> Vec<&Target> {
        match self {
            Fault::Intercept(it) if matches!(it.loss, ReplyLoss::Crash | ReplyLoss::Pause(_)) => {
                Vec::from_iter(&it.server)
            }
            _ => self.targets(),
        }
    }

    /// Like [`Fault::targets`], but mutable.
    pub fn targets_mut(&mut self) -> Vec<&mut Target> {
        list_targets!(self, iter_mut, node_mut)
    }
}

/// The node that a step is about, by name or by the role that it holds when the step happens.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Target {
    /// The node with this name.
    Node(NodeId),
    /// The node that currently reports this role. Among several, the highest term wins, then the
    /// lowest id. `leader@orders` is a role in one [group](crate::group).
    Role(String),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Node(id) => write!(f, "{id}"),
            Target::Role(role) => f.write_str(role),
        }
    }
}

impl From<NodeId> for Target {
    fn from(id: NodeId) -> Target {
        Target::Node(id)
    }
}

/// The point between two effects of a node at which it crashes.
///
/// A node's effects leave in one ordered list, and a process can die between any two of them. This
/// is how the checker finds an answer that was sent before its write was durable.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum CrashPoint {
    /// Just before the node's next effect of this kind, in whichever event that comes.
    Before(EffectKind),
    /// After this number of effects of the next event that the node handles.
    AfterEffect(u32),
}

/// The kinds of effect that a crash point can name.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum EffectKind {
    /// Making written data durable.
    Sync,
    /// Sending a message to another node.
    Send,
    /// Answering a client.
    Answer,
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CrashPoint::Before(EffectKind::Sync) => f.write_str("before its next sync"),
            CrashPoint::Before(EffectKind::Send) => f.write_str("before its next send"),
            CrashPoint::Before(EffectKind::Answer) => f.write_str("before its next answer"),
            CrashPoint::AfterEffect(n) => write!(f, "after effect {n} of its next event"),
        }
    }
}

/// A fault of a disk.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum DiskFault {
    /// The next call of this kind fails. Example: a bad sector, a lost path to the storage. The
    /// node stops there, unless it used a `try_` method.
    Fails {
        /// The call that fails.
        call: DiskCall,
        /// Percentage of a failed append that is written all the same, or of the unsynced data that
        /// a failed sync makes durable all the same.
        kept_percent: u8,
    },
    /// Each write fails for some time because no space is left.
    Full {
        /// Duration of the fault.
        lasts: Duration,
        /// Percentage of an append that still finds space.
        kept_percent: u8,
    },
    /// Each sync takes longer for some time. Example: a worn disk, a busy array, a backup on the
    /// same host.
    Slow {
        /// Extra time for each sync.
        by: Duration,
        /// Duration of the fault.
        lasts: Duration,
    },
    /// Syncs succeed for some time without making anything durable. Example: a drive that ignores
    /// cache flushes.
    Lies {
        /// Duration of the fault.
        lasts: Duration,
    },
    /// Only the first half of the next write reaches the disk; the rest is zeros. No error is
    /// reported.
    Tears,
    /// The next write lands at a wrong position in its file and overwrites what was there.
    Misdirects,
    /// One bit of durable data is flipped. Example: decay in a sector that was not read for a long
    /// time.
    Flips {
        /// Position of the bit, counted through all files. It wraps around at the end.
        bit: u64,
    },
    /// The node goes down, and one whole file is lost. Example: a directory that was never synced.
    Loses {
        /// Number of the file, from 1, in the order of creation. It wraps around at the end.
        file: u32,
    },
    /// The node goes down and its disk is emptied. Example: a replaced machine.
    Wiped,
    /// The node goes down and its disk returns to its state at the node's last start. Example: an
    /// old image was restored.
    Reverted,
    /// Like [`DiskFault::Fails`], for a later call. The calls before it succeed.
    FailsLater {
        /// Number of the call among those of its kind, from 2, counted from the step on.
        nth: u32,
        /// The kind of call.
        call: DiskCall,
        /// See [`DiskFault::Fails`].
        kept_percent: u8,
    },
    /// A read or a write transfers only about half of its bytes, and returns their number. Example: an error of the
    /// disk that is over before the next call.
    Short {
        /// Number of the call among those of its kind, from 1, counted from the step on.
        nth: u32,
        /// One of [`DiskCall::TRANSFERS`].
        call: DiskCall,
    },
}

impl DiskFault {
    /// The failure of the call with this number, from 1.
    #[must_use]
    pub const fn failure(nth: u32, call: DiskCall, kept_percent: u8) -> DiskFault {
        match nth {
            0 | 1 => DiskFault::Fails { call, kept_percent },
            _ => DiskFault::FailsLater { nth, call, kept_percent },
        }
    }

    /// The kind of call for which this fault waits, if it hits only one call.
    #[must_use]
    pub const fn aimed_call(self) -> Option<DiskCall> {
        match self {
            DiskFault::Fails { call, .. }
            | DiskFault::FailsLater { call, .. }
            | DiskFault::Short { call, .. } => Some(call),
            _ => None,
        }
    }

    /// The kind that the claim must name for this fault.
    #[must_use]
    pub const fn kind(self) -> FaultKind {
        match self {
            DiskFault::Fails { .. }
            | DiskFault::FailsLater { .. }
            | DiskFault::Short { .. }
            | DiskFault::Full { .. } => FaultKind::DiskErrors,
            DiskFault::Slow { .. } => FaultKind::Slowness,
            DiskFault::Lies { .. } => FaultKind::DiskLies,
            DiskFault::Tears
            | DiskFault::Misdirects
            | DiskFault::Flips { .. }
            | DiskFault::Loses { .. }
            | DiskFault::Wiped
            | DiskFault::Reverted => FaultKind::Damage,
        }
    }
}

impl fmt::Display for DiskFault {
    /// Writes the words that follow `disk n2` in a schedule. `Wiped` and `Reverted` have steps of
    /// their own there.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |duration| DurationText(micros(duration));
        match *self {
            DiskFault::Fails { call, kept_percent } => {
                write!(f, "fails its next {call}")?;
                write_kept(f, kept_percent)
            }
            DiskFault::FailsLater { nth, call, kept_percent } => {
                write!(f, "fails its {nth}{} {call}", crate::schedule::lexer::ordinal_ending(nth))?;
                write_kept(f, kept_percent)
            }
            DiskFault::Short { nth: 0 | 1, call } => write!(f, "shortens its next {call}"),
            DiskFault::Short { nth, call } => {
                write!(
                    f,
                    "shortens its {nth}{} {call}",
                    crate::schedule::lexer::ordinal_ending(nth)
                )
            }
            DiskFault::Full { lasts, kept_percent } => {
                write!(f, "is full for {}", text(lasts))?;
                write_kept(f, kept_percent)
            }
            DiskFault::Slow { by, lasts } => {
                write!(f, "is slow by {} for {}", text(by), text(lasts))
            }
            DiskFault::Lies { lasts } => write!(f, "lies for {}", text(lasts)),
            DiskFault::Tears => f.write_str("tears its next write"),
            DiskFault::Misdirects => f.write_str("misdirects its next write"),
            DiskFault::Flips { bit } => write!(f, "flips bit {bit}"),
            DiskFault::Loses { file } => write!(f, "loses file {file}"),
            DiskFault::Wiped => f.write_str("wiped"),
            DiskFault::Reverted => f.write_str("reverted"),
        }
    }
}

fn write_kept(f: &mut fmt::Formatter<'_>, percent: u8) -> fmt::Result {
    if percent == 0 { Ok(()) } else { write!(f, " keeping {percent}%") }
}

/// A fault of a clock. It lasts until the quiesce phase, a [`Fault::Mend`] or
/// the next fault of the same clock. A clock never goes back; a jump ahead is
/// [`Fault::Hurry`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ClockFault {
    /// The clock runs too fast or too slow. Example: a cheap or hot oscillator.
    Drifts {
        /// Deviation in percent, from [`ClockFault::SLOWEST`] to [`ClockFault::FASTEST`].
        percent: i16,
    },
    /// The clock alternates between too fast and too slow. Example: a clock that is corrected too
    /// hard.
    Wobbles {
        /// Deviation in percent, at most [`ClockFault::SWING_MAX`].
        percent: u8,
        /// Time between two changes of speed.
        every: Duration,
    },
    /// The clock gets a new random speed after each [`ClockFault::SLICE`]. Example: a virtual
    /// machine with stolen CPU time.
    Jitters {
        /// Largest deviation in percent, in both directions.
        percent: u8,
    },
    /// The clock stops, then continues from the same reading. Example: a machine that was suspended
    /// without notice.
    Freezes {
        /// Time for which the clock is stopped.
        lasts: Duration,
    },
}

impl ClockFault {
    /// The slowest drift, in percent.
    pub const SLOWEST: i16 = -90;
    /// The fastest drift, in percent.
    pub const FASTEST: i16 = 900;
    /// The largest deviation of an unsteady clock, in percent.
    pub const SWING_MAX: u8 = 90;
    /// Time for which a jittering clock keeps one speed.
    pub const SLICE: Duration = Duration::from_millis(50);
}

/// The effect on the messages from one node to another while the fault lasts.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum LinkFault {
    /// A share of the messages is lost. Example: a bad cable, radio, an overloaded switch. A share
    /// of 1 is a complete outage.
    Loses {
        /// Share of the messages that are lost.
        ratio: Ratio,
    },
    /// All messages are late. Example: a long detour, a full buffer.
    Late {
        /// Delay added to the usual latency.
        by: Duration,
    },
    /// The link is congested: messages pass one after the other at a limited rate, and the rest
    /// wait in a queue.
    Narrow {
        /// Number of messages that pass per second; at least 1.
        per_second: u32,
        /// Number of messages that can wait in the queue.
        queue: u32,
        /// Decides which message is dropped if the queue is full.
        overflow: Overflow,
    },
}

/// The behaviour of a link whose queue is full.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Overflow {
    /// Drops the new message (tail drop), as most routers do.
    DropNewest,
    /// Drops the message that has waited longest and queues the new one.
    DropOldest,
    /// Drops nothing: the queue grows, as if the sender were throttled.
    Block,
}

impl LinkFault {
    /// The kind that the claim must name for this fault.
    #[must_use]
    pub const fn kind(self) -> FaultKind {
        match self {
            LinkFault::Loses { .. } => FaultKind::Loss,
            LinkFault::Late { .. } => FaultKind::Delays,
            LinkFault::Narrow { .. } => FaultKind::Congestion,
        }
    }
}

impl Overflow {
    /// All policies.
    pub const ALL: [Overflow; 3] = [Overflow::DropNewest, Overflow::DropOldest, Overflow::Block];

    /// The word for this policy in schedules.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Overflow::DropNewest => "drop-newest",
            Overflow::DropOldest => "drop-oldest",
            Overflow::Block => "block",
        }
    }
}
