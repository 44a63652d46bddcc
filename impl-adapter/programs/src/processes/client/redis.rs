//! A client of Redis, in the protocol RESP2. Transactions use `MULTI`, and conditional writes are
//! scripts. It never repeats a command by itself, since that could apply a write twice.

mod streams;

use super::{
    LOCK_KEY, Leadership, Login, RequestError, Resend, Result, Shared, excerpt, format_value,
    nothing_to_delete, open_stream, parse_number, read_line, read_payload, transcript, unexpected,
    unsupported,
};
use crate::processes::system::RedisOptions;
use schism::Spec;
use schism::spec::workload::{ACCOUNTS, Access, AnyWorkload, INITIAL_BALANCE, Op, Ret};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// The prefix that puts all keys into one slot of a cluster.
const HASH_TAG: &str = "{schism}";
/// Number of bytes that an error quotes of a string, which may be a large value.
const QUOTE_MAX: usize = 60;

const CAS: &str = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
    redis.call('set', KEYS[1], ARGV[2]) return 1";
const TRANSFER: &str = "local function balance(key) return redis.call('get', key) or ARGV[2] end
    if balance(KEYS[1]) - ARGV[1] < 0 then return 0 end
    redis.call('set', KEYS[1], balance(KEYS[1]) - ARGV[1])
    redis.call('set', KEYS[2], balance(KEYS[2]) + ARGV[1]) return 1";
const ACQUIRE: &str = "if (redis.call('get', KEYS[1]) or ARGV[1]) ~= ARGV[1] then return 0 end
    redis.call('set', KEYS[1], ARGV[1]) return 1";
const RELEASE: &str = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
    return redis.call('del', KEYS[1])";
const DRAIN: &str = "local all = redis.call('lrange', KEYS[1], 0, -1)
    redis.call('del', KEYS[1]) return all";

pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    address: SocketAddr,
    options: RedisOptions,
}

/// A reply of the server that is no error.
enum Frame {
    Nil,
    Integer(i64),
    /// A simple string or a bulk string.
    Bytes(Vec<u8>),
    Array(Vec<Frame>),
}

impl Frame {
    fn number(&self) -> Result<Option<i64>> {
        match self {
            Frame::Nil => Ok(None),
            Frame::Bytes(bytes) => parse_number(bytes).map(Some),
            Frame::Integer(number) => Ok(Some(*number)),
            Frame::Array(_) => Err(self.instead_of("a number")),
        }
    }

    /// The error for a reply of the wrong type.
    fn instead_of(&self, expected: &str) -> RequestError {
        let found = match self {
            Frame::Nil => "nil".to_owned(),
            Frame::Integer(number) => format!("the integer {number}"),
            Frame::Bytes(bytes) => {
                format!("the string `{}`", excerpt(&bytes[..bytes.len().min(QUOTE_MAX)]))
            }
            Frame::Array(_) => "an array".to_owned(),
        };
        unexpected(format!("{found} instead of {expected}"))
    }

    /// A stored value. Redis returns it as a string, even if it is a counter.
    fn value(&self) -> Result<Option<i64>> {
        match self {
            Frame::Nil | Frame::Bytes(_) => self.number(),
            _ => Err(self.instead_of("a string")),
        }
    }

    fn integer(&self) -> Result<i64> {
        match self {
            Frame::Integer(number) => Ok(*number),
            _ => Err(self.instead_of("an integer")),
        }
    }

    fn flag(&self) -> Result<bool> {
        match self {
            Frame::Integer(flag @ (0 | 1)) => Ok(*flag == 1),
            _ => Err(self.instead_of("the integer 0 or 1")),
        }
    }

    fn require_status(&self, status: &str) -> Result<()> {
        match self {
            Frame::Bytes(bytes) if bytes.eq_ignore_ascii_case(status.as_bytes()) => Ok(()),
            _ => Err(self.instead_of(status)),
        }
    }

    fn items(&self) -> Result<&[Frame]> {
        match self {
            Frame::Array(items) => Ok(items),
            _ => Err(self.instead_of("an array")),
        }
    }

