//! Opens files; see open(2).

use super::containers::{BaseFile, ENGINE_FILES};
use super::content::{OpenFile, Position};
use super::overlay::Change;
use super::paths::{Entry, Follow, Location, Place, WORKING_DIRECTORY, as_path, parent};
use super::restrictions::Restrictions;
use super::special::Special;
use super::{FIRST, Recorded, memory_file};
use crate::linux::calls::address_space::Source;
use crate::linux::calls::arguments::{Buffer, Buffers};
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use crate::linux::{CallResult, Kernel, fail, unsupported};
use libc::{EACCES, EEXIST, EISDIR, ENOENT, ENOTDIR};
use rustix::fs::{FileType, Mode, OFlags};
use schism_base::disk_call::DiskCall;
use schism_linux_trap::Pointer;
use schism_linux_types::SharedUseKind;
use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

/// The flags that only affect the call that opens a file.
const OPENING_FLAGS: i32 =
    libc::O_CREAT | libc::O_EXCL | libc::O_NOCTTY | libc::O_TRUNC | libc::O_CLOEXEC;

/// The start of the path of a file from memfd_create(2).
pub(super) const MEMORY_FILE: &[u8] = b"/memfd:";

/// Direct access transfers whole sectors of this size, to and from memory that is aligned like them.
const SECTOR: u64 = 512;

const fn changes_file(flags: OpenFlags) -> bool {
    flags.writes() || flags.has(OpenFlags::TRUNCATE)
}

/// Older versions of tmpfs refuse direct access, and no real call may wait or sync.
fn open_real(path: &[u8], flags: OpenFlags, mode: u32) -> rustix::io::Result<File> {
    let flags = flags.with(OpenFlags::DIRECT | OpenFlags::SYNC | OpenFlags::SIGNALLING, false);
    let flags = OFlags::from_bits_retain(flags.0 as u32) | OFlags::NONBLOCK;
    Ok(rustix::fs::open(path, flags, Mode::from_bits_retain(mode))?.into())
}

pub(super) fn real_link(file: &File) -> Vec<u8> {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into_bytes()
}

impl Kernel {
    /// openat(2).
    pub(crate) fn sys_openat(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: OpenFlags,
        mode: u32,
    ) -> CallResult<Descriptor> {
        self.open_file(directory, path, flags, mode, &Restrictions::NONE)
    }

    pub(super) fn open_file(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        mut flags: OpenFlags,
        mode: u32,
        restrictions: &Restrictions,
    ) -> CallResult<Descriptor> {
        if let Some(descriptor) = self.threads.current().progress.created {
            return self.wait_for_fifo(Descriptor(descriptor));
        }
        if flags.has(OpenFlags::PATH_ONLY) {
            flags.0 &= libc::O_PATH | libc::O_CLOEXEC | libc::O_DIRECTORY | libc::O_NOFOLLOW;
        }
        let path = self.read_path(path)?;
        let is_exclusive = flags.has(OpenFlags::CREATE | OpenFlags::EXCLUSIVE);
        let follow = match flags {
            _ if is_exclusive || (flags.has(OpenFlags::CREATE) && path.ends_with(b"/")) => {
                Follow::Never
            }
            _ if flags.has(OpenFlags::NO_FOLLOW) => Follow::BeforeSlash,
            _ => Follow::Always,
        };
        let mut place = self.resolve_within(directory, &path, follow, restrictions)?;
        if matches!(place.location, Location::Host)
            && flags.has(OpenFlags::CREATE | OpenFlags::TRUNCATE)
            && self.files.paths.hide_host_file(&place.path)
        {
            place.location = self.locate(&place.path);
        }
        self.prepare_overlay(&mut place, flags)?;
        self.prepare_opening(&mut place, flags)?;
        if flags.has(OpenFlags::TRUNCATE) || is_exclusive {
            self.forget_doubt(&place.path);
        } else if flags.reads() {
            self.verify_known(&place.path);
        }
        let mode = mode & 0o7777 & !self.processes.current().settings.umask;
        let is_known = flags.has(OpenFlags::CREATE) && self.find_watched(&place).is_some();
        let body = match &place.location {
            Location::Own(real) => match self
                .fifo_at(real)
                .filter(|_| !flags.has(OpenFlags::PATH_ONLY))
            {
                Some(_) if is_exclusive => return fail(EEXIST),
                Some(_) if flags.has(OpenFlags::DIRECTORY) => return fail(ENOTDIR),
                Some(number) => return self.open_fifo(self.check_own_channel(number)?, flags),
                None => {
                    self.open_own(&place.path, &place.real(), flags | OpenFlags::NO_FOLLOW, mode)?
                }
            },
            Location::Host => self.open_on_host(&place, flags)?,
            Location::Base(file) => self.open_in_base(&place, file, flags)?,
            Location::Special(special) => self.open_special(&place, special, flags)?,
            Location::Object(id) => return self.reopen(*id, flags),
        };
        let is_new = flags.has(OpenFlags::CREATE) && !is_known;
        if is_new {
            self.announce_creation(&place);
        }
        let descriptor = self.add_opened(body, flags);
        if flags.reads() || flags.has(OpenFlags::EXCLUSIVE) {
            self.note_use(self.descriptors.find(descriptor)?);
        }
        if flags.has(OpenFlags::TRUNCATE) && !is_new {
            self.announce_at(&place, libc::IN_MODIFY);
        }
        Ok(descriptor)
    }

