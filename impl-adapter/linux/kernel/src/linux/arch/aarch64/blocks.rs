//! Divides code into the blocks that the [stepper](crate::linux::pacing::stepper) runs.

use super::instructions::words;
use crate::linux::pacing::stepper::Steps;
use schism_linux_trap::{CodeBuffer, Context, CopiedCode, Memory, UsedState, is_straight};

pub(crate) enum Block {
    Straight(CopiedCode),
    Other(u32),
}

pub(crate) struct Translator {
    buffer: CodeBuffer,
    /// Whether each block is one step.
    is_single: bool,
}

/// Whether a straight instruction uses the floating-point or vector state.
const fn uses_vectors(word: u32) -> bool {
    word >> 26 & 3 == 3
}

impl Block {
    /// Returns `None` if the next instruction needs a real step.
    pub(crate) fn run(&self, context: &mut Context, _: Memory, steps_max: u32) -> Option<Steps> {
        let start = context.registers.pc();
        match *self {
            Block::Other(word) => context.carry_out(word).then(|| Steps::one(true)),
            Block::Straight(copy) => {
                context.run_copy(copy);
                let all = ((context.registers.pc() - start) as u32 / 4).min(steps_max);
                (all > 0).then_some(Steps { all, instructions: all })
            }
        }
    }
}

impl Translator {
    pub(crate) fn new(memory: Memory, is_single: bool) -> Translator {
        Translator { buffer: CodeBuffer::new(memory), is_single }
    }

    /// Returns `None` if the buffer is full.
    pub(crate) fn translate(&mut self, _start: u64, code: &[u8]) -> Option<Block> {
        let length_max = if self.is_single { 1 } else { usize::MAX };
        let straight = || words(code).take(length_max).take_while(|word| is_straight(*word));
        let state =
            if straight().any(uses_vectors) { UsedState::Vectors } else { UsedState::Registers };
        match straight().count() {
            0 => words(code).next().map(Block::Other),
            length => self.buffer.add(&code[..4 * length], state).map(Block::Straight),
        }
    }
}
