//! Runs the schedules of a check within its limits. [`Engine`] holds what these runs share, so that programs never run
//! twice for the same result: a failing run is kept for its report, and schedules that have passed are not tried again.

pub(crate) mod early_end;
pub(crate) mod repeats;
pub(crate) mod schedule_files;
pub(crate) mod time_limits;

use super::settings::Settings;
use super::subject::both_times::TimeRequest;
use super::subject::capabilities::Capabilities;
use super::subject::clock::{BudgetClock, Deadline, Work};
use super::subject::policy::Policy;
use super::subject::runner::{External, Runner};
use super::subject::{RunVerdict, Subject};
use schism_core::campaign::without_cancelling;
use schism_core::node::Node;
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::internal::allowance::try_within_steps;
use schism_history::internal::failure_name::LIVELOCK;
use schism_history::seed::Seed;
use schism_history::verdict::{Failure, Violation};
use schism_recording::trace::{Digest, Recording, Trace};
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_search::generate::timeouts::Timeouts;
use schism_search::saved_failure::SavedFailure;
use schism_search::small_cases::Enumeration;
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// A history is *hard* if judging it takes this number of steps, which is about a second.
pub(crate) const HARD_JUDGING_STEPS: u64 = 1 << 19;

/// A check without the type of its nodes. Most of its methods are documented at those of
/// [`Check`](crate::check::Check) and [`Cases`](crate::check::Cases) with the same names.
#[derive(Clone)]
pub(crate) struct Engine {
    pub subject: Subject<AnyNode>,
    pub settings: Settings,
    /// Set when a case first needs them, and shared by all threads.
    pub timeouts: Arc<OnceLock<Timeouts>>,
    pub small_cases: Arc<OnceLock<Option<Enumeration<AnyOp>>>>,
    kept_runs: Arc<Mutex<KeptRuns>>,
    /// Started when shrinking begins.
    pub shrink_clock: Arc<OnceLock<BudgetClock>>,
    /// Lowers the default limit of shrinking, if several failures share it.
    pub shrink_share: Option<Duration>,
    /// The end of all reruns, if the user has limited the time of the search.
    pub deadline: Option<Deadline>,
    /// The same for the optional runs that follow a search without a failure.
    pub pass_deadline: Option<Deadline>,
    /// Whether a failure gets only the most useful reruns, because other commands can add the rest.
    pub is_quick: bool,
}

