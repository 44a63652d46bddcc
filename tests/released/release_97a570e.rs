//! The flags and files that release 97a570e added.

use super::command_line::run_table;
use super::{assert_schedules_lose_no_word, stored_texts};
use schism_live::processes::System;

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod programs;

#[test]
fn results_keep_their_json_keys() {
    run_table(include_str!("release_97a570e/json_keys.tsv"));
}

#[test]
fn stored_files_give_the_same_results() {
    run_table(include_str!("release_97a570e/stored_files.tsv"));
}

#[test]
fn schedules_lose_no_word() {
    assert_schedules_lose_no_word(&[
        "97a570e/schedules",
        "97a570e/corpus/store.toml",
        "97a570e/corpus/facts.toml",
    ]);
}

/// The directory has the shipped files that were new or had changed.
#[test]
fn target_files_are_read() {
    let shipped = stored_texts("97a570e/targets");
    let named =
        shipped.iter().filter_map(|(path, text)| Some((path.file_stem()?.to_str()?, &**text)));
    let known: Vec<(&str, &str)> = named.collect();
    assert_eq!(known.len(), 8);
    for (path, text) in &shipped {
        let system = System::read(path, &known).map_err(|error| (path, error));
        assert!(text.contains(&system.expect("it is valid").description), "{}", path.display());
    }
}
