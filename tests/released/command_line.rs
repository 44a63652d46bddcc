//! The JSON keys and stored files of `schism`.

use super::{copy_stored, stored};
use schism_commands::{Cli, Streams};
use serde_json::Value;

/// Runs a command line, and returns its exit code, output and errors. `FILES` stands for the folder
/// of stored files, and `TEMP` for a temporary folder with a saved failure.
pub(super) fn run(cli: &Cli, line: &str) -> (u8, String, String) {
    let temp = tempfile::tempdir().expect("a temporary folder");
    copy_stored("mutant-PM09", &temp.path().join("mutant-PM09"));
    let expand = |word: &str| match word.split_once('/') {
        Some(("FILES", name)) => stored(name).into_os_string(),
        Some(("TEMP", name)) => temp.path().join(name).into_os_string(),
        _ => word.into(),
    };
    let words: Vec<_> = ["schism"].into_iter().chain(line.split(' ')).map(expand).collect();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let input = &mut std::io::empty();
    let code =
        cli.run(&words, &mut Streams { input, out: &mut out, err: &mut err, terminal: false });
    let text = |bytes| String::from_utf8(bytes).expect("it prints text");
    (code, text(out), text(err))
}

/// Asserts that JSON has all keys of a pattern. In a pattern, a string such as `<number>` stands for
/// any value of this type, and the element of a list stands for each element. Other strings,
/// numbers and booleans must be equal. All else may be null, because it depends on the run.
pub(super) fn assert_matches(actual: &Value, pattern: &Value, place: &str) {
    match (pattern, actual) {
        (Value::Null, _) | (Value::Object(_) | Value::Array(_), Value::Null) => {}
        (Value::Object(keys), Value::Object(actual)) => {
            for (key, pattern) in keys {
                let place = format!("{place} .{key}");
                let value = actual.get(key).unwrap_or_else(|| panic!("{place} is missing"));
                assert_matches(value, pattern, &place);
            }
        }
        (Value::Array(pattern), Value::Array(actual)) => {
            for value in actual {
                assert_matches(value, pattern.first().unwrap_or(&Value::Null), place);
            }
        }
        (Value::String(kind), Value::Null) if kind.starts_with('<') => {}
        (_, Value::String(_)) if pattern == "<string>" => {}
        (_, Value::Number(_)) if pattern == "<number>" => {}
        (_, Value::Bool(_)) if pattern == "<boolean>" => {}
        _ => assert_eq!(actual, pattern, "{place}"),
    }
}

/// Runs each line of a table with the columns: allowed exit codes, command line, and an optional
/// pattern for its JSON.
pub(super) fn run_table(table: &str) {
    let cli = schism_cli::command();
    for row in table.lines() {
        let cells: Vec<&str> = row.split('\t').collect();
        let (code, out, err) = run(&cli, cells[1]);
        let is_allowed = cells[0].split(',').any(|allowed| allowed == code.to_string());
        assert!(is_allowed, "`{}` ended with {code}:\n{out}{err}", cells[1]);
        if let Some(pattern) = cells.get(2) {
            let parse = |text| serde_json::from_str::<Value>(text).expect(cells[1]);
            assert_matches(&parse(&out), &parse(pattern), cells[1]);
        }
    }
}

#[test]
fn results_keep_their_json_keys() {
    run_table(include_str!("json_keys.tsv"));
}

#[test]
fn stored_files_give_the_same_results() {
    run_table(include_str!("stored_files.tsv"));
}

#[test]
#[ignore = "needs python3"]
#[cfg(target_os = "linux")]
fn stored_failures_of_maelstrom_nodes_are_replayed() {
    run_table(include_str!("maelstrom.tsv"));
}

#[test]
#[should_panic(expected = ".rows .name is missing")]
fn a_missing_key_is_noticed() {
    let pattern = serde_json::json!({"rows": [{"name": "<string>"}]});
    assert_matches(&serde_json::json!({"rows": [{"title": "a"}]}), &pattern, "");
}
