//! Pipes and FIFOs; see pipe(7) and fifo(7).

use super::arguments::Data;
use super::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use super::poll::{CLOSED, Events, FAILED, READABLE, WRITABLE, events_if};
use super::threads::Wait;
use crate::linux::{CallResult, Interruption, Kernel, NEVER, fail, unsupported};
use schism_linux_trap::{Errno, Pointer, page_size};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

const CAPACITY_MAX: usize = 1 << 20;

/// pipe(7): a new pipe holds 16 pages.
fn usual_capacity() -> usize {
    16 * page_size() as usize
}

pub(crate) struct Pipe {
    /// Identifies it among all files.
    number: u64,
    /// Only a FIFO has a name, and waits for its other side when it is opened.
    is_named: bool,
    bytes: VecDeque<u8>,
    capacity: usize,
    readers: Vec<ObjectId>,
    writers: Vec<ObjectId>,
    /// How often it was opened for reading, and for writing.
    openings: [u64; 2],
}

#[derive(Clone)]
pub(crate) struct PipeEnd {
    pipe: Rc<RefCell<Pipe>>,
    /// The openings of the other side, if that was closed when this end was opened.
    awaited: Option<u64>,
}

impl Pipe {
    fn new(number: u64, is_named: bool) -> Rc<RefCell<Pipe>> {
        let (readers, writers, bytes) = Default::default();
        Rc::new(RefCell::new(Pipe {
            number,
            is_named,
            bytes,
            capacity: usual_capacity(),
            readers,
            writers,
            openings: [0; 2],
        }))
    }

    fn room(&self) -> usize {
        self.capacity.saturating_sub(self.bytes.len())
    }
}

impl PipeEnd {
    pub(crate) fn number(&self) -> u64 {
        self.pipe.borrow().number
    }

    /// An end of a new pipe with the same bytes, whose ends are the renamed objects.
    pub(crate) fn copy_pipe(
        &self,
        number: u64,
        rename: &dyn Fn(ObjectId) -> Option<ObjectId>,
    ) -> PipeEnd {
        let old = self.pipe.borrow();
        let [readers, writers] = [&old.readers, &old.writers]
            .map(|ends| ends.iter().filter_map(|it| rename(*it)).collect());
        let pipe = Pipe { number, bytes: old.bytes.clone(), readers, writers, ..*old };
        PipeEnd { pipe: Rc::new(RefCell::new(pipe)), awaited: None }
    }

    pub(crate) fn unread(&self) -> usize {
        self.pipe.borrow().bytes.len()
    }

    /// Whether the other side has been open since this end was.
    fn has_met_peer(&self, flags: OpenFlags) -> bool {
        self.awaited != Some(self.pipe.borrow().openings[usize::from(flags.reads())])
    }

    pub(crate) fn events(&self, flags: OpenFlags) -> Events {
        let pipe = self.pipe.borrow();
        let reading = events_if(!pipe.bytes.is_empty(), READABLE)
            | events_if(pipe.writers.is_empty() && self.has_met_peer(flags), CLOSED);
        let writing = events_if(pipe.room() >= libc::PIPE_BUF, WRITABLE)
            | events_if(pipe.readers.is_empty(), FAILED);
        events_if(flags.reads(), reading) | events_if(flags.writes(), writing)
    }
}

impl Kernel {
    fn pipe_end(&self, id: ObjectId) -> Result<&PipeEnd, Errno> {
        if let Body::Pipe(end) = &self.descriptors[id].body { Ok(end) } else { Err(libc::EBADF) }
    }

    fn notify_all(&mut self, objects: &[ObjectId], events: Events) {
        objects.iter().for_each(|id| self.notify(*id, events));
    }

    fn open_pipe(&mut self, shared: &Rc<RefCell<Pipe>>, flags: OpenFlags) -> Descriptor {
        let id = self.descriptors.add(Body::Closed);
        let mut pipe = shared.borrow_mut();
        if flags.reads() {
            pipe.readers.push(id);
            pipe.openings[0] += 1;
        }
        if flags.writes() {
            pipe.writers.push(id);
            pipe.openings[1] += 1;
        }
        let others = if flags.reads() { &pipe.writers } else { &pipe.readers };
        others.iter().for_each(|other| _ = self.threads.wake(Wait::Object(*other)));
        let awaited = (pipe.is_named && others.is_empty())
            .then_some(pipe.openings[usize::from(flags.reads())]);
        self.descriptors[id].body = Body::Pipe(PipeEnd { pipe: Rc::clone(shared), awaited });
        self.descriptors[id].flags = OpenFlags(flags.0 & libc::O_ACCMODE);
        self.descriptors.open(id, flags)
    }

