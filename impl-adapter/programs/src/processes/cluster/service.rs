//! Finds the nodes that serve clients before the first fault, and so the number that must serve after the last.
//!
//! Some nodes refuse clients by design, and a failover can change which ones. So the cluster needs as
//! many serving nodes as it had. Only reads count, because a former leader may be a read-only replica.

use super::{Change, Hosts, ProcessCluster};
use crate::processes::workload::ClientOp;
use schism::NodeId;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::{PROBE_PAUSE, run_for};
use schism_real_time::runner::state::NodeState;
use schism_search::any_node::AnyNode;
use std::io::Result;
use std::time::Duration;
use tokio::time::Instant;

/// How long the set-up waits for a node that does not serve yet. A node that never serves costs each
/// run in real time this long.
const FIRST_SERVICE_MAX: Duration = Duration::from_millis(500);

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Finds out which nodes serve clients at the same time, unless that is known.
    pub(super) async fn find_serving_nodes(&mut self) -> Result<()> {
        let is_needed = self.system.has_several_servers(self.nodes.len() as u32);
        if !is_needed || self.set_up.first_serving.is_some() || self.backups.restored.is_some() {
            return Ok(());
        }
        self.hosts.publish(Change::SeeksServing);
        let deadline = Instant::now() + FIRST_SERVICE_MAX;
        let mut most = Vec::new();
        while let Some(read) = (self.workload.service_read)(&self.system) {
            let serving = self.nodes_that_answer(&read).await;
            if serving.len() >= most.len() {
                most = serving;
            }
            if most.len() == self.present().count() || Instant::now() >= deadline || self.is_over()
            {
                break;
            }
            run_for(self, PROBE_PAUSE).await?;
        }
        self.hosts.publish(Change::Serving(&most));
        self.set_up.first_serving = Some(most);
        Ok(())
    }

    /// Waits until a node answers a read. Some systems refuse all reads before their first write, so the wait just ends
    /// after a part of the start timeout.
    pub(super) async fn await_first_read(&mut self) -> Result<()> {
        let deadline =
            Instant::now() + self.system.times.start_timeout / super::set_up::READY_PARTS;
        while let Some(read) = (self.workload.service_read)(&self.system)
            && self.nodes_that_answer(&read).await.is_empty()
            && Instant::now() < deadline
        {
            run_for(self, PROBE_PAUSE).await?;
        }
        Ok(())
    }

    /// The number of nodes that must answer each final read. A node that is not ready has its own
    /// verdict.
    pub(super) fn required_servers(&self) -> usize {
        let Some(first) = self.set_up.first_serving.as_ref().filter(|it| !it.is_empty()) else {
            return 1;
        };
        let silent = self.first_members().count() - first.len();
        let are_ready = self.state.nodes.iter().all(NodeState::is_settled);
        if are_ready { self.present().count().saturating_sub(silent).max(1) } else { 1 }
    }

    /// The nodes that have formed the cluster.
    fn first_members(&self) -> impl Iterator<Item = NodeId> {
        self.state.ids().filter(|node| self.system.is_initial_member(*node))
    }

    /// Sends each node a request of the setup.
    async fn nodes_that_answer(&self, read: &ClientOp) -> Vec<NodeId> {
        let mut nodes = Vec::new();
        for node in self.present() {
            let reply = self.clients.send(node, None, read).await;
            nodes.extend(reply.problem.is_none().then_some(node));
        }
        nodes
    }
}
