//! The failures of the file system that a test chooses.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// Failures of the file system that a program meets in a recorded folder.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Faults {
    /// The next write fails with `EIO`, after this percentage of its data was written.
    pub fail_write: Option<u8>,
    /// The next sync fails with `EIO`, after this percentage of the unsynced data of the file
    /// became durable. As on Linux, the rest is not written by a later sync.
    pub fail_sync: Option<u8>,
    /// Writes and new names fail with `ENOSPC`.
    pub disk_full: bool,
    /// Reads fail with `EIO`. Reads of mapped memory don't.
    pub fail_reads: bool,
    /// Syncs succeed and make nothing durable.
    pub lying_syncs: bool,
    /// Syncs wait until the test ends this.
    pub hold_syncs: bool,
    /// Each sync takes this number of milliseconds longer. Until then, nothing is durable.
    pub sync_delay_ms: u64,
    /// `sync_file_range` fails with `ENOSYS`, as on systems without it.
    ///
    /// Otherwise it succeeds, and makes nothing durable: it flushes neither the length of a file
    /// nor the cache of a disk. sled 0.34 relies on it, but uses `fsync` instead if it is missing.
    pub refuse_sync_file_range: bool,
}

impl Faults {
    /// Parses the names of the fields that are set, with their values: `disk_full fail_write=50`.
    ///
    /// # Errors
    /// A word is no fault. The error names it.
    pub fn parse(text: &str) -> Result<Faults, String> {
        let mut faults = Faults::default();
        for word in text.split_ascii_whitespace() {
            let (name, value) = word.split_once('=').unwrap_or((word, ""));
            let unknown = || format!("`{word}` is not a fault");
            let percent = || value.parse().map(Some).map_err(|_| unknown());
            match name {
                "fail_write" => faults.fail_write = percent()?,
                "fail_sync" => faults.fail_sync = percent()?,
                "disk_full" => faults.disk_full = true,
                "fail_reads" => faults.fail_reads = true,
                "lying_syncs" => faults.lying_syncs = true,
                "hold_syncs" => faults.hold_syncs = true,
                "sync_delay_ms" => faults.sync_delay_ms = value.parse().map_err(|_| unknown())?,
                "refuse_sync_file_range" => faults.refuse_sync_file_range = true,
                _ => return Err(unknown()),
            }
        }
        Ok(faults)
    }

    /// Reads the faults of programs that record into a journal: the names of the files in this folder.
    /// There are none if it does not exist.
    ///
    /// # Errors
    /// The folder cannot be read, or a name is no fault.
    pub fn read_from(folder: &Path) -> Result<Faults, String> {
        let entries = match fs::read_dir(folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Faults::default()),
            result => result.map_err(|error| error.to_string())?,
        };
        let names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
        Faults::parse(&names.collect::<Vec<String>>().join(" "))
    }
}

/// An error, and the calls that can have it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CallError {
    /// `EIO` from writes and syncs.
    Io,
    /// `EACCES` from calls with a path.
    Denied,
    /// `ENOENT` from opening.
    Missing,
    /// `EMFILE` from opening.
    TooManyFiles,
    /// `EROFS` from all changes.
    ReadOnly,
    /// `EAGAIN` from taking a lock. A call that waits for its lock waits until the fault ends.
    Locked,
}
