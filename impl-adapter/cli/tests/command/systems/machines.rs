//! Faults of machines on a real Redis: power loss, failing disks, wrong clocks and exhausted resources.

#[cfg(simulated_kernel)]
mod disk_rules;

use super::{require_redis, schism, text};
use std::fs;
use std::path::Path;

const REDIS: &str = "nodes = 1\npromise = 'linearizable'\nready = 'redis-cli -p {port} ping'\n\
    start = \"redis-server --port {port} --bind 127.0.0.1 --dir {dir} --save '' \
    --appendonly yes --appendfsync always\"\n";
const TIMING: &str = "nodes 1 quiet client-timeout 1s linger 20ms settle 20s survives";

/// Keeps each value for a minute. Large values come with 8 MB more.
const CLIENT: &str = r#"
while read -r request; do
  key=$(expr "$request" : '.*"key":"\([^"]*\)"')
  value=$(expr "$request" : '.*"value":\([0-9]*\)')
  case $request in
    *'"op":"put"'*)
      [ "$2 $key" != "large k1" ] || redis-cli -p "$1" setrange other 8000000 x >/dev/null
      done=$(redis-cli -p "$1" set "$key" "$value" ex 60)
      [ "$done" = OK ] && echo "{\"ok\":$value}" || echo '{"unknown":true}' ;;
    *) value=$(redis-cli -p "$1" get "$key") && echo "{\"ok\":${value:-null}}" ;;
  esac
done
"#;

/// Replays steps on a target until the exit code is the expected one, and returns the report.
fn replay(target: &str, claim: &str, steps: &[&str], code: i32, folder: &Path) -> String {
    let schedule = format!("{TIMING} {claim}\n{}\n", steps.join("\n"));
    super::replay(folder, target, &schedule, code)
}

/// A folder with a target whose clients are commands.
fn folder_with_target(size: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("there is room");
    fs::write(folder.path().join("client.sh"), CLIENT).expect("there is room");
    let script = folder.path().join("client.sh");
    let client = format!("client = 'sh {} {{port}} {size}'\n", script.display());
    fs::write(folder.path().join("my.toml"), REDIS.to_owned() + &client).expect("there is room");
    folder
}

#[test]
#[ignore = "needs real time and python3"]
fn a_store_is_judged_by_its_system_calls() {
    let folder = tempfile::tempdir().expect("there is room");
    let store = folder.path().join("store.py");
    fs::write(&store, include_str!("store.py")).expect("there is room");
    let steps = ["@0ms c0 -> n1 put k1 1", "@+0ms power-loss n1"];
    for (mode, code, expected) in [
        ("durable", 0, "n1  ✗ lost power"),
        ("dsync-elsewhere", 1, "n1 `k1`: `write` of bytes 0..1 was never synced"),
        ("io-uring", 3, "io_uring_setup"),
        ("idle-ring", 1, "lost acknowledged write"),
    ] {
        let target = format!(
            "nodes = 1\nclient = 'http /{{key}}'\npromise = 'linearizable'\n\
             start = 'python3 {} {{port}} {mode}'\n",
            store.display()
        );
        fs::write(folder.path().join("my.toml"), target).expect("there is room");
        let report = replay("my.toml", "power-loss", &steps, code, folder.path());
        assert!(report.contains(expected), "{report}");
    }
}

