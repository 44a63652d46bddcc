//! Runs single instructions without help from the processor. Those that depend on their address are carried out here.
//! Any other runs from a copy, which a breakpoint follows. The encodings are those of Arm's manual for A64.

use super::context::{Context, failed_fetch};
use super::registers::Registers;
use crate::{Fault, Memory, PROGRAM_AREA, Pointer, Trap, code_buffer, host};
use std::marker::PhantomData;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// An instruction whose last byte is one of these is undefined, whatever its other bytes are. So a breakpoint replaces
/// one byte, as on other processors.
pub const BREAKPOINT: u8 = 1;
/// Marks the reading of a [`SystemRegister`] that the kernel has replaced.
pub const REPLACED: u8 = 0;

/// The context whose last exclusive load was a step, if no other code has run since. The processor's own monitor does
/// not last from one step to the next.
static RESERVATION: AtomicUsize = AtomicUsize::new(0);

pub(super) fn end_reservation() {
    RESERVATION.store(0, Relaxed);
}

/// A register whose real value would differ between runs or computers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SystemRegister {
    /// `cntvct_el0` or `cntvctss_el0`.
    Counter,
    /// `cntfrq_el0`.
    Frequency,
    /// `rndr` or `rndrrs`.
    Random,
}

impl SystemRegister {
    /// The one that an instruction reads, also if that was [`REPLACED`].
    pub const fn read_by(word: u32) -> Option<SystemRegister> {
        match (word.to_le_bytes()[3], word & 0xff_ffe0) {
            (0xd5 | REPLACED, 0x3b_e040 | 0x3b_e0c0) => Some(SystemRegister::Counter),
            (0xd5 | REPLACED, 0x3b_e000) => Some(SystemRegister::Frequency),
            (0xd5 | REPLACED, 0x3b_2400 | 0x3b_2420) => Some(SystemRegister::Random),
            _ => None,
        }
    }
}

const fn is_literal_load(word: u32) -> bool {
    word & 0x3b00_0000 == 0x1800_0000
}

/// Whether it is an exclusive load or store, of one register or of a pair.
const fn is_exclusive(word: u32) -> bool {
    word & 0x3fa0_0000 == 0x0800_0000 || word & 0xbfa0_0000 == 0x8820_0000
}

/// Whether an instruction goes on with the next one, and does the same in a [copy](crate::CodeBuffer) as in a step.
pub const fn is_straight(word: u32) -> bool {
    match word >> 25 & 0xf {
        // Undefined instructions, SME and SVE.
        0..=3 => false,
        8 | 9 => word & 0x1f00_0000 != 0x1000_0000,
        // Of the branches and system instructions: hints, barriers, and operations on caches.
        10 | 11 => matches!(word >> 12, 0xd5032 | 0xd5033 | 0xd50b7),
        _ => !is_literal_load(word) && !is_exclusive(word),
    }
}

/// The address that lies a signed number of instructions away. That number has `bits` bits, from bit `first` on.
const fn relative(address: u64, word: u32, first: u32, bits: u32) -> u64 {
    let distance = (word << (32 - first - bits)) as i32 >> (32 - bits);
    address.wrapping_add_signed(distance as i64 * 4)
}

fn is_met(condition: u32, flags: u64) -> bool {
    let [negative, zero, carry, overflow] = [31, 30, 29, 28].map(|bit| flags >> bit & 1 != 0);
    let holds = match condition >> 1 & 7 {
        0 => zero,
        1 => carry,
        2 => negative,
        3 => overflow,
        4 => carry && !zero,
        5 => negative == overflow,
        6 => negative == overflow && !zero,
        _ => return true,
    };
    holds != (condition & 1 != 0)
}

/// The target of a branch, and whether it is a call. Pointers are not signed, so authentication changes nothing.
fn follow_branch(word: u32, registers: &Registers) -> Option<(u64, bool)> {
    let (address, is_high) = (registers.next, word >> 31 != 0);
    let when = |is_taken, bits| {
        Some((if is_taken { relative(address, word, 5, bits) } else { address + 4 }, false))
    };
    let wants_ones = word >> 24 & 1 != 0;
    match word >> 24 {
        0x14..=0x17 | 0x94..=0x97 => Some((relative(address, word, 0, 26), is_high)),
        0x54 => when(is_met(word, registers.flags), 19),
        0x34 | 0x35 => when((registers.get(word) as u32 != 0) == wants_ones, 19),
        0xb4 | 0xb5 => when((registers.get(word) != 0) == wants_ones, 19),
        0x36 | 0x37 | 0xb6 | 0xb7 => {
            let bit = u32::from(is_high) << 5 | word >> 19 & 31;
            when((registers.get(word) >> bit & 1 != 0) == wants_ones, 14)
        }
        0xd6 | 0xd7 => match word >> 21 & 7 {
            // `retaa` and `retab` name no register.
            2 if word >> 11 & 1 != 0 => Some((registers.general[Registers::LINK], false)),
            kind @ 0..=2 => Some((registers.get(word >> 5), kind == 1)),
            _ => None,
        },
        _ => None,
    }
}

