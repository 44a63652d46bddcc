//! Broken and unusual servers, each with its right verdict.

use crate::processes::System;
use schism::Metric;
use schism::check::RunVerdict;
use schism::internal::External;
use schism::spec::kv::PutGet;
use schism_recording::trace::{End, Trace};
use std::time::Duration;

const TESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/processes/cluster/tests");
const PUT_GET: &str = "; @0ms c0 -> n1 put k1 1; @+0ms c0 -> n2 get k1";
const CRASH: &str = "survives crashes; @0ms c0 -> n1 put k1 1; @+200ms crash n2";
const ISOLATE: &str = "survives partitions; @0ms isolate n1; @+0ms c0 -> n1 put k1 1";
const KEEPS: &str = "promise = 'keeps-writes'";

/// Runs steps on `odd_store.py`. `keys` are lines of the target file. A cluster that has a leader must
/// not lack one for 500 ms.
pub(super) fn run(
    oddity: &str,
    keys: &[&str],
    nodes: u32,
    steps: &str,
) -> (Trace<External<PutGet>>, RunVerdict) {
    let members = if oddity == "connects" { "{members}" } else { "" };
    let start =
        format!("start = 'python3 -S \"{TESTS}/odd_store.py\" {oddity} {{id}} {{port}} {members}'");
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
    let system = System::parse(&lines.join("\n"), &[]).expect("the file should parse");
    let check = system.check(|_| Vec::new()).within(Metric::Leaderless, Duration::from_millis(500));
    let schedule =
        format!("nodes {nodes} quiet linger 0ms {steps}").parse().expect("the steps should parse");
    let mut runs = (0..10).map(|_| check.subject.run_and_judge(&schedule));
    let decided = runs.find(|(_, judged)| !format!("{judged:?}").contains("the host stalled"));
    decided.expect("the host should not stall in each run")
}

