//! The interface of a workload: the requests of its clients as messages, and which answers are right.

use super::MaelstromNode;
use schism::check::Check;
use schism::history::{History, Operation, Outcome};
use schism::verdict::{Failure, Verdict, Violation};
use schism::{NodeId, Spec};
use schism_properties::judge::Property;
use schism_recording::observation::Observation;
use schism_recording::trace::End;
use serde_json::Value;

/// A workload of Maelstrom: the operations that clients request, their messages, and the answers that
/// are right.
pub trait Workload: Spec {
    /// Its name in Maelstrom, such as `lin-kv`.
    const NAME: &'static str;
    /// The property that is checked, in one line.
    const DESCRIPTION: &'static str;
    /// The rule that [`Workload::find_wrong_answer`] checks, with its source.
    const RULE: &'static str = "";

    /// The body of the message that requests an operation, without its id. `history` contains what
    /// happened before. `None` if there is nothing to request.
    fn request(op: &Self::Op, history: &History<Self>) -> Option<Value>;

    /// Like [`Workload::request`], for requests that depend on the node that gets them.
    fn request_to(op: &Self::Op, history: &History<Self>, _node: NodeId) -> Option<Value> {
        Self::request(op, history)
    }

    /// Changes the body of a request to the form that Maelstrom's own clients send.
    /// The legacy messages of old saved failures do not use it.
    fn match_maelstrom(_body: &mut Value) {}

    /// Whether nodes may answer this read with old data until the end of the run. As in Maelstrom, a
    /// single final read must then be complete, without help from other requests.
    fn is_eventual(_read: &Self::Op) -> bool {
        false
    }

    /// The values that an operation adds to a set, or that a read finds in it. They show how long
    /// values take to spread.
    fn elements(_op: &Self::Op, _answer: &Self::Ret) -> Option<Vec<u64>> {
        None
    }

    /// Reads the answer from the body of a message that reports success.
    ///
    /// # Errors
    /// A field is missing or has the wrong type. The error names it.
    fn answer(op: &Self::Op, body: &Value) -> Result<Self::Ret, String>;

    /// The answer that an error code stands for, such as "there is no such key".
    fn answer_of_error(_op: &Self::Op, _code: u64) -> Option<Self::Ret> {
        None
    }

    /// A message that each node gets before the first request, and must acknowledge.
    fn setup(_nodes: usize) -> Option<Value> {
        None
    }

    /// A request that changes nothing. The first answer to it shows that the cluster serves clients.
    fn first_read() -> Self::Op;

    /// The next request to a node after all faults have ended; `None` if its answers so far are
    /// complete. It is repeated until then.
    fn next_final_read(history: &History<Self>, node: NodeId) -> Option<Self::Op>;

    /// Finds an answer that no correct system gives. If `has_settled` is true, the last answers of all
    /// `nodes` must be complete.
    fn find_wrong_answer(
        _history: &History<Self>,
        _nodes: u32,
        _has_settled: bool,
    ) -> Option<WrongAnswer> {
        None
    }

    /// Adds the properties of the workload to a check.
    fn add_properties(check: Check<MaelstromNode<Self>>) -> Check<MaelstromNode<Self>> {
        let mut check = check;
        check.subject.add_for_clients(std::sync::Arc::new(CorrectAnswers(Self::NAME)));
        check
    }
}

/// An answer that no correct system gives.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WrongAnswer {
    /// The kind of mistake, in a few words.
    pub clause: &'static str,
    /// A sentence that explains it, with names and values.
    pub explanation: String,
    /// The operations that the explanation mentions, as indices into the history. The last one is the
    /// wrong one.
    pub operations: Vec<usize>,
}

