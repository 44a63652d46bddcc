//! The classic anomalies with their names and explanations, and long correct histories.

use super::explanations::verify;
use super::{named, survey};
use schism_history::anomaly::{Anomaly, Finding, Indices};
use schism_history::history::History;
use schism_history::internal::testing::{correct_history, history};
use schism_history::isolation::Level::*;
use schism_history::isolation::{Isolation, Level, Options, check, report};
use schism_history::spec::workload::{AnyWorkload, Workload};
use std::cell::Cell;

/// Parses operations such as `1..2 c0 txn r k1 -> [5 6]`, which are separated by semicolons.
fn workload_history(text: &str) -> History<AnyWorkload> {
    history(&text.replace(';', "\n").replace(" txn ", " n1 txn "))
}

/// Transactions that all overlap, each of its own client.
fn concurrent(text: &str) -> History<AnyWorkload> {
    let lines =
        text.split(';').enumerate().map(|(i, txn)| format!("{i}..99 c{i} txn {}", txn.trim()));
    workload_history(&lines.collect::<Vec<_>>().join(";"))
}

fn anomaly(history: &History<AnyWorkload>, level: Level) -> Box<Anomaly> {
    match check(history, level, &Indices) {
        Finding::Violated(anomaly) => {
            verify(history, level.into(), &survey(history, level.into()));
            anomaly
        }
        other => panic!("{other:?} for {history:?}"),
    }
}

#[test]
fn anomalies_have_their_usual_names() {
    let read_skew = "w k1 1 w k2 1 -> ok; r k1 r k2 -> [] [1]";
    let cases: [(&str, Level, &[Level], &str); 14] = [
        ("garbage read", ReadUncommitted, &[], "w k1 1 -> ok; r k1 -> [2]"),
        ("duplicate read", ReadCommitted, &[], "append k1 1 -> ok; r k1 -> [1 1]"),
        (
            "incompatible order",
            ReadCommitted,
            &[],
            "append k1 1 -> ok; append k1 2 -> ok; r k1 -> [1]; r k1 -> [2]",
        ),
        (
            "G0",
            Serializable,
            &[],
            "append k1 1 append k2 1 -> ok; append k1 2 append k2 2 -> ok; r k1 r k2 -> [1 2] [2 1]",
        ),
        ("G1a", ReadCommitted, &[ReadUncommitted], "w k1 1 -> refused; r k1 -> [1]"),
        ("G1b", ReadCommitted, &[ReadUncommitted], "w k1 1 w k1 2 -> ok; r k1 -> [1]"),
        ("G1c", ReadCommitted, &[ReadUncommitted], "w k1 1 r k2 -> [2]; w k2 2 r k1 -> [1]"),
        ("internal", ReadCommitted, &[ReadUncommitted], "w k1 1 r k1 -> []"),
        ("fractured read", ReadAtomic, &[ReadCommitted], read_skew),
        ("G-single", SnapshotIsolation, &[ReadCommitted], read_skew),
        (
            "causality violation",
            Causal,
            &[ReadAtomic],
            "w k1 1 -> unknown; r k1 w k2 2 -> [1]; r k2 r k1 -> [2] []",
        ),
        ("lost update", SnapshotIsolation, &[Causal], "r k1 w k1 1 -> []; r k1 w k1 2 -> []"),
        (
            "G-nonadjacent",
            SnapshotIsolation,
            &[Causal],
            "w k1 1 -> ok; w k2 2 -> ok; r k1 r k2 -> [1] []; r k1 r k2 -> [] [2]",
        ),
        (
            "G2-item",
            RepeatableRead,
            &[SnapshotIsolation, Causal],
            "r k1 w k2 1 -> []; r k2 w k1 2 -> []",
        ),
    ];
    for (name, level, strongest, text) in cases {
        let history = concurrent(text);
        assert_eq!(anomaly(&history, level).name, name);
        assert_eq!(report(&history, level, &Indices).strongest, strongest, "{name}");
    }
}

#[test]
fn a_stale_register_is_explained_with_the_reason_for_the_order_of_its_writes() {
    let history = workload_history(
        "1..2 c0 txn w k1 1 -> ok; 3..4 c1 txn w k1 2 -> ok; 5..6 c2 txn r k1 -> [1]",
    );
    let anomaly = anomaly(&history, StrictSerializable);
    assert_eq!(anomaly.headline, "G-single-realtime (stale read)");
    assert_eq!(
        anomaly.sentences,
        [
            "T0 ended before T1 began.",
            "So the 1 of T0 is older than the 2 of T1 in k1.",
            "T1 ended before T2 began.",
            "T2 read 1 from k1, and missed the 2 that T1 wrote.",
            "So T1 would have to come before itself.",
            "The last read lacks the 2 of T1: it may be lost.",
        ]
    );
}

#[test]
fn an_order_that_no_read_shows_is_argued_for_both_cases() {
    let history = concurrent(
        "w k1 1 w k3 1 -> ok; w k1 2 w k4 1 -> ok; w k2 1 w k5 1 -> ok; w k2 2 w k6 1 -> ok; \
         r k1 r k5 r k6 -> [1] [1] [1]; r k1 r k5 r k6 -> [2] [1] [1]; \
         r k2 r k3 r k4 -> [1] [1] [1]; r k2 r k3 r k4 -> [2] [1] [1]",
    );
    let sentences = anomaly(&history, Serializable).sentences;
    let cases: Vec<&String> = sentences.iter().filter(|s| s.starts_with("Suppose")).collect();
    assert_eq!(
        cases,
        [
            "Suppose that the 1 of T0 is older than the 2 of T1 in k1.",
            "Suppose instead that the 2 of T1 is older than the 1 of T0 in k1."
        ]
    );
}

