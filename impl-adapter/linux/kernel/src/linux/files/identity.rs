//! Lets a copy take the place of a file that may not change, so that programs cannot tell the two apart. Both the overlay
//! and containers make such a copy before the first change of a file.

use super::attributes::Status;
use super::containers::BaseFile;
use super::paths::as_path;
use crate::linux::calls::address_space::{Region, Source};
use crate::linux::calls::descriptors::OpenFlags;
use crate::linux::{CallResult, Kernel, unsupported};
use rustix::fs::{CWD, FileType, Mode, OFlags, SeekFrom};
use schism_linux_trap::Backing;
use schism_linux_types::ImageFile;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::fd::AsFd;
use std::rc::Rc;

/// Creates a real copy that the real user can always read and change. That of a directory is empty.
pub(super) fn copy(file: &BaseFile, real: &[u8]) -> CallResult {
    let mode = Mode::from_bits_retain(file.attributes.mode & 0o777) | Mode::RUSR | Mode::WUSR;
    match file.attributes.kind() {
        ImageFile::DIRECTORY => rustix::fs::mkdir(real, mode | Mode::XUSR)?,
        ImageFile::LINK => rustix::fs::symlink(&file.attributes.target[..], real)?,
        ImageFile::FIFO => rustix::fs::mknodat(CWD, real, FileType::Fifo, mode, 0)?,
        ImageFile::REGULAR => {
            fs::copy(as_path(&file.real), as_path(real))?;
            rustix::fs::chmod(real, mode)?;
        }
        _ => return unsupported("for a device or a socket of the real machine"),
    }
    Ok(())
}

/// A file that has just been copied.
#[derive(Clone, Copy)]
pub(super) struct Original<'a> {
    /// As programs have seen it.
    pub status: &'a Status,
    pub path: &'a [u8],
    /// The container that has made the copy; `None` for the overlay.
    pub container: Option<usize>,
}

impl Original<'_> {
    const fn number(self) -> u64 {
        self.status.inode - 2
    }
}

impl Kernel {
    /// Gives the copy at a real path the inode number, the times, the locks, the descriptors and the shared mappings of
    /// its original. Watches follow the inode number.
    pub(super) fn replace_original(&mut self, original: Original<'_>, real: &[u8]) -> CallResult {
        let status = rustix::fs::lstat(real)?;
        let number = self.files.number(&status);
        let attributes = &mut self.files.attributes;
        attributes.first_numbers.insert(number, original.number());
        attributes.inherit_times(number, original.status);
        let kind = FileType::from_raw_mode(status.st_mode);
        attributes.has_fifos |= kind == FileType::Fifo;
        self.files.paths.needs_lookups |= kind == FileType::Symlink;
        self.move_locks(original.container, [original.number(), number]);
        self.reopen_in_copy(original, real)?;
        self.remap_to_copy(original, real, number)
    }

    fn reopen_in_copy(&mut self, original: Original<'_>, real: &[u8]) -> CallResult {
        let has_content =
            matches!(original.status.mode & libc::S_IFMT, libc::S_IFREG | libc::S_IFDIR);
        for id in self.descriptors.open_objects() {
            let is_path_only = self.descriptors[id].flags.has(OpenFlags::PATH_ONLY);
            let Ok(old) = self.file(id) else { continue };
            // In a container, the copy has only one of the names of its original, as on overlayfs.
            let is_original = old.number == original.number()
                && old.container == original.container
                && (old.container.is_none() || old.path == original.path);
            if !is_original {
                continue;
            }
            let access = if has_content { OFlags::RDONLY } else { OFlags::PATH };
            let file =
                File::from(rustix::fs::open(real, access | OFlags::NOFOLLOW, Mode::empty())?);
            if !old.is_directory && !is_path_only {
                rustix::fs::seek(&file, SeekFrom::Start(old.position()? as u64))?;
            }
            let (path, listing) = (old.path.clone(), old.listing.take());
            let mut new = self.describe_file(file, &path, true)?;
            (new.container, new.listing) = (original.container, listing);
            *self.file(id)? = new;
        }
        Ok(())
    }

    /// Private mappings stay, since mmap(2) leaves it open whether they show later writes.
    fn remap_to_copy(&mut self, original: Original<'_>, real: &[u8], number: u64) -> CallResult {
        let shows_original = |region: &&Region| {
            let is_it = |source: &Rc<Source>| {
                source.number == original.number()
                    && (original.container.is_none() || source.path == as_path(original.path))
            };
            region.is_shared && region.source.as_ref().is_some_and(is_it)
        };
        let processes = self.processes.all.values().filter(|it| it.container == original.container);
        let hosts: BTreeSet<_> = processes.map(|process| process.host).collect();
        let running = self.runner.host();
        for host in hosts {
            let space = match self.processes.spaces.get_mut(&host) {
                Some(space) => space,
                None if host == running => &mut self.space,
                None => continue,
            };
            for region in Vec::from_iter(space.regions().filter(shows_original).cloned()) {
                // No original was open for writing, so mprotect(2) must go on refusing that.
                let file = File::open(as_path(real))?;
                let backing =
                    Backing { file: Some((file.as_fd(), region.offset)), is_shared: true };
                self.runner.enter(host);
                let result = self.memory.map(region.pages, region.protection, backing);
                self.runner.enter(running);
                result?;
                let source =
                    Source { path: as_path(original.path).into(), number, is_recorded: false };
                let (source, own_file) = (Some(Rc::new(source)), Some(Rc::new(file)));
                space.insert(Region { source, own_file, ..region });
            }
        }
        Ok(())
    }
}
