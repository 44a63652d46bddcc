//! Merges steps: a fault and the step that ends it become one fault that ends by itself, and two
//! steps become one simple fault. This often works, because many pairs of faults only isolate one
//! node or take it down for a moment.

use super::remove::with_observed_times;
use super::{Cursor, Offer, PassContext};
use schism_core::fault::{ClockFault, Fault, FaultKind, LinkFault, Target};
use schism_core::group::role_target;
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::NodeId;
use schism_history::seed::Ratio;
use std::time::Duration;

// In longer schedules there are too many pairs of steps to try.

/// Maximum number of steps for [`join_fault_and_end`].
const JOIN_STEPS_MAX: usize = 12;
/// Maximum number of steps for [`replace_pair_by_isolation`].
const ISOLATE_STEPS_MAX: usize = 8;
/// Maximum number of steps for [`replace_pair_by_simple_fault`].
const SIMPLE_FAULT_STEPS_MAX: usize = 3;

/// The durations to try, in milliseconds, besides the original one.
const DURATIONS_MS: [u64; 5] = [50, 100, 200, 400, 800];

/// For each fault and each later step that ends it, tries the faults that do both.
pub(crate) fn join_fault_and_end<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const VARIANTS: usize = 3;
    let (len, tries) = (best.steps.len(), VARIANTS * (DURATIONS_MS.len() + 1));
    if len > JOIN_STEPS_MAX {
        return Offer::Done;
    }
    let Some(n) = cursor.next_below(len * len * tries) else { return Offer::Done };
    let (first, second) = (n / tries / len, n / tries % len);
    let mut schedule = with_observed_times(best, context);
    let (is_pair, fault) = match (&schedule.steps[first].action, &schedule.steps[second].action) {
        (Action::Fault(fault), Action::Fault(end)) => (is_ended_by(fault, end), fault),
        _ => (false, &Fault::Heal),
    };
    if first >= second || !is_pair {
        cursor.at = (n / tries + 1) * tries;
        return Offer::Skip;
    }
    let span = match (n % tries / VARIANTS).checked_sub(1) {
        Some(n) => Some(Duration::from_millis(DURATIONS_MS[n])),
        None => observed_duration(context, first, second),
    };
    let joined = span.and_then(|span| self_ending_fault(fault, n % VARIANTS, span, best.nodes));
    let joined =
        joined.filter(|fault| fault.kind().is_some_and(|kind| context.claim.includes(kind)));
    Offer::from_option(joined.map(|fault| {
        schedule.claim = context.claim.clone();
        schedule.steps[first].action = Action::Fault(fault);
        schedule.without_step(second)
    }))
}

/// Replaces two faults by one that isolates a node. Some variants also start that fault 20 ms
/// later, or make the next request wait for a new leader.
pub(crate) fn replace_pair_by_isolation<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const VARIANTS: usize = 8;
    if best.steps.len() > ISOLATE_STEPS_MAX || !context.claim.includes(FaultKind::Partitions) {
        return Offer::Done;
    }
    let targets = best.nodes as usize + 1;
    let Some((pair, n)) = next_pair(best, cursor, targets * VARIANTS) else { return Offer::Done };
    let Some(pair) = pair.filter(|pair| is_fault(best, pair.removed)) else {
        return Offer::Skip;
    };
    let (target, variant) = (n / VARIANTS, n % VARIANTS);
    let mut schedule =
        if variant & 1 == 0 { best.clone() } else { with_observed_times(best, context) };
    if variant & 2 != 0 {
        let later = Duration::from_millis(20);
        match &mut schedule.steps[pair.replaced].when {
            When::At(time) => *time = *time + later,
            When::After(delay) | When::On(_, delay) => *delay += later,
        }
    }
    if variant & 4 != 0 {
        let is_request = |step: &&mut Step<Op>| matches!(step.action, Action::Request { .. });
        let Some(next) = schedule.steps[pair.replaced..].iter_mut().find(is_request) else {
            return Offer::Skip;
        };
        next.when = When::On(Anchor::Elected(None), Duration::ZERO);
        if let Action::Request { to, .. } = &mut next.action {
            *to = leader_or_node(best, 0);
        }
    }
    let node = leader_or_node(best, target);
    Offer::Try(replace_pair(schedule, context, pair, Fault::Isolate { node }))
}

