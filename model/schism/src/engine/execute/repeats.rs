//! Repeats the runs of a schedule that fails only sometimes, to see the failure again or to count how
//! often it shows.

use super::{Engine, Purpose};
use crate::engine::settings::Settings;
use crate::engine::subject::policy::FREQUENCY_RUNS;
use crate::engine::subject::{RunVerdict, Subject};
use schism_core::campaign::{CancelScope, StopFlag, is_cancelled};
use schism_core::schedule::Schedule;
use schism_history::verdict::{Failure, Violation};
use schism_recording::trace::{Recording, Trace};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::FailureRate;
use std::time::Duration;
/// The runs that measure how often a schedule fails end after this time.
const RATE_TIME_MAX: Duration = Duration::from_secs(15);
/// Largest number of runs of a smaller schedule after its first failure, which show that it still fails
/// often enough.
const CONFIRMING_RUNS_MAX: u32 = 3;

/// Returns how a schedule fails, if it does. If the nodes are nondeterministic, it gets several
/// tries.
pub(crate) fn find_violation(engine: &Engine, schedule: &Schedule<AnyOp>) -> Option<Violation> {
    if let Some((violation, _)) = engine.kept_failure(schedule, None) {
        return Some(violation);
    }
    let runs = if engine.capabilities().repeats { 1 } else { FREQUENCY_RUNS };
    (0..runs).find_map(|_| match engine.run(schedule, Purpose::Verdict(None)).1 {
        RunVerdict::Broken(violation) => Some(violation),
        _ => None,
    })
}

/// Returns how a schedule fails, if possible like `failure`: nondeterministic nodes can fail in
/// several ways.
pub(crate) fn find_violation_like(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    failure: &Failure,
) -> Option<Violation> {
    if let Some((violation, _)) = engine.kept_failure(schedule, Some(failure)) {
        return Some(violation);
    }
    let mut last = None;
    for _ in 0..FREQUENCY_RUNS {
        let violation = find_violation(engine, schedule)?;
        if engine.capabilities().repeats || violation.failure == *failure {
            return Some(violation);
        }
        last = Some(violation);
    }
    last
}

/// Returns a run of this schedule that fails like this, with its own violation. If the nodes are
/// nondeterministic, it gets several tries; if none fails, returns the last run.
pub(crate) fn failing_run(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    violation: &Violation,
    recording: Recording,
) -> (Violation, Trace<AnyNode>) {
    if engine.policy().has_costly_programs {
        return (violation.clone(), engine.run(schedule, Purpose::Report).0);
    }
    if engine.capabilities().repeats {
        return (violation.clone(), engine.subject.run(schedule, recording));
    }
    let failure = &violation.failure;
    if let Some(run) = engine.kept_failure(schedule, Some(failure)) {
        return run;
    }
    let mut last = None;
    for _ in 0..FREQUENCY_RUNS {
        let (trace, verdict) = engine.subject.run_and_judge_recorded(schedule, recording);
        match verdict {
            RunVerdict::Broken(found) if found.failure == *failure => return (found, trace),
            _ => last = Some(trace),
        }
    }
    (violation.clone(), last.expect("there is at least one run"))
}

/// Counts how often a schedule fails like this.
pub(crate) fn failure_rate(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    schedule: &Schedule<AnyOp>,
    failure: &Failure,
) -> FailureRate {
    let replay = &settings.invocation.replay_runs;
    if let Some(wanted) = replay.wanted {
        let rate = count_failures(
            subject,
            settings,
            schedule,
            failure,
            wanted.saturating_sub(replay.begun()),
        );
        replay.set_failed_again(rate.failures);
        return rate;
    }
    let runs = subject.active_runner().rate_runs();
    let _scope = CancelScope::new(&StopFlag::default(), Some(RATE_TIME_MAX));
    count_failures(subject, settings, schedule, failure, runs)
}

fn count_failures(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    schedule: &Schedule<AnyOp>,
    failure: &Failure,
    runs: u32,
) -> FailureRate {
    let mut rate = FailureRate::default();
    while rate.runs < runs {
        settings.invocation.replay_runs.begin();
        match subject.run_and_judge(schedule).1 {
            RunVerdict::Broken(violation) if violation.failure == *failure => {
                rate.failures += 1;
            }
            RunVerdict::Unknown(_) if is_cancelled() => break,
            _ => {}
        }
        rate.runs += 1;
    }
    rate
}

/// Runs a smaller schedule as often as it takes to see whether it still fails. `rate` says how
/// often the schedule fails from which shrinking started. One that fails less than half as often
/// counts as passing, because then another, rarer cause is likely.
pub(crate) fn run_and_judge_repeatedly(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    schedule: &Schedule<AnyOp>,
    failure: &Failure,
    rate: FailureRate,
    runs: &mut u64,
) -> (Trace<AnyNode>, RunVerdict) {
    let mut tries = 0;
    loop {
        tries += 1;
        *runs += 1;
        let (trace, verdict) = subject.run_and_judge(schedule);
        match verdict {
            RunVerdict::Broken(violation) if violation.failure == *failure => {
                let confirming = rate.tries().min(CONFIRMING_RUNS_MAX);
                let more = count_failures(subject, settings, schedule, failure, confirming);
                *runs += u64::from(more.runs);
                let seen = FailureRate { failures: more.failures + 1, runs: more.runs + tries };
                let is_frequent = seen.share() >= rate.share() / 2.0;
                let verdict = RunVerdict::Broken(violation);
                return (trace, if is_frequent { verdict } else { RunVerdict::Held });
            }
            _ if tries >= rate.tries() => return (trace, verdict),
            _ => {}
        }
    }
}
