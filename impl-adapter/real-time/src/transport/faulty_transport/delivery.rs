//! Decides for each frame whether it is lost, delayed, duplicated or passed on, and queues delayed
//! frames until they are due. A wrapper shares this state with the task that sends them.

use super::{Counters, Direction, LinkFaults, sleep_until_due};
use crate::{Transport, lock};
use schism::{NodeId, Seed};
use std::collections::BTreeMap;
use std::io::{Error, ErrorKind, Result};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

pub(super) struct Shared<T> {
    pub inner: T,
    pub seed: Seed,
    pub counters: Counters,
    /// True while no fault is configured and no frame waits: frames then bypass all checks.
    pub idle: AtomicBool,
    pub links: Mutex<Links>,
    /// Wakes the task that sends delayed frames.
    pub wake: Notify,
}

#[derive(Default)]
pub(super) struct Links {
    pub by_direction: BTreeMap<Direction, Link>,
    /// Outgoing frames that are delayed.
    pub outgoing: DelayQueue,
    /// Incoming frames that are delayed.
    pub incoming: DelayQueue,
}

impl<T: Transport> Shared<T> {
    pub(super) fn is_idle(&self) -> bool {
        self.idle.load(Ordering::Acquire)
    }

    /// Counts an incoming frame. If all faults have ended and no frame waits, the wrapper becomes
    /// idle again.
    pub(super) fn frame_arrived(&self) {
        self.counters.frame_arrived();
        let links = self.links();
        let waits = links.outgoing.is_pending() || links.incoming.is_pending();
        if !waits && links.by_direction.values().all(Link::is_clear) {
            // No race with a new fault: faults are added under this lock, and clear `idle`
            // afterwards.
            self.idle.store(true, Ordering::Release);
        }
    }

    pub(super) fn links(&self) -> MutexGuard<'_, Links> {
        lock(&self.links)
    }

    pub(super) fn cut(&self, directions: &[Direction]) {
        let mut links = self.links();
        let mut cut = false;
        for direction in directions {
            cut |= !std::mem::replace(
                &mut links.by_direction.entry(*direction).or_default().cut,
                true,
            );
        }
        self.idle.store(false, Ordering::Release);
        if cut {
            self.counters.begin_cut();
        }
    }

    /// The result of sending to a peer that is cut off: an error if the transport has connections.
    pub(super) fn refuse(&self, to: NodeId) -> Result<()> {
        if self.inner.is_connection_oriented() {
            return Err(Error::new(ErrorKind::NotConnected, format!("{to} is cut off")));
        }
        Ok(())
    }

    /// The fate of an outgoing frame, and whether its link is cut.
    pub(super) fn outgoing_fate(&self, to: NodeId, frame: &[u8]) -> (Fate, bool) {
        let mut links = self.links();
        let cut = links.is_cut(Direction::To(to));
        (self.fate(&mut links, Direction::To(to), frame), cut)
    }

    pub(super) fn incoming_fate(&self, from: NodeId, frame: &[u8]) -> Fate {
        self.fate(&mut self.links(), Direction::From(from), frame)
    }

    pub(super) fn fate(&self, links: &mut Links, direction: Direction, frame: &[u8]) -> Fate {
        let has_in_order_frame = match direction {
            Direction::To(peer) => links.outgoing.has_in_order_frame(peer),
            Direction::From(peer) => links.incoming.has_in_order_frame(peer),
        };
        let Some(link) = links.by_direction.get_mut(&direction) else { return Fate::PASS };
        let fate = link.next_fate(
            self.seed.fork_by_hash(direction),
            frame.len(),
            Instant::now(),
            has_in_order_frame,
        );
        if fate.lost {
            self.counters.lost();
        }
        fate
    }

    /// Queues a delayed frame and its duplicate, and releases the frames that waited to be
    /// overtaken by it.
    pub(super) fn enqueue(
        &self,
        queue_of: impl Fn(&mut Links) -> &mut DelayQueue,
        peer: NodeId,
        frame: &[u8],
        fate: &Fate,
    ) {
        let mut links = self.links();
        let queue = queue_of(&mut links);
        for due in fate.copies() {
            self.counters.queued();
            queue.push(due, peer, frame.to_owned(), fate.order);
        }
        if fate.order != DelayOrder::AwaitsOvertaking {
            queue.release_overtaken(peer, fate.due);
        }
    }

    /// Takes out the next delayed frame that is due. If none is, `Err` holds the time at which the
    /// next one will be.
    pub(super) fn next_due_frame(
        &self,
        queue_of: impl Fn(&mut Links) -> &mut DelayQueue,
        direction: impl Fn(NodeId) -> Direction,
    ) -> std::result::Result<(NodeId, Vec<u8>), Option<Instant>> {
        let mut links = self.links();
        queue_of(&mut links).finish_transit();
        while let Some((peer, frame)) = queue_of(&mut links).pop_due(Instant::now()) {
            if !links.is_cut(direction(peer)) {
                return Ok((peer, frame));
            }
            self.counters.lost();
        }
        Err(queue_of(&mut links).next_due())
    }

    /// Sends delayed outgoing frames when they are due. Never returns.
    pub(super) async fn send_delayed_frames(self: Arc<Self>) {
        loop {
            match self.next_due_frame(|links| &mut links.outgoing, Direction::To) {
                Ok((to, frame)) => {
                    if self.inner.send(to, frame).await.is_err() {
                        self.counters.failed();
                    }
                }
                Err(due) => tokio::select! {
                    () = sleep_until_due(due) => {}
                    () = self.wake.notified() => {}
                },
            }
        }
    }
}

