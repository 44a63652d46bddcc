//! Gives a node that continues from a snapshot its own copy of its files, with the same numbers.

use super::Files;
use super::open::real_link;
use super::paths::as_path;
use rustix::fs::{CWD, FileType, MemfdFlags, Mode, OFlags};
use schism_linux_trap::{Checkpoint, copy_content};
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The device and the inode of a real file.
type Inode = (u64, u64);

fn inode(file: &Metadata) -> Inode {
    (file.dev(), file.ino())
}

/// Removes a folder, even if a program has protected parts of it. Errors are ignored: it may not exist.
pub(crate) fn remove_folder(folder: &Path) {
    fn allow_all(folder: &Path) {
        let _ = fs::set_permissions(folder, Permissions::from_mode(0o700));
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                allow_all(&entry.path());
            }
        }
    }
    if fs::remove_dir_all(folder).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
        allow_all(folder);
        let _ = fs::remove_dir_all(folder);
    }
}

struct NewFile {
    path: PathBuf,
    inode: Inode,
    /// Keeps a file alive that has no name. Its path is then a link in `/proc`.
    nameless: Option<File>,
}

#[derive(Default)]
struct Copies {
    by_original: BTreeMap<Inode, NewFile>,
    /// The copies that still have more permissions than their originals, parents first.
    modes: Vec<(PathBuf, Permissions)>,
}

impl Copies {
    fn add(&mut self, old: &Metadata, path: PathBuf, nameless: Option<File>) -> io::Result<()> {
        let new = nameless.as_ref().map_or_else(|| fs::symlink_metadata(&path), File::metadata)?;
        if new.mode() != old.mode() {
            self.modes.push((path.clone(), old.permissions()));
        }
        self.by_original.insert(inode(old), NewFile { path, inode: inode(&new), nameless });
        Ok(())
    }

    fn copy_tree(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let old = fs::symlink_metadata(from)?;
        if let Some(first) = self.by_original.get(&inode(&old)) {
            return fs::hard_link(&first.path, to);
        }
        let mode = Mode::from_bits_retain(old.mode() & 0o777) | Mode::RUSR | Mode::WUSR;
        match FileType::from_raw_mode(old.mode()) {
            FileType::Directory => rustix::fs::mkdir(to, mode | Mode::XUSR)?,
            FileType::Symlink => rustix::fs::symlink(fs::read_link(from)?, to)?,
            FileType::RegularFile => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
                let new = rustix::fs::open(to, flags, mode)?.into();
                copy_content(&File::open(from)?, &new)?;
            }
            kind => rustix::fs::mknodat(CWD, to, kind, mode, 0)?,
        }
        self.add(&old, to.to_owned(), None)?;
        for entry in old.is_dir().then(|| fs::read_dir(from)).transpose()?.into_iter().flatten() {
            let name = entry?.file_name();
            self.copy_tree(&from.join(&name), &to.join(&name))?;
        }
        Ok(())
    }

    /// Copies shared memory or a file that was removed. The copy is in `disk` if the original was.
    fn copy_nameless(&mut self, file: &File, old: &Metadata, disk: &Path) -> io::Result<()> {
        let new: File = if fs::metadata(disk)?.dev() == old.dev() {
            // open(2): without this flag, the file can get a name.
            let is_linkable = rustix::fs::fcntl_getfl(file)?.contains(OFlags::TMPFILE);
            let flags = if is_linkable { OFlags::empty() } else { OFlags::EXCL };
            rustix::fs::open(disk, flags | OFlags::TMPFILE | OFlags::RDWR, Mode::RWXU)?.into()
        } else {
            rustix::fs::memfd_create("schism", MemfdFlags::empty())?.into()
        };
        copy_content(&File::open(as_path(&real_link(file)))?, &new)?;
        self.add(old, as_path(&real_link(&new)).to_owned(), Some(new))
    }

    /// Opens the copy of a file in the same way. Files of the real machine have none.
    fn reopen(&mut self, file: &File, disk: &Path) -> io::Result<Option<File>> {
        let old = file.metadata()?;
        if old.is_file() && old.nlink() == 0 && !self.by_original.contains_key(&inode(&old)) {
            self.copy_nameless(file, &old, disk)?;
        }
        let Some(new) = self.by_original.get(&inode(&old)) else { return Ok(None) };
        let mut flags = rustix::fs::fcntl_getfl(file)? - OFlags::TMPFILE;
        flags.set(OFlags::NOFOLLOW, new.nameless.is_none());
        Ok(Some(rustix::fs::open(&new.path, flags, Mode::empty())?.into()))
    }
}

impl Files {
    /// Creates `folder` as a copy of `saved`, and lets the descriptors of the checkpoint lead to the copies.
    pub(crate) fn continue_in_copy(
        &mut self,
        saved: &Path,
        folder: &Path,
        checkpoint: &Checkpoint,
    ) -> io::Result<()> {
        let mut copies = Copies::default();
        copies.copy_tree(saved, folder)?;
        let disk = folder.join("data");
        checkpoint.replace_files(&mut |file| copies.reopen(file, &disk))?;
        for (path, mode) in copies.modes.into_iter().rev() {
            fs::set_permissions(path, mode)?;
        }
        let device = fs::metadata(folder)?.dev();
        for (old, NewFile { inode: new, .. }) in copies.by_original {
            // A new inode may be that of a file which was removed long ago.
            self.attributes.foreign.remove(&new);
            if new.0 == device {
                self.folder.numbers().by_inode.remove(&new.1);
            }
            if let Some(number) = self.folder.number(old.0, old.1) {
                self.folder.numbers().by_inode.insert(new.1, number);
            } else if let Some(&number) = self.attributes.foreign.get(&old) {
                self.attributes.foreign.insert(new, number);
            }
        }
        Ok(())
    }
}
