//! The handle through which a node uses its files. Writes and syncs take effect in order with the
//! node's other effects; reads see the node's own unsynced writes.
//!
//! There are two kinds of files. A **log** is a sequence of bytes that grows at its end. A **cell** is a
//! small value that is always replaced as a whole. [`Disk::read`] and [`Disk::get`] read both kinds.

use crate::node::{Effect, Io, Node};
use schism_history::id::SyncToken;
use std::fmt;
use stored_files::{
    Content, DamageLocator, File, NO_FILE, OperationDecoder, OperationDescriber, PowerLoser,
    WriteFault,
};

mod creations;
mod description;
mod directory;
mod failing_calls;
mod names;
mod stored_files;
mod torn_truncation;

pub use failing_calls::SeenCall;
pub use stored_files::ChangedLogs;
pub use stored_files::{PendingDiskFaults, SilentCorruption, StoredFiles};
pub use torn_truncation::is_inside_page;

/// A handle to a node's files. Get a new one for each call: `io.disk().append("wal", &bytes)`.
pub struct Disk<'a, N: Node> {
    pub(crate) io: &'a mut Io<N>,
}

/// The injected faults that the node's next calls will meet, each with the percentage of the data
/// that is kept.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct CallFaults {
    /// The next write fails.
    pub write: Option<u8>,
    /// The next sync fails.
    pub sync: Option<u8>,
    /// Every write fails because the disk is full.
    pub full: Option<u8>,
}

/// The error that the `try_` methods return for a failed call.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum DiskError {
    /// The disk failed. A failed append may have written any part of its data, and a failed sync
    /// may have made nothing durable.
    Failed,
    /// The disk is full. An append may have written the first part of its data.
    Full,
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DiskError::Failed => "the disk failed",
            DiskError::Full => "no space is left on the disk",
        })
    }
}

impl std::error::Error for DiskError {}

impl<'a, N: Node> Disk<'a, N> {
    /// Appends bytes to a log. They survive a process crash at once, but a power loss only after a
    /// sync. A missing log is created, also for no bytes. If the disk fails, the node goes down here.
    pub fn append(self, log: &str, bytes: &[u8]) {
        // On an error the node goes down, so there is nobody to return it to.
        let _ = self.append_bytes(log, bytes, true);
    }

    /// Like [`Disk::append`], but returns disk errors to the node.
    ///
    /// # Errors
    /// The disk failed or is full. The first part of the bytes may have been written.
    pub fn try_append(self, log: &str, bytes: &[u8]) -> Result<(), DiskError> {
        self.append_bytes(log, bytes, false)
    }

    /// Replaces the value of a cell atomically: a reader finds the old value or the new one. If the
    /// disk fails, the node goes down here.
    pub fn put(self, cell: &str, value: &[u8]) {
        // On an error the node goes down, so there is nobody to return it to.
        let _ = self.put_value(cell, value, true);
    }

    /// Like [`Disk::put`], but returns disk errors to the node.
    ///
    /// # Errors
    /// The disk failed or is full. The cell may hold the old value or the new one.
    pub fn try_put(self, cell: &str, value: &[u8]) -> Result<(), DiskError> {
        self.put_value(cell, value, false)
    }

    /// Makes everything written to a file so far survive a power loss, and its name too. The node's later effects
    /// wait until the sync is done. If the disk fails, the node goes down here.
    #[doc(alias("fsync", "flush"))]
    pub fn sync(self, file: &str) {
        // On an error the node goes down, so there is nobody to return it to.
        let _ = self.start_sync(file, None, true);
    }

    /// Like [`Disk::sync`], but returns disk errors to the node.
    ///
    /// # Errors
    /// The disk failed. Writes since the last successful sync may not be durable.
    pub fn try_sync(self, file: &str) -> Result<(), DiskError> {
        self.start_sync(file, None, false)
    }

    /// Starts a sync without waiting for it. [`Event::Synced`](crate::node::Event::Synced) returns the
    /// token once it is done. If the disk fails, the node goes down here.
    pub fn sync_later(self, file: &str, token: SyncToken) {
        // On an error the node goes down, so there is nobody to return it to.
        let _ = self.start_sync(file, Some(token), true);
    }

