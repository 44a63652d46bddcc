//! The loop of a search: its workers take a case, run and judge it, and let the search learn from it. The loop ends at
//! the first new failure, unless the search keeps going. Failures are shrunk afterwards.

pub(crate) mod calibration;
pub(crate) mod claimed_settle;
pub(crate) mod controls;
pub(crate) mod evaluation;
mod growth_trials;
mod guide;
mod lookahead;
pub(crate) mod sabotage;
pub(crate) mod search_state;

use super::evidence::account::add_to_account;
use super::evidence::idle_fault;
use super::execute::time_limits::{
    GRACE_PERIOD, cancel_late_reruns, run_in_order, run_trials, start_budget_clock,
};
use super::execute::{Engine, OnFailure, Purpose, has_failure};
use super::settings::Settings;
use super::shrink::{CaseSchedules, shrink_failure, shrink_hunt_failure};
use super::subject::clock::{Deadline, Stopwatch, Work, work_of_case};
use super::subject::hunt_result::{Finding, HuntResult};
use super::subject::{RunVerdict, Subject};
use super::trials::cases::{case_in_slot, set_up_seed, settle_of_cases, shared_startup};
use super::trials::make_trials;
use super::trials::small_cases::{case_limit, listing_points, small_cases};
use claimed_settle::run_within_claim;
use growth_trials::{count_growth_trials, make_growth_trials};
use lookahead::Lookahead;
use schism_core::campaign::{self, CancelScope, Effort, NextCase, StopFlag};
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use schism_properties::measurements;
use schism_recording::behaviour::Topic;
use schism_recording::observation::observe;
use schism_recording::trace::{End, EventKind, Recording, Trace};
use schism_report::explain::format_count;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::case::Case;
use schism_search::counterexample::{Cost, Counterexample, Tally};
use schism_search::failures::{DistinctFailure, FailureStatus, SearchStatistics};
use schism_search::identity::{FaultKinds, Identity};
use schism_search::scheduler::Slot;
use search_state::Search;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The reason why a case ends a hunt.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Stop {
    Failure,
    Nondeterminism,
}

/// The failure of a trial is reported after this many cheap cases. Theirs are easier to shrink.
const CASES_BEFORE_TRIAL: u64 = 64;

/// The run of a case, and what it means for the search.
pub(crate) struct CaseRun {
    /// The steps that have run, if the case has ended early.
    pub shorter: Option<Schedule<AnyOp>>,
    pub trace: Trace<AnyNode>,
    /// Those that are marked as known, and the first of the others.
    pub failures: Vec<Identity>,
    pub stop: Option<Stop>,
    /// See [`work_of_case`].
    pub work: Duration,
}

/// A search that can go on after a failure.
pub(crate) struct Hunt {
    search: Arc<Search>,
    /// The sums over all cases so far.
    results: WorkerResults,
    /// The real time of the trials and the cases so far, and the limit for the cases that are left.
    time_spent: Duration,
    time_left: Option<Duration>,
    has_run_cases: bool,
    has_made_growth_trials: bool,
}

/// A failure without a report, and its first case.
pub(crate) type OpenFailure = (Failure, Slot, Schedule<AnyOp>);

impl Hunt {
    /// The failures that still need a report, in the order in which they get one.
    pub(crate) fn open_failures(&self) -> Vec<OpenFailure> {
        self.search.state().failures.unreported()
    }

    /// Runs all cases. From time to time, `progress` gets the number of finished ones, and the open failures.
    pub(crate) fn run_cases(
        &mut self,
        engine: &Engine,
        progress: &mut dyn FnMut(u64, Vec<OpenFailure>),
    ) -> Result<(), Error> {
        let search = Arc::clone(&self.search);
        run_until_failure_or_end(&engine.subject, &engine.settings, self, &mut |done| {
            let open = search.state().failures.unreported();
            progress(done, open);
        })
    }

    /// The cost of its cases, on the clock of the default limit of shrinking.
    pub(crate) fn cost(&self) -> Duration {
        let (policy, tally) = (self.search.engine.policy(), &self.results.tally);
        if policy.counts_work {
            policy.work(tally.cases, tally.traffic.events)
        } else {
            self.time_spent
        }
    }