    /// Gives the running process the reading end of a pipe that has these bytes and no writer.
    pub(crate) fn open_filled_pipe(&mut self, bytes: Vec<u8>) {
        let pipe = Pipe::new(self.files.new_number(), false);
        pipe.borrow_mut().capacity = bytes.len().max(usual_capacity());
        pipe.borrow_mut().bytes = bytes.into();
        self.open_pipe(&pipe, OpenFlags::NONE);
    }

    /// pipe(2).
    pub(crate) fn sys_pipe2(&mut self, result: Pointer<[i32; 2]>, flags: OpenFlags) -> CallResult {
        if flags.has(OpenFlags::DIRECT) {
            return unsupported("for a pipe of packets");
        } else if flags.with(OpenFlags::NONBLOCKING | OpenFlags::CLOSE_ON_EXEC, false)
            != OpenFlags::NONE
        {
            return fail(libc::EINVAL);
        }
        self.memory.write(result, [0; 2])?;
        let pipe = Pipe::new(self.files.new_number(), false);
        let ends =
            [flags, flags | OpenFlags::WRITE_ONLY].map(|flags| self.open_pipe(&pipe, flags).0);
        Ok(self.memory.write(result, ends)?)
    }

    /// Gives the running process the reading end of a pipe whose writer is outside of the machine.
    pub(crate) fn open_outer_pipe(&mut self) -> PipeEnd {
        let pipe = Pipe::new(self.files.new_number(), false);
        pipe.borrow_mut().writers.push(self.descriptors.add(Body::Closed));
        self.open_pipe(&pipe, OpenFlags::NONE);
        PipeEnd { pipe, awaited: None }
    }

    /// Writes from outside of the machine. The bytes that do not fit wait in the pipe, too.
    pub(crate) fn fill_pipe(&mut self, end: &PipeEnd, bytes: &[u8]) {
        let mut pipe = end.pipe.borrow_mut();
        pipe.bytes.extend(bytes);
        self.notify_all(&pipe.readers, READABLE);
    }

    /// Opens the FIFO with this number, or a pipe through `/proc`.
    pub(crate) fn open_fifo(&mut self, number: u64, flags: OpenFlags) -> CallResult<Descriptor> {
        let mut ends = self.descriptors.open_objects().into_iter().flat_map(|id| self.pipe_end(id));
        let pipe = ends.find(|end| end.number() == number).map(|end| Rc::clone(&end.pipe));
        let pipe = pipe.unwrap_or_else(|| Pipe::new(number, true));
        let lacks_reader = pipe.borrow().is_named && pipe.borrow().readers.is_empty();
        if flags.has(OpenFlags::NONBLOCKING) && !flags.reads() && lacks_reader {
            return fail(libc::ENXIO);
        }
        let descriptor = self.open_pipe(&pipe, flags);
        self.wait_for_fifo(descriptor)
    }

    /// Waits until the other side of a FIFO is opened.
    pub(crate) fn wait_for_fifo(&mut self, descriptor: Descriptor) -> CallResult<Descriptor> {
        let id = self.descriptors.find(descriptor)?;
        let flags = self.descriptors[id].flags;
        if flags.has(OpenFlags::NONBLOCKING) || self.pipe_end(id)?.has_met_peer(flags) {
            return Ok(descriptor);
        }
        self.threads.current().progress.created = Some(descriptor.0);
        let result = self.wait_restartably(Wait::Object(id), NEVER);
        if matches!(result, Err(Interruption::Restart)) {
            self.sys_close(descriptor)?;
        }
        result.and(Ok(descriptor))
    }

    pub(crate) fn close_pipe(&mut self, id: ObjectId, end: &PipeEnd) {
        let mut pipe = end.pipe.borrow_mut();
        pipe.readers.retain(|other| *other != id);
        pipe.writers.retain(|other| *other != id);
        if pipe.writers.is_empty() {
            self.notify_all(&pipe.readers, CLOSED);
        } else if pipe.readers.is_empty() {
            self.notify_all(&pipe.writers, FAILED);
        }
    }

