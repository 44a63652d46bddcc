//! Compares reports with golden files. `UPDATE=1` rewrites the files.

use super::failure_report::LINES_MAX;
use super::layout::{WIDTH, width};
use super::sample_failures::{self, SampleFailure, at};
use super::test_trace::{TestTrace, violation};
use super::{NextCommands, failure_report, full_run, pass_report};
use schism_core::fault::{Fault, Nemesis};
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::spec::kv::{Answer, Get, Put};
use schism_history::verdict::Violation;
use schism_reference::fact::Fact;
use schism_search::counterexample::Tally;
use std::path::Path;
use std::time::Duration;

#[expect(clippy::disallowed_methods, reason = "a test decides here whether it writes or compares")]
pub(crate) fn compare(name: &str, text: &str) {
    // Two packages compile this test, at different depths below the root of the repository.
    let mut parents = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let root = parents.find(|parent| parent.join("Cargo.lock").exists()).expect("it has a root");
    let folder = root.join("model/checker/report/src/explain/golden");
    let path = folder.join(name).with_extension("txt");
    if std::env::var("UPDATE").is_ok_and(|value| value == "1") {
        std::fs::write(&path, text).expect("the folder of golden files can be written");
    }
    let golden = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(text, golden, "{name} differs from its golden file; UPDATE=1 accepts it");
}

fn fits(text: &str) {
    assert!(text.lines().count() < LINES_MAX, "{} lines:\n{text}", text.lines().count());
    for line in text.lines() {
        assert!(width(line) <= WIDTH, "{} columns: {line}", width(line));
        assert_eq!(line, line.trim_end(), "nothing stands at the end of a line");
    }
}

/// Of `all` operations, every second one is a read, and the first `ok` succeeded.
fn evidence(ok: u64, all: u64) -> schism_history::evidence::Evidence {
    let mut evidence = schism_history::evidence::Evidence::default();
    (0..all).for_each(|nth| evidence.add(nth % 2 == 1, nth < ok));
    evidence
}

fn next(test: &str) -> NextCommands {
    NextCommands {
        rerun: Some(format!("cargo test {test}")),
        explore: Some(format!("SCHISM=explore cargo test {test}")),
        ..NextCommands::default()
    }
}

fn report((test_trace, found): &SampleFailure) -> String {
    let text = failure_report(found, &test_trace.trace, &next(&found.name));
    fits(&text);
    text
}

#[test]
fn a_stale_read_is_explained() {
    compare("stale_read", &report(&sample_failures::stale_read()));
}

#[test]
fn a_lost_write_is_explained() {
    compare("lost_write", &report(&sample_failures::lost_write()));
}

#[test]
fn the_election_of_a_leader_without_a_write_is_explained_by_its_votes() {
    compare("old_configuration", &report(&sample_failures::old_configuration()));
}

#[test]
fn two_leaders_of_a_term_are_explained_by_their_votes() {
    compare("two_leaders", &report(&sample_failures::two_leaders()));
}

#[test]
fn a_panic_is_explained() {
    compare("panic", &report(&sample_failures::panic()));
}

#[test]
fn a_run_without_progress_is_explained() {
    compare("no_progress", &report(&sample_failures::no_progress()));
}

/// A failure with seven nodes, sixty steps and an endless explanation.
fn long_run() -> SampleFailure {
    let mut test_trace = TestTrace::new(7, Nemesis::everything());
    let mut last = 0;
    for round in 0..20 {
        let ms = 100 + u64::from(round) * 50;
        let node = 1 + round % 7;
        test_trace.fault(ms, at(ms), Some(node), Fault::Pause { node: NodeId(node).into() });
        let put = test_trace.request(ms + 1, at(ms + 1), round, 1 + (node + 2) % 7, Put(1, ms));
        test_trace.answer(ms + 13, put, Outcome::Ok(Answer(None)));
        last = test_trace.request(ms + 20, at(ms + 20), round, 7, Get(1));
        test_trace.answer(ms + 40, last, Outcome::Ok(Answer(Some(4))));
    }
    let long = "a very long explanation that does not come to its end ".repeat(30);
    let violation = Violation {
        nodes: vec![NodeId(6)],
        operations: vec![last],
        ..violation("an impossible value", &long, &long, 1_090)
    };
    let found = test_trace.counterexample("a_crowd", violation);
    (test_trace, found)
}

