//! Moves, resets of one link and deletes, each on a store with a bug that needs it, and on the correct one.

use super::{command, text};
use std::fs;

const STORE: &str = "
nodes = 3
network = 'namespaces'
time = 'virtual'
member = 'n{id}:{port}'
client = 'http /{key}'
promise = 'keeps-writes'
survives = 'link-resets'
settle = '3s'
largest-value = 0
";
const DELETES: &str = "workload = 'put-get-delete'";

/// Runs the command on `my.toml`, which has these keys beside those of the store in this mode.
#[track_caller]
fn assert_report(
    arguments: &[&str],
    [mode, keys, steps]: [&str; 3],
    code: i32,
    expected: &str,
) -> String {
    let folder = tempfile::tempdir().expect("there is room");
    let start =
        format!("start = 'python3 -S {{here}}/store.py {mode} {{id}} {{port}} {{members}}'");
    let base = if keys.starts_with("extends") { "" } else { "extends = 'store.toml'" };
    for (name, content) in [
        ("store.py", include_str!("mirror_store.py")),
        ("store.toml", &format!("{start}{STORE}")),
        ("my.toml", &format!("{base}\n{keys}")),
        ("steps", &format!("nodes 3 quiet {steps}")),
    ] {
        fs::write(folder.path().join(name), content).expect("there is room");
    }
    let mut command = command(arguments, folder.path());
    if arguments[0] == "replay" {
        // This ends the runs that only explain a failure.
        command.env("PROPTEST_MAX_SHRINK_TIME", "1");
    }
    let output = command.output().expect("it runs");
    let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    assert!(output.status.code() == Some(code) && report.contains(expected), "{mode}: {report}");
    report
}

const REPLAY: &[&str] = &["replay", "steps", "--log", "--target", "my.toml"];
const SEARCH: &[&str] =
    &["check", "my.toml", "--cases", "30", "--seed", "1", "--jobs", "1", "--no-save"];

/// A put that all nodes get, a fault, and one more write.
fn steps(claim: &str, fault: &str, write: &str) -> String {
    format!("survives {claim}; @1s c0 -> n1 put k1 1; @+50ms {fault}; @+10ms c0 -> n1 {write}")
}

#[test]
#[ignore = "needs python3"]
fn a_follower_must_look_up_a_node_that_has_moved() {
    let steps = steps("moves", "disturb n1 new-address", "put k1 2");
    assert_report(REPLAY, ["caches", "", &steps], 1, "moves to a new address");
    assert_report(REPLAY, ["correct", "survives = 'moves'", &steps], 0, "n2 lost its stream");
    assert_report(REPLAY, ["correct", "member = '{host}:{port}'", &steps], 2, "use host names");
    assert_report(REPLAY, ["correct", "network = 'proxy'", &steps], 2, "share one address");
}

#[test]
#[ignore = "needs python3"]
fn the_reset_of_a_link_spares_the_others_and_needs_its_own_word() {
    let reset = |claim| steps(claim, "reset n1 -- n2", "put k1 2");
    let expected = "the connections between n1 and n2 are reset";
    let report = assert_report(REPLAY, ["resumes", "", &reset("link-resets")], 1, expected);
    assert!(report.contains("n1 and n3 returned 2, and n2 returned 1"), "{report}");
    assert_report(REPLAY, ["correct", "", &reset("link-resets")], 0, "passed");
    assert_report(REPLAY, ["resumes", "", &reset("connections")], 3, "does not name link-resets");
}

#[test]
#[ignore = "needs python3"]
fn a_deleted_value_must_not_come_back() {
    let steps = steps("link-resets", "reset n1 -- n2", "delete k1");
    assert_report(
        REPLAY,
        ["merges", DELETES, &steps],
        1,
        "n2 returned 1. So a deleted value has stayed or come back.",
    );
    let twice = format!("{steps}; @+0ms c0 -> n1 delete k1");
    assert_report(REPLAY, ["correct", DELETES, &twice], 0, "delete k1: refused");
    assert_report(REPLAY, ["deaf", DELETES, &steps], 2, "no delete succeeded");
    assert_report(REPLAY, ["merges", "", &steps], 2, "expected `put k1 81` or `get k1`");
}

#[test]
#[ignore = "needs python3"]
fn a_store_that_refuses_to_delete_a_missing_key_still_recovers() {
    let steps = "; @0ms c0 -> n1 delete k1; @+10ms c0 -> n1 put k2 1";
    assert_report(REPLAY, ["correct", DELETES, steps], 0, "delete k1: refused");
}

#[test]
#[ignore = "needs python3"]
fn the_deletes_of_writers_are_read_back() {
    let keys = format!("{DELETES}\nwriters = 1");
    let steps = "linger 0ms survives link-resets; @0ms c0 -> n1 get k1; @+600ms reset n1 -- n2; @+50ms c0 -> n1 get k1";
    assert_report(REPLAY, ["merges", &keys, steps], 1, "a deleted value is back");
    assert_report(REPLAY, ["correct", &keys, steps], 0, "writes acknowledged");
}

#[test]
#[ignore = "needs python3, and searches"]
fn soak_a_search_finds_and_shrinks_each_bug() {
    assert_report(SEARCH, ["caches", "survives = 'moves'", ""], 1, "new-address");
    assert_report(SEARCH, ["resumes", "", ""], 1, "reset n");
    assert_report(SEARCH, ["merges", DELETES, ""], 1, "delete k");
    assert_report(SEARCH, ["merges", "", ""], 0, "");
    let keys = format!("{DELETES}\nsurvives = 'moves link-resets'");
    assert_report(SEARCH, ["correct", &keys, ""], 0, "");
}

#[test]
#[ignore = "needs redis-server, etcd, nats-server and PostgreSQL"]
fn soak_each_built_in_client_deletes() {
    let steps =
        "; @0ms c0 -> leader put k1 1; @+0ms c0 -> leader delete k1; @+0ms c0 -> leader get k1
        @+0ms c0 -> leader put k2 2; @+0ms c0 -> leader delete k3";
    for system in ["redis-wait", "etcd", "nats", "postgres-sync"] {
        let keys = format!("extends = '{system}'\n{DELETES}");
        assert_report(REPLAY, [system, &keys, steps], 0, "acknowledges delete k1");
    }
}
