//! Checks the catalog. Each mistake has a saved failure, which the correct service passes. With `SOAK=1`,
//! a search also finds each mistake, and none in the correct service. `--nocapture` shows the reports.
#![cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu"
))]

use catalog::Mistake;
use schism::check::{CheckReport, CheckVerdict, RunVerdict};
use schism_test_scale::by_scale;

mod cluster;
mod spec;

const NETWORK: &str = "partitions delays lookups moves connections";
const MACHINES: &str =
    "crashes pauses descriptors:8..16 memory:90..99 memory-mb:1..2 memory-leak:1..4";
const TIME: &str = "hurry delays";
const INDEX: &str = "disturb:corrupt-weight:1..8 disturb:remove-edge:1..8 \
    disturb:fail-allocations:1..3:lasting disturb:panic:1..1 task-panics";

fn search(mistake: Option<Mistake>, faults: &str, cases: u64) -> CheckReport {
    let claim = faults.parse().expect("the claim should parse");
    let mut check = cluster::check(mistake).named("catalog").survives(claim).cases(cases).seed(1);
    // The failures are wanted.
    check.settings().save = None;
    check.settings().shrink_runs_max = Some(300);
    let result = check.try_run(&mut |_| {}).expect("the check should run");
    println!("{}\n{}", result.report, result.summary);
    result
}

fn replay(mistake: Option<Mistake>, schedule: &str) -> CheckReport {
    let mut check = cluster::check(mistake).named("catalog");
    check.settings().replay = Some(schedule.to_owned());
    let result = check.try_run(&mut |_| {}).expect("the check should run");
    println!("{}\n{}", result.report, result.summary);
    result
}

/// Checks that only the mistake fails its saved schedule. The first text is in the violation, and all
/// are in the report.
#[track_caller]
fn assert_found(mistake: Mistake, faults: &str, texts: &[&str]) {
    let path = format!("{}/tests/saved/{mistake:?}.schedule", env!("CARGO_MANIFEST_DIR"));
    let saved = std::fs::read_to_string(path).expect("each mistake has a saved failure");
    let judge = |mistake| {
        let cases = cluster::check(mistake).into_cases().expect("the check is valid");
        cases.judge(&saved.parse().expect("the schedule should parse"))
    };
    assert_eq!(judge(None), RunVerdict::Held);
    let RunVerdict::Broken(violation) = judge(Some(mistake)) else { panic!("it does not fail") };
    assert!(format!("{violation:?}").contains(texts[0]), "{violation:?}");
    // A report needs dozens of further runs, so only a soak makes one.
    let replayed = by_scale(false, true, true).then(|| replay(Some(mistake), &saved));
    let searched = by_scale(false, false, true).then(|| search(Some(mistake), faults, 1_000));
    for result in replayed.into_iter().chain(searched) {
        assert_eq!(result.verdict, CheckVerdict::Fail);
        for text in texts {
            assert!(result.report.contains(text), "the report lacks `{text}`");
        }
    }
}

#[test]
#[ignore = "needs minutes"]
fn soak_the_correct_service_passes() {
    for faults in [NETWORK, MACHINES, TIME, INDEX, &[NETWORK, MACHINES, TIME, INDEX].join(" ")] {
        assert_eq!(search(None, faults, 200).verdict, CheckVerdict::Pass, "{faults}");
    }
}

#[test]
fn cached_address() {
    assert_found(Mistake::CachedAddress, NETWORK, &["no progress", "moves to a new address"]);
}

#[test]
fn leaky_pool() {
    assert_found(Mistake::LeakyPool, NETWORK, &["no progress"]);
}

#[test]
fn open_transaction() {
    assert_found(
        Mistake::OpenTransaction,
        "nothing",
        &["every operation takes effect once", "InvalidPrice"],
    );
}

#[test]
fn offset_pages() {
    assert_found(Mistake::OffsetPages, "nothing", &["without product"]);
}

#[test]
fn no_restart() {
    assert_found(Mistake::NoRestart, INDEX, &["does not return", "disturb n3 panic"]);
}

#[test]
fn deadlock() {
    assert_found(Mistake::Deadlock, NETWORK, &["no progress"]);
}

#[test]
fn no_back_pressure() {
    assert_found(Mistake::NoBackPressure, NETWORK, &["the backlog is bounded"]);
}

#[test]
fn wall_clock_deadline() {
    assert_found(Mistake::WallClockDeadline, TIME, &["no request times out early", "hurry n3"]);
}

#[test]
fn expired_token() {
    assert_found(Mistake::ExpiredToken, TIME, &["no token expires in use"]);
}

#[test]
fn unchecked_weights() {
    assert_found(Mistake::UncheckedWeights, INDEX, &["does not return", "n3 corrupt-weight"]);
}

#[test]
fn unchecked_edges() {
    assert_found(Mistake::UncheckedEdges, INDEX, &["does not return", "n3 remove-edge"]);
}

#[test]
fn half_edge() {
    assert_found(Mistake::HalfEdge, INDEX, &["each edge has two ends", "n3 fail-allocations"]);
}

const DATABASE_OUTAGE: &str = "nodes 3  survives crashes
    @0s     expect healthy of n3 is 1 within 2s
    @2s     crash n1
    @+0s    expect healthy of n3 is 0 within 2s
    @5s     restart n1
    @+0s    expect healthy of n3 is 1 within 2s";

#[test]
fn shallow_health_check() {
    assert_eq!(replay(None, DATABASE_OUTAGE).verdict, CheckVerdict::Pass);
    let shallow = replay(Some(Mistake::ShallowHealthCheck), DATABASE_OUTAGE);
    assert_eq!(shallow.property.as_deref(), Some("scenario"));
}
