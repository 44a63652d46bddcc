//! Interprets events as operations of an [`Object`](crate::spec::object::Object).

use super::events::{Dialect, Event, EventType, finds_value};
use super::history_builder::{HistoryBuilder, key_with_initial_value};
use super::late_values::LateValues;
use super::names::EventKeys;
use super::steps::{OTHER_STEPS, StepKind, is_transaction, steps};
use super::syntax::{Form, Kind, exact_integer};
use super::{Problem, excerpt};
use crate::history::Outcome;
use crate::spec::object::etcd::EtcdRequest;
use crate::spec::object::{ObjectKind, Op, Ret, TransactionPart, Value};
use std::mem::discriminant;
use std::sync::Arc;

/// The context from earlier events that decides the meaning of later ones.
#[derive(Default)]
pub(super) struct ObjectEvents {
    pub keys: EventKeys,
    /// The key in the events of an object that cannot have several.
    only_key: Option<u64>,
    has_stored_number: bool,
    has_stored_quoted_number: bool,
    has_stored_empty_list: bool,
    /// The first line on which a number was read back with other quotes than it was stored.
    requoted_line: Option<usize>,
    late_values: LateValues,
}

impl ObjectEvents {
    pub(super) fn new(init: Option<&Value>) -> ObjectEvents {
        let mut events = ObjectEvents::default();
        events.stored(init.cloned().unwrap_or(Value::Nil));
        events
    }

    pub(super) fn note(&self) -> Option<String> {
        let line = self.requoted_line?;
        Some(format!("Numbers count as equal with and without quotes, as on line {line}."))
    }

    /// Checks what only the whole file shows.
    pub(super) fn finish(&self) -> Result<(), Problem> {
        self.late_values.finish()
    }

    /// Adds the event to the history.
    pub(super) fn add(
        &mut self,
        builder: &mut HistoryBuilder,
        event: &Event<'_>,
    ) -> Result<(), String> {
        let process = event.process;
        builder.start_event(event);
        if self.late_values.is_completed_by(event)? {
            let completed = self.requested_op(event, builder.kind)?;
            let op = builder.open_operation(process)?;
            if !is_completion(op, &completed) {
                return Err("the answer has another operation or key than the call".to_owned());
            }
            *op = completed;
        }
        if builder.kind == Some(ObjectKind::Counter) {
            reject_several_counters(event)?;
        }
        match event.kind {
            EventType::Invoke => {
                let op = self.requested_op(event, builder.kind)?;
                if lacks_value(&op) {
                    self.late_values.add_call(event);
                }
                builder.invoke(process, process, event.line, op)
            }
            // The operation stays open: it may take effect at any time, or never.
            EventType::Info => builder.abandon(process),
            EventType::Fail => {
                let is_cas = matches!(builder.open_operation(process)?, Op::Cas(..));
                let saw_other_value = event.dialect == Dialect::EtcdLog && is_cas;
                let mismatch = Outcome::Ok(Ret::Flag(false));
                builder.complete(process, if saw_other_value { mismatch } else { Outcome::Refused })
            }
            EventType::Ok => {
                let op = builder.open_operation(process)?;
                let (ret, ignored_reads) = if let Op::Transaction(parts) = op {
                    let all = parts.len();
                    (Some(self.transaction_answer(parts, event)?), all - parts.len())
                } else {
                    self.answer(op, event)?.map_or((None, 1), |ret| (Some(ret), 0))
                };
                builder.ignored_reads += ignored_reads as u64;
                builder.complete(process, ret.map_or(Outcome::Unknown, Outcome::Ok))
            }
        }
    }

