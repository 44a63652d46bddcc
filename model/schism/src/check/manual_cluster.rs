//! A cluster that a test controls step by step. Each call adds a step to a schedule, which can be
//! judged, saved, replayed and shrunk like any other.
//!
//! Nothing runs between two calls. A query runs the whole schedule up to the current time, so the
//! state that a test sees is exactly the one that a replay reproduces.
//!
//! ```
//! # use schism::{Event, Io, Node, Role, spec::kv};
//! # struct Eldest(bool);
//! # impl Node for Eldest {
//! #     type Spec = kv::PutGet;
//! #     type Message = ();
//! #     type Timer = ();
//! #     type View = ();
//! #     fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
//! #         if let Event::Request { id, .. } = event { io.ok(id, None); }
//! #     }
//! #     fn view(&self) {}
//! #     fn role(&self) -> Role { if self.0 { Role::leader(1) } else { Role::follower(1) } }
//! # }
//! # fn boot(io: &mut Io<Eldest>) -> Eldest { Eldest(io.id().0 == 1) }
//! use schism::{NodeId, check::Cluster};
//! use std::time::Duration;
//!
//! let mut cluster = Cluster::new(3, boot);
//! cluster.advance(Duration::from_secs(1));
//! assert_eq!(cluster.current_leader(), Some(NodeId(1)));
//! cluster.kill(NodeId(1));
//! cluster.advance(Duration::from_millis(50));
//! assert_eq!(cluster.current_leader(), None);
//! assert_eq!(cluster.schedule().steps[0].to_string(), "@1s  crash n1");
//! ```

use super::{Check, RunVerdict, ScheduleOf, check};
use schism_core::expectation::{Expectation, ExpectationWindow, ExpectedCondition, NodeStatus};
use schism_core::fault::{Fault, FaultKind, LinkFault, Nemesis, Target};
use schism_core::node::{Io, Node};
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::error::Error;
use schism_history::history::{Operation, Outcome};
use schism_history::id::{ClientId, NodeId};
use schism_history::time::{Time, micros};
use schism_properties::judge::expectations::expectation_results;
use schism_recording::observation::observe;
use schism_recording::trace::Trace;
use schism_search::counterexample::Counterexample;
use schism_search::saved_failure::SavedFailure;
use schism_simulator::{Op, Recording};
use std::path::Path;
use std::time::Duration;

/// A cluster under manual control, with the schedule that was recorded so far.
pub struct Cluster<N: Node> {
    check: Check<N>,
    schedule: ScheduleOf<N>,
    now: Time,
}

/// The outcome of an operation, as the client sees it.
type ClientOutcome<N> = Outcome<<<N as Node>::Spec as schism_history::spec::Spec>::Ret>;

/// Duration of a slow link: longer than any test, so that it lasts until it is changed.
const PERMANENT: Duration = Duration::from_secs(3_600);

impl<N: Node> Cluster<N> {
    /// Creates a cluster of `nodes` nodes that `boot` creates, as in [`check()`]. Its claim names
    /// every kind of fault except the nodes' own disturbances.
    ///
    /// # Panics
    /// `nodes` is 0.
    pub fn new(nodes: u32, boot: impl Fn(&mut Io<N>) -> N + Send + Sync + 'static) -> Cluster<N> {
        let claim = FaultKind::ALL.into_iter().filter(|kind| *kind != FaultKind::Disturbances);
        let claim = claim.fold(Nemesis::new(), Nemesis::with);
        Cluster::from_check(check(boot).survives(claim), nodes)
    }

    /// Creates a cluster of `nodes` nodes from a check, with its claim and its properties.
    ///
    /// # Panics
    /// `nodes` is 0.
    #[must_use]
    pub fn from_check(check: Check<N>, nodes: u32) -> Cluster<N> {
        assert!(nodes > 0, "a cluster has at least 1 node");
        let shape = &check.subject.shape;
        let (claim, timing) = (shape.claim.clone(), shape.timing);
        let schedule = Schedule { claim, timing, ..Schedule::new(nodes) };
        Cluster { check: check.nodes(nodes), schedule, now: Time::ZERO }
    }

    /// The current virtual time.
    #[must_use]
    pub const fn now(&self) -> Time {
        self.now
    }

    /// Advances virtual time.
    pub fn advance(&mut self, time: Duration) {
        self.now = self.now + time;
    }

    /// Splits the network into these groups. Nodes that are not named form one more.
    pub fn partition(&mut self, groups: &[&[NodeId]]) {
        let group = |nodes: &&[NodeId]| nodes.iter().map(|node| Target::Node(*node)).collect();
        self.inject(Fault::Partition { groups: groups.iter().map(group).collect() });
    }

    /// Ends all cuts and partitions.
    pub fn heal(&mut self) {
        self.inject(Fault::Heal);
    }

    /// Crashes a node's process. The files that it wrote are kept.
    pub fn kill(&mut self, node: NodeId) {
        self.inject(Fault::Crash { node: node.into(), point: None });
    }

