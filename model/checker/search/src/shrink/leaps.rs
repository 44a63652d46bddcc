//! Removes a step and changes something else at once: a time, a node, a fault or the seed. If no
//! single change helps, such a leap may still lead to a smaller schedule.
//!
//! A *walk* also keeps changes that remove nothing, so it reaches schedules that differ in every step.
//!
//! The random changes depend only on the number of the leap, so the same schedule always gives the
//! same leaps.

use super::remove::with_observed_times;
use super::{Cursor, Offer, PassContext};
use crate::generate::random_node;
use schism_core::fault::{ClockFault, Fault, LinkFault, Target};
use schism_core::group::role_target;
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::seed::{Draws, Ratio, Seed};
use schism_history::time::Time;
use std::time::Duration;

/// Leaps are tried only in schedules of at most this many steps.
const STEPS_MAX: usize = 20;

/// Number of leaps to try for every three steps.
const LEAPS: usize = 120;

/// Removes each step in turn, and makes one to three random changes to the rest.
pub(crate) fn leaps<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    if !context.leaps || !(2..=STEPS_MAX).contains(&len) {
        return Offer::Done;
    }
    let Some(n) = cursor.next_below(LEAPS * (len / 3).max(1)) else { return Offer::Done };
    let mut draws = Seed(0x1ea9).fork(n as u64).draws();
    let from = if draws.chance(1, 2) { best.clone() } else { with_observed_times(best, context) };
    let mut schedule = from.without_step(n % len);
    schedule.claim = context.claim.clone();
    for _ in 0..draws.between(1, 3) {
        change_random_step(&mut schedule, &mut draws);
    }
    Offer::Try(schedule)
}

/// With fewer steps, leaps reach as much as a walk.
pub const WALK_STEPS_MIN: usize = 4;

/// Makes one random change after another, and tries to remove a step with every third. It runs in
/// the first round only, so that the rounds end.
pub(crate) fn walk<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    if context.round > 0 || !(WALK_STEPS_MIN..=STEPS_MAX).contains(&len) {
        return Offer::Done;
    }
    let Some(n) = cursor.next_below(context.walk) else { return Offer::Done };
    let mut draws = Seed(0x3a1c).fork(n as u64).draws();
    let mut schedule =
        if draws.chance(3, 4) { best.clone() } else { with_observed_times(best, context) };
    let at = draws.below(len as u64) as usize;
    if n % 3 == 0 {
        return Offer::Try(schedule.without_step(at));
    }
    let own = draws.pick(context.claim.disturbances()).filter(|own| !own.is_lasting);
    let Step { when, action } = &mut schedule.steps[at];
    match (draws.below(3), action, own) {
        (0, Action::Fault(Fault::Disturb { name, argument, lasts: None, .. }), Some(own)) => {
            name.clone_from(&own.name);
            *argument = draws.between(*own.arguments.start(), *own.arguments.end());
        }
        (1, ..) => *when = shift_time(*when, &mut draws),
        _ => change_random_step(&mut schedule, &mut draws),
    }
    Offer::Try(schedule)
}

/// Changes the time, the target or the fault of a random step, or the seed.
fn change_random_step<Op>(schedule: &mut Schedule<Op>, draws: &mut Draws) {
    let (nodes, group) = (schedule.nodes, schedule.named_groups().next().map(str::to_owned));
    let at = draws.below(schedule.steps.len() as u64) as usize;
    let is_request = |step: &Step<Op>| matches!(step.action, Action::Request { .. });
    let last_request = schedule.steps.iter().take(at).rposition(is_request);
    let seed = Seed(draws.below(16));
    let Some(Step { when, action }) = schedule.steps.get_mut(at) else {
        schedule.seed = seed;
        return;
    };
    match (draws.weighted(&[4, 3, 4, 2]), action) {
        (0, _) => *when = random_when(last_request, draws),
        (1, Action::Request { to, .. }) => *to = random_target(nodes, group.as_deref(), draws),
        (1, Action::Fault(fault)) => {
            if let Some(target) = fault.targets_mut().into_iter().next() {
                *target = random_target(nodes, group.as_deref(), draws);
            }
        }
        (2, Action::Fault(fault)) => {
            let other = random_fault(fault, nodes, draws);
            if other.kind().is_some_and(|kind| schedule.claim.includes(kind)) {
                *fault = other;
            }
        }
        _ => schedule.seed = seed,
    }
}

/// Moves a step 1 to 20 ms later. A step with a fixed time may also move earlier.
fn shift_time(when: When, draws: &mut Draws) -> When {
    let by = Duration::from_millis(draws.between(1, 20));
    match when {
        When::At(time) if draws.chance(1, 2) => When::At(Time(time.0) - by),
        When::At(time) => When::At(time + by),
        When::After(delay) => When::After(delay + by),
        When::On(anchor, delay) => When::On(anchor, delay + by),
    }
}

fn random_when(last_request: Option<usize>, draws: &mut Draws) -> When {
    let ms = draws.pick(&[0, 0, 0, 10, 20, 50, 100, 200]).copied().unwrap_or_default();
    let delay = Duration::from_millis(ms);
    match (draws.weighted(&[3, 2, 2, 1]), last_request) {
        (0, _) => When::At(Time::millis(10 * draws.below(80))),
        (1, _) => When::On(Anchor::Elected(None), delay),
        (2, Some(step)) => When::On(Anchor::Acked(step), delay),
        _ => When::After(delay),
    }
}

fn random_target(nodes: u32, group: Option<&str>, draws: &mut Draws) -> Target {
    match draws.weighted(&[3, 1, 4]) {
        0 => role_target("leader", group),
        1 => role_target("follower", group),
        _ => random_node(nodes, draws).into(),
    }
}

/// A random fault that affects the same node, if the old one affects any.
fn random_fault(fault: &Fault, nodes: u32, draws: &mut Draws) -> Fault {
    let node =
        fault.targets().first().map_or_else(|| random_node(nodes, draws).into(), |t| (*t).clone());
    let span = draws.pick(&[20, 50, 100, 200, 300, 500, 800]).copied().unwrap_or_default();
    let span = Duration::from_millis(span);
    let link = |what: LinkFault, draws: &mut Draws| {
        let (from, to) = (random_node(nodes, draws).into(), random_node(nodes, draws).into());
        Fault::Link { from, to, what, lasts: span }
    };
    match draws.below(11) {
        0 => Fault::Isolate { node },
        1 => Fault::Pause { node },
        2 => Fault::Crash { node, point: None },
        3 => Fault::PowerLoss { node, point: None, kept_percent: 0 },
        4 => Fault::CrashLoop { node, times: 1, every: span },
        5 => Fault::RestartAll,
        6 => Fault::RollingRestart { every: span },
        7 => Fault::Slow { node, by: span, lasts: Duration::from_millis(1) },
        8 => Fault::Clock { node, what: ClockFault::Freezes { lasts: span } },
        9 => link(LinkFault::Loses { ratio: Ratio::new(1, 1) }, draws),
        _ => link(LinkFault::Late { by: span }, draws),
    }
}
