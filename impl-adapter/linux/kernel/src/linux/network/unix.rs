//! Sockets between the processes of one node; see unix(7).

use super::datagrams::OVERHEAD;
use super::options::Options;
use super::transfer::{MessageFlags, Outgoing, Received};
use crate::linux::calls::arguments::Buffers;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use crate::linux::calls::poll::{
    ANY_EVENT, CLOSED, Events, FAILED, READ_CLOSED, READABLE, WRITABLE, events_if,
};
use crate::linux::calls::processes::Id;
use crate::linux::calls::threads::Wait;
use crate::linux::{CallResult, Interruption, Kernel, fail, unsupported};
use libc::{ECONNREFUSED, EINVAL, ENOTCONN, EOPNOTSUPP, SOCK_DGRAM, SOCK_STREAM};
use schism_linux_trap::Errno;
use std::collections::{BTreeMap, VecDeque};

const FAMILY: [u8; 2] = (libc::AF_UNIX as u16).to_ne_bytes();

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    Abstract(Vec<u8>),
    /// Holds the number of the file.
    File(u64),
}

/// The sockets that are bound.
pub(crate) type Names = BTreeMap<Name, ObjectId>;

/// The data of one write.
struct Parcel {
    bytes: Vec<u8>,
    /// The number of bytes that were read.
    done: usize,
    sender: Vec<u8>,
    objects: Vec<ObjectId>,
}

#[derive(Clone)]
pub(crate) struct Peer {
    id: ObjectId,
    /// As a `sockaddr_un`.
    pub address: Vec<u8>,
    pub process: Id,
}

pub(crate) struct UnixSocket {
    /// `SOCK_STREAM`, `SOCK_DGRAM` or `SOCK_SEQPACKET`.
    pub kind: i32,
    /// As a `sockaddr_un`.
    pub address: Vec<u8>,
    pub peer: Option<Peer>,
    pub options: Options,
    pub error: Option<Errno>,
    name: Option<Name>,
    process: Id,
    /// Of a listener: the connections that wait for `accept`.
    pub backlog: Option<VecDeque<ObjectId>>,
    queue: VecDeque<Parcel>,
    /// The room that the queue takes.
    used: usize,
    is_read_closed: bool,
    is_write_closed: bool,
}

impl UnixSocket {
    fn new(kind: i32, process: Id) -> UnixSocket {
        UnixSocket {
            kind,
            address: FAMILY.into(),
            peer: None,
            options: Options::for_unix(),
            error: None,
            name: None,
            process,
            backlog: None,
            queue: VecDeque::new(),
            used: 0,
            is_read_closed: false,
            is_write_closed: false,
        }
    }

    /// The room that the unread writes of this socket may take.
    fn capacity(&self) -> usize {
        self.options.buffer_size(libc::SO_SNDBUF)
    }

    pub(crate) fn unread(&self) -> usize {
        let count = if self.kind == SOCK_DGRAM { 1 } else { usize::MAX };
        self.queue.iter().take(count).map(|parcel| parcel.bytes.len() - parcel.done).sum()
    }

    /// The first bytes, at most `limit` of a stream or one whole message. Objects end a read.
    fn read(&mut self, limit: usize, peeks: bool) -> Parcel {
        let sender = self.queue.front().map(|first| first.sender.clone()).unwrap_or_default();
        let mut result = Parcel { bytes: Vec::new(), done: 0, sender, objects: Vec::new() };
        let is_stream = self.kind == SOCK_STREAM;
        let mut finished = 0;
        for parcel in &mut self.queue {
            let rest = &parcel.bytes[parcel.done..];
            let count =
                if is_stream { rest.len().min(limit - result.bytes.len()) } else { rest.len() };
            result.bytes.extend_from_slice(&rest[..count]);
            let is_last = !is_stream || result.bytes.len() == limit || !parcel.objects.is_empty();
            if !peeks {
                finished += usize::from(count == rest.len());
                parcel.done += count;
                self.used -= count;
                result.objects = std::mem::take(&mut parcel.objects);
            }
            if is_last {
                break;
            }
        }
        self.queue.drain(..finished);
        self.used -= finished * OVERHEAD;
        result
    }
}

/// The path or the abstract name in a `sockaddr_un`. An abstract name begins with a zero.
fn parse_address(address: &[u8]) -> Result<&[u8], Errno> {
    let name = address.strip_prefix(&FAMILY).filter(|name| name.len() <= 108).ok_or(EINVAL)?;
    Ok(match name {
        [] | [0, ..] => name,
        _ => name.split(|byte| *byte == 0).next().unwrap_or(name),
    })
}

