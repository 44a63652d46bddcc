//! Interprets events as operations of Jepsen's workloads: transactions, sets, counters, a bank,
//! unique ids and queues. Values become numbers, so that a long history stays small.

use super::events::{Event, EventType};
use super::history_builder::{HistoryBuilder, RecordedHistory};
use super::late_values::LateValues;
use super::names::{EventKeys, KeyNames};
use super::objects::{has_steps, reject_several_counters};
use super::sessions::SessionReader;
use super::steps::{StepKind, steps};
use super::syntax::{Form, Kind, keyword};
use super::transactions::{Numbering, OPERATION_BYTES, Transactions, VECTOR_BYTES};
use super::{Format, Options, Source, complete_lines, excerpt};
use crate::anomaly::{Finding, Names};
use crate::error::Error;
use crate::history::Outcome;
use crate::invariants::{MISSING_BALANCE, NIL_BALANCE};
use crate::spec::object::{ObjectKind, Value};
use crate::spec::workload::{Access, AnyWorkload, Op, Ret, Workload};
use std::collections::{BTreeMap, BTreeSet};

/// The history of a workload. As [`Names`], it makes explanations use the lines and words of the file.
pub struct RecordedWorkload {
    /// The workload that the operations belong to.
    pub workload: Workload,
    /// The operations and their lines.
    pub recorded: RecordedHistory<AnyWorkload>,
    /// `None` if each value is an unsigned number.
    values: Option<KeyNames>,
    /// The key of each position in a bank's balances.
    accounts: Vec<u64>,
    /// The transactions without an answer whose written values the file does not settle.
    uncertain: BTreeSet<usize>,
}

impl RecordedWorkload {
    /// Makes an anomaly unknown if it involves a transaction whose written values are a guess. That
    /// happens if neither a call nor an answer names these values.
    #[must_use]
    pub fn qualify(&self, finding: Finding) -> Finding {
        let Finding::Violated(anomaly) = &finding else { return finding };
        match anomaly.operations.iter().find(|index| self.uncertain.contains(index)) {
            Some(index) => Finding::Unknown(format!(
                "the verdict depends on what {} wrote, but it has no answer, and its call does not say",
                self.operation(*index)
            )),
            None => finding,
        }
    }

    /// The line of an operation's answer, which shows what was read, or else the line of its call.
    #[must_use]
    pub fn line(&self, index: usize) -> u32 {
        self.recorded.answers[index].max(self.recorded.lines[index])
    }
}

impl Names for RecordedWorkload {
    fn operation(&self, index: usize) -> String {
        // A JSON array may stand on a single line.
        match &self.recorded.lines[..] {
            [first, .., last] if first == last => format!("operation {}", index + 1),
            _ => format!("line {}", self.line(index)),
        }
    }

    fn key(&self, key: u64) -> String {
        self.recorded.names.name(key).map_or_else(|| format!("k{key}"), |name| excerpt(&name))
    }

    fn account(&self, position: usize) -> String {
        let key = self.accounts.get(position).copied().unwrap_or(position as u64);
        self.recorded.names.name(key).map_or_else(|| key.to_string(), |name| excerpt(&name))
    }

    fn value(&self, value: i64) -> String {
        let Some(values) = &self.values else { return value.cast_unsigned().to_string() };
        match values.name(value.cast_unsigned()) {
            Some(name) if name.trim().is_empty() => format!("\"{}\"", excerpt(&name)),
            Some(name) => excerpt(&name),
            None if value < 0 && self.workload.has_transactions() => "?".to_owned(),
            None => value.to_string(),
        }
    }
}

