//! The calls that map, protect and free memory.

use super::address_space::{Region, Source};
use super::arguments::flags;
use super::descriptors::{Body, Descriptor};
use super::io::Device;
use crate::linux::host::computer::note_real_error;
use crate::linux::{CallResult, Kernel, fail, report_hidden, unsupported};
pub(crate) use crate::protocol::MEMORY_SIZE;
use libc::{EINVAL, ENOMEM, PROT_EXEC, PROT_READ, PROT_WRITE};
use schism_linux_trap::{Backing, Errno, PROGRAM_AREA, Pages, Pointer, page_size};
use std::fs::File;
use std::os::fd::{AsFd, AsRawFd};
use std::rc::Rc;

/// glibc grows its heap by 128 KiB more than it needs, and a tokio node soon touches those pages.
const USUAL_HEAP_GROWTH: u64 = 256 << 10;
const PROTECTIONS: i32 = PROT_READ | PROT_WRITE | PROT_EXEC;

flags!(MapFlags {
    SHARED = libc::MAP_SHARED,
    PRIVATE = libc::MAP_PRIVATE,
    FIXED = libc::MAP_FIXED,
    NO_REPLACE = libc::MAP_FIXED_NOREPLACE,
    ANONYMOUS = libc::MAP_ANONYMOUS,
    NO_RESERVE = libc::MAP_NORESERVE,
    LOW = crate::linux::arch::MAP_32BIT,
    HUGE_PAGES = libc::MAP_HUGETLB,
    LOCKED = libc::MAP_LOCKED,
    GROWS_DOWN = libc::MAP_GROWSDOWN,
    HINTS = libc::MAP_POPULATE | libc::MAP_NONBLOCK | libc::MAP_STACK | libc::MAP_DENYWRITE | libc::MAP_EXECUTABLE,
});

flags!(RemapFlags { MAY_MOVE = libc::MREMAP_MAYMOVE, FIXED = libc::MREMAP_FIXED });

fn pages_at(start: Pointer<u8>, length: u64) -> Result<Pages, Errno> {
    Pages::new(start.address(), length)
}

impl Kernel {
    /// Replaces the region's pages.
    pub(crate) fn map_region(
        &mut self,
        mut region: Region,
        file: Option<&File>,
    ) -> Result<(), Errno> {
        region.is_locked |= self.space.locks_new_regions;
        self.record_writes_within(region.pages);
        let is_code = region.protection & PROT_EXEC != 0 && !region.is_shared;
        let code = file.filter(|_| is_code).map(|file| (region.clone(), file));
        let copy = code.as_ref().and_then(|(region, file)| self.probed_copy(region, file));
        let map = |file: Option<&File>| {
            let file = file.map(|file| (file.as_fd(), region.offset));
            let backing = Backing { file, is_shared: region.is_shared };
            self.memory.map(region.pages, region.protection, backing)
        };
        // Some systems forbid code in the copy.
        if copy.is_none_or(|copy| map(Some(&copy)).is_err()) {
            map(file).map_err(note_real_error)?;
        }
        self.space.insert(region);
        code.into_iter().for_each(|(region, file)| self.trap_random_instructions(&region, file));
        Ok(())
    }

    pub(crate) fn map_zeros(&mut self, pages: Pages, protection: i32) -> Result<(), Errno> {
        self.map_region(Region::zeros(pages, protection), None)
    }

    pub(crate) fn unmap(&mut self, pages: Pages) -> Result<(), Errno> {
        self.record_writes_within(pages);
        self.memory.unmap(pages)?;
        self.space.remove(pages);
        Ok(())
    }

