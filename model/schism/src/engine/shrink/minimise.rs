//! Runs the candidates of a shrinker within a budget.
//!
//! Other threads run the next candidates ahead, on the assumption that the open ones pass. Only the runs that one
//! thread would have made are counted and remembered, so the result is the same for any number of threads.

use crate::engine::execute::repeats::{failure_rate, run_and_judge_repeatedly};
use crate::engine::execute::time_limits::{Reruns, begin_shrinking};
use crate::engine::execute::{CandidateRun, Engine, HARD_JUDGING_STEPS, OnFailure, Purpose};
use crate::engine::settings::Settings;
use crate::engine::subject::RunVerdict;
use schism_core::availability::AVAILABLE;
use schism_core::campaign::{Speculation, is_cancelled};
use schism_core::fault::Fault;
use schism_core::schedule::{Action, Schedule};
use schism_history::spec::Spec;
use schism_history::verdict::{Failure, Violation};
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_search::shrink::{FailureSteps, Part, Shrinker};
use std::ops::ControlFlow;

/// Shrinking ends once the slow histories of a specification without parts have taken this number of steps together.
const SLOW_STEPS_MAX: u64 = 1 << 21;
const SLOW_HISTORY_MIN: u64 = 1 << 12;

/// The result of shrinking one schedule.
pub(super) struct ShrinkResult {
    pub schedule: Schedule<AnyOp>,
    pub failure: Failure,
    /// Whether the shrinker ran out of candidates before a limit was reached, and has given up none of the last ones.
    pub finished: bool,
}

/// The limits and the threads of shrinking, and how much of the limits is used.
pub(crate) struct Budget<'a> {
    settings: &'a Settings,
    pub reruns: Reruns,
    /// Number of runs so far.
    pub runs: u64,
    /// Number of events in these runs.
    pub events: u64,
    /// Number of steps that the slow histories of these runs took to judge.
    slow_steps: u64,
    /// Started when first needed. A job returns `None` if its candidate is known to pass.
    threads: Option<Speculation<Option<CandidateRun>>>,
}

