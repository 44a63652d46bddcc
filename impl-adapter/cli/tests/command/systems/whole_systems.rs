//! Target files with roles, test commands, assertions and upgrades.

mod account;
mod controls;
mod object_store;
mod probes;
mod report_limits;
mod short_reports;
mod traffic;
mod warm_starts;

use super::{command, text};
use schism_live::processes::System;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use tempfile::TempDir;

/// The start of each script. `assert KIND CONDITION MESSAGE` reports an assertion.
const PRELUDE: &str = r#"#!/bin/sh
assert() {
  echo "{\"antithesis_assert\":{\"assert_type\":\"$1\",\"condition\":$2,\"message\":\"$3\"}}" >"$ANTITHESIS_SDK_LOCAL_OUTPUT"
}
"#;
pub(super) const IDLE_NODE: &str =
    "nodes = 1\nstart = 'sleep 9999'\nsurvives = ''\ntests = 'tests'";

/// A folder with the target file `my.toml`.
pub(super) struct Target(pub TempDir);

impl Target {
    pub(super) fn new(keys: &str, scripts: &[(&str, &str)]) -> Target {
        let target = Target(tempfile::tempdir().expect("there is room"));
        fs::create_dir(target.0.path().join("tests")).expect("there is room");
        target.write("my.toml", keys);
        for (name, script) in scripts {
            target.write_program(name, &format!("{PRELUDE}{script}\n"));
        }
        target
    }

    pub(super) fn write_program(&self, name: &str, content: &str) {
        self.write(name, content);
        let mode = fs::Permissions::from_mode(0o755);
        fs::set_permissions(self.0.path().join(name), mode).expect("we own it");
    }

    pub(super) fn write(&self, name: &str, content: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().expect("it is in the folder")).expect("there is room");
        fs::write(path, content).expect("there is room");
    }

    /// Checks the exit code and the words of the report, and returns these.
    #[track_caller]
    pub(super) fn expect(&self, arguments: &str, code: i32, expected: &str) -> String {
        let mut command = command(&arguments.split(' ').collect::<Vec<&str>>(), self.0.path());
        if arguments.starts_with("replay") {
            // This ends the runs that only explain a failure.
            command.env("PROPTEST_MAX_SHRINK_TIME", "1");
        }
        command.env("XDG_CACHE_HOME", self.0.path().join("cache"));
        let output = command.env("SCHISM_SABOTAGE", "0").output().expect("it runs");
        let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
        let found = output.status.code();
        assert!(found == Some(code) && report.contains(expected), "{found:?}: {report}");
        report
    }

    #[track_caller]
    pub(super) fn replay(&self, schedule: &str, code: i32, expected: &str) -> String {
        self.write("steps", &format!("# time virtual\n# format 5\n{schedule}"));
        self.expect("replay steps --target my.toml --log", code, expected)
    }

    #[track_caller]
    pub(super) fn check(&self, options: &str, code: i32, expected: &str) -> Value {
        let common = "check my.toml --seed 1 --jobs 1 --no-save --json result.json";
        self.expect(&format!("{common} {options}"), code, expected);
        let result = fs::read(self.0.path().join("result.json")).expect("it was written");
        serde_json::from_slice(&result).expect("it is JSON")
    }
}

/// The actions of the shrunk schedule.
pub(super) fn actions(result: &Value) -> Vec<String> {
    let schedule = result["counterexample"]["schedule"].as_str().expect("it has failed");
    let action = |line: &str| Some(line.trim().split_once("  ")?.1.trim().to_owned());
    schedule.lines().skip(1).filter_map(action).collect()
}

#[test]
fn the_assertions_of_a_node_decide_the_verdict() {
    let keys = "survives = 'crashes'\n[roles.db]\nstart = '{here}/node'\nready = 'test -e up'";
    for (second_life, code, expected) in [
        ("assert always true kept", 0, "passed"),
        ("assert always false kept", 1, "The assertion `kept` failed in db."),
        ("assert always maybe kept", 3, "an assertion of db cannot be read"),
    ] {
        let node = format!("[ -e up ] && {second_life}; assert always true kept; >up; sleep 9999");
        let target = Target::new(keys, &[("node", &node)]);
        target.replay("nodes 1 quiet survives crashes; @0ms crash db", code, expected);
    }
}

