//! The kernel's asynchronous input and output; see io_submit(2). As in Linux, a request for a buffered file is done
//! when its submission returns. Syncs and direct access end later, and only then is their data durable.

use super::content::{Position, WriteFlags};
use super::syncs::{RunningSync, Scope};
use crate::Nanoseconds;
use crate::linux::calls::arguments::{Buffer, Buffers, Data, read_buffers};
use crate::linux::calls::clock::Timespec;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use crate::linux::calls::memory::MapFlags;
use crate::linux::calls::poll::READABLE;
use crate::linux::calls::processes::Id;
use crate::linux::calls::threads::Wait;
use crate::linux::{CallResult, Interruption, Kernel, NEVER, fail, unsupported};
use libc::{EAGAIN, EBADF, EINVAL};
use schism_linux_trap::{Errno, Pointer, plain_struct};
use std::collections::{BTreeMap, VecDeque};

/// The default of `/proc/sys/fs/aio-max-nr`.
const REQUESTS_MAX: u32 = 65_536;
const PAGE_SIZE: u64 = 4_096;

// The commands and the flag of <linux/aio_abi.h>.
const READ: u16 = 0;
const WRITE: u16 = 1;
const SYNC: u16 = 2;
const DATA_SYNC: u16 = 3;
const POLL: u16 = 5;
const READ_VECTORS: u16 = 7;
const WRITE_VECTORS: u16 = 8;
const SIGNALS_COUNTER: u32 = 1;

plain_struct! {
    /// `struct iocb`.
    pub(crate) struct Request {
        data: u64,
        key: u32,
        write_flags: i32,
        command: u16,
        priority: u16,
        descriptor: i32,
        buffer: Pointer<u8>,
        length: usize,
        offset: i64,
        reserved: u64,
        flags: u32,
        counter: i32,
    }
}

plain_struct! {
    /// `struct io_event`.
    pub(crate) struct Completion { data: u64, request: Pointer<Request>, result: i64, unused: i64 }
}

/// The process of a context, and the address that names it there.
type ContextName = (Id, u64);

struct Context {
    capacity: usize,
    completions: VecDeque<Completion>,
}

/// A request whose completion is not announced yet. It keeps its objects open.
struct Pending {
    context: ContextName,
    file: ObjectId,
    /// The work of the disk. Direct access without a sync takes as long as one.
    sync: RunningSync,
    counter: Option<ObjectId>,
    completion: Completion,
}

#[derive(Default)]
pub(super) struct Requests {
    contexts: BTreeMap<ContextName, Context>,
    /// In the order of their times.
    pending: VecDeque<Pending>,
}

/// The result of a call as a completion holds it. Only errors are results.
fn to_result(result: CallResult<usize>) -> CallResult<i64> {
    match result {
        Err(Interruption::Error(error)) => Ok(-i64::from(error)),
        other => other.map(|count| count as i64),
    }
}

impl Kernel {
    fn find_context(&mut self, address: u64) -> Result<(ContextName, &mut Context), Errno> {
        let name = (self.processes.current().id, address);
        Ok((name, self.files.requests.contexts.get_mut(&name).ok_or(EINVAL)?))
    }

    /// io_setup(2).
    pub(crate) fn sys_io_setup(&mut self, count: u32, result: Pointer<u64>) -> CallResult {
        if self.memory.read(result)? != 0 || count == 0 {
            return fail(EINVAL);
        } else if count > REQUESTS_MAX {
            return fail(EAGAIN);
        }
        // libaio looks for a ring of completions at this address. If it finds zeros, it makes a call.
        let flags = MapFlags::PRIVATE | MapFlags::ANONYMOUS;
        let address =
            self.sys_mmap(Pointer::NULL, PAGE_SIZE, libc::PROT_READ, flags, Descriptor(-1), 0)?;
        // Linux doubles the number, and fills whole pages of its ring.
        let per_page = PAGE_SIZE as usize / size_of::<Completion>();
        let capacity = (2 * count as usize + 3).next_multiple_of(per_page) - 2;
        let context = Context { capacity, completions: VecDeque::new() };
        self.files.requests.contexts.insert((self.processes.current().id, address), context);
        Ok(self.memory.write(result, address)?)
    }

    /// io_destroy(2). It waits for the pending requests.
    pub(crate) fn sys_io_destroy(&mut self, address: u64) -> CallResult {
        let (name, _) = self.find_context(address)?;
        if self.files.requests.pending.iter().any(|request| request.context == name) {
            return self.wait_despite_signals(Wait::Completion, NEVER);
        }
        self.files.requests.contexts.remove(&name);
        self.threads.wake(Wait::Completion);
        self.sys_munmap(Pointer::new(address), PAGE_SIZE)
    }

    /// io_submit(2). An error counts only if it concerns the first request.
    pub(crate) fn sys_io_submit(
        &mut self,
        address: u64,
        count: i64,
        list: Pointer<Pointer<Request>>,
    ) -> CallResult<usize> {
        self.find_context(address)?;
        let count = usize::try_from(count).map_err(|_| EINVAL)?;
        for index in 0..count {
            match self.submit(address, list.at(index)) {
                Err(Interruption::Error(_)) if index > 0 => return Ok(index),
                result => result?,
            }
        }
        Ok(count)
    }

