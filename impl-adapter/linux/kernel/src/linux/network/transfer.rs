//! Sends to and receives from sockets; see send(2) and recv(2).

use super::sockets::SocketState;
use crate::linux::calls::arguments::{Buffer, Buffers, Data, flags, read_buffers};
use crate::linux::calls::clock::Timespec;
use crate::linux::calls::descriptors::{Descriptor, ObjectId, OpenFlags};
use crate::linux::{CallResult, Interruption, Kernel, fail, unsupported};
use libc::{EAGAIN, EINVAL, SO_RCVTIMEO, SO_SNDTIMEO};
use schism_linux_trap::{Errno, Pointer, bytes_of, from_bytes, plain_struct};
use std::collections::VecDeque;
use std::mem::offset_of;

const CONTROL_SIZE_MAX: usize = 1 << 17;

flags!(MessageFlags {
    URGENT = libc::MSG_OOB,
    PEEK = libc::MSG_PEEK,
    WHOLE_LENGTH = libc::MSG_TRUNC,
    DONT_WAIT = libc::MSG_DONTWAIT,
    WAIT_ALL = libc::MSG_WAITALL,
    ERROR_QUEUE = libc::MSG_ERRQUEUE,
    NO_SIGNAL = libc::MSG_NOSIGNAL,
    MORE = libc::MSG_MORE,
    FAST_OPEN = libc::MSG_FASTOPEN,
    CLOSE_ON_EXEC = libc::MSG_CMSG_CLOEXEC,
});

plain_struct! {
    /// `struct msghdr`.
    pub(crate) struct Header {
        peer: Pointer<u8>,
        peer_length: u32,
        padding: u32,
        buffers: Pointer<Buffer>,
        buffer_count: usize,
        control: Pointer<u8>,
        control_length: usize,
        flags: i32,
        last_padding: u32,
    }
}

plain_struct! {
    /// `struct mmsghdr`.
    pub(crate) struct BatchEntry { header: Header, count: u32, padding: u32 }
}

plain_struct! {
    /// `struct cmsghdr`. The length includes these fields.
    struct ControlHeader { length: usize, level: i32, kind: i32 }
}

/// A control message; see cmsg(3).
pub(crate) struct Control {
    pub level: i32,
    pub kind: i32,
    pub content: Vec<u8>,
}

pub(crate) fn parse_controls(mut bytes: &[u8]) -> Result<Vec<Control>, Errno> {
    let mut controls = Vec::new();
    while let Some(ControlHeader { length, level, kind }) = from_bytes(bytes) {
        let content = bytes.get(size_of::<ControlHeader>()..length).ok_or(EINVAL)?.to_vec();
        controls.push(Control { level, kind, content });
        bytes = bytes.get(length.next_multiple_of(8)..).unwrap_or_default();
    }
    Ok(controls)
}

/// Returns as much of the messages as fits, and whether anything is cut off.
fn encode_controls(controls: &[Control], capacity: usize) -> (Vec<u8>, bool) {
    let mut bytes = Vec::new();
    for &Control { level, kind, ref content } in controls {
        let Some(room) = (capacity - bytes.len()).checked_sub(size_of::<ControlHeader>()) else {
            return (bytes, true);
        };
        let part = &content[..content.len().min(room)];
        let length = size_of::<ControlHeader>() + part.len();
        bytes.extend(bytes_of(&ControlHeader { length, level, kind }).iter().chain(part));
        bytes.resize(bytes.len().next_multiple_of(8).min(capacity), 0);
        if part.len() < content.len() {
            return (bytes, true);
        }
    }
    (bytes, false)
}

impl Header {
    const fn check(self) -> Result<Header, Errno> {
        if !self.peer.is_null() && self.peer_length.cast_signed() < 0 {
            Err(EINVAL)
        } else if self.buffer_count > libc::UIO_MAXIOV as usize {
            Err(libc::EMSGSIZE)
        } else {
            Ok(self)
        }
    }
}

impl MessageFlags {
    /// The first message of a queue. It stays there if the call only peeks.
    pub(crate) fn take_first<T: Clone>(self, queue: &mut VecDeque<T>) -> Option<T> {
        if self.has(MessageFlags::PEEK) { queue.front().cloned() } else { queue.pop_front() }
    }
}

pub(crate) struct Outgoing<'a> {
    pub data: Data<'a>,
    pub flags: MessageFlags,
    /// As a `sockaddr`.
    pub peer: Option<&'a [u8]>,
    /// The control messages; see cmsg(3).
    pub control: &'a [u8],
}

