//! Describes the parameters and the rows of PostgreSQL's statements. A binary value does not show its type, so it is
//! decoded only if a `Parse`, a `ParameterDescription` or a `RowDescription` has named the type.

use super::super::message::text_or_size;
use super::{STATEMENTS_MAX, take_string};
use bytes::Buf;
use std::collections::VecDeque;
use tokio_postgres::types::Type;

/// Of a longer binary value of an unknown type, only the length is shown.
const HEX_BYTES_MAX: usize = 16;
/// Maximum number of the messages of a client that wait for a response.
const PENDING_MAX: usize = 4_096;
/// The format code of text.
const TEXT: u16 = 0;

/// The types of the values of one connection.
#[derive(Default)]
pub(super) struct ValueTypes {
    /// The latest first.
    statements: VecDeque<Statement>,
    /// Number of `Parse` messages so far.
    parsed: u64,
    /// The names of the portals with their results, the latest first.
    portals: VecDeque<(String, ResultSource)>,
    pending: VecDeque<Pending>,
    /// Whether `pending` has overflowed, so that responses can no longer be paired with it.
    is_out_of_step: bool,
}

struct Statement {
    name: String,
    /// Distinguishes the statements that have had the same name.
    number: u64,
    /// The OIDs of the types; 0 if one is unknown.
    parameters: Vec<u32>,
    columns: Vec<u32>,
}

/// The number of the statement that a portal executes, and the format codes of its columns.
#[derive(Clone, Default)]
struct ResultSource {
    statement: Option<u64>,
    formats: Vec<u16>,
}

/// A message of the client to which the server has not responded yet.
enum Pending {
    /// Holds the number of the statement.
    Describe(Option<u64>),
    Execute(ResultSource),
    EndOfRequest,
}

/// Reads a count and that number of items, as far as they are there.
fn take_list<T>(body: &mut &[u8], mut take: impl FnMut(&mut &[u8]) -> Option<T>) -> Vec<T> {
    (0..body.try_get_u16().unwrap_or(0)).map_while(|_| take(body)).collect()
}

fn take_formats(body: &mut &[u8]) -> Vec<u16> {
    take_list(body, |body| body.try_get_u16().ok())
}

fn take_types(body: &mut &[u8]) -> Vec<u32> {
    take_list(body, |body| body.try_get_u32().ok())
}

/// Reads a field of a `RowDescription`: name, table (4 bytes), column (2), type, size (2), modifier (4), format (2).
fn take_column_type(body: &mut &[u8]) -> Option<u32> {
    take_string(body);
    let mut oid = body.split_off(..18)?.get(6..)?;
    oid.try_get_u32().ok()
}

fn describe_binary(mut value: &[u8], oid: u32) -> String {
    let is = |types: &[Type]| types.iter().any(|it| it.oid() == oid);
    match value.len() {
        _ if is(&[
            Type::TEXT,
            Type::VARCHAR,
            Type::BPCHAR,
            Type::NAME,
            Type::JSON,
            Type::BYTEA,
        ]) =>
        {
            text_or_size(value)
        }
        // The first byte is the version of the format.
        1.. if is(&[Type::JSONB]) => text_or_size(&value[1..]),
        1 if is(&[Type::BOOL]) => (value[0] != 0).to_string(),
        2 if is(&[Type::INT2]) => value.get_i16().to_string(),
        4 if is(&[Type::INT4]) => value.get_i32().to_string(),
        4 if is(&[Type::OID]) => value.get_u32().to_string(),
        4 if is(&[Type::FLOAT4]) => value.get_f32().to_string(),
        8 if is(&[Type::INT8]) => value.get_i64().to_string(),
        8 if is(&[Type::FLOAT8]) => value.get_f64().to_string(),
        16 if is(&[Type::UUID]) => {
            [4, 2, 2, 2, 6].map(|size| format!("{:01$x}", value.get_uint(size), 2 * size)).join("-")
        }
        // Without the spaces, a small number would look like a long id.
        1..=HEX_BYTES_MAX => {
            format!("<{}>", Vec::from_iter(value.iter().map(|it| format!("{it:02x}"))).join(" "))
        }
        size => format!("({size} bytes)"),
    }
}

