//! Tests the methods that need no search: against the definition on short histories, and against
//! the frontier on longer ones.

use super::decide::{WantedResult, decide};
use super::definition_tests::{compare, etcd, random_history};
use super::part_frontier::PartFrontier;
use super::parts::{CheckedOp, NO_RETURN, Parts};
use super::search::{Decision, Search};
use super::unique_register::{RegisterVerdict, UniqueRegisters};
use super::{append_lists, change_order, collections};
use crate::seed::{Draws, Seed};
use crate::spec::map::{Append, Map, Scan};
use crate::spec::object::{Object, Op, Ret, Value};
use crate::spec::{Spec, map};
use std::cell::Cell;

fn decide_by_frontier<S: Spec>(part: &[CheckedOp<'_, S>]) -> Decision {
    let mut frontier = PartFrontier::new(&part, part, WantedResult::Decision, 1 << 22);
    frontier.start(&[(S::init(), Vec::new())], 0);
    frontier.run_until(NO_RETURN, &mut { 1 << 22 }).decision()
}

/// An operation on one of two lists. Values are used in turn.
fn random_list_op(next: &Cell<u64>, draws: &mut Draws) -> map::Op {
    let list = 1 + draws.below(2);
    if draws.chance(3, 5) {
        next.set(next.get() % 30 + 1);
        Append(list, next.get())
    } else {
        Scan(1 + draws.below(list), list)
    }
}

/// An answer that is almost right: the values are recent, but may be in the wrong list or order.
fn wrong_list_answer(next: &Cell<u64>, draws: &mut Draws, op: &map::Op) -> map::Ret {
    match op {
        Append(..) => map::Ret::Length(draws.below(5)),
        _ => {
            let recent = |draws: &mut Draws| next.get().saturating_sub(draws.below(4));
            let rows = (0..draws.below(4)).map(|_| (1 + draws.below(2), recent(draws)));
            let mut rows: Vec<(u64, u64)> = rows.collect();
            rows.sort_by_key(|(list, _)| *list);
            map::Ret::Lists(rows)
        }
    }
}

#[test]
fn lists_of_unique_values_agree_with_the_definition() {
    let next = Cell::new(0);
    let random_op = |draws: &mut Draws| random_list_op(&next, draws);
    let random_answer = |draws: &mut Draws, op: &map::Op| wrong_list_answer(&next, draws, op);
    let counts = compare::<Map>(Seed(5), 20_000, random_op, random_answer);
    assert!(counts.iter().all(|count| *count > 1_000), "{counts:?}");
}

#[test]
fn lists_are_judged_as_the_frontier_judges_them() {
    let next = Cell::new(0);
    let random_op = |draws: &mut Draws| random_list_op(&next, draws);
    let random_answer = |draws: &mut Draws, op: &map::Op| wrong_list_answer(&next, draws, op);
    let (mut counts, mut compared) = ([0, 0], 0);
    for case in 0..8_000 {
        let mut draws = Seed(6).fork(case).draws();
        let history = random_history::<Map>(&mut draws, 14, random_op, random_answer);
        let parts = Parts::new(&history, |_| true);
        for part in parts.iter().filter(|part| !part.is_empty()) {
            let Some(decided) = append_lists::decide(part, WantedResult::Decision) else {
                continue;
            };
            let ended = decide_by_frontier(part);
            if ended == Decision::Unknown {
                continue;
            }
            compared += 1;
            assert_eq!(decided.decision, ended, "{case}: {history:?}");
            counts[usize::from(ended == Decision::Refuted)] += 1;
        }
    }
    assert!(compared > 7_000, "{compared}");
    assert!(counts.iter().all(|count| *count > 1_000), "{counts:?}");
}

type Put = fn(Value) -> Op;
type Judge = fn(&[CheckedOp<'_, Object>]) -> Option<Decision>;

fn by_collections(part: &[CheckedOp<'_, Object>]) -> Option<Decision> {
    collections::decide(part)
}

fn by_order(part: &[CheckedOp<'_, Object>]) -> Option<Decision> {
    change_order::decide(part, WantedResult::Decision, &mut { 1 << 20 })
        .map(|decided| decided.decision)
}

/// Compares a method with the frontier. Returns the number of linearizable and of refuted parts.
fn compare_with_frontier(
    seed: u64,
    judge: Judge,
    random_op: impl Fn(&mut Draws) -> Op,
    random_answer: impl Fn(&mut Draws, &Op) -> Ret,
) -> [u64; 2] {
    let mut counts = [0, 0];
    for case in 0..8_000 {
        let mut draws = Seed(seed).fork(case).draws();
        let history = random_history::<Object>(&mut draws, 14, &random_op, &random_answer);
        let parts = Parts::new(&history, |_| true);
        for part in parts.iter().filter(|part| !part.is_empty()) {
            let Some(decision) = judge(part) else { continue };
            assert_eq!(decision, decide_by_frontier(part), "{case}: {history:?}");
            counts[usize::from(decision == Decision::Refuted)] += 1;
        }
    }
    counts
}

#[test]
#[ignore = "needs some seconds"]
fn soak_monitors_of_collections_agree_with_the_frontier() {
    let kinds: [(u64, Put, Op); 3] =
        [(41, Op::Enqueue, Op::Dequeue), (42, Op::Push, Op::Pop), (43, Op::Offer, Op::Poll)];
    for (seed, put, take) in kinds {
        let next = Cell::new(0);
        let random_op = |draws: &mut Draws| {
            next.set((next.get() + 7) % 40);
            if draws.chance(1, 2) { put(Value::Number(next.get())) } else { take.clone() }
        };
        let random_answer = |draws: &mut Draws, op: &Op| {
            if *op != take {
                return Ret::Done;
            }
            let back = 7 * draws.below(8) as i64;
            let value = Value::Number((next.get() + 280 - back) % 40);
            Ret::Value(if draws.chance(4, 5) { value } else { Value::Nil })
        };
        let counts = compare_with_frontier(seed, by_collections, random_op, random_answer);
        assert!(counts.iter().all(|count| *count > 800), "{seed}: {counts:?}");
    }
}

#[test]
fn revisions_place_operations_as_the_frontier_does() {
    let random_answer = |draws: &mut Draws, op: &Op| {
        let mut state = Object::init();
        for _ in 0..draws.below(8) {
            Object::apply(&mut state, &etcd(draws));
        }
        Object::apply(&mut state, op)
    };
    let counts = compare_with_frontier(44, by_order, etcd, random_answer);
    assert!(counts.iter().all(|count| *count > 500), "{counts:?}");
}

/// An operation on one of the last `near` values.
fn random_set_op(next: &Cell<i64>, near: u64, draws: &mut Draws) -> Op {
    let recent = |draws: &mut Draws| Value::Number(next.get() - draws.below(near) as i64);
    match draws.below(4) {
        0 => {
            next.set(next.get() + 1);
            Op::Insert(Value::Number(next.get()))
        }
        1 => Op::Remove(recent(draws)),
        _ => Op::Contains(recent(draws)),
    }
}

fn wrong_set_answer(draws: &mut Draws, op: &Op) -> Ret {
    if Object::is_read(op) { Ret::Flag(draws.chance(1, 2)) } else { Ret::Done }
}

#[test]
fn sets_of_unique_values_agree_with_the_definition() {
    for (seed, near) in [(37, 1), (38, 2)] {
        let next = Cell::new(0);
        let random_op = |draws: &mut Draws| random_set_op(&next, near, draws);
        let counts = compare::<Object>(Seed(seed), 20_000, random_op, wrong_set_answer);
        assert!(counts.iter().all(|count| *count > 1_000), "{counts:?}");
    }
}

#[test]
fn sets_are_judged_as_the_frontier_judges_them() {
    let next = Cell::new(0);
    let mut counts = [0, 0];
    for case in 0..12_000 {
        let mut draws = Seed(39).fork(case).draws();
        // Each value is inserted only once in all histories. Most insertions are replaced by a
        // read, so that some values get many operations.
        let random_op = |draws: &mut Draws| match random_set_op(&next, 2, draws) {
            Op::Insert(_) if draws.chance(3, 4) => Op::Contains(Value::Number(next.get())),
            op => op,
        };
        let history = random_history::<Object>(&mut draws, 16, random_op, wrong_set_answer);
        let registers = UniqueRegisters::judge(&history);
        for part in Parts::new(&history, |_| true).iter().filter(|part| !part.is_empty()) {
            let verdict = registers.verdict(Object::part(part[0].op));
            let cleared = part.iter().any(|operation| matches!(operation.op, Op::Remove(_)));
            if !cleared || verdict == RegisterVerdict::Unfit {
                continue;
            }
            let decided =
                decide(&mut Search::new(), part, WantedResult::Decision, &mut { 1 << 20 });
            let refuted = verdict == RegisterVerdict::Refuted;
            assert_eq!(refuted, decided.decision == Decision::Refuted, "{case}: {history:?}");
            assert_ne!(decided.decision, Decision::Unknown, "{case}: {history:?}");
            counts[usize::from(refuted)] += 1;
        }
    }
    assert!(counts.iter().all(|count| *count > 800), "{counts:?}");
}
