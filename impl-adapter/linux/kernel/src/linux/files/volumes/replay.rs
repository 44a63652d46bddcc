//! Repeats the changes of other containers in this machine's copies of shared volumes.

use crate::VolumeChange;
use crate::linux::files::containers::OWN_CONTAINER;
use crate::linux::files::paths::{
    DELETED, Follow, Place, WORKING_DIRECTORY, as_path, below, parent,
};
use crate::linux::{CallResult, Kernel, fail};
use crate::volume::Edit;
use rustix::fs::{CWD, FileType, Mode};
use schism_files_core::Ownership;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, OpenOptionsExt};

/// The indices of a container and of one of its mounts.
type MountIndex = (usize, usize);

impl Kernel {
    /// Handles [`Input::Volume`](crate::Input::Volume).
    pub(crate) fn receive_changes(&mut self, changes: Vec<VolumeChange>) {
        for change in changes {
            self.replay_change(&change, &|_| true);
            self.files.volumes.journal.push(change);
        }
    }

    /// Gives a new container all changes so far.
    pub(in crate::linux::files) fn replay_journal(&mut self, container: usize) {
        let journal = std::mem::take(&mut self.files.volumes.journal);
        journal.iter().for_each(|change| self.replay_change(change, &|mount| mount.0 == container));
        self.files.volumes.journal = journal;
    }

    pub(super) fn replay_change(
        &mut self,
        change: &VolumeChange,
        is_wanted: &dyn Fn(MountIndex) -> bool,
    ) {
        let shared = &self.files.containers.shared_sources;
        let views = self.files.containers.views.iter().enumerate();
        let mounts = views.flat_map(|(container, view)| {
            let affected = view.container.mounts.iter().enumerate();
            let affected = affected.filter(|(_, it)| {
                it.shared_as.as_ref().is_some_and(|it| shared.contains(it) && change.affects(it))
            });
            affected.map(move |(mount, _)| (container, mount))
        });
        let current = self.files.containers.current;
        self.files.volumes.is_replaying = true;
        for mount in mounts.filter(|mount| is_wanted(*mount)).collect::<Vec<MountIndex>>() {
            self.files.containers.current = Some(mount.0);
            if self.replay_in_mount(change, mount).is_err() {
                let path = as_path(&change.path).display();
                self.report_unsupported(format!(
                    "cannot follow another container's change to `{path}` in a shared volume"
                ));
            }
        }
        self.files.volumes.is_replaying = false;
        self.files.containers.current = current;
    }

    /// The place at which a mount shows a path of a volume; `None` if it is outside, or another mount covers it.
    fn find_in_mount(
        &mut self,
        path: &[u8],
        (container, index): MountIndex,
    ) -> CallResult<Option<Place>> {
        let view = &self.files.containers.views[container];
        let mount = &view.container.mounts[index];
        let rest = mount.shared_as.as_ref().and_then(|source| below(path, source.as_bytes()));
        let own = rest.map(|rest| [mount.path.as_bytes(), rest].concat());
        let Some(own) = own.filter(|own| view.mount_index(own) == index && !own.ends_with(DELETED))
        else {
            return Ok(None);
        };
        self.provide_directory(container, parent(&own))?;
        self.resolve_path(WORKING_DIRECTORY, &own, Follow::Never).map(Some)
    }

    /// Gives the container its own copy of a directory. That may be the missing source of another container's bind
    /// mount, which an engine would have created.
    fn provide_directory(&mut self, container: usize, path: &[u8]) -> CallResult {
        let view = &self.files.containers.views[container];
        let real = view.own_path(path);
        if view.is_shared(path) && !as_path(&real).exists() {
            self.provide_directory(container, parent(path))?;
            self.adopt_path(path)?;
            fs::create_dir_all(as_path(&real))?;
        }
        Ok(())
    }