/// Reads the counted values of a `Bind` or a `DataRow`, as far as they are there.
fn take_values(body: &mut &[u8], formats: &[u16], types: &[u32]) -> String {
    let values = (0..usize::from(body.try_get_u16().unwrap_or(0))).map_while(|index| {
        let Ok(size) = usize::try_from(body.try_get_i32().ok()?) else {
            return Some("NULL".to_owned());
        };
        let value = body.split_off(..size.min(body.len()))?;
        // A single format code applies to all values, and none means text.
        Some(match formats.get(index).or(formats.first()) {
            None | Some(&TEXT) => text_or_size(value),
            Some(_) => describe_binary(value, types.get(index).copied().unwrap_or(0)),
        })
    });
    Vec::from_iter(values).join(", ")
}

impl ValueTypes {
    fn statement(&self, name: &str) -> Option<&Statement> {
        self.statements.iter().find(|statement| statement.name == name)
    }

    fn portal(&self, name: &str) -> ResultSource {
        let portal = self.portals.iter().find(|(other, _)| other == name);
        portal.map(|(_, source)| source.clone()).unwrap_or_default()
    }

    fn add_pending(&mut self, message: Pending) {
        self.is_out_of_step |= self.pending.len() >= PENDING_MAX;
        if self.is_out_of_step {
            self.pending.clear();
        } else {
            self.pending.push_back(message);
        }
    }

    /// Notes that the server will send a `ReadyForQuery`.
    pub(super) fn end_request(&mut self) {
        self.add_pending(Pending::EndOfRequest);
    }

    /// Returns the description of the parameters if the message is a `Bind`, and otherwise an empty text.
    pub(super) fn read_frontend(&mut self, tag: u8, mut body: &[u8]) -> String {
        match (tag, body) {
            (b'P', _) => {
                let (name, _sql) = (take_string(&mut body), take_string(&mut body));
                self.parsed += 1;
                self.statements.retain(|statement| statement.name != name);
                let (number, parameters) = (self.parsed, take_types(&mut body));
                let columns = Vec::new();
                self.statements.push_front(Statement { name, number, parameters, columns });
                self.statements.truncate(STATEMENTS_MAX);
            }
            (b'B', _) => return self.read_bind(body),
            (b'D', [kind, rest @ ..]) => {
                let name = take_string(&mut { rest });
                self.add_pending(Pending::Describe(match kind {
                    b'S' => self.statement(&name).map(|statement| statement.number),
                    _ => self.portal(&name).statement,
                }));
            }
            (b'E', _) => self.add_pending(Pending::Execute(self.portal(&take_string(&mut body)))),
            _ => {}
        }
        String::new()
    }

    fn read_bind(&mut self, mut body: &[u8]) -> String {
        let (portal, name) = (take_string(&mut body), take_string(&mut body));
        let (statement, formats) = (self.statement(&name), take_formats(&mut body));
        let types = statement.map(|it| it.parameters.as_slice()).unwrap_or_default();
        let values = take_values(&mut body, &formats, types);
        let statement = statement.map(|it| it.number);
        self.portals.retain(|(other, _)| *other != portal);
        let source = ResultSource { statement, formats: take_formats(&mut body) };
        self.portals.push_front((portal, source));
        self.portals.truncate(STATEMENTS_MAX);
        values
    }

    pub(super) fn read_backend(&mut self, tag: u8, mut body: &[u8]) {
        match (tag, self.pending.front()) {
            (b't' | b'T' | b'n', Some(&Pending::Describe(number))) => {
                match self.statements.iter_mut().find(|it| Some(it.number) == number) {
                    Some(statement) if tag == b't' => statement.parameters = take_types(&mut body),
                    Some(statement) => statement.columns = take_list(&mut body, take_column_type),
                    None => {}
                }
                // The description of the parameters precedes that of the columns.
                if tag != b't' {
                    self.pending.pop_front();
                }
            }
            (b'C' | b'I' | b's', Some(Pending::Execute(_))) => {
                self.pending.pop_front();
            }
            // After an error, the server skips the rest of the request.
            (b'Z', _) => {
                let end = self.pending.iter().position(|it| matches!(it, Pending::EndOfRequest));
                self.pending.drain(..end.map_or(0, |end| end + 1));
            }
            _ => {}
        }
    }

    /// Describes the values of a `DataRow`.
    pub(super) fn describe_row(&self, mut body: &[u8]) -> String {
        // A simple query returns text.
        let Some(Pending::Execute(source)) = self.pending.front() else {
            return take_values(&mut body, &[], &[]);
        };
        let statement = self.statements.iter().find(|it| Some(it.number) == source.statement);
        let types = statement.map(|it| it.columns.as_slice()).unwrap_or_default();
        take_values(&mut body, &source.formats, types)
    }
}
