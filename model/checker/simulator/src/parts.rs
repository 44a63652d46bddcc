//! The parts of the state of a run. The [`Simulator`](crate::Simulator) itself holds only the clock, the queue, the
//! nodes and the trace.

use crate::clients::{ClientRequests, Retries};
use crate::event_queue::MessageInTransit;
use crate::log_capture::LogCapture;
use crate::network::{Network, NoiseSource};
use crate::quiesce::Quiesce;
use crate::run_state::StateTracker;
use crate::timeline_recorder::Timeline;
use crate::{Boot, Capture, Delivery, EarlyJudge, Harness, Op, Operator, QuiesceSteps};
use crate::{echo, escapes, injection_points, livelock, lost_replies, programs, wake_ups};
use schism_base::invariant;
use schism_core::fault::Fault;
use schism_core::node::Node;
use schism_core::sabotage::Sabotage;
use schism_core::schedule::{Action, RUN_TIME_MAX, Schedule};
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_properties::judge::Property;
use schism_recording::behaviour::BehaviourRecorder;
use schism_recording::configurations::Configurations;
use schism_recording::trace::{End, Recording};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The code that starts the nodes and surrounds them.
pub(crate) struct Environment<'a, N: Node> {
    pub(crate) boot: Boot<'a, N>,
    pub(crate) harness: Option<&'a dyn Harness<N>>,
    /// That of the harness, if it has one.
    pub(crate) operator: Option<&'a dyn Operator<N>>,
    /// See [`Nodes::lag_tolerant`](crate::Nodes::lag_tolerant).
    pub(crate) lag_tolerant: &'a [Arc<dyn Property<N>>],
    pub(crate) watch: Option<escapes::Watch>,
}

/// How this run differs from an ordinary one.
#[derive(Default)]
pub(crate) struct Mode<'a> {
    pub(crate) sabotage: Option<Sabotage>,
    pub(crate) early_judge: Option<EarlyJudge<'a>>,
    pub(crate) quiesce_steps: Option<&'a QuiesceSteps>,
    /// See [`RunMode::SyncedSetUp`](crate::RunMode::SyncedSetUp).
    pub(crate) syncs_set_up: bool,
    /// See [`RunMode::Withholding`](crate::RunMode::Withholding).
    pub(crate) withheld: Vec<Delivery>,
    /// See [`RunMode::Inspected`](crate::RunMode::Inspected).
    pub(crate) stops_at: Option<Time>,
    /// See [`RunMode::Captured`](crate::RunMode::Captured).
    pub(crate) capture: Option<&'a RefCell<Capture>>,
    /// Seed of an additional latency for each link; `None` in all runs but continuations.
    pub(crate) extra_latency: Option<Seed>,
    /// Whether events happen only when a step picks them by hand.
    pub(crate) manual: bool,
    /// Digests by which the model explorer and manual sessions recognise equal states; `None` in
    /// all other runs.
    pub(crate) state_tracker: Option<Box<StateTracker>>,
}

/// Maximum number of events within [`BUSY`]. Beyond it, the cluster is assumed to be in an endless
/// loop.
const BUSY_EVENTS_MAX: u64 = 500_000;
const BUSY: Duration = Duration::from_secs(1);

/// Maximum number of events in a run. A longer run ends without a verdict, so that a schedule from
/// a file cannot keep a check busy for hours.
pub(crate) const RUN_EVENTS_MAX: u64 = 5_000_000;

/// Notices a run that would never end.
pub(crate) struct LoopGuard {
    /// Start of the current interval of length [`BUSY`], and the number of events before it.
    event_window: (Time, u64),
    pub(crate) standstill: Option<livelock::Standstill>,
    pub(crate) exchange: Option<Box<livelock::Exchange>>,
    pub(crate) events_max: u64,
}

/// The messages between the nodes, and what disturbs them.
pub(crate) struct Transport<N: Node> {
    pub(crate) network: Network<MessageInTransit<N>>,
    pub(crate) noise: Option<NoiseSource>,
    /// `None` if the schedule has no echo.
    pub(crate) last_messages: Option<echo::LastMessages<N>>,
    pub(crate) replies: lost_replies::LostReplies,
    pub(crate) wake_ups: wake_ups::WakeUps,
}

/// Whether faults may still happen, and how far the end of the run has come.
pub(crate) struct Phase<N: Node> {
    pub(crate) quiesce: Option<Quiesce<N>>,
    /// Whether a step `available` runs.
    pub(crate) checks_availability: bool,
    /// Whether an unmet expectation has ended all faults for good.
    pub(crate) aborted: bool,
    /// Whether a program has asked for a quiet period, which still lasts.
    pub(crate) suspends_faults: bool,
}