impl Links {
    pub(super) fn is_cut(&self, direction: Direction) -> bool {
        self.by_direction.get(&direction).is_some_and(|link| link.cut)
    }
}

/// One direction of a link.
#[derive(Default)]
pub(super) struct Link {
    pub cut: bool,
    pub faults: LinkFaults,
    /// Number of frames that went this way before; it seeds the draws for the next one.
    count: u64,
    /// When the link has transmitted all frames so far, if its rate is limited.
    busy_until: Option<Instant>,
    /// When the last in-order frame is due: later ones must not be due earlier.
    last_in_order_due: Option<Instant>,
    /// Whether the last frame waits to be overtaken by the next one.
    previous_awaits_overtaking: bool,
}

/// The fate of a frame: whether it is lost, and when it is passed on.
pub(super) struct Fate {
    pub lost: bool,
    /// Whether the connection is lost too.
    pub breaks_connection: bool,
    pub order: DelayOrder,
    /// When it is passed on; `None` if it doesn't wait.
    pub due: Option<Instant>,
    /// When its duplicate is passed on, if it has one.
    duplicate_due: Option<Instant>,
}

impl Fate {
    /// The frame passes at once.
    pub(super) const PASS: Fate = Fate {
        lost: false,
        breaks_connection: false,
        order: DelayOrder::InOrder,
        due: None,
        duplicate_due: None,
    };
    const LOST: Fate = Fate { lost: true, ..Fate::PASS };

    pub(super) const fn is_delayed(&self) -> bool {
        self.due.is_some()
    }

    /// When each copy is passed on.
    pub(super) fn copies(&self) -> impl Iterator<Item = Instant> {
        self.due.into_iter().chain(self.duplicate_due)
    }
}

impl Link {
    /// Draws the fate of the next frame of `length` bytes. `has_in_order_frame` says
    /// whether a frame is pending that this one must not overtake.
    pub(super) fn next_fate(
        &mut self,
        seed: Seed,
        length: usize,
        now: Instant,
        has_in_order_frame: bool,
    ) -> Fate {
        let nth = self.count;
        self.count += 1;
        let seed = seed.fork(nth);
        let faults = &self.faults;
        if self.cut || seed.fork_by_hash("loss").is_hit(faults.loss) || self.is_full(now) {
            return Fate::LOST;
        }
        if seed.fork_by_hash("breaks").is_hit(faults.breaks) {
            return Fate { breaks_connection: true, ..Fate::LOST };
        }
        let faults = &self.faults;
        let (low, high) = (faults.delay.start().as_micros(), faults.delay.end().as_micros());
        let delay = seed.fork_by_hash("delay").draws().between(low as u64, high as u64);
        let delay = Duration::from_micros(delay);
        let (share, max_wait) = faults.reorder;
        let reordered = seed.fork_by_hash("overtaken").is_hit(share);
        let duplicated = seed.fork_by_hash("doubled").is_hit(faults.duplicate);
        let transmitted_at = self.transmission_end(length, now);
        // A frame without any fault passes at once, unless earlier ones still wait.
        let passes = delay.is_zero() && transmitted_at <= now && !reordered && !duplicated;
        if passes && !has_in_order_frame && !self.previous_awaits_overtaking {
            return Fate::PASS;
        }
        self.previous_awaits_overtaking = reordered;
        let (order, due) = if reordered {
            (DelayOrder::AwaitsOvertaking, transmitted_at + delay + max_wait)
        } else if delay.is_zero() {
            let due =
                self.last_in_order_due.map_or(transmitted_at, |last| last.max(transmitted_at));
            self.last_in_order_due = Some(due);
            (DelayOrder::InOrder, due)
        } else {
            (DelayOrder::Independent, transmitted_at + delay)
        };
        Fate { order, due: Some(due), duplicate_due: duplicated.then_some(due), ..Fate::PASS }
    }

