//! The priorities, policies and processors of threads; see sched(7). They are checked, stored and inherited as in
//! Linux, but only the seed decides which thread runs.

use super::clock::Timespec;
use super::processes::Id;
use super::system::PROCESSORS;
use super::threads::Thread;
use crate::Nanoseconds;
use crate::linux::{CallResult, Kernel, MICROSECOND, MILLISECOND, fail};
use libc::{EINVAL, EPERM, ESRCH, SCHED_RESET_ON_FORK};
use schism_linux_trap::{Errno, Plain, Pointer, plain_struct};

const ALL_PROCESSORS: u64 = (1 << PROCESSORS) - 1;
const DEFAULT_TIMER_SLACK: Nanoseconds = 50 * MICROSECOND;
/// The bit of [`Attributes::flags`] that stands for `SCHED_RESET_ON_FORK`.
const RESET_ON_FORK: u64 = 1;

plain_struct! {
    /// The first version of `struct sched_attr`.
    pub(crate) struct Attributes {
        size: u32,
        policy: i32,
        flags: u64,
        nice: i32,
        priority: i32,
        deadline_times: [u64; 3],
    }
}

/// The settings of one thread.
#[derive(Clone, Copy)]
pub(crate) struct Scheduling {
    /// Bit 0 stands for the first processor.
    pub processors: u64,
    pub nice: i32,
    /// It may include `SCHED_RESET_ON_FORK`.
    policy: i32,
    /// It is 0 unless the policy is one of real time.
    priority: i32,
    io_priority: i32,
    pub timer_slack: Nanoseconds,
    /// The timer slack with which the thread has started.
    pub first_timer_slack: Nanoseconds,
}

impl Scheduling {
    pub(crate) const DEFAULT: Scheduling = Scheduling {
        processors: ALL_PROCESSORS,
        nice: 0,
        policy: libc::SCHED_OTHER,
        priority: 0,
        io_priority: 0,
        timer_slack: DEFAULT_TIMER_SLACK,
        first_timer_slack: DEFAULT_TIMER_SLACK,
    };

    pub(crate) fn for_child(mut self) -> Scheduling {
        if self.policy & SCHED_RESET_ON_FORK != 0 {
            let is_real_time = self.priority > 0;
            self.policy = if is_real_time { 0 } else { self.policy & !SCHED_RESET_ON_FORK };
            self.nice = if is_real_time { 0 } else { self.nice.max(0) };
            self.priority = 0;
        }
        Scheduling { first_timer_slack: self.timer_slack, ..self }
    }
}

/// sched_get_priority_max(2), with the result for the policies of real time.
pub(crate) const fn priority_bound(policy: i32, bound: i32) -> CallResult<i32> {
    match policy {
        libc::SCHED_FIFO | libc::SCHED_RR => Ok(bound),
        libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE | libc::SCHED_DEADLINE => Ok(0),
        _ => fail(EINVAL),
    }
}

impl Kernel {
    /// The settings of a thread. 0 means the running one.
    fn scheduling(&mut self, id: Id) -> Result<&mut Scheduling, Errno> {
        let id = if id == 0 { self.threads.current().id } else { id };
        let process = self.threads.find(id).map_or(id, |thread| thread.process);
        // The first thread of a process may have ended.
        let thread = self.threads.of(process).min_by_key(|thread| thread.id != id);
        Ok(&mut thread.ok_or(ESRCH)?.scheduling)
    }

    /// The threads that the first arguments of getpriority(2) name. There is at least one.
    fn select_threads(&mut self, kind: u32, id: Id) -> Result<Vec<Id>, Errno> {
        let group = if id == 0 { self.processes.current().group } else { id };
        let is_selected = |thread: &&Thread| match kind {
            libc::PRIO_PGRP => self.processes.all[&thread.process].group == group,
            _ => {
                id == 0
                    || id as u32
                        == self.processes.all[&thread.process].settings.credentials.users[0]
            }
        };
        let ids: Vec<Id> = match kind {
            libc::PRIO_PROCESS => vec![id],
            _ => self.threads.all.iter().filter(is_selected).map(|thread| thread.id).collect(),
        };
        self.scheduling(*ids.first().ok_or(ESRCH)?)?;
        Ok(ids)
    }

