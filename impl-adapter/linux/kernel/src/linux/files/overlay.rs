//! Lets a machine change the files of the real one, as on overlayfs, without any effect on those.
//!
//! The machine *claims* a path before its first change, and gets a copy of the real file if there is one. From then on,
//! all that is at or below the path is in the machine's own folder. A claimed path without a file is a removed name.
//! A real directory is copied only if it is removed or renamed. `identity.rs` lets each copy take the place of its original.

use super::attributes::Status;
use super::identity::{Original, copy};
use super::paths::{Entry, Follow, Location, Paths, Place, as_path, below, parent};
use crate::Boot;
use crate::linux::calls::clock::Clock;
use crate::linux::calls::descriptors::ObjectId;
use crate::linux::host::used_files::FileUse;
use crate::linux::{CallResult, Kernel, fail, unsupported};
use crate::survivors::CopyOrigin;
use libc::ENOENT;
use rustix::fs::{Access, Mode, Stat};
use schism_files_core::Ownership;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::{fs, io};

/// The folders that a service cannot change; see `ProtectSystem=full` in systemd.exec(5).
const SYSTEM_FOLDERS: [&str; 6] = ["/bin", "/boot", "/etc", "/lib", "/sbin", "/usr"];

/// The limits of a real directory that is renamed, since all its files are copied.
const TREE_FILES_MAX: usize = 50_000;
const TREE_BYTES_MAX: u64 = 1 << 30;

/// The paths that a machine may claim, besides those below a writable alias.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Extent {
    /// The logs, and the others in `/var` that only a packaged daemon could change.
    #[default]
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
    /// By the device and the inode of a real file that was copied: a hard link to the copy for each of its other names
    /// that no program has looked up since. They keep the copy's number of links right.
    spare_links: BTreeMap<(u64, u64), Vec<Vec<u8>>>,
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
        let extent = if boot.view.has_overlay { Extent::Everything } else { Extent::Daemons };
        let folder = [boot.folder.as_os_str().as_bytes(), b"/changes"].concat();
        Overlay { extent, folder, ..Overlay::default() }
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
        // `0` is the byte after the slash.
        let inner = [path, b"/"].concat()..[path, b"0"].concat();
        for inner in Vec::from_iter(self.claimed.range(inner).cloned()) {
            self.claimed.remove(&inner);
        }
        self.claimed.insert(path.to_vec());
        Ok(real)
    }

    /// Creates the spare links for the copy of a real file, which has this number.
    fn add_spare_links(&mut self, original: &Stat, copy: &[u8], number: u64) -> io::Result<()> {
        for index in 1..original.st_nlink {
            let link = [&self.folder, format!("-link-{number}-{index}").as_bytes()].concat();
            fs::hard_link(as_path(copy), as_path(&link))?;
            self.spare_links.entry((original.st_dev, original.st_ino)).or_default().push(link);
        }
        Ok(())
    }

    /// The claimed names in a real folder, each with whether it has a file.
    fn names_in<'a>(&'a self, folder: &'a [u8]) -> impl Iterator<Item = (Vec<u8>, bool)> + 'a {
        self.claimed.iter().filter(move |path| parent(path) == folder).filter_map(|path| {
            let name = as_path(path).file_name()?.as_bytes().to_vec();
            Some((name, rustix::fs::lstat(self.real_path(path)).is_ok()))
        })
    }

    /// Whether a real file counts as missing. The real logs change all the time, and runs must not depend on them.
    pub(super) fn hides(path: &[u8], real: &Entry) -> bool {
        *real == Entry::File && below(path, b"/var/log").is_some()
    }
}

impl Paths {
    pub(super) fn may_claim(&self, path: &[u8]) -> bool {
        let is_in = |folder: &str| below(path, folder.as_bytes()).is_some();
        self.aliases.is_writable(path)
            || match self.overlay.extent {
                Extent::Daemons => is_in("/var/log") || (is_in("/var") && self.is_protected(path)),
                Extent::Everything => {
                    !SYSTEM_FOLDERS.into_iter().any(is_in) || !self.is_protected(path)
                }
            }
    }

