//! Tests that each check fails on the broken release as in the original bug report, and passes on
//! the fixed one.

use crate::async_raft;
use crate::raft::{self, PanicHandling, v0_4::Raft04, v0_7::Raft07};
use crate::swim::{self, Requirement};
use schism::check::{Check, CheckReport, CheckVerdict};
use schism::{Node, check};
use schism_test_scale::assert_detection_rate;

/// Runs a check with a fixed seed. It saves nothing, because the failures are expected.
fn run_check<N: Node>(mut check: Check<N>, name: &str, seed: u64, cases: u64) -> CheckReport {
    check.settings().save = None;
    check.settings().replay = None;
    let checked = check.named(name).cases(cases).seed(seed).try_run(&mut |_| {});
    let checked = checked.expect("the check can be done");
    println!("{}", checked.report);
    checked
}

/// Each search must fail, and two of five must show this symptom within `steps_max` steps.
#[track_caller]
fn assert_found<N: Node>(
    check: &Check<N>,
    name: &str,
    cases: u64,
    steps_max: usize,
    has_symptom: impl Fn(&CheckReport) -> bool,
) {
    assert_detection_rate(name, 2, 5, |seed| {
        let checked = run_check(check.clone(), name, seed, cases);
        assert_eq!(checked.verdict, CheckVerdict::Fail, "seed {seed}");
        has_symptom(&checked) && checked.counterexample.is_some_and(|it| it.steps <= steps_max)
    });
}

#[test]
fn raft_0_4_3_loses_an_acknowledged_write_when_its_must_sync_is_believed() {
    let mut check = raft::write_check::<Raft04>(PanicHandling::Avoid);
    // The final reads visit each node, so a search usually sees a lost entry as a stale read first.
    assert_found(&check, "raft-0.4.3-write", 5_000, 4, |checked| {
        checked.property.as_deref() == Some("linearizable")
    });
    // One node misses the write, and another loses it with its power.
    let schedule = "nodes 3  quiet  survives power-loss partitions down:1
        @0ms  partition n2
        @elected  c1 -> leader  put k1 55
        @acked 2  power-loss n1";
    check.settings().save = None;
    check.settings().replay = Some(schedule.to_owned());
    let checked = check.try_run(&mut |_| {}).expect("the check can be done");
    assert_eq!(checked.clause.as_deref(), Some("lost acknowledged write"), "{}", checked.report);
}

#[test]
fn raft_0_4_3_loses_entries_that_it_had_acknowledged() {
    let check = raft::write_check::<Raft04>(PanicHandling::Allow);
    assert_found(&check, "raft-0.4.3-panic", 5_000, 1, |checked| {
        checked.property.as_deref() == Some("no panic")
            && checked.report.contains("to_commit 1 is out of range")
    });
}

#[test]
fn raft_0_7_0_keeps_acknowledged_writes_though_its_must_sync_is_believed() {
    for panics in [PanicHandling::Avoid, PanicHandling::Allow] {
        let checked = run_check(raft::write_check::<Raft07>(panics), "raft-0.7.0", 1, 2_000);
        assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    }
}

#[test]
fn foca_0_11_0_floods_the_network_if_two_members_consider_each_other_down() {
    let check = swim::group_check(Requirement::Load, check(swim::v0_11::boot));
    assert_found(&check, "foca-0.11.0-load", 2_000, 2, |checked| {
        checked.property.as_deref() == Some("always")
    });
}

#[test]
fn foca_0_11_0_never_reconnects_members_that_consider_each_other_down() {
    let check = swim::group_check(Requirement::Convergence, check(swim::v0_11::boot));
    assert_found(&check, "foca-0.11.0-convergence", 2_000, 2, |checked| {
        checked.clause.as_deref() == Some("no progress after the faults ended")
    });
}

#[test]
fn foca_0_12_0_reconnects_members_without_a_flood() {
    for demand in [Requirement::Load, Requirement::Convergence] {
        let check = swim::group_check(demand, check(swim::v0_12::boot));
        let checked = run_check(check, "foca-0.12.0", 1, 1_000);
        assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    }
}

#[test]
fn async_raft_0_6_1_breaks_the_replicated_log() {
    let checked = run_check(async_raft::log_check(), "async-raft-0.6.1-log", 1, 200);
    assert_eq!(checked.verdict, CheckVerdict::Fail, "{}", checked.report);
    // The crate is nondeterministic, so another property may fail first.
    let is_first = checked.property.as_deref() == Some("reference");
    assert!(is_first || checked.report.contains(" reference: "), "{}", checked.report);
}

/// The crate is nondeterministic, so which of its bugs is found first differs from run to run.
#[test]
fn async_raft_0_6_1_does_not_show_clients_one_store() {
    let checked = run_check(async_raft::client_check(), "async-raft-0.6.1", 8, 500);
    assert_eq!(checked.verdict, CheckVerdict::Fail, "{}", checked.report);
    assert!(checked.report.contains(" of 20 more runs"), "{}", checked.report);
}

/// Schedules that searches have found, each with the property and the clause that it violates. Some
/// fail only in 19 of 20 runs.
const FOUND_SCHEDULES: [(&str, &str, &str, &str); 4] = [
    (
        "read",
        "linearizable",
        "stale read",
        "nodes 3  quiet  survives partitions
         @elected  isolate leader
         @elected  c2 -> leader  put k2 11
         @acked 2  c0 -> n1      get k2",
    ),
    (
        "late-append",
        "reference",
        "durable entries stay",
        "nodes 5  seed 0x65fd  quiet  survives delays
         @502500us  delay the 1st n1 -> n3 from here by 14ms
         @480500us  c0 -> leader  get k1
         @+0ms      c2 -> leader  put k3 14
         @+0ms      c1 -> leader  put k2 16",
    ),
    (
        "skipped",
        "reference",
        "applied in order",
        "nodes 2  seed 0x1  quiet  survives holds
         @elected  hold n2 -> n1
         @+0ms     c0 -> leader  put k2 11",
    ),
    (
        "commit",
        "reference",
        "a commit needs a quorum",
        "nodes 4  quiet  survives partitions
         @elected  partition n2 n4
         @426ms    c2 -> leader  put k3 19",
    ),
];

#[test]
fn async_raft_0_6_1_shows_each_of_its_bugs_in_the_schedule_that_was_kept() {
    for (name, property, clause, schedule) in FOUND_SCHEDULES {
        let replayed = || {
            let mut check = async_raft::client_check().named(&format!("async-raft-0.6.1-{name}"));
            check.settings().save = None;
            check.settings().replay = Some(schedule.to_owned());
            check.try_run(&mut |_| {}).expect("the schedule can be read")
        };
        let shows = |checked: &CheckReport| {
            checked.property.as_deref() == Some(property)
                && checked.clause.as_deref() == Some(clause)
        };
        let shown = (0..5).map(|_| replayed()).find(shows);
        println!("{}", shown.unwrap_or_else(|| panic!("{name} did not show in five runs")).report);
    }
}