/// Runs steps on two nodes, and checks the verdict and a part of the record.
#[track_caller]
fn assert_verdict(oddity: &str, keys: &[&str], steps: &str, verdict: &str, expected: &str) {
    let (trace, judged) = run(oddity, keys, 2, steps);
    let found = match (&trace.end, &judged) {
        (End::Unreliable { .. }, _) => "error",
        (_, RunVerdict::Held) => "pass",
        (_, RunVerdict::Broken(_)) => "fail",
        _ => "unknown",
    };
    let record = format!("{judged:?}\n{:?}\n{:?}\n{:?}", trace.end, trace.remarks, trace.events);
    assert!(found == verdict && record.contains(expected), "{found}: {record}");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_correct_store_passes_and_one_that_loses_a_key_fails_with_its_logs() {
    assert_verdict("none", &[], CRASH, "pass", "");
    assert_verdict("loses", &[], PUT_GET, "fail", "log line of node 2");
}

#[test]
#[ignore = "needs real time and python3"]
fn an_exit_that_no_step_caused_fails() {
    assert_verdict("dies", &[], PUT_GET, "fail", "n2 ended (exit status: 101)");
    assert_verdict("no-restart", &[], CRASH, "fail", "stale lock file");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_sidecar_may_finish_but_not_fail() {
    let sidecar = |status: u8| {
        format!("sidecar = 'sh -c \"until [ -e ../k1 ]; do sleep 0.05; done; exit {status}\"'")
    };
    let steps = "; @0ms c0 -> n1 put k1 1; @+1s c0 -> n2 get k1";
    // The set-up waits this long for the port of the sidecar.
    let timeout = "start-timeout = '8s'";
    assert_verdict("none", &[&sidecar(0), timeout], steps, "pass", "");
    assert_verdict("none", &[&sidecar(7), timeout], steps, "fail", "ended (exit status: 7)");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_named_port_has_a_public_one_behind_the_proxy() {
    let start = format!(
        "start = 'python3 -S \"{TESTS}/odd_store.py\" connects {{id}} {{port}} {{members}} {{bus_port}}'"
    );
    let keys = |member| [&*start, "ports = ['bus']", member];
    assert_verdict("connects", &keys("member = '{public_bus_port}'"), ISOLATE, "pass", "");
    assert_verdict(
        "connects",
        &keys("member = '{bus_port}'"),
        ISOLATE,
        "unknown",
        "through the proxy",
    );
}

#[test]
#[ignore = "needs real time and python3"]
fn a_value_that_nobody_wrote_fails_under_every_promise() {
    assert_verdict("garbage", &[], PUT_GET, "fail", "corrupt`, which nobody wrote");
    assert_verdict(
        "invents",
        &["promise = 'recovers'"],
        PUT_GET,
        "fail",
        "`77`, which nobody wrote",
    );
}

#[test]
#[ignore = "needs real time and python3"]
fn mistakes_in_the_set_up_are_errors_with_the_raw_answer() {
    assert_verdict("password", &[], PUT_GET, "error", "token needed");
    let ready = ["ready = 'ls /no-such-socket'", "start-timeout = '1s'"];
    assert_verdict("none", &ready, PUT_GET, "error", "no-such-socket");
    assert_verdict("unformed", &["setup = 'touch ../formed'"], PUT_GET, "pass", "");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_digest_must_change_with_a_write() {
    assert_verdict(
        "none",
        &["digest = 'echo 5'", "settle = '500ms'"],
        "",
        "error",
        "prints `5` before and after",
    );
    assert_verdict("none", &["digest = 'sh -c \"cat ../k* | cksum\"'"], "", "pass", "");
}

#[test]
#[ignore = "needs real time and python3"]
fn followers_may_lag_until_the_settle_time() {
    assert_verdict("lags", &[KEEPS], PUT_GET, "pass", "");
    assert_verdict("loses", &[KEEPS, "settle = '500ms'"], PUT_GET, "fail", "get k1");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_node_that_served_must_serve_again() {
    let settle = ["settle = '2s'"];
    assert_verdict("stuck", &settle, CRASH, "fail", "serve clients. But n2 did not answer");
    assert_verdict("stuck-key", &settle, CRASH, "fail", "did not answer `get k1`");
    assert_verdict("warms-up", &[], CRASH, "pass", "");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_node_may_refuse_clients_by_design() {
    let crash_leader = "survives crashes; @0ms c0 -> n1 put k1 1; @+0ms crash n1";
    assert_verdict("leader-only", &[], crash_leader, "pass", "not the leader");
    assert_verdict("read-only", &[], crash_leader, "pass", "read-only replica");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_slow_start_is_inconclusive() {
    assert_verdict("slow-start", &["settle = '300ms'"], CRASH, "unknown", "n2 was not ready");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_replay_uses_the_client_timeout_of_the_target_file() {
    assert_verdict("slow-put", &[], PUT_GET, "pass", "errors: []");
}

#[test]
#[ignore = "needs real time and python3"]
fn the_writes_of_writers_are_read_back() {
    assert_verdict("none", &[KEEPS, "writers = 2"], CRASH, "pass", "");
    assert_verdict(
        "forgets",
        &[KEEPS, "writers = 2"],
        CRASH,
        "fail",
        "acknowledged writes of `writers`",
    );
}

#[test]
#[ignore = "needs real time and python3"]
fn a_cut_that_the_nodes_bypass_is_inconclusive() {
    assert_verdict("connects", &["member = '{public_port}'"], ISOLATE, "pass", "");
    assert_verdict(
        "connects",
        &["member = '{port}'"],
        ISOLATE,
        "unknown",
        "n1 and n2 are connected directly",
    );
    assert_verdict(
        "none",
        &["member = '{port}'"],
        ISOLATE,
        "unknown",
        "no node connected to another",
    );
}

#[test]
#[ignore = "needs real time and python3"]
fn a_session_is_one_process_of_the_client_command() {
    for (arguments, verdict, expected) in
        [("", "pass", ""), ("{port}", "pass", "c0 starts a new process"), ("forgets", "fail", "c0")]
    {
        let folder = tempfile::tempdir().expect("the folder should be created");
        let client = format!(
            "client = 'python3 -S \"{TESTS}/session_client.py\" {} {arguments}'",
            folder.path().display()
        );
        assert_verdict(
            "none",
            &[&client, "promise = 'read-your-writes'"],
            PUT_GET,
            verdict,
            expected,
        );
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn a_slow_failover_counts_as_time_without_a_leader() {
    assert_verdict(
        "none",
        &["promote = 'sleep 0.6'"],
        "survives crashes; @0ms crash leader",
        "fail",
        "nobody leads",
    );
}
