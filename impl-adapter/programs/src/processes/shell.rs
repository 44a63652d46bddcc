//! Runs the commands of the operator for a node: beside its real processes, or on its simulated machine.

pub(super) mod remote;

use super::assertions::{AssertionFiles, without_sdk_greetings};
use super::operator_protocol::Place;
use super::program::Launcher;
use remote::RemoteShell;
use schism::NodeId;
use std::io::Result;
use std::path::{Path, PathBuf};

/// Runs commands in the folder of one node.
#[derive(Clone)]
pub(super) enum Shell {
    Real(RealShell),
    Simulated(RemoteShell),
}

#[derive(Clone)]
pub(super) struct RealShell {
    pub launcher: Launcher,
    pub node: NodeId,
    pub folder: PathBuf,
    pub assertions: AssertionFiles,
}

impl RealShell {
    async fn run(&self, words: &[String]) -> Result<String> {
        let name = format!("a command of {}", self.node);
        let mut lease = self.assertions.lease(name, Some((self.node, 0)))?;
        let launcher = self.launcher.with_variables(lease.variables.clone());
        let output = launcher.run(words, &self.folder).await?;
        lease.has_ended = true;
        Ok(without_sdk_greetings(&output))
    }
}

impl Shell {
    /// Runs a command to its end, and returns its output if it succeeds.
    pub(super) async fn run(&self, words: &[String]) -> Result<String> {
        self.run_in(Place::Node, words).await
    }

    /// The same in a place. Only virtual time has several.
    pub(super) async fn run_in(&self, place: Place, words: &[String]) -> Result<String> {
        match self {
            Shell::Real(shell) => shell.run(words).await,
            Shell::Simulated(shell) => shell.run(words, place).await,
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
