//! Decides before each call whether it concerns the folder or meets a fault, and records it afterwards.
//!
//! The effect of a call is read back from the real files. So the record is right even if the call
//! was cut short, or its thread was killed in it.

use super::call::{Call, PathArgument, Position, Source};
use super::caller::Caller;
use super::faults::{Faults, spares};
use super::kernel;
use super::open_file::OpenFile;
use super::record::{Record, WHOLE_FILE, inode_at};
use super::ring;
use crate::CallFault;
use libc::c_int;
use schism_files_core::CallError::{Denied, Io, Locked, Missing, ReadOnly, TooManyFiles};
use schism_files_core::Operation;
use std::collections::BTreeSet;
use std::fs;
use std::io::{ErrorKind, Result};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

pub(super) struct Recorder {
    pub record: Record,
    pub faults: Faults,
    /// Whether a file was mapped in a way that `mprotect` can make writable.
    has_protected_mappings: bool,
    /// Descriptions of the damage that faults have done, which nobody has taken yet.
    pub damages: Vec<String>,
    /// The threads whose syncs a fault delays.
    pub delayed: BTreeSet<u32>,
    /// The id of the [start](Operation::sync_start_mark) of the sync that ends now, if it has taken time.
    pub ending_sync: Option<u32>,
}

/// The part of a file that a sync is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SyncKind {
    /// The data, and what is needed to read it.
    Data,
    /// Also its names.
    Full,
}

/// The treatment of a call that is about to begin.
#[allow(clippy::large_enum_variant, reason = "it is returned, and never stored")]
pub(super) enum Decision {
    Pass,
    /// Keep the thread stopped, and ask again.
    Wait,
    /// Skip the call. It fails with this error number, or succeeds if that is 0.
    Return(c_int),
    /// Report the end of the call. A number replaces the count of a write.
    Follow(Change, Option<u64>),
}

/// The change that a running call may make.
pub(super) enum Change {
    Write { file: OpenFile, offset: u64, sync: Option<SyncKind>, source: Source },
    Resize(OpenFile, Range<u64>),
    Create(PathBuf),
    CreateUnnamed,
    Link(PathBuf),
    Remove(PathBuf),
    Rename { from: PathBuf, to: PathBuf, inode: u64, exchanges: bool },
}

impl Change {
    /// Whether the call may wait for another thread, which then must not wait for it.
    pub(super) fn may_block(&self) -> bool {
        matches!(self, Change::Write { source: Source::Pipe { .. }, .. })
    }
}

/// Returns early from a call that does not concern the folder, or that the kernel will refuse.
macro_rules! or_pass {
    ($option:expr) => {
        match $option {
            Some(value) => value,
            None => return Ok(Decision::Pass),
        }
    };
}

impl Recorder {
    pub(super) fn new(folder: PathBuf) -> Recorder {
        Recorder {
            record: Record::new(folder),
            faults: Faults::default(),
            has_protected_mappings: false,
            damages: Vec::new(),
            delayed: BTreeSet::new(),
            ending_sync: None,
        }
    }

