//! The workload `g-counter`: a counter that only grows, and that all nodes agree on in the end.

use super::eventual::{self, KEY, Translated};
use super::workload::{Workload, WrongAnswer, number_field, parse_number};
use schism::history::History;
use schism::seed::Draws;
use schism::spec::workload::{self, AnyWorkload, Ret};
use schism::{NodeId, Spec};
use serde_json::{Value, json};
use std::fmt;
use std::str::FromStr;

/// The workload `g-counter`.
#[derive(Clone, Copy, Debug)]
pub struct GCounter;

/// An operation on the counter: `add 5`, `read`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Adds a number.
    Add(u64),
    /// Reads the sum of all numbers.
    Read,
}

/// The answer to a client.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Answer {
    /// The number was added.
    Added,
    /// The sum that a read found.
    Total(u64),
}

/// Small numbers, so that there are few possible sums if it is unknown which numbers were added.
const LARGEST: u64 = 9;

fn small_number(unique: u64) -> u64 {
    1 + unique % LARGEST
}

impl Spec for GCounter {
    type Op = Op;
    type Ret = Answer;
    type State = u64;

    fn init() -> u64 {
        0
    }

    fn apply(total: &mut u64, op: &Op) -> Answer {
        match op {
            Op::Add(number) => {
                *total += number;
                Answer::Added
            }
            Op::Read => Answer::Total(*total),
        }
    }

    fn is_read(op: &Op) -> bool {
        *op == Op::Read
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        if draws.chance(1, 2) { Op::Add(small_number(unique)) } else { Op::Read }
    }

    fn probe(unique: u64) -> Op {
        Op::Add(small_number(unique))
    }

    fn read_back(_: &Op) -> Option<Op> {
        Some(Op::Read)
    }
}

impl Translated for GCounter {
    fn translate(history: &History<GCounter>) -> History<AnyWorkload> {
        history.map(
            |op| match op {
                Op::Add(number) => workload::Op::Add(KEY, *number as i64),
                Op::Read => workload::Op::Count(KEY),
            },
            |answer| match answer {
                Answer::Added => Ret::Done,
                Answer::Total(total) => Ret::Value(Some(*total as i64)),
            },
        )
    }
}

impl Workload for GCounter {
    const NAME: &'static str = "g-counter";
    const DESCRIPTION: &'static str = "in the end, all nodes return the sum of what was added";
    const RULE: &'static str = "the final read of each node returns the sum of all acknowledged \
                                increments, and of any of those without an answer (Maelstrom, \
                                workload g-counter)";

    fn request(op: &Op, _: &History<GCounter>) -> Option<Value> {
        Some(match op {
            Op::Add(number) => json!({ "type": "add", "delta": number }),
            Op::Read => json!({ "type": "read" }),
        })
    }

    fn answer(op: &Op, body: &Value) -> Result<Answer, String> {
        match op {
            Op::Add(_) => Ok(Answer::Added),
            Op::Read => Ok(Answer::Total(number_field(body, "value")?)),
        }
    }

    fn is_eventual(_: &Op) -> bool {
        true
    }

    fn first_read() -> Op {
        Op::Read
    }

    fn next_final_read(history: &History<GCounter>, node: NodeId) -> Option<Op> {
        (!eventual::is_complete(history, node)).then_some(Op::Read)
    }

    fn find_wrong_answer(
        history: &History<GCounter>,
        nodes: u32,
        has_settled: bool,
    ) -> Option<WrongAnswer> {
        eventual::find_wrong_answer(history, nodes, has_settled)
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Add(number) => write!(f, "add {number}"),
            Op::Read => f.write_str("read"),
        }
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Op, String> {
        match text.split_whitespace().collect::<Vec<&str>>()[..] {
            ["add", number] => Ok(Op::Add(parse_number(number)?)),
            ["read"] => Ok(Op::Read),
            _ => Err("expected `add 5` or `read`".to_owned()),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Added => f.write_str("ok"),
            Answer::Total(total) => write!(f, "{total}"),
        }
    }
}
