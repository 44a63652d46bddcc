//! Decodes the protocol of MySQL and MariaDB. The first packet of a response has its status. Rows, the parameters of
//! prepared statements and the packets of a login are skipped.

use super::message::{Decoder, LongMessages, Messages, Obstacle, Part, Side};
use super::message::{masked_if, text_or_size};
use super::postgres::{statement_kinds, without_literals};
use super::request::{Form, MySqlRequest, Statement};
use bytes::{Buf, Bytes};
use schism_core::secrets::mentions_secret;
use schism_recording::traffic::{LOGIN, PREPARE};
use std::collections::{BTreeMap, VecDeque};

pub(super) const HEADER_SIZE: usize = 4;
/// A packet with a payload of this size is continued by the next one.
const PAYLOAD_MAX: usize = 0xff_ffff;
/// Maximum numbers of prepared statements that are remembered, and of commands without a response.
const STATEMENTS_MAX: usize = 256;
const PIPELINED_MAX: usize = 4_096;

// The first bytes of commands.
pub(super) const QUIT: u8 = 0x01;
pub(super) const QUERY: u8 = 0x03;
const PING: u8 = 0x0e;
const CHANGE_USER: u8 = 0x11;
const STATEMENT_PREPARE: u8 = 0x16;
const STATEMENT_EXECUTE: u8 = 0x17;
const STATEMENT_LONG_DATA: u8 = 0x18;
const STATEMENT_CLOSE: u8 = 0x19;
// The first bytes of responses.
const OK: u8 = 0x00;
pub(super) const ERROR: u8 = 0xff;
// The capabilities of a session.
const COMPRESSION: u32 = 1 << 5 | 1 << 26;
const ENCRYPTION: u32 = 1 << 11;
const QUERY_ATTRIBUTES: u32 = 1 << 27;

/// These errors blame the server: its disk, its memory, its connections, a shutdown, or `read_only`.
const SERVER_ERRORS: [u16; 8] = [1021, 1030, 1037, 1040, 1047, 1053, 1290, 1927];

#[derive(Default)]
pub(super) struct MySql {
    /// Those of the server, and after the client's first packet those of both.
    capabilities: Option<u32>,
    has_login: bool,
    long_messages: LongMessages,
    /// The commands without a response.
    pending: VecDeque<Command>,
    /// The texts of the prepared statements by their ids.
    statements: BTreeMap<u32, String>,
}

enum Command {
    Login,
    /// Holds the statement.
    Prepare(String),
    Other,
}

/// The size of the payload of a packet, and its sequence number.
pub(super) fn read_header(bytes: &[u8]) -> Option<(usize, u8)> {
    let mut header = bytes.get(..HEADER_SIZE)?;
    Some((header.get_uint_le(3) as usize, header.get_u8()))
}

/// The capabilities in the first packet of a server.
fn read_greeting(payload: &[u8]) -> Option<u32> {
    // The version is followed by the id of the connection, a part of the salt and a filler.
    let fields = payload.get(payload.iter().position(|byte| *byte == 0)? + 14..)?;
    let [low, next, _, _, _, high, highest, ..] = *fields else { return None };
    Some(u32::from_le_bytes([low, next, high, highest]))
}

impl MySql {
    fn has(&self, capability: u32) -> bool {
        self.capabilities.is_some_and(|all| all & capability != 0)
    }

    fn read_login(&mut self, mut payload: &[u8], out: &mut Messages) -> Result<(), Obstacle> {
        let own = payload.try_get_u32_le().or(Err(Obstacle::Malformed))?;
        self.capabilities = self.capabilities.map(|offered| offered & own);
        if self.has(ENCRYPTION) {
            return Err(Obstacle::Encrypted);
        } else if self.has(COMPRESSION) {
            return Err(Obstacle::Unknown);
        }
        self.has_login = true;
        self.add_command(Command::Login, LOGIN, LOGIN, out);
        Ok(())
    }

    fn add_command(&mut self, command: Command, kind: &str, sql: &str, out: &mut Messages) {
        self.pending.push_back(command);
        let is_secret = out.keeps_content && mentions_secret(sql);
        out.add(Side::Client, Part::Request { kind: kind.to_owned() }, || {
            // MySQL also has literals in double quotes.
            let text =
                if is_secret { without_literals(&sql.replace('"', "'")) } else { sql.to_owned() };
            [text, sql.to_owned()]
        });
        if is_secret {
            out.expect_secret();
        }
    }

