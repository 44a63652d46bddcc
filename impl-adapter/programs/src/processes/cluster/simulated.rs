//! The operator and the clients in virtual time. This code is the program of a simulated machine. The
//! simulator carries out the steps, and tells it what has happened to the machines of the nodes.

mod user_command;

pub(in crate::processes) use user_command::ClusterFacts;

use super::restarts::{LATE_EXIT_WATCH, watch_limit};
use super::{Change, ClusterEvent, Hosts, Launch, Ports, ProcessCluster};
use crate::processes::action_state::ActionState;
use crate::processes::command_result::is_cut_short;
use crate::processes::links::NetworkKind;
use crate::processes::operator_protocol::{
    Answer, CompleteBackup, Findings, Notice, OperationError, Order, Request, Stage, Start, Status,
    ToOperator, decode, output_mark,
};
use crate::processes::program::with_path;
use crate::processes::shell::Shell;
use crate::processes::shell::remote::{BACKUP_FOLDER, Commands, RemoteShell};
use crate::processes::system::{Source, Topology};
use crate::processes::workload::{ClientRet, ErasedWorkload, RunSoFar};
use schism::{ClientId, NodeId, Role, Schedule};
use schism_base::kernel_version::KernelVersion;
use schism_core::schedule::Timing;
use schism_linux_kernel::{guest, server_ports};
use schism_linux_types::{FOLDER, address_of};
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::{quiesce, quiesce_without_clients, recover, run_for};
use schism_real_time::runner::state::{ClusterState, DownCause, NodeState};
use schism_recording::trace::{End, EventKind};
use schism_search::any_node::{AnyNode, AnyOp};
use std::collections::{BTreeMap, VecDeque};
use std::io::{Error, Result, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::time::Instant;

/// The longest time between two looks at the operator's timers.
const POLL: Duration = Duration::from_millis(100);
/// The time until a node starts again that could not start, or that has ended by itself.
const START_PAUSE: Duration = Duration::from_secs(1);
/// After all faults have ended, that pause doubles with each exit after this many, up to one part in
/// [`PAUSE_PARTS`] of the settle time.
const PROMPT_STARTS: u32 = 8;
const PAUSE_PARTS: u32 = 8;

type SimulatedCluster = ProcessCluster<SimulatedHosts>;

/// The machines of the nodes, as far as the simulator has reported them.
struct SimulatedHosts {
    machines: Vec<RemoteMachine>,
    shares_loopback: bool,
    kernel: KernelVersion,
    command_limit: Duration,
    commands: Commands,
    /// The answers to [`Notice::AsksJudge`], once the simulator is connected.
    rejections: Option<mpsc::Receiver<bool>>,
    /// The stages that the simulator has ordered, and that have not begun.
    stages: VecDeque<Stage>,
    /// Number of orders so far.
    handled: u64,
    /// Whether a node is being started, which the steps wait for.
    is_starting: bool,
    /// Whether the quiesce phase compares the digests of the nodes.
    compares_data: bool,
    /// The content of the last [`Notice::Progress`].
    progress: (u64, bool),
    /// The operations whose outcomes the simulator lacks, with their answers.
    open: BTreeMap<usize, Option<ClientRet>>,
}

#[derive(Default)]
struct RemoteMachine {
    life: u32,
    is_up: bool,
    is_empty: bool,
    is_prepared: bool,
    /// The program must not start before this time.
    starts_at: Option<Instant>,
    /// The last status that the simulator has got.
    status: Status,
    actions: ActionState,
}

impl SimulatedHosts {
    fn remote(&self, node: NodeId) -> RemoteShell {
        RemoteShell {
            node,
            life: self.machines[node.index()].life,
            commands: self.commands.clone(),
            limit: self.command_limit,
        }
    }

    fn report_progress(&mut self, is_busy: bool) {
        if std::mem::replace(&mut self.progress, (self.handled, is_busy)) != self.progress {
            Notice::Progress { handled: self.handled, is_busy }.send();
        }
    }
}

impl Hosts for SimulatedHosts {
    const IS_SIMULATED: bool = true;

    fn host(&self, node: NodeId) -> Ipv4Addr {
        match address_of(node.0 as u8) {
            IpAddr::V4(address) if !self.shares_loopback => address,
            _ => Ipv4Addr::LOCALHOST,
        }
    }

    fn public_port(&self, port: u16) -> u16 {
        port
    }

    fn kernel(&self) -> KernelVersion {
        self.kernel
    }

    fn folder(&self, _: NodeId) -> PathBuf {
        FOLDER.into()
    }

    fn backup_path(&self, number: usize) -> PathBuf {
        Path::new(BACKUP_FOLDER).join(format!("backup-{}", number + 1))
    }

    fn shell(&self, node: NodeId) -> Shell {
        Shell::Simulated(self.remote(node))
    }

    fn last_output(&self, node: NodeId) -> String {
        output_mark(node)
    }

    fn create_folder(&mut self, node: NodeId) -> Result<bool> {
        Ok(std::mem::take(&mut self.machines[node.index()].is_empty))
    }

    fn keeps_preparation(&self, node: NodeId) -> bool {
        self.machines[node.index()].is_prepared
    }

    async fn copy_prepared(&self, node: NodeId, prepare: &[String]) -> Result<()> {
        self.remote(node).send(Request::CopyPrepared(with_path(prepare)));
        Ok(())
    }

    fn launch(&mut self, node: NodeId, launch: Launch) -> Result<()> {
        let remote = self.remote(node);
        if launch.has_new_files {
            // As in real time, a power loss takes only what the node's own programs have not synced.
            remote.send(Request::SyncFiles);
        }
        let sidecar = launch.sidecar.as_deref().map(with_path);
        remote.send(Request::Launch { program: with_path(&launch.program), sidecar });
        Ok(())
    }

    fn note_listening(&mut self, node: NodeId, port: u16) {
        self.remote(node).send(Request::Listens(port));
    }

    /// The judge runs outside of the simulation, and gets the simulator's record. No simulated time passes.
    fn is_rejected_by_judge(&self, _: RunSoFar<'_>, operations: &[usize]) -> bool {
        Notice::AsksJudge(operations.to_vec()).send();
        self.rejections.as_ref().is_some_and(|answers| answers.recv() == Ok(true))
    }

    fn publish(&mut self, change: Change<'_>) {
        match change {
            Change::Invoked(operation, id, node, op) => {
                self.open.insert(operation, None);
                let op = op.to_string();
                Notice::Invoked {
                    operation,
                    client: id.client.0,
                    number: id.number,
                    node: node.0,
                    op,
                }
                .send();
            }
            Change::Answered(operation, answer) => {
                self.open.entry(operation).and_modify(|open| *open = Some(answer));
            }
            Change::Moment(at) => Notice::Moment(at.order).send(),
            Change::Scrape(node, scrape) => Notice::Scrape(node.0, scrape.clone()).send(),
            Change::Elected(node, group, term) => {
                Notice::Elected { node: node.0, group, term }.send();
            }
            Change::GroupRole(node, group, role) => {
                let (life, role) = (self.machines[node.index()].life, (role.leads(), role.term));
                Notice::GroupRole { node: node.0, life, group, role }.send();
            }
            Change::Waiting(text) => Notice::Waiting(text.to_owned()).send(),
            Change::UnusedPort(node) => Notice::UnusedPort(node.0).send(),
            Change::SeeksServing => Notice::SeeksServing.send(),
            Change::Serving(nodes) => Notice::Serving(nodes.iter().map(|it| it.0).collect()).send(),
            Change::Action(name, error) => {
                Notice::ActionEnded(name.to_owned(), error.map(str::to_owned)).send();
            }
            Change::Start(node) => Notice::Start(node.0).send(),
            Change::Blocked => self.report_progress(true),
        }
    }
}

/// The program of the operator's machine.
pub(in crate::processes) fn main(workload: &'static ErasedWorkload) {
    let start: Start = decode(&guest::receive());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a simulated machine has all that a runtime needs").block_on(async {
        let mut cluster = match SimulatedCluster::connect(&start, workload) {
            Ok(cluster) => cluster,
            Err(error) => return Notice::Finished(Err(error.into())).send(),
        };
        let result = cluster.run().await;
        cluster.report();
        Notice::Finished(result.map(Box::new).map_err(Into::into)).send();
        // The last test commands may need nodes that have to start again, and a node may keep dying.
        let goes_on = cluster.system.tests().is_some() || cluster.system.has_restarts();
        while goes_on && cluster.serve().await.is_ok() {}
        // The simulator ends this machine.
        std::future::pending::<()>().await;
    });
}

