//! A library for `LD_PRELOAD` that shows a program the wall clock in the file `SCHISM_FILES_CLOCK`.
//!
//! `build.rs` compiles this folder alone, for 64-bit Linux. `schism_files_core::WallClock` writes the clock.

use std::ffi::{c_char, c_int, c_void};
use std::os::fd::AsRawFd;
use std::ptr::null_mut;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicPtr, AtomicU64, Ordering};
use std::time::Duration;

mod lookups;
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
mod system_call;
mod wall_clock;

type Pointer = *mut c_void;
type Words = [AtomicU64; 7];

const CLOCK_REALTIME: c_int = 0;
const PROT_READ: c_int = 1;
const MAP_SHARED: c_int = 1;
const RTLD_NEXT: isize = -1;

unsafe extern "C" {
    fn dlsym(handle: isize, name: *const c_char) -> Pointer;
    fn mmap(at: usize, size: usize, access: c_int, flags: c_int, fd: c_int, offset: i64) -> isize;
}

/// The function of libc that one of ours replaces. It must be used in an `unsafe` block, with the type that
/// the function has.
macro_rules! next {
    ($name:ident as $type:ty) => {{
        use crate::{AtomicPtr, Ordering, Pointer, RTLD_NEXT, c_void, dlsym, null_mut};
        static FUNCTION: AtomicPtr<c_void> = AtomicPtr::new(null_mut());
        if FUNCTION.load(Ordering::Relaxed).is_null() {
            let name = concat!(stringify!($name), "\0");
            FUNCTION.store(dlsym(RTLD_NEXT, name.as_ptr().cast()), Ordering::Relaxed);
        }
        std::mem::transmute::<Pointer, $type>(FUNCTION.load(Ordering::Relaxed))
    }};
}
use next;

static CLOCK: OnceLock<&Words> = OnceLock::new();

#[used]
// SAFETY: the dynamic linker calls the functions in this section, which must have this type.
#[unsafe(link_section = ".init_array")]
static START: extern "C" fn() = start;

extern "C" fn start() {
    lookups::BASE.get_or_init(|| std::env::var_os("SCHISM_LOOKUPS").map(Into::into));
    let Some(path) = std::env::var_os("SCHISM_FILES_CLOCK") else { return };
    let file = std::fs::File::open(path).expect("cannot open the file SCHISM_FILES_CLOCK");
    // SAFETY: the mapping lasts as long as the process, and Schism changes it by whole numbers.
    unsafe {
        let address = mmap(0, size_of::<Words>(), PROT_READ, MAP_SHARED, file.as_raw_fd(), 0);
        assert!(address != -1, "cannot map the file SCHISM_FILES_CLOCK");
        CLOCK.get_or_init(|| &*(address as *const Words));
    }
}

fn kernel_clock(clock: c_int) -> Duration {
    type Original = unsafe extern "C" fn(c_int, &mut [u64; 2]) -> c_int;
    let mut time = [0; 2];
    // SAFETY: glibc has this function, and a `timespec` consists of two such numbers.
    unsafe { next!(clock_gettime as Original)(clock, &mut time) };
    Duration::new(time[0], time[1] as u32)
}

/// The time since 1970 that the program should see, unless that is the real one.
fn shown_time() -> Option<Duration> {
    let words = CLOCK.get()?;
    let now = kernel_clock(CLOCK_REALTIME).as_nanos();
    let word = |index: usize| u128::from(words[index].load(Ordering::Acquire));
    loop {
        let valid = word(0);
        let [since, shown, percent] = if valid == 0 { [1, 2, 3] } else { [4, 5, 6] }.map(word);
        if word(0) == valid {
            let nanoseconds = shown + now.saturating_sub(since) * percent / 100;
            return Some(Duration::from_nanos(nanoseconds.try_into().unwrap_or(u64::MAX)));
        }
    }
}
