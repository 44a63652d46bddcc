//! Gives a hand-written schedule as much time to recover as the cases of a search get.
//!
//! The header's default is shorter, and a search knows its own time only after trials. So these run only if a replay
//! has waited in vain.

use super::replay::judge_parsed;
use crate::engine::execute::Engine;
use crate::engine::explain::report::ReplayResult;
use crate::engine::hunt::claimed_settle::run_within_claim;
use crate::engine::subject::RunVerdict;
use crate::engine::trials::cases::settle_of_cases;
use crate::engine::trials::timeouts::measure_timeouts;
use schism_core::schedule::{Schedule, Timing};
use schism_history::verdict::Failure;
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::saved_failure::SavedFailure;

/// Like [`judge_parsed`], with the time of a search if that changes the result. Also returns the schedule that has run.
pub(crate) fn judge_with_enough_time(
    engine: &Engine,
    saved: &SavedFailure,
    schedule: &Schedule<AnyOp>,
) -> (Schedule<AnyOp>, ReplayResult, Trace<AnyNode>) {
    let (result, trace) = judge_parsed(engine, saved, schedule);
    let longer = match &result {
        ReplayResult::Passes { .. } | ReplayResult::Unreadable(_) => None,
        ReplayResult::Unknown(_) => with_longer_wait(engine, (saved, schedule), &trace, None),
        ReplayResult::SameFailure(found) | ReplayResult::OtherFailure(found) => {
            with_longer_wait(engine, (saved, schedule), &trace, Some(&found.failure))
        }
    };
    let Some(longer) = longer else { return (schedule.clone(), result, trace) };
    let (result, trace) = judge_parsed(engine, saved, &longer);
    (longer, result, trace)
}

/// The schedule with the time of a search, if it then has a verdict other than this `failure`.
fn with_longer_wait(
    engine: &Engine,
    (saved, schedule): (&SavedFailure, &Schedule<AnyOp>),
    trace: &Trace<AnyNode>,
    failure: Option<&Failure>,
) -> Option<Schedule<AnyOp>> {
    let waited = trace.ended.time.since(trace.remarks.ending.quiesced_at?);
    if waited < schedule.timing.settle || !has_default_wait(engine, saved, schedule) {
        return None;
    }
    let mut subject = engine.subject.clone();
    (subject.scenario, subject.recorded.records_measures) = (None, false);
    let searching = Engine::new(subject, engine.settings.clone()).prepare().ok()?;
    let mut longer = with_wait_of_search(&searching, saved, schedule.clone());
    if longer == *schedule {
        return None;
    }
    let (ran, _, verdict) = run_within_claim(&searching, &longer, engine.subject.fast_recording());
    longer.timing.settle = ran.map_or(longer.timing.settle, |it| it.timing.settle);
    match verdict {
        RunVerdict::Held => Some(longer),
        RunVerdict::Broken(found) => (Some(&found.failure) != failure).then_some(longer),
        RunVerdict::Unknown(_) => None,
    }
}

/// Gives a schedule the time of a search, unless it has its own. The engine must be prepared.
pub(super) fn with_wait_of_search(
    engine: &Engine,
    saved: &SavedFailure,
    mut schedule: Schedule<AnyOp>,
) -> Schedule<AnyOp> {
    if has_default_wait(engine, saved, &schedule) && measure_timeouts(engine).is_ok() {
        schedule.timing.settle = schedule.timing.settle.max(settle_of_cases(engine));
    }
    schedule
}

/// Whether nobody has chosen the time of a schedule. A saved failure keeps the time with which it has failed, and the
/// runner of a target file applies the key `settle` itself.
pub(super) fn has_default_wait(
    engine: &Engine,
    saved: &SavedFailure,
    schedule: &Schedule<AnyOp>,
) -> bool {
    let is_of_target_file = engine.subject.programs.is_some() && engine.subject.has_chosen_settle();
    schedule.timing.settle == Timing::DEFAULT.settle
        && saved.failure.is_none()
        && saved.digest.is_none()
        && engine.capabilities().repeats
        && !is_of_target_file
}
