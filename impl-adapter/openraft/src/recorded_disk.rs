//! Connects a real folder with the disk of a simulated node.
//!
//! The application writes to real files in a [`RecordedFolder`]. Each recorded operation becomes an
//! effect of [`Io::disk`], in order: a change of a file is appended to a log for this file, a change
//! of names to a log for all names, and an `fsync` syncs the log. So the simulator can crash the node
//! between any two operations, and decides what a power loss keeps. When the node starts again, the
//! records that are left become the content of the folder.
//!
//! Changes of names are durable after the next sync of any file or directory, as on a file system
//! with a journal, such as ext4.

use schism::node::Unreliable;
use schism::{CallFaults, Io, Node};
use schism_files::{Disk, Faults, Operation, RecordedFolder};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

/// The folder of one life of a node.
pub struct RecordedDisk {
    /// `None` only while it is dropped.
    folder: Option<RecordedFolder>,
    /// The name of each file's log, by the file's number.
    logs: BTreeMap<u64, String>,
    /// The logs of earlier lives, until the file is synced. A crash of the process leaves unsynced data
    /// in the memory of the machine, and the next sync includes it.
    earlier_logs: BTreeMap<u64, Vec<String>>,
    names_log: String,
    has_unsynced_names: bool,
    life: u32,
    /// The injected faults that the application has not met yet.
    faults: Faults,
    /// Whether the application met a fault since this was last asked.
    has_failed: bool,
    expected: RefCell<ExpectedFiles>,
    /// Whether the folder is compared after each event, which takes time.
    is_verified: bool,
    has_synced: bool,
    events: u32,
    reliability: Arc<Reliability>,
}

/// The content that a folder should have. It is computed only if it is compared.
#[derive(Default)]
struct ExpectedFiles {
    disk: Disk,
    operations: Vec<Operation>,
}

impl ExpectedFiles {
    fn disk(&mut self) -> &Disk {
        self.operations.drain(..).for_each(|operation| self.disk.apply(&operation));
        &self.disk
    }
}

/// The folder of a life that has ended.
struct FreeFolder {
    folder: RecordedFolder,
    /// `None` after the folder was compared.
    expected: Option<ExpectedFiles>,
    reliability: Arc<Reliability>,
}

impl FreeFolder {
    /// Notes a change that was not recorded. Threads of the application may still write.
    fn verify(&mut self) {
        let Some(mut expected) = self.expected.take() else { return };
        while let Err(error) = expected.disk().current().verify(self.folder.path()) {
            expected.operations = self.folder.take_operations();
            if expected.operations.is_empty() {
                self.reliability.bypass.get_or_init(|| error.to_string());
                return;
            }
        }
    }
}

thread_local! {
    /// Folders of nodes that are gone. To create a folder takes longer than to empty one.
    static FREE_FOLDERS: RefCell<Vec<FreeFolder>> = const { RefCell::new(Vec::new()) };
}

/// Whether the files of an application are recorded completely. All its nodes share this. Once
/// something was written past the recording, no run has a verdict.
#[derive(Default)]
pub struct Reliability {
    lives: AtomicU32,
    bypass: OnceLock<String>,
}

/// The content of the folder is verified before each restart. It is also verified after each event in the
/// first lives, and then in one of [`VERIFIED_EVERY`].
const FIRST_VERIFIED: u32 = 9;
const VERIFIED_EVERY: u32 = 256;
/// From this number of events on, a node's folder is verified even if the node synced nothing.
const EVENTS_WITHOUT_SYNC: u32 = 20;

impl Reliability {
    /// Counts a life of a node, and returns whether to verify its folder.
    fn begin_life(&self) -> bool {
        self.refuse_if_bypassed();
        let lives = self.lives.fetch_add(1, Ordering::Relaxed);
        lives < FIRST_VERIFIED || lives.is_multiple_of(VERIFIED_EVERY)
    }

    fn refuse_if_bypassed(&self) {
        if let Some(reason) = self.bypass.get() {
            std::panic::panic_any(Unreliable(reason.clone()));
        }
    }
}

const NAMES: &str = "names";
/// Stands for the log of all names where files have numbers.
const NAMES_NUMBER: u64 = u64::MAX;

