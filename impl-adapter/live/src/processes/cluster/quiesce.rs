//! The end of a run: ends all faults, and finds out whether the cluster recovers and what is left of its data.

use super::{FIRST_PROBE, PROBE_PAUSE, ProcessCluster};
use crate::processes::Process;
use crate::real_time::schedule_run::RealTimeCluster;
use schism::fault_timeline::recorder::ObservedCluster;
use schism::history::Outcome;
use schism::spec::kv::{Op, Put};
use schism::trace::{DataDigest, End, EventKind};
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
    /// Ends all faults, and checks that the cluster recovers: a write must succeed, all nodes must
    /// become ready, reads show what the run's writes left behind, and digests whether all nodes have
    /// the same data.
    ///
    /// # Errors
    /// A node cannot be started, or the digests cannot be compared.
    pub(in crate::processes) async fn quiesce(&mut self) -> Result<()> {
        self.end_writers();
        self.record_event(None, EventKind::Quiesce);
        self.end_all_faults().await?;
        let (began, deadline) = (Instant::now(), Instant::now() + self.settle);
        self.wait_for_recovery(deadline).await?;
        let Some(node) = self.probe(deadline).await? else {
            self.recorder.end(End::Unsettled { waited: began.elapsed() });
            return Ok(());
        };
        let unanswered_read = self.read_back_writes(Instant::now() + self.settle).await;
        self.wait_for_recovery(deadline).await?;
        let is_lagging = |node: &NodeId| !self.nodes[node.index()].is_ready;
        let lagging: Vec<NodeId> = self.ids().filter(is_lagging).collect();
        if lagging.is_empty() && unanswered_read.is_none() {
            self.recorder.trace.data_digests = self.compare_data().await?;
        }
        let disagreeing = Vec::new();
        self.recorder.end(End::Settled { node, lagging, disagreeing, unanswered_read });
        Ok(())
    }

    /// Waits until all nodes report the same digest of their data, or different ones that no longer change.
    /// Returns the last ones.
    async fn compare_data(&self) -> Result<Vec<DataDigest>> {
        let (mut last, mut changed) = (Vec::new(), Instant::now());
        let began = changed;
        loop {
            let digests = self.data_digests().await;
            let is_over = changed.elapsed() >= self.settle;
            match digests {
                Err(error) if is_over => return Err(error),
                Ok(digests) if digests.iter().all(|digest| digest.text == digests[0].text) => {
                    return Ok(digests);
                }
                Ok(digests) if digests != last => (last, changed) = (digests, Instant::now()),
                Ok(digests) if is_over => return Ok(digests),
                Ok(_) | Err(_) => {}
            }
            if began.elapsed() >= self.settle * CHANGES_MAX {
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
        for node in self.ids() {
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

    /// Waits until all nodes are ready. A node that is not ready in time is reported by the caller.
    async fn wait_for_recovery(&mut self, deadline: Instant) -> Result<()> {
        let all: Vec<NodeId> = self.ids().collect();
        self.restart_exited_nodes().await?;
        while self.wait_until_ready(deadline, &all).await.is_err()
            && Instant::now() < deadline
            && self.restart_exited_nodes().await?
        {}
        Ok(())
    }

    /// The node that gets a request of the quiesce phase.
    pub(super) fn server(&self, turn: usize) -> Option<NodeId> {
        if self.system.requests_go_to_leader {
            // A leader that was replaced may not know it yet.
            let leaders = self.ids().filter(|node| self.is_leader(*node));
            return leaders.max_by_key(|node| self.role(*node).map(|role| role.term));
        }
        Some(NodeId::from_index(turn % self.nodes.len()))
    }

    /// Writes until a write succeeds. Returns the node that acknowledged it.
    async fn probe(&mut self, deadline: Instant) -> Result<Option<NodeId>> {
        for number in 0.. {
            if Instant::now() >= deadline {
                return Ok(None);
            }
            if let Some(node) = self.server(number) {
                let op = Put(0, FIRST_PROBE + number as u64);
                let operation = self.send(None, ClientId::PROBE, node, op);
                if matches!(self.outcome_of(operation).await, Outcome::Ok(_)) {
                    return Ok(Some(node));
                }
            }
            self.handle_next_event(Instant::now() + PROBE_PAUSE).await;
            self.restart_exited_nodes().await?;
        }
        Ok(None)
    }

    /// Reads every key that was written, through each node that answers reads. Returns the index of a
    /// read that no node answered in time.
    async fn read_back_writes(&mut self, deadline: Instant) -> Option<usize> {
        let servers = if self.system.requests_go_to_leader { 1 } else { self.nodes.len() };
        for read in self.reads_of_writes() {
            loop {
                let mut last = None;
                let mut is_answered = false;
                for node in (0..servers).filter_map(|turn| self.server(turn)).collect::<Vec<_>>() {
                    let operation = self.send(None, ClientId::PROBE, node, read);
                    is_answered |= matches!(self.outcome_of(operation).await, Outcome::Ok(_));
                    last = Some(operation);
                }
                if is_answered {
                    break;
                }
                if Instant::now() >= deadline {
                    return last;
                }
                self.handle_next_event(Instant::now() + PROBE_PAUSE).await;
            }
        }
        None
    }

    /// The reads that show what the writes of the run have left.
    pub(super) fn reads_of_writes(&self) -> Vec<Op> {
        let mut reads: Vec<Op> = Vec::new();
        for operation in &self.recorder.trace.history.operations {
            let read = <Process as Node>::Spec::read_back(&operation.op);
            reads.extend(read.filter(|read| !reads.contains(read)));
        }
        reads
    }
}
