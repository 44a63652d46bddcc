//! Records calls that this process catches itself, by replacing functions of libc or in a simulated kernel.
//! The calls that the recorder makes must not be caught.

use super::call::{self, Call};
use super::caller::Caller;
use super::kernel;
use super::record::WHOLE_FILE;
use super::recorder::{Decision, Recorder, SyncKind};
use super::ring;
use crate::CallFault;
use libc::c_int;
use schism_files_core::{Content, Image, Numbers, Operation};
use std::collections::BTreeSet;
use std::fs::Metadata;
use std::io::Result;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The memory to which the arguments of a call point.
pub trait Memory {
    /// Fills `bytes`, or leaves them as they are if the address is invalid.
    fn read(&self, address: u64, bytes: &mut [u8]);
    /// The bytes before the next zero. There are none if the address is invalid.
    fn read_text(&self, address: u64) -> Vec<u8>;
}

/// A system call that may change or sync a file.
pub struct FileCall<'a> {
    name: &'static str,
    call: Call,
    arguments: [u64; 6],
    caller: Caller<'a>,
}

/// The files that a call concerns.
pub enum Target {
    /// The file of a descriptor.
    Descriptor(c_int),
    /// Those of [`FileCall::paths`].
    Paths,
    /// Any file.
    Any,
    /// Any file at any later time, without further calls. The text is the name of the call.
    Unseen(&'static str),
}

impl<'a> FileCall<'a> {
    /// Decodes a system call, without allocating. `mprotect` is left out, because allocators call it while
    /// they hold their locks: a file that only `mprotect` makes writable is compared from its first `msync` on.
    pub fn decode(number: i64, arguments: [u64; 6], memory: &'a dyn Memory) -> Option<Self> {
        let (name, call) = call::select(number, arguments)?;
        let caller = Caller::Local(memory);
        (!matches!(call, Call::MakeWritable(_))).then_some(FileCall {
            name,
            call,
            arguments,
            caller,
        })
    }

    /// The arguments of the call.
    pub fn arguments(&self) -> [u64; 6] {
        self.arguments
    }

    /// The files that the call concerns.
    pub fn target(&self) -> Target {
        match self.call {
            Call::Write { fd, .. }
            | Call::Resize { fd, .. }
            | Call::Sync { fd, .. }
            | Call::SyncAll(Some(fd))
            | Call::Map { fd, .. } => Target::Descriptor(fd),
            Call::SyncAll(None) | Call::SyncMemory(_) | Call::EnterRing => Target::Any,
            Call::CreateRing(parameters) if ring::is_watchable(self.caller, parameters) => {
                Target::Any
            }
            Call::Asynchronous | Call::CreateRing(_) => Target::Unseen(self.name),
            _ => Target::Paths,
        }
    }

    /// The canonical forms of the valid paths among the arguments. `is_root` names directories that are
    /// known to be canonical.
    pub fn paths(&self, is_root: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
        let arguments: &[_] = match self.call {
            Call::Open { path, .. } | Call::OpenIndirect { path, .. } | Call::Truncate(path) => {
                &[(path, true)]
            }
            Call::Create(path) | Call::Remove(path) => &[(path, false)],
            Call::Link { from, to, .. } | Call::Rename { from, to, .. } => {
                &[(to, false), (from, false)]
            }
            _ => &[],
        };
        let resolve = |&(path, follows)| self.caller.resolve(path, follows, is_root).ok()?;
        arguments.iter().filter_map(resolve).collect()
    }
}

/// The attributes of a descriptor, if it belongs to a regular file or a directory. Does not allocate.
pub fn file_metadata(fd: c_int) -> Option<Metadata> {
    kernel::own_metadata(fd).filter(|data| data.is_file() || data.is_dir())
}

/// The result of offering a call to a [`LocalFolder`].
pub enum Handling {
    /// The call was not made, and needs no further record.
    Pass,
    /// A fault delays the call. Offer it again later.
    Wait,
    /// The result of the call, or its negative error number.
    Done(i64),
}

/// The record of a folder that this process changes.
pub struct LocalFolder(Recorder);

impl LocalFolder {
    /// An empty record for the folder with this canonical path.
    pub fn new(root: PathBuf) -> LocalFolder {
        let mut recorder = Recorder::new(root);
        recorder.record.log = Some(Vec::new());
        LocalFolder(recorder)
    }

