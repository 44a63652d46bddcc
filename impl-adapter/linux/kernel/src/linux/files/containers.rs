//! The files that the processes of a container see.
//!
//! Each mount has a *base*, which is an image or a real folder, and never changes. The container's own files lie over
//! that, at their whole paths, in the node's disk or in a temporary folder. `adoption.rs` gives the container its own
//! copy of a file before the first change. A name of the base that the container has removed is *hidden*.

use super::aliases::is_output;
use super::paths::{BASE, Location, as_path, below, parent};
use crate::Output;
use crate::linux::calls::clock::Timespec;
use crate::linux::host::used_files::FileUse;
use crate::linux::{CallResult, Kernel, emit, fail};
use schism_linux_types::{
    Base, Container, ImageFile, ImageRoot, Listing, Mount, SharedUse, SharedUseKind,
};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::rc::Rc;
use std::{fs, io};

/// The index of the node's own container, if it has one.
pub(crate) const OWN_CONTAINER: usize = 0;
/// The files that an engine makes up for a container. The other ones in `/etc` come from the image.
pub(super) const ENGINE_FILES: [&[u8]; 3] = [b"/etc/hostname", b"/etc/hosts", b"/etc/resolv.conf"];
/// The folders on the way to the files that the kernel makes up.
const KERNEL_FOLDERS: [&[u8]; 5] = [b"/dev", b"/etc", b"/proc", b"/sys", b"/usr/lib"];

/// A file of the base of a mount.
pub(crate) struct BaseFile {
    /// Its `number` is that of the kernel.
    pub attributes: ImageFile,
    pub modified: Timespec,
    /// A real file that has its content, or that can stand for it if it has none.
    pub real: Vec<u8>,
}

/// The state of one container.
pub(super) struct View {
    pub container: Rc<Container>,
    /// The real folder of the node's disk, if the container keeps its files there.
    disk: Option<Vec<u8>>,
    /// The real folder for its other files.
    temporary: Vec<u8>,
    pub hidden: BTreeSet<Vec<u8>>,
    /// The files of the bases that were looked up, and that the container still has.
    pub unchanged: BTreeMap<Vec<u8>, Rc<BaseFile>>,
    reported: BTreeSet<(SharedUseKind, Vec<u8>)>,
    shared_sources: BTreeSet<String>,
}

#[derive(Default)]
pub(crate) struct Containers {
    pub(super) views: Vec<View>,
    /// That of the running process.
    pub current: Option<usize>,
    listings: BTreeMap<ImageRoot, BTreeMap<u64, Listing>>,
    /// The version of the files on the disk; see [`ContainerMark::Version`](schism_files_core::ContainerMark).
    pub(super) version: u8,
    pub(super) shared_sources: BTreeSet<String>,
}

fn names_of(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty())
}

impl View {
    pub(super) fn mount_index(&self, path: &[u8]) -> usize {
        let mounts = &self.container.mounts;
        mounts.iter().rposition(|mount| below(path, mount.path.as_bytes()).is_some()).unwrap_or(0)
    }

    pub(super) fn mount(&self, path: &[u8]) -> &Mount {
        &self.container.mounts[self.mount_index(path)]
    }

    pub(super) fn is_on_disk(&self, path: &[u8]) -> bool {
        self.disk.is_some() && !self.mount(path).is_temporary && !self.is_shared(path)
    }

    /// Whether other containers see the changes at this path.
    pub(super) fn is_shared(&self, path: &[u8]) -> bool {
        !self.shared_sources.is_empty()
            && self
                .mount(path)
                .shared_as
                .as_ref()
                .is_some_and(|it| self.shared_sources.contains(it))
    }

    /// The real folder of the container's own files: the node's disk, or else the temporary one.
    pub(super) fn own_folder(&self, is_on_disk: bool) -> &[u8] {
        self.disk.as_ref().filter(|_| is_on_disk).unwrap_or(&self.temporary)
    }

    pub(super) fn own_path(&self, path: &[u8]) -> Vec<u8> {
        [self.own_folder(self.is_on_disk(path)), path].concat()
    }

    fn is_hidden(&self, path: &[u8]) -> bool {
        let start = self.mount(path).path.len();
        let ends =
            (start + 1..=path.len()).filter(|end| path.get(*end).is_none_or(|it| *it == b'/'));
        !self.hidden.is_empty() && ends.into_iter().any(|end| self.hidden.contains(&path[..end]))
    }

    /// Forgets which names of the image were removed outside of volumes.
    pub(super) fn show_root_again(&mut self) {
        let hidden = std::mem::take(&mut self.hidden).into_iter();
        self.hidden = hidden.filter(|path| self.mount_index(path) != 0).collect();
    }

    /// Whether a mount is at this path or below it.
    pub(super) fn holds_mount(&self, path: &[u8]) -> bool {
        self.container.mounts.iter().any(|mount| below(mount.path.as_bytes(), path).is_some())
    }

    /// The folders that exist even if no base has them, together with their parents.
    fn needed_folders(&self) -> impl Iterator<Item = &[u8]> {
        let mounts = self.container.mounts.iter().map(|mount| mount.path.as_bytes());
        mounts.chain([self.container.directory.as_bytes()]).chain(KERNEL_FOLDERS)
    }
}

