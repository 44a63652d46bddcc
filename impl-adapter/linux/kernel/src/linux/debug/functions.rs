//! Finds the functions of a program's files: their bounds from the tables for unwinding, and their names from the
//! symbols. See elf(5), and "Exception Frames" in the Linux Standard Base.

use crate::Function;
use crate::linux::Kernel;
use crate::linux::calls::loader::{Executable, Segment, read_part};
use crate::linux::diagnosis::symbols::{Sections, demangle};
use schism_linux_trap::{Plain, Pointer, from_bytes};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

const NAME_LENGTH_MAX: usize = 1 << 10;

impl Executable {
    pub(crate) fn read<T: Plain>(&self, offset: u64) -> Option<T> {
        from_bytes(&read_part(&self.file, offset, size_of::<T>()).ok()?)
    }

    /// The address of an offset in the file, before the file is moved.
    pub(crate) fn address_of(&self, offset: u64) -> Option<u64> {
        let segment = self.loaded().find(|it| offset.wrapping_sub(it.offset) < it.file_size)?;
        Some(segment.address + (offset - segment.offset))
    }

    fn offset_of(&self, address: u64) -> Option<u64> {
        let segment = self.loaded().find(|it| address.wrapping_sub(it.address) < it.file_size)?;
        segment.offset.checked_add(address - segment.address)
    }

    /// The table for unwinding, and its number of entries.
    fn unwind_table(&self) -> Option<(&Segment, u32)> {
        /// The version, and the encodings that all linkers use: each number has four bytes.
        const FORMAT: [u8; 4] = [1, 0x1b, 0x03, 0x3b];
        let table = self.segments.iter().find(|segment| segment.kind == libc::PT_GNU_EH_FRAME)?;
        let [format, _, count]: [u32; 3] = self.read(table.offset)?;
        (format.to_le_bytes() == FORMAT).then_some((table, count))
    }

    /// The addresses of a function and of its description.
    fn unwind_entry(&self, table: &Segment, index: u32) -> Option<[u64; 2]> {
        let distances: [i32; 2] = self.read(table.offset + 12 + 8 * u64::from(index))?;
        Some(distances.map(|distance| table.address.wrapping_add_signed(distance.into())))
    }

    /// The offsets of the function of an entry.
    fn described_code(&self, [start, description]: [u64; 2]) -> Option<Range<u64>> {
        let [.., length]: [u32; 4] = self.read(self.offset_of(description)?)?;
        let start = self.offset_of(start)?;
        Some(start..start + u64::from(length))
    }

    /// The offsets of the function that contains this offset in the file.
    pub(crate) fn function_at(&self, offset: u64) -> Option<Range<u64>> {
        let (table, count) = self.unwind_table()?;
        let address = self.address_of(offset)?;
        let mut candidates = 0..count;
        while candidates.len() > 1 {
            let middle = candidates.start.midpoint(candidates.end);
            let is_before = address < self.unwind_entry(table, middle)?[0];
            candidates = if is_before { candidates.start..middle } else { middle..candidates.end };
        }
        let function = self.described_code(self.unwind_entry(table, candidates.next()?)?);
        function.filter(|function| function.contains(&offset))
    }

    /// All functions, in the order of their offsets. Of a program in Go, only those in Go, or none if its table cannot
    /// be read: the few in C would pass for the whole program.
    pub(crate) fn functions(&self) -> Vec<Function> {
        let is_go = Sections::of(&self.file).has(".gopclntab");
        let functions = if is_go { self.go_functions() } else { self.described_functions() };
        functions.unwrap_or_default()
    }

    fn described_functions(&self) -> Option<Vec<Function>> {
        let (table, count) = self.unwind_table()?;
        let sections = Sections::of(&self.file);
        let symbols = sections.symbols(|_| true).into_iter();
        let mut names: BTreeMap<u64, Cow<'_, str>> =
            symbols.map(|(code, name)| (code.start, name)).collect();
        let mut functions = Vec::new();
        for index in 0..count {
            let entry = self.unwind_entry(table, index)?;
            let Range { start, end } = self.described_code(entry)?;
            let name = names.remove(&entry[0]).unwrap_or_default();
            let name = format!("{:#}", rustc_demangle::demangle(&name));
            functions.push(Function { name, code: start.try_into().ok()?..end.try_into().ok()? });
        }
        Some(functions)
    }

    /// Reads the table that the runtime of Go 1.18 and later has, also in a stripped file; see `pcHeader` in its
    /// `runtime/symtab.go`.
    pub(crate) fn go_functions(&self) -> Option<Vec<Function>> {
        const VERSIONS: [u32; 2] = [0xffff_fff0, 0xffff_fff1];
        let sections = Sections::of(&self.file);
        let table = sections.data(".gopclntab")?;
        let small = |at: u64| from_bytes::<u32>(table.get(at as usize..)?.get(..4)?);
        let [_, count, _, text, names, _, _, _, entries] =
            from_bytes::<[u64; 9]>(table.get(..72)?)?;
        VERSIONS.contains(&small(0)?).then_some(())?;
        let text = if text == 0 { self.go_module_text()? } else { text };
        let text = u32::try_from(self.offset_of(text)?).ok()?;
        let function = |index: u64| {
            let entry = entries.checked_add(8 * index)?;
            let name =
                names.checked_add(small(entries + u64::from(small(entry + 4)?) + 4)?.into())?;
            let code = text.checked_add(small(entry)?)?..text.checked_add(small(entry + 8)?)?;
            Some(Function { name: text_at(table, name)?.into_owned(), code })
        };
        (0..count).map(function).collect()
    }

    /// The address at which the code in Go begins. Since Go 1.26, only `moduledata` has it.
    fn go_module_text(&self) -> Option<u64> {
        const TEXT_FIELD: u64 = 22 * 8;
        let module = Sections::of(&self.file).offsets(".go.module")?;
        self.read(module.start.checked_add(TEXT_FIELD)?).filter(|text| *text != 0)
    }

    /// The name of the function at an address, unless the file is stripped.
    fn name_at(&self, address: u64) -> Option<String> {
        let sections = Sections::of(&self.file);
        sections.symbols(|code| code.contains(&address)).first().map(|(_, name)| demangle(name))
    }
}

/// The text that ends at the next zero.
fn text_at(texts: &[u8], offset: u64) -> Option<Cow<'_, str>> {
    let text = texts.get(offset as usize..)?.split(|byte| *byte == 0).next()?;
    Some(String::from_utf8_lossy(&text[..text.len().min(NAME_LENGTH_MAX)]))
}

impl Kernel {
    /// Names a place in the code of the running process, as words after "in".
    pub(crate) fn describe_code(&mut self, place: u64) -> String {
        let region = self.space.region_at(Pointer::new(place));
        let Some((region, source)) = region.and_then(|it| Some((it, it.source.clone()?))) else {
            return "generated or unknown code".to_owned();
        };
        let offset = region.offset + (place - region.pages.start());
        let name = source.file_name();
        let file = self.open_mapped_file(&source.path);
        let executable = file.and_then(|file| Executable::parse(file.into(), source).ok());
        let address = executable.as_ref().and_then(|it| it.address_of(offset)).unwrap_or(offset);
        match executable.and_then(|executable| executable.name_at(address)) {
            Some(function) => format!("`{function}` of `{name}`"),
            None => format!("`{name}` at {address:#x}"),
        }
    }
}
