//! Finds the writes to mapped files. Comparing whole files after each event would be slow. So the pages of
//! a mapping are dropped after each comparison, and only those that Linux has mapped again are compared.

use super::paths::as_path;
use super::syncs::Scope;
use crate::linux::calls::address_space::{Region, Source};
use crate::linux::calls::arguments::flags;
use crate::linux::calls::assertions::LIBRARY_PATH;
use crate::linux::calls::clock::Clock;
use crate::linux::calls::descriptors::ObjectId;
use crate::linux::{CallResult, Kernel, emit, emit_after_files, fail};
use schism_linux_trap::{Pages, Pointer, page_size};
use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

/// The number of pages whose state is read at once.
const BATCH: usize = 1024;

flags!(SyncFlags { LATER = libc::MS_ASYNC, INVALIDATE = libc::MS_INVALIDATE, NOW = libc::MS_SYNC });

/// The parts of this number of pages that the program may have used, as offsets from their start. Without
/// a page map, those are all.
fn used_parts(page_map: Option<&File>, start: u64, count: u64) -> Vec<Range<u64>> {
    let mut parts = Vec::new();
    for first in (0..count).step_by(BATCH) {
        let mut entries = [[0xff_u8; 8]; BATCH];
        let entries = &mut entries[..BATCH.min((count - first) as usize)];
        if let Some(map) = page_map {
            // After an error, the pages count as used.
            let _ =
                map.read_exact_at(entries.as_flattened_mut(), (start / page_size() + first) * 8);
        }
        // proc_pid_pagemap(5): bit 63 says that a page is present, and bit 62 that it is swapped.
        let mut index = 0;
        while index < entries.len() {
            let run = index;
            while index < entries.len() && entries[index][7] >= 0x40 {
                index += 1;
            }
            if index > run {
                parts
                    .push((first + run as u64) * page_size()..(first + index as u64) * page_size());
            }
            index += 1;
        }
    }
    parts
}

impl Kernel {
    /// The real file for `mmap`, and what its regions know of it.
    pub(crate) fn prepare_mapping(
        &mut self,
        id: ObjectId,
        is_shared: bool,
    ) -> CallResult<(Rc<File>, Rc<Source>)> {
        let is_writable = self.descriptors[id].flags.writes();
        if is_shared && is_writable {
            self.track_shared(id, true)?;
        }
        let open = self.file(id)?;
        if open.is_special && open.path != LIBRARY_PATH.as_bytes() {
            return fail(libc::ENODEV);
        }
        let is_recorded = open.is_recorded && is_shared && is_writable;
        let source = Source { path: as_path(&open.path).into(), number: open.number, is_recorded };
        let file = Rc::clone(&open.file);
        if is_recorded {
            self.files.folder.keep_open(file.as_raw_fd(), file.metadata()?);
        }
        Ok((file, Rc::new(source)))
    }

    /// The parts of these pages that change the node's disk, each with the number of its file.
    fn recorded_parts(&self, pages: Pages) -> Vec<(Region, u64)> {
        let regions = self.space.regions().rev().filter(|region| region.is_recorded());
        let part =
            |it: &Region| Some((it.part(it.pages.overlap(pages)?), it.source.as_ref()?.number));
        regions.filter_map(part).collect()
    }

    /// Emits the writes of the running process through memory. They come before all packets and answers
    /// that may have followed them.
    pub(crate) fn record_mapped_writes(&mut self) {
        self.record_writes_within(Pages::ALL);
    }

    pub(crate) fn record_writes_within(&mut self, pages: Pages) {
        if !self.space.has_recorded_files {
            return;
        }
        let mut parts = self.recorded_parts(pages);
        parts.retain(|(part, _)| part.is_writable());
        if parts.is_empty() {
            return;
        }
        if self.space.page_map.is_none() {
            self.space.page_map = File::open("/proc/self/pagemap").ok().map(Rc::new);
        }
        for (Region { pages, offset, .. }, file) in parts {
            let length = self.files.folder.length(file).saturating_sub(offset).min(pages.size());
            for used in used_parts(
                self.space.page_map.as_deref(),
                pages.start(),
                length.div_ceil(page_size()),
            ) {
                self.files.folder.read_range(file, offset + used.start..offset + used.end);
                // madvise(2): a shared mapping keeps its content. After an error, it is only compared again.
                let _ = Pages::new(pages.start() + used.start, used.end - used.start)
                    .and_then(|used| self.memory.advise(used, libc::MADV_DONTNEED));
            }
        }
        self.files.emit_operations(self.read_clock(Clock::Wall), emit_after_files);
    }

    /// msync(2).
    pub(crate) fn sys_msync(
        &mut self,
        start: Pointer<u8>,
        length: u64,
        flags: SyncFlags,
    ) -> CallResult {
        if flags.has_unknown() || flags.has(SyncFlags::LATER | SyncFlags::NOW) {
            return fail(libc::EINVAL);
        }
        let pages = self.mapped_pages(start, length)?;
        if flags.has(SyncFlags::INVALIDATE) && self.space.parts(pages).any(|part| part.is_locked) {
            return fail(libc::EBUSY);
        } else if !flags.has(SyncFlags::NOW) {
            return Ok(());
        }
        self.sync(Scope::Other, &|kernel| kernel.sync_pages(pages))
    }

    fn sync_pages(&mut self, pages: Pages) -> CallResult {
        let parts = self.recorded_parts(pages).into_iter().rev();
        let mut errors = parts.map(|(Region { pages, offset, .. }, file)| {
            self.files.folder.sync_range(file, offset..offset + pages.size())
        });
        let error = errors.find(|error| *error != 0);
        self.files.emit_operations(self.read_clock(Clock::Wall), emit);
        error.map_or(Ok(()), fail)
    }
}
