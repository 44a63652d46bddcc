//! Searches that go on after a failure, skip known ones, and begin with what an earlier search has learned.

use super::watched::target;
use super::{command, text};
use serde_json::Value;
use std::fs;
use std::process::Command;
use tempfile::TempDir;

/// Returns the exit code, the words of the report, and the first result.
fn check(folder: &TempDir, options: &str) -> (Option<i32>, String, Value) {
    let words = "check my.toml --time virtual --shrink-seconds 1 --json result.json".split(' ');
    let words: Vec<&str> = words.chain(options.split(' ')).collect();
    let mut command = command(&words, folder.path());
    // Otherwise the corpus would be in the folder of the build, and outlast the test.
    command.env_remove("CARGO_MANIFEST_DIR");
    let output = command.env("SCHISM_SABOTAGE", "0").env_remove("CI").output().expect("it runs");
    let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    let result = fs::read(folder.path().join("result.json")).expect(&report);
    let result: Value = serde_json::from_slice(&result).expect("it is JSON");
    (output.status.code(), report, result.get(0).unwrap_or(&result).clone())
}

fn column(result: &Value, key: &str) -> Vec<Value> {
    result["failures"]
        .as_array()
        .expect("it is a list")
        .iter()
        .map(|row| row[key].clone())
        .collect()
}

fn mark_as_known(folder: &TempDir, result: &Value) {
    let file = folder.path().join(result["counterexample"]["file"].as_str().expect("it is saved"));
    let text = fs::read_to_string(&file).expect("it is there");
    fs::write(file, format!("# known-failure reported upstream\n{text}")).expect("there is room");
}

#[test]
#[ignore = "needs cc"]
fn deaths_differ_by_their_messages_and_no_case_runs_twice() {
    let folder = target("deaths", "survives = 'crashes'");
    let options = "--seed 1 --cases 12 --keep-going --no-save --jobs";
    let [(code, report, one), (_, _, three)] =
        [1, 3].map(|jobs| check(&folder, &format!("{options} {jobs}")));
    assert!(code == Some(1) && report.contains("2 distinct failures in 12 cases"), "{report}");
    let mut causes = column(&one, "cause");
    causes.sort_by_key(Value::to_string);
    assert_eq!(causes, ["fatal: _ records are too even", "fatal: record _ has no partner"]);
    assert_eq!(column(&one, "clause"), ["a node ends by itself"; 2]);
    assert!(column(&one, "cases").iter().filter_map(Value::as_u64).sum::<u64>() <= 12, "{one}");
    for key in ["cause", "cases", "first_case"] {
        assert_eq!(column(&one, key), column(&three, key));
    }
}

#[test]
#[ignore = "needs cc"]
fn a_known_death_hides_no_other_and_a_fix_is_noticed() {
    let folder = target("deaths", "survives = 'crashes'");
    let (_, _, first) = check(&folder, "--seed 1 --cases 12");
    mark_as_known(&folder, &first);
    let (code, report, second) = check(&folder, "--seed 1 --cases 12");
    assert!(code == Some(1) && second["cause"] != first["cause"], "{report}");
    mark_as_known(&folder, &second);
    let (_, report, both) = check(&folder, "--seed 1 --cases 12");
    assert_eq!(column(&both, "status"), ["known"; 2], "{report}");
    assert!(both["verdict"] != "fail" && report.contains("reported upstream"), "{report}");
    let fixed = "extends = 'base.toml'\nsurvives = 'crashes'\nstart = '{here}/store {port} none 0'";
    fs::write(folder.path().join("my.toml"), fixed).expect("there is room");
    let (code, report, _) = check(&folder, "--seed 1 --cases 6");
    assert!(code == Some(0) && report.matches("no longer occurs").count() == 2, "{report}");
}

#[test]
#[ignore = "needs cc"]
fn a_second_search_knows_the_places_of_the_first_after_a_rebuild() {
    let folder = target("none", "survives = 'crashes power-loss'");
    for shard in ["1/2", "2/2"] {
        let (code, report, _) = check(&folder, &format!("--cases 24 --corpus all --shard {shard}"));
        assert_eq!(code, Some(0), "{report}");
    }
    let merged = command(&["report", "--corpus", "all"], folder.path()).output().expect("it runs");
    assert_eq!(merged.status.code(), Some(0), "{}", text(&merged));
    let mut rebuild = Command::new("cc");
    rebuild.args(["-O2", "-w", "-pthread", "store.c", "-o", "store"]).current_dir(&folder);
    assert!(rebuild.status().expect("cc runs").success());
    let new_places = |options: &str| {
        let (code, report, result) = check(&folder, &format!("--seed 2 --cases 6{options}"));
        assert_eq!(code, Some(0), "{report}");
        let episodes = result["episodes"].as_array().expect("it is a list").iter();
        episodes.filter_map(|episode| episode["new_places"].as_u64()).sum::<u64>()
    };
    let [alone, second] = ["", " --corpus all"].map(new_places);
    assert!(second < alone, "{second} {alone}");
}

#[test]
#[ignore = "needs cc"]
fn only_a_search_without_a_seed_keeps_a_corpus_by_itself() {
    let folder = target("none", "survives = 'crashes'");
    let has_corpus = |options| check(&folder, options).1.contains("of an earlier one");
    assert_eq!(
        ["--cases 6", "--cases 6", "--cases 6 --seed 1"].map(has_corpus),
        [false, true, false]
    );
}

#[test]
#[ignore = "needs cc"]
fn a_mark_for_a_failure_with_faults_hides_none_without() {
    let folder = target("none", "survives = 'crashes'\nsettings = { slots = 1 }");
    let (_, _, first) = check(&folder, "--seed 1 --cases 12");
    assert_eq!(first["clause"], "lost acknowledged write");
    mark_as_known(&folder, &first);
    let other =
        "extends = 'base.toml'\nsurvives = 'crashes'\nstart = '{here}/store {port} stale 0'";
    fs::write(folder.path().join("my.toml"), other).expect("there is room");
    // The second search begins with the file that the first has saved.
    for cases in [6, 1] {
        let (code, report, second) =
            check(&folder, &format!("--seed 1 --cases {cases} --faults 0"));
        assert_eq!((code, &second["clause"]), (Some(1), &first["clause"]), "{report}");
    }
}