    /// Lets the machine have its own version of a real file that is created, or opened for a change.
    fn prepare_overlay(&mut self, place: &mut Place, flags: OpenFlags) -> CallResult {
        if flags.has(OpenFlags::TEMPORARY) && self.is_writable_directory(place) {
            let real = self.files.paths.overlay.real_path(&place.path);
            std::fs::create_dir_all(as_path(&real))?;
            place.location = Location::Own(real);
            return Ok(());
        }
        let change = match flags {
            _ if flags.has(OpenFlags::CREATE | OpenFlags::EXCLUSIVE) => Change::Create,
            _ if flags.has(OpenFlags::TRUNCATE) && !flags.has(OpenFlags::DIRECTORY) => {
                Change::Replace
            }
            _ if changes_file(flags) => Change::Edit,
            _ if flags.has(OpenFlags::CREATE) => Change::Create,
            _ => return Ok(()),
        };
        self.copy_before_change(place, change)
    }

    /// Lets a container have its own copy of a file that is opened for a change, or of the directory of a new one.
    fn prepare_opening(&mut self, place: &mut Place, flags: OpenFlags) -> CallResult {
        if self.files.containers.index_for(&place.path).is_none() {
            return Ok(());
        }
        if !flags.has(OpenFlags::PATH_ONLY) && !flags.has(OpenFlags::CREATE | OpenFlags::EXCLUSIVE)
        {
            let read = if flags.reads() { libc::R_OK } else { 0 };
            let write = if changes_file(flags) { libc::W_OK } else { 0 };
            self.check_volume_access(&place.path, read | write)?;
            if flags.0 & libc::O_NOATIME != 0 && self.status_of(place).is_ok() {
                self.check_owner(place)?;
            }
        }
        match &place.location {
            Location::Base(_) if flags.has(OpenFlags::CREATE | OpenFlags::EXCLUSIVE) => {
                return fail(EEXIST);
            }
            Location::Base(file) => match file.attributes.kind() {
                libc::S_IFDIR if flags.has(OpenFlags::TEMPORARY) => return self.adopt(place),
                libc::S_IFDIR if changes_file(flags) || flags.has(OpenFlags::CREATE) => {
                    return fail(EISDIR);
                }
                libc::S_IFDIR | libc::S_IFLNK => return Ok(()),
                _ if place.has_slash || flags.has(OpenFlags::DIRECTORY) => return fail(ENOTDIR),
                libc::S_IFREG if !changes_file(flags) => return Ok(()),
                _ => self.adopt(place)?,
            },
            Location::Own(real)
                if flags.has(OpenFlags::CREATE) && rustix::fs::lstat(&real[..]).is_err() =>
            {
                self.check_name_change(&place.path)?;
                return self.adopt_parent(&place.path, SharedUseKind::Change);
            }
            _ => {}
        }
        if changes_file(flags) && !flags.has(OpenFlags::TEMPORARY) {
            self.report_shared_use(&place.path, SharedUseKind::Change);
        }
        Ok(())
    }

    fn open_in_base(
        &mut self,
        place: &Place,
        base: &Rc<BaseFile>,
        flags: OpenFlags,
    ) -> CallResult<Body> {
        if base.attributes.kind() == libc::S_IFLNK && !flags.has(OpenFlags::PATH_ONLY) {
            return fail(if flags.has(OpenFlags::DIRECTORY) { ENOTDIR } else { libc::ELOOP });
        }
        Ok(Body::File(Box::new(OpenFile {
            file: Rc::new(open_real(&base.real, OpenFlags::NONE, 0)?),
            path: place.path.clone(),
            number: base.attributes.number,
            is_own: false,
            is_recorded: false,
            is_directory: base.attributes.kind() == libc::S_IFDIR,
            is_readable: true,
            is_special: false,
            container: self.files.containers.index_for(&place.path),
            base: Some(Rc::clone(base)),
            has_sync_error: false,
            listing: None,
        })))
    }