    /// The content of a file, including the node's own unsynced writes. Empty if the file does not
    /// exist. It never fails; [`Disk::try_read`] can.
    #[must_use]
    pub fn read(self, file: &str) -> &'a [u8] {
        self.get(file).unwrap_or_default()
    }

    /// Like [`Disk::read`], but `None` if the file has nothing that was put or appended.
    #[must_use]
    pub fn get(self, file: &str) -> Option<&'a [u8]> {
        let files = &self.io.stored_files;
        match &files.files[files.find(file)?].content {
            Content::Cell(values) => values.last().map(Vec::as_slice),
            Content::Log(bytes) => (!bytes.is_empty()).then_some(bytes),
        }
    }

    fn append_bytes(self, log: &str, bytes: &[u8], stops: bool) -> Result<(), DiskError> {
        if bytes.is_empty() {
            self.io.stored_files.create(log);
            return Ok(());
        }
        self.io.stored_files.note_write(log);
        let file = self.io.stored_files.file(log, || Content::Log(Vec::new()));
        let old_len = self.io.stored_files.files[file].len();
        if let Content::Log(content) = &mut self.io.stored_files.files[file].content {
            content.extend_from_slice(bytes);
        } else {
            panic!("`{log}` was put as a cell and cannot be appended to");
        }
        self.push_write(file, old_len, stops)
    }

    fn put_value(self, cell: &str, value: &[u8], stops: bool) -> Result<(), DiskError> {
        self.io.stored_files.note_write(cell);
        let file = self.io.stored_files.file(cell, || Content::Cell(Vec::new()));
        let old_len = self.io.stored_files.files[file].len();
        if let Content::Cell(values) = &mut self.io.stored_files.files[file].content {
            values.push(value.to_owned());
        } else {
            panic!("`{cell}` was appended to as a log and cannot be put as a cell");
        }
        self.push_write(file, old_len, stops)
    }

    /// Queues the effects of a write, after applying injected disk faults. `old_len` is the length
    /// of the file before the write.
    fn push_write(self, file: usize, old_len: usize, stops: bool) -> Result<(), DiskError> {
        let has_faults = self.io.stored_files.faults.is_some();
        let write_fault =
            if has_faults { self.io.stored_files.apply_write_fault(file, old_len) } else { None };
        let upto = self.io.stored_files.files[file].len();
        match write_fault {
            Some(WriteFault::Fails { step, fault }) => {
                self.io.push(Effect::Write { file, upto });
                self.io.push(Effect::DiskFault { step, stops });
                return Err(fault);
            }
            Some(WriteFault::Corrupts { step }) => {
                self.io.push(Effect::DiskFault { step, stops: false });
            }
            None => {}
        }
        self.io.push(Effect::Write { file, upto });
        Ok(())
    }

    fn start_sync(
        self,
        name: &str,
        token: Option<SyncToken>,
        stops: bool,
    ) -> Result<(), DiskError> {
        // Programs often sync a file before their first write to it. Don't create it here: only a
        // write decides whether it is a log or a cell.
        let file = self.io.stored_files.find(name).unwrap_or(NO_FILE);
        let upto = self.io.stored_files.files.get(file).map_or(0, File::len);
        let faults = self.io.stored_files.faults.as_mut();
        if let Some((step, kept_percent)) =
            faults.and_then(|it| stored_files::take_due(&mut it.next_sync, &mut it.spared_syncs))
        {
            if kept_percent > 0 {
                self.io.push(Effect::PartialSync { file, upto, kept_percent });
            }
            self.io.push(Effect::DiskFault { step, stops });
            return Err(DiskError::Failed);
        }
        if self.io.stored_files.directory_cell.is_some() {
            self.io.disk().sync_names(Some(name));
        }
        self.io.stored_files.note_sync(name);
        self.io.push(Effect::Sync { file, upto, token, is_directory: false, later_effects: 0 });
        Ok(())
    }
}

#[doc(hidden)]
impl<'a, N: Node> Disk<'a, N> {
    /// The injected faults that the next calls will meet. An adapter needs them if its node writes
    /// to real files, where it injects the faults itself.
    #[must_use]
    pub fn call_faults(self) -> CallFaults {
        let percent = |fault: Option<(usize, u8)>| fault.map(|(_, percent)| percent);
        // Only a simulated kernel counts the calls before a fault.
        let counts_calls = self.io.host.is_simulated;
        self.io.stored_files.faults.as_ref().map_or(CallFaults::default(), |faults| CallFaults {
            write: percent(faults.next_write).filter(|_| counts_calls || faults.spared_writes == 0),
            sync: percent(faults.next_sync).filter(|_| counts_calls || faults.spared_syncs == 0),
            full: percent(faults.full),
        })
    }

    /// For the failing write and the failing sync, its step and the number of calls that succeed before it. It is `None`
    /// if the next call fails.
    #[must_use]
    pub fn spared_calls(self) -> [Option<(usize, u32)>; 2] {
        let Some(faults) = &self.io.stored_files.faults else { return [None; 2] };
        [(faults.next_write, faults.spared_writes), (faults.next_sync, faults.spared_syncs)]
            .map(|(fault, spared)| fault.filter(|_| spared > 0).map(|(step, _)| (step, spared)))
    }

    /// The time by which a simulated kernel is to delay each sync, with the step that asks for it.
    #[must_use]
    pub fn sync_delay(self) -> Option<(usize, std::time::Duration)> {
        self.io.stored_files.faults.as_ref()?.slow
    }

    /// Reports that a sync of a real file waits for the [delay](Disk::sync_delay).
    pub fn report_slow_sync(self) {
        if let Some((step, _)) = self.io.disk().sync_delay() {
            self.io.push(Effect::DiskFault { step, stops: false });
        }
    }

    /// Like [`Disk::append`], for bytes that a real file has accepted. Injects no faults.
    pub fn append_accepted(self, log: &str, bytes: &[u8]) {
        let file = self.io.stored_files.file(log, || Content::Log(Vec::new()));
        if let Content::Log(content) = &mut self.io.stored_files.files[file].content {
            content.extend_from_slice(bytes);
        }
        let upto = self.io.stored_files.files[file].len();
        self.io.push(Effect::Write { file, upto });
    }

