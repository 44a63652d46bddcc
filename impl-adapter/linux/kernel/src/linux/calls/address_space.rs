//! The layout of a process's memory. The kernel chooses all addresses itself, so they are equal in each run.

use crate::linux::arch::shortcuts::{STUBS_SIZE, Shortcuts};
use crate::linux::debug::breakpoints::ArmedStalls;
use crate::linux::pacing::stepper::KeptStepper;
use schism_linux_trap::{Errno, PROGRAM_AREA, Pages, Pointer, page_size};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::rc::Rc;

/// A file or shared memory that is mapped.
pub(crate) struct Source {
    pub path: PathBuf,
    /// Identifies it among all files.
    pub number: u64,
    /// Whether it is a file on the node's disk.
    pub is_recorded: bool,
}

impl Source {
    pub(crate) fn file_name(&self) -> String {
        self.path.file_name().unwrap_or_default().display().to_string()
    }
}

/// The addresses that the kernel chooses for a program.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    /// The start of the heap of brk(2).
    pub heap_start: u64,
    /// The vDSO, the stubs, the stack and the mappings follow each other downwards from here.
    pub end: u64,
}

impl Layout {
    /// ThreadSanitizer accepts memory only in a few ranges. All of its versions have the first 512 GiB among them.
    pub(crate) const LOW: Layout = Layout { heap_start: 0x10_0000_0000, end: 0x7f_0000_0000 };

    pub(crate) fn vdso(self) -> u64 {
        self.end - page_size()
    }

    pub(crate) fn stack_end(self) -> u64 {
        self.vdso() - STUBS_SIZE
    }
}

impl Default for Layout {
    fn default() -> Layout {
        Layout { heap_start: 0x4100_0000_0000, end: PROGRAM_AREA.end }
    }
}

/// Pages that have the same properties.
#[derive(Clone)]
pub(crate) struct Region {
    pub pages: Pages,
    /// As for mmap(2).
    pub protection: i32,
    pub is_shared: bool,
    /// `None` for private zeros.
    pub source: Option<Rc<Source>>,
    /// The position of the first page in the source.
    pub offset: u64,
    /// The real file, if it belongs to the node. A snapshot must copy it.
    pub own_file: Option<Rc<File>>,
    /// Whether a child gets zeros in its place; see `MADV_WIPEONFORK` in madvise(2).
    pub is_wiped_by_fork: bool,
    /// See mlock(2). Nothing is swapped out, so this only shows in `/proc` and `msync`.
    pub is_locked: bool,
}

impl Region {
    /// Private zeros.
    pub(crate) const fn zeros(pages: Pages, protection: i32) -> Region {
        Region {
            pages,
            protection,
            is_shared: false,
            source: None,
            offset: 0,
            own_file: None,
            is_wiped_by_fork: false,
            is_locked: false,
        }
    }

    /// The part with these pages, which must be within the region.
    pub(crate) fn part(&self, pages: Pages) -> Region {
        let offset = self.offset + (pages.start() - self.pages.start());
        Region { pages, offset, ..self.clone() }
    }

    pub(crate) const fn is_writable(&self) -> bool {
        self.protection & libc::PROT_WRITE != 0
    }

    /// Whether writes to the region change the node's disk.
    pub(crate) fn is_recorded(&self) -> bool {
        self.is_shared && self.source.as_ref().is_some_and(|source| source.is_recorded)
    }

    /// The one region that this and the next one form, if they fit together.
    fn join(&self, next: &Region) -> Option<Region> {
        let continues = match (&self.source, &next.source) {
            (Some(own), Some(other)) => {
                Rc::ptr_eq(own, other) && self.offset + self.pages.size() == next.offset
            }
            (own, other) => own.is_none() && other.is_none(),
        };
        let pages = Pages::new(self.pages.start(), self.pages.size() + next.pages.size()).ok()?;
        let is_alike = self.protection == next.protection
            && self.is_wiped_by_fork == next.is_wiped_by_fork
            && self.is_locked == next.is_locked;
        (continues && is_alike && self.pages.end() == next.pages.start())
            .then(|| Region { pages, ..self.clone() })
    }
}

