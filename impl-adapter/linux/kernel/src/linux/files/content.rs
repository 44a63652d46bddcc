//! Reads, writes and resizes files.

use super::containers::BaseFile;
use super::paths::WORKING_DIRECTORY;
use super::syncs::Scope;
use super::{FIRST, Recorded};
use crate::linux::calls::arguments::flags;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use crate::linux::{CallResult, Kernel, fail};
use crate::volume::Edit;
use libc::{EBADF, EINVAL};
use rustix::fs::{FallocateFlags, OFlags, SeekFrom};
use rustix::io::ReadWriteFlags;
use schism_base::disk_call::DiskCall;
use schism_linux_trap::{Errno, Pointer};
use std::fs::File;
use std::io::IoSlice;
use std::os::fd::AsRawFd;
use std::rc::Rc;

flags!(
    /// The flags of `pwritev2`.
    WriteFlags { DATA_SYNC = libc::RWF_DSYNC, SYNC = libc::RWF_SYNC, APPEND = libc::RWF_APPEND }
);

/// The place in a file where a call reads or writes.
#[derive(Clone, Copy)]
pub(crate) enum Position {
    Current,
    At(i64),
}

impl Position {
    /// For `preadv2` and `pwritev2`.
    pub(crate) const fn unless_negative_one(offset: i64) -> Position {
        if offset == -1 { Position::Current } else { Position::At(offset) }
    }
}

/// A real file or directory.
#[derive(Clone)]
pub(crate) struct OpenFile {
    pub(super) file: Rc<File>,
    /// As programs see it.
    pub(super) path: Vec<u8>,
    /// Identifies it among all files.
    pub(crate) number: u64,
    /// Whether it belongs to the node, and may be changed.
    pub(crate) is_own: bool,
    /// Whether it is on the node's disk.
    pub(super) is_recorded: bool,
    pub(crate) is_directory: bool,
    pub(super) is_readable: bool,
    /// Whether the kernel has made it up.
    pub(super) is_special: bool,
    /// The container in which its path counts.
    pub(super) container: Option<usize>,
    /// Set if that container has not changed it.
    pub(super) base: Option<Rc<BaseFile>>,
    /// Whether a sync through another description has failed, which its next sync reports too; see fsync(2).
    pub(super) has_sync_error: bool,
    /// Of a directory that is being read: its entries, and the index of the next one.
    pub(super) listing: Option<(Vec<Vec<u8>>, usize)>,
}

impl OpenFile {
    /// Whether its name ends with a dot and this id.
    pub(crate) fn is_named_after(&self, process: i32) -> bool {
        let name = self.path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        // The option `log_suffix` appends any text.
        let numbers = name.split(|byte| *byte == b'.').skip(1);
        let mut numbers = numbers.filter_map(|part| part.split(|it| !it.is_ascii_digit()).next());
        numbers.any(|digits| str::from_utf8(digits).is_ok_and(|it| it.parse() == Ok(process)))
    }

    pub(crate) fn position(&self) -> CallResult<i64> {
        Ok(rustix::fs::tell(&self.file)? as i64)
    }

    pub(super) fn offset(&self, position: Position) -> CallResult<i64> {
        match position {
            Position::Current => self.position(),
            Position::At(offset) => Ok(offset),
        }
    }

    pub(super) fn length(&self) -> CallResult<i64> {
        Ok(rustix::fs::fstat(&self.file)?.st_size)
    }

    pub(crate) fn unread(&self) -> CallResult<usize> {
        Ok((self.length()? - self.position()?).max(0) as usize)
    }

    pub(crate) fn set_appending(&self, appends: bool) -> CallResult {
        let flags = if appends && self.is_own { OFlags::APPEND } else { OFlags::empty() };
        Ok(rustix::fs::fcntl_setfl(&self.file, flags)?)
    }

