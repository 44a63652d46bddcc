//! A pass shows that its checks can fail, and a fix needs a system that has changed.

use super::Target;

/// Stores the path of each POST, and lists all of them. `store.py` is its storage.
const SERVICE: &str = r#"import socket
from storage.store import load, save
listener = socket.create_server(("", 80))
while True:
    with listener.accept()[0] as peer:
        method, path, *_ = peer.recv(999).decode().split() + ["", ""]
        if method == "POST":
            save(path)
        peer.sendall(f"HTTP/1.0 200 OK\r\n\r\n{load()}".encode())
"#;
const IN_MEMORY: &str = "paths = []\nsave = paths.append\nload = lambda: paths\n";
const ON_DISK: &str = "def save(path):\n    with open('paths', 'a') as file: file.write(path)
def load():\n    with open('paths', 'a+') as file: return file.seek(0) or file.read()\n";
const HELPER: &str = r#"call() {
  bash -c 'exec 3<>/dev/tcp/$0/80 && printf "$1 HTTP/1.0\r\n\r\n" >&3 && cat <&3' "$@" 2>/dev/null
}"#;
const DRIVER: &str = r#". "${0%/*}/../lib.sh"
for host in $HOSTS; do call $host "POST /a/$$" | grep -q 200 || exit 0; done; echo /a/$$ >>/tmp/sent"#;
const LISTED: &str = r#". "${0%/*}/../lib.sh"
for path in $(cat /tmp/sent); do for host in $HOSTS; do
  call $host "GET /a" | grep -q $path || { echo "a path is lost"; exit 1; }
done; done"#;

fn service(hosts: &[&str], store: &str, check: &str) -> Target {
    let role =
        |name| format!("roles.{name} = {{ port = 80, start = 'python3 -S {{here}}/api.py' }}\n");
    let keys = format!(
        "tests = 'tests'\nsurvives = 'crashes'\nlongest-timeout = '1s'\nenv.HOSTS = '{}'\n{}",
        hosts.join(" "),
        String::from_iter(hosts.iter().map(role))
    );
    let target =
        Target::new(&keys, &[("tests/serial_driver_add", DRIVER), ("tests/finally_listed", check)]);
    for (name, text) in [("api.py", SERVICE), ("storage/store.py", store), ("lib.sh", HELPER)] {
        target.write(name, text);
    }
    target
}

#[test]
#[ignore = "needs python3"]
fn every_output_says_whether_the_checks_noticed_a_control_case() {
    let options = "--cases 10 --html page.html --junit junit.xml";
    for (check, levels, result, text) in [
        (LISTED, "", "noticed", "the checks noticed when the services forgot their data"),
        (
            "true",
            "weak-checks = 'warn'",
            "unnoticed",
            "weak-checks: this pass cannot show a loss of data; probably no check",
        ),
    ] {
        let target = service(&["api"], ON_DISK, check);
        target.write(
            "base.toml",
            &std::fs::read_to_string(target.0.path().join("my.toml")).expect("it exists"),
        );
        target.write("my.toml", &format!("extends = 'base.toml'\nwarnings = {{ {levels} }}"));
        let json = target.check(options, 0, text);
        assert_eq!(
            (&json["control"]["result"], &json["control"]["cases"]),
            (&result.into(), &1.into())
        );
        assert_eq!(json["warnings"][0]["kind"] == "weak-checks", result == "unnoticed");
        let read = |name| std::fs::read_to_string(target.0.path().join(name)).expect("it exists");
        let page = read("page.html");
        assert!(page.split("</header>").any(|it| it.contains("<h1>") && it.contains(text)));
        assert!(read("junit.xml").contains("  control   the checks "));
    }
}

#[test]
#[ignore = "needs python3"]
fn checks_that_cannot_fail_give_no_pass() {
    let line = "add `warnings = { weak-checks = \"warn\" }`";
    let json = service(&["api"], ON_DISK, "true").check("--cases 10", 3, line);
    assert_eq!(json["control"]["cases"], 8);
    // Even a short search sees that no request had an effect.
    let health = ". ${0%/*}/../lib.sh; call api 'GET /health' | grep -q 200";
    service(&["api"], IN_MEMORY, health).check("--cases 2", 3, "no request had an effect");
}

