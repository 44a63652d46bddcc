//! Finds the executable, the libraries and the thread-local storage of a stopped process in the dynamic linker's tables.
//!
//! Those tables hold the paths that the program sees. Debuggers run outside of the simulation, and need real ones.

use super::cursor::Cursor;
use crate::linux::arch::gdb::{own_thread_storage, thread_table_field};
use crate::linux::calls::loader::{Header, Segment};
use crate::linux::debug::debug_protocol::{MappedFile, Mapping, ProcessState};
use schism_linux_trap::from_bytes;
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

/// A corrupted list may have no end.
const LIBRARIES_MAX: usize = 4_096;

/// An entry of the list that `<link.h>` calls `struct link_map`.
pub(super) struct Library {
    /// The address of the entry.
    pub entry: u64,
    /// The distance by which the file was moved.
    pub shift: u64,
    /// The address of its dynamic section.
    pub dynamic: u64,
    pub file: Option<MappedFile>,
}

impl Library {
    /// The address of the entry's pointer to its path.
    pub(super) const fn name_field(&self) -> u64 {
        self.entry + 8
    }
}

/// The path at which other tools find a file. A private file is copied to its own path below `copies`.
pub(super) fn export(file: &MappedFile, copies: &Path) -> io::Result<PathBuf> {
    if !file.is_private {
        return Ok(file.real_path.clone());
    }
    let names = file.path.components().filter(|it| matches!(it, Component::Normal(_)));
    let copy = copies.join(names.collect::<PathBuf>());
    let content = fs::read(&file.real_path)?;
    if !fs::read(&copy).is_ok_and(|old| old == content) {
        copy.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(&copy, content)?;
    }
    Ok(copy)
}

fn file_at(state: &ProcessState, address: u64) -> Option<&MappedFile> {
    state.mappings.iter().find(|it| it.addresses.contains(&address))?.file.as_ref()
}

/// An entry of the auxiliary vector; see getauxval(3).
fn auxiliary_value(state: &ProcessState, key: u64) -> Option<u64> {
    let mut entries = state.auxiliary_vector.chunks(16).filter_map(from_bytes::<[u64; 2]>);
    entries.find(|entry| entry[0] == key).map(|entry| entry[1])
}

pub(super) fn executable(state: &ProcessState) -> io::Result<&MappedFile> {
    let file = auxiliary_value(state, libc::AT_ENTRY).and_then(|entry| file_at(state, entry));
    file.ok_or_else(|| io::Error::other("the executable of the process was removed"))
}

/// The segment of this kind in the file that is loaded at `address`, with its address in memory.
fn find_segment(cursor: &mut Cursor<'_>, address: u64, kind: u32) -> Option<Segment> {
    let state = cursor.state().ok()?;
    let file = file_at(&state, address)?;
    let is_part = |it: &&Mapping| it.file.as_ref() == Some(file);
    let earlier = state.mappings.iter().rev().skip_while(|it| it.addresses.start > address);
    let parts = earlier.filter(|it| !it.is_anonymous).take_while(is_part);
    let start = parts.filter(|it| it.offset == 0).last()?.addresses.start;
    let header: Header = cursor.read_value(start)?;
    let size = usize::from(header.segment_count) * size_of::<Segment>();
    let table = cursor.read(start.wrapping_add(header.segments_offset), size).ok()?;
    let mut segments = table.chunks(size_of::<Segment>()).filter_map(from_bytes::<Segment>);
    let first = segments.clone().find(|it| it.kind == libc::PT_LOAD)?;
    let shift = start.wrapping_sub(first.address).wrapping_add(first.offset);
    let segment = segments.find(|it| it.kind == kind)?;
    Some(Segment { address: segment.address.wrapping_add(shift), ..segment })
}

fn find_own_segment(cursor: &mut Cursor<'_>, kind: u32) -> Option<Segment> {
    let entry = auxiliary_value(&*cursor.state().ok()?, libc::AT_ENTRY)?;
    find_segment(cursor, entry, kind)
}

fn first_entry(cursor: &mut Cursor<'_>) -> Option<u64> {
    const DT_DEBUG: u64 = 21;
    let dynamic = find_own_segment(cursor, libc::PT_DYNAMIC)?;
    let bytes = cursor.read(dynamic.address, dynamic.memory_size as usize).ok()?;
    let mut entries = bytes.chunks(16).filter_map(from_bytes::<[u64; 2]>);
    let [_, r_debug] = entries.find(|entry| entry[0] == DT_DEBUG)?;
    cursor.read_value::<[u64; 2]>(r_debug).map(|[_version, first]| first)
}

/// The executable and its libraries. The list is empty for a static program, and before the dynamic linker has run.
pub(super) fn list(cursor: &mut Cursor<'_>) -> io::Result<Vec<Library>> {
    let state = cursor.state()?;
    let mut libraries = Vec::new();
    let mut entry = first_entry(cursor).unwrap_or(0);
    while libraries.len() < LIBRARIES_MAX
        && let Some([shift, _name, dynamic, next]) = cursor.read_value::<[u64; 4]>(entry)
    {
        libraries.push(Library { entry, shift, dynamic, file: file_at(&state, dynamic).cloned() });
        entry = next;
    }
    Ok(libraries)
}

/// The start of a thread's variables of the library with this [`Library::entry`]; `None` if it has none yet.
pub(super) fn thread_storage(cursor: &mut Cursor<'_>, thread: i32, entry: u64) -> Option<u64> {
    let state = cursor.state().ok()?;
    let pointer = state.threads.iter().find(|it| it.id == thread)?.thread_pointer;
    let libraries = list(cursor).ok()?;
    let index = libraries.iter().position(|library| library.entry == entry).unwrap_or(0);
    if index == 0 {
        let Segment { memory_size, alignment, .. } = find_own_segment(cursor, libc::PT_TLS)?;
        return own_thread_storage(pointer, memory_size, alignment.max(1));
    }
    // Files with such variables are numbered from 1 as they are loaded, and each thread has a table for these numbers.
    let has_storage = |it: &&Library| find_segment(cursor, it.dynamic, libc::PT_TLS).is_some();
    let number = libraries[..=index].iter().filter(has_storage).count() as u64;
    let mut files = libraries.iter().filter_map(|library| library.file.as_ref());
    let is_musl = files.any(|file| file.path.to_string_lossy().contains("-musl"));
    let table: u64 = cursor.read_value(thread_table_field(pointer, is_musl))?;
    let (length_field, slot_size) = if is_musl { (table, 8) } else { (table.wrapping_sub(16), 16) };
    cursor.read_value::<u64>(length_field).filter(|length| number <= *length)?;
    cursor.read_value(table + number * slot_size).filter(|start| ![0, u64::MAX].contains(start))
}