/// The requests of the clients.
#[derive(Default)]
pub(crate) struct Clients {
    pub(crate) requests: ClientRequests,
    /// Requests that are sent more than once.
    pub(crate) retries: Retries,
    /// Number of requests that loads and steps `available` have sent so far.
    pub(crate) load_requests: u64,
}

/// The state from which the parts of the trace are derived.
pub(crate) struct Recorders {
    pub(crate) digest: StableHasher,
    /// `None` unless every event is recorded.
    pub(crate) log_capture: Option<LogCapture>,
    /// Whether any node has reported which members it knows.
    pub(crate) reports_members: bool,
    pub(crate) configurations: Configurations,
    /// The nodes that have reported the end of a lease, each with its group.
    pub(crate) owners: BTreeSet<(NodeId, Option<String>)>,
    /// `None` until a program reports a fact.
    pub(crate) fact_reader: Option<Box<schism_recording::fact_reader::FactReader>>,
    pub(crate) behaviours: BehaviourRecorder,
    /// `None` unless the run lists its injection points.
    pub(crate) points: Option<Box<injection_points::PointRecorder>>,
    /// A digest of each sighting so far.
    pub(crate) sighted: BTreeSet<u64>,
    /// For each node, life and file. Only programs that a search may watch have them.
    pub(crate) unsynced: BTreeMap<(NodeId, u32, usize), programs::UnsyncedPages>,
    pub(crate) timeline: Timeline,
    /// Whether the schedule has expectations. If not, the trace has none either.
    pub(crate) has_expectations: bool,
}

impl LoopGuard {
    pub(crate) const fn new() -> LoopGuard {
        LoopGuard {
            event_window: (Time::ZERO, 0),
            standstill: None,
            exchange: None,
            events_max: RUN_EVENTS_MAX,
        }
    }

    /// Follows the time and the number of events of the run, which begin anew.
    pub(crate) const fn restart(&mut self) {
        self.event_window = (Time::ZERO, 0);
    }

    /// Begins a new interval if the current one is over, and returns whether it did.
    #[inline]
    pub(crate) fn begins_window(&mut self, now: Time, events: u64) -> bool {
        invariant!(now >= self.event_window.0, "the time of the run has gone backwards");
        let is_over = now.since(self.event_window.0) >= BUSY;
        if is_over {
            self.event_window = (now, events);
        }
        is_over
    }

    /// The end of a run that has exceeded a limit with this number of events.
    #[inline]
    pub(crate) fn check_limits(&self, now: Time, events: u64) -> Option<End> {
        if events - self.event_window.1 > BUSY_EVENTS_MAX {
            let what = format!("{BUSY_EVENTS_MAX} events happened within {} s", BUSY.as_secs());
            Some(End::Runaway { node: None, what })
        } else if events > self.events_max {
            Some(End::LimitReached { what: format!("it had {} events by {now}", self.events_max) })
        } else if now > Time::ZERO + RUN_TIME_MAX {
            Some(End::LimitReached { what: format!("it lasted {} s", RUN_TIME_MAX.as_secs()) })
        } else {
            None
        }
    }
}

impl<N: Node> Transport<N> {
    pub(crate) fn new(schedule: &Schedule<Op<N>>) -> Self {
        // Noise hits any message, so it needs a claim for all nodes.
        let is_allowed =
            |kind| schedule.claim.includes(kind) && schedule.claim.roles(kind).next().is_none();
        let mut actions = schedule.steps.iter().map(|step| &step.action);
        let has_echo = actions.any(|action| matches!(action, Action::Fault(Fault::Echo { .. })));
        Transport {
            network: Network::new(schedule.nodes),
            noise: NoiseSource::new(schedule.noise, is_allowed, &schedule.timing),
            last_messages: has_echo.then(Default::default),
            replies: lost_replies::LostReplies::default(),
            wake_ups: wake_ups::WakeUps::default(),
        }
    }
}

impl Recorders {
    pub(crate) fn new<O>(schedule: &Schedule<O>, recording: Recording) -> Recorders {
        Recorders {
            digest: StableHasher::new(0),
            log_capture: recording.events.then(LogCapture::begin),
            reports_members: false,
            owners: BTreeSet::new(),
            configurations: Configurations::default(),
            fact_reader: None,
            behaviours: BehaviourRecorder::new(schedule.nodes),
            points: None,
            sighted: BTreeSet::new(),
            unsynced: BTreeMap::new(),
            timeline: Timeline::new(recording),
            has_expectations: schedule.has_expectations(),
        }
    }
}
