//! Searches for a failing case: runs cases on all cores until one fails or the budget is spent,
//! then shrinks the failing schedule and checks that each remaining step is needed.

use super::clock::Stopwatch;
use super::evidence::idle_fault;
use super::kept_runs::Sharing;
use super::subject::RunVerdict;
use super::watch::Watch;
use super::{Engine, OnFailure};
use crate::any_node::{AnyNode, AnyOp};
use crate::campaign;
use crate::counterexample::{Cost, Counterexample, Tally};
use crate::error::Error;
use crate::explain::format_count;
use crate::id::NodeId;
use crate::measurements;
use crate::observation::observe;
use crate::schedule::Schedule;
use crate::seed::Seed;
use crate::trace::{End, EventKind, Recording, Trace};
use std::sync::Arc;

/// The result of a hunt.
#[derive(Clone, PartialEq, Debug)]
pub struct HuntResult<Op> {
    /// Seed from which the cases were generated.
    pub seed: Seed,
    /// Statistics of the cases that were run.
    pub tally: Tally,
    /// The failure or other result that ended the hunt.
    pub finding: Finding<Op>,
}

/// The outcome of a hunt: no failure, a failure, or nondeterministic nodes.
#[derive(Clone, PartialEq, Debug)]
pub enum Finding<Op> {
    /// No case broke a property.
    Nothing,
    /// A property was broken. This is the shrunk counterexample.
    Failure(Box<Counterexample<Op>>),
    /// The same schedule produced two different traces, so no other result can be trusted.
    Nondeterminism {
        /// The schedule that produced them.
        schedule: Box<Schedule<Op>>,
        /// The first difference between the two runs.
        difference: String,
    },
}

impl<Op> HuntResult<Op> {
    /// The same result with operations of another type.
    pub(crate) fn map_operations<To>(self, convert: fn(&Op) -> To) -> HuntResult<To> {
        let finding = match self.finding {
            Finding::Nothing => Finding::Nothing,
            Finding::Failure(found) => Finding::Failure(Box::new(
                found.with_schedule(found.schedule.map_operations(convert)),
            )),
            Finding::Nondeterminism { schedule, difference } => {
                let schedule = Box::new(schedule.map_operations(convert));
                Finding::Nondeterminism { schedule, difference }
            }
        };
        HuntResult { seed: self.seed, tally: self.tally, finding }
    }
}

/// The reason why a case ends a hunt.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Stop {
    Failure,
    Nondeterminism,
}

/// One in this many cases is run twice, to detect nondeterminism.
const REPEAT_EVERY: u64 = 10;
/// The same for costly programs after that many cases. Their second run takes no shortcut, and so costs more.
const COSTLY_REPEAT_EVERY: u64 = 40;

/// Returns the schedule of the case with this number.
pub(crate) type CaseSchedules<'a> = &'a dyn Fn(u64) -> Schedule<AnyOp>;

/// The cases of a hunt.
pub(super) trait CaseSeries: Send + Sync + 'static {
    fn schedule(&self, engine: &Engine, number: u64) -> Schedule<AnyOp>;

    /// Takes each case that has ended, with its run unless it was cancelled or stops the hunt.
    fn note_run(&self, _: &Engine, _number: u64, _run: Option<Trace<AnyNode>>) {}

    /// Completes the statistics after the last case.
    fn finish(&self, _: &mut Tally) {}
}

impl<F: Fn(&Engine, u64) -> Schedule<AnyOp> + Send + Sync + 'static> CaseSeries for F {
    fn schedule(&self, engine: &Engine, number: u64) -> Schedule<AnyOp> {
        self(engine, number)
    }
}

/// The results of one worker thread.
#[derive(Clone, Default)]
pub struct WorkerResults {
    /// Sums over all cases that the thread ran.
    pub tally: Tally,
    /// The lowest case that stopped the hunt.
    first_stop: Option<(u64, Stop)>,
}

impl WorkerResults {
    /// Records that a case stops the hunt, if `stop` is `Some`. The value says whether
    /// nondeterminism is the reason. Returns whether the hunt stops.
    pub fn record_stop(&mut self, number: u64, stop: Option<bool>) -> bool {
        self.record(
            number,
            stop.map(|differs| if differs { Stop::Nondeterminism } else { Stop::Failure }),
        )
    }

    /// Records why a case stops the hunt, and returns whether it does.
    pub(crate) fn record(&mut self, number: u64, stop: Option<Stop>) -> bool {
        if let Some(stop) = stop {
            self.first_stop.get_or_insert((number, stop));
        }
        stop.is_some()
    }

