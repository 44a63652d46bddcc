//! Compares the history checkers with the definition of linearizability, with Stateright's checker
//! and with each other, on small random histories with crashed operations.
//!
//! In about half of the histories one answer may be made up, so that many are not linearizable. The
//! definition decides each history by trying every order: slow, but simple enough to be trusted.

use definition::{Order, has_valid_order};
use histories::OBJECTS;
use schism::history::{History, Outcome};
use schism::seed::{Draws, Seed};
use schism::spec::Spec;
use schism::spec::{kv, map, object};
use schism_history as history_crate;
use schism_history::consistency::{self, ConsistencyModel};
use schism_history::linearizability::{self, Finding};
use schism_history::stream::{Halt, StreamChecker};
use schism_test_scale::cases;

#[path = "../../model/history/src/linearizability/definition_tests/definition.rs"]
mod definition;
#[path = "../../model/history/src/linearizability/definition_tests/histories.rs"]
mod histories;
mod open_answers;
mod stateright;

const BUDGET: u64 = 100_000;

/// The operations of random histories, and their made-up answers.
struct HistoryGenerator<S: Spec> {
    random_op: fn(&mut Draws) -> S::Op,
    random_answer: fn(&mut Draws, &S::Op) -> S::Ret,
}

fn random_history<S: Spec>(draws: &mut Draws, made: &HistoryGenerator<S>) -> History<S> {
    let length = draws.between(2, 6) as usize;
    histories::random_history(draws, length, made.random_op, made.random_answer)
}

/// Number of histories by verdict, and of those that Stateright judged too.
#[derive(Default, Debug)]
struct Counts {
    valid: u64,
    refuted: u64,
    by_stateright: u64,
}

/// Factor for the number of histories, from the environment variable `SOUNDNESS`. Each factor uses
/// other seeds.
#[expect(clippy::disallowed_methods, reason = "how much is tried is asked from outside")]
fn scale_factor() -> u64 {
    let asked = std::env::var("SOUNDNESS").ok();
    asked.map_or(1, |times| times.parse().expect("SOUNDNESS is a number"))
}

/// Whether the streaming checker accepts a history. `None` if it cannot decide.
fn stream_accepts<S: Spec>(history: &History<S>) -> Option<bool> {
    let mut stream = StreamChecker::new(BUDGET);
    let pushed = (0..).zip(&history.operations).try_for_each(|(n, one)| stream.push(one, n));
    match pushed.and_then(|()| stream.finish()) {
        Ok(()) => Some(true),
        Err(Halt::Refuted { .. }) => Some(false),
        Err(_) => None,
    }
}

/// Compares all checkers of linearizability with the definition.
fn compare_linearizability<S: Spec>(seed: u64, cases: u64, made: &HistoryGenerator<S>) -> Counts {
    let mut counts = Counts::default();
    let seed = seed + 1_000 * (scale_factor() - 1);
    for case in 0..cases * scale_factor() {
        let history = random_history(&mut Seed(seed).fork(case).draws(), made);
        let truth = has_valid_order(&history, Order::RealTime);
        let describe = || format!("seed {seed}, case {case}: {history:?}");
        let found = match linearizability::check(&history, BUDGET) {
            Finding::Linearizable => true,
            Finding::Refuted(_) => false,
            Finding::Unknown => panic!("the budget is large enough: {}", describe()),
        };
        assert_eq!(found, truth, "{}", describe());
        let witness = linearizability::witness(&history, BUDGET);
        assert_eq!(witness.is_some(), truth, "{}", describe());
        let streamed = stream_accepts(&history);
        assert!(streamed.is_none_or(|streamed| streamed == truth), "{}", describe());
        // Stateright tries every order without the shortcuts of the definition, so it only gets
        // short histories.
        if history.operations.len() <= 5 {
            assert_eq!(stateright::stateright_accepts(&history), truth, "{}", describe());
            counts.by_stateright += 1;
        }
        let count = if truth { &mut counts.valid } else { &mut counts.refuted };
        *count += 1;
    }
    counts
}

#[track_caller]
fn assert_enough_of_each(counts: &Counts, cases: u64) {
    let least = counts.valid.min(counts.refuted).min(counts.by_stateright);
    assert!(least > cases * scale_factor() / 30, "{counts:?} of {cases}");
}

