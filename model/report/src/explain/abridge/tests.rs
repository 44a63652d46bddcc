//! Tests the cuts that only very long reports need.

use super::*;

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
