//! Sends the operations of a workload to the nodes of a running system, and classifies the answers.
//!
//! An operation counts as refused only if it was never sent, or if the server's protocol says that
//! it had no effect. After any other error, its outcome is unknown.

mod command;
mod consumer;
mod etcd;
mod http;
mod nats;
mod postgres;
mod redis;
mod transcript;
mod values;

pub(super) use command::request_of;
pub(super) use values::with_value_size;

use super::assertions::AssertionFiles;
use super::system::{ClientKind, Login, Promise, Topology};
use super::workload::{ClientOp, ClientRet, ErasedWorkload, Workload};
use crate::{Task, lock};
use schism::NodeId;
use schism::history::Outcome;
use schism::spec::workload::{Op, Ret};
use schism_linux_kernel::START_VARIABLE;
use schism_recording::trace::{ClientError, ClientErrorKind, Exchange};
use schism_search::any_node::{AnyOp, AnyRet};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout, timeout_at};
use values::{format_value, parse_number};

/// Longest accepted answer, in bytes.
const ANSWER_MAX: usize = 2 << 20;
/// Number of redirects that one operation follows.
const REDIRECTS_MAX: usize = 5;
/// How long the first client command of a cluster may take to start.
const COMMAND_START_MAX: Duration = Duration::from_secs(5);
/// The error of a delete that the server has skipped.
const NOTHING_TO_DELETE: &str = "there was no value to delete";
/// The key that holds the owner of the lock.
const LOCK_KEY: &str = "lock";

/// How clients reach one node.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    pub address: SocketAddr,
    /// The address by which the other nodes know it, and which they name in redirects.
    pub public_address: SocketAddr,
    /// The words of the client's command; empty for a built-in client.
    pub command: Vec<String>,
    /// `false` if its role has no client.
    pub serves_clients: bool,
}

/// The clients of one cluster.
#[derive(Clone)]
pub(super) struct Clients(Arc<Shared>);

struct Shared {
    system: Arc<Topology>,
    endpoints: Vec<Endpoint>,
    timeout: Duration,
    /// Whether this code runs in the simulated kernel.
    is_simulated: bool,
    /// How long a client command took from its start to its first answer.
    command_start: OnceLock<Duration>,
    /// The first result with which a client command has acknowledged each kind of write.
    acknowledgements: Mutex<BTreeMap<String, serde_json::Value>>,
    /// Describes an unreadable answer to a write that is not in the history.
    unrecorded_problem: Mutex<Option<String>>,
    /// Counts the calls of [`Clients::note_replaced_reply`].
    replaced_replies: AtomicU64,
    /// The files for the assertions of client commands, in real time.
    assertions: OnceLock<AssertionFiles>,
    /// Set once the stream of NATS exists.
    stream: OnceCell<()>,
    consumers: consumer::Consumers,
    /// The tasks that renew the leases of etcd's locks.
    renewals: Mutex<Vec<Task>>,
}

/// The result of a request.
pub(super) struct Reply<R> {
    pub outcome: Outcome<R>,
    /// The answer as the client gave it.
    pub answer: Option<ClientRet>,
    /// The node that got the request last, after all redirects.
    pub node: NodeId,
    /// Why the operation did not succeed.
    pub problem: Option<Problem>,
    /// The connection to the node that was asked first, if it can be used again.
    pub connection: Option<Connection>,
    /// The requests and the answers in the protocol of the server.
    pub exchanges: Vec<Exchange>,
}

impl Reply<()> {
    /// Converts the client's answer to that of a workload.
    fn read<R>(self, op: &dyn fmt::Display, convert: &dyn Fn(&ClientRet) -> Option<R>) -> Reply<R> {
        let Reply { outcome, answer, node, mut problem, connection, exchanges } = self;
        let outcome = match (answer.as_ref().and_then(convert), outcome) {
            (Some(ret), _) => Outcome::Ok(ret),
            (None, Outcome::Refused) => Outcome::Refused,
            (None, _) => Outcome::Unknown,
        };
        if let (Outcome::Unknown, Some(ClientRet::Own(result))) = (&outcome, &answer) {
            let result = excerpt(result.to_string());
            let text = format!("`JsonSpec::answer` cannot read the result `{result}` of `{op}`");
            problem = Some(Problem::Unreadable(text));
        }
        Reply { outcome, answer, node, problem, connection, exchanges }
    }
}

