//! The real processes of one machine, one for each address space of its programs. They share the
//! kernel's memory, its stack and its descriptors. One of them runs the kernel, and the others wait.

use crate::arch::assembly::park;
use crate::{Errno, Runner, TICK_MILLISECONDS, arch, call_linux};
use libc::{SYS_futex, SYS_prctl, pid_t};
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering::SeqCst};

/// The host that runs the kernel.
static RUNNING: AtomicI32 = AtomicI32::new(0);
/// The top of a stack that each host has for itself, at the same address.
pub(crate) static PRIVATE_STACK: AtomicU64 = AtomicU64::new(0);

/// A real process that holds the memory of a program.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host(pub(crate) pid_t);

impl Host {
    pub(crate) fn running() -> Host {
        Host(RUNNING.load(SeqCst))
    }

    /// The id of the real process.
    pub const fn id(self) -> i32 {
        self.0
    }

    /// Whether the machine began in this host, which can then not be killed.
    pub fn is_first(self) -> bool {
        self.0 == own_group()
    }

    /// Continues the kernel in this host.
    pub(crate) fn enter(self, _: Runner) {
        unsafe extern "C" fn hand_over(next: u64) -> i64 {
            let own = RUNNING.swap(next as pid_t, SeqCst);
            let operation = libc::FUTEX_WAKE_BITSET as u64;
            let all = i32::MAX as u64;
            let arguments = [RUNNING.as_ptr() as u64, operation, all, 0, 0, bit(next as pid_t)];
            // SAFETY: the futex is static.
            if unsafe { call_linux(SYS_futex, &arguments) }.is_err() {
                abort("the simulated kernel cannot wake a process\n");
            }
            wait_for_turn(own);
            0
        }
        if self != Host::running() {
            // SAFETY: after the hand-over, the action only reads shared memory.
            unsafe { park(self.0 as u64, hand_over) };
        }
    }

    /// Copies the running host.
    pub(crate) fn fork(runner: Runner) -> Result<Host, Errno> {
        unsafe extern "C" fn copy(_: u64) -> i64 {
            // The new process becomes a child of the test, which can then wait for it.
            let flags = libc::CLONE_FILES | libc::CLONE_FS | libc::CLONE_PARENT | libc::SIGCHLD;
            // SAFETY: this is a fork of a process with one thread, on its private stack.
            match unsafe { call_linux(libc::SYS_clone, &[flags as u64]) } {
                Ok(0) => {
                    // SAFETY: the copy has inherited the handlers.
                    let own = unsafe { prepare() }.unwrap_or_else(|_| abort("cannot trap calls\n"));
                    wait_for_turn(own);
                    0
                }
                Ok(id) => id as i64,
                Err(error) => -i64::from(error),
            }
        }
        runner.share_kernel();
        // SAFETY: the copy only reads shared memory until it has the turn. It then returns from `enter`.
        match unsafe { park(0, copy) } {
            id @ 1.. => Ok(Host(id as pid_t)),
            error => Err(-error as Errno),
        }
    }
}

/// Makes this process the first host of a new machine.
///
/// # Safety
/// The process must have the kernel's signal handlers, and share its memory with no other.
pub(crate) unsafe fn begin_machine() -> Result<(), Errno> {
    // SAFETY: the first call only changes a setting, and the caller vouches for the handlers.
    unsafe {
        call_linux(libc::SYS_setpgid, &[0, 0])?;
        RUNNING.store(prepare()?, SeqCst);
    }
    Ok(())
}

