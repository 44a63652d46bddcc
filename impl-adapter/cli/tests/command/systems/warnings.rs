//! The warnings of programs, and the key `warnings`.

use super::whole_systems::Target;
use serde_json::Value;
use std::process::Command;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/command/systems/warnings.c");
const KEYS: &str = "nodes = 1\nready = 'test -e up'\ntests = 'tests'\nsurvives = 'pauses'";
const WARN: &str = "all = 'warn'";
const PAUSE: &str = "nodes 1 quiet linger 7s survives pauses stops; @1s pause n1; @4s resume n1";

fn compile() -> Target {
    let target = Target::new("", &[("tests/finally_a", "true")]);
    let mut compiler = Command::new("cc");
    compiler.args(["-pthread", "-o", "node", SOURCE]).current_dir(target.0.path());
    assert!(compiler.status().expect("cc is installed").success());
    target
}

fn configure(target: &Target, mode: &str, levels: &str) {
    let keys = format!("{KEYS}\nstart = '{{here}}/node {mode}'\nwarnings = {{ {levels} }}");
    target.write("my.toml", &keys);
}

fn listed<'a>(result: &'a Value, key: &str) -> Vec<&'a str> {
    let warnings = result["warnings"].as_array().expect("it is a list");
    warnings.iter().filter_map(|warning| warning[key].as_str()).collect()
}

#[test]
fn a_search_finds_each_leak_and_its_schedule_replays_it() {
    let target = compile();
    for (mode, kind, text) in [
        (
            "sockets",
            "descriptor-leak",
            "more open sockets after each `pause n1`: 1 after the first",
        ),
        ("threads", "thread-leak", "2 after the first, and 21 after 20 repetitions"),
        ("memory", "memory-leak", "more mapped memory"),
        ("files", "file-leak", "more files named `transfer-*`"),
    ] {
        configure(&target, mode, WARN);
        let result = target.check("--cases 12", 0, text);
        assert_eq!(listed(&result, "kind"), [kind, "weak-checks"]);
        target.expect(&format!("replay {}", listed(&result, "file")[0]), 0, text);
    }
}

#[test]
fn a_leak_fails_only_if_it_outlasts_ten_minutes() {
    let target = compile();
    let pauses = "; @+3s pause n1; @+3s resume n1".repeat(20);
    let steps = format!("nodes 1 quiet linger 60s survives pauses{pauses}");
    configure(&target, "sockets", "");
    target.replay(&steps, 1, "add `warnings = { descriptor-leak = \"warn\" }`");
    configure(&target, "expires", "");
    target.replay(&steps, 0, "descriptor-leak: n1 has more open sockets");
}

fn add_test(target: &Target, name: &str, script: &str) {
    let tests = target.0.path().join("tests");
    // The copy is executable.
    std::fs::copy(tests.join("finally_a"), tests.join(name)).expect("there is room");
    std::fs::write(tests.join(name), format!("#!/bin/sh\n{script}\n")).expect("there is room");
}

#[test]
fn leak_detection_runs_the_drivers_and_waits_for_them() {
    for (name, seconds, runs) in
        [("serial_driver_a", 20, 2), ("parallel_driver_a", 0, 2), ("singleton_driver_a", 20, 1)]
    {
        let target = compile();
        configure(&target, "sockets", WARN);
        add_test(&target, name, &format!("sleep {seconds}"));
        let result = target.check("--cases 12", 0, "20 after 20 repetitions");
        let file = target.0.path().join(listed(&result, "file")[0]);
        let schedule = std::fs::read_to_string(file).expect("it was saved");
        assert_eq!(schedule.matches(&format!("run {name}")).count(), runs, "{schedule}");
    }
}

/// The node leaks only after it has received a datagram.
fn compile_with_inbox(more_keys: &str) -> Target {
    let target = compile();
    let node = "start = '{here}/node loaded'\nnetwork = 'namespaces'\nwarnings.all = 'warn'";
    target.write("my.toml", &format!("{KEYS}\n{node}\n{more_keys}"));
    target
}

fn leaks_if_written_by(target: &Target, writer: &str) -> bool {
    add_test(target, writer, "bash -c 'echo >/dev/udp/${SCHISM_NODES%:*}/7000'");
    let result = target.check("--cases 40", 0, "passed");
    listed(&result, "kind").contains(&"descriptor-leak")
}