#[derive(Default)]
pub(crate) struct Received {
    /// The number of bytes that the program got.
    pub count: usize,
    /// The number of further bytes of a message, which did not fit.
    pub missing: usize,
    /// As a `sockaddr`. It may be empty.
    pub sender: Vec<u8>,
    /// The objects that came along. The receiver must release them.
    pub objects: Vec<ObjectId>,
    pub controls: Vec<Control>,
}

impl Received {
    /// A message of this length, of which the program got `count` bytes.
    pub(crate) fn message(count: usize, length: usize, sender: Vec<u8>) -> Received {
        Received { count, missing: length - count, sender, ..Received::default() }
    }

    const fn result(&self, flags: MessageFlags) -> usize {
        self.count + if flags.has(MessageFlags::WHOLE_LENGTH) { self.missing } else { 0 }
    }

    /// Returns the number of bytes.
    pub(crate) fn discard_objects(&self, kernel: &mut Kernel) -> usize {
        self.objects.iter().for_each(|id| kernel.release(*id));
        self.count
    }
}

impl Kernel {
    /// sendto(2).
    pub(crate) fn send_to(
        &mut self,
        descriptor: Descriptor,
        buffer: Buffer,
        flags: MessageFlags,
        peer: Pointer<u8>,
        peer_length: u32,
    ) -> CallResult<usize> {
        let id = self.descriptors.find(descriptor)?;
        let peer = (!peer.is_null()).then(|| self.read_address(peer, peer_length)).transpose()?;
        let buffers = [buffer];
        let data = Data::Program(Buffers(&buffers));
        self.send(id, &Outgoing { data, flags, peer: peer.as_deref(), control: &[] })
    }

    /// sendmsg(2).
    pub(crate) fn sys_sendmsg(
        &mut self,
        descriptor: Descriptor,
        header: Pointer<Header>,
        flags: MessageFlags,
    ) -> CallResult<usize> {
        let id = self.descriptors.find(descriptor)?;
        let header = self.memory.read(header)?.check()?;
        if header.control_length > CONTROL_SIZE_MAX {
            return fail(libc::ENOBUFS);
        }
        let has_peer = !header.peer.is_null() && header.peer_length > 0;
        let peer =
            has_peer.then(|| self.read_address(header.peer, header.peer_length)).transpose()?;
        let buffers = read_buffers(self.memory, header.buffers, header.buffer_count)?;
        let control = self.memory.read_bytes(header.control, header.control_length)?;
        let data = Data::Program(Buffers(&buffers));
        self.send(id, &Outgoing { data, flags, peer: peer.as_deref(), control: &control })
    }

    /// recvfrom(2).
    pub(crate) fn receive_from(
        &mut self,
        descriptor: Descriptor,
        buffer: Buffer,
        flags: MessageFlags,
        peer: Pointer<u8>,
        peer_length: Pointer<i32>,
    ) -> CallResult<usize> {
        let id = self.descriptors.find(descriptor)?;
        let received = self.receive(id, Buffers(&[buffer]), flags)?;
        received.discard_objects(self);
        self.write_address(&received.sender, peer, peer_length)?;
        Ok(received.result(flags))
    }

    /// recvmsg(2).
    pub(crate) fn sys_recvmsg(
        &mut self,
        descriptor: Descriptor,
        place: Pointer<Header>,
        flags: MessageFlags,
    ) -> CallResult<usize> {
        let id = self.descriptors.find(descriptor)?;
        let mut header = self.memory.read(place)?.check()?;
        let buffers = read_buffers(self.memory, header.buffers, header.buffer_count)?;
        let mut received = self.receive(id, Buffers(&buffers), flags)?;
        let capacity = if header.control.is_null() { 0 } else { header.control_length };
        let room = capacity.saturating_sub(size_of::<ControlHeader>()) / size_of::<i32>();
        let accepted = &received.objects[..room.min(received.objects.len())];
        received.controls.extend(self.open_received(accepted, flags));
        let (control, is_cut) = encode_controls(&received.controls, capacity);
        received.discard_objects(self);
        self.memory.write_bytes(header.control, &control)?;
        header.control_length = control.len();
        header.flags = flags.0 & (libc::MSG_CMSG_CLOEXEC | libc::MSG_ERRQUEUE);
        if received.missing > 0 {
            header.flags |= libc::MSG_TRUNC;
        }
        if is_cut || accepted.len() < received.objects.len() {
            header.flags |= libc::MSG_CTRUNC;
        }
        self.memory.write(place, header)?;
        self.write_address(
            &received.sender,
            header.peer,
            place.field(offset_of!(Header, peer_length)),
        )?;
        Ok(received.result(flags))
    }

