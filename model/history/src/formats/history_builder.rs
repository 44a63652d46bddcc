//! Builds a history from calls and answers in the order of the file, whatever its format.

use super::events::{Event, EventType};
use super::ticks::{ClientOrder, Phase, TimedEvent};
use super::timestamps::{MISSING, TimeOrder, Timestamp};
use super::{KeyNames, Problem};
use crate::evidence::Evidence;
use crate::history::{History, Moment, NO_TIME, Operation, Outcome};
use crate::id::{ClientId, RequestId};
use crate::spec::Spec;
use crate::spec::object::{Object, ObjectKind, Op, Ret, TransactionPart, Value};
use crate::ties::tied_time;
use crate::time::Time;
use std::collections::{BTreeMap, BTreeSet};

/// A history under construction.
pub struct HistoryBuilder<S: Spec = Object> {
    history: History<S>,
    /// Number of operations that were already taken; see [`HistoryBuilder::take_settled`].
    taken: u32,
    /// Approximate memory of the history in bytes.
    pub(super) bytes: u64,
    /// The line of each call.
    lines: Vec<u32>,
    /// The line of each answer: 0 if there is none yet, [`NEVER`] if there will be none.
    answers: Vec<u32>,
    /// Number of the current line.
    pub line: usize,
    /// The open operations, by the `tag` that was given to [`HistoryBuilder::invoke`].
    open: NumberMap,
    clients: NumberMap,
    clients_known: u32,
    clock: u64,
    /// The initial value that the file names.
    pub(super) init: Option<Value>,
    /// The type of the object, once known.
    pub kind: Option<ObjectKind>,
    /// Number of reads that say nothing, although they were answered.
    pub ignored_reads: u64,
    /// Counts of the operations that were taken.
    pub evidence: Evidence,
    /// Whether the timestamps agree with the order of the lines.
    pub time_order: TimeOrder,
    /// The timestamp of the current event.
    time: Option<Timestamp>,
    /// The timestamps of each call and its answer, as long as no operation was taken.
    times: Vec<[Timestamp; 2]>,
    has_intervals: bool,
    is_untimed: bool,
}

impl<S: Spec> Default for HistoryBuilder<S> {
    fn default() -> Self {
        HistoryBuilder {
            history: History::default(),
            taken: 0,
            bytes: 0,
            lines: Vec::new(),
            answers: Vec::new(),
            line: 0,
            open: NumberMap::default(),
            clients: NumberMap::default(),
            clients_known: 0,
            clock: 0,
            init: None,
            kind: None,
            ignored_reads: 0,
            evidence: Evidence::default(),
            time_order: TimeOrder::default(),
            time: None,
            times: Vec::new(),
            has_intervals: false,
            is_untimed: false,
        }
    }
}

/// A complete history.
pub struct RecordedHistory<S: Spec = Object> {
    /// All operations. Writes of initial values are at the end of the list, but their times are
    /// before all others, and checkers only use the times.
    pub history: History<S>,
    /// The line of each operation, or 0 for initial values.
    pub lines: Vec<u32>,
    /// The line of each answer, or 0 if there is none.
    pub answers: Vec<u32>,
    /// Number of operations that clients called.
    pub operations: usize,
    /// Number of reads that say nothing, although they were answered.
    pub ignored_reads: u64,
    /// Counts of the operations that clients called.
    pub evidence: Evidence,
    /// Sentences about parts of the file that were skipped, reordered or reinterpreted.
    pub notes: Vec<String>,
    /// Names of the keys.
    pub names: KeyNames,
    /// The number of answers about the object before the wrong one, if the history contains only
    /// its last operations.
    pub explained: Option<u64>,
}

impl<S: Spec> RecordedHistory<S> {
    pub(super) fn new(history: History<S>, lines: Vec<u32>, answers: Vec<u32>) -> Self {
        RecordedHistory {
            operations: lines.len(),
            evidence: Evidence::of(&history),
            history,
            lines,
            answers,
            ignored_reads: 0,
            notes: Vec::new(),
            names: KeyNames::default(),
            explained: None,
        }
    }
}

