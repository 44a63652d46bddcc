//! The life cycle of a node: it starts, handles events, has its effects carried out one by one,
//! goes down between any two of them, and restarts from what is on its disk.

use super::clock::Clock;
use super::disturbances::ActiveDisturbance;
use super::log_capture::LogEvent;
use super::panic_guard::{self, CallFailure};
use super::slow_node::SlowNode;
use super::supervisor::Supervisor;
use super::{DeferredAction, Lane, QueuedEvent, Simulator, trace_recorder};
use schism_base::invariant;
use schism_core::disk::ChangedLogs;
use schism_core::expectation::NodeStatus;
use schism_core::fault::{CrashPoint, EffectKind, KeptData, Standing};
use schism_core::group::GroupRoles;
use schism_core::node::{Effect, Event, Io, Node, Role};
use schism_core::sabotage::Sabotage;
use schism_core::secrets::Secrets;
use schism_core::warning::SurveyScope;
use schism_history::id::{NodeId, SyncToken, TimerId};
use schism_history::internal::hasher::StableHasher;
use schism_history::internal::sorting::sort_by_key;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_recording::trace::{End, EventKind, UNSYNCED_LABEL};
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::time::Duration;

/// A database writes megabytes in each run. Generic code would be compiled in the user's crate, often unoptimised.
#[inline(never)]
fn add_to_digest(digest: &mut StableHasher, bytes: &[u8]) {
    digest.write(bytes);
}

/// A node and the state of its machine.
pub(crate) struct Process<N: Node> {
    pub io: Io<N>,
    /// `None` while the process is down.
    pub node: Option<N>,
    pub paused: bool,
    /// Set while the node finishes a shutdown.
    pub shutdown: Option<Shutdown>,
    /// Whether the process last went down with its machine.
    pub lost_power: bool,
    /// Whether the process last ended by itself, because of an injected error.
    pub stopped_at_error: bool,
    /// Until when the process is busy with a slow event or sync.
    pub blocked_until: Option<Time>,
    /// Events that wait for a paused or busy process. Each has its key and the order number of its
    /// cause.
    pub waiting: VecDeque<(Event<N>, u64, u64)>,
    pub timers: Vec<ArmedTimer<N>>,
    pub clock: Clock,
    /// Injected slowness and sync faults, and effects that they delay.
    pub slow_node: Option<Box<SlowNode<N>>>,
    /// Disturbances that last.
    pub disturbances: Vec<ActiveDisturbance>,
    /// Whether an injected fault has ever lost or corrupted durable data of this node.
    pub damaged: bool,
    /// A crash that waits for its crash point.
    pub pending_crash: Option<PendingCrash>,
    pub supervisor: Supervisor,
    /// The effects of an operator's actions.
    pub standing: Standing,
    /// Whether clients send requests to the node.
    pub serves_clients: bool,
    /// Number of timer events so far. Each gets a different key from it.
    ticks: u64,
    pub reported: ReportedState,
}

/// The state that a node has last reported about itself.
pub(crate) struct ReportedState {
    /// The role that the node last reported.
    pub role: Role,
    pub group_roles: GroupRoles,
    /// Whether the node last reported that it is still recovering.
    pub recovering: bool,
    /// The last recorded status.
    pub status: NodeStatus,
}

pub(crate) struct ArmedTimer<N: Node> {
    pub id: TimerId,
    /// When the timer fires, in microseconds of the node's own clock.
    pub due: u64,
    pub every: Option<u64>,
    pub timer: N::Timer,
}

/// A crash that waits for its crash point.
#[derive(Clone, Copy)]
pub(crate) struct PendingCrash {
    pub point: CrashPoint,
    pub down: DownCause,
    pub step: usize,
    /// Whether the operation on a file or the reply that its step names replaces the point.
    pub awaits_file: bool,
    /// The number of matching operations on files so far.
    pub matches: u32,
}

