//! Interprets Jepsen's events, from EDN, JSON or a log.

use super::edn::{EdnParser, Form, NO_VALUE, no_end};
use super::history_builder::HistoryBuilder;
use super::read::{Problem, excerpt};
use schism::history::Outcome;
use schism::spec::object::etcd::EtcdRequest;
use schism::spec::object::{ObjectKind, Op, Ret, TransactionPart, Value};
use serde::{Deserialize, Deserializer};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// One event. Its words have no colons.
pub(super) struct Event<'a> {
    pub process: i64,
    /// `invoke`, `ok`, `fail` or `info`.
    pub kind: Cow<'a, str>,
    pub f: Cow<'a, str>,
    pub key: Option<u64>,
    pub value: Form<'a>,
}

/// The meaning of failed operations, and of nil as an answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// A failed operation did not happen, and nil means that nothing was found.
    Plain,
    /// A failed operation did not happen, and a read of nil says nothing, as in Knossos.
    Knossos,
    /// A failed compare-and-set saw another value, as in Jepsen's logs of etcd. Nil is as in
    /// [`Dialect::Plain`].
    EtcdLog,
}

/// The next item of an EDN file.
pub(super) enum NextEvent<'a> {
    Event(usize, Event<'a>),
    /// A bracket, or an event of the nemesis.
    Skipped,
    End,
}

const EXPECTED: &str = "expected a map with :process, :type, :f and :value";

impl<'a> Event<'a> {
    /// Reads the next event of an EDN file, or one of the brackets around all events. `brackets`
    /// holds those that are open.
    pub(super) fn from_edn(
        parser: &mut EdnParser<'a>,
        brackets: &mut Vec<(usize, u8)>,
        names: &mut KeyNames,
    ) -> Result<NextEvent<'a>, Problem> {
        let Some(next) = parser.peek() else {
            return match brackets.first() {
                Some((line, close)) if !parser.is_cut() => Err((*line, no_end(*close))),
                _ => Ok(NextEvent::End),
            };
        };
        let line = parser.line();
        match next {
            b'{' => {
                parser.skip_byte();
                let event = Event::from_edn_map(parser, line, names)?;
                return Ok(event.map_or(NextEvent::Skipped, |event| NextEvent::Event(line, event)));
            }
            b'[' | b'(' if brackets.is_empty() => {
                brackets.push((line, if next == b'[' { b']' } else { b')' }));
            }
            _ if brackets.last().is_some_and(|(_, close)| *close == next) => drop(brackets.pop()),
            _ => {
                parser.form(0)?;
                return Err((line, EXPECTED.to_owned()));
            }
        }
        parser.skip_byte();
        Ok(NextEvent::Skipped)
    }

    /// Reads the event in a map that was just opened. `None` for events of the nemesis.
    fn from_edn_map(
        parser: &mut EdnParser<'a>,
        began: usize,
        names: &mut KeyNames,
    ) -> Result<Option<Event<'a>>, Problem> {
        let (mut process, mut kind, mut f) = (None, None, None);
        let (mut key, mut value) = (None, Form::NIL);
        loop {
            let name = match parser.peek() {
                None => return Err((began, no_end(b'}'))),
                Some(b'}') => break,
                Some(b':') => Cow::Borrowed(parser.word()),
                Some(_) => match parser.form(1)? {
                    Form::Word(word) => word,
                    _ => Cow::Borrowed(""),
                },
            };
            match parser.peek() {
                None => return Err((began, no_end(b'}'))),
                Some(b'}') => return Err((began, NO_VALUE.to_owned())),
                Some(_) => {}
            }
            let form = parser.form(1)?;
            match (&*name, form) {
                (":process", form) => process = Some(form),
                (":type", Form::Word(word)) => kind = Some(plain(word)),
                (":f", Form::Word(word)) => f = Some(plain(word)),
                (":key", form) => key = names.key(&form),
                (":value", form) => value = form,
                _ => {}
            }
        }
        parser.skip_byte();
        let missing = |name: &str| (began, format!("the event has no {name}"));
        let process = match process {
            Some(Form::Number(process)) => process,
            Some(Form::Word(word)) if word == ":nemesis" => return Ok(None),
            Some(_) => return Err((began, NO_PROCESS.to_owned())),
            None => return Err(missing(":process")),
        };
        let kind = kind.ok_or_else(|| missing(":type"))?;
        let f = f.ok_or_else(|| missing(":f"))?;
        Ok(Some(Event { process, kind, f, key, value }))
    }

    /// Reads the event in a line of JSON. `None` for events of the nemesis.
    fn from_json(line: &'a str, names: &mut KeyNames) -> Result<Option<Event<'a>>, String> {
        let line: JsonEvent<'_> = serde_json::from_str(line).map_err(|error| {
            let text = error.to_string();
            text.split(" at line").next().unwrap_or(&text).to_owned()
        })?;
        let missing = |name: &str| format!("the event has no {name}");
        let process = line.process.ok_or_else(|| missing("process"))?;
        let process = match process.as_i64() {
            Some(process) => process,
            None if process == "nemesis" => return Ok(None),
            None => return Err(NO_PROCESS.to_owned()),
        };
        if line.kind.is_empty() || line.f.is_empty() {
            return Err(missing(if line.kind.is_empty() { "type" } else { "f" }));
        }
        let finds_something = matches!(
            &*line.f,
            "read" | "get" | "r" | "fetch" | "contains" | "dequeue" | "deq" | "pop" | "poll"
        );
        if line.kind == "ok" && line.value.is_none() && finds_something {
            return Err(format!(
                "the answer to `{}` has no value: add \"value\", with null if nothing was found",
                line.f
            ));
        }
        let key = line.key.and_then(|key| names.key(&Form::from(key)));
        let value = line.value.map_or(Form::NIL, Form::from);
        Ok(Some(Event { process, kind: line.kind, f: line.f, key, value }))
    }
}

