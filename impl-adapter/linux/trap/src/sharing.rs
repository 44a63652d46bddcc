//! Turns the kernel's memory into shared memory before the first `fork` of a machine. So the kernel stays
//! ordinary code with one thread, whichever host runs it, and a machine with one process pays nothing.
//!
//! A later mapping would exist in one host only. So from then on, the calls of the executable's allocator
//! are trapped, too, and get parts of one large shared mapping. One sparse file holds all of this memory.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

use crate::{Errno, PROGRAM_AREA, Registers, Runner, call_linux, filter_calls, host, page_size};
use libc::{MAP_ANONYMOUS, MAP_FIXED, MAP_SHARED, SYS_madvise, SYS_mmap, SYS_mprotect, c_int};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, IntoRawFd};
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering::Relaxed};

/// No address is used twice, so this limits the sum of all mappings that the allocator asks for.
const RESERVE_SIZE: u64 = 1 << 40;
/// Each address is its own position in the file.
const FILE_SIZE: u64 = crate::arch::ADDRESS_END;
const READ_WRITE: u64 = (libc::PROT_READ | libc::PROT_WRITE) as u64;

/// The unused part of the reserve. Its end is 0 while the memory is private.
static RESERVE_START: AtomicU64 = AtomicU64::new(0);
static RESERVE_END: AtomicU64 = AtomicU64::new(0);
static DESCRIPTOR: AtomicI32 = AtomicI32::new(-1);

/// A private mapping of the kernel that has or may get data.
struct Mapping {
    addresses: Range<u64>,
    is_file: bool,
    is_readable: bool,
}

struct Plan {
    mappings: Vec<Mapping>,
    page_map: File,
}

pub(crate) fn is_shared() -> bool {
    RESERVE_END.load(Relaxed) != 0
}

/// The descriptor of the file that holds the kernel's memory.
pub(crate) fn descriptor() -> c_int {
    DESCRIPTOR.load(Relaxed)
}

/// Whether `ulimit -f` allows the sparse file. Otherwise the shared memory is anonymous, and no
/// [`Checkpoint`](crate::Checkpoint) can copy it.
pub fn allows_checkpoints() -> bool {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the pointer is valid.
    unsafe { libc::getrlimit(libc::RLIMIT_FSIZE, &raw mut limit) };
    limit.rlim_cur >= FILE_SIZE
}

/// New shared memory outside of the file, unless that exists.
fn map_without_file(size: u64) -> Result<Option<u64>, Errno> {
    let flags = (MAP_SHARED | MAP_ANONYMOUS | libc::MAP_NORESERVE) as u64;
    // SAFETY: Linux chooses free addresses.
    let map = || unsafe { call_linux(SYS_mmap, &[0, size, READ_WRITE, flags, u64::MAX, 0]) };
    (descriptor() < 0).then(map).transpose()
}

/// An empty file that has room for the kernel's memory.
pub(crate) fn create_file() -> io::Result<File> {
    // SAFETY: the name is a C string, and nothing else owns the new descriptor.
    let file = unsafe {
        let number = call_linux(libc::SYS_memfd_create, &[c"kernel".as_ptr() as u64, 0]);
        File::from_raw_fd(number.map_err(io::Error::from_raw_os_error)? as c_int)
    };
    file.set_len(FILE_SIZE)?;
    Ok(file)
}

/// Maps a file for as long as this process lives. Like a program that [is trusted](crate#trust), the file must never
/// change.
///
/// # Errors
/// The file is empty, or the kernel has forked: the mapping would then exist in one host only.
pub fn map_constant_file(file: &File) -> io::Result<&'static [u8]> {
    if is_shared() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    let length = file.metadata()?.len();
    let arguments =
        [0, length, libc::PROT_READ as u64, MAP_SHARED as u64, file.as_raw_fd() as u64, 0];
    // SAFETY: Linux chooses free addresses, and nothing unmaps them.
    unsafe {
        let start = call_linux(SYS_mmap, &arguments).map_err(io::Error::from_raw_os_error)?;
        Ok(std::slice::from_raw_parts(start as *const u8, length as usize))
    }
}