    /// The pages for a new mapping.
    pub(crate) fn place(
        &self,
        wish: Pointer<u8>,
        length: u64,
        flags: MapFlags,
    ) -> CallResult<Pages> {
        if flags.has(MapFlags::NO_REPLACE) && !self.space.is_free(pages_at(wish, length)?) {
            return fail(libc::EEXIST);
        }
        if flags.has(MapFlags::FIXED) || flags.has(MapFlags::NO_REPLACE) {
            return Ok(pages_at(wish, length)?);
        }
        let wished = Pages::new(wish.address() / page_size() * page_size(), length);
        let end = if flags.has(MapFlags::LOW) { 1 << 31 } else { self.space.layout.end };
        match wished {
            Ok(pages) if pages.end() <= PROGRAM_AREA.end && self.space.is_free(pages) => Ok(pages),
            _ => Ok(self.space.find_room(length, end)?),
        }
    }

    /// mmap(2).
    pub(crate) fn sys_mmap(
        &mut self,
        wish: Pointer<u8>,
        length: u64,
        protection: i32,
        flags: MapFlags,
        descriptor: Descriptor,
        offset: u64,
    ) -> CallResult<u64> {
        let is_shared = flags.has(MapFlags::SHARED);
        if length == 0
            || !offset.is_multiple_of(page_size())
            || !(is_shared || flags.has(MapFlags::PRIVATE))
        {
            return fail(EINVAL);
        }
        let mut file = None;
        let mut is_own = true;
        let mut is_read_only = false;
        if !flags.has(MapFlags::ANONYMOUS) {
            let id = self.descriptors.find(descriptor)?;
            // Both flags together are `MAP_SHARED_VALIDATE`. `MAP_SYNC` counts as unknown: no file is in persistent
            // memory, and a program that believed so would leave out its syncs.
            if is_shared && flags.has(MapFlags::PRIVATE) && flags.has_unknown() {
                return fail(libc::EOPNOTSUPP);
            }
            match &self.descriptors[id].body {
                Body::File(open) => {
                    is_own = open.is_own;
                    file = Some(self.prepare_mapping(id, is_shared)?);
                }
                Body::Device(Device::Zero) if is_shared && !self.descriptors[id].flags.writes() => {
                    is_read_only = true;
                }
                Body::Device(Device::Zero) => {}
                _ => return fail(libc::ENODEV),
            }
        }
        self.check_mapping(length, flags, file.is_none() && protection & PROT_WRITE != 0)?;
        if file.is_none()
            && protection == libc::PROT_NONE
            && flags.has(MapFlags::FIXED)
            && pages_at(wish, length) == Err(ENOMEM)
        {
            return self.reserve_around_kernel(wish.address(), length);
        }
        let pages = self.place(wish, length, flags)?;
        if file.is_none() && is_shared {
            let mut zeros = crate::linux::files::memory_file()?;
            zeros.set_len(offset.saturating_add(pages.size()))?;
            if is_read_only {
                zeros = File::open(format!("/proc/self/fd/{}", zeros.as_raw_fd()))?;
            }
            file = Some((Rc::new(zeros), self.new_shared_memory("/dev/zero (deleted)")));
        }
        let region = Region {
            is_shared,
            source: file.as_ref().map(|(_, source)| Rc::clone(source)),
            offset,
            is_locked: flags.has(MapFlags::LOCKED),
            own_file: file.as_ref().filter(|_| is_own).map(|(file, _)| Rc::clone(file)),
            ..Region::zeros(pages, protection & PROTECTIONS)
        };
        self.map_region(region, file.as_ref().map(|(file, _)| &**file))?;
        Ok(pages.start())
    }

    /// Reserves the addresses of a range that are not the kernel's. ThreadSanitizer blocks all that it will never use.
    fn reserve_around_kernel(&mut self, start: u64, length: u64) -> CallResult<u64> {
        let end =
            start.checked_add(length).filter(|end| (PROGRAM_AREA.end..=1 << 47).contains(end));
        let end = end.ok_or(ENOMEM)?;
        if Pages::areas().count() == 1 {
            return unsupported(
                "for the addresses of a sanitizer, which Linux has given away: set `vm.mmap_rnd_bits` to 28",
            );
        }
        for area in Pages::areas().filter(|area| area.start() < end && start < area.end()) {
            let first = start.max(area.start());
            self.map_zeros(Pages::new(first, end.min(area.end()) - first)?, libc::PROT_NONE)?;
        }
        Ok(start)
    }

