//! A check that did not happen gives no pass, and a pass names what it has not tried.

use super::{IDLE_NODE, Target, actions};
use serde_json::{Value, json};
use std::fs;

const QUICK: &str = "--shrink-seconds 1 --cases";

/// A store in the `/tmp` of the clients. `$DEFECT` comes before each answer, and can replace it.
const CLIENT: &str = r#"while read -r line; do
  key=${line#*\"key\":\"}; key=/tmp/${key%%\"*}; value=${line#*\"value\":}; value=${value%%[!0-9]*}
  DEFECT
  case $line in
    *put*) echo $value >$key; echo '{"ok":null}';;
    *) value=null; [ -e $key ] && read value <$key; echo "{\"ok\":$value}";;
  esac
done"#;

fn store(keys: &str, defect: &str) -> Target {
    let keys = format!(
        "nodes = 1\nstart = '{{here}}/node'\nready = 'true'\nclient = '{{here}}/client'\npromise = 'linearizable'\n{keys}"
    );
    let node = "[ -e up ] && echo ghost >extra; >up; exec sleep 9999";
    Target::new(&keys, &[("node", node), ("client", &CLIENT.replace("DEFECT", defect))])
}

/// The numbers `tried`, `completed` and `incomplete` of an entry.
fn counts(result: &Value, name: &str) -> Value {
    let entries = result["account"].as_array().expect("it is a list");
    let entry = entries.iter().find(|entry| entry["name"] == name).expect(name);
    json!([entry["tried"], entry["completed"], entry["incomplete"]])
}

#[test]
fn a_long_driver_gets_the_time_to_end() {
    let suite = |script| {
        Target::new(IDLE_NODE, &[("tests/singleton_driver_a", script), ("tests/eventually_b", "")])
    };
    let failed =
        suite("sleep 30; false").check(&format!("{QUICK} 1"), 1, "singleton_driver_a failed");
    assert!(actions(&failed).contains(&"run to-the-end".to_owned()), "{failed}");
    let passed = suite("sleep 30").check(&format!("{QUICK} 2"), 0, "4 test commands succeeded");
    assert_eq!(counts(&passed, "singleton_driver_a"), json!([2, 2, 0]));
    let steps = "nodes 1 quiet; @0ms run singleton_driver_a";
    suite("sleep 30").replay(steps, 0, "passed");
    suite("sleep 30; false").replay(steps, 3, "with the step `@0ms run to-the-end`, the test");
}

#[test]
fn a_test_that_never_ends_gives_no_pass() {
    let scripts =
        [("tests/singleton_driver_a", "echo waiting; sleep 9999"), ("tests/finally_b", "")];
    let target = Target::new(IDLE_NODE, &[scripts[0], scripts[1], ("tests/anytime_c", "")]);
    let result = target.check("--cases 1", 3, "raise `settle`. Its last output: waiting");
    assert_eq!(
        result["vacuous_because"][0],
        "the test finally_b never ran, since another command was killed"
    );
    assert_eq!(counts(&result, "singleton_driver_a"), json!([1, 0, 1]));
}

#[test]
fn a_final_test_that_waits_shows_its_output_and_its_schedule() {
    let wait = "while [ -e /tmp/job ]; do echo a job is left; sleep 50; done";
    let target = Target::new(
        IDLE_NODE,
        &[("tests/serial_driver_a", ">/tmp/job"), ("tests/eventually_b", wait)],
    );
    target.check("--cases 1 --store runs", 3, "Its last output: a job is left");
    target.expect("replay runs/latest/run.schedule", 3, "eventually_b did not end");
}

#[test]
fn a_saved_failure_is_fixed_only_if_its_check_ends() {
    let replay = |failure: &str, script: &str, (code, bisect_code), expected| {
        let scripts = [("tests/parallel_driver_a", script), ("tests/eventually_b", "")];
        let target = Target::new(IDLE_NODE, &scripts);
        let schedule = format!("# fails  {failure}\nnodes 1 quiet; @0ms run parallel_driver_a");
        assert!(!target.replay(&schedule, code, expected).contains("does not check"));
        target.expect("replay steps --target my.toml --bisect", bisect_code, expected);
    };
    replay("always: m", "sleep 9999", (3, 125), "parallel_driver_a never ended");
    replay("always: m", "sleep 20; assert always true m", (0, 0), "1 assertion held");
    replay(
        "tests: finally_gone fails",
        "",
        (3, 125),
        "finally_gone, which had failed, did not run",
    );
}

