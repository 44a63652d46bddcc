//! Target files in the simulator.

use super::{LOST_WRITE, command, text};
use schism::check::CheckVerdict;
use schism_live::processes::System;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

const REDIS_AOF: &str = include_str!("../../../systems/redis-aof.toml");
const REDIS_EVERYSEC: &str = include_str!("../../../systems/redis-aof-everysec.toml");
const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/command/systems");
const PUT: &str = "nodes 1 quiet; @0ms c0 -> n1 put k1 1";

/// Returns the exit code and the words of the report.
fn run(arguments: &[&str], folder: &Path) -> (i32, String) {
    let mut command = command(arguments, folder);
    // This ends the runs that only explain a failure.
    let output = command.env("PROPTEST_MAX_SHRINK_TIME", "1").output().expect("it runs");
    let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    (output.status.code().expect("it exits"), report)
}

/// Replays a schedule in virtual time, without a trial, and returns the words of the report.
#[track_caller]
fn assert_verdict(target: &str, schedule: &str, code: i32, expected: &str) -> String {
    let folder = tempfile::tempdir().expect("there is room");
    fs::write(folder.path().join("my.toml"), target).expect("there is room");
    fs::write(folder.path().join("steps"), format!("# time virtual\n{schedule}"))
        .expect("there is room");
    let (found, report) = run(&["replay", "steps", "--target", "my.toml"], folder.path());
    assert!(found == code && report.contains(expected), "{found}: {report}");
    report
}

/// A single Redis whose command begins with this script.
fn redis_after(script: &str) -> String {
    format!(
        "extends = 'redis-aof'\nstart = \"sh -c '{script} redis-server --port {{port}} --appendonly yes'\""
    )
}

#[test]
#[ignore = "needs redis-server"]
fn a_test_finds_an_unsynced_write_and_replays_it_from_its_file() {
    let folder = tempfile::tempdir().expect("there is room");
    let check = |file: &str, cases: u64| {
        let system = System::parse(file, &[("redis-aof", REDIS_AOF)]).expect("it is valid");
        let mut check = system.simulate().expect("Redis can be simulated").seed(1).cases(cases);
        check = check.operations(3..=6).faults(1..=2);
        check.settings().save = Some(folder.path().to_owned());
        check.try_run(&mut |_| {}).expect("it runs")
    };
    let safe = check(REDIS_AOF, 3);
    assert_eq!(safe.verdict, CheckVerdict::Pass, "{}", safe.report);
    for cases in [50, 1] {
        let broken = check(REDIS_EVERYSEC, cases);
        assert_eq!(broken.verdict, CheckVerdict::Fail, "{}", broken.report);
        let steps = broken.report.lines().filter(|line| line.trim_start().starts_with('@'));
        assert!((2..=3).contains(&steps.count()), "{}", broken.report);
        assert!(broken.report.contains("two runs gave the same trace"), "{}", broken.report);
    }
}

#[test]
#[ignore = "needs redis-server"]
fn a_failover_loses_the_writes_that_no_replica_has_confirmed() {
    assert_verdict("extends = 'redis'", LOST_WRITE, 1, "lost acknowledged write: put k1 1");
    let safe = || {
        let report = assert_verdict("extends = 'redis-wait'", LOST_WRITE, 0, " trace ");
        report.rsplit_once(" trace ").map(|(_, rest)| rest[..16].to_owned())
    };
    assert_eq!(safe(), safe());
}

#[test]
#[ignore = "needs redis-server"]
fn a_backup_is_restored_on_other_machines() {
    let steps = format!("{PUT}; @+0ms backup n1");
    for (backup, code, expected) in [
        ("redis-cli -p {port} --rdb {backup}", 0, "passed"),
        ("cp dump.rdb {backup}", 1, "the backup of n1 lacks put k1 1"),
    ] {
        let target = format!(
            "nodes = 1\nclient = 'redis'\npromise = 'linearizable'\nstart = 'redis-server --port {{port}}'
             setup = 'redis-cli -p {{port}} save'\nbackup = '{backup}'\nrestore = 'cp {{backup}} dump.rdb'"
        );
        assert_verdict(&target, &steps, code, expected);
    }
}

#[test]
#[ignore = "needs redis-server"]
fn a_node_that_ends_by_itself_fails_with_its_last_output() {
    let target = redis_after("[ -e started ] && echo no second start && exit 7; touch started;");
    let steps = "nodes 1 quiet survives crashes; @0ms crash n1";
    let report = assert_verdict(&target, steps, 1, "n1 ended (exit status: 7)");
    assert!(report.contains("no second start"), "{report}");
}

