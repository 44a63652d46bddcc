//! Finds the places in the logs of a node that hold the data of its files, so that damage hits a file as it
//! does on a real disk. The records themselves stay intact.

use super::names::read_names;
use super::power_loss::file_of;
use super::{LENGTH_MAX, NAMES, StoredLog, next_range, range_log};
use schism_core::fault::{DiskFault, FilePattern};
use schism_files_core::Operation;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

/// A file that holds data.
struct StoredFile {
    number: u64,
    path: PathBuf,
    /// The index of each of its logs, and whether that is a log of ranges.
    logs: Vec<(usize, bool)>,
    /// The bytes that were written and not cut off, in order and without overlaps.
    extents: Vec<Range<u64>>,
}

/// Returns the index of each log that the fault hits, the position of the flipped byte in it, and a
/// description. Bits and files are counted in the order in which the files were created.
pub(crate) fn locate_damage(
    logs: &[StoredLog<'_>],
    fault: DiskFault,
    pattern: Option<&FilePattern>,
) -> Option<(Vec<(usize, usize)>, String)> {
    let files = files_with_data(logs, pattern);
    let (file, places, damage) = match fault {
        DiskFault::Flips { bit } => {
            let (file, offset) = nth_byte(&files, bit / 8)?;
            let damage = format!("bit {} of the byte at offset {offset} was flipped", bit % 8);
            (file, copies_of_byte(logs, file, offset), damage)
        }
        DiskFault::Loses { file } => {
            let file = &files[(file.max(1) as usize - 1).checked_rem(files.len())?];
            let places = file.logs.iter().map(|(index, _)| (*index, 0)).collect();
            (file, places, format!("bytes 0..{} were lost", file.extents.last()?.end))
        }
        _ => return None,
    };
    Some((places, format!("`{}`: {damage}", file.path.display())))
}

fn files_with_data(logs: &[StoredLog<'_>], pattern: Option<&FilePattern>) -> Vec<StoredFile> {
    let selected = read_names(logs)
        .0
        .current()
        .paths()
        .into_iter()
        .filter(|(path, _)| pattern.is_none_or(|it| it.matches(&path.to_string_lossy())));
    let paths: BTreeMap<u64, PathBuf> = selected.map(|(path, number)| (number, path)).collect();
    let created = lives_of_creation(logs);
    let file = |(number, path): (u64, PathBuf)| {
        let own = logs_of(logs, number, *created.get(&number)?);
        let main = own.iter().filter(|(_, is_ranges)| !is_ranges).map(|(index, _)| logs[*index].1);
        let extents = extents(main, number);
        (!extents.is_empty()).then_some(StoredFile { number, path, logs: own, extents })
    };
    paths.into_iter().filter_map(file).collect()
}

/// The life in which a log such as `wal#7~2` was written.
fn life_of(log: &str) -> u32 {
    log.rsplit_once('~').and_then(|(_, life)| life.parse().ok()).unwrap_or(0)
}

/// The life in which each file was created. Older logs with its number belong to a file whose name was lost.
pub(crate) fn lives_of_creation(logs: &[StoredLog<'_>]) -> BTreeMap<u64, u32> {
    let mut lives = BTreeMap::new();
    for (log, bytes, _) in logs.iter().filter(|(log, ..)| log.split('~').next() == Some(NAMES)) {
        for (operation, _) in records(bytes) {
            if let Operation::Create { file, .. } | Operation::Link { file, .. } = operation {
                lives.entry(file).or_insert_with(|| life_of(log));
            }
        }
    }
    lives
}

/// The index of each log of a file that was created in this life, and whether that is a log of ranges.
pub(crate) fn logs_of(logs: &[StoredLog<'_>], file: u64, created: u32) -> Vec<(usize, bool)> {
    let suffix = range_log("");
    let own = logs.iter().enumerate().filter_map(|(index, (name, ..))| {
        let main = name.strip_suffix(&suffix).unwrap_or(name);
        (file_of(main)? == file && life_of(main) >= created).then_some((index, main != *name))
    });
    own.collect()
}

/// Each record, with the position of its end.
fn records(log: &[u8]) -> impl Iterator<Item = (Operation, usize)> {
    let mut rest = log;
    std::iter::from_fn(move || Some((Operation::decode(&mut rest)?, log.len() - rest.len())))
}

fn extents<'a>(logs: impl Iterator<Item = &'a [u8]>, number: u64) -> Vec<Range<u64>> {
    let mut written: Vec<Range<u64>> = Vec::new();
    for (operation, _) in logs.flat_map(records) {
        match operation {
            Operation::Write { file, offset: offset @ ..LENGTH_MAX, bytes } if file == number => {
                written.push(offset..offset + bytes.len() as u64);
            }
            Operation::SetLength { length, .. } => written.retain_mut(|range| {
                range.end = range.end.min(length);
                range.start < range.end
            }),
            _ => {}
        }
    }
    written.sort_unstable_by_key(|range| range.start);
    let mut merged: Vec<Range<u64>> = Vec::new();
    for range in written.into_iter().filter(|range| !range.is_empty()) {
        match merged.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => merged.push(range),
        }
    }
    merged
}

/// The file and the offset of the nth byte of data. `nth` wraps around.
fn nth_byte(files: &[StoredFile], nth: u64) -> Option<(&StoredFile, u64)> {
    let extents = || files.iter().flat_map(|file| file.extents.iter().map(move |it| (file, it)));
    let mut left = nth.checked_rem(extents().map(|(_, range)| range.end - range.start).sum())?;
    for (file, range) in extents() {
        match left.checked_sub(range.end - range.start) {
            Some(rest) => left = rest,
            None => return Some((file, range.start + left)),
        }
    }
    None
}

/// The places of all recorded writes of a byte. A power loss can bring back an older one.
fn copies_of_byte(logs: &[StoredLog<'_>], stored: &StoredFile, wanted: u64) -> Vec<(usize, usize)> {
    let mut places = Vec::new();
    for &(index, is_ranges) in &stored.logs {
        let log = logs[index].1;
        let mut search = |part: &[u8], start: usize| {
            for (operation, end) in records(part) {
                if let Operation::Write { file, offset, bytes } = operation
                    && file == stored.number
                    && let Some(inside) = wanted.checked_sub(offset)
                    && inside < bytes.len() as u64
                {
                    places.push((index, start + end - bytes.len() + inside as usize));
                }
            }
        };
        if is_ranges {
            let mut entries = log;
            while let Some((_, pages)) = next_range(&mut entries) {
                search(pages, log.len() - entries.len() - pages.len());
            }
        } else {
            search(log, 0);
        }
    }
    places
}
