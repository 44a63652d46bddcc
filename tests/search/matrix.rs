//! The table of faults and promises for the shipped targets: how many cases it has, that the correct
//! systems keep all promises, and that each promise can be broken. Also the experiments.

use crate::nodes::{Payload, no_quirk, store};
use schism::check::CheckVerdict;
use schism::metric::Metric;
use schism::{Event, check};
use schism_commands::matrix::{Matrix, PromiseVerdict};
use schism_commands::{Cli, Streams};
use std::collections::BTreeSet;

/// Runs a command, and returns its exit code and standard output.
fn run(cli: &Cli, words: &[&str]) -> (u8, String) {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let words = [&["schism"], words].concat();
    let mut streams =
        Streams { input: &mut std::io::empty(), out: &mut out, err: &mut err, terminal: false };
    let code = cli.run(&words, &mut streams);
    (code, String::from_utf8(out).expect("all that is printed is text"))
}

fn matrix(cli: &Cli, words: &[&str]) -> Matrix {
    let (_, out) = run(cli, &[&["matrix"], words, &["--json"]].concat());
    serde_json::from_str(&out).unwrap_or_else(|error| panic!("{words:?}: {error}: {out}"))
}

/// For each promise, a system that breaks it, and the row in which it does.
const BREAKERS: [(&str, &str, &str); 9] = [
    ("no panic", "mutant:ack-off-by-one", "no-faults"),
    ("terminates", "endless", "no-faults"),
    ("reference", "mutant:vote-forgotten", "crashes"),
    ("linearizable", "mutant:follower-local-read", "partitions"),
    ("scenario", "raft-rs-plain", "leader-isolation"),
    ("available", "mutant:write-needs-all-voters", "crashes"),
    ("membership", "mutant:dead-forgotten", "crashes"),
    ("converges", "mutant:rejection-dropped", "crashes"),
    ("within rpo", "mutant:ack-on-propose", "partitions"),
];

#[test]
#[ignore = "needs real time: its cases are long"]
fn soak_there_are_many_cases_and_each_promise_can_be_broken() {
    let scenario = schism_cli::find_scenario("raft-rs", "leader-isolation").expect("it is shipped");
    let endless = check(store(|event, io| {
        let message = Payload::new(0);
        while let Event::Request { .. } = event {
            io.send(1_u32, message.clone());
        }
    }));
    let cli = schism_cli::targets().scenario("raft-rs-plain", scenario.name, scenario.text).check(
        "endless",
        "a store that never returns",
        endless.nodes(1),
    );
    let words = ["raft-rs", "foca", "database-client", "--cases", "30", "--within", "rpo=0"];
    let table = matrix(&cli, &words);
    let rows = || table.targets.iter().flat_map(|target| &target.rows);
    let mut promises = BTreeSet::new();
    for promise in rows().flat_map(|row| &row.promises) {
        assert_eq!(promise.verdict, PromiseVerdict::Pass, "{promise:?}");
        promises.insert(promise.promise.as_str());
    }
    assert!(rows().all(|row| row.faults > 0 || row.group == "throughput"), "{table:?}");
    let cases: BTreeSet<&str> =
        rows().flat_map(|row| &row.promises).map(|promise| promise.case.as_str()).collect();
    assert!(cases.len() >= 150, "{}", cases.len());
    let grouped: usize = table.groups.iter().map(|group| group.cases).sum();
    assert_eq!(grouped, cases.len());
    assert!(table.groups.iter().all(|group| group.cases > 0), "{:?}", table.groups);
    let known: BTreeSet<&str> = BREAKERS.iter().map(|(promise, ..)| *promise).collect();
    assert_eq!(promises, known, "each promise needs a system that breaks it");
    for (promise, target, row) in BREAKERS {
        let words = [target, "--only", row, "--cases", "300", "--within", "rpo=0"];
        let table = matrix(&cli, &words);
        let row = table.targets[0].rows.iter().find(|found| found.name == row);
        let row = row.unwrap_or_else(|| panic!("{target} has no such row"));
        let found = row.promises.iter().find(|found| found.promise == promise);
        assert_eq!(found.map(|one| one.verdict), Some(PromiseVerdict::Fail), "{promise}: {row:?}");
    }
}

