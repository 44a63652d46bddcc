//! Expectations in scenarios, such as "within 2 s all nodes follow one leader", and what a run
//! records so that they can be checked.

use crate::fault::Target;
use schism_history::history::Moment;
use schism_history::id::{ClientId, NodeId};
use schism_history::time::Time;
use schism_reference::fact::NodeSet;
use std::borrow::Cow;
use std::time::Duration;

/// A condition and the time in which it must hold.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Expectation {
    /// The condition.
    pub condition: ExpectedCondition,
    /// When it must hold, relative to the step.
    pub window: ExpectationWindow,
}

/// The time in which a condition must hold, relative to its step.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ExpectationWindow {
    /// The condition must hold when the step runs.
    Now,
    /// The condition must hold at least once between the step and this time after it.
    Within(Duration),
    /// The condition must hold without interruption from the step until this time after it.
    For(Duration),
    /// Like [`ExpectationWindow::Within`]. If the condition did not hold by then, all faults end at
    /// once, and no further ones begin: the experiment is aborted.
    WithinOrAbort(Duration),
}

impl ExpectationWindow {
    /// How long after the step the result is known.
    #[must_use]
    pub const fn duration(self) -> Duration {
        match self {
            ExpectationWindow::Now => Duration::ZERO,
            ExpectationWindow::Within(span)
            | ExpectationWindow::For(span)
            | ExpectationWindow::WithinOrAbort(span) => span,
        }
    }
}

/// The conditions that a scenario can expect. An empty `nodes` means all nodes that are up.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ExpectedCondition {
    /// Each of these nodes regards exactly `members` as members of the cluster.
    SeeMembers {
        /// The nodes whose view is checked.
        nodes: Vec<Target>,
        /// The expected members; if empty, the nodes in `nodes`.
        members: Vec<Target>,
    },
    /// All of these nodes regard the same node as the leader, and it does lead.
    OneLeader {
        /// The nodes whose view is checked.
        nodes: Vec<Target>,
    },
    /// None of these nodes knows a leader.
    NoLeader {
        /// The nodes whose view is checked.
        nodes: Vec<Target>,
    },
    /// If `expected` is `true`, one of these nodes leads; otherwise, none of them does.
    Leads {
        /// The possible leaders.
        nodes: Vec<Target>,
        /// `true` if one must lead, `false` if none may.
        expected: bool,
    },
    /// A node leads a later term than any leader had at the time of the step.
    NewLeader,
    /// The leader at the time of the step no longer leads.
    LeaderStepsDown,
    /// If `expected` is `true`, one of these nodes receives a write that is acknowledged within the
    /// window; otherwise, no such write is acknowledged.
    Writes {
        /// The nodes that receive the writes.
        nodes: Vec<Target>,
        /// `true` if a write must be acknowledged, `false` if none may be.
        expected: bool,
    },
    /// Each of these nodes has applied everything that was known to be committed at the time of the
    /// step.
    CatchUp {
        /// The nodes that must catch up.
        nodes: Vec<Target>,
    },
    /// For a second, clients are served as before the first fault: at least 90% as many of their
    /// operations succeed. Only clients that were served before the fault count.
    Baseline,
    /// At least this share of the writes that clients send within the window is acknowledged in it.
    /// A write that is still open at its end counts only if it has waited longer than every
    /// acknowledged one.
    WriteShare {
        /// The share in percent.
        percent: u8,
    },
    /// The gauge has an expected value at each of these nodes. A node that is down, or that has not
    /// reported the gauge yet, has no value and neither meets nor breaks the expectation.
    Gauge {
        /// Name of the gauge.
        name: String,
        /// The nodes whose gauge is checked; if empty, all that have a value.
        nodes: Vec<Target>,
        /// The values that are expected.
        expected: GaugeRange,
    },
}

/// The values that are expected of a gauge.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum GaugeRange {
    /// Exactly this value.
    Is(u64),
    /// Any smaller value.
    Below(u64),
    /// Any larger value.
    Above(u64),
    /// The value that the gauge had before the first fault of the run, or before the step if no
    /// fault came earlier. Within a time, the gauge must return to it if it changes at all.
    Back,
}

impl ExpectedCondition {
    /// The nodes and roles it names, in the order of its text form.
    #[must_use]
    pub fn targets(&self) -> Vec<&Target> {
        match self {
            ExpectedCondition::SeeMembers { nodes, members } => {
                nodes.iter().chain(members).collect()
            }
            ExpectedCondition::OneLeader { nodes }
            | ExpectedCondition::NoLeader { nodes }
            | ExpectedCondition::Leads { nodes, .. }
            | ExpectedCondition::Writes { nodes, .. }
            | ExpectedCondition::Gauge { nodes, .. }
            | ExpectedCondition::CatchUp { nodes } => nodes.iter().collect(),
            ExpectedCondition::NewLeader
            | ExpectedCondition::LeaderStepsDown
            | ExpectedCondition::WriteShare { .. }
            | ExpectedCondition::Baseline => Vec::new(),
        }
    }

