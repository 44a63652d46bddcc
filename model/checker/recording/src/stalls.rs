//! Decides whether an overloaded host, and not the system, can be why a run in real time missed a limit.

use schism_history::time::Time;
use std::time::Duration;

/// The intervals in which the host kept a run waiting, in order.
#[derive(Clone, Default, Debug)]
pub struct Stalls(Vec<(Time, Time)>);

/// Stalls are not measured finely enough for shorter periods.
const PERIOD_MIN: Duration = Duration::from_millis(20);

impl Stalls {
    /// Adds an interval that begins after all others have ended.
    pub fn record(&mut self, from: Time, until: Time) {
        self.0.push((from, until));
    }

    /// Says why a `limit` that was missed at `at` proves nothing: stalls fill more than a quarter of a
    /// period that ends then and is at least as long as the limit.
    #[must_use]
    pub fn explain_miss(&self, at: Time, limit: Duration) -> Option<String> {
        let mut stalled = Duration::ZERO;
        self.0.iter().rev().filter(|(from, _)| *from < at).find_map(|&(from, until)| {
            stalled += until.min(at).since(from);
            let period = at.since(from).max(limit).max(PERIOD_MIN);
            (stalled * 4 > period).then(|| {
                format!(
                    "the host stalled for more than a quarter of the {} ms before {at}; run fewer jobs or \
                     other programs",
                    period.as_millis()
                )
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn explains(intervals: &[(u64, u64)], at: u64, limit: u64) -> bool {
        let times =
            intervals.iter().map(|&(from, until)| (Time::millis(from), Time::millis(until)));
        Stalls(times.collect())
            .explain_miss(Time::millis(at), Duration::from_millis(limit))
            .is_some()
    }

    #[test]
    fn a_stall_counts_by_its_share_of_the_limit_and_by_its_distance() {
        assert!(!explains(&[], 1_000, 100));
        assert!(explains(&[(900, 930)], 1_000, 100));
        assert!(!explains(&[(900, 930)], 1_000, 500));
        assert!(!explains(&[(100, 130)], 1_000, 100));
        assert!(explains(&[(100, 600)], 1_000, 100));
        assert!(!explains(&[(990, 2_000), (3_000, 9_000)], 1_000, 100));
    }

    #[test]
    fn short_stalls_add_up() {
        let each = |length| (0..100).map(|n| (n * 10, n * 10 + length)).collect::<Vec<_>>();
        assert!(explains(&each(3), 1_000, 1_000));
        assert!(!explains(&each(2), 1_000, 1_000));
    }
}
