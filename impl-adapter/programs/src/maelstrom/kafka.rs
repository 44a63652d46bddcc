//! The workload `kafka`: logs to which clients append messages, and which they read from an offset on.

use super::workload::{
    Workload, WrongAnswer, final_answers, number_field, parse_key, parse_number, to_integer,
    to_list, to_number,
};
use schism::history::{History, Operation, Outcome};
use schism::seed::Draws;
use schism::{NodeId, Spec};
use schism_history::anomaly::{Finding, Names};
use schism_history::kafka::{Logs, Start};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The workload `kafka`.
#[derive(Clone, Copy, Debug)]
pub struct Kafka;

/// A request of a client: `send k1 81`, `poll k1 0`, `poll k1..k2`, `commit k1`, `committed k1`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Op {
    /// Appends a message to the log of a key.
    Send(u64, u64),
    /// Reads the log of a key, from an offset on.
    Poll(u64, u64),
    /// Reads the logs from the first to the last key, each from where recent polls of the node ended.
    /// Like Maelstrom's clients, it never asks for an offset beyond the end of a log.
    Consume(u64, u64),
    /// Commits the offset of a key that a recent poll has returned last. Without one, it only
    /// asks for the committed offset.
    Commit(u64),
    /// Reads the committed offset of a key.
    Committed(u64),
}

/// The answer to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Answer {
    /// The offset of a message that was appended.
    Sent(u64),
    /// Offsets with their messages.
    Messages(Vec<(u64, u64)>),
    /// Offsets with their messages, by key.
    Logs(BTreeMap<u64, Vec<(u64, u64)>>),
    /// The offset was committed.
    Done,
    /// The committed offset; `None` if there is none.
    Offset(Option<u64>),
}

use Op::{Commit, Committed, Consume, Poll, Send};

/// Few keys, so that operations often touch the same one. Key 0 is reserved for probes.
const KEYS: u64 = 2;
/// Number of operations after which a new key replaces the oldest, so that logs stay short.
const OPERATIONS_PER_KEY: u64 = 100;
/// Largest number of keys in one poll.
const POLLED_KEYS_MAX: u64 = 32;
/// Number of operations after which a client forgets where its poll ended.
const MEMORY: usize = 100;

/// The state of a key: its messages, and the committed offset.
type Log = (Vec<u64>, Option<u64>);

impl Spec for Kafka {
    type Op = Op;
    type Ret = Answer;
    type State = Log;

    fn init() -> Log {
        Log::default()
    }

    fn apply((messages, committed): &mut Log, op: &Op) -> Answer {
        match *op {
            Send(_, message) => {
                messages.push(message);
                Answer::Sent(messages.len() as u64 - 1)
            }
            Poll(_, first) => {
                let all = (0..).zip(messages.iter().copied());
                Answer::Messages(all.filter(|(offset, _)| *offset >= first).collect())
            }
            Consume(key, _) => Answer::Logs([(key, (0..).zip(messages.clone()).collect())].into()),
            Commit(_) => {
                *committed = (messages.len() as u64).checked_sub(1);
                Answer::Done
            }
            Committed(_) => Answer::Offset(*committed),
        }
    }

    fn part(op: &Op) -> Option<u64> {
        match *op {
            Send(key, _) | Poll(key, _) | Commit(key) | Committed(key) => Some(key),
            Consume(first, last) => (first == last).then_some(first),
        }
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Poll(..) | Consume(..) | Committed(_))
    }

    fn generate(draws: &mut Draws, unique: u64) -> Op {
        let first = 1 + unique / OPERATIONS_PER_KEY;
        let key = first + draws.below(KEYS);
        match draws.weighted(&[7, 4, 1, 1, 1]) {
            0 => Send(key, unique),
            1 => Consume(first, first + KEYS - 1),
            2 => Poll(key, 0),
            3 => Commit(key),
            _ => Committed(key),
        }
    }

    fn probe(unique: u64) -> Op {
        Send(0, unique)
    }

    fn read_back(op: &Op) -> Option<Op> {
        Kafka::part(op).map(|key| Poll(key, 0))
    }
}

/// The keys in the answer to a poll, each with its offsets and messages.
fn logs(operation: &Operation<Kafka>) -> Vec<(u64, &[(u64, u64)])> {
    match (operation.op, &operation.outcome) {
        (Poll(key, _), Outcome::Ok(Answer::Messages(found))) => vec![(key, found)],
        (_, Outcome::Ok(Answer::Logs(all))) => {
            all.iter().map(|(key, log)| (*key, &log[..])).collect()
        }
        _ => Vec::new(),
    }
}

