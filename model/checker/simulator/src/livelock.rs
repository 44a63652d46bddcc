//! Fails a run whose nodes keep each other busy after all faults, and do not recover. Simulating the whole wait for
//! their recovery could take minutes.
//!
//! Programs are in a livelock if they flood each other and serve no request. Nodes whose events the simulator knows are
//! in one if only messages drive them, and those messages repeat.

use super::Simulator;
use super::event_queue::MessageInTransit;
use schism_core::node::Node;
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::internal::failure_name::LIVELOCK;
use schism_history::internal::text::join_nodes;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_history::verdict::{Failure, Violation};
use schism_recording::trace::End;
use schism_reference::fact::Fact;
use std::collections::BTreeSet;
use std::time::Duration;

/// A flood counts once requests have failed for this time, and for one part in this many of the settle time.
const FLOOD_TIME_MIN: Duration = Duration::from_secs(20);
const SETTLE_PARTS: u32 = 4;
/// Heartbeats and retries with a pause stay below this number of messages in a second.
const FLOOD_RATE_MIN: u64 = 5_000;

/// An exchange is endless after this time and this number of messages without a new one.
const REPEAT_TIME_MIN: Duration = Duration::from_secs(1);
const REPEATS_MIN: u64 = 1_000;
/// An exchange with more different messages than this is watched anew.
const DISTINCT_MAX: usize = 10_000;

/// The moment since which no request has succeeded, with the number of messages until then.
#[derive(Clone, Copy)]
pub(super) struct Standstill {
    since: Time,
    sent: u64,
}

impl Standstill {
    /// Describes the flood up to `now`, if there is one. Requests have failed for the time `waited`.
    fn flood(self, now: Standstill, waited: Duration, settle: Duration) -> Option<String> {
        let (seconds, sent) = (now.since.since(self.since).as_secs(), now.sent - self.sent);
        let is_overdue = waited >= FLOOD_TIME_MIN.max(settle / SETTLE_PARTS);
        (is_overdue && sent >= FLOOD_RATE_MIN * seconds).then(|| {
            format!(
                "after all faults had ended, the nodes sent {sent} messages in {seconds} s, and no request \
                 succeeded. If they only need more time, raise `settle`."
            )
        })
    }
}

/// The messages that have arrived while replicas were behind, and no timer was set.
#[derive(Default)]
pub(super) struct Exchange {
    /// A hash of each message together with its link.
    distinct: BTreeSet<u64>,
    /// The number of facts that have been looked at.
    facts: usize,
    /// The time of the last new message or fact.
    changed_at: Time,
    /// The number of messages since then, and their receivers.
    repeats: u64,
    nodes: BTreeSet<NodeId>,
}

impl<N: Node> Simulator<'_, N> {
    fn ends_livelocks(&self) -> bool {
        self.processes.first().is_some_and(|it| !it.io.host.options.waits_out_livelocks)
    }

    fn fail_by_livelock(&mut self, explanation: String, nodes: Vec<NodeId>) {
        self.trace.remarks.violation.get_or_insert(Violation {
            failure: Failure { property: "converges".to_owned(), clause: LIVELOCK.to_owned() },
            headline: LIVELOCK.to_owned(),
            explanation,
            rule:
                "after all faults have ended, the messages between the nodes lead to their recovery"
                    .to_owned(),
            at: self.now,
            nodes,
            operations: Vec::new(),
        });
        self.end.get_or_insert(End::Open);
    }

    /// Called about once in each virtual second.
    #[cold]
    pub(super) fn watch_flood(&mut self) {
        if self.environment.harness.is_none()
            || self.phase.quiesce.is_none()
            || !self.ends_livelocks()
        {
            return;
        }
        let now = Standstill { since: self.now, sent: self.trace.counts.sent };
        let first = *self.loops.standstill.get_or_insert(now);
        let operations = self.trace.history.operations.iter().rev();
        let recent = operations.take_while(|it| it.invoked.time >= first.since);
        if recent.clone().any(|it| matches!(it.outcome, Outcome::Ok(_))) {
            self.loops.standstill = Some(now);
            return;
        }
        // An idle time before the first request does not count.
        let waited = recent.last().map_or(Duration::ZERO, |it| self.now.since(it.invoked.time));
        if let Some(explanation) = first.flood(now, waited, self.schedule.timing.settle) {
            self.fail_by_livelock(explanation, Vec::new());
        }
    }

    /// Called for each message that arrives after all faults have ended.
    pub(super) fn watch_exchange(&mut self, message: &MessageInTransit<N>) {
        let behind_at = self.phase.quiesce.as_ref().and_then(super::Quiesce::behind_at);
        let Some(behind_at) = behind_at.filter(|_| {
            self.processes.iter().all(|it| it.timers.is_empty())
                && self.mode.state_tracker.is_none()
                && self.ends_livelocks()
        }) else {
            self.loops.exchange = None;
            return;
        };
        let MessageInTransit { from, to, body, .. } = message;
        let (now, facts) = (self.now, &self.trace.facts);
        // A node that looks at its clock may be waiting for a deadline.
        let reads_clock = self.processes[to.index()].io.read_clock.take();
        let exchange = self.loops.exchange.get_or_insert_default();
        if exchange.distinct.len() > DISTINCT_MAX {
            exchange.distinct.clear();
        }
        let is_new =
            exchange.distinct.insert(Seed(0).fork_by_hash((from, to, format!("{body:?}"))).0);
        let new_facts = &facts[std::mem::replace(&mut exchange.facts, facts.len())..];
        // The answers to the final reads are no progress, and only some runs record the details.
        let is_progress = |fact: &Fact| !fact.is_detail() && !matches!(fact, Fact::Acked { .. });
        let has_progress = new_facts.iter().any(|it| is_progress(&it.fact));
        if is_new || reads_clock || has_progress {
            (exchange.changed_at, exchange.repeats) = (now, 0);
            exchange.nodes.clear();
            return;
        }
        exchange.repeats += 1;
        exchange.nodes.insert(*to);
        if exchange.repeats >= REPEATS_MIN
            && behind_at.min(now) >= exchange.changed_at + REPEAT_TIME_MIN
        {
            let nodes = Vec::from_iter(exchange.nodes.iter().copied());
            let explanation = format!(
                "after all faults had ended, {} kept exchanging messages without end, but the replicas did not \
                 catch up. The last {} messages only repeated earlier ones, and no node had set a timer.",
                join_nodes(nodes.iter().copied()),
                exchange.repeats
            );
            self.fail_by_livelock(explanation, nodes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_flood_during_a_long_wait_for_a_response_counts() {
        let start = Standstill { since: Time::ZERO, sent: 0 };
        let fails = |(sent, waited, settle): (u64, u64, u64)| {
            let now = Standstill { since: Time::millis(30_000), sent };
            start.flood(now, Duration::from_secs(waited), Duration::from_secs(settle)).is_some()
        };
        let runs = [(200_000, 30, 90), (100_000, 30, 90), (200_000, 5, 10), (200_000, 30, 300)];
        assert_eq!(runs.map(fails), [true, false, false, false]);
    }
}
