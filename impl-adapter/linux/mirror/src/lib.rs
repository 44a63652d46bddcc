//! Repeats the recorded changes of real files on the disk of a simulated node.
//!
//! Each operation becomes an effect of [`Io::disk`], in order: a change of a file is appended to a log for
//! this file, a change of names to a log for all names, and an `fsync` syncs the log. So the simulator can
//! crash the node between any two operations. When the node starts again, the records become the content of
//! its folder.
//!
//! The logs have no rules of their own. A [`Disk`] decides which names a sync saves, and what a power loss
//! leaves, as it does for real processes.

mod cut_logs;
mod damage;
mod describe;
mod export;
mod names;
mod power_loss;

use names::NameLog;
use schism::{Io, Node};
use schism_base::kernel_version::KernelBehaviour;
use schism_files_core::{Content, Disk, Operation, ROOT, SECTOR};
use schism_simulator::FileWriter;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;

/// No file is this long. A range mark has a greater offset.
const LENGTH_MAX: u64 = 1 << 48;
/// The log of all changes of names.
const NAMES: &str = "names";
/// The first name of a file that was created without one.
const UNNAMED: &str = "unnamed";

/// A block of operations ends with the first one that reaches this size.
const BLOCK_SIZE: usize = 256 << 10;

/// The name, the bytes and the synced length of a log.
type StoredLog<'a> = (&'a str, &'a [u8], usize);

type Replay<'a> = &'a mut dyn FnMut(&[u8], Option<u64>, &mut Disk);

/// The logs of one life of a node.
pub struct Mirror {
    files: BTreeMap<u64, Log>,
    names: NameLog,
    /// The encoded writes since a [range mark](Operation::range_mark).
    range: Option<Vec<u8>>,
    /// The syncs that have started and not ended, by their ids.
    running_syncs: BTreeMap<u32, LaterChanges>,
    /// The changes that the next sync does not cover.
    uncovered: LaterChanges,
}

/// For each file that has changed since the start of a sync, the length of its log before that.
type LaterChanges = BTreeMap<u64, usize>;

struct Log {
    name: String,
    /// The logs of earlier lives, until the next sync. A crash of the process leaves unsynced data in the
    /// memory of the machine, and that sync includes it.
    earlier: Vec<String>,
    /// Whether the next sync of a range must sync all, because a power loss [cuts the log](cut_logs).
    has_unsynced_length: bool,
    /// The step that has made a sync fail, and the length of the log at that time.
    failed_sync: Option<(usize, usize)>,
}

impl Log {
    /// Each life has a log of its own, because the last record of the life before it may be torn.
    fn new(name: &str, created: u32, life: u32) -> Log {
        let in_life = |life| if life == 0 { name.to_owned() } else { format!("{name}~{life}") };
        let earlier = (created..life).map(in_life).collect();
        Log { name: in_life(life), earlier, has_unsynced_length: false, failed_sync: None }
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
        // Linux marks the pages clean that it could not write. Any later write counts here as making all of them dirty.
        let is_unchanged =
            |(_, length): &(usize, usize)| *length == io.disk().read(&self.name).len();
        if let Some((step, _)) = self.failed_sync.filter(is_unchanged) {
            let name = self.name.rsplit_once('#').map_or(&*self.name, |(name, _)| name);
            let text =
                format!("`{name}`: the sync after the failed one succeeded, but wrote nothing");
            io.disk().report_failed_call(step, text);
            let synced = io.disk().synced_length(&self.name);
            return io.disk().sync_up_to(&self.name, synced);
        }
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
        Mirror::restore_with(io, &mut |records, file, disk| match file {
            Some(file) => replay_data(records, file, disk, replayed),
            None => decode_all(records).for_each(|operation| replayed(&operation)),
        })
    }

    /// Like [`Mirror::restore`], but returns the encoded operations, in blocks. A block holds a part of one log, so most
    /// are the same at the next start.
    pub fn restore_blocks<N: Node>(io: &mut Io<N>) -> (Mirror, Vec<Vec<u8>>) {
        let mut blocks = Vec::new();
        let (mirror, _) = Mirror::restore_with(io, &mut |records, file, disk| match file {
            Some(file) => copy_data(records, file, disk, &mut blocks),
            None => blocks.push(decode_all(records).flat_map(|it| it.encode()).collect()),
        });
        blocks.retain(|block| !block.is_empty());
        (mirror, blocks)
    }