    /// Adds the results of another worker, and keeps the lowest case that stopped the hunt.
    pub fn add(&mut self, other: &WorkerResults) {
        self.tally.add(&other.tally);
        self.first_stop = [self.first_stop, other.first_stop].into_iter().flatten().min();
    }
}

impl Engine {
    /// Runs the hunt. `progress` receives the number of finished cases. `on_failure` receives the
    /// failing schedule at once, and then each smaller one, so that nothing is lost if the process
    /// ends.
    pub(crate) fn hunt(
        &self,
        progress: &mut dyn FnMut(u64),
        on_failure: OnFailure<'_>,
    ) -> Result<HuntResult<AnyOp>, Error> {
        let mut engine = self.clone();
        engine.prepare_search(Engine::measure_timeouts)?;
        let seed = engine.settings.base_seed();
        let cases: Arc<dyn CaseSeries> = match engine.prepare_search(|it| it.begin_watch(seed))? {
            Some(watch) => Arc::new(watch),
            None => Arc::new(move |engine: &Engine, number| engine.case(seed, number)),
        };
        let effort = engine.settings.own_effort();
        let limits = effort.limit().map(|cases| format_count(cases, "case")).into_iter();
        let limits = limits.chain(effort.time.map(|time| format!("{} s", time.as_secs())));
        let text = format!("at most {}", limits.collect::<Vec<String>>().join(" and "));
        engine.subject.print_phase(&engine.settings, "search", &text);
        engine.hunt_cases(seed, &cases, progress, on_failure)
    }

    /// Does some work before the search. With programs, its time counts as that of the search.
    pub(super) fn prepare_search<T>(&mut self, work: impl FnOnce(&Engine) -> T) -> T {
        let clock = Stopwatch::start();
        let result = work(self);
        if self.capabilities().starts_programs {
            self.settings.spend(clock.elapsed());
        }
        result
    }

    /// Runs the trials of a watched search, with the time limit of a case. `None` if this is no such search.
    fn begin_watch(&self, seed: Seed) -> Result<Option<Watch>, Error> {
        let Some(watcher) = self.watcher() else { return Ok(None) };
        self.subject.print_phase(&self.settings, "trial", "a run with probes and large values");
        let watch = self.run_trials(move |engine| Watch::begin(engine, Arc::clone(&watcher), seed));
        watch.map_err(|error| error.with_context("in the trial of large values"))
    }

    /// Hunts among these cases.
    pub(super) fn hunt_cases(
        &self,
        seed: Seed,
        cases: &Arc<dyn CaseSeries>,
        progress: &mut dyn FnMut(u64),
        on_failure: OnFailure<'_>,
    ) -> Result<HuntResult<AnyOp>, Error> {
        let clock = Stopwatch::start();
        let shared = Arc::new((self.clone(), Arc::clone(cases)));
        let case = move |worker: &mut WorkerResults, number: u64| {
            let (engine, cases) = &*shared;
            let _sharing = Sharing::begin();
            let schedule = cases.schedule(engine, number);
            let (stop, trace) = engine.run_case_for_trace(&schedule, number, worker);
            cases.note_run(engine, number, trace.filter(|_| stop.is_none()));
            worker.record(number, stop)
        };
        let new = self.new_worker_results();
        let new = move || new.clone();
        let (workers, first) =
            self.run_shard(&self.settings.effort, self.settings.shard, new, case, progress)?;
        let mut all = self.new_worker_results();
        for worker in &workers {
            all.add(worker);
        }
        cases.finish(&mut all.tally);
        let case_schedule = |number: u64| cases.schedule(self, number);
        self.hunt_result(seed, (all, first), &clock, &case_schedule, on_failure)
    }

    /// The initial results of a worker.
    pub(crate) fn new_worker_results(&self) -> WorkerResults {
        let reached = self.subject.reaches.iter().map(|reach| (reach.name.clone(), 0)).collect();
        WorkerResults { tally: Tally { reached, ..Tally::default() }, first_stop: None }
    }

