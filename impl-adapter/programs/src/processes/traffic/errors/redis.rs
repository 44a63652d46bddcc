//! The refusals of Redis. The server gets an unknown command instead, which also makes it abort a `MULTI`.
//!
//! Redis refuses a script only if it writes. So the server gets the read-only form of its command, such as `EVAL_RO`,
//! which loads the script, and fails at the same line as on a replica.
//!
//! The lists have the commands of Redis 7.0 without subcommands, by the flags that `COMMAND` reports.

use super::super::request::Refusals;
use super::{Answer, ErrorPlan, Form, RedisRequest, Replacement, Request, Rewriter, Rewritten};
use bytes::Bytes;
use regex::Regex;
use resp_rs::ParseError;
use resp_rs::resp3::{Frame, parse_frame};
use schism_core::fault::ServerError::{self, Loading, OutOfMemory, ReadOnly};
use schism_recording::traffic::ReplyFault;
use std::collections::VecDeque;
use std::sync::LazyLock;

const UNKNOWN_COMMAND: &str = "refused-by-schism";
const QUOTES: [char; 2] = ['\'', '"'];
/// The error of a read-only script at its first write. The digest of the script and the line follow, unless the script
/// has returned the error itself.
const WRITE_ERROR: &[u8] = b"-ERR Write commands are not allowed from read-only scripts.";
/// The starts of the errors for a script whose flags declare writes, and for a command that the server lacks.
const EARLY_ERRORS: [&[u8]; 2] =
    [b"-ERR Can not execute a script with write flag", b"-ERR unknown command"];

/// These have the flags `write` and `denyoom`.
const GROWING: &str = "\
    APPEND BITFIELD BITOP BLMOVE BRPOPLPUSH COPY DECR DECRBY GEOADD GEORADIUS GEORADIUSBYMEMBER \
    GEOSEARCHSTORE GETSET HINCRBY HINCRBYFLOAT HMSET HSET HSETNX INCR INCRBY INCRBYFLOAT LINSERT \
    LMOVE LPUSH LPUSHX LSET MSET MSETNX PFADD PFMERGE PSETEX RESTORE RPOPLPUSH RPUSH RPUSHX SADD \
    SDIFFSTORE SET SETBIT SETEX SETNX SETRANGE SINTERSTORE SORT SUNIONSTORE XADD XSETID ZADD \
    ZDIFFSTORE ZINCRBY ZINTERSTORE ZRANGESTORE ZUNIONSTORE";
/// These have only `write`.
const WRITING: &str = "\
    BLMPOP BLPOP BRPOP BZMPOP BZPOPMAX BZPOPMIN DEL EXPIRE EXPIREAT FLUSHALL FLUSHDB GETDEL GETEX \
    HDEL LMPOP LPOP LREM LTRIM MIGRATE MOVE PERSIST PEXPIRE PEXPIREAT RENAME RENAMENX RPOP SMOVE \
    SPOP SREM SWAPDB UNLINK XACK XAUTOCLAIM XCLAIM XDEL XREADGROUP XTRIM ZMPOP ZPOPMAX ZPOPMIN ZREM \
    ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE";
/// These have neither, and lack `loading` like the others.
const NEEDING_DATA: &str = "\
    BITCOUNT BITFIELD_RO BITPOS DBSIZE DUMP EVAL EVALSHA EVALSHA_RO EVAL_RO EXISTS EXPIRETIME FCALL \
    FCALL_RO GEODIST GEOHASH GEOPOS GEORADIUSBYMEMBER_RO GEORADIUS_RO GEOSEARCH GET GETBIT GETRANGE \
    HEXISTS HGET HGETALL HKEYS HLEN HMGET HRANDFIELD HSCAN HSTRLEN HVALS KEYS LCS LINDEX LLEN LPOS \
    LRANGE MGET PEXPIRETIME PFCOUNT PING PTTL RANDOMKEY SCAN SCARD SDIFF SINTER SINTERCARD SISMEMBER \
    SMEMBERS SMISMEMBER SORT_RO SRANDMEMBER SSCAN STRLEN SUBSTR SUNION TOUCH TTL TYPE WAIT XLEN \
    XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZDIFF ZINTER ZINTERCARD ZLEXCOUNT ZMSCORE \
    ZRANDMEMBER ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANK ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE \
    ZREVRANK ZSCAN ZSCORE ZUNION";

/// A read-only script may not call these either, although a replica and a full server run them.
const REPLICATING: &str = "PFCOUNT PUBLISH SPUBLISH";
/// These run in each state, and write nothing.
const NEUTRAL: &str = "ECHO TIME";

fn contains(list: &str, command: &str) -> bool {
    list.split(' ').any(|it| it.eq_ignore_ascii_case(command))
}

/// Whether each mention of the table `redis` is a call, a member that runs no command, or an alias that ends in `call`.
fn shows_all_calls(source: &str) -> bool {
    static USE: LazyLock<Regex> = LazyLock::new(|| {
        let alias =
            r"(?<alias>call\s*=\s*)?\b(?:redis|server)\b(?:\s*\.\s*(?<member>\w+)(?<call>\s*\()?)?";
        Regex::new(&format!(r"(?m)^\s*--.*$|{alias}")).expect("it is valid")
    });
    USE.captures_iter(source).all(|found| match found.name("member").map(|it| it.as_str()) {
        Some("call" | "pcall") => found.name("call").or(found.name("alias")).is_some(),
        Some(_) => true,
        None => found[0].trim_start().starts_with("--"),
    })
}

