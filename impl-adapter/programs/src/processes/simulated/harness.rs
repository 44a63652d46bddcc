//! Connects the operator's machine with one run of the simulator: carries its packets and its commands,
//! tells it what happens to the nodes, and adds what it sees to the record.

mod actions;
mod backups;
mod containers;
mod control;
mod diagnosis;
mod exits;
mod facts;
mod inspection;
mod lag;
mod operator;
mod own_checks;
mod quiet_periods;
mod traffic;
mod volumes;

use super::server::{Log, Message, Observations, Server};
use super::test_runs::TestRuns;
use super::{LATENCY, Simulated, to_root};
use crate::lock;
use crate::message_labels::label_packet;
use crate::output::has_output;
use crate::printable;
use crate::processes::action_state::ActionState;
use crate::processes::cluster::restarts::Restarts;
use crate::processes::operator_protocol::{
    Answer, Findings, Notice, OperationError, Order, Printed, Request, Stage, Start, ToOperator,
    Transfer, decode, encode,
};
use backups::Restored;
use schism::history::{Moment, Operation};
use schism::internal::{RunPhase, Stopwatch, end_phase};
use schism::seed::{Draws, Seed};
use schism::{ClientId, Io, Node, NodeId, RequestId, Schedule, Time};
use schism_core::campaign::is_cancelled;
use schism_core::run_options::RunOptions;
use schism_core::schedule::Timing;
use schism_linux_kernel::{
    Boot, Clocks, FileView, Input, JobId, Machine, Output, Packet, SnapshotUse,
};
use schism_linux_node::{Arrival, arrival, packet};
use schism_linux_types::Alias;
use schism_recording::fact_reader::Leadership;
use schism_recording::trace::ProgramRemarks;
use schism_recording::trace::{ClientError, End, Exchange, Remarks, Trace};
use schism_search::any_node::{AnyOp, AnySpec};
use schism_simulator::{Harness, MachineState, Operator, ProbeTest, Run, execute_with_harness};
use schism_target_file::own_operations::Patterns;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The time by which a node may run ahead. It is less than [`LATENCY`], and half of the time of a sync.
const LEAD_MAX: Duration = Duration::from_micros(100);

type ServerRun<'r, 'a> = Run<'r, 'a, Server>;

/// The surroundings of the nodes in one run.
pub(super) struct SystemHarness {
    system: Arc<Simulated>,
    /// The schedule without its steps, with the times of the target file.
    header: Schedule<AnyOp>,
    claim: schism::Nemesis,
    begins_unformed: bool,
    skips_setup_write: bool,
    first_stage: RefCell<Option<Stage>>,
    /// The backup with which the cluster begins, if it only has to show what that contains.
    restored: Option<Restored>,
    /// The nodes that serve clients without faults; `None` while this run has only to find them.
    serving: RefCell<Option<Vec<u32>>>,
    pub options: RunOptions,
    /// Whether the traffic is decoded even if the run records no events.
    decodes_requests: bool,
    /// The indexes of the steps that are faults.
    fault_steps: Vec<usize>,
    logs: Vec<Log>,
    observations: Rc<Observations>,
    /// Measures the real time since the last look for a slow set-up. It decides only what is printed.
    last_look: RefCell<Stopwatch>,
    /// The latest reason why the setup waits; empty if it has not waited for long.
    awaited: RefCell<String>,
    /// The nodes whose next lives have the keys of `upgraded`.
    upgraded: RefCell<BTreeSet<NodeId>>,
    final_tests: lag::FinalTests,
    state: RefCell<State>,
}

/// A message between the operator's machine and a node.
enum Transit {
    /// Holds the life for which it is meant, if it is no packet.
    To(NodeId, Option<u32>, Message),
    From(NodeId, Message),
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    #[default]
    Forming,
    Formed,
    Begun,
    /// All faults have ended, and the nodes have had their time to become ready.
    Recovered,
    /// The operator has read what is left.
    Finished,
}

