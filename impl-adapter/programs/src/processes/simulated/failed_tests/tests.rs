//! Tests with excerpts from the output of test runners.

use super::limits::OUTPUT_MAX;
use super::{Limit, OutputEnd, SuiteOutput};

#[track_caller]
fn read(output: &str) -> SuiteOutput {
    SuiteOutput::read(output).expect("it is within the limits")
}

#[track_caller]
fn assert_names(rows: &[(&str, &str)]) {
    for (output, expected) in rows {
        assert_eq!(read(output).failed_tests.join(", "), *expected, "{output}");
    }
}

#[test]
fn each_runner_names_only_its_failed_tests() {
    assert_names(&[
        (
            "a.py::test_b PASSED\nFAILED t/a.py::Bank::test_a[7-x] - assert 1",
            "t/a.py::Bank::test_a[7-x]",
        ),
        (
            "a.py::test_a FAILED [ 50%]\nFAILED a.py::test_a\nERROR b.py::test_b - OSError",
            "a.py::test_a, b.py::test_b",
        ),
        ("SUBFAILED[a b] (i=0) a.py::Bank::test_a - assert 1", "a.py::Bank::test_a"),
        ("___ Bank.test_a (i=0) ___\n___ test_b[1] ___\n_ _ _ _", "Bank.test_a, test_b[1]"),
        ("___ Bank.test_a ___\nFAILED a.py::Bank::test_a", "a.py::Bank::test_a"),
        ("FAIL: test_a (bank.Bank.test_a)\nFAILED (failures=1)", "test_a (bank.Bank.test_a)"),
        ("There was 1 failure:\n1) pays(org.BankTest)\nFAILURES!!!", "pays(org.BankTest)"),
        ("Failures (1):\n  JUnit Jupiter:BankTest:pays()", "BankTest:pays()"),
        ("[ERROR] org.BankTest.pays -- Time elapsed: 0.1 s <<< FAILURE!", "org.BankTest.pays"),
        ("BankTest > pays() FAILED\n> Task :test FAILED", "BankTest > pays()"),
        ("FAIL ./a.test.js\n  ● Console\n  ● bank › pays", "a.test.js > bank › pays"),
        ("  ● POST /orders\n  ● POST /orders/1", "POST /orders, POST /orders/1"),
        (" FAIL  a.test.ts > bank > pays", "a.test.ts > bank > pays"),
        ("  ✖ pays (1.2ms)\n✖ bank (2ms)\n✖ failing tests:\n✖ pays (1.2ms)", "pays"),
        ("rspec ./spec/a_spec.rb:4 # TodoList adds", "TodoList adds"),
        ("[  FAILED  ] Bank.Pays (0 ms)\n[  FAILED  ] 1 test, listed below:", "Bank.Pays"),
        ("ERROR: timeout (retrying)\nFAILED to connect\nERROR db - gone", ""),
    ]);
}

