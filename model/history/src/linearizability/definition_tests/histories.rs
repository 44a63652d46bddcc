//! Generates small histories and their operations. `tests/histories/soundness.rs` of the workspace uses this file, too.

use super::history_crate::history::{History, Moment, Operation, Outcome};
use super::history_crate::id::{ClientId, RequestId};
use super::history_crate::seed::Draws;
use super::history_crate::spec::object::etcd::{Comparison, EtcdRequest, Field};
use super::history_crate::spec::object::{Object, Op, Ret, TransactionPart, Value};
use super::history_crate::spec::{Spec, kv, map};
use super::history_crate::time::Time;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Generates a small history: three clients use a real object, some operations are refused or get
/// no answer, and in half of the histories one answer is invented.
pub(crate) fn random_history<S: Spec>(
    draws: &mut Draws,
    length: usize,
    random_op: impl Fn(&mut Draws) -> S::Op,
    random_answer: impl Fn(&mut Draws, &S::Op) -> S::Ret,
) -> History<S> {
    let mut object: BTreeMap<Option<u64>, S::State> = BTreeMap::new();
    let mut history: History<S> = History::default();
    let mut busy: [Option<usize>; 3] = [None; 3];
    let mut answers: Vec<Option<S::Ret>> = Vec::new();
    let mut order = 0;
    while history.operations.len() < length || busy.iter().any(Option::is_some) {
        order += 1;
        let now = Moment { order, time: Time(order) };
        let client = draws.below(3) as usize;
        let Some(place) = busy[client] else {
            if history.operations.len() < length {
                busy[client] = Some(history.operations.len());
                answers.push(None);
                let request = RequestId { client: ClientId(client as u32), number: 0 };
                history.operations.push(Operation::pending(request, random_op(draws), now));
            }
            continue;
        };
        // Any operation that was not refused may take effect now, even long after its client gave
        // up. The one that is answered must have taken effect.
        let late = draws.below(history.operations.len() as u64) as usize;
        let ends = draws.chance(1, 2);
        // In long histories fewer operations end without an answer, or they would be too hard to
        // judge.
        let answered = length.max(7) as u64;
        let outcome = if ends { draws.weighted(&[answered, 1, 2]) } else { 2 };
        for place in [late, place] {
            let operation = &history.operations[place];
            let can_take_effect =
                !matches!(operation.outcome, Outcome::Refused) && answers[place].is_none();
            let must = Some(place) == busy[client] && outcome == 0;
            if can_take_effect && (must || place == late && outcome == 2 && draws.chance(1, 2)) {
                let state = object.entry(S::part(&operation.op)).or_insert_with(S::init);
                answers[place] = Some(S::apply(state, &operation.op));
            }
        }
        if ends {
            busy[client] = None;
            let operation = &mut history.operations[place];
            operation.completed = now;
            operation.outcome = match (outcome, &answers[place]) {
                (0, Some(ret)) => Outcome::Ok(ret.clone()),
                (1, _) => Outcome::Refused,
                _ => Outcome::Unknown,
            };
        }
    }
    if draws.chance(1, 2) {
        let operation = draws.below(length as u64) as usize;
        let operation = &mut history.operations[operation];
        if matches!(operation.outcome, Outcome::Ok(_)) {
            operation.outcome = Outcome::Ok(random_answer(draws, &operation.op));
        }
    }
    history
}

fn random_number(draws: &mut Draws) -> Value {
    Value::Number(draws.below(3) as i64)
}

fn random_list(draws: &mut Draws) -> Value {
    let length = draws.below(3);
    Value::List((0..length).map(|_| random_number(draws)).collect())
}

type RandomOp = fn(&mut Draws) -> Op;

