//! Shortens the waits between the steps of a costly schedule with few candidates. The cost of a run follows its virtual
//! time, so these candidates are cheap, and so are all after one that fails.

use super::{Cursor, Offer, PassContext, READABLE_STEPS_MAX};
use schism_core::schedule::{Schedule, When};
use schism_history::time::{Time, micros};
use std::time::Duration;

/// Shorter waits, in microseconds and all together, are not worth a run.
const WAITS_MIN: u64 = 2_000_000;

/// The steps that ran, in the order of their times. Each has the microseconds before it in which the schedule waited
/// only for the clock.
fn waits<Op>(best: &Schedule<Op>, context: &PassContext) -> Vec<(usize, u64)> {
    let observed = context.observed_steps.iter().enumerate();
    let mut times: Vec<(Time, usize)> =
        observed.filter_map(|(step, (time, _))| Some(((*time)?, step))).collect();
    times.sort_unstable();
    let mut before = Time::ZERO;
    let wait = |(time, step): (Time, usize)| {
        let gap = time.0 - std::mem::replace(&mut before, time).0;
        match best.steps[step].when {
            When::At(_) => (step, gap),
            When::After(delay) | When::On(_, delay) => (step, gap.min(micros(delay))),
        }
    };
    times.into_iter().map(wait).collect()
}

/// The schedule in which each wait is at most what `limit` returns for its step. Later steps move with it.
fn with_waits<Op: Clone>(
    best: &Schedule<Op>,
    waits: &[(usize, u64)],
    limit: impl Fn(usize) -> u64,
) -> Schedule<Op> {
    let (mut schedule, mut saved) = (best.clone(), 0);
    for &(step, wait) in waits {
        let excess = wait.saturating_sub(limit(step));
        saved += excess;
        match &mut schedule.steps[step].when {
            When::At(time) => time.0 = time.0.saturating_sub(saved),
            When::After(delay) | When::On(_, delay) => *delay -= Duration::from_micros(excess),
        }
    }
    schedule
}

/// Cuts the longest waits, so that a third of all waiting is left. It does so again if that has worked, or once half of
/// the steps are gone.
///
/// `cursor.size` and `cursor.at` are the steps and the milliseconds of waiting at the last attempt.
pub(super) fn cut_long_waits<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let waits = waits(best, context);
    let sum_up_to = |limit: u64| waits.iter().map(|(_, wait)| limit.min(*wait)).sum::<u64>();
    let total = sum_up_to(u64::MAX);
    let now = Cursor { size: best.steps.len(), at: (total / 1_000) as usize, started: true };
    let is_due = !cursor.started || now.size * 2 <= cursor.size || now.at * 2 <= cursor.at;
    if total < WAITS_MIN || !is_due {
        return Offer::Done;
    }
    *cursor = now;
    let round = (0..9).flat_map(|power| [1, 2, 3, 5, 7].map(|digit| digit * 10_u64.pow(power)));
    let limit = round.take_while(|limit| sum_up_to(*limit) <= total / 3).last().unwrap_or(0);
    Offer::Try(with_waits(best, &waits, |_| limit))
}

/// Lets all steps of a short schedule follow each other at once, or else each one that can.
pub(super) fn close_gaps<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    let Some(n) = cursor.next_below(len + 1).filter(|_| len <= 2 * READABLE_STEPS_MAX) else {
        return Offer::Done;
    };
    let is_closed = |step: usize| n == 0 || step + n == len;
    let limit = |step| if is_closed(step) { 0 } else { u64::MAX };
    let mut schedule = with_waits(best, &waits(best, context), limit);
    for (index, step) in schedule.steps.iter_mut().enumerate().filter(|it| is_closed(it.0)) {
        step.when = match step.when {
            When::On(anchor, _) => When::On(anchor, Duration::ZERO),
            _ if index == 0 => When::At(Time::ZERO),
            _ => When::After(Duration::ZERO),
        };
    }
    Offer::Try(schedule)
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::spec::kv::Op;

    #[test]
    fn only_long_waits_for_the_clock_become_shorter() {
        let parse = |steps: &str| -> Schedule<Op> {
            format!("nodes 3 quiet; {steps}").parse().expect("it is valid")
        };
        let best = parse("@20s crash n1; @elected pause n2; @+10s heal; @39010ms restart n1");
        let times = [20_000, 29_000, 39_000, 39_010];
        let observed_steps = times.map(|ms| (Some(Time::millis(ms)), None)).into();
        let context = PassContext { observed_steps, ..PassContext::default() };
        let mut cursor = Cursor::default();
        let Offer::Try(shorter) = cut_long_waits(&best, &context, &mut cursor) else {
            panic!("there is no candidate")
        };
        assert_eq!(
            shorter,
            parse("@3s crash n1; @elected pause n2; @+3s heal; @15010ms restart n1")
        );
        assert!(matches!(cut_long_waits(&best, &context, &mut cursor), Offer::Done));
    }
}
