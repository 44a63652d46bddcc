//! The messages that the decoder of each protocol produces, and the interface of such a decoder.

use super::request::{Form, Framing, Request};
use super::scripts::Scripts;
use bytes::{Buf, Bytes, BytesMut};
use schism_core::secrets::{MASK, Secrets};
use schism_recording::traffic::Content;
use std::collections::VecDeque;
use std::ops::Range;

/// Maximum number of bytes of a message in which ids are looked for.
pub(super) const CONTENT_MAX: usize = 8 << 10;
/// Maximum number of characters of a message that are kept as text.
const TEXT_MAX: usize = 600;
/// A longer part of a path or a statement is data, and no part of its kind.
const NAME_MAX: usize = 32;
/// Maximum size of the dynamic table of HTTP/2.
const HEADER_TABLE_MAX: usize = 64 << 10;
/// Maximum number of requests on their way that can get an error.
const REQUESTS_MAX: usize = 1_024;

/// An end of a connection. The client has opened it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::processes) enum Side {
    Client,
    Server,
}

impl Side {
    pub(super) const fn other(self) -> Side {
        match self {
            Side::Client => Side::Server,
            Side::Server => Side::Client,
        }
    }
}

/// The reason why the rest of a connection is not decoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Obstacle {
    Unknown,
    Encrypted,
    Malformed,
    TooLarge,
}

impl Obstacle {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Obstacle::Unknown => "unknown protocol",
            Obstacle::Encrypted => "encrypted",
            Obstacle::Malformed => "malformed",
            Obstacle::TooLarge => "too large to decode",
        }
    }
}

/// Decodes the headers of one direction of HTTP/2.
pub(super) type HeaderTable = loona_hpack::Decoder<'static>;

pub(super) fn new_header_table() -> HeaderTable {
    let mut table = HeaderTable::new();
    table.set_max_allowed_table_size(HEADER_TABLE_MAX);
    table
}

/// Decodes both directions of one connection.
pub(super) trait Decoder: Send {
    /// The name of the protocol.
    fn name(&self) -> &'static str;

    /// Removes the next unit of the protocol from `input`, which is not empty. Removes nothing if that is incomplete.
    fn decode(&mut self, side: Side, input: &mut Bytes, out: &mut Messages)
    -> Result<(), Obstacle>;

    /// Whether the last message of a side has announced bytes that have not come yet.
    fn is_within_body(&self, _side: Side) -> bool {
        false
    }

    /// Whether the next byte of the server begins a message.
    fn is_between_replies(&self) -> bool {
        !self.is_within_body(Side::Server)
    }

    /// The framing of the next response.
    fn framing(&self) -> Framing {
        Framing::Delimited
    }

    /// Takes the table with which the server compresses its headers. No later header may refer to it.
    fn take_header_table(&mut self) -> HeaderTable {
        new_header_table()
    }
}

/// Skips all but the first [`CONTENT_MAX`] bytes of each message, in a protocol that announces their sizes.
#[derive(Default)]
pub(super) struct LongMessages {
    /// For each side, the number of bytes that are still to be skipped.
    left: [usize; 2],
}

