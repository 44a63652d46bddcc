//! Failures of progress and of test suites get one name for each bug, and a mark hides only its own.

use super::whole_systems::{IDLE_NODE, Target};
use std::fs;
use std::path::PathBuf;

/// The comments of a marked file of the release 0.1.4, whose names had no details.
const OLD_MARK: &str = "# known-failure reported\n# Its last output:\n# FAILED test_spelling\n#
# fails  tests: finally_suite fails\n# format 6\n# time   virtual\nnodes 1 quiet";

const AWAY: &str = "nodes 3 quiet survives crashes; @0ms crash n3
                    @+1ms available majority within 1s for 0s";

fn suite(failed: &str) -> Target {
    let script = format!("for name in {failed}; do echo FAILED $name; done; exit 1");
    Target::new(IDLE_NODE, &[("tests/finally_suite", &script)])
}

/// Nodes that keep printing a line, and a probe that fails with an error.
fn stuck(keys: &str, line: &str, error: &str) -> Target {
    let common = "nodes = 3\nstart = '{here}/node'\nready = 'true'\ntests = 'tests'";
    let node = format!(
        "echo started; while sleep 0.4; do n=$((n+1)); echo {line} $n; echo n3: connection refused; done"
    );
    let probe = format!("echo {error}; sleep 0.2; exit 1");
    Target::new(&format!("{common}\n{keys}"), &[("node", &node), ("tests/available_a", &probe)])
}

#[test]
fn a_mark_for_one_test_of_a_suite_hides_no_other() {
    let new_mark = OLD_MARK.replace("suite fails", "suite fails [test_spelling]");
    let both = format!("{new_mark}\n# fails  tests: finally_suite fails [test_total]");
    for (mark, failed, code, expected) in [
        (OLD_MARK, "test_spelling", 3, "fails [test_spelling]"),
        (OLD_MARK, "test_spell", 1, "failed in test_spell "),
        (OLD_MARK, "test_spelling test_total", 1, "failed in test_total"),
        (&new_mark, "test_spelling test_money", 1, "failed in test_money"),
        (&both, "test_spelling test_total", 3, "a known failure has ended each case"),
    ] {
        let target = suite(failed);
        target.write("marks/my.toml/a.schedule", mark);
        let options = "--time virtual --cases 1 --seed 1 --save marks --shrink-seconds 1ms";
        target.expect(&format!("check my.toml {options}"), code, expected);
    }
}

#[test]
fn a_search_that_keeps_going_keeps_each_failing_case() {
    let target = suite("test_total");
    let options = "--time virtual --cases 3 --keep-going --shrink-seconds 1ms";
    let result = target.check(options, 1, "3 unshrunk schedules in");
    let row = &result.get(0).unwrap_or(&result)["failures"][0];
    assert_eq!([&row["clause"], &row["detail"]], ["finally_suite fails", "test_total"]);
    let file = target.0.path().join(row["case_files"][2].as_str().expect("it has three"));
    target.write("case", &fs::read_to_string(file).expect("it was written"));
    target.expect("replay case", 1, "same failure");
}

#[test]
fn a_stall_is_named_by_its_symptoms_and_still_fails_if_they_change() {
    let saved = "# fails  available: a test does not succeed at the healthy nodes [log `other`]";
    for (line, error) in [("snapshot missing", "not ready"), ("queue full", "busy")] {
        let name = format!("[error `{error}`; log `{line}`]");
        let report = stuck("", line, error).replay(&format!("{saved}\n{AWAY}"), 1, &name);
        assert!(report.contains(&format!("at n1 and n2: {line} ")), "{report}");
        assert!(report.contains("same failure"), "{report}");
    }
}

#[test]
fn an_unhealthy_node_is_named_by_the_error_of_its_check() {
    let keys = "nodes = 1\nstart = '{here}/node'\nready = 'true'\nhealth = '{here}/health'
                settle = '1s'\ntests = 'tests'";
    let scripts = [
        ("node", "[ -e pid ] || : >/dev/shm/up; echo 1 >pid; sync; sleep 9999"),
        ("health", "[ -e /dev/shm/up ] || { echo stale lock >&2; exit 1; }"),
        ("tests/eventually_works", "true"),
    ];
    let schedule = "nodes 1 quiet survives power-loss; @100ms power-loss n1";
    let report = Target::new(keys, &scripts).replay(schedule, 1, "does not become healthy [error ");
    assert!(report.contains("stale lock`]"), "{report}");
    let error = report.split(" error `").nth(1).expect("it has the entry");
    assert!(!error.starts_with("/schism/"), "the path is not that of the host: {report}");
}

