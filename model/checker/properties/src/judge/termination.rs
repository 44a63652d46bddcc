//! Checks that no node panics or runs for ever. These properties assume nothing about the system
//! under test, so they are part of every check.

use super::Property;
use super::replication::describe_entry;
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::internal::failure_name::{NO_PANIC, TERMINATES};
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::observation::Observation;
use schism_recording::trace::{End, Panic};
use schism_reference::fact::Fact;

/// The property that no node panics. The clause of a failure is the source location, so that the
/// shrinker does not mistake one panic for another.
#[derive(Clone, Copy, Default, Debug)]
pub struct NoPanic;

/// The property that each event causes a bounded amount of work, and that the run comes to an end.
#[derive(Clone, Copy, Default, Debug)]
pub struct Terminates;

impl<N: Node> Property<N> for NoPanic {
    fn name(&self) -> &str {
        NO_PANIC
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let End::Panicked(panic) = observation.end else { return Verdict::Pass };
        // The adapter has named a crash by its stack.
        let seen = observation.remarks.and_then(|remarks| remarks.violation.as_ref());
        if let Some(crash) = seen.filter(|seen| seen.failure.property == NO_PANIC) {
            return Verdict::Fail(crash.clone());
        }
        let (node, location, time) = (panic.node, &panic.location, panic.at.time);
        let mut failure = Failure { property: NO_PANIC.to_owned(), clause: location.clone() };
        if let Some((_, printed)) =
            panic.message.split_once(Panic::BEFORE_OUTPUT).filter(|_| location == Panic::EXIT)
        {
            failure = failure.with_cause(printed.rsplit(" | ").next().unwrap_or(printed));
        }
        if let Some(function) =
            observation.remarks.and_then(|it| it.processes.panic_function.as_ref())
        {
            failure = failure.with_detail(&format!("in {function}"));
        }
        Verdict::Fail(Violation {
            failure,
            headline: match location.as_str() {
                Panic::EXIT => format!("{node} ended without being stopped"),
                _ => format!("panic: {}", panic.message.lines().next().unwrap_or(location)),
            },
            explanation: format!(
                "{node} {} at {time}: {}{}",
                panic.describe(),
                panic.message,
                describe_restart(observation, node)
            ),
            rule: "a node handles every sequence of events; if it cannot continue, it stops itself"
                .to_owned(),
            at: time,
            nodes: vec![node],
            operations: Vec::new(),
        })
    }
}

/// Describes the log with which a restarted node came up, and the next entry, which other nodes
/// have. Libraries often panic because the disk lost something that the node had already told
/// others.
fn describe_restart<N: Node>(observation: &Observation<'_, N>, node: NodeId) -> String {
    let boots =
        observation.facts.iter().filter(|record| record.node == node && record.incarnation > 0);
    let last = boots.rev().find_map(|record| match record.fact {
        Fact::Booted { log_last, .. } => Some((record, log_last)),
        _ => None,
    });
    let Some((record, log_last)) = last else { return String::new() };
    let log = match log_last {
        0 => "an empty log".to_owned(),
        last => format!("a log that ends at index {last}"),
    };
    let missed = observation.facts.iter().rev().find_map(|other| match other.fact {
        Fact::Appended { index, entry } if other.node != node && index == log_last + 1 => {
            let what = describe_entry(observation.history, &entry);
            Some(format!(", where {} has {what} at index {index}", other.node))
        }
        _ => None,
    });
    format!(". It had started at {} with {log}{}", record.time, missed.unwrap_or_default())
}

impl<N: Node> Property<N> for Terminates {
    fn name(&self) -> &str {
        TERMINATES
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let (node, what) = match observation.end {
            End::Runaway { node, what } => (node, what),
            End::LimitReached { what } => {
                return Verdict::Unknown(format!("the run was too long: {what}"));
            }
            _ => return Verdict::Pass,
        };
        let clause = if node.is_some() { "a node runs away" } else { "the run has no end" };
        Verdict::Fail(Violation {
            failure: Failure { property: TERMINATES.to_owned(), clause: clause.to_owned() },
            headline: clause.to_owned(),
            explanation: match node {
                Some(node) => format!("{node} did not stop: {what}"),
                None => format!("the nodes did not stop: {what}"),
            },
            rule: "handling an event must end".to_owned(),
            at: observation.ended.time,
            nodes: node.iter().copied().collect(),
            operations: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::test_support::{Mute, Run, at};
    use schism_history::id::NodeId;
    use schism_history::spec::kv::PutGet;
    use schism_recording::trace::Panic;

    fn violation<P: Property<Mute<PutGet>>>(property: &P, end: End) -> Violation {
        match property.judge(&Run { end, ..Run::new() }.seen()) {
            Verdict::Fail(violation) => violation,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_panic_is_identified_by_its_location() {
        let end = End::Panicked(Panic {
            node: NodeId(2),
            at: at(1_300),
            message: "to_commit 5 is out of range [last_index 4]".to_owned(),
            location: "raft_log.rs:412".to_owned(),
        });
        let found = violation(&NoPanic, end);
        assert_eq!(found.failure.to_string(), "no panic: raft_log.rs:412");
        assert_eq!(
            found.explanation,
            "n2 panicked at raft_log.rs:412 at 1.300 s: to_commit 5 is out of range [last_index 4]"
        );
        assert_eq!((found.at, found.nodes), (at(1_300).time, vec![NodeId(2)]));
    }

    #[test]
    fn a_runaway_node_fails() {
        let what = "one event had 1048576 effects".to_owned();
        let found = violation(&Terminates, End::Runaway { node: Some(NodeId(3)), what });
        assert_eq!(found.failure.to_string(), "terminates: a node runs away");
        assert_eq!(found.explanation, "n3 did not stop: one event had 1048576 effects");
        assert_eq!(found.nodes, [NodeId(3)]);
    }

    #[test]
    fn a_run_that_settles_survives() {
        let run = Run::<PutGet>::new();
        assert_eq!(NoPanic.judge(&run.seen()), Verdict::Pass);
        assert_eq!(Terminates.judge(&run.seen()), Verdict::Pass);
    }
}