#[test]
fn a_failed_assertion_of_a_shared_preparation_is_no_pass() {
    let keys = format!("{IDLE_NODE}\nprepare = '{{here}}/prepare'\nprepare-once = true");
    let scripts = [("prepare", "assert always false early"), ("tests/finally_a", "")];
    Target::new(&keys, &scripts).replay("nodes 1 quiet", 3, "The assertion `early` failed");
}

#[test]
fn a_search_lists_the_conditions_that_it_has_reached() {
    let test = "assert sometimes true easy; assert sometimes false hard";
    let target = Target::new(IDLE_NODE, &[("tests/finally_a", test)]);
    let result = target.check("--cases 2", 0, "reached easy 2 · never happened: hard");
    assert_eq!(result["reached"], serde_json::json!({ "easy": 2, "hard": 0 }));
    assert_eq!(result["evidence"]["commands"], 2);
}

#[test]
#[ignore = "needs real time and redis-server"]
fn real_time_refuses_what_only_virtual_time_can_do() {
    let node = "assert always false early; exec redis-server --port $1 --bind 127.0.0.1";
    let keys = "nodes = 1\nstart = '{here}/node {port}'\nclient = 'redis'\npromise = 'recovers'";
    let target = Target::new(keys, &[("node", node), ("tests/finally_a", "")]);
    target.write("steps", "nodes 1 quiet; @0ms c0 -> n1 put k1 1");
    target.expect("replay steps --target my.toml", 1, "the assertion `early` failed");
    let real = "replay steps --target my.toml --time real --runs 1";
    target.expect(real, 1, "the assertion `early` failed");
    target.write("my.toml", IDLE_NODE);
    target.expect("check my.toml --time real", 2, "`tests` need virtual time");
}

#[test]
#[ignore = "needs cc"]
fn the_library_of_the_sdks_draws_new_numbers_after_a_snapshot() {
    let target = Target::new("survives = ''\n[roles.coin]\nstart = '{here}/coin'", &[]);
    target.write("coin.c", include_str!("coin.c"));
    let compiler =
        Command::new("cc").args(["coin.c", "-o", "coin"]).current_dir(&target.0).status();
    assert!(compiler.expect("cc runs").success());
    let reached = &target.check("--cases 16", 0, "passed")["reached"];
    assert!(reached["heads"].is_u64() && reached["tails"].is_u64(), "{reached}");
}

#[test]
fn roles_start_in_order_with_their_names_variables_and_files() {
    let keys = "tests = 'tests'\nenv = { SHARED = 'top' }
        [roles.api]\nnodes = 2\nafter = 'schema'\nstart = '{here}/api'\nenv = { OWN = '{name}' }
        files = { 'etc/api.conf' = 'template' }\nport = 80\nready = 'true'
        [roles.schema]\nonce = true\nafter = 'db'\nstart = 'test -e up'
        [roles.db]\nstart = \"sh -c 'sleep 1; >up; sleep 9999'\"\nready = 'test -e up'";
    let api = "echo $(uname -n) has $SHARED $OWN $(cat etc/api.conf); sleep 9999";
    let test = "echo found $(getent ahostsv4 api | grep -c STREAM) $(getent hosts db) $SHARED";
    let target = Target::new(keys, &[("api", api), ("tests/finally_a", test)]);
    target.write("template", "id={id} port={port} ${HOME}");
    let steps = "nodes 3 quiet survives crashes of api; @0ms crash api-2; @+0ms crash db";
    let report = target.replay(steps, 0, "api-2 has top api-2 id=2 port=80 ${HOME}");
    for part in ["found 2 198.18.0.1 db top", "`@+0ms crash db`: "] {
        assert!(report.contains(part), "{part}: {report}");
    }
    target.replay(&steps.replace("db", "dp"), 2, "no node of the target file is `dp`");
    target.expect("check my.toml --nodes 5", 2, "have 3 nodes, not 5");
}

