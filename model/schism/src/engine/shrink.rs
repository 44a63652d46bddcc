//! Finds the counterexample to report, from the first failing case of a hunt.
//!
//! Shrinking ends at a schedule that no single change makes smaller. A different start can lead to
//! a smaller one, so several failing schedules are shrunk, and the smallest result is reported.
//! They are later cases that fail in the same way, and the same cases with their steps removed in
//! another order. The small results are then shrunk further by leaps, which remove a step and
//! change something else at once, and by a walk. The failure keeps its property and its clause,
//! unless a stale read turns out to be a lost write.
//! Among the smallest results, the one that fails under the most seeds wins.
//!
//! The limits in this module count schedules, runs and work, never time. So a hunt reports the same
//! counterexample on any machine and for any number of threads, unless the user limits the time.

#[cfg(all(test, feature = "serde"))]
mod budget_tests;
pub(crate) mod confidence;
pub(crate) mod generalise;
mod minimise;
#[cfg(test)]
mod short_runs_tests;
mod small_start;
pub(crate) mod step_order;

use super::execute::repeats::{failing_run, find_violation, find_violation_like};
use super::execute::time_limits::{begin_reruns, cancel_late_reruns};
use super::execute::{Engine, OnFailure, Purpose};
use super::settings::Settings;
use super::subject::cache::CacheEntry;
use super::subject::{RunVerdict, Subject};
use super::trials::cases::seed_of_slot;
use super::trials::small_cases::mix_of;
use confidence::assess_confidence;
use generalise::{Generaliser, rewrite_at_once};
use minimise::{Budget, ShrinkResult, minimise};
use schism_core::campaign::{CancelScope, StopFlag, is_cancelled};
use schism_core::schedule::{Schedule, Timing};
use schism_history::internal::allowance::within_steps;
use schism_history::internal::failure_name::{LIVELOCK, LOST_WRITE, STALE_READ};
use schism_history::internal::sorting::sort_by_key;
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_history::verdict::{Failure, Violation};
use schism_recording::trace::{Digest, EventKind, StepRecord, Trace};
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_search::counterexample::{Confidence, Cost, Counterexample};
use schism_search::shrink::{READABLE_STEPS_MAX, Shrinker, Stage, WALK_STEPS_MIN};
use small_start::find_small_case;
use std::collections::VecDeque;
use std::time::Duration;
use step_order::sort_steps;

/// Number of cases after the first failing one that are tried as well.
const FOLLOWING_CASES: u64 = 64;

/// A later case is left out if its history takes this number of steps to judge, since most of its candidates would be
/// slow too. No further cases are tried after `HARD_CASES_MAX` of them.
const JUDGING_STEPS_MAX: u64 = 1 << 13;
const HARD_CASES_MAX: u32 = 4;

/// Maximum number of failing cases to shrink.
const FAILING_CASES_MAX: usize = 6;

/// Number of additional shrinks that start from the same failing cases but remove steps in another
/// order.
const OTHER_ORDERS: u64 = 6;

/// Number of runs after which no further schedule is shrunk.
const RUNS_MAX: u64 = 700;

/// Number of additional runs after which no further leaps are made.
const LEAP_RUNS_MAX: u64 = 500;

/// Maximum number of runs for each schedule after the first.
const RUNS_PER_SCHEDULE_MAX: u64 = 400;

/// The numbers above are for a failure in the first cases. A failure that took this many cases to find
/// gets that effort once more, up to [`EFFORT_MAX`] times.
const CASES_PER_EFFORT: u64 = 5_000;
const EFFORT_MAX: u64 = 5;

/// The best result gets a walk, with this many runs for each case that its search took.
const WALK_RUNS_PER_CASE: u64 = 4;
const WALK_RUNS_MIN: u64 = 600;
const WALK_RUNS_MAX: u64 = 20_000;

/// Number of events in all runs after which no further schedule is shrunk. Only very long runs have so
/// many, such as those of nodes that flood the network.
const EVENTS_MAX: u64 = 40_000_000;

