//! Judges, operations and specifications of the user's own, with the lock service of `docs/howto/locks`.

#[path = "../../../../../docs/howto/locks/model.rs"]
mod model;
#[path = "../../../../../docs/howto/locks/spec.rs"]
mod spec;

use super::{command, text};
use model::Tokens;
use schism::check::{Check, CheckVerdict};
use schism::history::Outcome;
use schism::internal::External;
use schism::spec::kv::PutGet;
use schism::verdict::Violation;
use schism::{Node, Property, Verdict};
use schism_live::processes::System;
use schism_protocols::CustomModel;
use schism_recording::observation::Observation;
use schism_search::saved_failure::SavedFailure;
use serde_json::Value;
use spec::{Lock, Op};
use std::fs;
use std::path::PathBuf;
use tempfile::TempDir;

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/howto/locks");
const PAGE: &str = include_str!("../../../../../docs/howto/check-your-own-model.md");
const REPAIR: &str = "env = { BUG = '0' }";
/// With the bug, the final `acquire` gets the token of the first.
const CRASH: &str = "nodes 1 quiet survives crashes
    @0ms c0 -> n1 acquire owner={client}; @+500ms crash n1";

/// A folder with the file `my.toml`, which extends one of the how-to.
struct Target(TempDir);

impl Target {
    fn new(base: &str, keys: &str) -> Target {
        let target = Target(tempfile::tempdir().expect("there is room"));
        target.write("my.toml", &format!("extends = '{FILES}/{base}.toml'\n{keys}"));
        target
    }

    fn write(&self, name: &str, content: &str) -> PathBuf {
        let path = self.0.path().join(name);
        fs::write(&path, content).expect("there is room");
        path
    }

    fn system(&self) -> System {
        System::read(self.0.path().join("my.toml"), &[]).expect("it is valid")
    }

    /// Runs the command, and returns the words of its report.
    #[track_caller]
    fn assert_ends(&self, arguments: &str, code: i32, expected: &str) -> String {
        let arguments: Vec<&str> = arguments.split(' ').collect();
        let output = command(&arguments, self.0.path()).output().expect("it runs");
        let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
        assert!(output.status.code() == Some(code) && report.contains(expected), "{report}");
        report
    }

    #[track_caller]
    fn assert_replay(&self, schedule: &str, code: i32, expected: &str) -> String {
        self.write("steps", &format!("# time virtual\n{schedule}"));
        self.assert_ends("replay steps --target my.toml", code, expected)
    }
}

fn replay<N: Node>(check: &Check<N>, schedule: &str) -> (CheckVerdict, String) {
    let report = check.replay(&SavedFailure::parse(schedule), None, "a test").expect("it runs");
    (report.verdict, report.report)
}

#[test]
#[ignore = "needs python3"]
fn a_judge_finds_the_bug_and_passes_the_repair() {
    let expected =
        "the answer 1 to `acquire owner=probe` of probe: token 1 was granted after token 1";
    Target::new("python", "").assert_replay(CRASH, 1, expected);
    Target::new("python", REPAIR).assert_replay(CRASH, 0, "passed");
}

