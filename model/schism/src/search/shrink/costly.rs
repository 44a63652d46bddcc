//! Removes many steps at once if runs are costly: those that the record shows to be unrelated to the failure, and
//! whole episodes. The other steps stay where they were.

use super::remove::next_range;
use super::{Cursor, Offer, Part, PassContext};
use crate::fault::{DiskFault, Fault};
use crate::generate::episodes::end_of;
use crate::id::NodeId;
use crate::schedule::{Action, Anchor, Schedule, When};
use crate::seed::Seed;
use std::time::Duration;

/// In shorter schedules, trying each step costs no more.
const STEPS_MIN: usize = 7;

/// The selections of steps that may be enough besides the named ones, the smallest first.
const SELECTIONS: [fn(Part) -> bool; 6] = [
    |part| part == Part::Other,
    |part| matches!(part, Part::Other | Part::Request { has_named_key: true, is_read: false, .. }),
    |part| matches!(part, Part::Other | Part::Load | Part::Request { has_named_key: true, .. }),
    |part| matches!(part, Part::Other | Part::Load | Part::Request { has_named_client: true, .. }),
    |part| !matches!(part, Part::Ineffective | Part::Request { is_read: true, .. }),
    |part| part != Part::Ineffective,
];

/// Keeps only the operations that the failure names, and the last episodes before it. Such runs are cheap.
pub(super) fn keep_last_episodes<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const COUNTS: [usize; 3] = [1, 2, 4];
    let failure = context.failure.as_ref().filter(|_| best.steps.len() >= STEPS_MIN);
    let Some((failure, variant)) = failure.zip(cursor.next_below(COUNTS.len())) else {
        return Offer::Done;
    };
    let mut episodes = episodes(best, context);
    episodes.retain(|episode| {
        let time = context.observed_steps.get(episode[0]).and_then(|(time, _)| *time);
        failure.parts.get(episode[0]) == Some(&Part::Other)
            && time.is_some_and(|time| time <= failure.at)
    });
    if episodes.len() <= COUNTS[variant] {
        return Offer::Done;
    }
    let last = episodes[episodes.len() - COUNTS[variant]..].concat();
    let parts = failure.parts.iter().enumerate();
    let keep = parts.map(|(step, part)| *part == Part::Named || last.contains(&step));
    Offer::Try(filter_in_place(best, context, &keep.collect::<Vec<bool>>()))
}

/// Removes the steps after the failure, with the requests of other keys and clients than those that it names.
pub(super) fn remove_unrelated_steps<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let failure = context.failure.as_ref().filter(|_| best.steps.len() >= STEPS_MIN);
    let Some((failure, variant)) = failure.zip(cursor.next_below(SELECTIONS.len())) else {
        return Offer::Done;
    };
    let steps = failure.parts.iter().zip(&context.observed_steps);
    let keep = steps.map(|(part, (time, _))| {
        *part == Part::Named
            || time.is_some_and(|time| time <= failure.at) && SELECTIONS[variant](*part)
    });
    Offer::Try(filter_in_place(best, context, &keep.collect::<Vec<bool>>()))
}

/// Removes ranges of episodes. An episode is a fault with the step that ends it.
pub(super) fn remove_episodes<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let episodes = if best.steps.len() >= STEPS_MIN { episodes(best, context) } else { Vec::new() };
    let Some(range) = next_range(episodes.len(), context, cursor) else { return Offer::Done };
    // Hardly any failure needs no fault.
    if range.len() == episodes.len() {
        return Offer::Skip;
    }
    let is_in = |episodes: &[Vec<usize>], step: usize| episodes.iter().any(|it| it.contains(&step));
    let (before, after) = (&episodes[..range.start], &episodes[range.end..]);
    // One `heal` can end several.
    let is_kept = |step| !is_in(&episodes, step) || is_in(before, step) || is_in(after, step);
    Offer::Try(filter_in_place(
        best,
        context,
        &(0..best.steps.len()).map(is_kept).collect::<Vec<bool>>(),
    ))
}

fn episodes<Op>(schedule: &Schedule<Op>, context: &PassContext) -> Vec<Vec<usize>> {
    let mut episodes: Vec<Vec<usize>> = Vec::new();
    for (index, step) in schedule.steps.iter().enumerate() {
        let Action::Fault(fault) = &step.action else { continue };
        if episodes.iter().any(|episode| episode.contains(&index)) {
            continue;
        }
        let node = context.observed_steps.get(index).and_then(|(_, node)| *node);
        let node = node.map(Into::into).or_else(|| fault.targets().first().copied().cloned());
        let end = end_of(fault, node.unwrap_or(NodeId(1).into()));
        let is_end = |later: &usize| matches!(&schedule.steps[*later].action, Action::Fault(it) if Some(it) == end.as_ref());
        episodes.push(
            std::iter::once(index).chain((index + 1..schedule.steps.len()).find(is_end)).collect(),
        );
    }
    episodes
}