/// Marks, in the list of answer lines, an operation that will never get an answer.
const NEVER: u32 = u32::MAX;

/// Approximate memory that an operation needs until it is checked, in bytes.
pub const OPERATION_BYTES: u64 = 400;

/// An operation, its line, and the line of its answer or 0.
pub type SettledOperation = (Operation<Object>, u32, u32);

/// The approximate number of bytes of a value on the heap.
fn value_bytes(value: &Value) -> u64 {
    match value {
        Value::Nil | Value::Number(_) => 0,
        Value::Text(text) => text.len() as u64,
        Value::List(values) => {
            let each = |value| size_of::<Value>() as u64 + value_bytes(value);
            values.iter().map(each).sum()
        }
    }
}

/// The approximate number of bytes of an operation on the heap.
fn op_bytes(op: &Op) -> u64 {
    match op {
        Op::Append(_, text) => text.len() as u64,
        Op::Write(_, value)
        | Op::Insert(value)
        | Op::Remove(value)
        | Op::Contains(value)
        | Op::Enqueue(value)
        | Op::Push(value)
        | Op::Offer(value)
        | Op::Publish(_, value)
        | Op::Extend(_, value) => value_bytes(value),
        Op::Cas(_, expected, new) => value_bytes(expected) + value_bytes(new),
        Op::Transaction(parts) => {
            let bytes = |part: &TransactionPart| match part {
                TransactionPart::Read => 0,
                TransactionPart::Write(value) | TransactionPart::Extend(value) => {
                    value_bytes(value)
                }
            };
            let each = |(_, part): &(u64, TransactionPart)| {
                size_of::<(u64, TransactionPart)>() as u64 + bytes(part)
            };
            parts.iter().map(each).sum()
        }
        Op::Etcd(_) => OPERATION_BYTES,
        _ => 0,
    }
}

pub(super) fn starts_again(tag: i64, since: &str) -> String {
    format!(
        "{tag} starts again, but its operation since {since} has no answer yet: give each client its \
         own number, and a new one after a timeout"
    )
}

pub(super) fn not_running(tag: i64) -> String {
    format!("{tag} has no running operation: the line that starts it is missing, or it has ended")
}

/// First time of a file's events; initial values are written before it.
const START: u64 = 1 << 40;

/// A call or answer in a file without real time. All answers come after all calls.
pub(super) const fn untimed_moment(clock: u64, is_answer: bool) -> Moment {
    Moment { order: if is_answer { 2 * START } else { START } + clock, time: NO_TIME }
}

impl<S: Spec> HistoryBuilder<S> {
    /// Sets the line and the timestamp for the next call or answer.
    #[inline]
    pub(super) fn start_event(&mut self, event: &Event<'_>) {
        (self.line, self.time) = (event.line, event.time.filter(|_| self.taken == 0));
        self.has_intervals |= event.is_interval;
        self.is_untimed = event.is_untimed;
        match (event.time, event.kind) {
            (None, _) | (_, EventType::Info) => {}
            (Some(time), EventType::Invoke) => {
                self.time_order.add_call(time, event.line, event.is_interval);
            }
            (Some(time), _) => self.time_order.add_answer(time, event.line),
        }
    }

    /// Keeps the current timestamp for the call (`end` is 0) or the answer (1) of an operation.
    #[inline]
    fn record_time(&mut self, index: usize, end: usize) {
        if let Some(time) = self.time {
            self.times.resize(self.lines.len(), [MISSING; 2]);
            self.times[index][end] = time;
        }
    }