/// The workload that the first operations of a file belong to; `None` for registers and other objects.
///
/// Only a later operation may tell a set from a counter, and registers from lists. In these cases
/// the result is [`Workload::Set`] or [`Workload::RwRegister`], which [`read_workload`] corrects.
#[must_use]
pub fn recognise_workload(source: &Source<'_>, options: &Options) -> Option<Workload> {
    let (format, mut events) = options.start(source).ok()?;
    if let Format::Hist | Format::Rows = format {
        return None;
    }
    if format == Format::Plume {
        return Some(Workload::RwRegister);
    }
    let mut found = None;
    let mut written = BTreeSet::new();
    // Errors are reported when the file is read. Here they only end the search.
    let _ = events.read(format, source.beginning().0, true, &mut 1, &mut |event| {
        found = match event.f {
            _ if has_steps(event) && fits_long_fork(event, &mut written) => {
                found = Some(Workload::LongFork);
                return Ok(());
            }
            _ if has_steps(event) => Some(Workload::RwRegister),
            // The call of a transaction may leave out its steps.
            "read" | "write" if event.value.is_nil() => return Ok(()),
            "read" | "get" | "r" => {
                found = found.or((event.value.kind() == Kind::Map).then_some(Workload::Bank));
                return Ok(());
            }
            "add" | "insert" | "broadcast" => Some(Workload::Set),
            "inc" | "incr" | "increment" => Some(Workload::Counter),
            "transfer" => Some(Workload::Bank),
            "generate" => Some(Workload::UniqueIds),
            "enqueue" | "enq" | "dequeue" | "deq" | "drain" => Some(Workload::Queue),
            _ => None,
        };
        Err(String::new())
    });
    match (options.kind, found?) {
        (Some(ObjectKind::Counter), Workload::Set | Workload::Counter) => Some(Workload::Counter),
        (
            Some(ObjectKind::MultiRegister | ObjectKind::ListAppend),
            Workload::RwRegister | Workload::LongFork,
        ) => Some(Workload::RwRegister),
        (None, _)
        | (Some(ObjectKind::Set), Workload::Set)
        | (Some(ObjectKind::Queue), Workload::Queue) => found,
        _ => None,
    }
}

/// Whether a transaction is one of Jepsen's long-fork test: a `read` of some keys, or a `write` of 1
/// to a key that is not among the `written` ones.
fn fits_long_fork(event: &Event<'_>, written: &mut BTreeSet<String>) -> bool {
    steps(event.value).is_ok_and(|mut all| {
        all.all(|step| match (event.f, step) {
            ("read", Ok(step)) => step.kind == StepKind::Read,
            ("write", Ok(step)) => {
                step.kind == StepKind::Write
                    && event.value.len() == 1
                    && step.value.integer() == Some(1)
                    && (event.kind != EventType::Invoke || written.insert(step.key.name().into()))
            }
            _ => false,
        })
    })
}

/// Reads the history of a workload into memory.
///
/// # Errors
/// The source cannot be read, a line is invalid or does not belong to the workload, or the history
/// needs more than [`Options::memory`].
pub fn read_workload(
    mut source: Source<'_>,
    workload: Workload,
    options: &Options,
) -> Result<RecordedWorkload, Error> {
    let (format, mut events) = options.start(&source)?;
    match format {
        Format::Awdit | Format::Plume if workload.has_transactions() => {
            return read_sessions(source, format, workload, options);
        }
        Format::Hist | Format::Rows | Format::Plume => {
            let why = format!("the format {format} cannot hold the workload {workload}");
            return Err(source.error((1, why)));
        }
        _ => {}
    }
    let mut reader = WorkloadEvents::new(workload, options);
    let mut builder = HistoryBuilder::default();
    while !source.is_done() {
        source.read_piece(&mut |text, last, line| {
            events.read(format, text, last, line, &mut |event| reader.add(&mut builder, event))
        })?;
        let bytes = builder.bytes + reader.keys.names.bytes() + reader.values.bytes();
        source.check_memory(bytes, options)?;
    }
    let mut notes = events.notes();
    notes.extend(builder.sort_by_time().map_err(|problem| source.error(problem))?);
    let mut recorded = RecordedHistory { notes, ..builder.into_recorded() };
    reader.finish(&mut recorded).map_err(|problem| source.error(problem))?;
    let uncertain =
        reader.transactions.finish(&mut recorded).map_err(|problem| source.error(problem))?;
    let WorkloadEvents { workload, keys, values, accounts, transactions, .. } = reader;
    let workload = if transactions.has_appends { Workload::ListAppend } else { workload };
    recorded.names = keys.names;
    let mut accounts: Vec<(u64, usize)> = accounts.into_iter().collect();
    accounts.sort_unstable_by_key(|(_, position)| *position);
    let accounts = accounts.into_iter().map(|(key, _)| key).collect();
    Ok(RecordedWorkload { workload, recorded, values: Some(values), accounts, uncertain })
}

