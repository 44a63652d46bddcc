//! Decides which calls meet the active faults, and remembers which faults were met.

use crate::{CallFault, FileFilter};
use libc::c_int;
use schism_files_core::CallError;
use std::collections::BTreeSet;
use std::mem::discriminant;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Faults {
    active: Vec<ActiveFault>,
    met: BTreeSet<usize>,
    /// The numbers of writes and of syncs that succeed before one can meet a single failure.
    pub spared_writes: u32,
    pub spared_syncs: u32,
}

struct ActiveFault {
    id: usize,
    fault: CallFault,
    /// The number of calls so far that could have had the error.
    calls: u64,
    /// The files to which a torn or misdirected write is limited.
    files: Option<FileFilter>,
}

impl Faults {
    pub(super) fn begin(&mut self, id: usize, fault: CallFault, files: Option<FileFilter>) {
        self.active.retain(|other| match (other.fault, fault) {
            (CallFault::Error(old, _), CallFault::Error(new, _)) => old != new,
            (old, new) => discriminant(&old) != discriminant(&new),
        });
        self.active.push(ActiveFault { id, fault, calls: 0, files });
    }

    pub(super) fn end(&mut self, id: usize) {
        self.active.retain(|active| active.id != id);
    }

    pub(super) fn was_met(&self, id: usize) -> bool {
        self.met.contains(&id)
    }

    /// The faults that were met since the last call.
    pub(super) fn take_met(&mut self) -> BTreeSet<usize> {
        std::mem::take(&mut self.met)
    }

    pub(super) fn has_error(&self) -> bool {
        use CallFault::{Lies, Misdirect, Slow, Tear};
        self.active.iter().any(|active| !matches!(active.fault, Slow(_) | Lies | Tear | Misdirect))
    }

    /// The first fault that applies. It counts as met, and ends if it happens only once.
    pub(super) fn meet(&mut self, applies: &dyn Fn(CallFault) -> bool) -> Option<CallFault> {
        self.meet_in(applies, &PathBuf::new)
    }

    /// Like [`Faults::meet`], for a call on the file with this path.
    pub(super) fn meet_in(
        &mut self,
        applies: &dyn Fn(CallFault) -> bool,
        path: &dyn Fn() -> PathBuf,
    ) -> Option<CallFault> {
        use CallFault::{AbortWrite, FailSync, FailWrite, Misdirect, Tear};
        let is_met = |active: &&ActiveFault| {
            applies(active.fault) && active.files.as_ref().is_none_or(|selects| selects(&path()))
        };
        let ActiveFault { id, fault, .. } = *self.active.iter().find(is_met)?;
        self.met.insert(id);
        if matches!(fault, AbortWrite(_) | FailWrite(_) | FailSync(_) | Tear | Misdirect) {
            self.end(id);
        }
        Some(fault)
    }

    /// Whether a sync that has waited this long must go on waiting.
    pub(super) fn delays(&mut self, waited: Duration) -> bool {
        self.meet(&|fault| matches!(fault, CallFault::Slow(by) if waited < by)).is_some()
    }

    /// The percentage that a short write stores, if the write after it is to fail.
    pub(super) fn take_short_write(&mut self) -> Option<u8> {
        self.active.iter_mut().find_map(|active| match &mut active.fault {
            CallFault::FailWrite(kept @ 1..) | CallFault::Full(kept @ 1..) => {
                self.met.insert(active.id);
                Some(std::mem::take(kept))
            }
            _ => None,
        })
    }

    /// The number of the error with which a call fails that can have these errors.
    pub(super) fn error(&mut self, possible: &[CallError]) -> Option<c_int> {
        self.active.iter_mut().find_map(|active| {
            let CallFault::Error(error, percent) = active.fault else { return None };
            possible.contains(&error).then_some(())?;
            let percent = u64::from(percent);
            let fails = active.calls * percent % 100 < percent;
            active.calls += 1;
            fails.then(|| {
                self.met.insert(active.id);
                error_number(error)
            })
        })
    }
}

/// Counts a call, and returns whether it is one of those that are `spared`.
pub(super) fn spares(spared: &mut u32) -> bool {
    std::mem::replace(spared, spared.saturating_sub(1)) > 0
}

fn error_number(error: CallError) -> c_int {
    match error {
        CallError::Io => libc::EIO,
        CallError::Denied => libc::EACCES,
        CallError::Missing => libc::ENOENT,
        CallError::TooManyFiles => libc::EMFILE,
        CallError::ReadOnly => libc::EROFS,
        CallError::Locked => libc::EAGAIN,
    }
}