/// Why an operation did not succeed, in the words of the server or the client command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Problem {
    /// An error that a fault can cause.
    Error(String),
    /// See [`RequestError::NotSent`].
    NotSent(String),
    /// See [`RequestError::TimedOut`].
    TimedOut(String),
    /// See [`RequestError::Ended`].
    Ended(String),
    /// See [`RequestError::Migrating`].
    Migrating(String),
    /// An error that points to a mistake in the target file, such as a wrong password.
    Setup(String),
    /// An answer has come, but has none of the expected forms.
    Unreadable(String),
    /// A read returned these bytes, which no client writes. They are escaped.
    Garbage(String),
}

impl Problem {
    pub(super) fn text(&self) -> &str {
        let (Problem::Error(text)
        | Problem::NotSent(text)
        | Problem::TimedOut(text)
        | Problem::Ended(text)
        | Problem::Migrating(text)
        | Problem::Setup(text)
        | Problem::Unreadable(text)
        | Problem::Garbage(text)) = self;
        text
    }

    /// Whether it points to a mistake in the target file if it persists without faults.
    pub(super) const fn suggests_mistake(&self) -> bool {
        matches!(self, Self::Setup(_) | Self::Ended(_) | Self::Unreadable(_) | Self::Garbage(_))
    }
}

impl From<Problem> for ClientError {
    fn from(problem: Problem) -> ClientError {
        let kind = match problem {
            Problem::NotSent(_) => ClientErrorKind::NotSent,
            Problem::TimedOut(_) => ClientErrorKind::TimedOut,
            Problem::Ended(_) => ClientErrorKind::ClientEnded,
            _ => ClientErrorKind::Other,
        };
        ClientError { kind, text: problem.to_string() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// How a request to one node failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum RequestError {
    /// The operation had no effect, and never will.
    Refused(String),
    /// The operation needs an earlier answer that the client does not have.
    NotSent(String),
    /// Refused until the operator completes a migration of its keys.
    Migrating(String),
    /// Refused because of the set-up.
    Denied(String),
    /// The answer leaves open whether the operation took effect.
    Unknown(String),
    /// The operation took effect on this server, and may still be lost. No target file can declare this a refusal.
    Unconfirmed(String),
    /// There is no complete answer, so the connection cannot be used again.
    Disconnected(String),
    /// No answer came in time, so the connection cannot be used again.
    TimedOut(String),
    /// The other side does not speak the protocol.
    Protocol(String),
    /// The server has accepted a write, and does not say whether it will take effect.
    Accepted(String),
    /// The client command has ended without an answer.
    Ended(String),
    Garbage(String),
    /// The operation had no effect, and belongs to this `host:port`.
    Redirect {
        authority: String,
        resend: Resend,
    },
}

/// How a request is sent again after a redirect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Resend {
    Unchanged,
    /// With this HTTP path.
    Path(String),
    /// After Redis's `ASKING`, because the node is still importing the slot.
    Asking,
}

type Result<T> = std::result::Result<T, RequestError>;

impl From<std::io::Error> for RequestError {
    fn from(error: std::io::Error) -> RequestError {
        RequestError::Disconnected(error.to_string())
    }
}

impl RequestError {
    /// The same error, if it happened before anything was sent that could take effect.
    fn before_effect(self) -> RequestError {
        match self {
            Self::Unknown(text) | Self::Disconnected(text) => Self::Refused(text),
            other => other,
        }
    }

