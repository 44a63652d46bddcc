//! Lets `rndr` follow the seed, and the counter follow the virtual clock. Linux cannot trap the first, and the second
//! only from version 6.12 on. So they are replaced by an invalid instruction when their file is mapped.

use super::instructions::words;
use crate::linux::Kernel;
use crate::linux::calls::loader::{Executable, read_part};
use crate::linux::diagnosis::symbols::Sections;
use schism_linux_trap::{Pointer, SystemRegister};
use std::ops::Range;

pub(crate) use schism_linux_trap::REPLACED as INVALID_OPCODE;

/// The decoder has no tables.
pub(crate) const fn prepare_decoder() {}

/// Whether an instruction is to be replaced.
pub(super) fn is_replaced(word: u32) -> bool {
    word >> 24 == 0xd5 && SystemRegister::read_by(word).is_some()
}

/// The offsets of the bytes to replace. A segment of code also has constants, so only `.text` counts, if there is one.
pub(crate) fn find_places(executable: &Executable) -> Vec<u64> {
    const STRIDE: u64 = 64 << 10;
    let segments = executable.loaded().filter(|segment| segment.flags & libc::PF_X != 0);
    let parts: Vec<Range<u64>> = match Sections::of(&executable.file).offsets(".text") {
        Some(text) => vec![text],
        None => segments.map(|it| it.offset..it.offset.saturating_add(it.file_size)).collect(),
    };
    let mut places = Vec::new();
    for part in parts {
        for start in part.clone().step_by(STRIDE as usize) {
            let length = STRIDE.min(part.end - start) as usize;
            let Ok(code) = read_part(&executable.file, start, length) else { break };
            let found = words(&code).enumerate().filter(|(_, word)| is_replaced(*word));
            places.extend(
                found.map(|(index, _)| start + 4 * index as u64 + super::BREAKPOINT_OFFSET),
            );
        }
    }
    places
}

impl Kernel {
    /// Carries out the next instruction of the running thread if it is a replaced `rndr`, and returns whether it was.
    pub(crate) fn emulate_random_instruction(&mut self) -> bool {
        let next = self.threads.current().context.registers.pc();
        let is_random = |word: &u32| SystemRegister::read_by(*word) == Some(SystemRegister::Random);
        let Some(word) = self.memory.read(Pointer::new(next)).ok().filter(is_random) else {
            return false;
        };
        self.host.warm_starts.note_draw(self.descriptors.current);
        let random = self.entropy().next();
        let registers = &mut self.threads.current().context.registers;
        registers.set(word, random);
        // Clear flags stand for success.
        (registers.next, registers.flags) = (next + 4, 0);
        true
    }
}
