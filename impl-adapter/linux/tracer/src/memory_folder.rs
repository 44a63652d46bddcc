//! Temporary folders in memory, which do not pile up if their processes are killed.

use crate::linux::{can_hold_programs, try_lock};
use std::fs::{DirEntry, File, Metadata};
use std::io::Result;
use std::path::Path;
use std::sync::Once;
use std::time::Duration;
use tempfile::TempDir;

const PREFIX: &str = "schism-files-";
/// A smaller `/dev/shm` is not used. Docker gives it 64 MiB by default.
const SIZE_MIN: u128 = 1 << 30;

/// A private folder, on tmpfs if there is a suitable one, which is removed on drop.
pub struct MemoryFolder {
    directory: TempDir,
    /// The opened directory. It is locked as long as this process lives.
    _lock: File,
}

impl MemoryFolder {
    /// Creates an empty folder. All paths have the same length.
    pub fn create() -> Result<MemoryFolder> {
        let memory = Path::new("/dev/shm");
        let suits = File::open(memory).is_ok_and(|folder| can_hold_programs(&folder, SIZE_MIN));
        let place = if suits { memory.to_owned() } else { std::env::temp_dir() };
        let place = place.canonicalize()?;
        remove_abandoned_folders(&place);
        let directory = tempfile::Builder::new().prefix(PREFIX).tempdir_in(place)?;
        let lock = File::open(directory.path())?;
        try_lock(&lock);
        Ok(MemoryFolder { directory, _lock: lock })
    }

    /// The canonical path.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }
}

/// Removes the folders of processes that were killed, once in this process. Otherwise they would
/// fill the memory.
fn remove_abandoned_folders(place: &Path) {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        for entry in std::fs::read_dir(place).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with(PREFIX)
                && is_old(&entry)
                && File::open(entry.path()).is_ok_and(|directory| try_lock(&directory))
            {
                // Ignore errors: the folder may belong to another user.
                let _ = std::fs::remove_dir_all(entry.path());
            }
        }
    });
}

/// Whether the entry is a directory that was last changed a minute ago or earlier. Newer ones may not
/// be locked yet.
fn is_old(entry: &DirEntry) -> bool {
    let changed =
        entry.metadata().ok().filter(Metadata::is_dir).and_then(|data| data.modified().ok());
    let age = changed.and_then(|changed| changed.elapsed().ok());
    age.is_some_and(|age| age > Duration::from_secs(60))
}
