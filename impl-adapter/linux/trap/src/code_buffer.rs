//! Holds copies of a program's instructions, outside of its memory. A thread that runs a copy returns to the kernel by
//! a jump, which is far cheaper than the signal after a single step.

use crate::{Memory, OneThread, arch, call_linux};
use std::marker::PhantomData;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const SIZE: u64 = 256 << 10;
/// The start of the buffer is left to [`Context::step`](crate::Context::step).
pub(crate) const STEP_SIZE: u64 = 64;

/// Each host has a private buffer at this address. It is 0 if the system forbids writable code.
static START: AtomicU64 = AtomicU64::new(0);

/// Maps the buffer, before the first fork.
pub(crate) fn map() {
    let protection = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
    let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    // SAFETY: Linux chooses free addresses.
    let start = unsafe { call_linux(libc::SYS_mmap, &[0, SIZE, protection, flags, u64::MAX]) };
    START.store(start.unwrap_or(0), Relaxed);
}

pub(crate) fn addresses() -> Range<u64> {
    let start = START.load(Relaxed);
    start..if start == 0 { 0 } else { start + SIZE }
}

/// The free part of the running host's buffer. A new value overwrites the copies of all earlier ones.
pub struct CodeBuffer(Range<u64>, OneThread);

/// Instructions for [`Context::run_copy`](crate::Context::run_copy), in the host that has made the copy.
#[derive(Clone, Copy)]
pub struct CopiedCode {
    pub(crate) start: u64,
    pub(crate) length: u64,
    pub(crate) state: UsedState,
}

/// The state of a thread that some code needs. Only that is switched for it, so less is faster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum UsedState {
    /// The general registers and the flags.
    Registers,
    /// Also the thread pointer.
    ThreadPointer,
    /// Also the floating-point and vector state.
    Vectors,
}

impl CodeBuffer {
    /// An empty buffer.
    pub fn new(_: Memory) -> CodeBuffer {
        CodeBuffer(addresses().start + STEP_SIZE..addresses().end, PhantomData)
    }

    /// Copies whole instructions that neither jump, nor call the kernel, nor depend on their address. They
    /// [are trusted](crate#trust) like the program. Returns `None` if there is no room.
    pub fn add(&mut self, code: &[u8], state: UsedState) -> Option<CopiedCode> {
        let [before, after] = arch::context::around_copy();
        let (start, bytes) = (self.0.start, [&before, code, &after].concat());
        self.0.start = Some(start + bytes.len() as u64).filter(|end| *end <= self.0.end)?;
        // SAFETY: the addresses are in the buffer, to which no reference exists.
        unsafe {
            (start as *mut u8).copy_from(bytes.as_ptr(), bytes.len());
            arch::publish_code(start..self.0.start);
        }
        Some(CopiedCode { start, length: code.len() as u64, state })
    }
}
