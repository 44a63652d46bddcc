//! Functions that take precedence over those of libc, since the executable defines them itself.
//!
//! Calls that concern no recorded folder go to libc as they are. libc's own functions call
//! the kernel without these symbols: `fwrite` does not call this `write`.

mod calls;
#[cfg(target_arch = "x86_64")]
mod raw;
mod streams;
mod threads;
mod wall_clock;

use crate::kernel::{self, arguments};
use crate::{environment, preload};
use std::time::Duration;

/// Defines C functions. Their bodies may use unsafe code without a block. `pthread_cancel` and
/// `pthread_exit` unwind through them.
macro_rules! interpose {
    ($(fn $name:ident($($argument:ident: $type:ty),* $(,)?) -> $result:ty $body:block)*) => {
        $(
            #[unsafe(no_mangle)]
            #[allow(
                invalid_runtime_symbol_definitions,
                reason = "they must unwind, and Linux passes the optional mode of `open` like a fixed argument"
            )]
            #[allow(unused_unsafe, reason = "some bodies are safe")]
            pub(in crate::interpose) unsafe extern "C-unwind" fn $name($($argument: $type),*) -> $result {
                // SAFETY: the caller keeps the contract of the libc function with this name.
                unsafe { $body }
            }
        )*
    };
}
use interpose;

/// The function of libc that one of ours replaces. It must be used in an `unsafe` block, with the
/// type that the function has.
macro_rules! next {
    ($name:ident as $type:ty) => {{
        use std::sync::atomic::{AtomicPtr, Ordering};
        static FUNCTION: AtomicPtr<libc::c_void> = AtomicPtr::new(std::ptr::null_mut());
        let mut function = FUNCTION.load(Ordering::Relaxed);
        if function.is_null() {
            let name = concat!(stringify!($name), "\0");
            function = libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast());
            if function.is_null() {
                libc::abort();
            }
            FUNCTION.store(function, Ordering::Relaxed);
        }
        std::mem::transmute::<*mut libc::c_void, $type>(function)
    }};
}
pub(crate) use next;

#[cfg(target_arch = "x86_64")]
pub(crate) use raw::{watch_forked_thread, watch_thread};

/// From now on, sees all system calls of this thread. False if the system does not support it.
#[cfg(not(target_arch = "x86_64"))]
pub(crate) fn watch_thread() -> bool {
    false
}

#[cfg(not(target_arch = "x86_64"))]
pub(crate) fn watch_forked_thread() {}

/// The time since 1970 that this thread should see, unless that is the real one.
fn shown_time() -> Option<Duration> {
    let of_process = || Some(preload::wall_clock()?.at(kernel_clock(libc::CLOCK_REALTIME)));
    environment::wall_clock().or_else(of_process)
}

fn kernel_clock(clock: libc::clockid_t) -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for writing.
    unsafe { kernel::call(libc::SYS_clock_gettime, arguments!(clock, &raw mut time)) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
