//! Removes steps and nodes. Steps are removed in ranges of half the schedule first, then in smaller
//! ones, then one by one. Later passes remove pairs, for steps that only make sense together, and
//! all steps at once, for failures that depend only on the seed.

use super::costly::delayed;
use super::{Cursor, Offer, Part, PassContext};
use schism_core::fault::{Fault, Nemesis, Target};
use schism_core::schedule::{Action, Anchor, Schedule, When};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::Time;
use std::ops::Range;
use std::time::Duration;

/// Removes ranges of steps, from the end on, because later steps depend on earlier ones.
pub(crate) fn remove_ranges<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    let Some(range) = next_range(len, context, cursor) else { return Offer::Done };
    let keep: Vec<bool> = (0..len).map(|step| !range.contains(&step)).collect();
    Offer::Try(best.filter_steps(&keep))
}

/// The next range of a list: the whole list, then its halves from the end on, and so on.
fn next_range(len: usize, context: &PassContext, cursor: &mut Cursor) -> Option<Range<usize>> {
    if !cursor.started {
        *cursor = Cursor { size: len, at: len, started: true };
    }
    cursor.at = cursor.at.min(len);
    if cursor.at == 0 {
        cursor.size = (cursor.size / 2).min(len);
        cursor.at = len;
        if cursor.size == 0 {
            return None;
        }
    }
    let from = cursor.at.saturating_sub(cursor.size.max(1));
    let range = reorder_range(from..cursor.at, len, (context.order, cursor.size));
    cursor.at = from;
    Some(range)
}

/// Shorter schedules are left to the other passes.
const CHAIN_STEPS_MIN: usize = 5;

/// If most steps wait for the one before, removing one moves all later ones. This gives them the times
/// and nodes that they had. Later passes make them wait for events again.
pub(crate) fn fix_times<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let chained = best.steps.iter().filter(|step| matches!(step.when, When::After(_))).count();
    let is_chain = chained >= CHAIN_STEPS_MIN && 3 * chained > 2 * best.steps.len();
    // Only once, or the rounds would never end.
    if cursor.next_below(1).is_none() || !is_chain || context.round > 0 || context.order % 2 == 1 {
        return Offer::Done;
    }
    Offer::Try(with_observed_times(best, context))
}

/// If several steps in a row wait for the answer to the one before, removing one removes all later ones. For
/// programs, a step without a delay waits for that answer anyway.
pub(crate) fn unchain_answers<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    let is_link = |step: &usize| {
        best.steps[*step].when == When::On(Anchor::Answered(step - 1), Duration::ZERO)
    };
    let links: Vec<usize> = (1..len).filter(is_link).collect();
    let is_row = |row: &[usize]| row[CHAIN_STEPS_MIN - 1] - row[0] < CHAIN_STEPS_MIN;
    if cursor.next_below(1).is_none() || !links.windows(CHAIN_STEPS_MIN).any(is_row) {
        return Offer::Done;
    }
    let mut schedule = best.clone();
    links.into_iter().for_each(|step| schedule.steps[step].when = When::After(Duration::ZERO));
    Offer::Try(schedule)
}

/// Moves a range for another order: the ranges begin at a random position and wrap around. In odd
/// orders they go from the front to the end.
fn reorder_range(range: Range<usize>, len: usize, (order, size): (u64, usize)) -> Range<usize> {
    if order == 0 || len == 0 {
        return range;
    }
    let shift = Seed(order).fork(size as u64).draws().below(len as u64) as usize;
    let place = (range.start + shift) % len;
    let start = if order % 2 == 1 { len - 1 - place } else { place };
    start..(start + range.len()).min(len)
}

/// In longer schedules there are too many pairs to be worth the runs, until leaps are made.
const PAIRS_STEPS_MAX: usize = 6;

/// Removes each pair of steps.
pub(crate) fn remove_pairs<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    let Some(n) = cursor.next_below(len * len) else { return Offer::Done };
    let (first, second) = (n / len, n % len);
    if len > PAIRS_STEPS_MAX * if context.leaps { 3 } else { 1 } {
        return Offer::Done;
    }
    if first >= second {
        return Offer::Skip;
    }
    let keep: Vec<bool> = (0..len).map(|step| step != first && step != second).collect();
    Offer::Try(best.filter_steps(&keep))
}

/// In longer schedules, some step is almost always needed.
const ALL_STEPS_MAX: usize = 3;

