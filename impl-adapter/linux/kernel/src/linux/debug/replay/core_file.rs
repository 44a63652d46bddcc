//! Writes a stopped process as the core file that Linux would write; see core(5) and elf(5).

use super::cursor::Cursor;
use super::libraries::{self, export};
use crate::linux::arch::gdb::{UserRegisters, floating_point_registers, user_registers};
use crate::linux::calls::loader::{Header, Segment};
use crate::linux::debug::debug_protocol::{Mapping, ProcessState};
use libc::{PF_R, PF_W, PF_X, PROT_EXEC, PROT_READ, PROT_WRITE};
use schism_base::result_file;
use schism_linux_trap::{Plain, bytes_of, page_size, plain_struct};
use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The content of a larger mapping, such as the shadow memory of a sanitizer, is left out.
const MAPPING_SIZE_MAX: u64 = 64 << 30;
/// The address of an added segment with the real paths of the libraries. No program has memory there.
const PATHS_ADDRESS: u64 = 0x7fff_f000_0000;
const NT_FILE: i32 = 0x4649_4c45;
/// The highest bits of an entry in proc_pid_pagemap(5).
const PRESENT_OR_SWAPPED: u8 = 0xc0;
const OF_FILE: u8 = 0x20;

plain_struct! {
    /// `struct elf_prstatus`.
    struct ThreadStatus {
        signal_info: [i32; 3], signal: i32, masks: [u64; 2], ids: [i32; 4], times: [u64; 8],
        registers: UserRegisters, has_floating_point: u64,
    }
}

plain_struct! {
    /// `struct elf_prpsinfo`.
    struct ProcessInfo { state: [u8; 24], ids: [i32; 4], name: [u8; 16], command: [u8; 80] }
}

/// A part of a mapping that becomes one segment.
struct Part<'a> {
    mapping: &'a Mapping,
    addresses: Range<u64>,
    /// The file from which readers take the pages that are not stored.
    path: Option<&'a Path>,
    /// The number of bytes at its start that the core file has.
    stored: u64,
}

/// Returns the real path of the executable. Code that exists only in the simulation is copied to `PATH.files`.
pub(super) fn write(cursor: &mut Cursor<'_>, path: &Path) -> io::Result<PathBuf> {
    result_file::write_with(path, |core| write_file(cursor, path, core))
        .map_err(|error| io::Error::other(format!("cannot write {}: {error}", path.display())))
}

fn write_file(cursor: &mut Cursor<'_>, path: &Path, core: &File) -> io::Result<PathBuf> {
    // The memory may hold passwords.
    if !result_file::is_stream(path) {
        // Ignore errors: some file systems have no permissions.
        let _ = core.set_permissions(Permissions::from_mode(0o600));
    }
    let state = cursor.state()?;
    let mut copies = std::path::absolute(path)?;
    copies.as_mut_os_string().push(".files");
    let mut paths = BTreeMap::new();
    for mapping in state.mappings.iter().filter(|it| it.protection & PROT_EXEC != 0) {
        if let Some(file) = &mapping.file {
            paths.insert(&*file.path, export(file, &copies)?);
        }
    }
    let program = export(libraries::executable(&state)?, &copies)?;
    let page_map = File::open(format!("/proc/{}/pagemap", state.host))?;
    let mut parts = Vec::new();
    for mapping in state.mappings.iter().filter(|it| it.protection & PROT_READ != 0) {
        let path = mapping.file.as_ref().and_then(|file| paths.get(&*file.path));
        parts.extend(split(mapping, path.map(PathBuf::as_path), &page_map)?);
    }
    let count = u16::try_from(parts.len() + 2).map_err(io::Error::other)?;
    let notes = notes(cursor, &state, &parts, &program);
    let offset = (size_of::<Header>() + usize::from(count) * size_of::<Segment>()) as u64;
    core.write_all_at(&notes, offset)?;
    let file_size = notes.len() as u64;
    let mut segments =
        vec![Segment { kind: libc::PT_NOTE, offset, file_size, alignment: 4, ..Plain::ZERO }];
    let mut offset = (offset + file_size).next_multiple_of(page_size());
    for part in &parts {
        copy_memory(cursor, part, &page_map, (core, offset))?;
        segments.push(loaded_segment(
            &part.addresses,
            part.mapping.protection,
            offset,
            part.stored,
        ));
        offset += part.stored;
    }
    let names = redirect_libraries(cursor, &paths, &segments, core)?;
    core.write_all_at(&names, offset)?;
    let size = names.len() as u64;
    segments.push(loaded_segment(&(PATHS_ADDRESS..PATHS_ADDRESS + size), PROT_READ, offset, size));
    let mut head = bytes_of(&Header { kind: libc::ET_CORE, ..Header::of_library(count) }).to_vec();
    head.extend(segments.iter().flat_map(bytes_of));
    core.write_all_at(&head, 0)?;
    Ok(program)
}

fn loaded_segment(addresses: &Range<u64>, protection: i32, offset: u64, file_size: u64) -> Segment {
    let rights = [(PROT_READ, PF_R), (PROT_WRITE, PF_W), (PROT_EXEC, PF_X)];
    Segment {
        kind: libc::PT_LOAD,
        flags: rights.iter().filter(|it| protection & it.0 != 0).map(|it| it.1).sum(),
        offset,
        address: addresses.start,
        physical_address: 0,
        file_size,
        memory_size: addresses.end - addresses.start,
        alignment: page_size(),
    }
}

