//! The descriptors of each process, and the objects behind them. A program never sees a real descriptor.

use super::arguments::{Argument, Value, flags};
use super::io::Device;
use super::io_signals::{GET_OWNER_EX, GET_SIGNAL, IoSignals, SET_OWNER_EX, SET_SIGNAL};
use super::pipes::PipeEnd;
use super::poll::Watch;
use super::processes::Id;
use super::signals::SignalSet;
use super::timers::Timer;
use crate::Stream;
use crate::linux::files::{OpenFile, Watcher};
use crate::linux::network::sockets::Socket;
use crate::linux::network::unix::UnixSocket;
use crate::linux::{CallResult, Kernel, fail};
use libc::{EBADF, EINVAL};
use schism_base::invariant;
use schism_linux_trap::{Errno, Pointer};
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Index, IndexMut};

/// The number by which a process names an object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Descriptor(pub i32);

impl Argument for Descriptor {
    fn from_register(value: u64) -> Descriptor {
        Descriptor(value as i32)
    }
}

impl Value for Descriptor {
    fn into_register(self) -> u64 {
        self.0 as u64
    }
}

flags!(
    /// The flags of open(2). Sockets and other objects use the same bits.
    OpenFlags {
        WRITE_ONLY = libc::O_WRONLY,
        READ_WRITE = libc::O_RDWR,
        CREATE = libc::O_CREAT,
        EXCLUSIVE = libc::O_EXCL,
        TRUNCATE = libc::O_TRUNC,
        APPEND = libc::O_APPEND,
        NONBLOCKING = libc::O_NONBLOCK,
        SIGNALLING = libc::O_ASYNC,
        DIRECT = libc::O_DIRECT,
        DATA_SYNC = libc::O_DSYNC,
        SYNC = libc::O_SYNC,
        DIRECTORY = libc::O_DIRECTORY,
        NO_FOLLOW = libc::O_NOFOLLOW,
        CLOSE_ON_EXEC = libc::O_CLOEXEC,
        PATH_ONLY = libc::O_PATH,
        TEMPORARY = libc::O_TMPFILE,
    }
);

flags!(RangeFlags { UNSHARE = libc::CLOSE_RANGE_UNSHARE, CLOSE_ON_EXEC = libc::CLOSE_RANGE_CLOEXEC });

impl OpenFlags {
    pub(crate) const fn reads(self) -> bool {
        !self.has(OpenFlags::WRITE_ONLY) && !self.has(OpenFlags::PATH_ONLY)
    }

    pub(crate) const fn writes(self) -> bool {
        self.0 & libc::O_ACCMODE != libc::O_RDONLY && !self.has(OpenFlags::PATH_ONLY)
    }

    /// Sets or clears flags.
    pub(crate) const fn with(self, flags: OpenFlags, is_set: bool) -> OpenFlags {
        OpenFlags(if is_set { self.0 | flags.0 } else { self.0 & !flags.0 })
    }
}

/// Identifies an object. No id is used twice.
pub(crate) type ObjectId = usize;

pub(crate) enum Body {
    /// A standard stream. Each can be read and written, like a terminal.
    Console(Stream),
    Device(Device),
    File(Box<OpenFile>),
    Pipe(PipeEnd),
    /// An `eventfd`.
    Counter {
        value: u64,
        is_semaphore: bool,
    },
    Timer(Timer),
    /// A `signalfd`.
    Signals(SignalSet),
    /// The objects that may be ready, each with the descriptor under which it is watched.
    Epoll(VecDeque<(ObjectId, Descriptor)>),
    Watcher(Box<Watcher>),
    /// A `pidfd`.
    Process(Id),
    /// A socket of TCP, UDP or netlink.
    Socket(Box<Socket>),
    Unix(Box<UnixSocket>),
    Closed,
}

