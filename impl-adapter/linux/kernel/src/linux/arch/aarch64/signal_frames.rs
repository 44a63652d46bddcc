//! The frame on the stack in which a signal handler finds the interrupted state; see `asm/sigcontext.h` of Linux.

use crate::linux::Kernel;
use crate::linux::calls::signal_handlers::{Delivery, SignalStack};
use crate::linux::calls::signals::{SignalInfo, SignalSet};
use schism_linux_trap::{Context, Errno, Plain, Pointer, Registers, plain_struct};
use std::mem::offset_of;

/// The code to which signal handlers return: `mov x8, 139; svc 0`.
pub(crate) const SIGNAL_RETURN: [u8; 8] = [0x68, 0x11, 0x80, 0xd2, 1, 0, 0, 0xd4];
/// The bytes below the stack pointer that a function may use.
pub(crate) const RED_ZONE: u64 = 0;
const SA_RESTORER: u64 = 0x0400_0000;
/// The header of `struct esr_context`.
const SYNDROME_RECORD: u64 = 16 << 32 | 0x4553_5201;
const FRAME_POINTER: usize = 29;

plain_struct! {
    /// `siginfo_t` and `ucontext_t`, and a link in the chain of frame pointers.
    struct Frame {
        info: SignalInfo,
        flags: u64,
        link: u64,
        stack: SignalStack,
        mask: SignalSet,
        unused: [u64; 16],
        fault_address: Pointer<u8>,
        registers: Registers,
        padding: u64,
        vectors: [u8; 528],
        syndrome: [u64; 2],
        /// Zeros end the list of records.
        reserved: [u64; 444],
        caller: [u64; 2],
    }
}

/// The stack pointer of a handler whose frame lies below `top`.
pub(crate) fn frame_start(top: u64, _: &Context) -> u64 {
    top.wrapping_sub(size_of::<Frame>() as u64) / 16 * 16
}

impl Kernel {
    /// Saves the running thread in a frame, and moves it to the handler.
    pub(crate) fn write_frame(&mut self, delivery: &Delivery) -> Result<(), Errno> {
        let Delivery { info, fault, action, mask, stack, top } = *delivery;
        let own = &mut self.threads.current().context;
        let (registers, start) = (own.registers, frame_start(top, own));
        let mut frame = Frame {
            info,
            stack,
            mask,
            fault_address: fault.map_or(Pointer::NULL, |fault| fault.address),
            registers,
            syndrome: fault.map_or([0; 2], |fault| [SYNDROME_RECORD, fault.details[0]]),
            caller: [registers.general[FRAME_POINTER], registers.general[Registers::LINK]],
            ..Plain::ZERO
        };
        frame.vectors.copy_from_slice(own.vectors());
        self.memory.write(Pointer::new(start), frame)?;
        let has_restorer = action.flags & SA_RESTORER != 0;
        let general = &mut own.registers.general;
        general[..3].copy_from_slice(&[
            info.signal as u64,
            start,
            start + offset_of!(Frame, flags) as u64,
        ]);
        general[FRAME_POINTER] = start + offset_of!(Frame, caller) as u64;
        general[Registers::LINK] =
            if has_restorer { action.restorer } else { self.space.layout.vdso_function(0) };
        (own.registers.next, own.registers.stack) = (action.handler, start);
        Ok(())
    }

    /// The signal of a handler that returns with this stack pointer, and the registers that it has interrupted.
    pub(crate) fn interrupted_state(&self, stack_pointer: u64) -> Option<(i32, Registers)> {
        let frame: Frame = self.memory.read(Pointer::new(stack_pointer)).ok()?;
        Some((frame.info.signal, frame.registers))
    }

    /// Restores the running thread from its frame, and returns its mask.
    pub(crate) fn read_frame(&mut self) -> Result<SignalSet, Errno> {
        let own = &mut self.threads.current().context;
        let frame: Frame = self.memory.read(Pointer::new(own.registers.stack))?;
        own.registers = frame.registers;
        own.set_vectors(&frame.vectors);
        Ok(frame.mask)
    }
}