    fn add_opened(&mut self, body: Body, flags: OpenFlags) -> Descriptor {
        const LARGE_FILE: i32 = 0o100_000;
        let id = self.descriptors.add(body);
        self.descriptors[id].flags = OpenFlags(flags.0 & !OPENING_FLAGS | LARGE_FILE);
        self.announce(id, libc::IN_OPEN);
        self.descriptors.open(id, flags)
    }

    /// Fails as ext4 does if a read or a write with `O_DIRECT` is misaligned; see open(2).
    pub(crate) fn check_direct_access(
        &self,
        id: ObjectId,
        buffers: Buffers,
        position: Position,
        writes: bool,
    ) -> CallResult {
        let object = &self.descriptors[id];
        let Body::File(file) = &object.body else { return Ok(()) };
        let is_allowed = if writes { object.flags.writes() } else { object.flags.reads() };
        if !object.flags.has(OpenFlags::DIRECT) || !file.is_recorded || !is_allowed {
            return Ok(());
        }
        let appends = writes && object.flags.has(OpenFlags::APPEND);
        let offset = if appends { file.length()? } else { file.offset(position)? };
        let is_misaligned = |&Buffer { start, length }: &Buffer| {
            length > 0 && !(offset as u64 | start.address() | length as u64).is_multiple_of(SECTOR)
        };
        // A read at the end of the file does not reach the disk.
        if buffers.0.iter().any(is_misaligned) && (writes || offset < file.length()?) {
            return fail(libc::EINVAL);
        }
        Ok(())
    }

    /// The number of the file at a real path, if it is a FIFO.
    fn fifo_at(&mut self, real: &[u8]) -> Option<u64> {
        let status = self.files.attributes.has_fifos.then(|| rustix::fs::lstat(real).ok())??;
        (FileType::from_raw_mode(status.st_mode) == FileType::Fifo)
            .then(|| self.files.number(&status))
    }

    pub(super) fn describe_file(
        &mut self,
        file: File,
        path: &[u8],
        is_own: bool,
    ) -> CallResult<OpenFile> {
        let status = rustix::fs::fstat(&file)?;
        Ok(OpenFile {
            file: Rc::new(file),
            path: path.to_vec(),
            number: self.files.number(&status),
            is_own,
            is_recorded: is_own && self.files.is_on_disk(path),
            is_directory: FileType::from_raw_mode(status.st_mode) == FileType::Directory,
            is_readable: status.st_mode & libc::S_IRUSR != 0,
            is_special: false,
            container: self.files.containers.index_for(path),
            base: None,
            has_sync_error: false,
            listing: None,
        })
    }

    fn open_own(
        &mut self,
        path: &[u8],
        real: &[u8],
        flags: OpenFlags,
        mode: u32,
    ) -> CallResult<Body> {
        let may_be_new = flags.has(OpenFlags::CREATE) || flags.has(OpenFlags::TEMPORARY);
        let is_new =
            may_be_new && (flags.has(OpenFlags::TEMPORARY) || rustix::fs::lstat(real).is_err());
        if is_new || rustix::fs::lstat(real).is_ok() {
            self.may_fail_at(DiskCall::Open, path)?;
        }
        let arguments = [libc::AT_FDCWD as u64, FIRST, flags.0 as u64];
        let mut opened = None;
        let folder = if flags.has(OpenFlags::TEMPORARY) { real } else { parent(real) };
        let mode =
            if is_new { self.expect_new_file(path, folder, libc::S_IFREG, mode) } else { mode };
        self.record(
            &Recorded { number: libc::SYS_openat, arguments: &arguments, texts: &[real] },
            &mut |_| Ok(opened.insert(open_real(real, flags, mode)?).as_raw_fd() as u64),
        )?;
        let file = opened.ok_or(libc::EIO)?;
        if is_new {
            self.files.note_new_file(path, &rustix::fs::fstat(&file)?);
        }
        let file = self.describe_file(file, path, true)?;
        // For root, Linux has not checked this.
        if flags.reads() && !file.is_readable && !is_new {
            return fail(EACCES);
        }
        if is_new || flags.has(OpenFlags::TRUNCATE) {
            self.touch(file.number);
        }
        if is_new && !flags.has(OpenFlags::TEMPORARY) {
            self.touch_parent(real);
            self.publish_creation(path)?;
        } else if !is_new && flags.has(OpenFlags::TRUNCATE) {
            self.publish(path, crate::volume::Edit::SetLength(0));
        }
        Ok(Body::File(Box::new(file)))
    }

