//! Handles the breakpoints in the code of a program.
//!
//! A *probe* reports that its place was reached. It is no call and takes no time, so a run with probes equals one
//! without them. The other breakpoints are the points of [stalls](crate::linux::pacing::stalls).

use super::program_code::file_id;
use crate::linux::arch::{BREAKPOINT, BREAKPOINT_OFFSET};
use crate::linux::calls::address_space::Region;
use crate::linux::pacing::stalls::{StallState, Visit};
use crate::linux::{Kernel, arch};
use crate::{FileId, StallPoints};
use schism_linux_trap::{Pointer, Trap};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::os::unix::fs::FileExt;

#[derive(Default)]
pub(crate) struct Breakpoints {
    /// The real file of each source of code, by its number.
    files: BTreeMap<u64, FileId>,
    /// For each source that has probes, its base and its file without them.
    probed: BTreeMap<u64, (u32, File)>,
    /// The places of the probes that were reached since the last reply.
    pub reached: Vec<u32>,
    pub stalls: StallState,
}

/// The breakpoints for stalls in an address space. Those in files have a place, and those in generated code do not.
#[derive(Clone, Default)]
pub(crate) struct ArmedStalls {
    /// The value of [`StallState::changes`] for which they were written.
    changes: u32,
    /// The place of each and the byte that it has replaced, by its address. That byte may be a probe.
    armed: BTreeMap<u64, (Option<u32>, u8)>,
    /// Those that are written again as soon as no thread is preempted.
    suspended: Vec<(u64, Option<u32>)>,
}

impl Kernel {
    /// Notes the file of a new region of code. Returns the copy with probes, if that is to be mapped.
    pub(crate) fn probed_copy(&mut self, region: &Region, file: &File) -> Option<File> {
        let (number, id) = (region.source.as_ref()?.number, file_id(file)?);
        self.code.breakpoints.files.insert(number, id);
        if !self.threads.running().is_some_and(|thread| thread.is_spared)
            && self.space.stalls.changes > 0
        {
            // A library is loaded after its process has got the stalls.
            let places = self.stall_places_in(region);
            self.space.stalls.suspended.extend(places);
        }
        let copy = self.boot.probes.as_ref()?.0.iter().find(|copy| copy.original == id)?;
        // If a library begins with its code, the loader maps all of it as code, and then replaces the rest.
        let is_too_long = region.offset > 0 && region.offset + region.pages.size() > copy.code.end;
        if region.offset < copy.code.start || is_too_long {
            return None;
        }
        if let Entry::Vacant(entry) = self.code.breakpoints.probed.entry(number) {
            entry.insert((copy.base, file.try_clone().ok()?));
        }
        File::open(&copy.path).ok()
    }

    /// The place of an address in a file with probes, and the bytes that the program has there.
    fn unprobed_code<const N: usize>(&self, address: u64) -> Option<(u32, [u8; N])> {
        let region = self.space.region_at(Pointer::new(address))?;
        let (base, file) = self.code.breakpoints.probed.get(&region.source.as_ref()?.number)?;
        let (offset, mut code) = (region.offset + (address - region.pages.start()), [0; N]);
        file.read_exact_at(&mut code, offset).ok().map(|()| (base + offset as u32, code))
    }

    /// Reads code of the running process, without the breakpoints in it.
    pub(crate) fn read_code(&self, address: u64) -> Option<[u8; 8]> {
        let mut code: [u8; 8] = self.memory.read(Pointer::new(address)).ok()?;
        for (armed, (_, byte)) in
            self.space.stalls.armed.range(address..address + 8 - BREAKPOINT_OFFSET)
        {
            code[(armed + BREAKPOINT_OFFSET - address) as usize] = *byte;
        }
        if let Some((_, original)) = self.unprobed_code::<8>(address) {
            let probes = code.iter_mut().zip(original).filter(|(byte, _)| **byte == BREAKPOINT);
            probes.for_each(|(byte, original)| *byte = original);
        }
        Some(code)
    }

