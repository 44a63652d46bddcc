//! Delays the end of the process if a thread aborts, as Rust does after a stack overflow or a failed allocation, so that
//! another thread can still save the schedule that it was running. The process cannot go on, because the thread may hold
//! locks of the allocator or the standard library. It also prints the message of a panic that a hook has held back.
//!
//! It works on Unix.

use std::sync::atomic::AtomicBool;

/// Calls `work`. If that aborts, sets `has_aborted`, and gives another thread a minute to end the process.
pub fn delay_abort<T>(has_aborted: &AtomicBool, work: impl FnOnce() -> T) -> T {
    #[cfg(unix)]
    let _guard = unix::Guard::new(has_aborted);
    #[cfg(not(unix))]
    let _ = has_aborted;
    work()
}

/// Prints this text to stderr if this thread aborts, until the next call. A panic hook cannot know whether its panic will
/// unwind, because the last crate of a build chooses that.
pub fn print_at_abort(text: Option<String>) {
    #[cfg(unix)]
    unix::print_at_abort(text);
    #[cfg(not(unix))]
    text.into_iter().filter(|_| cfg!(panic = "abort")).for_each(|text| eprint!("{text}"));
}

#[cfg(unix)]
mod unix {
    use std::cell::Cell;
    use std::marker::PhantomData;
    use std::mem::ManuallyDrop;
    use std::sync::Once;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::{mem, process, ptr};

    /// After a stack overflow, the handler runs on top of that of the standard library, whose own stack is too small for both.
    const SIGNAL_STACK_BYTES: usize = 1 << 18;
    const DELAY_SECONDS: u32 = 60;

    thread_local! {
        /// The flag of this thread, and the process that it is in. A forked child aborts as usual.
        static GUARDED: Cell<Option<(*const AtomicBool, u32)>> = const { Cell::new(None) };
        /// It has no destructor, so that the handler can read it without allocating.
        static LAST_WORDS: Cell<Option<ManuallyDrop<String>>> = const { Cell::new(None) };
    }

    pub(super) fn print_at_abort(text: Option<String>) {
        install_handler();
        drop(LAST_WORDS.replace(text.map(ManuallyDrop::new)).map(ManuallyDrop::into_inner));
    }

    extern "C" fn handle_abort(signal: libc::c_int) {
        if let Some(text) = LAST_WORDS.take() {
            // SAFETY: the pointer and the length are those of the text, and this call is allowed in a signal handler.
            unsafe { libc::write(libc::STDERR_FILENO, text.as_ptr().cast(), text.len()) };
        }
        if let Some((has_aborted, _)) = GUARDED.get().filter(|(_, owner)| *owner == process::id()) {
            // SAFETY: the guard of this thread borrows the flag, and is never dropped now.
            unsafe { &*has_aborted }.store(true, Ordering::Relaxed);
            for _ in 0..DELAY_SECONDS {
                // SAFETY: this call takes no pointer, and is allowed in a signal handler.
                unsafe { libc::sleep(1) };
            }
        }
        // SAFETY: both calls are allowed in a signal handler. The signal ends the process once the handler has returned.
        unsafe {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
    }

    /// Sets the handler, unless the program has one of its own.
    fn install_handler() {
        static HANDLER: Once = Once::new();
        // SAFETY: all zeros are a valid `sigaction`, and the pointers are those of local values.
        HANDLER.call_once(|| unsafe {
            let mut action: libc::sigaction = mem::zeroed();
            libc::sigaction(libc::SIGABRT, ptr::null(), &raw mut action);
            if action.sa_sigaction == libc::SIG_DFL {
                action.sa_sigaction =
                    handle_abort as extern "C" fn(libc::c_int) as libc::sighandler_t;
                libc::sigaction(libc::SIGABRT, &raw const action, ptr::null_mut());
            }
        });
    }

    pub(super) struct Guard<'a> {
        former_flag: Option<(*const AtomicBool, u32)>,
        former_stack: libc::stack_t,
        _stack: Vec<u8>,
        flag: PhantomData<&'a AtomicBool>,
    }

    impl<'a> Guard<'a> {
        pub(super) fn new(has_aborted: &'a AtomicBool) -> Guard<'a> {
            install_handler();
            let mut memory = Vec::<u8>::with_capacity(SIGNAL_STACK_BYTES);
            // SAFETY: all zeros are a valid `stack_t`. The guard owns the memory until it has restored the former stack.
            let former_stack = unsafe {
                let (mut stack, mut former): (libc::stack_t, libc::stack_t) = mem::zeroed();
                (stack.ss_sp, stack.ss_size) = (memory.as_mut_ptr().cast(), SIGNAL_STACK_BYTES);
                libc::sigaltstack(&raw const stack, &raw mut former);
                former
            };
            let former_flag = GUARDED.replace(Some((has_aborted, process::id())));
            Guard { former_flag, former_stack, _stack: memory, flag: PhantomData }
        }
    }

    impl Drop for Guard<'_> {
        fn drop(&mut self) {
            GUARDED.set(self.former_flag);
            // macOS refuses a small size even if the stack is disabled.
            if self.former_stack.ss_flags & libc::SS_DISABLE != 0 {
                self.former_stack.ss_size = SIGNAL_STACK_BYTES;
            }
            // SAFETY: this is the stack that the thread had before, or none.
            unsafe { libc::sigaltstack(&raw const self.former_stack, ptr::null_mut()) };
        }
    }
}
