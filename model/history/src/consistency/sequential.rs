//! Checks sequential consistency: whether all operations fit into one order that explains every
//! answer and keeps the order of each client's session.
//!
//! The problem is NP-hard (Gibbons and Korach, Testing shared memories, 1997). But if each value is
//! written once, a value that some operation has yet to read must not be overwritten, which leaves
//! few choices. Reads are put in order as soon as the object gives their answers, writes in the
//! order in which they completed, and no configuration is tried twice.

use super::{ConsistencyFinding, ConsistencyViolation, Sessions, session};
use crate::frontier::COMPARISONS_PER_STEP;
use crate::history::{History, Operation, Outcome};
use crate::internal::hasher::StableHasher;
use crate::linearizability::is_linearizable;
use crate::linearizability::parts::{CheckedOp, checked_op};
use crate::spec::access::Hinted;
use crate::spec::{RegisterAccess, Spec};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

/// The clause that violations of this model name.
pub const CLAUSE: &str = "sequential consistency";

/// The search decides about smaller histories so fast that nothing is tried before it.
const SHORTCUTS_MIN: usize = 128;

/// The rule that an order of the operations must keep, besides the sessions.
#[derive(Clone, Copy)]
pub(crate) enum Ordering<'a> {
    /// These operations come first, in this order.
    After(&'a [usize]),
    /// An operation follows all that had ended before it began.
    RealTime,
}

impl<'a> Ordering<'a> {
    const fn initial(self) -> &'a [usize] {
        match self {
            Ordering::After(initial) => initial,
            Ordering::RealTime => &[],
        }
    }
}

pub(super) fn check<S: Spec>(
    history: &History<S>,
    initial: &[usize],
    budget: u64,
) -> ConsistencyFinding {
    if history.operations.len() >= SHORTCUTS_MIN {
        if let Some(read) = session::find_unwritten_read(history) {
            return ConsistencyFinding::Violated(violation(history, vec![read], true));
        }
        if is_linearizable_after(history, initial, budget) {
            return ConsistencyFinding::Satisfied;
        }
    }
    let ordering = Ordering::After(initial);
    match find_order(history, ordering, budget) {
        Some(Some(_)) => ConsistencyFinding::Satisfied,
        Some(None) => ConsistencyFinding::Violated(minimal_violation(history, ordering, budget)),
        None => ConsistencyFinding::Unknown(format!(
            "whether it is sequentially consistent was not decided within {budget} steps of the \
             search"
        )),
    }
}

/// Whether the history is known to be linearizable with its initial operations first, in their
/// order. That is a stronger guarantee, but real time makes it faster to check.
fn is_linearizable_after<S: Spec>(history: &History<S>, initial: &[usize], budget: u64) -> bool {
    let operations = &history.operations;
    let precedes = |early: usize, late: usize| operations[early].precedes(&operations[late]);
    let not_preceded =
        |last: usize| (0..operations.len()).filter(|at| !precedes(last, *at)).count();
    history.has_real_time()
        && initial.windows(2).all(|pair| precedes(pair[0], pair[1]))
        && initial.last().is_none_or(|last| not_preceded(*last) == initial.len())
        && if history.has_ties() {
            // With ties, the orders of the parts need not fit together.
            matches!(find_order(history, Ordering::RealTime, budget / 2), Some(Some(_)))
        } else {
            is_linearizable(history, budget / 16) == Some(true)
        }
}

/// An order that explains all answers, if there is one. `None` if the budget runs out.
pub(crate) fn find_order<S: Spec>(
    history: &History<S>,
    ordering: Ordering<'_>,
    mut budget: u64,
) -> Option<Option<Vec<usize>>> {
    let mut search = SequentialSearch::new(history, ordering, &|_| true);
    let is_explained = is_explained(&mut search, &mut budget)?;
    Some(is_explained.then(|| search.trail.iter().map(|step| step.place).collect()))
}

