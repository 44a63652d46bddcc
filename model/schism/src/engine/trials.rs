//! Makes the runs before the first case of a search. They measure the timeouts of the nodes, and find out what the cases
//! for a target file may contain. A property that breaks in one of them is a failure like any other.

pub(crate) mod cases;
pub(crate) mod small_cases;
pub(crate) mod timeouts;

use super::execute::Engine;
use super::execute::time_limits::run_trials;
use super::subject::watched_system::{WatchedCode, Watcher};
use super::subject::{RunVerdict, Subject};
use cases::{fits_cases, with_case_source, with_set_up_of};
use schism_core::campaign::side_by_side;
use schism_core::fault::{Fault, FaultKind, Target};
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::error::Error;
use schism_history::history::Outcome;
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_recording::sighting::Sighting;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::generate::episodes::{Limits, Scales};
use schism_search::generate::{CaseStyle, Routing};
use schism_search::places::find_hub;
use schism_search::set_ups::SetUps;
use schism_search::small_cases::Enumeration;
use small_cases::{make_base_runs, small_cases};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use timeouts::{measure_timeouts, measured_timeouts};

/// The sizes of values that a trial writes, in this order.
const TRIED_SIZES: [u32; 3] = [1_000, 100_000, Fault::VALUE_SIZE_MAX];

/// All that a search needs to write and to watch the cases of a target file in virtual time.
pub(crate) struct Watch {
    pub watcher: Arc<dyn Watcher>,
    pub scales: Scales,
    pub set_ups: SetUps,
    /// `None` if the program has no probes.
    pub code: Option<WatchedCode>,
    /// The results of the trials.
    pub sightings: Vec<Sighting>,
    pub hub: Option<NodeId>,
}

/// The results of the runs with probes and large values.
#[derive(Default)]
struct ProgramTrial {
    code: Option<WatchedCode>,
    value_size_max: u32,
    sightings: Vec<Sighting>,
    hub: Option<NodeId>,
}

/// The watcher, unless the user has chosen the cases.
pub(crate) fn search_watcher(subject: &Subject<AnyNode>) -> Option<Arc<dyn Watcher>> {
    subject.active_runner().watcher().filter(|_| fits_cases(subject))
}

/// Makes all trials, each with the time limit of a case. `first_set_up` is the seed of the first cluster. Returns
/// `None` unless the search watches programs.
pub(crate) fn make_trials(engine: &Engine, first_set_up: Seed) -> Result<Option<Watch>, Error> {
    let shape = &engine.subject.shape;
    if engine.subject.baseline.fails_quietly {
        engine
            .kept_runs()
            .failed_trials
            .push(Schedule { timing: shape.timing, ..Schedule::new(shape.nodes) });
    }
    let Some(watcher) = search_watcher(&engine.subject) else {
        return measure_timeouts(engine).and_then(|()| make_base_runs(engine)).map(|()| None);
    };
    let (subject, settings) = (&engine.subject, &engine.settings);
    // A second worker needs a second cluster, which can form while the first one shows its timeouts.
    let is_parallel = settings.effort.workers() > 1
        && subject.has_postponed_trial()
        && subject.promises.longest_timeout.is_none()
        && shape.nodes > 1;
    let timeouts = || subject.watch_trial(settings, || measure_timeouts(engine))?;
    let programs = || {
        subject.watch_trial(settings, || {
            let watcher = Arc::clone(&watcher);
            run_trials(engine, move |it| try_programs(it, &*watcher, first_set_up, is_parallel))
        })?
    };
    let trial = if is_parallel {
        let (trial, measured) = side_by_side(programs, timeouts);
        measured.and(trial)
    } else {
        timeouts().and_then(|()| programs())
    };
    let ProgramTrial { code, value_size_max, mut sightings, hub } = trial?.unwrap_or_default();
    subject.watch_trial(settings, || make_base_runs(engine))??;
    sightings.append(&mut engine.kept_runs().sightings);
    let (traits, usual) = (watcher.traits(), &engine.subject.defaults.usual_sizes);
    let chosen = |range: &RangeInclusive<u32>, usual: &Option<_>| {
        Some(range.clone()).filter(|it| usual.as_ref() != Some(it))
    };
    let mut scales = Scales {
        start: Time::ZERO + engine.settings.warm_up,
        value_size_max,
        open_requests_max: traits.open_requests_max,
        can_lose_set_up: !traits.syncs_setup && shape.claim.includes(FaultKind::PowerLoss),
        threads: Some(watcher.thread_traits()),
        limits: Limits {
            operations: chosen(&shape.operations, &usual.operations),
            faults: chosen(&shape.faults, &usual.faults),
        },
        ..with_case_source(&engine.subject, |source| {
            Scales::new(source, shape, measured_timeouts(engine))
        })
    };
    scales.background = small_cases(engine).map_or(scales.background, Enumeration::background_time);
    let set_ups =
        SetUps::new(shape.nodes_min.unwrap_or(shape.nodes)..=shape.nodes, traits.settings);
    Ok(Some(Watch { watcher, scales, set_ups, code, sightings, hub }))
}

