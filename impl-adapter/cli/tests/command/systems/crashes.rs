//! Crashes and their stacks, the reports of sanitizers, and fatal log lines.

use super::whole_systems::Target;
use std::process::Command;

const TRIGGER: &str = "; @0ms c0 -> n1 put k1 7";
const HARMLESS_STOP: &str = "survives stops; @0ms c0 -> n1 put k1 1; @+10ms stop n1";
const STOP: &str = "survives stops; @0ms c0 -> n1 put k1 7; @+10ms stop n1";
const DISK_ERROR: &str = "survives disk-errors; @0ms disk n1 fails its next write";

/// A build of `crashing_store.c`.
struct Store {
    target: Target,
    time: &'static str,
    keys: &'static str,
}

fn run_in(target: &Target, script: &str) {
    let status = Command::new("sh").args(["-c", script]).current_dir(target.0.path()).status();
    assert!(status.expect("there is a shell").success(), "{script}");
}

impl Store {
    fn build(flags: &str) -> Store {
        let target = Target::new("", &[]);
        target.write("store.c", include_str!("crashing_store.c"));
        run_in(&target, &format!("cc -w -pthread -o store store.c {flags}"));
        Store { target, time: "virtual", keys: "" }
    }

    #[track_caller]
    fn replay(&self, mode: &str, steps: &str, code: i32, expected: &str) -> String {
        let Store { target, time, keys } = self;
        let keys = format!(
            "nodes = 1\nstart = '{{here}}/store {{port}} {mode}'\nclient = 'http /{{key}}'
             promise = 'linearizable'\n{keys}"
        );
        target.write("my.toml", &keys);
        target.write("steps", &format!("nodes 1 quiet {steps}"));
        target.expect(&format!("replay steps --target my.toml --time {time}"), code, expected)
    }
}

/// The text of a report between two others.
fn between<'a>(report: &'a str, before: &str, after: &str) -> &'a str {
    report.rsplit_once(before).and_then(|(_, rest)| rest.split_once(after)).expect(report).0
}

#[test]
fn a_crash_is_named_by_its_stack_before_any_handler() {
    let store = Store::build("-g");
    for mode in ["index", "handler-raises", "handler-exits", "handler-aborts"] {
        let name = "a node ends by itself, after `SIGSEGV` [in update_index < trigger]";
        let report = store.replay(mode, TRIGGER, 1, name);
        assert!(report.contains("store.c:23 trigger at"), "{report}");
    }
    for (mode, name) in [
        ("cache", "`SIGSEGV` [in update_cache < trigger]"),
        ("assert", "Assertion 'counter == _' failed.` [in check_order < trigger]"),
        ("callback", "`SIGSEGV` [in trigger < serve]"),
        ("recursion", "`SIGSEGV` [in descend]"),
    ] {
        store.replay(mode, TRIGGER, 1, name);
    }
}

#[test]
fn stripping_a_program_keeps_its_crashes_apart_and_its_trace_equal() {
    let store = Store::build("-g -Wl,--build-id");
    let named = store.replay("index", TRIGGER, 1, "update_index at");
    run_in(
        &store.target,
        "objcopy --only-keep-debug --compress-debug-sections store debug; strip store",
    );
    let [index, cache] = ["index", "cache"].map(|it| store.replay(it, TRIGGER, 1, "[in store+0x"));
    assert_ne!(between(&index, "[in ", "]"), between(&cache, "[in ", "]"));
    assert_eq!(between(&index, " trace ", " "), between(&named, " trace ", " "));
    run_in(&store.target, "objcopy --add-gnu-debuglink=debug store");
    store.replay("index", TRIGGER, 1, "store.c:23");
}

#[test]
fn a_stack_has_the_inlined_functions_of_a_shared_library() {
    let store = Store::build("-g -O2 -shared -fPIC");
    run_in(&store.target, "mv store libstore.so; cc -o store -L. -lstore '-Wl,-rpath,$ORIGIN'");
    store.replay("cache", TRIGGER, 1, "[in update_cache < trigger]");
}

