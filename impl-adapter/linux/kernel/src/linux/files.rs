//! The files of a node. They are real, in a folder that programs see at the same path in every run. Each
//! change of its disk goes through the recorder of `schism-files-tracer`, and becomes an output. The other
//! files of the real machine never change; see `overlay.rs`. A container has other files in place of those; see `containers.rs`.

mod accounts;
mod adoption;
mod aliases;
mod asynchronous;
mod attributes;
mod containers;
mod content;
mod copies;
mod failures;
mod identity;
mod inotify;
mod locks;
mod mappings;
mod names;
mod open;
mod overlay;
mod owners;
mod paths;
mod restrictions;
mod special;
mod stamps;
mod survivors;
mod syncs;
mod volumes;

pub(super) use content::{OpenFile, Position, WriteFlags};
pub(super) use copies::remove_folder;
pub(super) use inotify::Watcher;
pub(super) use paths::{AtFlags, WORKING_DIRECTORY};
pub(super) use stamps::Stamps;
pub(super) use syncs::RunningSync;

pub(crate) use attributes::Status;

use super::calls::clock::Clock;
use super::host::computer::note_real_error;
use super::host::used_files::FileUse;
use super::{CallResult, Kernel, emit};
use crate::survivors::Doubt;
use crate::{Boot, DiskFaults, FileEffect, Output};
use attributes::Attributes;
use schism_files_core::{CallError, Operation};
use schism_files_tracer::CallFault;
use schism_files_tracer::local::{FileCall, Handling, LocalFolder, Memory};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

const WRITE_FAULT: usize = 0;
const FULL_FAULT: usize = 1;
const SYNC_FAULT: usize = 2;
const CORRUPTION: usize = 3;
const READ_ONLY: usize = 4;
const CAPACITY: usize = 5;

pub(super) struct Files {
    paths: paths::Paths,
    accounts: accounts::Accounts,
    pub containers: containers::Containers,
    volumes: volumes::Volumes,
    folder: LocalFolder,
    faults: DiskFaults,
    pub failures: failures::Failures,
    attributes: Attributes,
    locks: Vec<locks::Lock>,
    /// The lock that each thread has last waited for.
    wanted_locks: BTreeMap<super::calls::processes::Id, locks::Lock>,
    watchers: inotify::Watchers,
    requests: asynchronous::Requests,
    /// The id of the last sync.
    syncs: u32,
    /// The temporary files that were synced.
    synced_elsewhere: BTreeSet<u64>,
    has_changed_disk: bool,
    /// The temporary files that this event has changed after a change of the disk.
    changed_after_disk: BTreeSet<u64>,
    doubts: BTreeMap<Vec<u8>, Doubt>,
    /// See `Survivors::started_at`.
    pub started_at: Option<crate::Nanoseconds>,
}

/// The paths or the data of a real call. The recorder finds them at the addresses [`FIRST`] and [`SECOND`].
struct Texts<'a>(&'a [&'a [u8]]);

const FIRST: u64 = 1 << 40;
const SECOND: u64 = 2 << 40;

impl Texts<'_> {
    fn at(&self, address: u64) -> &[u8] {
        let text = self.0.get((address / FIRST).wrapping_sub(1) as usize);
        text.and_then(|text| text.get((address % FIRST) as usize..)).unwrap_or_default()
    }
}

impl Memory for Texts<'_> {
    fn read(&self, address: u64, bytes: &mut [u8]) {
        if let Some(found) = self.at(address).get(..bytes.len()) {
            bytes.copy_from_slice(found);
        }
    }

    fn read_text(&self, address: u64) -> Vec<u8> {
        self.at(address).to_vec()
    }
}

/// A real call as the recorder decodes it.
struct Recorded<'a> {
    number: i64,
    arguments: &'a [u64],
    texts: &'a [&'a [u8]],
}

/// An empty file without a name.
pub(super) fn memory_file() -> CallResult<File> {
    Ok(rustix::fs::memfd_create("schism", rustix::fs::MemfdFlags::empty())?.into())
}

impl Files {
    /// A node that has no folders yet.
    pub(super) fn new() -> Files {
        Files {
            paths: paths::Paths::default(),
            accounts: accounts::Accounts::default(),
            containers: containers::Containers::default(),
            volumes: volumes::Volumes::default(),
            folder: LocalFolder::new(schism_linux_types::FOLDER.into()),
            faults: DiskFaults::default(),
            failures: failures::Failures::default(),
            attributes: Attributes::default(),
            locks: Vec::new(),
            wanted_locks: BTreeMap::new(),
            watchers: inotify::Watchers::default(),
            requests: asynchronous::Requests::default(),
            syncs: 0,
            synced_elsewhere: BTreeSet::new(),
            has_changed_disk: false,
            changed_after_disk: BTreeSet::new(),
            doubts: BTreeMap::new(),
            started_at: None,
        }
    }

    /// Creates the node's folders, with the files that its earlier lives have left.
    pub(super) fn mount(&mut self, boot: &Boot) -> io::Result<()> {
        let real = self.paths.mount(boot)?;
        self.folder = LocalFolder::new(real.clone());
        self.containers.shared_sources.clone_from(&boot.view.shared_sources);
        if let Some(container) = &boot.container {
            let disk = Some(real.as_os_str().as_bytes().to_vec());
            self.containers.add(container, disk, boot.folder.as_os_str().as_bytes())?;
        }
        self.restore_disk(&boot.files, &real)?;
        self.restore_temporary_files(boot)
    }

