//! Resolves paths; see path_resolution(7). The kernel follows each symbolic link itself, so it always
//! knows whether a path ends in the node's folders or on the real machine.

use super::aliases::Aliases;
use super::containers::BaseFile;
use super::overlay::Overlay;
use super::restrictions::Restrictions;
use super::special::Special;
use crate::Boot;
use crate::linux::calls::arguments::flags;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId};
use crate::linux::host::used_files::FileUse;
use crate::linux::{CallResult, Kernel, fail, unsupported};
use libc::{ENOENT, ENOTDIR};
use schism_linux_trap::{Errno, Pointer};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{fs, io};

/// The path of the node's folders. Its disk is `data`, and `tmp` lasts until a reboot.
pub(super) const BASE: &[u8] = b"/schism";
/// The number of symbolic links that Linux follows in one path.
const LINKS_MAX: usize = 40;

/// The folders in which only root or the user of a service may change files.
const SYSTEM_FOLDERS: [&str; 10] =
    ["/bin", "/boot", "/etc", "/lib", "/opt", "/run", "/sbin", "/srv", "/usr", "/var"];

/// The end of the path of an open file that has lost its name, as in `/proc`.
pub(super) const DELETED: &[u8] = b" (deleted)";
pub(crate) const WORKING_DIRECTORY: Descriptor = Descriptor(libc::AT_FDCWD);

flags!(AtFlags {
    NO_FOLLOW = libc::AT_SYMLINK_NOFOLLOW,
    REMOVE_DIRECTORY = libc::AT_REMOVEDIR,
    FOLLOW = libc::AT_SYMLINK_FOLLOW,
    EMPTY_PATH = libc::AT_EMPTY_PATH,
});

/// Whether a symbolic link at the end of a path is followed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Follow {
    Always,
    /// Only if a slash follows it.
    BeforeSlash,
    /// For calls that change the name itself.
    Never,
}

pub(super) enum Location {
    /// In one of the node's folders, at this real path. Linux must follow no link at its end.
    Own(Vec<u8>),
    /// On the real machine.
    Host,
    /// In the image or the real folder behind a mount of a container.
    Base(Rc<BaseFile>),
    Special(Special),
    /// The object of a descriptor.
    Object(ObjectId),
}

/// The end of a path, which may not exist.
pub(super) struct Place {
    /// The canonical path, as programs see it.
    pub path: Vec<u8>,
    pub location: Location,
    /// Whether it must be a directory.
    pub has_slash: bool,
    /// `.` or `..`, if the path ended with that.
    pub last_dots: Option<&'static [u8]>,
    /// The path on the real machine, if it is below an alias.
    unaliased: Option<Vec<u8>>,
}

impl Place {
    /// The path for real calls.
    pub(super) fn real(&self) -> Vec<u8> {
        let path = match &self.location {
            Location::Own(real) => real,
            Location::Base(file) => &file.real,
            _ => self.unaliased.as_ref().unwrap_or(&self.path),
        };
        [&path[..], if self.has_slash { &b"/"[..] } else { b"" }].concat()
    }
}

/// A name on the real machine.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Entry {
    Missing(Errno),
    Link(Vec<u8>),
    Directory,
    /// A directory that its owner may not search. For root, Linux would not check that.
    Closed,
    File,
    /// A device, a FIFO or a socket.
    Other,
}

struct Mount {
    path: Vec<u8>,
    real: Vec<u8>,
    /// Whether the names of the real folder at `path` stay visible.
    shows_host: bool,
    is_created: bool,
}

#[derive(Default)]
pub(super) struct Paths {
    /// The first one that has a path decides.
    mounts: Vec<Mount>,
    pub overlay: Overlay,
    pub aliases: Aliases,
    /// The names of the real machine that were looked up. They count as constant.
    host: BTreeMap<Vec<u8>, Entry>,
    /// Whether the node's folders ever had a symbolic link, or a directory that may not be searched.
    pub needs_lookups: bool,
    /// The uses of real files since the last reply.
    pub uses: Vec<FileUse>,
}

pub(super) fn as_path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

