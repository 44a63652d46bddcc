//! Reads from and writes to all kinds of objects; see read(2) and write(2).

use super::arguments::{Buffer, Buffers, Data, flags, read_buffers};
use super::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use super::poll::{READABLE, WRITABLE};
use super::threads::Wait;
use crate::Nanoseconds;
use crate::linux::files::{Position, WriteFlags};
use crate::linux::network::transfer::{MessageFlags, Outgoing};
use crate::linux::{CallResult, Interruption, Kernel, NEVER, fail};
use libc::{EAGAIN, EBADF, EINVAL};
use schism_linux_trap::{Errno, Pointer, from_bytes};

/// The number of bytes that one call takes from a device, or copies between two descriptors.
const CHUNK_SIZE: usize = 1 << 24;

flags!(CounterFlags { SEMAPHORE = libc::EFD_SEMAPHORE });

/// A file in `/dev`; see null(4), full(4) and random(4).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Device {
    Null,
    Zero,
    Full,
    Random,
    /// [`ASSERTION_FILE`](crate::ASSERTION_FILE).
    Assertions,
    /// [`FACT_FILE`](crate::FACT_FILE).
    Facts,
}

impl Kernel {
    pub(crate) fn is_blocking(&self, id: ObjectId) -> bool {
        !self.descriptors[id].flags.has(OpenFlags::NONBLOCKING)
    }

    /// Waits for a change of an object. Fails with `EAGAIN` if the object is nonblocking, or after `timeout`.
    pub(crate) fn block<T>(&mut self, id: ObjectId, timeout: Nanoseconds) -> CallResult<T> {
        if self.is_blocking(id) {
            self.wait_restartably(Wait::Object(id), timeout)?;
        }
        self.descriptors[id].signals.awaits_room |= self.events(id) & WRITABLE == 0;
        fail(EAGAIN)
    }

    /// A call that has transferred some bytes returns their number in place of an error.
    pub(crate) fn partial_result(&mut self, result: CallResult<usize>) -> CallResult<usize> {
        match (result, self.threads.current().progress.transferred) {
            (Err(Interruption::Error(_) | Interruption::Restart), count @ 1..) => Ok(count),
            (result, _) => result,
        }
    }

    /// The number of bytes that the next read can return.
    pub(crate) fn unread(&self, id: ObjectId) -> CallResult<usize> {
        match &self.descriptors[id].body {
            Body::Socket(socket) => Ok(socket.unread()),
            Body::Unix(socket) => Ok(socket.unread()),
            Body::Pipe(end) => Ok(end.unread()),
            Body::File(file) => file.unread(),
            Body::Watcher(watcher) => Ok(watcher.unread()),
            _ => fail(libc::ENOTTY),
        }
    }

    /// `eventfd2`; see eventfd(2).
    pub(crate) fn sys_eventfd2(
        &mut self,
        value: u32,
        flags: CounterFlags,
    ) -> CallResult<Descriptor> {
        let is_semaphore = flags.has(CounterFlags::SEMAPHORE);
        let body = Body::Counter { value: value.into(), is_semaphore };
        Ok(self.descriptors.create(body, OpenFlags(flags.0)))
    }

    /// pread(2), and `read` without a position.
    pub(crate) fn read_once(
        &mut self,
        descriptor: Descriptor,
        buffer: Buffer,
        position: Position,
    ) -> CallResult<usize> {
        self.read(self.descriptors.find(descriptor)?, Buffers(&[buffer]), position)
    }

    /// pwrite(2), and `write` without a position.
    pub(crate) fn write_once(
        &mut self,
        descriptor: Descriptor,
        buffer: Buffer,
        position: Position,
    ) -> CallResult<usize> {
        let buffers = [buffer];
        let data = Data::Program(Buffers(&buffers));
        self.write(self.descriptors.find(descriptor)?, data, position, WriteFlags::NONE)
    }

    /// readv(2) and its relatives.
    pub(crate) fn read_vectors(
        &mut self,
        descriptor: Descriptor,
        list: Pointer<Buffer>,
        count: u32,
        position: Position,
    ) -> CallResult<usize> {
        let buffers = read_buffers(self.memory, list, count as usize)?;
        self.read(self.descriptors.find(descriptor)?, Buffers(&buffers), position)
    }

