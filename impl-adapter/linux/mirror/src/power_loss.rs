//! Lets the model of the disk compute a power loss, and changes the logs of a node so that they lead to its
//! result. The logs of names lose records. Those of data stay whole, and further records undo what was lost.

use super::damage::{lives_of_creation, logs_of};
use super::describe::{describe_lost, shorten};
use super::names::{NameRecord, STATES, read_names};
use super::{NAMES, StoredLog, next_range, range_log, replay_data, without_life};
use schism_core::disk::ChangedLogs;
use schism_core::fault::KeptData;
use schism_files_core::{Content, Disk, Keeping, Loss, Operation};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

pub(crate) fn lose_power(logs: &[StoredLog<'_>], kept: KeptData, describes: bool) -> ChangedLogs {
    let (mut disk, records) = read_names(logs);
    let unsynced = logs.iter().enumerate().filter(|(_, (_, bytes, synced))| *synced < bytes.len());
    let last_logs: BTreeMap<u64, usize> =
        unsynced.filter_map(|(index, (log, ..))| Some((file_of(log)?, index))).collect();
    replay_files(logs, last_logs.keys().copied(), &mut disk);
    let loss = match kept {
        KeptData::Percent(percent) => disk.lose_power(Keeping::Percent(percent)),
        KeptData::Pages(pages) if pages.tears_truncations() => {
            disk.lose_power(Keeping::TornTruncations { leaves_zeros: pages.leaves_zeros() })
        }
        KeptData::Pages(pages) => {
            let keeps = &|page| pages.keeps(page);
            disk.lose_power(Keeping::Pages { keeps, leaves_zeros: pages.leaves_zeros() })
        }
    };
    let mut changed = ChangedLogs::default();
    for (index, (log, bytes, _)) in logs.iter().enumerate().filter(|(_, log)| is_own(log.0)) {
        // The numbers of the changes shift, and all that stay are durable.
        let length = if without_life(log) == STATES { 0 } else { bytes.len() };
        changed.ends.insert(index, (length, Vec::new()));
    }
    for (number, NameRecord { log, bytes, .. }) in records.iter().enumerate() {
        let (length, added) = changed.ends.entry(*log).or_default();
        if loss.names.contains_key(&number) {
            *length = bytes.start.min(*length);
        } else if bytes.start > *length {
            added.extend(&logs[*log].1[bytes.clone()]);
        }
    }
    for (file, log) in &last_logs {
        if let Some((current, left)) = disk.current().content(*file).zip(loss.image.content(*file))
            && left != current
        {
            changed.ends.entry(*log).or_default().1 = replacing_records(*file, current, left);
        }
    }
    if describes {
        changed.lost = describe(&disk, &loss, &records);
        changed.rules = loss.rules.describe();
    }
    changed
}

/// Names the lost changes of names, the latest first, and then the first change that each file loses.
fn describe(disk: &Disk, loss: &Loss, records: &[NameRecord]) -> Vec<String> {
    let paths = loss.image.paths().into_iter().chain(disk.current().paths());
    let paths: BTreeMap<u64, PathBuf> = paths.map(|(path, file)| (file, path)).collect();
    let describe_data = |(file, path): (&u64, &PathBuf)| {
        let current = disk.current().content(*file)?;
        let left = loss.image.content(*file);
        let line = match (loss.first_changes.get(file), left) {
            _ if left == Some(current) => return None,
            (Some(operation), _) => describe_lost(operation, &paths)?.1,
            (None, Some(left)) if left.length() > current.length() => {
                let (path, length) = (path.display(), current.length());
                format!("`{path}`: its length of {length} bytes was not durable")
            }
            (None, left) => {
                let lost = current.differences(left?).into_iter().next();
                let lost = lost.unwrap_or(left?.length()..current.length());
                format!("`{}`: the change of bytes {lost:?} was not durable", path.display())
            }
        };
        Some((*file, line + &disk.describe_kept(*file, &loss.image)))
    };
    let data: BTreeMap<u64, String> = paths.iter().filter_map(describe_data).collect();
    let visible = loss.names.iter().rev().filter(|(_, is_visible)| **is_visible);
    let names = visible.filter_map(|(number, _)| match &records[*number].operation {
        Operation::Create { file, .. } if data.contains_key(file) => None,
        operation => Some(describe_lost(operation, &paths)?.1),
    });
    [shorten(names.collect()), shorten(data.into_values().collect())].concat()
}

/// Whether a log belongs to the mirror.
pub(crate) fn is_own(log: &str) -> bool {
    let log = log.strip_suffix(&range_log("")).unwrap_or(log);
    matches!(without_life(log), NAMES | STATES) || file_of(log).is_some()
}

/// The number of the file whose changes a log such as `wal#7~2` records.
pub(crate) fn file_of(log: &str) -> Option<u64> {
    let (_, ending) = log.rsplit_once('#').filter(|_| !log.ends_with(&range_log("")))?;
    ending.split('~').next()?.parse().ok()
}

/// Adds the data of files to a disk with their names. The changes are durable as far as the logs are synced.
pub(crate) fn replay_files(
    logs: &[StoredLog<'_>],
    files: impl IntoIterator<Item = u64>,
    disk: &mut Disk,
) {
    let lives = lives_of_creation(logs);
    for file in files {
        if let Some(created) = disk.current().content(file).and(lives.get(&file)) {
            replay_file(logs, file, *created, disk);
        }
    }
}

fn replay_file(logs: &[StoredLog<'_>], file: u64, created: u32, disk: &mut Disk) {
    let main = logs_of(logs, file, created).into_iter().filter(|(_, is_ranges)| !is_ranges);
    for (log, bytes, synced) in main.map(|(index, _)| logs[index]) {
        let mut done = whole_records(bytes, synced);
        if done > 0 {
            replay_data(&bytes[..done], file, disk, &mut |_| ());
            disk.sync_without_names(file);
        }
        let ranges = logs.iter().find(|(other, ..)| *other == range_log(log));
        let mut entries = ranges.map_or(&[][..], |(_, bytes, synced)| &bytes[..*synced]);
        while let Some((needed, pages)) = next_range(&mut entries) {
            let Some(end) = usize::try_from(needed).ok().filter(|end| *end > synced) else {
                continue;
            };
            let next = end.clamp(done, bytes.len());
            replay_data(&bytes[done..next], file, disk, &mut |_| ());
            done = next;
            // If an earlier power loss has cut the log, only the range has these pages.
            if end <= bytes.len() {
                disk.apply(&Operation::range_mark(file));
            }
            replay_data(pages, file, disk, &mut |_| ());
            disk.sync_without_names(file);
        }
        replay_data(&bytes[done..], file, disk, &mut |_| ());
    }
}

/// The synced length of a log, without the record in which a failed sync has stopped.
fn whole_records(log: &[u8], synced: usize) -> usize {
    if synced >= log.len() {
        return log.len();
    }
    let mut rest = log;
    let ends = std::iter::from_fn(|| Operation::decode(&mut rest).map(|_| log.len() - rest.len()));
    ends.take_while(|end| *end <= synced).last().unwrap_or(0)
}

fn replacing_records(file: u64, current: &Content, left: &Content) -> Vec<u8> {
    let write = |range: Range<u64>| Operation::Write {
        file,
        offset: range.start,
        bytes: range.map(|offset| left.byte(offset)).collect(),
    };
    let cut = Operation::SetLength { file, length: left.length() };
    let writes = left.differences(current).into_iter().map(write);
    [cut].into_iter().chain(writes).flat_map(|operation| operation.encode()).collect()
}
