//! Applies the faults of a schedule to a cluster, and reports the state of its nodes and links.

use super::cluster::MaelstromCluster;
use super::network::MessageFault;
use super::{MaelstromNode, Workload};
use crate::real_time::ActiveLinkFault;
use crate::real_time::recorder::RunRecorder;
use crate::real_time::schedule_run::{RealTimeCluster, StepEffect};
use crate::real_time::timeline_recorder::TimelineRecorder;
use schism::expectation::NodeStatus;
use schism::fact::Config;
use schism::fault::Fault;
use schism::fault_timeline::recorder::ObservedCluster;
use schism::trace::EventKind;
use schism::{ClientId, NodeId, Role};
use std::io::Result;
use tokio::time::Instant;

impl<W: Workload> ObservedCluster for MaelstromCluster<W> {
    fn nodes(&self) -> usize {
        self.nodes.len()
    }

    fn role(&self, node: NodeId) -> Option<Role> {
        self.nodes[node.index()].program.as_ref()?;
        Some(match self.primary {
            Some((primary, changes)) if primary == node => Role::named(PRIMARY, changes),
            _ => Role::NONE,
        })
    }

    fn is_running(&self, node: NodeId) -> bool {
        self.nodes[node.index()].program.is_some() && !self.nodes[node.index()].is_paused
    }

    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.network.is_cut(from, to)
    }

    fn is_clear(&self, from: NodeId, to: NodeId) -> bool {
        self.network.is_clear(from, to)
    }

    fn configuration(&self) -> Option<Config> {
        None
    }
}

impl<W: Workload> RealTimeCluster for MaelstromCluster<W> {
    type Node = MaelstromNode<W>;
    const WAITS_FOR_ANSWERS: bool = true;

    fn started_at(&self) -> Instant {
        self.started_at
    }

    fn recorder(&mut self) -> &mut RunRecorder<MaelstromNode<W>> {
        &mut self.recorder
    }

    fn timeline(&mut self) -> &mut TimelineRecorder {
        &mut self.timeline
    }

    async fn wait(&mut self, deadline: Instant) -> Result<()> {
        self.handle_next_event(deadline).await
    }

    fn send_request(
        &mut self,
        step: usize,
        client: ClientId,
        node: NodeId,
        op: W::Op,
    ) -> Result<()> {
        self.send(Some(step), client, node, op);
        Ok(())
    }

    fn may_go_down(&self, node: NodeId) -> std::result::Result<(), String> {
        let is_away = |other: &NodeId| *other != node && !self.serves(*other);
        let away = self.ids().filter(is_away).count();
        match self.down_max {
            Some(limit) if away >= limit as usize => {
                Err(format!("the claim allows {limit} down at once"))
            }
            _ => Ok(()),
        }
    }

    async fn start_node(&mut self, node: NodeId) -> Result<()> {
        if self.nodes[node.index()].program.is_some() {
            return Ok(());
        }
        self.start_program(node)?;
        let incarnation = self.nodes[node.index()].incarnation;
        self.record_event(Some(node), EventKind::Up(incarnation));
        self.record_event(Some(node), EventKind::Recovering(true));
        self.record_changes();
        Ok(())
    }

    async fn stop_node(&mut self, node: NodeId) -> Result<()> {
        self.end_program(node, "stopped").await
    }

    async fn kill_node(&mut self, node: NodeId) -> Result<()> {
        self.end_program(node, "crashed").await
    }

    fn apply_own_fault(&mut self, _: usize, fault: &Fault, nodes: &[NodeId]) -> StepEffect {
        let effect = match (fault, nodes) {
            (Fault::Pause { .. }, [node]) => {
                self.may_go_down(*node)?;
                self.set_paused(*node, true)
            }
            (Fault::Resume { .. }, [node]) => self.set_paused(*node, false),
            (_, [from, to]) if from == to => Err("a node needs no link to itself".to_owned()),
            (Fault::Hold { .. }, [from, to]) => {
                self.network.hold(*from, *to);
                Ok(None)
            }
            (Fault::Release { .. }, [from, to]) => {
                let messages = self.network.release(*from, *to);
                self.deliver(*from, *to, messages);
                Ok(None)
            }
            (Fault::Clear { .. }, [from, to]) => {
                let messages = self.network.clear(*from, *to);
                self.deliver(*from, *to, messages);
                Ok(None)
            }
            (fault, [from, to]) => {
                let (nth, fault) = match fault {
                    Fault::Drop { nth, .. } => (*nth, MessageFault::Drop),
                    Fault::Delay { nth, by, .. } => (*nth, MessageFault::Delay(*by)),
                    Fault::Double { nth, by, .. } => (*nth, MessageFault::Double(*by)),
                    Fault::Swap { nth, .. } => (*nth, MessageFault::Swap),
                    _ => return Err(IMPOSSIBLE.to_owned()),
                };
                self.network.add_message_fault((*from, *to), nth, fault);
                Ok(None)
            }
            _ => Err(IMPOSSIBLE.to_owned()),
        };
        self.record_changes();
        effect
    }

