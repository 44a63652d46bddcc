//! Runs programs on x86-64.

pub(crate) mod assembly;
pub(crate) mod code_buffer;
pub(crate) mod context;
pub(crate) mod counter;
pub(crate) mod cpuid;
pub(crate) mod registers;

/// The system calls that some architectures lack.
pub(crate) use libc::{SYS_dup2, SYS_poll};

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