/// Removes all steps and tries other seeds, because some failures depend only on the seed.
pub(crate) fn remove_all_steps<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const SEEDS: usize = 16;
    match cursor.next_below(SEEDS) {
        Some(n) if (1..=ALL_STEPS_MAX).contains(&best.steps.len()) => {
            let (seed, claim) = (Seed(n as u64), Nemesis::new());
            Offer::Try(Schedule { seed, noise: None, claim, ..best.without_steps() })
        }
        _ => Offer::Done,
    }
}

/// The same schedule, but each step has the time at which it happened and the node that it
/// affected, if they are known. Removing one step then does not move the others.
pub(crate) fn with_observed_times<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
) -> Schedule<Op> {
    let mut schedule = best.clone();
    for (step, (time, node)) in schedule.steps.iter_mut().zip(&context.observed_steps) {
        if let Some(time) = time {
            step.when = When::At(*time);
        }
        let Some(node) = node else { continue };
        match &mut step.action {
            Action::Expect(_) => {}
            action => {
                if let [target] = &mut action.targets_mut()[..] {
                    **target = Target::Node(*node);
                }
            }
        }
    }
    schedule
}

/// In longer schedules, simply removing a step succeeds often enough.
const FIXED_TIMES_STEPS_MAX: usize = 40;

/// Removes each step, and keeps the others at the times at which they happened.
pub(crate) fn remove_steps_with_fixed_times<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    let Some(n) = cursor.next_below(len) else { return Offer::Done };
    if len > FIXED_TIMES_STEPS_MAX {
        return Offer::Done;
    }
    Offer::Try(with_observed_times(best, context).without_step(n))
}

/// Removes one step and keeps all others, whereas [`Schedule::without_step`] also removes the steps that wait for its
/// response. Such a step takes over the time of the removed step if it came next, and else follows the step before it.
#[must_use]
pub fn remove_only_step<Op: Clone>(schedule: &Schedule<Op>, removed: usize) -> Schedule<Op> {
    let mut smaller = schedule.clone();
    for (index, step) in smaller.steps.iter_mut().enumerate() {
        if let When::On(Anchor::Acked(awaited) | Anchor::Answered(awaited), delay) = step.when
            && awaited == removed
        {
            let is_next = index == removed + 1;
            step.when = if is_next {
                delayed(schedule.steps[removed].when, delay)
            } else {
                When::After(delay)
            };
        }
    }
    smaller.without_step(removed)
}

/// Removes each request for whose response another step waits, and keeps that other step.
pub(crate) fn remove_awaited_steps<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let Some(removed) = cursor.next_below(best.steps.len()) else { return Offer::Done };
    let is_awaited = best.steps.iter().any(|step| {
        matches!(step.when, When::On(Anchor::Acked(it) | Anchor::Answered(it), _) if it == removed)
    });
    if is_awaited { Offer::Try(remove_only_step(best, removed)) } else { Offer::Skip }
}

/// Removes each request, and lets the next step wait for as long as that has taken. A request to a node that does not
/// answer often serves only to let a fault last. After the last step, `linger` does the waiting.
pub(crate) fn replace_request_by_wait<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    let Some(n) = cursor.next_below(len).filter(|_| len <= FIXED_TIMES_STEPS_MAX) else {
        return Offer::Done;
    };
    let step = len - 1 - n;
    let is_named = context.failure.as_ref().is_some_and(|it| it.parts[step] == Part::Named);
    let is_last = n == 0;
    if is_named
        || !matches!(best.steps[step].action, Action::Request { .. })
        || !is_last && best.steps[step + 1].when.absolute_time().is_some()
    {
        return Offer::Skip;
    }
    let time = |step: usize| context.observed_steps.get(step).and_then(|(time, _)| *time);
    let from = step.checked_sub(1).map_or(Some(Time::ZERO), time);
    let until = time(if is_last { step } else { step + 1 });
    let Some((from, until)) = from.zip(until).filter(|(from, until)| from < until) else {
        return Offer::Skip;
    };
    let wait = Duration::from_millis((until.0 - from.0).div_ceil(1_000));
    let mut schedule = best.clone();
    match schedule.steps.get_mut(step + 1) {
        Some(next) => next.when = When::After(wait),
        None => schedule.timing.linger += wait,
    }
    Offer::Try(schedule.without_step(step))
}