/// Random puts, ranges, deletions and transactions over three keys.
pub(crate) fn random_etcd_op(draws: &mut Draws) -> Op {
    let key = |draws: &mut Draws| -> Arc<str> { ["a", "b", "c"][draws.below(3) as usize].into() };
    let end = |draws: &mut Draws| draws.chance(1, 2).then(|| "d".into());
    let one = |draws: &mut Draws| match draws.weighted(&[5, 4, 2]) {
        0 => EtcdRequest::Put(key(draws), random_number(draws)),
        1 => EtcdRequest::Range(key(draws), end(draws), draws.below(3)),
        _ => EtcdRequest::Delete(key(draws), end(draws)),
    };
    if draws.chance(2, 3) {
        return Op::Etcd(Arc::new(one(draws)));
    }
    let field = [Field::Value, Field::Modified, Field::Created, Field::Version];
    let field = field[draws.below(4) as usize];
    let is = [Ordering::Less, Ordering::Equal, Ordering::Greater][draws.below(3) as usize];
    let (not, than) = (draws.chance(1, 3), random_number(draws));
    let when = Comparison { key: key(draws), field, expected: is, negated: not, value: than };
    Op::Etcd(Arc::new(EtcdRequest::Txn(vec![when], vec![one(draws)], vec![one(draws), one(draws)])))
}

/// Random operations for every kind of object.
pub(super) const OBJECTS: [(&str, RandomOp); 17] = [
    ("an etcd store", random_etcd_op),
    ("registers", |draws| match draws.weighted(&[3, 4, 2]) {
        0 => Op::Write(draws.below(2), random_number(draws)),
        1 => Op::Read(draws.below(2)),
        _ => Op::Cas(draws.below(2), random_number(draws), random_number(draws)),
    }),
    ("registers that are deleted", |draws| match draws.below(3) {
        0 => Op::Write(0, random_number(draws)),
        1 => Op::Write(0, Value::Nil),
        _ => Op::Read(0),
    }),
    ("registers of many values", |draws| match draws.weighted(&[2, 3, 1]) {
        0 => Op::Write(0, Value::Number(draws.below(1_000) as i64)),
        1 => Op::Read(0),
        _ => Op::Cas(0, Value::Nil, Value::Number(draws.below(1_000) as i64)),
    }),
    ("appended texts", |draws| match draws.below(3) {
        0 => Op::Append(0, if draws.chance(1, 2) { "a" } else { "b" }.into()),
        1 => Op::Write(0, Value::Text("".into())),
        _ => Op::Read(0),
    }),
    ("transactions", |draws| {
        let part = |draws: &mut Draws| match draws.below(4) {
            0 => (draws.below(2), TransactionPart::Write(random_number(draws))),
            1 => (2, TransactionPart::Extend(random_number(draws))),
            _ => (draws.below(3), TransactionPart::Read),
        };
        let length = draws.between(1, 2);
        Op::Transaction((0..length).map(|_| part(draws)).collect())
    }),
    ("counters", |draws| match draws.below(2) {
        0 => Op::Add(draws.below(2), draws.below(3) as i64 - 1),
        _ => Op::Count(draws.below(2)),
    }),
    ("a set, read as a whole", |draws| match draws.weighted(&[3, 1, 2, 2]) {
        0 => Op::Insert(random_number(draws)),
        1 => Op::Remove(random_number(draws)),
        2 => Op::Contains(random_number(draws)),
        _ => Op::Members,
    }),
    ("a set", |draws| match draws.below(3) {
        0 => Op::Insert(random_number(draws)),
        1 => Op::Remove(random_number(draws)),
        _ => Op::Contains(random_number(draws)),
    }),
    (
        "a queue",
        |draws| if draws.chance(1, 2) { Op::Enqueue(random_number(draws)) } else { Op::Dequeue },
    ),
    ("a stack", |draws| if draws.chance(1, 2) { Op::Push(random_number(draws)) } else { Op::Pop }),
    ("a priority queue", |draws| {
        if draws.chance(1, 2) { Op::Offer(random_number(draws)) } else { Op::Poll }
    }),
    ("a log", |draws| match draws.below(2) {
        0 => Op::Publish(draws.below(2), random_number(draws)),
        _ => Op::Fetch(draws.below(2), draws.below(2) as i64),
    }),
    ("lists", |draws| match draws.below(2) {
        0 => Op::Extend(0, random_number(draws)),
        _ => Op::List(0),
    }),
    ("a lock", |draws| match draws.below(2) {
        0 => Op::Acquire(draws.below(2), None),
        _ => Op::Release(draws.below(2)),
    }),
    ("a lock with tokens", |draws| match draws.below(2) {
        0 => {
            let token = draws.chance(2, 3).then(|| draws.below(4) as i64);
            Op::Acquire(draws.below(2), token)
        }
        _ => Op::Release(draws.below(2)),
    }),
    ("a semaphore", |draws| match draws.below(2) {
        0 => Op::Take(draws.between(1, 2) as i64),
        _ => Op::Give(draws.between(1, 2) as i64),
    }),
];

