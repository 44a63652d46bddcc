//! Finds the functions of a program's files: their bounds from the tables for unwinding, and their names from the
//! symbols. See elf(5), and "Exception Frames" in the Linux Standard Base.

use super::Kernel;
use super::loader::{Executable, read_part};
use schism_linux_trap::{Plain, Pointer, from_bytes, plain_struct};
use std::ops::Range;

plain_struct! {
    /// `Elf64_Shdr`.
    pub(crate) struct Section {
        name: u32,
        kind: u32,
        flags: u64,
        address: u64,
        offset: u64,
        size: u64,
        link: u32,
        info: u32,
        alignment: u64,
        entry_size: u64,
    }
}

plain_struct! {
    /// `Elf64_Sym`.
    pub(crate) struct Symbol { name: u32, info: u8, other: u8, section: u16, address: u64, size: u64 }
}

/// No table of symbols is larger, and no name longer.
const TABLE_SIZE_MAX: u64 = 1 << 28;
const NAME_LENGTH_MAX: u64 = 1 << 10;

impl Executable {
    fn read<T: Plain>(&self, offset: u64) -> Option<T> {
        from_bytes(&read_part(&self.file, offset, size_of::<T>()).ok()?)
    }

    pub(super) fn section(&self, index: u32) -> Option<Section> {
        let distance = u64::from(self.header.section_size) * u64::from(index);
        self.read(self.header.sections_offset.checked_add(distance)?)
    }

    /// The address of an offset in the file, before the file is moved.
    fn address_of(&self, offset: u64) -> Option<u64> {
        let segment = self.loaded().find(|it| offset.wrapping_sub(it.offset) < it.file_size)?;
        Some(segment.address + (offset - segment.offset))
    }

    fn offset_of(&self, address: u64) -> Option<u64> {
        let segment = self.loaded().find(|it| address.wrapping_sub(it.address) < it.file_size)?;
        segment.offset.checked_add(address - segment.address)
    }

    /// Whether [`Executable::function_at`] can find any.
    pub(super) fn has_unwind_table(&self) -> bool {
        self.segments.iter().any(|segment| segment.kind == libc::PT_GNU_EH_FRAME)
    }

    /// The offsets of the function that contains this offset in the file.
    pub(super) fn function_at(&self, offset: u64) -> Option<Range<u64>> {
        /// The version, and the encodings that all linkers use: each number has four bytes.
        const FORMAT: [u8; 4] = [1, 0x1b, 0x03, 0x3b];
        let table = self.segments.iter().find(|segment| segment.kind == libc::PT_GNU_EH_FRAME)?;
        let [format, _, count]: [u32; 3] = self.read(table.offset)?;
        (format.to_le_bytes() == FORMAT).then_some(())?;
        // The addresses of a function and of its description.
        let entry = |index: u32| {
            let distances: [i32; 2] = self.read(table.offset + 12 + 8 * u64::from(index))?;
            Some(distances.map(|distance| table.address.wrapping_add_signed(distance.into())))
        };
        let address = self.address_of(offset)?;
        let mut candidates = 0..count;
        while candidates.len() > 1 {
            let middle = candidates.start.midpoint(candidates.end);
            let is_before = address < entry(middle)?[0];
            candidates = if is_before { candidates.start..middle } else { middle..candidates.end };
        }
        let [start, description] = entry(candidates.next()?)?;
        let [.., length]: [u32; 4] = self.read(self.offset_of(description)?)?;
        let start = self.offset_of(start)?;
        Some(start..start + u64::from(length)).filter(|function| function.contains(&offset))
    }

    /// The name of the function at an address, unless the file is stripped.
    fn name_at(&self, address: u64) -> Option<String> {
        const SYMBOLS: u32 = 2;
        const DYNAMIC_SYMBOLS: u32 = 11;
        let sections = (0..self.header.section_count).filter_map(|it| self.section(it.into()));
        sections.filter(|it| matches!(it.kind, SYMBOLS | DYNAMIC_SYMBOLS)).find_map(|table| {
            let size = table.size.min(TABLE_SIZE_MAX) as usize;
            let bytes = read_part(&self.file, table.offset, size).ok()?;
            let mut symbols = bytes.chunks(size_of::<Symbol>()).filter_map(from_bytes::<Symbol>);
            let symbol = symbols.find(|it| address.wrapping_sub(it.address) < it.size)?;
            let names = self.section(table.link)?;
            let length = names.size.checked_sub(symbol.name.into())?.min(NAME_LENGTH_MAX);
            let start = names.offset.checked_add(symbol.name.into())?;
            let bytes = read_part(&self.file, start, length as usize).ok()?;
            let name = String::from_utf8_lossy(bytes.split(|byte| *byte == 0).next()?);
            Some(format!("{:#}", rustc_demangle::demangle(&name)))
        })
    }
}

impl Kernel {
    /// Names a place in the code of the running process, as words after "in".
    pub(super) fn describe_code(&mut self, place: u64) -> String {
        let region = self.space.region_at(Pointer::new(place));
        let Some((region, source)) = region.and_then(|it| Some((it, it.source.clone()?))) else {
            return "code that no file holds".to_owned();
        };
        let offset = region.offset + (place - region.pages.start());
        let name = source.path.file_name().unwrap_or_default().display().to_string();
        let file = self.open_mapped_file(&source.path);
        let executable = file.and_then(|file| Executable::parse(file.into(), source).ok());
        let address = executable.as_ref().and_then(|it| it.address_of(offset)).unwrap_or(offset);
        match executable.and_then(|executable| executable.name_at(address)) {
            Some(function) => format!("`{function}` of `{name}`"),
            None => format!("`{name}` at {address:#x}"),
        }
    }
}
