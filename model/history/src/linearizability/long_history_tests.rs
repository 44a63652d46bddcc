//! Tests that an explanation that was found by looking only at the end of a long history is also
//! right for the whole history.

use super::decide::{WantedResult, decide};
use super::definition_tests::random_history;
use super::parts::{Parts, known_at};
use super::search::{Decision, Search};
use super::{Finding, Refutation, Tail, check, explain_tail};
use crate::history::{History, Operation, Outcome};
use crate::seed::{Draws, Seed};
use crate::spec::access::Hinted;
use crate::spec::object::{Object, Op, Ret, Value};
use crate::spec::{RegisterAccess, Spec, kv, map};
use crate::stream::{Halt, StreamChecker};
use std::cell::Cell;
use std::collections::BTreeMap;

const BUDGET: u64 = 1 << 18;

/// An operation on a register with few values.
fn register_op(draws: &mut Draws) -> map::Op {
    match draws.below(3) {
        0 => map::Put(0, draws.below(4)),
        1 => map::Cas(0, Some(draws.below(4)), draws.below(4)),
        _ => map::Get(0),
    }
}

fn register_answer(draws: &mut Draws, op: &map::Op) -> map::Ret {
    match op {
        map::Get(_) => map::Ret::Value(Some(draws.below(4))),
        map::Cas(..) => map::Ret::Swapped(draws.chance(1, 2)),
        _ => map::Ret::Done,
    }
}

fn counter_op(draws: &mut Draws) -> Op {
    if draws.below(4) == 0 { Op::Add(0, draws.below(3) as i64) } else { Op::Count(0) }
}

fn counter_answer(draws: &mut Draws, op: &Op) -> Ret {
    match op {
        Op::Add(..) => Ret::Done,
        _ => Ret::Value(Value::Number(draws.below(60) as i64)),
    }
}

/// Judges a history as a stream and explains the refutation by the end of the history, if that is
/// long enough. Returns the refutation, the operations at the end, and the moment of the wrong
/// answer.
fn explain_by_end<S: Spec>(history: &History<S>) -> Option<(Refutation, Vec<Operation<S>>, u64)> {
    let mut stream = StreamChecker::new(BUDGET);
    let pushed =
        (0..).zip(&history.operations).try_for_each(|(n, operation)| stream.push(operation, n));
    let Err(Halt::Refuted { mark, at, op, ret }) = pushed.and_then(|()| stream.finish()) else {
        return None;
    };
    let before = stream.snapshot()?;
    let wrong = &history.operations[mark as usize];
    assert_eq!((&wrong.op, wrong.completed.order), (&op, at));
    let ops_at_end: Vec<Operation<S>> = history
        .operations
        .iter()
        .filter(|operation| {
            let (call, known) = (operation.invoked.order, operation.outcome != Outcome::Refused);
            call < at && (call > before.at || known && before.calls.contains(&call))
        })
        .cloned()
        .collect();
    let saw = S::register_access(&op, Some(&ret));
    let wrote = |operation: &Operation<S>| match (S::register_access(&operation.op, None), saw) {
        (
            Some(RegisterAccess::Write(to) | RegisterAccess::Swap(_, to)),
            Some(RegisterAccess::Read(seen)),
        ) => to == seen,
        _ => false,
    };
    let early = history.operations.iter().filter(|operation| operation.invoked.order <= before.at);
    let was_right = early.filter(|operation| operation.outcome != Outcome::Refused).any(wrote);
    let places: BTreeMap<u64, usize> =
        ops_at_end.iter().zip(0..).map(|(operation, at)| (operation.invoked.order, at)).collect();
    let starts = before
        .starts
        .iter()
        .map(|(state, calls)| (state.clone(), calls.iter().map(|call| places[call]).collect()));
    let tail = Tail {
        history: History { operations: ops_at_end.clone() },
        begins: before.at,
        starts: starts.collect(),
        moment: at,
        returned: before.returned as usize,
        was_right,
    };
    Some((explain_tail(&tail, BUDGET).expect("the answer is wrong"), ops_at_end, at))
}