    /// Runs the current thread until a trap that concerns the caller, or for one instruction. The caller has its own
    /// breakpoints at the `reserved` addresses.
    pub(crate) fn run_code(&mut self, is_step: bool, reserved: &[u64]) -> Trap {
        // The breakpoint that is written again after one instruction.
        let mut lifted: Option<(u64, Option<u32>)> = None;
        loop {
            let trap = match is_step || lifted.is_some() {
                is_step if self.is_debugged() => self.run_debugged(is_step),
                true => self.threads.current().context.step(),
                false => self.threads.current().context.resume(),
            };
            if let Some(address) = self.breakpoint_of(trap).filter(|it| !reserved.contains(it)) {
                if let Some(&(place, _)) = self.space.stalls.armed.get(&address) {
                    let visit = self.visit_code(address, place);
                    if visit == Visit::Stalls {
                        return trap;
                    }
                    self.lift_breakpoint(address);
                    match visit {
                        Visit::Counted => lifted = Some((address, place)),
                        Visit::Ignored => self.space.stalls.suspended.push((address, place)),
                        Visit::Triggers => self.arm_stalls(),
                        Visit::Spent | Visit::Stalls => {}
                    }
                    continue;
                } else if self
                    .pass_probe(address)
                    .or_else(|| self.repair_monitor(address))
                    .is_some()
                {
                    continue;
                }
            }
            let Some((address, _)) = lifted else { return trap };
            if matches!(trap, Trap::Tick)
                && self.threads.current().context.registers.pc() == address
            {
                continue;
            }
            self.write_breakpoints(Vec::from_iter(lifted.take()));
            if is_step || !matches!(trap, Trap::Step) {
                return trap;
            }
        }
    }

    pub(crate) fn breakpoint_of(&mut self, trap: Trap) -> Option<u64> {
        let Trap::Fault(fault) = trap else { return None };
        arch::is_breakpoint(fault)
            .then(|| arch::breakpoint_before(self.threads.current().context.registers.pc()))
    }

    /// Removes a probe from the running process, and moves the thread back there. Returns `None` for a breakpoint
    /// of the program itself.
    fn pass_probe(&mut self, address: u64) -> Option<()> {
        let byte = Pointer::<u8>::new(address + BREAKPOINT_OFFSET);
        let (before, code) = self.unprobed_code::<2>(byte.address() - 1)?;
        if arch::ends_with_breakpoint(code) {
            return None;
        }
        // The test may have removed it from the file since the trap.
        if self.memory.read(byte).ok()? == BREAKPOINT {
            self.write_code(byte, &code[1..]).ok()?;
        }
        self.threads.current().context.registers.set_pc(address);
        self.code.breakpoints.reached.push(before + 1 - BREAKPOINT_OFFSET as u32);
        Some(())
    }

