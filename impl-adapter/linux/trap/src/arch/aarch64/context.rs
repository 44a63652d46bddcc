//! Runs the threads of a program as coroutines of its kernel. A thread is its saved registers. It enters the kernel
//! through a real signal, or by a jump.
//!
//! A jump needs a register for its target. So a thread continues through sigreturn(2), unless `x16` has that value.

use super::assembly::{COPY_SIZE, copy_until_fault, jump_to, kept_registers};
use super::registers::Registers;
use super::steps::{self, BREAKPOINT, SystemRegister};
use crate::traps::{TICKS, catch_signals};
use crate::{
    CopiedCode, Errno, Fault, Memory, OneThread, PROGRAM_AREA, Plain, Pointer, Trap, UsedState,
    bytes_of, code_buffer, host, sharing,
};
use libc::{SIGBUS, SIGILL, SIGSEGV, SIGSYS, SIGVTALRM, c_int};
use std::arch::{asm, naked_asm};
use std::io;
use std::marker::PhantomData;
use std::mem::offset_of;
use std::sync::atomic::{AtomicPtr, AtomicU64, Ordering::Relaxed};

const CONDITION_FLAGS: u64 = 0xf000_0000;
/// The flag SSBS, with which Linux starts programs. Without it, loads wait for earlier stores.
const SPECULATION_FLAG: u64 = 1 << 12;
/// The records of a signal frame begin with these numbers and their sizes; see `asm/sigcontext.h` of Linux.
const VECTORS_RECORD: [u32; 2] = [0x4650_8001, VECTORS_SIZE as u32];
const SCALABLE_RECORD: [u32; 2] = [0x5356_4501, SCALABLE_SIZE as u32];
const SYNDROME_RECORD: [u32; 2] = [0x4553_5201, 16];
const VECTORS_SIZE: usize = 528;
/// With the shortest length of SVE.
const SCALABLE_SIZE: usize = 576;
/// `mrs x16, tpidr_el0` and `msr tpidr_el0, x16`. A copy keeps `x16` there while that holds the target of a jump.
const TAKE_SCRATCH: u32 = 0xd53b_d050;
const STORE_SCRATCH: u32 = 0xd51b_d050;
const JUMP_TO_X16: u32 = 0xd61f_0200;

/// The state of a thread that does not run. It begins like a signal frame of Linux.
#[derive(Clone)]
#[repr(C, align(16))]
pub struct Context {
    /// `siginfo_t` and the start of `ucontext_t`. Only the stack for signals is set.
    head: [u64; 39],
    /// The general registers.
    pub registers: Registers,
    padding: u64,
    vectors: [u8; VECTORS_SIZE],
    /// The record with the registers of SVE, if the thread uses them. Zeros end the list of records.
    scalable: [u8; SCALABLE_SIZE + 16],
    pub(super) thread_pointer: u64,
    /// It has no effect, since programs learn of `rndr` only from their kernel.
    pub hides_random_instructions: bool,
    /// The state that a jump switches for the thread. For the rest, the processor keeps that of the kernel.
    switched: UsedState,
    /// The instruction of the last [`Trap::ReadCounter`].
    reading: u32,
    trap: Trap,
    one_thread: OneThread,
}

static CURRENT: AtomicPtr<Context> = AtomicPtr::new(std::ptr::null_mut());
static KERNEL_STACK: AtomicU64 = AtomicU64::new(0);
static KERNEL_THREAD_POINTER: AtomicU64 = AtomicU64::new(0);
/// The start and the size of the stack for signals.
static SIGNAL_STACK: [AtomicU64; 2] = [const { AtomicU64::new(0) }; 2];

impl Context {
    /// The first thread of a program.
    pub fn new(_: Memory, entry: Pointer<u8>, stack: Pointer<u8>) -> Box<Context> {
        let mut head = [0; 39];
        [head[18], head[20]] = SIGNAL_STACK.each_ref().map(|it| it.load(Relaxed));
        let mut context = Box::new(Context {
            head,
            registers: Registers { next: entry.address(), stack: stack.address(), ..Plain::ZERO },
            padding: 0,
            vectors: Plain::ZERO,
            scalable: Plain::ZERO,
            thread_pointer: 0,
            hides_random_instructions: false,
            switched: UsedState::Vectors,
            reading: 0,
            trap: Trap::Step,
            one_thread: PhantomData,
        });
        context.set_vectors(&[]);
        context
    }

