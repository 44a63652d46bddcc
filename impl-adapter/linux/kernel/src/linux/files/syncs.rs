//! Syncs files. A sync takes time and blocks only its own thread. At its end, it makes the changes durable that
//! came before its start. The real disk has no part in it.

use super::Recorded;
use super::content::WriteFlags;
use crate::linux::calls::clock::Clock;
use crate::linux::calls::descriptors::{Descriptor, ObjectId, OpenFlags};
use crate::linux::calls::threads::Wait;
use crate::linux::{CallResult, Kernel, MILLISECOND, emit, fail};
use crate::{FileEffect, Nanoseconds, Output};
use schism_base::disk_call::DiskCall;
use schism_base::invariant;
use schism_base::kernel_version::KernelBehaviour;
use schism_files_core::Operation;
use std::ops::Range;
use std::os::fd::AsRawFd;

/// The time that a sync takes on a healthy disk.
const SYNC_TIME: Nanoseconds = MILLISECOND / 5;
/// The time after which a delayed sync notices that the disk is no longer slow.
const DELAY_POLL: Nanoseconds = 20 * MILLISECOND;

/// The changes that a sync is for.
#[derive(Clone)]
pub(crate) enum Scope {
    /// Those of a file, as the call with this number selects them.
    File(ObjectId, i64),
    /// The bytes of a write. With `is_full`, also the names of its file.
    Write { file: ObjectId, bytes: Range<u64>, is_full: bool },
    /// Those that the caller selects at the end.
    Other,
}

/// A sync that has started.
#[derive(Clone)]
pub(crate) struct RunningSync {
    /// `None` if it also covers later changes, or concerns no file of the disk.
    id: Option<u32>,
    began: Nanoseconds,
    scope: Scope,
}

impl RunningSync {
    /// One that only takes the time of a healthy disk.
    pub(super) const fn without_effect(began: Nanoseconds) -> RunningSync {
        RunningSync { id: None, began, scope: Scope::Other }
    }
}

impl Scope {
    const fn file(&self) -> Option<ObjectId> {
        match self {
            Scope::File(file, _) | Scope::Write { file, .. } => Some(*file),
            Scope::Other => None,
        }
    }
}

impl Kernel {
    pub(super) fn start_sync(&mut self, scope: Scope) -> RunningSync {
        let file = scope.file().and_then(|id| self.file(id).ok());
        let is_whole_disk = matches!(scope, Scope::File(_, libc::SYS_syncfs));
        let elsewhere = file.filter(|file| !file.is_recorded && !is_whole_disk).map(|it| it.number);
        self.files.synced_elsewhere.extend(elsewhere);
        let mut id = None;
        if elsewhere.is_none() && self.boot.has(KernelBehaviour::TimedSyncs) {
            self.record_mapped_writes();
            self.files.syncs = self.files.syncs.wrapping_add(1);
            id = Some(self.files.syncs);
            self.files.folder.apply(Operation::sync_start_mark(self.files.syncs));
            self.files.emit_operations(0, emit);
            if self.files.faults.sync_delay > 0 {
                emit(Output::File(FileEffect::SlowSync));
            }
        }
        RunningSync { id, began: self.clocks.now, scope }
    }

    /// The time at which a sync ends, or at which it must look again whether the disk is still slow.
    pub(super) fn next_look(&self, sync: &RunningSync) -> Nanoseconds {
        let delay = sync.id.map_or(0, |_| self.files.faults.sync_delay);
        (sync.began + SYNC_TIME).saturating_add(delay).min(self.clocks.now + DELAY_POLL)
    }

