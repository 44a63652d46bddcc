//! Judges a history while it is read, and stops at the first answer that no order explains. Memory
//! does not grow with the length of the history, only with the number of operations under way at
//! one time, of those that are never answered, and of parts of the object.
//!
//! The answer of each operation must be known when the operation begins. The caller has to delay
//! operations until then.

use crate::frontier::{BYTES_PER_STEP, Frontier, NO_RETURN};
use crate::history::{Operation, Outcome};
use crate::linearizability::parts::{CheckedOp, ExpectedAnswer};
use crate::linearizability::transitions::ObjectOps;
use crate::spec::Spec;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// Judges a history as its operations arrive.
pub struct StreamChecker<S: Spec> {
    /// The index of each part in `parts`, by its key; see [`Spec::part`].
    part_of_key: BTreeMap<Option<u64>, usize>,
    parts: Vec<StreamPart<S>>,
    /// The states of all other parts that have changed. No operation on them is under way.
    idle: BTreeMap<Option<u64>, S::State>,
    /// The operations that will return: the moment of the return, the part, and the number of the
    /// operation in that part.
    returns: BinaryHeap<Reverse<(u64, usize, u32)>>,
    /// Largest number of operations that may be tried for one return.
    budget: u64,
    /// Moment of the last call.
    last_call: u64,
    /// Number of operations that were tried so far.
    work: u64,
    /// The part that was refuted.
    refuted: Option<usize>,
    /// If there are more parts than this, [`StreamChecker::reduce_parts`] removes what is not needed.
    reduce_parts_above: usize,
    /// Limit for [`StreamChecker::used_memory`].
    memory: u64,
    /// The approximate number of bytes that all states take.
    state_bytes: u64,
    /// Number of operations that are never answered.
    unanswered: usize,
}

/// Lower limit for [`StreamChecker::reduce_parts_above`].
const REDUCE_PARTS_MIN: usize = 1 << 12;

/// The approximate number of bytes that a part takes on the heap, apart from its states and its
/// unanswered operations, and that each of these takes.
const PART_HEAP_BYTES: usize = 1_000;
const UNANSWERED_HEAP_BYTES: usize = 150;

/// The possible states of a part at some moment. All moments are positions in the order of events.
pub struct StreamSnapshot<S: Spec> {
    /// The moment.
    pub at: u64,
    /// The possible states, each with the operations under way that had already taken effect, given
    /// by the moments of their calls.
    pub starts: Vec<(S::State, Vec<u64>)>,
    /// The moments at which the operations under way had been called.
    pub calls: Vec<u64>,
    /// Number of operations that had returned.
    pub returned: u64,
}

/// Why a history was not judged to its end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Halt<Op, Ret> {
    /// No order explains this answer together with those before it.
    Refuted {
        /// The mark that the caller gave the operation.
        mark: u64,
        /// Moment of the answer, as a position in the order of events.
        at: u64,
        /// The operation that got the answer.
        op: Op,
        /// The answer.
        ret: Ret,
    },
    /// The budget ran out at the operation with this mark.
    BudgetSpent(u64),
    /// The memory ran out at the operation with this mark; see [`StreamChecker::with_memory`].
    MemorySpent(u64),
    /// More than 128 operations were pending when the operation with this mark was called.
    TooManyPending(u64),
    /// The operation with this mark touches the whole object and others only a part of it, or
    /// operations are not in the order of their calls.
    InvalidInput(u64),
}

/// [`Halt`] for a specification.
pub type HaltOf<S> = Halt<<S as Spec>::Op, <S as Spec>::Ret>;

impl<S: Spec> StreamChecker<S> {
    /// A checker without operations. The budget bounds the work for each return: the number of
    /// operations that are tried.
    #[must_use]
    pub const fn new(budget: u64) -> StreamChecker<S> {
        StreamChecker {
            part_of_key: BTreeMap::new(),
            parts: Vec::new(),
            idle: BTreeMap::new(),
            returns: BinaryHeap::new(),
            budget,
            last_call: 0,
            work: 0,
            refuted: None,
            reduce_parts_above: REDUCE_PARTS_MIN,
            memory: u64::MAX,
            state_bytes: 0,
            unanswered: 0,
        }
    }