#[test]
fn a_tally_with_failures_contradicts_an_exit_with_0() {
    let is_hidden =
        |output| super::ExactResults::read(output).expect("it is small").hidden_failure.is_some();
    for output in [
        "====== 1 failed, 2 passed, 1 warning in 0.12s ======",
        "2 passed, 1 error in 61.20s (0:01:01)",
        "FAILED (failures=1, skipped=2)",
        "test result: FAILED. 1 passed; 1 failed; 0 ignored",
        "error: test run failed",
        "ok\nFAIL\tbank\t0.012s",
        "Tests run: 2,  Failures: 1",
        "[ERROR] Tests run: 3, Failures: 0, Errors: 1, Skipped: 0",
        "[         1 tests failed          ]",
        "> There were failing tests. See the report at: file:///a",
        "Tests:       1 failed, 1 passed, 2 total",
        "      Tests  1 failed | 1 passed (2)",
        "ℹ tests 2\nℹ suites 0\nℹ pass 1\nℹ fail 1",
        "2 examples, 1 failure",
        "[  FAILED  ] 1 test, listed below:",
        "  2 passing (5ms)\n  1 pending\n  1 failing",
        "  1 failing",
        " 1 pass\n 1 fail",
        "Failed!  - Failed:     1, Passed:     2, Skipped:     0, Total:     3, Duration: 5 ms - a.dll",
        "Tests: 3, Assertions: 3, Failures: 1.",
        "3 runs, 3 assertions, 0 failures, 1 errors, 0 skips",
        "50% tests passed, 1 tests failed out of 2",
        "test cases: 2 | 1 passed | 1 failed",
        "Executed 2 tests, with 1 failure (0 unexpected) in 0.1 seconds",
        "2 scenarios (1 failed, 1 passed)",
        "3 tests completed, 1 failed",
        "--- FAIL: TestPays (0.00s)",
        "FAILED pays",
        "    2 passing\n    1 failing",
        "[info] Tests: succeeded 1, failed 1, canceled 0",
        "***Test Failed*** 1 failures.",
        ".X\n\nFailed tests:\n\n✖ get (1.1ms)",
        "0 examples, 0 failures, 1 error occurred outside of examples",
        "      Tests  2 passed (2)\n     Errors  1 error",
    ] {
        assert!(is_hidden(output), "{output}");
    }
    for output in [
        "FAILED to connect\nFailed tests: 0\n● redis.service\n3 failed in 2s\n2 failed, 5 succeeded in 1.25s\n5 sent, 2 failed in 1.25s",
        "====== 2 passed, 1 xfailed, 1 rerun in 0.12s ======",
        "    test result: FAILED. 0 passed; 1 failed; 0 ignored\n TRY 2 PASS [ 0.1s] a b",
        "[WARNING] Tests run: 3, Failures: 0, Errors: 0, Skipped: 0, Flakes: 1",
        "[         0 tests failed          ]\nℹ fail 0\n2 examples, 0 failures",
        "not ok 1 - a\n1 failed in 0.10s\nok 1 - a",
        "[info] Tests: succeeded 2, failed 0, canceled 0",
        "0 failed 3 passed\nPassed: 3 Failed: 0\ntests 3 passed 3 failed 0",
        "5 passed, 2 failed requests\n1 failing node\n● latest",
        "3 passed\n\n2 errors\nnode 2 failed",
        "test 3 passed\nn2 failed\nerror 503: unavailable",
    ] {
        assert!(!is_hidden(output), "{output}");
    }
}

#[test]
fn only_a_later_run_repeats_a_test() {
    let is_hidden = |output: &str| {
        super::ExactResults::read(output).expect("it is small").hidden_failure.is_some()
    };
    let (failed, passed) = ("<testcase name='a'><failure/></testcase>", "<testcase name='a'/>");
    let report = |cases: &[&str]| format!("<testsuite>{}</testsuite>", cases.concat());
    let of_go = "<properties><property name='go.version' value='1'/></properties>";
    assert!(is_hidden(&report(&[failed, passed])));
    assert!(is_hidden(&(report(&[passed]) + &report(&[failed]))));
    assert!(is_hidden(&(report(&[failed, failed]) + &report(&[passed]))));
    assert!(!is_hidden(&(report(&[failed, passed]) + &report(&[passed]))));
    assert!(!is_hidden(&report(&[of_go, failed, failed, passed])));
    assert!(is_hidden("not ok 1 - a\nok 2 - a"));
    assert!(is_hidden("not ok 1 - bug #1\nok 1 - bug #2"));
    assert!(!is_hidden("ok 1 - b\n  not ok 1 - a\nnot ok 2 - s\n  ok 1 - a\nok 1 - s"));
}

#[test]
fn go_and_rust_name_each_test_once() {
    assert_names(&[
        (
            "--- FAIL: TestA (0.01s)\n    --- FAIL: TestA/put (0.00s)\nFAIL bank 0.1s",
            "bank > TestA/put",
        ),
        (
            "--- FAIL: TestA (0s)\n    --- FAIL: TestA/a/b (0s)\n    --- FAIL: TestA/a/b/c (0s)",
            "TestA/a/b, TestA/a/b/c",
        ),
        ("test b ... FAILED\ntest m::a - should panic ... FAILED\ntest result: FAILED.", "b, m::a"),
        ("test a ... boom\nFAILED\nfailures:\nfailures:\n    a\ntest result: FAILED.", "a"),
        ("test a ... FAILED\ntest src/lib.rs - pay (line 3) ... FAILED", "a, src/lib.rs - pay"),
        ("  FAIL [   0.004s] (1/2) bank tests::a\n    test tests::a ... FAILED", "bank tests::a"),
        ("  SIGSEGV [   0.004s] (1/2) bank tests::a", "bank tests::a"),
    ]);
}

