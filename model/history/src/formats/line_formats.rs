//! Formats with one call or operation per line, as words and numbers: `hist` and `interval-rows`.
//! These files are large, so a fast path handles normal lines, and only others are parsed again for
//! an error message.

use super::history_builder::HistoryBuilder;
use super::{Problem, excerpt, parse_initial_value};
use crate::history::Outcome;
use crate::spec::object::{Op, Ret, Value};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Reads lines of the form `I process id f key a b` and `R process id value`.
pub(super) fn read_hist(
    builder: &mut HistoryBuilder,
    text: &str,
    next_line: &mut usize,
) -> Result<(), Problem> {
    let mut at = 0;
    while at < text.len() {
        let line = *next_line;
        *next_line += 1;
        builder.line = line;
        let mut words = Words { bytes: text.as_bytes(), at };
        if let Some(result) = read_usual_line(builder, line, &mut words) {
            result.map_err(|why| (line, why))?;
            at = words.at + 1;
            continue;
        }
        let end = text[at..].find('\n').map_or(text.len(), |end| at + end);
        unread_usual_line(builder, line, &text[at..end]).map_err(|why| (line, why))?;
        at = end + 1;
    }
    Ok(())
}

/// The remaining words of a line.
struct Words<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Words<'_> {
    /// Reads a word that consists of a single byte.
    #[inline]
    fn letter(&mut self) -> Option<u8> {
        let letter = *self.bytes.get(self.at)?;
        let blank = *self.bytes.get(self.at + 1)? == b' ';
        self.at += 2;
        blank.then_some(letter)
    }

    /// Reads a number of at most 18 digits, and the blank after it unless it is the last word.
    #[inline]
    fn number(&mut self, last: bool) -> Option<i64> {
        let minus = self.bytes.get(self.at) == Some(&b'-');
        let from = self.at + usize::from(minus);
        let mut number = 0_i64;
        let mut at = from;
        while let Some(digit) = self.bytes.get(at).map(|byte| byte.wrapping_sub(b'0')) {
            if digit > 9 {
                break;
            }
            number = number.wrapping_mul(10).wrapping_add(i64::from(digit));
            at += 1;
        }
        let ends = match self.bytes.get(at) {
            Some(b'\n') | None => last,
            Some(b' ') => !last,
            Some(_) => false,
        };
        if !ends || !(1..=18).contains(&(at - from)) {
            return None;
        }
        self.at = at + usize::from(!last);
        Some(if minus { -number } else { number })
    }
}

/// The fast path for normal lines; `None` for any other line.
#[inline]
fn read_usual_line(
    builder: &mut HistoryBuilder,
    line: usize,
    words: &mut Words<'_>,
) -> Option<Result<(), String>> {
    match words.letter()? {
        b'I' => {
            let (process, id) = (words.number(false)?, words.number(false)?);
            let f = words.letter()?;
            let key = words.number(false)?;
            let (a, b) = (words.number(false)?, words.number(true)?);
            let key = u64::try_from(key).ok()?;
            Some(builder.invoke(process, id, line, hist_op(f, process, key, a, b)?))
        }
        b'R' => {
            let _ = words.number(false)?;
            let (id, answer) = (words.number(false)?, words.number(true)?);
            Some(complete(builder, id, answer))
        }
        _ => None,
    }
}

const EXPECTED: &str = "expected `I process id f key a b` or `R process id value`";

fn unread_usual_line(
    builder: &mut HistoryBuilder,
    line: usize,
    content: &str,
) -> Result<(), String> {
    let mut words = content.split_ascii_whitespace();
    match words.next() {
        None => Ok(()),
        Some("I" | "i") => read_call(builder, line, words),
        Some("R" | "r") => read_answer(builder, words),
        Some(word) if word.starts_with('#') => read_header(builder, content),
        Some(_) => Err(EXPECTED.to_owned()),
    }
}

fn read_header(builder: &mut HistoryBuilder, content: &str) -> Result<(), String> {
    let init = content.split_ascii_whitespace().find_map(|word| word.strip_prefix("init="));
    if let Some(init) = init {
        builder.init = Some(parse_initial_value(init)?);
    }
    Ok(())
}

fn read_call<'a>(
    builder: &mut HistoryBuilder,
    line: usize,
    mut words: impl Iterator<Item = &'a str>,
) -> Result<(), String> {
    let mut next = || words.next().ok_or(EXPECTED);
    let (process, id, f, k, a, b) = (next()?, next()?, next()?, next()?, next()?, next()?);
    if words.next().is_some() {
        return Err(EXPECTED.to_owned());
    }
    let key = k.parse().map_err(|_| format!("expected a key, not `{}`", excerpt(k)))?;
    let (process, a, b) = (number(process)?, number(a)?, number(b)?);
    let op = match *f.as_bytes() {
        [f] => hist_op(f.to_ascii_lowercase(), process, key, a, b),
        _ => None,
    };
    let op = op.ok_or_else(|| format!("unknown operation `{}`", excerpt(f)))?;
    builder.invoke(process, number(id)?, line, op)
}

