//! Shrinks what only the schedules of programs have: settings, stalls and padded values.

use super::costly::filter_in_place;
use super::simplify_faults::with_fault;
use super::{Cursor, Offer, Part, PassContext};
use schism_core::fault::{Fault, PointKind, Points, Preemption, Selection, ThreadDelay};
use schism_core::schedule::{Action, Anchor, Schedule, When};
use schism_history::time::Time;
use std::cmp::Reverse;
use std::time::Duration;

/// A program has fewer locks that it reaches.
const LOCK_GROUP_MAX: u32 = 1 << 14;

/// The number of delays of the failing run that are tried alone.
const PINNED_DELAYS_MAX: usize = 8;
/// Two delays of a thread that are at most this far apart count as one long one.
const DELAY_GAP_MAX: Duration = Duration::from_micros(500);

/// Replaces a step that has delayed threads at many points by one with a single point. The thread waits there for as
/// long as it has waited at that point and its neighbours together, so the same requests overtake it.
pub(super) fn pin_stalls<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const VARIANTS: usize = 3;
    let Some(failure) = &context.failure else { return Offer::Done };
    let mut delays: Vec<&ThreadDelay> =
        failure.delays.iter().filter(|it| it.at <= failure.at).collect();
    delays.retain(|delay| pinned(best, delay).is_some());
    if !std::mem::replace(&mut cursor.started, true) && !delays.is_empty() {
        // Most failures need no stall, and one run shows that.
        let is_kept = |step: usize| delays.iter().all(|delay| delay.step != step);
        let keep: Vec<bool> = (0..best.steps.len()).map(is_kept).collect();
        return Offer::Try(filter_in_place(best, context, &keep));
    }
    delays.sort_by_cached_key(|delay| {
        let steps = failure.parts.iter().zip(&context.observed_steps);
        let during = steps.filter(|(_, (at, _))| {
            at.is_some_and(|at| at < delay.until && delay.at <= at + best.timing.latency)
        });
        Reverse((during.map(|(part, _)| *part == Part::Named).max(), delay.at))
    });
    delays.truncate(PINNED_DELAYS_MAX);
    let Some(n) = cursor.next_below(delays.len() * VARIANTS) else { return Offer::Done };
    let (delay, variant) = (delays[n / VARIANTS], n % VARIANTS);
    let Some((mut plan, lasts)) = pinned(best, delay) else { return Offer::Skip };
    let (start, end) = span_with_neighbours(delay, &failure.delays);
    let by = if variant == 1 { delay.until } else { end }.since(start);
    let is_postponed = variant < 2;
    plan.trigger = plan.trigger.filter(|_| !is_postponed);
    // The earlier visits were either those of other requests, or rounds of a loop.
    plan.visit = if variant == 0 { 1 } else { plan.visit };
    let fault = Fault::preempt(delay.node.into(), plan, by, lasts.max(by));
    let mut schedule = with_fault(best, delay.step, fault);
    if is_postponed {
        // Otherwise an earlier visit may use the point up.
        postpone(&mut schedule, context, delay.step, start);
    }
    Offer::Try(schedule)
}

/// The plan with only the point of this delay, and the duration of its step. `None` if the step has only one point.
fn pinned<Op>(schedule: &Schedule<Op>, delay: &ThreadDelay) -> Option<(Preemption, Duration)> {
    let one = |kind| Points { kind, selection: Selection::One(delay.stalled.point) };
    match schedule.steps.get(delay.step)?.action {
        Action::Fault(Fault::Stall { by, lasts, .. }) => {
            Some((Preemption::at(one(PointKind::Block)), lasts + by))
        }
        Action::Fault(Fault::Preempt { plan, lasts, .. })
            if !matches!(plan.points.selection, Selection::One(_)) =>
        {
            Some((
                Preemption { points: one(plan.points.kind), warm_up: Duration::ZERO, ..plan },
                lasts,
            ))
        }
        _ => None,
    }
}

/// The start and the end of the unbroken series of a thread's delays to which this one belongs.
fn span_with_neighbours(delay: &ThreadDelay, all: &[ThreadDelay]) -> (Time, Time) {
    let is_own =
        |it: &&ThreadDelay| it.step == delay.step && it.stalled.thread == delay.stalled.thread;
    let own: Vec<&ThreadDelay> = all.iter().filter(is_own).collect();
    let series = own.chunk_by(|one, next| next.at <= one.until + DELAY_GAP_MAX);
    let mut spans = series.map(|series| (series[0].at, series[series.len() - 1].until));
    spans.find(|(_, end)| delay.until <= *end).unwrap_or((delay.at, delay.until))
}

/// Moves a step to a later time, behind the steps that have run before that.
fn postpone<Op>(schedule: &mut Schedule<Op>, context: &PassContext, step: usize, to: Time) {
    let time_of = |index: usize| context.observed_steps.get(index).and_then(|(at, _)| *at);
    let steps = &mut schedule.steps;
    let last =
        (step..steps.len()).rfind(|it| time_of(*it).is_some_and(|at| at < to)).unwrap_or(step);
    // These two get another predecessor.
    for index in [step + 1, last + 1] {
        if let Some((follower, at)) = steps.get_mut(index).zip(time_of(index)) {
            follower.when = When::At(at);
        }
    }
    steps[step].when = When::At(to);
    steps[step..=last].rotate_left(1);
    for other in steps {
        if let When::On(Anchor::Acked(index) | Anchor::Answered(index), _) = &mut other.when {
            *index -= usize::from((step + 1..=last).contains(index));
        }
    }
}

/// Gives each setting its first value.
pub(super) fn remove_settings<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let Some(index) = cursor.next_below(best.header.settings.len()) else { return Offer::Done };
    let mut schedule = best.clone();
    schedule.header.settings.remove(index);
    Offer::Try(schedule)
}

/// Selects half of the points of a stall, drops the conditions of a single point, and makes padded values smaller.
pub(super) fn reduce_program_steps<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    /// Each variant halves once, and a pair of them is one step of a bisection.
    const VARIANTS: usize = 2 * LOCK_GROUP_MAX.ilog2() as usize;
    let Some(n) = cursor.next_below(best.steps.len() * VARIANTS) else { return Offer::Done };
    let Action::Fault(mut fault) = best.steps[n / VARIANTS].action.clone() else {
        return Offer::Skip;
    };
    match &mut fault {
        Fault::Stall { nth, every: every @ ..LOCK_GROUP_MAX, .. } => {
            *nth += if n % 2 == 1 { *every } else { 0 };
            *every *= 2;
        }
        Fault::Preempt { plan, .. } => match &mut plan.points.selection {
            Selection::Share { nth, every: every @ ..LOCK_GROUP_MAX } => {
                *nth += if n % 2 == 1 { *every } else { 0 };
                *every *= 2;
            }
            _ if n % 2 == 0 && plan.trigger.is_some() => plan.trigger = None,
            _ if plan.visit > 1 => plan.visit /= 2,
            _ => return Offer::Skip,
        },
        Fault::PadValues { bytes: bytes @ 100.. } => {
            let unit = 10_u32.pow((*bytes / 2).ilog10());
            *bytes = *bytes / 2 / unit * unit;
        }
        _ => return Offer::Skip,
    }
    Offer::Try(with_fault(best, n / VARIANTS, fault))
}
