//! Reads recorded histories of all formats, compressed or not, in pieces. Errors name the line.

use super::edn::EdnParser;
use super::history_builder::HistoryBuilder;
use super::jepsen_events::{self, Dialect, Event, KeyNames, NextEvent};
use super::line_formats::{self, IntervalRows};
use crate::console::ProgressBar;
use flate2::read::MultiGzDecoder;
use schism::spec::object::{ObjectKind, Value};
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// The supported formats.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Format {
    /// `I process id f key a b` and `R process id value`.
    Hist,
    /// Maps with `:process`, `:type`, `:f`, `:value` and optionally `:key`, as written by Jepsen
    /// and Knossos.
    Edn,
    /// The same for a store of texts that are empty at first, as in Porcupine's test data.
    PorcupineKv,
    /// `INFO  jepsen.util - 0 :invoke :read nil`
    JepsenLog,
    /// The same events as JSON objects, one per line.
    JsonLines,
    /// `method value start end`
    Rows,
}

/// A line, and what is wrong in it.
pub(super) type Problem = (usize, String);

/// The names of all formats, for error messages.
pub(super) const FORMATS: &str = "hist, edn, porcupine-kv, json-lines, jepsen-log, interval-rows";

impl Format {
    /// Finds a format by its name, or by its name in a table of verdicts.
    pub(super) fn named(name: &str) -> Option<Format> {
        Some(match name {
            "hist" => Format::Hist,
            "edn" | "knossos-edn" => Format::Edn,
            "porcupine-kv" | "kv-edn-lines" => Format::PorcupineKv,
            "jepsen-log" => Format::JepsenLog,
            "json-lines" => Format::JsonLines,
            "interval-rows" => Format::Rows,
            _ => return None,
        })
    }

    /// Detects the format from the beginning of a file.
    pub(super) fn detect(text: &str) -> Option<Format> {
        let first = text.lines().map(str::trim).find(|line| !line.is_empty())?;
        let words: Vec<&str> = first.split_whitespace().take(5).collect();
        match (first.as_bytes()[0], &words[..]) {
            (b'{', _) if first[1..].trim_start().starts_with('"') => Some(Format::JsonLines),
            // Only Porcupine's data has texts as keys.
            (b'{', _) if first.contains(":key \"") => Some(Format::PorcupineKv),
            (b'{' | b'[' | b'(' | b';', _) => Some(Format::Edn),
            (b'#', _) if first.starts_with("#jepsen") => Some(Format::Edn),
            (_, ["#", name]) if !name.contains('=') => Some(Format::Rows),
            (b'#', _) | (_, ["I" | "R", ..]) => Some(Format::Hist),
            (_, ["INFO", ..]) => Some(Format::JepsenLog),
            (_, [_, _, start, end])
                if start.parse::<i64>().is_ok() && end.parse::<i64>().is_ok() =>
            {
                Some(Format::Rows)
            }
            _ => None,
        }
    }
}

/// Reads a file piece by piece, and adds its events to a [`HistoryBuilder`].
pub(super) struct HistoryReader {
    format: Option<Format>,
    pub builder: HistoryBuilder,
    /// Number of the next line.
    line: usize,
    pub names: KeyNames,
    rows: IntervalRows,
    /// Open brackets around the events of an EDN file: the line of each, and its closing byte.
    brackets: Vec<(usize, u8)>,
}

impl HistoryReader {
    /// Starts reading. Without a format it is detected; `kind` decides what ambiguous words mean.
    pub(super) fn new(format: Option<Format>, kind: Option<ObjectKind>) -> HistoryReader {
        let mut builder = HistoryBuilder::default();
        builder.kind = kind;
        let (names, rows, brackets) = Default::default();
        let mut reader = HistoryReader { format: None, builder, line: 1, names, rows, brackets };
        if let Some(format) = format {
            reader.set_format(format);
        }
        reader
    }

    /// Sets the limit of bytes for events that have to be sorted.
    pub(super) fn with_sort_memory(mut self, bytes: u64) -> HistoryReader {
        self.rows.set_memory(bytes);
        self
    }

    /// Reads as much of the text as possible, and returns the number of bytes. If `last` is set,
    /// that is all of it.
    pub(super) fn read(&mut self, text: &str, last: bool) -> Result<usize, Problem> {
        let format = match self.format {
            Some(format) => format,
            None if !last && text.trim_ascii().is_empty() => return Ok(0),
            None => self.detect_format(text)?,
        };
        let complete = match text.rfind('\n') {
            _ if last => text.len(),
            Some(end) => end + 1,
            None => 0,
        };
        let lines = &text[..complete];
        match format {
            Format::Edn | Format::PorcupineKv => return self.read_edn(text, last),
            Format::Hist => line_formats::read_hist(&mut self.builder, lines, &mut self.line)?,
            Format::JepsenLog => self.read_lines(lines, jepsen_events::add_log_line)?,
            Format::JsonLines => self.read_lines(lines, jepsen_events::add_json_line)?,
            Format::Rows => {
                self.rows.read(&mut self.builder, lines, &mut self.line)?;
                if last {
                    self.rows.finish(&mut self.builder)?;
                }
            }
        }
        Ok(complete)
    }

