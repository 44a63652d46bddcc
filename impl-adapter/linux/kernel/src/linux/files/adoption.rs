//! Prepares the changes of a container's files. A file of a base is *adopted* first: the container gets a copy, which is
//! durable at once, so that no power loss can take a file of the image. All later calls are ordinary ones.

use super::containers::OWN_CONTAINER;
use super::identity::{Original, copy};
use super::paths::{Follow, Location, Place, as_path, parent};
use super::{FIRST, Recorded};
use crate::linux::calls::clock::Clock;
use crate::linux::calls::descriptors::ObjectId;
use crate::linux::{CallResult, Kernel, emit, fail};
use crate::{FileEffect, Output};
use rustix::fs::{AtFlags, CWD};
use schism_files_core::{ContainerMark, Operation, Ownership, ROOT};
use schism_linux_types::{ImageFile, JobRoot, SharedUseKind};
use std::fs;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

/// The number of the version while the files of the last one are removed.
const BETWEEN_VERSIONS: u8 = 2;

/// The names in a real folder, sorted.
fn own_names(real: &[u8]) -> Vec<Vec<u8>> {
    let entries = fs::read_dir(as_path(real)).into_iter().flatten().flatten();
    let mut names: Vec<Vec<u8>> = entries.map(|entry| entry.file_name().into_vec()).collect();
    names.sort();
    names
}

impl Kernel {
    /// Makes the container of a new job the current one, and returns its index.
    pub(crate) fn open_container(&mut self, root: &JobRoot) -> CallResult<Option<usize>> {
        if let Some(own) = &self.boot.container {
            let version = own.is_upgraded.into();
            self.files.containers.current = Some(OWN_CONTAINER);
            self.replace_version(version)?;
            if matches!(root, JobRoot::Machine) {
                // The job starts there.
                self.adopt_path(schism_linux_types::FOLDER.as_bytes())?;
            }
        }
        let folder = self.boot.folder.as_os_str().as_bytes();
        let count = self.files.containers.views.len();
        self.files.containers.current = match root {
            JobRoot::Machine => None,
            JobRoot::Node => self.boot.container.as_ref().map(|_| OWN_CONTAINER),
            JobRoot::Other(container) => Some(self.files.containers.add(container, None, folder)?),
        };
        if self.files.containers.views.len() > count {
            self.replay_journal(count);
        }
        if let Some(view) = self.files.containers.view_for(b"/") {
            let number = self.files.number(&rustix::fs::lstat(view.own_path(b"/"))?);
            let of_root = Ownership { user: 0, group: 0, permissions: 0o755 };
            self.files.attributes.owners.entry(number).or_insert(of_root);
        }
        Ok(self.files.containers.current)
    }

    /// Removes the files outside of volumes if they are those of another version, as an engine does when it creates the
    /// container anew. That also syncs the disk.
    fn replace_version(&mut self, version: u8) -> CallResult {
        if std::mem::replace(&mut self.files.containers.version, version) != version {
            self.mark_file(ROOT, &ContainerMark::Version(BETWEEN_VERSIONS));
            self.remove_outside_of_volumes(b"")?;
            self.files.containers.views[OWN_CONTAINER].show_root_again();
            self.mark_file(ROOT, &ContainerMark::Version(version));
            self.files.folder.apply(Operation::SyncAll);
            self.files.emit_operations(0, emit);
        }
        Ok(())
    }

    fn remove_outside_of_volumes(&mut self, folder: &[u8]) -> CallResult {
        let disk = self.files.containers.views[OWN_CONTAINER].own_folder(true).to_vec();
        for name in own_names(&[&disk, folder].concat()) {
            let path = [folder, b"/", &name].concat();
            let view = &self.files.containers.views[OWN_CONTAINER];
            if view.mount_index(&path) != 0 {
                continue;
            }
            let (real, stays) = ([&disk[..], &path].concat(), view.holds_mount(&path));
            let is_directory = fs::symlink_metadata(as_path(&real))?.is_dir();
            if is_directory {
                self.remove_outside_of_volumes(&path)?;
            }
            if !stays {
                let flags = if is_directory { AtFlags::REMOVEDIR } else { AtFlags::empty() };
                let arguments = [libc::AT_FDCWD as u64, FIRST];
                let call =
                    Recorded { number: libc::SYS_unlinkat, arguments: &arguments, texts: &[&real] };
                self.record(&call, &mut |_| {
                    rustix::fs::unlinkat(CWD, &real[..], flags).and(Ok(0))
                })?;
            }
        }
        Ok(())
    }

    /// Records a mark for a file of the disk.
    pub(super) fn mark_file(&mut self, file: u64, mark: &ContainerMark) {
        self.record_mapped_writes();
        self.files.folder.apply(mark.to_operation(file));
        self.files.emit_operations(self.read_clock(Clock::Wall), emit);
    }

    /// Gives the container its own copy of a file that a call is about to change.
    pub(super) fn adopt(&mut self, place: &mut Place) -> CallResult {
        if matches!(place.location, Location::Base(_) | Location::Own(_)) {
            self.check_writable(&place.path)?;
        }
        if matches!(place.location, Location::Base(_)) {
            self.adopt_path(&place.path)?;
            place.location = self.locate(&place.path);
        }
        Ok(())
    }

