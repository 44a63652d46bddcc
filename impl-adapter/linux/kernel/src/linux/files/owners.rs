//! The owners and permissions of the files of containers. The real files always belong to the real user, who can read and
//! change them. So the kernel itself checks these attributes: in `access` and `chown`, and for the files of volumes.

use super::attributes::{Attributes, FOREIGN, Status};
use super::paths::{AtFlags, Location, Place, parent};
use super::restrictions::Restrictions;
use crate::linux::calls::credentials::{
    ACT_AS_OWNER, CHANGE_OWNER, KEEP_SET_ID, OVERRIDE_PERMISSIONS, UNCHANGED,
};
use crate::linux::calls::descriptors::Descriptor;
use crate::linux::{CallResult, Kernel, fail};
use libc::{S_IFDIR, S_IFMT, S_IFREG, S_ISGID, S_ISUID, S_IXGRP};
use schism_files_core::{ContainerMark, Operation, Ownership};
use schism_linux_trap::Pointer;

/// The bits of a mode that would make a program run as its owner or its group.
const fn set_id_bits(mode: u32) -> u32 {
    mode & if mode & S_IXGRP == 0 { S_ISUID } else { S_ISUID | S_ISGID }
}

impl Attributes {
    /// The owner that the disk must keep together with the name which an operation adds.
    pub(super) fn owner_of_new_name(&self, operation: &Operation) -> Option<Ownership> {
        match operation {
            Operation::Create { .. }
            | Operation::MakeDirectory { .. }
            | Operation::Symlink { .. } => self.next_owner,
            Operation::Link { file, .. } => self.owners.get(file).copied(),
            _ => None,
        }
    }
}

impl Kernel {
    /// Notes the owner of the file that the running call creates in the real folder `folder`, and returns its real
    /// permissions.
    pub(super) fn expect_new_file(
        &mut self,
        path: &[u8],
        folder: &[u8],
        kind: u32,
        mut permissions: u32,
    ) -> u32 {
        self.files.attributes.next_owner = None;
        if self.files.containers.index_for(path).is_none() {
            return permissions;
        }
        let [user, mut group] = self.credentials().owner();
        let folder = rustix::fs::lstat(folder).ok().map(|status| self.files.number(&status));
        let folder = folder.and_then(|number| self.files.attributes.owners.get(&number));
        if let Some(folder) = folder.filter(|folder| folder.permissions & S_ISGID != 0) {
            group = folder.group;
            permissions |= if kind == S_IFDIR { S_ISGID } else { 0 };
        }
        self.files.attributes.next_owner = Some(Ownership { user, group, permissions });
        permissions & 0o777 | if kind == S_IFDIR { 0o700 } else { 0o600 }
    }

    /// access(2) in a container.
    pub(super) fn check_access(
        &mut self,
        place: &Place,
        status: &Status,
        wanted: u32,
    ) -> CallResult {
        if wanted & libc::W_OK as u32 != 0 && !matches!(place.location, Location::Special(_)) {
            self.check_writable(&place.path)?;
        }
        self.check_mode(status, wanted)
    }

    /// Whether a path is in a volume that enforces permissions, and no other container has checked the call.
    fn is_checked(&self, path: &[u8]) -> bool {
        self.files.containers.view_for(path).is_some_and(|view| view.mount(path).checks_permissions)
            && !self.files.volumes.is_replaying
    }

    fn status_at(&mut self, path: &[u8]) -> Option<Status> {
        match self.locate(path) {
            Location::Base(file) => Some(Kernel::base_status(&file)),
            Location::Own(real) => {
                Some(self.real_status(&rustix::fs::lstat(&real[..]).ok()?, true))
            }
            Location::Host | Location::Special(_) | Location::Object(_) => None,
        }
    }

    /// Fails if a file exists in a volume, and the running process lacks the `wanted` bits of access(2) for it.
    pub(super) fn check_volume_access(&mut self, path: &[u8], wanted: i32) -> CallResult {
        if !self.is_checked(path) || self.credentials().has(OVERRIDE_PERMISSIONS) {
            return Ok(());
        }
        let Some(status) = self.status_at(path) else { return Ok(()) };
        if wanted & libc::W_OK != 0 {
            self.check_writable(path)?;
        }
        self.check_mode(&status, wanted as u32)
    }

    /// Fails if a lookup may not pass this directory; see path_resolution(7).
    pub(super) fn check_search(&mut self, path: &[u8], limits: &Restrictions) -> CallResult {
        if !limits.needs_permission || path.is_empty() {
            return Ok(());
        }
        self.check_volume_access(path, libc::X_OK)
    }

    /// Whether a file is in a volume, and the running process has none of the rights of its owner.
    fn is_foreign(&mut self, path: &[u8], status: &Status) -> bool {
        self.is_checked(path)
            && !self.credentials().has(ACT_AS_OWNER)
            && self.credentials().owner()[0] != status.user
    }

    /// Fails if a file is in a volume, and the running process may not do what only its owner may.
    pub(super) fn check_owner(&mut self, place: &Place) -> CallResult {
        if !self.is_checked(&place.path) {
            return Ok(());
        }
        let status = self.status_of(place)?;
        if self.is_foreign(&place.path, &status) {
            self.check_writable(&place.path)?;
            return fail(libc::EPERM);
        }
        Ok(())
    }

