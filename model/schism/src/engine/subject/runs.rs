//! Runs a schedule and judges the run. [`Subject::run_with`] is the way in; the public functions are released forms of
//! it, or stop before the quiesce phase.

use super::clock::Work;
use super::simulation::RunMode;
use super::{Judge, RunVerdict, Subject, timings};
use schism_core::campaign;
use schism_core::node::Node;
use schism_core::sabotage::Sabotage;
use schism_core::schedule::Schedule;
use schism_core::warning::{WarningKind, WarningLevel};
use schism_history::verdict::Verdict;
use schism_recording::observation::{Observation, observe};
use schism_recording::trace::{End, Trace};
use schism_search::identity::fault_hits;
use schism_simulator::{LoopIteration, Op, PausedRun, Recording, RunState};
use std::sync::PoisonError;

/// The number of steps from which the check of one history counts as slow.
pub(crate) const SLOW_HISTORY_STEPS: u64 = 1 << 16;

impl<N: Node> Subject<N> {
    /// Runs a schedule and judges it by all properties. Any mode but `Whole` needs the simulator.
    pub(crate) fn run_with(
        &self,
        schedule: &Schedule<Op<N>>,
        recording: Recording,
        mode: RunMode<'_>,
    ) -> (Trace<N>, RunVerdict) {
        let run_and_judge = |subject: &Subject<N>| {
            let run = |recording| subject.run_unjudged(schedule, recording, mode);
            subject.run_until_judged(schedule.nodes, true, recording, run, |trace| trace)
        };
        // The other modes only vary a run, so their failures are never reported.
        let ((mut trace, verdict), work) = Work::measure(|| match mode {
            RunMode::Whole | RunMode::EndingEarly(_) => self.rule_out_probes(run_and_judge),
            _ => run_and_judge(self),
        });
        work.count();
        trace.remarks.account.has_slow_history =
            work.judging_steps >= SLOW_HISTORY_STEPS && self.is_undivided(&trace);
        if let (RunVerdict::Broken(violation), RunMode::Whole) = (&verdict, mode) {
            self.active_runner().keep_failure(schedule, violation, &trace);
        }
        (trace, verdict)
    }

    /// Whether its specification is the user's Rust code.
    pub(crate) fn has_own_spec(&self) -> bool {
        !self.policy().is_external && !self.origin.spec_name.starts_with("schism_history::")
    }

    /// Whether the user could still split the specification of this run into parts.
    pub(crate) fn is_undivided(&self, trace: &Trace<N>) -> bool {
        let mut operations = trace.history.operations.iter();
        self.has_own_spec()
            && operations.all(|it| <N::Spec as schism_history::Spec>::part(&it.op).is_none())
    }

    /// The first half of [`Subject::run_with`].
    pub(crate) fn run_unjudged(
        &self,
        schedule: &Schedule<Op<N>>,
        recording: Recording,
        mode: RunMode<'_>,
    ) -> Trace<N> {
        let trace = self.execute(schedule, recording, mode);
        let mut trace = self.settle_suspicions(schedule, (recording, mode), trace);
        if self.programs.is_some() {
            trace.remarks.feedback.fault_hits = fault_hits(schedule, &trace.steps);
        }
        trace
    }

    pub(super) fn execute(
        &self,
        schedule: &Schedule<Op<N>>,
        recording: Recording,
        mode: RunMode<'_>,
    ) -> Trace<N> {
        let runner = self.active_runner();
        let mode = match mode {
            RunMode::Whole if runner.event_control().is_some() => {
                self.events_max.map_or(mode, RunMode::UpTo)
            }
            RunMode::Whole if campaign::is_cancelled() => {
                let end = End::Unreliable { reason: "it was stopped".to_owned() };
                return Trace { end, ..Trace::new(Recording::ALL) };
            }
            RunMode::Whole => {
                let mut trace = self.track(schedule, || runner.run_recorded(schedule, recording));
                trace.remarks.groups.protocol = self.options.protocol;
                return trace;
            }
            _ => mode,
        };
        let simulation = runner.event_control().unwrap_or_else(|| self.simulation());
        let lag_tolerant = self.lag_tolerant_properties();
        let mut options = self.options;
        options.saved_on = options.saved_on.min(schedule.kernel());
        let stuck = WarningKind::StuckFollower;
        options.stuck_followers = match (self.promises.warning_levels.of(stuck), options.protocol) {
            (WarningLevel::Auto, Some(it)) if stuck.is_forbidden_by(it) => WarningLevel::Deny,
            (WarningLevel::Auto, Some(_)) => WarningLevel::Allow,
            (level, _) => level,
        };
        let timed = timings::TimedRun::begin();
        let trace = self.track(schedule, || {
            simulation.execute(schedule, recording, mode, options, &lag_tolerant)
        });
        if let Some(timed) = timed {
            timed.print(trace.ended.time, trace.counts.events, &schedule.one_line());
        }
        trace
    }

    fn track(&self, schedule: &Schedule<Op<N>>, run: impl FnOnce() -> Trace<N>) -> Trace<N> {
        match &self.running {
            Some(running) => running.track(&schedule.to_string(), run),
            None => run(),
        }
    }

    /// Runs a schedule without judging it.
    pub fn run(&self, schedule: &Schedule<Op<N>>, recording: Recording) -> Trace<N> {
        self.run_unjudged(schedule, recording, RunMode::Whole)
    }

