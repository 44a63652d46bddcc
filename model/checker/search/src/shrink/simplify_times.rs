//! Simplifies the times of steps: gaps and loads become shorter, times become round, and a step at
//! a fixed time becomes one that waits for an event, such as an election. Such a step survives
//! changes of timing in the code under test, and is easier to read.

use super::{Cursor, Offer, PassContext};
use schism_core::schedule::{Action, Anchor, Schedule, When};
use schism_history::id::NodeId;
use schism_history::time::{Time, micros};
use std::time::Duration;

/// Shortens the gap before a step, and moves all later steps with absolute times by as much.
pub(crate) fn shorten_gap<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const VARIANTS: usize = 5;
    let Some(n) = cursor.next_below(best.steps.len() * VARIANTS) else { return Offer::Done };
    let (step, variant) = (n / VARIANTS, n % VARIANTS);
    match best.steps[step].when {
        When::At(time) => {
            let before = best.steps[..step].iter().rev().find_map(|step| step.when.absolute_time());
            let before = before.unwrap_or(Time::ZERO).min(time);
            let gap = time.0 - before.0;
            let target = before.0 + reduced_micros(gap, variant);
            // A round time is easier to read than a round gap.
            let target =
                if variant == 4 { (time.0 / 100_000 * 100_000).max(before.0) } else { target };
            if target >= time.0 {
                return Offer::Skip;
            }
            let mut schedule = best.clone();
            for later in &mut schedule.steps[step..] {
                if let When::At(at) = &mut later.when {
                    *at = Time(at.0.saturating_sub(time.0 - target));
                }
            }
            Offer::Try(schedule)
        }
        When::After(delay) => Offer::from_option(
            shorter_delay(delay, variant).map(|delay| with_when(best, step, When::After(delay))),
        ),
        When::On(anchor, delay) => Offer::from_option(
            shorter_delay(delay, variant)
                .map(|delay| with_when(best, step, When::On(anchor, delay))),
        ),
    }
}

/// Lets a step follow the previous one at once, or wait for an event, instead of a time or a delay.
pub(crate) fn wait_for_event<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let choices = 3 + best.nodes as usize + best.steps.len();
    let Some(n) = cursor.next_below(best.steps.len() * choices) else { return Offer::Done };
    let (step, choice) = (n / choices, n % choices);
    let Some(when) = nth_event(best, step, choice) else { return Offer::Skip };
    if complexity(&when) >= complexity(&best.steps[step].when) {
        return Offer::Skip;
    }
    Offer::Try(with_when(best, step, when))
}

/// Shortens a load, so that a client sends fewer repeated requests. The operations are then
/// generated anew, so a shorter load is a different one.
pub(crate) fn shorten_load<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const VARIANTS: usize = 4;
    let Some(n) = cursor.next_below(best.steps.len() * VARIANTS) else { return Offer::Done };
    let mut schedule = best.clone();
    let Action::Load(load) = &mut schedule.steps[n / VARIANTS].action else {
        cursor.at = (n / VARIANTS + 1) * VARIANTS;
        return Offer::Skip;
    };
    let (every, lasts) = (load.every, load.lasts);
    match n % VARIANTS {
        0 => load.lasts = Duration::ZERO,
        1 => load.lasts = Duration::from_millis((lasts / 2).as_millis() as u64),
        2 => load.lasts = lasts.saturating_sub(every),
        _ if every * 2 <= lasts => load.every = every * 2,
        _ => return Offer::Skip,
    }
    Offer::from_option((load.lasts < lasts || load.every > every).then_some(schedule))
}

fn nth_event<Op>(best: &Schedule<Op>, step: usize, choice: usize) -> Option<When> {
    let nodes = best.nodes as usize;
    match choice {
        0 => (step > 0).then_some(When::After(Duration::ZERO)),
        1 => Some(When::On(Anchor::Elected(None), Duration::ZERO)),
        _ if choice < 2 + nodes => {
            let node = NodeId::from_index(choice - 2);
            Some(When::On(Anchor::Elected(Some(node)), Duration::ZERO))
        }
        _ => {
            // The nearest earlier request comes first.
            let request = step.checked_sub(choice - 1 - nodes)?;
            let is_request = matches!(best.steps.get(request)?.action, Action::Request { .. });
            is_request.then_some(When::On(Anchor::Acked(request), Duration::ZERO))
        }
    }
}

/// How complicated a *when* is; smaller is simpler.
fn complexity(when: &When) -> u32 {
    match when {
        When::At(Time::ZERO) => 0,
        When::After(delay) if delay.is_zero() => 1,
        When::On(_, delay) if delay.is_zero() => 2,
        When::After(_) | When::On(..) => 3,
        When::At(_) => 4,
    }
}

fn with_when<Op: Clone>(best: &Schedule<Op>, step: usize, when: When) -> Schedule<Op> {
    let mut schedule = best.clone();
    schedule.steps[step].when = when;
    schedule
}

fn shorter_delay(delay: Duration, variant: usize) -> Option<Duration> {
    let us = micros(delay);
    let less = reduced_micros(us, variant);
    (less < us).then(|| Duration::from_micros(less))
}

fn reduced_micros(us: u64, variant: usize) -> u64 {
    match variant {
        0 => 0,
        1 => us / 2,
        2 => us / 100_000 * 100_000,
        3 => us / 10_000 * 10_000,
        _ => us,
    }
}

/// Removes the idle time, which would be most of the cost of each further candidate.
pub(super) fn remove_idle_time<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    if best.header.idle.is_none() || cursor.next_below(1).is_none() {
        return Offer::Done;
    }
    let mut schedule = best.clone();
    schedule.header.idle = None;
    Offer::Try(schedule)
}
