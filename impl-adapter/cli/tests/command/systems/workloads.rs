//! Transactions, locks and the other workloads on running systems, and the known anomalies of these.

use super::{command, replay, schism, text};
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;

const WORKLOADS: [&str; 7] =
    ["list-append", "rw-register", "cas", "set", "counter", "bank", "lock"];

/// A folder with the target file `my.toml`, which servers of other users can enter.
fn folder_with(target: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("there is room");
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).expect("we own it");
    for (name, content) in [("my.toml", target), ("client.py", include_str!("workload_client.py"))]
    {
        fs::write(folder.path().join(name), content).expect("there is room");
    }
    folder
}

fn assert_all_workloads(target: &str, cases: &str, code: i32) {
    for workload in WORKLOADS {
        let folder = folder_with(&format!(
            "{target}\nworkload = '{workload}'\npromise = 'linearizable'\nsurvives = 'nothing'\nclient-timeout = '5s'"
        ));
        let arguments = ["check", "my.toml", "--cases", cases, "--seed", "1", "--no-save"];
        let output =
            schism(&arguments, folder.path()).env("PROPTEST_MAX_SHRINK_ITERS", "0").output();
        let output = output.expect("it runs");
        assert_eq!(output.status.code(), Some(code), "{target}, {workload}: {}", text(&output));
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn one_redis_passes_every_workload() {
    assert_all_workloads("extends = 'redis'\nnodes = 1", "1", 0);
}

#[test]
#[ignore = "needs real time, etcd and PostgreSQL"]
fn soak_etcd_and_postgres_pass_every_workload() {
    assert_all_workloads("extends = 'etcd-lock'\nclient = 'etcd'", "2", 0);
    assert_all_workloads("extends = 'postgres-serializable'", "2", 0);
}

#[test]
#[ignore = "needs real time, python3 and redis-server"]
fn soak_client_commands_pass_every_workload_only_if_they_share_their_data() {
    let target =
        |file| format!("extends = 'redis-aof'\nclient = 'python3 -S client.py {{dir}}/{file}'");
    assert_all_workloads(&target("shared"), "2", 0);
    assert_all_workloads(&target("PID"), "10", 1);
}

#[test]
#[ignore = "needs real time, python3 and redis-server"]
fn requests_do_not_pile_up_while_a_client_starts() {
    // If all four overlapped, the release could explain the last one.
    let steps = "nodes 1 quiet
        @0ms c0 -> n1 acquire 1; @+1ms c0 -> n1 release 1; @+100ms c0 -> n1 acquire 1; @200ms c1 -> n1 acquire 2";
    for (file, code) in [("shared", 0), ("PID", 1)] {
        let folder = folder_with(&format!(
            "extends = 'redis-aof'\nworkload = 'lock'\npromise = 'linearizable'\nclient-timeout = '5s'
             client = 'sh -c \"sleep 0.4; exec python3 -S client.py {{dir}}/{file}\"'"
        ));
        replay(folder.path(), "my.toml", steps, code);
    }
}

#[test]
#[ignore = "needs real time, python3 and redis-server"]
fn a_queue_passes_only_if_it_keeps_its_elements() {
    let steps = "nodes 1 quiet survives crashes
        @0ms c0 -> n1 enqueue k1 1; @+0ms c0 -> n1 enqueue k1 2; @+0ms c0 -> n1 dequeue k1; @+0ms crash n1";
    for (keys, code, expected) in [
        ("extends = 'redis-aof'", 0, "passed"),
        ("extends = 'redis-aof'\nclient = 'python3 -S client.py {dir}/data'", 0, "passed"),
        ("extends = 'redis'\nnodes = 1", 1, "lost element"),
    ] {
        let target = "workload = 'queue'\npromise = 'invariants'\nclient-timeout = '5s'";
        let report =
            replay(folder_with(&format!("{keys}\n{target}")).path(), "my.toml", steps, code);
        assert!(report.contains(expected), "{report}");
    }
}

/// Replays the steps once, and returns the exit code and the words of the log.
fn replay_once(target: &str, steps: &str, time: &str) -> (Option<i32>, String) {
    let folder = folder_with(target);
    fs::write(folder.path().join("steps"), format!("# time {time}\n{steps}"))
        .expect("there is room");
    let arguments = ["replay", "steps", "--log", "--target", "my.toml", "--runs", "1"];
    let output = command(&arguments, folder.path()).output().expect("it runs");
    (output.status.code(), text(&output).split_whitespace().collect::<Vec<&str>>().join(" "))
}

fn assert_loads(time: &str) {
    for (workload, expected) in [
        ("put-get", "get put"),
        ("put-get-delete", "get put"),
        ("list-append", "append r"),
        ("rw-register", "r w"),
        ("cas", "cas get put"),
        ("set", "insert members"),
        ("counter", "add count"),
        ("bank", "balances transfer"),
        ("lock", "acquire release"),
        ("queue", "dequeue enqueue"),
        ("stream", "ack poll send"),
    ] {
        let promise = if workload == "stream" { "promise = 'exactly-once'" } else { "" };
        let target = format!(
            "extends = 'redis'\nnodes = 1\nworkload = '{workload}'\nclient-timeout = '10s'\n{promise}"
        );
        let steps = "nodes 1 quiet; @0ms load c0 -> n1 every 10ms for 200ms";
        let (code, log) = replay_once(&target, steps, time);
        let answers = log.split("answers c0 ").skip(1);
        let names: BTreeSet<&str> =
            answers.filter_map(|op| op.split([' ', ':']).find(|word| *word != "txn")).collect();
        assert_eq!((code, names), (Some(0), expected.split(' ').collect()), "{workload}: {log}");
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn a_load_sends_the_operations_of_its_workload_to_real_processes() {
    assert_loads("real");
}

#[test]
#[cfg(simulated_kernel)]
#[ignore = "needs redis-server"]
fn a_load_sends_the_operations_of_its_workload_in_the_simulator() {
    assert_loads("virtual");
}

#[test]
#[cfg(simulated_kernel)]
#[ignore = "needs redis-server"]
fn soak_the_redis_client_follows_its_keys_while_their_slot_migrates() {
    const BOTH: &str = "txn append k1 1 append k2 2";
    for (workload, steps, code, expected) in [
        (
            "put-get",
            &["put k1 7", "act move", "put k1 8"][..],
            0,
            "n2 answers c0 put k1 8: nothing",
        ),
        ("put-get", &["put k1 7", "act move", "act drop"], 1, "lost acknowledged write"),
        ("list-append", &[BOTH, "act move", "txn append k1 3 r k2"], 0, "append k1 3 r k2: [2]"),
        // The key k3 is missing, so Redis answers `TRYAGAIN` until the migration ends.
        (
            "list-append",
            &[BOTH, "act move", "txn append k1 3 r k3", "act finish"],
            0,
            "r k3: refused",
        ),
        ("list-append", &[BOTH, "act move", "txn append k1 3 r k3"], 3, "a migration was not over"),
        ("bank", &["act move"], 3, "a migration was not over"),
    ] {
        let target = format!("workload = '{workload}'\n{}", include_str!("migration.toml"));
        let steps = steps.iter().map(|step| match step.strip_prefix("act ") {
            Some(action) => format!("; @+500ms act n1 {action}"),
            None => format!("; @+500ms c0 -> n1 {step}"),
        });
        let steps = format!("nodes 4 quiet survives actions{}", String::from_iter(steps));
        let (found, log) = replay_once(&target, &steps, "virtual");
        assert!(found == Some(code) && log.contains(expected), "{steps}: {found:?}: {log}");
    }
}

/// The steps break the promise of the first system, and keep that of the second.
fn assert_anomaly(steps: &str, [broken, safe]: [&str; 2], headline: &str) {
    let folder = folder_with("extends = 'etcd-lock'\nclient = 'etcd'");
    let report = replay(folder.path(), broken, steps, 1);
    assert!(report.contains(headline), "{report}");
    replay(folder.path(), safe, steps, 0);
}

#[test]
#[ignore = "needs real time and PostgreSQL"]
fn soak_postgres_has_the_anomalies_that_its_levels_allow() {
    let steps = |first: &str, second: &str| {
        format!(
            "nodes 1  quiet\n@+0ms c0 -> n1 txn append k3 1\n@+0ms c1 -> n1 txn append k3 2
             @+0ms c0 -> n1 txn {first}\n@+15ms c1 -> n1 txn {second}\n@+500ms c0 -> n1 txn r k3"
        )
    };
    let read_skew = steps("r k1 r k3 r k2", "append k1 3 append k2 4");
    assert_anomaly(&read_skew, ["postgres-read-skew", "postgres-repeatable-read"], "read skew");
    let write_skew = steps("r k1 append k2 3", "r k2 append k1 4");
    assert_anomaly(&write_skew, ["postgres-write-skew", "postgres-serializable"], "write skew");
}

#[test]
#[ignore = "needs real time and etcd"]
fn soak_a_lock_has_two_holders_after_its_lease_ran_out() {
    let steps = "nodes 3  quiet  survives partitions
        @+0ms c0 -> n1 acquire 1\n@+0ms isolate n1\n@+4s c1 -> n2 acquire 2\n@+0ms heal";
    assert_anomaly(steps, ["etcd-lock", "my.toml"], "acquire 2");
}

#[test]
#[ignore = "needs real time, redis-server, and waits for a failover"]
fn soak_redis_cluster_loses_a_write_unless_it_waits_for_the_replica() {
    let steps = "nodes 6  quiet  survives partitions
        @+1s c0 -> leader put k1 1\n@+0ms isolate leader\n@+0ms c0 -> leader put k1 2\n@+8s heal";
    assert_anomaly(steps, ["redis-cluster", "redis-cluster-wait"], "lost acknowledged write");
}

#[test]
#[ignore = "needs real time and nats-server"]
fn soak_direct_reads_of_nats_are_stale() {
    let steps = "nodes 3  quiet  survives partitions
        @+3s c0 -> n2 put k1 1\n@+100ms isolate n1\n@+12s c0 -> n2 put k1 2\n"
        .to_owned();
    let steps = steps + &"@+0ms c0 -> n1 get k1\n".repeat(8);
    assert_anomaly(&steps, ["nats-direct", "nats"], "stale read");
}
