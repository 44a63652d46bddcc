//! The registers of a thread in the layouts of gdb, core files and ptrace(2). That of `gdbstub_arch` lacks `fs_base`.

use crate::linux::debug::debug_protocol::ThreadState;
use schism_linux_trap::{bytes_of, from_bytes};

pub(crate) const DESCRIPTION: &str =
    "<target><architecture>i386:x86-64</architecture><osabi>GNU/Linux</osabi></target>";
/// The indices in [`ThreadState::registers`] of rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8 to r15, and rip.
const GENERAL: [usize; 17] = [13, 11, 14, 12, 9, 8, 10, 15, 0, 1, 2, 3, 4, 5, 6, 7, 16];
// Offsets in gdb's layout.
pub(crate) const PC_OFFSET: usize = 128;
const FLAGS: usize = 136;
const X87_TAGS: usize = 252;
const FS_BASE: usize = 544;
pub(crate) const SIZE: usize = 560;

/// The type of the note, and the set of ptrace(2), with all vector registers.
pub(crate) const VECTOR_REGISTERS: u64 = 0x202;

/// The general registers, in the order of [`Registers`](schism_linux_trap::Registers).
pub(crate) type RegisterWords = [u64; 18];
/// `struct user_regs_struct`.
pub(crate) type UserRegisters = [u64; 27];

impl ThreadState {
    const STACK_POINTER: usize = 15;
    const INSTRUCTION_POINTER: usize = 16;
    const FLAGS: usize = 17;
    /// The segment selectors of each 64-bit process on Linux.
    const CODE_SEGMENT: u64 = 0x33;
    const STACK_SEGMENT: u64 = 0x2b;

    pub(crate) const fn pc(&self) -> u64 {
        self.registers[ThreadState::INSTRUCTION_POINTER]
    }

    pub(crate) const fn sp(&self) -> u64 {
        self.registers[ThreadState::STACK_POINTER]
    }
}

/// The `struct user_regs_struct` for [`ThreadState::registers`] and a thread pointer.
pub(crate) const fn user_registers(registers: RegisterWords, fs: u64) -> UserRegisters {
    let [r8, r9, r10, r11, r12, r13, r14, r15, di, si, bp, bx, dx, ax, cx, sp, ip, flags] =
        registers;
    let (call, cs, ss) = (u64::MAX, ThreadState::CODE_SEGMENT, ThreadState::STACK_SEGMENT);
    [
        r15, r14, r13, r12, bp, bx, r11, r10, r9, r8, ax, cx, dx, si, di, call, ip, cs, flags, sp,
        ss, fs, 0, 0, 0, 0, 0,
    ]
}

/// The parts that `xsave` has, too: their offsets in gdb's layout and in that format, and their sizes.
fn vector_parts() -> impl Iterator<Item = (usize, usize, usize)> {
    let x87_stack = (0..8).map(|index| (164 + 10 * index, 32 + 16 * index, 10));
    let (control, status, xmm, mxcsr) = ((244, 0, 2), (248, 2, 2), (276, 160, 256), (532, 24, 4));
    x87_stack.chain([control, status, xmm, mxcsr])
}

/// The registers in gdb's layout.
pub(crate) fn export_registers(thread: &ThreadState) -> Vec<u8> {
    let mut bytes = vec![0; SIZE];
    let mut put = |at: usize, part: &[u8]| bytes[at..at + part.len()].copy_from_slice(part);
    put(0, bytes_of(&GENERAL.map(|index| thread.registers[index])));
    let flags = thread.registers[ThreadState::FLAGS];
    let words = [flags, ThreadState::CODE_SEGMENT, ThreadState::STACK_SEGMENT];
    put(FLAGS, bytes_of(&words.map(|word| word as u32)));
    for (at, from, size) in vector_parts() {
        put(at, &thread.vectors[from..from + size]);
    }
    // `xsave` sets one bit for each x87 register in use, and gdb expects two for each empty one.
    let empty = (0..8).filter(|index| thread.vectors[4] >> index & 1 == 0);
    put(X87_TAGS, bytes_of(&empty.map(|index| 3 << (2 * index)).sum::<u32>()));
    put(FS_BASE, bytes_of(&thread.thread_pointer));
    bytes
}

/// Takes [`SIZE`] bytes in gdb's layout.
pub(crate) fn import_registers(bytes: &[u8], thread: &mut ThreadState) {
    /// The byte of `xsave` whose lowest bits say that the x87 and SSE registers have values.
    const IN_USE: usize = 512;
    let word = |offset: usize| from_bytes(&bytes[offset..]).unwrap_or(0_u64);
    for (position, index) in GENERAL.into_iter().enumerate() {
        thread.registers[index] = word(8 * position);
    }
    thread.registers[ThreadState::FLAGS] = word(FLAGS) & u64::from(u32::MAX);
    for (at, to, size) in vector_parts() {
        thread.vectors[to..to + size].copy_from_slice(&bytes[at..at + size]);
    }
    thread.vectors[IN_USE] |= 0b11;
}

/// The `struct user_fpregs_struct` for [`ThreadState::vectors`]. The format of `xsave` begins with it.
pub(crate) fn floating_point_registers(vectors: &[u8]) -> Vec<u8> {
    vectors[..512].to_vec()
}

/// The start of the executable's thread-local variables. They end at the thread pointer.
pub(crate) fn own_thread_storage(pointer: u64, size: u64, alignment: u64) -> Option<u64> {
    pointer.checked_sub(size.next_multiple_of(alignment))
}

/// The place of the address of a thread's table of variables.
pub(crate) const fn thread_table_field(pointer: u64, _is_musl: bool) -> u64 {
    pointer + 8
}