/// An open file description, in the words of open(2).
pub(crate) struct Object {
    pub body: Body,
    /// The result of `F_GETFL`.
    pub flags: OpenFlags,
    pub watches: Vec<Watch>,
    pub signals: IoSignals,
    references: u32,
}

impl Object {
    /// Whether a descriptor, a blocked call or a message keeps it open.
    pub(crate) const fn is_referenced(&self) -> bool {
        self.references > 0
    }
}

#[derive(Clone, Copy)]
struct Slot {
    object: ObjectId,
    closes_on_exec: bool,
    /// Whether a thread of the test has opened it. Faults do not count it then.
    is_spared: bool,
}

#[derive(Default)]
pub(crate) struct Descriptors {
    tables: BTreeMap<Id, Vec<Option<Slot>>>,
    /// The running process, and whether its running thread belongs to the test.
    pub current: Id,
    pub is_spared: bool,
    /// The descriptor and the object of a call that is made again after a wait.
    pub held: Option<(Descriptor, ObjectId)>,
    objects: Vec<Object>,
    pub timers: Vec<ObjectId>,
}

impl Descriptors {
    fn table(&mut self) -> &mut Vec<Option<Slot>> {
        self.tables.entry(self.current).or_default()
    }

    fn slot(&mut self, descriptor: Descriptor) -> Result<&mut Slot, Errno> {
        self.table().get_mut(descriptor.0 as usize).and_then(Option::as_mut).ok_or(EBADF)
    }

    /// Gives a child the descriptors of the running process.
    pub(crate) fn copy_table(&mut self, child: Id) {
        let table = self.table().clone();
        table.iter().flatten().for_each(|slot| self.hold(slot.object));
        let old = self.tables.insert(child, table).unwrap_or_default();
        invariant!(old.iter().all(Option::is_none), "a new process has descriptors already");
    }

    pub(crate) fn move_table(&mut self, from: Id, to: Id) {
        let table = self.tables.remove(&from).unwrap_or_default();
        self.tables.insert(to, table);
    }

    /// Keeps an object open until [`Kernel::release`].
    pub(crate) fn hold(&mut self, object: ObjectId) {
        self[object].references += 1;
    }

    /// Adds an object that has no descriptor yet, for reading and writing.
    pub(crate) fn add(&mut self, body: Body) -> ObjectId {
        let flags = OpenFlags::READ_WRITE;
        let (watches, signals) = Default::default();
        self.objects.push(Object { body, flags, watches, signals, references: 0 });
        self.objects.len() - 1
    }

    /// Gives an object the lowest free descriptor. Of the flags, only two count: those for `exec` and
    /// for nonblocking calls.
    pub(crate) fn open(&mut self, object: ObjectId, flags: OpenFlags) -> Descriptor {
        self.open_from(object, flags, 0)
    }

    fn first_free(&mut self, lowest: usize) -> usize {
        lowest + self.table().iter().skip(lowest).take_while(|slot| slot.is_some()).count()
    }

    pub(crate) fn open_from(
        &mut self,
        object: ObjectId,
        flags: OpenFlags,
        lowest: usize,
    ) -> Descriptor {
        self.hold(object);
        self[object].flags.0 |= flags.0 & OpenFlags::NONBLOCKING.0;
        let closes_on_exec = flags.has(OpenFlags::CLOSE_ON_EXEC);
        let slot = Slot { object, closes_on_exec, is_spared: self.is_spared };
        let index = self.first_free(lowest);
        let table = self.table();
        table.resize(table.len().max(index + 1), None);
        invariant!(table[index].is_none(), "a descriptor is given out twice");
        table[index] = Some(slot);
        Descriptor(index as i32)
    }

    pub(crate) fn create(&mut self, body: Body, flags: OpenFlags) -> Descriptor {
        let object = self.add(body);
        self.open(object, flags)
    }

    /// Frees a descriptor, and returns the object that the caller must release.
    pub(crate) fn remove(&mut self, descriptor: Descriptor) -> Result<ObjectId, Errno> {
        Ok(self.table().get_mut(descriptor.0 as usize).and_then(Option::take).ok_or(EBADF)?.object)
    }

