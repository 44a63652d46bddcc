//! The event queue of the simulator. It orders events by time and, for equal times, by insertion.
//!
//! Most events are scheduled a fixed delay ahead (a message, an answer, a tick), so they are
//! inserted in the order in which they are due. A *lane* is a plain queue for one such delay, which
//! avoids the cost of a heap. An event that is due before the last one in its lane goes into the
//! heap instead.

use super::Ret;
use super::manual_steps::LinkEnd;
use schism_base::invariant;
use schism_core::node::Node;
use schism_history::history::{History, Outcome};
use schism_history::id::{NodeId, SyncToken, TimerId};
use schism_history::internal::sorting::sort_by_key;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_recording::landmark::Cause;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::Duration;

/// An event that is due at a certain time, such as the arrival of a message, a timer or the end of
/// a fault.
pub(crate) enum QueuedEvent<N: Node> {
    Deliver(MessageInTransit<N>),
    Timer {
        node: NodeId,
        incarnation: u32,
        id: TimerId,
        due: u64,
    },
    Request {
        node: NodeId,
        operation: usize,
        key: u64,
        cause: u64,
    },
    Answer {
        operation: usize,
        node: NodeId,
        outcome: Outcome<Ret<N>>,
        cause: u64,
    },
    ClientTimeout {
        operation: usize,
    },
    Synced {
        node: NodeId,
        incarnation: u32,
        token: SyncToken,
        /// The file, and the length up to which the late sync makes it durable.
        late: Option<(usize, usize)>,
    },
    /// A busy node can handle events again.
    Unblock {
        node: NodeId,
        at: Time,
    },
    Deferred(DeferredAction),
    /// The [operator](super::Operator) has something to do.
    Wake,
    /// The quiesce phase continues.
    Probe,
}

impl<N: Node> QueuedEvent<N> {
    /// The sender and the receiver, if this is a message, a request or an answer in transit.
    pub(crate) fn endpoints(&self, history: &History<N::Spec>) -> Option<(LinkEnd, LinkEnd)> {
        let client =
            |operation: usize| LinkEnd::Client(history.operations[operation].request.client);
        match *self {
            QueuedEvent::Deliver(ref message) => {
                Some((LinkEnd::Node(message.from), LinkEnd::Node(message.to)))
            }
            QueuedEvent::Request { node, operation, .. } => {
                Some((client(operation), LinkEnd::Node(node)))
            }
            QueuedEvent::Answer { node, operation, .. } => {
                Some((LinkEnd::Node(node), client(operation)))
            }
            _ => None,
        }
    }

    /// Sort key among events that are due at the same time. It does not depend on the order in
    /// which they were queued.
    pub(crate) const fn rank(&self) -> (u8, u32, u32) {
        match *self {
            QueuedEvent::Deliver(MessageInTransit { from, to, .. }) => (0, to.0, from.0),
            QueuedEvent::Synced { node, .. } => (1, node.0, 0),
            QueuedEvent::Unblock { node, .. } => (2, node.0, 0),
            QueuedEvent::Request { node, operation, .. } => (3, node.0, operation as u32),
            QueuedEvent::Answer { node, operation, .. } => (4, node.0, operation as u32),
            QueuedEvent::Timer { node, id, .. } => (5, node.0, id.0),
            QueuedEvent::Deferred(_) | QueuedEvent::Wake => (6, 0, 0),
            QueuedEvent::ClientTimeout { operation } => (7, operation as u32, 0),
            QueuedEvent::Probe => (8, 0, 0),
        }
    }
}

/// A later action of a step that has already run.
#[derive(Clone, Copy)]
pub(crate) enum DeferredAction {
    /// A temporary fault on the node's machine ends.
    EndMachineFault { node: NodeId, step: usize },
    /// The speed of the node's clock changes again. `nth` counts the changes.
    ChangeClockSpeed { node: NodeId, step: usize, nth: u64 },
    /// The node crashes again in a crash loop. `left` is the number of crashes after this one.
    CrashAgain { node: NodeId, step: usize, left: u32 },
    /// The delayed effect of a sabotaged sync: the data becomes durable.
    MakeDurable { node: NodeId, incarnation: u32, file: usize, upto: usize },
    /// The node's turn in a rolling restart: to stop, or to start if `up` is set.
    RollingRestart { node: NodeId, step: usize, up: bool },
    /// A temporary fault on a link ends.
    EndLinkFault { step: usize },
    /// The first message in the queue of a link with limited bandwidth leaves, or the next piece of a slow reply.
    SendQueued { step: usize },
    /// Flapping links fail or recover, until the given time.
    Flap { step: usize, every: Duration, until: Time },
    /// The client of a load sends its next request. `nth` counts them from 0.
    SendLoadRequest { step: usize, nth: u64 },
    /// The deadline of an expectation has passed that aborts the experiment if it was not met.
    /// `entry` is its index among the recorded expectations.
    CheckAbort { entry: usize },
    /// The node's supervisor starts it, or sees that it has stayed up. This belongs to no step.
    Supervise { node: NodeId },
}

