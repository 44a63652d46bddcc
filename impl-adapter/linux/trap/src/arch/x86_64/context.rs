//! Runs the threads of a program as coroutines of its kernel. A thread is its saved registers. It enters
//! the kernel through a real signal, or by a jump. Nothing is pushed on its stack, which in Go has no room.

use super::assembly::copy_until_fault;
use super::cpuid;
use super::registers::Registers;
use crate::traps::{TICKS, catch_signals};
use crate::{
    CopiedCode, Errno, Fault, Memory, OneThread, PROGRAM_AREA, Plain, Pointer, Trap, UsedState,
    code_buffer, host, sharing,
};
use libc::{SIGBUS, SIGSEGV, SIGSYS, SIGTRAP, SIGVTALRM, c_int};
use std::arch::{asm, naked_asm};
use std::io;
use std::marker::PhantomData;
use std::mem::offset_of;
use std::sync::atomic::{AtomicPtr, AtomicU64, AtomicUsize, Ordering::Relaxed};

/// The flags that a program may change, apart from [`TRAP_FLAG`] and the check of alignment.
const PROGRAM_FLAGS: u64 = 0x20_0cd5;
const FIXED_FLAGS: u64 = 0x202;
const TRAP_FLAG: u64 = 0x100;
/// The parts of `xsave` that are kept: x87, SSE, AVX and AVX-512.
const COMPONENTS: u64 = 0xe7;
const VECTORS_MAX: usize = 2688;
/// The offset of the header of `xsave`. Linux uses the 48 bytes before it.
const HEADER: usize = 512;
const RDTSC: &[u8] = &[0x0f, 0x31];
const RDTSCP: &[u8] = &[0x0f, 0x01, 0xf9];
const CPUID: &[u8] = &[0x0f, 0xa2];
const JUMP_TO_R11: [u8; 3] = [0x41, 0xff, 0xe3];

/// The state of a thread that does not run.
#[derive(Clone)]
#[repr(C, align(64))]
pub struct Context {
    /// In the standard format of `xsave`.
    vectors: [u8; VECTORS_MAX],
    /// The general registers.
    pub registers: Registers,
    /// The base of `fs`.
    thread_pointer: u64,
    /// Whether `cpuid` denies `rdrand`, `rdseed` and `rdpid`, if the processor can trap it.
    pub hides_random_instructions: bool,
    /// The state that is switched for the thread. For the rest, the processor keeps that of the kernel.
    switched: UsedState,
    trap: Trap,
    one_thread: OneThread,
}

static CURRENT: AtomicPtr<Context> = AtomicPtr::new(std::ptr::null_mut());
static KERNEL_STACK: AtomicU64 = AtomicU64::new(0);
static KERNEL_THREAD_POINTER: AtomicU64 = AtomicU64::new(0);
/// The address at which [`enter`] continues a thread.
static TARGET: AtomicU64 = AtomicU64::new(0);
/// The values of `rcx` and `r11` at [`after_copy`].
static AFTER_COPY: [AtomicU64; 2] = [const { AtomicU64::new(0) }; 2];
/// The [`COMPONENTS`] that this processor has, and their size.
static AVAILABLE: AtomicU64 = AtomicU64::new(0);
static VECTORS_SIZE: AtomicUsize = AtomicUsize::new(0);

impl Context {
    /// The first thread of a program.
    pub fn new(_: Memory, entry: Pointer<u8>, stack: Pointer<u8>) -> Box<Context> {
        let registers = Registers { rip: entry.address(), rsp: stack.address(), ..Plain::ZERO };
        let vectors = [0; VECTORS_MAX];
        let mut context = Box::new(Context {
            vectors,
            registers,
            thread_pointer: 0,
            hides_random_instructions: false,
            switched: UsedState::Vectors,
            trap: Trap::Step,
            one_thread: PhantomData,
        });
        context.reset_vectors();
        context
    }

    /// The address of the thread's local storage.
    pub const fn thread_pointer(&self) -> Pointer<u8> {
        Pointer::new(self.thread_pointer)
    }

    /// Fails with `EPERM` for an address outside of user space.
    pub const fn set_thread_pointer(&mut self, pointer: Pointer<u8>) -> Result<(), Errno> {
        if pointer.address() >> 47 != 0 {
            return Err(libc::EPERM);
        }
        self.thread_pointer = pointer.address();
        Ok(())
    }

