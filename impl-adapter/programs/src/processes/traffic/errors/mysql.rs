//! The refusals of MySQL and MariaDB. InnoDB rolls back the whole transaction of a deadlock, and the session goes on.

use super::{Answer, ErrorPlan, MySqlRequest, Replacement, Rewriter, Rewritten};
use super::{Statement, plan_shutdown};
use crate::processes::traffic::mysql::{ERROR, HEADER_SIZE, QUERY, QUIT, read_header};
use bytes::{BufMut, Bytes};
use schism_core::fault::ServerError::{self, Deadlock, Shutdown};
use schism_recording::traffic::ReplyFault;
use std::ops::Range;

/// The setting `completion_type` could change a plain `ROLLBACK`.
const ROLLBACK: &str = "ROLLBACK AND NO CHAIN NO RELEASE";

pub(super) fn possible_errors(request: MySqlRequest) -> Vec<ServerError> {
    if request.statement == Statement::Locking { vec![Deadlock, Shutdown] } else { vec![Shutdown] }
}

fn packet(sequence: u8, parts: &[&[u8]]) -> Vec<u8> {
    let (payload, mut bytes) = (parts.concat(), Vec::new());
    bytes.put_uint_le(payload.len() as u64, 3);
    bytes.push(sequence);
    bytes.extend(payload);
    bytes
}

/// `text` begins with the SQLSTATE.
fn error_packet(code: u16, text: &str) -> Vec<u8> {
    packet(1, &[&[ERROR], &code.to_le_bytes(), b"#", text.as_bytes()])
}

pub(super) fn plan(request: MySqlRequest, range: Range<u64>, error: ServerError) -> ErrorPlan {
    if error == Shutdown {
        let response = error_packet(1053, "08S01Server shutdown in progress");
        return plan_shutdown(range.start, &packet(0, &[&[QUIT]]), response);
    }
    // No attributes, in one set.
    let attributes: &[u8] = if request.has_attributes { &[0, 1] } else { &[] };
    let query = |sql: &str| packet(0, &[&[QUERY], attributes, sql.as_bytes()]);
    let (replacements, responses_left) = if request.is_prepared {
        // Clients send the types of parameters only once, so the server must see the execution. It cannot write there.
        let before = [query(ROLLBACK), query("START TRANSACTION READ ONLY")].concat();
        let insertions = [(range.start, before), (range.end, query(ROLLBACK))];
        (insertions.map(|(at, bytes)| Replacement { range: at..at, bytes }).into(), 4)
    } else {
        (vec![Replacement { range, bytes: query(ROLLBACK) }], 1)
    };
    ErrorPlan { replacements, answer: Answer::Rewritten(Box::new(Refusal { responses_left })) }
}

/// Replaces some responses by one error. The last one is that of a rollback, which has one packet.
struct Refusal {
    responses_left: u32,
}

impl Rewriter for Refusal {
    fn rewrite(&mut self, input: &mut Bytes, out: &mut Rewritten) {
        let header = read_header(input).filter(|(size, _)| input.len() >= HEADER_SIZE + size);
        let Some((size, sequence)) = header else { return };
        drop(input.split_to(HEADER_SIZE + size));
        self.responses_left -= u32::from(sequence == 1);
        if self.responses_left == 0 {
            let text = "40001Deadlock found when trying to get lock; try restarting transaction";
            out.bytes.extend(error_packet(1213, text));
            (out.answer, out.is_done) = (Some(ReplyFault::Refused), true);
        }
    }
}
