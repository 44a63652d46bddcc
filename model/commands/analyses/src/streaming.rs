//! Reads a history file within a limit of memory. A file that needs more is checked while it is read.

use crate::summary::{ObjectReads, ReadSummary};
use schism::error::Error;
use schism::history::{Operation, Outcome};
use schism::spec::object::{Object, ObjectKind, Op, Ret, TransactionPart, Value};
use schism::spec::{RegisterAccess, Spec};
use schism_history::formats::history_builder::{
    HistoryBuilder, OPERATION_BYTES, RecordedHistory, SettledOperation, initial_write,
    key_with_initial_value,
};
use schism_history::formats::{self, HistoryReader, KeyNames, Source};
use schism_history::linearizability::{Refutation, Tail, UniqueRegisterPrecheck, explain_tail};
use schism_history::spec::access::Hinted;
use schism_history::stream::{Halt, HaltOf, StreamChecker, StreamSnapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// How to read a file.
#[derive(Clone, Default)]
pub struct ReadOptions {
    pub reader: formats::Options,
    /// Limit of work for each answer when checking while reading.
    pub budget: u64,
}

impl ReadOptions {
    /// Approximate limit of memory for the history, in bytes.
    pub fn memory(&self) -> u64 {
        self.reader.memory.unwrap_or(u64::MAX)
    }

    /// Creates a check that may use the rest of the memory limit, after `unsettled_bytes` for
    /// operations.
    fn stream_check(&self, reader: &HistoryReader<'_>, unsettled_bytes: u64) -> StreamCheck {
        StreamCheck::new(
            reader.initial_value(),
            reader.builder.kind,
            self.budget,
            self.memory() - unsettled_bytes,
        )
    }
}

/// The result of reading a file.
pub enum Loaded {
    Whole(Box<RecordedHistory>),
    /// It needs too much memory, and was checked while reading it.
    Streamed(Box<StreamResult>),
}

/// Reads a whole source into memory. If it needs too much, the rest is checked while reading it.
pub fn load(source: Source<'_>, options: &ReadOptions) -> Result<Loaded, Error> {
    let unsettled_bytes = options.memory() / 2;
    let mut length = source.length();
    let mut reader = HistoryReader::new(source, &options.reader)?;
    while reader.bytes() <= options.memory() {
        if reader.is_done() {
            return Ok(Loaded::Whole(Box::new(reader.finish()?)));
        }
        // Growing by doubling needs the memory twice, so estimate the final size from what has been
        // read.
        if let (taken @ 1.., Some(length)) = (reader.read_piece()?, length.take()) {
            let estimate = length as f64 / taken as f64 * reader.operations() as f64 * 1.02;
            reader.builder.reserve((estimate as u64).min(options.memory() / OPERATION_BYTES));
        }
    }
    let mut check = options.stream_check(&reader, unsettled_bytes);
    check.push_settled(&mut reader, unsettled_bytes);
    reader.builder.release_memory();
    while !reader.is_done() && !check.is_decided(&reader) {
        if reader.names().bytes() > options.memory() / 4 {
            check.halt.get_or_insert(Halt::MemorySpent((reader.builder.line as u64) << 32));
            break;
        }
        reader.read_piece()?;
        check.push_settled(&mut reader, unsettled_bytes);
    }
    Ok(Loaded::Streamed(Box::new(check.finish(&reader, unsettled_bytes))))
}

/// Limit of bytes for operations whose result is not known yet, for a file that may fit into
/// memory.
const UNSETTLED_BYTES: u64 = 32 << 20;

/// The result of [`precheck`].
#[derive(PartialEq, Eq, Debug)]
pub enum PrecheckResult {
    Linearizable(ReadSummary),
    Refuted,
    /// Undecided: the precheck doesn't support these operations, or it needs too much memory.
    Unsupported,
}

/// A quick check for registers whose values are all distinct. It keeps only running operations in
/// memory. Returns `None` if the events must be sorted first, or if the source cannot be read;
/// reading it again reports the error.
pub fn precheck(source: Source<'_>, options: &ReadOptions) -> Option<PrecheckResult> {
    // The check is worthwhile only for rows that are nearly in order.
    let mut reader_options = options.reader.clone();
    reader_options.memory = Some(0);
    let mut reader = HistoryReader::new(source, &reader_options).ok()?;
    let (mut check, mut pushed) = (UniqueRegisterPrecheck::new(), 0);
    let mut reads: Option<ObjectReads> = None;
    while !reader.is_done() {
        reader.read_piece().ok().filter(|_| reader.builder.time_order.early_answer.is_none())?;
        let (init, kind) = (reader.initial_value(), reader.builder.kind);
        let initial = |key| (init != Value::Nil).then(|| initial_write(key, kind, &init));
        let unsettled_bytes = if reader.is_done() { 0 } else { UNSETTLED_BYTES };
        for (operation, ..) in reader.builder.take_settled(unsettled_bytes) {
            check.push::<Object>(&operation, initial);
            reads.get_or_insert_with(|| ObjectReads::new(kind, &init)).add(&operation);
            pushed += 1;
        }
        let unsettled = (reader.operations() - pushed) * OPERATION_BYTES;
        let bytes = check.memory_bytes() + reads.as_ref().map_or(0, ObjectReads::memory_bytes);
        if check.is_unsupported() || bytes + unsettled > options.memory() {
            return Some(PrecheckResult::Unsupported);
        }
    }
    let reads = reads.unwrap_or_else(|| ObjectReads::new(None, &Value::Nil));
    Some(if check.explains_all() {
        PrecheckResult::Linearizable(ReadSummary::of_streamed(&reader, &reads))
    } else {
        PrecheckResult::Refuted
    })
}

/// Limit of work when a file that would fit into memory is checked while it is read: this constant,
/// plus [`STREAM_WORK_PER_OPERATION`] for each operation. Above the limit, the file is loaded and
/// checked in other ways too.
const STREAM_WORK: u64 = 1 << 13;
const STREAM_WORK_PER_OPERATION: u64 = 6;

/// Reads and checks a source without keeping it. Returns `None` unless this shows that it is
/// linearizable.
pub fn check_stream(source: Source<'_>, options: &ReadOptions) -> Option<ReadSummary> {
    let unsettled_bytes = UNSETTLED_BYTES.min(options.memory() / 2);
    let options = &ReadOptions { budget: options.budget.min(STREAM_WORK), ..options.clone() };
    let mut reader = HistoryReader::new(source, &options.reader).ok()?;
    let mut check: Option<StreamCheck> = None;
    while !reader.is_done() {
        reader.read_piece().ok()?;
        let Some(kind) = reader.builder.kind else { continue };
        let check = check.get_or_insert_with(|| StreamCheck {
            work_limit: Some(STREAM_WORK),
            ..options.stream_check(&reader, unsettled_bytes)
        });
        if !has_small_state(kind) || check.init != reader.initial_value() {
            return None;
        }
        check.push_settled(&mut reader, unsettled_bytes);
        if check.halt.is_some() {
            return None;
        }
    }
    let result = check?.finish(&reader, unsettled_bytes);
    (result.halt.is_none() && result.misplaced_line.is_none()).then_some(result.summary)
}

/// Whether the state of the object stays small, however many operations there are. Other objects
/// are checked better with the whole history.
const fn has_small_state(kind: ObjectKind) -> bool {
    matches!(
        kind,
        ObjectKind::Register | ObjectKind::Counter | ObjectKind::Semaphore | ObjectKind::Lock
    )
}

/// Checks operations while they are read. Only running operations are kept.
struct StreamCheck {
    stream: StreamChecker<Object>,
    /// Once set, no more operations are checked.
    halt: Option<HaltOf<Object>>,
    init: Value,
    kind: Option<ObjectKind>,
    /// Keys that already have an initial value.
    initialized: BTreeSet<u64>,
    last_key: Option<u64>,
    reads: ObjectReads,
    /// The limit of work so far, if the file can be checked in other ways too.
    work_limit: Option<u64>,
}

/// The result of checking a file while reading it.
pub struct StreamResult {
    pub summary: ReadSummary,
    /// A line whose timestamp may overturn the result.
    pub misplaced_line: Option<usize>,
    /// The contradiction, or `None` if the history is linearizable.
    pub halt: Option<HaltOf<Object>>,
    pub names: KeyNames,
    /// The state of the object some time before the contradiction.
    before: Option<StreamSnapshot<Object>>,
    /// Limit of bytes for operations whose result is not known yet.
    unsettled_bytes: u64,
}

impl StreamCheck {
    fn new(init: Value, kind: Option<ObjectKind>, budget: u64, memory: u64) -> StreamCheck {
        let mut stream = StreamChecker::new(budget).with_memory(memory);
        if let (Some(ObjectKind::Semaphore), Value::Number(permits)) = (kind, &init) {
            stream.set_initial(&Op::Give(*permits));
        }
        StreamCheck {
            stream,
            halt: None,
            reads: ObjectReads::new(kind, &init),
            init,
            kind,
            initialized: BTreeSet::new(),
            last_key: None,
            work_limit: None,
        }
    }

    /// Checks the operations whose result is known, and all others once they need more than
    /// `unsettled_bytes`.
    fn push_settled(&mut self, reader: &mut HistoryReader<'_>, unsettled_bytes: u64) {
        let unsettled_bytes = if reader.is_done() { 0 } else { unsettled_bytes };
        for (operation, line, answer) in reader.builder.take_settled(unsettled_bytes) {
            if self.halt.is_some() {
                return;
            }
            if self.init != Value::Nil {
                self.set_initial_value(&operation.op);
            }
            let lines = u64::from(line) << 32 | u64::from(answer);
            self.halt = self.stream.push(&operation, lines).err();
            self.reads.add(&operation);
            if let Some(limit) = &mut self.work_limit {
                *limit += STREAM_WORK_PER_OPERATION;
                if self.stream.work() > *limit {
                    self.halt.get_or_insert(Halt::BudgetSpent(lines));
                }
            }
        }
    }

    /// Sets the initial value of the operation's object when it first appears.
    fn set_initial_value(&mut self, op: &Op) {
        if let Op::Transaction(parts) = op {
            for (key, _) in parts {
                if self.initialized.insert(*key) {
                    let write = TransactionPart::Write(self.init.clone());
                    self.stream.set_initial(&Op::Transaction(vec![(*key, write)]));
                }
            }
        }
        let key = key_with_initial_value(op).filter(|key| self.last_key != Some(*key));
        let Some(key) = key else { return };
        self.last_key = Some(key);
        if self.initialized.insert(key) {
            self.stream.set_initial(&initial_write(key, self.kind, &self.init));
        }
    }

    /// Whether the rest of the file can be skipped. If it has timestamps, a later line may hold an
    /// earlier call, which explains a wrong answer.
    fn is_decided(&self, reader: &HistoryReader<'_>) -> bool {
        let order = &reader.builder.time_order;
        match self.halt {
            None => false,
            Some(Halt::Refuted { .. }) => !order.has_timestamps() || order.early_call.is_some(),
            Some(_) => true,
        }
    }

    fn finish(mut self, reader: &HistoryReader<'_>, unsettled_bytes: u64) -> StreamResult {
        let halt = self.halt.or_else(|| self.stream.finish().err());
        let refuted = matches!(halt, Some(Halt::Refuted { .. }));
        let before = if refuted { self.stream.snapshot() } else { None };
        let order = &reader.builder.time_order;
        let misplaced_line = if refuted { order.early_call } else { order.early_answer };
        let summary = ReadSummary::of_streamed(reader, &self.reads);
        let names = reader.names().clone();
        StreamResult { summary, misplaced_line, halt, names, before, unsettled_bytes }
    }
}

/// The lines of a call and of its answer, from the number that `StreamCheck` gives an operation.
pub const fn call_and_answer_lines(mark: u64) -> (u32, u32) {
    ((mark >> 32) as u32, mark as u32)
}

/// Reads a file a second time to explain a wrong answer, and keeps only the operations that matter
/// for it. The first pass recorded the object's state shortly before it, so earlier operations are
/// only counted.
///
/// Returns these operations, and the explanation if it is known already; `None` if the file cannot
/// be read again or too many operations matter.
pub fn second_pass(
    path: &Path,
    streamed: &StreamResult,
    options: &ReadOptions,
) -> Option<(RecordedHistory, Option<Refutation>)> {
    let Halt::Refuted { at, op, ret, .. } = streamed.halt.as_ref()? else { return None };
    if !fs::metadata(path).is_ok_and(|metadata| metadata.is_file()) {
        return None;
    }
    let before = streamed.before.as_ref();
    let mut calls = before.map(|before| before.calls.clone()).unwrap_or_default();
    calls.sort_unstable();
    let mut filter =
        RelevantOperations { op, ret, until: *at, before, calls, explained: 0, was_right: false };
    let mut reader = HistoryReader::new(Source::open(path).ok()?, &options.reader).ok()?;
    let (mut kept, mut is_done): (Vec<SettledOperation>, bool) = (Vec::new(), false);
    while !is_done {
        reader.read_piece().ok()?;
        is_done = reader.is_done() || reader.builder.now() > *at;
        let settled =
            reader.builder.take_settled(if is_done { 0 } else { streamed.unsettled_bytes });
        kept.extend(settled.filter(|(operation, ..)| filter.contains(operation)));
        if kept.len() as u64 * OPERATION_BYTES > options.memory() {
            return None;
        }
    }
    let names = reader.names().clone();
    let builder =
        HistoryBuilder::from_settled(kept, reader.builder.kind, Some(reader.initial_value()));
    let Some(before) = before else {
        return Some((RecordedHistory { names, ..builder.finish(None) }, None));
    };
    let explained = Some(filter.explained);
    // The snapshot has the initial values already.
    let recorded = RecordedHistory { names, explained, ..builder.finish(Some(Value::Nil)) };
    let numbered = recorded.history.operations.iter().zip(0..);
    let indices: BTreeMap<u64, usize> =
        numbered.map(|(operation, index)| (operation.invoked.order, index)).collect();
    let index = |call: &u64| indices.get(call).copied();
    let starts = before.starts.iter();
    let starts = starts
        .map(|(state, calls)| (state.clone(), calls.iter().filter_map(index).collect()))
        .collect();
    let tail = Tail {
        history: recorded.history.clone(),
        begins: before.at,
        starts,
        moment: *at,
        returned: usize::try_from(before.returned).unwrap_or(usize::MAX),
        was_right: filter.was_right,
    };
    let refutation = explain_tail(&tail, options.budget);
    Some((recorded, refutation))
}

/// Selects the operations that may matter for a wrong answer.
struct RelevantOperations<'a> {
    op: &'a Op,
    ret: &'a Ret,
    /// Time of the wrong answer.
    until: u64,
    before: Option<&'a StreamSnapshot<Object>>,
    /// Start times of the operations that were running at the snapshot, sorted.
    calls: Vec<u64>,
    /// Number of correct answers before the wrong one.
    explained: u64,
    /// Whether the wrong answer would have been correct earlier.
    was_right: bool,
}

impl RelevantOperations<'_> {
    fn contains(&mut self, operation: &Operation<Object>) -> bool {
        let (call, answer) = (operation.invoked.order, operation.completed.order);
        if Object::part(&operation.op) != Object::part(self.op) || call >= self.until {
            return false;
        }
        let answered = matches!(operation.outcome, Outcome::Ok(_));
        self.explained += u64::from(answered && answer < self.until);
        let Some(before) = self.before else { return true };
        if call > before.at || self.calls.binary_search(&call).is_ok() {
            return true;
        }
        let wrote = self.wrote_the_answer(&operation.op);
        self.was_right |= wrote && operation.outcome != Outcome::Refused;
        wrote && operation.outcome == Outcome::Refused
    }

    /// Whether the operation wrote the value that the wrong answer reports.
    fn wrote_the_answer(&self, op: &Op) -> bool {
        let access = Object::register_access(self.op, Some(self.ret));
        let Some(RegisterAccess::Read(seen) | RegisterAccess::Swap(seen, _)) = access else {
            return false;
        };
        match Object::register_access(op, None) {
            Some(RegisterAccess::Write(written) | RegisterAccess::Swap(_, written)) => {
                written == seen
            }
            _ => false,
        }
    }
}
