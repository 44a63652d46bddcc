//! Broken and unusual servers, each with its right verdict.

use super::{replay, require_redis, schism, text};
use std::fs;

const PUT_GET: &str = "; @0ms c0 -> n1 put k1 1; @+0ms c0 -> n2 get k1";
const CRASH: &str = "survives crashes; @0ms c0 -> n1 put k1 1; @+200ms crash n2";
const ISOLATE: &str = "survives partitions; @0ms isolate n1; @+0ms c0 -> n1 put k1 1";
const KEEPS: &str = "promise = 'keeps-writes'";

/// Replays steps on two nodes of `odd_store.py`, and checks the exit code and a part of the report. `keys`
/// are lines of the target file.
#[track_caller]
fn assert_verdict(oddity: &str, keys: &[&str], steps: &str, code: i32, expected: &str) {
    let folder = tempfile::tempdir().expect("the folder should be created");
    let members = if oddity == "connects" { "{members}" } else { "" };
    let start =
        format!("start = 'python3 -S {{here}}/store.py {oddity} {{id}} {{port}} {members}'");
    let defaults = [
        "nodes = 2",
        &start,
        "client = 'http /{key}'",
        "promise = 'linearizable'",
        "client-timeout-ms = 5000",
    ];
    let is_unset =
        |line: &&str| keys.iter().all(|key| key.split(' ').next() != line.split(' ').next());
    let lines: Vec<&str> =
        defaults.into_iter().filter(is_unset).chain(keys.iter().copied()).collect();
    for (name, content) in [
        ("my.toml", &*lines.join("\n")),
        ("store.py", include_str!("odd_store.py")),
        ("client.py", SESSION_CLIENT),
    ] {
        fs::write(folder.path().join(name), content).expect("the file should be written");
    }
    let report =
        replay(folder.path(), "my.toml", &format!("nodes 2 quiet linger 0ms {steps}"), code);
    assert!(report.split_whitespace().collect::<Vec<_>>().join(" ").contains(expected), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn a_correct_store_passes_and_one_that_loses_a_key_fails_with_its_logs() {
    assert_verdict("none", &[], CRASH, 0, "");
    assert_verdict("loses", &[], PUT_GET, 1, "log line of node 2");
}

#[test]
#[ignore = "needs python3"]
fn an_exit_that_no_step_caused_fails() {
    assert_verdict("dies", &[], PUT_GET, 1, "n2 ended (exit status: 101)");
    assert_verdict("no-restart", &[], CRASH, 1, "stale lock file");
}

#[test]
#[ignore = "needs python3"]
fn a_value_that_nobody_wrote_fails_under_every_promise() {
    assert_verdict("garbage", &[], PUT_GET, 1, "corrupt`, which nobody wrote");
    assert_verdict("invents", &["promise = 'recovers'"], PUT_GET, 1, "`77`, which nobody wrote");
}

#[test]
#[ignore = "needs python3"]
fn mistakes_in_the_set_up_are_errors_with_the_raw_answer() {
    assert_verdict("password", &[], PUT_GET, 2, "token needed");
    let ready = ["ready = 'ls /no-such-socket'", "start-timeout = '1s'"];
    assert_verdict("none", &ready, PUT_GET, 2, "no-such-socket");
    assert_verdict("unformed", &["setup = 'touch ../formed'"], PUT_GET, 0, "");
}

#[test]
#[ignore = "needs python3"]
fn a_digest_must_change_with_a_write() {
    assert_verdict(
        "none",
        &["digest = 'echo 5'", "settle = '500ms'"],
        PUT_GET,
        2,
        "prints `5` before and after",
    );
    assert_verdict("none", &["digest = 'sh -c \"cat ../k* | cksum\"'"], PUT_GET, 0, "");
}

#[test]
#[ignore = "needs python3"]
fn followers_may_lag_until_the_settle_time() {
    assert_verdict("lags", &[KEEPS], PUT_GET, 0, "");
    assert_verdict("loses", &[KEEPS, "settle = '500ms'"], PUT_GET, 1, "get k1");
}

#[test]
#[ignore = "needs python3"]
fn a_slow_start_is_inconclusive() {
    assert_verdict("slow-start", &["settle = '300ms'"], CRASH, 3, "n2 was not ready");
}

#[test]
#[ignore = "needs python3"]
fn a_replay_uses_the_client_timeout_of_the_target_file() {
    assert_verdict(
        "slow-put",
        &[],
        "; @0ms c0 -> n1 put k1 1; @acked 1 c0 -> n2 get k1",
        0,
        "2 of 2 steps",
    );
}

#[test]
#[ignore = "needs python3"]
fn the_writes_of_writers_are_read_back() {
    assert_verdict("none", &[KEEPS, "writers = 2"], CRASH, 0, "");
    assert_verdict(
        "forgets",
        &[KEEPS, "writers = 2"],
        CRASH,
        1,
        "acknowledged writes of `writers`",
    );
}

#[test]
#[ignore = "needs python3"]
fn a_cut_that_the_nodes_bypass_is_inconclusive() {
    assert_verdict("connects", &["member = '{public_port}'"], ISOLATE, 0, "");
    assert_verdict(
        "connects",
        &["member = '{port}'"],
        ISOLATE,
        3,
        "n1 and n2 are connected directly",
    );
    assert_verdict("none", &["member = '{port}'"], ISOLATE, 3, "no node connected to another");
}

/// A client that never sees the writes of other processes to `k1`. With `forgets`, it misses its own, too.
const SESSION_CLIENT: &str = r#"
import json, os, sys
own = {}
for line in sys.stdin:
    request = json.loads(line)
    key, path = request["key"], f"{sys.argv[1]}/{request['key']}"
    if "value" in request and key != "k1":
        open(path, "w").write(str(request["value"]))
    elif "value" in request and "forgets" not in sys.argv:
        own[key] = request["value"]
    value = int(open(path).read()) if os.path.exists(path) else own.get(key)
    print(json.dumps({"ok": None if "value" in request else value}), flush=True)
"#;

#[test]
#[ignore = "needs python3"]
fn a_session_is_one_process_of_the_client_command() {
    for (arguments, code, expected) in
        [("", 0, ""), ("{port}", 0, "c0 starts a new process"), ("forgets", 1, "c0")]
    {
        let client = format!("client = 'python3 -S {{here}}/client.py {{here}} {arguments}'");
        assert_verdict("none", &[&client, "promise = 'read-your-writes'"], PUT_GET, code, expected);
    }
}

#[test]
#[ignore = "needs redis-server"]
fn a_second_isolation_keeps_the_first() {
    require_redis();
    let folder = tempfile::tempdir().expect("the folder should be created");
    fs::write(folder.path().join("my.toml"), "extends = 'redis'\nclient = 'redis wait=1'")
        .expect("the file should be written");
    let steps = "nodes 3 quiet linger 0ms survives partitions
        @0ms     load c0 -> n1 every 20ms for 700ms
        @200ms   isolate n1
        @+0ms    isolate n2
        @+100ms  expect n1 takes no writes for 400ms";
    replay(folder.path(), "my.toml", steps, 0);
}

#[test]
#[ignore = "needs redis-server"]
fn a_slow_failover_counts_as_time_without_a_leader() {
    require_redis();
    let folder = tempfile::tempdir().expect("the folder should be created");
    let target =
        "extends = 'redis'\npromote = 'sh -c \"sleep 0.6; redis-cli -p {port} replicaof no one\"'";
    for (name, content) in [
        ("my.toml", target),
        ("steps.schedule", "nodes 3 quiet survives crashes; @0ms crash leader"),
    ] {
        fs::write(folder.path().join(name), content).expect("the file should be written");
    }
    let arguments =
        ["replay", "steps.schedule", "--target", "my.toml", "--within", "leaderless=500ms"];
    let output = schism(&arguments, folder.path()).output().expect("the command should start");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert!(text(&output).contains("nobody leads"), "{}", text(&output));
}
