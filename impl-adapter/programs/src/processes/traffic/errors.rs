//! Plans the errors that a step can put in place of a reply.
//!
//! A refusal of a database replaces the request by one that fails in the real server, and then rewrites the error. So
//! the server itself aborts the transaction, and reports the state of the session.

mod grpc;
mod http1;
mod mysql;
mod postgres;
mod redis;

use super::message::Decoder;
use bytes::Bytes;
use schism_core::fault::ServerError;
use schism_recording::traffic::ReplyFault;
use std::ops::Range;

/// A request that may get an error.
#[derive(Clone)]
pub(super) struct Request {
    pub exchange: u64,
    /// The positions of the message that an error would replace. They end with [`Replacement::REST`] while its end is
    /// unknown.
    pub range: Range<u64>,
    pub form: Form,
}

/// The facts about a request on which its errors depend.
#[derive(Clone)]
pub(super) enum Form {
    Http(HttpRequest),
    Grpc,
    Postgres(PostgresRequest),
    MySql(MySqlRequest),
    /// Holds the command, and whether it is queued after `MULTI`.
    Redis(String, bool),
}

#[derive(Clone, Copy)]
pub(super) struct HttpRequest {
    pub is_head: bool,
    /// Whether the client has asked for the end of the connection, or may omit its body after an early response.
    pub needs_close: bool,
    /// Whether the server has kept the connection after an earlier response.
    pub is_reused: bool,
}

#[derive(Clone, Copy)]
pub(super) struct PostgresRequest {
    /// Whether it is a `Query`, and no `Execute`.
    pub is_simple: bool,
    pub statement: Statement,
    pub isolation: Isolation,
    /// The position after its `Query` or its `Sync`.
    pub end: u64,
}

#[derive(Clone, Copy)]
pub(super) struct MySqlRequest {
    pub statement: Statement,
    pub is_prepared: bool,
    /// Whether each query begins with its attributes.
    pub has_attributes: bool,
}

/// The conflicts that a statement of SQL can have.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Statement {
    /// It locks rows.
    Locking,
    /// It only reads a table.
    Reading,
    /// It commits a transaction.
    Commit,
    #[default]
    Other,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) enum Isolation {
    #[default]
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

/// The changes of a connection that produce an error.
pub(super) struct ErrorPlan {
    /// In the order of the client's stream.
    pub replacements: Vec<Replacement>,
    pub answer: Answer,
}

/// Bytes that the server gets in place of some of the client's.
pub(super) struct Replacement {
    pub range: Range<u64>,
    pub bytes: Vec<u8>,
}

impl Replacement {
    /// The end of a range that has all later bytes. The stream ends after such a replacement.
    pub(super) const REST: u64 = u64::MAX;
}

pub(super) enum Answer {
    Own(OwnAnswer),
    Rewritten(Box<dyn Rewriter>),
}

/// A response of which the server knows nothing.
pub(super) struct OwnAnswer {
    /// It is sent when the client's stream has arrived up to this position.
    pub after: u64,
    pub bytes: Vec<u8>,
    pub closes: bool,
}

/// Changes the stream of a server, from the start of a message on.
pub(super) trait Rewriter {
    /// Removes the next unit of the protocol from `input`, which is not empty. Removes nothing if that is incomplete.
    fn rewrite(&mut self, input: &mut Bytes, out: &mut Rewritten);

    /// Handles the end of the stream.
    fn finish(&mut self, _out: &mut Rewritten) {}
}

/// The output of a [`Rewriter`].
#[derive(Default)]
pub(super) struct Rewritten {
    pub bytes: Vec<u8>,
    /// It is set together with the bytes of the error.
    pub answer: Option<ReplyFault>,
    /// Whether all further bytes pass unchanged, and whether the connection ends instead.
    pub is_done: bool,
    pub closes: bool,
    /// Whether all faults have ended. A reply that has not come by then is left alone, unless its request was replaced.
    pub is_cancelled: bool,
}

impl Statement {
    /// `kind` is that of `sql`, as in `SELECT orders`.
    pub(super) fn of(kind: &str, sql: &str) -> Statement {
        let locks_rows = || {
            let words =
                Vec::from_iter(sql.split([' ', '\t', '\r', '\n', ';']).filter(|it| !it.is_empty()));
            words
                .windows(2)
                .any(|it| it[0].eq_ignore_ascii_case("for") && it[1].eq_ignore_ascii_case("update"))
        };
        match kind.split_once(' ').unwrap_or((kind, "")) {
            ("INSERT" | "UPDATE" | "DELETE" | "MERGE" | "REPLACE", _) => Statement::Locking,
            ("COMMIT" | "END", _) => Statement::Commit,
            (_, "") => Statement::Other,
            ("SELECT" | "WITH", _) if locks_rows() => Statement::Locking,
            ("SELECT" | "WITH", _) => Statement::Reading,
            _ => Statement::Other,
        }
    }
}

impl Request {
    /// The errors that a real server could return. `earlier` is the number of unanswered requests before this one.
    pub(super) fn possible_errors(&self, earlier: usize) -> Vec<ServerError> {
        use ServerError::{BadGateway, DeadlineExceeded, GatewayTimeout, InternalServerError};
        use ServerError::{ServiceUnavailable, TooManyRequests, Unavailable};
        match &self.form {
            Form::Http(_) | Form::MySql(_) if earlier > 0 => Vec::new(),
            Form::Http(_) => vec![
                ServiceUnavailable,
                InternalServerError,
                TooManyRequests,
                BadGateway,
                GatewayTimeout,
            ],
            Form::Grpc => vec![Unavailable, DeadlineExceeded],
            Form::Postgres(request) => postgres::possible_errors(*request),
            Form::MySql(request) => mysql::possible_errors(*request),
            Form::Redis(command, is_queued) => redis::possible_errors(command, *is_queued),
        }
    }

    /// Plans one of its [possible errors](Self::possible_errors). `later` are the requests that the client has already
    /// sent after it. The stream of the server must be between two messages.
    pub(super) fn plan<'a>(
        &'a self,
        error: ServerError,
        (earlier, later): (usize, impl Iterator<Item = &'a Request>),
        decoder: &mut dyn Decoder,
    ) -> ErrorPlan {
        let range = self.range.clone();
        match &self.form {
            Form::Http(request) => http1::plan(*request, range, error),
            Form::Grpc => grpc::plan(self.exchange, error, decoder.take_header_table()),
            Form::Postgres(request) => postgres::plan(*request, range, error, earlier),
            Form::MySql(request) => mysql::plan(*request, range, error),
            Form::Redis(..) => redis::plan(std::iter::once(self).chain(later), error),
        }
    }
}

/// Ends a session where a request begins, so that the server rolls its transaction back. `farewell` is the client's last
/// message. The caller gets `error` once the server has closed the connection.
fn plan_shutdown(start: u64, farewell: &[u8], error: Vec<u8>) -> ErrorPlan {
    struct Shutdown(Vec<u8>);

    impl Rewriter for Shutdown {
        fn rewrite(&mut self, input: &mut Bytes, out: &mut Rewritten) {
            out.bytes.extend_from_slice(&std::mem::take(input));
        }

        fn finish(&mut self, out: &mut Rewritten) {
            out.bytes.append(&mut self.0);
            out.answer = Some(ReplyFault::Refused);
        }
    }

    ErrorPlan {
        replacements: vec![Replacement {
            range: start..Replacement::REST,
            bytes: farewell.to_vec(),
        }],
        answer: Answer::Rewritten(Box::new(Shutdown(error))),
    }
}
