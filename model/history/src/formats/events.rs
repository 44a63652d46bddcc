//! Finds Jepsen's events in EDN, JSON, logs and tables. All these formats yield the same [`Event`],
//! so the meaning of operations is defined once for all of them.

use super::names::KeyNames;
use super::sessions::SessionLines;
use super::syntax::{Form, Kind, Parser, Token, keyword, no_end};
use super::tables::Table;
use super::timestamps::{self, Timestamp};
use super::{Format, Options, Problem, excerpt};

/// The call of an operation, or how it ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum EventType {
    Invoke,
    Ok,
    Fail,
    Info,
}

impl EventType {
    fn parse(word: &str) -> Result<EventType, String> {
        Ok(match &*keyword(word) {
            "invoke" | "call" | "request" => EventType::Invoke,
            "ok" | "success" => EventType::Ok,
            "fail" => EventType::Fail,
            "info" | "timeout" | "unknown" => EventType::Info,
            other => {
                return Err(format!(
                    "unknown type `{}`: the types are invoke, ok, fail (certainly no effect) and \
                     info (unknown outcome)",
                    excerpt(other)
                ));
            }
        })
    }
}

/// The meaning of failed operations, and of nil as an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Dialect {
    /// A failed operation did not happen, and nil means that nothing was found.
    Plain,
    /// A failed operation did not happen, and a read of nil says nothing, as in Knossos.
    Knossos,
    /// A failed compare-and-set saw another value, as in Jepsen's logs of etcd. Nil is as in
    /// [`Dialect::Plain`].
    EtcdLog,
}

/// One event of a client.
#[derive(Clone, Copy)]
pub(super) struct Event<'a> {
    pub line: usize,
    pub process: i64,
    pub kind: EventType,
    /// The name of the operation, in lower case.
    pub f: &'a str,
    pub key: Option<Form<'a>>,
    pub value: Form<'a>,
    pub time: Option<Timestamp>,
    /// Whether the call and the answer come from one record.
    pub is_interval: bool,
    /// Whether the file has only answers. Each is preceded by a call with the same fields.
    pub is_untimed: bool,
    /// Jepsen's `:final?`: the operation ran after all faults had ended.
    pub is_final: bool,
    /// Jepsen's `:seek-to-beginning?`: the client will poll its logs from their first messages on.
    pub rewinds: bool,
    pub dialect: Dialect,
}

impl<'a> Event<'a> {
    const fn new(line: usize, process: i64, kind: EventType, f: &'a str, value: Form<'a>) -> Self {
        Event {
            line,
            process,
            kind,
            f,
            key: None,
            value,
            time: None,
            is_interval: false,
            is_untimed: false,
            is_final: false,
            rewinds: false,
            dialect: Dialect::Plain,
        }
    }
}

/// Receives the events of a file.
pub(super) type Sink<'s> = &'s mut dyn FnMut(&Event<'_>) -> Result<(), String>;

/// The fields of a record that have a meaning.
#[derive(Clone, Copy)]
pub(super) enum Field {
    Process,
    Type,
    F,
    Key,
    Value,
    Time,
    Result,
    Start,
    End,
    Error,
    Final,
    Rewinds,
    Success,
}

impl Field {
    /// The field with this name in Jepsen.
    #[inline]
    fn standard(name: &str) -> Option<Field> {
        Some(match name.as_bytes() {
            b"process" => Field::Process,
            b"type" => Field::Type,
            b"f" => Field::F,
            b"key" => Field::Key,
            b"value" => Field::Value,
            b"time" => Field::Time,
            _ => return None,
        })
    }

    /// The field with this name or synonym, in any letter case.
    pub(super) fn named(name: &str) -> Option<Field> {
        Some(match &*keyword(name) {
            "client" | "client_id" | "clientid" | "thread" => Field::Process,
            "status" | "outcome" => Field::Type,
            "op" | "operation" => Field::F,
            "k" => Field::Key,
            "val" | "v" => Field::Value,
            "timestamp" | "ts" => Field::Time,
            "result" | "output" => Field::Result,
            "start" => Field::Start,
            "end" => Field::End,
            "error" | "err" => Field::Error,
            "ok" | "success" => Field::Success,
            "final?" | "final" => Field::Final,
            "seek-to-beginning?" => Field::Rewinds,
            other => return Field::standard(other),
        })
    }
}

/// The values of a record, by [`Field`].
#[derive(Default)]
struct Record<'a>([Option<Form<'a>>; Field::Success as usize + 1]);