    /// Sets the result of a [`Trap::ReadCounter`].
    pub const fn set_counter(&mut self, counter: u64) {
        (self.registers.rax, self.registers.rdx) = (counter & 0xffff_ffff, counter >> 32);
    }

    /// The floating-point and vector registers, in the standard format of `xsave`.
    pub fn vectors(&self) -> &[u8] {
        &self.vectors[..VECTORS_SIZE.load(Relaxed)]
    }

    /// Takes the result of [`Context::vectors`], without the bits that the processor would refuse.
    ///
    /// # Panics
    /// There are more bytes than any processor has.
    pub fn set_vectors(&mut self, bytes: &[u8]) {
        self.vectors[..bytes.len()].copy_from_slice(bytes);
        // The upper half of MXCSR.
        self.vectors[26..28].fill(0);
        self.vectors[HEADER - 48..HEADER].fill(0);
        self.vectors[HEADER] &= AVAILABLE.load(Relaxed) as u8;
        self.vectors[HEADER + 1..HEADER + 64].fill(0);
    }

    /// Gives those registers the values with which programs and signal handlers start.
    pub fn reset_vectors(&mut self) {
        self.vectors.fill(0);
        self.vectors[..2].copy_from_slice(&0x37f_u16.to_le_bytes());
        self.vectors[24..28].copy_from_slice(&0x1f80_u32.to_le_bytes());
    }

    /// Runs the thread until it needs its kernel. This [trusts the program](crate#trust) not to write to the
    /// kernel's memory.
    pub fn resume(&mut self) -> Trap {
        self.run(0)
    }

    /// Runs one instruction of the thread. No tick interrupts it. This [trusts the program](crate#trust), too.
    pub fn step(&mut self) -> Trap {
        self.run(TRAP_FLAG)
    }

    /// Runs a copy of the thread's next instructions. The thread stops after them, or before one that fails. No tick
    /// interrupts them.
    #[inline]
    pub fn run_copy(&mut self, copy: CopiedCode) {
        let original = std::mem::replace(&mut self.registers.rip, copy.start);
        self.switched = copy.state;
        self.switch_to_thread(0);
        self.switched = UsedState::Vectors;
        let registers = &mut self.registers;
        if matches!(self.trap, Trap::Call { .. }) {
            [registers.rcx, registers.r11] = AFTER_COPY.each_ref().map(|it| it.load(Relaxed));
            registers.rip = copy.start + copy.length;
        }
        registers.rip = original + (registers.rip - copy.start);
    }

    /// Carries out the next instruction if it is the last one of [`jump_to_kernel`]. A step would cost a signal.
    pub fn take_jump_to_kernel(&mut self, memory: Memory) -> Option<Trap> {
        let registers = &mut self.registers;
        let is_next = registers.r11 == by_jump as *const () as u64
            && memory.read(Pointer::new(registers.rip)) == Ok(JUMP_TO_R11);
        is_next.then(|| {
            registers.flags = registers.flags & PROGRAM_FLAGS | FIXED_FLAGS;
            (registers.rip, registers.r11) = (registers.rcx, registers.flags);
            Trap::Call { is_slow: false }
        })
    }

    #[inline]
    fn switch_to_thread(&mut self, flags: u64) {
        self.registers.flags = self.registers.flags & PROGRAM_FLAGS | FIXED_FLAGS | flags;
        self.trap = Trap::Call { is_slow: false };
        // SAFETY: the vectors and the thread pointer are valid, and this is the kernel's only thread. The
        // program is trusted, as the documentation of the crate says.
        unsafe { enter(self) };
        self.registers.flags = self.registers.flags & PROGRAM_FLAGS | FIXED_FLAGS;
    }

