//! Checks the reference page of the command line: each command has a section, the fields are those
//! of the JSON, and the examples can be parsed.

use super::replay::LOST;
use super::{run, run_with};
use crate::args;
use crate::program::Program;
use std::collections::BTreeSet;

const PAGE: &str = include_str!("../../../../docs/reference/command-line.md");
const JSON_PAGE: &str = include_str!("../../../../docs/reference/json.md");

/// The text below a heading.
fn section(page: &'static str, heading: &str) -> &'static str {
    let start = format!("\n## {heading}\n");
    let rest = page.split(&start).nth(1).expect("the page has this section");
    rest.split("\n## ").next().unwrap_or_default()
}

/// The first word of each code span in the tables' first column.
fn rows(section: &'static str) -> BTreeSet<&'static str> {
    let cells = section.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next());
    let spans = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    spans.map(|code| code.split(' ').next().unwrap_or(code)).collect()
}

#[test]
fn each_command_has_a_section_and_a_help_of_80_columns() {
    let commands =
        "init list report check replay inspect confirm shrink matrix calibrate explore history";
    for command in commands.split(' ') {
        assert!(!section(PAGE, command).is_empty(), "{command}");
        let help = run(&[command, "--help"]);
        assert_eq!((help.code, help.err.as_str()), (0, ""));
        assert!(help.out.lines().all(|line| line.chars().count() <= 80), "{}", help.out);
    }
}

#[test]
fn the_page_lists_exactly_the_fields_of_the_results() {
    // The fields of the object, and of the inner objects that have a table of their own.
    let keys = |text: &str, tables: &[&str]| -> BTreeSet<String> {
        let value: serde_json::Value = serde_json::from_str(text).expect("it is JSON");
        let inner = tables.iter().map(|path| value.pointer(path).expect("it has this part"));
        let objects = inner.chain([&value]).filter_map(serde_json::Value::as_object);
        objects.flat_map(|object| object.keys().cloned()).collect()
    };
    let check = run(&["check", "mutant:lazy", "--no-save", "--json"]);
    let replay = run_with(&["replay", "-", "--target", "store", "--json"], "nodes 1\n");
    let near = |command: &str| {
        let flag = if command == "shrink" { "--refresh" } else { "--no-save" };
        run_with(&[command, "-", "--target", "mutant:lazy", flag, "--cases", "9", "--json"], LOST)
    };
    let matrix = run(&["matrix", "store", "--cases", "5", "--json"]);
    let calibrate = run(&["calibrate", "--seeds", "1", "--healthy", "1", "--json"]);
    let empty = std::env::temp_dir().join(format!("schism-empty-{}.edn", std::process::id()));
    std::fs::write(&empty, "[]").expect("the temporary folder can be written");
    let history = run(&["history", &empty.display().to_string(), "--json"]);
    std::fs::remove_file(&empty).expect("it was written above");
    let store = super::Folder::new("reference-report");
    run(&["check", "store", "--cases", "9", "--no-save", "--store", store.path()]);
    let element = |list: &str| {
        let value: serde_json::Value = serde_json::from_str(list).expect("it is JSON");
        value[0].to_string()
    };
    let history = super::Ran { out: element(&history.out), ..history };
    for (command, ran, tables) in [
        ("history", history, &[][..]),
        ("check", check, &["/counterexample"]),
        ("list", run(&["list", "--json"]), &[]),
        ("report", run(&["report", store.path(), "--json"]), &[]),
        ("replay", replay, &[]),
        ("matrix", matrix, &["/targets/0", "/targets/0/rows/0", "/targets/0/rows/0/figures"]),
        ("calibrate", calibrate, &["/mutants/0", "/healthy/0"]),
        ("confirm", near("confirm"), &["/counterexample"]),
        ("shrink", near("shrink"), &[]),
        ("explore", run(&["explore", "raft", "--headless", "--states", "1", "--json"]), &[]),
    ] {
        let fields = rows(section(JSON_PAGE, command));
        let written = fields.into_iter().map(str::to_owned).collect();
        assert_eq!(keys(&ran.out, tables), written, "{command}");
    }
}

/// Commands that only the adapters' program has. Their examples are tested there.
const BROUGHT_ALONG: [&str; 4] = ["resilience", "serve", "fault", "docs"];

#[test]
fn the_examples_of_the_page_can_be_read() {
    let commands = PAGE.lines().filter_map(|line| {
        line.split_once("schism ").filter(|(before, _)| before.is_empty() || before.ends_with("| "))
    });
    let mut seen = BTreeSet::new();
    for (_, words) in commands {
        let words = words.split(['>', '|']).next().unwrap_or(words).split_whitespace();
        let words: Vec<_> = std::iter::once("schism").chain(words).map(Into::into).collect();
        if words.get(1).is_some_and(|word| BROUGHT_ALONG.iter().any(|known| *word == **known)) {
            continue;
        }
        assert!(args::parse(&Program::of(None), &words, &[]).is_ok(), "{words:?}");
        seen.insert(words[1].clone());
    }
    assert_eq!(seen.len(), 13, "an example for each command: {seen:?}");
}