fn write_script(path: &Path, text: &str) -> Result<()> {
    let mut options = std::fs::File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o755);
    options.write(true).create_new(true).open(path)?.write_all(text.as_bytes())
}

impl SimulatedCluster {
    /// A cluster whose machines have not started.
    fn of_source(
        source: &Source,
        workload: &'static ErasedWorkload,
        kernel: u8,
        header: &Schedule<AnyOp>,
    ) -> Result<Self> {
        let system =
            Topology::from_source(source).map_err(|error| Error::other(error.to_string()))?;
        system.verify_role_sizes(header.nodes).map_err(|error| Error::other(error.to_string()))?;
        let machine = |_| RemoteMachine { is_up: true, is_empty: true, ..RemoteMachine::default() };
        let hosts = SimulatedHosts {
            machines: (0..header.nodes).map(machine).collect(),
            shares_loopback: system.network == NetworkKind::Proxy,
            kernel: KernelVersion::from_byte(kernel),
            command_limit: system.command_limit(),
            commands: Commands::default(),
            rejections: None,
            stages: VecDeque::new(),
            handled: 0,
            is_starting: false,
            compares_data: true,
            progress: (0, false),
            open: BTreeMap::new(),
        };
        let ports = |node| {
            let own = system.spec_of(NodeId(node));
            let ports = server_ports(node as u8).take(3 + own.named_ports.len());
            let ports = Ports::new(&ports.collect::<Vec<u16>>());
            Ports { clients: own.port.unwrap_or(ports.clients), ..ports }
        };
        let ports = (1..=header.nodes).map(ports).collect();
        Ok(ProcessCluster::new(&Arc::new(system), workload, hosts, ports, header))
    }

