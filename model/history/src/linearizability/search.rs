//! Searches, depth first, for an order that explains the operations of one part.
//!
//! It is the search of Wing and Gong ("Testing and verifying concurrent objects", 1993) with the
//! cache that Lowe added ("Testing for linearizability", 2017), as in Porcupine. An operation can
//! come next if it was called before the first return that is still ahead. Each step puts one
//! operation in order; if none fits, the last choice is undone. Four rules keep the search short
//! without changing the verdict:
//! - A read that fits the state comes next at once, and this is never undone. It changes nothing,
//!   so any order in which it comes later is still right with the read moved here.
//! - If only one operation can come next, it is no choice either.
//! - Open operations are tried last, and only if they make a difference to the state or to the
//!   operation after them. They may be left out.
//! - No configuration is tried twice, nor one that another covers; see [`Cache`].

use super::parts::CheckedOp;
use crate::frontier::{
    BYTES_PER_STEP, COMPARISONS_PER_STEP, COPIED_BYTES_PER_STEP, Progress, spend,
};
use crate::internal::hasher::StableHasher;
use crate::spec::Spec;
use std::hash::{Hash, Hasher};

/// The result of a search.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Decision {
    /// Some order explains all operations.
    Linearizable,
    /// No order explains all operations.
    Refuted,
    /// The budget ran out.
    Unknown,
}

/// The search, with buffers that are reused for the next part.
pub(super) struct Search<'p, S: Spec> {
    pub(super) progress: Progress<'p>,
    /// Calls and returns of closed operations, sorted by time. The first element is the head of the
    /// ring.
    events: Vec<Event>,
    /// Links of a ring through the events that are still ahead.
    next: Vec<u32>,
    prev: Vec<u32>,
    /// Closed operations, sorted by their calls.
    closed: Vec<Closed>,
    /// Open operations, sorted by their calls, as indices into the part.
    open: Vec<u32>,
    /// Bit set of the closed operations that are in order already.
    done: Vec<u64>,
    /// One more than the largest number in `done`.
    done_end: u32,
    /// Bit set of the open operations that are in order already.
    used: Vec<u64>,
    state: S::State,
    cursor: Cursor,
    steps: Vec<Step<S::State>>,
    cache: Cache<S::State>,
}

#[derive(Clone, Copy)]
struct Event {
    order: u64,
    closed: u32,
    is_return: bool,
}

#[derive(Clone, Copy)]
struct Closed {
    /// Its index in the part.
    index: u32,
    /// The indices of its call and its return in `events`.
    call: u32,
    ret: u32,
}

/// Where to look for the next operation.
#[derive(Clone, Copy)]
enum Cursor {
    /// The configuration is new: nothing was tried yet.
    Fresh,
    /// At the closed operations from this event on.
    Event(u32),
    /// At the open operations from this one on; all closed ones were tried.
    Open(usize),
}

/// An operation that was put in order.
struct Step<State> {
    /// Its number among the closed or the open operations.
    number: u32,
    is_open: bool,
    /// The state before it, if it was a choice that can be undone.
    before: Option<State>,
    /// [`Search::done_end`] before it.
    done_end: u32,
}

/// The result of looking for an operation that can be put in order without a choice.
enum ForcedStep {
    Taken,
    Nothing,
    DeadEnd,
}

const HEAD: usize = 0;

