//! # hiqlite-wal does not start if a power loss keeps the header of a file, but not its last record
//!
//! `flush_blocking` updates the header and then flushes it together with the new records. The disk may store their pages
//! in any order, so after a power loss the header can count a record in whose place are zeros.
//!
//! **Steps:** cut the power during an append. Start the log store. This test builds that state itself: it copies the files
//! before an append, and takes their first page from after it.
//!
//! **Expected:** the log store starts without the record, which was never reported as flushed. **Observed:**
//! `LogStore::start` returns "Attempt to read non-existent data of length 0", at each start, also with `auto-heal`.
//!
//! **Cause:** `check_repair_data_integrity` in `wal.rs` can heal an empty record, but never gets that far:
//! `read_record_unchecked` returns an error for it.
//!
//! Version: hiqlite-wal 0.15.1 with openraft 0.9.25.

use hiqlite_wal::{LogStore, LogSync};
use openraft::storage::RaftLogStorageExt;
use openraft::{CommittedLeaderId, Entry, EntryPayload, LogId};
use schism_openraft_stores::TypeConfig;
use std::error::Error;
use std::fs;
use std::path::Path;

const PAGE: usize = 4096;
const FILE: &str = "0000000000000001.wal";

async fn start(folder: &Path) -> Result<LogStore<TypeConfig>, Box<dyn Error>> {
    Ok(LogStore::start(folder.display().to_string(), LogSync::Immediate, 16 * 1024).await?)
}

#[tokio::test]
async fn a_header_without_its_record_prevents_the_start() -> Result<(), Box<dyn Error>> {
    let entry = |index| Entry {
        log_id: LogId::new(CommittedLeaderId::new(1, 1), index),
        payload: EntryPayload::Normal("x".repeat(PAGE)),
    };
    let [folder, old, torn] = [tempfile::tempdir()?, tempfile::tempdir()?, tempfile::tempdir()?];
    let mut store = start(folder.path()).await?;
    store.blocking_append([entry(1)]).await?;
    for file in fs::read_dir(&folder)? {
        let file = file?;
        for copy in [&old, &torn] {
            fs::copy(file.path(), copy.path().join(file.file_name()))?;
        }
    }
    store.blocking_append([entry(2)]).await?;
    let [after, before] = [&folder, &old].map(|folder| fs::read(folder.path().join(FILE)));
    fs::write(torn.path().join(FILE), [&after?[..PAGE], &before?[PAGE..]].concat())?;

    start(old.path()).await?;
    for _ in 0..2 {
        let error = start(torn.path()).await.expect_err("the bug is fixed").to_string();
        assert!(error.contains("non-existent data of length 0"), "{error}");
    }
    Ok(())
}