impl<'a> Record<'a> {
    /// Jepsen's name of a field wins over its synonyms.
    fn fill(&mut self, map: Form<'a>) -> Result<(), String> {
        if map.kind() != Kind::Map {
            return Err("expected an event with process, type, f and value".to_owned());
        }
        let mut seen = 0_u16;
        for (name, value) in map.entries() {
            let name = name.raw();
            if let Some(field) = Field::standard(name.strip_prefix(':').unwrap_or(name)) {
                if seen & 1 << field as u16 != 0 {
                    return Err(format!("duplicate field `{name}`"));
                }
                seen |= 1 << field as u16;
                self.0[field as usize] = Some(value);
            } else if let Some(field) = Field::named(name) {
                self.0[field as usize].get_or_insert(value);
            }
        }
        Ok(())
    }

    #[inline]
    const fn get(&self, field: Field) -> Option<Form<'a>> {
        self.0[field as usize]
    }

    /// The value of a field, unless it is nil or an empty text.
    #[inline]
    fn filled(&self, field: Field) -> Option<Form<'a>> {
        self.get(field).filter(|form| !(form.is_nil() || (form.is_text() && form.raw().is_empty())))
    }

    #[inline]
    fn is_set(&self, field: Field) -> bool {
        self.get(field).is_some_and(|form| form.flag() == Some(true))
    }

    /// The outcome of a whole operation that has no type. An error does not prove that it had no effect.
    fn implied_outcome(&mut self) -> Result<EventType, String> {
        // Beside a value, a text in `result` is no answer, but says how the operation ended.
        if let (Some(result), Some(_)) = (self.filled(Field::Result), self.get(Field::Value))
            && result.is_text()
            && result.flag().is_none()
            && result.number().is_err()
        {
            self.0[Field::Result as usize] = None;
            return EventType::parse(result.raw());
        }
        let has_error = self.filled(Field::Error).is_some_and(|error| error.flag() != Some(false))
            || self.get(Field::Success).is_some_and(|success| success.flag() != Some(true));
        let is_unknown = has_error || self.filled(Field::End).is_none();
        Ok(if is_unknown { EventType::Info } else { EventType::Ok })
    }
}

/// Reads the events of a file piece by piece.
#[derive(Default)]
pub(super) struct EventReader {
    uses_line_order: bool,
    pub checks_nil_reads: bool,
    processes: KeyNames,
    /// The open bracket around the events: its line, and its closing byte.
    bracket: Option<(usize, u8)>,
    table: Table,
    sessions: SessionLines,
    /// Whether the events so far had a call and an answer in one record; `None` before the first.
    has_intervals: Option<bool>,
    /// The line of the first event, if it is an answer. Then the file must have no calls.
    first_answer: Option<usize>,
    /// Number of answers that name no process, in such a file.
    anonymous_answers: i64,
    /// The first line of a log that holds no event, and the number of such lines.
    other_lines: Option<(usize, u64)>,
    /// The first line with a timestamp that cannot be parsed.
    unknown_time: Option<usize>,
}

impl EventReader {
    pub(super) fn new(options: &Options) -> EventReader {
        let Options { uses_line_order, checks_nil_reads, .. } = *options;
        EventReader { uses_line_order, checks_nil_reads, ..EventReader::default() }
    }

    /// Sentences about the parts of the file that were not used.
    pub(super) fn notes(&self) -> Vec<String> {
        let lines = self.other_lines.map(|(first, count)| {
            format!("Skipped lines that hold no event: {count}, from line {first}.")
        });
        let time = self.unknown_time.map(|line| {
            format!(
                "The time on line {line} is neither a number nor like 2026-01-31T10:00:00Z, so the \
                 order of the lines was used."
            )
        });
        let sessions = (self.anonymous_answers > 0)
            .then(|| "Each answer without a process counts as a session of its own.".to_owned());
        lines.into_iter().chain(time).chain(sessions).collect()
    }