impl<'p, S: Spec> Search<'p, S> {
    pub(super) fn new() -> Search<'p, S> {
        Search {
            progress: &|_| {},
            events: Vec::new(),
            next: Vec::new(),
            prev: Vec::new(),
            closed: Vec::new(),
            open: Vec::new(),
            done: Vec::new(),
            done_end: 0,
            used: Vec::new(),
            state: S::init(),
            cursor: Cursor::Fresh,
            steps: Vec::new(),
            cache: Cache::new(),
        }
    }

    /// Searches for an order of the part, which is sorted by calls. Each operation that is put in
    /// order takes one from the budget, and those that are tried in vain a part of one. The budget also
    /// limits the memory.
    pub(super) fn run(&mut self, part: &[CheckedOp<'_, S>], budget: &mut u64) -> Decision {
        self.prepare(part);
        let memory = budget.saturating_mul(BYTES_PER_STEP);
        while self.next[HEAD] as usize != HEAD {
            if *budget == 0 || self.cache.bytes > memory {
                return Decision::Unknown;
            }
            let has_advanced = self.advance(part);
            let steps = u64::from(has_advanced) + self.cache.comparisons / COMPARISONS_PER_STEP;
            self.cache.comparisons %= COMPARISONS_PER_STEP;
            spend(budget, steps, self.progress);
            if has_advanced {
                self.cursor = Cursor::Fresh;
            } else if !self.backtrack() {
                // Of the results that a nondeterministic object allows, only one was tried.
                return if S::NONDETERMINISTIC { Decision::Unknown } else { Decision::Refuted };
            }
        }
        Decision::Linearizable
    }

    /// The order that was found, as indices into the part. Open operations that never took effect
    /// are not in it.
    pub(super) fn order(&self) -> impl Iterator<Item = usize> {
        self.steps.iter().map(|step| {
            let number = step.number as usize;
            if step.is_open {
                self.open[number] as usize
            } else {
                self.closed[number].index as usize
            }
        })
    }

    fn prepare(&mut self, part: &[CheckedOp<'_, S>]) {
        self.events.clear();
        self.closed.clear();
        self.open.clear();
        self.steps.clear();
        self.cache.clear();
        self.events.push(Event { order: 0, closed: 0, is_return: false });
        for (place, operation) in part.iter().enumerate() {
            if operation.is_closed() {
                let closed = self.closed.len() as u32;
                self.closed.push(Closed { index: place as u32, call: 0, ret: 0 });
                self.events.push(Event { order: operation.call, closed, is_return: false });
                self.events.push(Event { order: operation.ret, closed, is_return: true });
            } else {
                self.open.push(place as u32);
            }
        }
        self.events[1..].sort_unstable_by_key(|event| event.order);
        for (at, event) in self.events.iter().enumerate().skip(1) {
            let closed = &mut self.closed[event.closed as usize];
            *(if event.is_return { &mut closed.ret } else { &mut closed.call }) = at as u32;
        }
        let last = self.events.len() as u32 - 1;
        self.next.clear();
        self.next.extend(1..=last);
        self.next.push(HEAD as u32);
        self.prev.clear();
        self.prev.push(last);
        self.prev.extend(0..last);
        self.done.clear();
        self.done.resize(self.closed.len().div_ceil(64), 0);
        self.used.clear();
        self.used.resize(self.open.len().div_ceil(64), 0);
        self.done_end = 0;
        self.state = S::init();
        self.cursor = Cursor::Fresh;
    }

    /// Puts one more operation in order, if there is one that fits and was not tried.
    #[inline]
    fn advance(&mut self, part: &[CheckedOp<'_, S>]) -> bool {
        let from = match self.cursor {
            Cursor::Fresh => match self.take_forced(part) {
                ForcedStep::Taken => return true,
                ForcedStep::DeadEnd => return false,
                ForcedStep::Nothing => self.next[HEAD],
            },
            Cursor::Event(event) => event,
            Cursor::Open(number) => return self.take_open(part, number),
        };
        self.take_closed(part, from) || self.take_open(part, 0)
    }

    /// Puts a read that fits in order, or the only operation that can come next.
    #[inline]
    fn take_forced(&mut self, part: &[CheckedOp<'_, S>]) -> ForcedStep {
        let first = self.next[HEAD] as usize;
        let mut at = first;
        while !self.events[at].is_return {
            let number = self.events[at].closed;
            let operation = &part[self.closed[number as usize].index as usize];
            if operation.is_read && self.read_fits(operation) {
                self.put_in_order(number, None);
                return ForcedStep::Taken;
            }
            at = self.next[at] as usize;
        }
        let first_return = self.events[at].order;
        let is_only = self.next[first] as usize == at
            && self.open.first().is_none_or(|open| part[*open as usize].call > first_return);
        if !is_only {
            return ForcedStep::Nothing;
        }
        let number = self.events[first].closed;
        let operation = &part[self.closed[number as usize].index as usize];
        // A wrong answer leaves a wrong state behind, but the step back that follows restores an
        // older one.
        if !operation.is_read && operation.apply_to(&mut self.state) {
            self.put_in_order(number, None);
            return ForcedStep::Taken;
        }
        ForcedStep::DeadEnd
    }

    /// Copies the state to try an operation, which takes about as long as four comparisons.
    #[inline]
    fn copy_state(&mut self) -> S::State {
        let bytes = (S::HINTS.heap_bytes)(&self.state) as u64;
        self.cache.comparisons += 4 + bytes * COMPARISONS_PER_STEP / COPIED_BYTES_PER_STEP;
        self.state.clone()
    }

    /// Whether the answer of a read agrees with the state.
    #[inline]
    fn read_fits(&mut self, operation: &CheckedOp<'_, S>) -> bool {
        debug_assert!(
            leaves_state_unchanged::<S>(&self.state, operation.op),
            "{} is no read",
            operation.op
        );
        operation.apply_to(&mut self.state)
    }

    /// Puts a closed write in order that was called before the first return ahead.
    fn take_closed(&mut self, part: &[CheckedOp<'_, S>], from: u32) -> bool {
        let mut at = from as usize;
        while !self.events[at].is_return {
            let number = self.events[at].closed;
            let operation = &part[self.closed[number as usize].index as usize];
            if !operation.is_read {
                let mut after = self.copy_state();
                let fits = operation.apply_to(&mut after);
                if fits && self.depends_on_last_open(operation, &after) {
                    let before = std::mem::replace(&mut self.state, after);
                    self.put_in_order(number, Some(before));
                    if self.is_new() {
                        return true;
                    }
                    self.undo_last();
                }
            }
            at = self.next[at] as usize;
        }
        false
    }

    /// Puts an open operation in order that was called before the first return ahead.
    fn take_open(&mut self, part: &[CheckedOp<'_, S>], from: usize) -> bool {
        if from >= self.open.len() {
            return false;
        }
        let mut at = self.next[HEAD] as usize;
        while !self.events[at].is_return {
            at = self.next[at] as usize;
        }
        let first_return = self.events[at].order;
        for number in from..self.open.len() {
            let operation = &part[self.open[number] as usize];
            if operation.call > first_return {
                break;
            }
            if self.used[number / 64] & 1 << (number % 64) != 0 {
                continue;
            }
            let mut after = self.copy_state();
            let fits = operation.apply_to(&mut after);
            if fits && after != self.state && self.depends_on_last_open(operation, &after) {
                let before = Some(std::mem::replace(&mut self.state, after));
                self.used[number / 64] |= 1 << (number % 64);
                let number = number as u32;
                self.steps.push(Step { number, is_open: true, before, done_end: self.done_end });
                if self.is_new() {
                    return true;
                }
                self.undo_last();
            }
        }
        false
    }

    /// Whether the last operation in order, if it is an open one, makes a difference to this one:
    /// without it, the answer would be wrong or the state would not be `after`. If it makes none,
    /// the search without it covers all that follows.
    #[inline]
    fn depends_on_last_open(&self, operation: &CheckedOp<'_, S>, after: &S::State) -> bool {
        let Some(Step { is_open: true, before: Some(before), .. }) = self.steps.last() else {
            return true;
        };
        operation.next_state(before).is_none_or(|without| without != *after)
    }

    /// Puts a closed operation in order and removes its events from the ring.
    #[inline]
    fn put_in_order(&mut self, number: u32, before: Option<S::State>) {
        let Closed { call, ret, .. } = self.closed[number as usize];
        for event in [call as usize, ret as usize] {
            let (prev, next) = (self.prev[event], self.next[event]);
            self.next[prev as usize] = next;
            self.prev[next as usize] = prev;
        }
        self.done[number as usize / 64] |= 1 << (number % 64);
        self.steps.push(Step { number, is_open: false, before, done_end: self.done_end });
        self.done_end = self.done_end.max(number + 1);
    }

    /// Undoes the last operation. Returns true if it was a choice; then the state before it is
    /// restored and the cursor is behind it.
    #[inline]
    fn undo_last(&mut self) -> bool {
        let Some(step) = self.steps.pop() else { return true };
        let number = step.number as usize;
        self.done_end = step.done_end;
        self.cursor = if step.is_open {
            self.used[number / 64] &= !(1 << (number % 64));
            Cursor::Open(number + 1)
        } else {
            self.done[number / 64] &= !(1 << (number % 64));
            let Closed { call, ret, .. } = self.closed[number];
            for event in [ret, call] {
                let (prev, next) = (self.prev[event as usize], self.next[event as usize]);
                self.next[prev as usize] = event;
                self.prev[next as usize] = event;
            }
            Cursor::Event(self.next[call as usize])
        };
        step.before.map(|state| self.state = state).is_some()
    }

    /// Undoes all operations down to the last choice; false if there was none.
    fn backtrack(&mut self) -> bool {
        while !self.steps.is_empty() {
            if self.undo_last() {
                return true;
            }
        }
        false
    }

    /// Adds the configuration to the cache; false if one that covers it was visited already.
    fn is_new(&mut self) -> bool {
        let ahead = self.next[HEAD] as usize;
        let end = (self.done_end as usize).div_ceil(64);
        let first = if ahead == HEAD { end } else { self.events[ahead].closed as usize / 64 };
        let base = first.min(end);
        let done = OrderedOps { base: first, window: &self.done[base..end], used: &self.used };
        let is_new = self.cache.insert(done, &self.state);
        if is_new {
            let state = size_of::<S::State>() + (S::HINTS.heap_bytes)(&self.state);
            let words = done.window.len() + done.used.len();
            self.cache.bytes += (size_of::<Entry>() + 8 * words + 2 * state) as u64;
        }
        is_new
    }
}

fn leaves_state_unchanged<S: Spec>(state: &S::State, op: &S::Op) -> bool {
    let mut after = state.clone();
    S::apply(&mut after, op);
    after == *state
}

/// The configurations that the search has visited: an open-addressed hash table over flat arrays.
///
/// A configuration is the set of operations that have been put in order, and the state that they
/// led to. Sets and states are compared in full and the hash only finds the slot, so a hash
/// collision can never make the search skip something. If two configurations differ only in the
/// *open* operations that they have used, the one that used fewer covers the other: it can do the
/// same, since it may leave the remaining ones out for ever.
struct Cache<State> {
    /// For each slot, one more than the index of its entry, or 0 if it is empty.
    slots: Vec<u32>,
    entries: Vec<Entry>,
    states: Vec<State>,
    /// The words of all entries, one after the other.
    words: Vec<u64>,
    /// The approximate number of bytes that all of this takes, with the same states in
    /// [`Search::steps`].
    bytes: u64,
    /// Number of comparisons that the budget has not paid for yet.
    comparisons: u64,
}

struct Entry {
    hash: u64,
    /// Number of words before the window, all of whose bits are set.
    base: usize,
    /// The words of the window are at `start..middle`, those of the used open operations at
    /// `middle..end`.
    start: usize,
    middle: usize,
    end: usize,
}

/// The set of operations that a configuration has put in order.
#[derive(Clone, Copy)]
struct OrderedOps<'a> {
    /// Number of words before the window, all of whose bits are set.
    base: usize,
    /// Bit set of the closed operations, from there to the last one in order.
    window: &'a [u64],
    /// Bit set of the open operations that have been used.
    used: &'a [u64],
}

const SLOTS_MIN: usize = 64;

impl<State: Clone + Eq + Hash> Cache<State> {
    const fn new() -> Cache<State> {
        Cache {
            slots: Vec::new(),
            entries: Vec::new(),
            states: Vec::new(),
            words: Vec::new(),
            bytes: 0,
            comparisons: 0,
        }
    }

    /// Removes all configurations and keeps the memory.
    fn clear(&mut self) {
        if !self.entries.is_empty() {
            self.slots.fill(0);
            self.entries.clear();
            self.states.clear();
            self.words.clear();
            self.bytes = 0;
        }
    }

    /// Adds a configuration, unless one that covers it is there. Returns whether it was added.
    fn insert(&mut self, done: OrderedOps<'_>, state: &State) -> bool {
        if self.entries.len() * 2 >= self.slots.len() {
            self.grow();
        }
        let mut hasher = StableHasher::new(done.base as u64);
        done.window.iter().for_each(|word| hasher.write_word(*word));
        state.hash(&mut hasher);
        let hash = hasher.finish();
        let mut slot = self.slot(hash);
        while let Some(index) = self.slots[slot].checked_sub(1) {
            if self.covers(index as usize, hash, done, state) {
                return false;
            }
            slot = (slot + 1) & (self.slots.len() - 1);
            self.comparisons += 1;
        }
        let start = self.words.len();
        self.words.extend_from_slice(done.window);
        let middle = self.words.len();
        self.words.extend_from_slice(done.used);
        let end = self.words.len();
        self.entries.push(Entry { hash, base: done.base, start, middle, end });
        self.states.push(state.clone());
        self.slots[slot] = self.entries.len() as u32;
        true
    }

    /// Whether the entry has the same closed operations and state, and used no open operation that
    /// the configuration has not used.
    #[inline]
    fn covers(&self, index: usize, hash: u64, done: OrderedOps<'_>, state: &State) -> bool {
        let entry = &self.entries[index];
        let words = &self.words;
        entry.hash == hash
            && entry.base == done.base
            && words[entry.start..entry.middle] == *done.window
            && self.states[index] == *state
            && words[entry.middle..entry.end].iter().zip(done.used).all(|(a, b)| a & !b == 0)
    }

    #[inline]
    const fn slot(&self, hash: u64) -> usize {
        hash as usize & (self.slots.len() - 1)
    }

    #[cold]
    fn grow(&mut self) {
        let len = (self.slots.len() * 2).max(SLOTS_MIN);
        self.slots.clear();
        self.slots.resize(len, 0);
        for index in 0..self.entries.len() {
            let mut slot = self.slot(self.entries[index].hash);
            while self.slots[slot] != 0 {
                slot = (slot + 1) & (len - 1);
            }
            self.slots[slot] = index as u32 + 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A state whose hash is always the same.
    #[derive(Clone, PartialEq, Eq)]
    struct Alike(u32);

    impl Hash for Alike {
        fn hash<H: Hasher>(&self, state: &mut H) {
            state.write_u32(0);
        }
    }

    fn done<'a>(window: &'a [u64], used: &'a [u64]) -> OrderedOps<'a> {
        OrderedOps { base: 0, window, used }
    }

    #[test]
    fn states_of_the_same_hash_stay_apart() {
        let mut cache = Cache::new();
        for n in 0..500 {
            assert!(cache.insert(done(&[1], &[]), &Alike(n)));
        }
        for n in 0..500 {
            assert!(!cache.insert(done(&[1], &[]), &Alike(n)));
        }
        cache.clear();
        assert!(cache.insert(done(&[1], &[]), &Alike(7)));
    }

    #[test]
    fn a_configuration_that_used_fewer_open_operations_covers_one_that_used_more() {
        let mut cache = Cache::new();
        assert!(cache.insert(done(&[1], &[0b011]), &5));
        assert!(!cache.insert(done(&[1], &[0b111]), &5));
        assert!(cache.insert(done(&[1], &[0b110]), &5), "neither uses fewer");
        assert!(cache.insert(done(&[1], &[0b001]), &5), "it uses fewer than what is there");
        assert!(cache.insert(done(&[1], &[0b111]), &6), "another state");
        assert!(cache.insert(done(&[3], &[0b111]), &5), "another set of closed operations");
    }
}
