//! Runs the steps of a schedule: requests, faults, expectations and loads. Every schedule is legal:
//! a step that cannot take effect does nothing and leaves a note with the reason.

use super::process::{DownCause, PendingCrash, Process, Shutdown};
use super::{ClaimGuard, DeferredAction, GuardedNode, Op, Simulator};
use schism_base::invariant;
use schism_core::expectation::{ActiveExpectation, Expectation, ExpectationWindow, Load};
use schism_core::fault::{CrashPoint, Fault, KeptData, RegionFault, Target, is_version_change};
use schism_core::group::GroupRoles;
use schism_core::node::{Event, Node, Role};
use schism_core::schedule::Action;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_history::time::micros;
use schism_recording::trace::EventKind;
use std::time::Duration;

/// When a fault takes effect.
pub(crate) enum FaultStart {
    /// Immediately. Holds the affected node, if it is a single one.
    Now(Option<NodeId>),
    /// Later, at this node, when the event that it waits for happens.
    Later(NodeId),
    /// Later, at a node that is not known yet.
    LaterAnywhere,
}

/// The note of a fault that waits for an event, such as the next message on a link, as long as that
/// event has not happened.
pub const NOTE_NOT_TRIGGERED: &str = "its trigger did not occur";

/// Why a step had no effect.
pub(crate) type NoEffectReason = String;

/// First value that loads write. It is above the values in typical schedules and below those of
/// probes.
const FIRST_LOAD_VALUE: u64 = 100_000;

impl<N: Node> GuardedNode for Process<N> {
    fn is_up(&self) -> bool {
        !self.is_down()
    }

    fn role(&self) -> Role {
        self.reported.role
    }

    fn group_roles(&self) -> &GroupRoles {
        &self.reported.group_roles
    }

    fn is_recovering(&self) -> bool {
        self.reported.recovering
    }

    fn counts_as_down(&self) -> bool {
        self.may_be_unavailable()
    }

