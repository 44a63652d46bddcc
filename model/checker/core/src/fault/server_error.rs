//! The errors with which the step `intercept` can answer a request. An adapter knows their bytes, and the requests that
//! can get them.

/// An error that a server, or a gateway in front of it, returns in place of a reply.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum ServerError {
    /// HTTP 429.
    TooManyRequests,
    /// HTTP 503.
    ServiceUnavailable,
    /// SQLSTATE 40001 of PostgreSQL.
    SerializationFailure,
    /// SQLSTATE 40P01 of PostgreSQL, and error 1213 of MySQL.
    Deadlock,
    /// SQLSTATE 57P01 of PostgreSQL, and error 1053 of MySQL. The connection ends.
    Shutdown,
    /// `LOADING` of Redis.
    Loading,
    /// `READONLY` of Redis.
    ReadOnly,
    /// `OOM` of Redis.
    OutOfMemory,
    /// HTTP 500.
    InternalServerError,
    /// HTTP 502.
    BadGateway,
    /// HTTP 504.
    GatewayTimeout,
    /// `UNAVAILABLE` of gRPC.
    Unavailable,
    /// `DEADLINE_EXCEEDED` of gRPC.
    DeadlineExceeded,
}

impl ServerError {
    /// All errors, the refusals first.
    pub const ALL: [ServerError; 13] = [
        ServerError::TooManyRequests,
        ServerError::ServiceUnavailable,
        ServerError::SerializationFailure,
        ServerError::Deadlock,
        ServerError::Shutdown,
        ServerError::Loading,
        ServerError::ReadOnly,
        ServerError::OutOfMemory,
        ServerError::InternalServerError,
        ServerError::BadGateway,
        ServerError::GatewayTimeout,
        ServerError::Unavailable,
        ServerError::DeadlineExceeded,
    ];

    /// Its word in a step.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            ServerError::TooManyRequests => "429",
            ServerError::ServiceUnavailable => "503",
            ServerError::SerializationFailure => "serialization-failure",
            ServerError::Deadlock => "deadlock",
            ServerError::Shutdown => "shutdown",
            ServerError::Loading => "LOADING",
            ServerError::ReadOnly => "READONLY",
            ServerError::OutOfMemory => "OOM",
            ServerError::InternalServerError => "500",
            ServerError::BadGateway => "502",
            ServerError::GatewayTimeout => "504",
            ServerError::Unavailable => "UNAVAILABLE",
            ServerError::DeadlineExceeded => "DEADLINE_EXCEEDED",
        }
    }

    /// Whether the request has no effect. Otherwise the server carries it out, and only its reply is replaced.
    #[must_use]
    pub const fn is_refusal(self) -> bool {
        (self as usize) < ServerError::InternalServerError as usize
    }

    /// The verb before `with` in a step.
    pub(crate) const fn verb(self) -> &'static str {
        if self.is_refusal() { "refuse" } else { "fail" }
    }
}
