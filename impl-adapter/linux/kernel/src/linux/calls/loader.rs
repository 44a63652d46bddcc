//! Maps an executable and its interpreter, and builds the stack with which it starts. See elf(5), and
//! "Process Initialization" in the System V ABI.

use super::address_space::{AddressSpace, Layout, Region, Source};
use crate::linux::diagnosis::symbols::Sections;
use crate::linux::{CallResult, Kernel, arch, fail, unsupported};
use libc::{ENOEXEC, PROT_NONE, PROT_READ, PROT_WRITE};
use schism_linux_trap::{
    Context, Errno, PROGRAM_AREA, Pages, Plain, Pointer, bytes_of, from_bytes, page_size,
    plain_struct,
};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::rc::Rc;

pub(crate) const STACK_SIZE: u64 = 8 << 20;
const STACK_GUARD_SIZE: u64 = 1 << 20;
/// The start of a file for 64 bits and little-endian numbers.
const MAGIC: &[u8] = b"\x7fELF\x02\x01\x01";

plain_struct! {
    /// `Elf64_Ehdr`.
    pub(crate) struct Header {
        identity: [u8; 16],
        kind: u16,
        machine: u16,
        version: u32,
        entry: u64,
        segments_offset: u64,
        sections_offset: u64,
        flags: u32,
        size: u16,
        segment_size: u16,
        segment_count: u16,
        section_size: u16,
        section_count: u16,
        names_section: u16,
    }
}

plain_struct! {
    /// `Elf64_Phdr`.
    pub(crate) struct Segment {
        kind: u32,
        flags: u32,
        offset: u64,
        address: u64,
        physical_address: u64,
        file_size: u64,
        memory_size: u64,
        alignment: u64,
    }
}

impl Header {
    /// The header of a library whose segments follow at once.
    pub(crate) fn of_library(segment_count: u16) -> Header {
        let mut header = Header {
            kind: libc::ET_DYN,
            machine: arch::ELF_MACHINE,
            version: 1,
            segments_offset: size_of::<Header>() as u64,
            size: size_of::<Header>() as u16,
            segment_size: size_of::<Segment>() as u16,
            segment_count,
            ..Plain::ZERO
        };
        header.identity[..MAGIC.len()].copy_from_slice(MAGIC);
        header
    }
}

pub(crate) struct Executable {
    pub file: Rc<File>,
    pub source: Rc<Source>,
    pub header: Header,
    pub segments: Vec<Segment>,
}

/// The texts with which a program starts.
#[derive(PartialEq, Eq)]
pub(crate) struct Invocation {
    /// The path that was passed to `execve`.
    pub path: Vec<u8>,
    pub arguments: Vec<Vec<u8>>,
    pub environment: Vec<Vec<u8>>,
}

pub(crate) fn read_part(file: &File, offset: u64, length: usize) -> Result<Vec<u8>, Errno> {
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, offset).map_err(|_| ENOEXEC)?;
    Ok(bytes)
}

impl Executable {
    pub(crate) fn parse(file: Rc<File>, source: Rc<Source>) -> CallResult<Executable> {
        let header: Header =
            from_bytes(&read_part(&file, 0, size_of::<Header>())?).ok_or(ENOEXEC)?;
        if header.identity.starts_with(b"\x7fELF\x01") {
            return unsupported("for a 32-bit program");
        }
        if !header.identity.starts_with(MAGIC)
            || header.machine != arch::ELF_MACHINE
            || !matches!(header.kind, libc::ET_EXEC | libc::ET_DYN)
            || usize::from(header.segment_size) != size_of::<Segment>()
        {
            return fail(ENOEXEC);
        }
        let size = usize::from(header.segment_count) * size_of::<Segment>();
        let table = read_part(&file, header.segments_offset, size)?;
        let segments = table.chunks(size_of::<Segment>()).filter_map(from_bytes).collect();
        let executable = Executable { file, source, header, segments };
        let is_valid = |it: &Segment| {
            it.file_size <= it.memory_size
                && it.address.saturating_add(it.memory_size) <= PROGRAM_AREA.end
                && it.address % page_size() == it.offset % page_size()
        };
        if executable.loaded().next().is_none() || !executable.loaded().all(is_valid) {
            return fail(ENOEXEC);
        }
        Ok(executable)
    }

