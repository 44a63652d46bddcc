//! Runs signal handlers. As in Linux, a frame on the stack holds the interrupted state, which the handler
//! may change; see sigreturn(2). Go preempts goroutines that way, and Java catches null pointers.

use super::processes::Change;
use super::signals::{ActionFlags, Effect, SignalInfo, SignalSet, bit};
use crate::linux::{CallResult, Interruption, Kernel, fail};
use crate::{Ending, crash_signal_name};
use schism_linux_trap::{Errno, Fault, Plain, Pointer, Registers, plain_struct};
use std::mem::offset_of;

/// The bytes below the stack pointer that a function may use.
const RED_ZONE: u64 = 128;

/// The signal that Linux raises if it cannot write or read a frame.
const BAD_FRAME: Fault =
    Fault { signal: libc::SIGSEGV, code: libc::SI_KERNEL, address: Pointer::NULL, details: [0; 2] };

plain_struct! {
    /// `stack_t`.
    pub(crate) struct SignalStack { start: u64, flags: i32, padding: i32, size: u64 }
}

plain_struct! {
    /// The `ucontext_t` of Linux.
    struct SavedContext {
        flags: u64,
        link: u64,
        stack: SignalStack,
        registers: Registers,
        segments: u64,
        fault_details: [u64; 2],
        old_mask: SignalSet,
        fault_address: Pointer<u8>,
        vectors: Pointer<u8>,
        reserved: [u64; 8],
        mask: SignalSet,
    }
}

plain_struct! {
    struct Frame { return_address: u64, context: SavedContext, info: SignalInfo }
}

impl SignalStack {
    const fn contains(&self, stack_pointer: u64) -> bool {
        stack_pointer > self.start && stack_pointer - self.start <= self.size
    }

    /// As a thread with this stack pointer sees it.
    fn describe(stack: Option<SignalStack>, stack_pointer: u64) -> SignalStack {
        match stack {
            Some(stack) => SignalStack { flags: stack.contains(stack_pointer).into(), ..stack },
            None => SignalStack { flags: libc::SS_DISABLE, ..Plain::ZERO },
        }
    }
}

impl Kernel {
    /// Lets the running thread take its signals. Returns `None` if it can't go on.
    pub(crate) fn deliver_signals(&mut self) -> Option<()> {
        while self.threads.current().signals.is_alerted {
            let unblocked = !self.threads.current().signals.mask();
            let Some(info) = self.take_signal(unblocked) else {
                let signals = &mut self.threads.current().signals;
                signals.is_alerted = false;
                signals.saved_mask.take().into_iter().for_each(|mask| signals.set_mask(mask));
                continue;
            };
            let process = self.processes.current();
            match process.signals.effect(info.signal) {
                Effect::Nothing => {}
                Effect::Handler => self.enter_handler(info, None)?,
                Effect::Stop => {
                    let id = process.id;
                    self.set_stopped(id, Change::Stopped(info.signal));
                    return None;
                }
                Effect::Kill => return self.crash(info.signal),
            }
        }
        Some(())
    }

    /// Returns `None` if the fault ends the process.
    pub(crate) fn handle_fault(&mut self, fault: Fault) -> Option<()> {
        const NOT_MAPPED: i32 = 1;
        const NO_ACCESS: i32 = 2;
        let Fault { signal, mut code, address, .. } = fault;
        if signal == libc::SIGILL && self.emulate_random_instruction() {
            return Some(());
        } else if signal == libc::SIGBUS {
            self.explain_bus_error();
        }
        let is_blocked = self.threads.current().signals.mask() & bit(signal) != 0;
        if is_blocked || self.processes.current().signals.effect(signal) != Effect::Handler {
            return self.crash(signal);
        }
        self.show_fault(signal);
        // In the real process, free pages are reserved.
        if (signal, code) == (libc::SIGSEGV, NO_ACCESS) && self.space.region_at(address).is_none() {
            code = NOT_MAPPED;
        }
        let address = address.address();
        let info = SignalInfo::new(signal, code, address as i32);
        self.enter_handler(SignalInfo { user: (address >> 32) as u32, ..info }, Some(fault))
    }

    /// Ends the running process because of a signal. Always returns `None`.
    pub(crate) fn crash(&mut self, signal: i32) -> Option<()> {
        self.show_crash(signal);
        self.report_end(Ending::Signal(signal));
        self.end_process(Ending::Signal(signal));
        None
    }

    fn enter_handler(&mut self, info: SignalInfo, fault: Option<Fault>) -> Option<()> {
        self.processes.current().crash_signals.has_handled |=
            crash_signal_name(info.signal).is_some();
        match self.push_frame(info, fault) {
            Ok(()) => Some(()),
            Err(_) if info.signal == libc::SIGSEGV => self.crash(libc::SIGSEGV),
            Err(_) => self.handle_fault(BAD_FRAME),
        }
    }