impl Kernel {
    pub(crate) fn unix(&mut self, id: ObjectId) -> Result<&mut UnixSocket, Errno> {
        match &mut self.descriptors[id].body {
            Body::Unix(socket) => Ok(socket),
            _ => Err(libc::ENOTSOCK),
        }
    }

    pub(crate) fn add_unix(&mut self, kind: i32) -> CallResult<ObjectId> {
        let kind = match kind {
            SOCK_STREAM | SOCK_DGRAM | libc::SOCK_SEQPACKET => kind,
            libc::SOCK_RAW => SOCK_DGRAM,
            _ => return fail(libc::ESOCKTNOSUPPORT),
        };
        let socket = UnixSocket::new(kind, self.processes.current().id);
        Ok(self.descriptors.add(Body::Unix(Box::new(socket))))
    }

    /// Makes `other` the peer of a socket.
    pub(crate) fn link_unix(&mut self, id: ObjectId, other: ObjectId) -> Result<(), Errno> {
        let peer = self.unix(other)?;
        let peer = Peer { id: other, address: peer.address.clone(), process: peer.process };
        self.unix(id)?.peer = Some(peer);
        Ok(())
    }

    pub(crate) fn unix_events(&self, socket: &UnixSocket) -> Events {
        if let Some(backlog) = &socket.backlog {
            return events_if(!backlog.is_empty() || socket.is_read_closed, READABLE);
        }
        let peer = socket.peer.as_ref().map(|peer| &self.descriptors[peer.id].body);
        let is_full = matches!(peer, Some(Body::Unix(peer)) if peer.used > socket.capacity() / 4);
        let is_unconnected = socket.kind != SOCK_DGRAM && peer.is_none();
        events_if(!socket.queue.is_empty(), READABLE)
            | events_if(socket.is_read_closed, READABLE | READ_CLOSED)
            | events_if(!is_full, WRITABLE)
            | events_if(is_unconnected || (socket.is_read_closed && socket.is_write_closed), CLOSED)
            | events_if(socket.error.is_some(), FAILED)
    }

    /// The room that the writes of a socket still take.
    pub(crate) fn unread_by_peer(&mut self, id: ObjectId) -> Result<usize, Errno> {
        let peer = self.unix(id)?.peer.as_ref().map(|peer| peer.id);
        Ok(peer.and_then(|peer| self.unix(peer).ok()).map_or(0, |peer| peer.used))
    }

    pub(crate) fn bind_unix(&mut self, id: ObjectId, address: &[u8]) -> CallResult {
        let automatic = format!("\0{:05x}", id % (1 << 20));
        let text = Some(parse_address(address)?)
            .filter(|it| !it.is_empty())
            .unwrap_or(automatic.as_bytes());
        if self.unix(id)?.name.is_some() {
            return fail(EINVAL);
        }
        let (name, end): (Name, &[u8]) = match text {
            [0, ..] => (Name::Abstract(text.into()), b""),
            _ => (Name::File(self.create_socket_file(text)?), b"\0"),
        };
        if self.ipc.unix_names.contains_key(&name) {
            return fail(libc::EADDRINUSE);
        }
        self.ipc.unix_names.insert(name.clone(), id);
        let socket = self.unix(id)?;
        socket.address = [&FAMILY, text, end].concat();
        socket.name = Some(name);
        Ok(())
    }

    /// The socket with this address, for one of this kind.
    fn find_unix(&mut self, address: &[u8], kind: i32) -> CallResult<ObjectId> {
        let name = match parse_address(address)? {
            [] => return fail(EINVAL),
            name @ [0, ..] => Name::Abstract(name.into()),
            path => Name::File(self.find_socket_file(path)?),
        };
        let id = *self.ipc.unix_names.get(&name).ok_or(ECONNREFUSED)?;
        if self.unix(id)?.kind == kind { Ok(id) } else { fail(libc::EPROTOTYPE) }
    }

    /// The backlog has no limit.
    pub(crate) fn listen_unix(&mut self, id: ObjectId) -> CallResult {
        let socket = self.unix(id)?;
        if socket.kind == SOCK_DGRAM {
            return fail(EOPNOTSUPP);
        } else if socket.name.is_none() || socket.peer.is_some() {
            return fail(EINVAL);
        }
        socket.backlog.get_or_insert_default();
        Ok(())
    }

