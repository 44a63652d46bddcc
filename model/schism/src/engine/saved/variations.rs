//! Looks for a saved failure in the schedules that random neighbours rarely meet: its steps with a thread delay at each
//! other point, and the small cases with its kinds of fault.

use super::neighbours::{
    NeighbourRuns, Outcome, cache_entry, decode, encode, first_failing, run_neighbours,
};
use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::{Reruns, run_trials};
use crate::engine::trials::small_cases::{make_base_runs, small_cases};
use crate::engine::trials::timeouts::measure_timeouts;
use schism_core::campaign::Effort;
use schism_core::fault::{Fault, FaultKind, PointKind, Points, Preemption, Selection};
use schism_core::schedule::{Action, Schedule};
use schism_history::error::Error;
use schism_recording::trace::Recording;
use schism_report::explain::format_count;
use schism_search::any_node::AnyOp;
use schism_search::generate::episodes::Limits;
use schism_search::saved_failure::SavedFailure;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// A file gets at most this number of small cases, and no more than cost as much as the next number of simulated runs.
const SMALL_CASES_MAX: u64 = 200;
const SMALL_CASES_COST: u64 = 1_000;

/// A saved failure, and its parsed steps.
type File<'a> = (&'a SavedFailure, &'a Schedule<AnyOp>);

/// The result of a list of variations.
#[derive(Default)]
pub(super) struct ListResult {
    pub outcomes: Vec<Outcome>,
    /// The index of the variation that fails in place of the saved steps, and its schedule.
    pub failing: Option<(u64, Schedule<AnyOp>)>,
}

/// Repeats the saved steps with their first thread delay at other points. The number of a point in native code is its
/// address, which almost any change of the program moves. The saved run has this number of `events`.
pub(super) fn try_other_points(
    engine: &Engine,
    (saved, schedule): File<'_>,
    path: Option<&Path>,
    events: u64,
) -> Result<ListResult, Error> {
    let mut steps = schedule.steps.iter().enumerate();
    let Some((step, points)) = steps.find_map(|(index, step)| match &step.action {
        Action::Fault(Fault::Preempt { plan, .. }) => Some((index, plan.points)),
        _ => None,
    }) else {
        return Ok(ListResult::default());
    };
    let most = engine.policy().neighbours(None, events) as usize;
    let list = || {
        let others: Vec<Selection> = match points.selection {
            Selection::One(old) => {
                let mut all = reached_points(engine, schedule, (step, points.kind))?;
                all.retain(|point| *point != old);
                // A small change moves the code only a little.
                all.sort_by_key(|point| point.abs_diff(old));
                all.into_iter().take(most).map(Selection::One).collect()
            }
            Selection::Share { nth: old, every } => {
                let parts = (1..=every).filter(|nth| *nth != old).take(most);
                parts.map(|nth| Selection::Share { nth, every }).collect()
            }
        };
        Ok(others.into_iter().map(|it| with_points(schedule, (step, points), it)).collect())
    };
    let choose =
        |all: &[Outcome]| first_failing(&engine.subject, &engine.settings, saved, path, all);
    run_list(engine, (saved, schedule), "other point", list, choose)
}

/// The points of one kind that threads reach while a step lasts.
fn reached_points(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    (step, kind): (usize, PointKind),
) -> Result<Vec<u32>, Error> {
    let Action::Fault(Fault::Preempt { node, lasts, .. }) = &schedule.steps[step].action else {
        return Ok(Vec::new());
    };
    // No point acts during a preemption, so any real delay would hide those of the other threads.
    let (by, all) = (Duration::ZERO, Preemption::at(Points { kind, selection: Selection::ALL }));
    let mut faults = vec![Fault::preempt(node.clone(), all, by, *lasts)];
    if kind == PointKind::Block {
        // A point may be a lock in code that was inlined into the standard library, which a share of blocks leaves out.
        faults.push(Fault::Stall { node: node.clone(), nth: 1, every: 1, by, lasts: *lasts });
    }
    let schedule = schedule.clone();
    let run = move |engine: &Engine| {
        let delays = faults.iter().flat_map(|fault| {
            let mut listing = schedule.clone();
            listing.steps[step].action = Action::Fault(fault.clone());
            engine.subject.run(&listing, Recording::default()).remarks.processes.thread_delays
        });
        let own = delays.filter(|delay| delay.step == step);
        own.map(|delay| delay.stalled.point).collect::<BTreeSet<u32>>()
    };
    Ok(run_trials(engine, run)?.into_iter().flatten().collect())
}