    /// Restarts a node that is down, from what its disk kept.
    pub fn restart(&mut self, node: NodeId) {
        self.inject(Fault::Restart { node: node.into() });
    }

    /// Delays each message between nodes by `ms` milliseconds from now on; 0 restores the usual
    /// latency.
    pub fn slow_network(&mut self, ms: u64) {
        let by = Duration::from_millis(ms);
        let nodes = || (1..=self.schedule.nodes).map(NodeId);
        let pairs = nodes().flat_map(|from| nodes().map(move |to| (from, to)));
        let pairs: Vec<_> = pairs.filter(|(from, to)| from != to).collect();
        for (from, to) in pairs {
            let what = LinkFault::Late { by };
            let (from, to) = (from.into(), to.into());
            self.inject(Fault::Link { from, to, what, lasts: PERMANENT });
        }
    }

    /// Injects any fault, or the end of one, at the current time.
    pub fn inject(&mut self, fault: Fault) {
        self.push(Action::Fault(fault));
    }

    /// Adds an expectation that starts now. It is judged together with the properties.
    pub fn expect(&mut self, expect: impl Into<Expectation>) {
        self.push(Action::Expect(expect.into()));
    }

    /// The node that leads the latest term, among those that are up and report that they lead.
    #[must_use]
    pub fn current_leader(&self) -> Option<NodeId> {
        self.leader_with_term().map(|(_, node)| node)
    }

    /// The current status of a node.
    #[must_use]
    pub fn node_status(&self, node: NodeId) -> NodeStatus {
        let statuses = self.node_statuses(&self.run_until(self.now), self.now);
        let known = (node.0 as usize).checked_sub(1).and_then(|index| statuses.get(index));
        known.copied().unwrap_or_default()
    }

    /// Advances time until a node leads a later term than any node does now, and returns that node.
    /// Returns `None` if that takes longer than `timeout`.
    pub fn wait_for_leader_change(&mut self, timeout: Duration) -> Option<NodeId> {
        let until = self.now + timeout;
        let trace = self.run_until(until);
        let term = latest_leader(&self.node_statuses(&trace, self.now)).map_or(0, |(term, _)| term);
        let changes =
            trace.expectations.status_changes.iter().filter(|change| change.at.time >= self.now);
        let new = changes.filter(|change| change.status.leading_term.is_some_and(|led| led > term));
        let found = new.map(|change| (change.at.time, change.node)).next();
        // Queries see only what happened before the current time.
        self.now = found.map_or(until, |(time, _)| round_up_to_millis(Time(time.0 + 1)));
        found.map(|(_, node)| node)
    }

    /// The current value of a gauge that a node reports; `None` if it has none.
    #[must_use]
    pub fn gauge(&self, node: NodeId, name: &str) -> Option<u64> {
        let trace = self.run_until(self.now);
        let records = trace.gauges.records.iter().rev();
        let mut records = records.filter(|record| record.at.time < self.now);
        records.find(|record| record.node == node && record.name == name)?.value
    }

    /// Advances time until an expectation is met. Returns `false` if that takes longer than
    /// `timeout`. The time of the expectation itself does not matter.
    pub fn wait_until(&mut self, expect: impl Into<Expectation>, timeout: Duration) -> bool {
        let window = ExpectationWindow::Within(timeout);
        let expect = Expectation { window, ..expect.into() };
        let until = self.now + timeout;
        let mut schedule = self.schedule.clone();
        schedule.steps.push(Step { when: When::At(self.now), action: Action::Expect(expect) });
        let trace = self.run_schedule_until(schedule, until);
        let results = expectation_results(&observe(&trace, self.schedule.nodes));
        let step = self.schedule.steps.len();
        let met = results.iter().find(|result| result.step == step && result.met == Some(true));
        // Queries see only what happened before the current time.
        self.now = met.map_or(until, |met| round_up_to_millis(Time(met.known_at.0 + 1)));
        met.is_some()
    }

    /// Sends a request to a node, and advances time until the client has an answer or gives up.
    pub fn request(&mut self, client: u32, node: NodeId, op: Op<N>) -> ClientOutcome<N> {
        let step = self.schedule.steps.len();
        self.push(Action::Request { client: ClientId(client), to: node.into(), op });
        let timing = self.schedule.timing;
        let until = self.now + timing.client_timeout + timing.client_latency * 2;
        let trace = self.run_until(round_up_to_millis(Time(until.0 + 1)));
        let mut operations = trace.history.operations.into_iter();
        match operations.find(|operation| operation.step == Some(step)) {
            Some(Operation { outcome, completed, .. }) => {
                self.now = round_up_to_millis(Time(completed.time.0 + 1));
                outcome
            }
            None => Outcome::Unknown,
        }
    }

    /// The schedule that was recorded so far.
    #[must_use]
    pub const fn schedule(&self) -> &ScheduleOf<N> {
        &self.schedule
    }

