//! Locks of files; see flock(2) and "Advisory record locking" in fcntl(2). Real locks would not do: the
//! hosts of a machine count as one owner, and programs outside would see them.

use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId};
use crate::linux::calls::processes::Id;
use crate::linux::calls::threads::Wait;
use crate::linux::{CallResult, Kernel, NEVER, fail};
use crate::volume::SharedLock;
use libc::{EBADF, EINVAL};
use schism_linux_trap::{Pointer, plain_struct};
use std::ops::Range;

plain_struct! {
    /// `struct flock`.
    pub(crate) struct Request {
        kind: i16,
        origin: i16,
        padding: u32,
        start: i64,
        length: i64,
        process: Id,
        last_padding: u32,
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Process(Id),
    /// For `F_OFD_SETLK`.
    Object(ObjectId),
    /// For `flock`, whose locks are independent of the others.
    Whole(ObjectId),
    /// Another container that shares the file.
    Foreign {
        origin: Origin,
        is_of_flock: bool,
    },
}

/// The indices of the container and the mount that show a foreign lock, its node, and the number of its file there.
type Origin = ((usize, usize), u8, u64);

impl Owner {
    const fn is_of_flock(self) -> bool {
        matches!(self, Owner::Whole(_) | Owner::Foreign { is_of_flock: true, .. })
    }

    const fn origin(self) -> Option<Origin> {
        if let Owner::Foreign { origin, .. } = self { Some(origin) } else { None }
    }
}

#[derive(Clone)]
pub(super) struct Lock {
    file: u64,
    owner: Owner,
    range: Range<i64>,
    is_exclusive: bool,
}

impl Lock {
    fn overlaps(&self, other: &Lock) -> bool {
        self.file == other.file
            && self.range.start < other.range.end
            && other.range.start < self.range.end
    }

    fn conflicts_with(&self, other: &Lock) -> bool {
        self.overlaps(other)
            && self.owner != other.owner
            && (self.is_exclusive || other.is_exclusive)
            && self.owner.is_of_flock() == other.owner.is_of_flock()
    }
}

impl Kernel {
    /// The locks of this machine's programs on a file.
    pub(super) fn own_locks(&self, file: u64) -> Vec<SharedLock> {
        let own =
            self.files.locks.iter().filter(|it| it.file == file && it.owner.origin().is_none());
        own.map(|it| SharedLock {
            range: it.range.clone(),
            is_exclusive: it.is_exclusive,
            is_of_flock: it.owner.is_of_flock(),
        })
        .collect()
    }

    /// Replaces the locks of another container. `file` is unknown if the file has no name here.
    pub(super) fn set_foreign_locks(
        &mut self,
        origin: Origin,
        file: Option<u64>,
        locks: &[SharedLock],
    ) {
        let old = self.files.locks.extract_if(.., |it| it.owner.origin() == Some(origin)).last();
        if let Some(file) = file.or(old.map(|old| old.file)) {
            for SharedLock { range, is_exclusive, is_of_flock } in locks.iter().cloned() {
                self.files.locks.push(Lock {
                    file,
                    owner: Owner::Foreign { origin, is_of_flock },
                    range,
                    is_exclusive,
                });
            }
            self.threads.wake(Wait::Lock);
        }
    }

    pub(super) fn release_foreign_locks(&mut self, mount: (usize, usize), node: u8) {
        self.files
            .locks
            .retain(|lock| lock.owner.origin().is_none_or(|it| (it.0, it.1) != (mount, node)));
        self.threads.wake(Wait::Lock);
    }

    /// Lets the locks that a container or the machine has on the file `old` concern the file `new`.
    pub(super) fn move_locks(&mut self, container: Option<usize>, [old, new]: [u64; 2]) {
        let container_of = |owner: Owner| match owner {
            Owner::Process(id) => self.processes.all.get(&id)?.container,
            Owner::Object(id) | Owner::Whole(id) => match &self.descriptors[id].body {
                Body::File(file) => file.container,
                _ => None,
            },
            Owner::Foreign { origin: ((container, _), ..), .. } => Some(container),
        };
        for lock in self.files.locks.iter_mut().filter(|lock| lock.file == old) {
            if container_of(lock.owner) == container {
                lock.file = new;
            }
        }
        // A thread that waits asks again, and finds the lock of the copy.
        if self.files.wanted_locks.values().any(|lock| lock.file == old) {
            self.threads.wake(Wait::Lock);
        }
    }

    /// Frees the range of a lock, as far as its owner holds it.
    fn unlock(&mut self, freed: &Lock) {
        let is_affected = |lock: &mut Lock| lock.owner == freed.owner && lock.overlaps(freed);
        for lock in self.files.locks.extract_if(.., is_affected).collect::<Vec<_>>() {
            let rest = [lock.range.start..freed.range.start, freed.range.end..lock.range.end];
            let rest = rest.into_iter().filter(|range| !range.is_empty());
            self.files.locks.extend(rest.map(|range| Lock { range, ..lock }));
            self.threads.wake(Wait::Lock);
        }
        self.publish_locks();
    }

    /// The owner of the first lock that conflicts with this one.
    fn blocker_of(&self, lock: &Lock) -> Option<Owner> {
        self.files.locks.iter().find(|other| other.conflicts_with(lock)).map(|other| other.owner)
    }

    /// Whether the holder of a wanted lock waits for the running process, perhaps through others. Like Linux,
    /// this follows only the locks of processes, and only a few of them.
    fn would_deadlock(&self, wanted: &Lock) -> bool {
        const CHAIN_MAX: usize = 10;
        let awaited_by = |owner: &Owner| {
            let mut waiting = self.threads.all.iter().filter(|it| it.wait == Some(Wait::Lock));
            let request = waiting.find_map(|thread| {
                self.files.wanted_locks.get(&thread.id).filter(|lock| lock.owner == *owner)
            });
            self.blocker_of(request.filter(|_| matches!(owner, Owner::Process(_)))?)
        };
        let chain = std::iter::successors(self.blocker_of(wanted), awaited_by);
        matches!(wanted.owner, Owner::Process(_))
            && chain.take(CHAIN_MAX).any(|it| it == wanted.owner)
    }

    fn lock(&mut self, mut lock: Lock, waits: bool) -> CallResult {
        let thread = self.threads.current().id;
        self.files.wanted_locks.remove(&thread);
        if self.blocker_of(&lock).is_some() {
            if !waits {
                return fail(libc::EAGAIN);
            } else if self.would_deadlock(&lock) {
                return fail(libc::EDEADLK);
            }
            self.files.wanted_locks.insert(thread, lock);
            return self.wait_restartably(Wait::Lock, NEVER);
        }
        // Locks of one owner and kind that touch each other become one.
        let kind = (lock.file, lock.owner, lock.is_exclusive);
        for own in self.files.locks.iter().filter(|it| (it.file, it.owner, it.is_exclusive) == kind)
        {
            if own.range.start <= lock.range.end && lock.range.start <= own.range.end {
                lock.range =
                    own.range.start.min(lock.range.start)..own.range.end.max(lock.range.end);
            }
        }
        self.unlock(&lock);
        self.files.locks.push(lock);
        self.publish_locks();
        Ok(())
    }

    /// A process loses its locks on a file when it closes any descriptor of it.
    pub(crate) fn release_process_locks(&mut self, id: ObjectId) {
        let owner = Owner::Process(self.descriptors.current);
        if let Ok(file) = self.file(id).map(|file| file.number) {
            self.unlock(&Lock { file, owner, range: 0..i64::MAX, is_exclusive: false });
        }
    }

    pub(crate) fn release_object_locks(&mut self, id: ObjectId) {
        let count = self.files.locks.len();
        self.files
            .locks
            .retain(|lock| lock.owner != Owner::Object(id) && lock.owner != Owner::Whole(id));
        if self.files.locks.len() < count {
            self.publish_locks();
            self.threads.wake(Wait::Lock);
        }
    }

    /// flock(2). Objects other than files can always be locked.
    pub(crate) fn sys_flock(&mut self, descriptor: Descriptor, operation: i32) -> CallResult {
        let id = self.descriptors.find(descriptor)?;
        self.track_shared(id, false)?;
        let Ok(file) = self.file(id).map(|file| file.number) else { return Ok(()) };
        let kind @ (libc::LOCK_SH | libc::LOCK_EX | libc::LOCK_UN) = operation & !libc::LOCK_NB
        else {
            return fail(EINVAL);
        };
        self.note_use(id);
        let is_exclusive = kind == libc::LOCK_EX;
        let lock = Lock { file, owner: Owner::Whole(id), range: 0..i64::MAX, is_exclusive };
        // A lock that is converted is released first.
        self.unlock(&lock);
        if kind == libc::LOCK_UN { Ok(()) } else { self.lock(lock, operation & libc::LOCK_NB == 0) }
    }

    fn range_of(&mut self, id: ObjectId, request: &Request) -> CallResult<Range<i64>> {
        let origin = match i32::from(request.origin) {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => self.file(id)?.position()?,
            libc::SEEK_END => self.file(id)?.length()?,
            _ => return fail(EINVAL),
        };
        let start = origin.checked_add(request.start).ok_or(libc::EOVERFLOW)?;
        let range = match request.length {
            0 => start..i64::MAX,
            length @ 1.. if start.checked_add(length - 1).is_none() => {
                return fail(libc::EOVERFLOW);
            }
            length @ 1.. => start..start.saturating_add(length),
            length => start.saturating_add(length)..start,
        };
        if range.start < 0 { fail(EINVAL) } else { Ok(range) }
    }

    /// The commands of `fcntl` for locks.
    pub(crate) fn lock_range(
        &mut self,
        id: ObjectId,
        command: i32,
        place: Pointer<Request>,
    ) -> CallResult {
        let request = self.memory.read(place)?;
        let unlocked = Request { kind: libc::F_UNLCK as i16, ..request };
        let asks = matches!(command, libc::F_GETLK | libc::F_OFD_GETLK);
        let is_of_object = command >= libc::F_OFD_GETLK;
        if !(libc::SEEK_SET..=libc::SEEK_END).contains(&request.origin.into())
            || (is_of_object && request.process != 0)
        {
            return fail(EINVAL);
        }
        self.track_shared(id, false)?;
        // etcd probes for `F_OFD_GETLK` on its standard input.
        let Ok(file) = self.file(id).map(|file| file.number) else {
            return if asks { Ok(self.memory.write(place, unlocked)?) } else { Ok(()) };
        };
        self.note_use(id);
        let owner =
            if is_of_object { Owner::Object(id) } else { Owner::Process(self.descriptors.current) };
        let kind = i32::from(request.kind);
        let lock = Lock {
            file,
            owner,
            range: self.range_of(id, &request)?,
            is_exclusive: kind == libc::F_WRLCK,
        };
        let flags = self.descriptors[id].flags;
        match kind {
            libc::F_RDLCK | libc::F_WRLCK if asks => {
                let holder = self.files.locks.iter().find(|other| other.conflicts_with(&lock));
                let answer =
                    holder.map_or(unlocked, |Lock { owner, range, is_exclusive, .. }| Request {
                        kind: if *is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK } as i16,
                        origin: libc::SEEK_SET as i16,
                        start: range.start,
                        length: if range.end == i64::MAX { 0 } else { range.end - range.start },
                        process: if let Owner::Process(id) = owner { *id } else { -1 },
                        ..request
                    });
                Ok(self.memory.write(place, answer)?)
            }
            libc::F_RDLCK if !flags.reads() => fail(EBADF),
            libc::F_WRLCK if !flags.writes() => fail(EBADF),
            libc::F_RDLCK | libc::F_WRLCK => {
                self.lock(lock, matches!(command, libc::F_SETLKW | libc::F_OFD_SETLKW))
            }
            libc::F_UNLCK if !asks => {
                self.unlock(&lock);
                Ok(())
            }
            _ => fail(EINVAL),
        }
    }
}
