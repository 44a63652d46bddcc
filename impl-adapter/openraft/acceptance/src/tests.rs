//! Hunts in the correct service and in services with planted bugs.

use crate::log_store::LogStore;
use crate::state_machine::StateMachine;
use crate::{Variant, check};
use schism::Nemesis;
use schism::check::{CheckReport, CheckVerdict};
use schism_openraft::with_admin_requests;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

mod applications;
#[path = "../../../../tests/released/release_22b530b/openraft.rs"]
mod released;
mod storage_alone;

async fn open(folder: PathBuf) -> std::io::Result<(LogStore, StateMachine)> {
    Ok((LogStore::open(&folder)?, StateMachine::open(&folder)?))
}

/// The number of cases for a test of a correct storage.
fn cases(short: u64) -> u64 {
    short * schism_test_scale::by_scale(1, 2, 20)
}

/// There is one variant for the whole process, so these tests run one after the other.
fn turn_on(variant: Variant) -> MutexGuard<'static, ()> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let guard = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    variant.turn_on();
    guard
}

fn hunt(claim: Nemesis, cases: u64) -> CheckReport {
    let mut check = check().survives(claim).linearizable().cases(cases).seed(1).named(PAGE_TEST);
    check.settings().save = None;
    let report = check.try_run(&mut |_| {}).expect("the check is valid");
    println!("{}", report.report);
    report
}

/// The test of the page, which has the same name.
const PAGE_TEST: &str = "acknowledged_writes_survive_power_loss_and_partitions";
const PAGE: &str = include_str!("../../../../docs/howto/check-an-openraft-application.md");

fn page_claim() -> Nemesis {
    Nemesis::new().power_loss().partitions()
}

/// The failure is found within 5,000 cases, and shrunk to at most 4 steps.
fn assert_found(variant: Variant) -> CheckReport {
    assert_found_in_steps(variant, 4)
}

fn assert_found_in_steps(variant: Variant, steps_max: usize) -> CheckReport {
    let _guard = turn_on(variant);
    let report = hunt(page_claim(), 5_000);
    assert_eq!(report.verdict, CheckVerdict::Fail, "{variant:?}");
    let steps = report.counterexample.as_ref().map(|small| small.steps);
    assert!(steps.is_some_and(|steps| steps <= steps_max), "{variant:?}: {steps:?} steps");
    report
}

#[test]
fn a_leader_may_write_where_it_has_truncated_its_log_as_a_follower() {
    let _guard = turn_on(Variant::Correct);
    let mut check = check().survives(page_claim()).linearizable();
    check.settings().replay =
        Some(include_str!("tests/elected_after_truncation.schedule").to_owned());
    let report = check.try_run(&mut |_| {}).expect("the check is valid");
    assert_eq!(report.verdict, CheckVerdict::Pass, "{}", report.report);
}

#[test]
fn a_vote_that_is_not_synced_is_found() {
    assert_found(Variant::VoteNotSynced);
}

#[test]
fn entries_that_are_acknowledged_before_the_sync_are_found() {
    assert_found(Variant::EntriesAcknowledgedBeforeSync);
}

#[test]
#[ignore = "needs a minute to shrink"]
fn soak_a_truncation_that_leaves_the_old_tail_is_found() {
    // The shrinker finds no shorter schedule that breaks the same clause.
    assert_found_in_steps(Variant::TruncationLeavesTail, 17);
}

#[test]
#[ignore = "needs a minute to shrink"]
fn soak_an_index_that_is_saved_before_its_entry_is_found() {
    assert_found(Variant::IndexSavedBeforeEntry);
}

#[test]
#[ignore = "needs a minute to shrink"]
fn soak_a_snapshot_without_the_membership_is_found() {
    assert_found(Variant::SnapshotWithoutMembership);
}

#[test]
fn a_log_that_is_never_synced_fails_as_the_page_shows() {
    let report = assert_found(Variant::NeverSynced).report;
    let shown = PAGE.split("```text\n").nth(1).and_then(|rest| rest.split("```").next());
    assert!(shown.is_some_and(|start| report.starts_with(start)), "{report}");
}

#[test]
fn a_failure_that_an_earlier_release_saved_keeps_its_rules_of_the_disk() {
    const STEPS: &str = "nodes 3  quiet  survives power-loss
        @elected c0 -> leader put k1 1
        @acked 1 power-loss n1; @+0ms power-loss n2; @+0ms power-loss n3";
    let _guard = turn_on(Variant::NeverSynced);
    for (comments, is_old) in [("# fails  no panic: any", true), ("", false)] {
        let mut check = check().linearizable();
        check.settings().save = None;
        check.settings().replay = Some(format!("{comments}\n{STEPS}"));
        let report = check.try_run(&mut |_| {}).expect("the check is valid");
        assert_eq!(report.verdict, CheckVerdict::Fail, "{}", report.report);
        assert_eq!(report.report.contains("kernel 1"), is_old, "{}", report.report);
    }
}

#[test]
fn the_page_shows_the_test_of_the_service() {
    let file = include_str!("../../../../docs/howto/raftkv/tests/faults.rs");
    let shown = PAGE.split("```rust\n").nth(1).and_then(|rest| rest.split("```").next());
    assert_eq!(shown, Some(file));
    let removed = PAGE.split("```rust\n").nth(2).and_then(|rest| rest.split("```").next());
    let store = include_str!("../../../../docs/howto/raftkv/src/log_store.rs");
    assert!(removed.is_some_and(|line| store.matches(line).count() == 1));
}