    pub(crate) fn connect_unix(&mut self, id: ObjectId, address: &[u8]) -> CallResult {
        let socket = self.unix(id)?;
        let kind = socket.kind;
        if kind == SOCK_DGRAM && address.starts_with(&[libc::AF_UNSPEC as u8, 0]) {
            socket.peer = None;
            return Ok(());
        }
        let target = self.find_unix(address, kind)?;
        match self.unix(id)? {
            _ if kind == SOCK_DGRAM => return Ok(self.link_unix(id, target)?),
            UnixSocket { backlog: Some(_), .. } => return fail(EINVAL),
            UnixSocket { peer: Some(_), .. } => return fail(libc::EISCONN),
            _ => {}
        }
        let listener = self.unix(target)?;
        if listener.backlog.is_none() || listener.is_read_closed {
            return fail(ECONNREFUSED);
        }
        let address = listener.address.clone();
        let socket = UnixSocket { address, ..UnixSocket::new(kind, listener.process) };
        let accepted = self.descriptors.add(Body::Unix(Box::new(socket)));
        self.descriptors.hold(accepted);
        self.link_unix(id, accepted)?;
        self.link_unix(accepted, id)?;
        self.unix(target)?.backlog.get_or_insert_default().push_back(accepted);
        self.notify(target, READABLE);
        self.notify(id, WRITABLE);
        Ok(())
    }

    /// Also returns the address of the peer.
    pub(crate) fn accept_unix(
        &mut self,
        id: ObjectId,
        flags: OpenFlags,
    ) -> CallResult<(Descriptor, Vec<u8>)> {
        let socket = self.unix(id)?;
        let error = if socket.kind == SOCK_DGRAM { EOPNOTSUPP } else { EINVAL };
        let Some(accepted) = socket.backlog.as_mut().ok_or(error)?.pop_front() else {
            if socket.is_read_closed {
                return fail(EINVAL);
            }
            return self.block_socket(id, MessageFlags::NONE, libc::SO_RCVTIMEO);
        };
        let descriptor = self.descriptors.open(accepted, flags);
        self.release(accepted);
        Ok((descriptor, self.unix(accepted)?.peer.clone().ok_or(libc::ECONNABORTED)?.address))
    }

    /// Closes directions of a socket if it is still open.
    fn close_directions(&mut self, id: ObjectId, reading: bool, writing: bool) {
        if let Ok(socket) = self.unix(id) {
            socket.is_read_closed |= reading;
            socket.is_write_closed |= writing;
            self.notify(id, ANY_EVENT);
        }
    }

    pub(crate) fn shut_down_unix(
        &mut self,
        id: ObjectId,
        reading: bool,
        writing: bool,
    ) -> CallResult {
        self.close_directions(id, reading, writing);
        let socket = self.unix(id)?;
        if let Some(peer) =
            socket.peer.as_ref().filter(|_| socket.kind != SOCK_DGRAM).map(|it| it.id)
        {
            self.close_directions(peer, writing, reading);
        }
        Ok(())
    }

    pub(crate) fn close_unix(&mut self, socket: UnixSocket) {
        if let Some(name) = &socket.name {
            self.ipc.unix_names.remove(name);
        }
        if let Some(peer) = socket.peer.filter(|_| socket.kind != SOCK_DGRAM) {
            if let Some(other) = self.unix(peer.id).ok().filter(|_| !socket.queue.is_empty()) {
                other.error = Some(libc::ECONNRESET);
            }
            self.close_directions(peer.id, true, true);
        }
        self.threads.wake(Wait::Room);
        let in_flight = socket.queue.into_iter().flat_map(|parcel| parcel.objects);
        socket.backlog.into_iter().flatten().chain(in_flight).for_each(|id| self.release(id));
    }

    /// The socket that gets what another one sends.
    fn find_receiver(&mut self, id: ObjectId, address: Option<&[u8]>) -> CallResult<ObjectId> {
        let socket = self.unix(id)?;
        let kind = socket.kind;
        let receiver = match (address, &socket.peer) {
            _ if socket.is_write_closed => return fail(libc::EPIPE),
            (Some(address), _) if kind == SOCK_DGRAM => self.find_unix(address, kind)?,
            (Some(_), Some(_)) if kind == SOCK_STREAM => return fail(libc::EISCONN),
            (Some(_), None) if kind == SOCK_STREAM => return fail(EOPNOTSUPP),
            (_, peer) => peer.as_ref().ok_or(ENOTCONN)?.id,
        };
        match self.unix(receiver).map_err(|_| ECONNREFUSED)? {
            other if other.peer.as_ref().is_some_and(|peer| peer.id != id) => fail(libc::EPERM),
            other if other.is_read_closed => fail(libc::EPIPE),
            _ => Ok(receiver),
        }
    }

