//! # persy 1.8.1: after a crash during a commit, `open` panics or never returns
//!
//! **Steps.** Create an index, and commit three values for one key. Kill the process during the third commit, after
//! `write_root_page_info` has freed a page, but before it has written the root page. Open the database, close it, and
//! open it again. No power loss is needed.
//!
//! **Expected.** The database opens, because the documentation promises that data survives a crash.
//!
//! **Observed.** With debug assertions, the first `open` panics, because a page that it needs is marked as free.
//! Without them, the first `open` succeeds, and the second one loops forever.
//!
//! **Cause.** Persy stores its list of segments alternately in two pages, and a root page refers to both. If the list
//! needs a page of another size, `Allocator::write_root_page_info` in `src/allocator.rs` frees the older page before it
//! updates the root page. After a crash in between, recovery frees that page again, which creates a cycle in the free
//! list. `FreeList::check_and_clean` then follows the cycle. Freeing the page only after the new root page is durable
//! would be safe.
//!
//! Run the test with and without `--release` to see both symptoms.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use persy::{ByteVec, Config, Persy, ValueMode};
use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{Seek, SeekFrom, Write};
use std::mem::ManuallyDrop;
use std::os::fd::{FromRawFd, RawFd};
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{slice, thread};
use tempfile::TempDir;

thread_local! {
    /// While this is set, it collects the content of the file after each write of this thread.
    static CONTENTS: RefCell<Option<Vec<Vec<u8>>>> = const { RefCell::new(None) };
}

/// Replaces the C library's function, with which persy writes, to record each state that a crash can leave.
#[unsafe(no_mangle)]
unsafe extern "C" fn pwrite64(fd: RawFd, bytes: *const u8, length: usize, offset: u64) -> isize {
    // SAFETY: The caller passes an open descriptor, which stays open, and `length` readable bytes.
    let (mut file, bytes) =
        unsafe { (ManuallyDrop::new(File::from_raw_fd(fd)), slice::from_raw_parts(bytes, length)) };
    file.seek(SeekFrom::Start(offset)).expect("it is a file");
    file.write_all(bytes).expect("it is writable");
    CONTENTS.with_borrow_mut(|contents| {
        if let Some(contents) = contents {
            contents.push(fs::read(format!("/proc/self/fd/{fd}")).expect("it is open"));
        }
    });
    length as isize
}

fn commit(database: &Persy, length: usize) {
    let mut transaction = database.begin().expect("it begins");
    if !transaction.exists_index("index").expect("it can be read") {
        transaction.create_index::<u8, ByteVec>("index", ValueMode::Replace).expect("it is new");
    }
    transaction.put("index", 0_u8, ByteVec::from(vec![0; length])).expect("it can be written");
    transaction.commit().expect("it commits");
}

/// Opens and closes the database twice. Returns `Disconnected` after a panic, and `Timeout` after a hang.
#[allow(clippy::disallowed_methods, reason = "only another thread can notice a hang")]
fn open_twice(path: PathBuf) -> Result<(), RecvTimeoutError> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        for _ in 0..2 {
            Persy::open(&path, Config::new()).expect("it opens");
        }
        sender.send(())
    });
    receiver.recv_timeout(Duration::from_secs(10))
}

#[test]
fn a_crash_between_two_writes_of_a_commit_leaves_a_database_that_does_not_open() {
    let directory = TempDir::new().expect("it can be created");
    let path = directory.path().join("database");
    Persy::create(&path).expect("it is new");
    let database = Persy::open(&path, Config::new()).expect("it opens");
    commit(&database, 1);
    commit(&database, 1);
    CONTENTS.set(Some(Vec::new()));
    commit(&database, 48);
    let contents = CONTENTS.take().expect("it was set");

    let failure = contents.iter().enumerate().find_map(|(index, content)| {
        let copy = directory.path().join(index.to_string());
        fs::write(&copy, content).expect("it is writable");
        open_twice(copy).err()
    });

    let expected = if cfg!(debug_assertions) {
        RecvTimeoutError::Disconnected
    } else {
        RecvTimeoutError::Timeout
    };
    assert_eq!(failure, Some(expected), "the bug is fixed");
}