    fn submit(&mut self, address: u64, entry: Pointer<Pointer<Request>>) -> CallResult {
        let place = self.memory.read(entry)?;
        let request = self.memory.read(place)?;
        let (context, own) = self.find_context(address)?;
        let room = own.capacity - own.completions.len();
        if request.reserved != 0 {
            return fail(EINVAL);
        } else if self.files.requests.pending.iter().filter(|it| it.context == context).count()
            >= room
        {
            return fail(EAGAIN);
        }
        let file = self.descriptors.find(Descriptor(request.descriptor))?;
        let counter = (request.flags & SIGNALS_COUNTER != 0).then_some(Descriptor(request.counter));
        let counter = counter.map(|counter| self.descriptors.find(counter)).transpose()?;
        if counter.is_some_and(|id| !matches!(self.descriptors[id].body, Body::Counter { .. })) {
            return fail(EINVAL);
        } else if request.command == POLL || self.file(file).is_err() {
            return unsupported("for something other than a file");
        }
        let is_direct = self.descriptors[file].flags.has(OpenFlags::DIRECT);
        let (result, sync) = match request.command {
            SYNC => (0, Some(Scope::File(file, libc::SYS_fsync))),
            DATA_SYNC => (0, Some(Scope::File(file, libc::SYS_fdatasync))),
            _ => self.transfer_for(&request, file, is_direct)?,
        };
        let completion = Completion { data: request.data, request: place, result, unused: 0 };
        [file].into_iter().chain(counter).for_each(|id| self.descriptors.hold(id));
        let takes_time = sync.is_some() || (is_direct && result > 0);
        let sync = match sync {
            Some(scope) => self.start_sync(scope),
            None => RunningSync::without_effect(self.clocks.now),
        };
        let pending = Pending { context, file, sync, counter, completion };
        if takes_time {
            self.files.requests.pending.push_back(pending);
        } else {
            self.complete(&pending);
        }
        Ok(())
    }

    /// Reads or writes at once. Returns the result, and the sync that must follow a write.
    fn transfer_for(
        &mut self,
        request: &Request,
        file: ObjectId,
        is_direct: bool,
    ) -> CallResult<(i64, Option<Scope>)> {
        const HINTS: i32 = libc::RWF_NOWAIT | libc::RWF_HIPRI;
        let buffers = match request.command {
            READ | WRITE => vec![Buffer { start: request.buffer, length: request.length }],
            READ_VECTORS | WRITE_VECTORS => {
                read_buffers(self.memory, request.buffer.cast(), request.length)?
            }
            _ => return fail(EINVAL),
        };
        let writes = matches!(request.command, WRITE | WRITE_VECTORS);
        let (access, position) = (self.descriptors[file].flags, Position::At(request.offset));
        let flags = WriteFlags(request.write_flags & !HINTS);
        if flags.has_unknown() {
            return fail(libc::EOPNOTSUPP);
        } else if !(if writes { access.writes() } else { access.reads() }) {
            return fail(EBADF);
        } else if request.offset < 0 {
            return fail(EINVAL);
        } else if !writes {
            return Ok((to_result(self.read(file, Buffers(&buffers), position))?, None));
        } else if !is_direct && request.write_flags & libc::RWF_NOWAIT != 0 {
            return Ok((-i64::from(libc::EOPNOTSUPP), None));
        }
        let written =
            self.check_direct_access(file, Buffers(&buffers), position, true).and_then(|()| {
                let bytes = Data::Program(Buffers(&buffers)).read(self.memory, 0, usize::MAX)?;
                self.write_without_sync(file, &bytes, position, flags)
            });
        let scope = written.as_ref().ok().and_then(|(_, scope)| scope.clone());
        Ok((to_result(written.map(|(count, _)| count))?, scope))
    }

    fn complete(&mut self, request: &Pending) {
        let mut completion = request.completion;
        if let Err(Interruption::Error(error)) = self.end_sync(&request.sync, &|_| Ok(())) {
            completion.result = -i64::from(error);
        }
        if let Some(context) = self.files.requests.contexts.get_mut(&request.context) {
            context.completions.push_back(completion);
            self.threads.wake(Wait::Completion);
        }
        if let Some(id) = request.counter {
            if let Body::Counter { value, .. } = &mut self.descriptors[id].body {
                *value = value.saturating_add(1);
            }
            self.notify(id, READABLE);
            self.release(id);
        }
        self.release(request.file);
    }

    /// The time at which the next pending request ends.
    pub(crate) fn next_completion(&self) -> Nanoseconds {
        self.files.requests.pending.front().map_or(NEVER, |request| self.next_look(&request.sync))
    }

    pub(crate) fn complete_due_requests(&mut self) {
        while self.next_completion() <= self.clocks.now
            && let Some(request) = self.files.requests.pending.pop_front()
        {
            self.complete(&request);
        }
    }

    /// io_getevents(2).
    pub(crate) fn sys_io_getevents(
        &mut self,
        address: u64,
        least: i64,
        most: i64,
        list: Pointer<Completion>,
        timeout: Pointer<Timespec>,
    ) -> CallResult<usize> {
        let timeout = self.read_timeout(timeout, None)?;
        let available = self.find_context(address)?.1.completions.len();
        if !(0..=most).contains(&least) {
            return fail(EINVAL);
        }
        if available < least as usize {
            match self.wait(Wait::Completion, timeout) {
                // After a signal, the call returns what it has.
                Err(Interruption::Error(_)) if available > 0 => {}
                result => result?,
            }
        }
        let memory = self.memory;
        let completions = &mut self.find_context(address)?.1.completions;
        let count = available.min(most as usize);
        for (index, completion) in completions.iter().take(count).enumerate() {
            memory.write(list.at(index), *completion)?;
        }
        completions.drain(..count);
        Ok(count)
    }
}
