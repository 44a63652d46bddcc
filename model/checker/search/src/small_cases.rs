//! Enumerates the *small cases* of a search, as a model checker explores a bounded space: smallest first.
//!
//! A few short runs without faults show the injection points of a system. *Level 1* is each fault at each point,
//! and the rows of a [covering design](covering) over kinds of request, long faults and settings.
//! *Level 2* is each ordered pair of faults: first with an ending or on the same node or link, and then at the new points
//! that the first fault reveals. The idea follows lineage-driven fault injection (Alvaro and others, SIGMOD 2015), Filibuster
//! (Meiklejohn and others, SoCC 2021), ALICE (Pillai and others, OSDI 2014) and the bounds of CHESS (Musuvathi and
//! Qadeer, PLDI 2007).
//!
//! The cases and their order depend only on the system. Runs repeat, so a case has its base run up to its first fault.

mod bad_replies;
mod base_runs;
mod catch_up;
mod cluster;
mod covering;
mod discoveries;
mod failing_calls;
mod injection_name;
mod injections;
mod lengths;
mod script;
mod workload;

use crate::case::Case;
use crate::generate::endings::Ending;
use crate::generate::episodes::Scales;
use crate::generate::timeouts::Timeouts;
use crate::generate::whole_system::{SystemParts, step_at_start};
use crate::generate::{CaseSource, CaseStyle, Shape};
use base_runs::{BaseRuns, Point, make_base_runs, points_of};
use cluster::{Cluster, node_of};
use covering::Design;
pub use discoveries::{Candidate, Discoveries, List};
use injection_name::Name;
use injections::{Injection, Table};
use lengths::{Lengths, Span};
use schism_core::availability::Availability;
use schism_core::fault::{Caller, Fault, FaultKind, Target, TestKind};
use schism_core::schedule::{Action, Anchor, Schedule, Step, Timing, When};
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_recording::injection_point::{
    InjectionPoint, LevelCoverage, PointEffect, SmallCaseCoverage,
};
use schism_recording::trace::StepRecord;
use script::Script;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

/// One in this many of the first cases is an [early pair](Enumeration::is_early).
const EARLY_PAIR_EVERY: usize = 4;
/// About this many of the points that single faults reveal get a second fault.
const REVEALED_POINTS_MAX: usize = 2_000;

/// The parts of a run from which small cases are derived.
pub struct ObservedRun {
    pub points: Vec<InjectionPoint>,
    pub steps: Vec<StepRecord>,
    /// The steps whose requests succeeded.
    pub acknowledged: Vec<usize>,
    /// The time at which its last request ended.
    pub last_answer: Time,
    /// The end of its fault phase, and the number of its events.
    pub ended: Time,
    pub events: u64,
    /// The report and the end of the lease that ends last.
    pub lease: Option<Range<Time>>,
}

impl ObservedRun {
    /// The number of different things that its nodes did in its last step.
    fn variety(&self) -> usize {
        let began = self.steps.last().and_then(|step| step.ran_at).map_or(Time::ZERO, |at| at.time);
        let points = self.points.iter().filter(|it| !it.is_silent() && !it.is_call());
        let points = points.filter(|it| (began..=self.last_answer).contains(&it.at));
        points.map(|it| (it.node, it.kind)).collect::<BTreeSet<_>>().len()
    }
}

/// Runs a schedule, and lists its injection points.
pub type Observe<'a, Op> = &'a dyn Fn(&Schedule<Op>) -> ObservedRun;

