//! Handles the breakpoints in the code of a program.
//!
//! A *probe* reports that its place was reached. It is no call and takes no time, so a run with probes equals one
//! without them. A *stall* lets the first thread that reaches its place sleep there.

use super::address_space::Region;
use super::program_code::file_id;
use super::{Kernel, emit};
use crate::{FileId, Output, Stalls};
use schism_linux_trap::{Pointer, Trap};
use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;

/// The instruction `int3`.
pub(super) const BREAKPOINT: u8 = 0xcc;
/// The instruction `int 3`, which causes the same signal.
const LONG_BREAKPOINT: [u8; 2] = [0xcd, 0x03];

#[derive(Default)]
pub(super) struct Breakpoints {
    /// The real file of each source of code, by its number.
    files: BTreeMap<u64, FileId>,
    /// The number of the source that has probes, and its file without them.
    probed: Option<(u64, File)>,
    /// The offsets of the probes that were reached since the last reply.
    pub reached: Vec<u32>,
    stalls: Stalls,
    /// The number of [`Input::Stalls`](crate::Input::Stalls) so far.
    changes: u32,
}

/// The stalls of an address space.
#[derive(Clone, Default)]
pub(super) struct ArmedStalls {
    /// The value of [`Breakpoints::changes`] for which they were written.
    changes: u32,
    /// The byte that each has replaced, by its address.
    bytes: BTreeMap<u64, u8>,
}

impl Breakpoints {
    pub(super) fn set_stalls(&mut self, stalls: Stalls) {
        self.stalls = stalls;
        self.changes += 1;
    }
}

impl Kernel {
    /// Notes the file of a new region of code. Returns the copy with probes, if that is to be mapped.
    pub(super) fn probed_copy(&mut self, region: &Region, file: &File) -> Option<File> {
        let (number, id) = (region.source.as_ref()?.number, file_id(file)?);
        self.breakpoints.files.insert(number, id);
        let probes = self.boot.probes.as_ref().filter(|probes| probes.program == id)?;
        if region.offset < probes.code.start
            || region.offset + region.pages.size() > probes.code.end
        {
            return None;
        }
        if self.breakpoints.probed.is_none() {
            self.breakpoints.probed = Some((number, file.try_clone().ok()?));
        }
        File::open(&probes.path).ok()
    }

    /// The offset of an address in the file with probes, and the bytes that the program has there.
    fn unprobed_code<const N: usize>(&self, address: u64) -> Option<(u64, [u8; N])> {
        let (number, file) = self.breakpoints.probed.as_ref()?;
        let region = self.space.region_at(Pointer::new(address))?;
        region.source.as_ref().filter(|source| source.number == *number)?;
        let (offset, mut code) = (region.offset + (address - region.pages.start()), [0; N]);
        file.read_exact_at(&mut code, offset).ok().map(|()| (offset, code))
    }

    /// Reads code of the running process, without the breakpoints in it.
    pub(super) fn read_code(&self, address: u64) -> Option<[u8; 8]> {
        let mut code: [u8; 8] = self.memory.read(Pointer::new(address)).ok()?;
        if let Some((_, original)) = self.unprobed_code::<8>(address) {
            let probes = code.iter_mut().zip(original).filter(|(byte, _)| **byte == BREAKPOINT);
            probes.for_each(|(byte, original)| *byte = original);
        }
        Some(code)
    }

    /// Runs the current thread until a trap that is no probe, or for one instruction. The caller has its own
    /// breakpoints at the `reserved` addresses.
    pub(super) fn run_code(&mut self, is_step: bool, reserved: &[u64]) -> Trap {
        loop {
            let trap = match is_step {
                _ if self.is_debugged() => self.run_debugged(is_step),
                true => self.threads.current().context.step(),
                false => self.threads.current().context.resume(),
            };
            let address = self.breakpoint_of(trap).filter(|address| {
                !reserved.contains(address) && !self.space.stalls.bytes.contains_key(address)
            });
            if address.and_then(|address| self.pass_probe(address)).is_none() {
                return trap;
            }
        }
    }

    pub(super) fn breakpoint_of(&mut self, trap: Trap) -> Option<u64> {
        let Trap::Fault(fault) = trap else { return None };
        let is_breakpoint = fault.signal == libc::SIGTRAP && fault.code == libc::SI_KERNEL;
        is_breakpoint.then(|| self.threads.current().context.registers.rip - 1)
    }

    /// Removes a probe from the running process, and moves the thread back there. Returns `None` for a breakpoint
    /// of the program itself.
    fn pass_probe(&mut self, address: u64) -> Option<()> {
        let (offset, code) = self.unprobed_code::<2>(address - 1)?;
        if code[1] == BREAKPOINT || code == LONG_BREAKPOINT {
            return None;
        }
        // The test may have removed it from the file since the trap.
        if self.memory.read(Pointer::<u8>::new(address)).ok()? == BREAKPOINT {
            self.write_code(Pointer::new(address), &code[1..]).ok()?;
        }
        self.threads.current().context.registers.rip = address;
        self.breakpoints.reached.push(offset as u32 + 1);
        Some(())
    }

    /// Gives the running process the present stalls, unless it has got them already.
    pub(super) fn arm_stalls(&mut self) {
        let changes = self.breakpoints.changes;
        if self.space.stalls.changes == changes || self.threads.current().is_spared {
            return;
        }
        // After an error, the stall is missing, or the program gets a signal. The pages are mapped, so there is none.
        for (address, byte) in std::mem::take(&mut self.space.stalls.bytes) {
            let _ = self.write_code(Pointer::new(address), &[byte]);
        }
        let Breakpoints { files, stalls, .. } = &self.breakpoints;
        let is_program = |region: &&Region| {
            let file = region.source.as_ref().and_then(|source| files.get(&source.number));
            file == Some(&stalls.program) && region.protection & libc::PROT_EXEC != 0
        };
        let mut bytes = BTreeMap::new();
        for region in self.space.regions().filter(is_program) {
            for (offset, byte) in &stalls.places {
                let distance = u64::from(*offset).wrapping_sub(region.offset);
                if distance < region.pages.size() {
                    bytes.insert(region.pages.start() + distance, *byte);
                }
            }
        }
        bytes.retain(|address, _| self.write_code(Pointer::new(*address), &[BREAKPOINT]).is_ok());
        self.space.stalls = ArmedStalls { changes, bytes };
    }

    /// Lets the current thread sleep if this trap is a stall, and returns whether it is one.
    pub(super) fn stalls_at(&mut self, trap: Trap) -> bool {
        let Some(address) = self.breakpoint_of(trap) else { return false };
        let Some(byte) = self.space.stalls.bytes.remove(&address) else { return false };
        if self.write_code(Pointer::new(address), &[byte]).is_err() {
            return false;
        }
        let region = self.space.region_at(Pointer::new(address));
        let offset = region.map_or(0, |region| region.offset + (address - region.pages.start()));
        let thread = self.threads.current();
        thread.context.registers.rip = address;
        thread.sleep_until(self.clocks.now.saturating_add(self.breakpoints.stalls.delay));
        self.calls += 1;
        emit(Output::Stalled(offset as u32));
        true
    }
}