    /// Unless the search `is_over`, the counts depend on the threads, so only the failure at which it has paused is listed.
    pub(crate) fn statistics(&self, is_over: bool) -> SearchStatistics {
        let state = self.search.state();
        let (mut failures, mut episodes) =
            (state.failures.summaries(), state.feedback.episodes.clone());
        if !is_over {
            failures.retain(|it| it.status == FailureStatus::New && it.steps.is_some());
            failures.iter_mut().for_each(|it| it.cases = 1);
            episodes.clear();
        }
        let avoided = if is_over { self.search.avoided_words(&state) } else { Vec::new() };
        SearchStatistics { failures, episodes, earlier_cases: self.search.earlier_cases, avoided }
    }

    /// A line about the files of the corpus that the search does not use, if there are any.
    pub(crate) fn describe_unused_corpus(&self) -> Option<String> {
        const LISTED_MAX: usize = 3;
        let files = &self.search.unused_files;
        let listed = files.iter().take(LISTED_MAX).map(|(path, error)| {
            format!("{}: {}", path.display(), error.to_string().lines().next().unwrap_or_default())
        });
        let rest =
            (files.len() > LISTED_MAX).then(|| format!("and {} more", files.len() - LISTED_MAX));
        let heading =
            schism_report::explain::format_count(files.len() as u64, "file") + " of the corpus";
        let lines: Vec<String> = [heading].into_iter().chain(listed).chain(rest).collect();
        (!files.is_empty()).then(|| lines.join("\n            "))
    }

    /// The failing cases of a search that keeps going, for each failure of its final statistics.
    pub(crate) fn take_failing_cases(&self) -> Vec<Vec<(Slot, Schedule<AnyOp>)>> {
        self.search.state().failures.take_cases()
    }

    /// Whether a known failure has ended each run before its final checks.
    pub(crate) const fn is_cut_short(&self) -> bool {
        self.results.cut_short > 0 && self.results.cut_short == self.results.tally.cases
    }
}

/// The results of one worker thread.
#[derive(Clone, Default)]
pub struct WorkerResults {
    /// Sums over all cases that the thread ran.
    pub tally: Tally,
    /// The lowest case that stopped the hunt.
    first_stop: Option<(u64, Stop)>,
    /// Number of cases that a failure has ended before their final checks.
    cut_short: u64,
    /// The real time of the search until each case with a new failure, by its position.
    failure_times: BTreeMap<u64, Duration>,
}

impl WorkerResults {
    /// Adds the results of another worker, and keeps the lowest case that stopped the hunt.
    pub fn add(&mut self, other: &WorkerResults) {
        self.tally.add(&other.tally);
        self.cut_short += other.cut_short;
        self.failure_times.extend(&other.failure_times);
        self.first_stop = [self.first_stop, other.first_stop].into_iter().flatten().min();
    }
}

/// Makes the trials. The failures in `earlier` are only counted.
pub(crate) fn begin_hunt(engine: &Engine, earlier: Vec<DistinctFailure>) -> Result<Hunt, Error> {
    let (mut timed, clock, seed) =
        (engine.clone(), Stopwatch::start(), engine.settings.base_seed());
    let first =
        engine.settings.budget.shard.case_at(engine.settings.effort.limit(), 0).unwrap_or(0);
    let watch = match engine.subject.source {
        Some(_) => None,
        // Only the saved failures run then.
        None if engine.settings.effort.cases == 0 => None,
        None => make_trials(engine, set_up_seed(&engine.subject, seed, first))?,
    };
    if engine.capabilities().starts_programs {
        timed.settings.spend(clock.elapsed());
    }
    let effort = timed.settings.own_effort();
    let time_spent = timed.settings.invocation.time_spent;
    let search = Arc::new(Search::new(timed, seed, watch, earlier));
    // Without cases, the run that measures the timeouts only serves the replays.
    if engine.settings.effort.cases > 0 {
        add_failed_trials(engine, &search);
    }
    let own_limit =
        search.slots.limit.map(|limit| engine.settings.budget.shard.range(limit).count() as u64);
    engine
        .settings
        .invocation
        .planned_cases
        .store(own_limit.unwrap_or(0), std::sync::atomic::Ordering::Relaxed);
    let limits = own_limit.map(|cases| format_count(cases, "case")).into_iter();
    let limits = limits.chain(effort.time.map(|time| format!("{} s", time.as_secs())));
    let budget =
        search.has_default_budget.then(|| "a CPU minute, or longer if cases are costly".to_owned());
    let limits: Vec<String> = limits.collect();
    let limits = (!limits.is_empty()).then(|| format!("at most {}", limits.join(" and ")));
    let text = Vec::from_iter(budget.into_iter().chain(limits)).join("; ");
    engine.subject.print_phase(&engine.settings, "search", &text);
    Ok(Hunt {
        search,
        results: new_worker_results(&engine.subject),
        time_spent,
        time_left: effort.time,
        has_run_cases: false,
        has_made_growth_trials: false,
    })
}

