//! Plans the errors that a step can put in place of a reply.
//!
//! A refusal of a database replaces the request by one that fails in the real server, and then rewrites the error. So
//! the server itself aborts the transaction, and reports the state of the session.

mod grpc;
mod http1;
mod mysql;
mod postgres;
mod redis;

pub(super) use redis::refusals_of_script;

use super::message::Decoder;
use super::request::{
    Form, HttpRequest, Isolation, MySqlRequest, PostgresRequest, REST, RedisRequest, Request,
    Statement,
};
use bytes::Bytes;
use schism_core::fault::ServerError;
use schism_recording::traffic::ReplyFault;
use std::ops::Range;

/// The changes of a connection that produce an error.
pub(super) struct ErrorPlan {
    /// In the order of the client's stream.
    pub replacements: Vec<Replacement>,
    pub answer: Answer,
}

/// Bytes that the server gets in place of some of the client's. If the range ends with [`REST`], so does the stream.
pub(super) struct Replacement {
    pub range: Range<u64>,
    pub bytes: Vec<u8>,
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
    /// The exchanges that have got the error, if these can be others than that of the step.
    pub refused: Vec<u64>,
    /// Why there was no error, if the server has responded as usual.
    pub reason: Option<&'static str>,
    /// Whether all further bytes pass unchanged, and whether the connection ends instead.
    pub is_done: bool,
    pub closes: bool,
    /// Whether all faults have ended. A reply that has not come by then is left alone, unless its request was replaced.
    pub is_cancelled: bool,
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
            Form::Redis(request) => redis::possible_errors(request),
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
            Form::Redis(_) => {
                let pipeline = std::iter::once(self).chain(later);
                redis::plan(pipeline, error, self.exchange - earlier as u64)
            }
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
        replacements: vec![Replacement { range: start..REST, bytes: farewell.to_vec() }],
        answer: Answer::Rewritten(Box::new(Shutdown(error))),
    }
}
