//! Runs programs on x86-64.

pub(crate) mod assembly;
pub(crate) mod context;
pub(crate) mod counter;
pub(crate) mod cpuid;
pub(crate) mod registers;

pub use context::{Context, jump_to_kernel};
pub use counter::allow_counter_traps;
pub(crate) use counter::count_request;
pub use cpuid::share_traps;
pub use registers::Registers;

use crate::{Errno, PROGRAM_AREA, call_linux};
use std::ops::Range;

/// The end of the addresses that Linux gives to a process.
pub(crate) const ADDRESS_END: u64 = 1 << 47;
/// The reason why [`trap_calls`] fails.
pub(crate) const MISSING_TRAP: &str = "syscall user dispatch is missing; it came with Linux 5.11, and an emulated container for another \
                                       processor lacks it";

/// The size of a page in bytes.
#[inline(always)]
pub const fn page_size() -> u64 {
    4096
}

/// Lets the processor see code that was written. Here it always does.
///
/// # Safety
/// The addresses must be mapped.
pub(crate) const unsafe fn publish_code(_: Range<u64>) {}

/// Turns the system calls of programs into `SIGSYS`, in a new host.
///
/// # Safety
/// The signal must have a handler.
pub(crate) unsafe fn trap_calls() -> Result<(), Errno> {
    // SAFETY: the caller vouches for the handler.
    unsafe { dispatch_calls_outside(Some(PROGRAM_AREA.end..1 << 63)) }
}

/// Turns this thread's system calls into `SIGSYS`, apart from those at these addresses. `None` ends that.
///
/// # Safety
/// The signal must have a handler.
unsafe fn dispatch_calls_outside(exempt: Option<Range<u64>>) -> Result<(), Errno> {
    const PR_SET_SYSCALL_USER_DISPATCH: u64 = 59;
    let [mode, start, size] = exempt.map_or([0; 3], |it| [1, it.start, it.end - it.start]);
    // SAFETY: the caller vouches for the handler.
    unsafe { call_linux(libc::SYS_prctl, &[PR_SET_SYSCALL_USER_DISPATCH, mode, start, size]) }
        .map(drop)
}

/// Fails if threads cannot be switched on this computer.
pub(crate) fn check_processor() -> Result<(), &'static str> {
    const HWCAP2_FSGSBASE: u64 = 2;
    // SAFETY: the function only reads the auxiliary vector.
    match unsafe { libc::getauxval(libc::AT_HWCAP2) } & HWCAP2_FSGSBASE {
        0 => Err("the processor or Linux lacks the feature FSGSBASE"),
        _ => Ok(()),
    }
}

/// Turns each reading of the processor's counter into a signal.
///
/// # Safety
/// [`context::install_handlers`] must have run.
pub(crate) unsafe fn trap_counter() -> std::io::Result<()> {
    // SAFETY: the caller vouches for the handler.
    crate::check(unsafe { libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV as u64) })
}

/// Keeps programs from seeing what differs between the cores of the real processor.
pub(crate) fn hide_processor() {
    cpuid::trap_in_host(true);
    cpuid::cache_usual_answers();
}
