//! Tests the cuts that only very long reports need.

use super::*;
use crate::explain::failure_context::FailureContext;
use crate::explain::failure_report::{report_entries, schedule_entry};
use crate::explain::gaps::{CAUTION, untested};
use crate::explain::{NextCommands, gap_notes, sample_failures};
use schism_core::schedule::Schedule;
use schism_history::spec::kv::Op;
use schism_recording::behaviour::{Account, Topic};

fn rows(count: usize, priority: Priority, line: impl Fn(usize) -> String) -> Vec<Row> {
    (0..count).map(|index| Row::new(priority, vec![line(index)])).collect()
}

/// A headline, and this number of lines that are never cut.
fn failure(lines: usize) -> Report {
    let mut report = Report::new("a: FAILED");
    report.add_blank_line();
    report.add(ReportTopic::Text, vec!["  Some text.".to_owned(); lines]);
    report
}

fn add_steps(report: &mut Report, steps: &str) {
    let schedule: Schedule<Op> = format!("nodes 2\n{steps}").parse().expect("it is valid");
    report.add_entry(schedule_entry(&schedule, &[], 0));
}

/// Adds a timeline and one step.
fn add_ending(report: &mut Report) {
    report.add_blank_line();
    report.add_text(ReportTopic::Timeline, "     time     n1\n  1  0.000 s  ✗ crashes");
    report.add_blank_line();
    add_steps(report, "@0ms crash n1");
}

#[test]
fn long_output_keeps_both_ends_and_omitted_entries_are_counted() {
    let mut report = failure(1);
    report.add_blank_line();
    let output = rows(60, Priority::Routine, |index| format!("    frame {index}"));
    report.add_entry(Entry::new(ReportTopic::Quote, Vec::new()).with_rows(output));
    add_ending(&mut report);
    (0..9).for_each(|index| report.add_line(ReportTopic::Unsynced, &format!("file {index}")));
    let short = report.abridge_failure("here");
    assert_eq!(short.lines().count(), 44, "{short}");
    for part in ["Some text", "frame 0\n", "⋮ 32 more lines", "frame 59\n", "✗ crashes", "crash n1"]
    {
        assert!(short.contains(part), "{part} in {short}");
    }
    assert!(short.ends_with("file 2\n            ⋮ 6 more\n  details   here"), "{short}");
}

#[test]
fn a_sequence_diagram_replaces_the_timeline_and_keeps_its_lost_message() {
    let requests = rows(30, Priority::Routine, |index| format!("GET /{index}"));
    let lost = rows(1, Priority::Decisive, |_| "[response lost] OK".to_owned());
    let mut report = failure(0);
    let diagram = Entry::new(ReportTopic::Diagram, vec!["api db".to_owned()]);
    report.add_entry(diagram.with_rows([requests.clone(), lost, requests].concat()));
    add_ending(&mut report);
    let short = report.abridge_failure("here");
    assert_eq!(short.lines().count(), 44, "{short}");
    assert!(short.contains("[response lost]") && short.contains("⋮ 25 more rows"), "{short}");
    assert!(!short.contains("✗ crashes"), "{short}");
}

#[test]
fn a_pass_loses_reasons_but_no_gap_and_no_warning() {
    let mut gaps = Report::new("a: passed");
    gaps.add_notes(&Vec::from_iter(
        (0..12).map(|it| untested(format!("gap {it}"), ", as it is rare")),
    ));
    let mut report = gaps.clone();
    report.add_line(CAUTION, "n1 exited");
    let expected = "a: passed
  untested  gap 0 · gap 1 · gap 2 · gap 3 · gap 4 · gap 5 · gap 6 · gap 7 · gap
            8 · gap 9 · gap 10 · gap 11
  caution   n1 exited";
    assert_eq!(report.abridge_pass(), expected);
    for (note, end) in [
        ("`electd`, which is unknown; did you mean `elected`?", "`elected`?"),
        ("whether they agree: their reads differ, which may be allowed", " differ"),
    ] {
        let (mut report, mut account) = (gaps.clone(), Account::default());
        account.leave_out(Topic::Property, "a", note.to_owned());
        report.add_notes(&gap_notes(&account, |_| false));
        assert!(report.abridge_pass().ends_with(end), "{note}");
    }
    let mut warnings = Report::default();
    (0..12).for_each(|index| warnings.add_line(ReportTopic::Warning, &format!("number {index}")));
    assert_eq!(warnings.text(), warnings.abridge_pass());
}