/// A shutdown that takes more than one event.
#[derive(Clone, Copy, Default)]
pub(crate) struct Shutdown {
    /// Whether the node starts again as soon as it is down.
    pub restarts: bool,
}

/// Why a process goes down.
#[derive(Clone, Copy, Hash)]
pub(crate) enum DownCause {
    Crash,
    PowerLoss(KeptData),
    Stop,
    /// The disk failed, and the node did not use a `try_` method.
    DiskError,
    /// The program ended because it got no memory or no descriptor.
    Exhausted,
    /// The program exited, and its supervisor restarts it.
    Exit,
}

impl<N: Node> Process<N> {
    pub(crate) fn new(io: Io<N>) -> Process<N> {
        Process {
            io,
            node: None,
            paused: false,
            shutdown: None,
            lost_power: false,
            stopped_at_error: false,
            blocked_until: None,
            waiting: VecDeque::new(),
            timers: Vec::new(),
            clock: Clock::new(),
            slow_node: None,
            disturbances: Vec::new(),
            damaged: false,
            pending_crash: None,
            supervisor: Supervisor::default(),
            standing: Standing::MEMBER,
            serves_clients: true,
            reported: ReportedState {
                role: Role::NONE,
                group_roles: GroupRoles::NONE,
                recovering: false,
                status: NodeStatus::default(),
            },
            ticks: 0,
        }
    }

    #[inline]
    pub(crate) const fn is_down(&self) -> bool {
        self.node.is_none()
    }

    /// Whether the node is down, or shuts down and has no restart ahead. A node that joins late has to wait.
    pub(crate) fn can_start(&self) -> bool {
        (self.is_down() && !self.supervisor.is_late && !self.standing.stays_out)
            || self.shutdown.is_some_and(|shutdown| !shutdown.restarts)
    }

    /// Whether the node is down, recovering or paused, or could go down at any time. Such nodes
    /// count against the claim's limit. So do those that are away, but not those that have left the cluster.
    pub(crate) fn may_be_unavailable(&self) -> bool {
        if self.standing != Standing::MEMBER {
            return self.standing.is_away;
        }
        let disk = &self.io.stored_files.faults;
        self.is_down()
            || self.reported.recovering
            || self.paused
            || self.shutdown.is_some()
            || self.pending_crash.is_some()
            || self.io.host.stall.is_some_and(schism_core::fault::ActiveStall::is_outage)
            || self.disturbances.iter().any(ActiveDisturbance::may_end_program)
            || disk.as_ref().is_some_and(|disk| disk.may_stop())
    }

    /// The steps whose faults are still active on this machine: a pending crash, clock, disk, speed and
    /// disturbances.
    pub(crate) fn active_fault_steps(&self) -> Vec<usize> {
        let mut steps: Vec<usize> =
            self.pending_crash.map(|crash| crash.step).into_iter().collect();
        steps.extend(self.clock.step);
        steps.extend(self.io.host.stall.map(|stall| stall.step));
        steps.extend(self.io.stored_files.faults.iter().flat_map(|disk| disk.steps()));
        steps.extend(self.slow_node.iter().flat_map(|slow_node| slow_node.steps()));
        steps.extend(self.disturbances.iter().map(|active| active.step));
        steps
    }

    /// Whether new events have to wait because the process is paused or busy.
    #[inline]
    pub(crate) const fn is_blocked(&self) -> bool {
        self.paused || self.blocked_until.is_some()
    }

    /// Asserts that nothing is left of the last incarnation.
    fn assert_can_boot(&self) {
        invariant!(self.is_down(), "a node that is up starts again");
        invariant!(
            self.timers.is_empty() && self.waiting.is_empty(),
            "events of a node's last life are left"
        );
        invariant!(!self.is_blocked(), "a node starts paused or busy");
        invariant!(
            self.slow_node.as_ref().is_none_or(|slow_node| slow_node.pending.is_empty()),
            "delayed effects of a node's last incarnation are left"
        );
        invariant!(
            self.reported.role == Role::NONE && !self.reported.recovering,
            "a node starts with the role of its last incarnation"
        );
    }

