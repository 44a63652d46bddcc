//! `ready` and `leads` as questions over HTTP and TCP.

use super::Target;

const REDIS: &str =
    "nodes = 1\nstart = 'redis-server --bind {host} --port {port}'\nclient = 'redis'
    promise = 'recovers'\nsurvives = ''\nstart-timeout = '3s'";
const HTTP: &str =
    "nodes = 1\nstart = 'python3 -S {here}/store.py {host} {port}'\nclient = 'http /{key}'
    promise = 'recovers'\nsurvives = ''\nstart-timeout = '3s'";

fn assert_probes(time: &str, cases: &[(&str, &str, i32, &str)]) {
    for (base, keys, code, expected) in cases {
        let target = Target::new(&format!("{base}\n{keys}"), &[]);
        target.write("store.py", include_str!("../detached_store.py"));
        target.write("steps", "nodes 1 quiet; @0ms c0 -> n1 put k1 1");
        let runs = if time == "real" { " --runs 1" } else { "" };
        target.expect(
            &format!("replay steps --target my.toml --time {time}{runs}"),
            *code,
            expected,
        );
    }
}

const GOOD_TCP: &str = r#"ready = '''tcp://{host}:{port} send='PING\r\n' expect='^\+PONG' '''
    leads = '''tcp://{host}:{port} send='ROLE\r\n' expect=master'''"#;
/// The set-up writes this key.
const GOOD_HTTP: &str = "leads = 'http://{host}:{port}/k1000000 expect=1'";

#[test]
#[ignore = "needs python3 and redis-server"]
fn a_probe_succeeds_only_with_the_expected_answer() {
    let wrong_ready = r"ready = '''tcp://{host}:{port} send='PING\r\n' expect=PANG'''";
    let wrong_leads = "leads = 'http://{host}:{port}/k1000000 expect=2'";
    assert_probes(
        "virtual",
        &[
            (REDIS, GOOD_TCP, 0, ""),
            (HTTP, GOOD_HTTP, 0, ""),
            (REDIS, wrong_ready, 2, "`expect` does not match the answer `+PONG"),
            (HTTP, "ready = 'http://{host}:{peer_port}/'", 2, "connect error"),
            (HTTP, wrong_leads, 2, "no node became the leader"),
        ],
    );
}

/// After a restart, it answers each question with a delay.
const SLOW_SERVER: &str = r#"
import os, socket, sys, threading, time
delay = float(sys.argv[1]) if os.path.exists("started") else 0
open("started", "w").close()
def answer(connection):
    time.sleep(delay)
    connection.send(b"PONG")
server = socket.create_server(("", 80))
while True:
    threading.Thread(target=answer, args=[server.accept()[0]]).start()
"#;

#[test]
#[ignore = "needs python3"]
fn a_probe_waits_longer_for_a_slow_node() {
    for (delay, code, expected) in [(3, 0, "passed"), (999, 1, "no answer within")] {
        let keys = format!(
            "tests = 'tests'\n[roles.app]\nport = 80\nstart = 'python3 -S {{here}}/slow.py {delay}'
            ready = 'tcp://{{host}}:80 expect=PONG'"
        );
        let target = Target::new(&keys, &[("tests/finally_a", "bash -c ': </dev/tcp/app/80'")]);
        target.write("slow.py", SLOW_SERVER);
        target.replay("nodes 1 quiet settle 20s survives crashes; @0ms crash app", code, expected);
    }
}

#[test]
#[ignore = "needs real time, python3 and redis-server"]
fn probes_reach_real_processes() {
    let patient = |base: &str| base.replace("'3s'", "'60s'");
    assert_probes(
        "real",
        &[(&patient(REDIS), GOOD_TCP, 0, ""), (&patient(HTTP), GOOD_HTTP, 0, "")],
    );
}