    fn classify<R>(self) -> (Outcome<R>, Problem) {
        match self {
            Self::Refused(text) => (Outcome::Refused, Problem::Error(text)),
            Self::NotSent(text) => (Outcome::Refused, Problem::NotSent(text)),
            Self::TimedOut(text) => (Outcome::Unknown, Problem::TimedOut(text)),
            Self::Migrating(text) => (Outcome::Refused, Problem::Migrating(text)),
            Self::Denied(text) => (Outcome::Refused, Problem::Setup(text)),
            Self::Unknown(text) | Self::Unconfirmed(text) | Self::Disconnected(text) => {
                (Outcome::Unknown, Problem::Error(text))
            }
            Self::Protocol(text) => (Outcome::Unknown, Problem::Unreadable(text)),
            Self::Accepted(text) => (Outcome::Unknown, Problem::Setup(text)),
            Self::Ended(text) => (Outcome::Unknown, Problem::Ended(text)),
            Self::Garbage(text) => (Outcome::Unknown, Problem::Garbage(text)),
            Self::Redirect { .. } => {
                (Outcome::Refused, Problem::Error(format!("more than {REDIRECTS_MAX} redirects")))
            }
        }
    }
}

/// The leader that a node reports, by the ids that the system itself gives to its nodes.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Leadership {
    pub node: Option<String>,
    /// The leader that it follows. It is `node` if the node leads.
    pub leader: Option<String>,
}

impl Leadership {
    pub(super) fn leads(&self) -> bool {
        self.leader.is_some() && self.leader == self.node
    }
}

/// A client's connection to a node.
pub(super) struct Connection(Driver);

enum Driver {
    Redis(Box<redis::Connection>),
    Etcd(Box<etcd::Connection>),
    Postgres(Box<postgres::Connection>),
    Nats(Box<nats::Connection>),
    Http(Box<http::Connection>),
    Command(Box<command::Connection>),
}

impl Driver {
    async fn execute(&mut self, op: &ClientOp, node: NodeId, shared: &Shared) -> Result<ClientRet> {
        let op = match (op, &mut *self) {
            (ClientOp::BuiltIn(op), _) => op,
            (ClientOp::Delete(key), _) => {
                return self
                    .delete(*key, node, shared)
                    .await
                    .map(|()| ClientRet::BuiltIn(Ret::Done));
            }
            (ClientOp::Stream(op), driver) => {
                let consumers = &shared.consumers;
                let answer = match driver {
                    Driver::Redis(redis) => redis.execute_on_stream(op, shared.timeout).await?,
                    Driver::Nats(nats) => nats.execute_on_stream(op, consumers).await?,
                    Driver::Command(command) => {
                        let request = ClientOp::Own(consumers.request(op));
                        consumers.read_result(op, &command.execute_own(&request, node).await?)?
                    }
                    _ => return Err(unsupported(op)),
                };
                return Ok(ClientRet::Own(super::workload::stream::to_result(&answer)));
            }
            (own, Driver::Command(connection)) => {
                return connection.execute_own(own, node).await.map(ClientRet::Own);
            }
            (own, _) => return Err(unsupported(own)),
        };
        let answer = match self {
            Driver::Redis(connection) => connection.execute(op, shared).await,
            Driver::Etcd(connection) => connection.execute(op, shared).await,
            Driver::Postgres(connection) => connection.execute(op, shared).await,
            Driver::Nats(connection) => connection.execute(op).await,
            Driver::Http(connection) => connection.execute(op).await,
            Driver::Command(connection) => connection.execute(op, node).await,
        };
        Ok(ClientRet::BuiltIn(normalize(op, answer?)))
    }

    async fn delete(&mut self, key: u64, node: NodeId, shared: &Shared) -> Result<()> {
        match self {
            Driver::Redis(connection) => connection.delete(key, shared.timeout).await,
            Driver::Etcd(connection) => connection.delete(key).await,
            Driver::Postgres(connection) => connection.delete(key).await,
            Driver::Nats(connection) => connection.delete(key).await,
            Driver::Http(connection) => connection.delete(key).await,
            Driver::Command(connection) => connection.delete(key, node).await,
        }
    }