/// All that is known about a system before its base runs.
pub struct Survey<'a, Op> {
    pub source: &'a CaseSource<'a, Op>,
    pub shape: &'a Shape,
    pub scales: &'a Scales,
    pub timeouts: &'a Timeouts,
    /// The times in the header of each case.
    pub timing: Timing,
    pub parts: SystemParts,
    /// The claim that cases check while a node is away.
    pub availability: Option<Availability>,
    pub has_sticky_clients: bool,
    /// Whether a case may have more requests than `shape` says, because the user has not chosen that number.
    pub may_add_requests: bool,
    /// The choices of settings that get base runs beside the first values.
    pub settings: Vec<Vec<(String, String)>>,
    /// Whether the setup writes a value, unless a step makes it skip that.
    pub has_setup_write: bool,
    /// `None` unless runs repeat and show their points. Faults then begin only at rest, and at acknowledgements.
    pub run: Option<Observe<'a, Op>>,
}

/// The numbers of cases of each level after which a search goes on. A corpus keeps them.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Progress {
    pub first_level: u64,
    pub second_level: u64,
}

/// Identifies a small case by indexes into the lists of its [`Enumeration`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Member {
    Single(u32),
    /// A single fault of the [`Design`].
    Row(u32),
    /// The second fault is one of [`Enumeration::second_faults`].
    Pair {
        first: u32,
        second: u32,
        is_quiet: bool,
    },
    WithEnding(u32, Ending),
    /// A lost reply, and that of the next attempt.
    WithRetry(u32),
    Revealed(u32),
    /// See [`Discoveries`].
    Discovered {
        is_single: bool,
    },
}

/// Says which steps make a case a small one.
#[derive(Clone, Debug)]
pub struct Plan {
    member: Member,
    /// The steps that begin its faults.
    steps: Vec<usize>,
}

impl Plan {
    pub const fn is_single(&self) -> bool {
        matches!(
            self.member,
            Member::Single(_) | Member::Row(_) | Member::Discovered { is_single: true }
        )
    }

    /// The counts for one run. A fault that had no effect, or that came at another time than its point, covers nothing.
    pub fn count<Op>(
        &self,
        schedule: &Schedule<Op>,
        records: &[StepRecord],
        has_verdict: bool,
    ) -> SmallCaseCoverage {
        let has_acted = |index: &usize| {
            schedule.steps.get(*index).zip(records.get(*index)).is_some_and(|(step, record)| {
                let is_on_time = |time| record.ran_at.is_some_and(|at| at.time == time);
                record.took_effect && step.when.absolute_time().is_none_or(is_on_time)
            })
        };
        let covered = (has_verdict && self.steps.iter().all(has_acted)).into();
        let counts = LevelCoverage { total: 0, tried: 1, covered };
        match self.is_single() {
            true => SmallCaseCoverage { single_faults: counts, ..SmallCaseCoverage::default() },
            false => SmallCaseCoverage { pairs: counts, ..SmallCaseCoverage::default() },
        }
    }
}

/// The small cases of a system, in their order.
pub struct Enumeration<Op> {
    cluster: Cluster<Op>,
    runs: BaseRuns<Op>,
    final_commands: Vec<String>,
    has_drivers: bool,
    points: u64,
    /// Level 1, and the faults that can follow each of these on a node.
    singles: Vec<Injection>,
    second_faults: Vec<Injection>,
    design: Design<Op>,
    /// Level 1 with the early pairs and the rows of the design.
    first_level: Vec<Member>,
    /// The other pairs on one node or link, each with its rank. Many searches end before they need these in order.
    pairs: Vec<(usize, Member)>,
    sorted_pairs: OnceLock<Vec<Member>>,
    /// For each single fault, the points of its run that no base run has, once they are known.
    new_points: Vec<OnceLock<Vec<(u64, Point)>>>,
    /// The faults at those points, each with the index of the single fault before it.
    revealed: OnceLock<Vec<(u32, Injection)>>,
    start: Progress,
}