    /// Reports that a write to a real file met the injected fault. If `stops` is set, the node goes
    /// down here.
    pub fn report_failed_write(self, stops: bool) {
        let Some(faults) = &mut self.io.stored_files.faults else { return };
        if let Some((step, _)) = faults.next_write.take().or(faults.full) {
            self.io.push(Effect::DiskFault { step, stops });
        }
    }

    /// Reports that the injected fault has shortened a write to a real file. It stays for the next write.
    pub fn report_short_write(self) {
        let Some(faults) = &self.io.stored_files.faults else { return };
        if let Some((step, _)) = faults.next_write.or(faults.full) {
            self.io.push(Effect::DiskFault { step, stops: false });
        }
    }

    /// Lets crash points and the search see the operations on the real files whose changes the logs record.
    pub fn decode_operations_with(self, decode: OperationDecoder) {
        self.io.stored_files.operation_decoder = Some(decode);
    }

    /// Lets reports show those operations. Nothing else depends on the text.
    pub fn describe_operations_with(self, describe: OperationDescriber) {
        self.io.stored_files.operation_describer = Some(describe);
    }

    /// Lets a power loss act on the real files whose changes the logs record, and not on the records.
    pub fn lose_power_with(self, lose: PowerLoser) {
        self.io.stored_files.power_loser = Some(lose);
    }

    /// Lets flips and losses hit the real files whose changes the logs record, and not the records.
    pub fn locate_damage_with(self, locate: DamageLocator) {
        self.io.stored_files.damage_locator = Some(locate);
    }

    /// The number of a log's bytes that are durable.
    #[must_use]
    pub fn synced_length(self, log: &str) -> usize {
        self.io.stored_files.find(log).map_or(0, |file| self.io.stored_files.files[file].synced)
    }

    /// Syncs only the first bytes of a log. Injects no faults.
    pub fn sync_up_to(self, log: &str, upto: usize) {
        let file = self.io.stored_files.find(log).unwrap_or(NO_FILE);
        self.io.push(Effect::Sync {
            file,
            upto,
            token: None,
            is_directory: false,
            later_effects: 0,
        });
    }

    /// Marks the effects that `sync` queues as one sync of a real file, so that a fault after it follows all of them.
    pub fn sync_real_file(self, sync: impl FnOnce(&mut Io<N>)) {
        let earlier = self.io.effects.len();
        sync(self.io);
        for (count, effect) in (0..).zip(self.io.effects[earlier..].iter_mut().rev()) {
            if let Effect::Sync { later_effects, .. } = effect {
                *later_effects = count;
            }
        }
    }

    /// Marks the last effect that `sync` queues as the sync of a real directory. If that is no sync, because the
    /// directory had nothing to save, a sync of no file follows, so that a fault can still be aimed at it.
    pub fn sync_real_directory(self, sync: impl FnOnce(&mut Io<N>)) {
        let earlier = self.io.effects.len();
        sync(self.io);
        match &mut self.io.effects[earlier..] {
            [.., Effect::Sync { is_directory, .. }] => *is_directory = true,
            _ => self.io.push(Effect::Sync {
                file: NO_FILE,
                upto: 0,
                token: None,
                is_directory: true,
                later_effects: 0,
            }),
        }
    }

    /// Appends data that the node has always had, such as a file of its image. No fault keeps the log from being
    /// durable.
    pub fn append_durable(self, log: &str, bytes: &[u8]) {
        self.io.disk().append_accepted(log, bytes);
        let file = self.io.stored_files.find(log).unwrap_or(NO_FILE);
        let upto = self.io.stored_files.files[file].len();
        self.io.push(Effect::PartialSync { file, upto, kept_percent: 100 });
    }

    /// The step whose fault makes the next sync fail, or the next write.
    #[must_use]
    pub fn error_step(self, of_sync: bool) -> Option<usize> {
        let faults = self.io.stored_files.faults.as_ref()?;
        let fault = if of_sync { faults.next_sync } else { faults.next_write.or(faults.full) };
        fault.map(|(step, _)| step)
    }

    /// Takes the node down, because it has ended after the disk error of this step.
    pub fn stop_after_error(self, step: usize) {
        self.io.push(Effect::DiskFault { step, stops: true });
    }

    /// Whether the next write is torn (`true`) or misdirected (`false`), if it is corrupted at all.
    #[must_use]
    pub fn pending_corruption(self) -> Option<bool> {
        let (_, corruption, _) = self.io.stored_files.faults.as_ref()?.corruption?;
        Some(corruption == SilentCorruption::Torn)
    }

    /// Reports that a write to a real file was corrupted.
    pub fn report_corrupted_write(self) {
        let faults = self.io.stored_files.faults.as_mut();
        if let Some((step, ..)) = faults.and_then(|faults| faults.corruption.take()) {
            self.io.push(Effect::DiskFault { step, stops: false });
        }
    }
}
