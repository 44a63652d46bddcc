//! Tests how reliable a counterexample is.

use super::FOLLOWING_EVENTS_MAX;
use crate::engine::execute::repeats::failure_rate;
use crate::engine::execute::time_limits::{Reruns, begin_reruns, skips_reruns};
use crate::engine::execute::{Engine, has_failure};
use crate::engine::subject::RunVerdict;
use crate::engine::subject::clock::Work;
use schism_core::schedule::Schedule;
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::{Confidence, Counterexample, FailureRate};
use schism_search::neighbours::{NEIGHBOUR_SEED, has_new_seed, neighbour};
use schism_search::shrink::{READABLE_STEPS_MAX, keeps_expectations, remove_only_step};

/// After this number of needless steps, the others are not tested. Each test runs the whole schedule, so testing all
/// steps of one that was not shrunk would take quadratic time.
const NEEDLESS_STEPS_MAX: usize = 10;

/// Removes each step alone, runs it twice, and tries
/// its neighbours. Does less of this if the runs are very long.
pub(crate) fn assess_confidence(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    failure: &Failure,
) -> Confidence {
    if !engine.capabilities().repeats {
        let rate = Some(failure_rate(&engine.subject, &engine.settings, schedule, failure));
        return Confidence { rate, ..Confidence::default() };
    }
    let confidence = (!skips_reruns(&engine.subject, &engine.settings))
        .then(|| assess_exactly(engine, schedule, failure));
    // A request to stop may have ended some runs early.
    let untested = Confidence { rate: Some(FailureRate::default()), ..Confidence::default() };
    confidence.filter(|_| !skips_reruns(&engine.subject, &engine.settings)).unwrap_or(untested)
}

fn assess_exactly(engine: &Engine, schedule: &Schedule<AnyOp>, failure: &Failure) -> Confidence {
    let steps = schedule.steps.len();
    // For a long wait, shrinking has tested the steps only with a part of it. So a short schedule gets the full share.
    let mut thorough = engine.clone();
    thorough.is_quick &= schedule.steps.len() > READABLE_STEPS_MAX;
    let reruns = begin_reruns(&thorough, "test the steps and the neighbours");
    let mut runs = AssessmentRuns { engine, failure, reruns, work: 0 };
    let (mut needed_steps, mut steps_without_pass, mut tested_steps) = (0, 0, 0);
    while tested_steps < steps && tested_steps - needed_steps < NEEDLESS_STEPS_MAX {
        let without = remove_only_step(schedule, tested_steps);
        let has_passed = engine.has_passed(&without, failure);
        if !has_passed && runs.are_used_up() {
            break;
        }
        let (is_needed, passes) = if has_passed {
            (true, !engine.has_failed_otherwise(&without, failure))
        } else if keeps_expectations(schedule, &without) {
            let verdict = runs.judge(&without);
            (!has_failure(&verdict, failure), verdict == RunVerdict::Held)
        } else {
            // Without this step an expectation would mean something else, so the step is needed.
            (true, true)
        };
        needed_steps += usize::from(is_needed);
        steps_without_pass += usize::from(is_needed && !passes);
        tested_steps += 1;
    }
    let (moved_runs, moved_failures) = match engine.is_quick {
        true if !are_neighbours_cheap(engine, schedule) => (0, 0),
        true => {
            runs.reruns = begin_reruns(engine, "test the neighbours");
            count_failing_neighbours(schedule, &mut runs)
        }
        false => count_failing_neighbours(schedule, &mut runs),
    };
    let subject = engine.subject.without_sharing();
    let run = || subject.run(schedule, subject.full_recording()).digest;
    let first = engine.kept_failure(schedule, Some(failure)).map_or_else(run, |(_, it)| it.digest);
    Confidence {
        same_trace_twice: run() == first,
        is_shrinking_complete: needed_steps == steps,
        needed_steps,
        steps_without_pass,
        tested_steps,
        moved_runs,
        moved_failures,
        rate: None,
    }
}

