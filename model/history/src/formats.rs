//! Reads recorded histories from files: Jepsen's EDN and logs, JSON, CSV and the formats of other
//! checkers, compressed or not. Errors name the line.
//!
//! [`read`] returns a history for [`linearizability`](crate::linearizability), and
//! [`read_workload`] one for [`isolation`](crate::isolation) and [`invariants`](crate::invariants).
//! [`read_logs`] returns one for [`kafka`](crate::kafka).
//! A [`Source`] and a [`HistoryReader`] read a file in pieces, if it is too large for the memory.
//!
//! ```
//! use schism_history::formats::{self, Options, Source};
//! use schism_history::linearizability::{self, Finding};
//!
//! let text = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read 2\n";
//! let recorded = formats::read(Source::new(text.as_bytes(), "history.txt")?, &Options::default())?;
//! assert!(matches!(linearizability::check(&recorded.history, 1_000), Finding::Refuted(_)));
//! assert_eq!(recorded.lines, [1, 3]);
//! # Ok::<(), schism_history::Error>(())
//! ```

use crate::error::Error;
use crate::spec::object::{ObjectKind, Value};
use events::EventReader;
use line_formats::IntervalRows;
use objects::ObjectEvents;
use std::fmt;
use std::str::FromStr;

mod events;
pub mod history_builder;
mod late_values;
mod line_formats;
mod logs;
mod names;
mod objects;
mod sessions;
mod source;
mod steps;
mod syntax;
mod tables;
#[cfg(test)]
mod tests;
mod ticks;
mod timestamps;
mod transactions;
mod workloads;

use history_builder::HistoryBuilder;
pub use history_builder::RecordedHistory;
pub use logs::{RecordedLogs, read_logs};
pub use names::KeyNames;
pub use objects::key_of;
pub use source::Source;
pub use timestamps::TimeOrder;
pub use workloads::{RecordedWorkload, read_workload, recognise_workload};

/// The supported formats.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Format {
    /// `I process id f key a b` and `R process id value`.
    Hist,
    /// Maps with `:process`, `:type`, `:f`, `:value` and optionally `:key`, as written by Jepsen
    /// and Knossos.
    Edn,
    /// The same for a store of texts that are empty at first, as in Porcupine's test data.
    PorcupineKv,
    /// Lines that end like `0 :invoke :read nil`: Jepsen's `history.txt` and its logs.
    JepsenLog,
    /// The same events as JSON objects, one after the other or in an array.
    JsonLines,
    /// The same events as rows of a table with a header.
    Csv,
    /// `method value start end`
    Rows,
    /// The format of the isolation checker AWDIT for its tests: `r key value`.
    Awdit,
    /// `r(key,value,session,transaction)`, as Plume, PolySI and AWDIT read it. Only
    /// [`read_workload`] reads this format.
    Plume,
}

/// The names of each format. The first one is printed.
const FORMATS: [(Format, &[&str]); 9] = [
    (Format::Hist, &["hist"]),
    (Format::Edn, &["edn", "knossos-edn"]),
    (Format::PorcupineKv, &["porcupine-kv", "kv-edn-lines"]),
    (Format::JsonLines, &["json-lines", "json", "jsonl", "json-array"]),
    (Format::JepsenLog, &["jepsen-log"]),
    (Format::Csv, &["csv", "tsv"]),
    (Format::Rows, &["interval-rows"]),
    (Format::Awdit, &["awdit", "awdit-text"]),
    (Format::Plume, &["plume", "polysi"]),
];

fn format_names() -> String {
    FORMATS.map(|(_, names)| names[0]).join(", ")
}

impl FromStr for Format {
    type Err = String;
    fn from_str(name: &str) -> Result<Format, String> {
        let found = FORMATS.iter().find(|(_, names)| names.contains(&&*name.to_ascii_lowercase()));
        found.map(|(format, _)| *format).ok_or_else(|| {
            format!("unknown format `{}`: the formats are {}", excerpt(name), format_names())
        })
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            FORMATS.iter().find(|(format, _)| format == self).map_or("", |(_, names)| names[0]),
        )
    }
}

