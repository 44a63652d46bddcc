//! Lets an adapter play what stands outside of the nodes: the set-up of a cluster, the habits of its
//! clients, and the final reads. With that, a schedule means the same for a program in the simulator as
//! for its real processes.

use super::network::{Network, NoiseSource};
use super::parts::RUN_EVENTS_MAX;
use super::step_plan::StepPlan;
use super::timeline_recorder::Timeline;
use super::{Boot, Nodes, Op, Operator, ProbeTest, QueuedEvent, Recording, RunMode, Simulator};
use schism_core::expectation::NodeStatus;
use schism_core::node::{Event, Io, Node, Role};
use schism_core::schedule::Schedule;
use schism_history::history::Operation;
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::{Draws, Seed};
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_recording::behaviour::BehaviourRecorder;
use schism_recording::landmark::Cause;
use schism_recording::trace::{End, EventKind, Trace};
use schism_reference::fact::Fact;
use std::time::Duration;

/// The bits of a schedule's seed that have no part in the set-up. Runs that differ only in them and in their
/// steps can continue from one snapshot.
pub const BITS_AFTER_SET_UP: u64 = 0xff;

/// The surroundings of the nodes in one run. The simulator calls it from within its own methods, so it keeps
/// its state in cells.
///
/// In such a run, a step that follows a request without a delay waits for the answer, as in real time.
pub trait Harness<N: Node> {
    /// Creates a node, at the start and after each restart.
    fn boot(&self, io: &mut Io<N>) -> N;

    /// All that a node has printed so far.
    fn output(&self, _node: NodeId) -> Option<std::cell::Ref<'_, String>> {
        None
    }

    /// The machine outside of the cluster that runs the clients, if there is one.
    fn operator(&self) -> Option<&dyn Operator<N>> {
        None
    }

    /// The decoder of the messages between programs, if there is one.
    fn traffic(&self) -> Option<&dyn super::TrafficObserver<N::Message>> {
        None
    }

    /// The editor of the replies between programs, if there is one.
    fn editor(&self) -> Option<&dyn super::ReplyEditor<N::Message>> {
        None
    }

    /// Prepares the cluster after all nodes have started. Then the record and the time of the run begin
    /// anew. The clocks of the nodes go on, and their messages stay on their way. Their seeds change.
    fn set_up(&self, _run: &mut Run<'_, '_, N>) {}

    /// Runs the quiesce phase after all faults have ended, and records its result with [`Run::end`].
    fn quiesce(&self, run: &mut Run<'_, '_, N>) {
        let end = run.probe_and_read_back();
        run.end(end);
    }

    /// Completes the record of the run.
    fn finish(&self, _trace: &mut Trace<N>) {}

    /// The harness with which the run must be repeated, if this one has made an assumption that proved wrong. If the run
    /// was a whole and unchanged one, later runs of the schedule may rely on what it has shown.
    fn next_attempt(
        &self,
        _schedule: &Schedule<Op<N>>,
        _is_whole: bool,
    ) -> Option<Box<dyn Harness<N>>> {
        None
    }

    /// A client has sent the request with this index in the history.
    fn request_sent(&self, _index: usize, _operation: &Operation<N::Spec>) {}

    /// An operation has ended. Returns the next one that its client sends at once to the same node.
    fn request_ended(&self, _index: usize, _operation: &Operation<N::Spec>) -> Option<Op<N>> {
        None
    }

    /// The next operation of a load; `None` to skip it.
    fn load_op(&self, _client: ClientId, draws: &mut Draws, unique: u64) -> Option<Op<N>> {
        Some(N::Spec::generate_background(draws, unique))
    }

    /// The next write of a step `available`. No other request has this number.
    fn probe(&self, unique: u64) -> Op<N> {
        N::Spec::probe(unique)
    }

    /// The writes of that step to the keys of `op`; see [`Spec::write_again`].
    fn probe_key(&self, op: &Op<N>, unique: u64) -> Vec<Op<N>> {
        N::Spec::write_again(op, unique)
    }

    /// Whether the response to one of its requests says that the system did nothing.
    fn is_declined_probe(&self, _operation: &Operation<N::Spec>) -> bool {
        false
    }

    /// The reads of a step `available` that follow from no write.
    fn probe_reads(&self) -> Vec<Op<N>> {
        Vec::new()
    }

    /// Whether only the leader may get these requests.
    fn asks_only_leader(&self) -> bool {
        false
    }

    /// The test commands that replace these writes.
    fn probe_tests(&self) -> Vec<ProbeTest> {
        Vec::new()
    }

    /// Begins to ask these nodes for their members. Returns `false` if only the nodes themselves report them.
    fn ask_for_members(&self, _nodes: &[NodeId]) -> bool {
        false
    }

    /// The members that a node has last named in its answer.
    fn members(&self, _node: NodeId) -> Option<Vec<String>> {
        None
    }

    /// Whether two nodes are in one cluster, so that they must name the same members. A node that is no replica of
    /// itself is in none.
    fn are_replicas(&self, _one: NodeId, _other: NodeId) -> bool {
        true
    }

    /// The latency of a message without a fault. `mean` is that of the schedule.
    fn latency(&self, mean: Duration, _draws: &mut Draws) -> Duration {
        mean
    }
}

