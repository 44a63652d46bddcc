//! Checks a small Maelstrom node in Python: it passes each workload, and each planted bug is found.

use crate::support::Folder;
use std::process::Command;
use std::sync::LazyLock;

const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../programs/src/maelstrom/tests/node.py");

/// The interpreter itself. The `python3` of a version manager is a script that starts many processes.
static PYTHON: LazyLock<String> = LazyLock::new(|| {
    let output = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
    String::from_utf8_lossy(&output.expect("python3 should be installed").stdout).trim().to_owned()
});

/// Runs the command for nodes in this mode, and returns its output.
#[track_caller]
fn expect(folder: &Folder, words: &str, mode: &str, code: i32, text: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_schism"));
    command.args(words.split_whitespace()).args(["--", &PYTHON, "-S", NODE]).args(mode.split(' '));
    command.env("SCHISM_VERBOSE", "1");
    if !words.contains("--shrink-seconds") {
        // This also ends the runs that only explain a failure.
        command.env("PROPTEST_MAX_SHRINK_TIME", "1");
    }
    let ran = command.current_dir(&folder.0).output().expect("the command was built");
    let output = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
    let joined = output.split_whitespace().collect::<Vec<&str>>().join(" ");
    assert!(
        ran.status.code() == Some(code) && joined.contains(text),
        "{words} -- {mode}\n{output}"
    );
    output
}

#[test]
#[ignore = "needs real time and python3"]
fn a_node_that_relies_on_the_messages_of_maelstrom_passes_each_workload() {
    let folder = Folder::new("maelstrom-passes");
    for (workload, mode) in [
        ("echo --nodes 1", "slow"),
        ("unique-ids --nodes 1 --first-node n1 --availability total", "n1"),
        ("broadcast --nodes 2 --nemesis partition", ""),
        ("g-set --nodes 1", "set"),
        ("g-counter --nodes 1", ""),
        ("pn-counter --nodes 1", ""),
        ("kafka --nodes 1 --operations 200", ""),
        ("txn-list-append --nodes 1", ""),
        ("txn-rw-register --nodes 2 --faults 0 --consistency-models read-committed", "alone"),
    ] {
        expect(
            &folder,
            &format!("check maelstrom:{workload} --cases 1 --seed 1"),
            mode,
            0,
            "passed",
        );
    }
    let load = "check maelstrom:kafka --node-count 2 --concurrency 2n --time-limit 0.5 --rate 200";
    let report = expect(&folder, load, "", 0, "msgs-per-op: min 1");
    assert!(report.contains("runs in real time: measurements need"), "{report}");
    expect(&folder, &format!("{load} --time virtual"), "", 0, "msgs-per-op: min 1");
    folder.file("one.schedule", "nodes 2; @+0ms c0 -> n1 broadcast 7");
    let limit = "replay one.schedule --target maelstrom:broadcast --within gauge.msgs-per-op=0";
    let report = expect(&folder, limit, "", 1, "msgs-per-op of the cluster was");
    assert!(report.contains(" in the whole cluster"), "{report}");
}

#[test]
#[ignore = "needs real time and python3"]
fn mistakes_in_the_setup_are_errors() {
    let folder = Folder::new("maelstrom-setup");
    for (flags, mode, text) in [
        ("", "wrong-client", "no such `dest`"),
        ("", "no-src", "no such `src`"),
        ("", "unsupported", "not written yet"),
        ("", "n1", "AssertionError"),
        ("--topology line", "", "echo has no such option"),
    ] {
        for time in ["real", "virtual"] {
            let check = format!("check maelstrom:echo --nodes 1 --time {time} {flags}");
            expect(&folder, &check, mode, 2, text);
        }
    }
}

