//! The bytes of a file in pages, so that copies share what they have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;

/// The unit in which a kernel writes file data to a disk.
pub const PAGE: usize = 4096;

#[derive(Clone, Debug)]
enum Page {
    Counted(Arc<[u8; PAGE]>),
    /// Memory that other processes may share.
    Constant(&'static [u8; PAGE]),
}

impl Page {
    fn bytes(&self) -> &[u8; PAGE] {
        match self {
            Page::Counted(bytes) => bytes,
            Page::Constant(bytes) => bytes,
        }
    }

    /// Copies the page first if it is shared.
    fn bytes_mut(&mut self) -> &mut [u8; PAGE] {
        match self {
            Page::Counted(bytes) => Arc::make_mut(bytes),
            Page::Constant(bytes) => {
                *self = Page::Counted(Arc::new(**bytes));
                self.bytes_mut()
            }
        }
    }
}

/// The content of a file. Pages that were never written are zero and take no memory.
#[derive(Clone, Default, Debug)]
pub struct Content {
    length: u64,
    pages: BTreeMap<u64, Page>,
}

impl Content {
    /// The length of the file in bytes.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// The byte at an offset, or zero behind the end.
    pub fn byte(&self, offset: u64) -> u8 {
        self.page(offset / PAGE as u64).get((offset % PAGE as u64) as usize).copied().unwrap_or(0)
    }

    /// The offsets of each written page from the one with the offset `from` on, up to the end of the file.
    pub fn written_pages(&self, from: u64) -> impl Iterator<Item = Range<u64>> {
        let starts = self.pages.range(from / PAGE as u64..).map(|(index, _)| index * PAGE as u64);
        starts.map(|start| start..self.length.min(start + PAGE as u64))
    }

    /// Writes the bytes at this offset, and extends the file if it ends before them.
    pub fn write(&mut self, offset: u64, mut bytes: &[u8]) {
        let mut position = offset;
        while !bytes.is_empty() {
            let start = (position % PAGE as u64) as usize;
            let (part, rest) = bytes.split_at(bytes.len().min(PAGE - start));
            let page = self.pages.entry(position / PAGE as u64);
            let page = page.or_insert_with(|| Page::Counted(Arc::new([0; PAGE])));
            page.bytes_mut()[start..start + part.len()].copy_from_slice(part);
            position += part.len() as u64;
            bytes = rest;
        }
        // An empty write does not extend a file.
        if position > offset {
            self.length = self.length.max(position);
        }
    }

    /// Like [`Content::write`], but whole pages are not copied.
    pub(crate) fn write_constant(&mut self, offset: u64, bytes: &'static [u8]) {
        let first = offset.next_multiple_of(PAGE as u64);
        let (head, rest) = bytes.split_at(bytes.len().min((first - offset) as usize));
        let (pages, tail) = rest.as_chunks::<PAGE>();
        let end = first + (pages.len() * PAGE) as u64;
        self.write(offset, head);
        for (index, page) in (first / PAGE as u64..).zip(pages) {
            self.pages.insert(index, Page::Constant(page));
            self.length = self.length.max(end);
        }
        self.write(end, tail);
    }

    /// Cuts the file off, or extends it with zeros.
    pub fn set_length(&mut self, length: u64) {
        if length < self.length {
            self.pages.split_off(&length.div_ceil(PAGE as u64));
            let end = (length % PAGE as u64) as usize;
            if end > 0
                && let Some(page) = self.pages.get_mut(&(length / PAGE as u64))
            {
                page.bytes_mut()[end..].fill(0);
            }
        }
        self.length = length;
    }

    /// Takes over a page of another content, as if it had been written to a disk.
    pub(crate) fn copy_page(&mut self, from: &Content, index: u64) {
        match from.pages.get(&index) {
            Some(page) => self.pages.insert(index, page.clone()),
            None => self.pages.remove(&index),
        };
    }

    /// Takes over the length of another content, and everything from this page on.
    pub(crate) fn copy_end(&mut self, from: &Content, first: u64) {
        self.pages.split_off(&first);
        self.pages.extend(from.pages.range(first..).map(|(index, page)| (*index, page.clone())));
        // An earlier sync may have failed to cut the file off.
        self.set_length(from.length);
    }

