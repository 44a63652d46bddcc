//! Checks the tables of the reference against the words that the code accepts.

use crate::cli::schism;
use crate::tidy::{files, text};
use schism_live::processes::System;
use std::collections::BTreeSet;

type Words = BTreeSet<String>;

fn code_spans(text: &str) -> Words {
    let prose = text.split("```").step_by(2);
    prose.flat_map(|part| part.split('`').skip(1).step_by(2)).map(str::to_owned).collect()
}

/// The first cells of the rows of all tables whose first heading is this one.
fn first_cells(page: &str, heading: &str) -> Vec<String> {
    let page = text(page);
    let start = format!("| {heading} |");
    let tables = page.split("\n\n").filter(|block| block.starts_with(&start));
    let rows = tables.flat_map(|table| table.lines().skip(2));
    let cells: Vec<String> =
        rows.filter_map(|row| Some(row.split('|').nth(1)?.trim().into())).collect();
    assert!(!cells.is_empty(), "there is no table with `{heading}`");
    cells
}

/// The first word of each code span in those cells.
fn listed(page: &str, heading: &str) -> Words {
    let spans = code_spans(&first_cells(page, heading).join(" "));
    spans.iter().filter_map(|span| span.split(' ').next()).map(str::to_owned).collect()
}

/// The words that an error lists after `start`, up to the end of its line or a semicolon.
fn offered(error: &str, start: &str) -> Words {
    let (_, list) = error.split_once(start).unwrap_or_else(|| panic!("{error}"));
    let list = list.split(['\n', ';']).next().unwrap_or_default();
    let words = list.split([',', ' ', '`']).filter(|word| !word.is_empty());
    words.map(str::to_owned).collect()
}

#[track_caller]
fn assert_within(some: &Words, all: &Words) {
    let missing: Vec<&String> = some.difference(all).collect();
    assert!(!some.is_empty() && missing.is_empty(), "{missing:?} of {some:?}");
}

fn error_of_target_file(line: &str) -> String {
    let file = format!("nodes = 1\nstart = 'db'\nclient = 'redis'\npromise = 'recovers'\n{line}");
    System::parse(&file, &[]).expect_err("it is invalid").to_string()
}

#[test]
fn the_page_on_target_files_has_all_keys_placeholders_and_workloads() {
    const PAGE: &str = "docs/reference/target-files.md";
    const KEYS: &str = "docs/reference/keys.md";
    let mut keys = offered(&error_of_target_file("zzzzzzzzzzzz = 1"), "expected one of ");
    keys.extend(offered(
        &error_of_target_file("actions.compact.zzzzzzzzzzzz = 1"),
        "expected one of ",
    ));
    let spans = code_spans(&(text(PAGE) + &text(KEYS)));
    assert_within(&keys, &spans);
    assert_within(&offered(&error_of_target_file("ready = 'x {zzzzzz}'"), "known are "), &spans);
    let error = error_of_target_file("workload = 'zzzzzz'").replace(", found", ";");
    assert_eq!(offered(&error, "expected one of "), listed(PAGE, "`workload`"));
}

#[test]
fn the_glossary_has_the_labels_of_reports() {
    let mut labels = Words::new();
    for path in ["summary", "failure_report", "program_sections"] {
        let source = text(&format!("model/checker/report/src/explain/{path}.rs"));
        // The page on metrics explains the lines of measurements.
        let source = source.split("\npub fn measurements_report").next().unwrap_or_default();
        let calls = ["labelled(", "label_lines(", "counts_and_missing("];
        let arguments = calls.into_iter().flat_map(|call| source.split(call).skip(1));
        let found = arguments.filter_map(|it| it.trim_start().strip_prefix('"')?.split('"').next());
        labels.extend(found.filter(|label| !label.is_empty()).map(str::to_owned));
    }
    assert_within(&labels, &code_spans(&text("docs/guide/glossary.md").replace("**", "`")));
}

#[test]
fn the_page_on_histories_has_all_formats_workloads_and_levels() {
    const PAGE: &str = "docs/howto/check-a-history.md";
    let values = |option, start| offered(&schism(&["history", "x", option, "zzzzzz"]).2, start);
    assert_eq!(values("--format", "the formats are "), listed(PAGE, "`--format`"));
    let workloads = values("--workload", "expected one of ");
    assert_within(&listed(PAGE, "`--workload`"), &workloads);
    assert_within(&workloads, &code_spans(&text(PAGE)));
    assert_within(&values("--isolation", "expected one of "), &code_spans(&text(PAGE)));
}

#[test]
fn the_page_on_faults_has_each_sabotage() {
    let list: serde_json::Value =
        serde_json::from_str(&schism(&["list", "--json"]).1).expect("it is JSON");
    let all = list["sabotage"].as_array().expect("it is a list").iter();
    let words: Vec<&str> = all.filter_map(|sabotage| sabotage["word"].as_str()).collect();
    assert_eq!(first_cells("docs/reference/faults.md", "Sabotage"), words);
}

#[test]
fn the_manual_has_exactly_the_environment_variables_of_the_code() {
    // Schism passes these to its own processes, or they belong to a file that it writes.
    const INTERNAL: [&str; 3] = ["SCHISM_FOLDER", "SCHISM_GIT", "SCHISM_LOOKUPS"];
    let variables = |paths: Vec<String>| -> Words {
        let texts: Vec<String> = paths.iter().map(|path| text(path)).collect();
        let is_outside = |c: char| !c.is_ascii_uppercase() && c != '_';
        let words = texts.iter().flat_map(|text| text.split(is_outside));
        let names = words.filter(|word| word.starts_with("SCHISM_") && !word.ends_with('_'));
        names.filter(|name| !INTERNAL.contains(name)).map(str::to_owned).collect()
    };
    let sources = files(".rs").into_iter().filter(|path| !path.contains("test"));
    assert_eq!(variables(sources.collect()), variables(files(".md")));
}
