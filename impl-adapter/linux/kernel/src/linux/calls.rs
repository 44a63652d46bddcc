//! The table of system calls. An old call is a new one with some fixed arguments. `missing_calls.rs` has
//! those that are not simulated.
//!
//! To add a call:
//!
//! 1. Move it from `missing_calls.rs` to this table, and give it a method in the file of its family. Parameters are
//!    integers, `Descriptor`, `Pointer<T>` and types from `flags!`. `plain_struct!` defines C structures, which
//!    `self.memory` reads and writes. Valid flags and ranges go into `checks.rs`.
//! 2. Return `fail(EINVAL)` as Linux would, or `unsupported("for a terminal")`. Never guess: a silent difference is a
//!    future false alarm.
//! 3. To block, return the result of `self.block` or `self.wait`. The whole method runs again after `notify` or the
//!    timeout, so keep any progress in the thread.
//! 4. Use it in `tests/programs/probe.c`, `facilities.c` or `arguments.c`, whose output is compared with that on Linux.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

pub(super) mod address_space;
pub(super) mod arguments;
pub(super) mod assertions;
pub(super) mod checks;
pub(super) mod clock;
pub(super) mod conditions;
pub(super) mod console;
pub(super) mod credentials;
pub(super) mod descriptors;
pub(super) mod exec;
pub(super) mod futex;
pub(super) mod io;
pub(super) mod io_signals;
pub(super) mod jobs;
pub(super) mod leak_check;
pub(super) mod loader;
pub(super) mod memory;
pub(super) mod missing_calls;
pub(super) mod pidfd;
pub(super) mod pipes;
pub(super) mod poll;
pub(super) mod processes;
pub(super) mod replaced_code;
pub(super) mod scheduling;
pub(super) mod semaphores;
pub(super) mod shared_memory;
pub(super) mod signal_handlers;
pub(super) mod signals;
pub(super) mod splice;
pub(super) mod system;
pub(super) mod threads;
pub(super) mod timers;
pub(super) mod vdso;

use super::files::{AtFlags, Position, WORKING_DIRECTORY as HERE, WriteFlags};
use super::{CallResult, Interruption, Kernel, arch, emit, fail};
use crate::Output;
use arguments::{Buffer, Call, Handler};
use clock::{TimerFlags, Timespec, Timeval};
use credentials::{CHANGE_ROOT, IdKind};
use descriptors::{Descriptor, OpenFlags};
use io::CounterFlags;
use libc::*;
use poll::milliseconds;
use processes::{CloneFlags, Id};
use scheduling::priority_bound;
use schism_linux_trap::{Pointer, guest};

/// Expands to a `match` that passes each call to its handler, or else to the next table. A row
/// has a method of the kernel, or names the parameters for an expression.
macro_rules! table {
    ($kernel:ident, $call:ident, else $rest:ident; $($number:pat => $(fn $method:ident)? $(($($parameter:tt $(: $kind:ty)?),*) $body:expr)?,)*) => {
        match $call.number {
            $($number => Handler::handle(
                $(Kernel::$method)?
                $(|$kernel: &mut Kernel, $($parameter $(: $kind)?),*| -> CallResult<_> {
                    let _ = &$kernel;
                    $body
                })?,
                $kernel,
                $call,
            ),)*
            _ => $rest($kernel, $call),
        }
    };
}

/// The path for calls on a descriptor, with [`AtFlags::EMPTY_PATH`].
const NO_PATH: Pointer<u8> = Pointer::NULL;
const EMPTY: AtFlags = AtFlags::EMPTY_PATH;

impl Kernel {
    pub(super) fn dispatch(&mut self, call: &Call) -> CallResult<u64> {
        if !matches!(call.number, arch::SYS_unlink | SYS_unlinkat) {
            self.verify_last_status();
        }
        time_call(self, call)
    }