    /// The same for an open file.
    pub(super) fn adopt_open_file(&mut self, id: ObjectId) -> CallResult {
        let Some(file) = self.file(id).ok().filter(|file| file.base.is_some()) else {
            return Ok(());
        };
        let path = file.path.clone();
        self.check_writable(&path)?;
        self.adopt_path(&path)
    }

    /// Prepares the directory in which a call creates, removes or renames the name at a path.
    pub(super) fn adopt_parent(&mut self, path: &[u8], kind: SharedUseKind) -> CallResult {
        self.check_writable(path)?;
        self.report_shared_use(path, kind);
        self.adopt_path(parent(path))
    }

    pub(super) fn adopt_path(&mut self, path: &[u8]) -> CallResult {
        let Some(index) = self.files.containers.index_for(path) else { return Ok(()) };
        self.adopt_into(index, self.files.containers.views[index].is_on_disk(path), path)
    }

    /// Copies a file and its parents to the disk, or to the temporary folder. A parent in a mount of the other kind
    /// only holds its place there.
    fn adopt_into(&mut self, index: usize, is_on_disk: bool, path: &[u8]) -> CallResult {
        let real = [self.files.containers.views[index].own_folder(is_on_disk), path].concat();
        if rustix::fs::lstat(&real[..]).is_ok() {
            return Ok(());
        }
        let Some(file) = self.base_file(index, path) else { return Ok(()) };
        self.adopt_into(index, is_on_disk, parent(path))?;
        self.record_mapped_writes();
        copy(&file, &real)?;
        let ImageFile { user, group, mode, .. } = file.attributes;
        let ownership = Ownership { user, group, permissions: mode & 0o7777 };
        let modified = file.modified.to_nanoseconds().unwrap_or(0);
        let status = rustix::fs::lstat(&real[..])?;
        if is_on_disk {
            if file.attributes.kind() == ImageFile::FIFO {
                self.files.folder.add_created(as_path(&real), "mknod");
                self.files.add_special(&real, &status)?;
            } else {
                self.files.folder.add_copy(as_path(&real))?;
            }
            let operations = self.files.folder.take_operations();
            let operations =
                std::iter::once(ownership.to_time_mark(modified, true)).chain(operations);
            emit(Output::File(FileEffect::Adoption(
                operations.flat_map(|it| it.encode()).collect(),
            )));
        } else {
            self.files.forget_inode(&status);
        }
        let number = self.files.number(&status);
        self.files.attributes.owners.insert(number, ownership);
        let view = &mut self.files.containers.views[index];
        if view.is_on_disk(path) != is_on_disk {
            self.files.attributes.touch(number, modified);
            return Ok(());
        }
        view.unchanged.remove(path);
        let status = &Kernel::base_status(&file);
        self.replace_original(Original { status, path, container: Some(index) }, &real)
    }

    fn adopt_tree(&mut self, index: usize, path: &[u8]) -> CallResult {
        self.adopt_path(path)?;
        let real = self.files.containers.views[index].own_path(path);
        if fs::symlink_metadata(as_path(&real))?.is_dir() {
            for name in self.base_names(path).into_keys() {
                self.adopt_tree(index, &[path, b"/", &name].concat())?;
            }
        }
        Ok(())
    }

    /// Hides the name of the base at a path, if there is one. The mark belongs to the container's own file there, or else
    /// to its directory, so that a power loss keeps it if it keeps a later change of that file.
    fn hide_in_base(&mut self, path: &[u8]) -> CallResult {
        let Some(index) = self.files.containers.index_for(path) else { return Ok(()) };
        if self.base_file(index, path).is_none() {
            return Ok(());
        }
        let view = &mut self.files.containers.views[index];
        view.unchanged.remove(path);
        view.hidden.insert(path.to_vec());
        if view.is_on_disk(path) {
            let real = view.own_path(path);
            let marked =
                rustix::fs::lstat(&real[..]).or_else(|_| rustix::fs::lstat(parent(&real)))?;
            let number = self.files.number(&marked);
            self.mark_file(number, &ContainerMark::Hides(path.to_vec()));
        }
        Ok(())
    }

    /// `None` if there is no file at a place.
    fn is_directory(&mut self, place: &Place) -> Option<bool> {
        self.status_of(place).ok().map(|status| status.mode & libc::S_IFMT == libc::S_IFDIR)
    }

    fn check_empty(&mut self, index: usize, path: &[u8]) -> CallResult {
        let real = self.files.containers.views[index].own_path(path);
        let is_empty = own_names(&real).is_empty() && self.base_names(path).is_empty();
        if is_empty { Ok(()) } else { fail(libc::ENOTEMPTY) }
    }