#[test]
#[ignore = "needs real time, etcd and nats-server"]
fn soak_clusters_in_go_lose_writes_with_their_power_unless_they_sync() {
    let folder = tempfile::tempdir().expect("there is room");
    let steps = [
        "@0ms c0 -> leader put k1 1",
        "@+0ms power-loss n1",
        "@+0ms power-loss n2",
        "@+0ms power-loss n3",
    ];
    let schedule = format!("nodes 3 quiet settle 40s survives power-loss\n{}", steps.join("\n"));
    let etcd = include_str!("../../../systems/etcd.toml");
    let lazy_etcd = etcd.replace("--log-level", "--unsafe-no-fsync --log-level");
    for (target, code) in [(etcd, 0), (&lazy_etcd, 1), ("extends = 'nats'", 1)] {
        let target = format!("sync-setup = true\n{target}");
        fs::write(folder.path().join("my.toml"), target).expect("there is room");
        let report = super::replay(folder.path(), "my.toml", &schedule, code);
        for text in ["lost acknowledged write: put k1 1", "  unsynced  n"] {
            assert_eq!(report.contains(text), code == 1, "{report}");
        }
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn a_single_redis_loses_its_data_to_damage() {
    require_redis();
    let folder = tempfile::tempdir().expect("there is room");
    for fault in ["@+0ms wipe n1", "@+0ms revert n1"] {
        let steps = ["@0ms c0 -> n1 put k1 1", fault];
        let report = replay("redis-aof", "damage damaged:1", &steps, 1, folder.path());
        assert!(report.contains("lost acknowledged write: put k1 1"), "{report}");
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn a_report_names_the_file_and_the_offset_of_damage() {
    require_redis();
    let folder = tempfile::tempdir().expect("there is room");
    let steps = ["@0ms c0 -> n1 put k1 1", "@+0ms disk n1 loses file 1 in *.incr.aof"];
    let report = replay("redis-aof", "damage:loses:*.incr.aof damaged:1", &steps, 1, folder.path());
    assert!(report.contains(".incr.aof`: bytes 0.."), "{report}");
}

#[test]
#[ignore = "needs real time and redis-server"]
fn a_power_loss_takes_the_writes_that_redis_did_not_sync() {
    require_redis();
    let folder = tempfile::tempdir().expect("there is room");
    let steps = ["@0ms c0 -> n1 put k1 1", "@+0ms power-loss n1"];
    replay("redis-aof", "power-loss", &steps, 0, folder.path());
    let report = replay("redis-aof-everysec", "power-loss", &steps, 1, folder.path());
    assert!(report.contains("lost acknowledged write: put k1 1"), "{report}");
    // Everything had reached the disk.
    let steps = ["@0ms c0 -> n1 put k1 1", "@+0ms power-loss n1 keeping 100%"];
    replay("redis-aof-everysec", "power-loss", &steps, 0, folder.path());
    for (page, code) in [(1, 0), (2, 1)] {
        let loss = format!("@+0ms power-loss n1 keeping page {page} of every 2");
        replay("redis-aof-everysec", "power-loss", &[steps[0], &loss], code, folder.path());
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn soak_the_disk_of_redis_lies_and_fails() {
    require_redis();
    let folder = tempfile::tempdir().expect("there is room");
    let steps = ["@0ms disk n1 lies for 1s", "@+0ms c0 -> n1 put k1 1", "@+0ms power-loss n1"];
    let report = replay("redis-aof", "power-loss disk-lies damaged:1", &steps, 1, folder.path());
    assert!(report.contains("lost acknowledged write: put k1 1"), "{report}");
    // Redis writes nothing before the end.
    let steps = ["@0ms disk n1 fails its next write", "@+0ms c0 -> n1 get k1"];
    let report = replay("redis-aof", "disk-errors", &steps, 3, folder.path());
    assert!(report.contains("1 of its 2 steps took effect"), "{report}");
    // With this setting, Redis ends if it can't write or sync.
    let claim = "disk-errors disturb:erofs:1..100:lasting disturb:disk-space:1..100:lasting";
    for fault in [
        "disk n1 fails its next write",
        "disk n1 fails its next sync",
        "disk n1 is full for 1s keeping 50%",
        "disturb n1 erofs 100 for 1s",
        "disturb n1 disk-space 100 for 1s",
    ] {
        let fault = format!("@0ms {fault}");
        let steps = [&*fault, "@+0ms c0 -> n1 put k1 1"];
        let report = replay("redis-aof", claim, &steps, 0, folder.path());
        assert!(report.contains("n1  ✗ ended by itself"), "{report}");
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn soak_a_slow_redis_takes_no_writes_for_a_while() {
    require_redis();
    let folder = tempfile::tempdir().expect("there is room");
    let claim = "slowness disturb:cpu:1..99:lasting disturb:open-files:1..99:lasting";
    let faults = [
        ("slow n1 by 10s for 1s", "c0", "600ms"),
        ("disk n1 is slow by 1s for 1s", "c0", "600ms"),
        // The process runs for a moment ten times a second.
        ("disturb n1 cpu 99 for 1s", "c0", "60ms"),
        // Only a new client needs a new file.
        ("disturb n1 open-files 99 for 1s", "c1", "600ms"),
        // Without a fault, the expectation is not met.
        ("resume n1", "c1", "150ms"),
    ];
    for (fault, client, window) in faults {
        let steps = [
            "@0ms c0 -> n1 put k1 1",
            &format!("@200ms {fault}"),
            &format!("@+10ms load {client} -> n1 every 10ms for {window}"),
            &format!("@+0ms expect n1 takes no writes for {window}"),
        ];
        replay("redis-aof", claim, &steps, i32::from(fault == "resume n1"), folder.path());
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn a_value_expires_early_if_the_clock_is_wrong() {
    require_redis();
    let folder = folder_with_target("small");
    for (fault, code) in
        [("hurry n1 30s", 0), ("hurry n1 70s", 1), ("drift n1 -50%", 0), ("freeze n1 for 20ms", 0)]
    {
        let fault = format!("@+0ms {fault}");
        let steps = ["@0ms c0 -> n1 put k1 1", &fault, "@+0ms c0 -> n1 get k1"];
        let report = replay("my.toml", "hurry clocks", &steps, code, folder.path());
        assert_eq!(report.contains("lost acknowledged write: put k1 1"), code == 1, "{report}");
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn soak_redis_ends_if_its_memory_is_exhausted() {
    require_redis();
    let folder = folder_with_target("large");
    for (percent, ends) in [(95, true), (1, false)] {
        let fault = format!("@0ms disturb n1 memory {percent} for 2s");
        let steps = [&*fault, "@+0ms c0 -> n1 put k1 1"];
        let claim = "disturb:memory:1..99:lasting";
        let report = replay("my.toml", claim, &steps, 0, folder.path());
        assert_eq!(report.contains("n1  ✗ ended by itself"), ends, "{percent}: {report}");
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn impossible_faults_are_refused_before_the_first_case() {
    require_redis();
    let folder = folder_with_target("small");
    let target = fs::read_to_string(folder.path().join("my.toml")).expect("it was written");
    let in_memory = target.replace("--appendonly yes", "--appendonly no");
    fs::write(folder.path().join("memory.toml"), in_memory).expect("there is room");
    let cases = [
        ("memory.toml", "power-loss", "the program stores nothing in its folder `{dir}`"),
        ("my.toml", "loss", "the nodes are connected by TCP"),
        ("my.toml", "disturb:tea:1..2", "a process has no disturbance `tea`, only `memory`"),
        ("etcd", "clocks", "`etcd` is written in Go"),
    ];
    for (target, claim, reason) in cases {
        let arguments = ["check", target, "--no-save", "--nemesis", claim];
        let output = schism(&arguments, folder.path()).output().expect("it runs");
        let report = text(&output);
        assert_eq!(output.status.code(), Some(2), "{report}");
        let is_missing = target == "etcd" && report.contains("`etcd` is not installed");
        assert!(report.contains(reason) || is_missing, "{report}");
    }
}
