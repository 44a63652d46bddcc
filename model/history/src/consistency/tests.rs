//! Tests of typical histories, and of what each guarantee detects that the others do not.

use super::{ConsistencyFinding, ConsistencyModel, check};
use crate::history::{History, Operation, Outcome};
use crate::id::{ClientId, RequestId};
use crate::internal::testing::{at, history};
use crate::spec::kv::PutGet;
use crate::spec::map::Map;
use crate::spec::object::{Object, Op, Ret, Value};

const BUDGET: u64 = 100_000;

/// The models that a history violates, each with the guarantee that is reported.
fn violated(text: &str) -> Vec<(ConsistencyModel, &'static str)> {
    let history = history::<PutGet>(text);
    let all =
        super::MODELS.into_iter().filter_map(|(_, model)| match check(&history, model, BUDGET) {
            ConsistencyFinding::Satisfied => None,
            ConsistencyFinding::Violated(violation) => Some((model, violation.clause)),
            ConsistencyFinding::Unknown(why) => panic!("{model}: {why}"),
        });
    all.collect()
}

fn models(text: &str) -> Vec<ConsistencyModel> {
    violated(text).into_iter().map(|(model, _)| model).collect()
}

#[test]
fn a_stale_read_of_another_clients_write_violates_no_model() {
    let text = "0..10 c0 n1 put k1 5 -> ok
                20..30 c1 n2 get k1 -> nothing
                40..50 c1 n2 get k1 -> 5";
    assert_eq!(models(text), []);
}

#[test]
fn missing_an_own_write_violates_read_your_writes() {
    let text = "0..10 c0 n1 put k1 5 -> ok
                20..30 c0 n2 get k1 -> nothing";
    assert_eq!(
        violated(text),
        [
            (ConsistencyModel::Sequential, "sequential consistency"),
            (ConsistencyModel::Session, "read your writes"),
            (ConsistencyModel::ReadYourWrites, "read your writes")
        ]
    );
    let older = "0..10 c0 n1 put k1 5 -> ok
                 20..30 c0 n1 put k1 6 -> ok
                 40..50 c0 n2 get k1 -> 5";
    assert_eq!(
        models(older),
        [ConsistencyModel::Sequential, ConsistencyModel::Session, ConsistencyModel::ReadYourWrites]
    );
}

#[test]
fn reading_an_older_value_again_violates_monotonic_reads() {
    let text = "0..10 c0 n1 put k1 5 -> ok
                20..30 c1 n1 get k1 -> 5
                40..50 c1 n2 get k1 -> nothing";
    let reads = [
        ConsistencyModel::Sequential,
        ConsistencyModel::Session,
        ConsistencyModel::MonotonicReads,
        ConsistencyModel::MonotonicWrites,
        ConsistencyModel::WritesFollowReads,
    ];
    assert_eq!(models(text), reads);
    let back = "0..10 c0 n1 put k1 5 -> ok
                0..11 c1 n2 put k1 6 -> ok
                20..30 c2 n1 get k1 -> 5
                40..50 c2 n2 get k1 -> 6
                60..70 c2 n1 get k1 -> 5";
    assert_eq!(models(back), reads);
}

#[test]
fn reading_writes_in_reverse_violates_monotonic_writes() {
    let text = "0..10 c0 n1 put k1 5 -> ok
                20..30 c0 n1 put k1 6 -> ok
                40..50 c1 n2 get k1 -> 6
                60..70 c1 n2 get k1 -> 5";
    // Read-your-writes also relies on the order of writes, but here no session reads its own.
    assert_eq!(
        violated(text),
        [
            (ConsistencyModel::Sequential, "sequential consistency"),
            (ConsistencyModel::Session, "monotonic writes"),
            (ConsistencyModel::MonotonicWrites, "monotonic writes")
        ]
    );
}

#[test]
fn reading_a_reply_before_its_question_violates_writes_follow_reads() {
    let text = "0..10 c0 n1 put k1 5 -> ok
                20..30 c1 n1 get k1 -> 5
                40..50 c1 n1 put k1 6 -> ok
                60..70 c2 n2 get k1 -> 6
                80..90 c2 n2 get k1 -> 5";
    assert_eq!(
        violated(text),
        [
            (ConsistencyModel::Sequential, "sequential consistency"),
            (ConsistencyModel::Session, "writes follow reads"),
            (ConsistencyModel::WritesFollowReads, "writes follow reads")
        ]
    );
}

#[test]
fn sequential_consistency_spans_keys_and_the_guarantees_of_sessions_do_not() {
    // Each client sees its own write, but not yet that of the other (Dekker's example).
    let text = "0..10 c0 n1 put k1 5 -> ok
                0..11 c1 n2 put k2 6 -> ok
                20..30 c0 n1 get k2 -> nothing
                20..31 c1 n2 get k1 -> nothing";
    assert_eq!(violated(text), [(ConsistencyModel::Sequential, "sequential consistency")]);
    // Two clients read the writes of two others in different orders.
    let text = "0..10 c0 n1 put k1 5 -> ok
                0..11 c1 n2 put k1 6 -> ok
                20..30 c2 n1 get k1 -> 5
                40..50 c2 n1 get k1 -> 6
                20..31 c3 n2 get k1 -> 6
                40..51 c3 n2 get k1 -> 5";
    assert!(models(text).contains(&ConsistencyModel::Sequential));
}

