//! # persy 1.8.1: after a power loss during `prepare`, committed data is unreachable
//!
//! **Steps.** Commit a record. Update it in a second transaction, and lose power before the sync of `prepare` returns.
//! The disk has the journal page, but not the page that was appended for the new value. Open the database, and read
//! the record.
//!
//! **Expected.** The record has its old or its new value, because the documentation promises atomic and durable
//! transactions.
//!
//! **Observed.** `open` fails, because it reads beyond the end of the file. After a similar update of an index, `open`
//! can succeed, but a lookup then panics.
//!
//! **Cause.** `TransactionImpl::prepare` in `src/transaction/tx_impl.rs` writes `PrepareCommit` to the journal, and
//! then syncs the journal and the new pages together. The kernel and the disk may store these writes in any order.
//! `recover_prepared` in `src/transaction/recover_tx.rs` commits the transaction without checking that its pages were
//! stored. A sync before `PrepareCommit`, or checksums of the pages in the journal, would be safe.

use persy::{Config, Persy};
use std::fs;
use tempfile::TempDir;

#[test]
fn a_database_does_not_open_if_only_the_journal_of_an_update_was_stored() {
    let directory = TempDir::new().expect("it can be created");
    let path = directory.path().join("database");
    let open = || Persy::open(&path, Config::new()).expect("it opens");
    // The old value moves the end of the file beyond the 4,096 bytes that contain the journal.
    let (old, new) = (vec![1; 5000], vec![2; 5000]);
    Persy::create(&path).expect("it is new");
    let database = open();
    let mut transaction = database.begin().expect("it begins");
    transaction.create_segment("segment").expect("it can be written");
    let id = transaction.insert("segment", &old).expect("it can be written");
    transaction.commit().expect("it commits");
    drop(database);

    let database = open();
    let before = fs::read(&path).expect("it exists");
    let mut transaction = database.begin().expect("it begins");
    transaction.update("segment", &id, &new).expect("it can be written");
    let prepared = transaction.prepare().expect("it can be written");
    let after = fs::read(&path).expect("it exists");
    drop((prepared, database));

    // The test can't cut the power, so it takes the append back. It also can't see syncs, so it
    // will keep passing if persy fixes the bug with a second sync.
    let recover = |content: &[u8]| {
        fs::write(&path, content).expect("it is writable");
        let database = Persy::open(&path, Config::new()).ok()?;
        Some(database.read("segment", &id).expect("it can be read").expect("it exists"))
    };
    assert_eq!(recover(&before), Some(old));
    assert_eq!(recover(&after), Some(new));
    assert_eq!(recover(&after[..before.len()]), None, "the bug is fixed");
}