    /// Fails if a new mapping exceeds a limit. `is_charged` says that it holds writable zeros.
    fn check_mapping(&mut self, length: u64, flags: MapFlags, is_charged: bool) -> CallResult {
        // Like Linux by default, refuse only what could never fit.
        let is_too_large =
            is_charged && !flags.has(MapFlags::NO_RESERVE) && length > 8 * MEMORY_SIZE;
        let limit = self.soft_limit(libc::RLIMIT_AS);
        // A fixed mapping usually replaces a reservation.
        let exceeds_limit = limit != libc::RLIM_INFINITY
            && !flags.has(MapFlags::FIXED)
            && self.space.size().saturating_add(length) > limit;
        if flags.has(MapFlags::HUGE_PAGES) || is_too_large || exceeds_limit {
            return fail(ENOMEM);
        }
        if flags.has(MapFlags::GROWS_DOWN) {
            report_hidden("a mapping that grows down".to_owned());
        }
        if is_charged { self.check_memory_limit(length) } else { Ok(()) }
    }

    pub(crate) fn new_shared_memory(&mut self, name: &str) -> Rc<Source> {
        Rc::new(Source { path: name.into(), number: self.files.new_number(), is_recorded: false })
    }

    /// munmap(2).
    pub(crate) fn sys_munmap(&mut self, start: Pointer<u8>, length: u64) -> CallResult {
        match pages_at(start, length) {
            Ok(pages) if length > 0 => Ok(self.unmap(pages)?),
            Err(ENOMEM) => Ok(()),
            _ => fail(EINVAL),
        }
    }

    /// Fails unless all these pages are mapped.
    pub(crate) fn mapped_pages(&self, start: Pointer<u8>, length: u64) -> Result<Pages, Errno> {
        Some(pages_at(start, length)?).filter(|pages| self.space.is_mapped(*pages)).ok_or(ENOMEM)
    }

    /// mprotect(2).
    pub(crate) fn sys_mprotect(
        &mut self,
        start: Pointer<u8>,
        length: u64,
        protection: i32,
    ) -> CallResult {
        let pages = self.mapped_pages(start, length)?;
        let protection = protection & PROTECTIONS;
        self.record_writes_within(pages);
        self.memory.protect(pages, protection).map_err(note_real_error)?;
        for part in self.space.parts(pages).collect::<Vec<_>>() {
            self.space.insert(Region { protection, ..part });
        }
        Ok(())
    }

    /// mlock(2) and `munlock`.
    pub(crate) fn set_locked(&mut self, start: u64, length: u64, is_locked: bool) -> CallResult {
        if length == 0 {
            return Ok(());
        }
        let first = start / page_size() * page_size();
        let pages = self.mapped_pages(Pointer::new(first), length.saturating_add(start - first))?;
        for part in self.space.parts(pages).collect::<Vec<_>>() {
            self.space.insert(Region { is_locked, ..part });
        }
        Ok(())
    }

    /// mlockall(2), and `munlockall` without flags.
    pub(crate) fn lock_all(&mut self, flags: i32) -> CallResult {
        let [present, future] = [libc::MCL_CURRENT, libc::MCL_FUTURE].map(|it| flags & it != 0);
        match (present, future) {
            (false, false) if flags != 0 => return fail(EINVAL),
            (false, true) => self.space.locks_new_regions = true,
            _ => self.space.lock_all(present, future),
        }
        Ok(())
    }

