//! Answers of the wrong type, a server's own errors, and mixed workloads.

use super::whole_systems::Target;
use schism_live::processes::System;

const UNCHECKED: &str = "untested a write that is applied twice";

fn store(keys: &str) -> Target {
    let target = Target::new(&format!("extends = 'base.toml'\n{keys}"), &[]);
    let base =
        "nodes = 1\nstart = '/usr/bin/python3 -S {here}/store.py {port} {id}'\nclient = 'redis'
                promise = 'linearizable'\nsurvives = ''\nlargest-value = 0\ntime = 'virtual'";
    target.write("base.toml", base);
    target.write("store.py", include_str!("resp_store.py"));
    target
}

/// Sends the operations, which have commas between them, to the first node.
#[track_caller]
fn send(target: &Target, operations: &str, code: i32, expected: &str) -> String {
    let steps = operations.replace(',', "; @+10ms c0 -> n1");
    target.write("steps", &format!("nodes 1 quiet; @0ms c0 -> n1 {steps}"));
    target.expect("replay steps --target my.toml", code, expected)
}

#[test]
#[ignore = "needs python3"]
fn one_answer_of_the_wrong_type_prevents_a_pass() {
    let puts = (1..=20).map(|value| format!("put k1 {value}, ")).collect::<String>() + "get k1";
    for (keys, operations, expected) in [
        ("env.REPLY = 'SET k1 +7'", &*puts, "the string `7` instead of OK"),
        ("env.REPLY = 'GET k1 :20'", &puts, "the integer 20 instead of a string"),
        (
            "env.REPLY = 'RPUSH k1 *0'\nworkload = 'list-append'",
            "txn append k1 1",
            "an array instead of an integer",
        ),
        (
            "env.REPLY = 'SET k1000000001 :1'\nwriters = 1",
            "get k1, get k1, get k1",
            "`put k1000000001 1` could not be read",
        ),
    ] {
        send(&store(keys), operations, 3, expected);
    }
}

#[test]
fn a_client_command_that_mixes_up_answers_or_dies_is_named() {
    let keys = "nodes = 1\nstart = 'sleep 9999'\nready = 'true'\nclient = '{here}/client'\npromise = 'recovers'";
    for (action, code, expected) in [
        ("result=7", 3, "one `put` with `null` and another with `7`"),
        ("result=true", 0, "untested wrong answers"),
        (
            "kill -ABRT $$",
            0,
            "caution 1 time, the client ended without an answer (signal: 6 (SIGABRT)",
        ),
    ] {
        let client = format!(
            r#"while read -r line; do result=null; case $line in *:77[!0-9]*) {action};; esac; echo "{{\"ok\":$result}}"; done"#
        );
        send(&Target::new(keys, &[("client", &client)]), "put k1 77, get k1", code, expected);
    }
}

#[test]
#[ignore = "needs python3"]
fn a_write_must_not_take_effect_after_a_declared_refusal() {
    for (keys, code, expected) in [
        ("", 0, "errors the most frequent, 1 of 1: NOQUORUM try later"),
        ("client-refusals = ['^NOQUORUM']", 1, "refused write"),
        ("client-refusals = ['^NOQUORUM']\nenv.SKIP = 1", 0, "passed"),
    ] {
        let target = store(&format!("env.REPLY = 'SET k1 -NOQUORUM try later'\n{keys}"));
        send(&target, "put k1 1, get k1", code, expected);
    }
}

#[test]
#[ignore = "needs python3"]
fn a_declared_redirect_is_followed_only_to_a_node() {
    let keys = "env.SKIP = 1\nclient-redirects = '^LEADER (?<to>.+)'\nenv.REPLY = 'SET k1 -LEADER";
    // The nodes share no data, so the first one misses a write at the second.
    let steps = "nodes 2 quiet settle 1s; @0ms c0 -> n1 put k1 1; @+10ms c0 -> n1 get k1";
    store(&format!("{keys} 2'")).replay(steps, 1, "put k1 1 was acknowledged at n2");
    send(&store(&format!("{keys} nobody'")), "put k1 1", 0, "1 of 1: LEADER nobody");
}

#[test]
#[ignore = "needs python3"]
fn a_linearizable_store_may_skip_a_delete_only_without_a_value() {
    let keys = "workload = 'put-get-delete'\nenv = { SKIP = 1, REPLY = 'DEL k1 :0' }";
    send(&store(keys), "delete k1, put k1 1", 0, "passed");
    send(&store(keys), "put k1 1, delete k1", 1, "delete k1");
    send(&store(&format!("{keys}\npromise = 'keeps-writes'")), "put k1 1, delete k1", 0, "passed");
}

#[test]
#[ignore = "needs python3"]
fn only_a_mixed_workload_shows_a_write_that_is_applied_twice() {
    send(&store("env.TWICE = 1"), "put k1 1", 0, UNCHECKED);
    let expected = "an addition may have been applied twice";
    store("env.TWICE = 1\nmixed = true").check("--cases 4", 1, expected);
    let report = send(&store("mixed = true"), "incr k5000, incr k5000, put k1 1", 0, "passed");
    assert!(!report.contains(UNCHECKED), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn plain_commands_are_mixed_into_transactions_except_in_old_schedules() {
    let target = store("env.TWICE = 1\nmixed = true\nworkload = 'list-append'");
    let report = send(&target, "txn append k1 1", 1, "RPUSH k");
    assert!(!report.contains("MULTI"), "{report}");
    target.replay("nodes 1 quiet; @0ms c0 -> n1 txn append k1 1", 1, "MULTI");
}

#[test]
#[ignore = "needs python3"]
fn a_plain_command_meets_the_state_that_a_failed_transaction_has_left() {
    let keys = "mixed = true\nworkload = 'list-append'\nenv.REPLY = 'RPUSH k1 -ERR failed'";
    let operations = "txn append k1 1 append k2 2, txn append k3 3, txn r k3, txn r k3, txn r k3";
    send(&store(&format!("{keys}\nenv.LEFTOVER = 1")), operations, 1, "FAILED");
    send(&store(keys), operations, 0, "passed");
}

#[test]
fn a_file_inherits_mixed_only_if_that_cannot_break_it() {
    for (keys, is_mixed) in [
        ("version = 6", true),
        ("", false),
        ("version = 5", false),
        ("version = 6\nclient = 'http /{key}'", false),
        ("version = 6\nworkload = 'set'", false),
        ("version = 6\njudge = 'true'", false),
    ] {
        let shown =
            Target::new(&format!("extends = 'redis'\n{keys}"), &[]).expect("show my.toml", 0, "");
        assert_eq!(shown.contains("mixed = true"), is_mixed, "{keys}");
    }
}

#[test]
fn a_mistake_in_the_keys_of_clients_is_named() {
    for (keys, expected) in [
        ("client = 'nats'\nmixed = true", "`mixed`: counters need the client"),
        ("client = 'redis'\nworkload = 'set'\nmixed = true", "`mixed`: only put-get"),
        ("client = 'redis'\nclient-refusals = '('", "`client-refusals`: regex parse error"),
        ("client = 'redis'\nclient-refusals = ['A|']", "`client-refusals`: a pattern must match"),
        ("client = 'redis'\nclient-redirects = 'A'", "`client-redirects`: `A` needs the group"),
    ] {
        let file = format!("nodes = 1\nstart = 'server'\npromise = 'linearizable'\n{keys}");
        let error = System::parse(&file, &[]).expect_err(keys).to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}
