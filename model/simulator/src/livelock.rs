//! Ends a case of programs early if its nodes flood each other after all faults, and serve no request. Waiting for the
//! whole settle time would take minutes. The nodes might still recover, so the run has no verdict.

use super::Simulator;
use schism_core::node::Node;
use schism_history::history::Outcome;
use schism_history::time::Time;
use schism_recording::trace::End;
use std::time::Duration;

/// A flood counts after this time and this number of messages.
const FLOOD_TIME_MIN: Duration = Duration::from_secs(5);
const FLOOD_MESSAGES_MIN: u64 = 100_000;
/// Heartbeats and retries with a pause stay below this number of messages in a second.
const FLOOD_RATE_MIN: u64 = 5_000;
/// A run goes on to its verdict if that takes at most this time, or this number of messages.
const SHORT_WAIT: Duration = Duration::from_secs(20);
const AFFORDABLE_MESSAGES: u64 = 500_000;

/// The moment since which no request has succeeded, with the number of messages until then.
#[derive(Clone, Copy)]
pub(super) struct Standstill {
    since: Time,
    sent: u64,
}

impl Standstill {
    /// Describes the flood up to `now`, if it is too costly to follow for the time that is `left`.
    fn flood(self, now: Standstill, left: Duration) -> Option<String> {
        let (time, sent) = (now.since.since(self.since), now.sent - self.sent);
        let rate = sent / time.as_secs().max(1);
        let is_flood =
            time >= FLOOD_TIME_MIN && sent >= FLOOD_MESSAGES_MIN && rate >= FLOOD_RATE_MIN;
        let is_costly = left > SHORT_WAIT && rate * left.as_secs() > AFFORDABLE_MESSAGES;
        (is_flood && is_costly).then(|| {
            format!(
                "the nodes seem to be in a livelock: after all faults, they sent {sent} messages in {} s, and no \
                 request succeeded. A `settle` of at most {} s gives a verdict",
                time.as_secs(),
                SHORT_WAIT.as_secs()
            )
        })
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Called about once in each virtual second.
    #[cold]
    pub(super) fn end_livelock(&mut self) {
        let healed_at = self.trace.remarks.quiesced_at.filter(|_| self.early_judge.is_some());
        let Some(healed_at) = healed_at else { return };
        let now = Standstill { since: self.now, sent: self.trace.counts.sent };
        let first = *self.standstill.get_or_insert(now);
        let operations = self.trace.history.operations.iter().rev();
        let mut recent = operations.take_while(|it| it.invoked.time >= first.since);
        // The first request after an idle time is not overdue.
        let has_asked = recent.clone().any(|it| self.now.since(it.invoked.time) >= FLOOD_TIME_MIN);
        if recent.any(|it| matches!(it.outcome, Outcome::Ok(_))) {
            self.standstill = Some(now);
            return;
        }
        let left = self.schedule.timing.settle.saturating_sub(self.now.since(healed_at));
        if let Some(what) = first.flood(now, left).filter(|_| has_asked) {
            self.end.get_or_insert(End::LimitReached { what });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_flood_with_a_long_wait_ahead_counts() {
        let start = Standstill { since: Time::ZERO, sent: 0 };
        let ends = |(seconds, sent, left): (u64, u64, u64)| {
            let now = Standstill { since: Time::millis(seconds * 1_000), sent };
            start.flood(now, Duration::from_secs(left)).is_some()
        };
        let runs = [(5, 200_000, 85), (5, 200_000, 20), (2, 200_000, 85), (60, 200_000, 300)];
        assert_eq!(runs.map(ends), [true, false, false, false]);
    }
}