/// One event as a line of JSON. Unknown fields are ignored.
#[derive(Deserialize)]
struct JsonEvent<'a> {
    process: Option<serde_json::Value>,
    #[serde(borrow, default, rename = "type")]
    kind: Cow<'a, str>,
    #[serde(borrow, default)]
    f: Cow<'a, str>,
    key: Option<serde_json::Value>,
    /// `None` if there is no such field, unlike null.
    #[serde(default, deserialize_with = "any_value")]
    value: Option<serde_json::Value>,
}

fn any_value<'de, D: Deserializer<'de>>(from: D) -> Result<Option<serde_json::Value>, D::Error> {
    serde_json::Value::deserialize(from).map(Some)
}

/// Adds the event in a line of JSON, with the names of EDN but without colons.
pub(super) fn add_json_line(
    builder: &mut HistoryBuilder,
    names: &mut KeyNames,
    line: usize,
    text: &str,
) -> Result<(), String> {
    match Event::from_json(text, names)? {
        Some(event) => event.add_to(builder, line, names, Dialect::Plain),
        None => Ok(()),
    }
}

/// Adds the event in a line such as `INFO  jepsen.util - 0 :invoke :read nil`. Other lines are
/// ignored.
pub(super) fn add_log_line(
    builder: &mut HistoryBuilder,
    names: &mut KeyNames,
    line: usize,
    text: &str,
) -> Result<(), String> {
    let mut words = text.split_whitespace().skip_while(|word| *word != "-").skip(1);
    let (Some(process), Some(kind), Some(f)) = (words.next(), words.next(), words.next()) else {
        return Ok(());
    };
    let Ok(process) = process.parse::<i64>() else { return Ok(()) };
    // The last field of a failed operation may be any error message.
    let has_value = matches!(kind, ":invoke" | ":ok");
    let value = if has_value { words.collect::<Vec<_>>().join(" ") } else { String::new() };
    let value = EdnParser::new(&value, line, true).next().map_err(|(_, why)| why)?;
    let value = value.map_or(Form::NIL, |(_, form)| form);
    let (kind, f) = (plain(kind.into()), plain(f.into()));
    Event { process, kind, f, key: None, value }.add_to(builder, line, names, Dialect::EtcdLog)
}