#[test]
fn a_lost_append_is_not_said_to_follow_another() {
    let history = workload_history(
        "1..2 c2 txn append k2 30 append k1 31 -> ok; 3..4 c1 txn append k1 610 append k2 792 -> ok; \
         5..6 probe txn r k1 r k2 -> [31 610] [792]",
    );
    let anomaly = anomaly(&history, ReadCommitted);
    assert_eq!((anomaly.name, &*anomaly.headline), ("G0", "lost append (seen as G0)"));
    assert_eq!(
        anomaly.sentences,
        [
            "T0 appended 30 to k2 and was acknowledged, but the 30 is lost: afterwards T2 read [792] from k2.",
            "T0 appended 31 to k1, and T1 appended 610 after it: T2 read [31, 610].",
            "T1 appended 792 to k2, and T2 read [792], without the 30 of T0, so T0 must come later.",
            "So T0 would have to come before itself.",
        ]
    );
}

#[test]
fn only_the_steps_and_elements_that_matter_are_shown() {
    let list = |values: &[i64]| format!("{values:?}").replace(',', "");
    let appends: String = (1..=20).map(|value| format!("append k1 {value} -> ok;")).collect();
    let mut values: Vec<i64> = (1..=20).collect();
    let first = list(&values);
    values.swap(9, 10);
    let history =
        concurrent(&format!("{appends} r k2 r k1 -> [] {first}; r k1 w k3 1 -> {}", list(&values)));
    let steps = survey(&history, Serializable.into()).steps;
    let steps: Vec<_> = steps.iter().map(|s| (s.operation, s.position, &*s.text)).collect();
    assert_eq!(
        steps,
        [(20, 1, "r k1 [... 8 9 10 11 12 13 ...]"), (21, 0, "r k1 [... 8 9 11 10 12 13 ...]")]
    );
}

#[test]
fn levels_have_the_names_of_elle() {
    assert_eq!(Isolation::all().count(), 19);
    Isolation::all().for_each(|level| assert_eq!(level.name().parse(), Ok(level)));
    for (text, name) in [
        (":strong-serializable", "strict-serializable"),
        ("Strong Session_Snapshot Isolation", "strong-session-snapshot-isolation"),
        ("strong-session-causal", "causal"),
    ] {
        assert_eq!(named(text).name(), name);
    }
    assert!("strong-session".parse::<Isolation>().is_err());
}

#[test]
fn a_search_ends_with_its_budget_and_reports_progress() {
    let mut history =
        correct_history(1_000, 30, 0, &mut |d, n| Workload::RwRegister.generate(d, n));
    // Neither times nor the order of the history guide the search.
    history.operations.sort_by_key(|txn| txn.request.client);
    for (client, txn) in (0..).zip(&mut history.operations) {
        txn.request.client.0 = client;
        txn.completed.order = u64::MAX - 1;
    }
    let reported = Cell::new(0);
    let progress = |done: u64, _: u64| reported.set(done);
    let mut options = Options::default();
    options.effort = 0.04;
    options.progress = Some(&progress);
    let survey = named("serializable").survey(&history, &Indices, &options);
    assert!(
        matches!(&survey.finding, Finding::Unknown(why) if why.ends_with(" steps")),
        "{survey:?}"
    );
    assert!(reported.get() > 0);
}

#[test]
fn the_shortest_cycle_is_shown() {
    let long = "r k1 w k2 1 -> []; r k2 w k3 1 -> []; r k3 w k1 1 -> []";
    let history = concurrent(&format!("{long}; r k4 w k999 1 -> []; r k999 w k4 1 -> []"));
    assert_eq!(anomaly(&history, Serializable).operations, [3, 4]);
}

#[test]
fn ambiguous_histories_are_unknown_unless_another_key_is_wrong() {
    for text in ["append k1 1 -> ok; append k1 1 -> ok; r k1 -> [1 1]", "w k1 1 append k1 2 -> ok"]
    {
        assert!(matches!(check(&concurrent(text), Serializable, &Indices), Finding::Unknown(_)));
        let history = concurrent(&format!("{text}; r k2 w k3 1 -> []; r k3 w k2 1 -> []"));
        assert_eq!(anomaly(&history, Serializable).name, "G2-item");
    }
    let retried = concurrent("append k1 1 -> refused; append k1 1 -> ok; r k1 -> [1]");
    assert_eq!(check(&retried, Serializable, &Indices), Finding::Holds);
}

#[test]
fn causality_is_followed_through_many_sessions() {
    let chain: String = (1..50).map(|i| format!("r k{} w k{i} 1 -> [1];", i - 1)).collect();
    for key in [0, 15, 16, 40] {
        let history = concurrent(&format!("w k0 1 -> ok; {chain} r k49 r k{key} -> [1] []"));
        assert_eq!(anomaly(&history, Causal).cycle.len(), 51 - key);
    }
}

#[test]
fn long_correct_histories_satisfy_every_level() {
    for workload in [Workload::ListAppend, Workload::RwRegister] {
        let history = correct_history(1_000, 30, 1, &mut |draws, n| workload.generate(draws, n));
        for level in Isolation::all() {
            assert_eq!(level.check(&history, &Indices), Finding::Holds, "{workload} {level}");
        }
    }
}