#[test]
fn different_tests_have_different_names() {
    let cargo = |binary: &str| {
        format!(
            "     Running tests/a.rs (target/debug/deps/{binary}-0123456789abcdef)\n\
             test pays ... FAILED\nfailures:\n    pays\ntest result: FAILED.\n"
        )
    };
    let namesakes = format!("{}, TestA", super::NAMESAKES);
    assert_names(&[
        (
            "--- FAIL: TestA (0s)\nFAIL\tshop/a\t0.1s\n--- FAIL: TestA (0s)\nFAIL\tshop/b\t0.1s",
            "shop/a > TestA, shop/b > TestA",
        ),
        ("panic: boom\nFAIL\tshop/a\t0.1s", "shop/a > (the tests that did not run)"),
        ("--- FAIL: TestA (0s)\n--- FAIL: TestA (0s)", &namesakes),
        (&(cargo("bank") + &cargo("shop")), "bank > pays, shop > pays"),
        (
            &(cargo("bank") + &cargo("shop")).replace("deps", "build/a/0123456789abcdef/out"),
            "bank > pays, shop > pays",
        ),
        (
            "FAIL a.test.js\n● pays\nFAIL b.test.js (5.1 s)\n● pays",
            "a.test.js > pays, b.test.js > pays",
        ),
        (
            "FAILED a.py::test_a[eu] - x[1]\nFAILED a.py::test_a[us]",
            "a.py::test_a[eu], a.py::test_a[us]",
        ),
        (
            "TAP version 13\n# pays\nok 1 equal\n# ships\nok 2 equal\nnot ok 3 equal",
            "ships > equal #2",
        ),
        ("TAP version 13\n# Subtest: a\nnot ok 1 - a\n# a log line\nnot ok 2 - b", "a, b"),
        ("t/a.t ..\nok 1\nt/b.t ..\nnot ok 1", "t/b.t > test 1"),
        (
            "<testsuite><testcase name='a'/><testcase name='a'><error/></testcase></testsuite>",
            "a #2",
        ),
        ("TRY 1 ABRT [ 0.1s] (───) shop a\nTRY 2 FAIL [ 0.1s] (1/1) shop a", "shop a"),
        ("TRY 1 FAIL [ 0.1s] (───) shop a\nTRY 2 PASS [ 0.1s] (1/1) shop a", ""),
        ("FAIL [ 0.1s] (1/1) shop a\n    failures:\n        a\n    test result: FAILED.", "shop a"),
    ]);
}

#[test]
fn tap_has_directives_subtests_and_a_plan() {
    let nested =
        "    not ok 1 - pays \\#8\n      ---\n      error: |-\n        not ok 1 x\n      ...
    not ok 2 - later # TODO\n    1..2\nnot ok 1 - bank\nok 2 - shop\nnot ok 3 - top\n1..3";
    assert_names(&[
        ("ok 1 - a\nnot ok 2 - b c # time=3ms\nnot ok 3 - d # TODO later", "b c"),
        ("1..2\nnot ok 1 order #8 ships\nnot ok 2 a #todos in 3ms", "a #todos, order #8 ships"),
        (nested, "bank > pays #8, top"),
        ("not ok 7", "test 7"),
        ("1..3\nnot ok 1 - a", "(the tests that did not run), a"),
        ("1..3\nok 1 - a", ""),
    ]);
}

#[test]
fn junit_xml_replaces_the_console_names_of_its_own_tests() {
    let pytest = r#"..F<?xml version="1.0"?><testsuites><testsuite name="pytest">
        <testcase classname="a.Bank" name="test_a[1]"><failure message="1 &lt; 2"/></testcase>
        <testcase classname="a.Bank" name="test_b"><flakyFailure/></testcase>
        </testsuite></testsuites>
FAILED a.py::Bank::test_a[1]
--- FAIL: TestOther (0s)
"#;
    let nested = r#"<testsuite name="bank"><testsuite name="cards">
        <testcase classname="test" name="pays"><error>not ok 1 x</error></testcase>
        <testcase classname="test" name="later"><skipped/><failure/></testcase>
        </testsuite></testsuite>"#;
    assert_names(&[
        (pytest, "TestOther, a.Bank > test_a[1]"),
        (nested, "bank > cards > pays"),
        ("<testsuite name=\"cut\nFAILED a", "a"),
    ]);
    let text = read(pytest).text;
    assert!(text.starts_with("..F\n") && text.ends_with("a.Bank > test_a[1] - 1 < 2\n"), "{text}");
}

