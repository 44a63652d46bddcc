//! A machine outside of the cluster, on which the clients and the operator of a running system work. No
//! fault hits it, and no partition separates it from a node.

use super::process::DownCause;
use super::run_step::{FaultStart, NoEffectReason};
use super::{ClaimGuard, Inspector, Lane, QueuedEvent, Ret, Run, Simulator};
use schism_base::invariant;
use schism_core::fault::{ActionTraits, Fault, FaultKind, MemberChange, Seen, Standing, Target};
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::history::{Moment, Outcome};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_recording::trace::{EventKind, Trace};
use schism_reference::fact::Fact;
use std::hash::Hash;
use std::time::Duration;

/// The machine outside of the cluster. Its id follows that of the last node.
///
/// The simulator sends no requests of its own in such a run. The operator learns of each from
/// [`Harness::request_sent`](super::Harness::request_sent), and ends it with [`Run::complete`].
pub trait Operator<N: Node>: Inspector<N> {
    /// Takes a message that a node has just sent.
    fn receive(&self, from: NodeId, message: N::Message, now: Time);

    /// Acts on what has happened. It is called after each step and each event.
    fn update(&self, run: &mut Run<'_, '_, N>);

    /// Whether requests, faults and the quiesce phase have to wait, as for the replacement of a leader.
    fn is_busy(&self) -> bool;

    /// The least time that a message takes between any two machines.
    fn latency_min(&self) -> Duration;

    /// Whether a message carries data for a client that waits. A crash point can lie before it.
    fn is_answer(&self, message: &N::Message) -> bool;

    /// Begins a backup of a node that is up.
    ///
    /// # Errors
    /// Why the step has no effect.
    fn back_up(&self, node: NodeId) -> Result<(), String>;

    /// The action with this name, if the earlier actions allow it at this node.
    ///
    /// # Errors
    /// Why the step has no effect.
    fn admit_action(&self, node: NodeId, name: &str) -> Result<ActionTraits, String>;

    /// Begins an action that has been admitted.
    fn act(&self, node: NodeId, name: &str);

    /// Undoes an action as soon as that is possible.
    ///
    /// # Errors
    /// Why the step has no effect.
    fn undo(&self, node: NodeId, name: &str) -> Result<(), String>;

    /// Carries out a step whose target, if it has one, means this node.
    ///
    /// # Errors
    /// Why the step has no effect.
    fn take_step(
        &self,
        _: &schism_core::fault::OperatorStep,
        _: Option<NodeId>,
    ) -> Result<(), String> {
        Err("this operator has no such step".to_owned())
    }

    /// The effects of all actions so far on a node.
    fn standing(&self, node: NodeId) -> Standing;

    /// Lets the clients pad their values to this size.
    ///
    /// # Errors
    /// Why the step has no effect.
    fn pad_values(&self, _bytes: u32) -> Result<(), String> {
        Err("these clients cannot pad values".to_owned())
    }

    /// Starts the test command of a step, as soon as the others allow that. [`Run::end_test`] follows.
    ///
    /// # Errors
    /// Why the step has no effect.
    fn run_test(&self, step: usize, command: &str, seed: Seed) -> Result<(), String>;

    /// Whether a test command runs, or waits for others.
    fn has_open_test(&self) -> bool;

    /// Lets the next life of a node have its upgraded version, or its first.
    ///
    /// # Errors
    /// Why the step has no effect.
    fn change_version(&self, node: NodeId, is_upgrade: bool) -> Result<(), String>;
}

/// The state of a node's machine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MachineState {
    /// It runs in this life.
    Running(u32),
    /// It is frozen in this life.
    Paused(u32),
    /// Its program has ended, so it refuses connections.
    Down,
    /// It has lost power, and answers nothing.
    Off,
}

impl<N: Node> Run<'_, '_, N> {
    /// The state of a node's machine.
    pub fn machine(&self, id: NodeId) -> MachineState {
        let process = &self.0.processes[id.index()];
        match (process.is_down(), process.paused) {
            (true, _) if process.lost_power => MachineState::Off,
            (true, _) => MachineState::Down,
            (false, true) => MachineState::Paused(process.io.incarnation),
            (false, false) => MachineState::Running(process.io.incarnation),
        }
    }