/// Repeats the trials that have failed with the time to settle of a case, and keeps the failures that remain.
fn add_failed_trials(engine: &Engine, search: &Search) {
    let mut trials = std::mem::take(&mut engine.kept_runs().failed_trials);
    // Trials run side by side.
    trials.sort_by_cached_key(|schedule| (schedule.steps.len(), schedule.to_string()));
    for mut schedule in trials {
        schedule.timing.settle = settle_of_cases(engine);
        let (trace, verdict) = engine.subject.run_and_judge(&schedule);
        let position = engine.policy().affordable(CASES_BEFORE_TRIAL);
        for failure in failures_of(&engine.subject, &trace, schedule.nodes, &verdict) {
            search.state().failures.add(
                &failure,
                (position, Slot::Trial),
                &Case::new(schedule.clone(), "trial"),
            );
        }
    }
}

/// Makes the trials for leaks and traffic, once the last case has run and all failures are reported.
fn add_growth_trials(engine: &Engine, hunt: &mut Hunt) -> Result<(), Error> {
    let (cases, clock) = (hunt.results.tally.cases, Stopwatch::start());
    let count = count_growth_trials(engine, cases);
    let is_paused = {
        let state = hunt.search.state();
        state.failures.next_position().is_some() || state.nondeterminism.is_some()
    };
    if count == 0 || is_paused || hunt.has_made_growth_trials || engine.settings.stop.is_requested()
    {
        return Ok(());
    }
    hunt.has_made_growth_trials = true;
    let trials = run_trials(engine, move |engine| make_growth_trials(engine, count))
        .map_err(|error| error.with_context("in the trial for leaks and traffic"))?
        .unwrap_or_default();
    hunt.results.tally.account_mut().merge(&trials.account);
    for (failure, schedule) in trials.failing {
        let case = Case::new(schedule, "trial");
        hunt.search.state().failures.add(&failure, (cases, Slot::Trial), &case);
    }
    hunt.time_spent += clock.elapsed();
    Ok(())
}