    /// The address of the thread's local storage.
    pub const fn thread_pointer(&self) -> Pointer<u8> {
        Pointer::new(self.thread_pointer)
    }

    /// It cannot fail here.
    pub const fn set_thread_pointer(&mut self, pointer: Pointer<u8>) -> Result<(), Errno> {
        self.thread_pointer = pointer.address();
        Ok(())
    }

    /// Sets the result of a [`Trap::ReadCounter`].
    pub fn set_counter(&mut self, counter: u64) {
        self.registers.set(self.reading, counter);
    }

    /// The floating-point and vector registers, as a `struct fpsimd_context`.
    pub fn vectors(&self) -> &[u8] {
        &self.vectors
    }

    /// Takes the result of [`Context::vectors`], without its header.
    ///
    /// # Panics
    /// There are more bytes.
    pub fn set_vectors(&mut self, bytes: &[u8]) {
        self.vectors[..bytes.len()].copy_from_slice(bytes);
        self.vectors[..8].copy_from_slice(bytes_of(&VECTORS_RECORD));
    }

    /// Runs the thread until it needs its kernel. This [trusts the program](crate#trust) not to write to the
    /// kernel's memory.
    pub fn resume(&mut self) -> Trap {
        steps::end_reservation();
        let mut repeated = None;
        loop {
            let next = self.registers.next;
            if next >= PROGRAM_AREA.end {
                return failed_fetch(next);
            }
            self.switch_to_thread();
            let Trap::Fault(fault) = self.trap else {
                if matches!(self.trap, Trap::Call { is_slow: false }) {
                    self.end_jump();
                }
                return self.trap;
            };
            let next = self.registers.next;
            let Ok(word) = Memory(PhantomData).read(Pointer::new(next)) else { return self.trap };
            match self.explain(fault, word) {
                // The test may have removed a breakpoint from the file, even while the processor has it in a cache.
                Trap::Fault(Fault { signal: SIGILL, details: [_, 0], .. })
                    if repeated != Some(next) =>
                {
                    // SAFETY: the instruction was just read.
                    unsafe { super::publish_code(next..next + 4) };
                    repeated = Some(next);
                }
                trap => return trap,
            }
        }
    }

    /// The meaning of a fault of this instruction. The second detail of a fault is 1 for a [`BREAKPOINT`].
    pub(super) fn explain(&mut self, fault: Fault, word: u32) -> Trap {
        let is_forbidden =
            fault.signal == SIGILL || (fault.signal, fault.code) == (SIGSEGV, libc::SI_KERNEL);
        if fault.signal == SIGILL && word.to_le_bytes()[3] == BREAKPOINT {
            return Trap::Fault(Fault { details: [0, 1], ..fault });
        }
        match is_forbidden.then(|| emulate(&mut self.registers, word)).flatten() {
            Some(SystemRegister::Counter) => {
                self.reading = word;
                Trap::ReadCounter
            }
            Some(_) => Trap::Step,
            None => Trap::Fault(fault),
        }
    }

    /// Runs a copy of the thread's next instructions, which must be [straight](crate::is_straight). The thread stops
    /// after them, or before one that fails. No tick interrupts them.
    pub fn run_copy(&mut self, copy: CopiedCode) {
        let Registers { next: original, general, .. } = &mut self.registers;
        let original = std::mem::replace(original, copy.start);
        let scratch = std::mem::replace(&mut general[16], copy.start);
        let thread_pointer = std::mem::replace(&mut self.thread_pointer, scratch);
        (self.switched, self.trap) = (copy.state, Trap::Call { is_slow: false });
        // SAFETY: as in `switch_to_thread`.
        unsafe { enter(self, true) };
        self.switched = UsedState::Vectors;
        let scratch = std::mem::replace(&mut self.thread_pointer, thread_pointer);
        let registers = &mut self.registers;
        if matches!(self.trap, Trap::Call { .. }) {
            (registers.general[16], registers.next) = (scratch, original + copy.length);
        } else {
            registers.next = original + (registers.next - (copy.start + 4));
        }
    }

