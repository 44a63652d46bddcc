//! Connects a real folder with the disk of a simulated node.
//!
//! The application writes to real files in a [`RecordedFolder`]. A [`Mirror`] repeats each recorded
//! operation as an effect of [`Io::disk`], and computes the files with which the node starts again.

use schism::{Io, Node};
use schism_core::disk::CallFaults;
use schism_core::node::Unreliable;
use schism_files::{Disk, Faults, Operation, RecordedFolder};
use schism_files_mirror::Mirror;
use std::cell::RefCell;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// The folder of one life of a node.
pub struct RecordedDisk {
    /// `None` only while it is dropped.
    folder: Option<RecordedFolder>,
    mirror: Mirror,
    /// The injected faults that the application has not met yet.
    faults: Faults,
    /// Whether the application met a fault since this was last asked.
    has_failed: bool,
    /// Behind a lock, so that the type is `Sync`.
    expected: Mutex<ExpectedFiles>,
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
        while let Err(error) = self.folder.compare(expected.disk()) {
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
        let (mirror, disk) = Mirror::restore(io, &mut |_| ());
        let folder = FREE_FOLDERS.with_borrow_mut(Vec::pop).map(|free| free.folder);
        let folder = folder.map_or_else(RecordedFolder::create, Ok).and_then(|folder| {
            folder.restore(&disk.after_crash())?;
            Ok(folder)
        });
        let folder = folder.unwrap_or_else(|error| panic!("no folder for a node's files: {error}"));
        RecordedDisk {
            folder: Some(folder),
            mirror,
            faults: Faults::default(),
            has_failed: false,
            expected: Mutex::new(ExpectedFiles { disk, operations: Vec::new() }),
            is_verified,
            has_synced: false,
            events: 0,
            reliability: reliability.clone(),
        }
    }

    fn folder(&self) -> &RecordedFolder {
        self.folder.as_ref().expect("it is taken only when this is dropped")
    }

    fn expected(&self) -> MutexGuard<'_, ExpectedFiles> {
        self.expected.lock().unwrap_or_else(PoisonError::into_inner)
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
        // Locked first, so that the operations of two threads are kept in their order.
        let mut expected = self.expected();
        let operations = self.folder().take_operations();
        expected.operations.extend_from_slice(&operations);
        operations
    }

    /// Repeats an operation on the simulated disk. If an injected fault hits it and `stops` is set,
    /// the node goes down here, because the application did.
    pub fn mirror<N: Node>(&mut self, operation: &Operation, stops: bool, io: &mut Io<N>) {
        self.mirror.repeat(std::slice::from_ref(operation), stops, io);
        match operation {
            Operation::Write { .. } | Operation::SetLength { .. } => {
                self.report_failed_write(stops, io);
            }
            Operation::SyncFile { .. } => self.has_synced = true,
            Operation::FailedSync { .. } => (self.faults.fail_sync, self.has_failed) = (None, true),
            _ => {}
        }
    }

    /// Repeats writes to one file as a single effect: only a power loss can separate them.
    pub(crate) fn mirror_writes<N: Node>(
        &mut self,
        writes: &[Operation],
        stops: bool,
        io: &mut Io<N>,
    ) {
        self.mirror.repeat(writes, stops, io);
        self.report_failed_write(stops, io);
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
        if let Err(error) = self.folder().verify(self.expected().disk()) {
            self.reliability.bypass.get_or_init(|| error.to_string());
            self.reliability.refuse_if_bypassed();
        }
    }
}

impl Drop for RecordedDisk {
    fn drop(&mut self) {
        if let Some(folder) = self.folder.take() {
            folder.set_faults(Faults::default());
            let expected = Some(std::mem::take(&mut *self.expected()));
            let folder = FreeFolder { folder, expected, reliability: self.reliability.clone() };
            // Ignore errors: while the thread ends, the folder is simply removed.
            let _ = FREE_FOLDERS.try_with(|free| free.borrow_mut().push(folder));
        }
    }
}
