//! Makes the *base runs*: short runs without faults, whose effects are the injection points of the small cases.
//!
//! Most base runs begin with the same write, so that there is data to lose. One of them then stays idle, and each of
//! the others has one kind of request, test command or action at one class of nodes. Others have many
//! writes, to show the *upkeep* of files, such as checkpoints, with each value of each setting. One has the first write
//! of the cluster's life, and one a write after a lease has run out. If calls on files may fail, each class of nodes
//! also restarts in one.

use super::cluster::{Cluster, node_of};
use super::injections::{Injection, actions_at};
use super::lengths::{Lengths, WATCHED_TIME_MAX};
use super::workload::{Sampler, Work, Workload, kind_of};
use super::{ObservedRun, Survey};
use crate::generate::simple_faults::outage;
use crate::generate::whole_system::step_at_start;
use crate::generate::{CaseStyle, Routing};
use schism_core::fault::{Fault, FaultKind, Hazard, OperatorStep, TO_THE_END, Target, TestKind};
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::time::Time;
use schism_recording::injection_point::{InjectionPoint, PointEffect};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::Duration;

/// Maximum number of nodes of one role that get a write, to show whether they are equivalent.
const TOURED_MAX: u32 = 5;
/// Number of operations among which the one that involves the most nodes is chosen, if operations have several keys.
const CANDIDATES: usize = 3;
/// A request may have the same kind of effect at one node several times, for example once in each phase. This many count,
/// and the last one.
const OCCURRENCES_MAX: u32 = 5;
/// Each operation on a file leaves another state behind, so more of them get cases. The rest count as not covered.
const FILE_OCCURRENCES_MAX: u32 = 32;
/// This number of commits of periodic work are points of their own.
const PERIODIC_COMMITS: u32 = 3;
/// Further points get no cases, but their faults count among those that a search has not covered.
const POINTS_MAX: usize = 1_000;
/// Number of writes of the longest base run, and of the requests that its cases need after those.
const MANY_WRITES: u32 = 44;
pub(super) const LATER_REQUESTS: u32 = 6;
/// The second checkpoint may replace the first, so it is another point.
const UPKEEP_OCCURRENCES: u32 = 2;
/// Number of runs of a driver in the longest base run of a system without a client.
const MANY_RUNS: usize = 12;
/// A driver gets further base runs until twice as many as have shown something new have not, but at most this many, and
/// only while they have fewer events together.
const DRAWS_MAX: u64 = 48;
const DRAW_EVENTS_MAX: u64 = 30_000;
/// No random case writes this number of values.
const UNUSED_VALUES_FROM: u64 = 60_000;
/// The least time in which a cluster of nodes without roles is taken to start.
const START_TIME: Duration = Duration::from_millis(300);

/// The steps with which some small cases begin.
#[derive(Clone)]
pub(super) struct Base<Op> {
    /// `None` for the usual header.
    pub header: Option<Schedule<Op>>,
    pub steps: Vec<Step<Op>>,
    pub workload: Workload<Op>,
    /// The node that gets its last request.
    pub server: Target,
}

impl<Op> Base<Op> {
    pub(super) fn begins_unformed(&self) -> bool {
        let is_form =
            |it: &Step<Op>| matches!(it.action, Action::Fault(Fault::Operator(OperatorStep::Form)));
        self.steps.iter().any(is_form)
    }

    /// Whether a fault can follow these steps. Some must wait until the cluster has formed.
    pub(super) fn allows(&self, injection: &Injection) -> bool {
        !self.begins_unformed() || !injection.faults.iter().any(Fault::needs_formed_cluster)
    }
}

/// The first effect of its kind in a base run.
#[derive(Clone)]
pub(super) struct Point {
    pub base: usize,
    pub seen: InjectionPoint,
    /// Whether the same request has had such an effect before.
    pub is_repeated: bool,
    /// Whether its node has just sent the same kind of message to an equivalent node.
    pub is_midway: bool,
    /// Whether the previous effect of its node was on the disk.
    pub follows_disk: bool,
    /// The time of the last step before it.
    pub began: Time,
    /// For a point of the upkeep, the base in which the writes go on after it.
    pub longer_base: Option<usize>,
    /// Whether its node has just restarted.
    pub is_in_recovery: bool,
}