    /// A node, for changes that it does not notice; `None` while it is down.
    pub fn node_mut(&mut self, id: NodeId) -> Option<&mut N> {
        self.0.process(id).node.as_mut()
    }

    /// Lets [`Operator::update`] be called at this time.
    pub fn wake_at(&mut self, at: Time) {
        self.0.enqueue(at.max(self.0.now), Lane::Client, QueuedEvent::Wake);
    }

    /// Records the role of a node and whether it recovers, which have changed without an event of its own.
    pub fn observe(&mut self, id: NodeId) {
        self.begin_event();
        self.0.record_node_state(id);
    }

    /// Records a fact that the operator has learned of a node.
    pub fn record_fact(&mut self, id: NodeId, fact: Fact) {
        self.begin_event();
        self.0.record_fact(id, fact);
    }

    /// Records what the operator has learned of a node in a replication group.
    pub fn report_in_group(
        &mut self,
        id: NodeId,
        group: &str,
        report: schism_core::group::GroupReport,
    ) {
        self.begin_event();
        self.0.report_in_group(id, group, report);
        self.0.record_node_state(id);
    }

    /// Ends an operation. `node` is the one that was asked last.
    pub fn complete(&mut self, operation: usize, node: NodeId, outcome: Outcome<Ret<N>>) {
        invariant!(
            operation < self.0.trace.history.operations.len(),
            "the operator ends an operation that no client has sent"
        );
        let cause = self.0.order;
        self.begin_event();
        outcome.hash(&mut self.0.recorders.digest);
        self.0.recorders.behaviours.answered(&outcome);
        self.0.trace.history.operations[operation].node = Some(node);
        self.0.answer_arrives(operation, node, outcome, cause);
    }

    /// Lets the steps go on that wait for the test command of this one.
    pub fn end_test(&mut self, step: usize, has_succeeded: bool) {
        has_succeeded.hash(&mut self.0.recorders.digest);
        self.0.plan.operation_answered(step, has_succeeded, self.0.now);
    }

    /// Tells a search that the run has reached a condition of the user.
    pub fn note_condition(&mut self, node: NodeId, name: &str) {
        self.0.note_sighting(node, Seen::Log(Seed(1).fork_by_hash(name).0));
    }

    /// The record so far, and a new moment for an addition to it.
    pub fn extend_trace(&mut self) -> (&mut Trace<N>, Moment) {
        self.begin_event();
        let at = self.0.moment();
        (&mut self.0.trace, at)
    }

    /// Adds a remark to the events.
    pub fn note(&mut self, node: Option<NodeId>, text: String) {
        self.0.record(None, node, || EventKind::Note(text));
    }

    /// Whether a fault of one of these kinds has taken effect at a node.
    pub fn has_met(&self, id: NodeId, kinds: &[FaultKind]) -> bool {
        self.0.schedule.steps.iter().enumerate().any(|(index, step)| {
            let record = self.0.plan.step_record(index);
            let Action::Fault(fault) = &step.action else { return false };
            record.took_effect
                && record.node == Some(id)
                && fault.kind().is_some_and(|kind| kinds.contains(&kind))
        })
    }

    /// Kills a node that has left its cluster, unless it is down.
    pub fn end_former_member(&mut self, id: NodeId) {
        self.0.process(id).supervisor.starts_at = None;
        if !self.0.process(id).is_down() {
            self.begin_event();
            self.0.process(id).shutdown = None;
            self.0.go_down(id, DownCause::Stop);
        }
    }

    /// Starts the machine of a node that is to join its cluster, unless that is up.
    pub fn start_new_member(&mut self, id: NodeId) {
        if self.0.process(id).is_down() {
            self.begin_event();
            self.0.start(id, None);
        }
    }

    /// Whether an expectation that was not met has ended all faults.
    pub const fn is_aborted(&self) -> bool {
        self.0.phase.aborted
    }

    /// Takes a node down whose program has ended by itself. In the quiesce phase, it starts again at once.
    pub fn take_down(&mut self, id: NodeId) {
        self.begin_event();
        self.0.go_down(id, DownCause::Exit);
        if self.0.phase.quiesce.is_some() && self.0.end.is_none() {
            self.0.start(id, None);
        }
    }

