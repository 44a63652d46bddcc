//! Gives kernels the allocator of libc, whichever one the rest of the executable uses.
//!
//! A kernel takes over before the constructor of another allocator has run. Without that, mimalloc maps each block of
//! 64 KiB separately. A scattered heap makes forks and checkpoints slow, and each life touches many new pages.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static IS_KERNEL: AtomicBool = AtomicBool::new(false);

/// # Safety
/// The process must not have allocated anything.
pub(crate) unsafe fn switch_to_libc() {
    IS_KERNEL.store(true, Relaxed);
}

/// A global allocator that uses `A` in all processes but those of kernels.
pub struct ExceptInKernels<A>(pub A);

macro_rules! forward {
    ($(fn $name:ident($($argument:ident: $kind:ty),+) $(-> $result:ty)?;)+) => {$(
        #[inline]
        unsafe fn $name(&self, $($argument: $kind),+) $(-> $result)? {
            // SAFETY: the caller vouches for the arguments, and each block came from the same allocator.
            unsafe {
                if IS_KERNEL.load(Relaxed) {
                    System.$name($($argument),+)
                } else {
                    self.0.$name($($argument),+)
                }
            }
        }
    )+};
}

// SAFETY: a process chooses one of the two allocators before its first allocation.
unsafe impl<A: GlobalAlloc> GlobalAlloc for ExceptInKernels<A> {
    forward! {
        fn alloc(layout: Layout) -> *mut u8;
        fn alloc_zeroed(layout: Layout) -> *mut u8;
        fn realloc(block: *mut u8, layout: Layout, size: usize) -> *mut u8;
        fn dealloc(block: *mut u8, layout: Layout);
    }
}