    /// Fails as Linux would for a new name on the real machine, or else refuses it.
    pub(super) fn refuse_new_name<T>(&mut self, place: &Place) -> CallResult<T> {
        let entry = match &place.location {
            Location::Host => self.files.paths.host_entry(&place.path).clone(),
            Location::Special(Special::Missing) => return fail(EACCES),
            _ => Entry::File,
        };
        match entry {
            Entry::Missing(ENOENT) => self.refuse_change(&place.path, EACCES),
            Entry::Missing(error) => fail(error),
            _ => fail(EEXIST),
        }
    }

    fn open_on_host(&mut self, place: &Place, flags: OpenFlags) -> CallResult<Body> {
        match self.files.paths.host_entry(&place.path).clone() {
            Entry::Missing(_) if flags.has(OpenFlags::CREATE) => self.refuse_new_name(place),
            Entry::Missing(error) => fail(error),
            _ if flags.has(OpenFlags::CREATE) && place.has_slash => fail(EISDIR),
            _ if flags.has(OpenFlags::CREATE | OpenFlags::EXCLUSIVE) => fail(EEXIST),
            Entry::Directory if flags.has(OpenFlags::TEMPORARY) => {
                self.refuse_change(&place.path, EACCES)
            }
            Entry::Directory if changes_file(flags) || flags.has(OpenFlags::CREATE) => fail(EISDIR),
            Entry::File if changes_file(flags) => self.refuse_change(&place.path, EACCES),
            Entry::Other if !flags.has(OpenFlags::PATH_ONLY) => unsupported(format!(
                "for `{}`, a device, FIFO or socket of the real machine",
                as_path(&place.path).display()
            )),
            _ => {
                let flags =
                    OpenFlags(flags.0 & (libc::O_PATH | libc::O_DIRECTORY)) | OpenFlags::NO_FOLLOW;
                let file = open_real(&place.real(), flags, 0)?;
                if self.boot.logs_calls {
                    self.note_real_file(&place.path, &rustix::fs::fstat(&file)?);
                }
                Ok(Body::File(Box::new(self.describe_file(file, &place.path, false)?)))
            }
        }
    }

    fn open_special(
        &mut self,
        place: &Place,
        special: &Special,
        flags: OpenFlags,
    ) -> CallResult<Body> {
        let needs_directory = place.has_slash || flags.has(OpenFlags::DIRECTORY);
        let file = match special {
            Special::Missing if place.path == b"/dev/ptmx" => {
                return self.deny("a terminal".to_owned(), ENOENT);
            }
            Special::Missing if flags.has(OpenFlags::CREATE) => return fail(EACCES),
            Special::Missing => return fail(ENOENT),
            _ if flags.has(OpenFlags::CREATE | OpenFlags::EXCLUSIVE) => return fail(EEXIST),
            Special::Directory(_) if changes_file(flags) => return fail(EISDIR),
            // The real root stands in for it.
            Special::Directory(_) => open_real(b"/", OpenFlags::DIRECTORY, 0)?,
            _ if needs_directory => return fail(ENOTDIR),
            Special::Link(_) | Special::Descriptor(_) => return fail(libc::ELOOP),
            Special::Device(_) if place.path == b"/dev/tty" => return fail(libc::ENXIO),
            Special::Device(device) => {
                if place.path == crate::FACT_FILE.as_bytes() {
                    crate::linux::emit(crate::Output::Facts(Vec::new()));
                }
                return Ok(Body::Device(*device));
            }
            // A process may change some of its own files.
            Special::Text(_)
                if changes_file(flags)
                    && matches!(place.path.strip_prefix(b"/proc/"), Some([b'0'..=b'9', ..])) =>
            {
                return self.hide("changing a process through `/proc`", EACCES);
            }
            Special::Text(_)
                if changes_file(flags)
                    && self.files.containers.current.is_some()
                    && ENGINE_FILES.contains(&&*place.path) =>
            {
                return self
                    .deny(format!("a change of `{}`", as_path(&place.path).display()), EACCES);
            }
            Special::Text(_) if changes_file(flags) => return fail(EACCES),
            Special::Text(text) => {
                let file = memory_file()?;
                file.write_all_at(text, 0)?;
                file
            }
        };
        Ok(Body::File(Box::new(OpenFile {
            file: Rc::new(file),
            path: place.path.clone(),
            number: self.files.special_number(&place.path),
            is_own: false,
            is_recorded: false,
            is_directory: matches!(special, Special::Directory(_)),
            is_readable: true,
            is_special: true,
            container: None,
            base: None,
            has_sync_error: false,
            listing: None,
        })))
    }