#[test]
fn leak_detection_finds_a_leak_that_needs_the_data_of_any_one_driver() {
    for writer in ["serial_driver_9", "singleton_driver_a", "helper_unused"] {
        let target = compile_with_inbox("");
        (1..9).for_each(|number| add_test(&target, &format!("serial_driver_{number}"), "true"));
        add_test(&target, "singleton_driver_b", "true");
        assert_eq!(leaks_if_written_by(&target, writer), writer != "helper_unused", "{writer}");
    }
}

#[test]
fn leak_detection_finds_a_leak_that_needs_the_data_of_any_one_first_test() {
    for writer in ["first_a", "first_b", "first_c", "helper_unused"] {
        let target = compile_with_inbox("");
        for name in ["first_a", "first_b", "first_c", "serial_driver_a"] {
            add_test(&target, name, "true");
        }
        assert_eq!(leaks_if_written_by(&target, writer), writer != "helper_unused", "{writer}");
    }
}

#[test]
fn leak_detection_runs_the_drivers_of_a_target_that_also_has_a_client() {
    for writer in ["serial_driver_a", "helper_unused"] {
        let target =
            compile_with_inbox("client = '{here}/tests/helper_client'\npromise = 'recovers'");
        add_test(&target, "helper_client", r#"while read -r line; do echo '{"ok":null}'; done"#);
        assert_eq!(leaks_if_written_by(&target, writer), writer != "helper_unused", "{writer}");
    }
}

#[test]
fn leak_detection_leaves_out_drivers_that_leave_no_idle_time() {
    let target = compile();
    configure(&target, "sockets", WARN);
    add_test(&target, "parallel_driver_a", "sleep 40");
    add_test(&target, "parallel_driver_b", "true");
    let result = target.check("--cases 12", 0, "leaks and traffic that need data");
    assert_eq!(listed(&result, "kind"), ["descriptor-leak", "weak-checks"]);
}

#[test]
fn pools_timeouts_logs_and_growth_with_time_are_no_leaks() {
    let target = compile();
    for mode in ["pool", "expires", "logs", "grows"] {
        configure(
            &target,
            mode,
            "all = 'allow', descriptor-leak = 'deny', memory-leak = 'deny', file-leak = 'deny'",
        );
        let report = target.expect("check my.toml --cases 4 --seed 1 --no-save", 0, "passed");
        assert!(!report.contains("the denied warning"), "{report}");
    }
}

#[test]
fn a_written_schedule_shows_a_leak_after_its_test_command_has_ended() {
    let target = compile();
    configure(&target, "sockets", "descriptor-leak = 'deny'");
    add_test(&target, "anytime_a", "true");
    let pauses = "; @+3s pause n1; @+3s resume n1".repeat(6);
    let steps = format!("nodes 1 quiet linger 60s survives pauses; @0ms run anytime_a{pauses}");
    target.replay(&steps, 1, "1 after the first, and 6 after 6 repetitions");
}

#[test]
#[ignore = "needs some seconds"]
fn soak_a_denied_leak_fails_and_shrinks() {
    let target = compile();
    configure(&target, "sockets", "descriptor-leak = 'deny'");
    let result = target.check("--cases 1", 1, "after 6 repetitions");
    assert_eq!(result["property"], "no descriptor-leak");
}

#[test]
fn stuck_threads_are_named_and_fail() {
    let target = compile();
    for (mode, text) in [
        ("deadlocks", "n1 has 2 threads that wait for each other"),
        ("abandons", "held when it ended"),
        ("polls", "spins for at least 1s without waiting, in poll_for_ever"),
        ("spins", "spins for at least 1s without waiting, in spin_for_ever"),
        ("watches", "spins for at least 1s without waiting, in watch_clock"),
    ] {
        configure(&target, mode, "");
        target.replay(PAUSE, 1, text);
    }
    // This run ends before the loop has lasted for a second.
    configure(&target, "polls", "");
    target.replay(&PAUSE.replace("linger 7s", "linger 300ms idle 0s"), 1, "does not stop spinning");
    configure(&target, "delays", "");
    target.replay(&PAUSE.replace("linger 7s", "linger 2s"), 0, "busy-loop: n1");
}

#[test]
fn a_shutdown_fails_only_if_it_never_ends() {
    for (trap, code, text) in [
        ("sleep 100; exit", 0, "forced-stop: n1 did not stop within 10s"),
        ("sleep 99999", 1, "n1 does not finish its shutdown"),
    ] {
        let node = format!("trap '{trap}' TERM; touch up; while :; do sleep 1; done");
        let keys = format!("{KEYS}\nstart = '{{here}}/node'");
        let target = Target::new(&keys, &[("node", &node), ("tests/finally_a", "true")]);
        target.replay("nodes 1 quiet version 7 survives stops; @1s stop n1", code, text);
    }
}

#[test]
fn a_lock_that_is_held_for_long_is_no_deadlock_and_a_forced_stop_shows_its_owner() {
    let target = compile();
    configure(&target, "holds", "forced-stop = 'warn'");
    let report = target.replay(&format!("{PAUSE}; @6s stop n1"), 0, "forced-stop: n1 did not stop");
    for text in ["< keep_lock", "waits in lock_both", "for a mutex that thread"] {
        assert!(report.contains(text), "{report}");
    }
    let steps =
        "nodes 1 quiet survives slowness stops; @0ms disk n1 is slow by 1s for 20s; @1s stop n1";
    let report = target.replay(steps, 0, "so the process is killed");
    assert!(!report.contains("forced-stop"), "{report}");
}

#[test]
fn the_level_of_a_kind_overrides_that_of_all() {
    let target = compile();
    configure(&target, "deadlocks", "all = 'allow', deadlock = 'deny'");
    target.replay(PAUSE, 1, "no deadlock: denied warning [lock_both]");
    configure(&target, "deadlocks", "all = 'deny', deadlock = 'allow'");
    let report = target.replay(PAUSE, 0, "the denied warning stale-vote");
    assert!(!report.contains("deadlock:"), "{report}");
    for (levels, error) in [("leak = 'deny'", "unknown warning `leak`"), ("all = 'no'", "deny")] {
        configure(&target, "deadlocks", levels);
        target.replay(PAUSE, 2, error);
    }
}

/// Reports of runtimes, followed by those of exceptions that are handled.
const OUTPUT: &str = r#"Exception in thread Thread-1 (expire):
Traceback (most recent call last):
  File "/app/store.py", line 12, in expire
    del table[key]
KeyError: 'k1'
Exception in thread "sweeper" java.lang.NullPointerException: no table
	at Store.sweep(Store.java:7)
2026/01/01 00:00:00 http: panic serving 127.0.0.1:4000: assignment to entry in nil map
thread 'worker' (7) panicked at src/main.rs:4:9:
no quorum
Exception in thread Thread-2 (run_jobs):
  + Exception Group Traceback (most recent call last):
  |   File "/app/store.py", line 14, in run_jobs
  |     raise ExceptionGroup("jobs", [KeyError("order")])
  | ExceptionGroup: jobs (1 sub-exception)
  +-+---------------- 1 ----------------
    | KeyError: 'order'
    +------------------------------------
Exception occurred during processing of request from ('127.0.0.1', 4001)
Traceback (most recent call last):
  File "/app/store.py", line 16, in handle
ConnectionResetError: the database has gone

During handling of the above exception, another exception occurred:

Traceback (most recent call last):
  File "/app/store.py", line 17, in handle
OSError: no connection

The above exception was the direct cause of the following exception:

Traceback (most recent call last):
  File "/app/store.py", line 18, in handle
AttributeError: 'NoneType' object has no attribute 'rollback'
ERROR:root:Exception in thread pool, retrying
Traceback (most recent call last):
  File "/app/store.py", line 20, in connect
OSError: refused
WARN Exception when following the leader
java.io.EOFException
	at Store.follow(Store.java:9)
Exception occurred during processing of request from ('127.0.0.1', 4000)
Traceback (most recent call last):
  File "/app/store.py", line 30, in answer
BrokenPipeError: [Errno 32] Broken pipe
"#;

#[test]
fn only_the_banners_of_runtimes_are_uncaught_exceptions() {
    let node = format!("cat >&2 <<'END'\n{OUTPUT}END\ntouch up; exec sleep 99999");
    let keys = format!("{KEYS}\nstart = '{{here}}/node'\nwarnings.exception = 'warn'");
    let target = Target::new(&keys, &[("node", &node), ("tests/finally_a", "true")]);
    let result = target.check("--cases 4", 0, "KeyError: 'k1', at expire(store.py:12) (in 4 runs)");
    let causes = [
        "AttributeError in handle",
        "ExceptionGroup in run_jobs",
        "KeyError in expire",
        "assignment to entry in nil map",
        "java.lang.NullPointerException in Store.sweep",
        "no quorum in main.rs",
    ];
    assert_eq!(listed(&result, "cause"), causes);
}
