//! Applies the faults of machines to the nodes of a cluster, and notices programs that end because of them.

use super::{Error, NodeId, ProcessCluster, Result};
use crate::processes::program::Program;
use crate::real_time::schedule_run::{RealTimeCluster, StepEffect};
use schism::fault::{Fault, FaultKind};

/// Why a node goes down.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DownCause {
    Crash,
    Stop,
    PowerLoss {
        /// Percentage of the unsynced changes that had reached the disk.
        kept_percent: u8,
    },
    /// The program ended by itself, because of a fault.
    Exit,
}

impl DownCause {
    /// The description of the event in reports.
    pub(super) const fn description(self) -> &'static str {
        match self {
            DownCause::Crash => "crashed",
            DownCause::Stop => "stopped",
            DownCause::PowerLoss { .. } => "lost power",
            DownCause::Exit => "ended by itself",
        }
    }
}

impl ProcessCluster {
    /// Begins a fault of a node's machine.
    pub(super) fn begin_machine_fault(
        &mut self,
        step: usize,
        fault: &Fault,
        node: NodeId,
    ) -> StepEffect {
        match fault.kind() {
            // The program may end at an error.
            Some(FaultKind::DiskErrors | FaultKind::Disturbances) => self.may_go_down(node)?,
            Some(FaultKind::DiskLies) => self.may_be_damaged(node)?,
            _ => {}
        }
        let state = &mut self.nodes[node.index()];
        if state.is_paused {
            return Err(format!("{node} is paused"));
        }
        state.machine.begin_fault(step, fault, state.program.as_ref())?;
        Ok(Some(node))
    }

    /// Ends the faults of a node's machine. Those that never happened have no effect.
    pub(super) fn end_machine_faults(&mut self, node: NodeId) -> Result<()> {
        for step in self.nodes[node.index()].machine.end_all_faults()? {
            let note = format!("{node} wrote or synced nothing afterwards");
            self.recorder.withdraw_fault(step, FaultKind::DiskErrors, note);
        }
        Ok(())
    }

    /// Says why the disk of this node must not lose durable data, if the claim does not allow it.
    fn may_be_damaged(&self, node: NodeId) -> std::result::Result<(), String> {
        let damaged = self.ids().filter(|node| self.nodes[node.index()].machine.is_damaged);
        let others = damaged.filter(|other| *other != node).count() as u32;
        if others >= self.damaged_max {
            return Err(format!("the claim allows damage on {} in a run", self.damaged_max));
        }
        Ok(())
    }

    /// Takes nodes down whose programs have ended by themselves because of a fault. Any other program
    /// that ends is a finding: it stays where it is, and the cluster does not recover.
    pub(super) async fn notice_exits(&mut self) -> Result<()> {
        for node in self.ids() {
            let state = &mut self.nodes[node.index()];
            if state.machine.may_exit && state.program.as_mut().is_some_and(Program::has_ended) {
                self.take_down(node, DownCause::Exit).await?;
            }
        }
        Ok(())
    }

    /// Starts the nodes again whose programs have ended because of a fault. Returns whether there were any.
    pub(super) async fn restart_exited_nodes(&mut self) -> Result<bool> {
        self.notice_exits().await?;
        let is_down = |node: &NodeId| self.nodes[node.index()].program.is_none();
        let down: Vec<NodeId> = self.ids().filter(is_down).collect();
        for node in &down {
            self.start_node(*node).await?;
        }
        Ok(!down.is_empty())
    }

    /// Checks that the faults of machines are possible here. The cluster must have served requests, and
    /// is stopped.
    ///
    /// # Errors
    /// A program does not use the library, or changes its files without it.
    pub(crate) async fn verify_machines(&mut self) -> Result<()> {
        for node in self.ids() {
            let state = &self.nodes[node.index()];
            if let Some(program) = &state.program {
                state.machine.verify_program(program)?;
            }
        }
        // Some programs wait for their clients before they end.
        self.idle_connections.clear();
        for node in self.ids() {
            let state = &mut self.nodes[node.index()];
            state.observer = None;
            let Some(program) = state.program.take() else { continue };
            if !program.stop(&mut self.watchdog).await? {
                let text =
                    format!("{node} did not stop when it was asked to, which this needs once");
                return Err(Error::other(text));
            }
            state.machine.verify_files()?;
        }
        Ok(())
    }
}
