//! Counts the instructions of a thread exactly as single steps would, at a small part of their cost.
//!
//! Straight code runs from a copy that jumps back to the kernel, and the kernel carries out the branches. The program's
//! own code stays as it is. Anything else, such as a call, a breakpoint or an instruction that fails, gets a real step.

use super::random_instructions::register;
use crate::linux::Kernel;
use iced_x86::{
    Code, ConditionCode, CpuidFeature, Decoder, DecoderOptions, FlowControl, Instruction,
    InstructionInfoFactory, Mnemonic, OpKind, Register,
};
use schism_linux_trap::{
    CodeBuffer, Context, CopiedCode, Memory, PROGRAM_AREA, Pointer, Registers, Trap, UsedState,
};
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
    fn one(has_moved: bool) -> Steps {
        Steps { all: 1, instructions: has_moved.into() }
    }
}

enum Block {
    Straight {
        copy: CopiedCode,
        /// Bit n is set if an instruction ends with byte n.
        ends: u64,
        /// The register that stands for `rip`, in a block of one instruction.
        base: Option<Register>,
    },
    /// An instruction that repeats `rcx` times.
    Repeated(CopiedCode),
    Other(Instruction),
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
    buffer: CodeBuffer,
    translations: Vec<Translation>,
    /// The index of the latest translation at each address.
    indexes: BTreeMap<u64, u32>,
    /// A cache of those, by the low bits of the address.
    recent: Vec<u32>,
    /// Changes whenever the kernel may have changed the program's code or mappings.
    epoch: u64,
    /// The number of blocks so far, including those that were replaced.
    translated: u32,
    info: InstructionInfoFactory,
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

/// Whether an instruction goes on with the next one, and does the same in a copy as in a single step.
fn is_straight(instruction: &Instruction) -> bool {
    use Mnemonic::{Popf, Popfq, Pushf, Pushfq};
    // The x87 unit remembers the address of its last instruction.
    let is_x87 = |feature: &CpuidFeature| {
        matches!(feature, CpuidFeature::FPU | CpuidFeature::FPU287 | CpuidFeature::FPU387)
    };
    instruction.flow_control() == FlowControl::Next
        && !matches!(instruction.mnemonic(), Popf | Popfq | Pushf | Pushfq)
        && !instruction.cpuid_features().iter().any(is_x87)
        && !(instruction.is_string_instruction()
            && (instruction.has_rep_prefix() || instruction.has_repne_prefix()))
}

/// Whether an instruction may use the floating-point or vector state.
fn uses_vectors(instruction: &Instruction) -> bool {
    use CpuidFeature::*;
    const INTEGER_FEATURES: [CpuidFeature; 11] = [
        X64,
        INTEL386,
        INTEL8086,
        INTEL186,
        INTEL486,
        CMOV,
        MULTIBYTENOP,
        CET_IBT,
        BMI1,
        BMI2,
        POPCNT,
    ];
    instruction.mnemonic() == Mnemonic::Wait
        || !instruction.cpuid_features().iter().all(|it| INTEGER_FEATURES.contains(it))
}

fn used_state(instruction: &Instruction) -> UsedState {
    let mut operands = (0..instruction.op_count()).map(|index| instruction.op_register(index));
    if uses_vectors(instruction) {
        UsedState::Vectors
    } else if instruction.segment_prefix() == Register::FS
        || instruction.mnemonic() == Mnemonic::Lfs
        || operands.any(|register| register == Register::FS)
    {
        UsedState::ThreadPointer
    } else {
        UsedState::Registers
    }
}

/// Whether this is `rep movs` or `rep stos`.
fn fills_memory(instruction: &Instruction) -> bool {
    instruction.has_rep_prefix() && instruction.op0_kind() == OpKind::MemoryESRDI
}

fn is_met(condition: ConditionCode, flags: u64) -> bool {
    let [carry, parity, zero, sign, overflow] = [0, 2, 6, 7, 11].map(|bit| flags >> bit & 1 != 0);
    match condition {
        ConditionCode::None => true,
        ConditionCode::o => overflow,
        ConditionCode::no => !overflow,
        ConditionCode::b => carry,
        ConditionCode::ae => !carry,
        ConditionCode::e => zero,
        ConditionCode::ne => !zero,
        ConditionCode::be => carry || zero,
        ConditionCode::a => !carry && !zero,
        ConditionCode::s => sign,
        ConditionCode::ns => !sign,
        ConditionCode::p => parity,
        ConditionCode::np => !parity,
        ConditionCode::l => sign != overflow,
        ConditionCode::ge => sign == overflow,
        ConditionCode::le => zero || sign != overflow,
        ConditionCode::g => !zero && sign == overflow,
    }
}

fn indirect_target(branch: &Instruction, registers: &mut Registers, memory: Memory) -> Option<u64> {
    let mut value = |name: Register| match name {
        Register::CS | Register::DS | Register::ES | Register::SS => Some(0),
        _ => name.is_gpr64().then(|| *register(registers, name.number() as u8)),
    };
    if branch.op0_kind() == OpKind::Register {
        return value(branch.op0_register());
    }
    memory.read(Pointer::new(branch.virtual_address(0, 0, |name, _, _| value(name))?)).ok()
}

/// Carries out an ordinary branch. Changes nothing and returns `None` for any other instruction, or if it would fail.
fn take_branch(branch: &Instruction, registers: &mut Registers, memory: Memory) -> Option<Steps> {
    let (next, mut stack) = (branch.next_ip(), registers.rsp);
    let target = match branch.code() {
        Code::Jmp_rel8_64 | Code::Jmp_rel32_64 | Code::Call_rel32_64 => branch.near_branch64(),
        Code::Jmp_rm64 | Code::Call_rm64 => indirect_target(branch, registers, memory)?,
        Code::Retnq => {
            stack = stack.wrapping_add(8);
            memory.read(Pointer::new(registers.rsp)).ok()?
        }
        _ if !branch.is_jcc_short_or_near() => return None,
        _ if is_met(branch.condition_code(), registers.flags) => branch.near_branch64(),
        _ => next,
    };
    if target >= PROGRAM_AREA.end {
        return None;
    }
    if branch.mnemonic() == Mnemonic::Call {
        stack = stack.wrapping_sub(8);
        memory.write(Pointer::new(stack), next).ok()?;
    }
    (registers.rip, registers.rsp) = (target, stack);
    Some(Steps::one(target != branch.ip()))
}

impl Block {
    /// Returns `None` if the next instruction needs a real step.
    #[inline]
    fn run(&self, context: &mut Context, memory: Memory, steps_max: u32) -> Option<Steps> {
        let (start, repeats) = (context.registers.rip, context.registers.rcx);
        let steps = match *self {
            Block::Other(ref other) => take_branch(other, &mut context.registers, memory)?,
            Block::Straight { copy, ends, base } => {
                let next = start + u64::from(ends.ilog2()) + 1;
                let swap = |context: &mut Context, value: u64| {
                    let place = register(&mut context.registers, base?.number() as u8);
                    Some(std::mem::replace(place, value))
                };
                let saved = swap(context, next);
                context.run_copy(copy);
                saved.and_then(|value| swap(context, value));
                let left = ends.unbounded_shr((context.registers.rip - start) as u32);
                let all = (ends.count_ones() - left.count_ones()).min(steps_max);
                Steps { all, instructions: all }
            }
            Block::Repeated(copy) => {
                context.run_copy(copy);
                let has_moved = context.registers.rip != start;
                let all = (repeats - context.registers.rcx).max(has_moved.into());
                let instructions = (has_moved && all <= steps_max.into()).into();
                Steps { all: all.min(steps_max.into()) as u32, instructions }
            }
        };
        (steps.all > 0).then_some(steps)
    }
}

impl Stepper {
    fn new(memory: Memory, is_single: bool) -> Stepper {
        Stepper {
            buffer: CodeBuffer::new(memory),
            translations: Vec::new(),
            indexes: BTreeMap::new(),
            recent: vec![0; RECENT_BLOCKS],
            epoch: 0,
            translated: 0,
            info: InstructionInfoFactory::new(),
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

    /// Lets the only instruction of `code` use a free register in place of `rip`, as Linux's uprobes do.
    fn replace_rip(&mut self, code: &mut [u8]) -> Option<Register> {
        const REGISTER_FIELD: u8 = 0x38;
        const WITH_DISPLACEMENT: u8 = 0x80;
        let mut decoder = Decoder::new(64, code, DecoderOptions::NONE);
        let instruction = decoder.decode();
        let mod_rm = decoder.get_constant_offsets(&instruction).displacement_offset() - 1;
        let used = self.info.info(&instruction).used_registers();
        let is_free = |it: &Register| used.iter().all(|one| one.register().full_register() != *it);
        let base = [Register::RSI, Register::RDI, Register::RBP].into_iter().find(is_free)?;
        code[mod_rm] = code[mod_rm] & REGISTER_FIELD | WITH_DISPLACEMENT | base.number() as u8;
        // A prefix may select another register.
        (Decoder::new(64, code, DecoderOptions::NONE).decode().memory_base() == base)
            .then_some(base)
    }

    /// Returns `None` if the buffer is full.
    fn translate(&mut self, start: u64, code: &[u8]) -> Option<Block> {
        let mut decoder = Decoder::with_ip(64, code, start, DecoderOptions::NONE);
        let first = decoder.decode();
        if fills_memory(&first) && !self.is_single {
            return self.buffer.add(&code[..first.len()], used_state(&first)).map(Block::Repeated);
        } else if !is_straight(&first) || self.is_single && uses_vectors(&first) {
            return Some(Block::Other(first));
        }
        let (mut code, mut ends, mut base) = (code.to_vec(), 1_u64 << (first.len() - 1), None);
        let mut state = used_state(&first);
        if first.is_ip_rel_memory_operand() {
            base = self.replace_rip(&mut code[..first.len()]);
            if base.is_none() {
                return Some(Block::Other(first));
            }
        } else if !self.is_single {
            let fits = |it: &Instruction| is_straight(it) && !it.is_ip_rel_memory_operand();
            for next in decoder.iter().take_while(fits) {
                ends |= 1 << (next.next_ip() - start - 1);
                state = state.max(used_state(&next));
            }
        }
        let copy = self.buffer.add(&code[..=ends.ilog2() as usize], state)?;
        Some(Block::Straight { copy, ends, base })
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
        let before = self.threads.current().context.registers.rip;
        let trap = Some(self.run_code(true, reserved)).filter(|it| !matches!(it, Trap::Step));
        (Steps::one(self.threads.current().context.registers.rip != before), trap)
    }

    fn run_block(&mut self, stepper: &mut Stepper, steps_max: u32) -> Option<Steps> {
        let start = self.threads.current().context.registers.rip;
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
        let Some(block) = stepper.translate(start, &source[..length]) else {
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