    /// Carries out the next instruction if it is the jump of [`jump_to_kernel`].
    pub fn take_jump_to_kernel(&mut self, memory: Memory) -> Option<Trap> {
        let is_next = self.registers.general[16] == by_jump as *const () as u64
            && memory.read(Pointer::new(self.registers.next)) == Ok(JUMP_TO_X16);
        is_next.then(|| {
            steps::end_reservation();
            self.end_jump();
            Trap::Call { is_slow: false }
        })
    }

    /// Lets the thread continue after the code of [`jump_to_kernel`], by a jump. No function keeps the state of SVE.
    fn end_jump(&mut self) {
        let back = self.registers.general[17];
        (self.registers.next, self.registers.general[16]) = (back, back);
        self.scalable[..8].fill(0);
    }

    /// Runs the thread, and returns why it has stopped.
    pub(super) fn switch_to_thread(&mut self) -> Trap {
        let jumps = self.registers.general[16] == self.registers.next && self.scalable[0] == 0;
        self.registers.flags = self.registers.flags & CONDITION_FLAGS | SPECULATION_FLAG;
        self.trap = Trap::Call { is_slow: false };
        // SAFETY: the frame is valid, and this is the kernel's only thread. The program is trusted, as the
        // documentation of the crate says.
        unsafe { enter(self, jumps) };
        self.trap
    }

    /// Takes the state of the thread from a real signal frame.
    ///
    /// # Safety
    /// `records` must be the first record of that frame.
    unsafe fn save(&mut self, registers: &Registers, mut records: *const u8, fault: &mut Fault) {
        self.registers = Registers { flags: registers.flags & CONDITION_FLAGS, ..*registers };
        // A copy has not changed the state of SVE, which the processor did not have.
        let is_copy = (code_buffer::addresses().start + code_buffer::STEP_SIZE
            ..code_buffer::addresses().end)
            .contains(&registers.next);
        if !is_copy {
            self.scalable[..8].fill(0);
        }
        loop {
            // SAFETY: each record is aligned and has its size, and one of size 0 ends the list.
            let (head, record) = unsafe {
                let head = *records.cast::<[u32; 2]>();
                (head, std::slice::from_raw_parts(records, head[1] as usize))
            };
            match head {
                [_, 0] => return,
                VECTORS_RECORD if self.switched == UsedState::Vectors => self.set_vectors(record),
                SCALABLE_RECORD if !is_copy => {
                    self.scalable[..SCALABLE_SIZE].copy_from_slice(record);
                }
                SYNDROME_RECORD => fault.details[0] = crate::from_bytes(&record[8..]).unwrap_or(0),
                _ => {}
            }
            records = record.as_ptr_range().end;
        }
    }
}

/// The trap of a thread that cannot fetch its instruction.
pub(super) const fn failed_fetch(address: u64) -> Trap {
    Trap::Fault(Fault { signal: SIGSEGV, code: 1, address: Pointer::new(address), details: [0; 2] })
}

/// Carries out an instruction that reads the counter or its frequency. The counter reads 0, and counts nanoseconds.
fn emulate(registers: &mut Registers, word: u32) -> Option<SystemRegister> {
    let register = SystemRegister::read_by(word)?;
    match register {
        SystemRegister::Counter => registers.set(word, 0),
        SystemRegister::Frequency => registers.set(word, 1_000_000_000),
        SystemRegister::Random => return None,
    }
    registers.next += 4;
    Some(register)
}

/// Machine code for a function, which acts like `svc` without the cost of a signal. It changes `x16` and `x17`, and has
/// 20 bytes, which must end at `_back`.
pub fn jump_to_kernel(_back: Pointer<u8>) -> Vec<u8> {
    // adr x17, back
    [&0x1000_00b1_u32.to_le_bytes()[..], &jump_to(by_jump as *const () as u64)].concat()
}

/// The code that a [`CopiedCode`] has before and after its instructions.
pub(crate) fn around_copy() -> [Vec<u8>; 2] {
    let exit = [&STORE_SCRATCH.to_le_bytes()[..], &jump_to(by_jump as *const () as u64)].concat();
    [TAKE_SCRATCH.to_le_bytes().into(), exit]
}

