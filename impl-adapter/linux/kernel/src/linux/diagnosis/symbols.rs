//! Reads the sections, symbols and debug information of an ELF file, and names places in its code.

use crate::linux::calls::loader::Executable;
use crate::stack::{Call, Frame};
use addr2line::gimli::{Dwarf, DwarfSections, EndianSlice, LittleEndian};
use object::elf::{FileHeader64, SectionHeader64, Sym64};
use object::read::elf::{FileHeader, SectionHeader, Sym};
use object::{LittleEndian as ENDIAN, ReadCache, ReadCacheOps, ReadRef, StringTable};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// Reads a file without changing its position, which a program may share.
struct Reader<'a> {
    file: &'a File,
    position: u64,
}

impl ReadCacheOps for Reader<'_> {
    fn len(&mut self) -> Result<u64, ()> {
        Ok(self.file.metadata().map_err(drop)?.len())
    }

    fn seek(&mut self, position: u64) -> Result<u64, ()> {
        self.position = position;
        Ok(position)
    }

    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, ()> {
        let count = self.file.read_at(buffer, self.position).map_err(drop)?;
        self.position += count as u64;
        Ok(count)
    }

    fn read_exact(&mut self, buffer: &mut [u8]) -> Result<(), ()> {
        self.file.read_exact_at(buffer, self.position).map_err(drop)?;
        self.position += buffer.len() as u64;
        Ok(())
    }
}

/// The sections of a file. Each is read when it is first needed, and one that is damaged counts as missing.
pub(crate) struct Sections<'a>(ReadCache<Reader<'a>>);

impl Sections<'_> {
    pub(crate) fn of(file: &File) -> Sections<'_> {
        Sections(ReadCache::new(Reader { file, position: 0 }))
    }

    fn header(&self, name: &str) -> Option<&SectionHeader64<ENDIAN>> {
        let file = FileHeader64::<ENDIAN>::parse(&self.0).ok()?;
        let headers = file.section_headers(ENDIAN, &self.0).ok()?;
        // `section_by_name` would make a system call for each name.
        let names = headers.get(file.shstrndx(ENDIAN, &self.0).ok()? as usize)?;
        let names = names.data(ENDIAN, &self.0).ok()?;
        let names = StringTable::<&[u8]>::new(names);
        headers.iter().find(|header| header.name(ENDIAN, names) == Ok(name.as_bytes()))
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.header(name).is_some()
    }

    pub(crate) fn offsets(&self, name: &str) -> Option<Range<u64>> {
        let (start, size) = self.header(name)?.file_range(ENDIAN)?;
        Some(start..start.checked_add(size)?)
    }

    pub(crate) fn addresses(&self, name: &str) -> Option<Range<u64>> {
        let header = self.header(name)?;
        let start = header.sh_addr(ENDIAN);
        Some(start..start.checked_add(header.sh_size(ENDIAN))?)
    }

    pub(crate) fn data(&self, name: &str) -> Option<&[u8]> {
        self.header(name)?.data(ENDIAN, &self.0).ok()
    }

    fn uncompressed_data(&self, name: &str) -> Option<Cow<'_, [u8]>> {
        let Some((_, start, size)) = self.header(name)?.compression(ENDIAN, &self.0).ok()? else {
            return self.data(name).map(Cow::Borrowed);
        };
        let compressed = (&self.0).read_bytes_at(start, size).ok()?;
        miniz_oxide::inflate::decompress_to_vec_zlib(compressed).ok().map(Cow::Owned)
    }

    /// The addresses and the mangled name of each symbol that has a size and for whose addresses `is_wanted` holds.
    pub(crate) fn symbols(
        &self,
        is_wanted: impl Fn(&Range<u64>) -> bool,
    ) -> Vec<(Range<u64>, Cow<'_, str>)> {
        let mut found = Vec::new();
        for (table, names) in [(".dynsym", ".dynstr"), (".symtab", ".strtab")] {
            let Some((table, names)) = self.data(table).zip(self.data(names)) else { continue };
            let names = StringTable::<&[u8]>::new(names);
            for symbol in object::slice_from_all_bytes::<Sym64<ENDIAN>>(table).unwrap_or_default() {
                let start = symbol.st_value(ENDIAN);
                let addresses = start..start.saturating_add(symbol.st_size(ENDIAN));
                if !addresses.is_empty()
                    && symbol.st_type() != object::elf::STT_TLS
                    && is_wanted(&addresses)
                    && let Ok(name) = symbol.name(ENDIAN, names)
                {
                    found.push((addresses, String::from_utf8_lossy(name)));
                }
            }
        }
        found
    }

    /// Opens the debug information that was split off, in the places where gdb looks for it.
    fn open_debug_file(&self, own_path: &Path) -> Option<File> {
        const NOTE_HEADER_SIZE: usize = 16;
        let id = self.data(".note.gnu.build-id")?;
        let digits: String =
            id.iter().skip(NOTE_HEADER_SIZE).map(|byte| format!("{byte:02x}")).collect();
        let (folder, rest) = digits.split_at_checked(2)?;
        let link = self.data(".gnu_debuglink").and_then(|link| link.split(|it| *it == 0).next());
        let beside = link.map(|name| own_path.with_file_name(&*String::from_utf8_lossy(name)));
        let installed = PathBuf::from(format!("/usr/lib/debug/.build-id/{folder}/{rest}.debug"));
        let paths = beside.into_iter().chain([installed]).filter(|path| path.is_file());
        let mut files = paths.filter_map(|path| File::open(path).ok());
        files.find(|file| Sections::of(file).data(".note.gnu.build-id") == Some(id))
    }
}

