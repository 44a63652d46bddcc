//! Tests the cuts that only very long reports need.

use super::*;
use crate::explain::failure_context::FailureContext;
use crate::explain::failure_report::report_entries;
use crate::explain::{NextCommands, sample_failures};

fn repeat(count: usize, line: impl Fn(usize) -> String) -> String {
    (0..count).map(|index| line(index) + "\n").collect()
}

const END: &str = "     time     n1\n  1  0.000 s  ✗ crashes\n\n  steps     nodes 1\n              @0ms crash n1\n";

#[test]
fn long_output_keeps_both_ends_and_omitted_entries_are_counted() {
    let output = repeat(60, |index| format!("    frame {index}"));
    let files = repeat(9, |index| format!("  unsynced  file {index}"));
    let report = format!("a: FAILED\n\n  start of a sentence:\n\n{output}\n{END}{files}");
    let short = abridge_failure(&report, "here");
    assert_eq!(short.lines().count(), 44, "{short}");
    for part in ["  start of a", "frame 0\n", "⋮ 32 more lines", "frame 59\n", END] {
        assert!(short.contains(part), "{part} in {short}");
    }
    assert!(short.ends_with("file 2\n            ⋮ 6 more\n  details   here"), "{short}");
}

#[test]
fn a_sequence_diagram_replaces_the_timeline_and_keeps_its_lost_message() {
    let rows = repeat(30, |index| format!("   0.201 s  ├──▶│  GET /{index}"));
    let lost = "   0.201 s  │✗╌╌┤  [response lost] OK\n";
    let report = format!("a: FAILED\n\n            api db\n{rows}{lost}{rows}\n{END}");
    let short = abridge_failure(&report, "here");
    assert_eq!(short.lines().count(), 44, "{short}");
    assert!(short.contains(lost) && short.contains("⋮ 25 more rows"), "{short}");
    assert!(!short.contains("✗ crashes"), "{short}");
}

#[test]
fn a_pass_loses_reasons_but_no_gap_and_no_warning() {
    let gaps = repeat(12, |index| format!("  untested  gap {index}, since it is rare"));
    let short = abridge_pass(&format!("a: passed\n{gaps}  caution   n1 exited"));
    let expected = "a: passed
  untested  gap 0 · gap 1 · gap 2 · gap 3 · gap 4 · gap 5 · gap 6 · gap 7 · gap
            8 · gap 9 · gap 10 · gap 11
  caution   n1 exited";
    assert_eq!(short, expected);
    let typo = "  untested  `electd`, which is unknown; did you mean `elected`?";
    assert!(abridge_pass(&format!("{gaps}{typo}")).ends_with("`elected`?"));
    let seen = "  untested  whether they agree: their reads differ, which may be allowed";
    assert!(abridge_pass(&format!("{gaps}{seen}")).ends_with(" differ"));
    let warnings = repeat(12, |index| format!("  warning   number {index}"));
    assert_eq!(abridge_pass(&warnings), warnings.trim_end());
}

#[test]
fn a_long_schedule_keeps_both_ends_and_points_to_its_file() {
    let steps = |count| repeat(count, |index| format!("              @{index}ms crash n1"));
    let steps = format!("{}              ⋮ 1,001 more steps\n{}", steps(666), steps(333));
    let commands = "  replay    cargo test a\n  reproduce all steps\n  saved     a.schedule";
    let report = format!("a: FAILED\n\n  steps     nodes 1\n{steps}\n{commands}");
    let short = abridge_failure(&report, "here");
    let gap = "@9ms crash n1\n              ⋮ 1,980 more steps, in the file named at `saved`\n";
    assert!(short.contains(gap) && short.contains("@332ms"), "{short}");
    assert!(short.lines().count() < 30 && !short.contains("reproduce"), "{short}");
}

#[test]
fn the_log_lines_of_the_failing_run_outlast_the_rule_and_the_notes_of_schism() {
    let lines = repeat(3, |index| format!("     0.100 s  n1 ┆ error {index}"));
    let notes = repeat(3, |_| "     0.200 s  n1 ┆ wakes up with 3 inputs ready at once".to_owned());
    let abridge = |length| {
        let text = repeat(length, |_| "  Some text.".to_owned());
        let end = format!("  compared  It has:\n{lines}{notes}  rule      a citation");
        abridge_failure(&format!("a: FAILED\n\n{text}{end}"), "here")
    };
    let short = abridge(34);
    assert!(short.contains(&format!("{lines}{notes}")) && !short.contains("citation"), "{short}");
    let short = abridge(36);
    assert!(short.contains(&format!("{lines}            ⋮ 3 more\n")), "{short}");
}

#[test]
fn a_diagram_loses_routine_rows_before_relevant_ones() {
    let row = |priority, text: &str| Row::new(priority, vec![text.to_owned()]);
    let rows =
        [vec![row(Priority::Relevant, "write"); 5], vec![row(Priority::Routine, "read"); 50]];
    let mut report = Report::from_text("a: FAILED\n\n");
    report.add_entry(Entry::new(topic::DIAGRAM, Vec::new()).with_rows(rows.concat()));
    let short = report.abridge_within(&format!("{report}  trace     1234"), "here");
    assert!(short.contains(&("write\n".repeat(5) + "            ⋮ 15 more rows\nread")), "{short}");
    assert!(short.lines().count() == 44 && !short.contains("1234"), "{short}");
}

#[test]
fn entries_and_their_text_are_abridged_alike() {
    let (run, counterexample) = sample_failures::lost_write();
    let context = FailureContext::new(&counterexample, &run.trace);
    let mut report = report_entries(&context, None, &NextCommands::default(), WIDTH);
    report.add_notes(&vec![("unsynced", "a file".to_owned()); 30]);
    let text = report.to_string();
    assert_eq!(Report::from_text(&text).to_string(), text);
    assert_eq!(report.abridge_within(&text, "here"), abridge_failure(&text, "here"));
}

#[test]
fn a_long_schedule_loses_requests_before_faults() {
    let puts = repeat(30, |index| format!("              @+5ms  c0 -> n1  put k1 {index}"));
    let fault = "              @+5ms  hold n1 -> n2\n";
    let report = format!("a: FAILED\n\n  steps     nodes 2\n{puts}{fault}{puts}");
    let short = abridge_failure(&report, "here");
    assert!(short.contains(fault), "{short}");
    assert_eq!((short.matches('@').count(), short.matches('⋮').count()), (20, 2), "{short}");
}

#[test]
fn a_warning_after_a_fault_stays_in_a_report_that_is_full() {
    let row = |priority, text: &str| Row::new(priority, vec![format!("     0.009 s  n1 ┆ {text}")]);
    let rows = [row(Priority::Decisive, "WARN write failed"), row(Priority::Routine, "done")];
    let text = repeat(41, |_| "  Some text.".to_owned());
    let mut report = Report::from_text(&format!("a: FAILED\n\n{text}"));
    let heading = vec!["  recorded  2 log lines, among them:".to_owned()];
    report.add_entry(Entry::new("recorded", heading).with_rows(rows));
    let short = report.abridge("here");
    assert!(short.contains("WARN write failed") && !short.contains("done"), "{short}");
}