    pub(crate) fn read(&self, limit: usize, position: Position) -> CallResult<Vec<u8>> {
        const SMALL: usize = 1 << 20;
        // Programs pass large buffers for small files.
        let limit = if limit > SMALL { limit.min(self.length()?.max(1) as usize) } else { limit };
        let mut bytes = vec![0; limit];
        let count = match position {
            Position::Current => rustix::io::read(&self.file, &mut bytes[..])?,
            Position::At(offset) => rustix::io::pread(&self.file, &mut bytes[..], offset as u64)?,
        };
        bytes.truncate(count);
        Ok(bytes)
    }
}

impl Kernel {
    /// Fails with `EINVAL` for other objects.
    pub(super) fn file(&mut self, id: ObjectId) -> Result<&mut OpenFile, Errno> {
        if let Body::File(file) = &mut self.descriptors[id].body { Ok(file) } else { Err(EINVAL) }
    }

    /// Makes a call whose first argument is a file that it changes or syncs.
    pub(super) fn change_file(
        &mut self,
        id: ObjectId,
        call: &Recorded,
        make: &dyn Fn(&File, u64) -> rustix::io::Result<u64>,
    ) -> CallResult<u64> {
        let open = self.file(id)?;
        let file = Rc::clone(&open.file);
        if !open.is_recorded {
            return Ok(make(&file, call.arguments.get(1).copied().unwrap_or(0))?);
        }
        let arguments = [&[file.as_raw_fd() as u64], call.arguments].concat();
        self.record(&Recorded { arguments: &arguments, ..*call }, &mut |third| make(&file, third))
    }

    pub(crate) fn write_file(
        &mut self,
        id: ObjectId,
        bytes: &[u8],
        position: Position,
        flags: WriteFlags,
    ) -> CallResult<usize> {
        if self.threads.current().progress.sync.is_some() {
            return self.finish_synced_write();
        }
        let (count, scope) = self.write_without_sync(id, bytes, position, flags)?;
        if let Some(scope) = scope {
            self.threads.current().progress.transferred = count;
            self.sync_after_write(scope)?;
        }
        Ok(count)
    }

    /// Continues a write that has waited for its sync.
    pub(crate) fn finish_synced_write(&mut self) -> CallResult<usize> {
        self.sync(Scope::Other, &|_| Ok(()))?;
        Ok(self.threads.current().progress.transferred)
    }

    /// Fails if a file may not grow to this length; see `RLIMIT_FSIZE` in getrlimit(2).
    fn check_length(&mut self, length: i64) -> CallResult {
        if length as u64 > self.soft_limit(libc::RLIMIT_FSIZE) {
            self.raise_in_thread(libc::SIGXFSZ);
            return fail(libc::EFBIG);
        }
        Ok(())
    }

    /// The number of bytes that `RLIMIT_FSIZE` leaves for a write. It is at least 1.
    fn room_in_file(
        &mut self,
        id: ObjectId,
        position: Position,
        appends: bool,
    ) -> CallResult<usize> {
        let limit = self.soft_limit(libc::RLIMIT_FSIZE);
        if limit == libc::RLIM_INFINITY {
            return Ok(usize::MAX);
        }
        let file = self.file(id)?;
        let start = if appends { file.length()? } else { file.offset(position)? };
        self.check_length(start.saturating_add(1))?;
        Ok((limit - start as u64) as usize)
    }