/// Removes the colon of a keyword.
fn plain(word: Cow<'_, str>) -> Cow<'_, str> {
    match word {
        Cow::Borrowed(word) => Cow::Borrowed(word.strip_prefix(':').unwrap_or(word)),
        Cow::Owned(word) => Cow::Owned(word.strip_prefix(':').unwrap_or(&word).to_owned()),
    }
}

impl Event<'_> {
    /// Adds the event to the history.
    pub(super) fn add_to(
        &self,
        builder: &mut HistoryBuilder,
        line: usize,
        names: &mut KeyNames,
        dialect: Dialect,
    ) -> Result<(), String> {
        let process = self.process;
        builder.line = line;
        match &*self.kind {
            "invoke" => {
                let op = requested_op(self, builder.kind, names)?;
                builder.invoke(process, process, line, op)
            }
            // The operation stays open: it may take effect at any time, or never.
            "info" => builder.abandon(process),
            "fail" => {
                let is_cas = matches!(builder.open_operation(process)?, Op::Cas(..));
                let saw_other_value = dialect == Dialect::EtcdLog && is_cas;
                let mismatch = Outcome::Ok(Ret::Flag(false));
                builder.complete(process, if saw_other_value { mismatch } else { Outcome::Refused })
            }
            "ok" => {
                let op = builder.open_operation(process)?;
                let mut ignored_reads = 0;
                let outcome = parse_outcome(op, self, names, dialect, &mut ignored_reads)?;
                builder.ignored_reads += ignored_reads;
                builder.complete(process, outcome)
            }
            other => {
                let types = "the types are invoke, ok, fail and info";
                Err(format!("unknown type `{}`: {types}", excerpt(other)))
            }
        }
    }
}

/// The operation of a call. Some words mean different things for different objects.
fn requested_op(
    event: &Event<'_>,
    kind: Option<ObjectKind>,
    names: &mut KeyNames,
) -> Result<Op, String> {
    if kind == Some(ObjectKind::Etcd) {
        return Ok(Op::Etcd(Arc::new(EtcdRequest::parse(&event.f, &value(&event.value)?)?)));
    }
    let (key, argument) = split_key(event, kind, names)?;
    let argument_value = || value(argument);
    let owner = event.process.cast_unsigned();
    Ok(match &*event.f {
        "read" | "get" | "r" => match kind {
            Some(ObjectKind::Counter) => Op::Count(key),
            Some(ObjectKind::Set) => Op::Members,
            Some(ObjectKind::ListAppend) => Op::List(key),
            Some(ObjectKind::Log) => Op::Fetch(key, number(argument)?),
            _ => Op::Read(key),
        },
        "write" | "put" | "w" => Op::Write(key, argument_value()?),
        "delete" | "del" if kind != Some(ObjectKind::Set) => Op::Write(key, Value::Nil),
        "cas" => {
            let pair = if let Form::List(pair) = argument { &pair[..] } else { &[] };
            let [(_, expected), (_, new)] = pair else {
                return Err(":cas needs [expected new]".to_owned());
            };
            Op::Cas(key, value(expected)?, value(new)?)
        }
        "append" => match (argument, kind) {
            (Form::Text(text), None | Some(ObjectKind::Register)) => {
                Op::Append(key, Arc::from(&**text))
            }
            _ => Op::Extend(key, argument_value()?),
        },
        "txn" => {
            Op::Transaction(steps(argument, names)?.into_iter().map(Step::into_part).collect())
        }
        "add" | "insert" => match kind {
            Some(ObjectKind::Counter) => Op::Add(key, number(argument)?),
            Some(ObjectKind::Set) => Op::Insert(argument_value()?),
            Some(ObjectKind::PriorityQueue) => Op::Offer(argument_value()?),
            _ => {
                let why = "exists for several objects: choose one with --spec";
                return Err(format!("`{}` {why}", event.f));
            }
        },
        "inc" | "increment" => Op::Add(key, number(argument).unwrap_or(1)),
        "remove" | "delete" | "del" => Op::Remove(argument_value()?),
        "contains" => Op::Contains(argument_value()?),
        "enqueue" | "enq" => Op::Enqueue(argument_value()?),
        "dequeue" | "deq" => Op::Dequeue,
        "push" => Op::Push(argument_value()?),
        "pop" => Op::Pop,
        "offer" => Op::Offer(argument_value()?),
        "poll" => Op::Poll,
        "publish" | "send" | "produce" => Op::Publish(key, argument_value()?),
        "fetch" => Op::Fetch(key, number(argument)?),
        "acquire" | "lock" if kind != Some(ObjectKind::Semaphore) => Op::Acquire(owner, None),
        "release" | "unlock" if kind != Some(ObjectKind::Semaphore) => Op::Release(owner),
        "acquire" | "take" => Op::Take(number(argument).unwrap_or(1)),
        "release" | "give" => Op::Give(number(argument).unwrap_or(1)),
        f => {
            let known = "some are read, write, cas, delete, append, txn, add, enqueue, dequeue, push, \
                         pop, acquire and release";
            return Err(format!("unknown operation `{}`: {known}", excerpt(f)));
        }
    })
}