impl Format {
    /// Detects the format from the beginning of a file.
    fn detect(text: &str) -> Option<Format> {
        let lines = || text.split(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty());
        let is_comment = |line: &&str| {
            line.starts_with([';', '/'])
                || line.starts_with("# ")
                || (line.starts_with('#') && !line.contains('{'))
        };
        let content = || lines().filter(|line| !is_comment(line));
        let start: String =
            content().flat_map(str::chars).filter(|c| !c.is_whitespace()).take(3).collect();
        let words: Vec<&str> = content().take(1).flat_map(str::split_whitespace).take(5).collect();
        let is_number = |word: &str| word.parse::<i64>().is_ok();
        Some(match (start.strip_prefix(['[', '(']).unwrap_or(&start).as_bytes(), &words[..]) {
            ([b'{', b'"' | b'\'', ..], _) => Format::JsonLines,
            ([b'{', ..], _) if is_porcupine_kv(text) => Format::PorcupineKv,
            ([b'{' | b'#' | b'^' | b';' | b']' | b')', ..], _) => Format::Edn,
            ([b'r' | b'w' | b'R' | b'W', b'(', ..], _) => Format::Plume,
            (_, ["r" | "w" | "R" | "W", _, _]) => Format::Awdit,
            (_, ["I" | "R" | "i", ..]) => Format::Hist,
            _ if tables::has_header(text) => Format::Csv,
            (_, [_, _, start, end]) if is_number(start) && is_number(end) => Format::Rows,
            _ if lines()
                .any(|line| line.contains("jepsen.") || events::split_log_line(line).is_some()) =>
            {
                Format::JepsenLog
            }
            _ => match lines().next()? {
                header if header.starts_with('#') && header.contains('=') => Format::Hist,
                header if header.starts_with('#') => Format::Rows,
                comment if comment.starts_with(';') => Format::Edn,
                _ => return None,
            },
        })
    }
}

/// Whether the first event has a text as its key, which Knossos never writes.
fn has_text_keys(text: &str) -> bool {
    text.trim_start()
        .lines()
        .next()
        .is_some_and(|line| line.starts_with('{') && line.contains(":key \""))
}

/// Porcupine's store holds texts, and answers an empty one for a missing key.
fn is_porcupine_kv(text: &str) -> bool {
    let reads_nil = |line: &str| {
        line.contains(":ok")
            && line.contains(":value nil")
            && (line.contains(":get") || line.contains(":read"))
    };
    has_text_keys(text) && text.contains(":value \"") && !text.lines().any(reads_nil)
}

/// How to read a file. By default, its content decides everything.
#[derive(Clone, Default, Debug)]
#[non_exhaustive]
pub struct Options {
    /// The format, instead of the detected one.
    pub format: Option<Format>,
    /// The type of the object, which decides what words such as `add` mean.
    pub kind: Option<ObjectKind>,
    /// The initial value of each register or counter.
    pub init: Option<Value>,
    /// Whether to ignore timestamps. By default they win if they contradict the order of the lines.
    pub uses_line_order: bool,
    /// Whether a register's read of nil in Jepsen's files found nothing. By default it says nothing, as in Knossos.
    pub checks_nil_reads: bool,
    /// Approximate limit of memory in bytes, for rows that are sorted and for [`read_workload`].
    pub memory: Option<u64>,
}

impl Options {
    /// The format of a source, and a reader for its events.
    fn start(&self, source: &Source<'_>) -> Result<(Format, EventReader), Error> {
        let mut events = EventReader::new(self);
        if let Some(format) = self.format {
            return Ok((format, events));
        }
        let (text, is_valid) = source.beginning();
        events.checks_nil_reads |= has_text_keys(text);
        let why = match Format::detect(text) {
            Some(format) => return Ok((format, events)),
            None if !is_valid => source::NOT_TEXT.to_owned(),
            None if text.trim().is_empty() => "the file is empty".to_owned(),
            None => {
                let example = r#"{"process": 0, "type": "invoke", "f": "read", "key": "x"}"#;
                let why = format!("no known format: name one with --format ({})", format_names());
                format!("{why}, or write lines such as {example}")
            }
        };
        Err(source.error((1, why)))
    }
}

/// The signs in the first events of a file that show which checks fit it.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Outline {
    /// The file has neither calls nor intervals; see
    /// [`History::has_real_time`](crate::History::has_real_time).
    pub lacks_real_time: bool,
    /// It is of Maelstrom's broadcast: a set for [`eventual`](crate::eventual).
    pub is_broadcast: bool,
    /// It is for [`read_logs`].
    pub is_kafka: bool,
}

/// Looks at the first events of a file. Errors are reported only when it is read.
#[must_use]
pub fn outline(source: &Source<'_>, options: &Options) -> Outline {
    let mut outline = Outline::default();
    match options.start(source) {
        Ok((Format::Hist | Format::Rows, _)) | Err(_) => {}
        Ok((Format::Awdit | Format::Plume, _)) => outline.lacks_real_time = true,
        Ok((format, mut events)) => {
            let _ = events.read(format, source.beginning().0, true, &mut 1, &mut |event| {
                outline.lacks_real_time = event.is_untimed;
                outline.is_broadcast = event.f == "broadcast";
                outline.is_kafka = logs::is_log_event(event);
                let says_nothing = event.f == "crash" || event.f == "read";
                if says_nothing { Ok(()) } else { Err(String::new()) }
            });
        }
    }
    outline
}

/// Reads a whole history into memory.
///
/// # Errors
/// The source cannot be read, or a line is invalid or ambiguous.
pub fn read(source: Source<'_>, options: &Options) -> Result<RecordedHistory, Error> {
    let mut reader = HistoryReader::new(source, options)?;
    while !reader.is_done() {
        reader.read_piece()?;
    }
    reader.finish()
}