impl<Op: Clone + PartialEq + Display> Enumeration<Op> {
    /// Makes the base runs. The order of each level begins at `start`, and wraps around.
    pub fn new(survey: &Survey<'_, Op>, start: Progress) -> Enumeration<Op> {
        let mut cluster = describe(survey);
        let runs = make_base_runs(survey, &mut cluster);
        let is_call =
            |it: &Point| matches!(it.seen.effect, PointEffect::Reply { caller: Some(_), .. });
        cluster.has_calls_between_nodes = runs.points.iter().any(is_call);
        let (singles, points) = list_singles(&cluster, &runs);
        let mut all = Enumeration {
            final_commands: survey.parts.commands(TestKind::is_final),
            has_drivers: !survey.parts.commands(TestKind::is_driver).is_empty(),
            new_points: singles.iter().map(|_| OnceLock::new()).collect(),
            design: Design::new(survey, &cluster, (&runs, &singles)),
            second_faults: Vec::new(),
            first_level: Vec::new(),
            pairs: Vec::new(),
            sorted_pairs: OnceLock::new(),
            revealed: OnceLock::new(),
            cluster,
            runs,
            points,
            singles,
            start,
        };
        let pairs = if all.has_second_level() { all.list_pairs() } else { Vec::new() };
        let (mut early, pairs): (Vec<_>, Vec<_>) =
            pairs.into_iter().partition(|(_, it)| all.is_early(*it));
        early.sort_by_key(|(rank, _)| *rank);
        let mut first_level: Vec<Member> =
            (0..all.singles.len() as u32).map(Member::Single).collect();
        for (index, (_, pair)) in early.into_iter().enumerate() {
            first_level.insert((1 + index * EARLY_PAIR_EVERY).min(first_level.len()), pair);
        }
        for (row, position) in (0..).zip(all.design.positions()) {
            first_level.insert(position.min(first_level.len()), Member::Row(row));
        }
        (all.first_level, all.pairs) = (first_level, pairs);
        all
    }

    pub fn has_second_level(&self) -> bool {
        *self.cluster.shape.faults.end() > 1 && !self.singles.is_empty()
    }

    /// The kinds of fault that level 1 has.
    pub fn kinds(&self) -> BTreeSet<FaultKind> {
        self.singles.iter().filter_map(Injection::kind).collect()
    }

    /// The number of cases before the rest of level 2.
    pub const fn first_level_len(&self) -> u64 {
        self.first_level.len() as u64
    }

    /// The number of those that are rows of the covering design.
    pub const fn design_len(&self) -> u64 {
        self.design.len() as u64
    }

    /// The number of cases, as far as the runs so far have revealed them. It is an upper bound once level 2 reaches those.
    #[expect(clippy::len_without_is_empty, reason = "nothing asks that")]
    pub fn len(&self) -> u64 {
        let revealed = if self.has_second_level() { REVEALED_POINTS_MAX } else { 0 };
        (self.first_level.len() + self.pairs.len() + revealed) as u64
    }

    /// The time in which the periodic work that follows a write is done.
    pub const fn background_time(&self) -> Duration {
        self.cluster.lengths.background
    }

    /// Whether it has drivers. Their base runs stand for only a few of their random choices.
    pub const fn has_drivers(&self) -> bool {
        self.has_drivers
    }

