//! The end of a run: ends all faults, and finds out whether the cluster recovers and what is left of its data.

use super::{PROBE_PAUSE, ProcessCluster};
use crate::processes::Process;
use crate::real_time::backend::{Backend, FinalState};
use crate::real_time::quiesce::{outcome_of, wait_for_recovery};
use schism::history::Outcome;
use schism::spec::kv::Op;
use schism::trace::DataDigest;
use schism::{ClientId, Node, NodeId, Spec};
use std::io::{Error, Result};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time between two comparisons of the nodes' data.
const DIGEST_POLL: Duration = Duration::from_millis(100);
/// How long the data may change after all writes have ended, as a multiple of the time that a cluster has to
/// recover.
const CHANGES_MAX: u32 = 4;

impl ProcessCluster {
    /// Reads what the run's writes left behind, and compares the digests of the nodes.
    pub(super) async fn read_data(&mut self) -> Result<FinalState> {
        let unanswered_read =
            self.read_back_writes(Instant::now() + self.state.timing.settle).await?;
        wait_for_recovery(self).await?;
        let lagging: Vec<NodeId> =
            self.state.ids().filter(|node| !self.state.node(*node).is_ready).collect();
        if lagging.is_empty() && unanswered_read.is_none() {
            self.state.recorder.trace.data_digests = self.compare_data().await?;
        }
        Ok(FinalState { lagging, unanswered_read })
    }

    /// Waits until all nodes report the same digest of their data, or different ones that no longer change.
    /// Returns the last ones.
    async fn compare_data(&self) -> Result<Vec<DataDigest>> {
        let (mut last, mut changed) = (Vec::new(), Instant::now());
        let began = changed;
        loop {
            let digests = self.data_digests().await;
            let is_over = changed.elapsed() >= self.state.timing.settle;
            match digests {
                Err(error) if is_over => return Err(error),
                Ok(digests) if digests.iter().all(|digest| digest.text == digests[0].text) => {
                    return Ok(digests);
                }
                Ok(digests) if digests != last => (last, changed) = (digests, Instant::now()),
                Ok(digests) if is_over => return Ok(digests),
                Ok(_) | Err(_) => {}
            }
            if began.elapsed() >= self.state.timing.settle * CHANGES_MAX {
                let text = "the data of the nodes still changes, though nobody writes; `digest` must print \
                            the same text for the same data";
                return Err(Error::other(text));
            }
            sleep(DIGEST_POLL).await;
        }
    }

    /// Runs the command `digest` for each node. Returns nothing if there is no such command.
    async fn data_digests(&self) -> Result<Vec<DataDigest>> {
        let Some(command) = &self.system.digest else { return Ok(Vec::new()) };
        let mut digests = Vec::new();
        for node in self.state.ids() {
            let (words, folder) = (self.fill(command, node), self.node_folder(node));
            let output = self.launcher.run(&words, &folder).await?;
            let text = output.trim().replace('\n', ", ");
            if text.is_empty() {
                return Err(Error::other(format!(
                    "the command `digest` prints nothing for {node}"
                )));
            }
            digests.push(DataDigest { node, text });
        }
        Ok(digests)
    }

    /// Reads every key that was written, through each node that answers reads. Returns the index of a
    /// read that no node answered in time.
    async fn read_back_writes(&mut self, deadline: Instant) -> Result<Option<usize>> {
        let servers = if self.system.requests_go_to_leader { 1 } else { self.nodes.len() };
        for read in self.reads_of_writes() {
            loop {
                let mut last = None;
                let mut is_answered = false;
                for node in (0..servers).filter_map(|turn| self.server(turn)).collect::<Vec<_>>() {
                    let operation = self.send(None, ClientId::PROBE, node, read)?;
                    is_answered |= matches!(outcome_of(self, operation).await?, Outcome::Ok(_));
                    last = Some(operation);
                }
                if is_answered {
                    break;
                }
                if Instant::now() >= deadline {
                    return Ok(last);
                }
                self.handle_next_event(Instant::now() + PROBE_PAUSE).await;
            }
        }
        Ok(None)
    }

    /// The reads that show what the writes of the run have left.
    pub(super) fn reads_of_writes(&self) -> Vec<Op> {
        let mut reads: Vec<Op> = Vec::new();
        for operation in &self.state.recorder.trace.history.operations {
            let read = <Process as Node>::Spec::read_back(&operation.op);
            reads.extend(read.filter(|read| !reads.contains(read)));
        }
        reads
    }
}
