//! Lets a kernel run a function of the running executable as its program. The kernel loads the executable
//! like any other, under [`PROGRAM_NAME`]. A constructor then asks the kernel for the function.

use crate::call_linux;
pub use crate::failures::{Reporter, report_failures};
use crate::runner::{Arguments, Constructor, anchor, ignore_broken_pipes, offset_of_function};
use libc::c_int;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

/// The only argument of the program.
pub const PROGRAM_NAME: &str = "schism-node";

/// The call that ends the common start of all nodes. Its result is that of [`identify`].
pub const START: i64 = 10_000;
/// The call that takes a buffer and its size, and returns the size of the next message. It fills the buffer
/// and removes the message only if it fits. The first message has the environment, as in `/proc/self/environ`.
pub const RECEIVE: i64 = 10_001;
/// The call of [`send`], with a topic, a buffer and its size.
pub const SEND: i64 = 10_003;

/// A number that stands for `main` in all processes of this executable.
///
/// # Panics
/// `main` is in a shared library.
pub fn identify<F: Fn() + Copy + Send + 'static>(_main: F) -> u64 {
    const {
        assert!(
            size_of::<F>() == 0,
            "a node runs in another process, so pass functions by name, or closures that \
             capture nothing; use `Setup::env` for parameters"
        );
    }
    let entry: fn() = || {
        // SAFETY: the type has no data and is `Copy`, and the caller had a value of it.
        let main: F = unsafe { std::mem::zeroed() };
        main();
    };
    let offset = offset_of_function(entry as *const ());
    u64::from(offset.expect("the function of a node must be in the executable") as u32)
}

/// Waits for the next message of the kernel.
///
/// # Panics
/// The kernel is not simulated.
pub fn receive() -> Vec<u8> {
    let mut bytes = vec![0; 256];
    loop {
        let capacity = bytes.len();
        // SAFETY: the kernel writes only to the buffer.
        let size = unsafe { libc::syscall(RECEIVE, bytes.as_mut_ptr(), capacity) };
        bytes.resize(size.try_into().expect("only a simulated node can call its kernel"), 0);
        if bytes.len() <= capacity {
            return bytes;
        }
    }
}

/// Passes a message to the kernel.
///
/// # Panics
/// The kernel is not simulated.
pub fn send(topic: u32, bytes: &[u8]) {
    // SAFETY: the kernel only reads the buffer.
    let result = unsafe { libc::syscall(SEND, u64::from(topic), bytes.as_ptr(), bytes.len()) };
    assert!(result == 0, "only a simulated node can call its kernel");
}

/// # Safety
/// Only the constructor may call this, with its own arguments.
pub(crate) unsafe fn run(count: c_int, arguments: Arguments, _: Arguments) -> ! {
    unsafe extern "C" {
        static __init_array_end: Constructor;
        static environ: Arguments;
    }
    // SAFETY: the process has one thread. The linker has put the remaining constructors after this one,
    // and glibc would call them in the same way. The kernel returns a result of `identify`.
    unsafe {
        // More arenas would only cost page faults, since threads take turns. Another allocator may
        // refuse the setting, which changes no result.
        let _ = libc::mallopt(libc::M_ARENA_MAX, 1);
        // The start of a Rust program ignores broken pipes, too.
        if let Err(error) = ignore_broken_pipes().and_then(|()| crate::failures::install_handlers())
        {
            eprintln!("cannot install the handlers of panics and signals: {error}");
            libc::_exit(2)
        }
        let Ok(offset) = call_linux(START, &[]) else { libc::_exit(2) };
        for variable in receive().split(|byte| *byte == 0) {
            if let Some(end) = variable.iter().position(|byte| *byte == b'=') {
                let name = OsStr::from_bytes(&variable[..end]);
                std::env::set_var(name, OsStr::from_bytes(&variable[end + 1..]));
            }
        }
        for slot in (anchor()..&raw const __init_array_end as u64).step_by(8).skip(1) {
            (*(slot as *const Constructor))(count, arguments, environ);
        }
        let entry = anchor().wrapping_add_signed((offset as i32).into());
        std::mem::transmute::<u64, fn()>(entry)();
        libc::exit(0)
    }
}
