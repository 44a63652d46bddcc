//! Applications that differ from the one of the how-to: in their reads, commands, snapshots and writes.

use super::{cases, open, page_claim, turn_on};
use crate::{Variant, check};
use raftkv::Request;
use schism::Node;
use schism::check::{Check, CheckReport, CheckVerdict};
use schism::internal::Thoroughness;
use schism::spec::counter::{Add, Counter, Total};
use schism_openraft::{storage, with_admin_requests};
use std::time::Duration;

fn set(key: u64, value: u64) -> Request {
    Request::Set { key: key.to_string(), value: value.to_string() }
}

fn run<N: Node>(check: Check<N>) -> CheckReport {
    let mut check = check.linearizable().seed(1);
    check.settings.save = None;
    check.settings.sabotage = Thoroughness::Off;
    check.try_run(&mut |_| {}).expect("the check is valid")
}

#[track_caller]
fn assert_result<N: Node>(check: Check<N>, verdict: CheckVerdict, text: &str) {
    let report = run(check.survives(with_admin_requests(page_claim(), 3)).cases(cases(15)));
    assert_eq!(report.verdict, verdict, "{}", report.report);
    let words: Vec<&str> = report.report.split_whitespace().collect();
    assert!(words.join(" ").contains(text), "{}", report.report);
}

#[test]
fn a_read_can_await_another_thread() {
    let _guard = turn_on(Variant::Correct);
    let check = schism_openraft::check(open).write(set).read_async(async |machine, key| {
        let machine = machine.clone();
        let read = tokio::task::spawn_blocking(move || machine.get(&key.to_string()));
        read.await.ok()??.parse().ok()
    });
    assert_result(check, CheckVerdict::Pass, "passed");
}

#[test]
fn commands_are_judged_by_their_own_spec() {
    let _guard = turn_on(Variant::Correct);
    // These counters forget all but the last addition.
    let counters = schism_openraft::check(open).commands::<Counter>(
        |op| if let Add(key, number) = *op { Some(set(key, number)) } else { None },
        |&(Add(_, number) | Total(number)), ()| number,
        async |machine, &(Add(key, _) | Total(key))| {
            machine.get(&key.to_string()).map_or(0, |total| total.parse().expect("a number"))
        },
    );
    let replay = |op: &str| {
        let mut check = counters.clone();
        check.settings.replay = Some(format!("nodes 3 quiet\n@100ms c0 -> follower {op}"));
        run(check).verdict
    };
    // The end of a run adds to each key once more, and reads it back.
    assert_eq!(["total k1", "add k1 5"].map(replay), [CheckVerdict::Pass, CheckVerdict::Fail]);
    let no_requests =
        schism_openraft::check(open).commands::<Counter>(|_| None, |_, ()| 0, async |_, _| 0);
    assert_result(no_requests, CheckVerdict::Unknown, "has no request for it");
}

#[test]
fn a_storage_without_snapshots_is_no_failure() {
    let _guard = turn_on(Variant::NoSnapshots);
    assert_result(check(), CheckVerdict::Unknown, "`.without_snapshots()`");
    let check = schism_openraft::check(open).without_snapshots().write(set);
    let check = check.read(|machine, key| machine.get(&key.to_string())?.parse().ok());
    assert_result(check, CheckVerdict::Pass, "passed");
    let report = storage(open).try_run().expect("folders");
    assert_eq!(report.verdict, CheckVerdict::Unknown);
    assert!(report.report.contains("`.without_snapshots()`"), "{}", report.report);
    storage(open).without_snapshots().cases(30).run();
}

#[test]
fn writes_in_the_order_of_a_hash_set_give_the_same_runs() {
    let _guard = turn_on(Variant::WritesPagesInAnyOrder);
    assert_result(check(), CheckVerdict::Pass, "passed");
}

#[test]
#[ignore = "needs 40 s, in which it waits"]
fn soak_both_checks_name_a_call_that_does_not_end() {
    let _guard = turn_on(Variant::NeverCallsBack);
    assert_result(check(), CheckVerdict::Unknown, "`append` has not ended");
    let report = storage(open).try_run().expect("folders");
    assert_eq!(report.verdict, CheckVerdict::Unknown);
    assert!(report.report.contains("`append` has not ended"), "{}", report.report);
}

#[test]
fn the_time_budget_ends_a_search() {
    let _guard = turn_on(Variant::Correct);
    let report = run(check().cases(10_000_000).time_budget(Duration::from_millis(500)));
    assert_eq!(report.verdict, CheckVerdict::Pass, "{}", report.report);
    assert!(report.tally.cases < 10_000_000);
}
