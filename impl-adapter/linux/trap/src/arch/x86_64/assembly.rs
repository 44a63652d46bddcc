//! The functions that Rust cannot express: system calls, copies that may fault, and switches of stacks.

use crate::host::PRIVATE_STACK;
use crate::runner::run_kernel;
use std::arch::{asm, naked_asm};
use std::sync::atomic::AtomicU64;

/// The stack pointer of the kernel while it moves.
static PARKED_STACK: AtomicU64 = AtomicU64::new(0);

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn load_arguments(number: i64, arguments: &[u64; 6]) -> i64 {
    naked_asm!(
        "mov rax, rdi",
        "mov rdi, [rsi]",
        "mov rdx, [rsi + 16]",
        "mov r10, [rsi + 24]",
        "mov r8, [rsi + 32]",
        "mov r9, [rsi + 40]",
        "mov rsi, [rsi + 8]",
        "jmp {}",
        sym system_call,
    )
}

/// The one instruction of [`call_linux`](crate::call_linux). A seccomp filter recognises it by its address.
#[unsafe(naked)]
unsafe extern "C" fn system_call() {
    naked_asm!("syscall", "ret")
}

/// The address that Linux reports for the calls of [`call_linux`](crate::call_linux).
pub(crate) fn exempt_address() -> u64 {
    system_call as *const () as u64 + 2
}

/// Returns the number of bytes that are left. After a fault, the signal handler skips the first
/// instruction. The third parameter only puts `length` into `rcx`.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn copy_until_fault(
    to: *mut u8,
    from: *const u8,
    unused: usize,
    length: usize,
) -> usize {
    naked_asm!("rep movsb", "mov rax, rcx", "ret")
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
        ".irp register, rbx, rbp, r12, r13, r14, r15", "push \\register", ".endr",
        "mov [rip + {parked}], rsp",
        "mov rsp, [rip + {private}]",
        "call rsi",
        "mov rsp, [rip + {parked}]",
        ".irp register, r15, r14, r13, r12, rbp, rbx", "pop \\register", ".endr",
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
            "sub rsp, 256", "and rsp, -16", "mov [{private}], rsp", "mov rsp, {stack}", "call {run}",
            private = in(reg) PRIVATE_STACK.as_ptr(),
            stack = in(reg) stack,
            run = sym run_kernel,
            in("rdi") kernel,
            options(noreturn),
        )
    }
}

/// The code of a jump to any address.
pub(crate) type Jump = [u8; 12];

/// The jump keeps the arguments of a function.
pub(crate) fn jump_to(target: u64) -> Jump {
    // mov rax, target; jmp rax
    let mut jump = [0x48, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xe0];
    jump[2..10].copy_from_slice(&target.to_le_bytes());
    jump
}
