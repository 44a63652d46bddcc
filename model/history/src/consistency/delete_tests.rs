//! Tests of histories with deletes, for linearizability and each weaker model.

use super::{ConsistencyFinding, ConsistencyModel, MODELS, check};
use crate::internal::testing::{ParseAnswer, history};
use crate::linearizability::{self, Finding};
use crate::seed::{Draws, Seed};
use crate::spec::Spec;
use crate::spec::kv::PutGet;
use crate::spec::kv_delete::PutGetDelete;

/// Writes operations such as `c0 delete k1 -> ok`, which semicolons separate, one after the other.
fn in_turn(operations: &str) -> String {
    let line = |(turn, text): (usize, &str)| {
        let (client, rest) = text.trim().split_once(' ').expect("it has a client");
        format!("{}..{} {client} n1 {rest}\n", 10 * turn, 10 * turn + 5)
    };
    operations.split(';').enumerate().map(line).collect()
}

fn holds<S: Spec + ParseAnswer>(operations: &str, model: ConsistencyModel) -> bool {
    match check(&history::<S>(&in_turn(operations)), model, 100_000) {
        ConsistencyFinding::Unknown(why) => panic!("{model}, {operations}: {why}"),
        finding => finding == ConsistencyFinding::Satisfied,
    }
}

#[test]
fn a_value_that_returns_is_a_lost_delete_unless_the_outcome_is_unknown() {
    let judge = |outcome: &str, found: &str| {
        let text = format!("c0 put k1 5 -> ok; c0 delete k1 -> {outcome}; probe get k1 -> {found}");
        linearizability::check(&history::<PutGetDelete>(&in_turn(&text)), 1_000)
    };
    for (outcome, found) in [("ok", "nothing"), ("unknown", "nothing"), ("unknown", "5")] {
        assert_eq!(judge(outcome, found), Finding::Linearizable, "{outcome}, {found}");
    }
    assert!(matches!(judge("refused", "nothing"), Finding::Refuted(_)));
    let Finding::Refuted(refutation) = judge("ok", "5") else { panic!("it has passed") };
    assert_eq!(refutation.violation.headline, "lost acknowledged write: delete k1");
    assert_eq!(
        refutation.violation.explanation,
        "c0's delete k1 was acknowledged at n1 at 0.015 s, but a deleted value is back: after all \
         faults had ended, probe read 5 at n1 (get k1); nothing else was written there in \
         between, so it must be nothing."
    );
}

#[test]
fn a_read_of_nothing_may_have_seen_any_delete_or_none() {
    for (operations, is_right) in [
        ("c0 get k1 -> nothing; c0 put k1 5 -> ok; c0 delete k1 -> ok; c0 get k1 -> nothing", true),
        ("c0 put k1 5 -> ok; c1 delete k1 -> unknown; c0 get k1 -> nothing", true),
        ("c0 put k1 5 -> ok; c1 delete k1 -> refused; c0 get k1 -> nothing", false),
        ("c0 put k1 5 -> ok; c0 delete k1 -> ok; c0 get k1 -> 5", false),
        ("c0 delete k1 -> ok; c0 delete k1 -> ok; c0 put k1 5 -> ok; c0 get k1 -> nothing", false),
    ] {
        let found = holds::<PutGetDelete>(operations, ConsistencyModel::Session);
        assert_eq!(found, is_right, "{operations}");
    }
}

/// Draws operations, and also writes them in each way in which deletes are puts of new values, of which each read of
/// nothing finds one, or nothing.
fn draw_with_twins(draws: &mut Draws) -> (String, Vec<String>) {
    let kinds: Vec<u64> = (0..draws.between(3, 7)).map(|_| draws.below(4)).collect();
    let of_kind = |kind| (0..kinds.len()).filter(|it| kinds[*it] == kind).collect::<Vec<usize>>();
    let (puts, deletes) = (of_kind(0), of_kind(1));
    let (mut own, mut twins) = (Vec::new(), vec![Vec::new()]);
    for (value, kind) in kinds.iter().enumerate() {
        let outcome = if draws.chance(1, 5) { "unknown" } else { "ok" };
        let put = format!("put k1 {value} -> {outcome}");
        let get = |value: &usize| format!("get k1 -> {value}");
        let nothing = "get k1 -> nothing".to_owned();
        let (text, choices) = match (kind, draws.pick(&puts)) {
            (0, _) => (put.clone(), vec![put]),
            (1, _) => (format!("delete k1 -> {outcome}"), vec![put]),
            (2, Some(found)) => (get(found), vec![get(found)]),
            _ => (nothing.clone(), deletes.iter().map(get).chain([nothing]).collect()),
        };
        let client = draws.below(2);
        own.push(format!("c{client} {text}"));
        let extend = |twin: &[String], text: &str| [twin, &[format!("c{client} {text}")]].concat();
        twins = twins.iter().flat_map(|twin| choices.iter().map(|it| extend(twin, it))).collect();
    }
    (own.join(";"), twins.iter().map(|twin| twin.join(";")).collect())
}

#[test]
fn a_history_holds_if_it_does_for_some_source_of_each_read() {
    let (mut draws, mut verdicts) = (Seed(1).draws(), [0; 2]);
    for _ in 0..500 {
        let (operations, twins) = draw_with_twins(&mut draws);
        for (_, model) in MODELS {
            let expected = twins.iter().any(|twin| holds::<PutGet>(twin, model));
            assert_eq!(
                holds::<PutGetDelete>(&operations, model),
                expected,
                "{model}: {operations}"
            );
            verdicts[usize::from(expected)] += 1;
        }
    }
    assert!(verdicts.iter().all(|count| *count > 100), "{verdicts:?}");
}
