//! The refusals of PostgreSQL. The fields of each error are those of version 15.

use super::{Answer, ErrorPlan, Isolation, PostgresRequest, Replacement, Rewriter, Rewritten};
use super::{Statement, plan_shutdown};
use bytes::{Buf, BufMut, Bytes};
use schism_core::fault::ServerError::{self, Deadlock, SerializationFailure, Shutdown};
use schism_recording::traffic::ReplyFault;
use std::ops::Range;

/// The server quotes this in the error of a substituted request, and in its log.
const MARK: &str = "refused by Schism";

/// See "Transaction Isolation" in the manual of PostgreSQL.
pub(super) fn possible_errors(request: PostgresRequest) -> Vec<ServerError> {
    match (request.statement, request.isolation) {
        (Statement::Locking, Isolation::ReadCommitted) => vec![Deadlock, Shutdown],
        (Statement::Locking, _) => vec![SerializationFailure, Deadlock, Shutdown],
        (Statement::Reading | Statement::Commit, Isolation::Serializable) => {
            vec![SerializationFailure, Shutdown]
        }
        _ => vec![Shutdown],
    }
}

fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![tag];
    bytes.put_u32(body.len() as u32 + 4);
    bytes.extend(body);
    bytes
}

/// Each field begins with its letter.
fn error_response(error: ServerError, statement: Statement) -> Vec<u8> {
    const CONFLICT: &str =
        "Mcould not serialize access due to read/write dependencies among transactions";
    const RETRY: &str = "HThe transaction might succeed if retried.";
    let fields: &[&str] = match (error, statement) {
        (Shutdown, _) => &[
            "C57P01",
            "Mterminating connection due to administrator command",
            "Fpostgres.c",
            "L3211",
            "RProcessInterrupts",
        ],
        (Deadlock, _) => &[
            "C40P01",
            "Mdeadlock detected",
            "DProcess 101 waits for ShareLock on transaction 731; blocked by process 102.\n\
             Process 102 waits for ShareLock on transaction 730; blocked by process 101.",
            "HSee server log for query details.",
            "Fdeadlock.c",
            "L1148",
            "RDeadLockReport",
        ],
        (_, Statement::Commit) => &[
            "C40001",
            CONFLICT,
            "DReason code: Canceled on identification as a pivot, during commit attempt.",
            RETRY,
            "Fpredicate.c",
            "L4885",
            "RPreCommit_CheckForSerializationFailure",
        ],
        (_, Statement::Reading) => &[
            "C40001",
            CONFLICT,
            "DReason code: Canceled on identification as a pivot, during conflict out checking.",
            RETRY,
            "Fpredicate.c",
            "L4175",
            "RCheckForSerializableConflictOut",
        ],
        _ => &[
            "C40001",
            "Mcould not serialize access due to concurrent update",
            "FnodeModifyTable.c",
            "L2393",
            "RExecUpdate",
        ],
    };
    let severity = if error == Shutdown { "FATAL" } else { "ERROR" };
    message(b'E', format!("S{severity}\0V{severity}\0{}\0\0", fields.join("\0")).as_bytes())
}

/// `earlier` is the number of unanswered requests before this one.
pub(super) fn plan(
    request: PostgresRequest,
    range: Range<u64>,
    error: ServerError,
    earlier: usize,
) -> ErrorPlan {
    let response = error_response(error, request.statement);
    if error == Shutdown {
        // The server first sends its responses to the earlier messages of the request.
        let farewell = [message(b'H', &[]), message(b'X', &[])].concat();
        return plan_shutdown(range.start, &farewell, response);
    }
    let bytes = match request.is_simple {
        true => message(b'Q', format!("SELECT '{MARK}'::int\0").as_bytes()),
        // The messages before it still prepare and describe the statement. This portal does not exist.
        false => message(b'E', format!("{MARK}\0\0\0\0\0").as_bytes()),
    };
    let mut replacements = vec![Replacement { range, bytes }];
    // A commit that fails ends its transaction.
    let rolls_back = request.statement == Statement::Commit;
    if rolls_back {
        let bytes = message(b'Q', b"ROLLBACK\0");
        replacements.push(Replacement { range: request.end..request.end, bytes });
    }
    let responses_left = earlier + 1 + usize::from(rolls_back);
    let refusal = Refusal { response, responses_left, rolls_back };
    ErrorPlan { replacements, answer: Answer::Rewritten(Box::new(refusal)) }
}

struct Refusal {
    response: Vec<u8>,
    /// The number of `ReadyForQuery` messages that are still to come, with that of the rollback.
    responses_left: usize,
    rolls_back: bool,
}

impl Rewriter for Refusal {
    fn rewrite(&mut self, input: &mut Bytes, out: &mut Rewritten) {
        let Ok(length) = (&input[1..]).try_get_u32() else { return };
        if input.len() <= length as usize {
            return;
        }
        let frame = input.split_to(1 + length as usize);
        self.responses_left -= usize::from(frame[0] == b'Z');
        match frame[0] {
            b'E' if frame.windows(MARK.len()).any(|it| it == MARK.as_bytes()) => {
                out.bytes.append(&mut self.response);
                out.answer = Some(ReplyFault::Refused);
            }
            // The client gets only the state after the rollback.
            b'Z' | b'C' if self.rolls_back && self.responses_left == 1 => {}
            _ => out.bytes.extend_from_slice(&frame),
        }
        out.is_done = self.responses_left == 0;
    }
}
