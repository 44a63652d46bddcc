//! Histories with many clients or timeouts get a verdict within a small budget, and the methods that
//! make this possible agree with the frontier.

use super::linearizable::Subject;
use super::seeds;
use super::store::Store;
use schism_history::history::{History, Outcome};
use schism_history::linearizability::{Finding, check_with_progress, is_linearizable, witness};
use schism_history::spec::object::{Object, Op, Ret, Value};
use schism_history::spec::{Spec, workload::Counter};
use schism_history::stream::{Halt, StreamChecker};
use schism_test_scale::cases;
use std::cell::Cell;

fn run(subject: &Subject, seed: u64, size: usize, clients: usize, timeouts: u64) -> Store<Object> {
    let mut store = Store::new(seed, false);
    store.run(size, clients, timeouts, |draws, unique| subject.generate(draws, unique));
    store
}

#[test]
fn correct_histories_with_many_clients_or_timeouts_pass() {
    let [queue, ..] = Subject::collections();
    for (subject, size, clients, timeouts) in [
        (Subject::register(5, true), 2_000, 100, 0),
        (Subject::register(5, true), 60, 100, 0),
        (Subject::register(5, true), 5_000, 10, 2),
        (Subject::counter(), 1_000, 10, 20),
        (Subject::counter(), 2_000, 100, 20),
        (queue.clone(), 200, 10, 2),
        (queue, 5_000, 100, 20),
    ] {
        for seed in seeds() {
            let history = run(&subject, seed, size, clients, timeouts).history;
            let context = format!("seed {seed}: {size} of {}, {clients} clients", subject.read);
            assert_eq!(is_linearizable(&history, 10_000_000), Some(true), "{context}");
            assert!(
                subject.read == Op::Dequeue || witness(&history, 10_000_000).is_some(),
                "{context}"
            );
        }
    }
}

/// The verdict of the frontier alone.
fn frontier_accepts(history: &History<Object>) -> Option<bool> {
    let mut stream = StreamChecker::new(20_000);
    let pushed = history.operations.iter().try_for_each(|operation| stream.push(operation, 0));
    match pushed.and_then(|()| stream.finish()) {
        Ok(()) => Some(true),
        Err(Halt::Refuted { .. }) => Some(false),
        Err(_) => None,
    }
}

#[test]
fn the_methods_without_a_search_agree_with_the_frontier() {
    let collections = Subject::collections().map(|subject| (subject, 14, 3, 25, 2_000));
    let others =
        [(Subject::register(9, true), 40, 14, 5, 200), (Subject::counter(), 40, 14, 10, 200)];
    for (subject, size, clients, timeouts, count) in collections.into_iter().chain(others) {
        let mut verdicts = [0, 0];
        for seed in 0..cases(count) {
            let Store { mut history, mut draws, .. } = run(&subject, seed, size, clients, timeouts);
            let is_value =
                |at: &usize| matches!(history.operations[*at].outcome, Outcome::Ok(Ret::Value(_)));
            let reads: Vec<usize> = (0..size).filter(is_value).collect();
            if let (Some(&one), Some(&other)) = (draws.pick(&reads), draws.pick(&reads)) {
                let answer = history.operations[other].outcome.clone();
                let answer = std::mem::replace(&mut history.operations[one].outcome, answer);
                history.operations[other].outcome = answer;
            }
            let Some(expected) = frontier_accepts(&history) else { continue };
            assert_eq!(
                is_linearizable(&history, 10_000_000),
                Some(expected),
                "{seed}: {history:?}"
            );
            verdicts[usize::from(expected)] += 1;
        }
        assert!(
            verdicts.iter().all(|of| *of > cases(count) / 20),
            "{}: {verdicts:?}",
            subject.read
        );
    }
}

#[test]
fn many_hard_parts_take_about_twice_the_budget_and_report_it() {
    const BUDGET: u64 = 1 << 17;
    let mut store = Store::<Object>::new(1, true);
    for key in 0..6 {
        // Nothing but a search through all orders of the writes shows that only one can be last.
        let text = |value: i64| Value::Text(value.to_string().into());
        store.run(30, 1_000, 0, |_, unique| Op::Write(key, text(unique % 30)));
        for value in 0..30 {
            store.record(Op::Read(key), Outcome::Ok(Ret::Value(text(value))));
        }
    }
    let spent = Cell::new(0);
    let finding =
        check_with_progress(&store.history, BUDGET, &|steps| spent.set(spent.get() + steps));
    assert_eq!(finding, Finding::Unknown);
    assert!((BUDGET / 2..=2 * BUDGET).contains(&spent.get()), "{spent:?}");
}

#[test]
fn the_counter_workload_is_judged_despite_many_clients_and_timeouts() {
    for seed in 0..10 {
        let mut store = Store::<Counter>::new(seed, false);
        store.run(200, 60, 20, |draws, _| Counter::generate(draws, 0));
        assert_eq!(is_linearizable(&store.history, 100_000), Some(true), "seed {seed}");
    }
}
