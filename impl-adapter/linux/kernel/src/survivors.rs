//! The state outside of a node's disk that outlives its processes.

use crate::Nanoseconds;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The state that one life leaves for the next one.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Survivors {
    /// Directories come before their entries.
    pub(crate) files: Vec<TemporaryFile>,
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
    pub is_synced: bool,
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

impl Survivors {
    /// Applies a reboot, which empties all temporary folders.
    pub fn reboot(&mut self) {
        const KIND: u32 = 0o170_000;
        const REGULAR: u32 = 0o100_000;
        let files = std::mem::take(&mut self.files);
        self.doubts.retain(|_, doubt| matches!(doubt, Doubt::Synced));
        // No program can expect a file in `/run` to outlast a reboot.
        let run = format!("{}/", crate::protocol::RUN);
        let is_doubtful =
            |file: &&TemporaryFile| file.is_synced && !file.path.starts_with(run.as_bytes());
        for synced in files.iter().filter(is_doubtful) {
            let holds = |file: &&TemporaryFile| {
                matches!(synced.path.strip_prefix(&file.path[..]), Some([] | [b'/', ..]))
            };
            self.doubts
                .extend(files.iter().filter(holds).map(|it| (it.path.clone(), Doubt::Synced)));
        }
        self.keys.clear();
        self.lost =
            files.into_iter().find(|file| file.mode & KIND == REGULAR).map(|file| file.path);
    }
}