    /// Lists the pairs on one node or link. A fault at rest is also followed by the faults of the other classes.
    fn list_pairs(&mut self) -> Vec<(usize, Member)> {
        let (cluster, mut seconds, mut pairs) = (&self.cluster, Vec::new(), Vec::new());
        let mut ranges: Vec<(Target, Range<usize>)> = Vec::new();
        for (first, single) in self.singles.iter().enumerate().filter(|(_, it)| it.can_be_in_pair())
        {
            let mut nodes = vec![single.victim.clone()];
            nodes.extend(single.peer.map(Target::Node));
            nodes.extend(
                cluster
                    .representatives
                    .iter()
                    .filter(|it| single.is_at_rest && **it != single.victim)
                    .cloned(),
            );
            let mut rank = 0;
            pairs.extend(single.at_retry().map(|_| (first, Member::WithRetry(first as u32))));
            let has_formed = !self.runs.bases[single.base].begins_unformed();
            let mut endings = Ending::possible(&cluster.shape, single.affected_node());
            endings
                .retain(|it| *it != Ending::BackgroundWork && has_formed && !cluster.is_real_time);
            for ending in endings {
                rank += 1;
                pairs.push(((first + 1) * rank, Member::WithEnding(first as u32, ending)));
            }
            for node in nodes {
                let known =
                    ranges.iter().find(|(other, _)| *other == node).map(|(_, range)| range.clone());
                let range = known.unwrap_or_else(|| {
                    let from = seconds.len();
                    seconds.extend(second_faults_at(cluster, &node));
                    ranges.push((node, from..seconds.len()));
                    from..seconds.len()
                });
                for second in range.filter(|it| self.runs.bases[single.base].allows(&seconds[*it]))
                {
                    for is_quiet in
                        [false, true].into_iter().take(1 + usize::from(single.is_at_rest))
                    {
                        rank += 1;
                        pairs.push((
                            (first + 1) * rank,
                            Member::Pair { first: first as u32, second: second as u32, is_quiet },
                        ));
                    }
                }
            }
        }
        self.second_faults = seconds;
        pairs
    }

    /// Both faults of the first pairs are early in their lists.
    fn sorted_pairs(&self) -> &[Member] {
        self.sorted_pairs.get_or_init(|| {
            let mut pairs = self.pairs.clone();
            pairs.sort_by_key(|(rank, _)| *rank);
            pairs.into_iter().map(|(_, pair)| pair).collect()
        })
    }

    /// Whether a pair runs among the single faults. A slow disk or an isolation only holds work back, which matters most
    /// if the node is lost meanwhile. Without a leader, a node may also show such work to a reader before it is lost.
    /// A short search would never get to these pairs.
    fn is_early(&self, pair: Member) -> bool {
        let Member::Pair { first, second, is_quiet: false } = pair else { return false };
        let (first, second) = (&self.singles[first as usize], &self.second_faults[second as usize]);
        let is_main = self.cluster.representatives.first() == Some(&first.victim);
        let is_leaderless =
            self.cluster.writers.len() > 2 && self.cluster.focus.main_role.is_none();
        first.victim == second.victim
            && match first.name {
                Name::SlowDisk => second.name == Name::Isolation,
                Name::SlowDisks => second.name == Name::AllNodesGoDown && second.tier == 0,
                Name::Isolation => is_main && [Name::LongCrash, Name::Pause].contains(&second.name),
                Name::QuietIsolationAtMessage => {
                    is_main && is_leaderless && second.name == Name::Isolation
                }
                _ => false,
            }
    }

    /// The faults at the points that the single faults have revealed. `run` makes the runs that are still unknown.
    fn revealed(&self, run: Observe<'_, Op>) -> &[(u32, Injection)] {
        self.revealed.get_or_init(|| {
            for member in &self.first_level {
                if matches!(member, Member::Single(it) if self.new_points[*it as usize].get().is_none()) {
                    let (schedule, plan) = self.write(*member, 0);
                    let ObservedRun { points, steps, .. } = run(&schedule);
                    self.learn(&plan, &schedule, (&points, &steps));
                }
            }
            self.list_revealed()
        })
    }