#[test]
fn a_long_run_of_many_nodes_keeps_all_its_steps() {
    let (test_trace, found) = long_run();
    let text = failure_report(&found, &test_trace.trace, &next(&found.name));
    assert_eq!(text.matches("  @").count(), found.schedule.steps.len(), "{text}");
    compare("long_run", &text);
}

#[test]
fn a_trace_without_events_gives_the_same_report_without_the_log() {
    let (mut test_trace, found) = sample_failures::stale_read();
    let full = failure_report(&found, &test_trace.trace, &NextCommands::default());
    test_trace.trace.events.clear();
    let reduced = failure_report(&found, &test_trace.trace, &NextCommands::default());
    let without_log = full.lines().filter(|line| !line.starts_with("  your log"));
    assert_eq!(reduced.lines().collect::<Vec<_>>(), without_log.collect::<Vec<_>>());
}

#[test]
fn a_pass_report_names_situations_that_were_never_reached() {
    let mut tally = Tally {
        cases: 5_000,
        elapsed: Duration::from_millis(3_100),
        operations: [120_311, 4_410, 9_105],
        evidence: evidence(120_311, 133_826),
        reached: vec![
            ("leader deposed with a write pending".to_owned(), 812),
            ("power cut between append and sync".to_owned(), 1_904),
            ("snapshot sent".to_owned(), 0),
        ],
        repeated_cases: 50,
        ..Tally::default()
    };
    tally.saved.passing_saved_failures = 2;
    tally.injected.faults[1] = 40_000;
    tally.injected.faults[4] = 21_240;
    let claim = Nemesis::new().power_loss().partitions().pauses();
    tally.add_faults_to_account(&claim);
    let text = pass_report("store_is_linearizable", &tally, &claim, &[]);
    fits(&text);
    compare("pass", &text);
}

#[test]
fn a_pass_without_faults_or_operations_is_vacuous() {
    let claim = Nemesis::new().crashes();
    let report_of = |tally: &Tally, claim: &Nemesis| {
        let vacuous = tally.vacuous(claim, true);
        pass_report("store", tally, claim, &vacuous)
    };
    let tally =
        Tally { cases: 10, operations: [0, 3, 7], evidence: evidence(0, 10), ..Tally::default() };
    let text = report_of(&tally, &claim);
    assert!(text.starts_with("store: INCONCLUSIVE"), "{text}");
    assert!(text.contains("reason    none of 10 operations succeeded"), "{text}");
    let tally = Tally { operations: [9, 0, 0], evidence: evidence(9, 9), ..tally };
    assert!(report_of(&tally, &claim).contains("reason    no fault took effect"));
    assert!(report_of(&tally, &Nemesis::new()).starts_with("store: passed"));
}

#[test]
fn a_full_run_prints_every_record_and_the_log_on_request() {
    let (mut test_trace, found) = sample_failures::stale_read();
    test_trace.idle_timer(4_900);
    let with = full_run(&found.schedule, &test_trace.trace, true);
    let without = full_run(&found.schedule, &test_trace.trace, false);
    assert_eq!(
        with.lines().count(),
        test_trace.trace.events.len() - 1,
        "an idle timer is not told"
    );
    assert_eq!(with.lines().count(), without.lines().count() + 1);
    compare("full_run", &with);
}

#[test]
fn the_last_facts_of_all_nodes_of_a_failure_are_shown() {
    let mut test_trace = TestTrace::new(3, Nemesis::new());
    test_trace.record_fact(200, 1, Fact::Committed { index: 5 });
    test_trace.record_fact(200, 2, Fact::Committed { index: 6 });
    let nodes = vec![NodeId(1), NodeId(2)];
    let broken = Violation { nodes, ..violation("two commits", "why", "rule", 200) };
    let found = test_trace.counterexample("store", broken);
    let text = report(&(test_trace, found));
    assert!(text.contains("to 5") && text.contains("to 6"), "{text}");
}

#[test]
fn steps_that_count_effects_say_what_an_effect_is() {
    for (step, is_explained) in [
        ("crash n1 after effect 6 of its next event", true),
        ("power-loss n1 after effect 0 of its next event", true),
        ("crash n1 before its next sync", false),
    ] {
        let schedule: schism_core::schedule::Schedule<schism_history::spec::kv::Op> =
            format!("nodes 1 quiet; @0ms {step}").parse().expect("it is valid");
        let text = super::failure_report::schedule_entry(&schedule, &[], 0).render().join("\n");
        assert!(text.contains(step), "{text}");
        assert_eq!(text.contains("# an effect is one send, "), is_explained, "{text}");
    }
}