/// Runs the cases, unless that is done, and shrinks the first failure that is not reported yet.
pub(crate) fn continue_hunt(
    engine: &Engine,
    hunt: &mut Hunt,
    progress: &mut dyn FnMut(u64),
    on_failure: OnFailure<'_>,
) -> Result<HuntResult<AnyOp>, Error> {
    run_until_failure_or_end(&engine.subject, &engine.settings, hunt, progress)?;
    add_growth_trials(engine, hunt)?;
    let (search, mut tally) = (&hunt.search, hunt.results.tally.clone());
    (tally.elapsed, tally.stopped) = (hunt.time_spent, engine.settings.stop.is_requested());
    let mut state = search.state();
    let failing = state.failures.next_position().unwrap_or(u64::MAX);
    let mut namesakes = Vec::new();
    let first = match state.nondeterminism.take_if(|(position, _)| *position <= failing) {
        Some((position, schedule)) => Some((
            position,
            search.slot_at(&state, position).unwrap_or(Slot::Trial),
            schedule,
            Stop::Nondeterminism,
        )),
        None => state.failures.take_next().map(|(position, slot, schedule, others)| {
            namesakes = others;
            (position, slot, schedule, Stop::Failure)
        }),
    };
    drop(state);
    search.summarise(&mut tally, first.is_none());
    let Some((position, slot, schedule, stop)) = first else {
        return Ok(HuntResult { seed: search.seed, tally, finding: Finding::Nothing });
    };
    let mut unmarked = engine.clone();
    let filter = &mut unmarked.subject.failures;
    filter.known_failures.retain(|known| namesakes.iter().all(|it| it.failure != *known));
    filter.other_bugs.clone_from(&namesakes);
    let shorter = (stop == Stop::Failure)
        .then(|| shorter_case(&unmarked, search, position, &schedule, on_failure));
    let (slot, schedule) = shorter.flatten().unwrap_or((slot, schedule));
    let case_schedule = |number: u64| match slot {
        // Later cases could show one of the other bugs.
        _ if !namesakes.is_empty() || search.slots.is_guided => schedule.clone(),
        Slot::New { number: first, .. } | Slot::Small { number: first, .. } if number > first => {
            let next = search.slots.mix.slot(0, number);
            case_in_slot(&search.engine, search.seed_of(slot), next).schedule
        }
        Slot::Variation { number: first } if number > first => {
            search.generate(Slot::Variation { number }).schedule
        }
        _ => schedule.clone(),
    };
    let number = if let Slot::Variation { number } = slot { Some(number) } else { slot.number() };
    tally.cases = tally.cases.min(position + u64::from(slot != Slot::Trial));
    let mut result = conclude(
        &unmarked,
        search.seed_of(slot),
        tally,
        (number, stop),
        &case_schedule,
        on_failure,
    )?;
    if let Finding::Failure(found) = &mut result.finding {
        record_shrunk(search, position, found);
        found.cost.hunt_time =
            *hunt.results.failure_times.get(&position).unwrap_or(&hunt.time_spent);
        found.cost.from_corpus = match slot {
            Slot::Small { index, .. } => {
                position >= search.slots.count()
                    || small_cases(engine).is_some_and(|it| it.depends_on_corpus(index))
            }
            Slot::Branch { .. } => search.earlier_cases > 0,
            _ => matches!(slot, Slot::Variation { .. }),
        };
        if found.cost.from_corpus && !engine.settings.budget.is_corpus_shared {
            // No seed repeats it, because it depends on earlier runs.
            result.seed = Seed(0);
        }
    }
    Ok(result)
}

/// Records the result of shrinking the case at `position`. Only a minimal schedule shows which faults a failure needs.
fn record_shrunk(search: &Search, position: u64, found: &Counterexample<AnyOp>) {
    let shrunk = Identity::new(&found.violation, FaultKinds::of_schedule(&found.schedule));
    let failures = &mut search.state().failures;
    failures.set_shrunk(&shrunk, found.schedule.steps.len());
    if found.confidence.is_shrinking_complete && found.schedule.noise.is_none() {
        failures.split_off_unexplained(position, &shrunk);
    }
}

/// A much shorter case with the same costly failure as the `first` one. It is a better start for shrinking.
/// `on_failure` gets the first one before the other runs.
fn shorter_case(
    engine: &Engine,
    search: &Search,
    position: u64,
    first: &Schedule<AnyOp>,
    on_failure: OnFailure<'_>,
) -> Option<(Slot, Schedule<AnyOp>)> {
    let (failure, slot, schedule) = search.state().failures.shortest_case(position)?;
    if !engine.policy().has_costly_programs || schedule.steps.len() * 3 >= first.steps.len() * 2 {
        return None;
    }
    if let (_, RunVerdict::Broken(violation)) = engine.run(first, Purpose::Report) {
        on_failure(first, &violation);
    }
    let _scope = cancel_late_reruns(engine);
    let is_better = !campaign::is_cancelled()
        && has_failure(&engine.run(&schedule, Purpose::PossibleReport).1, &failure);
    is_better.then_some((slot, schedule))
}

/// Runs the cases of a search on its workers.
struct CaseRunner {
    search: Arc<Search>,
    /// The engine of the search, with runs that list their injection points.
    listing_engine: Engine,
    /// The failures that were listed before the first case.
    earlier: Vec<DistinctFailure>,
    /// The time at which running cases are cancelled.
    deadline: Option<Deadline>,
    /// The flag that cancels each running case, by its position.
    running: Mutex<BTreeMap<u64, StopFlag>>,
    /// The running cases, by their positions. One that never ends is saved.
    cases: Mutex<BTreeMap<u64, Arc<Case<AnyOp>>>>,
    lookahead: Lookahead,
    /// Started with the first case.
    clock: Stopwatch,
}

