//! # queue-file 2.0.0: a crash while the file grows destroys the newest element
//!
//! **Steps.** Add and remove elements until the newest one wraps around the end of the file. Add an element that makes
//! the file grow, and crash before `add` writes the header. Open the queue, and read its elements.
//!
//! **Expected.** The queue has the elements from before that `add`, because the documentation promises that `add` is
//! atomic, also if the file grows.
//!
//! **Observed.** The element that wrapped around is corrupt, although its own `add` had returned.
//!
//! **Cause.** `expand_if_necessary` in `src/lib.rs` copies the wrapped bytes behind the old end of the file, and then
//! erases the originals. `relocate_wrapped_data` commits a header in between only if the start of the newest element
//! has moved. If only the end of that element has moved, the header on disk keeps the old file length, and so still
//! refers to the erased bytes. Committing the header whenever bytes have moved would be safe.

use queue_file::QueueFile;
use std::mem;
use tempfile::TempDir;

#[test]
fn the_element_that_wraps_around_is_lost() {
    let directory = TempDir::new().expect("it can be created");
    let path = directory.path().join("queue");
    let mut queue = QueueFile::open(&path).expect("it is new");
    // The file has room for 8,192 bytes of elements, so the third element wraps around.
    queue.add(&[1; 3000]).expect("it can be written");
    queue.add(&[2; 3000]).expect("it can be written");
    queue.remove().expect("it can be written");
    queue.add(&[3; 3000]).expect("it can be written");

    // This has the effect of a crash before the last write of `add`.
    queue.set_skip_write_header_on_add(true);
    queue.add(&[4; 3000]).expect("it can be written");
    mem::forget(queue);

    let mut queue = QueueFile::open(&path).expect("it opens");
    assert_eq!(queue.size(), 2);
    assert_eq!(queue.peek().expect("it is intact"), Some(vec![2; 3000]));
    queue.remove().expect("it can be written");
    queue.peek().expect_err("the bug is fixed");
}