/// Tests long histories: the operations that an explanation names must contradict each other in the
/// whole history, whatever order the others took. Returns the number of explanations that do not
/// depend on earlier operations, and of those that do.
fn check_explanations_by_end<S: Spec>(
    seed: u64,
    random_op: impl Fn(&mut Draws) -> S::Op,
    random_answer: impl Fn(&mut Draws, &S::Op) -> S::Ret,
) -> [u64; 2] {
    let mut counts = [0, 0];
    for case in 0..120 {
        let mut draws = Seed(seed).fork(case).draws();
        let history = random_history::<S>(&mut draws, 9_000, &random_op, &random_answer);
        let Some((found, ops_at_end, moment)) = explain_by_end(&history) else { continue };
        let context = || format!("{case}: {}", found.violation.explanation);
        let named: Vec<u64> = found
            .violation
            .operations
            .iter()
            .map(|place| ops_at_end[*place].invoked.order)
            .collect();
        let wrong = &ops_at_end[*found.violation.operations.last().expect("one is wrong")];
        assert_eq!(wrong.completed.order, moment, "{}", context());
        assert!(named.len() < 24, "{}", context());
        let counts_for_check = |operation: &&Operation<S>| match operation.outcome {
            Outcome::Ok(_) => true,
            Outcome::Unknown => !S::is_read(&operation.op),
            Outcome::Refused => false,
        };
        // Keep the answers of operations that had returned before the first named one was called.
        // Operations that were under way then are weakened.
        let first = named.iter().min().copied().unwrap_or(moment);
        // Of the operations that contradict each other, this kind of explanation only names the
        // wrong operation.
        if found.violation.failure.clause == "read of a refused write" {
            continue;
        }
        let mut weakened = History { operations: Vec::new() };
        let all = history.operations.iter().filter(counts_for_check);
        for operation in all.filter(|operation| operation.invoked.order < moment) {
            let mut operation = operation.clone();
            let is_earlier =
                operation.outcome != Outcome::Unknown && operation.completed.order < first;
            let is_named =
                named.contains(&operation.invoked.order) && operation.completed.order <= moment;
            let is_certain = is_named || is_earlier;
            if !is_certain && S::is_read(&operation.op) {
                continue;
            }
            if !is_certain {
                operation.outcome = Outcome::Unknown;
            }
            weakened.operations.push(operation);
        }
        assert_ne!(check(&weakened, BUDGET), Finding::Linearizable, "{}", context());
        counts[usize::from(found.earlier_operations > 0)] += 1;
    }
    counts
}

#[test]
fn the_end_of_a_streamed_register_explains_its_contradiction() {
    let counts = check_explanations_by_end::<map::Map>(61, register_op, register_answer);
    assert!(counts[0] > 4, "{counts:?}");
}

#[test]
fn the_end_of_any_streamed_object_explains_its_contradiction() {
    let counts = check_explanations_by_end::<Object>(62, counter_op, counter_answer);
    assert!(counts[1] > 4, "{counts:?}");
}

fn decision<S: Spec>(history: &History<S>, wrong: usize, before: u64) -> Decision {
    let operation = &history.operations[wrong];
    let moment = operation.completed.order - before;
    let parts = Parts::new(history, |_| true);
    let part = parts.iter().find(|part| part.iter().any(|operation| operation.place == wrong));
    let known = known_at(part.expect("the wrong operation has a part"), moment);
    decide(&mut Search::new(), &known, WantedResult::Decision, &mut { BUDGET }).decision
}

/// Tests long histories. Returns the number of them that were explained by a few operations near
/// their end.
fn check_explanations<S: Spec>(
    seed: u64,
    random_op: impl Fn(&mut Draws) -> S::Op,
    random_answer: impl Fn(&mut Draws, &S::Op) -> S::Ret,
) -> u64 {
    let mut explained = 0;
    for case in 0..500 {
        let mut draws = Seed(seed).fork(case).draws();
        let history = random_history::<S>(&mut draws, 220, &random_op, &random_answer);
        let Finding::Refuted(found) = check(&history, BUDGET) else { continue };
        let operations = &found.violation.operations;
        let wrong = *operations.last().expect("there is a wrong operation");
        let why = &found.violation.explanation;
        assert_eq!(decision(&history, wrong, 0), Decision::Refuted, "{case}: {why}");
        // If a question was too hard, the wrong answer may have been an earlier operation.
        if !found.minimal {
            continue;
        }
        assert_eq!(decision(&history, wrong, 1), Decision::Linearizable, "{case}: {why}");
        if history.operations[operations[0]].completed.order > 300 {
            assert!(operations.len() < 24, "{case}: {operations:?} {why}");
            explained += 1;
        }
    }
    explained
}