    pub(super) fn log_call(&mut self, thread: Id, call: &Call, result: &CallResult<u64>) {
        let result = match result {
            Ok(value) => format!("{value:#x}"),
            Err(Interruption::Error(error)) => {
                std::io::Error::from_raw_os_error(*error).to_string()
            }
            Err(Interruption::Wait(_)) => "waits".to_owned(),
            Err(Interruption::Restart) => "interrupted".to_owned(),
            Err(Interruption::Unsupported(_)) => "not simulated".to_owned(),
            Err(Interruption::Gone) => "does not return".to_owned(),
        };
        let show = |argument: &u64| match self.memory.read_text(Pointer::new(*argument), 200) {
            Ok(text) if text.len() > 2 && text.iter().all(|byte| matches!(byte, b' '..=b'~')) => {
                format!("\"{}\"", text.escape_ascii())
            }
            _ => format!("{argument:#x}"),
        };
        let arguments: Vec<String> = call.arguments[..4].iter().map(show).collect();
        let seconds = self.clocks.now as f64 / super::SECOND as f64;
        let name = name_of(call.number);
        let text = format!("{name}({}) = {result}", arguments.join(", "));
        emit(Output::Call { origin: format!("{seconds:.6} [{thread}]"), text });
    }
}

fn time_call(kernel: &mut Kernel, call: &Call) -> CallResult<u64> {
    table! { kernel, call, else descriptor_call;
        SYS_futex => fn sys_futex,
        SYS_clock_gettime => fn sys_clock_gettime,
        SYS_clock_getres => fn sys_clock_getres,
        SYS_gettimeofday => fn sys_gettimeofday,
        arch::SYS_time => fn sys_time,
        SYS_clock_settime => fn sys_clock_settime,
        SYS_settimeofday => fn sys_settimeofday,
        SYS_clock_nanosleep => fn sys_clock_nanosleep,
        SYS_nanosleep => (time, rest) kernel.sys_clock_nanosleep(CLOCK_MONOTONIC, TimerFlags::NONE, time, rest),
        SYS_timerfd_create => fn sys_timerfd_create,
        SYS_timerfd_settime => fn sys_timerfd_settime,
        SYS_timerfd_gettime => (timer, old) kernel.sys_timerfd_settime(timer, TimerFlags::NONE, Pointer::NULL, required(old)),
        arch::SYS_alarm => fn sys_alarm,
        SYS_setitimer => fn sys_setitimer,
        SYS_getitimer => (which, old) kernel.sys_setitimer(which, Pointer::NULL, required(old)),
        SYS_timer_create => fn sys_timer_create,
        SYS_timer_settime => fn sys_timer_settime,
        SYS_timer_gettime => (timer, old) kernel.sys_timer_settime(timer, TimerFlags::NONE, Pointer::NULL, required(old)),
        SYS_timer_getoverrun => fn sys_timer_getoverrun,
        SYS_timer_delete => fn sys_timer_delete,
        guest::START => fn wait_for_start,
        guest::RECEIVE => fn pass_message,
        guest::SEND => fn take_message,
        assertions::REPORT => fn take_report,
    }
}

