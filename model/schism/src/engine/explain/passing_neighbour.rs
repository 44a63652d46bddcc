//! Explains a failure by runs that differ from it in one thing and pass: its nearest passing neighbour, and
//! the same run after a set-up whose files were synced. This needs runs that repeat exactly.

use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::{begin_reruns, skips_reruns};
use crate::engine::subject::{RunVerdict, Subject};
use schism_core::fault::{Fault, FaultKind};
use schism_core::schedule::{Action, Schedule, When};
use schism_recording::trace::{Trace, UNSYNCED_LABEL};
use schism_report::explain::comparison::Comparison;
use schism_report::explain::failure_context::FailureContext;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::shrink::keeps_expectations;
use schism_simulator::RunMode;
use std::time::Duration;

/// Maximum number of neighbours that are run.
const RUNS_MAX: usize = 6;
/// A step that comes this much later no longer overlaps with a request before it.
const DELAY: Duration = Duration::from_millis(200);

/// A change of the step with this index.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Change {
    /// A power loss becomes a crash.
    KeepFiles(usize),
    Delay(usize),
    Remove(usize),
}

impl Change {
    /// The changed schedule, and the change in words. `None` if the step cannot change like this.
    fn apply(self, schedule: &Schedule<AnyOp>) -> Option<(Schedule<AnyOp>, String)> {
        let (Change::KeepFiles(index) | Change::Delay(index) | Change::Remove(index)) = self;
        let action = schedule.with_names(&schedule.steps[index].action).to_string();
        let action = action.split_whitespace().collect::<Vec<&str>>().join(" ");
        let step = format!("step {} ({action})", index + 1);
        let mut changed = schedule.clone();
        let words = match self {
            Change::KeepFiles(_) => {
                let action = &mut changed.steps[index].action;
                let Action::Fault(fault) = action else { return None };
                *fault = fault.without_power_loss()?;
                changed.claim = changed.claim.crashes();
                format!("if {step} is only a crash")
            }
            Change::Delay(_) => {
                match &mut changed.steps[index].when {
                    When::At(time) => *time = *time + DELAY,
                    When::After(delay) | When::On(_, delay) => *delay += DELAY,
                }
                format!("if {step} comes {} ms later", DELAY.as_millis())
            }
            Change::Remove(_) => {
                changed = schedule.without_step(index);
                let has_lost_others = changed.steps.len() + 1 < schedule.steps.len();
                let others = if has_lost_others { " and the steps that wait for it" } else { "" };
                format!("without {step}{others}")
            }
        };
        keeps_expectations(schedule, &changed).then_some((changed, words))
    }
}

/// The changes to try, the smallest first. A run with all requests and a milder fault has most in common with
/// the failing one. A run without the request that shows the failure says least.
fn changes(context: &FailureContext<'_, AnyNode>) -> Vec<Change> {
    let steps = context.counterexample.schedule.steps.iter().zip(&context.trace.steps);
    let (mut faults, mut requests) = (Vec::new(), Vec::new());
    for (index, (step, record)) in steps.enumerate() {
        let is_early = record.ran_at.is_some_and(|at| at.time <= context.failure_time());
        match step.action {
            _ if !record.took_effect || !is_early => {}
            Action::Request { .. } | Action::Load(_) | Action::Fault(Fault::Run { .. }) => {
                requests.push(index);
            }
            // Without a check, a run passes only because it no longer looks.
            Action::Expect(_) | Action::Fault(Fault::Available { .. }) => {}
            Action::Fault(_) => faults.push(index),
        }
    }
    let last_first = || faults.iter().rev().copied();
    let mut changes: Vec<Change> = last_first().take(2).map(Change::KeepFiles).collect();
    changes.extend(faults.last().copied().map(Change::Delay));
    // The same holds without a restart, since a node that stays down shows nothing.
    let steps = &context.counterexample.schedule.steps;
    let is_restart = |it: usize| matches!(steps[it].action, Action::Fault(Fault::Restart { .. }));
    changes.extend(last_first().filter(|it| !is_restart(*it)).take(3).map(Change::Remove));
    changes.extend(requests.last().copied().map(Change::Delay));
    changes.extend(requests.iter().copied().map(Change::Remove));
    changes
}

fn unsynced_changes(trace: &Trace<AnyNode>) -> Vec<&str> {
    let notes = trace.remarks.notes.iter().filter(|(label, _)| *label == UNSYNCED_LABEL);
    notes.map(|(_, text)| text.as_str()).collect()
}

pub(crate) fn repeats_events(subject: &Subject<AnyNode>) -> bool {
    let capabilities = subject.capabilities();
    capabilities.repeats && capabilities.controls_events()
}

/// Compares a failing run with the first of its neighbours that passes.
pub(crate) fn compare_with_neighbour(
    engine: &Engine,
    context: &FailureContext<'_, AnyNode>,
) -> Option<Comparison> {
    if !repeats_events(&engine.subject) || skips_reruns(&engine.subject, &engine.settings) {
        return None;
    }
    let schedule = &context.counterexample.schedule;
    let mut reruns = begin_reruns(engine, "find a similar run that passes");
    let neighbours = changes(context).into_iter().filter_map(|change| change.apply(schedule));
    for (neighbour, change) in neighbours.take(RUNS_MAX) {
        if engine.settings.stop.is_requested() || reruns.is_out_of_time() {
            break;
        }
        let recording = engine.subject.full_recording();
        let (trace, verdict) = engine.subject.run_and_judge_recorded(&neighbour, recording);
        if verdict == RunVerdict::Held {
            return Some(Comparison::new(context, &trace, change));
        }
        reruns.count();
    }
    None
}

/// A paragraph that says so, if the run passes once the files of its set-up count as synced. Until the first
/// power loss, that run equals the failing one.
pub(crate) fn blame_set_up(
    subject: &Subject<AnyNode>,
    context: &FailureContext<'_, AnyNode>,
) -> Option<String> {
    let (schedule, trace) = (&context.counterexample.schedule, context.trace);
    let programs = trace.remarks.programs.as_ref()?;
    let mut lost = unsynced_changes(trace);
    if !programs.offers_sync_setup
        || lost.is_empty()
        || !schedule.claim.includes(FaultKind::PowerLoss)
        || !repeats_events(subject)
    {
        return None;
    }
    let recording = subject.full_recording();
    let (synced, verdict) = subject.run_with(schedule, recording, RunMode::SyncedSetUp);
    let still_lost = unsynced_changes(&synced);
    lost.retain(|change| !still_lost.contains(change));
    let lost = if lost.is_empty() { String::new() } else { format!(" ({})", lost.join("; ")) };
    (verdict == RunVerdict::Held).then(|| {
        format!(
            "The cause lies in the set-up: a power loss took changes that were made before the \
             first step and not synced{lost}. If the files of the set-up count as synced, the \
             same steps pass. To test a cluster that has run for a while, add \
             `sync-setup = true` to the target file."
        )
    })
}