/// The name of a log in one life of a node. Each life has logs of its own, because the last record of
/// the life before it may be torn.
fn log_name(name: &str, life: u32) -> String {
    if life == 0 { name.to_owned() } else { format!("{name}~{life}") }
}

/// The name under which reports mention a file: its first name and its number.
fn file_name(name: &OsStr, number: u64) -> String {
    format!("{}#{number}", name.to_string_lossy())
}

/// Reads the records in a log. An incomplete one at the end is dropped, or shortened if it is a
/// write.
fn read_log<N: Node>(name: &str, io: &mut Io<N>, mut use_record: impl FnMut(Operation)) {
    let mut records = io.disk().read(name);
    while let Some(operation) = Operation::decode(&mut records) {
        use_record(operation);
    }
}

impl RecordedDisk {
    /// Creates the folder of a node that starts, with the files that are left on its disk.
    ///
    /// # Panics
    /// The folder cannot be created.
    pub fn restore<N: Node>(io: &mut Io<N>, reliability: &Arc<Reliability>) -> RecordedDisk {
        let life = io.incarnation();
        if life > 0 {
            // The files of this life come from the record of the last one, whose folder is among these.
            FREE_FOLDERS.with_borrow_mut(|free| free.iter_mut().for_each(FreeFolder::verify));
        }
        let is_verified = reliability.begin_life();
        let (disk, logs) = Self::surviving_files(io);
        let folder = FREE_FOLDERS.with_borrow_mut(Vec::pop).map(|free| free.folder);
        let folder = folder.map_or_else(RecordedFolder::create, Ok).and_then(|folder| {
            folder.restore(&disk.after_crash())?;
            Ok(folder)
        });
        let folder = folder.unwrap_or_else(|error| panic!("no folder for a node's files: {error}"));
        let earlier = |name: &str, created: u32| -> Vec<String> {
            (created..life).map(|life| log_name(name, life)).collect()
        };
        let names = [(NAMES_NUMBER, earlier(NAMES, 0))].into_iter();
        let files = logs.iter().map(|(file, (name, created))| (*file, earlier(name, *created)));
        RecordedDisk {
            folder: Some(folder),
            earlier_logs: names.chain(files).collect(),
            logs: logs.into_iter().map(|(file, (name, _))| (file, log_name(&name, life))).collect(),
            names_log: log_name(NAMES, life),
            has_unsynced_names: false,
            life,
            faults: Faults::default(),
            has_failed: false,
            expected: RefCell::new(ExpectedFiles { disk, operations: Vec::new() }),
            is_verified,
            has_synced: false,
            events: 0,
            reliability: reliability.clone(),
        }
    }

    /// Replays the records of all earlier lives. Also returns, for each file, the name of its log
    /// and the life in which it was created.
    fn surviving_files<N: Node>(io: &mut Io<N>) -> (Disk, BTreeMap<u64, (String, u32)>) {
        let mut disk = Disk::default();
        let mut logs = BTreeMap::new();
        for life in 0..io.incarnation() {
            read_log(&log_name(NAMES, life), io, |operation| {
                if let Operation::Create { name, file, .. } = &operation {
                    logs.insert(*file, (file_name(name, *file), life));
                }
                disk.apply(&operation);
            });
        }
        for (name, created) in logs.values() {
            for life in *created..io.incarnation() {
                read_log(&log_name(name, life), io, |operation| disk.apply(&operation));
            }
        }
        (disk, logs)
    }

    fn folder(&self) -> &RecordedFolder {
        self.folder.as_ref().expect("it is taken only when this is dropped")
    }