    /// Limits the approximate number of bytes that the checker may use, apart from the search for a
    /// single return, which the budget limits.
    #[must_use]
    pub fn with_memory(self, bytes: u64) -> StreamChecker<S> {
        StreamChecker { memory: bytes, ..self }
    }

    fn used_memory(&self) -> u64 {
        let part = size_of::<StreamPart<S>>() + PART_HEAP_BYTES;
        let unanswered = size_of::<StreamOp<S>>() + UNANSWERED_HEAP_BYTES;
        (self.parts.len() * part + self.unanswered * unanswered) as u64 + self.state_bytes
    }

    /// Number of operations that were tried so far.
    #[must_use]
    pub const fn work(&self) -> u64 {
        self.work
    }

    /// The states of the refuted part some time before the refutation. `None` if no part was
    /// refuted or it had too few operations before.
    #[must_use]
    pub fn snapshot(&mut self) -> Option<StreamSnapshot<S>> {
        self.parts[self.refuted?].snapshots[0].take()
    }

    /// Applies `op` before all other operations of its part, to set the initial value.
    pub fn set_initial(&mut self, op: &S::Op) {
        let part = self.part(op);
        for state in self.parts[part].frontier.states_mut() {
            S::apply(state, op);
        }
    }

    /// Adds the next operation, in the order of calls. The caller's `mark` identifies it in a
    /// [`Halt`].
    ///
    /// # Errors
    /// Returns why the history cannot be judged further. The checker must not be used for more
    /// operations then.
    pub fn push(&mut self, operation: &Operation<S>, mark: u64) -> Result<(), HaltOf<S>> {
        let call = operation.invoked.order;
        if call < self.last_call {
            return Err(Halt::InvalidInput(mark));
        }
        self.last_call = call;
        self.handle_returns(call)?;
        let (ret, end) = match &operation.outcome {
            Outcome::Refused => return Ok(()),
            Outcome::Unknown if S::is_read(&operation.op) => return Ok(()),
            Outcome::Unknown => (None, NO_RETURN),
            Outcome::Ok(ret) => (Some(ret.clone()), operation.completed.order),
        };
        let part = self.part(&operation.op);
        // Operations on the whole object affect its parts, so the two cannot be judged separately.
        if self.parts.len() + self.idle.len() > 1 && self.part_of_key.contains_key(&None) {
            return Err(Halt::InvalidInput(mark));
        }
        let op = self.parts[part].call(StreamOp { op: operation.op.clone(), ret, mark, call, end });
        let op = op.ok_or(Halt::TooManyPending(mark))?;
        if end == NO_RETURN {
            self.unanswered += 1;
        } else {
            self.returns.push(Reverse((end, part, op)));
        }
        if self.used_memory() > self.memory { Err(Halt::MemorySpent(mark)) } else { Ok(()) }
    }

    /// Judges what remains after the last operation.
    ///
    /// # Errors
    /// As for [`StreamChecker::push`].
    pub fn finish(&mut self) -> Result<(), HaltOf<S>> {
        self.handle_returns(u64::MAX)
    }

    /// Handles the returns before this moment.
    fn handle_returns(&mut self, until: u64) -> Result<(), HaltOf<S>> {
        while let Some(Reverse((at, part, op))) = self.returns.peek().copied() {
            if at >= until {
                break;
            }
            self.returns.pop();
            let mut left = self.budget;
            let part_bytes = self.parts[part].frontier.used_memory;
            let handled = self.parts[part].ret(op, at, &mut left);
            self.state_bytes += self.parts[part].frontier.used_memory;
            self.state_bytes -= part_bytes;
            self.work += 1 + self.budget - left;
            if let Err(halt) = handled {
                self.refuted = matches!(halt, Halt::Refuted { .. }).then_some(part);
                return Err(halt);
            }
        }
        Ok(())
    }