#[test]
fn a_crash_fails_also_in_a_child_and_during_a_stop_unless_it_is_handled() {
    let store = Store::build("");
    store.replay("child", TRIGGER, 1, "a process crashes, after `SIGSEGV` [in update_index");
    store.replay("stop", STOP, 1, "(`store`) while it was being stopped");
    store.replay("recovers", STOP, 0, "passed");
}

#[test]
fn a_restart_hides_no_crash() {
    let store = Store { keys: "restart = 'always'", ..Store::build("") };
    store.replay("index", TRIGGER, 1, "n1 had a SIGSEGV in `update_index`");
    store.replay("child", TRIGGER, 1, "a process crashes");
}

#[test]
fn a_worker_may_succeed_again_and_again_but_not_fail() {
    for (status, code, expected) in [(0, 0, "passed"), (1, 1, "worker keeps dying")] {
        let keys = format!(
            "tests = 'tests'\n[roles.app]\nstart = 'sleep 9999'
             [roles.worker]\nstart = \"sh -c 'sleep 2; exit {status}'\"\nrestart = 'always'"
        );
        let target = Target::new(&keys, &[("tests/finally_a", "sleep 3")]);
        target.replay("nodes 2 quiet settle 10s", code, expected);
    }
}

#[test]
fn a_disk_error_excuses_only_the_abort_that_it_causes() {
    let store = Store::build("");
    let at_once = format!("{DISK_ERROR}; @+1ms c0 -> n1 put k1 7");
    store.replay("assert", &at_once, 0, "passed");
    store.replay("index", &at_once, 1, "SIGSEGV");
    for restart in ["", "@+1s crash n1; @+1s restart n1;"] {
        let steps =
            format!("{DISK_ERROR}; @+1ms c0 -> n1 put k1 1; {restart} @+60s c0 -> n1 put k1 7");
        let steps = steps.replace("survives", "survives crashes");
        store.replay("assert", &steps, 1, "check_order");
    }
}

#[test]
fn only_a_declared_line_is_fatal() {
    let mut store = Store::build("");
    store.replay("line", TRIGGER, 0, "passed");
    store.keys = "fatal-log = ['corrupt', '^BUG: ']";
    store.replay("line", TRIGGER, 1, "a fatal line is logged, after `BUG: entry _ has no term`");
    store.replay("none", TRIGGER, 0, "passed");
    for (keys, error) in
        [("fatal-log = '('", "unclosed group"), ("fatal-log = 'a|'", "a part of one line")]
    {
        store.keys = keys;
        store.replay("line", TRIGGER, 2, error);
    }
}

#[test]
fn a_pass_names_fatal_log_if_the_nodes_print_nothing() {
    for (redirection, is_named) in [(">log", true), ("", false)] {
        let keys = "nodes = 1\nstart = '{here}/node'\ntests = 'tests'\nfatal-log = '^BUG: '";
        let node = format!("echo started {redirection}; exec sleep 9999");
        let target = Target::new(keys, &[("node", &node), ("tests/finally_a", "")]);
        let report = target.replay("nodes 1 quiet", 0, "passed");
        assert_eq!(report.contains("`fatal-log`, since the nodes printed nothing"), is_named);
    }
}

#[test]
fn a_line_of_ubsan_counts_whatever_its_source_file_is_called() {
    for (start, message, code) in [
        ("01-server.c:8:30", "division by zero", 1),
        ("store.cppm:8:30", "division by zero", 1),
        ("table.gperf:8:30", "shift exponent 40 is too large", 1),
        ("2026-01-01T12:00:01", "division by zero", 0),
        ("rules.lua:8:30", "division by zero", 0),
    ] {
        let node = format!("echo '{start}: runtime error: {message}' >&2; exec sleep 9999");
        let keys = "nodes = 1\nstart = '{here}/node'\ntests = 'tests'";
        let target = Target::new(keys, &[("node", &node), ("tests/finally_a", "sleep 1")]);
        let expected = if code == 0 { "passed" } else { "a sanitizer reports an error" };
        target.replay("nodes 1 quiet", code, expected);
    }
}

