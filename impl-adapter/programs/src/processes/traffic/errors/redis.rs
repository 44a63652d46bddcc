//! The refusals of Redis. The server gets an unknown command instead, which also makes it abort a `MULTI`.
//!
//! The lists have the commands of Redis 7.0 without subcommands, by the flags that `COMMAND` reports.

use super::{Answer, ErrorPlan, Form, Replacement, Request, Rewriter, Rewritten};
use bytes::Bytes;
use resp_rs::ParseError;
use resp_rs::resp3::parse_frame;
use schism_core::fault::ServerError::{self, Loading, OutOfMemory, ReadOnly};
use schism_recording::traffic::ReplyFault;

/// The server quotes this command in its error.
const MARK: &str = "refused-by-schism";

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

pub(super) fn possible_errors(command: &str, is_queued: bool) -> Vec<ServerError> {
    let is_in = |list: &str| list.split(' ').any(|it| it == command);
    let is_write = is_in(GROWING) || is_in(WRITING);
    let needs_data = is_write || is_in(NEEDING_DATA);
    // The queue of a transaction needs memory itself.
    let needs_memory = is_in(GROWING) || (is_queued && needs_data);
    let all = [(OutOfMemory, needs_memory), (Loading, needs_data), (ReadOnly, is_write)];
    all.into_iter().filter_map(|(error, is_possible)| is_possible.then_some(error)).collect()
}

/// The server handles a pipeline at once, so all of its later commands meet the same state.
pub(super) fn plan<'a>(
    pipeline: impl Iterator<Item = &'a Request>,
    error: ServerError,
) -> ErrorPlan {
    let is_refused = |request: &&Request| matches!(&request.form, Form::Redis(command, is_queued) if possible_errors(command, *is_queued).contains(&error));
    let substitute = format!("*1\r\n${}\r\n{MARK}\r\n", MARK.len()).into_bytes();
    let replace = |it: &Request| Replacement { range: it.range.clone(), bytes: substitute.clone() };
    let replacements = Vec::from_iter(pipeline.filter(is_refused).map(replace));
    let response = match error {
        Loading => "-LOADING Redis is loading the dataset in memory\r\n",
        ReadOnly => "-READONLY You can't write against a read only replica.\r\n",
        _ => "-OOM command not allowed when used memory > 'maxmemory'.\r\n",
    };
    let refusal = Refusal { response, left: replacements.len() };
    ErrorPlan { replacements, answer: Answer::Rewritten(Box::new(refusal)) }
}

struct Refusal {
    response: &'static str,
    /// The number of errors that are still to come.
    left: usize,
}

impl Rewriter for Refusal {
    fn rewrite(&mut self, input: &mut Bytes, out: &mut Rewritten) {
        let frame = match parse_frame(input.clone()) {
            Ok((_, rest)) => input.split_to(input.len() - rest.len()),
            Err(error) => return out.is_done = !matches!(error, ParseError::Incomplete),
        };
        if frame[0] == b'-' && frame.windows(MARK.len()).any(|it| it == MARK.as_bytes()) {
            out.bytes.extend(self.response.as_bytes());
            out.answer = Some(ReplyFault::Refused);
            self.left -= 1;
        } else {
            out.bytes.extend_from_slice(&frame);
        }
        out.is_done = self.left == 0;
    }
}
