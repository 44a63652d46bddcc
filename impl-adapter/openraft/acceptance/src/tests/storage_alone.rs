//! Checks the storage of the how-to without a cluster, with and without planted bugs.

use super::{open, turn_on};
use crate::Variant;
use schism::check::CheckVerdict;
use schism_openraft::{StorageReport, storage};

fn check(variant: Variant, cases: u64) -> StorageReport {
    let _guard = turn_on(variant);
    let check = storage(open);
    let report = check.cases(cases).try_run().expect("folders can be created");
    println!("{variant:?}: {report:?}\n{}", report.report);
    report
}

/// The bug is found in at most this number of calls, and the report quotes the rule that it breaks.
fn assert_found(variant: Variant, calls: usize, rule: &str) -> String {
    let report = check(variant, 250);
    assert_eq!(report.verdict, CheckVerdict::Fail, "{variant:?}");
    assert!(report.calls <= calls, "{}", report.report);
    assert!(report.report.contains(rule), "{}", report.report);
    report.report
}

#[test]
fn each_planted_bug_is_found_in_few_calls() {
    assert_found(Variant::VoteNotSynced, 1, "The vote must be persisted on disk before returning.");
    let rule = "When the `callback` is called, the entries must be persisted on disk.";
    let report = assert_found(Variant::EntriesAcknowledgedBeforeSync, 1, rule);
    let page = include_str!("../../../../../docs/howto/check-an-openraft-application.md");
    assert!(page.contains(&report), "the page shows another report than this:\n{report}");
    assert_found(Variant::TruncationLeavesTail, 2, "there must NOT leave a hole in logs");
    assert_found(Variant::IndexSavedBeforeEntry, 2, "store membership config");
    assert_found(Variant::SnapshotWithoutMembership, 1, "A snapshot has to contain state");
}

#[test]
fn the_correct_storage_passes() {
    let cases = schism_test_scale::by_scale(250, 1_000, 20_000);
    let report = check(Variant::Correct, cases);
    assert_eq!((report.verdict, report.cases), (CheckVerdict::Pass, cases), "{}", report.report);
    assert!(report.power_losses > 10 * cases, "{report:?}");
}

#[test]
fn other_correct_storages_pass() {
    for variant in [Variant::UsesThreads, Variant::SyncsLazily] {
        assert_eq!(check(variant, super::cases(150)).verdict, CheckVerdict::Pass, "{variant:?}");
    }
}

#[test]
fn wrong_ids_votes_and_responses_are_found() {
    assert_found(Variant::NoLastIdAfterPurge, 2, "if there is no entry at all");
    assert_found(Variant::NoResponseToBlank, 2, "one response for each entry");
    assert_found(Variant::VoteLosesNode, 3, "Return the last saved vote");
    assert_found(Variant::CommittedIsStale, 3, "Return the last saved committed log id");
    assert_found(Variant::CommittedIsLastEntry, 1, "Return the last saved committed log id");
    assert_found(Variant::PurgedIdHasLastTerm, 4, "Returns the last deleted log id");
}

#[test]
fn unsynced_data_stays_unsynced_across_a_restart() {
    assert_found(Variant::NotSyncedWhenOpened, 1, "must sync what a crashed process");
}