    /// Opens a real file, only to read it.
    pub(crate) fn open(path: &Path) -> Option<Executable> {
        let source = Source { path: path.into(), number: 0, is_recorded: false };
        Executable::parse(Rc::new(File::open(path).ok()?), Rc::new(source)).ok()
    }

    /// The path of the dynamic linker.
    pub(crate) fn interpreter(&self) -> Result<Option<Vec<u8>>, Errno> {
        let Some(segment) = self.segments.iter().find(|it| it.kind == libc::PT_INTERP) else {
            return Ok(None);
        };
        let length = segment.file_size.min(libc::PATH_MAX as u64) as usize;
        let path = read_part(&self.file, segment.offset, length)?;
        Ok(path.split(|byte| *byte == 0).next().map(<[u8]>::to_vec))
    }

    /// Whether it is written in Go, without parts in C++ or Rust. The names of its sections show that.
    pub(crate) fn is_go(&self) -> bool {
        let sections = Sections::of(&self.file);
        sections.has(".go.buildinfo") && !sections.has(".gcc_except_table")
    }

    /// Whether it was built with ThreadSanitizer. That starts from a section which few other programs have.
    fn has_thread_sanitizer(&self) -> bool {
        let sections = Sections::of(&self.file);
        let has_name = |texts: &[u8]| texts.split(|byte| *byte == 0).any(|it| it == b"__tsan_init");
        sections.has(".preinit_array")
            && [".dynstr", ".strtab"].iter().filter_map(|name| sections.data(name)).any(has_name)
    }

    pub(crate) fn loaded(&self) -> impl Iterator<Item = &Segment> {
        self.segments.iter().filter(|it| it.kind == libc::PT_LOAD && it.memory_size > 0)
    }

    /// The address of the table of segments, before the executable is moved.
    fn table_address(&self) -> u64 {
        let offset = self.header.segments_offset;
        let holder = self.loaded().find(|it| offset.wrapping_sub(it.offset) < it.file_size);
        holder.map_or(0, |segment| segment.address + (offset - segment.offset))
    }
}

impl Kernel {
    /// Replaces the memory of the running process, and returns its first thread.
    pub(crate) fn load(
        &mut self,
        executable: &Executable,
        interpreter: Option<&Executable>,
        invocation: &Invocation,
    ) -> Result<Box<Context>, Errno> {
        self.record_mapped_writes();
        self.memory.unmap_all()?;
        self.space = AddressSpace::default();
        if executable.has_thread_sanitizer() {
            self.space.layout = Layout::LOW;
        }
        self.space.heap_end = self.space.layout.heap_start;
        self.map_shortcuts()?;
        let stack = Pages::new(self.space.layout.stack_end() - STACK_SIZE, STACK_SIZE)?;
        self.map_zeros(stack, PROT_READ | PROT_WRITE)?;
        self.map_zeros(Pages::new(stack.start() - STACK_GUARD_SIZE, STACK_GUARD_SIZE)?, PROT_NONE)?;

        let shift = self.map_executable(executable)?;
        let own_entry = shift.wrapping_add(executable.header.entry);
        let base = interpreter.map_or(Ok(0), |interpreter| self.map_executable(interpreter))?;
        let entry = interpreter.map_or(own_entry, |it| base.wrapping_add(it.header.entry));
        let facts = vec![
            [libc::AT_PHDR, shift.wrapping_add(executable.table_address())],
            [libc::AT_PHENT, size_of::<Segment>() as u64],
            [libc::AT_PHNUM, executable.header.segment_count.into()],
            [libc::AT_BASE, base],
            [libc::AT_ENTRY, own_entry],
        ];
        let stack = self.fill_stack(invocation, facts)?;
        Ok(Context::new(self.memory, Pointer::new(entry), stack))
    }