/// Makes the settings that a fork does not inherit, and returns the id of this process.
///
/// # Safety
/// The process must have the kernel's signal handlers.
unsafe fn prepare() -> Result<pid_t, Errno> {
    let timer = [0, TICK_MILLISECONDS * 1000, 0, TICK_MILLISECONDS * 1000];
    // SAFETY: both signals have handlers, and Linux only reads `timer`.
    unsafe {
        call_linux(SYS_prctl, &[libc::PR_SET_PDEATHSIG as u64, libc::SIGKILL as u64])?;
        arch::trap_calls()?;
        call_linux(libc::SYS_setitimer, &[libc::ITIMER_VIRTUAL as u64, timer.as_ptr() as u64])?;
        call_linux(libc::SYS_getpid, &[]).map(|id| id as pid_t)
    }
}

/// Selects the hosts that a hand-over wakes.
const fn bit(host: pid_t) -> u64 {
    1 << (host % 32)
}

/// Waits until the kernel moves here. Ends the machine if something has killed the running host.
fn wait_for_turn(own: pid_t) {
    loop {
        let running = RUNNING.load(SeqCst);
        if running == own {
            return;
        }
        match sleep_while_running(running, own) {
            Ok(_) | Err(libc::EAGAIN | libc::EINTR) => {}
            Err(libc::ETIMEDOUT) => {
                // The test notices the end of the pipes, and reports it.
                if has_ended(running) && RUNNING.load(SeqCst) == running {
                    abort("");
                }
            }
            Err(_) => abort("the simulated kernel cannot wait for a process\n"),
        }
    }
}

/// Sleeps until the next hand-over to `own`, but at most for a second.
fn sleep_while_running(running: pid_t, own: pid_t) -> Result<u64, Errno> {
    let mut deadline = [0_u64; 2];
    let operation = libc::FUTEX_WAIT_BITSET as u64;
    // SAFETY: `deadline` has the layout of a `timespec`, and the futex is static.
    unsafe {
        let clock = libc::CLOCK_MONOTONIC as u64;
        call_linux(libc::SYS_clock_gettime, &[clock, deadline.as_mut_ptr() as u64])?;
        deadline[0] += 1;
        let futex = RUNNING.as_ptr() as u64;
        let timeout = deadline.as_ptr() as u64;
        call_linux(SYS_futex, &[futex, operation, running as u64, timeout, 0, bit(own)])
    }
}

/// Whether a process exists in a group, if only as a zombie. After a wait, any other process can get its id.
pub(crate) fn is_in_group(process: pid_t, group: pid_t) -> bool {
    // SAFETY: the call only asks.
    process > 0 && unsafe { call_linux(libc::SYS_getpgid, &[process as u64]) } == Ok(group as u64)
}

/// The id of this machine's process group, which is that of its first host.
pub(crate) fn own_group() -> pid_t {
    // SAFETY: the call only asks, and cannot fail.
    unsafe { libc::getpgrp() }
}

/// If Linux cannot tell now, for example for lack of descriptors, the answer is no.
fn has_ended(process: pid_t) -> bool {
    if !is_in_group(process, own_group()) {
        return true;
    }
    // SAFETY: the descriptor is new, and both structures live during the call.
    unsafe {
        call_linux(libc::SYS_pidfd_open, &[process as u64, 0]).is_ok_and(|descriptor| {
            let mut entry =
                libc::pollfd { fd: descriptor as i32, events: libc::POLLIN, revents: 0 };
            let mut no_time = [0_u64; 2];
            let count =
                call_linux(libc::SYS_ppoll, &[&raw mut entry as u64, 1, &raw mut no_time as u64]);
            call_linux(libc::SYS_close, &[descriptor]).and(count) == Ok(1)
        })
    }
}

/// Prints a message, and kills all hosts of this machine. They are a process group of their own.
pub(crate) fn abort(message: &str) -> ! {
    // No error can be reported: standard error may be closed, and the loop repeats the signal.
    loop {
        // SAFETY: Linux only reads the message, and no code runs afterwards.
        unsafe {
            let _ =
                call_linux(libc::SYS_write, &[2, message.as_ptr() as u64, message.len() as u64]);
            let _ = call_linux(libc::SYS_kill, &[0, libc::SIGKILL as u64]);
        }
    }
}
