//! Creates, removes, renames and lists the names in directories.

use super::content::OpenFile;
use super::open::real_link;
use super::overlay::Change;
use super::paths::{
    AtFlags, DELETED, Entry, Follow, Location, Place, WORKING_DIRECTORY, as_path, below, parent,
};
use super::special::Special;
use super::{FIRST, Files, Recorded, SECOND};
use crate::linux::calls::clock::Clock;
use crate::linux::calls::descriptors::{Descriptor, ObjectId};
use crate::linux::host::used_files::FileUse;
use crate::linux::{CallResult, Kernel, emit, fail};
use crate::volume::Edit;
use libc::{DT_DIR, EBUSY, EINVAL, ENOENT, ENOTDIR, EXDEV};
use rustix::fs::{CWD, FileType, Mode, RenameFlags, Stat};
use schism_base::disk_call::DiskCall;
use schism_files_core::Operation;
use schism_linux_trap::{Pointer, bytes_of};
use schism_linux_types::SharedUseKind;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;

const HERE: u64 = libc::AT_FDCWD as u64;

impl Files {
    /// The number for a name of a listing that the real directory lacks.
    fn number_at(&mut self, path: &[u8]) -> u64 {
        let overlay = &self.paths.overlay;
        match overlay.has(path).then(|| rustix::fs::lstat(overlay.real_path(path))) {
            Some(Ok(status)) => self.number(&status),
            _ => self.special_number(path),
        }
    }

    /// Records a new FIFO or socket on the disk. The recorder leaves it out, since it holds no data.
    pub(super) fn add_special(&mut self, real: &[u8], status: &Stat) -> CallResult {
        let (directory, file) =
            (self.number(&rustix::fs::lstat(parent(real))?), self.number(status));
        let name = as_path(real).file_name().unwrap_or_default().to_owned();
        self.folder.apply(Operation::Create { directory, name, file, mode: status.st_mode });
        Ok(())
    }
}

impl Kernel {
    /// Whether a path is the top of one of the node's folders. A container has mounts of its own.
    fn is_own_folder(&self, path: &[u8]) -> bool {
        self.files.containers.index_for(path).is_none() && self.files.paths.is_mount(path)
    }

    /// Resolves a name that a call changes.
    fn find_name(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        change: Change,
    ) -> CallResult<Place> {
        let mut place = self.resolve_path(directory, &self.read_path(path)?, Follow::Never)?;
        self.copy_before_change(&mut place, change)?;
        Ok(place)
    }

    /// The real path of a name that may be removed.
    fn old_name(&mut self, place: &Place) -> CallResult<Vec<u8>> {
        match &place.location {
            _ if self.is_own_folder(&place.path) => fail(EBUSY),
            Location::Own(_) => Ok(place.real()),
            Location::Host => match *self.files.paths.host_entry(&place.path) {
                Entry::Missing(error) => fail(error),
                _ => self.refuse_change(&place.path, libc::EACCES),
            },
            Location::Special(Special::Missing) => fail(ENOENT),
            _ => fail(libc::EACCES),
        }
    }