fn descriptor_call(kernel: &mut Kernel, call: &Call) -> CallResult<u64> {
    use Position::{At, Current};
    table! { kernel, call, else file_call;
        SYS_read => (from, start, length) kernel.read_once(from, Buffer { start, length }, Current),
        SYS_pread64 => (from, start, length, at) kernel.read_once(from, Buffer { start, length }, At(at)),
        SYS_readv => (from, list, count) kernel.read_vectors(from, list, count, Current),
        SYS_preadv => (from, list, count, at) kernel.read_vectors(from, list, count, At(at)),
        SYS_preadv2 => (from, list, count, at) kernel.read_vectors(from, list, count, Position::unless_negative_one(at)),
        SYS_write => (to, start, length) kernel.write_once(to, Buffer { start, length }, Current),
        SYS_pwrite64 => (to, start, length, at) kernel.write_once(to, Buffer { start, length }, At(at)),
        SYS_writev => (to, list, count) kernel.write_vectors(to, list, count, Current, WriteFlags::NONE),
        SYS_pwritev => (to, list, count, at) kernel.write_vectors(to, list, count, At(at), WriteFlags::NONE),
        SYS_pwritev2 => (to, list, count, at, _: u64, flags)
            kernel.write_vectors(to, list, count, Position::unless_negative_one(at), flags),
        SYS_sendfile => (to, from, offset, length) kernel.copy((from, offset), (to, Pointer::NULL), length),
        SYS_copy_file_range => fn sys_copy_file_range,
        SYS_splice => fn sys_splice,
        SYS_tee => fn sys_tee,
        SYS_vmsplice => fn sys_vmsplice,
        SYS_close => fn close_and_linger,
        SYS_close_range => fn sys_close_range,
        SYS_dup => (old) kernel.duplicate(old, 0, OpenFlags::NONE),
        arch::SYS_dup2 => fn sys_dup2,
        SYS_dup3 => fn sys_dup3,
        SYS_fcntl => fn sys_fcntl,
        SYS_ioctl => fn sys_ioctl,
        arch::SYS_pipe => (result) kernel.sys_pipe2(result, OpenFlags::NONE),
        SYS_pipe2 => fn sys_pipe2,
        arch::SYS_eventfd => (value) kernel.sys_eventfd2(value, CounterFlags::NONE),
        SYS_eventfd2 => fn sys_eventfd2,

        arch::SYS_epoll_create => (size: i32) if size > 0 { kernel.sys_epoll_create1(OpenFlags::NONE) } else { fail(EINVAL) },
        SYS_epoll_create1 => fn sys_epoll_create1,
        SYS_epoll_ctl => fn sys_epoll_ctl,
        arch::SYS_epoll_wait => (epoll, list, size, time) kernel.wait_for_epoll(epoll, list, size, milliseconds(time), Pointer::NULL),
        SYS_epoll_pwait => (epoll, list, size, time, mask) kernel.wait_for_epoll(epoll, list, size, milliseconds(time), mask),
        SYS_epoll_pwait2 => (epoll, list, size, time, mask)
            kernel.wait_for_epoll(epoll, list, size, kernel.read_timeout(time, None)?, mask),
        arch::SYS_poll => (list, length, time) kernel.poll(list, length, milliseconds(time), Pointer::NULL),
        SYS_ppoll => (list, length, time, mask) kernel.poll(list, length, kernel.read_timeout(time, None)?, mask),
        arch::SYS_select => fn sys_select,
        SYS_pselect6 => fn sys_pselect6,

        SYS_socket => fn sys_socket,
        SYS_socketpair => fn sys_socketpair,
        SYS_bind => fn sys_bind,
        SYS_listen => fn sys_listen,
        SYS_accept => (socket, peer, length) kernel.sys_accept4(socket, peer, length, OpenFlags::NONE),
        SYS_accept4 => fn sys_accept4,
        SYS_connect => fn sys_connect,
        SYS_shutdown => fn sys_shutdown,
        SYS_getsockname => (socket, result, length) kernel.own_address(socket).and_then(|it| kernel.write_address(&it, required(result), length)),
        SYS_getpeername => (socket, result, length) kernel.peer_address(socket).and_then(|it| kernel.write_address(&it, required(result), length)),
        SYS_getsockopt => fn sys_getsockopt,
        SYS_setsockopt => fn sys_setsockopt,
        SYS_sendto => (socket, start, length, flags, peer, size) kernel.send_to(socket, Buffer { start, length }, flags, peer, size),
        SYS_sendmsg => fn sys_sendmsg,
        SYS_sendmmsg => (socket, list, count, flags) kernel.transfer_batch(Kernel::sys_sendmsg, socket, list, count, flags),
        SYS_recvfrom => (socket, start, length, flags, peer, size) kernel.receive_from(socket, Buffer { start, length }, flags, peer, size),
        SYS_recvmsg => fn sys_recvmsg,
        SYS_recvmmsg => fn sys_recvmmsg,
    }
}

