//! Broken and unusual servers and client commands, each with the verdict that it deserves.

use super::{processes_of, schism, text, wait_ms};
use std::fs;

/// The mocks misbehave at the key `k1`, most of them at the value 22. Only the follower is asked.
const STEPS: &str = "nodes 2  quiet
@+0ms c0 -> n2 put k1 11
@+0ms c0 -> n2 get k1
@+0ms c0 -> n2 put k1 22
@+0ms c0 -> n2 get k1
@+0ms c0 -> n2 get k1
@+0ms c0 -> n2 put k1 33
@+0ms c0 -> n2 get k1
";

/// Replays the steps on a mock, whose folder has a name that a shell would split.
fn assert_verdict(server: &str, keys: &str, code: i32, expected: &str) {
    let folder = tempfile::tempdir().expect("there is room");
    let here = folder.path().join("it's $here");
    fs::create_dir(&here).expect("there is room");
    let target = format!(
        "nodes = 2\npromise = 'linearizable'\nmember = '{{port}}'\nstart-timeout = '5s'\n{keys}
         start = \"sh -c 'exec python3 -S {{here}}/mock.py {server} {{dir}} {{port}} {{each_member}}'\""
    );
    for (name, content) in
        [("mock.py", include_str!("mock_store.py")), ("my.toml", &target), ("steps", STEPS)]
    {
        fs::write(here.join(name), content).expect("there is room");
    }
    let arguments = ["replay", "it's $here/steps", "--target", "it's $here/my.toml"];
    let output = schism(&arguments, folder.path()).output().expect("it runs");
    let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    assert_eq!(output.status.code(), Some(code), "{server}, {keys}: {report}");
    assert!(report.contains(expected), "{server}, {keys}: {report}");
    let has_ended = (0..500).any(|_| {
        wait_ms(10);
        processes_of(folder.path()).is_empty()
    });
    assert!(has_ended, "{keys}: {:?}", processes_of(folder.path()));
}

const HTTP: &str = "client = 'http /{key}'";
const REDIS: &str = "client = 'redis'";

fn command(mode: &str) -> String {
    format!("client = 'python3 -S {{here}}/mock.py client {mode} {{dir}} {{port}}'")
}

#[test]
#[ignore = "needs real time and python3"]
fn an_error_that_is_not_definite_leaves_the_outcome_open() {
    for server in ["http 202-queues", "http 303", "http 408", "http late", "http truncates"] {
        assert_verdict(server, HTTP, 0, "");
    }
    assert_verdict("redis TIMEOUT", REDIS, 0, "");
    assert_verdict("redis plain", "client = 'redis wait=1'", 0, "");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_lost_key_shows_behind_redirects_and_closed_connections() {
    assert_verdict("http 1.0-redirects-loses", HTTP, 1, "read nothing");
}

#[test]
#[ignore = "needs real time, python3, and repeats each failure"]
fn soak_broken_servers_fail() {
    for (server, client, expected) in [
        ("http 400", HTTP, "22"),
        ("redis READONLY", REDIS, "22"),
        ("http caches", HTTP, "read 11"),
        ("http flips", HTTP, "75"),
        ("redis garbles", REDIS, r"\0corrupt"),
        ("redis redirects-loses", REDIS, "read nothing"),
    ] {
        assert_verdict(server, client, 1, expected);
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn soak_unusual_servers_and_clients_pass() {
    for (server, client, login) in [
        ("http json", HTTP, ""),
        ("http 1.0-redirects", HTTP, ""),
        ("http token", HTTP, "client-headers = { Authorization = 'Bearer secret' }"),
        ("http token", HTTP, "client-user = 'a'\nclient-password = 'secret'"),
        ("redis password", REDIS, "client-password = 'open sesame'"),
        ("http plain", &command("forks"), ""),
    ] {
        assert_verdict(server, &format!("{client}\n{login}"), 0, "");
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn a_mistake_in_the_set_up_is_shown_with_the_raw_answer() {
    assert_verdict("http token", HTTP, 2, "401 Unauthorized token needed");
    assert_verdict("redis password", &format!("{REDIS}\nclient-password = 'x'"), 2, "WRONGPASS");
    assert_verdict("http plain", &command("import"), 2, "No module named 'missing_driver'");
    assert_verdict("http plain", &command("false"), 2, r#"{"ok": false}"#);
}

#[test]
#[ignore = "needs real time, python3, and waits for timeouts"]
fn soak_endless_redirects_are_errors_and_slow_clients_are_not() {
    assert_verdict("http loops", HTTP, 2, "more than 5 redirects");
    assert_verdict("http leaves", HTTP, 2, "which is no node of the cluster");
    assert_verdict("http plain", &command("slow"), 0, "");
}
