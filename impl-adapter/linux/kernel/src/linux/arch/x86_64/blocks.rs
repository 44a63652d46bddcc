//! Divides code into the blocks that the [stepper](crate::linux::pacing::stepper) runs.

use super::random_instructions::register;
use crate::linux::pacing::stepper::Steps;
use iced_x86::{
    Code, ConditionCode, CpuidFeature, Decoder, DecoderOptions, FlowControl, Instruction,
    InstructionInfoFactory, Mnemonic, OpKind, Register,
};
use schism_linux_trap::{
    CodeBuffer, Context, CopiedCode, Memory, PROGRAM_AREA, Pointer, Registers, UsedState,
};

pub(crate) enum Block {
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

pub(crate) struct Translator {
    buffer: CodeBuffer,
    info: InstructionInfoFactory,
    /// Whether each block is one step.
    is_single: bool,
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
    pub(crate) fn run(
        &self,
        context: &mut Context,
        memory: Memory,
        steps_max: u32,
    ) -> Option<Steps> {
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

impl Translator {
    pub(crate) fn new(memory: Memory, is_single: bool) -> Translator {
        Translator {
            buffer: CodeBuffer::new(memory),
            info: InstructionInfoFactory::new(),
            is_single,
        }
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
    pub(crate) fn translate(&mut self, start: u64, code: &[u8]) -> Option<Block> {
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