/// # Safety
/// The file must hold all data that these addresses have.
unsafe fn map_shared(addresses: &Range<u64>) -> Result<(), Errno> {
    let Range { start, end } = *addresses;
    let kind = if descriptor() < 0 { MAP_ANONYMOUS | libc::MAP_NORESERVE } else { 0 };
    let flags = (MAP_SHARED | MAP_FIXED | kind) as u64;
    let arguments = [start, end - start, READ_WRITE, flags, descriptor() as u64, start];
    // SAFETY: the content stays the same.
    unsafe { call_linux(SYS_mmap, &arguments) }.map(drop)
}

fn map_reserve() -> Result<(), Errno> {
    let flags = (libc::MAP_PRIVATE | MAP_ANONYMOUS | libc::MAP_NORESERVE) as u64;
    // SAFETY: Linux chooses free addresses.
    let start = unsafe { call_linux(SYS_mmap, &[0, RESERVE_SIZE, 0, flags, u64::MAX, 0]) }?;
    // SAFETY: they have no data.
    unsafe { map_shared(&(start..start + RESERVE_SIZE)) }?;
    RESERVE_START.store(start, Relaxed);
    RESERVE_END.store(start + RESERVE_SIZE, Relaxed);
    Ok(())
}

pub(crate) fn share_kernel(_: Runner) -> io::Result<()> {
    unsafe extern "C" fn replace_all(plan: u64) -> i64 {
        // SAFETY: `share_kernel` passes its plan, and no code changes the kernel's memory meanwhile.
        unsafe {
            let Plan { mappings, page_map } = &*(plan as *const Plan);
            let result = mappings.iter().try_for_each(|mapping| replace(mapping, page_map));
            result.err().unwrap_or(0).into()
        }
    }
    // The constructor of a library can start a thread before the filter forbids that.
    if std::fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("it has more than one thread"));
    }
    crate::allocator::release_free_pages();
    if allows_checkpoints() {
        DESCRIPTOR.store(create_file()?.into_raw_fd(), Relaxed);
    }
    map_reserve().map_err(io::Error::from_raw_os_error)?;
    let calls =
        [SYS_mmap, libc::SYS_munmap, libc::SYS_mremap, SYS_mprotect, SYS_madvise, libc::SYS_brk];
    filter_calls(&calls, libc::SECCOMP_RET_TRAP).map_err(io::Error::from_raw_os_error)?;
    let plan = Plan {
        mappings: String::from_utf8_lossy(&std::fs::read("/proc/self/maps")?)
            .lines()
            .filter_map(parse_mapping)
            .collect(),
        page_map: File::open("/proc/self/pagemap")?,
    };
    // SAFETY: the action returns in this host.
    match unsafe { crate::arch::assembly::park(&raw const plan as u64, replace_all) } {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(error as Errno)),
    }
}

/// Takes a line of proc_pid_maps(5). The main stack stays private.
fn parse_mapping(line: &str) -> Option<Mapping> {
    let mut words = line.split_ascii_whitespace();
    let (start, end) = words.next()?.split_once('-')?;
    let addresses = u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?;
    let access = words.next()?;
    let is_file = words.nth(2)? != "0";
    let is_needed = addresses.start >= PROGRAM_AREA.end
        && !crate::memory::is_in_program(addresses.start, page_size())
        && !addresses.contains(&host::PRIVATE_STACK.load(Relaxed))
        && (access == "rw-p" || (access == "---p" && !is_file));
    is_needed.then(|| Mapping { addresses, is_file, is_readable: access == "rw-p" })
}