    /// A cluster that gets the messages of the simulator.
    fn connect(start: &Start, workload: &'static ErasedWorkload) -> Result<Self> {
        std::env::set_current_dir(&start.directory)
            .map_err(|error| Error::other(format!("cannot enter {}: {error}", start.directory)))?;
        let Start { client_timeout, settle, .. } = *start;
        let timing = Timing { client_timeout, settle, ..Timing::DEFAULT };
        let schedule = Schedule { timing, ..Schedule::new(start.nodes) };
        let mut cluster = Self::of_source(&start.source, workload, start.kernel, &schedule)?;
        cluster.set_up.begins_unformed = start.is_unformed;
        cluster.set_up.skips_write = start.skips_write;
        cluster.set_up.unused_ports = start.unused_ports.iter().copied().map(NodeId).collect();
        cluster.backups.restored =
            start.backup.map(|(number, node)| (cluster.hosts.backup_path(number), NodeId(node)));
        cluster.set_up.first_serving =
            start.serving.as_ref().map(|all| all.iter().copied().map(NodeId).collect());
        let (sender, commands) = (cluster.sender.clone(), cluster.hosts.commands.clone());
        let (answers, rejections) = mpsc::channel();
        cluster.hosts.rejections = Some(rejections);
        let clients = cluster.clients.clone();
        std::thread::Builder::new().spawn(move || {
            loop {
                match decode(&guest::receive()) {
                    // Ignore errors: the cluster stays until the machine ends.
                    ToOperator::Order(order) => _ = sender.send(ClusterEvent::Ordered(order)),
                    ToOperator::Ended(job, result) => commands.end(job, result),
                    ToOperator::Judged { is_rejected } => _ = answers.send(is_rejected),
                    ToOperator::ReplyReplaced => clients.note_replaced_reply(),
                }
            }
        })?;
        Ok(cluster)
    }

