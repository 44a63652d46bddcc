//! The published bugs of servers in `impl-adapter/known-bugs/servers`, with the programs of Debian 12.

use super::{command, text};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;

const SERVERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../known-bugs/servers");
const LOST_WRITE: &str = "lost acknowledged write";

/// Runs the command in virtual time, and checks the clause that fails.
#[track_caller]
fn assert_clause(arguments: &[&str], clause: Option<&str>) {
    let folder = tempfile::tempdir().expect("there is room");
    // Servers of other users must be able to enter it.
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).expect("we own it");
    let mut command = command(arguments, folder.path());
    // This ends shrinking, and the runs that only explain a failure.
    command.args(["--time=virtual", "--json"]).env("PROPTEST_MAX_SHRINK_TIME", "1");
    let output = command.output().expect("it runs");
    let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    assert_eq!(result["verdict"], clause.map_or("pass", |_| "fail"), "{}", text(&output));
    assert_eq!(result["clause"].as_str(), clause, "{}", text(&output));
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
    assert_clause(&["check", &target, "--seed=3", "--cases=100"], Some("stale read"));
}

#[test]
#[ignore = "needs etcd 3.4.23, nats-server 2.9.10 and MariaDB 10.11"]
fn soak_the_written_schedules_show_the_published_bugs() {
    // This version has the fix.
    assert_replay("etcd-14370", None);
    assert_replay("etcd-20418", Some("stale read"));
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
