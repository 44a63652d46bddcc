//! Compares the checker with the definition of linearizability, by trying every order of every
//! choice of operations. These tests share no code with the search, so that each can reveal
//! mistakes in the other.

use super::{Finding, check, witness};
use crate::history::{History, Moment, Operation, Outcome};
use crate::id::{ClientId, RequestId};
use crate::seed::{Draws, Seed};
use crate::spec::object::etcd::{Comparison, EtcdRequest, Field};
use crate::spec::object::{Object, Op, Ret, TransactionPart, Value};
use crate::spec::{Spec, kv, map};
use crate::time::Time;
use schism_test_scale::cases;
use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Whether some order of the operations explains a history.
fn is_linearizable_by_definition<S: Spec>(history: &History<S>) -> bool {
    let all: Vec<&Operation<S>> = history.operations.iter().collect();
    some_order(&all, &BTreeMap::new(), divides(history))
}

/// Whether each operation with an effect or an answer touches only one part of the object.
fn divides<S: Spec>(history: &History<S>) -> bool {
    let counts = |operation: &&Operation<S>| match operation.outcome {
        Outcome::Ok(_) => true,
        Outcome::Unknown => !S::is_read(&operation.op),
        Outcome::Refused => false,
    };
    history.operations.iter().filter(counts).all(|operation| S::part(&operation.op).is_some())
}

type States<S> = BTreeMap<Option<u64>, <S as Spec>::State>;

fn some_order<S: Spec>(rest: &[&Operation<S>], object: &States<S>, divides: bool) -> bool {
    if rest.iter().all(|operation| !matches!(operation.outcome, Outcome::Ok(_))) {
        return true;
    }
    (0..rest.len()).any(|at| {
        let mut others = rest.to_vec();
        let next = others.remove(at);
        let too_early = others
            .iter()
            .any(|other| matches!(other.outcome, Outcome::Ok(_)) && other.precedes(next));
        let mut object = object.clone();
        let part = S::part(&next.op).filter(|_| divides);
        let state = object.entry(part).or_insert_with(S::init);
        let mut results = S::alternatives(state, &next.op);
        let answer = S::apply(state, &next.op);
        results.push((state.clone(), answer));
        let agrees = |answer: &S::Ret| match &next.outcome {
            Outcome::Ok(ret) => ret == answer,
            Outcome::Refused => false,
            Outcome::Unknown => true,
        };
        results.into_iter().any(|(state, answer)| {
            object.insert(part, state);
            !too_early && agrees(&answer) && some_order(&others, &object, divides)
        })
    })
}