    fn replay_in_mount(&mut self, change: &VolumeChange, mount: MountIndex) -> CallResult {
        let place = self.find_in_mount(&change.path, mount)?;
        match (&change.edit, place) {
            (Edit::EndLife, _) => self.release_foreign_locks(mount, change.node),
            (Edit::SetLocks { file, locks }, place) => {
                let number = place.map(|mut place| self.number_of_copy(&mut place)).transpose()?;
                self.set_foreign_locks((mount, change.node, *file), number, locks);
            }
            (Edit::Rename { from, flags }, new) => match (self.find_in_mount(from, mount)?, new) {
                (Some(old), Some(new)) => self.rename(old, new, *flags)?,
                (Some(old), None) if flags & libc::RENAME_EXCHANGE == 0 => {
                    self.remove_name(&old, false)?;
                }
                (None, None) => {}
                // This mount has never had the content.
                _ => return fail(libc::EXDEV),
            },
            (_, None) => {}
            (Edit::Remove { is_directory }, Some(place)) => {
                self.remove_name(&place, *is_directory)?;
            }
            (Edit::Link { from }, Some(new)) => {
                let mut old = self.find_in_mount(from, mount)?.ok_or(libc::EXDEV)?;
                self.adopt(&mut old)?;
                rustix::fs::link(old.real(), new.real())?;
                self.touch_parent(&new.real());
                self.announce_creation(&new);
            }
            (Edit::Close, Some(place)) => self.announce_at(&place, libc::IN_CLOSE_WRITE),
            (Edit::Create { mode, owner, target }, Some(place)) => {
                self.replay_creation(change, &place, (*mode, *owner), target)?;
            }
            (Edit::Write { .. } | Edit::SetLength(_) | Edit::SetAttributes { .. }, Some(place)) => {
                self.replay_modification(change, place)?;
            }
        }
        Ok(())
    }

    fn number_of_copy(&mut self, place: &mut Place) -> CallResult<u64> {
        self.adopt(place)?;
        Ok(self.files.number(&rustix::fs::lstat(place.real())?))
    }

    fn replay_creation(
        &mut self,
        change: &VolumeChange,
        place: &Place,
        (mode, [user, group]): (u32, [u32; 2]),
        target: &[u8],
    ) -> CallResult {
        let (real, kind) = (place.real(), FileType::from_raw_mode(mode));
        if self.status_of(place).is_ok() {
            // A mount point exists from the start.
            return if kind == FileType::Directory { Ok(()) } else { fail(libc::EEXIST) };
        }
        match kind {
            FileType::Directory => rustix::fs::mkdir(&real[..], Mode::RWXU)?,
            FileType::Symlink => rustix::fs::symlink(target, &real[..])?,
            _ => rustix::fs::mknodat(
                CWD,
                &real[..],
                kind,
                Mode::from_bits_retain(mode & 0o777 | 0o600),
                0,
            )?,
        }
        self.files.paths.needs_lookups |= kind == FileType::Symlink;
        self.files.attributes.has_fifos |= kind == FileType::Fifo;
        let status = rustix::fs::lstat(&real[..])?;
        self.files.forget_inode(&status);
        let number = self.files.number(&status);
        self.files
            .attributes
            .owners
            .insert(number, Ownership { user, group, permissions: mode & 0o7777 });
        self.files.attributes.touch(number, change.time);
        let directory = self.files.number(&rustix::fs::lstat(parent(&real))?);
        self.files.attributes.touch(directory, change.time);
        let is_own =
            change.node == self.boot.node && self.files.containers.current == Some(OWN_CONTAINER);
        if matches!(kind, FileType::Fifo | FileType::Socket) && !is_own {
            self.files.volumes.foreign_channels.insert(number);
        }
        self.announce_creation(place);
        Ok(())
    }

    fn replay_modification(&mut self, change: &VolumeChange, mut place: Place) -> CallResult {
        let number = self.number_of_copy(&mut place)?;
        let open = || {
            File::options().write(true).custom_flags(libc::O_NOFOLLOW).open(as_path(&place.real()))
        };
        let mut event = libc::IN_MODIFY;
        match change.edit {
            Edit::Write { offset, ref bytes } => open()?.write_all_at(bytes, offset)?,
            Edit::SetLength(length) => open()?.set_len(length)?,
            Edit::SetAttributes { mode, owner: [user, group] } => {
                self.files
                    .attributes
                    .owners
                    .insert(number, Ownership { user, group, permissions: mode & 0o7777 });
                event = libc::IN_ATTRIB;
            }
            _ => {}
        }
        self.files.volumes.update_mapping(number, &change.edit);
        self.files.attributes.touch(number, change.time);
        self.announce_at(&place, event);
        Ok(())
    }
}
