//! Ends a costly case soon after its history has broken a property for good. The steps before the failure then take the
//! place of the case, so each reported run is still a whole run of its schedule.

use crate::engine::subject::{RunVerdict, Subject};
use schism_core::campaign::is_cancelled;
use schism_core::schedule::Schedule;
use schism_history::history::{History, Moment};
use schism_recording::observation::observe;
use schism_recording::trace::{Recording, Trace};
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_simulator::RunMode;
use std::any::Any;
use std::cell::Cell;

/// Runs and judges a case. If it has failed early, its first steps have run instead, and are returned.
pub(crate) fn run_or_shorten_case(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    recording: Recording,
) -> (Option<Schedule<AnyOp>>, Trace<AnyNode>, RunVerdict) {
    if subject.policy().has_costly_programs && !schedule.has_expectations() {
        // The history is not judged again before the number of events `due`, so a run has few judgements.
        let (has_failed, due, last) = (Cell::new(false), Cell::new(0), Cell::new(0));
        let judge = |history: &dyn Any, events: u64| {
            // The run is repeated if it has recorded too little, or if probes may have disturbed it.
            if last.replace(events) > events || has_failed.get() {
                due.set(0);
            }
            if let Some(history) = history.downcast_ref().filter(|_| events >= due.get()) {
                due.set(events + events / 4);
                has_failed.set(has_failed_for_good(subject, history, schedule.nodes));
            }
            has_failed.get()
        };
        let (trace, verdict) = subject.run_with(schedule, recording, RunMode::EndingEarly(&judge));
        let failed_at = match &verdict {
            RunVerdict::Broken(found) if is_new_failure(subject, &verdict) => Some(found.at),
            _ => None,
        };
        // A later write could replace a lost value, so that the final reads would not show the loss.
        let is_before = |at: Moment| failed_at.is_none_or(|failed_at| at.time <= failed_at);
        let kept: Vec<bool> =
            trace.steps.iter().map(|step| step.ran_at.is_some_and(is_before)).collect();
        let has_gone_on =
            trace.steps.iter().filter_map(|step| step.ran_at).any(|at| !is_before(at));
        if has_failed.get() || has_gone_on {
            let shorter = schedule.filter_steps(&kept);
            let (trace, verdict) = subject.run_and_judge_recorded(&shorter, recording);
            if is_new_failure(subject, &verdict) {
                return (Some(shorter), trace, verdict);
            }
        }
        if !has_failed.get() || is_cancelled() && failed_at.is_some() {
            return (None, trace, verdict);
        }
    }
    let (trace, verdict) = subject.run_and_judge_recorded(schedule, recording);
    (None, trace, verdict)
}

fn has_failed_for_good(subject: &Subject<AnyNode>, history: &History<AnySpec>, nodes: u32) -> bool {
    let trace = Trace { history: history.clone(), ..Trace::new(Recording::default()) };
    is_new_failure(subject, &subject.judge(&observe(&trace, nodes), false))
}

pub(crate) fn is_new_failure(subject: &Subject<AnyNode>, verdict: &RunVerdict) -> bool {
    matches!(verdict, RunVerdict::Broken(found) if !subject.is_known(&found.failure))
}
