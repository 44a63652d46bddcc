//! Recognises the protocol of a connection by its first bytes, and decodes both of its streams in bounded memory.

use super::errors::ErrorPlan;
use super::http1::Http1;
use super::http2::{Http2, PREFACE};
use super::message::{Decoder, Message, Messages, Obstacle, Part, Side};
use super::message::{append, as_text, keep_start};
use super::mysql::MySql;
use super::postgres::Postgres;
use super::redis::Redis;
use super::request::{Framing, Request};
use super::scripts::Scripts;
use bytes::Bytes;
use schism_core::fault::ServerError;
use schism_core::secrets::hide_in_free_text;
use schism_report::explain::format_count;

/// Maximum number of bytes that wait for the rest of their message, in each direction.
pub(super) const BUFFER_MAX: usize = 1 << 20;
/// Inline commands look like any other text, so only this port identifies them.
const REDIS_PORT: u16 = 6379;
const METHODS: [&str; 9] =
    ["GET ", "POST ", "PUT ", "DELETE ", "HEAD ", "OPTIONS ", "PATCH ", "CONNECT ", "TRACE "];
/// Maximum number of characters in the label of a packet.
const LABEL_MAX: usize = 200;

/// The two byte streams of a connection.
pub(in crate::processes) struct Conversation {
    port: u16,
    state: State,
    buffers: [Bytes; 2],
    /// The positions of the buffers in their streams.
    positions: [u64; 2],
    out: Messages,
}

enum State {
    Undetected,
    Decoded(Box<dyn Decoder>),
    Undecoded(Turns),
}

impl Conversation {
    /// `port` is that of the server.
    pub(in crate::processes) fn new(port: u16, keeps_content: bool) -> Conversation {
        let mut out = Messages::default();
        out.keeps_content = keeps_content;
        Conversation {
            port,
            state: State::Undetected,
            buffers: Default::default(),
            positions: [0; 2],
            out,
        }
    }

    pub(super) fn with_scripts(mut self, scripts: &Scripts) -> Conversation {
        self.out.scripts = scripts.clone();
        self
    }

    /// Takes the next bytes that a side has sent, and returns the messages that they complete or extend.
    pub(super) fn feed(&mut self, side: Side, bytes: &[u8]) -> Vec<Message> {
        if let State::Undecoded(turns) = &mut self.state {
            turns.add(side, bytes, &mut self.out);
            return std::mem::take(&mut self.out.list);
        }
        let mut input = append(std::mem::take(&mut self.buffers[side as usize]), bytes);
        match self.decode(side, &mut input) {
            Ok(()) if input.is_empty() => {}
            Ok(()) => self.buffers[side as usize] = input,
            Err(obstacle) => {
                // The rest of a known protocol is never quoted, since it may begin within a password.
                let is_text =
                    obstacle == Obstacle::Unknown && matches!(self.state, State::Undetected);
                let mut turns =
                    Turns { obstacle, is_text, speaker: None, start: Vec::new(), size: 0 };
                if !input.is_empty() {
                    turns.add(side, &input, &mut self.out);
                }
                (self.state, self.buffers) = (State::Undecoded(turns), Default::default());
            }
        }
        std::mem::take(&mut self.out.list)
    }

    fn decode(&mut self, side: Side, input: &mut Bytes) -> Result<(), Obstacle> {
        if let State::Undetected = self.state {
            self.state = detect(side, input, self.port)?.map_or(State::Undetected, State::Decoded);
        }
        let mut before = 0;
        while let State::Decoded(decoder) = &mut self.state
            && ![0, before].contains(&input.len())
        {
            before = input.len();
            self.out.position = self.positions[side as usize];
            decoder.decode(side, input, &mut self.out)?;
            self.positions[side as usize] += (before - input.len()) as u64;
        }
        if input.len() > BUFFER_MAX { Err(Obstacle::TooLarge) } else { Ok(()) }
    }

    pub(super) const fn is_undecoded(&self) -> bool {
        matches!(self.state, State::Undecoded(_))
    }

    /// See [`Decoder::is_within_body`].
    pub(super) fn is_within_body(&self, side: Side) -> bool {
        matches!(&self.state, State::Decoded(decoder) if decoder.is_within_body(side))
    }

    /// Whether the protocol is known, and the next byte of the server begins a message.
    pub(super) fn is_between_replies(&self) -> bool {
        matches!(&self.state, State::Decoded(decoder) if decoder.is_between_replies())
            && self.buffers[Side::Server as usize].is_empty()
    }

    /// The framing of the reply with this number, which the server is about to send.
    pub(super) fn framing(&self, reply: u32) -> Framing {
        match &self.state {
            State::Decoded(decoder) if self.is_between_replies() => decoder.framing(),
            _ if reply > 1 => Framing::Delimited,
            _ => Framing::Unknown,
        }
    }

    pub(super) const fn can_get_errors(&self) -> bool {
        self.out.can_get_errors
    }

    /// Removes the first request that can get an error, if it begins before this position.
    pub(super) fn take_request_before(&mut self, position: u64) -> Option<Request> {
        self.out.requests.pop_front_if(|request| request.range.start < position)
    }

