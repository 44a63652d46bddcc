//! Decodes the protocol of Redis: RESP2, RESP3 and inline commands.

use super::errors::refusals_of_script;
use super::message::{CONTENT_MAX, Decoder, Messages, Obstacle, Part, Side};
use super::message::{masked_if, name_or_wildcard, text_or_size};
use super::request::{Form, RedisRequest, Refusals, Script};
use bytes::{Buf, Bytes};
use resp_rs::ParseError;
use resp_rs::resp3::{Frame, parse_frame};
use schism_core::secrets::{hide_in_free_text, mentions_secret};

/// These errors blame the state of the server or of the session, and not the command.
const SERVER_ERRORS: [&str; 12] = [
    "DENIED",
    "NOAUTH",
    "WRONGPASS",
    "LOADING",
    "BUSY",
    "MASTERDOWN",
    "CLUSTERDOWN",
    "MISCONF",
    "OOM",
    "READONLY",
    "NOREPLICAS",
    "TRYAGAIN",
];

#[derive(Default)]
pub(super) struct Redis {
    mode: Mode,
    /// Whether a command since the last `MULTI` has named a secret, which `EXEC` may return.
    has_queued_secret: bool,
    /// Whether the server queues the next command.
    is_in_transaction: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Mode {
    /// Each command has one response.
    #[default]
    Paired,
    Unpaired,
    /// The next command has no response.
    Skipping,
    /// The server sends a snapshot, which is skipped, and then commands.
    Replication,
}

/// Appends the scalars of a frame, until `room` bytes are used.
fn flatten(frame: &Frame, words: &mut Vec<String>, room: &mut usize) {
    let word = match frame {
        _ if *room == 0 => return,
        Frame::Array(Some(items)) | Frame::Set(items) | Frame::Push(items) if !items.is_empty() => {
            return items.iter().for_each(|item| flatten(item, words, room));
        }
        Frame::Map(pairs) if !pairs.is_empty() => {
            let items = pairs.iter().flat_map(|(key, value)| [key, value]);
            return items.for_each(|item| flatten(item, words, room));
        }
        Frame::Integer(number) => number.to_string(),
        Frame::Double(number) => number.to_string(),
        Frame::Boolean(value) => value.to_string(),
        Frame::VerbatimString { payload } | Frame::SpecialFloat(payload) => text_or_size(payload),
        _ if frame.is_null() => "(nil)".to_owned(),
        _ => frame.as_bytes().map_or("(empty)".to_owned(), |bytes| text_or_size(bytes)),
    };
    *room = room.saturating_sub(word.len() + 1);
    words.push(word);
}

/// Whether the later words of a message may be secret, as after `AUTH` or `requirepass`.
fn precedes_secret(word: &str) -> bool {
    ["ACL", "AUTH2"].iter().any(|it| it.eq_ignore_ascii_case(word))
        || (!word.starts_with(['{', '[']) && mentions_secret(word))
}

fn describe(words: &[String], is_secret: bool) -> [String; 2] {
    let open = words.iter().position(|word| precedes_secret(word)).map_or(words.len(), |at| at + 1);
    let (open, hidden) = words.split_at(if is_secret { 0 } else { open });
    // A key such as `token:abc` has its secret in itself.
    let open = Vec::from_iter(open.iter().map(|word| hide_in_free_text(word)));
    [format!("{} {}", open.join(" "), masked_if(true, &hidden.concat())), words.join(" ")]
}

/// The first word of a command or an error.
fn keyword(frame: Option<&Frame>) -> String {
    let word = frame.and_then(Frame::as_str).and_then(|text| text.split(' ').next());
    name_or_wildcard(word.unwrap_or("*")).to_ascii_uppercase()
}

/// A transaction has failed if each of its commands has.
fn classify_response(frame: &Frame) -> Part {
    let results = frame.as_array().unwrap_or(std::slice::from_ref(frame));
    let Some(error) = results.first().filter(|_| results.iter().all(Frame::is_error)) else {
        return Part::Response { status: "ok".to_owned(), is_server_error: false };
    };
    let code = keyword(Some(error));
    Part::Response {
        is_server_error: SERVER_ERRORS.contains(&&*code),
        status: format!("error {code}"),
    }
}

/// Describes the next array of words, if it calls a script that may write. Remembers a script that it loads.
fn find_script(command: &str, words: &[Frame], out: &Messages) -> Option<Script> {
    let refusals = match (command, words) {
        ("EVAL", [_, source, ..]) => out.scripts.load(source.as_bytes()?, refusals_of_script),
        ("EVALSHA", [_, digest, ..]) => out.scripts.find(digest.as_str()?),
        // The read-only form fails unless the function has the flag `no-writes`. Nothing shows `allow-oom`.
        ("FCALL", _) => Refusals { on_replica: true, without_memory: false },
        ("SCRIPT", [_, action, source]) if keyword(Some(action)) == "LOAD" => {
            out.scripts.load(source.as_bytes()?, refusals_of_script);
            return None;
        }
        _ => return None,
    };
    let start = out.position + format!("*{}\r\n", words.len()).len() as u64;
    let size = format!("${}\r\n{command}\r\n", command.len()).len() as u64;
    Some(Script { command: start..start + size, refusals })
}

impl Redis {
    fn read_frame(&self, side: Side, input: &mut Bytes) -> Result<Option<Frame>, Obstacle> {
        if side == Side::Client && input[0] != b'*' {
            let Some(end) = input.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
            let line = input.split_to(end + 1);
            let words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
            let words = Vec::from_iter(words.map(|word| Frame::SimpleString(line.slice_ref(word))));
            return Ok((!words.is_empty()).then_some(Frame::Array(Some(words))));
        }
        let is_snapshot = self.mode == Mode::Replication
            && !matches!(input[..], [b'*'] | [b'*', b'1'..=b'9', ..]);
        match (!is_snapshot).then(|| parse_frame(input.clone())) {
            Some(Ok((frame, rest))) => {
                *input = rest;
                return Ok(Some(frame));
            }
            Some(Err(ParseError::Incomplete)) => {}
            _ if self.mode == Mode::Replication => {
                input.advance(1 + input[1..].iter().take_while(|byte| **byte != b'*').count());
            }
            _ => return Err(Obstacle::Malformed),
        }
        Ok(None)
    }

