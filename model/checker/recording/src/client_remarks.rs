//! The errors and the exchanges of the clients of programs, which the history does not record.

use crate::trace::Exchange;
use std::fmt;

/// The records of the clients of programs, beside the history.
#[derive(Clone, Default, Debug)]
pub struct ClientRemarks {
    /// The errors that clients got, each with the index of its operation in the history.
    pub errors: Vec<(usize, ClientError)>,
    /// The errors that have secrets, by the index of their operation. Their masks have digests, for the name of a failure.
    pub error_messages: std::collections::BTreeMap<usize, String>,
    /// The answers that a client gave and that could not be read, each with the index of its operation in the
    /// history. The text quotes the answer and says what was expected. The outcome of such an operation is unknown.
    pub unreadable_answers: Vec<(usize, String)>,
    /// The requests of the clients of programs, each with the index of its operation in the history.
    pub exchanges: Vec<(usize, Exchange)>,
    /// The requests of another run, which had the same steps without their faults.
    pub evidence_without_faults: schism_history::evidence::Evidence,
    pub flushes: crate::flushes::FlushLog,
}

/// Why an operation of a client did not succeed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientError {
    /// Its origin.
    pub kind: ClientErrorKind,
    /// Its description for reports.
    pub text: String,
}

/// The origin of a [`ClientError`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientErrorKind {
    /// The operation needs an earlier answer that its client does not have.
    NotSent,
    /// A fault has ended the node.
    NodeDown,
    /// The client command has ended without an answer.
    ClientEnded,
    /// No answer came within the client's timeout.
    TimedOut,
    /// Any other error. Its text can be in the words of a server or a client command.
    Other,
}

impl From<String> for ClientError {
    fn from(text: String) -> ClientError {
        ClientError { kind: ClientErrorKind::Other, text }
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
