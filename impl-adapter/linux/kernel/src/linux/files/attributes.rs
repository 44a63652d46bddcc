//! The attributes of files; see inode(7). Those that Linux reports differently in each run are replaced:
//! inodes, devices, owners, times, and sizes on the disk.

use super::Files;
use super::containers::BaseFile;
use super::open::real_link;
use super::overlay::Change;
use super::paths::{AtFlags, Entry, Follow, Location, Place, below};
use super::special::Special;
use crate::Nanoseconds;
use crate::linux::calls::clock::{Clock, Timespec};
use crate::linux::calls::credentials::USER;
use crate::linux::calls::descriptors::{Body, Descriptor};
use crate::linux::calls::io::Device;
use crate::linux::{CallResult, Kernel, emit, fail};
use crate::survivors::CopyOrigin;
use libc::{EACCES, EINVAL, ENOENT, EPERM, S_IFCHR, S_IFDIR, S_IFMT};
use rustix::fs::{Access, Mode, Stat};
use schism_files_core::{Operation, Ownership};
use schism_linux_trap::{Plain, Pointer, plain_struct};
use std::collections::{BTreeMap, BTreeSet};

const BLOCK: u64 = 4096;
/// The size of the disk in blocks: 1 TiB.
const BLOCKS: u64 = 1 << 28;
/// Files that are not on the node's disk have numbers from this one on.
pub(super) const FOREIGN: u64 = 1 << 31;

plain_struct! {
    /// The status of a file, in the layout of `struct stat` on x86-64.
    pub(crate) struct Status {
        device: u64,
        inode: u64,
        links: u64,
        mode: u32,
        user: u32,
        group: u32,
        padding: u32,
        represented_device: u64,
        size: u64,
        block_size: u64,
        sectors: u64,
        accessed: Timespec,
        modified: Timespec,
        changed: Timespec,
        /// Linux leaves these fields unused, and so does a call that returns the structure.
        created: Timespec,
        unused: u64,
    }
}

plain_struct! {
    /// `struct statx`.
    pub(crate) struct ExtendedStatus {
        mask: u32,
        block_size: u32,
        attributes: u64,
        links: u32,
        user: u32,
        group: u32,
        mode: u32,
        inode: u64,
        size: u64,
        sectors: u64,
        known_attributes: u64,
        accessed: Timespec,
        created: Timespec,
        changed: Timespec,
        modified: Timespec,
        /// Each has its major and its minor number.
        represented_device: [u32; 2],
        device: [u32; 2],
        rest: [u64; 14],
    }
}

plain_struct! {
    /// `struct statfs`.
    pub(crate) struct DiskStatus {
        kind: u64,
        block_size: u64,
        blocks: u64,
        free_blocks: [u64; 2],
        inodes: [u64; 2],
        id: u64,
        name_length: u64,
        fragment_size: u64,
        flags: u64,
        unused: [u64; 4],
    }
}

#[derive(Clone, Copy)]
struct Times {
    created: Timespec,
    accessed: Timespec,
    modified: Timespec,
    changed: Timespec,
}

#[derive(Default)]
pub(super) struct Attributes {
    /// Of the node's own files, by their numbers.
    times: BTreeMap<u64, Times>,
    /// The numbers of real files that are not on the node's disk, by their device and inode.
    pub foreign: BTreeMap<(u64, u64), u64>,
    special: BTreeMap<Vec<u8>, u64>,
    numbers_used: u64,
    pub has_fifos: bool,
    /// Of the files of containers, by their numbers.
    pub owners: BTreeMap<u64, Ownership>,
    /// That of the file which the running call creates.
    pub next_owner: Option<Ownership>,
    /// The number of the original of each copy. Programs go on seeing that.
    pub first_numbers: BTreeMap<u64, u64>,
    /// Of the overlay's copies of real files, by their numbers.
    pub origins: BTreeMap<u64, CopyOrigin>,
    /// The real directories whose times have changed in the overlay.
    pub dated_directories: BTreeSet<u64>,
}

