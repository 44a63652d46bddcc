//! Finds the instructions by which generated code, such as that of a JVM, takes and releases locks.
//!
//! No table says where its instructions begin, so only an unmistakable sequence counts: a `lock cmpxchg`, soon
//! followed by a use of its result. The runtime may free or copy code at any time, so each change checks it again.

use crate::linux::Kernel;
use crate::linux::arch::BREAKPOINT;
use crate::linux::calls::address_space::Region;
use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic};
use schism_linux_trap::Pointer;

const LOCK_PREFIX: u8 = 0xf0;
const CHUNK_SIZE: u64 = 1 << 20;

const fn is_generated(region: &Region) -> bool {
    region.source.is_none() && region.is_writable() && region.protection & libc::PROT_EXEC != 0
}

/// Whether the bytes after a prefix are such a sequence.
fn continues_monitor(code: &[u8]) -> bool {
    use Mnemonic::{Cmove, Cmovne, Je, Jne, Mov, Sete, Setne};
    if !matches!(code, [0x40..=0x4f, 0x0f, 0xb1, ..0xc0, ..] | [0x0f, 0xb1, ..0xc0, ..]) {
        return false;
    }
    let later = Decoder::new(64, code, DecoderOptions::NONE).into_iter().skip(1).take(3);
    let user = later.map(|it: Instruction| it.mnemonic()).find(|mnemonic| *mnemonic != Mov);
    matches!(user, Some(Je | Jne | Sete | Setne | Cmove | Cmovne))
}

impl Kernel {
    /// Whether such a sequence begins at this address, with or without a breakpoint.
    pub(crate) fn is_monitor(&self, address: u64) -> bool {
        self.space.region_at(Pointer::new(address)).is_some_and(is_generated)
            && self.memory.read::<[u8; 32]>(Pointer::new(address)).is_ok_and(|code| {
                matches!(code[0], LOCK_PREFIX | BREAKPOINT) && continues_monitor(&code[1..])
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
            for (address, byte) in (start..).zip(chunk.unwrap_or_default()) {
                if byte == LOCK_PREFIX && self.is_monitor(address) {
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
        self.memory.write(Pointer::new(address), LOCK_PREFIX).ok()?;
        self.threads.current().context.registers.rip = address;
        Some(())
    }
}