    /// madvise(2).
    pub(crate) fn sys_madvise(
        &mut self,
        start: Pointer<u8>,
        length: u64,
        advice: i32,
    ) -> CallResult {
        const GUARD_INSTALL: i32 = 102;
        let pages = self.mapped_pages(start, length)?;
        match advice {
            // With the second one, the content would depend on the real machine's need for memory.
            libc::MADV_DONTNEED | libc::MADV_FREE => {
                self.record_writes_within(pages);
                Ok(self.memory.advise(pages, libc::MADV_DONTNEED)?)
            }
            libc::MADV_REMOVE if self.space.parts(pages).any(|part| part.is_recorded()) => {
                unsupported("to punch a hole into a file")
            }
            libc::MADV_REMOVE => Ok(self.memory.advise(pages, advice)?),
            libc::MADV_WIPEONFORK | libc::MADV_KEEPONFORK => {
                self.memory.advise(pages, advice)?;
                let is_wiped_by_fork = advice == libc::MADV_WIPEONFORK;
                for part in self.space.parts(pages).collect::<Vec<_>>() {
                    self.space.insert(Region { is_wiped_by_fork, ..part });
                }
                Ok(())
            }
            // Programs probe with advice that does not exist.
            ..0 | GUARD_INSTALL.. => fail(EINVAL),
            _ => Ok(()),
        }
    }

    /// mincore(2). All pages count as resident.
    pub(crate) fn sys_mincore(
        &mut self,
        start: Pointer<u8>,
        length: u64,
        result: Pointer<u8>,
    ) -> CallResult {
        let count = self.mapped_pages(start, length)?.size() / page_size();
        Ok(self.memory.write_bytes(result, &vec![1; count as usize])?)
    }

    /// mremap(2).
    pub(crate) fn sys_mremap(
        &mut self,
        start: Pointer<u8>,
        old_length: u64,
        length: u64,
        flags: RemapFlags,
        target: Pointer<u8>,
    ) -> CallResult<u64> {
        if flags.has_unknown() || old_length == 0 {
            return unsupported("to duplicate a mapping");
        }
        let old = pages_at(start, old_length)?;
        let region =
            self.space.parts(old).next().filter(|part| part.pages == old).ok_or(libc::EFAULT)?;
        if length == 0 || flags == RemapFlags::FIXED {
            return fail(EINVAL);
        }
        self.check_memory_limit(length.saturating_sub(old.size()))?;
        let in_place = pages_at(start, length).ok().filter(|_| !flags.has(RemapFlags::FIXED));
        let new = match in_place {
            Some(new) if new.size() <= old.size() => {
                old.without(new)[1].map_or(Ok(()), |rest| self.unmap(rest))?;
                return Ok(new.start());
            }
            Some(new) if new.without(old)[1].is_some_and(|added| self.space.is_free(added)) => new,
            _ if flags.has(RemapFlags::FIXED) => pages_at(target, length)?,
            _ if flags.has(RemapFlags::MAY_MOVE) => {
                self.space.find_room(length, self.space.layout.end)?
            }
            _ => return fail(ENOMEM),
        };
        self.record_writes_within(old);
        self.record_writes_within(new);
        self.memory.remap(old, new)?;
        self.space.remove(old);
        self.space.insert(Region { pages: new, ..region });
        Ok(new.start())
    }

    /// brk(2). It fails by returning the old end of the heap.
    pub(crate) fn sys_brk(&mut self, wish: u64) -> CallResult<u64> {
        let old = self.space.heap_end.next_multiple_of(page_size());
        let start = self.space.layout.heap_start;
        if (start..start + 8 * MEMORY_SIZE).contains(&wish) {
            let new = wish.next_multiple_of(page_size());
            let pages = Pages::new(old.min(new), old.abs_diff(new))?;
            if new < old {
                self.unmap(pages)?;
            } else if new > old {
                if !self.space.is_free(pages) || self.check_memory_limit(pages.size()).is_err() {
                    return Ok(self.space.heap_end);
                }
                self.map_zeros(pages, PROT_READ | PROT_WRITE)?;
                if self.host.guest.is_running() && pages.size() <= USUAL_HEAP_GROWTH {
                    // One call is cheaper than a fault for each page. Linux before 5.14 refuses it.
                    let _ = self.memory.advise(pages, libc::MADV_POPULATE_WRITE);
                }
            }
            self.space.heap_end = wish;
        }
        Ok(self.space.heap_end)
    }
}