#[test]
fn a_write_of_unknown_end_may_happen_at_any_time_or_never() {
    let text = "0..10 c0 n1 put k1 5 -> unknown
                20..30 c0 n1 get k1 -> nothing
                40..50 c0 n1 get k1 -> 5
                60..70 c1 n2 get k1 -> nothing";
    assert_eq!(models(text), []);
    let refused = "0..10 c0 n1 put k1 5 -> refused
                   20..30 c1 n1 get k1 -> 5";
    assert_eq!(models(refused).len(), super::MODELS.len());
}

#[test]
fn the_operations_that_contradict_each_other_are_few_and_each_is_needed() {
    let mut text = String::new();
    for n in 0..60 {
        let at = 100 * n;
        text += &format!("{at}..{} c0 n1 put k2 {} -> ok\n", at + 10, 100 + n);
        text += &format!("{}..{} c1 n1 get k2 -> {}\n", at + 20, at + 30, 100 + n);
    }
    text += "7000..7010 c0 n1 put k1 5 -> ok\n7020..7030 c0 n2 get k1 -> nothing";
    for model in [ConsistencyModel::Sequential, ConsistencyModel::Session] {
        let ConsistencyFinding::Violated(violation) =
            check(&history::<PutGet>(&text), model, BUDGET)
        else {
            panic!("{model} is violated");
        };
        assert_eq!((violation.operations, violation.minimal), (vec![120, 121], true), "{model}");
    }
}

#[test]
fn a_budget_that_runs_out_is_reported() {
    let text = "0..10 c0 n1 put k1 5 -> ok\n20..30 c1 n1 put k1 6 -> ok\n40..50 c2 n1 get k1 -> 5";
    let history = history::<PutGet>(text);
    let why = "whether it is sequentially consistent was not decided within 1 steps of the search";
    assert_eq!(
        check(&history, ConsistencyModel::Sequential, 1),
        ConsistencyFinding::Unknown(why.to_owned())
    );
}

#[test]
fn reads_of_values_that_were_written_twice_say_nothing() {
    let text = "0..10 c0 n1 put k1 5 -> ok\n20..30 c1 n1 put k1 5 -> ok\n40..50 c1 n1 get k1 -> 5";
    let history = history::<PutGet>(text);
    let why = "1 reads saw a value that was written more than once, so it is unknown which write \
               they saw";
    assert_eq!(
        check(&history, ConsistencyModel::Session, BUDGET),
        ConsistencyFinding::Unknown(why.to_owned())
    );
    assert_eq!(
        check(&history, ConsistencyModel::Sequential, BUDGET),
        ConsistencyFinding::Satisfied
    );
}

#[test]
fn what_session_guarantees_cannot_judge_is_not_passed() {
    // Each client reads a lower value of the counter than before. The register has no violation.
    let mut mixed: History<Object> = History::default();
    let steps = [
        (Op::Write(1, Value::Number(5)), Ret::Done),
        (Op::Count(2), Ret::Value(Value::Number(7))),
        (Op::Count(2), Ret::Value(Value::Number(6))),
    ];
    for (number, (op, ret)) in (0..).zip(steps) {
        let request = RequestId { client: ClientId(0), number };
        let called = at(10 * u64::from(number));
        let (outcome, completed) = (Outcome::Ok(ret), at(10 * u64::from(number) + 5));
        let pending = Operation::pending(request, op, called);
        mixed.operations.push(Operation { outcome, completed, ..pending });
    }
    let why = "session guarantees are only checked for registers of numbers, and 2 answers are about \
               something else";
    assert_eq!(
        check(&mixed, ConsistencyModel::Session, BUDGET),
        ConsistencyFinding::Unknown(why.to_owned())
    );
    let text = "0..10 c0 n1 put k1 5 -> ok\n20..30 c0 n1 cas k1 5 6 -> not swapped";
    let why = "1 compare-and-sets failed, so it is unknown which write they saw";
    assert_eq!(
        check(&history::<Map>(text), ConsistencyModel::Session, BUDGET),
        ConsistencyFinding::Unknown(why.to_owned())
    );
}

#[test]
fn many_operations_of_unique_values_are_judged_in_steps_that_grow_with_them() {
    let mut text = String::new();
    for n in 0..2_000_u64 {
        let at = n * 10;
        text += &format!("{at}..{} c{} n1 put k1 {n} -> ok\n", at + 14, n % 2);
        text += &format!("{}..{} c2 n2 get k1 -> {n}\n", at + 4, at + 9);
    }
    let long = history::<PutGet>(&text);
    assert_eq!(check(&long, ConsistencyModel::Sequential, 10_000), ConsistencyFinding::Satisfied);
    assert_eq!(check(&long, ConsistencyModel::Session, 0), ConsistencyFinding::Satisfied);
}
