//! Derives the times and amounts of a [`Walk`](super::Walk) from what is known about a system.

use super::{Limits, whole_micros};
use crate::generate::endings::Pace;
use crate::generate::timeouts::Timeouts;
use crate::generate::{CaseSource, CaseStyle, Focus, Routing, Shape};
use schism_history::time::{Time, micros};
use std::time::Duration;

/// The shortest wait for programs in virtual time, and for all nodes in real time.
const TICKS: [Duration; 2] = [Duration::from_micros(100), Duration::from_millis(1)];
/// The timeout of a system that has shown none, and that of a program's timers for background work.
const SHORT_TIMEOUT: Duration = Duration::from_millis(100);
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(1);

/// The facts about a system from which the sizes in its cases follow.
#[derive(Clone, Debug)]
pub struct Scales {
    pub focus: Focus,
    /// Whether runs cost little, and show the role of each node at all times.
    pub is_cheap: bool,
    /// The times after which the nodes react to an outage. There is at least one.
    pub timeouts: Vec<Duration>,
    /// The time in which a cluster surely finds a leader, if it elects one.
    pub election: Option<Duration>,
    /// The time in which the periodic work that follows a write is done.
    pub background: Duration,
    /// The shortest wait. A request takes a few dozen.
    pub tick: Duration,
    /// The time at which steps may begin.
    pub start: Time,
    /// The largest size of a value that the nodes are known to store; 0 if they get only numbers.
    pub value_size_max: u32,
    /// Maximum number of requests that may wait for an answer.
    pub open_requests_max: u32,
    /// `None` unless threads can be stalled.
    pub threads: Option<schism_core::fault::ThreadTraits>,
    /// Whether a power loss can take the files of the set-up.
    pub can_lose_set_up: bool,
    pub limits: Limits,
}

impl Scales {
    /// The scales of a system of which only the timeouts are known. Those below a failover are left out, since shorter
    /// waits are drawn anyway.
    pub fn new<Op>(source: &CaseSource<'_, Op>, shape: &Shape, known: &Timeouts) -> Scales {
        let failover = known.failover.map(|failover| failover.max(SHORT_TIMEOUT));
        let (focus, is_cheap) = match source.style {
            CaseStyle::Focused(focus) => (focus, false),
            _ => (focus_of_nodes(source.main_role(shape), failover, shape), true),
        };
        let least = known.failover.unwrap_or_default();
        let groups = known.long.iter().zip(&known.first_reactions);
        // Long waits last up to 2.5 timeouts, so some of them still outlast the last reaction.
        let mut timeouts: Vec<Duration> = groups
            .filter(|(last, _)| **last > least * 2)
            .map(|(last, first)| whole_micros(*last / 2).max(*first))
            .collect();
        timeouts.extend(failover);
        let is_declared = source.is_real_time && timeouts.is_empty() || is_cheap;
        if timeouts.is_empty() || is_cheap && failover.is_none() {
            let declared = focus.longest_pause.max(SHORT_TIMEOUT);
            timeouts.push(if is_declared { declared } else { SHORT_TIMEOUT });
        }
        let background = if is_cheap { shape.timing.linger } else { BACKGROUND_TIMEOUT };
        if !source.is_real_time && timeouts.iter().all(|timeout| *timeout * 2 < background) {
            timeouts.push(background);
        }
        let tick = match is_cheap && !source.is_real_time {
            true => Duration::from_micros((micros(shape.timing.latency) / 10).max(100)),
            false => TICKS[usize::from(source.is_real_time)],
        };
        Scales {
            focus,
            is_cheap,
            timeouts,
            election: failover.filter(|_| focus.holds_elections).map(|time| time * 3 / 2),
            background: whole_micros(background * 5 / 4),
            tick,
            start: Time::ZERO + known.startup,
            value_size_max: 0,
            open_requests_max: 1,
            threads: None,
            can_lose_set_up: false,
            limits: Limits::default(),
        }
    }

    /// The waits of an ending. A cluster that holds elections may need two attempts.
    pub(crate) fn pace(&self) -> Pace {
        let recovery = whole_micros(self.election.unwrap_or(self.background));
        Pace { soon: self.tick * 100, recovery, absence: recovery * 2, background: self.background }
    }
}

/// Describes nodes whose runner has declared no [`Focus`].
fn focus_of_nodes(
    main_role: Option<&'static str>,
    failover: Option<Duration>,
    shape: &Shape,
) -> Focus {
    Focus {
        main_role,
        holds_elections: main_role.is_some(),
        longest_pause: failover.unwrap_or(shape.timing.linger / 2),
        routing: Routing::AnyNode,
        overlaps_requests: false,
        takes_backups: false,
    }
}