    /// Runs a schedule in a simulator that breaks one of its guarantees, and judges the run. Also
    /// returns how often the guarantee was broken.
    pub fn judge_sabotaged(
        &self,
        schedule: &Schedule<Op<N>>,
        sabotage: Sabotage,
    ) -> (RunVerdict, u64) {
        let (trace, verdict) =
            self.run_with(schedule, self.fast_recording(), RunMode::Sabotaged(sabotage));
        let verdict = match (&trace.end, sabotage) {
            (End::Runaway { node: None, what }, Sabotage::EveryMessageTwice) => {
                RunVerdict::Unknown(format!("the duplicates flooded the network: {what}"))
            }
            _ => verdict,
        };
        (verdict, trace.counts.broken_guarantees)
    }

    /// Runs a schedule as a fast run, and judges it.
    pub fn run_and_judge(&self, schedule: &Schedule<Op<N>>) -> (Trace<N>, RunVerdict) {
        self.run_with(schedule, self.fast_recording(), RunMode::Whole)
    }

    /// Runs a schedule with this recording, and judges it.
    pub fn run_and_judge_recorded(
        &self,
        schedule: &Schedule<Op<N>>,
        recording: Recording,
    ) -> (Trace<N>, RunVerdict) {
        self.run_with(schedule, recording, RunMode::Whole)
    }

    /// Runs the steps of a schedule without the quiesce phase, and judges the run so far.
    pub fn run_steps_and_judge(
        &self,
        schedule: &Schedule<Op<N>>,
        recording: Recording,
    ) -> (RunState<N>, RunVerdict) {
        let run = |recording| self.run_steps(schedule, recording);
        self.run_until_judged(schedule.nodes, false, recording, run, |state| &state.trace)
    }

    /// Runs and judges. If a property asks for data that was not recorded, `run` is called again to
    /// record it, and all later runs record it from the start.
    pub fn run_until_judged<R>(
        &self,
        nodes: u32,
        ended: bool,
        recording: Recording,
        run: impl Fn(Recording) -> R,
        trace: impl Fn(&R) -> &Trace<N>,
    ) -> (R, RunVerdict) {
        let judge = |observation: &Observation<'_, N>| self.judge(observation, ended);
        let (result, verdict) = self.run_with_needed_data(nodes, recording, run, &trace, judge);
        let verdict = self.without_other_bugs(verdict, trace(&result));
        (result, verdict)
    }

    /// Runs a schedule and judges it by each property alone, so that one violation does not hide
    /// another. Returns a verdict for each property of which the run contains any evidence.
    pub fn run_and_judge_each(
        &self,
        schedule: &Schedule<Op<N>>,
    ) -> (Trace<N>, Vec<Option<Verdict>>) {
        let run = |recording| self.run(schedule, recording);
        let judge = |observation: &Observation<'_, N>| self.judge_each(observation);
        let recording = self.fast_recording();
        self.run_with_needed_data(schedule.nodes, recording, run, |trace| trace, judge)
    }

    fn judge_each(&self, observation: &Observation<'_, N>) -> Vec<Option<Verdict>> {
        let judge = |property: &Judge<N>| {
            if !property.has_evidence(observation) {
                return None;
            }
            let undecided = match observation.end {
                End::Unreliable { reason } => Some(reason.clone()),
                End::LimitReached { what } if !property.can_check_prefix() => {
                    Some(format!("the run did not end: {what}"))
                }
                _ => None,
            };
            Some(undecided.map_or_else(|| property.verdict(observation), Verdict::Unknown))
        };
        let mut verdicts: Vec<Option<Verdict>> = self.properties.iter().map(judge).collect();
        let seen = observation.remarks.and_then(|remarks| remarks.violation.clone());
        if let Some(violation) = seen.or_else(|| self.proven_warnings(observation).next())
            && !matches!(observation.end, End::Unreliable { .. })
        {
            // A failure that belongs to no property counts for the first one, like a panic.
            let position = self.rank(&violation.failure) % verdicts.len();
            verdicts[position] = Some(Verdict::Fail(violation));
        }
        verdicts
    }

    /// Runs and judges. If the judgement needs data that was not recorded, runs again with it.
    fn run_with_needed_data<R, V>(
        &self,
        nodes: u32,
        mut recording: Recording,
        run: impl Fn(Recording) -> R,
        trace: impl Fn(&R) -> &Trace<N>,
        judge: impl Fn(&Observation<'_, N>) -> V,
    ) -> (R, V) {
        loop {
            let result = run(recording);
            let observation = observe(trace(&result), nodes);
            let verdict = judge(&observation);
            let missing = observation.missing.get();
            if missing == Recording::default() {
                return (result, verdict);
            }
            recording = recording.union(missing);
            let mut requested =
                self.recorded.requested.write().unwrap_or_else(PoisonError::into_inner);
            *requested = requested.union(missing);
        }
    }

    /// Runs the steps of a schedule without the quiesce phase, and returns the state in which they
    /// end.
    pub fn run_steps(&self, schedule: &Schedule<Op<N>>, recording: Recording) -> RunState<N> {
        self.simulation().run_to_state(schedule, recording)
    }

    /// Runs the steps of a schedule with all facts that nodes can report, and returns the pending
    /// messages, syncs and timers as well.
    pub fn run_steps_with_pending(&self, schedule: &Schedule<Op<N>>) -> PausedRun<N> {
        self.simulation().run_and_pause(schedule)
    }

    /// Lists what happens in a run before its quiesce phase, at most `limit` entries, and whether
    /// that is all.
    pub fn list_events(
        &self,
        schedule: &Schedule<Op<N>>,
        limit: usize,
    ) -> (Vec<LoopIteration>, bool) {
        self.simulation().list_events(schedule, limit)
    }
}
