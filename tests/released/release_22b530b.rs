//! The programs, flags and files that release 22b530b added. The tests of `schism-files`,
//! `schism-tokio` and `schism-openraft` include their programs from the same folder.

use super::command_line::assert_matches;
use super::store::correct;
use super::{copy_stored, stored, stored_texts};
use schism::Error;
use schism::schedule::Schedule;
use schism_commands::{Cli, cli};
use schism_history::formats::{self, Options, Source};
use schism_history::linearizability::{self, Finding};
use schism_history::spec::workload::Workload;
use schism_live::processes::System;
use serde_json::Value;

/// Runs a command line, and returns its exit code, output and errors. `FILES` stands for the folder
/// of stored files, and `TEMP` for a temporary folder with a saved failure.
fn run(cli: &Cli, line: &str) -> (u8, String, String) {
    let temp = tempfile::tempdir().expect("a temporary folder");
    copy_stored("mutant-PM09", &temp.path().join("mutant-PM09"));
    let expand = |word: &str| match word.split_once('/') {
        Some(("FILES", name)) => stored(name).display().to_string(),
        Some(("TEMP", name)) => temp.path().join(name).display().to_string(),
        _ => word.to_owned(),
    };
    let words: Vec<String> = ["schism"].into_iter().chain(line.split(' ')).map(expand).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut out = Vec::new();
    let mut err = Vec::new();
    let code = cli.main_with(&words, &mut out, &mut err);
    let text = |bytes| String::from_utf8(bytes).expect("it prints text");
    (code, text(out), text(err))
}

/// The columns are the allowed exit codes, a command line, and an optional pattern for its JSON.
fn run_table(table: &str) {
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
    run_table(include_str!("release_22b530b/json_keys.tsv"));
}

#[test]
fn stored_files_give_the_same_results() {
    run_table(include_str!("release_22b530b/stored_files.tsv"));
}

#[test]
fn schedules_lose_no_word() {
    let folders = ["22b530b/schedules", "22b530b/saved/maelstrom-lin-kv"];
    for (path, text) in folders.into_iter().flat_map(stored_texts) {
        let path = path.display();
        let schedule: Schedule<String> =
            text.parse().unwrap_or_else(|error| panic!("{path}: {error}"));
        let written = schedule.to_string();
        let mut words = written.split_whitespace();
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        for word in lines.flat_map(str::split_whitespace) {
            assert!(words.any(|other| other == word), "{path} lost `{word}`:\n{written}");
        }
    }
}

#[test]
fn a_node_program_gets_the_options_of_a_saved_failure() {
    let cli = cli().node_program("maelstrom:lin-kv", "nodes", |command, options| match command {
        [] => Ok(correct()),
        _ => Err(Error::new(format!("{command:?} {options:?}"))),
    });
    let (_, _, err) =
        run(&cli, "replay FILES/22b530b/saved/maelstrom-lin-kv/54ea4dc2.schedule -- a");
    let options = [("first-node", "n1"), ("latency-dist", "uniform"), ("availability", "0.1")];
    assert!(err.contains(r#"["a"]"#), "{err}");
    assert!(options.iter().all(|option| err.contains(&format!("{option:?}"))), "{err}");
}

#[test]
fn target_files_are_read() {
    let mut files = stored_texts("22b530b/targets");
    // A file can extend only earlier ones.
    let late = ["postgres-sync-", "postgres-re", "postgres-read-skew", "postgres-write-skew"];
    let name = |path: &std::path::Path| path.file_stem().expect("a name").display().to_string();
    files.sort_by_key(|(path, _)| {
        let name = name(path);
        (late.iter().rposition(|start| name.starts_with(start)), name.len())
    });
    let names: Vec<String> = files.iter().map(|(path, _)| name(path)).collect();
    let known: Vec<(&str, &str)> =
        names.iter().zip(&files).map(|(name, (_, text))| (&**name, &**text)).collect();
    assert_eq!(known.len(), 24);
    for (name, text) in &known {
        let system = System::parse(text, &known).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(text.contains(&system.description), "{name}");
    }
}

#[test]
fn a_program_reads_histories() -> Result<(), Error> {
    let open = |name| Source::open(&stored("22b530b/histories").join(name));
    let options = Options::default();
    let recorded = formats::read(open("stale-read.csv")?, &options)?;
    assert_eq!(recorded.lines, [2, 4, 6]);
    assert!(matches!(linearizability::check(&recorded.history, 1_000), Finding::Refuted(_)));
    let workload = formats::recognise_workload(&open("write-skew.edn")?, &options);
    let read =
        formats::read_workload(open("write-skew.edn")?, workload.expect("transactions"), &options)?;
    assert_eq!(read.workload, Workload::ListAppend);
    assert_eq!(read.recorded.lines, [1, 2, 5]);
    Ok(())
}

#[test]
fn packages_keep_their_names_and_features() {
    let output = std::process::Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version=1"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("cargo runs");
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("it prints JSON");
    let packages = metadata["packages"].as_array().expect("a list");
    for (name, feature) in [
        ("schism-cli", "omnipaxos"),
        ("schism-history", "formats"),
        ("schism-history", "serde"),
        ("schism-openraft", "v0_10"),
    ] {
        let package = packages.iter().find(|package| package["name"] == name).expect(name);
        assert!(package["features"][feature].is_array(), "{name}/{feature}");
    }
}