    fn numbers(&self) -> Result<Vec<i64>> {
        self.items()?
            .iter()
            .map(|it| it.value()?.ok_or_else(|| it.instead_of("a string")))
            .collect()
    }
}

impl Connection {
    pub(super) async fn open(
        address: SocketAddr,
        options: RedisOptions,
        login: &Login,
        resend: &Resend,
    ) -> Result<Connection> {
        let mut connection =
            Connection { stream: BufReader::new(open_stream(address).await?), address, options };
        if let Some(password) = &login.password {
            let user = login.user.as_deref();
            let words: Vec<&str> = ["AUTH"].into_iter().chain(user).chain([&**password]).collect();
            transcript::leave_out(connection.call(&words, "")).await?;
        }
        if *resend == Resend::Asking {
            // It covers the next command, or the whole transaction if that is `MULTI`. `WAIT` has no key.
            connection.call(&["ASKING"], "").await?;
        }
        Ok(connection)
    }

    pub(super) fn is_closed(&self) -> bool {
        !self
            .stream
            .get_ref()
            .try_read(&mut [0])
            .is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    fn tag(&self) -> &'static str {
        if self.options.is_cluster { HASH_TAG } else { "" }
    }

    pub(super) async fn execute(&mut self, op: &Op, shared: &Shared) -> Result<Ret> {
        let result = match op {
            Op::Txn(accesses) => {
                self.transact(accesses, shared.system.mixes_plain_commands()).await?
            }
            _ => self.send_command(op).await?,
        };
        if !AnyWorkload::is_read(op) {
            self.wait_for_replicas(shared.timeout).await?;
        }
        Ok(result)
    }

    pub(super) async fn delete(&mut self, key: u64, timeout: Duration) -> Result<()> {
        match self.call(&["DEL"], &format!("{}k{key}", self.tag())).await?.flag()? {
            true => self.wait_for_replicas(timeout).await,
            false => Err(nothing_to_delete()),
        }
    }

    /// Waits until the last write counts; see [`RedisOptions::wait`].
    async fn wait_for_replicas(&mut self, timeout: Duration) -> Result<()> {
        let wait = self.options.wait;
        if wait == 0 {
            return Ok(());
        }
        // The limit 0 would mean no limit.
        let limit = (timeout.as_millis() / 2).max(1);
        // The write has taken effect on this server, so no error of `WAIT` is a refusal.
        match self
            .call(&["WAIT"], &format!("{wait} {limit}"))
            .await
            .and_then(|reply| reply.integer())
        {
            Ok(replicas) if replicas >= i64::from(wait) => Ok(()),
            Ok(_) => {
                Err(RequestError::Unconfirmed(format!("too few replicas confirmed `WAIT {wait}`")))
            }
            Err(RequestError::Protocol(text) | RequestError::Garbage(text)) => {
                Err(RequestError::Protocol(format!("WAIT: {text}")))
            }
            Err(error) => {
                Err(RequestError::Disconnected(format!("WAIT: {}", error.classify::<()>().1)))
            }
        }
    }