/// Removes each node, unless the cluster is as small as it may be.
pub(crate) fn remove_nodes<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let nodes = best.nodes as usize;
    // With fewer nodes, the regions would not be those of the claim.
    if best.nodes <= context.nodes_min.max(1) || !best.claim.regions.sizes.is_empty() {
        return Offer::Done;
    }
    // For each node, the last first: remove it without a replacement, or replace it by one of the
    // others.
    let Some(n) = cursor.next_below(nodes * nodes) else { return Offer::Done };
    let removed = NodeId::from_index(nodes - 1 - n / nodes);
    let replacement =
        (n % nodes).checked_sub(1).map(|n| NodeId::from_index((removed.index() + 1 + n) % nodes));
    Offer::Try(remove_node(best, NodeRemoval { removed, replacement }))
}

/// The removed node, and the node that replaces it in the steps, both by their old names.
#[derive(Clone, Copy)]
struct NodeRemoval {
    removed: NodeId,
    replacement: Option<NodeId>,
}

fn remove_node<Op: Clone>(best: &Schedule<Op>, removal: NodeRemoval) -> Schedule<Op> {
    let mut schedule = best.clone();
    let mut keep = Vec::with_capacity(schedule.steps.len());
    for step in &mut schedule.steps {
        match &mut step.when {
            When::On(Anchor::Elected(node), _) => *node = node.and_then(|id| renamed(id, removal)),
            When::On(Anchor::Down(id), _) => *id = renamed(*id, removal).unwrap_or(*id),
            _ => {}
        }
        keep.push(match &mut step.action {
            Action::Request { to, .. } => rename(to, removal),
            Action::Load(load) => rename(&mut load.to, removal),
            Action::Fault(fault) => rename_all(fault, removal),
            // Stays as it is: `keeps_expectations` rejects a schedule with fewer nodes that still
            // expects anything.
            Action::Expect(_) => true,
        });
    }
    schedule.nodes -= 1;
    schedule.filter_steps(&keep)
}

/// The new name of a node; `None` if it was removed without a replacement.
fn renamed(id: NodeId, removal: NodeRemoval) -> Option<NodeId> {
    let id = if id == removal.removed { removal.replacement? } else { id };
    Some(if id > removal.removed { NodeId(id.0 - 1) } else { id })
}

/// Renames a target. Returns false if it was removed without a replacement.
fn rename(target: &mut Target, removal: NodeRemoval) -> bool {
    let Target::Node(id) = target else { return true };
    match renamed(*id, removal) {
        Some(new) => {
            *id = new;
            true
        }
        None => false,
    }
}

/// Renames all targets of a fault. Returns false if it lost a target that it needs.
fn rename_all(fault: &mut Fault, removal: NodeRemoval) -> bool {
    match fault {
        Fault::Ring { order } => {
            order.retain_mut(|target| rename(target, removal));
            true
        }
        Fault::Partition { groups } | Fault::Flap { groups, .. } => {
            for group in groups {
                group.retain_mut(|target| rename(target, removal));
            }
            true
        }
        _ => fault.targets_mut().into_iter().all(|target| rename(target, removal)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::spec::kv::Op;

    #[test]
    fn a_step_that_waits_for_a_removed_request_stays() {
        let parse = |text: &str| {
            format!("nodes 1 quiet; {text}").parse::<Schedule<Op>>().expect("it is valid")
        };
        let best = parse("@0ms c0 -> n1 put k3 1; @acked 1 c0 -> n1 put k3 2; @acked 2 crash n1");
        let (context, mut cursor) = (PassContext::default(), Cursor::default());
        for value in [2, 1] {
            let Offer::Try(found) = remove_awaited_steps(&best, &context, &mut cursor) else {
                panic!("no candidate with the value {value}")
            };
            assert_eq!(found, parse(&format!("@0ms c0 -> n1 put k3 {value}; @acked 1 crash n1")));
        }
    }

    #[test]
    fn a_request_that_only_passes_time_becomes_a_wait() {
        let parse = |text: &str| format!("nodes 3 quiet {text}").parse::<Schedule<Op>>().ok();
        let best = parse("; @0ms isolate n1; @+0ms c0 -> n1 get k9; @answered 2 c1 -> n2 get k1");
        let observed_steps = [0, 0, 1_000].map(|ms| (Some(Time::millis(ms)), None)).into();
        let context = PassContext { observed_steps, ..PassContext::default() };
        let (best, mut cursor) = (best.expect("it is valid"), Cursor::default());
        for expected in [
            "linger 1500ms; @0ms isolate n1; @+0ms c0 -> n1 get k9",
            "; @0ms isolate n1; @+1s c1 -> n2 get k1",
        ] {
            let Offer::Try(found) = replace_request_by_wait(&best, &context, &mut cursor) else {
                panic!("no candidate for {expected}")
            };
            assert_eq!(Some(found), parse(expected));
        }
    }
}