    /// Records the effect of a sync. `other` carries out one with [`Scope::Other`].
    pub(super) fn end_sync(
        &mut self,
        sync: &RunningSync,
        other: &dyn Fn(&mut Kernel) -> CallResult,
    ) -> CallResult {
        invariant!(sync.began <= self.clocks.now, "a sync ends before its start");
        let own = sync.scope.file().and_then(|id| self.file(id).ok());
        let number = own.as_ref().filter(|file| !file.is_directory).map(|file| file.number);
        if own.is_some_and(|file| std::mem::take(&mut file.has_sync_error)) {
            return fail(libc::EIO);
        }
        self.record_mapped_writes();
        self.files.folder.limit_next_sync(sync.id);
        let result = match sync.scope.clone() {
            Scope::File(file, number) => {
                let call = Recorded { number, arguments: &[], texts: &[] };
                self.change_file(file, &call, &|_, _| Ok(0)).map(drop)
            }
            Scope::Write { file, bytes, is_full } => self.sync_written(file, bytes, is_full),
            Scope::Other => other(self),
        };
        self.files.folder.limit_next_sync(None);
        if result.is_err() && self.boot.has(KernelBehaviour::CleanAfterFailedSync) {
            for id in self.descriptors.open_objects() {
                if let Ok(file) = self.file(id) {
                    file.has_sync_error |=
                        Some(file.number) == number && Some(id) != sync.scope.file();
                }
            }
        }
        result
    }

    fn sync_written(&mut self, file: ObjectId, bytes: Range<u64>, is_full: bool) -> CallResult {
        let file = self.file(file)?;
        let descriptor = file.is_recorded.then(|| file.file.as_raw_fd());
        let error = descriptor.map_or(0, |it| self.files.folder.sync_written(it, bytes, is_full));
        self.files.emit_operations(self.read_clock(Clock::Wall), emit);
        if error == 0 { Ok(()) } else { fail(error) }
    }

    /// Blocks the running thread until its sync has taken its time, and then ends that. A repeated call goes on
    /// with the sync that it has started.
    pub(super) fn sync(
        &mut self,
        scope: Scope,
        other: &dyn Fn(&mut Kernel) -> CallResult,
    ) -> CallResult {
        let sync =
            self.threads.current().progress.sync.take().unwrap_or_else(|| self.start_sync(scope));
        self.threads.current().progress.deadline = Some(self.next_look(&sync));
        invariant!(
            self.threads.current().progress.deadline > Some(sync.began),
            "a sync takes no time"
        );
        match self.wait_despite_signals(sync.scope.file().map_or(Wait::Time, Wait::Object), 0) {
            Ok(()) => self.end_sync(&sync, other),
            wait => {
                self.threads.current().progress.sync = Some(sync);
                wait
            }
        }
    }

    /// The sync that must follow a write with `O_DSYNC` or a similar flag.
    pub(super) fn scope_of_write(
        &self,
        file: ObjectId,
        flags: WriteFlags,
        find_bytes: &dyn Fn() -> CallResult<Range<u64>>,
    ) -> CallResult<Option<Scope>> {
        let own = self.descriptors[file].flags;
        let is_full = own.has(OpenFlags::SYNC) || flags.has(WriteFlags::SYNC);
        let syncs = is_full || own.has(OpenFlags::DATA_SYNC) || flags.has(WriteFlags::DATA_SYNC);
        Ok(syncs.then(find_bytes).transpose()?.map(|bytes| Scope::Write { file, bytes, is_full }))
    }

    /// Syncs the bytes of a write, which took no time in the first version.
    pub(super) fn sync_after_write(&mut self, scope: Scope) -> CallResult {
        if !self.boot.has(KernelBehaviour::TimedSyncs) {
            let sync = self.start_sync(scope);
            return self.end_sync(&sync, &|_| Ok(()));
        }
        self.sync(scope, &|_| Ok(()))
    }

    /// fsync(2), `fdatasync` and `syncfs`, by the number of the call.
    pub(crate) fn sync_file(&mut self, number: i64, descriptor: Descriptor) -> CallResult {
        let id = self.descriptors.find(descriptor)?;
        if self.descriptors[id].flags.has(OpenFlags::PATH_ONLY) {
            return fail(libc::EBADF);
        } else if self.is_report_file(id) {
            return Ok(());
        }
        // A repeated call goes on with the sync that it has started.
        if self.file(id)?.is_directory && self.threads.current().progress.sync.is_none() {
            self.may_fail(DiskCall::DirectorySync, id)?;
        }
        self.sync(Scope::File(id, number), &|_| Ok(()))
    }

    /// sync(2).
    pub(crate) fn sys_sync(&mut self) -> CallResult {
        let call = Recorded { number: libc::SYS_sync, arguments: &[], texts: &[] };
        self.sync(Scope::Other, &|kernel| kernel.record(&call, &mut |_| Ok(0)).map(drop))
    }
}
