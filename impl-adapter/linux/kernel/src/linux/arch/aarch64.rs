//! The kernel on arm64.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

pub(crate) mod blocks;
pub(crate) mod gdb;
pub(crate) mod instructions;
pub(crate) mod random_instructions;
pub(crate) mod shortcuts;
pub(crate) mod signal_frames;

use crate::linux::calls::clock::Timespec;
use crate::linux::files::Status;
use crate::linux::{CallResult, Kernel, fail};
use framehop::aarch64::{CacheAarch64, UnwindRegsAarch64, UnwinderAarch64};
use schism_linux_trap::{Context, Fault, Memory, Plain, Pointer, Registers, plain_struct};

pub(crate) use schism_linux_trap::BREAKPOINT;

/// Gives each system call that arm64 lacks a number that no program can call, since those have 32 bits.
macro_rules! missing_calls {
    ($($name:ident),* $(,)?) => {
        #[expect(non_camel_case_types, reason = "libc names the calls")]
        enum MissingCall { $($name),* }
        $(pub(crate) const $name: i64 = (1 << 32) + MissingCall::$name as i64;)*
    };
}
missing_calls! {
    SYS_access, SYS_alarm, SYS_arch_prctl, SYS_chmod, SYS_chown, SYS_creat,
    SYS_dup2, SYS_epoll_create, SYS_epoll_wait, SYS_eventfd, SYS_fork, SYS_futimesat,
    SYS_getdents, SYS_getpgrp, SYS_inotify_init, SYS_lchown, SYS_link, SYS_lstat,
    SYS_mkdir, SYS_mknod, SYS_open, SYS_pause, SYS_pipe, SYS_poll,
    SYS_readlink, SYS_rename, SYS_rmdir, SYS_select, SYS_signalfd, SYS_stat,
    SYS_symlink, SYS_time, SYS_unlink, SYS_utime, SYS_utimes, SYS_vfork,
}
/// Programs for arm64 have no name for this flag.
pub(crate) const MAP_32BIT: i32 = 0x40;

/// The machine of uname(2), and `AT_PLATFORM` of getauxval(3).
pub(crate) const NAME: &str = "aarch64";
pub(crate) const ELF_MACHINE: u16 = libc::EM_AARCH64;
/// The number of words between the fields of `struct epoll_event`.
pub(crate) const EPOLL_PADDING: usize = 1;
/// The number of words of each time in `struct semid_ds`.
pub(crate) const SEMAPHORE_TIME_WORDS: usize = 1;
/// The position in an instruction of the byte that a breakpoint replaces.
pub(crate) const BREAKPOINT_OFFSET: u64 = 3;
/// The features that programs learn of, by their bits in `AT_HWCAP`. Without the others, libraries use neither the
/// identity of the real processor nor its random numbers.
const FEATURES: [(u32, &str); 8] = [
    (0, "fp"),
    (1, "asimd"),
    (3, "aes"),
    (4, "pmull"),
    (5, "sha1"),
    (6, "sha2"),
    (7, "crc32"),
    (8, "atomics"),
];

pub(crate) type Unwinder = UnwinderAarch64<Vec<u8>>;
pub(crate) type UnwindCache = CacheAarch64;

plain_struct! {
    /// `struct stat`.
    pub(crate) struct ExportedStatus {
        device: u64,
        inode: u64,
        mode: u32,
        links: u32,
        user: u32,
        group: u32,
        represented_device: u64,
        padding: u64,
        size: u64,
        /// It has 32 bits, and padding follows.
        block_size: u64,
        sectors: u64,
        times: [Timespec; 3],
        unused: u64,
    }
}

fn real_features() -> impl Iterator<Item = (u32, &'static str)> {
    FEATURES.into_iter().filter(|(bit, _)| schism_linux_trap::real_features() >> bit & 1 != 0)
}

/// `AT_HWCAP` and `AT_HWCAP2`.
pub(crate) fn features() -> [u64; 2] {
    [real_features().map(|(bit, _)| 1 << bit).sum(), 0]
}

/// The place for the child's id and its thread pointer, from the last two arguments of clone(2).
pub(crate) const fn order_clone_arguments([storage, word]: [Pointer<u8>; 2]) -> [Pointer<u8>; 2] {
    [word, storage]
}

pub(crate) const fn export_status(status: Status) -> ExportedStatus {
    let Status {
        device,
        inode,
        mode,
        user,
        group,
        represented_device,
        size,
        block_size,
        sectors,
        ..
    } = status;
    let (links, times) = (status.links as u32, [status.accessed, status.modified, status.changed]);
    ExportedStatus {
        device,
        inode,
        mode,
        links,
        user,
        group,
        represented_device,
        size,
        block_size,
        sectors,
        times,
        ..Plain::ZERO
    }
}

pub(crate) const fn is_breakpoint(fault: Fault) -> bool {
    fault.details[1] == 1
}

/// The address of the breakpoint after which a thread would continue at `pc`.
pub(crate) const fn breakpoint_before(pc: u64) -> u64 {
    pc
}

/// Takes the byte that a breakpoint would replace, after the one before it.
pub(crate) const fn ends_with_breakpoint(code: [u8; 2]) -> bool {
    code[1] == BREAKPOINT
}

/// The vector registers, in a form that is equal if their values are.
pub(crate) fn comparable_vectors(context: &Context) -> Vec<u8> {
    context.vectors().to_vec()
}

pub(crate) fn unwind_registers(registers: &Registers) -> UnwindRegsAarch64 {
    UnwindRegsAarch64::new(
        registers.general[Registers::LINK],
        registers.stack,
        registers.general[29],
    )
}

/// Unwinds a function that has not changed the stack, and returns its return address.
pub(crate) fn leave_leaf(registers: &mut UnwindRegsAarch64, _: Memory) -> Option<u64> {
    Some(registers.lr())
}

/// One paragraph of proc_cpuinfo(5). Arm reserves implementer 0 for software.
pub(crate) fn describe_processor(index: u64) -> String {
    let features = real_features().map(|(_, name)| name).collect::<Vec<_>>().join(" ");
    format!(
        "processor\t: {index}\nBogoMIPS\t: 2000.00\nFeatures\t: {features}\nCPU implementer\t: 0x00\n\
         CPU architecture: 8\nCPU variant\t: 0x0\nCPU part\t: 0x000\nCPU revision\t: 0\n"
    )
}

impl Kernel {
    /// No program can make this call.
    pub(crate) const fn sys_arch_prctl(&mut self) -> CallResult {
        fail(libc::ENOSYS)
    }
}
