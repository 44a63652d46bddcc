//! Avoids running programs twice for the same result. Machines skip the events that an earlier run has had, a failing
//! run is kept for its report, and schedules that have passed are not tried again.

use super::Engine;
use super::runner::External;
use super::subject::RunVerdict;
use crate::any_node::{AnyNode, AnyOp, AnySpec};
use crate::campaign::without_cancelling;
use crate::schedule::Schedule;
use crate::seed::Seed;
use crate::trace::{Recording, Trace};
use crate::verdict::{Failure, Violation};
use std::collections::{BTreeSet, VecDeque};
use std::sync::{MutexGuard, PoisonError};

/// The trace has no views, so that it can pass between threads. Those of programs are empty.
type FailingRun = (Schedule<AnyOp>, Violation, Trace<External<AnySpec>>);

/// The results of costly runs, which all threads of a check share.
#[derive(Default)]
pub(crate) struct KeptRuns {
    /// The latest first.
    failing: VecDeque<FailingRun>,
    /// A digest of each schedule, with a failure that it has not shown.
    pub(super) passing: BTreeSet<u64>,
    /// The schedules of trials that have broken a property, perhaps only because they had little time to settle.
    pub(super) failed_trials: Vec<Schedule<AnyOp>>,
}

fn digest_of(schedule: &Schedule<AnyOp>, failure: &Failure) -> u64 {
    Seed(0).fork_by_hash((schedule.to_string(), failure.to_string())).0
}

impl Engine {
    pub(super) fn kept_runs(&self) -> MutexGuard<'_, KeptRuns> {
        self.kept_runs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs and judges a schedule of costly programs with all that a report needs, and keeps the run if it fails. A
    /// request to stop does not end it: right after a run of the same schedule, no program has to work for it.
    pub(super) fn run_for_report(
        &self,
        schedule: &Schedule<AnyOp>,
    ) -> (Trace<AnyNode>, RunVerdict) {
        if let Some((violation, trace)) = self.kept_failure(schedule, None) {
            return (trace, RunVerdict::Broken(violation));
        }
        let recording = Recording { fault_timeline: true, ..self.subject.full_recording() };
        let run = || self.for_shown_runs().subject.run_and_judge_recorded(schedule, recording);
        let (trace, verdict) = without_cancelling(run);
        if let RunVerdict::Broken(violation) = &verdict {
            self.keep_failure(schedule, violation, &trace);
        }
        (trace, verdict)
    }

    /// Makes this the latest failing run. It must have all that a report needs.
    pub(super) fn keep_failure(
        &self,
        schedule: &Schedule<AnyOp>,
        violation: &Violation,
        trace: &Trace<AnyNode>,
    ) {
        if !self.policy().keeps_runs {
            return self.runner().keep_failure(schedule, violation, trace);
        }
        let copy = trace.copy_with_values(trace.history.clone(), trace.backups.clone(), Vec::new());
        let failing = &mut self.kept_runs().failing;
        // Each thread of a search may find one, and shrinking goes back by at most one.
        failing.truncate(self.settings.effort.workers());
        failing.push_front((schedule.clone(), violation.clone(), copy));
    }

    /// The run of this schedule that was kept, for this failure or for any if `failure` is `None`.
    pub(super) fn kept_failure(
        &self,
        schedule: &Schedule<AnyOp>,
        failure: Option<&Failure>,
    ) -> Option<(Violation, Trace<AnyNode>)> {
        if !self.policy().keeps_runs {
            return self.runner().kept_failure(schedule, failure);
        }
        let kept = self.kept_runs();
        let (_, violation, trace) = kept.failing.iter().find(|(known, violation, _)| {
            known == schedule && failure.is_none_or(|failure| violation.failure == *failure)
        })?;
        let trace =
            trace.copy_with_values(trace.history.clone(), trace.backups.clone(), Vec::new());
        Some((violation.clone(), trace))
    }

    /// The kept run of a schedule, as in [`Engine::kept_failure`], or else a new one.
    pub(super) fn recall_or_run(
        &self,
        schedule: &Schedule<AnyOp>,
        failure: Option<&Failure>,
    ) -> (Trace<AnyNode>, RunVerdict) {
        match self.kept_failure(schedule, failure) {
            Some((violation, trace)) => (trace, RunVerdict::Broken(violation)),
            None => self.subject.run_and_judge(schedule),
        }
    }

    /// Runs a schedule that is to be reported if it has this failure, and keeps the result if that was costly.
    pub(super) fn run_candidate(
        &self,
        schedule: &Schedule<AnyOp>,
        failure: &Failure,
    ) -> (Trace<AnyNode>, RunVerdict) {
        if !self.policy().keeps_runs {
            return self.subject.run_and_judge(schedule);
        }
        let (trace, verdict) = self.run_unless_flooded(schedule);
        match &verdict {
            RunVerdict::Broken(found) if found.failure == *failure => {
                return self.run_for_report(schedule);
            }
            RunVerdict::Unknown(_) => {}
            _ => _ = self.kept_runs().passing.insert(digest_of(schedule, failure)),
        }
        (trace, verdict)
    }

    /// Gives up a run that gets much longer than the last one that failed. Servers that flood each other would use up
    /// the time for shrinking.
    fn run_unless_flooded(&self, schedule: &Schedule<AnyOp>) -> (Trace<AnyNode>, RunVerdict) {
        let last = self.kept_runs().failing.front().map(|(.., trace)| trace.counts.events);
        let mut subject = self.subject.clone();
        subject.events_max = last.map(|events| 20_000 + 2 * events);
        let (trace, verdict) = subject.run_and_judge(schedule);
        if subject.events_max.is_some_and(|max| trace.counts.events > max) {
            return (trace, RunVerdict::Unknown("it had too many events".to_owned()));
        }
        (trace, verdict)
    }

    /// Whether [`Engine::run_candidate`] has shown that a schedule lacks this failure.
    pub(super) fn has_passed(&self, schedule: &Schedule<AnyOp>, failure: &Failure) -> bool {
        let passing = &self.kept_runs().passing;
        !passing.is_empty() && passing.contains(&digest_of(schedule, failure))
    }
}
