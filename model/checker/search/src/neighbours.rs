//! Generates the neighbours of a schedule: the same story with other seeds, times and nodes.
//!
//! A bug that was fixed for one timing alone comes back when a step moves a little. A bug that was not fixed at all can
//! hide because another node leads now. So three in four neighbours have a new seed, and may have other nodes and times.
//! How many of these fail does not depend on the luck of the schedule itself. The fourth keeps the seed, and moves,
//! removes, repeats or retargets a step or two. Neighbour *n* depends only on the seed and on *n*.

use crate::counterexample::FailureRate;
use crate::generate::random_node;
use crate::generate::variation::{duration_mut, permute_nodes};
use crate::shrink::keeps_expectations;
use schism_core::fault::{Fault, FaultKind, Target};
use schism_core::schedule::{Action, Anchor, Noise, Schedule, Step, When};
use schism_history::id::ClientId;
use schism_history::seed::{Draws, Ratio, Seed};
use schism_history::time::{Time, micros};
use schism_history::verdict::Failure;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The seed of the neighbours that are counted when a failure is saved, and tried when it passes.
pub const NEIGHBOUR_SEED: Seed = Seed(1);

/// The result of the neighbours of a saved failure that passes with another trace than it recorded.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct NeighbourResult {
    /// Number of neighbours that ran.
    pub tried: u64,
    /// The first neighbour that has the saved failure, or else the first with a new failure of the same property,
    /// counted from 1.
    pub failing: Option<u64>,
    /// How the failing one was made.
    pub variation: Variation,
    /// Number of small cases that ran after all neighbours had passed, and lack the saved failure.
    pub small_cases: u64,
    /// Number of neighbours without a verdict.
    pub unknown: u64,
    /// The other failures, each with its number of neighbours.
    pub other_failures: BTreeMap<Failure, u64>,
    /// How many neighbours failed when the failure was saved, if its file says so.
    pub saved_rate: Option<FailureRate>,
}

/// A kind of schedule that can fail in place of the saved one. Schedules are kept as text, since only their target knows
/// the type of their operations.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub enum Variation {
    /// A [`neighbour`] of [`NEIGHBOUR_SEED`].
    #[default]
    Neighbour,
    /// The saved steps, with a thread delay at another point.
    OtherPoint(String),
    /// A small case with the same kinds of fault.
    SmallCase(String),
}

/// Whether the neighbour with this number gets a new seed for the random numbers of its nodes.
pub const fn has_new_seed(number: u64) -> bool {
    number % 4 != 3
}

/// Returns the neighbour with this number.
pub fn neighbour<Op: Clone + PartialEq>(
    centre: &Schedule<Op>,
    number: u64,
    seed: Seed,
) -> Schedule<Op> {
    let mut draws = seed.fork(number).draws();
    let (mut schedule, is_far) = (centre.clone(), has_new_seed(number));
    if let Some((_, factor)) = STRETCHES.iter().find(|(at, _)| *at == number) {
        stretch_long_waits(&mut schedule, *factor);
        if schedule != *centre && keeps_expectations(centre, &schedule) {
            return schedule;
        }
        schedule.clone_from(centre);
    }
    if draws.chance(1, if is_far { 2 } else { 4 }) {
        permute_nodes(&mut schedule, &mut draws);
    }
    if draws.chance(1, 4) {
        scale_times(&mut schedule, draws.between(60, 170));
    }
    if draws.chance(1, 2) || is_far {
        stall_at_other_locks(&mut schedule, &mut draws);
    }
    if number % 5 == 1 {
        let delay = START_DELAYS[(number / 5) as usize % START_DELAYS.len()];
        wait_after_restarts(&mut schedule, delay);
    }
    if !keeps_expectations(centre, &schedule) {
        schedule.clone_from(centre);
    }
    if is_far {
        reseed(&mut schedule, &mut draws);
    }
    if schedule == *centre || draws.chance(1, 4) {
        // Successive neighbours that keep the seed change successive steps, so that no step is left out.
        let near = Neighbourhood { centre: schedule, roles: Vec::new() };
        return near.with_changed_steps(number / 4, Seed(draws.bits()));
    }
    schedule
}