    /// Whether the other side has closed the connection while it was idle.
    fn is_closed(&self) -> bool {
        match self {
            Driver::Redis(connection) => connection.is_closed(),
            Driver::Postgres(connection) => connection.is_closed(),
            Driver::Etcd(_) | Driver::Nats(_) | Driver::Http(_) | Driver::Command(_) => false,
        }
    }
}

impl Clients {
    pub(super) fn new(
        system: Arc<Topology>,
        endpoints: Vec<Endpoint>,
        timeout: Duration,
        is_simulated: bool,
    ) -> Clients {
        Clients(Arc::new(Shared {
            system,
            endpoints,
            timeout,
            is_simulated,
            command_start: OnceLock::new(),
            acknowledgements: Mutex::default(),
            unrecorded_problem: Mutex::default(),
            replaced_replies: AtomicU64::new(0),
            assertions: OnceLock::new(),
            stream: OnceCell::new(),
            consumers: consumer::Consumers::default(),
            renewals: Mutex::default(),
        }))
    }

    /// Lets client commands write their assertions to these files.
    pub(super) fn record_assertions(&self, files: AssertionFiles) {
        self.0.assertions.get_or_init(|| files);
    }

    /// Notes that an injected error has replaced the reply to a request that the server has carried out. The refusals
    /// and redirects of the target file then apply to no open request, because a client command can share its
    /// connections between operations.
    pub(super) fn note_replaced_reply(&self) {
        self.0.replaced_replies.fetch_add(1, Ordering::Relaxed);
    }

    /// Lets the simulated kernel start each client command as far as it can share that with later starts.
    pub(super) fn rehearse(&self) {
        let endpoints = self.0.endpoints.iter().filter(|it| it.serves_clients);
        let commands: BTreeSet<&[String]> = endpoints.map(|it| &it.command[..]).collect();
        for words in commands.into_iter().filter(|words| !words.is_empty()) {
            // Ignore errors: the first request reports them.
            let _ = command::new_command(words, &self.0).env(START_VARIABLE, "rehearsal").spawn();
        }
    }

    /// How long a new client may take to start. Only commands need time for that.
    pub(super) fn start_max(&self) -> Duration {
        match self.0.system.clients.kind.command() {
            Some(_) => self.0.command_start.get().map_or(COMMAND_START_MAX, |start| *start * 2),
            None => Duration::ZERO,
        }
    }

    /// Requests an operation, through this connection or a new one. Returns within the timeout,
    /// plus the time that a client command takes to start.
    pub(super) async fn request<W: Workload>(
        &self,
        node: NodeId,
        connection: Option<Connection>,
        op: &W::Op,
    ) -> Reply<W::Ret> {
        let reply = self.send(node, connection, &W::to_request(op)).await;
        if let Some(Problem::Unreadable(text)) = &reply.problem
            && !W::is_read(op)
        {
            let text = format!("the answer of {} to `{op}` could not be read: {text}", reply.node);
            *lock(&self.0.unrecorded_problem) = Some(text);
        }
        reply.read(op, &|answer| W::from_answer(op, answer))
    }

    /// Describes an unreadable answer that a write of [`Clients::request`] has got since the last call.
    pub(super) fn take_unrecorded_problem(&self) -> Option<String> {
        lock(&self.0.unrecorded_problem).take()
    }

