//! The calls that describe the machine, the user and the settings of a process. The machine is the same
//! everywhere: it has two processors, and one user without privileges.

use super::clock::{Clock, Timeval};
use super::loader::STACK_SIZE;
use super::memory::MEMORY_SIZE;
use super::processes::Id;
use super::{CallResult, Kernel, SECOND, fail, unsupported};
use crate::Nanoseconds;
use libc::{EINVAL, EPERM, RLIM_INFINITY};
use schism_linux_trap::{Errno, Plain, Pointer, plain_struct};

/// The id of the user and of its group. Some servers refuse to run as root.
pub(super) const USER: u32 = 1000;
pub(super) const PROCESSORS: u64 = 2;
const ALL_PROCESSORS: u64 = (1 << PROCESSORS) - 1;
/// The version of Linux.
pub(super) const RELEASE: &str = "6.1.0";
/// The unit of times(2).
pub(super) const CLOCK_TICK: Nanoseconds = SECOND / 100;

plain_struct! {
    /// `struct rlimit`.
    pub(crate) struct Limit { soft: u64, hard: u64 }
}

plain_struct! {
    /// `struct rusage`.
    pub(crate) struct ResourceUsage { user_time: Timeval, system_time: Timeval, counts: [u64; 14] }
}

plain_struct! {
    /// `struct sysinfo`.
    pub(crate) struct SystemInfo {
        uptime: u64,
        loads: [u64; 3],
        total_memory: u64,
        free_memory: u64,
        other_memory: [u64; 4],
        processes: u64,
        high_memory: [u64; 2],
        unit: u64,
    }
}

impl ResourceUsage {
    pub(super) const fn new(cpu_time: Nanoseconds) -> ResourceUsage {
        ResourceUsage { user_time: Timeval::new(cpu_time), ..Plain::ZERO }
    }
}

/// Of the limits, only those of descriptors and processes have an effect. Priorities have none.
#[derive(Clone)]
pub(super) struct Settings {
    pub limits: [Limit; 16],
    pub umask: u32,
    pub parent_death_signal: i32,
    pub nice: i32,
    pub processors: u64,
    policy: i32,
}

impl Default for Settings {
    fn default() -> Settings {
        let mut limits = [Limit { soft: RLIM_INFINITY, hard: RLIM_INFINITY }; 16];
        limits[libc::RLIMIT_NOFILE as usize] = Limit { soft: 1 << 16, hard: 1 << 16 };
        limits[libc::RLIMIT_STACK as usize].soft = STACK_SIZE;
        limits[libc::RLIMIT_CORE as usize].soft = 0;
        let processors = ALL_PROCESSORS;
        Settings { limits, umask: 0o022, parent_death_signal: 0, nice: 0, processors, policy: 0 }
    }
}

impl Settings {
    pub(super) fn for_child(&self) -> Settings {
        Settings { parent_death_signal: 0, ..self.clone() }
    }
}

/// The calls that change the user or the group. -1 keeps an id.
pub(super) fn set_ids(ids: &[u32]) -> CallResult {
    if ids.iter().all(|id| matches!(*id, USER | u32::MAX)) { Ok(()) } else { fail(EPERM) }
}

/// sched_get_priority_max(2), with the result for the policies of real time.
pub(super) const fn priority_bound(policy: i32, bound: i32) -> CallResult<i32> {
    match policy {
        libc::SCHED_FIFO | libc::SCHED_RR => Ok(bound),
        libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE => Ok(0),
        _ => fail(EINVAL),
    }
}

impl Kernel {
    /// The settings of a process, or of the process of a thread.
    fn settings(&mut self, id: Id) -> Result<&mut Settings, Errno> {
        let id = self.threads.find(id).map_or(id, |thread| thread.process);
        Ok(&mut self.processes.find(id)?.settings)
    }

    /// getrandom(2).
    pub(super) fn sys_getrandom(
        &mut self,
        buffer: Pointer<u8>,
        length: usize,
    ) -> CallResult<usize> {
        let bytes = self.entropy.bytes(length.min(1 << 25));
        self.memory.write_bytes(buffer, &bytes)?;
        Ok(bytes.len())
    }

    /// uname(2).
    pub(super) fn sys_uname(&mut self, result: Pointer<[[u8; 65]; 6]>) -> CallResult {
        let name = format!("n{}", self.boot.node);
        let mut fields = [[0; 65]; 6];
        for (field, text) in
            fields.iter_mut().zip(["Linux", &name, RELEASE, "#1", "x86_64", "(none)"])
        {
            field[..text.len()].copy_from_slice(text.as_bytes());
        }
        Ok(self.memory.write(result, fields)?)
    }

