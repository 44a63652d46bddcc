//! The operations of a [`Disk`] that change its [directory](super::directory): truncate, rename and delete.
//! If the disk fails, a plain method takes the node down, and a `try_` method returns the error.

use super::creations::Creation;
use super::directory::{DIRECTORY, Directory, Kind, Truncation, change};
use super::failing_calls::Handling;
use super::stored_files::{Content, File, StoredFiles};
use super::{Disk, DiskError};
use crate::fault::DiskCall;
use crate::node::{Effect, Node};
use schism_base::kernel_version::KernelBehaviour;

impl<N: Node> Disk<'_, N> {
    /// Cuts a log to a length, or extends it with zeros. A missing log is created.
    ///
    /// Until you [sync](Disk::sync) the log, a power loss can undo this. A sync of the directory does not help. A cut
    /// inside a page of 4,096 bytes can also be [torn](crate::fault::KeptPages::TORN_TRUNCATIONS), so that old bytes
    /// follow the ones that you append. To rule that out, sync the log before you append.
    ///
    /// # Panics
    /// The file is a cell.
    pub fn truncate(self, log: &str, length: usize) {
        if self.io.disk().meet_fault(DiskCall::Truncation, log, Handling::Stops).is_ok() {
            self.set_length(log, length);
        }
    }

    /// Like [`Disk::truncate`], but returns disk errors to the node.
    ///
    /// # Errors
    /// The disk failed. The log is unchanged.
    pub fn try_truncate(self, log: &str, length: usize) -> Result<(), DiskError> {
        self.io.disk().meet_fault(DiskCall::Truncation, log, Handling::Returns)?;
        self.set_length(log, length);
        Ok(())
    }

    fn set_length(self, log: &str, length: usize) {
        let source = self.io.stored_files.find(log);
        let is_cell = source.is_some_and(|file| self.io.stored_files.is_cell(file));
        assert!(!is_cell, "`{log}` was put as a cell and cannot be truncated");
        self.io.stored_files.create(log);
        let mut bytes = self.io.disk().read(log).to_vec();
        if bytes.len() == length {
            return;
        }
        let shared = bytes.len().min(length);
        bytes.resize(length, 0);
        let copy = self.io.stored_files.unused_name();
        let is_synced = self.io.disk().was_synced(log);
        let host = &self.io.host;
        let change =
            if host.kernel.min(host.options.saved_on).has(KernelBehaviour::UnsavedTruncations) {
                // The log must still exist if a power loss keeps only its name.
                self.io.stored_files.creation_of(log).is_synced = is_synced;
                let inode = self.io.stored_files.directory().inode(log);
                Truncation { inode, copy: &copy, length }.encode()
            } else {
                change(Kind::TruncationOfName, &[(log, &copy)])
            };
        self.io.stored_files.note_copy(log, &copy, is_synced);
        let source = source.filter(|_| !self.io.stored_files.has_first_rules);
        match source.filter(|file| self.io.disk().durable_length(*file) < shared) {
            Some(source) => {
                self.io.disk().append_accepted(&copy, &bytes);
                self.io.stored_files.link_copy(&copy, source, shared);
            }
            None if bytes.is_empty() => {}
            None => self.io.disk().append_durable(&copy, &bytes),
        }
        self.change_directory(&change);
    }

    /// The length up to which a file is durable before the node's next effect.
    fn durable_length(self, file: usize) -> usize {
        let queued = self.io.effects.iter().filter_map(|effect| match effect {
            Effect::Sync { file: own, upto, token: None, .. } if *own == file => Some(*upto),
            _ => None,
        });
        queued.fold(self.io.stored_files.files[file].synced, usize::max)
    }

    /// Whether the node has ever synced the file that has this name.
    fn was_synced(self, name: &str) -> bool {
        let files = &self.io.stored_files;
        if let Some(creation) =
            files.creations.get(files.resolve(name)).filter(|_| !files.has_first_rules)
        {
            return creation.is_synced;
        }
        let Some(file) = files.find(name) else { return false };
        let is_sync = |it: &Effect<N>| matches!(it, Effect::Sync { file: own, .. } if *own == file);
        files.files[file].synced > 0 || self.io.effects.iter().any(is_sync)
    }

    /// Gives a file another name, and replaces the file that had it, in one atomic step. Does nothing if `from` does
    /// not exist. An empty log exists, although [`Disk::get`] returns `None` for it.
    ///
    /// A power loss can undo this until you sync the file or the [directory](Disk::sync_directory). It can also keep
    /// the new name and lose the file's unsynced data, so sync the file first.
    pub fn rename(self, from: &str, to: &str) {
        if self.io.disk().meet_fault(DiskCall::Rename, from, Handling::Stops).is_ok() {
            self.move_name(from, to);
        }
    }

    /// Like [`Disk::rename`], but returns disk errors to the node.
    ///
    /// # Errors
    /// The disk failed. Both names are unchanged.
    pub fn try_rename(self, from: &str, to: &str) -> Result<(), DiskError> {
        self.io.disk().meet_fault(DiskCall::Rename, from, Handling::Returns)?;
        self.move_name(from, to);
        Ok(())
    }

    fn move_name(self, from: &str, to: &str) {
        if from == to || !self.io.stored_files.exists(from) {
            return;
        }
        let is_synced = self.io.disk().was_synced(from);
        let files = &self.io.stored_files;
        let bound = [(to, files.directory().inode(from)), (from, &files.unused_name())];
        let kind = if is_synced { Kind::RenameOfSyncedFile } else { Kind::Rename };
        let rename = change(kind, &bound);
        self.change_directory(&rename);
    }

    /// Deletes a file, if it exists. A power loss can bring it back until you sync the
    /// [directory](Disk::sync_directory).
    #[doc(alias("remove", "unlink"))]
    pub fn delete(self, file: &str) {
        if self.io.disk().meet_fault(DiskCall::Removal, file, Handling::Stops).is_ok() {
            self.remove_name(file);
        }
    }

    /// Like [`Disk::delete`], but returns disk errors to the node.
    ///
    /// # Errors
    /// The disk failed. The file still exists.
    pub fn try_delete(self, file: &str) -> Result<(), DiskError> {
        self.io.disk().meet_fault(DiskCall::Removal, file, Handling::Returns)?;
        self.remove_name(file);
        Ok(())
    }

    fn remove_name(self, file: &str) {
        if self.io.stored_files.exists(file) {
            let deletion = change(Kind::Deletion, &[(file, &self.io.stored_files.unused_name())]);
            self.change_directory(&deletion);
        }
    }

    /// Makes all new names, renames and deletions so far survive a power loss. Later effects wait for it.
    ///
    /// As on XFS and btrfs, it saves neither unsynced bytes nor truncations. These need a [sync](Disk::sync) of their file.
    pub fn sync_directory(self) {
        if self.io.disk().meet_fault(DiskCall::DirectorySync, ".", Handling::Stops).is_ok() {
            self.save_names();
        }
    }

    /// Like [`Disk::sync_directory`], but returns disk errors to the node.
    ///
    /// # Errors
    /// The disk failed. Nothing has become durable.
    pub fn try_sync_directory(self) -> Result<(), DiskError> {
        self.io.disk().meet_fault(DiskCall::DirectorySync, ".", Handling::Returns)?;
        self.save_names();
        Ok(())
    }

    fn save_names(self) {
        for file in 0..self.io.stored_files.files.len() {
            let files = &self.io.stored_files;
            let has_bytes = !files.is_cell(file) && files.files[file].len() > 0;
            if let Some(name) = files.visible_name(file).filter(|_| has_bytes).map(str::to_owned) {
                let is_synced = self.io.disk().was_synced(&name);
                self.io.stored_files.creation_of(&name).is_synced = is_synced;
            }
        }
        self.io.stored_files.creations.0.iter_mut().for_each(|it| it.is_durable = true);
        self.sync_names(None);
    }

    fn change_directory(self, change: &str) {
        let mut directory = self.io.stored_files.directory();
        directory.push(change);
        let value = directory.encode(directory.len());
        self.write_directory(vec![value]);
    }

    /// Syncs the changes that a sync of this file covers, or all changes of names.
    pub(super) fn sync_names(self, name: Option<&str>) {
        let files = &self.io.stored_files;
        let mut directory: Directory<'_> = files.directory();
        // A program could not open such a file to sync it.
        let is_gone = |name| directory.is_removed(name) && !files.exists(name);
        let creation = name.and_then(|name| files.creations.get(files.resolve(name)));
        let earlier_rename =
            creation.filter(|_| !files.has_first_rules).and_then(|it| it.earlier_rename.as_deref());
        if name.is_some_and(is_gone) || !directory.sync(name, earlier_rename) {
            return;
        }
        // A power loss may keep any number of the other changes, so each gets a value again.
        let counts = directory.synced..=directory.len();
        let values: Vec<Vec<u8>> = counts.map(|count| directory.encode(count)).collect();
        let unsynced = values.len() - 1;
        let (file, upto) = self.io.disk().write_directory(values);
        self.io.push(Effect::Sync {
            file,
            upto: upto - unsynced,
            token: None,
            is_directory: false,
            later_effects: 0,
        });
    }

    /// Adds values to the cell in one write, which no injected fault hits. Returns the cell and its length.
    fn write_directory(self, new: Vec<Vec<u8>>) -> (usize, usize) {
        let files = &mut self.io.stored_files;
        let file = files.file(DIRECTORY, || Content::Cell(Vec::new()));
        files.directory_cell = Some(file);
        if let Content::Cell(values) = &mut files.files[file].content {
            values.extend(new);
        }
        let upto = files.files[file].len();
        self.io.push(Effect::Write { file, upto });
        (file, upto)
    }
}