/// Stores (`stp`) or loads (`ldp`) all general registers but `x16`, which points to them.
macro_rules! general_registers {
    ($operation:literal) => {
        concat!(
            $operation,
            " x0, x1, [x16]\n",
            $operation,
            " x2, x3, [x16, 16]\n",
            $operation,
            " x4, x5, [x16, 32]\n",
            $operation,
            " x6, x7, [x16, 48]\n",
            $operation,
            " x8, x9, [x16, 64]\n",
            $operation,
            " x10, x11, [x16, 80]\n",
            $operation,
            " x12, x13, [x16, 96]\n",
            $operation,
            " x14, x15, [x16, 112]\n",
            $operation,
            " x17, x18, [x16, 136]\n",
            $operation,
            " x19, x20, [x16, 152]\n",
            $operation,
            " x21, x22, [x16, 168]\n",
            $operation,
            " x23, x24, [x16, 184]\n",
            $operation,
            " x25, x26, [x16, 200]\n",
            $operation,
            " x27, x28, [x16, 216]\n",
            $operation,
            " x29, x30, [x16, 232]",
        )
    };
}

/// Stores (`st1`) or loads (`ld1`) the vector registers, from `x9` on.
macro_rules! vector_registers {
    ($operation:literal) => {
        concat!(
            ".irp range, v0.2d-v3.2d, v4.2d-v7.2d, v8.2d-v11.2d, v12.2d-v15.2d, ",
            "v16.2d-v19.2d, v20.2d-v23.2d, v24.2d-v27.2d, v28.2d-v31.2d\n",
            $operation,
            " {{\\range}}, [x9], 64\n",
            ".endr",
        )
    };
}

/// Runs a thread, and returns when it reaches [`leave`]. If it `jumps`, `x16` must have its address.
#[unsafe(naked)]
unsafe extern "C" fn enter(context: *mut Context, jumps: bool) {
    naked_asm!(
        "sub sp, sp, 160", kept_registers!("stp"),
        "mov x10, sp", "adrp x9, {stack}", "str x10, [x9, :lo12:{stack}]",
        "adrp x9, {current}", "str x0, [x9, :lo12:{current}]",
        "ldr x9, [x0, {thread_pointer}]", "msr tpidr_el0, x9",
        "tbnz w1, 0, 2f",
        "mov sp, x0", "mov x8, {sigreturn}", "svc 0",
        "2:",
        "ldrb w9, [x0, {switched}]", "cmp w9, {all}", "b.ne 3f",
        "add x9, x0, {vectors} + 8", "ldp w10, w11, [x9], 8", "msr fpsr, x10", "msr fpcr, x11",
        vector_registers!("ld1"),
        "3:",
        "add x16, x0, {registers}",
        "ldr x9, [x16, 248]", "mov sp, x9",
        "ldr x9, [x16, 264]", "msr nzcv, x9",
        general_registers!("ldp"),
        "ldr x16, [x16, 128]", "br x16",
        stack = sym KERNEL_STACK,
        current = sym CURRENT,
        sigreturn = const libc::SYS_rt_sigreturn,
        switched = const offset_of!(Context, switched),
        all = const UsedState::Vectors as u8,
        vectors = const offset_of!(Context, vectors),
        registers = const offset_of!(Context, registers),
        thread_pointer = const offset_of!(Context, thread_pointer),
    )
}

/// Saves a thread that has jumped here through `x16`.
#[unsafe(naked)]
unsafe extern "C" fn by_jump() {
    naked_asm!(
        "adrp x16, {current}", "ldr x16, [x16, :lo12:{current}]", "add x16, x16, {registers}",
        general_registers!("stp"),
        "mov x9, sp", "str x9, [x16, 248]",
        "mrs x9, nzcv", "str x9, [x16, 264]",
        "sub x0, x16, {registers}",
        "ldrb w9, [x0, {switched}]", "cmp w9, {all}", "b.ne 2f",
        "add x9, x0, {vectors} + 8", "mrs x10, fpsr", "mrs x11, fpcr", "stp w10, w11, [x9], 8",
        vector_registers!("st1"),
        "2:",
        "b {leave}",
        current = sym CURRENT,
        leave = sym leave,
        switched = const offset_of!(Context, switched),
        all = const UsedState::Vectors as u8,
        vectors = const offset_of!(Context, vectors),
        registers = const offset_of!(Context, registers),
    )
}