    /// Number of operations read so far.
    pub(super) fn operations(&self) -> u64 {
        self.builder.operations() + self.rows.len()
    }

    /// The approximate memory, in bytes, of everything that was read.
    pub(super) fn bytes(&self) -> u64 {
        self.builder.bytes + self.names.bytes() + self.rows.bytes()
    }

    fn detect_format(&mut self, text: &str) -> Result<Format, Problem> {
        if text.trim().is_empty() {
            return Err((1, "the file is empty".to_owned()));
        }
        let start: String = text.chars().filter(|c| !c.is_whitespace()).take(3).collect();
        if start == "[{\"" {
            let why = "a JSON array: write one object per line, for example with `jq -c .[]`";
            return Err((1, why.to_owned()));
        }
        let unknown = || {
            let example = r#"{"process": 0, "type": "invoke", "f": "read", "key": "x"}"#;
            let why = format!("no known format: name one with --format ({FORMATS})");
            (1, format!("{why}, or write lines such as {example}"))
        };
        let format = Format::detect(text).ok_or_else(unknown)?;
        self.set_format(format);
        Ok(format)
    }

    fn set_format(&mut self, format: Format) {
        match format {
            Format::JepsenLog => self.builder.init = Some(Value::Nil),
            Format::PorcupineKv => self.builder.init = Some(Value::Text("".into())),
            _ => {}
        }
        self.format = Some(format);
    }

    /// Reads EDN events, with or without brackets around them. The last one may be incomplete.
    fn read_edn(&mut self, text: &str, last: bool) -> Result<usize, Problem> {
        let dialect = match self.format {
            Some(Format::PorcupineKv) => Dialect::Plain,
            _ => Dialect::Knossos,
        };
        let mut parser = EdnParser::new(text, self.line, last);
        loop {
            self.line = parser.line();
            let before = parser.taken();
            match Event::from_edn(&mut parser, &mut self.brackets, &mut self.names) {
                Ok(NextEvent::Event(line, event)) => event
                    .add_to(&mut self.builder, line, &mut self.names, dialect)
                    .map_err(|why| (line, why))?,
                Ok(NextEvent::Skipped) => {}
                Ok(NextEvent::End) => {
                    self.line = parser.line();
                    return Ok(parser.taken());
                }
                Err(_) if parser.is_cut() => return Ok(before),
                Err(problem) => return Err(problem),
            }
        }
    }

    /// Calls a function for each line that is not empty.
    fn read_lines(
        &mut self,
        text: &str,
        add: fn(&mut HistoryBuilder, &mut KeyNames, usize, &str) -> Result<(), String>,
    ) -> Result<(), Problem> {
        for content in text.lines() {
            let line = self.line;
            self.line += 1;
            if !content.trim_ascii().is_empty() {
                add(&mut self.builder, &mut self.names, line, content)
                    .map_err(|why| (line, why))?;
            }
        }
        Ok(())
    }
}

/// Parses an initial value: `nil`, a number, a quoted text, or `x=0,y=0` if all are equal.
pub(super) fn parse_initial_value(text: &str) -> Result<Value, String> {
    let mut values = text.split(',').map(|part| part.rsplit('=').next().unwrap_or(part).trim());
    let first = values.next().unwrap_or_default();
    if values.any(|other| other != first) {
        return Err(format!(
            "`{text}` has several initial values: only one for all keys is supported"
        ));
    }
    Ok(match first.parse() {
        Ok(number) => Value::Number(number),
        Err(_) if first.starts_with("nil") || first == "empty" => Value::Nil,
        Err(_) => Value::Text(first.trim_matches('"').into()),
    })
}

/// Shortens and escapes text of a file for messages.
pub(super) fn excerpt(text: &str) -> String {
    const LENGTH: usize = 60;
    let mut excerpt: String = text.chars().take(LENGTH).flat_map(char::escape_debug).collect();
    if text.chars().nth(LENGTH).is_some() {
        excerpt += "...";
    }
    excerpt
}

/// The first bytes of a gzip file.
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// The first bytes of texts that some editors and shells write: in UTF-8, and in UTF-16.
const BYTE_ORDER_MARK: [u8; 3] = [0xef, 0xbb, 0xbf];
const UTF_16: [[u8; 2]; 2] = [[0xff, 0xfe], [0xfe, 0xff]];

/// Normal size of a piece in bytes.
const PIECE: usize = 1 << 20;

/// Largest size of a piece, and so of a line or event.
const PIECE_MAX: usize = 64 << 20;

/// A file or standard input. Only one piece of it is in memory, which grows only if the reader
/// needs more text to continue.
pub(super) struct Source<'a> {
    input: Box<dyn Read + 'a>,
    compressed: bool,
    /// Length of the text in bytes, if known.
    length: Option<u64>,
    /// Size of the first piece in bytes.
    piece: usize,
    /// Shows the progress.
    bar: Option<&'a ProgressBar>,
    read: u64,
}