#[test]
#[ignore = "needs python3"]
fn a_test_that_fails_after_any_restart_has_noticed_no_loss() {
    let check = ". ${0%/*}/../lib.sh; ! call api 'GET /a' | grep -q rebooted";
    // It stores nothing. Only a reboot removes a temporary file.
    let store = "import os\nsave = len
if not os.path.exists('installed'): open('installed', 'w'), open('/tmp/up', 'w')
load = lambda: '' if os.path.exists('/tmp/up') else 'rebooted'";
    let target = service(&["api"], store, check);
    let json = target.check("--cases 10", 0, "even if there is no data to forget");
    assert_eq!(json["control"]["result"], "unknown");
}

#[test]
fn a_failure_that_real_time_would_miss_is_no_reason_for_real_time() {
    for (node, text) in [
        ("sh -c 'kill -SEGV $$'; exec sleep 9999", "a process crashes"),
        ("exec 2>out.log; echo BUG >&2; exec sleep 9999", "a fatal line is logged"),
    ] {
        let keys = "nodes = 1\nstart = '{here}/node'\nready = 'true'\nfatal-log = ['^BUG']\ntests = 'tests'";
        let target = Target::new(keys, &[("node", node), ("tests/finally_wait", "sleep 1")]);
        target.expect("check my.toml --cases 2 --seed 1 --no-save --shrink-seconds 1ms", 1, text);
    }
}

/// Saves the loss after a crash of a role as `bug.schedule`.
fn save_loss(target: &Target, (nodes, role): (usize, &str)) {
    let steps = format!(
        "nodes {nodes} quiet survives crashes\n@0ms run serial_driver_add\n@1s crash {role}"
    );
    target.write("steps", &steps);
    target.expect("shrink steps --target my.toml --cases 1 --out bug.schedule", 0, "");
}

#[test]
#[ignore = "needs python3"]
fn only_a_change_of_the_system_is_a_fix() {
    let target = service(&["api"], IN_MEMORY, LISTED);
    save_loss(&target, (1, "api"));
    let replay = "replay bug.schedule --target my.toml --no-neighbours";
    target.write("lib.sh", &format!("{HELPER}\ncase $0 in *listed) exit 0 ;; esac"));
    target.expect(replay, 3, "this run lacks a request of the test that failed");
    target.write("lib.sh", &format!("{HELPER}\ngrep() {{ command grep \"$@\" || true; }}"));
    target.expect(replay, 3, "only its checks have changed, not the system");
    target.write("api.py", &format!("{SERVICE}# edited"));
    target.expect(replay, 3, "the run has the same trace, so the pass may be due to them");
    // No command names this module.
    target.write("storage/store.py", ON_DISK);
    target.write("lib.sh", &format!("{HELPER} # edited"));
    target.expect(replay, 0, "passes now");
}

#[test]
#[ignore = "needs python3"]
fn a_mark_covers_only_the_faults_of_its_role() {
    let target = service(&["billing", "desk"], IN_MEMORY, LISTED);
    save_loss(&target, (2, "billing"));
    let saved = std::fs::read_to_string(target.0.path().join("bug.schedule")).expect("it exists");
    let search = "check my.toml --cases 12 --seed 1 --jobs 1 --save marks --shrink-seconds 1";
    let format = schism_search::saved_failure::migrate::format_comment();
    let earlier = saved.replace(&format, "# format 8\n").replace("# checks", "#");
    for (mark, code, text) in [
        (earlier, 3, "it also occurred without `crashes` (billing), so that may be another bug"),
        (saved, 1, "it needs `crashes` (billing), and this run has `crashes` (desk)"),
    ] {
        target
            .write("marks/my.toml/a.schedule", &format!("# known-failure billing forgets\n{mark}"));
        target.expect(search, code, text);
    }
}