/// Number of events after which no further cases or neighbours are tried.
pub(crate) const FOLLOWING_EVENTS_MAX: u64 = 1_000_000;

/// If a failing run waits for the whole settle time, its candidates get one part in this many, in real and in virtual
/// time.
const REAL_SETTLE_PARTS: u32 = 30;
const VIRTUAL_SETTLE_PARTS: u32 = 8;
/// In virtual time, they get at least this time, and this number of failovers. The default of a header, 10 s, would
/// stand for the time of the target file.
const SHORT_SETTLE_MIN: Duration = Duration::from_secs(11);
const SHORT_SETTLE_FAILOVERS: u32 = 3;

/// The starting point of a shrink.
#[derive(Clone)]
struct ShrinkStart {
    schedule: Schedule<AnyOp>,
    failure: Failure,
    /// The case from which the schedule comes. `original_size` is the number of its steps and
    /// faults.
    case: u64,
    original_size: (usize, usize),
    /// Selects the order in which steps are removed; 0 is the usual one.
    order: u64,
    /// Whether to make leaps, which help only if the schedule is small already.
    leaps: bool,
    /// The length of a walk, in runs.
    walk: u64,
}

impl ShrinkStart {
    fn new(schedule: Schedule<AnyOp>, failure: Failure, case: u64) -> ShrinkStart {
        let original = (schedule.steps.len(), schedule.fault_count());
        ShrinkStart {
            schedule,
            failure,
            case,
            original_size: original,
            order: 0,
            leaps: false,
            walk: 0,
        }
    }
}