    /// Adds a name with a call that the recorder sees as `mknod`, which covers all kinds of files. `mode` has the kind
    /// and the wanted permissions, and `create` gets the real ones.
    fn create_name(
        &mut self,
        place: &Place,
        mode: u32,
        create: &dyn Fn(&[u8], Mode) -> rustix::io::Result<()>,
    ) -> CallResult<u64> {
        let Location::Own(exact) = &place.location else { return self.refuse_new_name(place) };
        let kind = mode & libc::S_IFMT;
        let shared =
            if kind == libc::S_IFDIR { SharedUseKind::NewFolder } else { SharedUseKind::Change };
        self.check_new_name(place)?;
        self.adopt_parent(&place.path, shared)?;
        let mask = if kind == libc::S_IFLNK { 0 } else { self.processes.current().settings.umask };
        let mode = Mode::from_bits_retain(self.expect_new_file(
            &place.path,
            parent(exact),
            kind,
            mode & 0o7777 & !mask,
        ));
        self.files.paths.needs_lookups |= kind == libc::S_IFDIR && !mode.contains(Mode::XUSR);
        let real = place.real();
        let call =
            Recorded { number: libc::SYS_mknodat, arguments: &[HERE, FIRST], texts: &[&real] };
        self.record(&call, &mut |_| create(&real, mode).and(Ok(0)))?;
        self.touch_parent(&real);
        let status = rustix::fs::lstat(&exact[..])?;
        self.files.note_new_file(&place.path, &status);
        let number = self.files.number(&status);
        let is_special = matches!(status.st_mode & libc::S_IFMT, libc::S_IFIFO | libc::S_IFSOCK);
        if is_special && self.files.is_on_disk(&place.path) {
            self.files.add_special(exact, &status)?;
            self.files.emit_operations(self.read_clock(Clock::Wall), emit);
        }
        self.touch(number);
        self.announce_creation(place);
        self.publish_creation(&place.path)?;
        Ok(number)
    }

    /// mkdirat(2).
    pub(crate) fn sys_mkdirat(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        mode: u32,
    ) -> CallResult {
        let place = self.find_name(directory, path, Change::Create)?;
        let mode = libc::S_IFDIR | mode & 0o7777;
        self.create_name(&place, mode, &|real, mode| rustix::fs::mkdir(real, mode)).map(drop)
    }

    /// mknodat(2).
    pub(crate) fn sys_mknodat(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        mode: u32,
    ) -> CallResult {
        let kind = match mode & libc::S_IFMT {
            0 | libc::S_IFREG => FileType::RegularFile,
            libc::S_IFIFO => FileType::Fifo,
            libc::S_IFSOCK => FileType::Socket,
            _ => return fail(libc::EPERM),
        };
        let place = self.find_name(directory, path, Change::Create)?;
        let mode = kind.as_raw_mode() | mode & 0o7777;
        self.files.attributes.has_fifos |= kind == FileType::Fifo;
        self.create_name(&place, mode, &|real, mode| rustix::fs::mknodat(CWD, real, kind, mode, 0))
            .map(drop)
    }

    /// Creates the name of a Unix socket, and returns its number. No real socket is behind it.
    pub(crate) fn create_socket_file(&mut self, path: &[u8]) -> CallResult<u64> {
        let mut place = self.resolve_path(WORKING_DIRECTORY, path, Follow::Never)?;
        if self.files.containers.current.is_none() && self.files.paths.hide_host_file(&place.path) {
            place.location = self.locate(&place.path);
        }
        self.copy_before_change(&mut place, Change::Create)?;
        let create = |real: &[u8], mode| rustix::fs::mknodat(CWD, real, FileType::Socket, mode, 0);
        match self.create_name(&place, libc::S_IFSOCK | 0o777, &create) {
            Err(crate::linux::Interruption::Error(libc::EEXIST)) => fail(libc::EADDRINUSE),
            result => result,
        }
    }

    /// The number of the file at this path. The sockets of the real machine do not exist here.
    pub(crate) fn find_socket_file(&mut self, path: &[u8]) -> CallResult<u64> {
        let place = self.resolve_path(WORKING_DIRECTORY, path, Follow::Always)?;
        match place.location {
            Location::Own(_) => {
                let number = self.files.number(&rustix::fs::lstat(place.real())?);
                self.check_volume_access(&place.path, libc::W_OK)?;
                self.check_own_channel(number)
            }
            // glibc looks for the daemon that caches names, and does without it.
            Location::Host
                if *self.files.paths.host_entry(&place.path) == Entry::Other
                    && !place.path.ends_with(b"/nscd/socket") =>
            {
                let path = as_path(&place.path).display();
                self.hide(&format!("the socket `{path}` of the real machine"), ENOENT)
            }
            _ => fail(ENOENT),
        }
    }