    fn classify_command(&mut self, words: &[Frame]) -> Part {
        let kind = keyword(words.first());
        let is_skipped = self.mode == Mode::Skipping;
        self.has_queued_secret &= kind != "MULTI";
        self.mode = match &*kind {
            "PSYNC" | "SYNC" => Mode::Replication,
            "SUBSCRIBE" | "PSUBSCRIBE" | "SSUBSCRIBE" | "MONITOR" => Mode::Unpaired,
            "CLIENT" if keyword(words.get(1)) == "REPLY" => match &*keyword(words.get(2)) {
                "ON" => Mode::Paired,
                "SKIP" if self.mode != Mode::Unpaired => Mode::Skipping,
                _ => Mode::Unpaired,
            },
            _ if is_skipped => Mode::Paired,
            _ => self.mode,
        };
        if self.mode == Mode::Paired && !is_skipped { Part::Request { kind } } else { Part::OneWay }
    }
}

impl Decoder for Redis {
    fn name(&self) -> &'static str {
        "Redis"
    }

    fn decode(
        &mut self,
        side: Side,
        input: &mut Bytes,
        out: &mut Messages,
    ) -> Result<(), Obstacle> {
        let (before, is_inline) = (input.len(), input[0] != b'*');
        let Some(frame) = self.read_frame(side, input)? else { return Ok(()) };
        let part = match &frame {
            _ if side == Side::Client => {
                self.classify_command(frame.as_array().unwrap_or_default())
            }
            Frame::Push(_) | Frame::Attribute(_) => Part::OneWay,
            _ if out.last[1] >= out.last[0] => Part::OneWay,
            _ => classify_response(&frame),
        };
        let (mut words, mut room) = (Vec::new(), if out.keeps_content { CONTENT_MAX } else { 0 });
        flatten(&frame, &mut words, &mut room);
        let has_data = !matches!(frame, Frame::SimpleString(_) | Frame::Integer(_));
        let is_secret = side == Side::Server && has_data && out.is_response_secret();
        let is_exec = matches!(&part, Part::Request { kind } if kind == "EXEC");
        if let Part::Request { kind } = &part {
            let range = out.position..out.position + (before - input.len()) as u64;
            let is_queued = self.is_in_transaction;
            let script = frame.as_array().and_then(|words| find_script(kind, words, out));
            let script = script.filter(|_| !is_queued && !is_inline);
            let request = RedisRequest { command: kind.clone(), is_queued, script };
            out.add_request(out.last[0] + 1, range, Form::Redis(request));
            self.is_in_transaction = kind == "MULTI"
                || (self.is_in_transaction && !["EXEC", "DISCARD", "RESET"].contains(&&**kind));
        }
        out.add(side, part, || describe(&words, is_secret));
        out.set_formality(matches!(&frame, Frame::SimpleString(text) if **text == *b"QUEUED"));
        let names_secret = side == Side::Client && words.iter().any(|word| precedes_secret(word));
        self.has_queued_secret |= names_secret;
        if names_secret || (is_exec && self.has_queued_secret) {
            out.expect_secret();
        }
        Ok(())
    }
}