    /// Creates the result of a hunt from the results of its workers and the case that stopped it,
    /// if any. `case_schedule` returns the schedule of a case.
    pub(crate) fn hunt_result(
        &self,
        seed: Seed,
        (all, first): (WorkerResults, Option<u64>),
        clock: &Stopwatch,
        case_schedule: CaseSchedules<'_>,
        on_failure: OnFailure<'_>,
    ) -> Result<HuntResult<AnyOp>, Error> {
        let WorkerResults { mut tally, first_stop } = all;
        tally.elapsed = self.settings.time_spent + clock.elapsed();
        tally.stopped = self.settings.stop.is_requested();
        let Some(number) = first else {
            return Ok(HuntResult { seed, tally, finding: Finding::Nothing });
        };
        let case_schedule: CaseSchedules<'_> = &|number| self.as_run(case_schedule(number));
        tally.cases = self.settings.shard.position_of(self.settings.effort.limit(), number) + 1;
        // Other threads have run some later cases by now, and their number differs each time. So
        // these figures would not be reproducible.
        (tally.measures, tally.coverage) = (None, None);
        let differs = first_stop == Some((number, Stop::Nondeterminism))
            || self.capabilities().has_costly_programs()
                && !self.save_and_repeat(&case_schedule(number), on_failure);
        let finding = if differs {
            let schedule = case_schedule(number);
            let difference = self.first_difference(&schedule);
            Finding::Nondeterminism { schedule: Box::new(schedule), difference }
        } else {
            let cost = Cost {
                cases: self.settings.effort.limit().unwrap_or_default(),
                hunt_time: tally.elapsed,
                ..Cost::default()
            };
            match self.shrink_hunt_failure((seed, case_schedule), number, &cost, on_failure) {
                Some(found) => Finding::Failure(Box::new(found)),
                None => return Err(not_reproduced("case", number)),
            }
        };
        Ok(HuntResult { seed, tally, finding })
    }

    /// Passes on a costly failure at once. Then runs it on this thread, which has no snapshot of its steps, and returns
    /// whether it repeats.
    fn save_and_repeat(&self, schedule: &Schedule<AnyOp>, on_failure: OnFailure<'_>) -> bool {
        let (trace, RunVerdict::Broken(violation)) = self.run_for_report(schedule) else {
            return false;
        };
        on_failure(schedule, &violation);
        self.shrink_clock.get_or_init(Stopwatch::start);
        let again = self.subject.run(schedule, self.subject.fast_recording());
        again.digest == trace.digest || campaign::is_cancelled()
    }

    /// Runs the case with this number, and passes its trace to `on_trace`. Returns `None` if the hunt
    /// goes on.
    pub(crate) fn run_case(
        &self,
        schedule: &Schedule<AnyOp>,
        number: u64,
        worker: &mut WorkerResults,
        on_trace: &mut dyn FnMut(&Trace<AnyNode>),
    ) -> Option<Stop> {
        let (stop, trace) = self.run_case_for_trace(schedule, number, worker);
        trace.iter().for_each(on_trace);
        stop
    }

    /// Like [`Engine::run_case`], and returns the trace unless the run was cancelled.
    fn run_case_for_trace(
        &self,
        schedule: &Schedule<AnyOp>,
        number: u64,
        worker: &mut WorkerResults,
    ) -> (Option<Stop>, Option<Trace<AnyNode>>) {
        let recording = Recording { fault_timeline: true, ..self.subject.fast_recording() };
        let (shorter, trace, verdict) = self.run_or_shorten_case(schedule, recording);
        let schedule = shorter.as_ref().unwrap_or(schedule);
        if matches!(verdict, RunVerdict::Unknown(_)) && campaign::is_cancelled() {
            return (None, None);
        }
        (self.count_case((schedule, &trace, verdict), number, worker), Some(trace))
    }

    /// Adds a case to the results of its worker, and repeats some cases. Returns `None` if the hunt goes on.
    fn count_case(
        &self,
        (schedule, trace, verdict): (&Schedule<AnyOp>, &Trace<AnyNode>, RunVerdict),
        number: u64,
        worker: &mut WorkerResults,
    ) -> Option<Stop> {
        let tally = &mut worker.tally;
        tally.cases += 1;
        tally.behaviours.add_case(number, &trace.behaviours);
        self.add_to_tally(trace, schedule.nodes, tally);
        self.add_to_account((schedule, trace, &verdict), number, tally);
        if tally.idle_fault.is_none() {
            tally.idle_fault = idle_fault(schedule, trace).map(|reason| (number, reason));
        }
        if matches!(&verdict, RunVerdict::Broken(found) if self.subject.known_failures.contains(&found.failure))
        {
            return None;
        }
        let has_failed = matches!(verdict, RunVerdict::Broken(_));
        if has_failed && self.capabilities().has_costly_programs() {
            let is_same = self.run_for_report(schedule).0.digest == trace.digest;
            return Some(if is_same { Stop::Failure } else { Stop::Nondeterminism });
        }
        // Failing cases are run twice, too: a failure that does not reproduce is reported as
        // nondeterminism.
        let is_rare = self.capabilities().has_costly_programs() && number >= COSTLY_REPEAT_EVERY;
        let every = if is_rare { COSTLY_REPEAT_EVERY } else { REPEAT_EVERY };
        if self.capabilities().repeats && (has_failed || number.is_multiple_of(every)) {
            let _cold = Sharing::suspend();
            let again = self.subject.run(schedule, self.subject.fast_recording());
            let is_cancelled =
                matches!(again.end, End::Unreliable { .. }) && campaign::is_cancelled();
            tally.repeated_cases += u64::from(!is_cancelled);
            if again.digest != trace.digest && !is_cancelled {
                return Some(Stop::Nondeterminism);
            }
        }
        match verdict {
            RunVerdict::Held => None,
            RunVerdict::Broken(_) => Some(Stop::Failure),
            RunVerdict::Unknown(reason) => {
                tally.unknown += 1;
                tally.unknown_reason.get_or_insert(reason);
                None
            }
        }
    }

