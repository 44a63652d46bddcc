//! Repeats the recorded changes of real files on the disk of a simulated node.
//!
//! Each operation becomes an effect of [`Io::disk`], in order: a change of a file is appended to a log for
//! this file, a change of names to a log for all names, and an `fsync` syncs the log. So the simulator can
//! crash the node between any two operations, and decides what a power loss keeps. When the node starts
//! again, the records that are left become the content of its folder.
//!
//! Changes of names are durable after the next sync of any file or directory, as on a file system with a
//! journal, such as ext4. The exception is a [sync of only data](Operation::data_sync_mark).

mod damage;
mod describe;
mod lost_pages;

use schism::{Io, Node};
use schism_files_core::{Content, Disk, Operation, SECTOR};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::PathBuf;

/// No file is this long. A range mark has a greater offset.
const LENGTH_MAX: u64 = 1 << 48;
/// The log of all changes of names.
const NAMES: &str = "names";
/// The number of changes that a report names for one power loss.
const NAMED_CHANGES_MAX: usize = 4;
/// The first name of a file that was created without one.
const UNNAMED: &str = "unnamed";

/// The logs of one life of a node.
pub struct Mirror {
    files: BTreeMap<u64, Log>,
    names: Log,
    /// The length of the log of names after each unsynced change.
    unsynced_names: Vec<usize>,
    /// The number of the latest changes of names that the next sync leaves unsynced.
    names_left_unsynced: usize,
    /// The encoded writes since a [range mark](Operation::range_mark).
    range: Option<Vec<u8>>,
    /// The syncs that have started and not ended, by their ids.
    running_syncs: BTreeMap<u32, LaterChanges>,
    /// The changes that the next sync does not cover.
    uncovered: LaterChanges,
}

/// The changes since the start of a sync.
#[derive(Default)]
struct LaterChanges {
    names: usize,
    /// For each file that has changed, the length of its log before that.
    files: BTreeMap<u64, usize>,
}

struct Log {
    name: String,
    /// The logs of earlier lives, until the next sync. A crash of the process leaves unsynced data in the
    /// memory of the machine, and that sync includes it.
    earlier: Vec<String>,
    has_unsynced_length: bool,
}

impl Log {
    /// Each life has a log of its own, because the last record of the life before it may be torn.
    fn new(name: &str, created: u32, life: u32) -> Log {
        let in_life = |life| if life == 0 { name.to_owned() } else { format!("{name}~{life}") };
        let earlier = (created..life).map(in_life).collect();
        Log { name: in_life(life), earlier, has_unsynced_length: false }
    }

    /// Reports mention a file by its first name and its number.
    fn of_file(name: &OsStr, number: u64, created: u32, life: u32) -> Log {
        Log::new(&format!("{}#{number}", name.to_string_lossy()), created, life)
    }

    fn sync_earlier<N: Node>(&mut self, io: &mut Io<N>) {
        for log in self.earlier.drain(..) {
            if !io.disk().read(&log).is_empty() {
                io.disk().sync(&log);
            }
        }
    }

    /// A log can only be synced from its start. So the pages of a range go to a second log, each time
    /// after their size and the length at which the first log contains them too.
    fn sync<N: Node>(&mut self, range: Option<Vec<u8>>, covered: Option<&usize>, io: &mut Io<N>) {
        self.sync_earlier(io);
        if let Some(length) = covered.filter(|_| range.is_none()) {
            return io.disk().sync_up_to(&self.name, *length);
        }
        match (range, std::mem::take(&mut self.has_unsynced_length)) {
            (Some(pages), false) => {
                let head = [pages.len(), io.disk().read(&self.name).len()];
                let head = head.map(|number| (number as u64).to_le_bytes()).concat();
                io.disk().append_accepted(&range_log(&self.name), &[head, pages].concat());
                io.disk().sync(&range_log(&self.name));
            }
            _ => io.disk().sync(&self.name),
        }
    }
}

/// The name of a log without the number of its life: `wal#7` for `wal#7~2`.
fn without_life(log: &str) -> &str {
    let parts = log.rsplit_once('~').filter(|(_, life)| life.parse::<u32>().is_ok());
    parts.map_or(log, |(name, _)| name)
}

fn range_log(log: &str) -> String {
    format!("{log}:ranges")
}

/// The next entry of a log of ranges: the length that the first log needs, and the pages.
fn next_range<'a>(entries: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    let (size, rest) = entries.split_first_chunk()?;
    let (needed, rest) = rest.split_first_chunk()?;
    let (pages, rest) = rest.split_at_checked(u64::from_le_bytes(*size) as usize)?;
    *entries = rest;
    Some((u64::from_le_bytes(*needed), pages))
}