#[test]
#[ignore = "needs python3"]
fn generated_cases_have_load_and_polls_of_several_keys() {
    let folder = Folder::new("maelstrom-load");
    let check = "check maelstrom:kafka --nodes 1 --operations 80 --seed 1 --no-save";
    expect(&folder, check, "keeps-10", 1, "two messages have one offset");
    expect(&folder, check, "one-key", 1, "FAILED");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_saved_failure_keeps_its_options_and_the_logs_of_the_nodes() {
    let folder = Folder::new("maelstrom-saved");
    let check = "check maelstrom:unique-ids --nodes 2 --first-node n1 --seed 1 \
                 --time real";
    let report = expect(&folder, check, "alone n1", 1, "--first-node n1 -- /");
    let replay = format!("replay {} --runs 1", saved_file(&report));
    let report = expect(&folder, &replay, "alone n1", 1, "got the id");
    assert!(report.contains("the failure was saved in real time"), "{report}");
    folder.file("exit.schedule", "nodes 1; @+0ms c0 -> n1 broadcast 7");
    for time in ["real --runs 1", "virtual"] {
        let replay =
            format!("replay exit.schedule --target maelstrom:broadcast --log --time {time}");
        let text = "(exit status: 1). The last errors of n1: neighbours: out of values";
        expect(&folder, &replay, "exit", 1, text);
    }
}

fn saved_file(report: &str) -> &str {
    report.split_whitespace().find(|word| word.ends_with(".schedule")).expect("it was saved")
}

#[test]
#[ignore = "needs real time and python3"]
fn a_failure_in_virtual_time_is_small_replays_exactly_and_shows_on_real_processes() {
    let folder = Folder::new("maelstrom-virtual");
    // The node ignores this argument, but a file counts as a part of its program.
    folder.file("settings", "old");
    let mode = "exit settings";
    let check = "check maelstrom:broadcast --nodes 1 --operations 8 --seed 1 --shrink-seconds 600 \
                 --json result.json";
    let report = expect(&folder, check, mode, 1, "time virtual");
    let file = saved_file(&report);
    let read = |name: &str| std::fs::read_to_string(folder.0.join(name)).expect("it was written");
    let result: serde_json::Value = serde_json::from_str(&read("result.json")).expect("it is JSON");
    assert_eq!(result["time"], "virtual");
    assert_eq!(result["counterexample"]["steps"], 1, "{report}");
    let digest = result["counterexample"]["digest"].as_str().expect("it is a text");
    let replay = format!("replay {file}");
    let report = expect(&folder, &replay, mode, 1, &format!("{digest}, as when it was saved"));
    assert!(!report.contains("warning"), "{report}");

    let confirm = format!("confirm {file} --time real --cases 2");
    expect(&folder, &confirm, mode, 1, "2 of 2 runs failed as in virtual time");
    expect(&folder, &confirm, "settings", 3, "0 of 2 runs failed as in virtual time");
    folder.file("settings", "new");
    expect(&folder, &replay, "settings", 0, "settings has changed since the failure was saved");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_node_that_cannot_be_simulated_runs_in_real_time() {
    let folder = Folder::new("maelstrom-fallback");
    let check = "check maelstrom:echo --nodes 1 --cases 1 --seed 1 --json";
    let report = expect(&folder, check, "touches", 0, r#""time": "real""#);
    let reason = "runs in real time: in a simulated trial without faults: n1 ";
    assert!(report.contains(reason), "{report}");
    let virtual_time = format!("{check} --time virtual");
    expect(&folder, &virtual_time, "touches", 2, "in a simulated trial without faults: n1 ");
    // Only real processes show whether a failure without any step is that of the nodes.
    let check = "check maelstrom:txn-list-append --nodes 2 --cases 1 --seed 1 --no-save";
    expect(&folder, check, "alone", 1, "runs in real time: in a simulated trial without faults");
}

#[test]
#[ignore = "needs python3"]
fn a_search_replays_each_saved_failure_in_its_own_time() {
    let folder = Folder::new("maelstrom-folder");
    let saved = "# fails  protocol: a node ends by itself\nnodes 1; @0ms c0 -> n1 broadcast 7";
    let check =
        "check maelstrom:broadcast --nodes 1 --operations 4 --cases 1 --seed 1 --time virtual";
    let path = "proptest-regressions/maelstrom-broadcast/a.schedule";
    folder.file(path, &format!("# time   virtual\n{saved}"));
    expect(&folder, check, "exit", 1, "two runs gave the same trace");
    folder.file(path, saved);
    let report = expect(&folder, check, "exit", 1, "a saved failure still fails");
    assert!(!report.contains("two runs gave the same trace"), "{report}");
}
