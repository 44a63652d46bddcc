//! Applies the faults of machines to the nodes of a cluster.

use super::real::RealCluster;
use super::{NodeId, Result, Sessions};
use schism_core::fault::{Fault, FaultKind, HostFault};
use schism_real_time::runner::backend::StepEffect;

impl RealCluster {
    /// Begins a fault of a node's machine.
    pub(super) fn begin_machine_fault(
        &mut self,
        step: usize,
        fault: &Fault,
        node: NodeId,
    ) -> StepEffect {
        let host_fault =
            if let Fault::Disturb { name, .. } = fault { HostFault::parse(name) } else { None };
        if host_fault == Some(HostFault::ResetConnections) {
            return self.reset_connections(node, None);
        }
        match fault.kind() {
            _ if host_fault.is_some_and(|fault| !fault.may_end_program()) => {}
            // The program may end at an error.
            Some(FaultKind::DiskErrors | FaultKind::Disturbances) => {
                self.state.may_go_down(node)?;
            }
            Some(FaultKind::DiskLies | FaultKind::Damage) => {
                self.state.may_be_damaged(node)?;
            }
            _ => {}
        }
        let state = &mut self.hosts.nodes[node.index()];
        if self.state.node(node).is_paused {
            return Err(format!("{node} is paused"));
        }
        state.machine.begin_fault(step, fault, state.program.as_ref())?;
        self.record_damages(node);
        Ok(Some(node))
    }

    /// Resets the connections of a node with this peer, or with all other nodes.
    pub(super) fn reset_connections(&self, node: NodeId, peer: Option<NodeId>) -> StepEffect {
        match (self.hosts.links.reset_connections(node, peer), peer) {
            (Ok(true), _) => Ok(Some(node)),
            (Ok(false), None) => Err(format!("no connection of {node} was reset")),
            (Ok(false), Some(peer)) => {
                Err(format!("no connection between {node} and {peer} was reset"))
            }
            (Err(error), _) => Err(error.to_string()),
        }
    }

    /// Lets the report name the files and offsets of a node's latest damage.
    pub(super) fn record_damages(&mut self, node: NodeId) {
        self.hosts.nodes[node.index()]
            .machine
            .record_damages(&mut self.state.recorder.trace.remarks);
    }

    /// Ends the faults of a node's machine. Those that never happened have no effect.
    pub(super) fn end_machine_faults(&mut self, node: NodeId) -> Result<()> {
        for (step, kind) in self.hosts.nodes[node.index()].machine.end_all_faults()? {
            let note = format!("no file call of {node} met this fault");
            self.state.recorder.withdraw_fault(step, kind, note);
        }
        self.record_damages(node);
        for step in self.hosts.nodes[node.index()].machine.take_unmet_lookup_faults() {
            let note = format!("no lookup of {node} met this fault");
            self.state.recorder.withdraw_fault(step, FaultKind::Disturbances, note);
        }
        Ok(())
    }

    /// Checks that the faults of machines are possible here. The cluster must have served requests, and
    /// is stopped.
    ///
    /// # Errors
    /// A program does not use the library, or stores nothing.
    pub(crate) async fn verify_machines(&mut self) -> Result<()> {
        for node in self.state.ids() {
            let state = &self.hosts.nodes[node.index()];
            if let Some(program) = &state.program {
                state.machine.verify_program(program)?;
            }
        }
        // Some programs wait for their clients before they end.
        self.sessions = Sessions::default();
        for node in self.state.ids() {
            self.nodes[node.index()].observers.clear();
            let state = &mut self.hosts.nodes[node.index()];
            let Some(program) = state.program.take() else { continue };
            program.stop().await?;
            state.machine.verify_files()?;
        }
        Ok(())
    }
}
