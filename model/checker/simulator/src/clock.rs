//! The clock of a node, which faults can make drift, jump or stop. It never goes backwards.
//!
//! Between two changes of speed the clock is linear in virtual time. Drift, jitter and a frozen
//! clock differ only in when the speed changes. A clock without faults costs one addition.

use schism_base::invariant;
use schism_history::time::Time;

#[derive(Clone, Debug)]
pub(crate) struct Clock {
    /// When the speed last changed, in microseconds of virtual time.
    since: u64,
    /// The reading of the clock at that moment, in microseconds.
    shown: u64,
    /// Speed in percent: 100 is correct, 0 is stopped.
    percent: u64,
    /// The step that injected the current clock fault.
    pub step: Option<usize>,
}

/// The correct speed, in percent.
const TRUE: u64 = 100;

impl Clock {
    pub(crate) const fn new() -> Clock {
        Clock { since: 0, shown: 0, percent: TRUE, step: None }
    }

    /// Whether the speed was ever changed.
    #[inline]
    pub(crate) const fn has_changed_speed(&self) -> bool {
        self.since != 0 || self.percent != TRUE
    }

    /// Whether the clock runs at less than half its speed. Timeouts of the node then take far too
    /// long.
    #[inline]
    pub(crate) const fn is_slow(&self) -> bool {
        2 * self.percent < TRUE
    }

    /// Speed in percent: 100 is correct, 0 is stopped.
    pub(crate) const fn percent(&self) -> u64 {
        self.percent
    }

    /// The reading of the clock at the virtual time `now`.
    #[inline]
    pub(crate) fn reading_at(&self, now: Time) -> Time {
        let passed = now.0.saturating_sub(self.since);
        let passed = if self.percent == TRUE { passed } else { self.scale(passed) };
        Time(self.shown.saturating_add(passed))
    }

    fn scale(&self, passed: u64) -> u64 {
        let passed = u128::from(passed) * u128::from(self.percent) / u128::from(TRUE);
        u64::try_from(passed).unwrap_or(u64::MAX)
    }

    /// The virtual time at which the clock shows `reading`; `None` if the clock has stopped before
    /// that.
    #[inline]
    pub(crate) fn time_of_reading(&self, reading: u64) -> Option<Time> {
        let remaining = reading.saturating_sub(self.shown);
        let remaining = match self.percent {
            TRUE => remaining,
            0 if remaining > 0 => return None,
            0 => 0,
            percent => {
                let remaining =
                    (u128::from(remaining) * u128::from(TRUE)).div_ceil(u128::from(percent));
                u64::try_from(remaining).unwrap_or(u64::MAX)
            }
        };
        Some(Time(self.since.saturating_add(remaining)))
    }

    /// Moves the clock ahead, by microseconds.
    pub(crate) const fn jump(&mut self, by: u64) {
        self.shown = self.shown.saturating_add(by);
    }

    /// Changes the speed, in percent, from `now` on.
    pub(crate) fn run_at(&mut self, percent: u64, now: Time) {
        invariant!(now.0 >= self.since, "the speed of a clock changes before its last change");
        self.shown = self.reading_at(now).0;
        self.since = now.0;
        self.percent = percent;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_of_reading_is_the_first_time_with_that_reading() {
        let mut clock = Clock::new();
        let mut now = 0;
        for (percent, lasts) in [(100, 70), (105, 1_001), (33, 500), (0, 40), (1_000, 7), (100, 9)]
        {
            let before = clock.reading_at(Time(now));
            clock.run_at(percent, Time(now));
            assert_eq!(clock.reading_at(Time(now)), before, "no speed makes it jump");
            for shows in before.0 + 1..before.0 + 300 {
                match clock.time_of_reading(shows) {
                    Some(at) => {
                        assert!(clock.reading_at(at).0 >= shows, "{percent} {shows}");
                        assert!(clock.reading_at(Time(at.0 - 1)).0 < shows, "{percent} {shows}");
                    }
                    None => assert_eq!(percent, 0),
                }
            }
            now += lasts;
        }
    }
}