/// The property that a workload defines by [`Workload::find_wrong_answer`], with its name.
pub(super) struct CorrectAnswers(pub &'static str);

impl<W: Workload> Property<MaelstromNode<W>> for CorrectAnswers {
    fn name(&self) -> &str {
        self.0
    }

    fn judge(&self, observation: &Observation<'_, MaelstromNode<W>>) -> Verdict {
        let has_settled = matches!(observation.end, End::Settled { .. });
        let history = observation.history;
        let Some(wrong) = W::find_wrong_answer(history, observation.nodes, has_settled) else {
            return Verdict::Pass;
        };
        let operations = wrong.operations.iter().map(|place| &history.operations[*place]);
        let at = operations.clone().map(|operation| operation.completed.time).max();
        let mut nodes: Vec<NodeId> = operations.filter_map(|operation| operation.node).collect();
        nodes.sort_unstable();
        nodes.dedup();
        Verdict::Fail(Violation {
            failure: Failure { property: self.0.to_owned(), clause: wrong.clause.to_owned() },
            headline: wrong.clause.to_owned(),
            explanation: wrong.explanation,
            rule: W::RULE.to_owned(),
            at: at.unwrap_or_default(),
            nodes,
            operations: wrong.operations,
        })
    }
}

/// Reads the outcome of a request from the body of the message that answers it.
///
/// # Errors
/// The body has another form than the workload prescribes.
pub(super) fn read_outcome<W: Workload>(
    op: &W::Op,
    request: &Value,
    body: &Value,
) -> Result<Outcome<W::Ret>, String> {
    if body["type"] == "error" {
        let Some(code) = to_number(&body["code"]) else { return Ok(Outcome::Unknown) };
        return Ok(match W::answer_of_error(op, code) {
            Some(answer) => Outcome::Ok(answer),
            None if DEFINITE_ERRORS.contains(&code) => Outcome::Refused,
            None => Outcome::Unknown,
        });
    }
    expect_success(request, body)?;
    W::answer(op, body).map(Outcome::Ok)
}

/// Checks that a message has the type that acknowledges this request.
pub(super) fn expect_success(request: &Value, body: &Value) -> Result<(), String> {
    let expected = format!("{}_ok", request["type"].as_str().unwrap_or_default());
    if body["type"] == *expected { Ok(()) } else { Err(format!("its type is not `{expected}`")) }
}

/// The error codes after which a request has not taken effect and never will, by the table in
/// Maelstrom's description of the protocol. All others leave that open.
const DEFINITE_ERRORS: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];

/// Reads a number from a field. Some languages write whole numbers as `81.0`.
pub(super) fn number_field(body: &Value, name: &str) -> Result<u64, String> {
    to_number(&body[name]).ok_or_else(|| format!("`{name}` is no whole number"))
}

pub(super) fn to_number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| to_integer(value)?.try_into().ok())
}

pub(super) fn to_integer(value: &Value) -> Option<i64> {
    let whole = |number: &f64| number.fract() == 0.0 && number.abs() < 9e15;
    value.as_i64().or_else(|| value.as_f64().filter(whole).map(|number| number as i64))
}

/// Reads each element of a list. Go writes an empty list as `null`, which Maelstrom accepts.
pub(super) fn to_list<T>(value: &Value, element: fn(&Value) -> Option<T>) -> Option<Vec<T>> {
    if value.is_null() { Some(Vec::new()) } else { value.as_array()?.iter().map(element).collect() }
}

/// Turns numbers into strings that would be rounded, such as ids of 128 bits. `json` must be valid.
pub(super) fn quote_long_numbers(json: &str) -> String {
    let (mut quoted, mut word) = (String::new(), String::new());
    let (mut is_in_string, mut is_escaped) = (false, false);
    for c in json.chars() {
        if !is_in_string && (c.is_ascii_alphanumeric() || "+-.".contains(c)) {
            word.push(c);
            continue;
        }
        let mark = if word.len() > 15 { "\"" } else { "" };
        quoted.extend([mark, &std::mem::take(&mut word), mark]);
        quoted.push(c);
        is_in_string ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
    }
    quoted
}

/// Parses a key as it is written in schedules: `k1`.
pub(super) fn parse_key(word: &str) -> Result<u64, String> {
    let digits = word.strip_prefix('k').and_then(|digits| digits.parse().ok());
    digits.ok_or_else(|| format!("expected a key such as k1, found `{word}`"))
}

pub(super) fn parse_number(word: &str) -> Result<u64, String> {
    word.parse().map_err(|_| format!("expected a number, found `{word}`"))
}

/// The operations with which the checker reads the final state of a node, each with its place in the
/// history and its answer.
pub(super) fn final_answers<W: Workload>(
    history: &History<W>,
    node: NodeId,
) -> impl DoubleEndedIterator<Item = (usize, &Operation<W>, &W::Ret)> {
    let all = history.operations.iter().enumerate();
    all.filter(move |(_, operation)| operation.is_probe() && operation.node == Some(node))
        .filter_map(|(place, operation)| match &operation.outcome {
            Outcome::Ok(answer) if W::is_read(&operation.op) => Some((place, operation, answer)),
            _ => None,
        })
}
