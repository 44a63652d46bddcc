//! Makes the *base runs*: short runs without faults, whose effects are the injection points of the small cases.
//!
//! Most base runs begin with the same write, so that there is data to lose. One of them then stays idle, and each of
//! the others has one kind of request, test command or action at one class of nodes. A last one has many
//! writes, to show the *upkeep* of files, such as checkpoints.

use super::cluster::{Cluster, node_of};
use super::injections::{Injection, actions_at};
use super::lengths::Lengths;
use super::workload::{Sampler, Work, Workload};
use super::{ObservedRun, Survey};
use crate::generate::whole_system::step_at_start;
use crate::generate::{CaseStyle, Routing};
use schism_core::fault::{Fault, Hazard, OperatorStep, TO_THE_END, Target, TestKind};
use schism_core::schedule::{Action, Anchor, Step, When};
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
/// A request may have the same kind of effect at one node several times, for example once in each phase. This many count.
const OCCURRENCES_MAX: u32 = 3;
/// Further kinds of point are left out.
const POINTS_MAX: usize = 1_000;
/// Number of writes of the longest base run, and of the requests that its cases need after those.
const MANY_WRITES: u32 = 44;
pub(super) const LATER_REQUESTS: u32 = 6;
/// The second checkpoint may replace the first, so it is another point.
const UPKEEP_OCCURRENCES: u32 = 2;
const UPKEEP_POINTS_MAX: usize = 32;
/// The least time in which a cluster of nodes without roles is taken to start.
const START_TIME: Duration = Duration::from_millis(300);

/// The steps with which some small cases begin.
pub(super) struct Base<Op> {
    pub steps: Vec<Step<Op>>,
    pub workload: Workload<Op>,
    /// The node that gets its last request.
    pub server: Target,
}