    /// In a large system, only the first single faults of one kind that reveal a kind of point are paired with it.
    fn list_revealed(&self) -> Vec<(u32, Injection)> {
        let runs = || (0..).zip(self.singles.iter().zip(&self.new_points));
        let keys = runs().flat_map(|(_, (single, points))| {
            points.get().into_iter().flatten().map(|(kind, _)| (single.kind(), *kind))
        });
        let mut left: BTreeMap<_, usize> = keys.map(|key| (key, 0)).collect();
        let (each, mut all) = ((REVEALED_POINTS_MAX / left.len().max(1)).max(1), Vec::new());
        left.values_mut().for_each(|count| *count = each);
        for (first, (single, points)) in runs() {
            let is_new = |(kind, _): &&(u64, Point)| {
                left.get_mut(&(single.kind(), *kind))
                    .is_some_and(|count| std::mem::replace(count, count.saturating_sub(1)) > 0)
            };
            for (_, point) in points.get().into_iter().flatten().filter(is_new) {
                let faults = Table::at_point(&self.cluster, point).into_iter();
                all.extend(
                    faults
                        .filter(|it| self.runs.bases[single.base].allows(it))
                        .map(|it| (first, it)),
                );
            }
        }
        sort_in_turns(all, |(_, injection)| injection)
    }

    /// Keeps the new points of a run with a single fault.
    pub fn learn(
        &self,
        plan: &Plan,
        schedule: &Schedule<Op>,
        (points, records): (&[InjectionPoint], &[StepRecord]),
    ) {
        let (Member::Single(index), true) = (plan.member, self.has_second_level()) else { return };
        if self.singles[index as usize].has_own_requests() {
            self.new_points[index as usize].get_or_init(Vec::new);
            return;
        }
        let time_of = |step: usize| Some(records.get(step)?.ran_at?.time);
        let is_check = |it: &Step<Op>| matches!(it.action, Action::Fault(Fault::Available { .. }));
        // That check postpones all steps after it.
        let end =
            schedule.steps.iter().position(is_check).and_then(time_of).unwrap_or(Time(u64::MAX));
        let began = plan
            .steps
            .first()
            .and_then(|step| time_of(*step))
            .map_or(end, |at| at + Duration::from_micros(1));
        // A step runs before the events of its instant, so it cannot hit those that another step causes.
        let step_times: BTreeSet<Time> = (0..records.len()).filter_map(time_of).collect();
        let mut known = BTreeSet::new();
        let is_new = |kind, seen: &InjectionPoint| {
            seen.at < end
                && !step_times.contains(&seen.at)
                && !self.runs.kinds.contains(&kind)
                && known.insert(kind)
        };
        let base = self.singles[index as usize].base;
        self.new_points[index as usize]
            .get_or_init(|| points_of(&self.cluster, base, (points, began), is_new));
    }

    /// The case at this index; `None` after the last one.
    pub fn case(&self, index: u64, run: Option<Observe<'_, Op>>) -> Option<Case<Op>> {
        let member = match index.checked_sub(self.first_level_len()) {
            None => {
                self.first_level
                    [((index + self.start.first_level) % self.first_level_len()) as usize]
            }
            Some(index) => {
                let (position, pairs) = (index + self.start.second_level, self.pairs.len() as u64);
                let revealed = run.filter(|_| position >= pairs && self.has_second_level());
                let total = pairs + revealed.map_or(0, |run| self.revealed(run).len() as u64);
                let position = position.checked_rem(total).filter(|_| index < total)?;
                self.sorted_pairs()
                    .get(position as usize)
                    .copied()
                    .unwrap_or_else(|| Member::Revealed((position - pairs) as u32))
            }
        };
        let (schedule, plan) = match member {
            Member::Row(row) => {
                let mut script = self.design.write(&self.cluster, row as usize, run);
                script.seed_commands(index);
                self.finish(script, member, index)
            }
            _ => self.write(member, index),
        };
        let name = if plan.is_single() { "single fault" } else { "pair of faults" };
        let mut case = Case { plan: Some(plan), ..Case::new(schedule, name) };
        if let Member::WithEnding(_, ending) = member {
            case.episodes.push(ending.name());
        }
        Some(case)
    }