    /// sysinfo(2).
    pub(super) fn sys_sysinfo(&mut self, result: Pointer<SystemInfo>) -> CallResult {
        let info = SystemInfo {
            uptime: self.read_clock(Clock::Monotonic) / SECOND,
            total_memory: MEMORY_SIZE,
            free_memory: MEMORY_SIZE / 2,
            processes: self.threads.all.len() as u64,
            unit: 1,
            ..Plain::ZERO
        };
        Ok(self.memory.write(result, info)?)
    }

    /// getresuid(2) and `getresgid`.
    pub(super) fn sys_getresuid(
        &mut self,
        real: Pointer<u32>,
        effective: Pointer<u32>,
        saved: Pointer<u32>,
    ) -> CallResult {
        Ok([real, effective, saved].into_iter().try_for_each(|id| self.memory.write(id, USER))?)
    }

    /// getgroups(2).
    pub(super) fn sys_getgroups(&mut self, capacity: i32, list: Pointer<u32>) -> CallResult<u32> {
        match capacity {
            ..0 => return fail(EINVAL),
            0 => {}
            _ => self.memory.write(list, USER)?,
        }
        Ok(1)
    }

    /// capget(2).
    pub(super) fn sys_capget(
        &mut self,
        version: Pointer<u32>,
        sets: Pointer<[u32; 6]>,
    ) -> CallResult {
        const VERSION: u32 = 0x2008_0522;
        if self.memory.read(version)? == VERSION {
            return Ok(self.memory.write_optional(sets, [0; 6])?);
        }
        self.memory.write(version, VERSION)?;
        if sets.is_null() { Ok(()) } else { fail(EINVAL) }
    }

    /// capset(2). The process has no capabilities, so it can only give them up.
    pub(super) fn sys_capset(
        &mut self,
        _version: Pointer<u32>,
        sets: Pointer<[u32; 6]>,
    ) -> CallResult {
        if self.memory.read(sets)? == [0; 6] { Ok(()) } else { fail(EPERM) }
    }

    /// umask(2).
    pub(super) fn sys_umask(&mut self, mask: u32) -> CallResult<u32> {
        Ok(std::mem::replace(&mut self.processes.current().settings.umask, mask & 0o777))
    }

    /// prlimit(2).
    pub(super) fn sys_prlimit(
        &mut self,
        id: Id,
        resource: u32,
        new: Pointer<Limit>,
        old: Pointer<Limit>,
    ) -> CallResult {
        let new = self.memory.read_optional(new)?;
        let limit = self.settings(id)?.limits.get_mut(resource as usize).ok_or(EINVAL)?;
        let previous = *limit;
        match new {
            Some(new) if new.soft > new.hard => return fail(EINVAL),
            Some(new) if new.hard > previous.hard && resource == libc::RLIMIT_NOFILE => {
                return self.hide("more than 65,536 descriptors", EPERM);
            }
            Some(new) if new.hard > previous.hard => return fail(EPERM),
            _ => *limit = new.unwrap_or(previous),
        }
        Ok(self.memory.write_optional(old, previous)?)
    }

    /// getrusage(2).
    pub(super) fn sys_getrusage(
        &mut self,
        scope: i32,
        result: Pointer<ResourceUsage>,
    ) -> CallResult {
        let time = match scope {
            libc::RUSAGE_SELF => self.processes.current().cpu_time,
            libc::RUSAGE_CHILDREN => self.processes.current().children_cpu_time,
            libc::RUSAGE_THREAD => self.threads.current().cpu_time,
            _ => return fail(EINVAL),
        };
        Ok(self.memory.write(result, ResourceUsage::new(time))?)
    }

    /// times(2).
    pub(super) fn sys_times(&mut self, result: Pointer<[u64; 4]>) -> CallResult<u64> {
        let process = self.processes.current();
        let times = [process.cpu_time, 0, process.children_cpu_time, 0];
        self.memory.write_optional(result, times.map(|time| time / CLOCK_TICK))?;
        Ok(self.read_clock(Clock::Monotonic) / CLOCK_TICK)
    }

    /// getcpu(2).
    pub(super) fn sys_getcpu(&mut self, processor: Pointer<u32>, node: Pointer<u32>) -> CallResult {
        self.memory.write_optional(processor, 0)?;
        Ok(self.memory.write_optional(node, 0)?)
    }

    /// sched_getaffinity(2).
    pub(super) fn sys_sched_getaffinity(
        &mut self,
        id: Id,
        size: u32,
        result: Pointer<u64>,
    ) -> CallResult<usize> {
        if size == 0 || !size.is_multiple_of(8) {
            return fail(EINVAL);
        }
        self.memory.write(result, self.settings(id)?.processors)?;
        Ok(size_of::<u64>())
    }

