//! Damages the histories of workloads, and checks their anomalies and their evidence.

use super::store::{Store, select};
use super::{SIZES, seeds};
use schism_history::anomaly::{Finding, Indices};
use schism_history::history::Outcome;
use schism_history::invariants::{MISSING_BALANCE, NIL_BALANCE, Options, check};
use schism_history::spec::workload::{AnyWorkload, Op, Ret, Workload};

const FRESH: i64 = 1_000_000;

/// A key that the correct operations do not use.
const OTHER: u64 = 7;

const STALE: Options = Options { stale_reads: true, total: None, negative_balances: false };

/// A workload with keys, by the operations that store a number and that read all back.
type Keyed = (Workload, fn(u64, i64) -> Op, fn(u64) -> Op);

const KEYED: [Keyed; 3] = [
    (Workload::Set, Op::Insert, Op::Members),
    (Workload::Counter, Op::Add, Op::Count),
    (Workload::Queue, Op::Enqueue, Op::Drain),
];

/// Correct histories that end with a read, each with the options under which it is checked.
fn correct_stores(workload: Workload, last: Option<&Op>) -> Vec<(Store<AnyWorkload>, Options)> {
    let has_stale_reads = matches!(workload, Workload::Set | Workload::Counter);
    let options = [Options::default(), STALE];
    let mut stores = Vec::new();
    for (seed, size) in seeds().flat_map(|seed| SIZES.map(|size| (seed, size))) {
        for options in &options[..=usize::from(has_stale_reads)] {
            let mut store = Store::new(seed + size as u64, false);
            // A release without an answer could explain any later holder.
            let timeouts = if workload == Workload::Lock { 0 } else { 3 };
            store.run(size, 4, timeouts, |draws, unique| workload.generate(draws, unique as u64));
            if let Some(last) = last {
                store.call(last.clone());
            }
            assert_eq!(check(&store.history, workload, options, &Indices), Finding::Holds);
            stores.push((store, *options));
        }
    }
    stores
}

/// Checks the name of the anomaly, that it mentions the culprit, and that its operations alone fail.
#[track_caller]
fn assert_anomaly(
    store: &Store<AnyWorkload>,
    workload: Workload,
    options: Options,
    name: &str,
    culprit: &str,
) {
    let finding = check(&store.history, workload, &options, &Indices);
    let Finding::Violated(anomaly) = finding else { panic!("{finding:?}: {:?}", store.history) };
    assert_eq!(anomaly.name, name, "{anomaly:?}");
    assert!(anomaly.sentences.concat().contains(culprit), "{culprit}: {anomaly:?}");
    let alone = check(&select(&store.history, &anomaly.operations), workload, &options, &Indices);
    assert!(matches!(alone, Finding::Violated(_)), "{alone:?}: {anomaly:?}");
}

#[track_caller]
fn assert_unknown(store: &Store<AnyWorkload>, workload: Workload, options: Options, culprit: &str) {
    let finding = check(&store.history, workload, &options, &Indices);
    assert!(
        matches!(&finding, Finding::Unknown(why) if why.contains(culprit)),
        "{workload}: {finding:?}"
    );
}

#[test]
fn a_lost_write_is_called_lost() {
    for (workload, write, read) in KEYED {
        for (mut store, options) in correct_stores(workload, Some(&read(1))) {
            for lost in 0..=store.timeouts() {
                store.lose(write(1, FRESH + lost));
            }
            store.call(read(1));
            let is_counter = workload == Workload::Counter;
            let (name, words) =
                if is_counter { ("count too low", "lost") } else { ("lost element", "k1") };
            assert_anomaly(&store, workload, options, name, words);
        }
    }
}

#[test]
fn an_invented_value_or_key_is_named() {
    for ((workload, _, read), key) in
        KEYED.into_iter().flat_map(|keyed| [(keyed, 1), (keyed, OTHER)])
    {
        for (mut store, options) in correct_stores(workload, Some(&read(1))) {
            let (answer, name) = match workload {
                Workload::Counter => (Ret::Value(Some(FRESH)), "count too high"),
                _ => (Ret::Values(vec![FRESH]), "unexpected element"),
            };
            store.record(read(key), Outcome::Ok(answer));
            assert_anomaly(&store, workload, options, name, &format!("k{key}"));
        }
    }
}