    async fn send_command(&mut self, op: &Op) -> Result<Ret> {
        let tag = self.tag();
        let (command, arguments): (&[&str], String) = match op {
            Op::Get(key) | Op::Count(key) => (&["GET"], format!("{tag}k{key}")),
            Op::Put(key, value) => (&["SET"], format!("{tag}k{key} {}", format_value(*value))),
            Op::Cas(key, old, new) => (&["EVAL", CAS], format!("1 {tag}k{key} {old} {new}")),
            Op::Insert(key, value) => (&["SADD"], format!("{tag}k{key} {value}")),
            Op::Members(key) => (&["SMEMBERS"], format!("{tag}k{key}")),
            Op::Add(key, amount) => (&["INCRBY"], format!("{tag}k{key} {amount}")),
            Op::Transfer { from, to, amount } => (
                &["EVAL", TRANSFER],
                format!("2 {tag}k{from} {tag}k{to} {amount} {INITIAL_BALANCE}"),
            ),
            Op::Balances => (&["MGET"], (0..ACCOUNTS).map(|key| format!("{tag}k{key} ")).collect()),
            Op::Acquire(owner) => (&["EVAL", ACQUIRE], format!("1 {tag}{LOCK_KEY} {owner}")),
            Op::Release(owner) => (&["EVAL", RELEASE], format!("1 {tag}{LOCK_KEY} {owner}")),
            Op::Enqueue(key, value) => (&["RPUSH"], format!("{tag}k{key} {value}")),
            Op::Dequeue(key) => (&["LPOP"], format!("{tag}k{key}")),
            Op::Drain(key) => (&["EVAL", DRAIN], format!("1 {tag}k{key}")),
            _ => return Err(unsupported(op)),
        };
        let reply = self.call(command, &arguments).await?;
        Ok(match op {
            Op::Get(_) | Op::Count(_) | Op::Dequeue(_) => Ret::Value(reply.value()?),
            Op::Members(_) | Op::Drain(_) => Ret::Values(reply.numbers()?),
            Op::Balances => {
                let balance = |item: &Frame| Ok(item.value()?.unwrap_or(INITIAL_BALANCE));
                Ret::Values(reply.items()?.iter().map(balance).collect::<Result<_>>()?)
            }
            Op::Cas(..) | Op::Transfer { .. } | Op::Acquire(_) => Ret::Flag(reply.flag()?),
            Op::Put(..) => reply.require_status("OK").map(|()| Ret::Done)?,
            _ => reply.integer().map(|_| Ret::Done)?,
        })
    }

    /// Runs a transaction. A register is a list with one element.
    async fn transact(&mut self, accesses: &[Access], is_mixed: bool) -> Result<Ret> {
        let (tag, mut commands) = (self.tag(), Vec::new());
        for access in accesses {
            let key = format!("{tag}k{}", access.key());
            match access {
                Access::Read(_) => commands.push(("LRANGE", format!("{key} 0 -1"))),
                Access::Append(_, value) => commands.push(("RPUSH", format!("{key} {value}"))),
                Access::Write(_, value) => {
                    commands.extend([("DEL", key.clone()), ("RPUSH", format!("{key} {value}"))]);
                }
            }
        }
        let replies = match &commands[..] {
            [(command, arguments)] if is_mixed => {
                Frame::Array(vec![self.call(&[command], arguments).await?])
            }
            _ => self.call_atomically(&commands, is_mixed).await?,
        };
        if replies.items()?.len() != commands.len() {
            return Err(unexpected("the wrong number of replies to EXEC"));
        }
        let mut reads = Vec::new();
        for (reply, (command, _)) in replies.items()?.iter().zip(commands) {
            match command {
                "LRANGE" => reads.push(reply.numbers()?),
                _ => _ = reply.integer()?,
            }
        }
        Ok(Ret::Reads(reads))
    }

    /// Sends commands with their arguments between `MULTI` and `EXEC`. If it `keeps_connection` after one of them has
    /// failed, later commands meet the state that the server has left behind.
    async fn call_atomically(
        &mut self,
        commands: &[(&str, String)],
        keeps_connection: bool,
    ) -> Result<Frame> {
        self.call(&["MULTI"], "").await?.require_status("OK")?;
        for (command, arguments) in commands {
            match self.call(&[command], arguments).await {
                Ok(reply) => reply.require_status("QUEUED")?,
                Err(error @ RequestError::Protocol(_)) => return Err(error),
                Err(error) => {
                    return Err(match self.call(&["DISCARD"], "").await {
                        Ok(_) => error,
                        Err(_) => RequestError::Disconnected(error.classify::<()>().1.to_string()),
                    });
                }
            }
        }
        self.send(&["EXEC"], "").await?;
        self.read_frame(0, keeps_connection).await
    }

    /// The ids of this node and of the master of the slot that has the keys.
    pub(super) async fn leadership(&mut self) -> Result<Leadership> {
        let text = |frame: &Frame| match frame {
            Frame::Bytes(bytes) => Some(excerpt(bytes)),
            _ => None,
        };
        let node = text(&self.call(&["CLUSTER", "MYID"], "").await?);
        let slot = self.call(&["CLUSTER", "KEYSLOT"], HASH_TAG).await?.number()?;
        for range in self.call(&["CLUSTER", "SLOTS"], "").await?.items()? {
            if let [first, last, master, ..] = range.items()?
                && (first.number()?..=last.number()?).contains(&slot)
            {
                return Ok(Leadership { node, leader: master.items()?.get(2).and_then(text) });
            }
        }
        Ok(Leadership { node, leader: None })
    }

