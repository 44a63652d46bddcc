//! The frame on the stack in which a signal handler finds the interrupted state; see sigreturn(2).

use crate::linux::Kernel;
use crate::linux::calls::signal_handlers::{Delivery, SignalStack};
use crate::linux::calls::signals::{SignalInfo, SignalSet};
use schism_linux_trap::{Context, Errno, Plain, Pointer, Registers, plain_struct};
use std::mem::offset_of;

/// The code to which signal handlers return in glibc, musl and Go: `mov rax, 15; syscall`.
pub(crate) const SIGNAL_RETURN: [u8; 9] = [0x48, 0xc7, 0xc0, 0x0f, 0, 0, 0, 0x0f, 0x05];
/// The bytes below the stack pointer that a function may use.
pub(crate) const RED_ZONE: u64 = 128;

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

/// The stack pointer of a handler whose frame lies below `top`.
pub(crate) fn frame_start(top: u64, context: &Context) -> u64 {
    // The handler starts with the alignment of a function that was just called.
    (vectors_start(top, context).wrapping_sub(size_of::<Frame>() as u64) / 16 * 16).wrapping_sub(8)
}

fn vectors_start(top: u64, context: &Context) -> u64 {
    top.wrapping_sub(context.vectors().len() as u64) / 64 * 64
}

impl Kernel {
    /// Saves the running thread in a frame, and moves it to the handler.
    pub(crate) fn write_frame(&mut self, delivery: &Delivery) -> Result<(), Errno> {
        let Delivery { info, fault, action, mask, stack, top } = *delivery;
        let own = &mut self.threads.current().context;
        let (registers, start) = (own.registers, frame_start(top, own));
        let context = SavedContext {
            stack,
            registers,
            fault_details: fault.map_or([0; 2], |fault| fault.details),
            fault_address: fault.map_or(Pointer::NULL, |fault| fault.address),
            old_mask: mask,
            vectors: Pointer::new(vectors_start(top, own)),
            mask,
            ..Plain::ZERO
        };
        self.memory.write_bytes(context.vectors, own.vectors())?;
        self.memory
            .write(Pointer::new(start), Frame { return_address: action.restorer, context, info })?;
        own.registers = Registers {
            rip: action.handler,
            rsp: start,
            rdi: info.signal as u64,
            rsi: start + offset_of!(Frame, info) as u64,
            rdx: start + offset_of!(Frame, context) as u64,
            rax: 0,
            flags: 0,
            ..registers
        };
        own.reset_vectors();
        Ok(())
    }

    /// The signal of a handler that returns with this stack pointer, and the registers that it has interrupted.
    pub(crate) fn interrupted_state(&self, stack_pointer: u64) -> Option<(i32, Registers)> {
        let start = stack_pointer.checked_sub(offset_of!(Frame, context) as u64)?;
        let frame: Frame = self.memory.read(Pointer::new(start)).ok()?;
        Some((frame.info.signal, frame.context.registers))
    }

    /// Restores the running thread from its frame, and returns its mask.
    pub(crate) fn read_frame(&mut self) -> Result<SignalSet, Errno> {
        let own = &mut self.threads.current().context;
        let saved: SavedContext = self.memory.read(Pointer::new(own.registers.rsp))?;
        let vectors = self.memory.read_bytes(saved.vectors, own.vectors().len())?;
        own.registers = saved.registers;
        own.set_vectors(&vectors);
        Ok(saved.mask)
    }
}
