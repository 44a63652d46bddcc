//! Counts the instructions of a thread exactly as single steps would, at a small part of their cost.
//!
//! Straight code runs from a copy that jumps back to the kernel, and the kernel carries out the branches. The program's
//! own code stays as it is. Anything else, such as a call, a breakpoint or an instruction that fails, gets a real step.

use crate::linux::Kernel;
use crate::linux::arch::blocks::{Block, Translator};
use schism_linux_trap::{Memory, PROGRAM_AREA, Pointer, Trap};
use std::collections::BTreeMap;

/// The bytes from which a block is decoded.
type Source = [u8; 64];

/// The number of entries in [`Stepper::recent`].
const RECENT_BLOCKS: usize = 4096;
/// A stepper that has translated more blocks is not used again.
const KEPT_BLOCKS_MAX: u32 = 4096;

/// How far a thread has come.
#[derive(Clone, Copy, Default)]
pub(crate) struct Steps {
    /// The number of single steps. Each repetition, as in `rep movsb`, takes one.
    pub all: u32,
    /// Those that have left their instruction.
    pub instructions: u32,
}

impl Steps {
    pub(crate) fn one(has_moved: bool) -> Steps {
        Steps { all: 1, instructions: has_moved.into() }
    }
}

struct Translation {
    start: u64,
    /// The last [epoch](Stepper::epoch) in which the code was known to be executable, and to have this source.
    epoch: u64,
    /// Whether the code can change only between epochs.
    is_constant: bool,
    block: Block,
    /// The number of bytes of the source that are executable.
    length: usize,
    source: Source,
}

/// The blocks that have run in an address space. Their copies are in the buffer of its host.
pub(crate) struct Stepper {
    translator: Translator,
    translations: Vec<Translation>,
    /// The index of the latest translation at each address.
    indexes: BTreeMap<u64, u32>,
    /// A cache of those, by the low bits of the address.
    recent: Vec<u32>,
    /// Changes whenever the kernel may have changed the program's code or mappings.
    epoch: u64,
    /// The number of blocks so far, including those that were replaced.
    translated: u32,
    /// Whether each block is one step.
    is_single: bool,
}

/// The stepper of an address space between two uses. Most counts are short and pass the same code, so they would
/// otherwise spend their time on translations. A clone is empty, because it belongs to another host.
#[derive(Default)]
pub(crate) struct KeptStepper(Option<Box<Stepper>>);

impl Clone for KeptStepper {
    fn clone(&self) -> KeptStepper {
        KeptStepper(None)
    }
}

impl Stepper {
    fn new(memory: Memory, is_single: bool) -> Stepper {
        Stepper {
            translator: Translator::new(memory, is_single),
            translations: Vec::new(),
            indexes: BTreeMap::new(),
            recent: vec![0; RECENT_BLOCKS],
            epoch: 0,
            translated: 0,
            is_single,
        }
    }

    /// The index of the latest translation at an address.
    #[inline]
    fn find(&mut self, start: u64) -> Option<usize> {
        let recent = &mut self.recent[start as usize % RECENT_BLOCKS];
        if self.translations.get(*recent as usize)?.start != start {
            *recent = *self.indexes.get(&start)?;
        }
        Some(*recent as usize)
    }
}

impl Kernel {
    /// Lends the stepper of the running program to `action`, which may only run steps.
    pub(crate) fn with_stepper<T>(
        &mut self,
        action: impl FnOnce(&mut Kernel, &mut Stepper) -> T,
    ) -> T {
        let kept = self.space.stepper.0.take();
        let mut stepper = kept.unwrap_or_else(|| Box::new(Stepper::new(self.memory, false)));
        stepper.epoch += 1;
        let result = action(self, &mut stepper);
        self.space.stepper.0 = (stepper.translated <= KEPT_BLOCKS_MAX).then_some(stepper);
        result
    }

    /// A stepper that stops after each step. It leaves the vector state to real steps, so that is always saved in the
    /// same way.
    pub(crate) fn single_stepper(&mut self) -> Stepper {
        // The new one overwrites its copies.
        self.space.stepper.0 = None;
        Stepper::new(self.memory, true)
    }

    /// Runs some instructions of the current thread, and counts at most `steps_max` steps. No tick interrupts them, and
    /// they end before a breakpoint. Also returns their trap, unless that is [`Trap::Step`] and the stepper may go on.
    #[inline(always)]
    pub(crate) fn run_steps(
        &mut self,
        stepper: &mut Stepper,
        steps_max: u32,
        reserved: &[u64],
    ) -> (Steps, Option<Trap>) {
        if !self.is_debugged()
            && let Some(steps) = self.run_block(stepper, steps_max)
        {
            return (steps, None);
        }
        self.run_other_step(stepper, reserved)
    }

    /// Runs an instruction that has no block.
    #[inline(never)]
    fn run_other_step(&mut self, stepper: &mut Stepper, reserved: &[u64]) -> (Steps, Option<Trap>) {
        // A real step can pass a probe, which is then removed.
        stepper.epoch += 1;
        if !self.is_debugged()
            && let Some(call) = self.threads.current().context.take_jump_to_kernel(self.memory)
        {
            return (Steps::one(true), Some(call));
        }
        let before = self.threads.current().context.registers.pc();
        let trap = Some(self.run_code(true, reserved)).filter(|it| !matches!(it, Trap::Step));
        (Steps::one(self.threads.current().context.registers.pc() != before), trap)
    }

    fn run_block(&mut self, stepper: &mut Stepper, steps_max: u32) -> Option<Steps> {
        let start = self.threads.current().context.registers.pc();
        let found = stepper.find(start);
        let is_current = |index: &usize| {
            let known = &stepper.translations[*index];
            // Compilers at run time change code without a call.
            let is_unchanged = || self.memory.read(Pointer::new(start)) == Ok(known.source);
            known.epoch == stepper.epoch && (known.is_constant || is_unchanged())
        };
        let index = found.filter(is_current).or_else(|| self.update_translation(stepper, start))?;
        let block = &stepper.translations[index].block;
        block.run(&mut self.threads.current().context, self.memory, steps_max)
    }

    /// Translates the code at an address if it is new or has changed, and returns the index of its translation.
    #[inline(never)]
    fn update_translation(&self, stepper: &mut Stepper, start: u64) -> Option<usize> {
        let source: Source = self.memory.read(Pointer::new(start)).ok()?;
        let region = self.space.region_at(Pointer::new(start));
        let region = region.filter(|it| it.protection & libc::PROT_EXEC != 0)?;
        let room = region.pages.end().min(PROGRAM_AREA.end).saturating_sub(start);
        let length = source.len().min(room as usize);
        // Another mapping may let the program write to shared memory, and to its own files.
        let is_constant = !region.is_writable() && !region.is_shared && region.own_file.is_none();
        let (epoch, found) = (stepper.epoch, stepper.find(start));
        if let Some(known) = found.map(|index| &mut stepper.translations[index])
            && (known.length, known.source) == (length, source)
        {
            (known.epoch, known.is_constant) = (epoch, is_constant);
            return found;
        }
        let Some(block) = stepper.translator.translate(start, &source[..length]) else {
            *stepper = Stepper::new(self.memory, stepper.is_single);
            return None;
        };
        stepper.translated = stepper.translated.saturating_add(1);
        let new = Translation { start, epoch, is_constant, block, length, source };
        match found {
            Some(index) => stepper.translations[index] = new,
            None => {
                stepper.indexes.insert(start, stepper.translations.len() as u32);
                stepper.translations.push(new);
            }
        }
        stepper.find(start)
    }
}
