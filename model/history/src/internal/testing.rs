//! Histories that are written as text or generated, for tests.

use crate::history::{History, Moment, Operation, Outcome};
use crate::id::{ClientId, NodeId, RequestId};
use crate::seed::{Draws, Seed};
use crate::spec::workload::{AnyWorkload, Op, Ret};
use crate::spec::{Spec, kv, kv_delete, map};
use crate::time::Time;

/// The moment `ms` milliseconds after the start, with a matching position in the order of events.
pub const fn at(ms: u64) -> Moment {
    Moment { order: ms * 1_000, time: Time::millis(ms) }
}

/// Parses an answer as tests write it: `nothing`, `81`, `ok`.
pub trait ParseAnswer: Spec {
    fn parse_answer(op: &Self::Op, text: &str) -> Self::Ret;
}

impl ParseAnswer for kv::PutGet {
    fn parse_answer(_op: &kv::Op, text: &str) -> kv::Answer {
        kv::Answer(text.parse().ok())
    }
}

impl ParseAnswer for kv_delete::PutGetDelete {
    fn parse_answer(_op: &kv_delete::Op, text: &str) -> kv::Answer {
        kv::Answer(text.parse().ok())
    }
}

impl ParseAnswer for map::Map {
    fn parse_answer(op: &map::Op, text: &str) -> map::Ret {
        match op {
            map::Get(_) => map::Ret::Value(text.parse().ok()),
            map::Cas(..) => map::Ret::Swapped(text == "swapped"),
            map::Put(..) | map::Delete(_) => map::Ret::Done,
            map::Append(..) | map::Scan(..) => unreachable!("no test has lists"),
        }
    }
}

impl ParseAnswer for AnyWorkload {
    fn parse_answer(op: &Op, text: &str) -> Ret {
        let numbers = |list: &str| list.split([' ', '[', ']']).flat_map(str::parse).collect();
        match op {
            Op::Txn(_) => Ret::Reads(text.split('[').skip(1).map(numbers).collect()),
            _ if text == "ok" => Ret::Done,
            _ if text.starts_with('[') => Ret::Values(numbers(text)),
            _ => text.parse().map_or(Ret::Value(text.parse().ok()), Ret::Flag),
        }
    }
}

/// Parses operations such as `1..2 c0 txn r k1 -> [5 6]`, which are separated by semicolons.
#[cfg(test)]
pub(crate) fn workload_history(text: &str) -> History<AnyWorkload> {
    let lines = text.split(';').map(|line| {
        let mut words: Vec<&str> = line.split_whitespace().collect();
        words.insert(2, "n1");
        words.join(" ") + "\n"
    });
    history(&lines.collect::<String>())
}

/// A history of a correct store. `generate` gets the number of each operation. After an unknown
/// outcome, the client continues under a new number.
pub fn correct_history(
    count: usize,
    clients: u32,
    unknown_percent: u64,
    generate: &mut dyn FnMut(&mut Draws, u64) -> Op,
) -> History<AnyWorkload> {
    let (mut draws, mut state) = (Seed(1).draws(), AnyWorkload::init());
    let mut operations: Vec<Operation<AnyWorkload>> = Vec::with_capacity(count);
    // Each client's number, its running operation, and whether the store has handled that.
    let mut slots: Vec<(u32, Option<(usize, bool)>)> = (0..clients).map(|id| (id, None)).collect();
    let mut now = 0;
    while operations.len() < count || slots.iter().any(|(_, running)| running.is_some()) {
        now += 1;
        let (client, running) = &mut slots[draws.below(clients.into()) as usize];
        match running.take() {
            None if operations.len() == count => {}
            None => {
                *running = Some((operations.len(), false));
                let request = RequestId { client: ClientId(*client), number: 0 };
                let op = generate(&mut draws, operations.len() as u64 + 1);
                operations.push(Operation::pending(request, op, at(now)));
            }
            Some((index, false)) => {
                *running = Some((index, true));
                let operation = &mut operations[index];
                if !draws.chance(unknown_percent, 100) {
                    operation.outcome = Outcome::Ok(AnyWorkload::apply(&mut state, &operation.op));
                } else if draws.chance(1, 2) {
                    AnyWorkload::apply(&mut state, &operation.op);
                }
            }
            Some((index, true)) => {
                operations[index].completed = at(now);
                *client += clients * u32::from(operations[index].outcome == Outcome::Unknown);
            }
        }
    }
    History { operations }
}

/// Parses a history with one operation a line: `3210..3230 c0 n2 put k1 81 -> ok`. The two numbers
/// are the times of invocation and completion in milliseconds. The client `probe` is the checker
/// itself; `refused` and `unknown` replace the answer. At equal times, invocations come before
/// completions.
pub fn history<S: ParseAnswer>(text: &str) -> History<S> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let mut history = History { operations: lines.map(operation::<S>).collect() };
    history.operations.sort_by_key(|operation| operation.invoked.time);
    for (number, operation) in history.operations.iter_mut().enumerate() {
        operation.invoked.order = operation.invoked.time.0 + number as u64;
        operation.completed.order = operation.completed.time.0 + 500 + number as u64;
        operation.request.number = number as u32;
    }
    history
}

fn operation<S: ParseAnswer>(line: &str) -> Operation<S> {
    let (request, answer) = line.split_once(" -> ").expect("an arrow before the answer");
    let mut words = request.splitn(4, ' ');
    let mut word = || words.next().expect("times, client, node, operation");
    let (call, ret) = word().split_once("..").expect("two times");
    let client = match word() {
        "probe" => ClientId::PROBE,
        client => ClientId(client[1..].parse().expect("a client")),
    };
    let node = NodeId(word()[1..].parse().expect("a node"));
    let Ok(op) = word().parse::<S::Op>() else { panic!("no operation in `{line}`") };
    let outcome = match answer {
        "refused" => Outcome::Refused,
        "unknown" => Outcome::Unknown,
        ret => Outcome::Ok(S::parse_answer(&op, ret)),
    };
    let time = |text: &str| Moment { order: 0, time: Time::millis(text.parse().expect("a time")) };
    Operation {
        request: RequestId { client, number: 0 },
        node: Some(node),
        op,
        invoked: time(call),
        outcome,
        completed: time(ret),
        was_resent: false,
        step: None,
    }
}