impl Point {
    pub(super) fn new(base: usize, seen: &InjectionPoint, began: Time) -> Point {
        Point {
            base,
            seen: seen.clone(),
            is_repeated: false,
            is_midway: false,
            follows_disk: false,
            began,
            longer_base: None,
            is_in_recovery: false,
        }
    }

    /// Whether it is the reply to a request that has changed a file. That is the most harmful one to lose.
    pub(super) const fn is_commit(&self) -> bool {
        self.follows_disk && matches!(self.seen.effect, PointEffect::Reply { .. })
    }
}

/// All base runs, and their points.
pub(super) struct BaseRuns<Op> {
    /// The first one is idle after its write.
    pub bases: Vec<Base<Op>>,
    pub points: Vec<Point>,
    /// The moment at which the cluster of the first base is at rest.
    pub at_rest: When,
    /// The bases whose last step is a write that was acknowledged.
    pub acknowledged: Vec<usize>,
    /// See [`Cluster::kind_of`].
    pub kinds: BTreeSet<u64>,
    /// See [`Cluster::kind_in_any_run`].
    pub kinds_in_any_run: BTreeSet<u64>,
    /// The points that get no cases.
    pub left_out: Vec<Point>,
    /// The requests that can follow the steps of a random case.
    pub late_workload: Workload<Op>,
}

/// The points of a run from a moment on, each with the digest of its kind. Timers without an effect are left out.
pub(super) fn points_of<Op>(
    cluster: &Cluster<Op>,
    base: usize,
    (points, began): (&[InjectionPoint], Time),
    mut is_wanted: impl FnMut(u64, &InjectionPoint) -> bool,
) -> Vec<(u64, Point)> {
    let (mut last, mut found) = (BTreeMap::<NodeId, &InjectionPoint>::new(), Vec::new());
    for seen in points.iter().filter(|it| it.at >= began && !it.is_silent()) {
        let follows_disk = !seen.is_call()
            && last
                .insert(seen.node, seen)
                .is_some_and(|it| matches!(it.effect, PointEffect::Disk { .. }));
        let kind = cluster.kind_of(seen);
        if is_wanted(kind, seen) {
            found.push((kind, Point { follows_disk, ..Point::new(base, seen, began) }));
        }
    }
    found
}

/// Counts a key, and returns how often it has occurred by now.
fn count<Key: Ord>(counts: &mut BTreeMap<Key, u32>, key: Key) -> u32 {
    *counts.entry(key).and_modify(|count| *count += 1).or_insert(1)
}

pub(super) fn step_of<Op: Clone>(
    when: When,
    work: &Work<Op>,
    (client, to): (u32, Target),
) -> Step<Op> {
    let action = match work {
        Work::Request(op) => Action::Request { client: ClientId(client), to, op: op.clone() },
        Work::Command(command) => {
            Action::Fault(Fault::Run { command: command.clone(), seed: None })
        }
    };
    Step { when, action }
}

/// The base runs while they are made.
struct Surveyor<'a, Op> {
    survey: &'a Survey<'a, Op>,
    cluster: &'a mut Cluster<Op>,
    sampler: Sampler<'a, Op>,
    runs: BaseRuns<Op>,
    /// The time at which the cluster has started.
    start: Time,
    /// The first request or command of most bases.
    first: Option<Work<Op>>,
    is_first_acknowledged: bool,
    /// The kinds of point that an idle cluster has.
    background: BTreeSet<u64>,
    /// The points so far: the kinds of request and of effect, the occurrence, and whether it is midway.
    known: BTreeSet<(String, u64, u32, bool)>,
    /// The points that come after all others.
    last_points: Vec<Point>,
    /// The end of the last lease of the idle run.
    lease_end: Option<Time>,
}