    /// `size` is that of the whole payload.
    fn read_command(&mut self, (code, mut body): (u8, &[u8]), size: usize, out: &mut Messages) {
        let has_attributes = self.has(QUERY_ATTRIBUTES);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let sql = match code {
            QUIT | STATEMENT_LONG_DATA => return,
            STATEMENT_CLOSE => {
                return drop(self.statements.remove(&body.try_get_u32_le().unwrap_or(0)));
            }
            CHANGE_USER => return self.add_command(Command::Login, LOGIN, LOGIN, out),
            PING => return self.add_command(Command::Other, "PING", "PING", out),
            STATEMENT_PREPARE => {
                return self.add_command(Command::Prepare(text(body)), PREPARE, PREPARE, out);
            }
            QUERY if has_attributes => body.strip_prefix(&[0, 1]).map(text),
            QUERY => Some(text(body)),
            STATEMENT_EXECUTE => {
                body.try_get_u32_le().ok().and_then(|id| self.statements.get(&id).cloned())
            }
            _ => None,
        };
        let Some(sql) = sql else {
            return self.add_command(Command::Other, "COMMAND", "COMMAND", out);
        };
        let kinds = statement_kinds(&sql.replace('`', ""));
        let kind = kinds.last().map_or("*", String::as_str);
        self.add_command(Command::Other, kind, &sql, out);
        if size < PAYLOAD_MAX {
            let statement =
                if kinds.len() == 1 { Statement::of(kind, &sql) } else { Statement::Other };
            let request = MySqlRequest { statement, is_prepared: code != QUERY, has_attributes };
            let range = out.position..out.position + (HEADER_SIZE + size) as u64;
            out.add_request(out.last[0], range, Form::MySql(request));
        }
    }

    fn read_response(&mut self, (code, mut body): (u8, &[u8]), sequence: u8, out: &mut Messages) {
        let is_first = |command: &mut Command| match command {
            Command::Login => matches!(code, OK | ERROR),
            Command::Prepare(_) | Command::Other => sequence == 1 || code == ERROR,
        };
        let Some(command) = self.pending.pop_front_if(is_first) else { return };
        if let (Command::Prepare(sql), OK) = (command, code) {
            self.statements.insert(body.try_get_u32_le().unwrap_or(0), sql);
            if self.statements.len() > STATEMENTS_MAX {
                self.statements.pop_first();
            }
        }
        let error = body.try_get_u16_le().ok().filter(|_| code == ERROR);
        let status = error.map_or("ok".to_owned(), |number| format!("error {number}"));
        let is_server_error = error.is_some_and(|number| SERVER_ERRORS.contains(&number));
        let is_secret = out.is_response_secret();
        out.add(Side::Server, Part::Response { status: status.clone(), is_server_error }, || {
            // A marker and the SQLSTATE precede the message.
            let message = error.and(body.get(6..)).map(text_or_size).unwrap_or_default();
            [format!("{status} {}", masked_if(is_secret, &message)), message]
        });
    }
}

impl Decoder for MySql {
    fn name(&self) -> &'static str {
        "MySQL"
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
        }
        let Some((size, sequence)) = read_header(input) else { return Ok(()) };
        let Some(payload) = self.long_messages.begin(side, &input[HEADER_SIZE..], size) else {
            return Ok(());
        };
        match (side, payload.split_first()) {
            (Side::Server, _) if self.capabilities.is_none() => {
                self.capabilities = Some(read_greeting(payload).ok_or(Obstacle::Malformed)?);
            }
            (Side::Client, _) if !self.has_login => self.read_login(payload, out)?,
            (Side::Client, Some((code, body))) if sequence == 0 => {
                self.read_command((*code, body), size, out);
            }
            (Side::Server, Some((code, body))) => self.read_response((*code, body), sequence, out),
            _ => {}
        }
        input.advance(HEADER_SIZE + payload.len());
        if self.pending.len() > PIPELINED_MAX { Err(Obstacle::TooLarge) } else { Ok(()) }
    }
}
