//! Gives kernels the allocator of libc, whichever one the rest of the executable uses.
//!
//! A kernel takes over before the constructor of another allocator has run. Without that, mimalloc maps each block of
//! 64 KiB separately. A scattered heap makes forks and checkpoints slow, and each life touches many new pages.

use std::alloc::{GlobalAlloc, Layout, System};

/// No atomic, because a caller that is not fully optimised would call a function for each load.
static mut IS_KERNEL: bool = false;

/// Larger blocks are unmapped when they are freed. By default, libc raises this limit, and a heap that is shared
/// between hosts never shrinks again.
const HEAP_BLOCK_MAX: libc::c_int = 128 << 10;

/// # Safety
/// The process must have one thread, and must not have allocated anything.
pub(crate) unsafe fn switch_to_libc() {
    // SAFETY: no other thread exists. If libc refuses the setting, that only costs memory.
    unsafe {
        IS_KERNEL = true;
        libc::mallopt(libc::M_MMAP_THRESHOLD, HEAP_BLOCK_MAX);
    }
}

/// Unmaps the free pages of the heap, so that no checkpoint copies them.
pub(crate) fn release_free_pages() {
    // SAFETY: the call changes no block that is in use.
    unsafe { libc::malloc_trim(0) };
}

/// A global allocator that uses `A` in all processes but those of kernels.
pub struct ExceptInKernels<A>(pub A);

macro_rules! forward {
    ($(fn $name:ident($($argument:ident: $kind:ty),+) $(-> $result:ty)?;)+) => {$(
        #[inline]
        unsafe fn $name(&self, $($argument: $kind),+) $(-> $result)? {
            // Inlining this would make all other processes save registers.
            #[inline(never)]
            unsafe fn in_libc($($argument: $kind),+) $(-> $result)? {
                // SAFETY: the caller vouches for the arguments.
                unsafe { System.$name($($argument),+) }
            }
            // SAFETY: the caller vouches for the arguments, and each block came from the same allocator. The flag
            // changes only before a second thread exists.
            unsafe {
                if IS_KERNEL {
                    in_libc($($argument),+)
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