/// Shrinks the first failing case of a hunt and several others, and tests how reliable the
/// smallest result is. Returns `None` if no case fails again.
pub(crate) fn shrink_hunt_failure(
    engine: &Engine,
    (base, case_schedule): (Seed, CaseSchedules<'_>),
    first: u64,
    cost: &Cost,
    on_failure: OnFailure<'_>,
) -> Option<Counterexample<AnyOp>> {
    let cases = failing_cases(engine, case_schedule, first, on_failure);
    let mut failures: Vec<(Failure, u64)> = Vec::new();
    for case in &cases {
        if failures.iter().all(|(failure, _)| *failure != case.failure) {
            failures.push((case.failure.clone(), case.case));
        }
    }
    // One bug often shows as several failures. The report is about the one that was found first.
    let (chosen, _) = failures.first()?;
    let mut starts = cases;
    starts.retain(|start| start.failure == *chosen);
    starts.truncate(if engine.capabilities().repeats { FAILING_CASES_MAX } else { 1 });
    // Reports count cases from 1, also the first one that the search prints.
    starts.iter_mut().for_each(|start| start.case += 1);
    let mut search = ShrinkSearch::new(engine);
    search.effort = (1 + first / CASES_PER_EFFORT).min(EFFORT_MAX);
    search.starts = starts.into();
    let mut counterexample = search.run(cost, on_failure)?;
    failures.retain(|(failure, _)| *failure != counterexample.violation.failure);
    counterexample.cost.other_failures =
        failures.into_iter().map(|(failure, case)| (failure, case + 1)).collect();
    let slot = mix_of(engine).slot(0, counterexample.cost.case - 1);
    counterexample.cost.seed = seed_of_slot(engine, base, slot);
    Some(counterexample)
}

/// The first failing case, and those of the following cases that fail as well. `on_failure` gets the
/// first one before the others run.
fn failing_cases(
    engine: &Engine,
    case_schedule: CaseSchedules<'_>,
    first: u64,
    on_failure: OnFailure<'_>,
) -> Vec<ShrinkStart> {
    let following = engine.policy().affordable(FOLLOWING_CASES);
    if following == 0 || engine.capabilities().is_real_time {
        // More cases would take too long. The runner may have kept the run that failed.
        let schedule = case_schedule(first);
        let Some(violation) = find_violation(engine, &schedule) else { return Vec::new() };
        on_failure(&schedule, &violation);
        return vec![ShrinkStart::new(schedule, violation.failure, first)];
    }
    let settings = &engine.settings;
    let last = settings.effort.cases.clamp(first + 1, first + following);
    let (mut failing, mut events, mut hard_cases) = (Vec::new(), 0, 0);
    let mut reruns = begin_reruns(engine, "find more failing cases");
    for case in first..last {
        // If a stop is requested, the first one is enough.
        let is_spent = events > FOLLOWING_EVENTS_MAX
            || hard_cases >= HARD_CASES_MAX
            || reruns.is_out_of_time();
        if case > first && (settings.stop.is_requested() || is_spent) {
            break;
        }
        let schedule = case_schedule(case);
        let judged = match failing.is_empty() {
            true => Some(engine.run(&schedule, Purpose::Verdict(None))),
            false => within_steps(JUDGING_STEPS_MAX, || engine.subject.run_and_judge(&schedule)),
        };
        reruns.count();
        let Some((trace, verdict)) = judged else {
            hard_cases += 1;
            continue;
        };
        events += trace.counts.events;
        if let RunVerdict::Broken(violation) = verdict
            && !engine.subject.is_known(&violation.failure)
        {
            if failing.is_empty() {
                on_failure(&schedule, &violation);
            }
            failing.push(ShrinkStart::new(schedule, violation.failure, case));
        }
        // A livelock shows only after very many events, so further ones would cost more than they save.
        if failing.first().is_some_and(|it| it.failure.clause == LIVELOCK) {
            break;
        }
    }
    failing
}

/// Shrinks a failing schedule, and tests how reliable the result is. Returns `None` if it does
/// not fail. `on_failure` gets the schedule before any other one runs.
pub(crate) fn shrink_failure(
    engine: &Engine,
    schedule: Schedule<AnyOp>,
    cost: &Cost,
    on_failure: OnFailure<'_>,
) -> Option<Counterexample<AnyOp>> {
    let violation = find_violation(engine, &schedule)?;
    on_failure(&schedule, &violation);
    if engine.policy().has_costly_programs {
        let passing = passing_candidates(
            &engine.subject,
            &engine.settings,
            engine.run(&schedule, Purpose::Report).0.digest,
        )
        .read();
        engine.kept_runs().passing.extend(passing.into_iter().flatten());
    }
    let mut search = ShrinkSearch::new(engine);
    search.starts.push_back(ShrinkStart::new(schedule, violation.failure, 0));
    search.run(cost, on_failure)
}

/// The smallest result so far, and the start from which it was shrunk.
type Best = (ShrinkResult, ShrinkStart);

/// A series of shrinks, of which the smallest result is kept.
struct ShrinkSearch<'a> {
    engine: &'a Engine,
    budget: Budget<'a>,
    /// Multiplies the numbers of runs and orders.
    effort: u64,
    /// The schedules that are still to be shrunk.
    starts: VecDeque<ShrinkStart>,
    /// Number of schedules that were shrunk.
    shrunk: u64,
    best: Option<Best>,
    /// The results of earlier shrinks, as starting points for leaps.
    leap_starts: Vec<ShrinkStart>,
}