/// Replaces two steps by a simple fault of the node of either one, or of all nodes. Does so only if
/// leaps are made.
pub(crate) fn replace_pair_by_simple_fault<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const FAULTS: usize = 7;
    const VARIANTS: usize = 5;
    if best.steps.len() > SIMPLE_FAULT_STEPS_MAX || !context.leaps {
        return Offer::Done;
    }
    let Some((pair, n)) = next_pair(best, cursor, 2 * FAULTS * VARIANTS) else {
        return Offer::Done;
    };
    let Some(pair) = pair else { return Offer::Skip };
    let pinned = with_observed_times(best, context);
    let (n, variant) = (n / VARIANTS, n % VARIANTS);
    let nodes = [pair.replaced, pair.removed].map(|step| first_target(&pinned.steps[step].action));
    let Some(node) = nodes[n / FAULTS].clone().filter(|_| n < FAULTS || nodes[0] != nodes[1])
    else {
        return Offer::Skip;
    };
    let fault = simple_fault(n, FAULTS, node);
    let Some(fault) = fault.filter(|f| f.kind().is_some_and(|kind| context.claim.includes(kind)))
    else {
        return Offer::Skip;
    };
    let mut schedule = if matches!(variant, 0 | 2) { best.clone() } else { pinned };
    let other = schedule.steps[pair.removed].when;
    let when = &mut schedule.steps[pair.replaced].when;
    match (variant, *when) {
        (2, _) => *when = When::On(Anchor::Elected(None), Duration::ZERO),
        // Use the time of the removed step, or wait longer, in case the fault needs what happened
        // until then.
        (3, _) => *when = other,
        (4, When::At(time)) => *when = When::At(time + Duration::from_millis(150)),
        _ => {}
    }
    Offer::Try(replace_pair(schedule, context, pair, fault))
}

/// The time between two steps, if both happened.
fn observed_duration(context: &PassContext, first: usize, second: usize) -> Option<Duration> {
    let time = |step: usize| context.observed_steps.get(step).and_then(|(time, _)| *time);
    let us = time(second)?.0.saturating_sub(time(first)?.0);
    Some(Duration::from_millis(us.div_ceil(1_000).max(1)))
}

fn is_ended_by(fault: &Fault, end: &Fault) -> bool {
    match end {
        Fault::Heal => fault.kind() == Some(FaultKind::Partitions),
        Fault::Resume { .. } => matches!(fault, Fault::Pause { .. }),
        Fault::Release { .. } => matches!(fault, Fault::Hold { .. }),
        Fault::Restart { .. } => {
            matches!(fault, Fault::Crash { .. } | Fault::Stop { .. })
                || fault.as_power_loss().is_some()
        }
        _ => false,
    }
}

