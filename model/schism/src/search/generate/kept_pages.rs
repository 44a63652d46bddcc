//! Lets some generated power losses keep pages out of order, or keep old unsynced data. Only real files can show
//! the first: the logs of a plain node are never overwritten.

use crate::fault::{Fault, KeptPages};
use crate::schedule::{Action, Anchor, Schedule, Step, When};
use crate::seed::{Draws, Seed};
use std::time::Duration;

/// Changes the power losses of one in three schedules. If runs are cheap, those that keep nothing stay as they
/// are; otherwise too few would be left to change.
pub(super) fn reorder_pages<Op>(schedule: &mut Schedule<Op>, seed: Seed, is_cheap: bool) {
    let mut draws = seed.fork_by_hash("pages").draws();
    if draws.chance(2, 3) {
        return;
    }
    for step in &mut schedule.steps {
        if let Action::Fault(fault) = &mut step.action
            && let Fault::PowerLoss { node, point, kept_percent } = fault
            && (*kept_percent > 0 || !is_cheap)
            && let Some(pages) = random_pages(&mut draws)
        {
            *fault = Fault::PowerLossKeepingPages { node: node.clone(), point: *point, pages };
        }
    }
}

/// In one of eight schedules, a node writes its data back some steps before it first loses power.
pub(super) fn age_data<Op>(schedule: &mut Schedule<Op>, seed: Seed) {
    let mut draws = seed.fork_by_hash("age").draws();
    let loss = schedule.steps.iter().enumerate().find_map(|(index, step)| match &step.action {
        Action::Fault(
            Fault::PowerLoss { node, .. } | Fault::PowerLossKeepingPages { node, .. },
        ) => Some((index, node.clone())),
        _ => None,
    });
    let Some((last @ 1.., node)) = loss.filter(|_| draws.chance(1, 8)) else { return };
    let place = draws.below(last as u64) as usize;
    for step in &mut schedule.steps {
        if let When::On(Anchor::Acked(index) | Anchor::Answered(index), _) = &mut step.when {
            *index += usize::from(*index >= place);
        }
    }
    let next = &mut schedule.steps[place].when;
    let when = match *next {
        When::At(_) => *next,
        _ => std::mem::replace(next, When::After(Duration::ZERO)),
    };
    schedule.steps.insert(place, Step { when, action: Action::Fault(Fault::WriteBack { node }) });
}

/// A header is mostly the first page of its file, so the first page often differs from all others.
pub(super) fn random_pages(draws: &mut Draws) -> Option<KeptPages> {
    match draws.weighted(&[3, 2, 1, 1, 3]) {
        0 => KeptPages::new(0b1, KeptPages::EVERY_MAX),
        1 => KeptPages::new(0b01, 2),
        2 => KeptPages::new(0b10, 2),
        3 => KeptPages::new(!0b1, 8),
        _ => {
            let every = draws.between(2, 8) as u8;
            KeptPages::new(draws.between(1, (1 << every) - 2), every)
        }
    }
}
