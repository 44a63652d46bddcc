//! Runs of programs are costly, so commands repeat none of them and lose no result.

use super::watched::target;
use super::whole_systems::{IDLE_NODE, Target};
use super::{command, text};
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::TempDir;

const LARGE_VALUE_LOST: &str = "# time virtual
    nodes 1 quiet survives crashes
    @0ms pad values to 1MB; @+0ms c0 -> n1 put k1 1; @+0ms crash n1";

pub(super) fn schism(folder: &TempDir, words: &str) -> Command {
    let mut command = command(&words.split(' ').collect::<Vec<&str>>(), folder.path());
    // Otherwise all tests would share the cache of `my.toml` in the target folder of this workspace.
    command.env_remove("CARGO_MANIFEST_DIR");
    command.env("SCHISM_SABOTAGE", "0");
    command
}

/// Returns the output of a command, and its result as JSON.
pub(super) fn run(command: &mut Command) -> (String, Value) {
    let output = command.arg("--json").output().expect("it runs");
    (text(&output), serde_json::from_slice(&output.stdout).expect("it is JSON"))
}

pub(super) fn saved_failures(folder: &TempDir) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder.path().join("proptest-regressions/my.toml"));
    entries.into_iter().flatten().map(|entry| entry.expect("it is readable").path()).collect()
}

#[test]
#[ignore = "needs real time and cc"]
fn snapshots_change_no_result_of_a_search() {
    let folder = target("none", "survives = 'crashes power-loss pauses'");
    let [(report, shared), (_, cold)] = ["on", "off"].map(|snapshots| {
        let words = "check my.toml --no-save --seed 2 --cases 20 --jobs 1";
        run(schism(&folder, words).env("SCHISM_SNAPSHOTS", snapshots))
    });
    assert_eq!(shared["verdict"], "pass", "{report}");
    for key in ["code", "evidence", "faults"] {
        assert!(!shared[key].is_null() && shared[key] == cold[key], "{key}: {shared} {cold}");
    }
}

/// A correct store that first runs the function `warm_up` of this code.
fn store_with_warm_up(code: &str) -> TempDir {
    let folder = target("none", "survives = 'crashes'");
    let source = format!(
        "#include \"store.c\"\n#include <sys/mman.h>\n__attribute__((constructor)) void warm_up(void);\n{code}"
    );
    fs::write(folder.path().join("whole.c"), source).expect("there is room");
    let arguments = ["-pthread", "whole.c", "-o", "store"];
    let compiled = Command::new("cc").args(arguments).current_dir(&folder).status();
    assert!(compiled.expect("cc runs").success());
    folder
}

#[test]
#[ignore = "needs real time and cc"]
fn a_slow_trial_names_the_busy_function_ends_and_leaves_its_logs() {
    let folder = store_with_warm_up(
        r#"void warm_up(void) {
            fputs("warming up\n", stderr);
            for (;; getppid()) for (volatile long round = 0; round < 9000000; round++);
        }"#,
    );
    let mut command = schism(&folder, "check my.toml --time virtual");
    let output = command.env("SCHISM_CASE_TIMEOUT", "2s").env_remove("CARGO_TARGET_DIR").output();
    let output = output.expect("it runs");
    let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    let expected = "after 2 s of CPU time: n1 is busy, most often in `warm_up` of `store`";
    assert!(output.status.code() == Some(2) && report.contains(expected), "{report}");
    let log = fs::read_to_string(folder.path().join("target/schism/failed-start/n1.log"));
    assert!(log.expect(&report).contains("warming up"));
}

#[test]
#[ignore = "needs real time and cc"]
fn a_start_that_times_out_in_a_loop_names_the_function() {
    let folder = store_with_warm_up("void warm_up(void) { for (;;); }");
    let keys = "extends = 'base.toml'\nstart-timeout = '2s'\nsurvives = 'crashes'";
    fs::write(folder.path().join("my.toml"), keys).expect("there is room");
    let output = schism(&folder, "check my.toml --time virtual").output().expect("it runs");
    let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
    assert!(report.contains("spins for at least 1s without waiting, in warm_up"), "{report}");
}

