//! The saved failures of a target file run however its path is spelled, and count as fixed only with evidence.

use crate::init::expect;
use crate::support::Folder;

/// Two nodes that both claim to lead term 1 while `LEADER` is empty.
const TARGET: &str = r#"nodes = 2
start = "sh {here}/node.sh {id}"
ready = "true"
tests = "tests"
survives = "actions"
env = { LEADER = "" }
[facts]
elected = 'leads term (?<term>\d+)'
[actions.compact]
command = "true"
"#;
const CHECK: &str = "schism check --time virtual --cases 1 --seed 1 --jobs 1 --shrink-seconds 0.1";
const REPLAYED: &str = "a saved failure still fails";

/// A project with the target file `sub/x.toml`, and a directory beside it.
fn project(name: &str) -> Folder {
    let folder = Folder::new(name);
    folder.file("x.toml", TARGET);
    folder.file("node.sh", "[ \"${LEADER:-$1}\" = $1 ] && echo leads term 1\nexec sleep 1000\n");
    folder.file("eventually_ok", "#!/bin/sh\n");
    let script = "mkdir -p sub/tests other; chmod +x ev*; mv ev* sub/tests; mv x.toml node.sh sub
        ln -s sub link; ln -s x.toml sub/alias.toml";
    expect(&folder, script, 0, "");
    folder
}

#[test]
#[ignore = "needs real time"]
fn every_spelling_replays_the_same_files() {
    let spellings =
        [(".", "./sub/x.toml"), ("sub", "alias.toml"), ("other", "$top/other/../link/x.toml")];
    for (save, first) in [("", 0), ("", 1), ("", 2), ("--save $top/out/saved", 1)] {
        let folder = project("spellings");
        let check = |(directory, path)| format!("top=$PWD; cd {directory}; {CHECK} {path} {save}");
        expect(&folder, &check(spellings[first]), 1, "two leaders");
        for other in [1, 2] {
            let output = expect(&folder, &check(spellings[(first + other) % 3]), 1, REPLAYED);
            assert!(!output.contains("not replayed"), "{output}");
        }
        let replay = "cd other; schism replay $(find .. -name '????????.schedule')";
        expect(&folder, replay, 1, "same failure");
        // Another file of the same name has its own regressions.
        let copy =
            "cp -r sub/node.sh sub/tests other; sed '/^env/s/\"\"/\"1\"/' sub/x.toml >other/x.toml";
        let script = format!("{copy}; {} --json", check(("other", "x.toml")));
        expect(&folder, &format!("{script} | tr -d ' '"), 0, "\"saved\":[]");
    }
}

#[test]
#[ignore = "needs real time"]
fn files_of_an_earlier_spelling_run_and_those_of_an_earlier_name_can_be_moved() {
    let folder = project("renamed-target");
    expect(&folder, "mkdir -p proptest-regressions/.-sub-x.toml", 0, "");
    folder.file("proptest-regressions/.-sub-x.toml/a.schedule", "# target ./sub/x.toml\nnodes 2");
    expect(&folder, &format!("cd sub; {CHECK} x.toml"), 1, REPLAYED);
    let check = format!("{CHECK} sub/y.toml");
    let output =
        expect(&folder, &format!("mv sub/x.toml sub/y.toml; {check}"), 1, "x.toml does not exist");
    let command = output.lines().find(|line| line.contains(" && mv ")).expect(&output);
    let output =
        expect(&folder, &format!("rm -r prop*/sub-y.toml; {command}; {check}"), 1, REPLAYED);
    assert!(!output.contains("not replayed"), "{output}");
    expect(&folder, "schism replay prop*/sub-y.toml/a.schedule", 1, "two leaders");
}

#[test]
#[ignore = "needs real time"]
fn a_fix_needs_the_facts_and_the_actions_of_its_failure() {
    let folder = project("evidence-of-fix");
    let fixed = TARGET.replace("LEADER = \"\"", "LEADER = \"1\"");
    let broken_action = fixed.replace("command = \"true", "command = \"false");
    for (target, comment, code, text) in [
        (&fixed, "", 0, "passes now"),
        (&TARGET.replace("elected =", "term ="), "", 3, "lacks the facts for that clause"),
        (&broken_action, "", 3, "needs the action compact"),
        (&broken_action, "# failed-action compact", 0, "passes now"),
        (&fixed, "# fails  judge: wrong", 3, "does not check"),
        (
            &fixed,
            "# fails  always: sorted\n# needs  an evaluation of that assertion",
            3,
            "lacks an evaluation",
        ),
    ] {
        folder.file("sub/x.toml", target);
        let saved = "# fails  reference: one leader in a term\n# format 6\n# time virtual
            nodes 2 quiet survives action:compact; @0ms act n1 compact";
        folder.file("a.schedule", &format!("{comment}\n{saved}"));
        expect(&folder, "schism replay a.schedule --target sub/x.toml", code, text);
    }
}

/// Responds with the status in its first argument to a request for an order.
const SERVICE: &str = r#"import socket, sys
listener = socket.create_server(("", 80))
while True:
    with listener.accept()[0] as peer:
        status = sys.argv[1] if b"/orders/" in peer.recv(999) else "200"
        peer.sendall(f"HTTP/1.0 {status} X\r\nContent-Length: 0\r\n\r\n".encode())
"#;
const GET: &str = r#"#!/bin/bash
get() { exec 3<>/dev/tcp/api/80; printf 'GET %s HTTP/1.0\r\n\r\n' $1 >&3; read -r _ status _ <&3; }
get /items/1
get /orders/1
"#;