    /// The operation of a call. Some words mean different things for different objects.
    fn requested_op(&mut self, event: &Event<'_>, kind: Option<ObjectKind>) -> Result<Op, String> {
        if kind == Some(ObjectKind::Etcd) {
            return Ok(Op::Etcd(Arc::new(EtcdRequest::parse(event.f, &event.value.value())?)));
        }
        let (key, argument) = self.split_key(event, kind)?;
        let owner = event.process.cast_unsigned();
        let amount = || if argument.is_nil() { Ok(1) } else { argument.number() };
        let op = match event.f {
            "txn" if event.value.is_nil() => Op::Transaction(Vec::new()),
            _ if has_steps(event) => self.transaction(event.value)?,
            "read" | "get" | "r" => match kind {
                Some(ObjectKind::Counter) => Op::Count(key),
                Some(ObjectKind::Set)
                    if argument.pair().is_some_and(|(_, value)| value.is_nil()) =>
                {
                    return Err(several_keys(ObjectKind::Set));
                }
                Some(ObjectKind::Set) => Op::Members,
                Some(ObjectKind::ListAppend) => Op::List(key),
                Some(ObjectKind::Log) => Op::Fetch(key, argument.number()?),
                _ => Op::Read(key),
            },
            "write" | "put" | "set" | "w" => Op::Write(key, self.stored(argument.value())),
            "delete" | "del" if kind != Some(ObjectKind::Set) => Op::Write(key, Value::Nil),
            "cas" => {
                let (expected, new) = argument.pair().ok_or(":cas needs [expected new]")?;
                Op::Cas(key, expected.value(), self.stored(new.value()))
            }
            "append" => match (self.stored(argument.value()), kind) {
                (Value::Text(text), None | Some(ObjectKind::Register)) if argument.is_text() => {
                    Op::Append(key, text)
                }
                (value, _) => Op::Extend(key, value),
            },
            "add" | "insert" => match kind {
                Some(ObjectKind::Counter) => Op::Add(key, argument.number()?),
                Some(ObjectKind::Set) => Op::Insert(self.stored(argument.value())),
                Some(ObjectKind::PriorityQueue) => Op::Offer(self.stored(argument.value())),
                _ => return Err(format!("`{}` {SEVERAL_OBJECTS}", event.f)),
            },
            "inc" | "incr" | "increment" => Op::Add(key, amount()?),
            "remove" | "delete" | "del" => Op::Remove(argument.value()),
            "contains" => Op::Contains(argument.value()),
            "enqueue" | "enq" => Op::Enqueue(self.stored(argument.value())),
            "dequeue" | "deq" => Op::Dequeue,
            "push" => Op::Push(self.stored(argument.value())),
            "pop" => Op::Pop,
            "offer" => Op::Offer(self.stored(argument.value())),
            "poll" => Op::Poll,
            "publish" | "send" | "produce" => Op::Publish(key, self.stored(argument.value())),
            "fetch" => Op::Fetch(key, argument.number()?),
            "acquire" | "lock" if kind != Some(ObjectKind::Semaphore) => Op::Acquire(owner, None),
            "release" | "unlock" if kind != Some(ObjectKind::Semaphore) => Op::Release(owner),
            // Jepsen's semaphore tests put the name of the client here.
            "acquire" | "take" => Op::Take(amount().unwrap_or(1)),
            "release" | "give" => Op::Give(amount().unwrap_or(1)),
            f => return Err(format!("unknown operation `{}`: {SOME_OPERATIONS}", excerpt(f))),
        };
        let has_key = event.key.is_some_and(|key| !key.is_nil());
        if has_key && key_of(&op).is_none() && *self.only_key.get_or_insert(key) != key {
            return Err(several_keys(op.kind()));
        }
        Ok(op)
    }

