//! Known schedules of the shipped systems have the same verdicts in virtual and in real time.

use super::{command, text};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;

/// A leader acknowledges a write that nobody else has, and goes down.
const FAILOVER: &str = "survives crashes partitions down:1
    @0ms c0 -> leader put k2 1; @+200ms isolate leader; @+0ms c0 -> leader put k1 2
    @+0ms crash leader; @+0ms c0 -> leader get k1";
/// The same, where the other nodes elect a leader.
const ELECTION: &str = "survives partitions
    @1s c0 -> leader put k1 1; @+200ms isolate leader; @+0ms c0 -> leader put k1 2; @+12s heal";
const POWER_LOSS: &str = "survives power-loss; @0ms c0 -> n1 put k1 1; @+0ms power-loss n1";
/// NATS passes a direct read to a random replica, so it takes several to reach the one that is cut off.
const OLD_READ: &str = "survives partitions
    @3s c0 -> n2 put k1 1; @+100ms isolate n1; @+12s c0 -> n2 put k1 2
    @+0ms c0 -> n1 get k1; @+0ms c0 -> n1 get k1; @+0ms c0 -> n1 get k1; @+0ms c0 -> n1 get k1
    @+0ms c0 -> n1 get k1; @+0ms c0 -> n1 get k1; @+0ms c0 -> n1 get k1; @+0ms c0 -> n1 get k1";
const REDELIVERY: &str = "survives crashes down:1
    @0ms c0 -> n1 send k1 1; @+100ms c0 -> n1 poll k1; @+100ms crash n1";
const CRASH: &str = "survives crashes down:1; @0ms c0 -> n1 put k1 1; @+100ms crash n1";
const REPLACEMENT: &str = "survives remove-member
    @1s c0 -> n1 put k1 1; @+100ms disturb leader remove-member; @+12s c0 -> leader put k2 2";
const OPERATION: &str = "survives actions
    @0ms c0 -> n1 put k1 1; @+0ms act n1 compact; @+0ms act n2 defragment; @+0ms act leader move-leader
    @+1s act n1 leave; @+0ms act n4 join-as-learner; @+1s c0 -> n2 put k2 2";
const OLD_LEASE: &str = "survives partitions
    @+0ms c0 -> n1 acquire 1; @+0ms isolate n1; @+4s c1 -> n2 acquire 2; @+0ms heal";
const READ_SKEW: &str = "; @+0ms c0 -> n1 txn append k3 1; @+0ms c1 -> n1 txn append k3 2
    @+0ms c0 -> n1 txn r k1 r k3 r k2; @+15ms c1 -> n1 txn append k1 3 append k2 4
    @+500ms c0 -> n1 txn r k3";
const WRITE_SKEW: &str = "; @+0ms c0 -> n1 txn append k3 1; @+0ms c1 -> n1 txn append k3 2
    @+0ms c0 -> n1 txn r k1 append k2 3; @+15ms c1 -> n1 txn r k2 append k1 4
    @+500ms c0 -> n1 txn r k3";

/// Each system with its number of nodes, a schedule, and the verdict.
const KNOWN: [(&str, u32, &str, &str); 28] = [
    ("redis", 3, FAILOVER, "fail"),
    ("redis-wait", 3, FAILOVER, "pass"),
    ("redis-sentinel", 3, ELECTION, "fail"),
    ("redis-cluster", 6, ELECTION, "fail"),
    ("redis-cluster-wait", 6, ELECTION, "pass"),
    ("redis-aof", 1, POWER_LOSS, "pass"),
    ("redis-aof-everysec", 1, POWER_LOSS, "fail"),
    ("redis-consumers", 1, REDELIVERY, "pass"),
    ("postgres", 2, FAILOVER, "fail"),
    ("postgres-sync", 2, FAILOVER, "pass"),
    ("postgres-sync-reads", 2, FAILOVER, "pass"),
    ("postgres-sync-timeout", 2, FAILOVER, "fail"),
    ("postgres-serializable", 1, WRITE_SKEW, "pass"),
    ("postgres-write-skew", 1, WRITE_SKEW, "fail"),
    ("postgres-repeatable-read", 1, READ_SKEW, "pass"),
    ("postgres-read-committed", 1, READ_SKEW, "pass"),
    ("postgres-read-skew", 1, READ_SKEW, "fail"),
    ("etcd", 3, OLD_READ, "pass"),
    ("etcd-serializable", 3, OLD_READ, "fail"),
    ("etcd-under-load", 3, CRASH, "pass"),
    ("etcd-lock", 3, OLD_LEASE, "fail"),
    ("etcd-members", 3, REPLACEMENT, "pass"),
    ("etcd-operated", 4, OPERATION, "pass"),
    ("nats", 3, OLD_READ, "pass"),
    ("nats-streams", 3, OLD_READ, "pass"),
    ("nats-consumers", 3, REDELIVERY, "pass"),
    ("nats-direct", 3, OLD_READ, "fail"),
    ("nats-members", 3, REPLACEMENT, "pass"),
];

