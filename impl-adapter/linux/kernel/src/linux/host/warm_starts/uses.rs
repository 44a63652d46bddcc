//! Sorts system calls by what they have to do with the world outside of their process.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

use super::HOOK_FOLDER;
use crate::linux::calls::arguments::Call;
use crate::linux::calls::descriptors::{Descriptor, ObjectId, OpenFlags};
use crate::linux::files::WORKING_DIRECTORY;
use crate::linux::{Kernel, arch};
use libc::*;
use schism_linux_trap::Pointer;

/// The starts of the paths in `/proc` and `/sys` whose content never changes.
const CONSTANT_FILES: [&str; 6] = [
    "/proc/cpuinfo",
    "/proc/self/exe",
    "/proc/sys/vm/",
    "/proc/version",
    "/sys/devices/",
    "/sys/fs/",
];

#[derive(PartialEq, Eq)]
pub(super) enum Use {
    /// It concerns only the process itself, or facts that never change.
    Private,
    /// It returns random numbers, the date, another id, or a file of `/proc`.
    Draw,
    /// It starts a thread, or returns the pid.
    Id,
    /// It reads, writes or closes these objects.
    Objects(Vec<ObjectId>),
    /// It looks at a file, or opens it for reading.
    Path { directory: Descriptor, path: Vec<u8>, opens: bool },
    /// The hook says whether the next draws are trusted.
    Hook { is_trusted: bool },
    /// It starts, prepares, awaits or ends a process.
    Family,
    /// It ends the handler of a signal.
    Signal,
    /// Any other call.
    Effect,
}

impl Kernel {
    pub(super) fn classify(&mut self, call: &Call) -> Use {
        let [first, second, third, fourth, ..] = call.arguments;
        let here = WORKING_DIRECTORY.0 as u64;
        let thread = self.threads.current();
        let is_main = thread.id == thread.process;
        match call.number {
            SYS_clock_gettime => match first as i32 {
                CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_TAI => Use::Draw,
                _ => Use::Private,
            },
            // Rust asks like this for the keys of its hash tables. Copies share them, like those of the interpreter.
            SYS_getrandom if second == 16 && third as u32 == GRND_INSECURE => Use::Private,
            SYS_getrandom
            | SYS_gettimeofday
            | arch::SYS_time
            | SYS_getppid
            | SYS_gettid
            | arch::SYS_getpgrp => Use::Draw,
            SYS_getpid => Use::Id,
            // The timeouts of the interpreter's own threads may pass early in a copy.
            SYS_futex => match second as i32 & FUTEX_CMD_MASK {
                FUTEX_WAIT | FUTEX_WAIT_BITSET if is_main && fourth != 0 => Use::Effect,
                _ => Use::Private,
            },
            arch::SYS_epoll_wait | SYS_epoll_pwait if is_main && fourth as i32 > 0 => Use::Effect,
            arch::SYS_epoll_wait
            | SYS_epoll_pwait
            | SYS_read
            | SYS_pread64
            | SYS_readv
            | SYS_write
            | SYS_writev
            | SYS_close
            | SYS_getdents64
            | SYS_fadvise64 => self.use_objects(&[first]),
            SYS_epoll_ctl => self.use_objects(&[first, third]),
            SYS_fcntl => match second as i32 {
                F_GETFD | F_SETFD | F_GETFL | F_SETFL => Use::Private,
                F_DUPFD | F_DUPFD_CLOEXEC => Use::Family,
                _ => Use::Effect,
            },
            SYS_ioctl => match u64::from(second as u32) {
                TCGETS | TIOCGWINSZ | FIOCLEX | FIONCLEX | FIONBIO => Use::Private,
                _ => Use::Effect,
            },
            SYS_openat => self.use_file(first, second, OpenFlags(third as i32)),
            arch::SYS_open => self.use_file(here, first, OpenFlags(second as i32)),
            SYS_newfstatat | SYS_statx | SYS_readlinkat | SYS_faccessat | SYS_faccessat2 => {
                self.use_path(first, second, false)
            }
            arch::SYS_stat
            | arch::SYS_lstat
            | arch::SYS_readlink
            | arch::SYS_access
            | SYS_statfs => self.use_path(here, first, false),
            SYS_clone if first as i32 & CLONE_THREAD != 0 => Use::Id,
            SYS_prlimit64 if first as i32 != 0 => Use::Effect,
            SYS_rt_sigreturn => Use::Signal,
            number => classify_by_number(number),
        }
    }