/// The name of a function in Rust or C++, without its hash or its parameters.
pub(crate) fn demangle(name: &str) -> String {
    if let Ok(name) = rustc_demangle::try_demangle(name) {
        return format!("{name:#}");
    }
    let options = cpp_demangle::DemangleOptions::new().no_params().no_return_type();
    let symbol = name.starts_with("_Z").then(|| cpp_demangle::Symbol::new(name).ok()).flatten();
    symbol.and_then(|it| it.demangle_with_options(&options).ok()).unwrap_or_else(|| name.to_owned())
}

type DebugInfo<'a> = addr2line::Context<EndianSlice<'a, LittleEndian>>;

/// Adds the line to the frame of a symbol, and puts the functions that were inlined there before it.
fn with_lines(debug_info: &DebugInfo<'_>, outer: &Frame) -> Option<Vec<Frame>> {
    let mut found = debug_info.find_frames(outer.address).skip_all_loads().ok()?;
    let mut frames = Vec::new();
    while let Some(addr2line::Frame { function, location, .. }) = found.next().ok()? {
        let function = function.and_then(|it| it.raw_name().ok().map(|name| demangle(&name)));
        frames.push(Frame {
            function: function.unwrap_or_else(|| outer.function.clone()),
            line: location.and_then(|it| Some(format!("{}:{}", it.file?, it.line?))),
            ..outer.clone()
        });
    }
    // Only the symbol always has the whole path of a function.
    let last = frames.last_mut()?;
    if !outer.function.contains("+0x") {
        last.function.clone_from(&outer.function);
    }
    Some(frames)
}

/// The frames at each of these offsets in a real file, the innermost first.
fn look_up(module: &str, path: &Path, offsets: &BTreeSet<u64>) -> Option<Vec<Vec<Frame>>> {
    let executable = Executable::open(path)?;
    let own = Sections::of(&executable.file);
    let is_split = !own.has(".debug_info") && !Frame::is_runtime_library(module);
    let debug_file = is_split.then(|| own.open_debug_file(path)).flatten();
    let sections = debug_file.as_ref().map_or(own, Sections::of);
    let address_of = |offset: &u64| executable.address_of(*offset).unwrap_or(*offset);
    let addresses: BTreeSet<u64> = offsets.iter().map(address_of).collect();
    let symbols = sections.symbols(|code| addresses.range(code.clone()).next().is_some());
    let go_functions = executable.go_functions().unwrap_or_default();
    let data = DwarfSections::load(|id| {
        Ok::<_, ()>(sections.uncompressed_data(id.name()).unwrap_or_default())
    });
    let data = data.ok()?;
    let dwarf: Dwarf<_> = data.borrow(|section| EndianSlice::new(section, LittleEndian));
    let debug_info = DebugInfo::from_dwarf(dwarf).ok();
    let frames_at = |offset: &u64| {
        let address = address_of(offset);
        let symbol = symbols.iter().find(|(code, _)| code.contains(&address));
        let in_go = go_functions.iter().find(|it| it.code.contains(&(*offset as u32)));
        let function = match (in_go, symbol) {
            (Some(function), _) => function.name.clone(),
            (None, Some((_, name))) => demangle(name),
            (None, None) => {
                let start = executable.function_at(*offset).map_or(*offset, |code| code.start);
                format!("{module}+{:#x}", address_of(&start))
            }
        };
        let frame = Frame { function, module: module.to_owned(), address, line: None };
        debug_info.as_ref().and_then(|it| with_lines(it, &frame)).unwrap_or_else(|| vec![frame])
    };
    Some(offsets.iter().map(frames_at).collect())
}

/// The frames of these calls. Each file is read at most once, and only for places that are new to this process.
pub(crate) fn name_calls(calls: &[Call]) -> Vec<Frame> {
    type FileVersion = (String, PathBuf, Option<[i64; 2]>);
    static KNOWN: Mutex<BTreeMap<FileVersion, BTreeMap<u64, Vec<Frame>>>> =
        Mutex::new(BTreeMap::new());
    let mut files = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    let name = |call: &Call| {
        let (module, path, offset) = match call {
            Call::InFile { module, path, offset } => (module, path, *offset),
            Call::Named(frame) => return vec![frame.clone()],
        };
        let changed = path.metadata().ok().map(|data| [data.ctime(), data.ctime_nsec()]);
        let known = files.entry((module.clone(), path.clone(), changed)).or_default();
        if !known.contains_key(&offset) {
            let offsets = calls.iter().filter_map(|call| match call {
                Call::InFile { path: other, offset, .. } if other == path => Some(*offset),
                _ => None,
            });
            let offsets: BTreeSet<u64> = offsets.collect();
            let frames = look_up(module, path, &offsets).unwrap_or_default();
            known.extend(offsets.into_iter().zip(frames));
        }
        known.get(&offset).cloned().unwrap_or_else(|| vec![Frame::default()])
    };
    calls.iter().flat_map(name).collect()
}
