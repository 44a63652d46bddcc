//! Goes through every key of a target file and every flag of `check`. If one adds a check or narrows a search, a
//! broken system must still be caught with it, or the pass must name what was left out.

use crate::support::Folder;
use schism_live::processes::System;
use std::collections::BTreeSet;
use std::process::Command;

const KEYS: &str = include_str!("every_option/keys.tsv");
const FLAGS: &str = include_str!("every_option/flags.tsv");

/// The files that the rows use. `my.toml` extends the first.
const FILES: [(&str, &str); 9] = [
    (
        "base.toml",
        "nodes = 1\nstart = '{here}/store {port} {defect}'\nsettings = { defect = 'none' }\nclient = 'http /{key}'
         promise = 'linearizable'\nsurvives = 'crashes'\nsettle = '2s'",
    ),
    ("store.c", include_str!("every_option/store.c")),
    (
        "client",
        r#"while read -r line; do
             case $line in *put*) last=${line#*\"value\":}; last=${last%%[!0-9]*};; esac
             case $line in *acquire*) result=$1;; *get*) result=${last:-1};; *) result=null;; esac
             printf '{"ok":%b}\n' "$result"
           done"#,
    ),
    (
        "judge",
        r#"while read -r line; do
             case $line in *"$1"*) found=fail; echo "event 1: planted";; *'"end"'*)
               number=${line#*:}; test -z "$2" || { echo "${found:-pass} ${number%%,*}"; found=; };;
             esac
           done; test -z "$found""#,
    ),
    (
        "assert",
        r#"echo '{"antithesis_assert":{"assert_type":"always","message":"planted","condition":false}}' \
             >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl""#,
    ),
    ("tests/finally_check", "#!/bin/sh\nfalse"),
    ("corpus/my.toml/00.schedule", "nodes 1 quiet survives crashes\n@0ms c0 -> n1 put k1 1"),
    ("crash.schedule", "nodes 1 quiet survives crashes\n@0ms c0 -> n1 put k1 1\n@1s crash n1\n@1s restart n1\n@1s expect n1 takes writes within 5s"),
    (
        "scenario.schedule",
        "nodes 3 quiet survives crashes partitions\n@elected +500ms isolate leader\n@+0ms c0 -> leader put k1 1
         @+100ms crash leader\n@+2s c1 -> leader get k1\n@+0ms expect a new leader within 10s",
    ),
];

fn rows(table: &str) -> impl Iterator<Item = Vec<&str>> {
    table.lines().filter(|line| !line.starts_with('#')).map(|line| line.split('\t').collect())
}

/// Checks that the table has exactly these names, and that each row uses its own.
fn assert_complete(table: &str, names: &BTreeSet<&str>) {
    let mut listed = BTreeSet::new();
    for row in rows(table) {
        for name in row[0].split(' ') {
            listed.insert(name);
            match row[1..] {
                [reason] => assert!(reason.ends_with('.'), "`{name}` lacks a reason"),
                [keys, run, _, _] => {
                    let text = format!("{keys} {run}");
                    let is_used = text.split([' ', '.', '=']).any(|word| word == name);
                    assert!(is_used, "the row of `{name}` does not use it");
                }
                _ => panic!("the row of `{name}` has {} columns", row.len()),
            }
        }
    }
    let [missing, unknown] = [names - &listed, &listed - names];
    assert!(missing.is_empty(), "add a row for each of {missing:?}");
    assert!(unknown.is_empty(), "the product has none of {unknown:?}");
}

#[test]
fn each_key_has_a_row() {
    let file = "nodes = 1\nstart = 'store'\nclient = 'redis'\nnothing-like-any-key = 1";
    let error = System::parse(file, &[]).expect_err("the key is unknown").to_string();
    let (_, expected) = error.split_once("expected one of").expect(&error);
    assert_complete(KEYS, &expected.split('`').skip(1).step_by(2).collect());
}

#[test]
fn each_flag_has_a_row() {
    let mut help = Vec::new();
    schism_cli::command().main_with(&["schism", "check", "--help"], &mut help, &mut Vec::new());
    let help = String::from_utf8(help).expect("it is text");
    let lines = help.lines().filter_map(|line| line.get(6..)).filter(|it| it.starts_with("--"));
    assert_complete(FLAGS, &lines.filter_map(|line| line.split([' ', '[']).next()).collect());
}