    /// The parts that may differ from zero, in order: each is an offset with at most 64 KiB.
    pub fn runs(&self) -> Vec<(u64, Vec<u8>)> {
        let mut runs = Vec::new();
        let Ok(()) = self.visit_runs(&mut |offset, run: &[u8]| {
            runs.push((offset, run.to_vec()));
            Ok::<(), Infallible>(())
        });
        runs
    }

    /// Passes each of the [`Content::runs`] to `visit`, without a copy of the whole file.
    pub(crate) fn visit_runs<E>(
        &self,
        visit: &mut impl FnMut(u64, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut start, mut run) = (0, Vec::new());
        for (index, page) in &self.pages {
            let offset = index * PAGE as u64;
            if run.is_empty() {
                start = offset;
            } else if start + run.len() as u64 != offset || run.len() >= 16 * PAGE {
                visit(std::mem::replace(&mut start, offset), &run)?;
                run.clear();
            }
            run.extend_from_slice(
                &page.bytes()[..(self.length - offset).min(PAGE as u64) as usize],
            );
        }
        if run.is_empty() { Ok(()) } else { visit(start, &run) }
    }

    /// Up to a page of bytes from the start of a page, and zeros where nothing was written.
    pub(crate) fn page(&self, index: u64) -> &[u8] {
        const ZEROS: [u8; PAGE] = [0; PAGE];
        let length = self.length.saturating_sub(index * PAGE as u64).min(PAGE as u64) as usize;
        &self.pages.get(&index).map_or(&ZEROS, Page::bytes)[..length]
    }

    /// Whether all of these pages were written before.
    pub(crate) fn has_pages(&self, mut indexes: Range<u64>) -> bool {
        indexes.all(|index| self.pages.contains_key(&index))
    }

    /// The parts of this content that differ from another, which counts as zeros behind its end. Each
    /// part begins and ends with a byte that differs, and has no equal page.
    pub fn differences(&self, other: &Content) -> Vec<Range<u64>> {
        let indexes: BTreeSet<u64> = self.pages.keys().chain(other.pages.keys()).copied().collect();
        let mut parts: Vec<Range<u64>> = Vec::new();
        for index in indexes {
            let own = self.page(index);
            let theirs = other.page(index);
            let differs = |at: &usize| own[*at] != theirs.get(*at).copied().unwrap_or(0);
            let mut different = (0..own.len()).filter(differs);
            let Some(first) = (own != theirs).then(|| different.next()).flatten() else { continue };
            let start = index * PAGE as u64;
            let end = start + different.next_back().unwrap_or(first) as u64 + 1;
            match parts.last_mut() {
                Some(last) if last.end.div_ceil(PAGE as u64) == index => last.end = end,
                _ => parts.push(start + first as u64..end),
            }
        }
        parts
    }

    /// Whether these bytes stand at this offset.
    pub fn equals(&self, offset: u64, mut bytes: &[u8]) -> bool {
        let mut position = offset;
        while !bytes.is_empty() {
            let page = self.page(position / PAGE as u64);
            let page = page.get((position % PAGE as u64) as usize..).unwrap_or_default();
            let count = page.len().min(bytes.len());
            if count == 0 || page[..count] != bytes[..count] {
                return false;
            }
            position += count as u64;
            bytes = &bytes[count..];
        }
        true
    }

    pub(crate) fn to_vec(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.length as usize];
        for (offset, run) in self.runs() {
            bytes[offset as usize..][..run.len()].copy_from_slice(&run);
        }
        bytes
    }
}

impl PartialEq for Content {
    fn eq(&self, other: &Content) -> bool {
        // A page of zeros equals one that was never written.
        let equal = |index: &u64| match (self.pages.get(index), other.pages.get(index)) {
            (Some(one), Some(two)) if std::ptr::eq(one.bytes(), two.bytes()) => true,
            _ => self.page(*index) == other.page(*index),
        };
        self.length == other.length && self.pages.keys().chain(other.pages.keys()).all(equal)
    }
}

impl Eq for Content {}