    fn parse(&self, op: &str) -> Result<AnyOp> {
        (self.workload.parse)(op).map_err(Error::other)
    }

    async fn run(&mut self) -> Result<Findings> {
        self.set_up().await?;
        self.announce_tests()?;
        self.report();
        Notice::Formed.send();
        let mut backups = Vec::new();
        while !self.is_over() {
            match self.hosts.stages.pop_front() {
                None => self.serve().await?,
                Some(Stage::Steps { tries_digest, samples_metrics }) => {
                    self.begin_steps(tries_digest, samples_metrics).await?;
                }
                Some(Stage::Recover) => {
                    self.end_writers();
                    self.finish_upgrade_jobs().await?;
                    recover(self).await?;
                    let is_ready = |node: &NodeId| self.state.node(*node).is_ready;
                    Notice::Recovered(self.present().filter(is_ready).map(|it| it.0).collect())
                        .send();
                }
                Some(Stage::Quiesce { idle, .. }) if !self.system.has_client() => {
                    self.settle_without_clients(idle).await?;
                    break;
                }
                Some(Stage::Quiesce { idle, compares_data }) => {
                    (self.state.idle, self.hosts.compares_data) = (idle, compares_data);
                    self.end_writers();
                    self.finish_upgrade_jobs().await?;
                    quiesce(self).await?;
                    if self.state.recorder.trace.remarks.violation.is_none() {
                        backups = self.complete_backups().await?;
                    }
                    break;
                }
                Some(Stage::Read(reads)) => {
                    let reads = reads.iter().map(|read| self.parse(read));
                    self.read_all(&reads.collect::<Result<Vec<AnyOp>>>()?).await?;
                    break;
                }
            }
        }
        let backups = backups.into_iter().map(|(number, node, began, ended)| CompleteBackup {
            number,
            node: node.0,
            began: began.order,
            ended: ended.order,
            reads: self.reads_of_backup(node).iter().map(ToString::to_string).collect(),
        });

        let mut findings = Findings::new(&self.state.recorder.trace, backups.collect());
        findings.healthy_nodes = self.healthy_nodes;
        Ok(findings)
    }

    /// Tells the simulator the words of each test command, and writes the files of built-in ones.
    fn announce_tests(&self) -> Result<()> {
        let Some(tests) = self.system.tests() else { return Ok(()) };
        for (name, text) in &tests.built_in {
            std::fs::create_dir_all(tests.folder())?;
            write_script(&tests.folder().join(name), text)?;
        }
        let mut nodes = self.nodes_with_clients();
        if nodes.is_empty() {
            nodes.extend(self.state.ids());
        }
        let addresses: Vec<String> =
            nodes.iter().map(|it| self.client_address(*it).to_string()).collect();
        let mut prefix = vec!["env".to_owned(), format!("SCHISM_NODES={}", addresses.join(","))];
        prefix.extend(self.system.test_variables.iter().flat_map(|it| self.fill(it, nodes[0])));
        Notice::Tests { prefix, folder: tests.folder().display().to_string() }.send();
        Ok(())
    }