impl Attributes {
    /// The number by which programs know a file.
    pub(super) fn shown_number(&self, number: u64) -> u64 {
        self.first_numbers.get(&number).copied().unwrap_or(number)
    }

    pub(super) fn inherit_times(&mut self, number: u64, original: &Status) {
        let Status { created, accessed, modified, changed, .. } = *original;
        self.times.insert(number, Times { created, accessed, modified, changed });
    }

    fn times(&mut self, number: u64, now: Nanoseconds) -> &mut Times {
        let now = Timespec::new(now);
        self.times.entry(number).or_insert(Times {
            created: now,
            accessed: now,
            modified: now,
            changed: now,
        })
    }

    pub(super) fn modified(&self, number: u64) -> Option<Timespec> {
        self.times.get(&number).map(|times| times.modified)
    }

    pub(super) fn touch(&mut self, number: u64, now: Nanoseconds) {
        let times = self.times(number, now);
        times.modified = Timespec::new(now);
        times.changed = times.modified;
    }

    /// Dates the files that an operation changes, and returns whether there are any.
    pub(super) fn note_change(&mut self, operation: &Operation, now: Nanoseconds) -> bool {
        let changed = match *operation {
            Operation::Write { file, .. } | Operation::SetLength { file, .. } => [file; 2],
            Operation::Create { directory, file, .. }
            | Operation::MakeDirectory { directory, file, .. }
            | Operation::Symlink { directory, file, .. } => [directory, file],
            Operation::Link { directory, .. } | Operation::Unlink { directory, .. } => {
                [directory; 2]
            }
            Operation::Rename { from_directory, to_directory, .. }
            | Operation::Exchange { from_directory, to_directory, .. } => {
                [from_directory, to_directory]
            }
            _ => return false,
        };
        changed.into_iter().for_each(|file| self.touch(file, now));
        true
    }
}

impl Files {
    /// A number that no file has.
    pub(crate) const fn new_number(&mut self) -> u64 {
        self.attributes.numbers_used += 1;
        FOREIGN + self.attributes.numbers_used
    }

    pub(super) fn number(&mut self, status: &Stat) -> u64 {
        self.number_of(status.st_dev, status.st_ino)
    }

    pub(super) fn number_of(&mut self, device: u64, inode: u64) -> u64 {
        let foreign = || self.attributes.foreign.get(&(device, inode)).copied();
        self.folder.number(device, inode).or_else(foreign).unwrap_or_else(|| {
            let number = self.new_number();
            *self.attributes.foreign.entry((device, inode)).or_insert(number)
        })
    }

    pub(super) fn note_new_file(&mut self, path: &[u8], status: &Stat) {
        if !self.is_on_disk(path) {
            self.forget_inode(status);
        }
        if let Some(ownership) = self.attributes.next_owner {
            let number = self.number(status);
            self.attributes.owners.insert(number, ownership);
        }
    }

    /// Most file systems give a new file the inode of a removed one, but not in the same way in each run.
    pub(super) fn forget_inode(&mut self, status: &Stat) {
        self.attributes.foreign.remove(&(status.st_dev, status.st_ino));
        if self.folder.number(status.st_dev, status.st_ino).is_some() {
            self.folder.numbers().by_inode.remove(&status.st_ino);
        }
    }

    pub(super) fn special_number(&mut self, path: &[u8]) -> u64 {
        self.attributes.special.get(path).copied().unwrap_or_else(|| {
            let number = self.new_number();
            *self.attributes.special.entry(path.to_vec()).or_insert(number)
        })
    }
}

impl Kernel {
    /// Dates a change of one of the node's files.
    pub(super) fn touch(&mut self, number: u64) {
        let now = self.read_clock(Clock::Wall);
        self.files.attributes.touch(number, now);
        if number >= FOREIGN && self.files.has_changed_disk {
            self.files.changed_after_disk.insert(number);
        }
    }

    /// Lets a comparison of two runs see whether a file of the real machine has changed between them.
    pub(super) fn note_real_file(&self, path: &[u8], status: &Stat) {
        let stamp = [status.st_size, status.st_mtime, status.st_mtime_nsec as i64];
        emit(crate::Output::RealFile(String::from_utf8_lossy(path).into_owned(), stamp));
    }