    /// symlinkat(2).
    pub(crate) fn sys_symlinkat(
        &mut self,
        target: Pointer<u8>,
        directory: Descriptor,
        path: Pointer<u8>,
    ) -> CallResult {
        let target = self.read_path(target)?;
        let place = self.find_name(directory, path, Change::Create)?;
        self.files.paths.needs_lookups = true;
        self.create_name(&place, libc::S_IFLNK | 0o777, &|real, _| {
            rustix::fs::symlink(&target[..], real)
        })
        .map(drop)
    }

    /// linkat(2).
    pub(crate) fn sys_linkat(
        &mut self,
        old_directory: Descriptor,
        old_path: Pointer<u8>,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: AtFlags,
    ) -> CallResult {
        let lookup = if flags.has(AtFlags::FOLLOW) { flags } else { flags | AtFlags::NO_FOLLOW };
        let mut old = self.find_place(old_directory, old_path, lookup)?;
        let is_directory = self.status_of(&old)?.mode & libc::S_IFMT == libc::S_IFDIR;
        let new = self.find_name(directory, path, Change::Create)?;
        let Location::Own(exact) = &new.location else { return self.refuse_new_name(&new) };
        self.check_same_mount([&old.path, &new.path])?;
        self.check_link_source(&old)?;
        self.check_new_name(&new)?;
        self.adopt_parent(&new.path, SharedUseKind::Change)?;
        self.adopt(&mut old)?;
        if self.files.paths.overlay.has(&new.path) {
            if matches!(old.location, Location::Object(id) if self.is_real_file(id)) {
                old = self.resolve_for_kernel(&old.path, Follow::Never)?;
            }
            self.copy_before_change(&mut old, Change::Edit)?;
        }
        let (from, follow) = match old.location {
            Location::Own(_) => (old.real(), rustix::fs::AtFlags::empty()),
            Location::Object(id) if self.file(id)?.is_own => {
                (real_link(&self.file(id)?.file), rustix::fs::AtFlags::SYMLINK_FOLLOW)
            }
            // Linux refuses any directory, but first checks the new name.
            _ if is_directory => (parent(exact).to_vec(), rustix::fs::AtFlags::empty()),
            _ => return fail(EXDEV),
        };
        let to = new.real();
        let arguments = [HERE, FIRST, HERE, SECOND, follow.bits().into()];
        let call =
            Recorded { number: libc::SYS_linkat, arguments: &arguments, texts: &[&from, &to] };
        self.record(&call, &mut |_| {
            rustix::fs::linkat(CWD, &from[..], CWD, &to[..], follow).and(Ok(0))
        })?;
        self.touch_parent(&to);
        self.announce_creation(&new);
        if rustix::fs::lstat(&to[..])?.st_nlink == 1 {
            return self.publish_creation(&new.path);
        }
        self.publish_new_name([&old.path, &new.path], &|from| Edit::Link { from });
        Ok(())
    }

    /// unlinkat(2).
    pub(crate) fn sys_unlinkat(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: AtFlags,
    ) -> CallResult {
        let mut place = self.find_name(directory, path, Change::Edit)?;
        let removes_directory = flags == AtFlags::REMOVE_DIRECTORY;
        match place.last_dots {
            _ if !removes_directory && flags != AtFlags::NONE => return fail(EINVAL),
            Some(_) if !removes_directory => return fail(libc::EISDIR),
            Some(b".") => return fail(EINVAL),
            Some(_) => return fail(libc::ENOTEMPTY),
            None => {}
        }
        if removes_directory {
            self.claim_empty_directory(&mut place)?;
        } else if self.is_writable_directory(&place) {
            return fail(libc::EISDIR);
        } else {
            self.files.doubts.remove(&place.path);
        }
        if self.status_of(&place).is_ok() {
            self.may_fail_at(DiskCall::Removal, &place.path)?;
        }
        self.remove_name(&place, removes_directory)
    }