/// Redis decides by the flags of a script, or else by its first write. The source does not show which write that is, so
/// each of them must have the same effect.
pub(in crate::processes::traffic) fn refusals_of_script(source: &[u8]) -> Refusals {
    let source = String::from_utf8_lossy(source);
    if let Some(flags) = source.lines().next().filter(|line| line.starts_with("#!")) {
        let on_replica = !flags.contains("no-writes");
        return Refusals { on_replica, without_memory: on_replica && !flags.contains("allow-oom") };
    }
    // The first argument of each `redis.call` or `redis.pcall`, also under a name such as `rcall`.
    let is_blank = |it: char| it.is_whitespace() || it == '(';
    let calls = source.split("call").skip(1).filter(|it| it.trim_start().starts_with('('));
    let literals = calls.map(|call| {
        let (command, rest) =
            call.trim_start_matches(is_blank).strip_prefix(QUOTES)?.split_once(QUOTES)?;
        rest.trim_start().starts_with([',', ')']).then_some(command)
    });
    let commands = Option::<Vec<&str>>::from_iter(literals).filter(|_| shows_all_calls(&source));
    let Some(commands) = commands else { return Refusals::default() };
    let names = |list: &str| source.split(QUOTES).any(|literal| contains(list, literal));
    let is_known =
        |command| [GROWING, NEEDING_DATA, NEUTRAL].iter().any(|it| contains(it, command));
    let on_replica = !names(REPLICATING);
    let only_grows = names(GROWING) && !names(WRITING) && commands.into_iter().all(is_known);
    Refusals { on_replica, without_memory: on_replica && only_grows }
}

pub(super) fn possible_errors(request: &RedisRequest) -> Vec<ServerError> {
    let is_in = |list: &str| contains(list, &request.command);
    let script = request.script.as_ref().map(|script| script.refusals).unwrap_or_default();
    let is_write = is_in(GROWING) || is_in(WRITING) || script.on_replica;
    let needs_data = is_write || is_in(NEEDING_DATA);
    // The queue of a transaction needs memory itself.
    let needs_memory = is_in(GROWING) || (request.is_queued && needs_data) || script.without_memory;
    let all = [(OutOfMemory, needs_memory), (Loading, needs_data), (ReadOnly, is_write)];
    all.into_iter().filter_map(|(error, is_possible)| is_possible.then_some(error)).collect()
}

/// The change that makes a request fail, if it can get this error.
fn replace(request: &Request, error: ServerError) -> Option<Replacement> {
    let Form::Redis(own) = &request.form else { return None };
    let bulk_string = |text: &str| format!("${}\r\n{text}\r\n", text.len());
    let (range, text) = match &own.script {
        _ if !possible_errors(own).contains(&error) => return None,
        Some(script) if error != Loading => {
            (&script.command, bulk_string(&format!("{}_RO", own.command)))
        }
        _ => (&request.range, format!("*1\r\n{}", bulk_string(UNKNOWN_COMMAND))),
    };
    Some(Replacement { range: range.clone(), bytes: text.into_bytes() })
}

/// The server handles a pipeline at once, so all of its later commands meet the same state. `next` is the exchange of
/// the server's next response.
pub(super) fn plan<'a>(
    pipeline: impl Iterator<Item = &'a Request>,
    error: ServerError,
    next: u64,
) -> ErrorPlan {
    let (replaced, replacements) =
        pipeline.filter_map(|it| Some((it.exchange, replace(it, error)?))).unzip();
    let message = match error {
        Loading => "-LOADING Redis is loading the dataset in memory",
        ReadOnly => "-READONLY You can't write against a read only replica.",
        _ => "-OOM command not allowed when used memory > 'maxmemory'.",
    };
    let refusal = Refusal { message, next, replaced };
    ErrorPlan { replacements, answer: Answer::Rewritten(Box::new(refusal)) }
}

struct Refusal {
    message: &'static str,
    /// The exchange of the next response.
    next: u64,
    /// The exchanges of the replaced requests that have no response yet.
    replaced: VecDeque<u64>,
}

/// The bytes that follow the injected message, if a response is the error that a replacement has caused.
fn end_of_error(response: &[u8]) -> Option<&[u8]> {
    let is_early = EARLY_ERRORS.iter().any(|start| response.starts_with(start));
    if is_early { Some(b"\r\n") } else { response.strip_prefix(WRITE_ERROR) }
}

impl Rewriter for Refusal {
    fn rewrite(&mut self, input: &mut Bytes, out: &mut Rewritten) {
        let (frame, bytes) = match parse_frame(input.clone()) {
            Ok((frame, rest)) => (frame, input.split_to(input.len() - rest.len())),
            Err(error) => return out.is_done = !matches!(error, ParseError::Incomplete),
        };
        if matches!(frame, Frame::Push(_) | Frame::Attribute(_)) {
            return out.bytes.extend_from_slice(&bytes);
        }
        let exchange = self.replaced.pop_front_if(|exchange| *exchange == self.next);
        self.next += 1;
        match exchange.zip(end_of_error(&bytes)) {
            Some((exchange, end)) => {
                out.bytes.extend([self.message.as_bytes(), end].concat());
                out.answer = Some(ReplyFault::Refused);
                out.refused.push(exchange);
            }
            None => out.bytes.extend_from_slice(&bytes),
        }
        if self.replaced.is_empty() {
            out.is_done = true;
            out.reason = Some("the script wrote nothing, was not loaded, or caught the error");
        }
    }
}