    /// Replaces a directory in `/var` by an empty one if only its daemon may enter it, and returns its real path.
    pub(super) fn claim_closed_directory(&mut self, path: &[u8]) -> Option<Vec<u8>> {
        let is_closed = below(path, b"/var").is_some()
            && *self.host_entry(path) == Entry::Directory
            && rustix::fs::access(path, Access::EXEC_OK).is_err();
        let real = is_closed.then(|| self.overlay.claim(path).ok())??;
        fs::create_dir(as_path(&real)).ok().map(|()| real)
    }

    /// Claims a path if it is another name of a real file that was copied, and returns its real path.
    pub(super) fn claim_hard_link(&mut self, path: &[u8]) -> Option<Vec<u8>> {
        if self.overlay.spare_links.is_empty() || !self.may_claim(path) {
            return None;
        }
        let original = rustix::fs::lstat(self.host_path(path)).ok()?;
        let link = self.overlay.spare_links.get_mut(&(original.st_dev, original.st_ino))?.pop()?;
        let real = self.overlay.claim(path).ok()?;
        fs::rename(as_path(&link), as_path(&real)).ok().map(|()| real)
    }

    /// The names that the machine sees in a real directory, sorted.
    fn visible_names(&mut self, folder: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        let real = self.host_path(folder);
        let entries = fs::read_dir(as_path(&real))?.flatten();
        let mut names = Vec::from_iter(entries.map(|it| (it.file_name().into_vec(), None, 0)));
        self.uses.push(FileUse::Listing(real));
        self.merge_names(folder, &mut names);
        names.sort();
        Ok(names.into_iter().map(|(name, ..)| name).collect())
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
        match paths.host_entry(&place.path) {
            Entry::Missing(ENOENT) => {
                place.location = Location::Own(paths.overlay.claim(&place.path)?);
                Ok(())
            }
            Entry::File | Entry::Link(_) if change != Change::Create => {
                self.claim_copy(place, change)
            }
            _ => Ok(()),
        }
    }

