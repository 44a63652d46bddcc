//! The calls that describe the machine and the settings of a process. The machine is the same everywhere: it has two
//! processors.

use super::clock::{Clock, Timeval};
use super::credentials::Credentials;
use super::loader::STACK_SIZE;
use super::memory::MEMORY_SIZE;
use super::processes::Id;
use crate::Nanoseconds;
use crate::linux::{CallResult, Kernel, SECOND, arch, fail};
use libc::{EINVAL, EPERM, RLIM_INFINITY};
use schism_linux_trap::{Errno, Plain, Pointer, page_size, plain_struct};

pub(crate) const PROCESSORS: u64 = 2;
/// The version of Linux.
pub(crate) const RELEASE: &str = "6.1.0";
/// The unit of times(2).
pub(crate) const CLOCK_TICK: Nanoseconds = SECOND / 100;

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
    pub(crate) const fn new(cpu_time: Nanoseconds) -> ResourceUsage {
        ResourceUsage { user_time: Timeval::new(cpu_time), ..Plain::ZERO }
    }
}

/// The settings of a process.
#[derive(Clone)]
pub(crate) struct Settings {
    pub limits: [Limit; 16],
    pub umask: u32,
    pub parent_death_signal: i32,
    /// Whether it becomes the parent of its orphaned descendants.
    pub adopts_orphans: bool,
    pub is_dumpable: bool,
    forbids_new_privileges: bool,
    pub credentials: Credentials,
    disables_huge_pages: bool,
    /// The commands of membarrier(2) that it has used.
    pub barrier_commands: u32,
}

impl Default for Settings {
    fn default() -> Settings {
        let mut limits = [Limit { soft: RLIM_INFINITY, hard: RLIM_INFINITY }; 16];
        limits[libc::RLIMIT_NOFILE as usize] = Limit { soft: 1 << 16, hard: 1 << 16 };
        limits[libc::RLIMIT_STACK as usize].soft = STACK_SIZE;
        limits[libc::RLIMIT_CORE as usize].soft = 0;
        Settings {
            limits,
            umask: 0o022,
            parent_death_signal: 0,
            adopts_orphans: false,
            is_dumpable: true,
            forbids_new_privileges: false,
            credentials: Credentials::default(),
            disables_huge_pages: false,
            barrier_commands: 0,
        }
    }
}

impl Settings {
    pub(crate) fn for_child(&self) -> Settings {
        Settings { parent_death_signal: 0, adopts_orphans: false, ..self.clone() }
    }

    pub(crate) const fn reset_at_exec(&mut self) {
        self.is_dumpable = true;
        self.credentials.change_at_exec();
        self.barrier_commands = 0;
    }

    /// Whether Linux would write a core file if this signal ended the process; see core(5).
    pub(crate) fn dumps_core(&self, signal: i32) -> bool {
        use libc::{
            SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGQUIT, SIGSEGV, SIGSYS, SIGTRAP, SIGXCPU, SIGXFSZ,
        };
        let is_crash = matches!(
            signal,
            SIGABRT
                | SIGBUS
                | SIGFPE
                | SIGILL
                | SIGQUIT
                | SIGSEGV
                | SIGSYS
                | SIGTRAP
                | SIGXCPU
                | SIGXFSZ
        );
        is_crash && self.is_dumpable && self.limits[libc::RLIMIT_CORE as usize].soft >= page_size()
    }
}

impl Kernel {
    /// The settings of a process, or of the process of a thread.
    pub(crate) fn settings(&mut self, id: Id) -> Result<&mut Settings, Errno> {
        let id = self.threads.find(id).map_or(id, |thread| thread.process);
        Ok(&mut self.processes.find(id)?.settings)
    }

    /// A limit of the running process.
    pub(crate) fn soft_limit(&mut self, resource: u32) -> u64 {
        self.processes.current().settings.limits[resource as usize].soft
    }

    /// Charges the running thread for CPU time, and enforces `RLIMIT_CPU`; see getrlimit(2).
    pub(crate) fn charge_cpu_time(&mut self, time: Nanoseconds) {
        self.threads.current().cpu_time += time;
        let process = self.processes.current();
        process.times.cpu_time += time;
        let (id, seconds) = (process.id, process.times.cpu_time / SECOND);
        let limit = &mut process.settings.limits[libc::RLIMIT_CPU as usize];
        if seconds >= limit.soft {
            let signal = if seconds >= limit.hard { libc::SIGKILL } else { libc::SIGXCPU };
            limit.soft = limit.hard.min(limit.soft + 1);
            self.raise(id, signal);
        }
    }

    /// getrandom(2).
    pub(crate) fn sys_getrandom(
        &mut self,
        buffer: Pointer<u8>,
        length: usize,
    ) -> CallResult<usize> {
        let bytes = self.entropy().bytes(length.min(1 << 25));
        self.memory.write_bytes(buffer, &bytes)?;
        Ok(bytes.len())
    }

    pub(crate) fn host_name(&self) -> String {
        self.boot.network.host_name.clone().unwrap_or_else(|| format!("n{}", self.boot.node))
    }