    /// Passes each log of names to `replay`, and then the records of each file with its number. The disk has only the
    /// names.
    fn restore_with<N: Node>(io: &mut Io<N>, replay: Replay<'_>) -> (Mirror, Disk) {
        let (life, mut disk, mut files) = (io.incarnation(), Disk::default(), BTreeMap::new());
        io.disk().decode_operations_with(describe::decode_operations);
        io.disk().describe_operations_with(describe::describe_operation);
        let has_model = io.host.kernel.has(KernelBehaviour::WholeSectors);
        io.disk().lose_power_with(if has_model {
            power_loss::lose_power
        } else {
            cut_logs::lose_power
        });
        io.disk().locate_damage_with(damage::locate_damage);
        *io.notes() = FileWriter(Some(export::write_files::<N>));
        let names = NameLog::restore(io);
        for (created, log) in (0..).zip(&names.log.earlier) {
            let records = io.disk().read(log);
            for operation in decode_all(records) {
                if let Operation::Create { name, file, .. } = &operation {
                    files.insert(*file, Log::of_file(name, *file, created, life));
                } else if let Operation::Link { file, .. } = operation {
                    files
                        .entry(file)
                        .or_insert_with(|| Log::of_file(UNNAMED.as_ref(), file, created, life));
                }
                disk.apply(&operation);
            }
            replay(records, None, &mut disk);
        }
        let named: BTreeSet<u64> = disk.current().paths().into_values().collect();
        for (file, log) in files.iter().filter(|(file, _)| named.contains(file)) {
            for log in &log.earlier {
                let records = io.disk().read(log);
                let length = records.len() as u64;
                replay(records, Some(*file), &mut disk);
                let mut entries = io.disk().read(&range_log(log));
                while let Some((needed, pages)) = next_range(&mut entries) {
                    if length < needed {
                        replay(pages, Some(*file), &mut disk);
                    }
                }
            }
        }
        let (running_syncs, uncovered) = Default::default();
        (Mirror { files, names, range: None, running_syncs, uncovered }, disk)
    }

    /// Repeats an operation. Writes to the same file and a [time mark](Operation::time_mark) may come before
    /// it; no crash of the process separates those from it. If it is a failed sync and `stops` is set, the
    /// node goes down here.
    pub fn repeat<N: Node>(&mut self, operations: &[Operation], stops: bool, io: &mut Io<N>) {
        let Some(operation) = operations.last() else { return };
        if let Some(id) = operation.marked_sync_start() {
            self.running_syncs.insert(id, LaterChanges::default());
        } else if let Some(id) = operation.marked_sync_end() {
            self.uncovered = self.running_syncs.remove(&id).unwrap_or_default();
        } else if operation.marked_unsynced_names().is_none() {
            return self.repeat_change(operations, stops, io);
        }
        self.names.disk.apply(operation);
    }

    /// Adds a file, a directory or a link that the node has had all the time, in its image. The operations are a
    /// [time mark](Operation::time_mark), the creation, and the writes. They are durable at once, and sync nothing else.
    pub fn adopt<N: Node>(&mut self, operations: &[Operation], io: &mut Io<N>) {
        let [time, creation, data @ ..] = operations else { return };
        let encode =
            |all: &[Operation]| all.iter().flat_map(Operation::encode).collect::<Vec<u8>>();
        if let Operation::Create { name, file, .. } = creation {
            let log = Log::of_file(name, *file, io.incarnation(), io.incarnation());
            // The data comes first, so that no crash leaves the name without it.
            if !data.is_empty() {
                io.disk().append_durable(&log.name, &[time.encode(), encode(data)].concat());
            }
            self.files.insert(*file, log);
        }
        self.names.add_durable(creation, &encode(&operations[..2]), io);
        if let Operation::Create { file, .. } = creation {
            data.iter().for_each(|operation| self.names.note_data(*file, operation));
            self.names.disk.sync_without_names(*file);
        }
    }