    pub(crate) fn send_unix(&mut self, id: ObjectId, message: &Outgoing) -> CallResult<usize> {
        let Outgoing { data, flags, peer, .. } = *message;
        let receiver = self.find_receiver(id, peer)?;
        let socket = self.unix(id)?;
        let is_stream = socket.kind == SOCK_STREAM;
        let sender = socket.address.clone();
        let capacity = socket.capacity();
        if is_stream && data.len() == 0 {
            return Ok(0);
        } else if !is_stream && data.len() > capacity - 32 {
            return fail(libc::EMSGSIZE);
        }
        let room = capacity.saturating_sub(self.unix(receiver)?.used);
        if room > 0 {
            let done = self.threads.current().progress.transferred;
            let bytes = data.read(self.memory, done, if is_stream { room } else { usize::MAX })?;
            let objects =
                if done == 0 { self.objects_to_send(message.control)? } else { Vec::new() };
            objects.iter().for_each(|object| self.descriptors.hold(*object));
            self.threads.current().progress.transferred += bytes.len();
            let socket = self.unix(receiver)?;
            socket.used += bytes.len() + OVERHEAD;
            socket.queue.push_back(Parcel { bytes, done: 0, sender, objects });
            self.notify(receiver, READABLE);
            if self.threads.current().progress.transferred == data.len() {
                return Ok(data.len());
            }
        }
        // The receiver of datagrams does not know its senders.
        match self.block_socket(id, flags, libc::SO_SNDTIMEO) {
            Err(Interruption::Wait(_)) if !is_stream => Err(Interruption::Wait(Wait::Room)),
            result => result,
        }
    }

    /// Takes at most `limit` bytes of a stream, or one message. Returns `None` at the end.
    fn take_parcel(
        &mut self,
        id: ObjectId,
        limit: usize,
        flags: MessageFlags,
    ) -> CallResult<Option<Parcel>> {
        let socket = self.unix(id)?;
        if socket.options.is_on(libc::SOL_SOCKET, libc::SO_PASSCRED) {
            return unsupported("to receive credentials");
        }
        let kind = socket.kind;
        let Some(peer) =
            socket.peer.as_ref().map(|peer| peer.id).or((kind == SOCK_DGRAM).then_some(id))
        else {
            return fail(if kind == SOCK_STREAM { EINVAL } else { ENOTCONN });
        };
        if socket.queue.is_empty() {
            socket.error.take().map_or(Ok(()), Err)?;
            if socket.is_read_closed {
                return Ok(None);
            }
            return self.block_socket(id, flags, libc::SO_RCVTIMEO);
        }
        let peeks = flags.has(MessageFlags::PEEK);
        let parcel = socket.read(limit, peeks);
        let used = socket.used;
        if !peeks {
            if self.unix(peer).is_ok_and(|writer| used <= writer.capacity() / 4) {
                self.notify(peer, WRITABLE);
            }
            self.threads.wake(Wait::Room);
        }
        Ok(Some(parcel))
    }

    /// Takes at most `limit` bytes from a stream, for `splice`. Objects that came along are closed.
    pub(crate) fn take_from_unix(
        &mut self,
        id: ObjectId,
        limit: usize,
        flags: MessageFlags,
    ) -> CallResult<Vec<u8>> {
        let Some(parcel) = self.take_parcel(id, limit, flags)? else { return Ok(Vec::new()) };
        parcel.objects.into_iter().for_each(|object| self.release(object));
        Ok(parcel.bytes)
    }

    pub(crate) fn receive_unix(
        &mut self,
        id: ObjectId,
        buffers: Buffers,
        flags: MessageFlags,
    ) -> CallResult<Received> {
        let done = self.threads.current().progress.transferred;
        let kind = self.unix(id)?.kind;
        let peeks = flags.has(MessageFlags::PEEK);
        let Some(Parcel { bytes, mut sender, objects, .. }) =
            self.take_parcel(id, buffers.len() - done, flags)?
        else {
            return Ok(Received { count: done, ..Received::default() });
        };
        let count = done + buffers.fill(self.memory, done, &bytes)?;
        let wants_more = kind == SOCK_STREAM && flags.has(MessageFlags::WAIT_ALL) && !peeks;
        if wants_more && count < buffers.len() && objects.is_empty() {
            self.threads.current().progress.transferred = count;
            return self.receive_unix(id, buffers, flags);
        }
        if sender == FAMILY {
            sender.clear();
        }
        Ok(Received { objects, ..Received::message(count, done + bytes.len(), sender) })
    }
}
