//! Records the changes of names, and which of them the model of the disk has made durable.
//!
//! A log can only be synced from its start. If a sync saves a change and leaves an earlier one, a second log
//! gets the number of the change. That log also says which file systems have saved a change that is not durable.

use crate::{Log, NAMES, StoredLog, without_life};
use schism::{Io, Node};
use schism_base::kernel_version::KernelBehaviour;
use schism_files_core::{Content, Disk, Operation, Ownership, SavedBy};
use std::collections::BTreeMap;
use std::ops::Range;

/// The log of the states of changes.
pub(crate) const STATES: &str = "names:states";
/// An entry of that log has the number of a change, and then who has saved it.
const ENTRY_SIZE: usize = size_of::<u64>() + 1;

/// A change of names in its log.
pub(crate) struct NameRecord {
    /// The index of the log.
    pub log: usize,
    /// Its place there, including the mark with its time.
    pub bytes: Range<usize>,
    pub operation: Operation,
}

/// A disk with the names in these logs and without data, and the record of each change by its number.
pub(crate) fn read_names(logs: &[StoredLog<'_>]) -> (Disk, Vec<NameRecord>) {
    let mut disk = Disk::default().with_unordered_syncs();
    let (mut records, mut states) = (Vec::new(), BTreeMap::new());
    let mut raise = |number: usize, state| SavedBy::add(states.entry(number).or_default(), state);
    for (log, &(name, bytes, synced)) in logs.iter().enumerate() {
        if without_life(name) == NAMES {
            let (mut rest, mut start) = (bytes, 0);
            while let Some(operation) = Operation::decode(&mut rest) {
                let end = bytes.len() - rest.len();
                disk.apply(&operation);
                if disk.name_changes() > records.len() {
                    if end <= synced {
                        raise(records.len(), SavedBy::ALL);
                    }
                    records.push(NameRecord { log, bytes: start..end, operation });
                } else if operation.marked_time().is_some() {
                    if let Some((_, true)) = Ownership::of_time_mark(&operation) {
                        raise(records.len(), SavedBy::ALL);
                    }
                    continue;
                }
                start = end;
            }
        } else if without_life(name) == STATES {
            for (index, entry) in bytes.as_chunks::<ENTRY_SIZE>().0.iter().enumerate() {
                let Some((number, [state])) = entry.split_first_chunk() else { continue };
                let state = SavedBy(*state);
                // The node may have gone down before the sync, or the disk may have ignored it.
                if state != SavedBy::ALL || (index + 1) * ENTRY_SIZE <= synced {
                    raise(u64::from_le_bytes(*number) as usize, state);
                }
            }
        }
    }
    disk.set_saved_names(&states);
    (disk, records)
}

/// The logs of names of one life of a node.
pub(crate) struct NameLog {
    pub log: Log,
    states: String,
    /// Decides what a sync saves. It knows the lengths of files and whether they have changed, but not their data.
    pub disk: Disk,
    /// For the number of each unsynced change, its log and its end there.
    ends: BTreeMap<usize, (String, usize)>,
}

impl NameLog {
    pub(crate) fn restore<N: Node>(io: &mut Io<N>) -> NameLog {
        let [log, states] = [NAMES, STATES].map(|name| Log::new(name, 0, io.incarnation()));
        let earlier: Vec<(&str, Vec<u8>, usize)> = (log.earlier.iter().chain(&states.earlier))
            .map(|name| (&name[..], io.disk().read(name).to_vec(), io.disk().synced_length(name)))
            .collect();
        let logs: Vec<StoredLog> = earlier.iter().map(|it| (it.0, &it.1[..], it.2)).collect();
        let (mut disk, records) = read_names(&logs);
        if !io.host.kernel.has(KernelBehaviour::OwnNames) {
            // The first sync of this life saves them.
            disk.apply(&Operation::SyncAll);
        }
        let end_of = |record: &NameRecord| (logs[record.log].0.to_owned(), record.bytes.end);
        let ends = disk.unsynced_names().into_keys().map(|it| (it, end_of(&records[it]))).collect();
        NameLog { log, states: states.name, disk, ends }
    }

    /// Records a change of names, whose encoding ends these bytes.
    pub(crate) fn change<N: Node>(&mut self, operation: &Operation, bytes: &[u8], io: &mut Io<N>) {
        let number = self.disk.name_changes();
        self.disk.apply(operation);
        io.disk().append_accepted(&self.log.name, bytes);
        self.ends.insert(number, (self.log.name.clone(), io.disk().read(&self.log.name).len()));
    }

    /// Like [`NameLog::change`], for a new name whose time mark says that it is durable.
    pub(crate) fn add_durable<N: Node>(
        &mut self,
        operation: &Operation,
        bytes: &[u8],
        io: &mut Io<N>,
    ) {
        self.disk.apply(operation);
        self.disk.save_last_name();
        if io.host.kernel.has(KernelBehaviour::WholeSectors) {
            io.disk().append_accepted(&self.log.name, bytes);
        } else {
            // A power loss cuts the log, without a look at its marks.
            io.disk().append_durable(&self.log.name, bytes);
        }
    }

    /// Notes a write or a new length.
    pub(crate) fn note_data(&mut self, file: u64, operation: &Operation) {
        let old = self.disk.current().content(file).map_or(0, Content::length);
        let length = match operation {
            Operation::Write { offset, bytes, .. } => {
                old.max(offset.saturating_add(bytes.len() as u64))
            }
            Operation::SetLength { length, .. } => *length,
            _ => old,
        };
        self.disk.apply(&Operation::SetLength { file, length });
    }

    /// Like [`NameLog::sync`], for the sync of a directory or of the whole disk.
    pub(crate) fn sync_directory<N: Node>(&mut self, operation: &Operation, io: &mut Io<N>) {
        if io.host.kernel.has(KernelBehaviour::DirectorySyncs) {
            io.disk().sync_real_directory(|io| self.sync(operation, io));
        } else {
            self.sync(operation, io);
        }
    }

    /// Records what a sync does to the changes of names.
    pub(crate) fn sync<N: Node>(&mut self, operation: &Operation, io: &mut Io<N>) {
        let before = self.disk.unsynced_names();
        if io.host.kernel.has(KernelBehaviour::OwnNames) {
            self.disk.apply(operation);
        } else {
            self.log.sync_earlier(io);
            self.disk.apply(&Operation::SyncAll);
        }
        let after = self.disk.unsynced_names();
        let first_unsynced = after.keys().next().copied().unwrap_or(usize::MAX);
        let is_prefix = before.range(first_unsynced..).count() == after.len();
        let mut entries = Vec::new();
        let mut synced: Vec<(String, usize)> = Vec::new();
        for (number, old) in before {
            let state = after.get(&number).copied().unwrap_or(SavedBy::ALL);
            let end = (state == SavedBy::ALL).then(|| self.ends.remove(&number)).flatten();
            if let Some((log, end)) = end.filter(|_| is_prefix) {
                synced.pop_if(|(last, _)| *last == log);
                synced.push((log, end));
            } else if state != old {
                entries.extend((number as u64).to_le_bytes().into_iter().chain([state.0]));
            }
        }
        for (log, end) in synced {
            if after.is_empty() { io.disk().sync(&log) } else { io.disk().sync_up_to(&log, end) }
        }
        if !entries.is_empty() {
            io.disk().append_accepted(&self.states, &entries);
        }
        if !is_prefix {
            io.disk().sync(&self.states);
        }
    }
}
