//! The library that Antithesis's SDKs load as `/usr/lib/libvoidstar.so`. It passes their messages to the simulated
//! kernel, and draws each random number there, so that none comes from the state of a snapshot. It needs no libc.

#![no_std]

use core::arch::asm;

/// The call of the simulated kernel that takes a message.
const REPORT: usize = 10_100;
const GETRANDOM: usize = if cfg!(target_arch = "x86_64") { 318 } else { 278 };

#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    loop {}
}

/// # Safety
/// The call may use `size` bytes at `start`.
unsafe fn call_kernel(number: usize, start: *const u8, size: usize) {
    // SAFETY: this is the calling convention of syscall(2).
    unsafe {
        #[cfg(target_arch = "aarch64")]
        asm!("svc 0", in("x8") number, inlateout("x0") start => _, in("x1") size, in("x2") 0);
        #[cfg(target_arch = "x86_64")]
        asm!("syscall", inlateout("rax") number => _, in("rdi") start, in("rsi") size, in("rdx") 0,
            lateout("rcx") _, lateout("r11") _);
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fuzz_json_data(text: *const u8, size: usize) {
    // SAFETY: the SDK passes a message of this size.
    unsafe { call_kernel(REPORT, text, size) }
}

#[unsafe(no_mangle)]
extern "C" fn fuzz_flush() {}

#[unsafe(no_mangle)]
extern "C" fn fuzz_get_random() -> u64 {
    let mut number = 0_u64;
    // SAFETY: the call fills exactly this number.
    unsafe { call_kernel(GETRANDOM, (&raw mut number).cast(), size_of::<u64>()) };
    number
}

// Instrumented programs need the functions for coverage. The kernel has probes of its own instead.

#[unsafe(no_mangle)]
extern "C" fn init_coverage_module(_edges: usize, _symbols: *const u8) -> usize {
    0
}

/// Returns whether the program should report this edge again.
#[unsafe(no_mangle)]
extern "C" fn notify_coverage(_edge: usize) -> bool {
    false
}

#[unsafe(no_mangle)]
extern "C" fn __sanitizer_cov_trace_pc_guard_init(_start: *mut u32, _end: *mut u32) {}

#[unsafe(no_mangle)]
extern "C" fn __sanitizer_cov_trace_pc_guard_internal(_guard: *mut u32, _edge: u64) {}