/// A message in transit.
pub(crate) struct MessageInTransit<N: Node> {
    pub from: NodeId,
    pub to: NodeId,
    pub body: N::Message,
    /// Identifies the message. Random decisions about it and its consequences are derived from this
    /// key.
    pub key: u64,
    /// The order number of the event that sent it.
    pub sent: u64,
    pub cause: Cause,
}

impl<N: Node> MessageInTransit<N> {
    /// A copy of the message with a key of its own, so that its consequences get different random
    /// numbers.
    pub(crate) fn duplicate(&self) -> MessageInTransit<N> {
        let (body, key) = (self.body.clone(), Seed(self.key).fork(2).0);
        MessageInTransit { body, key, ..*self }
    }
}

/// Groups events with the same delay, which are therefore inserted in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lane {
    Message,
    Timer,
    Client,
    Timeout,
}

const LANES: usize = 4;

/// The due time of the next event, and whether a lane or the heap holds it. Valid until another
/// event is inserted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Next {
    pub at: Time,
    source: usize,
}

/// The key of a lane or heap without events.
const EMPTY: u128 = u128::MAX;

/// The time, the insertion number and the source of an event in one number, so that the next event is
/// found without branches.
#[inline]
const fn order_key(at: Time, number: u64, source: usize) -> u128 {
    (at.0 as u128) << 64 | (number << 3 | source as u64) as u128
}

pub(crate) struct Queue<T> {
    lanes: [VecDeque<(Time, u64, T)>; LANES],
    heap: BinaryHeap<Reverse<(Time, u64, usize)>>,
    /// The events of the heap. They are stored here because they are large and a heap moves its
    /// entries.
    parked: Vec<Option<T>>,
    free: Vec<usize>,
    inserted: u64,
    /// The [`order_key`] of the first event in each lane, and of that in the heap.
    fronts: [u128; LANES + 1],
}

impl<T> Queue<T> {
    pub(crate) fn new() -> Queue<T> {
        Queue {
            lanes: std::array::from_fn(|_| VecDeque::with_capacity(16)),
            heap: BinaryHeap::new(),
            parked: Vec::new(),
            free: Vec::new(),
            inserted: 0,
            fronts: [EMPTY; LANES + 1],
        }
    }

    #[inline]
    pub(crate) fn insert(&mut self, at: Time, lane: Lane, event: T) {
        self.inserted += 1;
        let queue = &mut self.lanes[lane as usize];
        if queue.back().is_none_or(|(last, _, _)| *last <= at) {
            queue.push_back((at, self.inserted, event));
            let front = &mut self.fronts[lane as usize];
            *front = order_key(at, self.inserted, lane as usize).min(*front);
        } else {
            self.park(at, event);
        }
    }

