//! Runs programs on arm64. It has no syscall user dispatch and no trap flag, so a seccomp filter traps the calls, and
//! [`steps`] runs single instructions.

pub(crate) mod assembly;
pub(crate) mod context;
mod registers;
mod steps;

pub use context::{Context, jump_to_kernel};
pub use registers::Registers;
pub use steps::{BREAKPOINT, REPLACED, SystemRegister, is_straight};

use crate::{Errno, PROGRAM_AREA, add_filter, call_linux, instruction};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The end of the addresses that Linux gives to a process.
pub(crate) const ADDRESS_END: u64 = 1 << 48;
/// The reason why [`trap_calls`] fails.
pub(crate) const MISSING_TRAP: &str =
    "Linux has refused a seccomp filter, as in an emulated container for another processor";

/// The size of a page in bytes: 4, 16 or 64 KiB.
pub fn page_size() -> u64 {
    // SAFETY: the function only reads the auxiliary vector.
    unsafe { libc::getauxval(libc::AT_PAGESZ) }
}

/// `AT_HWCAP` of the real processor.
pub fn real_features() -> u64 {
    // SAFETY: the function only reads the auxiliary vector.
    unsafe { libc::getauxval(libc::AT_HWCAP) }
}

/// Lets the processor see code that was written, since its cache of instructions does not follow that of data.
///
/// # Safety
/// The addresses must be mapped.
pub(crate) unsafe fn publish_code(addresses: Range<u64>) {
    unsafe extern "C" {
        /// The runtime library of the C compiler has it.
        fn __clear_cache(start: u64, end: u64);
    }
    // SAFETY: the caller vouches for the addresses.
    unsafe { __clear_cache(addresses.start, addresses.end) }
}

/// Turns the system calls of programs into `SIGSYS`. All hosts inherit that from their template.
///
/// # Safety
/// The signal must have a handler.
pub(crate) unsafe fn trap_calls() -> Result<(), Errno> {
    use libc::{BPF_ABS, BPF_JGE, BPF_JMP, BPF_LD, BPF_RET, BPF_W};
    static HAS_FILTER: AtomicBool = AtomicBool::new(false);
    const { assert!(PROGRAM_AREA.end as u32 == 0) };
    if !HAS_FILTER.load(Relaxed) {
        add_filter(&mut [
            // The upper half of the address in `struct seccomp_data`.
            instruction(BPF_LD | BPF_W | BPF_ABS, 12, 0, 0),
            instruction(BPF_JMP | BPF_JGE, (PROGRAM_AREA.end >> 32) as u32, 1, 0),
            instruction(BPF_RET, libc::SECCOMP_RET_TRAP, 0, 0),
            instruction(BPF_RET, libc::SECCOMP_RET_ALLOW, 0, 0),
        ])?;
        HAS_FILTER.store(true, Relaxed);
    }
    Ok(())
}

/// Fails if pointers are signed and that cannot be ended. Their keys are random, so memory would differ between runs.
pub(crate) fn check_processor() -> Result<(), &'static str> {
    const HWCAP_PACA: u64 = 1 << 30;
    const PR_PAC_SET_ENABLED_KEYS: u64 = 60;
    const ADDRESS_KEYS: u64 = 0xf;
    // SAFETY: no function that has signed its return address so far ever returns.
    let disable =
        || unsafe { call_linux(libc::SYS_prctl, &[PR_PAC_SET_ENABLED_KEYS, ADDRESS_KEYS]) };
    if real_features() & HWCAP_PACA != 0 && disable().is_err() {
        return Err("pointer authentication cannot be disabled; that came with Linux 5.13");
    }
    Ok(())
}

/// Turns each reading of the processor's counter into a signal, from Linux 6.12 on. The simulated kernel also replaces
/// those in the files of programs, so an older Linux only misses those in generated code.
///
/// # Safety
/// [`context::install_handlers`] must have run.
pub(crate) unsafe fn trap_counter() -> std::io::Result<()> {
    let arguments = [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64];
    // SAFETY: the caller vouches for the handler.
    match unsafe { call_linux(libc::SYS_prctl, &arguments) } {
        Ok(_) | Err(libc::EINVAL) => Ok(()),
        Err(error) => Err(std::io::Error::from_raw_os_error(error)),
    }
}

/// Gives the vectors of SVE and SME their shortest length, which is the same on all processors.
pub(crate) fn hide_processor() {
    const PR_SVE_SET_VL: u64 = 50;
    const PR_SME_SET_VL: u64 = 63;
    for operation in [PR_SVE_SET_VL, PR_SME_SET_VL] {
        // SAFETY: no such register holds a value during a call. That fails only without the extension.
        let _ = unsafe { call_linux(libc::SYS_prctl, &[operation, 16]) };
    }
}

/// Does nothing: here a switch between threads costs the same with and without traps.
pub const fn share_traps(_is_shared: bool) {}

/// Does nothing, like [`share_traps`].
pub const fn allow_counter_traps() {}

pub(crate) const fn count_request() {}
