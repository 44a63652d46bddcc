//! Callers whose server has lost power, and with it their connections.

use super::whole_systems::{Target, actions};

const CALL: &str = "bash -c 'exec 3<>/dev/tcp/api/80; echo >&3; read -t 8 <&3'";

fn target(mode: &str, tests: &[(&str, &str)]) -> Target {
    let start = |mode| format!("port = 80\nstart = '/usr/bin/python3 -S {{here}}/node.py {mode}'");
    let (db, api) = (start("db"), start(mode));
    let keys = format!(
        "version = 6\ntests = 'tests'\nsurvives = 'power-loss of db'\n[roles.db]\n{db}\n[roles.api]\nafter = 'db'\n{api}"
    );
    let target = Target::new(&keys, tests);
    target.write("node.py", include_str!("half_open.py"));
    target
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn only_a_wait_that_nothing_can_end_fails() {
    let replay = |mode, fault, code, text| {
        let target = target(mode, &[("tests/finally_a", &CALL.replace("api", "db"))]);
        let header = "nodes 2 quiet version 6 survives power-loss pauses";
        target.write("steps", &format!("{header}; @1s {fault}"));
        target.expect("replay steps --target my.toml", code, text)
    };
    for mode in ["read", "poll", "select"] {
        let text = "api still waits for data on a connection that db no longer has";
        assert!(replay(mode, "power-loss db", 1, text).contains("waits for 630 s"), "{mode}");
    }
    let passes = |mode, fault| !replay(mode, fault, 0, "passed").contains("half-open");
    for mode in ["timeout", "keepalive", "alarm", "idle", "reader"] {
        assert!(passes(mode, "power-loss db"), "{mode}");
    }
    assert!(passes("read", "pause db"));
    // The thread of the server waits for the next request, and not for a reply.
    assert!(passes("read", "power-loss api"));
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_search_exhausts_a_pool_without_a_read_timeout_although_its_server_replies_at_once() {
    let (driver, last) = (format!("{CALL}; true"), [CALL; 4].join(" || "));
    let tests = [("tests/parallel_driver_a", &driver[..]), ("tests/eventually_a", &last[..])];
    let pool = target("pool", &tests);
    let keys = std::fs::read_to_string(pool.0.path().join("my.toml")).expect("it exists");
    pool.write("my.toml", &format!("warnings.half-open = 'warn'\n{keys}"));
    let result = pool.check("--cases 12 --shrink-seconds 1ms", 1, "eventually_a");
    assert!(actions(&result).iter().any(|it| it.starts_with("wake db late")), "{result}");
    let fixed = target("pool-timeout", &tests);
    fixed.write("steps", result["counterexample"]["schedule"].as_str().expect("it has failed"));
    let report = fixed.expect("replay steps --target my.toml", 0, "passed");
    assert!(!report.contains("half-open"), "{report}");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_failure_names_the_connection_even_of_a_thread_that_only_reads() {
    let target = target("reader", &[("tests/finally_a", "exit 1")]);
    let steps = "nodes 2 quiet version 6 survives power-loss; @1s power-loss db";
    target.replay(steps, 1, "api still waits for data on a connection that db no longer has");
}
