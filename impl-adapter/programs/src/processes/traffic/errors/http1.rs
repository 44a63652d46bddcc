//! The errors of a gateway in front of a server of HTTP/1. A refused request never reaches the server.

use super::{Answer, ErrorPlan, HttpRequest, OwnAnswer, REST, Replacement, Rewriter, Rewritten};
use crate::processes::traffic::http1::{ResponseHead, read_response_head};
use bytes::{Buf, Bytes};
use schism_core::fault::ServerError;
use schism_recording::traffic::ReplyFault;
use std::ops::Range;

/// A caller that logs its errors shows with this body where they come from.
const BODY: &str = "(from Schism)\n";

/// The reason phrases are those of RFC 9110 and RFC 6585.
fn response(error: ServerError, request: HttpRequest, closes: bool) -> Vec<u8> {
    let reason = match error {
        ServerError::TooManyRequests => "Too Many Requests",
        ServerError::ServiceUnavailable => "Service Unavailable",
        ServerError::BadGateway => "Bad Gateway",
        ServerError::GatewayTimeout => "Gateway Timeout",
        _ => "Internal Server Error",
    };
    let retry = if error.is_refusal() { "Retry-After: 1\r\n" } else { "" };
    let close = if closes { "Connection: close\r\n" } else { "" };
    let body = if request.is_head { "" } else { BODY };
    let text = format!(
        "HTTP/1.1 {} {reason}\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {}\r\n\
         {retry}{close}\r\n{body}",
        error.word(),
        BODY.len(),
    );
    text.into_bytes()
}

pub(super) fn plan(request: HttpRequest, range: Range<u64>, error: ServerError) -> ErrorPlan {
    if !error.is_refusal() {
        let failure = Failure { request, error, body_left: None };
        return ErrorPlan {
            replacements: Vec::new(),
            answer: Answer::Rewritten(Box::new(failure)),
        };
    }
    // A server that handles one connection at a time would wait forever for a request on an idle one.
    let closes = request.needs_close || !request.is_reused || range.end == REST;
    let (after, end) = if closes { (range.start + 1, REST) } else { (range.end, range.end) };
    ErrorPlan {
        replacements: vec![Replacement { range: range.start..end, bytes: Vec::new() }],
        answer: Answer::Own(OwnAnswer { after, bytes: response(error, request, closes), closes }),
    }
}

/// Replaces the next final response.
struct Failure {
    request: HttpRequest,
    error: ServerError,
    /// The number of bytes that are still to be removed, once the head has been replaced.
    body_left: Option<u64>,
}

impl Rewriter for Failure {
    fn rewrite(&mut self, input: &mut Bytes, out: &mut Rewritten) {
        if let Some(left) = &mut self.body_left {
            *left -= input.split_to((*left).min(input.len() as u64) as usize).len() as u64;
        } else {
            match read_response_head(input, self.request.is_head) {
                Ok(None) => {}
                Ok(Some(head)) if head.is_interim() => {
                    out.bytes.extend_from_slice(&input.split_to(head.size));
                }
                Ok(Some(head)) if !out.is_cancelled => {
                    let ResponseHead { size, code, body_size, closes, .. } = head;
                    // A body without a length may never end, and the next response would wait behind it.
                    out.closes = closes || body_size.is_none() || code == 101;
                    out.bytes.extend(response(self.error, self.request, out.closes));
                    out.answer = Some(ReplyFault::Replaced(code.to_string()));
                    self.body_left = body_size;
                    input.advance(size);
                }
                Ok(Some(_)) | Err(_) => out.is_done = true,
            }
        }
        out.is_done |= out.closes || self.body_left == Some(0);
    }
}
