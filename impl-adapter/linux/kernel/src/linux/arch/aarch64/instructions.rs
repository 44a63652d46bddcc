//! Decodes instructions, for the code that places breakpoints and watchpoints. The encodings are those of Arm's manual
//! for A64.

use super::random_instructions::is_replaced;
use schism_linux_trap::Fault;
use std::collections::BTreeSet;

pub(crate) const INSTRUCTION_SIZE_MAX: usize = 4;
/// The byte of a [monitor](crate::linux::debug::monitors) that a breakpoint replaces: the last one of `casal`.
pub(crate) const MONITOR_BYTE: u8 = 0xc8;

pub(crate) struct Instruction {
    address: u64,
    word: u32,
}

pub(super) fn words(code: &[u8]) -> impl Iterator<Item = u32> {
    code.as_chunks().0.iter().map(|bytes| u32::from_le_bytes(*bytes))
}

impl Instruction {
    /// The instructions of code that begins at `address`, without the constants and the padding between them.
    pub(crate) fn decode_all(code: &[u8], address: u64) -> Vec<Instruction> {
        let places = (address..).step_by(4).zip(words(code));
        let mut all: Vec<Instruction> =
            places.map(|(address, word)| Instruction { address, word }).collect();
        let constants: BTreeSet<u64> = all.iter().flat_map(Instruction::loaded_words).collect();
        all.retain(|it| it.word != 0 && !constants.contains(&it.address));
        all
    }

    /// The addresses of the words that it loads from a fixed distance.
    fn loaded_words(&self) -> impl Iterator<Item = u64> + use<> {
        let count = match self.word >> 24 {
            0x18 | 0x1c | 0x98 => 1,
            0x58 | 0x5c => 2,
            0x9c => 4,
            _ => 0,
        };
        let start = self.relative(5, 19);
        (0..count).map(move |index| start.wrapping_add(4 * index))
    }

    /// The address that lies a signed number of instructions away. That number has `bits` bits, from bit `first` on.
    const fn relative(&self, first: u32, bits: u32) -> u64 {
        let distance = (self.word << (32 - first - bits)) as i32 >> (32 - bits);
        self.address.wrapping_add_signed(distance as i64 * 4)
    }

    pub(crate) const fn address(&self) -> u64 {
        self.address
    }

    /// The address of the next instruction.
    pub(crate) const fn end(&self) -> u64 {
        self.address + 4
    }

    /// Whether its group is undefined, or the kernel makes it so.
    pub(crate) fn is_invalid(&self) -> bool {
        matches!(self.word >> 25 & 0xf, 0 | 1 | 3) || is_replaced(self.word)
    }

    pub(crate) const fn is_call(&self) -> bool {
        self.word >> 26 == 0x25 || self.word & 0xfeff_0000 == 0xd63f_0000
    }

    pub(crate) const fn is_system_call(&self) -> bool {
        self.word & 0xffe0_001f == 0xd400_0001
    }

    /// Whether it is a return, or a jump without a condition.
    pub(crate) const fn always_leaves(&self) -> bool {
        self.word >> 26 == 5 || self.word & 0xfebf_0000 == 0xd61f_0000
    }

    /// No call takes its target from memory.
    pub(crate) const fn has_relative_operand(&self) -> bool {
        false
    }

    /// The target of a direct jump or call.
    pub(crate) const fn branch_target(&self) -> Option<u64> {
        match self.word >> 24 {
            0x14..=0x17 | 0x94..=0x97 => Some(self.relative(0, 26)),
            0x54 | 0x34 | 0x35 | 0xb4 | 0xb5 => Some(self.relative(5, 19)),
            0x36 | 0x37 | 0xb6 | 0xb7 => Some(self.relative(5, 14)),
            _ => None,
        }
    }

    pub(crate) fn jump_target(&self) -> Option<u64> {
        self.branch_target().filter(|_| !self.is_call())
    }

    /// Whether it is an exclusive access, a comparison with an exchange, or an atomic operation on memory.
    pub(crate) const fn is_atomic(&self) -> bool {
        let is_only_ordered = self.word & 0xa0_0000 == 0x80_0000;
        self.word & 0x3f00_0000 == 0x0800_0000 && !is_only_ordered
            || self.word & 0x3f20_0c00 == 0x3820_0000
    }

    /// Whether it plainly stores to memory that other threads may see.
    pub(crate) const fn is_shared_store(&self) -> bool {
        let is_on_stack = matches!(self.word >> 5 & 31, 29 | 31);
        let is_store =
            self.word & 0x3ec0_0000 == 0x3800_0000 || self.word & 0x3e40_0000 == 0x2800_0000;
        is_store && !is_on_stack && !self.is_atomic()
    }
}

/// The size of the access by which the first instruction of `code` has caused a page fault, and whether it is a write.
/// For a rare instruction, it is the largest usual size.
pub(crate) fn faulting_access(code: &[u8], fault: Fault) -> (u64, bool) {
    /// `WnR` in the syndrome of a data abort.
    const WRITE_FAULT: u64 = 1 << 6;
    let word = words(code).next().unwrap_or(0);
    let size = match word >> 26 & 0xf {
        0b1111 if word >> 23 & 1 != 0 => 16,
        0b1110 | 0b1111 | 0b0010 => 1 << (word >> 30),
        // Pairs of general registers, and of vector registers.
        0b1010 => 8 << (word >> 31),
        0b1011 => 8 << (word >> 30),
        _ => 64,
    };
    (size, fault.details[0] & WRITE_FAULT != 0)
}

/// Whether code has a `casal` of 64 bits, and then a `cmp` of its result. The last byte of the first is not checked.
pub(crate) fn begins_monitor(code: &[u8; 32], address: u64) -> bool {
    let mut words = words(code);
    address.is_multiple_of(4)
        && words.next().zip(words.next()).is_some_and(|(exchange, user)| {
            exchange & 0xe0_fc00 == 0xe0_fc00
                && user & 0xffe0_fc1f == 0xeb00_001f
                && user >> 5 & 31 == exchange >> 16 & 31
        })
}
