//! Traps and answers `cpuid`, so that programs see neither the number of their core nor its random numbers.
//!
//! Linux writes a model-specific register at each switch between a thread that traps `cpuid` and one that does not. In
//! a virtual machine, that makes a hand-over five times as slow. So all hosts trap it, and so does the thread of the
//! test while it exchanges requests with them.

use super::counter;
use crate::{Errno, Registers, call_linux, host};
use libc::{SIGSEGV, c_int, c_void};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const ARCH_GET_CPUID: u64 = 0x1011;
const ARCH_SET_CPUID: u64 = 0x1012;

/// The test's own action for `SIGSEGV`, such as the report of a stack overflow.
static EARLIER_ACTION: OnceLock<libc::sigaction> = OnceLock::new();

fn set_trap(is_trapped: bool) -> Result<u64, Errno> {
    // SAFETY: the call only changes a setting of this thread.
    unsafe { call_linux(libc::SYS_arch_prctl, &[ARCH_SET_CPUID, (!is_trapped).into()]) }
}

/// Does nothing if the processor cannot trap `cpuid`. A fork inherits the setting.
pub(crate) fn trap_in_host(is_trapped: bool) {
    if !matches!(set_trap(is_trapped), Ok(_) | Err(libc::ENODEV | libc::EINVAL)) {
        host::abort("Linux does not let the simulated kernel trap `cpuid`\n");
    }
}

/// Lets this thread of the test trap `cpuid` as the hosts do, or ends that. The instruction still works: its first use
/// ends the trap, also in a thread that has inherited it. If that is [allowed](crate::allow_counter_traps), the thread
/// also traps `rdtsc` from its next request on.
pub fn share_traps(is_shared: bool) {
    let is_shared = is_shared && handles_faults();
    counter::set_wanted(is_shared);
    // Ignore errors: they only cost time.
    let _ = set_trap(is_shared);
}

/// Installs [`on_fault`] once. Returns whether it gets the signals of this thread.
fn handles_faults() -> bool {
    let handler = on_fault as *const () as usize;
    // SAFETY: zeros are valid for both structures, and the handler has the signature that `SA_SIGINFO` asks for.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        EARLIER_ACTION.get_or_init(|| {
            let sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
            let own = libc::sigaction { sa_sigaction: handler, sa_flags, ..action };
            libc::sigaction(SIGSEGV, &raw const own, &raw mut action);
            action
        });
        let mut blocked: libc::sigset_t = std::mem::zeroed();
        libc::sigaction(SIGSEGV, std::ptr::null(), &raw mut action);
        libc::pthread_sigmask(libc::SIG_BLOCK, std::ptr::null(), &raw mut blocked);
        action.sa_sigaction == handler && libc::sigismember(&raw const blocked, SIGSEGV) == 0
    }
}

/// Lets the instruction run again without the trap. Any other fault goes to the earlier action.
unsafe extern "C" fn on_fault(signal: c_int, info: &libc::siginfo_t, frame: *mut c_void) {
    type Handler = unsafe extern "C" fn(c_int, &libc::siginfo_t, *mut c_void);
    if counter::end_traps() && info.si_code == libc::SI_KERNEL {
        return;
    }
    // SAFETY: the call only asks.
    let is_trapped = unsafe { call_linux(libc::SYS_arch_prctl, &[ARCH_GET_CPUID]) } == Ok(0);
    if info.si_code == libc::SI_KERNEL && is_trapped && set_trap(false).is_ok() {
        return;
    }
    let Some(earlier) = EARLIER_ACTION.get() else { return };
    // SAFETY: the process has had this action before, and its flags give the signature of its handler.
    unsafe {
        if earlier.sa_flags & libc::SA_SIGINFO != 0 && earlier.sa_sigaction > libc::SIG_IGN {
            std::mem::transmute::<usize, Handler>(earlier.sa_sigaction)(signal, info, frame);
        } else {
            libc::sigaction(signal, earlier, std::ptr::null_mut());
            libc::raise(signal);
        }
    }
}

/// Answers `cpuid`. With `hides_random`, the processor seems to lack `rdrand`, `rdseed` and `rdpid`.
pub(crate) fn describe_processor(registers: &mut Registers, hides_random: bool) {
    let leaf = registers.rax as u32;
    // These leaves have no parts, so programs leave any value in the register.
    let part = match leaf {
        0..=3 | 0x8000_0000..=0x8000_0008 => 0,
        _ => registers.rcx as u32,
    };
    [registers.rax, registers.rbx, registers.rcx, registers.rdx] = cached_answer(leaf, part);
    match (leaf, part) {
        (1, _) if hides_random => registers.rcx &= !(1 << 30),
        (7, 0) if hides_random => {
            registers.rbx &= !(1 << 18);
            registers.rcx &= !(1 << 22);
        }
        _ => {}
    }
}

/// Asks what glibc asks at each start, so that all machines inherit the answers from their template.
pub(crate) fn cache_usual_answers() {
    let with_parts = [(4, 5), (7, 2), (0xb, 2), (0xd, 8)];
    let plain = [0, 1, 2, 0x14, 0x19, 0x8000_0000, 0x8000_0001]
        .into_iter()
        .chain(0x8000_0005..=0x8000_0008);
    for (leaf, parts) in with_parts.into_iter().chain(plain.map(|leaf| (leaf, 1))) {
        (0..parts).for_each(|part| _ = cached_answer(leaf, part));
    }
}

/// Each program asks the same questions, and asking the processor takes three exits of a virtual machine.
fn cached_answer(leaf: u32, part: u32) -> [u64; 4] {
    /// Each has a question that is not 0, and its answer.
    static ANSWERS: [[AtomicU64; 5]; 64] = [const { [const { AtomicU64::new(0) }; 5] }; 64];
    let question = !(u64::from(leaf) << 32 | u64::from(part));
    let slot = ANSWERS.iter().find(|slot| [question, 0].contains(&slot[0].load(Relaxed)));
    let Some([known, answer @ ..]) = slot.filter(|_| question != 0) else {
        return ask_processor(leaf, part);
    };
    if known.swap(question, Relaxed) == 0 {
        let places = answer.iter().zip(ask_processor(leaf, part));
        places.for_each(|(place, value)| place.store(value, Relaxed));
    }
    answer.each_ref().map(|value| value.load(Relaxed))
}

/// The result of `cpuid`, without the number of the core.
fn ask_processor(leaf: u32, part: u32) -> [u64; 4] {
    trap_in_host(false);
    #[allow(unused_unsafe, reason = "the function is safe only in newer versions of Rust")]
    // SAFETY: each processor of this architecture has the instruction.
    let mut answer = unsafe { std::arch::x86_64::__cpuid_count(leaf, part) };
    trap_in_host(true);
    match leaf {
        1 => answer.ebx &= 0xff_ffff,
        0xb | 0x1f | 0x8000_0026 => answer.edx = 0,
        0x8000_001e => {
            answer.eax = 0;
            answer.ebx &= !0xff;
        }
        _ => {}
    }
    [answer.eax, answer.ebx, answer.ecx, answer.edx].map(u64::from)
}