impl CaseRunner {
    fn cases(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Case<AnyOp>>>> {
        self.cases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run(&self, worker: &mut WorkerResults, position: u64) {
        let search = &self.search;
        let running = || self.running.lock().unwrap_or_else(PoisonError::into_inner);
        let (slot, case) = search.case_at(position);
        let case = Arc::new(case);
        self.cases().insert(position, Arc::clone(&case));
        let reveals_points = search.lists_points_of(&case);
        let engine = if reveals_points { &self.listing_engine } else { &search.engine };
        let left = || self.deadline.filter(|_| position > 0).map(Deadline::left);
        let is_slow = engine.policy().is_external;
        let scope =
            is_slow.then(|| CancelScope::new(running().entry(position).or_default(), left()));
        let undecided = worker.tally.unknown;
        let run = if engine.settings.invocation.keeps_going {
            let (listed, mut engine) =
                (search.state().failures.listed_before(position), engine.clone());
            engine.subject.failures.reported_failures =
                listed.iter().map(|it| it.failure.clone()).collect();
            run_and_count(&engine, &case.schedule, (position, &listed), None, worker)
        } else {
            let lookahead = Some((&self.lookahead, &**search));
            run_and_count(engine, &case.schedule, (position, &self.earlier), lookahead, worker)
        };
        if run.is_none() && left() == Some(Duration::ZERO) {
            let text = "the cases that were still running at the time limit".to_owned();
            worker.tally.account_mut().leave_out(Topic::Property, "unfinished cases", text);
        }
        if let Some((plan, run)) = case.plan.as_ref().zip(run.as_ref()) {
            let counts =
                plan.count(&case.schedule, &run.trace.steps, worker.tally.unknown == undecided);
            worker.tally.account_mut().small_cases.add(&counts);
        }
        let startup = run.as_ref().and_then(|_| shared_startup(&engine.subject, &case.schedule));
        worker.tally.account_mut().startups.extend(startup);
        let has_failed = run.as_ref().is_some_and(|it| it.stop.is_some());
        if has_failed {
            worker
                .failure_times
                .insert(position, engine.settings.invocation.time_spent + self.clock.elapsed());
        }
        let ends_search = has_failed && !engine.settings.invocation.keeps_going;
        self.cases().remove(&position);
        search.finish_case((position, slot), Arc::unwrap_or_clone(case), run);
        if scope.is_some() {
            let mut running = running();
            running.remove(&position);
            running.range(position..).filter(|_| ends_search).for_each(|(_, flag)| flag.request());
        }
    }
}

fn run_until_failure_or_end(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    hunt: &mut Hunt,
    progress: &mut dyn FnMut(u64),
) -> Result<(), Error> {
    if std::mem::replace(&mut hunt.has_run_cases, true) {
        return Ok(());
    }
    let (clock, search) = (Stopwatch::start(), Arc::clone(&hunt.search));
    // A search with a corpus of its own goes on until it has had some time.
    let time_min = settings.time_min.saturating_sub(hunt.time_spent);
    let has_begun = AtomicBool::new(false);
    let next_case: NextCase = Box::new(move |is_over| {
        // A second worker needs a cluster of its own anyway.
        if has_begun.swap(true, Relaxed) {
            search.engine.subject.finish_trial(&search.engine.settings).ok()?;
        }
        let has_time = search.slots.has_rounds && clock.elapsed() < time_min;
        search.take(if has_time { u64::MAX } else { search.slots.count() }, is_over)
    });
    let mut listing_engine = hunt.search.engine.clone();
    listing_engine.subject = listing_points(&listing_engine.subject);
    let runner = Arc::new(CaseRunner {
        lookahead: Lookahead::default(),
        search: Arc::clone(&hunt.search),
        listing_engine,
        earlier: hunt.search.state().failures.listed_before(0),
        deadline: hunt.time_left.map(|time| Deadline::after(time).delayed(GRACE_PERIOD)),
        running: Mutex::default(),
        cases: Mutex::default(),
        clock,
    });
    let watched = Arc::clone(&runner);
    let case = move |worker: &mut WorkerResults, position: u64| {
        runner.run(worker, position);
        false
    };
    let slots = &hunt.search.slots;
    let effort = Effort { cases: slots.count(), time: hunt.time_left, ..settings.effort };
    let describe = |position| {
        let number = slots.at(position).and_then(Slot::number).unwrap_or(position);
        (number, watched.cases().get(&position).map(|case| case.schedule.to_string()))
    };
    let new = new_worker_results(subject);
    let (workers, _) = run_in_order(
        subject,
        settings,
        &effort,
        (next_case, &describe),
        move || new.clone(),
        case,
        progress,
    )?;
    subject.finish_trial(settings)?;
    workers.iter().for_each(|worker| hunt.results.add(worker));
    hunt.time_spent += clock.elapsed();
    Ok(())
}

/// The initial results of a worker.
pub(crate) fn new_worker_results(subject: &Subject<AnyNode>) -> WorkerResults {
    let reached = subject.reaches.iter().map(|reach| (reach.name.clone(), 0)).collect();
    WorkerResults { tally: Tally { reached, ..Tally::default() }, ..WorkerResults::default() }
}

/// Shrinks the failure of the case with this number, or of a trial, unless its run does not repeat.
fn conclude(
    engine: &Engine,
    seed: Seed,
    mut tally: Tally,
    (number, stop): (Option<u64>, Stop),
    case_schedule: CaseSchedules<'_>,
    on_failure: OnFailure<'_>,
) -> Result<HuntResult<AnyOp>, Error> {
    // Other threads have run some later cases by now, and their number differs each time. So
    // these figures would not be reproducible.
    (tally.measures, tally.coverage) = (None, None);
    let schedule = || case_schedule(number.unwrap_or(0));
    if stop == Stop::Nondeterminism
        || engine.policy().has_costly_programs && !pass_on_failure(engine, &schedule(), on_failure)
    {
        return Ok(HuntResult { seed, tally, finding: nondeterminism(engine, schedule()) });
    }
    // After a failed trial, no base runs must be made to count the small cases.
    let limit = if number.is_some() { case_limit(engine) } else { engine.settings.effort.limit() };
    let cases = limit.unwrap_or_default();
    let cost = Cost { cases, hunt_time: tally.elapsed, ..Cost::default() };
    let found = match number {
        Some(number) => {
            shrink_hunt_failure(engine, (seed, case_schedule), number, &cost, on_failure)
                .ok_or_else(|| not_reproduced("case", number))
        }
        None => shrink_failure(engine, schedule(), &cost, on_failure)
            .ok_or_else(|| not_reproduced("trial", 0)),
    }?;
    // A costly failure is repeated only after shrinking, when its run is short.
    let differs = found.confidence.rate.is_none() && !found.confidence.same_trace_twice;
    let finding = match differs && engine.policy().has_costly_programs {
        true => nondeterminism(engine, found.schedule),
        false => Finding::Failure(Box::new(found)),
    };
    Ok(HuntResult { seed, tally, finding })
}

fn nondeterminism(engine: &Engine, schedule: Schedule<AnyOp>) -> Finding<AnyOp> {
    let difference = first_difference(engine, &schedule);
    Finding::Nondeterminism { schedule: Box::new(schedule), difference }
}

/// Passes on a costly failure at once, and begins its time for shrinking. Returns whether its schedule fails.
fn pass_on_failure(engine: &Engine, schedule: &Schedule<AnyOp>, on_failure: OnFailure<'_>) -> bool {
    let (trace, RunVerdict::Broken(violation)) = engine.run(schedule, Purpose::Report) else {
        return false;
    };
    on_failure(schedule, &violation);
    engine.shrink_clock.get_or_init(|| start_budget_clock(&engine.subject, &engine.settings));
    engine.keep_failure(schedule, &violation, &trace);
    true
}

/// Runs the case with this number, and passes its trace to `on_trace`. Returns `None` if the hunt
/// goes on.
pub(crate) fn run_case(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    number: u64,
    worker: &mut WorkerResults,
    on_trace: &mut dyn FnMut(&Trace<AnyNode>),
) -> Option<Stop> {
    let run = run_and_count(engine, schedule, (number, &[]), None, worker)?;
    on_trace(&run.trace);
    run.stop
}

/// Runs and judges the case with this number. The failures that are `reported` do not stop the search. `None` if the
/// run was cancelled.
fn run_and_count(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    (number, reported): (u64, &[DistinctFailure]),
    lookahead: Option<(&Lookahead, &Search)>,
    worker: &mut WorkerResults,
) -> Option<CaseRun> {
    let recording = Recording { fault_timeline: true, ..engine.subject.fast_recording() };
    let run = || Work::measure(|| run_within_claim(engine, schedule, recording));
    let (((shorter, trace, mut verdict), work), is_judged) =
        lookahead.map_or_else(|| (run(), true), |(it, search)| it.run(search, number, run));
    work.count();
    if !is_judged {
        verdict = RunVerdict::Unknown("it was slow to judge, and another case fails".to_owned());
        worker.tally.account_mut().has_slow_history |= engine.subject.is_undivided(&trace);
    }
    let schedule = shorter.as_ref().unwrap_or(schedule);
    if matches!(verdict, RunVerdict::Unknown(_)) && campaign::is_cancelled() {
        return None;
    }
    let failures = failures_of(&engine.subject, &trace, schedule.nodes, &verdict);
    let is_new =
        |run: &Identity| match reported.iter().any(|it| run.failure.is_named_by(&it.failure)) {
            true => !reported.iter().any(|it| it.covers(run)),
            false => !engine.subject.is_known(&run.failure),
        };
    let has_failed = failures.iter().any(is_new);
    if let RunVerdict::Broken(violation) = &verdict
        && failures.first().is_some_and(is_new)
    {
        engine.keep_hard_failure((schedule, &trace), violation, work);
    }
    worker.cut_short +=
        u64::from(!failures.is_empty() && !matches!(trace.end, End::Settled { .. }));
    let stop = count_case(engine, (schedule, &trace, verdict), (number, has_failed), worker);
    let work = work_of_case(&trace, work);
    Some(CaseRun { shorter, trace, failures, stop, work })
}

/// The failures of a run that are marked as known, and the first of its others.
fn failures_of(
    subject: &Subject<AnyNode>,
    trace: &Trace<AnyNode>,
    nodes: u32,
    verdict: &RunVerdict,
) -> Vec<Identity> {
    let (RunVerdict::Broken(main), known) = (verdict, &subject.failures.known_failures) else {
        return Vec::new();
    };
    let mut failures = vec![Identity::of_run(main, trace)];
    if !known.is_empty() {
        let all = subject.violations(&observe(trace, nodes)).into_iter();
        let others = all.filter(|it| subject.is_known(&it.failure) && it.failure != main.failure);
        failures.extend(others.map(|it| Identity::of_run(&it, trace)));
    }
    failures
}

/// Adds a case to the results of its worker, and repeats some cases. Returns `None` if the hunt goes on.
fn count_case(
    engine: &Engine,
    (schedule, trace, verdict): (&Schedule<AnyOp>, &Trace<AnyNode>, RunVerdict),
    (number, has_failed): (u64, bool),
    worker: &mut WorkerResults,
) -> Option<Stop> {
    let tally = &mut worker.tally;
    tally.cases += 1;
    tally.behaviours.add_case(number, &trace.behaviours);
    add_to_tally(&engine.subject, trace, schedule.nodes, tally);
    add_to_account(&engine.subject, (schedule, trace, &verdict), number, tally);
    if tally.injected.idle_fault.is_none() {
        tally.injected.idle_fault = idle_fault(schedule, trace).map(|reason| (number, reason));
    }
    let is_costly = engine.policy().has_costly_programs;
    if let RunVerdict::Broken(violation) = &verdict
        && has_failed
        && is_costly
    {
        let is_same = engine.run(schedule, Purpose::PossibleReport).0.digest == trace.digest;
        let is_cancelled = campaign::is_cancelled();
        if !is_same && is_cancelled {
            // A report without the events is better than none.
            engine.keep_failure(schedule, violation, trace);
        }
        return Some(if is_same || is_cancelled { Stop::Failure } else { Stop::Nondeterminism });
    }
    // A second run of this length would cost too much.
    let is_cut_off = is_costly && matches!(trace.end, End::LimitReached { .. });
    // Failing cases are run twice, too: a failure that does not reproduce is reported as
    // nondeterminism.
    if engine.capabilities().repeats
        && !is_cut_off
        && (has_failed || engine.policy().repeats_case(number))
    {
        let again = engine.subject.without_sharing().run(schedule, engine.subject.fast_recording());
        let is_cancelled = matches!(again.end, End::Unreliable { .. }) && campaign::is_cancelled();
        tally.repeated_cases += u64::from(!is_cancelled);
        if again.digest != trace.digest && !is_cancelled {
            return Some(Stop::Nondeterminism);
        }
    }
    match verdict {
        RunVerdict::Held => None,
        RunVerdict::Broken(_) => has_failed.then_some(Stop::Failure),
        RunVerdict::Unknown(reason) => {
            tally.unknown += 1;
            tally.unknown_reason.get_or_insert(reason);
            None
        }
    }
}

pub(crate) fn add_to_tally(
    subject: &Subject<AnyNode>,
    trace: &Trace<AnyNode>,
    nodes: u32,
    tally: &mut Tally,
) {
    for (sum, n) in tally.injected.faults.iter_mut().zip(trace.counts.faults) {
        *sum += n;
    }
    tally.traffic.events += trace.counts.events;
    tally.traffic.sent += trace.counts.sent;
    for (sum, n) in tally.traffic.lost.iter_mut().zip(trace.counts.lost) {
        *sum += n;
    }
    for operation in trace.history.operations.iter().filter(|o| !o.is_probe()) {
        tally.evidence.add_operation(operation);
    }
    tally.add_outcomes(trace);
    tally.injected.fault_reach.add_run(trace, nodes);
    if subject.recorded.records_measures {
        measurements::add_run(tally.measures.get_or_insert_default(), trace);
    }
    if let Some(model) = &subject.recorded.coverage {
        tally.coverage.get_or_insert_default().extend(model.transitions(nodes, &trace.facts));
    }
    trace.remarks.own_checks.add_to(&mut tally.evidence);
    for (name, is_reached) in &trace.remarks.own_checks.conditions {
        tally.add_condition(name, u64::from(*is_reached));
    }
    if !subject.reaches.is_empty() {
        let observation = observe(trace, nodes);
        for reach in &subject.reaches {
            tally.add_condition(&reach.name, u64::from(reach.reached(&observation)));
        }
    }
}

/// Repeats a fully recorded run until two runs differ, and returns the first difference. Log lines
/// are left out, because libraries print the time of day.
pub(crate) fn first_difference(engine: &Engine, schedule: &Schedule<AnyOp>) -> String {
    let subject = engine.subject.without_sharing();
    let lines = |trace: Trace<AnyNode>| -> Vec<String> {
        let records = trace.events.into_iter();
        let records = records.filter(|r| !matches!(r.kind, EventKind::Log { .. }));
        let place = |node: Option<NodeId>| node.map_or("cluster".to_owned(), |n| n.to_string());
        records.map(|r| format!("{} {}: {:?}", r.at.time, place(r.node), r.kind)).collect()
    };
    let run = || lines(subject.run(schedule, subject.full_recording()));
    let kept = engine.kept_failure(schedule, None).filter(|_| engine.policy().has_costly_programs);
    let first = kept.map_or_else(run, |(_, trace)| lines(trace));
    // Nondeterministic runs can be equal by chance.
    let runs = engine.policy().difference_runs_max;
    let second = std::iter::repeat_with(run).take(runs).find(|other| *other != first);
    let Some(second) = second else {
        return "none in runs that record everything".to_owned();
    };
    let at = first.iter().zip(&second).take_while(|(a, b)| a == b).count();
    let event = |run: &[String]| run.get(at).map_or("the run has ended".to_owned(), Clone::clone);
    format!("once:  {}\nagain: {}", event(&first), event(&second))
}

/// The error for something that failed in a campaign, but not when it was run again.
pub fn not_reproduced(what: &str, number: u64) -> Error {
    Error::new(format!(
        "{what} {} failed and did not fail when it was run again: the code under test keeps \
         state between runs, for example in a static or a thread-local",
        number + 1
    ))
}