#[test]
#[ignore = "needs real time and cc"]
fn a_setup_that_does_not_repeat_is_noticed_after_the_search_has_begun() {
    // The kernel cannot replace `rdrand` in generated code.
    let folder = store_with_warm_up(
        r#"static void *chatter(void *seed) {
            for (srandom((long)seed);; usleep(150 + random() % 300)) fputs("alive\n", stderr);
        }
        void warm_up(void) {
            void *(*draw)(void) = mmap(0, 4096, 7, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
            pthread_t thread;
            memcpy(draw, "\x0f\xc7\xf0\xc3", 4);
            pthread_create(&thread, 0, chatter, draw());
        }"#,
    );
    let check = |flags: &str| {
        let words = "check my.toml --seed 1 --cases 1 --faults 0 --operations 4 --no-save";
        let output = schism(&folder, &format!("{words}{flags}")).output().expect("it runs");
        let report = String::from_utf8_lossy(&output.stderr).into_owned();
        let (_, later) = report.split_once("search    at most").expect(&report);
        assert!(later.contains("two runs differed"), "{report}");
        (output.status.code() == Some(2), later.contains("runs in real time"))
    };
    assert_eq!([check(" --time virtual"), check("")], [(true, false), (false, true)]);
}

#[test]
#[ignore = "needs real time and cc"]
fn the_trial_is_repeated_only_for_another_target_file() {
    let folder = target("none", "survives = 'crashes'");
    let has_second_trial = || {
        let (report, result) = run(&mut schism(&folder, "check my.toml --seed 1 --cases 1"));
        assert_eq!(result["verdict"], "pass", "{report}");
        report.contains("the same again")
    };
    assert_eq!([has_second_trial(), has_second_trial()], [true, false]);
    let changed = "extends = 'base.toml'\nsurvives = 'crashes pauses'";
    fs::write(folder.path().join("my.toml"), changed).expect("there is room");
    assert!(has_second_trial());
}

#[test]
#[ignore = "needs real time and cc"]
fn the_cache_depends_on_the_files_that_a_node_reads_or_misses() {
    let start = "start = \"sh -c 'cd {here}; cat a b >/dev/null 2>&1; cd {dir}; exec {here}/store {port} none 0'\"";
    let folder = target("none", &format!("survives = 'crashes'\n{start}"));
    let repeats_trial_after = |file: &str, content: &str| {
        fs::write(folder.path().join(file), content).expect("there is room");
        let (report, result) = run(&mut schism(&folder, "check my.toml --seed 1 --cases 1"));
        assert_eq!(result["verdict"], "pass", "{report}");
        report.contains("the same again")
    };
    let changes = [("a", "900 s"), ("unread", ""), ("a", "30 s"), ("b", "")];
    assert_eq!(
        changes.map(|(file, text)| repeats_trial_after(file, text)),
        [true, false, true, true]
    );
}

#[test]
#[ignore = "needs real time and cc"]
fn ctrl_c_after_a_failure_prints_one_report_and_leaves_its_file() {
    let folder = target("large", "survives = 'crashes'");
    let mut command = schism(&folder, "check my.toml --seed 1 --cases 24");
    let mut running =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    let mut lines = BufReader::new(running.stderr.take().expect("it is piped")).lines();
    assert!(lines.any(|line| line.is_ok_and(|line| line.starts_with("my.toml: found "))));
    assert_ne!(saved_failures(&folder), [] as [PathBuf; 0]);
    Command::new("kill").args(["-INT", &running.id().to_string()]).status().expect("it exists");
    let output = running.wait_with_output().expect("it ends");
    let report = text(&output) + &lines.map_while(Result::ok).collect::<String>();
    assert_eq!((output.status.code(), report.matches("FAILED").count()), (Some(1), 1), "{report}");
    let [saved] = &saved_failures(&folder)[..] else { panic!("one file: {report}") };
    let (report, result) = run(schism(&folder, "replay").arg(saved));
    assert_eq!(result["verdict"], "fail", "{report}");
}