    pub(super) fn remove_name(&mut self, place: &Place, is_directory: bool) -> CallResult {
        let watched = self.find_watched(place);
        if !self.prepare_removal(place, is_directory)? {
            let real = self.old_name(place)?;
            let flags = if is_directory {
                rustix::fs::AtFlags::REMOVEDIR
            } else {
                rustix::fs::AtFlags::empty()
            };
            let call =
                Recorded { number: libc::SYS_unlinkat, arguments: &[HERE, FIRST], texts: &[&real] };
            self.record(&call, &mut |_| rustix::fs::unlinkat(CWD, &real[..], flags).and(Ok(0)))?;
            self.touch_parent(&real);
        }
        self.publish(&place.path, Edit::Remove { is_directory });
        self.move_open_paths(&place.path, &[&place.path[..], DELETED].concat());
        watched.into_iter().for_each(|file| self.announce_removal(&place.path, file));
        Ok(())
    }

    /// `renameat2`; see rename(2).
    pub(crate) fn sys_renameat2(
        &mut self,
        old_directory: Descriptor,
        old_path: Pointer<u8>,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: u32,
    ) -> CallResult {
        let mut old = self.find_name(old_directory, old_path, Change::Edit)?;
        let mut new = self.find_name(directory, path, Change::Edit)?;
        if old.last_dots.or(new.last_dots).is_none() {
            if self.status_of(&old).is_ok() {
                self.may_fail_at(DiskCall::Rename, &old.path)?;
            }
            self.prepare_real_rename(&mut old, &mut new, flags)?;
        }
        self.rename(old, new, flags)
    }

    pub(super) fn rename(&mut self, mut old: Place, mut new: Place, flags: u32) -> CallResult {
        let is_own = |place: &Place| matches!(place.location, Location::Own(_));
        if old.last_dots.or(new.last_dots).is_some() || self.is_own_folder(&new.path) {
            return fail(EBUSY);
        }
        self.prepare_rename(&mut old, &mut new, flags)?;
        if is_own(&old) && !is_own(&new) {
            return self.status_of(&old).and_then(|_| self.refuse_change(&new.path, libc::EACCES));
        }
        let from = self.old_name(&old)?;
        let to = new.real();
        let arguments = [HERE, FIRST, HERE, SECOND, flags.into()];
        let call =
            Recorded { number: libc::SYS_renameat2, arguments: &arguments, texts: &[&from, &to] };
        let flags = RenameFlags::from_bits_retain(flags);
        let [moved, other] = [&old, &new].map(|place| self.find_watched(place));
        let inodes = [&from, &to].map(|real| rustix::fs::lstat(&real[..]).map(|it| it.st_ino));
        self.record(&call, &mut |_| {
            rustix::fs::renameat_with(CWD, &from[..], CWD, &to[..], flags).and(Ok(0))
        })?;
        self.forget_doubt(&new.path);
        // Nothing happens if both names lead to one file.
        if inodes[0] == inodes[1] {
            return Ok(());
        }
        self.touch_parent(&from);
        self.touch_parent(&to);
        self.publish_new_name([&old.path, &new.path], &|from| Edit::Rename {
            from,
            flags: flags.bits(),
        });
        let replaced = [&new.path[..], DELETED].concat();
        let swap: &[u8] = b"/ (exchanged)";
        let exchanges = flags.contains(RenameFlags::EXCHANGE);
        self.move_open_paths(&new.path, if exchanges { swap } else { &replaced });
        self.move_open_paths(&old.path, &new.path);
        if let Some(file) = moved {
            self.announce_rename([&old.path, &new.path], file, other.filter(|_| !exchanges));
        }
        if exchanges {
            self.move_open_paths(swap, &old.path);
            other.into_iter().for_each(|it| self.announce_rename([&new.path, &old.path], it, None));
        }
        Ok(())
    }

    /// Lets open files and working directories follow a name.
    fn move_open_paths(&mut self, old: &[u8], new: &[u8]) {
        let moved = |path: &[u8]| below(path, old).map(|rest| [new, rest].concat());
        let container = self.files.containers.index_for(old);
        self.files.volumes.move_paths(container, &moved);
        for id in self.descriptors.open_objects() {
            if let Ok(file) = self.file(id)
                && (file.container == container || container.is_none())
                && let Some(path) = moved(&file.path)
            {
                file.path = path;
            }
        }
        let processes = self.processes.all.values_mut();
        for process in processes.filter(|it| container.is_none() || it.container == container) {
            if let Some(path) = moved(process.directory.as_os_str().as_bytes()) {
                process.directory = std::ffi::OsString::from_vec(path).into();
            }
        }
    }

