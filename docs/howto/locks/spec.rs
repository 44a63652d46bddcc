//! A specification of the lock service, as its clients see it.

use schism::history::History;
use schism::seed::Draws;
use schism::{ClientId, Spec};
use schism_live::processes::JsonSpec;
use serde_json::{Value, json};
use std::fmt;
use std::str::FromStr;

#[derive(Clone, PartialEq, Hash, Debug)]
pub(crate) enum Op {
    Acquire,
    /// A write with this token, or else with the last one of its client.
    Write(Option<u64>),
}

/// The largest tokens that were granted, and that a write had.
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Lock {
    granted: u64,
    fence: u64,
}

impl Spec for Lock {
    type Op = Op;
    /// A token, `true` or `false`.
    type Ret = Value;
    type State = Lock;
    const NONDETERMINISTIC: bool = true;

    fn init() -> Lock {
        Lock::default()
    }

    fn apply(lock: &mut Lock, op: &Op) -> Value {
        let Op::Write(token) = op else { return json!(false) };
        let token = token.unwrap_or(0);
        lock.fence = lock.fence.max(token);
        json!(token == lock.fence)
    }

    fn accept(lock: &Lock, op: &Op, answer: Option<&Value>) -> Option<Lock> {
        let token = answer?.as_u64().filter(|token| *op == Op::Acquire && *token > lock.granted)?;
        Some(Lock { granted: token, ..*lock })
    }

    fn fill_in(op: Op, client: ClientId, history: &History<Lock>) -> Op {
        let Op::Write(None) = op else { return op };
        let token = history.answers_of(client).find_map(|(_, answer)| answer.as_u64());
        Op::Write(token.or(Some(0)))
    }

    fn is_read(_: &Op) -> bool {
        false
    }

    fn generate(draws: &mut Draws, _: u64) -> Op {
        if draws.chance(1, 2) { Op::Acquire } else { Op::Write(None) }
    }

    fn probe(_: u64) -> Op {
        Op::Acquire
    }

    fn read_back(_: &Op) -> Option<Op> {
        None
    }
}

impl JsonSpec for Lock {
    fn request(op: &Op) -> Value {
        match op {
            Op::Acquire => json!({ "op": "acquire", "owner": "anybody" }),
            Op::Write(token) => json!({ "op": "write", "token": token, "value": 1 }),
        }
    }

    fn answer(_: &Op, result: &Value) -> Option<Value> {
        (result.is_u64() || result.is_boolean()).then(|| result.clone())
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Acquire => f.write_str("acquire"),
            Op::Write(None) => f.write_str("write"),
            Op::Write(Some(token)) => write!(f, "write {token}"),
        }
    }
}

impl FromStr for Op {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Op, &'static str> {
        match text {
            "acquire" => Ok(Op::Acquire),
            "write" => Ok(Op::Write(None)),
            _ => {
                let token = text.strip_prefix("write ").and_then(|token| token.parse().ok());
                token.map(Some).map(Op::Write).ok_or("expected `acquire` or `write`")
            }
        }
    }
}