#[test]
#[ignore = "needs python3"]
fn a_fix_needs_the_result_of_the_test_that_failed() {
    const PLAIN: &str = "[ $status != 404 ]";
    const TAP: &str =
        "[ $status != 404 ] || { echo 'not ok 1 - kept'; exit 1; }; echo 'ok 1 - kept'";
    let lacks_result = "lacks a result of the test `kept`";
    for (before, status, now, code, text) in [
        (PLAIN, 200, PLAIN, 0, "passes now"),
        (PLAIN, 403, PLAIN, 3, "lacks a success or the status 404 for `GET /orders/*`"),
        (PLAIN, 404, "[ $status != 404 ] || true", 3, "only its checks have changed"),
        (TAP, 200, TAP, 0, "passes now"),
        // The trace has only the sizes of responses.
        (TAP, 200, &format!("{TAP} # edited"), 3, "the pass may be due to them"),
        (TAP, 404, "echo 'ok 1 - kept # SKIP'", 3, lacks_result),
        (TAP, 404, "echo 'not ok 1 - kept'", 3, "reports that `kept` has failed"),
    ] {
        let folder = Folder::new("result-of-test");
        let run = |(status, test): (u16, &str), command: &str, code, text| {
            let start = format!("python3 -S {{here}}/api.py {status}");
            folder.file(
                "x.toml",
                &format!("tests = 'tests'\nroles.api = {{ port = 80, start = '{start}' }}"),
            );
            folder.file("api.py", SERVICE);
            folder.file("finally_kept", &format!("{GET}{test}\n"));
            let install = "mkdir -p tests; chmod +x finally_kept; mv finally_kept tests";
            expect(&folder, &format!("{install}; {command}"), code, text);
        };
        run((404, before), &format!("{CHECK} x.toml"), 1, "finally_kept failed");
        run((status, now), "schism replay prop*/x.toml/*.schedule --no-neighbours", code, text);
    }
}

/// A JUnit report. Each word is the name of a test, after `!` if it fails, and after `-` if it is skipped.
fn junit_report(tests: &str) -> String {
    let case = |word: &str| match word.split_at(1) {
        ("!", name) => format!("<testcase name='{name}'><failure/></testcase>"),
        ("-", name) => format!("<testcase name='{name}'><skipped/></testcase>"),
        _ => format!("<testcase name='{word}'/>"),
    };
    format!("<testsuite>{}</testsuite>", tests.split(' ').map(case).collect::<String>())
}

/// The same in TAP.
fn tap_report(tests: &str) -> String {
    let point = |word: &str| match word.split_at(1) {
        ("!", name) => format!("not ok - {name}\n"),
        ("-", name) => format!("ok - {name} # SKIP\n"),
        _ => format!("ok - {word}\n"),
    };
    tests.split(' ').map(point).collect()
}

/// Saves the failure of a suite with the report `before`, and edits the file with a script for `sed`. Then replays it
/// on another system with each of the other reports.
fn replay_with_reports(
    name: &str,
    write: fn(&str) -> String,
    (before, edit): (&str, &str),
    later: &[(&str, i32, &str)],
) {
    let folder = Folder::new(name);
    let run = |seconds: u32, tests: &str, command: &str, code, text| {
        let keys = "nodes = 1\nready = 'true'\ntests = 'tests'";
        folder.file("x.toml", &format!("{keys}\nstart = 'sleep {seconds}'"));
        let status = u8::from(tests.contains('!'));
        let script = format!("#!/bin/sh\ncat <<END\n{}\nEND\nexit {status}\n", write(tests));
        folder.file("finally_suite", &script);
        let install = "mkdir -p tests; chmod +x finally_*; mv finally_* tests";
        expect(&folder, &format!("{install}; {command}"), code, text);
    };
    run(9999, before, &format!("{CHECK} x.toml"), 1, "finally_suite failed");
    // The reports are part of the test command, so its digest would already rule out a fix.
    expect(
        &folder,
        &format!("sed -e '/^# system/d' -e '{edit}' prop*/x.toml/*.schedule >a.schedule"),
        0,
        "",
    );
    for (tests, code, text) in later {
        run(9998, tests, "schism replay a.schedule --no-neighbours", *code, text);
    }
}

#[test]
fn the_pass_of_another_variant_of_a_test_is_no_fix() {
    let (lacks, fixed) = ("lacks a result of the test `pay", "passes now");
    for write in [junit_report, tap_report] {
        let later = [
            ("-pay pay", 3, lacks),
            ("pay", 3, "lacks 1 of the 2 tests with the name `pay`"),
            ("pay -pay", 0, fixed),
        ];
        replay_with_reports("namesakes", write, ("!pay pay", ""), &later);
    }
}

#[test]
fn the_pass_of_a_test_is_no_fix_if_a_subtest_is_newly_skipped() {
    let later = [
        ("pay -pay/a pay/b -pay/c", 3, "`pay/a`, which is skipped"),
        ("pay pay/a pay/b -pay/c", 0, "passes now"),
    ];
    replay_with_reports("subtests", junit_report, ("!pay !pay/a pay/b -pay/c", ""), &later);
}

#[test]
fn an_earlier_name_without_parameters_needs_all_variants() {
    let as_format_8 = "/^# checks/d; s/^# format .*/# format 8/";
    let later =
        [("-pay[a] pay[b]", 3, "`pay[a]`, which is skipped"), ("pay[a] pay[b]", 0, "passes now")];
    replay_with_reports("parameters", junit_report, ("!pay", as_format_8), &later);
}