#[test]
#[ignore = "needs redis-server"]
fn only_the_role_with_a_client_gets_requests_and_final_reads() {
    let keys = |sync: &str| {
        format!(
            "promise = 'linearizable'\nsurvives = 'crashes'\n[roles.master]\nstart = 'sleep 9999'
             [roles.store]\nclient = 'redis'\nstart = 'redis-server --port {{port}} {sync}'"
        )
    };
    let target = Target::new(&keys("--appendonly yes"), &[]);
    let result = target.check("--cases 3 --operations 4..8", 0, "passed");
    assert!(result["evidence"]["acknowledged_writes"].as_u64() > Some(0), "{result}");
    let steps = "nodes 2 quiet survives crashes; @0ms c0 -> store put k1 1; @+0ms crash store";
    Target::new(&keys(""), &[]).replay(steps, 1, "lost acknowledged write");
}

#[test]
fn a_test_that_ends_with_an_error_fails_with_its_output() {
    let scripts = [
        ("tests/first_fill", "echo 5 >/tmp/stock"),
        ("tests/serial_driver_sell", "echo $(($(cat /tmp/stock) - 2)) >/tmp/stock"),
        ("tests/finally_count", "echo left: $(cat /tmp/stock); [ $(cat /tmp/stock) -ge 0 ]"),
    ];
    let target = Target::new(IDLE_NODE, &scripts);
    let sales = |count| format!("nodes 1 quiet{}", "; @0ms run serial_driver_sell".repeat(count));
    target.replay(&sales(2), 0, "left: 1");
    target.replay(&sales(3), 1, "finally_count ended (exit status: 1). Its last output: left: -1");
}

#[test]
#[ignore = "takes some seconds"]
fn a_search_shrinks_the_runs_of_tests() {
    let driver = "mkdir /tmp/lock || assert always false alone; sleep 1; rmdir /tmp/lock";
    let target = Target::new(IDLE_NODE, &[("tests/parallel_driver_a", driver)]);
    let steps = actions(&target.check("--cases 20", 1, "the assertion `alone` failed"));
    assert_eq!(steps.len(), 2, "{steps:?}");
    Target::new(IDLE_NODE, &[("tests/serial_driver_a", driver)]).check("--cases 5", 0, "passed");
}

#[test]
fn each_run_of_a_test_has_random_numbers_of_its_own() {
    let test = "echo drawn=$(od -An -N8 -tx8 /dev/urandom | tr -d ' ')";
    let target = Target::new(IDLE_NODE, &[("tests/anytime_a", test)]);
    let draws = |steps: &str| -> BTreeSet<String> {
        let report = target.replay(&format!("nodes 1 quiet; {steps}"), 0, "drawn=");
        report.split(' ').filter(|word| word.starts_with("drawn=")).map(str::to_owned).collect()
    };
    let both = draws("@0ms run anytime_a seed 1; @0ms run anytime_a seed 2");
    assert_eq!(both.len(), 2);
    assert!(both.is_superset(&draws("@5ms run anytime_a seed 2")));
}

#[test]
fn only_an_eventual_test_follows_a_driver_that_never_ends() {
    for (name, code, expected) in
        [("eventually_b", 1, "failed"), ("finally_b", 3, "finally_b never ran")]
    {
        let scripts =
            [("tests/singleton_driver_a", "sleep 9999"), (&format!("tests/{name}"), "false")];
        let steps = "nodes 1 quiet; @0ms run singleton_driver_a";
        Target::new(IDLE_NODE, &scripts).replay(steps, code, expected);
    }
}

/// A node that cannot read the files of a later version.
fn versioned(claim: &str) -> Target {
    let keys = format!(
        "nodes = 2\nstart = '{{here}}/node 1'\ntests = 'tests'\nsurvives = '{claim}'
         ready = 'test -e format'\n[upgraded]\nstart = '{{here}}/node 2'"
    );
    let node = "[ -e format ] && [ $(cat format) -gt $1 ] && echo too new && exit 1
        echo $1 >format; echo version $1; exec sleep 9999";
    Target::new(&keys, &[("node", node), ("tests/finally_a", "")])
}

#[test]
fn an_upgrade_lasts_until_the_downgrade() {
    let steps = "nodes 2 quiet survives crashes upgrades downgrades; @0ms upgrade n2; @1s crash n2";
    let target = versioned("");
    assert_eq!(target.replay(steps, 0, "passed").matches("n2 ┆ version 2").count(), 2);
    target.replay(&steps.replace("crash n2", "downgrade n2"), 1, "too new");
}

