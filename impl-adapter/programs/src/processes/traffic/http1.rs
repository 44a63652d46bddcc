//! Decodes HTTP/1 (RFC 9112). Bodies pass through, and only their start is kept. No header is ever shown.

use super::message::{Decoder, Messages, Obstacle, Part, Side};
use super::message::{as_text, keep_start, masked_if, name_or_wildcard};
use super::request::{Form, Framing, HttpRequest, REST};
use bytes::{Buf, Bytes};
use httparse::{EMPTY_HEADER, Header, Status};
use schism_core::secrets::{hide_in_free_text, mentions_secret};
use std::collections::VecDeque;

const HEADERS_MAX: usize = 128;
const PIPELINED_MAX: usize = 4_096;
/// The kind of a request has at most this number of segments of its path.
const SEGMENTS_MAX: usize = 6;
/// The numbers in these headers are no ids.
const ROUTINE_HEADERS: [&str; 9] = [
    "host",
    "content-length",
    "content-type",
    "user-agent",
    "server",
    "date",
    "accept",
    "keep-alive",
    "authorization",
];

#[derive(Default)]
pub(super) struct Http1 {
    streams: [Stream; 2],
    /// The methods of the requests without a response.
    methods: VecDeque<Method>,
    /// Whether the present request has its first line, and lacks some of its headers.
    is_within_head: bool,
}

#[derive(PartialEq)]
enum Method {
    Head,
    Connect,
    Other,
}

/// The present message of one direction.
#[derive(Default)]
struct Stream {
    expected: Expected,
    first_line: String,
    /// The target and the values of the headers.
    ids: String,
    body: Vec<u8>,
    is_body_secret: bool,
}

#[derive(Clone, Copy, Default)]
enum Expected {
    #[default]
    Head,
    /// Holds the number of bytes that are left.
    Body(u64),
    Chunk(u64),
    ChunkSize,
    Trailers,
}

/// The method and the path of a request, without its ids and its query.
pub(super) fn request_kind(method: &str, target: &str) -> String {
    let path = target.split('?').next().unwrap_or_default();
    let segments = Vec::from_iter(path.split('/').take(1 + SEGMENTS_MAX).map(name_or_wildcard));
    format!("{} {}", name_or_wildcard(method), segments.join("/"))
}

/// The method and the target of a request, without the secrets of its query.
pub(super) fn request_line(method: &str, target: &str) -> String {
    let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
    format!("{method} {path}{}", hide_in_free_text(query))
}

pub(super) fn response_part(code: u16) -> Part {
    Part::Response { status: code.to_string(), is_server_error: (500..600).contains(&code) }
}

fn complete<T, E>(result: Result<Status<T>, E>) -> Result<Option<T>, Obstacle> {
    match result.or(Err(Obstacle::Malformed))? {
        Status::Complete(value) => Ok(Some(value)),
        Status::Partial => Ok(None),
    }
}