impl Containers {
    /// Returns the index of the container with this name and version, which is added if it is new.
    pub(super) fn add(
        &mut self,
        container: &Container,
        disk: Option<Vec<u8>>,
        folder: &[u8],
    ) -> io::Result<usize> {
        if let Some(index) = self.views.iter().position(|it| {
            (&it.container.name, it.container.is_upgraded)
                == (&container.name, container.is_upgraded)
        }) {
            return Ok(index);
        }
        let temporary = [folder, format!("/container{}", self.views.len()).as_bytes()].concat();
        fs::create_dir_all(as_path(&temporary))?;
        let (hidden, unchanged, reported) = Default::default();
        let container = Rc::new(container.clone());
        self.views.push(View {
            container,
            disk,
            temporary,
            hidden,
            unchanged,
            reported,
            shared_sources: self.shared_sources.clone(),
        });
        Ok(self.views.len() - 1)
    }

    /// The container that decides about a path of the running process. The machine's own folders are the same for all.
    pub(super) fn index_for(&self, path: &[u8]) -> Option<usize> {
        self.current.filter(|_| {
            below(path, BASE).is_none()
                || below(path, schism_linux_types::FOLDER.as_bytes()).is_some()
        })
    }

    pub(super) fn view_for(&self, path: &[u8]) -> Option<&View> {
        self.index_for(path).map(|index| &self.views[index])
    }

    pub(crate) fn get(&self, index: usize) -> Rc<Container> {
        Rc::clone(&self.views[index].container)
    }

    fn listing(&mut self, image: &ImageRoot, number: u64) -> io::Result<&Listing> {
        if self.listings.get(image).is_none_or(|known| !known.contains_key(&number)) {
            self.listings.entry(image.clone()).or_default().insert(number, image.list(number)?);
        }
        Ok(&self.listings[image][&number])
    }

    fn find_in_image(
        &mut self,
        image: &ImageRoot,
        folder: &str,
        rest: &[u8],
    ) -> io::Result<Option<ImageFile>> {
        let names = names_of(folder.as_bytes()).chain(names_of(rest));
        ImageRoot::walk(names, |number, name| Ok(self.listing(image, number)?.get(name).cloned()))
    }
}

impl Kernel {
    /// Where a path of the running process leads, if its container decides that.
    pub(super) fn locate_in_container(&mut self, path: &[u8]) -> Option<Location> {
        let index = self.files.containers.index_for(path)?;
        let view = &self.files.containers.views[index];
        if let Some(file) = view.unchanged.get(path) {
            return Some(Location::Base(Rc::clone(file)));
        }
        if view.mount_index(path) == 0
            && (parent(path) != b"/etc" || ENGINE_FILES.contains(&path))
            && let Some(special) = self.special_file(path)
        {
            return Some(Location::Special(special));
        }
        let real = view.own_path(path);
        self.report_shared_use(path, SharedUseKind::Lookup);
        match self.base_file(index, path) {
            Some(file) if rustix::fs::lstat(&real[..]).is_err() => {
                let file = Rc::new(file);
                self.files.containers.views[index]
                    .unchanged
                    .insert(path.to_vec(), Rc::clone(&file));
                Some(Location::Base(file))
            }
            _ => Some(Location::Own(real)),
        }
    }

    /// The file that the base of its mount has at a path, unless that is hidden.
    pub(super) fn base_file(&mut self, index: usize, path: &[u8]) -> Option<BaseFile> {
        let view = &self.files.containers.views[index];
        if view.is_hidden(path) {
            return None;
        }
        let is_needed = view.needed_folders().any(|folder| below(folder, path).is_some());
        let container = Rc::clone(&view.container);
        let mount = &container.mounts[view.mount_index(path)];
        let rest = &path[mount.path.len()..];
        let found = match &mount.base {
            Base::Empty => None,
            Base::Image(image, folder) => {
                let found = self.files.containers.find_in_image(image, folder, rest);
                self.or_give_up(found).map(|file| {
                    let real = image.content(file.number).into_os_string().into_vec();
                    let modified = Timespec { seconds: file.modified as i64, nanoseconds: 0 };
                    let number = self.files.special_number(&real);
                    let has_content =
                        matches!(file.kind(), ImageFile::REGULAR | ImageFile::DIRECTORY);
                    let real = if has_content { real } else { b"/".into() };
                    BaseFile { attributes: ImageFile { number, ..file }, modified, real }
                })
            }
            Base::Host(real) => {
                let [user, group] = mount.owner;
                let owner =
                    [user.unwrap_or(container.user.id), group.unwrap_or(container.user.group)];
                let real = [real.as_os_str().as_bytes(), rest].concat();
                self.files.paths.uses.push(FileUse::AliasLookup(real.clone()));
                self.host_file(real, owner)
            }
        };
        found.or_else(|| {
            let permissions = if mount.is_temporary && rest.is_empty() { 0o1777 } else { 0o755 };
            is_needed.then(|| {
                let number =
                    self.files.special_number(&[container.name.as_bytes(), b":", path].concat());
                let attributes = ImageFile {
                    number,
                    mode: ImageFile::DIRECTORY | permissions,
                    ..ImageFile::default()
                };
                BaseFile { attributes, modified: Timespec::new(0), real: b"/".into() }
            })
        })
    }