    fn is_damaged(&self) -> bool {
        self.damaged
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Runs a step of the schedule.
    pub(crate) fn run_step(&mut self, step: usize) {
        invariant!(self.phase.quiesce.is_none(), "step {step} runs in the quiesce phase");
        invariant!(!self.phase.checks_availability, "step {step} runs during a step `available`");
        self.end_idle_period(Some(step));
        let at = self.moment();
        self.recorders.digest.write_word(at.time.0);
        self.recorders.digest.write_word(self.plan.key(step));
        self.record(None, None, || EventKind::Step(step));
        let schedule = self.schedule;
        match &schedule.steps[step].action {
            Action::Request { client, to, op } => match self.resolve_server(to) {
                Ok(node) => {
                    self.send_request(Some(step), *client, node, op.clone());
                    self.record_fault_start(step, &FaultStart::Now(Some(node)));
                }
                Err(reason) => {
                    self.record_no_effect(step, reason);
                    if self.environment.harness.is_some() {
                        // The next step must not wait for an answer.
                        self.plan.operation_answered(step, false, self.now);
                    }
                }
            },
            Action::Fault(Fault::Available { claim, lasts }) => {
                match self.check_availability(step, claim, *lasts) {
                    Ok(()) => self.record_fault_start(step, &FaultStart::Now(None)),
                    Err(reason) => self.record_no_effect(step, reason),
                }
                // The delay of the next step counts from the end of this one.
                self.plan.step_ran(step, self.moment());
                self.plan.record(step).ran_at = Some(at);
                return;
            }
            Action::Fault(fault) => match self.start_fault(step, fault) {
                Ok(start) => {
                    if matches!(start, FaultStart::Now(_)) {
                        self.count_fault(step);
                    }
                    self.record_fault_start(step, &start);
                }
                Err(reason) => self.record_no_effect(step, reason),
            },
            Action::Expect(expect) => match self.start_expectation(step, expect) {
                Ok(start) => self.record_fault_start(step, &start),
                Err(reason) => self.record_no_effect(step, reason),
            },
            Action::Load(load) => {
                let start = self.start_load(step, load);
                self.record_fault_start(step, &start);
            }
        }
        self.plan.step_ran(step, at);
    }

    pub(super) fn start_fault(
        &mut self,
        step: usize,
        fault: &Fault,
    ) -> Result<FaultStart, NoEffectReason> {
        self.recorders.timeline.mark_changed();
        let unavailable = self.unavailable_units();
        let is_calm = self.phase.aborted || self.phase.suspends_faults;
        let start = self.apply_fault(step, fault);
        invariant!(
            !is_calm || start.is_err() || fault.kind().is_none(),
            "`{fault}` begins after an abort or in a quiet period"
        );
        self.assert_within_claim(fault, unavailable);
        if let (Some(_), Ok(FaultStart::Now(node))) = (self.environment.operator, &start) {
            self.note_abstract_state(node.unwrap_or(NodeId(1)));
        }
        start
    }

    fn record_fault_start(&mut self, step: usize, start: &FaultStart) {
        let record = self.plan.record(step);
        match *start {
            FaultStart::Now(node) => {
                record.node = node;
                record.took_effect = true;
            }
            FaultStart::Later(_) | FaultStart::LaterAnywhere => {
                if let FaultStart::Later(node) = *start {
                    record.node = Some(node);
                }
                // The event may already have happened while the step ran.
                if !record.took_effect {
                    self.plan.await_trigger(step);
                }
            }
        }
    }

    fn record_no_effect(&mut self, step: usize, reason: NoEffectReason) {
        self.record(Some(self.order), None, || EventKind::Note(reason.clone()));
        self.plan.record(step).note = Some(reason);
    }

    /// Records that a step that waited for an event has taken effect. It may be called again for
    /// the same step.
    pub(crate) fn mark_effective(&mut self, step: usize) {
        let record = self.plan.record(step);
        if !record.took_effect {
            record.took_effect = true;
            record.note = None;
            self.count_fault(step);
        }
    }

    /// Counts a fault that took effect.
    pub(crate) fn count_fault(&mut self, step: usize) {
        if let Action::Fault(fault) = &self.schedule.steps[step].action
            && let Some(kind) = fault.kind()
        {
            invariant!(self.schedule.claim.includes(kind), "`{fault}` is outside the fault model");
            self.trace.counts.faults[kind as usize] += 1;
            if self.recorders.has_expectations {
                let at = self.moment();
                self.trace.expectations.first_fault.get_or_insert(at);
            }
            self.recorders.timeline.fault_started(step, self.now);
        }
    }

    /// The node that a target means at this moment.
    pub(crate) fn resolve(&self, target: &Target) -> Result<NodeId, NoEffectReason> {
        self.processes.resolve(target)
    }

    /// The node that a client asks: the one that a target means, or the next one if that serves no
    /// clients or has left the cluster.
    pub(crate) fn resolve_server(&self, target: &Target) -> Result<NodeId, NoEffectReason> {
        let nodes = self.processes.len();
        let first = self.resolve(target)?.index();
        let mut candidates = (first..first + nodes).map(|index| &self.processes[index % nodes]);
        let server =
            candidates.find(|process| process.serves_clients && !process.standing.is_absent());
        server.map(|process| process.io.id).ok_or_else(|| "no node serves clients".to_owned())
    }

    fn apply_fault(&mut self, step: usize, fault: &Fault) -> Result<FaultStart, NoEffectReason> {
        self.processes.may_begin(&self.schedule.claim, fault, self.phase.aborted)?;
        self.refuse_in_quiet_period(fault)?;
        match fault {
            Fault::Crash { node, point } => self.crash_node(step, node, *point, DownCause::Crash),
            Fault::PowerLoss { node, point, kept_percent } => {
                let down = DownCause::PowerLoss(KeptData::Percent(*kept_percent));
                self.crash_node(step, node, *point, down)
            }
            Fault::PowerLossKeepingPages { node, point, pages } => {
                self.crash_node(step, node, *point, DownCause::PowerLoss(KeptData::Pages(*pages)))
            }
            Fault::Stop { node } => {
                let id = self.resolve(node)?;
                self.may_go_down(id)?;
                self.stop(id, self.plan.key(step));
                Ok(FaultStart::Now(Some(id)))
            }
            Fault::Restart { node } => self.restart_by_step(step, node),
            Fault::Pause { node } => {
                let id = self.resolve(node)?;
                self.may_go_down(id)?;
                self.pause(id);
                Ok(FaultStart::Now(Some(id)))
            }
            Fault::Resume { node } => {
                let id = self.resolve(node)?;
                let was_paused = self.resume(id);
                was_paused.then_some(FaultStart::Now(Some(id))).ok_or_else(|| format!("{id} runs"))
            }
            Fault::Hurry { node, by } => self.hurry(node, *by),
            Fault::Disturb { node, name, argument, lasts } => {
                self.apply_disturbance(step, node, (name, *argument), *lasts)
            }
            Fault::ResetLink { from, to } => self.reset_link(step, from, to),
            Fault::CrashLoop { .. } | Fault::RestartAll | Fault::RollingRestart { .. } => {
                self.apply_restart_fault(step, fault)
            }
            Fault::Region { node, what } => self.apply_region_fault(step, node, *what),
            Fault::WakeLate { node, by, lasts } => self.wake_late(step, node, *by, *lasts),
            Fault::Mend { node } => self.mend_by_step(node),
            Fault::WriteBack { node } => self.write_back(node),
            Fault::Backup { node } => self.back_up(node),
            Fault::AtFile { .. }
            | Fault::Stall { .. }
            | Fault::Preempt { .. }
            | Fault::PadValues { .. }
            | Fault::Act { .. }
            | Fault::Operator(_)
            | Fault::Undo { .. }
            | Fault::Run { .. } => self.apply_program_step(step, fault),
            Fault::Slow { node, by, lasts } => self.slow_down(step, node, *by, *lasts),
            Fault::Disk { node, what } => self.apply_disk_fault(step, node, *what, None),
            Fault::FileDamage { node, what, files } => {
                self.apply_disk_fault(step, node, *what, Some(files))
            }
            Fault::Clock { node, what } => self.apply_clock_fault(step, node, *what),
            Fault::Manual(manual_step) => self.run_manual_step(manual_step),
            Fault::Retry { client, to } => self.retry_request(step, *client, to),
            Fault::DoubleRequest { nth, client, by } => {
                self.clients.retries.mark(*client, *nth, *by, step);
                Ok(FaultStart::LaterAnywhere)
            }
            _ => self.apply_network_fault(step, fault),
        }
    }

    fn hurry(&mut self, node: &Target, by: Duration) -> Result<FaultStart, NoEffectReason> {
        let id = self.running(node)?;
        let process = self.process(id);
        process.clock.jump(micros(by));
        process.io.jumped = process.io.jumped.saturating_add(micros(by));
        self.requeue_timers(id);
        Ok(FaultStart::Now(Some(id)))
    }

    /// An operator carries out some disturbances. The others are the node's own.
    fn apply_disturbance(
        &mut self,
        step: usize,
        node: &Target,
        (name, argument): (&str, u64),
        lasts: Option<Duration>,
    ) -> Result<FaultStart, NoEffectReason> {
        match self.environment.operator {
            Some(_) if is_version_change(name) => self.change_version(step, node, name),
            Some(_) if name == schism_core::fault::REMOVE_MEMBER => self.act(node, name),
            _ => self.start_disturbance(step, node, (name, argument), lasts),
        }
    }

    fn apply_region_fault(
        &mut self,
        step: usize,
        node: &Target,
        what: RegionFault,
    ) -> Result<FaultStart, NoEffectReason> {
        let id = self.resolve(node)?;
        for fault in self.processes.split_region_fault(&self.schedule.claim, id, what)? {
            if self.end.is_none() {
                self.apply_fault(step, &fault)?;
            }
        }
        Ok(FaultStart::Now(Some(id)))
    }

    fn restart_by_step(
        &mut self,
        step: usize,
        node: &Target,
    ) -> Result<FaultStart, NoEffectReason> {
        let id = self.resolve(node)?;
        if self.process(id).supervisor.is_late {
            return Err(format!("{id} joins later"));
        }
        if self.process(id).standing.stays_out {
            return Err(format!("{id} is no member"));
        }
        if !self.process(id).can_start() {
            return Err(format!("{id} is up already"));
        }
        self.start(id, Some(step));
        Ok(FaultStart::Now(Some(id)))
    }

    fn mend_by_step(&mut self, node: &Target) -> Result<FaultStart, NoEffectReason> {
        let id = self.resolve(node)?;
        if self.process(id).active_fault_steps().is_empty() {
            return Err(format!("{id} has no active fault"));
        }
        self.process(id).pending_crash = None;
        self.end_all_machine_faults(id);
        Ok(FaultStart::Now(Some(id)))
    }

    fn crash_node(
        &mut self,
        step: usize,
        node: &Target,
        point: Option<CrashPoint>,
        down: DownCause,
    ) -> Result<FaultStart, NoEffectReason> {
        let id = self.resolve(node)?;
        let process = self.process(id);
        if process.is_down() && process.stopped_at_error && matches!(down, DownCause::Crash) {
            self.trace.remarks.processes.needless_crashes += 1;
            return Err(format!("{id} has stopped at an error already"));
        }
        self.may_go_down(id)?;
        let Some(point) = point else {
            self.go_down(id, down);
            return Ok(FaultStart::Now(Some(id)));
        };
        self.process(id).pending_crash =
            Some(PendingCrash { point, down, step, awaits_file: false, matches: 0 });
        Ok(FaultStart::Later(id))
    }

    pub(crate) fn running(&mut self, node: &Target) -> Result<NodeId, NoEffectReason> {
        let id = self.resolve(node)?;
        if self.process(id).is_down() { Err(format!("{id} is down")) } else { Ok(id) }
    }

    /// Returns an error if the node is down already, or if the claim does not allow another node to
    /// be down.
    pub(crate) fn may_go_down(&mut self, id: NodeId) -> Result<(), NoEffectReason> {
        self.processes.may_go_down(&self.schedule.claim, id)
    }

    /// Resumes a paused process. The events that waited arrive at once, in order. Returns `false`
    /// if the process was not paused.
    pub(crate) fn resume(&mut self, id: NodeId) -> bool {
        if !std::mem::take(&mut self.process(id).paused) {
            return false;
        }
        if self.process(id).blocked_until.is_none_or(|until| until <= self.now) {
            self.block_until(id, self.now);
        }
        true
    }

    pub(crate) fn apply_restart_fault(
        &mut self,
        step: usize,
        fault: &Fault,
    ) -> Result<FaultStart, NoEffectReason> {
        match fault {
            Fault::CrashLoop { node, times, every } => {
                let id = self.resolve(node)?;
                self.may_go_down(id)?;
                let left = (*times).clamp(1, Fault::TIMES_MAX) - 1;
                self.plan.extend(self.now + every.saturating_mul(left));
                self.crash_again(id, step, left);
                Ok(FaultStart::Now(Some(id)))
            }
            Fault::RollingRestart { every } => {
                for index in 0..self.processes.len() {
                    let turn = every.saturating_mul(index as u32);
                    let node = NodeId::from_index(index);
                    self.defer(turn, DeferredAction::RollingRestart { node, step, up: false });
                    self.defer(
                        turn + *every / 2,
                        DeferredAction::RollingRestart { node, step, up: true },
                    );
                }
                let all = every.saturating_mul(self.processes.len() as u32);
                self.plan.extend(self.now + all);
                Ok(FaultStart::Now(None))
            }
            _ => {
                let up = self.processes.may_all_go_down(&self.schedule.claim)?;
                up.iter().for_each(|id| self.go_down(*id, DownCause::Crash));
                for id in up {
                    self.start_unless_over(id, step);
                }
                Ok(FaultStart::Now(None))
            }
        }
    }

    /// One iteration of a crash loop: the process crashes and restarts at once.
    pub(crate) fn crash_again(&mut self, id: NodeId, step: usize, left: u32) {
        if self.may_go_down(id).is_ok() {
            self.go_down(id, DownCause::Crash);
            self.start_unless_over(id, step);
        }
        if let (1.., Action::Fault(Fault::CrashLoop { every, .. })) =
            (left, &self.schedule.steps[step].action)
        {
            self.defer(*every, DeferredAction::CrashAgain { node: id, step, left: left - 1 });
        }
    }

    /// Stops or starts a node whose turn it is in a rolling restart.
    pub(crate) fn take_restart_turn(&mut self, id: NodeId, step: usize, up: bool) {
        if up {
            if self.process(id).can_start() {
                self.start_unless_over(id, step);
            }
        } else if self.may_go_down(id).is_ok() {
            self.stop(id, self.plan.key(step));
        }
    }

    pub(super) fn start_unless_over(&mut self, id: NodeId, step: usize) {
        if self.end.is_none() {
            self.start(id, Some(step));
        }
    }

    /// Shuts a process down: the node handles [`Event::Stop`] first.
    pub(crate) fn stop(&mut self, id: NodeId, key: u64) {
        invariant!(!self.process(id).is_down(), "a node that is down is asked to stop");
        self.handle_event(id, Event::Stop, key, Some(self.order));
        let process = self.process(id);
        if process.node.as_ref().is_some_and(N::is_shutting_down) {
            process.shutdown = Some(Shutdown::default());
        } else if !process.is_down() {
            self.go_down(id, DownCause::Stop);
        }
    }

    /// Starts an expectation: records it, and extends the fault phase until its result is known.
    pub(crate) fn start_expectation(
        &mut self,
        step: usize,
        expect: &Expectation,
    ) -> Result<FaultStart, String> {
        let mut expect = expect.clone();
        for target in expect.condition.targets_mut() {
            *target = Target::Node(self.resolve(target)?);
        }
        let active = ActiveExpectation { step, at: self.moment(), expect };
        self.plan.extend(active.deadline());
        if let ExpectationWindow::WithinOrAbort(span) = active.expect.window {
            let entry = self.trace.expectations.entries.len();
            // Events exactly at the deadline still count.
            let wait = span + Duration::from_micros(1);
            self.defer(wait, DeferredAction::CheckAbort { entry });
        }
        self.trace.expectations.entries.push(active);
        Ok(FaultStart::Now(None))
    }

    /// Starts a load: a client that sends requests at a fixed interval.
    pub(crate) fn start_load(&mut self, step: usize, load: &Load) -> FaultStart {
        self.plan.extend(self.now + load.lasts);
        self.send_load_request(step, 0);
        FaultStart::Now(None)
    }

    /// Sends the next request of a load. If its target is a role that no node holds, the nodes take
    /// turns.
    pub(crate) fn send_load_request(&mut self, step: usize, nth: u64) {
        let Action::Load(Load { client, to, every, lasts }) = &self.schedule.steps[step].action
        else {
            return;
        };
        let key = Seed(self.plan.key(step)).fork(nth);
        self.clients.load_requests += 1;
        let turn = NodeId::from_index(nth as usize % self.processes.len());
        let node = self.resolve_server(to).or_else(|_| self.resolve_server(&turn.into()));
        let node = node.unwrap_or(turn);
        let unique = FIRST_LOAD_VALUE + self.clients.load_requests;
        let op: Option<Op<N>> = match self.environment.harness {
            Some(harness) => harness.load_op(*client, &mut key.draws(), unique),
            None => Some(N::Spec::generate_background(&mut key.draws(), unique)),
        };
        if let Some(op) = op {
            self.send_request_with_key(Some(step), key.0, *client, node, op);
        }
        let next = nth + 1;
        if micros(*every) * next <= micros(*lasts) {
            self.defer(*every, DeferredAction::SendLoadRequest { step, nth: next });
        }
    }
}