    /// Returns the number of bytes, and the sync that must follow.
    pub(super) fn write_without_sync(
        &mut self,
        id: ObjectId,
        bytes: &[u8],
        position: Position,
        flags: WriteFlags,
    ) -> CallResult<(usize, Option<Scope>)> {
        if flags.has_unknown() {
            return fail(libc::EOPNOTSUPP);
        }
        let appends =
            flags.has(WriteFlags::APPEND) || self.descriptors[id].flags.has(OpenFlags::APPEND);
        let room = if bytes.is_empty() { 0 } else { self.room_in_file(id, position, appends)? };
        let bytes = match bytes.len().min(room) {
            0 => &[],
            length => &bytes[..self.transfer(DiskCall::Write, id, length)?],
        };
        let open = self.file(id)?;
        let (number, real) = (open.number, Rc::clone(&open.file));
        let (call, offset) = match position {
            _ if flags.has(WriteFlags::APPEND) => (libc::SYS_pwrite64, open.length()?),
            Position::At(offset) => (libc::SYS_pwrite64, offset),
            Position::Current => (libc::SYS_write, -1),
        };
        let arguments = [FIRST, bytes.len() as u64, offset as u64];
        let call = Recorded { number: call, arguments: &arguments, texts: &[bytes] };
        let offset = if let Position::At(offset) = position { offset as u64 } else { u64::MAX };
        let real_flags = ReadWriteFlags::from_bits_retain((flags.0 & libc::RWF_APPEND) as u32);
        let count = self.change_file(id, &call, &|file, count| {
            let data = [IoSlice::new(&bytes[..count as usize])];
            Ok(rustix::io::pwritev2(file, &data, offset, real_flags)? as u64)
        })?;
        if count == 0 {
            return Ok((0, None));
        }
        self.touch(number);
        self.announce(id, libc::IN_MODIFY);
        let find_bytes = || -> CallResult<std::ops::Range<u64>> {
            let end = match position {
                _ if appends => rustix::fs::fstat(&real)?.st_size as u64,
                Position::Current => rustix::fs::tell(&real)?,
                Position::At(_) => offset + count,
            };
            Ok(end - count..end)
        };
        self.publish_content(id, &|| {
            Ok(Edit::Write { offset: find_bytes()?.start, bytes: bytes[..count as usize].to_vec() })
        })?;
        Ok((count as usize, self.scope_of_write(id, flags, &find_bytes)?))
    }

    /// lseek(2). A directory is read anew from its start.
    pub(crate) fn seek(&mut self, id: ObjectId, offset: i64, origin: i32) -> CallResult<u64> {
        let file = match &mut self.descriptors[id].body {
            Body::File(file) => file,
            Body::Socket(_) | Body::Unix(_) | Body::Pipe(_) | Body::Console(_) => {
                return fail(libc::ESPIPE);
            }
            _ => return Ok(0),
        };
        if file.is_directory {
            let listing = file.listing.take();
            let start =
                listing.as_ref().filter(|_| origin == libc::SEEK_CUR).map_or(0, |it| it.1 as i64);
            let next = usize::try_from(start.saturating_add(offset)).map_err(|_| EINVAL)?;
            file.listing = listing.filter(|_| next > 0).map(|(entries, _)| (entries, next));
            return Ok(next as u64);
        }
        let target = match origin {
            libc::SEEK_CUR => SeekFrom::Current(offset),
            libc::SEEK_END => SeekFrom::End(offset),
            // The holes of a real file depend on the real machine. lseek(2) allows to report none.
            libc::SEEK_DATA | libc::SEEK_HOLE if !(0..file.length()?).contains(&offset) => {
                return fail(libc::ENXIO);
            }
            libc::SEEK_SET | libc::SEEK_DATA => SeekFrom::Start(offset as u64),
            libc::SEEK_HOLE => SeekFrom::End(0),
            _ => return fail(EINVAL),
        };
        Ok(rustix::fs::seek(&file.file, target)?)
    }

    /// ftruncate(2).
    pub(crate) fn sys_ftruncate(&mut self, descriptor: Descriptor, length: i64) -> CallResult {
        let id = self.descriptors.find(descriptor)?;
        if length < 0 || !self.descriptors[id].flags.writes() {
            return fail(EINVAL);
        } else if self.is_report_file(id) {
            return Ok(());
        } else if length > self.file(id)?.length()? {
            self.check_length(length)?;
        }
        self.may_fail(DiskCall::Truncation, id)?;
        let call =
            Recorded { number: libc::SYS_ftruncate, arguments: &[length as u64], texts: &[] };
        self.change_file(id, &call, &|file, _| {
            rustix::fs::ftruncate(file, length as u64).and(Ok(0))
        })?;
        let number = self.file(id)?.number;
        self.touch(number);
        self.announce(id, libc::IN_MODIFY);
        self.publish_content(id, &|| Ok(Edit::SetLength(length as u64)))
    }