/// Generates a small history: three clients use a real object, some operations are refused or get
/// no answer, and in half of the histories one answer is invented.
pub(super) fn random_history<S: Spec>(
    draws: &mut Draws,
    length: usize,
    random_op: impl Fn(&mut Draws) -> S::Op,
    random_answer: impl Fn(&mut Draws, &S::Op) -> S::Ret,
) -> History<S> {
    let mut object: States<S> = BTreeMap::new();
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

/// Compares the judge with the definition, and checks its explanations. Returns the number of
/// linearizable and of refuted histories.
pub(super) fn compare<S: Spec>(
    seed: Seed,
    cases: u64,
    random_op: impl Fn(&mut Draws) -> S::Op,
    random_answer: impl Fn(&mut Draws, &S::Op) -> S::Ret,
) -> [u64; 2] {
    let mut counts = [0, 0];
    for case in 0..cases {
        let mut draws = seed.fork(case).draws();
        let length = 2 + draws.below(5) as usize;
        let history = random_history::<S>(&mut draws, length, &random_op, &random_answer);
        let finding = check(&history, 100_000);
        assert_eq!(
            finding == Finding::Linearizable,
            is_linearizable_by_definition(&history),
            "{case}: {history:?}"
        );
        match finding {
            Finding::Linearizable => {
                counts[0] += 1;
                let order = witness(&history, 100_000).expect("there is an order");
                let right = S::NONDETERMINISTIC || is_witness(&history, &order);
                assert!(right, "{case}: {order:?} {history:?}");
            }
            Finding::Refuted(refutation) => {
                counts[1] += 1;
                let violation = &refutation.violation;
                let wrong = *violation.operations.last().expect("a wrong operation");
                let end = history.operations[wrong].completed.order;
                assert!(
                    !is_linearizable_by_definition(&history_until(&history, end)),
                    "{case}: {history:?}"
                );
                let divides = divides(&history);
                let part = |op: &S::Op| S::part(op).filter(|_| divides);
                let of = part(&history.operations[wrong].op);
                let mut before = history_until(&history, end - 1);
                before.operations.retain(|operation| part(&operation.op) == of);
                assert!(is_linearizable_by_definition(&before), "{case}: {history:?}");
                let known = |operation: &&Operation<S>| {
                    matches!(operation.outcome, Outcome::Ok(_))
                        && operation.completed.order < end
                        && part(&operation.op) == of
                };
                for operation in history.operations.iter().filter(known) {
                    let same =
                        |place: &usize| history.operations[*place].invoked == operation.invoked;
                    assert!(refutation.prefix.iter().any(same), "{case}: {history:?}");
                }
                // The right answers are those with which some order explains the history.
                let mut corrected = history_until(&history, end);
                corrected.operations.retain(|operation| part(&operation.op) == of);
                let is_wrong = |operation: &Operation<S>| operation.completed.order == end;
                let at = corrected.operations.iter().position(is_wrong).expect("it is known then");
                for _ in 0..2 {
                    let answer = random_answer(&mut draws, &history.operations[wrong].op);
                    let is_named = refutation.right_answers.contains(&answer.to_string());
                    corrected.operations[at].outcome = Outcome::Ok(answer.clone());
                    let is_right = is_linearizable_by_definition(&corrected);
                    let agree = if refutation.knows_all_right_answers {
                        is_named == is_right
                    } else {
                        is_right || !is_named
                    };
                    assert!(agree, "{case}: {answer} {refutation:?} {history:?}");
                }
            }
            Finding::Unknown => panic!("{case}: the budget is large enough"),
        }
    }
    counts
}

/// Whether this order explains a history.
fn is_witness<S: Spec>(history: &History<S>, order: &[usize]) -> bool {
    let divides = divides(history);
    let mut object: States<S> = BTreeMap::new();
    let all = order.iter().map(|place| &history.operations[*place]);
    let agree = all.clone().all(|operation| {
        let part = S::part(&operation.op).filter(|_| divides);
        let answer = S::apply(object.entry(part).or_insert_with(S::init), &operation.op);
        match &operation.outcome {
            Outcome::Ok(ret) => *ret == answer,
            Outcome::Refused => false,
            Outcome::Unknown => true,
        }
    });
    let is_answered = |operation: &&Operation<S>| matches!(operation.outcome, Outcome::Ok(_));
    let answered = history.operations.iter().filter(is_answered).count();
    let is_complete = all.clone().filter(is_answered).count() == answered;
    let in_time = (0..order.len()).all(|at| {
        let (this, mut later) = (&history.operations[order[at]], order[at + 1..].iter());
        !later.any(|place| history.operations[*place].precedes(this))
    });
    agree && is_complete && in_time
}

/// The history as it was known after this position in the order of events.
fn history_until<S: Spec>(history: &History<S>, end: u64) -> History<S> {
    let mut history = history.clone();
    history.operations.retain(|operation| operation.invoked.order <= end);
    for operation in &mut history.operations {
        // A later refusal is already known, as it is to the judge.
        if operation.completed.order > end && matches!(operation.outcome, Outcome::Ok(_)) {
            operation.outcome = Outcome::Unknown;
        }
    }
    history
}

#[test]
fn the_search_agrees_with_the_definition_on_a_store() {
    let random_op = |draws: &mut Draws| {
        let (key, value) = (draws.below(2), draws.below(3));
        if draws.chance(1, 2) { kv::Put(key, value) } else { kv::Get(key) }
    };
    let random_answer = |draws: &mut Draws, op: &kv::Op| {
        let value = (draws.chance(2, 3) && kv::PutGet::is_read(op)).then(|| draws.below(3));
        kv::Answer(value)
    };
    let counts = compare::<kv::PutGet>(Seed(1), cases(12_000), random_op, random_answer);
    assert!(counts.iter().all(|count| *count > cases(1_000)), "{counts:?}");
}

#[test]
fn the_search_agrees_with_the_definition_on_a_map() {
    let random_op = |draws: &mut Draws| {
        let (key, value) = (draws.below(2), draws.below(3));
        match draws.weighted(&[3, 4, 4, 1, 3, 3]) {
            0 => map::Put(key, value),
            1 => map::Get(key),
            2 => map::Cas(key, draws.chance(2, 3).then(|| draws.below(3)), value),
            3 => map::Delete(key),
            4 => map::Append(key, value),
            _ => map::Scan(0, key),
        }
    };
    let random_answer = |draws: &mut Draws, op: &map::Op| match op {
        map::Get(_) => map::Ret::Value(draws.chance(2, 3).then(|| draws.below(3))),
        map::Cas(..) => map::Ret::Swapped(draws.chance(1, 2)),
        map::Put(..) | map::Delete(_) => map::Ret::Done,
        map::Append(..) => map::Ret::Length(1 + draws.below(3)),
        map::Scan(_, last) => {
            let mut rows = Vec::from_iter((0..draws.below(3)).map(|_| (draws.below(last + 1), 1)));
            rows.sort_unstable();
            map::Ret::Lists(rows)
        }
    };
    let counts = compare::<map::Map>(Seed(2), cases(12_000), random_op, random_answer);
    assert!(counts.iter().all(|count| *count > cases(1_000)), "{counts:?}");
}

#[test]
fn clusters_of_unique_values_agree_with_the_definition() {
    let next = Cell::new(0_u64);
    let random_op = |draws: &mut Draws| {
        next.set(next.get() % 8 + 1);
        if draws.chance(1, 2) { kv::Put(0, next.get()) } else { kv::Get(0) }
    };
    let random_answer = |draws: &mut Draws, op: &kv::Op| {
        let value = draws.chance(5, 6).then(|| 1 + draws.below(8));
        kv::Answer(value.filter(|_| kv::PutGet::is_read(op)))
    };
    let counts = compare::<kv::PutGet>(Seed(3), cases(20_000), random_op, random_answer);
    assert!(counts.iter().all(|count| *count > cases(1_000)), "{counts:?}");
}

#[test]
fn chains_of_swaps_agree_with_the_definition() {
    let next = Cell::new(0_u64);
    let random_op = |draws: &mut Draws| {
        next.set(next.get() % 8 + 1);
        let recent = next.get().saturating_sub(draws.between(1, 3));
        match draws.weighted(&[2, 2, 3]) {
            0 => map::Put(0, next.get()),
            1 => map::Get(0),
            _ => map::Cas(0, (recent > 0).then_some(recent), next.get()),
        }
    };
    // A failed compare-and-set would make the part unfit for the method that is tested here.
    let random_answer = |draws: &mut Draws, op: &map::Op| match op {
        map::Get(_) => map::Ret::Value(draws.chance(5, 6).then(|| 1 + draws.below(8))),
        map::Cas(..) => map::Ret::Swapped(true),
        _ => map::Ret::Done,
    };
    let counts = compare::<map::Map>(Seed(4), cases(20_000), random_op, random_answer);
    assert!(counts.iter().all(|count| *count > cases(1_000)), "{counts:?}");
}

const CASES: u64 = 6_000;

type Put = fn(Value) -> Op;

fn number(draws: &mut Draws) -> Value {
    Value::Number(draws.below(3) as i64)
}

fn list(draws: &mut Draws) -> Value {
    let length = draws.below(3);
    Value::List((0..length).map(|_| number(draws)).collect())
}

/// A random answer that has the right type for the operation.
fn random_answer(draws: &mut Draws, op: &Op) -> Ret {
    match op {
        Op::Write(..)
        | Op::Append(..)
        | Op::Add(..)
        | Op::Insert(_)
        | Op::Remove(_)
        | Op::Enqueue(_)
        | Op::Push(_)
        | Op::Offer(_)
        | Op::Extend(..)
        | Op::Give(_) => Ret::Done,
        Op::Cas(..) | Op::Contains(_) | Op::Acquire(..) | Op::Release(_) | Op::Take(_) => {
            Ret::Flag(draws.chance(1, 2))
        }
        Op::Members | Op::List(_) => Ret::Value(list(draws)),
        Op::Transaction(parts) => {
            let reads = parts.iter().filter(|(_, part)| *part == TransactionPart::Read);
            Ret::Value(Value::List(reads.map(|_| number(draws)).collect()))
        }
        Op::Etcd(_) => {
            // The answer of a store that other requests have changed before.
            let mut state = Object::init();
            for _ in 0..draws.below(4) {
                Object::apply(&mut state, &etcd(draws));
            }
            Object::apply(&mut state, op)
        }
        Op::Read(_)
        | Op::Count(_)
        | Op::Dequeue
        | Op::Pop
        | Op::Poll
        | Op::Publish(..)
        | Op::Fetch(..) => Ret::Value(if draws.chance(3, 4) { number(draws) } else { Value::Nil }),
    }
}

#[track_caller]
fn agree(seed: u64, random_op: impl Fn(&mut Draws) -> Op) {
    let counts = compare::<Object>(Seed(seed), cases(CASES), random_op, random_answer);
    assert!(counts.iter().all(|count| *count > cases(200)), "{counts:?}");
}

#[test]
fn registers_agree_with_the_definition() {
    agree(10, |draws| {
        let key = draws.below(2);
        match draws.weighted(&[3, 4, 2, 1]) {
            0 => Op::Write(key, number(draws)),
            1 => Op::Read(key),
            2 => Op::Cas(key, number(draws), number(draws)),
            _ => Op::Write(key, Value::Nil),
        }
    });
}

#[test]
fn appended_texts_agree_with_the_definition() {
    agree(11, |draws| match draws.below(3) {
        0 => Op::Append(0, "a".into()),
        1 => Op::Write(0, number(draws)),
        _ => Op::Read(0),
    });
}

#[test]
fn transactions_agree_with_the_definition() {
    agree(12, |draws| {
        let part = |draws: &mut Draws| match draws.below(3) {
            0 => (draws.below(2), TransactionPart::Write(number(draws))),
            _ => (draws.below(2), TransactionPart::Read),
        };
        let length = 1 + draws.below(2);
        Op::Transaction((0..length).map(|_| part(draws)).collect())
    });
}

#[test]
fn counters_agree_with_the_definition() {
    agree(13, |draws| match draws.below(2) {
        0 => Op::Add(draws.below(2), draws.below(3) as i64 - 1),
        _ => Op::Count(draws.below(2)),
    });
}

#[test]
fn sets_agree_with_the_definition() {
    agree(14, |draws| match draws.weighted(&[3, 1, 2, 1]) {
        0 => Op::Insert(number(draws)),
        1 => Op::Remove(number(draws)),
        2 => Op::Contains(number(draws)),
        _ => Op::Members,
    });
    // If no operation reads the whole set, each value is judged alone.
    agree(15, |draws| match draws.below(3) {
        0 => Op::Insert(number(draws)),
        1 => Op::Remove(number(draws)),
        _ => Op::Contains(number(draws)),
    });
}

#[test]
fn queues_and_stacks_agree_with_the_definition() {
    let one = |put: fn(Value) -> Op, take: Op| {
        move |draws: &mut Draws| match draws.below(2) {
            0 => put(number(draws)),
            _ => take.clone(),
        }
    };
    agree(16, one(Op::Enqueue, Op::Dequeue));
    agree(17, one(Op::Push, Op::Pop));
    agree(18, one(Op::Offer, Op::Poll));
}

#[test]
fn logs_and_lists_agree_with_the_definition() {
    agree(19, |draws| match draws.below(2) {
        0 => Op::Publish(draws.below(2), number(draws)),
        _ => Op::Fetch(draws.below(2), draws.below(2) as i64),
    });
    agree(20, |draws| match draws.below(2) {
        0 => Op::Extend(0, number(draws)),
        _ => Op::List(0),
    });
}

#[test]
fn locks_and_semaphores_agree_with_the_definition() {
    agree(21, |draws| match draws.below(2) {
        0 => {
            let token = draws.chance(2, 3).then(|| draws.below(4) as i64);
            Op::Acquire(draws.below(2), token)
        }
        _ => Op::Release(draws.below(2)),
    });
    agree(22, |draws| match draws.below(2) {
        0 => Op::Take(1 + draws.below(2) as i64),
        _ => Op::Give(1 + draws.below(2) as i64),
    });
}

pub(super) fn etcd(draws: &mut Draws) -> Op {
    let key = |draws: &mut Draws| -> Arc<str> { ["a", "b", "c"][draws.below(2) as usize].into() };
    let to = |draws: &mut Draws| draws.chance(1, 2).then(|| "c".into());
    let one = |draws: &mut Draws| match draws.weighted(&[5, 4, 1]) {
        0 => EtcdRequest::Put(key(draws), number(draws)),
        1 => EtcdRequest::Range(key(draws), to(draws), draws.below(2)),
        _ => EtcdRequest::Delete(key(draws), to(draws)),
    };
    Op::Etcd(Arc::new(if draws.chance(3, 4) {
        one(draws)
    } else {
        let field = [Field::Value, Field::Modified, Field::Created, Field::Version];
        let field = field[draws.below(4) as usize];
        let is = [Ordering::Less, Ordering::Equal, Ordering::Greater][draws.below(3) as usize];
        let compare = Comparison {
            key: key(draws),
            field,
            expected: is,
            negated: draws.chance(1, 3),
            value: number(draws),
        };
        EtcdRequest::Txn(vec![compare], vec![one(draws)], vec![one(draws), one(draws)])
    }))
}

#[test]
fn etcd_agrees_with_the_definition() {
    agree(23, etcd);
    agree(24, etcd);
}

/// Tests histories in which most values are put in once. Invented answers are recent values.
fn unique(seed: u64, put: Put, take: &Op) -> [u64; 2] {
    let next = Cell::new(0);
    let random_op = |draws: &mut Draws| {
        // The numbers go up and down, so that the order of priorities differs from that of time.
        next.set((next.get() + 5) % 16);
        if draws.chance(3, 5) { put(Value::Number(next.get())) } else { take.clone() }
    };
    let recent_answer = |draws: &mut Draws, op: &Op| match random_answer(draws, op) {
        Ret::Value(Value::Number(_)) => {
            let back = 5 * draws.below(4) as i64;
            Ret::Value(Value::Number((next.get() + 32 - back) % 16))
        }
        other => other,
    };
    compare::<Object>(Seed(seed), cases(20_000), random_op, recent_answer)
}

#[test]
fn collections_of_unique_values_agree_with_the_definition() {
    let kinds: [(u64, Put, Op); 3] =
        [(31, Op::Enqueue, Op::Dequeue), (32, Op::Push, Op::Pop), (33, Op::Offer, Op::Poll)];
    for (seed, put, take) in kinds {
        let counts = unique(seed, put, &take);
        assert!(counts.iter().all(|count| *count > cases(1_000)), "{seed}: {counts:?}");
    }
}

#[test]
fn logs_and_lists_of_unique_values_agree_with_the_definition() {
    let next = Cell::new(0);
    let value = || {
        next.set(next.get() % 9 + 1);
        Value::Number(next.get())
    };
    let random_op = |draws: &mut Draws| match draws.below(2) {
        0 => Op::Publish(0, value()),
        _ => Op::Fetch(0, draws.below(3) as i64 - i64::from(draws.chance(1, 9))),
    };
    let recent_answer = |draws: &mut Draws, op: &Op| match op {
        Op::Publish(..) => Ret::Value(Value::Number(draws.below(3) as i64)),
        _ if draws.chance(1, 3) => Ret::Value(Value::Nil),
        _ => Ret::Value(Value::Number((next.get() + 8 - draws.below(3) as i64) % 9 + 1)),
    };
    let counts = compare::<Object>(Seed(34), cases(20_000), random_op, recent_answer);
    assert!(counts.iter().all(|count| *count > cases(1_000)), "{counts:?}");
    let random_op = |draws: &mut Draws| match draws.below(2) {
        0 => Op::Extend(0, value()),
        _ => Op::List(0),
    };
    let recent_answer = |draws: &mut Draws, op: &Op| match op {
        Op::Extend(..) => Ret::Done,
        _ => {
            let last = next.get() + 9 - draws.below(3) as i64;
            let length = draws.below(3) as i64;
            let values = (0..length).map(|at| Value::Number((last - length + at) % 9 + 1));
            Ret::Value(Value::List(values.collect()))
        }
    };
    let counts = compare::<Object>(Seed(35), cases(20_000), random_op, recent_answer);
    assert!(counts.iter().all(|count| *count > cases(1_000)), "{counts:?}");
}

/// A register that may forget its value whenever it is read.
struct Cache;

impl Spec for Cache {
    type Op = kv::Op;
    type Ret = kv::Answer;
    type State = Option<u64>;
    const NONDETERMINISTIC: bool = true;

    fn init() -> Option<u64> {
        None
    }

    fn apply(state: &mut Option<u64>, op: &kv::Op) -> kv::Answer {
        kv::PutGet::apply(state, op)
    }

    fn alternatives(_state: &Option<u64>, op: &kv::Op) -> Vec<(Option<u64>, kv::Answer)> {
        if kv::PutGet::is_read(op) { vec![(None, kv::Answer(None))] } else { Vec::new() }
    }

    fn is_read(_op: &kv::Op) -> bool {
        false
    }

    fn generate(draws: &mut Draws, unique: u64) -> kv::Op {
        kv::PutGet::generate(draws, unique)
    }

    fn probe(unique: u64) -> kv::Op {
        kv::PutGet::probe(unique)
    }

    fn read_back(op: &kv::Op) -> Option<kv::Op> {
        kv::PutGet::read_back(op)
    }
}

#[test]
fn objects_that_may_choose_agree_with_the_definition() {
    let random_op = |draws: &mut Draws| match draws.below(2) {
        0 => kv::Put(0, draws.below(3)),
        _ => kv::Get(0),
    };
    let random_answer = |draws: &mut Draws, op: &kv::Op| {
        kv::Answer(kv::PutGet::is_read(op).then(|| draws.below(3)).filter(|_| draws.chance(3, 4)))
    };
    let counts = compare::<Cache>(Seed(36), cases(CASES), random_op, random_answer);
    assert!(counts.iter().all(|count| *count > cases(500)), "{counts:?}");
}