/// Makes the base runs, and completes the description of the cluster with what they show.
pub(super) fn make_base_runs<Op: Clone + PartialEq + Display>(
    survey: &Survey<'_, Op>,
    cluster: &mut Cluster<Op>,
) -> BaseRuns<Op> {
    let (sampler, parts) = (Sampler::new(survey.source), &survey.parts);
    let first = match parts.lacks_client {
        true => [TestKind::Parallel, TestKind::Serial, TestKind::Anytime]
            .into_iter()
            .find_map(|wanted| parts.commands(|kind| kind == wanted).into_iter().next())
            .map(Work::Command),
        false => sampler.usual(1).map(Work::Request),
    };
    let start = survey.scales.start;
    let late_workload = match &first {
        Some(Work::Request(op)) => sampler.workload(op, UNUSED_VALUES_FROM),
        Some(Work::Command(command)) => Workload::of_command(parts, command),
        None => Workload::NONE,
    };
    let runs = BaseRuns {
        bases: Vec::new(),
        points: Vec::new(),
        at_rest: When::At(start),
        acknowledged: Vec::new(),
        kinds: BTreeSet::new(),
        kinds_in_any_run: BTreeSet::new(),
        left_out: Vec::new(),
        late_workload,
    };
    let (is_first_acknowledged, background, known) = Default::default();
    let mut surveyor = Surveyor {
        survey,
        cluster,
        sampler,
        runs,
        start,
        first,
        is_first_acknowledged,
        background,
        known,
        last_points: Vec::new(),
        lease_end: None,
    };
    let start_run = surveyor.start_cluster();
    let idle_run = surveyor.tour();
    let idle_points = surveyor.stay_idle(idle_run);
    surveyor.send_each_request();
    surveyor.run_each_command();
    surveyor.perform_each_action();
    surveyor.runs.points.extend(idle_points);
    surveyor.restart_each_class();
    surveyor.write_after_lease();
    surveyor.add_start(start_run);
    surveyor.send_many_writes(None);
    surveyor.send_first_write();
    let usual = surveyor.runs.points.len();
    survey.settings.iter().for_each(|settings| surveyor.send_many_writes(Some(settings)));
    let mut runs = surveyor.runs;
    // The user has listed the unusual values to reach this work.
    runs.points.rotate_left(usual);
    runs.points.extend(surveyor.last_points);
    runs.kinds_in_any_run =
        runs.points.iter().map(|it| cluster.kind_in_any_run(&it.seen)).collect();
    runs.left_out.extend(runs.points.split_off(runs.points.len().min(POINTS_MAX)));
    runs
}