impl<Op> Base<Op> {
    /// Whether a fault can follow these steps. Some must wait until the cluster has formed.
    pub(super) fn allows(&self, injection: &Injection) -> bool {
        let is_form =
            |it: &Step<Op>| matches!(it.action, Action::Fault(Fault::Operator(OperatorStep::Form)));
        !self.steps.iter().any(is_form) || !injection.faults.iter().any(Fault::needs_formed_cluster)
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
    /// Whether it is the first write, or the first sync, of its node at this instant.
    pub is_next_call: bool,
    /// The time of the last step before it.
    pub began: Time,
    /// For a point of the upkeep, the base in which the writes go on after it.
    pub longer_base: Option<usize>,
}

impl Point {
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
}

/// The points of a run from a moment on, each with the digest of its kind.
pub(super) fn points_of<Op>(
    cluster: &Cluster<Op>,
    base: usize,
    (points, began): (&[InjectionPoint], Time),
    mut is_wanted: impl FnMut(u64, &InjectionPoint) -> bool,
) -> Vec<(u64, Point)> {
    let mut last: BTreeMap<NodeId, &InjectionPoint> = BTreeMap::new();
    let (mut calls, mut found) = (BTreeSet::new(), Vec::new());
    for seen in points.iter().filter(|it| it.at >= began) {
        let follows_disk = last
            .insert(seen.node, seen)
            .is_some_and(|it| matches!(it.effect, PointEffect::Disk { .. }));
        let is_next_call = matches!(seen.effect, PointEffect::Disk { call, .. } if calls.insert((seen.node, seen.at, call)));
        let kind = cluster.kind_of(seen);
        if is_wanted(kind, seen) {
            let seen = seen.clone();
            found.push((
                kind,
                Point {
                    base,
                    seen,
                    is_repeated: false,
                    is_midway: false,
                    follows_disk,
                    is_next_call,
                    began,
                    longer_base: None,
                },
            ));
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
    let runs = BaseRuns {
        bases: Vec::new(),
        points: Vec::new(),
        at_rest: When::At(start),
        acknowledged: Vec::new(),
        kinds: BTreeSet::new(),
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
    };
    let start_run = surveyor.start_cluster();
    let idle_run = surveyor.tour();
    let idle_points = surveyor.stay_idle(idle_run);
    surveyor.send_each_request();
    surveyor.run_each_command();
    surveyor.perform_each_action();
    surveyor.runs.points.extend(idle_points);
    surveyor.add_start(start_run);
    surveyor.send_many_writes();
    surveyor.runs.points.truncate(POINTS_MAX);
    surveyor.runs
}

impl<Op: Clone + PartialEq + Display> Surveyor<'_, Op> {
    /// Runs steps, and goes on for some time after the last one.
    fn observe(&self, steps: &[Step<Op>], linger: Duration) -> Option<ObservedRun> {
        let mut schedule = self.cluster.schedule(steps.to_vec());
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
        self.runs.bases.push(Base { steps, workload, server: self.cluster.main_server() });
        let Some(run) = run else { return Vec::new() };
        let at_rest = run.last_answer.max(self.start) + self.cluster.lengths.rest;
        let mut counts = BTreeMap::new();
        let mut points = points_of(self.cluster, 0, (&run.points, at_rest), |_, _| true);
        // Periodic work repeats, but each of its commits leaves another state.
        points.retain(|(kind, it)| {
            count(&mut counts, *kind) <= if it.is_commit() { OCCURRENCES_MAX } else { 1 }
        });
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
        Base { steps, workload, server: server.clone() }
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
            let action = Action::Fault(Fault::Run { command: command.clone(), seed: None });
            let base = self.base_with(
                action,
                Workload::of_command(parts, command),
                &self.cluster.main_server(),
            );
            let run = self.observe(&base.steps, self.idle_time() / 2);
            if drivers.contains(command) {
                self.runs.acknowledged.push(self.runs.bases.len());
            }
            self.add(base, command, run);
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

    /// The steps of the longest base, if the system has files that it may have to keep up.
    fn many_writes(&self) -> Option<Base<Op>> {
        let is_on_disk = |it: &Point| matches!(it.seen.effect, PointEffect::Disk { .. });
        let Some(Work::Request(first)) = &self.first else { return None };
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
        (self.is_first_acknowledged && self.runs.points.iter().any(is_on_disk)).then(|| Base {
            steps,
            workload: self.sampler.workload(first, count),
            server,
        })
    }

    /// Adds the effects on the disk that only many writes cause. The base of each ends with the write before it.
    fn send_many_writes(&mut self) {
        let Some(long) = self.many_writes() else { return };
        let Some(run) = self.observe(&long.steps, self.cluster.lengths.rest) else { return };
        let times: Vec<Time> = run.steps.iter().map_while(|it| Some(it.ran_at?.time)).collect();
        let (mut counts, mut known) = (BTreeMap::new(), BTreeSet::new());
        let is_wanted = |kind, seen: &InjectionPoint| {
            matches!(seen.effect, PointEffect::Disk { .. })
                && !self.runs.kinds.contains(&kind)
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
                let (workload, server) = (long.workload.clone(), long.server.clone());
                let steps = long.steps[..length].to_vec();
                self.runs.bases.push(Base { steps, workload, server });
                self.runs.bases.len() - 1
            })
        };
        for (kind, point) in points.into_iter().take(UPKEEP_POINTS_MAX) {
            let base = base_of_length(times.partition_point(|it| *it < point.seen.at));
            let longer_base = Some(base_of_length(long.steps.len()));
            self.runs.kinds.insert(kind);
            self.runs.points.push(Point { base, longer_base, ..point });
        }
    }

    /// Adds a base, and the points that its last step has shown and no earlier base of this kind.
    fn add(&mut self, base: Base<Op>, name: &str, run: Option<ObservedRun>) {
        let index = self.runs.bases.len();
        self.runs.bases.push(base);
        let Some((began, run)) = run.and_then(|run| Some((run.steps.last()?.ran_at?.time, run)))
        else {
            return;
        };
        let is_caused = |kind, seen: &InjectionPoint| {
            let is_awaited =
                seen.at <= run.last_answer && !matches!(seen.effect, PointEffect::Message { .. });
            is_awaited || !self.background.contains(&kind)
        };
        let (mut counts, mut broadcasts) = (BTreeMap::new(), BTreeMap::new());
        let since = began + Duration::from_micros(1);
        for (kind, point) in points_of(self.cluster, index, (&run.points, since), is_caused) {
            let InjectionPoint { node, at, effect, .. } = &point.seen;
            let occurrence = count(&mut counts, (kind, *node, effect.peer()));
            // A crash between two messages of a broadcast leaves their receivers in different states.
            let is_message = matches!(effect, PointEffect::Message { .. });
            let is_midway = is_message && count(&mut broadcasts, (kind, *node, *at)) > 1;
            if occurrence <= OCCURRENCES_MAX
                && self.known.insert((name.to_owned(), kind, occurrence, is_midway))
            {
                self.runs.kinds.insert(kind);
                self.runs.points.push(Point { is_repeated: occurrence > 1, is_midway, ..point });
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
            (Base { steps, workload: Workload::NONE, server }, run, Time(u64::MAX))
        } else {
            (
                Base { steps: Vec::new(), workload: self.runs.bases[0].workload.clone(), server },
                run,
                self.start,
            )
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