/// Runs a schedule with this harness, and returns the record of the run.
pub fn execute_with_harness<N: Node>(
    schedule: &Schedule<Op<N>>,
    harness: &dyn Harness<N>,
) -> Trace<N> {
    let boot: Boot<'_, N> = &|io| harness.boot(io);
    let nodes = Nodes { harness: Some(harness), ..Nodes::of(boot) };
    nodes.execute(schedule, Recording::default(), RunMode::Whole)
}

/// A run that a [`Harness`] drives. No step of the schedule happens meanwhile.
pub struct Run<'r, 'a, N: Node>(pub(super) &'r mut Simulator<'a, N>);

impl<N: Node> Run<'_, '_, N> {
    /// The virtual time.
    pub const fn now(&self) -> Time {
        self.0.now
    }

    /// The seed from which the nodes get theirs. The set-up has one of its own.
    pub const fn seed(&self) -> Seed {
        self.0.seed
    }

    /// The schedule of the run.
    pub const fn schedule(&self) -> &Schedule<Op<N>> {
        self.0.schedule
    }

    /// The record so far.
    pub const fn trace(&self) -> &Trace<N> {
        &self.0.trace
    }

    /// Sets a gauge, without an event of the node.
    pub fn record_gauge(&mut self, node: NodeId, name: &'static str, value: u64) {
        if self.0.trace.recording.gauges {
            self.0.trace.gauges.set(self.0.moment(), node, name, value);
        }
    }

    /// A node; `None` while it is down.
    pub fn node(&self, id: NodeId) -> Option<&N> {
        self.0.processes[id.index()].node.as_ref()
    }

    /// Makes all that the nodes have written durable.
    pub fn sync_all_files(&mut self) {
        self.0.recorders.unsynced.clear();
        self.0.processes.iter_mut().for_each(|it| _ = it.io.stored_files.mark_all_synced());
    }

    /// Whether the run has ended.
    pub const fn is_over(&self) -> bool {
        self.0.end.is_some()
    }

    /// Whether the run should end now, because no later answer can repair its history.
    pub fn has_failed_for_good(&self) -> bool {
        let Trace { history, counts, .. } = &self.0.trace;
        self.0.mode.early_judge.is_some_and(|judge| judge(history, counts.events))
    }

    /// Ends the run. Only the first end counts.
    pub fn end(&mut self, end: End) {
        self.0.end.get_or_insert(end);
    }

    /// Handles the next event, or lets the time pass until `deadline` if none is due by then.
    pub fn wait(&mut self, deadline: Time) {
        let simulator = &mut *self.0;
        if simulator.end.is_some() {
            return;
        }
        let Some(next) = simulator.queue.next().filter(|next| next.at <= deadline) else {
            simulator.now = simulator.now.max(deadline);
            return;
        };
        simulator.now = simulator.now.max(next.at);
        self.begin_event();
        self.0.run_queued_event(next, [Some(deadline), None]);
        self.0.update_operator();
        self.0.update_timeline();
    }

    /// Lets a node handle an event of the harness, unless it is down.
    pub fn handle(&mut self, id: NodeId, event: Event<N>) {
        if !self.is_over() && self.node(id).is_some() {
            self.begin_event();
            let key = self.0.node_key(id, self.0.now.0);
            self.0.handle_event(id, event, key, None);
            self.0.update_timeline();
        }
    }

    /// Sends a request of the checker, and returns its index in the history.
    pub fn send(&mut self, node: NodeId, op: Op<N>) -> usize {
        self.begin_event();
        self.0.send_request(None, ClientId::PROBE, node, op)
    }

    /// Whether the client still waits for the outcome of an operation.
    pub fn is_waiting(&self, operation: usize) -> bool {
        self.0.clients.requests.is_waiting(operation)
    }

    /// Waits until all nodes are up and have recovered, at most until `deadline`. Returns one that has not.
    pub fn wait_for_recovery(&mut self, deadline: Time) -> Option<NodeId> {
        loop {
            let mut processes = self.0.processes.iter();
            let late = processes
                .find(|it| it.is_down() || it.reported.recovering || it.shutdown.is_some());
            let late = late.map(|process| process.io.id);
            if late.is_none() || self.is_over() || self.now() >= deadline {
                return late;
            }
            self.wait(deadline);
        }
    }

    /// Runs the simulator's own quiesce phase, and returns its result. The run goes on, unless a node has
    /// ended it.
    pub fn probe_and_read_back(&mut self) -> End {
        self.0.begin_probes();
        while !self.is_over() {
            self.wait(self.now() + self.0.schedule.timing.settle);
        }
        let result = |end: &mut End| matches!(end, End::Settled { .. } | End::Unsettled { .. });
        self.0.end.take_if(result).or_else(|| self.0.end.clone()).unwrap_or(End::Open)
    }