    /// The object of a descriptor of the running process.
    pub(crate) fn find(&self, descriptor: Descriptor) -> Result<ObjectId, Errno> {
        if let Some((_, object)) = self.held.filter(|(held, _)| *held == descriptor) {
            return Ok(object);
        }
        let slot = self.tables.get(&self.current).and_then(|it| *it.get(descriptor.0 as usize)?);
        let object = slot.ok_or(EBADF)?.object;
        invariant!(self[object].is_referenced(), "a descriptor has outlived its object");
        Ok(object)
    }

    /// The descriptors of a process with their objects.
    pub(crate) fn list(&self, process: Id) -> impl Iterator<Item = (Descriptor, ObjectId)> {
        let slots = (0..).zip(self.tables.get(&process).into_iter().flatten());
        slots.filter_map(|(number, slot)| Some((Descriptor(number), slot.as_ref()?.object)))
    }

    /// The objects of all processes, some of them several times.
    pub(crate) fn open_objects(&self) -> Vec<ObjectId> {
        self.tables.values().flatten().flatten().map(|slot| slot.object).collect()
    }

    /// The object of each descriptor that the service has in a process.
    pub(crate) fn of_service(&self, process: Id) -> impl Iterator<Item = ObjectId> {
        let slots = self.tables.get(&process).into_iter().flatten().flatten();
        slots.filter(|slot| !slot.is_spared).map(|slot| slot.object)
    }

    /// The number of descriptors that the service has in a process.
    pub(crate) fn count(&self, process: Id) -> u64 {
        self.of_service(process).count() as u64
    }

    /// Whether the running process has this number of free descriptors below a limit.
    pub(crate) fn has_room(&mut self, count: u64, limit: u64) -> bool {
        let table = self.table();
        table.len() as u64 + count <= limit
            || table.iter().take(limit as usize).flatten().count() as u64 + count <= limit
    }

    pub(crate) fn signal_readers(&self, process: Id) -> Vec<ObjectId> {
        let objects = self.list(process).map(|(_, object)| object);
        objects.filter(|id| matches!(self[*id].body, Body::Signals(_))).collect()
    }

    pub(crate) fn socket(&mut self, id: ObjectId) -> Result<&mut Socket, Errno> {
        if let Body::Socket(socket) = &mut self[id].body { Ok(socket) } else { Err(libc::ENOTSOCK) }
    }
}

impl Index<ObjectId> for Descriptors {
    type Output = Object;

    fn index(&self, id: ObjectId) -> &Object {
        &self.objects[id]
    }
}

impl IndexMut<ObjectId> for Descriptors {
    fn index_mut(&mut self, id: ObjectId) -> &mut Object {
        &mut self.objects[id]
    }
}

impl Kernel {
    /// close(2).
    pub(crate) fn sys_close(&mut self, descriptor: Descriptor) -> CallResult {
        let id = self.descriptors.remove(descriptor)?;
        self.release_process_locks(id);
        self.release(id);
        Ok(())
    }

    /// Closes an object if this was the last reference to it.
    pub(crate) fn release(&mut self, id: ObjectId) {
        let object = &mut self.descriptors[id];
        invariant!(object.is_referenced(), "an object is released more often than it was held");
        object.references -= 1;
        if object.is_referenced() {
            return;
        }
        object.watches = Vec::new();
        if matches!(object.body, Body::Socket(_)) {
            return self.close_socket(id);
        }
        let closing =
            if object.flags.writes() { libc::IN_CLOSE_WRITE } else { libc::IN_CLOSE_NOWRITE };
        self.announce(id, closing);
        match std::mem::replace(&mut self.descriptors[id].body, Body::Closed) {
            Body::File(file) => {
                self.release_object_locks(id);
                self.announce_if_gone(file.number);
            }
            Body::Watcher(_) => self.close_watcher(id),
            Body::Pipe(end) => self.close_pipe(id, &end),
            Body::Unix(socket) => self.close_unix(*socket),
            Body::Timer(_) => self.descriptors.timers.retain(|timer| *timer != id),
            _ => {}
        }
    }

