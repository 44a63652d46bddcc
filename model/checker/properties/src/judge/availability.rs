//! Checks that writes end in time while a leader is undisturbed.

use super::Property;
use schism_core::node::Node;
use schism_core::schedule::Timing;
use schism_history::spec::Spec;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::observation::Observation;
use schism_recording::trace::StableLeaderInterval;
use std::time::Duration;

/// The property that an undisturbed leader ends each write within a time limit. A refusal counts as
/// an end.
#[derive(Clone, Copy, Debug)]
pub struct Available {
    bound: Duration,
    grace: Duration,
    /// Whether the times grow with the latency of the links.
    scales: bool,
}

const PROPERTY: &str = "available";
const CLAUSE: &str = "a healthy leader does not answer a write";

impl Available {
    /// Writes must end within `bound` if they are sent to a leader that has been undisturbed for
    /// three times as long. Writes that a client gives up earlier are not checked, so `bound` must
    /// be shorter than the clients' timeout.
    #[must_use]
    pub fn within(bound: Duration) -> Available {
        Available { bound, grace: bound * 3, scales: false }
    }

    /// Makes the bound apply to links with the default latency of 5 ms, and grow in proportion if the
    /// schedule has slower links or distant regions.
    #[must_use]
    pub fn scaled_with_latency(self) -> Available {
        Available { scales: true, ..self }
    }

    /// The property with the times for this run.
    fn for_latency(self, latency: Duration) -> Available {
        let usual = Timing::DEFAULT.latency;
        if !self.scales || latency <= usual {
            return self;
        }
        let micros = self.bound.as_micros() * latency.as_micros() / usual.as_micros();
        Available::within(Duration::from_micros(micros as u64))
    }
}

impl<N: Node> Property<N> for Available {
    fn name(&self) -> &str {
        PROPERTY
    }

    fn judges_responses(&self) -> bool {
        false
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn has_evidence(&self, observation: &Observation<'_, N>) -> bool {
        !observation.stable_leaders().is_empty()
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let latency = observation.remarks.map_or(Duration::ZERO, |remarks| remarks.link_latency);
        let limits = self.for_latency(latency);
        for (position, operation) in observation.history.operations.iter().enumerate() {
            let due = operation.invoked.time + limits.bound;
            // An operation without an answer at the end of the run has equal orders for its start
            // and end.
            let open = operation.completed.order == operation.invoked.order;
            let ended = !open && operation.completed.time <= due;
            if operation.was_resent || N::Spec::is_read(&operation.op) || ended {
                continue;
            }
            let settled = |interval: &&StableLeaderInterval| {
                Some(interval.leader) == operation.node
                    && interval.from + limits.grace <= operation.invoked.time
                    && due < interval.until
            };
            if let Some(interval) = observation.stable_leaders().iter().find(settled) {
                return Verdict::Fail(limits.violation(observation, position, interval));
            }
        }
        Verdict::Pass
    }
}

impl Available {
    fn violation<N: Node>(
        &self,
        observation: &Observation<'_, N>,
        position: usize,
        interval: &StableLeaderInterval,
    ) -> Violation {
        let operation = &observation.history.operations[position];
        let StableLeaderInterval { leader, term, from, .. } = *interval;
        let (client, op) = (operation.request.client, &operation.op);
        Violation {
            failure: Failure { property: PROPERTY.to_owned(), clause: CLAUSE.to_owned() },
            headline: format!("{op} is not answered in time by a healthy leader"),
            explanation: format!(
                "{client}'s {op}, asked of {leader} at {}, had no answer {} ms later. {leader} had \
                 led term {term} undisturbed since {from}: it and a quorum were healthy and \
                 connected.",
                operation.invoked.time,
                self.bound.as_millis(),
            ),
            rule: format!(
                "a write asked of a leader that has been undisturbed for {} ms ends within {} ms \
                 (a leader that can reach a quorum makes progress)",
                self.grace.as_millis(),
                self.bound.as_millis(),
            ),
            at: operation.invoked.time + self.bound,
            nodes: vec![leader],
            operations: vec![position],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::test_support::{Mute, Run, history};
    use schism_history::id::NodeId;
    use schism_history::spec::kv::PutGet;
    use schism_history::time::Time;

    fn verdict(line: &str, leader: u32, from: u64, until: u64) -> Verdict {
        let interval = StableLeaderInterval {
            leader: NodeId(leader),
            term: 2,
            from: Time::millis(from),
            until: Time::millis(until),
        };
        let run = Run::<PutGet> { history: history(line), ..Run::new() };
        let intervals = [interval];
        let seen = Observation::<Mute<PutGet>> { stable_leaders: &intervals, ..run.seen() };
        Available::within(Duration::from_millis(100)).judge(&seen)
    }

    #[test]
    fn a_write_that_a_healthy_leader_does_not_answer_fails() {
        let Verdict::Fail(found) = verdict("1000..2000 c0 n1 put k1 5 -> unknown", 1, 700, 1500)
        else {
            panic!("it is not found")
        };
        assert_eq!(
            found.failure.to_string(),
            "available: a healthy leader does not answer a write"
        );
        assert_eq!(
            found.explanation,
            "c0's put k1 5, asked of n1 at 1.000 s, had no answer 100 ms later. n1 had led term 2 \
             undisturbed since 0.700 s: it and a quorum were healthy and connected."
        );
    }

    #[test]
    fn only_a_scaled_bound_grows_and_only_on_slow_links() {
        let plain = Available::within(Duration::from_millis(100));
        let bound = |of: Available, ms| of.for_latency(Duration::from_millis(ms)).bound.as_millis();
        assert_eq!([0, 5, 45].map(|ms| bound(plain.scaled_with_latency(), ms)), [100, 100, 900]);
        assert_eq!(bound(plain, 45), 100);
    }

    #[test]
    fn a_write_in_time_or_during_a_fault_passes() {
        for (line, leader, from, until) in [
            ("1000..1100 c0 n1 put k1 5 -> ok", 1, 700, 1500),
            ("1000..1100 c0 n1 put k1 5 -> refused", 1, 700, 1500),
            // Another node leads; the leader is too new; a fault comes before the time limit.
            ("1000..2000 c0 n1 put k1 5 -> unknown", 2, 700, 1500),
            ("1000..2000 c0 n1 put k1 5 -> unknown", 1, 701, 1500),
            ("1000..2000 c0 n1 put k1 5 -> unknown", 1, 700, 1100),
            // Reads are not checked.
            ("1000..2000 c0 n1 get k1 -> unknown", 1, 700, 1500),
        ] {
            assert_eq!(verdict(line, leader, from, until), Verdict::Pass, "{line}");
        }
    }
}
