//! Measures how good a check is at finding bugs: how many cases and how much CPU time a hunt takes
//! until it finds a failure, and how many cases fail although the nodes are correct (false alarms).
//!
//! A trial is a hunt like any other, with the same cases in the same order, but on one thread and
//! timed by the CPU clock of that thread. So the number of the first failing case depends only on
//! the seed, and the time until then does not depend on other work on the machine.

use super::{Stop, WorkerResults, run_case};
use crate::engine::execute::Engine;
use crate::engine::execute::repeats::find_violation;
use crate::engine::execute::time_limits::run_cases;
use crate::engine::shrink::shrink_hunt_failure;
use crate::engine::subject::clock::{CpuClock, Stopwatch};
use crate::engine::trials::cases::case_with_number;
use crate::engine::trials::small_cases::make_base_runs;
use crate::engine::trials::timeouts::measure_timeouts;
use schism_core::campaign::Effort;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use schism_search::any_node::AnyOp;
use schism_search::counterexample::Cost;
use std::time::Duration;

/// Cost and result of one hunt; see [`Cases::trial`](crate::check::Cases::trial).
#[derive(Clone, PartialEq, Debug)]
pub struct Trial {
    /// Seed from which the cases were generated.
    pub seed: u64,
    /// Number of schedules that were tried, including the failing one.
    pub schedules: u64,
    /// CPU time of the thread for these schedules, without shrinking.
    pub cpu: Duration,
    /// The failure that was found; `None` if the time ended first.
    pub found: Option<TrialFailure>,
}

/// A failure that a trial found, and the cost of shrinking it.
#[derive(Clone, PartialEq, Debug)]
pub struct TrialFailure {
    /// The failure that a hunt would report: that of the smallest schedule after shrinking.
    pub failure: Failure,
    /// Number of steps in the case from which it was shrunk.
    pub original_steps: usize,
    /// Number of steps after shrinking.
    pub steps: usize,
    /// Number of runs that shrinking took.
    pub shrink_runs: u64,
    /// CPU time of the thread for shrinking and for checking that each remaining step is needed.
    pub shrink_cpu: Duration,
}

/// The result of many cases in which no failure is expected; see [`Check::find_false_alarms`](crate::check::Check::find_false_alarms).
#[derive(Clone, PartialEq, Debug)]
pub struct FalseAlarms {
    /// Number of cases that were run.
    pub cases: u64,
    /// The failing cases, counted from 1, with their failures. If a case produced two traces, the
    /// property is [`FalseAlarms::TWO_TRACES`].
    pub failures: Vec<(u64, Failure)>,
    /// Number of cases without a verdict.
    pub unknown: u64,
    /// Real time that the cases took.
    pub elapsed: Duration,
}

impl FalseAlarms {
    /// Name of the property in [`FalseAlarms::failures`] if the same schedule produced two
    /// different traces.
    pub const TWO_TRACES: &str = "deterministic";
}

pub(crate) fn hunt_once(
    engine: &Engine,
    seed: u64,
    cpu_max: Duration,
    shrinks: bool,
) -> Result<Trial, Error> {
    let mut engine = engine.clone();
    engine.settings.effort.cases = Effort::NO_LIMIT;
    let base = Seed(seed);
    measure_timeouts(&engine)?;
    let clock = CpuClock::start();
    let mut worker = WorkerResults::default();
    let mut number = 0;
    let stop = loop {
        let stop = run_case(
            &engine,
            &case_with_number(&engine, base, number),
            number,
            &mut worker,
            &mut |_| {},
        );
        if stop.is_some() || clock.elapsed() >= cpu_max {
            break stop;
        }
        number += 1;
    };
    let cpu = clock.elapsed();
    let mut trial = Trial { seed, schedules: number + 1, cpu, found: None };
    match stop {
        None => return Ok(trial),
        Some(Stop::Nondeterminism) => return Err(unmeasurable(seed, number)),
        Some(Stop::Failure) => {}
    }
    // Shrink as a hunt does. This time is measured separately from the search.
    let clock = CpuClock::start();
    let case_schedule = |number: u64| case_with_number(&engine, base, number);
    if !shrinks {
        let schedule = case_schedule(number);
        let steps = schedule.steps.len();
        trial.found = find_violation(&engine, &schedule).map(|violation| TrialFailure {
            failure: violation.failure,
            original_steps: steps,
            steps,
            shrink_runs: 0,
            shrink_cpu: Duration::ZERO,
        });
        return Ok(trial);
    }
    let (cost, ignore) = (Cost::default(), &mut |_: &Schedule<AnyOp>, _: &_| {});
    let shrunk = shrink_hunt_failure(&engine, (base, &case_schedule), number, &cost, ignore);
    trial.found = shrunk.map(|found| TrialFailure {
        failure: found.violation.failure,
        original_steps: found.cost.original_steps,
        steps: found.schedule.steps.len(),
        shrink_runs: found.cost.shrink_runs,
        shrink_cpu: clock.elapsed(),
    });
    Ok(trial)
}

pub(crate) fn find_false_alarms(
    mut engine: Engine,
    seed: u64,
    cases: u64,
    jobs: usize,
    progress: &mut dyn FnMut(u64),
) -> Result<FalseAlarms, Error> {
    engine.subject.prepare()?;
    measure_timeouts(&engine)?;
    make_base_runs(&engine)?;
    let clock = Stopwatch::start();
    let base = Seed(seed);
    let copy = engine.clone();
    let case = move |(worker, alarms): &mut (WorkerResults, Vec<_>), number: u64| {
        let schedule = case_with_number(&engine, base, number);
        match run_case(&engine, &schedule, number, worker, &mut |_| {}) {
            None => {}
            Some(Stop::Nondeterminism) => alarms.push((number + 1, two_traces())),
            Some(Stop::Failure) => {
                let violation = find_violation(&engine, &schedule);
                let failure = violation.map_or_else(two_traces, |violation| violation.failure);
                alarms.push((number + 1, failure));
            }
        }
        false
    };
    let effort = Effort { cases, time: None, jobs };
    let (workers, _) = run_cases(
        &copy.subject,
        &copy.settings,
        &effort,
        || (WorkerResults::default(), Vec::new()),
        case,
        progress,
    )?;
    let mut result =
        FalseAlarms { cases: 0, failures: Vec::new(), unknown: 0, elapsed: clock.elapsed() };
    for (worker, alarms) in workers {
        result.cases += worker.tally.cases;
        result.unknown += worker.tally.unknown;
        result.failures.extend(alarms);
    }
    result.failures.sort();
    Ok(result)
}

fn two_traces() -> Failure {
    Failure {
        property: FalseAlarms::TWO_TRACES.to_owned(),
        clause: "the same schedule gives the same trace".to_owned(),
    }
}

fn unmeasurable(seed: u64, number: u64) -> Error {
    Error::new(format!(
        "case {} of seed {seed} gave two different traces, so nothing can be measured: \
         `check` with this seed reports the first difference",
        number + 1
    ))
}
