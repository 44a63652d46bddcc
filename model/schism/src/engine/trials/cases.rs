//! Generates the walks and the branches of a search for the engine's runner.

use super::Watch;
use super::small_cases::{mix_of, small_case, small_cases};
use super::timeouts::{declared_timeouts, measured_timeouts};
use crate::engine::execute::Engine;
use crate::engine::settings::Settings;
use crate::engine::subject::Subject;
use schism_core::fault::Hazard;
use schism_core::schedule::{Schedule, Timing};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::case::Case;
use schism_search::generate::endings::Ending;
use schism_search::generate::episodes::{AvailabilityChecks, Walk};
use schism_search::generate::plain::Plain;
use schism_search::generate::sticky_clients::pin_clients;
use schism_search::generate::swarm::narrow;
use schism_search::generate::timeouts::Timeouts;
use schism_search::generate::whole_system::Completion;
use schism_search::generate::{
    CaseSource, CaseStyle, RunOpen, Shape, Stage, generate_case, vary, widen_to_regions,
};
use schism_search::mutate;
use schism_search::places::Place;
use schism_search::scheduler::Slot;
use schism_search::set_ups::BLOCK;
use schism_simulator::BITS_AFTER_SET_UP;
use std::time::Duration;

/// The least time to settle for servers in virtual time. After a rare fault, they may wait for a timeout of a
/// minute that no trial has shown.
const PROGRAMS_SETTLE: Duration = Duration::from_secs(90);

/// From this case on, cheap walks are in [`Stage::Late`].
const LATE_FROM: u64 = 500;

/// Unless the search is guided, one in this many random cases is a plain one, once the openings are over.
const PLAIN_EVERY: u64 = 8;

/// The highest bits of a seed can name a small case, an opening, a late walk or a plain case. The lower bits are then the index of the
/// small case. The first opening has this tag, and the others have the following ones.
const SMALL: u64 = 0xf_fff0;
const FIRST_OPENING: u64 = 0xf_ffe0;
const LATE: u64 = 0xf_ffdf;
const FORMATION: u64 = 0xf_ffde;
const PLAIN: u64 = 0xf_ffdd;
const TAG_SHIFT: u32 = 44;

const fn with_tag(seed: Seed, tag: u64) -> Seed {
    Seed(seed.0 & ((1 << TAG_SHIFT) - 1) | tag << TAG_SHIFT)
}

/// Generates the case with this number, for a search without branches.
pub(crate) fn case_with_number(engine: &Engine, base: Seed, number: u64) -> Schedule<AnyOp> {
    let slot = mix_of(engine).slot(0, number);
    let mut case = case_in_slot(engine, base, slot).schedule;
    slot.turn().into_iter().for_each(|turn| take_turns(&engine.subject, &mut case, turn));
    case
}

/// Generates a small case or a walk, which depend on no other case.
pub(crate) fn case_in_slot(engine: &Engine, base: Seed, slot: Slot) -> Case<AnyOp> {
    case_of_seed(engine, seed_of_slot(engine, base, slot))
}

/// The seed from which the case in a slot is generated.
pub(crate) fn seed_of_slot(engine: &Engine, base: Seed, slot: Slot) -> Seed {
    match slot {
        Slot::Small { index, .. } if small_case(engine, index).is_some() => {
            with_tag(Seed(index), SMALL)
        }
        Slot::Small { index, turn, .. } => with_set_up_of(
            &engine.subject,
            set_up_seed(&engine.subject, base, turn),
            spare_seed(base, index),
        ),
        _ => case_seed(engine, base, slot.turn().unwrap_or(0)),
    }
}

/// The seed of a walk that takes the place of a small case after the last one.
fn spare_seed(base: Seed, index: u64) -> Seed {
    base.fork_by_hash(("spare", index))
}

/// Chooses test commands and the idle time by the turn of a random case, so that a short search has each of them.
pub(crate) fn take_turns(subject: &Subject<AnyNode>, case: &mut Schedule<AnyOp>, number: u64) {
    if case.begins_unformed() {
        return;
    }
    if let Some(watcher) = subject.active_runner().watcher().filter(|_| subject.scenario.is_none())
    {
        watcher.traits().parts.take_turns(case, number);
    }
    if fits_cases(subject) {
        subject.choose_idle_time(case, number);
    }
}

