//! # jammdb 0.11.0: a power loss during a commit destroys the database
//!
//! **Steps.** Commit a key. Commit a second transaction, and lose power before its sync returns. The disk has the new
//! meta page, but not the other pages of that commit. Open the database.
//!
//! **Expected.** The database has the state of the first or the second commit, because the README promises ACID
//! transactions.
//!
//! **Observed.** `DB::open` panics each time, so the first commit is unreachable too.
//!
//! **Cause.** `write_data` in `src/tx.rs` writes the changed pages and then the meta page, and syncs only once, at the
//! end. The kernel and the disk may store these writes in any order. The checksum of a meta page covers only that page,
//! so `DBInner::meta` selects it although the pages that it refers to were never stored. A sync before the write of the
//! meta page would be safe.

use jammdb::{DB, OpenOptions};
use std::fs;
use std::panic::catch_unwind;
use tempfile::TempDir;

const PAGE_SIZE: usize = 4096;
/// The file begins with two meta pages.
const META_LENGTH: usize = 2 * PAGE_SIZE;

fn commit(database: &DB, value: &'static str) {
    let transaction = database.tx(true).expect("it begins");
    let bucket = transaction.get_or_create_bucket("bucket").expect("it can be written");
    bucket.put("key", value).expect("it can be written");
    transaction.commit().expect("it commits");
}

#[test]
fn a_database_does_not_open_if_only_the_meta_page_of_a_commit_was_stored() {
    let directory = TempDir::new().expect("it can be created");
    let path = directory.path().join("database");
    let open = || OpenOptions::new().pagesize(PAGE_SIZE as u64).open(&path).expect("it opens");
    let database = open();
    commit(&database, "first");
    let before = fs::read(&path).expect("it exists");
    commit(&database, "second");
    let after = fs::read(&path).expect("it exists");
    drop(database);

    // The test can't cut the power, so it combines pages from before and after the commit. It also
    // can't see syncs, so it will keep passing if jammdb fixes the bug with a second sync.
    let opens = |meta: &[u8], data: &[u8]| {
        let content = [&meta[..META_LENGTH], &data[META_LENGTH..]].concat();
        fs::write(&path, content).expect("it is writable");
        catch_unwind(open).is_ok()
    };
    assert!(opens(&before, &after));
    assert!(!opens(&after, &before), "the bug is fixed");
}