/// Removes operations from the history as long as no order explains the rest, and reports those
/// that remain.
pub(crate) fn minimal_violation<S: Spec>(
    history: &History<S>,
    ordering: Ordering<'_>,
    budget: u64,
) -> ConsistencyViolation {
    let answered = |place: &usize| matches!(history.operations[*place].outcome, Outcome::Ok(_));
    let mut needed: Vec<usize> = (0..history.operations.len()).filter(answered).collect();
    needed.retain(|place| !ordering.initial().contains(place));
    let mut minimal = true;
    let mut left = budget.saturating_mul(4);
    let mut chunk = needed.len().div_ceil(2).max(1);
    loop {
        let mut from = 0;
        while from < needed.len() {
            let to = (from + chunk).min(needed.len());
            let fewer: BTreeSet<usize> =
                needed[..from].iter().chain(&needed[to..]).copied().collect();
            let mut steps = left.min(budget);
            let before = steps;
            let mut search = SequentialSearch::new(history, ordering, &|at| fewer.contains(&at));
            let found = is_explained(&mut search, &mut steps);
            left -= before - steps;
            match found {
                Some(false) => drop(needed.drain(from..to)),
                Some(true) => from = to,
                None => {
                    minimal = false;
                    from = to;
                }
            }
        }
        if chunk == 1 {
            break;
        }
        chunk = chunk.div_ceil(2);
    }
    violation(history, needed, minimal)
}

fn violation<S: Spec>(
    history: &History<S>,
    needed: Vec<usize>,
    minimal: bool,
) -> ConsistencyViolation {
    let ops: Vec<String> =
        needed.iter().map(|place| describe(&history.operations[*place])).collect();
    let why = format!(
        "No order that keeps the order of each client's operations explains {}.",
        ops.join(", ")
    );
    ConsistencyViolation { clause: CLAUSE, why, operations: needed, minimal }
}

fn describe<S: Spec>(operation: &Operation<S>) -> String {
    match &operation.outcome {
        Outcome::Ok(ret) => format!("{}'s {} -> {ret}", operation.request.client, operation.op),
        _ => format!("{}'s {}", operation.request.client, operation.op),
    }
}

/// A write without an answer, or with one that is ignored. The first field is its place in the
/// history. The second is a session and the number of its operations that must take effect before
/// the write; `None` if the write may take effect at any time.
type UnansweredWrite = (usize, Option<(usize, usize)>);

/// The key of a part of the object; `None` if the object is judged as a whole.
type Key = Option<u64>;

struct SequentialSearch<'a, S: Spec> {
    history: &'a History<S>,
    sessions: Vec<Vec<usize>>,
    open: Vec<UnansweredWrite>,
    /// Whether each part of the object is judged alone.
    is_divided: bool,
    has_real_time: bool,
    values: BTreeMap<usize, Values>,
    // The fields below change during the search. `done` is the number of operations of each session
    // that are in order, and `used` tells which writes in `open` are in order.
    done: Vec<usize>,
    used: Vec<bool>,
    object: BTreeMap<Key, S::State>,
    /// For each numbered value, the number of operations that have yet to read it. `current_values`
    /// has the numbered value that each part holds now.
    waiting_reads: Vec<u32>,
    current_values: BTreeMap<Key, usize>,
    trail: Vec<Undo<S::State>>,
}

/// One step of the search, with what is needed to undo it.
struct Undo<State> {
    next: NextOp,
    place: usize,
    part: Key,
    state: Option<State>,
    /// The numbered value that the part held before.
    value: Option<usize>,
}

#[derive(Clone, Copy)]
enum NextOp {
    Session(usize),
    Open(usize),
}

/// One of the results that an operation may have.
#[derive(Clone, Copy)]
enum Effect {
    /// A read leaves the state as it is.
    Unchanged,
    Usual,
    /// One of [`Spec::alternatives`].
    Alternative(usize),
}

/// Whether the search finds an order. `None` if the budget runs out.
fn is_explained<S: Spec>(search: &mut SequentialSearch<'_, S>, budget: &mut u64) -> Option<bool> {
    let mut tried: BTreeSet<(u64, u64)> = BTreeSet::new();
    // For each choice so far: the length of the trail before it, and the index of the candidate
    // that was taken.
    let mut choices: Vec<(usize, usize)> = Vec::new();
    let mut next = 0;
    loop {
        if next == 0 {
            search.apply_reads();
            if search.is_done() {
                return Some(true);
            }
            if !tried.insert(search.fingerprint()) {
                next = usize::MAX;
            }
        }
        let order = if next == usize::MAX { Vec::new() } else { search.candidates() };
        let looked_at = search.sessions.len() + search.open.len() + search.object.len();
        let before = *budget;
        *budget = budget.saturating_sub(looked_at as u64 / COMPARISONS_PER_STEP);
        let chosen = (next..order.len()).find(|at| {
            *budget = budget.saturating_sub(1);
            let (next, effect) = order[*at];
            search.step(next, effect)
        });
        crate::internal::allowance::count(before - *budget);
        if *budget == 0 {
            return None;
        }
        match chosen {
            Some(at) => {
                choices.push((search.trail.len() - 1, at));
                next = 0;
            }
            None => {
                let Some((trail, at)) = choices.pop() else { return Some(false) };
                search.undo_to(trail);
                next = at + 1;
            }
        }
    }
}

