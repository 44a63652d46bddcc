//! Runs the commands of the operator for a node: beside its real processes, or on its simulated machine.

pub(super) mod remote;

use super::program::Launcher;
use remote::RemoteShell;
use std::io::Result;
use std::path::{Path, PathBuf};

/// Runs commands in the folder of one node.
#[derive(Clone)]
pub(super) enum Shell {
    Real(Launcher, PathBuf),
    Simulated(RemoteShell),
}

impl Shell {
    /// Runs a command to its end, and returns its output if it succeeds.
    pub(super) async fn run(&self, words: &[String]) -> Result<String> {
        match self {
            Shell::Real(launcher, folder) => launcher.run(words, folder).await,
            Shell::Simulated(shell) => shell.run(words).await,
        }
    }

    /// Makes the backup with this index outlive the node's machine.
    pub(super) async fn keep_backup(&self, number: usize, path: &Path) -> Result<()> {
        match self {
            Shell::Real(..) => Ok(()),
            Shell::Simulated(shell) => shell.export_backup(number, path).await,
        }
    }

    /// Brings the backup with which the cluster begins to the node's machine.
    pub(super) async fn fetch_backup(&self) -> Result<()> {
        match self {
            Shell::Real(..) => Ok(()),
            Shell::Simulated(shell) => shell.import_backup().await,
        }
    }
}
