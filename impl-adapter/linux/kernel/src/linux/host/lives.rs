//! The earlier lives of machines that a thread keeps: the record of each, and its frozen processes.
//!
//! The threads of a [family](crate::SnapshotUse::family) share their records, and one that lacks the snapshot of a setup takes an
//! idle one from another. Two threads cannot use one snapshot at once: its copies share the kernel's memory and
//! descriptors with it.

use super::computer::{available_memory, memory_size};
use super::instance::{Instance, Start, count_endless_loops};
use crate::Step;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

/// Maximum number of snapshots of one life.
pub(crate) const SNAPSHOTS_MAX: usize = 6;
/// The numbers of lives with snapshots, and of others, that a thread keeps for each node. First lives and later
/// ones are counted apart.
const FROZEN_LIVES_MAX: usize = 2;
const RECORDED_LIVES_MAX: usize = 8;
/// The number of bytes in all records that a thread keeps, besides the newest.
const KEPT_SIZE_MAX: Share = Share { bytes: 512 << 20, parts: 16 };
/// No snapshot is taken after the set-up unless the computer has this much memory, and room for files, left.
const FREE_BYTES_MIN: Share = Share { bytes: 2 << 30, parts: 2 };
/// With less memory left, no snapshot is taken at all, and earlier lives are dropped.
const RESERVE: Share = Share { bytes: 1 << 30, parts: 4 };
/// The time for which a thread trusts a look that has found this reserve.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);
/// The size of a chunk of a long record, unless one step needs more.
const CHUNK_SIZE: usize = 256 << 10;
/// The time that a snapshot takes, until it is measured.
const USUAL_FREEZE_TIME: Duration = Duration::from_millis(10);

#[expect(clippy::disallowed_methods, reason = "snapshots change no result")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// An amount of memory: these bytes, but at most one part in this many of all memory.
struct Share {
    bytes: u64,
    parts: u64,
}

impl Share {
    fn size(&self) -> u64 {
        self.bytes.min(memory_size() / self.parts)
    }
}

fn lacks_memory() -> bool {
    if LAST_LOOK.get().is_some_and(|at| at.elapsed() < LOOK_INTERVAL) {
        return false;
    }
    let lacks = available_memory().is_some_and(|left| left < RESERVE.size());
    LAST_LOOK.set((!lacks).then(now));
    lacks
}

/// The encoded requests of a life, each with its encoded [`Step`]. They are in chunks, so that records share their
/// beginnings, and none is copied when it grows.
#[derive(Default)]
pub(crate) struct Record {
    chunks: Vec<Arc<Vec<u8>>>,
    entries: Vec<Entry>,
    /// The number of bytes in the entries.
    bytes: usize,
}

/// The place of a request and its step.
#[derive(Clone, Copy)]
struct Entry {
    chunk: u32,
    start: u32,
    middle: u32,
    end: u32,
}

impl Record {
    pub(crate) const fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) const fn size(&self) -> usize {
        self.bytes + self.len() * size_of::<Entry>()
    }

    pub(crate) fn get(&self, position: usize) -> Option<(&[u8], &[u8])> {
        let Entry { chunk, start, middle, end } = *self.entries.get(position)?;
        let both = &self.chunks[chunk as usize][start as usize..end as usize];
        Some(both.split_at((middle - start) as usize))
    }

    pub(crate) fn push(&mut self, request: &[u8], step: &Step) -> io::Result<()> {
        let size = postcard::serialized_size(step).map_err(io::Error::other)?;
        let size = request.len() + size;
        let last = self.chunks.last_mut().and_then(Arc::get_mut);
        if last.is_none_or(|last| last.capacity() - last.len() < size) {
            let capacity = self.bytes.min(CHUNK_SIZE).max(size);
            self.chunks.push(Arc::new(Vec::with_capacity(capacity)));
        }
        let chunk = self.chunks.len() - 1;
        let bytes = Arc::make_mut(&mut self.chunks[chunk]);
        let start = bytes.len();
        bytes.extend_from_slice(request);
        postcard::to_extend(step, bytes).map_err(io::Error::other)?;
        let end = bytes.len().try_into().map_err(io::Error::other)?;
        let middle = (start + request.len()) as u32;
        self.entries.push(Entry { chunk: chunk as u32, start: start as u32, middle, end });
        self.bytes += size;
        Ok(())
    }

    /// The number of requests with which both records begin.
    fn common_length(&self, other: &Record) -> usize {
        (0..self.len()).take_while(|at| self.get(*at) == other.get(*at)).count()
    }

    fn copy_first(&self, length: usize) -> Record {
        let entries = self.entries[..length].to_vec();
        let chunks = entries.last().map_or(0, |last| last.chunk as usize + 1);
        let bytes = entries.iter().map(|entry| (entry.end - entry.start) as usize).sum();
        Record { chunks: self.chunks[..chunks].to_vec(), entries, bytes }
    }
}

