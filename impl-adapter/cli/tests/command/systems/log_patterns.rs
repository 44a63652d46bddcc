//! The `[facts]` patterns of the shipped systems, with the programs of Debian 12.

use super::{command, text};
use serde_json::Value;
use std::fs;

const FORGETFUL_ETCD: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/command/systems/forgetful_etcd/target.toml");
/// A voter crashes before it gets the first entry of the new leader.
const CRASH_AFTER_VOTE: &str =
    "nodes 3 quiet survives crashes; @0ms crash leader; @elected crash a follower";

/// Runs the command in virtual time, in a folder with the file `steps`. Returns the result and the report.
fn run(arguments: &[&str], steps: &str) -> (Value, String) {
    let folder = tempfile::tempdir().expect("there is room");
    fs::write(folder.path().join("steps"), steps).expect("there is room");
    let mut command = command(arguments, folder.path());
    // This ends the runs that only explain a failure.
    command.args(["--time=virtual", "--json"]).env("PROPTEST_MAX_SHRINK_TIME", "1");
    let output = command.output().expect("it runs");
    (serde_json::from_slice(&output.stdout).unwrap_or_default(), text(&output))
}

/// The names in one topic of the account that were completed at least once, or else those that never were.
fn account<'a>(result: &'a Value, topic: &str, is_completed: bool) -> Vec<&'a str> {
    let entries = result["account"].as_array().expect("the result has an account").iter();
    let wanted =
        entries.filter(|it| it["topic"] == topic && (it["completed"] != 0) == is_completed);
    wanted.filter_map(|it| it["name"].as_str()).collect()
}

/// Lets a system replace its leader twice, each time within these seconds. The roles must show that, and each
/// pattern must match.
#[track_caller]
fn assert_elections(system: &str, seconds: u32, after_heal: &str) {
    let steps = format!(
        "nodes 3 quiet survives crashes partitions
        @0ms c0 -> leader put k1 1; @+100ms isolate leader; @+0ms expect a new leader within {seconds}s
        @+{seconds}s heal; @+0ms expect {after_heal} within {seconds}s
        @+{seconds}s crash leader; @+0ms expect a new leader within {seconds}s"
    );
    let (result, report) = run(&["replay", "steps", "--target", system], &steps);
    assert!(report.contains("passed, 3 of 3 expectations came true"), "{report}");
    assert!(!account(&result, "pattern", true).is_empty(), "{result}");
    assert_eq!(account(&result, "pattern", false), [""; 0]);
}

#[test]
#[ignore = "needs etcd"]
fn soak_the_model_catches_an_etcd_that_forgets_its_vote() {
    let (result, report) = run(&["replay", "steps", "--target", FORGETFUL_ETCD], CRASH_AFTER_VOTE);
    assert_eq!(result["property"], "reference", "{report}");
    assert_eq!(result["clause"], "a term never goes back", "{report}");
}

#[test]
#[ignore = "needs etcd"]
fn soak_etcd_keeps_its_vote_and_passes_the_clauses_about_elections() {
    let (result, report) = run(&["replay", "steps", "--target", "etcd"], CRASH_AFTER_VOTE);
    assert_eq!(result["verdict"], "pass", "{report}");
    assert!(report.contains("2 of its 2 steps took effect"), "{report}");
    let (result, report) = run(&["check", "etcd", "--seed=1", "--cases=3", "--no-save"], "");
    assert_eq!(result["verdict"], "pass", "{report}");
    let checked = ["a term never goes back", "a vote never changes", "one leader in a term"];
    assert_eq!(account(&result, "clause", true), checked);
}

#[test]
#[ignore = "needs etcd, nats-server, ovsdb-server, ZooKeeper and python3-kazoo"]
fn soak_the_logs_of_servers_show_their_leaders() {
    assert_elections("etcd", 2, "all follow one leader");
    assert_elections("nats", 30, "all follow one leader");
    assert_elections("ovsdb", 8, "all follow one leader");
    // The log of a follower does not name its leader.
    assert_elections("zookeeper", 10, "a leader");
}