    /// Drops the events, faults and roles that end with the process.
    fn clear_volatile_state(&mut self) {
        self.paused = false;
        self.blocked_until = None;
        if let Some(slow_node) = &mut self.slow_node {
            slow_node.pending.clear();
        }
        self.waiting.clear();
        self.timers.clear();
        self.disturbances.clear();
        self.pending_crash = None;
        (self.reported.role, self.reported.recovering) = (Role::NONE, false);
        self.reported.group_roles = GroupRoles::NONE;
    }

    /// The timers, in the order in which they are due.
    pub(crate) fn timers_in_order(&self) -> Vec<&ArmedTimer<N>> {
        let mut timers: Vec<_> = self.timers.iter().collect();
        sort_by_key(&mut timers, |armed| (armed.due, armed.id));
        timers
    }

    pub(crate) const fn node_mut(&mut self) -> Option<(&mut N, &mut Io<N>)> {
        match &mut self.node {
            Some(node) => Some((node, &mut self.io)),
            None => None,
        }
    }
}

/// The labels of the notes with the first frame of a backtrace, and with the others.
const BACKTRACE_LABELS: [&str; 2] = ["backtrace", "from"];

/// How long a sync really takes under [`Sabotage::EarlyAnswers`], which reports it as done at once.
const EARLY_ANSWER_LEAD: Duration = Duration::from_millis(100);

