//! The workload `echo`: nodes return what they were sent.

use super::workload::{Workload, WrongAnswer, final_answers, parse_number, to_number};
use schism::history::{History, Outcome};
use schism::seed::Draws;
use schism::{NodeId, Spec};
use serde_json::{Value, json};
use std::fmt;
use std::str::FromStr;

/// The workload `echo`.
#[derive(Clone, Copy, Debug)]
pub struct Echo;

/// Sends a number, which the node must return: `echo 81`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Op(u64);

/// The text before the number in Maelstrom's payloads.
const PREFIX: &str = "Please echo ";

impl Spec for Echo {
    type Op = Op;
    type Ret = u64;
    type State = ();

    fn init() {}

    fn apply((): &mut (), op: &Op) -> u64 {
        op.0
    }

    fn is_read(_: &Op) -> bool {
        true
    }

    fn generate(_: &mut Draws, unique: u64) -> Op {
        Op(unique)
    }

    fn probe(unique: u64) -> Op {
        Op(unique)
    }

    fn read_back(_: &Op) -> Option<Op> {
        None
    }
}

impl Workload for Echo {
    const NAME: &'static str = "echo";
    const DESCRIPTION: &'static str = "nodes return what they were sent";
    const RULE: &'static str =
        "`echo_ok` contains the payload of the request (Maelstrom, workload echo)";

    fn request(op: &Op, _: &History<Echo>) -> Option<Value> {
        Some(json!({ "type": "echo", "echo": op.0 }))
    }

    fn match_maelstrom(body: &mut Value) {
        body["echo"] = format!("{PREFIX}{}", body["echo"]).into();
    }

    fn answer(_: &Op, body: &Value) -> Result<u64, String> {
        let in_text = || body["echo"].as_str()?.strip_prefix(PREFIX)?.parse().ok();
        let number = to_number(&body["echo"]).or_else(in_text);
        number.ok_or_else(|| "`echo` is none of the payloads that clients send".to_owned())
    }

    fn first_read() -> Op {
        Op(0)
    }

    fn next_final_read(history: &History<Echo>, node: NodeId) -> Option<Op> {
        final_answers(history, node).next().is_none().then_some(Op(0))
    }

    fn find_wrong_answer(history: &History<Echo>, _: u32, _: bool) -> Option<WrongAnswer> {
        history.operations.iter().enumerate().find_map(|(place, operation)| {
            let Outcome::Ok(found) = operation.outcome else { return None };
            (found != operation.op.0).then(|| WrongAnswer {
                clause: "an echo has another payload",
                explanation: format!("A node was sent {} and returned {found}.", operation.op.0),
                operations: vec![place],
            })
        })
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "echo {}", self.0)
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Op, String> {
        match text.split_whitespace().collect::<Vec<&str>>()[..] {
            ["echo", number] => Ok(Op(parse_number(number)?)),
            _ => Err("expected `echo 81`".to_owned()),
        }
    }
}