/// Times are those of the operator's clock, which does not start anew with the steps.
#[derive(Default)]
struct State {
    operator: OperatorMachine,
    known: Knowledge,
    /// The nodes whose present or last life has ended by itself.
    exited: Vec<NodeId>,
    restarts: Restarts,
    /// The effects of actions on each node, as the operator has reported them.
    actions: Vec<ActionState>,
    /// The end of the quiet periods that programs have asked for.
    quiet_until: Duration,
    /// The commands that run, each with its node and the index of the backup that it prints.
    jobs: BTreeMap<JobId, (NodeId, Option<usize>)>,
    orders: Orders,
    progress: Progress,
    moments: BTreeMap<u64, Moment>,
    archives: BTreeMap<usize, Arc<[u8]>>,
    findings: Option<Findings>,
    /// The end of the run by these findings. Test commands may follow.
    end: Option<End>,
    awaits_final_commands: bool,
    tests: TestRuns,
    /// The steps that have named a command for the end of the run, and whose next steps still wait.
    noted_steps: Vec<usize>,
    /// The `available_` commands.
    probe_tests: Vec<ProbeTest>,
    /// The answers to the last question for the members.
    members: BTreeMap<NodeId, Vec<String>>,
    /// The members that were ready after [`Stage::Recover`].
    recovered: Vec<NodeId>,
}

/// The machine of the operator and the clients, and the messages that are on their way to and from it.
#[derive(Default)]
struct OperatorMachine {
    machine: Option<Machine>,
    /// The number of system calls on that machine since the setup.
    calls: u64,
    /// The operator's time at which the time of the run is 0.
    offset: Duration,
    /// When the machine wants its next event, and when the simulator calls next.
    due: Option<Time>,
    wake: Option<Time>,
    /// All messages take the same time, so these are in the order of their arrival.
    transits: VecDeque<(Time, Transit)>,
    inputs: Vec<Input>,
    /// The last line that the machine has printed.
    last_line: String,
}

/// The progress of the operator with its orders.
#[derive(Default)]
struct Orders {
    /// Number of orders that were sent, and that the operator has handled.
    sent: u64,
    handled: u64,
    is_busy: bool,
    open_requests: usize,
}

/// The facts about the run that the operator has been sent.
#[derive(Default)]
struct Knowledge {
    /// The state of each node that the operator knows.
    machines: Vec<MachineState>,
    /// Whether the operator knows that an expectation has ended all faults.
    is_aborted: bool,
    /// Number of faults that have taken effect, as far as the operator knows.
    faults: u64,
    /// The leader of each node by its facts, as far as the operator knows it.
    leaderships: BTreeMap<NodeId, Leadership>,
}

impl State {
    fn order(&mut self, order: Order) {
        self.orders.sent += 1;
        self.operator.inputs.push(Input::Message(encode(&ToOperator::Order(order))));
    }

    fn end_job(&mut self, job: JobId, mut result: Option<Printed>) {
        let Some((_, backup)) = self.jobs.remove(&job) else { return };
        if let Some((number, printed)) = backup.zip(result.as_mut()) {
            self.archives.insert(number, std::mem::take(&mut printed.output).into());
        }
        self.operator.inputs.push(Input::Message(encode(&ToOperator::Ended(job, result))));
    }

    fn send(&mut self, now: Time, transit: Transit) {
        self.operator.transits.push_back((now + self.operator.offset + LATENCY, transit));
    }

    /// Takes a packet for the operator's machine, or passes on one of a command.
    fn receive(&mut self, from: NodeId, message: schism_linux_node::Message, now: Time) {
        let receiver = packet(&message).and_then(Packet::receiver);
        if let Some(to) = receiver.filter(|to| usize::from(*to) <= self.known.machines.len()) {
            return self.send(now, Transit::To(NodeId(to.into()), None, message.into()));
        }
        if let Arrival::Input(input, reply) = arrival(from, message) {
            self.operator.inputs.push(input);
            if let Some(reply) = reply {
                self.send(now, Transit::To(from, None, reply.into()));
            }
        }
    }
}

/// Keeps the exchanges of an operation, so that a report can quote them.
fn add_exchanges(
    remarks: &mut Remarks,
    operation: usize,
    exchanges: Vec<(u64, u32, String, Option<String>)>,
) {
    for (order, node, sent, received) in exchanges {
        remarks
            .clients
            .exchanges
            .push((operation, Exchange { order, node: NodeId(node), sent, received }));
    }
}

const fn life(state: MachineState) -> Option<u32> {
    match state {
        MachineState::Running(life) | MachineState::Paused(life) => Some(life),
        MachineState::Down | MachineState::Off => None,
    }
}