    /// truncate(2).
    pub(crate) fn sys_truncate(&mut self, path: Pointer<u8>, length: i64) -> CallResult {
        let flags = OpenFlags::WRITE_ONLY | OpenFlags::NONBLOCKING;
        // Watchers must not see that the file is opened and closed.
        let watchers = std::mem::take(&mut self.files.watchers);
        let descriptor = self.sys_openat(WORKING_DIRECTORY, path, flags, 0);
        self.files.watchers = watchers;
        let descriptor = descriptor?;
        let result = self.sys_ftruncate(descriptor, length);
        let id = self.descriptors.remove(descriptor)?;
        self.descriptors[id].flags = OpenFlags::PATH_ONLY;
        self.release(id);
        result
    }

    /// fallocate(2).
    pub(crate) fn sys_fallocate(
        &mut self,
        descriptor: Descriptor,
        mode: i32,
        offset: i64,
        length: i64,
    ) -> CallResult {
        let id = self.descriptors.find(descriptor)?;
        if offset < 0 || length <= 0 {
            return fail(EINVAL);
        } else if !self.descriptors[id].flags.writes() {
            return fail(EBADF);
        }
        let end = offset.checked_add(length).ok_or(libc::EFBIG)?;
        let old_length = self.file(id).map_err(|_| libc::ESPIPE)?.length()?;
        let grows = old_length < end;
        let extends = grows && mode & libc::FALLOC_FL_KEEP_SIZE == 0;
        let clears = match mode & !libc::FALLOC_FL_KEEP_SIZE {
            0 => false,
            libc::FALLOC_FL_PUNCH_HOLE if mode & libc::FALLOC_FL_KEEP_SIZE != 0 => true,
            libc::FALLOC_FL_ZERO_RANGE => true,
            // ext4 does each in one transaction, which the record of a disk cannot express.
            libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE => {
                return self.hide("moving a part of a file with `fallocate`", libc::EOPNOTSUPP);
            }
            _ => return fail(libc::EOPNOTSUPP),
        };
        if extends {
            self.check_length(end)?;
        }
        let arguments = [mode as u64, offset as u64, length as u64];
        let call = Recorded { number: libc::SYS_fallocate, arguments: &arguments, texts: &[] };
        // The real folder is usually on tmpfs, which can only punch holes, and would take memory for the space.
        let allocate = |file: &File, _| {
            if clears {
                let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                rustix::fs::fallocate(file, flags, offset as u64, length as u64)?;
            }
            if extends {
                rustix::fs::ftruncate(file, end as u64)?;
            }
            Ok(0)
        };
        self.change_file(id, &call, &allocate)?;
        let number = self.file(id)?.number;
        self.touch(number);
        if clears && offset < old_length {
            let count = (end.min(old_length) - offset) as usize;
            self.publish_content(id, &|| {
                Ok(Edit::Write { offset: offset as u64, bytes: vec![0; count] })
            })?;
        }
        if extends {
            self.publish_content(id, &|| Ok(Edit::SetLength(end as u64)))?;
        }
        self.announce(id, libc::IN_MODIFY);
        Ok(())
    }

    /// readahead(2).
    pub(crate) fn sys_readahead(&mut self, descriptor: Descriptor) -> CallResult {
        let id = self.descriptors.find(descriptor)?;
        if !self.descriptors[id].flags.reads() {
            return fail(EBADF);
        }
        if self.file(id)?.is_directory { fail(EINVAL) } else { Ok(()) }
    }

    /// The calls that only give hints about a file. sync_file_range(2) makes nothing durable, either.
    pub(crate) fn take_hint(&mut self, descriptor: Descriptor) -> CallResult {
        self.file(self.descriptors.find(descriptor)?).map_err(|_| libc::ESPIPE)?;
        Ok(())
    }
}
