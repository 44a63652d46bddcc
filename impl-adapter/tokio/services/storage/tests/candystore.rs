//! A state-machine test of candystore, and its crash test. It is the example of the how-to on storage crates.

use candystore::{CandyStore, Config};
use proptest::prelude::*;
use proptest_state_machine::{ReferenceStateMachine, StateMachineTest, prop_state_machine};
use std::collections::BTreeMap;
use tempfile::TempDir;

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
enum Transition {
    Set(u8, u16),
    Remove(u8),
    Flush,
}

struct Model;

impl ReferenceStateMachine for Model {
    type State = Map;
    type Transition = Transition;

    fn init_state() -> BoxedStrategy<Map> {
        Just(Map::new()).boxed()
    }

    fn transitions(_: &Map) -> BoxedStrategy<Transition> {
        let set = (0..20_u8, any::<u16>()).prop_map(|(key, value)| Transition::Set(key, value));
        let remove = (0..20_u8).prop_map(Transition::Remove);
        prop_oneof![4 => set, 1 => remove, 1 => Just(Transition::Flush)].boxed()
    }

    fn apply(mut map: Map, transition: &Transition) -> Map {
        match *transition {
            Transition::Set(key, value) => _ = map.insert(vec![key], value.to_le_bytes().into()),
            Transition::Remove(key) => _ = map.remove([key].as_slice()),
            Transition::Flush => {}
        }
        map
    }
}

fn open_store(directory: &std::path::Path) -> candystore::Result<CandyStore> {
    let config = Config { max_data_file_size: 16_384, ..Config::default() };
    CandyStore::open(directory, config)
}

struct Test;

impl StateMachineTest for Test {
    type SystemUnderTest = (CandyStore, Option<TempDir>);
    type Reference = Model;

    fn init_test(_: &Map) -> Self::SystemUnderTest {
        let directory = TempDir::new().unwrap();
        (open_store(directory.path()).unwrap(), Some(directory))
    }

    fn apply(
        (store, directory): Self::SystemUnderTest,
        _: &Map,
        transition: Transition,
    ) -> Self::SystemUnderTest {
        match transition {
            Transition::Set(key, value) => _ = store.set([key], value.to_le_bytes()).unwrap(),
            Transition::Remove(key) => _ = store.remove([key]).unwrap(),
            Transition::Flush => store.checkpoint().unwrap(),
        }
        (store, directory)
    }

    fn check_invariants((store, _): &Self::SystemUnderTest, map: &Map) {
        assert_eq!(store.iter_items().collect::<Result<Map, _>>().unwrap(), *map);
    }
}

prop_state_machine! {
    #![proptest_config(ProptestConfig::with_cases(5))]
    #[test]
    fn behaves_like_a_map(sequential 1..100 => Test);
}

use schism_tokio::{CrashTest, OpenResult};

impl CrashTest for Test {
    fn open(directory: &std::path::Path, _: &Map) -> OpenResult<Self> {
        Ok((open_store(directory)?, None))
    }

    fn assert_holds(store: &Self::SystemUnderTest, map: &Map) {
        Self::check_invariants(store, map);
    }

    fn is_flush(transition: &Transition) -> bool {
        matches!(transition, Transition::Flush)
    }
}

#[test]
#[ignore = "fails, because of a bug in candystore"]
fn survives_crashes() {
    Test::crash_test(1..=100).run();
}

#[test]
fn the_search_finds_a_store_that_cannot_be_opened() {
    let mut check = Test::crash_test(1..=100).named("store").seed(1);
    check.settings().save = None;
    let report = check.try_run(&mut |_| {}).unwrap().report;
    assert!(report.contains("FAILED, the store cannot be opened"), "{report}");
}