impl SystemHarness {
    pub(super) fn new(system: Arc<Simulated>, schedule: &Schedule<AnyOp>) -> SystemHarness {
        let timing = system.system.complete_timing(schedule.timing);
        // A schedule without steps tries the set-up. Samples change a run, so only its schedule may ask for them.
        let tries_digest = schedule.steps.is_empty();
        let samples_metrics = tries_digest || schedule.expects_gauges();
        let mut header = Schedule { timing, seed: schedule.seed, ..Schedule::new(schedule.nodes) };
        header.set_kernel(system.kernel);
        header.header.settings = schedule.header.settings.clone();
        let observations = traffic::new_observations(schedule.nodes, &system.system);
        observations.volumes.borrow_mut().shared = system.known_shared(schedule);
        SystemHarness {
            header,
            first_stage: RefCell::new(Some(Stage::Steps { tries_digest, samples_metrics })),
            claim: schedule.claim.clone(),
            begins_unformed: schedule.begins_unformed(),
            skips_setup_write: schedule.skips_setup_write(),
            restored: None,
            options: RunOptions::default(),
            serving: RefCell::new(Some(Vec::new())),
            logs: (0..schedule.nodes).map(|_| Log::default()).collect(),
            observations,
            decodes_requests: system.system.is_application() || traffic::needs_requests(schedule),
            fault_steps: traffic::fault_steps(schedule),
            last_look: RefCell::new(Stopwatch::start()),
            awaited: RefCell::default(),
            upgraded: RefCell::default(),
            final_tests: lag::FinalTests::default(),
            state: RefCell::new(State {
                known: Knowledge {
                    machines: vec![MachineState::Running(0); schedule.nodes as usize],
                    ..Knowledge::default()
                },
                actions: vec![ActionState::default(); schedule.nodes as usize],
                probe_tests: own_checks::probe_tests(&system.system),
                ..State::default()
            }),
            system,
        }
    }

    /// Tells the run which nodes must serve after the faults.
    pub(super) fn with_serving_nodes(self) -> SystemHarness {
        // Without a result, the cluster does not form, and this run reports why.
        self.serving.replace(Some(self.serving_nodes().unwrap_or_default()));
        self
    }

    /// The nodes that serve clients without faults, if that can be more than one. All runs of a size share one further
    /// run for that, because reads in their own set-up would shift the timing on which a saved failure depends.
    pub(super) fn serving_nodes(&self) -> Option<Vec<u32>> {
        let nodes = self.header.nodes;
        if !self.system.system.has_several_servers(nodes) {
            return None;
        }
        let mut known = lock(&self.system.serving);
        if let Some(serving) = known.get(&nodes) {
            return serving.clone();
        }
        let mut trial = SystemHarness::new(Arc::clone(&self.system), &Schedule::new(nodes));
        trial.serving.replace(None);
        trial.options.shares_events = self.header.seed == trial.header.seed
            && self.header.header.settings.is_empty()
            && !self.options.has_probes;
        trial.execute(&trial.header.clone());
        let serving = trial.serving.take();
        known.extend((!is_cancelled()).then(|| (nodes, serving.clone())));
        serving
    }

    /// Whether other runs can begin like this one. The run that finds the serving nodes shares its events only if the
    /// next one has its set-up.
    fn keeps_snapshot(&self) -> bool {
        !self.begins_unformed
            && self.restored.is_none()
            && (self.serving.borrow().is_some() || self.options.shares_events)
    }

