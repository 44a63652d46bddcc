//! Lets a machine change the files of the real one, as on overlayfs, without any effect on those.
//!
//! The machine *claims* a path before its first change, and gets a copy of the real file if there is one. From then on,
//! all that is at or below the path is in the machine's own folder. A claimed path without a file is a removed name.

use super::attributes::Status;
use super::paths::{Entry, Location, Paths, Place, as_path, below, parent};
use crate::Boot;
use crate::linux::descriptors::ObjectId;
use crate::linux::{CallResult, Kernel, fail};
use crate::version::KernelBehaviour;
use libc::ENOENT;
use rustix::fs::Access;
use schism_files_core::Ownership;
use std::collections::BTreeSet;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::{fs, io};

/// The folders that a service cannot change; see `ProtectSystem=full` in systemd.exec(5).
const SYSTEM_FOLDERS: [&str; 6] = ["/bin", "/boot", "/etc", "/lib", "/sbin", "/usr"];

/// The paths that a machine may claim, besides those below a writable alias.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Extent {
    #[default]
    Nothing,
    /// The logs, and the others in `/var` that only a packaged daemon could change.
    Daemons,
    /// All but those of the operating system.
    Everything,
}

#[derive(Default)]
pub(super) struct Overlay {
    extent: Extent,
    /// The real folder with the machine's own files, at their whole paths.
    folder: Vec<u8>,
    /// None of them is below another one.
    pub claimed: BTreeSet<Vec<u8>>,
}

/// The way in which a call changes a real file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// It creates a name, or fails if that exists.
    Create,
    /// It discards the content of the file.
    Replace,
    /// It keeps the content.
    Edit,
}

impl Overlay {
    pub(super) fn new(boot: &Boot) -> Overlay {
        let extent = if boot.has_overlay {
            Extent::Everything
        } else if boot.has(KernelBehaviour::PackagedDaemons) {
            Extent::Daemons
        } else {
            Extent::Nothing
        };
        let folder = [boot.folder.as_os_str().as_bytes(), b"/changes"].concat();
        Overlay { extent, folder, claimed: BTreeSet::new() }
    }

    /// The real path that the machine's own version of a file has, or would have.
    pub(super) fn real_path(&self, path: &[u8]) -> Vec<u8> {
        [&self.folder, path].concat()
    }

    /// Whether a path or one of its parents is claimed.
    pub(super) fn has(&self, path: &[u8]) -> bool {
        let mut ends = (1..=path.len()).filter(|end| path.get(*end).is_none_or(|it| *it == b'/'));
        !self.claimed.is_empty() && ends.any(|end| self.claimed.contains(&path[..end]))
    }

    /// Returns the real path, at which no file is created.
    pub(super) fn claim(&mut self, path: &[u8]) -> io::Result<Vec<u8>> {
        let real = self.real_path(path);
        fs::create_dir_all(as_path(parent(&real)))?;
        self.claimed.retain(|inner| below(inner, path).is_none());
        self.claimed.insert(path.to_vec());
        Ok(real)
    }

    /// The claimed names in a real folder, each with whether it has a file.
    fn names_in<'a>(&'a self, folder: &'a [u8]) -> impl Iterator<Item = (Vec<u8>, bool)> + 'a {
        self.claimed.iter().filter(move |path| parent(path) == folder).filter_map(|path| {
            let name = as_path(path).file_name()?.as_bytes().to_vec();
            Some((name, rustix::fs::lstat(self.real_path(path)).is_ok()))
        })
    }

    /// Whether a real file counts as missing. The real logs change all the time, and runs must not depend on them.
    pub(super) fn hides(&self, path: &[u8], real: &Entry) -> bool {
        self.extent != Extent::Nothing && *real == Entry::File && below(path, b"/var/log").is_some()
    }
}

impl Paths {
    pub(super) fn may_claim(&self, path: &[u8]) -> bool {
        let is_in = |folder: &str| below(path, folder.as_bytes()).is_some();
        self.aliases.is_writable(path)
            || match self.overlay.extent {
                Extent::Nothing => false,
                Extent::Daemons => is_in("/var/log") || (is_in("/var") && self.is_protected(path)),
                Extent::Everything => {
                    !SYSTEM_FOLDERS.into_iter().any(is_in) || !self.is_protected(path)
                }
            }
    }

