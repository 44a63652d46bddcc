//! Measures the timeouts of a system in virtual time, so that generated faults can outlast them.
//!
//! The timers of a node say little: some nodes count ticks, a process has a single timer for all of its
//! threads, and many timers never expire. So a trial takes nodes away for a long time, and notes when each
//! node first does or shows something of a new kind. A run without the fault tells which of these things
//! would have happened anyway.

use super::cases::{fits_cases, with_case_source};
use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::run_trials;
use crate::engine::subject::cache::CacheEntry;
use crate::engine::subject::capabilities::FaultSupport;
use crate::engine::subject::{RunVerdict, Subject};
use schism_core::campaign::is_cancelled;
use schism_core::fault::{Fault, FaultKind, Nemesis, Target};
use schism_core::schedule::{Action, Schedule, Step, Timing, When};
use schism_history::error::Error;
use schism_history::id::{ClientId, NodeId};
use schism_history::internal::text::DurationText;
use schism_history::seed::Seed;
use schism_history::time::{Time, micros};
use schism_recording::observation::observe;
use schism_recording::trace::{EventKind, Trace};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::generate::simple_faults::outage;
use schism_search::generate::timeouts::Timeouts;
use schism_search::generate::{CaseSource, CaseStyle};
use schism_simulator::Recording;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// How long the fault of the trial lasts. Real systems have timeouts of up to a minute.
const TRIAL_TIME: Duration = Duration::from_secs(75);
/// The trial of a busy system ends earlier, after this number of events.
const TRIAL_EVENTS: u64 = 20_000;
/// The time before the first write of the trial, and again before its fault.
const PRELUDE: Duration = Duration::from_millis(700);
/// Maximum number of nodes that are cut off from each other, and that get requests.
const NODES_MAX: u32 = 5;
/// The views of larger clusters are not compared, because they can be large.
const VIEWED_NODES_MAX: u32 = 16;

/// The time at which each node first showed each kind of event.
type FirstSightings = BTreeMap<(NodeId, u64), Time>;

/// The timeouts that the cases follow. The first call measures them.
pub(crate) fn measured_timeouts(engine: &Engine) -> &Timeouts {
    engine
        .timeouts
        .get_or_init(|| with_case_source(&engine.subject, |source| find_timeouts(engine, source)))
}

/// Measures the timeouts before the first case, with a time limit of its own.
pub(crate) fn measure_timeouts(engine: &Engine) -> Result<(), Error> {
    if engine.timeouts.get().is_some() || !fits_cases(&engine.subject) {
        return Ok(());
    }
    let result = run_trials(engine, |engine| _ = measured_timeouts(engine));
    let context = "in the run that measures the timeouts (setting the longest timeout skips it)";
    result.map(|_| ()).map_err(|error| error.with_context(context))
}

/// The time for a failover that the runner or the shape leads one to expect.
pub(crate) fn declared_timeouts(subject: &Subject<AnyNode>) -> Timeouts {
    let shape = &subject.shape;
    let failover = with_case_source(subject, |source| match source.style {
        CaseStyle::Focused(focus) => focus.holds_elections.then_some(focus.longest_pause),
        _ => source.main_role(shape).map(|_| shape.timing.linger),
    });
    Timeouts { failover, ..Timeouts::default() }
}

fn find_timeouts(engine: &Engine, source: &CaseSource<'_, AnyOp>) -> Timeouts {
    let shape = &engine.subject.shape;
    let declared = declared_timeouts(&engine.subject);
    let mut timeouts = match engine.subject.promises.longest_timeout {
        Some(longest) => {
            let given = Timeouts::from_reactions(source.style, shape, Some(longest), vec![]);
            Timeouts { failover: declared.failover.map(|_| longest), ..given }
        }
        None if source.is_real_time => declared,
        // The trial calls `Node::view`, which a check without properties of views need not implement.
        None => catch_unwind(AssertUnwindSafe(|| run_trial(engine, source)))
            .map_err(schism_base::invariant::pass_on)
            .unwrap_or_default(),
    };
    let delay = engine.subject.baseline.replication_delay;
    if engine.subject.promises.longest_timeout.is_none()
        && delay > Timeouts::covered(source.style, shape)
    {
        let text = format!("a write reaches all replicas within {}", DurationText(micros(delay)));
        engine.subject.print_phase(&engine.settings, "lag", &text);
        timeouts.add_long(delay);
    }
    let needs_warm_up = engine.settings.warm_up.is_zero();
    let startup = if needs_warm_up { engine.subject.baseline.startup } else { Duration::ZERO };
    Timeouts { startup, ..timeouts }
}

