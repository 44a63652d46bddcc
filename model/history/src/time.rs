//! Virtual time, in whole microseconds since the start of the run. Runs never read the real clock.
//! Only the code that starts them does, for budgets and reported durations.

use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

/// A point in virtual time, in microseconds since the start of the run.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Time(pub u64);

impl Time {
    /// The start of the run.
    pub const ZERO: Time = Time(0);

    /// The time `ms` milliseconds after the start of the run.
    #[must_use]
    pub const fn millis(ms: u64) -> Time {
        Time(ms * 1_000)
    }

    /// The time since `earlier`; zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Time) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Time {
    type Output = Time;
    #[inline]
    fn add(self, span: Duration) -> Time {
        Time(self.0.saturating_add(micros(span)))
    }
}

impl Sub<Duration> for Time {
    type Output = Time;
    #[inline]
    fn sub(self, span: Duration) -> Time {
        Time(self.0.saturating_sub(micros(span)))
    }
}

impl fmt::Display for Time {
    /// Prints seconds with three decimals: `1.300 s`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = (self.0 + 500) / 1_000;
        write!(f, "{}.{:03} s", ms / 1_000, ms % 1_000)
    }
}

/// Converts a duration to microseconds, the unit of virtual time. Saturates at [`u64::MAX`].
#[inline]
#[must_use]
pub const fn micros(span: Duration) -> u64 {
    span.as_secs().saturating_mul(1_000_000).saturating_add(span.subsec_micros() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::internal::text::DurationText;

    #[test]
    fn times_read_as_seconds_and_durations_in_their_largest_whole_unit() {
        assert_eq!(Time(1_300_400).to_string(), "1.300 s");
        assert_eq!(DurationText(150_000).to_string(), "150ms");
        assert_eq!(DurationText(2_000_000).to_string(), "2s");
        assert_eq!(DurationText(0).to_string(), "0ms");
        assert_eq!(DurationText(1_500).to_string(), "1500us");
    }
}