    /// Whether one of the node's own files at this path is on its disk.
    fn is_on_disk(&self, path: &[u8]) -> bool {
        match self.containers.view_for(path) {
            Some(view) => view.is_on_disk(path) && !path.starts_with(open::MEMORY_FILE),
            None => paths::below(path, schism_linux_types::FOLDER.as_bytes()).is_some(),
        }
    }

    /// The uses of real files since the last call.
    pub(super) fn take_uses(&mut self) -> Vec<FileUse> {
        std::mem::take(&mut self.paths.uses)
    }

    pub(super) fn begin_event(&mut self) {
        self.has_changed_disk = false;
        self.changed_after_disk.clear();
    }

    pub(super) fn set_faults(&mut self, faults: DiskFaults) {
        let corruption = |tears| if tears { CallFault::Tear } else { CallFault::Misdirect };
        self.folder.set_fault(WRITE_FAULT, faults.write.map(CallFault::FailWrite));
        self.folder.set_fault(FULL_FAULT, faults.full.map(CallFault::Full));
        self.folder.set_fault(SYNC_FAULT, faults.sync.map(CallFault::FailSync));
        self.folder.set_fault(CORRUPTION, faults.tears.map(corruption));
        // A count goes on while other faults change.
        let counts = [0, 1].map(|call| {
            let spared = faults.spared[call];
            (spared != self.faults.spared[call]).then(|| spared.map_or(0, |(_, count)| count))
        });
        self.folder.spare_calls(counts);
        if faults.aimed != self.faults.aimed {
            self.failures.aim(faults.aimed);
        }
        if faults.read_only != self.faults.read_only {
            let error = |(_, percent)| CallFault::Error(CallError::ReadOnly, percent);
            self.folder.set_fault(READ_ONLY, faults.read_only.map(error));
        }
        if faults.used_space != self.faults.used_space {
            let used = self.folder.used_bytes().saturating_mul(100);
            let capacity =
                |(_, percent): (usize, u8)| CallFault::Capacity(used / u64::from(percent));
            self.folder.set_fault(CAPACITY, faults.used_space.map(capacity));
        }
        self.faults = faults;
    }

    /// The order of writes through memory is unknown. So those to one file are a single output.
    fn emit_operations(&mut self, now: crate::Nanoseconds, emit: fn(Output)) {
        let operations = self.folder.take_operations();
        let belong_together = |one: &Operation, two: &Operation| match (one, two) {
            (Operation::Write { file, .. }, Operation::Write { file: other, .. }) => {
                file == other && !one.is_range_mark() && !two.is_range_mark()
            }
            _ => false,
        };
        for group in operations.chunk_by(belong_together) {
            let is_change = self.attributes.note_change(&group[0], now);
            self.has_changed_disk = true;
            let time = match self.attributes.owner_of_new_name(&group[0]) {
                Some(ownership) => Some(ownership.to_time_mark(now, false)),
                None => is_change.then(|| Operation::time_mark(now)),
            };
            let parts: Vec<Vec<u8>> = time.iter().chain(group).map(Operation::encode).collect();
            emit(Output::File(FileEffect::Operations(parts.concat())));
        }
        if let Some(gap) = self.folder.gap() {
            emit(Output::Unsupported(format!("has an incomplete record of its files: {gap}")));
        }
    }
}

impl Kernel {
    /// Lets `make` carry out a call unless a fault prevents it, and emits its changes. `make` gets the third
    /// argument, which a fault lowers for a short write.
    fn record(
        &mut self,
        call: &Recorded,
        make: &mut dyn FnMut(u64) -> rustix::io::Result<u64>,
    ) -> CallResult<u64> {
        let mut arguments = [0; 6];
        arguments[..call.arguments.len()].copy_from_slice(call.arguments);
        let texts = Texts(call.texts);
        let Some(decoded) = FileCall::decode(call.number, arguments, &texts) else {
            return Ok(make(arguments[2])?);
        };
        self.record_mapped_writes();
        let now = self.read_clock(Clock::Wall);
        let files = &mut self.files;
        let handling = files.folder.handle(&decoded, Duration::ZERO, &mut |changed| {
            let fail = |error: rustix::io::Errno| -i64::from(note_real_error(error.raw_os_error()));
            make(changed[2]).map_or_else(fail, u64::cast_signed)
        });
        let met = files.folder.take_met_faults();
        if met.contains(&CORRUPTION) {
            emit(Output::File(FileEffect::CorruptedWrite));
        }
        files.emit_operations(now, emit);
        let limits = [
            (READ_ONLY, files.faults.read_only, "EROFS"),
            (CAPACITY, files.faults.used_space, "ENOSPC"),
        ];
        for (id, limit, error) in limits {
            if let Some((step, _)) = limit.filter(|_| met.contains(&id)) {
                let text = format!("{} failed with {error}", failures::describe_change(call));
                emit(Output::File(FileEffect::FailedCall { step, text }));
            }
        }
        let has_met_error = met.contains(&WRITE_FAULT) || met.contains(&FULL_FAULT);
        if has_met_error && matches!(handling, Handling::Done(0..)) {
            emit(Output::File(FileEffect::ShortWrite));
        } else if has_met_error {
            // The simulator counts any failed write as the one that was to fail.
            files.folder.set_fault(WRITE_FAULT, None);
            emit(Output::File(FileEffect::FailedWrite));
        }
        match handling {
            Handling::Done(result) => Ok(u64::try_from(result).map_err(|_| -result as i32)?),
            Handling::Pass | Handling::Wait => Ok(make(arguments[2])?),
        }
    }
}
