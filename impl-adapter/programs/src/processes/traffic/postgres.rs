//! Decodes version 3 of PostgreSQL's protocol. A request is a simple query, or all that is executed before a `Sync`.
//! Its response ends with `ReadyForQuery`. Messages with passwords are skipped.

mod values;

use super::message::{CONTENT_MAX, Decoder, LongMessages, Messages, Obstacle, Part, Side};
use super::message::{keep_start, masked_if, name_or_wildcard, text_or_size};
use super::request::{Form, Isolation, PostgresRequest, Statement};
use bytes::{Buf, Bytes, BytesMut};
use postgres_protocol::message::backend::{ErrorResponseBody, Message};
use schism_core::secrets::{MASK, mentions_secret};
use schism_recording::traffic::{LOGIN, PREPARE};
use schism_report::explain::format_count;
use std::collections::VecDeque;
use std::ops::Range;
use tokio_postgres::fallible_iterator::FallibleIterator;
use values::ValueTypes;

/// Maximum number of prepared statements that are remembered.
const STATEMENTS_MAX: usize = 256;
/// PostgreSQL allocates no larger message.
const LENGTH_MAX: usize = 1 << 30;
/// The classes of SQLSTATE that blame the server: connection, resources, operator, system, configuration, internal.
const SERVER_CLASSES: [&str; 6] = ["08", "53", "57", "58", "F0", "XX"];

#[derive(Default)]
pub(super) struct Postgres {
    /// Whether the server's next byte accepts or declines encryption.
    negotiates_encryption: bool,
    long_messages: LongMessages,
    /// Their names and texts, the latest first.
    statements: VecDeque<(String, String)>,
    /// Whether the last request ended with a `Sync`, and whether the next `Sync` belongs to it, too.
    has_synced: bool,
    skips_sync: bool,
    /// Whether the last response has left a transaction that can only be rolled back.
    is_aborted: bool,
    /// Whether the last response has left a transaction that can go on.
    is_in_transaction: bool,
    /// The levels that the client has named for its session, and for its present transaction.
    isolation: Isolation,
    own_isolation: Option<Isolation>,
    request: Request,
    response: Response,
    /// Only updated if the content of messages is kept.
    types: ValueTypes,
    /// Whether any result had a column with the name of a secret. A prepared statement is described only once.
    has_secret_column: bool,
}

#[derive(Default)]
struct Request {
    /// That of the last statement.
    kind: Option<String>,
    text: Vec<u8>,
    data: Vec<u8>,
    is_secret: bool,
    /// The number of its statements, and the last one.
    statements: usize,
    last: Statement,
    /// The positions of its `Query` or its last `Execute`.
    execution: Option<Range<u64>>,
}

#[derive(Default)]
struct Response {
    tags: Vec<u8>,
    rows: Vec<u8>,
    /// The SQLSTATE.
    error: Option<String>,
    /// Whether the rows came with the name of a secret column, if they were described.
    is_secret: Option<bool>,
}

/// The kinds of the statements in a query.
pub(super) fn statement_kinds(sql: &str) -> Vec<String> {
    let code = Vec::from_iter(sql.split('\'').step_by(2)).concat();
    let code = String::from_iter(code.split("*/").filter_map(|part| part.split("/*").next()));
    code.split(';').filter(|part| !part.trim().is_empty()).map(statement_kind).collect()
}

/// The verb of a statement without literals and its table, as in `INSERT orders`. `*` if it is only a comment.
fn statement_kind(statement: &str) -> String {
    let lines = statement.lines().filter_map(|line| line.split("--").next());
    let mut words =
        lines.flat_map(|line| line.split([' ', '\t', '(', ')', ','])).filter(|it| !it.is_empty());
    let verb = name_or_wildcard(words.next().unwrap_or("*")).to_ascii_uppercase();
    let precedes_table =
        |word: &str| ["from", "into"].iter().any(|it| it.eq_ignore_ascii_case(word));
    match (verb == "UPDATE" || words.any(precedes_table)).then(|| words.next()).flatten() {
        Some(table) => format!("{verb} {}", name_or_wildcard(&table.replace('"', ""))),
        None => verb,
    }
}

pub(super) fn without_literals(sql: &str) -> String {
    let is_dollar_quote = |(at, _): &(usize, &str)| !sql[at + 1..].starts_with(char::is_numeric);
    let unusual = sql.match_indices('$').filter(is_dollar_quote).chain(sql.match_indices('\\'));
    let end = unusual.map(|(at, _)| at).min().unwrap_or(sql.len());
    let parts = sql[..end].split('\'').enumerate().map(|(nth, part)| masked_if(nth % 2 == 1, part));
    Vec::from_iter(parts).join("'") + if end < sql.len() { MASK } else { "" }
}