/// Like [`remove_ranges`](super::remove::remove_ranges), but it keeps the operations that the failure names.
pub(super) fn remove_ranges_in_place<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let parts = context.failure.as_ref().map_or(&[][..], |failure| &failure.parts);
    let others: Vec<usize> =
        (0..best.steps.len()).filter(|it| parts.get(*it) != Some(&Part::Named)).collect();
    let Some(range) = next_range(others.len(), context, cursor) else { return Offer::Done };
    let keep = (0..best.steps.len()).map(|step| !others[range.clone()].contains(&step));
    Offer::Try(filter_in_place(best, context, &keep.collect::<Vec<bool>>()))
}

/// Removes most requests, and flips another bit. Each write moves the bits in a file, so none can go by itself.
pub(super) fn remove_requests_and_move_flip<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const BITS: usize = 8;
    const KEPT_MAX: usize = 2;
    let Some((failure, variant)) =
        context.failure.as_ref().zip(cursor.next_below(BITS * (KEPT_MAX + 1)))
    else {
        return Offer::Done;
    };
    let is_request = |step: &usize| matches!(failure.parts[*step], Part::Request { .. });
    let removed: Vec<usize> =
        (0..failure.parts.len()).rev().filter(is_request).skip(variant / BITS).collect();
    let keep: Vec<bool> = (0..best.steps.len()).map(|step| !removed.contains(&step)).collect();
    let mut schedule = filter_in_place(best, context, &keep);
    let flip = schedule.steps.iter_mut().find_map(|step| match &mut step.action {
        Action::Fault(
            Fault::Disk { what: DiskFault::Flips { bit }, .. }
            | Fault::FileDamage { what: DiskFault::Flips { bit }, .. },
        ) => Some(bit),
        _ => None,
    });
    let Some(bit) = flip.filter(|_| !removed.is_empty()) else { return Offer::Done };
    *bit = Seed(variant as u64).draws().below(1 << 16);
    Offer::Try(schedule)
}

/// Like [`Schedule::filter_steps`], but a step that has waited for removed ones waits for what they have waited for.
fn filter_in_place<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    keep: &[bool],
) -> Schedule<Op> {
    let mut schedule = best.clone();
    let is_kept = |step: usize| keep.get(step) == Some(&true);
    for (index, step) in schedule.steps.iter_mut().enumerate() {
        let mut from = index;
        while let When::After(delay) = step.when
            && from > 0
            && !is_kept(from - 1)
        {
            from -= 1;
            step.when = delayed(best.steps[from].when, delay);
        }
        let has_lost_time = match step.when {
            When::On(Anchor::Acked(other) | Anchor::Answered(other), _) => !is_kept(other),
            When::At(_) => from < index,
            _ => false,
        };
        if let Some((Some(time), _)) = context.observed_steps.get(index).filter(|_| has_lost_time) {
            step.when = When::At(*time);
        }
    }
    schedule.filter_steps(keep)
}

fn delayed(when: When, by: Duration) -> When {
    match when {
        When::At(time) => When::At(time + by),
        When::After(delay) => When::After(delay + by),
        When::On(anchor, delay) => When::On(anchor, delay + by),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::kv::Op;
    use crate::time::Time;

    fn parse(steps: &str) -> Schedule<Op> {
        format!("nodes 3 quiet; {steps}").parse().expect("it is valid")
    }

    #[test]
    fn the_other_steps_keep_their_times_and_what_they_wait_for() {
        let best = parse(
            "@5ms c0 -> n1 put k1 1; @acked 1 c1 -> n2 get k1; @+1ms c2 -> n3 get k1; @+2ms heal",
        );
        let observed_steps = [5, 8, 9, 11].map(|ms| (Some(Time::millis(ms)), None)).into();
        let context = PassContext { observed_steps, ..PassContext::default() };
        for (keep, expected) in [
            ([true, false, true, false], "@5ms c0 -> n1 put k1 1; @acked 1 +1ms c2 -> n3 get k1"),
            ([false, false, true, true], "@9ms c2 -> n3 get k1; @+2ms heal"),
        ] {
            assert_eq!(filter_in_place(&best, &context, &keep), parse(expected));
        }
    }

    #[test]
    fn a_flip_moves_when_the_requests_before_it_go() {
        let best =
            parse("@1ms c0 -> n1 put k1 1; @2ms c0 -> n1 put k2 2; @3ms disk n1 flips bit 99999");
        let other = Part::Request { is_read: false, has_named_key: false, has_named_client: true };
        let parts = vec![other, Part::Named, Part::Other];
        let failure = Some(crate::shrink::FailureSteps { at: Time::millis(9), parts });
        let (context, mut cursor) =
            (PassContext { failure, ..PassContext::default() }, Cursor::default());
        let mut flips = std::collections::BTreeSet::new();
        while let Offer::Try(smaller) = remove_requests_and_move_flip(&best, &context, &mut cursor)
        {
            assert_eq!((smaller.steps.len(), &smaller.steps[0]), (2, &best.steps[1]));
            flips.insert(smaller.steps[1].action.to_string());
        }
        assert_eq!(flips.len(), 8);
    }

    #[test]
    fn an_episode_is_a_fault_with_its_end() {
        let best = parse(
            "@1ms crash n1; @2ms isolate n2; @3ms c0 -> n1 get k1; @4ms isolate n3; @5ms restart n1; @6ms heal",
        );
        assert_eq!(episodes(&best, &PassContext::default()), [[0, 4], [1, 5], [3, 5]]);
    }
}