    fn close_each(&mut self, condition: &dyn Fn(usize, &Slot) -> bool) {
        for index in 0..self.descriptors.table().len() {
            if self.descriptors.table()[index].is_some_and(|slot| condition(index, &slot)) {
                // The descriptor is open, so this can't fail.
                let _ = self.sys_close(Descriptor(index as i32));
            }
        }
    }

    pub(crate) fn close_descriptors_on_exec(&mut self) {
        self.close_each(&|_, slot| slot.closes_on_exec);
    }

    pub(crate) fn close_all_descriptors(&mut self) {
        self.close_each(&|_, _| true);
        let table = self.descriptors.tables.remove(&self.descriptors.current).unwrap_or_default();
        invariant!(table.iter().all(Option::is_none), "a process ends with an open descriptor");
    }

    /// close_range(2).
    pub(crate) fn sys_close_range(
        &mut self,
        first: u32,
        last: u32,
        flags: RangeFlags,
    ) -> CallResult {
        if first > last || flags.has_unknown() {
            return fail(EINVAL);
        }
        let range = first as usize..=last as usize;
        if flags.has(RangeFlags::CLOSE_ON_EXEC) {
            let slots =
                self.descriptors.table().iter_mut().take(*range.end() + 1).skip(*range.start());
            slots.flatten().for_each(|slot| slot.closes_on_exec = true);
        } else {
            self.close_each(&|index, _| range.contains(&index));
        }
        Ok(())
    }

    pub(crate) fn descriptor_limit(&mut self) -> u64 {
        self.processes.current().settings.limits[libc::RLIMIT_NOFILE as usize].soft
    }

    /// dup(2), with the lowest number that the new descriptor may have.
    pub(crate) fn duplicate(
        &mut self,
        old: Descriptor,
        lowest: u32,
        flags: OpenFlags,
    ) -> CallResult<Descriptor> {
        let id = self.descriptors.find(old)?;
        if u64::from(lowest) >= self.descriptor_limit() {
            return fail(EINVAL);
        } else if self.descriptors.first_free(lowest as usize) as u64 >= self.descriptor_limit() {
            return fail(libc::EMFILE);
        }
        Ok(self.descriptors.open_from(id, flags, lowest as usize))
    }

    /// dup2(2).
    pub(crate) fn sys_dup2(&mut self, old: Descriptor, new: Descriptor) -> CallResult<Descriptor> {
        self.descriptors.find(old)?;
        if old == new { Ok(new) } else { self.sys_dup3(old, new, OpenFlags::NONE) }
    }

    /// dup3(2).
    pub(crate) fn sys_dup3(
        &mut self,
        old: Descriptor,
        new: Descriptor,
        flags: OpenFlags,
    ) -> CallResult<Descriptor> {
        if old == new || flags.with(OpenFlags::CLOSE_ON_EXEC, false) != OpenFlags::NONE {
            return fail(EINVAL);
        }
        self.descriptors.find(old)?;
        if new.0 as u64 >= self.descriptor_limit() {
            return fail(EBADF);
        }
        // The descriptor may be free.
        let _ = self.sys_close(new);
        self.duplicate(old, new.0 as u32, flags)
    }

