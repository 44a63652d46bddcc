//! Records the periods of a run without steps and without faults. Only their traffic and their resources can be
//! compared, because load and faults raise both for good reasons.

use schism_core::warning::WarningKind;
use schism_history::id::NodeId;
use schism_history::time::Time;
use std::collections::BTreeMap;
use std::time::Duration;

/// Shorter periods are not recorded.
pub const IDLE_MIN: Duration = Duration::from_secs(2);
/// Resources are measured only if the schedule has the same fault this number of times.
pub const REPETITIONS_MIN: usize = 3;
/// Messages are counted in this number of seconds of a period.
const SECONDS_MAX: usize = 3_600;

/// The first fault after an idle period.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outage {
    pub step: usize,
    /// As in the schedule. It is empty unless the schedule repeats the fault.
    pub text: String,
}

#[derive(Clone, Debug)]
pub struct IdlePeriod {
    pub from: Time,
    pub until: Time,
    /// The last one before it.
    pub outage: Option<Outage>,
    /// Number of writes that clients have sent so far. Each test command counts as one.
    pub writes: usize,
    /// Whether a setup has succeeded, or else a write.
    pub has_formed: bool,
    /// Number of messages in each whole second.
    pub messages: Vec<u64>,
    pub busiest_node: NodeId,
    /// For each kind of leak and each sort of resource, the amount that each node holds at the end.
    pub resources: BTreeMap<(WarningKind, String), BTreeMap<NodeId, u64>>,
}

/// The idle periods so far, and the state of the current one.
#[derive(Clone, Default, Debug)]
pub struct IdleLog {
    pub periods: Vec<IdlePeriod>,
    /// The time of the last step.
    pub since: Time,
    /// The step of the first fault since the last period.
    pub first_fault: Option<usize>,
    /// Whether no further period is recorded.
    pub is_closed: bool,
    by_second: Vec<u64>,
    by_node: Vec<u64>,
    last_sent: Vec<Time>,
}

impl IdleLog {
    pub fn count_message(&mut self, from: NodeId, now: Time) {
        if self.last_sent.len() <= from.index() {
            self.last_sent.resize(from.index() + 1, Time::ZERO);
        }
        self.last_sent[from.index()] = now;
        let second = (now.0.saturating_sub(self.since.0) / 1_000_000) as usize;
        if !self.is_closed && second < SECONDS_MAX {
            increment(&mut self.by_second, second);
            increment(&mut self.by_node, from.index());
        }
    }

    /// When a node has last sent a message to another one, in the whole run.
    pub fn last_sent(&self, node: NodeId) -> Time {
        self.last_sent.get(node.index()).copied().unwrap_or(Time::ZERO)
    }

    pub fn restart(&mut self, now: Time) {
        self.since = now;
        self.by_second.clear();
        self.by_node.clear();
    }

    /// The current period with its messages, as if no write or fault had come since the last.
    pub fn period_until(&self, until: Time) -> IdlePeriod {
        let mut messages = self.by_second.clone();
        messages.resize(SECONDS_MAX.min(until.since(self.since).as_secs() as usize), 0);
        let busiest = (0..self.by_node.len()).rev().max_by_key(|index| self.by_node[*index]);
        IdlePeriod {
            from: self.since,
            until,
            outage: self.periods.last().and_then(|last| last.outage.clone()),
            writes: 0,
            has_formed: false,
            messages,
            busiest_node: NodeId::from_index(busiest.unwrap_or(0)),
            resources: BTreeMap::new(),
        }
    }
}

fn increment(counts: &mut Vec<u64>, index: usize) {
    if counts.len() <= index {
        counts.resize(index + 1, 0);
    }
    counts[index] += 1;
}
