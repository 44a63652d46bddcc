//! Moves data between pipes and other objects; see splice(2), tee(2) and vmsplice(2). The bytes are copied, so a later
//! change of their source does not show in the pipe.

use super::arguments::{Buffer, Buffers, Data, flags, read_buffers};
use super::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use crate::linux::files::{Position, WriteFlags};
use crate::linux::network::transfer::MessageFlags;
use crate::linux::{CallResult, Interruption, Kernel, fail};
use libc::{EBADF, EINVAL};
use schism_linux_trap::Pointer;

flags!(SpliceFlags { NONBLOCKING = libc::SPLICE_F_NONBLOCK });

impl Kernel {
    fn is_pipe(&self, id: ObjectId) -> bool {
        matches!(self.descriptors[id].body, Body::Pipe(_))
    }

    /// The objects that a call reads and writes.
    fn find_ends(&self, source: Descriptor, target: Descriptor) -> CallResult<[ObjectId; 2]> {
        let [source, target] = [self.descriptors.find(source)?, self.descriptors.find(target)?];
        if !self.descriptors[source].flags.reads() || !self.descriptors[target].flags.writes() {
            return fail(EBADF);
        }
        match (&self.descriptors[source].body, &self.descriptors[target].body) {
            (Body::Pipe(one), Body::Pipe(other)) if one.number() == other.number() => fail(EINVAL),
            _ => Ok([source, target]),
        }
    }

    /// Whether a call may wait for these objects, as far as they are pipes.
    fn may_wait_for_pipes(&self, objects: &[ObjectId], flags: SpliceFlags) -> bool {
        !flags.has(SpliceFlags::NONBLOCKING)
            && objects.iter().all(|id| !self.is_pipe(*id) || self.is_blocking(*id))
    }

    /// splice(2).
    pub(crate) fn sys_splice(
        &mut self,
        source: Descriptor,
        source_offset: Pointer<i64>,
        target: Descriptor,
        target_offset: Pointer<i64>,
        length: usize,
        flags: SpliceFlags,
    ) -> CallResult<usize> {
        if length == 0 {
            return Ok(0);
        } else if self.threads.current().progress.sync.is_some() {
            // The bytes are written, and the call has waited for `O_DSYNC`.
            return self.finish_synced_write();
        }
        let [source, target] = self.find_ends(source, target)?;
        let may_wait = self.may_wait_for_pipes(&[source, target], flags);
        match [self.is_pipe(source), self.is_pipe(target)] {
            [true, _] if !source_offset.is_null() => fail(libc::ESPIPE),
            [_, true] if !target_offset.is_null() => fail(libc::ESPIPE),
            [true, true] => {
                let count = self.copy_between_pipes(source, target, length, may_wait)?;
                self.discard_from_pipe(source, count)?;
                Ok(count)
            }
            [true, false] => {
                self.splice_from_pipe(source, (target, target_offset), length, may_wait)
            }
            [false, true] => self.splice_to_pipe((source, source_offset), target, length, may_wait),
            [false, false] => fail(EINVAL),
        }
    }

    /// The place that an optional offset names in an object other than a pipe.
    fn read_position(&self, id: ObjectId, offset: Pointer<i64>) -> CallResult<Position> {
        match (self.memory.read_optional(offset)?, &self.descriptors[id].body) {
            (None, _) => Ok(Position::Current),
            (Some(offset @ 0..), Body::File(_) | Body::Device(_)) => Ok(Position::At(offset)),
            _ => fail(EINVAL),
        }
    }

    fn advance_offset(&self, offset: Pointer<i64>, start: Position, count: usize) -> CallResult {
        let Position::At(start) = start else { return Ok(()) };
        Ok(self.memory.write(offset, start.saturating_add(count as i64))?)
    }