    async fn settle_without_clients(&mut self, idle: Option<Duration>) -> Result<()> {
        self.finish_upgrade_jobs().await?;
        quiesce_without_clients(self).await?;
        let is_watched = self.system.has_services();
        if let Some(idle) = idle.or(is_watched.then_some(LATE_EXIT_WATCH)) {
            run_for(self, idle).await?;
            self.await_restarts().await?;
        }
        if !self.is_over() {
            self.judge_health().await?;
        }
        if !self.is_over() && self.state.nodes.iter().all(NodeState::is_settled) {
            self.state.recorder.trace.data_digests = self.compare_data().await?;
            self.compare_members().await?;
        }
        if !self.is_over() && self.state.nodes.iter().all(NodeState::is_settled) {
            let (lagging, disagreeing) = (Vec::new(), Vec::new());
            let end = End::Settled { node: NodeId(1), lagging, disagreeing, unanswered_read: None };
            self.state.recorder.end(end);
        }
        Ok(())
    }

    /// Gives the jobs of an upgrade the settle time to succeed.
    async fn finish_upgrade_jobs(&mut self) -> Result<()> {
        if self.has_wanted_job() {
            self.reset_job_attempts();
            let deadline = Instant::now() + self.state.timing.settle;
            while self.has_wanted_job() && Instant::now() < deadline {
                self.serve().await?;
            }
            self.judge_upgrade_jobs();
        }
        Ok(())
    }

    /// Faults go on while a node starts, so the operator repeats a start that fails before they have ended.
    async fn try_start(&mut self, node: NodeId) -> Result<()> {
        match self.start_program(node).await {
            Err(error) if self.state.quiesced_at.is_none() || is_cut_short(&error) => {
                self.state.record_event(Some(node), EventKind::Note(error.to_string()));
                self.hosts.machines[node.index()].starts_at = Some(self.next_start(node));
                Ok(())
            }
            result => result,
        }
    }

    /// When a node starts again that has just failed. A start is costly, and the settle time may have minutes.
    fn next_start(&self, node: NodeId) -> Instant {
        let settle = self.state.timing.settle;
        let doublings = self.state.node(node).late_exits.saturating_sub(PROMPT_STARTS);
        let grown = START_PAUSE.saturating_mul(2_u32.saturating_pow(doublings));
        // The pause shrinks again, so that the node can use all of the settle time.
        let left =
            self.state.quiesced_at.and_then(|at| settle.checked_sub(self.state.now().since(at)));
        let pause = grown.min(settle / PAUSE_PARTS).min(left.map_or(settle, |left| left / 2));
        Instant::now() + pause.max(START_PAUSE)
    }

    async fn begin_steps(&mut self, tries_digest: bool, samples_metrics: bool) -> Result<()> {
        if samples_metrics && self.system.specs().any(|part| part.monitoring.metrics.is_some()) {
            self.start_monitor().await?;
        }
        if tries_digest {
            self.try_digest().await?;
        }
        self.state.begin_record();
        self.report();
        Notice::Begun.send();
        self.start_writers();
        Ok(())
    }

    /// Starts the programs whose machines wait for that, and handles an event.
    async fn serve(&mut self) -> Result<()> {
        match self.state.ids().find(|node| self.is_due(*node)) {
            Some(node) => Backend::start(self, node).await,
            None => self.wait(Instant::now() + POLL).await,
        }
    }

    /// Whether the program of a node is to start now.
    fn is_due(&self, node: NodeId) -> bool {
        let machine = &self.hosts.machines[node.index()];
        let state = self.state.node(node);
        machine.is_up
            && !state.is_up
            && !state.is_paused
            && !self.is_outside(node)
            && !self.awaits_job(node)
            && machine.starts_at.is_none_or(|at| at <= Instant::now())
    }