    /// Replaces a real file by a copy. The names in a directory must have been claimed.
    fn claim_copy(&mut self, place: &mut Place, change: Change) -> CallResult {
        let paths = &self.files.paths;
        let (host, real) = (paths.host_path(&place.path), paths.overlay.real_path(&place.path));
        let original = rustix::fs::lstat(&host[..])?;
        let status = self.host_status(&place.path, &original);
        let (kind, permissions) = (status.mode & libc::S_IFMT, status.mode & 0o7777);
        fs::create_dir_all(as_path(parent(&real)))?;
        // A call that fails must leave the content.
        let is_emptied =
            change == Change::Replace && permissions & 0o600 == 0o600 && !place.has_slash;
        match kind {
            libc::S_IFDIR => fs::create_dir_all(as_path(&real))?,
            libc::S_IFREG if is_emptied => drop(fs::File::create(as_path(&real))?),
            _ => copy(&self.host_file(host, [status.user, status.group]).ok_or(ENOENT)?, &real)?,
        }
        self.files.paths.overlay.claim(&place.path)?;
        let copied = rustix::fs::lstat(&real[..])?;
        self.files.forget_inode(&copied);
        let number = self.files.number(&copied);
        self.replace_original(
            Original { status: &status, path: &place.path, container: None },
            &real,
        )?;
        let modified = status.modified.to_nanoseconds().unwrap_or(0);
        let origin = CopyOrigin { copied_at: self.read_clock(Clock::Wall), modified };
        self.files.attributes.origins.insert(number, origin);
        if kind == libc::S_IFDIR {
            self.files.paths.needs_lookups |= permissions & libc::S_IXUSR == 0;
        } else {
            self.files.paths.overlay.add_spare_links(&original, &real, number)?;
        }
        if kind != libc::S_IFLNK {
            rustix::fs::chmod(&real[..], Mode::from_bits_retain(permissions))?;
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

    /// Claims a real directory that a call removes. Fails if it has any file.
    pub(super) fn claim_empty_directory(&mut self, place: &mut Place) -> CallResult {
        if !self.is_writable_directory(place) {
            return Ok(());
        } else if !self.files.paths.visible_names(&place.path)?.is_empty() {
            return fail(libc::ENOTEMPTY);
        }
        self.claim_copy(place, Change::Edit)
    }

    /// Claims the real directories that a rename moves or replaces, with all their files.
    pub(super) fn prepare_real_rename(
        &mut self,
        old: &mut Place,
        new: &mut Place,
        flags: u32,
    ) -> CallResult {
        let [is_old_real, is_new_real] = [&*old, &*new].map(|it| self.is_writable_directory(it));
        if is_old_real || is_new_real {
            self.check_rename(old, new, flags)?;
        }
        if is_new_real && (flags & libc::RENAME_EXCHANGE != 0 || old.path == new.path) {
            self.claim_tree(&new.path)?;
        } else if is_new_real {
            self.claim_empty_directory(new)?;
        }
        if is_old_real {
            self.claim_tree(&old.path)?;
        }
        for place in [old, new].into_iter().filter(|it| matches!(it.location, Location::Host)) {
            place.location = self.locate(&place.path);
        }
        Ok(())
    }

    fn claim_tree(&mut self, top: &[u8]) -> CallResult {
        // Each directory comes before its entries.
        let (mut paths, mut next, mut bytes) = (vec![top.to_vec()], 0, 0);
        while let Some(path) = paths.get(next).cloned() {
            next += 1;
            let files = &mut self.files.paths;
            let status = rustix::fs::lstat(files.host_path(&path))?;
            bytes += status.st_size as u64;
            if files.holds_mount(&path) || !files.may_claim(&path) {
                return fail(libc::EBUSY);
            } else if paths.len() > TREE_FILES_MAX || bytes > TREE_BYTES_MAX {
                return unsupported("for a large directory of the real machine");
            } else if status.st_mode & libc::S_IFMT == libc::S_IFDIR {
                let inner = files.visible_names(&path)?.into_iter();
                let inner = inner.map(|name| [&path[..], b"/", &name].concat());
                paths.extend(inner.filter(|path| !files.overlay.has(path)));
            }
        }
        for path in paths.iter().rev() {
            let mut place = self.resolve_for_kernel(path, Follow::Never)?;
            if matches!(place.location, Location::Host) {
                // This counts as a use of the real file.
                self.files.paths.host_entry(path);
                self.claim_copy(&mut place, Change::Edit)?;
            }
        }
        Ok(())
    }

    /// Lets calls change the permissions and the times that programs see for a real directory.
    pub(super) fn shadow_attributes(&mut self, status: &Status) {
        self.shadow_times(status);
        let ownership =
            Ownership { user: status.user, group: status.group, permissions: status.mode & 0o7777 };
        self.files.attributes.owners.entry(status.inode - 2).or_insert(ownership);
    }

    fn shadow_times(&mut self, status: &Status) {
        if self.files.attributes.dated_directories.insert(status.inode - 2) {
            self.files.attributes.inherit_times(status.inode - 2, status);
        }
    }

    /// If `folder` only holds the machine's own names in a real directory, lets the times of that directory change, and
    /// returns its number.
    pub(super) fn date_real_directory(&mut self, folder: &[u8]) -> Option<u64> {
        let paths = &self.files.paths;
        let path = below(folder, &paths.overlay.folder).filter(|path| !paths.overlay.has(path))?;
        let path = if path.is_empty() { b"/" } else { path };
        let status = self.host_status(path, &rustix::fs::lstat(paths.host_path(path)).ok()?);
        self.shadow_times(&status);
        Some(status.inode - 2)
    }
}