/// Makes all times and the lengths of faults longer or shorter, as the timers of the nodes may have become.
fn scale_times<Op>(schedule: &mut Schedule<Op>, percent: u64) {
    let scale = |span: &mut Duration| {
        let scaled = micros(*span).saturating_mul(percent) / 100;
        *span =
            Duration::from_micros(if scaled < 10_000 { scaled } else { scaled / 1_000 * 1_000 });
    };
    for Step { when, action } in &mut schedule.steps {
        match when {
            When::At(time) => {
                let mut span = time.since(Time::ZERO);
                scale(&mut span);
                *time = Time::ZERO + span;
            }
            When::After(delay) | When::On(_, delay) => scale(delay),
        }
        match action {
            Action::Fault(
                Fault::Delay { by, .. } | Fault::Double { by, .. } | Fault::Slow { by, .. },
            ) => scale(by),
            _ => duration_mut(action).into_iter().for_each(scale),
        }
    }
}

/// The neighbours whose long waits are stretched, each with its factor. They are few, since such runs are costly.
const STRETCHES: [(u64, u32); 2] = [(7, 4), (11, 16)];
/// The waits that are stretched. None grows beyond this range.
const LONG_WAITS: Range<Duration> = Duration::from_secs(2)..Duration::from_secs(600);

/// Lengthens the gaps and faults that may have outlasted a timeout. A longer timeout hides a bug, but does not fix it.
fn stretch_long_waits<Op>(schedule: &mut Schedule<Op>, factor: u32) {
    let extra = |span: Duration| match LONG_WAITS.contains(&span) {
        true => (span * factor).min(LONG_WAITS.end).saturating_sub(span),
        false => Duration::ZERO,
    };
    let (mut previous, mut total) = (None, Duration::ZERO);
    for Step { when, action } in &mut schedule.steps {
        match when {
            When::At(time) => {
                let start = previous.unwrap_or(*time).min(*time);
                previous = previous.max(Some(*time));
                total += extra(time.since(start));
                *time = *time + total;
            }
            When::After(gap) | When::On(_, gap) => {
                previous = Some(previous.unwrap_or(Time::ZERO) + *gap);
                total += extra(*gap);
                *gap += extra(*gap);
            }
        }
        match action {
            Action::Fault(Fault::Intercept(what)) => {
                if let Some(lasts) = what.loss.blocks_for() {
                    *lasts += extra(*lasts);
                }
            }
            Action::Fault(_) => duration_mut(action).into_iter().for_each(|it| *it += extra(*it)),
            _ => {}
        }
    }
}

/// The times that successive neighbours allow for a start.
const START_DELAYS: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(10), Duration::from_millis(100)];

/// Postpones all steps after each restart. A start may have become slower, and no factor changes a gap of zero.
fn wait_after_restarts<Op>(schedule: &mut Schedule<Op>, delay: Duration) {
    let (mut total, mut follows_restart) = (Duration::ZERO, false);
    for Step { when, action } in &mut schedule.steps {
        let is_restart = matches!(action, Action::Fault(Fault::Restart { .. }));
        let gap = if follows_restart && !is_restart { delay } else { Duration::ZERO };
        total += gap;
        match when {
            When::At(time) => *time = *time + total,
            When::After(own) => *own += gap,
            When::On(..) => {}
        }
        follows_restart = is_restart;
    }
}

/// The locks of a program are numbered by their addresses, which differ in each build.
fn stall_at_other_locks<Op>(schedule: &mut Schedule<Op>, draws: &mut Draws) {
    for step in &mut schedule.steps {
        if let Action::Fault(Fault::Stall { nth, every, .. }) = &mut step.action {
            *every = (*every).min(1 << draws.below(5));
            *nth = 1 + draws.below((*every).into()) as u32;
        } else if let Action::Fault(Fault::Preempt { plan, by, .. }) = &mut step.action
            && draws.chance(3, 4)
        {
            plan.widen(by, draws);
        }
    }
}

/// Relative frequency of each change, in the order of [`Neighbourhood::change`].
const WEIGHTS: [u64; 6] = [6, 2, 2, 3, 1, 1];

/// A schedule, and the roles that its steps can target.
#[derive(Clone)]
pub(crate) struct Neighbourhood<Op> {
    pub centre: Schedule<Op>,
    pub roles: Vec<&'static str>,
}

impl<Op: Clone + PartialEq> Neighbourhood<Op> {
    /// Changes the step that `number` selects, and perhaps others.
    pub(crate) fn with_changed_steps(&self, number: u64, seed: Seed) -> Schedule<Op> {
        let mut draws = seed.fork(number).draws();
        let mut schedule = self.centre.clone();
        let steps = schedule.steps.len() as u64;
        self.change(&mut schedule, number.checked_rem(steps), &mut draws);
        while draws.chance(1, 3) {
            let steps = schedule.steps.len() as u64;
            let step = (steps > 0).then(|| draws.below(steps));
            self.change(&mut schedule, step, &mut draws);
        }
        if !keeps_expectations(&self.centre, &schedule) {
            // An expectation would mean something else after these changes, so they are undone.
            schedule.clone_from(&self.centre);
        }
        if schedule == self.centre {
            // The changes had no effect: for example, a step was retargeted to the node that it
            // already had.
            reseed(&mut schedule, &mut draws);
        }
        schedule
    }