#[test]
fn a_withdrawn_claim_ends_only_the_failures_that_were_saved_with_it() {
    let target = stuck("available = 'no'", "waiting", "busy");
    let saved = "# fails  available: a test does not succeed at the healthy nodes";
    target.replay(&format!("{saved}\n{AWAY}"), 3, "the target file withdraws");
    target.replay(AWAY, 1, "did not succeed");
}

const SEARCH: &str = "check my.toml --time virtual --seed 1 --jobs 1 --save marks --no-neighbours";

/// Runs a search that fails, and marks the file that it saves.
#[track_caller]
fn mark_first_failure(target: &Target, options: &str, expected: &str) -> PathBuf {
    target.expect(&format!("{SEARCH} {options}"), 1, expected);
    let mut files = fs::read_dir(target.0.path().join("marks/my.toml")).expect("it was made");
    let file = files.next().expect("one was saved").expect("it can be read").path();
    let text = fs::read_to_string(&file).expect("it was saved");
    fs::write(&file, format!("# known-failure reported\n{text}")).expect("there is room");
    file
}

#[test]
fn a_mark_without_the_name_of_a_test_hides_only_its_own_message() {
    let script = "cat $(dirname $0)/../message; exit 1";
    let target = Target::new(IDLE_NODE, &[("tests/finally_suite", script)]);
    target.write("message", "lost orders: 7\n");
    mark_first_failure(&target, "--cases 1", "failed, after `lost orders: 7`");
    for (message, code, expected) in [
        ("lost orders: 8, 9\n", 3, "a known failure has ended each case"),
        ("the total is wrong\n", 1, "the test has failed with another message"),
        ("FAILED test_total\n", 1, "failed in test_total"),
    ] {
        target.write("message", message);
        target.expect(&format!("{SEARCH} --cases 1"), code, expected);
    }
}

#[test]
fn a_mark_for_one_service_hides_no_other() {
    let keys = |broken: &str| {
        let role = |name| format!("[roles.{name}]\nstart = '{{here}}/node {name} {broken}'\n");
        let common = "survives = 'crashes'\ntests = 'tests'\nwarnings.weak-checks = 'allow'";
        format!("{common}\n{}{}", role("mailer"), role("payments"))
    };
    let node = "[ -e up -a $1 = $2 ] && { echo 'fatal: no database'; exit 1; }; >up; sleep 9999";
    let target = Target::new(&keys("mailer"), &[("node", node), ("tests/finally_a", "")]);
    let options = "--cases 12 --longest-timeout 1s";
    let file = mark_first_failure(&target, options, "`fatal: no database` (service mailer)");
    let text = fs::read_to_string(&file).expect("it was saved");
    // Earlier releases named no service.
    for mark in [text.replace(" (service mailer)", ""), text] {
        fs::write(&file, mark).expect("there is room");
        target.write("my.toml", &keys("mailer"));
        target.expect(&format!("{SEARCH} {options}"), 0, "reported");
    }
    target.write("my.toml", &keys("payments"));
    target.expect(&format!("{SEARCH} {options}"), 1, "(service payments)");
}

#[test]
fn a_printed_junit_report_names_the_failed_tests() {
    let report = r#"echo '<testsuite name="bank"><testcase name="pays"><failure message="no money"/>'
        echo '</testcase></testsuite>'; exit 1"#;
    let target = Target::new(IDLE_NODE, &[("tests/finally_suite", report)]);
    let report = target.replay("nodes 1 quiet", 1, "failed in bank > pays");
    assert!(report.contains("FAILED bank > pays - no money"), "{report}");
}