    /// Replaces a directory in `/var` by an empty one if only its daemon may enter it, and returns its real path.
    pub(super) fn claim_closed_directory(&mut self, path: &[u8]) -> Option<Vec<u8>> {
        let is_closed = below(path, b"/var").is_some()
            && self.overlay.extent != Extent::Nothing
            && *self.host_entry(path) == Entry::Directory
            && rustix::fs::access(path, Access::EXEC_OK).is_err();
        let real = is_closed.then(|| self.overlay.claim(path).ok())??;
        fs::create_dir(as_path(&real)).ok().map(|()| real)
    }

    /// Adds the machine's own names to those of a real directory, and removes those that it does not see.
    pub(super) fn merge_names(&self, folder: &[u8], names: &mut Vec<(Vec<u8>, Option<u64>, u8)>) {
        if let Some(real) = self.aliases.real_path(folder) {
            names.retain(|(name, ..)| !super::aliases::is_output(&real, name));
        }
        if below(folder, b"/var/log").is_some() {
            names.retain(|(name, ..)| !self.is_missing_on_host(&[folder, b"/", name].concat()));
        }
        for (own, exists) in self.overlay.names_in(folder) {
            names.retain(|(name, ..)| *name != own);
            names.extend(exists.then_some((own, None, libc::DT_UNKNOWN)));
        }
    }
}

impl Kernel {
    /// Claims a path that a call is about to change, if the machine may. A real directory stays where it is.
    pub(super) fn copy_before_change(&mut self, place: &mut Place, change: Change) -> CallResult {
        let paths = &mut self.files.paths;
        if !matches!(place.location, Location::Host) || !paths.may_claim(&place.path) {
            return Ok(());
        }
        let copy = as_path(&paths.overlay.real_path(&place.path)).to_owned();
        let real = as_path(&paths.host_path(&place.path)).to_owned();
        match paths.host_entry(&place.path).clone() {
            Entry::Missing(ENOENT) => {}
            Entry::File if change != Change::Create => {
                fs::create_dir_all(copy.parent().unwrap_or(&copy))?;
                if change == Change::Edit {
                    fs::copy(real, &copy)?;
                } else {
                    fs::File::create(&copy)?.set_permissions(fs::metadata(real)?.permissions())?;
                }
            }
            Entry::Link(target) if change != Change::Create => {
                fs::create_dir_all(copy.parent().unwrap_or(&copy))?;
                std::os::unix::fs::symlink(as_path(&target), &copy)?;
                paths.needs_lookups = true;
            }
            _ => return Ok(()),
        }
        self.claim_place(place)
    }

    fn claim_place(&mut self, place: &mut Place) -> CallResult {
        let real = self.files.paths.overlay.claim(&place.path)?;
        if let Ok(status) = rustix::fs::lstat(&real[..]) {
            self.files.forget_inode(&status);
        }
        place.location = Location::Own(real);
        Ok(())
    }

    /// Whether a place is a real directory whose names the machine may change.
    pub(super) fn is_writable_directory(&mut self, place: &Place) -> bool {
        let paths = &mut self.files.paths;
        matches!(place.location, Location::Host)
            && paths.may_claim(&place.path)
            && *paths.host_entry(&place.path) == Entry::Directory
    }

    /// Whether an object is an open file of the real machine, outside of containers.
    pub(super) fn is_real_file(&mut self, id: ObjectId) -> bool {
        self.file(id).is_ok_and(|file| !file.is_own && !file.is_special && file.container.is_none())
    }

    /// Claims a real directory that a call removes, moves or replaces. Fails with `error` if it still has real files.
    pub(super) fn claim_directory(&mut self, place: &mut Place, error: i32) -> CallResult {
        if !self.is_writable_directory(place) {
            return Ok(());
        }
        let paths = &self.files.paths;
        let entries = fs::read_dir(as_path(&place.real()))?.flatten();
        let mut names = Vec::from_iter(entries.map(|it| (it.file_name().into_vec(), None, 0)));
        paths.merge_names(&place.path, &mut names);
        if names
            .iter()
            .any(|(name, ..)| !paths.overlay.has(&[&place.path[..], b"/", name].concat()))
        {
            return fail(error);
        }
        fs::create_dir_all(as_path(&paths.overlay.real_path(&place.path)))?;
        self.claim_place(place)
    }

    /// Lets calls change the permissions and the times that programs see for a real directory.
    pub(super) fn shadow_attributes(&mut self, status: &Status) {
        let ownership =
            Ownership { user: status.user, group: status.group, permissions: status.mode & 0o7777 };
        self.files.attributes.owners.entry(status.inode - 2).or_insert(ownership);
    }
}
