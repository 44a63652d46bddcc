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
fn only_a_wait_that_nothing_can_end_gets_a_warning() {
    let has_warning = |mode, fault| {
        let target = target(mode, &[("tests/finally_a", &CALL.replace("api", "db"))]);
        let header = "nodes 2 quiet version 6 idle 60s survives power-loss pauses";
        target.write("steps", &format!("{header}; @1s {fault}"));
        let report = target.expect("replay steps --target my.toml", 0, "passed");
        report.contains("half-open: api still waits for data on a connection that db no longer has")
    };
    for mode in ["read", "poll", "select"] {
        assert!(has_warning(mode, "power-loss db"), "{mode}");
    }
    for mode in ["timeout", "keepalive", "alarm", "idle", "reader"] {
        assert!(!has_warning(mode, "power-loss db"), "{mode}");
    }
    assert!(!has_warning("read", "pause db"));
    // The thread of the server waits for the next request, and not for a reply.
    assert!(!has_warning("read", "power-loss api"));
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_search_exhausts_a_pool_without_a_read_timeout_although_its_server_replies_at_once() {
    let (driver, last) = (format!("{CALL}; true"), [CALL; 4].join(" || "));
    let tests = [("tests/parallel_driver_a", &driver[..]), ("tests/eventually_a", &last[..])];
    let result = target("pool", &tests).check("--cases 12 --shrink-seconds 1ms", 1, "eventually_a");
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