    /// Ends the set-up of the nodes, so that later runs can continue from here.
    fn mark_nodes(&self, run: &mut ServerRun<'_, '_>) {
        for node in self.nodes() {
            run.node_mut(node).into_iter().for_each(|server| server.machine.machine().mark());
        }
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.header.nodes).map(NodeId)
    }

    const fn own_id(&self) -> NodeId {
        NodeId(self.header.nodes + 1)
    }

    fn start_machine(&self, seed: Seed) -> Result<(), String> {
        let usual = self.system.boot();
        let mut boot = Boot {
            node: self.own_id().0 as u8,
            seed: seed.0,
            view: FileView {
                shared_sources: self.observations.volumes.borrow().shared.clone(),
                ..usual.view
            },
            snapshots: SnapshotUse {
                keeps_snapshot: self.keeps_snapshot(),
                shares_events: self.options.shares_events,
                ..usual.snapshots
            },
            ..usual
        };
        let mut usual: Vec<(String, u8)> =
            self.nodes().map(|it| (it.to_string(), it.0 as u8)).collect();
        usual.retain(|(name, _)| boot.network.names.iter().all(|(alias, _)| alias != name));
        boot.network.names.splice(..0, usual);
        self.observations
            .volumes
            .borrow_mut()
            .subscribe(self.own_id(), self.system.system.test_container().as_slice());
        // Clients share one machine, as they do in real time.
        boot.view.aliases.iter_mut().for_each(|alias| alias.is_writable = true);
        let paths = self.system.paths();
        let start = Start {
            source: paths.source.with_settings(&self.header.header.settings),
            directory: paths.directory.clone(),
            nodes: self.header.nodes,
            client_timeout: self.header.timing.client_timeout,
            settle: self.header.timing.settle,
            kernel: self.system.kernel.to_byte(),
            backup: self.restored.as_ref().map(|restored| (restored.number, restored.node)),
            serving: self.serving.borrow().clone(),
            is_unformed: self.begins_unformed,
            skips_write: self.skips_setup_write,
            unused_ports: self.known_unused_ports(),
        };
        let state = &mut *self.state.borrow_mut();
        state.operator.machine = Some((self.system.start_operator)(&boot)?);
        state.operator.inputs.push(Input::Message(encode(&start)));
        Ok(())
    }

    /// Sends an order, if there is one, and handles events until the operator has come so far.
    fn run_until(&self, run: &mut ServerRun<'_, '_>, stage: Option<Stage>, goal: Progress) {
        // The operator learns first what has happened to the nodes.
        self.watch_nodes(run);
        if let Some(stage) = stage {
            self.state.borrow_mut().order(Order::Enter(stage));
        }
        self.update(run);
        while !run.is_over() && self.state.borrow().progress < goal {
            run.wait(run.now() + self.header.timing.settle);
        }
    }

    /// Puts the real paths into a text of the operator.
    fn with_real_paths(&self, mut text: String) -> String {
        Alias::resolve_in(&self.system.paths().aliases, &mut text);
        text
    }

    /// Delivers the messages that are due.
    fn deliver(&self, run: &mut ServerRun<'_, '_>) {
        while !run.is_over() {
            let mut state = self.state.borrow_mut();
            let now = run.now() + state.operator.offset;
            if state.operator.transits.front().is_none_or(|(at, _)| *at > now) {
                return;
            }
            let Some((_, transit)) = state.operator.transits.pop_front() else { return };
            if let Transit::To(to, _, body) = &transit {
                run.capture_arrival([self.own_id(), *to], body);
            }
            match transit {
                Transit::From(from, Message::Link(message)) => {
                    state.receive(from, message, run.now());
                }
                Transit::From(_, Message::Ended(job, printed)) => state.end_job(job, Some(printed)),
                Transit::From(from, Message::Exited { is_sidecar, ending }) => {
                    drop(state);
                    self.handle_exit(run, from, is_sidecar, ending);
                }
                Transit::From(
                    _,
                    Message::Request(..) | Message::Volume(_) | Message::VolumeChanged,
                ) => {}
                Transit::To(to, wanted, body) => match (run.machine(to), wanted) {
                    (MachineState::Down, None) => {
                        if let Some(reply) = Server::reply_after_exit(&body) {
                            state.send(run.now(), Transit::From(to, reply));
                        }
                    }
                    (machine, Some(_)) if life(machine) != wanted => {
                        if let Message::Request(Request::Run { job, .. }, _) = body {
                            state.end_job(job, None);
                        }
                    }
                    _ => {
                        let has_more = state.operator.transits.front().is_some_and(|(at, next)| {
                            *at <= now && matches!(next, Transit::To(node, ..) if *node == to)
                        });
                        drop(state);
                        run.announce_arrival(to, &body, has_more);
                        run.deliver([self.own_id(), to], body);
                    }
                },
            }
        }
    }

    /// Tells the operator which machines have gone down, started, frozen or continued.
    fn watch_nodes(&self, run: &ServerRun<'_, '_>) {
        let state = &mut *self.state.borrow_mut();
        let faults = run.trace().counts.faults.iter().sum();
        if std::mem::replace(&mut state.known.faults, faults) != faults {
            state.order(Order::Fault);
        }
        for id in self.nodes() {
            let new = run.machine(id);
            let old = std::mem::replace(&mut state.known.machines[id.index()], new);
            let node = id.0;
            let is_same_life = life(old) == life(new);
            if !is_same_life && life(old).is_some() {
                let has_exited = state.exited.extract_if(.., |other| *other == id).count() > 0;
                state.order(Order::Down { node, has_exited });
                state.known.leaderships.remove(&id);
                self.observations.volumes.borrow_mut().end_life(id);
                let jobs = state.jobs.iter().filter(|(_, (other, _))| *other == id);
                let jobs: Vec<JobId> = jobs.map(|(job, _)| *job).collect();
                jobs.into_iter().for_each(|job| state.end_job(job, None));
            }
            if let Some((life, server)) = life(new).zip(run.node(id)).filter(|_| !is_same_life) {
                let (is_empty, is_prepared) =
                    (server.machine.was_empty(), server.machine.is_prepared());
                state.order(Order::Up { node, life, is_empty, is_prepared });
            }
            let is_paused = matches!(new, MachineState::Paused(_));
            if is_paused != (is_same_life && matches!(old, MachineState::Paused(_))) {
                state.order(Order::Paused { node, is_paused });
            }
        }
    }

    /// Lets the operator's machine handle its inputs and its timeouts.
    fn step_machine(&self, now: Time) -> (Vec<Output>, bool) {
        let state = &mut *self.state.borrow_mut();
        let now = now + state.operator.offset;
        state
            .operator
            .inputs
            .splice(..0, self.observations.volumes.borrow_mut().take_unread(self.own_id()));
        let is_due =
            !state.operator.inputs.is_empty() || state.operator.due.is_some_and(|due| due <= now);
        let Some(machine) = state.operator.machine.as_mut().filter(|_| is_due) else {
            return (Vec::new(), false);
        };
        let step = machine.step(Clocks { now: now.0 * 1_000, jumped: 0 }, &state.operator.inputs);
        state.operator.inputs.clear();
        state.operator.calls += u64::from(step.calls);
        state.operator.due = step.wake_at.map(|due| Time(due.div_ceil(1_000)));
        (step.outputs, step.ending.is_some())
    }

    fn handle_output(&self, run: &mut ServerRun<'_, '_>, output: Output) {
        self.observations.traffic.borrow_mut().note_output(&output);
        match output {
            Output::Packet(packet) => {
                let to = packet.receiver().map(|to| NodeId(to.into()));
                if let Some(to) = to.filter(|to| *to < self.own_id()) {
                    let message = Message::Link(packet.into());
                    self.state.borrow_mut().send(run.now(), Transit::To(to, None, message));
                }
            }
            Output::Volume(change) => {
                self.observations.volumes.borrow_mut().append(Some(self.own_id()), *change);
            }
            Output::Message(bytes) => self.handle_notice(run, decode(&bytes)),
            Output::Log(line) => self.state.borrow_mut().operator.last_line += &format!(" {line}"),
            Output::Unsupported(reason) | Output::Spins(reason) => {
                let who = if self.has_open_test() { "a test or a client" } else { "a client" };
                self.give_up(run, &format!("{who} {reason}"));
            }
            output => self.handle_test_output(run, output),
        }
    }

    fn handle_notice(&self, run: &mut ServerRun<'_, '_>, notice: Notice) {
        match notice {
            Notice::Request { node, life, request } => {
                if let Err(reason) = self.pass_request(run.now(), NodeId(node), life, request) {
                    self.give_up(run, &reason);
                }
            }
            Notice::AsksJudge(operations) => self.ask_judge(run, &operations),
            Notice::Waiting(text) => _ = self.awaited.replace(crate::printable(&text)),
            Notice::UnusedPort(node) => self.note_unused_port(run, NodeId(node)),
            Notice::SeeksServing => self.mark_nodes(run),
            Notice::Serving(nodes) => {
                self.serving.replace(Some(nodes));
                run.end(End::Unreliable { reason: "it only had to find the serving nodes".into() });
            }
            Notice::Tests { prefix, folder } => {
                let tests = &mut self.state.borrow_mut().tests;
                (tests.prefix, tests.folder) = (prefix, folder);
                tests.root = to_root(self.system.system.test_container());
            }
            Notice::Members(node, names) => {
                self.state.borrow_mut().members.insert(NodeId(node), names);
            }
            Notice::Formed => self.state.borrow_mut().progress = Progress::Formed,
            Notice::Begun => self.state.borrow_mut().progress = Progress::Begun,
            Notice::Recovered(nodes) => self.note_recovered(&nodes),
            Notice::Progress { handled, is_busy } => {
                let state = &mut *self.state.borrow_mut();
                (state.orders.handled, state.orders.is_busy) = (handled, is_busy);
            }
            Notice::Status { node, status } => facts::record_status(run, NodeId(node), status),
            Notice::Elected { node, group, term } => {
                self.record_election(run, NodeId(node), group, term);
            }
            Notice::GroupRole { node, life, group, role } => {
                self.record_role(run, (NodeId(node), life), group, role);
            }
            Notice::Invoked { operation, client, number, node, op } => {
                if operation == run.trace().history.operations.len() {
                    let op = (self.system.workload.parse)(&op);
                    run.send(NodeId(node), op.expect("`Display` and `FromStr` must be inverse"));
                }
                let entry = &mut run.extend_trace().0.history.operations[operation];
                entry.request = RequestId { client: ClientId(client), number };
            }
            Notice::Completed { operation, node, outcome, error, exchanges } => {
                self.state.borrow_mut().orders.open_requests -= 1;
                let remarks = &mut run.extend_trace().0.remarks;
                remarks.clients.errors.extend(error.map(|it| (operation, self.client_error(it))));
                if self.options.is_shown {
                    add_exchanges(remarks, operation, exchanges);
                }
                self.complete_operation(run, operation, NodeId(node), outcome);
            }
            Notice::Moment(order) => {
                let (_, at) = run.extend_trace();
                self.state.borrow_mut().moments.insert(order, at);
            }
            Notice::Scrape(node, scrape) => {
                let (trace, at) = run.extend_trace();
                trace.remarks.processes.scrapes.record(at, NodeId(node), scrape);
            }
            Notice::Note(node, text) => run.note(node.map(NodeId), self.with_real_paths(text)),
            Notice::ActionState(node, state) => self.take_action_state(run, NodeId(node), state),
            Notice::ActionEnded(name, error) => self.count_action(run, &name, error),
            Notice::Kill(node) => self.kill_former_member(run, NodeId(node)),
            Notice::Start(node) => self.start_new_member(run, NodeId(node)),
            Notice::Finished(Ok(findings)) => self.handle_findings(run, *findings),
            Notice::Finished(Err(it)) => self.blame_programs(run, &it.text, it.is_refusal),
        }
    }

    fn client_error(&self, OperationError(error): OperationError) -> ClientError {
        ClientError { text: self.with_real_paths(error.text), ..error }
    }

    /// Records the answer to an operation, and ends the run if no later one can repair its history.
    fn complete_operation(
        &self,
        run: &mut ServerRun<'_, '_>,
        operation: usize,
        node: NodeId,
        answer: Answer,
    ) {
        let op = &run.trace().history.operations[operation].op;
        let outcome = answer.into_outcome(|it| (self.system.workload.from_answer)(op, it));
        run.complete(operation, node, outcome);
        let is_of_steps = !run.trace().history.operations[operation].is_probe();
        if is_of_steps && run.has_failed_for_good() {
            run.end(End::Open);
        }
    }

    /// Ends the run, unless test commands follow.
    fn handle_findings(&self, run: &mut ServerRun<'_, '_>, findings: Findings) {
        let end = findings.add_to(run.extend_trace().0);
        let state = &mut *self.state.borrow_mut();
        state.findings = Some(findings);
        if state.awaits_final_commands {
            (state.end, state.progress) = (Some(end), Progress::Finished);
        } else {
            run.end(end);
        }
    }

    fn pass_request(
        &self,
        now: Time,
        node: NodeId,
        life: u32,
        request: Request,
    ) -> Result<(), String> {
        let state = &mut *self.state.borrow_mut();
        let mut bytes = Arc::default();
        match &request {
            Request::Run { job, transfer, .. } => {
                let backup = match (transfer, &self.restored) {
                    (Some(Transfer::Export(number)), _) => Some(*number),
                    (Some(Transfer::Import), Some(restored)) => {
                        bytes = Arc::clone(&restored.archive);
                        None
                    }
                    _ => None,
                };
                state.jobs.insert(*job, (node, backup));
            }
            Request::CopyPrepared(words) => bytes = self.system.prepared_files(words)?,
            _ => {}
        }
        state.send(now, Transit::To(node, Some(life), Message::Request(request, bytes)));
        Ok(())
    }
}

