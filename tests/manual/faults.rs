//! Compares the reference page on faults with the parser: each fault on the page can be parsed,
//! belongs to the kind that its section names, and no kind is missing.

use schism::fault::FaultKind;
use schism::schedule::Schedule;
use schism::spec::kv;
use schism_core::schedule::Action;
use std::collections::BTreeSet;

const PAGE: &str = include_str!("../../docs/reference/faults.md");

/// Parses a fault and returns its kind. `None` if the text is no fault, such as `everything`.
// Some faults repeat an earlier request, so the schedule begins with one.
fn parse_kind(text: &str) -> Option<FaultKind> {
    let schedule = format!("nodes 3\n@0ms c0 -> n1 put k1 1\n@0ms {text}");
    let schedule: Schedule<kv::Op> = schedule.parse().ok()?;
    match &schedule.steps[1].action {
        Action::Fault(fault) => fault.kind(),
        _ => None,
    }
}

/// The code spans of a Markdown table cell, with `\|` unescaped.
fn code_spans(text: &str) -> impl Iterator<Item = String> {
    text.split('`').skip(1).step_by(2).map(|code| code.replace(r"\|", "|"))
}

#[test]
fn each_fault_on_the_page_parses_and_has_the_kind_of_its_section() {
    let mut all = BTreeSet::new();
    for section in PAGE.split("\n## ").skip(1).take_while(|text| !text.starts_with("Sabotage")) {
        let mut shown = BTreeSet::new();
        let cells = section.lines().filter_map(|row| row.strip_prefix("| ")?.split(" | ").next());
        for text in cells.flat_map(code_spans) {
            let kind = parse_kind(&text);
            assert!(kind.is_some(), "{text}");
            shown.extend(kind);
        }
        let kinds = section.split("Kind").nth(1).and_then(|rest| rest.split("\n\n").next());
        let words = Vec::from_iter(kinds.into_iter().flat_map(code_spans));
        let named =
            FaultKind::ALL.into_iter().filter(|kind| words.iter().any(|w| w == kind.word()));
        assert_eq!(shown, named.collect(), "{section}");
        all.extend(shown);
    }
    let missing: Vec<FaultKind> =
        FaultKind::ALL.into_iter().filter(|kind| !all.contains(kind)).collect();
    assert_eq!(missing, []);
}