    fn partition(&mut self, groups: &[Vec<NodeId>]) {
        let group = |node: NodeId| groups.iter().position(|group| group.contains(&node));
        for (from, to) in self.pairs() {
            self.network.set_cut(from, to, group(from) != group(to));
        }
        self.record_changes();
    }

    fn cut(&mut self, from: NodeId, to: NodeId) {
        self.network.set_cut(from, to, true);
        self.record_changes();
    }

    fn is_partitioned(&self) -> bool {
        self.pairs().iter().any(|(from, to)| self.network.loses_all(*from, *to))
    }

    fn restore_links(&mut self) {
        for (from, to) in self.pairs() {
            self.network.set_cut(from, to, false);
        }
        self.record_changes();
    }

    fn set_groups_cut(&mut self, groups: &[Vec<NodeId>], cut: bool) {
        let group = |node: NodeId| groups.iter().position(|group| group.contains(&node));
        for (from, to) in self.pairs() {
            if group(from).is_some() && group(to).is_some() && group(from) != group(to) {
                self.network.set_cut(from, to, cut);
            }
        }
        self.record_changes();
    }

    fn begin_link_fault(&mut self, fault: ActiveLinkFault) {
        self.network.begin_fault(fault);
        self.record_changes();
    }

    fn end_link_fault(&mut self, step: usize, from: NodeId, to: NodeId) {
        self.network.end_fault(step, from, to);
        self.record_changes();
    }

    async fn end_all_faults(&mut self) -> Result<()> {
        for (from, to) in self.pairs() {
            self.network.set_cut(from, to, false);
            let messages = self.network.clear(from, to);
            self.deliver(from, to, messages);
        }
        for node in self.ids() {
            // Nodes that run already stay as they are.
            let _ = self.set_paused(node, false);
            self.start_node(node).await?;
        }
        self.record_changes();
        Ok(())
    }
}

/// The role of the node that answered the last write.
pub(super) const PRIMARY: &str = "primary";

const IMPOSSIBLE: &str = "nodes that speak the Maelstrom protocol cannot have this fault";

impl<W: Workload> MaelstromCluster<W> {
    /// Whether a node handles requests.
    fn serves(&self, node: NodeId) -> bool {
        let state = &self.nodes[node.index()];
        state.program.is_some() && state.is_ready && !state.is_paused
    }

    fn pairs(&self) -> Vec<(NodeId, NodeId)> {
        let pairs = self.ids().flat_map(|from| self.ids().map(move |to| (from, to)));
        pairs.filter(|(from, to)| from != to).collect()
    }

    fn set_paused(&mut self, node: NodeId, paused: bool) -> StepEffect {
        let state = &mut self.nodes[node.index()];
        let Some(program) = &state.program else { return Err(format!("{node} is down")) };
        if state.is_paused == paused {
            return Err(format!("{node} {}", if paused { "is paused already" } else { "runs" }));
        }
        state.is_paused = paused;
        program.set_paused(paused);
        Ok(Some(node))
    }

    /// Records changes: which nodes are up, and which links have faults.
    pub(super) fn record_changes(&mut self) {
        let now = self.now();
        if self.primary.is_some() {
            self.recorder.trace.record_role(PRIMARY);
        }
        if self.records_status {
            for node in self.ids() {
                let up = self.nodes[node.index()].program.is_some();
                let status = NodeStatus { up, ..NodeStatus::default() };
                self.recorder.record_status(node, status, now);
            }
        }
        let mut timeline = std::mem::take(&mut self.timeline);
        timeline.update(&*self, now);
        self.timeline = timeline;
    }
}
