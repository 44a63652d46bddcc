//! Compares the checker with the definition of linearizability, by trying every order of every
//! choice of operations. These tests share no code with the search, so that each can reveal
//! mistakes in the other.

use super::{Finding, check, witness};
use crate as history_crate;
use crate::history::{History, Operation, Outcome};
use crate::seed::{Draws, Seed};
use crate::spec::object::{Object, Op, Ret, Value};
use crate::spec::{Spec, kv, map};
use definition::{Order, PartStates, divides, has_valid_order};
use histories::{OBJECTS, random_map_answer, random_map_op, random_object_answer};
use histories::{random_put_get_answer, random_put_get_op};
use schism_test_scale::cases;
use std::cell::Cell;

#[allow(dead_code, reason = "tests/histories/soundness.rs uses the rest")]
mod definition;
mod histories;

pub(super) use histories::{random_etcd_op as etcd, random_history};

fn is_linearizable_by_definition<S: Spec>(history: &History<S>) -> bool {
    has_valid_order(history, Order::RealTime)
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
    let mut object = PartStates::<S>::new();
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
fn the_search_agrees_with_the_definition_on_stores_and_maps() {
    let store =
        compare::<kv::PutGet>(Seed(1), cases(12_000), random_put_get_op, random_put_get_answer);
    let map = compare::<map::Map>(Seed(2), cases(12_000), random_map_op, random_map_answer);
    assert!(store.iter().chain(&map).all(|count| *count > cases(1_000)), "{store:?} {map:?}");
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

#[test]
fn every_object_agrees_with_the_definition() {
    for (seed, (name, random_op)) in (10..).zip(OBJECTS) {
        let counts = compare::<Object>(Seed(seed), cases(CASES), random_op, random_object_answer);
        assert!(counts.iter().all(|count| *count > cases(200)), "{name}: {counts:?}");
    }
}

/// Tests histories in which most values are put in once. Invented answers are recent values.
fn unique(seed: u64, put: Put, take: &Op) -> [u64; 2] {
    let next = Cell::new(0);
    let random_op = |draws: &mut Draws| {
        // The numbers go up and down, so that the order of priorities differs from that of time.
        next.set((next.get() + 5) % 16);
        if draws.chance(3, 5) { put(Value::Number(next.get())) } else { take.clone() }
    };
    let recent_answer = |draws: &mut Draws, op: &Op| match random_object_answer(draws, op) {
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