/// The reason for a run. It decides which earlier run may stand in for it, and what is kept of it.
#[derive(Clone, Copy)]
pub(crate) enum Purpose<'a> {
    /// Its verdict. A kept run with this failure will do, or with any failure for `None`.
    Verdict(Option<&'a Failure>),
    /// It is a smaller schedule, which is to be reported if it has this failure.
    Candidate(&'a Failure),
    /// It may be reported, so it records all that a report needs.
    PossibleReport,
    /// It will be reported, so a request to stop does not end it.
    Report,
}

/// Receives a failing schedule, and then each smaller one.
pub(crate) type OnFailure<'a> = &'a mut dyn FnMut(&Schedule<AnyOp>, &Violation);

/// The trace has no views, so that it can pass between threads. Those of programs are empty.
type FailingRun = (Schedule<AnyOp>, Violation, Trace<External<AnySpec>>);

/// The run of a candidate, which no budget has counted yet. It can pass between threads.
pub(crate) struct CandidateRun {
    trace: Trace<External<AnySpec>>,
    verdict: RunVerdict,
    /// False if judging it took too many steps.
    pub is_judged: bool,
    pub work: Work,
}

impl CandidateRun {
    pub(crate) fn has_failure(&self, failure: &Failure) -> bool {
        has_failure(&self.verdict, failure)
    }
}

pub(crate) fn has_failure(verdict: &RunVerdict, failure: &Failure) -> bool {
    matches!(verdict, RunVerdict::Broken(found) if found.failure == *failure)
}

fn without_views<From, To>(mut trace: Trace<From>) -> Trace<To>
where
    From: Node<Spec = AnySpec>,
    To: Node<Spec = AnySpec>,
{
    let (history, backups) =
        (std::mem::take(&mut trace.history), std::mem::take(&mut trace.backups));
    trace.with_values(history, backups, Vec::new())
}

/// The results of costly runs, which all threads of a check share.
#[derive(Default)]
pub(crate) struct KeptRuns {
    /// The latest first.
    failing: VecDeque<FailingRun>,
    /// The failing schedules with a [hard](HARD_JUDGING_STEPS) history, each with the digest of its run.
    hard_failures: Vec<(Schedule<AnyOp>, Digest, Violation)>,
    /// Whether slow histories have ended the shrinking. Similar runs would be as slow, so the report gets none.
    pub(crate) has_slow_histories: bool,
    /// A digest of each schedule, with a failure that it has not shown.
    pub(crate) passing: BTreeSet<u64>,
    /// Those of them that had another failure.
    pub(crate) failing_otherwise: BTreeSet<u64>,
    /// The schedules of trials that have broken a property, perhaps only because they had little time to settle.
    pub(crate) failed_trials: Vec<Schedule<AnyOp>>,
    /// The sightings of the base runs. A program reports a place in its code only once.
    pub(crate) sightings: Vec<schism_recording::sighting::Sighting>,
}

fn digest_of(schedule: &Schedule<AnyOp>, failure: &Failure) -> u64 {
    Seed(0).fork_by_hash((schedule.to_string(), failure.to_string())).0
}

impl Engine {
    /// Reads [`Subject::runner`] once. From then on, the subject has a single runner.
    pub(crate) fn new(mut subject: Subject<AnyNode>, settings: Settings) -> Engine {
        if let Some(runner) = subject.runner.take() {
            subject.own_runner = runner;
        }
        Engine {
            subject,
            settings,
            timeouts: Arc::default(),
            small_cases: Arc::default(),
            kept_runs: Arc::default(),
            shrink_clock: Arc::default(),
            shrink_share: None,
            deadline: None,
            pass_deadline: None,
            is_quick: false,
        }
    }

    pub(crate) fn runner(&self) -> &dyn Runner<AnyNode> {
        &*self.subject.own_runner
    }

    /// See [`Subject::prepare`].
    pub(crate) fn prepare(mut self) -> Result<Engine, Error> {
        self.subject.prepare()?;
        Ok(self)
    }

    /// A copy for a replay, or for the run that a report describes.
    pub(crate) fn for_shown_runs(&self) -> Engine {
        let mut engine = self.clone();
        engine.subject.options.is_shown = true;
        engine
    }

    pub(crate) fn policy(&self) -> Policy {
        self.subject.policy()
    }

    pub(crate) fn capabilities(&self) -> Capabilities {
        self.subject.capabilities()
    }

    /// The engine that replays a file from the folder of saved failures, in the time in which it was saved.
    pub(crate) fn for_saved(&self, saved: &SavedFailure) -> Engine {
        let mut engine = self.clone();
        if saved.time().is_some() {
            // Ignore the result: without a wanted time, there is no error.
            let _ = engine.subject.choose_time(
                TimeRequest { saved: Some(saved), ..TimeRequest::default() },
                &self.settings,
            );
        }
        engine
    }

    /// A copy whose time for shrinking has not begun.
    pub(crate) fn for_next_failure(&self) -> Engine {
        Engine { shrink_clock: Arc::default(), ..self.clone() }
    }

    pub(crate) fn kept_runs(&self) -> MutexGuard<'_, KeptRuns> {
        self.kept_runs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs and judges a schedule, unless an earlier run serves the purpose.
    pub(crate) fn run(
        &self,
        schedule: &Schedule<AnyOp>,
        purpose: Purpose<'_>,
    ) -> (Trace<AnyNode>, RunVerdict) {
        let wanted = match purpose {
            Purpose::Candidate(failure) => {
                return self.adopt_run(
                    schedule,
                    failure,
                    self.try_candidate(schedule, failure, u64::MAX),
                );
            }
            Purpose::Report => {
                return without_cancelling(|| self.run(schedule, Purpose::PossibleReport));
            }
            Purpose::Verdict(failure) => failure,
            Purpose::PossibleReport => None,
        };
        if let Some((violation, trace)) = self.kept_failure(schedule, wanted) {
            return (trace, RunVerdict::Broken(violation));
        }
        if matches!(purpose, Purpose::Verdict(_)) {
            return self.recall_verdict_or_judge(schedule);
        }
        let (trace, verdict) = self.run_recorded(schedule);
        if let RunVerdict::Broken(violation) = &verdict {
            self.keep_failure(schedule, violation, &trace);
        }
        (trace, verdict)
    }

    /// Runs and judges with all that a report needs. Right after a run of the same schedule on this thread, no program
    /// has to work for it.
    fn run_recorded(&self, schedule: &Schedule<AnyOp>) -> (Trace<AnyNode>, RunVerdict) {
        let recording = Recording { fault_timeline: true, ..self.subject.full_recording() };
        let mut subject = self.for_shown_runs().subject;
        subject.options.has_probes = false;
        subject.run_and_judge_recorded(schedule, recording)
    }

    /// Makes this the latest failing run. It must have all that a report needs.
    pub(crate) fn keep_failure(
        &self,
        schedule: &Schedule<AnyOp>,
        violation: &Violation,
        trace: &Trace<AnyNode>,
    ) {
        if !self.policy().has_costly_programs {
            return self.runner().keep_failure(schedule, violation, trace);
        }
        let copy = trace.copy_with_values(trace.history.clone(), trace.backups.clone(), Vec::new());
        let failing = &mut self.kept_runs().failing;
        // Each thread of a search may find one, and shrinking goes back by at most one.
        let is_shrinking = self.shrink_clock.get().is_some();
        failing.retain(|(other, ..)| other != schedule);
        failing.truncate(if is_shrinking { 1 } else { self.settings.effort.workers() });
        failing.push_front((schedule.clone(), violation.clone(), copy));
    }

    /// The run of this schedule that was kept, for this failure or for any if `failure` is `None`.
    pub(crate) fn kept_failure(
        &self,
        schedule: &Schedule<AnyOp>,
        failure: Option<&Failure>,
    ) -> Option<(Violation, Trace<AnyNode>)> {
        if !self.policy().has_costly_programs {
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

    /// Keeps the verdict of a failing run if `work` shows that its history is hard, so that it is judged only once.
    pub(crate) fn keep_hard_failure(
        &self,
        (schedule, trace): (&Schedule<AnyOp>, &Trace<AnyNode>),
        violation: &Violation,
        work: Work,
    ) {
        if work.judging_steps >= HARD_JUDGING_STEPS && self.capabilities().repeats {
            self.kept_runs().hard_failures.push((
                schedule.clone(),
                trace.digest,
                violation.clone(),
            ));
        }
    }

    /// Runs a schedule, and judges the run unless [`Engine::keep_hard_failure`] has its verdict.
    fn recall_verdict_or_judge(&self, schedule: &Schedule<AnyOp>) -> (Trace<AnyNode>, RunVerdict) {
        let kept = self.kept_runs().hard_failures.iter().find(|(it, ..)| it == schedule).cloned();
        if let Some((_, digest, violation)) = kept {
            let trace = self.subject.run(schedule, self.subject.fast_recording());
            if trace.digest == digest {
                return (trace, RunVerdict::Broken(violation));
            }
        }
        let ((trace, verdict), work) = Work::measure(|| self.subject.run_and_judge(schedule));
        work.count();
        if let RunVerdict::Broken(violation) = &verdict {
            self.keep_hard_failure((schedule, &trace), violation, work);
        }
        (trace, verdict)
    }

    /// The part of a run for [`Purpose::Candidate`] that changes nothing, so that any thread can do it ahead of time. The run
    /// has no verdict if judging it takes `steps_max` steps.
    pub(crate) fn try_candidate(
        &self,
        schedule: &Schedule<AnyOp>,
        failure: &Failure,
        steps_max: u64,
    ) -> CandidateRun {
        let is_costly = self.policy().has_costly_programs;
        let ((mut run, is_judged), work) = Work::measure(|| {
            try_within_steps(steps_max, || match is_costly {
                true => self.run_unless_flooded(schedule),
                false => self.subject.run_and_judge(schedule),
            })
        });
        if !is_judged {
            run.1 = RunVerdict::Unknown("it took too many steps to judge".to_owned());
        }
        if is_costly && has_failure(&run.1, failure) {
            (run, _) = Work::measure(|| self.run_recorded(schedule));
        }
        CandidateRun { trace: without_views(run.0), verdict: run.1, is_judged, work }
    }

    /// Counts the work of a candidate's run, and keeps its result.
    pub(crate) fn adopt_run(
        &self,
        schedule: &Schedule<AnyOp>,
        failure: &Failure,
        run: CandidateRun,
    ) -> (Trace<AnyNode>, RunVerdict) {
        run.work.count();
        let (trace, verdict) = (without_views(run.trace), run.verdict);
        if let RunVerdict::Broken(found) = &verdict {
            self.keep_hard_failure((schedule, &trace), found, run.work);
        }
        match &verdict {
            _ if !self.policy().has_costly_programs => {}
            RunVerdict::Broken(found) if found.failure == *failure => {
                self.keep_failure(schedule, found, &trace);
            }
            RunVerdict::Unknown(_) => {}
            _ => {
                let (mut kept, digest) = (self.kept_runs(), digest_of(schedule, failure));
                kept.passing.insert(digest);
                kept.failing_otherwise.extend((verdict != RunVerdict::Held).then_some(digest));
            }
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

    /// Whether a run for [`Purpose::Candidate`] has shown that a schedule lacks this failure.
    pub(crate) fn has_passed(&self, schedule: &Schedule<AnyOp>, failure: &Failure) -> bool {
        let passing = &self.kept_runs().passing;
        !passing.is_empty() && passing.contains(&digest_of(schedule, failure))
    }

    /// Whether such a schedule had another failure.
    pub(crate) fn has_failed_otherwise(
        &self,
        schedule: &Schedule<AnyOp>,
        failure: &Failure,
    ) -> bool {
        self.kept_runs().failing_otherwise.contains(&digest_of(schedule, failure))
    }

    /// Whether a user of the command line would wait long for a full shrinking.
    pub(crate) fn shrinks_quickly(&self) -> bool {
        self.settings.invocation.command.is_some() && self.policy().has_costly_programs
    }

    /// A copy that replays the steps of a file alone.
    pub(crate) fn without_neighbours(&self) -> Engine {
        let mut engine = self.clone();
        engine.settings.tries_neighbours = false;
        engine
    }

    /// The engine that prefers the failure of a file, if a run has several.
    pub(crate) fn looking_for(&self, saved: &SavedFailure) -> Engine {
        let mut engine = self.clone();
        engine.subject.failures.saved_failure.clone_from(&saved.failure);
        engine.subject.follow(saved.migration());
        engine.subject.options.waits_out_livelocks =
            saved.failure.as_ref().is_some_and(|it| it.wide_clause() != LIVELOCK);
        engine
    }
}
