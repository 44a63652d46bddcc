//! Preempts single threads of programs: in a shared library, at system calls, and between the locks of a JVM.

use super::watched::{check, find};
use super::{command, text};
use schism_test_scale::assert_detection_rate;
use std::fs;
use std::process::Command;
use tempfile::TempDir;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/command/systems/races");
/// The second write overtakes the first, if that stalls.
const TWO_WRITES: &str = "@1ms c0 -> n1 put k1 1; @20ms c1 -> n1 put k2 2; @400ms c2 -> n1 get k2";

/// A directory with `my.toml`. The script builds its program from the sources in `$0`.
fn target(script: &str, start: &str, bug: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("there is room");
    let keys = format!(
        "nodes = 1\nstart = '{start} {{port}}'\nenv = {{ BUG = '{bug}' }}\nclient = 'http /kv/{{key}}'
         promise = 'linearizable'\nsurvives = 'pauses'\nlargest-value = 0\nsettle = '2s'"
    );
    fs::write(folder.path().join("my.toml"), keys).expect("there is room");
    let built = Command::new("sh").args(["-ec", script, SOURCES]).current_dir(&folder).status();
    assert!(built.expect("sh runs").success());
    folder
}

fn native(bug: &str) -> TempDir {
    let script = r#"cc -g -shared -fPIC "$0/table.c" -o libtable.so
        cc -pthread "$0/server.c" -L. -ltable '-Wl,-rpath,$ORIGIN' -o server"#;
    target(script, "{here}/server", bug)
}

/// Returns the exit code, and the words of the report.
fn replay(folder: &TempDir, steps: &str) -> (Option<i32>, String) {
    let schedule = format!("# time virtual\nnodes 1 quiet survives pauses; {steps}");
    fs::write(folder.path().join("steps"), schedule).expect("there is room");
    let mut replay = command(&["replay", "steps", "--target", "my.toml"], folder.path());
    let output = replay.env("PROPTEST_MAX_SHRINK_TIME", "1").output().expect("it runs");
    (output.status.code(), text(&output).split_whitespace().collect::<Vec<&str>>().join(" "))
}

#[test]
#[ignore = "needs cc"]
fn a_race_without_calls_in_a_library_shrinks_to_one_preemption() {
    let (schedule, report) = find(&native("no-lock"), "--seed 1 --cases 100");
    assert!(schedule.contains("stall n1 at block") && !schedule.contains("of every"), "{schedule}");
    for part in
        ["`server` of n1 stalled for", "in table_put at", "called from serve", "`server` ran"]
    {
        assert!(report.contains(part), "{part}: {report}");
    }
}

#[test]
#[ignore = "needs cc"]
fn the_regression_of_a_race_outlives_the_number_of_its_point() {
    let header = "# fails  linearizable: lost acknowledged write\n# trace  0000000000000001\n\
        # took   4 steps took effect\n# near   4 of 4 neighbours failed\n# time virtual";
    let steps = format!("@0ms stall n1 at block 1 by 100ms for 300ms; {TWO_WRITES}");
    for (bug, word, code) in [("no-lock", "replay", 1), ("none", "confirm", 0)] {
        let folder = native(bug);
        let schedule = format!("{header}\nnodes 1 quiet version 4 survives pauses; {steps}");
        fs::write(folder.path().join("steps"), schedule).expect("there is room");
        let mut run = command(&[word, "steps", "--target", "my.toml"], folder.path());
        let options: &[&str] = if code == 0 { &["--seed", "1", "--cases", "2"] } else { &[] };
        let output = run.args(options).output().expect("it runs");
        let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
        assert_eq!(output.status.code(), Some(code), "{report}");
        assert_eq!(report.contains("delays the thread at another point"), code == 1, "{report}");
    }
}

#[test]
#[ignore = "needs cc"]
fn a_library_with_a_lock_passes_and_has_coverage() {
    let (report, result) = check(&native("none"), "--seed 1 --cases 30");
    assert_eq!(result["verdict"], "pass", "{report}");
    assert!(report.contains("2 of 2 functions of libtable.so ran"), "{report}");
    assert_eq!(result["code"]["program"], "server");
    assert_eq!(result["libraries"][0]["program"], "libtable.so");
}

#[test]
#[ignore = "needs cc"]
fn a_thread_stalls_at_a_log_line_under_the_conditions_of_its_step() {
    let folder = native("logs");
    let steps = |rule: &str| {
        format!("@0ms stall n1 at line 1 of every 1 {rule} by 100ms for 1s; {TWO_WRITES}")
    };
    let (code, report) = replay(&folder, &steps(""));
    assert_eq!(code, Some(1), "{report}");
    for part in ["after printing `copied the table for key 1`", "c1's put k2 2 succeeded"] {
        assert!(report.contains(part), "{part}: {report}");
    }
    for (rule, expected) in [
        ("on visit 2", 0),
        // A step that has no effect leaves a replay without a verdict.
        ("unless reached within 10ms", 3),
        ("after sync 1 of every 1", 3),
        ("after block 1 of every 1", 1),
        ("on visit 0", 2),
    ] {
        let (code, report) = replay(&folder, &steps(rule));
        assert_eq!(code, Some(expected), "{rule}: {report}");
    }
}

#[test]
#[ignore = "needs cc"]
fn a_thread_that_stalls_with_a_lock_goes_on_when_the_faults_end() {
    let steps = format!("@0ms stall n1 at line 1 of every 1 by 600s for 600s; {TWO_WRITES}");
    let (code, report) = replay(&native("none"), &steps);
    assert_eq!(code, Some(0), "{report}");
}

#[test]
#[ignore = "needs a JDK"]
fn soak_a_race_between_two_locks_of_a_jvm_is_found() {
    let start = "java -XX:+UseSerialGC -cp {here} Store";
    let java = |bug| target(r#"javac -d . "$0/Store.java""#, start, bug);
    let broken = java("two-locks");
    assert_detection_rate("java-two-locks", 2, 3, |seed| {
        let (_, result) = check(&broken, &format!("--seed {seed} --cases 60 --shrink-seconds 1"));
        result["counterexample"]["schedule"].to_string().contains("stall n1 at monitor")
    });
    let (report, result) = check(&java("none"), "--seed 1 --cases 30");
    assert_eq!(result["verdict"], "pass", "{report}");
    assert!(
        report.contains("races between system calls, except at the locks of a JVM"),
        "{report}"
    );
}