/// Adds probes to the program, tries what its clients can send, and finds its hub, as far as each applies.
/// It `needs_own_cluster` while another thread uses the first one.
fn try_programs(
    engine: &Engine,
    watcher: &dyn Watcher,
    set_up: Seed,
    needs_own_cluster: bool,
) -> ProgramTrial {
    let (shape, traits) = (&engine.subject.shape, watcher.traits());
    let value_size_max = traits.value_size_max.unwrap_or(0);
    let mut trial =
        ProgramTrial { code: watcher.add_probes(), value_size_max, ..ProgramTrial::default() };
    let mut subject = engine.subject.clone();
    subject.options.has_probes = true;
    let quiet = Schedule {
        seed: with_set_up_of(&engine.subject, set_up, Seed(0)),
        timing: shape.timing,
        ..Schedule::new(shape.nodes)
    };
    let announce = |text| subject.print_phase(&engine.settings, "trial", text);
    let mut sizes = if traits.value_size_max.is_some() { &[][..] } else { &TRIED_SIZES };
    let mut needs_run = !sizes.is_empty();
    let looks_for_hub = !needs_run && shape.nodes > 2;
    let trace = if trial.code.is_some() || needs_own_cluster {
        // Probes need a cluster of their own. Only a run without steps reads metrics.
        announce(match subject.has_postponed_trial() {
            true if trial.code.is_none() => "the same again, to see whether it repeats",
            true => "the same again with probes, to see whether it repeats",
            false => "a cluster with probes",
        });
        let (trace, _) = subject.with_cold_starts(|| subject.run_and_judge(&quiet));
        subject.offer_second_run(trace.digest);
        // The cases must not depend on the number of threads.
        (trial.code.is_some() || looks_for_hub).then_some(trace)
    } else {
        // Usually the machines only return the recorded results of the first trial.
        looks_for_hub.then(|| subject.run_and_judge(&quiet).0)
    };
    if let Some(trace) = trace {
        trial.hub = find_hub(&quiet, &trace.steps, &trace.remarks.feedback.sightings)
            .filter(|_| !needs_run);
        trial.sightings = trace.remarks.feedback.sightings;
    }
    if needs_run {
        announce("a run with large values");
    }
    while needs_run {
        let schedule =
            Schedule { steps: steps_with_sizes(&engine.subject, sizes), ..quiet.clone() };
        let (trace, verdict) = subject.run_and_judge(&schedule);
        let operations = trace.history.operations.iter().filter(|it| it.step.is_some());
        let stored = operations.take_while(|it| matches!(it.outcome, Outcome::Ok(_))).count() / 2;
        trial.hub = trial
            .hub
            .or_else(|| find_hub(&schedule, &trace.steps, &trace.remarks.feedback.sightings));
        trial.sightings.extend(trace.remarks.feedback.sightings);
        if matches!(verdict, RunVerdict::Broken(_)) {
            engine.kept_runs().failed_trials.push(schedule);
        }
        let has_passed = verdict == RunVerdict::Held;
        sizes = &sizes[..stored.min(sizes.len().saturating_sub(usize::from(!has_passed)))];
        trial.value_size_max =
            sizes.last().filter(|_| has_passed).map_or(trial.value_size_max, |size| *size);
        needs_run = !has_passed && !sizes.is_empty();
    }
    trial
}

/// Writes and reads a value of each size.
fn steps_with_sizes(subject: &Subject<AnyNode>, sizes: &[u32]) -> Vec<Step<AnyOp>> {
    let shape = &subject.shape;
    let role = match subject.capabilities().case_style {
        CaseStyle::Focused(focus) if focus.routing == Routing::MainRole => focus.main_role,
        _ => None,
    };
    let server = shape.claim.named_nodes.iter().position(|node| node.serves_clients);
    let server = NodeId::from_index(server.unwrap_or(0));
    let to = role.map_or(server.into(), |role| Target::Role(role.to_owned()));
    let mut actions = Vec::new();
    for (key, &bytes) in (1..).zip(sizes) {
        actions.push(Action::Fault(Fault::PadValues { bytes }));
        let ops = [format!("put k{key} {key}"), format!("get k{key}")].into_iter();
        let ops = ops.filter_map(|op| (subject.operations.parse)(&op).ok());
        actions.extend(ops.map(|op| Action::Request { client: ClientId(0), to: to.clone(), op }));
    }
    actions.push(Action::Fault(Fault::PadValues { bytes: 0 }));
    actions.into_iter().map(|action| Step { when: When::After(Duration::ZERO), action }).collect()
}
