//! A transport wrapper that injects network faults: cuts, loss, delay, duplication, reordering and
//! limited bandwidth. While no fault is configured, every frame passes unchanged.
//!
//! A transport is the endpoint of one peer, so a wrapper distinguishes two directions
//! ([`Direction`]) for each other peer: frames to it and frames from it.
//!
//! The fate of a frame is drawn from the seed, the direction, the peer and the number of frames
//! that went that way before. So the same seed and the same frames give the same faults, whatever
//! happens elsewhere.

use crate::{Task, Transport};
use delivery::{Link, Shared};
use schism::seed::Ratio;
use schism::{NodeId, Seed};
use std::fmt;
use std::io::Result;
use std::num::{NonZeroU32, NonZeroU64};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

mod delivery;
#[cfg(test)]
mod property_tests;
#[cfg(test)]
mod tests;

/// The direction of frames, as seen from the peer that owns the transport.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Direction {
    /// Frames that are sent to this peer.
    To(NodeId),
    /// Frames that are received from this peer.
    From(NodeId),
}

impl Direction {
    /// Both directions of the link with `peer`.
    #[must_use]
    pub const fn both(peer: NodeId) -> [Direction; 2] {
        [Direction::To(peer), Direction::From(peer)]
    }

    /// The peer at the other end.
    #[must_use]
    pub const fn peer(self) -> NodeId {
        match self {
            Direction::To(peer) | Direction::From(peer) => peer,
        }
    }
}

/// A transport with configurable network faults.
pub struct FaultyTransport<T: Transport> {
    shared: Arc<Shared<T>>,
    /// The task that sends delayed frames; started with the first one.
    sender_task: OnceLock<Task>,
}

impl<T: Transport> FaultyTransport<T> {
    /// Wraps a transport; no fault is configured yet.
    pub fn new(inner: T, seed: Seed) -> FaultyTransport<T> {
        let shared = Shared {
            inner,
            seed,
            counters: Counters::default(),
            idle: AtomicBool::new(true),
            links: Mutex::default(),
            wake: Notify::new(),
        };
        FaultyTransport { shared: Arc::new(shared), sender_task: OnceLock::new() }
    }

    /// Cuts these peers off in both directions and closes the connections with them. Delayed frames
    /// to and from them are lost too.
    pub fn partition(&self, peers: impl IntoIterator<Item = NodeId>) {
        for peer in peers {
            self.shared.cut(&Direction::both(peer));
            self.shared.inner.disconnect(peer);
        }
    }

    /// Cuts one direction. The other one still works, and connections stay open.
    pub fn cut(&self, direction: Direction) {
        self.shared.cut(&[direction]);
    }

    /// Ends all cuts.
    pub fn heal(&self) {
        self.restore_matching(|_| true);
    }

    /// Ends the cut of one direction.
    pub fn restore(&self, direction: Direction) {
        self.restore_matching(|other| other == direction);
    }

    fn restore_matching(&self, matches: impl Fn(Direction) -> bool) {
        let mut links = self.shared.links();
        let mut healed = false;
        for (_, link) in links.by_direction.iter_mut().filter(|(direction, _)| matches(**direction))
        {
            healed |= std::mem::take(&mut link.cut);
        }
        if healed && !links.by_direction.values().any(|link| link.cut) {
            self.shared.counters.end_cuts();
        }
    }

    /// Replaces the faults of frames in this direction.
    pub fn set_faults(&self, direction: Direction, faults: LinkFaults) {
        let shared = &self.shared;
        shared.links().by_direction.entry(direction).or_default().faults = faults;
        shared.idle.store(false, Ordering::Release);
    }

    /// The faults that frames in this direction have now.
    pub fn faults(&self, direction: Direction) -> LinkFaults {
        let links = self.shared.links();
        links.by_direction.get(&direction).map_or(LinkFaults::NONE, |link| link.faults.clone())
    }

    /// Ends all faults except cuts. Frames that are already delayed still arrive late.
    pub fn clear_faults(&self) {
        for link in self.shared.links().by_direction.values_mut() {
            link.faults = LinkFaults::NONE;
        }
    }

    /// Whether this direction is cut.
    pub fn is_cut(&self, direction: Direction) -> bool {
        !self.shared.is_idle() && self.shared.links().is_cut(direction)
    }

    /// Whether this direction has no fault at all.
    pub fn is_clear(&self, direction: Direction) -> bool {
        self.shared.is_idle()
            || self.shared.links().by_direction.get(&direction).is_none_or(Link::is_clear)
    }

    /// Whether any direction is cut, or was and no frame has arrived since.
    pub fn state(&self) -> PartitionState {
        self.shared.counters.state()
    }