/// The rest of a path that is in a folder. It is empty, or begins with a slash.
pub(super) fn below<'a>(path: &'a [u8], folder: &[u8]) -> Option<&'a [u8]> {
    path.strip_prefix(folder).filter(|rest| matches!(rest, [] | [b'/', ..]))
}

/// The directory that holds a canonical path.
pub(super) fn parent(path: &[u8]) -> &[u8] {
    &path[..path.iter().rposition(|byte| *byte == b'/').unwrap_or(0).max(1).min(path.len())]
}

/// The names of a path, in reverse order.
fn split(path: &[u8]) -> Vec<Vec<u8>> {
    path.rsplit(|byte| *byte == b'/').filter(|name| !name.is_empty()).map(Vec::from).collect()
}

fn look_up(path: &[u8], is_own: bool) -> Entry {
    let missing = |error: io::Error| Entry::Missing(error.raw_os_error().unwrap_or(ENOENT));
    match fs::symlink_metadata(as_path(path)) {
        Ok(data) if data.is_symlink() => fs::read_link(as_path(path))
            .map_or_else(missing, |target| Entry::Link(target.into_os_string().into_vec())),
        Ok(data) if data.is_dir() && is_own && data.mode() & libc::S_IXUSR == 0 => Entry::Closed,
        Ok(data) if data.is_dir() => Entry::Directory,
        Ok(data) if data.is_file() => Entry::File,
        Ok(_) => Entry::Other,
        Err(error) => missing(error),
    }
}

impl Mount {
    fn create(&mut self) -> io::Result<()> {
        if !std::mem::replace(&mut self.is_created, true) {
            fs::DirBuilder::new().mode(0o755).recursive(true).create(as_path(&self.real))?;
        }
        Ok(())
    }
}

impl Paths {
    /// Returns the real path of the node's disk.
    pub(super) fn mount(&mut self, boot: &Boot) -> io::Result<PathBuf> {
        let base = boot.folder.as_os_str().as_bytes();
        let own = |name: &[u8]| Mount {
            path: [BASE, name].concat(),
            real: [base, name].concat(),
            shows_host: false,
            is_created: false,
        };
        // No real folder may have two paths, or a rename through one would not move those below the other.
        self.mounts =
            vec![own(b"/data"), own(b"/tmp"), Mount { path: BASE.into(), ..own(b"/top") }];
        for (index, folder) in boot.view.private_folders.iter().enumerate() {
            let path = folder.as_os_str().as_bytes().to_vec();
            self.mounts.push(Mount {
                path,
                shows_host: true,
                ..own(format!("/{index}").as_bytes())
            });
        }
        self.overlay = Overlay::new(boot);
        self.aliases = Aliases::new(boot);
        self.mounts[0].create()?;
        if boot.container.is_some() {
            // The disk has the whole root of the container.
            self.mounts[0].real.extend(schism_linux_types::FOLDER.as_bytes());
        }
        Ok(boot.folder.join("data"))
    }

    /// The path of a file on the real machine.
    pub(super) fn host_path(&self, path: &[u8]) -> Vec<u8> {
        self.aliases.real_path(path).unwrap_or_else(|| path.to_vec())
    }

    /// Whether the user may change neither a real file nor its folder. Root counts as an ordinary user in the folders of the system.
    pub(super) fn is_protected(&self, path: &[u8]) -> bool {
        let is_in = |folder: &str| below(path, folder.as_bytes()).is_some();
        let is_of_system =
            (SYSTEM_FOLDERS.into_iter().any(is_in) && !is_in("/var/tmp")) || parent(path) == b"/";
        let user = rustix::process::geteuid();
        let may_change = |real: &[u8]| {
            fs::metadata(as_path(real)).is_ok_and(|data| {
                if user.is_root() {
                    !is_of_system || data.mode() & libc::S_IWOTH != 0
                } else {
                    data.uid() == user.as_raw()
                        || rustix::fs::access(real, rustix::fs::Access::WRITE_OK).is_ok()
                }
            })
        };
        let real = self.host_path(path);
        !may_change(&real) && !may_change(parent(&real))
    }

