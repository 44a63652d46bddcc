//! Replaces the functions of libc that read the wall clock or wait for it. Reading a clock is no system
//! call, so a tracer cannot do this.
//!
//! `schism-programs` and `schism-files` share this file through a symbolic link, which `cargo package` follows.
//! It uses no crate, and is written for 64-bit Linux with glibc.

use super::{kernel_clock, next, shown_time};
use std::ffi::{c_int, c_void};
use std::time::Duration;

/// A `timespec` or a `timeval`: seconds and their fraction.
pub(super) type Time = [i64; 2];
type Pointer = *mut c_void;

const CLOCK_REALTIME: c_int = 0;
const CLOCK_MONOTONIC: c_int = 1;
const CLOCK_REALTIME_COARSE: c_int = 5;

fn to_timespec(time: Duration) -> Time {
    [time.as_secs().try_into().unwrap_or(i64::MAX), time.subsec_nanos().into()]
}

/// Moves a deadline from the shown wall clock to the real one, so that waits take as long as the program
/// wants. Condition variables and timers may use the monotonic clock: then it is the nearer one. An invalid deadline
/// is left for libc to refuse.
pub(super) fn real_deadline(deadline: Time) -> Time {
    let [seconds, nanoseconds] = deadline;
    let is_valid = seconds >= 0 && (0..1_000_000_000).contains(&nanoseconds);
    let Some(now) = shown_time().filter(|_| is_valid) else { return deadline };
    let until = Duration::new(seconds as u64, nanoseconds as u32);
    if until.abs_diff(now) > until.abs_diff(kernel_clock(CLOCK_MONOTONIC)) {
        return deadline;
    }
    to_timespec(kernel_clock(CLOCK_REALTIME) + until.saturating_sub(now))
}

#[unsafe(no_mangle)]
extern "C" fn clock_gettime(clock: c_int, time: Option<&mut Time>) -> c_int {
    type Original = unsafe extern "C" fn(c_int, Option<&mut Time>) -> c_int;
    let is_wall_clock = matches!(clock, CLOCK_REALTIME | CLOCK_REALTIME_COARSE);
    match (is_wall_clock.then(shown_time).flatten(), time) {
        (Some(now), Some(time)) => {
            *time = to_timespec(now);
            0
        }
        // SAFETY: glibc has this function with this type, and our caller keeps its contract.
        (_, time) => unsafe { next!(clock_gettime as Original)(clock, time) },
    }
}

#[unsafe(no_mangle)]
extern "C" fn gettimeofday(mut time: Option<&mut Time>, zone: Pointer) -> c_int {
    type Original = unsafe extern "C" fn(Option<&mut Time>, Pointer) -> c_int;
    // SAFETY: as for `clock_gettime`.
    let result = unsafe { next!(gettimeofday as Original)(time.as_deref_mut(), zone) };
    if let (Some(now), Some(time)) = (shown_time(), time) {
        *time = [to_timespec(now)[0], now.subsec_micros().into()];
    }
    result
}

#[unsafe(no_mangle)]
extern "C" fn time(result: Option<&mut i64>) -> i64 {
    type Original = unsafe extern "C" fn(Option<&mut i64>) -> i64;
    let Some([seconds, _]) = shown_time().map(to_timespec) else {
        // SAFETY: as for `clock_gettime`.
        return unsafe { next!(time as Original)(result) };
    };
    if let Some(result) = result {
        *result = seconds;
    }
    seconds
}

#[unsafe(no_mangle)]
extern "C" fn timespec_get(time: Option<&mut Time>, base: c_int) -> c_int {
    const TIME_UTC: c_int = 1;
    type Original = unsafe extern "C" fn(Option<&mut Time>, c_int) -> c_int;
    if base == TIME_UTC {
        return c_int::from(clock_gettime(CLOCK_REALTIME, time) == 0);
    }
    // SAFETY: as for `clock_gettime`.
    unsafe { next!(timespec_get as Original)(time, base) }
}