    /// Adds a call. `tag` connects it with its answer: the process, or the number of the operation.
    pub(super) fn add_call(
        &mut self,
        process: i64,
        tag: i64,
        line: usize,
        op: S::Op,
    ) -> Result<(), String> {
        if let Some(open) = self.open.get(tag) {
            let line = open.checked_sub(self.taken).map(|index| self.lines[index as usize]);
            let since = line.map_or("long ago".to_owned(), |line| format!("line {line}"));
            return Err(starts_again(tag, &since));
        }
        let client = self.clients.get(process).unwrap_or_else(|| {
            self.clients_known = (self.clients_known + 1).min(u32::MAX - 2);
            self.clients.set(process, self.clients_known - 1);
            self.clients_known - 1
        });
        let number = self.taken as usize + self.lines.len();
        let number = u32::try_from(number).ok().filter(|number| *number < u32::MAX - 1);
        let number = number.ok_or("too many operations")?;
        let invoked = self.moment(false);
        self.open.set(tag, number);
        self.lines.push(u32::try_from(line).unwrap_or(u32::MAX));
        self.answers.push(0);
        self.record_time(self.lines.len() - 1, 0);
        let request = RequestId { client: ClientId(client), number };
        let completed = Moment { order: u64::MAX, time: Time(u64::MAX) };
        let pending = Operation::pending(request, op, invoked);
        self.history.operations.push(Operation { completed, ..pending });
        Ok(())
    }

    /// The open operation with this tag.
    pub(super) fn open_operation(&mut self, tag: i64) -> Result<&mut S::Op, String> {
        let number = self.open.get(tag).ok_or_else(|| not_running(tag))?;
        let index = self.index(number)?;
        Ok(&mut self.history.operations[index].op)
    }

    /// Makes the open operation with this tag one of the checker's own, after all faults.
    pub(super) fn mark_final(&mut self, tag: i64) -> Result<(), String> {
        let index = self.index(self.open.get(tag).ok_or_else(|| not_running(tag))?)?;
        let operation = &mut self.history.operations[index];
        let number = operation.recorded_client().0;
        operation.request = RequestId { client: ClientId::PROBE, number };
        Ok(())
    }

    /// Adds the answer to the open operation with this tag.
    pub(super) fn add_answer(&mut self, tag: i64, outcome: Outcome<S::Ret>) -> Result<(), String> {
        let number = self.open.take(tag).ok_or_else(|| not_running(tag))?;
        let index = self.index(number)?;
        let completed = self.moment(true);
        self.answers[index] = u32::try_from(self.line).unwrap_or(NEVER - 1);
        self.record_time(index, 1);
        let operation = &mut self.history.operations[index];
        operation.outcome = outcome;
        operation.completed = completed;
        Ok(())
    }

    fn index(&self, number: u32) -> Result<usize, String> {
        let late = "this answers an operation that started too long ago, so it was taken for one \
                    without an answer: use a larger --memory";
        Ok(number.checked_sub(self.taken).ok_or(late)? as usize)
    }

    /// Marks the open operation with this tag as one that may or may not take effect.
    pub(super) fn abandon(&mut self, tag: i64) -> Result<(), String> {
        let number = self.open.take(tag).ok_or_else(|| not_running(tag))?;
        if let Ok(index) = self.index(number) {
            self.answers[index] = NEVER;
        }
        Ok(())
    }

    const fn moment(&mut self, is_answer: bool) -> Moment {
        self.clock += 1;
        if self.is_untimed {
            return untimed_moment(self.clock, is_answer);
        }
        Moment { order: START + self.clock, time: Time(self.clock) }
    }