#[test]
#[ignore = "needs real time and cc"]
fn a_case_ends_soon_after_a_stale_read() {
    let folder = target("stale", "survives = 'crashes'");
    let words = "check my.toml --no-save --seed 1 --operations 200 --shrink-seconds 1";
    let (report, result) = run(&mut schism(&folder, words));
    assert_eq!(result["property"], "linearizable", "{report}");
    let steps = result["counterexample"]["original_steps"].as_u64();
    assert!(steps.is_some_and(|steps| steps < 50), "{report}");
}

#[test]
#[ignore = "needs real time and cc"]
fn a_replay_makes_its_experiments_only_on_request() {
    let folder = target("large", "survives = 'crashes'");
    fs::write(folder.path().join("steps"), LARGE_VALUE_LOST).expect("there is room");
    let [(short, short_result), (long, long_result)] = ["", " --explain"]
        .map(|flag| run(&mut schism(&folder, &format!("replay steps --target my.toml{flag}"))));
    assert!(short.contains("--explain") && !short.contains("gave the same trace"), "{short}");
    assert!(long.contains("gave the same trace"), "{long}");
    let keys = |result: &Value| -> Vec<String> {
        let objects = [result, &result["counterexample"]].into_iter().filter_map(Value::as_object);
        objects.flat_map(|object| object.keys().cloned()).collect()
    };
    assert_eq!(
        (&short_result["verdict"], keys(&short_result)),
        (&"fail".into(), keys(&long_result))
    );
}

#[test]
#[ignore = "needs real time and cc"]
fn neighbours_that_have_passed_run_again_only_after_a_change() {
    let folder = target("none", "survives = 'crashes'");
    let saved =
        "# fails  no panic: b\n# trace  01\n# near   4 of 4 neighbours failed\n# time virtual
        nodes 1 quiet survives crashes; @0ms c0 -> n1 put k1 1; @+0ms crash n1";
    fs::write(folder.path().join("steps"), saved).expect("there is room");
    let runs_neighbours = || {
        let (report, result) = run(&mut schism(&folder, "replay steps --target my.toml"));
        assert!(result["verdict"] == "pass" && result["neighbours"]["tried"] == 15, "{report}");
        report.contains("at most 15 neighbours")
    };
    assert_eq!([runs_neighbours(), runs_neighbours()], [true, false]);
    let store = folder.path().join("store");
    let rebuilt = [fs::read(&store).expect("it was compiled"), vec![0]].concat();
    fs::write(store, rebuilt).expect("there is room");
    assert!(runs_neighbours());
}

#[test]
#[ignore = "needs real time and cc"]
fn programs_do_not_see_the_folders_of_results_appear() {
    let keys = "survives = 'crashes'\nprepare = 'sh -c \"ls {here} | grep -c -e target -e regr -e base | grep -x 1\"'";
    let folder = target("none", keys);
    for name in ["target/schism", "proptest-regressions"] {
        fs::create_dir_all(folder.path().join(name)).expect("there is room");
    }
    let (report, result) = run(&mut schism(&folder, "check my.toml --time virtual --cases 1"));
    assert_eq!(result["verdict"], "pass", "{report}");
}