    /// Counters of what has happened so far. Reading them takes no lock.
    pub fn counters(&self) -> &Counters {
        &self.shared.counters
    }

    /// The wrapped transport.
    pub fn inner(&self) -> &T {
        &self.shared.inner
    }

    /// Starts the task that sends delayed frames, or wakes it.
    fn wake_sender(&self) {
        let shared = &self.shared;
        self.sender_task.get_or_init(|| Task::spawn(Arc::clone(shared).send_delayed_frames()));
        shared.wake.notify_one();
    }
}

impl<T: Transport> Transport for FaultyTransport<T> {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        let shared = &self.shared;
        shared.counters.count_request();
        if !shared.is_idle() {
            let (fate, cut) = shared.outgoing_fate(to, &frame);
            if cut {
                shared.counters.count_refused();
                return shared.refuse(to);
            }
            if fate.is_delayed() {
                shared.enqueue(|links| &mut links.outgoing, to, &frame, &fate);
                self.wake_sender();
                return Ok(());
            }
            if fate.lost {
                if fate.breaks_connection {
                    shared.inner.disconnect(to);
                }
                return Ok(());
            }
        }
        let sent = shared.inner.send(to, frame).await;
        if sent.is_err() {
            shared.counters.failed();
        }
        sent
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        let shared = &self.shared;
        loop {
            let due = match shared.next_due_frame(|links| &mut links.incoming, Direction::From) {
                Ok(arrived) => {
                    shared.frame_arrived();
                    return Ok(arrived);
                }
                Err(due) => due,
            };
            let (from, frame) = tokio::select! {
                biased;
                () = sleep_until_due(due) => continue,
                received = shared.inner.receive() => received?,
            };
            if shared.is_idle() {
                return Ok((from, frame));
            }
            let fate = shared.incoming_fate(from, &frame);
            if fate.is_delayed() {
                shared.enqueue(|links| &mut links.incoming, from, &frame, &fate);
            } else if !fate.lost {
                shared.frame_arrived();
                return Ok((from, frame));
            } else if fate.breaks_connection {
                shared.inner.disconnect(from);
            }
        }
    }

    fn is_connection_oriented(&self) -> bool {
        self.shared.inner.is_connection_oriented()
    }

    fn disconnect(&self, peer: NodeId) {
        self.shared.inner.disconnect(peer);
    }
}

/// Sleeps until `due`, or forever if it is `None`.
pub async fn sleep_until_due(due: Option<Instant>) {
    match due {
        Some(due) => sleep_until(due).await,
        None => std::future::pending().await,
    }
}

/// Faults of frames in one direction. They can be combined.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LinkFaults {
    pub(crate) loss: Ratio,
    pub(crate) breaks: Ratio,
    pub(crate) delay: RangeInclusive<Duration>,
    pub(crate) duplicate: Ratio,
    pub(crate) reorder: (Ratio, Duration),
    pub(crate) bandwidth: Option<NonZeroU64>,
    /// Limit of frames per second, and of frames that may wait.
    pub frame_rate: Option<(NonZeroU32, Option<u32>)>,
}

impl Default for LinkFaults {
    fn default() -> LinkFaults {
        LinkFaults::NONE
    }
}

impl LinkFaults {
    /// No fault.
    pub const NONE: LinkFaults = LinkFaults {
        loss: NEVER,
        breaks: NEVER,
        delay: Duration::ZERO..=Duration::ZERO,
        duplicate: NEVER,
        reorder: (NEVER, Duration::ZERO),
        bandwidth: None,
        frame_rate: None,
    };

    /// Loses this share of the frames silently.
    #[must_use]
    pub fn loss(self, share: Ratio) -> LinkFaults {
        LinkFaults { loss: share, ..self }
    }

    /// Loses this share of the frames together with their connection. A TCP connection that loses
    /// data ends like this.
    #[must_use]
    pub fn breaks(self, share: Ratio) -> LinkFaults {
        LinkFaults { breaks: share, ..self }
    }

    /// Delays each frame by a time drawn from this range, so frames can overtake each other.
    #[must_use]
    pub fn delay(self, range: RangeInclusive<Duration>) -> LinkFaults {
        LinkFaults { delay: range, ..self }
    }

    /// Delivers this share of the frames twice.
    #[must_use]
    pub fn duplicate(self, share: Ratio) -> LinkFaults {
        LinkFaults { duplicate: share, ..self }
    }

    /// Holds this share of the frames back until the next frame has overtaken them, at most for
    /// `max_wait`.
    #[must_use]
    pub fn reorder(self, share: Ratio, max_wait: Duration) -> LinkFaults {
        LinkFaults { reorder: (share, max_wait), ..self }
    }