    /// Reads as much of the text as possible, and returns the number of bytes.
    pub(super) fn read(
        &mut self,
        format: Format,
        text: &str,
        last: bool,
        line: &mut usize,
        sink: Sink<'_>,
    ) -> Result<usize, Problem> {
        if format == Format::Plume {
            let why =
                "the format plume holds transactions without times: check it with --isolation";
            return Err((*line, why.to_owned()));
        }
        let tokens = &mut Vec::new();
        if let Format::Edn | Format::PorcupineKv | Format::JsonLines = format {
            let mut parser = Parser::new(text, *line, format == Format::JsonLines, tokens);
            loop {
                *line = parser.line;
                let taken = parser.at;
                match self.read_form(format, &mut parser, sink) {
                    Ok(true) => {}
                    Ok(false) if last => return Ok(text.len()),
                    Err(problem) if last || !parser.reached_end => return Err(problem),
                    _ => return Ok(taken),
                }
            }
        }
        let taken = if format == Format::Csv {
            let mut table = std::mem::take(&mut self.table);
            let taken = table.read(text, last, line, &mut |record, line| {
                self.add_json(record, line, tokens, sink)
            });
            self.table = table;
            taken?
        } else {
            let text = super::complete_lines(text, last);
            for content in text.lines() {
                for part in content.split('\r').filter(|part| !part.trim().is_empty()) {
                    self.read_line(format, part, *line, tokens, sink)
                        .map_err(|why| (*line, why))?;
                }
                *line += 1;
            }
            text.len()
        };
        if last && let Some((line, record)) = self.sessions.end_transaction() {
            self.add_json(&record, line, tokens, sink).map_err(|why| (line, why))?;
        }
        if last && self.has_intervals.is_none() {
            return Err((1, format!("no line holds an event of the format {format}")));
        }
        Ok(taken)
    }

    /// Reads an event, or a bracket around all events. Returns `false` at the end of the text.
    fn read_form(
        &mut self,
        format: Format,
        parser: &mut Parser<'_>,
        sink: Sink<'_>,
    ) -> Result<bool, Problem> {
        let (next, line) = (parser.peek()?, parser.line);
        self.bracket = match (next, self.bracket) {
            (None, None) => return Ok(false),
            (None, Some((line, close))) => return Err((line, no_end(close))),
            (Some(b'['), None) => Some((line, b']')),
            (Some(b'('), None) => Some((line, b')')),
            (Some(next), Some((_, close))) if next == close => None,
            _ => {
                self.add_record(format, parser.next_form()?, line, sink)
                    .map_err(|why| (line, why))?;
                return Ok(true);
            }
        };
        parser.at += 1;
        Ok(true)
    }

    fn read_line(
        &mut self,
        format: Format,
        text: &str,
        line: usize,
        tokens: &mut Vec<Token>,
        sink: Sink<'_>,
    ) -> Result<(), String> {
        let text = text.trim_start_matches('\u{feff}');
        if format != Format::Awdit {
            return self.add_log_line(text, line, tokens, sink);
        }
        let record = self.sessions.read_line(text, line)?;
        record.map_or(Ok(()), |(line, record)| self.add_json(&record, line, tokens, sink))
    }

    fn add_json(
        &mut self,
        record: &str,
        line: usize,
        tokens: &mut Vec<Token>,
        sink: Sink<'_>,
    ) -> Result<(), String> {
        let mut parser = Parser::new(record, line, true, tokens);
        self.add_record(Format::JsonLines, parser.next_form().map_err(|(_, why)| why)?, line, sink)
    }

    fn add_record(
        &mut self,
        format: Format,
        map: Form<'_>,
        line: usize,
        sink: Sink<'_>,
    ) -> Result<(), String> {
        let mut record = Record::default();
        record.fill(map)?;
        let colon = if format == Format::JsonLines { "" } else { ":" };
        let missing = |name: &str| format!("the event has no {colon}{name}");
        let value = record.get(Field::Value).or(record.get(Field::Result));
        let has_interval = record.get(Field::Start).is_some() && self.has_intervals != Some(false);
        // Elle's histories may leave out the process and the name of the operation.
        let is_transaction = || value.is_some_and(super::steps::is_transaction);
        let process = record.filled(Field::Process);
        if process.is_some_and(|form| form.integer().is_none() && is_nemesis(form.raw())) {
            return Ok(());
        }
        let kind = match record.filled(Field::Type) {
            Some(form) => EventType::parse(form.raw())?,
            None if has_interval => record.implied_outcome()?,
            None if record.get(Field::End).is_some() && self.has_intervals != Some(false) => {
                return Err(missing("start"));
            }
            None if process.is_none() && !is_transaction() => return Err(missing("process")),
            None => return Err(missing("type")),
        };
        let is_untimed = !has_interval && self.lacks_call(kind);
        let process = match process {
            Some(form) => self.processes.key(form).cast_signed(),
            None if has_interval => line as i64,
            None if is_untimed => {
                self.anonymous_answers += 1;
                -self.anonymous_answers
            }
            None if is_transaction() => 0,
            None => return Err(missing("process")),
        };
        let f = match record.filled(Field::F) {
            Some(form) => keyword(form.raw()),
            None if is_transaction() || value.is_some_and(is_empty_list) => "txn".into(),
            None => return Err(missing("f")),
        };
        let is_interval = has_interval && kind != EventType::Invoke;
        if value.is_none() && format == Format::JsonLines {
            check_without_value(&f, kind, is_interval || is_untimed)?;
        }
        let dialect = if format == Format::Edn { Dialect::Knossos } else { Dialect::Plain };
        let mut event = Event {
            key: record.get(Field::Key),
            is_interval,
            is_final: record.is_set(Field::Final),
            rewinds: record.is_set(Field::Rewinds),
            dialect,
            ..Event::new(line, process, kind, &f, value.unwrap_or(Form::NIL))
        };
        if is_interval {
            return self.add_interval(&record, &event, sink);
        }
        if let Some(time) = record.filled(Field::Time).filter(|_| !self.uses_line_order) {
            event.time = timestamps::parse(time);
            if event.time.is_none() {
                self.unknown_time.get_or_insert(line);
            }
        }
        self.add(&mut event, sink)
    }