impl<'a> ShrinkSearch<'a> {
    fn new(engine: &'a Engine) -> ShrinkSearch<'a> {
        ShrinkSearch {
            engine,
            budget: Budget::new(engine),
            effort: 1,
            starts: VecDeque::new(),
            shrunk: 0,
            best: None,
            leap_starts: Vec::new(),
        }
    }

    fn run(mut self, cost: &Cost, on_failure: OnFailure<'_>) -> Option<Counterexample<AnyOp>> {
        let _scope = cancel_late_reruns(self.engine);
        if let Some(first) = self.starts.front_mut()
            && let Some((shorter, violation)) = without_late_steps(self.engine, &first.schedule)
        {
            on_failure(&shorter, &violation);
            first.schedule = shorter;
            self.budget.runs += 1;
        }
        if let Some(first) = self.starts.front().filter(|first| first.case > 0)
            && let Some((schedule, violation)) = find_small_case(
                self.engine,
                (&first.schedule, first.case),
                &first.failure,
                &mut self.budget,
            )
        {
            on_failure(&schedule, &violation);
            self.starts.push_front(ShrinkStart { schedule, ..first.clone() });
        }
        if self.shrink_with_short_waits(on_failure).is_none() {
            self.shrink_starts(on_failure);
        }
        self.into_counterexample(cost)
    }

    fn shrink_starts(&mut self, on_failure: OnFailure<'_>) {
        let _time_limit =
            CancelScope::new(&StopFlag::default(), self.budget.reruns.real_time_left());
        if self.engine.is_quick {
            return self.shrink_quickly(on_failure);
        }
        let first_starts: Vec<ShrinkStart> = self.starts.iter().cloned().collect();
        let orders =
            if self.engine.capabilities().repeats { OTHER_ORDERS * self.effort } else { 0 };
        let mut others = (1..=orders)
            .zip(first_starts.iter().cycle())
            .map(|(order, s)| ShrinkStart { order, ..s.clone() });
        while let Some(start) = self.starts.pop_front().or_else(|| others.next()) {
            self.shrink(start, on_failure);
            if self.is_done(self.affordable(RUNS_MAX)) {
                break;
            }
        }
        if let Some(first) = first_starts.first().filter(|_| self.engine.capabilities().repeats) {
            self.leap(on_failure);
            self.walk(&first.schedule, on_failure);
            self.follow_lost_write(on_failure);
            self.generalise();
        }
    }

    /// Shrinks only the first schedule, and spends few runs on changes that remove no step.
    fn shrink_quickly(&mut self, on_failure: OnFailure<'_>) {
        let Some(start) = self.starts.pop_front() else { return };
        let (engine, failure) = (self.engine, &start.failure);
        let (mut schedule, mut finished) = (start.schedule.clone(), false);
        for stage in [Stage::Remove, Stage::Simplify, Stage::Verify] {
            if stage != Stage::Remove && !self.budget.is_spent() {
                // Sorting changes what a step waits for, so it can make another one needless.
                schedule = sort_steps(engine, schedule);
            }
            if stage == Stage::Verify {
                schedule = rewrite_at_once(engine, schedule, failure, &mut self.budget);
            }
            let shrinker = new_shrinker(&engine.subject, schedule).with_stage(stage);
            ShrinkResult { schedule, finished, .. } =
                minimise(engine, shrinker, failure, &mut self.budget, u64::MAX, on_failure);
        }
        self.shrunk += 1;
        self.best = Some((ShrinkResult { schedule, failure: failure.clone(), finished }, start));
    }

    /// The factor for the numbers of runs. It is higher as long as the result is hard to read.
    fn effort(&self) -> u64 {
        let steps = self.best.as_ref().map_or(0, |(best, _)| best.schedule.steps.len());
        self.effort.max(if steps > READABLE_STEPS_MAX { 3 } else { 1 })
    }

    /// One of the numbers of runs above, for the current effort and the cost of a run.
    fn affordable(&self, runs: u64) -> u64 {
        self.engine.policy().affordable(runs * self.effort())
    }

    /// Whether to stop: a limit is reached, or few enough steps are left. The shrinker has already
    /// tried to remove each.
    fn is_done(&self, runs: u64) -> bool {
        let budget = &self.budget;
        // Further attempts would seldom end in time.
        let is_late = self.engine.policy().has_costly_programs
            && budget.reruns.time_max.is_some_and(|max| budget.reruns.elapsed() >= max / 3);
        let enough = if is_late { READABLE_STEPS_MAX } else { 1 };
        let small = self.best.as_ref().is_some_and(|(best, _)| best.schedule.steps.len() <= enough);
        small || budget.is_spent() || budget.runs >= runs || budget.events >= EVENTS_MAX
    }

    /// Makes leaps from the small results, the smallest first.
    fn leap(&mut self, on_failure: OnFailure<'_>) {
        let runs_max = self.budget.runs + self.affordable(LEAP_RUNS_MAX);
        let mut small = self.leap_starts.clone();
        sort_by_key(&mut small, |start| size(&start.schedule));
        for start in small {
            if self.is_done(runs_max) {
                break;
            }
            self.shrink(ShrinkStart { leaps: true, ..start }, on_failure);
        }
    }

    /// Walks from the best result, with all faults that the failing schedule has claimed.
    fn walk(&mut self, failing: &Schedule<AnyOp>, on_failure: OnFailure<'_>) {
        let Some((best, start)) = &self.best else { return };
        let walk = start
            .case
            .saturating_sub(1)
            .saturating_mul(WALK_RUNS_PER_CASE)
            .clamp(WALK_RUNS_MIN, WALK_RUNS_MAX);
        let walk = self.engine.policy().affordable(walk);
        if best.schedule.steps.len() >= WALK_STEPS_MIN && !self.is_done(u64::MAX) {
            let schedule = Schedule { claim: failing.claim.clone(), ..best.schedule.clone() };
            self.shrink(ShrinkStart { schedule, leaps: false, walk, ..start.clone() }, on_failure);
        }
    }

    /// If the write that a stale read has missed is lost for good, the steps after it only hide that. The search then
    /// goes on to the loss. A saved failure keeps its name, and so do those of a search that lists each failure.
    fn follow_lost_write(&mut self, on_failure: OnFailure<'_>) {
        let (engine, Some((best, start))) = (self.engine, &self.best) else { return };
        let is_new = start.case > 0 && !engine.settings.invocation.keeps_going;
        if !is_new || best.failure.clause != STALE_READ || self.is_done(u64::MAX) {
            return;
        }
        let lost = Failure { clause: LOST_WRITE.to_owned(), ..best.failure.clone() };
        let last = best.schedule.steps.len() - 1;
        let schedule = best.schedule.without_step(last);
        if !engine.subject.is_known(&lost) && fails_like(engine, &schedule, &lost).is_some() {
            let start = ShrinkStart { schedule, failure: lost, walk: 0, ..start.clone() };
            self.best = None;
            self.shrink(start, on_failure);
        }
    }

    /// Replaces the best result by the schedule of its size that fails under the most seeds.
    fn generalise(&mut self) {
        let Some((best, start)) = &mut self.best else { return };
        if !best.finished || best.schedule.has_expectations() {
            return;
        }
        let failing = (best.schedule.clone(), &best.failure);
        let mut generaliser = Generaliser::new(self.engine, failing, &mut self.budget);
        for other in self.leap_starts.iter().filter(|it| it.failure == best.failure) {
            if size(&other.schedule) == size(&best.schedule) && generaliser.prefer(&other.schedule)
            {
                start.clone_from(other);
            }
        }
        (best.schedule, best.finished) = generaliser.finish();
    }

    fn shrink(&mut self, start: ShrinkStart, on_failure: OnFailure<'_>) {
        let (engine, is_first) = (self.engine, self.best.is_none());
        if is_first
            && let Some(violation) = find_violation_like(engine, &start.schedule, &start.failure)
        {
            on_failure(&start.schedule, &violation);
        }
        let mut on_smaller = |schedule: &Schedule<AnyOp>, violation: &Violation| {
            if is_first {
                on_failure(schedule, violation);
            }
        };
        let runs_max =
            if is_first { u64::MAX } else { RUNS_PER_SCHEDULE_MAX * self.effort() + start.walk };
        let mut minimise = |engine: &Engine| {
            let shrinker = new_shrinker(&engine.subject, start.schedule.clone())
                .with_order(start.order)
                .with_walk(start.walk);
            let shrinker = if start.leaps { shrinker.with_leaps() } else { shrinker };
            let (failure, budget) = (&start.failure, &mut self.budget);
            minimise(engine, shrinker, failure, budget, runs_max, &mut on_smaller)
        };
        let fails = |schedule: &Schedule<_>, failure: &Failure| {
            let violation = find_violation(engine, schedule);
            violation.is_some_and(|violation| violation.failure == *failure)
        };
        let short_runs = with_short_runs(engine, &start.schedule, &start.failure);
        let short_runs = short_runs.or_else(|| with_runs_like(engine, &start.schedule));
        let small = short_runs.map(|short_runs| minimise(&short_runs));
        // A run that ends early can show a failure that the whole run does not.
        let small = small.filter(|small| fails(&small.schedule, &small.failure));
        let small = small.unwrap_or_else(|| minimise(engine));
        self.shrunk += 1;
        let is_ahead = self
            .best
            .as_ref()
            .is_some_and(|(best, _)| small.schedule.steps.len() < best.schedule.steps.len());
        if is_ahead
            && !small.finished
            && !self.budget.is_spent()
            && size(&small.schedule) < size(&start.schedule)
        {
            // Only finished results count, so this one gets further runs.
            return self.shrink(
                ShrinkStart { schedule: small.schedule, leaps: false, walk: 0, ..start },
                on_failure,
            );
        }
        if small.finished && !start.leaps {
            self.leap_starts
                .push(ShrinkStart { schedule: small.schedule.clone(), ..start.clone() });
        }
        let smaller = |(best, _): &Best| size(&small.schedule) < size(&best.schedule);
        if is_first {
            self.best = Some((small, start));
        } else if small.finished && self.best.as_ref().is_some_and(smaller) {
            if let Some(violation) = find_violation(engine, &small.schedule) {
                on_failure(&small.schedule, &violation);
            }
            self.best = Some((small, start));
        }
    }

    /// Shrinks a costly failure whose run waits for the whole settle time. The candidates get a part of that time and no
    /// pause before a final test, and count only once they have failed with all of it. If the result does not, an
    /// earlier candidate becomes the start, and this returns `None`.
    fn shrink_with_short_waits(&mut self, on_failure: OnFailure<'_>) -> Option<()> {
        let (engine, start) =
            (self.engine, self.starts.front().filter(|_| !self.budget.is_spent())?.clone());
        let (violation, trace) = engine.kept_failure(&start.schedule, Some(&start.failure))?;
        let with_settle = |schedule: &Schedule<AnyOp>, settle| Schedule {
            timing: Timing { settle, ..schedule.timing },
            ..schedule.clone()
        };
        let short = with_settle(&start.schedule, short_settle(engine, &start, &trace)?);
        on_failure(&start.schedule, &violation);
        let mut hasty = engine.clone();
        hasty.subject.options.omits_pauses = true;
        let mut search = ShrinkSearch::new(&hasty);
        // Leave time for the run with the whole settle time.
        search.budget.reruns.reserve(|left| match engine.capabilities().is_real_time {
            true => trace.ended.time.since(Time::ZERO) * 3 / 2,
            false => left / 3,
        });
        fails_like(&hasty, &short, &start.failure)?;
        search.starts.push_back(ShrinkStart { schedule: short, ..start.clone() });
        let mut candidates = Vec::new();
        search.shrink_starts(&mut |schedule, _| candidates.push(schedule.clone()));
        (self.shrunk, self.budget.runs) = (search.shrunk, self.budget.runs + search.budget.runs);
        // After a request to stop, the report needs this run.
        engine.keep_failure(&start.schedule, &violation, &trace);
        let whole =
            |schedule: &Schedule<AnyOp>| with_settle(schedule, start.schedule.timing.settle);
        let (small, _) = search.best?;
        let schedule = whole(&small.schedule);
        if let Some(violation) = fails_like(engine, &schedule, &start.failure) {
            on_failure(&schedule, &violation);
            self.best = Some((ShrinkResult { schedule, ..small }, start));
            return Some(());
        }
        // From some candidate on, the cluster only had too little time.
        let halves = std::iter::successors(Some(candidates.len() / 2), |index| Some(index / 2));
        let earlier = halves.take_while(|index| *index > 0 && !self.budget.is_spent());
        let mut earlier = earlier.map(|index| whole(&candidates[index]));
        let schedule = earlier.find(|it| fails_like(engine, it, &start.failure).is_some())?;
        self.starts[0].schedule = schedule;
        None
    }

    fn into_counterexample(self, cost: &Cost) -> Option<Counterexample<AnyOp>> {
        let (ShrinkResult { schedule, failure, finished }, start) = self.best?;
        let shrink_time = self.budget.reruns.real_time.elapsed();
        let engine = self.engine;
        engine.kept_runs().has_slow_histories = self.budget.has_slow_histories();
        let schedule = sort_steps(engine, schedule);
        if engine.policy().has_costly_programs {
            // Later candidates may have displaced its run, and a new one must not be cancelled.
            engine.run(&schedule, Purpose::Report);
        }
        let violation = find_violation_like(engine, &schedule, &failure)?;
        let (violation, trace) =
            failing_run(engine, &schedule, &violation, engine.subject.fast_recording());
        let mut found = Counterexample {
            name: engine.subject.name.clone(),
            violation,
            digest: trace.digest,
            confidence: Confidence::default(),
            cost: Cost {
                case: start.case,
                original_steps: start.original_size.0,
                original_faults: start.original_size.1,
                shrunk_schedules: self.shrunk,
                shrink_runs: self.budget.runs,
                shrink_time,
                ..cost.clone()
            },
            schedule,
        };
        if !finished {
            let kept = engine.kept_runs();
            let passing = Vec::from_iter(kept.passing.difference(&kept.failing_otherwise).copied());
            drop(kept);
            passing_candidates(&engine.subject, &engine.settings, trace.digest).write(&passing);
        }
        let confidence = assess_confidence(engine, &found.schedule, &found.violation.failure);
        found.confidence = Confidence { is_shrinking_complete: finished, ..confidence };
        Some(found)
    }
}

fn new_shrinker(subject: &Subject<AnyNode>, schedule: Schedule<AnyOp>) -> Shrinker<AnyOp> {
    let nodes_min = subject.shape.nodes_min.unwrap_or(schedule.nodes);
    let shrinker = Shrinker::new(schedule)
        .with_nodes_min(Some(nodes_min))
        .keep_nodes(subject.shape.nodes_with_dependencies())
        .with_simplify(AnySpec::simplify)
        .with_real_time(subject.capabilities().is_real_time);
    if subject.policy().has_few_reruns { shrinker.with_costly_runs() } else { shrinker }
}

/// The schedules that were tried in vain before shrinking stopped at the run with this digest.
fn passing_candidates(subject: &Subject<AnyNode>, settings: &Settings, best: Digest) -> CacheEntry {
    CacheEntry::new(subject, settings, "shrinking", best.0)
}

/// A costly schedule without the steps after the moment of its failure, if it still fails in the same way.
fn without_late_steps(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
) -> Option<(Schedule<AnyOp>, Violation)> {
    let is_costly = engine.policy().has_costly_programs;
    let (violation, trace) = is_costly.then(|| engine.kept_failure(schedule, None))??;
    let is_early = |step: &StepRecord| step.ran_at.is_some_and(|at| at.time <= violation.at);
    let shorter = schedule.filter_steps(&trace.steps.iter().map(is_early).collect::<Vec<bool>>());
    // No other thread can help with this run, and the first candidates lack a few late steps anyway.
    let steps_max =
        schedule.steps.len() - if engine.is_quick { schedule.steps.len() / 5 } else { 0 };
    if shorter.steps.len() >= steps_max || schedule.has_expectations() || is_cancelled() {
        return None;
    }
    match engine.run(&shorter, Purpose::Candidate(&violation.failure)).1 {
        RunVerdict::Broken(now) if now.failure == violation.failure => Some((shorter, now)),
        _ => None,
    }
}

/// The settle time for the candidates of a schedule, if its failing run has waited for much more.
fn short_settle(engine: &Engine, start: &ShrinkStart, trace: &Trace<AnyNode>) -> Option<Duration> {
    let settle = start.schedule.timing.settle;
    if engine.capabilities().is_real_time {
        return (trace.ended.time.since(Time::ZERO) >= settle).then(|| settle / REAL_SETTLE_PARTS);
    }
    let is_default = settle == Timing::DEFAULT.settle;
    let settle = if is_default { engine.subject.shape.timing.settle } else { settle };
    if trace.remarks.ending.has_failed_after_pause {
        // The test itself may need much of this time.
        return Some(settle / 2);
    }
    let quiesce = trace.events.iter().rfind(|event| matches!(event.kind, EventKind::Quiesce))?;
    let failover = engine.timeouts.get().and_then(|it| it.failover).unwrap_or_default();
    let claimed =
        engine.subject.promises.availability.as_ref().map_or(Duration::ZERO, |it| it.within);
    let needed = SHORT_SETTLE_MIN.max(failover * SHORT_SETTLE_FAILOVERS).max(claimed);
    // A write that is lost needs no time to recover.
    let short = match start.failure.names_loss() {
        true => needed,
        false => needed.max(settle / VIRTUAL_SETTLE_PARTS),
    };
    (trace.ended.time.since(quiesce.at.time) >= settle && short <= settle / 2).then_some(short)
}

/// The violation of a whole run of a schedule, if it has this failure. The run is then kept.
fn fails_like(engine: &Engine, schedule: &Schedule<AnyOp>, failure: &Failure) -> Option<Violation> {
    let (_, verdict) = match engine.policy().has_costly_programs {
        true => engine.run(schedule, Purpose::PossibleReport),
        false => engine.run(schedule, Purpose::Verdict(Some(failure))),
    };
    let RunVerdict::Broken(violation) = verdict else { return None };
    (violation.failure == *failure).then_some(violation)
}

fn can_shorten_runs(subject: &Subject<AnyNode>) -> bool {
    let capabilities = subject.capabilities();
    capabilities.repeats && capabilities.controls_events() && !subject.policy().has_few_reruns
}

/// The same system, whose runs end if they get much longer than that of this schedule.
fn with_runs_like(engine: &Engine, schedule: &Schedule<AnyOp>) -> Option<Engine> {
    can_shorten_runs(&engine.subject).then(|| {
        let events = engine.subject.run(schedule, engine.subject.fast_recording()).counts.events;
        let mut limited = engine.clone();
        limited.subject.events_max = Some(20_000 + 4 * events);
        limited
    })
}

/// The same system, whose runs end soon after this failure shows. `None` if they are short anyway.
/// Runs can be hundreds of times as long as needed if the failure makes nodes flood the network.
pub(crate) fn with_short_runs(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    failure: &Failure,
) -> Option<Engine> {
    /// Smaller schedules may need more events until they fail.
    const MARGIN: u64 = 4;
    if !can_shorten_runs(&engine.subject) {
        return None;
    }
    let events = engine.subject.run(schedule, engine.subject.fast_recording()).counts.events;
    let mut short = engine.clone();
    let mut events_max = 5_000;
    while events_max * MARGIN < events {
        short.subject.events_max = Some(events_max);
        events_max *= MARGIN;
        let violation = find_violation(&short, schedule);
        if violation.is_some_and(|violation| violation.failure == *failure) {
            short.subject.events_max = Some(events_max);
            return Some(short);
        }
    }
    None
}

/// The size of a schedule, for comparison: number of steps first, then faults, then nodes.
pub(crate) fn size(schedule: &Schedule<AnyOp>) -> (usize, usize, u32) {
    (schedule.steps.len(), schedule.fault_count(), schedule.nodes)
}

/// Returns the schedule of the case with this number.
pub(crate) type CaseSchedules<'a> = &'a dyn Fn(u64) -> Schedule<AnyOp>;