    fn splice_from_pipe(
        &mut self,
        pipe: ObjectId,
        (target, offset): (ObjectId, Pointer<i64>),
        length: usize,
        may_wait: bool,
    ) -> CallResult<usize> {
        let position = self.read_position(target, offset)?;
        let object = &self.descriptors[target];
        if object.flags.has(OpenFlags::APPEND) || !object.body.can_splice() {
            return fail(EINVAL);
        }
        let bytes = self.peek_pipe(pipe, length, may_wait)?;
        if bytes.is_empty() {
            return Ok(0);
        }
        let result = self.write(target, Data::Kernel(&bytes), position, WriteFlags::NONE);
        let thread = self.threads.current();
        let (count, result) = match (result, thread.progress.transferred) {
            (Err(wait), count) if thread.progress.sync.is_some() => (count, Err(wait)),
            // Waiting for more room would let another reader of the pipe get the same bytes.
            (Ok(count), _) | (Err(Interruption::Wait(_)), count @ 1..) => (count, Ok(count)),
            (error, _) => return error,
        };
        self.discard_from_pipe(pipe, count)?;
        self.advance_offset(offset, position, count)?;
        result
    }

    fn splice_to_pipe(
        &mut self,
        (source, offset): (ObjectId, Pointer<i64>),
        pipe: ObjectId,
        length: usize,
        may_wait: bool,
    ) -> CallResult<usize> {
        let position = self.read_position(source, offset)?;
        let limit = self.wait_for_room(pipe, may_wait)?.min(length);
        let bytes = match &self.descriptors[source].body {
            Body::Socket(socket) if socket.is_stream() => self.take_from_stream(source, limit)?,
            Body::Unix(socket) if socket.kind == libc::SOCK_STREAM => {
                let flags = if may_wait { MessageFlags::NONE } else { MessageFlags::DONT_WAIT };
                self.take_from_unix(source, limit, flags)?
            }
            Body::Socket(_) | Body::Unix(_) => return self.hide("`splice` of datagrams", EINVAL),
            Body::File(file) if file.is_directory => return fail(EINVAL),
            body if body.can_splice() => self.read_bytes(source, limit, position)?,
            _ => return fail(EINVAL),
        };
        self.append_to_pipe(pipe, &bytes)?;
        self.advance_offset(offset, position, bytes.len())?;
        Ok(bytes.len())
    }

    fn copy_between_pipes(
        &mut self,
        source: ObjectId,
        target: ObjectId,
        length: usize,
        may_wait: bool,
    ) -> CallResult<usize> {
        let bytes = self.peek_pipe(source, length, may_wait)?;
        let count = self.wait_for_room(target, may_wait)?.min(bytes.len());
        self.append_to_pipe(target, &bytes[..count])?;
        Ok(count)
    }

    /// tee(2).
    pub(crate) fn sys_tee(
        &mut self,
        source: Descriptor,
        target: Descriptor,
        length: usize,
        flags: SpliceFlags,
    ) -> CallResult<usize> {
        if length == 0 {
            return Ok(0);
        }
        let ends @ [source, target] = self.find_ends(source, target)?;
        if !self.is_pipe(source) || !self.is_pipe(target) {
            return fail(EINVAL);
        }
        self.copy_between_pipes(source, target, length, self.may_wait_for_pipes(&ends, flags))
    }

    /// vmsplice(2).
    pub(crate) fn sys_vmsplice(
        &mut self,
        descriptor: Descriptor,
        list: Pointer<Buffer>,
        count: usize,
        flags: SpliceFlags,
    ) -> CallResult<usize> {
        let pipe = self.descriptors.find(descriptor)?;
        let buffers = read_buffers(self.memory, list, count)?;
        let buffers = Buffers(&buffers);
        let may_wait = !flags.has(SpliceFlags::NONBLOCKING);
        if buffers.len() == 0 {
            Ok(0)
        } else if self.descriptors[pipe].flags.writes() {
            let room = self.wait_for_room(pipe, may_wait)?;
            let bytes = Data::Program(buffers).read(self.memory, 0, room)?;
            self.append_to_pipe(pipe, &bytes)?;
            Ok(bytes.len())
        } else {
            let bytes = self.peek_pipe(pipe, buffers.len(), may_wait)?;
            let count = buffers.fill(self.memory, 0, &bytes)?;
            self.discard_from_pipe(pipe, count)?;
            Ok(count)
        }
    }
}

impl Body {
    /// Whether `splice` takes it as the end that is no pipe.
    const fn can_splice(&self) -> bool {
        matches!(
            self,
            Body::File(_) | Body::Device(_) | Body::Console(_) | Body::Socket(_) | Body::Unix(_)
        )
    }
}
