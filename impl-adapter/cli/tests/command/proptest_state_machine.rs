//! Is raft-rs linearizable, by a state machine test?
use proptest::test_runner::Config;
use proptest_state_machine::prop_state_machine;
use schism::check::Check;
use schism::check::state_machine::{StateMachineAdapter, StateMachineTarget};
use schism::{Nemesis, check};
use schism_raft::raft_rs::{self, Server};

struct Raft;

impl StateMachineTarget for Raft {
    type Node = Server;
    fn check() -> Check<Self::Node> {
        let claim = Nemesis::new().crashes().power_loss().partitions();
        check(raft_rs::boot(schism_raft::Config::default())).survives(claim).linearizable()
    }
}

prop_state_machine! {
    #![proptest_config(Config { failure_persistence: None, ..Config::with_cases(32) })]
    #[test]
    fn raft_rs_survives_each_sequence_of_steps(sequential 1..20 => StateMachineAdapter<Raft>);
}

// The rest is not part of the how-to page. It tests that such a test can fail, and that the
// page shows the code above.

use proptest::test_runner::{RngSeed, TestError, TestRunner};
use proptest_state_machine::{ReferenceStateMachine, StateMachineTest};
use schism::Schedule;
use schism::check::RunVerdict;
use schism::spec::map::Op;

struct Forgetful;

impl StateMachineTarget for Forgetful {
    type Node = schism_raft::raft_rs::Server;
    fn check() -> Check<Self::Node> {
        let mutant = schism_raft::mutants::find(FORGETFUL).expect("it is one of ours");
        let claim = Nemesis::new().crashes().power_loss().partitions();
        check(mutant.boot(schism_raft::Config::default())).survives(claim).linearizable()
    }
}

const FORGETFUL: &str = "PM10";

#[test]
fn a_state_machine_test_finds_a_mutant_and_prints_its_steps() {
    let seed = RngSeed::Fixed(1);
    let config =
        Config { failure_persistence: None, rng_seed: seed, cases: 400, ..Config::default() };
    let strategy = StateMachineAdapter::<Forgetful>::sequential_strategy(1..20);
    let ran = TestRunner::new(config.clone()).run(&strategy, |(plan, steps, seen)| {
        StateMachineAdapter::<Forgetful>::test_sequential(config.clone(), plan, steps, seen);
        Ok(())
    });
    let Err(TestError::Fail(reason, (_, steps, _))) = ran else { panic!("{ran:?}") };
    let reason = reason.message();
    let mutant = schism_raft::mutants::find(FORGETFUL).expect("it is one of ours");
    assert!(mutant.info.caught_by.iter().any(|name| reason.starts_with(name)), "{reason}");
    assert!(reason.lines().count() <= 50 && !reason.contains("SCHISM=explore"), "{reason}");
    let line = reason.split("SCHISM_REPLAY='").nth(1).and_then(|rest| rest.split('\'').next());
    let pasted: Schedule<Op> = line.unwrap_or_default().parse().expect("it can be read");
    assert!((1..=steps.len()).contains(&pasted.steps.len()), "{pasted}");
    let cases = Forgetful::check().into_cases().expect("it can be checked");
    let RunVerdict::Broken(violation) = cases.judge(&pasted) else { panic!("it passes: {pasted}") };
    assert!(reason.starts_with(&violation.failure.to_string()), "{reason}");
}

struct Reaching<const TERM: u64>;

impl<const TERM: u64> StateMachineTarget for Reaching<TERM> {
    type Node = Server;
    fn check() -> Check<Self::Node> {
        Raft::check().reaches("the term", |status| status.term >= TERM)
    }
}

#[test]
fn a_state_machine_test_fails_if_no_case_reaches_a_condition() {
    fn run<T: StateMachineTarget>() -> Option<String> {
        let config = Config {
            failure_persistence: None,
            rng_seed: RngSeed::Fixed(1),
            ..Config::with_cases(3)
        };
        let strategy = StateMachineAdapter::<T>::sequential_strategy(1..3);
        let ran = TestRunner::new(config.clone()).run(&strategy, |(plan, steps, seen)| {
            StateMachineAdapter::<T>::test_sequential(config.clone(), plan, steps, seen);
            Ok(())
        });
        ran.err().map(|error| error.to_string())
    }
    assert_eq!(run::<Reaching<1>>(), None);
    assert!(run::<Reaching<9_999>>().is_some_and(|it| it.contains("never reached: the term")));
}

#[test]
fn the_page_shows_the_test_that_runs() {
    const PAGE: &str = include_str!("../../../../docs/howto/check-your-own-system.md");
    let shown = PAGE.split("```rust\n").last().and_then(|rest| rest.split("\n```").next());
    let own = include_str!("proptest_state_machine.rs").split("\n\n// The rest").next();
    assert_eq!(shown, own);
}