    /// An image that cannot be read leaves the run without a verdict.
    fn or_give_up<T: Default>(&mut self, result: io::Result<T>) -> T {
        result.unwrap_or_else(|error| {
            self.report_unsupported(format!("cannot read its unpacked image: {error}"));
            T::default()
        })
    }

    /// A real file gets the given owner, since its real one differs between computers.
    pub(super) fn host_file(&mut self, real: Vec<u8>, [user, group]: [u32; 2]) -> Option<BaseFile> {
        let path = as_path(&real);
        let data = fs::symlink_metadata(path).ok()?;
        let target = data.is_symlink().then(|| fs::read_link(path).ok()).flatten();
        let attributes = ImageFile {
            number: self.files.number_of(data.dev(), data.ino()),
            mode: data.mode(),
            user,
            group,
            size: data.len(),
            modified: 0,
            links: 1,
            target: target.unwrap_or_default().into_os_string().into_vec(),
        };
        let modified = Timespec { seconds: data.mtime(), nanoseconds: data.mtime_nsec() };
        let real = if data.is_file() || data.is_dir() { real } else { b"/".into() };
        Some(BaseFile { attributes, modified, real })
    }

    /// The names that a directory has besides the container's own files, each with its kind for `getdents`.
    pub(super) fn base_names(&mut self, folder: &[u8]) -> BTreeMap<Vec<u8>, u8> {
        let Some(index) = self.files.containers.index_for(folder) else { return BTreeMap::new() };
        let view = &self.files.containers.views[index];
        let folder = folder.strip_suffix(b"/").unwrap_or(folder);
        let container = Rc::clone(&view.container);
        let mount = &container.mounts[view.mount_index(folder)];
        let rest = &folder[mount.path.len()..];
        let needed = view.needed_folders().chain(ENGINE_FILES);
        let needed = needed.filter_map(|path| names_of(below(path, folder)?).next());
        let needed: Vec<Vec<u8>> = needed.map(Vec::from).collect();
        let mut names = BTreeMap::new();
        match &mount.base {
            Base::Empty => {}
            Base::Image(image, top) => {
                let containers = &mut self.files.containers;
                let found = containers.find_in_image(image, top, rest).and_then(|file| {
                    let Some(file) = file.filter(|it| it.kind() == ImageFile::DIRECTORY) else {
                        return Ok(());
                    };
                    let entries = containers.listing(image, file.number)?.iter();
                    names.extend(
                        entries.map(|(name, file)| (name.clone(), (file.kind() >> 12) as u8)),
                    );
                    Ok(())
                });
                self.or_give_up(found);
            }
            Base::Host(real) => {
                let real = [real.as_os_str().as_bytes(), rest].concat();
                let entries = fs::read_dir(as_path(&real)).into_iter().flatten().flatten();
                let entries = entries.map(|entry| entry.file_name().into_vec());
                names.extend(
                    entries
                        .filter(|name| !is_output(&real, name))
                        .map(|name| (name, libc::DT_UNKNOWN)),
                );
                self.files.paths.uses.push(FileUse::Listing(real));
            }
        }
        names.extend(needed.into_iter().map(|name| (name, libc::DT_UNKNOWN)));
        let view = &self.files.containers.views[index];
        names.retain(|name, _| !view.is_hidden(&[folder, b"/", name].concat()));
        names
    }

    /// Tells the test once that a path in a folder which other containers have, too, was used.
    pub(super) fn report_shared_use(&mut self, path: &[u8], kind: SharedUseKind) {
        let Some(index) = self.files.containers.index_for(path) else { return };
        let view = &mut self.files.containers.views[index];
        let container = Rc::clone(&view.container);
        let mount = &container.mounts[view.mount_index(path)];
        if let Some(name) = &mount.shared_as
            && !self.files.volumes.is_replaying
            && view.reported.insert((kind, path.to_vec()))
        {
            let path = format!("{name}{}", String::from_utf8_lossy(&path[mount.path.len()..]));
            emit(Output::Shared(SharedUse { path, kind, container: container.name.clone() }));
        }
    }

    /// Fails if the mount of a path refuses changes.
    pub(super) fn check_writable(&self, path: &[u8]) -> CallResult {
        let is_read_only =
            self.files.containers.view_for(path).is_some_and(|view| view.mount(path).is_read_only);
        if is_read_only && !self.files.volumes.is_replaying { fail(libc::EROFS) } else { Ok(()) }
    }

    /// Fails if two paths are in different mounts of a container.
    pub(super) fn check_same_mount(&self, paths: [&[u8]; 2]) -> CallResult {
        let [one, other] =
            paths.map(|path| Some(self.files.containers.view_for(path)?.mount_index(path)));
        if one == other { Ok(()) } else { fail(libc::EXDEV) }
    }
}
