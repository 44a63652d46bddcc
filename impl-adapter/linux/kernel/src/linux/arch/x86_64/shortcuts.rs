//! Lets frequent calls jump into the kernel, which is several times faster than a signal: those of the
//! vDSO, and those whose code is rewritten after some uses.

use super::instructions::find_opcode;
use crate::linux::Kernel;
use crate::linux::calls::address_space::{Layout, Region};
use crate::linux::calls::loader::Executable;
use iced_x86::Code;
use schism_linux_trap::{Errno, Pages, Pointer, Registers, jump_to_kernel};

/// The name of the version of the vDSO's symbols, and its hash.
pub(crate) const VDSO_VERSION: (&str, u32) = ("LINUX_2.6", 0x03ae_75f6);
pub(crate) const VDSO_FUNCTIONS: [(&str, i64); 4] = [
    ("__vdso_clock_gettime", libc::SYS_clock_gettime),
    ("__vdso_gettimeofday", libc::SYS_gettimeofday),
    ("__vdso_time", libc::SYS_time),
    ("__vdso_getcpu", libc::SYS_getcpu),
];
pub(crate) const STUBS_SIZE: u64 = 64 << 10;
const STUB_SIZE: u64 = 32;
/// Rewriting a call costs as much as this number of signals.
const USES_BEFORE_REWRITE: u8 = 6;

/// The instructions before a `syscall` that a stub can run in their place, apart from `mov eax, number`.
const MOVABLE_CODE: [&[u8]; 3] = [
    // Go's `Syscall6`: mov rsi, rcx; mov rdi, rbx
    &[0x48, 0x89, 0xce, 0x48, 0x89, 0xdf],
    // glibc's `read`: mov edi, [rsp + 8]; xor eax, eax
    &[0x8b, 0x7c, 0x24, 0x08, 0x31, 0xc0],
    // glibc's `syscall`: mov r9, [rsp + 8]
    &[0x4c, 0x8b, 0x4c, 0x24, 0x08],
];

/// The rewritten calls of an address space.
#[derive(Clone, Default)]
pub(crate) struct Shortcuts {
    /// The number of signals that each instruction has caused.
    uses: std::collections::BTreeMap<u64, u8>,
    /// The number of stubs in each area.
    stubs: [u64; 2],
}

/// The code at the end of `before` that can move to a stub.
fn movable_code(before: &[u8; 6], number: u64) -> Option<&[u8]> {
    let known = MOVABLE_CODE.iter().find(|code| before.ends_with(code));
    // With a prefix, the same bytes would set another register.
    let sets_number = before[1] == 0xb8
        && before[2..] == (number as u32).to_le_bytes()
        && before[0] & 0xf1 != 0x41;
    known.map(|code| code.len()).or(sets_number.then_some(5)).map(|length| &before[6 - length..])
}

impl Layout {
    /// The places for stubs: near executables with fixed addresses, and near all other code.
    fn stub_areas(self) -> [u64; 2] {
        [0x10_0000, self.stack_end()]
    }
}

impl Kernel {
    /// Maps the vDSO and the room for stubs into an empty address space.
    pub(crate) fn map_shortcuts(&mut self) -> Result<(), Errno> {
        for area in self.space.layout.stub_areas() {
            self.map_zeros(Pages::new(area, STUBS_SIZE)?, libc::PROT_READ | libc::PROT_EXEC)?;
        }
        self.map_vdso()
    }

    /// Counts a call that came through a signal. After some, the instructions before its `syscall` become a
    /// jump to a stub. The `syscall` itself stays, for jumps to it and for calls that restart.
    pub(crate) fn shorten_call(&mut self, registers: &Registers) {
        let uses = self.space.shortcuts.uses.entry(registers.rip).or_default();
        *uses = uses.saturating_add(1);
        if *uses == USES_BEFORE_REWRITE {
            // Without a shortcut, the call is only slower.
            let _ = self.rewrite_call(Pointer::new(registers.rip), registers.rax);
        }
    }

    /// Rewrites the calls of libc before their first use, so that all copies of this process have the shortcuts.
    pub(crate) fn shorten_calls_of_libc(&mut self) -> Option<()> {
        let is_libc = |region: &&Region| {
            region.protection & libc::PROT_EXEC != 0
                && region.source.as_ref().is_some_and(|source| source.path.ends_with("libc.so.6"))
        };
        let Region { pages, offset, source, .. } = self.space.regions().find(is_libc)?.clone();
        let source = source?;
        let library =
            Executable::parse(self.open_mapped_file(&source.path)?.into(), source).ok()?;
        for call in find_opcode(&library.file, offset..offset + pages.size(), 0x05, 0) {
            // mov eax, number; syscall
            if let Some([0xb8, low, high, 0, 0]) = library.read::<[u8; 5]>(call.saturating_sub(5))
                && library
                    .instruction_before(call)
                    .is_some_and(|it| it.code() == Code::Mov_r32_imm32)
            {
                let after = Pointer::new(pages.start() + (call - offset) + 2);
                self.rewrite_call(after, u16::from_le_bytes([low, high]).into());
            }
        }
        Some(())
    }

    fn rewrite_call(&mut self, after: Pointer<u8>, number: u64) -> Option<()> {
        let start = Pointer::<u8>::new(after.address() - 8);
        // Compilers at run time may move or check their code.
        let is_fixed_code = |region: &&Region| {
            region.source.is_some()
                && !region.is_shared
                && region.protection & libc::PROT_WRITE == 0
                && region.pages.end() >= after.address()
        };
        self.space.region_at(start).filter(is_fixed_code)?;
        let before = self.memory.read(start.cast()).ok()?;
        let moved = movable_code(&before, number)?;
        let areas = self.space.layout.stub_areas();
        let area = areas.iter().position(|area| area.abs_diff(after.address()) < 0x7000_0000)?;
        let offset = self.space.shortcuts.stubs[area] * STUB_SIZE;
        let stub = (offset < STUBS_SIZE).then_some(areas[area] + offset)?;
        self.space.shortcuts.stubs[area] += 1;
        self.write_code(Pointer::new(stub), &[moved, &jump_to_kernel(after)].concat()).ok()?;
        let site = start.at(before.len() - moved.len());
        let distance = stub.wrapping_sub(site.address() + 5) as u32;
        self.write_code(site, &[&[0xe9][..], &distance.to_le_bytes()].concat()).ok()
    }
}

/// The code of a function at this address that makes a call.
pub(crate) fn vdso_function(number: i64, address: u64) -> Vec<u8> {
    // mov eax, number; the jump; ret
    let jump = jump_to_kernel(Pointer::new(address + 28));
    [&[0xb8][..], &(number as u32).to_le_bytes(), &jump, &[0xc3]].concat()
}
