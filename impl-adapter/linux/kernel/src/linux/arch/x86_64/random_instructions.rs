//! Lets `rdrand` and `rdseed` follow the seed, and `rdpid` name one processor. A processor cannot trap them, so they
//! are replaced by an invalid instruction when their file is mapped.

use super::instructions::find_opcode;
use crate::linux::Kernel;
use crate::linux::calls::loader::Executable;
use iced_x86::{Decoder, DecoderOptions, Mnemonic};
use schism_linux_trap::{Pointer, Registers};

/// All three are `0f c7`, and a byte from `OPERANDS` on that names a register. `0f ff` is `ud0`.
const OPCODE: u8 = 0xc7;
pub(crate) const INVALID_OPCODE: u8 = 0xff;
const OPERANDS: u8 = 0xf0;

/// Builds the tables of the decoder, which takes as long as starting a small program.
pub(crate) fn prepare_decoder() {
    std::hint::black_box(Decoder::new(64, &[], DecoderOptions::NONE));
}

/// The offsets of all bytes in the code that look like the opcode. Most are parts of other instructions.
fn find_candidates(executable: &Executable) -> Vec<u64> {
    let code = executable.loaded().filter(|segment| segment.flags & libc::PF_X != 0);
    let parts = code.map(|it| it.offset..it.offset.saturating_add(it.file_size));
    let starts = parts.flat_map(|part| find_opcode(&executable.file, part, OPCODE, OPERANDS));
    starts.map(|at| at + 1).collect()
}

/// Whether a candidate is what it looks like.
fn is_instruction(executable: &Executable, candidate: u64) -> Option<bool> {
    let last = executable.instruction_before(candidate + 2)?;
    Some(matches!(last.mnemonic(), Mnemonic::Rdrand | Mnemonic::Rdseed | Mnemonic::Rdpid))
}

/// The offsets of the bytes to replace.
pub(crate) fn find_places(executable: &Executable) -> Vec<u64> {
    let mut places =
        if executable.has_unwind_table() { find_candidates(executable) } else { Vec::new() };
    places.retain(|candidate| is_instruction(executable, *candidate) == Some(true));
    places
}

/// The general register with this number in machine code.
pub(crate) fn register(registers: &mut Registers, number: u8) -> &mut u64 {
    let Registers {
        rax,
        rcx,
        rdx,
        rbx,
        rsp,
        rbp,
        rsi,
        rdi,
        r8,
        r9,
        r10,
        r11,
        r12,
        r13,
        r14,
        r15,
        ..
    } = registers;
    let all = [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15];
    all.into_iter().nth(number.into()).expect("the number has four bits")
}

impl Kernel {
    /// Carries out the next instruction of the running thread if it is a replaced one, and returns whether it was.
    pub(crate) fn emulate_random_instruction(&mut self) -> bool {
        const STATUS_FLAGS: u64 = 0x8d5;
        const CARRY_FLAG: u64 = 1;
        let start = Pointer::<u8>::new(self.threads.current().context.registers.rip);
        let code: Vec<u8> =
            (0..5).map_while(|index| self.memory.read(start.at(index)).ok()).collect();
        let (prefix, rest) = match &code[..] {
            [prefix @ (0x66 | 0xf3), rest @ ..] => (*prefix, rest),
            rest => (0, rest),
        };
        let (extension, rest) = match rest {
            [extension @ 0x40..=0x4f, rest @ ..] => (*extension, rest),
            rest => (0, rest),
        };
        let [0x0f, INVALID_OPCODE, operand @ OPERANDS..=0xff, after @ ..] = rest else {
            return false;
        };
        self.host.warm_starts.note_draw(self.descriptors.current);
        let random = self.entropy().next();
        let registers = &mut self.threads.current().context.registers;
        registers.rip += (code.len() - after.len()) as u64;
        if prefix != 0xf3 {
            registers.flags = registers.flags & !STATUS_FLAGS | CARRY_FLAG;
        }
        let target = register(registers, operand & 7 | (extension & 1) << 3);
        *target = match prefix {
            0xf3 => 0,
            _ if extension & 8 != 0 => random,
            0x66 => *target & !0xffff | random & 0xffff,
            _ => random & 0xffff_ffff,
        };
        true
    }
}