fn read_sessions(
    mut source: Source<'_>,
    format: Format,
    workload: Workload,
    options: &Options,
) -> Result<RecordedWorkload, Error> {
    let mut reader =
        SessionReader::new(format, options.init.as_ref()).map_err(|why| source.error((1, why)))?;
    while !source.is_done() {
        source.read_piece(&mut |text, last, line| {
            let lines = complete_lines(text, last);
            reader.read(lines, line).map(|()| lines.len())
        })?;
        let bytes = reader.bytes as u64 + reader.keys.bytes() + reader.values.bytes();
        source.check_memory(bytes, options)?;
    }
    let recorded = reader.finish().map_err(|problem| source.error(problem))?;
    Ok(RecordedWorkload {
        workload,
        recorded: RecordedHistory { names: reader.keys, ..recorded },
        values: (format == Format::Awdit).then_some(reader.values),
        accounts: Vec::new(),
        uncertain: BTreeSet::new(),
    })
}

struct WorkloadEvents {
    workload: Workload,
    /// Whether no read has shown yet if `add` changes a set or a counter.
    may_be_counter: bool,
    keys: EventKeys,
    values: KeyNames,
    /// The position of each account in an answer: the order of the first read.
    accounts: BTreeMap<u64, usize>,
    /// The initial value, as a number of `values`.
    init: Option<i64>,
    transactions: Transactions,
    late_values: LateValues,
}

impl WorkloadEvents {
    fn new(workload: Workload, options: &Options) -> WorkloadEvents {
        let mut values = KeyNames::default();
        let init = match &options.init {
            None | Some(Value::Nil) => None,
            Some(Value::Text(text)) => Some(values.named(text).cast_signed()),
            Some(value) => Some(values.named(&value.to_string()).cast_signed()),
        };
        WorkloadEvents {
            workload,
            may_be_counter: workload == Workload::Set && options.kind.is_none(),
            keys: EventKeys::default(),
            values,
            accounts: BTreeMap::new(),
            init,
            transactions: Transactions::new(init),
            late_values: LateValues::default(),
        }
    }

    #[inline]
    fn value(&mut self, form: Form<'_>) -> i64 {
        self.values.key(form).cast_signed()
    }

    fn add(
        &mut self,
        builder: &mut HistoryBuilder<AnyWorkload>,
        event: &Event<'_>,
    ) -> Result<(), String> {
        if self.workload == Workload::Counter {
            reject_several_counters(event)?;
        }
        let process = event.process;
        builder.start_event(event);
        if event.kind == EventType::Invoke {
            builder.bytes += (OPERATION_BYTES + event.value.len() * size_of::<Access>()) as u64;
            builder.add_call(process, process, event.line, self.requested_op(event)?)?;
        } else if self.late_values.is_completed_by(event)? {
            *builder.open_operation(process)? = self.requested_op(event)?;
        }
        if event.is_final && matches!(builder.open_operation(process)?, Op::Members(_)) {
            builder.mark_final(process)?;
        }
        match event.kind {
            EventType::Invoke => Ok(()),
            EventType::Ok => self.add_result(builder, event),
            EventType::Info | EventType::Fail => {
                if let Op::Txn(accesses) = builder.open_operation(process)? {
                    let names =
                        &mut Numbering { keys: &mut self.keys.names, values: &mut self.values };
                    self.transactions.learn_steps(accesses, event, names);
                }
                if event.kind == EventType::Info {
                    builder.abandon(process)
                } else {
                    builder.add_answer(process, Outcome::Refused)
                }
            }
        }
    }