fn file_call(kernel: &mut Kernel, call: &Call) -> CallResult<u64> {
    const NONE: AtFlags = AtFlags::NONE;
    let creating = OpenFlags::CREATE | OpenFlags::WRITE_ONLY | OpenFlags::TRUNCATE;
    table! { kernel, call, else process_call;
        SYS_openat => fn sys_openat,
        SYS_openat2 => fn sys_openat2,
        arch::SYS_open => (path, flags, mode) kernel.sys_openat(HERE, path, flags, mode),
        arch::SYS_creat => (path, mode) kernel.sys_openat(HERE, path, creating, mode),
        SYS_memfd_create => fn sys_memfd_create,
        SYS_lseek => (file, offset, origin) kernel.seek(kernel.descriptors.find(file)?, offset, origin),
        SYS_truncate => fn sys_truncate,
        SYS_ftruncate => fn sys_ftruncate,
        SYS_fallocate => fn sys_fallocate,
        SYS_fsync | SYS_fdatasync | SYS_syncfs => (file) kernel.sync_file(call.number, file),
        SYS_sync => fn sys_sync,
        SYS_sync_file_range | SYS_fadvise64 => fn take_hint,
        SYS_readahead => fn sys_readahead,
        SYS_flock => fn sys_flock,
        arch::SYS_inotify_init => () kernel.sys_inotify_init1(OpenFlags::NONE),
        SYS_inotify_init1 => fn sys_inotify_init1,
        SYS_inotify_add_watch => fn sys_inotify_add_watch,
        SYS_inotify_rm_watch => fn sys_inotify_rm_watch,
        SYS_io_setup => fn sys_io_setup,
        SYS_io_destroy => fn sys_io_destroy,
        SYS_io_submit => fn sys_io_submit,
        SYS_io_getevents => fn sys_io_getevents,

        SYS_mkdirat => fn sys_mkdirat,
        arch::SYS_mkdir => (path, mode) kernel.sys_mkdirat(HERE, path, mode),
        SYS_mknodat => fn sys_mknodat,
        arch::SYS_mknod => (path, mode) kernel.sys_mknodat(HERE, path, mode),
        SYS_symlinkat => fn sys_symlinkat,
        arch::SYS_symlink => (target, path) kernel.sys_symlinkat(target, HERE, path),
        SYS_linkat => fn sys_linkat,
        arch::SYS_link => (old, new) kernel.sys_linkat(HERE, old, HERE, new, NONE),
        SYS_unlinkat => fn sys_unlinkat,
        arch::SYS_unlink => (path) kernel.sys_unlinkat(HERE, path, NONE),
        arch::SYS_rmdir => (path) kernel.sys_unlinkat(HERE, path, AtFlags::REMOVE_DIRECTORY),
        SYS_renameat2 => fn sys_renameat2,
        SYS_renameat => (from, old, to, new) kernel.sys_renameat2(from, old, to, new, 0),
        arch::SYS_rename => (old, new) kernel.sys_renameat2(HERE, old, HERE, new, 0),
        SYS_readlinkat => fn sys_readlinkat,
        arch::SYS_readlink => (path, buffer, size) kernel.sys_readlinkat(HERE, path, buffer, size),
        SYS_getdents64 => (directory, buffer, size) kernel.pass_entries(directory, buffer, size, false),
        arch::SYS_getdents => (directory, buffer, size) kernel.pass_entries(directory, buffer, size, true),
        SYS_getcwd => fn sys_getcwd,
        SYS_chroot => (path) kernel.find_directory(HERE, path, NONE).and_then(|_| refuse_new_root(kernel)),
        SYS_chdir => (path) kernel.change_directory(HERE, path, NONE),
        SYS_fchdir => (directory) kernel.change_directory(open(directory)?, NO_PATH, EMPTY),

        SYS_newfstatat => fn sys_newfstatat,
        arch::SYS_stat => (path, result) kernel.sys_newfstatat(HERE, path, result, NONE),
        arch::SYS_lstat => (path, result) kernel.sys_newfstatat(HERE, path, result, AtFlags::NO_FOLLOW),
        SYS_fstat => (file, result) kernel.sys_newfstatat(open(file)?, NO_PATH, result, EMPTY),
        SYS_statx => fn sys_statx,
        SYS_statfs => (path, result) kernel.describe_disk(HERE, path, NONE, result),
        SYS_fstatfs => (file, result) kernel.describe_disk(open(file)?, NO_PATH, EMPTY, result),
        SYS_faccessat2 => fn sys_faccessat2,
        SYS_faccessat => (directory, path, wanted) kernel.sys_faccessat2(directory, path, wanted, NONE),
        arch::SYS_access => (path, wanted) kernel.sys_faccessat2(HERE, path, wanted, NONE),
        SYS_fchmodat2 => fn change_mode,
        SYS_fchmodat => (directory, path, mode) kernel.change_mode(directory, path, mode, NONE),
        arch::SYS_chmod => (path, mode) kernel.change_mode(HERE, path, mode, NONE),
        SYS_fchmod => (file, mode) kernel.change_mode(open(file)?, NO_PATH, mode, EMPTY),
        SYS_fchownat => fn sys_fchownat,
        arch::SYS_chown => (path, user, group) kernel.sys_fchownat(HERE, path, user, group, NONE),
        arch::SYS_lchown => (path, user, group) kernel.sys_fchownat(HERE, path, user, group, AtFlags::NO_FOLLOW),
        SYS_fchown => (file, user, group) kernel.sys_fchownat(open(file)?, NO_PATH, user, group, EMPTY),
        SYS_utimensat => fn sys_utimensat,
        arch::SYS_futimesat => (directory, path, times) kernel.set_times(directory, path, read_times(kernel, times)?, NONE),
        arch::SYS_utimes => (path, times) kernel.set_times(HERE, path, read_times(kernel, times)?, NONE),
        arch::SYS_utime => (path, seconds) kernel.set_times(HERE, path, read_seconds(kernel, seconds)?, NONE),
    }
}