impl StoredFiles {
    /// Whether a file has this name, even an empty one.
    fn exists(&self, name: &str) -> bool {
        self.find(name).is_some_and(|file| self.files[file].len() > 0)
            || self.creations.get(self.resolve(name)).is_some()
            || self.directory().binds_file(name)
    }

    fn creation_of(&mut self, name: &str) -> &mut Creation {
        let stored_name = self.resolve(name).to_owned();
        self.creations.entry(&stored_name, self.files.iter().map(File::len).sum())
    }

    /// Creates an empty log, unless a file has this name.
    pub(super) fn create(&mut self, name: &str) {
        if !self.exists(name) {
            let earlier_rename = self.directory().last_rename_of_synced_file().map(str::to_owned);
            self.creation_of(name).earlier_rename = earlier_rename;
        }
    }

    /// Records the creation of a file by its first write, if a sync of that file will cover a rename.
    #[inline]
    pub(super) fn note_write(&mut self, name: &str) {
        if self.directory_cell.is_some() && self.directory().last_rename_of_synced_file().is_some()
        {
            self.create(name);
        }
    }

    #[inline]
    pub(super) fn note_sync(&mut self, name: &str) {
        if !self.creations.0.is_empty() && self.creations.get(self.resolve(name)).is_some() {
            let creation = self.creation_of(name);
            (creation.is_durable, creation.is_synced) = (true, true);
        }
    }

    /// Gives the stored file that a truncation creates the record of the log.
    fn note_copy(&mut self, log: &str, copy: &str, is_synced: bool) {
        let source = self.creations.get(self.resolve(log));
        let earlier_rename = source.and_then(|it| it.earlier_rename.clone());
        let creation = self.creations.entry(copy, 0);
        // The directory decides whether the copy has a name after a power loss.
        (creation.is_durable, creation.is_synced) = (true, is_synced);
        creation.earlier_rename = earlier_rename;
    }
}