    /// writev(2) and its relatives.
    pub(crate) fn write_vectors(
        &mut self,
        descriptor: Descriptor,
        list: Pointer<Buffer>,
        count: u32,
        position: Position,
        flags: WriteFlags,
    ) -> CallResult<usize> {
        let buffers = read_buffers(self.memory, list, count as usize)?;
        let data = Data::Program(Buffers(&buffers));
        self.write(self.descriptors.find(descriptor)?, data, position, flags)
    }

    fn check_position(&self, id: ObjectId, position: Position) -> Result<(), Errno> {
        match (position, &self.descriptors[id].body) {
            (Position::At(..0), _) => Err(EINVAL),
            (Position::Current, _) | (_, Body::File(_) | Body::Device(_)) => Ok(()),
            _ => Err(libc::ESPIPE),
        }
    }

    pub(crate) fn read(
        &mut self,
        id: ObjectId,
        buffers: Buffers,
        position: Position,
    ) -> CallResult<usize> {
        self.check_position(id, position)?;
        self.check_direct_access(id, buffers, position, false)?;
        let is_socket = matches!(self.descriptors[id].body, Body::Socket(_) | Body::Unix(_));
        if is_socket && buffers.len() > 0 {
            return Ok(self.receive(id, buffers, MessageFlags::NONE)?.discard_objects(self));
        }
        let bytes = self.read_bytes(id, buffers.len(), position)?;
        Ok(buffers.fill(self.memory, 0, &bytes)?)
    }

    /// Reads at most `length` bytes from an object that is no socket.
    pub(crate) fn read_bytes(
        &mut self,
        id: ObjectId,
        length: usize,
        position: Position,
    ) -> CallResult<Vec<u8>> {
        self.refresh_special(id, position)?;
        let object = &mut self.descriptors[id];
        let bytes = match &mut object.body {
            _ if !object.flags.reads() => return fail(EBADF),
            Body::File(_) => self.read_file(id, length, position)?,
            Body::Watcher(_) => self.read_file_events(id, length)?,
            Body::Counter { .. } | Body::Timer(_) if length < 8 => return fail(EINVAL),
            _ if length == 0 => Vec::new(),
            Body::Pipe(_) => self.read_pipe(id, length)?,
            Body::Console(_) => self.read_input(length)?,
            Body::Device(Device::Null | Device::Assertions | Device::Facts) => Vec::new(),
            Body::Device(Device::Zero | Device::Full) => vec![0; length.min(CHUNK_SIZE)],
            Body::Device(Device::Random) => self.entropy().bytes(length.min(CHUNK_SIZE)),
            Body::Counter { value, is_semaphore } => {
                let taken @ 1.. = (*value).min(if *is_semaphore { 1 } else { u64::MAX }) else {
                    return self.block(id, NEVER);
                };
                *value -= taken;
                self.notify(id, WRITABLE);
                taken.to_ne_bytes().into()
            }
            Body::Timer(timer) => match std::mem::take(&mut timer.expirations) {
                0 => return self.block(id, NEVER),
                count => count.to_ne_bytes().into(),
            },
            &mut Body::Signals(set) => match self.read_signals(set, length)? {
                bytes if bytes.is_empty() => return self.block(id, NEVER),
                bytes => bytes,
            },
            Body::Socket(_) | Body::Unix(_) | Body::Epoll(_) | Body::Process(_) | Body::Closed => {
                return fail(EINVAL);
            }
        };
        if !bytes.is_empty() {
            self.announce(id, libc::IN_ACCESS);
        }
        Ok(bytes)
    }