/// Repeats a failing run without faults under a few other seeds, if TCP has split one of its writes and no neighbour has
/// run. The report names the split only if the failure depends on the seed.
pub(crate) fn test_split_writes(
    engine: &Engine,
    found: &mut Counterexample<AnyOp>,
    trace: &Trace<AnyNode>,
) {
    const SEEDS: u64 = 3;
    let Counterexample { schedule, violation, confidence, .. } = found;
    let has_split = trace.remarks.processes.split_writes.iter().any(|it| it.at <= violation.at);
    if !has_split || confidence.moved_runs > 0 || schedule.fault_count() > 0 {
        return;
    }
    for number in 0..SEEDS {
        let seed = Seed(schedule.seed.fork(number).draws().below(1 << 16));
        let (_, verdict) = engine.subject.run_and_judge(&Schedule { seed, ..schedule.clone() });
        if matches!(verdict, RunVerdict::Unknown(_)) {
            return;
        }
        confidence.moved_runs += 1;
        if !has_failure(&verdict, &violation.failure) {
            return;
        }
        confidence.moved_failures += 1;
    }
}

/// Whether a quick report can afford enough neighbours for a rate. Each of them forms a new cluster.
fn are_neighbours_cheap(engine: &Engine, schedule: &Schedule<AnyOp>) -> bool {
    const NEIGHBOUR_WORK_MAX: std::time::Duration = std::time::Duration::from_millis(500);
    let policy = engine.policy();
    engine.kept_failure(schedule, None).is_some_and(|(_, trace)| {
        Work::of_run(&trace).time(policy) + policy.work_of_starts(schedule.nodes.into())
            <= NEIGHBOUR_WORK_MAX
    })
}

/// Maximum number of events and steps in the runs that assess a counterexample.
const ASSESSMENT_MAX: u64 = 20_000_000;
/// The same after a stop was requested.
const STOPPED_ASSESSMENT_MAX: u64 = 1_000_000;

/// The runs that assess a counterexample.
struct AssessmentRuns<'a> {
    engine: &'a Engine,
    failure: &'a Failure,
    reruns: Reruns,
    /// Number of events and steps in the runs so far.
    work: u64,
}

impl AssessmentRuns<'_> {
    fn are_used_up(&self) -> bool {
        let stopped = self.engine.settings.stop.is_requested();
        let work_max = if stopped { STOPPED_ASSESSMENT_MAX } else { ASSESSMENT_MAX };
        self.work >= work_max || self.reruns.is_out_of_time()
    }

    /// Whether a schedule shows the failure, too.
    fn fails(&mut self, schedule: &Schedule<AnyOp>) -> bool {
        has_failure(&self.judge(schedule), self.failure)
    }

    fn judge(&mut self, schedule: &Schedule<AnyOp>) -> RunVerdict {
        let (trace, verdict) = self.engine.subject.run_and_judge(schedule);
        self.work += trace.counts.events + schedule.steps.len() as u64;
        self.reruns.count();
        verdict
    }
}

/// Returns how many neighbours with a new seed were run, and how many of them fail as well. If few do, the failure
/// depends on chance, and its file needs many neighbours to show that it is fixed.
fn count_failing_neighbours(
    schedule: &Schedule<AnyOp>,
    runs: &mut AssessmentRuns<'_>,
) -> (usize, usize) {
    let work_max = runs.work + FOLLOWING_EVENTS_MAX;
    let (mut tried, mut failures) = (0, 0);
    for number in (0..u64::MAX).filter(|number| has_new_seed(*number)) {
        let is_known = runs.engine.policy().knows_neighbour_rate(tried, failures);
        if is_known || runs.work >= work_max || runs.are_used_up() {
            break;
        }
        failures += usize::from(runs.fails(&neighbour(schedule, number, NEIGHBOUR_SEED)));
        tried += 1;
    }
    (tried, failures)
}