    /// The names that a folder has besides those of the real one behind it: the ways to the node's folders and to
    /// aliases. Of the real names in a folder such as `/tmp`, which change all the time, only those that were looked up count.
    pub(super) fn further_names(&self, folder: &[u8]) -> Vec<Vec<u8>> {
        let mut paths: Vec<&[u8]> = self.mounts.iter().map(|mount| &mount.path[..]).collect();
        paths.extend(self.aliases.paths());
        if self.mounts.iter().any(|mount| mount.shows_host && mount.path == folder) {
            let real = self.host.iter().filter(|(_, entry)| !matches!(entry, Entry::Missing(_)));
            paths.extend(real.map(|(path, _)| &path[..]));
        }
        let is_removed = |path: &[u8]| {
            self.overlay.has(path) && rustix::fs::lstat(self.overlay.real_path(path)).is_err()
        };
        let children = paths.into_iter().filter(|path| parent(path) == folder && !is_removed(path));
        children.filter_map(|path| split(path).into_iter().next()).collect()
    }

    fn look_up_on_host(&self, path: &[u8]) -> Entry {
        let entry = look_up(&self.host_path(path), false);
        if Overlay::hides(path, &entry) { Entry::Missing(ENOENT) } else { entry }
    }

    pub(super) fn host_entry(&mut self, path: &[u8]) -> &Entry {
        if !self.host.contains_key(path) {
            let real = self.host_path(path);
            self.host.insert(path.to_vec(), self.look_up_on_host(path));
            self.uses.push(if real == path {
                FileUse::Lookup(real)
            } else {
                FileUse::AliasLookup(real)
            });
        }
        &self.host[path]
    }

    /// Whether the real machine lacks a name of a listing. That is no use of the file, so a hand-over does not copy it.
    pub(super) fn is_missing_on_host(&self, path: &[u8]) -> bool {
        let known = self.host.get(path).cloned();
        matches!(known.unwrap_or_else(|| self.look_up_on_host(path)), Entry::Missing(_))
    }

    /// Lets the node have its own file in place of a real one, if that is right in a private folder.
    pub(super) fn hide_host_file(&mut self, path: &[u8]) -> bool {
        let is_private =
            self.mounts.iter().any(|mount| mount.shows_host && mount.path == parent(path));
        let is_hidden =
            is_private && !self.overlay.has(path) && *self.host_entry(path) == Entry::File;
        if is_hidden {
            self.host.insert(path.to_vec(), Entry::Missing(ENOENT));
        }
        is_hidden
    }

    /// The folders besides the disk, each with its real path and the one that programs see.
    pub(super) fn temporary_folders(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mounts = self.mounts.iter().skip(1).filter(|mount| mount.is_created);
        mounts.map(|mount| (mount.real.clone(), mount.path.clone())).collect()
    }

    /// Whether a path is the top of one of the node's folders.
    pub(super) fn is_mount(&self, path: &[u8]) -> bool {
        self.mounts.iter().any(|mount| mount.path == path)
    }

    /// Whether one of the node's folders or an alias is at a path, or below it.
    pub(super) fn holds_mount(&self, path: &[u8]) -> bool {
        let mounts = self.mounts.iter().map(|mount| &mount.path[..]);
        mounts.chain(self.aliases.paths()).any(|mount| below(mount, path).is_some())
    }

    /// The real path, if this one is in the node's folders.
    pub(super) fn own_path(&mut self, path: &[u8]) -> Option<Vec<u8>> {
        if self.overlay.has(path) {
            return Some(self.overlay.real_path(path));
        } else if self.aliases.real_path(path).is_some() {
            return None;
        }
        let Some(index) = self.mounts.iter().position(|mount| below(path, &mount.path).is_some())
        else {
            return self.claim_closed_directory(path);
        };
        let rest = &path[self.mounts[index].path.len()..];
        if self.mounts[index].shows_host && !rest.is_empty() {
            let deeper =
                rest[1..].iter().position(|byte| *byte == b'/').map_or(0, |at| rest.len() - 1 - at);
            if !matches!(self.host_entry(&path[..path.len() - deeper]), Entry::Missing(_)) {
                return None;
            }
        }
        // After an error, the call with this path fails.
        let _ = self.mounts[index].create();
        Some([&self.mounts[index].real, rest].concat())
    }
}