#[test]
fn writes_that_no_read_can_show_are_not_kept() {
    for (workload, write, read) in KEYED {
        for (mut store, options) in correct_stores(workload, Some(&read(1))) {
            store.call(read(OTHER));
            store.lose(write(OTHER, FRESH));
            assert_unknown(&store, workload, options, "k7");
        }
        for outcome in [Outcome::Unknown, Outcome::Refused] {
            for (mut store, options) in correct_stores(workload, Some(&read(1))) {
                store.lose(write(1, FRESH));
                store.record(read(1), outcome.clone());
                assert_unknown(&store, workload, options, "k1");
            }
        }
        for (mut store, options) in correct_stores(workload, Some(&read(1))) {
            for lost in 0..if options.stale_reads { 1 } else { 30 } {
                store.lose(write(1, FRESH + lost));
            }
            assert_unknown(&store, workload, options, "k1");
        }
    }
}

#[test]
fn a_bank_names_the_account_at_fault() {
    type Damage = fn(&mut Vec<i64>);
    let damages: [(Damage, &str, &str); 5] = [
        (|balances| balances[2] += 1, "wrong total", " in account k2"),
        (|balances| balances.push(5), "wrong total", "Only this read has account k4"),
        (|balances| *balances = vec![40, 0, NIL_BALANCE, 0], "nil balance", "account k2"),
        (|balances| *balances = vec![30, 0, MISSING_BALANCE, 0], "wrong total", "lacks account k2"),
        (|balances| *balances = vec![41, 0, 0, -1], "negative balance", "-1 in account k3"),
    ];
    for (damage, name, culprit) in damages {
        for (mut store, options) in correct_stores(Workload::Bank, Some(&Op::Balances)) {
            let Ret::Values(mut balances) = store.answer(&Op::Balances) else { unreachable!() };
            damage(&mut balances);
            store.record(Op::Balances, Outcome::Ok(Ret::Values(balances)));
            assert_anomaly(&store, Workload::Bank, options, name, culprit);
        }
    }
    for (mut store, options) in correct_stores(Workload::Bank, Some(&Op::Balances)) {
        store.record(Op::Transfer { from: 0, to: 1, amount: 1 }, Outcome::Ok(Ret::Flag(true)));
        store.record(Op::Balances, Outcome::Unknown);
        assert_unknown(&store, Workload::Bank, options, "never read back");
        let Ret::Values(balances) = store.answer(&Op::Balances) else { unreachable!() };
        for last in [MISSING_BALANCE, 0] {
            let read = Ret::Values([&balances[..], &[last]].concat());
            store.record(Op::Balances, Outcome::Ok(read));
        }
        assert_unknown(&store, Workload::Bank, options, "account k4");
    }
}

#[test]
fn a_forgotten_id_holder_or_value_is_found() {
    for (mut store, options) in correct_stores(Workload::UniqueIds, None) {
        store.lose(Op::NewId);
        store.call(Op::NewId);
        assert_anomaly(&store, Workload::UniqueIds, options, "duplicate id", "got the id");
        store.record(Op::NewId, Outcome::Ok(Ret::Value(None)));
        assert_unknown(&store, Workload::UniqueIds, options, "does not fit");
    }
    for (mut store, options) in correct_stores(Workload::Lock, Some(&Op::Release(1))) {
        store.call(Op::Release(2));
        store.lose(Op::Acquire(8));
        store.call(Op::Acquire(9));
        assert_anomaly(&store, Workload::Lock, options, "two holders", "owner 9");
    }
    for (mut store, options) in correct_stores(Workload::Cas, Some(&Op::Put(1, FRESH))) {
        store.lose(Op::Put(1, FRESH + 1));
        store.call(Op::Get(1));
        assert_anomaly(&store, Workload::Cas, options, "not linearizable", "k1");
    }
}
