//! The frame on the stack in which a signal handler finds the interrupted state; see sigreturn(2).

use crate::linux::calls::signal_handlers::{BAD_FRAME, SignalStack};
use crate::linux::calls::signals::{ActionFlags, SignalInfo, SignalSet, bit};
use crate::linux::{CallResult, Interruption, Kernel};
use schism_linux_trap::{Errno, Fault, Plain, Pointer, Registers, plain_struct};
use std::mem::offset_of;

/// The code to which signal handlers return in glibc, musl and Go: `mov rax, 15; syscall`.
pub(crate) const SIGNAL_RETURN: [u8; 9] = [0x48, 0xc7, 0xc0, 0x0f, 0, 0, 0, 0x0f, 0x05];
/// The bytes below the stack pointer that a function may use.
const RED_ZONE: u64 = 128;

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

impl Kernel {
    pub(crate) fn push_frame(
        &mut self,
        info: SignalInfo,
        fault: Option<Fault>,
    ) -> Result<(), Errno> {
        let slot = self.processes.current().signals.action(info.signal);
        let action = *slot;
        if action.has(ActionFlags::RESET) {
            slot.handler = libc::SIG_DFL as u64;
        }
        let thread = self.threads.current();
        let registers = thread.context.registers;
        let top = match thread.signals.stack {
            Some(stack) if action.has(ActionFlags::ON_STACK) && !stack.contains(registers.rsp) => {
                stack.top()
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
}