/// The offset after the last one of a key that a recent poll of a node returned, when the operation at
/// `place` began. The checker's write before the final polls resets it to 0.
fn position(history: &History<Kafka>, place: usize, node: Option<NodeId>, key: u64) -> u64 {
    let own = history.operations.get(place);
    for (age, other) in history.operations[..place].iter().rev().enumerate() {
        let is_forgotten =
            if other.is_probe() { !Kafka::is_read(&other.op) } else { age >= MEMORY };
        if is_forgotten {
            break;
        }
        if (node.is_none() || other.node == node)
            && let Outcome::Ok(answer) = &other.outcome
            && own.is_none_or(|own| other.precedes(own))
        {
            let found = match (other.op, answer) {
                (Poll(of, _), Answer::Messages(found)) if of == key => found.last(),
                (_, Answer::Logs(all)) => all.get(&key).and_then(|found| found.last()),
                _ => None,
            };
            if let Some((offset, _)) = found {
                return offset.saturating_add(1);
            }
        }
    }
    0
}

/// The first offset of a key that the poll at `place` asked for.
fn first_offset(history: &History<Kafka>, place: usize, key: u64) -> u64 {
    match history.operations[place] {
        Operation { op: Poll(_, first), .. } => first,
        Operation { node, .. } => position(history, place, node, key),
    }
}

fn request_body(op: Op, history: &History<Kafka>, node: Option<NodeId>) -> Value {
    let node = node.filter(|_| !matches!(op, Commit(_)));
    let position = |key| position(history, history.operations.len(), node, key);
    let (kind, offsets): (&str, Vec<(u64, u64)>) = match op {
        Send(key, message) => {
            return json!({ "type": "send", "key": format!("k{key}"), "msg": message });
        }
        Poll(key, first) => ("poll", vec![(key, first)]),
        Consume(first, last) => ("poll", (first..=last).map(|key| (key, position(key))).collect()),
        Commit(key) if position(key) > 0 => ("commit_offsets", vec![(key, position(key) - 1)]),
        Commit(key) | Committed(key) => {
            return json!({ "type": "list_committed_offsets", "keys": [format!("k{key}")] });
        }
    };
    let offsets = offsets.into_iter().map(|(key, offset)| (format!("k{key}"), offset.into()));
    json!({ "type": kind, "offsets": offsets.collect::<Map<String, Value>>() })
}

/// The entry of a key in a map of an answer; `null` if it has none.
fn entry<'a>(body: &'a Value, field: &str, key: u64) -> Result<&'a Value, String> {
    let map = body.get(field).filter(|map| map.is_object() || map.is_null());
    let map = map.ok_or_else(|| format!("`{field}` is no map"))?;
    Ok(map.get(key.to_string()).unwrap_or_else(|| &map[format!("k{key}")]))
}

fn read_log(body: &Value, key: u64) -> Result<Vec<(u64, u64)>, String> {
    let pair = |pair: &Value| Some((to_number(&pair[0])?, to_number(&pair[1])?));
    let text = "`msgs` contains something else than pairs of an offset and a message";
    to_list(entry(body, "msgs", key)?, pair).ok_or_else(|| text.to_owned())
}

/// The sends of a history, its reads of committed offsets, and the polls at these places.
fn to_logs(history: &History<Kafka>, polls: impl Iterator<Item = usize>) -> Logs {
    let mut all = Logs::default();
    for (place, operation) in history.operations.iter().enumerate() {
        match (operation.op, &operation.outcome) {
            (Send(key, message), outcome) => {
                let outcome = match outcome {
                    Outcome::Ok(Answer::Sent(offset)) => Outcome::Ok(Some(*offset)),
                    Outcome::Refused => Outcome::Refused,
                    _ => Outcome::Unknown,
                };
                all.add_send(place, None, key, message.cast_signed(), outcome);
            }
            (Committed(key), Outcome::Ok(Answer::Offset(Some(offset)))) => {
                all.add_committed_offset(place, key, *offset);
            }
            _ => {}
        }
    }
    for place in polls {
        for (key, found) in logs(&history.operations[place]) {
            let found = found.iter().map(|(offset, message)| (*offset, message.cast_signed()));
            all.add_poll(place, key, Start::At(first_offset(history, place, key)), found.collect());
        }
    }
    all
}

/// The places of the reads that a node has answered in the final phase.
fn final_polls(history: &History<Kafka>, node: NodeId) -> impl Iterator<Item = usize> {
    final_answers(history, node).map(|(place, ..)| place)
}

struct UnsignedMessages;

impl Names for UnsignedMessages {
    fn operation(&self, index: usize) -> String {
        format!("request {index}")
    }

    fn value(&self, message: i64) -> String {
        message.cast_unsigned().to_string()
    }
}

impl Workload for Kafka {
    const NAME: &'static str = "kafka";
    const DESCRIPTION: &'static str = "logs that keep each acknowledged message at its offset";
    const RULE: &'static str = "each acknowledged message can be polled at its offset, and polls return \
                                offsets in order and skip none (Maelstrom, workload kafka)";

    fn request(op: &Op, history: &History<Kafka>) -> Option<Value> {
        Some(request_body(*op, history, None))
    }

    fn request_to(op: &Op, history: &History<Kafka>, node: NodeId) -> Option<Value> {
        Some(request_body(*op, history, Some(node)))
    }