/// Replaces a mapping by a shared copy. Allocators reserve gigabytes, so unused pages are skipped.
///
/// # Safety
/// Nothing may write to the mapping meanwhile.
unsafe fn replace(mapping: &Mapping, page_map: &File) -> Result<(), Errno> {
    const BATCH: usize = 2048;
    let Range { start, end } = mapping.addresses;
    let copy = map_without_file(end - start)?;
    let mut entries = [u64::MAX; BATCH];
    for first in (start..end).step_by(BATCH * page_size() as usize).filter(|_| mapping.is_readable)
    {
        let count = (BATCH as u64).min((end - first) / page_size());
        if !mapping.is_file {
            let file = page_map.as_raw_fd() as u64;
            let arguments = [file, entries.as_mut_ptr() as u64, count * 8, first / page_size() * 8];
            // SAFETY: `entries` has the room.
            if unsafe { call_linux(libc::SYS_pread64, &arguments) }? < count * 8 {
                return Err(libc::EIO);
            }
        }
        let mut address = first;
        for run in entries[..count as usize].chunk_by(|one, two| is_used(*one) == is_used(*two)) {
            let size = run.len() as u64 * page_size();
            let arguments = [descriptor() as u64, address, size, address];
            match copy {
                _ if !is_used(run[0]) => {}
                // SAFETY: the pages are mapped, and the copy has the size of the mapping.
                Some(copy) => unsafe {
                    let target = (copy + (address - start)) as *mut u8;
                    target.copy_from(address as *const u8, size as usize);
                },
                // SAFETY: the pages are mapped, and Linux only reads them.
                None if unsafe { call_linux(libc::SYS_pwrite64, &arguments) }? == size => {}
                None => return Err(libc::ENOMEM),
            }
            address += size;
        }
    }
    if let Some(copy) = copy {
        let (size, flags) = (end - start, (libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED) as u64);
        // SAFETY: the copy has the same content.
        return unsafe { call_linux(libc::SYS_mremap, &[copy, size, size, flags, start]) }
            .map(drop);
    }
    // SAFETY: the file has the same content.
    unsafe { map_shared(&mapping.addresses) }
}

/// proc_pid_pagemap(5): bit 63 of an entry says that a page is present, and bit 62 that it is swapped.
const fn is_used(entry: u64) -> bool {
    entry >> 62 != 0
}

/// Answers a call for memory that the kernel itself has made.
///
/// # Safety
/// The arguments must be valid for the call.
pub(crate) unsafe fn serve_allocator(registers: &Registers) -> u64 {
    let (number, [address, length, third, flags, ..]) =
        (registers.call_number(), registers.arguments());
    let length = length.next_multiple_of(page_size());
    let discard = |advice: i32| {
        // SAFETY: the allocator has given up the content.
        unsafe { call_linux(SYS_madvise, &[address, length, advice as u64]) }
    };
    // The second kind of advice is for memory that is still private.
    let clear = || discard(libc::MADV_REMOVE).or_else(|_| discard(libc::MADV_DONTNEED));
    let result = match number as i64 {
        SYS_mmap if flags as i32 & MAP_ANONYMOUS == 0 => Err(libc::ENODEV),
        SYS_mmap if flags as i32 & MAP_FIXED != 0 => clear().and(Ok(address)),
        SYS_mmap if length <= RESERVE_END.load(Relaxed) - RESERVE_START.load(Relaxed) => {
            Ok(RESERVE_START.fetch_add(length, Relaxed))
        }
        libc::SYS_munmap => clear(),
        SYS_madvise if third as i32 == libc::MADV_DONTNEED => clear(),
        // SAFETY: this only allows more.
        SYS_mprotect if third == READ_WRITE => unsafe {
            call_linux(SYS_mprotect, &[address, length, third])
        },
        // For `brk`, this is an end that does not suffice.
        SYS_madvise | SYS_mprotect | libc::SYS_brk => Ok(0),
        _ => Err(libc::ENOMEM),
    };
    result.unwrap_or_else(|error| -i64::from(error) as u64)
}