/// A node that cannot start a second time, whatever has ended it.
fn unrestartable() -> Target {
    let keys = "nodes = 1\nstart = '{here}/node'\nready = 'true'\ntests = 'tests'
        survives = 'crashes stops'\nlongest-timeout = '1s'";
    let node = "[ -e up ] && { echo 'fatal: locked'; exit 1; }; >up; exec sleep 9999";
    Target::new(keys, &[("node", node), ("tests/finally_a", "")])
}

#[test]
fn a_mark_hides_no_failure_with_other_kinds_of_fault() {
    let target = unrestartable();
    mark_first_failure(&target, "--cases 6 --nemesis stops", "fatal: locked");
    let expected = "it needs `stops`, and this run has `crashes`";
    target.expect(&format!("{SEARCH} --cases 6 --nemesis crashes"), 1, expected);
}

#[test]
fn a_mark_of_format_7_hides_its_name_after_any_fault() {
    let target = unrestartable();
    let mark =
        "# known-failure reported\n# fails  no panic: a node ends by itself, after `fatal: locked`
# format 7\n# time   virtual\nnodes 1 quiet survives stops; @100ms stop n1";
    // A pass needs a case without a crash.
    let search = format!("{SEARCH} --cases 20 --nemesis crashes");
    for (format, code, expected) in
        [("format 7", 0, "reported"), ("format 8", 1, "it needs `stops`")]
    {
        target.write("marks/my.toml/a.schedule", &mark.replace("format 7", format));
        target.expect(&search, code, expected);
    }
}

#[test]
fn a_mark_tells_tests_apart_whose_names_differ_only_in_a_secret() {
    let go_suite = |values: &str| {
        let script = format!(
            "for it in {values}; do echo \"--- FAIL: TestLogin/token=$it (0.00s)\"; done; exit 1"
        );
        Target::new(IDLE_NODE, &[("tests/finally_suite", &script)])
    };
    let fresh = go_suite("expired");
    let file = mark_first_failure(&fresh, "--cases 1", "failed in TestLogin/token=***(");
    let new_mark = fs::read_to_string(file).expect("it was saved");
    assert!(!new_mark.contains("expired"), "{new_mark}");
    let old_mark = |name, format| {
        OLD_MARK
            .replace("suite fails", &format!("suite fails [{name}]"))
            .replace("format 6", format)
    };
    for (mark, code_with_both) in [
        (new_mark, 1),
        (old_mark("TestLogin/token=expired", "format 7"), 1),
        (old_mark("TestLogin/token=***", "format 8"), 3),
    ] {
        for (failed, code) in [("expired", 3), ("revoked expired", code_with_both)] {
            let target = go_suite(failed);
            target.write("marks/my.toml/a.schedule", &mark);
            let expected =
                if code == 1 { "failed in TestLogin" } else { "a known failure has ended" };
            target.expect(&format!("{SEARCH} --cases 1 --shrink-seconds 1ms"), code, expected);
        }
    }
}

#[test]
fn a_mark_outlasts_a_change_of_a_password() {
    let keys = |password| format!("{IDLE_NODE}\nenv.DB_PASSWORD = '{password}'");
    let target = Target::new(
        &keys("swordfish"),
        &[("tests/finally_a", "echo error: $(cat $(dirname $0)/../login) is locked; exit 1")],
    );
    target.write("login", "swordfish");
    mark_first_failure(&target, "--cases 1", "is locked");
    for (password, login, code, expected) in [
        ("9f8E7d6", "9f8E7d6", 3, "reported"),
        ("test", "test", 3, "reported"),
        ("test", "ann", 1, "the test finally_a failed, after `error: ann is locked`"),
    ] {
        target.write("my.toml", &keys(password));
        target.write("login", login);
        target.expect(&format!("{SEARCH} --cases 1 --shrink-seconds 1ms"), code, expected);
    }
}