#[test]
#[ignore = "needs redis-server"]
fn a_prepared_folder_has_the_last_contents_and_times_of_its_files_in_each_life() {
    let prepare = "echo a long first text > one; echo second > one; ln one two; touch -d @1000 one; \
                   echo gone > three; rm three; echo x > hole; truncate -s 9000 hole; echo y >> hole";
    let verify = "[ $(cat two) = second -a $(stat -c %Y one) = 1000 -a ! -e three ] || exit 7; \
                  [ $(stat -c %s hole) = 9002 -a $(tr -dc xy < hole) = xy ] || exit 8;";
    let target =
        format!("{}\nprepare-once = true\nprepare = \"sh -c '{prepare}'\"", redis_after(verify));
    let steps = "nodes 1 quiet survives crashes; @0ms crash n1";
    assert_verdict(&target, steps, 0, "passed");
}

#[test]
#[ignore = "needs redis-server"]
fn nodes_that_run_in_step_read_different_times() {
    let folder = tempfile::tempdir().expect("there is room");
    // The sync outlasts the sleep, so all nodes continue at the same moment.
    let target = redis_after("echo > file; sync file; sleep 0.00015; date +wall=%s%6N;");
    fs::write(folder.path().join("my.toml"), format!("{target}\npromise = 'recovers'"))
        .expect("there is room");
    let steps = "# time virtual\nnodes 3 quiet survives crashes; @0ms restart-all";
    fs::write(folder.path().join("steps"), steps).expect("there is room");
    let (_, log) = run(&["replay", "steps", "--target", "my.toml", "--log"], folder.path());
    let times: BTreeSet<&str> = log.split(' ').filter(|word| word.starts_with("wall=")).collect();
    // The log has the first and the second start of each node.
    assert_eq!(times.len(), 6, "{log}");
}

#[test]
#[ignore = "needs redis-server"]
fn a_call_that_is_not_simulated_gives_no_verdict() {
    let target = redis_after("[ -e started ] && ipcmk -Q; touch started;");
    let steps = "nodes 1 quiet survives crashes; @0ms crash n1";
    assert_verdict(&target, steps, 3, "msgget");
}

#[test]
#[ignore = "needs redis-server"]
fn a_denied_call_gives_no_verdict_only_if_the_node_then_fails() {
    let steps = "nodes 1 quiet survives crashes; @0ms crash n1";
    let after = |script: &str| redis_after(&format!("[ -e started ] && {script}; touch started;"));
    assert_verdict(&after("unshare --user true"), steps, 0, "passed");
    let reason = "failed right after it asked for `unshare`";
    assert_verdict(&after("exec unshare --user true"), steps, 3, reason);
    // The first start shows that the node can do without the call.
    let always = redis_after("unshare --user true; [ -e started ] && exit 1; touch started;");
    assert_verdict(&always, steps, 1, "exit");
}

#[test]
#[ignore = "needs redis-server"]
fn a_failed_start_names_its_cause() {
    assert_verdict(&redis_after("echo no licence; exit 1;"), PUT, 3, "no licence");
}

#[test]
#[ignore = "needs Debian's zookeeper, and python3"]
fn soak_zookeeper_keeps_its_writes() {
    let target = format!("extends = '{FILES}/zookeeper.toml'");
    let steps = "nodes 3 quiet survives crashes down:1
        @0ms c0 -> n1 put k1 1; @+0ms crash n3; @+1500ms c0 -> n2 put k1 2; @+0ms c0 -> n1 get k1";
    assert_verdict(&target, steps, 0, "3 writes acknowledged");
}

#[test]
#[ignore = "needs etcd"]
fn soak_a_failure_of_etcd_replays_exactly() {
    let steps = "nodes 3 quiet survives partitions
        @0ms isolate n1; @+300ms c0 -> n2 put k1 1; @+0ms c0 -> n1 get k1";
    let folder = tempfile::tempdir().expect("there is room");
    fs::write(folder.path().join("steps"), steps).expect("there is room");
    let digest = || {
        let arguments = ["replay", "steps", "--target", "etcd-serializable", "--explain"];
        let output = command(&arguments, folder.path()).output().expect("it runs");
        let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
        assert_eq!(output.status.code(), Some(1), "{report}");
        assert!(report.contains("The run passes without step 1 (isolate n1)"), "{report}");
        report.rsplit_once(" trace ").map(|(_, rest)| rest[..16].to_owned())
    };
    assert_eq!(digest().expect("the report has one"), digest().expect("the report has one"));
}

