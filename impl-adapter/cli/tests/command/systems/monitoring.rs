//! The Prometheus metrics of running systems: expectations about them, and alert rules on an export.

use super::{replay, schism, text};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Writes the target file `my.toml` for a mock, whose metric `stalled` is 1 for a while after a pause.
fn write_mock(folder: &Path, mode: &str, url: &str) {
    let target = format!(
        "nodes = 1\npromise = 'linearizable'\nclient = 'http /{{key}}'\nmetrics = '{url}'
         start = 'python3 -S {{here}}/mock.py http {mode} {{dir}} {{port}}'"
    );
    fs::write(folder.join("my.toml"), target).expect("there is room");
    fs::write(folder.join("mock.py"), include_str!("mock_store.py")).expect("there is room");
}

#[test]
#[ignore = "needs real time and python3"]
fn soak_monitoring_must_notice_a_fault_and_clear_afterwards() {
    let schedule = r#"nodes 1  quiet  linger 10ms  survives pauses
        @0ms  c0 -> n1 put k1 1
        @0ms  expect load above 0
        @0ms  expect load below 1
        @0ms  expect queue is 5
        @0ms  expect queue{kind="b"} is 3
        @0ms  expect schism_memory_bytes above 1000000
        @500ms  pause n1
        @+1200ms  resume n1
        @+0ms  expect stalled is 1 within 1s
        @+1s  expect stalled is 0 within 1s"#;
    let folder = tempfile::tempdir().expect("there is room");
    for (mode, code, expected) in [
        ("alert", 0, "7 of 7 expectations"),
        ("blind", 1, "✗ stalled is 1 within"),
        ("latches", 1, "✗ stalled is 0 within"),
    ] {
        write_mock(folder.path(), mode, "http://{host}:{port}/metrics");
        let report = replay(folder.path(), "my.toml", schedule, code);
        assert!(report.contains(expected), "{mode}: {report}");
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn wrong_metrics_never_pass() {
    let folder = tempfile::tempdir().expect("there is room");
    for (url, condition, code, expected) in [
        ("/metrics", "staled is 0", 3, "did you mean `stalled`?"),
        ("/metrics", "load is 0", 3, "load of n1 was 0.25"),
        ("/metrics", "ratio below 1", 3, "ratio of n1 was NaN"),
        ("/metrics", "lag below 5", 1, "lag is +Inf"),
        ("/k1000000", "load is 0", 2, "line 1 is not in the format"),
        ("https://{host}:{port}/metrics", "load is 0", 2, "expected a URL of the node"),
    ] {
        write_mock(folder.path(), "alert", url);
        let schedule =
            format!("nodes 1 linger 10ms; @0s c0 -> n1 put k1 1; @0s expect {condition}");
        let report = replay(folder.path(), "my.toml", &schedule, code);
        assert!(report.contains(expected), "{url}: {report}");
    }
}

#[test]
#[ignore = "needs real time, etcd and promtool"]
fn soak_an_alert_fires_while_a_member_of_etcd_has_no_leader() {
    const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/howto/alerts");
    let folder = tempfile::tempdir().expect("there is room");
    let schedule = format!("{FILES}/leader-lost.schedule");
    let check = ["check", &schedule, "--on", "etcd", "--openmetrics", "run.om"];
    let output = schism(&check, folder.path()).output().expect("it runs");
    assert!(output.status.success(), "{}", text(&output));
    for (script, code) in [
        ("promtool tsdb create-blocks-from openmetrics run.om data", 0),
        // Some of etcd's own names break the conventions.
        ("grep schism_ run.om | promtool check metrics", 0),
        ("cp \"$0\"/* . && awk -f series.awk run.om | cat expected.yml - > test.yml", 0),
        ("promtool test rules test.yml", 0),
        // The member still answers scrapes, so this rule misses the fault.
        ("sed -i s/etcd_server_has_leader/up/ rules.yml && promtool test rules test.yml", 1),
    ] {
        let output = Command::new("sh").args(["-c", script, FILES]).current_dir(&folder).output();
        let output = output.expect("there is a shell");
        assert_eq!(output.status.code(), Some(code), "{script}: {}", text(&output));
    }
}
