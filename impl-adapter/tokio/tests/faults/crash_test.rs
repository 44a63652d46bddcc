//! A crash test passes a correct store, and finds each way in which one can be wrong after a restart.

use proptest::prelude::*;
use proptest_state_machine::{ReferenceStateMachine, StateMachineTest};
use schism::check::CheckVerdict::{self, Fail, Pass, Unknown};
use schism_tokio::{CrashTest, OpenResult};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Transition {
    Push(u8),
    Flush,
}

struct Model;

impl ReferenceStateMachine for Model {
    type State = Vec<u8>;
    type Transition = Transition;

    fn init_state() -> BoxedStrategy<Vec<u8>> {
        Just(Vec::new()).boxed()
    }

    fn transitions(_: &Vec<u8>) -> BoxedStrategy<Transition> {
        prop_oneof![3 => (1..99_u8).prop_map(Transition::Push), 1 => Just(Transition::Flush)]
            .boxed()
    }

    fn apply(mut state: Vec<u8>, transition: &Transition) -> Vec<u8> {
        if let Transition::Push(value) = transition {
            state.push(*value);
        }
        state
    }
}

const CORRECT: u8 = 0;
const NEVER_SYNCS: u8 = 1;
const IGNORES_ERRORS: u8 = 2;
const REVERSES: u8 = 3;
const NEEDS_SECOND_FILE: u8 = 4;
const COMPARES_NOTHING: u8 = 5;
const DROPS_AFTER_ERROR: u8 = 6;
const HAS_NO_FLUSH: u8 = 7;
const DROPS_WITH_OWN_MESSAGE: u8 = 8;
const CHECK_WRITES: u8 = 9;
const FAILS_AT_TEARDOWN: u8 = 10;

/// The test of a list that a flush writes to a new file.
struct Test<const BUG: u8>;

fn write_list(list: &[u8], syncs: bool) -> std::io::Result<()> {
    let mut file = File::create("new")?;
    file.write_all(list)?;
    file.sync_all()?;
    fs::rename("new", "list")?;
    if syncs { File::open(".")?.sync_all() } else { Ok(()) }
}

impl<const BUG: u8> StateMachineTest for Test<BUG> {
    type SystemUnderTest = Vec<u8>;
    type Reference = Model;

    fn init_test(_: &Vec<u8>) -> Vec<u8> {
        Vec::new()
    }

    fn apply(mut list: Vec<u8>, _: &Vec<u8>, transition: Transition) -> Vec<u8> {
        let drops = [DROPS_AFTER_ERROR, DROPS_WITH_OWN_MESSAGE].contains(&BUG);
        match transition {
            Transition::Push(_) if drops && fs::write("log", "1").is_err() => {}
            Transition::Push(value) => list.push(value),
            Transition::Flush if BUG == IGNORES_ERRORS => _ = write_list(&list, true),
            Transition::Flush => write_list(&list, BUG != NEVER_SYNCS).expect("it can be written"),
        }
        list
    }

    fn check_invariants(list: &Vec<u8>, state: &Vec<u8>) {
        match BUG {
            DROPS_WITH_OWN_MESSAGE => assert!(list == state, "they differ"),
            CHECK_WRITES => fs::write("log", "1").expect("it can be written"),
            _ => {}
        }
        assert_eq!(list, state);
    }

    fn teardown(list: Vec<u8>, state: Vec<u8>) {
        assert!(BUG != FAILS_AT_TEARDOWN, "the final comparison fails");
        assert_eq!(list, state);
        // Nothing may look at the files afterwards.
        _ = fs::remove_file("list");
    }
}

impl<const BUG: u8> CrashTest for Test<BUG> {
    fn open(directory: &Path, _: &Vec<u8>) -> OpenResult<Self> {
        let mut list = fs::read(directory.join("list")).unwrap_or_default();
        match BUG {
            REVERSES => list.reverse(),
            NEEDS_SECOND_FILE if directory.join("first").exists() => _ = File::open("second")?,
            NEEDS_SECOND_FILE => fs::write("first", "1").and_then(|()| fs::write("second", "2"))?,
            _ => {}
        }
        Ok(list)
    }

    fn assert_holds(list: &Vec<u8>, state: &Vec<u8>) {
        assert!(BUG == COMPARES_NOTHING || list == state);
    }

    fn is_flush(transition: &Transition) -> bool {
        BUG != HAS_NO_FLUSH && matches!(transition, Transition::Flush)
    }
}

#[track_caller]
fn assert_search<const BUG: u8>(verdict: CheckVerdict, words: &str) {
    let mut check =
        Test::<BUG>::crash_test(1..=12).seed(1).cases(if verdict == Fail { 300 } else { 40 });
    check.settings().save = None;
    let checked = check.try_run(&mut |_| {}).expect("it can be checked");
    let report = Vec::from_iter(checked.report.split_whitespace()).join(" ");
    assert!(checked.verdict == verdict && report.contains(words), "{}", checked.report);
}

#[test]
fn a_correct_store_passes() {
    assert_search::<CORRECT>(Pass, "the longest case had");
}

#[test]
fn a_flush_needs_its_sync_and_must_not_ignore_errors() {
    assert_search::<NEVER_SYNCS>(Fail, "holds the state before `Push 1`");
    assert_search::<IGNORES_ERRORS>(Fail, "FAILED, lost flushed write");
}

#[test]
fn a_store_must_recover_a_prefix() {
    assert_search::<REVERSES>(Fail, "FAILED, a crash left no prefix");
}

#[test]
fn a_fault_can_hit_the_creation_of_a_store() {
    assert_search::<NEEDS_SECOND_FILE>(Fail, "FAILED, the store cannot be opened");
}

#[test]
fn a_comparison_that_accepts_everything_gives_no_false_alarm() {
    assert_search::<COMPARES_NOTHING>(Unknown, "`assert_holds` accepted different states");
}

#[test]
fn a_disk_error_excuses_no_wrong_data() {
    assert_search::<DROPS_AFTER_ERROR>(Fail, "assertion `left == right` failed");
    assert_search::<DROPS_WITH_OWN_MESSAGE>(Unknown, "panicked with `they differ`");
}

#[test]
fn a_disk_error_excuses_an_error_in_a_comparison() {
    assert_search::<CHECK_WRITES>(Pass, "the longest case had");
}

#[test]
fn there_is_no_pass_without_a_flush() {
    assert_search::<HAS_NO_FLUSH>(Unknown, "no node went down after a successful flush");
}

#[test]
fn each_case_ends_with_the_teardown() {
    assert_search::<FAILS_AT_TEARDOWN>(Fail, "the final comparison fails");
}
