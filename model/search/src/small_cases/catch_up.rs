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