/// Replaces functions whose last argument is a deadline. `pthread_cancel` may unwind through them.
macro_rules! move_deadlines {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        #[unsafe(no_mangle)]
        extern "C-unwind" fn $name($($argument: $type,)* until: Option<&Time>) -> $result {
            type Original = unsafe extern "C-unwind" fn($($type,)* Option<&Time>) -> $result;
            let until = until.copied().map(real_deadline);
            // SAFETY: as for `clock_gettime`.
            unsafe { next!($name as Original)($($argument,)* until.as_ref()) }
        }
    )*};
}

move_deadlines! {
    fn pthread_cond_timedwait(condition: Pointer, mutex: Pointer) -> c_int;
    fn pthread_cond_clockwait(condition: Pointer, mutex: Pointer, clock: c_int) -> c_int;
    fn pthread_mutex_timedlock(mutex: Pointer) -> c_int;
    fn pthread_mutex_clocklock(mutex: Pointer, clock: c_int) -> c_int;
    fn pthread_rwlock_timedrdlock(lock: Pointer) -> c_int;
    fn pthread_rwlock_timedwrlock(lock: Pointer) -> c_int;
    fn pthread_rwlock_clockrdlock(lock: Pointer, clock: c_int) -> c_int;
    fn pthread_rwlock_clockwrlock(lock: Pointer, clock: c_int) -> c_int;
    fn pthread_timedjoin_np(thread: usize, result: Pointer) -> c_int;
    fn pthread_clockjoin_np(thread: usize, result: Pointer, clock: c_int) -> c_int;
    fn sem_timedwait(semaphore: Pointer) -> c_int;
    fn sem_clockwait(semaphore: Pointer, clock: c_int) -> c_int;
    fn cnd_timedwait(condition: Pointer, mutex: Pointer) -> c_int;
    fn mtx_timedlock(mutex: Pointer) -> c_int;
    fn mq_timedsend(queue: c_int, message: Pointer, length: usize, priority: u32) -> c_int;
    fn mq_timedreceive(queue: c_int, message: Pointer, length: usize, priority: Pointer) -> isize;
}

/// The flag for a deadline instead of a duration: `TIMER_ABSTIME` and `TFD_TIMER_ABSTIME`.
const ABSOLUTE: c_int = 1;

#[unsafe(no_mangle)]
extern "C-unwind" fn clock_nanosleep(
    clock: c_int,
    flags: c_int,
    time: Option<&Time>,
    left: Pointer,
) -> c_int {
    type Original = unsafe extern "C-unwind" fn(c_int, c_int, Option<&Time>, Pointer) -> c_int;
    let is_deadline = clock == CLOCK_REALTIME && flags & ABSOLUTE != 0;
    let time = time.map(|time| if is_deadline { real_deadline(*time) } else { *time });
    // SAFETY: as for `clock_gettime`.
    unsafe { next!(clock_nanosleep as Original)(clock, flags, time.as_ref(), left) }
}

/// An `itimerspec`: the interval of a timer, and when it first expires.
type Timer = [Time; 2];

fn real_timer(flags: c_int, [interval, first]: Timer) -> Timer {
    // Zero stops the timer.
    let is_deadline = flags & ABSOLUTE != 0 && first != [0, 0];
    [interval, if is_deadline { real_deadline(first) } else { first }]
}

#[unsafe(no_mangle)]
extern "C" fn timerfd_settime(
    file: c_int,
    flags: c_int,
    new: Option<&Timer>,
    old: Pointer,
) -> c_int {
    type Original = unsafe extern "C" fn(c_int, c_int, Option<&Timer>, Pointer) -> c_int;
    let new = new.map(|new| real_timer(flags, *new));
    // SAFETY: as for `clock_gettime`.
    unsafe { next!(timerfd_settime as Original)(file, flags, new.as_ref(), old) }
}

#[unsafe(no_mangle)]
extern "C" fn timer_settime(id: Pointer, flags: c_int, new: Option<&Timer>, old: Pointer) -> c_int {
    type Original = unsafe extern "C" fn(Pointer, c_int, Option<&Timer>, Pointer) -> c_int;
    let new = new.map(|new| real_timer(flags, *new));
    // SAFETY: as for `clock_gettime`.
    unsafe { next!(timer_settime as Original)(id, flags, new.as_ref(), old) }
}