/// Runs the command line or the schedule of a row, and returns the exit code and the words of the report.
fn run(folder: &Folder, keys: &str, run: &str) -> (Option<i32>, String) {
    let base = if keys.starts_with("extends") { "" } else { "extends = 'base.toml'\n" };
    folder.file("my.toml", &format!("{base}{}", keys.replace(" | ", "\n")));
    let mut command = Command::new(env!("CARGO_BIN_EXE_schism"));
    if let Some(arguments) = run.strip_prefix("check ") {
        let is_search = !["--paths", ".schedule"].iter().any(|word| run.contains(word));
        command.args(["check", "--jobs=1", "--no-save"]).args(is_search.then_some("--seed=1"));
        command.args(arguments.split(' '));
    } else {
        folder.file("steps", run);
        command.args(["replay", "steps", "--target", "my.toml"]);
    }
    // The rows need no small schedules.
    command.env("PROPTEST_MAX_SHRINK_TIME", "1").env("SCHISM_SABOTAGE", "0");
    command.env("SCHISM_VERBOSE", "1");
    command.env("TMPDIR", &folder.0).env_remove("CARGO_TARGET_DIR").current_dir(&folder.0);
    let output = command.output().expect("it runs");
    let report = if output.stdout.is_empty() { output.stderr } else { output.stdout };
    let report = String::from_utf8_lossy(&report);
    (output.status.code(), report.split_whitespace().collect::<Vec<&str>>().join(" "))
}

/// The same row, with the store in a role of its own that starts second. The first role has a leader too.
/// Returns `None` if the row is not about a key of a role, has roles already, or needs real time.
fn in_second_role(row: &[&str], role_keys: &serde_json::Value) -> Option<String> {
    let [names, keys, line, code, expected] = row[..] else { return None };
    let is_of_role =
        |text: &str| text.split([' ', '.']).next().is_some_and(|key| role_keys.get(key).is_some());
    if !names.split(' ').any(is_of_role)
        || keys.contains("roles.")
        || keys.contains("time = 'real'")
    {
        return None;
    }
    let prefix =
        |key: &str| if is_of_role(key) { format!("roles.store.{key}") } else { key.to_owned() };
    let keys: Vec<String> = keys.split(" | ").map(prefix).collect();
    let first =
        "roles.first = { start = 'sleep 9999', client = false, leads = 'echo', term = 'echo 1' }";
    let mut line = line.to_owned();
    for (number, word) in (1..=3).rev().flat_map(|number| [(number, " n"), (number, "nodes ")]) {
        line = line.replace(&format!("{word}{number}"), &format!("{word}{}", number + 1));
    }
    Some(format!("{names}\t{} | {first}\t{line}\t{code}\t{expected}\n", keys.join(" | ")))
}

fn assert_rows_hold(name: &str, table: &str) {
    let folder = Folder::new(name);
    FILES.iter().for_each(|(name, text)| _ = folder.file(name, text));
    let mut compiler = Command::new("sh");
    compiler.args(["-ec", "cc store.c -o store; chmod +x tests/*"]).current_dir(&folder.0);
    assert!(compiler.status().expect("sh runs").success());
    let mut wrong = Vec::new();
    for row in rows(table) {
        let [_, keys, line, code, expected] = row[..] else { continue };
        let (found, report) = run(&folder, keys, line);
        if found != code.parse().ok() || !report.contains(expected) {
            wrong.push(format!("{}\nended with {found:?}: {report}", row.join("\t")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
#[ignore = "needs cc"]
fn no_key_hides_a_defect() {
    assert_rows_hold("keys", KEYS);
}

#[test]
#[ignore = "needs cc"]
fn no_flag_hides_a_defect() {
    assert_rows_hold("flags", FLAGS);
}

#[test]
#[ignore = "needs cc"]
fn soak_no_key_hides_a_defect_in_a_second_role() {
    let schema: serde_json::Value = System::json_schema().parse().expect("it is JSON");
    let keys = &schema["definitions"]["roles"]["anyOf"][0]["additionalProperties"]["anyOf"][0]["properties"];
    let table: String = rows(KEYS).filter_map(|row| in_second_role(&row, keys)).collect();
    assert!(table.contains("roles.store.backup"), "{keys}");
    assert_rows_hold("second-role", &table);
}
