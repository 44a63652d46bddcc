//! The folders of runs, the shards of a search, and `schism report`, which joins them.

use crate::bad_input::TempFolder;
use crate::nodes::{no_quirk, store};
use schism::{Event, Nemesis};
use schism_commands::{Cli, cli};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};

/// Runs a command line, in which `@` stands for the folder. Returns its exit code, output and errors.
fn run_in(cli: &Cli, folder: &TempFolder, line: &str) -> (u8, String, String) {
    let path = folder.0.display().to_string();
    let words = ["schism"].into_iter().chain(line.split(' '));
    let words: Vec<String> = words.map(|word| word.replace('@', &path)).collect();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let code = cli.main_with(&words, &mut out, &mut err);
    let text = |bytes| String::from_utf8(bytes).expect("it prints text");
    (code, text(out), text(err))
}

fn run(folder: &TempFolder, line: &str) -> (u8, String, String) {
    run_in(&schism_cli::targets(), folder, line)
}

/// The exit code, the JSON and the text of a command.
fn run_json(folder: &TempFolder, line: &str) -> (u8, Value, String) {
    let (code, out, err) = run(folder, &format!("{line} --json -"));
    (code, serde_json::from_str(&out).expect(&err), err)
}

/// The folder that a command has written.
fn run_folder(output: &str) -> PathBuf {
    output.lines().find_map(|line| line.strip_prefix("  folder    ")).expect(output).into()
}

fn names(folder: &Path) -> Vec<String> {
    let entries =
        fs::read_dir(folder).expect("it exists").map(|entry| entry.expect("it can be read"));
    let mut names: Vec<String> =
        entries.map(|entry| entry.file_name().display().to_string()).collect();
    names.sort();
    names
}