/// No script has the name of the rule, which the judge finds in a subdirectory.
fn with_judge_that_reads_rules() -> Target {
    let target = Target::new("locks", "judge = 'sh {here}/judge.sh'");
    fs::create_dir(target.0.path().join("rules")).expect("there is room");
    target.write("judge.sh", r#"events=$(cat); for rule in "${0%/*}"/rules/*; do . "$rule"; done"#);
    target
}

#[test]
#[ignore = "needs python3"]
fn a_hand_over_copies_the_files_that_the_judge_reads() {
    let target = with_judge_that_reads_rules();
    target.write("rules/first", r#"case $events in *\"down\"*) cat message; exit 1;; esac"#);
    target.write("message", "a node is down");
    target.write("private", "unused");
    target.write("steps", &format!("# time virtual\n{CRASH}"));
    let line = "replay steps --target my.toml --hand-over bug";
    let report = target.assert_ends(line, 1, "another place fails in the same way");
    assert!(report.contains("/rules/first") && !report.contains("/private"), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn no_verdict_of_a_judge_is_taken_from_the_cache() {
    let target = with_judge_that_reads_rules();
    let header = "# fails judge: wrong\n# trace 0000000000000001\n# near 4 of 4 neighbours failed";
    let logs = tempfile::tempdir().expect("there is room");
    let judged_runs = ["first", "second"].map(|name| {
        let log = logs.path().join(name);
        target.write("rules/first", &format!("echo >>'{}'", log.display()));
        target.assert_replay(&format!("{header}\n{CRASH}"), 0, "neighbours");
        fs::read(log).expect("the judge has run").len()
    });
    assert!(judged_runs[0] > 2 && judged_runs[0] == judged_runs[1], "{judged_runs:?}");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_judge_gets_the_same_events_in_both_kinds_of_time() {
    let target = Target::new("locks", "judge = \"sh -c 'cat >events'\"\nclient-timeout = '10s'");
    let steps = "nodes 1 quiet survives crashes
        @0ms c0 -> n1 write token={acquire} value=4; @+0ms c0 -> n1 acquire owner={client}
        @answered 2 c0 -> n1 write token={acquire} value=5; @answered 3 crash n1";
    target.write("steps", steps);
    for time in ["virtual", "real"] {
        let runs = if time == "real" { " --runs 1" } else { "" };
        target.assert_ends(
            &format!("replay steps --target my.toml --time {time}{runs}"),
            0,
            "pass",
        );
        let events = fs::read_to_string(target.0.path().join("events")).expect("it was written");
        let events =
            events.lines().map(|line| serde_json::from_str::<Value>(line).expect("it is JSON"));
        let (facts, others): (Vec<Value>, _) = events.partition(|it| it["type"] == "fact");
        let describe = |event: &Value| {
            let parts = ["type", "name", "fields", "result", "cause"].map(|key| event.get(key));
            let parts = parts.into_iter().flatten().map(|it| it.to_string().replace('"', ""));
            parts.collect::<Vec<String>>().join(" ")
        };
        let expected = [
            "begin",
            "invoke acquire {owner:c0}",
            "ok acquire {owner:c0} 1",
            "invoke write {token:1,value:5}",
            "ok write {token:1,value:5} true",
            "down crashed",
            "up",
            "invoke acquire {owner:probe}",
            "ok acquire {owner:probe} 2",
            "invoke read {}",
            "ok read {} 5",
            "end",
        ];
        assert_eq!(others.iter().map(describe).collect::<Vec<String>>(), expected, "{time}");
        let expected = ["fact token {token:1}", "fact stored {token:1}", "fact token {token:2}"];
        assert_eq!(facts.iter().map(describe).collect::<Vec<String>>(), expected, "{time}");
    }
}

#[test]
#[ignore = "needs python3"]
fn a_judge_that_breaks_or_sees_nothing_gives_no_verdict() {
    for (script, expected) in [
        ("import no_such_module", "No module named 'no_such_module'"),
        ("import sys; sys.stdin.read(); print('nothing to judge')", "had nothing to judge"),
    ] {
        let target = Target::new("locks", "judge = 'python3 {here}/judge.py'");
        target.write("judge.py", script);
        target.assert_replay(CRASH, 3, expected);
    }
}

#[test]
fn a_mistake_in_the_keys_of_a_model_is_named() {
    for (keys, expected) in [
        ("operations = 'lock'", "`operations`: they need a `judge`"),
        ("operations = []\njudge = 'j'", "`operations`: expected at least one"),
        ("operations = 'lock'\npromise = 'linearizable'", "`promise`: only a `judge` knows"),
        ("operations = 'lock'\njudge = 'j'\nwriters = 1", "`writers`: it is impossible"),
        ("judge = 'j {port}'", "`judge`: it serves all runs"),
        ("judge = 'j'\nprobe = 'lock'", "`probe`: it needs `operations`"),
        ("promise = 'recovers'\njudge-timeout-ms = 5", "`judge-timeout`: it needs `judge`"),
    ] {
        let file = format!("nodes = 1\nstart = 'server'\nclient = 'sh client'\n{keys}");
        let error = System::parse(&file, &[]).expect_err(keys).to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

/// A property with the types of the specification: no client gets the token 2.
struct OneToken;

impl Property<External<Lock>> for OneToken {
    fn name(&self) -> &str {
        "one token"
    }

    fn judge(&self, run: &Observation<'_, External<Lock>>) -> Verdict {
        let mut operations = run.history.operations.iter();
        match operations.find(|it| it.op == Op::Acquire && it.outcome == Outcome::Ok(2.into())) {
            Some(it) => {
                Verdict::Fail(Violation::new("one token", "only 1", it.completed.time, "2"))
            }
            None => Verdict::Pass,
        }
    }
}

#[test]
#[ignore = "needs python3"]
fn a_spec_and_a_property_judge_a_target_file_with_their_types() {
    let steps = "nodes 1 quiet survives crashes; @0ms c0 -> n1 acquire; @+500ms crash n1";
    let check = |keys| {
        let check = Target::new("locks", keys).system().simulate_as::<Lock>();
        check.expect("it can be simulated").linearizable()
    };
    let (verdict, report) = replay(&check(""), steps);
    assert!(verdict == CheckVerdict::Fail && report.contains("acquire"), "{report}");
    let repaired = check(REPAIR);
    let writes =
        "; @+1s restart n1; @+1s c1 -> n1 acquire; @+1s c1 -> n1 write; @+1s c0 -> n1 write";
    let (verdict, report) = replay(&repaired, &format!("{steps}{writes}"));
    assert_eq!(verdict, CheckVerdict::Pass, "{report}");
    let (verdict, report) = replay(&repaired.property(OneToken), steps);
    assert!(verdict == CheckVerdict::Fail && report.contains("only 1"), "{report}");
}

#[test]
#[ignore = "needs real time and python3"]
fn soak_a_spec_judges_real_processes() {
    let steps = "nodes 1 quiet survives crashes; @0ms c0 -> n1 acquire
        @answered 1 c0 -> n1 write; @answered 2 c0 -> n1 acquire; @answered 3 crash n1";
    for (keys, expected) in [("", CheckVerdict::Fail), (REPAIR, CheckVerdict::Pass)] {
        let target = Target::new("locks", &format!("client-timeout = '10s'\n{keys}"));
        let check = target.system().check_as::<Lock>().expect("the file fits");
        let (verdict, report) = replay(&check.linearizable(), steps);
        assert_eq!(verdict, expected, "{report}");
    }
}

#[test]
#[ignore = "needs python3"]
fn soak_a_check_without_types_judges_linearizability_or_says_why_it_cannot() {
    let own = Target::new("locks", "").system().simulate().expect("it can be simulated");
    for check in [own.clone().linearizable(), own.keeps_writes()] {
        let error = check.try_run(&mut |_| {}).expect_err("nothing says what `acquire` does");
        assert!(error.to_string().contains("needs the types of the operations"), "{error}");
    }
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../model/commands/starts/system");
    let file = "extends = 'system.toml'\nnodes = 1\npromise = 'recovers'";
    let system = System::parse_in(folder.as_ref(), file, &[]).expect("it is valid");
    let store = system.clone().simulate().expect("it can be simulated");
    let steps = "nodes 1 quiet survives crashes; @0ms c0 -> n1 put k1 1; @+500ms crash n1";
    assert_eq!(replay(&store, steps).0, CheckVerdict::Pass);
    let (verdict, report) = replay(&store.linearizable(), steps);
    assert!(verdict == CheckVerdict::Fail && report.contains("lost acknowledged"), "{report}");
    let typed = system.simulate_as::<PutGet>().expect("it can be simulated");
    assert_eq!(replay(&typed.keeps_writes(), steps).0, CheckVerdict::Fail);
}

#[test]
#[ignore = "needs python3"]
fn soak_a_search_with_a_model_in_rust_finds_only_the_bug() {
    fn search<N: Node>(check: Check<N>) -> (CheckVerdict, String) {
        let mut check = check.named("locks").seed(1).cases(20);
        check.settings().save = None;
        let report = check.try_run(&mut |_| {}).expect("it runs");
        (report.verdict, report.report)
    }
    for (keys, expected) in [("", CheckVerdict::Fail), (REPAIR, CheckVerdict::Pass)] {
        let system = Target::new("locks", keys).system();
        let by_model = system.clone().simulate().expect("it can be simulated");
        let (verdict, report) = search(by_model.refines(CustomModel(Tokens { listed: 0 })));
        assert_eq!(
            (verdict, report.contains("tokens grow")),
            (expected, keys != REPAIR),
            "{report}"
        );
        let by_spec = system.simulate_as::<Lock>().expect("it can be simulated");
        let (verdict, report) = search(by_spec.linearizable());
        assert_eq!((verdict, report.contains("no order")), (expected, keys != REPAIR), "{report}");
    }
}

fn assert_search_finds_only_the_bug(base: &str, expected: &str) {
    const SEARCH: &str = "check my.toml --seed 1 --jobs 1 --cases 20";
    let broken = Target::new(base, "");
    let report = broken.assert_ends(SEARCH, 1, expected);
    let saved = report.split(' ').find(|word| word.ends_with(".schedule")).expect(&report);
    broken.assert_ends(&format!("replay {saved} --target my.toml"), 1, expected);
    Target::new(base, REPAIR).assert_ends(SEARCH, 0, "`judge` checked 20 of 20 cases");
}

#[test]
#[ignore = "needs python3"]
fn soak_a_search_with_a_model_in_python_finds_only_the_bug() {
    assert_search_finds_only_the_bug("python", "was granted after token");
}

#[test]
#[ignore = "needs python3 and quint"]
fn soak_a_search_with_a_model_in_quint_finds_only_the_bug() {
    assert_search_finds_only_the_bug("quint", "Quint does not allow the action token(");
}

#[test]
fn the_page_shows_parts_of_the_files_that_run() {
    let files = fs::read_dir(FILES).expect("it exists").flatten();
    let files: String = files.filter_map(|file| fs::read_to_string(file.path()).ok()).collect();
    let (page, _) = PAGE.split_once("\n## Model-check a protocol\n").expect("it has the section");
    let blocks = page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    let code: Vec<_> = blocks.filter(|(kind, _)| !["sh", "text"].contains(kind)).collect();
    assert_eq!(code.len(), 3);
    code.iter().for_each(|(_, part)| assert!(files.contains(part), "not in a file:\n{part}"));
}
