//! The published bugs of servers in `impl-adapter/known-bugs/servers`, and short searches that must find
//! nothing. They use the programs of Debian 12.

use super::command;
use schism_test_scale::assert_detection_rate;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;

const SERVERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../known-bugs/servers");
const LOST_WRITE: &str = "lost acknowledged write";

/// Runs the command in virtual time, and returns its result and the words of its report.
fn run(arguments: &[&str]) -> (Value, String) {
    let folder = tempfile::tempdir().expect("there is room");
    // Servers of other users must be able to enter it.
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).expect("we own it");
    let mut command = command(arguments, folder.path());
    // This ends shrinking, and the runs that only explain a failure.
    command.args(["--time=virtual", "--json"]).env("PROPTEST_MAX_SHRINK_TIME", "1");
    let output = command.env("SCHISM_SABOTAGE", "0").output().expect("it runs");
    let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let report = String::from_utf8_lossy(&output.stderr);
    (result, report.split_whitespace().collect::<Vec<&str>>().join(" "))
}

/// Checks the clause that fails, and returns the report.
#[track_caller]
fn assert_clause(arguments: &[&str], clause: Option<&str>) -> String {
    let (result, report) = run(arguments);
    assert_eq!(result["verdict"], clause.map_or("pass", |_| "fail"), "{report}");
    assert_eq!(result["clause"].as_str(), clause, "{report}");
    report
}

/// The search must pass, with faults that took effect and writes that were acknowledged.
#[track_caller]
fn assert_search_passes(options: &str) {
    // Measuring the timeouts would take longer than the cases.
    let line = format!("check {options} --seed=1 --jobs=1 --no-save --longest-timeout=1s");
    let (result, report) = run(&line.split(' ').collect::<Vec<&str>>());
    assert_eq!(result["verdict"], "pass", "{report}");
    let counts = [&result["faults_took_hold"], &result["evidence"]["acknowledged_writes"]];
    assert!(counts.iter().all(|count| count.as_u64() > Some(0)), "{report}");
}

#[track_caller]
fn assert_replay(bug: &str, clause: Option<&str>) {
    let [schedule, target] = ["schedule", "toml"].map(|kind| format!("{SERVERS}/{bug}.{kind}"));
    assert_clause(&["replay", &schedule, "--target", &target], clause);
}

#[test]
#[ignore = "needs redis-server"]
fn a_replica_of_redis_confirms_a_write_that_it_can_still_lose() {
    assert_replay("redis-3487", Some(LOST_WRITE));
}

#[test]
#[ignore = "needs etcd 3.4.23"]
fn soak_a_search_finds_the_stale_read_of_etcd() {
    let target = format!("{SERVERS}/etcd-20418.toml");
    // The measured rate is one of six.
    assert_detection_rate("etcd-20418", 1, 12, |seed| {
        run(&["check", &target, &format!("--seed={seed}"), "--cases=40", "--no-save"]).0["clause"]
            == "stale read"
    });
}

#[test]
#[ignore = "needs etcd 3.4.23"]
fn soak_etcd_passes_a_short_search_and_fails_its_finding() {
    assert_search_passes("etcd --cases=10");
    let schedule = format!("{SERVERS}/etcd-20418.schedule");
    assert_clause(&["replay", &schedule, "--target", "etcd"], Some("stale read"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn soak_postgres_loses_a_write_only_with_an_asynchronous_standby() {
    let saved =
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/command/systems/postgres_failover.schedule");
    assert_clause(&["replay", saved], Some(LOST_WRITE));
    assert_search_passes("postgres-sync --cases=4");
}

#[test]
#[ignore = "needs ZooKeeper and python3-kazoo"]
fn soak_zookeeper_passes_a_short_search_and_fails_its_findings() {
    // Both findings need a crash.
    assert_search_passes("zookeeper --cases=3 --nemesis=partitions,pauses");
    for (name, clause, sign) in [
        ("epoch", "a node ends by itself", "is older than the last zxid"),
        ("rewritten-snapshot", LOST_WRITE, "put k1 3"),
    ] {
        let saved = format!("{SERVERS}/found/zookeeper-{name}.schedule");
        let report = assert_clause(&["replay", &saved], Some(clause));
        assert!(report.contains(sign), "{report}");
    }
}

#[test]
#[ignore = "needs etcd 3.4.23, nats-server 2.9.10 and MariaDB 10.11"]
fn soak_the_written_schedules_show_the_published_bugs() {
    // This version has the fix.
    assert_replay("etcd-14370", None);
    assert_replay("nats-7545", Some(LOST_WRITE));
    assert_replay("nats-7549", Some(LOST_WRITE));
    assert_replay("galera-lost-commit", Some("lost append"));
    assert_replay("galera-lost-update", Some("lost update"));
}

#[test]
#[ignore = "needs nats-server 2.9.10"]
fn soak_a_schedule_of_an_earlier_release_fails_on_its_kernel() {
    let schedule = format!("{SERVERS}/nats-7545-kernel-1.schedule");
    let target = format!("{SERVERS}/nats-7545.toml");
    assert_clause(&["replay", &schedule, "--target", &target], Some(LOST_WRITE));
}
