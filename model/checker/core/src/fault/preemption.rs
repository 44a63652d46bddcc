//! Says where the threads of a program are preempted, and records where they have stood.

use schism_history::id::NodeId;
use schism_history::internal::text::DurationText;
use schism_history::seed::Draws;
use schism_history::time::{Time, micros};
use std::fmt;
use std::time::Duration;

/// The name with which [`Node::disturb`](crate::node::Node::disturb) tells a program that its preempted thread may go on.
pub const END_OF_PREEMPTION: &str = "end of preemption";

/// A kind of injection point for threads.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum PointKind {
    /// An instruction in native code, such as the start of a basic block.
    Block,
    /// An instruction by which generated code takes or releases a lock.
    Monitor,
    /// Before or after a system call.
    Call,
    /// Before or after a sync.
    Sync,
    /// After a printed line.
    Line,
}

impl PointKind {
    pub const ALL: [PointKind; 5] =
        [PointKind::Block, PointKind::Monitor, PointKind::Call, PointKind::Sync, PointKind::Line];

    pub(crate) const fn word(self) -> &'static str {
        match self {
            PointKind::Block => "block",
            PointKind::Monitor => "monitor",
            PointKind::Call => "call",
            PointKind::Sync => "sync",
            PointKind::Line => "line",
        }
    }
}

/// Selects among the points of one kind.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Selection {
    /// The point with this number.
    One(u32),
    /// One of several parts into which a digest divides the points.
    Share {
        /// The part, from 1.
        nth: u32,
        /// The number of parts.
        every: u32,
    },
}

impl Selection {
    pub const ALL: Selection = Selection::Share { nth: 1, every: 1 };
}

/// Some injection points of one kind.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Points {
    /// Their kind.
    pub kind: PointKind,
    /// Which of them are meant.
    pub selection: Selection,
}

/// The points of a [`Fault::Preempt`](super::Fault::Preempt), and the conditions under which they act.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Preemption {
    /// Each acts once.
    pub points: Points,
    /// The visit at which a point acts, from 1.
    pub visit: u32,
    /// No visit counts until a thread has reached one of these.
    pub trigger: Option<Points>,
    /// A point that is reached within this time never acts, which leaves the rare ones.
    pub warm_up: Duration,
}

impl Preemption {
    pub const fn at(points: Points) -> Preemption {
        Preemption { points, visit: 1, trigger: None, warm_up: Duration::ZERO }
    }

    /// Replaces the points whose numbers differ in another build by a share of all. A thread then stalls several times,
    /// so each stall may get shorter.
    pub fn widen(&mut self, by: &mut Duration, draws: &mut Draws) {
        let is_stable = |points: &Points| points.kind == PointKind::Line;
        self.trigger = self.trigger.filter(is_stable);
        if !is_stable(&self.points) {
            let every = 1 << draws.below(if self.points.kind == PointKind::Block { 8 } else { 3 });
            self.points.selection =
                Selection::Share { nth: 1 + draws.below(every) as u32, every: every as u32 };
            *by = Duration::from_micros(micros(*by) >> draws.below(4));
        }
    }
}

impl fmt::Display for Points {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind.word();
        match self.selection {
            Selection::One(number) => write!(f, "{kind} {number}"),
            Selection::Share { nth, every } => write!(f, "{kind} {nth} of every {every}"),
        }
    }
}

impl fmt::Display for Preemption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.points)?;
        if self.visit > 1 {
            write!(f, " on visit {}", self.visit)?;
        }
        if let Some(trigger) = self.trigger {
            write!(f, " after {trigger}")?;
        }
        if !self.warm_up.is_zero() {
            write!(f, " unless reached within {}", DurationText(micros(self.warm_up)))?;
        }
        Ok(())
    }
}

/// A step `stall` that lasts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ActiveStall {
    /// Its index.
    pub step: usize,
    /// Where threads stall.
    pub plan: StallPlan,
    /// The duration of each stall.
    pub by: Duration,
}

impl ActiveStall {
    /// The longest stall that is no outage.
    pub const BRIEF_MAX: Duration = Duration::from_millis(50);
    /// Whether peers may take the node for dead. It then counts against the claim's limit, as a paused node does.
    pub fn is_outage(self) -> bool {
        matches!(self.plan, StallPlan::Preemption(_)) && self.by > ActiveStall::BRIEF_MAX
    }
}

/// The points of a step `stall`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StallPlan {
    /// Those of a [`Fault::Stall`](super::Fault::Stall).
    Locks {
        /// The lock in each group, from 1.
        nth: u32,
        /// The size of the groups.
        every: u32,
    },
    /// Those of a [`Fault::Preempt`](super::Fault::Preempt).
    Preemption(Preemption),
}

/// The points that a program has besides its system calls.
#[derive(Clone, Copy, Default, Debug)]
pub struct ThreadTraits {
    /// An estimate of the number of points in native code.
    pub blocks: u64,
    /// Whether its executable can have breakpoints.
    pub has_locks: bool,
    /// Whether it may be a JVM.
    pub has_monitors: bool,
}

impl ThreadTraits {
    /// The races that a search cannot reach, for the report of a pass.
    pub const fn unexplored_races(self) -> Option<&'static str> {
        match self {
            ThreadTraits { has_locks: true, .. } => None,
            ThreadTraits { has_monitors: true, .. } => {
                Some("races between system calls, except at the locks of a JVM")
            }
            ThreadTraits { blocks: 0, .. } => Some("races between system calls"),
            _ => Some("races between system calls, except in native libraries"),
        }
    }
}

/// A thread that begins to stall.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StalledThread {
    /// Its id and its name.
    pub thread: String,
    /// The number of its point.
    pub point: u32,
    /// The point in words, such as ``before `fsync` ``.
    pub position: String,
}

/// A report of a program's adapter.
#[derive(Clone, Debug)]
pub enum StallEvent {
    /// A thread stalls.
    Began(StalledThread),
    /// The preempted thread goes on. Holds the threads that have run meanwhile.
    Ended(Vec<String>),
}

/// The record of one stall.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ThreadDelay {
    pub step: usize,
    pub node: NodeId,
    pub stalled: StalledThread,
    pub at: Time,
    pub until: Time,
    /// The threads that ran meanwhile. `None` if the end was not reported, so that `until` is only a limit.
    pub overtakers: Option<Vec<String>>,
}
