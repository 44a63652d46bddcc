//! The facts about a request that a decoder notes for the steps which may change its reply.

use std::ops::Range;

/// The end of a range that has all later bytes of its stream.
pub(super) const REST: u64 = u64::MAX;

/// A request that may get an error.
#[derive(Clone)]
pub(super) struct Request {
    pub exchange: u64,
    /// The positions of the message that an error would replace. They end with [`REST`] while its end is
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
    Redis(RedisRequest),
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

#[derive(Clone)]
pub(super) struct RedisRequest {
    pub command: String,
    /// Whether it follows `MULTI`.
    pub is_queued: bool,
    /// Set for a script that runs at once, and may write.
    pub script: Option<Script>,
}

/// A call of `EVAL`, `EVALSHA` or `FCALL`.
#[derive(Clone)]
pub(super) struct Script {
    /// The positions of the bulk string with the command.
    pub command: Range<u64>,
    pub refusals: Refusals,
}

/// The states in which Redis is certain to refuse a script at the same point as its read-only form.
#[derive(Clone, Copy, Default)]
pub(super) struct Refusals {
    pub on_replica: bool,
    pub without_memory: bool,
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

/// The way in which a caller finds the end of a reply.
#[derive(Clone, Copy)]
pub(super) enum Framing {
    /// `is_head` says that the reply has no body whatever its headers announce.
    Http {
        is_head: bool,
    },
    /// The protocol is known to have lengths or delimiters, or its connection has outlived a reply.
    Delimited,
    Unknown,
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
