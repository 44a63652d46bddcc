//! The pending timers of a live cluster: those of its nodes and the timeouts of its clients.

use schism::time::micros;
use schism::{NodeId, Time, TimerId};
use std::collections::BTreeMap;
use std::time::Duration;

/// A timer that is due.
pub(super) enum DueTimer<Timer> {
    /// A timer that a node has set.
    Timer { node: NodeId, timer: Timer },
    /// The timeout of the client that waits for this operation.
    ClientTimeout { operation: usize },
}

/// A running timer of a node.
struct NodeTimer<Timer> {
    due: (Time, u64),
    every: Option<u64>,
    timer: Timer,
}

enum Entry {
    Timer(NodeId, TimerId),
    ClientTimeout(usize),
}

/// All pending timers.
pub(super) struct TimerQueue<Timer> {
    /// By due time, then in the order in which they were set.
    queue: BTreeMap<(Time, u64), Entry>,
    armed: BTreeMap<(NodeId, TimerId), NodeTimer<Timer>>,
    count: u64,
}

impl<Timer> Default for TimerQueue<Timer> {
    fn default() -> Self {
        TimerQueue { queue: BTreeMap::new(), armed: BTreeMap::new(), count: 0 }
    }
}

impl<Timer: Clone> TimerQueue<Timer> {
    fn plan(&mut self, at: Time, entry: Entry) -> (Time, u64) {
        self.count += 1;
        self.queue.insert((at, self.count), entry);
        (at, self.count)
    }

    pub(super) fn arm(
        &mut self,
        node: NodeId,
        id: TimerId,
        now: Time,
        after: Duration,
        every: bool,
        timer: Timer,
    ) {
        let due = self.plan(now + after, Entry::Timer(node, id));
        let every = every.then_some(micros(after));
        self.armed.insert((node, id), NodeTimer { due, every, timer });
    }

    pub(super) fn disarm(&mut self, node: NodeId, id: TimerId) {
        if let Some(armed) = self.armed.remove(&(node, id)) {
            self.queue.remove(&armed.due);
        }
    }

    /// Drops the timers of a node that went down.
    pub(super) fn disarm_all(&mut self, node: NodeId) {
        let queue = &mut self.queue;
        self.armed.retain(|(owner, _), armed| {
            if *owner == node {
                queue.remove(&armed.due);
            }
            *owner != node
        });
    }

    pub(super) fn arm_client_timeout(&mut self, at: Time, operation: usize) {
        self.plan(at, Entry::ClientTimeout(operation));
    }

    /// When the earliest timer is due.
    pub(super) fn next(&self) -> Option<Time> {
        self.queue.first_key_value().map(|((at, _), _)| *at)
    }

    /// Removes the earliest timer that is due, and returns it with its due time.
    pub(super) fn pop(&mut self, now: Time) -> Option<(Time, DueTimer<Timer>)> {
        let first = self.queue.first_entry().filter(|first| first.key().0 <= now)?;
        let due = first.key().0;
        match first.remove() {
            Entry::ClientTimeout(operation) => Some((due, DueTimer::ClientTimeout { operation })),
            Entry::Timer(node, id) => {
                let armed = self.armed.remove(&(node, id))?;
                let timer = armed.timer.clone();
                if let Some(period) = armed.every {
                    // Missed periods are skipped.
                    let next = Time(due.0 + period).max(now);
                    let due = self.plan(next, Entry::Timer(node, id));
                    self.armed.insert((node, id), NodeTimer { due, ..armed });
                }
                Some((due, DueTimer::Timer { node, timer }))
            }
        }
    }
}