    /// Orders the events by their timestamps, if these contradict the lines. Returns a sentence that
    /// says so.
    pub(super) fn sort_by_time(&mut self) -> Result<Option<String>, Problem> {
        let mut times = std::mem::take(&mut self.times);
        let Some(first) = self.time_order.contradiction() else { return Ok(None) };
        times.resize(self.lines.len(), [MISSING; 2]);
        // The lines of joined logs say nothing about events with equal times, so these overlap.
        let ties_overlap = self.has_intervals || self.time_order.early_answer.is_some();
        let answer_phase = if ties_overlap { Phase::Last } else { Phase::First };
        let mut events = Vec::with_capacity(2 * times.len());
        for (index, &[call, answer]) in times.iter().enumerate() {
            let Operation { invoked, completed, .. } = self.history.operations[index];
            let is_answered = completed.order != u64::MAX;
            if call == MISSING || (is_answered && answer < call) {
                let why = format!(
                    "the time on line {first} contradicts the order of the lines, and this operation \
                     lacks a time or ends before it starts: correct the times, or use --line-order"
                );
                return Err((self.lines[index] as usize, why));
            }
            let (phase, index) = (Phase::First, index as u32);
            let event =
                TimedEvent { time: call, phase, order: invoked.order, index, is_answer: false };
            events.push(event);
            if is_answered {
                let (phase, order) = (answer_phase, completed.order);
                events.push(TimedEvent { time: answer, phase, order, index, is_answer: true });
            }
        }
        events.sort();
        let has_equal_times = || events.windows(2).any(|pair| pair[0].time == pair[1].time);
        let clients = (ties_overlap && !self.is_untimed && has_equal_times()).then(|| {
            let clients = self.history.operations.iter().map(|it| it.recorded_client().0);
            ClientOrder::new(&times, clients.collect())
        });
        self.apply_order(&mut events, clients.as_ref());
        Ok((!self.has_intervals).then(|| {
            format!(
                "Events were sorted by their times, since the time on line {first} contradicts the \
                 order of the lines. If the clocks differ, use --line-order."
            )
        }))
    }

    /// Gives the sorted events their moments, and sorts the operations by their calls.
    fn apply_order(&mut self, events: &mut [TimedEvent], clients: Option<&ClientOrder<'_>>) {
        self.clock = 0;
        let (mut places, mut calls) = (vec![0; self.lines.len()], 0);
        for tick in events.chunk_by_mut(|a, b| a.time == b.time) {
            let tied = clients.map_or(0..0, |clients| clients.arrange(tick));
            let time = tied_time(self.clock);
            for (position, event) in tick.iter().enumerate() {
                let moment = self.moment(event.is_answer);
                let moment =
                    if tied.contains(&position) { Moment { time, ..moment } } else { moment };
                let operation = &mut self.history.operations[event.index as usize];
                if event.is_answer {
                    operation.completed = moment;
                    continue;
                }
                (operation.invoked, places[event.index as usize]) = (moment, calls);
                if !operation.is_probe() {
                    operation.request.number = calls;
                }
                calls += 1;
            }
        }
        for index in 0..places.len() {
            while places[index] as usize != index {
                let place = places[index] as usize;
                places.swap(index, place);
                self.history.operations.swap(index, place);
                self.lines.swap(index, place);
                self.answers.swap(index, place);
            }
        }
    }

    pub(super) fn into_recorded(self) -> RecordedHistory<S> {
        let HistoryBuilder { history, lines, mut answers, ignored_reads, .. } = self;
        answers.iter_mut().filter(|answer| **answer == NEVER).for_each(|answer| *answer = 0);
        RecordedHistory { ignored_reads, ..RecordedHistory::new(history, lines, answers) }
    }
}

impl HistoryBuilder {
    /// Adds a call to an object, as [`Self::add_call`] does.
    pub(super) fn invoke(
        &mut self,
        process: i64,
        tag: i64,
        line: usize,
        op: Op,
    ) -> Result<(), String> {
        self.check_kind(&op)?;
        self.bytes += OPERATION_BYTES + op_bytes(&op);
        self.add_call(process, tag, line, op)
    }

    /// Adds an answer of an object, as [`Self::add_answer`] does.
    pub(super) fn complete(&mut self, tag: i64, outcome: Outcome<Ret>) -> Result<(), String> {
        if let Outcome::Ok(Ret::Value(value)) = &outcome {
            self.bytes += value_bytes(value);
        }
        self.add_answer(tag, outcome)
    }

    /// Returns an error if the operation belongs to another type of object.
    #[inline]
    pub(super) fn check_kind(&mut self, op: &Op) -> Result<(), String> {
        match self.kind {
            Some(kind) if kind == op.kind() => Ok(()),
            Some(kind) => Err(format!(
                "`{op}` is an operation of a {}, but the object is a {kind}",
                op.kind()
            )),
            None => {
                self.kind = Some(op.kind());
                Ok(())
            }
        }
    }

