//! Ends a case of programs early if its nodes flood each other after all faults, and serve no request. Such a run would
//! reach the limit of events before the settle time, so waiting would give no verdict either.

use super::Simulator;
use crate::history::Outcome;
use crate::node::Node;
use crate::time::Time;
use crate::trace::End;
use std::time::Duration;

/// A flood counts after this time and this number of messages.
const FLOOD_TIME_MIN: Duration = Duration::from_secs(5);
const FLOOD_MESSAGES_MIN: u64 = 100_000;

/// The moment since which no request has succeeded, with the counts of the run at that moment.
#[derive(Clone, Copy)]
pub(super) struct Standstill {
    since: Time,
    events: u64,
    sent: u64,
}

impl Standstill {
    /// Describes the flood up to `now`, if it would exceed `events_max` within the time that is `left`.
    fn flood(self, now: Standstill, left: Duration, events_max: u64) -> Option<String> {
        let (time, sent) = (now.since.since(self.since), now.sent - self.sent);
        let rate = (now.events - self.events) / time.as_secs().max(1);
        let is_endless = now.events + rate * left.as_secs() > events_max;
        (time >= FLOOD_TIME_MIN && sent >= FLOOD_MESSAGES_MIN && is_endless).then(|| {
            format!(
                "the nodes seem to be in a livelock: after all faults, they sent {sent} messages in {} s, and no \
                 request succeeded. A shorter `settle` gives a verdict",
                time.as_secs()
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
        let counts = self.trace.counts;
        let now = Standstill { since: self.now, events: counts.events, sent: counts.sent };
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
        if let Some(what) = first.flood(now, left, self.events_max).filter(|_| has_asked) {
            self.end.get_or_insert(End::LimitReached { what });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_flood_that_would_reach_the_limit_counts() {
        let start = Standstill { since: Time::ZERO, events: 0, sent: 0 };
        let ends = |(seconds, sent, left): (u64, u64, u64)| {
            let now = Standstill { since: Time::millis(seconds * 1_000), events: 400_000, sent };
            start.flood(now, Duration::from_secs(left), 5_000_000).is_some()
        };
        let runs = [(5, 200_000, 85), (5, 200_000, 20), (2, 200_000, 85), (5, 500, 85)];
        assert_eq!(runs.map(ends), [true, false, false, false]);
    }
}
