//! Replaces `syscall`, through which C++ and Rust programs wait for a futex until a time of the wall clock.

use super::wall_clock::{Time, real_deadline};
use std::arch::asm;
use std::ffi::{c_int, c_long};

#[cfg(target_arch = "x86_64")]
const NUMBERS: [c_long; 3] = [202, 230, 286];
#[cfg(target_arch = "aarch64")]
const NUMBERS: [c_long; 3] = [98, 115, 86];
const FUTEX: c_long = NUMBERS[0];
const CLOCK_NANOSLEEP: c_long = NUMBERS[1];
const TIMERFD_SETTIME: c_long = NUMBERS[2];

unsafe extern "C" {
    fn __errno_location() -> *mut c_int;
}

/// Whether an operation of futex(2) waits until a time of the wall clock.
fn waits_for_wall_clock(operation: c_int) -> bool {
    const LOCK_PI: c_int = 6;
    const WAIT_BITSET: c_int = 9;
    const WAIT_REQUEUE_PI: c_int = 11;
    const LOCK_PI2: c_int = 13;
    const CLOCK_REALTIME: c_int = 256;
    match operation & 127 {
        WAIT_BITSET | WAIT_REQUEUE_PI | LOCK_PI2 => operation & CLOCK_REALTIME != 0,
        other => other == LOCK_PI,
    }
}

/// On these processors, a variadic function gets its integers like any other.
#[unsafe(no_mangle)]
extern "C-unwind" fn syscall(
    number: c_long,
    first: usize,
    second: usize,
    third: usize,
    fourth: usize,
    fifth: usize,
    sixth: usize,
) -> c_long {
    let mut arguments = [first, second, third, fourth, fifth, sixth];
    let is_absolute = second & 1 != 0;
    // The argument that points to times, and their number. The last time is the deadline.
    let place = match number {
        FUTEX if waits_for_wall_clock(second as c_int) => Some((3, 1)),
        CLOCK_NANOSLEEP if is_absolute && first as c_int == 0 => Some((2, 1)),
        TIMERFD_SETTIME if is_absolute => Some((2, 2)),
        _ => None,
    };
    let mut times: [Time; 2] = [[0; 2]; 2];
    // SAFETY: our caller keeps the contract of the call, and `times` lives until it has returned.
    unsafe {
        if let Some((index, count)) = place.filter(|(index, _)| arguments[*index] != 0) {
            times.as_mut_ptr().copy_from(arguments[index] as *const Time, count);
            times[count - 1] = real_deadline(times[count - 1]);
            arguments[index] = times.as_ptr() as usize;
        }
        let result = call_kernel(number, arguments);
        if !(-4095..0).contains(&result) {
            return result;
        }
        *__errno_location() = -result as c_int;
    }
    -1
}

/// Allocators use `syscall` while they start, so this cannot look up the function of libc.
unsafe fn call_kernel(number: c_long, arguments: [usize; 6]) -> c_long {
    let result;
    // SAFETY: this is the calling convention of syscall(2).
    unsafe {
        #[cfg(target_arch = "x86_64")]
        asm!("syscall", inlateout("rax") number => result, in("rdi") arguments[0],
            in("rsi") arguments[1], in("rdx") arguments[2], in("r10") arguments[3],
            in("r8") arguments[4], in("r9") arguments[5], lateout("rcx") _, lateout("r11") _);
        #[cfg(target_arch = "aarch64")]
        asm!("svc 0", in("x8") number, inlateout("x0") arguments[0] => result,
            in("x1") arguments[1], in("x2") arguments[2], in("x3") arguments[3],
            in("x4") arguments[4], in("x5") arguments[5]);
    }
    result
}
