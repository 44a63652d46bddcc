//! Makes the base runs of a check's [small cases](schism_search::small_cases), and decides how these share a search with
//! the random cases.

use super::cases::{checks_availability, fits_cases, settle_of_cases, with_case_source};
use super::search_watcher;
use super::timeouts::measured_timeouts;
use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::run_trials;
use crate::engine::subject::Subject;
use crate::engine::subject::idle_time::leaves_callers_waiting;
use schism_core::campaign::is_cancelled;
use schism_core::schedule::{Schedule, Timing};
use schism_history::error::Error;
use schism_history::history::Outcome;
use schism_history::time::Time;
use schism_recording::behaviour::{Account, Topic};
use schism_recording::trace::{Recording, Trace};
use schism_reference::Fact;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::case::Case;
use schism_search::corpus;
use schism_search::generate::Shape;
use schism_search::generate::episodes::Scales;
use schism_search::scheduler::Mix;
use schism_search::set_ups::SetUps;
use schism_search::small_cases::{Discoveries, Enumeration, Observe, ObservedRun, Survey};
use std::time::Duration;

/// A base run of a busy system ends after this number of events.
const BASE_EVENTS_MAX: u64 = 50_000;
/// A system is small if its level 1 has at most this number of cases beside the covering design. In a larger one, small
/// cases become rare after the first ones, so that they take little time from the search for deep bugs.
const SMALL_SYSTEM_MAX: u64 = 300;
const DENSE_CASES_MAX: u64 = 96;

/// The small cases of a check, unless it has none. The first call makes their base runs.
pub(crate) fn small_cases(engine: &Engine) -> Option<&Enumeration<AnyOp>> {
    let enumerate = || {
        let fits = can_have_small_cases(&engine.subject) && !demands_large_cases(&engine.subject);
        // Base runs that were cut short would show too few points.
        fits.then(|| enumerate(engine)).filter(|_| !is_cancelled())
    };
    engine.small_cases.get_or_init(enumerate).as_ref()
}

/// Makes the base runs before the first case, with a time limit of their own.
pub(crate) fn make_base_runs(engine: &Engine) -> Result<(), Error> {
    if engine.small_cases.get().is_some() || !can_have_small_cases(&engine.subject) {
        return Ok(());
    }
    let result = run_trials(engine, |engine| _ = small_cases(engine));
    result.map(|_| ()).map_err(|error| error.with_context("in a run without faults"))
}

fn can_have_small_cases(subject: &Subject<AnyNode>) -> bool {
    let shape = &subject.shape;
    fits_cases(subject)
        && subject.source.is_none()
        && *shape.faults.end() > 0
        && shape.claim.kinds().next().is_some()
}

/// Whether the check has small cases, but the time ended during their base runs.
pub(crate) fn has_unfinished_base_runs(engine: &Engine) -> bool {
    matches!(engine.small_cases.get(), None | Some(None))
        && can_have_small_cases(&engine.subject)
        && !demands_large_cases(&engine.subject)
}

/// Whether the user has asked for more faults or requests in each case than a small one has.
fn demands_large_cases(subject: &Subject<AnyNode>) -> bool {
    let (Shape { faults, operations, .. }, usual) = (&subject.shape, &subject.defaults.usual_sizes);
    usual.faults.as_ref() != Some(faults) && faults.start() > Shape::DEFAULT.faults.start()
        || usual.operations.as_ref() != Some(operations)
            && (operations.start() > Shape::DEFAULT.operations.start() || *operations.end() < 2)
}