impl Mirror {
    /// Computes the files of a node that starts, and passes the operations that create them to `replayed`.
    pub fn restore<N: Node>(
        io: &mut Io<N>,
        replayed: &mut dyn FnMut(&Operation),
    ) -> (Mirror, Disk) {
        let (life, mut disk, mut files) = (io.incarnation(), Disk::default(), BTreeMap::new());
        io.disk().describe_losses_with(describe_loss);
        io.disk().describe_operations_with(describe::describe_operations);
        io.disk().lose_pages_with(lost_pages::undo_lost_pages);
        io.disk().locate_damage_with(damage::locate_damage);
        io.disk().join_logs_with(without_life);
        let names = Log::new(NAMES, 0, life);
        for (created, log) in (0..).zip(&names.earlier) {
            let mut records = io.disk().read(log);
            while let Some(operation) = Operation::decode(&mut records) {
                if let Operation::Create { name, file, .. } = &operation {
                    files.insert(*file, Log::of_file(name, *file, created, life));
                } else if let Operation::Link { file, .. } = operation {
                    files
                        .entry(file)
                        .or_insert_with(|| Log::of_file(UNNAMED.as_ref(), file, created, life));
                }
                disk.apply(&operation);
                replayed(&operation);
            }
        }
        let named: Vec<u64> = disk.current().paths().into_values().collect();
        for (file, log) in files.iter().filter(|(file, _)| named.contains(file)) {
            for log in &log.earlier {
                let length = io.disk().read(log).len() as u64;
                replay_data(io.disk().read(log), *file, &mut disk, replayed);
                let mut entries = io.disk().read(&range_log(log));
                while let Some((needed, pages)) = next_range(&mut entries) {
                    if length < needed {
                        replay_data(pages, *file, &mut disk, replayed);
                    }
                }
            }
        }
        (
            Mirror {
                files,
                names,
                unsynced_names: Vec::new(),
                names_left_unsynced: 0,
                range: None,
                running_syncs: BTreeMap::new(),
                uncovered: LaterChanges::default(),
            },
            disk,
        )
    }

    /// Repeats an operation. Writes to the same file and a [time mark](Operation::time_mark) may come before
    /// it; no crash of the process separates those from it. If it is a failed sync and `stops` is set, the
    /// node goes down here.
    pub fn repeat<N: Node>(&mut self, operations: &[Operation], stops: bool, io: &mut Io<N>) {
        let Some(operation) = operations.last() else { return };
        if let Some(count) = operation.marked_unsynced_names() {
            self.names_left_unsynced = count;
        } else if let Some(id) = operation.marked_sync_start() {
            self.running_syncs.insert(id, LaterChanges::default());
        } else if let Some(id) = operation.marked_sync_end() {
            self.uncovered = self.running_syncs.remove(&id).unwrap_or_default();
        } else {
            self.repeat_change(operations, stops, io);
        }
    }

    fn repeat_change<N: Node>(&mut self, operations: &[Operation], stops: bool, io: &mut Io<N>) {
        let Some(operation) = operations.last() else { return };
        let uncovered = std::mem::take(&mut self.uncovered);
        let bytes = operations.iter().map(Operation::encode).collect::<Vec<_>>().concat();
        let life = io.incarnation();
        match (operation, self.range.take()) {
            _ if operation.is_range_mark() => self.range = Some(Vec::new()),
            (Operation::Write { .. }, Some(mut pages)) => {
                pages.extend(bytes);
                self.range = Some(pages);
            }
            (Operation::Write { file, .. } | Operation::SetLength { file, .. }, _) => {
                let unnamed = || Log::of_file(UNNAMED.as_ref(), *file, life, life);
                let log = self.files.entry(*file).or_insert_with(unnamed);
                log.has_unsynced_length |= matches!(operation, Operation::SetLength { .. });
                for later in self.running_syncs.values_mut() {
                    later.files.entry(*file).or_insert_with(|| io.disk().read(&log.name).len());
                }
                io.disk().append_accepted(&log.name, &bytes);
            }
            (Operation::SyncFile { file }, range) => {
                if let Some(log) = self.files.get_mut(file) {
                    log.sync(range, uncovered.files.get(file), io);
                }
                self.sync_names(uncovered.names, io);
            }
            (Operation::FailedSync { file, .. }, _) => {
                let log = &self.files.get(file).unwrap_or(&self.names).name;
                if stops {
                    io.disk().sync(log);
                } else {
                    // The application has the error already.
                    let _ = io.disk().try_sync(log);
                }
            }
            (Operation::SyncAll, _) => {
                for (file, log) in &mut self.files {
                    log.sync(None, uncovered.files.get(file), io);
                }
                self.sync_names(uncovered.names, io);
            }
            (Operation::SyncDirectory { .. }, _) => self.sync_names(uncovered.names, io),
            _ => {
                if let Operation::Create { name, file, .. } = operation {
                    self.files.insert(*file, Log::of_file(name, *file, life, life));
                }
                io.disk().append_accepted(&self.names.name, &bytes);
                self.unsynced_names.push(io.disk().read(&self.names.name).len());
                self.running_syncs.values_mut().for_each(|later| later.names += 1);
            }
        }
    }