    /// Fails if a name in a container cannot be removed, and else hides it in the base. Returns whether that was all.
    pub(super) fn prepare_removal(
        &mut self,
        place: &Place,
        wants_directory: bool,
    ) -> CallResult<bool> {
        let index = self.files.containers.index_for(&place.path);
        let Some(index) = index.filter(|_| !matches!(place.location, Location::Special(_))) else {
            return Ok(false);
        };
        self.check_writable(&place.path)?;
        match self.is_directory(place) {
            None => return Ok(false),
            Some(true) if !wants_directory => return fail(libc::EISDIR),
            Some(false) if wants_directory => return fail(libc::ENOTDIR),
            _ if self.files.containers.views[index].mount(&place.path).path.as_bytes()
                == place.path =>
            {
                return fail(libc::EBUSY);
            }
            Some(true) => self.check_empty(index, &place.path)?,
            Some(false) => {}
        }
        self.check_removal(&place.path)?;
        self.adopt_parent(&place.path, SharedUseKind::Change)?;
        self.hide_in_base(&place.path)?;
        Ok(matches!(place.location, Location::Base(_)))
    }

    /// Fails as rename(2) does for the kinds and the paths of two files, so that nothing is copied in vain. Returns whether
    /// the old one is a directory, and whether the new one is, if it exists.
    pub(super) fn check_rename(
        &mut self,
        old: &Place,
        new: &Place,
        flags: u32,
    ) -> CallResult<(bool, Option<bool>)> {
        let exchanges = flags & libc::RENAME_EXCHANGE != 0;
        let [is_directory, replaced] = [old, new].map(|place| match place.has_slash {
            true => self
                .resolve_for_kernel(&place.path, Follow::Never)
                .ok()
                .and_then(|it| self.is_directory(&it)),
            false => self.is_directory(place),
        });
        let is_directory = is_directory.ok_or(libc::ENOENT)?;
        let is_new_directory = if exchanges { replaced == Some(true) } else { is_directory };
        match replaced {
            None if exchanges => fail(libc::ENOENT),
            Some(_) if flags & libc::RENAME_NOREPLACE != 0 => fail(libc::EEXIST),
            _ if (old.has_slash && !is_directory) || (new.has_slash && !is_new_directory) => {
                fail(libc::ENOTDIR)
            }
            _ if old.path == new.path => Ok((is_directory, replaced)),
            _ if as_path(&new.path).starts_with(as_path(&old.path)) => fail(libc::EINVAL),
            _ if as_path(&old.path).starts_with(as_path(&new.path)) => {
                fail(if exchanges { libc::EINVAL } else { libc::ENOTEMPTY })
            }
            Some(true) if !is_directory && !exchanges => fail(libc::EISDIR),
            Some(false) if is_directory && !exchanges => fail(libc::ENOTDIR),
            _ => Ok((is_directory, replaced)),
        }
    }

    /// Fails if a rename in a container is impossible, and else makes it one of the container's own files.
    pub(super) fn prepare_rename(
        &mut self,
        old: &mut Place,
        new: &mut Place,
        flags: u32,
    ) -> CallResult {
        self.check_same_mount([parent(&old.path), parent(&new.path)])?;
        let Some(index) = self.files.containers.index_for(&old.path) else { return Ok(()) };
        let is_special = |place: &Place| matches!(place.location, Location::Special(_));
        if is_special(old) || is_special(new) {
            return fail(libc::EBUSY);
        }
        self.check_writable(parent(&old.path))?;
        let exchanges = flags & libc::RENAME_EXCHANGE != 0;
        let (is_directory, replaced) = self.check_rename(old, new, flags)?;
        let view = &self.files.containers.views[index];
        let is_in_root = view.mount_index(&old.path) == 0;
        if old.path == new.path {
            return self.adopt(old).and_then(|()| self.adopt(new));
        } else if view.holds_mount(&old.path) || view.holds_mount(&new.path) {
            return fail(libc::EBUSY);
        }
        let moved = [Some(&old.path), exchanges.then_some(&new.path)];
        for path in moved.into_iter().flatten() {
            let is_of_base = self
                .base_file(index, path)
                .is_some_and(|it| it.attributes.kind() == ImageFile::DIRECTORY);
            // Docker's overlayfs moves no directory of an image. `mv` then copies it.
            if is_of_base && is_in_root {
                return fail(libc::EXDEV);
            }
        }
        if replaced == Some(true) && !exchanges {
            self.check_empty(index, &new.path)?;
        }
        self.check_removal(&old.path)?;
        self.check_removal(&new.path)?;
        // A directory that gets another parent has its entry `..` rewritten.
        for (path, moves) in
            [(&old.path, is_directory), (&new.path, exchanges && replaced == Some(true))]
        {
            if moves && parent(&old.path) != parent(&new.path) {
                self.check_volume_access(path, libc::W_OK)?;
            }
        }
        self.adopt_parent(&new.path, SharedUseKind::Change)?;
        self.report_shared_use(&old.path, SharedUseKind::Change);
        for place in [&mut *old, &mut *new].into_iter().take(1 + usize::from(replaced.is_some())) {
            self.adopt_tree(index, &place.path)?;
            self.hide_in_base(&place.path)?;
            place.location = self.locate(&place.path);
        }
        Ok(())
    }
}