    fn push_frame(&mut self, info: SignalInfo, fault: Option<Fault>) -> Result<(), Errno> {
        let slot = self.processes.current().signals.action(info.signal);
        let action = *slot;
        if action.has(ActionFlags::RESET) {
            slot.handler = libc::SIG_DFL as u64;
        }
        let thread = self.threads.current();
        let registers = thread.context.registers;
        let top = match thread.signals.stack {
            Some(stack) if action.has(ActionFlags::ON_STACK) && !stack.contains(registers.rsp) => {
                stack.start.wrapping_add(stack.size)
            }
            _ => registers.rsp.wrapping_sub(RED_ZONE),
        };
        let vectors = top.wrapping_sub(thread.context.vectors().len() as u64) / 64 * 64;
        // The handler starts with the alignment of a function that was just called.
        let start = (vectors.wrapping_sub(size_of::<Frame>() as u64) / 16 * 16).wrapping_sub(8);
        if thread.signals.stack.is_some_and(|stack| stack.contains(top) && !stack.contains(start)) {
            return Err(libc::EFAULT);
        }
        let mask = thread.signals.saved_mask.unwrap_or(thread.signals.mask());
        let context = SavedContext {
            stack: SignalStack::describe(thread.signals.stack, registers.rsp),
            registers,
            fault_details: fault.map_or([0; 2], |fault| fault.details),
            fault_address: fault.map_or(Pointer::NULL, |fault| fault.address),
            old_mask: mask,
            vectors: Pointer::new(vectors),
            mask,
            ..Plain::ZERO
        };
        self.memory.write_bytes(context.vectors, thread.context.vectors())?;
        self.memory
            .write(Pointer::new(start), Frame { return_address: action.restorer, context, info })?;
        thread.context.registers = Registers {
            rip: action.handler,
            rsp: start,
            rdi: info.signal as u64,
            rsi: start + offset_of!(Frame, info) as u64,
            rdx: start + offset_of!(Frame, context) as u64,
            rax: 0,
            flags: 0,
            ..registers
        };
        thread.context.reset_vectors();
        thread.signals.saved_mask = None;
        let own = if action.has(ActionFlags::NO_DEFER) { 0 } else { bit(info.signal) };
        thread.signals.set_mask(thread.signals.mask() | action.mask | own);
        Ok(())
    }

    /// The signal of a handler that returns with this stack pointer, and the registers that it has interrupted.
    pub(crate) fn interrupted_state(&self, stack_pointer: u64) -> Option<(i32, Registers)> {
        let start = stack_pointer.checked_sub(offset_of!(Frame, context) as u64)?;
        let frame: Frame = self.memory.read(Pointer::new(start)).ok()?;
        Some((frame.info.signal, frame.context.registers))
    }

    /// sigreturn(2). Its result is the old value of the register for results.
    pub(crate) fn sys_rt_sigreturn(&mut self) -> CallResult<u64> {
        let thread = self.threads.current();
        let size = thread.context.vectors().len();
        let saved = self.memory.read::<SavedContext>(Pointer::new(thread.context.registers.rsp));
        let vectors = saved.and_then(|saved| self.memory.read_bytes(saved.vectors, size));
        let (Ok(saved), Ok(vectors)) = (saved, vectors) else {
            return self.handle_fault(BAD_FRAME).map(|()| 0).ok_or(Interruption::Gone);
        };
        thread.context.registers = saved.registers;
        thread.context.set_vectors(&vectors);
        thread.signals.set_mask(saved.mask);
        Ok(saved.registers.rax)
    }

    /// sigaltstack(2).
    pub(crate) fn sys_sigaltstack(
        &mut self,
        new: Pointer<SignalStack>,
        old: Pointer<SignalStack>,
    ) -> CallResult {
        let thread = self.threads.current();
        let previous = SignalStack::describe(thread.signals.stack, thread.context.registers.rsp);
        match self.memory.read_optional(new)? {
            None => {}
            Some(_) if previous.flags == libc::SS_ONSTACK => return fail(libc::EPERM),
            Some(SignalStack { flags: libc::SS_DISABLE, .. }) => thread.signals.stack = None,
            Some(stack) if stack.size < libc::MINSIGSTKSZ as u64 => return fail(libc::ENOMEM),
            Some(stack @ SignalStack { flags: 0 | libc::SS_ONSTACK, .. }) => {
                thread.signals.stack = Some(SignalStack { padding: 0, ..stack });
            }
            Some(_) => return fail(libc::EINVAL),
        }
        Ok(self.memory.write_optional(old, previous)?)
    }
}