    /// The cases from this index on that have only these kinds of fault, and need no further run to be listed.
    pub fn with_kinds(
        &self,
        from: u64,
        kinds: &BTreeSet<FaultKind>,
    ) -> impl Iterator<Item = Schedule<Op>> {
        let has_kind = |it: &Injection| it.kind().is_some_and(|kind| kinds.contains(&kind));
        let is_wanted = move |member: &&Member| match **member {
            Member::Single(index) | Member::WithRetry(index) => {
                has_kind(&self.singles[index as usize])
            }
            Member::Pair { first, second, .. } => {
                has_kind(&self.singles[first as usize])
                    && has_kind(&self.second_faults[second as usize])
            }
            Member::WithEnding(index, ending) => {
                let first = &self.singles[index as usize];
                let outages = ending.outages(&self.cluster.shape, first.affected_node());
                has_kind(first) && outages.iter().all(|(_, kind)| kinds.contains(kind))
            }
            Member::Row(_) | Member::Revealed(_) | Member::Discovered { .. } => false,
        };
        let members = self
            .first_level
            .iter()
            .chain(std::iter::once_with(|| self.sorted_pairs()).flatten())
            .skip(from as usize);
        (0..).zip(members.filter(is_wanted)).map(|(turn, member)| self.write(*member, turn).0)
    }

    fn write(&self, member: Member, turn: u64) -> (Schedule<Op>, Plan) {
        let revealed =
            |index: u32| &self.revealed.get().expect("it has listed this case")[index as usize];
        let first = &self.singles[match member {
            Member::Single(first)
            | Member::Pair { first, .. }
            | Member::WithEnding(first, _)
            | Member::WithRetry(first) => first,
            Member::Row(_) | Member::Discovered { .. } => unreachable!("it has a list of its own"),
            Member::Revealed(index) => revealed(index).0,
        } as usize];
        let mut script = Script::new(&self.cluster, &self.runs.bases[first.base]);
        match (member, first.unanswered_for) {
            (Member::Pair { second, is_quiet, .. }, _) => {
                script.pair(first, &self.second_faults[second as usize], is_quiet);
            }
            (Member::WithEnding(_, ending), _) => script.with_ending(first, ending),
            (Member::WithRetry(_), _) => {
                let faults = first.faults.iter().cloned().chain(first.at_retry()).collect();
                // The reply to another request would take the place of the second one.
                script.single(&Injection { faults, is_quiet: true, ..first.clone() }, false);
            }
            (_, Some(time)) => script.leave_unanswered(first, time),
            _ if first.is_thread_delay() => script.overtake(first),
            _ => script.single(first, first.is_at_rest && first.span == Span::Long),
        }
        match member {
            Member::Revealed(index) => script.single(&revealed(index).1, false),
            // Later cases add a second fault to this run, so its commands must make the same choices.
            Member::Single(_) => {}
            _ => script.seed_commands(turn),
        }
        self.finish(script, member, turn)
    }

    /// The final test commands take turns.
    fn finish(&self, script: Script<'_, Op>, member: Member, turn: u64) -> (Schedule<Op>, Plan) {
        let Script { base, mut steps, planned, .. } = script;
        if self.final_commands.len() > 1 {
            steps.push(step_at_start(
                &self.final_commands[turn as usize % self.final_commands.len()],
            ));
        }
        let loses_reply = planned.iter().any(|step| {
            matches!(&steps[*step].action, Action::Fault(Fault::Intercept(it)) if it.caller != Caller::Clients)
        });
        let is_restart = |it: &Step<Op>| matches!(it.action, Action::Fault(Fault::Restart { .. }));
        let may_catch_up =
            base.steps.len() >= catch_up::MISSED_REQUESTS_MIN && steps.iter().any(is_restart);
        let mut schedule = self.cluster.schedule(base.header.as_ref(), steps);
        if loses_reply || may_catch_up {
            // The caller may back off before its next attempt, and so may the peers of a node that was down.
            schedule.timing.linger = schedule.timing.linger.max(self.cluster.lengths.recovery);
        }
        (schedule, Plan { member, steps: planned })
    }

