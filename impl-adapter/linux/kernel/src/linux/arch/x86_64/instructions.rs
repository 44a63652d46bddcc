//! Decodes instructions, for the code that places breakpoints and watchpoints.

use crate::linux::calls::loader::{Executable, read_part};
use iced_x86::{Decoder, DecoderOptions, Mnemonic, OpKind, Register};
use schism_linux_trap::Fault;
use std::fs::File;
use std::io::BufRead;
use std::ops::Range;
use std::os::unix::fs::FileExt;

pub(crate) const INSTRUCTION_SIZE_MAX: usize = 15;
/// The byte of a [monitor](crate::linux::debug::monitors) that a breakpoint replaces: the prefix `lock`.
pub(crate) const MONITOR_BYTE: u8 = 0xf0;

pub(crate) struct Instruction(iced_x86::Instruction);

impl Instruction {
    /// The instructions of code that begins at `address`.
    pub(crate) fn decode_all(code: &[u8], address: u64) -> Vec<Instruction> {
        Decoder::with_ip(64, code, address, DecoderOptions::NONE)
            .into_iter()
            .map(Instruction)
            .collect()
    }

    pub(crate) const fn address(&self) -> u64 {
        self.0.ip()
    }

    /// The address of the next instruction.
    pub(crate) const fn end(&self) -> u64 {
        self.0.next_ip()
    }

    pub(crate) fn is_invalid(&self) -> bool {
        self.0.is_invalid()
    }

    pub(crate) fn is_call(&self) -> bool {
        self.0.mnemonic() == Mnemonic::Call
    }

    pub(crate) fn is_system_call(&self) -> bool {
        self.0.mnemonic() == Mnemonic::Syscall
    }

    /// Whether it is a return, or a jump without a condition.
    pub(crate) fn always_leaves(&self) -> bool {
        matches!(self.0.mnemonic(), Mnemonic::Jmp | Mnemonic::Ret)
    }

    /// Whether it accesses memory at a fixed distance, as a call through the global offset table does.
    pub(crate) fn has_relative_operand(&self) -> bool {
        self.0.is_ip_rel_memory_operand()
    }

    /// The target of a direct jump or call.
    pub(crate) fn branch_target(&self) -> Option<u64> {
        (self.0.op0_kind() == OpKind::NearBranch64).then(|| self.0.near_branch64())
    }

    pub(crate) fn jump_target(&self) -> Option<u64> {
        self.branch_target().filter(|_| !self.is_call())
    }

    pub(crate) fn is_atomic(&self) -> bool {
        let has_memory = [self.0.op0_kind(), self.0.op1_kind()].contains(&OpKind::Memory);
        self.0.has_lock_prefix() || self.0.mnemonic() == Mnemonic::Xchg && has_memory
    }

    /// Whether it plainly stores to memory that other threads may see.
    pub(crate) fn is_shared_store(&self) -> bool {
        let is_on_stack = matches!(self.0.memory_base(), Register::RSP | Register::RBP);
        self.0.mnemonic() == Mnemonic::Mov && self.0.op0_kind() == OpKind::Memory && !is_on_stack
    }
}

/// The size of the access by which the first instruction of `code` has caused a page fault, and whether it is a write.
pub(crate) fn faulting_access(code: &[u8], fault: Fault) -> (u64, bool) {
    const WRITE_FAULT: u64 = 2;
    let instruction = Decoder::new(64, code, DecoderOptions::NONE).decode();
    // `push` and `call` name no operand in memory.
    let size = Some(instruction.memory_size().size() as u64).filter(|it| *it > 0).unwrap_or(8);
    (size, fault.details[0] & WRITE_FAULT != 0)
}

/// Whether code has a `lock cmpxchg`, soon followed by a use of its result. Its prefix is not checked.
pub(crate) fn begins_monitor([_, code @ ..]: &[u8; 32], _address: u64) -> bool {
    use Mnemonic::{Cmove, Cmovne, Je, Jne, Mov, Sete, Setne};
    if !matches!(code[..], [0x40..=0x4f, 0x0f, 0xb1, ..0xc0, ..] | [0x0f, 0xb1, ..0xc0, ..]) {
        return false;
    }
    let later = Decoder::new(64, code, DecoderOptions::NONE).into_iter().skip(1).take(3);
    let user = later.map(|it| it.mnemonic()).find(|mnemonic| *mnemonic != Mov);
    matches!(user, Some(Je | Jne | Sete | Setne | Cmove | Cmovne))
}

impl Executable {
    /// Whether [`Executable::function_at`] can find any.
    pub(super) fn has_unwind_table(&self) -> bool {
        self.segments.iter().any(|segment| segment.kind == libc::PT_GNU_EH_FRAME)
    }

    /// The instruction that ends at this offset, which is invalid if none does. Only decoding its function from the
    /// start can tell.
    pub(super) fn instruction_before(&self, end: u64) -> Option<iced_x86::Instruction> {
        let start = self.function_at(end.checked_sub(1)?)?.start;
        let code = read_part(&self.file, start, (end - start) as usize).ok()?;
        Decoder::new(64, &code, DecoderOptions::NONE).into_iter().last()
    }
}

/// The offsets in a part of a file that have `0f`, this opcode and a byte from `next_min` on. Most are no instructions.
/// The search ends early if the file cannot be read.
pub(super) fn find_opcode(file: &File, part: Range<u64>, opcode: u8, next_min: u8) -> Vec<u64> {
    const STRIDE: u64 = 32 << 10;
    let (mut found, mut buffer) = (Vec::new(), vec![0; STRIDE as usize + 2]);
    for start in part.clone().step_by(STRIDE as usize) {
        let length = (STRIDE + 2).min(part.end - start) as usize;
        let chunk = &mut buffer[..length];
        if file.read_exact_at(chunk, start).is_err() {
            break;
        }
        let mut rest = &chunk[1..];
        // Unlike a loop over the bytes, this is also fast in a debug build.
        while rest.skip_until(opcode).is_ok() && !rest.is_empty() {
            let first = length - rest.len() - 2;
            if rest[0] >= next_min && chunk[first] == 0x0f {
                found.push(start + first as u64);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn opcodes_are_found_across_chunks_and_only_within_the_part() {
        let Ok(file) = crate::linux::files::memory_file() else { panic!("there is no memory") };
        for offset in [0, 10, 137, 32_777, 65_546, 69_997] {
            file.write_all_at(&[0x0f, 2, 3, 0x0f, 2, 2], offset).expect("there is memory");
        }
        let find = |part| find_opcode(&file, part, 2, 3);
        assert_eq!(find(10..70_000), [10, 137, 32_777, 65_546, 69_997]);
        assert_eq!(find(11..69_999), [137, 32_777, 65_546]);
        assert_eq!(find(0..32_770), [0, 10, 137]);
    }
}