/// A line, and what is wrong in it.
type Problem = (usize, String);

/// Reads a file piece by piece, and adds its events to a [`HistoryBuilder`].
pub struct HistoryReader<'a> {
    source: Source<'a>,
    format: Format,
    /// The operations that were read. Take some of them after each piece to save memory.
    pub builder: HistoryBuilder,
    init: Option<Value>,
    events: EventReader,
    objects: ObjectEvents,
    rows: IntervalRows,
}

impl<'a> HistoryReader<'a> {
    /// Starts reading.
    ///
    /// # Errors
    /// The format cannot be detected.
    pub fn new(source: Source<'a>, options: &Options) -> Result<HistoryReader<'a>, Error> {
        let (format, events) = options.start(&source)?;
        let mut builder = HistoryBuilder::default();
        builder.kind = options.kind;
        builder.init = (format == Format::PorcupineKv).then(|| Value::Text("".into()));
        let mut rows = IntervalRows::default();
        rows.set_memory(options.memory.unwrap_or(u64::MAX) / 4);
        let (init, objects) = (options.init.clone(), ObjectEvents::new(options.init.as_ref()));
        Ok(HistoryReader { source, format, builder, init, events, objects, rows })
    }

    /// Whether the last piece was read.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.source.is_done()
    }

    /// Reads the next piece, and returns its number of bytes.
    ///
    /// # Errors
    /// As for [`read`].
    pub fn read_piece(&mut self) -> Result<usize, Error> {
        let HistoryReader { source, format, builder, events, objects, rows, .. } = self;
        source.read_piece(&mut |text, last, line| {
            if !matches!(format, Format::Hist | Format::Rows) {
                let taken = events
                    .read(*format, text, last, line, &mut |event| objects.add(builder, event))?;
                return if last { objects.finish().map(|()| taken) } else { Ok(taken) };
            }
            let lines = complete_lines(text, last);
            if *format == Format::Hist {
                line_formats::read_hist(builder, lines, line)?;
            } else {
                rows.read(builder, lines, line)?;
                if last {
                    rows.finish(builder)?;
                }
            }
            Ok(lines.len())
        })
    }

    /// Number of operations read so far.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.builder.operations() + self.rows.len()
    }

    /// The approximate memory, in bytes, of everything that was read.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.builder.bytes + self.names().bytes() + self.rows.bytes()
    }

    /// The keys read so far.
    #[must_use]
    pub const fn names(&self) -> &KeyNames {
        &self.objects.keys.names
    }

    /// The initial value of each register or counter: from the options, or else from the file, or
    /// else nil.
    #[must_use]
    pub fn initial_value(&self) -> Value {
        self.init.clone().or_else(|| self.builder.init.clone()).unwrap_or(Value::Nil)
    }

    /// Sentences about what was skipped or reinterpreted so far.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        self.events.notes().into_iter().chain(self.objects.note()).collect()
    }

    /// Completes the history.
    ///
    /// # Errors
    /// The timestamps contradict the order of the lines, and give no order themselves.
    pub fn finish(mut self) -> Result<RecordedHistory, Error> {
        let mut notes = self.notes();
        notes.extend(self.builder.sort_by_time().map_err(|problem| self.source.error(problem))?);
        Ok(RecordedHistory {
            names: self.objects.keys.names,
            notes,
            ..self.builder.finish(self.init)
        })
    }
}

/// The text without a last line that the next piece continues.
fn complete_lines(text: &str, last: bool) -> &str {
    if last { text } else { &text[..text.rfind('\n').map_or(0, |end| end + 1)] }
}

/// Parses an initial value: `nil`, a number, a quoted text, or `x=0,y=0` if all are equal.
///
/// # Errors
/// The text has different values.
pub fn parse_initial_value(text: &str) -> Result<Value, String> {
    let mut values = text.split(',').map(|part| part.rsplit('=').next().unwrap_or(part).trim());
    let first = values.next().unwrap_or_default();
    if values.any(|other| other != first) {
        return Err(format!(
            "`{text}` has several initial values: only one for all keys is supported"
        ));
    }
    let first = syntax::plain_decimal(first).unwrap_or_else(|| first.to_owned());
    let word = first.split('(').next().unwrap_or_default().to_ascii_lowercase();
    Ok(match first.parse() {
        Ok(number) => Value::Number(number),
        Err(_) if matches!(&*word, "nil" | "null" | "empty") => Value::Nil,
        Err(_) => Value::Text(first.trim_matches('"').into()),
    })
}

/// Shortens and escapes text of a file for messages.
fn excerpt(text: &str) -> String {
    const LENGTH: usize = 60;
    let mut excerpt: String = text.chars().take(LENGTH).flat_map(char::escape_debug).collect();
    if text.chars().nth(LENGTH).is_some() {
        excerpt += "...";
    }
    excerpt
}