    async fn call(&mut self, command: &[&str], arguments: &str) -> Result<Frame> {
        self.send(command, arguments).await?;
        self.read_frame(0, false).await
    }

    /// Sends the words of `command` as they are, and `arguments` split at spaces.
    async fn send(&mut self, command: &[&str], arguments: &str) -> Result<()> {
        let words: Vec<&str> =
            command.iter().copied().chain(arguments.split_whitespace()).collect();
        transcript::sent(words.join(" "));
        let mut request = format!("*{}\r\n", words.len());
        for word in words {
            request.push_str(&format!("${}\r\n{word}\r\n", word.len()));
        }
        Ok(self.stream.get_mut().write_all(request.as_bytes()).await?)
    }

    /// If it `keeps_connection`, it reads an array to its end even if an item is an error.
    async fn read_frame(&mut self, depth: u32, keeps_connection: bool) -> Result<Frame> {
        const DEPTH_MAX: u32 = 8;
        let line = read_line(&mut self.stream).await?;
        transcript::received(&line);
        match line.split_at_checked(1) {
            Some(("+", text)) => Ok(Frame::Bytes(text.into())),
            Some((":", text)) => text.parse().map(Frame::Integer).map_err(|_| unexpected(&line)),
            Some(("-", text)) if depth == 0 => Err(classify(text, self.address)),
            // One command of a transaction has failed, and Redis does not undo the others.
            Some(("-", text)) if keeps_connection => Err(RequestError::Unconfirmed(excerpt(text))),
            Some(("-", text)) => Err(RequestError::Disconnected(excerpt(text))),
            Some(("$" | "*", "-1")) => Ok(Frame::Nil),
            Some(("$", length)) => {
                let payload = read_payload(&mut self.stream, length).await?;
                transcript::received(&payload);
                Ok(Frame::Bytes(payload))
            }
            Some(("*", length)) if depth < DEPTH_MAX => {
                let (mut items, mut error) = (Vec::new(), None);
                for _ in 0..length.parse::<u32>().map_err(|_| unexpected(&line))? {
                    match Box::pin(self.read_frame(depth + 1, keeps_connection)).await {
                        Err(failed @ RequestError::Unconfirmed(_)) => {
                            error = error.or(Some(failed));
                        }
                        item => items.push(item?),
                    }
                }
                error.map_or(Ok(Frame::Array(items)), Err)
            }
            _ => Err(unexpected(&line)),
        }
    }
}

/// Classifies an error by its first word. Redis sends the listed ones before it runs a command.
/// Proxies and compatible servers use `ERR` and others for timeouts, too.
fn classify(error: &str, server: SocketAddr) -> RequestError {
    match error.split(' ').collect::<Vec<&str>>()[..] {
        [kind @ ("MOVED" | "ASK"), _, target] => {
            // Without a host, it is that of the server.
            let host =
                if target.starts_with(':') { server.ip().to_string() } else { String::new() };
            let resend = if kind == "ASK" { Resend::Asking } else { Resend::Unchanged };
            RequestError::Redirect { authority: host + target, resend }
        }
        // The cluster specification allows this for a request with several keys, as long as their slot migrates.
        ["TRYAGAIN", ..] => RequestError::Migrating(excerpt(error)),
        ["NOAUTH" | "WRONGPASS" | "NOPERM" | "DENIED" | "CROSSSLOT", ..] => {
            RequestError::Denied(excerpt(error))
        }
        [
            "READONLY" | "LOADING" | "MASTERDOWN" | "CLUSTERDOWN" | "NOREPLICAS" | "MISCONF"
            | "OOM" | "BUSY" | "EXECABORT",
            ..,
        ] => RequestError::Refused(excerpt(error)),
        _ => RequestError::Unknown(excerpt(error)),
    }
}