    /// Decides about a call before which the thread has been stopped for the time `waited`.
    pub(super) fn begin_call(
        &mut self,
        caller: Caller,
        call: Call,
        name: &'static str,
        waited: Duration,
    ) -> Result<Decision> {
        Ok(match call {
            Call::Open { path, flags } => self.open(caller, path, flags)?,
            Call::OpenIndirect { path, how } => {
                self.open(caller, path, caller.read_number(how)? as c_int)?
            }
            Call::Create(path) => {
                let path = or_pass!(self.path(caller, path, false)?);
                self.add_name(path, Change::Create)
            }
            Call::Remove(path) => {
                let path = or_pass!(self.path(caller, path, false)?);
                or_pass!(inode_at(&path));
                follow(Change::Remove(path), self.faults.error(&[Denied, ReadOnly]))
            }
            Call::Link { from, to, follows } => {
                let from = or_pass!(self.resolve(caller, from, follows)?);
                let to = or_pass!(self.resolve(caller, to, false)?);
                self.at_border([&from, &to]).unwrap_or_else(|| self.add_name(to, Change::Link))
            }
            Call::Rename { from, to, exchanges } => {
                let from = or_pass!(self.resolve(caller, from, false)?);
                let to = or_pass!(self.resolve(caller, to, false)?);
                let inode = or_pass!(inode_at(&from));
                self.at_border([&from, &to]).unwrap_or_else(|| {
                    let error = self.faults.error(&[Denied, ReadOnly]);
                    follow(Change::Rename { from, to, inode, exchanges }, error)
                })
            }
            Call::Write { fd, position, source, flags } => {
                self.write(caller, fd, (position, source, flags), waited)?
            }
            Call::Truncate(path) => {
                let path = or_pass!(self.path(caller, path, true)?);
                let file = or_pass!(self.record.open(&path)?);
                follow(Change::Resize(file, 0..0), self.faults.error(&[Denied, ReadOnly]))
            }
            Call::Resize { fd, changes, reserves } => {
                let file = or_pass!(self.file(caller, fd)?);
                let growth = reserves.saturating_sub(file.metadata.len());
                let error = if growth > 0 { self.lack_of_space(&|| growth) } else { None };
                follow(
                    Change::Resize(file, changes),
                    error.or_else(|| self.faults.error(&[ReadOnly])),
                )
            }
            Call::Sync { fd, is_data_only } => {
                let kind = if is_data_only { SyncKind::Data } else { SyncKind::Full };
                self.sync_descriptor(caller, fd, kind, waited)?
            }
            Call::SyncAll(fd) => self.sync_all(caller, fd, waited)?,
            Call::SyncMemory(memory) => self.sync_memory(caller, &memory, waited)?,
            Call::Map { fd, is_writable } => self.map(caller, fd, is_writable)?,
            Call::MakeWritable(memory) => self.make_writable(caller, &memory)?,
            Call::Lock { fd, waits, request } => self.lock(caller, fd, waits, request)?,
            Call::CreateRing(parameters) if ring::is_watchable(caller, parameters) => {
                Decision::Pass
            }
            Call::EnterRing => self.enter_ring(caller)?,
            Call::Asynchronous | Call::CreateRing(_) => {
                self.record.note_gap(format!("the program calls `{name}`, which can sync unseen"));
                Decision::Pass
            }
        })
    }

    fn enter_ring(&mut self, caller: Caller) -> Result<Decision> {
        let is_recorded = |fd| !matches!(self.file(caller, fd), Ok(None));
        if self.record.gap.is_none() && ring::may_change_files(caller, &is_recorded)? {
            let reason = "the program calls `io_uring_setup`, and its ring may sync files unseen";
            self.record.note_gap(reason.to_owned());
        }
        Ok(Decision::Pass)
    }

    fn resolve(
        &self,
        caller: Caller,
        path: PathArgument,
        follows: bool,
    ) -> Result<Option<PathBuf>> {
        caller.resolve(path, follows, &|path| path == self.record.root())
    }

    /// The canonical path, if it is in the folder.
    fn path(&self, caller: Caller, path: PathArgument, follows: bool) -> Result<Option<PathBuf>> {
        Ok(self.resolve(caller, path, follows)?.filter(|path| self.record.contains(path)))
    }

    /// The file or directory of a descriptor, if it is in the folder.
    pub(super) fn file(&self, caller: Caller, fd: c_int) -> Result<Option<OpenFile>> {
        if let Caller::Local(_) = caller {
            return kernel::own_metadata(fd)
                .map_or(Ok(None), |data| self.record.open_own(fd, data));
        }
        let link = caller.descriptor(fd);
        match fs::read_link(&link) {
            Ok(path) if path.starts_with(self.record.root()) => self.record.open(&link),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(None),
        }
    }

    /// Decides about a call with two paths, unless both are in the folder. As on a disk of its own, files
    /// can't move in or out: it is unknown which of their data was synced outside.
    fn at_border(&self, paths: [&PathBuf; 2]) -> Option<Decision> {
        match paths.map(|path| self.record.contains(path)) {
            [true, true] => None,
            [false, false] => Some(Decision::Pass),
            _ => Some(Decision::Return(libc::EXDEV)),
        }
    }

    fn lack_of_space(&mut self, growth: &dyn Fn() -> u64) -> Option<c_int> {
        let fault = self.faults.meet(&|fault| match fault {
            CallFault::Full(_) => true,
            CallFault::Capacity(bytes) => growth() > bytes.saturating_sub(self.record.used_bytes()),
            _ => false,
        });
        fault.map(|_| libc::ENOSPC)
    }