    /// Takes a node down whose program has ended by itself, until its supervisor starts it after this delay.
    pub fn take_down_for(&mut self, id: NodeId, delay: Duration) {
        self.begin_event();
        self.0.go_down(id, DownCause::Exit);
        self.0.start_later(id, delay);
    }

    /// Keeps the files of all nodes for [`Run::revert`].
    pub fn save_files(&mut self) {
        self.0.processes.iter_mut().for_each(|it| it.io.stored_files.save_snapshot());
    }

    /// Reboots running nodes with the files that [`Run::save_files`] has kept, or with those of their last start. All
    /// go down before the first one starts, so that none can restore the data of another.
    pub fn revert(&mut self, nodes: &[NodeId]) {
        for id in nodes {
            self.begin_event();
            self.0.go_down(*id, DownCause::Crash);
            let io = &mut self.0.process(*id).io;
            io.stored_files.restore_snapshot();
            io.host.reboots += 1;
        }
        for id in nodes {
            if self.0.end.is_none() {
                self.begin_event();
                self.0.start(*id, None);
            }
        }
    }
}

impl<N: Node> Simulator<'_, N> {
    #[inline]
    pub(super) fn update_operator(&mut self) {
        if let Some(operator) = self.environment.operator.filter(|_| self.end.is_none()) {
            operator.update(&mut Run(self));
            for process in &mut self.processes {
                let standing = operator.standing(process.io.id);
                if std::mem::replace(&mut process.standing, standing) != standing {
                    self.recorders.timeline.mark_changed();
                }
            }
        }
    }

    /// The times of the next step and of the quiesce phase, without those that have to wait for the operator.
    #[cold]
    pub(super) fn hold_for_operator(
        &self,
        operator: &dyn Operator<N>,
        step: Option<Time>,
        quiesce: Option<Time>,
    ) -> (Option<Time>, Option<Time>) {
        let is_busy = operator.is_busy() || self.processes.iter().any(|it| it.shutdown.is_some());
        let action = self.plan.next_step().map(|index| &self.schedule.steps[index].action);
        // A program changes its files and replies while it starts, too.
        let may_run = !is_busy
            || matches!(
                action,
                Some(
                    Action::Expect(_)
                        | Action::Load(_)
                        | Action::Fault(
                            Fault::AtFile { .. } | Fault::Intercept(_) | Fault::Preempt { .. }
                        )
                )
            );
        // The operator's clients have timeouts of their own.
        let has_open_request = || {
            (0..self.trace.history.operations.len()).any(|it| self.clients.requests.is_waiting(it))
        };
        let is_awaited =
            self.plan.awaits_answer() && (operator.has_open_test() || has_open_request());
        (step.filter(|_| may_run), quiesce.filter(|_| !is_busy && !is_awaited))
    }

    /// Whether a message is for the operator.
    pub(super) fn is_operator(&self, to: NodeId) -> bool {
        self.environment.operator.is_some() && to.0 as usize == self.processes.len() + 1
    }

    pub(super) fn act(&mut self, node: &Target, name: &str) -> Result<FaultStart, NoEffectReason> {
        let operator = self.environment.operator.ok_or("only a target file has actions")?;
        let id = self.resolve(node)?;
        let action = operator.admit_action(id, name)?;
        self.processes.may_act(&self.schedule.claim, &action, id)?;
        operator.act(id, name);
        if name == schism_recording::flushes::FLUSH_ACTION {
            self.trace.remarks.clients.flushes.begin(self.moment());
        }
        if action.change == Some(MemberChange::Remove) && !self.process(id).is_down() {
            self.go_down(id, DownCause::Crash);
        }
        Ok(FaultStart::Now(Some(id)))
    }

    pub(super) fn undo(&mut self, node: &Target, name: &str) -> Result<FaultStart, NoEffectReason> {
        let operator = self.environment.operator.ok_or("only a target file has actions")?;
        let id = self.resolve(node)?;
        operator.undo(id, name).map(|()| FaultStart::Now(Some(id)))
    }

    pub(super) fn back_up(&mut self, node: &Target) -> Result<FaultStart, NoEffectReason> {
        let operator = self.environment.operator.ok_or("only real systems have backups")?;
        let id = self.running(node)?;
        operator.back_up(id).map(|()| FaultStart::Now(Some(id)))
    }
}