/// chroot(2). Only root in a container could do it, or a daemon that expects to start as root.
fn refuse_new_root(kernel: &mut Kernel) -> CallResult {
    if kernel.credentials().has(CHANGE_ROOT) {
        kernel.deny("`chroot`".to_owned(), EPERM)
    } else if kernel.has_service_accounts() {
        kernel.hide("`chroot`", EPERM)
    } else {
        fail(EPERM)
    }
}

/// Turns a null pointer into another invalid one, for a handler that would skip the result.
const fn required<T>(result: Pointer<T>) -> Pointer<T> {
    if result.is_null() { Pointer::new(1) } else { result }
}

/// Refuses the number that stands for the working directory in other calls.
const fn open(descriptor: Descriptor) -> CallResult<Descriptor> {
    if descriptor.0 < 0 { fail(EBADF) } else { Ok(descriptor) }
}

fn read_times(kernel: &Kernel, times: Pointer<[Timeval; 2]>) -> CallResult<Option<[Timespec; 2]>> {
    Ok(kernel.memory.read_optional(times)?.map(|times| times.map(Timeval::to_timespec)))
}

fn read_seconds(kernel: &Kernel, times: Pointer<[i64; 2]>) -> CallResult<Option<[Timespec; 2]>> {
    let times = kernel.memory.read_optional(times)?;
    Ok(times.map(|times| times.map(|seconds| Timespec { seconds, nanoseconds: 0 })))
}

