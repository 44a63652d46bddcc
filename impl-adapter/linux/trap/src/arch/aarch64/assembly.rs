//! The functions that Rust cannot express: system calls, copies that may fault, and switches of stacks.

use crate::host::PRIVATE_STACK;
use crate::runner::run_kernel;
use std::arch::{asm, naked_asm};
use std::sync::atomic::AtomicU64;

/// The stack pointer of the kernel while it moves.
static PARKED_STACK: AtomicU64 = AtomicU64::new(0);

/// The size of the code of [`copy_until_fault`].
pub(super) const COPY_SIZE: u64 = 13 * 4;

/// Stores (`stp`) or loads (`ldp`) the registers that a function must keep, in 160 bytes on the stack.
macro_rules! kept_registers {
    ($operation:literal) => {
        concat!(
            $operation,
            " x19, x20, [sp]\n",
            $operation,
            " x21, x22, [sp, 16]\n",
            $operation,
            " x23, x24, [sp, 32]\n",
            $operation,
            " x25, x26, [sp, 48]\n",
            $operation,
            " x27, x28, [sp, 64]\n",
            $operation,
            " x29, x30, [sp, 80]\n",
            $operation,
            " d8, d9, [sp, 96]\n",
            $operation,
            " d10, d11, [sp, 112]\n",
            $operation,
            " d12, d13, [sp, 128]\n",
            $operation,
            " d14, d15, [sp, 144]",
        )
    };
}
pub(super) use kept_registers;

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn load_arguments(number: i64, arguments: &[u64; 6]) -> i64 {
    naked_asm!(
        "mov x8, x0",
        "ldp x4, x5, [x1, 32]",
        "ldp x2, x3, [x1, 16]",
        "ldp x0, x1, [x1]",
        "b {}",
        sym system_call,
    )
}

/// The one instruction of [`call_linux`](crate::call_linux). A seccomp filter recognises it by its address.
#[unsafe(naked)]
unsafe extern "C" fn system_call() {
    naked_asm!("svc 0", "ret")
}

/// The address that Linux reports for the calls of [`call_linux`](crate::call_linux).
pub(crate) fn exempt_address() -> u64 {
    system_call as *const () as u64 + 4
}

/// Returns 0 if all bytes were copied. After a fault, the signal handler returns from it with another number.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn copy_until_fault(
    to: *mut u8,
    from: *const u8,
    unused: usize,
    length: usize,
) -> usize {
    naked_asm!(
        "2:",
        "cmp x3, 16",
        "b.lo 3f",
        "ldp x4, x5, [x1], 16",
        "stp x4, x5, [x0], 16",
        "sub x3, x3, 16",
        "b 2b",
        "3:",
        "cbz x3, 4f",
        "ldrb w4, [x1], 1",
        "strb w4, [x0], 1",
        "sub x3, x3, 1",
        "b 3b",
        "4:",
        "mov x0, 0",
        "ret",
    )
}

/// Calls `action` on the private stack. Then continues the kernel where it was parked last, in any host.
///
/// # Safety
/// The action must return only in the host that has the turn.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn park(
    argument: u64,
    action: unsafe extern "C" fn(u64) -> i64,
) -> i64 {
    naked_asm!(
        "sub sp, sp, 160", kept_registers!("stp"),
        "mov x10, sp", "adrp x9, {parked}", "str x10, [x9, :lo12:{parked}]",
        "adrp x9, {private}", "ldr x10, [x9, :lo12:{private}]", "mov sp, x10",
        "blr x1",
        "adrp x9, {parked}", "ldr x10, [x9, :lo12:{parked}]", "mov sp, x10",
        kept_registers!("ldp"), "add sp, sp, 160",
        "ret",
        parked = sym PARKED_STACK,
        private = sym PRIVATE_STACK,
    )
}

/// Calls [`run_kernel`] on a new stack. The rest of the present one becomes the private stack.
///
/// # Safety
/// `stack` must be the top of an unused stack, and `kernel` valid for that function.
#[inline(always)]
pub(crate) unsafe fn run_on_stack(stack: u64, kernel: u64) -> ! {
    // SAFETY: the caller vouches for both, and nothing returns to this stack.
    unsafe {
        asm!(
            "mov x3, sp", "str x3, [x1]", "mov sp, x2", "bl {run}",
            run = sym run_kernel,
            in("x0") kernel,
            in("x1") PRIVATE_STACK.as_ptr(),
            in("x2") stack,
            options(noreturn),
        )
    }
}

/// The code of a jump to any address.
pub(crate) type Jump = [u8; 16];

/// The jump changes only `x16`, so it keeps the arguments of a function.
pub(crate) fn jump_to(target: u64) -> Jump {
    // ldr x16, target; br x16
    (u128::from(target) << 64 | 0xd61f_0200_5800_0050).to_le_bytes()
}
