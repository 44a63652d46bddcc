//! Detects when the host machine, rather than a node, causes delays.
//!
//! A late timer shows that the machine stalled. But if handling events takes all the time, for
//! example on a slow disk, messages wait although timers are on time. So a period that is almost
//! filled with work counts as a stall too.

use schism::Time;
use std::time::Duration;

/// How long the host machine kept nodes waiting, for a timer, a disk or each other.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct HostStall {
    /// The longest single wait.
    pub longest: Duration,
    /// When the longest wait ended.
    pub ended_at: Time,
    /// The current measuring window: its start, and the time spent working since then.
    window: (Time, Duration),
    /// Total length of the latest windows in a row that had hardly any idle time.
    saturated: Duration,
}

impl HostStall {
    /// Records a wait that ended at `at`.
    pub(super) fn record_wait(&mut self, late: Duration, at: Time) {
        if late > self.longest {
            (self.longest, self.ended_at) = (late, at);
        }
    }

    /// Adds work that was done until `now`. Returns `None` until the measuring window has lasted
    /// for `window`, and also if it had enough idle time. Otherwise returns the total length of the
    /// windows in a row that had hardly any.
    pub(super) fn record_work(
        &mut self,
        work: Duration,
        now: Time,
        window: Duration,
    ) -> Option<Duration> {
        let (since, done) = &mut self.window;
        *done += work;
        let passed = now.since(*since);
        if passed < window {
            return None;
        }
        let full = *done > passed * 3 / 4;
        self.saturated = if full { self.saturated + passed } else { Duration::ZERO };
        self.window = (now, Duration::ZERO);
        full.then_some(self.saturated)
    }

    /// Why a missed time limit proves nothing; `None` if no wait was longer than `allowed`.
    pub(super) fn inconclusive_reason(&self, allowed: Duration) -> Option<String> {
        let ms = |time: Duration| time.as_micros().div_ceil(1_000);
        (self.longest > allowed).then(|| {
            format!(
                "the host stalled: it delayed nodes by {} ms, until {}; {} ms are allowed",
                ms(self.longest),
                self.ended_at,
                ms(allowed)
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Duration = Duration::from_millis(50);

    #[test]
    fn only_continuous_work_counts_as_a_delay() {
        let mut stall = HostStall::default();
        let mut worked = |ms: u64, now: u64| {
            stall.record_work(Duration::from_millis(ms), Time::millis(now), WINDOW)
        };
        assert_eq!([worked(10, 20), worked(10, 40), worked(10, 60)], [None; 3]);
        // From here on there is hardly any idle time.
        assert_eq!([worked(15, 75), worked(15, 90)], [None; 2]);
        assert_eq!(worked(15, 110), Some(Duration::from_millis(50)));
        assert_eq!(worked(50, 160), Some(Duration::from_millis(100)));
        assert_eq!(worked(10, 210), None);
        assert_eq!(worked(45, 260), Some(Duration::from_millis(50)));
    }

    #[test]
    fn a_run_is_inconclusive_if_the_longest_stall_exceeds_the_limit() {
        let mut stall = HostStall::default();
        stall.record_wait(Duration::from_micros(30_001), Time::millis(70));
        stall.record_wait(Duration::from_millis(20), Time::millis(90));
        assert_eq!(stall.inconclusive_reason(Duration::from_millis(31)), None);
        let told = "the host stalled: it delayed nodes by 31 ms, until 0.070 s; 30 ms are allowed";
        assert_eq!(stall.inconclusive_reason(Duration::from_millis(30)).as_deref(), Some(told));
    }
}