fn process_call(kernel: &mut Kernel, call: &Call) -> CallResult<u64> {
    let fork = |kernel: &mut Kernel, flags| {
        let flags = CloneFlags(SIGCHLD) | flags;
        kernel.sys_clone(flags, Pointer::NULL, Pointer::NULL, Pointer::NULL, Pointer::NULL)
    };
    table! { kernel, call, else system_call;
        SYS_mmap => fn sys_mmap,
        SYS_munmap => fn sys_munmap,
        SYS_mprotect => fn sys_mprotect,
        SYS_mremap => fn sys_mremap,
        SYS_madvise => fn sys_madvise,
        SYS_mincore => fn sys_mincore,
        SYS_msync => fn sys_msync,
        SYS_mlock | SYS_mlock2 => (start, length) kernel.set_locked(start, length, true),
        SYS_munlock => (start, length) kernel.set_locked(start, length, false),
        SYS_mlockall => fn lock_all,
        SYS_munlockall => () kernel.lock_all(0),
        SYS_brk => fn sys_brk,
        SYS_shmget => fn sys_shmget,
        SYS_shmat => fn sys_shmat,
        SYS_shmdt => fn sys_shmdt,
        SYS_shmctl => fn sys_shmctl,
        SYS_semget => fn sys_semget,
        SYS_semop => (set, list, count) kernel.sys_semtimedop(set, list, count, Pointer::NULL),
        SYS_semtimedop => fn sys_semtimedop,
        SYS_semctl => fn sys_semctl,

        SYS_clone => (flags, stack, parent_word, fourth, fifth) {
            let [child_word, storage] = arch::order_clone_arguments([fourth, fifth]);
            kernel.sys_clone(flags, stack, parent_word, child_word.cast(), storage)
        },
        arch::SYS_fork => () fork(kernel, CloneFlags::NONE),
        arch::SYS_vfork => () fork(kernel, CloneFlags::MEMORY | CloneFlags::VFORK),
        SYS_execveat => fn sys_execveat,
        SYS_execve => (path, arguments, variables) kernel.sys_execveat(HERE, path, arguments, variables, AtFlags::NONE),
        SYS_exit => fn sys_exit,
        SYS_exit_group => fn sys_exit_group,
        SYS_wait4 => fn sys_wait4,
        SYS_ptrace => fn sys_ptrace,
        SYS_waitid => fn sys_waitid,
        SYS_pidfd_open => fn sys_pidfd_open,
        SYS_pidfd_send_signal => fn sys_pidfd_send_signal,
        SYS_set_tid_address => fn sys_set_tid_address,
        SYS_set_robust_list => fn sys_set_robust_list,
        SYS_gettid => () Ok(kernel.threads.current().id),
        SYS_getpid => () Ok(kernel.processes.current().id),
        SYS_getppid => () Ok(kernel.processes.current().parent),
        arch::SYS_getpgrp => () Ok(kernel.processes.current().group),
        SYS_getpgid => (id: Id) Ok(if kernel.is_unseen_init(id) { id } else { kernel.processes.find(id)?.group }),
        SYS_getsid => (id: Id) Ok(if kernel.is_unseen_init(id) { id } else { kernel.processes.find(id)?.session }),
        SYS_setpgid => fn sys_setpgid,
        SYS_setsid => fn sys_setsid,

        SYS_rt_sigaction => fn sys_rt_sigaction,
        SYS_rt_sigprocmask => fn sys_rt_sigprocmask,
        SYS_rt_sigreturn => fn sys_rt_sigreturn,
        SYS_rt_sigpending => fn sys_rt_sigpending,
        SYS_rt_sigsuspend => fn sys_rt_sigsuspend,
        arch::SYS_pause => () kernel.sys_rt_sigsuspend(Pointer::NULL),
        SYS_rt_sigtimedwait => fn sys_rt_sigtimedwait,
        SYS_sigaltstack => fn sys_sigaltstack,
        SYS_signalfd4 => fn sys_signalfd4,
        arch::SYS_signalfd => (old, set, size) kernel.sys_signalfd4(old, set, size, OpenFlags::NONE),
        SYS_kill => fn sys_kill,
        SYS_tgkill => (process, thread, signal) kernel.kill_thread(Some(process), thread, signal),
        SYS_tkill => (thread, signal) kernel.kill_thread(None, thread, signal),
        SYS_rt_sigqueueinfo => (process, signal, info) kernel.queue_signal(process, None, signal, info),
        SYS_rt_tgsigqueueinfo => (process, thread, signal, info) kernel.queue_signal(process, Some(thread), signal, info),
    }
}