/// `unframed` applies if no header gives the length.
fn framing(headers: &[Header<'_>], unframed: Expected) -> Result<Expected, Obstacle> {
    let value =
        |name| headers.iter().rfind(|it| it.name.eq_ignore_ascii_case(name)).map(|it| it.value);
    if value("transfer-encoding").is_some_and(|it| it.to_ascii_lowercase().ends_with(b"chunked")) {
        return Ok(Expected::ChunkSize);
    }
    let Some(length) = value("content-length") else { return Ok(unframed) };
    match String::from_utf8_lossy(length).trim().parse().or(Err(Obstacle::Malformed))? {
        0 => Ok(Expected::Head),
        length => Ok(Expected::Body(length)),
    }
}

/// Whether the sender of a message does not keep its connection for another exchange.
fn asks_to_close(minor_version: Option<u8>, headers: &[Header<'_>]) -> bool {
    let values = headers.iter().filter(|it| it.name.eq_ignore_ascii_case("connection"));
    let mut options = values.flat_map(|it| it.value.split(|byte| *byte == b','));
    minor_version != Some(1) || options.any(|it| it.trim_ascii().eq_ignore_ascii_case(b"close"))
}

/// The status line and the headers of a response.
pub(super) struct ResponseHead {
    pub size: usize,
    pub code: u16,
    /// `None` if its body is chunked, or ends with the connection.
    pub body_size: Option<u64>,
    pub is_chunked: bool,
    pub closes: bool,
}

impl ResponseHead {
    pub(super) const fn is_interim(&self) -> bool {
        is_interim(self.code)
    }
}

const fn is_interim(code: u16) -> bool {
    matches!(code, 100 | 102..200)
}

fn framing_of_response(
    response: &httparse::Response<'_, '_>,
    is_head: bool,
) -> Result<Expected, Obstacle> {
    match response.code {
        Some(..200 | 204 | 304) => Ok(Expected::Head),
        _ if is_head => Ok(Expected::Head),
        _ => framing(response.headers, Expected::Body(u64::MAX)),
    }
}

/// `None` if the head is incomplete. `is_head` says that the request has the method `HEAD`.
pub(super) fn read_response_head(
    bytes: &[u8],
    is_head: bool,
) -> Result<Option<ResponseHead>, Obstacle> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    let Some(size) = complete(response.parse(bytes))? else { return Ok(None) };
    let expected = framing_of_response(&response, is_head)?;
    let body_size = match expected {
        Expected::Head => Some(0),
        Expected::Body(size) if size < u64::MAX => Some(size),
        _ => None,
    };
    Ok(Some(ResponseHead {
        size,
        code: response.code.ok_or(Obstacle::Malformed)?,
        body_size,
        is_chunked: matches!(expected, Expected::ChunkSize),
        closes: asks_to_close(response.version, response.headers),
    }))
}

/// The first data in the body of a response.
pub(super) struct BodyStart {
    pub position: u64,
    /// That of the body, or of its first chunk. `None` if the body ends with the connection.
    pub size: Option<u64>,
    /// The end of its first chunk, if more data is known to follow.
    pub boundary: Option<u64>,
}

/// `None` unless the bytes begin with the head of a response, and with the size of its first chunk if it has chunks.
pub(super) fn find_body(bytes: &[u8], is_head: bool) -> Option<BodyStart> {
    let head = read_response_head(bytes, is_head).ok()??;
    if !head.is_chunked {
        return Some(BodyStart {
            position: head.size as u64,
            size: head.body_size,
            boundary: None,
        });
    }
    let (line, size) = complete(httparse::parse_chunk_size(&bytes[head.size..])).ok()??;
    let position = (head.size + line) as u64;
    let has_more = |end: &u64| {
        let rest = bytes.get(*end as usize..).unwrap_or_default();
        matches!(complete(httparse::parse_chunk_size(rest)), Ok(Some((_, 1..))))
    };
    let boundary = size.checked_add(position + 2).filter(|end| size > 0 && has_more(end));
    Some(BodyStart { position, size: Some(size), boundary })
}

impl Stream {
    fn keep_head(&mut self, first_line: String, target: &str, headers: &[Header<'_>]) {
        let is_routine =
            |name: &str| ROUTINE_HEADERS.iter().any(|it| it.eq_ignore_ascii_case(name));
        let values =
            headers.iter().filter(|it| !is_routine(it.name)).filter_map(|it| as_text(it.value));
        self.ids = values.fold(target.to_owned(), |all, value| all + " " + value);
        self.first_line = first_line;
        self.body.clear();
    }

    fn describe(&self) -> [String; 2] {
        let body = as_text(&self.body).unwrap_or("(binary body)");
        let shown = hide_in_free_text(masked_if(self.is_body_secret, body));
        [format!("{} {shown}", self.first_line), format!("{} {body}", self.ids)]
    }

    /// Returns the number of bytes that are still left.
    fn read_body(&mut self, side: Side, left: u64, input: &mut Bytes, out: &mut Messages) -> u64 {
        let piece = input.split_to(left.min(input.len() as u64) as usize);
        let (kept, left) = (self.body.len(), left - piece.len() as u64);
        if out.keeps_content {
            keep_start(&mut self.body, &piece);
            if self.body.len() > kept || matches!((self.expected, left), (Expected::Body(_), 0)) {
                out.add(side, Part::Revision, || self.describe());
            }
        }
        left
    }
}

impl Http1 {
    /// A request counts from its first line on, because a server may respond without reading more.
    fn read_request(&mut self, input: &mut Bytes, out: &mut Messages) -> Result<(), Obstacle> {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut request = httparse::Request::new(&mut headers);
        let size = complete(request.parse(input))?;
        if request.version.is_none() || (size.is_none() && self.is_within_head) {
            return Ok(());
        }
        let (method, target) = request.method.zip(request.path).ok_or(Obstacle::Malformed)?;
        let headers = if size.is_some() { &*request.headers } else { &[] };
        let stream = &mut self.streams[Side::Client as usize];
        stream.expected = framing(headers, Expected::Head)?;
        if out.keeps_content {
            stream.keep_head(request_line(method, target), target, headers);
            let path = target.split('?').next().unwrap_or_default();
            stream.is_body_secret = mentions_secret(path) || path.contains("login");
        }
        if !std::mem::replace(&mut self.is_within_head, size.is_none()) {
            let kind = request_kind(method, target);
            out.add(Side::Client, Part::Request { kind }, || stream.describe());
            if stream.is_body_secret {
                out.expect_secret();
            }
            self.methods.push_back(match method {
                "HEAD" => Method::Head,
                "CONNECT" => Method::Connect,
                _ => Method::Other,
            });
        } else if out.keeps_content {
            out.add(Side::Client, Part::Revision, || stream.describe());
        }
        if size.is_some() && method != "CONNECT" {
            let may_omit_body = headers.iter().any(|it| it.name.eq_ignore_ascii_case("expect"));
            let needs_close = may_omit_body || asks_to_close(request.version, headers);
            let form =
                HttpRequest { is_head: method == "HEAD", needs_close, is_reused: out.last[1] > 0 };
            out.add_request(out.last[0], out.position..REST, Form::Http(form));
        }
        input.advance(size.unwrap_or(0));
        if self.methods.len() > PIPELINED_MAX { Err(Obstacle::TooLarge) } else { Ok(()) }
    }

    fn read_response(&mut self, input: &mut Bytes, out: &mut Messages) -> Result<(), Obstacle> {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        let Some(size) = complete(response.parse(input))? else { return Ok(()) };
        let code = response.code.ok_or(Obstacle::Malformed)?;
        if is_interim(code) {
            input.advance(size);
            return Ok(());
        }
        let (method, stream) = (self.methods.pop_front(), &mut self.streams[Side::Server as usize]);
        stream.expected = framing_of_response(&response, method == Some(Method::Head))?;
        if out.keeps_content {
            let first_line = format!("{code} {}", response.reason.unwrap_or_default());
            stream.keep_head(first_line, "", response.headers);
            stream.is_body_secret = out.is_response_secret();
        }
        out.add(Side::Server, response_part(code), || stream.describe());
        input.advance(size);
        let is_tunnel = code == 101 || (method == Some(Method::Connect) && code < 300);
        if is_tunnel { Err(Obstacle::Unknown) } else { Ok(()) }
    }

    /// See [`Decoder::decode`].
    fn read_unit(
        &mut self,
        side: Side,
        input: &mut Bytes,
        out: &mut Messages,
    ) -> Result<(), Obstacle> {
        let stream = &mut self.streams[side as usize];
        stream.expected = match stream.expected {
            Expected::Head if side == Side::Client => return self.read_request(input, out),
            Expected::Head => return self.read_response(input, out),
            Expected::Body(left) => match stream.read_body(side, left, input, out) {
                0 => Expected::Head,
                left => Expected::Body(left),
            },
            Expected::Chunk(0) if input.len() < 2 => return Ok(()),
            Expected::Chunk(0) => {
                input.advance(2);
                Expected::ChunkSize
            }
            Expected::Chunk(left) => Expected::Chunk(stream.read_body(side, left, input, out)),
            Expected::ChunkSize => {
                let Some((size, length)) = complete(httparse::parse_chunk_size(input))? else {
                    return Ok(());
                };
                input.advance(size);
                if length == 0 { Expected::Trailers } else { Expected::Chunk(length) }
            }
            Expected::Trailers => {
                let mut headers = [EMPTY_HEADER; HEADERS_MAX];
                let Some((size, _)) = complete(httparse::parse_headers(input, &mut headers))?
                else {
                    return Ok(());
                };
                input.advance(size);
                Expected::Head
            }
        };
        Ok(())
    }
}

impl Decoder for Http1 {
    fn name(&self) -> &'static str {
        "HTTP"
    }

    fn is_within_body(&self, side: Side) -> bool {
        match self.streams[side as usize].expected {
            Expected::Head => false,
            // A body without a length begins with the largest number, and ends with its connection.
            Expected::Body(left) => left < u64::MAX / 2,
            Expected::Chunk(_) | Expected::ChunkSize | Expected::Trailers => true,
        }
    }

    fn framing(&self) -> Framing {
        Framing::Http { is_head: self.methods.front() == Some(&Method::Head) }
    }

    fn decode(
        &mut self,
        side: Side,
        input: &mut Bytes,
        out: &mut Messages,
    ) -> Result<(), Obstacle> {
        let before = input.len();
        self.read_unit(side, input, out)?;
        if side == Side::Client
            && !self.is_within_body(side)
            && let Some(request) = out.requests.back_mut().filter(|it| it.exchange == out.last[0])
            && input.len() < before
        {
            request.range.end = out.position + (before - input.len()) as u64;
        }
        Ok(())
    }
}