#[test]
fn the_correct_service_survives_what_the_page_claims() {
    let _guard = turn_on(Variant::Correct);
    assert_eq!(hunt(page_claim(), cases(50)).verdict, CheckVerdict::Pass);
}

#[test]
fn a_storage_with_threads_of_its_own_gives_the_same_runs() {
    let _guard = turn_on(Variant::UsesThreads);
    let report = hunt(page_claim(), cases(50));
    assert_eq!((report.verdict, report.tally.repeated_cases), (CheckVerdict::Pass, cases(5)));
}

/// With all files, threads and timers, a run is a function of its schedule.
#[test]
fn the_same_schedule_gives_the_same_run() {
    let _guard = turn_on(Variant::Correct);
    let chosen = schism::internal::env_var("PROPTEST_CASES");
    let schedules = chosen.map_or(30, |cases| cases.parse::<u64>().expect("it is a number") / 2);
    let cases = check().survives(page_claim()).into_cases().expect("the check is valid");
    for seed in 0..schedules {
        let schedule = cases.schedule(seed);
        assert_eq!(cases.digest(&schedule), cases.digest(&schedule), "seed {seed}\n{schedule}");
    }
}

/// Another process changes the folder, which is not recorded.
#[test]
fn a_change_that_is_not_recorded_makes_the_result_unknown() {
    let _guard = turn_on(Variant::Correct);
    let mut check = crate::check_with(|folder| {
        let script = format!("echo bypass > {}/other", folder.display());
        Command::new("sh").args(["-c", &script]).status().expect("a shell");
    });
    check.settings().save = None;
    let report = check.cases(3).seed(1).try_run(&mut |_| {}).expect("the check is valid");
    assert_eq!(report.verdict, CheckVerdict::Unknown);
    assert!(report.report.contains("/other` is not what was recorded"), "{}", report.report);
}

#[test]
fn an_unrecorded_change_in_a_later_life_is_found_at_the_restart() {
    use std::sync::atomic::{AtomicU32, Ordering};
    static LIVES: AtomicU32 = AtomicU32::new(0);
    let _guard = turn_on(Variant::Correct);
    let mut check = crate::check_with(|folder| {
        // None of these lives is compared after each event.
        if (40..220).contains(&LIVES.fetch_add(1, Ordering::Relaxed)) {
            Command::new("touch").arg(folder.join("other")).status().expect("there is `touch`");
        }
    });
    check.settings().save = None;
    let check = check.survives(Nemesis::new().power_loss()).cases(60).seed(1);
    let report = check.try_run(&mut |_| {}).expect("the check is valid");
    assert_eq!(report.verdict, CheckVerdict::Unknown, "{}", report.report);
    assert!(report.report.contains("/other` is not what was recorded"), "{}", report.report);
}

#[test]
fn the_correct_service_survives_all_faults() {
    let _guard = turn_on(Variant::Correct);
    let claim = Nemesis::new().power_loss().crashes().partitions().delays().holds().slowness();
    let claim = with_admin_requests(claim.disk_errors(), 3);
    let report = hunt(claim, cases(100));
    assert_eq!(report.verdict, CheckVerdict::Pass);
}

/// openraft purges a follower's log before the snapshot that replaces it is installed, see
/// docs/FINDINGS.md. n3 loses power in between.
#[test]
fn a_log_is_purged_after_the_snapshot_is_installed() {
    const SCHEDULE: &str = "nodes 3  seed 0x1  quiet  survives power-loss
        @elected power-loss n1
        @+0ms restart n1
        @+0ms power-loss leader
        @+0ms restart n1
        @20ms power-loss n3
        @+0ms c2 -> n2 put k3 3
        @+0ms c0 -> n1 put k1 4
        @+0ms c1 -> n2 put k2 6
        @+0ms c0 -> n2 put k1 7
        @+0ms c1 -> n1 put k3 9
        @+0ms c2 -> follower put k2 13
        @+0ms c0 -> n1 put k3 14
        @100ms restart n3
        @+0ms power-loss n3 before its next sync keeping 100%";
    let _guard = turn_on(Variant::Correct);
    let mut check = check();
    check.settings().save = None;
    check.settings().replay = Some(SCHEDULE.to_owned());
    let report = check.try_run(&mut |_| {}).expect("the check is valid");
    assert_eq!(report.verdict, CheckVerdict::Pass, "{}", report.report);
}

/// A bug of openraft, see docs/FINDINGS.md. The leader is removed, and loses its leadership before the
/// other node knows.
#[test]
fn no_node_leads_after_the_leader_was_removed() {
    const SCHEDULE: &str = "nodes 2  quiet  survives disturb:elect:1..1 disturb:exact-voters:1..3
        @25ms  disturb n1 exact-voters 2
        @35ms  disturb n2 elect 1";
    let _guard = turn_on(Variant::Correct);
    let mut check = check();
    check.settings().save = None;
    check.settings().replay = Some(SCHEDULE.to_owned());
    let report = check.try_run(&mut |_| {}).expect("the check is valid");
    assert_eq!(report.clause.as_deref(), Some("no progress after the faults ended"));
}
