//! The classic anomalies with their names and explanations, and long correct histories.

use super::Level::*;
use super::*;
use crate::anomaly::Indices;
use crate::spec::workload::Workload;
use crate::testing::{correct_history, workload_history};

/// Transactions that all overlap, each of its own client.
fn concurrent(text: &str) -> History<AnyWorkload> {
    let lines = text.split(';').enumerate().map(|(i, txn)| format!("{i}..99 c{i} txn {txn}"));
    workload_history(&lines.collect::<Vec<_>>().join(";"))
}

fn anomaly(history: &History<AnyWorkload>, level: Level) -> Box<Anomaly> {
    match check(history, level, &Indices) {
        Finding::Violated(anomaly) => anomaly,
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
fn a_stale_register_is_explained_with_the_likely_order_of_its_writes() {
    let history = workload_history(
        "1..2 c0 txn w k1 1 -> ok; 3..4 c1 txn w k1 2 -> ok; 5..6 c2 txn r k1 -> [1]",
    );
    let anomaly = anomaly(&history, StrictSerializable);
    assert_eq!(anomaly.headline, "G-single-realtime (stale read)");
    assert_eq!(
        anomaly.sentences,
        [
            "T1 ended before T2 began.",
            "T2 read 1 from k1, and missed the 2 that T1 wrote.",
            "So T1 would have to come before itself.",
            "This cycle puts 1 (T0) before 2 (T1) in k1. Any other order of these writes also leads to a cycle.",
        ]
    );
}

#[test]
fn the_shortest_cycle_is_shown() {
    let long = "r k1 w k2 1 -> []; r k2 w k3 1 -> []; r k3 w k1 1 -> []";
    let history = concurrent(&format!("{long}; r k4 w k999 1 -> []; r k999 w k4 1 -> []"));
    assert_eq!(anomaly(&history, Serializable).operations, [3, 4]);
}

#[test]
fn ambiguous_histories_are_unknown_unless_another_key_is_wrong() {
    for text in [
        "w k1 1 -> ok; w k1 1 -> ok; r k1 -> [1]",
        "append k1 1 -> ok; append k1 1 -> ok; r k1 -> [1 1]",
        "w k1 1 append k1 2 -> ok",
    ] {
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
        for level in Level::ALL {
            assert_eq!(check(&history, level, &Indices), Finding::Holds, "{workload} {level}");
        }
    }
}