    fn add_name(&mut self, path: PathBuf, change: fn(PathBuf) -> Change) -> Decision {
        if inode_at(&path).is_some() {
            return Decision::Pass;
        }
        let error = self.faults.error(&[Denied, ReadOnly]).or_else(|| self.lack_of_space(&|| 0));
        follow(change(path), error)
    }

    fn open(&mut self, caller: Caller, path: PathArgument, flags: c_int) -> Result<Decision> {
        let has = |bits| flags & bits == bits;
        let path = or_pass!(self.resolve(caller, path, true)?);
        if !path.starts_with(self.record.root()) {
            return Ok(Decision::Pass);
        }
        let creates = has(libc::O_CREAT) && inode_at(&path).is_none();
        let changes = creates || flags & (libc::O_WRONLY | libc::O_RDWR | libc::O_TRUNC) != 0;
        let error = self.faults.error(&[Denied, Missing, TooManyFiles]);
        if let Some(error) = error.or_else(|| self.faults.error(changes.then_some(&[ReadOnly])?)) {
            return Ok(Decision::Return(error));
        }
        Ok(if has(libc::O_TMPFILE) {
            follow(Change::CreateUnnamed, self.lack_of_space(&|| 0))
        } else if creates {
            follow(Change::Create(path), self.lack_of_space(&|| 0))
        } else if has(libc::O_TRUNC) {
            follow(Change::Resize(or_pass!(self.record.open(&path)?), 0..0), None)
        } else {
            Decision::Pass
        })
    }

    fn write(
        &mut self,
        caller: Caller,
        fd: c_int,
        (position, source, flags): (Position, Source, c_int),
        waited: Duration,
    ) -> Result<Decision> {
        const RWF_NOAPPEND: c_int = 0x20;
        let file = or_pass!(self.file(caller, fd)?);
        self.ending_sync = None;
        let (current, mode) = caller.descriptor_state(fd)?;
        // `O_SYNC` includes the bit of `O_DSYNC`.
        let sync = if mode & libc::O_SYNC == libc::O_SYNC || flags & libc::RWF_SYNC != 0 {
            Some(SyncKind::Full)
        } else {
            (mode & libc::O_DSYNC != 0 || flags & libc::RWF_DSYNC != 0).then_some(SyncKind::Data)
        };
        if sync.is_some() && self.faults.delays(waited) {
            return Ok(Decision::Wait);
        }
        let appends = mode & libc::O_APPEND != 0 && flags & RWF_NOAPPEND == 0;
        let length = file.metadata.len();
        let offset = match position {
            // pwrite(2), BUGS: Linux appends whatever the offset is.
            _ if appends || flags & libc::RWF_APPEND != 0 => length,
            Position::Current => current,
            Position::At(offset) => offset,
            Position::Indirect(address) => caller.read_number(address)?,
        };
        if let Some(CallFault::AbortWrite(percent)) =
            self.faults.meet(&|fault| matches!(fault, CallFault::AbortWrite(_)))
        {
            let count = caller.size(source).saturating_mul(percent.min(100).into()) / 100;
            self.record.write(&file, offset, caller.data(source, count)?)?;
            return Ok(Decision::Return(libc::EIO));
        }
        let change = Change::Write { file, offset, sync, source };
        // write(2): a call that stores some data returns its size, and the next call gets the error.
        let is_spared = spares(&mut self.faults.spared_writes);
        if !is_spared
            && let Some(percent) = self.faults.take_short_write()
            && let Source::Buffer { length: count, .. } | Source::Vectors { count, .. } = source
            && let shorter @ 1.. = count.saturating_mul(percent.min(99).into()) / 100
        {
            return Ok(Decision::Follow(change, Some(shorter)));
        }
        let growth = || offset.saturating_add(caller.size(source)).saturating_sub(length);
        let error = self.lack_of_space(&growth).or_else(|| self.faults.error(&[Io, ReadOnly]));
        let fails = |fault| !is_spared && matches!(fault, CallFault::FailWrite(_));
        Ok(follow(change, error.or_else(|| self.faults.meet(&fails).map(|_| libc::EIO))))
    }

    /// Whether a sync must go on waiting. It then covers only what was written before its first wait.
    fn delays_sync(&mut self, caller: Caller, waited: Duration) -> Result<bool> {
        if !self.faults.delays(waited) {
            if !self.delayed.is_empty() {
                self.ending_sync = self.delayed.take(&caller.thread_id());
            }
            return Ok(false);
        }
        if self.delayed.insert(caller.thread_id()) {
            self.record.read_all_mapped()?;
            self.record.apply(Operation::sync_start_mark(caller.thread_id()));
        }
        Ok(true)
    }