/// The seed from which the random case with this turn is generated.
fn case_seed(engine: &Engine, base: Seed, turn: u64) -> Seed {
    let set_up = set_up_seed(&engine.subject, base, turn);
    let seed = with_set_up_of(&engine.subject, set_up, base.fork(turn));
    match engine.capabilities().case_style {
        _ if !fits_cases(&engine.subject) => seed,
        _ if turn % PLAIN_EVERY == PLAIN_EVERY - 1
            && engine.subject.shape.long
            && !engine.capabilities().is_real_time =>
        {
            with_tag(seed, PLAIN)
        }
        CaseStyle::Varied if turn >= LATE_FROM => with_tag(seed, LATE),
        CaseStyle::Varied => seed,
        _ => match Stage::of_walk(turn, &engine.subject.shape.claim) {
            Stage::Opening(turn) => with_tag(seed, FIRST_OPENING + turn),
            Stage::Formation => with_tag(seed, FORMATION),
            Stage::Early | Stage::Late | Stage::Plain => seed,
        },
    }
}

/// Generates the schedule for this seed. If the check has a scenario, it is a variation of
/// that.
pub(crate) fn generate_schedule(engine: &Engine, seed: Seed) -> Schedule<AnyOp> {
    case_of_seed(engine, seed).schedule
}

pub(crate) fn case_of_seed(engine: &Engine, seed: Seed) -> Case<AnyOp> {
    let index = (seed.0 >> TAG_SHIFT == SMALL).then(|| with_tag(seed, 0).0);
    if let Some(case) = index.and_then(|index| small_case(engine, index)) {
        return case;
    }
    let mut case = generate_freely(engine, seed);
    case = finish_case(engine, case, None, seed);
    if engine.policy().has_hidden_timeouts
        && fits_cases(&engine.subject)
        && !engine.subject.has_chosen_settle()
    {
        case.schedule.timing.settle = case.schedule.timing.settle.max(PROGRAMS_SETTLE);
    }
    case.schedule.seed = with_set_up_of(&engine.subject, seed, case.schedule.seed);
    case
}

/// The choices of a guided search from which one of its random cases follows.
pub(crate) struct RandomCase {
    pub seed: Seed,
    /// The numbers of earlier cases that are not small, of the walks and plain cases among them, and of the walks.
    pub turn: u64,
    pub nth: u64,
    pub walks: u64,
    /// The node that seems to lead.
    pub hub: Option<NodeId>,
    /// It lacks the faults that the case avoids.
    pub shape: Shape,
}

/// The cluster of a case that the search watches, as a schedule without steps. `base` is the seed of the search.
pub(crate) fn header_of(
    engine: &Engine,
    watch: &Watch,
    base: Seed,
    random: &RandomCase,
) -> Schedule<AnyOp> {
    let nth = random.nth;
    // The small cases have the set-up of the first block, so a short search gains more from that of the second.
    let is_swapped = small_cases(engine).is_some() && nth < 2 * BLOCK;
    let turn = if is_swapped { (nth + BLOCK) % (2 * BLOCK) } else { nth };
    let (nodes, settings) = watch.set_ups.of_case(turn, batch_seed(base, nth));
    let seed = Seed(random.seed.draws().below(1 << 16));
    let mut header = Schedule {
        seed: with_set_up_of(&engine.subject, set_up_seed(&engine.subject, base, nth), seed),
        claim: engine.subject.shape.claim.clone(),
        header: engine.subject.shape.header.clone(),
        timing: timing_of_walks(engine),
        ..Schedule::new(nodes)
    };
    header.header.settings = settings;
    header
}