    fn obey(&mut self, order: Order) -> Result<()> {
        self.hosts.handled += 1;
        if !matches!(order, Order::Request { .. } | Order::BackUp { .. } | Order::Pad(_)) {
            self.last_change.send_replace(Instant::now());
        }
        match order {
            Order::Fault => {}
            Order::ListMembers(node) => self.report_members(NodeId(node)),
            Order::Pad(bytes) => self.sessions.value_size = bytes,
            Order::Up { node, life, is_empty, is_prepared } => {
                let machine = &mut self.hosts.machines[NodeId(node).index()];
                (machine.life, machine.is_up, machine.is_empty) = (life, true, is_empty);
                machine.is_prepared = is_prepared;
                self.nodes[NodeId(node).index()].member.is_wanted = true;
            }
            Order::Down { node, has_exited } => {
                // A supervisor has delays of its own.
                let is_supervised = self.spec_of(NodeId(node)).restart.is_some();
                let is_repeated = has_exited && !is_supervised && self.state.quiesced_at.is_some();
                let starts_at = is_repeated.then(|| self.next_start(NodeId(node)));
                let machine = &mut self.hosts.machines[NodeId(node).index()];
                (machine.is_up, machine.starts_at) = (false, starts_at);
                self.record_end(
                    NodeId(node),
                    if has_exited { DownCause::Exit } else { DownCause::Crash },
                );
            }
            Order::Paused { node, is_paused } => {
                self.state.nodes[NodeId(node).index()].is_paused = is_paused;
            }
            Order::Request { client, node, op } => {
                self.send_request(None, ClientId(client), NodeId(node), self.parse(&op)?);
            }
            Order::BackUp { node } => {
                if let Err(reason) = self.begin_backup(NodeId(node)) {
                    Notice::Note(Some(node), format!("no backup was taken: {reason}")).send();
                }
            }
            Order::Version { node, is_upgraded } => {
                self.nodes[NodeId(node).index()].will_be_upgraded = is_upgraded;
            }
            Order::Leadership { node, leader, term } => {
                self.take_leadership(NodeId(node), leader.map(NodeId), term);
            }
            Order::Act { node, name } => self.begin_action(NodeId(node), &name),
            Order::Undo { node, name } => self.undo_actions(NodeId(node), Some(&name)),
            Order::Follow(instruction) => self.follow_instruction(instruction),
            Order::UndoAll => self.undo_all_actions(),
            Order::Killed(node) => self.note_killed(NodeId(node)),
            Order::Enter(stage) => self.hosts.stages.push_back(stage),
        }
        Ok(())
    }

    /// Sends the simulator what has changed in the operator's record.
    fn report(&mut self) {
        for node in self.state.ids() {
            let (state, actions) = (self.state.node(node), self.action_state(node));
            let machine = &mut self.hosts.machines[node.index()];
            if machine.actions != actions {
                machine.actions = actions.clone();
                Notice::ActionState(node.0, actions).send();
            }
            let status = Status {
                life: machine.life,
                is_ready: state.is_ready,
                role: (state.role != Role::NONE).then(|| (state.role.leads(), state.role.term)),
                leader: state.view.leader.map(|leader| leader.0),
            };
            if std::mem::replace(&mut machine.status, status) != status {
                Notice::Status { node: node.0, status }.send();
            }
        }
        let recorder = &mut self.state.recorder;
        self.hosts.open.retain(|&operation, answer| {
            let Some(outcome) = recorder.outcome(operation) else { return true };
            let trace = &recorder.trace;
            let error = trace.remarks.clients.errors.iter().rfind(|(other, _)| *other == operation);
            let exchanges =
                trace.remarks.clients.exchanges.iter().filter(|(other, _)| *other == operation);
            let exchanges = exchanges
                .map(|(_, it)| (it.order, it.node.0, it.sent.clone(), it.received.clone()));
            Notice::Completed {
                exchanges: exchanges.collect(),
                operation,
                node: trace.history.operations[operation].node.map_or(1, |node| node.0),
                outcome: Answer::new(outcome, answer.take()),
                error: error.map(|(_, error)| OperationError(error.clone())),
            }
            .send();
            false
        });
        // The final reads need their errors.
        if self.state.quiesced_at.is_none() {
            recorder.trace.remarks.clients.errors.clear();
        }
        recorder.trace.remarks.clients.exchanges.clear();
        for record in recorder.trace.events.drain(..) {
            if let EventKind::Note(text) = record.kind {
                Notice::Note(record.node.map(|node| node.0), text).send();
            }
        }
        let is_busy = self.is_busy()
            || self.hosts.is_starting
            || self.state.ids().any(|node| self.is_due(node));
        self.hosts.report_progress(is_busy);
    }
}

