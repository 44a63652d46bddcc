//! Lets each [`DiskCall`] other than writes and syncs fail, and reads and writes be short. It also lists these calls,
//! so that a search can aim at each. Only the node's own calls on its disk count.

use super::Recorded;
use super::content::Position;
use super::paths::{Location, Place, below};
use crate::linux::calls::descriptors::{Body, ObjectId, OpenFlags};
use crate::linux::{CallResult, Kernel, emit, fail};
use crate::{AimedDiskFault, FileEffect, Output, SeenFileCall};
use schism_base::disk_call::{AimedFault, DiskCall};
use schism_files_core::PAGE;

/// Later calls of an event are not listed.
const SEEN_MAX: usize = 512;

#[derive(Default)]
pub(crate) struct Failures {
    /// The fault that waits, with its step.
    aimed: Option<(usize, AimedFault)>,
    pub seen: Vec<SeenFileCall>,
}

impl Failures {
    pub(super) fn aim(&mut self, fault: Option<AimedDiskFault>) {
        self.aimed = fault.map(|AimedDiskFault { step, call, spared, is_short }| {
            (step, AimedFault { call: DiskCall::ALL[usize::from(call)], spared, is_short })
        });
    }
}

/// The last part of a path.
fn name_of(path: &[u8]) -> String {
    match below(path, schism_linux_types::FOLDER.as_bytes()) {
        Some([]) => ".".to_owned(),
        _ => {
            let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
            String::from_utf8_lossy(name).into_owned()
        }
    }
}

/// Names a change for a report, with its file if the call has a path.
pub(super) fn describe_change(call: &Recorded) -> String {
    let word = match call.number {
        libc::SYS_write | libc::SYS_pwrite64 => return "had a write that".to_owned(),
        libc::SYS_ftruncate | libc::SYS_fallocate => {
            return "had a change of a length that".to_owned();
        }
        libc::SYS_openat => DiskCall::Open.word(),
        libc::SYS_renameat2 => DiskCall::Rename.word(),
        libc::SYS_unlinkat => DiskCall::Removal.word(),
        _ => "creation",
    };
    format!("`{}`: the {word}", name_of(call.texts.first().copied().unwrap_or_default()))
}

impl Kernel {
    /// Counts a call on the file with this path, and applies the fault that waits for it. A transfer of `length` bytes
    /// may be cut to `shorter` ones, unless that is 0. Returns the number of bytes to transfer.
    fn meet_fault(
        &mut self,
        call: DiskCall,
        path: &[u8],
        [length, shorter]: [usize; 2],
    ) -> CallResult<usize> {
        if self.descriptors.is_spared {
            return Ok(length);
        }
        let (failures, can_be_short) = (&mut self.files.failures, shorter > 0);
        if failures.seen.len() < SEEN_MAX {
            failures.seen.push(SeenFileCall {
                call: call as u8,
                file: name_of(path),
                can_be_short,
            });
        }
        let Some((step, fault)) = failures.aimed.take_if(|it| it.1.is_met_by(call, can_be_short))
        else {
            return Ok(length);
        };
        let (result, text) = match call {
            _ if fault.is_short => {
                (Ok(shorter), format!("transferred {shorter} of {length} bytes"))
            }
            // rename(2) lists no `EIO`: the directory has no room for the new entry.
            DiskCall::Rename => (fail(libc::ENOSPC), "failed with ENOSPC".to_owned()),
            _ => (fail(libc::EIO), "failed with EIO".to_owned()),
        };
        let text = format!("`{}`: the {call} {text}", name_of(path));
        emit(Output::File(FileEffect::FailedCall { step, text }));
        result
    }

    /// Fails if a fault waits for this call on a path.
    pub(super) fn may_fail_at(&mut self, call: DiskCall, path: &[u8]) -> CallResult {
        match self.files.is_on_disk(path) {
            true => self.meet_fault(call, path, [0, 0]).map(drop),
            false => Ok(()),
        }
    }

    /// Fails if a fault waits for the lookup of a path. The status of an open file is in memory.
    pub(super) fn may_fail_lookup(&mut self, place: &Place) -> CallResult {
        match place.location {
            Location::Own(_) => self.may_fail_at(DiskCall::Lookup, &place.path),
            _ => Ok(()),
        }
    }

    /// Fails if a fault waits for this call on an open file.
    pub(super) fn may_fail(&mut self, call: DiskCall, id: ObjectId) -> CallResult {
        self.transfer(call, id, 0).map(drop)
    }

    /// The number of bytes that a read or a write of `length` bytes transfers.
    pub(super) fn transfer(
        &mut self,
        call: DiskCall,
        id: ObjectId,
        length: usize,
    ) -> CallResult<usize> {
        let object = &self.descriptors[id];
        let Body::File(file) = &object.body else { return Ok(length) };
        if !file.is_recorded {
            return Ok(length);
        }
        // Linux ends a transfer at a page if it can, and with `O_DIRECT` the rest must be aligned again.
        let half = length / 2;
        let is_aligned = half >= PAGE || object.flags.has(OpenFlags::DIRECT);
        let shorter = if is_aligned { half / PAGE * PAGE } else { half };
        let path = file.path.clone();
        self.meet_fault(call, &path, [length, shorter])
    }

    /// Reads at most `limit` bytes of a file.
    pub(crate) fn read_file(
        &mut self,
        id: ObjectId,
        limit: usize,
        position: Position,
    ) -> CallResult<Vec<u8>> {
        let mut bytes = self.file(id)?.read(limit, position)?;
        if bytes.is_empty() {
            return Ok(bytes);
        }
        let count = self.transfer(DiskCall::Read, id, bytes.len());
        let unread = bytes.len() - count.as_ref().map_or(0, |count| *count);
        if unread > 0 && matches!(position, Position::Current) {
            self.seek(id, -(unread as i64), libc::SEEK_CUR)?;
        }
        bytes.truncate(count?);
        Ok(bytes)
    }

    /// The result of closing an object. The descriptor is released even after an error; see close(2).
    pub(crate) fn result_of_close(&mut self, id: ObjectId) -> CallResult {
        match self.descriptors[id].flags.writes() {
            true => self.may_fail(DiskCall::Close, id),
            false => Ok(()),
        }
    }
}