/// A fault that ends by itself after `span`. `variant` selects one of three.
fn self_ending_fault(fault: &Fault, variant: usize, span: Duration, nodes: u32) -> Option<Fault> {
    let moment = Duration::from_millis(1);
    let ids = || (0..nodes as usize).map(NodeId::from_index);
    Some(match (variant, fault.clone()) {
        (0, Fault::Isolate { node: Target::Node(id) }) => {
            let others = ids().filter(|other| *other != id).map(Target::Node);
            let groups = vec![vec![id.into()], others.collect()];
            Fault::Flap { groups, every: span, lasts: span }
        }
        (0, Fault::Partition { mut groups }) => {
            // A flap does not affect nodes that it does not name, so all are named.
            let named = |id: &NodeId| groups.iter().flatten().any(|t| *t == Target::Node(*id));
            let rest: Vec<Target> = ids().filter(|id| !named(id)).map(Target::Node).collect();
            groups.extend((!rest.is_empty()).then_some(rest));
            Fault::Flap { groups, every: span, lasts: span }
        }
        (0, Fault::Cut { from, to, both: true }) => {
            Fault::Flap { groups: vec![vec![from], vec![to]], every: span, lasts: span }
        }
        (0, Fault::Cut { from, to, both: false }) => {
            let what = LinkFault::Loses { ratio: Ratio::new(1, 1) };
            Fault::Link { from, to, what, lasts: span }
        }
        (0, Fault::Hold { from, to }) => {
            Fault::Link { from, to, what: LinkFault::Late { by: span }, lasts: span }
        }
        (0, Fault::Pause { node }) | (1, Fault::Isolate { node }) => {
            Fault::Slow { node, by: span, lasts: moment }
        }
        (1, Fault::Pause { node }) | (2, Fault::Isolate { node }) => {
            Fault::Clock { node, what: ClockFault::Freezes { lasts: span } }
        }
        (0, Fault::Crash { node, .. } | Fault::PowerLoss { node, .. } | Fault::Stop { node }) => {
            Fault::CrashLoop { node, times: 1, every: span }
        }
        // The node may only have to miss some messages.
        (2, Fault::Crash { node, .. } | Fault::PowerLoss { node, .. }) => {
            return self_ending_fault(&Fault::Isolate { node }, 0, span, nodes);
        }
        (1, Fault::Crash { .. }) => Fault::RestartAll,
        (1, Fault::Stop { .. }) => Fault::RollingRestart { every: span * 2 },
        _ => return None,
    })
}

/// The simple fault with number `n`. There are `count` different ones; higher numbers repeat them
/// for a second node.
fn simple_fault(n: usize, count: usize, node: Target) -> Option<Fault> {
    let ms = Duration::from_millis;
    Some(match n % count {
        0 => Fault::Isolate { node },
        1 => Fault::Pause { node },
        2 => Fault::Crash { node, point: None },
        3 => Fault::CrashLoop { node, times: 1, every: ms(1) },
        // These affect all nodes, so it is enough to try them once.
        _ if n >= count => return None,
        4 => Fault::RestartAll,
        5 => Fault::RollingRestart { every: ms(1) },
        _ => Fault::RollingRestart { every: ms(20) },
    })
}

/// The first target of a step, if it has any.
fn first_target<Op>(action: &Action<Op>) -> Option<Target> {
    action.targets().first().map(|target| (*target).clone())
}

/// The step that becomes another fault, and the step that is removed.
#[derive(Clone, Copy)]
struct Pair {
    replaced: usize,
    removed: usize,
}

/// Moves on to the next variant of a pair of steps. Returns the pair and the number of the variant,
/// or `None` after the last one. The pair itself is `None` if the step to replace is no fault.
fn next_pair<Op>(
    best: &Schedule<Op>,
    cursor: &mut Cursor,
    variants: usize,
) -> Option<(Option<Pair>, usize)> {
    let len = best.steps.len();
    let n = cursor.next_below(len * len * variants)?;
    let pair = Pair { replaced: n / variants / len, removed: n / variants % len };
    let fits = pair.replaced != pair.removed && is_fault(best, pair.replaced);
    if !fits {
        cursor.at = (n / variants + 1) * variants;
    }
    Some((fits.then_some(pair), n % variants))
}

fn is_fault<Op>(best: &Schedule<Op>, step: usize) -> bool {
    matches!(best.steps[step].action, Action::Fault(_))
}

fn leader_or_node<Op>(best: &Schedule<Op>, target: usize) -> Target {
    match target {
        0 => role_target("leader", best.named_groups().next()),
        n => NodeId::from_index(n - 1).into(),
    }
}

fn replace_pair<Op: Clone>(
    mut schedule: Schedule<Op>,
    context: &PassContext,
    pair: Pair,
    fault: Fault,
) -> Schedule<Op> {
    schedule.claim = context.claim.clone();
    schedule.steps[pair.replaced].action = Action::Fault(fault);
    schedule.without_step(pair.removed)
}