impl SystemHarness {
    fn complete_trace(&self, trace: &mut Trace<Server>) {
        crate::slow_trials::end_run(|text| self.keep_logs(text));
        if trace.recording.events || self.options.is_shown {
            let logs = self.logs.iter().map(|log| printable(&log.borrow()));
            trace.remarks.logs = self.nodes().zip(logs).collect();
        }
        if let Some(defect) = self.first_defect(trace.ended.time) {
            trace.remarks.processes.has_unprinted_defect =
                self.observations.has_unprinted_defect.get();
            let found = trace.remarks.violation.get_or_insert_with(|| defect.clone());
            if found.failure != defect.failure {
                found.explanation += &format!("\nIn the same run, {}", defect.explanation);
            }
        }
        self.record_abnormal_ends(trace.ended.time, &mut trace.remarks);
        let redirected = self.observations.redirected_logs.take();
        let has_printed = self.nodes().zip(&self.logs);
        let has_printed = has_printed
            .map(|(node, log)| (node, redirected.contains(&node) || has_output(&log.borrow())));
        self.system.system.count_fatal_logs(has_printed, &mut trace.remarks.account);
        self.record_own_checks(trace);
        self.record_containers(&mut trace.remarks);
        self.record_traffic(trace);
        let matched = self.observations.matched_patterns.borrow();
        self.system.system.count_patterns(&matched, &mut trace.remarks);
        self.state.borrow().restarts.record(&self.system.system, &mut trace.remarks);
        self.system.system.complete_remarks(trace, ProgramRemarks::new(label_packet, Vec::new()));
        let State { findings, moments, archives, operator: OperatorMachine { calls, .. }, .. } =
            self.state.take();
        trace.remarks.processes.system_calls += calls;
        if let Some(violation) = &mut trace.remarks.violation {
            violation.explanation =
                self.with_real_paths(std::mem::take(&mut violation.explanation));
        }
        if let Some(end) = self.find_missing_volumes(true) {
            (trace.end, trace.remarks.violation) = (end, None);
            return;
        }
        if let Some(Findings { backups, .. }) = findings {
            self.record_backups(trace, backups, &moments, &archives);
        }
    }
}

