//! The part of a real-time cluster that differs between hosted nodes, processes and Maelstrom nodes.

use super::state::{ClusterState, DownCause};
use schism::seed::Draws;
use schism::{ClientId, Node, NodeId, Spec, Time};
use schism_core::fault::{ActionTraits, Fault};
use schism_simulator::Op;
use std::io::Result;
use tokio::time::Instant;

/// The effect of a step: the node it concerned, if it was a single one, or why it had no effect.
pub type StepEffect = std::result::Result<Option<NodeId>, String>;

/// Runs nodes and carries their data. A backend does not decide whether a fault is allowed or which
/// links it cuts. It reports the changes of its nodes to its [`ClusterState`].
pub trait Backend {
    /// The node type, which names the type of the operations.
    type Node: Node;

    /// Whether a step that follows a request without a delay waits for the answer. Without this, the
    /// order in which two such steps take effect would be up to the machine.
    const WAITS_FOR_ANSWERS: bool = true;

    fn state(&self) -> &ClusterState<Self::Node>;
    fn state_mut(&mut self) -> &mut ClusterState<Self::Node>;

    /// Whether the run has ended early.
    fn is_over(&self) -> bool {
        self.state().recorder.is_over()
    }
    /// Whether the last fault is still being carried out. Further faults and single requests wait for that;
    /// loads and expectations do not.
    fn is_busy(&self) -> bool {
        false
    }
    /// If the client for this node is a process that is still starting, the time by which it must have started.
    fn client_start(&self, _client: ClientId, _node: NodeId) -> Option<Time> {
        None
    }
    /// Handles events until `deadline`, or until one was handled.
    async fn wait(&mut self, deadline: Instant) -> Result<()>;
    /// Sends a client's request to a node, and returns the index of its operation.
    fn send(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: Op<Self::Node>,
    ) -> Result<usize>;

    /// The next operation of a load; `None` to skip it.
    fn load_op(
        &mut self,
        _client: ClientId,
        draws: &mut Draws,
        unique: u64,
    ) -> Option<Op<Self::Node>> {
        Some(<Self::Node as Node>::Spec::generate_background(draws, unique))
    }

    /// Whether this backend can carry a fault out, if the claim allows it.
    fn supports(_fault: &Fault) -> bool {
        true
    }
    /// Starts a node, unless it is up.
    async fn start(&mut self, node: NodeId) -> Result<()>;
    /// Ends a node that is up.
    async fn end(&mut self, node: NodeId, cause: DownCause) -> Result<()>;
    /// Freezes a node that is up, or lets it go on.
    fn set_paused(&mut self, _node: NodeId, _paused: bool) {}
    /// Makes the real links behave as the state says.
    fn apply_links(&mut self);
    /// Ends the faults of a link that only this backend knows. Returns whether there were any.
    fn clear_link(&mut self, _from: NodeId, _to: NodeId) -> bool {
        false
    }
    /// Applies a fault of a single message or of a machine. `nodes` are its targets.
    fn apply_own_fault(&mut self, _step: usize, _fault: &Fault, _nodes: &[NodeId]) -> StepEffect {
        Err(UNSUPPORTED.to_owned())
    }
    /// The action with this name, or why the earlier ones do not allow it at this node; `None` if this backend has
    /// no operator.
    fn admit_action(
        &self,
        _node: NodeId,
        _name: &str,
    ) -> Option<std::result::Result<ActionTraits, String>> {
        None
    }
    /// Why the run can have no verdict, if that is due to an action that is not over after the probe.
    fn unfinished_action(&self, _has_written: bool) -> Option<String> {
        None
    }
    /// Ends the fault that a step began with [`Backend::apply_own_fault`], or all if `step` is `None`.
    fn end_own_faults(&mut self, _step: Option<usize>) -> Result<()> {
        Ok(())
    }

    /// The node that gets the nth request of the quiesce phase; `None` if no node takes requests now.
    fn server(&self, turn: usize) -> Option<NodeId> {
        Some(NodeId::from_index(turn % self.state().nodes.len()))
    }
    /// Runs after the nodes have recovered, and before the write that must succeed.
    async fn before_probe(&mut self) -> Result<()> {
        Ok(())
    }
    /// Waits for the nodes that a supervisor restarts, before it is judged whether all are ready.
    async fn await_restarts(&mut self) -> Result<()> {
        Ok(())
    }
    /// Whether a node that is not ready may only be slow to start.
    async fn is_starting(&self, _node: NodeId) -> bool {
        true
    }
    /// Why the operator could not start a node.
    fn start_obstacle(&self, _node: NodeId) -> Option<String> {
        None
    }
    /// Why a node was not ready when it was last asked.
    fn last_obstacle(&self, _node: NodeId) -> Option<String> {
        None
    }
    /// Checks the data in the backend's own ways, after the final reads and before the final writes. `probe` is the
    /// index of the probe write in the history. Returns that of a read which no node answered.
    async fn inspect_data(&mut self, _probe: usize) -> Result<Option<usize>> {
        Ok(None)
    }
}

/// The note of a step that a backend cannot carry out.
pub(super) const UNSUPPORTED: &str = "this is not supported on a real cluster";

/// Carries out and records a change of the state of the links.
pub fn update_links(backend: &mut impl Backend) {
    backend.apply_links();
    backend.state_mut().record_changes();
}

/// Pauses or resumes a node. Returns whether that changed anything.
pub(super) fn change_paused(backend: &mut impl Backend, node: NodeId, paused: bool) -> bool {
    let was_paused =
        std::mem::replace(&mut backend.state_mut().nodes[node.index()].is_paused, paused);
    if was_paused != paused {
        backend.set_paused(node, paused);
        backend.state_mut().record_changes();
    }
    was_paused != paused
}
