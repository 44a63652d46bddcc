//! Creates variations of a [`Schedule`] that somebody wrote: the same faults at other nodes, a
//! little later, with another seed, and in some variations with noise or further faults.
//!
//! An expectation is a promise under certain faults. A variation without noise or further faults
//! keeps all expectations. The others keep only those that hold under any fault
//! ([`ExpectedCondition::is_safety`]).
//!
//! [`ExpectedCondition::is_safety`]: schism_core::expectation::ExpectedCondition::is_safety

use super::episodes::usable_kinds;
use super::faults::{FaultPlanner, shuffled_nodes};
use super::{Shape, random_noise};
use schism_core::expectation::Load;
use schism_core::fault::{Fault, FaultKind, Nemesis, Target};
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::NodeId;
use schism_history::seed::{Draws, Seed};
use schism_history::time::{Time, micros};
use std::time::Duration;

/// How much the time between two steps grows at most, in thousandths.
const STRETCH_MAX: u64 = 300;

/// Maximum number of faults that are added.
const ADDED_FAULTS_MAX: u64 = 3;

/// Returns the variation of a schedule for this seed. The claim in `shape` says which noise and
/// faults may be added.
#[must_use]
pub fn vary<Op: Clone>(origin: &Schedule<Op>, shape: &Shape, seed: Seed) -> Schedule<Op> {
    let mut draws = seed.draws();
    let mut schedule = origin.clone();
    schedule.seed = Seed(draws.below(1 << 16));
    if draws.chance(1, 2) {
        permute_nodes(&mut schedule, &mut draws);
    }
    if draws.chance(2, 3) {
        stretch_times(&mut schedule, &mut draws);
    }
    match draws.weighted(&[2, 1, 1]) {
        0 => return schedule,
        1 => {
            schedule.noise = random_noise(&mut draws);
            let kinds = FaultKind::NOISE.into_iter().filter(|kind| shape.claim.includes(*kind));
            schedule.claim = kinds.fold(schedule.claim.clone(), Nemesis::with);
        }
        _ => add_faults(&mut schedule, shape, &mut draws),
    }
    let keep: Vec<bool> = schedule.steps.iter().map(|step| is_kept(&step.action)).collect();
    schedule.filter_steps(&keep)
}

/// Whether a step is kept if there is noise or a further fault.
fn is_kept<Op>(action: &Action<Op>) -> bool {
    match action {
        Action::Expect(expect) => expect.condition.is_safety(),
        _ => true,
    }
}

/// Exchanges the nodes at random. A node of a target file keeps its role.
pub(crate) fn permute_nodes<Op>(schedule: &mut Schedule<Op>, draws: &mut Draws) {
    let role = |index: usize| schedule.claim.named_nodes.get(index).map(|node| &node.role);
    let mut unused = shuffled_nodes(schedule.nodes, draws);
    let mut new_nodes = Vec::with_capacity(unused.len());
    while let Some(next) = unused.iter().position(|it| role(it.index()) == role(new_nodes.len())) {
        new_nodes.push(unused.remove(next));
    }
    let exchange = |node: &mut NodeId| {
        if let Some(new) = node.0.checked_sub(1).and_then(|index| new_nodes.get(index as usize)) {
            *node = *new;
        }
    };
    for Step { when, action } in &mut schedule.steps {
        if let When::On(Anchor::Elected(Some(node)) | Anchor::Down(node), _) = when {
            exchange(node);
        }
        for target in action.targets_mut() {
            if let Target::Node(node) = target {
                exchange(node);
            }
        }
    }
}

/// Moves steps apart: the time between two steps grows and never shrinks. So an expectation still
/// comes at least as long after the step that it refers to, and a step that lasts still covers the
/// same other steps.
fn stretch_times<Op>(schedule: &mut Schedule<Op>, draws: &mut Draws) {
    let mut times: Vec<Time> =
        schedule.steps.iter().filter_map(|step| step.when.absolute_time()).collect();
    times.sort_unstable();
    times.dedup();
    let mut moved: Vec<(Time, Time)> = Vec::with_capacity(times.len());
    for time in times {
        let (before, now) = moved.last().copied().unwrap_or_default();
        let gap = time.0 - before.0;
        let more = gap / 1_000 * draws.below(STRETCH_MAX);
        moved.push((time, Time(now.0 + gap + more)));
    }
    let map = |time: Time| {
        let place = moved.partition_point(|(from, _)| *from <= time);
        let (from, to) = place.checked_sub(1).map_or_else(Default::default, |at| moved[at]);
        to + time.since(from)
    };
    for step in &mut schedule.steps {
        let from = step.when.absolute_time();
        if let (Some(from), Some(lasts)) = (from, duration_mut(&mut step.action)) {
            *lasts = map(from + *lasts).since(map(from));
        }
        match (&mut step.when, from) {
            (When::At(time), _) => *time = map(*time),
            (When::After(delay) | When::On(_, delay), _) => {
                let more = micros(*delay) / 1_000 * draws.below(STRETCH_MAX);
                *delay += Duration::from_micros(more);
            }
        }
    }
}

/// How long a step lasts, if it does and other steps may be timed by it.
pub(crate) fn duration_mut<Op>(action: &mut Action<Op>) -> Option<&mut Duration> {
    match action {
        Action::Load(Load { lasts, .. })
        | Action::Fault(
            Fault::Flap { lasts, .. }
            | Fault::Link { lasts, .. }
            | Fault::Disturb { lasts: Some(lasts), .. },
        ) => Some(lasts),
        _ => None,
    }
}

/// Adds faults that the target survives. None of them cuts links, because the step that ends such a
/// cut would also end those of the original schedule.
fn add_faults<Op>(schedule: &mut Schedule<Op>, shape: &Shape, draws: &mut Draws) {
    let claim = schedule.claim.kinds().fold(shape.claim.clone(), Nemesis::with);
    let added_claim = shape.claim.clone().without(FaultKind::Partitions);
    let shape = Shape { nodes: schedule.nodes, claim: added_claim, ..shape.clone() };
    let until = schedule.steps.iter().filter_map(|step| step.when.absolute_time()).max();
    let kinds = usable_kinds(&shape);
    let mut fault_draws = Seed(draws.bits()).draws();
    let mut planner = FaultPlanner::new(&shape, &mut fault_draws);
    for _ in 0..draws.between(1, ADDED_FAULTS_MAX) {
        let Some(&kind) = draws.pick(&kinds) else { break };
        let begins = Time::millis(draws.between(0, until.unwrap_or_default().0 / 1_000));
        let ((fault, ends), lasts) = (planner.single_fault(kind), planner.random_duration(1));
        let step = |at, fault| Step { when: When::At(at), action: Action::Fault(fault) };
        schedule.steps.push(step(begins, fault));
        schedule.steps.extend(ends.into_iter().map(|end| step(begins + lasts, end)));
    }
    schedule.claim = claim;
}

#[cfg(test)]
mod tests;