    pub(super) fn begin_event(&mut self) {
        self.0.order += 1;
        self.0.cause = Cause::default();
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Starts the nodes, and lets the harness prepare them without noise, sabotage or the limits of shrinking.
    #[cold]
    pub(super) fn set_up(&mut self, harness: &dyn Harness<N>) {
        let noise: Option<NoiseSource> = self.transport.noise.take();
        let (sabotage, points) = (self.mode.sabotage.take(), self.recorders.points.take());
        let events_max = std::mem::replace(&mut self.loops.events_max, RUN_EVENTS_MAX);
        self.reseed(Seed(self.schedule.seed.0 & !BITS_AFTER_SET_UP).fork(0x5e7));
        for index in 0..self.processes.len() {
            if self.end.is_none() {
                self.start(NodeId::from_index(index), None);
            }
        }
        harness.set_up(&mut Run(self));
        if self.mode.syncs_set_up {
            Run(self).sync_all_files();
        }
        self.reseed(self.schedule.seed);
        self.transport.noise = noise;
        (self.mode.sabotage, self.recorders.points) = (sabotage, points);
        let files = self.processes.iter_mut().map(|process| &mut process.io.stored_files);
        files.filter_map(|it| it.seen_calls.as_mut()).for_each(Vec::clear);
        self.loops.events_max = events_max;
        if self.end.is_none() {
            let passed = std::mem::replace(&mut self.now, Time::ZERO);
            self.restart_time(passed);
            self.restart_record(passed);
        }
        self.plan = StepPlan::new(self.schedule, true);
    }

    /// Makes this moment the time 0, and forgets the requests of the set-up.
    fn restart_time(&mut self, passed: Time) {
        for process in &mut self.processes {
            process.clock.jump(passed.0);
            process.supervisor.restart_time(passed);
        }
        self.shift_machine_times(passed);
        self.loops.restart();
        self.clients.requests.forget_operations();
        self.queue.move_earlier(passed, |event| {
            !matches!(
                event,
                QueuedEvent::Request { .. }
                    | QueuedEvent::Answer { .. }
                    | QueuedEvent::ClientTimeout { .. }
            )
        });
    }

    /// Begins a new record with the state of the nodes. Their facts and gauges stay, at the time 0.
    fn restart_record(&mut self, passed: Time) {
        let recording = self.trace.recording;
        let old = std::mem::replace(&mut self.trace, Trace::new(recording));
        self.trace.remarks.link_latency = old.remarks.link_latency;
        self.trace.remarks.feedback.sightings = old.remarks.feedback.sightings;
        self.trace.remarks.feedback.sightings.iter_mut().for_each(|sighting| sighting.at = None);
        self.recorders.sighted.clear();
        self.trace.remarks.processes.output_times = old.remarks.processes.output_times;
        self.trace.gauges = old.gauges;
        self.trace.gauges.records.iter_mut().for_each(|record| record.at.time = Time::ZERO);
        self.trace.facts = old.facts;
        self.trace.facts.retain(|record| !matches!(record.fact, Fact::Acked { .. }));
        self.trace.facts.iter_mut().for_each(|record| record.restart_time(passed));
        self.trace.remarks.fact_lines = old.remarks.fact_lines;
        self.trace.remarks.fact_lines.iter_mut().for_each(|line| line.time = Time::ZERO);
        self.trace.continue_groups(old.remarks.groups, passed);
        self.trace.remarks.doubts = old.remarks.doubts;
        self.trace.remarks.warnings = old.remarks.warnings;
        self.trace.remarks.warnings.iter_mut().for_each(|it| it.at = Some(Time::ZERO));
        self.trace.remarks.account = old.remarks.account;
        self.recorders.fact_reader.iter_mut().for_each(|reader| reader.forget_requests());
        self.transport.network = Network::new(self.schedule.nodes);
        self.recorders.timeline = Timeline::new(recording);
        let has_landmarks = self.recorders.behaviours.landmarks.is_some();
        self.recorders.behaviours = BehaviourRecorder::new(self.schedule.nodes);
        self.recorders.behaviours.landmarks = has_landmarks.then(Box::default);
        for id in (0..self.processes.len()).map(NodeId::from_index) {
            self.order += 1;
            let process = self.process(id);
            if !process.standing.is_member {
                continue;
            }
            let incarnation = process.io.incarnation;
            process.reported.role = Role::NONE;
            process.reported.status = NodeStatus::default();
            self.record(None, Some(id), || EventKind::Up(incarnation));
            self.record_node_state(id);
        }
    }

    #[cold]
    pub(super) fn quiesce_with(&mut self, harness: &dyn Harness<N>) {
        self.update_timeline();
        harness.quiesce(&mut Run(self));
        self.end.get_or_insert(End::Open);
    }
}