    /// At most `limit` of the first bytes, and none at the end of the stream. They stay in the pipe.
    pub(crate) fn peek_pipe(
        &mut self,
        id: ObjectId,
        limit: usize,
        may_wait: bool,
    ) -> CallResult<Vec<u8>> {
        let end = self.pipe_end(id)?.clone();
        let pipe = end.pipe.borrow();
        if pipe.bytes.is_empty() && !pipe.writers.is_empty() {
            return self.block_if(id, may_wait);
        }
        let count = limit.min(pipe.bytes.len());
        let (front, back) = pipe.bytes.as_slices();
        let split = count.min(front.len());
        Ok([&front[..split], &back[..count - split]].concat())
    }

    fn block_if<T>(&mut self, id: ObjectId, may_wait: bool) -> CallResult<T> {
        if may_wait {
            self.wait_restartably(Wait::Object(id), NEVER)?;
        }
        fail(libc::EAGAIN)
    }

    /// Removes the bytes that [`Kernel::peek_pipe`] has returned.
    pub(crate) fn discard_from_pipe(&mut self, id: ObjectId, count: usize) -> CallResult {
        let end = self.pipe_end(id)?.clone();
        let mut pipe = end.pipe.borrow_mut();
        pipe.bytes.drain(..count);
        self.notify_all(&pipe.writers, WRITABLE);
        Ok(())
    }

    pub(crate) fn read_pipe(&mut self, id: ObjectId, limit: usize) -> CallResult<Vec<u8>> {
        let bytes = self.peek_pipe(id, limit, self.is_blocking(id))?;
        self.discard_from_pipe(id, bytes.len())?;
        Ok(bytes)
    }

    /// The number of bytes that [`Kernel::append_to_pipe`] may add. It is at least 1.
    pub(crate) fn wait_for_room(&mut self, id: ObjectId, may_wait: bool) -> CallResult<usize> {
        let end = self.pipe_end(id)?.clone();
        let pipe = end.pipe.borrow();
        if pipe.readers.is_empty() {
            self.raise_in_thread(libc::SIGPIPE);
            return fail(libc::EPIPE);
        }
        if pipe.room() == 0 { self.block_if(id, may_wait) } else { Ok(pipe.room()) }
    }

    pub(crate) fn append_to_pipe(&mut self, id: ObjectId, bytes: &[u8]) -> CallResult {
        let end = self.pipe_end(id)?.clone();
        if !bytes.is_empty() {
            self.fill_pipe(&end, bytes);
        }
        Ok(())
    }

    pub(crate) fn write_pipe(&mut self, id: ObjectId, data: Data) -> CallResult<usize> {
        let end = self.pipe_end(id)?.clone();
        let mut pipe = end.pipe.borrow_mut();
        if pipe.readers.is_empty() && data.len() > 0 {
            self.raise_in_thread(libc::SIGPIPE);
            return fail(libc::EPIPE);
        }
        // A small write is never mixed with others.
        if pipe.room() > 0 && (data.len() > libc::PIPE_BUF || data.len() <= pipe.room()) {
            let bytes =
                data.read(self.memory, self.threads.current().progress.transferred, pipe.room())?;
            pipe.bytes.extend(&bytes);
            self.threads.current().progress.transferred += bytes.len();
            self.notify_all(&pipe.readers, READABLE);
        }
        // `block` looks at the pipe, too.
        drop(pipe);
        if self.threads.current().progress.transferred == data.len() {
            Ok(data.len())
        } else {
            self.block(id, NEVER)
        }
    }

    /// `F_SETPIPE_SZ`, and `F_GETPIPE_SZ` without a size.
    pub(crate) fn resize_pipe(&mut self, id: ObjectId, size: Option<u32>) -> CallResult<i32> {
        let end = self.pipe_end(id)?.clone();
        let mut pipe = end.pipe.borrow_mut();
        match size.map(|size| u64::from(size).max(page_size()).next_power_of_two() as usize) {
            Some(size) if size > 1 << 31 => return fail(libc::EINVAL),
            Some(size) if size > CAPACITY_MAX => return fail(libc::EPERM),
            Some(size) if size < pipe.bytes.len() => return fail(libc::EBUSY),
            Some(size) => {
                pipe.capacity = size;
                self.notify_all(&pipe.writers, WRITABLE);
            }
            None => {}
        }
        Ok(pipe.capacity as i32)
    }
}