    /// The path of the folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.folder().path()
    }

    /// Prepares the folder for an event: the application's next calls will meet the faults that the
    /// schedule has injected.
    pub fn inject_faults<N: Node>(&mut self, io: &mut Io<N>) {
        let CallFaults { write, sync, full } = io.disk().call_faults();
        let faults = Faults {
            fail_write: write,
            fail_sync: sync,
            disk_full: full.is_some(),
            ..Faults::default()
        };
        if faults != self.faults {
            self.folder().set_faults(faults.clone());
            self.faults = faults;
        }
    }

    /// The operations since the last call.
    #[must_use]
    pub fn take_operations(&self) -> Vec<Operation> {
        let operations = self.folder().take_operations();
        self.expected.borrow_mut().operations.extend_from_slice(&operations);
        operations
    }

    /// Repeats an operation on the simulated disk. If an injected fault hits it and `stops` is set,
    /// the node goes down here, because the application did.
    pub fn mirror<N: Node>(&mut self, operation: &Operation, stops: bool, io: &mut Io<N>) {
        match operation {
            Operation::Write { file, .. } | Operation::SetLength { file, .. } => {
                let log = self.logs.entry(*file).or_insert_with(|| {
                    log_name(&file_name(OsStr::new("unnamed"), *file), self.life)
                });
                io.disk().append_accepted(log, &operation.encode());
                self.report_failed_write(stops, io);
            }
            Operation::SyncFile { file } => {
                self.has_synced = true;
                self.sync_file(*file, io);
                self.sync_names(io);
            }
            Operation::FailedSync { file, .. } => {
                (self.faults.fail_sync, self.has_failed) = (None, true);
                let log = self.logs.get(file).unwrap_or(&self.names_log);
                if stops {
                    io.disk().sync(log);
                } else {
                    // The application has the error already.
                    let _ = io.disk().try_sync(log);
                }
            }
            Operation::SyncAll => {
                let files: Vec<u64> = self.logs.keys().copied().collect();
                files.into_iter().for_each(|file| self.sync_file(file, io));
                self.sync_names(io);
            }
            Operation::SyncDirectory { .. } => self.sync_names(io),
            _ => {
                if let Operation::Create { name, file, .. } = operation {
                    self.logs.insert(*file, log_name(&file_name(name, *file), self.life));
                }
                io.disk().append_accepted(&self.names_log, &operation.encode());
                self.has_unsynced_names = true;
            }
        }
    }

    fn sync_file<N: Node>(&mut self, file: u64, io: &mut Io<N>) {
        self.sync_earlier_logs(file, io);
        if let Some(log) = self.logs.get(&file) {
            io.disk().sync(log);
        }
    }

    fn sync_names<N: Node>(&mut self, io: &mut Io<N>) {
        self.sync_earlier_logs(NAMES_NUMBER, io);
        if std::mem::take(&mut self.has_unsynced_names) {
            io.disk().sync(&self.names_log);
        }
    }

    fn sync_earlier_logs<N: Node>(&mut self, file: u64, io: &mut Io<N>) {
        for log in self.earlier_logs.remove(&file).unwrap_or_default() {
            if !io.disk().read(&log).is_empty() {
                io.disk().sync(&log);
            }
        }
    }

    /// Ends an event after all its operations were mirrored. Returns whether the application met a
    /// fault. `stops` says whether it stopped because of that.
    pub fn end_event<N: Node>(&mut self, stops: bool, io: &mut Io<N>) -> bool {
        self.report_failed_write(stops, io);
        if self.faults.disk_full && stops && !self.has_failed {
            self.has_failed = true;
            io.disk().report_failed_write(stops);
        }
        std::mem::take(&mut self.has_failed)
    }

    /// Reports the failure of a write at most once, as soon as the folder no longer has its fault.
    fn report_failed_write<N: Node>(&mut self, stops: bool, io: &mut Io<N>) {
        if self.faults.fail_write.is_some() && self.folder().faults().fail_write.is_none() {
            (self.faults.fail_write, self.has_failed) = (None, true);
            io.disk().report_failed_write(stops);
        }
    }

    /// Ends the run as undecided if something changed the folder past the recording. Call it after
    /// each event.
    pub fn verify(&mut self) {
        if !self.is_verified {
            return;
        }
        self.events += 1;
        // Until its first sync, an application may only be slow to begin.
        if !self.has_synced && self.events < EVENTS_WITHOUT_SYNC {
            return;
        }
        if let Err(error) = self.folder().verify(self.expected.borrow_mut().disk()) {
            self.reliability.bypass.get_or_init(|| error.to_string());
            self.reliability.refuse_if_bypassed();
        }
    }
}

impl Drop for RecordedDisk {
    fn drop(&mut self) {
        if let Some(folder) = self.folder.take() {
            folder.set_faults(Faults::default());
            let (expected, reliability) = (Some(self.expected.take()), self.reliability.clone());
            let folder = FreeFolder { folder, expected, reliability };
            // Ignore errors: while the thread ends, the folder is simply removed.
            let _ = FREE_FOLDERS.try_with(|free| free.borrow_mut().push(folder));
        }
    }
}