    /// getcpu(2). A thread runs on the first of its processors.
    pub(crate) fn sys_getcpu(&mut self, processor: Pointer<u32>, node: Pointer<u32>) -> CallResult {
        let first = self.scheduling(0)?.processors.trailing_zeros();
        self.clocks.now += super::clock::READ_TIME;
        self.memory.write_optional(processor, first)?;
        Ok(self.memory.write_optional(node, 0)?)
    }

    /// sched_getaffinity(2).
    pub(crate) fn sys_sched_getaffinity(
        &mut self,
        id: Id,
        size: u32,
        result: Pointer<u64>,
    ) -> CallResult<usize> {
        if size == 0 || !size.is_multiple_of(8) {
            return fail(EINVAL);
        }
        self.memory.write(result, self.scheduling(id)?.processors)?;
        Ok(size_of::<u64>())
    }

    /// sched_setaffinity(2).
    pub(crate) fn sys_sched_setaffinity(
        &mut self,
        id: Id,
        size: u32,
        set: Pointer<u8>,
    ) -> CallResult {
        let wanted = if size == 0 { 0 } else { self.memory.read(set)? };
        let scheduling = self.scheduling(id)?;
        let processors @ 1.. = u64::from(wanted) & ALL_PROCESSORS else { return fail(EINVAL) };
        scheduling.processors = processors;
        Ok(())
    }

    /// sched_getparam(2).
    pub(crate) fn sys_sched_getparam(&mut self, id: Id, result: Pointer<i32>) -> CallResult {
        let priority = self.scheduling(id)?.priority;
        Ok(self.memory.write(result, priority)?)
    }

    /// sched_setparam(2).
    pub(crate) fn sys_sched_setparam(&mut self, id: Id, priority: Pointer<i32>) -> CallResult {
        let policy = self.scheduling(id)?.policy;
        self.sys_sched_setscheduler(id, policy, priority)
    }

    /// sched_getscheduler(2).
    pub(crate) fn sys_sched_getscheduler(&mut self, id: Id) -> CallResult<i32> {
        Ok(self.scheduling(id)?.policy)
    }

    /// sched_setscheduler(2).
    pub(crate) fn sys_sched_setscheduler(
        &mut self,
        id: Id,
        policy: i32,
        priority: Pointer<i32>,
    ) -> CallResult {
        self.set_policy(id, policy, self.memory.read(priority)?)
    }

    fn set_policy(&mut self, id: Id, policy: i32, priority: i32) -> CallResult {
        let plain = policy & !SCHED_RESET_ON_FORK;
        let allowed = priority_bound(plain, 1)?..=priority_bound(plain, 99)?;
        let limit = self.soft_limit(libc::RLIMIT_RTPRIO);
        let scheduling = self.scheduling(id)?;
        if !allowed.contains(&priority) || plain == libc::SCHED_DEADLINE {
            return fail(EINVAL);
        } else if priority > scheduling.priority && priority as u64 > limit {
            return fail(EPERM);
        }
        scheduling.policy = policy;
        scheduling.priority = priority;
        Ok(())
    }

    /// sched_getattr(2).
    pub(crate) fn sys_sched_getattr(
        &mut self,
        id: Id,
        result: Pointer<Attributes>,
        capacity: u32,
    ) -> CallResult {
        let size = size_of::<Attributes>() as u32;
        if capacity < size {
            return fail(EINVAL);
        }
        let Scheduling { nice, policy, priority, .. } = *self.scheduling(id)?;
        let flags = if policy & SCHED_RESET_ON_FORK == 0 { 0 } else { RESET_ON_FORK };
        let policy = policy & !SCHED_RESET_ON_FORK;
        let attributes = Attributes { size, policy, flags, nice, priority, ..Plain::ZERO };
        Ok(self.memory.write(result, attributes)?)
    }

