//! Finds the byte at which a step cuts a reply short.

use super::http1::{BodyStart, find_body};
use super::message::as_text;
use super::request::Framing;
use schism_core::fault::ReplyPart;
use schism_simulator::ReplyEdit;

const UNNOTICEABLE: &str =
    "only the end of its connection ends the reply, so no caller could notice an early end";

/// The start of one reply.
pub(super) struct Truncation {
    framing: Framing,
    seen: Vec<u8>,
    length: Option<u64>,
}

impl Truncation {
    pub(super) const fn new(framing: Framing) -> Truncation {
        Truncation { framing, seen: Vec::new(), length: None }
    }

    /// Takes the next bytes of the reply, and returns the number of its bytes that pass, once that is known.
    ///
    /// # Errors
    /// A correct caller would take the part for the whole.
    pub(super) fn find_length(
        &mut self,
        edit: ReplyEdit,
        bytes: &[u8],
    ) -> Result<Option<u64>, &'static str> {
        use ReplyEdit::{Abandon, Close, Divide, Trickle, Withhold};
        let part = match edit {
            Trickle(count) => ReplyPart::Bytes(count),
            Abandon(part) | Close(part) | Divide(part) | Withhold(part) => part,
        };
        if let ReplyPart::Bytes(count) = part {
            return Ok(Some(count.into()));
        }
        if self.length.is_none() && !bytes.is_empty() {
            self.seen.extend_from_slice(bytes);
            let Some((middle, is_noticeable)) = self.find_middle() else { return Ok(None) };
            if !is_noticeable && matches!(edit, Close(_) | Withhold(_)) {
                return Err(UNNOTICEABLE);
            }
            self.length = Some(middle);
        }
        Ok(self.length)
    }

    /// Also returns whether a caller can tell an orderly close there from the end of the reply.
    fn find_middle(&self) -> Option<(u64, bool)> {
        let size = self.seen.len() as u64;
        Some(match self.framing {
            Framing::Http { is_head } => match find_body(&self.seen, is_head)? {
                // A reader of records notices a cut within one.
                BodyStart { boundary: Some(boundary), .. } => (boundary, true),
                BodyStart { position, size: Some(0), .. } => (position / 2, true),
                BodyStart { position, size: Some(size), .. } => (position + size / 2, true),
                BodyStart { position, size: None, .. } => (position.midpoint(size), false),
            },
            Framing::Delimited => (size / 2, true),
            // Binary protocols have lengths, and most others end their messages with a line break.
            Framing::Unknown => {
                (size / 2, as_text(&self.seen).is_none() || self.seen.ends_with(b"\n"))
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The part of a reply that arrives before a close, if the reply comes in these pieces.
    fn part(framing: Framing, pieces: &[&str]) -> Result<String, &'static str> {
        let (mut truncation, mut length) = (Truncation::new(framing), None);
        for piece in pieces {
            length =
                truncation.find_length(ReplyEdit::Close(ReplyPart::Midway), piece.as_bytes())?;
        }
        Ok(pieces.concat()[..length.expect("the reply is whole") as usize].to_owned())
    }

    #[test]
    fn http_is_cut_in_its_body() {
        let (get, line) = (Framing::Http { is_head: false }, "HTTP/1.1 200 OK\r\n");
        let (sized, chunked) = ("Content-Length: 4\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n");
        assert_eq!(part(get, &[line, sized, "abcd"]), Ok(format!("{line}{sized}ab")));
        let found = part(get, &[line, chunked, "6\r\nabcdef\r\n0\r\n\r\n"]);
        assert_eq!(found, Ok(format!("{line}{chunked}6\r\nabc")));
        let found = part(get, &[line, chunked, "2\r\na\n\r\n2\r\nb\n\r\n0\r\n\r\n"]);
        assert_eq!(found, Ok(format!("{line}{chunked}2\r\na\n\r\n")));
        assert_eq!(part(Framing::Http { is_head: true }, &[line, sized]), Ok(format!("{line}Co")));
    }

    #[test]
    fn a_reply_that_ends_with_its_connection_is_not_closed_early() {
        let unframed = part(Framing::Http { is_head: false }, &["HTTP/1.0 200 OK\r\n\r\nabcd"]);
        assert_eq!(unframed, Err(UNNOTICEABLE));
        assert_eq!(part(Framing::Unknown, &["12345"]), Err(UNNOTICEABLE));
        assert_eq!(part(Framing::Unknown, &["12345\n"]).as_deref(), Ok("123"));
    }
}
