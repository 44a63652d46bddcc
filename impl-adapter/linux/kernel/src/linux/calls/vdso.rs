//! The shared library with the functions of vdso(7); elf(5) describes its tables.

use super::address_space::Layout;
use super::loader::{Header, Segment};
use crate::linux::Kernel;
use crate::linux::arch::shortcuts::{VDSO_FUNCTIONS, VDSO_VERSION, vdso_function};
use schism_linux_trap::{Errno, Pages, Pointer, bytes_of};

const SIZE: u64 = 0x1000;
/// The offset of the functions. Each has 32 bytes, and their numbers begin with 1.
const CODE: u64 = 0x800;

impl Layout {
    /// The address of the function with this index in [`VDSO_FUNCTIONS`].
    pub(crate) fn vdso_function(self, index: u64) -> u64 {
        self.vdso() + CODE + 32 * (index + 1)
    }
}

impl Kernel {
    /// Maps the vDSO into a new address space.
    pub(crate) fn map_vdso(&mut self) -> Result<(), Errno> {
        let address = self.space.layout.vdso();
        self.map_zeros(Pages::new(address, SIZE)?, libc::PROT_READ | libc::PROT_EXEC)?;
        self.write_code(Pointer::new(address), &image(self.space.layout))
    }
}

fn image(layout: Layout) -> Vec<u8> {
    // The offsets of the parts. Each name and each function has 32 bytes.
    const DYNAMIC: u64 = 0x100;
    const HASH: u64 = 0x200;
    const VERSIONS: u64 = 0x280;
    const DEFINITION: u64 = 0x2a0;
    const SYMBOLS: u64 = 0x300;
    const NAMES: u64 = 0x400;
    let mut image = vec![0; SIZE as usize];
    let mut put = |offset: u64, bytes: &[u8]| {
        image[offset as usize..][..bytes.len()].copy_from_slice(bytes);
    };
    let segment = |kind, flags, offset, size| Segment {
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
    put(0, bytes_of(&Header::of_library(2)));
    let code = segment(libc::PT_LOAD, libc::PF_R | libc::PF_X, 0, SIZE);
    put(64, bytes_of(&[code, segment(libc::PT_DYNAMIC, libc::PF_R, DYNAMIC, 16 * 9)]));
    // One bucket, whose chain has all symbols.
    put(HASH, bytes_of(&[1_u32, 5, 1, 0, 2, 3, 4, 0]));
    // All symbols have version 2, which is defined with the hash and the offset of its name.
    put(VERSIONS, bytes_of(&[0_u16, 2, 2, 2, 2]));
    put(DEFINITION, bytes_of(&[1_u32, 2 | 1 << 16, VDSO_VERSION.1, 20, 0, 1, 0]));
    put(NAMES + 1, VDSO_VERSION.0.as_bytes());
    for (index, (name, number)) in (1..).zip(VDSO_FUNCTIONS) {
        let address = layout.vdso_function(index - 1);
        let (start, code) = (address - layout.vdso(), vdso_function(number, address));
        let global_function_in_first_section = 0x12 << 32 | 1 << 48;
        let symbol = [(32 * index) | global_function_in_first_section, start, code.len() as u64];
        put(NAMES + 32 * index, name.as_bytes());
        put(SYMBOLS + 24 * index, bytes_of(&symbol));
        put(start, &code);
    }
    image
}