    /// sched_setattr(2).
    pub(crate) fn sys_sched_setattr(&mut self, id: Id, new: Pointer<Attributes>) -> CallResult {
        let Attributes { policy, flags, nice, priority, .. } = self.memory.read(new)?;
        if policy == libc::SCHED_DEADLINE {
            return fail(EPERM);
        }
        let reset = if flags & RESET_ON_FORK == 0 { 0 } else { SCHED_RESET_ON_FORK };
        self.set_policy(id, policy | reset, priority)?;
        if priority == 0 { self.sys_setpriority(libc::PRIO_PROCESS, id, nice) } else { Ok(()) }
    }

    /// sched_rr_get_interval(2).
    pub(crate) fn sys_sched_rr_get_interval(
        &mut self,
        id: Id,
        result: Pointer<Timespec>,
    ) -> CallResult {
        let slice = match self.scheduling(id)?.policy & !SCHED_RESET_ON_FORK {
            libc::SCHED_FIFO => 0,
            libc::SCHED_RR => 100 * MILLISECOND,
            _ => 4 * MILLISECOND,
        };
        Ok(self.memory.write(result, Timespec::new(slice))?)
    }

    /// getpriority(2). The call returns 20 minus the lowest nice value.
    pub(crate) fn sys_getpriority(&mut self, kind: u32, id: Id) -> CallResult<i32> {
        let mut lowest = i32::MAX;
        for id in self.select_threads(kind, id)? {
            lowest = lowest.min(self.scheduling(id)?.nice);
        }
        Ok(20 - lowest)
    }

    /// setpriority(2).
    pub(crate) fn sys_setpriority(&mut self, kind: u32, id: Id, nice: i32) -> CallResult {
        let nice = nice.clamp(-20, 19);
        let may_lower = (20 - nice) as u64 <= self.soft_limit(libc::RLIMIT_NICE);
        for id in self.select_threads(kind, id)? {
            let scheduling = self.scheduling(id)?;
            if nice < scheduling.nice && !may_lower {
                return fail(libc::EACCES);
            }
            scheduling.nice = nice;
        }
        Ok(())
    }

    /// The threads that the first arguments of ioprio_get(2) name. Its kinds count from 1.
    fn select_for_io(&mut self, kind: u32, id: Id) -> Result<Vec<Id>, Errno> {
        let kind = kind.checked_sub(1).filter(|kind| *kind <= libc::PRIO_USER).ok_or(EINVAL)?;
        self.select_threads(kind, id)
    }

    /// ioprio_get(2).
    pub(crate) fn sys_ioprio_get(&mut self, kind: u32, id: Id) -> CallResult<i32> {
        let mut best = i32::MAX;
        for id in self.select_for_io(kind, id)? {
            best = best.min(self.scheduling(id)?.io_priority);
        }
        Ok(best)
    }

    /// ioprio_set(2).
    pub(crate) fn sys_ioprio_set(&mut self, kind: u32, id: Id, priority: i32) -> CallResult {
        const NONE: i32 = 0;
        const REAL_TIME: i32 = 1;
        const BEST_EFFORT: i32 = 2;
        const IDLE: i32 = 3;
        match (priority >> 13, priority & 0x1fff) {
            (NONE, 0) | (BEST_EFFORT, ..8) | (IDLE, _) => {}
            (REAL_TIME, _) => return fail(EPERM),
            _ => return fail(EINVAL),
        }
        for id in self.select_for_io(kind, id)? {
            self.scheduling(id)?.io_priority = priority;
        }
        Ok(())
    }

    /// membarrier(2). A barrier has nothing to do, since only one thread runs.
    pub(crate) fn sys_membarrier(&mut self, command: u32, flags: u32) -> CallResult<u32> {
        const QUERY: u32 = 0;
        /// Each command is a bit. Those for restartable sequences are missing.
        const COMMANDS: u32 = 0x7f;
        /// The commands that a process must first register for, with the next higher bit.
        const PRIVATE: u32 = 1 << 3 | 1 << 5;
        let used = &mut self.processes.current().settings.barrier_commands;
        match command {
            _ if flags != 0 || command & !COMMANDS != 0 || command.count_ones() > 1 => fail(EINVAL),
            QUERY => Ok(COMMANDS),
            _ if command & PRIVATE != 0 && *used & command << 1 == 0 => fail(EPERM),
            _ => {
                *used |= command;
                Ok(0)
            }
        }
    }
}