#[test]
fn a_crashed_leader_shows_in_the_outage_and_not_in_the_recovery() {
    let text = "nodes 3  quiet  survives crashes
  @0ms  load c0 -> leader every 10ms for 4s
  @0ms  expect a leader within 1s
  @2s   crash leader
  @3s   restart n1
  @3s   restart n2
  @3s   restart n3";
    let check = check(schism_raft::raft_rs::boot(schism_raft::Config::default()));
    let result = check.run_scenario("crash", text).expect("it can be read");
    let measures = result.measures;
    // The others have elected a leader long before the old one is back.
    let recovery = measures.recovery.values().map(|times| times.durations.max()).max();
    let (recovery, outage) = (recovery.unwrap_or_default(), measures.outages.max());
    assert!(outage > recovery * 5, "{outage:?} and {recovery:?}");
    assert_eq!(measures.acked_writes.map(|writes| writes.lost), Some(0));
}

#[test]
fn lost_writes_are_counted() {
    let mutant = schism_raft::mutants::find("ack-on-propose").expect("it is in the list");
    let text = "nodes 3  quiet  survives partitions
  @1s   isolate leader
  @+1ms c0 -> leader  put k1 1
  @+1ms c0 -> leader  put k2 2
  @+2s  heal";
    let cases = check(mutant.boot(schism_raft::Config::default()));
    let lost = |limit: u64| {
        let cases = cases.clone().within(Metric::LostWrites, limit).into_cases();
        let cases = cases.expect("it is valid");
        let schedule = text.parse().expect("it is a schedule");
        let mut seen = schism::internal::Evaluation::default();
        cases.evaluate_schedule(&schedule, 0, &mut seen);
        let promise = seen.properties.iter().find(|promise| promise.name == "within rpo");
        promise.expect("it is judged").broken
    };
    assert_eq!((lost(0), lost(2)), (1, 0));
}

#[test]
fn an_unmet_expectation_can_end_all_faults() {
    let text = "nodes 3  quiet  survives partitions crashes
  @1s  expect no leader within 300ms or abort
  @1s  crash n1
  @3s  isolate n2
  @4s  expect all follow one leader within 1s";
    let check = check(schism_raft::raft_rs::boot(schism_raft::Config::default()));
    let result = check.run_scenario("aborted", text).expect("it can be read");
    let met: Vec<_> = result.answers.iter().map(|answer| answer.met).collect();
    assert_eq!(met, [Some(false), Some(true)], "{}", result.checked.report);
    assert_eq!(result.idle_steps, ["isolate n2: the experiment was aborted"]);
    assert_eq!(result.checked.verdict, CheckVerdict::Fail);
}

#[test]
fn raft_survives_each_experiment() {
    let cli = schism_cli::targets();
    for experiment in
        schism_cli::experiments().take(schism_test_scale::by_scale(1, usize::MAX, usize::MAX))
    {
        let name = format!("scenario:raft-rs/{}", experiment.name);
        let (code, out) = run(&cli, &["check", &name, "--json"]);
        let report: serde_json::Value = serde_json::from_str(&out).expect("it is JSON");
        assert_eq!((code, report["verdict"].as_str()), (0, Some("pass")), "{name}: {report}");
        let phases = &report["scenario"]["experiment"];
        assert_eq!(phases["survived"], true, "{phases}");
        assert!(phases["baseline"].as_f64() > Some(9.0), "{phases}");
    }
}

#[test]
#[ignore = "needs some seconds"]
fn the_page_of_failure_modes_is_up_to_date() {
    const PAGE: &str = include_str!("../../docs/reference/failure-modes.md");
    let folder = schism_commands::create_temp_folder().expect("there is a temporary folder");
    let path = folder.path().join("page.md");
    std::fs::write(&path, PAGE).expect("it can be written");
    let shown = PAGE.lines().find_map(|line| line.strip_prefix("schism matrix "));
    let words = shown.and_then(|words| words.split(" --markdown").next());
    let words: Vec<&str> = words.expect("the page says how it is made").split(' ').collect();
    let path = path.to_str().expect("a plain path");
    let words = [&["matrix"], &words[..], &["--markdown", path]].concat();
    assert_eq!(run(&schism_cli::targets(), &words).0, 0);
    let page = std::fs::read_to_string(path).expect("it was written");
    assert!(page == PAGE, "run the command that docs/reference/failure-modes.md shows");
}

#[test]
fn a_correct_store_keeps_its_promises_in_a_table_of_its_own() {
    let cli = schism_commands::cli().check("mine", "my store", check(store(no_quirk)).nodes(1));
    let (code, out) = run(&cli, &["matrix", "mine", "--cases", "20"]);
    assert!(code == 0 && out.contains("no faults") && out.contains("all kept"), "{out}");
}