#[test]
#[ignore = "needs go"]
fn soak_a_store_in_go_with_tls_loses_writes_unless_it_syncs() {
    let folder = tempfile::tempdir().expect("there is room");
    let program = folder.path().join("store").display().to_string();
    let build = ["build", "-o", &program, &format!("{FILES}/tls_store.go")];
    assert!(Command::new("go").args(build).status().expect("go should be installed").success());
    let steps = "nodes 2 quiet survives power-loss; @0ms c0 -> n2 put k1 1; @+0ms power-loss n1";
    for (mode, code, expected) in [("syncs", 0, "passed"), ("lazy", 1, "lost acknowledged write")] {
        let target = format!(
            "nodes = 2\nclient = 'http /{{key}}'\npromise = 'linearizable'\nmember = '{{public_port}}'
             start = '{program} {mode} {{port}} {{peer_port}} {{each_member}}'"
        );
        assert_verdict(&target, steps, code, expected);
    }
}

#[test]
#[ignore = "needs go"]
fn soak_the_facts_of_a_store_in_go_show_that_it_forgets_votes() {
    const HOWTO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/howto");
    let folder = tempfile::tempdir().expect("there is room");
    let read = |name: &str| fs::read_to_string(format!("{HOWTO}/{name}")).expect("it exists");
    let write = |name: &str, text: &str| {
        fs::write(folder.path().join(name), text).expect("there is room");
    };
    for name in ["store.go", "pattern.toml", "patterns.toml", "facts.toml"] {
        write(name, &read(&format!("gostore/{name}")));
    }
    let build = Command::new("go").args(["build", "store.go"]).current_dir(&folder).status();
    assert!(build.expect("go should be installed").success());

    // The page shows a part of each report, in this order.
    let page = read("../reference/facts.md");
    let mut outputs = page.split("```text\n").skip(1).filter_map(|rest| rest.split("```").next());
    let mut check = |target: &str, code: i32| {
        let arguments = ["check", target, "--cases=20", "--seed=1", "--verbose", "--no-save"];
        let output = command(&arguments, folder.path()).output().expect("it runs");
        let report = text(&output);
        assert_eq!(output.status.code(), Some(code), "{report}");
        let shown = outputs.next().expect("the page shows it");
        assert!(report.contains(shown), "{shown}is not in\n{report}");
    };
    check("pattern.toml", 0);
    check("patterns.toml", 0);
    check("facts.toml", 1);
    write("pattern.toml", &read("gostore/pattern.toml").replace(r#""yes""#, r#""no""#));
    check("facts.toml", 0);
}

#[test]
#[ignore = "needs python3"]
fn a_proxy_must_serve_again_after_its_restart() {
    let store = "/../programs/src/processes/cluster/tests/forwarding_store.py";
    let target = |mode: &str| {
        format!(
            "nodes = 2\nclient = 'http /{{key}}'\nmember = '{{host}}:{{public_port}}'\n\
             promise = 'linearizable'\nsettle = '2s'\n\
             start = '/usr/bin/python3 -S \"{}{store}\" {mode} {{id}} {{host}} {{port}} {{members}}'",
            env!("CARGO_MANIFEST_DIR")
        )
    };
    let crash = "nodes 2 quiet survives crashes; @0ms c0 -> n1 put k1 1; @+100ms crash n2";
    assert_verdict(&target("correct"), crash, 0, "passed");
    assert_verdict(&target("stuck"), crash, 1, "serve clients. But n2 did not answer");
}

#[test]
#[ignore = "needs real time"]
fn a_program_that_starts_in_neither_time_gets_one_error() {
    let folder = tempfile::tempdir().expect("there is room");
    let target = "nodes = 1\nstart = \"sh -c 'echo cannot open {port}; exit 1'\"\n\
                  client = 'http /{key}'\npromise = 'linearizable'";
    fs::write(folder.path().join("MY.TOML"), target).expect("there is room");
    let (code, report) = run(&["check", "MY.TOML"], folder.path());
    assert_eq!((code, report.matches("ended while it started").count()), (2, 1), "{report}");
    assert!(report.contains("cannot open") && !report.contains("runs in real time"), "{report}");
}

#[test]
#[ignore = "needs redis-server"]
fn a_node_that_keeps_dying_is_called_so() {
    let target = redis_after("[ -e started ] && exit 7; touch started; exec") + "\nsettle = '3s'";
    let steps = "nodes 1 quiet survives crashes disk-errors; @0ms disk n1 fails its next sync; \
                 @+0ms c0 -> n1 put k1 1; @+2s crash n1";
    let report = assert_verdict(&target, steps, 1, "FAILED, n1 keeps dying");
    assert!(!report.contains("not ready"), "{report}");
}
