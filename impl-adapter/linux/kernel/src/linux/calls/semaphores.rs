//! The semaphores of System V; see sysvipc(7). Sets last until the node goes down.

use super::clock::{Clock, Timespec};
use super::processes::Id;
use super::shared_memory::CreateFlags;
use super::threads::{Thread, Wait};
use crate::linux::arch::SEMAPHORE_TIME_WORDS;
use crate::linux::{CallResult, Kernel, SECOND, fail, unsupported};
use libc::{EAGAIN, EINVAL, ERANGE};
use schism_linux_trap::{Errno, Plain, Pointer, plain_struct};
use std::collections::BTreeMap;

/// Linux calls these limits `SEMMSL`, `SEMOPM` and `SEMVMX`.
const SET_SIZE_MAX: usize = 32_000;
const OPERATIONS_MAX: u32 = 500;
const VALUE_MAX: i32 = 32_767;

plain_struct! {
    /// `struct sembuf`. `change` holds a signed number.
    pub(crate) struct Operation { index: u16, change: u16, flags: u16 }
}

plain_struct! {
    /// `struct semid_ds`.
    pub(crate) struct Description {
        key: i32,
        /// The user and the group of the owner and of the creator.
        owners: [u32; 4],
        mode: u32,
        unused: [u64; 3],
        /// The time of the last operation and of the last other change, each with its padding.
        operated: [u64; SEMAPHORE_TIME_WORDS],
        changed: [u64; SEMAPHORE_TIME_WORDS],
        size: u64,
        reserved: [u64; 2],
    }
}

#[derive(Clone, Copy, Default)]
struct Semaphore {
    value: i32,
    last_user: Id,
}

struct Set {
    description: Description,
    semaphores: Vec<Semaphore>,
    /// The amounts that are added at the end of a process, by process and index.
    adjustments: BTreeMap<(Id, usize), i32>,
    /// The operations of each thread that has waited. They count only while it waits for this set.
    requests: BTreeMap<Id, Vec<Operation>>,
}

#[derive(Default)]
pub(crate) struct Sets {
    by_id: BTreeMap<i32, Set>,
    last_id: i32,
}

impl Sets {
    pub(crate) fn keys(&self) -> impl Iterator<Item = i32> {
        self.by_id.values().map(|set| set.description.key)
    }
}

/// Why a list of operations is not carried out.
enum Obstacle {
    Blocks(Operation),
    Fails(Errno),
}

impl Operation {
    fn amount(self) -> i32 {
        self.change.cast_signed().into()
    }

    fn has_flag(self, flag: i32) -> bool {
        i32::from(self.flags) & flag != 0
    }
}

impl Set {
    /// The values after all operations, by index.
    fn try_operations(&self, operations: &[Operation]) -> Result<BTreeMap<usize, i32>, Obstacle> {
        let mut values = BTreeMap::new();
        for &operation in operations {
            let index = usize::from(operation.index);
            let value = values.entry(index).or_insert(self.semaphores[index].value);
            *value += operation.amount();
            let blocks = if operation.amount() == 0 { *value != 0 } else { *value < 0 };
            if blocks && operation.has_flag(libc::IPC_NOWAIT) {
                return Err(Obstacle::Fails(EAGAIN));
            } else if blocks {
                return Err(Obstacle::Blocks(operation));
            } else if *value > VALUE_MAX {
                return Err(Obstacle::Fails(ERANGE));
            }
        }
        Ok(values)
    }

    /// Carries out all operations or none.
    fn apply(
        &mut self,
        process: Id,
        operations: &[Operation],
        seconds: u64,
    ) -> Result<(), Obstacle> {
        for (index, value) in self.try_operations(operations)? {
            self.semaphores[index] = Semaphore { value, last_user: process };
        }
        for operation in operations.iter().filter(|it| it.has_flag(libc::SEM_UNDO)) {
            *self.adjustments.entry((process, operation.index.into())).or_default() -=
                operation.amount();
        }
        self.description.operated[0] = seconds;
        Ok(())
    }

    fn set_value(&mut self, index: usize, value: i32, process: Id) {
        self.semaphores[index] = Semaphore { value, last_user: process };
        self.adjustments.retain(|(_, adjusted), _| *adjusted != index);
    }
}

