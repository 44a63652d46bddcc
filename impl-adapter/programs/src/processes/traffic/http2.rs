//! Decodes the methods and statuses of HTTP/2 without TLS (RFC 9113), and those of gRPC. Bodies are skipped.

use super::http1::{request_kind, request_line, response_part};
use super::message::{Decoder, Messages, Obstacle, Part, Side};
use super::message::{HeaderTable, new_header_table};
use super::request::Form;
use bytes::{Buf, Bytes};
use std::collections::BTreeSet;

pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub(super) const FRAME_HEADER_SIZE: usize = 9;
/// Maximum size of a block of headers.
const BLOCK_MAX: usize = 64 << 10;
const OPEN_CALLS_MAX: usize = 1_024;

// The types of frames.
const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const PUSH_PROMISE: u8 = 5;
pub(super) const CONTINUATION: u8 = 9;
// Their flags.
pub(super) const END_STREAM: u8 = 0x01;
pub(super) const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;

/// The statuses of gRPC by their codes, each with whether it corresponds to a 5xx of HTTP.
const GRPC_STATUSES: [(&str, bool); 17] = [
    ("OK", false),
    ("CANCELLED", false),
    ("UNKNOWN", true),
    ("INVALID_ARGUMENT", false),
    ("DEADLINE_EXCEEDED", true),
    ("NOT_FOUND", false),
    ("ALREADY_EXISTS", false),
    ("PERMISSION_DENIED", false),
    ("RESOURCE_EXHAUSTED", false),
    ("FAILED_PRECONDITION", false),
    ("ABORTED", false),
    ("OUT_OF_RANGE", false),
    ("UNIMPLEMENTED", true),
    ("INTERNAL", true),
    ("UNAVAILABLE", true),
    ("DATA_LOSS", true),
    ("UNAUTHENTICATED", false),
];

#[derive(Default)]
pub(super) struct Http2 {
    streams: [Stream; 2],
    /// The gRPC calls whose response has had headers, but neither a message nor a status.
    silent_calls: BTreeSet<u64>,
}

struct Stream {
    hpack: HeaderTable,
    block: Vec<u8>,
    /// The number of bytes that are left of a frame without headers.
    skipped: usize,
}

impl Default for Stream {
    fn default() -> Stream {
        Stream { hpack: new_header_table(), block: Vec::new(), skipped: 0 }
    }
}

/// A code that gRPC does not define means `UNKNOWN`.
fn status_of(code: usize) -> (&'static str, bool) {
    *GRPC_STATUSES.get(code).unwrap_or(&GRPC_STATUSES[2])
}

pub(super) fn status_name(code: usize) -> &'static str {
    status_of(code).0
}

/// The part of a frame that belongs to a block of headers.
pub(super) fn fragment(kind: u8, flags: u8, mut payload: &[u8]) -> Option<&[u8]> {
    if kind != CONTINUATION && flags & PADDED != 0 {
        let (padding, rest) = payload.split_first()?;
        payload = &rest[..rest.len().checked_sub(usize::from(*padding))?];
    }
    match kind {
        HEADERS if flags & PRIORITY != 0 => payload.get(5..),
        PUSH_PROMISE => payload.get(4..),
        _ => Some(payload),
    }
}

impl Http2 {
    fn end_block(&mut self, side: Side, id: u64, out: &mut Messages) -> Result<(), Obstacle> {
        const NAMES: [&str; 5] = [":method", ":path", ":status", "content-type", "grpc-status"];
        let stream = &mut self.streams[side as usize];
        let mut values: [String; 5] = Default::default();
        let decoded =
            stream.hpack.decode_with_cb(&std::mem::take(&mut stream.block), |name, value| {
                if let Some(index) = NAMES.iter().position(|wanted| wanted.as_bytes() == &*name) {
                    values[index] = String::from_utf8_lossy(&value).into_owned();
                }
            });
        decoded.or(Err(Obstacle::Malformed))?;
        let [method, path, status, content_type, grpc_status] = values;
        let is_grpc = content_type.starts_with("application/grpc");
        match (side, status.parse::<u16>(), grpc_status.parse::<usize>()) {
            (Side::Client, ..) if !method.is_empty() => {
                let method = if is_grpc { "gRPC" } else { &method };
                let part = Part::Request { kind: request_kind(method, &path) };
                out.add_numbered(id, part, || [request_line(method, &path), path]);
                if is_grpc {
                    out.add_request(id, out.position..out.position, Form::Grpc);
                }
            }
            (Side::Server, _, Ok(code)) => {
                self.silent_calls.remove(&id);
                let (name, is_server_error) = status_of(code);
                let part = Part::Response { status: format!("gRPC {name}"), is_server_error };
                out.add_numbered(id, part, || [name.to_owned(), String::new()]);
            }
            (Side::Server, Ok(200), _) if is_grpc => {
                self.silent_calls.insert(id);
                if self.silent_calls.len() > OPEN_CALLS_MAX {
                    self.silent_calls.pop_first();
                }
            }
            (Side::Server, Ok(code @ 200..), _) => {
                out.add_numbered(id, response_part(code), || [status, String::new()]);
            }
            _ => {}
        }
        Ok(())
    }
}

impl Decoder for Http2 {
    fn name(&self) -> &'static str {
        "HTTP/2"
    }

    fn is_between_replies(&self) -> bool {
        let stream = &self.streams[Side::Server as usize];
        stream.skipped == 0 && stream.block.is_empty()
    }

    fn take_header_table(&mut self) -> HeaderTable {
        std::mem::replace(&mut self.streams[Side::Server as usize].hpack, new_header_table())
    }

    fn decode(
        &mut self,
        side: Side,
        input: &mut Bytes,
        out: &mut Messages,
    ) -> Result<(), Obstacle> {
        let stream = &mut self.streams[side as usize];
        if stream.skipped > 0 {
            stream.skipped -= input.split_to(stream.skipped.min(input.len())).len();
            return Ok(());
        } else if input.starts_with(PREFACE) {
            input.advance(PREFACE.len());
            return Ok(());
        }
        let Some(mut header) = input.get(..FRAME_HEADER_SIZE) else { return Ok(()) };
        let (length, kind, flags) = (header.get_uint(3) as usize, header.get_u8(), header.get_u8());
        let id = u64::from(header.get_u32() & 0x7fff_ffff);
        if !matches!(kind, HEADERS | PUSH_PROMISE | CONTINUATION) {
            // A streaming call may never get a status, although it works.
            if kind == DATA && side == Side::Server && self.silent_calls.remove(&id) {
                out.add_numbered(id, Part::Interim, || ["(a message)".to_owned(), String::new()]);
            }
            stream.skipped = length;
            input.advance(FRAME_HEADER_SIZE);
            return Ok(());
        } else if stream.block.len() + length > BLOCK_MAX {
            return Err(Obstacle::TooLarge);
        }
        let Some(payload) = input[FRAME_HEADER_SIZE..].get(..length) else { return Ok(()) };
        stream.block.extend(fragment(kind, flags, payload).ok_or(Obstacle::Malformed)?);
        if flags & END_HEADERS != 0 {
            self.end_block(side, id, out)?;
        }
        input.advance(FRAME_HEADER_SIZE + length);
        Ok(())
    }
}