impl<N: Node> Simulator<'_, N> {
    /// Starts a node, after its shutdown if it is in one. `step` is the step that requested it, if any.
    pub(crate) fn start(&mut self, id: NodeId, step: Option<usize>) {
        if let Some(shutdown) = &mut self.process(id).shutdown {
            shutdown.restarts = true;
            invariant!(!self.process(id).is_down(), "a node that is down still shuts down");
            return;
        }
        let (seed, now, boot) = (self.seed, self.now, self.environment.boot);
        let cause = step.map(|_| self.order);
        let has_first_rules = self.schedule.kernel().has_first_disk_rules();
        let process = self.process(id);
        process.io.stored_files.has_first_rules = has_first_rules;
        process.assert_can_boot();
        let incarnation = process.io.incarnation;
        process.io.now = process.clock.reading_at(now);
        process.io.stored_files.save_snapshot();
        process.io.seed = seed.fork_by_hash((id.0, incarnation));
        process.io.effects.clear();
        process.supervisor.starts_at = None;
        process.supervisor.is_late = false;
        self.hash_start(id);
        let key = self.node_key(id, Seed(u64::from(incarnation)).fork(0xb007).0);
        let io = &mut self.processes[id.index()].io;
        let (booted, logs) = if let Some(capture) = &self.recorders.log_capture {
            capture.collect(|| panic_guard::catch_panic(|| boot(io)))
        } else {
            (panic_guard::catch_panic(|| boot(io)), Vec::new())
        };
        if let Err(CallFailure::LateStart(delay)) = booted {
            return self.postpone_start(id, delay);
        }
        self.record(cause, Some(id), || EventKind::Up(incarnation));
        self.trace.remarks.record_life(self.moment(), id, incarnation, None);
        self.record_logs(id, logs);
        match booted {
            Ok(node) => {
                let recovering = node.is_recovering();
                self.process(id).serves_clients = node.serves_clients();
                self.process(id).node = Some(node);
                self.begin_reported_life(id);
                self.update_recovering(id, recovering);
                self.hash_time(id);
                self.recorders.timeline.mark_node_started();
                self.apply_effects(id, key);
            }
            Err(failure) => self.end_with_failure(id, failure),
        }
    }

    /// Lets a node handle an event, or queues it if the node is paused or busy. `key` identifies
    /// the event for random decisions; `cause` is the order number of what caused it.
    pub(crate) fn handle_event(
        &mut self,
        id: NodeId,
        event: Event<N>,
        key: u64,
        cause: Option<u64>,
    ) {
        let now = self.now;
        let order = self.order;
        let process = &mut self.processes[id.index()];
        if process.is_down() {
            // Only a node that panicked while it started is down without a new incarnation.
            invariant!(self.end.is_some(), "an event reaches a node that is down");
            return;
        }
        if process.is_blocked()
            && !matches!(&event, Event::Message { body, .. } if self.reaches_paused_kernel(id, body))
        {
            self.process(id).waiting.push_back((event, key, cause.unwrap_or(order)));
            return;
        }
        if self.process(id).io.host.is_simulated {
            self.announce_further_inputs(id);
        }
        if self.mode.state_tracker.is_some() {
            self.hash_event(id, &event, key);
        }
        let process = &mut self.processes[id.index()];
        let Some(node) = &mut process.node else { return };
        process.io.now = process.clock.reading_at(now);
        self.recorders.digest.write_word(now.0);
        self.recorders.digest.write_word(key ^ u64::from(id.0));
        let io = &mut process.io;
        let result = if let Some(capture) = &self.recorders.log_capture {
            let (result, logs) =
                capture.collect(|| panic_guard::catch_panic(|| node.step(event, io)));
            self.record_logs(id, logs);
            result
        } else {
            panic_guard::catch_panic(|| node.step(event, io))
        };
        match result {
            Ok(()) => {
                self.hash_time(id);
                self.apply_effects(id, key);
            }
            Err(failure) => self.end_with_failure(id, failure),
        }
    }

    pub(crate) fn fire_timer(&mut self, id: NodeId, incarnation: u32, timer: TimerId, due: u64) {
        let process = &mut self.processes[id.index()];
        invariant!(
            incarnation <= process.io.incarnation,
            "a timer fires for an incarnation that has not begun"
        );
        if process.io.incarnation != incarnation {
            return;
        }
        // This event was queued before the clock slowed down, and the timer is not due yet. It has
        // been queued again for the right time.
        if process.clock.has_changed_speed() && process.clock.reading_at(self.now).0 < due {
            return;
        }
        let found = process.timers.iter().rposition(|armed| armed.id == timer && armed.due == due);
        let Some(index) = found else { return };
        let value = if let Some(period) = process.timers[index].every {
            process.timers[index].due += period;
            let value = process.timers[index].timer.clone();
            self.enqueue_timer(id, incarnation, timer, due + period);
            value
        } else {
            process.timers.swap_remove(index).timer
        };
        let process = &mut self.processes[id.index()];
        process.ticks += 1;
        let key = Seed(process.ticks).fork(u64::from(incarnation)).0;
        let key = self.node_key(id, key);
        self.set_identity(key, (timer, "goes off"));
        if self.records_events() && !self.processes[id.index()].is_blocked() {
            let text = trace_recorder::brief(&value);
            self.record(None, Some(id), || EventKind::Timer(text));
        }
        if let Some(recorder) = &mut self.recorders.points {
            recorder.timer = Some(self.order);
        }
        self.handle_event(id, Event::Timer(value), key, None);
    }

    pub(crate) fn enqueue_timer(&mut self, node: NodeId, incarnation: u32, id: TimerId, due: u64) {
        // A stopped clock never reaches the time. The timer is queued again when the clock runs.
        let Some(at) = self.processes[node.index()].clock.time_of_reading(due) else { return };
        let at = self.now.max(at);
        self.enqueue(at, Lane::Timer, QueuedEvent::Timer { node, incarnation, id, due });
    }

    /// Queues a node's timers again after its clock has changed.
    pub(crate) fn requeue_timers(&mut self, id: NodeId) {
        self.end_leases(id);
        let process = self.process(id);
        let incarnation = process.io.incarnation;
        let timers: Vec<_> = process.timers.iter().map(|armed| (armed.id, armed.due)).collect();
        for (timer, due) in timers {
            self.enqueue_timer(id, incarnation, timer, due);
        }
    }

    /// Carries out the effects of an event, up to a crash between two of them, and then records the
    /// node's new role and view.
    pub(crate) fn apply_effects(&mut self, id: NodeId, key: u64) {
        invariant!(!self.process(id).is_down(), "a node that is down has effects");
        if !self.process(id).io.host.event.hits.is_empty() {
            self.count_host_faults(id);
        }
        if !self.process(id).io.host.event.warnings.is_empty() {
            self.take_warnings(id);
        }
        if self.process(id).io.host.is_watched {
            self.note_program_event(id);
        }
        if self.recorders.points.is_some() {
            self.list_points(id);
        }
        if self.process(id).slow_node.is_some() {
            self.apply_effects_slowly(id, key);
            return;
        }
        let mut effects = std::mem::take(&mut self.process(id).io.effects);
        let mut sends = 0;
        let mut survived = true;
        let mut done = 0;
        for effect in effects.drain(..) {
            if !effect.is_detail() {
                if self.process(id).pending_crash.is_some() && self.crash_if_due(id, done, &effect)
                {
                    survived = false;
                    break;
                }
                done += 1;
            }
            self.apply_effect(id, effect, key, &mut sends);
        }
        let had_effects = done > 0;
        self.process(id).io.effects = effects;
        if survived && had_effects {
            survived = !self.crash_after_last_effect(id);
        }
        if survived {
            self.end_event(id);
        }
    }

    /// Ends an event after its last effect.
    #[inline]
    pub(crate) fn end_event(&mut self, id: NodeId) {
        self.process(id).io.host.unfinished_event = None;
        self.process(id).io.stored_files.drop_old_values();
        self.record_node_state(id);
        let process = self.process(id);
        if process.shutdown.is_none()
            && let Some(exit) = process.io.host.event.supervised_exit.take()
        {
            self.restart_later(id, *exit);
        } else if process.io.host.event.is_exhausted && process.shutdown.is_none() {
            self.go_down(id, DownCause::Exhausted);
            if self.phase.quiesce.is_some() && self.end.is_none() {
                self.start(id, None);
            }
        } else if let Some(Shutdown { restarts }) = process.shutdown
            && !process.node.as_ref().is_some_and(N::is_shutting_down)
        {
            self.go_down(id, DownCause::Stop);
            if restarts && self.end.is_none() {
                self.start(id, None);
            }
            if self.end.is_none() {
                self.check_settled();
            }
        }
    }

    /// Drops a node, and sends what its operating system would.
    fn end_process(&mut self, id: NodeId, cause: DownCause) {
        self.survey_threads(id, SurveyScope::Warnings);
        self.drop_stall(id);
        let process = self.process(id);
        process.shutdown = None;
        process.io.host.event.is_exhausted = false;
        process.io.host.event.supervised_exit = None;
        process.lost_power = matches!(cause, DownCause::PowerLoss(_));
        process.stopped_at_error = matches!(cause, DownCause::DiskError | DownCause::Exhausted);
        process.io.host.reboots += u32::from(process.lost_power);
        // A simulated machine notes what it loses, and sends nothing.
        let is_asked = !process.lost_power || process.io.host.is_simulated;
        let Some(node) = process.node.take().filter(|_| is_asked) else { return };
        let life = Seed(u64::from(process.io.incarnation)).fork(0xe817);
        for (number, (to, body)) in (0..).zip(node.messages_at_exit(&mut process.io)) {
            let key = self.node_key(id, life.fork(number).0);
            self.send(id, to, body, key);
        }
    }

    /// Crashes the node if its pending crash belongs before this effect. Returns whether it did.
    /// `done` is the number of effects carried out so far.
    pub(crate) fn crash_if_due(&mut self, id: NodeId, done: usize, effect: &Effect<N>) -> bool {
        let Some(crash) = self.process(id).pending_crash else { return false };
        let is_due = match crash.point {
            _ if crash.awaits_file => {
                self.reaches_reply(id, crash.step, effect)
                    || self.reaches_file_point(id, crash, done, effect)
            }
            CrashPoint::AfterEffect(n) => done >= n as usize,
            CrashPoint::Before(kind) => self.effect_kind(effect) == Some(kind),
        };
        if is_due {
            self.trigger_crash(id, crash);
        }
        is_due
    }

    /// The kind by which a crash point can name an effect.
    pub(crate) fn effect_kind(&self, effect: &Effect<N>) -> Option<EffectKind> {
        match effect {
            Effect::Sync { .. } => Some(EffectKind::Sync),
            Effect::Answer { .. } => Some(EffectKind::Answer),
            Effect::Send { to, body } => {
                match self.environment.operator.filter(|_| self.is_operator(*to)) {
                    Some(operator) => operator.is_answer(body).then_some(EffectKind::Answer),
                    None => Some(EffectKind::Send),
                }
            }
            _ => None,
        }
    }

    /// If a pending crash asked for more effects than the event had, crashes the node after the
    /// last one.
    pub(crate) fn crash_after_last_effect(&mut self, id: NodeId) -> bool {
        let crash = self.process(id).pending_crash;
        let Some(crash) = crash.filter(|crash| matches!(crash.point, CrashPoint::AfterEffect(_)))
        else {
            return false;
        };
        self.process(id).io.host.unfinished_event = None;
        self.trigger_crash(id, crash);
        true
    }

    fn trigger_crash(&mut self, id: NodeId, crash: PendingCrash) {
        invariant!(
            self.process(id).pending_crash.is_some_and(|pending| pending.step == crash.step),
            "a node reaches the point of a crash that was cancelled"
        );
        self.mark_effective(crash.step);
        self.go_down(id, crash.down);
    }

    /// Takes a process down. Data that it had not written yet is lost.
    pub(crate) fn go_down(&mut self, id: NodeId, cause: DownCause) {
        invariant!(!self.process(id).is_down(), "a node goes down twice");
        let supervisor = &self.process(id).supervisor;
        invariant!(
            supervisor.starts_at.is_none() && !supervisor.is_late,
            "a supervisor waits to start a node that is up"
        );
        self.end_process(id, cause);
        self.end_leases(id);
        self.process(id).clear_volatile_state();
        self.recorders.behaviours.end_event(id, Role::NONE, &self.trace);
        self.recorders.timeline.mark_changed();
        self.record_status(id, NodeStatus::default());
        self.trace.gauges.clear(self.moment(), id);
        let process = &mut self.processes[id.index()];
        process.io.effects.clear();
        process.io.stored_files.crash();
        let description = match cause {
            DownCause::Crash => "crashed",
            DownCause::Exhausted => "ran out of memory or descriptors",
            DownCause::Exit => "exited",
            DownCause::Stop => "stopped",
            DownCause::DiskError => "stopped at a disk error",
            DownCause::PowerLoss(kept) => {
                let ChangedLogs { lost, rules, .. } =
                    process.io.stored_files.lose_power(kept, self.trace.recording.events);
                let lost = lost.iter().map(|change| (UNSYNCED_LABEL, format!("{id} {change}")));
                let rules = rules.iter().map(|rule| ("disk rule", format!("{id} {rule}")));
                self.trace.remarks.notes.extend(lost.chain(rules));
                "lost power"
            }
        };
        if let Some(sabotage) = self.mode.sabotage {
            self.sabotage_disk(id, sabotage);
        }
        self.hash_input(id, "goes down");
        let process = &mut self.processes[id.index()];
        // Events that are still queued for the old incarnation will be ignored.
        let ended = process.io.incarnation;
        process.io.incarnation += 1;
        self.trace.remarks.record_life(self.moment(), id, ended, Some(description));
        self.record(None, Some(id), || EventKind::Down(description));
        self.plan.node_went_down(id, self.now);
    }

    pub(crate) fn end_with_failure(&mut self, id: NodeId, failure: CallFailure) {
        let at = self.moment();
        if let CallFailure::Panicked { site: Some(site), .. } = &failure {
            self.trace.remarks.processes.panic_function.clone_from(&site.function);
            if self.records_events() {
                self.process(id).io.host.event.backtrace = site.lines();
            }
        }
        self.end = Some(failure.into_end(id, at));
        if let Some(mut violation) = self.process(id).io.host.event.violation.take() {
            violation.at = at.time;
            if violation.failure.wide_clause() != schism_recording::trace::Panic::EXIT {
                // The node itself has not ended.
                self.end = Some(End::Open);
            }
            self.trace.remarks.violation = Some(*violation);
        }
        // Nodes that start at once can all fail, and the last one ends the run.
        self.trace.remarks.notes.retain(|(label, _)| !BACKTRACE_LABELS.contains(label));
        let frames = std::mem::take(&mut self.process(id).io.host.event.backtrace).into_iter();
        let label = |depth: usize| BACKTRACE_LABELS[depth.min(1)];
        self.trace
            .remarks
            .notes
            .extend(frames.enumerate().map(|(depth, frame)| (label(depth), frame)));
        if let Some(End::Panicked(panic)) = &self.end {
            let text = format!("{}: {}", panic.describe(), panic.message);
            self.record(Some(at.order), Some(id), || EventKind::Note(text));
        }
    }

    fn record_logs(&mut self, id: NodeId, logs: Vec<LogEvent>) {
        if self.records_events() {
            self.record_machine_times(id);
        }
        let cause = self.order;
        for LogEvent { level, target, text } in logs {
            let line = || EventKind::Log { level, target, text: Secrets::default().hidden(text) };
            self.record(Some(cause), Some(id), line);
        }
    }

    /// Carries out one effect. `key` identifies the event that caused it, and `sends` counts the
    /// messages that this event has sent.
    #[inline(always)]
    pub(crate) fn apply_effect(
        &mut self,
        id: NodeId,
        effect: Effect<N>,
        key: u64,
        sends: &mut u64,
    ) {
        match effect {
            Effect::Send { to, body } => {
                *sends += 1;
                self.send(id, to, body, Seed(key).fork(*sends).fork(u64::from(to.0)).0);
            }
            Effect::Answer { request, outcome } => {
                outcome.hash(&mut self.recorders.digest);
                self.recorders.behaviours.answered(&outcome);
                self.send_answer(id, request, outcome);
            }
            Effect::Arm { id: timer, after, every, timer: value } => {
                let process = self.process(id);
                let due = process.io.now.0 + after;
                let incarnation = process.io.incarnation;
                let every = every.then_some(after);
                process.timers.push(ArmedTimer { id: timer, due, every, timer: value });
                if self.mode.sabotage == Some(Sabotage::TimersNeverFire) {
                    self.trace.counts.broken_guarantees += 1;
                } else {
                    self.enqueue_timer(id, incarnation, timer, due);
                }
            }
            Effect::Disarm(timer) => self.process(id).timers.retain(|armed| armed.id != timer),
            Effect::Write { file, upto } => self.write(id, file, upto),
            Effect::Sync { file, upto, token, is_directory, .. } => {
                self.sync(id, (file, upto), token, is_directory);
            }
            Effect::PartialSync { file, upto, kept_percent } => {
                let files = &self.process(id).io.stored_files;
                let upto = files.partly_synced(file, upto, kept_percent);
                self.make_durable(id, file, upto);
            }
            Effect::RecordFact(fact) => self.record_fact(id, fact),
            Effect::ReportFact(line) => self.report_fact(id, &line),
            Effect::ReportInGroup(report) => self.report_in_group(id, &report.0, report.1),
            Effect::Gauge { name, value } => self.record_gauge(id, name, value),
            Effect::DiskFault { step, stops } => {
                self.record_damages(id);
                self.mark_effective(step);
                if stops {
                    self.go_down(id, DownCause::DiskError);
                    // Delayed effects of a slow node may come in the quiesce phase, in which all
                    // nodes have to be up.
                    if self.phase.quiesce.is_some() {
                        self.start(id, None);
                    }
                }
            }
        }
    }

    fn write(&mut self, id: NodeId, file: usize, upto: usize) {
        self.recorders.behaviours.used_disk(1, 0);
        if self.process(id).io.host.is_watched {
            self.note_file_effect(id, file, &Effect::Write { file, upto });
        }
        let process = &mut self.processes[id.index()];
        let bytes = process.io.stored_files.bytes(file, upto);
        add_to_digest(&mut self.recorders.digest, bytes);
        if self.trace.recording.events {
            let (name, len) = (process.io.stored_files.name(file).to_owned(), bytes.len());
            self.record(Some(self.order), Some(id), || EventKind::Wrote(name, len));
            self.record_file_operations(id, &Effect::Write { file, upto });
        }
        self.process(id).io.stored_files.mark_written(file, upto);
    }

    fn sync(
        &mut self,
        id: NodeId,
        (file, upto): (usize, usize),
        token: Option<SyncToken>,
        is_directory: bool,
    ) {
        let effect = || Effect::Sync { file, upto, token, is_directory, later_effects: 0 };
        self.recorders.behaviours.used_disk(0, 1);
        if self.process(id).io.host.is_watched {
            self.note_file_effect(id, file, &effect());
        }
        let sync_delay = if self.process(id).slow_node.is_some() {
            self.delay_of_sync(id, token)
        } else {
            Some(0)
        };
        if sync_delay == Some(0) {
            self.make_durable(id, file, upto);
        }
        let incarnation = self.process(id).io.incarnation;
        if self.records_events() {
            let files = &self.process(id).io.stored_files;
            if !is_directory || files.has(file) {
                let name = files.name(file).to_owned();
                self.record(Some(self.order), Some(id), || EventKind::Synced(name));
            }
            self.record_file_operations(id, &effect());
        }
        if let Some(token) = token {
            // A lying sync makes nothing durable, not even later.
            let delay = sync_delay.unwrap_or(0);
            let late = (delay > 0).then_some((file, upto));
            let event = QueuedEvent::Synced { node: id, incarnation, token, late };
            self.enqueue(Time(self.now.0.saturating_add(delay)), Lane::Message, event);
        }
    }

    /// Makes the data of a file survive a power loss, unless a sabotage prevents it.
    pub(crate) fn make_durable(&mut self, id: NodeId, file: usize, upto: usize) {
        if self.mode.sabotage.is_some() && self.sabotage_sync(id, file, upto) {
            return;
        }
        self.process(id).io.stored_files.mark_synced(file, upto);
    }

    /// Sabotages a sync if requested. Returns `true` if the data must not become durable now.
    pub(crate) fn sabotage_sync(&mut self, node: NodeId, file: usize, upto: usize) -> bool {
        let incarnation = self.process(node).io.incarnation;
        match self.mode.sabotage {
            Some(Sabotage::NoSync) => {}
            Some(Sabotage::EarlyAnswers) => {
                self.defer(
                    EARLY_ANSWER_LEAD,
                    DeferredAction::MakeDurable { node, incarnation, file, upto },
                );
            }
            _ => return false,
        }
        self.trace.counts.broken_guarantees += 1;
        true
    }

    /// Sabotages the disk of a node that has just gone down, if requested.
    pub(crate) fn sabotage_disk(&mut self, id: NodeId, sabotage: Sabotage) {
        let files = &mut self.processes[id.index()].io.stored_files;
        let had_data = !files.is_empty();
        match sabotage {
            Sabotage::StaleDisk => files.restore_snapshot(),
            Sabotage::EmptyDisk if id == NodeId(1) => files.wipe(),
            _ => return,
        }
        self.trace.counts.broken_guarantees += u64::from(had_data);
    }
}