    /// Reserves memory for this number of operations in total.
    pub fn reserve(&mut self, operations: u64) {
        let operations = usize::try_from(operations).unwrap_or(usize::MAX);
        let more = operations.saturating_sub(self.lines.len());
        self.history.operations.reserve_exact(more);
        self.lines.reserve_exact(more);
        self.answers.reserve_exact(more);
    }

    /// Returns memory that was reserved for more operations than there are now.
    pub fn release_memory(&mut self) {
        self.history.operations.shrink_to_fit();
        self.lines.shrink_to_fit();
        self.answers.shrink_to_fit();
    }

    /// Number of operations read so far.
    pub(super) fn operations(&self) -> u64 {
        u64::from(self.taken) + self.lines.len() as u64
    }

    /// Removes and returns the first operations, as far as their results are known. Beyond
    /// `unsettled_bytes` it returns the others too, as operations without an answer.
    pub fn take_settled(&mut self, unsettled_bytes: u64) -> impl Iterator<Item = SettledOperation> {
        let unsettled = usize::try_from(unsettled_bytes / OPERATION_BYTES).unwrap_or(usize::MAX);
        let open = |answer: &u32| *answer == 0;
        let settled = self.answers.iter().position(open).unwrap_or(self.answers.len());
        let settled = settled.max(self.answers.len().saturating_sub(unsettled));
        self.taken += settled as u32;
        if settled > 0 {
            self.times = Vec::new();
        }
        self.history.operations[..settled]
            .iter()
            .for_each(|operation| self.evidence.add_operation(operation));
        let operations = self.history.operations.drain(..settled);
        let lines = self.lines.drain(..settled).zip(self.answers.drain(..settled));
        operations.zip(lines).map(|(operation, (line, answer))| {
            (operation, line, if answer == NEVER { 0 } else { answer })
        })
    }

    /// Time of the last event.
    #[must_use]
    pub const fn now(&self) -> u64 {
        START + self.clock
    }

    /// Rebuilds a builder from operations that another one returned.
    #[must_use]
    pub fn from_settled(
        settled: Vec<SettledOperation>,
        kind: Option<ObjectKind>,
        init: Option<Value>,
    ) -> HistoryBuilder {
        let mut builder = HistoryBuilder { kind, init, ..HistoryBuilder::default() };
        for (operation, line, answer) in settled {
            builder.history.operations.push(operation);
            builder.lines.push(line);
            builder.answers.push(answer);
        }
        builder
    }

    /// Completes the history. Adds a write of the initial value for each key, with times before all
    /// other operations.
    #[must_use]
    pub fn finish(mut self, init: Option<Value>) -> RecordedHistory {
        let operations = self.lines.len();
        let evidence = Evidence::of(&self.history);
        let init = init.or(self.init.take()).unwrap_or(Value::Nil);
        for (number, op) in (0_u32..).zip(initial_writes(&self.history, self.kind, &init)) {
            let at = |half| Moment { order: 2 * u64::from(number) + half, time: Time::ZERO };
            let whole = matches!(op, Op::Transaction(_));
            let ret = if whole { Ret::Value(Value::List([].into())) } else { Ret::Done };
            let request = RequestId { client: ClientId(u32::MAX - 1), number };
            let (outcome, completed) = (Outcome::Ok(ret), at(1));
            let pending = Operation::pending(request, op, at(0));
            self.history.operations.push(Operation { outcome, completed, ..pending });
            self.lines.push(0);
            self.answers.push(0);
        }
        RecordedHistory { operations, evidence, ..self.into_recorded() }
    }
}