    /// sched_setaffinity(2). Only the first thread of a process changes what `sched_getaffinity` returns.
    pub(super) fn sys_sched_setaffinity(
        &mut self,
        id: Id,
        _size: u32,
        set: Pointer<u8>,
    ) -> CallResult {
        let processors @ 1.. = u64::from(self.memory.read(set)?) & ALL_PROCESSORS else {
            return fail(EINVAL);
        };
        let id = if id == 0 { self.threads.current().id } else { id };
        let is_first = self.processes.all.contains_key(&id);
        let settings = self.settings(id)?;
        if is_first {
            settings.processors = processors;
        }
        Ok(())
    }

    /// sched_getparam(2).
    pub(super) fn sys_sched_getparam(&mut self, id: Id, priority: Pointer<i32>) -> CallResult {
        self.sys_sched_getscheduler(id)?;
        Ok(self.memory.write(priority, 0)?)
    }

    /// sched_getscheduler(2).
    pub(super) fn sys_sched_getscheduler(&mut self, id: Id) -> CallResult<i32> {
        if id < 0 { fail(EINVAL) } else { Ok(self.settings(id)?.policy) }
    }

    /// sched_setscheduler(2).
    pub(super) fn sys_sched_setscheduler(&mut self, id: Id, policy: i32) -> CallResult {
        self.sys_sched_getscheduler(id)?;
        self.settings(id)?.policy = policy;
        Ok(())
    }

    /// getpriority(2). The call returns 20 minus the nice value.
    pub(super) fn sys_getpriority(&mut self, _kind: i32, id: Id) -> CallResult<i32> {
        Ok(20 - self.settings(id)?.nice)
    }

    /// setpriority(2).
    pub(super) fn sys_setpriority(&mut self, _kind: i32, id: Id, nice: i32) -> CallResult {
        self.settings(id)?.nice = nice.clamp(-20, 19);
        Ok(())
    }

    /// arch_prctl(2).
    pub(super) fn sys_arch_prctl(&mut self, operation: i32, pointer: Pointer<u8>) -> CallResult {
        const SET_GS: i32 = 0x1001;
        const SET_FS: i32 = 0x1002;
        const GET_FS: i32 = 0x1003;
        let context = &mut self.threads.current().context;
        match operation {
            SET_FS => Ok(context.set_thread_pointer(pointer)?),
            GET_FS => Ok(self.memory.write(pointer.cast(), context.thread_pointer())?),
            SET_GS => unsupported("to use the register `gs`"),
            // Programs probe for shadow stacks and matrix registers.
            _ => fail(EINVAL),
        }
    }

    /// prctl(2).
    pub(super) fn sys_prctl(
        &mut self,
        option: i32,
        argument: Pointer<u8>,
        size: usize,
    ) -> CallResult<usize> {
        const GET_AUXV: i32 = 0x4155_5856;
        let process = self.processes.current();
        match option {
            libc::PR_SET_NAME => {
                let mut name = [0; 16];
                for (index, place) in name.iter_mut().enumerate().take(15) {
                    *place = self.memory.read(argument.at(index))?;
                    if *place == 0 {
                        break;
                    }
                }
                self.threads.current().name = name;
            }
            libc::PR_GET_NAME => self.memory.write(argument.cast(), self.threads.current().name)?,
            libc::PR_SET_PDEATHSIG => {
                process.settings.parent_death_signal = argument.address() as i32;
            }
            libc::PR_GET_PDEATHSIG => {
                self.memory.write(argument.cast(), process.settings.parent_death_signal)?;
            }
            GET_AUXV => {
                let vector = &process.auxiliary_vector;
                self.memory.write_bytes(argument, &vector[..size.min(vector.len())])?;
                return Ok(vector.len());
            }
            libc::PR_GET_DUMPABLE => return Ok(1),
            libc::PR_GET_TIMERSLACK => return Ok(50_000),
            libc::PR_CAPBSET_READ if argument.address() > 40 => return fail(EINVAL),
            libc::PR_SET_VMA
            | libc::PR_SET_DUMPABLE
            | libc::PR_SET_TIMERSLACK
            | libc::PR_SET_PTRACER
            | libc::PR_SET_KEEPCAPS
            | libc::PR_SET_THP_DISABLE
            | libc::PR_GET_THP_DISABLE
            | libc::PR_SET_NO_NEW_PRIVS
            | libc::PR_GET_NO_NEW_PRIVS
            | libc::PR_GET_SECUREBITS
            | libc::PR_GET_SECCOMP
            | libc::PR_CAPBSET_READ
            | libc::PR_CAP_AMBIENT => {}
            libc::PR_SET_SECCOMP => return unsupported("for a seccomp filter"),
            libc::PR_SET_CHILD_SUBREAPER => return unsupported("to adopt orphaned processes"),
            _ => return unsupported(format!("with option {option} of <linux/prctl.h>")),
        }
        Ok(0)
    }
}