impl Sets {
    fn find(&mut self, id: i32) -> Result<&mut Set, Errno> {
        self.by_id.get_mut(&id).ok_or(EINVAL)
    }
}

/// The threads that wait for a set, beginning with the one that has waited longest.
fn waiters(threads: &mut [Thread], set: i32) -> Vec<&mut Thread> {
    let waits = |thread: &&mut Thread| thread.wait == Some(Wait::Semaphores(set));
    let mut waiters: Vec<&mut Thread> = threads.iter_mut().filter(waits).collect();
    waiters.sort_by_key(|thread| thread.ticket);
    waiters
}

impl Kernel {
    pub(crate) fn wall_seconds(&self) -> u64 {
        self.read_clock(Clock::Wall) / SECOND
    }

    /// semget(2).
    pub(crate) fn sys_semget(
        &mut self,
        key: i32,
        size: i32,
        flags: CreateFlags,
    ) -> CallResult<i32> {
        let size = usize::try_from(size).ok().filter(|size| *size <= SET_SIZE_MAX).ok_or(EINVAL)?;
        self.verify_new_key(key, flags.has(CreateFlags::CREATE | CreateFlags::EXCLUSIVE));
        let is_private = key == libc::IPC_PRIVATE;
        match self
            .ipc
            .semaphores
            .by_id
            .iter()
            .find(|(_, it)| it.description.key == key && !is_private)
        {
            Some(_) if flags.has(CreateFlags::CREATE | CreateFlags::EXCLUSIVE) => {
                fail(libc::EEXIST)
            }
            Some((id, set)) if size <= set.semaphores.len() => Ok(*id),
            None if !is_private && !flags.has(CreateFlags::CREATE) => fail(libc::ENOENT),
            None if size > 0 => {
                let [user, group] = self.owner_of(0);
                let mut description = Description {
                    key,
                    owners: [user, group, user, group],
                    mode: flags.0 as u32 & 0o777,
                    size: size as u64,
                    ..Plain::ZERO
                };
                description.changed[0] = self.wall_seconds();
                let set = Set {
                    description,
                    semaphores: vec![Semaphore::default(); size],
                    adjustments: BTreeMap::new(),
                    requests: BTreeMap::new(),
                };
                self.ipc.semaphores.last_id += 1;
                self.ipc.semaphores.by_id.insert(self.ipc.semaphores.last_id, set);
                Ok(self.ipc.semaphores.last_id)
            }
            _ => fail(EINVAL),
        }
    }

    /// `semtimedop`; see semop(2).
    pub(crate) fn sys_semtimedop(
        &mut self,
        id: i32,
        list: Pointer<Operation>,
        count: u32,
        timeout: Pointer<Timespec>,
    ) -> CallResult {
        if !(1..=OPERATIONS_MAX).contains(&count) {
            return fail(if count == 0 { EINVAL } else { libc::E2BIG });
        }
        let operations = (0..count as usize).map(|index| self.memory.read(list.at(index)));
        let operations = operations.collect::<Result<Vec<Operation>, Errno>>()?;
        let timeout = self.read_timeout(timeout, None)?;
        let seconds = self.wall_seconds();
        let Thread { id: thread, process, .. } = *self.threads.current();
        let set = self.ipc.semaphores.find(id)?;
        if operations.iter().any(|it| usize::from(it.index) >= set.semaphores.len()) {
            return fail(libc::EFBIG);
        }
        match set.apply(process, &operations, seconds) {
            Ok(()) => {
                self.serve_waiters(id);
                Ok(())
            }
            Err(Obstacle::Fails(error)) => fail(error),
            Err(Obstacle::Blocks(_)) => {
                set.requests.insert(thread, operations);
                self.wait(Wait::Semaphores(id), timeout)?;
                fail(EAGAIN)
            }
        }
    }