    /// Fails if the running process may not set the times of a file to the present; see utimensat(2).
    pub(super) fn check_touch(&mut self, place: &Place) -> CallResult {
        self.check_owner(place).or_else(|_| {
            let status = self.status_of(place)?;
            self.check_access(place, &status, libc::W_OK as u32)
        })
    }

    /// The mode that chmod(2) sets. Only a member of a file's group can set `S_ISGID`.
    pub(super) fn allowed_mode(&mut self, place: &Place, mode: u32) -> CallResult<u32> {
        self.check_owner(place)?;
        if !self.is_checked(&place.path) {
            return Ok(mode);
        }
        let (group, credentials) = (self.status_of(place)?.group, self.credentials());
        let keeps_bit = credentials.has(KEEP_SET_ID) || credentials.is_in_group(group);
        Ok(if keeps_bit { mode } else { mode & !S_ISGID })
    }

    /// Fails if the running process may not give a file another name; see `protected_hardlinks` in proc(5). The usual
    /// distributions turn that on.
    pub(super) fn check_link_source(&mut self, place: &Place) -> CallResult {
        self.check_owner(place).or_else(|_| {
            let status = self.status_of(place)?;
            let is_plain = status.mode & S_IFMT == S_IFREG && set_id_bits(status.mode) == 0;
            let is_open = self.check_mode(&status, (libc::R_OK | libc::W_OK) as u32).is_ok();
            if is_plain && is_open { Ok(()) } else { fail(libc::EPERM) }
        })
    }

    /// Fails if the running process may not remove or replace this name. In a sticky directory, it must own the file or
    /// the directory; see inode(7).
    pub(super) fn check_removal(&mut self, path: &[u8]) -> CallResult {
        self.check_name_change(path)?;
        if self.is_checked(path)
            && let Some(directory) = self.status_at(parent(path))
            && directory.mode & libc::S_ISVTX != 0
            && let Some(file) = self.status_at(path)
            && self.is_foreign(path, &directory)
            && self.is_foreign(path, &file)
        {
            return fail(libc::EPERM);
        }
        Ok(())
    }

    /// Fails if the running process may not add or remove this name in a volume.
    pub(super) fn check_name_change(&mut self, path: &[u8]) -> CallResult {
        self.check_volume_access(parent(path), libc::W_OK | libc::X_OK)
    }

    /// The same for a name that a call creates. If the name exists, the call must fail with `EEXIST` instead.
    pub(super) fn check_new_name(&mut self, place: &Place) -> CallResult {
        let view = self.files.containers.view_for(&place.path);
        let is_checked = view.is_some_and(|view| view.mount(&place.path).checks_permissions);
        match &place.location {
            Location::Own(real) if is_checked && rustix::fs::lstat(&real[..]).is_err() => {
                self.check_name_change(&place.path)
            }
            _ => Ok(()),
        }
    }

    fn check_mode(&mut self, status: &Status, wanted: u32) -> CallResult {
        let credentials = self.credentials();
        let allowed = if credentials.has(OVERRIDE_PERMISSIONS) {
            0o6 | u32::from(status.mode & S_IFMT == S_IFDIR || status.mode & 0o111 != 0)
        } else if credentials.owner()[0] == status.user {
            status.mode >> 6
        } else if credentials.is_in_group(status.group) {
            status.mode >> 3
        } else {
            status.mode
        };
        if allowed & wanted == wanted { Ok(()) } else { fail(libc::EACCES) }
    }

    /// fchownat(2) and its relatives.
    pub(crate) fn sys_fchownat(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        user: u32,
        group: u32,
        flags: AtFlags,
    ) -> CallResult {
        let place = self.find_place(directory, path, flags)?;
        let status = self.status_of(&place)?;
        let old = [status.user, status.group];
        let new = [(user, old[0]), (group, old[1])]
            .map(|(id, old)| if id == UNCHANGED { old } else { id });
        let credentials = self.credentials();
        let is_allowed = credentials.has(CHANGE_OWNER)
            || [user, group] == [UNCHANGED; 2]
            || ([old[0], new[0]] == [credentials.owner()[0]; 2]
                && (new == old || credentials.is_in_group(new[1])));
        let lost_bits = if status.mode & S_IFMT == S_IFREG { set_id_bits(status.mode) } else { 0 };
        if is_allowed && lost_bits != 0 && self.is_checked(&place.path) {
            self.change_mode(directory, path, status.mode & !lost_bits, flags)?;
        }
        if matches!(place.location, Location::Base(_)) {
            self.check_writable(&place.path)?;
            // Entrypoints give whole trees the owner that they already have. That needs no copies.
            if !is_allowed || new == old {
                return if is_allowed { Ok(()) } else { fail(libc::EPERM) };
            }
        }
        let file = self.find_changed(directory, path, flags)?.0.inode - 2;
        if !is_allowed {
            return fail(libc::EPERM);
        }
        if let Some(ownership) = self.files.attributes.owners.get_mut(&file).filter(|_| new != old)
        {
            [ownership.user, ownership.group] = new;
            if file < FOREIGN {
                self.mark_file(file, &ContainerMark::Owner(new));
            }
            self.publish_attributes(directory, path, flags)?;
        }
        Ok(())
    }
}
