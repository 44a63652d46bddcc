//! Lets the operator run commands on the simulated machine of a node.

use crate::lock;
use crate::processes::command_result::{command_result, cut_short, within_time_limit};
use crate::processes::operator_protocol::{Notice, Place, Printed, Request, Transfer};
use crate::processes::program::with_path;
use schism::NodeId;
use schism_linux_kernel::{Ending, JobId};
use std::collections::BTreeMap;
use std::io::Result;
use std::path::Path;
use std::sync::{Arc, Mutex};
use tokio::sync::oneshot;

/// The folder for backups on each machine. Its files are not on the node's disk.
pub(in crate::processes) const BACKUP_FOLDER: &str = "/schism/tmp";

/// The commands that run on all machines.
#[derive(Clone, Default)]
pub(in crate::processes) struct Commands(Arc<Mutex<Running>>);

#[derive(Default)]
struct Running {
    last_job: JobId,
    waiting: BTreeMap<JobId, oneshot::Sender<Printed>>,
}

impl Commands {
    /// Passes on the result of a command.
    pub(in crate::processes) fn end(&self, job: JobId, result: Option<Printed>) {
        if let Some((sender, result)) = lock(&self.0).waiting.remove(&job).zip(result) {
            // Ignore errors: nobody may wait any more.
            let _ = sender.send(result);
        }
    }
}

/// Runs commands in one life of a node.
#[derive(Clone)]
pub(in crate::processes) struct RemoteShell {
    pub node: NodeId,
    pub life: u32,
    pub commands: Commands,
    /// How long a command may take.
    pub limit: std::time::Duration,
}

/// Kills a command that has not ended when this is dropped.
struct Cancellation<'a>(&'a RemoteShell, JobId);

impl Drop for Cancellation<'_> {
    fn drop(&mut self) {
        let is_running = lock(&self.0.commands.0).waiting.remove(&self.1).is_some();
        if is_running {
            self.0.send(Request::Cancel(self.1));
        }
    }
}

impl RemoteShell {
    pub(in crate::processes) fn send(&self, request: Request) {
        Notice::Request { node: self.node.0, life: self.life, request }.send();
    }

    pub(in crate::processes) async fn run(&self, words: &[String], place: Place) -> Result<String> {
        if words.is_empty() { Ok(String::new()) } else { self.run_job(words, place, None).await }
    }

    pub(in crate::processes) async fn export_backup(
        &self,
        number: usize,
        path: &Path,
    ) -> Result<()> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let words = ["tar", "-C", BACKUP_FOLDER, "-cf", "-", &name].map(str::to_owned);
        self.run_job(&words, Place::Machine, Some(Transfer::Export(number))).await.map(drop)
    }

    pub(in crate::processes) async fn import_backup(&self) -> Result<()> {
        // The archive has the times of another run, which may lie in the future.
        let words = ["tar", "-C", BACKUP_FOLDER, "-mpxf", "-"].map(str::to_owned);
        self.run_job(&words, Place::Machine, Some(Transfer::Import)).await.map(drop)
    }

    async fn run_job(
        &self,
        words: &[String],
        place: Place,
        transfer: Option<Transfer>,
    ) -> Result<String> {
        let (sender, result) = oneshot::channel();
        let job = {
            let running = &mut *lock(&self.commands.0);
            running.last_job += 1;
            running.waiting.insert(running.last_job, sender);
            running.last_job
        };
        let _cancellation = Cancellation(self, job);
        self.send(Request::Run { job, words: with_path(words), place, transfer });
        let printed =
            within_time_limit(words, self.limit, result).await?.map_err(|_| cut_short(words))?;
        command_result(words, printed.ending == Ending::Status(0), &printed.output, &printed.errors)
    }
}