impl<'a, S: Spec> SequentialSearch<'a, S> {
    /// A search for the answers of the operations for which `counts` is true. Other operations may
    /// have any answer, and need not take effect.
    fn new(
        history: &'a History<S>,
        ordering: Ordering<'_>,
        counts: &impl Fn(usize) -> bool,
    ) -> SequentialSearch<'a, S> {
        let initial = ordering.initial();
        let mut sessions = Sessions::new(history, initial).0;
        let mut open = Vec::new();
        for (number, session) in sessions.iter_mut().enumerate() {
            let mut before = 0;
            session.retain(|place| {
                let keep = counts(*place);
                if !keep && !S::is_read(&history.operations[*place].op) {
                    open.push((*place, Some((number, before))));
                }
                before += usize::from(keep);
                keep
            });
        }
        for (place, operation) in history.operations.iter().enumerate() {
            if operation.outcome == Outcome::Unknown && !S::is_read(&operation.op) {
                let after = |(number, session): (usize, &Vec<usize>)| {
                    let before =
                        |other: &usize| history.operations[*other].precedes_in_session(operation);
                    let count = session.partition_point(before);
                    (count > 0).then_some((number, count))
                };
                open.push((place, sessions.iter().enumerate().find_map(after)));
            }
        }
        drop_unseen_writes(history, &sessions, &mut open);
        let has_part = |place: &usize| S::part(&history.operations[*place].op).is_some();
        let is_divided =
            sessions.iter().flatten().chain(open.iter().map(|(place, _)| place)).all(has_part);
        let (values, waiting_reads) = values(history, &sessions, &open);
        let mut object = BTreeMap::new();
        for place in initial {
            let op = &history.operations[*place].op;
            let part = S::part(op).filter(|_| is_divided);
            S::apply(object.entry(part).or_insert_with(S::init), op);
        }
        SequentialSearch {
            history,
            done: vec![0; sessions.len()],
            used: vec![false; open.len()],
            sessions,
            open,
            is_divided,
            has_real_time: matches!(ordering, Ordering::RealTime),
            values,
            object,
            waiting_reads,
            current_values: BTreeMap::new(),
            trail: Vec::new(),
        }
    }

    fn is_done(&self) -> bool {
        self.done.iter().zip(&self.sessions).all(|(done, session)| *done == session.len())
    }

    /// The next operation must have been called before this position in the order of events.
    fn horizon(&self) -> u64 {
        if !self.has_real_time {
            return u64::MAX;
        }
        let next = self.sessions.iter().zip(&self.done).filter_map(|(all, done)| all.get(*done));
        next.map(|place| self.history.operations[*place].completed.order).min().unwrap_or(u64::MAX)
    }

    /// The candidates for the next operation that may change the state, the earliest completion
    /// first. A read of a nondeterministic object may narrow it.
    fn candidates(&self) -> Vec<(NextOp, Effect)> {
        let horizon = self.horizon();
        let has_begun = |place: &usize| self.history.operations[*place].invoked.order <= horizon;
        let mut order: Vec<(u64, NextOp)> = Vec::new();
        for (number, session) in self.sessions.iter().enumerate() {
            if let Some(place) = session.get(self.done[number])
                && has_begun(place)
                && (S::NONDETERMINISTIC || !S::is_read(&self.history.operations[*place].op))
            {
                order.push((
                    self.history.operations[*place].completed.order,
                    NextOp::Session(number),
                ));
            }
        }
        for (number, (place, after)) in self.open.iter().enumerate() {
            let is_called = after.is_none_or(|(session, count)| self.done[session] >= count);
            let values = self.values.get(place).copied().unwrap_or_default();
            // A value that no operation has yet to read need not be written.
            let is_needed = values.writes.is_none_or(|value| {
                self.waiting_reads[value] > 0
                    || values.reads.is_some()
                    || value + 1 == self.waiting_reads.len()
            });
            if is_called && is_needed && !self.used[number] && has_begun(place) {
                order.push((u64::MAX, NextOp::Open(number)));
            }
        }
        order.sort_by_key(|(completed, _)| *completed);
        let mut candidates = Vec::with_capacity(order.len());
        for (_, next) in order {
            candidates.push((next, Effect::Usual));
            if S::NONDETERMINISTIC {
                let (operation, part) = self.operation(next);
                let others = 0..operation.alternatives(&self.state(part)).len();
                candidates.extend(others.map(|number| (next, Effect::Alternative(number))));
            }
        }
        candidates
    }

    /// An operation with the answers that it may have, and its part of the object.
    fn operation(&self, next: NextOp) -> (CheckedOp<'a, S>, Key) {
        let operation = match next {
            NextOp::Session(number) => {
                checked_op(self.history, self.sessions[number][self.done[number]])
            }
            NextOp::Open(number) => checked_op(self.history, self.open[number].0).weakened(),
        };
        (operation, S::part(operation.op).filter(|_| self.is_divided))
    }

    fn state(&self, part: Key) -> Cow<'_, S::State> {
        self.object.get(&part).map_or_else(|| Cow::Owned(S::init()), Cow::Borrowed)
    }

    /// Puts all reads in order whose answers fit the object.
    fn apply_reads(&mut self) {
        let mut progress = true;
        while progress {
            progress = false;
            let horizon = self.horizon();
            for number in 0..self.sessions.len() {
                while let Some(place) = self.sessions[number].get(self.done[number])
                    && S::is_read(&self.history.operations[*place].op)
                    && self.history.operations[*place].invoked.order <= horizon
                    && self.step(NextOp::Session(number), Effect::Unchanged)
                {
                    progress = true;
                }
            }
        }
    }

    /// Puts this operation next in the order. Returns false and changes nothing if its answer does
    /// not fit the current state, or if it would overwrite a value that another operation has yet
    /// to read.
    fn step(&mut self, next: NextOp, effect: Effect) -> bool {
        let (operation, part) = self.operation(next);
        let place = operation.place;
        let values = self.values.get(&place).copied().unwrap_or_default();
        let value = self.current_values.get(&part).copied();
        let closed = matches!(next, NextOp::Session(_));
        if let (Some(_), Some(value)) = (values.writes, value) {
            let reads_it = closed && values.reads == Some(value);
            // Another operation has yet to read the value that this one would overwrite.
            if self.waiting_reads[value] > u32::from(reads_it) {
                return false;
            }
        }
        let state = self.state(part);
        let changed = match effect {
            Effect::Unchanged => operation.read_fits(&state).then_some(None),
            Effect::Usual => operation.next_state(&state).map(Some),
            Effect::Alternative(at) => operation.alternatives(&state).into_iter().nth(at).map(Some),
        };
        let Some(changed) = changed else { return false };
        let before = changed.map(|state| self.object.insert(part, state));
        if closed && let Some(value) = values.reads {
            self.waiting_reads[value] -= 1;
        }
        if let Some(value) = values.writes {
            self.current_values.insert(part, value);
        }
        match next {
            NextOp::Session(number) => self.done[number] += 1,
            NextOp::Open(number) => self.used[number] = true,
        }
        let state = before.map(|before| before.unwrap_or_else(S::init));
        self.trail.push(Undo { next, place, part, state, value });
        true
    }

    fn undo_to(&mut self, length: usize) {
        while self.trail.len() > length {
            let Some(undo) = self.trail.pop() else { return };
            let values = self.values.get(&undo.place).copied().unwrap_or_default();
            if let Some(state) = undo.state {
                self.object.insert(undo.part, state);
            }
            match undo.value {
                Some(value) => drop(self.current_values.insert(undo.part, value)),
                None => drop(self.current_values.remove(&undo.part)),
            }
            match undo.next {
                NextOp::Session(number) => {
                    self.done[number] -= 1;
                    if let Some(value) = values.reads {
                        self.waiting_reads[value] += 1;
                    }
                }
                NextOp::Open(number) => self.used[number] = false,
            }
        }
    }

    /// A hash of the operations in order and the state of the object. It has 128 bits, so that
    /// collisions are practically impossible.
    fn fingerprint(&self) -> (u64, u64) {
        let half = |seed| {
            let mut hasher = StableHasher::new(seed);
            self.done.hash(&mut hasher);
            self.used.hash(&mut hasher);
            for (part, state) in &self.object {
                // A part in its initial state is equal to one that was never used.
                if *state != S::init() {
                    (part, state).hash(&mut hasher);
                }
            }
            hasher.finish()
        };
        (half(1), half(2))
    }
}