#[test]
fn a_search_that_keeps_going_tells_failures_apart_by_their_faults() {
    let result = unrestartable().check("--time virtual --cases 12 --keep-going", 1, "2 distinct");
    let mut needs = [0, 1].map(|row| result[0]["failures"][row]["needs"].to_string());
    needs.sort();
    assert_eq!(needs, [r#"["crashes"]"#, r#"["stops"]"#]);
}

#[test]
fn a_failure_with_other_kinds_of_fault_is_new_in_a_report() {
    let target = unrestartable();
    for kind in ["stops", "crashes"] {
        target.check(&format!("--time virtual --cases 6 --nemesis {kind} --store {kind}"), 1, "");
    }
    target.expect("report stops --json earlier.json", 1, "");
    target.expect("report stops --compare earlier.json", 1, "0 new");
    let expected = "this name with `stops`; now it occurs with `crashes`";
    target.expect("report crashes --compare earlier.json", 1, expected);
}

#[test]
fn a_signal_after_a_failed_test_is_another_failure() {
    let script = "echo 'not ok 1 - pays'; exit 139";
    let target = Target::new(IDLE_NODE, &[("tests/finally_suite", script)]);
    target.replay("nodes 1 quiet", 1, "2 tests failed: pays, (the end of the command by a signal)");
}

#[test]
fn a_failed_test_of_a_successful_command_prevents_a_pass_unless_it_is_repeated() {
    const HIDDEN: &str = "exited with 0, but reports that `pays";
    const REPEATED: &str = "the failed tests in the output of finally_suite";
    let xml = |result| format!("<testsuite><testcase name='pays'>{result}</testcase></testsuite>");
    for (output, code, text) in [
        ("not ok 1 - pays\nok 2 - ships".to_owned(), 3, HIDDEN),
        ("ok 1 - pays\nnot ok 2 - pays".to_owned(), 3, HIDDEN),
        ("not ok 1 - pays\nnot ok 1 - pays\nok 1 - pays".to_owned(), 0, REPEATED),
        ("not ok 1 - pays\nok 2 - pays".to_owned(), 3, HIDDEN),
        ("1 failed, 2 passed in 0.10s".to_owned(), 3, "exited with 0, but printed `1 failed"),
        ("not ok yet, retrying".to_owned(), 0, "passed"),
        (xml("<failure/>"), 3, HIDDEN),
        (xml("<failure/>") + &xml(""), 0, REPEATED),
    ] {
        let script = format!("cat <<END\n{output}\nEND");
        let target = Target::new(IDLE_NODE, &[("tests/finally_suite", &script)]);
        target.replay("nodes 1 quiet", code, text);
    }
}

#[test]
fn a_fix_that_keeps_the_digest_is_tested_on_neighbours() {
    let target = Target::new(IDLE_NODE, &[("tests/finally_a", "")]);
    let steps = "nodes 1 quiet version 4";
    let report = target.replay(steps, 0, " trace ");
    let digest = report.rsplit(" trace ").next().and_then(|rest| rest.split(' ').next());
    let comments = format!("# fails  tests: finally_a fails\n# trace  {}", digest.expect(&report));
    let report = target.replay(&format!("{comments}\n{steps}"), 0, "as when it was saved");
    assert!(report.contains(" neighbours "), "{report}");
}

#[test]
fn a_rejection_in_node_keeps_the_name_that_earlier_releases_saved() {
    let exit = schism::verdict::Failure {
        property: "no panic".to_owned(),
        clause: "a node ends by itself".to_owned(),
    };
    let name = |cause: &str| exit.clone().with_cause(cause);
    let saved = name("triggerUncaughtException(err, true); | at pay");
    assert!(name("Error: no bank | at pay").is_named_by(&saved));
    assert!(!name("Error: no bank | at ship").is_named_by(&saved));
}

#[test]
fn a_stuck_service_is_reported_with_its_own_errors_and_exceptions() {
    let keys = "survives = 'crashes of db'\nsettle = '2s'\ntests = 'tests'
        roles.db.start = 'sleep 9999'
        roles.api = { after = 'db', start = '{here}/api', health = 'test ! -e broken' }";
    let api = r#"sleep 3; touch broken; echo 'Exception in thread "pool" a.Closed: gone'
        echo '  at a.Pool.run(Pool.java:1)'; while sleep 0.2; do echo 'failed: broken pipe'; done"#;
    let target = Target::new(keys, &[("api", api), ("tests/finally_a", "")]);
    let steps = "nodes 2 quiet settle 2s survives crashes; @5s crash db";
    let report = target.replay(steps, 1, "api has an uncaught exception in a thread: a.Closed");
    assert!(report.contains("at n2: failed: broken pipe"), "{report}");
    assert!(!report.contains("waiting db:"), "{report}");
}