    fn add_result(
        &mut self,
        builder: &mut HistoryBuilder<AnyWorkload>,
        event: &Event<'_>,
    ) -> Result<(), String> {
        let (ret, ignored_reads) = match builder.open_operation(event.process)? {
            Op::Txn(accesses) => {
                let names = &mut Numbering { keys: &mut self.keys.names, values: &mut self.values };
                self.transactions.answer(accesses, event, names)?
            }
            op => (self.answer(op, event)?, 0),
        };
        let bytes = |values: &Vec<i64>| (VECTOR_BYTES + size_of_val(&values[..])) as u64;
        builder.bytes += match &ret {
            Ret::Values(values) => bytes(values),
            Ret::Reads(reads) => reads.iter().map(bytes).sum(),
            _ => 0,
        };
        builder.ignored_reads += ignored_reads as u64;
        builder.add_answer(event.process, Outcome::Ok(ret))
    }

    /// The key and the argument of a call. In a record of a whole operation, two elements may also
    /// be all that a read found.
    fn split_call<'a>(&mut self, event: &Event<'a>) -> Result<(u64, Form<'a>), String> {
        let pair = event.value.pair().filter(|(_, value)| match event.f {
            _ if !event.is_untimed => !event.is_interval,
            "read" | "get" | "r" | "drain" => value.is_sequence() || self.keys.has_pairs(),
            _ => true,
        });
        self.keys.split_call(event, pair)
    }

    /// The operation of a call. Counters get the operations of sets until [`Self::finish`].
    fn requested_op(&mut self, event: &Event<'_>) -> Result<Op, String> {
        if self.workload.has_transactions()
            && (has_steps(event) || event.value.is_nil())
            && event.key.is_none_or(Form::is_nil)
        {
            let names = &mut Numbering { keys: &mut self.keys.names, values: &mut self.values };
            return Ok(Op::Txn(self.transactions.call(event, names)?));
        }
        let (key, argument) = self.split_call(event)?;
        if event.kind == EventType::Invoke && argument.is_nil() {
            self.late_values.add_call(event);
        }
        Ok(match (self.workload, event.f) {
            (Workload::Set | Workload::Counter, "read" | "get" | "r") => Op::Members(key),
            (Workload::Set | Workload::Counter, "add" | "insert" | "broadcast") => {
                Op::Insert(key, self.value(argument))
            }
            (Workload::Counter, "inc" | "incr" | "increment") => {
                Op::Add(key, if argument.is_nil() { 1 } else { argument.number()? })
            }
            (Workload::Bank | Workload::UniqueIds, _)
                if key != 0 && !event.key.is_some_and(Form::is_nil) =>
            {
                return Err(format!(
                    "the workload {} has no keys: split the file by key",
                    self.workload
                ));
            }
            (Workload::Bank, "read" | "get" | "r") => Op::Balances,
            (Workload::Bank, "transfer") => self.transfer(argument)?,
            (Workload::UniqueIds, "generate") => Op::NewId,
            (Workload::Queue, "enqueue" | "enq") => Op::Enqueue(key, self.value(argument)),
            (Workload::Queue, "dequeue" | "deq") => Op::Dequeue(key),
            (Workload::Queue, "drain") => Op::Drain(key),
            (Workload::Set, "remove" | "delete" | "del" | "contains") => {
                return Err(format!("a set with `{}` is checked with --spec set", event.f));
            }
            (workload, f) => {
                return Err(format!(
                    "this `{}` is no operation of the workload {workload}",
                    excerpt(f)
                ));
            }
        })
    }

    fn transfer(&mut self, form: Form<'_>) -> Result<Op, String> {
        let field = |wanted: &str| {
            let entry = form.entries().find(|(name, _)| keyword(name.raw()) == wanted);
            let value = entry.map(|(_, value)| value).filter(|value| !value.is_nil());
            value.ok_or("a transfer needs from, to and amount")
        };
        let [from, to] = [field("from")?, field("to")?].map(|name| self.keys.names.key(name));
        Ok(Op::Transfer { from, to, amount: field("amount")?.number()? })
    }

    /// The balances in a map or list.
    fn balances(&mut self, form: Form<'_>) -> Result<Ret, String> {
        let entries: Vec<(u64, Form<'_>)> = match form.kind() {
            Kind::Map => {
                form.entries().map(|(name, balance)| (self.keys.names.key(name), balance)).collect()
            }
            Kind::Nil => return Ok(Ret::Values(vec![NIL_BALANCE; self.accounts.len().max(1)])),
            Kind::List => (0..).zip(form.elements()).collect(),
            _ => return Err("expected the balances, such as {0 10, 1 5}".to_owned()),
        };
        let mut balances = Vec::new();
        for (key, balance) in entries {
            let next = self.accounts.len();
            let index = *self.accounts.entry(key).or_insert(next);
            balances.resize(self.accounts.len(), MISSING_BALANCE);
            if balances[index] != MISSING_BALANCE {
                return Err("the answer names an account twice".to_owned());
            }
            balances[index] = match (!balance.is_nil()).then(|| balance.number()).transpose()? {
                None => NIL_BALANCE,
                Some(..=MISSING_BALANCE) => {
                    return Err("a balance is too low for 64 bits".to_owned());
                }
                Some(number) => number,
            };
        }
        Ok(Ret::Values(balances))
    }

    /// The answer to an operation that is no transaction.
    fn answer(&mut self, op: &Op, event: &Event<'_>) -> Result<Ret, String> {
        let form = match *op {
            Op::Members(key)
            | Op::Insert(key, _)
            | Op::Add(key, _)
            | Op::Enqueue(key, _)
            | Op::Dequeue(key)
            | Op::Drain(key) => self.keys.answer(event, key)?,
            _ => event.value,
        };
        if matches!(op, Op::Members(_))
            && !form.is_nil()
            && std::mem::take(&mut self.may_be_counter)
            && !form.is_sequence()
        {
            self.workload = Workload::Counter;
        }
        Ok(match op {
            Op::Members(_) if self.workload == Workload::Counter && !form.is_nil() => {
                Ret::Value(Some(form.number()?))
            }
            Op::Members(_) | Op::Drain(_) if form.is_nil() || form.is_sequence() => {
                Ret::Values(self.values.elements(form))
            }
            Op::Members(_) | Op::Drain(_) => return Err("expected several values".to_owned()),
            Op::Balances => self.balances(form)?,
            Op::Transfer { .. } => Ret::Flag(form.flag().unwrap_or(true)),
            Op::NewId if form.is_nil() => return Err("the answer has no id".to_owned()),
            Op::NewId | Op::Dequeue(_) => Ret::Value((!form.is_nil()).then(|| self.value(form))),
            _ => Ret::Done,
        })
    }

    /// Applies what only the whole file shows: the number of accounts, and that `add` changes a counter.
    fn finish(&self, recorded: &mut RecordedHistory<AnyWorkload>) -> Result<(), super::Problem> {
        self.late_values.finish()?;
        if self.init.is_some()
            && !self.workload.has_transactions()
            && self.workload != Workload::Counter
        {
            return Err((1, format!("the workload {} takes no --init", self.workload)));
        }
        let number = |value: i64, line: u32| match self.values.name(value.cast_unsigned()) {
            Some(name) => name.parse().map_err(|_| {
                (line as usize, format!("a counter needs whole numbers, not `{}`", excerpt(&name)))
            }),
            None => Ok(value),
        };
        let is_counter = self.workload == Workload::Counter;
        let init = self.init.filter(|_| is_counter).map_or(Ok(0), |init| number(init, 1))?;
        if init != 0 {
            recorded.notes.push(format!("Counts are shown without the initial value {init}."));
        }
        for (operation, line) in recorded.history.operations.iter_mut().zip(&recorded.lines) {
            match (&operation.op, &mut operation.outcome) {
                (Op::Balances, Outcome::Ok(Ret::Values(balances))) => {
                    balances.resize(self.accounts.len().max(balances.len()), MISSING_BALANCE);
                }
                (Op::Insert(key, value), _) if is_counter => {
                    operation.op = Op::Add(*key, number(*value, *line)?);
                }
                (Op::Members(key), outcome) if is_counter => {
                    operation.op = Op::Count(*key);
                    if let Outcome::Ok(ret) = outcome {
                        let count = if let Ret::Value(Some(count)) = ret { *count } else { 0 };
                        *ret = Ret::Value(Some(count.saturating_sub(init)));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