    /// The size of the space. Pairs at new points count as far as the runs so far have revealed them.
    pub fn totals(&self) -> SmallCaseCoverage {
        let singles = self.singles.len() + self.design.len();
        let revealed = self.revealed.get().map_or_else(|| self.list_revealed().len(), Vec::len);
        let level =
            |total: usize| LevelCoverage { total: total as u64, ..LevelCoverage::default() };
        let pairs = self.first_level.len() - singles + self.pairs.len() + revealed;
        let left_out = self.runs.left_out.iter().map(|it| Table::at_point(&self.cluster, it).len());
        let left_out: Vec<usize> = left_out.filter(|faults: &usize| *faults > 0).collect();
        SmallCaseCoverage {
            points: self.points + left_out.len() as u64,
            single_faults: level(singles + left_out.iter().sum::<usize>()),
            pairs: level(pairs),
        }
    }

    /// Where the next search goes on, after this number of cases. It repeats a level 1 that this one has finished,
    /// because the code may have changed.
    pub const fn progress_after(&self, cases: u64) -> Progress {
        let Progress { first_level, second_level } = self.start;
        match cases.checked_sub(self.first_level_len()) {
            None => Progress { first_level: first_level + cases, second_level },
            Some(pairs) => Progress { first_level: 0, second_level: second_level + pairs },
        }
    }

    /// Whether the case at this index would be another one without a corpus.
    pub const fn depends_on_corpus(&self, index: u64) -> bool {
        0 < if index < self.first_level_len() {
            self.start.first_level
        } else {
            self.start.second_level
        }
    }
}

/// The description of a cluster before its base runs.
fn describe<Op>(survey: &Survey<'_, Op>) -> Cluster<Op> {
    let Survey { source, shape, scales, timeouts, timing, .. } = *survey;
    Cluster {
        shape: shape.clone(),
        header: Schedule {
            claim: shape.claim.clone(),
            header: shape.header.clone(),
            timing,
            ..Schedule::new(shape.nodes)
        },
        focus: scales.focus,
        lengths: Lengths::new(scales, &shape.timing, timeouts, None),
        is_real_time: source.is_real_time,
        answers_all_requests: source.style != CaseStyle::Varied,
        has_sticky_clients: survey.has_sticky_clients,
        has_kernel: source.has_kernel,
        may_add_requests: survey.may_add_requests,
        has_locks: scales.threads.is_some_and(|it| it.has_locks) && !survey.parts.lacks_client,
        availability: survey.availability.clone(),
        can_apply: source.can_apply,
        is_read: source.operations.is_read,
        read_back: source.operations.read_back,
        representatives: Vec::new(),
        has_calls_between_nodes: false,
        writers: Vec::new(),
        classes: Vec::new(),
    }
}

