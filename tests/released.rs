//! Holds the promises of the releases 0.1.0 (commit 94f1047), 22b530b, 9efb278, d260cd2, 97a570e, cbf42aea, 37143d7d and
//! d76bcea7: programs that were written against them keep working, and files that they wrote or read still open.
//!
//! Never edit the programs and files in `released/`. If one fails, the product has broken a promise.
//! They allow additions, and they depend neither on the wording of reports, nor on the cases that
//! a seed generates, nor on the amount of evidence that a pass needs.

#![allow(deprecated, reason = "a released item may be deprecated, but not removed")]

use schism::schedule::Schedule;
use std::fs;
use std::path::{Path, PathBuf};

mod checks;
mod command_line;
mod histories;
mod json_values;
mod live;
mod models;
mod release_22b530b;
mod release_37143d7d;
mod release_97a570e;
mod release_9efb278;
mod release_cbf42aea;
mod release_d260cd2;
mod release_d76bcea7;
mod state_machine;
mod store;
mod stored_files;

/// The path of a file or folder that a release wrote or read.
fn stored(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/files").join(name)
}

/// The path and text of each file in a folder of stored files.
fn stored_texts(folder: &str) -> Vec<(PathBuf, String)> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(stored(folder)).expect("the folder exists") {
        let path = entry.expect("the folder can be read").path();
        let text = fs::read_to_string(&path).expect("it is a text file");
        texts.push((path, text));
    }
    assert!(!texts.is_empty(), "{folder} is empty");
    texts.sort();
    texts
}

/// Asserts that each schedule in these directories keeps all its words when it is read and written.
fn assert_schedules_lose_no_word(folders: &[&str]) {
    for (path, text) in folders.iter().copied().flat_map(stored_texts) {
        let path = path.display();
        let schedule: Schedule<String> =
            text.parse().unwrap_or_else(|error| panic!("{path}: {error}"));
        let written = schedule.to_string();
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        for word in lines.flat_map(str::split_whitespace) {
            let is_kept = written.split_whitespace().any(|other| other == word);
            assert!(is_kept, "{path} lost `{word}`:\n{written}");
        }
    }
}

/// Copies a folder of stored files, for a program that may write to it.
fn copy_stored(folder: &str, to: &Path) {
    fs::create_dir_all(to).expect("a temporary folder can be created");
    for (path, text) in stored_texts(folder) {
        fs::write(to.join(path.file_name().expect("it is a file")), text).expect("it is writable");
    }
}