    /// The address and the place of each point of the present stalls in a region.
    fn stall_places_in(&self, region: &Region) -> Vec<(u64, Option<u32>)> {
        let file =
            region.source.as_ref().and_then(|it| self.code.breakpoints.files.get(&it.number));
        match self.code.breakpoints.stalls.points() {
            _ if region.protection & libc::PROT_EXEC == 0 => Vec::new(),
            StallPoints::Monitors(_) => {
                self.find_monitors(region).into_iter().map(|it| (it, None)).collect()
            }
            StallPoints::Code(files) => {
                let Some(own) = files.iter().find(|it| Some(&it.file) == file) else {
                    return Vec::new();
                };
                let locate = |offset: &u32| {
                    let distance = u64::from(*offset).wrapping_sub(region.offset);
                    (distance < region.pages.size())
                        .then(|| (region.pages.start() + distance, Some(own.base + offset)))
                };
                own.offsets.iter().filter_map(locate).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Writes the bytes that breakpoints replace, in the order of their instructions. Each region is unprotected only once.
    fn patch_code(&self, bytes: &[(u64, u8)]) {
        let region_of = |address: u64| self.space.region_at(Pointer::new(address));
        let start_of = |address: u64| region_of(address).map(|region| region.pages.start());
        // The callers have just read these bytes, so the pages are mapped, and nothing fails.
        for group in bytes.chunk_by(|one, two| start_of(one.0) == start_of(two.0)) {
            if let [(address, byte)] = *group {
                let _ = self.write_code(Pointer::new(address + BREAKPOINT_OFFSET), &[byte]);
            } else if let Some(&Region { pages, protection, .. }) = region_of(group[0].0) {
                let _ = self.memory.protect(pages, protection | libc::PROT_WRITE);
                group.iter().for_each(|(address, byte)| {
                    _ = self.memory.write_code(Pointer::new(address + BREAKPOINT_OFFSET), &[*byte]);
                });
                let _ = self.memory.protect(pages, protection);
            }
        }
    }

    /// The byte of a point that its breakpoint replaces. `None` if the program has unloaded or replaced that code.
    fn byte_of_point(&self, address: u64, place: Option<u32>) -> Option<u8> {
        let region = self.space.region_at(Pointer::new(address))?;
        let is_there = match place {
            Some(_) => region.source.is_some() && region.protection & libc::PROT_EXEC != 0,
            None => self.is_monitor(address),
        };
        self.memory.read(Pointer::new(address + BREAKPOINT_OFFSET)).ok().filter(|_| is_there)
    }

    fn write_breakpoints(&mut self, mut points: Vec<(u64, Option<u32>)>) {
        points.sort_unstable();
        let mut bytes = Vec::new();
        for (address, place) in points {
            if let Some(byte) = self.byte_of_point(address, place) {
                self.space.stalls.armed.entry(address).or_insert((place, byte));
                bytes.push((address, BREAKPOINT));
            }
        }
        self.patch_code(&bytes);
    }

    /// Removes the breakpoint that the current thread has reached, moves the thread back there, and returns its place.
    fn lift_breakpoint(&mut self, address: u64) -> Option<Option<u32>> {
        let (place, byte) = self.space.stalls.armed.remove(&address)?;
        self.patch_code(&[(address, byte)]);
        self.threads.current().context.registers.set_pc(address);
        Some(place)
    }

    /// Gives the running process the breakpoints of the present stalls, before the current thread runs.
    pub(crate) fn arm_stalls(&mut self) {
        let changes = self.code.breakpoints.stalls.changes;
        if changes == 0 || self.threads.current().is_spared {
            return;
        }
        let is_overtaking = self.note_running_thread();
        if self.space.stalls.changes != changes {
            let mut old = std::mem::take(&mut self.space.stalls).armed;
            old.retain(|address, (place, _)| {
                self.byte_of_point(*address, *place) == Some(BREAKPOINT)
            });
            self.patch_code(&Vec::from_iter(
                old.into_iter().map(|(address, (_, byte))| (address, byte)),
            ));
            let suspended = self.space.regions().flat_map(|it| self.stall_places_in(it)).collect();
            self.space.stalls = ArmedStalls { changes, armed: BTreeMap::new(), suspended };
        }
        if !is_overtaking {
            let points = std::mem::take(&mut self.space.stalls.suspended);
            self.write_breakpoints(points);
        }
    }

    /// Lets the current thread stall if this trap is a point that acts, and returns whether it is one.
    pub(crate) fn stalls_at(&mut self, trap: Trap) -> bool {
        let Some(address) = self.breakpoint_of(trap) else { return false };
        match self.lift_breakpoint(address) {
            None => return false,
            Some(Some(place)) => self.stall_thread(place, None),
            Some(None) => {
                self.space.stalls.suspended.push((address, None));
                self.stall_at_monitor(address);
            }
        }
        true
    }
}