fn read(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn a_failure_leaves_a_folder_whose_files_can_be_used() {
    let temp = TempFolder::new("run-folder");
    let replay = "replay impl-adapter/raft/known/PM22.schedule --store @";
    let [first, second] = [(); 2].map(|()| run_folder(&run(&temp, replay).1));
    assert_ne!(first, second);
    let expected = "history.jsonl history.txt n1.log n2.log n3.log page.html page.json report.txt \
                    result.json run.json run.schedule";
    assert_eq!([names(&first).join(" "), names(&second).join(" ")], [expected; 2]);
    assert!(read(first.join("n1.log")).contains("became leader"));
    assert!(read(first.join("page.html")).contains("<h1>stale read: get k1</h1>"));
    #[cfg(unix)]
    for link in ["latest", "mutant-lease-read/latest"] {
        assert_eq!(temp.0.join(link).canonicalize().ok(), second.canonicalize().ok());
    }
    for line in ["replay {}/run.schedule", "history {}/history.jsonl"] {
        let (code, out, _) = run(&temp, &line.replace("{}", &first.display().to_string()));
        assert!(code == 1 && out.contains("stale read"), "{out}");
    }
}

/// The figures of a search that add up over its shards.
fn figures(result: &Value) -> Vec<u64> {
    let paths =
        ["/cases", "/faults_took_hold", "/operations/ok", "/operations/refused", "/evidence/reads"];
    paths.map(|path| result.pointer(path).and_then(Value::as_u64).expect(path)).to_vec()
}

#[test]
fn shards_together_run_the_cases_of_the_whole() {
    let temp = TempFolder::new("shards");
    let corpus = temp.0.join("corpus/raft-rs");
    fs::create_dir_all(&corpus).expect("it can be created");
    let schedule = "nodes 3 survives crashes\n@200ms c0 -> leader put k1 1\n@300ms crash leader\n";
    fs::write(corpus.join("00.schedule"), schedule).expect("it can be written");
    // The corpus adds 16 variations.
    for (search, cases) in [
        ("raft-rs --cases 50", 50),
        ("raft-rs --cases 8 --corpus @/corpus --seconds 900", 24),
        ("scenario:foca/clean-partition --vary --cases 4", 4),
    ] {
        let result =
            |more: &str| figures(&run_json(&temp, &format!("check {search} --no-save {more}")).1);
        let shards = [1, 2, 3].map(|shard| result(&format!("--shard {shard}/3 --jobs {shard}")));
        let sums: Vec<u64> =
            (0..5).map(|figure| shards.iter().map(|shard| shard[figure]).sum()).collect();
        assert_eq!((sums[0], &sums), (cases, &result("--seed 1")), "{search}");
    }
    assert_eq!(names(&corpus), ["00.schedule"], "a shared corpus is only read");
}

#[test]
fn a_search_that_cannot_be_divided_is_refused() {
    let temp = TempFolder::new("shards-refused");
    for (search, reason) in [
        ("raft-rs --paths --shard 1/3", "the paths of a model"),
        ("raft-rs --cases 2 --shard 1/3", "it has only 2 cases"),
        ("scenario:all --shard 1/3", "a scenario runs once"),
        ("raft-rs --shard 0/3", "with K from 1 to N"),
    ] {
        let (code, _, err) = run(&temp, &format!("check {search} --no-save"));
        assert!(code == 2 && err.contains(reason), "{search}: {err}");
    }
}

#[test]
fn a_report_is_incomplete_until_each_shard_has_run() {
    let temp = TempFolder::new("report-shards");
    let check = |more: &str| {
        run(&temp, &format!("check raft-rs --cases 12 --no-save --corpus @/none {more}")).1
    };
    let first = run_folder(&check("--shard 1/3 --store @/a"));
    check("--shard 1/3 --store @/a");
    check("--shard 3/3 --store @/b");
    let (code, report, text) = run_json(&temp, "report @ --junit @/report.xml");
    assert_eq!((code, &report["cases"], &report["runs"]), (3, &json!(8), &json!(3)), "{text}");
    assert!(text.contains("\n  missing   shard 2 of 3, with seed 1\n"), "{text}");
    assert!(read(temp.0.join("report.xml")).contains(r#"tests="1" failures="0" errors="1""#));
    check("--shard 2/3 --store @/other --nodes 5");
    assert_eq!(run(&temp, "report @").0, 3, "other options give other cases");
    check("--shard 2/3 --store @/b");
    let (code, report, text) = run_json(&temp, "report @/a @/b @/b --corpus @/corpus");
    assert_eq!((code, &report["cases"], &report["runs"]), (0, &json!(12), &json!(4)), "{text}");
    let merged = names(&temp.0.join("corpus/raft-rs")).len();
    assert!(merged > names(&first.join("corpus")).len() && merged <= 12, "{merged}");
    fs::write(first.join("run.json"), "{\"version\": 1").expect("it can be written");
    let (code, out, _) = run(&temp, "report @/a @/b");
    assert!(code == 3 && out.contains("\n  problem   cannot read"), "{out}");
    fs::remove_file(first.join("run.json")).expect("it was written");
    for folders in ["@/a @/b".to_owned(), first.display().to_string()] {
        let (code, out, _) = run(&temp, &format!("report {folders}"));
        assert!(code == 3 && out.contains("\n  problem   the run in"), "{out}");
    }
    assert_eq!(run(&temp, "report @/corpus").0, 2, "no runs are no pass");
}

#[test]
fn equal_failures_are_one_group_and_are_compared_with_an_earlier_report() {
    let temp = TempFolder::new("report-groups");
    let check =
        |target: &str, more: &str| run_json(&temp, &format!("check {target} --no-save {more}")).1;
    let bug = "mutant:follower-local-read";
    let results = [1, 2].map(|shard| {
        check(bug, &format!("--faults 0 --operations 12 --shard {shard}/2 --store @/first"))
    });
    let steps =
        results.iter().filter_map(|result| result["counterexample"]["steps"].as_u64()).min();
    let (code, out, _) = run(&temp, "report @/first --html @/page.html --json @/first.json");
    assert!(code == 1 && out.contains("total: FAILED, 1 failure in 2 runs\n"), "{out}");
    assert_eq!(read(temp.0.join("page.html")).matches("<h1>stale read").count(), 1);
    let (_, same, _) = run_json(&temp, "report @/first --compare @/first.json");
    let group = &same["failures"][0];
    assert_eq!((&group["runs"], &group["new"]), (&json!(2), &json!(false)));
    assert_eq!(group["smallest"]["steps"].as_u64(), steps);
    let file = group["smallest"]["file"].as_str().expect("it has a schedule");
    assert_eq!(run(&temp, &format!("replay {file}")).0, 1);

    check(bug, "--cases 3 --nodes 1 --faults 0 --seed 1 --store @/second");
    check("scenario:raft-rs/leader-isolation", "--on raft-rs-plain --store @/second");
    let (_, later, text) = run_json(&temp, "report @/second --compare @/first.json");
    assert_eq!(later["failures"][0]["new"], true, "{text}");
    let gone = json!([{"target": bug, "property": "linearizable", "clause": "stale read", "cause": null, "detail": null, "service": null, "group": null, "verdict": "pass"}]);
    assert_eq!(later["gone"], gone, "{text}");
}

#[test]
fn a_failure_is_not_gone_after_a_search_without_its_faults() {
    let temp = TempFolder::new("report-untried");
    let check = "check mutant:PM09 --no-save --seed 1";
    assert_eq!(run(&temp, &format!("{check} --shrink-seconds 1 --store @/first")).0, 1);
    run(&temp, "report @/first --json @/first.json");
    assert_eq!(run(&temp, &format!("{check} --faults 0 --cases 3 --store @/second")).0, 0);
    let (_, out, _) = run(&temp, "report @/second --compare @/first.json");
    assert!(out.contains("not tried") && !out.contains("gone"), "{out}");
}

#[test]
fn a_condition_that_no_shard_reached_fails_the_report() {
    let temp = TempFolder::new("report-reaches");
    let target = |is_reached: bool| {
        let check = schism::check(store(no_quirk)).nodes(1).linearizable().cases(20);
        check.reaches("the goal", move |_| is_reached)
    };
    let cli = cli().check("reached", "", target(true)).check("missed", "", target(false));
    for (name, expected) in [("reached", 0), ("missed", 1)] {
        for shard in 1..=2 {
            let line = format!("check {name} --no-save --shard {shard}/2 --store @/{name}");
            assert_eq!(run_in(&cli, &temp, &line).0, 0);
        }
        let (code, out, _) = run_in(&cli, &temp, &format!("report @/{name}"));
        assert_eq!(
            (code, out.contains("never reached: the goal")),
            (expected, expected == 1),
            "{out}"
        );
    }
}

#[test]
fn a_report_says_that_a_failure_is_older_than_a_pass_and_replays_it() {
    let temp = TempFolder::new("fixed");
    let with = |quirk| cli().check("store", "", schism::check(store(quirk)).nodes(1).cases(5));
    let broken = with(|event, _| assert!(!matches!(event, Event::Request { .. }), "it is broken"));
    let fixed = with(no_quirk);
    let check = "check store --seed 1 --no-save --store @";
    assert_eq!([&fixed, &broken].map(|cli| run_in(cli, &temp, check).0), [0, 1]);
    let assert_report = |cli: &Cli, line: &str, code: u8, expected: &str| {
        let (found, out, err) = run_in(cli, &temp, line);
        assert!(found == code && out.contains(expected), "{found}: {out}{err}");
    };
    assert!(!run_in(&broken, &temp, "report @").1.contains("older"));
    assert_report(&broken, "report @ --replay", 1, "replayed  it still fails");
    assert_report(&fixed, "report @ --replay", 3, "fixed, but no search has passed since");
    assert_eq!(run_in(&fixed, &temp, check).0, 0);
    assert_report(&fixed, "report @", 1, "older     than 1 run that passed: last seen 2");
    assert_report(&fixed, "report @ --replay", 0, "replayed  fixed: the same steps pass now");
    assert_report(&cli(), "report @ --replay", 1, "replayed  unknown whether it is fixed");
}

#[test]
fn a_store_survives_pauses() {
    schism::check(store(no_quirk))
        .nodes(1)
        .survives(Nemesis::new().pauses())
        .linearizable()
        .cases(31)
        .run();
}

#[test]
fn variables_divide_the_search_of_a_test() {
    let temp = TempFolder::new("test-shards");
    for (shard, expected) in [("1/2", (3, 15)), ("2/2", (0, 31))] {
        let mut test = crate::this_binary();
        test.args(["reports::many_runs::a_store_survives_pauses", "--exact"])
            .env_remove("PROPTEST_CASES");
        let ran = test.env("SCHISM_SHARD", shard).env("SCHISM_STORE", &temp.0).output();
        assert!(ran.as_ref().is_ok_and(|ran| ran.status.success()), "{ran:?}");
        let (code, report, text) = run_json(&temp, "report @");
        assert_eq!((code, &report["cases"]), (expected.0, &json!(expected.1)), "{text}");
    }
}

#[test]
fn check_and_matrix_write_junit() {
    let temp = TempFolder::new("junit");
    // The stores do not replicate.
    let stores = |nodes: u32| schism::check(store(no_quirk)).nodes(nodes).linearizable().cases(30);
    let cli = cli().check("one", "", stores(1)).check("two", "", stores(2));
    let (_, out, _) = run_in(&cli, &temp, "check one two --seed 1 --no-save --junit @/a.xml");
    assert!(out.contains("\ntotal: FAILED, 2 targets: 1 passed, 1 failed\n"), "{out}");
    let xml = read(temp.0.join("a.xml"));
    assert!(xml.contains(r#"tests="2" failures="1" errors="0""#), "{xml}");
    assert!(xml.contains(r#"<failure type="failed" message="linearizable: "#), "{xml}");
    run(&temp, "matrix raft-rs --only crashes --cases 5 --junit @/b.xml");
    assert!(read(temp.0.join("b.xml")).contains(r#"name="raft-rs/crashes/linearizable""#));
}