impl Kernel {
    /// Opens the file behind a region of memory, by the path that programs see.
    pub(crate) fn open_mapped_file(&mut self, path: &Path) -> Option<fs::File> {
        fs::File::open(self.real_path_of(path)?).ok()
    }

    pub(crate) fn real_path_of(&mut self, path: &Path) -> Option<PathBuf> {
        let place = self.resolve_for_kernel(path.as_os_str().as_bytes(), Follow::Always);
        Some(as_path(&place.ok()?.real()).to_owned())
    }

    pub(crate) fn read_path(&self, path: Pointer<u8>) -> Result<Vec<u8>, Errno> {
        self.memory.read_text(path, libc::PATH_MAX as usize)
    }

    pub(super) fn locate(&mut self, path: &[u8]) -> Location {
        if let Some(device) = self.report_device(path) {
            return Location::Special(Special::Device(device));
        }
        if let Some(location) = self.locate_in_container(path) {
            return location;
        }
        match self.files.paths.own_path(path).or_else(|| self.files.paths.claim_hard_link(path)) {
            Some(real) => Location::Own(real),
            // The real `/dev/shm` stays visible, like the real `/tmp`.
            None if below(path, b"/dev/shm").is_some() => Location::Host,
            None => self.special_file(path).map_or(Location::Host, Location::Special),
        }
    }

    /// Looks up a name in the middle of a path. In the node's folders, that is left to Linux where possible.
    fn entry(&mut self, path: &[u8], is_exact: bool) -> Entry {
        match self.locate(path) {
            Location::Own(real) if is_exact || self.files.paths.needs_lookups => {
                look_up(&real, true)
            }
            Location::Own(_) | Location::Special(Special::Directory(_)) => Entry::Directory,
            Location::Host => self.files.paths.host_entry(path).clone(),
            Location::Base(file) => match file.attributes.kind() {
                libc::S_IFDIR => Entry::Directory,
                libc::S_IFLNK => Entry::Link(file.attributes.target.clone()),
                _ => Entry::File,
            },
            Location::Special(Special::Link(target)) => Entry::Link(target),
            Location::Special(Special::Descriptor(id)) => Entry::Link(self.describe_object(id)),
            Location::Special(Special::Missing) => Entry::Missing(ENOENT),
            Location::Special(_) | Location::Object(_) => Entry::File,
        }
    }

    /// The directory at which a relative path starts. The root is the empty path.
    pub(super) fn start_of(&mut self, directory: Descriptor) -> CallResult<Vec<u8>> {
        let path = if directory == WORKING_DIRECTORY {
            self.processes.current().directory.as_os_str().as_bytes()
        } else {
            match &self.descriptors[self.descriptors.find(directory)?].body {
                Body::File(file) if file.is_directory => &file.path,
                _ => return fail(ENOTDIR),
            }
        };
        Ok(if path == b"/" { Vec::new() } else { path.to_vec() })
    }

    /// Resolves the arguments of a call such as fstatat(2).
    pub(super) fn find_place(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: AtFlags,
    ) -> CallResult<Place> {
        let may_be_empty = flags.has(AtFlags::EMPTY_PATH);
        let path = if may_be_empty && path.is_null() { Vec::new() } else { self.read_path(path)? };
        let follow =
            if flags.has(AtFlags::NO_FOLLOW) { Follow::BeforeSlash } else { Follow::Always };
        if !path.is_empty() || !may_be_empty {
            self.resolve_path(directory, &path, follow)
        } else if directory == WORKING_DIRECTORY {
            self.resolve_path(directory, b".", follow)
        } else {
            Ok(self.place_of(self.descriptors.find(directory)?))
        }
    }

    pub(super) fn place_of(&self, id: ObjectId) -> Place {
        let path = self.describe_object(id);
        Place {
            path,
            location: Location::Object(id),
            has_slash: false,
            last_dots: None,
            unaliased: None,
        }
    }