    fn use_objects(&self, descriptors: &[u64]) -> Use {
        let find = |it: &u64| self.descriptors.find(Descriptor(*it as i32)).ok();
        Use::Objects(descriptors.iter().filter_map(find).collect())
    }

    fn use_file(&self, directory: u64, path: u64, flags: OpenFlags) -> Use {
        match self.use_path(directory, path, true) {
            Use::Path { .. } | Use::Draw
                if flags.writes() || flags.0 & (O_CREAT | O_TRUNC) != 0 =>
            {
                Use::Effect
            }
            used => used,
        }
    }

    fn use_path(&self, directory: u64, path: u64, opens: bool) -> Use {
        // Without a path, the call fails or describes a descriptor.
        let path = self.read_path(Pointer::new(path)).unwrap_or_default();
        let begins = |start: &&str| path.starts_with(start.as_bytes());
        let is_made_up =
            ["/proc/", "/sys/", "/dev/"].iter().any(begins) && !CONSTANT_FILES.iter().any(begins);
        match path.strip_prefix(HOOK_FOLDER.as_bytes()) {
            Some(b"/trust") => Use::Hook { is_trusted: true },
            Some(b"/watch") => Use::Hook { is_trusted: false },
            Some(b"/end") => Use::Effect,
            _ if path.is_empty() || path == b"/dev/null" => Use::Private,
            _ if is_made_up => Use::Draw,
            _ => Use::Path { directory: Descriptor(directory as i32), path, opens },
        }
    }
}

#[expect(clippy::match_same_arms, reason = "the calls are grouped by their subject")]
const fn classify_by_number(number: i64) -> Use {
    match number {
        SYS_mmap | SYS_munmap | SYS_mprotect | SYS_mremap | SYS_madvise | SYS_brk
        | SYS_membarrier | SYS_pkey_alloc => Use::Private,
        SYS_rt_sigaction
        | SYS_rt_sigprocmask
        | SYS_sigaltstack
        | arch::SYS_arch_prctl
        | SYS_prctl
        | SYS_set_tid_address
        | SYS_set_robust_list
        | SYS_rseq
        | SYS_prlimit64
        | SYS_getrlimit
        | SYS_setrlimit
        | SYS_umask
        | SYS_sched_yield => Use::Private,
        SYS_getuid
        | SYS_geteuid
        | SYS_getgid
        | SYS_getegid
        | SYS_capget
        | SYS_getcwd
        | SYS_uname
        | SYS_sysinfo
        | SYS_clock_getres
        | SYS_getcpu
        | SYS_getpriority
        | SYS_sched_getaffinity
        | SYS_sched_getparam
        | SYS_sched_getscheduler => Use::Private,
        SYS_fstat | SYS_lseek | arch::SYS_pipe | SYS_pipe2 | SYS_eventfd2 | SYS_epoll_create1 => {
            Use::Private
        }
        // These are missing, and programs do without them.
        SYS_clone3 | SYS_io_uring_setup => Use::Private,
        SYS_clone
        | arch::SYS_fork
        | arch::SYS_vfork
        | SYS_execve
        | SYS_wait4
        | SYS_exit
        | SYS_exit_group
        | SYS_dup
        | arch::SYS_dup2
        | SYS_dup3
        | SYS_chdir => Use::Family,
        _ => Use::Effect,
    }
}