#[test]
#[ignore = "needs the sanitizers of the C compiler"]
fn sanitizers_run_in_virtual_time_and_obey_their_options() {
    let mut store = Store::build("-g -fsanitize=address,undefined");
    store.replay("freed", TRIGGER, 1, "`heap-use-after-free` [in update_index < trigger]");
    store.replay("overflow", TRIGGER, 1, "`signed integer overflow` [at store.c:59]");
    store.replay("leak", STOP, 1, "`detected memory leaks` [in forget < trigger]");
    store.replay("leak", HARMLESS_STOP, 0, "passed");
    store.keys = "env = { ASAN_OPTIONS = 'detect_leaks=0' }";
    // Before version 4, sanitizers did not see their options.
    store.replay("leak", &format!("version 4 {STOP}"), 0, "passed");

    let mut store = Store::build("-g -fsanitize=thread");
    store.replay("race", TRIGGER, 1, "`data race` [in count and trigger]");
    store.keys =
        "env = { TSAN_OPTIONS = 'report_bugs=0' }\nsurvives = 'crashes'\nlargest-value = 0";
    store.replay("race", &format!("version 4 {TRIGGER}"), 0, "passed");
    store.target.check("--cases 4 --time virtual", 0, "passed");
}

#[test]
#[ignore = "needs go"]
fn soak_the_race_detector_of_go_fails_a_run_and_obeys_its_options() {
    for (options, code, expected) in
        [("", 1, "`data race` [in main.count]"), ("report_bugs=0", 0, "passed")]
    {
        let keys = format!(
            "nodes = 1\nstart = '{{here}}/racy'\ntests = 'tests'\nenv = {{ GORACE = '{options}' }}"
        );
        let target = Target::new(&keys, &[("tests/finally_a", "sleep 1")]);
        let source = "package main\nimport \"time\"\nvar n int\nfunc count() { n++ }
            func main() { go count(); go count(); time.Sleep(time.Hour) }";
        target.write("racy.go", source);
        run_in(&target, "go build -race racy.go");
        target.write("steps", "nodes 1 quiet");
        target.expect("replay steps --target my.toml", code, expected);
    }
}

#[test]
#[ignore = "needs real time and the sanitizers of the C compiler"]
fn real_time_gives_the_same_verdicts_or_says_what_it_cannot_see() {
    let mut store =
        Store { time: "real --runs 1", ..Store::build("-fsanitize=signed-integer-overflow") };
    store.replay("index", TRIGGER, 1, "a node ends by itself, after `SIGSEGV`");
    store.replay(
        "child",
        TRIGGER,
        0,
        "crashes of child processes, which only virtual time can see",
    );
    store.replay("stop", STOP, 1, "SIGABRT while it was being stopped");
    store.replay("overflow", TRIGGER, 1, "`signed integer overflow` [at store.c:59]");
    store.replay("assert", &format!("{DISK_ERROR}; @+1ms c0 -> n1 put k1 7"), 0, "passed");
    store.keys = "fatal-log = '^BUG: '\nrestart = 'always'";
    store.replay("line", TRIGGER, 1, "a fatal line is logged");
    store.replay("index", TRIGGER, 1, "n1 crashed with SIGSEGV");
    store.replay("deaf", STOP, 0, "forced-stop: n1 did not stop in time");
}

#[test]
#[ignore = "needs real time and python3"]
fn maelstrom_nodes_fail_at_crashes_and_reports() {
    const NODE: &str =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../programs/src/maelstrom/tests/node.py");
    let report = "echo 'a.c:1:2: runtime error: division by zero' >&2";
    for (commands, time, expected) in [
        ("sh -c 'kill -SEGV $$'", "virtual", "a process crashes"),
        (report, "virtual", "a sanitizer reports an error"),
        (report, "real --runs 1", "a sanitizer reports an error"),
    ] {
        let target = Target::new("", &[("node", &format!("{commands}; exec python3 -S {NODE}"))]);
        target.write("steps", "nodes 1 quiet");
        target.expect(
            &format!("replay steps --target maelstrom:echo --time {time} -- ./node"),
            1,
            expected,
        );
    }
}