    /// Like [`ExpectedCondition::targets`], but mutable.
    pub fn targets_mut(&mut self) -> Vec<&mut Target> {
        match self {
            ExpectedCondition::SeeMembers { nodes, members } => {
                nodes.iter_mut().chain(members).collect()
            }
            ExpectedCondition::OneLeader { nodes }
            | ExpectedCondition::NoLeader { nodes }
            | ExpectedCondition::Leads { nodes, .. }
            | ExpectedCondition::Writes { nodes, .. }
            | ExpectedCondition::Gauge { nodes, .. }
            | ExpectedCondition::CatchUp { nodes } => nodes.iter_mut().collect(),
            ExpectedCondition::NewLeader
            | ExpectedCondition::LeaderStepsDown
            | ExpectedCondition::WriteShare { .. }
            | ExpectedCondition::Baseline => Vec::new(),
        }
    }

    /// Whether this is a safety condition, which must hold no matter which other faults occur. The
    /// others are liveness conditions, which additional faults may delay.
    #[must_use]
    pub const fn is_safety(&self) -> bool {
        matches!(self, ExpectedCondition::Writes { expected: false, .. })
    }

    /// The clause of the `scenario` property that fails if the condition does not hold.
    #[must_use]
    pub fn clause(&self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            // Each gauge is a failure of its own.
            ExpectedCondition::Gauge { name, .. } => return Cow::Owned(format!("gauge {name}")),
            ExpectedCondition::SeeMembers { .. } => "membership view",
            ExpectedCondition::OneLeader { .. } => "all follow one leader",
            ExpectedCondition::NoLeader { .. } => "no leader is followed",
            ExpectedCondition::Leads { expected: true, .. } => "somebody leads",
            ExpectedCondition::Leads { expected: false, .. } => "nobody leads",
            ExpectedCondition::NewLeader => "a new leader",
            ExpectedCondition::LeaderStepsDown => "the leader steps down",
            ExpectedCondition::Writes { expected: true, .. } => "writes are acknowledged",
            ExpectedCondition::Writes { expected: false, .. } => "no write is acknowledged",
            ExpectedCondition::WriteShare { .. } => "enough writes are acknowledged",
            ExpectedCondition::CatchUp { .. } => "nodes catch up",
            ExpectedCondition::Baseline => "back to the baseline",
        })
    }
}

/// A client that sends requests at a fixed interval: one step instead of hundreds.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Load {
    /// The client that sends the requests.
    pub client: ClientId,
    /// The node or role that receives them.
    pub to: Target,
    /// Time between two requests.
    pub every: Duration,
    /// Duration of the load.
    pub lasts: Duration,
}

impl Load {
    /// Maximum number of requests of one load.
    pub const REQUESTS_MAX: u64 = 100_000;
}

/// The beliefs of a node about the cluster.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Debug)]
pub struct ClusterView {
    /// The node that it regards as the leader.
    pub leader: Option<NodeId>,
    /// The live members it knows, including itself; `None` if the node does not report them.
    pub members: Option<NodeSet>,
}

/// The status of a node between two recorded changes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct NodeStatus {
    /// Whether the process is running.
    pub up: bool,
    /// The term that it leads, if it reports itself as the leader.
    pub leading_term: Option<u64>,
    /// Its beliefs about the cluster.
    pub cluster_view: ClusterView,
}

/// A change of a node's status.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StatusChange {
    /// When the status changed.
    pub at: Moment,
    /// The node whose status changed.
    pub node: NodeId,
    /// The new status.
    pub status: NodeStatus,
}

/// An expectation whose step has run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ActiveExpectation {
    /// Index of the step in the schedule.
    pub step: usize,
    /// When the step ran.
    pub at: Moment,
    /// The expectation, with roles replaced by the nodes that held them at the time.
    pub expect: Expectation,
}

impl ActiveExpectation {
    /// When the result is known.
    #[must_use]
    pub fn deadline(&self) -> Time {
        self.at.time + self.expect.window.duration()
    }
}

/// The data that a run records for expectations. Empty if its schedule has none.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct ExpectationLog {
    /// The expectations, in the order of their steps.
    pub entries: Vec<ActiveExpectation>,
    /// The status changes of all nodes, in order, beginning with the first report of each.
    pub status_changes: Vec<StatusChange>,
    /// When the first fault took effect.
    pub first_fault: Option<Moment>,
}

/// The result of an expectation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExpectationResult {
    /// Index of the step in the schedule.
    pub step: usize,
    /// When the step ran.
    pub at: Time,
    /// The expectation in words.
    pub expected: String,
    /// The clause of the `scenario` property that it belongs to.
    pub clause: Cow<'static, str>,
    /// Whether it was met; `None` if that cannot be decided.
    pub met: Option<bool>,
    /// The observation that decided the result, in words.
    pub observed: String,
    /// When the result was known.
    pub known_at: Time,
    /// The nodes that the expectation names, and those that decided the result.
    pub nodes: Vec<NodeId>,
    /// Index in the history of the operation that violated it.
    pub operation: Option<usize>,
}