    fn made_up_status(&mut self, number: u64, mode: u32) -> Status {
        let now = self.read_clock(Clock::Wall);
        let Times { created, accessed, modified, changed } =
            *self.files.attributes.times(number, now);
        let [user, group] = self.owner_of(0);
        Status {
            device: 1 + u64::from(number >= FOREIGN),
            inode: number + 2,
            links: 1,
            mode,
            user,
            group,
            block_size: BLOCK,
            accessed,
            modified,
            changed,
            created,
            ..Plain::ZERO
        }
    }

    pub(super) fn real_status(&mut self, real: &Stat, is_own: bool) -> Status {
        let number = self.files.number(real);
        let size = if real.st_mode & S_IFMT == S_IFDIR { BLOCK } else { real.st_size as u64 };
        let sectors = size.div_ceil(BLOCK) * 8;
        let status = Status {
            links: real.st_nlink as _,
            size,
            sectors,
            ..self.made_up_status(number, real.st_mode)
        };
        if let Some(&Ownership { user, group, permissions }) =
            self.files.attributes.owners.get(&number)
        {
            // A directory may have subdirectories in its base. 1 says that their number is unknown.
            let links =
                if real.st_mode & S_IFMT == S_IFDIR { status.links.min(1) } else { status.links };
            return Status {
                user,
                group,
                mode: real.st_mode & S_IFMT | permissions,
                links,
                ..status
            };
        } else if is_own {
            return status;
        }
        let user = if real.st_uid == 0 { 0 } else { USER };
        let status = Status { user, group: user, ..status };
        if self.files.attributes.dated_directories.contains(&number) {
            return status;
        }
        // Python compares the times of installed files with those in its caches.
        let time = Timespec { seconds: real.st_mtime, nanoseconds: real.st_mtime_nsec as i64 };
        Status { accessed: time, modified: time, changed: time, created: time, ..status }
    }

    /// The status of a file of the real machine. Schism saves its results in the directories of a project while a search
    /// runs, so their times and numbers of links must not show.
    pub(super) fn host_status(&mut self, path: &[u8], real: &Stat) -> Status {
        if real.st_mode & S_IFMT != S_IFDIR || self.files.paths.aliases.real_path(path).is_none() {
            return self.real_status(real, false);
        }
        let mut fixed = *real;
        (fixed.st_mtime, fixed.st_mtime_nsec, fixed.st_nlink) = (0, 0, 1);
        self.real_status(&fixed, false)
    }

    pub(super) fn base_status(file: &BaseFile) -> Status {
        let (attributes, time) = (&file.attributes, file.modified);
        let is_directory = attributes.kind() == S_IFDIR;
        let size = if is_directory { BLOCK } else { attributes.size };
        Status {
            inode: attributes.number + 2,
            links: if is_directory { 1 } else { attributes.links.into() },
            mode: attributes.mode,
            user: attributes.user,
            group: attributes.group,
            size,
            block_size: BLOCK,
            sectors: size.div_ceil(BLOCK) * 8,
            accessed: time,
            modified: time,
            changed: time,
            created: time,
            ..Plain::ZERO
        }
    }

    /// The status as programs see it. A copy has the inode of its original, and each mount of a container is a device.
    pub(super) fn shown_status(&mut self, place: &Place) -> CallResult<Status> {
        let mut status = self.status_of(place)?;
        let is_file = match place.location {
            Location::Object(id) => self.file(id).is_ok_and(|file| !file.is_special),
            Location::Special(_) => false,
            _ => true,
        };
        if let Some(view) = self.files.containers.view_for(&place.path).filter(|_| is_file) {
            status.device = 3 + view.mount_index(&place.path) as u64;
        }
        status.inode = self.files.attributes.shown_number(status.inode - 2) + 2;
        Ok(status)
    }