/// Returns from [`enter`]. A signal handler may call this, since it has blocked no signal.
#[unsafe(naked)]
unsafe extern "C" fn leave(context: *mut Context) -> ! {
    naked_asm!(
        "mrs x9, tpidr_el0", "str x9, [x0, {thread_pointer}]",
        "adrp x9, {own_pointer}", "ldr x9, [x9, :lo12:{own_pointer}]", "msr tpidr_el0, x9",
        "mrs x9, fpcr", "cbz x9, 2f", "msr fpcr, xzr",
        "2:",
        "adrp x9, {stack}", "ldr x9, [x9, :lo12:{stack}]", "mov sp, x9",
        kept_registers!("ldp"), "add sp, sp, 160",
        "ret",
        stack = sym KERNEL_STACK,
        own_pointer = sym KERNEL_THREAD_POINTER,
        thread_pointer = const offset_of!(Context, thread_pointer),
    )
}

/// It may run with the thread pointer of the program, so it must not use thread-local storage.
unsafe extern "C" fn on_signal(
    signal: c_int,
    info: &libc::siginfo_t,
    frame: *mut libc::ucontext_t,
) {
    // SAFETY: these registers follow each other there, and the signals that use the address have one.
    let (saved, address) = unsafe {
        ((&raw mut (*frame).uc_mcontext.regs).cast::<Registers>(), info.si_addr() as u64)
    };
    // SAFETY: as above.
    let registers = unsafe { &mut *saved };
    let mut fault =
        Fault { signal, code: info.si_code, address: Pointer::new(address), details: [0; 2] };
    TICKS.fetch_add((signal == SIGVTALRM).into(), Relaxed);
    let is_in_buffer = code_buffer::addresses().contains(&registers.next);
    // A call through a wild pointer fails at its target, where the kernel has no code.
    let is_wild = matches!(signal, SIGSEGV | SIGBUS) && address == registers.next;
    let is_in_program =
        registers.next < PROGRAM_AREA.end || is_wild || signal != SIGVTALRM && is_in_buffer;
    // SAFETY: the pointer is null, or was set by `enter`. In the program, the kernel waits there.
    let context = is_in_program.then(|| unsafe { CURRENT.load(Relaxed).as_mut() });
    let Some(context) = context.flatten() else {
        // SAFETY: these are the registers of the instruction that was interrupted.
        return unsafe { on_signal_in_kernel(fault, registers) };
    };
    // SAFETY: the records follow the registers, as in a context, and the kernel waits in `enter`.
    unsafe {
        let records = saved.byte_add(offset_of!(Context, vectors) - offset_of!(Context, registers));
        context.save(registers, records.cast(), &mut fault);
        context.trap = match signal {
            SIGSYS => Trap::Call { is_slow: true },
            SIGVTALRM => Trap::Tick,
            _ => Trap::Fault(fault),
        };
        leave(context)
    }
}

/// # Safety
/// `registers` must be those of the instruction that was interrupted.
unsafe fn on_signal_in_kernel(fault: Fault, registers: &mut Registers) {
    let is_forbidden = fault.code == libc::SI_KERNEL;
    let next = registers.next;
    // SAFETY: if an instruction is forbidden, the processor has fetched it.
    let fetch = || unsafe { *(next as *const u32) };
    match fault.signal {
        SIGVTALRM => {}
        SIGSEGV | SIGBUS if next.wrapping_sub(copy_until_fault as *const () as u64) < COPY_SIZE => {
            (registers.general[0], registers.next) = (1, registers.general[Registers::LINK]);
        }
        // SAFETY: only the allocator of the kernel makes the calls that raise this signal.
        SIGSYS => registers.general[0] = unsafe { sharing::serve_allocator(registers) },
        SIGSEGV if is_forbidden && emulate(registers, fetch()).is_some() => {}
        _ => host::abort("the simulated kernel has crashed\n"),
    }
}

/// Installs the signal handlers, which a fork inherits.
///
/// # Safety
/// The stack must stay valid, and be used for nothing else.
pub(crate) unsafe fn install_handlers(stack: *mut u8, size: usize) -> io::Result<()> {
    let thread_pointer: u64;
    // SAFETY: the instruction only reads. The handler has the signature that `SA_SIGINFO` asks for.
    unsafe {
        asm!("mrs {}, tpidr_el0", out(reg) thread_pointer);
        catch_signals(on_signal as *const () as usize, stack, size)?;
    }
    KERNEL_THREAD_POINTER.store(thread_pointer, Relaxed);
    SIGNAL_STACK[0].store(stack as u64, Relaxed);
    SIGNAL_STACK[1].store(size as u64, Relaxed);
    Ok(())
}
