//! The simulator: runs a [`Schedule`] on real node implementations and records a [`Trace`]. It does
//! not know about properties.
//!
//! It is a single-threaded event loop in virtual time. A run depends only on its schedule: messages
//! take a fixed time, clocks agree and disks keep what was synced, unless a step or random noise
//! says otherwise. Idle nodes cost nothing, and time in which nothing is scheduled is skipped.
//!
//! Every run ends with the *quiesce phase*: all faults end, and the simulator checks that the
//! cluster accepts a write again.
//!
//! This crate is internal, and any release may change it. Use the crate `schism` instead.

#![allow(missing_docs, reason = "most public items are only for the other crates of Schism")]

pub use clients::ClientRequests;
pub use continuation::execute_continuation;
use event_queue::{DeferredAction, Lane, MessageInTransit, Next, Queue, QueuedEvent};
use invariants::guard_run;
pub use panic_guard::catch_panic_text;
use parts::{Clients, Environment, LoopGuard, Mode, Phase, Recorders, Transport};
use process::Process;
use quiesce::Quiesce;
use schism_core::node::{Event, Io, Node};
use schism_core::run_options::RunOptions;
use schism_core::sabotage::Sabotage;
use schism_core::schedule::Schedule;
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_properties::judge::Property;
use schism_properties::judge::replication::add_protocol_warnings;
use schism_recording::landmark::{Cause, Origin};
use schism_recording::trace::{Digest, End, Trace};
use std::any::Any;
use std::cell::RefCell;
use std::hash::Hasher;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use step_plan::StepPlan;

mod abstract_state;
mod admin_requests;
mod availability;
mod bad_replies;
mod capture;
mod claim_guard;
mod clients;
mod clock;
mod continuation;
mod disturbances;
mod echo;
pub mod ending;
mod escapes;
mod event_queue;
mod harness;
pub mod hosted_node;
mod injection_points;
mod inspection;
mod invariants;
mod leases;
mod link_state;
mod livelock;
mod log_capture;
mod lost_replies;
mod machine_faults;
mod manual_steps;
mod message_delivery;
mod network;
mod node_status;
pub mod open_run;
mod operator;
mod panic_guard;
pub mod panic_site;
mod parts;
mod process;
mod program_facts;
mod programs;
mod quiesce;
mod quiesce_steps;
mod quiet_time;
mod quorum;
mod run_state;
mod run_step;
mod slow_node;
mod stalls;
pub mod step_plan;
mod supervisor;
mod timeline_recorder;
mod trace_recorder;
mod wake_ups;
mod warnings;
mod withholding;

pub use availability::ProbeTest;
pub use bad_replies::{ChooseError, Relayed, ReplyEdit, ReplyEditor};
pub use capture::{
    Capture, CapturedPacket, DebugRequest, NewMachines, PacketFate, Passage, PassageStage,
    RecordedMachine, TrafficObserver,
};
pub use claim_guard::{ClaimGuard, GuardedNode};
pub use harness::BITS_AFTER_SET_UP;
pub use harness::{Harness, Run, execute_with_harness};
pub use inspection::InspectionResult;
pub use inspection::{CommandOutput, FileWriter, InspectedNode, Inspection, Inspector};
pub use link_state::LinkState;
pub use operator::{MachineState, Operator};
pub use quiesce_steps::QuiesceSteps;
pub use run_state::{
    LoopIteration, NodeState, PausedRun, PendingMessage, RunState, list_iterations, run_and_pause,
    run_to_state,
};
pub use run_step::NOTE_NOT_TRIGGERED;
pub use withholding::Delivery;

use schism_base::invariant;
pub use schism_core::ip_packet::{IpPacket, TcpFields};
pub use schism_core::node::{Op, Ret};
pub use schism_recording::trace::Recording;

/// Creates a node, at the start of a run and after each restart. It reads the node's disk to
/// restore its state.
pub type Boot<'a, N> = &'a dyn Fn(&mut Io<N>) -> N;

/// Runs a schedule on nodes that `boot` creates, and returns the record of the run.
pub fn execute<N: Node>(
    schedule: &Schedule<Op<N>>,
    boot: Boot<'_, N>,
    recording: Recording,
) -> Trace<N> {
    Nodes::of(boot).execute(schedule, recording, RunMode::Whole)
}