    /// readlinkat(2).
    pub(crate) fn sys_readlinkat(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        buffer: Pointer<u8>,
        size: i32,
    ) -> CallResult<usize> {
        let size = usize::try_from(size).ok().filter(|size| *size > 0).ok_or(EINVAL)?;
        let place = self.find_place(directory, path, AtFlags::NO_FOLLOW | AtFlags::EMPTY_PATH)?;
        let mut target = match place.location {
            Location::Own(_) | Location::Host => {
                rustix::fs::readlink(place.real(), Vec::new())?.into_bytes()
            }
            Location::Base(file) if file.attributes.target.is_empty() => return fail(EINVAL),
            Location::Base(file) => file.attributes.target.clone(),
            Location::Object(id) => {
                let open = self.file(id).map_err(|_| ENOENT)?;
                match &open.base {
                    Some(file) if file.attributes.target.is_empty() => return fail(ENOENT),
                    Some(file) => file.attributes.target.clone(),
                    None => rustix::fs::readlinkat(&open.file, "", Vec::new())?.into_bytes(),
                }
            }
            Location::Special(Special::Link(target)) => target,
            Location::Special(Special::Descriptor(id)) => self.describe_object(id),
            Location::Special(Special::Missing) => return fail(ENOENT),
            Location::Special(_) => return fail(EINVAL),
        };
        target.truncate(size);
        self.memory.write_bytes(buffer, &target)?;
        Ok(target.len())
    }

    /// The canonical path of a directory that the process may enter.
    pub(crate) fn find_directory(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: AtFlags,
    ) -> CallResult<PathBuf> {
        let place = self.find_place(directory, path, flags)?;
        let mode = self.status_of(&place)?.mode;
        if mode & libc::S_IFMT != libc::S_IFDIR {
            return fail(ENOTDIR);
        } else if mode & libc::S_IXUSR == 0 && self.files.containers.current.is_none() {
            return fail(libc::EACCES);
        }
        self.check_volume_access(&place.path, libc::X_OK)?;
        Ok(as_path(&place.path).into())
    }

    /// chdir(2), and `fchdir` without a path.
    pub(crate) fn change_directory(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: AtFlags,
    ) -> CallResult {
        self.processes.current().directory = self.find_directory(directory, path, flags)?;
        Ok(())
    }

    /// getcwd(2).
    pub(crate) fn sys_getcwd(&mut self, buffer: Pointer<u8>, size: usize) -> CallResult<usize> {
        let directory = self.processes.current().directory.as_os_str().as_bytes();
        let path = [directory, &[0]].concat();
        if directory.ends_with(DELETED) {
            return fail(ENOENT);
        } else if path.len() > size {
            return fail(libc::ERANGE);
        }
        self.memory.write_bytes(buffer, &path)?;
        Ok(path.len())
    }

    /// getdents64(2), or `getdents` if `is_old` is set. The entries are those at the first call, as POSIX allows.
    pub(crate) fn pass_entries(
        &mut self,
        descriptor: Descriptor,
        buffer: Pointer<u8>,
        size: u32,
        is_old: bool,
    ) -> CallResult<usize> {
        let id = self.descriptors.find(descriptor)?;
        let file = self.file(id).ok().filter(|file| file.is_directory).ok_or(ENOTDIR)?;
        if file.path.ends_with(DELETED) {
            return fail(ENOENT);
        }
        if file.listing.as_ref().is_none_or(|(entries, next)| *next < entries.len()) {
            self.may_fail(DiskCall::Listing, id)?;
        }
        let (entries, mut next) = match self.file(id)?.listing.take() {
            Some(listing) => listing,
            None => (self.read_entries(id)?, 0),
        };
        let mut bytes = Vec::new();
        while let Some(entry) =
            entries.get(next).filter(|it| bytes.len() + it.len() <= size as usize)
        {
            let kind = bytes.len() + std::mem::offset_of!(libc::dirent64, d_type);
            bytes.extend_from_slice(entry);
            if is_old {
                // The old structure has the kind of the file in its last byte.
                bytes[kind..].rotate_left(1);
            }
            next += 1;
        }
        let fits = !bytes.is_empty() || next >= entries.len();
        self.file(id)?.listing = Some((entries, next));
        self.announce(id, libc::IN_ACCESS);
        self.memory.write_bytes(buffer, &bytes)?;
        if fits { Ok(bytes.len()) } else { fail(EINVAL) }
    }