impl Backend for SimulatedCluster {
    type Node = AnyNode;

    fn state(&self) -> &ClusterState<Self::Node> {
        &self.state
    }

    fn state_mut(&mut self) -> &mut ClusterState<Self::Node> {
        &mut self.state
    }

    async fn wait(&mut self, deadline: Instant) -> Result<()> {
        self.report();
        if let Some(order) = self.handle_next_event(deadline.min(Instant::now() + POLL)).await? {
            self.obey(order)?;
        }
        self.update_nodes();
        self.operate().await?;
        for node in self.state.ids().filter(|node| self.nodes[node.index()].member.take_kill()) {
            Notice::Kill(node.0).send();
        }
        // These are due in each stage, also in the set-up and between the final reads.
        let restarted = self.state.ids().find(|it| self.is_restarting(*it) && self.is_due(*it));
        if let Some(node) = restarted.filter(|_| !self.is_busy()) {
            self.try_start(node).await?;
        }
        self.supervise_hosted_roles()?;
        if let Some(job) = self.due_job(|node| self.hosts.machines[node.index()].is_up) {
            self.run_upgrade_job(job).await;
        }
        self.report();
        Ok(())
    }

    async fn before_probe(&mut self) -> Result<()> {
        self.judge_health().await
    }

    /// The simulator finds out whether they keep dying.
    async fn await_restarts(&mut self) -> Result<()> {
        let mut deadline = None;
        while self.state.ids().any(|node| self.is_restarting(node)) && !self.is_over() {
            let limit = watch_limit(&self.system, self.state.timing.settle);
            if Instant::now() >= *deadline.get_or_insert(Instant::now() + limit) {
                break;
            }
            self.serve().await?;
        }
        Ok(())
    }

    fn send(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: AnyOp,
    ) -> Result<usize> {
        Ok(self.send_request(step, client, node, op))
    }

    fn is_busy(&self) -> bool {
        self.is_promoting()
    }

    async fn is_starting(&self, node: NodeId) -> bool {
        self.may_be_starting(node).await
    }

    fn last_obstacle(&self, node: NodeId) -> Option<String> {
        Some(self.nodes[node.index()].obstacle.clone()).filter(|text| !text.is_empty())
    }

    fn start_obstacle(&self, node: NodeId) -> Option<String> {
        self.nodes[node.index()].member.obstacle()
    }

    fn unfinished_action(&self, has_written: bool) -> Option<String> {
        self.action_doubt(has_written)
    }

    fn end_own_faults(&mut self, _: Option<usize>) -> Result<()> {
        self.undo_all_actions();
        Ok(())
    }

    fn server(&self, turn: usize) -> Option<NodeId> {
        self.choose_server(turn)
    }

    async fn start(&mut self, node: NodeId) -> Result<()> {
        if !self.is_due(node) {
            return Ok(());
        }
        self.hosts.is_starting = true;
        self.operate().await?;
        self.wait_for_failover().await?;
        let result = if self.is_due(node) { self.try_start(node).await } else { Ok(()) };
        self.hosts.is_starting = false;
        result
    }

    async fn end(&mut self, node: NodeId, _: DownCause) -> Result<()> {
        unreachable!("only the simulator ends {node}")
    }

    fn apply_links(&mut self) {}

    async fn inspect_data(&mut self, _: usize) -> Result<Option<usize>> {
        if self.hosts.compares_data {
            self.inspect_replicas().await?;
        }
        Ok(None)
    }
}