/// The effect of an operation on the numbered values.
#[derive(Clone, Copy, Default)]
struct Values {
    /// The value that it must find, if that value is numbered.
    reads: Option<usize>,
    /// The value that it writes; the last number stands for all values that are not numbered.
    writes: Option<usize>,
}

/// Removes writes without an answer whose values no operation saw. They can be treated as if they
/// had never happened.
fn drop_unseen_writes<S: Spec>(
    history: &History<S>,
    sessions: &[Vec<usize>],
    open: &mut Vec<UnansweredWrite>,
) {
    let mut seen: BTreeSet<(u64, Option<u64>)> = BTreeSet::new();
    for place in sessions.iter().flatten() {
        let operation = &history.operations[*place];
        let Outcome::Ok(ret) = &operation.outcome else { continue };
        match (S::part(&operation.op), S::register_access(&operation.op, Some(ret))) {
            (Some(key), Some(RegisterAccess::Read(value) | RegisterAccess::Swap(value, _))) => {
                seen.insert((key, value));
            }
            (Some(_), Some(RegisterAccess::Write(_))) => {}
            // Other operations do not show which values they need.
            _ => return,
        }
    }
    // A swap also needs the value that it replaces. So nothing is removed if some swap has no
    // answer.
    let writes = |place: usize| {
        let op = &history.operations[place].op;
        match (S::part(op), S::register_access(op, None)) {
            (Some(key), Some(RegisterAccess::Write(value))) => Some((key, value)),
            _ => None,
        }
    };
    if open.iter().all(|(place, _)| writes(*place).is_some()) {
        open.retain(|(place, _)| writes(*place).is_some_and(|value| seen.contains(&value)));
    }
}