#[derive(Clone, Default)]
pub(crate) struct AddressSpace {
    /// By their first addresses.
    regions: BTreeMap<u64, Region>,
    pub layout: Layout,
    /// The end of the heap of brk(2).
    pub heap_end: u64,
    pub shortcuts: Shortcuts,
    pub stalls: ArmedStalls,
    pub stepper: KeptStepper,
    /// The real `/proc/self/pagemap` of its host, from the first time that it is needed.
    pub page_map: Option<Rc<File>>,
    /// Whether a file on the node's disk was ever mapped for writing.
    pub has_recorded_files: bool,
    /// See `MCL_FUTURE` in mlockall(2).
    pub locks_new_regions: bool,
    /// Whether it began as a copy of another one.
    pub is_forked: bool,
    /// Whether it has no process. Unless its host runs, that has no memory and waits for another program.
    pub is_unused: bool,
    /// Set if it only serves to be copied for [warm starts](crate::linux::host::warm_starts). Holds the id of its original process.
    pub image: Option<super::processes::Id>,
}

impl AddressSpace {
    pub(crate) fn regions(&self) -> impl DoubleEndedIterator<Item = &Region> {
        self.regions.values()
    }

    pub(crate) fn region_at(&self, pointer: Pointer<u8>) -> Option<&Region> {
        let (_, region) = self.regions.range(..=pointer.address()).next_back()?;
        (pointer.address() < region.pages.end()).then_some(region)
    }

    /// The mapped parts of these pages, from the last to the first.
    pub(crate) fn parts(&self, pages: Pages) -> impl Iterator<Item = Region> {
        let before_end = self.regions.range(..pages.end()).rev();
        before_end.map_while(move |(_, region)| Some(region.part(region.pages.overlap(pages)?)))
    }

    pub(crate) fn is_free(&self, pages: Pages) -> bool {
        self.parts(pages).next().is_none()
    }

    pub(crate) fn is_mapped(&self, pages: Pages) -> bool {
        self.parts(pages).map(|part| part.pages.size()).sum::<u64>() == pages.size()
    }

    /// The highest free pages that end at or below `end`.
    pub(crate) fn find_room(&self, size: u64, mut end: u64) -> Result<Pages, Errno> {
        let size = Pages::new(PROGRAM_AREA.start, size)?.size();
        for (start, region) in self.regions.range(..end).rev() {
            if end.saturating_sub(region.pages.end()) >= size {
                break;
            }
            end = *start;
        }
        Pages::new(end.checked_sub(size).ok_or(libc::ENOMEM)?, size)
    }

    pub(crate) fn remove(&mut self, pages: Pages) {
        while let Some((&start, region)) = self.regions.range(..pages.end()).next_back()
            && region.pages.overlap(pages).is_some()
        {
            let rest = region.pages.without(pages).map(|part| Some(region.part(part?)));
            self.regions.remove(&start);
            self.regions.extend(rest.into_iter().flatten().map(|part| (part.pages.start(), part)));
        }
    }

    /// Replaces whatever has the region's pages.
    pub(crate) fn insert(&mut self, mut region: Region) {
        self.remove(region.pages);
        self.has_recorded_files |= region.is_recorded() && region.is_writable();
        let end = region.pages.end();
        if let Some(joined) = self.regions.get(&end).and_then(|next| region.join(next)) {
            self.regions.remove(&end);
            region = joined;
        }
        let previous = self.regions.range(..region.pages.start()).next_back();
        let region = previous.and_then(|(_, previous)| previous.join(&region)).unwrap_or(region);
        self.regions.insert(region.pages.start(), region);
    }

    /// Locks or unlocks all present regions, and those that are mapped later.
    pub(crate) fn lock_all(&mut self, present: bool, future: bool) {
        self.locks_new_regions = future;
        let changed: Vec<Region> =
            self.regions().filter(|it| it.is_locked != present).cloned().collect();
        for region in changed {
            self.insert(Region { is_locked: present, ..region });
        }
    }

    /// The bytes of all regions.
    pub(crate) fn size(&self) -> u64 {
        self.regions().map(|region| region.pages.size()).sum()
    }

    /// Each writable region with its protection.
    pub(crate) fn writable_pages(&self) -> Vec<(Pages, i32)> {
        let writable = self.regions().filter(|region| region.is_writable());
        writable.map(|region| (region.pages, region.protection)).collect()
    }

    /// The bytes of the heap, the stacks and other private data.
    pub(crate) fn data_size(&self) -> u64 {
        let is_data = |it: &&Region| !it.is_shared && it.is_writable();
        self.regions().filter(is_data).map(|region| region.pages.size()).sum()
    }
}
