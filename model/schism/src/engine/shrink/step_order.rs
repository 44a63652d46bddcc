//! Sorts the steps of a failing schedule into the order in which they happened, so that a report
//! numbers them in that order.

use crate::engine::execute::time_limits::skips_reruns;
use crate::engine::execute::{Engine, Purpose};
use crate::engine::subject::RunVerdict;
use schism_core::schedule::{Anchor, Schedule, Step, When};
use schism_history::internal::sorting::sort_by_key;
use schism_recording::trace::StepRecord;
use schism_search::any_node::AnyOp;

/// The schedule with sorted steps, if it then fails in the same way and at the same time.
/// Otherwise the schedule as it is.
pub(crate) fn sort_steps(engine: &Engine, schedule: Schedule<AnyOp>) -> Schedule<AnyOp> {
    if !engine.capabilities().repeats
        || schedule.has_expectations()
        || skips_reruns(&engine.subject, &engine.settings)
    {
        return schedule;
    }
    let (trace, RunVerdict::Broken(before)) = engine.run(&schedule, Purpose::Verdict(None)) else {
        return schedule;
    };
    let fails_alike = |sorted: &Schedule<AnyOp>| match engine
        .run(sorted, Purpose::Candidate(&before.failure))
        .1
    {
        RunVerdict::Broken(now) => (&now.failure, now.at) == (&before.failure, before.at),
        _ => false,
    };
    sorted(&schedule, &trace.steps).filter(fails_alike).unwrap_or(schedule)
}

/// `None` if the steps are in order already, or cannot be sorted.
fn sorted<Op: Clone>(schedule: &Schedule<Op>, records: &[StepRecord]) -> Option<Schedule<Op>> {
    let mut order: Vec<usize> = (0..records.len()).collect();
    sort_by_key(&mut order, |step| records[*step].ran_at.map_or(u64::MAX, |at| at.order));
    if order.is_sorted() {
        return None;
    }
    let time_of = |step: usize| records[step].ran_at.map(|at| at.time);
    let mut sorted = schedule.without_steps();
    for (position, &old) in order.iter().enumerate() {
        let earlier = &order[..position];
        let renumber = |step: usize| earlier.iter().rposition(|other| *other == step);
        let Step { when, action } = schedule.steps.get(old)?.clone();
        let when = match when {
            When::At(_) => when,
            When::On(Anchor::Acked(step), delay) => When::On(Anchor::Acked(renumber(step)?), delay),
            When::On(Anchor::Answered(step), delay) => {
                When::On(Anchor::Answered(renumber(step)?), delay)
            }
            // All other times count from the step before.
            _ if earlier.last().copied() == old.checked_sub(1) => when,
            // The event still comes after the step that is now before this one.
            When::On(_, delay) if time_of(*earlier.last()?)? + delay < time_of(old)? => when,
            _ => When::At(time_of(old)?),
        };
        sorted.steps.push(Step { when, action });
    }
    Some(sorted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::history::Moment;
    use schism_history::spec::kv;
    use schism_history::time::Time;

    #[test]
    fn sorted_steps_keep_their_times_and_what_they_wait_for() {
        let parse = |text: &str| text.parse::<Schedule<kv::Op>>().expect("a schedule");
        let given = parse(
            "nodes 3; @50ms crash n2; @10ms c0 -> n1 get k1; @acked 2 heal; @+60ms restart n2",
        );
        let records = [50, 10, 20, 80].map(|ms| StepRecord {
            ran_at: Some(Moment { order: ms, time: Time::millis(ms) }),
            ..StepRecord::default()
        });
        let expected = parse(
            "nodes 3; @10ms c0 -> n1 get k1; @acked 1 heal; @50ms crash n2; @80ms restart n2",
        );
        assert_eq!(sorted(&given, &records), Some(expected));
    }
}