#[inline]
fn hist_op(f: u8, process: i64, key: u64, a: i64, b: i64) -> Option<Op> {
    Some(match f {
        b'w' => Op::Write(key, Value::Number(a)),
        b'r' => Op::Read(key),
        b'c' => Op::Cas(key, Value::Number(a), Value::Number(b)),
        b'a' => Op::Acquire(process.cast_unsigned(), None),
        b'l' => Op::Release(process.cast_unsigned()),
        _ => return None,
    })
}

fn read_answer<'a>(
    builder: &mut HistoryBuilder,
    mut words: impl Iterator<Item = &'a str>,
) -> Result<(), String> {
    let mut next = || words.next().ok_or(EXPECTED);
    let (_, id, answer) = (next()?, next()?, next()?);
    if words.next().is_some() {
        return Err(EXPECTED.to_owned());
    }
    complete(builder, number(id)?, number(answer)?)
}

#[inline]
fn complete(builder: &mut HistoryBuilder, id: i64, answer: i64) -> Result<(), String> {
    let ret = match builder.open_operation(id)? {
        Op::Read(_) => Ret::Value(Value::Number(answer)),
        Op::Cas(..) => Ret::Flag(answer == 1),
        Op::Acquire(..) | Op::Release(_) => Ret::Flag(true),
        _ => Ret::Done,
    };
    builder.complete(id, Outcome::Ok(ret))
}

/// A row, or a running operation. Ordered by time, then by line.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Row {
    /// The start time; for a running operation, the end time.
    at: i64,
    line: u32,
    method: Method,
    value: i64,
    /// The end time; for a running operation, the number of its client.
    other: i64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Method {
    Enqueue,
    Dequeue,
    Push,
    Pop,
    Offer,
    Poll,
    Write,
    Read,
    Insert,
    Remove,
    Contains,
    Lacks,
    Acquire,
    Release,
}

/// Sorts rows by their start times, and turns them into calls and answers.
pub(super) struct IntervalRows {
    rows: Vec<Row>,
    /// Whether the kept rows are sorted by start time.
    sorted: bool,
    /// Maximum number of rows to keep.
    limit: usize,
    /// Running operations, the earliest end first.
    running: BinaryHeap<Reverse<Row>>,
    /// Clients without a running operation.
    idle: Vec<i64>,
    /// Start time of the last row that was passed on.
    last_start: i64,
}

/// Minimum number of rows to keep for sorting.
const MIN_ROWS: usize = 1 << 16;

impl Default for IntervalRows {
    fn default() -> IntervalRows {
        let (rows, running, idle) = Default::default();
        IntervalRows { rows, sorted: true, limit: MIN_ROWS, running, idle, last_start: i64::MIN }
    }
}

impl IntervalRows {
    /// Sets the memory for rows that are kept, in bytes.
    pub(super) fn set_memory(&mut self, bytes: u64) {
        let limit = usize::try_from(bytes).unwrap_or(usize::MAX) / size_of::<Row>();
        self.limit = limit.max(MIN_ROWS);
    }

    /// Number of rows that were not passed on yet.
    pub(super) const fn len(&self) -> u64 {
        self.rows.len() as u64
    }

    /// The number of bytes that they take.
    pub(super) const fn bytes(&self) -> u64 {
        (self.rows.len() * size_of::<Row>()) as u64
    }

    pub(super) fn read(
        &mut self,
        builder: &mut HistoryBuilder,
        text: &str,
        next_line: &mut usize,
    ) -> Result<(), Problem> {
        let bytes = text.as_bytes();
        let mut at = 0;
        while at < bytes.len() {
            let line = *next_line;
            *next_line += 1;
            let (row, end) = match parse_usual_row(bytes, at) {
                Some((row, end)) => (Some(row), end),
                None => {
                    let end = text[at..].find('\n').map_or(text.len(), |end| at + end);
                    (parse_row(&text[at..end]).map_err(|why| (line, why))?, end + 1)
                }
            };
            at = end;
            let Some((method, value, start, end)) = row else { continue };
            if end < start {
                return Err((line, format!("it ends at {end}, before it starts at {start}")));
            }
            if start < self.last_start {
                return Err((line, self.too_late(start)));
            }
            builder.check_kind(&method.op(value)).map_err(|why| (line, why))?;
            self.sorted &= self.rows.last().is_none_or(|last| last.at <= start);
            let line = u32::try_from(line).unwrap_or(u32::MAX);
            self.rows.push(Row { at: start, line, method, value, other: end });
            if self.rows.len() >= self.limit {
                self.pass_on(builder, self.limit / 2)?;
            }
        }
        Ok(())
    }

    /// Passes on all remaining rows at the end of the file.
    pub(super) fn finish(&mut self, builder: &mut HistoryBuilder) -> Result<(), Problem> {
        self.pass_on(builder, self.rows.len())?;
        self.complete_until(builder, None)
    }

    #[cold]
    fn too_late(&self, start: i64) -> String {
        format!(
            "it starts at {start}, but more than {} rows before it start later, at {} and after: a \
             larger --memory puts more of them in order",
            self.limit / 2,
            self.last_start
        )
    }

