//! The registers of a thread in the layouts of gdb, core files and ptrace(2). That of `gdbstub_arch` lacks `fs_base`.

use crate::linux::debug::debug_protocol::ThreadState;
use gdbstub::arch::{Arch, Registers};
use schism_linux_trap::{bytes_of, from_bytes};

/// The indices in [`ThreadState::registers`] of rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8 to r15, and rip.
const GENERAL: [usize; 17] = [13, 11, 14, 12, 9, 8, 10, 15, 0, 1, 2, 3, 4, 5, 6, 7, 16];
// Offsets in gdb's layout.
const FLAGS: usize = 136;
const X87_TAGS: usize = 252;
const FS_BASE: usize = 544;
const SIZE: usize = 560;

/// The size of `struct user_fpregs_struct`, with which the format of `xsave` begins.
pub(crate) const FLOATING_POINT_SIZE: usize = 512;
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

pub(crate) enum Architecture {}

impl Arch for Architecture {
    type Usize = u64;
    type Registers = RegisterFile;
    type BreakpointKind = usize;
    type RegId = ();

    fn target_description_xml() -> Option<&'static str> {
        Some("<target><architecture>i386:x86-64</architecture><osabi>GNU/Linux</osabi></target>")
    }
}

#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct RegisterFile(Vec<u8>);

impl RegisterFile {
    pub(crate) fn of(thread: &ThreadState) -> RegisterFile {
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
        RegisterFile(bytes)
    }

    pub(crate) fn copy_to(&self, thread: &mut ThreadState) {
        /// The byte of `xsave` whose lowest bits say that the x87 and SSE registers have values.
        const IN_USE: usize = 512;
        for (position, index) in GENERAL.into_iter().enumerate() {
            thread.registers[index] = self.word(8 * position);
        }
        thread.registers[ThreadState::FLAGS] = self.word(FLAGS) & u64::from(u32::MAX);
        for (at, to, size) in vector_parts() {
            thread.vectors[to..to + size].copy_from_slice(&self.0[at..at + size]);
        }
        thread.vectors[IN_USE] |= 0b11;
    }

    fn word(&self, offset: usize) -> u64 {
        self.0.get(offset..).and_then(from_bytes).unwrap_or(0)
    }
}

impl Registers for RegisterFile {
    type ProgramCounter = u64;

    fn pc(&self) -> u64 {
        self.word(FLAGS - 8)
    }

    fn gdb_serialize(&self, write_byte: impl FnMut(Option<u8>)) {
        self.0.iter().copied().map(Some).for_each(write_byte);
    }

    fn gdb_deserialize(&mut self, bytes: &[u8]) -> Result<(), ()> {
        self.0 = bytes.get(..SIZE).ok_or(())?.to_vec();
        Ok(())
    }
}
