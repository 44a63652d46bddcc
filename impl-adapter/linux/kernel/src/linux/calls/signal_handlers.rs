//! Runs signal handlers. As in Linux, a frame on the stack holds the interrupted state, which the handler
//! may change; see sigreturn(2). Go preempts goroutines that way, and Java catches null pointers.

use super::processes::Change;
use super::signals::{Action, ActionFlags, Effect, SignalInfo, SignalSet, bit};
use crate::linux::arch::signal_frames::{RED_ZONE, frame_start};
use crate::linux::{CallResult, Interruption, Kernel, fail};
use crate::{Ending, crash_signal_name};
use schism_linux_trap::{Errno, Fault, Plain, Pointer, plain_struct};

/// The signal that Linux raises if it cannot write or read a frame.
const BAD_FRAME: Fault =
    Fault { signal: libc::SIGSEGV, code: libc::SI_KERNEL, address: Pointer::NULL, details: [0; 2] };

plain_struct! {
    /// `stack_t`.
    pub(crate) struct SignalStack { start: u64, flags: i32, padding: i32, size: u64 }
}

impl SignalStack {
    pub(crate) const fn top(&self) -> u64 {
        self.start.wrapping_add(self.size)
    }

    pub(crate) const fn contains(&self, stack_pointer: u64) -> bool {
        stack_pointer > self.start && stack_pointer - self.start <= self.size
    }

    /// As a thread with this stack pointer sees it.
    pub(crate) fn describe(stack: Option<SignalStack>, stack_pointer: u64) -> SignalStack {
        match stack {
            Some(stack) => SignalStack { flags: stack.contains(stack_pointer).into(), ..stack },
            None => SignalStack { flags: libc::SS_DISABLE, ..Plain::ZERO },
        }
    }
}

/// The content of a frame, apart from the registers.
#[derive(Clone, Copy)]
pub(crate) struct Delivery {
    pub info: SignalInfo,
    pub fault: Option<Fault>,
    pub action: Action,
    /// The mask and the stack for signals that the thread has had.
    pub mask: SignalSet,
    pub stack: SignalStack,
    /// The address below which the frame lies.
    pub top: u64,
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
        self.processes.current().symptoms.crash_signals.has_handled |=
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
        let (own, pointer) = (thread.signals.stack, thread.context.registers.sp());
        let top = match own {
            Some(stack) if action.has(ActionFlags::ON_STACK) && !stack.contains(pointer) => {
                stack.top()
            }
            _ => pointer.wrapping_sub(RED_ZONE),
        };
        let start = frame_start(top, &thread.context);
        if own.is_some_and(|stack| stack.contains(top) && !stack.contains(start)) {
            return Err(libc::EFAULT);
        }
        let mask = thread.signals.saved_mask.unwrap_or(thread.signals.mask());
        let stack = SignalStack::describe(own, pointer);
        self.write_frame(&Delivery { info, fault, action, mask, stack, top })?;
        let signals = &mut self.threads.current().signals;
        signals.saved_mask = None;
        let deferred = if action.has(ActionFlags::NO_DEFER) { 0 } else { bit(info.signal) };
        signals.set_mask(signals.mask() | action.mask | deferred);
        Ok(())
    }

    /// sigreturn(2). Its result is the old value of the register for results.
    pub(crate) fn sys_rt_sigreturn(&mut self) -> CallResult<u64> {
        match self.read_frame() {
            Ok(mask) => self.threads.current().signals.set_mask(mask),
            Err(_) => self.handle_fault(BAD_FRAME).ok_or(Interruption::Gone)?,
        }
        Ok(self.threads.current().context.registers.result())
    }

    /// sigaltstack(2).
    pub(crate) fn sys_sigaltstack(
        &mut self,
        new: Pointer<SignalStack>,
        old: Pointer<SignalStack>,
    ) -> CallResult {
        let thread = self.threads.current();
        let previous = SignalStack::describe(thread.signals.stack, thread.context.registers.sp());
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