    /// Replaces the files and the record by an image. Files that are still open are not recorded any more.
    pub fn restore(&mut self, image: &Image) -> Result<()> {
        self.0.record.restore(image)
    }

    /// Saves memory in a record whose reader computes what a power loss leaves. Holds until the next restore.
    pub const fn ignore_durable_data(&mut self) {
        self.0.record.disk.ignore_durable_data();
    }

    /// Records a call that has been delayed for the time `waited`. `execute` makes it with these arguments,
    /// and returns its result or its negative error number.
    pub fn handle(
        &mut self,
        call: &FileCall,
        waited: Duration,
        execute: &mut dyn FnMut([u64; 6]) -> i64,
    ) -> Handling {
        let FileCall { name, caller, mut arguments, .. } = *call;
        Handling::Done(match self.0.begin_call(caller, call.call.clone(), name, waited) {
            Ok(Decision::Pass) => return Handling::Pass,
            Ok(Decision::Wait) => return Handling::Wait,
            Ok(Decision::Return(error)) => -i64::from(error),
            // splice(2): not every file system supports it. Here it would block all other threads.
            Ok(Decision::Follow(change, _)) if change.may_block() => -i64::from(libc::EINVAL),
            Ok(Decision::Follow(change, shorter)) => {
                arguments[2] = shorter.unwrap_or(arguments[2]);
                let result = execute(arguments);
                match self.0.end_call(caller, name, change, Some(result)) {
                    0 => result,
                    error => -i64::from(error),
                }
            }
            Err(error) => {
                self.check(name, Err(error));
                return Handling::Pass;
            }
        })
    }

    fn check(&mut self, call: &str, result: Result<()>) {
        if let Err(error) = result {
            self.0.record.note_gap(format!("cannot follow `{call}`: {error}"));
        }
    }

    /// Records the creation of everything in the folder, as durable. The record must be empty.
    pub fn add_existing(&mut self) -> Result<()> {
        let root = self.0.record.root().to_owned();
        self.0.record.add_existing(&root)?;
        self.0.record.sync_all()
    }

    /// Records an empty file or directory that a function has just created without a caught call.
    pub fn add_created(&mut self, path: &Path, function: &'static str) {
        let result = self.0.record.add(path, function);
        self.check(function, result);
    }

    /// Records a file with its content, a directory or a symbolic link that this process has just copied into the
    /// folder. It counts as durable.
    pub fn add_copy(&mut self, path: &Path) -> Result<()> {
        let record = &mut self.0.record;
        record.add(path, "open")?;
        record.disk.save_last_name();
        if path.symlink_metadata()?.is_file()
            && let Some(file) = record.open(path)?
        {
            record.read_changes(&file, WHOLE_FILE, "write")?;
            record.disk.sync_without_names(file.number);
        }
        Ok(())
    }

    /// Records an operation that no caught call has made.
    pub fn apply(&mut self, operation: Operation) {
        self.0.record.apply(operation);
    }

    /// Treats a file like a mapped one from now on, and records its present changes. This is for files that
    /// libc writes to without a caught call.
    pub fn watch(&mut self, fd: c_int, metadata: Metadata) {
        let record = &mut self.0.record;
        let result = record.open_own(fd, metadata).and_then(|file| {
            let Some(file) = file else { return Ok(()) };
            record.note_mapped(file.metadata.ino());
            record.read_mapped(&file, WHOLE_FILE)
        });
        self.check("fwrite", result);
    }

    /// Whether any file is mapped or watched.
    pub fn has_mapped_files(&self) -> bool {
        !self.0.record.mapped.is_empty()
    }

    /// Records the present changes of mapped files. Syncs do this by themselves.
    pub fn read_mapped(&mut self) {
        let result = self.0.record.read_all_mapped();
        self.check("mmap", result);
    }

