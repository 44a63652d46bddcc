//! The traced folder, which the threads that trace its programs share with its owner.

mod call;
mod caller;
mod faults;
#[allow(unsafe_code, reason = "std has no ptrace and no seccomp")]
mod kernel;
pub mod local;
mod open_file;
mod program;
mod record;
mod recorder;
mod ring;

use crate::{CallFault, Damage, FileFilter, PowerLoss};
pub(crate) use kernel::{can_hold_programs, try_lock};
pub use program::TracedProgram;
use recorder::Recorder;
use schism_files_core::Keeping;
use std::io::{Error, ErrorKind, Result};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A folder that behaves like a disk of its own, for one program at a time. Clones share the record.
#[derive(Clone)]
pub struct TracedFolder {
    recorder: Arc<Mutex<Recorder>>,
    traps_all: bool,
}

impl TracedFolder {
    /// The folder must exist when the first program starts. With `traps_all`, programs also stop when
    /// they open existing files or take locks, which only [`CallFault::Error`] needs.
    pub fn new(folder: PathBuf, traps_all: bool) -> Result<TracedFolder> {
        if !cfg!(any(target_arch = "x86_64", target_arch = "aarch64")) {
            return Err(Error::new(ErrorKind::Unsupported, "it needs Linux on x86-64 or AArch64"));
        }
        Ok(TracedFolder { recorder: Arc::new(Mutex::new(Recorder::new(folder))), traps_all })
    }

    /// Starts a program by calling `spawn`, which is [`Command::spawn`] or a wrapper of it.
    ///
    /// Unsynced changes of earlier programs stay unsynced. But if something else has changed the folder,
    /// all of it counts as durable.
    pub fn spawn(
        &self,
        command: Command,
        spawn: &dyn Fn(&mut Command) -> Result<Child>,
    ) -> Result<TracedProgram> {
        self.lock().delayed.clear();
        self.lock().record.prepare_start()?;
        TracedProgram::start(self.clone(), command, spawn)
    }

    /// Begins a fault under an id of the caller's choice. It replaces a fault of the same kind.
    pub fn begin_fault(&self, id: usize, fault: CallFault) {
        self.lock().faults.begin(id, fault, None);
    }

    /// Like [`TracedFolder::begin_fault`], for a torn or misdirected write that only some files can have.
    pub fn begin_fault_in(&self, id: usize, fault: CallFault, files: FileFilter) {
        self.lock().faults.begin(id, fault, Some(files));
    }

    /// Ends a fault, unless it has ended.
    pub fn end_fault(&self, id: usize) {
        self.lock().faults.end(id);
    }

    /// Whether any call has met this fault.
    pub fn was_met(&self, id: usize) -> bool {
        self.lock().faults.was_met(id)
    }

    /// Whether a fault is active that makes calls fail.
    pub fn has_error(&self) -> bool {
        self.lock().faults.has_error()
    }

    /// The sum of the lengths of all files.
    pub fn used_bytes(&self) -> u64 {
        self.lock().record.used_bytes()
    }

    /// Whether a program has changed anything in the folder.
    pub fn has_changes(&self) -> bool {
        self.lock().record.has_changes()
    }

    /// Marks the calls so far as part of the setup; see [`TracedFolder::has_lost_set_up`].
    pub fn end_set_up(&self) {
        self.lock().record.end_set_up();
    }

    /// Makes all changes so far durable, as a kernel does after a while.
    pub fn sync(&self) -> Result<()> {
        self.lock().record.sync_all()
    }

    /// Damages the files. Returns false if there was nothing to damage.
    pub fn damage(&self, damage: Damage) -> Result<bool> {
        self.damage_in(damage, &|_| true)
    }

    /// Like [`TracedFolder::damage`], but bits and files are counted only among the files that `selects`
    /// accepts by their relative paths.
    pub fn damage_in(&self, damage: Damage, selects: &dyn Fn(&Path) -> bool) -> Result<bool> {
        let mut recorder = self.lock();
        let Some(description) = recorder.record.damage(damage, selects)? else { return Ok(false) };
        recorder.damages.push(description);
        Ok(true)
    }

    /// Describes all damage since the last call, each with its file and offset.
    pub fn take_damages(&self) -> Vec<String> {
        std::mem::take(&mut self.lock().damages)
    }

    /// Compares the record with the folder. Then replaces the files by what was synced, and the first
    /// `kept_percent` of the other changes of each file. A write in which that share ends is torn. The
    /// program must have ended.
    pub fn lose_power(&self, kept_percent: u8) -> Result<PowerLoss> {
        self.lock().record.lose_power(Keeping::Percent(kept_percent))
    }

    /// Like [`TracedFolder::lose_power`], but keeps all names, and the unsynced pages of each file that
    /// `keeps_page` selects; see [`Disk::after_writeback`](schism_files_core::Disk::after_writeback).
    pub fn lose_power_keeping_pages(
        &self,
        keeps_page: &dyn Fn(usize) -> bool,
        leaves_zeros: bool,
    ) -> Result<PowerLoss> {
        self.lock().record.lose_power(Keeping::Pages { keeps: keeps_page, leaves_zeros })
    }

    /// Like [`TracedFolder::lose_power`], but keeps all changes, and tears each unsynced cut inside a page: the file
    /// keeps its old length and its old later pages. Unless it `leaves_zeros`, the page must have new data after the cut.
    pub fn lose_power_tearing_truncations(&self, leaves_zeros: bool) -> Result<PowerLoss> {
        self.lock().record.lose_power(Keeping::TornTruncations { leaves_zeros })
    }

    /// Describes the rules that the last power loss needed, each with its paths and with the file systems for
    /// which it is known. A second call returns nothing.
    pub fn take_rules(&self) -> Vec<String> {
        std::mem::take(&mut self.lock().record.rules)
    }

    /// Whether the last power loss took a call that was made before [`TracedFolder::end_set_up`].
    pub fn has_lost_set_up(&self) -> bool {
        self.lock().record.has_lost_set_up
    }

    fn lock(&self) -> MutexGuard<'_, Recorder> {
        self.recorder.lock().unwrap_or_else(|poisoned| {
            let mut recorder = PoisonError::into_inner(poisoned);
            recorder.record.note_gap("the recorder panicked".to_owned());
            recorder
        })
    }
}
