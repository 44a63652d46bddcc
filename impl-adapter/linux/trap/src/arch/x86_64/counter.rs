//! Lets the thread of the test trap `rdtsc` while it exchanges requests with the hosts, which all trap it.
//!
//! Linux writes a control register at each switch between a thread that traps `rdtsc` and one that does not. In a
//! virtual machine, that makes a hand-over three times as slow.
//!
//! A new process would inherit the trap, and crash in its loader. So the thread also traps all system calls but those
//! of a [`MachinePipe`](crate::MachinePipe). Its first other call or `rdtsc` ends both traps and runs again, and its next request sets them
//! again.

use super::dispatch_calls_outside;
use crate::{Errno, call_linux, exempt_address};
use libc::{PR_SET_TSC, PR_TSC_ENABLE, PR_TSC_SIGSEGV, SIGSYS, SYS_prctl, c_int};
use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Setting and ending the traps pays only if they last for this number of requests.
const REQUESTS_MIN: u32 = 3;
/// After this number of traps in a row that have not paid, a thread makes the next requests without one.
const LOSSES_MAX: u32 = 4;
const PAUSED_REQUESTS: u32 = 128;

static IS_ALLOWED: AtomicBool = AtomicBool::new(false);

// Signal handlers may use `IS_TRAPPED`, because it needs neither initialisation nor a destructor.
thread_local! {
    /// Whether the thread shares a processor with its machines, and gets the signal of the trap.
    static IS_WANTED: Cell<bool> = const { Cell::new(false) };
    static IS_TRAPPED: Cell<bool> = const { Cell::new(false) };
    /// The number of requests since the traps were last set.
    static REQUESTS: Cell<u32> = const { Cell::new(0) };
    static LOSSES: Cell<u32> = const { Cell::new(0) };
}

/// Lets the threads of this process [share](crate::share_traps) the trap of `rdtsc`.
///
/// This is for a program that knows all of its signal handlers. It must have none for `SIGSYS`, and none that blocks
/// `SIGSYS` or `SIGSEGV`. A debugger stops at both signals, so libraries should not call this.
pub fn allow_counter_traps() {
    IS_ALLOWED.store(true, Relaxed);
}

/// Installs [`on_call`] once. Returns whether that has succeeded.
fn handles_calls() -> bool {
    static IS_INSTALLED: OnceLock<bool> = OnceLock::new();
    // SAFETY: zeros are a valid action, and the handler has the signature that `SA_SIGINFO` asks for.
    *IS_INSTALLED.get_or_init(|| unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = on_call as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        libc::sigaction(SIGSYS, &raw const action, std::ptr::null_mut()) == 0
    })
}

/// Decides whether the requests of this thread set the traps.
pub(crate) fn set_wanted(is_wanted: bool) {
    end_traps();
    IS_WANTED.set(is_wanted && IS_ALLOWED.load(Relaxed) && handles_calls());
}

/// Returns whether this thread had the traps. Signal handlers may call it.
pub(crate) fn end_traps() -> bool {
    let was_trapped = IS_TRAPPED.get();
    if was_trapped {
        // SAFETY: the calls only change settings of this thread. They can fail only if those are unchanged.
        unsafe {
            let _ = call_linux(SYS_prctl, &[PR_SET_TSC as u64, PR_TSC_ENABLE as u64]);
            let _ = dispatch_calls_outside(None);
        }
        IS_TRAPPED.set(false);
    }
    was_trapped
}

/// Counts a request, and sets the traps for it unless they keep ending too soon.
pub(crate) fn count_request() {
    REQUESTS.set(REQUESTS.get().saturating_add(1));
    let pause = if LOSSES.get() < LOSSES_MAX { 0 } else { PAUSED_REQUESTS };
    if IS_TRAPPED.get() || !IS_WANTED.get() || REQUESTS.get() < pause {
        return;
    }
    let has_paid = REQUESTS.get() >= REQUESTS_MIN;
    LOSSES.set(if has_paid { 0 } else { LOSSES.get() + 1 });
    if LOSSES.get() < LOSSES_MAX {
        set_traps();
    }
    REQUESTS.set(0);
}

/// Replaces the set of blocked signals, and returns the old one.
fn block_signals(new: u64) -> Result<u64, Errno> {
    let mut old = 0_u64;
    let arguments = [libc::SIG_SETMASK as u64, &raw const new as u64, &raw mut old as u64, 8];
    // SAFETY: both pointers lead to sets of signals.
    unsafe { call_linux(libc::SYS_rt_sigprocmask, &arguments) }.map(|_| old)
}

/// Ignores errors: they only cost time.
fn set_traps() {
    const NEEDED: u64 = 1 << (SIGSYS - 1) | 1 << (libc::SIGSEGV - 1);
    // The handler of another signal must not end the traps while they are half set.
    let Ok(blocked) = block_signals(u64::MAX) else { return };
    let exempt = exempt_address()..exempt_address() + 1;
    // SAFETY: both calls only change settings of this thread, whose signals have handlers.
    unsafe {
        if blocked & NEEDED == 0 && dispatch_calls_outside(Some(exempt)).is_ok() {
            IS_TRAPPED.set(true);
            let _ = call_linux(SYS_prctl, &[PR_SET_TSC as u64, PR_TSC_SIGSEGV as u64]);
        }
    }
    let _ = block_signals(blocked);
}

/// Lets a trapped call run again without the traps. Any other `SIGSYS` ends the process, as it does by default.
unsafe extern "C" fn on_call(signal: c_int, info: &libc::siginfo_t, frame: &mut libc::ucontext_t) {
    const SYS_USER_DISPATCH: c_int = 2;
    end_traps();
    if info.si_code == SYS_USER_DISPATCH {
        // Linux has left the number of the call in its register.
        frame.uc_mcontext.gregs[libc::REG_RIP as usize] -= 2;
    } else {
        // SAFETY: signal handlers may call both functions.
        unsafe {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
    }
}