    /// Opens a link in `/proc/self/fd`.
    fn reopen(&mut self, id: ObjectId, flags: OpenFlags) -> CallResult<Descriptor> {
        if changes_file(flags) {
            self.adopt_open_file(id)?;
            if self.is_real_file(id) {
                let mut place =
                    self.resolve_for_kernel(&self.describe_object(id), Follow::Never)?;
                self.copy_before_change(&mut place, Change::Edit)?;
            }
        }
        let body = match &self.descriptors[id].body {
            Body::Pipe(end) => return self.open_fifo(end.number(), flags),
            Body::Console(stream) => Body::Console(*stream),
            Body::Device(device) => Body::Device(*device),
            Body::File(old) if old.is_own || !changes_file(flags) => {
                let OpenFile { path, is_own, .. } = (**old).clone();
                let link = real_link(&old.file);
                let flags = flags.with(OpenFlags::CREATE, false);
                if is_own {
                    self.open_own(&path, &link, flags, 0)?
                } else {
                    let file = Rc::new(open_real(&link, OpenFlags::NONE, 0)?);
                    Body::File(Box::new(OpenFile { file, listing: None, ..(**old).clone() }))
                }
            }
            Body::File(old) if old.is_directory => return fail(EISDIR),
            Body::File(old) => return self.refuse_change(&old.path.clone(), EACCES),
            _ => return fail(libc::ENXIO),
        };
        let descriptor = self.add_opened(body, flags);
        if flags.has(OpenFlags::TRUNCATE) {
            self.announce(self.descriptors.find(descriptor)?, libc::IN_MODIFY);
        }
        Ok(descriptor)
    }

    /// memfd_create(2).
    pub(crate) fn sys_memfd_create(
        &mut self,
        name: Pointer<u8>,
        flags: u32,
    ) -> CallResult<Descriptor> {
        let name = self.memory.read_text(name, 250);
        let name =
            name.map_err(|error| if error == libc::EFAULT { error } else { libc::EINVAL })?;
        let path = [MEMORY_FILE, &name[..], b" (deleted)"].concat();
        let file = self.describe_file(memory_file()?, &path, true)?;
        let flags =
            OpenFlags::READ_WRITE.with(OpenFlags::CLOSE_ON_EXEC, flags & libc::MFD_CLOEXEC != 0);
        Ok(self.add_opened(Body::File(Box::new(file)), flags))
    }

    /// Opens a program or a script.
    pub(crate) fn open_executable(&mut self, path: &[u8]) -> CallResult<(Rc<File>, Rc<Source>)> {
        let place = self.resolve_path(WORKING_DIRECTORY, path, Follow::Always)?;
        let real = match &place.location {
            Location::Own(_) | Location::Host | Location::Base(_) => place.real(),
            Location::Object(id) => real_link(&self.file(*id).map_err(|_| EACCES)?.file),
            Location::Special(Special::Missing) => return fail(ENOENT),
            Location::Special(_) => return fail(EACCES),
        };
        let status = rustix::fs::stat(&real[..])?;
        let (mode, number) = match self.files.containers.current {
            Some(_) => self.status_of(&place).map(|shown| (shown.mode, shown.inode - 2))?,
            None => (status.st_mode, self.files.number(&status)),
        };
        if mode & libc::S_IFMT != libc::S_IFREG || mode & 0o111 == 0 {
            return fail(EACCES);
        }
        self.check_volume_access(&place.path, libc::X_OK)?;
        let source = Source { path: as_path(&place.path).into(), number, is_recorded: false };
        Ok((Rc::new(open_real(&real, OpenFlags::NONE, 0)?), Rc::new(source)))
    }

    /// Opens the executable of the test, even if a build has replaced it since.
    pub(crate) fn open_own_executable(&mut self) -> CallResult<(File, Rc<Source>)> {
        let file = File::open("/proc/self/exe")?;
        let number = self.files.number(&rustix::fs::fstat(&file)?);
        let path = std::fs::read_link("/proc/self/exe")?;
        Ok((file, Rc::new(Source { path, number, is_recorded: false })))
    }

    /// Dates the directory that holds a real path.
    pub(super) fn touch_parent(&mut self, real: &[u8]) {
        let directory = parent(real.strip_suffix(b"/").unwrap_or(real));
        if let Some(number) = self.date_real_directory(directory) {
            self.touch(number);
        } else if let Ok(status) = rustix::fs::lstat(directory) {
            let number = self.files.number(&status);
            self.touch(number);
        }
    }
}