    /// Runs the schedule with its quiesce phase, and judges the run by all properties.
    ///
    /// A cluster from [`Cluster::new`] promises nothing about its answers. If they are linearizable, they keep any promise.
    /// Otherwise the verdict is [`RunVerdict::Unknown`]; state the promise with [`Cluster::from_check`].
    ///
    /// # Errors
    /// The check is invalid.
    pub fn judge(&self) -> Result<RunVerdict, Error> {
        let schedule = self.full_schedule();
        let verdict = self.check.clone().into_cases()?.judge(&schedule);
        let verdict = self.check.require_denied_warnings(&schedule, verdict);
        let has_requests =
            schedule.steps.iter().any(|it| matches!(it.action, Action::Request { .. }));
        if verdict != RunVerdict::Held
            || self.check.subject.promises.checks_answers
            || !has_requests
        {
            return Ok(verdict);
        }
        let strictest = self.check.clone().linearizable().into_cases();
        let doubt = match strictest.map(|cases| cases.judge(&schedule)) {
            Ok(RunVerdict::Held) => return Ok(verdict),
            Ok(RunVerdict::Broken(it)) => {
                format!(", and they are not linearizable ({})", it.headline)
            }
            _ => String::new(),
        };
        Ok(RunVerdict::Unknown(format!(
            "no property checks the answers{doubt}; state a promise, as in \
             `Cluster::from_check(check(boot).survives(faults).keeps_writes(), nodes)`"
        )))
    }

    /// The [warnings](crate::warning) of the whole run that are neither allowed nor denied.
    #[must_use]
    pub fn warnings(&self) -> Vec<schism_core::warning::Warning> {
        let summaries = self.check.warnings_of(&self.full_schedule()).raised.summaries;
        summaries.into_values().map(|summary| summary.example).collect()
    }

    /// Shrinks the schedule as long as it fails in the same way. Returns `None` if it does not
    /// fail.
    ///
    /// # Errors
    /// The check is invalid.
    pub fn shrink(&self) -> Result<Option<Counterexample<Op<N>>>, Error> {
        Ok(self.check.clone().into_cases()?.shrink(&self.full_schedule()))
    }

    /// Saves the schedule to a file that `schism replay` can run on this target.
    pub fn save(&self, path: &Path, target: &str) -> Result<(), Error> {
        let saved = SavedFailure {
            target: Some(target.to_owned()),
            failure: None,
            digest: None,
            effective_steps: None,
            explanation: "controlled by a test, step by step".to_owned(),
            origin: String::new(),
            text: self.full_schedule().to_string(),
        };
        saved.write(path, None)
    }

    /// The schedule, extended by the time that has passed since its last step.
    fn full_schedule(&self) -> ScheduleOf<N> {
        let mut schedule = self.schedule.clone();
        let last = schedule.steps.last().and_then(|step| step.when.absolute_time());
        let elapsed = self.now.since(last.unwrap_or(Time::ZERO));
        schedule.timing.linger = schedule.timing.linger.max(elapsed);
        schedule
    }

    fn push(&mut self, action: Action<Op<N>>) {
        self.schedule.steps.push(Step { when: When::At(self.now), action });
    }

    fn leader_with_term(&self) -> Option<(u64, NodeId)> {
        latest_leader(&self.node_statuses(&self.run_until(self.now), self.now))
    }

    /// Runs the schedule and returns what happened before `until`.
    fn run_until(&self, until: Time) -> Trace<N> {
        self.run_schedule_until(self.schedule.clone(), until)
    }

    fn run_schedule_until(&self, mut schedule: ScheduleOf<N>, until: Time) -> Trace<N> {
        // A node's status is recorded only if the schedule expects something, and a run goes only
        // as far as its steps. This step ensures both.
        let condition = ExpectedCondition::Leads { nodes: Vec::new(), expected: true };
        let expectation = Expectation { condition, window: ExpectationWindow::Now };
        schedule.steps.push(Step { when: When::At(until), action: Action::Expect(expectation) });
        let recording = Recording { gauges: true, ..Recording::default() };
        self.check.subject.run_steps(&schedule, recording).trace
    }

    /// The last status of each node before `now`.
    fn node_statuses(&self, trace: &Trace<N>, now: Time) -> Vec<NodeStatus> {
        let mut statuses = vec![NodeStatus::default(); self.schedule.nodes as usize];
        for change in trace.expectations.status_changes.iter().filter(|change| change.at.time < now)
        {
            statuses[change.node.index()] = change.status;
        }
        statuses
    }
}

fn latest_leader(statuses: &[NodeStatus]) -> Option<(u64, NodeId)> {
    let leaders = statuses
        .iter()
        .enumerate()
        .filter_map(|(index, status)| Some((status.leading_term?, NodeId::from_index(index))));
    leaders.max_by_key(|(term, node)| (*term, std::cmp::Reverse(*node)))
}

/// Rounds up to a whole millisecond, so that recorded schedules are easy to read.
fn round_up_to_millis(time: Time) -> Time {
    Time::millis(micros(time.since(Time::ZERO)).div_ceil(1_000))
}