    /// Like [`Clients::request`], for an operation of any workload.
    pub(super) async fn request_erased(
        &self,
        workload: &ErasedWorkload,
        node: NodeId,
        connection: Option<Connection>,
        op: &AnyOp,
    ) -> Reply<AnyRet> {
        let mut reply = self.send(node, connection, &(workload.to_request)(op)).await;
        // A linearizable store may skip a delete only if the key has no value, which is the effect of a delete.
        if self.0.system.claims.promise == Promise::Linearizable
            && reply.problem.take_if(|problem| problem.text() == NOTHING_TO_DELETE).is_some()
        {
            reply.answer = Some(ClientRet::BuiltIn(Ret::Done));
        }
        reply.read(op, &|answer| (workload.from_answer)(op, answer))
    }

    /// Like [`Clients::request`], without reading the answer.
    pub(super) async fn send(
        &self,
        mut node: NodeId,
        connection: Option<Connection>,
        op: &ClientOp,
    ) -> Reply<()> {
        let mut driver = connection.map(|kept| kept.0).filter(|driver| !driver.is_closed());
        let (result, exchanges) =
            transcript::record(node, self.follow_redirects(&mut node, &mut driver, op)).await;
        let (outcome, answer, problem) = match result.map_err(RequestError::classify) {
            Ok(answer) => (Outcome::Ok(()), Some(answer), None),
            Err((outcome, problem)) => (outcome, None, Some(problem)),
        };
        Reply { outcome, answer, node, problem, connection: driver.map(Connection), exchanges }
    }

    async fn follow_redirects(
        &self,
        node: &mut NodeId,
        driver: &mut Option<Driver>,
        op: &ClientOp,
    ) -> Result<ClientRet> {
        if let ClientOp::Incomplete(_) = op {
            // It is refused without starting a client.
            request_of(op)?;
        }
        let mut deadline = Instant::now() + self.0.timeout;
        if driver.is_none() {
            deadline += self.start_max();
        }
        let mut result = self.attempt((*node, &Resend::Unchanged), driver, op, deadline).await;
        for _ in 0..REDIRECTS_MAX {
            let Err(RequestError::Redirect { authority, resend }) = &result else { break };
            *node = self.node_at(authority)?;
            transcript::redirected(*node);
            result = self.attempt((*node, resend), &mut None, op, deadline).await;
        }
        result
    }

    /// The node that a redirect names. Requests and passwords go to no other address.
    fn node_at(&self, authority: &str) -> Result<NodeId> {
        let address = authority.replace("localhost:", "127.0.0.1:").parse().ok();
        let is_named =
            |node: &Endpoint| [node.address, node.public_address].map(Some).contains(&address);
        self.0.endpoints.iter().position(is_named).map(NodeId::from_index).ok_or_else(|| {
            let authority = excerpt(authority);
            RequestError::Refused(format!(
                "redirected to {authority}, which is no node of the cluster"
            ))
        })
    }

    /// Sends the request to one node. Leaves the connection in `kept` if it can be used again.
    async fn attempt(
        &self,
        (node, resend): (NodeId, &Resend),
        kept: &mut Option<Driver>,
        op: &ClientOp,
        deadline: Instant,
    ) -> Result<ClientRet> {
        let replaced_before = self.0.replaced_replies.load(Ordering::Relaxed);
        let work = async {
            if kept.is_none() {
                *kept =
                    Some(self.connect(node, resend).await.map_err(RequestError::before_effect)?);
            }
            kept.as_mut().expect("it has just connected").execute(op, node, &self.0).await
        };
        let result = timeout_at(deadline, Box::pin(work)).await.unwrap_or_else(|_| {
            Err(match kept {
                Some(Driver::Command(connection)) => connection.unended_answer(),
                _ => None,
            }
            .unwrap_or_else(|| RequestError::TimedOut(self.describe_timeout())))
        });
        if let Err(
            RequestError::Disconnected(_)
            | RequestError::TimedOut(_)
            | RequestError::Protocol(_)
            | RequestError::Accepted(_)
            | RequestError::Ended(_)
            | RequestError::Denied(_),
        ) = result
        {
            *kept = None;
        }
        if self.0.replaced_replies.load(Ordering::Relaxed) != replaced_before {
            return result;
        }
        result.map_err(|error| self.apply_own_errors(error))
    }