    /// recvmmsg(2). Linux checks the timeout only after each message.
    pub(crate) fn sys_recvmmsg(
        &mut self,
        descriptor: Descriptor,
        list: Pointer<BatchEntry>,
        count: u32,
        flags: MessageFlags,
        timeout: Pointer<Timespec>,
    ) -> CallResult<usize> {
        self.read_timeout(timeout, None)?;
        self.transfer_batch(Kernel::sys_recvmsg, descriptor, list, count, flags)
    }

    /// sendmmsg(2) and recvmmsg(2). They wait only for the first message.
    pub(crate) fn transfer_batch(
        &mut self,
        transfer: fn(&mut Kernel, Descriptor, Pointer<Header>, MessageFlags) -> CallResult<usize>,
        descriptor: Descriptor,
        list: Pointer<BatchEntry>,
        count: u32,
        mut flags: MessageFlags,
    ) -> CallResult<usize> {
        for index in 0..count as usize {
            let entry = list.at(index);
            match transfer(self, descriptor, entry.cast(), flags) {
                Ok(size) => {
                    self.memory.write(entry.field(offset_of!(BatchEntry, count)), size as u32)?;
                }
                Err(_) if index > 0 => return Ok(index),
                error => return error,
            }
            flags = flags | MessageFlags::DONT_WAIT;
            self.threads.current().progress.transferred = 0;
        }
        Ok(count as usize)
    }

    /// The objects of the descriptors in control messages. Those of other levels only tune the delivery.
    pub(crate) fn objects_to_send(&self, control: &[u8]) -> CallResult<Vec<ObjectId>> {
        const OBJECTS_MAX: usize = 253;
        let mut objects = Vec::new();
        for Control { level, kind, content } in parse_controls(control)? {
            match (level, kind) {
                (libc::SOL_SOCKET, libc::SCM_RIGHTS) => {
                    for number in content.chunks(size_of::<i32>()).filter_map(from_bytes) {
                        objects.push(self.descriptors.find(Descriptor(number))?);
                    }
                }
                (libc::SOL_SOCKET, libc::SCM_CREDENTIALS) => {}
                (libc::SOL_SOCKET, _) => return fail(EINVAL),
                _ => {}
            }
        }
        if objects.len() > OBJECTS_MAX { fail(EINVAL) } else { Ok(objects) }
    }

    /// Gives descriptors to objects, and returns the control message with them.
    fn open_received(&mut self, objects: &[ObjectId], flags: MessageFlags) -> Option<Control> {
        let flags =
            OpenFlags::NONE.with(OpenFlags::CLOSE_ON_EXEC, flags.has(MessageFlags::CLOSE_ON_EXEC));
        let numbers =
            objects.iter().flat_map(|id| self.descriptors.open(*id, flags).0.to_ne_bytes());
        let content = numbers.collect();
        (!objects.is_empty()).then_some(Control {
            level: libc::SOL_SOCKET,
            kind: libc::SCM_RIGHTS,
            content,
        })
    }

    pub(crate) fn receive(
        &mut self,
        id: ObjectId,
        buffers: Buffers,
        flags: MessageFlags,
    ) -> CallResult<Received> {
        let wants_error = flags.has(MessageFlags::ERROR_QUEUE);
        let is_urgent = flags.has(MessageFlags::URGENT);
        let result = match self.descriptors.socket(id).map(|socket| &socket.state) {
            Ok(SocketState::Datagrams(_)) if wants_error => self.receive_refusal(id, buffers),
            // No option that fills this queue is simulated, and neither is sending urgent data.
            Ok(SocketState::Stream(_)) if wants_error => fail(EAGAIN),
            Ok(SocketState::Stream(_)) if is_urgent => fail(EINVAL),
            _ if wants_error || is_urgent => unsupported("for urgent data or the queue of errors"),
            Ok(SocketState::Datagrams(_)) => self.receive_from_mailbox(id, buffers, flags),
            Ok(SocketState::Netlink(_)) => self.receive_netlink(id, buffers, flags),
            Ok(_) => self.receive_stream(id, buffers, flags),
            Err(_) => self.receive_unix(id, buffers, flags),
        };
        result.or_else(|error| {
            Ok(Received { count: self.partial_result(Err(error))?, ..Received::default() })
        })
    }

