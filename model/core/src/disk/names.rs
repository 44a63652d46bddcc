//! The operations of a [`Disk`] that change its [directory](super::directory): truncate, rename and delete.

use super::Disk;
use super::directory::{DIRECTORY, Directory, Kind, change};
use super::stored_files::Content;
use crate::node::{Effect, Node};

impl<N: Node> Disk<'_, N> {
    /// Cuts a log to a length, or extends it with zeros. A power loss can undo this until the log is synced.
    ///
    /// # Panics
    /// The file is a cell.
    pub fn truncate(self, log: &str, length: usize) {
        let files = &self.io.stored_files;
        let is_cell = files.find(log).is_some_and(|file| files.is_cell(file));
        assert!(!is_cell, "`{log}` was put as a cell and cannot be truncated");
        let mut bytes = self.io.disk().read(log).to_vec();
        if bytes.len() == length {
            return;
        }
        bytes.resize(length, 0);
        // If a power loss keeps the truncation, it also keeps the earlier writes.
        let copy = self.io.stored_files.unused_name();
        if !bytes.is_empty() {
            self.io.disk().append_durable(&copy, &bytes);
        }
        self.change_directory(&change(Kind::Truncation, &[(log, &copy)]));
    }

    /// Gives a file another name, and replaces the file that had it, in one atomic step. Does nothing if `from` does
    /// not exist.
    ///
    /// A power loss can undo this until you sync the file or the [directory](Disk::sync_directory). It can also keep
    /// the new name and lose the file's unsynced data, so sync the file first.
    pub fn rename(self, from: &str, to: &str) {
        if from == to || self.io.disk().get(from).is_none() {
            return;
        }
        let files = &self.io.stored_files;
        let Some(file) = files.find(from) else { return };
        let is_synced = files.files[file].synced > 0
            || self
                .io
                .effects
                .iter()
                .any(|it| matches!(it, Effect::Sync { file: own, .. } if *own == file));
        let bound = [(to, files.stored_name(file)), (from, &files.unused_name())];
        let kind = if is_synced { Kind::RenameOfSyncedFile } else { Kind::Rename };
        let rename = change(kind, &bound);
        self.change_directory(&rename);
    }

    /// Deletes a file, if it exists. A power loss can bring it back until you sync the
    /// [directory](Disk::sync_directory).
    #[doc(alias("remove", "unlink"))]
    pub fn delete(self, file: &str) {
        if self.io.disk().get(file).is_some() {
            let deletion = change(Kind::Deletion, &[(file, &self.io.stored_files.unused_name())]);
            self.change_directory(&deletion);
        }
    }

    /// Makes all renames, deletions and truncations so far survive a power loss. Later effects wait for it.
    pub fn sync_directory(self) {
        self.sync_names(None);
    }

    fn change_directory(self, change: &str) {
        let mut directory = self.io.stored_files.directory();
        directory.push(change);
        let value = directory.encode(directory.len());
        self.write_directory(vec![value]);
    }

    /// Syncs the changes that a sync of this file covers, or all changes.
    pub(super) fn sync_names(self, name: Option<&str>) {
        let mut directory: Directory<'_> = self.io.stored_files.directory();
        // A program could not open such a file to sync it.
        let is_gone =
            |name| directory.is_removed(name) && self.io.stored_files.find(name).is_none();
        if name.is_some_and(is_gone) || !directory.sync(name) {
            return;
        }
        // A power loss may keep any number of the other changes, so each gets a value again.
        let counts = directory.synced..=directory.len();
        let values: Vec<Vec<u8>> = counts.map(|count| directory.encode(count)).collect();
        let unsynced = values.len() - 1;
        let (file, upto) = self.io.disk().write_directory(values);
        self.io.push(Effect::Sync { file, upto: upto - unsynced, token: None });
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