fn system_call(kernel: &mut Kernel, call: &Call) -> CallResult<u64> {
    let kind = match call.number {
        SYS_getgid | SYS_getegid | SYS_getresgid | SYS_setgid | SYS_setregid | SYS_setresgid
        | SYS_setfsgid => IdKind::Group,
        _ => IdKind::User,
    };
    table! { kernel, call, else missing_call;
        SYS_getrandom => fn sys_getrandom,
        SYS_uname => fn sys_uname,
        SYS_sysinfo => fn sys_sysinfo,
        SYS_getuid | SYS_getgid => () Ok(kernel.credentials().ids(kind)[0]),
        SYS_geteuid | SYS_getegid => () Ok(kernel.credentials().ids(kind)[1]),
        SYS_getresuid | SYS_getresgid => (real, effective, saved) kernel.get_three_ids(kind, [real, effective, saved]),
        SYS_getgroups => fn sys_getgroups,
        SYS_setgroups => fn sys_setgroups,
        SYS_setuid | SYS_setgid => (id) kernel.credentials().set_one(kind, id),
        SYS_setreuid | SYS_setregid => (real, effective) kernel.credentials().set_two(kind, real, effective),
        SYS_setresuid | SYS_setresgid => (real, effective, saved) kernel.credentials().set_three(kind, [real, effective, saved]),
        SYS_setfsuid | SYS_setfsgid => (id) Ok(kernel.credentials().set_for_files(kind, id)),
        SYS_capget => fn sys_capget,
        SYS_capset => fn sys_capset,
        SYS_umask => fn sys_umask,
        SYS_prlimit64 => fn sys_prlimit,
        SYS_getrlimit => (resource, old) kernel.sys_prlimit(0, resource, Pointer::NULL, old),
        SYS_setrlimit => (resource, new) kernel.sys_prlimit(0, resource, new, Pointer::NULL),
        SYS_getrusage => fn sys_getrusage,
        SYS_times => fn sys_times,
        SYS_sched_yield => () Ok(()),
        SYS_getcpu => fn sys_getcpu,
        SYS_sched_getaffinity => fn sys_sched_getaffinity,
        SYS_sched_setaffinity => fn sys_sched_setaffinity,
        SYS_sched_getparam => fn sys_sched_getparam,
        SYS_sched_setparam => fn sys_sched_setparam,
        SYS_sched_getattr => fn sys_sched_getattr,
        SYS_sched_setattr => fn sys_sched_setattr,
        SYS_sched_rr_get_interval => fn sys_sched_rr_get_interval,
        SYS_sched_getscheduler => fn sys_sched_getscheduler,
        SYS_sched_setscheduler => fn sys_sched_setscheduler,
        SYS_sched_get_priority_min => (policy) priority_bound(policy, 1),
        SYS_sched_get_priority_max => (policy) priority_bound(policy, 99),
        SYS_getpriority => fn sys_getpriority,
        SYS_setpriority => fn sys_setpriority,
        SYS_ioprio_get => fn sys_ioprio_get,
        SYS_ioprio_set => fn sys_ioprio_set,
        SYS_membarrier => fn sys_membarrier,
        SYS_prctl => fn sys_prctl,
        arch::SYS_arch_prctl => fn sys_arch_prctl,
    }
}

fn missing_call(kernel: &mut Kernel, call: &Call) -> CallResult<u64> {
    kernel.answer_missing_call(call.number)
}

pub(super) fn name_of(number: i64) -> String {
    match syscalls::Sysno::new(number as usize) {
        Some(known) => known.name().to_owned(),
        None => format!("syscall({number})"),
    }
}

/// The reason why a run has no verdict. It follows the node's name.
pub(super) fn explain_missing(number: i64, detail: &str) -> String {
    let call = format!("`{}` {detail}", name_of(number));
    format!("called {}, which is not simulated", call.trim_end())
}