    fn sync_names<N: Node>(&mut self, later: usize, io: &mut Io<N>) {
        self.names.sync_earlier(io);
        let left = std::mem::take(&mut self.names_left_unsynced).max(later);
        let count = self.unsynced_names.len().saturating_sub(left);
        match self.unsynced_names.drain(..count).next_back() {
            Some(_) if left == 0 => io.disk().sync(&self.names.name),
            Some(length) => io.disk().sync_up_to(&self.names.name, length),
            None => {}
        }
    }
}

/// The number of each path, with all changes of names in these logs.
fn current_paths(logs: &[(&str, &[u8], usize)]) -> BTreeMap<PathBuf, u64> {
    let mut disk = Disk::default();
    for (_, bytes, _) in logs.iter().filter(|(log, ..)| without_life(log) == NAMES) {
        let mut rest = *bytes;
        while let Some(operation) = Operation::decode(&mut rest) {
            disk.apply(&operation);
        }
    }
    disk.current().paths()
}

/// Names the first change that each log loses. Each comes with its name and the length that is kept.
fn describe_loss(logs: &[(&str, &[u8], usize)]) -> Vec<String> {
    let mut lost = Vec::new();
    for &(_, bytes, kept) in logs.iter().filter(|(log, ..)| !log.ends_with(&range_log(""))) {
        let (mut rest, mut first) = (bytes, None);
        while let Some(operation) = Operation::decode(&mut rest) {
            if bytes.len() - rest.len() > kept && operation.marked_time().is_none() {
                first.get_or_insert(operation);
            }
        }
        lost.extend(first);
    }
    let paths = current_paths(logs);
    let path = |file: &u64| paths.iter().find(|entry| entry.1 == file).map(|entry| entry.0.clone());
    let entry = |directory: &u64, name: &OsStr| path(directory).unwrap_or_default().join(name);
    let describe = |operation: &Operation| {
        if let Some((file, _)) = operation.marked_mode() {
            let path = path(&file).unwrap_or_else(|| ".".into());
            return Some(format!("`{}`: its new permissions were not durable", path.display()));
        }
        let (path, change) = match operation {
            Operation::Write { file, offset, bytes } => (
                path(file)?,
                format!(
                    "the write of bytes {offset}..{}",
                    offset.saturating_add(bytes.len() as u64)
                ),
            ),
            Operation::SetLength { file, length } => {
                (path(file)?, format!("the new length {length}"))
            }
            Operation::Create { directory, name, .. }
            | Operation::MakeDirectory { directory, name, .. }
            | Operation::Symlink { directory, name, .. }
            | Operation::Link { directory, name, .. } => {
                (entry(directory, name), "its creation".into())
            }
            Operation::Unlink { directory, name } => (entry(directory, name), "its removal".into()),
            Operation::Rename { to_directory, to, from, .. }
            | Operation::Exchange { to_directory, to, from, .. } => {
                (entry(to_directory, to), format!("the rename from `{}`", from.display()))
            }
            _ => return None,
        };
        Some(format!("`{}`: {change} was not durable", path.display()))
    };
    let mut lines: Vec<String> = lost.iter().filter_map(describe).collect();
    if lines.len() > NAMED_CHANGES_MAX + 1 {
        let others = lines.split_off(NAMED_CHANGES_MAX).len();
        lines.push(format!("lost {others} more changes"));
    }
    lines
}

/// Applies the records of a file. A torn write at the end is shortened, and a range mark is skipped.
fn replay_data(
    mut records: &[u8],
    number: u64,
    disk: &mut Disk,
    replayed: &mut dyn FnMut(&Operation),
) {
    while let (start, Some(mut operation)) = (records, Operation::decode(&mut records)) {
        let is_torn = records.is_empty() && operation.encode() != start;
        match &mut operation {
            Operation::Write { file, offset: offset @ ..LENGTH_MAX, bytes } if *file == number => {
                // A disk replaces a sector as a whole.
                let end = *offset + bytes.len() as u64;
                if is_torn && end < disk.current().content(number).map_or(0, Content::length) {
                    bytes.truncate((end / SECTOR * SECTOR).saturating_sub(*offset) as usize);
                }
            }
            Operation::SetLength { file, length: ..LENGTH_MAX } if *file == number => {}
            other if other.marked_time().is_some() => {}
            _ => continue,
        }
        disk.apply(&operation);
        replayed(&operation);
    }
}