    /// The index of the part that `op` touches. Adds the part if it is new.
    fn part(&mut self, op: &S::Op) -> usize {
        let key = S::part(op);
        if let Some(part) = self.part_of_key.get(&key) {
            return *part;
        }
        if self.parts.len() >= self.reduce_parts_above {
            self.reduce_parts();
        }
        let idle = self.idle.remove(&key);
        self.state_bytes -= idle.as_ref().map_or(0, idle_bytes::<S>);
        let state = idle.unwrap_or_else(S::init);
        self.part_of_key.insert(key, self.parts.len());
        self.parts.push(StreamPart::new(state, self.budget));
        self.parts.len() - 1
    }

    /// Reduces parts to their state if nothing else is known about them. Those in their initial
    /// state are removed, as if they had never been used. So a set takes no more memory than the
    /// values that it contains.
    fn reduce_parts(&mut self) {
        let initial = S::init();
        let mut new_indices: Vec<Option<usize>> = Vec::with_capacity(self.parts.len());
        let mut keys: Vec<Option<u64>> = vec![None; self.parts.len()];
        self.part_of_key.iter().for_each(|(key, part)| keys[*part] = *key);
        let mut kept = Vec::new();
        for (key, part) in keys.into_iter().zip(std::mem::take(&mut self.parts)) {
            let part_bytes = part.frontier.used_memory;
            match part.only_state() {
                None => {
                    new_indices.push(Some(kept.len()));
                    kept.push(part);
                }
                Some(state) => {
                    new_indices.push(None);
                    self.state_bytes -= part_bytes;
                    if state != initial {
                        self.state_bytes += idle_bytes::<S>(&state);
                        self.idle.insert(key, state);
                    }
                }
            }
        }
        self.parts = kept;
        self.part_of_key.retain(|_, part| new_indices[*part].map(|to| *part = to).is_some());
        let returns = std::mem::take(&mut self.returns).into_iter();
        let moved = |Reverse((at, part, op))| Some(Reverse((at, new_indices[part]?, op)));
        self.returns = returns.filter_map(moved).collect();
        self.reduce_parts_above = REDUCE_PARTS_MIN.max(2 * self.parts.len());
    }
}

/// The approximate number of bytes that an idle part takes.
fn idle_bytes<S: Spec>(state: &S::State) -> u64 {
    (2 * size_of::<(Option<u64>, S::State)>() + (S::HINTS.heap_bytes)(state)) as u64
}

/// One part of the object.
struct StreamPart<S: Spec> {
    ops: StreamOps<S>,
    frontier: Frontier<S::State>,
    /// Number of operations that have returned.
    returned: u64,
    /// Two snapshots of the possible states; the older one is first.
    snapshots: [Option<StreamSnapshot<S>>; 2],
}

/// Number of returns between two snapshots. A wrong answer is mostly explained by fewer operations
/// before it.
const SNAPSHOT_INTERVAL: u64 = 2_048;

impl<S: Spec> StreamPart<S> {
    fn new(state: S::State, budget: u64) -> StreamPart<S> {
        let ops = StreamOps { all: Vec::new(), free: Vec::new() };
        let mut frontier = Frontier::new(false, budget.saturating_mul(BYTES_PER_STEP));
        frontier.start(&ops, state, &[]);
        StreamPart { ops, frontier, returned: 0, snapshots: [None, None] }
    }

    /// Handles the call of an operation and returns its number; `None` if too many are under way.
    fn call(&mut self, operation: StreamOp<S>) -> Option<u32> {
        let end = operation.end;
        let op = self.ops.add(operation);
        self.frontier.call(&self.ops, op, end).map(|()| op)
    }

