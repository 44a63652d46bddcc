//! The backend of a real-time cluster whose nodes speak the Maelstrom protocol.

use super::cluster::MaelstromCluster;
use super::final_reads::{read_after_probe, read_before_probe};
use super::network::MessageFault;
use schism::internal::FaultSupport;
use schism::internal::FaultSupport::{Full, Impossible, Partial};
use schism::seed::Draws;
use schism::{ClientId, NodeId};
use schism_core::fault::{Fault, FaultKind};
use schism_real_time::runner::backend::{Backend, StepEffect};
use schism_real_time::runner::state::{ClusterState, DownCause};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_simulator::ending::{HealedCluster, Rules};
use std::io::Result;
use tokio::time::Instant;

const IMPOSSIBLE: &str = "nodes that speak the Maelstrom protocol cannot have this fault";

/// Whether Maelstrom nodes can have a kind of fault.
pub(crate) const fn fault_support(kind: FaultKind) -> FaultSupport {
    use FaultKind::{Delays, Holds, Loss, Overtaking, Partitions, Pauses, Stops};
    match kind {
        Stops | Pauses | Partitions | Holds | Loss | Delays | Overtaking => Full,
        FaultKind::Crashes => Partial("no crash points"),
        FaultKind::Doubles => Partial("no `echo`"),
        FaultKind::Congestion | FaultKind::Corruption => {
            Impossible("messages can only be lost, late, held, repeated or reordered")
        }
        FaultKind::Retries => Impossible("clients do not repeat their requests"),
        _ => Impossible("the disks, clocks and resources of Maelstrom nodes are not controlled"),
    }
}

impl Backend for MaelstromCluster {
    type Node = AnyNode;

    fn state(&self) -> &ClusterState<Self::Node> {
        &self.state
    }

    fn state_mut(&mut self) -> &mut ClusterState<Self::Node> {
        &mut self.state
    }

    fn is_over(&self) -> bool {
        self.error.is_some() || self.state.recorder.is_over()
    }

    async fn wait(&mut self, deadline: Instant) -> Result<()> {
        self.handle_next_event(deadline).await?;
        self.verify_room()
    }

    fn send(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: AnyOp,
    ) -> Result<usize> {
        Ok(self.send_request(step, client, node, op))
    }

    fn supports(fault: &Fault) -> bool {
        !matches!(fault, Fault::Crash { point: Some(_), .. } | Fault::Echo { .. })
    }

    async fn start(&mut self, node: NodeId) -> Result<()> {
        if self.state.node(node).is_up { Ok(()) } else { self.start_program(node) }
    }

    async fn end(&mut self, node: NodeId, cause: DownCause) -> Result<()> {
        self.end_program(node, cause).await
    }

    fn set_paused(&mut self, node: NodeId, paused: bool) {
        if let Some(program) = &self.nodes[node.index()].program {
            program.set_paused(paused);
        }
    }

    fn apply_links(&mut self) {
        for (from, to) in self.state.pairs().chain(self.state.ids().map(|node| (node, node))) {
            if !self.state.links.is_held(from, to) {
                let messages = self.network.take_held(from, to);
                self.deliver(from, to, messages);
            }
        }
    }

    fn clear_link(&mut self, from: NodeId, to: NodeId) -> bool {
        let Some(messages) = self.network.clear(from, to) else { return false };
        self.deliver(from, to, messages);
        true
    }

    fn apply_own_fault(&mut self, step: usize, fault: &Fault, nodes: &[NodeId]) -> StepEffect {
        let kind = fault.kind().filter(|_| !self.exchange.get_mut().dialect.is_legacy);
        let &[from, to] = nodes else { return Err(IMPOSSIBLE.to_owned()) };
        let (nth, fault) = match fault {
            _ if from == to => return Err("a node needs no link to itself".to_owned()),
            Fault::Drop { nth, .. } => (*nth, MessageFault::Drop),
            Fault::Delay { nth, by, .. } => (*nth, MessageFault::Delay(*by)),
            Fault::Double { nth, by, .. } => (*nth, MessageFault::Double(*by)),
            Fault::Swap { nth, .. } => (*nth, MessageFault::Swap),
            _ => return Err(IMPOSSIBLE.to_owned()),
        };
        self.network.add_message_fault((from, to), nth, step, fault);
        self.network.idle_faults.extend(kind.map(|kind| (step, kind)));
        Ok(None)
    }

    fn load_op(&mut self, client: ClientId, draws: &mut Draws, unique: u64) -> Option<AnyOp> {
        self.exchange.get_mut().load_op(client, draws, unique)
    }

    async fn before_probe(&mut self) -> Result<()> {
        read_before_probe(self).await
    }

    async fn inspect_data(&mut self, probe: usize) -> Result<Option<usize>> {
        read_after_probe(self, probe).await
    }
}

impl HealedCluster<<Self as Backend>::Node> for MaelstromCluster {
    fn rules(&self) -> Rules {
        Rules::new(self.state.timing.settle, self.state.idle)
    }

    fn record_so_far(&self) -> &schism::Trace<<Self as Backend>::Node> {
        &self.state.recorder.trace
    }

    fn is_pending(&self, operation: usize) -> bool {
        self.state.recorder.outcome(operation).is_none()
    }

    fn readers(&self) -> Vec<NodeId> {
        self.state.ids().collect()
    }

    fn probe_write(&self, unique: u64) -> AnyOp {
        self.exchange.borrow().clients.probe(unique)
    }

    /// The workload chooses its own reads, as in Maelstrom.
    fn final_reads(&self) -> Option<Vec<AnyOp>> {
        Some(Vec::new())
    }
}