    fn park(&mut self, at: Time, event: T) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.parked.push(None);
            self.parked.len() - 1
        });
        let other = self.parked[slot].replace(event);
        invariant!(other.is_none(), "a queued event overwrites another");
        self.heap.push(Reverse((at, self.inserted, slot)));
        invariant!(
            self.heap.len() + self.free.len() == self.parked.len(),
            "a slot of the queue is neither used nor free"
        );
        self.update_front(LANES);
    }

    /// The time and location of the next event.
    #[inline]
    pub(crate) fn next(&self) -> Option<Next> {
        let first = self.fronts.iter().fold(EMPTY, |first, key| first.min(*key));
        (first != EMPTY)
            .then_some(Next { at: Time((first >> 64) as u64), source: first as usize % 8 })
    }

    /// Removes the event that [`Queue::next`] found.
    #[inline]
    pub(crate) fn take_next(&mut self, next: Next) -> Option<T> {
        if next.source < LANES {
            let (at, _, event) = self.lanes[next.source].pop_front()?;
            invariant!(at == next.at, "an event leaves its lane at the wrong time");
            self.update_front(next.source);
            invariant!(
                self.fronts[next.source] >= order_key(at, 0, 0),
                "a lane holds an earlier event behind a later one"
            );
            return Some(event);
        }
        let Reverse((at, _, slot)) = self.heap.pop()?;
        invariant!(at == next.at, "an event leaves the heap at the wrong time");
        self.unpark(slot)
    }

    /// Removes an event whose entry has left the heap.
    fn unpark(&mut self, slot: usize) -> Option<T> {
        invariant!(self.parked[slot].is_some(), "the queue has lost an event");
        self.update_front(LANES);
        self.free.push(slot);
        self.parked[slot].take()
    }

    /// The next event, which stays in the queue.
    pub(crate) fn peek(&self) -> Option<&T> {
        match self.lanes.get(self.next()?.source) {
            Some(lane) => lane.front().map(|(_, _, event)| event),
            None => self.heap.peek().and_then(|Reverse((_, _, slot))| self.parked[*slot].as_ref()),
        }
    }

    /// All queued events, with their times and insertion numbers, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Time, u64, &T)> {
        let lanes = self.lanes.iter().flatten().map(|(at, number, event)| (*at, *number, event));
        let heap = self.heap.iter().filter_map(|Reverse((at, number, slot))| {
            self.parked[*slot].as_ref().map(|event| (*at, *number, event))
        });
        lanes.chain(heap)
    }

    /// The same as a list.
    pub(crate) fn waiting(&self) -> Vec<(Time, u64, &T)> {
        let all: Vec<_> = self.iter().collect();
        invariant!(all.len() == self.len(), "an entry of the heap has no event");
        all
    }

    /// All queued events, with their times and insertion numbers, in the order in which they are
    /// due.
    pub(crate) fn in_order(&self) -> Vec<(Time, u64, &T)> {
        let mut waiting = self.waiting();
        sort_by_key(&mut waiting, |(at, number, _)| (*at, *number));
        waiting
    }

    /// Removes the nth event that `fits` accepts, counted from 1 in the order in which they are
    /// due.
    pub(crate) fn take(&mut self, nth: u32, fits: impl Fn(&T) -> bool) -> Option<T> {
        let mut waiting = self.waiting();
        waiting.retain(|(_, _, event)| fits(event));
        sort_by_key(&mut waiting, |(at, number, _)| (*at, *number));
        let (_, wanted, _) = *waiting.get(nth.max(1) as usize - 1)?;
        for (source, lane) in self.lanes.iter_mut().enumerate() {
            if let Some(at) = lane.iter().position(|(_, number, _)| *number == wanted) {
                let (_, _, event) = lane.remove(at)?;
                self.update_front(source);
                return Some(event);
            }
        }
        let mut found = None;
        self.heap.retain(|Reverse((_, number, slot))| {
            if *number == wanted {
                found = Some(*slot);
            }
            *number != wanted
        });
        invariant!(found.is_some(), "a queued event is neither in a lane nor in the heap");
        self.unpark(found?)
    }

    /// Reorders events that are due at the same time by `rank`, lowest first. Events of equal rank
    /// keep their order.
    pub(crate) fn reorder<K: Ord>(&mut self, rank: impl Fn(&T) -> K) {
        let mut all = self.take_all();
        sort_by_key(&mut all, |(at, event)| (*at, rank(event)));
        for (at, event) in all {
            // They are inserted in order of time, so any lane will do.
            self.insert(at, Lane::Message, event);
        }
    }

    /// Makes the events that `keep` accepts due earlier by the time `by`, and removes the others.
    pub(crate) fn move_earlier(&mut self, by: Time, keep: impl Fn(&T) -> bool) {
        for (at, event) in self.take_all().into_iter().filter(|(_, event)| keep(event)) {
            self.insert(Time(at.0.saturating_sub(by.0)), Lane::Timer, event);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.lanes.iter().map(VecDeque::len).sum::<usize>() + self.heap.len()
    }

    /// Removes all events, and returns them in the order in which they are due.
    fn take_all(&mut self) -> Vec<(Time, T)> {
        let mut all = Vec::new();
        while let Some(next) = self.next() {
            all.extend(self.take_next(next).map(|event| (next.at, event)));
        }
        invariant!(self.len() == 0, "the queue has no next event, but is not empty");
        invariant!(all.is_sorted_by_key(|(at, _)| *at), "events have left the queue out of order");
        all
    }

    #[inline]
    fn update_front(&mut self, source: usize) {
        let first = match self.lanes.get(source) {
            Some(lane) => lane.front().map(|(at, number, _)| (*at, *number)),
            None => self.heap.peek().map(|Reverse((at, number, _))| (*at, *number)),
        };
        self.fronts[source] = first.map_or(EMPTY, |(at, number)| order_key(at, number, source));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_and_then_by_insertion() {
        let mut draws = Seed(5).draws();
        let mut queue = Queue::new();
        let mut plain = Vec::new();
        let lanes = [Lane::Message, Lane::Timer, Lane::Client, Lane::Timeout];
        for n in 0..1_000_u64 {
            let at = Time(draws.below(50));
            queue.insert(at, lanes[n as usize % 4], n);
            plain.push((at, n));
        }
        plain.sort();
        let pop = |queue: &mut Queue<u64>| {
            let next = queue.next()?;
            queue.take_next(next).map(|what| (next.at, what))
        };
        let sorted: Vec<(Time, u64)> = std::iter::from_fn(|| pop(&mut queue)).collect();
        assert_eq!(sorted, plain);
    }
}
