//! The paths, templates and secrets of a target file, and the errors of a set-up that fails.

use super::whole_systems::{IDLE_NODE, Target};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

const REPLAY: &str = "replay steps --target my.toml";

/// A target with the schedule `steps` and a test that passes.
fn idle(keys: &str, scripts: &[(&str, &str)]) -> Target {
    let target = Target::new(keys, &[&[("tests/finally_a", "")], scripts].concat());
    target.write("steps", "nodes 1 quiet");
    target
}

#[test]
fn path_comes_first_for_tests_and_all_commands() {
    let check = "[ $(basename x) = mine ]";
    let scripts = [("basename", "echo mine"), ("check", check), ("tests/finally_a", check)];
    let node = "start = 'sleep 9999'\nprepare = '{here}/check'";
    for path in ["{here}", "."] {
        for nodes in [format!("nodes = 1\n{node}"), format!("[roles.app]\n{node}")] {
            let keys = format!("tests = 'tests'\npath = '{path}'\n{nodes}");
            idle(&keys, &scripts).expect(REPLAY, 0, "passed");
        }
    }
    idle(IDLE_NODE, &scripts).expect(REPLAY, 1, "finally_a failed");
}

#[test]
fn an_activated_venv_does_not_change_the_trace() {
    let keys = "nodes = 1\ntests = 'tests'\npath = '{here}'\nstart = 'own-server'";
    let target = idle(keys, &[("own-server", "echo $PATH >path; sleep 9999")]);
    let trace = |path: String| {
        let mut command =
            super::command(&REPLAY.split(' ').collect::<Vec<&str>>(), target.0.path());
        let report = super::text(&command.env("PATH", path).output().expect("it runs"));
        report.lines().find(|line| line.starts_with("  trace")).expect(&report).to_owned()
    };
    let activated = format!("{}:/usr/bin:/bin", target.0.path().display());
    assert_eq!(trace(activated), trace("/usr/bin:/bin".to_owned()));
}

#[test]
fn the_key_path_comes_first_on_every_version() {
    let scripts = [("basename", "echo mine"), ("tests/finally_a", "[ $(basename x) = x ]")];
    let target = idle(&format!("{IDLE_NODE}\npath = '{{here}}'"), &scripts);
    target.expect(REPLAY, 1, "finally_a failed");
    target.write("steps", "# time virtual\n# format 5\nnodes 1 quiet");
    target.expect(REPLAY, 1, "finally_a failed");
}

