//! The wait for a report on programs: shrinking on several threads, early saving, and clusters that are stuck.

use super::costly_runs::{run, saved_failures, schism};
use super::text;
use super::watched::target;
use super::whole_systems::Target;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

#[test]
#[ignore = "needs cc"]
fn shrinking_gives_the_same_result_on_any_number_of_threads() {
    let folder = target("deaths", "survives = 'crashes'");
    let [one, three] = [1, 3].map(|jobs| {
        let words = format!("check my.toml --no-save --seed 1 --cases 12 --jobs {jobs}");
        let (report, result) = run(&mut schism(&folder, &words));
        assert!(report.contains("no step can be removed"), "{report}");
        ["schedule", "shrink_runs"].map(|key| result["counterexample"][key].clone())
    });
    assert!(one == three && one[1].as_u64() > Some(3), "{one:?} {three:?}");
}

#[test]
#[ignore = "needs real time and cc"]
fn keep_going_saves_each_failure_before_it_shrinks_any() {
    let folder = target("deaths", "survives = 'crashes'");
    let mut command = schism(&folder, "check my.toml --seed 1 --seconds 60 --keep-going");
    let mut running =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    let notes = BufReader::new(running.stderr.take().expect("it is piped"));
    let mut notes = notes.lines().map_while(Result::ok);
    let is_news = |line: &String| line.contains(": found ") || line.contains(": shrinking ");
    let news: Vec<String> = notes.by_ref().filter(is_news).take(2).collect();
    Command::new("kill").args(["-INT", &running.id().to_string()]).status().expect("it exists");
    let report = text(&running.wait_with_output().expect("it ends"));
    assert!(news.iter().all(|line| !line.contains("shrinking")), "{news:?}");
    assert_eq!(
        (report.matches("FAILED").count(), saved_failures(&folder).len()),
        (2, 2),
        "{report}"
    );
}

#[test]
#[ignore = "needs cc"]
fn a_fix_after_a_quick_report_needs_forty_neighbours() {
    let folder = target("none", "survives = 'crashes'");
    let saved = "# fails  no panic: b\n# trace  01\n# format 7\n# time virtual
        nodes 1 quiet survives crashes; @0ms c0 -> n1 put k1 1; @+0ms crash n1";
    std::fs::write(folder.path().join("steps"), saved).expect("there is room");
    let (report, result) = run(&mut schism(&folder, "replay steps --target my.toml"));
    assert!(result["verdict"] == "pass" && result["neighbours"]["tried"] == 40, "{report}");
    let mut confirm = schism(&folder, "confirm steps --target my.toml --cases 2 --seed 1");
    let (report, result) = run(confirm.env("SCHISM_TIMINGS", "1"));
    let (_, later) = report.split_once("schedule passes; running 2 similar ones").expect(&report);
    // The third run is that of the regression test, whose variations have passed already.
    assert!(result["neighbours"] == 2 && later.matches(" virtual s and ").count() == 3, "{report}");
    assert_eq!(later.matches(" s (setup ").count(), 3, "{report}");
}

/// After a restart, it refuses writes. With `FLOODS`, it also exchanges datagrams with the other node for ever.
const STUCK_STORE: &str = r#"
import os, socket, sys, threading
port, peer, *members = sys.argv[1:]
is_stuck = os.path.exists("started")
open("started", "w").close()
def listen():
    global is_stuck
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(("", int(peer)))
    for host, other in (member.split(":") for member in members if is_stuck):
        for _ in range(4 if other != peer else 0):
            udp.sendto(b"x", (host, int(other)))
    while True:
        data, sender = udp.recvfrom(1)
        is_stuck = True
        if os.environ.get("FLOODS"):
            udp.sendto(data, sender)
threading.Thread(target=listen).start()
server = socket.create_server(("", int(port)))
while True:
    with server.accept()[0] as client:
        try:
            is_read = client.recv(9999).startswith(b"GET")
            status = 404 if is_read else 503 if is_stuck else 200
            client.send(b"HTTP/1.1 %d X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n" % status)
        except OSError:
            pass
"#;

fn stuck_store(keys: &str) -> Target {
    let common =
        "nodes = 2\nstart = '/usr/bin/python3 -S {here}/store.py {port} {peer_port} {each_member}'
        member = '{host}:{public_port}'\nclient = 'http /{key}'\npromise = 'recovers'
        survives = 'crashes'\nlongest-timeout = '100ms'\nlargest-value = 0";
    let target = Target::new(&format!("{common}\n{keys}"), &[]);
    target.write("store.py", STUCK_STORE);
    target
}

#[test]
#[ignore = "needs python3"]
fn a_cluster_that_takes_no_write_gets_a_multiple_of_its_claimed_time() {
    let target = stuck_store("available = 'majority within 4s'");
    target.check("--cases 4 --shrink-seconds 1ms", 1, "settle 40s");
}

#[test]
fn a_claim_of_availability_does_not_shorten_other_waits() {
    let keys = "available = 'without 1 of cache within 1s'\ntests = 'tests'\nsurvives = 'crashes'
        longest-timeout = '100ms'\n[roles.cache]\nnodes = 2\nstart = '{here}/node'\nready = 'test -e up'";
    let node = "rm -f up; [ -e old ] && sleep 45; touch up old; sleep 9999";
    let scripts = [("node", node), ("tests/available_a", "true"), ("tests/finally_a", "true")];
    Target::new(keys, &scripts).check("--cases 3", 0, "passed");
}

#[test]
#[ignore = "needs much time and python3"]
fn soak_a_livelock_fails_its_case_early() {
    let options = "--cases 4 --shrink-seconds 1ms";
    stuck_store("env.FLOODS = '1'").check(options, 1, "the nodes are in a livelock");
}

#[test]
#[ignore = "needs real time"]
fn a_search_without_time_for_each_kind_of_fault_is_inconclusive() {
    let keys = "nodes = 1\nstart = 'sleep 9999'\ntests = 'tests'\nsurvives = 'crashes pauses stops power-loss'";
    let target = Target::new(keys, &[("tests/parallel_driver_a", "sleep 1")]);
    target.check("--time virtual --seconds 1ms", 3, "the time ran out before the fault");
}