#[test]
#[ignore = "takes some seconds"]
fn a_search_goes_back_only_if_the_claim_allows_that() {
    versioned("crashes upgrades").check("--cases 8 --verbose", 0, "· upgrades ");
    let steps = actions(&versioned("upgrades downgrades").check("--cases 20", 1, "too new"));
    let words: Vec<&str> = steps.iter().filter_map(|step| step.split(' ').next()).collect();
    assert_eq!(words, ["upgrade", "downgrade"]);
}

#[test]
fn a_pass_says_if_an_upgrade_changes_no_program() {
    let keys =
        "nodes = 1\nstart = 'node'\npath = '{here}/old'\ntests = 'tests'\nsurvives = 'upgrades'
        upgraded.path = '{here}/new:{here}/old'";
    for (new, is_noted) in [("new/node", false), ("new/bin/node", true)] {
        let node = "exec sleep 9999";
        let target = Target::new(keys, &[("old/node", node), (new, node), ("tests/finally_a", "")]);
        let report = target.expect("check my.toml --seed 1 --jobs 1 --cases 2", 0, "passed");
        assert_eq!(report.contains("untested a new version"), is_noted, "{report}");
    }
}

#[test]
fn mistakes_in_the_parts_of_a_file_are_named() {
    let target = Target::new("", &[("tests/paralel_driver_a", "")]);
    let db = "[roles.db]\nstart = 'db'";
    for (keys, expected) in [
        (format!("{db}\nafter = 'bd'"), "there is no role `bd`"),
        (format!("{db}\nafter = 'db'"), "wait in a cycle"),
        (format!("{db}\nsurvives = 'crashes'"), "write it above the first table"),
        (format!("{db}\nprot = 1"), "[roles.db]: unknown field `prot`"),
        (format!("{db}\nonce = true"), "expected one that does not run `once`"),
        (format!("{db}\nnodes = 17"), "16"),
        (format!("{db}\nfiles = {{ '../x' = 'my.toml' }}"), "within the folder of the node"),
        (format!("{db}\nupgraded = {{ nodes = 2 }}"), "an upgrade cannot change it"),
        (format!("time = 'real'\n{db}"), "`roles` need virtual time"),
        (format!("tests = 'tests'\n{db}"), "`paralel_driver_a` must begin with one of first_"),
        ("[roles.leader]\nstart = 'db'".to_owned(), "has another meaning"),
        ("[roles.n1]\nstart = 'db'".to_owned(), "expected a host name"),
        ("nodes = 1\nstart = 'db'".to_owned(), "missing field `client`"),
    ] {
        let error = System::parse_in(target.0.path(), &keys, &[]).expect_err(&keys).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
#[ignore = "needs etcd and python3"]
fn soak_the_tests_of_etcd_notice_wrong_answers() {
    for (test, from, to, expected) in [
        ("watch", "nothing", "nothing", "passed"),
        ("watch", r#""type":"DELETE","#, "", "a watch has exactly the changes"),
        ("watch", r#"("events":.)(.*)(.}})"#, r"\1\2,\2\3", "a watch has"),
        ("watch", r#""prev_kv":(\{)"#, r#""other":\1"#, "has the previous value"),
        ("watch", r#".*"events".*\n"#, "", "a watch gets all changes after the faults"),
        ("lease", "lease/keepalive", "lease/timetolive", "a keep-alive finds a lease"),
        ("transactions", r#""succeeded":true,"#, "", "takes the right branch"),
        ("transactions", r#""DESCEND""#, r#" "ASCEND""#, "a read is sorted"),
        ("lease", "lease/revoke", "lease/timetolive", "a revoked lease has no keys"),
        ("compaction", "kv/compaction", "maintenance/status", "compacted revision cannot be read"),
    ] {
        let keys = format!(
            "extends = 'etcd-api'\nnodes = 1\nenv = {{ SCHISM_NODES = '{{host}}:{{sidecar_port}}' }}
             sidecar = ['/usr/bin/python3', '{{here}}/proxy.py', '{{sidecar_port}}', '{{port}}', '{from}', '{to}']"
        );
        let target = Target::new(&keys, &[]);
        target.write("proxy.py", include_str!("rewriting_proxy.py"));
        let run = |seed| format!("; @+1s run parallel_driver_{test}.py seed {seed}");
        let steps = format!("nodes 1 quiet{}", (1..=5).map(run).collect::<String>());
        target.replay(&steps, i32::from(expected != "passed"), expected);
    }
}
