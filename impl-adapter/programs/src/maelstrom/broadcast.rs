//! The workload `broadcast`: each value that one node gets reaches all nodes in the end.

use super::eventual::{self, KEY, Translated};
use super::topology::Topology;
use super::workload::{Workload, WrongAnswer, parse_number, to_list, to_number};
use schism::history::History;
use schism::seed::Draws;
use schism::spec::workload::{self, AnyWorkload, Ret};
use schism::{NodeId, Spec};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// The workload `broadcast`.
#[derive(Clone, Copy, Debug)]
pub struct Broadcast;

/// A request of a client: `broadcast 81`, `read`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Sends a value to all nodes.
    Send(u64),
    /// Reads the values that a node has.
    Read,
}

/// The answer to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Answer {
    /// The node has accepted the value.
    Accepted,
    /// The values that a read found.
    Values(BTreeSet<u64>),
}

impl Spec for Broadcast {
    type Op = Op;
    type Ret = Answer;
    type State = BTreeSet<u64>;

    fn init() -> BTreeSet<u64> {
        BTreeSet::new()
    }

    fn apply(values: &mut BTreeSet<u64>, op: &Op) -> Answer {
        match op {
            Op::Send(value) => {
                values.insert(*value);
                Answer::Accepted
            }
            Op::Read => Answer::Values(values.clone()),
        }
    }

    fn is_read(op: &Op) -> bool {
        *op == Op::Read
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        if draws.chance(1, 2) { Op::Send(unique) } else { Op::Read }
    }

    fn probe(unique: u64) -> Op {
        Op::Send(unique)
    }

    fn read_back(_: &Op) -> Option<Op> {
        Some(Op::Read)
    }
}

impl Translated for Broadcast {
    fn translate(history: &History<Broadcast>) -> History<AnyWorkload> {
        history.map(
            |op| match op {
                Op::Send(value) => workload::Op::Insert(KEY, *value as i64),
                Op::Read => workload::Op::Members(KEY),
            },
            |answer| match answer {
                Answer::Accepted => Ret::Done,
                Answer::Values(values) => Ret::Values(values.iter().map(|v| *v as i64).collect()),
            },
        )
    }
}

impl Workload for Broadcast {
    const NAME: &'static str = "broadcast";
    const DESCRIPTION: &'static str = "in the end, all nodes return each value that one accepted";
    const RULE: &'static str = "after the network has recovered, each node returns all acknowledged \
                                values, and none that was never sent (Maelstrom, workload broadcast)";

    fn request(op: &Op, _: &History<Broadcast>) -> Option<Value> {
        Some(match op {
            Op::Send(value) => json!({ "type": "broadcast", "message": value }),
            Op::Read => json!({ "type": "read" }),
        })
    }

    fn answer(op: &Op, body: &Value) -> Result<Answer, String> {
        if let Op::Send(_) = op {
            return Ok(Answer::Accepted);
        }
        let values = body.get("messages").and_then(|values| to_list(values, to_number));
        let values = values.ok_or("`messages` is no list of the numbers that clients send")?;
        Ok(Answer::Values(values.into_iter().collect()))
    }

    fn setup(nodes: usize) -> Option<Value> {
        let names: Vec<String> = (1..=nodes).map(|number| format!("n{number}")).collect();
        Some(Topology::Grid.message(&names))
    }

    fn is_eventual(_: &Op) -> bool {
        true
    }

    fn elements(op: &Op, answer: &Answer) -> Option<Vec<u64>> {
        match (op, answer) {
            (Op::Send(value), _) => Some(vec![*value]),
            (_, Answer::Values(values)) => Some(values.iter().copied().collect()),
            _ => None,
        }
    }

    fn first_read() -> Op {
        Op::Read
    }

    fn next_final_read(history: &History<Broadcast>, node: NodeId) -> Option<Op> {
        (!eventual::is_complete(history, node)).then_some(Op::Read)
    }

    fn find_wrong_answer(
        history: &History<Broadcast>,
        nodes: u32,
        has_settled: bool,
    ) -> Option<WrongAnswer> {
        eventual::find_wrong_answer(history, nodes, has_settled)
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Send(value) => write!(f, "broadcast {value}"),
            Op::Read => f.write_str("read"),
        }
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Op, String> {
        match text.split_whitespace().collect::<Vec<&str>>()[..] {
            ["broadcast", value] => Ok(Op::Send(parse_number(value)?)),
            ["read"] => Ok(Op::Read),
            _ => Err("expected `broadcast 81` or `read`".to_owned()),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Accepted => f.write_str("ok"),
            Answer::Values(values) if values.is_empty() => f.write_str("nothing"),
            Answer::Values(values) => {
                let values: Vec<String> = values.iter().map(u64::to_string).collect();
                f.write_str(&values.join(" "))
            }
        }
    }
}
