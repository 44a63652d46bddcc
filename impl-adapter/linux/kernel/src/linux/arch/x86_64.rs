//! The kernel on x86-64.

pub(crate) mod blocks;
pub(crate) mod gdb;
pub(crate) mod instructions;
pub(crate) mod random_instructions;
pub(crate) mod shortcuts;
pub(crate) mod signal_frames;

use crate::linux::calls::system::PROCESSORS;
use crate::linux::files::Status;
use crate::linux::{CallResult, Kernel, fail, unsupported};
use framehop::x86_64::{CacheX86_64, UnwindRegsX86_64, UnwinderX86_64};
use libc::EINVAL;
use schism_linux_trap::{Context, Fault, Memory, Plain, Pointer, Registers};

/// The system calls and the flag that aarch64 lacks.
pub(crate) use libc::{
    MAP_32BIT, SYS_access, SYS_alarm, SYS_arch_prctl, SYS_chmod, SYS_chown, SYS_creat, SYS_dup2,
    SYS_epoll_create, SYS_epoll_wait, SYS_eventfd, SYS_fork, SYS_futimesat, SYS_getdents,
    SYS_getpgrp, SYS_inotify_init, SYS_lchown, SYS_link, SYS_lstat, SYS_mkdir, SYS_mknod, SYS_open,
    SYS_pause, SYS_pipe, SYS_poll, SYS_readlink, SYS_rename, SYS_rmdir, SYS_select, SYS_signalfd,
    SYS_stat, SYS_symlink, SYS_time, SYS_unlink, SYS_utime, SYS_utimes, SYS_vfork,
};

/// The machine of uname(2), and `AT_PLATFORM` of getauxval(3).
pub(crate) const NAME: &str = "x86_64";
pub(crate) const ELF_MACHINE: u16 = libc::EM_X86_64;
/// The number of words between the fields of `struct epoll_event`.
pub(crate) const EPOLL_PADDING: usize = 0;
/// The number of words of each time in `struct semid_ds`.
pub(crate) const SEMAPHORE_TIME_WORDS: usize = 2;

/// The instruction `int3`.
pub(crate) const BREAKPOINT: u8 = 0xcc;
/// The position in an instruction of the byte that a breakpoint replaces.
pub(crate) const BREAKPOINT_OFFSET: u64 = 0;
/// The instruction `int 3`, which causes the same signal.
const LONG_BREAKPOINT: [u8; 2] = [0xcd, 0x03];

pub(crate) type Unwinder = UnwinderX86_64<Vec<u8>>;
pub(crate) type UnwindCache = CacheX86_64;

/// `AT_HWCAP` and `AT_HWCAP2`. The second has only FSGSBASE.
pub(crate) const fn features() -> [u64; 2] {
    [0x178b_fbff, 2]
}

/// The place for the child's id and its thread pointer, from the last two arguments of clone(2).
pub(crate) const fn order_clone_arguments(last: [Pointer<u8>; 2]) -> [Pointer<u8>; 2] {
    last
}

/// The `struct stat`.
pub(crate) const fn export_status(status: Status) -> Status {
    Status { created: Plain::ZERO, ..status }
}

pub(crate) const fn is_breakpoint(fault: Fault) -> bool {
    fault.signal == libc::SIGTRAP && fault.code == libc::SI_KERNEL
}

/// The address of the breakpoint after which a thread would continue at `pc`.
pub(crate) const fn breakpoint_before(pc: u64) -> u64 {
    pc - 1
}

/// Takes the byte that a breakpoint would replace, after the one before it.
pub(crate) fn ends_with_breakpoint(code: [u8; 2]) -> bool {
    code[1] == BREAKPOINT || code == LONG_BREAKPOINT
}

/// The vector registers, in a form that is equal if their values are.
pub(crate) fn comparable_vectors(context: &Context) -> Vec<u8> {
    let mut vectors = context.vectors().to_vec();
    // The header only says which registers the processor knows to be unused.
    vectors[512] = 0;
    vectors
}

pub(crate) fn unwind_registers(registers: &Registers) -> UnwindRegsX86_64 {
    UnwindRegsX86_64::new(registers.rip, registers.rsp, registers.rbp)
}

/// Unwinds a function that has not changed the stack, and returns its return address.
pub(crate) fn leave_leaf(registers: &mut UnwindRegsX86_64, memory: Memory) -> Option<u64> {
    let address = memory.read(Pointer::new(registers.sp())).ok()?;
    registers.set_sp(registers.sp() + 8);
    Some(address)
}

/// One paragraph of proc_cpuinfo(5).
pub(crate) fn describe_processor(index: u64) -> String {
    const FLAGS: &str = "fpu tsc cx8 cmov clflush mmx fxsr sse sse2 syscall nx lm constant_tsc pni ssse3 \
                         cx16 sse4_1 sse4_2 popcnt hypervisor lahf_lm";
    format!(
        "processor\t: {index}\nvendor_id\t: Simulated\ncpu family\t: 6\nmodel\t\t: 1\n\
             model name\t: Simulated processor\nstepping\t: 1\ncpu MHz\t\t: 1000.000\n\
             cache size\t: 1024 KB\nphysical id\t: 0\nsiblings\t: {PROCESSORS}\ncore id\t\t: {index}\n\
             cpu cores\t: {PROCESSORS}\nflags\t\t: {FLAGS}\nbogomips\t: 2000.00\ncache_alignment\t: 64\n"
    )
}

impl Kernel {
    /// arch_prctl(2).
    pub(crate) fn sys_arch_prctl(
        &mut self,
        operation: i32,
        pointer: Pointer<u8>,
    ) -> CallResult<u32> {
        const SET_GS: i32 = 0x1001;
        const SET_FS: i32 = 0x1002;
        const GET_FS: i32 = 0x1003;
        const GET_CPUID: i32 = 0x1011;
        const SET_CPUID: i32 = 0x1012;
        let context = &mut self.threads.current().context;
        match operation {
            SET_FS => Ok(context.set_thread_pointer(pointer).and(Ok(0))?),
            GET_FS => Ok(self.memory.write(pointer.cast(), context.thread_pointer()).and(Ok(0))?),
            // The instruction `cpuid` works, and a program cannot disable it.
            GET_CPUID => Ok(1),
            SET_CPUID => fail(libc::ENODEV),
            SET_GS => unsupported("to use the register `gs`"),
            // Programs probe for shadow stacks and matrix registers.
            _ => fail(EINVAL),
        }
    }
}
