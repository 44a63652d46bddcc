//! Plays the operator who replaces a leader that is down. The promotion runs in the background, so loads
//! and metrics see how long it takes.

use super::{ClusterEvent, PROBE_PAUSE, ProcessCluster};
use crate::Task;
use crate::processes::workload::Workload;
use crate::real_time::backend::Backend;
use schism::NodeId;
use schism::fault_timeline::recorder::ObservedCluster;
use std::io::Result;
use std::sync::Arc;
use tokio::time::Instant;

impl<W: Workload> ProcessCluster<W> {
    /// Begins to make the most advanced of the running nodes the leader.
    pub(super) fn begin_failover(&mut self) {
        let system = Arc::clone(&self.system);
        let Some(failover) = &system.failover else { return };
        let commands = |node| {
            let progress = failover.progress.as_ref().map(|progress| self.fill(progress, node));
            (
                node,
                self.node_folder(node),
                progress.unwrap_or_default(),
                self.fill(&failover.promote, node),
            )
        };
        let serves =
            |node: &NodeId| self.state.is_running(*node) && self.state.node(*node).is_ready;
        let candidates: Vec<_> = self.state.ids().filter(serves).map(commands).collect();
        self.set_leader(None);
        if candidates.is_empty() {
            return;
        }
        let (launcher, sender) = (self.launcher.clone(), self.sender.clone());
        self.promotion = Some(Task::spawn(async move {
            let (mut best, mut most) = (0, 0);
            for (index, (_, folder, progress, _)) in candidates.iter().enumerate() {
                let progress =
                    last_number(&launcher.run(progress, folder).await.unwrap_or_default());
                if progress > most {
                    (best, most) = (index, progress);
                }
            }
            let (node, folder, _, promote) = &candidates[best];
            let promoted = launcher.run(promote, folder).await.map(|_| *node);
            // Ignore errors: the receiver is only gone when the cluster ends.
            let _ = sender.send(ClusterEvent::Promoted(promoted));
        }));
    }

    /// Records the new leader, and lets the other nodes follow it.
    pub(super) async fn end_failover(&mut self, leader: Result<NodeId>) -> Result<()> {
        (self.promotion, self.state.recorder.step_began) = (None, None);
        let leader = leader?;
        if !self.state.node(leader).is_up {
            self.begin_failover();
            return Ok(());
        }
        self.set_leader(Some(leader));
        self.update_nodes();
        let Some(follow) =
            self.system.failover.as_ref().and_then(|failover| failover.follow.as_ref())
        else {
            return Ok(());
        };
        for node in self.state.ids().filter(|node| *node != leader && self.state.is_running(*node))
        {
            self.launcher.run(&self.fill(follow, node), &self.node_folder(node)).await?;
        }
        Ok(())
    }

    pub(super) async fn wait_for_failover(&mut self) -> Result<()> {
        while self.is_busy() {
            self.wait(Instant::now() + PROBE_PAUSE).await?;
        }
        Ok(())
    }
}

/// The last number in a text; 0 if there is none.
fn last_number(text: &str) -> u64 {
    let digits = text.split(|c: char| !c.is_ascii_digit()).rfind(|word| !word.is_empty());
    digits.and_then(|digits| digits.parse().ok()).unwrap_or(0)
}