/// Generates a walk that the search watches.
pub(crate) fn watched_walk(
    engine: &Engine,
    watch: &Watch,
    base: Seed,
    random: &RandomCase,
) -> Case<AnyOp> {
    let (header, seed) = (header_of(engine, watch, base, random), random.seed.fork(1));
    let shape = Shape { nodes: header.nodes, ..random.shape.clone() };
    let stage = Stage::of_walk(random.walks, &shape.claim);
    // Short searches with different seeds must not all have the same main features.
    let turn = random.walks + base.draws().below(1 << 16);
    let narrowed = narrow(&shape, turn, &mut seed.fork_by_hash("swarm").draws());
    let (narrowed, main) = narrowed.filter(|_| stage == Stage::Early).unzip();
    let shape = &narrowed.unwrap_or(shape);
    let mut case = with_case_source(&engine.subject, |source| {
        let walk = Walk::new(source, shape, &watch.scales, (seed, random.turn));
        let mut walk = walk.with_main_feature(main).in_stage(stage);
        walk.walk_from_start(&header, random.hub.filter(|hub| hub.0 <= shape.nodes));
        walk.into_case(header)
    });
    widen_to_regions(&mut case.schedule, seed);
    finish_case(engine, case, None, seed)
}

/// Generates a plain case that the search watches.
pub(crate) fn watched_plain_case(
    engine: &Engine,
    watch: &Watch,
    base: Seed,
    random: &RandomCase,
) -> Case<AnyOp> {
    let (header, seed) = (header_of(engine, watch, base, random), random.seed.fork(1));
    let shape = &Shape { nodes: header.nodes, ..random.shape.clone() };
    let parts = watch.watcher.traits().parts;
    let mut case = with_case_source(&engine.subject, |source| {
        Plain::new((source, shape, &watch.scales), Some(&parts), seed).into_case(header)
    });
    widen_to_regions(&mut case.schedule, seed);
    finish_case(engine, case, None, seed)
}

/// See [`mutate::branch`].
pub(crate) fn generate_branch(
    engine: &Engine,
    watch: &Watch,
    random: &RandomCase,
    place: (&Place<AnyOp>, u64),
    is_short: bool,
) -> Case<AnyOp> {
    continue_at(engine, watch, (random, place.0), |walk, shape| {
        mutate::branch(walk, shape, place, is_short)
    })
}

/// See [`mutate::with_ending`].
pub(crate) fn generate_ending(
    engine: &Engine,
    watch: &Watch,
    random: &RandomCase,
    (place, ending): (&Place<AnyOp>, Ending),
) -> Case<AnyOp> {
    continue_at(engine, watch, (random, place), |walk, _| mutate::with_ending(walk, place, ending))
}