    fn repeat_change<N: Node>(&mut self, operations: &[Operation], stops: bool, io: &mut Io<N>) {
        let Some(operation) = operations.last() else { return };
        let uncovered = std::mem::take(&mut self.uncovered);
        let bytes = operations.iter().map(Operation::encode).collect::<Vec<_>>().concat();
        let life = io.incarnation();
        match (operation, self.range.take()) {
            _ if operation.is_range_mark() => {
                self.range = Some(Vec::new());
                self.names.disk.apply(operation);
            }
            (Operation::Write { .. }, Some(mut pages)) => {
                pages.extend(bytes);
                self.range = Some(pages);
            }
            (Operation::Write { file, .. } | Operation::SetLength { file, .. }, _) => {
                let unnamed = || Log::of_file(UNNAMED.as_ref(), *file, life, life);
                let log = self.files.entry(*file).or_insert_with(unnamed);
                log.has_unsynced_length |= matches!(operation, Operation::SetLength { .. })
                    && !io.host.kernel.has(KernelBehaviour::WholeSectors);
                self.names.note_data(*file, operation);
                for later in self.running_syncs.values_mut() {
                    later.entry(*file).or_insert_with(|| io.disk().read(&log.name).len());
                }
                io.disk().append_accepted(&log.name, &bytes);
            }
            (Operation::SyncFile { file }, range) => io.disk().sync_real_file(|io| {
                if let Some(log) = self.files.get_mut(file) {
                    log.sync(range, uncovered.get(file), io);
                }
                self.names.sync(operation, io);
            }),
            (Operation::FailedSync { file, .. }, _) => {
                let stays_clean = io.host.kernel.has(KernelBehaviour::CleanAfterFailedSync);
                if let Some(log) = self.files.get_mut(file).filter(|_| stays_clean) {
                    let length = io.disk().read(&log.name).len();
                    log.failed_sync = io.disk().error_step(true).map(|step| (step, length));
                }
                // A file without a name has no log before its first write.
                let is_of_names = self.names.disk.current().is_directory(*file)
                    || !io.host.kernel.has(KernelBehaviour::DirectorySyncs);
                let log = self.files.get(file).or(is_of_names.then_some(&self.names.log));
                let log = log.map_or(UNNAMED, |log| &log.name);
                // Ends the marks of this sync, and changes no name.
                self.names.disk.apply(operation);
                if stops {
                    io.disk().sync(log);
                } else {
                    // The application has the error already.
                    let _ = io.disk().try_sync(log);
                }
            }
            (Operation::SyncAll, _) => {
                for (file, log) in &mut self.files {
                    log.sync(None, uncovered.get(file), io);
                }
                self.names.sync_directory(operation, io);
            }
            (Operation::SyncDirectory { .. }, _) => self.names.sync_directory(operation, io),
            _ => {
                if let Operation::Create { name, file, .. } = operation {
                    self.files.insert(*file, Log::of_file(name, *file, life, life));
                }
                self.names.change(operation, &bytes, io);
            }
        }
    }
}

fn decode_all(mut records: &[u8]) -> impl Iterator<Item = Operation> {
    std::iter::from_fn(move || Operation::decode(&mut records))
}

/// Adds the records that [`replay_data`] would apply to new blocks. The disk gets only the lengths of most writes.
fn copy_data(mut records: &[u8], number: u64, disk: &mut Disk, blocks: &mut Vec<Vec<u8>>) {
    let mut block = Vec::with_capacity(records.len().min(BLOCK_SIZE * 9 / 8));
    loop {
        let start = records;
        let write = Operation::decode_write(&mut records);
        if write.is_none() && Operation::decode(&mut records).is_none() {
            return blocks.push(block);
        }
        let record = &start[..start.len() - records.len()];
        let old = disk.current().content(number).map_or(0, Content::length);
        let end_of = |offset: u64, bytes: &[u8]| offset + bytes.len() as u64;
        match write {
            Some((ROOT, _, [])) if !records.is_empty() => block.extend_from_slice(record),
            // Only the last record can be torn, and it is shortened only within old data.
            Some((file, offset @ ..LENGTH_MAX, bytes @ [_, ..]))
                if file == number && (!records.is_empty() || end_of(offset, bytes) >= old) =>
            {
                if end_of(offset, bytes) > old {
                    disk.apply(&Operation::SetLength { file, length: end_of(offset, bytes) });
                }
                block.extend_from_slice(record);
            }
            _ => replay_data(record, number, disk, &mut |it| block.extend(it.encode())),
        }
        if block.len() >= BLOCK_SIZE {
            let next = Vec::with_capacity(records.len().min(BLOCK_SIZE * 9 / 8));
            blocks.push(std::mem::replace(&mut block, next));
        }
    }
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
        // The disk has no times, and would take the mark for the end of a range.
        if operation.marked_time().is_none() {
            disk.apply(&operation);
        }
        replayed(&operation);
    }
}