#[test]
fn two_clusters_of_a_long_history_explain_its_first_contradiction() {
    let next = Cell::new(0);
    let random_op = |draws: &mut Draws| {
        next.set(next.get() + 1);
        if draws.chance(1, 2) { kv::Put(draws.below(2), next.get()) } else { kv::Get(0) }
    };
    let random_answer = |draws: &mut Draws, op: &kv::Op| {
        let value = next.get() - draws.below(200);
        kv::Answer(kv::PutGet::is_read(op).then_some(value))
    };
    let explained = check_explanations::<kv::PutGet>(55, random_op, random_answer);
    assert!(explained > 20, "{explained}");
}

#[test]
fn a_long_register_offers_no_overwritten_value_as_a_right_answer() {
    let at = |order| crate::history::Moment { order, time: crate::Time(order) };
    let operation = |op, answer, (call, ret): (u64, u64)| {
        let request = crate::RequestId { client: crate::ClientId(call as u32), number: 0 };
        let (outcome, completed) = (Outcome::Ok(kv::Answer(answer)), at(ret));
        Operation { outcome, completed, ..Operation::pending(request, op, at(call)) }
    };
    // Each read overlaps its write. The number of reads at the end decides where the window begins.
    for (is_answered, final_reads) in [(true, 0), (true, 1), (false, 0), (false, 1)] {
        let mut history: History<kv::PutGet> = History::default();
        for value in 1..=400 {
            let (put, start) = (kv::Put(1, value), 4 * value);
            let write = operation(put, None, (start, start + 2));
            let pending = Operation::pending(write.request, put, write.invoked);
            history.operations.push(if is_answered || value % 50 != 0 { write } else { pending });
            history.operations.push(operation(kv::Get(1), Some(value), (start + 1, start + 3)));
        }
        for (number, value) in (0..).zip([400].repeat(final_reads).into_iter().chain([398])) {
            let start = 2_000 + 2 * number;
            history.operations.push(operation(kv::Get(1), Some(value), (start, start + 1)));
        }
        let Finding::Refuted(found) = check(&history, BUDGET) else { panic!("the read is stale") };
        assert_eq!(found.right_answers, ["400"], "{is_answered} {final_reads}");
    }
}

#[test]
fn the_end_of_a_register_that_is_written_often_explains_its_contradiction() {
    let random_op = |draws: &mut Draws| match draws.below(3) {
        0 => kv::Put(0, draws.below(4)),
        _ => kv::Get(0),
    };
    let random_answer = |draws: &mut Draws, op: &kv::Op| {
        kv::Answer(kv::PutGet::is_read(op).then(|| draws.below(4)))
    };
    let explained = check_explanations::<kv::PutGet>(51, random_op, random_answer);
    assert!(explained > 20, "{explained}");
    let explained = check_explanations::<map::Map>(52, register_op, register_answer);
    assert!(explained > 20, "{explained}");
}

#[test]
#[ignore = "needs some seconds"]
fn the_end_of_any_long_history_explains_its_contradiction() {
    let explained = check_explanations::<Object>(53, counter_op, counter_answer);
    assert!(explained > 20, "{explained}");
    let random_op = |draws: &mut Draws| match draws.below(2) {
        0 => Op::Give(1 + draws.below(2) as i64),
        _ => Op::Take(1 + draws.below(2) as i64),
    };
    let random_answer = |draws: &mut Draws, op: &Op| match op {
        Op::Give(_) => Ret::Done,
        _ => Ret::Flag(draws.chance(1, 2)),
    };
    let explained = check_explanations::<Object>(54, random_op, random_answer);
    assert!(explained > 20, "{explained}");
}
