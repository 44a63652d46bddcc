//! A run whose steps are chosen while it goes on, so that a generator can place faults at the events
//! that it sees. The same steps, written as a schedule without noise, give the same run.

use super::{Nodes, Op, Operator, Recording, Simulator, guard_run};
use schism_core::fault::{Fault, Target};
use schism_core::node::{Node, Role};
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::history::Outcome;
use schism_history::id::{ClientId, NodeId};
use schism_history::time::Time;
use schism_recording::landmark::{Cause, DiskWrite};
use schism_recording::sighting::Sighting;

/// A run without a schedule of steps and without a quiesce phase.
pub trait OpenRun {
    fn now(&self) -> Time;
    /// Whether a node has panicked, or the run has reached a limit.
    fn is_over(&self) -> bool;
    /// Whether steps have to wait for the operator.
    fn is_busy(&self) -> bool;
    /// The role of a node; `None` while it is down.
    fn role(&self, node: NodeId) -> Option<Role>;
    /// Handles the next event before `until`. Without one, advances the time and returns `false`.
    fn handle_event(&mut self, until: Time) -> bool;
    /// The last event in which a node wrote to its disk, if there was one since the last call.
    fn take_disk_write(&mut self) -> Option<DiskWrite>;
    /// Begins or ends a fault that has no length of its own. Returns whether it had an effect.
    fn apply(&mut self, fault: &Fault) -> bool;
    /// Whether the last request was acknowledged; `None` while its client waits.
    fn last_outcome(&self) -> Option<bool>;
}

/// An [`OpenRun`] that accepts the requests of clients.
pub trait OpenRunWith<Op> {
    fn run(&mut self) -> &mut dyn OpenRun;
    fn request(&mut self, client: ClientId, to: NodeId, op: &Op);
}

/// The step to which an open run attributes all faults and requests.
const STEP: usize = 0;

/// Chooses the steps of a run while it goes on.
pub type Director<'a, O> = &'a mut dyn FnMut(&mut dyn OpenRunWith<O>);

impl<N: Node> Nodes<'_, N> {
    /// Starts the nodes of a schedule, and lets `direct` choose the steps. Returns the sightings of the run.
    pub fn run_open(self, header: &Schedule<Op<N>>, direct: Director<'_, Op<N>>) -> Vec<Sighting> {
        let mut schedule = header.without_steps();
        schedule
            .steps
            .push(Step { when: When::At(Time::ZERO), action: Action::Fault(Fault::Heal) });
        let mut simulator = self.simulator(&schedule, Recording::default());
        simulator.recorders.behaviours.landmarks = Some(Box::default());
        guard_run(&format_args!("# The search chose the steps during this run.\n{header}"), || {
            simulator.start_all_nodes();
            direct(&mut simulator);
        });
        std::mem::take(&mut simulator.trace.remarks.feedback.sightings)
    }
}

impl<N: Node> OpenRun for Simulator<'_, N> {
    fn now(&self) -> Time {
        self.now
    }

    fn is_over(&self) -> bool {
        self.end.is_some()
    }

    fn is_busy(&self) -> bool {
        self.environment.operator.is_some_and(Operator::is_busy)
    }

    fn role(&self, node: NodeId) -> Option<Role> {
        let process = &self.processes[node.index()];
        (!process.is_down()).then_some(process.reported.role)
    }

    fn handle_event(&mut self, until: Time) -> bool {
        let Some(next) = self.next_event().filter(|next| next.at < until && !self.is_over()) else {
            self.now = self.now.max(until);
            return false;
        };
        self.order += 1;
        self.cause = Cause::default();
        self.now = self.now.max(next.at);
        self.run_queued_event(next, [Some(next.at), None]);
        self.update_operator();
        true
    }

    fn take_disk_write(&mut self) -> Option<DiskWrite> {
        self.recorders.behaviours.landmarks.as_mut()?.last_write.take()
    }

    fn apply(&mut self, fault: &Fault) -> bool {
        self.order += 1;
        self.cause = Cause::default();
        let has_effect = !self.is_over() && self.start_fault(STEP, fault).is_ok();
        self.update_operator();
        has_effect
    }

    fn last_outcome(&self) -> Option<bool> {
        let operations = &self.trace.history.operations;
        let last = operations.len().checked_sub(1)?;
        let is_acked = matches!(operations[last].outcome, Outcome::Ok(_));
        (!self.clients.requests.is_waiting(last)).then_some(is_acked)
    }
}

impl<N: Node> OpenRunWith<Op<N>> for Simulator<'_, N> {
    fn run(&mut self) -> &mut dyn OpenRun {
        self
    }

    fn request(&mut self, client: ClientId, to: NodeId, op: &Op<N>) {
        if let Ok(node) = self.resolve_server(&Target::Node(to)) {
            self.order += 1;
            self.send_request(Some(STEP), client, node, op.clone());
            self.update_operator();
        }
    }
}
