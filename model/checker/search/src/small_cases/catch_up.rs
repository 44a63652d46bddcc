//! Finds the messages with which a node catches up after it has missed many operations.
//!
//! A transfer of a snapshot or a log often consists of messages that look like any others, so their kinds reveal no new
//! injection point. Only their position after the node's return does.

use schism_core::fault::Fault;
use schism_core::schedule::{Action, Schedule};
use schism_recording::injection_point::{InjectionPoint, PointEffect};
use schism_recording::trace::StepRecord;

/// A node that has missed fewer successful requests mostly gets them in one message.
pub(super) const MISSED_REQUESTS_MIN: usize = 20;
/// The number of messages that count.
const MESSAGES_MAX: usize = 8;

/// The first messages to the first node that restarts in a run, if that has missed many requests. `acknowledged` has
/// the steps whose requests succeeded.
pub(super) fn catch_up_messages<'a, Op>(
    schedule: &Schedule<Op>,
    (points, records): (&'a [InjectionPoint], &[StepRecord]),
    acknowledged: &[usize],
) -> Vec<&'a InjectionPoint> {
    let steps = schedule.steps.iter().zip(records).filter(|(_, record)| record.took_effect);
    let first = |is_wanted: fn(&Fault) -> bool| {
        let faults = steps
            .clone()
            .filter(|(it, _)| matches!(&it.action, Action::Fault(it) if is_wanted(it)));
        faults.filter_map(|(_, record)| Some((record.ran_at?.time, record.node?))).min()
    };
    let (Some((left, _)), Some((returned, node))) =
        (first(|it| it.kind().is_some()), first(|it| matches!(it, Fault::Restart { .. })))
    else {
        return Vec::new();
    };
    let sent = acknowledged.iter().filter_map(|step| records.get(*step)?.ran_at);
    let missed = sent.filter(|at| (left..returned).contains(&at.time));
    if missed.count() < MISSED_REQUESTS_MIN {
        return Vec::new();
    }
    let is_to_node = |it: &&InjectionPoint| {
        matches!(it.effect, PointEffect::Message { .. } | PointEffect::Reply { .. })
            && it.effect.peer() == Some(node)
            && it.at > returned
    };
    points.iter().filter(is_to_node).take(MESSAGES_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::history::Moment;
    use schism_history::id::NodeId;
    use schism_history::spec::kv::Op;
    use schism_history::time::Time;

    #[test]
    fn only_the_first_messages_after_many_missed_requests_count() {
        let requests = "@2ms c0 -> n1 put k1 1; ".repeat(MISSED_REQUESTS_MIN);
        let text = format!("nodes 3 quiet; {requests} @1ms crash n3; @10ms restart n3");
        let schedule: Schedule<Op> = text.parse().expect("it is valid");
        let records = Vec::from_iter(schedule.steps.iter().map(|step| StepRecord {
            ran_at: step.when.absolute_time().map(|time| Moment { time, order: 0 }),
            node: Some(NodeId(3)),
            took_effect: true,
            note: None,
        }));
        let points = Vec::from_iter((5..40).map(|millis| InjectionPoint {
            node: NodeId(1),
            role: "leader",
            at: Time::millis(millis),
            effect: PointEffect::Message { to: NodeId(2 + millis as u32 % 2), nth: 1 },
            kind: 0,
            crash_point: None,
        }));
        let times = |acknowledged: usize| {
            let steps = Vec::from_iter(0..acknowledged);
            let found = catch_up_messages(&schedule, (&points, &records), &steps);
            Vec::from_iter(found.iter().map(|it| it.at))
        };
        assert_eq!(times(MISSED_REQUESTS_MIN), [11, 13, 15, 17, 19, 21, 23, 25].map(Time::millis));
        assert_eq!(times(MISSED_REQUESTS_MIN - 1), []);
    }
}
