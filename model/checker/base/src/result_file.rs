//! Replaces a file that users keep only by a complete one, also if the disk is full or the process is killed.
//!
//! The new content goes to a draft beside the file, and the draft is then renamed. Symbolic links are followed, and the
//! file keeps its permissions.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

const DRAFT_EXTENSION: &str = "part";

/// Replaces or creates a file.
///
/// # Errors
/// The file cannot be written. It then has its old content.
pub fn write(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    write_with(path, |mut file| file.write_all(content.as_ref()))
}

/// Like [`write()`], with a function that fills an empty file.
///
/// # Errors
/// Those of [`write()`] and of the function.
pub fn write_with<T>(path: &Path, fill: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
    if is_stream(path) {
        return fill(&File::create(path)?);
    }
    let draft = Draft::create(path)?;
    let result = fill(&draft.file)?;
    // Some file systems report a full disk only now.
    draft.file.sync_data()?;
    draft.publish().and(Ok(result))
}

/// Writes several files, and replaces none of them until all are complete. It does not wait for the disk to store a
/// file that replaces none.
///
/// # Errors
/// A file cannot be written.
pub fn write_together<'a>(files: impl Iterator<Item = (PathBuf, &'a str)>) -> io::Result<()> {
    let mut drafts = Vec::new();
    for (path, text) in files {
        let mut draft = Draft::create(&path)?;
        draft.file.write_all(text.as_bytes())?;
        if path.exists() {
            draft.file.sync_data()?;
        }
        drafts.push(draft);
    }
    drafts.into_iter().try_for_each(Draft::publish)
}

/// Replaces a directory that holds only results by one that a function fills.
///
/// # Errors
/// Those of the function, or the directory cannot be replaced.
pub fn write_directory(path: &Path, fill: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    let parent = path.parent().unwrap_or(Path::new(""));
    fs::create_dir_all(parent)?;
    let (draft, ()) = create_unique(parent, |path| fs::create_dir(path))?;
    let written = fill(&draft)
        .and_then(|()| if path.exists() { fs::remove_dir_all(path) } else { Ok(()) })
        .and_then(|()| fs::rename(&draft, path));
    // Ignore the second error: the first one is reported.
    written.inspect_err(|_| _ = fs::remove_dir_all(&draft))
}

/// Checks that a file can be written later, and changes nothing.
///
/// # Errors
/// The file or its directory cannot be written.
pub fn check_writable(path: &Path) -> io::Result<()> {
    Draft::create(path).map(drop)
}

/// Whether a path leads to a pipe, a device or an open descriptor, which are written and not replaced.
#[must_use]
pub fn is_stream(path: &Path) -> bool {
    // `/dev/stdout` can lead to a file that the shell holds open.
    ["/dev/fd", "/dev/stdout", "/dev/stderr", "/proc"].iter().any(|it| path.starts_with(it))
        || path.metadata().is_ok_and(|metadata| !metadata.is_file())
}

/// Whether a file is a draft, which another process is writing or a killed one has left.
#[must_use]
pub fn is_draft(path: &Path) -> bool {
    path.extension() == Some(OsStr::new(DRAFT_EXTENSION))
}

/// The new content of a file. It is deleted unless it is published.
struct Draft {
    file: File,
    /// `None` once it is renamed.
    path: Option<PathBuf>,
    target: PathBuf,
}

impl Draft {
    fn create(path: &Path) -> io::Result<Draft> {
        let target = follow_links(path)?;
        // A rename would also replace a file that is read-only.
        let old = match File::options().write(true).open(&target) {
            Err(error) if error.kind() == ErrorKind::NotFound && is_file_name(&target) => None,
            file => Some(file?.metadata()?),
        };
        let create =
            |path: &Path| File::options().read(true).write(true).create_new(true).open(path);
        let (path, file) = match create_unique(target.parent().unwrap_or(Path::new("")), create) {
            Err(error) if old.is_some() && forbids_rename(&error) => {
                create_unique(&std::env::temp_dir(), create)?
            }
            created => created?,
        };
        if let Some(old) = old {
            // Ignore errors: some file systems have no permissions.
            let _ = file.set_permissions(old.permissions());
        }
        Ok(Draft { file, path: Some(path), target })
    }

    fn publish(mut self) -> io::Result<()> {
        match self.path.as_ref().map_or(Ok(()), |path| fs::rename(path, &self.target)) {
            Err(error) if forbids_rename(&error) => self.copy_to_target(),
            renamed => renamed.map(|()| self.path = None),
        }
    }

    /// Overwrites a file that cannot be replaced. The file grows first, because only that needs space.
    fn copy_to_target(&mut self) -> io::Result<()> {
        let mut target = File::options().write(true).open(&self.target)?;
        let (old_length, length) = (target.seek(SeekFrom::End(0))?, self.file.metadata()?.len());
        self.file.seek(SeekFrom::Start(old_length))?;
        if let Err(error) = io::copy(&mut self.file, &mut target).and_then(|_| target.sync_data()) {
            return target.set_len(old_length).and(Err(error));
        }
        self.file.rewind()?;
        target.rewind()?;
        io::copy(&mut (&self.file).take(old_length), &mut target)?;
        target.set_len(length)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // Ignore errors: readers skip a draft that stays.
        let _ = self.path.as_ref().map(fs::remove_file);
    }
}

/// Whether an error means that the file is a mount point, or that its directory is not ours to change.
fn forbids_rename(error: &io::Error) -> bool {
    use ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(error.kind(), CrossesDevices | PermissionDenied | ReadOnlyFilesystem | ResourceBusy)
}

/// Whether a path can name a new file, unlike an empty one or one that ends with a slash.
fn is_file_name(path: &Path) -> bool {
    let text = path.as_os_str().as_encoded_bytes();
    path.file_name().is_some_and(|name| text.ends_with(name.as_encoded_bytes()))
}

/// The file to which a path leads. It need not exist.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    /// Linux follows as many.
    const LINKS_MAX: usize = 40;
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Ok(target) = path.read_link() else { return Ok(path) };
        path.set_file_name(target);
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

/// Creates a draft with a name that no other thread or process has, even one in another container.
fn create_unique<T>(
    directory: &Path,
    create: impl Fn(&Path) -> io::Result<T>,
) -> io::Result<(PathBuf, T)> {
    let mut number = 0_u64;
    loop {
        let name = format!(".schism-{}-{number}.{DRAFT_EXTENSION}", std::process::id());
        let path = directory.join(name);
        match create(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            created => return created.map(|created| (path, created)),
        }
    }
}