#[test]
fn a_long_schedule_keeps_both_ends_and_points_to_its_file() {
    let mut report = failure(0);
    add_steps(
        &mut report,
        &String::from_iter((0..2_000).map(|at| format!("@+1ms crash n{}\n", 1 + at / 1_000))),
    );
    report.add_blank_line();
    report.add_line(ReportTopic::Replay, "cargo test a");
    report.add_line(ReportTopic::Reproduce, "all steps");
    report.add_line(ReportTopic::Saved, "a.schedule");
    let short = report.abridge_failure("here");
    let gap = "crash n1\n              ⋮ 1,980 more steps, in the file named at `saved`\n";
    assert!(short.contains(gap) && short.matches("crash n2").count() == 10, "{short}");
    assert!(short.lines().count() < 30 && !short.contains("reproduce"), "{short}");
}

#[test]
fn the_log_lines_of_the_failing_run_outlast_the_rule_and_the_notes_of_schism() {
    let abridge = |length| {
        let lines = rows(3, Priority::Decisive, |index| format!("error {index}"));
        let notes = rows(3, Priority::Routine, |_| "note".to_owned());
        let mut report = failure(length);
        let compared = Entry::new(ReportTopic::Compared, vec!["It has:".to_owned()]);
        report.add_entry(compared.with_rows([lines, notes].concat()));
        report.add_line(ReportTopic::Rule, "a citation");
        report.abridge_failure("here")
    };
    let (lines, short) = ("error 0\nerror 1\nerror 2\n", abridge(34));
    assert!(
        short.contains(&format!("{lines}note\nnote\nnote")) && !short.contains("citation"),
        "{short}"
    );
    let short = abridge(36);
    assert!(short.contains(&format!("{lines}            ⋮ 3 more\n")), "{short}");
}

#[test]
fn a_diagram_loses_routine_rows_before_relevant_ones() {
    let writes = rows(5, Priority::Relevant, |_| "write".to_owned());
    let reads = rows(50, Priority::Routine, |_| "read".to_owned());
    let mut report = failure(0);
    report.add_entry(
        Entry::new(ReportTopic::Diagram, Vec::new()).with_rows([writes, reads].concat()),
    );
    report.add_line(ReportTopic::Trace, "1234");
    let short = report.abridge_failure("here");
    assert!(short.contains(&("write\n".repeat(5) + "            ⋮ 15 more rows\nread")), "{short}");
    assert!(short.lines().count() == 44 && !short.contains("1234"), "{short}");
}

#[test]
fn the_wording_of_a_report_does_not_decide_what_is_cut() {
    let (run, counterexample) = sample_failures::lost_write();
    let context = FailureContext::new(&counterexample, &run.trace);
    let mut report = report_entries(&context, None, &NextCommands::default(), WIDTH);
    report.insert_causes(&vec![("unsynced", "a file".to_owned()); 30]);
    // A program can print a line that looks like an entry.
    report.add_text(ReportTopic::Text, "  trace     of a program");
    let short = report.clone().abridge_failure("here");
    assert!(short.contains("of a program") && short.contains("⋮ 27 more"), "{short}");
    for entry in &mut report.entries {
        let rows = entry.rows.iter_mut().flat_map(|row| &mut row.lines);
        entry.lines.iter_mut().chain(rows).for_each(|line| *line = line.to_uppercase());
    }
    assert_eq!(report.abridge_failure("here").to_uppercase(), short.to_uppercase());
}

#[test]
fn a_long_schedule_loses_requests_before_faults() {
    let puts = String::from_iter((1..=30).map(|value| format!("@+5ms c0 -> n1 put k1 {value}\n")));
    let mut report = failure(0);
    add_steps(&mut report, &format!("{puts}@+5ms hold n1 -> n2\n{puts}"));
    let short = report.abridge_failure("here");
    assert!(short.contains("hold n1 -> n2"), "{short}");
    assert_eq!((short.matches('@').count(), short.matches('⋮').count()), (20, 2), "{short}");
}

#[test]
fn a_warning_after_a_fault_stays_in_a_full_report_that_quotes_no_other_output() {
    let row = |priority, text: &str| Row {
        quotes_program: true,
        ..Row::new(priority, vec![text.to_owned()])
    };
    let abridge = |length| {
        let rows = [row(Priority::Decisive, "WARN write failed"), row(Priority::Routine, "done")];
        let mut report = failure(length);
        let heading = vec!["  recorded  2 log lines, among them:".to_owned()];
        report.add_entry(Entry::new(ReportTopic::Recorded, heading).with_rows(rows));
        report.abridge_failure("here")
    };
    let short = abridge(41);
    assert!(short.contains("WARN write failed") && !short.contains("done"), "{short}");
    assert!(abridge(1).contains("WARN write failed\ndone"));
}