/// Lets `write` continue the case of a place with a new walk, and completes the result.
fn continue_at(
    engine: &Engine,
    watch: &Watch,
    (random, place): (&RandomCase, &Place<AnyOp>),
    write: impl FnOnce(Walk<'_, AnyOp>, &Shape) -> Case<AnyOp>,
) -> Case<AnyOp> {
    let parent = &place.case.schedule;
    let shape = &Shape { nodes: parent.nodes, ..random.shape.clone() };
    let case = with_case_source(&engine.subject, |source| {
        write(Walk::new(source, shape, &watch.scales, (random.seed, random.turn)), shape)
    });
    finish_case(engine, case, Some(parent), random.seed)
}

/// Completes a case, and adds the steps that check the claim of availability.
fn finish_case(
    engine: &Engine,
    mut case: Case<AnyOp>,
    earlier: Option<&Schedule<AnyOp>>,
    seed: Seed,
) -> Case<AnyOp> {
    if let Some(schedule) = case.schedule.fit_to_formation() {
        return Case { schedule, ..case };
    }
    case.schedule = complete_case(engine, case.schedule, earlier, seed);
    if let Some(claim) = engine
        .subject
        .promises
        .availability
        .as_ref()
        .filter(|_| checks_availability(&engine.subject))
    {
        let shape = &engine.subject.shape;
        let checks = AvailabilityChecks {
            claim,
            shape,
            main_role: with_case_source(&engine.subject, |source| source.main_role(shape)),
            failover: measured_timeouts(engine).failover,
            draws: seed.fork_by_hash("ending").draws(),
        };
        checks.add_to(&mut case, earlier);
    }
    if engine.subject.promises.has_sticky_clients && engine.subject.scenario.is_none() {
        pin_clients(&engine.subject.shape, &mut case.schedule);
    }
    case
}

/// Whether the cases can have the step `available`.
pub(crate) fn checks_availability(subject: &Subject<AnyNode>) -> bool {
    fits_cases(subject) && !subject.capabilities().is_real_time
}

/// All walks have the same times in their headers, so that they can share a snapshot.
pub(crate) fn timing_of_walks(engine: &Engine) -> Timing {
    let mut timing = engine.subject.shape.timing;
    if !engine.subject.has_chosen_settle() {
        // A node that backs off may try again only after as much time as a fault has lasted.
        let longest = measured_timeouts(engine).longest().unwrap_or_default();
        let needed =
            Duration::from_secs((measured_timeouts(engine).settle() + longest * 8).as_secs());
        timing.settle = timing.settle.max(PROGRAMS_SETTLE).max(needed);
    }
    timing
}

/// The time to settle for a case that is no longer than its timeouts.
pub(crate) fn settle_of_cases(engine: &Engine) -> Duration {
    let settle = engine.subject.shape.timing.settle;
    match (
        engine.subject.has_chosen_settle() || !fits_cases(&engine.subject),
        engine.policy().has_hidden_timeouts,
    ) {
        (true, _) => settle,
        (false, true) => timing_of_walks(engine).settle,
        (false, false) => {
            settle.max(Duration::from_secs(measured_timeouts(engine).settle().as_secs()))
        }
    }
}

/// Adds the test commands and the upgrades of a target file to a case. If it continues an `earlier` one, the
/// steps that they share stay as they are.
pub(crate) fn complete_case(
    engine: &Engine,
    schedule: Schedule<AnyOp>,
    earlier: Option<&Schedule<AnyOp>>,
    seed: Seed,
) -> Schedule<AnyOp> {
    let watcher = engine.runner().watcher().filter(|_| engine.subject.scenario.is_none());
    let Some(watcher) = watcher else { return schedule };
    let completion = Completion {
        parts: watcher.traits().parts,
        is_read: engine.subject.operations.is_read,
        failover: &|| measured_timeouts(engine).failover,
        draws: seed.fork_by_hash("whole system").draws(),
    };
    completion.complete(schedule, earlier)
}

fn generate_freely(engine: &Engine, seed: Seed) -> Case<AnyOp> {
    if let Some(origin) = &engine.subject.scenario {
        return Case::new(vary(origin, &engine.subject.shape, seed), "variation");
    }
    if !fits_cases(&engine.subject) {
        return generate_walk(
            &engine.subject,
            &engine.settings,
            seed,
            &declared_timeouts(&engine.subject),
        );
    }
    let timeouts = measured_timeouts(engine);
    let mut case = generate_walk(&engine.subject, &engine.settings, seed, timeouts);
    timeouts.await_elections(&mut case.schedule);
    if !engine.subject.has_chosen_settle() {
        let missing = timeouts.settle().saturating_sub(engine.subject.shape.timing.settle);
        case.schedule.timing.settle += Duration::from_secs(missing.as_secs());
    }
    case
}

/// Whether the cases of a search depend on the timeouts of the nodes, and begin with the small ones.
/// Measurements that are compared need the same cases for each system.
pub(crate) fn fits_cases(subject: &Subject<AnyNode>) -> bool {
    subject.scenario.is_none()
        && !subject.recorded.records_measures
        && !matches!(subject.capabilities().case_style, CaseStyle::SteadyLoad(_))
}

pub(crate) fn with_case_source<T>(
    subject: &Subject<AnyNode>,
    use_it: impl FnOnce(&CaseSource<'_, AnyOp>) -> T,
) -> T {
    let operations = &subject.operations;
    let runner = subject.active_runner();
    let capabilities = subject.capabilities();
    let run_open: RunOpen<'_, AnyOp> =
        &|header, direct| subject.simulation().run_open(header, subject.options, direct);
    let can_watch = capabilities.controls_events
        && capabilities.repeats
        && (!subject.policy().is_external || elects_known_leaders(subject))
        && fits_cases(subject);
    use_it(&CaseSource {
        operations,
        generate: &|draws, unique| {
            let own = runner.generate_operation(draws, unique);
            own.unwrap_or_else(|| (operations.generate)(draws, unique))
        },
        style: capabilities.case_style,
        can_apply: capabilities.can_apply,
        repeats: capabilities.repeats,
        has_files: capabilities.has_files,
        has_kernel: subject.policy().has_kernel,
        is_real_time: capabilities.is_real_time,
        is_measured: subject.recorded.records_measures,
        run_open: can_watch.then_some(run_open),
    })
}

/// Whether runs show which node leads, and another one follows it by an election.
fn elects_known_leaders(subject: &Subject<AnyNode>) -> bool {
    matches!(subject.capabilities().case_style, CaseStyle::Focused(focus) if focus.holds_elections)
        && subject.shape.roles.contains(&"leader")
}

fn generate_walk(
    subject: &Subject<AnyNode>,
    settings: &Settings,
    seed: Seed,
    timeouts: &Timeouts,
) -> Case<AnyOp> {
    let shape = &subject.shape;
    let startup = settings.warm_up.max(timeouts.startup);
    let known = Timeouts { startup, ..timeouts.clone() };
    let stage = match seed.0 >> TAG_SHIFT {
        LATE => Stage::Late,
        FORMATION => Stage::Formation,
        PLAIN => Stage::Plain,
        tag @ FIRST_OPENING..SMALL => Stage::Opening(tag - FIRST_OPENING),
        _ => Stage::Early,
    };
    let mut case =
        with_case_source(subject, |source| generate_case(source, shape, &known, (seed, stage)));
    if timeouts.are_long() {
        // A node that backs off may try again only after as much time as a fault has lasted.
        let end = case.schedule.steps.iter().filter_map(|step| step.when.absolute_time()).max();
        let length = end.unwrap_or_default().since(Time::ZERO);
        case.schedule.timing.settle += Duration::from_secs(length.as_secs());
    }
    Case { schedule: subject.active_runner().adapt_to(case.schedule, shape), ..case }
}

/// Number of cases in a row whose programs are set up alike, so that they can continue from one snapshot.
pub(crate) const CASES_PER_SET_UP: u64 = 32;

/// The bits of a generated schedule's seed that decide its set-up.
const SET_UP_BITS: u64 = 0xffff & !BITS_AFTER_SET_UP;

/// The seed of the batch of a case.
pub(crate) fn batch_seed(base: Seed, case: u64) -> Seed {
    base.fork(u64::MAX).fork(case / CASES_PER_SET_UP)
}

/// The seed that decides the setup of a case. The first batch of a target file continues from that of the trials.
pub(crate) fn set_up_seed(subject: &Subject<AnyNode>, base: Seed, case: u64) -> Seed {
    let follows_trials = case < CASES_PER_SET_UP && subject.policy().has_costly_programs;
    if follows_trials { Seed(0) } else { batch_seed(base, case) }
}

/// Gives a seed the set-up of another one, if the nodes are programs in virtual time.
pub(crate) fn with_set_up_of(subject: &Subject<AnyNode>, other: Seed, seed: Seed) -> Seed {
    if subject.policy().shares_set_ups {
        Seed(seed.0 & !SET_UP_BITS | other.0 & SET_UP_BITS)
    } else {
        seed
    }
}

/// The seed of the startup that a case shares with others. `None` unless several programs could race in it, and no
/// step starts them anew.
pub(crate) fn shared_startup(subject: &Subject<AnyNode>, case: &Schedule<AnyOp>) -> Option<u64> {
    let can_race = case.nodes > 1 && !case.claim.has_hazard(Hazard::StartupFaults);
    (subject.policy().shares_set_ups && can_race).then_some(case.seed.0 & SET_UP_BITS)
}