    fn special_status(&mut self, path: &[u8], special: &Special) -> CallResult<Status> {
        let (mode, size, minor) = match special {
            Special::Missing => return fail(ENOENT),
            Special::Text(_) if path.starts_with(b"/proc") => (libc::S_IFREG | 0o444, 0, None),
            _ if path == crate::STOP_FAULTS_PROGRAM.as_bytes() => (libc::S_IFREG | 0o555, 0, None),
            Special::Text(text) => (libc::S_IFREG | 0o444, text.len() as u64, None),
            Special::Directory(_) => (S_IFDIR | 0o555, 0, None),
            Special::Link(_) | Special::Descriptor(_) => (libc::S_IFLNK | 0o777, 0, None),
            Special::Device(Device::Null | Device::Assertions | Device::Facts) => {
                (S_IFCHR | 0o666, 0, Some(3))
            }
            Special::Device(Device::Zero) => (S_IFCHR | 0o666, 0, Some(5)),
            Special::Device(Device::Full) => (S_IFCHR | 0o666, 0, Some(7)),
            Special::Device(Device::Random) => (S_IFCHR | 0o666, 0, Some(9)),
        };
        let number = self.files.special_number(path);
        let represented_device = minor.map_or(0, |minor| libc::makedev(1, minor));
        Ok(Status { size, represented_device, ..self.made_up_status(number, mode) })
    }

    pub(super) fn status_of(&mut self, place: &Place) -> CallResult<Status> {
        let id = match &place.location {
            Location::Own(_) => {
                self.note_doubtful_status(&place.path);
                return Ok(self.real_status(&rustix::fs::lstat(place.real())?, true));
            }
            Location::Host => {
                self.note_doubtful_status(&place.path);
                if let Entry::Missing(error) = self.files.paths.host_entry(&place.path) {
                    return fail(*error);
                }
                let real = rustix::fs::lstat(place.real())?;
                if self.boot.logs_calls && real.st_mode & S_IFMT != S_IFDIR {
                    self.note_real_file(&place.path, &real);
                }
                return Ok(self.host_status(&place.path, &real));
            }
            Location::Base(file) if place.has_slash && file.attributes.kind() != S_IFDIR => {
                return fail(libc::ENOTDIR);
            }
            Location::Base(file) => return Ok(Kernel::base_status(file)),
            Location::Special(special) => return self.special_status(&place.path, special),
            Location::Object(id) => *id,
        };
        let (number, mode) = match &self.descriptors[id].body {
            Body::File(file) if file.is_special => {
                let special = self.special_file(&place.path).unwrap_or(Special::Missing);
                return self.special_status(&place.path, &special);
            }
            Body::File(file) => {
                return Ok(match &file.base {
                    Some(base) => Kernel::base_status(base),
                    None if file.is_own => self.real_status(&rustix::fs::fstat(&file.file)?, true),
                    None => {
                        let (path, real) = (file.path.clone(), rustix::fs::fstat(&file.file)?);
                        self.host_status(&path, &real)
                    }
                });
            }
            Body::Device(device) => {
                return self.special_status(&place.path, &Special::Device(*device));
            }
            Body::Pipe(end) => (end.number(), libc::S_IFIFO | 0o600),
            Body::Socket(_) | Body::Unix(_) => (2 * FOREIGN + id as u64, libc::S_IFSOCK | 0o777),
            Body::Console(_) => (2 * FOREIGN + id as u64, S_IFCHR | 0o620),
            _ => (2 * FOREIGN + id as u64, 0o600),
        };
        Ok(self.made_up_status(number, mode))
    }

    /// fstatat(2) and its relatives.
    pub(crate) fn sys_newfstatat(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        result: Pointer<u8>,
        flags: AtFlags,
    ) -> CallResult {
        let place = self.find_place(directory, path, flags)?;
        let status = self.shown_status(&place)?;
        self.may_fail_lookup(&place)?;
        Ok(self.memory.write(result.cast(), crate::linux::arch::export_status(status))?)
    }