    /// When the link has transmitted this frame too, given its bandwidth and frame rate.
    fn transmission_end(&mut self, length: usize, now: Instant) -> Instant {
        let LinkFaults { bandwidth, frame_rate, .. } = self.faults;
        if bandwidth.is_none() && frame_rate.is_none() {
            return now;
        }
        let bytes = bandwidth
            .map_or(0, |rate| (length as u128 * 1_000_000_000 / u128::from(rate.get())) as u64);
        let takes = Duration::from_nanos(bytes).max(self.time_per_frame());
        let done = self.busy_until.map_or(now, |busy_until| busy_until.max(now)) + takes;
        self.busy_until = Some(done);
        done
    }

    /// Time to transmit one frame under the limit of frames per second.
    fn time_per_frame(&self) -> Duration {
        let rate = self.faults.frame_rate.map(|(rate, _)| rate.get());
        rate.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate)
    }

    /// Whether the queue of a rate-limited link is full. The frame that is being transmitted
    /// doesn't count.
    fn is_full(&self, now: Instant) -> bool {
        let (Some((_, Some(queue))), Some(busy_until)) = (self.faults.frame_rate, self.busy_until)
        else {
            return false;
        };
        let ahead = busy_until.saturating_duration_since(now).as_nanos();
        ahead > self.time_per_frame().as_nanos() * (u128::from(queue) + 1) - 1
    }

    /// Whether the link has no fault.
    pub(super) fn is_clear(&self) -> bool {
        !self.cut && self.faults == LinkFaults::NONE
    }
}

/// Delayed frames of one direction, for all peers.
#[derive(Default)]
pub(super) struct DelayQueue {
    /// By due time, then in order of insertion.
    frames: BTreeMap<(Instant, u64), Frame>,
    count: u64,
    /// The peer of the frame that was taken out last, until it has been passed on.
    in_transit: Option<NodeId>,
}

/// How a delayed frame is ordered relative to later frames of its peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DelayOrder {
    /// Later frames must not overtake it.
    InOrder,
    /// Its delay is independent: other frames may overtake it.
    Independent,
    /// It waits until the next frame has overtaken it.
    AwaitsOvertaking,
}

struct Frame {
    peer: NodeId,
    bytes: Vec<u8>,
    order: DelayOrder,
}

impl DelayQueue {
    pub(super) fn push(&mut self, due: Instant, peer: NodeId, bytes: Vec<u8>, order: DelayOrder) {
        self.count += 1;
        self.frames.insert((due, self.count), Frame { peer, bytes, order });
    }

    /// Reschedules the frames of `peer` that wait to be overtaken: the frame that is due at
    /// `due_of_next` overtakes them, and they follow directly behind it.
    pub(super) fn release_overtaken(&mut self, peer: NodeId, due_of_next: Option<Instant>) {
        let Some(due_of_next) = due_of_next else { return };
        let awaits =
            |frame: &Frame| frame.order == DelayOrder::AwaitsOvertaking && frame.peer == peer;
        let keys: Vec<_> =
            self.frames.iter().filter(|(_, frame)| awaits(frame)).map(|(key, _)| *key).collect();
        for key in keys.into_iter().filter(|(due, _)| *due > due_of_next) {
            if let Some(frame) = self.frames.remove(&key) {
                self.push(due_of_next, frame.peer, frame.bytes, DelayOrder::Independent);
            }
        }
    }

    /// Whether a frame of `peer` is pending that later ones must not overtake.
    pub(super) fn has_in_order_frame(&self, peer: NodeId) -> bool {
        let is_in_order = |frame: &Frame| frame.peer == peer && frame.order == DelayOrder::InOrder;
        self.in_transit == Some(peer) || self.frames.values().any(is_in_order)
    }

    /// Whether any frame is pending.
    pub(super) fn is_pending(&self) -> bool {
        self.in_transit.is_some() || !self.frames.is_empty()
    }

    /// Marks the frame that was taken out last as passed on.
    pub(super) const fn finish_transit(&mut self) {
        self.in_transit = None;
    }

    pub(super) fn pop_due(&mut self, now: Instant) -> Option<(NodeId, Vec<u8>)> {
        let first = self.frames.first_entry().filter(|first| first.key().0 <= now)?;
        let frame = first.remove();
        self.in_transit = Some(frame.peer);
        Some((frame.peer, frame.bytes))
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.frames.first_key_value().map(|((due, _), _)| *due)
    }
}