    pub(crate) fn write(
        &mut self,
        id: ObjectId,
        data: Data,
        position: Position,
        flags: WriteFlags,
    ) -> CallResult<usize> {
        self.check_position(id, position)?;
        if let Data::Program(buffers) = data {
            self.check_direct_access(id, buffers, position, true)?;
        }
        self.note_redirected_output(id, data);
        let memory = self.memory;
        let all = || data.read(memory, 0, usize::MAX);
        let object = &mut self.descriptors[id];
        match &mut object.body {
            _ if !object.flags.writes() => fail(EBADF),
            Body::File(_) => self.write_file(id, &all()?, position, flags),
            Body::Socket(_) | Body::Unix(_) => self
                .send(id, &Outgoing { data, flags: MessageFlags::NONE, peer: None, control: &[] }),
            Body::Pipe(_) => {
                let result = self.write_pipe(id, data);
                self.partial_result(result)
            }
            &mut Body::Console(stream) => {
                self.print(stream, all()?);
                Ok(data.len())
            }
            Body::Device(Device::Full) => fail(libc::ENOSPC),
            Body::Device(Device::Assertions) => {
                self.report_bytes(all()?);
                Ok(data.len())
            }
            Body::Device(Device::Facts) => {
                crate::linux::emit(crate::Output::Facts(all()?));
                Ok(data.len())
            }
            Body::Device(_) => Ok(data.len()),
            Body::Counter { value, .. } => {
                let added =
                    from_bytes::<u64>(&data.read(memory, 0, 8)?).filter(|it| *it != u64::MAX);
                let Some(sum) = value.checked_add(added.ok_or(EINVAL)?).filter(|it| *it < u64::MAX)
                else {
                    return self.block(id, NEVER);
                };
                *value = sum;
                self.notify(id, READABLE);
                Ok(8)
            }
            _ => fail(EINVAL),
        }
    }

    /// copy_file_range(2), and sendfile(2) without a position in the target.
    pub(crate) fn copy(
        &mut self,
        (source, source_offset): (Descriptor, Pointer<i64>),
        (target, target_offset): (Descriptor, Pointer<i64>),
        length: usize,
    ) -> CallResult<usize> {
        let [source, target] = [self.descriptors.find(source)?, self.descriptors.find(target)?];
        let [from, to] = [source_offset, target_offset].map(|it| self.memory.read_optional(it));
        let object = &self.descriptors[source];
        let file = match &object.body {
            _ if !object.flags.reads() => return fail(EBADF),
            Body::File(file) if !self.descriptors[target].flags.has(OpenFlags::APPEND) => file,
            _ => return fail(EINVAL),
        };
        let start = match from? {
            Some(..0) => return fail(EINVAL),
            Some(offset) => offset,
            None => file.position()?,
        };
        let is_file = matches!(self.descriptors[target].body, Body::File(_));
        // A nonblocking target may take little, and the rest would be read in vain.
        let limit = if is_file { CHUNK_SIZE } else { 1 << 18 };
        let number = file.number;
        let bytes = self.read_file(source, length.min(limit), Position::At(start))?;
        if bytes.is_empty() && self.descriptors[target].flags.writes() {
            self.memory.write_optional(source_offset, start)?;
            return Ok(0);
        }
        if let Body::File(other) = &self.descriptors[target].body
            && other.number == number
            && to?.map_or_else(|| other.position(), Ok)?.abs_diff(start) < bytes.len() as u64
        {
            return fail(EINVAL);
        }
        self.announce(source, libc::IN_ACCESS);
        let position = to?.map_or(Position::Current, Position::At);
        let count = self.write(target, Data::Kernel(&bytes), position, WriteFlags::NONE)?;
        self.memory.write_optional(target_offset, to?.unwrap_or(0) + count as i64)?;
        self.memory.write_optional(source_offset, start + count as i64)?;
        if source_offset.is_null() {
            self.seek(source, start + count as i64, libc::SEEK_SET)?;
        }
        Ok(count)
    }

    /// copy_file_range(2).
    pub(crate) fn sys_copy_file_range(
        &mut self,
        source: Descriptor,
        source_offset: Pointer<i64>,
        target: Descriptor,
        target_offset: Pointer<i64>,
        length: usize,
        flags: u32,
    ) -> CallResult<usize> {
        let object = &self.descriptors[self.descriptors.find(target)?];
        if flags != 0 || !matches!(object.body, Body::File(_)) {
            return fail(EINVAL);
        } else if object.flags.has(OpenFlags::APPEND) {
            return fail(EBADF);
        }
        self.copy((source, source_offset), (target, target_offset), length)
    }
}