    /// Changes one step; without a step, changes only the seed.
    fn change(&self, schedule: &mut Schedule<Op>, step: Option<u64>, draws: &mut Draws) {
        let Some(step) = step.and_then(|step| usize::try_from(step).ok()) else {
            return reseed(schedule, draws);
        };
        match draws.weighted(&WEIGHTS) {
            0 => shift_time(&mut schedule.steps[step].when, draws),
            1 => {
                *schedule = schedule.without_step(step);
            }
            2 => repeat_step(schedule, step, draws),
            3 => self.retarget(schedule, step, draws),
            4 => change_noise(schedule, draws),
            _ => reseed(schedule, draws),
        }
    }

    /// Gives a step another target, another client, or another node to wait for.
    fn retarget(&self, schedule: &mut Schedule<Op>, step: usize, draws: &mut Draws) {
        let nodes = schedule.nodes;
        let Step { when, action } = &mut schedule.steps[step];
        let mut targets = match action {
            Action::Request { client, to, .. } => {
                if draws.chance(1, 3) {
                    *client = ClientId(draws.below(CLIENTS) as u32);
                    return;
                }
                vec![to]
            }
            Action::Fault(_) | Action::Load(_) => action.targets_mut(),
            // With other targets it would be another expectation.
            Action::Expect(_) => return reseed(schedule, draws),
        };
        if let When::On(Anchor::Elected(Some(node)) | Anchor::Down(node), _) = when
            && (targets.is_empty() || draws.chance(1, 4))
        {
            *node = random_node(nodes, draws);
            return;
        }
        let count = targets.len() as u64;
        match targets.get_mut(draws.below(count) as usize) {
            Some(target) => **target = self.random_target(nodes, draws),
            // A step without a target, such as `heal`, can still move in time.
            None => shift_time(when, draws),
        }
    }

    fn random_target(&self, nodes: u32, draws: &mut Draws) -> Target {
        match draws.pick(&self.roles) {
            Some(role) if draws.chance(1, 3) => Target::Role((*role).to_owned()),
            _ => random_node(nodes, draws).into(),
        }
    }
}

/// Number of clients from which a retargeted request may come.
const CLIENTS: u64 = 4;

/// Moves a step by up to 2, 20, 100 or 500 ms: messages are milliseconds apart, elections hundreds
/// of them.
fn shift_time(when: &mut When, draws: &mut Draws) {
    let max_ms = *draws.pick(&[2, 20, 100, 500]).unwrap_or(&20);
    let by = Duration::from_micros(draws.between(1, max_ms * 1_000));
    let earlier = draws.chance(1, 2);
    match when {
        When::At(time) if earlier => *time = *time - by,
        When::At(time) => *time = *time + by,
        When::After(delay) | When::On(_, delay) if earlier && !delay.is_zero() => {
            *delay = delay.saturating_sub(by);
        }
        When::After(delay) | When::On(_, delay) => *delay += by,
    }
}

/// Repeats a step within 50 ms. Later steps that wait for a numbered step still wait for the same
/// one.
fn repeat_step<Op: Clone>(schedule: &mut Schedule<Op>, step: usize, draws: &mut Draws) {
    let when = When::After(Duration::from_millis(draws.below(50)));
    let copy = Step { when, action: schedule.steps[step].action.clone() };
    for later in &mut schedule.steps[step + 1..] {
        if let When::On(Anchor::Acked(index) | Anchor::Answered(index), _) = &mut later.when
            && *index > step
        {
            *index += 1;
        }
    }
    schedule.steps.insert(step + 1, copy);
}

/// Gives the nodes another seed for their own draws.
fn reseed<Op>(schedule: &mut Schedule<Op>, draws: &mut Draws) {
    schedule.seed = Seed(draws.below(1 << 16));
}

/// Sets other noise if the claim allows loss or delays; otherwise changes the seed.
fn change_noise<Op>(schedule: &mut Schedule<Op>, draws: &mut Draws) {
    if !schedule.claim.includes(FaultKind::Loss) && !schedule.claim.includes(FaultKind::Delays) {
        return reseed(schedule, draws);
    }
    let denominator = *draws.pick(&[20, 40, 100]).unwrap_or(&40);
    schedule.noise =
        Some(Noise { seed: Seed(draws.below(1 << 16)), rate: Ratio::new(1, denominator) });
}

#[cfg(test)]
mod tests;
