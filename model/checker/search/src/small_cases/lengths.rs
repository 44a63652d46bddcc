//! Derives the lengths of the faults and waits of small cases from the measured timeouts.

use crate::generate::endings::Pace;
use crate::generate::episodes::Scales;
use crate::generate::timeouts::Timeouts;
use schism_core::schedule::Timing;
use schism_history::time::{Time, micros};
use std::ops::Range;
use std::time::Duration;

/// A quiet system gets longer faults than its measured timeouts demand, because some timeouts have no visible effect.
/// They last for about this number of its idle events.
const IDLE_EVENTS: u32 = 250;
/// Cheap nodes without elections may have this many times as many, to outlast a measured timeout.
const CHEAP_FACTOR: u32 = 10;
/// The shortest and the longest of these faults, for cheap nodes and for programs.
const CHEAP_RANGE: [Duration; 2] = [Duration::from_millis(1_200), Duration::from_secs(5)];
const PROGRAM_RANGE: [Duration; 2] = [Duration::from_millis(2_500), Duration::from_secs(20)];
/// The time in which a system without elections finishes the background work of a request or a restart.
const BACKGROUND_WORK: Duration = Duration::from_millis(1_200);
/// It outlasts the usual timeouts of up to a minute.
const PATIENCE: Duration = Duration::from_secs(70);
/// A quiet program is watched for its periodic work for this number of its idle events, and at most this time.
const WATCHED_EVENTS: u32 = 2_000;
pub(super) const WATCHED_TIME_MAX: Duration = Duration::from_secs(75);

/// How long a fault lasts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) enum Span {
    /// It ends before a timeout expires.
    Brief,
    /// It ends shortly before the longest timeout.
    Late,
    /// It outlasts all timeouts that are cheap to wait for.
    Long,
    /// It outlasts all timeouts.
    Longest,
}

#[derive(Clone, Debug)]
pub(super) struct Lengths {
    /// The time for a few messages in a row.
    pub soon: Duration,
    /// The time after a request at which the cluster is at rest.
    pub rest: Duration,
    /// The time in which a node that has returned catches up.
    pub recovery: Duration,
    /// The time in which the periodic work that follows a write is done.
    pub background: Duration,
    /// The time after which each caller with a timeout has given up.
    pub patience: Duration,
    late: Duration,
    long: Duration,
    longest: Duration,
}

/// Rounds up to two digits, so that schedules are easy to read.
fn round_up(time: Duration) -> Duration {
    let unit = 10_u64.pow(micros(time).max(1).ilog10().saturating_sub(1));
    Duration::from_micros(micros(time).next_multiple_of(unit))
}

impl Lengths {
    /// `idle_gap` is the mean time between two events of an idle cluster; `None` in real time.
    pub(super) fn new(
        scales: &Scales,
        timing: &Timing,
        timeouts: &Timeouts,
        idle_gap: Option<Duration>,
    ) -> Lengths {
        let soon = (timing.latency * 6).max(scales.tick * 50).max(Duration::from_millis(10));
        let [least, most] = if scales.is_cheap { CHEAP_RANGE } else { PROGRAM_RANGE };
        let affordable = idle_gap.map(|gap| gap.saturating_mul(IDLE_EVENTS));
        let usual = match (timeouts.failover, affordable) {
            // A failover was measured once, and is often random itself.
            (Some(failover), Some(_)) => failover * 5 / 2,
            (None, Some(affordable)) => affordable.clamp(least, most),
            (Some(failover), None) => failover * 5 / 4,
            (None, None) => scales.focus.longest_pause,
        };
        let usual = usual.max(soon * 4);
        let factor = if scales.is_cheap && timeouts.failover.is_none() { CHEAP_FACTOR } else { 1 };
        let limit = (usual * 2).max(affordable.unwrap_or_default().saturating_mul(factor));
        let outlast =
            |timeout: Option<Duration>| round_up(usual.max(timeout.unwrap_or_default() * 3 / 2));
        let long = outlast(timeouts.long.iter().copied().find(|timeout| *timeout <= limit));
        let background = (long / 8).min(BACKGROUND_WORK).max(soon);
        Lengths {
            soon,
            rest: round_up(if timeouts.failover.is_some() { soon * 2 } else { background }),
            recovery: round_up(timeouts.failover.map_or(background, |it| it * 3 / 2).max(soon)),
            background: round_up(scales.background),
            // A node that backs off during the wait may need as long to recover.
            patience: if scales.is_cheap { timing.settle } else { PATIENCE }.max(long * 2),
            // TCP doubles its wait before each retransmission, so a segment can be twice as late as its link.
            late: round_up(timeouts.longest().unwrap_or(timing.client_timeout).min(long) * 9 / 20),
            long,
            longest: outlast(timeouts.longest()).max(long),
        }
    }

    /// The length of a run without requests that shows the periodic work of the nodes.
    pub(super) fn idle_time(scales: &Scales, timeouts: &Timeouts) -> Duration {
        let usual = if scales.is_cheap { CHEAP_RANGE[0] } else { Duration::from_secs(6) };
        timeouts.failover.map_or(usual, |failover| (failover * 2).clamp(usual / 4, usual))
    }

    /// The same for programs whose idle events have this mean time between them.
    pub(super) fn long_idle_time(idle_gap: Duration) -> Duration {
        round_up(idle_gap.saturating_mul(WATCHED_EVENTS).min(WATCHED_TIME_MAX))
    }

    /// Lets endings wait for work that an idle run has done this long after its write.
    pub(super) fn await_work(&mut self, delay: Duration) {
        self.background = self.background.max(round_up(delay * 5 / 4));
    }

    /// Lets the longest faults outlast a lease, unless that is too costly.
    pub(super) fn outlast_lease(&mut self, lease: &Range<Time>) {
        let length = lease.end.since(lease.start);
        if length <= WATCHED_TIME_MAX {
            self.longest = self.longest.max(round_up(length * 3 / 2));
        }
    }

    pub(super) const fn pace(&self) -> Pace {
        let Lengths { soon, recovery, background, long, .. } = *self;
        Pace { soon, recovery, absence: long, background }
    }

    pub(super) const fn of(&self, span: Span) -> Duration {
        match span {
            Span::Brief => self.soon,
            Span::Late => self.late,
            Span::Long => self.long,
            Span::Longest => self.longest,
        }
    }

    /// The length for a fault that ends by itself. It includes the requests at the end of the span.
    pub(super) fn with_requests(&self, span: Span) -> Duration {
        round_up(self.of(span) + self.soon * 8)
    }
}