impl Context {
    /// Carries out the next instruction, which must be `word`, if it is a branch within the program, or only computes an
    /// address. Returns whether it was.
    pub fn carry_out(&mut self, word: u32) -> bool {
        let registers = &mut self.registers;
        let address = registers.next;
        if word & 0x1f00_0000 == 0x1000_0000 {
            // `adr` or `adrp`.
            let distance = relative(0, word, 5, 19) | u64::from(word >> 29 & 3);
            let shift = if word >> 31 == 0 { 0 } else { 12 };
            registers.set(word, (address >> shift).wrapping_add(distance) << shift);
        } else if word & !31 == 0xd53b_d040 {
            // `mrs` of `tpidr_el0`.
            registers.set(word, self.thread_pointer);
        } else {
            let branch = follow_branch(word, registers);
            let Some((target, is_call)) = branch.filter(|it| it.0 < PROGRAM_AREA.end) else {
                return false;
            };
            if is_call {
                registers.general[Registers::LINK] = address + 4;
            }
            registers.next = target;
            return true;
        }
        registers.next += 4;
        true
    }

    /// Runs one instruction of the thread. No tick interrupts it. This [trusts the program](crate#trust), too.
    pub fn step(&mut self) -> Trap {
        if RESERVATION.load(Relaxed) != std::ptr::from_ref(self).addr() {
            end_reservation();
        }
        let (memory, address) = (Memory(PhantomData), self.registers.next);
        let Ok(word) = memory.read::<u32>(Pointer::new(address)) else {
            return failed_fetch(address);
        };
        if self.carry_out(word) {
            return Trap::Step;
        } else if follow_branch(word, &self.registers).is_some() {
            // It leaves the program, so the thread stops at once.
            return self.take_jump_to_kernel(memory).unwrap_or_else(|| self.resume());
        } else if word & 0xffe0_001f == 0xd400_0001 {
            self.registers.next += 4;
            return Trap::Call { is_slow: true };
        }
        match word {
            _ if is_literal_load(word) => self.load_literal(word),
            _ if is_exclusive(word) => self.access_exclusively(word),
            _ => self.run_in_place_of_next(word),
        }
    }

    /// Runs the same load with the address in a register.
    fn load_literal(&mut self, word: u32) -> Trap {
        const BY_REGISTER: [[u32; 4]; 2] = [
            // ldr w, ldr x, ldrsw, prfm
            [0xb940_0000, 0xf940_0000, 0xb980_0000, 0xf980_0000],
            // ldr s, ldr d, ldr q, undefined
            [0xbd40_0000, 0xfd40_0000, 0x3dc0_0000, 0],
        ];
        let (target, base) = (word & 31, u32::from(word & 31 == 0));
        let load = BY_REGISTER[word as usize >> 26 & 1][word as usize >> 30] | base << 5 | target;
        let literal = relative(self.registers.next, word, 5, 19);
        let saved = std::mem::replace(&mut self.registers.general[base as usize], literal);
        let trap = self.run_in_place_of_next(load);
        self.registers.set(base, saved);
        trap
    }

    /// Runs an exclusive store as a plain one if the thread has its reservation, and lets it fail otherwise.
    fn access_exclusively(&mut self, word: u32) -> Trap {
        let own = std::ptr::from_ref(self).addr();
        if word >> 22 & 1 != 0 {
            RESERVATION.store(own, Relaxed);
            return self.run_in_place_of_next(word);
        }
        let is_reserved = RESERVATION.load(Relaxed) == own;
        if is_reserved {
            let store = match word >> 21 & 1 {
                0 => 0x3900_0000 | word & 0xc000_03ff,
                _ => 0x2900_0000 | word << 1 & 0x8000_0000 | word & 0x7fff,
            };
            if let trap @ Trap::Fault(_) = self.run_in_place_of_next(store) {
                return trap;
            }
        } else {
            self.registers.next += 4;
        }
        end_reservation();
        self.registers.set(word >> 16, (!is_reserved).into());
        Trap::Step
    }

    /// Runs an instruction that does not depend on its address.
    fn run_in_place_of_next(&mut self, word: u32) -> Trap {
        let start = code_buffer::addresses().start;
        if start == 0 {
            host::abort("the simulated kernel needs memory that is both writable and executable\n");
        }
        // SAFETY: the start of the buffer is left to this function.
        unsafe {
            (start as *mut [u32; 2]).write([word, u32::from(BREAKPOINT) << 24]);
            super::publish_code(start..start + 8);
        }
        let original = std::mem::replace(&mut self.registers.next, start);
        let trap = self.switch_to_thread();
        let has_run = std::mem::replace(&mut self.registers.next, original) != start;
        match trap {
            Trap::Fault(fault) if !has_run => {
                let is_own = fault.address.address() == start;
                let address = if is_own { Pointer::new(original) } else { fault.address };
                self.explain(Fault { address, ..fault }, word)
            }
            _ => {
                self.registers.next += 4;
                Trap::Step
            }
        }
    }
}