#[test]
fn members_keep_their_quotes_in_files_and_lists() {
    let quoted = r#"file ["n1","n2"] list ["n1","n2"] plain n1,n2"#;
    let escaped = r#"file ["n1","n2"] list ["n1","n2"] plain "n1","n2""#;
    for (member, expected) in [(r#""n{id}""#, quoted), (r#"\"n{id}\""#, escaped)] {
        let keys = format!(
            "nodes = 2\ntests = 'tests'\nmember = '{member}'\nfiles = {{ peers = 'peers.in' }}
             start = '{{here}}/node [{{members}}] {{members}}'"
        );
        let target = idle(
            &keys,
            &[("node", r#"echo file "$(cat peers)" list "$1" plain "$2"; sleep 9999"#)],
        );
        target.write("peers.in", "[{members}]");
        target.write(
            "steps",
            "nodes 2 quiet survives crashes; @0ms crash n1; @1s restart n1; @2s restart n1",
        );
        target.expect(&format!("{REPLAY} --log"), 0, expected);
    }
}

#[test]
fn a_failure_names_the_scripts_and_templates_of_all_commands() {
    let keys = format!(
        "{IDLE_NODE}\npath = '{{here}}'\nprepare = 'sh {{here}}/configure.sh'
         ready = \"sh -c 'is-up && true'\"\nfiles = {{ conf = 'conf.in' }}"
    );
    let names = ["configure.sh", "is-up", "conf.in", "tests/helper_a"];
    let mut scripts = Vec::from(names.map(|name| (name, "")));
    scripts.extend([("tests/finally_a", "false"), ("unused.sh", "")]);
    let report = idle(&keys, &scripts).expect(REPLAY, 1, "finally_a failed");
    for name in names {
        assert!(report.contains(&format!("/{name} (hash")), "{name}: {report}");
    }
    assert!(!report.contains("unused.sh") && !report.contains("/sh ("), "{report}");
}

#[test]
fn a_script_that_cannot_run_is_named_with_the_cause() {
    for name in ["node", "tests/finally_a"] {
        let keys = IDLE_NODE.replace("sleep 9999", "{here}/node");
        let target = idle(&keys, &[("node", "sleep 9999")]);
        target.expect(REPLAY, 0, "passed");
        for (script, expected) in [
            ("#!/bin/sh\r\ntrue\r\n", "has Windows line ends (CRLF)"),
            ("#!/usr/bin/env sh\r\ntrue\r\n", "has Windows line ends (CRLF)"),
            ("\u{feff}#!/bin/bash\ntrue\n", "has a byte order mark"),
            ("#!/old/venv/bin/python\n", "names the interpreter /old/venv/bin/python"),
            ("#!/usr/bin/env no-such-language\n", "needs `no-such-language`"),
        ] {
            target.write(name, script);
            let report = target.expect(REPLAY, 2, &format!("{name} {expected}"));
            assert!(!report.contains("virtual time"), "{report}");
        }
        let mode = fs::Permissions::from_mode(0o644);
        fs::set_permissions(target.0.path().join(name), mode).expect("we own it");
        target.expect(REPLAY, 2, "is not executable; try `chmod +x`");
    }
}

#[test]
fn a_failed_set_up_gets_only_advice_that_can_help() {
    const ADVICE: [&str; 4] =
        ["write `{here}/node.sh`", "(CRLF)", "which is no folder", "virtual time"];
    for (keys, advice) in [
        ("start = 'sh node.sh'", Some(0)),
        ("start = 'sh {here}/windows.sh'", Some(1)),
        ("start = 'sh -c uvicorn'\npath = '{here}/venv/bin'", Some(2)),
        ("start = 'cat /no/such/file'", None),
    ] {
        let target = idle(
            &format!("nodes = 1\ntests = 'tests'\nready = 'false'\n{keys}"),
            &[("node.sh", "")],
        );
        target.write("windows.sh", "true\r\n");
        let report =
            target.expect(REPLAY, 2, "my.toml: the set-up failed: n1 ended while it started");
        let error = report.split_once("error:").expect("it has failed").1;
        let given: Vec<usize> =
            (0..ADVICE.len()).filter(|it| error.contains(ADVICE[*it])).collect();
        assert_eq!(given, Vec::from_iter(advice), "{report}");
    }
}

#[test]
fn a_failed_command_is_quoted_by_its_error() {
    let job = "echo 'Error: no such table' >&2; echo 'Runtime v20' >&2; false";
    let keys = format!("{IDLE_NODE}\nprepare = '{{here}}/job'");
    idle(&keys, &[("job", job)]).expect(REPLAY, 2, "job` failed: Error: no such table");
}

#[test]
fn no_message_and_no_file_has_a_password() {
    let leak = "echo \"error: $API_TOKEN $URL $1 $(cut -d' ' -f2 conf)\"";
    let common = "tests = 'tests'\nenv = { API_TOKEN = 'hush-1', URL = 'db://me:hush-2@db' }
        [roles.app]\nfiles = { conf = 'conf.in' }";
    let idle_app = "start = 'sleep 9999'";
    for (keys, test, code) in [
        ("start = '{here}/leak --password=hush-3'\nready = 'false'".to_owned(), "", 2),
        (format!("{idle_app}\nready = '{{here}}/leak --token=hush-3'"), "", 2),
        (
            format!(
                "{idle_app}\n[roles.job]\nonce = true\nenv = {{ PGPASSWORD = 'hush-3' }}\nstart = '{{here}}/leak'"
            ),
            "",
            2,
        ),
        (format!("{idle_app}\nclient-password = \"hush-3"), "", 2),
        (idle_app.to_owned(), "echo $API_TOKEN; assert always false $API_TOKEN", 1),
        (idle_app.to_owned(), "echo $API_TOKEN; no-such-program", 2),
    ] {
        let keys = format!("start-timeout = '50ms'\n{common}\n{keys}");
        let target = idle(&keys, &[("leak", &format!("{leak}; false")), ("tests/finally_a", test)]);
        target.write("conf.in", "requirepass hush-4");
        let report =
            target.expect(&format!("{REPLAY} --log --json out.json --html out.html"), code, "***");
        assert!(!report.contains("hush"), "{report}");
        let mut grep = Command::new("grep");
        grep.args(["-rl", "hush", "--exclude=my.toml", "--exclude=conf.in"]).current_dir(&target.0);
        assert_eq!(
            String::from_utf8_lossy(&grep.output().expect("grep runs").stdout),
            "",
            "{keys}"
        );
    }
}

/// The client of a counter that has no `put`. It refuses all requests to the node in its second argument.
const COUNTER_CLIENT: &str = r#"while read -r request; do
  case $request in
    *'"add"'*) answer='{"ok":null}' ;;
    *'"count"'*) answer='{"ok":1}' ;;
    *) answer='{"refused":true,"error":"unknown command"}' ;;
  esac
  [ $1 != $2 ] || answer='{"refused":true,"error":"go away"}'
  echo "$answer"
done"#;

fn counter(nodes: u32, refusing_node: u32, keys: &str) -> Target {
    let keys = format!(
        "nodes = {nodes}\nstart = 'sleep 9999'\nready = 'true'\nworkload = 'counter'\npromise = 'recovers'
         client = '{{here}}/client {{id}} {refusing_node}'\n{keys}"
    );
    let target = Target::new(&keys, &[("client", COUNTER_CLIENT)]);
    target.write("steps", &format!("nodes {nodes} quiet version 5; @0ms c0 -> n1 add k1 1"));
    target
}

