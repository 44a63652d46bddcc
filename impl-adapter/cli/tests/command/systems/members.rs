//! Terms and members of running systems, in both kinds of time.

use super::{command, text};
use std::fs;

/// Three Redis servers that each keep a list of the members. The operator has to tell all of them.
const CLUSTER: &str = r#"
nodes = 3
client = "redis"
promise = "recovers"
settle = "2s"
member = "{port}"
start = "redis-server --port {port} --appendonly yes --appendfsync always"
setup = "sh -ec 'for port in {each_member}; do redis-cli -p $port sadd members n1 n2 n3; done'"
list-members = "redis-cli -p {port} smembers members"
remove-member = "sh -c 'for port in {each_member}; do redis-cli -p $port srem members n{id}; done; true'"
add-member = "sh -c 'for port in {each_member}; do redis-cli -p $port sadd members n{id}; done; true'"
"#;
const REPLACE: &str = "@0ms c0 -> n1 put k1 1; @+0ms disturb n2 remove-member; @+50ms restart n2";

#[track_caller]
fn assert_verdict(time: &str, keys: &str, steps: &str, code: i32, expected: &str) {
    let folder = tempfile::tempdir().expect("there is room");
    let own = format!("extends = 'base.toml'\n{keys}");
    let steps = format!("# time {time}\nnodes 3 quiet survives crashes remove-member\n{steps}");
    for (name, content) in [("base.toml", CLUSTER), ("my.toml", &own), ("steps", &steps)] {
        fs::write(folder.path().join(name), content).expect("there is room");
    }
    let mut command = command(&["replay", "steps", "--log", "--target", "my.toml"], folder.path());
    if time == "real" {
        command.args(["--runs", "1"]);
    }
    // This ends the runs that only explain a failure.
    let output = command.env("PROPTEST_MAX_SHRINK_TIME", "1").output().expect("it runs");
    let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    assert!(output.status.code() == Some(code) && report.contains(expected), "{time}: {report}");
}

#[test]
#[ignore = "needs real time and redis-server"]
fn all_nodes_must_count_a_member_that_was_added_again() {
    let careless = "add-member = 'redis-cli -u redis://{contact} sadd members n{id}'";
    for time in ["virtual", "real"] {
        assert_verdict(time, "", REPLACE, 0, "remove-member has added the node");
        assert_verdict(time, careless, REPLACE, 1, "counts 2 (n1; n3)");
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn a_change_that_the_operator_cannot_make_gives_no_verdict() {
    let refused = "add-member = 'sh -c \"echo no licence; false\"'";
    assert_verdict("virtual", refused, REPLACE, 3, "failed: no licence");
    let second =
        "@0ms c0 -> n1 put k1 1; @+0ms disturb n2 remove-member; @+0ms disturb n3 remove-member";
    assert_verdict("virtual", "", second, 0, "n2 was removed, and is not ready again");
    assert_verdict(
        "virtual",
        "",
        &REPLACE.replace("member;", "member for 1s;"),
        3,
        "has no length",
    );
}

/// n1 leads in term 7, and n2 in `term` after a restart.
fn leaders(term: u64, query: &str) -> String {
    format!(
        r#"start = """sh -c '[ {{id}} = 1 ] && echo 7 > term; [ -e started ] && echo {term} > term; touch started
                   echo raft_term $(cat term || echo 0) > metrics
                   exec redis-server --port {{port}} --appendonly yes --appendfsync always'"""
           leads = "test -e term"
           {query}"#
    )
}

#[test]
#[ignore = "needs real time, redis-server and python3"]
fn two_nodes_must_not_lead_in_one_term() {
    let steps = "@0ms c0 -> n1 put k1 1; @+0ms crash n2; @+0ms restart n2; @+1s c0 -> n1 get k1";
    let failure = "n1 and n2 were both elected leader of term 7";
    let command = "term = 'cat term'";
    assert_verdict("virtual", &leaders(8, command), steps, 0, "passed");
    assert_verdict("virtual", &leaders(7, command), steps, 1, failure);
    assert_verdict("real", &leaders(7, command), &steps.replace("+1s", "+3s"), 1, failure);
    let metric = "term = 'metric raft_term'\nmetrics = '{host}:{sidecar_port}/metrics'
                  sidecar = 'python3 -S -m http.server {sidecar_port} --bind {host}'";
    assert_verdict("virtual", &leaders(7, metric), steps, 1, failure);
}