    pub(crate) fn add_to_tally(&self, trace: &Trace<AnyNode>, nodes: u32, tally: &mut Tally) {
        for (sum, n) in tally.faults.iter_mut().zip(trace.counts.faults) {
            *sum += n;
        }
        tally.events += trace.counts.events;
        tally.sent += trace.counts.sent;
        for (sum, n) in tally.lost.iter_mut().zip(trace.counts.lost) {
            *sum += n;
        }
        for operation in trace.history.operations.iter().filter(|o| !o.is_probe()) {
            tally.evidence.add_operation(operation);
        }
        tally.add_outcomes(trace);
        tally.fault_reach.add_run(trace, nodes);
        if self.subject.records_measures {
            measurements::add_run(tally.measures.get_or_insert_default(), trace);
        }
        if let Some(model) = &self.subject.coverage {
            tally.coverage.get_or_insert_default().extend(model.transitions(nodes, &trace.facts));
        }
        trace.remarks.own_checks.add_to(&mut tally.evidence);
        for (name, is_reached) in &trace.remarks.own_checks.conditions {
            tally.add_condition(name, u64::from(*is_reached));
        }
        if !self.subject.reaches.is_empty() {
            let observation = observe(trace, nodes);
            for reach in &self.subject.reaches {
                tally.add_condition(&reach.name, u64::from(reach.reached(&observation)));
            }
        }
    }

    /// Repeats a fully recorded run until two runs differ, and returns the first difference. Log lines
    /// are left out, because libraries print the time of day.
    pub(crate) fn first_difference(&self, schedule: &Schedule<AnyOp>) -> String {
        let _cold = Sharing::suspend();
        let lines = |trace: Trace<AnyNode>| -> Vec<String> {
            let records = trace.events.into_iter();
            let records = records.filter(|r| !matches!(r.kind, EventKind::Log { .. }));
            let place = |node: Option<NodeId>| node.map_or("cluster".to_owned(), |n| n.to_string());
            records.map(|r| format!("{} {}: {:?}", r.at.time, place(r.node), r.kind)).collect()
        };
        let run = || lines(self.subject.run(schedule, self.subject.full_recording()));
        let is_costly = self.capabilities().has_costly_programs();
        let kept = self.kept_failure(schedule, None).filter(|_| is_costly);
        let first = kept.map_or_else(run, |(_, trace)| lines(trace));
        // Nondeterministic runs can be equal by chance.
        let runs = if is_costly { COSTLY_DIFFERENCE_RUNS_MAX } else { DIFFERENCE_RUNS_MAX };
        let second = std::iter::repeat_with(run).take(runs).find(|other| *other != first);
        let Some(second) = second else {
            return "none in runs that record everything".to_owned();
        };
        let at = first.iter().zip(&second).take_while(|(a, b)| a == b).count();
        let event =
            |run: &[String]| run.get(at).map_or("the run has ended".to_owned(), Clone::clone);
        format!("once:  {}\nagain: {}", event(&first), event(&second))
    }
}

/// Maximum number of repetitions to find a difference.
const DIFFERENCE_RUNS_MAX: usize = 8;
const COSTLY_DIFFERENCE_RUNS_MAX: usize = 2;

/// The error for something that failed in a campaign, but not when it was run again.
pub fn not_reproduced(what: &str, number: u64) -> Error {
    Error::new(format!(
        "{what} {} failed and did not fail when it was run again: the code under test keeps \
         state between runs, for example in a static or a thread-local",
        number + 1
    ))
}