#[test]
fn the_first_cases_take_the_first_and_the_final_commands_in_turn() {
    let names = ["first_a", "first_b", "first_c", "eventually_d", "finally_e", "finally_f"];
    let paths = names.map(|name| format!("tests/{name}"));
    let mut scripts: Vec<(&str, &str)> = paths.iter().map(|path| (path.as_str(), "")).collect();
    let target = Target::new(IDLE_NODE, &scripts);
    target.check("--cases 2", 0, "never happened: finally_f, first_c");
    scripts[2].1 = "false";
    let failed =
        Target::new(IDLE_NODE, &scripts).check(&format!("{QUICK} 3"), 1, "the test first_c failed");
    assert_eq!(failed["cases"], 3);
}

#[test]
fn a_report_joins_the_accounts_of_shards() {
    let target = Target::new(
        IDLE_NODE,
        &[("tests/finally_a", ""), ("tests/finally_b", ""), ("tests/finally_c", "")],
    );
    target.check("--cases 2 --shard 1/2 --store runs", 0, "never happened: finally_b, finally_c");
    target.check("--cases 2 --shard 2/2 --store runs", 0, "never happened: finally_a, finally_c");
    target.expect("report runs", 0, "untested the test `finally_c`, which never ran");
}

#[test]
fn a_pass_names_tests_in_subfolders_and_a_system_that_nothing_uses() {
    let target = Target::new(IDLE_NODE, &[("tests/finally_a", "")]);
    let tests = target.0.path().join("tests");
    fs::create_dir(tests.join("main")).expect("there is room");
    fs::copy(tests.join("finally_a"), tests.join("main/finally_b")).expect("there is room");
    let expected = "the test main/finally_b never runs, since it is in a subfolder of `tests` \
                    untested the target file has no `client` and no driver";
    target.check("--cases 1", 0, expected);
    target.write("my.toml", "survives = ''\n[roles.idle]\nstart = 'sleep 9999'");
    target.check("--cases 1", 3, "no assertion held; add `client` or `tests`");
}

#[test]
fn a_pass_names_the_values_of_settings_that_it_has_not_tried() {
    let keys = "survives = ''\nenv = { SLOTS = '{slots}' }\nsettings = { slots = ['8', '1'] }";
    let result = store(keys, "").check("--cases 1", 0, "untested the setting `slots=1`");
    assert_eq!(counts(&result, "slots=8"), json!([1, 1, 0]));
}

#[test]
fn a_loss_of_data_comes_first_and_a_saved_failure_still_matches() {
    let keys = "list-members = \"sh -c 'echo n1; cat extra; true'\"";
    let steps = "nodes 1 quiet settle 1s survives crashes
        @0ms c0 -> n1 put k1 1; @+0ms c0 -> n1 put k1 2; @+0ms crash n1";
    let forgetful = store(keys, r#"[ "$value" = 2 ] && key=/tmp/lost"#);
    let report = forgetful.replay(steps, 1, "FAILED, lost acknowledged write");
    assert!(report.contains("also breaks converges: the members disagree"), "{report}");
    let saved = format!("# fails  converges: the members disagree\n{steps}");
    let report = forgetful.replay(&saved, 1, "same failure, converges: the members disagree");
    assert!(report.contains("also breaks linearizable: lost acknowledged write"), "{report}");
    assert!(!store(keys, "").replay(steps, 1, "the members disagree").contains("also breaks"));
}

#[test]
fn answers_that_cannot_be_read_give_no_pass_and_no_fix() {
    let defect =
        r#"[ $key = /tmp/k1 -a ! -e /tmp/once ] && >/tmp/once && echo '{"ok":{}}' && continue"#;
    let steps = "nodes 1 quiet settle 1s; @0ms c0 -> n1 put k2 1; @+0ms c0 -> n1 get k1";
    let saved = format!("# fails  linearizable: stale read\n{steps}");
    for schedule in [steps, &saved] {
        store("", defect).replay(schedule, 3, "answers to `get` could not be read");
        store("", "").replay(schedule, 0, "passed");
    }
}

#[test]
fn a_timeout_names_the_start_of_a_client_only_until_one_has_answered() {
    let start = "(`client-timeout`) and the 5s that the client command gets to start";
    store("", "sleep 9999").expect("check my.toml --time virtual --cases 1", 2, start);
    let steps = "nodes 1 quiet settle 2s; @0ms c0 -> n1 put k1 1";
    let report = store("", "[ -e /tmp/k1 ] && sleep 9999").replay(steps, 1, "(`client-timeout`)");
    assert!(!report.contains(start), "{report}");
}

#[test]
fn a_table_has_no_verdict_on_runs_whose_test_never_ends() {
    let target = store("survives = ''\ntests = 'tests'", "");
    let driver = target.0.path().join("tests/singleton_driver_a");
    fs::copy(target.0.path().join("node"), driver).expect("there is room");
    let arguments = "matrix my.toml --cases 1 --jobs 1";
    target.expect(arguments, 3, "the test singleton_driver_a never ended");
    target.write("tests/singleton_driver_a", "#!/bin/sh");
    target.expect(arguments, 0, "0 broken");
}
