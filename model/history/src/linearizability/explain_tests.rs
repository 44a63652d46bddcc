//! Tests the exact explanations of some typical histories.

use super::{Finding, check};
use crate::history::History;
use crate::internal::testing::{ParseAnswer, history};
use crate::spec::{Spec, kv::PutGet, map::Map};
use crate::verdict::{Failure, Violation};

const BUDGET: u64 = 10_000;

fn violation<S: ParseAnswer>(text: &str) -> Violation {
    match check::<S>(&history(text), BUDGET) {
        Finding::Refuted(refutation) => refutation.violation,
        other => panic!("{other:?}"),
    }
}

/// Checks the class, the headline and the text of a violation, and the operations that it names, as
/// line numbers of `text`.
#[track_caller]
fn assert_explanation<S: ParseAnswer>(
    text: &str,
    clause: &str,
    headline: &str,
    why: &str,
    operations: &[usize],
) {
    let found = violation::<S>(text);
    assert_eq!(found.failure.to_string(), format!("linearizable: {clause}"));
    assert_eq!(found.headline, headline);
    assert_eq!(found.explanation, why);
    assert_eq!(found.operations, operations);
}

#[test]
fn a_read_that_misses_an_acknowledged_write_is_stale() {
    let text = "3210..3230 c0 n2 put k1 81 -> ok
                3300..3310 c0 n2 put k2 5 -> ok
                4860..4870 c1 n1 get k1 -> nothing";
    assert_explanation::<PutGet>(
        text,
        "stale read",
        "stale read: get k1",
        "c1 read nothing at n1 (get k1), 1.630 s after c0's put k1 81 was acknowledged at n2; nothing \
         else was written there in between, so it must be 81.",
        &[0, 2],
    );
    let found = violation::<PutGet>(text);
    assert_eq!(found.at.to_string(), "4.870 s");
    assert_eq!(found.nodes.iter().map(|node| node.0).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn an_older_value_is_stale_and_concurrent_writes_leave_several_right_answers() {
    let text = "0..10 c0 n1 put k1 1 -> ok
                20..40 c0 n1 put k1 2 -> ok
                20..50 c1 n2 put k1 3 -> ok
                60..70 c2 n3 get k1 -> 1";
    assert_explanation::<PutGet>(
        text,
        "stale read",
        "stale read: get k1",
        "c2 read 1 at n3 (get k1), 0.010 s after c1's put k1 3 was acknowledged at n2; whatever order \
         the other writes took, it must be 2 or 3.",
        &[0, 2, 3],
    );
}

#[test]
fn an_answer_that_was_right_only_at_the_beginning_of_the_read_is_named_too() {
    let text = "0..10 c0 n1 put k1 1 -> ok
                20..30 c0 n1 put k1 2 -> ok
                40..70 c1 n2 get k1 -> 1
                50..60 c0 n1 put k1 3 -> ok";
    let why = violation::<PutGet>(text).explanation;
    assert!(why.ends_with("it must be 2 or 3."), "{why}");
}

#[test]
fn a_refused_write_is_not_to_blame_for_a_stale_read() {
    let text = "0..10 c0 n1 put k1 7 -> ok
                20..30 c0 n1 put k1 8 -> ok
                40..50 c0 n1 put k1 7 -> refused
                60..70 c1 n2 get k1 -> 7
                80..90 c1 n2 get k1 -> 8";
    assert_eq!(violation::<PutGet>(text).headline, "stale read: get k1");
}

#[test]
fn reads_must_not_go_back_even_if_the_outcome_of_the_write_is_unknown() {
    let text = "0..10 c0 n1 put k1 1 -> ok
                20..1020 c0 n1 put k1 2 -> unknown
                30..40 c1 n2 get k1 -> 2
                40..60 c2 n3 get k1 -> 1
                70..80 c2 n3 get k1 -> 1
                90..99 c2 n3 get k1 -> 2";
    assert_explanation::<PutGet>(
        text,
        "stale read",
        "stale read: get k1",
        "c2 read 1 at n3 (get k1), 0.030 s after c1 had read 2 at n2 (get k1); nothing else was \
         written there in between, so it must be 2.",
        &[0, 1, 2, 4],
    );
}

#[test]
fn a_write_that_no_probe_finds_is_lost() {
    let text = "3210..3230 c0 n2 put k1 81 -> ok
                9000..9010 probe n3 put k0 1 -> ok
                9100..9110 probe n3 get k1 -> nothing";
    assert_explanation::<PutGet>(
        text,
        "lost acknowledged write",
        "lost acknowledged write: put k1 81",
        "c0's put k1 81 was acknowledged at n2 at 3.230 s, but is not read back: after all faults had \
         ended, probe read nothing at n3 (get k1); nothing else was written there in \
         between, so it must be 81.",
        &[0, 2],
    );
}

#[test]
fn a_write_that_only_one_node_misses_is_not_lost() {
    let text = "3210..3230 c0 n2 put k1 81 -> ok
                9100..9110 probe n3 get k1 -> nothing
                9100..9120 probe n1 get k1 -> 81";
    let found = violation::<PutGet>(text);
    assert_eq!(found.failure.clause, "stale read");
}

#[test]
fn a_write_that_no_later_read_finds_is_lost() {
    let text = "3210..3230 c0 n2 put k1 81 -> ok
                4000..4010 c1 n1 get k1 -> nothing
                4900..4910 c1 n1 get k1 -> nothing
                9100..9110 probe n3 get k1 -> nothing";
    assert_explanation::<PutGet>(
        text,
        "lost acknowledged write",
        "lost acknowledged write: put k1 81",
        "c0's put k1 81 was acknowledged at n2 at 3.230 s, but is not read back: c1 read nothing at n1 (get k1) \
         at 4.010 s, and the last read of all, at 9.110 s, after all faults had ended, did not \
         see it \
         either; nothing else was written there in between, so it must be 81.",
        &[0, 1],
    );
}

#[test]
fn a_write_that_may_be_overwritten_is_not_reported_as_lost() {
    let text = "3210..3230 c0 n2 put k1 81 -> ok
                4000..4010 c1 n1 get k1 -> nothing
                5000..5010 c1 n1 put k1 82 -> ok
                9100..9110 probe n3 get k1 -> 82";
    assert_eq!(violation::<PutGet>(text).failure.clause, "stale read");
}

#[test]
fn a_lost_write_is_reported_rather_than_an_earlier_stale_read() {
    let text = "0..10 c0 n2 put k1 81 -> ok
                20..30 c1 n1 get k1 -> nothing
                40..50 c0 n2 put k2 82 -> ok
                9000..9010 probe n3 get k1 -> 81
                9100..9110 probe n3 get k2 -> nothing";
    assert_eq!(violation::<PutGet>(text).headline, "lost acknowledged write: put k2 82");
}

#[test]
fn a_value_out_of_nowhere_was_never_written() {
    let text = "0..10 c0 n1 put k1 1 -> ok
                1300..1310 c1 n2 get k1 -> 7
                1400..1410 c0 n1 put k1 7 -> ok";
    assert_explanation::<PutGet>(
        text,
        "read of a value never written",
        "read of a value never written: get k1",
        "c1 read 7 at n2 (get k1) at 1.310 s, but no operation called by then could have led to \
         that answer; it must be 1.",
        &[1],
    );
}

#[test]
fn a_refused_write_must_stay_without_effect() {
    let text = "0..10 c0 n1 put k1 1 -> ok
                20..30 c0 n1 put k1 7 -> refused
                1300..1310 c1 n2 get k1 -> 7";
    assert_explanation::<PutGet>(
        text,
        "read of a refused write",
        "read of a refused write: get k1",
        "c1 read 7 at n2 (get k1) at 1.310 s. Only a refused operation could have led to that answer, \
         such as c0's put k1 7, refused at n1 at 0.030 s, but it must never take effect.",
        &[1, 2],
    );
}

#[test]
fn two_winners_of_one_compare_and_set_fit_no_order() {
    let text = "0..10 c0 n1 put k1 1 -> ok
                20..40 c1 n1 cas k1 1 2 -> swapped
                20..50 c2 n2 cas k1 1 3 -> swapped
                60..70 c0 n1 get k1 -> 3";
    assert_explanation::<Map>(
        text,
        "no order explains",
        "no order explains cas k1 1 3",
        "c2's cas k1 1 3 -> swapped at n2 at 0.050 s fits no order of c0's put k1 1 -> ok, c1's cas k1 \
         1 2 -> swapped; it must be not swapped.",
        &[0, 1, 2],
    );
}

fn is_linearizable<S: ParseAnswer>(text: &str) -> bool {
    check::<S>(&history(text), BUDGET) == Finding::Linearizable
}

#[test]
fn a_write_of_unknown_outcome_may_take_effect_late_or_never() {
    let lost = "0..1000 c0 n1 put k1 1 -> unknown
                1100..1200 c1 n1 get k1 -> nothing";
    assert!(is_linearizable::<PutGet>(lost));
    let late = "0..1000 c0 n1 put k1 1 -> unknown
                1100..1200 c1 n1 get k1 -> nothing
                5000..5100 c1 n1 get k1 -> 1";
    assert!(is_linearizable::<PutGet>(late));
    let twice = "0..1000 c0 n1 put k1 1 -> unknown
                 1100..1200 c1 n1 get k1 -> 1
                 1300..1400 c1 n1 put k1 2 -> ok
                 5000..5100 c1 n1 get k1 -> 1";
    assert!(!is_linearizable::<PutGet>(twice), "it takes effect once");
    let before = "0..10 c1 n1 get k1 -> 1
                  20..1000 c0 n1 put k1 1 -> unknown";
    assert!(!is_linearizable::<PutGet>(before), "not before it was asked for");
}

#[test]
fn overlapping_operations_may_come_in_either_order() {
    let text = "0..100 c0 n1 put k1 1 -> ok
                10..90 c1 n2 put k1 2 -> ok
                20..30 c2 n3 get k1 -> 2
                40..50 c2 n3 get k1 -> 1
                110..120 c2 n3 get k1 -> 1";
    assert!(is_linearizable::<PutGet>(text));
    let both = "120..130 c2 n3 get k1 -> 2";
    assert!(!is_linearizable::<PutGet>(&format!("{text}\n{both}")));
}

#[test]
fn the_prefix_is_an_order_of_the_operations_answered_before() {
    let text = "0..100 c0 n1 put k1 1 -> ok
                10..90 c1 n2 put k1 2 -> ok
                20..30 c2 n3 get k1 -> 2
                40..50 c2 n3 get k1 -> 1
                110..120 c2 n3 get k1 -> 2";
    match check::<PutGet>(&history(text), BUDGET) {
        Finding::Refuted(refutation) => assert_eq!(refutation.prefix, [1, 2, 0, 3]),
        other => panic!("{other:?}"),
    }
}

/// Many concurrent writes, then two answers that contradict each other whatever the order of the
/// writes was. The search has to try every order.
fn concurrent_writes(writers: u64) -> History<PutGet> {
    let mut text = String::new();
    for n in 1..=writers {
        // Two clients write the same value, or the method for unique values would decide at once.
        text += &format!("0..100 c{n} n1 put k1 {} -> ok\n", n.min(writers - 1));
    }
    text += "200..210 c0 n1 get k1 -> 1\n220..230 c0 n1 get k1 -> 2\n";
    history(&text)
}

#[test]
fn a_spent_budget_is_unknown_and_never_a_verdict() {
    // Each set of writes may end with any one of them: about 2^10 * 10 / 2 configurations.
    let crowd = concurrent_writes(10);
    assert_eq!(check(&crowd, 1_000), Finding::Unknown);
    assert!(matches!(check(&crowd, 40_000), Finding::Refuted(_)));
}

#[test]
fn unread_open_writes_do_not_make_the_search_longer() {
    // Without the rule that fewer used open operations are better, this would take 2^40 steps.
    let mut text = String::new();
    for n in 10..50 {
        text += &format!("0..1000 c{n} n1 put k1 {n} -> unknown\n");
    }
    text += "1100..1110 c0 n1 put k1 1 -> ok\n1120..1130 c0 n1 put k1 2 -> ok\n";
    text += "1140..1150 c0 n1 get k1 -> 1";
    assert_eq!(violation::<PutGet>(&text).failure.clause, "stale read");
}

#[test]
fn long_histories_are_judged_within_steps_that_grow_with_their_length() {
    let mut text = String::new();
    for n in 0..2_000_u64 {
        let at = n * 10;
        text += &format!("{at}..{} c{} n1 put k1 {n} -> ok\n", at + 14, n % 2);
        text += &format!("{}..{} c2 n1 get k1 -> {n}\n", at + 4, at + 9);
    }
    let long = history::<PutGet>(&text);
    assert_eq!(check(&long, 5_000), Finding::Linearizable);
}

/// An object without independent parts: a log that answers with its length.
struct Log;

impl Spec for Log {
    type Op = crate::spec::kv::Op;
    type Ret = crate::spec::kv::Answer;
    type State = Vec<u64>;

    fn init() -> Vec<u64> {
        Vec::new()
    }

    fn apply(state: &mut Vec<u64>, op: &Self::Op) -> Self::Ret {
        if let crate::spec::kv::Put(_, value) = op {
            state.push(*value);
        }
        Some(state.len() as u64).into()
    }

    /// Has no effect, because the object is deterministic.
    fn accept(state: &Vec<u64>, _: &Self::Op, answer: Option<&Self::Ret>) -> Option<Vec<u64>> {
        (answer?.0 == Some(99)).then(|| state.clone())
    }

    fn is_read(op: &Self::Op) -> bool {
        PutGet::is_read(op)
    }

    fn generate(draws: &mut crate::seed::Draws, unique: u64) -> Self::Op {
        PutGet::generate(draws, unique)
    }

    fn probe(unique: u64) -> Self::Op {
        PutGet::probe(unique)
    }

    fn read_back(op: &Self::Op) -> Option<Self::Op> {
        PutGet::read_back(op)
    }
}

impl ParseAnswer for Log {
    fn parse_answer(_op: &Self::Op, text: &str) -> Self::Ret {
        text.parse().ok().into()
    }
}

#[test]
fn an_explanation_says_that_a_deterministic_object_accepts_no_other_answers() {
    let found = violation::<Log>("0..10 c0 n1 get k1 -> 99");
    let hint = "it must be 0. `Spec::accept` was not used: set `NONDETERMINISTIC` to `true`.";
    assert!(found.explanation.ends_with(hint), "{}", found.explanation);
}

#[test]
fn an_object_without_parts_is_judged_as_a_whole() {
    let text = "0..10 c0 n1 put k1 5 -> 1
                20..30 c0 n1 put k2 5 -> 2
                40..50 c1 n2 get k3 -> 1";
    assert_explanation::<Log>(
        text,
        "stale read",
        "stale read: get k3",
        "c1 read 1 at n2 (get k3), 0.010 s after c0's put k2 5 was acknowledged at n1; nothing else \
         was written there in between, so it must be 2.",
        &[0, 1, 2],
    );
}

#[test]
fn a_stale_read_is_refuted_despite_more_open_writes_than_slots() {
    // Each of these values is read at the end, so none of the writes can be forgotten earlier.
    let mut text = String::new();
    for n in 0..300_u64 {
        text += &format!("0..9000 c{n} n1 put k1 {} -> unknown\n", 10 + n % 5);
    }
    text += "100..110 c0 n1 put k1 1 -> ok\n120..130 c0 n1 put k1 2 -> ok\n";
    text += "140..150 c0 n1 get k1 -> 1\n";
    for n in 0..5_u64 {
        text += &format!("{}..{} c1 n1 get k1 -> {}\n", 200 + 20 * n, 210 + 20 * n, 10 + n);
    }
    assert_eq!(violation::<PutGet>(&text).failure.clause, "stale read");
}

#[test]
fn a_stale_read_in_a_long_history_is_no_lost_write() {
    let mut text = String::new();
    for n in 1..=100_u64 {
        let at = n * 10;
        text += &format!("{at}..{} c0 n1 put k1 {n} -> ok\n", at + 3);
        let found = if n == 90 { 1 } else { n };
        text += &format!("{}..{} c1 n2 get k1 -> {found}\n", at + 4, at + 8);
    }
    let found = violation::<PutGet>(&text);
    assert_eq!(found.failure.clause, "stale read");
    assert_eq!(found.at.to_string(), "0.908 s");
}

#[test]
fn a_write_that_some_node_returns_in_the_end_is_not_lost() {
    let text = "0..10 c0 n1 put k1 1 -> ok
                20..30 c0 n2 get k1 -> nothing
                900..910 probe n1 get k1 -> 1
                920..930 probe n2 get k1 -> nothing";
    assert_explanation::<PutGet>(
        text,
        "stale read",
        "stale read: get k1",
        "c0 read nothing at n2 (get k1), 0.010 s after c0's put k1 1 was acknowledged at n1; nothing \
         else was written there in between, so it must be 1. In the end, n1 returned 1, and n2 \
         returned nothing.",
        &[0, 1],
    );
}

#[test]
fn the_node_that_disagrees_with_the_others_is_blamed() {
    let text = "0..10 c0 n1 put k1 1 -> unknown
                900..910 probe n1 get k1 -> 1
                920..930 probe n2 get k1 -> nothing
                940..950 probe n3 get k1 -> nothing";
    assert_explanation::<PutGet>(
        text,
        "the nodes differ",
        "the nodes differ: get k1 at n1",
        "n1 disagrees with the other nodes: after all faults had ended, n2 and n3 returned nothing, \
         and n1 returned 1 (get k1), and no order of the writes explains that.",
        &[0, 2, 3, 1],
    );
}

#[test]
fn a_read_of_a_write_that_is_rolled_back_is_dirty() {
    let text = "0..10 c0 n1 put k1 1 -> unknown
                20..30 c1 n1 get k1 -> 1
                900..910 probe n2 get k1 -> nothing";
    assert_explanation::<PutGet>(
        text,
        "dirty read",
        "dirty read: get k1",
        "c1 read 1 at n1 (get k1) at 0.030 s, and so saw c0's put k1 1, which was never acknowledged. \
         That write was rolled back: after all faults had ended, probe read nothing at n2 (get k1).",
        &[0, 2, 1],
    );
    let dirty = violation::<PutGet>(text).failure;
    let named = |clause: &str| Failure { clause: clause.to_owned(), ..dirty.clone() };
    assert!(
        dirty.matches_saved(&named("stale read")) && !named("stale read").matches_saved(&dirty)
    );
    assert!(named("stale read").matches_saved(&named("lost acknowledged write")));
    assert!(!dirty.matches_saved(&named("read of a refused write")));
}