impl<'a> Budget<'a> {
    pub(super) fn new(engine: &'a Engine) -> Budget<'a> {
        let (settings, reruns) = (&engine.settings, begin_shrinking(engine));
        Budget { settings, reruns, runs: 0, events: 0, slow_steps: 0, threads: None }
    }

    pub(super) fn count_run(&mut self) {
        self.runs += 1;
        self.reruns.count();
    }

    pub(super) const fn has_slow_histories(&self) -> bool {
        self.slow_steps >= SLOW_STEPS_MAX
    }

    /// Whether one of the limits is reached or a stop was requested.
    pub(super) fn is_spent(&self) -> bool {
        let settings = self.settings;
        settings.stop.is_requested()
            || settings.shrink_runs_max.is_some_and(|max| self.runs >= max)
            || self.has_slow_histories()
            || self.reruns.is_out_of_time()
            || is_cancelled()
    }

    /// Keeps the threads busy with the candidates of `ahead`, and returns the run of the oldest one.
    fn run_ahead(
        &mut self,
        engine: &Engine,
        ahead: &mut Shrinker<AnyOp>,
        failure: &Failure,
    ) -> Option<CandidateRun> {
        let threads =
            self.threads.get_or_insert_with(|| Speculation::new(engine.settings.effort.workers()));
        while threads.has_room()
            && let Some(candidate) = ahead.candidate().cloned()
        {
            ahead.answer(false);
            let (engine, failure) = (engine.clone(), failure.clone());
            threads.submit(move || {
                let is_new = !engine.has_passed(&candidate, &failure);
                match is_new.then(|| engine.try_candidate(&candidate, &failure, HARD_JUDGING_STEPS))
                {
                    Some(run) if run.has_failure(&failure) => ControlFlow::Break(Some(run)),
                    run => ControlFlow::Continue(run),
                }
            });
        }
        threads.take().flatten()
    }

    fn cancel_runs(&mut self) {
        self.threads.iter_mut().for_each(Speculation::restart);
    }
}

/// Searches for the smallest schedule with this failure, in at most `runs_max` runs. `on_smaller`
/// receives each smaller schedule. A candidate with a hard history is given up, since a few of them would use up the
/// budget.
pub(super) fn minimise(
    engine: &Engine,
    mut shrinker: Shrinker<AnyOp>,
    failure: &Failure,
    budget: &mut Budget<'_>,
    runs_max: u64,
    on_smaller: OnFailure<'_>,
) -> ShrinkResult {
    let (subject, settings) = (&engine.subject, &engine.settings);
    let rate = (!engine.capabilities().repeats)
        .then(|| failure_rate(subject, settings, shrinker.best(), failure));
    let (trace, verdict) = engine.run(shrinker.best(), Purpose::Verdict(Some(failure)));
    shrinker.record_run(&trace.noise_faults, &trace.steps);
    if let RunVerdict::Broken(violation) = verdict {
        shrinker.record_failure(failure_steps(shrinker.best(), &trace, &violation));
    }
    let look_ahead = |shrinker: &Shrinker<AnyOp>, trace: Trace<AnyNode>| {
        engine.policy().is_worth_threads(trace.counts.events).then(|| shrinker.clone())
    };
    let mut ahead = look_ahead(&shrinker, trace);
    let last = budget.runs.saturating_add(runs_max);
    let mut has_given_up = false;
    while shrinker.candidate().is_some() && !budget.is_spent() && budget.runs < last {
        let candidate = shrinker.current();
        let early_run = ahead.as_mut().and_then(|ahead| budget.run_ahead(engine, ahead, failure));
        if engine.has_passed(candidate, failure) {
            shrinker.answer(false);
            continue;
        }
        let (trace, verdict) = if let Some(rate) = rate {
            run_and_judge_repeatedly(subject, settings, candidate, failure, rate, &mut budget.runs)
        } else {
            let run = early_run
                .unwrap_or_else(|| engine.try_candidate(candidate, failure, HARD_JUDGING_STEPS));
            has_given_up |= !run.is_judged;
            budget.count_run();
            let steps = run.work.judging_steps;
            let (trace, verdict) = engine.adopt_run(candidate, failure, run);
            if steps >= SLOW_HISTORY_MIN && subject.is_undivided(&trace) {
                budget.slow_steps += steps;
            }
            (trace, verdict)
        };
        budget.events += trace.counts.events;
        match verdict {
            RunVerdict::Broken(violation) if violation.failure == *failure => {
                shrinker.answer(true);
                has_given_up = false;
                shrinker.record_run(&trace.noise_faults, &trace.steps);
                shrinker.record_failure(failure_steps(shrinker.best(), &trace, &violation));
                budget.cancel_runs();
                ahead = look_ahead(&shrinker, trace);
                on_smaller(shrinker.best(), &violation);
            }
            // A run that was cancelled does not show that the candidate passes.
            RunVerdict::Unknown(_) if budget.is_spent() => break,
            _ => shrinker.answer(false),
        }
    }
    budget.cancel_runs();
    let (schedule, finished) = (shrinker.best().clone(), shrinker.is_finished() && !has_given_up);
    ShrinkResult { schedule, failure: failure.clone(), finished }
}

fn failure_steps(
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
    violation: &Violation,
) -> FailureSteps {
    let operations = &trace.history.operations;
    let named = violation.operations.iter().filter_map(|index| operations.get(*index));
    // A read stands for the key that it reads.
    let key_of = |op: &AnyOp| AnySpec::read_back(op).unwrap_or_else(|| op.clone());
    let keys: Vec<AnyOp> = named.clone().map(|operation| key_of(&operation.op)).collect();
    // A claim is missed at the last step `available` that ran.
    let checks = schedule.steps.iter().zip(&trace.steps).enumerate();
    let checks = checks
        .filter(|(_, (step, _))| matches!(step.action, Action::Fault(Fault::Available { .. })));
    let missed = checks.max_by_key(|(_, (_, record))| record.ran_at).map(|(index, _)| index);
    let missed = missed.filter(|_| violation.failure.property == AVAILABLE);
    let parts = schedule.steps.iter().enumerate().map(|(index, step)| match &step.action {
        _ if named.clone().any(|operation| operation.step == Some(index)) => Part::Named,
        _ if missed == Some(index) => Part::Named,
        Action::Request { op, client, .. } => Part::Request {
            is_read: AnySpec::is_read(op),
            has_named_key: keys.contains(&key_of(op)),
            has_named_client: named.clone().any(|it| it.request.client == *client),
        },
        _ if trace.steps.get(index).is_some_and(|record| !record.took_effect) => Part::Ineffective,
        Action::Load(_) => Part::Load,
        Action::Fault(Fault::AtFile { .. }) => Part::Aimed,
        _ => Part::Other,
    });
    FailureSteps {
        at: violation.at,
        parts: parts.collect(),
        delays: trace.remarks.processes.thread_delays.clone(),
    }
}
