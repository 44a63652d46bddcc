//! The decoded requests and responses between the programs of an application. The adapter knows the protocols; this
//! is the form in which reports get their messages.

use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_history::seed::Seed;

pub use super::account::CLIENTS;

/// The kind of an attempt to connect that has failed.
pub const CONNECT: &str = "connect";
/// The kind of the request that begins a session.
pub const LOGIN: &str = "LOGIN";
/// The kind of a request that only prepares a statement.
pub const PREPARE: &str = "PREPARE";

/// Repeating a request with one of these verbs does no harm.
const HARMLESS_VERBS: [&str; 24] = [
    "GET",
    "HEAD",
    "OPTIONS",
    "SELECT",
    "SHOW",
    "BEGIN",
    "ROLLBACK",
    "PING",
    "INFO",
    "HELLO",
    "AUTH",
    "CLIENT",
    "MGET",
    "HGET",
    "HGETALL",
    "EXISTS",
    "LLEN",
    "LRANGE",
    "SMEMBERS",
    "SISMEMBER",
    "SORT",
    CONNECT,
    LOGIN,
    PREPARE,
];

/// The calls of a fully recorded run, in the order of their requests.
#[derive(Clone, Default, Debug)]
pub struct TrafficRecord {
    pub calls: Vec<Call>,
    /// Number of earlier calls for which there was no room.
    pub omitted: u64,
}

/// A request with its response, or a message that needs none.
#[derive(Clone, Debug)]
pub struct Call {
    /// The machine of the tests follows the last node.
    pub client: NodeId,
    pub server: NodeId,
    /// Identifies the run of a test command that has opened the connection.
    pub test: Option<u32>,
    pub connection: u64,
    /// The request without its data, such as `POST /orders/*`. Empty if it is not known to be a request.
    pub kind: String,
    pub request: Leg,
    pub response: Option<Leg>,
    pub is_server_error: bool,
    /// Whether the response is an error of a database, whoever is to blame.
    pub is_rejected: bool,
    /// Whether it is known to need no response.
    pub is_one_way: bool,
    /// The first end of its connection.
    pub closing: Option<Closing>,
    /// The change that a step has made to its response.
    pub fault: Option<ReplyFault>,
}

/// The effect of a step `intercept` on the bytes of a response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplyFault {
    /// The request had no effect, and got an error.
    Refused,
    /// An error took the place of the server's response, which had this status.
    Replaced(String),
    /// Another fault happened after this number of bytes.
    Truncated(u64),
    /// It was sent in small pieces.
    Slowed,
}

/// A FIN or a reset.
#[derive(Clone, Copy, Debug)]
pub struct Closing {
    /// The node that has sent it.
    pub by: NodeId,
    pub at: Moment,
    pub is_reset: bool,
}

impl Call {
    /// A call without content.
    #[must_use]
    pub fn between(client: NodeId, server: NodeId, test: Option<u32>) -> Call {
        let (connection, kind, request, response, is_server_error, is_rejected) =
            Default::default();
        Call {
            client,
            server,
            test,
            connection,
            kind,
            request,
            response,
            is_server_error,
            is_rejected,
            is_one_way: false,
            closing: None,
            fault: None,
        }
    }

    #[must_use]
    pub const fn expects_response(&self) -> bool {
        !self.kind.is_empty()
    }

    /// The request and the response, each with its sender and its receiver.
    pub fn legs(&self) -> impl DoubleEndedIterator<Item = ([NodeId; 2], &Leg)> + Clone {
        let response = self.response.iter().map(|leg| ([self.server, self.client], leg));
        [([self.client, self.server], &self.request)].into_iter().chain(response)
    }

    pub fn verb(&self) -> &str {
        self.kind.split(' ').next().unwrap_or_default()
    }

    pub fn may_write(&self) -> bool {
        !HARMLESS_VERBS.contains(&self.verb())
    }

    pub fn has(&self, id: &str) -> bool {
        self.legs().any(|(_, leg)| leg.content.has(id))
    }

    pub const fn is_error(&self) -> bool {
        self.is_server_error || self.is_rejected
    }

    /// Whether the server has sent all of a response, and none of it stayed behind after its start had arrived.
    pub fn has_whole_response(&self) -> bool {
        self.response.as_ref().is_some_and(|leg| !leg.is_partial())
    }

    pub fn has_lost_response(&self) -> bool {
        self.response.as_ref().is_some_and(Leg::is_lost)
    }

    /// A request without a response may only be waiting for data, so that alone does not count.
    pub fn has_failed(&self) -> bool {
        self.is_server_error
            || self.legs().any(|(_, leg)| leg.is_lost() && !leg.content.text.is_empty())
    }

    pub fn is_troubled(&self) -> bool {
        self.has_failed() || (self.expects_response() && !self.has_whole_response())
    }

    pub fn has_succeeded_by(&self, at: Moment) -> bool {
        let whole = self.response.as_ref().filter(|leg| !leg.is_partial());
        !self.is_server_error && whole.and_then(|leg| leg.arrived).is_some_and(|it| it <= at)
    }

    /// Whether the server of this call has sent the other one while it was working on this one.
    pub fn encloses(&self, other: &Call) -> bool {
        let sent = other.request.sent;
        self.server == other.client
            && self.request.arrived.is_some_and(|arrived| arrived <= sent)
            && self.response.as_ref().is_none_or(|response| sent <= response.sent)
    }
}

/// One message of a call.
#[derive(Clone, Default, Debug)]
pub struct Leg {
    pub content: Content,
    pub sent: Moment,
    /// When its first part reached an open socket.
    pub arrived: Option<Moment>,
    /// Number of its parts that never did.
    pub missing_parts: u32,
    /// Whether its sender has announced more bytes than it has sent.
    pub is_unfinished: bool,
    /// Whether a packet of it was lost, or found its socket closed. A retransmission may still have arrived.
    pub is_dropped: bool,
}

impl Leg {
    /// Whether only its start has arrived.
    pub const fn is_partial(&self) -> bool {
        self.arrived.is_some() && (self.missing_parts > 0 || self.is_unfinished)
    }

    pub const fn is_lost(&self) -> bool {
        self.is_dropped && self.arrived.is_none()
    }
}

/// The readable part of a message.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Content {
    /// One line without secrets.
    pub text: String,
    /// Sorted digests of the words of its data. So an id is found in a cookie, although no cookie is kept.
    words: Vec<u64>,
}

impl Content {
    #[must_use]
    pub fn new(text: String, data: &str) -> Content {
        let parts = words(data).flat_map(|word| word.split(['-', '_', '.']));
        let parts = parts.filter(|part| part.len() >= LONG_ID_MIN);
        let mut words = Vec::from_iter(words(data).chain(parts).map(digest));
        words.sort_unstable();
        words.dedup();
        Content { text, words }
    }

    /// `false` if the message could not be read.
    pub const fn has_data(&self) -> bool {
        !self.words.is_empty()
    }

    /// Whether the data has this word.
    #[must_use]
    pub fn has(&self, word: &str) -> bool {
        self.words.binary_search(&digest(word)).is_ok()
    }
}

/// A shorter id often equals other data by chance.
pub const LONG_ID_MIN: usize = 5;

fn digest(word: &str) -> u64 {
    Seed(0).fork_by_hash(word).0
}

/// The words of a text. A UUID, a decimal number and a placeholder such as `$1` are one word each.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"-_.$".contains(c));
    words.map(|word| word.trim_matches(['-', '.'])).filter(|word| !word.is_empty())
}