    fn sync_descriptor(
        &mut self,
        caller: Caller,
        fd: c_int,
        kind: SyncKind,
        waited: Duration,
    ) -> Result<Decision> {
        let file = or_pass!(self.file(caller, fd)?);
        Ok(if caller.descriptor_state(fd)?.1 & libc::O_PATH != 0 {
            Decision::Pass
        } else if self.delays_sync(caller, waited)? {
            Decision::Wait
        } else {
            // The real disk has no part in a simulated power loss, so its sync is skipped.
            Decision::Return(self.sync(&file, WHOLE_FILE, kind)?)
        })
    }

    fn sync_all(
        &mut self,
        caller: Caller,
        fd: Option<c_int>,
        waited: Duration,
    ) -> Result<Decision> {
        if let Some(fd) = fd {
            let device = or_pass!(fs::metadata(caller.descriptor(fd)).ok()).dev();
            if device != fs::metadata(self.record.root())?.dev() {
                return Ok(Decision::Pass);
            }
        }
        if self.delays_sync(caller, waited)? {
            return Ok(Decision::Wait);
        }
        let end = self.ending_sync.take().map(Operation::sync_end_mark);
        if self.faults.meet(&|fault| fault == CallFault::Lies).is_none() {
            self.record.read_all_mapped()?;
            end.into_iter().chain([Operation::SyncAll]).for_each(|it| self.record.apply(it));
        }
        Ok(Decision::Return(0))
    }

    fn sync_memory(
        &mut self,
        caller: Caller,
        memory: &Range<u64>,
        waited: Duration,
    ) -> Result<Decision> {
        let page = kernel::page_size();
        let end = memory.end.checked_next_multiple_of(page);
        let Some(end) = end.filter(|_| memory.start.is_multiple_of(page)) else {
            return Ok(Decision::Pass);
        };
        for (inode, range) in caller.mapped_files(&(memory.start..end), self.record.root())? {
            self.record.note_mapped(inode);
            if self.delays_sync(caller, waited)? {
                return Ok(Decision::Wait);
            }
            if let Some(file) = self.record.open_for_msync(inode)?
                && let error @ 1.. = self.sync(&file, range, SyncKind::Data)?
            {
                return Ok(Decision::Return(error));
            }
        }
        Ok(Decision::Pass)
    }

    /// Syncs a directory or a part of a file, and returns the error number or 0.
    pub(super) fn sync(
        &mut self,
        file: &OpenFile,
        range: Range<u64>,
        kind: SyncKind,
    ) -> Result<c_int> {
        let end = self.ending_sync.take().map(Operation::sync_end_mark);
        self.record.read_mapped(file, range.clone())?;
        let is_spared = spares(&mut self.faults.spared_syncs);
        let applies = |fault| {
            fault == CallFault::Lies || !is_spared && matches!(fault, CallFault::FailSync(_))
        };
        let failure = self.faults.error(&[Io]).map(|_| CallFault::FailSync(0));
        let (number, is_whole) = (file.number, range == WHOLE_FILE);

        match failure.or_else(|| self.faults.meet(&applies)) {
            Some(CallFault::FailSync(percent)) => {
                if !is_whole {
                    self.record.apply(Operation::range_mark(number));
                }
                self.record.apply(Operation::FailedSync { file: number, percent });
                self.record.note_useless_sync(number, "was lost, because a sync failed");
                return Ok(libc::EIO);
            }
            Some(_) => {
                self.record.note_useless_sync(number, "was lost, because the disk ignored a sync");
            }
            None if file.metadata.is_dir() => {
                let sync = Operation::SyncDirectory { directory: number };
                end.into_iter().chain([sync]).for_each(|operation| self.record.apply(operation));
            }
            None => {
                end.into_iter().for_each(|mark| self.record.apply(mark));
                if kind == SyncKind::Data
                    && let Some(mark) = self.record.disk.data_sync_mark(number)
                {
                    self.record.apply(mark);
                }
                if is_whole {
                    self.record.apply(Operation::SyncFile { file: number });
                } else {
                    self.record.sync_range(number, range);
                }
            }
        }
        Ok(0)
    }

