//! Each invariant with histories on both sides of its limit.

use super::*;
use crate::anomaly::Indices;
use crate::internal::testing::{correct_history, workload_history};

#[track_caller]
fn assert_verdicts(workload: Workload, options: Options, start: &str, endings: &[(&str, &str)]) {
    for (ending, expected) in endings {
        let history = workload_history(&format!("{start}; {ending}"));
        let verdict = match check(&history, workload, &options, &Indices) {
            Finding::Holds => "holds",
            Finding::Violated(anomaly) => anomaly.name,
            Finding::Unknown(_) => "unknown",
        };
        assert_eq!(verdict, *expected, "{ending}");
    }
}

const FRESH: Options = Options { stale_reads: false, total: None, negative_balances: false };
const STALE: Options = Options { stale_reads: true, ..FRESH };

#[test]
fn correct_stores_pass() {
    for workload in Workload::ALL {
        let history = correct_history(500, 5, 1, &mut |draws, number| match workload {
            Workload::Queue if number > 495 => Op::Drain(1),
            Workload::Set if number > 450 => Op::Members(1),
            Workload::Counter if number > 450 => Op::Count(1),
            _ => workload.generate(draws, number),
        });
        for options in [FRESH, STALE] {
            assert_eq!(check(&history, workload, &options, &Indices), Finding::Holds, "{workload}");
        }
    }
}

#[test]
fn sets() {
    let start =
        "1..2 c0 insert k1 1 -> ok; 1..2 c1 insert k1 2 -> unknown; 1..2 c2 insert k1 3 -> refused";
    let late = "3..4 c0 members k1 -> []; 5..6 c0 members k1 -> [1]";
    let lost = ("3..4 c0 members k1 -> [2]", "lost element");
    assert_verdicts(Workload::Set, STALE, start, &[(late, "holds"), lost]);
    assert_verdicts(
        Workload::Set,
        FRESH,
        start,
        &[
            ("2..3 c3 members k1 -> []; 5..6 c0 members k1 -> [2 1]", "holds"),
            (late, "stale read"),
            lost,
            ("3..4 c0 members k1 -> [1 2]; 5..6 c0 members k1 -> [1]", "lost element"),
            ("3..4 c0 members k1 -> [1 3]", "unexpected element"),
            ("3..4 c0 members k2 -> [1]", "unexpected element"),
            ("3..4 c0 members k1 -> [1 4]; 5..6 c0 insert k1 4 -> ok", "unexpected element"),
            ("3..4 c0 members k1 -> [1 1]", "duplicate element"),
            ("3..4 c0 members k1 -> unknown", "unknown"),
            ("3..4 c0 count k1 -> 1", "unknown"),
        ],
    );
}

#[test]
fn counters() {
    let start = "1..2 c0 add k1 2 -> ok; 1..2 c1 add k1 3 -> unknown; 1..2 c2 add k1 9 -> refused";
    let late = "3..4 c0 count k1 -> 0; 5..6 c0 count k1 -> 2";
    assert_verdicts(
        Workload::Counter,
        STALE,
        start,
        &[(late, "holds"), ("3..4 c0 count k1 -> 0", "count too low")],
    );
    assert_verdicts(
        Workload::Counter,
        FRESH,
        start,
        &[
            (late, "count too low"),
            ("3..4 c0 count k1 -> 2; 5..6 c0 count k1 -> 5", "holds"),
            ("3..4 c0 count k1 -> 5; 5..6 c0 count k1 -> 2", "count decreased"),
            ("3..4 c0 count k1 -> 6", "count too high"),
            ("3..6 c0 count k1 -> -2; 4..5 c2 add k1 -4 -> ok", "holds"),
            ("3..4 c0 add k1 -4 -> ok; 5..6 c0 count k1 -> 2", "count too high"),
        ],
    );
}

#[test]
fn queues() {
    assert_verdicts(
        Workload::Queue,
        FRESH,
        "1..2 c0 enqueue k1 1 -> ok; 1..2 c1 enqueue k1 2 -> ok",
        &[
            ("3..4 c0 dequeue k1 -> unknown; 5..6 c0 drain k1 -> [2]", "holds"),
            ("3..4 c0 dequeue k1 -> unknown; 5..6 c0 drain k1 -> []", "lost element"),
            ("3..4 c0 drain k1 -> unknown; 5..6 c0 drain k1 -> []", "unknown"),
            ("3..4 c0 dequeue k1 -> 1; 5..6 c0 drain k1 -> [1 2]", "duplicate element"),
            ("3..4 c0 dequeue k1 -> 3", "unexpected element"),
            ("3..4 c0 dequeue k1 -> 1", "unknown"),
        ],
    );
}