    /// Passes on the first of the kept rows.
    fn pass_on(&mut self, builder: &mut HistoryBuilder, count: usize) -> Result<(), Problem> {
        if !self.sorted {
            self.rows.sort_unstable_by_key(|row| (row.at, row.line));
            self.sorted = true;
        }
        let mut kept = std::mem::take(&mut self.rows);
        for row in kept.drain(..count) {
            // At equal times, calls come before answers, since both ends belong to the interval.
            self.complete_until(builder, Some(row.at))?;
            let new = self.running.len() as i64;
            let client = self.idle.pop().unwrap_or(new);
            let line = row.line as usize;
            builder.line = line;
            let invoked = builder.invoke(client, client, line, row.method.op(row.value));
            invoked.map_err(|why| (line, why))?;
            self.running.push(Reverse(Row { at: row.other, other: client, ..row }));
            self.last_start = row.at;
        }
        self.rows = kept;
        Ok(())
    }

    /// Answers the operations that end before this time, or all of them.
    #[inline]
    fn complete_until(
        &mut self,
        builder: &mut HistoryBuilder,
        before: Option<i64>,
    ) -> Result<(), Problem> {
        while let Some(Reverse(row)) = self.running.peek().copied() {
            if before.is_some_and(|before| row.at >= before) {
                break;
            }
            self.running.pop();
            self.idle.push(row.other);
            let line = row.line as usize;
            builder.line = line;
            let completed = builder.complete(row.other, Outcome::Ok(row.method.ret(row.value)));
            completed.map_err(|why| (line, why))?;
        }
        Ok(())
    }
}

type RowText = (Method, i64, i64, i64);

/// The fast path for normal lines, with the start of the next one; `None` for any other line.
#[inline]
fn parse_usual_row(bytes: &[u8], at: usize) -> Option<(RowText, usize)> {
    let length = bytes[at..].iter().position(|byte| !byte.is_ascii_lowercase())?;
    let method = Method::parse(&bytes[at..at + length])?;
    if bytes[at + length] != b' ' {
        return None;
    }
    let mut words = Words { bytes, at: at + length + 1 };
    let (value, start) = (words.number(false)?, words.number(false)?);
    let end = words.number(true)?;
    Some(((method, value, start, end), words.at + 1))
}

/// Parses any other line; `None` if it is empty.
fn parse_row(content: &str) -> Result<Option<RowText>, String> {
    let words: Vec<&str> = content.split_whitespace().collect();
    match *words {
        [] => Ok(None),
        [first, ..] if first.starts_with('#') => Ok(None),
        [method, value, start, end] => {
            let (value, start, end) = (number(value)?, number(start)?, number(end)?);
            let known = Method::parse(method.to_ascii_lowercase().as_bytes());
            let method = known.ok_or_else(|| format!("unknown method `{}`", excerpt(method)))?;
            Ok(Some((method, value, start, end)))
        }

        _ => Err("expected `method value start end`".to_owned()),
    }
}

impl Method {
    #[inline]
    const fn parse(word: &[u8]) -> Option<Method> {
        Some(match word {
            b"enq" => Method::Enqueue,
            b"deq" => Method::Dequeue,
            b"push" => Method::Push,
            b"pop" => Method::Pop,
            b"offer" => Method::Offer,
            b"poll" => Method::Poll,
            b"write" => Method::Write,
            b"read" => Method::Read,
            b"insert" => Method::Insert,
            b"remove" => Method::Remove,
            b"contains" => Method::Contains,
            b"lacks" => Method::Lacks,
            b"acquire" => Method::Acquire,
            b"release" => Method::Release,
            _ => return None,
        })
    }

    #[inline]
    const fn op(self, number: i64) -> Op {
        let value = Value::Number(number);
        match self {
            Method::Enqueue => Op::Enqueue(value),
            Method::Dequeue => Op::Dequeue,
            Method::Push => Op::Push(value),
            Method::Pop => Op::Pop,
            Method::Offer => Op::Offer(value),
            Method::Poll => Op::Poll,
            Method::Write => Op::Write(0, value),
            Method::Read => Op::Read(0),
            Method::Insert => Op::Insert(value),
            Method::Remove => Op::Remove(value),
            Method::Contains | Method::Lacks => Op::Contains(value),
            Method::Acquire => Op::Take(number),
            Method::Release => Op::Give(number),
        }
    }

    #[inline]
    const fn ret(self, number: i64) -> Ret {
        match self {
            Method::Dequeue | Method::Pop | Method::Poll | Method::Read => {
                Ret::Value(Value::Number(number))
            }
            Method::Contains | Method::Acquire => Ret::Flag(true),
            Method::Lacks => Ret::Flag(false),
            Method::Enqueue
            | Method::Push
            | Method::Offer
            | Method::Write
            | Method::Insert
            | Method::Remove
            | Method::Release => Ret::Done,
        }
    }
}

fn number(text: &str) -> Result<i64, String> {
    text.parse().map_err(|_| format!("expected a number, not `{}`", excerpt(text)))
}