    /// fcntl(2).
    pub(crate) fn sys_fcntl(
        &mut self,
        descriptor: Descriptor,
        command: i32,
        argument: u64,
    ) -> CallResult<i32> {
        const SETTABLE: i32 = libc::O_APPEND | libc::O_NONBLOCK | libc::O_DIRECT | libc::O_NOATIME;
        let slot = self.descriptors.slot(descriptor)?;
        let id = slot.object;
        match command {
            libc::F_GETFD => return Ok(slot.closes_on_exec.into()),
            libc::F_SETFD => slot.closes_on_exec = argument as i32 & libc::FD_CLOEXEC != 0,
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => {
                let flags =
                    OpenFlags::NONE.with(OpenFlags::CLOSE_ON_EXEC, command != libc::F_DUPFD);
                return Ok(self.duplicate(descriptor, argument as u32, flags)?.0);
            }
            libc::F_GETFL => return Ok(self.descriptors[id].flags.0),
            libc::F_SETFL => {
                self.set_signalling(id, argument as i32 & libc::O_ASYNC != 0);
                let object = &mut self.descriptors[id];
                object.flags.0 = object.flags.0 & !SETTABLE | argument as i32 & SETTABLE;
                if let Body::File(file) = &object.body {
                    file.set_appending(object.flags.has(OpenFlags::APPEND))?;
                }
            }
            libc::F_GETLK
            | libc::F_SETLK
            | libc::F_SETLKW
            | libc::F_OFD_GETLK..=libc::F_OFD_SETLKW => {
                self.lock_range(id, command, Pointer::new(argument))?;
            }
            libc::F_GETPIPE_SZ => return self.resize_pipe(id, None),
            libc::F_SETPIPE_SZ => return self.resize_pipe(id, Some(argument as u32)),
            libc::F_ADD_SEALS | libc::F_GET_SEALS => return self.hide("seals of files", EINVAL),
            libc::F_SETOWN | libc::F_GETOWN | SET_OWNER_EX | GET_OWNER_EX => {
                return self.control_owner(id, command, argument);
            }
            // The result 0 stands for `SIGIO`.
            GET_SIGNAL => {}
            SET_SIGNAL => return self.hide("another signal in place of `SIGIO`", EINVAL),
            libc::F_GETLEASE => return Ok(libc::F_UNLCK),
            libc::F_SETLEASE => return self.deny("a lease on a file".to_owned(), EINVAL),
            libc::F_NOTIFY => return self.deny("`F_NOTIFY`".to_owned(), EINVAL),
            // These are hints about the lifetime of data, or commands of a later Linux.
            _ => return fail(EINVAL),
        }
        Ok(0)
    }

    /// ioctl(2).
    pub(crate) fn sys_ioctl(
        &mut self,
        descriptor: Descriptor,
        command: u32,
        argument: Pointer<i32>,
    ) -> CallResult {
        const TERMINAL_COMMANDS: u32 = b'T' as u32;
        const GET_ENTROPY: u64 = 0x8004_5200;
        let slot = self.descriptors.slot(descriptor)?;
        let id = slot.object;
        match u64::from(command) {
            libc::FIOCLEX => slot.closes_on_exec = true,
            libc::FIONCLEX => slot.closes_on_exec = false,
            libc::FIONBIO => {
                let flags = &mut self.descriptors[id].flags;
                *flags = flags.with(OpenFlags::NONBLOCKING, self.memory.read(argument)? != 0);
            }
            libc::FIOASYNC => {
                let is_set = self.memory.read(argument)? != 0;
                if !self.set_signalling(id, is_set) && is_set {
                    return fail(libc::ENOTTY);
                }
            }
            libc::FIONREAD => self.memory.write(argument, self.unread(id)? as i32)?,
            GET_ENTROPY if matches!(self.descriptors[id].body, Body::Device(Device::Random)) => {
                self.memory.write(argument, 256)?;
            }
            _ if command >> 8 & 0xff == TERMINAL_COMMANDS
                && u64::from(command) != libc::TIOCOUTQ =>
            {
                return fail(libc::ENOTTY);
            }
            _ if matches!(self.descriptors[id].body, Body::Socket(_) | Body::Unix(_)) => {
                return self.control_socket(id, command.into(), argument);
            }
            _ => return fail(libc::ENOTTY),
        }
        Ok(())
    }
}