    /// Maelstrom's keys are digits.
    fn match_maelstrom(body: &mut Value) {
        let digits = |key: &str| key.trim_start_matches('k').to_owned();
        for path in ["/key", "/keys/0", "/offsets"] {
            match body.pointer_mut(path) {
                Some(Value::String(key)) => *key = digits(key),
                Some(Value::Object(map)) => {
                    *map = map.iter().map(|(key, offset)| (digits(key), offset.clone())).collect();
                }
                _ => {}
            }
        }
    }

    fn answer(op: &Op, body: &Value) -> Result<Answer, String> {
        match *op {
            Send(..) => Ok(Answer::Sent(number_field(body, "offset")?)),
            Poll(key, _) => read_log(body, key).map(Answer::Messages),
            Consume(first, last) => {
                let logs = (first..=last).map(|key| Ok((key, read_log(body, key)?)));
                logs.collect::<Result<_, String>>().map(Answer::Logs)
            }
            Commit(_) => Ok(Answer::Done),
            Committed(key) => match entry(body, "offsets", key).unwrap_or(&Value::Null) {
                Value::Null => Ok(Answer::Offset(None)),
                // Some nodes return -1 before the first commit.
                offset => {
                    let offset = to_integer(offset).ok_or("`offsets` contains no whole number")?;
                    Ok(Answer::Offset(offset.try_into().ok()))
                }
            },
        }
    }

    fn first_read() -> Op {
        Poll(0, 0)
    }

    /// A node may return only some messages at once, so each poll goes on where the last one ended.
    fn next_final_read(history: &History<Kafka>, node: NodeId) -> Option<Op> {
        let absent = to_logs(history, final_polls(history, node)).unpolled_offsets();
        let (first, offset) = *absent.first()?;
        if offset < position(history, history.operations.len(), Some(node), first) {
            return Some(Poll(first, offset));
        }
        let (last, _) = absent.iter().rfind(|(key, _)| key - first < POLLED_KEYS_MAX)?;
        Some(Consume(first, *last))
    }

    fn find_wrong_answer(
        history: &History<Kafka>,
        nodes: u32,
        has_settled: bool,
    ) -> Option<WrongAnswer> {
        let mut logs = to_logs(history, 0..history.operations.len());
        for node in (1..=nodes).map(NodeId).filter(|_| has_settled) {
            logs.add_final_read(node.to_string(), final_polls(history, node).collect());
        }
        let operations = &history.operations;
        let precedes = |early: usize, late: usize| operations[early].precedes(&operations[late]);
        let finding = logs.check_in_order(&precedes, &UnsignedMessages);
        let Finding::Violated(anomaly) = finding else { return None };
        let explanation = anomaly.sentences.join(" ");
        Some(WrongAnswer { clause: anomaly.name, explanation, operations: anomaly.operations })
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Send(key, message) => write!(f, "send k{key} {message}"),
            Poll(key, first) => write!(f, "poll k{key} {first}"),
            Consume(first, last) => write!(f, "poll k{first}..k{last}"),
            Commit(key) => write!(f, "commit k{key}"),
            Committed(key) => write!(f, "committed k{key}"),
        }
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Op, String> {
        match text.split_whitespace().collect::<Vec<&str>>()[..] {
            ["send", key, message] => Ok(Send(parse_key(key)?, parse_number(message)?)),
            ["poll", key, first] => Ok(Poll(parse_key(key)?, parse_number(first)?)),
            ["poll", keys] => {
                let (first, last) = keys.split_once("..").unwrap_or((keys, keys));
                let (first, last) = (parse_key(first)?, parse_key(last)?);
                match last.checked_sub(first) {
                    Some(..POLLED_KEYS_MAX) => Ok(Consume(first, last)),
                    _ => Err(format!("a poll names from 1 to {POLLED_KEYS_MAX} keys")),
                }
            }
            ["commit", key] => Ok(Commit(parse_key(key)?)),
            ["committed", key] => Ok(Committed(parse_key(key)?)),
            _ => {
                Err("expected `send k1 81`, `poll k1 0`, `commit k1` or `committed k1`".to_owned())
            }
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Sent(offset) => write!(f, "offset {offset}"),
            Answer::Messages(found) if found.is_empty() => f.write_str("nothing"),
            Answer::Messages(found) => {
                let found = found.iter().map(|(offset, message)| format!("{offset}:{message}"));
                f.write_str(&found.collect::<Vec<String>>().join(" "))
            }
            Answer::Logs(all) => {
                let log = |(key, found): (&u64, &Vec<_>)| {
                    format!("k{key} {}", Answer::Messages(found.clone()))
                };
                f.write_str(&all.iter().map(log).collect::<Vec<String>>().join(", "))
            }
            Answer::Done => f.write_str("ok"),
            Answer::Offset(Some(offset)) => write!(f, "{offset}"),
            Answer::Offset(None) => f.write_str("nothing"),
        }
    }
}