impl Harness<Server> for SystemHarness {
    fn boot(&self, io: &mut Io<Server>) -> Server {
        let log = &self.logs[io.id().index()];
        let is_upgraded = self.upgraded.borrow().contains(&io.id());
        let system = (&self.system, &**self.system.system.role_of(io.id()).version(is_upgraded));
        io.host.options.shares_events |= self.options.shares_events;
        let mut server = Server::boot(system, log, &self.observations, self.keeps_snapshot(), io);
        server.lead = LEAD_MAX.min(self.header.timing.latency);
        server
    }

    fn output(&self, node: NodeId) -> Option<std::cell::Ref<'_, String>> {
        Some(self.logs[node.index()].borrow())
    }

    fn traffic(&self) -> Option<&dyn schism_simulator::TrafficObserver<Message>> {
        Some(self)
    }

    fn editor(&self) -> Option<&dyn schism_simulator::ReplyEditor<Message>> {
        Some(self)
    }

    fn operator(&self) -> Option<&dyn Operator<Server>> {
        Some(self)
    }

    fn set_up(&self, run: &mut ServerRun<'_, '_>) {
        if let Err(reason) = self.start_machine(run.seed()) {
            return run.end(End::Unreliable { reason });
        }
        self.run_until(run, None, Progress::Formed);
        for node in self.nodes() {
            if let Some(name) = run.node(node).and_then(Server::leftover) {
                let reason =
                    format!("`{name}` leaves a process behind, which would end with {node}");
                run.end(End::Unreliable { reason });
            }
        }
        if !self.begins_unformed {
            self.run_first_command(run);
        }
        if run.is_over() {
            return;
        }
        self.mark_nodes(run);
        if let Some(machine) = &mut self.state.borrow_mut().operator.machine {
            machine.mark();
            machine.reseed(self.header.seed.0);
        }
        self.run_until(run, self.first_stage.take(), Progress::Begun);
        if self.system.system.syncs_setup {
            run.sync_all_files();
        }
        if self.options.forgets_data {
            run.save_files();
        }
        end_phase(RunPhase::SetUp, run.now());
        let state = &mut *self.state.borrow_mut();
        (state.operator.offset, state.operator.calls) = (run.now().since(Time::ZERO), 0);
    }

    fn quiesce(&self, run: &mut ServerRun<'_, '_>) {
        end_phase(RunPhase::Steps, run.now());
        let reads = self.restored.as_ref().map(|restored| restored.reads.clone());
        let now = self.uptime(run);
        self.state.borrow_mut().restarts.end_faults(now);
        let mut commands = self.end_drivers(run);
        if self.options.forgets_data && !run.is_over() {
            commands.extend(self.forget_data(run));
        }
        self.state.borrow_mut().awaits_final_commands = !commands.is_empty()
            || self.system.system.has_restarts()
            || self.watches_late_exits()
            || self.system.system.claims.membership.is_some();
        if reads.is_none() {
            self.await_followers(run);
        }
        let (idle, compares_data) = (run.schedule().header.idle, !self.options.is_only_observed);
        let stage = reads.map_or(Stage::Quiesce { idle, compares_data }, Stage::Read);
        self.run_until(run, Some(stage), Progress::Finished);
        self.await_agreement(run);
        if self.begins_unformed && matches!(self.state.borrow().end, Some(End::Settled { .. })) {
            self.run_first_command(run);
        }
        self.run_final_commands(run, commands);
    }

    fn finish(&self, trace: &mut Trace<Server>) {
        self.complete_trace(trace);
        trace.hide_secrets(&self.system.system.secrets());
    }

    fn next_attempt(
        &self,
        schedule: &Schedule<AnyOp>,
        is_whole: bool,
    ) -> Option<Box<dyn Harness<Server>>> {
        let next = self.with_missing_volumes(schedule, is_whole);
        Some(Box::new(next.or_else(|| self.with_other_pause(schedule, is_whole))?))
    }

    fn request_sent(&self, _: usize, operation: &Operation<AnySpec>) {
        let state = &mut *self.state.borrow_mut();
        state.orders.open_requests += 1;
        // The operator sends the others by itself.
        if let Some(node) = operation.node.filter(|_| operation.step.is_some()) {
            let op = operation.op.to_string();
            state.order(Order::Request { client: operation.request.client.0, node: node.0, op });
        }
    }

    fn load_op(&self, _: ClientId, draws: &mut Draws, unique: u64) -> Option<AnyOp> {
        Some((self.system.workload.load)(&self.system.system, draws, unique))
    }

    fn probe(&self, unique: u64) -> AnyOp {
        (self.system.workload.probe)(&self.system.system, unique)
    }

    fn probe_key(&self, op: &AnyOp, unique: u64) -> Vec<AnyOp> {
        (self.system.workload.write_again)(&self.system.system, op, unique)
    }

    fn is_declined_probe(&self, operation: &Operation<AnySpec>) -> bool {
        self.system.system.load.operations.as_ref().is_some_and(Patterns::needs_granted_probe)
            && !<AnySpec as schism::spec::Spec>::is_read(&operation.op)
            && matches!(&operation.outcome, schism::history::Outcome::Ok(it) if it.to_string() == "false")
    }

    fn probe_reads(&self) -> Vec<AnyOp> {
        (self.system.workload.final_reads)(
            &self.system.system,
            &schism::history::History::default(),
        )
    }

    fn asks_only_leader(&self) -> bool {
        self.system.system.clients.requests_go_to_leader
    }

    fn probe_tests(&self) -> Vec<ProbeTest> {
        self.state.borrow().probe_tests.clone()
    }

    fn ask_for_members(&self, nodes: &[NodeId]) -> bool {
        let can_ask =
            self.system.system.specs().any(|spec| spec.replication.queries.list_members.is_some());
        let state = &mut *self.state.borrow_mut();
        state.members.clear();
        nodes.iter().filter(|_| can_ask).for_each(|node| state.order(Order::ListMembers(node.0)));
        can_ask
    }

    fn members(&self, node: NodeId) -> Option<Vec<String>> {
        self.state.borrow().members.get(&node).cloned()
    }

    fn are_replicas(&self, one: NodeId, other: NodeId) -> bool {
        let system = &self.system.system;
        let group = &system.groups[system.group_of(one)];
        match system.specs().any(|spec| spec.replication.queries.list_members.is_some()) {
            true => {
                system.spec_of(one).replication.queries.list_members.is_some()
                    && system.are_replicas(group, [one, other])
            }
            false => system.is_in(group, other),
        }
    }

    fn latency(&self, mean: Duration, _: &mut Draws) -> Duration {
        if mean == Timing::DEFAULT.latency { LATENCY } else { mean }
    }
}