    /// Handles the return of an operation.
    fn ret(&mut self, op: u32, at: u64, budget: &mut u64) -> Result<(), HaltOf<S>> {
        let is_explained = self.frontier.ret(&self.ops, op, budget, &|_| {});
        let returned = &self.ops.all[op as usize];
        match (is_explained, &returned.ret) {
            (Some(true), _) => {}
            (Some(false), Some(ret)) => {
                let (op, ret) = (returned.op.clone(), ret.clone());
                return Err(Halt::Refuted { mark: returned.mark, at, op, ret });
            }
            _ => return Err(Halt::BudgetSpent(returned.mark)),
        }
        self.ops.free.push(op);
        self.returned += 1;
        // With many unanswered operations, a snapshot is large.
        let are_many = self.ops.len() > SNAPSHOT_INTERVAL as usize;
        if self.returned.is_multiple_of(SNAPSHOT_INTERVAL)
            && (!are_many || self.returned.is_power_of_two())
        {
            self.snapshots.swap(0, 1);
            self.snapshots[1] = Some(self.snapshot(at));
        }
        Ok(())
    }

    /// A snapshot of the possible states.
    fn snapshot(&self, at: u64) -> StreamSnapshot<S> {
        let cut = self.frontier.cut(at);
        let calls = |ops: Vec<u32>| ops.iter().map(|op| self.ops.all[*op as usize].call).collect();
        let starts = cut.starts.into_iter().map(|(state, used)| (state, calls(used)));
        StreamSnapshot {
            at,
            starts: starts.collect(),
            calls: calls(cut.pending),
            returned: self.returned,
        }
    }

    /// The state, if it is known, nothing is under way, and there are no snapshots that an
    /// explanation may need.
    fn only_state(&self) -> Option<S::State> {
        let is_needed = self.ops.len() > 0 || self.returned >= SNAPSHOT_INTERVAL;
        self.frontier.only_state().filter(|_| !is_needed).cloned()
    }
}

/// The operations of a part that are under way or never answered.
struct StreamOps<S: Spec> {
    all: Vec<StreamOp<S>>,
    /// Indices of those that have returned.
    free: Vec<u32>,
}

struct StreamOp<S: Spec> {
    op: S::Op,
    ret: Option<S::Ret>,
    mark: u64,
    call: u64,
    /// The moment of its return.
    end: u64,
}

impl<S: Spec> StreamOps<S> {
    fn len(&self) -> usize {
        self.all.len() - self.free.len()
    }

    fn add(&mut self, operation: StreamOp<S>) -> u32 {
        match self.free.pop() {
            Some(free) => {
                self.all[free as usize] = operation;
                free
            }
            None => {
                self.all.push(operation);
                self.all.len() as u32 - 1
            }
        }
    }
}

impl<S: Spec> ObjectOps for StreamOps<S> {
    type Spec = S;

    #[inline]
    fn get(&self, op: u32) -> CheckedOp<'_, S> {
        let StreamOp { op, ret, call, end, .. } = &self.all[op as usize];
        CheckedOp {
            place: 0,
            op,
            expected_answer: ret.as_ref().map_or(ExpectedAnswer::Anything, ExpectedAnswer::Exactly),
            call: *call,
            ret: *end,
            is_read: S::is_read(op),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::internal::testing::history;
    use crate::spec::kv::PutGet;

    #[test]
    fn too_many_pending_operations_are_not_reported_as_a_spent_budget() {
        let line = |n: u64| format!("{n}..900 c{n} n1 put k1 {n} -> nothing\n");
        let overlapping = history::<PutGet>(&(0..129).map(line).collect::<String>());
        let mut checker = StreamChecker::new(1_000_000);
        let results = (0..).zip(&overlapping.operations).map(|(n, op)| checker.push(op, n));
        let halts: Vec<_> = results.filter_map(Result::err).collect();
        assert_eq!(halts, [Halt::TooManyPending(128)]);
    }
}