fn page_flags(page_map: &File, start: u64, size: u64) -> io::Result<Vec<u8>> {
    let mut entries = vec![[0; 8]; (size / page_size()) as usize];
    page_map.read_exact_at(entries.as_flattened_mut(), start / page_size() * 8)?;
    Ok(entries.iter().map(|entry| entry[7]).collect())
}

/// Separates the start of a library's mapping that equals its file. `jhsdb` refuses a core file that stores more of that
/// than the ELF header.
fn split<'a>(
    mapping: &'a Mapping,
    path: Option<&'a Path>,
    page_map: &File,
) -> io::Result<impl Iterator<Item = Part<'a>> + use<'a>> {
    let Range { start, end } = mapping.addresses;
    let middle = if path.is_none() || mapping.protection & PROT_WRITE != 0 {
        start
    } else if mapping.protection & PROT_EXEC != 0 {
        end
    } else {
        let is_changed = |flags: &u8| flags & PRESENT_OR_SWAPPED != 0 && flags & OF_FILE == 0;
        let changed = page_flags(page_map, start, end - start)?.iter().position(is_changed);
        changed.map_or(end, |index| start + index as u64 * page_size())
    };
    let header = if mapping.offset == 0 { page_size() } else { 0 };
    let rest = if end - middle <= MAPPING_SIZE_MAX { end - middle } else { 0 };
    let parts = [(start..middle, header), (middle..end, rest)];
    let parts = parts.map(|(addresses, stored)| Part { mapping, addresses, path, stored });
    Ok(parts.into_iter().filter(|part| !part.addresses.is_empty()))
}

/// Pages of zeros become holes in the file.
fn copy_memory(
    cursor: &mut Cursor<'_>,
    part: &Part<'_>,
    page_map: &File,
    (core, offset): (&File, u64),
) -> io::Result<()> {
    let is_sparse = part.mapping.is_anonymous && !part.mapping.is_shared;
    for (index, flags) in (0..).zip(page_flags(page_map, part.addresses.start, part.stored)?) {
        if !is_sparse || flags & PRESENT_OR_SWAPPED != 0 {
            let page =
                cursor.read(part.addresses.start + index * page_size(), page_size() as usize)?;
            if page.iter().any(|byte| *byte != 0) {
                core.write_all_at(&page, offset + index * page_size())?;
            }
        }
    }
    Ok(())
}

/// Lets the stored list of libraries point to their real paths. Returns the content for [`PATHS_ADDRESS`].
fn redirect_libraries(
    cursor: &mut Cursor<'_>,
    paths: &BTreeMap<&Path, PathBuf>,
    segments: &[Segment],
    core: &File,
) -> io::Result<Vec<u8>> {
    let mut names = Vec::new();
    for library in libraries::list(cursor)?.iter().skip(1) {
        let field = library.name_field();
        let has_field = |it: &&Segment| (it.address..it.address + it.file_size).contains(&field);
        if let Some(path) = library.file.as_ref().and_then(|file| paths.get(&*file.path))
            && let Some(segment) = segments.iter().rfind(has_field)
        {
            let address = PATHS_ADDRESS + names.len() as u64;
            core.write_all_at(bytes_of(&address), segment.offset + (field - segment.address))?;
            names.extend([path.as_os_str().as_bytes(), &[0]].concat());
        }
    }
    // Readers fetch whole buffers, beyond the end of a path.
    names.resize(names.len().next_multiple_of(page_size() as usize) + page_size() as usize, 0);
    Ok(names)
}

fn note(kind: i32, content: &[u8]) -> Vec<u8> {
    let mut note = [bytes_of(&[5, content.len() as i32, kind]), b"CORE\0\0\0\0", content].concat();
    note.resize(note.len().next_multiple_of(4), 0);
    note
}

fn c_string<const SIZE: usize>(text: &[u8]) -> [u8; SIZE] {
    std::array::from_fn(|index| text.get(index).copied().filter(|_| index + 1 < SIZE).unwrap_or(0))
}

fn notes(cursor: &Cursor<'_>, state: &ProcessState, parts: &[Part<'_>], program: &Path) -> Vec<u8> {
    let info = ProcessInfo {
        ids: [cursor.process.id, 0, 0, 0],
        name: c_string(program.file_name().unwrap_or_default().as_bytes()),
        command: c_string(cursor.process.command.as_bytes()),
        ..Plain::ZERO
    };
    let mut notes = note(libc::NT_PRPSINFO, bytes_of(&info));
    let signal = cursor.signal().unwrap_or(0);
    for thread in &state.threads {
        let status = ThreadStatus {
            signal_info: [signal, 0, 0],
            signal,
            ids: [thread.id, 0, 0, 0],
            registers: user_registers(thread.registers, thread.thread_pointer),
            has_floating_point: 1,
            ..Plain::ZERO
        };
        notes.extend(note(libc::NT_PRSTATUS, bytes_of(&status)));
        notes.extend(note(libc::NT_FPREGSET, &floating_point_registers(&thread.vectors)));
    }
    notes.extend(note(libc::NT_AUXV, &state.auxiliary_vector));
    let files = || parts.iter().filter_map(|part| Some((part, part.path?)));
    let mut table = bytes_of(&[files().count() as u64, page_size()]).to_vec();
    for (Part { mapping, addresses, .. }, _) in files() {
        let offset = mapping.offset + (addresses.start - mapping.addresses.start);
        table.extend(bytes_of(&[addresses.start, addresses.end, offset / page_size()]));
    }
    table.extend(files().flat_map(|(_, path)| [path.as_os_str().as_bytes(), &[0]].concat()));
    notes.extend(note(NT_FILE, &table));
    notes
}
