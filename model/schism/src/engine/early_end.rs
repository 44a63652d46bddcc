//! Ends a costly case soon after its history has broken a property for good. The steps that have run then take the
//! place of the case, so each reported run is still a whole run of its schedule.

use super::Engine;
use super::subject::{RunVerdict, Subject};
use crate::any_node::{AnyNode, AnyOp, AnySpec};
use crate::history::History;
use crate::observation::observe;
use crate::schedule::Schedule;
use crate::trace::{Recording, Trace};
use std::cell::RefCell;

thread_local! {
    static JUDGE: RefCell<Option<EarlyJudge>> = const { RefCell::new(None) };
}

/// Judges the history of the case on this thread while it grows.
struct EarlyJudge {
    subject: Subject<AnyNode>,
    nodes: u32,
    /// The number of events before which it is not judged again. So a run has few judgements.
    due: u64,
    has_failed: bool,
}

/// Whether the run on this thread should end after these events, because no later answer can repair its history.
#[doc(hidden)]
#[must_use]
pub fn has_failed_for_good(history: &History<AnySpec>, events: u64) -> bool {
    JUDGE.with_borrow_mut(|judge| {
        let Some(judge) = judge.as_mut().filter(|judge| events >= judge.due) else { return false };
        judge.due = events + events / 4;
        let trace = Trace { history: history.clone(), ..Trace::new(Recording::default()) };
        let verdict = judge.subject.judge(&observe(&trace, judge.nodes), false);
        judge.has_failed = judge.subject.is_new_failure(&verdict);
        judge.has_failed
    })
}

/// Removes the judge of this thread, also after a panic.
struct Judging;

impl Drop for Judging {
    fn drop(&mut self) {
        JUDGE.take();
    }
}

impl Subject<AnyNode> {
    fn is_new_failure(&self, verdict: &RunVerdict) -> bool {
        matches!(verdict, RunVerdict::Broken(found) if !self.known_failures.contains(&found.failure))
    }
}

impl Engine {
    /// Runs and judges a case. If it has failed early, its first steps have run instead, and are returned.
    pub(super) fn run_or_shorten_case(
        &self,
        schedule: &Schedule<AnyOp>,
        recording: Recording,
    ) -> (Option<Schedule<AnyOp>>, Trace<AnyNode>, RunVerdict) {
        let run = |schedule| self.subject.run_and_judge_recorded(schedule, recording);
        let judging = Judging;
        if self.capabilities().has_costly_programs() && !schedule.has_expectations() {
            let subject = self.subject.clone();
            JUDGE.set(Some(EarlyJudge {
                subject,
                nodes: schedule.nodes,
                due: 0,
                has_failed: false,
            }));
        }
        let (trace, verdict) = run(schedule);
        let has_ended_early = JUDGE.with_borrow(|it| it.as_ref().is_some_and(|it| it.has_failed));
        drop(judging);
        if !has_ended_early {
            return (None, trace, verdict);
        }
        let have_run: Vec<bool> = trace.steps.iter().map(|step| step.ran_at.is_some()).collect();
        let shorter = schedule.filter_steps(&have_run);
        let (trace, verdict) = self.subject.run_and_judge_recorded(&shorter, recording);
        if self.subject.is_new_failure(&verdict) {
            self.kept_runs().shortened.push((schedule.clone(), shorter.clone()));
            return (Some(shorter), trace, verdict);
        }
        let (trace, verdict) = run(schedule);
        (None, trace, verdict)
    }

    /// The schedule that has run for this case.
    pub(super) fn as_run(&self, case: Schedule<AnyOp>) -> Schedule<AnyOp> {
        let kept = self.kept_runs();
        let shortened = kept.shortened.iter().find(|(whole, _)| *whole == case);
        shortened.map_or(case, |(_, shorter)| shorter.clone())
    }
}