/// Says whether no later answer can repair a [`History`](schism_history::history::History). It also gets the number of events so far.
pub(crate) type EarlyJudge<'a> = &'a dyn Fn(&dyn Any, u64) -> bool;

/// How a run differs from an ordinary one.
#[derive(Clone, Copy)]
pub enum RunMode<'a> {
    Whole,
    /// A harness may end it once its history has failed; see [`Run::has_failed_for_good`].
    EndingEarly(EarlyJudge<'a>),
    /// It ends with [`End::LimitReached`] after this number of events.
    UpTo(u64),
    /// It ends after some events of its quiesce phase.
    Quiescing(&'a QuiesceSteps),
    /// The simulator deliberately breaks one of its guarantees to the nodes.
    Sabotaged(Sabotage),
    /// The files that a harness has set up count as synced when the steps begin.
    SyncedSetUp,
    /// These messages are lost.
    Withholding(&'a [Delivery]),
    /// It ends with this inspection, and its trace is incomplete.
    Inspected(&'a Inspection, &'a InspectionResult),
    /// Its packets and machines are kept here. It must record all events.
    Captured(&'a RefCell<Capture>),
    /// See [`execute_continuation`].
    Continuation {
        last: u64,
        seed: Seed,
    },
}

/// How the nodes of a run start, and what surrounds them.
pub struct Nodes<'a, N: Node> {
    pub boot: Boot<'a, N>,
    pub harness: Option<&'a dyn Harness<N>>,
    pub options: RunOptions,
    /// The properties that [allow stale reads](Property::allows_stale_reads). They decide when the final reads end.
    pub lag_tolerant: &'a [Arc<dyn Property<N>>],
}

impl<'a, N: Node> Nodes<'a, N> {
    pub fn of(boot: Boot<'a, N>) -> Self {
        Nodes { boot, harness: None, options: RunOptions::default(), lag_tolerant: &[] }
    }

    fn simulator(self, schedule: &'a Schedule<Op<N>>, recording: Recording) -> Simulator<'a, N> {
        let mut simulator = Simulator::new(schedule, self.boot, recording);
        simulator.trace.remarks.groups.protocol = self.options.protocol;
        simulator.environment.harness = self.harness;
        simulator.environment.lag_tolerant = self.lag_tolerant;
        simulator.environment.operator = self.harness.and_then(Harness::operator);
        if self.options.lists_points {
            simulator.begin_listing_points();
        }
        simulator.processes.iter_mut().for_each(|process| process.io.host.options = self.options);
        simulator
    }

    pub fn execute(
        self,
        schedule: &'a Schedule<Op<N>>,
        recording: Recording,
        mode: RunMode<'a>,
    ) -> Trace<N> {
        let is_watched = !N::CONTAINS_ESCAPES && self.harness.is_none();
        guard_run(schedule, || {
            let mut simulator = self.simulator(schedule, recording);
            simulator.environment.watch = Some(escapes::Watch::begin(is_watched, recording.events));
            simulator.run(mode)
        })
    }
}

/// The state of one run.
struct Simulator<'a, N: Node> {
    schedule: &'a Schedule<Op<N>>,
    /// Seed of the nodes' random numbers.
    seed: Seed,
    now: Time,
    /// Position of the current event in the total order of the run.
    order: u64,
    queue: Queue<QueuedEvent<N>>,
    processes: Vec<Process<N>>,
    /// The cause of the current event.
    cause: Cause,
    plan: StepPlan,
    end: Option<End>,
    /// The record of the run so far. `finish` adds what is known only at the end.
    trace: Trace<N>,
    environment: Environment<'a, N>,
    mode: Mode<'a>,
    loops: LoopGuard,
    transport: Transport<N>,
    phase: Phase<N>,
    clients: Clients,
    recorders: Recorders,
}

impl<'a, N: Node> Simulator<'a, N> {
    fn new(schedule: &'a Schedule<Op<N>>, boot: Boot<'a, N>, recording: Recording) -> Self {
        let timing = &schedule.timing;
        let gauges = recording.gauges || schedule.expects_gauges();
        let recording = Recording { gauges, ..recording };
        let mut trace = Trace::new(recording);
        trace.remarks.link_latency = timing.latency + schedule.claim.regions.latency;
        trace.facts.reserve(room_for_facts(schedule.nodes));
        Simulator {
            schedule,
            seed: schedule.seed,
            now: Time::ZERO,
            order: 0,
            queue: Queue::new(),
            processes: new_processes(schedule, recording),
            cause: Cause::default(),
            plan: StepPlan::new(schedule, false),
            end: None,
            trace,
            environment: Environment {
                boot,
                harness: None,
                operator: None,
                lag_tolerant: &[],
                watch: None,
            },
            mode: Mode::default(),
            loops: LoopGuard::new(),
            transport: Transport::new(schedule),
            phase: Phase {
                quiesce: None,
                checks_availability: false,
                aborted: false,
                suspends_faults: false,
            },
            clients: Clients::default(),
            recorders: Recorders::new(schedule, recording),
        }
    }

    fn run(mut self, mode: RunMode<'a>) -> Trace<N> {
        match mode {
            RunMode::Whole => {}
            RunMode::Quiescing(steps) => self.mode.quiesce_steps = Some(steps),
            RunMode::EndingEarly(judge) => self.mode.early_judge = Some(judge),
            RunMode::UpTo(events) => self.loops.events_max = self.loops.events_max.min(events),
            RunMode::Sabotaged(sabotage) => self.mode.sabotage = Some(sabotage),
            RunMode::SyncedSetUp => self.mode.syncs_set_up = true,
            RunMode::Withholding(messages) => self.mode.withheld = messages.to_vec(),
            RunMode::Captured(capture) => self.mode.capture = Some(capture),
            RunMode::Inspected(what, result) => return self.run_inspected(what, result),
            RunMode::Continuation { last, seed } => return self.continue_after(last, seed),
        }
        self.start_all_nodes();
        self.run_to_end()
    }

    fn run_to_end(mut self) -> Trace<N> {
        while self.end.is_none() {
            self.advance();
            self.update_timeline();
        }
        self.finish()
    }

    fn start_all_nodes(&mut self) {
        invariant!(self.order == 0, "the first start of the nodes follows an event");
        if let Some(harness) = self.environment.harness {
            self.set_up(harness);
        } else {
            for index in 0..self.processes.len() {
                self.start(NodeId::from_index(index), None);
            }
        }
        self.transport.wake_ups = wake_ups::WakeUps::of(self.schedule);
        self.update_fault_timeline();
    }

    /// The next queued event; `None` while events are picked by hand.
    #[inline]
    fn next_event(&self) -> Option<Next> {
        if self.mode.manual { None } else { self.queue.next() }
    }

    /// Advances the run by one step, one event, or the start of the quiesce phase, whichever is due
    /// first. Steps run before events of the same time.
    fn advance(&mut self) {
        invariant!(self.end.is_none(), "a run goes on after its end");
        let next = self.next_event();
        let step = self.plan.next_time();
        let quiesce_at =
            if self.phase.quiesce.is_none() { Some(self.fault_phase_end()) } else { None };
        let (step, quiesce_at) = match self.environment.operator {
            Some(operator) => self.hold_for_operator(operator, step, quiesce_at),
            None => (step, quiesce_at),
        };
        let event_at = next.map(|next| next.at);
        let first = [step, event_at, quiesce_at].into_iter().flatten().min();
        let Some(first) = first else {
            // Only an operator that never answers can leave the queue empty.
            self.end = Some(End::Unsettled { waited: Duration::ZERO });
            return;
        };
        self.order += 1;
        self.cause = Cause::default();
        self.now = self.now.max(first);
        if step.is_some_and(|at| at <= first) {
            if let Some(index) = self.plan.pop() {
                self.run_step(index);
            }
        } else if quiesce_at.is_some_and(|at| at <= first) {
            self.begin_quiesce();
        } else if let Some(next) = next {
            self.run_queued_event(next, [step, quiesce_at]);
        }
        self.update_operator();
    }

    /// The caller does nothing but run queued events until the first of its `deadlines`.
    #[inline(always)]
    fn run_queued_event(&mut self, next: Next, deadlines: [Option<Time>; 2]) {
        if let Some(event) = self.queue.take_next(next) {
            self.count_event();
            if self.environment.operator.is_some() {
                self.announce_quiet_time(&event, deadlines);
            }
            if let Some(steps) = self.mode.quiesce_steps {
                self.count_quiesce_step(steps, &event);
            }
            if self.end.is_none() {
                self.dispatch(event);
            }
        }
    }

    /// Counts an event, and ends the run if there were too many, or if the time is up.
    #[inline]
    fn count_event(&mut self) {
        self.trace.counts.events += 1;
        if self.loops.begins_window(self.now, self.trace.counts.events) {
            self.watch_flood();
        }
        if let Some(end) = self.loops.check_limits(self.now, self.trace.counts.events) {
            self.end = Some(end);
        }
    }

    fn dispatch(&mut self, event: QueuedEvent<N>) {
        match event {
            QueuedEvent::Deliver(message)
                if !self.mode.withheld.is_empty() && self.withholds(&message) => {}
            QueuedEvent::Deliver(message) => self.deliver(message),
            QueuedEvent::Timer { node, incarnation, id, due } => {
                self.cause = Cause::new(Origin::Timer);
                self.fire_timer(node, incarnation, id, due);
            }
            QueuedEvent::Request { node, operation, key, cause } => {
                let is_read = N::Spec::is_read(&self.trace.history.operations[operation].op);
                self.cause = Cause::new(if is_read { Origin::Read } else { Origin::Write });
                self.request_arrives(node, operation, key, cause);
            }
            QueuedEvent::Answer { operation, node, outcome, cause } => {
                self.answer_arrives(operation, node, outcome, cause);
            }
            QueuedEvent::ClientTimeout { operation } => self.time_out_request(operation),
            QueuedEvent::Synced { node, incarnation, token, late } => {
                invariant!(
                    incarnation <= self.process(node).io.incarnation,
                    "a sync ends in an incarnation that has not begun"
                );
                if self.process(node).io.incarnation == incarnation {
                    if let Some((file, upto)) = late {
                        self.make_durable(node, file, upto);
                    }
                    self.handle_event(node, Event::Synced(token), token.0, None);
                }
            }
            QueuedEvent::Unblock { node, at } => self.unblock(node, at),
            QueuedEvent::Deferred(action) => self.run_deferred(action),
            QueuedEvent::Wake => self.stop_if_due(),
            QueuedEvent::Probe => self.handle_wake(),
        }
    }

    /// Runs a deferred action of a step. In the quiesce phase, only delayed syncs and supervisors still
    /// act. After an abort, faults do not continue, nor do restarts during a step `available`.
    fn run_deferred(&mut self, action: DeferredAction) {
        self.trace.remarks.symptoms.idle.restart(self.now);
        if !matches!(action, DeferredAction::SendLoadRequest { .. }) {
            self.recorders.timeline.mark_changed();
        }
        match action {
            DeferredAction::MakeDurable { node, incarnation, file, upto } => {
                if self.process(node).io.incarnation == incarnation {
                    self.process(node).io.stored_files.mark_synced(file, upto);
                }
            }
            DeferredAction::Supervise { node } => self.supervise(node),
            _ if self.phase.quiesce.is_some() => {}
            DeferredAction::SendLoadRequest { step, nth } => self.send_load_request(step, nth),
            DeferredAction::CheckAbort { entry } => self.check_abort(entry),
            _ if self.phase.aborted => {}
            DeferredAction::CrashAgain { .. } | DeferredAction::RollingRestart { .. }
                if self.phase.checks_availability || self.phase.suspends_faults => {}
            DeferredAction::EndMachineFault { node, step } => self.end_machine_fault(node, step),
            DeferredAction::ChangeClockSpeed { node, step, nth } => {
                self.continue_clock_fault(node, step, nth);
            }
            DeferredAction::CrashAgain { node, step, left } => self.crash_again(node, step, left),
            DeferredAction::RollingRestart { node, step, up } => {
                self.take_restart_turn(node, step, up);
            }
            DeferredAction::EndLinkFault { step } => self.end_link_fault(step),
            DeferredAction::SendQueued { step } => self.send_queued(step),
            DeferredAction::Flap { step, every, until } => self.toggle_flap(step, every, until),
        }
    }

    fn moment(&self) -> Moment {
        Moment { order: self.order, time: self.now }
    }

    fn process(&mut self, node: NodeId) -> &mut Process<N> {
        &mut self.processes[node.index()]
    }

    fn finish(mut self) -> Trace<N> {
        add_protocol_warnings(&mut self.trace, self.schedule.nodes, self.now);
        self.finish_warnings();
        if let Some(watch) = self.environment.watch.take() {
            let uses_disk = self.processes.iter().any(|it| !it.io.stored_files.is_empty());
            watch.report(&mut self.trace.remarks, &self.trace.counts, uses_disk);
        }
        if self.records_events() {
            let state =
                <N::Spec as schism_history::Spec>::describe_initial_state(self.schedule.seed);
            self.trace.remarks.notes.extend(state.map(|state| ("initially", state)));
        }
        if let Some(steps) = self.mode.quiesce_steps {
            steps
                .files
                .replace(self.processes.iter().map(|it| it.io.stored_files.describe()).collect());
        }
        let ended = self.moment();
        self.record_last_activity();
        let (fault_timeline, stable_leaders) = self.finish_timeline();
        let dependencies = self.processes.iter().filter(|process| !process.serves_clients);
        // The roles of a target file are no part of the record.
        let dependencies = dependencies.filter(|_| self.environment.operator.is_none());
        let dependencies =
            dependencies.map(|process| (process.io.id, process.reported.role.name)).collect();
        let mut trace = Trace {
            dependencies,
            digest: Digest(self.recorders.digest.finish()),
            steps: self.plan.finish(),
            stable_leaders,
            fault_timeline,
            // The run loop stops only once `end` is set.
            end: self.end.unwrap_or(End::Open),
            ended,
            behaviours: self.recorders.behaviours.finish(),
            links: self.transport.network.counts(),
            ..self.trace
        };
        if let Some(harness) = self.environment.harness {
            harness.finish(&mut trace);
        }
        warnings::excuse_slowed_computation(&mut trace.end, &mut trace.remarks);
        trace
    }

    #[inline(always)]
    fn enqueue(&mut self, at: Time, lane: Lane, event: QueuedEvent<N>) {
        invariant!(at >= self.now, "an event is queued for the past");
        self.queue.insert(at, lane, event);
    }

    /// Queues an action of a step that has already run. It happens after `wait`.
    fn defer(&mut self, wait: Duration, action: DeferredAction) {
        self.enqueue(self.now + wait, Lane::Timeout, QueuedEvent::Deferred(action));
    }

    fn node_key(&self, node: NodeId, event: u64) -> u64 {
        Seed(u64::from(node.0)).fork(event).0
    }
}

/// The machines of a schedule's nodes, which have not started.
fn new_processes<N: Node>(schedule: &Schedule<Op<N>>, recording: Recording) -> Vec<Process<N>> {
    let nodes: Rc<[NodeId]> = (0..schedule.nodes as usize).map(NodeId::from_index).collect();
    let process = |id: &NodeId| {
        let mut io = Io::new(*id, nodes.clone(), schedule.seed);
        io.host.survives_task_panics = schedule.claim.survives_task_panics;
        io.host.kernel = schedule.kernel();
        io.host.case_seed = schedule.seed.0;
        let Recording { detailed_facts, gauges, .. } = recording;
        Process::new(Io { detailed_facts, records_gauges: gauges, ..io })
    };
    nodes.iter().map(process).collect()
}

/// Initial capacity of the fact list. In a membership protocol, each node reports a fact about each
/// other node at least once. Unused capacity costs nothing, but growing the list copies it.
const fn room_for_facts(nodes: u32) -> usize {
    let pairs = nodes as usize * nodes as usize;
    let room = pairs + pairs / 2;
    if room < 512 { 512 } else { room }
}
