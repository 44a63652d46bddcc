//! The programs, flags and files that release 9efb278 added.

use super::command_line::run_table;
use super::{stored, stored_texts};
use schism::schedule::Schedule;
use schism_live::processes::System;
use std::path::PathBuf;

mod live;

#[test]
fn flags_values_and_names_are_accepted() {
    run_table(include_str!("release_9efb278/flags.tsv"));
}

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
fn soak_failures_saved_in_virtual_time_are_replayed() {
    run_table(include_str!("release_9efb278/virtual_time.tsv"));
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
fn soak_a_test_replays_the_saved_failure_of_a_target_file() -> Result<(), schism::Error> {
    use schism::check::ReplayResult;
    let folder = tempfile::tempdir().expect("a temporary folder");
    super::copy_stored("9efb278/saved/store.toml", &folder.path().join("store"));
    let system = System::read(stored("9efb278/programs/store.toml"), &[])?;
    let mut check = system.simulate()?.named("store").cases(1);
    check.settings().save = Some(folder.path().to_owned());
    let found = check.try_run(&mut |_: u64| {})?;
    assert!(matches!(found.replayed[..], [(_, ReplayResult::SameFailure(_))]), "{}", found.report);
    Ok(())
}
