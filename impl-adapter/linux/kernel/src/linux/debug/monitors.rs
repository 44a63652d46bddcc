//! Finds the instructions by which generated code, such as that of a JVM, takes and releases locks.
//!
//! No table says where its instructions begin, so only an unmistakable sequence counts: an atomic exchange
//! and a use of its result. The runtime may free or copy code at any time, so each change checks it again.

use crate::linux::Kernel;
use crate::linux::arch::instructions::{MONITOR_BYTE, begins_monitor};
use crate::linux::arch::{BREAKPOINT, BREAKPOINT_OFFSET};
use crate::linux::calls::address_space::Region;
use schism_linux_trap::Pointer;

const CHUNK_SIZE: u64 = 1 << 20;

const fn is_generated(region: &Region) -> bool {
    region.source.is_none() && region.is_writable() && region.protection & libc::PROT_EXEC != 0
}

impl Kernel {
    /// Whether such a sequence begins at this address, with or without a breakpoint.
    pub(crate) fn is_monitor(&self, address: u64) -> bool {
        self.space.region_at(Pointer::new(address)).is_some_and(is_generated)
            && self.memory.read::<[u8; 32]>(Pointer::new(address)).is_ok_and(|code| {
                matches!(code[BREAKPOINT_OFFSET as usize], MONITOR_BYTE | BREAKPOINT)
                    && begins_monitor(&code, address)
            })
    }

    pub(crate) fn find_monitors(&self, region: &Region) -> Vec<u64> {
        let (mut found, end) = (Vec::new(), region.pages.end());
        if !is_generated(region) {
            return found;
        }
        for start in (region.pages.start()..end).step_by(CHUNK_SIZE as usize) {
            let chunk =
                self.memory.read_bytes(Pointer::new(start), CHUNK_SIZE.min(end - start) as usize);
            for (address, byte) in (start - BREAKPOINT_OFFSET..).zip(chunk.unwrap_or_default()) {
                if byte == MONITOR_BYTE && self.is_monitor(address) {
                    found.push(address);
                }
            }
        }
        found
    }

    /// Removes a breakpoint that the runtime has copied with its code, and moves the thread back there. Returns `None`
    /// for any other.
    pub(crate) fn repair_monitor(&mut self, address: u64) -> Option<()> {
        self.is_monitor(address).then_some(())?;
        self.memory.write_code(Pointer::new(address + BREAKPOINT_OFFSET), &[MONITOR_BYTE]).ok()?;
        self.threads.current().context.registers.set_pc(address);
        Some(())
    }
}
