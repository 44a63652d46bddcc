//! Descriptors that stand for processes; see pidfd_open(2). They become readable when the process ends.

use super::descriptors::{Body, Descriptor, OpenFlags};
use super::poll::READABLE;
use super::processes::Id;
use super::signals::SignalInfo;
use crate::linux::{CallResult, Kernel, fail};
use schism_linux_trap::{Errno, Pointer};

impl Kernel {
    /// pidfd_open(2).
    pub(crate) fn sys_pidfd_open(&mut self, id: Id, flags: OpenFlags) -> CallResult<Descriptor> {
        if id <= 0 || flags.with(OpenFlags::NONBLOCKING, false) != OpenFlags::NONE {
            return fail(libc::EINVAL);
        }
        self.processes.find(id)?;
        Ok(self.descriptors.create(Body::Process(id), flags | OpenFlags::CLOSE_ON_EXEC))
    }

    /// The process of a descriptor. Its parent may have waited for it already.
    pub(crate) fn process_of(&self, descriptor: Descriptor) -> Result<Id, Errno> {
        match self.descriptors[self.descriptors.find(descriptor)?].body {
            Body::Process(id) => Ok(id),
            _ => Err(libc::EBADF),
        }
    }

    /// pidfd_send_signal(2).
    pub(crate) fn sys_pidfd_send_signal(
        &mut self,
        descriptor: Descriptor,
        signal: i32,
        info: Pointer<SignalInfo>,
        flags: u32,
    ) -> CallResult {
        let directory = self.process_of_directory(self.descriptors.find(descriptor)?);
        match directory.map_or_else(|| self.process_of(descriptor), Ok)? {
            _ if flags != 0 => fail(libc::EINVAL),
            id if info.is_null() => self.sys_kill(id, signal),
            _ if self.memory.read(info)?.signal != signal => fail(libc::EINVAL),
            id => self.queue_signal(id, None, signal, info),
        }
    }

    /// Wakes whatever watches a process that has ended.
    pub(crate) fn notify_watchers(&mut self, process: Id) {
        for id in self.descriptors.open_objects() {
            if matches!(self.descriptors[id].body, Body::Process(it) if it == process) {
                self.notify(id, READABLE);
            }
        }
    }
}