    /// Plans the error of the request that was taken last.
    pub(super) fn plan_error(
        &mut self,
        request: &Request,
        error: ServerError,
    ) -> Option<ErrorPlan> {
        let State::Decoded(decoder) = &mut self.state else { return None };
        let earlier = request.exchange.saturating_sub(self.out.last[1] + 1) as usize;
        let plan = request.plan(error, (earlier, self.out.requests.iter()), &mut **decoder);
        let end = plan.replacements.last().map_or(0, |last| last.range.end);
        self.out.requests.retain(|later| later.range.start >= end);
        Some(plan)
    }

    /// The label of a packet with this size and these messages. Only a readable one has a colon.
    pub(super) fn label(&self, size: usize, messages: &[Message]) -> String {
        let protocol = match &self.state {
            State::Undecoded(Turns { is_text: false, obstacle, .. }) => {
                return format!("{size} bytes, {}", obstacle.label());
            }
            _ if messages.is_empty() => return format!("{size} bytes"),
            State::Decoded(decoder) => decoder.name(),
            State::Undecoded(_) | State::Undetected => "text",
        };
        let versions = messages.chunk_by(|_, next| next.part == Part::Revision);
        let texts = Vec::from_iter(versions.filter_map(|all| Some(&*all.last()?.content.text)));
        schism_core::quote::shorten(&format!("{protocol}: {}", texts.join("; ")), LABEL_MAX)
    }

    /// Takes the next bytes of a side, and returns their label.
    pub(in crate::processes) fn describe(&mut self, side: Side, bytes: &[u8]) -> String {
        let messages = self.feed(side, bytes);
        self.label(bytes.len(), &messages)
    }
}

/// Returns `None` if it needs more bytes. Only in MySQL does the server speak first.
fn detect(side: Side, start: &[u8], port: u16) -> Result<Option<Box<dyn Decoder>>, Obstacle> {
    let may_begin_with = |text: &[u8]| text.iter().zip(start).all(|(one, other)| one == other);
    Ok(Some(match start {
        [_, 0, 0, 0, 10, b'1'..=b'9', ..] if side == Side::Server => Box::<MySql>::default(),
        _ if side == Side::Server => return Err(Obstacle::Unknown),
        [0x16, 3, ..] => return Err(Obstacle::Encrypted),
        [0, 0, _, _, 0, 3, 0, _, b'_' | b'A'..=b'Z' | b'a'..=b'z', ..]
        | [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f | 0x30, ..]
        | [b'Q', 0, 0, ..] => Box::<Postgres>::default(),
        [b'*', b'1'..=b'9', ..] => Box::<Redis>::default(),
        [0x16 | b'*' | b'Q' | 0] | [b'Q', 0] => return Ok(None),
        [0, 0, rest @ ..] if rest.len() < 7 => return Ok(None),
        _ if start.starts_with(PREFACE) => Box::<Http2>::default(),
        _ if port == REDIS_PORT => Box::<Redis>::default(),
        _ if may_begin_with(PREFACE) => return Ok(None),
        _ => {
            let mut request = httparse::Request::new(&mut []);
            let is_partial = request.parse(start).is_ok();
            match request.version {
                Some(_) => Box::<Http1>::default(),
                None if is_partial && METHODS.iter().any(|it| may_begin_with(it.as_bytes())) => {
                    return Ok(None);
                }
                None => return Err(Obstacle::Unknown),
            }
        }
    }))
}

/// Divides an undecoded connection into turns. A turn ends when the other side speaks, or with a line of text.
struct Turns {
    obstacle: Obstacle,
    /// Whether all data so far was text.
    is_text: bool,
    speaker: Option<Side>,
    /// The first bytes and the size of the present turn.
    start: Vec<u8>,
    size: u64,
}

impl Turns {
    fn add(&mut self, side: Side, bytes: &[u8], out: &mut Messages) {
        let is_same_side = self.speaker.replace(side) == Some(side);
        let part = if is_same_side && self.size > 0 {
            Part::Revision
        } else if side == Side::Client {
            Part::Request { kind: String::new() }
        } else if out.last[1] < out.last[0] {
            out.last[1] = out.last[0] - 1;
            Part::Response { status: self.obstacle.label().to_owned(), is_server_error: false }
        } else {
            Part::OneWay
        };
        if part != Part::Revision {
            (self.start, self.size) = (Vec::new(), 0);
        }
        self.size += bytes.len() as u64;
        if self.is_text {
            keep_start(&mut self.start, bytes);
        }
        let text = as_text(&self.start).filter(|_| self.is_text);
        self.is_text = text.is_some();
        out.add(side, part, || match text {
            Some(text) => [hide_in_free_text(text), text.to_owned()],
            None => {
                let size = format_count(self.size, "byte");
                [format!("({size}, {})", self.obstacle.label()), String::new()]
            }
        });
        if self.is_text && bytes.ends_with(b"\n") {
            self.size = 0;
        }
    }
}