/// The key and the value of an event. With several keys, Jepsen writes `[key value]`.
fn split_key<'a, 'b>(
    event: &'b Event<'a>,
    kind: Option<ObjectKind>,
    names: &mut KeyNames,
) -> Result<(u64, &'b Form<'a>), String> {
    if let Some(key) = event.key {
        return Ok((key, &event.value));
    }
    let single =
        matches!(kind, None | Some(ObjectKind::Register | ObjectKind::Counter | ObjectKind::Log));
    let Form::List(pair) = &event.value else { return Ok((0, &event.value)) };
    match (&*event.f, &pair[..]) {
        ("cas", [(_, key), (_, argument @ Form::List(_))]) if single => {
            Ok((names.key(key).ok_or(NO_KEY)?, argument))
        }
        (
            "read" | "write" | "get" | "put" | "r" | "w" | "add" | "publish" | "send" | "fetch",
            [(_, key), (_, argument)],
        ) if single => Ok((names.key(key).ok_or(NO_KEY)?, argument)),
        _ => Ok((0, &event.value)),
    }
}

/// A step of a transaction: the operation, its key, and the value written or read.
struct Step {
    kind: StepKind,
    key: u64,
    value: Value,
    /// Whether it is written as `:read`.
    is_knossos_read: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StepKind {
    Read,
    Write,
    Append,
}

impl Step {
    fn into_part(self) -> (u64, TransactionPart) {
        let part = match self.kind {
            StepKind::Read => TransactionPart::Read,
            StepKind::Write => TransactionPart::Write(self.value),
            StepKind::Append => TransactionPart::Extend(self.value),
        };
        (self.key, part)
    }
}

fn steps(form: &Form<'_>, names: &mut KeyNames) -> Result<Vec<Step>, String> {
    let Form::List(parts) = form else { return Err("expected a list of steps".to_owned()) };
    parts.iter().map(|(_, part)| step(part, names)).collect()
}

fn step(form: &Form<'_>, names: &mut KeyNames) -> Result<Step, String> {
    let Form::List(words) = form else { return Err("expected [:read :x nil]".to_owned()) };
    let [(_, Form::Word(f) | Form::Text(f)), (_, name), (_, to)] = &words[..] else {
        return Err("expected [:read :x nil] or [:write :x 1]".to_owned());
    };
    let f = f.strip_prefix(':').unwrap_or(f);
    let kind = match f {
        "read" | "r" => StepKind::Read,
        "write" | "w" => StepKind::Write,
        "append" => StepKind::Append,
        _ => return Err(format!("a transaction cannot `{}`", excerpt(f))),
    };
    let key = names.key(name).ok_or(NO_KEY)?;
    Ok(Step { kind, key, value: value(to)?, is_knossos_read: f == "read" })
}

const NO_PROCESS: &str = "a process is a number: give each client its own";

const NO_KEY: &str = "a key is a name or a number";

fn number(form: &Form<'_>) -> Result<i64, String> {
    match form {
        Form::Number(number) => Ok(*number),
        _ => Err("expected a number".to_owned()),
    }
}

fn value(form: &Form<'_>) -> Result<Value, String> {
    Ok(match form {
        Form::Number(number) => Value::Number(*number),
        Form::Text(text) => Value::Text(Arc::from(&**text)),
        Form::Word(word) if word == "nil" || word.is_empty() => Value::Nil,
        Form::Word(word) => Value::Text(Arc::from(&**word)),
        Form::List(values) => {
            let values: Result<Vec<Value>, String> =
                values.iter().map(|(_, form)| value(form)).collect();
            Value::List(values?.into())
        }
        Form::Map(_) => return Err("expected a value, not a map".to_owned()),
    })
}

/// The keys of a file. Numeric keys keep their number.
#[derive(Clone, Default)]
pub(super) struct KeyNames {
    numbers: BTreeMap<Box<str>, u64>,
    names: Vec<Box<str>>,
}

/// The approximate number of bytes that a name takes.
const NAME_BYTES: u64 = 150;

/// The first number for keys with a name.
const NAMED: u64 = 1 << 62;

impl KeyNames {
    /// The number of a key, if the form is one.
    fn key(&mut self, form: &Form<'_>) -> Option<u64> {
        match form {
            Form::Number(number) if (0..NAMED.cast_signed()).contains(number) => {
                Some(number.cast_unsigned())
            }
            Form::Number(number) => Some(self.named(&number.to_string())),
            Form::Text(name) | Form::Word(name) => match name.parse() {
                Ok(number) if number < NAMED => Some(number),
                _ => Some(self.named(name)),
            },
            Form::List(_) | Form::Map(_) => None,
        }
    }

