//! Lets frequent calls jump into the kernel, which is several times faster than a signal: those of the
//! vDSO, and those whose code is rewritten after some uses.

use super::instructions::find_opcode;
use crate::linux::Kernel;
use crate::linux::calls::address_space::Region;
use crate::linux::calls::loader::Executable;
use iced_x86::Code;
use schism_linux_trap::{Errno, Host, PAGE, Pages, Pointer, Registers, bytes_of, jump_to_kernel};
use std::cell::Cell;
use std::fs::File;
use std::os::unix::fs::FileExt;

pub(crate) const STUBS_SIZE: u64 = 16 * PAGE;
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

/// Writes to protected pages through proc_pid_mem(5), which is several times faster than changing their protection
/// twice. It keeps the file of the last host open.
#[derive(Default)]
pub(crate) struct CodeWriter(Cell<Option<(Host, File)>>);

impl CodeWriter {
    /// Returns `None` on a system that forbids such writes.
    fn write(&self, running: Host, place: Pointer<u8>, code: &[u8]) -> Option<()> {
        let file = match self.0.take() {
            Some((host, file)) if host == running => file,
            _ => File::options().write(true).open("/proc/self/mem").ok()?,
        };
        let result = file.write_all_at(code, place.address());
        self.0.set(Some((running, file)));
        result.ok()
    }

    pub(crate) fn close(&self) {
        self.0.set(None);
    }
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

impl Kernel {
    /// Maps the vDSO and the room for stubs into an empty address space.
    pub(crate) fn map_shortcuts(&mut self) -> Result<(), Errno> {
        for area in self.space.layout.stub_areas() {
            self.map_zeros(Pages::new(area, STUBS_SIZE)?, libc::PROT_READ | libc::PROT_EXEC)?;
        }
        let address = self.space.layout.vdso();
        self.map_zeros(Pages::new(address, PAGE)?, libc::PROT_READ | libc::PROT_EXEC)?;
        self.write_code(Pointer::new(address), &vdso(address))
    }

    /// Writes to pages of code, which must have one protection.
    pub(crate) fn write_code(&self, place: Pointer<u8>, code: &[u8]) -> Result<(), Errno> {
        let protection = self.space.region_at(place).ok_or(libc::EFAULT)?.protection;
        let start = place.address() / PAGE * PAGE;
        let pages = Pages::new(start, place.address() - start + code.len() as u64)?;
        if self.code.code_writer.write(self.runner.host(), place, code).is_some() {
            return Ok(());
        }
        self.memory.protect(pages, protection | libc::PROT_WRITE)?;
        let result = self.memory.write_bytes(place, code);
        self.memory.protect(pages, protection).and(result)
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

/// A shared library with the functions of vdso(7); elf(5) describes its tables.
fn vdso(address: u64) -> Vec<u8> {
    const FUNCTIONS: [(&str, i64); 4] = [
        ("__vdso_clock_gettime", libc::SYS_clock_gettime),
        ("__vdso_gettimeofday", libc::SYS_gettimeofday),
        ("__vdso_time", libc::SYS_time),
        ("__vdso_getcpu", libc::SYS_getcpu),
    ];
    // The offsets of the parts. Each name and each function has 32 bytes.
    const DYNAMIC: u64 = 0x100;
    const HASH: u64 = 0x200;
    const VERSIONS: u64 = 0x280;
    const DEFINITION: u64 = 0x2a0;
    const SYMBOLS: u64 = 0x300;
    const NAMES: u64 = 0x400;
    const CODE: u64 = 0x800;
    let mut image = vec![0; PAGE as usize];
    let mut put = |offset: u64, bytes: &[u8]| {
        image[offset as usize..][..bytes.len()].copy_from_slice(bytes);
    };
    let segment = |kind, flags, offset, size| crate::linux::calls::loader::Segment {
        kind,
        flags,
        offset,
        address: offset,
        physical_address: offset,
        file_size: size,
        memory_size: size,
        alignment: 8,
    };
    // DT_HASH, DT_STRTAB, DT_SYMTAB, DT_STRSZ, DT_SYMENT, DT_VERSYM, DT_VERDEF and DT_VERDEFNUM.
    let tags = [4, 5, 6, 10, 11, 0x6fff_fff0, 0x6fff_fffc, 0x6fff_fffd];
    let values = [HASH, NAMES, SYMBOLS, CODE - NAMES, 24, VERSIONS, DEFINITION, 1];
    for (index, entry) in (0..).zip(tags.into_iter().zip(values)) {
        put(DYNAMIC + 16 * index, bytes_of(&<[u64; 2]>::from(entry)));
    }
    put(0, bytes_of(&crate::linux::calls::loader::Header::of_library(2)));
    let code = segment(libc::PT_LOAD, libc::PF_R | libc::PF_X, 0, PAGE);
    put(64, bytes_of(&[code, segment(libc::PT_DYNAMIC, libc::PF_R, DYNAMIC, 16 * 9)]));
    // One bucket, whose chain has all symbols.
    put(HASH, bytes_of(&[1_u32, 5, 1, 0, 2, 3, 4, 0]));
    // All symbols have version 2, which is defined with the hash and the offset of its name.
    put(VERSIONS, bytes_of(&[0_u16, 2, 2, 2, 2]));
    put(DEFINITION, bytes_of(&[1_u32, 2 | 1 << 16, 0x03ae_75f6, 20, 0, 1, 0]));
    put(NAMES + 1, b"LINUX_2.6");
    for (index, (name, number)) in (1..).zip(FUNCTIONS) {
        let start = CODE + 32 * index;
        // mov eax, number; the jump; ret
        let jump = jump_to_kernel(Pointer::new(address + start + 28));
        let code = [&[0xb8][..], &(number as u32).to_le_bytes(), &jump, &[0xc3]].concat();
        let global_function_in_first_section = 0x12 << 32 | 1 << 48;
        let symbol = [(32 * index) | global_function_in_first_section, start, code.len() as u64];
        put(NAMES + 32 * index, name.as_bytes());
        put(SYMBOLS + 24 * index, bytes_of(&symbol));
        put(start, &code);
    }
    image
}
