//! The earlier lives of machines that a thread keeps: the record of each, and its frozen processes.

use super::computer::{available_memory, memory_size};
use super::instance::{Instance, Start, count_endless_loops};
use crate::Step;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

/// Maximum number of snapshots of one life.
pub(super) const SNAPSHOTS_MAX: usize = 6;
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
pub(super) fn now() -> Instant {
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
pub(super) struct Record {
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
    pub(super) const fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) const fn size(&self) -> usize {
        self.bytes + self.len() * size_of::<Entry>()
    }

    pub(super) fn get(&self, position: usize) -> Option<(&[u8], &[u8])> {
        let Entry { chunk, start, middle, end } = *self.entries.get(position)?;
        let both = &self.chunks[chunk as usize][start as usize..end as usize];
        Some(both.split_at((middle - start) as usize))
    }

    pub(super) fn push(&mut self, request: &[u8], step: &Step) -> io::Result<()> {
        let size = postcard::experimental::serialized_size(step).map_err(io::Error::other)?;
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
        postcard::to_io(step, &mut *bytes).map_err(io::Error::other)?;
        let end = bytes.len().try_into().map_err(io::Error::other)?;
        let middle = (start + request.len()) as u32;
        self.entries.push(Entry { chunk: chunk as u32, start: start as u32, middle, end });
        self.bytes += size;
        Ok(())
    }

    fn copy_first(&self, length: usize) -> Record {
        let entries = self.entries[..length].to_vec();
        let chunks = entries.last().map_or(0, |last| last.chunk as usize + 1);
        let bytes = entries.iter().map(|entry| (entry.end - entry.start) as usize).sum();
        Record { chunks: self.chunks[..chunks].to_vec(), entries, bytes }
    }
}

/// The real processes of a life, and its snapshots.
pub(super) struct Processes {
    pub instance: Instance,
    /// The number of requests before each snapshot, in ascending order.
    frozen: Vec<usize>,
    freeze_time: Duration,
    /// The thread with which they end.
    thread: ThreadId,
}

impl Processes {
    pub(super) fn start(start: &Start) -> io::Result<Processes> {
        Ok(Processes {
            instance: Instance::start(start)?,
            frozen: Vec::new(),
            freeze_time: USUAL_FREEZE_TIME,
            thread: thread::current().id(),
        })
    }

    /// The number of requests before the last snapshot.
    pub(super) fn frozen_at(&self) -> usize {
        self.frozen.last().copied().unwrap_or(0)
    }

    /// Whether a snapshot pays that saves this time.
    pub(super) fn is_worth_freezing(&self, saved: Duration) -> bool {
        let has_room = |free: Option<u64>| free.is_some_and(|free| free >= FREE_BYTES_MIN.size());
        saved >= self.freeze_time * 4
            && has_room(available_memory())
            && has_room(self.instance.room_for_files())
    }

    /// Takes a snapshot after this number of requests, if that is possible. After an error, the processes must end.
    pub(super) fn freeze(&mut self, position: usize) -> io::Result<()> {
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
    pub(super) fn resume(&mut self, position: usize) -> Option<()> {
        self.frozen.retain(|at| *at <= position);
        // Something may have killed the snapshot.
        self.instance.resume(self.frozen.len().checked_sub(1)?).ok()
    }
}

/// A life that has ended.
struct Life {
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

    fn class(&self) -> (u8, bool, bool) {
        (self.start.node, self.start.is_first_life, self.processes.is_some())
    }
}

thread_local! {
    /// In the order of their last use.
    static LIVES: RefCell<Vec<Life>> = const { RefCell::new(Vec::new()) };
    static LAST_LOOK: Cell<Option<Instant>> = const { Cell::new(None) };
    /// The nodes whose snapshots have failed.
    static FAILED_NODES: RefCell<BTreeSet<u8>> = const { RefCell::new(BTreeSet::new()) };
}

/// The record of an earlier life, and the number of its requests that a machine may follow.
pub(super) type Lead = (Arc<Record>, usize);

/// The lives with this start. Unless `is_shared`, they lead only up to the snapshot at their mark.
pub(super) fn find(start: &Start, is_shared: bool) -> Vec<Lead> {
    let loops = count_endless_loops();
    let lead = |life: &Life| {
        let mark = life.mark.filter(|mark| start.is_first_life && life.frozen().contains(mark));
        let length = if is_shared { life.record.len() } else { mark.unwrap_or(0) };
        (Arc::clone(&life.record), length)
    };
    LIVES.with_borrow_mut(|lives| {
        lives.retain(|life| life.loops == loops);
        lives.iter().filter(|life| life.start == *start).map(lead).collect()
    })
}

/// The first requests of these records, which are equal, and the processes of the last snapshot among them.
pub(super) fn take(mut leads: Vec<Lead>, length: usize) -> (Record, Option<Processes>) {
    let last_snapshot = |life: &Life| {
        let is_led = leads.iter().any(|(record, _)| Arc::ptr_eq(record, &life.record));
        life.frozen().iter().rfind(|at| is_led && **at <= length).copied()
    };
    let life = LIVES.with_borrow_mut(|lives| {
        let snapshots =
            lives.iter().enumerate().filter_map(|(at, it)| Some((last_snapshot(it)?, at)));
        snapshots.max().map(|(_, index)| lives.remove(index))
    });
    let Some(Life { record, processes, .. }) = life else {
        return (leads.pop().map(|(it, _)| it.copy_first(length)).unwrap_or_default(), None);
    };
    (record.copy_first(length), processes.and_then(|mut it| it.resume(length).and(Some(it))))
}

/// Keeps a life that has begun when `loops` were known, and drops the oldest of its kind.
pub(super) fn keep(
    start: Start,
    (record, mark): (Record, Option<usize>),
    mut processes: Processes,
    loops: usize,
) {
    let is_usable = !processes.frozen.is_empty()
        && processes.thread == thread::current().id()
        && processes.instance.stop().is_ok();
    let processes = is_usable.then_some(processes);
    let new = Life { start, record: Arc::new(record), mark, processes, loops };
    // After an error, the thread is ending.
    let _ = LIVES.try_with(|lives| {
        let lives = &mut *lives.borrow_mut();
        lives.retain(|life| life.start != new.start || life.processes.is_some());
        let most = if is_usable { FROZEN_LIVES_MAX } else { RECORDED_LIVES_MAX };
        let mut alike = (0..lives.len()).rev().filter(|it| lives[*it].class() == new.class());
        if let Some(oldest) = alike.nth(most - 1) {
            lives.remove(oldest);
        }
        while lives.iter().map(|life| life.record.size() as u64).sum::<u64>() > KEPT_SIZE_MAX.size()
        {
            lives.remove(lives.iter().position(|life| life.processes.is_none()).unwrap_or(0));
        }
        lives.push(new);
        while !lives.is_empty() && lacks_memory() {
            // The snapshot of a set-up saves most.
            let is_minor = |life: &Life| !life.start.is_first_life || life.processes.is_none();
            lives.remove(lives.iter().position(is_minor).unwrap_or(0));
        }
    });
}

pub(super) fn may_freeze(node: u8) -> bool {
    FAILED_NODES.with_borrow(|nodes| !nodes.contains(&node))
}

pub(super) fn never_freeze(node: u8) {
    FAILED_NODES.with_borrow_mut(|nodes| nodes.insert(node));
}

impl super::Machine {
    /// Drops the snapshots of this thread, so that its next machines run their set-up.
    pub fn drop_snapshots() {
        LIVES.with_borrow_mut(|lives| lives.iter_mut().for_each(|life| life.processes = None));
    }
}
