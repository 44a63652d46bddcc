//! # candystore 1.2.2: after a crash while a file is being created, the store does not open
//!
//! **Steps.** Write keys and call `checkpoint`. Keep writing until the data file is full, and kill the process after it
//! has created the next data file, but before it has written that file's header. Open the store.
//!
//! **Expected.** The store opens and has the keys, because the README promises that it recovers from a crash.
//!
//! **Observed.** `open` fails each time, until somebody deletes the unfinished file. With `reset_on_invalid_data`,
//! `open` succeeds, but deletes all data. A crash during the first `open` of a new store can also make each later
//! `open` fail.
//!
//! **Cause.** `DataFile::create` in `src/data_file.rs` creates the file under its final name, sets its length, and only
//! then writes the header. `open_state` in `src/store/open.rs` fails if any data file lacks a header.
//! `IndexFile::open` in `src/index_file.rs` has the same gap. It initialises the files `index` and `rows` only if both
//! are empty, but sets their lengths before it writes the header. Writing each file under a temporary name, and
//! renaming it after a sync, would be safe.

use candystore::{CandyStore, Config, Error};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;
use tempfile::TempDir;

/// Opens the store, and returns the value of its only key.
fn read_key(directory: &Path, reset_on_invalid_data: bool) -> Result<Option<Vec<u8>>, ErrorKind> {
    let config = Config { max_data_file_size: 16_384, reset_on_invalid_data, ..Config::default() };
    match CandyStore::open(directory, config) {
        Ok(store) => Ok(store.get("key").expect("it can be read")),
        Err(Error::IOError(error)) => Err(error.kind()),
        Err(error) => panic!("{error}"),
    }
}

fn create_store() -> TempDir {
    let directory = TempDir::new().expect("it can be created");
    let config = Config { max_data_file_size: 16_384, ..Config::default() };
    let store = CandyStore::open(directory.path(), config).expect("it is new");
    store.set("key", "value").expect("it can be written");
    store.checkpoint().expect("it can be written");
    directory
}

fn file_length(path: &Path) -> u64 {
    fs::metadata(path).expect("it exists").len()
}

fn create_zeros(path: &Path, length: u64) {
    File::create_new(path).and_then(|file| file.set_len(length)).expect("it can be created");
}

#[test]
fn a_data_file_without_a_header_makes_all_data_unreachable() {
    let directory = create_store();
    let directory = directory.path();
    let next = directory.join("data_0001");

    // The test creates the file as a crash leaves it, before and after `set_len`.
    let full_length = file_length(&directory.join("data_0000"));
    for (length, error) in [(0, ErrorKind::UnexpectedEof), (full_length, ErrorKind::InvalidData)] {
        create_zeros(&next, length);
        assert_eq!(read_key(directory, false), Err(error), "the bug is fixed");
        fs::remove_file(&next).expect("it exists");
        assert_eq!(read_key(directory, false), Ok(Some(b"value".to_vec())));
    }

    create_zeros(&next, 0);
    assert_eq!(read_key(directory, true), Ok(None), "the reset keeps the data");
}

#[test]
fn a_new_store_does_not_open_without_the_header_of_its_index() {
    let complete = create_store();
    let crashed = TempDir::new().expect("it can be created");

    // The test creates the files as a crash leaves them after both calls of `set_len`.
    for name in ["index", "rows"] {
        create_zeros(&crashed.path().join(name), file_length(&complete.path().join(name)));
    }

    assert_eq!(read_key(crashed.path(), false), Err(ErrorKind::InvalidData), "the bug is fixed");
}
