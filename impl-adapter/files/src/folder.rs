//! A folder whose files lose what was never synced.

use crate::kernel;
use crate::recorder::{Folder, unrecorded, watch_thread};
use schism_files_core::{Disk, Faults, Image, Operation};
use std::fs::{DirEntry, File, Metadata};
use std::io;
use std::path::Path;
use std::sync::{Arc, Once};
use std::time::Duration;
use tempfile::TempDir;

/// A private folder, on tmpfs if there is one, which is removed on drop. All changes that the
/// threads of this process make in it are recorded in order.
///
/// The files of a folder behave as if they were on a disk of their own: files can't be renamed or
/// linked into it or out of it (`EXDEV`).
pub struct RecordedFolder {
    folder: Arc<Folder>,
    directory: TempDir,
    /// The opened directory. It is locked as long as this process lives.
    _lock: File,
}

const PREFIX: &str = "schism-files-";

/// The error on systems that can't record.
pub(crate) fn unsupported() -> io::Error {
    let message = "recording the files of a folder needs 64-bit Linux with glibc";
    io::Error::new(io::ErrorKind::Unsupported, message)
}

/// Removes the folders of processes that were killed, once in this process. Otherwise they would
/// fill the memory.
fn remove_abandoned_folders(place: &Path) {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        for entry in std::fs::read_dir(place).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with(PREFIX)
                && is_old(&entry)
                && File::open(entry.path()).is_ok_and(|directory| kernel::try_lock(&directory))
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

impl RecordedFolder {
    /// Creates an empty folder, and checks that the calls of this process are recorded.
    pub fn create() -> io::Result<RecordedFolder> {
        if !cfg!(recording) {
            return Err(unsupported());
        }
        let memory = Path::new("/dev/shm");
        let place = if memory.is_dir() { memory.to_owned() } else { std::env::temp_dir() };
        let place = place.canonicalize()?;
        remove_abandoned_folders(&place);
        let directory = tempfile::Builder::new().prefix(PREFIX).tempdir_in(place)?;
        let lock = File::open(directory.path())?;
        kernel::try_lock(&lock);
        let folder = Folder::register(directory.path(), None)?;
        let folder = RecordedFolder { folder, directory, _lock: lock };
        std::fs::write(folder.path().join("probe"), "x")?;
        let seen = folder.take_operations();
        if !matches!(seen[..], [Operation::Create { .. }, Operation::Write { .. }]) {
            return Err(io::Error::other(
                "the functions of libc are not replaced in this program, so that nothing can be \
                 recorded: is it linked statically?",
            ));
        }
        folder.restore(&Disk::default().after_crash())?;
        Ok(folder)
    }

    /// The absolute path of the folder.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// The operations since the last call, in the order in which they took effect, of all threads.
    pub fn take_operations(&self) -> Vec<Operation> {
        self.folder.lock().take_operations()
    }

    /// Replaces the faults that programs meet from now on.
    pub fn set_faults(&self, faults: Faults) {
        self.folder.set_faults(faults);
    }

    /// The faults that programs will still meet. A failed write or sync removes its fault.
    pub fn faults(&self) -> Faults {
        self.folder.lock().faults.clone()
    }

    /// Replaces the content of the folder, without recording it. Operations that were not taken are
    /// dropped, and files that are still open don't belong to the folder any more.
    pub fn restore(&self, image: &Image) -> io::Result<()> {
        let mut created = Vec::new();
        unrecorded(|| {
            image.write_with(self.path(), &mut |inode, number| created.push((inode, number)))
        })?;
        self.folder.replace_files(&created, image.next_number());
        Ok(())
    }

    /// Checks that the folder contains exactly what was recorded. `disk` must have applied all
    /// operations.
    ///
    /// An error names a file that something changed unseen. Then the record is incomplete, and says
    /// nothing about the program. A missed sync changes no file. So where system calls without libc
    /// are not reported, this fails until the first sync was seen.
    pub fn verify(&self, disk: &Disk) -> io::Result<()> {
        if !watch_thread() && !self.folder.lock().has_seen_sync() {
            return Err(io::Error::other(
                "no sync was seen so far: either the program makes none, or it bypasses libc. Programs \
                 that use `rustix` need its feature `use-libc` on this system",
            ));
        }
        unrecorded(|| disk.after_crash().verify(self.path()))
    }
}

impl Drop for RecordedFolder {
    fn drop(&mut self) {
        self.folder.unregister();
    }
}