    fn receive_stream(
        &mut self,
        id: ObjectId,
        buffers: Buffers,
        flags: MessageFlags,
    ) -> CallResult<Received> {
        let length = buffers.len();
        let peeks = flags.has(MessageFlags::PEEK);
        loop {
            let done = self.threads.current().progress.transferred;
            let result = self.with_connection(id, |it, _| it.read(length - done, peeks));
            let bytes = match result.ok_or(libc::ENOTCONN)? {
                Ok(bytes) => bytes,
                Err(error) => return self.interrupt_stream(id, error, flags, SO_RCVTIMEO),
            };
            let count = done + buffers.fill(self.memory, done, &bytes)?;
            if bytes.is_empty() || count == length || peeks || !flags.has(MessageFlags::WAIT_ALL) {
                return Ok(Received { count, ..Received::default() });
            }
            self.threads.current().progress.transferred = count;
        }
    }

    /// Takes at most `limit` bytes from a connection, for `splice`.
    pub(crate) fn take_from_stream(&mut self, id: ObjectId, limit: usize) -> CallResult<Vec<u8>> {
        let result =
            self.with_connection(id, |it, _| it.read(limit, false)).ok_or(libc::ENOTCONN)?;
        result.or_else(|error| self.interrupt_stream(id, error, MessageFlags::NONE, SO_RCVTIMEO))
    }

    /// Waits or fails. If the call returns the number of bytes so far, the next one gets the error.
    fn interrupt_stream<T>(
        &mut self,
        id: ObjectId,
        error: Errno,
        flags: MessageFlags,
        timeout: i32,
    ) -> CallResult<T> {
        if error == EAGAIN {
            return self.block_socket(id, flags, timeout);
        }
        if self.threads.current().progress.transferred > 0 && error != libc::EPIPE {
            self.with_connection(id, |connection, _| connection.error = Some(error));
        }
        fail(error)
    }

    pub(crate) fn send(&mut self, id: ObjectId, message: &Outgoing) -> CallResult<usize> {
        let is_datagram = self.descriptors.socket(id).is_ok_and(|socket| !socket.is_stream());
        if message.flags.has(MessageFlags::URGENT) && is_datagram {
            return fail(libc::EOPNOTSUPP);
        } else if message.flags.has(MessageFlags::URGENT) {
            return unsupported("for urgent data");
        } else if message.flags.has(MessageFlags::FAST_OPEN) {
            return self.deny("TCP Fast Open".to_owned(), libc::EOPNOTSUPP);
        }
        let result = match self.descriptors.socket(id).map(|socket| &socket.state) {
            Ok(SocketState::Datagrams(_)) => return self.send_datagram(id, message),
            Ok(SocketState::Netlink(_)) => return self.send_netlink(id, message),
            Ok(_) => self.send_stream(id, message),
            Err(_) => self.send_unix(id, message),
        };
        let result = self.partial_result(result);
        let is_stream = self.unix(id).map_or(true, |socket| socket.kind == libc::SOCK_STREAM);
        if matches!(result, Err(Interruption::Error(libc::EPIPE)))
            && is_stream
            && !message.flags.has(MessageFlags::NO_SIGNAL)
        {
            self.raise_in_thread(libc::SIGPIPE);
        }
        result
    }

    fn send_stream(
        &mut self,
        id: ObjectId,
        &Outgoing { data, flags, .. }: &Outgoing,
    ) -> CallResult<usize> {
        let seed = self.boot.seed;
        loop {
            let room = self.descriptors.socket(id)?.connection().ok_or(libc::EPIPE)?.room();
            let done = self.threads.current().progress.transferred;
            let bytes = data.read(self.memory, done, room.max(1))?;
            let writer = Some(self.threads.current().id);
            let result = self.with_connection(id, |it, choices| {
                it.writer = writer;
                it.write(&bytes, seed, choices)
            });
            match result.ok_or(libc::EPIPE)? {
                Ok(count) if done + count == data.len() => return Ok(data.len()),
                Ok(count) => self.threads.current().progress.transferred += count,
                Err(error) => return self.interrupt_stream(id, error, flags, SO_SNDTIMEO),
            }
        }
    }
}
