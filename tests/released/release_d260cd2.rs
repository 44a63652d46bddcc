//! The flags and files that release d260cd2 added.

use super::command_line::run_table;
use super::{stored, stored_texts};
use schism_live::processes::System;

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod programs;

#[test]
fn results_keep_their_json_keys() {
    run_table(include_str!("release_d260cd2/json_keys.tsv"));
}

#[test]
fn stored_files_give_the_same_results() {
    run_table(include_str!("release_d260cd2/stored_files.tsv"));
}

#[test]
fn schedules_lose_no_word() {
    let folders = ["d260cd2/schedules", "d260cd2/corpus/store.toml", "d260cd2/corpus/torn.toml"];
    super::assert_schedules_lose_no_word(&folders);
}

/// The folder has the shipped files that were new or had changed.
#[test]
fn target_files_are_read() {
    let shipped = stored_texts("d260cd2/targets");
    let text_of = |name: &str| {
        let file = shipped.iter().find(|(path, _)| path.ends_with(name));
        file.expect("the file is stored").1.as_str()
    };
    let known = [
        ("etcd", text_of("etcd.toml")),
        ("valkey", text_of("valkey.toml")),
        ("etcd-api-tests/parallel_driver_watch.py", ""),
    ];
    assert_eq!(shipped.len(), 12);
    for (path, text) in &shipped {
        let system = System::read(path, &known);
        let system = system.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        assert!(text.contains(&system.description), "{}", path.display());
    }
    for name in ["large", "roles", "settings", "tests"] {
        let system = System::read(stored(&format!("d260cd2/programs/{name}.toml")), &[]);
        system.unwrap_or_else(|error| panic!("{name}: {error}"));
    }
}
