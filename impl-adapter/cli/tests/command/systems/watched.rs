//! Searches that see what a program does: its files, its code and its locks. They also vary values and settings.

use super::{command, text};
use schism_test_scale::assert_detection_rate;
use serde_json::Value;
use std::fs;
use std::process::Command;
use tempfile::TempDir;

/// A folder with `my.toml`, whose node is `watched_store.c` with this bug.
pub(super) fn target(bug: &str, keys: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("there is room");
    let base = format!(
        "nodes = 1\nclient = 'http /{{key}}'\npromise = 'linearizable'\nsettings = {{ slots = 0 }}
         start = '{{here}}/store {{port}} {bug} {{slots}}'\nsettle = '2s'"
    );
    let own = format!("extends = 'base.toml'\n{keys}");
    for (name, content) in
        [("store.c", include_str!("watched_store.c")), ("base.toml", &base), ("my.toml", &own)]
    {
        fs::write(folder.path().join(name), content).expect("there is room");
    }
    let compiled = Command::new("cc")
        .args(["-pthread", "store.c", "-o", "store"])
        .current_dir(&folder)
        .status();
    assert!(compiled.expect("cc runs").success());
    folder
}

/// Returns the words of the report, and the result.
pub(super) fn check(folder: &TempDir, options: &str) -> (String, Value) {
    let words = "check my.toml --time virtual --no-save --json result.json".split(' ');
    let mut command =
        command(&words.chain(options.split(' ')).collect::<Vec<&str>>(), folder.path());
    let report = text(&command.env("SCHISM_SABOTAGE", "0").output().expect("it runs"));
    let result = fs::read(folder.path().join("result.json")).expect(&report);
    let words = report.split_whitespace().collect::<Vec<&str>>().join(" ");
    (words, serde_json::from_slice(&result).expect("it is JSON"))
}

/// Returns the shrunk schedule of the failure, and its report.
#[track_caller]
pub(super) fn find(folder: &TempDir, options: &str) -> (String, String) {
    let (report, result) = check(folder, options);
    (result["counterexample"]["schedule"].as_str().expect(&report).to_owned(), report)
}

#[test]
#[ignore = "needs cc"]
fn a_pass_names_the_code_that_never_ran_and_is_the_same_on_more_threads() {
    let folder = target("none", "survives = 'crashes power-loss pauses'");
    let [(report, one), (_, three)] =
        [1, 3].map(|jobs| check(&folder, &format!("--seed 1 --cases 16 --jobs {jobs}")));
    assert_eq!(one["verdict"], "pass", "{report}");
    assert!(
        report.contains("functions of store ran") && report.contains("never ran export* (2)"),
        "{report}"
    );
    // Three more functions belong to the bug `distant`.
    assert_eq!(
        one["code"]["functions"].as_u64(),
        one["code"]["reached"].as_u64().map(|reached| reached + 5)
    );
    for key in ["code", "evidence", "faults", "episodes"] {
        assert_eq!(one[key], three[key]);
    }
}

#[test]
#[ignore = "needs cc"]
fn the_code_is_that_of_the_server_behind_its_wrappers() {
    let start = "start = 'nice timeout 1d {here}/store {port} none 0'";
    let folder = target("none", &format!("survives = 'crashes'\n{start}"));
    let (report, result) = check(&folder, "--seed 1 --cases 2");
    assert_eq!(result["code"]["program"], "store", "{report}");
}

#[test]
#[ignore = "needs cc"]
fn a_program_that_checks_its_code_passes_without_probes() {
    for variant in ["checked", "rechecked"] {
        let folder = target(variant, "survives = 'crashes pauses'");
        let (report, result) = check(&folder, "--seed 1 --cases 8");
        assert_eq!(result["verdict"], "pass", "{report}");
        assert_eq!(result["code"]["notices_probes"], true, "{report}");
        assert!(report.contains("store ran without coverage"), "{report}");
    }
}

#[test]
#[ignore = "needs cc"]
fn a_missing_sync_between_two_files_is_found_in_a_few_cases() {
    let folder = target("unsynced", "survives = 'power-loss'");
    for seed in 1..=3 {
        find(&folder, &format!("--seed {seed} --cases 16 --shrink-seconds 1"));
    }
}

#[test]
#[ignore = "needs cc"]
fn a_missing_sync_between_two_distant_pages_is_found_in_a_short_search() {
    let folder = target("distant", "survives = 'power-loss'");
    for seed in 1..=6 {
        find(&folder, &format!("--seed {seed} --cases 200 --shrink-seconds 0.1"));
    }
}

#[test]
#[ignore = "needs cc"]
fn sizes_limit_only_the_walks() {
    let folder = target("none", "survives = 'crashes'\nsettings = { slots = [0, 1] }");
    let (schedule, _) = find(&folder, "--seed 1 --cases 12 --faults 2..6 --shrink-seconds 1");
    assert!(schedule.contains("settings slots=1"), "{schedule}");
    let folder = target("none", "survives = 'crashes'");
    let (report, result) = check(&folder, "--seed 1 --cases 12 --operations 5..9");
    assert!(report.contains("functions of store ran"), "{report}");
    assert!(result["episodes"].to_string().contains("branch at"), "{result}");
}

#[test]
#[ignore = "needs cc"]
fn a_race_between_two_locks_is_found_by_a_stall() {
    let folder = target("race", "survives = 'pauses'");
    assert_detection_rate("race", 3, 4, |seed| {
        let (_, result) = check(&folder, &format!("--seed {seed} --cases 60 --shrink-seconds 1"));
        result["counterexample"]["schedule"].to_string().contains("stall n1 at ")
    });
}

#[test]
#[ignore = "needs cc"]
fn large_values_are_written_unless_the_file_limits_them() {
    let options = "--seed 1 --cases 24 --shrink-seconds 1";
    let (schedule, _) = find(&target("large", "survives = 'crashes'"), options);
    assert!(schedule.contains("pad values to"), "{schedule}");
    let (report, result) =
        check(&target("large", "survives = 'crashes'\nlargest-value = '4 kB'"), options);
    assert_eq!(result["verdict"], "pass", "{report}");
}

#[test]
#[ignore = "needs cc"]
fn a_failure_records_the_settings_that_it_needs() {
    let folder = target("none", "survives = 'crashes'\nsettings = { slots = [0, 1] }");
    let (schedule, _) = find(&folder, "--seed 1 --cases 12 --shrink-seconds 1");
    assert!(schedule.contains("settings slots=1"), "{schedule}");
    let replay = |schedule: String| {
        fs::write(folder.path().join("steps"), format!("# time virtual\n{schedule}"))
            .expect("there is room");
        let mut replay = command(&["replay", "steps", "--target", "my.toml"], folder.path());
        let output = replay.env("PROPTEST_MAX_SHRINK_TIME", "1").output().expect("it runs");
        (output.status.code(), text(&output))
    };
    assert_eq!(replay(schedule.clone()).0, Some(1));
    assert_eq!(replay(schedule.replace("settings slots=1", "")).0, Some(0));
    let (code, error) = replay(schedule.replace("slots=1", "slot=1"));
    assert!(
        code == Some(3) && error.contains("no setting `slot`; did you mean `slots`?"),
        "{error}"
    );
}
