//! The state outside of a node's disk that outlives its processes.

use crate::Nanoseconds;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

const KIND: u32 = 0o170_000;
const REGULAR: u32 = 0o100_000;
const DIRECTORY: u32 = 0o040_000;

/// The state that one life leaves for the next one.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Survivors {
    /// Directories come before their entries.
    pub(crate) files: Vec<TemporaryFile>,
    /// The paths at which the machine has replaced, added or removed a file of the real one.
    pub(crate) claimed: BTreeSet<Vec<u8>>,
    /// The time at which the server first started, if a reboot keeps the changes to real files before it.
    pub(crate) started_at: Option<Nanoseconds>,
    /// The paths that a real machine may have in another state.
    pub(crate) doubts: BTreeMap<Vec<u8>, Doubt>,
    /// Those of System V shared memory and semaphores, whose content is not kept.
    pub(crate) keys: BTreeSet<i32>,
    /// One of the files that a reboot has just removed.
    pub(crate) lost: Option<Vec<u8>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TemporaryFile {
    /// As programs see it.
    pub path: Vec<u8>,
    /// Its kind and its permissions.
    pub mode: u32,
    /// For a symbolic link, its target.
    #[serde(with = "serde_bytes")]
    pub content: Vec<u8>,
    pub modified: Nanoseconds,
    pub origin: Option<CopyOrigin>,
    pub is_synced: bool,
}

/// Describes a file that began as a copy of one of the real machine.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct CopyOrigin {
    pub copied_at: Nanoseconds,
    /// The modification time of the real file.
    pub modified: Nanoseconds,
}

impl TemporaryFile {
    const fn is_directory(&self) -> bool {
        self.mode & KIND == DIRECTORY
    }

    /// Whether it still has the content of a real file.
    fn is_unchanged_copy(&self) -> bool {
        self.origin.is_some_and(|origin| origin.modified == self.modified)
    }

    /// Whether the machine has had it since this time. The names in a directory do not count.
    fn dates_from(&self, time: Nanoseconds) -> bool {
        self.origin.is_none_or(|origin| origin.copied_at <= time)
            && (self.is_directory() || self.is_unchanged_copy() || self.modified <= time)
    }
}

/// The reason why the state of a file is unknown.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Doubt {
    /// It was synced, so the program may expect it on a disk that a reboot leaves alone.
    Synced,
    /// It changed after a change of the disk that a crash point may have dropped.
    ChangedAtCrash,
    TooLarge,
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = match self {
            Doubt::Synced => "which held synced data before a simulated reboot removed it",
            Doubt::ChangedAtCrash => "which changed at the moment of a crash",
            Doubt::TooLarge => "which was too large to survive a simulated crash",
        };
        write!(f, "{reason}: keep data in the node's own folder")
    }
}

/// Whether a path is a folder, or in it.
fn is_below(path: &[u8], folder: &[u8]) -> bool {
    matches!(path.strip_prefix(folder), Some([] | [b'/', ..]))
}

impl Survivors {
    /// Whether the machine has its own version of any file of the real one.
    #[must_use]
    pub fn has_overlay_files(&self) -> bool {
        !self.claimed.is_empty()
    }

    /// Applies a reboot, which empties all temporary folders. Of the changes to the files of the real machine, it keeps
    /// those that preceded the last start of the server, such as the results of its preparation.
    pub fn reboot(&mut self) {
        let is_early = |file: &TemporaryFile| self.started_at.is_some_and(|at| file.dates_from(at));
        // A real directory that was renamed later stays only for the sake of early files in it.
        self.claimed.retain(|path| {
            let mut inner = self.files.iter().filter(|file| is_below(&file.path, path));
            inner.any(|file| is_early(file) && (file.path == *path || !file.is_directory()))
        });
        let is_kept = |file: &TemporaryFile| {
            (file.is_directory() || file.is_unchanged_copy() || is_early(file))
                && self.claimed.iter().any(|path| is_below(&file.path, path))
        };
        let (kept, files): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.files).into_iter().partition(is_kept);
        self.files = kept;
        self.doubts.retain(|_, doubt| matches!(doubt, Doubt::Synced));
        // No program can expect a file in `/run` to outlast a reboot.
        let run = format!("{}/", crate::protocol::RUN);
        let is_doubtful =
            |file: &&TemporaryFile| file.is_synced && !file.path.starts_with(run.as_bytes());
        for synced in files.iter().filter(is_doubtful) {
            let holds = |file: &&TemporaryFile| is_below(&synced.path, &file.path);
            self.doubts
                .extend(files.iter().filter(holds).map(|it| (it.path.clone(), Doubt::Synced)));
        }
        self.keys.clear();
        self.lost =
            files.into_iter().find(|file| file.mode & KIND == REGULAR).map(|file| file.path);
    }
}
