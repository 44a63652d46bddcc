//! The memory of the program. It lies in a range of addresses that holds nothing of the kernel, and each
//! access is checked. So a wrong pointer gives `EFAULT`, as in Linux.

use crate::arch::assembly::copy_until_fault;
use crate::{Errno, OneThread, arch, call_linux, host, page_size};
use libc::{EFAULT, MAP_ANONYMOUS, MAP_FIXED, MAP_NORESERVE, MAP_PRIVATE, MAP_SHARED};
use std::marker::PhantomData;
use std::mem::MaybeUninit;
use std::ops::Range;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The addresses of the program. Linux puts a position-independent executable and its libraries above.
pub const PROGRAM_AREA: Range<u64> = 0x1_0000..0x5000_0000_0000;

/// Further addresses of the program, below and above the kernel's executable. Sanitizers have their heaps there. They
/// hold no code, since only the calls from [`PROGRAM_AREA`] are trapped.
pub(crate) const DATA_AREAS: [Range<u64>; 2] =
    [PROGRAM_AREA.end..0x5500_0000_0000, 0x5700_0000_0000..0x7d00_0000_0000];
/// Whether those are reserved. With much randomisation of addresses, Linux puts the kernel there.
pub(crate) static HAS_DATA_AREAS: AtomicBool = AtomicBool::new(false);

/// A type that a program and its kernel exchange as bytes. [`plain_struct`](crate::plain_struct)
/// defines new ones.
///
/// # Safety
/// The type must have no padding, and all bits must be a valid value.
pub unsafe trait Plain: Copy {
    /// The value whose bytes are all 0.
    // SAFETY: all bits are a valid value.
    const ZERO: Self = unsafe { std::mem::zeroed() };
}

macro_rules! plain_integers {
    ($($name:ty),*) => {$(
        // SAFETY: this is an integer.
        unsafe impl Plain for $name {}
    )*};
}
plain_integers!(u8, u16, u32, u64, usize, i16, i32, i64);
// SAFETY: an array has no padding between its elements.
unsafe impl<T: Plain, const LENGTH: usize> Plain for [T; LENGTH] {}
// SAFETY: this is an integer.
unsafe impl<T> Plain for Pointer<T> {}