    /// Adds the names that the real directory behind an open one lacks.
    fn add_further_names(
        &mut self,
        directory: &OpenFile,
        found: &mut Vec<(Vec<u8>, Option<u64>, u8)>,
    ) {
        let mut further = if directory.container.is_some() {
            self.report_shared_use(&directory.path, SharedUseKind::Listing);
            self.base_names(&directory.path)
        } else {
            let paths = &mut self.files.paths;
            if !directory.is_own && !directory.is_special {
                paths.uses.push(FileUse::Listing(paths.host_path(&directory.path)));
                paths.merge_names(&directory.path, found);
            }
            if !self.files.paths.is_mount(&directory.path) {
                self.verify_known_names(&directory.path);
            }
            let paths = &self.files.paths;
            let names = paths.further_names(&directory.path).into_iter();
            names.map(|name| (name, libc::DT_UNKNOWN)).collect()
        };
        found.iter().for_each(|(name, ..)| _ = further.remove(name));
        found.extend(further.into_iter().map(|(name, kind)| (name, None, kind)));
    }

    /// Each entry of a directory as a `struct linux_dirent64`. As on ext4, a hash of the names orders them.
    fn read_entries(&mut self, id: ObjectId) -> CallResult<Vec<Vec<u8>>> {
        let directory = self.file(id)?.clone();
        // The name, the real inode and the kind.
        let mut found: Vec<(Vec<u8>, Option<u64>, u8)> = Vec::new();
        if directory.is_special {
            let Some(Special::Directory(names)) = self.special_file(&directory.path) else {
                return fail(ENOENT);
            };
            found.extend([".", ".."].map(|dots| (dots.into(), None, DT_DIR)));
            found.extend(names.into_iter().map(|name| (name.into_bytes(), None, libc::DT_UNKNOWN)));
        } else if directory.base.is_some() {
            found.extend([".", ".."].map(|dots| (dots.into(), None, DT_DIR)));
        } else {
            for entry in rustix::fs::Dir::read_from(&directory.file)? {
                let entry = entry?;
                let kind = match entry.file_type() {
                    FileType::Unknown => libc::DT_UNKNOWN,
                    kind => (kind.as_raw_mode() >> 12) as u8,
                };
                found.push((entry.file_name().to_bytes().into(), Some(entry.ino()), kind));
            }
        }
        self.add_further_names(&directory, &mut found);
        let mix =
            |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        found.sort_by_cached_key(|(name, ..)| {
            (name != b".", name != b"..", name.iter().fold(0, mix))
        });
        let device = rustix::fs::fstat(&directory.file)?.st_dev;
        let mut entries = Vec::new();
        for (name, inode, kind) in found {
            let number = match inode {
                Some(inode) => self.files.number_of(device, inode),
                None => self.files.number_at(&[&directory.path[..], b"/", &name].concat()),
            };
            let number = self.files.attributes.shown_number(number);
            let length = (20 + name.len()).next_multiple_of(8);
            let head = [number + 2, entries.len() as u64 + 1];
            let mut entry =
                [bytes_of(&head), &(length as u16).to_ne_bytes(), &[kind], &name].concat();
            entry.resize(length, 0);
            entries.push(entry);
        }
        Ok(entries)
    }
}