/// The real processes of a life, and its snapshots.
pub(crate) struct Processes {
    pub instance: Instance,
    /// The number of requests before each snapshot, in ascending order.
    frozen: Vec<usize>,
    freeze_time: Duration,
    /// The thread that has started them.
    thread: ThreadId,
}

impl Processes {
    pub(crate) fn start(start: &Start) -> io::Result<Processes> {
        Ok(Processes {
            instance: Instance::start(start)?,
            frozen: Vec::new(),
            freeze_time: USUAL_FREEZE_TIME,
            thread: thread::current().id(),
        })
    }

    /// The number of requests before the last snapshot.
    pub(crate) fn frozen_at(&self) -> usize {
        self.frozen.last().copied().unwrap_or(0)
    }

    /// Whether a snapshot pays that saves this time.
    pub(crate) fn is_worth_freezing(&self, saved: Duration) -> bool {
        saved >= self.freeze_time * 4 && self.has_room_to_freeze()
    }

    pub(crate) fn has_room_to_freeze(&self) -> bool {
        let has_room = |free: Option<u64>| free.is_some_and(|free| free >= FREE_BYTES_MIN.size());
        has_room(available_memory()) && has_room(self.instance.room_for_files())
    }

    /// Takes a snapshot after this number of requests, if that is possible. After an error, the processes must end.
    pub(crate) fn freeze(&mut self, position: usize) -> io::Result<()> {
        let began = now();
        if self.frozen.len() < SNAPSHOTS_MAX
            && position > self.frozen_at()
            && !lacks_memory()
            && self.instance.freeze()?
        {
            self.frozen.push(position);
            self.freeze_time = began.elapsed();
        }
        Ok(())
    }

    /// Goes back to the last snapshot up to this position, and drops the later ones.
    pub(crate) fn resume(&mut self, position: usize) -> Option<()> {
        self.frozen.retain(|at| *at <= position);
        // Something may have killed the snapshot.
        self.instance.resume(self.frozen.len().checked_sub(1)?).ok()
    }
}

/// A life that has ended.
struct Life {
    /// The number of its [`Owner`].
    owner: usize,
    start: Start,
    record: Arc<Record>,
    mark: Option<usize>,
    /// `None` if it has no snapshot.
    processes: Option<Processes>,
    /// The number of endless loops that were known at its start. Another one can change its results.
    loops: usize,
}

impl Life {
    fn frozen(&self) -> &[usize] {
        self.processes.as_ref().map_or(&[], |processes| &processes.frozen)
    }

    fn class(&self) -> (usize, u8, bool, bool) {
        (self.owner, self.start.node, self.start.is_first_life, self.processes.is_some())
    }

    /// The number of requests before the snapshot of its setup, if it has one that this owner may use.
    fn set_up_for(&self, owner: usize) -> Option<usize> {
        let is_usable =
            self.start.is_transferable() || self.start.is_first_life && self.owner == owner;
        self.mark.filter(|mark| is_usable && self.frozen().contains(mark))
    }
}