impl<Op: Clone + PartialEq + Display> Surveyor<'_, Op> {
    /// Runs steps, and goes on for some time after the last one.
    fn observe(&self, steps: &[Step<Op>], linger: Duration) -> Option<ObservedRun> {
        self.observe_with(None, steps, linger)
    }

    fn observe_with(
        &self,
        header: Option<&Schedule<Op>>,
        steps: &[Step<Op>],
        linger: Duration,
    ) -> Option<ObservedRun> {
        let mut schedule = self.cluster.schedule(header, steps.to_vec());
        (schedule.timing.linger, schedule.timing.settle) = (linger, Duration::from_millis(1));
        self.survey.run.map(|run| run(&schedule))
    }

    fn idle_time(&self) -> Duration {
        Lengths::idle_time(self.survey.scales, self.survey.timeouts)
    }

    /// Finds the time at which nodes without a setup can get their first request.
    fn start_cluster(&mut self) -> Option<ObservedRun> {
        let scales = self.survey.scales;
        if self.survey.source.style != CaseStyle::Varied {
            return None;
        }
        let usual = scales.election.map_or(START_TIME, |time| time * 2);
        let run = self.observe(&[], self.start.since(Time::ZERO) + usual * 2);
        let mut points = run.iter().flat_map(|run| &run.points);
        let elected = points.find(|it| Some(it.role) == scales.focus.main_role).map(|it| it.at);
        let ready = elected.map_or(self.start + usual, |at| at + self.cluster.lengths.soon * 2);
        self.start = Time(self.start.max(ready).0.next_multiple_of(1_000));
        run
    }

    /// The steps that choose among test commands, and the first request. Also returns when the cluster is at rest.
    fn prelude(&self, first: Option<&Work<Op>>) -> (Vec<Step<Op>>, When) {
        let parts = &self.survey.parts;
        let mut steps: Vec<Step<Op>> = parts.first_choices().into_iter().take(1).collect();
        steps.extend((!parts.tests.is_empty()).then(|| step_at_start(TO_THE_END)));
        let Some(first) = first else { return (steps, When::At(self.start)) };
        steps.push(step_of(When::At(self.start), first, (0, self.cluster.main_server())));
        let anchor = if self.is_first_acknowledged { Anchor::Acked } else { Anchor::Answered };
        let at_rest = When::On(anchor(steps.len() - 1), self.cluster.lengths.rest);
        (steps, at_rest)
    }

    /// Sends a write to several nodes in turn, and sorts the nodes into classes by what they do. A system without a
    /// client only gets its first command, so this is its idle run, and is returned.
    fn tour(&mut self) -> Option<ObservedRun> {
        let (mut steps, mut when) = self.prelude(None);
        let mut counts = BTreeMap::new();
        let is_toured = |node: &NodeId| {
            let role = self.cluster.shape.claim.named_nodes.get(node.index()).map(|it| &it.role);
            count(&mut counts, role) <= TOURED_MAX
        };
        let toured: Vec<NodeId> = self.cluster.servers().filter(is_toured).collect();
        let (first, soon) = (steps.len(), self.cluster.lengths.soon);
        if self.survey.parts.lacks_client {
            steps.extend(self.first.iter().map(|it| step_of(when, it, (0, NodeId(1).into()))));
        } else {
            for (node, op) in toured.iter().zip((1..).map_while(|it| self.sampler.usual(it))) {
                let client =
                    if self.cluster.focus.routing == Routing::OwnNode { node.0 - 1 } else { 0 };
                steps.push(step_of(when, &Work::Request(op), (client, (*node).into())));
                when = When::On(Anchor::Answered(steps.len() - 1), soon);
            }
        }
        let is_idle_run = self.survey.parts.lacks_client;
        let Some(run) = self.observe(&steps, self.idle_time() / if is_idle_run { 1 } else { 4 })
        else {
            self.cluster.assume_classes();
            return None;
        };
        let writers = (first..).zip(&toured).filter(|(step, _)| run.acknowledged.contains(step));
        self.cluster.writers = writers.map(|(_, node)| *node).collect();
        let after_start = run.points.partition_point(|it| it.at < self.start);
        self.cluster.classify(&run.points[after_start..], &toured);
        is_idle_run.then_some(run)
    }

    /// Adds the first base. Its idle time shows the periodic work, and how costly it is to wait.
    fn stay_idle(&mut self, known: Option<ObservedRun>) -> Vec<Point> {
        let Survey { scales, timeouts, .. } = *self.survey;
        let (steps, _) = self.prelude(self.first.as_ref());
        let run = known.or_else(|| self.observe(&steps, self.idle_time()));
        let gap = run.as_ref().map(|run| run.ended.since(Time::ZERO) / run.events.max(1) as u32);
        self.cluster.lengths = Lengths::new(scales, &self.cluster.shape.timing, timeouts, gap);
        self.is_first_acknowledged = run.as_ref().is_some_and(|it| !it.acknowledged.is_empty());
        self.runs.at_rest = self.prelude(self.first.as_ref()).1;
        let workload = match &self.first {
            Some(Work::Request(op)) => self.sampler.workload(op, 2),
            Some(Work::Command(command)) => Workload::of_command(&self.survey.parts, command),
            None => Workload::NONE,
        };
        let longer = gap.map(Lengths::long_idle_time);
        let longer = longer.filter(|time| self.cluster.has_kernel && *time > self.idle_time());
        let run = longer.and_then(|time| self.observe(&steps, time)).or(run);
        let server = self.cluster.main_server();
        self.runs.bases.push(Base { header: None, steps, workload, server });
        let Some(run) = run else { return Vec::new() };
        run.lease.iter().for_each(|lease| self.cluster.lengths.outlast_lease(lease));
        self.lease_end = run.lease.as_ref().map(|lease| lease.end);
        let at_rest = run.last_answer.max(self.start) + self.cluster.lengths.rest;
        let mut counts = BTreeMap::new();
        let mut points = points_of(self.cluster, 0, (&run.points, at_rest), |_, _| true);
        // Periodic work repeats, but each of its commits leaves another state.
        points.retain(|(kind, it)| {
            count(&mut counts, *kind) <= if it.is_commit() { PERIODIC_COMMITS } else { 1 }
        });
        let on_disk =
            points.iter().filter(|(_, it)| matches!(it.seen.effect, PointEffect::Disk { .. }));
        if let Some((_, last)) = on_disk.max_by_key(|(_, it)| it.seen.at) {
            self.cluster.lengths.await_work(last.seen.at.since(run.last_answer));
        }
        let timers = run.points.iter().filter(|it| it.is_silent() && it.at >= at_rest);
        let timers = timers.map(|it| (self.cluster.kind_of(it), Point::new(0, it, at_rest)));
        points.extend(timers.filter(|(kind, _)| count(&mut counts, *kind) == 1));
        self.background = counts.into_keys().collect();
        self.runs.kinds.clone_from(&self.background);
        if self.survey.parts.lacks_client {
            // No other base run may show the work that follows the setup.
            let is_new = |kind, _: &_| self.runs.kinds.insert(kind);
            points.extend(points_of(self.cluster, 0, (&run.points, Time(1)), is_new));
        }
        points.into_iter().map(|(_, point)| point).collect()
    }

    fn base_with(&self, action: Action<Op>, workload: Workload<Op>, server: &Target) -> Base<Op> {
        let is_alone = matches!(&action, Action::Fault(Fault::Run { command, .. }) if TestKind::of(command) == Some(TestKind::Singleton));
        let (mut steps, when) = self
            .prelude(self.first.as_ref().filter(|it| !is_alone || matches!(it, Work::Request(_))));
        steps.push(Step { when, action });
        Base { header: None, steps, workload, server: server.clone() }
    }

    fn send_each_request(&mut self) {
        let Some(Work::Request(first)) = self.first.clone() else { return };
        let mut servers = vec![self.cluster.main_server()];
        let is_other = |it: &&Target| self.cluster.serves(it) && **it != self.cluster.main_server();
        if self.cluster.focus.routing != Routing::MainRole && self.survey.run.is_some() {
            servers.extend(self.cluster.representatives.iter().filter(is_other).cloned());
        }
        let linger = self.cluster.lengths.recovery;
        let kinds = self.sampler.kinds.clone();
        for (server, kind) in servers.iter().flat_map(|it| kinds.iter().map(move |kind| (it, kind)))
        {
            let client = match self.cluster.focus.routing {
                Routing::OwnNode => node_of(server).map_or(0, |node| node.0 - 1),
                _ => 0,
            };
            let mut candidates = self.sampler.of_kind(kind, &first, 2);
            let is_read = candidates.first().is_some_and(self.cluster.is_read);
            candidates.truncate(if self.cluster.focus.overlaps_requests && !is_read {
                CANDIDATES
            } else {
                1
            });
            let runs = candidates.into_iter().map(|op| {
                let action = Action::Request {
                    client: ClientId(client),
                    to: server.clone(),
                    op: op.clone(),
                };
                let base = self.base_with(action, Workload::NONE, server);
                (self.observe(&base.steps, linger), base, op)
            });
            let best = runs
                .min_by_key(|(run, ..)| std::cmp::Reverse(run.as_ref().map(ObservedRun::variety)));
            let Some((run, base, op)) = best else { continue };
            let last = base.steps.len() - 1;
            if !is_read && run.as_ref().is_none_or(|run| run.acknowledged.contains(&last)) {
                self.runs.acknowledged.push(self.runs.bases.len());
            }
            self.add(Base { workload: self.sampler.workload(&op, 2), ..base }, kind, run);
        }
    }

    fn run_each_command(&mut self) {
        let parts = &self.survey.parts;
        let drivers = parts.commands(TestKind::is_driver);
        for command in drivers.iter().chain(&parts.commands(|kind| kind == TestKind::Anytime)) {
            let is_driver = drivers.contains(command);
            self.runs.acknowledged.extend(is_driver.then_some(self.runs.bases.len()));
            // A driver may draw one of several kinds of request.
            let (mut new, mut idle, mut events) = (0, 0, 0);
            for draw in 0..if is_driver && self.survey.run.is_some() { DRAWS_MAX } else { 1 } {
                let seed = Some(draw).filter(|draw| *draw > 0);
                let action = Action::Fault(Fault::Run { command: command.clone(), seed });
                let workload = Workload::of_command(parts, command);
                let base = self.base_with(action, workload, &self.cluster.main_server());
                let run = self.observe(&base.steps, self.idle_time() / 2);
                events += run.as_ref().map_or(0, |run| run.events);
                let known = self.runs.kinds.len();
                self.add(base, command, run);
                (new, idle) = if draw == 0 || self.runs.kinds.len() > known {
                    (new + 1, 0)
                } else {
                    (new, idle + 1)
                };
                if idle >= 2 * new || events > DRAW_EVENTS_MAX {
                    break;
                }
            }
        }
    }

    /// A fault during an action is the second one of its case.
    fn perform_each_action(&mut self) {
        if self.survey.run.is_none() || *self.cluster.shape.faults.end() < 2 {
            return;
        }
        let outsiders = self.cluster.nodes().filter(|it| !self.cluster.is_member(*it)).take(1);
        let nodes = self.cluster.representatives.iter().cloned().chain(outsiders.map(Target::Node));
        let actions: Vec<Fault> = nodes.flat_map(|node| actions_at(self.cluster, &node)).collect();
        for action in actions {
            let kind = match &action {
                Fault::Act { name, .. } | Fault::Disturb { name, lasts: None, .. } => name.clone(),
                _ => continue,
            };
            let workload = self.runs.bases[0].workload.clone();
            let base = self.base_with(Action::Fault(action), workload, &self.cluster.main_server());
            let run = self.observe(&base.steps, self.cluster.lengths.recovery);
            self.add(base, &kind, run);
        }
    }

    /// Adds the calls with which a node recovers. Most programs read their files only then.
    fn restart_each_class(&mut self) {
        let shape = &self.cluster.shape;
        if !shape.claim.includes(FaultKind::DiskErrors) || *shape.faults.end() < 2 {
            return;
        }
        for node in self.cluster.representatives.clone() {
            let outages = [FaultKind::Crashes, FaultKind::PowerLoss, FaultKind::Stops];
            let mut outages = outages.into_iter().map(|kind| outage(kind, node.clone()));
            let Some(down) = outages.find(|it| self.cluster.allows(it)) else { continue };
            let workload = self.runs.bases[0].workload.clone();
            let mut base =
                self.base_with(Action::Fault(down), workload, &self.cluster.main_server());
            let when = When::After(self.cluster.lengths.rest);
            base.steps.push(Step { when, action: Action::Fault(Fault::Restart { node }) });
            let Some(run) = self.observe(&base.steps, self.cluster.lengths.recovery) else {
                return;
            };
            let Some(start) = run.steps.last().and_then(|step| step.ran_at) else { continue };
            let mut kinds = BTreeSet::new();
            let is_new = |kind, seen: &InjectionPoint| seen.is_call() && kinds.insert(kind);
            let since = (&run.points[..], start.time);
            let points = points_of(self.cluster, self.runs.bases.len(), since, is_new);
            self.runs.bases.extend((!points.is_empty()).then_some(base));
            let points = points.into_iter().map(|(_, it)| Point { is_in_recovery: true, ..it });
            self.runs.points.extend(points);
        }
    }

    /// Lets a node acquire a lease, if the other base runs have all used the first one.
    fn write_after_lease(&mut self) {
        let is_seen = self.runs.points.iter().any(|it| it.seen.effect == PointEffect::Ownership);
        let end = self.lease_end.filter(|end| !is_seen && *end <= self.start + WATCHED_TIME_MAX);
        let mut base = self.runs.bases[0].clone();
        let (Some(end), Some(work)) = (end, base.workload.unrelated.pop()) else { return };
        let time = end.max(self.start) + self.cluster.lengths.rest;
        let when = When::At(Time(time.0.next_multiple_of(1_000)));
        base.steps.push(step_of(when, &work, (0, base.server.clone())));
        let run = self.observe(&base.steps, self.cluster.lengths.recovery);
        self.add(base, "lease", run);
    }

    /// The steps of the longest base.
    fn many_writes(&self) -> Option<Base<Op>> {
        let first = match self.first.as_ref()? {
            Work::Request(first) => first,
            Work::Command(_) => return Some(self.many_runs()),
        };
        let room = self.cluster.shape.operations.end().saturating_sub(LATER_REQUESTS);
        let count = if self.survey.may_add_requests { MANY_WRITES } else { room };
        let (count, server) = (u64::from(count.min(MANY_WRITES)), self.cluster.main_server());
        let client = node_of(&server).filter(|_| self.cluster.focus.routing == Routing::OwnNode);
        let client = client.map_or(0, |node| node.0 - 1);
        let (mut steps, _) = self.prelude(self.first.as_ref());
        // After a checkpoint, only that has the value of the first write.
        for op in (2..=count).map_while(|unique| self.sampler.unrelated_to(first, unique)) {
            let when = When::On(Anchor::Answered(steps.len() - 1), Duration::ZERO);
            steps.push(step_of(when, &Work::Request(op), (client, server.clone())));
        }
        let workload = self.sampler.workload(first, count);
        self.is_first_acknowledged.then_some(Base { header: None, steps, workload, server })
    }

    /// The longest base of a system without a client.
    fn many_runs(&self) -> Base<Op> {
        let Base { mut steps, workload, server, .. } = self.runs.bases[0].clone();
        for work in workload.unrelated.iter().cycle().take(MANY_RUNS) {
            let when = When::On(Anchor::Answered(steps.len() - 1), Duration::ZERO);
            steps.push(step_of(when, work, (0, server.clone())));
        }
        Base { header: None, steps, workload, server }
    }

    /// Adds the effects that only many writes cause, or only these settings. The base of each ends with the write before it.
    fn send_many_writes(&mut self, settings: Option<&Vec<(String, String)>>) {
        let is_on_disk = |it: &InjectionPoint| matches!(it.effect, PointEffect::Disk { .. });
        let has_files = self.runs.points.iter().any(|it| is_on_disk(&it.seen));
        let Some(mut long) = self.many_writes().filter(|_| has_files || settings.is_some()) else {
            return;
        };
        if let Some(settings) = settings {
            long.header.insert(self.cluster.header.clone()).header.settings = settings.clone();
        }
        let lengths = &self.cluster.lengths;
        let linger = if settings.is_some() { self.idle_time() } else { lengths.rest };
        let Some(run) = self.observe_with(long.header.as_ref(), &long.steps, linger) else {
            return;
        };
        let times: Vec<Time> = run.steps.iter().map_while(|it| Some(it.ran_at?.time)).collect();
        let (mut counts, mut known) = (BTreeMap::new(), BTreeSet::new());
        let is_wanted = |kind, seen: &InjectionPoint| {
            // A torn cut harms the data of earlier writes, and only this base has writes to other keys.
            let has_cut = matches!(seen.effect, PointEffect::Disk { has_cut: true, .. });
            // The kinds of the messages of Rust nodes depend on all that led to them.
            (is_on_disk(seen) || seen.is_call() || self.cluster.has_kernel)
                && (has_cut || !self.runs.kinds.contains(&kind))
                && !times.contains(&seen.at)
        };
        let mut points = points_of(self.cluster, 0, (&run.points, self.start), is_wanted);
        points.retain_mut(|(kind, point)| {
            let occurrence = count(&mut counts, (*kind, point.seen.node));
            point.is_repeated = occurrence > 1;
            occurrence <= UPKEEP_OCCURRENCES && known.insert((*kind, occurrence))
        });
        let mut bases = BTreeMap::new();
        let mut base_of_length = |length: usize| {
            *bases.entry(length).or_insert_with(|| {
                self.runs.bases.push(Base { steps: long.steps[..length].to_vec(), ..long.clone() });
                self.runs.bases.len() - 1
            })
        };
        let whole = base_of_length(long.steps.len());
        self.runs.acknowledged.extend((!points.is_empty()).then_some(whole));
        for (kind, point) in points {
            let length = times.partition_point(|it| *it < point.seen.at);
            let began = length.checked_sub(1).map_or(point.began, |last| times[last]);
            let longer_base = is_on_disk(&point.seen).then_some(whole);
            self.runs.kinds.insert(kind);
            self.runs.points.push(Point {
                base: base_of_length(length),
                began,
                longer_base,
                ..point
            });
        }
    }

    /// Adds the first write of a cluster's life, which the setup of a target file would otherwise make.
    fn send_first_write(&mut self) {
        let Some(Work::Request(first)) =
            self.first.as_ref().filter(|_| self.survey.has_setup_write)
        else {
            return;
        };
        let (name, mut base) = (kind_of(first), self.runs.bases[0].clone());
        let action = Action::Fault(Fault::Operator(OperatorStep::SkipSetupWrite));
        base.steps.insert(0, Step { when: When::At(Time::ZERO), action });
        let run = self.observe(&base.steps, self.cluster.lengths.recovery);
        let Some(run) = run.filter(|it| !it.acknowledged.is_empty()) else { return };
        // An empty log is a special case in most protocols, although its messages look like later ones.
        let between_nodes = run.points.iter().filter(|it| {
            matches!(
                it.effect,
                PointEffect::Message { .. } | PointEffect::Reply { caller: Some(_), .. }
            )
        });
        let kinds: BTreeSet<u64> = between_nodes.map(|it| self.cluster.kind_of(it)).collect();
        self.known.retain(|(_, kind, occurrence, _)| *occurrence > 1 || !kinds.contains(kind));
        let earlier = self.runs.points.len();
        self.add(base, &name, Some(run));
        self.runs.points[earlier..].iter_mut().for_each(|point| point.is_repeated = true);
    }

    /// Adds a base, and the points that its last step has shown and no earlier base of this kind.
    fn add(&mut self, base: Base<Op>, name: &str, run: Option<ObservedRun>) {
        let index = self.runs.bases.len();
        self.runs.bases.push(base);
        let Some((began, run)) = run.and_then(|run| Some((run.steps.last()?.ran_at?.time, run)))
        else {
            return;
        };
        run.lease.iter().for_each(|lease| self.cluster.lengths.outlast_lease(lease));
        // The kind of a program's message says too little to tell it from a heartbeat.
        let (has_kernel, mut later) = (self.cluster.has_kernel, BTreeSet::new());
        let is_caused = |kind, seen: &InjectionPoint| {
            let is_message = matches!(seen.effect, PointEffect::Message { .. });
            let is_awaited = seen.at <= run.last_answer && (has_kernel || !is_message);
            is_awaited
                || !self.background.contains(&kind)
                || has_kernel && is_message && later.insert(kind)
        };
        let since = began + Duration::from_micros(1);
        let points = points_of(self.cluster, index, (&run.points, since), is_caused);
        let key = |kind: u64, it: &Point| (kind, it.seen.node, it.seen.effect.peer());
        let (mut totals, mut counts, mut broadcasts) =
            (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        points.iter().for_each(|(kind, point)| _ = count(&mut totals, key(*kind, point)));
        for (kind, point) in points {
            let InjectionPoint { node, at, effect, .. } = &point.seen;
            let occurrence = count(&mut counts, key(kind, &point));
            let is_last = totals.get(&key(kind, &point)) == Some(&occurrence);
            // A crash between two messages of a broadcast leaves their receivers in different states.
            let is_message = matches!(effect, PointEffect::Message { .. });
            let is_midway = is_message && count(&mut broadcasts, (kind, *node, *at)) > 1;
            let is_of_file = matches!(effect, PointEffect::Disk { file: Some(_), .. });
            let identity = match effect {
                // No request has been sent on it, so all are alike.
                PointEffect::Connection { .. } => (String::new(), kind, 1, false),
                _ if is_of_file => (name.to_owned(), kind, occurrence, false),
                _ => (name.to_owned(), kind, occurrence.min(OCCURRENCES_MAX + 1), is_midway),
            };
            let is_usual = occurrence <= OCCURRENCES_MAX || is_last;
            if (is_usual || is_of_file) && self.known.insert(identity) {
                self.runs.kinds.insert(kind);
                let is_repeated = occurrence > 1 || is_message && self.background.contains(&kind);
                let list = match occurrence {
                    _ if is_usual => &mut self.runs.points,
                    ..=FILE_OCCURRENCES_MAX => &mut self.last_points,
                    _ => &mut self.runs.left_out,
                };
                list.push(Point { is_repeated, is_midway, ..point });
            }
        }
    }

    /// Adds the start of the cluster. That of programs gets faults only if the fault model says so.
    fn add_start(&mut self, run: Option<ObservedRun>) {
        let server = self.cluster.main_server();
        let is_claimed = self.cluster.shape.claim.has_hazard(Hazard::StartupFaults);
        let (base, run, end) = if is_claimed {
            let action = Action::Fault(Fault::Operator(OperatorStep::Form));
            let steps = vec![Step { when: When::At(Time::ZERO), action }];
            let run = self.observe(&steps, self.idle_time());
            (Base { header: None, steps, workload: Workload::NONE, server }, run, Time(u64::MAX))
        } else {
            (Base { steps: Vec::new(), server, ..self.runs.bases[0].clone() }, run, self.start)
        };
        let Some(run) = run else { return };
        // The nodes start before the first step can happen.
        let is_new = |kind, seen: &InjectionPoint| seen.at < end && self.runs.kinds.insert(kind);
        let points = points_of(self.cluster, self.runs.bases.len(), (&run.points, Time(1)), is_new);
        // A user who claims these faults expects a short search to have them.
        let position = if is_claimed { 0 } else { self.runs.points.len() };
        self.runs.points.splice(position..position, points.into_iter().map(|(_, point)| point));
        self.runs.bases.push(base);
    }
}