    /// uname(2).
    pub(crate) fn sys_uname(&mut self, result: Pointer<[[u8; 65]; 6]>) -> CallResult {
        let name = self.host_name();
        let mut fields = [[0; 65]; 6];
        for (field, text) in
            fields.iter_mut().zip(["Linux", &name, RELEASE, "#1", arch::NAME, "(none)"])
        {
            field[..text.len()].copy_from_slice(text.as_bytes());
        }
        Ok(self.memory.write(result, fields)?)
    }

    /// sysinfo(2).
    pub(crate) fn sys_sysinfo(&mut self, result: Pointer<SystemInfo>) -> CallResult {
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

    /// umask(2).
    pub(crate) fn sys_umask(&mut self, mask: u32) -> CallResult<u32> {
        Ok(std::mem::replace(&mut self.processes.current().settings.umask, mask & 0o777))
    }

    /// prlimit(2).
    pub(crate) fn sys_prlimit(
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
    pub(crate) fn sys_getrusage(
        &mut self,
        scope: i32,
        result: Pointer<ResourceUsage>,
    ) -> CallResult {
        self.pace_reading();
        let time = match scope {
            libc::RUSAGE_SELF => self.processes.current().times.cpu_time,
            libc::RUSAGE_CHILDREN => self.processes.current().times.children_cpu_time,
            libc::RUSAGE_THREAD => self.threads.current().cpu_time,
            _ => return fail(EINVAL),
        };
        Ok(self.memory.write(result, ResourceUsage::new(time))?)
    }

    /// times(2).
    pub(crate) fn sys_times(&mut self, result: Pointer<[u64; 4]>) -> CallResult<u64> {
        let process = self.processes.current();
        let times = [process.times.cpu_time, 0, process.times.children_cpu_time, 0];
        self.memory.write_optional(result, times.map(|time| time / CLOCK_TICK))?;
        Ok(self.read_clock(Clock::Monotonic) / CLOCK_TICK)
    }

    /// prctl(2).
    pub(crate) fn sys_prctl(
        &mut self,
        option: i32,
        argument: Pointer<u8>,
        size: usize,
    ) -> CallResult<usize> {
        const GET_AUXV: i32 = 0x4155_5856;
        let process = self.processes.current();
        if let Some(result) =
            process.settings.credentials.control(option, argument.address(), size as u64)
        {
            return result;
        }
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
            libc::PR_GET_CHILD_SUBREAPER => {
                self.memory.write(argument.cast(), i32::from(process.settings.adopts_orphans))?;
            }
            libc::PR_GET_PDEATHSIG => {
                self.memory.write(argument.cast(), process.settings.parent_death_signal)?;
            }
            GET_AUXV => {
                let vector = &process.program.auxiliary_vector;
                self.memory.write_bytes(argument, &vector[..size.min(vector.len())])?;
                return Ok(vector.len());
            }
            _ => return self.control_setting(option, argument.address()),
        }
        Ok(0)
    }

    /// The options of prctl(2) whose argument is a number.
    fn control_setting(&mut self, option: i32, value: u64) -> CallResult<usize> {
        let settings = &mut self.processes.current().settings;
        let scheduling = &mut self.threads.current().scheduling;
        match (option, value) {
            (libc::PR_SET_PDEATHSIG, 65..)
            | (libc::PR_SET_DUMPABLE, 2..)
            | (libc::PR_SET_NO_NEW_PRIVS, 0 | 2..) => return fail(EINVAL),
            (libc::PR_SET_PDEATHSIG, _) => settings.parent_death_signal = value as i32,
            (libc::PR_SET_CHILD_SUBREAPER, _) => settings.adopts_orphans = value != 0,
            (libc::PR_SET_DUMPABLE, _) => settings.is_dumpable = value != 0,
            (libc::PR_GET_DUMPABLE, _) => return Ok(settings.is_dumpable.into()),
            (libc::PR_SET_NO_NEW_PRIVS, _) => settings.forbids_new_privileges = true,
            (libc::PR_GET_NO_NEW_PRIVS, _) => return Ok(settings.forbids_new_privileges.into()),
            (libc::PR_SET_THP_DISABLE, _) => settings.disables_huge_pages = value != 0,
            (libc::PR_GET_THP_DISABLE, _) => return Ok(settings.disables_huge_pages.into()),
            (libc::PR_SET_TIMERSLACK, 0) => scheduling.timer_slack = scheduling.first_timer_slack,
            (libc::PR_SET_TIMERSLACK, _) => scheduling.timer_slack = value,
            (libc::PR_GET_TIMERSLACK, _) => return Ok(scheduling.timer_slack as usize),
            (libc::PR_SET_VMA | libc::PR_SET_PTRACER | libc::PR_GET_SECCOMP, _) => {}
            (libc::PR_SET_SECCOMP, _) => return self.deny("a seccomp filter".to_owned(), EINVAL),
            _ => return self.deny(format!("option {option} of `prctl`"), EINVAL),
        }
        Ok(0)
    }
}
