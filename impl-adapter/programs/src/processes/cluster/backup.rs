//! Backups: takes them while a cluster runs, and reads them from a new cluster afterwards.

use super::{Change, ClusterEvent, Hosts, ProcessCluster};
use crate::Task;
use schism::history::{Moment, Outcome};
use schism::{ClientId, NodeId};
use schism_real_time::runner::backend::{Backend, StepEffect};
use schism_real_time::runner::quiesce::{PROBE_PAUSE, outcome_of};
use schism_recording::trace::EventKind;
use schism_search::any_node::{AnyNode, AnyOp, AnyRet};
use schism_target_file::template::{Template, Values};
use std::io::{Error, Result};
use std::path::Path;
use std::sync::Arc;
use tokio::time::Instant;

/// A backup that has begun.
pub(super) struct Backup {
    node: NodeId,
    /// The life of the node in which it began.
    incarnation: u32,
    began: Moment,
    /// When its command ended, and whether it succeeded; `None` while it runs.
    ended: Option<(Moment, bool)>,
    _command: Task,
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Begins a backup of a node's data. The steps after it don't wait for its end.
    pub(super) fn begin_backup(&mut self, node: NodeId) -> StepEffect {
        let system = Arc::clone(self.spec_of(node));
        let Some(commands) = &system.backup else {
            return Err("its target file has no command `backup`".to_owned());
        };
        let state = &self.state.nodes[node.index()];
        if !state.is_up {
            return Err(format!("{node} is down"));
        }
        let (incarnation, number) = (state.incarnation, self.backups.taken.len());
        let path = self.hosts.backup_path(number);
        let words = self.fill_for_backup(&commands.take, node, &path);
        let shell = self.hosts.shell(node);
        let sender = self.sender.clone();
        let began = self.state.recorder.next_moment(self.state.now());
        self.hosts.publish(Change::Moment(began));
        let command = Task::spawn(async move {
            let take = async {
                shell.run(&words).await?;
                shell.keep_backup(number, &path).await
            };
            let error = take.await.err().map(|error| error.to_string());
            // Ignore errors: the receiver is only gone when the cluster ends.
            let _ = sender.send(ClusterEvent::BackedUp(number, error));
        });
        self.backups.taken.push(Backup {
            node,
            incarnation,
            began,
            ended: None,
            _command: command,
        });
        Ok(Some(node))
    }

    /// Fills in a command, where `{backup}` stands for this path.
    fn fill_for_backup(&self, template: &Template, node: NodeId, path: &Path) -> Vec<String> {
        let value = |name: &str| match name {
            "backup" => path.display().to_string(),
            _ => self.value(name, node),
        };
        template.fill(&Values(&value), None)
    }

    /// Notes that the command of a backup has ended. An operator repeats one that fails during a fault;
    /// otherwise the command is wrong.
    pub(super) fn end_backup(&mut self, number: usize, error: Option<String>) {
        let at = self.state.recorder.next_moment(self.state.now());
        self.hosts.publish(Change::Moment(at));
        let backup = &mut self.backups.taken[number];
        backup.ended = Some((at, error.is_none()));
        let (node, state) = (backup.node, &self.state.nodes[backup.node.index()]);
        let is_undisturbed = state.incarnation == backup.incarnation && !state.is_paused;
        let Some(error) = error else {
            return self
                .state
                .record_event(Some(node), EventKind::Note("the backup is complete".into()));
        };
        self.state.record_event(Some(node), EventKind::Note(format!("the backup failed: {error}")));
        if is_undisturbed {
            self.backups.error.get_or_insert(format!("the backup of {node} failed: {error}"));
        }
    }

    /// Whether a node begins with the backup: it can restore one, and is in the group in which this one was taken.
    fn is_restored(&self, node: NodeId) -> bool {
        let origin =
            self.backups.restored.as_ref().map(|(_, origin)| self.system.group_of(*origin));
        origin == Some(self.system.group_of(node)) && self.spec_of(node).backup.is_some()
    }

    /// The reads that show what a backup of this node holds. Keys that were written at another group may be stored there.
    pub(super) fn reads_of_backup(&self, node: NodeId) -> Vec<AnyOp> {
        let is_foreign = |other| self.system.group_of(other) != self.system.group_of(node);
        let mut foreign = self.state.recorder.trace.history.clone();
        let mut reads = self.reads_of_writes();
        // The final writes go to any group, but only after the backup.
        foreign.operations.truncate(foreign.rewrites_start());
        foreign.operations.retain(|it| it.node.is_some_and(is_foreign) && !reads.contains(&it.op));
        if !foreign.operations.is_empty() {
            let elsewhere = (self.workload.final_reads)(&self.system, &foreign);
            reads.retain(|read| !elsewhere.contains(read));
        }
        reads
    }

    /// The node that gets the next read of a restored backup.
    fn restored_server(&self, turn: usize) -> Option<NodeId> {
        if self.system.clients.requests_go_to_leader {
            let group = self.nodes_of(self.system.group_of(self.backups.restored.as_ref()?.1));
            return group
                .filter(|node| self.is_leader(*node))
                .max_by_key(|node| self.state.node(*node).role.term);
        }
        let mut servers = self.nodes_with_clients();
        servers.retain(|node| self.is_restored(*node));
        servers.get(turn.checked_rem(servers.len())?).copied()
    }

    /// Restores the data of a new node if this cluster begins with a backup.
    pub(super) async fn restore(&self, node: NodeId) -> Result<()> {
        let (Some(commands), Some((path, _))) =
            (&self.spec_of(node).backup, &self.backups.restored)
        else {
            return Ok(());
        };
        if !self.is_restored(node) {
            return Ok(());
        }
        let shell = self.hosts.shell(node);
        shell.fetch_backup().await?;
        shell.run(&self.fill_for_backup(&commands.restore, node, path)).await.map(drop)
    }

    /// Waits for the backups that are being taken. Returns the index, the node, the start and the end of
    /// each one that is complete.
    ///
    /// # Errors
    /// The command of a backup failed, though no fault disturbed it.
    pub(super) async fn complete_backups(
        &mut self,
    ) -> Result<Vec<(usize, NodeId, Moment, Moment)>> {
        while self.backups.taken.iter().any(|backup| backup.ended.is_none()) {
            self.wait(Instant::now() + self.state.timing.client_timeout).await?;
        }
        if let Some(error) = self.backups.error.take() {
            return Err(Error::other(error));
        }
        let complete = |(number, backup): (usize, &Backup)| match backup.ended {
            Some((ended, true)) => Some((number, backup.node, backup.began, ended)),
            _ => None,
        };
        Ok(self.backups.taken.iter().enumerate().filter_map(complete).collect())
    }

    /// Repeats each read until it is answered, and returns the answers.
    pub(super) async fn read_all(&mut self, reads: &[AnyOp]) -> Result<Vec<(AnyOp, AnyRet)>> {
        let (mut values, deadline) = (Vec::new(), Instant::now() + self.state.timing.settle);
        while let Some(read) = reads.get(values.len()) {
            let turn = values.len();
            if let Some(node) = self.restored_server(turn) {
                let operation = self.send(None, ClientId::PROBE, node, read.clone())?;
                if let Outcome::Ok(answer) = outcome_of(self, operation).await? {
                    values.push((read.clone(), answer));
                    continue;
                }
            }
            if Instant::now() >= deadline {
                return Err(Error::other(format!("{read} was not answered")));
            }
            self.wait(Instant::now() + PROBE_PAUSE).await?;
        }
        Ok(values)
    }
}
