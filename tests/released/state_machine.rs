//! A program that uses the feature `state-machine`.

use super::store::{Store, correct};
use proptest::test_runner::{Config, RngSeed};
use proptest_state_machine::prop_state_machine;
use schism::check::Check;
#[expect(unused_imports, reason = "the test is that the paths resolve")]
use schism::check::state_machine::{ReferenceState, SimulatedCluster};
use schism::check::state_machine::{StateMachineAdapter, StateMachineTarget};

struct OneStore;

impl StateMachineTarget for OneStore {
    type Node = Store;

    fn check() -> Check<Store> {
        correct()
    }
}

prop_state_machine! {
    #![proptest_config(Config {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(1),
        ..Config::with_cases(5)
    })]
    #[test]
    fn a_correct_store_passes(sequential 1..9 => StateMachineAdapter<OneStore>);
}
