//! Checks one file for `schism history`. A large file is checked while it is read. It is loaded
//! into memory only if that gives no result.

use super::history_builder::{
    HistoryBuilder, OPERATION_BYTES, RecordedHistory, SettledOperation, initial_write,
    key_with_initial_value,
};
use super::read::{Format, HistoryReader, Source};
use super::report::{self, HistoryResult};
use super::write::{write_atomically, write_history};
use super::{HistoryFile, jepsen_events::KeyNames};
use crate::console::ProgressBar;
use schism::check::Stopwatch;
use schism::explain::format_number;
use schism::history::{Operation, Outcome};
use schism::html_report::history_data;
use schism::spec::object::{Object, ObjectKind, Op, Ret, TransactionPart, Value};
use schism::spec::{RegisterAccess, Spec};
use schism_history::consistency::{self, ConsistencyFinding, ConsistencyModel};
use schism_history::linearizability::{
    self, Finding, Refutation, Tail, UniqueRegisterPrecheck, explain_tail,
};
use schism_history::spec::access::Hinted;
use schism_history::stream::{Halt, HaltOf, StreamChecker, StreamSnapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Budget for the first search, enough for most histories. Explaining a contradiction repeats the
/// search many times, so the full budget is spent only if this one is too small.
pub(super) const FIRST_BUDGET: u64 = 500_000;

/// Files smaller than this are read into memory at once.
const MIN_STREAMED_BYTES: u64 = 1 << 20;

/// How to read a file.
#[derive(Clone)]
pub(super) struct ReadOptions {
    pub format: Option<Format>,
    pub kind: Option<ObjectKind>,
    pub init: Option<Value>,
    /// Approximate limit of memory for the history, in bytes.
    pub memory: u64,
    /// Limit of work for each answer when checking while reading.
    pub budget: u64,
}

impl ReadOptions {
    fn reader(&self) -> HistoryReader {
        HistoryReader::new(self.format, self.kind).with_sort_memory(self.memory / 4)
    }

    /// The initial value of each register or counter: from the options, or else from the file, or
    /// else nil.
    fn initial_value(&self, builder: &HistoryBuilder) -> Value {
        self.init.clone().or_else(|| builder.init.clone()).unwrap_or(Value::Nil)
    }

    /// Creates a check that may use the rest of the memory limit, after `unsettled_bytes` for
    /// operations.
    fn stream_check(&self, builder: &HistoryBuilder, unsettled_bytes: u64) -> StreamCheck {
        let init = self.initial_value(builder);
        StreamCheck::new(init, builder.kind, self.budget, self.memory - unsettled_bytes)
    }
}

pub(super) fn check_file(
    file: &HistoryFile,
    source: Result<Source<'_>, String>,
    bar: Option<&ProgressBar>,
) -> HistoryResult {
    let name = file.name();
    let clock = Stopwatch::start();
    let needs_memory = file.needs_whole_history();
    if needs_memory.is_none()
        && !file.is_stdin()
        && let Some(result) = check_while_reading(file, bar)
    {
        let seconds = clock.elapsed().as_secs_f64();
        return HistoryResult { file: name, seconds, ..result };
    }
    let loaded = source.and_then(|source| load(source, &name, &file.read));
    let seconds_read = clock.elapsed().as_secs_f64();
    let result = match (loaded, needs_memory) {
        (Ok(Loaded::Whole(recorded)), _) => {
            if let Err(error) = write_to_file(file, &recorded) {
                return HistoryResult::unread(&name, error);
            }
            HistoryResult { seconds_read: Some(seconds_read), ..check_loaded(file, &recorded) }
        }
        (Ok(Loaded::Streamed(_)), Some(reason)) => {
            let error = format!("{name}: it is larger than --memory, and {reason}");
            return HistoryResult::unread(&name, error);
        }
        (Ok(Loaded::Streamed(streamed)), None) => explain_streamed(file, &streamed),
        (Err(error), _) => return HistoryResult::unread(&name, error),
    };
    HistoryResult { file: name, seconds: clock.elapsed().as_secs_f64(), ..result }
}

/// Checks a large file without keeping it. Returns `None` if the history must be in memory.
fn check_while_reading(file: &HistoryFile, bar: Option<&ProgressBar>) -> Option<HistoryResult> {
    let metadata = fs::metadata(&file.path).ok()?;
    if !metadata.is_file() || metadata.len() < MIN_STREAMED_BYTES {
        return None;
    }
    let source = || Some(Source::open(&file.path).ok()?.with_bar(bar));
    match precheck(source()?, &file.read)? {
        PrecheckResult::Linearizable { operations, ignored_reads } => Some(HistoryResult {
            verdict: "linearizable",
            operations,
            ignored_reads,
            ..HistoryResult::default()
        }),
        PrecheckResult::Refuted => None,
        PrecheckResult::Unsupported => {
            Some(explain_streamed(file, &check_stream(source()?, &file.read)?))
        }
    }
}

/// Writes the history to the requested file.
fn write_to_file(file: &HistoryFile, recorded: &RecordedHistory) -> Result<(), String> {
    let Some((path, format)) = &file.write else { return Ok(()) };
    let text = write_history(&recorded.history, *format, &|key| recorded.names.name(key));
    write_atomically(path, &text)
        .map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Checks a history that is in memory.
fn check_loaded(file: &HistoryFile, recorded: &RecordedHistory) -> HistoryResult {
    if let Some(model) = file.consistency {
        return check_consistency(model, recorded, file.budget);
    }
    // The search may use the memory that the history leaves.
    let memory = file.read.memory.saturating_sub(recorded.operations as u64 * OPERATION_BYTES / 2);
    let budget = file.budget.min(memory / linearizability::BYTES_PER_STEP);
    let mut finding = linearizability::check(&recorded.history, budget.min(FIRST_BUDGET));
    if finding == Finding::Unknown && budget > FIRST_BUDGET {
        finding = linearizability::check(&recorded.history, budget);
    }
    let result = match &finding {
        Finding::Linearizable => HistoryResult {
            verdict: "linearizable",
            why: (recorded.operations == 0).then(|| "the history has no operations".to_owned()),
            witness: file
                .witness
                .then(|| linearizability::witness(&recorded.history, budget))
                .flatten()
                .map(|order| report::describe_order(recorded, &order)),
            page_data: if file.has_page { history_data(&recorded.history) } else { String::new() },
            ..HistoryResult::default()
        },
        Finding::Refuted(refutation) => explain_refutation(file, recorded, refutation),
        Finding::Unknown => HistoryResult {
            verdict: "unknown",
            why: Some(format!(
                "no verdict within {} steps of the search for a part and {} MiB of memory: see \
                 --budget and --memory",
                format_number(budget),
                format_number(file.read.memory >> 20)
            )),
            ..HistoryResult::default()
        },
    };
    let (operations, ignored_reads) = (recorded.operations as u64, recorded.ignored_reads);
    HistoryResult { operations, ignored_reads, ..result }
}

/// Explains why a history is not linearizable, and draws the conflicting operations if an SVG file
/// was requested.
fn explain_refutation(
    file: &HistoryFile,
    recorded: &RecordedHistory,
    refutation: &Refutation,
) -> HistoryResult {
    let mut result = HistoryResult::default();
    let picture = report::add_refutation(recorded, refutation, &mut result);
    if let (Some(path), Some(mut picture)) = (&file.svg, picture) {
        picture.title = format!("{}: not linearizable", file.name());
        let error = write_atomically(path, &picture.svg()).err();
        result.error = error.map(|error| format!("cannot write {}: {error}", path.display()));
    }
    result
}

/// Checks a weaker guarantee than linearizability.
fn check_consistency(
    model: ConsistencyModel,
    recorded: &RecordedHistory,
    budget: u64,
) -> HistoryResult {
    let initial: Vec<usize> =
        (0..recorded.lines.len()).filter(|index| recorded.lines[*index] == 0).collect();
    let mut result = HistoryResult {
        operations: recorded.operations as u64,
        ignored_reads: recorded.ignored_reads,
        consistency: Some(model.to_string()),
        ..HistoryResult::default()
    };
    match consistency::check_with_initial(&recorded.history, &initial, model, budget) {
        ConsistencyFinding::Satisfied => result.verdict = "kept",
        ConsistencyFinding::Violated(violation) => {
            report::add_violation(recorded, &violation, &mut result);
        }
        ConsistencyFinding::Unknown(reason) => {
            result.verdict = "unknown";
            result.why = Some(format!("{reason}."));
        }
    }
    result
}

/// The result for a history that was checked while reading it. Reads the file a second time to
/// explain a contradiction.
fn explain_streamed(file: &HistoryFile, streamed: &StreamResult) -> HistoryResult {
    let second_pass =
        if file.is_stdin() { None } else { second_pass(&file.path, streamed, &file.read) };
    let mut result = match second_pass {
        Some((recorded, Some(refutation))) => explain_refutation(file, &recorded, &refutation),
        Some((recorded, None)) => check_loaded(file, &recorded),
        None => HistoryResult::default(),
    };
    if result.verdict != "not linearizable" {
        result = report::streaming_result(streamed);
        if let Some(path) = &file.svg
            && result.verdict == "not linearizable"
        {
            let reason = "the conflicting operations need more than --memory";
            result.error = Some(format!("cannot draw {}: {reason}", path.display()));
        }
    }
    (result.operations, result.ignored_reads) = (streamed.operations, streamed.ignored_reads);
    result
}

/// The result of reading a file.
pub(super) enum Loaded {
    Whole(RecordedHistory),
    /// It needs too much memory, and was checked while reading it.
    Streamed(Box<StreamResult>),
}

/// Reads a whole source into memory. If it needs too much, the rest is checked while reading it.
pub(super) fn load(
    source: Source<'_>,
    name: &str,
    options: &ReadOptions,
) -> Result<Loaded, String> {
    let unsettled_bytes = options.memory / 2;
    let mut reader = options.reader();
    let mut length = source.length();
    let mut check: Option<StreamCheck> = None;
    source.read_into(&mut reader, name, |reader, taken, last| {
        let (operations, bytes) = (reader.operations(), reader.bytes());
        let name_bytes = reader.names.bytes();
        let builder = &mut reader.builder;
        // Growing by doubling needs the memory twice, so estimate the final size from what has been
        // read.
        if let (1.., Some(length)) = (taken, length.take()) {
            let estimate = length as f64 / taken as f64 * operations as f64 * 1.02;
            builder.reserve((estimate as u64).min(options.memory / OPERATION_BYTES));
        }
        let starts_streaming = check.is_none() && bytes > options.memory;
        if starts_streaming {
            check = Some(options.stream_check(builder, unsettled_bytes));
        }
        check.as_mut().is_some_and(|check| {
            check.push_settled(builder, if last { 0 } else { unsettled_bytes });
            if starts_streaming {
                builder.release_memory();
            }
            if name_bytes > options.memory / 4 {
                let line = u64::try_from(builder.line).unwrap_or(u64::MAX);
                check.halt.get_or_insert(Halt::MemorySpent(line << 32));
            }
            check.halt.is_some()
        })
    })?;
    Ok(match check {
        None => {
            let names = reader.names;
            Loaded::Whole(RecordedHistory { names, ..reader.builder.finish(options.init.clone()) })
        }
        Some(check) => Loaded::Streamed(Box::new(check.finish(reader, unsettled_bytes))),
    })
}

/// Limit of bytes for operations whose result is not known yet, for a file that may fit into
/// memory.
const UNSETTLED_BYTES: u64 = 32 << 20;

/// The result of [`precheck`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum PrecheckResult {
    Linearizable {
        operations: u64,
        ignored_reads: u64,
    },
    Refuted,
    /// Undecided: the precheck doesn't support these operations, or it needs too much memory.
    Unsupported,
}

/// A quick check for registers whose values are all distinct. It keeps only running operations in
/// memory. Returns `None` if the source cannot be read; reading it again reports the error.
pub(super) fn precheck(source: Source<'_>, options: &ReadOptions) -> Option<PrecheckResult> {
    let mut reader = HistoryReader::new(options.format, options.kind);
    let mut check = UniqueRegisterPrecheck::new();
    let (mut pushed, mut unsupported) = (0, false);
    source
        .read_into(&mut reader, "", |reader, _, last| {
            let builder = &mut reader.builder;
            let (init, kind) = (options.initial_value(builder), builder.kind);
            let initial = |key| (init != Value::Nil).then(|| initial_write(key, kind, &init));
            for (operation, ..) in builder.take_settled(if last { 0 } else { UNSETTLED_BYTES }) {
                check.push::<Object>(&operation, initial);
                pushed += 1;
            }
            let unsettled = (builder.operations() - pushed) * OPERATION_BYTES;
            unsupported =
                check.is_unsupported() || check.memory_bytes() + unsettled > options.memory;
            unsupported
        })
        .ok()?;
    Some(if unsupported {
        PrecheckResult::Unsupported
    } else if check.explains_all() {
        let builder = &reader.builder;
        let (operations, ignored_reads) = (builder.operations(), builder.ignored_reads);
        PrecheckResult::Linearizable { operations, ignored_reads }
    } else {
        PrecheckResult::Refuted
    })
}

/// Limit of work when a file that would fit into memory is checked while it is read: this constant,
/// plus [`STREAM_WORK_PER_OPERATION`] for each operation. Above the limit, the file is loaded and
/// checked in other ways too.
const STREAM_WORK: u64 = 1 << 20;
const STREAM_WORK_PER_OPERATION: u64 = 32;

/// Reads and checks a source without keeping it. Returns `None` if the history must be in memory,
/// or cannot be read.
fn check_stream(source: Source<'_>, options: &ReadOptions) -> Option<StreamResult> {
    let unsettled_bytes = UNSETTLED_BYTES.min(options.memory / 2);
    let mut reader = options.reader();
    let mut check: Option<StreamCheck> = None;
    let mut unsuitable = false;
    source
        .read_into(&mut reader, "", |reader, _, last| {
            let builder = &mut reader.builder;
            let Some(kind) = builder.kind else { return false };
            let check = check.get_or_insert_with(|| options.stream_check(builder, unsettled_bytes));
            unsuitable = !has_small_state(kind) || check.init != options.initial_value(builder);
            if !unsuitable {
                check.push_settled(builder, if last { 0 } else { unsettled_bytes });
                let limit = STREAM_WORK + STREAM_WORK_PER_OPERATION * builder.operations();
                unsuitable = check.stream.work() > limit;
            }
            unsuitable || check.halt.is_some()
        })
        .ok()?;
    let check = check.filter(|_| !unsuitable)?;
    let result = check.finish(reader, unsettled_bytes);
    matches!(result.halt, None | Some(Halt::Refuted { .. })).then_some(result)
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
    /// Once set, the rest of the file cannot change the result.
    halt: Option<HaltOf<Object>>,
    init: Value,
    kind: Option<ObjectKind>,
    /// Keys that already have an initial value.
    initialized: BTreeSet<u64>,
    last_key: Option<u64>,
}

/// The result of checking a file while reading it.
pub(super) struct StreamResult {
    pub operations: u64,
    pub ignored_reads: u64,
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
        let initialized = BTreeSet::new();
        StreamCheck { stream, halt: None, init, kind, initialized, last_key: None }
    }

    /// Checks the operations whose result is known, and all others once they need more than
    /// `unsettled_bytes`.
    fn push_settled(&mut self, builder: &mut HistoryBuilder, unsettled_bytes: u64) {
        for (operation, line, answer) in builder.take_settled(unsettled_bytes) {
            if self.halt.is_some() {
                return;
            }
            if self.init != Value::Nil {
                self.set_initial_value(&operation.op);
            }
            let lines = u64::from(line) << 32 | u64::from(answer);
            self.halt = self.stream.push(&operation, lines).err();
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

    fn finish(mut self, reader: HistoryReader, unsettled_bytes: u64) -> StreamResult {
        let halt = self.halt.or_else(|| self.stream.finish().err());
        let refuted = matches!(halt, Some(Halt::Refuted { .. }));
        let before = if refuted { self.stream.snapshot() } else { None };
        let HistoryReader { builder, names, .. } = reader;
        let (operations, ignored_reads) = (builder.operations(), builder.ignored_reads);
        StreamResult { operations, ignored_reads, halt, names, before, unsettled_bytes }
    }
}

/// The lines of a call and of its answer, from the number that [`StreamCheck`] gives an operation.
pub(super) const fn call_and_answer_lines(mark: u64) -> (u32, u32) {
    ((mark >> 32) as u32, mark as u32)
}

/// Reads a file a second time to explain a wrong answer, and keeps only the operations that matter
/// for it. The first pass recorded the object's state shortly before it, so earlier operations are
/// only counted.
///
/// Returns these operations, and the explanation if it is known already; `None` if the file cannot
/// be read again or too many operations matter.
fn second_pass(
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
    let mut reader = options.reader();
    let mut kept: Vec<SettledOperation> = Vec::new();
    let mut too_large = false;
    let source = Source::open(path).ok()?;
    source
        .read_into(&mut reader, "", |reader, _, last| {
            let done = reader.builder.now() > *at;
            let unsettled_bytes = if last || done { 0 } else { streamed.unsettled_bytes };
            let settled = reader.builder.take_settled(unsettled_bytes);
            kept.extend(settled.filter(|(operation, ..)| filter.contains(operation)));
            too_large = kept.len() as u64 * OPERATION_BYTES > options.memory;
            too_large || done
        })
        .ok()?;
    if too_large {
        return None;
    }
    let HistoryReader { builder, names, .. } = reader;
    let builder = HistoryBuilder::from_settled(kept, builder.kind, builder.init);
    let Some(before) = before else {
        return Some((RecordedHistory { names, ..builder.finish(options.init.clone()) }, None));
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