    /// statx(2).
    pub(crate) fn sys_statx(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: AtFlags,
        _wanted: u32,
        result: Pointer<ExtendedStatus>,
    ) -> CallResult {
        let place = self.find_place(directory, path, flags)?;
        let status = self.shown_status(&place)?;
        self.may_fail_lookup(&place)?;
        let split = |device| [libc::major(device), libc::minor(device)];
        let extended = ExtendedStatus {
            mask: libc::STATX_BASIC_STATS | libc::STATX_BTIME,
            block_size: BLOCK as u32,
            links: status.links as u32,
            user: status.user,
            group: status.group,
            mode: status.mode,
            inode: status.inode,
            size: status.size,
            sectors: status.sectors,
            accessed: status.accessed,
            created: status.created,
            changed: status.changed,
            modified: status.modified,
            represented_device: split(status.represented_device),
            device: split(status.device),
            ..Plain::ZERO
        };
        Ok(self.memory.write(result, extended)?)
    }

    /// statfs(2) and `fstatfs`.
    pub(crate) fn describe_disk(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: AtFlags,
        result: Pointer<DiskStatus>,
    ) -> CallResult {
        const VALID_FLAGS: u64 = 0x20;
        let place = self.find_place(directory, path, flags)?;
        self.status_of(&place)?;
        let kind = match &place.path {
            path if below(path, b"/proc").is_some() => libc::PROC_SUPER_MAGIC,
            path if below(path, b"/sys/fs/cgroup").is_some() => libc::CGROUP2_SUPER_MAGIC,
            path if below(path, b"/sys").is_some() => libc::SYSFS_MAGIC,
            _ => libc::EXT4_SUPER_MAGIC,
        };
        let status = DiskStatus {
            kind: kind as u64,
            block_size: BLOCK,
            blocks: BLOCKS,
            free_blocks: [self.files.faults.full.map_or(BLOCKS, |_| 0); 2],
            inodes: [BLOCKS; 2],
            name_length: 255,
            fragment_size: BLOCK,
            flags: VALID_FLAGS,
            ..Plain::ZERO
        };
        Ok(self.memory.write(result, status)?)
    }

    /// `faccessat2`; see access(2).
    pub(crate) fn sys_faccessat2(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        wanted: u32,
        flags: AtFlags,
    ) -> CallResult {
        const WRITE: u32 = libc::W_OK as u32;
        if wanted > 0o7 {
            return fail(EINVAL);
        }
        let place = self.find_place(directory, path, flags)?;
        let status = self.status_of(&place)?;
        self.may_fail_lookup(&place)?;
        let mode = status.mode;
        match place.location {
            _ if self.files.containers.index_for(&place.path).is_some() => {
                self.check_access(&place, &status, wanted)
            }
            Location::Host if wanted & WRITE != 0 && !self.files.paths.may_claim(&place.path) => {
                fail(libc::EROFS)
            }
            Location::Host if mode & S_IFMT != libc::S_IFLNK && wanted & WRITE == 0 => {
                Ok(rustix::fs::access(place.real(), Access::from_bits_retain(wanted))?)
            }
            _ if mode >> 6 & wanted == wanted => Ok(()),
            _ => fail(EACCES),
        }
    }

    /// The status of a file whose attributes a call changes, with its real path if it has one.
    pub(super) fn find_changed(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: AtFlags,
    ) -> CallResult<(Status, Option<Vec<u8>>)> {
        let mut place = self.find_place(directory, path, flags)?;
        match place.location {
            Location::Object(id) if self.is_real_file(id) => {
                place = self.resolve_for_kernel(&place.path, Follow::Never)?;
            }
            Location::Object(id) => self.adopt_open_file(id)?,
            Location::Base(_) => self.adopt(&mut place)?,
            _ => {}
        }
        self.copy_before_change(&mut place, Change::Edit)?;
        let status = self.status_of(&place)?;
        let real = match place.location {
            Location::Host if self.is_writable_directory(&place) => {
                self.shadow_attributes(&status);
                Some(self.files.paths.overlay.real_path(&place.path))
            }
            Location::Own(_) => Some(place.real()),
            Location::Host | Location::Base(_) => return self.refuse_change(&place.path, EPERM),
            Location::Special(_) => return fail(EPERM),
            Location::Object(id) => match self.file(id) {
                Ok(file) if file.is_own => Some(real_link(&file.file)),
                Ok(_) => return self.refuse_change(&place.path, EPERM),
                Err(_) => None,
            },
        };
        let now = self.read_clock(Clock::Wall);
        self.files.attributes.times(status.inode - 2, now).changed = Timespec::new(now);
        self.announce_at(&place, libc::IN_ATTRIB);
        Ok((status, real))
    }