    /// Carries out the operations of waiting threads at once, as Linux does, so that none misses a value.
    fn serve_waiters(&mut self, id: i32) {
        let seconds = self.wall_seconds();
        let Ok(set) = self.ipc.semaphores.find(id) else { return };
        let mut serve = |thread: &mut Thread| {
            let operations = set.requests.get(&thread.id).cloned().unwrap_or_default();
            match set.apply(thread.process, &operations, seconds) {
                Ok(()) => thread.finish_call(0),
                Err(Obstacle::Fails(error)) => thread.finish_call(-error as u64),
                Err(Obstacle::Blocks(_)) => return false,
            }
            true
        };
        // Each change can free a thread that was tried before.
        while waiters(&mut self.threads.all, id).into_iter().any(&mut serve) {}
    }

    /// Takes back the operations with `SEM_UNDO` of a process that has ended.
    pub(crate) fn undo_semaphores(&mut self, process: Id) {
        let mut changed = Vec::new();
        for (id, set) in &mut self.ipc.semaphores.by_id {
            set.adjustments.retain(|&(owner, index), amount| {
                if owner == process && *amount != 0 {
                    let value = (set.semaphores[index].value + *amount).clamp(0, VALUE_MAX);
                    set.semaphores[index] = Semaphore { value, last_user: process };
                    changed.push(*id);
                }
                owner != process
            });
        }
        changed.into_iter().for_each(|id| self.serve_waiters(id));
    }

    /// semctl(2).
    pub(crate) fn sys_semctl(
        &mut self,
        id: i32,
        index: i32,
        command: i32,
        argument: Pointer<u16>,
    ) -> CallResult<i32> {
        if matches!(command, libc::IPC_INFO | libc::SEM_STAT..=libc::SEM_STAT_ANY) {
            return unsupported("to list semaphores");
        }
        let memory = self.memory;
        let set = self.ipc.semaphores.find(id)?;
        let index = usize::try_from(index).ok().filter(|index| *index < set.semaphores.len());
        let index = index.ok_or(EINVAL);
        match command {
            libc::GETVAL => return Ok(set.semaphores[index?].value),
            libc::GETPID => return Ok(set.semaphores[index?].last_user),
            libc::GETNCNT | libc::GETZCNT => {
                let awaited = (index?, command == libc::GETZCNT);
                let counts =
                    |thread: &&mut Thread| match set.try_operations(&set.requests[&thread.id]) {
                        Err(Obstacle::Blocks(it)) => (it.index.into(), it.amount() == 0) == awaited,
                        _ => false,
                    };
                return Ok(
                    waiters(&mut self.threads.all, id).into_iter().filter(counts).count() as i32
                );
            }
            libc::GETALL => {
                for (index, semaphore) in set.semaphores.iter().enumerate() {
                    memory.write(argument.at(index), semaphore.value as u16)?;
                }
            }
            libc::IPC_STAT => memory.write(argument.cast(), set.description)?,
            libc::IPC_RMID => {
                self.ipc.semaphores.by_id.remove(&id);
                for thread in waiters(&mut self.threads.all, id) {
                    thread.finish_call(-libc::EIDRM as u64);
                }
            }
            libc::IPC_SET => {
                set.description.mode = memory.read(argument.cast::<Description>())?.mode & 0o777;
                self.set_semaphores(id, &[])?;
            }
            libc::SETVAL => self.set_semaphores(id, &[(index?, argument.address() as i32)])?,
            libc::SETALL => {
                let read = |index| Ok((index, memory.read(argument.at(index))?.into()));
                let values =
                    (0..set.semaphores.len()).map(read).collect::<Result<Vec<_>, Errno>>()?;
                self.set_semaphores(id, &values)?;
            }
            _ => return fail(EINVAL),
        }
        Ok(0)
    }

    /// Sets values by their indexes, and dates the change.
    fn set_semaphores(&mut self, id: i32, values: &[(usize, i32)]) -> CallResult {
        if values.iter().any(|(_, value)| !(0..=VALUE_MAX).contains(value)) {
            return fail(ERANGE);
        }
        let (process, seconds) = (self.processes.current().id, self.wall_seconds());
        let set = self.ipc.semaphores.find(id)?;
        for &(index, value) in values {
            set.set_value(index, value, process);
        }
        set.description.changed[0] = seconds;
        self.serve_waiters(id);
        Ok(())
    }
}
