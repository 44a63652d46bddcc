//! Follows the quiesce phase of a path event by event. Its events cannot be chosen, since delaying one would be a fault.

use super::moves::{Move, MoveKind};
use super::{EVENTS_BEFORE_FAILURE, RunPath, SimulationModel, TURNS_MAX, first_failing};
use crate::check::RunVerdict;
use crate::internal::Subject;
use schism_core::node::Node;
use schism_core::schedule::Schedule;
use schism_recording::observation::observe;
use schism_recording::trace::{End, Trace};
use schism_simulator::{Op, QuiesceSteps, Recording, RunMode};
use std::cell::RefCell;

/// The number of events that one move can skip.
const STRIDE: usize = 20;

/// Runs a schedule for this number of events of its quiesce phase, and describes them.
fn run_events<N: Node>(
    subject: &Subject<N>,
    schedule: &Schedule<Op<N>>,
    recording: Recording,
    limit: usize,
) -> (Trace<N>, Vec<String>) {
    let steps = QuiesceSteps { limit, descriptions: RefCell::default(), files: RefCell::default() };
    let trace = subject.run_unjudged(schedule, recording, RunMode::Quiescing(&steps));
    (trace, steps.descriptions.take())
}

fn judge<N: Node>(subject: &Subject<N>, trace: &Trace<N>, nodes: u32) -> RunVerdict {
    subject.judge(&observe(trace, nodes), trace.end != End::Open)
}

/// The number of events of the quiesce phase after which a property fails, if it does so before the last one.
pub(super) fn find_failure<N: Node>(
    subject: &Subject<N>,
    schedule: &Schedule<Op<N>>,
    property: &str,
) -> Option<usize> {
    let run = |events| run_events(subject, schedule, subject.fast_recording(), events);
    first_failing(run(TURNS_MAX).1.len(), |events| {
        let so_far = subject.judge(&observe(&run(events).0, schedule.nodes), false);
        matches!(so_far, RunVerdict::Broken(it) if it.failure.property == property)
    })
}

/// The number of events at which the way to a failure stops next. It is `None` at the failure.
pub(super) fn next_stop(events: usize, failure: usize) -> Option<usize> {
    (events < failure).then(|| failure.saturating_sub(EVENTS_BEFORE_FAILURE).max(events + 1))
}

impl<N: Node> SimulationModel<N> {
    /// Runs and judges a path that has reached the quiesce phase.
    pub(super) fn run_quiescing(
        &self,
        path: &RunPath<Op<N>>,
        recording: Recording,
    ) -> (Trace<N>, RunVerdict) {
        let schedule = self.recorded_run.schedule(path);
        let Some(events) = path.quiesce_events else {
            return self.subject.run_and_judge_recorded(&schedule, recording);
        };
        let (trace, _) = run_events(&self.subject, &schedule, recording, events);
        let verdict = judge(&self.subject, &trace, schedule.nodes);
        (trace, verdict)
    }

    /// For each node, a line for each of its files at the end of such a path.
    pub(super) fn files_in_quiesce(&self, path: &RunPath<Op<N>>) -> Vec<Vec<String>> {
        let (limit, (descriptions, files)) =
            (path.quiesce_events.unwrap_or(usize::MAX), Default::default());
        let steps = QuiesceSteps { limit, descriptions, files };
        let schedule = self.recorded_run.schedule(path);
        self.subject.run_unjudged(&schedule, Recording::default(), RunMode::Quiescing(&steps));
        steps.files.take()
    }

    /// The moves after this number of events of the quiesce phase.
    pub(super) fn quiesce_moves(&self, path: &RunPath<Op<N>>, events: usize) -> Vec<Move<Op<N>>> {
        let schedule = self.recorded_run.schedule(path);
        let (_, ahead) =
            run_events(&self.subject, &schedule, Recording::default(), events + STRIDE);
        let skip = |to: usize, what: &str| (to, format!("▶ {} events{what}", to - events));
        let mut targets =
            Vec::from_iter(ahead.get(events).map(|it| (events + 1, format!("▶ {it}"))));
        if schedule == self.recorded_run.recorded_schedule
            && let Some(failure) = self.recorded_run.fails_in_quiesce_at
            && let Some(stop) = next_stop(events, failure)
        {
            targets.push(skip(stop, ", up to shortly before the failure"));
            targets.push(skip(failure, ", up to the failure"));
        }
        targets.extend((ahead.len() == events + STRIDE).then(|| skip(events + STRIDE, "")));
        targets.dedup_by_key(|(to, _)| *to);
        let follow = |(to, label)| Move { kind: MoveKind::FollowQuiesce(to), label };
        let label = "▶ all events, up to the end of the run".to_owned();
        targets.into_iter().map(follow).chain([Move { kind: MoveKind::Quiesce, label }]).collect()
    }
}
