//! Lets the test's code in a node see each panic of its process, whatever panic hooks the
//! program sets.
//!
//! The standard library keeps one hook, and cannot tell who replaces it. So `set_hook` and `take_hook` are
//! overwritten with jumps to functions that keep the program's hook here. The real hook calls that one.

use crate::arch::assembly::{Jump, jump_to};
use crate::{check, page_size};
use std::io;
use std::panic::{self, PanicHookInfo};
use std::sync::{OnceLock, PoisonError, RwLock};

type Hook = Box<dyn Fn(&PanicHookInfo<'_>) + Sync + Send + 'static>;

/// The functions that report the failures of a process.
#[derive(Clone, Copy)]
pub struct Reporter {
    /// Is called at each panic, before the program's own hook and in place of the default one.
    pub panic: fn(&PanicHookInfo<'_>),
    /// Is called if the program has replaced the real hook, because the linker has inlined `set_hook`.
    pub lost_hook: fn(),
}

static REPORTER: OnceLock<Reporter> = OnceLock::new();
static PROGRAM_HOOK: RwLock<Option<Hook>> = RwLock::new(None);

/// Sets the functions that report failures. Only the first call counts.
pub fn report_failures(reporter: Reporter) {
    REPORTER.get_or_init(|| reporter);
}

/// Belongs to the real hook, and is dropped with it.
struct DefaultHook(Hook);

impl Drop for DefaultHook {
    fn drop(&mut self) {
        REPORTER.get().inspect(|reporter| (reporter.lost_hook)());
    }
}

/// # Safety
/// The process must have one thread.
pub(crate) unsafe fn install_handlers() -> io::Result<()> {
    let default = DefaultHook(panic::take_hook());
    panic::set_hook(Box::new(move |info| call_hooks(info, &default)));
    // SAFETY: both replacements have the signatures of the originals, in which no thread is.
    unsafe {
        redirect(panic::set_hook as *const (), set_program_hook as *const ())?;
        redirect(panic::take_hook as *const (), take_program_hook as *const ())
    }
}

fn call_hooks(info: &PanicHookInfo<'_>, default: &DefaultHook) {
    let reporter = REPORTER.get().inspect(|reporter| (reporter.panic)(info));
    match &*PROGRAM_HOOK.read().unwrap_or_else(PoisonError::into_inner) {
        Some(hook) => hook(info),
        None if reporter.is_none() => (default.0)(info),
        None => {}
    }
}

fn set_program_hook(hook: Hook) {
    drop(replace_program_hook(Some(hook)));
}

fn take_program_hook() -> Hook {
    replace_program_hook(None).unwrap_or_else(|| Box::new(|_| {}))
}

fn replace_program_hook(hook: Option<Hook>) -> Option<Hook> {
    assert!(!std::thread::panicking(), "a thread that panics cannot change the panic hook");
    std::mem::replace(&mut *PROGRAM_HOOK.write().unwrap_or_else(PoisonError::into_inner), hook)
}

/// Writes a jump over the start of a function.
///
/// # Safety
/// Both functions must have the same signature. The first must be as long as a [`Jump`], and no thread may be in it.
unsafe fn redirect(function: *const (), replacement: *const ()) -> io::Result<()> {
    use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};
    let jump = jump_to(replacement as u64);
    let page = (function as u64 / page_size() * page_size()) as *mut libc::c_void;
    let size = (function as u64 % page_size()) as usize + jump.len();
    // SAFETY: the caller vouches for the code, and its pages stay executable.
    unsafe {
        check(libc::mprotect(page, size, PROT_READ | PROT_WRITE | PROT_EXEC))?;
        (function as *mut Jump).write_volatile(jump);
        crate::arch::publish_code(function as u64..function as u64 + jump.len() as u64);
        check(libc::mprotect(page, size, PROT_READ | PROT_EXEC))
    }
}