    /// Applies the refusals and redirects of the target file to an error of the server.
    fn apply_own_errors(&self, error: RequestError) -> RequestError {
        let (RequestError::Unknown(text) | RequestError::Refused(text)) = &error else {
            return error;
        };
        let own = &self.0.system.clients.own_errors;
        match own.redirect_target(text).and_then(|name| self.address_of(name)) {
            Some(address) => {
                RequestError::Redirect { authority: address.to_string(), resend: Resend::Unchanged }
            }
            None if own.is_refusal(text) => RequestError::Refused(text.clone()),
            None => error,
        }
    }

    /// The address of the only server that has this `{id}`, host, port or `host:port`.
    fn address_of(&self, name: &str) -> Option<SocketAddr> {
        let name = name.replace("localhost", "127.0.0.1");
        let mut named = (1..).zip(&self.0.endpoints).filter(|(number, node)| {
            let host = self.0.system.name_of(NodeId(*number));
            let id = self.0.system.replica_number(NodeId(*number)).to_string();
            let mut names = [node.address, node.public_address].into_iter().flat_map(|it| {
                let port = it.port();
                [it.to_string(), it.ip().to_string(), port.to_string(), format!("{host}:{port}")]
            });
            node.serves_clients && (name == host || name == id || names.any(|it| it == name))
        });
        named.next().filter(|_| named.next().is_none()).map(|(_, node)| node.address)
    }

    fn describe_timeout(&self) -> String {
        let limit = self.0.timeout.as_millis();
        let late = format!("no answer within {limit} ms (`client-timeout`)");
        // Until a client command has answered once, it is as likely the cause as the node.
        if self.0.system.clients.kind.command().is_some() && self.0.command_start.get().is_none() {
            format!("{late} and the {COMMAND_START_MAX:?} that the client command gets to start")
        } else {
            late
        }
    }

    async fn connect(&self, node: NodeId, resend: &Resend) -> Result<Driver> {
        let endpoint = &self.0.endpoints[node.index()];
        let (address, login) = (endpoint.address, &self.0.system.clients.login);
        let client = if endpoint.serves_clients {
            &self.0.system.clients.kind
        } else {
            &ClientKind::Missing
        };
        Ok(match client {
            ClientKind::Missing => {
                return Err(RequestError::Refused("it serves no clients".to_owned()));
            }
            ClientKind::Redis(options) => Driver::Redis(
                redis::Connection::open(address, *options, login, resend).await?.into(),
            ),
            ClientKind::Etcd(options) => {
                Driver::Etcd(etcd::Connection::open(address, *options, login).await?.into())
            }
            ClientKind::Postgres(options) => Driver::Postgres(
                postgres::Connection::open(address, *options, &self.0).await?.into(),
            ),
            ClientKind::Nats(options) => {
                Driver::Nats(nats::Connection::open(address, *options, &self.0).await?.into())
            }
            ClientKind::Http { path } => {
                let path = if let Resend::Path(redirected) = resend { redirected } else { path };
                Driver::Http(http::Connection::new(address, path, login)?.into())
            }
            ClientKind::Command(_) => {
                Driver::Command(command::Connection::start(endpoint, Arc::clone(&self.0))?.into())
            }
        })
    }

    /// Which leader a node follows; `None` if it does not answer in time. Leaves the connection in `kept` after
    /// a success.
    pub(super) async fn leadership(
        &self,
        node: NodeId,
        kept: &mut Option<Connection>,
    ) -> Option<Leadership> {
        let ask = async {
            let mut driver = match kept.take() {
                Some(Connection(driver)) => driver,
                None => self.connect(node, &Resend::Unchanged).await?,
            };
            let leadership = match &mut driver {
                Driver::Etcd(connection) => connection.leadership().await,
                Driver::Nats(connection) => connection.leadership().await,
                Driver::Redis(connection) => connection.leadership().await,
                _ => Ok(Leadership::default()),
            };
            *kept = leadership.is_ok().then_some(Connection(driver));
            leadership
        };
        timeout(self.0.timeout, ask).await.ok().map(Result::unwrap_or_default)
    }
}