/// The level of isolation in a statement or a login that sets one, and whether it applies to the whole session.
fn named_isolation(text: &str) -> Option<(Isolation, bool)> {
    text.as_bytes().windows(9).find(|word| word.eq_ignore_ascii_case(b"isolation"))?;
    let text = text.to_ascii_lowercase();
    let levels = [
        ("serializable", Isolation::Serializable),
        ("repeatable", Isolation::RepeatableRead),
        ("committed", Isolation::ReadCommitted),
    ];
    let (_, level) = levels.into_iter().find(|(word, _)| text.contains(word))?;
    Some((
        level,
        text.contains("characteristics") || text.contains("default_transaction_isolation"),
    ))
}

fn take_string(body: &mut &[u8]) -> String {
    let mut parts = body.splitn(2, |byte| *byte == 0);
    let text = String::from_utf8_lossy(parts.next().unwrap_or_default()).into_owned();
    *body = parts.next().unwrap_or_default();
    text
}

impl Request {
    /// `values` describes the parameters of the statement.
    fn add(&mut self, sql: &str, values: &str, out: &Messages) {
        let mut kinds = statement_kinds(sql);
        self.statements += kinds.len();
        let last = kinds.pop().unwrap_or_else(|| "*".to_owned());
        self.last = Statement::of(&last, sql);
        let separator = if self.kind.replace(last).is_some() { "; " } else { "" };
        if !out.keeps_content {
            return;
        }
        let is_secret = mentions_secret(sql);
        self.is_secret |= is_secret;
        let mut text = if is_secret { without_literals(sql) } else { sql.to_owned() };
        if !values.is_empty() {
            text += &format!(" [{}]", masked_if(is_secret, values));
        }
        keep_start(&mut self.text, format!("{separator}{text}").as_bytes());
        keep_start(&mut self.data, format!("{values} {sql} ").as_bytes());
    }
}

impl Postgres {
    fn note_isolation(&mut self, named: Option<(Isolation, bool)>) {
        match named {
            Some((level, true)) => self.isolation = level,
            Some((level, false)) => self.own_isolation = Some(level),
            None => {}
        }
    }

    /// Notes the errors that the present request can get. It ends at `end`.
    fn add_failable(&mut self, is_simple: bool, end: u64, out: &mut Messages) {
        let Some(range) = self.request.execution.take() else { return };
        let is_alone = self.request.statements == 1;
        let is_state_known = out.last[0] == out.last[1];
        let statement = match self.request.last {
            // An error within several statements would leave the effects of the earlier ones.
            _ if is_simple && !is_alone => return,
            _ if self.is_aborted => Statement::Other,
            Statement::Commit if !(is_alone && is_state_known && self.is_in_transaction) => {
                Statement::Other
            }
            last => last,
        };
        let isolation = self.own_isolation.unwrap_or(self.isolation);
        let request = PostgresRequest { is_simple, statement, isolation, end };
        out.add_request(out.last[0] + 1, range, Form::Postgres(request));
    }

    /// `size` is that of the whole message.
    fn read_frontend(&mut self, (tag, size): (u8, usize), mut body: &[u8], out: &mut Messages) {
        let range = out.position..out.position + size as u64;
        if matches!(tag, b'Q' | b'E') {
            self.request.execution = Some(range.clone());
        }
        let values =
            if out.keeps_content { self.types.read_frontend(tag, body) } else { String::new() };
        match tag {
            b'Q' => {
                let sql = take_string(&mut body);
                self.request.add(&sql, "", out);
                self.note_isolation(named_isolation(&sql));
            }
            b'P' => {
                let name = take_string(&mut body);
                self.statements.retain(|(other, _)| *other != name);
                self.statements.push_front((name, take_string(&mut body)));
                self.statements.truncate(STATEMENTS_MAX);
            }
            b'B' => {
                let (_portal, name) = (take_string(&mut body), take_string(&mut body));
                match self.statements.iter().find(|(other, _)| *other == name) {
                    Some((_, sql)) => {
                        self.request.add(sql, &values, out);
                        self.note_isolation(named_isolation(sql));
                    }
                    None => self.request.add(&format!("EXECUTE {name}"), "", out),
                }
            }
            // The server ignores a `Sync` during a `COPY`, so only one of those around it gets a response.
            b'c' | b'f' => self.skips_sync = self.has_synced && self.request.kind.is_none(),
            b'S' if std::mem::take(&mut self.skips_sync) => return,
            b'E' | b'F' if self.request.kind.is_none() => self.request.add("EXECUTE", "", out),
            _ => {}
        }
        if matches!(tag, b'Q' | b'S' | b'F') {
            self.has_synced = tag == b'S';
            if self.request.kind.is_none() {
                self.request.add(PREPARE, "", out);
            }
            self.add_failable(tag == b'Q', range.end, out);
            self.end_request(out);
        }
    }

    fn end_request(&mut self, out: &mut Messages) {
        if out.keeps_content {
            self.types.end_request();
        }
        let Request { kind, text, data, is_secret, .. } = std::mem::take(&mut self.request);
        let describe = || [text, data].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        out.add(Side::Client, Part::Request { kind: kind.unwrap_or_default() }, describe);
        if is_secret {
            out.expect_secret();
        }
    }

