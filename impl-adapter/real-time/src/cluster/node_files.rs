//! A directory that serves as a node's disk in live runs.

use schism_simulator::hosted_node::SavedFile;
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{Error, Result, Write};
use std::path::{Path, PathBuf};

/// The files of one node. A log is only appended to; a cell is always replaced as a whole.
pub(super) struct NodeFiles {
    folder: PathBuf,
    logs: BTreeMap<String, File>,
}

const LOG: &str = "log";
const CELL: &str = "cell";

impl NodeFiles {
    /// Opens the directory, and creates it if it doesn't exist.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub(super) fn open(folder: &Path) -> Result<NodeFiles> {
        fs::create_dir_all(folder).map_err(|error| with_context("make", folder, &error))?;
        Ok(NodeFiles { folder: folder.to_owned(), logs: BTreeMap::new() })
    }

    /// All files with their contents, sorted by name.
    ///
    /// # Errors
    /// The directory or a file cannot be read.
    pub(super) fn read(&self) -> Result<Vec<SavedFile>> {
        self.read_all().map_err(|error| with_context("read", &self.folder, &error))
    }

    fn read_all(&self) -> Result<Vec<SavedFile>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let path = entry?.path();
            let kind = path.extension().and_then(|ending| ending.to_str());
            let name = path.file_stem().and_then(|stem| stem.to_str()).and_then(unescape);
            // Skip anything else, such as a cell that was written but not yet renamed into place.
            if let (Some(kind @ (LOG | CELL)), Some(file)) = (kind, name) {
                files.push(SavedFile { file, bytes: fs::read(&path)?, is_cell: kind == CELL });
            }
        }
        files.sort_by(|a, b| a.file.cmp(&b.file));
        Ok(files)
    }

    /// Appends to a log, or replaces a cell if `is_cell` is set.
    ///
    /// # Errors
    /// Writing failed, for example because the disk is full.
    pub(super) fn write(&mut self, file: &str, bytes: &[u8], is_cell: bool) -> Result<()> {
        let written = self.write_file(file, bytes, is_cell);
        written.map_err(|error| with_context("write", &self.folder, &error))
    }

    fn write_file(&mut self, file: &str, bytes: &[u8], is_cell: bool) -> Result<()> {
        if is_cell {
            let (path, new) = (self.path(file, CELL), self.path(file, "new"));
            fs::write(&new, bytes)?;
            return fs::rename(new, path);
        }
        if !self.logs.contains_key(file) {
            let log = OpenOptions::new().create(true).append(true).open(self.path(file, LOG))?;
            self.logs.insert(file.to_owned(), log);
        }
        self.logs.get_mut(file).map_or(Ok(()), |log| log.write_all(bytes))
    }

    /// Makes everything written to a file durable.
    ///
    /// # Errors
    /// Syncing failed.
    pub(super) fn sync(&mut self, file: &str) -> Result<()> {
        self.make_durable(file).map_err(|error| with_context("sync", &self.folder, &error))
    }

    fn make_durable(&self, file: &str) -> Result<()> {
        if let Some(log) = self.logs.get(file) {
            return log.sync_data();
        }
        for kind in [CELL, LOG] {
            let path = self.path(file, kind);
            if path.exists() {
                File::open(path)?.sync_all()?;
            }
        }
        // New and renamed files are only durable once their directory is synced too.
        File::open(&self.folder)?.sync_all()
    }

    fn path(&self, file: &str, kind: &str) -> PathBuf {
        self.folder.join(format!("f{}.{kind}", escape(file)))
    }
}

/// Adds the failed operation and the directory to an I/O error.
fn with_context(action: &str, folder: &Path, error: &Error) -> Error {
    Error::new(
        error.kind(),
        format!("cannot {action} a node's files in {}: {error}", folder.display()),
    )
}

/// Escapes a name for any file system: bytes other than ASCII letters, digits and `-` become `_`
/// and their hex code. The caller adds a prefix, so that no file name is empty.
fn escape(name: &str) -> String {
    let mut text = String::new();
    for byte in name.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' => text.push(char::from(byte)),
            _ => text.push_str(&format!("_{byte:02x}")),
        }
    }
    text
}

/// Reverses [`escape`]; `None` if the name isn't one of ours.
fn unescape(escaped: &str) -> Option<String> {
    let mut bytes = Vec::new();
    let mut rest = escaped.strip_prefix('f')?.bytes();
    while let Some(byte) = rest.next() {
        if byte == b'_' {
            let code = [rest.next()?, rest.next()?];
            bytes.push(u8::from_str_radix(std::str::from_utf8(&code).ok()?, 16).ok()?);
        } else {
            bytes.push(byte);
        }
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_with_any_name_are_read_back() {
        let folder = std::env::temp_dir().join(format!("schism-files-{}", std::process::id()));
        let mut files = NodeFiles::open(&folder).expect("a temporary folder can be made");
        for name in ["wal", "../up", "a b/ü_5f", ""] {
            files.write(name, b"one", false).expect("it can be written");
            files.write(name, b"two", false).expect("it can be written");
            files.sync(name).expect("it can be synced");
        }
        files.write("cell", b"old", true).expect("it can be written");
        files.write("cell", b"new", true).expect("it can be written");
        files.sync("cell").expect("it can be synced");
        fs::write(folder.join("stray.txt"), "no").expect("it can be written");
        let found =
            NodeFiles::open(&folder).and_then(|files| files.read()).expect("it can be read");
        let kept = |file: &str, bytes: &[u8], whole| SavedFile {
            file: file.to_owned(),
            bytes: bytes.to_vec(),
            is_cell: whole,
        };
        let names = ["", "../up", "a b/ü_5f"].map(|name| kept(name, b"onetwo", false));
        let rest = [kept("cell", b"new", true), kept("wal", b"onetwo", false)];
        assert_eq!(found, [names.to_vec(), rest.to_vec()].concat());
        fs::remove_dir_all(folder).expect("it was made above");
    }
}