    /// Keeps a file open for [`read_range`](LocalFolder::read_range).
    pub fn keep_open(&mut self, fd: c_int, metadata: Metadata) {
        let record = &mut self.0.record;
        let result = record
            .open_own(fd, metadata)
            .and_then(|file| file.map_or(Ok(()), |file| record.keep_open(&file)));
        self.check("mmap", result);
    }

    /// Records the present changes in a part of a file, for callers that know which pages were used.
    pub fn read_range(&mut self, file: u64, range: Range<u64>) {
        let record = &mut self.0.record;
        let result = record
            .open_mapped(file)
            .and_then(|file| file.map_or(Ok(()), |file| record.read_changes(&file, range, "mmap")));
        self.check("mmap", result);
    }

    /// Syncs a part of a file, for callers that know its mappings. Returns an error number, or 0.
    pub fn sync_range(&mut self, file: u64, range: Range<u64>) -> c_int {
        let file = self.0.record.open_mapped(file);
        file.and_then(|file| file.map_or(Ok(0), |file| self.0.sync(&file, range, SyncKind::Data)))
            .unwrap_or_else(|error| {
                self.check("msync", Err(error));
                0
            })
    }

    /// Syncs the bytes that a write to a descriptor has changed, as `O_DSYNC` does, or with `is_full` as `O_SYNC`.
    /// Returns an error number, or 0.
    pub fn sync_written(&mut self, fd: c_int, range: Range<u64>, is_full: bool) -> c_int {
        let kind = if is_full { SyncKind::Full } else { SyncKind::Data };
        let file = file_metadata(fd).map_or(Ok(None), |data| self.0.record.open_own(fd, data));
        file.and_then(|file| file.map_or(Ok(0), |file| self.0.sync(&file, range, kind)))
            .unwrap_or_else(|error| {
                self.check("write", Err(error));
                0
            })
    }

    /// Lets the next sync cover only the changes before the [start](Operation::sync_start_mark) with this id,
    /// or all of them.
    pub const fn limit_next_sync(&mut self, start: Option<u32>) {
        self.0.ending_sync = start;
    }

    /// The number of bytes in all files.
    pub fn used_bytes(&self) -> u64 {
        self.0.record.used_bytes()
    }

    /// The recorded length of a file.
    pub fn length(&self, file: u64) -> u64 {
        self.0.record.disk.current().content(file).map_or(0, Content::length)
    }

    /// The number of the file that has or had this inode in the folder.
    pub fn number(&self, device: u64, inode: u64) -> Option<u64> {
        self.0
            .record
            .numbers
            .by_inode
            .get(&inode)
            .copied()
            .filter(|_| device == self.0.record.device)
    }

    /// The operations since the last call, in the order in which they took effect.
    pub fn take_operations(&mut self) -> Vec<Operation> {
        self.0.record.log.replace(Vec::new()).unwrap_or_default()
    }

    /// Whether the attributes alone prove that a file belongs to the folder.
    pub fn knows(&self, file: &Metadata) -> bool {
        self.0.record.knows(file)
    }

    /// The numbers by which operations name files.
    pub fn numbers(&mut self) -> &mut Numbers {
        &mut self.0.record.numbers
    }

    /// The first reason why the record may be incomplete.
    pub fn gap(&self) -> Option<&str> {
        self.0.record.gap.as_deref()
    }

    /// A path that loses a change if the power is lost now.
    pub fn unsynced_path(&self) -> Option<PathBuf> {
        self.0.record.unsynced_path()
    }

    /// Begins or ends the fault with this id.
    pub fn set_fault(&mut self, id: usize, fault: Option<CallFault>) {
        self.0.faults.end(id);
        fault.into_iter().for_each(|fault| self.0.faults.begin(id, fault, None));
    }

    /// Lets these numbers of writes and of syncs succeed before one can fail. `None` keeps the present count.
    pub fn spare_calls(&mut self, [writes, syncs]: [Option<u32>; 2]) {
        let faults = &mut self.0.faults;
        faults.spared_writes = writes.unwrap_or(faults.spared_writes);
        faults.spared_syncs = syncs.unwrap_or(faults.spared_syncs);
    }

    /// The ids of the faults that calls have met since this was last asked.
    pub fn take_met_faults(&mut self) -> BTreeSet<usize> {
        self.0.faults.take_met()
    }
}
