//! Decides when the kernel of a program takes an input without running its threads, so that they find several inputs
//! ready at once. Otherwise each packet would be handled before the next one arrives, which no real machine guarantees.

use super::run_step::{FaultStart, NoEffectReason};
use super::{DeferredAction, QueuedEvent, Run, Simulator};
use schism_base::invariant;
use schism_base::kernel_version::KernelBehaviour;
use schism_core::fault::{Fault, Target};
use schism_core::node::Node;
use schism_core::schedule::Schedule;
use schism_history::id::NodeId;
use std::time::Duration;

/// The choices that the seed of a schedule makes for all nodes. The setup has the default, because runs with
/// different seeds share it.
#[derive(Clone, Copy, Default)]
pub(super) struct WakeUps {
    /// Whether the inputs that have waited during a pause are ready together.
    joins_waiting: bool,
    /// Whether the inputs of one instant are.
    joins_simultaneous: bool,
    /// Whether a pause stops only the processes, like `SIGSTOP`. Otherwise it freezes the kernel, too.
    keeps_kernel_running: bool,
    /// Whether senders merge small writes.
    has_nagle: bool,
    /// Whether ready threads advance side by side, as on several processors.
    interleaves_calls: bool,
}

impl WakeUps {
    pub(super) fn of<Op>(schedule: &Schedule<Op>) -> WakeUps {
        let is_on = schedule.kernel().has(KernelBehaviour::InputsTogether);
        WakeUps {
            joins_waiting: is_on,
            interleaves_calls: is_on && matches!(schedule.seed.0 % 8, 5 | 6),
            has_nagle: is_on && schedule.seed.0 % 8 == 7,
            joins_simultaneous: is_on && schedule.seed.0 % 4 == 2,
            keeps_kernel_running: is_on && schedule.seed.0.is_multiple_of(2),
        }
    }
}

impl<N: Node> Simulator<'_, N> {
    pub(super) fn wake_late(
        &mut self,
        step: usize,
        node: &Target,
        by: Duration,
        lasts: Duration,
    ) -> Result<FaultStart, NoEffectReason> {
        let id = self.resolve(node)?;
        let host = &mut self.process(id).io.host;
        if !host.is_simulated {
            return Err("only programs and tokio services wake late".to_owned());
        }
        host.wake_up.late_wake = Some((step, by.min(Fault::WAKE_DELAY_MAX)));
        self.defer(lasts, DeferredAction::EndMachineFault { node: id, step });
        Ok(FaultStart::Now(Some(id)))
    }

    pub(super) fn pause(&mut self, id: NodeId) {
        let process = &mut self.processes[id.index()];
        invariant!(!process.is_down(), "a node that is down is paused");
        process.paused = true;
        // Real execution pauses the programs of a target file by a signal.
        process.io.host.wake_up.was_stopped =
            self.transport.wake_ups.keeps_kernel_running && self.environment.operator.is_some();
    }

    /// Whether a message reaches the kernel of a node although its processes are paused.
    pub(super) fn reaches_paused_kernel(&self, id: NodeId, body: &N::Message) -> bool {
        let process = &self.processes[id.index()];
        N::tcp_segment(body).is_some()
            && self.transport.wake_ups.keeps_kernel_running
            && process.blocked_until.is_none()
            && process.pending_crash.is_none()
            && !self.is_slow(id)
    }

    /// Whether each event takes time, so that there may always be a next one.
    fn is_slow(&self, id: NodeId) -> bool {
        self.processes[id.index()].slow_node.as_ref().is_some_and(|it| it.event_delay.is_some())
    }

    /// Tells the machine of a node whether its threads wait for further inputs after the next event.
    pub(super) fn announce_further_inputs(&mut self, id: NodeId) {
        let is_simultaneous =
            std::mem::take(&mut self.process(id).io.host.wake_up.has_simultaneous_input)
                || self.queue.next().is_some_and(|next| next.at == self.now)
                    && match self.queue.peek() {
                        Some(QueuedEvent::Deliver(message)) => message.to == id,
                        Some(QueuedEvent::Request { node, .. }) => *node == id,
                        _ => false,
                    };
        let process = &self.processes[id.index()];
        invariant!(process.blocked_until.is_none(), "a busy machine takes an input");
        let has_more = process.paused
            || self.transport.wake_ups.joins_waiting && !process.waiting.is_empty()
            || self.transport.wake_ups.joins_simultaneous && is_simultaneous;
        self.process(id).io.host.wake_up.defers_threads = has_more && !self.is_slow(id);
        self.process(id).io.host.wake_up.is_paused = self.processes[id.index()].paused;
        self.process(id).io.host.wake_up.has_nagle = self.transport.wake_ups.has_nagle;
        self.process(id).io.host.wake_up.interleaves_calls =
            self.transport.wake_ups.interleaves_calls;
    }
}

impl<N: Node> Run<'_, '_, N> {
    /// Must come before a node handles a message of the operator's machine. `has_more` says whether the next one arrives
    /// there at the same instant.
    pub fn announce_arrival(&mut self, id: NodeId, body: &N::Message, has_more: bool) {
        self.0.end_cut_at_close(body);
        if let Some(segment) = N::tcp_segment(body) {
            self.0.record_split_write(None, id, segment);
        }
        self.0.process(id).io.host.wake_up.has_simultaneous_input = has_more;
    }
}