    /// The key and the argument of a call.
    fn split_key<'a>(
        &mut self,
        event: &Event<'a>,
        kind: Option<ObjectKind>,
    ) -> Result<(u64, Form<'a>), String> {
        let has_keys = matches!(
            kind,
            None | Some(ObjectKind::Register | ObjectKind::Counter | ObjectKind::Log)
        );
        let pair = event.value.pair().filter(|(_, argument)| match event.f {
            _ if !has_keys || has_steps(event) => false,
            "cas" => argument.kind() == Kind::List,
            "read" | "write" | "get" | "put" | "set" | "r" | "w" | "delete" | "del" | "add"
            | "inc" | "incr" | "increment" | "publish" | "send" | "produce" | "fetch" => true,
            _ => false,
        });
        self.keys.split_call(event, pair)
    }

    fn transaction(&mut self, form: Form<'_>) -> Result<Op, String> {
        let mut parts = Vec::with_capacity(form.len());
        for step in steps(form)? {
            let step = step?;
            let part = match step.kind {
                StepKind::Read => TransactionPart::Read,
                StepKind::Write => TransactionPart::Write(self.stored(step.value.value())),
                StepKind::Append => TransactionPart::Extend(self.stored(step.value.value())),
            };
            parts.push((self.keys.names.key(step.key), part));
        }
        Ok(Op::Transaction(parts))
    }

    /// Records the type of a value that is stored, and returns the value.
    fn stored(&mut self, value: Value) -> Value {
        match &value {
            Value::Nil => {}
            Value::Number(_) => self.has_stored_number = true,
            Value::Text(text) => self.has_stored_quoted_number |= exact_integer(text).is_some(),
            Value::List(values) => {
                self.has_stored_empty_list |= values.is_empty();
                (self.has_stored_number, self.has_stored_quoted_number) = (true, true);
            }
        }
        value
    }

    /// A value that was read. Stores such as Redis return a number as a text, so quotes are ignored
    /// as long as all stored numbers are written in one way.
    fn found(&mut self, value: Value, line: usize) -> Value {
        let requoted = match (&value, self.has_stored_number, self.has_stored_quoted_number) {
            (Value::Text(text), true, false) => exact_integer(text).map(Value::Number),
            (Value::Number(number), false, true) => Some(Value::Text(number.to_string().into())),
            (Value::List(values), plain, quoted) if plain != quoted => {
                return Value::List(
                    values.iter().map(|value| self.found(value.clone(), line)).collect(),
                );
            }
            _ => None,
        };
        if requoted.is_some() {
            self.requoted_line.get_or_insert(line);
        }
        requoted.unwrap_or(value)
    }

    /// The answer to an operation; `None` for a read that says nothing. The token of a lock appears
    /// only in the answer.
    fn answer(&mut self, op: &mut Op, event: &Event<'_>) -> Result<Option<Ret>, String> {
        let form = match key_of(op) {
            Some(key) => self.keys.answer(event, key)?,
            None => event.value,
        };
        Ok(Some(match op {
            Op::Read(_) if form.is_nil() && event.dialect == Dialect::Knossos => return Ok(None),
            // A counter that does not exist yet.
            Op::Count(_) if form.is_nil() => Ret::Value(Value::Number(0)),
            Op::Count(_) => Ret::Value(form.number().map_or_else(|_| form.value(), Value::Number)),
            Op::Read(_) | Op::Fetch(..) | Op::Dequeue | Op::Pop | Op::Poll => {
                Ret::Value(self.found(form.value(), event.line))
            }
            Op::Members | Op::List(_) if form.is_nil() || form.is_sequence() => {
                let found = form.elements().map(|element| self.found(element.value(), event.line));
                let mut values: Vec<Value> = found.collect();
                if *op == Op::Members {
                    values.sort_unstable();
                }
                Ret::Value(Value::List(values.into()))
            }
            Op::Members | Op::List(_) => return Err("expected several values".to_owned()),
            Op::Contains(_) => Ret::Flag(form.flag().ok_or("expected true or false")?),
            Op::Etcd(_) => Ret::Value(form.value()),
            Op::Publish(..) => Ret::Value(Value::Number(form.number()?)),
            Op::Acquire(_, token) => {
                *token = form.integer();
                Ret::Flag(form.flag().unwrap_or(true))
            }
            Op::Cas(..) | Op::Release(_) | Op::Take(_) => Ret::Flag(form.flag().unwrap_or(true)),
            _ => Ret::Done,
        }))
    }

    /// The values that a transaction read. Reads that say nothing are removed from `parts`.
    fn transaction_answer(
        &mut self,
        parts: &mut Vec<(u64, TransactionPart)>,
        event: &Event<'_>,
    ) -> Result<Ret, String> {
        if event.value.len() != parts.len() {
            return Err(OTHER_STEPS.to_owned());
        }
        let (mut found, mut kept) = (Vec::new(), 0);
        for (index, step) in steps(event.value)?.enumerate() {
            let (step, (key, part)) = (step?, &parts[index]);
            let kind = match part {
                TransactionPart::Read => StepKind::Read,
                TransactionPart::Write(_) => StepKind::Write,
                TransactionPart::Extend(_) => StepKind::Append,
            };
            if step.kind != kind || self.keys.names.key(step.key) != *key {
                return Err(OTHER_STEPS.to_owned());
            }
            if step.says_nothing(event.dialect) {
                continue;
            }
            parts.swap(kept, index);
            kept += 1;
            if kind == StepKind::Read {
                let is_unwritten = step.value.is_sequence()
                    && step.value.len() == 0
                    && !self.has_stored_empty_list;
                found.push(if is_unwritten {
                    Value::Nil
                } else {
                    self.found(step.value.value(), event.line)
                });
            }
        }
        parts.truncate(kept);
        Ok(Ret::Value(Value::List(found.into())))
    }
}