/// Numbers the values that only one operation writes. Returns what each operation does to them, and
/// the number of answers that need each value.
fn values<S: Spec>(
    history: &History<S>,
    sessions: &[Vec<usize>],
    open: &[UnansweredWrite],
) -> (BTreeMap<usize, Values>, Vec<u32>) {
    let closed = sessions.iter().flatten().map(|place| (*place, true));
    let all: Vec<(usize, bool)> =
        closed.chain(open.iter().map(|(place, _)| (*place, false))).collect();
    let access = |(place, closed): &(usize, bool)| {
        let operation = &history.operations[*place];
        let ret = match &operation.outcome {
            Outcome::Ok(ret) if *closed => Some(ret),
            _ => None,
        };
        Some((S::part(&operation.op)?, S::register_access(&operation.op, ret)?))
    };
    // If some operation is no access to a register, no values are numbered.
    let mut writers: BTreeMap<(u64, Option<u64>), u32> = BTreeMap::new();
    for operation in &all {
        match access(operation) {
            Some((key, RegisterAccess::Write(value) | RegisterAccess::Swap(_, value))) => {
                *writers.entry((key, value)).or_insert(0) += 1;
            }
            Some((_, RegisterAccess::Read(_))) => {}
            _ => return (BTreeMap::new(), Vec::new()),
        }
    }
    let once: Vec<(u64, Option<u64>)> =
        writers.into_iter().filter(|(_, count)| *count == 1).map(|(value, _)| value).collect();
    let number = |key: u64, value: Option<u64>| once.binary_search(&(key, value)).ok();
    let mut waiting_reads = vec![0; once.len() + 1];
    let mut values = BTreeMap::new();
    for operation in &all {
        let accessed = match access(operation) {
            Some((key, RegisterAccess::Read(value))) => {
                Values { reads: number(key, value), writes: None }
            }
            Some((key, RegisterAccess::Write(value))) => {
                // Values without a number share the last one, which no read needs.
                Values { reads: None, writes: number(key, value).or(Some(once.len())) }
            }
            Some((key, RegisterAccess::Swap(from, value))) => {
                Values { reads: number(key, from), writes: number(key, value).or(Some(once.len())) }
            }
            _ => Values::default(),
        };
        let (place, closed) = *operation;
        if closed && let Some(value) = accessed.reads {
            waiting_reads[value] += 1;
        }
        values.insert(place, accessed);
    }
    (values, waiting_reads)
}