    fn run(&mut self, flags: u64) -> Trap {
        if self.registers.rip >= PROGRAM_AREA.end {
            let address = Pointer::new(self.registers.rip);
            return Trap::Fault(Fault { signal: SIGSEGV, code: 1, address, details: [0x14, 14] });
        }
        self.switch_to_thread(flags);
        match self.trap {
            Trap::Call { .. } => self.registers.r11 = self.registers.flags,
            Trap::Fault(Fault { signal: SIGSEGV, code: libc::SI_KERNEL, .. }) => {
                // SAFETY: the processor has fetched the instruction.
                match unsafe { emulate(&mut self.registers, self.hides_random_instructions) } {
                    Some(CPUID) => return Trap::Step,
                    Some(_) => return Trap::ReadCounter,
                    None => {}
                }
            }
            _ => {}
        }
        self.trap
    }
}

/// Carries out the next instruction if it is one that the runner traps, and returns its code. The
/// counter reads 0.
///
/// # Safety
/// The processor must have fetched the instruction.
unsafe fn emulate(registers: &mut Registers, hides_random: bool) -> Option<&'static [u8]> {
    let next = registers.rip as *const u8;
    // SAFETY: reading ends at the first byte that differs.
    let matches = |(index, byte): (usize, &u8)| unsafe { *next.add(index) == *byte };
    let code = [RDTSC, RDTSCP, CPUID].into_iter().find(|it| it.iter().enumerate().all(matches))?;
    if code == CPUID {
        cpuid::describe_processor(registers, hides_random);
    } else {
        registers.rax = 0;
        registers.rdx = 0;
        if code == RDTSCP {
            registers.rcx = 0;
        }
    }
    registers.rip += code.len() as u64;
    Some(code)
}

/// Machine code that acts like a `syscall` instruction which ends at `back`, without the cost of a signal.
pub fn jump_to_kernel(back: Pointer<u8>) -> Vec<u8> {
    let entry = by_jump as *const () as u64;
    // mov rcx, back; mov r11, entry; jmp r11. The instruction overwrites both registers, too.
    let back = back.address().to_le_bytes();
    [&[0x48, 0xb9][..], &back, &[0x49, 0xbb], &entry.to_le_bytes(), &JUMP_TO_R11].concat()
}

/// The code that a [`CopiedCode`] has before and after its instructions.
pub(crate) fn around_copy() -> [Vec<u8>; 2] {
    // jmp [rip], and the address
    [
        Vec::new(),
        [&[0xff, 0x25, 0, 0, 0, 0][..], &(after_copy as *const () as u64).to_le_bytes()].concat(),
    ]
}

/// Runs a thread, and returns when it reaches [`leave`]. Only `iretq` can set the trap flag for the first
/// instruction, but a jump is faster.
#[unsafe(naked)]
unsafe extern "C" fn enter(context: *mut Context) {
    naked_asm!(
        ".irp register, rbx, rbp, r12, r13, r14, r15", "push \\register", ".endr",
        "mov [rip + {stack}], rsp",
        "mov [rip + {current}], rdi",
        "cmp byte ptr [rdi + {switched}], {middle}", "jb 4f", "je 3f",
        "mov eax, {components}", "xor edx, edx", "xrstor64 [rdi]",
        "3:",
        "mov rax, [rdi + {thread_pointer}]", "wrfsbase rax",
        "4:",
        "add rdi, {registers}",
        "mov rax, [rdi + 128]", "mov [rip + {target}], rax",
        "mov r8, [rdi]", "mov r9, [rdi + 8]", "mov r10, [rdi + 16]", "mov r11, [rdi + 24]",
        "mov r12, [rdi + 32]", "mov r13, [rdi + 40]", "mov r14, [rdi + 48]", "mov r15, [rdi + 56]",
        "mov rsi, [rdi + 72]", "mov rbp, [rdi + 80]", "mov rbx, [rdi + 88]", "mov rdx, [rdi + 96]",
        "mov rax, [rdi + 104]", "mov rcx, [rdi + 112]",
        "test dword ptr [rdi + 136], {trap_flag}",
        "jnz 2f",
        "push qword ptr [rdi + 136]", "popfq",
        "mov rsp, [rdi + 120]", "mov rdi, [rdi + 64]",
        "jmp qword ptr [rip + {target}]",
        "2:",
        "mov eax, ss", "push rax", "push qword ptr [rdi + 120]", "push qword ptr [rdi + 136]",
        "mov eax, cs", "push rax", "push qword ptr [rdi + 128]",
        "mov rax, [rdi + 104]", "mov rdi, [rdi + 64]",
        "iretq",
        stack = sym KERNEL_STACK,
        current = sym CURRENT,
        target = sym TARGET,
        components = const COMPONENTS,
        trap_flag = const TRAP_FLAG,
        switched = const offset_of!(Context, switched),
        middle = const UsedState::ThreadPointer as u8,
        registers = const offset_of!(Context, registers),
        thread_pointer = const offset_of!(Context, thread_pointer),
    )
}