/// Gives equal answers one form, so that reports and digests do not depend on the order of a set.
fn normalize(op: &Op, answer: Ret) -> Ret {
    match (op, answer) {
        (Op::Members(_), Ret::Values(mut members)) => {
            members.sort_unstable();
            Ret::Values(members)
        }
        (Op::Count(_), Ret::Value(None)) => Ret::Value(Some(0)),
        (_, answer) => answer,
    }
}

async fn open_stream(address: SocketAddr) -> Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Reads a line, without its ending.
async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> Result<String> {
    read_line_with(stream, &mut Vec::new()).await
}

/// The same. If this is cancelled, `start` has the bytes so far.
async fn read_line_with(
    stream: &mut (impl AsyncBufRead + Unpin),
    start: &mut Vec<u8>,
) -> Result<String> {
    stream.take(ANSWER_MAX as u64).read_until(b'\n', start).await?;
    let line = std::mem::take(start);
    match line.last() {
        Some(b'\n') => Ok(String::from_utf8_lossy(line.trim_ascii_end()).into_owned()),
        _ if line.len() == ANSWER_MAX => Err(unexpected(&line)),
        _ => Err(std::io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed").into()),
    }
}

/// Reads the number of bytes that `length` states, and the CRLF after them.
async fn read_payload(stream: &mut (impl AsyncBufRead + Unpin), length: &str) -> Result<Vec<u8>> {
    let parsed = length.parse().ok().filter(|length| *length <= ANSWER_MAX);
    let length: usize = parsed.ok_or_else(|| unexpected(length))?;
    let mut payload = vec![0; length + 2];
    stream.read_exact(&mut payload).await?;
    payload.truncate(length);
    Ok(payload)
}

fn key_name(key: u64) -> String {
    format!("k{key}")
}

/// Parses a stored list: numbers with spaces between them.
fn parse_list(bytes: impl AsRef<[u8]>) -> Result<Vec<i64>> {
    bytes.as_ref().split(|byte| *byte == b' ').map(parse_number).collect()
}

/// The start of foreign bytes, as one line that is safe to print.
fn excerpt(bytes: impl AsRef<[u8]>) -> String {
    const BYTES_MAX: usize = 400;
    let bytes = bytes.as_ref().trim_ascii();
    let mut text = String::new();
    for chunk in bytes[..bytes.len().min(BYTES_MAX)].utf8_chunks() {
        for c in chunk.valid().chars() {
            if c.is_control() { text.extend(c.escape_debug()) } else { text.push(c) }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    if bytes.len() > BYTES_MAX { text + "..." } else { text }
}

/// The message of an error, followed by those of its causes.
fn with_causes(error: &(dyn std::error::Error + 'static)) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    excerpt(chain.map(ToString::to_string).collect::<Vec<String>>().join(": "))
}

fn unexpected(answer: impl AsRef<[u8]>) -> RequestError {
    RequestError::Protocol(format!("unexpected answer: {}", excerpt(answer)))
}

/// The error for a delete that the server has skipped. That server may lag behind, unless it is linearizable.
fn nothing_to_delete() -> RequestError {
    RequestError::Refused(NOTHING_TO_DELETE.to_owned())
}

fn unsupported(op: &impl fmt::Display) -> RequestError {
    RequestError::Denied(format!("this client cannot send `{op}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_no_number_are_shown_escaped() {
        assert_eq!(parse_number("7\n"), Ok(7));
        let escaped = r"\0\u{1b}[2J\xff".to_owned();
        assert_eq!(parse_number(b"\0\x1b[2J\xff"), Err(RequestError::Garbage(escaped)));
        assert_eq!(parse_list("1 2"), Ok(vec![1, 2]));
    }
}
