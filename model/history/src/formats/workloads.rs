//! Interprets events as operations of Jepsen's workloads: transactions, sets, counters, a bank,
//! unique ids and queues. Values become numbers, so that a long history stays small.

use super::events::{Dialect, Event, EventType};
use super::history_builder::{HistoryBuilder, RecordedHistory};
use super::names::{EventKeys, KeyNames};
use super::objects::has_steps;
use super::steps::{OTHER_STEPS, Step, StepKind, steps};
use super::syntax::{Form, Kind, keyword};
use super::{Format, Options, Source, excerpt};
use crate::anomaly::Names;
use crate::error::Error;
use crate::history::{Operation, Outcome};
use crate::spec::object::{ObjectKind, Value};
use crate::spec::workload::{Access, AnyWorkload, Op, Ret, Workload};
use std::collections::BTreeMap;

/// The history of a workload. As [`Names`], it makes explanations use the lines and words of the file.
pub struct RecordedWorkload {
    /// The workload that the operations belong to.
    pub workload: Workload,
    /// The operations and their lines.
    pub recorded: RecordedHistory<AnyWorkload>,
    values: KeyNames,
}

impl RecordedWorkload {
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

    fn value(&self, value: i64) -> String {
        self.values
            .name(value.cast_unsigned())
            .map_or_else(|| value.to_string(), |name| excerpt(&name))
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
    let mut found = None;
    // Errors are reported when the file is read. Here they only end the search.
    let _ = events.read(format, source.beginning().0, true, &mut 1, &mut |event| {
        found = match event.f {
            "read" | "write" if has_steps(event) => Some(Workload::LongFork),
            _ if has_steps(event) => Some(Workload::RwRegister),
            "read" | "get" | "r" => {
                found = found.or((event.value.kind() == Kind::Map).then_some(Workload::Bank));
                return Ok(());
            }
            "add" | "insert" => Some(Workload::Set),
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
    if let Format::Hist | Format::Rows = format {
        return Err(
            source.error((1, format!("the format {format} cannot hold the workload {workload}")))
        );
    }
    let mut reader = WorkloadEvents::new(workload, options);
    let mut builder = HistoryBuilder::default();
    while !source.is_done() {
        source.read_piece(&mut |text, last, line| {
            events.read(format, text, last, line, &mut |event| reader.add(&mut builder, event))
        })?;
        let bytes = builder.bytes + reader.keys.names.bytes() + reader.values.bytes();
        if options.memory.is_some_and(|memory| bytes > memory) {
            return Err(
                source.error((builder.line, "the history needs a larger --memory".to_owned()))
            );
        }
    }
    let mut notes = events.notes();
    notes.extend(builder.sort_by_time().map_err(|problem| source.error(problem))?);
    let mut recorded = RecordedHistory { notes, ..builder.into_recorded() };
    reader.finish(&mut recorded).map_err(|problem| source.error(problem))?;
    let WorkloadEvents { workload, keys, values, .. } = reader;
    recorded.names = keys.names;
    Ok(RecordedWorkload { workload, recorded, values })
}

/// Approximate memory of an operation and of a vector, without their elements, in bytes.
const OPERATION_BYTES: usize = size_of::<Operation<AnyWorkload>>() + 80;
const VECTOR_BYTES: usize = 40;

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
}

impl WorkloadEvents {
    fn new(workload: Workload, options: &Options) -> WorkloadEvents {
        let mut values = KeyNames::default();
        let init = match &options.init {
            None | Some(Value::Nil) => None,
            Some(Value::Text(text)) => Some(values.named(text).cast_signed()),
            Some(value) => Some(values.named(&value.to_string()).cast_signed()),
        };
        let may_be_counter = workload == Workload::Set && options.kind.is_none();
        let (keys, accounts) = Default::default();
        WorkloadEvents { workload, may_be_counter, keys, values, accounts, init }
    }

    const fn has_steps(&self) -> bool {
        matches!(self.workload, Workload::ListAppend | Workload::RwRegister | Workload::LongFork)
    }

    #[inline]
    fn value(&mut self, form: Form<'_>) -> i64 {
        self.values.key(form).cast_signed()
    }

    fn elements(&mut self, form: Form<'_>) -> Vec<i64> {
        let mut values = Vec::with_capacity(form.len());
        values.extend(form.elements().map(|element| self.value(element)));
        values
    }

    fn add(
        &mut self,
        builder: &mut HistoryBuilder<AnyWorkload>,
        event: &Event<'_>,
    ) -> Result<(), String> {
        let process = event.process;
        builder.start_event(event);
        match event.kind {
            EventType::Invoke => {
                builder.bytes += (OPERATION_BYTES + event.value.len() * size_of::<Access>()) as u64;
                builder.add_call(process, process, event.line, self.requested_op(event)?)
            }
            EventType::Info => builder.abandon(process),
            EventType::Fail => builder.add_answer(process, Outcome::Refused),
            EventType::Ok => {
                let op = builder.open_operation(process)?;
                let (ret, ignored_reads) = if let Op::Txn(accesses) = op {
                    let all = accesses.len();
                    (Some(self.transaction_answer(accesses, event)?), all - accesses.len())
                } else {
                    self.answer(op, event)?.map_or((None, 1), |ret| (Some(ret), 0))
                };
                let bytes = |values: &Vec<i64>| (VECTOR_BYTES + size_of_val(&values[..])) as u64;
                builder.bytes += match &ret {
                    Some(Ret::Values(values)) => bytes(values),
                    Some(Ret::Reads(reads)) => reads.iter().map(bytes).sum(),
                    _ => 0,
                };
                builder.ignored_reads += ignored_reads as u64;
                builder.add_answer(process, ret.map_or(Outcome::Unknown, Outcome::Ok))
            }
        }
    }

    /// The operation of a call. Counters get the operations of sets until [`Self::finish`].
    fn requested_op(&mut self, event: &Event<'_>) -> Result<Op, String> {
        if self.has_steps() && has_steps(event) && event.key.is_none_or(Form::is_nil) {
            let mut accesses = Vec::with_capacity(event.value.len());
            for step in steps(event.value)? {
                accesses.push(self.access(&step?)?);
            }
            return Ok(Op::Txn(accesses));
        }
        let (key, argument) =
            self.keys.split_call(event, event.value.pair().filter(|_| !event.is_interval))?;
        Ok(match (self.workload, event.f) {
            (Workload::Set | Workload::Counter, "read" | "get" | "r") => Op::Members(key),
            (Workload::Set | Workload::Counter, "add" | "insert") => {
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

    #[inline]
    fn access(&mut self, step: &Step<'_>) -> Result<Access, String> {
        let key = self.keys.names.key(step.key);
        if step.kind == StepKind::Read {
            return Ok(Access::Read(key));
        }
        let value = self.value(step.value);
        if step.kind == StepKind::Append {
            self.workload = Workload::ListAppend;
            return Ok(Access::Append(key, value));
        }
        if step.value.is_nil() || step.value.is_sequence() || Some(value) == self.init {
            return Err("isolation cannot be checked if a transaction writes nil, a list or the initial value".to_owned());
        }
        Ok(Access::Write(key, value))
    }

    fn transfer(&mut self, form: Form<'_>) -> Result<Op, String> {
        let field = |wanted: &str| {
            let entry = form.entries().find(|(name, _)| keyword(name.raw()) == wanted);
            entry.map(|(_, value)| value).ok_or("a transfer needs from, to and amount")
        };
        let [from, to] = [field("from")?, field("to")?].map(|name| self.keys.names.key(name));
        Ok(Op::Transfer { from, to, amount: field("amount")?.number()? })
    }

    /// The balances in a map or list. An account that is missing has nothing.
    fn balances(&mut self, form: Form<'_>) -> Result<Ret, String> {
        let entries: Vec<(u64, Form<'_>)> = match form.kind() {
            Kind::Map => {
                form.entries().map(|(name, balance)| (self.keys.names.key(name), balance)).collect()
            }
            Kind::List | Kind::Nil => (0..).zip(form.elements()).collect(),
            _ => return Err("expected the balances, such as {0 10, 1 5}".to_owned()),
        };
        let mut balances = Vec::new();
        for (key, balance) in entries {
            let next = self.accounts.len();
            let index = *self.accounts.entry(key).or_insert(next);
            balances.resize(self.accounts.len(), 0);
            balances[index] = if balance.is_nil() { 0 } else { balance.number()? };
        }
        Ok(Ret::Values(balances))
    }

    /// The answer to an operation; `None` for a read that says nothing.
    fn answer(&mut self, op: &Op, event: &Event<'_>) -> Result<Option<Ret>, String> {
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
        Ok(Some(match op {
            Op::Members(_) | Op::Balances if form.is_nil() && event.dialect == Dialect::Knossos => {
                return Ok(None);
            }
            Op::Members(_) if self.workload == Workload::Counter && !form.is_nil() => {
                Ret::Value(Some(form.number()?))
            }
            Op::Members(_) | Op::Drain(_) if form.is_nil() || form.is_sequence() => {
                Ret::Values(self.elements(form))
            }
            Op::Members(_) | Op::Drain(_) => return Err("expected several values".to_owned()),
            Op::Balances => self.balances(form)?,
            Op::Transfer { .. } => Ret::Flag(form.flag().unwrap_or(true)),
            Op::NewId if form.is_nil() => return Err("the answer has no id".to_owned()),
            Op::NewId | Op::Dequeue(_) => Ret::Value((!form.is_nil()).then(|| self.value(form))),
            _ => Ret::Done,
        }))
    }

    /// The values that a transaction read. Reads that say nothing are removed from `accesses`.
    fn transaction_answer(
        &mut self,
        accesses: &mut Vec<Access>,
        event: &Event<'_>,
    ) -> Result<Ret, String> {
        if event.value.len() != accesses.len() {
            return Err(OTHER_STEPS.to_owned());
        }
        let count = accesses.iter().filter(|access| matches!(access, Access::Read(_))).count();
        let (mut reads, mut kept) = (Vec::with_capacity(count), 0);
        for (index, step) in steps(event.value)?.enumerate() {
            let step = step?;
            if self.access(&step)? != accesses[index] {
                return Err(OTHER_STEPS.to_owned());
            }
            if step.says_nothing(event.dialect) {
                continue;
            }
            accesses.swap(kept, index);
            kept += 1;
            if step.kind != StepKind::Read {
                continue;
            }
            reads.push(
                if step.value.is_sequence() || (step.value.is_nil() && self.init.is_none()) {
                    self.elements(step.value)
                } else {
                    let value = self.value(step.value);
                    if Some(value) == self.init { Vec::new() } else { vec![value] }
                },
            );
        }
        accesses.truncate(kept);
        Ok(Ret::Reads(reads))
    }

    /// Applies what only the whole file shows: the number of accounts, and that `add` changes a counter.
    fn finish(&self, recorded: &mut RecordedHistory<AnyWorkload>) -> Result<(), super::Problem> {
        if self.init.is_some() && !self.has_steps() && self.workload != Workload::Counter {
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
                    balances.resize(self.accounts.len(), 0);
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
