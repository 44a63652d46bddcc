//! Ends a live run: the quiesce phase, in which all faults end and a probe write must reach all
//! nodes in time, and the verdict on the recorded trace.

use super::{HostStall, LiveCluster, Wire};
use crate::Transport;
use crate::runner::quiesce::quiesce;
use schism::check::RunVerdict;
use schism::history::History;
use schism::verdict::Violation;
use schism::{Node, NodeId};
use schism_recording::trace::Trace;
use schism_search::any_node::{erase_trace, restore_trace};
use schism_simulator::ending::{HealedCluster, Rules, find_violation};
use std::io::Result;

impl<N: Node<Message: Wire>, T: Transport> HealedCluster<N> for LiveCluster<N, T> {
    fn rules(&self) -> Rules {
        Rules {
            allows_stale_reads: !self.check.subject.lag_tolerant_properties().is_empty(),
            follows_logs: true,
            ..Rules::new(self.state.timing.settle, self.state.idle)
        }
    }

    fn record_so_far(&self) -> &Trace<N> {
        &self.state.recorder.trace
    }

    fn is_pending(&self, operation: usize) -> bool {
        self.outcome(operation).is_none()
    }

    fn readers(&self) -> Vec<NodeId> {
        self.nodes().collect()
    }

    fn judge_responses(&self, history: &History<N::Spec>) -> Option<Violation> {
        let run = (self.record_so_far(), self.live_nodes.len() as u32);
        find_violation(&self.check.subject.lag_tolerant_properties(), run, history)
    }
}

impl<N: Node<Message: Wire>, T: Transport> LiveCluster<N, T> {
    /// Runs the quiesce phase and records its result as the end of the run, for properties to
    /// judge.
    ///
    /// # Errors
    /// A node's files cannot be read or written.
    pub async fn quiesce(&mut self) -> Result<()> {
        quiesce(self).await
    }

    /// The longest time that the host machine kept nodes waiting.
    pub const fn stall(&self) -> HostStall {
        self.stall
    }

    /// Whether the run has ended early because of what a node did.
    pub fn is_over(&self) -> bool {
        self.state.recorder.is_over()
    }

    /// Ends the run and judges it. The ruling is `Unknown` if only a time limit was violated and
    /// the host had stalled, because then either can be the cause.
    pub fn finish(self) -> (Trace<N>, RunVerdict) {
        let is_complete = self.state.recorder.is_over();
        let nodes = self.live_nodes.len() as u32;
        // Without the node type, the built-in properties are not compiled again.
        let check = self.check.erase();
        let mut trace = erase_trace(self.into_trace());
        let mut ruling = check.judge(&trace, nodes, is_complete);
        if let RunVerdict::Unknown(reason) = &mut ruling
            && let Some(stall) = trace.remarks.unsettled.take()
        {
            // The stall is the reason if the run would have failed without it.
            if matches!(check.judge(&trace, nodes, is_complete), RunVerdict::Broken(_)) {
                reason.clone_from(&stall);
            }
            trace.remarks.unsettled = Some(stall);
        }
        (restore_trace(trace), ruling)
    }

    /// Ends the run. If the host has stalled, the trace says so, and a missed time limit proves nothing.
    /// A safety violation is one at any speed.
    pub(super) fn into_trace(self) -> Trace<N> {
        let mut trace = self.state.into_trace();
        trace.remarks.unsettled = self.stall.inconclusive_reason(self.settings.max_host_stall);
        trace
    }
}