    fn named(&mut self, name: &str) -> u64 {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        let number = NAMED + self.names.len() as u64;
        self.numbers.insert(name.into(), number);
        self.names.push(name.into());
        number
    }

    /// The approximate number of bytes that the names take.
    pub(super) fn bytes(&self) -> u64 {
        self.names.len() as u64 * NAME_BYTES
    }

    /// The name of a key, if it has one.
    pub(super) fn name(&self, key: u64) -> Option<String> {
        let index = usize::try_from(key.checked_sub(NAMED)?).ok()?;
        self.names.get(index).map(ToString::to_string)
    }

    /// Replaces the numbers of named keys, such as `k4611686018427387904`, by their names.
    pub(super) fn replace_in(&self, text: &str) -> String {
        if self.names.is_empty() {
            return text.to_owned();
        }
        let word = |word: &str| {
            let number: Option<u64> = word.strip_prefix('k').and_then(|word| word.parse().ok());
            let name = number.and_then(|number| self.name(number));
            name.map_or_else(|| word.to_owned(), |name| name.escape_debug().to_string())
        };
        text.split(' ').map(word).collect::<Vec<_>>().join(" ")
    }
}

/// The answer to an operation. The token of a lock appears only in the answer. `ignored_reads` counts
/// the reads that say nothing in this dialect.
fn parse_outcome(
    op: &mut Op,
    event: &Event<'_>,
    names: &mut KeyNames,
    dialect: Dialect,
    ignored_reads: &mut u64,
) -> Result<Outcome<Ret>, String> {
    let form = &event.value;
    let found = match op {
        Op::Read(key) | Op::Count(key) | Op::Fetch(key, _) => answer_of_key(event, *key, names)?,
        _ => Value::Nil,
    };
    let ret = match op {
        Op::Read(_) | Op::Count(_) if found == Value::Nil && dialect == Dialect::Knossos => {
            *ignored_reads += 1;
            return Ok(Outcome::Unknown);
        }
        // A counter that does not exist yet.
        Op::Count(_) if found == Value::Nil => Ret::Value(Value::Number(0)),
        Op::Read(_) | Op::Count(_) | Op::Fetch(..) => Ret::Value(found),
        Op::Members | Op::List(_) => match value(form)? {
            Value::List(values) => Ret::Value(Value::List(if *op == Op::Members {
                let mut values = values.to_vec();
                values.sort_unstable();
                values.into()
            } else {
                values
            })),
            Value::Nil if dialect == Dialect::Knossos => {
                *ignored_reads += 1;
                return Ok(Outcome::Unknown);
            }
            Value::Nil => Ret::Value(Value::List([].into())),
            _ => return Err("expected several values".to_owned()),
        },
        Op::Contains(_) => match form {
            Form::Word(word) if word == "true" => Ret::Flag(true),
            Form::Word(word) if word == "false" => Ret::Flag(false),
            _ => return Err("expected true or false".to_owned()),
        },
        Op::Dequeue | Op::Pop | Op::Poll | Op::Etcd(_) => Ret::Value(value(form)?),
        Op::Publish(..) => Ret::Value(Value::Number(number(form)?)),
        Op::Cas(..) | Op::Acquire(..) | Op::Release(_) | Op::Take(_) if is_false(form) => {
            Ret::Flag(false)
        }
        Op::Acquire(_, token) => {
            if let Form::Number(number) = form {
                *token = Some(*number);
            }
            Ret::Flag(true)
        }
        Op::Cas(..) | Op::Release(_) | Op::Take(_) => Ret::Flag(true),
        Op::Transaction(requested) => {
            let mut found = reads(requested, form, names)?;
            if dialect == Dialect::Knossos {
                let all = requested.len();
                remove_ignored_reads(requested, &mut found);
                *ignored_reads += (all - requested.len()) as u64;
            }
            let found = found.into_iter().filter(|step| step.kind == StepKind::Read);
            Ret::Value(Value::List(found.map(|step| step.value).collect()))
        }
        _ => Ret::Done,
    };
    Ok(Outcome::Ok(ret))
}

/// The value in an answer about a key. If there are several keys, Jepsen writes `[key value]`.
fn answer_of_key(event: &Event<'_>, key: u64, names: &mut KeyNames) -> Result<Value, String> {
    match &event.value {
        Form::List(pair) if event.key.is_none() => match &pair[..] {
            [(_, name), (_, form)] if names.key(name) == Some(key) => value(form),
            _ => value(&event.value),
        },
        form => value(form),
    }
}

/// The steps of a transaction with the values that were read. They must be those of the call.
fn reads(
    requested: &[(u64, TransactionPart)],
    form: &Form<'_>,
    names: &mut KeyNames,
) -> Result<Vec<Step>, String> {
    let done = steps(form, names)?;
    let same = |(step, (key, part)): (&self::Step, &(u64, TransactionPart))| {
        let kind = match part {
            TransactionPart::Read => StepKind::Read,
            TransactionPart::Write(_) => StepKind::Write,
            TransactionPart::Extend(_) => StepKind::Append,
        };
        step.key == *key && step.kind == kind
    };
    if done.len() != requested.len() || !done.iter().zip(requested).all(same) {
        return Err("the answer has other steps than the call".to_owned());
    }
    Ok(done)
}

/// Removes the reads of nil that say nothing: those that are written as `:read`, as in Knossos. With
/// `:r`, as in Elle, nil means that nothing was found.
fn remove_ignored_reads(requested: &mut Vec<(u64, TransactionPart)>, done: &mut Vec<Step>) {
    let says_something = |step: &Step| !(step.is_knossos_read && step.value == Value::Nil);
    let mut steps = done.iter();
    requested.retain(|_| steps.next().is_none_or(says_something));
    done.retain(says_something);
}

/// Whether the answer is `false`: in JSON lines written by Schism, a compare-and-set that failed.
fn is_false(form: &Form<'_>) -> bool {
    matches!(form, Form::Word(word) if word == "false")
}
