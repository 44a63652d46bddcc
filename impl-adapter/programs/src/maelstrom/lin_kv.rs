//! The workload `lin-kv`: a linearizable store with read, write and compare-and-set.

use super::MaelstromNode;
use super::checker::NO_SUCH_KEY;
use super::workload::{Workload, parse_key, parse_number, to_number};
use schism::check::Check;
use schism::history::{History, Outcome};
use schism::seed::Draws;
use schism::spec::RegisterAccess;
use schism::spec::access::Hints;
use schism::{NodeId, Spec};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// The workload `lin-kv`.
#[derive(Clone, Copy, Debug)]
pub struct LinKv;

/// An operation on the store: `read k1`, `write k1 81`, `cas k1 81 82`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Reads the value of a key.
    Read(u64),
    /// Writes a value under a key.
    Write(u64, u64),
    /// Replaces the value of a key by the last argument, if it equals the one before.
    Cas(u64, u64, u64),
}

/// The answer to a client.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Answer {
    /// A write took effect.
    Written,
    /// The value that a read found; `None` if there is no such key.
    Value(Option<u64>),
    /// Whether a compare-and-set replaced the value.
    Swapped(bool),
}

use Op::{Cas, Read, Write};

/// Few keys, so that operations often touch the same one. Key 0 is reserved for probes.
const KEYS: u64 = 2;
/// The key of a node's first read. No other operation uses it.
const UNUSED_KEY: u64 = 1_000_000;
const OTHER_VALUE: u64 = 22;

impl Spec for LinKv {
    type Op = Op;
    type Ret = Answer;
    type State = Option<u64>;

    const HINTS: Hints<LinKv> = Hints { register_access, ..Hints::NONE };

    fn init() -> Option<u64> {
        None
    }

    fn apply(state: &mut Option<u64>, op: &Op) -> Answer {
        match *op {
            Read(_) => Answer::Value(*state),
            Write(_, value) => {
                *state = Some(value);
                Answer::Written
            }
            Cas(_, expected, value) => {
                let swaps = *state == Some(expected);
                if swaps {
                    *state = Some(value);
                }
                Answer::Swapped(swaps)
            }
        }
    }

    fn part(op: &Op) -> Option<u64> {
        let (Read(key) | Write(key, _) | Cas(key, _, _)) = *op;
        Some(key)
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Read(_))
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        let key = 1 + draws.below(KEYS);
        match draws.weighted(&[3, 3, 1]) {
            0 => Write(key, unique),
            1 => Read(key),
            // A recent value is likely to be still there.
            _ => Cas(key, unique.saturating_sub(draws.between(1, 3)), unique),
        }
    }

    fn probe(unique: u64) -> Op {
        Write(0, unique)
    }

    fn write_again(op: &Op, unique: u64) -> Vec<Op> {
        let (Op::Read(key) | Op::Write(key, _) | Op::Cas(key, ..)) = *op;
        vec![Op::Write(key, unique)]
    }

    fn read_back(op: &Op) -> Option<Op> {
        LinKv::part(op).map(Read)
    }
}

fn register_access(op: &Op, answer: Option<&Answer>) -> Option<RegisterAccess> {
    Some(match (*op, answer) {
        (Write(_, value), None | Some(Answer::Written)) => RegisterAccess::Write(Some(value)),
        (Read(_), Some(Answer::Value(found))) => RegisterAccess::Read(*found),
        (Cas(_, expected, value), None | Some(Answer::Swapped(true))) => {
            RegisterAccess::Swap(Some(expected), Some(value))
        }
        (Cas(_, expected, _), Some(Answer::Swapped(false))) => {
            RegisterAccess::FailedSwap(Some(expected))
        }
        _ => return None,
    })
}

impl Workload for LinKv {
    const NAME: &'static str = "lin-kv";
    const DESCRIPTION: &'static str = "a linearizable store with read, write and cas";

    fn request(op: &Op, _: &History<LinKv>) -> Option<Value> {
        Some(match *op {
            Read(key) => json!({ "type": "read", "key": key }),
            Write(key, value) => json!({ "type": "write", "key": key, "value": value }),
            Cas(key, from, to) => json!({ "type": "cas", "key": key, "from": from, "to": to }),
        })
    }

    fn answer(op: &Op, body: &Value) -> Result<Answer, String> {
        match op {
            Read(_) if body["value"].is_null() => Ok(Answer::Value(None)),
            Read(_) => {
                let value = to_number(&body["value"]);
                let text = "`value` is none of the numbers that clients write";
                value.map(|value| Answer::Value(Some(value))).ok_or_else(|| text.to_owned())
            }
            Write(..) => Ok(Answer::Written),
            Cas(..) => Ok(Answer::Swapped(true)),
        }
    }

    fn answer_of_error(op: &Op, code: u64) -> Option<Answer> {
        match (op, code) {
            (Read(_), NO_SUCH_KEY) => Some(Answer::Value(None)),
            // Both only show that the value was not the expected one, because not all nodes tell a
            // missing key from another value.
            (Cas(..), NO_SUCH_KEY | OTHER_VALUE) => Some(Answer::Swapped(false)),
            _ => None,
        }
    }

    fn first_read() -> Op {
        Read(UNUSED_KEY)
    }

    /// Each node is asked for each key once. One answer is enough, because nodes may refuse requests
    /// that only their leader can answer.
    fn next_final_read(history: &History<LinKv>, node: NodeId) -> Option<Op> {
        let is_needed = |read: &Op| {
            let probes = history.operations.iter().filter(|o| o.is_probe() && o.op == *read);
            let is_answered = probes.clone().any(|o| matches!(o.outcome, Outcome::Ok(_)));
            !is_answered || !probes.clone().any(|o| o.node == Some(node))
        };
        let keys = history.operations.iter().filter(|o| !LinKv::is_read(&o.op));
        let reads = keys.filter_map(|operation| LinKv::read_back(&operation.op));
        let mut seen = BTreeSet::new();
        reads.filter(|read| seen.insert(LinKv::part(read))).find(is_needed)
    }

    fn add_properties(check: Check<MaelstromNode<LinKv>>) -> Check<MaelstromNode<LinKv>> {
        check.linearizable()
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Read(key) => write!(f, "read k{key}"),
            Write(key, value) => write!(f, "write k{key} {value}"),
            Cas(key, expected, value) => write!(f, "cas k{key} {expected} {value}"),
        }
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Op, String> {
        match text.split_whitespace().collect::<Vec<&str>>()[..] {
            ["read", key] => Ok(Read(parse_key(key)?)),
            ["write", key, value] => Ok(Write(parse_key(key)?, parse_number(value)?)),
            ["cas", key, expected, value] => {
                Ok(Cas(parse_key(key)?, parse_number(expected)?, parse_number(value)?))
            }
            _ => Err("expected `read k1`, `write k1 81` or `cas k1 81 82`".to_owned()),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Written => f.write_str("ok"),
            Answer::Value(Some(value)) => write!(f, "{value}"),
            Answer::Value(None) => f.write_str("nothing"),
            Answer::Swapped(true) => f.write_str("swapped"),
            Answer::Swapped(false) => f.write_str("not swapped"),
        }
    }
}
