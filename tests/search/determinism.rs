//! Tests that the same schedule gives the same trace: twice in a process, on any number of threads,
//! in another process, and in debug and release builds. If a node breaks this, the check reports
//! nondeterminism before any other failure.

use crate::nodes::store;
use crate::{golden, isolated_check};
use schism::check::CheckVerdict;
use schism::spec::kv::Put;
use schism::spec::map::{Map, Op};
use schism::{Event, Nemesis, Schedule, Seed};
use schism_raft::{Config, raft_rs};
use schism_recording::trace::Digest;
use schism_search::generate::{Shape, generate};
use schism_simulator::{Recording, execute};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

fn case_count() -> u64 {
    schism_test_scale::by_scale(8, 40, 200)
}

/// Runs a schedule on raft-rs and returns the digest of the trace.
fn digest(schedule: &Schedule<Op>) -> Digest {
    execute(schedule, &raft_rs::boot(Config::default()), Recording::default()).digest
}

fn random_schedule(seed: u64) -> Schedule<Op> {
    let roles = vec!["candidate", "follower", "leader"];
    let shape = Shape { claim: Nemesis::everything(), roles, ..Shape::default() };
    generate::<Map>(&shape, Seed(seed))
}

/// The digests of the first cases, computed on this number of threads.
fn digests(threads: u64) -> Vec<Digest> {
    let mut all: Vec<(u64, Digest)> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads)
            .map(|worker| {
                let cases = (0..case_count()).filter(move |case| case % threads == worker);
                scope.spawn(move || {
                    cases.map(|case| (case, digest(&random_schedule(case)))).collect::<Vec<_>>()
                })
            })
            .collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("no run panics")).collect()
    });
    all.sort();
    all.into_iter().map(|(_, digest)| digest).collect()
}

#[test]
fn traces_do_not_depend_on_the_number_of_threads() {
    let one = digests(1);
    assert_eq!(one.len() as u64, case_count());
    for threads in [1, 2, 4] {
        assert_eq!(digests(threads), one, "on {threads} threads");
    }
}

/// Marks the lines on which one test prints its digests, so that another can read them from a
/// second process.
const DIGEST_PREFIX: &str = "digest ";

#[test]
fn different_schedules_leave_different_traces() {
    let digests = digests(1);
    for digest in &digests {
        println!("{DIGEST_PREFIX}{digest}");
    }
    assert_eq!(digests.iter().collect::<BTreeSet<_>>().len(), digests.len());
}

#[test]
fn another_process_sees_the_same_traces() {
    let name = "search::determinism::different_schedules_leave_different_traces";
    let output = crate::this_binary()
        .args(["--exact", name, "--nocapture"])
        .current_dir(std::env::temp_dir())
        .env("SOMETHING_ELSE", "in the environment")
        .output()
        .expect("a test can run its own binary");
    let text = String::from_utf8_lossy(&output.stdout);
    let printed: Vec<&str> =
        text.lines().filter_map(|line| line.split_once(DIGEST_PREFIX)).map(|l| l.1).collect();
    let here: Vec<String> = digests(2).iter().map(ToString::to_string).collect();
    assert_eq!(printed, here, "{text}");
}

/// The golden file holds schedules with their digests. Debug and release builds are both compared
/// with it, so they agree with each other.
#[test]
fn debug_and_release_builds_see_the_committed_digests() {
    golden::check_lines("digests.txt", |line| {
        let (_, schedule) = line.split_once("  ").expect("a digest, two spaces, a schedule");
        let parsed: Schedule<Op> = schedule.parse().expect("a committed schedule can be read");
        format!("{}  {schedule}", digest(&parsed))
    });
}

#[test]
fn recording_everything_does_not_change_a_run() {
    let boot = raft_rs::boot(Config::default());
    for case in 0..20 {
        let rich = Recording {
            views: true,
            events: true,
            stable_leaders: true,
            fault_timeline: true,
            detailed_facts: true,
            gauges: true,
        };
        assert_eq!(
            execute(&random_schedule(case), &boot, rich).digest,
            digest(&random_schedule(case))
        );
    }
}

#[test]
fn the_counterexample_does_not_depend_on_the_number_of_threads() {
    let found = [1, 4].map(|jobs| {
        let mutant = schism_raft::mutants::find("PM16").expect("it is in the list");
        let mut check = isolated_check(mutant.boot(Config::default()), "PM16", 400)
            .survives(Nemesis::everything())
            .linearizable();
        check.settings().effort.jobs = jobs;
        let checked = check.try_run(&mut |_| {}).expect("it can be checked");
        assert_eq!(checked.verdict, CheckVerdict::Fail, "{}", checked.report);
        let brief = checked.counterexample.expect("a failure has one");
        (checked.tally.cases, checked.property, brief.schedule, brief.digest)
    });
    assert_eq!(found[0], found[1]);
}

/// State outside the nodes: it is kept from one run to the next, so equal schedules run
/// differently.
static CALLS: AtomicU64 = AtomicU64::new(0);

#[test]
fn state_shared_between_runs_is_reported_as_nondeterminism() {
    let boot = store(|_, io| {
        let delay = CALLS.fetch_add(1, Ordering::Relaxed) % 97;
        io.after(std::time::Duration::from_millis(1 + delay), 0);
    });
    let checked =
        isolated_check(boot, "remembers", 50).nodes(1).linearizable().try_run(&mut |_| {});
    let checked = checked.expect("it can be checked");
    assert_eq!(checked.verdict, CheckVerdict::Unknown);
    assert_eq!(checked.counterexample, None);
    let report = &checked.report;
    assert!(
        report.starts_with("remembers: UNKNOWN, the same schedule gave two different traces"),
        "{report}"
    );
    assert!(report.contains("\n  first difference\n    once:  "), "{report}");
    assert!(report.contains("\n    again: "), "{report}");
}

/// Counts the puts of all runs. Every third one panics.
static PUTS: AtomicU64 = AtomicU64::new(0);

#[test]
fn nondeterminism_is_reported_instead_of_the_panic_it_causes() {
    let boot = store(|event, _| {
        if let Event::Request { op: Put(0, _) | Put(_, ..900_000), .. } = event {
            assert!(PUTS.fetch_add(1, Ordering::Relaxed) % 3 != 2, "a bad time");
        }
    });
    let mut check = isolated_check(boot, "panics at times", 50).nodes(1).operations(1..=1);
    check.settings().effort.jobs = 1;
    let checked = check.try_run(&mut |_| {}).expect("it can be checked");
    // The panic is real, but replaying its schedule would not reproduce it.
    assert_eq!((checked.verdict, checked.property), (CheckVerdict::Unknown, None));
    assert!(checked.report.contains("panicked"), "{}", checked.report);
}
