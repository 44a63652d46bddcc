//! Plants a secret in each source of text, and searches all that each command prints or writes.

use super::containers::with_image;
use super::whole_systems::{IDLE_NODE, Target};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};

/// Each secret begins with this. Programs put it together, so that their own files do not contain it.
const MARKER: &str = "hush-hush";
/// Prints secrets in several forms.
const PRINT: &str = r#"h=hush
echo "> Authorization: Bearer $h-$h-header"
echo "cannot reach postgres://app:$h-$h-url@db/app with API_TOKEN=$h-$h-variable" >&2"#;
const SERVER: &str = r#"
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"token": "' + b"hush-" * 2 + b'response"}')
http.server.HTTPServer(("", 80), Handler).serve_forever()"#;
const REQUEST: &str = r#"
import urllib.request
secret = "hush-" * 2
headers = {"Authorization": f"Bearer {secret}sent", "Cookie": f"id={secret}cookie"}
url = f"http://web/password-reset/{secret}path?api_key={secret}query"
urllib.request.urlopen(urllib.request.Request(url, f"password={secret}body".encode(), headers))"#;

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let below = |path: PathBuf| if path.is_dir() { files_below(&path) } else { vec![path] };
    entries.flat_map(below).collect()
}

/// Runs each command on a target that fails, and checks that no secret gets out. `nodes` ends each command line.
#[track_caller]
fn assert_nothing_leaks(target: &Target, name: &str, nodes: &str, expected: &[&str]) {
    let folder = target.0.path();
    let inputs = files_below(folder);
    let mut printed = String::new();
    let mut run = |line: &str, code| printed += &target.expect(line.trim_end(), code, "");
    let outputs = |name| format!("--json {name}.json --html {name}.html");
    let search = "--seed 1 --jobs 1 --cases 20 --shrink-seconds 1 --longest-timeout 1s";
    run(&format!("check {name} {search} {} --junit check.xml {nodes}", outputs("check")), 1);
    let saved = files_below(&folder.join("proptest-regressions")).remove(0);
    let file = saved.display();
    let exports = "--log --perfetto trace.json --hand-over bug";
    run(&format!("replay {file} {} {exports} {nodes}", outputs("replay")), 1);
    run(&format!("confirm {file} --cases 1 --json confirm.json {nodes}"), 1);
    run(&format!("shrink {file} --out small.schedule --json shrink.json {nodes}"), 0);
    run(&format!("report {} --junit report.xml", outputs("report")), 1);
    for text in expected.iter().chain(&["these may hold other secrets"]) {
        assert!(printed.contains(text), "no `{text}` in: {printed}");
    }
    assert!(!printed.contains(MARKER), "{printed}");
    // The hand-over names these, and the cache has the mounted files.
    let verbatim = ["bug/files", "bug/data", "bug/replay.sh", "cache"].map(|it| folder.join(it));
    let mut written = files_below(folder);
    written
        .retain(|file| !inputs.contains(file) && !verbatim.iter().any(|it| file.starts_with(it)));
    assert!(written.len() > 20, "{written:?}");
    for file in written {
        let content = String::from_utf8_lossy(&fs::read(&file).unwrap_or_default()).into_owned();
        let line = content.lines().find(|line| line.contains(MARKER));
        assert_eq!(line, None, "{}", file.display());
    }
    let regression = fs::read_to_string(&saved).expect("it was saved");
    let mut lines = regression.lines().filter(|line| !line.starts_with("# needs  a successful "));
    assert!(lines.all(|it| !it.contains(" /") && !it.contains("cannot reach")), "{regression}");
}

#[test]
fn no_secret_of_a_test_a_log_or_a_command_gets_out() {
    let keys = "nodes = 1\nstart = '{here}/node --password hush-hush-argument'\nsurvives = ''\ntests = 'tests'
        env.DB_SECRET = 'hush-hush-environment'";
    let node = format!("{PRINT}\necho \"started with $2 and $DB_SECRET\"; sleep 9999");
    let test = format!("{PRINT}\necho \"not ok 1 - login with token=$h-$h-name\"; exit 1");
    let target = Target::new(keys, &[("node", &node), ("tests/finally_a", &test)]);
    let expected = ["Authorization: Bearer ***", "started with *** and ***", "app:***@db"];
    assert_nothing_leaks(&target, "my.toml", "", &expected);
}

#[test]
fn no_secret_of_a_compose_file_gets_out() {
    let target = with_image("extends = 'compose.json'\nsettle = '2s'", &[], "");
    let script =
        "echo login failed with $(cat /run/secrets/db) $(cat /key) $$DATABASE; sleep 1; exit 1";
    let app = json!({
        "image": "small:1",
        "command": ["sh", "-c", format!("[ -e /data/up ] && {{ {script}; }}; >/data/up; sleep 9999")],
        "environment": { "DATABASE": "postgres://app:hush-hush-url@db/app" },
        "secrets": ["db", { "source": "key", "target": "/key" }],
    });
    let secrets = json!({ "db": { "file": "db.txt" }, "key": { "content": "hush-hush-content" } });
    target.write("db.txt", "hush-hush-file\r\n");
    target.write(
        "compose.json",
        &json!({ "services": { "app": app }, "secrets": secrets }).to_string(),
    );
    assert_nothing_leaks(
        &target,
        "my.toml",
        "",
        &["login failed with *** *** postgres://app:***@db"],
    );
}

#[test]
#[ignore = "needs python3"]
fn no_secret_in_traffic_gets_out() {
    let keys = "survives = ''\ntests = 'tests'\n[roles.web]\nport = 80\nstart = 'python3 {here}/server.py'";
    let target =
        Target::new(keys, &[("tests/finally_a", "python3 $(dirname $0)/../request.py; exit 1")]);
    target.write("server.py", SERVER);
    target.write("request.py", REQUEST);
    assert_nothing_leaks(&target, "my.toml", "", &["POST /password-reset/***"]);
}

#[test]
fn no_secret_of_a_maelstrom_node_gets_out() {
    let echo = r#"field() { value=${line##*\"$1\":}; echo "${value%%[,\}]*}"; }
        while read -r line; do
          case $line in *node_id*) body='"type":"init_ok"';; *) body="\"type\":\"echo_ok\",\"echo\":$(field echo)";; esac
          echo "{\"src\":$(field dest),\"dest\":$(field src),\"body\":{$body,\"in_reply_to\":$(field msg_id)}}"
        done"#;
    let node = format!(
        "if [ -e $TMPDIR/up ]; then {{ {PRINT}\necho \"fatal: $2 is wrong\"; }} >&2; exit 1; fi; >$TMPDIR/up\n{echo}"
    );
    let target = Target::new(IDLE_NODE, &[("node", &node)]);
    let nodes = format!("-- {}/node --token hush-hush-argument", target.0.path().display());
    assert_nothing_leaks(
        &target,
        "maelstrom:echo --nemesis kill",
        &nodes,
        &["fatal: *** is wrong"],
    );
}

#[test]
fn a_failure_that_is_saved_elsewhere_finds_its_target_without_an_absolute_path() {
    let target = Target::new(IDLE_NODE, &[("tests/finally_a", "exit 1")]);
    let other = Target::new("", &[]);
    let file = target.0.path().join("my.toml");
    other.expect(&format!("check {} --cases 1 --save saved", file.display()), 1, "FAILED");
    let saved = files_below(&other.0.path().join("saved")).remove(0);
    assert!(!fs::read_to_string(&saved).expect("it was saved").contains(" /"));
    other.expect(&format!("replay {}", saved.display()), 1, "same failure");
}