/// Writes of the initial value for each key in the history. Without an initial value none is
/// needed.
fn initial_writes(history: &History<Object>, kind: Option<ObjectKind>, value: &Value) -> Vec<Op> {
    if *value == Value::Nil {
        return Vec::new();
    }
    let mut single = BTreeSet::new();
    let mut together = BTreeSet::new();
    let mut last = None;
    for operation in &history.operations {
        match &operation.op {
            Op::Transaction(parts) => together.extend(parts.iter().map(|(key, _)| *key)),
            op => {
                if let Some(key) = key_with_initial_value(op).filter(|key| last != Some(*key)) {
                    last = Some(key);
                    single.insert(key);
                }
            }
        }
    }
    let mut writes: Vec<Op> =
        single.into_iter().map(|key| initial_write(key, kind, value)).collect();
    if !together.is_empty() {
        let all = together.into_iter().map(|key| (key, TransactionPart::Write(value.clone())));
        writes.push(Op::Transaction(all.collect()));
    }
    if let (Some(ObjectKind::Semaphore), Value::Number(permits)) = (kind, value) {
        writes.push(Op::Give(*permits));
    }
    writes
}

/// The register or counter of an operation, if it has an initial value.
#[must_use]
pub const fn key_with_initial_value(op: &Op) -> Option<u64> {
    match op {
        Op::Write(key, _)
        | Op::Read(key)
        | Op::Cas(key, ..)
        | Op::Append(key, _)
        | Op::Add(key, _)
        | Op::Count(key) => Some(*key),
        _ => None,
    }
}

/// The operation that sets the initial value of a register or counter.
#[must_use]
pub fn initial_write(key: u64, kind: Option<ObjectKind>, value: &Value) -> Op {
    match (kind, value) {
        (Some(ObjectKind::Counter), Value::Number(number)) => Op::Add(key, *number),
        _ => Op::Write(key, value.clone()),
    }
}

/// A map from numbers to indices. Few entries exist at a time, and the newest keys are close to
/// each other, so most lookups hit a table of fixed size. On a collision the older entry moves to a
/// `BTreeMap`.
#[derive(Default)]
struct NumberMap {
    /// Keys and their indices; [`NONE`] marks a free slot.
    slots: Vec<(i64, u32)>,
    others: BTreeMap<i64, u32>,
}

const SLOTS: usize = 1 << 12;

const NONE: u32 = u32::MAX;

impl NumberMap {
    #[inline]
    fn slot(key: i64) -> usize {
        key as usize & (SLOTS - 1)
    }

    #[inline]
    fn get(&self, key: i64) -> Option<u32> {
        match self.slots.get(NumberMap::slot(key)) {
            Some((known, index)) if *known == key && *index != NONE => Some(*index),
            _ if self.others.is_empty() => None,
            _ => self.others.get(&key).copied(),
        }
    }

    /// Adds a key that is not in the map.
    #[inline]
    fn set(&mut self, key: i64, index: u32) {
        if self.slots.is_empty() {
            self.slots.resize(SLOTS, (0, NONE));
        }
        let old = std::mem::replace(&mut self.slots[NumberMap::slot(key)], (key, index));
        if old.1 != NONE {
            self.others.insert(old.0, old.1);
        }
    }

    #[inline]
    fn take(&mut self, key: i64) -> Option<u32> {
        match self.slots.get_mut(NumberMap::slot(key)) {
            Some((known, index)) if *known == key && *index != NONE => {
                Some(std::mem::replace(index, NONE))
            }
            _ if self.others.is_empty() => None,
            _ => self.others.remove(&key),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_that_share_a_slot_keep_separate_values() {
        let mut numbers = NumberMap::default();
        let far = SLOTS as i64;
        for (number, of) in (0..).zip([3, 3 + far, 3 - far, i64::MAX, i64::MIN, -1]) {
            assert_eq!(numbers.get(of), None);
            numbers.set(of, number);
        }
        assert_eq!((numbers.take(3), numbers.get(3)), (Some(0), None));
        assert_eq!((numbers.take(3 + far), numbers.take(3 - far)), (Some(1), Some(2)));
        assert_eq!((numbers.get(i64::MAX), numbers.get(i64::MIN)), (Some(3), Some(4)));
        assert_eq!((numbers.take(-1), numbers.take(-1)), (Some(5), None));
    }
}