fn run_trial(engine: &Engine, source: &CaseSource<'_, AnyOp>) -> Timeouts {
    let shape = &engine.subject.shape;
    let Some(fault) = trial_fault(&engine.subject, source) else { return Timeouts::default() };
    let began =
        Time::ZERO + engine.subject.baseline.startup.max(engine.settings.warm_up) + PRELUDE * 2;
    let schedule = trial_schedule(&engine.subject, source, began, Some(fault), TRIAL_TIME);
    let key = (engine.subject.baseline.quiet_digest.0, schedule.to_string());
    let cache = CacheEntry::new(&engine.subject, &engine.settings, "timeouts", key);
    let times = cache.read().unwrap_or_else(|| {
        let text = "a run with a long fault, and one without";
        engine.subject.print_phase(&engine.settings, "timeouts", text);
        let trace = run_recorded(&engine.subject, &schedule);
        let failing = failing_part(&engine.subject, &schedule, &trace, began);
        let times = measure_reactions(&engine.subject, source, &trace, began);
        if let Some(schedule) = failing {
            engine.kept_runs().failed_trials.push(schedule);
        } else if !is_cancelled() {
            cache.write(&times);
        }
        times
    });
    let mut times = times.into_iter().map(Duration::from_millis);
    let failover = times.next().filter(|time| !time.is_zero());
    Timeouts::from_reactions(source.style, shape, failover, times.collect())
}

/// The schedule of the trial up to its failure, if it has one within the claim.
fn failing_part(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
    began: Time,
) -> Option<Schedule<AnyOp>> {
    let shape = &subject.shape;
    let RunVerdict::Broken(found) = subject.judge(&observe(trace, schedule.nodes), false) else {
        return None;
    };
    let linger =
        shape.timing.linger + Duration::from_millis(found.at.since(began).as_millis() as u64);
    let timing = Timing { linger, ..shape.timing };
    // A fault that is not claimed then has no effect.
    Some(Schedule { claim: shape.claim.clone(), timing, ..schedule.clone() })
}

/// The milliseconds from the fault until a failover, or 0 without one, and then until each other reaction.
fn measure_reactions(
    subject: &Subject<AnyNode>,
    source: &CaseSource<'_, AnyOp>,
    trace: &Trace<AnyNode>,
    began: Time,
) -> Vec<u64> {
    let covered = began + Timeouts::covered(source.style, &subject.shape);
    let mut reactions = first_sightings(trace);
    reactions.retain(|_, time| *time > covered);
    if let Some(last) = reactions.values().max() {
        // Periodic work may come somewhat later in the other run.
        let lasts = (last.since(began) * 3 / 2).min(TRIAL_TIME);
        let quiet = first_sightings(&run_recorded(
            subject,
            &trial_schedule(subject, source, began, None, lasts),
        ));
        let late = quiet.into_iter().filter(|(_, time)| *time > covered);
        let routine: BTreeSet<u64> = late.map(|((_, kind), _)| kind).collect();
        reactions.retain(|(_, kind), _| !routine.contains(kind));
    }
    let after_fault = |time: Time| micros(time.since(began)).div_ceil(1_000);
    let failover = first_failover(trace, began).map_or(0, after_fault);
    std::iter::once(failover).chain(reactions.into_values().map(after_fault)).collect()
}

/// The fault of the trial; `None` if no case has faults, or if no node could notice one.
fn trial_fault(subject: &Subject<AnyNode>, source: &CaseSource<'_, AnyOp>) -> Option<Fault> {
    use FaultKind::{Crashes, Partitions, Pauses, PowerLoss};
    let shape = &subject.shape;
    if shape.nodes < 2 || shape.claim.kinds().next().is_none() {
        return None;
    }
    let mut kinds = [Partitions, Pauses, PowerLoss, Crashes].into_iter();
    let kind = kinds.find(|kind| shape.claim.includes(*kind)).unwrap_or(Partitions);
    if matches!(subject.capabilities().fault(kind), FaultSupport::Impossible(_)) {
        return None;
    }
    Some(match source.main_role(shape).filter(|role| shape.roles.contains(role)) {
        Some(role) => outage(kind, Target::Role(role.to_owned())),
        None if kind == Partitions => {
            let alone = (1..shape.nodes.min(NODES_MAX)).map(|node| vec![NodeId(node).into()]);
            Fault::Partition { groups: alone.collect() }
        }
        None => outage(kind, NodeId(1).into()),
    })
}