    /// `frame` may be cut off.
    fn read_backend(&mut self, frame: &[u8], out: &mut Messages) -> std::io::Result<()> {
        if out.keeps_content {
            self.types.read_backend(frame[0], &frame[5..]);
        }
        let response = &mut self.response;
        match frame[0] {
            b'Z' => {
                let was_aborted =
                    std::mem::replace(&mut self.is_aborted, frame.get(5) == Some(&b'E'));
                self.is_in_transaction = frame.get(5) == Some(&b'T');
                self.end_response(false, out);
                if frame.get(5) == Some(&b'I') && out.last[0] == out.last[1] {
                    self.own_isolation = None;
                }
                out.set_formality(was_aborted);
            }
            b'D' if out.keeps_content && response.rows.len() < CONTENT_MAX => {
                keep_start(
                    &mut response.rows,
                    format!(" ({})", self.types.describe_row(&frame[5..])).as_bytes(),
                );
            }
            b'T' if out.keeps_content => {
                let is_secret = mentions_secret(&String::from_utf8_lossy(&frame[5..]));
                *response.is_secret.get_or_insert(false) |= is_secret;
                self.has_secret_column |= is_secret;
            }
            b'C' | b'E' => match Message::parse(&mut BytesMut::from(frame))? {
                Some(Message::CommandComplete(body)) => {
                    // The tag `SELECT 1` would look like a statement.
                    let tag = match body.tag()?.strip_prefix("SELECT ").map(str::parse) {
                        Some(Ok(rows)) => format_count(rows, "row"),
                        _ => body.tag()?.to_owned(),
                    };
                    keep_start(&mut response.tags, (tag + " ").as_bytes());
                }
                Some(Message::ErrorResponse(body)) => self.read_error(&body, out)?,
                _ => response.error = Some("(too long)".to_owned()),
            },
            _ => {}
        }
        Ok(())
    }

    fn read_error(&mut self, body: &ErrorResponseBody, out: &mut Messages) -> std::io::Result<()> {
        let (mut fields, mut is_fatal) = (body.fields(), false);
        while let Some(field) = fields.next()? {
            match field.type_() {
                b'S' | b'V' => is_fatal |= matches!(field.value_bytes(), b"FATAL" | b"PANIC"),
                b'C' => self.response.error = Some(text_or_size(field.value_bytes())),
                b'M' => self.response.rows = field.value_bytes().to_vec(),
                _ => {}
            }
        }
        if is_fatal {
            self.end_response(true, out);
        }
        Ok(())
    }

    fn end_response(&mut self, is_fatal: bool, out: &mut Messages) {
        let Response { tags, rows, error, is_secret } = std::mem::take(&mut self.response);
        let is_secret = out.is_response_secret()
            || (error.is_none() && is_secret.unwrap_or(self.has_secret_column));
        let blames_server =
            |code: &String| SERVER_CLASSES.iter().any(|class| code.starts_with(class));
        let is_server_error = is_fatal || error.as_ref().is_some_and(blames_server);
        let status = error.as_ref().map_or("ok".to_owned(), |code| format!("error {code}"));
        out.add(Side::Server, Part::Response { status: status.clone(), is_server_error }, || {
            let head =
                if error.is_some() || tags.is_empty() { status } else { text_or_size(&tags) };
            let rows = String::from_utf8_lossy(&rows).into_owned();
            [format!("{head} {}", masked_if(is_secret, &rows)), rows]
        });
    }
}

impl Decoder for Postgres {
    fn name(&self) -> &'static str {
        "PostgreSQL"
    }

    fn is_between_replies(&self) -> bool {
        !self.long_messages.is_skipping(Side::Server)
    }

    fn decode(
        &mut self,
        side: Side,
        input: &mut Bytes,
        out: &mut Messages,
    ) -> Result<(), Obstacle> {
        if self.long_messages.skip(side, input) {
            return Ok(());
        } else if side == Side::Server && std::mem::take(&mut self.negotiates_encryption) {
            return if input.get_u8() == b'N' { Ok(()) } else { Err(Obstacle::Encrypted) };
        }
        // The first messages of a client have no tag, and begin with the highest byte of their length.
        let tag_size = usize::from(side == Side::Server || input[0] != 0);
        let Ok(length) = (&input[tag_size..]).try_get_u32() else { return Ok(()) };
        let size = tag_size + length as usize;
        if !(5..LENGTH_MAX).contains(&size) {
            return Err(Obstacle::Malformed);
        }
        let Some(frame) = self.long_messages.begin(side, input, size) else { return Ok(()) };
        match (side, frame) {
            (Side::Server, _) => self.read_backend(frame, out).or(Err(Obstacle::Malformed))?,
            (_, [0, _, _, _, 0x04, 0xd2, ..]) => self.negotiates_encryption = true,
            (_, [0, ..]) => {
                self.note_isolation(named_isolation(&String::from_utf8_lossy(frame)));
                self.request.add(LOGIN, "", out);
                self.end_request(out);
            }
            _ => self.read_frontend((frame[0], size), &frame[5..], out),
        }
        input.advance(frame.len());
        Ok(())
    }
}
