//! Replaces the status of a call of gRPC, as a gateway does that loses the server before its trailers.
//!
//! The messages of the call still pass, so both ends count the same bytes for their flow control. A changed block of
//! headers would put their compression tables out of step, so all later blocks are sent as plain literals (RFC 7541,
//! section 6.2.2).

use super::{Answer, ErrorPlan, Rewriter, Rewritten};
use crate::processes::traffic::http2::{CONTINUATION, END_HEADERS, END_STREAM, FRAME_HEADER_SIZE};
use crate::processes::traffic::http2::{HEADERS, PUSH_PROMISE, fragment, status_name};
use crate::processes::traffic::message::HeaderTable;
use bytes::{Buf, BufMut, Bytes};
use loona_hpack::encoder::encode_integer;
use schism_core::fault::ServerError;
use schism_recording::traffic::ReplyFault;

/// Each peer accepts frames of this size.
const FRAME_SIZE: usize = 16 << 10;

pub(super) fn plan(call: u64, error: ServerError, table: HeaderTable) -> ErrorPlan {
    let failure = Failure { call, error, table, first_frame: None, block: Vec::new() };
    ErrorPlan { replacements: Vec::new(), answer: Answer::Rewritten(Box::new(failure)) }
}

struct Failure {
    /// The id of its stream.
    call: u64,
    error: ServerError,
    table: HeaderTable,
    /// The type and the flags of the frame that has begun the present block, and the id that it promises.
    first_frame: Option<(u8, u8, Vec<u8>)>,
    block: Vec<u8>,
}

impl Failure {
    fn end_block(&mut self, id: u32, out: &mut Rewritten) -> Option<()> {
        let (mut kind, flags, mut payload) = self.first_frame.take()?;
        let mut fields = self.table.decode(&std::mem::take(&mut self.block)).ok()?;
        let status = fields.iter().find(|(name, _)| name == b"grpc-status");
        if let Some((_, code)) = status.filter(|_| u64::from(id) == self.call && !out.is_cancelled)
        {
            let code = String::from_utf8_lossy(code).parse().unwrap_or(usize::MAX);
            out.answer = Some(ReplyFault::Replaced(status_name(code).to_owned()));
            let (code, message) = match self.error {
                ServerError::DeadlineExceeded => ("4", "upstream request timeout"),
                _ => ("14", "upstream connection reset"),
            };
            fields.retain(|(name, _)| name.starts_with(b":") || name == b"content-type");
            let own = [("grpc-status", code), ("grpc-message", message)];
            fields.extend(own.map(|(name, value)| (name.into(), value.into())));
        }
        for (name, value) in fields {
            payload.push(0);
            for text in [name, value] {
                payload.extend(encode_integer(text.len(), 7));
                payload.extend(text);
            }
        }
        let (mut rest, mut flags) = (&payload[..], flags & END_STREAM);
        loop {
            let piece = rest.split_off(..rest.len().min(FRAME_SIZE))?;
            out.bytes.put_uint(piece.len() as u64, 3);
            out.bytes.extend([kind, if rest.is_empty() { flags | END_HEADERS } else { flags }]);
            out.bytes.put_u32(id);
            out.bytes.extend(piece);
            if rest.is_empty() {
                return Some(());
            }
            (kind, flags) = (CONTINUATION, 0);
        }
    }

    /// `None` if the frame is malformed.
    fn add_fragment(&mut self, frame: &[u8], out: &mut Rewritten) -> Option<()> {
        let (mut header, payload) = frame[3..].split_at(FRAME_HEADER_SIZE - 3);
        let (kind, flags, id) = (header.get_u8(), header.get_u8(), header.get_u32());
        self.block.extend(fragment(kind, flags, payload)?);
        if kind != CONTINUATION {
            let unpadded = fragment(HEADERS, flags, payload)?;
            let promise = if kind == PUSH_PROMISE { unpadded.get(..4)? } else { &[] };
            self.first_frame = Some((kind, flags, promise.to_vec()));
        }
        if flags & END_HEADERS == 0 { Some(()) } else { self.end_block(id, out) }
    }
}

impl Rewriter for Failure {
    fn rewrite(&mut self, input: &mut Bytes, out: &mut Rewritten) {
        let Some(mut header) = input.get(..FRAME_HEADER_SIZE) else { return };
        let (size, kind) = (FRAME_HEADER_SIZE + header.get_uint(3) as usize, header.get_u8());
        if input.len() < size {
            return;
        }
        let frame = input.split_to(size);
        if !matches!(kind, HEADERS | PUSH_PROMISE | CONTINUATION) {
            out.bytes.extend_from_slice(&frame);
        } else if self.add_fragment(&frame, out).is_none() {
            // The client would give the connection up, too.
            (out.is_done, out.closes) = (true, true);
        }
    }
}
