//! Runs a program in the process of its kernel, and hands each of its system calls to that kernel. This
//! crate holds the `unsafe` code of the simulated kernel, and decides nothing about what a call does.
//!
//! A [`Template`] is a fresh copy of the running executable that calls a kernel in place of `main`. The
//! kernel gets a [`Runner`], loads a program into its [`Memory`], and resumes one [`Context`] after another.
//!
//! The interface is only for the simulated kernel. Each function checks its arguments, and the types that need
//! the kernel's one thread are neither `Send` nor `Sync`. A seccomp filter lets it start no other thread.
//!
//! # Trust
//!
//! One condition cannot be checked: [`Context::resume`] and [`Context::step`] run machine code in the kernel's
//! address space. A program that writes outside of [`PROGRAM_AREA`] can corrupt its kernel, and Rust's
//! guarantees then no longer hold in the processes of that machine. The process that called
//! [`Template::spawn`] shares no memory with them. So run only programs that you would also pass to
//! [`std::process::Command`]: this is no sandbox.

#![cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu"
))]

mod allocator;
mod arch;
mod checkpoint;
mod code_buffer;
mod descriptors;
mod failures;
pub mod guest;
mod host;
mod machine_pipe;
mod memory;
mod runner;
mod sharing;
mod template;
mod traps;

pub use allocator::ExceptInKernels;
pub use arch::*;
pub use checkpoint::{Checkpoint, copy_content};
pub use code_buffer::{CodeBuffer, CopiedCode, UsedState};
pub use host::Host;
pub use machine_pipe::MachinePipe;
pub use memory::{Backing, Memory, PROGRAM_AREA, Pages, Plain, Pointer, bytes_of, from_bytes};
pub use runner::Runner;
pub use sharing::{allows_checkpoints, map_constant_file};
pub use template::{ProcessGroup, Template, ignoring_interrupts, set_patient};
pub use traps::{Fault, TICK_MILLISECONDS, Trap};

use arch::assembly::{exempt_address, load_arguments};
use std::io;
use std::marker::PhantomData;

/// An error number of Linux, such as `EAGAIN`.
pub type Errno = i32;

/// A field of this type makes a struct neither `Send` nor `Sync`.
type OneThread = PhantomData<*const ()>;

/// Turns the result of a function of libc that returns -1 and sets `errno` into a `Result`.
fn check(result: libc::c_int) -> io::Result<()> {
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Makes a call in Linux. It uses no thread-local storage, so signal handlers may call it.
///
/// # Safety
/// The arguments must be valid for the call.
unsafe fn call_linux(number: i64, arguments: &[u64]) -> Result<u64, Errno> {
    let mut all = [0; 6];
    all[..arguments.len()].copy_from_slice(arguments);
    // SAFETY: the caller vouches for the arguments.
    let result = unsafe { load_arguments(number, &all) };
    if matches!(result, -4095..0) { Err(-result as Errno) } else { Ok(result as u64) }
}

/// An instruction of a seccomp filter, with the distances of its jumps.
const fn instruction(code: u32, value: u32, if_true: u8, if_false: u8) -> libc::sock_filter {
    libc::sock_filter { code: code as u16, k: value, jt: if_true, jf: if_false }
}

/// Adds a seccomp filter that takes `action` for these calls, unless [`call_linux`] makes them.
fn filter_calls(numbers: &[i64], action: u32) -> Result<(), Errno> {
    use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W, SECCOMP_RET_ALLOW};
    // The offsets are those of `struct seccomp_data`: 0 for the number, and 8 for the address.
    let load = |offset| instruction(BPF_LD | BPF_W | BPF_ABS, offset, 0, 0);
    let allow = instruction(BPF_RET, SECCOMP_RET_ALLOW, 0, 0);
    let exempt = exempt_address();
    let mut filter = vec![load(0)];
    for (index, number) in numbers.iter().enumerate() {
        let distance = (numbers.len() - index) as u8;
        filter.push(instruction(BPF_JMP | BPF_JEQ, *number as u32, distance, 0));
    }
    filter.extend([
        allow,
        load(8),
        instruction(BPF_JMP | BPF_JEQ, exempt as u32, 0, 3),
        load(12),
        instruction(BPF_JMP | BPF_JEQ, (exempt >> 32) as u32, 0, 1),
        allow,
        instruction(BPF_RET, action, 0, 0),
    ]);
    add_filter(&mut filter)
}

/// Adds a seccomp filter to this process. Its forks inherit that.
fn add_filter(filter: &mut [libc::sock_filter]) -> Result<(), Errno> {
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    let mode = libc::SECCOMP_SET_MODE_FILTER.into();
    // SAFETY: Linux only reads the filter.
    unsafe {
        call_linux(libc::SYS_prctl, &[libc::PR_SET_NO_NEW_PRIVS as u64, 1])?;
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        call_linux(libc::SYS_seccomp, &[mode, flags, &raw const program as u64]).map(drop)
    }
}
