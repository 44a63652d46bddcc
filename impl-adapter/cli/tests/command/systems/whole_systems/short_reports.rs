//! By default, a failure of a few steps fits 45 lines and a pass fits 10, for each kind of target.

use super::super::command;
use super::super::containers::with_image;
use super::traffic::{HEADER, TESTS, shop};
use super::{IDLE_NODE, Target};
use serde_json::json;

/// Runs the command with its default output, which must have all `parts`.
#[track_caller]
fn assert_fits(target: &Target, words: &str, code: i32, parts: &[&str]) -> String {
    let mut command = command(&words.split(' ').collect::<Vec<&str>>(), target.0.path());
    command.env_remove("SCHISM_VERBOSE").env("XDG_CACHE_HOME", target.0.path().join("cache"));
    let output = command.env("SCHISM_SABOTAGE", "0").output().expect("it runs");
    let report = String::from_utf8(output.stdout).expect("it is text");
    assert_eq!(output.status.code(), Some(code), "{report}");
    assert!(report.lines().count() <= if code == 0 { 10 } else { 45 }, "{report}");
    let text = report.split_whitespace().collect::<Vec<&str>>().join(" ");
    for part in parts {
        assert!(text.contains(part), "`{part}` is not in\n{report}");
    }
    report
}

#[test]
fn reports_on_built_in_targets_fit_and_the_run_directory_has_the_rest() {
    let target = Target::new("", &[]);
    assert_fits(&target, "check raft-rs --cases 30 --seed 1", 0, &["progress during faults"]);
    target.write("steps", include_str!("../../../../../raft/known/SM08.schedule"));
    let parts = ["lacks a committed entry", "lacks it", "partition n1 n3", "replay steps"];
    let short = assert_fits(&target, "replay steps", 1, &parts);
    let folder = short.split_whitespace().last().expect("it names its directory");
    let full = std::fs::read_to_string(target.0.path().join(folder).join("report.txt"));
    assert!(full.expect("it is stored").contains("steps --log") && !short.contains("--log"));
}

#[test]
fn a_pass_of_a_server_names_all_its_gaps() {
    let keys = format!("{IDLE_NODE}\nenv.SLOTS = '{{slots}}'\nsettings.slots = ['8', '1']");
    let test = "assert sometimes true easy; assert sometimes false hard";
    let target = Target::new(&keys, &[("tests/finally_a", test), ("tests/finally_b", test)]);
    let gaps =
        ["`hard`", "`finally_b`", "`slots=1`", "no `client`", "thread preemption", "0 faults"];
    assert_fits(&target, "check my.toml --cases 1 --seed 1 --jobs 1", 0, &gaps);
}

#[test]
fn reports_on_a_compose_file_fit() {
    let crash = "for n in 1 2 3 4 5 6 7 8 9; do echo ERROR $$n; done; echo FATAL stale pid; exit 1";
    let script = format!("[ -e /pid ] && {{ {crash}; }}; >/pid; sleep 9999");
    let healthcheck = json!({ "test": ["CMD", "stat", "/pid"] });
    let app =
        json!({ "image": "small:1", "command": ["sh", "-c", script], "healthcheck": healthcheck });
    let target = with_image("", &[], "");
    let services = json!({ "services": { "app": app, "idle": { "image": "small:1" } } });
    target.write("compose.json", &services.to_string());
    let search = "check compose.json --cases 1 --faults 0 --seed 1 --jobs 1";
    assert_fits(&target, search, 0, &["any check of idle", "only health checks ran"]);
    target.write("steps", "# time virtual\nnodes 2 quiet survives crashes; @0ms crash app");
    assert_fits(
        &target,
        "replay steps --target compose.json",
        1,
        &["FATAL stale pid", "crash app"],
    );
}

#[test]
#[ignore = "needs python3"]
fn a_failure_with_a_sequence_diagram_fits() {
    let target = shop("bank", &TESTS);
    let steps = "@0ms run parallel_driver_order
        @100ms intercept the 1st reply of bank to api and reset on POST /charges
        @200ms run parallel_driver_order";
    target.write("steps", &format!("{HEADER}\n{steps}"));
    let parts = ["charged twice", "[response lost] 201", "[repeated] POST /charges"];
    assert_fits(&target, "replay steps --target my.toml", 1, &parts);
}

#[test]
fn a_warning_stays_in_the_summary_and_names_its_service() {
    let keys = "survives = 'stops'\ntests = 'tests'\nroles.api.start = '{here}/node'";
    let scripts = [
        ("node", "trap 'sleep 14; exit' TERM; while :; do sleep 1; done"),
        ("tests/finally_a", ""),
    ];
    let target = Target::new(keys, &scripts);
    target.write("steps", "nodes 1 quiet survives stops; @0ms stop api");
    let replay = "replay steps --target my.toml --time virtual";
    assert_fits(&target, replay, 0, &["forced-stop: api did not stop"]);
}
