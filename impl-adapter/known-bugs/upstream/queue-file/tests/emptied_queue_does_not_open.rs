//! # queue-file 2.0.0: a queue does not open after its last element was removed
//!
//! **Steps.** Create a queue with `QueueFile::open`, add an element, and remove it. Close the queue or crash, and open
//! it again.
//!
//! **Expected.** The queue opens and is empty.
//!
//! **Observed.** `open` returns `Error::CorruptedFile`, because the file is shorter than its header says.
//!
//! **Cause.** Removing the last element calls `clear` in `src/lib.rs`, which commits a header with the current length
//! of the file, and then shrinks the file to its initial capacity. `validate_v2_slot_data` in `src/format.rs` rejects
//! that header. The default capacity has room only for the headers, so one element is enough to make the file grow.
//! Committing the header with the new length would be safe.

use queue_file::{Error, QueueFile};
use tempfile::TempDir;

#[test]
fn a_queue_does_not_open_after_one_add_and_one_remove() {
    let directory = TempDir::new().expect("it can be created");
    let path = directory.path().join("queue");
    let mut queue = QueueFile::open(&path).expect("it is new");
    queue.add(b"element").expect("it can be written");
    queue.remove().expect("it can be written");
    drop(queue);

    let error = QueueFile::open(&path).expect_err("the bug is fixed");
    assert!(matches!(error, Error::CorruptedFile { .. }), "{error}");
}
