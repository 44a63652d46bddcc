//! Interrupts a thread that waits in a loop which changes memory, after the same number of rounds in each run.
//!
//! Such a loop shows only when it reaches the limit for computing, after a number of rounds that depends on the real
//! processor. So the kernel then only reports a place in the loop, and gives up. The test repeats the life with the
//! list of all such loops. A thread that goes on from the same call now meets a breakpoint at that place.

use super::loops::NoLoop;
use crate::EndlessLoop;
use crate::linux::arch::{BREAKPOINT, BREAKPOINT_OFFSET};
use crate::linux::{Kernel, arch};
use schism_linux_trap::{Pointer, Trap, page_size};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The place in a loop must be reached in each of these parts, with this number of instructions.
const PARTS: usize = 4;
const PART_LENGTH: usize = 8192;

impl Kernel {
    /// Identifies the call after which the running thread goes on. Stacks of threads differ only in their pages.
    pub(crate) fn origin(&mut self) -> [u64; 2] {
        let thread = self.threads.current();
        let registers = &thread.context.registers;
        *thread.pacing.origin.get_or_insert([registers.pc(), registers.sp() % page_size()])
    }

    /// The loops that the running thread may reach before its next call.
    pub(crate) fn expected_loops(&mut self) -> Vec<EndlessLoop> {
        let origin = self.origin();
        let fits = |known: &&EndlessLoop| {
            let place = Pointer::<u8>::new(known.place);
            // After a signal handler, a thread goes on in its loop.
            (known.origin == origin || known.place == origin[0])
                && known.limit == self.boot.limits.computing
                && self.space.region_at(place).is_some_and(|region| !region.is_shared)
                && self.read_code(known.place) == Some(known.code)
        };
        self.pacing.endless_loops.iter().filter(fits).cloned().collect()
    }

    /// Resumes the running thread. Returns `None` if it has reached the place of one of these loops.
    pub(crate) fn resume_until(&mut self, loops: &[EndlessLoop]) -> Option<Trap> {
        let places: Vec<u64> = loops.iter().map(|known| known.place).collect();
        let is_at_place = |address: u64| places.contains(&address);
        if is_at_place(self.threads.current().context.registers.pc()) {
            return Some(self.run_code(true, &[]));
        }
        let byte_of = |known: &EndlessLoop| Pointer::new(known.place + BREAKPOINT_OFFSET);
        // After an error, the loop reaches the limit again.
        loops.iter().for_each(|it| _ = self.write_code(byte_of(it), &[BREAKPOINT]));
        let trap = self.resume_or_count(&places);
        loops.iter().for_each(|it| {
            _ = self.write_code(byte_of(it), &[it.code[BREAKPOINT_OFFSET as usize]]);
        });
        let registers = &mut self.threads.current().context.registers;
        match trap {
            Trap::Fault(fault)
                if arch::is_breakpoint(fault)
                    && is_at_place(arch::breakpoint_before(registers.pc())) =>
            {
                registers.set_pc(arch::breakpoint_before(registers.pc()));
                None
            }
            // A tick or a step can stop there, too, and that round must count.
            Trap::Tick | Trap::Step if is_at_place(registers.pc()) => None,
            trap => Some(trap),
        }
    }

    /// Finds the first instruction of the outermost function that the running thread repeats. That does not depend
    /// on the round in which the search begins.
    pub(crate) fn find_endless_loop(&mut self) -> Result<EndlessLoop, NoLoop> {
        let mut repeated: Option<BTreeSet<(Reverse<u64>, u64)>> = None;
        for _ in 0..PARTS {
            let mut reached = BTreeSet::new();
            for _ in 0..PART_LENGTH {
                self.step_thread()?;
                let registers = &self.threads.current().context.registers;
                reached.insert((Reverse(registers.sp()), registers.pc()));
            }
            repeated = Some(repeated.map_or_else(|| reached.clone(), |before| &before & &reached));
        }
        let (_, place) = repeated.and_then(|mut it| it.pop_first()).ok_or(NoLoop::Progress)?;
        let code = self.read_code(place).ok_or(NoLoop::Progress)?;
        Ok(EndlessLoop { origin: self.origin(), limit: self.boot.limits.computing, place, code })
    }
}