#[test]
#[ignore = "needs cc"]
fn a_replay_repeats_no_trial_while_nothing_has_changed() {
    let start = "start = \"sh -c 'cat {here}/a 2>&1; exec {here}/store {port} none 0'\"";
    let folder = target("none", &format!("nodes = 2\npromise = 'recovers'\n{start}"));
    let replay = |file: &str, content: &str| {
        fs::write(folder.path().join(file), content).expect("there is room");
        let (report, result) =
            run(&mut schism(&folder, "replay steps --target my.toml --time virtual"));
        assert_eq!(result["verdict"], "pass", "{report}");
        (report.matches("  trial  ").count(), result["digest"].clone())
    };
    let steps = "nodes 2 quiet; @0ms c0 -> n1 put k1 1; @+0ms c0 -> n1 get k1";
    let (trials, digest) = replay("steps", steps);
    assert_eq!((trials, replay("unread", "")), (2, (0, digest)));
    assert_eq!(replay("steps", &steps.replace("k1", "k2")).0, 0);
    assert_eq!(replay("steps", &steps.replace("quiet", "quiet latency 1ms")).0, 2);
    assert_eq!(replay("a", "").0, 2);
}

const WRITE_FAILS: &str = "# time virtual
    nodes 1 quiet settle 96s survives crashes stops disk-errors; @0ms disk app fails its next write";

/// A node that exits in each later life until these seconds after its first start, and for ever once it was stopped.
fn node_that_dies_for(seconds: u32, steps: &str) -> Target {
    let keys = "tests = 'tests'\n[roles.app]\nstart = '{here}/node'\nready = 'test -e up'";
    let node = format!(
        "rm -f up; [ -e stopped ] && exit 7
         if [ -e due ]; then [ $(date +%s) -ge $(cat due) ] || exit 7
         else echo $(($(date +%s) + {seconds})) >due; fi
         trap 'touch stopped; exit' TERM; touch up; sleep 1; echo >data; sleep 9999 & wait"
    );
    let target = Target::new(keys, &[("node", &node), ("tests/finally_a", "true")]);
    target.write("steps", &format!("{WRITE_FAILS}; {steps}"));
    target
}

#[test]
fn a_node_that_keeps_dying_starts_less_often_but_has_all_of_its_time() {
    let replay = "replay steps --target my.toml";
    node_that_dies_for(95, "@2s crash app").expect(replay, 0, "passed");
    node_that_dies_for(105, "@2s crash app").expect(replay, 1, "it ended by itself 22 times");
}

#[test]
#[ignore = "needs some seconds"]
fn soak_a_stuck_cluster_is_shrunk_with_short_waits_and_confirmed_in_full() {
    // With the short waits, a crash is enough for the node that recovers after 40 s.
    for seconds in [0, 40] {
        let steps = "@2s stop app; @3s restart app; @4s crash app";
        let target = node_that_dies_for(seconds, steps);
        let report = target.expect("shrink steps --target my.toml", 0, "settle 96s");
        assert!(report.contains("stop app'") && report.contains("is 2 steps"), "{report}");
    }
}

#[test]
fn an_invalid_variable_is_no_reason_for_real_time() {
    let target = Target::new(
        "nodes = 1\nstart = 'sleep {port}'\nclient = 'redis'\npromise = 'keeps-writes'",
        &[],
    );
    for (name, value, error) in [
        ("SCHISM_CASE_TIMEOUT", "15", "`15` needs a unit"),
        ("SCHISM_GDB", "n1@soon", "expected a node and a time"),
    ] {
        let output = schism(&target.0, "check my.toml").env(name, value).output();
        let output = output.expect("it runs");
        let report = text(&output);
        assert_eq!(output.status.code(), Some(2), "{report}");
        assert!(report.contains(error) && !report.contains("real time"), "{report}");
    }
}

#[test]
fn the_schedule_in_a_json_result_has_its_version_and_replays_the_same_run() {
    let target = Target::new(IDLE_NODE, &[("tests/finally_a", "false")]);
    let found = &target.check("--cases 1", 1, "FAILED")["counterexample"];
    let schedule = found["schedule"].as_str().expect("it has failed");
    assert!(schedule.contains("  version "), "{schedule}");
    target.write("steps", schedule);
    let (report, result) = run(&mut schism(&target.0, "replay steps --target my.toml"));
    assert_eq!(result["digest"], found["digest"], "{report}");
}