#[test]
fn banks() {
    let (start, overdrawn) = ("1..2 c0 balances -> [5 5]", "3..4 c0 balances -> [11 -1]");
    assert_verdicts(
        Workload::Bank,
        FRESH,
        start,
        &[(overdrawn, "negative balance"), ("3..4 c0 balances -> [5 4]", "wrong total")],
    );
    assert_verdicts(
        Workload::Bank,
        Options { negative_balances: true, ..FRESH },
        start,
        &[(overdrawn, "holds")],
    );
    assert_verdicts(
        Workload::Bank,
        Options { total: Some(9), ..FRESH },
        start,
        &[(overdrawn, "wrong total")],
    );
}

#[test]
fn locks_ids_and_forks() {
    assert_verdicts(
        Workload::Lock,
        FRESH,
        "1..2 c0 acquire 2 -> false; 3..4 c0 acquire 1 -> true",
        &[
            ("5..6 c0 release 1 -> unknown; 7..8 c1 acquire 2 -> true", "holds"),
            ("5..6 c0 release 2 -> ok; 7..8 c1 acquire 2 -> true", "two holders"),
        ],
    );
    assert_verdicts(
        Workload::UniqueIds,
        FRESH,
        "1..2 c0 new-id -> 7",
        &[("3..4 c0 new-id -> 7", "duplicate id")],
    );
    assert_verdicts(
        Workload::LongFork,
        FRESH,
        "1..2 c0 txn r k1 r k2 -> [1] []",
        &[
            ("3..4 c0 txn r k2 r k1 -> [] [1]", "holds"),
            ("3..4 c0 txn r k2 r k1 -> [1] []", "long fork"),
        ],
    );
}

#[test]
fn the_tokens_of_a_lock_must_grow() {
    const STUCK: &str = "a token does not grow";
    assert_verdicts(
        Workload::Lock,
        FRESH,
        "1..2 c0 acquire 1 -> 5",
        &[
            (
                "3..4 c1 acquire 2 -> false; 5..6 c0 release 1 -> ok; 7..8 c1 acquire 2 -> 9",
                "holds",
            ),
            ("3..4 c0 acquire 1 -> 5; 5..6 c0 acquire 1 -> 6; 7..8 c0 acquire 1 -> true", "holds"),
            ("3..4 c0 release 1 -> unknown; 5..6 c0 acquire 1 -> 5", "holds"),
            ("3..4 c0 release 1 -> ok; 5..6 c0 acquire 1 -> 5", STUCK),
            ("3..4 c0 release 1 -> unknown; 5..6 c1 acquire 2 -> 5", STUCK),
            ("3..4 c0 acquire 1 -> 4", STUCK),
            ("0..9 c1 acquire 2 -> 4; 3..4 c0 release 1 -> ok", STUCK),
            ("3..4 c1 acquire 2 -> 6", "two holders"),
        ],
    );
}

#[test]
fn a_failed_operation_has_no_effect() {
    let moved = "1..2 c0 balances -> [5 5]; 5..6 c0 balances -> [2 8]";
    let [writes, transfers] = ["3..4 c1 txn w k1 1", "3..4 c1 transfer k0 k1 3"];
    for (workload, reads, write, expected) in [
        (Workload::Set, "5..6 c0 members k1 -> [1]", "3..4 c1 insert k1 1", "unexpected element"),
        (Workload::Queue, "5..6 c0 drain k1 -> [1]", "3..4 c1 enqueue k1 1", "unexpected element"),
        (Workload::Counter, "5..6 c0 count k1 -> 1", "3..4 c1 add k1 1", "count too high"),
        (Workload::Cas, "5..6 c0 get k1 -> 1", "3..4 c1 put k1 1", "not linearizable"),
        (Workload::LongFork, "5..6 c0 txn r k2 r k1 -> [] [1]", writes, "G1a"),
        (Workload::RwRegister, "5..6 c0 txn r k1 -> [1]", writes, "G1a"),
        (Workload::ListAppend, "5..6 c0 txn r k1 -> [1]", "3..4 c1 txn append k1 1", "G1a"),
        (Workload::Bank, moved, transfers, "unexplained balance"),
        (
            Workload::Lock,
            "1..2 c0 acquire 1 -> true; 5..6 c0 acquire 2 -> true",
            "3..4 c1 release 1",
            "two holders",
        ),
    ] {
        let refused = format!("{write} -> refused");
        let unknown = format!("{write} -> unknown");
        let both = format!("{refused}; {}", unknown.replace("c1", "c2"));
        let endings = [(&*refused, expected), (&unknown, "holds"), (&both, "holds")];
        assert_verdicts(workload, FRESH, reads, &endings);
    }
}