/// A made-up answer of the type that the operation returns.
pub(super) fn random_object_answer(draws: &mut Draws, op: &Op) -> Ret {
    match op {
        Op::Read(_)
        | Op::Count(_)
        | Op::Dequeue
        | Op::Pop
        | Op::Poll
        | Op::Publish(..)
        | Op::Fetch(..) => {
            Ret::Value(if draws.chance(3, 4) { random_number(draws) } else { Value::Nil })
        }
        Op::Cas(..) | Op::Contains(_) | Op::Acquire(..) | Op::Release(_) | Op::Take(_) => {
            Ret::Flag(draws.chance(1, 2))
        }
        Op::Members | Op::List(_) => Ret::Value(random_list(draws)),
        Op::Etcd(_) => {
            // Take the answer of a store with other contents.
            let mut state = Object::init();
            for _ in 0..draws.below(4) {
                Object::apply(&mut state, &random_etcd_op(draws));
            }
            Object::apply(&mut state, op)
        }
        Op::Transaction(parts) => {
            let reads = parts.iter().filter(|(_, part)| *part == TransactionPart::Read);
            Ret::Value(Value::List(reads.map(|_| random_number(draws)).collect()))
        }
        _ => Ret::Done,
    }
}

pub(super) fn random_put_get_op(draws: &mut Draws) -> kv::Op {
    let (key, value) = (draws.below(2), draws.below(3));
    if draws.chance(1, 2) { kv::Put(key, value) } else { kv::Get(key) }
}

pub(super) fn random_put_get_answer(draws: &mut Draws, op: &kv::Op) -> kv::Answer {
    let value = (draws.chance(2, 3) && kv::PutGet::is_read(op)).then(|| draws.below(3));
    kv::Answer(value)
}

pub(super) fn random_map_op(draws: &mut Draws) -> map::Op {
    let (key, value) = (draws.below(2), draws.below(3));
    match draws.weighted(&[3, 4, 4, 1, 3, 3]) {
        0 => map::Put(key, value),
        1 => map::Get(key),
        2 => map::Cas(key, draws.chance(2, 3).then(|| draws.below(3)), value),
        3 => map::Delete(key),
        4 => map::Append(key, value),
        _ => map::Scan(0, key),
    }
}

pub(super) fn random_map_answer(draws: &mut Draws, op: &map::Op) -> map::Ret {
    match op {
        map::Get(_) => map::Ret::Value(draws.chance(2, 3).then(|| draws.below(3))),
        map::Cas(..) => map::Ret::Swapped(draws.chance(1, 2)),
        map::Put(..) | map::Delete(_) => map::Ret::Done,
        map::Append(..) => map::Ret::Length(1 + draws.below(3)),
        map::Scan(_, last) => {
            let mut rows = Vec::from_iter((0..draws.below(3)).map(|_| (draws.below(last + 1), 1)));
            rows.sort_unstable();
            map::Ret::Lists(rows)
        }
    }
}