    /// Transmits frames one after the other, at this rate.
    #[must_use]
    pub fn bandwidth(self, bytes_per_second: NonZeroU64) -> LinkFaults {
        LinkFaults { bandwidth: Some(bytes_per_second), ..self }
    }

    /// Transmits frames one after the other, at this rate (at least 1). A frame that finds `queue`
    /// others waiting is lost; `None` means no limit.
    #[must_use]
    pub fn frame_rate(self, frames_per_second: u32, queue: Option<u32>) -> LinkFaults {
        let rate = NonZeroU32::new(frames_per_second).unwrap_or(NonZeroU32::MIN);
        LinkFaults { frame_rate: Some((rate, queue)), ..self }
    }
}

const NEVER: Ratio = Ratio { numerator: 0, denominator: 1 };

/// Whether any link is cut.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PartitionState {
    /// Nothing is cut.
    Connected,
    /// At least one direction of a link is cut.
    Partitioned,
    /// All cuts have ended, but no frame has arrived since.
    Recovering,
}

impl fmt::Display for PartitionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PartitionState::Connected => "connected",
            PartitionState::Partitioned => "partitioned",
            PartitionState::Recovering => "recovering",
        })
    }
}

/// A time relative to the cuts of the transport.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Phase {
    /// Before the first cut.
    Before,
    /// While something is cut.
    During,
    /// After all cuts have ended, until the next one.
    After,
}

/// The live counters of a transport. They only grow.
#[derive(Debug, Default)]
pub struct Counters {
    state: AtomicU8,
    cuts: AtomicU64,
    requests: [AtomicU64; 3],
    failed: AtomicU64,
    queued: AtomicU64,
    attempts: AtomicU64,
    lost: AtomicU64,
}

/// The values of all counters at one moment.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct CounterValues {
    /// Frames that were given to the transport to send, indexed by [`Phase`].
    pub requests: [u64; 3],
    /// Frames that could not be sent, including those to a peer that was cut off.
    pub failed: u64,
    /// Frames that were delayed, in both directions; a duplicate counts separately.
    pub queued: u64,
    /// Number of cuts.
    pub cut_count: u64,
    /// Frames that were sent to a peer that was cut off.
    pub sent_while_cut: u64,
    /// Frames that were lost, in both directions.
    pub lost: u64,
}

const CONNECTED: u8 = 0;
const PARTITIONED: u8 = 1;
const RECOVERING: u8 = 2;

// The counters are only read for reports: no decision depends on their relative order.
const ORDER: Ordering = Ordering::Relaxed;

impl Counters {
    /// Whether any link is cut.
    pub fn state(&self) -> PartitionState {
        match self.state.load(ORDER) {
            CONNECTED => PartitionState::Connected,
            PARTITIONED => PartitionState::Partitioned,
            _ => PartitionState::Recovering,
        }
    }

    /// The current phase.
    pub fn phase(&self) -> Phase {
        match self.state.load(ORDER) {
            PARTITIONED => Phase::During,
            CONNECTED if self.cuts.load(ORDER) == 0 => Phase::Before,
            _ => Phase::After,
        }
    }

    /// The current values of all counters.
    pub fn values(&self) -> CounterValues {
        let [before, during, after] = &self.requests;
        CounterValues {
            requests: [before, during, after].map(|count| count.load(ORDER)),
            failed: self.failed.load(ORDER),
            queued: self.queued.load(ORDER),
            cut_count: self.cuts.load(ORDER),
            sent_while_cut: self.attempts.load(ORDER),
            lost: self.lost.load(ORDER),
        }
    }

    pub(crate) fn count_request(&self) {
        self.requests[self.phase() as usize].fetch_add(1, ORDER);
    }

    pub(crate) fn failed(&self) {
        self.failed.fetch_add(1, ORDER);
    }

    /// Counts a frame to a peer that is cut off.
    pub fn count_refused(&self) {
        self.attempts.fetch_add(1, ORDER);
        self.failed.fetch_add(1, ORDER);
    }

    pub(crate) fn queued(&self) {
        self.queued.fetch_add(1, ORDER);
    }

    pub(crate) fn lost(&self) {
        self.lost.fetch_add(1, ORDER);
    }

    pub(crate) fn begin_cut(&self) {
        self.cuts.fetch_add(1, ORDER);
        self.state.store(PARTITIONED, ORDER);
    }

    pub(crate) fn end_cuts(&self) {
        self.state.store(RECOVERING, ORDER);
    }

    /// Counts an incoming frame: it ends the state [`PartitionState::Recovering`].
    pub fn frame_arrived(&self) {
        // The state stays `Partitioned` while anything is cut, whoever sent the frame.
        let _ = self.state.compare_exchange(RECOVERING, CONNECTED, ORDER, ORDER);
    }
}
