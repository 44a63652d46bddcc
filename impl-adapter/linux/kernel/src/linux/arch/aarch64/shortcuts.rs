//! Lets the calls of the vDSO jump into the kernel. All others cost a signal: `svc` leaves no register free for a jump.

use crate::linux::Kernel;
use schism_linux_trap::{Errno, Pointer, jump_to_kernel};

/// The name of the version of the vDSO's symbols, and its hash.
pub(crate) const VDSO_VERSION: (&str, u32) = ("LINUX_2.6.39", 0x075f_cb89);
/// Signal handlers return to the first one.
pub(crate) const VDSO_FUNCTIONS: [(&str, i64); 4] = [
    ("__kernel_rt_sigreturn", libc::SYS_rt_sigreturn),
    ("__kernel_clock_gettime", libc::SYS_clock_gettime),
    ("__kernel_gettimeofday", libc::SYS_gettimeofday),
    ("__kernel_clock_getres", libc::SYS_clock_getres),
];
pub(crate) const STUBS_SIZE: u64 = 0;

/// No call is rewritten.
pub(crate) type Shortcuts = ();

/// The code of a function at this address that makes a call.
pub(crate) fn vdso_function(number: i64, address: u64) -> Vec<u8> {
    const RETURN: u32 = 0xd65f_03c0;
    if number == libc::SYS_rt_sigreturn {
        // Unwinders recognise these instructions.
        return super::signal_frames::SIGNAL_RETURN.into();
    }
    // mov x8, number
    let set_number = 0xd280_0008 | (number as u32) << 5;
    let jump = jump_to_kernel(Pointer::new(address + 24));
    [&set_number.to_le_bytes()[..], &jump, &RETURN.to_le_bytes()].concat()
}

impl Kernel {
    /// Maps the vDSO into an empty address space.
    pub(crate) fn map_shortcuts(&mut self) -> Result<(), Errno> {
        self.map_vdso()
    }

    pub(crate) const fn shorten_call(&mut self, _: &schism_linux_trap::Registers) {
        let () = self.space.shortcuts;
    }

    pub(crate) const fn shorten_calls_of_libc(&mut self) -> Option<()> {
        Some(())
    }
}