impl<'a> Source<'a> {
    pub(super) fn open(path: &Path) -> Result<Source<'static>, String> {
        let name = path.display();
        let failed = |error: std::io::Error| format!("cannot read {name}: {error}");
        let file = File::open(path).map_err(failed)?;
        let metadata = file.metadata().map_err(failed)?;
        if metadata.is_dir() {
            return Err(format!("cannot read {name}: it is a directory; name the files in it"));
        }
        let source = Source::new(file).map_err(failed)?;
        let length = (!source.compressed && metadata.is_file()).then_some(metadata.len());
        Ok(Source { length, ..source })
    }

    pub(super) fn new(mut input: impl Read + 'a) -> std::io::Result<Source<'a>> {
        let mut first = Vec::with_capacity(GZIP.len());
        (&mut input).take(GZIP.len() as u64).read_to_end(&mut first)?;
        let compressed = first == GZIP;
        let input = std::io::Cursor::new(first).chain(input);
        let input: Box<dyn Read + 'a> =
            if compressed { Box::new(MultiGzDecoder::new(input)) } else { Box::new(input) };
        Ok(Source { input, compressed, length: None, piece: PIECE, bar: None, read: 0 })
    }

    /// Length of the text in bytes, if known before reading it.
    pub(super) const fn length(&self) -> Option<u64> {
        self.length
    }

    /// Shows on a bar how many MiB were read.
    pub(super) fn with_bar(self, bar: Option<&'a ProgressBar>) -> Source<'a> {
        Source { bar, ..self }
    }

    /// Sets the size of the pieces in bytes.
    #[cfg(test)]
    pub(super) fn in_pieces_of(self, piece: usize) -> Source<'a> {
        Source { piece, ..self }
    }

    /// Reads the whole text. After each piece, `after_piece` gets the number of bytes that were
    /// read of it and whether it was the last one, and returns whether the rest can be skipped.
    /// Errors have the name of the file and the line.
    pub(super) fn read_into(
        mut self,
        reader: &mut HistoryReader,
        name: &str,
        mut after_piece: impl FnMut(&mut HistoryReader, usize, bool) -> bool,
    ) -> Result<(), String> {
        let mut piece = vec![0; self.piece];
        let (mut filled, mut is_first) = (0, true);
        loop {
            let last = !self.fill(&mut piece, &mut filled).map_err(|why| {
                let gzip = if self.compressed { "it starts like a gzip file, but " } else { "" };
                format!("{name}:{}: {gzip}{why}", reader.line)
            })?;
            if std::mem::take(&mut is_first) {
                if piece[..filled].starts_with(&BYTE_ORDER_MARK) {
                    piece.copy_within(BYTE_ORDER_MARK.len()..filled, 0);
                    filled -= BYTE_ORDER_MARK.len();
                }
                if UTF_16.iter().any(|mark| piece[..filled].starts_with(mark)) {
                    return Err(format!("{name}:1: it is UTF-16 text: save it as UTF-8"));
                }
            }
            if let Some(bar) = self.bar {
                bar.set_count(self.read >> 20);
            }
            let (text, valid) = valid_text(&piece[..filled], last);
            // Report errors in the text before the first invalid byte.
            let taken = reader
                .read(text, last && valid)
                .map_err(|(line, why)| format!("{name}:{line}: {why}"))?;
            let done = after_piece(reader, taken, last && valid);
            if !valid {
                let rest = text[taken..].bytes().filter(|byte| *byte == b'\n').count();
                return Err(format!("{name}:{}: it is not UTF-8 text", reader.line + rest));
            }
            if last || done {
                return Ok(());
            }
            piece.copy_within(taken..filled, 0);
            filled -= taken;
            if taken == 0 && filled == piece.len() {
                if filled >= PIECE_MAX {
                    let limit = PIECE_MAX >> 20;
                    return Err(format!(
                        "{name}:{}: a line or event is longer than {limit} MiB",
                        reader.line
                    ));
                }
                piece.resize((filled * 2).min(PIECE_MAX), 0);
            }
        }
    }

    /// Fills a piece, and returns whether more may follow.
    fn fill(&mut self, piece: &mut [u8], filled: &mut usize) -> Result<bool, std::io::Error> {
        while *filled < piece.len() {
            match self.input.read(&mut piece[*filled..]) {
                Ok(0) => return Ok(false),
                Ok(more) => {
                    *filled += more;
                    self.read += more as u64;
                }
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}

/// The valid text at the start of these bytes, and whether all of them are valid. A character may
/// be cut off at the end of every piece but the last.
fn valid_text(bytes: &[u8], last: bool) -> (&str, bool) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (text, true),
        Err(error) => {
            let text = std::str::from_utf8(&bytes[..error.valid_up_to()]).unwrap_or_default();
            (text, !last && error.error_len().is_none())
        }
    }
}