    fn map(&mut self, caller: Caller, fd: c_int, is_writable: bool) -> Result<Decision> {
        let file = or_pass!(self.file(caller, fd)?);
        if is_writable {
            self.record.note_mapped(file.metadata.ino());
            self.record.keep_open(&file)?;
        } else {
            self.has_protected_mappings |= caller.descriptor_state(fd)?.1 & libc::O_RDWR != 0;
        }
        Ok(Decision::Pass)
    }

    fn make_writable(&mut self, caller: Caller, memory: &Range<u64>) -> Result<Decision> {
        if self.has_protected_mappings {
            for (inode, _) in caller.mapped_files(memory, self.record.root())? {
                self.record.note_mapped(inode);
            }
        }
        Ok(Decision::Pass)
    }

    fn lock(
        &mut self,
        caller: Caller,
        fd: c_int,
        waits: bool,
        request: Option<u64>,
    ) -> Result<Decision> {
        or_pass!(self.file(caller, fd)?);
        if let Some(address) = request
            && c_int::from(caller.read_number(address)? as i16) == libc::F_UNLCK
        {
            return Ok(Decision::Pass);
        }
        Ok(if waits {
            or_pass!(self.faults.meet(&|fault| matches!(fault, CallFault::Error(Locked, _))));
            Decision::Wait
        } else {
            Decision::Return(or_pass!(self.faults.error(&[Locked])))
        })
    }

    /// Records a call. It has no result if its thread was killed. Returns an error number that replaces
    /// the result, or 0.
    pub(super) fn end_call(
        &mut self,
        caller: Caller,
        name: &'static str,
        change: Change,
        result: Option<i64>,
    ) -> c_int {
        self.record_change(caller, name, change, result).unwrap_or_else(|error| {
            self.record.note_gap(format!("cannot follow `{name}`: {error}"));
            0
        })
    }

    fn record_change(
        &mut self,
        caller: Caller,
        name: &'static str,
        change: Change,
        result: Option<i64>,
    ) -> Result<c_int> {
        match (change, result) {
            (Change::Write { file, offset, sync, source }, Some(count @ 1..)) => {
                let range = offset..offset + count as u64;
                let corrupts = |fault| {
                    fault == CallFault::Tear || (fault == CallFault::Misdirect && offset > 0)
                };
                let fault = self.faults.meet_in(&corrupts, &|| self.record.path_of(file.number));
                let bytes = match (fault, caller, source) {
                    (Some(fault), ..) => {
                        let tears = fault == CallFault::Tear;
                        self.damages.push(self.record.corrupt_write(
                            &file,
                            range.clone(),
                            tears,
                        )?);
                        file.read(&range)?
                    }
                    (None, Caller::Local(_), Source::Buffer { .. } | Source::Vectors { .. }) => {
                        caller.data(source, count as u64)?
                    }
                    _ => file.read(&range)?,
                };
                self.record.add_write(file.number, offset, bytes, name, sync.is_some());
                if let Some(kind) = sync {
                    return self.sync(&file, range, kind);
                }
            }
            (Change::Write { file, offset, .. }, None) => {
                self.record.read_changes(&file, offset..u64::MAX, name)?;
            }
            (Change::Resize(file, range), _) if range.is_empty() => {
                let truncates = name != "fallocate" && result.is_some_and(|result| result >= 0);
                self.record.read_length(&file, name, truncates)?;
            }
            (Change::Resize(file, range), _) => self.record.read_changes(&file, range, name)?,
            (Change::CreateUnnamed, Some(fd @ 0..)) => {
                // The file is gone if the thread was just killed.
                if let Ok(metadata) = fs::metadata(caller.descriptor(fd as c_int)) {
                    self.record.add_unnamed(metadata.ino());
                }
            }
            (Change::Create(path), _) if inode_at(&path).is_some() => {
                self.record.add(&path, name)?;
            }
            (Change::Link(path), _) if inode_at(&path).is_some() => self.record.link(&path)?,
            (Change::Remove(path), _) if inode_at(&path).is_none() => {
                self.record.remove(&path, name)?;
            }
            (Change::Rename { from, to, inode, exchanges }, _) if inode_at(&to) == Some(inode) => {
                self.record.rename(&from, &to, exchanges)?;
            }
            _ => {}
        }
        Ok(0)
    }
}

fn follow(change: Change, error: Option<c_int>) -> Decision {
    error.map_or(Decision::Follow(change, None), Decision::Return)
}
