//! The programs, flags and files that release 9efb278 added.

use super::command_line::run_table;
use super::stored_texts;
use schism::schedule::Schedule;
use schism_live::processes::System;
use std::path::PathBuf;

#[test]
fn results_keep_their_json_keys() {
    run_table(include_str!("release_9efb278/json_keys.tsv"));
}

#[test]
fn stored_files_give_the_same_results() {
    run_table(include_str!("release_9efb278/stored_files.tsv"));
}

/// The digests of the programs differ between machines, which gives only a warning.
#[test]
#[ignore = "needs python3"]
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
fn a_virtual_failure_of_maelstrom_nodes_is_replayed() {
    run_table(include_str!("release_9efb278/maelstrom.tsv"));
}

#[test]
#[ignore = "needs python3, and a minute for the reruns of its report"]
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
fn soak_a_virtual_failure_of_a_target_file_is_explained() {
    run_table(include_str!("release_9efb278/target_file.tsv"));
}

#[test]
fn schedules_lose_no_word() {
    for (path, text) in stored_texts("9efb278/schedules") {
        let path = path.display();
        let schedule: Schedule<String> =
            text.parse().unwrap_or_else(|error| panic!("{path}: {error}"));
        let written = schedule.to_string();
        for word in text.split_whitespace() {
            let is_kept = written.split_whitespace().any(|other| other == word);
            assert!(is_kept, "{path} lost `{word}`:\n{written}");
        }
    }
}

#[test]
fn target_files_are_read() {
    let mut shipped = stored_texts("9efb278/targets");
    let name = |path: &PathBuf| path.file_stem().expect("a name").display().to_string();
    // A file can extend only earlier ones.
    let late = ["postgres-sync-", "postgres-re", "postgres-read-skew", "postgres-write-skew"];
    shipped.sort_by_key(|(path, _)| {
        let name = name(path);
        (late.iter().rposition(|start| name.starts_with(start)), name.len())
    });
    let names: Vec<String> = shipped.iter().map(|(path, _)| name(path)).collect();
    let known: Vec<(&str, &str)> =
        names.iter().zip(&shipped).map(|(name, (_, text))| (&**name, &**text)).collect();
    assert_eq!(known.len(), 24);
    for (path, text) in shipped.iter().chain(&stored_texts("9efb278/own-targets")) {
        let system = System::read(path, &known);
        let system = system.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        assert!(text.contains(&system.description), "{}", path.display());
    }
}

#[test]
#[ignore = "needs python3"]
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
fn a_virtual_failure_of_a_target_file_is_replayed() -> Result<(), schism::Error> {
    let saved = schism_search::saved_failure::read(&super::stored(
        "9efb278/saved/store.toml/2ffe8e2c.schedule",
    ))?;
    let check = System::read(super::stored("9efb278/programs/store.toml"), &[])?.simulate()?;
    let (result, _) = check.subject.replay(&saved);
    assert!(matches!(result, schism::check::ReplayResult::SameFailure(_)), "{result:?}");
    Ok(())
}