fn enumerate(engine: &Engine) -> Enumeration<AnyOp> {
    let (subject, timeouts) = (&engine.subject, measured_timeouts(engine));
    let shape = &subject.shape;
    let mut timing = Timing { settle: settle_of_cases(engine), ..shape.timing };
    if !engine.policy().has_hidden_timeouts && !subject.has_chosen_settle() {
        // A node that backs off may try again only after as much time as a fault has lasted.
        timing.settle +=
            Duration::from_secs((timeouts.longest().unwrap_or_default() * 3).as_secs());
    }
    let corpus = engine.settings.corpus.as_deref().map(corpus::read).unwrap_or_default();
    with_case_source(subject, |source| {
        let start = Time::ZERO + engine.settings.warm_up.max(timeouts.startup);
        let threads = engine.runner().watcher().map(|it| it.thread_traits());
        let observe = |schedule: &Schedule<AnyOp>| observe(engine, schedule, Some(BASE_EVENTS_MAX));
        let traits = engine.runner().watcher().map(|it| it.traits());
        let survey = Survey {
            source,
            shape,
            scales: &Scales { start, threads, ..Scales::new(source, shape, timeouts) },
            timeouts,
            timing,
            settings: traits.iter().flat_map(|it| SetUps::unusual_values(&it.settings)).collect(),
            has_setup_write: traits.is_some(),
            parts: traits.map(|it| it.parts).unwrap_or_default(),
            availability: subject
                .promises
                .availability
                .clone()
                .filter(|_| checks_availability(subject)),
            has_sticky_clients: subject.promises.has_sticky_clients,
            may_add_requests: subject.defaults.usual_sizes.operations.as_ref()
                == Some(&shape.operations),
            run: shows_points(engine).then_some(&observe as Observe<'_, AnyOp>),
        };
        if survey.run.is_some() {
            subject.print_phase(&engine.settings, "points", "short runs without faults");
        }
        Enumeration::new(&survey, corpus::read_progress(&corpus))
    })
}

fn shows_points(engine: &Engine) -> bool {
    engine.capabilities().repeats && engine.capabilities().controls_events()
}

/// The same subject, whose runs list their injection points.
pub(crate) fn listing_points(subject: &Subject<AnyNode>) -> Subject<AnyNode> {
    let mut subject = subject.clone();
    subject.options.lists_points = true;
    subject
}

fn observe(engine: &Engine, schedule: &Schedule<AnyOp>, events_max: Option<u64>) -> ObservedRun {
    let mut subject = listing_points(&engine.subject);
    subject.events_max = events_max;
    subject.options.is_only_observed = true;
    // The cases continue from the same snapshot.
    subject.options.has_probes = engine.runner().watcher().is_some_and(|it| it.has_probes());
    let trace = subject.run(schedule, Recording::default());
    let acknowledged = acknowledged_steps(&trace);
    if subject.options.has_probes {
        engine.kept_runs().sightings.extend(trace.remarks.feedback.sightings);
    }
    let requests = trace.history.operations.iter().filter(|it| it.step.is_some());
    let last_step = trace.steps.iter().filter_map(|step| Some(step.ran_at?.time)).max();
    let last_answer = requests.map(|it| it.completed.time).chain(last_step).max();
    let groups = trace.remarks.groups.all.iter().flat_map(|group| &group.facts);
    let leases = trace.facts.iter().chain(groups).filter_map(|it| match it.fact {
        Fact::Owns { until, .. } => Some(it.time..until?),
        _ => None,
    });
    ObservedRun {
        acknowledged,
        lease: leases.max_by_key(|lease| lease.end),
        last_answer: last_answer.unwrap_or_default(),
        ended: trace.ended.time,
        events: trace.counts.events,
        points: trace.remarks.feedback.injection_points,
        steps: trace.steps,
    }
}

/// The step of each request that has succeeded.
pub(crate) fn acknowledged_steps(trace: &Trace<AnyNode>) -> Vec<usize> {
    let operations = trace.history.operations.iter();
    operations.filter(|it| matches!(it.outcome, Outcome::Ok(_))).filter_map(|it| it.step).collect()
}

/// The small case at this index; `None` after the last one.
pub(crate) fn small_case(engine: &Engine, index: u64) -> Option<Case<AnyOp>> {
    let observe = |schedule: &Schedule<AnyOp>| observe(engine, schedule, None);
    let case = small_cases(engine)?
        .case(index, shows_points(engine).then_some(&observe as Observe<'_, AnyOp>))?;
    Some(prepare_small_case(engine, case, index))
}

/// Fits a small case to the runner, and gives some of them an idle time.
pub(crate) fn prepare_small_case(
    engine: &Engine,
    mut case: Case<AnyOp>,
    index: u64,
) -> Case<AnyOp> {
    case.schedule = engine.runner().adapt_to(case.schedule, &engine.subject.shape);
    // An idle minute of programs costs as much as many small cases.
    if !engine.policy().has_costly_programs || leaves_callers_waiting(&case.schedule) {
        engine.subject.choose_idle_time(&mut case.schedule, index);
    }
    case
}

const fn is_small(cases: &Enumeration<AnyOp>) -> bool {
    cases.first_level_len() - cases.design_len() <= SMALL_SYSTEM_MAX
}

/// The order of small and random cases in a search without a limit of cases. A guided search uses only its head.
fn unlimited_mix(engine: &Engine, cases: &Enumeration<AnyOp>) -> Mix {
    // Most bugs of elections and logs need several faults.
    let (head, in_a_row) = match measured_timeouts(engine).failover {
        _ if engine.capabilities().is_real_time => (4, 1),
        Some(_) => (24, 2),
        None => (48, 3),
    };
    let first_level = cases.first_level_len();
    let dense = if is_small(cases) { first_level } else { first_level.min(DENSE_CASES_MAX) };
    Mix {
        head: head.min(dense),
        dense,
        in_a_row,
        total: if cases.has_second_level() { u64::MAX } else { first_level },
    }
}

pub(crate) fn has_default_limit(engine: &Engine) -> bool {
    engine.settings.has_default_limit()
        && engine.settings.budget.shard.count() == 1
        && shows_points(engine)
}

/// The number of cases of all shards. Unless the user has chosen it, a small system finishes level 1, and a search that
/// watches programs has a [budget](schism_search::budget) of work instead.
pub(crate) fn case_limit(engine: &Engine) -> Option<u64> {
    if has_default_limit(engine) && search_watcher(&engine.subject).is_some() {
        return None;
    }
    let limit = engine.settings.effort.limit()?;
    let Some(cases) = small_cases(engine).filter(|_| has_default_limit(engine)) else {
        return Some(limit);
    };
    let needed = if is_small(cases) { unlimited_mix(engine, cases).dense_length() } else { 0 };
    Some(needed.max(limit))
}

/// The order of small and random cases. In a search that is too short for it, the first third is small cases, and the two kinds then take turns.
pub(crate) fn mix_of(engine: &Engine) -> Mix {
    let Some(cases) = small_cases(engine) else { return Mix::default() };
    let mix = unlimited_mix(engine, cases);
    let limit = engine.settings.effort.limit().unwrap_or(u64::MAX);
    match limit < mix.dense_length() * 2 && !has_default_limit(engine) {
        true => Mix { head: mix.head.min(limit.div_ceil(3)), in_a_row: 1, ..mix },
        false => mix,
    }
}

/// Adds the size of the space to the account of a search, or the reason why it has no small cases.
pub(crate) fn count_small_cases(
    engine: &Engine,
    found: &Discoveries<AnyOp>,
    account: &mut Account,
) {
    match small_cases(engine) {
        Some(cases) => {
            account.small_cases.add(&found.add_to(cases.totals()));
            if cases.has_drivers() {
                let text = "single faults for other random choices of the drivers".to_owned();
                account.leave_out(Topic::Fault, "random choices", text);
            }
        }
        None if can_have_small_cases(&engine.subject) => {
            let reason = match demands_large_cases(&engine.subject) {
                true => "which do not fit the chosen numbers of `operations` and `faults`",
                false => "since the time ended during their base runs",
            };
            account.leave_out(Topic::Fault, "small cases", format!("small cases, {reason}"));
        }
        None => {}
    }
}