    pub(super) fn resolve_path(
        &mut self,
        directory: Descriptor,
        path: &[u8],
        follow: Follow,
    ) -> CallResult<Place> {
        self.resolve_within(directory, path, follow, &Restrictions::NONE)
    }

    /// Resolves a path that no program has passed, regardless of permissions.
    pub(super) fn resolve_for_kernel(&mut self, path: &[u8], follow: Follow) -> CallResult<Place> {
        self.resolve_within(WORKING_DIRECTORY, path, follow, &Restrictions::PRIVILEGED)
    }

    pub(super) fn resolve_within(
        &mut self,
        directory: Descriptor,
        path: &[u8],
        follow: Follow,
        restrictions: &Restrictions,
    ) -> CallResult<Place> {
        // The root is the empty path here.
        let mut done = match path {
            [] => return fail(ENOENT),
            [b'/', ..] => restrictions.root()?,
            _ => self.start_of(directory)?,
        };
        if done.ends_with(DELETED) {
            return fail(ENOENT);
        }
        let mut left = split(path);
        let mut has_slash = path.ends_with(b"/");
        let last_dots =
            [&b"."[..], b".."].into_iter().find(|dots| left.first().is_some_and(|it| it == dots));
        let mut links = 0;
        while let Some(name) = left.pop() {
            let start = done.len();
            self.check_search(&done, restrictions)?;
            if name == b".." {
                restrictions.leave(&mut done)?;
            }
            if name == b"." || name == b".." {
                continue;
            }
            done.push(b'/');
            done.extend(name);
            restrictions.check_step(&done)?;
            let is_last = left.is_empty();
            if is_last && (follow == Follow::Never || (follow == Follow::BeforeSlash && !has_slash))
            {
                break;
            }
            if is_last && let Some(Special::Descriptor(id)) = self.descriptor_link(&done) {
                restrictions.check_link(&done)?;
                return Ok(self.place_of(id));
            }
            let dots_follow = left.last().is_some_and(|next| next == b"." || next == b"..");
            match self.entry(&done, dots_follow) {
                Entry::Link(_) if links == LINKS_MAX => return fail(libc::ELOOP),
                Entry::Link(target) => {
                    restrictions.check_link(&done)?;
                    links += 1;
                    has_slash |= is_last && target.ends_with(b"/");
                    done = if target.starts_with(b"/") {
                        restrictions.root()?
                    } else {
                        done[..start].to_vec()
                    };
                    left.extend(split(&target));
                }
                Entry::Directory => {}
                _ if is_last => {}
                Entry::Missing(error) => {
                    self.report_if_hidden(&done, path);
                    return fail(error);
                }
                Entry::Closed => return fail(libc::EACCES),
                Entry::File | Entry::Other => return fail(ENOTDIR),
            }
        }
        if done.is_empty() {
            done.push(b'/');
        }
        let location = self.locate(&done);
        if matches!(location, Location::Special(Special::Missing)) {
            self.report_if_hidden(&done, path);
        }
        if matches!(&location, Location::Own(real) if real.len() >= libc::PATH_MAX as usize - 1) {
            return unsupported("for a file whose whole path has about 4,096 bytes or more");
        }
        let unaliased = self.files.paths.aliases.real_path(&done);
        Ok(Place { location, path: done, has_slash, last_dots, unaliased })
    }

    /// Refuses to change a file of the real machine. If an ordinary user could not change it either, the call fails with
    /// `error`. Otherwise real nodes would share the file, so the run has no verdict.
    pub(super) fn refuse_change<T>(&mut self, path: &[u8], error: Errno) -> CallResult<T> {
        if self.files.paths.is_protected(path) {
            let path = as_path(path).display();
            return self.deny(format!("a change of `{path}` outside of its folders"), error);
        }
        self.report_unsupported(format!(
            "changes `{}`, which all nodes would share: keep data in the node's own folder, and other \
             files in TMPDIR",
            as_path(path).display(),
        ));
        fail(libc::EROFS)
    }
}