/// Defines a C structure that is [`Plain`]. It does not compile if the structure has padding.
#[macro_export]
macro_rules! plain_struct {
    ($(#[$meta:meta])* $visibility:vis struct $name:ident {
        $($(#[$field_meta:meta])* $field:ident: $kind:ty),* $(,)?
    }) => {
        $(#[$meta])*
        #[derive(Clone, Copy)]
        #[repr(C)]
        $visibility struct $name { $($(#[$field_meta])* pub $field: $kind),* }
        const _: () = assert!(size_of::<$name>() == 0 $(+ size_of::<$kind>())*, "it has padding");
        // SAFETY: all fields are plain, and there is no padding between them.
        unsafe impl $crate::Plain for $name where $($kind: $crate::Plain),* {}
    };
}

/// The bytes of a value.
pub fn bytes_of<T: Plain>(value: &T) -> &[u8] {
    // SAFETY: the value has no padding.
    unsafe { std::slice::from_raw_parts(std::ptr::from_ref(value).cast(), size_of::<T>()) }
}

/// The value at the start of these bytes, if there are enough.
pub fn from_bytes<T: Plain>(bytes: &[u8]) -> Option<T> {
    // SAFETY: the bytes are there, and all bits are a valid `T`.
    (bytes.len() >= size_of::<T>()).then(|| unsafe { bytes.as_ptr().cast::<T>().read_unaligned() })
}

/// The address of a `T` in the program. It may be null or invalid.
#[repr(transparent)]
pub struct Pointer<T>(u64, PhantomData<T>);

impl<T> Clone for Pointer<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Pointer<T> {}

impl<T> Pointer<T> {
    /// The null pointer.
    pub const NULL: Self = Pointer::new(0);

    /// Gives an address its type. [`Memory`] checks it at each use.
    pub const fn new(address: u64) -> Self {
        Pointer(address, PhantomData)
    }

    /// The address as a number.
    pub const fn address(self) -> u64 {
        self.0
    }

    /// Whether the address is 0.
    pub const fn is_null(self) -> bool {
        self.0 == 0
    }

    /// The element with this index in an array that starts here.
    pub const fn at(self, index: usize) -> Self {
        Pointer::new(self.0.wrapping_add(index.wrapping_mul(size_of::<T>()) as u64))
    }

    /// The same address with another type.
    pub const fn cast<U>(self) -> Pointer<U> {
        Pointer::new(self.0)
    }

    /// The field at this offset in bytes.
    pub const fn field<U>(self, offset: usize) -> Pointer<U> {
        self.cast::<u8>().at(offset).cast()
    }
}

/// Whole pages within one of [`Pages::areas`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Pages {
    start: u64,
    end: u64,
}

impl Pages {
    /// All pages of [`PROGRAM_AREA`].
    pub const ALL: Pages = Pages { start: PROGRAM_AREA.start, end: PROGRAM_AREA.end };

    /// All pages of the program: [`Pages::ALL`], and usually further ones for data.
    pub fn areas() -> impl Iterator<Item = Pages> {
        let further = DATA_AREAS.into_iter().filter(|_| HAS_DATA_AREAS.load(Relaxed));
        [Pages::ALL].into_iter().chain(further.map(|Range { start, end }| Pages { start, end }))
    }

    /// The part of a protection that these pages can have.
    const fn restrict(self, protection: i32) -> i32 {
        if self.end > PROGRAM_AREA.end { protection & !libc::PROT_EXEC } else { protection }
    }

    /// Rounds the length up. Fails with `EINVAL` if the start is not aligned, and with `ENOMEM` if the
    /// pages are not the program's.
    pub fn new(start: u64, length: u64) -> Result<Pages, Errno> {
        if !start.is_multiple_of(page_size()) {
            return Err(libc::EINVAL);
        }
        let end = start.checked_add(length).filter(|_| is_in_program(start, length));
        Ok(Pages { start, end: end.ok_or(libc::ENOMEM)?.next_multiple_of(page_size()) })
    }

    /// The first address.
    pub const fn start(self) -> u64 {
        self.start
    }

    /// The address after the last one.
    pub const fn end(self) -> u64 {
        self.end
    }

    /// The size in bytes.
    pub const fn size(self) -> u64 {
        self.end - self.start
    }

    /// The pages that are in both ranges, if there are any.
    pub fn overlap(self, other: Pages) -> Option<Pages> {
        let pages = Pages { start: self.start.max(other.start), end: self.end.min(other.end) };
        (pages.start < pages.end).then_some(pages)
    }

    /// The pages before another range, and those after it.
    pub fn without(self, other: Pages) -> [Option<Pages>; 2] {
        [Pages { end: other.start, ..self }, Pages { start: other.end, ..self }]
            .map(|part| self.overlap(part))
    }
}

pub(crate) fn is_in_program(start: u64, length: u64) -> bool {
    let holds =
        |area: Pages| start >= area.start && start <= area.end && length <= area.end - start;
    holds(Pages::ALL) || Pages::areas().any(holds)
}

/// The content of new pages.
#[derive(Clone, Copy)]
pub struct Backing<'a> {
    /// A file and an offset in it, or `None` for zeros.
    pub file: Option<(BorrowedFd<'a>, u64)>,
    /// Whether writes reach the file and other processes.
    pub is_shared: bool,
}

impl Backing<'_> {
    /// Private zeros.
    pub const ZEROS: Backing<'static> = Backing { file: None, is_shared: false };
}

/// The memory of the program in the [`Host`](crate::Host) where the kernel is now.
#[derive(Clone, Copy)]
pub struct Memory(pub(crate) OneThread);

impl Memory {
    /// Reads a value.
    pub fn read<T: Plain>(self, pointer: Pointer<T>) -> Result<T, Errno> {
        let mut value = MaybeUninit::<T>::uninit();
        // SAFETY: the value has room for the bytes, and all bits are a valid `T`.
        unsafe {
            copy(value.as_mut_ptr().cast(), checked(pointer, size_of::<T>())?, size_of::<T>())?;
            Ok(value.assume_init())
        }
    }

    /// Reads a value unless the pointer is null.
    pub fn read_optional<T: Plain>(self, pointer: Pointer<T>) -> Result<Option<T>, Errno> {
        if pointer.is_null() { Ok(None) } else { self.read(pointer).map(Some) }
    }

    /// Writes a value.
    pub fn write<T: Plain>(self, pointer: Pointer<T>, value: T) -> Result<(), Errno> {
        self.write_bytes(pointer.cast(), bytes_of(&value))
    }

    /// Writes a value unless the pointer is null.
    pub fn write_optional<T: Plain>(self, pointer: Pointer<T>, value: T) -> Result<(), Errno> {
        if pointer.is_null() { Ok(()) } else { self.write(pointer, value) }
    }

    /// Reads `length` bytes.
    pub fn read_bytes(self, pointer: Pointer<u8>, length: usize) -> Result<Vec<u8>, Errno> {
        let mut bytes = Vec::new();
        self.append(pointer, length, &mut bytes)?;
        Ok(bytes)
    }

    /// Reads `length` bytes, and appends them to `bytes`.
    pub fn append(
        self,
        from: Pointer<u8>,
        length: usize,
        bytes: &mut Vec<u8>,
    ) -> Result<(), Errno> {
        if length > 0 {
            let source = checked(from, length)?;
            bytes.try_reserve(length).map_err(|_| libc::ENOMEM)?;
            // SAFETY: the vector has the room, and grows only after it was filled.
            unsafe {
                copy(bytes.as_mut_ptr().add(bytes.len()), source, length)?;
                bytes.set_len(bytes.len() + length);
            }
        }
        Ok(())
    }

    /// Writes bytes.
    pub fn write_bytes(self, pointer: Pointer<u8>, bytes: &[u8]) -> Result<(), Errno> {
        if bytes.is_empty() {
            return Ok(());
        }
        // SAFETY: the target belongs to the program.
        unsafe { copy(checked(pointer, bytes.len())?, bytes.as_ptr(), bytes.len()) }
    }

    /// Writes bytes that the program will run as code.
    pub fn write_code(self, pointer: Pointer<u8>, code: &[u8]) -> Result<(), Errno> {
        self.write_bytes(pointer, code)?;
        // SAFETY: the bytes were just written.
        unsafe { arch::publish_code(pointer.0..pointer.0 + code.len() as u64) };
        Ok(())
    }

    /// Reads a C string without its final zero. Fails with `ENAMETOOLONG` if it has `limit` bytes or more.
    pub fn read_text(self, pointer: Pointer<u8>, limit: usize) -> Result<Vec<u8>, Errno> {
        const PIECE: u64 = 128;
        let mut text = Vec::new();
        while text.len() < limit {
            let done = text.len();
            let next = pointer.at(done);
            // A piece never crosses the end of a page.
            self.append(next, (PIECE - next.0 % PIECE) as usize, &mut text)?;
            if let Some(rest) = text[done..].iter().position(|byte| *byte == 0) {
                text.truncate(done + rest);
                break;
            }
        }
        if text.len() < limit { Ok(text) } else { Err(libc::ENAMETOOLONG) }
    }

    /// Replaces pages. `protection` is that of mmap(2).
    pub fn map(self, pages: Pages, protection: i32, backing: Backing<'_>) -> Result<(), Errno> {
        let protection = pages.restrict(protection);
        let sharing = if backing.is_shared { MAP_SHARED } else { MAP_PRIVATE };
        let (kind, file, offset) = match backing.file {
            Some((file, offset)) => (0, file.as_raw_fd(), offset),
            None => (MAP_ANONYMOUS, -1, 0),
        };
        let flags = (MAP_FIXED | MAP_NORESERVE | sharing | kind) as u64;
        let arguments = [pages.start, pages.size(), protection as u64, flags, file as u64, offset];
        // SAFETY: the pages belong to the program.
        let result = unsafe { call_linux(libc::SYS_mmap, &arguments) };
        result.map(drop).inspect_err(|_| self.close_gap(pages))
    }

    /// Frees pages. They stay reserved, so that the kernel's allocator never gets them.
    pub fn unmap(self, pages: Pages) -> Result<(), Errno> {
        self.map(pages, libc::PROT_NONE, Backing::ZEROS)
    }

    /// Frees all pages of the program.
    pub fn unmap_all(self) -> Result<(), Errno> {
        Pages::areas().try_for_each(|area| self.unmap(area))
    }

    /// Changes the protection of pages, as mprotect(2) does.
    pub fn protect(self, pages: Pages, protection: i32) -> Result<(), Errno> {
        let arguments = [pages.start, pages.size(), pages.restrict(protection) as u64];
        // SAFETY: the pages belong to the program.
        unsafe { call_linux(libc::SYS_mprotect, &arguments) }.map(drop)
    }

    /// Passes `advice` to madvise(2).
    pub fn advise(self, pages: Pages, advice: i32) -> Result<(), Errno> {
        let arguments = [pages.start, pages.size(), advice as u64];
        // SAFETY: the pages belong to the program.
        unsafe { call_linux(libc::SYS_madvise, &arguments) }.map(drop)
    }

    /// Moves a mapping, or lets it grow in place if both ranges have the same start.
    pub fn remap(self, old: Pages, new: Pages) -> Result<(), Errno> {
        if old.end <= PROGRAM_AREA.end && new.end > PROGRAM_AREA.end {
            // The pages may hold code.
            return Err(libc::ENOMEM);
        }
        let added = new.without(old)[1].filter(|_| old.start == new.start);
        let flags = if added.is_some() { 0 } else { libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED };
        let arguments = [old.start, old.size(), new.size(), flags as u64, new.start];
        // SAFETY: all pages belong to the program, and the gaps are reserved again at once.
        let result = unsafe {
            if let Some(added) = added {
                call_linux(libc::SYS_munmap, &[added.start, added.size()])?;
            }
            call_linux(libc::SYS_mremap, &arguments)
        };
        self.close_gap(old);
        self.close_gap(added.unwrap_or(new));
        result.map(drop)
    }

    /// Reserves pages again if a call has left them without a mapping, which even a failed call can do.
    /// Otherwise the kernel's allocator could get addresses that count as the program's.
    fn close_gap(self, pages: Pages) {
        let flags = (MAP_FIXED | MAP_NORESERVE | MAP_PRIVATE | MAP_ANONYMOUS) as u64;
        let [start, size] = [pages.start, pages.size()];
        // SAFETY: the pages belong to the program. With this flag, msync(2) only looks for gaps.
        unsafe {
            if call_linux(libc::SYS_msync, &[start, size, libc::MS_ASYNC as u64]).is_err()
                && call_linux(libc::SYS_mmap, &[start, size, 0, flags, u64::MAX, 0]).is_err()
            {
                host::abort("the simulated kernel cannot reserve the addresses of its program\n");
            }
        }
    }
}

fn checked<T>(pointer: Pointer<T>, length: usize) -> Result<*mut u8, Errno> {
    if is_in_program(pointer.0, length as u64) { Ok(pointer.0 as *mut u8) } else { Err(EFAULT) }
}

/// # Safety
/// Each range must be valid, or belong to the program.
unsafe fn copy(to: *mut u8, from: *const u8, length: usize) -> Result<(), Errno> {
    // SAFETY: a fault only ends the copy.
    if unsafe { copy_until_fault(to, from, 0, length) } == 0 { Ok(()) } else { Err(EFAULT) }
}