/// The lives of all threads. Ending processes is slow, so lives are dropped after the lock is released.
struct Store {
    /// In the order of their last use.
    lives: Vec<Life>,
    /// The numbers that running threads have.
    owners: BTreeSet<usize>,
}

fn store() -> MutexGuard<'static, Store> {
    static STORE: Mutex<Store> = Mutex::new(Store { lives: Vec::new(), owners: BTreeSet::new() });
    STORE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Store {
    fn remove_all(&mut self, is_removed: impl Fn(&Life) -> bool) -> Vec<Life> {
        self.lives.extract_if(.., |life| is_removed(life)).collect()
    }

    /// Removes the oldest of the lives with the lowest rank. Those without a rank stay.
    fn remove_one(&mut self, rank: impl Fn(&Life) -> Option<bool>) -> Option<Life> {
        let ranks = self.lives.iter().enumerate().filter_map(|(at, it)| Some((rank(it)?, at)));
        ranks.min().map(|(_, index)| self.lives.remove(index))
    }

    /// Adds a life, and returns those that make room for it.
    fn add(&mut self, new: Life) -> Vec<Life> {
        let is_own = |life: &Life| life.owner == new.owner;
        let mut removed =
            self.remove_all(|it| is_own(it) && it.processes.is_none() && it.start == new.start);
        let most = if new.processes.is_some() { FROZEN_LIVES_MAX } else { RECORDED_LIVES_MAX };
        let is_alike = |life: &Life| life.class() == new.class();
        while self.lives.iter().filter(|it| is_alike(it)).count() >= most {
            removed.extend(self.remove_one(|it| is_alike(it).then_some(false)));
        }
        let own_size = |life: &Life| if is_own(life) { life.record.size() as u64 } else { 0 };
        while self.lives.iter().map(own_size).sum::<u64>() > KEPT_SIZE_MAX.size() {
            removed.extend(self.remove_one(|it| is_own(it).then_some(it.processes.is_some())));
        }
        self.lives.push(new);
        removed
    }

    /// Takes the processes of a life whose setup is the beginning of this record, and returns the length of that.
    /// Those of threads that have ended come first.
    fn take_set_up(&mut self, owner: usize, start: &Start, record: &Record) -> Option<Frozen> {
        let loops = count_endless_loops();
        let alike = self.lives.iter_mut().filter(|it| it.loops == loops && it.start == *start);
        let (mark, life) = alike
            .filter_map(|life| Some((life.set_up_for(owner)?, life)))
            .filter(|(mark, life)| (0..*mark).all(|at| life.record.get(at) == record.get(at)))
            .min_by_key(|(_, life)| life.owner != owner && self.owners.contains(&life.owner))?;
        Some((life.processes.take()?, mark))
    }
}

/// Stopped processes, and the number of their requests that fit.
type Frozen = (Processes, usize);

/// The number under which a thread keeps its lives. A later thread inherits it with the setups that are left, so
/// memory grows only with the number of threads that run at once. The last thread drops all lives.
struct Owner(usize);

impl Owner {
    fn new() -> Owner {
        let owners = &mut store().owners;
        Owner((0..=owners.len()).find(|number| owners.insert(*number)).expect("one is free"))
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        let mut store = store();
        store.owners.remove(&self.0);
        let is_last = store.owners.is_empty();
        // Only the workers of a search use probes, and they all end together.
        let removed = store.remove_all(|it| is_last || it.owner == self.0 && !it.start.is_shared());
        let own = store.lives.iter_mut().filter(|it| it.owner == self.0);
        let bound = own.filter(|it| !it.start.is_transferable());
        let processes: Vec<Processes> = bound.filter_map(|it| it.processes.take()).collect();
        drop((store, removed, processes));
    }
}

thread_local! {
    static OWNER: Owner = Owner::new();
    /// See [`with_cold_starts`].
    static IS_COLD: Cell<bool> = const { Cell::new(false) };
    static LAST_LOOK: Cell<Option<Instant>> = const { Cell::new(None) };
    /// The nodes whose snapshots have failed.
    static FAILED_NODES: RefCell<BTreeSet<u8>> = const { RefCell::new(BTreeSet::new()) };
}

