//! Holds the timeouts of the system under test, and fits the start and the end of schedules to them.

use super::{CaseStyle, Shape};
use schism_core::schedule::{Anchor, Schedule, Step, When};
use schism_history::time::Time;
use std::time::Duration;

/// A long wait lasts up to this many times its timeout.
const WAIT_FACTOR: u32 = 3;

/// How long a system takes to react to faults.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Timeouts {
    /// The time until a new cluster accepts a write; zero if ordinary schedules leave that time.
    pub startup: Duration,
    /// The time until another node replaces a leader that is lost; `None` if none does.
    pub failover: Option<Duration>,
    /// The timeout that most schedules follow, if ordinary ones are too short even for a failover.
    pub main: Option<Duration>,
    /// The timeouts that ordinary faults do not outlast, the longest first.
    pub long: Vec<Duration>,
    /// For each of these, the first of the reactions that it stands for.
    pub first_reactions: Vec<Duration>,
}

impl Timeouts {
    /// Timeouts from the times after the start of a fault at which nodes reacted to it.
    pub fn from_reactions(
        style: CaseStyle,
        shape: &Shape,
        failover: Option<Duration>,
        mut reactions: Vec<Duration>,
    ) -> Timeouts {
        let covered = Timeouts::covered(style, shape);
        reactions.extend(failover);
        reactions.sort_unstable_by(|a, b| b.cmp(a));
        let mut long: Vec<Duration> = Vec::new();
        let mut first_reactions = Vec::new();
        for time in reactions.into_iter().filter(|time| *time > covered) {
            if long.last().is_none_or(|longer| time * WAIT_FACTOR <= *longer) {
                long.push(time);
            } else {
                first_reactions.pop();
            }
            first_reactions.push(time);
        }
        let main = failover.filter(|time| *time > covered);
        Timeouts { startup: Duration::ZERO, failover, main, long, first_reactions }
    }

    /// Adds a time that some faults must outlast.
    pub fn add_long(&mut self, time: Duration) {
        let position = self.long.partition_point(|longer| *longer > time);
        self.long.insert(position, time);
        self.first_reactions.insert(position, time);
    }

    /// The longest timeout that many ordinary faults outlast.
    pub fn covered(style: CaseStyle, shape: &Shape) -> Duration {
        match style {
            CaseStyle::Varied => shape.timing.linger.max(Duration::from_millis(800)),
            _ => Duration::from_millis(100),
        }
    }

    /// Whether ordinary schedules are too short for anything.
    pub fn are_long(&self) -> bool {
        !self.long.is_empty() || !self.startup.is_zero()
    }

    pub fn longest(&self) -> Option<Duration> {
        self.long.first().copied()
    }

    /// The time that a correct cluster may need to recover. Elections can fail several times in a row.
    pub fn settle(&self) -> Duration {
        let longest = self.longest().unwrap_or_default().max(self.startup);
        (longest * 4).max(self.main.unwrap_or_default() * 10)
    }

    /// Lets the steps that wait for an election wait long enough. The simulator gives up after the
    /// time to linger, or after two timeouts of a client.
    pub fn await_elections<Op>(&self, schedule: &mut Schedule<Op>) {
        let needed = self.main.unwrap_or_default() * WAIT_FACTOR;
        let timing = &mut schedule.timing;
        if needed > timing.client_timeout * 2 && schedule.steps.iter().any(awaits_election) {
            timing.linger = timing.linger.max(needed);
        }
    }

    /// Moves all steps behind the start of a cluster that takes this long to form.
    pub fn begin_after<Op>(startup: Duration, mut schedule: Schedule<Op>) -> Schedule<Op> {
        if startup.is_zero() {
            return schedule;
        }
        if let Some(first) = schedule.steps.first_mut().filter(|step| awaits_election(step)) {
            first.when = When::At(Time::ZERO);
        }
        schedule.delayed(startup)
    }
}

const fn awaits_election<Op>(step: &Step<Op>) -> bool {
    matches!(step.when, When::On(Anchor::Elected(_), _))
}
