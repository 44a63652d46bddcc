//! Keeps the model of a disk equal to a real folder, and applies power losses and damage to both.

use super::kernel;
use super::open_file::{Handle, OpenFile, changed_pages, own_descriptor};
use crate::{Damage, PowerLoss};
use libc::c_int;
use schism_files_core::{
    Disk, Guarantees, Image, Keeping, Kept, Loss, Numbers, Operation, PAGE, ROOT,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{Error, ErrorKind, Result};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(super) const WHOLE_FILE: Range<u64> = 0..u64::MAX;

pub(super) struct Record {
    root: PathBuf,
    pub device: u64,
    /// Whether a known inode always belongs to the folder, because the file system does not reuse it.
    keeps_inodes: bool,
    pub disk: Disk,
    pub numbers: Numbers,
    /// The operations that were not taken yet, if anybody takes them.
    pub log: Option<Vec<Operation>>,
    /// Descriptors of the files that this process has mapped.
    kept_open: BTreeMap<u64, Arc<File>>,
    /// The files when the last program started.
    at_start: Option<Image>,
    /// The files that programs can change without a recorded call, as through memory.
    pub mapped: BTreeSet<u64>,
    /// The mapped files that could not be read, because they had no name.
    unread: BTreeSet<u64>,
    /// The first reason why a sync may be missing from the record.
    pub gap: Option<String>,
    /// The number of changes that programs have made.
    changes: u64,
    /// The number of those that belong to the set-up of a cluster.
    set_up_changes: u64,
    /// The last call that changed each file without syncing it.
    data_calls: BTreeMap<u64, LastCall>,
    /// The last call that changed each name.
    name_calls: BTreeMap<PathBuf, LastCall>,
    /// The rules that the last power loss needed.
    pub rules: Vec<String>,
    /// Whether the last power loss took a call of the setup.
    pub has_lost_set_up: bool,
}

/// A call that a report can name.
struct LastCall {
    order: u64,
    name: &'static str,
    /// The number of the file or directory whose sync would make the call durable.
    needs_sync_of: u64,
    written: Option<Range<u64>>,
    fate: &'static str,
}

pub(super) fn inode_at(path: &Path) -> Option<u64> {
    fs::symlink_metadata(path).ok().map(|metadata| metadata.ino())
}

impl Record {
    pub(super) fn new(root: PathBuf) -> Record {
        let directory = File::open(&root).ok();
        let metadata = directory.as_ref().and_then(|directory| directory.metadata().ok());
        let (device, inode) = metadata.map_or((0, 0), |data| (data.dev(), data.ino()));
        Record {
            device,
            keeps_inodes: directory.as_ref().is_some_and(kernel::is_on_tmpfs),
            numbers: Numbers::new(inode),
            log: None,
            kept_open: BTreeMap::new(),
            root,
            disk: Disk::default().with_unordered_syncs(),
            at_start: None,
            mapped: BTreeSet::new(),
            unread: BTreeSet::new(),
            gap: None,
            changes: 0,
            set_up_changes: 0,
            data_calls: BTreeMap::new(),
            name_calls: BTreeMap::new(),
            rules: Vec::new(),
            has_lost_set_up: false,
        }
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    pub(super) fn apply(&mut self, operation: Operation) {
        self.disk.apply(&operation);
        if let Some(log) = &mut self.log {
            log.push(operation);
        }
    }

    pub(super) fn sync_range(&mut self, file: u64, range: Range<u64>) {
        self.disk.range_sync(file, range).into_iter().for_each(|operation| self.apply(operation));
    }

    /// Whether the attributes alone prove that a file belongs to the folder.
    pub(super) fn knows(&self, file: &Metadata) -> bool {
        self.keeps_inodes
            && file.dev() == self.device
            && self.numbers.by_inode.contains_key(&file.ino())
    }

    /// The file or directory of a descriptor of this process, if it is in the folder.
    pub(super) fn open_own(&self, fd: c_int, metadata: Metadata) -> Result<Option<OpenFile>> {
        let number = self.numbers.by_inode.get(&metadata.ino()).copied();
        // An unknown file without a name was opened before the folder was restored.
        if !(metadata.is_file() || metadata.is_dir())
            || (number.is_none() && metadata.nlink() == 0)
            || !(self.knows(&metadata)
                || fs::read_link(own_descriptor(fd))?.starts_with(&self.root))
        {
            return Ok(None);
        }
        let number = number.map_or_else(|| self.number(&own_descriptor(fd), &metadata), Ok)?;
        let kept = self.kept_open.get(&number).cloned();
        Ok(Some(OpenFile {
            number,
            metadata,
            handle: kept.map_or(Handle::Borrowed(fd), Handle::Opened),
        }))
    }

    /// Keeps a file open that this process maps, so that comparing it releases no locks.
    pub(super) fn keep_open(&mut self, file: &OpenFile) -> Result<()> {
        if matches!(file.handle, Handle::Borrowed(_)) && file.metadata.nlink() > 0 {
            self.kept_open.retain(|_, file| file.metadata().is_ok_and(|data| data.nlink() > 0));
            self.kept_open.insert(file.number, file.for_reading()?);
        }
        Ok(())
    }

    /// Whether a canonical path is below the folder.
    pub(super) fn contains(&self, path: &Path) -> bool {
        path.parent().is_some_and(|parent| parent.starts_with(&self.root))
    }

    pub(super) const fn end_set_up(&mut self) {
        self.set_up_changes = self.changes;
    }

    pub(super) fn has_changes(&self) -> bool {
        self.changes > 0 || !self.mapped.is_empty() || self.gap.is_some()
    }

    pub(super) fn used_bytes(&self) -> u64 {
        let image = self.disk.current();
        let files: BTreeSet<u64> = image.paths().into_values().collect();
        files.into_iter().filter_map(|file| Some(image.content(file)?.length())).sum()
    }

    pub(super) fn note_gap(&mut self, reason: String) {
        self.gap.get_or_insert(reason);
    }

    pub(super) fn note_mapped(&mut self, inode: u64) {
        self.mapped.extend(self.numbers.by_inode.get(&inode));
    }

    /// Keeps a report from blaming the program for a sync that a fault has spoiled.
    pub(super) fn note_useless_sync(&mut self, number: u64, fate: &'static str) {
        let calls = self.data_calls.values_mut().chain(self.name_calls.values_mut());
        calls.filter(|call| call.needs_sync_of == number).for_each(|call| call.fate = fate);
    }

    fn next_call(&mut self, name: &'static str, needs_sync_of: u64) -> LastCall {
        self.changes += 1;
        LastCall {
            order: self.changes,
            name,
            needs_sync_of,
            written: None,
            fate: "was never synced",
        }
    }

    fn relative<'a>(&self, path: &'a Path) -> &'a Path {
        path.strip_prefix(&self.root).unwrap_or(path)
    }

    fn number(&self, path: &Path, metadata: &Metadata) -> Result<u64> {
        self.numbers.by_inode.get(&metadata.ino()).copied().ok_or_else(|| {
            let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
            Error::other(format!("`{}` was created unseen", self.relative(&path).display()))
        })
    }

    /// Opens a path of the folder, if it is a regular file or a directory.
    pub(super) fn open(&self, path: &Path) -> Result<Option<OpenFile>> {
        match fs::metadata(path) {
            Ok(metadata) if metadata.is_file() || metadata.is_dir() => {
                let number = self.number(path, &metadata)?;
                let kept = self.kept_open.get(&number).cloned();
                let file = kept.map_or_else(|| File::open(path).map(Arc::new), Ok)?;
                Ok(Some(OpenFile { number, metadata, handle: Handle::Opened(file) }))
            }
            Err(error)
                if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                Err(error)
            }
            _ => Ok(None),
        }
    }

    /// A relative path of a file. It is empty if the file has no name.
    pub(super) fn path_of(&self, number: u64) -> PathBuf {
        let found = self.disk.current().paths().into_iter().find(|(_, file)| *file == number);
        found.map(|(path, _)| path).unwrap_or_default()
    }

    fn open_number(&self, number: u64) -> Result<Option<OpenFile>> {
        if let Some(file) = self.kept_open.get(&number) {
            let (metadata, handle) = (file.metadata()?, Handle::Opened(file.clone()));
            return Ok(Some(OpenFile { number, metadata, handle }));
        }
        let found = self.disk.current().paths().into_iter().find(|(_, file)| *file == number);
        found.map_or(Ok(None), |(path, _)| self.open(&self.root.join(path)))
    }

    pub(super) fn open_for_msync(&mut self, inode: u64) -> Result<Option<OpenFile>> {
        let number = *self.numbers.by_inode.get(&inode).ok_or(ErrorKind::NotFound)?;
        self.open_mapped(number)
    }

    pub(super) fn open_mapped(&mut self, number: u64) -> Result<Option<OpenFile>> {
        let file = self.open_number(number)?;
        if file.is_none() {
            self.unread.insert(number);
        }
        Ok(file)
    }

    /// Notes the call that changed a name, and returns the name with the number of its directory.
    fn change_name(&mut self, path: &Path, call: &'static str) -> Result<(u64, OsString)> {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidInput)?;
        let directory =
            if parent == self.root { ROOT } else { self.number(parent, &fs::metadata(parent)?)? };
        let fate = "was never followed by a sync of the directory";
        let call = LastCall { fate, ..self.next_call(call, directory) };
        self.name_calls.insert(self.relative(path).to_owned(), call);
        Ok((directory, name.to_owned()))
    }

    /// Records a new, empty file, a directory or a symbolic link. Pipes and sockets store nothing.
    pub(super) fn add(&mut self, path: &Path, call: &'static str) -> Result<()> {
        let metadata = fs::symlink_metadata(path)?;
        let (directory, name) = self.change_name(path, call)?;
        let (file, mode) = (self.numbers.add(metadata.ino()), metadata.mode() & 0o7777);
        if metadata.is_file() {
            self.apply(Operation::Create { directory, name, file, mode });
        } else if metadata.is_dir() {
            self.apply(Operation::MakeDirectory { directory, name, file, mode });
        } else if metadata.is_symlink() {
            let target = fs::read_link(path)?.into();
            self.apply(Operation::Symlink { directory, name, file, target });
        }
        Ok(())
    }

    pub(super) fn add_unnamed(&mut self, inode: u64) {
        let file = self.numbers.add(inode);
        self.apply(Operation::SetLength { file, length: 0 });
    }

    pub(super) fn link(&mut self, path: &Path) -> Result<()> {
        let file = self.number(path, &fs::symlink_metadata(path)?)?;
        if self.unread.contains(&file) {
            let path = self.relative(path).display();
            self.note_gap(format!("`{path}` was changed through `mmap` before it had a name"));
        }
        let (directory, name) = self.change_name(path, "link")?;
        self.apply(Operation::Link { directory, name, file });
        Ok(())
    }

    pub(super) fn remove(&mut self, path: &Path, call: &'static str) -> Result<()> {
        let (directory, name) = self.change_name(path, call)?;
        self.apply(Operation::Unlink { directory, name });
        Ok(())
    }

    pub(super) fn rename(&mut self, from: &Path, to: &Path, exchanges: bool) -> Result<()> {
        let (from_directory, from) = self.change_name(from, "rename")?;
        let (to_directory, to) = self.change_name(to, "rename")?;
        self.apply(if exchanges {
            Operation::Exchange { from_directory, from, to_directory, to }
        } else {
            Operation::Rename { from_directory, from, to_directory, to }
        });
        Ok(())
    }

    /// Records the data that a call has just written.
    pub(super) fn add_write(
        &mut self,
        file: u64,
        offset: u64,
        bytes: Vec<u8>,
        call: &'static str,
        syncs: bool,
    ) {
        // A write that syncs itself must not hide an earlier one that did not.
        let is_suspect = !syncs || self.disk.is_synced(file);
        let written = Some(offset..offset + bytes.len() as u64);
        self.apply(Operation::Write { file, offset, bytes });
        let call = LastCall { written, ..self.next_call(call, file) };
        if is_suspect {
            self.data_calls.insert(file, call);
        }
    }

    /// Records the length of a file if it has changed, or if the call has set it.
    pub(super) fn read_length(
        &mut self,
        open: &OpenFile,
        call: &'static str,
        is_set: bool,
    ) -> Result<()> {
        let (file, length) = (open.number, open.length()?);
        if is_set || length != open.metadata.len() {
            self.apply(Operation::SetLength { file, length });
            let call = self.next_call(call, file);
            self.data_calls.insert(file, call);
        }
        Ok(())
    }

    /// Records the length of a file, and the pages in a range that differ from the record.
    pub(super) fn read_changes(
        &mut self,
        open: &OpenFile,
        range: Range<u64>,
        call: &'static str,
    ) -> Result<()> {
        let (file, length) = (open.number, open.length()?);
        let Some(content) = self.disk.current().content(file) else { return Ok(()) };
        let pages = changed_pages(&*open.for_reading()?, content, &range)?.into_iter();
        let mut changes: Vec<Operation> =
            pages.map(|(offset, bytes)| Operation::Write { file, offset, bytes }).collect();
        // The length comes last, because a file grows only together with its data.
        if length != content.length() {
            changes.push(Operation::SetLength { file, length });
        }
        if !changes.is_empty() {
            changes.into_iter().for_each(|change| self.apply(change));
            let call = self.next_call(call, file);
            self.data_calls.insert(file, call);
        }
        Ok(())
    }

    /// Records what programs have changed in a range through memory.
    pub(super) fn read_mapped(&mut self, file: &OpenFile, range: Range<u64>) -> Result<()> {
        if self.mapped.contains(&file.number) {
            let page = PAGE as u64;
            let pages = range.start / page * page..range.end.div_ceil(page).saturating_mul(page);
            self.read_changes(file, pages, "mmap")
        } else {
            Ok(())
        }
    }

    pub(super) fn sync_all(&mut self) -> Result<()> {
        self.read_all_mapped()?;
        self.apply(Operation::SyncAll);
        Ok(())
    }

    pub(super) fn read_all_mapped(&mut self) -> Result<()> {
        self.mapped.retain(|number| self.disk.current().content(*number).is_some());
        for number in self.mapped.clone() {
            if let Some(file) = self.open_number(number)? {
                self.read_mapped(&file, WHOLE_FILE)?;
            }
        }
        Ok(())
    }

    /// A path that loses a change if the power is lost now.
    pub(super) fn unsynced_path(&self) -> Option<PathBuf> {
        let image = self.disk.after_power_loss(&mut |_| Kept::Nothing);
        self.lost_calls(&image).into_iter().next().map(|(path, _)| path)
    }

    /// Compares the record with the folder while no program runs, and returns a path that differs.
    fn find_difference(&mut self) -> Result<Option<PathBuf>> {
        for (path, number) in
            self.disk.current().paths().into_iter().chain([(PathBuf::new(), ROOT)])
        {
            match fs::symlink_metadata(self.root.join(&path)) {
                Ok(real) if self.numbers.by_inode.get(&real.ino()) == Some(&number) => {
                    self.disk.set_mode(number, real.mode() & 0o7777);
                }
                _ => return Ok(Some(Path::new(".").join(path))),
            }
        }
        self.read_all_mapped()?;
        self.mapped.clear();
        self.disk.current().find_difference_with(&self.root, |file, content| {
            Ok(file.metadata()?.len() == content.length()
                && changed_pages(file, content, &WHOLE_FILE)?.is_empty())
        })
    }

    pub(super) fn prepare_start(&mut self) -> Result<()> {
        self.root = self.root.canonicalize()?;
        if self.find_difference()?.is_some() {
            // A kernel may write everything back at any time, so this state is a legal one.
            let (root, changes) = (self.root.clone(), (self.changes, self.set_up_changes));
            *self = Record::new(root.clone());
            self.add_existing(&root)?;
            self.apply(Operation::SyncAll);
            (self.changes, self.set_up_changes) = changes;
        }
        self.at_start = Some(self.disk.after_crash());
        Ok(())
    }

    pub(super) fn add_existing(&mut self, directory: &Path) -> Result<()> {
        let paths = fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
        for path in paths.collect::<Result<BTreeSet<PathBuf>>>()? {
            let metadata = fs::symlink_metadata(&path)?;
            if self.numbers.by_inode.contains_key(&metadata.ino()) {
                self.link(&path)?;
                continue;
            }
            self.add(&path, "open")?;
            if metadata.is_dir() {
                self.add_existing(&path)?;
            } else if metadata.is_file()
                && let Some(file) = self.open(&path)?
            {
                self.read_changes(&file, WHOLE_FILE, "write")?;
            }
        }
        Ok(())
    }

    pub(super) fn lose_power(&mut self, keeping: Keeping) -> Result<PowerLoss> {
        if self.at_start.is_none() || !self.root.exists() {
            return Ok(PowerLoss::Lost(Vec::new()));
        }
        if let Some(path) = self.find_difference()? {
            let path = self.relative(&path).display();
            let reason =
                self.gap.as_deref().unwrap_or("something other than the program changed it");
            return Ok(PowerLoss::Inconclusive(format!(
                "`{path}` differs from the record: {reason}"
            )));
        }
        let Loss { image, rules, .. } = self.disk.lose_power(keeping);
        let lost = self.lost_calls(&image);
        let is_of_set_up = |call: &LastCall| call.order <= self.set_up_changes;
        // A call that needs the sync of a directory has no kept bytes.
        let describe = |(path, call): &(PathBuf, &LastCall)| {
            let origin = if is_of_set_up(call) { "; this call was part of the set-up" } else { "" };
            call.describe(path) + &self.disk.describe_kept(call.needs_sync_of, &image) + origin
        };
        let descriptions = lost.iter().map(describe).collect();
        let has_lost_set_up = lost.iter().any(|(_, call)| is_of_set_up(call));
        if image == self.disk.after_crash() {
            // Nothing is lost, so an unseen sync makes no difference.
            self.disk = Disk::from_image(&image, Guarantees::Usual).with_unordered_syncs();
        } else if let Some(gap) = &self.gap {
            let path = lost.first().map_or(Path::new("."), |(path, _)| path).display();
            return Ok(PowerLoss::Inconclusive(format!("`{path}` seems unsynced, but {gap}")));
        } else {
            self.restore(&image)?;
        }
        (self.rules, self.has_lost_set_up) = (rules.describe(), has_lost_set_up);
        Ok(PowerLoss::Lost(descriptions))
    }

    /// The paths that differ in an image, each with the last call that changed it. The latest is first.
    fn lost_calls(&self, image: &Image) -> Vec<(PathBuf, &LastCall)> {
        let current = self.disk.current();
        let (before, after) = (current.paths(), image.paths());
        let mut lost = Vec::new();
        for path in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
            let keeps_name = before.get(path) == after.get(path);
            let loses_data = |file: &&u64| match image.content(**file) {
                Some(content) => Some(content) != current.content(**file),
                None => !self.disk.is_synced(**file),
            };
            let data =
                before.get(path).filter(loses_data).and_then(|file| self.data_calls.get(file));
            let call = data.or_else(|| self.name_calls.get(path).filter(|_| !keeps_name));
            lost.extend(call.map(|call| (path.clone(), call)));
        }
        lost.sort_by_key(|(_, call)| std::cmp::Reverse(call.order));
        lost
    }

    /// Replaces the folder and the record by an image.
    pub(super) fn restore(&mut self, image: &Image) -> Result<()> {
        let mut record = Record::new(self.root.clone());
        image.write_with(&self.root, &mut |inode, number| {
            record.numbers.by_inode.insert(inode, number);
        })?;
        record.numbers.next = image.next_number();
        record.disk = Disk::from_image(image, Guarantees::Usual).with_unordered_syncs();
        record.log = self.log.as_ref().map(|_| Vec::new());
        record.set_up_changes = self.set_up_changes;
        *self = Record { at_start: self.at_start.take(), changes: self.changes, ..record };
        Ok(())
    }

    /// Tears or misdirects a write that has ended, and is not recorded yet. Returns a description.
    pub(super) fn corrupt_write(
        &mut self,
        file: &OpenFile,
        range: Range<u64>,
        tears: bool,
    ) -> Result<String> {
        let mut bytes = file.read(&range)?;
        let write =
            format!("`{}`: the write of bytes {range:?}", self.path_of(file.number).display());
        if tears {
            let half = bytes.len() / 2;
            bytes[half..].fill(0);
            file.for_writing()?.write_all_at(&bytes, range.start)?;
            return Ok(format!("{write} left zeros from offset {} on", range.start + half as u64));
        }
        let content = self.disk.current().content(file.number);
        let old_byte = |offset| content.map_or(0, |content| content.byte(offset));
        let old: Vec<u8> = range.clone().map(old_byte).collect();
        file.for_writing()?.write_all_at(&old, range.start)?;
        self.overwrite(file, range.start / 2, bytes)?;
        Ok(format!("{write} landed at offset {}", range.start / 2))
    }

    /// Changes a file durably, behind the back of the program.
    fn overwrite(&mut self, file: &OpenFile, offset: u64, bytes: Vec<u8>) -> Result<()> {
        let range = offset..offset + bytes.len() as u64;
        self.write(file, offset, bytes)?;
        self.sync_range(file.number, range);
        Ok(())
    }

    /// Writes to a file in place of the program.
    pub(super) fn write(&mut self, file: &OpenFile, offset: u64, bytes: Vec<u8>) -> Result<()> {
        if !bytes.is_empty() {
            file.for_writing()?.write_all_at(&bytes, offset)?;
            self.apply(Operation::Write { file: file.number, offset, bytes });
        }
        Ok(())
    }

    /// Damages one of the selected files, and describes the damage. `None` if there was nothing to damage.
    pub(super) fn damage(
        &mut self,
        damage: Damage,
        selects: &dyn Fn(&Path) -> bool,
    ) -> Result<Option<String>> {
        self.read_all_mapped()?;
        let image = self.disk.after_crash();
        let selected = image.paths().into_iter().filter(|(path, _)| selects(path));
        let paths: BTreeMap<u64, PathBuf> = selected.map(|(path, file)| (file, path)).collect();
        let contents = paths.keys().filter_map(|file| Some((*file, image.content(*file)?)));
        let contents = contents.filter(|(_, content)| content.length() > 0);
        Ok(Some(match damage {
            Damage::FlipBit(bit) => {
                let pages = contents.flat_map(|(file, content)| {
                    content.written_pages(0).map(move |page| (file, page))
                });
                let pages: Vec<(u64, Range<u64>)> = pages.collect();
                let Some((file, offset)) = nth_byte(&pages, bit / 8) else { return Ok(None) };
                let Some(file) = self.open_number(file)? else { return Ok(None) };
                let byte = file.read(&(offset..offset + 1))?[0];
                self.overwrite(&file, offset, vec![byte ^ (1 << (bit % 8))])?;
                let path = paths[&file.number].display();
                format!("`{path}`: bit {} of the byte at offset {offset} was flipped", bit % 8)
            }
            Damage::EmptyFile(nth) => {
                let files: Vec<u64> = contents.map(|(file, _)| file).collect();
                let Some(index) = nth.checked_rem(files.len()) else { return Ok(None) };
                let Some(file) = self.open_number(files[index])? else { return Ok(None) };
                file.for_writing()?.set_len(0)?;
                self.apply(Operation::SetLength { file: file.number, length: 0 });
                self.apply(Operation::SyncFile { file: file.number });
                let path = paths[&file.number].display();
                format!("`{path}`: bytes 0..{} were lost", file.metadata.len())
            }
            Damage::Revert => {
                let Some(old) = self.at_start.clone().filter(|old| *old != image) else {
                    return Ok(None);
                };
                self.restore(&old)?;
                "got the files of its last start".to_owned()
            }
        }))
    }
}

/// The file and the offset of the nth byte in these ranges of files. `nth` wraps around.
fn nth_byte(ranges: &[(u64, Range<u64>)], nth: u64) -> Option<(u64, u64)> {
    let mut left =
        nth.checked_rem(ranges.iter().map(|(_, range)| range.end - range.start).sum())?;
    for (file, range) in ranges {
        if range.start + left < range.end {
            return Some((*file, range.start + left));
        }
        left -= range.end - range.start;
    }
    None
}

impl LastCall {
    fn describe(&self, path: &Path) -> String {
        let LastCall { name, fate, .. } = self;
        let call = match &self.written {
            Some(Range { start, end }) => format!("`{name}` of bytes {start}..{end}"),
            None => format!("a change through `{name}`"),
        };
        format!("`{}`: {call} {fate}", path.display())
    }
}