#[test]
fn a_skipped_test_has_neither_passed_nor_failed() {
    let tap = "  ok 1 - a\n  ok 2 - b # SKIP\nok 1 - suite\nnot ok 2 - c\nnot ok 3 - d # TODO";
    let xml = r#"<testsuite name="suite"><testcase name="a"/><testcase name="b"><skipped/></testcase>
        <testcase name="d" status="disabled"/></testsuite><testsuite><testcase name="c"><failure/></testcase></testsuite>"#;
    for (output, expected, without_result) in
        [(tap, "suite, suite > a", "d, suite > b"), (xml, "suite > a", "suite > b, suite > d")]
    {
        let super::ExactResults { passed, failed, skipped, .. } =
            super::ExactResults::read(output).expect("it is small");
        assert_eq!(Vec::from_iter(passed).join(", "), expected);
        assert_eq!(Vec::from_iter(failed), ["c"]);
        assert_eq!(Vec::from_iter(skipped).join(", "), without_result);
    }
}

#[test]
fn markup_in_comments_attributes_and_cdata_does_not_end_a_report() {
    let report = r#"<testsuite name="a/>'b"><!-- </testsuite> <a> --><?x </testsuite>?>
        <testcase name='c">'><failure><![CDATA[</testsuite><a>]]></failure></testcase></testsuite >"#;
    let in_broken_report = format!("<testsuites><testsuite name='cut\n{report}");
    assert_names(&[(report, r#"a/>'b > c">"#), (&in_broken_report, r#"a/>'b > c">"#)]);
}

fn nested_xml(element: &str, depth: usize) -> String {
    let [start, end] = ["", "/"].map(|slash| format!("<{slash}{element}>").repeat(depth - 3));
    format!("<testsuite>{start}<testcase name='a'><error/></testcase>{end}</testsuite>")
}

fn nested_tap(depth: usize) -> String {
    (0..depth).rev().flat_map(|level| [" ".repeat(level), "not ok 1 a\n".to_owned()]).collect()
}

fn numbered(count: usize, line: &str) -> String {
    (0..count).map(|number| line.replace('#', &number.to_string())).collect()
}

#[test]
fn a_report_is_read_up_to_each_limit_and_refused_beyond_it() {
    let long_suite = format!("<testsuite name='{}'>", "a".repeat(1 << 20));
    let failed_case = "<testcase name='b#'><error/></testcase>";
    for (output, expected) in [
        (nested_xml("testsuite", 100), Ok(1)),
        (nested_xml("testsuite", 101), Err(Limit::Depth)),
        (nested_xml("a", 30_000), Err(Limit::Depth)),
        ("<testsuite>".repeat(9_000), Err(Limit::Depth)),
        (format!("<testsuite {}></testsuite>", numbered(100, "xmlns:a#='b' ")), Err(Limit::Depth)),
        (nested_tap(100), Ok(1)),
        (nested_tap(101), Err(Limit::Depth)),
        (format!("<testsuite {}></testsuite>", numbered(1_000, "a#='=' ")), Ok(0)),
        (format!("<testsuite {}></testsuite>", numbered(1_001, "a#='' ")), Err(Limit::Parts)),
        (format!("<testsuite>{}", "<![CDATA[a]]>".repeat(1_001)), Err(Limit::Parts)),
        (format!("{long_suite}{}</testsuite>", numbered(32, failed_case)), Err(Limit::Names)),
        (numbered(20_001, "--- FAIL: a#\n"), Err(Limit::FailedTests)),
    ] {
        let found = SuiteOutput::read(&output).map(|it| it.failed_tests.len());
        assert_eq!(found, expected, "{output:.100}");
    }
}

#[test]
fn thousands_of_tests_in_two_formats_are_named_once() {
    let output = numbered(5_000, "not ok 1 bank pays_#\n--- FAIL: pays_#\n");
    assert_eq!(read(&output).failed_tests.len(), 5_000);
}

#[test]
fn the_beginning_of_a_long_output_is_dropped_only_if_it_has_no_results() {
    let filler = "x".repeat(OUTPUT_MAX - 1);
    for (first, is_result) in [
        ("ok", false),
        ("<testsuite name='a'>", true),
        ("ok 1 - a", true),
        ("not ok", true),
        ("FAILED a", true),
    ] {
        let mut output = OutputEnd::default();
        output.add_line(first);
        output.add_line(&filler);
        let expected = if is_result { Err(Limit::Size) } else { Ok(OUTPUT_MAX) };
        assert_eq!(output.finish().map(|text| text.len()), expected, "{first}");
    }
}