#[test]
#[ignore = "needs python3"]
fn shards_of_different_builds_form_no_search() {
    let target = service(&["api"], ON_DISK, LISTED);
    let run = |shard| {
        target.expect(
            &format!("check my.toml --cases 4 --jobs 1 --store runs --shard {shard}/2"),
            0,
            "",
        );
    };
    run(1);
    target.write("api.py", &format!("{SERVICE}# rebuilt"));
    run(2);
    target.expect("report runs", 3, "tested different builds");
}

#[test]
fn a_child_that_dies_of_a_trap_has_crashed() {
    let keys = "nodes = 1\nstart = 'sh {here}/node.sh'\ntests = 'tests'";
    let target = Target::new(keys, &[("tests/finally_wait", "sleep 2")]);
    for signal in ["TRAP", "SYS"] {
        target
            .write("node.sh", &format!("sh -c 'sleep 1; kill -{signal} $$; :' &\nexec sleep 9999"));
        target.replay("nodes 1 quiet", 1, &format!("had a SIG{signal}"));
    }
}

#[test]
#[ignore = "needs python3"]
fn a_silent_child_is_listed_unless_it_is_expected() {
    let child = "import os, signal, time
time.sleep(1)
if not os.fork():
    signal.raise_signal(signal.SIGXCPU)
time.sleep(9999)";
    for (key, is_listed) in [("", true), ("expected-exits = 'python3 SIGXCPU'", false)] {
        let keys =
            format!("nodes = 1\nstart = 'python3 -S {{here}}/node.py'\ntests = 'tests'\n{key}");
        let target = Target::new(&keys, &[("tests/finally_wait", "sleep 2")]);
        target.write("node.py", child);
        let report = target.replay("nodes 1 quiet", 0, "pass");
        assert_eq!(
            report.contains("`python3` that ended (signal: 24 (SIGXCPU))"),
            is_listed,
            "{report}"
        );
    }
}

#[test]
fn a_report_without_a_last_line_counts_wherever_it_goes() {
    let report = "printf '==7==ERROR: AddressSanitizer: heap-buffer-overflow on 0x1\\n  #0 0x5 in put a.c:1\\n'";
    for place in [">&2", ">out.log", "| cat >out.log", ">asan.$$.txt", "| grep -c . >/dev/null"] {
        let node = format!("sleep 0.1; {report} {place}; exec sleep 9999");
        let keys = "nodes = 1\nstart = '{here}/node'\ntests = 'tests'";
        let target = Target::new(keys, &[("node", &node), ("tests/finally_wait", "sleep 1")]);
        target.replay("nodes 1 quiet", 1, "heap-buffer-overflow");
    }
}

#[test]
fn a_digest_without_replicas_is_named() {
    let keys = format!("{}\ndigest = 'echo 7'", super::IDLE_NODE);
    let target = Target::new(&keys, &[("tests/finally_pass", "true")]);
    target.replay("nodes 1 quiet", 0, "the `digest` of n1, since no other node is its replica");
}

#[test]
fn an_exit_that_a_supervisor_now_hides_is_not_fixed() {
    let node = "if mkdir first; then sleep 9999; fi
if mkdir second; then echo 'the index is damaged' >&2; exit 1; fi; exec sleep 9999";
    let keys = "nodes = 1\nstart = '{here}/node'\nsurvives = 'crashes'\ntests = 'tests'";
    let target = Target::new(keys, &[("node", node), ("tests/finally_wait", "sleep 1")]);
    target.write("steps", "nodes 1 quiet survives crashes\n@1s crash n1");
    target.expect("shrink steps --target my.toml --cases 1 --out bug.schedule", 0, "");
    target.write("my.toml", &format!("{keys}\nrestart = 'always'"));
    let confirm = "confirm bug.schedule --target my.toml --cases 2 --seed 1 --jobs 1 --no-save";
    target.expect(confirm, 3, "a process still ends in that way");
}