#[test]
fn all_checkers_agree_with_the_definition_on_every_object() {
    let cases = cases(10_000);
    let mut compared = 0;
    for (seed, (name, any)) in (100..).zip(OBJECTS) {
        let made =
            HistoryGenerator { random_op: any, random_answer: histories::random_object_answer };
        let counts = compare_linearizability::<object::Object>(seed, cases, &made);
        println!("{name}: {counts:?}");
        assert_enough_of_each(&counts, cases);
        compared += counts.valid + counts.refuted;
    }
    assert!(compared >= 16 * cases, "only {compared} histories were compared");
}

#[test]
fn all_checkers_agree_with_the_definition_on_stores_and_maps() {
    let cases = cases(20_000);
    let made = HistoryGenerator {
        random_op: histories::random_put_get_op,
        random_answer: histories::random_put_get_answer,
    };
    assert_enough_of_each(&compare_linearizability::<kv::PutGet>(200, cases, &made), cases);
    let made = HistoryGenerator {
        random_op: histories::random_map_op,
        random_answer: histories::random_map_answer,
    };
    assert_enough_of_each(&compare_linearizability::<map::Map>(201, cases, &made), cases);
}

/// Compares the checker of sequential consistency with the definition.
fn compare_sequential_consistency<S: Spec>(
    seed: u64,
    cases: u64,
    made: &HistoryGenerator<S>,
) -> Counts {
    let mut counts = Counts::default();
    for case in 0..cases {
        let history = random_history(&mut Seed(seed).fork(case).draws(), made);
        let truth = has_valid_order(&history, Order::Client);
        let found = match consistency::check(&history, ConsistencyModel::Sequential, BUDGET) {
            consistency::ConsistencyFinding::Satisfied => true,
            consistency::ConsistencyFinding::Violated(_) => false,
            consistency::ConsistencyFinding::Unknown(why) => panic!("{why}: {history:?}"),
        };
        assert_eq!(found, truth, "seed {seed}, case {case}: {history:?}");
        let count = if truth { &mut counts.valid } else { &mut counts.refuted };
        *count += 1;
    }
    counts
}

#[test]
fn sequential_consistency_agrees_with_the_definition_on_every_object() {
    for (seed, (name, any)) in (400..).zip(OBJECTS) {
        let made =
            HistoryGenerator { random_op: any, random_answer: histories::random_object_answer };
        let counts = compare_sequential_consistency::<object::Object>(seed, cases(4_000), &made);
        assert!(counts.valid.min(counts.refuted) > cases(100), "{name}: {counts:?}");
    }
    let made = HistoryGenerator {
        random_op: histories::random_map_op,
        random_answer: histories::random_map_answer,
    };
    let counts = compare_sequential_consistency::<map::Map>(450, cases(4_000), &made);
    assert!(counts.valid.min(counts.refuted) > cases(100), "{counts:?}");
}

/// The other tests cover crashed operations only if enough histories have one.
#[test]
fn many_histories_have_crashed_operations() {
    let (_, any) = OBJECTS[0];
    let made = HistoryGenerator { random_op: any, random_answer: histories::random_object_answer };
    let crashed = (0..1_000).filter(|case| {
        let history = random_history::<object::Object>(&mut Seed(100).fork(*case).draws(), &made);
        history.operations.iter().any(|one| one.outcome == Outcome::Unknown)
    });
    assert!(crashed.count() > 300);
}

#[test]
fn linearizable_histories_are_sequentially_consistent_but_not_vice_versa() {
    let made = HistoryGenerator {
        random_op: OBJECTS[0].1,
        random_answer: histories::random_object_answer,
    };
    let mut weaker = 0;
    for case in 0..cases(20_000) {
        let history = random_history::<object::Object>(&mut Seed(300).fork(case).draws(), &made);
        let real = has_valid_order(&history, Order::RealTime);
        let by_client = has_valid_order(&history, Order::Client);
        assert!(by_client || !real, "{history:?}");
        weaker += u64::from(by_client && !real);
        if by_client {
            let session = consistency::check(&history, ConsistencyModel::Session, BUDGET);
            assert!(
                !matches!(session, consistency::ConsistencyFinding::Violated(_)),
                "{case}: {history:?}"
            );
        }
    }
    assert!(weaker > cases(100), "{weaker}");
}
