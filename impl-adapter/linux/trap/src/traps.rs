//! The reasons why a thread of a program returns to its kernel, and the real signals that bring it there.

use crate::{Pointer, check};
use libc::{SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP, SIGVTALRM};
use std::io;
use std::sync::atomic::AtomicU64;

/// The CPU time between two [ticks](Trap::Tick).
pub const TICK_MILLISECONDS: u64 = 10;

pub(crate) static TICKS: AtomicU64 = AtomicU64::new(0);

/// A signal that an instruction has caused.
#[derive(Clone, Copy)]
pub struct Fault {
    /// The signal.
    pub signal: i32,
    /// Its `si_code`.
    pub code: i32,
    /// The address that it concerns.
    pub address: Pointer<u8>,
    /// Further data from the processor, such as an error code. Only `arch` knows the meaning.
    pub details: [u64; 2],
}

/// The reason why a thread has stopped.
#[derive(Clone, Copy)]
pub enum Trap {
    /// A system call, whose number and arguments are in the registers.
    Call {
        /// Whether it came through a signal, and not by the code of [`jump_to_kernel`](crate::jump_to_kernel).
        is_slow: bool,
    },
    /// A system call of 32-bit code.
    ForeignCall,
    /// A reading of the processor's counter, such as `rdtsc`. The thread continues after it.
    ReadCounter,
    /// The instruction failed.
    Fault(Fault),
    /// The process has used CPU time. The place is different in each run.
    Tick,
    /// [`Context::step`](crate::Context::step) has run its instruction, or this crate has carried one out.
    Step,
}

/// Lets a handler take all signals that stop a thread, on a stack of its own. It need not return.
///
/// # Safety
/// The handler must have the signature that `SA_SIGINFO` asks for. The stack must stay valid, and be used for nothing
/// else.
pub(crate) unsafe fn catch_signals(handler: usize, stack: *mut u8, size: usize) -> io::Result<()> {
    let stack = libc::stack_t { ss_sp: stack.cast(), ss_flags: 0, ss_size: size };
    // SAFETY: the caller vouches for both, and zeros are a valid action.
    unsafe {
        check(libc::sigaltstack(&raw const stack, std::ptr::null_mut()))?;
        let mut action: libc::sigaction = std::mem::zeroed();
        check(libc::sigprocmask(
            libc::SIG_SETMASK,
            &raw const action.sa_mask,
            std::ptr::null_mut(),
        ))?;
        action.sa_sigaction = handler;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER | libc::SA_ONSTACK | libc::SA_RESTART;
        for signal in [SIGSYS, SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGVTALRM] {
            check(libc::sigaction(signal, &raw const action, std::ptr::null_mut()))?;
        }
    }
    Ok(())
}