#[test]
fn the_setup_and_catching_up_need_only_the_operations_of_the_workload() {
    const FAILOVER: &str =
        "promote = 'true'\nfollow = 'true'\nstart-timeout = '4s'\ntime = 'virtual'";
    counter(1, 0, "").expect(REPLAY, 0, "passed");
    counter(2, 0, FAILOVER).expect(REPLAY, 0, "passed");
    counter(2, 2, &format!("{FAILOVER}\nrequests = 'leader'")).expect(REPLAY, 0, "passed");
    counter(2, 2, FAILOVER).expect(REPLAY, 2, "n2 was not ready");
}

#[test]
fn a_repeated_refusal_is_not_tried_on_real_processes() {
    let report =
        counter(1, 1, "").expect(REPLAY, 2, "go away\"}. The nodes kept refusing that request");
    assert!(!report.contains("the same with real processes"), "{report}");
    assert!(report.contains("docs troubleshooting"), "{report}");
}

#[test]
fn a_failing_setup_command_is_repeated_with_backoff() {
    let keys = format!(
        "{IDLE_NODE}\nsetup = '{{here}}/setup'\nhealth = '{{here}}/health'\nstart-timeout = '15s'"
    );
    let setup = "echo >>attempts; [ -e begun ] || date +%s >begun; [ $(date +%s) -ge $(($(cat begun) + 10)) ]";
    let target = idle(&keys, &[("setup", setup), ("health", "[ $(wc -l <attempts) -le 50 ]")]);
    target.write("steps", "nodes 1 quiet version 5");
    target.expect(&format!("{REPLAY} --time virtual"), 0, "passed");
}

#[test]
fn each_node_has_its_own_run_directory_until_a_reboot() {
    let node = "set -e; mkdir /run/schism-test; set -C; echo $$ >/run/lock/schism-test; sleep 9999";
    let target = idle("nodes = 2\ntests = 'tests'\nstart = '{here}/node'", &[("node", node)]);
    let steps =
        |fault| format!("nodes 2 quiet version 5 survives crashes power-loss; @1s {fault} n1");
    target.replay(&steps("power-loss"), 0, "passed");
    target.replay(&steps("crash"), 1, "File exists");
}

#[test]
fn removing_a_file_that_a_reboot_may_have_kept_is_not_reading_it() {
    const STEPS: &str =
        "nodes 1 quiet version 5 survives power-loss; @1s power-loss n1; @2s restart n1";
    for (command, code, text) in [("rm -f", 0, "passed"), ("! test -e", 3, "held synced data")] {
        let node =
            format!("{command} /tmp/scratch; echo a >/tmp/scratch; sync /tmp/scratch; sleep 9999");
        let keys = "nodes = 1\ntests = 'tests'\ntime = 'virtual'\nstart = '{here}/node'";
        idle(keys, &[("node", &node)]).replay(STEPS, code, text);
    }
}

#[test]
#[ignore = "takes some seconds"]
fn a_real_set_up_says_at_once_for_what_it_waits() {
    let keys = "nodes = 1\nclient = 'redis'\npromise = 'recovers'\nstart-timeout = '4s'
        start = '{here}/node --password hush-1'";
    let target = idle(keys, &[("node", "echo \"cannot log in with $2\"; sleep 9999")]);
    let report = target.expect(REPLAY, 2, "the same with real processes, since that one failed");
    assert!(report.contains("waiting up to 4s (`start-timeout`): n1 "), "{report}");
    assert!(!report.contains("hush") && !report.contains("runs in real time"), "{report}");
    // That line is printed once. On a busy machine, it comes from the trial in virtual time.
    let waiting = "waiting up to 4s (`start-timeout`): n1 does not listen";
    let report = target.expect(&format!("{REPLAY} --time real"), 2, waiting);
    assert!(!report.contains("hush"), "{report}");
}

#[test]
#[ignore = "needs real time, redis-server and user namespaces"]
fn only_real_time_needs_nft() {
    let keys = "nodes = 1\nnetwork = 'namespaces'\nclient = 'redis'\npromise = 'linearizable'
        start = 'redis-server --port {port} --protected-mode no'";
    let target = idle(keys, &[]);
    target.write("steps", "nodes 1 quiet; @0ms c0 -> n1 put k1 1; @+0ms c0 -> n1 get k1");
    // `/usr/sbin` is searched whatever `PATH` says.
    let script = r#"for nft in $(PATH=$PATH:/usr/sbin:/sbin which -a nft); do mount --bind /dev/null $nft; done; exec "$@""#;
    for (time, code, expected) in [("virtual", 0, "passed"), ("real", 2, "namespaces need")] {
        let mut command = Command::new("unshare");
        command.args([
            "--map-root-user",
            "--mount",
            "sh",
            "-c",
            script,
            "sh",
            env!("CARGO_BIN_EXE_schism"),
        ]);
        command.args(REPLAY.split(' ')).args(["--time", time]).current_dir(&target.0);
        let output = command.env_remove("CARGO_TARGET_DIR").output().expect("unshare runs");
        let report = super::text(&output);
        assert!(output.status.code() == Some(code) && report.contains(expected), "{report}");
    }
}