/// A schedule with requests shortly before `began` and right after it.
fn trial_schedule(
    subject: &Subject<AnyNode>,
    source: &CaseSource<'_, AnyOp>,
    began: Time,
    fault: Option<Fault>,
    lasts: Duration,
) -> Schedule<AnyOp> {
    let shape = &subject.shape;
    let mut draws = Seed(0).draws();
    let mut steps = Vec::new();
    let mut add_requests = |steps: &mut Vec<Step<AnyOp>>, time| {
        for node in (1..=shape.nodes.min(NODES_MAX)).map(NodeId) {
            let op = (source.generate)(&mut draws, steps.len() as u64 + 1);
            let client = ClientId(node.0 % shape.clients.max(1));
            // The step names the node that gets the request.
            let named = &shape.claim.named_nodes;
            let mut others = (0..named.len()).map(|offset| (node.index() + offset) % named.len());
            let to = others.find(|it| named[*it].serves_clients).map_or(node, NodeId::from_index);
            let action = Action::Request { client, to: to.into(), op };
            steps.push(Step { when: When::At(time), action });
        }
    };
    add_requests(&mut steps, Time::ZERO + began.since(Time::ZERO + PRELUDE));
    let mut claim = shape.claim.without_faults();
    if let Some(fault) = fault {
        claim = fault.kind().into_iter().fold(claim, Nemesis::with);
        steps.push(Step { when: When::At(began), action: Action::Fault(fault) });
    }
    add_requests(&mut steps, began);
    let timing = Timing { linger: lasts, settle: Duration::from_millis(1), ..shape.timing };
    Schedule { claim, timing, steps, ..Schedule::new(shape.nodes) }
}

fn run_recorded(subject: &Subject<AnyNode>, schedule: &Schedule<AnyOp>) -> Trace<AnyNode> {
    let mut subject = subject.clone();
    subject.events_max = Some(TRIAL_EVENTS);
    let views = schedule.nodes <= VIEWED_NODES_MAX;
    subject.run(schedule, Recording { events: true, views, ..Recording::default() })
}

/// When the quiesce phase began, or else when the run ended.
fn end_of_faults(trace: &Trace<AnyNode>) -> Time {
    let quiesce = trace.events.iter().rfind(|event| matches!(event.kind, EventKind::Quiesce));
    quiesce.map_or(trace.ended.time, |event| event.at.time)
}

/// When a node first became the leader after `began`, other than the node that the fault hit.
fn first_failover(trace: &Trace<AnyNode>, began: Time) -> Option<Time> {
    let end = end_of_faults(trace);
    let mut elections = trace.events.iter().filter_map(|event| match event.kind {
        EventKind::Role(role) if role.leads() => Some((event.at.time, event.node)),
        _ => None,
    });
    let mut leader = None;
    elections.find_map(|(time, node)| {
        if time <= began {
            leader = node;
        }
        (node != leader && time < end).then_some(time)
    })
}

fn first_sightings(trace: &Trace<AnyNode>) -> FirstSightings {
    /// The later words of a message or a log line are mostly data.
    const FIRST_WORDS: usize = 8;
    let end = end_of_faults(trace);
    let mut sightings = FirstSightings::new();
    // Most texts repeat, and are not split into words again.
    let mut known = BTreeSet::new();
    let mut add = |node: NodeId, time: Time, label: &str, text: &str, words: usize| {
        if time < end && known.insert(Seed(node.0.into()).fork_by_hash((label, text))) {
            for kind in kinds_of(label, text).take(words) {
                sightings.entry((node, kind)).or_insert(time);
            }
        }
    };
    for event in &trace.events {
        let Some(node) = event.node else { continue };
        let fact;
        let (label, text): (&str, &str) = match &event.kind {
            EventKind::Sent { text, .. } => ("sent", text.split(['"', '\\']).next().unwrap_or("")),
            EventKind::Timer(text) => ("timer", text),
            EventKind::Log { text, .. } => ("log", text),
            EventKind::Role(role) => ("role", role.name),
            EventKind::Wrote(file, _) => ("wrote", file),
            EventKind::Down(cause) => ("down", cause),
            EventKind::Answer { .. } => ("answer", ""),
            EventKind::Fact(reported) => {
                fact = format!("{reported:?}");
                ("fact", &fact)
            }
            _ => continue,
        };
        add(node, event.at.time, label, text, FIRST_WORDS);
    }
    for record in &trace.views {
        add(record.node, record.at.time, "view", &format!("{:?}", record.view), usize::MAX);
    }
    sightings
}

/// Digests of the label, and of each word with the one before it. Words with digits are left out, because
/// they are counters, times and ids.
fn kinds_of<'a>(label: &'a str, text: &'a str) -> impl Iterator<Item = u64> + 'a {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty() && word.chars().all(char::is_alphabetic));
    let pairs = std::iter::once("")
        .chain(words)
        .scan("", |before, word| Some((std::mem::replace(before, word), word)));
    pairs.map(move |pair| Seed(0).fork_by_hash((label, pair)).0)
}