/// The record of an earlier life, and the number of its requests that a machine may follow.
pub(crate) type Lead = (Arc<Record>, usize);

/// The lives with this start. Unless `is_shared` is set and this thread may use their records, they lead only up to the
/// snapshot at their mark.
pub(crate) fn find(start: &Start, is_shared: bool) -> Vec<Lead> {
    let (owner, loops) = (OWNER.with(|owner| owner.0), count_endless_loops());
    let lead = |life: &Life| {
        let length = match (life.owner == owner, is_shared) {
            (true, true) => life.record.len(),
            (false, true) if start.is_shared() => life.record.len(),
            (true, false) => life.set_up_for(owner).unwrap_or(0),
            (false, _) => life.set_up_for(owner)?,
        };
        Some((Arc::clone(&life.record), length))
    };
    let outdated = store().remove_all(|life| life.loops < loops);
    drop(outdated);
    let fits = |life: &&Life| !is_cold() && life.loops == loops && life.start == *start;
    store().lives.iter().filter(fits).filter_map(lead).collect()
}

/// The first requests of these records, which are equal, and the processes of the last snapshot among them.
pub(crate) fn take(start: &Start, leads: &[Lead], length: usize) -> (Record, Option<Processes>) {
    let (owner, loops) = (OWNER.with(|owner| owner.0), count_endless_loops());
    let record = leads.last().map(|(record, _)| record.copy_first(length)).unwrap_or_default();
    let last_snapshot = |life: &Life| {
        if life.owner != owner || life.processes.is_none() {
            return None;
        }
        let common = if leads.iter().any(|(record, _)| Arc::ptr_eq(record, &life.record)) {
            length
        } else if life.loops == loops && life.start == *start {
            // Another life has led further, but it may have no snapshot for this thread.
            record.common_length(&life.record)
        } else {
            0
        };
        life.frozen().iter().rfind(|at| **at <= common).copied()
    };
    let mut store = store();
    let own = store.lives.iter().enumerate().filter_map(|(at, it)| Some((last_snapshot(it)?, at)));
    let frozen = match own.max() {
        Some((position, index)) => store.lives.remove(index).processes.zip(Some(position)),
        None => store.take_set_up(owner, start, &record),
    };
    drop(store);
    (record, frozen.and_then(|(mut it, position)| it.resume(position).and(Some(it))))
}

/// Keeps a life that has begun when `loops` were known, and drops the oldest of its kind.
pub(crate) fn keep(
    start: Start,
    (record, mark): (Record, Option<usize>),
    mut processes: Processes,
    loops: usize,
) {
    // After an error, the thread is ending.
    let Ok(owner) = OWNER.try_with(|owner| owner.0) else { return };
    let is_usable = !processes.frozen.is_empty()
        && (start.is_transferable() || processes.thread == thread::current().id())
        && processes.instance.stop().is_ok();
    let (record, processes) = (Arc::new(record), is_usable.then_some(processes));
    let removed = store().add(Life { owner, start, record, mark, processes, loops });
    drop(removed);
    while lacks_memory() {
        // The snapshot of a set-up saves most.
        let removed =
            store().remove_one(|it| Some(it.start.is_first_life && it.processes.is_some()));
        if removed.is_none() {
            break;
        }
    }
}

pub(crate) fn may_freeze(node: u8) -> bool {
    FAILED_NODES.with_borrow(|nodes| !nodes.contains(&node))
}

pub(crate) fn never_freeze(node: u8) {
    FAILED_NODES.with_borrow_mut(|nodes| nodes.insert(node));
}

pub(crate) fn is_cold() -> bool {
    IS_COLD.get()
}

/// Calls `run`. The machines that it starts on this thread use no earlier life, but leave a snapshot of their setup.
pub fn with_cold_starts(run: &mut dyn FnMut()) {
    let before = IS_COLD.replace(true);
    run();
    IS_COLD.set(before);
}