/// Replaces the `old` points of a step. The other addresses in the schedule move by the same distance.
fn with_points(
    schedule: &Schedule<AnyOp>,
    (step, old): (usize, Points),
    selection: Selection,
) -> Schedule<AnyOp> {
    let distance = match (old.kind, old.selection, selection) {
        (PointKind::Block, Selection::One(old), Selection::One(new)) => new.wrapping_sub(old),
        _ => 0,
    };
    let mut schedule = schedule.clone();
    for (index, each) in schedule.steps.iter_mut().enumerate() {
        let Action::Fault(Fault::Preempt { plan, .. }) = &mut each.action else { continue };
        for points in plan.trigger.iter_mut().chain([&mut plan.points]) {
            if let (PointKind::Block, Selection::One(address)) =
                (points.kind, &mut points.selection)
            {
                *address = address.wrapping_add(distance);
            }
        }
        if index == step {
            plan.points.selection = selection;
        }
    }
    schedule
}

/// Runs the first small cases that have only the kinds of fault of the saved steps. They say nothing about this bug if
/// they fail in another way, so only the saved failure counts.
pub(super) fn try_small_cases(
    engine: &Engine,
    (saved, schedule): File<'_>,
    events: u64,
) -> Result<ListResult, Error> {
    let kinds = schedule.steps.iter().filter_map(|step| match &step.action {
        // Small cases have no thread delays.
        Action::Fault(Fault::Stall { .. } | Fault::Preempt { .. }) => None,
        Action::Fault(fault) => fault.kind(),
        _ => None,
    });
    let kinds: BTreeSet<FaultKind> = kinds.collect();
    if kinds.is_empty() || saved.failure.is_none() || !engine.capabilities().repeats {
        return Ok(ListResult::default());
    }
    let policy = engine.policy();
    let most = policy.affordable(SMALL_CASES_COST).min(policy.neighbours(None, events));
    let list = || {
        let Some(own) = engine_for_file(engine, schedule) else { return Ok(Vec::new()) };
        measure_timeouts(&own).and_then(|()| make_base_runs(&own))?;
        let cases = small_cases(&own).into_iter().flat_map(|all| all.with_kinds(0, &kinds));
        Ok(cases.take(most.min(SMALL_CASES_MAX) as usize).collect())
    };
    let choose = |all: &[Outcome]| {
        all.iter().position(|it| matches!(it, Outcome::SameFailure(_))).map(|index| index as u64)
    };
    run_list(engine, (saved, schedule), "small case", list, choose)
}

/// An engine with the cluster and the fault model of a file, so that all commands try the same small cases. Its trials
/// are its own, and leave those of a search alone. `None` if the check cannot search such a cluster.
fn engine_for_file(engine: &Engine, schedule: &Schedule<AnyOp>) -> Option<Engine> {
    let mut subject = engine.subject.clone();
    let shape = &mut subject.shape;
    (shape.nodes, shape.nodes_min, shape.claim) = (schedule.nodes, None, schedule.claim.clone());
    shape.header = schedule.header.clone();
    subject.defaults.usual_sizes =
        Limits { operations: Some(shape.operations.clone()), faults: Some(shape.faults.clone()) };
    let mut settings = engine.settings.clone();
    (settings.effort.time, settings.invocation.has_cache) = (None, false);
    Engine::new(subject, settings).prepare().ok()
}

/// Runs a list of variations until one has the saved failure, and lets `choose` select the one that counts. A list
/// without a failure is neither made nor run again while the programs are unchanged.
fn run_list(
    engine: &Engine,
    (saved, schedule): File<'_>,
    noun: &str,
    list: impl FnOnce() -> Result<Vec<Schedule<AnyOp>>, Error>,
    choose: impl FnOnce(&[Outcome]) -> Option<u64>,
) -> Result<ListResult, Error> {
    let Engine { subject, settings, .. } = engine;
    let entry = cache_entry(subject, settings, saved, &noun.replace(' ', "-"));
    if let Some(numbers) = entry.read() {
        let outcomes = numbers.chunks(2).map(|it| decode(it).unwrap_or(Outcome::Unknown));
        return Ok(ListResult { outcomes: outcomes.collect(), failing: None });
    }
    let listed = list()?;
    if listed.is_empty() {
        return Ok(ListResult::default());
    }
    let cases = listed.len() as u64;
    subject.print_phase(settings, "similar", &format!("at most {}", format_count(cases, noun)));
    let runs = NeighbourRuns {
        listed: listed.clone(),
        saved: Some(saved.clone()),
        effort: Effort { cases, time: None, ..settings.effort },
        ends_at_failure: true,
        ..NeighbourRuns::new(schedule.clone(), saved.failure.clone(), settings)
    };
    let mut reruns = Reruns::unlimited(settings, "test the fix on similar schedules");
    let outcomes = run_neighbours(subject, settings, runs, &mut |done| reruns.set_count(done))?;
    let has_no_failure = |it: &Outcome| matches!(it, Outcome::Passes { .. } | Outcome::Unknown);
    if outcomes.iter().all(has_no_failure) && !settings.stop.is_requested() {
        entry.write(&outcomes.iter().flat_map(encode).collect::<Vec<u64>>());
    }
    let failing = choose(&outcomes).map(|index| (index, listed[index as usize].clone()));
    Ok(ListResult { outcomes, failing })
}