/// Saves a thread that has run the code of [`jump_to_kernel`].
#[unsafe(naked)]
unsafe extern "C" fn by_jump() {
    naked_asm!(
        "mov r11, [rip + {current}]", "lea r11, [r11 + {registers}]",
        "mov [r11], r8", "mov [r11 + 8], r9", "mov [r11 + 16], r10",
        "mov [r11 + 32], r12", "mov [r11 + 40], r13", "mov [r11 + 48], r14", "mov [r11 + 56], r15",
        "mov [r11 + 64], rdi", "mov [r11 + 72], rsi", "mov [r11 + 80], rbp", "mov [r11 + 88], rbx",
        "mov [r11 + 96], rdx", "mov [r11 + 104], rax", "mov [r11 + 112], rcx",
        "mov [r11 + 120], rsp", "mov [r11 + 128], rcx",
        "mov rsp, [rip + {stack}]", "pushfq", "pop qword ptr [r11 + 136]",
        "cmp byte ptr [r11 - {registers} + {switched}], {middle}", "jbe {leave}",
        "mov eax, {components}", "xor edx, edx", "xsave64 [r11 - {registers}]",
        "jmp {leave}",
        stack = sym KERNEL_STACK,
        current = sym CURRENT,
        leave = sym leave,
        switched = const offset_of!(Context, switched),
        middle = const UsedState::ThreadPointer as u8,
        components = const COMPONENTS,
        registers = const offset_of!(Context, registers),
    )
}

/// Saves a thread at the end of a [`CopiedCode`]. Unlike a call, that must keep all registers.
#[unsafe(naked)]
unsafe extern "C" fn after_copy() {
    naked_asm!(
        "mov [rip + {saved}], rcx", "mov [rip + {saved} + 8], r11", "jmp {by_jump}",
        saved = sym AFTER_COPY,
        by_jump = sym by_jump,
    )
}

/// Returns from [`enter`]. A signal handler may call this, since it has blocked no signal.
#[unsafe(naked)]
unsafe extern "C" fn leave() -> ! {
    naked_asm!(
        "mov rsp, [rip + {stack}]", "mov r11, [rip + {current}]",
        "cmp byte ptr [r11 + {switched}], {middle}", "jb 2f",
        "rdfsbase rax", "mov [r11 + {thread_pointer}], rax",
        "mov rax, [rip + {own_pointer}]", "wrfsbase rax",
        "push 0x1f80", "ldmxcsr [rsp]", "pop rax",
        "2:",
        "cld",
        ".irp register, r15, r14, r13, r12, rbp, rbx", "pop \\register", ".endr",
        "ret",
        stack = sym KERNEL_STACK,
        current = sym CURRENT,
        own_pointer = sym KERNEL_THREAD_POINTER,
        switched = const offset_of!(Context, switched),
        middle = const UsedState::ThreadPointer as u8,
        thread_pointer = const offset_of!(Context, thread_pointer),
    )
}