    /// Returns the distance by which the executable was moved.
    fn map_executable(&mut self, executable: &Executable) -> Result<u64, Errno> {
        let mut shift = 0;
        if executable.header.kind == libc::ET_DYN {
            let start = executable
                .loaded()
                .map(|it| it.address / page_size() * page_size())
                .min()
                .unwrap_or(0);
            let end = executable.loaded().map(|it| it.address + it.memory_size).max().unwrap_or(0);
            let alignments = executable.loaded().map(|it| it.alignment);
            let alignment =
                alignments.filter(|it| it.is_power_of_two()).fold(page_size(), u64::max);
            let size = (end - start).saturating_add(alignment - page_size());
            let room = self.space.find_room(size, self.space.layout.end)?;
            shift = room.start().next_multiple_of(alignment).wrapping_sub(start);
        }
        for segment in executable.loaded() {
            let rights =
                [(libc::PF_R, PROT_READ), (libc::PF_W, PROT_WRITE), (libc::PF_X, libc::PROT_EXEC)];
            let protection =
                rights.iter().filter(|it| segment.flags & it.0 != 0).map(|it| it.1).sum();
            let address = shift.wrapping_add(segment.address);
            let padding = address % page_size();
            let whole = Pages::new(address - padding, padding + segment.memory_size)?;
            let pages = Pages::new(whole.start(), padding + segment.file_size)?;
            if segment.file_size == 0 {
                self.map_zeros(whole, protection)?;
                continue;
            }
            let source = Some(Rc::clone(&executable.source));
            let offset = segment.offset - padding;
            let region = Region { source, offset, ..Region::zeros(pages, protection) };
            self.map_region(region, Some(&executable.file))?;
            if segment.memory_size > segment.file_size {
                let end = address + segment.file_size;
                if end < pages.end() {
                    self.write_code(Pointer::new(end), &vec![0; (pages.end() - end) as usize])?;
                }
                whole.without(pages)[1].map_or(Ok(()), |rest| self.map_zeros(rest, protection))?;
            }
        }
        Ok(shift)
    }

    /// Returns the stack pointer. `facts` begins the vector of getauxval(3).
    fn fill_stack(
        &mut self,
        invocation: &Invocation,
        mut facts: Vec<[u64; 2]>,
    ) -> Result<Pointer<u8>, Errno> {
        const AT_MINSIGSTKSZ: u64 = 51;
        let Invocation { path, arguments, environment } = invocation;
        let extras = [path.clone(), arch::NAME.into(), self.entropy().bytes(16)];
        let texts = || arguments.iter().chain(environment).chain(&extras);
        let start = self.space.layout.stack_end()
            - 8
            - texts().map(|text| text.len() as u64 + 1).sum::<u64>();
        let mut bytes = Vec::new();
        let mut words = vec![arguments.len() as u64];
        for text in texts() {
            words.push(start + bytes.len() as u64);
            bytes.extend(text);
            bytes.push(0);
        }
        self.memory.write_bytes(Pointer::new(start), &bytes)?;
        let extras = words.split_off(words.len() - extras.len());
        words.insert(1 + arguments.len(), 0);
        words.push(0);
        let own = self.credentials();
        let ids = [own.users[0], own.users[1], own.groups[0], own.groups[1]];
        let kinds = [libc::AT_UID, libc::AT_EUID, libc::AT_GID, libc::AT_EGID];
        facts.extend(kinds.into_iter().zip(ids).map(|(kind, id)| [kind, id.into()]));
        facts.extend([
            [libc::AT_SYSINFO_EHDR, self.space.layout.vdso()],
            [AT_MINSIGSTKSZ, libc::MINSIGSTKSZ.max(4096) as u64],
            [libc::AT_HWCAP, arch::features()[0]],
            [libc::AT_HWCAP2, arch::features()[1]],
            [libc::AT_PAGESZ, page_size()],
            [libc::AT_CLKTCK, 100],
            [libc::AT_FLAGS, 0],
            [libc::AT_SECURE, 0],
            [libc::AT_EXECFN, extras[0]],
            [libc::AT_PLATFORM, extras[1]],
            [libc::AT_RANDOM, extras[2]],
            [libc::AT_NULL, 0],
        ]);
        let facts: Vec<u8> = facts.iter().flat_map(bytes_of).copied().collect();
        let bytes: Vec<u8> = words.iter().flat_map(bytes_of).chain(&facts).copied().collect();
        let stack = Pointer::new((start - bytes.len() as u64) / 16 * 16);
        self.memory.write_bytes(stack, &bytes)?;
        self.processes.current().program.auxiliary_vector = facts.into();
        Ok(stack)
    }
}