/// Level 1 in its order, and the number of points that have a fault.
fn list_singles<Op>(cluster: &Cluster<Op>, runs: &BaseRuns<Op>) -> (Vec<Injection>, u64) {
    let outsider = cluster.nodes().find(|it| !cluster.is_member(*it)).map(Target::Node);
    let nodes = cluster.representatives.iter().chain(&outsider);
    let mut tables: Vec<Vec<Injection>> =
        nodes.map(|node| Table::at_rest(cluster, runs.at_rest, node)).collect();
    for (position, &index) in runs.acknowledged.iter().enumerate() {
        let base = &runs.bases[index];
        let when = When::On(Anchor::Acked(base.steps.len() - 1), Duration::ZERO);
        let table = Table::at_acknowledgement(cluster, (index, when), &base.server);
        tables.insert((1 + position).min(tables.len()), table);
    }
    let mut points: Vec<&Point> = runs.points.iter().collect();
    points.sort_by_key(|it| !it.is_commit() && matches!(it.seen.effect, PointEffect::Reply { .. }));
    let mut callers = BTreeSet::new();
    for point in points {
        let mut table = Table::at_point(cluster, point);
        if let PointEffect::Reply { caller: Some(caller), .. } = point.seen.effect
            && let Some(Action::Request { op, .. }) =
                runs.bases[point.base].steps.last().map(|it| &it.action)
            && !(cluster.is_read)(op)
        {
            table.extend(table.iter().find_map(|it| it.overtaken(caller)));
        }
        if cluster.may_add_requests && cluster.has_kernel {
            table.extend(leave_unanswered(cluster, runs, point, &mut callers));
        }
        // A node that reports a lease has named its most delicate moment.
        let is_first = point.seen.effect == PointEffect::Ownership;
        tables.insert(if is_first { 0 } else { tables.len() }, table);
    }
    // Effects of one instant share the faults that come before that instant.
    let mut known = BTreeSet::new();
    for table in &mut tables {
        table.retain(|it| {
            runs.bases[it.base].allows(it)
                && known.insert(Seed(0).fork_by_hash((
                    it.base,
                    it.when,
                    &it.faults,
                    it.span,
                    it.is_quiet,
                    it.is_overtaken,
                    it.late_node,
                )))
        });
    }
    bad_replies::postpone_repeats(tables.iter_mut().flatten());
    let points = tables.iter().filter(|table| !table.is_empty()).count() as u64;
    (sort_in_turns(tables.concat(), |injection| injection), points)
}

/// The power loss before replies like that of this point, unless the same kind of caller and server is `known`.
fn leave_unanswered<Op>(
    cluster: &Cluster<Op>,
    runs: &BaseRuns<Op>,
    point: &Point,
    known: &mut BTreeSet<u64>,
) -> Vec<Injection> {
    let PointEffect::Reply { caller: Some(caller), .. } = point.seen.effect else {
        return Vec::new();
    };
    let steps = &runs.bases[point.base].steps;
    let after_last = |last| When::On(Anchor::Answered(last), cluster.lengths.soon);
    let (when, command) = match steps.last().map(|step| &step.action) {
        _ if point.base == 0 => (When::At(point.began), None),
        Some(Action::Request { .. }) => (after_last(steps.len() - 1), None),
        Some(Action::Fault(Fault::Run { command, .. })) => {
            (after_last(steps.len() - 1), Some(command))
        }
        _ => return Vec::new(),
    };
    let classes = [point.seen.node, caller].map(|node| cluster.classes.get(node.index()));
    let is_new = known.insert(Seed(0).fork_by_hash((classes, command, point.base == 0)).0);
    if is_new { Table::before_replies(cluster, point, when) } else { Vec::new() }
}

fn second_faults_at<Op>(cluster: &Cluster<Op>, node: &Target) -> Vec<Injection> {
    let when = When::After(Duration::ZERO);
    let mut all = Table::at_rest(cluster, when, node);
    all.retain(Injection::can_be_in_pair);
    if node_of(node).is_none_or(|id| cluster.is_member(id)) {
        let blackouts = Table::at_acknowledgement(cluster, (0, when), node).into_iter();
        all.extend(blackouts.filter(|it| it.faults.len() > 1));
    }
    all.sort_by_key(|it| it.tier);
    all
}

/// Sorts by tiers. Within a tier, the faults take turns, so that a short search has each of them.
fn sort_in_turns<T>(items: Vec<T>, injection: fn(&T) -> &Injection) -> Vec<T> {
    let mut turns: BTreeMap<(u8, Name, bool), usize> = BTreeMap::new();
    let mut keyed = Vec::new();
    for item in items {
        let Injection { tier, name, is_in_upkeep, .. } = *injection(&item);
        let turn =
            turns.entry((tier, name, is_in_upkeep)).and_modify(|turn| *turn += 1).or_default();
        keyed.push(((tier, *turn), item));
    }
    keyed.sort_by_key(|(key, _)| *key);
    keyed.into_iter().map(|(_, item)| item).collect()
}