    /// fchmodat(2) and its relatives.
    pub(crate) fn change_mode(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        mode: u32,
        flags: AtFlags,
    ) -> CallResult {
        let place = self.find_place(directory, path, flags)?;
        let mode = self.allowed_mode(&place, mode)?;
        match self.find_changed(directory, path, flags)? {
            (status, _) if status.mode & S_IFMT == libc::S_IFLNK => fail(libc::EOPNOTSUPP),
            (status, Some(real)) => {
                let file = status.inode - 2;
                if let Some(ownership) = self.files.attributes.owners.get_mut(&file) {
                    ownership.permissions = mode & 0o7777;
                } else {
                    self.files.paths.needs_lookups |=
                        status.mode & S_IFMT == S_IFDIR && mode & libc::S_IXUSR == 0;
                    rustix::fs::chmod(real, Mode::from_bits_retain(mode & 0o7777))?;
                }
                if file < FOREIGN && (mode ^ status.mode) & 0o7777 != 0 {
                    self.files.folder.apply(Operation::mode_mark(file, mode & 0o7777));
                    self.files.emit_operations(self.read_clock(Clock::Wall), emit);
                }
                self.publish_attributes(directory, path, flags)
            }
            (_, None) => Ok(()),
        }
    }

    /// utimensat(2).
    pub(crate) fn sys_utimensat(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        times: Pointer<[Timespec; 2]>,
        flags: AtFlags,
    ) -> CallResult {
        self.set_times(directory, path, self.memory.read_optional(times)?, flags)
    }

    /// Sets the times of the last access and of the last change, by default to the present.
    pub(crate) fn set_times(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        times: Option<[Timespec; 2]>,
        flags: AtFlags,
    ) -> CallResult {
        let now = self.read_clock(Clock::Wall);
        let choose = |time: Timespec| match time.nanoseconds {
            libc::UTIME_OMIT => Ok(None),
            libc::UTIME_NOW => Ok(Some(Timespec::new(now))),
            0..1_000_000_000 => Ok(Some(time)),
            _ => Err(EINVAL),
        };
        let [accessed, modified] = times.unwrap_or([Timespec::new(now); 2]).map(choose);
        let [accessed, modified] = [accessed?, modified?];
        let flags = if path.is_null() { flags | AtFlags::EMPTY_PATH } else { flags };
        let place = self.find_place(directory, path, flags)?;
        match times.map(|times| times.map(|time| time.nanoseconds)) {
            Some([libc::UTIME_OMIT, libc::UTIME_OMIT]) => {}
            None | Some([libc::UTIME_NOW, libc::UTIME_NOW]) => self.check_touch(&place)?,
            Some(_) => self.check_owner(&place)?,
        }
        let (status, _) = self.find_changed(directory, path, flags)?;
        let file = status.inode - 2;
        let is_regular = status.mode & S_IFMT == libc::S_IFREG;
        if let Some(time) = modified.filter(|_| file < FOREIGN && is_regular) {
            // An empty write carries the time into later lives.
            self.files.folder.apply(Operation::Write { file, offset: 0, bytes: Vec::new() });
            self.files.emit_operations(time.to_nanoseconds().unwrap_or(0), emit);
        }
        let times = self.files.attributes.times(file, now);
        times.accessed = accessed.unwrap_or(times.accessed);
        times.modified = modified.unwrap_or(times.modified);
        times.changed = Timespec::new(now);
        self.publish_attributes(directory, path, flags)
    }
}