/// Systems that are not compared, most of them because `.ci/programs` does not install their programs.
const OTHER_SERVERS: [&str; 11] = [
    "consul",
    "dqlite",
    "minio",
    "mongodb",
    "ovsdb",
    "ovsdb-operated",
    "pysyncobj",
    "tarantool",
    "valkey",
    "valkey-transactions",
    "zookeeper",
];

/// Replays a schedule once. Returns the verdict with the property, and the report.
fn replay(system: &str, schedule: &str, time: &str) -> ([Value; 2], String) {
    let folder = tempfile::tempdir().expect("there is room");
    // Servers of other users must be able to enter it.
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).expect("we own it");
    fs::write(folder.path().join("steps"), schedule).expect("there is room");
    let arguments =
        ["replay", "steps", "--target", system, "--time", time, "--runs", "1", "--json"];
    let mut command = command(&arguments, folder.path());
    // This ends the runs that only explain a failure.
    let output = command.env("PROPTEST_MAX_SHRINK_TIME", "1").output().expect("it runs");
    let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    assert_eq!(result["time"], time, "{}", text(&output));
    ([result["verdict"].clone(), result["property"].clone()], text(&output))
}

fn assert_equal_verdicts(family: &str) {
    for (system, nodes, steps, verdict) in KNOWN.iter().filter(|row| row.0.starts_with(family)) {
        let schedule = format!("nodes {nodes} quiet {steps}");
        let (simulated, report) = replay(system, &schedule, "virtual");
        assert_eq!(simulated[0], *verdict, "{report}");
        // On a busy machine, a step can come too late for its fault.
        let mut reports = String::new();
        let agrees = (0..3).any(|_| {
            let (real, report) = replay(system, &schedule, "real");
            reports += &report;
            real == simulated
        });
        assert!(agrees, "{system} had {simulated:?} only in virtual time:\n{reports}");
    }
}

#[test]
fn each_shipped_system_has_a_known_schedule() {
    let files = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/systems")).expect("it exists");
    let shipped = files.flatten().map(|file| file.file_name().to_string_lossy().into_owned());
    let mut shipped: BTreeSet<String> = shipped.filter(|name| name.ends_with(".toml")).collect();
    // It runs only in virtual time.
    shipped.remove("etcd-api.toml");
    for system in OTHER_SERVERS {
        assert!(shipped.remove(&format!("{system}.toml")), "{system}");
    }
    assert_eq!(shipped, KNOWN.iter().map(|row| format!("{}.toml", row.0)).collect());
}

#[test]
#[ignore = "needs real time, redis-server, and minutes"]
fn soak_redis_has_the_same_verdicts_in_both_kinds_of_time() {
    assert_equal_verdicts("redis");
}

#[test]
#[ignore = "needs real time and PostgreSQL"]
fn soak_postgres_has_the_same_verdicts_in_both_kinds_of_time() {
    assert_equal_verdicts("postgres");
}

#[test]
#[ignore = "needs real time and etcd"]
fn soak_etcd_has_the_same_verdicts_in_both_kinds_of_time() {
    assert_equal_verdicts("etcd");
}

#[test]
#[ignore = "needs real time and nats-server"]
fn soak_nats_has_the_same_verdicts_in_both_kinds_of_time() {
    assert_equal_verdicts("nats");
}