/// It may run with the thread pointer of the program, so it must not use thread-local storage.
unsafe extern "C" fn on_signal(
    signal: c_int,
    info: &libc::siginfo_t,
    frame: &mut libc::ucontext_t,
) {
    const ARCHITECTURE: u32 = 0xc000_003e;
    let saved = &mut frame.uc_mcontext;
    let details = [libc::REG_ERR, libc::REG_TRAPNO].map(|index| saved.gregs[index as usize] as u64);
    // SAFETY: the array begins with these registers, and the signals that use the address have one.
    let (registers, address) =
        unsafe { (&mut *saved.gregs.as_mut_ptr().cast::<Registers>(), info.si_addr() as u64) };
    let fault = Fault { signal, code: info.si_code, address: Pointer::new(address), details };
    let is_step = signal == SIGTRAP && info.si_code == libc::TRAP_TRACE;
    TICKS.fetch_add((signal == SIGVTALRM).into(), Relaxed);
    let is_in_program = registers.rip < PROGRAM_AREA.end
        || signal != SIGVTALRM && code_buffer::addresses().contains(&registers.rip);
    // SAFETY: the pointer is null, or was set by `enter`. In the program, the kernel waits there.
    let context = is_in_program.then(|| unsafe { CURRENT.load(Relaxed).as_mut() });
    let Some(context) = context.flatten() else {
        // SAFETY: these are the registers of the instruction that was interrupted.
        return unsafe { on_signal_in_kernel(fault, is_step, registers) };
    };
    if signal == SIGVTALRM && registers.flags & TRAP_FLAG != 0 {
        return;
    }
    context.trap = match signal {
        // SAFETY: `si_arch` has this offset.
        SIGSYS if unsafe { *std::ptr::from_ref(info).cast::<u32>().add(7) } != ARCHITECTURE => {
            Trap::ForeignCall
        }
        SIGSYS => Trap::Call { is_slow: true },
        SIGVTALRM => Trap::Tick,
        _ if is_step => Trap::Step,
        _ => Trap::Fault(fault),
    };
    context.registers = *registers;
    // SAFETY: Linux has saved all components there, and the kernel waits in `enter`.
    unsafe {
        if context.switched == UsedState::Vectors {
            let size = VECTORS_SIZE.load(Relaxed);
            context.set_vectors(std::slice::from_raw_parts(saved.fpregs.cast(), size));
        }
        leave()
    }
}

/// # Safety
/// `registers` must be those of the instruction that was interrupted.
unsafe fn on_signal_in_kernel(fault: Fault, is_step: bool, registers: &mut Registers) {
    let is_forbidden = fault.code == libc::SI_KERNEL;
    match fault.signal {
        SIGVTALRM => {}
        // The step has reached `by_jump`.
        SIGTRAP if is_step => registers.flags &= !TRAP_FLAG,
        SIGSEGV | SIGBUS if registers.rip == copy_until_fault as *const () as u64 => {
            registers.rip += 2;
        }
        // SAFETY: only the allocator of the kernel makes the calls that raise this signal.
        SIGSYS => registers.rax = unsafe { sharing::serve_allocator(registers) },
        // SAFETY: with this code, the processor has fetched the instruction.
        SIGSEGV if is_forbidden && unsafe { emulate(registers, false) }.is_some() => {}
        // A call through a wild pointer fails at its target, where the kernel has no code.
        SIGSEGV if fault.address.address() == registers.rip => {
            // SAFETY: only a program makes such a call, so the kernel waits in `enter`.
            if let Some(context) = unsafe { CURRENT.load(Relaxed).as_mut() } {
                context.registers = *registers;
                context.trap = Trap::Fault(fault);
                // SAFETY: as above.
                unsafe { leave() }
            }
        }
        _ => host::abort("the simulated kernel has crashed\n"),
    }
}

/// Installs the signal handlers, which a fork inherits.
///
/// # Safety
/// The stack must stay valid, and be used for nothing else.
pub(crate) unsafe fn install_handlers(stack: *mut u8, size: usize) -> io::Result<()> {
    let (thread_pointer, enabled): (u64, u32);
    // SAFETY: the runner has checked that the processor has these instructions. The handler has the
    // signature that `SA_SIGINFO` asks for.
    unsafe {
        asm!("rdfsbase {}", out(reg) thread_pointer);
        asm!("xgetbv", in("ecx") 0, out("eax") enabled, out("edx") _);
        catch_signals(on_signal as *const () as usize, stack, size)?;
    }
    let available = u64::from(enabled) & COMPONENTS;
    #[allow(unused_unsafe, reason = "the function is safe only in newer versions of Rust")]
    // SAFETY: each processor of this architecture has the instruction.
    let last = unsafe { std::arch::x86_64::__cpuid_count(0xd, available.ilog2()) };
    let size = if available > 3 { (last.ebx + last.eax) as usize } else { HEADER + 64 };
    KERNEL_THREAD_POINTER.store(thread_pointer, Relaxed);
    AVAILABLE.store(available, Relaxed);
    VECTORS_SIZE.store(size.min(VECTORS_MAX), Relaxed);
    Ok(())
}