impl LongMessages {
    /// The start of a message of this size, once `input` has it. The caller removes that start from its input.
    pub(super) fn begin<'a>(
        &mut self,
        side: Side,
        input: &'a [u8],
        size: usize,
    ) -> Option<&'a [u8]> {
        let start = input.get(..size.min(CONTENT_MAX))?;
        self.left[side as usize] = size - start.len();
        Some(start)
    }

    /// Removes the rest of a long message from `input`, as far as it has come. Returns whether there was any.
    pub(super) fn skip(&mut self, side: Side, input: &mut Bytes) -> bool {
        let count = input.len().min(self.left[side as usize]);
        input.advance(count);
        self.left[side as usize] -= count;
        count > 0
    }

    pub(super) const fn is_skipping(&self, side: Side) -> bool {
        self.left[side as usize] > 0
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Part {
    /// `kind` has no data, as in `POST /orders/*`. It is empty if the protocol is unknown.
    Request {
        kind: String,
    },
    Response {
        status: String,
        is_server_error: bool,
    },
    /// Data of a response whose status comes later, if at all.
    Interim,
    /// A message outside of any exchange, such as a replicated command.
    OneWay,
    /// More of the side's last message has arrived. The content replaces that of the message.
    Revision,
}

pub(super) struct Message {
    /// A request and its response have the same number.
    pub exchange: u64,
    pub part: Part,
    /// Whether it is a response that the protocol gives whatever becomes of the work, such as `QUEUED` in Redis.
    pub is_formality: bool,
    pub content: Content,
}

/// Collects the messages of a connection.
#[derive(Default)]
pub(super) struct Messages {
    /// A search needs only kinds and statuses. These must not depend on this flag, because steps refer to them.
    pub keeps_content: bool,
    pub list: Vec<Message>,
    /// The numbers of the last request and the last response, if responses come in order.
    pub last: [u64; 2],
    /// The last request that may have asked for a secret.
    last_secret: u64,
    /// The position of the decoder's input in its stream.
    pub position: u64,
    /// The latest requests that can get an error, and whether there has been any.
    pub requests: VecDeque<Request>,
    pub can_get_errors: bool,
    pub scripts: Scripts,
}

impl Messages {
    /// Notes that an error can replace the message of a request at these positions.
    pub(super) fn add_request(&mut self, exchange: u64, range: Range<u64>, form: Form) {
        self.can_get_errors = true;
        if self.requests.len() == REQUESTS_MAX {
            self.requests.pop_front();
        }
        self.requests.push_back(Request { exchange, range, form });
    }

    /// Adds a message of a protocol whose responses come in the order of its requests. `describe` returns a text
    /// without the secrets of that protocol, and the data that may have ids.
    pub(super) fn add(&mut self, side: Side, part: Part, describe: impl FnOnce() -> [String; 2]) {
        let is_paired = matches!(part, Part::Request { .. } | Part::Response { .. });
        self.last[side as usize] += u64::from(is_paired);
        self.add_numbered(self.last[side as usize], part, describe);
    }

    pub(super) fn add_numbered(
        &mut self,
        exchange: u64,
        part: Part,
        describe: impl FnOnce() -> [String; 2],
    ) {
        let content = self.keeps_content.then(describe).map(|[mut text, data]| {
            Secrets::default().hide(&mut text);
            let line = Vec::from_iter(text.split_whitespace()).join(" ");
            Content::new(
                schism_core::quote::shorten(&schism_report::explain::printable(&line), TEXT_MAX),
                &data,
            )
        });
        self.list.push(Message {
            exchange,
            part,
            is_formality: false,
            content: content.unwrap_or_default(),
        });
    }

    /// Sets [`Message::is_formality`] for the last message.
    pub(super) fn set_formality(&mut self, is_formality: bool) {
        self.list.last_mut().into_iter().for_each(|it| it.is_formality = is_formality);
    }

    /// Hides the data of the responses to all requests so far.
    pub(super) const fn expect_secret(&mut self) {
        self.last_secret = self.last[Side::Client as usize];
    }

    /// Whether the data of the next response must be hidden.
    pub(super) const fn is_response_secret(&self) -> bool {
        self.last[Side::Server as usize] < self.last_secret
    }
}

pub(super) fn append(buffer: Bytes, bytes: &[u8]) -> Bytes {
    let mut buffer = BytesMut::from(buffer);
    buffer.extend_from_slice(bytes);
    buffer.freeze()
}

pub(super) const fn masked_if(is_secret: bool, text: &str) -> &str {
    if is_secret && !text.is_empty() { MASK } else { text }
}

/// The start of the bytes, if they are UTF-8 without control characters. The last character may be cut off.
pub(super) fn as_text(bytes: &[u8]) -> Option<&str> {
    let bytes = &bytes[..bytes.len().min(CONTENT_MAX)];
    let text = match str::from_utf8(bytes) {
        Err(error) if error.error_len().is_none() => str::from_utf8(&bytes[..error.valid_up_to()]),
        result => result,
    };
    text.ok().filter(|text| !text.contains(|c: char| c.is_control() && !c.is_whitespace()))
}

pub(super) fn text_or_size(bytes: &[u8]) -> String {
    as_text(bytes).map_or_else(|| format!("({} bytes)", bytes.len()), str::to_owned)
}

/// Appends as much as [`CONTENT_MAX`] allows.
pub(super) fn keep_start(kept: &mut Vec<u8>, bytes: &[u8]) {
    kept.extend(&bytes[..bytes.len().min(CONTENT_MAX.saturating_sub(kept.len()))]);
}

/// A word for the kind of a request: `*` if it looks like data. Versions such as `v1` are names.
pub(super) fn name_or_wildcard(word: &str) -> &str {
    let is_name = |part: &str| match part.as_bytes() {
        [b'v', b'0'..=b'9'] => true,
        bytes => bytes.iter().all(|byte| byte.is_ascii_alphabetic() || b"_-".contains(byte)),
    };
    if word.split('.').all(|part| part.len() <= NAME_MAX && is_name(part)) { word } else { "*" }
}