/// Whether a call stores nil, which may stand for a value that only its answer names.
fn lacks_value(op: &Op) -> bool {
    match op {
        Op::Write(_, value)
        | Op::Extend(_, value)
        | Op::Insert(value)
        | Op::Enqueue(value)
        | Op::Push(value) => *value == Value::Nil,
        Op::Transaction(parts) => {
            let is_nil = |(_, part): &(u64, TransactionPart)| {
                matches!(
                    part,
                    TransactionPart::Write(Value::Nil) | TransactionPart::Extend(Value::Nil)
                )
            };
            parts.is_empty() || parts.iter().any(is_nil)
        }
        _ => false,
    }
}

/// Whether the operation in an answer differs from that of its call only in values.
fn is_completion(called: &Op, answered: &Op) -> bool {
    match (called, answered) {
        (Op::Transaction(called), Op::Transaction(answered)) => {
            let outline = |(key, part): &(u64, TransactionPart)| (*key, discriminant(part));
            called.is_empty() || called.iter().map(outline).eq(answered.iter().map(outline))
        }
        _ => discriminant(called) == discriminant(answered) && key_of(called) == key_of(answered),
    }
}

const SEVERAL_OBJECTS: &str = "exists for several objects: choose one with --spec";

const SOME_OPERATIONS: &str = "some are read, write, cas, delete, append, txn, add, enqueue, \
                               dequeue, push, pop, acquire and release";

fn several_keys(kind: ObjectKind) -> String {
    format!("linearizability is checked for one {kind} at a time: split the file by key")
}

/// Whether the event is a transaction. Jepsen's long-fork test calls them `read` and `write`.
#[inline]
pub(super) fn has_steps(event: &Event<'_>) -> bool {
    event.f == "txn" || (event.key.is_none() && is_transaction(event.value))
}

/// The key of an operation, if its object has keys.
#[must_use]
pub const fn key_of(op: &Op) -> Option<u64> {
    match op {
        Op::Publish(key, _) | Op::Fetch(key, _) | Op::Extend(key, _) | Op::List(key) => Some(*key),
        op => key_with_initial_value(op),
    }
}

/// Fails if a call or answer of a counter has a map of keys, or a list that is no key with an amount.
pub(super) fn reject_several_counters(event: &Event<'_>) -> Result<(), String> {
    let has_several = match event.kind {
        EventType::Invoke if event.value.is_sequence() => event.value.len() != 2,
        EventType::Invoke | EventType::Ok => {
            event.value.kind() == Kind::Map && finds_value(event.f)
        }
        EventType::Fail | EventType::Info => false,
    };
    if has_several { Err(SEVERAL_COUNTERS.to_owned()) } else { Ok(()) }
}

const SEVERAL_COUNTERS: &str = "operations on several counters at once, as in Jepsen's \
    monotonic workload, are not supported: write one key for each operation, or transactions of \
    reads and writes";