    /// Adds the call and the answer of a record with `start` and `end`.
    fn add_interval(
        &mut self,
        record: &Record<'_>,
        event: &Event<'_>,
        sink: Sink<'_>,
    ) -> Result<(), String> {
        let time = |field| record.get(field).and_then(timestamps::parse);
        let (start, end) = (time(Field::Start), time(Field::End));
        if self.uses_line_order {
            return Err("--line-order needs calls and answers on separate lines".to_owned());
        }
        if start.is_none() || (event.kind != EventType::Info && end < start) {
            let [start, end] = [Field::Start, Field::End].map(|field| {
                record.get(field).map_or_else(String::new, |form| excerpt(&form.name()))
            });
            return Err(format!(
                "`start` and `end` must be two numbers or times, in this order, not `{start}` and \
                 `{end}`: write them like 1200.5 or 2026-01-31T10:00:00Z"
            ));
        }
        self.add(&mut Event { kind: EventType::Invoke, time: start, ..*event }, sink)?;
        let value = record.filled(Field::Result).unwrap_or(event.value);
        self.add(&mut Event { time: end, value, ..*event }, sink)
    }

    fn add_log_line(
        &mut self,
        text: &str,
        line: usize,
        tokens: &mut Vec<Token>,
        sink: Sink<'_>,
    ) -> Result<(), String> {
        let Some((prefix, message)) = split_log_line(text) else {
            self.other_lines.get_or_insert((line, 0)).1 += 1;
            return Ok(());
        };
        let (process, rest) = first_word(message);
        if is_nemesis(process) {
            return Ok(());
        }
        let (kind, rest) = first_word(rest);
        let (f, rest) = first_word(rest);
        let (kind, f) = (EventType::parse(kind)?, keyword(f));
        if f.is_empty() || (rest.is_empty() && kind == EventType::Ok && finds_value(&f)) {
            return Err(
                "expected process, type, operation and value: the line may be cut off".to_owned()
            );
        }
        // Only the early logs, which have no dates, report a mismatch as a failure without an error.
        let has_error =
            || rest.trim_end().find(']').is_none_or(|end| end + 1 < rest.trim_end().len());
        let dialect = match prefix.trim_end().ends_with('-') {
            true if kind == EventType::Fail && (has_error() || prefix.contains(':')) => {
                Dialect::Plain
            }
            true => Dialect::EtcdLog,
            false => Dialect::Knossos,
        };
        // The last field of a failed operation may be any error message.
        let has_value = matches!(kind, EventType::Invoke | EventType::Ok) || self.lacks_call(kind);
        let mut parser = Parser::new(if has_value { rest } else { "" }, line, false, tokens);
        let value = parser.next_form().map_err(|(_, why)| why)?;
        let process = self.processes.named(process).cast_signed();
        let time = log_time(prefix).filter(|_| !self.uses_line_order);
        self.add(&mut Event { time, dialect, ..Event::new(line, process, kind, &f, value) }, sink)
    }

    /// Whether the next event is an answer in a file that has no calls.
    #[inline]
    fn lacks_call(&self, kind: EventType) -> bool {
        kind != EventType::Invoke && (self.has_intervals.is_none() || self.first_answer.is_some())
    }

    #[inline]
    fn add(&mut self, event: &mut Event<'_>, sink: Sink<'_>) -> Result<(), String> {
        if self.lacks_call(event.kind) {
            return self.add_without_call(event, sink);
        }
        if let Some(line) = self.first_answer {
            return Err(format!(
                "this is a call, but the answer on line {line} has none: the beginning of the file \
                 may be missing"
            ));
        }
        self.pass_on(event, sink)
    }

    fn add_without_call(&mut self, event: &mut Event<'_>, sink: Sink<'_>) -> Result<(), String> {
        self.first_answer.get_or_insert(event.line);
        let lacks_value = event.value.is_nil() || keyword(event.value.raw()) == "timed-out";
        if event.kind == EventType::Info && stores_value(event.f) && lacks_value {
            return Err(format!("this `{}` has neither a call nor its value", event.f));
        }
        event.is_interval = true;
        event.is_untimed = true;
        self.pass_on(&mut Event { kind: EventType::Invoke, ..*event }, sink)?;
        self.pass_on(event, sink)
    }

    #[inline]
    fn pass_on(&mut self, event: &mut Event<'_>, sink: Sink<'_>) -> Result<(), String> {
        self.has_intervals = Some(event.is_interval);
        if self.checks_nil_reads && event.dialect == Dialect::Knossos {
            event.dialect = Dialect::Plain;
        }
        sink(event).map_err(|why| match self.processes.name(event.process.cast_unsigned()) {
            Some(name) => why.replace(&event.process.to_string(), &excerpt(&name)),
            None => why,
        })
    }
}

fn is_nemesis(process: &str) -> bool {
    process.trim_start_matches(':').eq_ignore_ascii_case("nemesis")
}

fn is_empty_list(form: Form<'_>) -> bool {
    form.kind() == Kind::List && form.len() == 0
}

/// Whether the argument of this operation is a value that it stores.
pub(super) fn stores_value(f: &str) -> bool {
    matches!(f, "write" | "put" | "set" | "w" | "append" | "add" | "enqueue" | "push" | "broadcast")
}

/// Whether the answer to this operation is a value.
pub(super) fn finds_value(f: &str) -> bool {
    matches!(
        f,
        "read" | "get" | "r" | "fetch" | "contains" | "dequeue" | "deq" | "drain" | "pop" | "poll"
    )
}

/// Fails if the event needs a value. The value may be in a field with an unknown name.
fn check_without_value(f: &str, kind: EventType, is_interval: bool) -> Result<(), String> {
    if kind == EventType::Ok && finds_value(f) {
        return Err(format!(
            "the answer to `{f}` has no value: add \"value\", with null if nothing was found"
        ));
    }
    if stores_value(f) && (kind == EventType::Invoke || is_interval) {
        return Err(format!("the call of `{f}` has no value: add \"value\""));
    }
    Ok(())
}

/// The first word of a text, and the text from the second word on.
fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

/// Splits a line into the logger's prefix and a message that looks like `0 :invoke :read nil`.
pub(super) fn split_log_line(text: &str) -> Option<(&str, &str)> {
    let mut message = text.trim_start();
    let mut starts_message = message.len() == text.len();
    // Jepsen's analysis quotes events, but always in maps.
    while !message.is_empty() && !message.starts_with("{:") {
        let (process, rest) = first_word(message);
        let (kind, f) = first_word(rest);
        let word = kind.strip_prefix(':').unwrap_or(kind);
        let is_type =
            ["invoke", "ok", "fail", "info"].iter().any(|known| word.eq_ignore_ascii_case(known));
        let is_complete = is_type && kind.starts_with(':') && f.starts_with(':');
        let is_event = if process.parse::<i32>().is_ok() {
            is_complete || (starts_message && (is_type || kind.starts_with(':')))
        } else {
            is_complete && !process.ends_with(":type") && !process.contains(['[', '(', '{'])
        };
        if is_event {
            return Some(text.split_at(text.len() - message.len()));
        }
        starts_message = process == "-" || process.starts_with("jepsen.");
        message = rest;
    }
    None
}

/// The date and time in the prefix of a line.
fn log_time(prefix: &str) -> Option<Timestamp> {
    let text = prefix.trim_start_matches(|c: char| !c.is_ascii_digit());
    let is_time = |c: char| c.is_ascii_digit() || ":.,+-".contains(c);
    let length = text.get(11..)?.find(|c| !is_time(c))?;
    timestamps::parse_date_time(&text[..11 + length]).filter(|_| text.as_bytes()[4] == b'-')
}
