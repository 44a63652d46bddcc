//! A cluster of processes: starts and ends them, plays the operator who replaces a leader that is down,
//! and records what clients see.

use super::Process;
use super::client::{Clients, Connection, Endpoint, Leadership};
use super::links::{LinkSetting, Links};
use super::machine::{Machine, fault_that_needs_library, unpack_library};
use super::program::{Launcher, Program, start_together};
use super::runner::new_folder_in;
use super::system::{Failover, System};
use super::template::{Template, Values};
use super::watchdog::Watchdog;
use crate::Task;
use crate::real_time::backend::{Backend, FinalState, StepEffect};
use crate::real_time::quiesce::PROBE_PAUSE;
use crate::real_time::state::{ClusterState, DownCause};
use schism::fault::{Fault, LinkFault};
use schism::fault_timeline::recorder::ObservedCluster;
use schism::history::Outcome;
use schism::spec::kv::{Answer, Op, PutGet};
use schism::trace::{EventKind, Trace};
use schism::{ClientId, NodeId, Role, Schedule};
use std::collections::BTreeMap;
use std::io::{Error, Result};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

mod backup;
mod machine_faults;
mod observer;
mod quiesce;
mod writers;

use backup::Backup;
use observer::Observer;
use writers::Writers;

/// The folder of a new node after its preparation. Dropping this deletes it.
pub(super) struct PreparedFolder {
    folder: PathBuf,
    _watchdog: Watchdog,
}

impl PreparedFolder {
    /// Creates an empty folder beside that of a cluster.
    fn create(node_folder: &Path) -> Result<PreparedFolder> {
        let parent = node_folder.parent().and_then(Path::parent).unwrap_or(Path::new("/tmp"));
        let mut watchdog = Watchdog::start()?;
        let folder = new_folder_in(parent);
        watchdog.create_folder(&folder)?;
        Ok(PreparedFolder { folder, _watchdog: watchdog })
    }
}

/// A running cluster.
pub(super) struct ProcessCluster {
    system: Arc<System>,
    prepared: Arc<OnceLock<PreparedFolder>>,
    launcher: Launcher,
    folder: PathBuf,
    nodes: Vec<ProcessNode>,
    links: Links,
    state: ClusterState<Process>,
    /// The leader that the operator has chosen, if the system leaves that to an operator.
    leader: watch::Sender<Option<NodeId>>,
    /// Number of leaders so far.
    term: u64,
    idle_connections: BTreeMap<(ClientId, NodeId), Box<Connection>>,
    /// The clients that write without a pause until all faults have ended.
    writers: Option<Writers>,
    /// The backup from which the cluster has its first data, if it has any.
    begins_with: Option<PathBuf>,
    /// The backups that were taken.
    backups: Vec<Backup>,
    /// Why a backup failed that no fault disturbed.
    backup_error: Option<String>,
    sender: UnboundedSender<ClusterEvent>,
    events: UnboundedReceiver<ClusterEvent>,
    /// Dropped last, after all programs have been ended in order.
    watchdog: Watchdog,
}

struct ProcessNode {
    program: Option<Program>,
    machine: Machine,
    ports: Ports,
    /// Whether the node leads, if the system elects its leaders itself, and in which term.
    elected: Option<u64>,
    /// Which leader the node follows, by its own report.
    leadership: Leadership,
    /// Finds out when the node is ready, and whether it leads.
    observer: Option<Task>,
}

impl System {
    /// The ports at which other nodes reach this one: that of its program, and that of its sidecar if it
    /// has one.
    fn ports_for_nodes(&self, ports: &Ports) -> Vec<u16> {
        let program = if self.start.mentions("peer_port") { ports.peers } else { ports.clients };
        [program].into_iter().chain(self.sidecar.as_ref().map(|_| ports.sidecar)).collect()
    }
}

/// The ports at which a node listens.
#[derive(Clone, Copy)]
struct Ports {
    clients: u16,
    peers: u16,
    sidecar: u16,
}

enum ClusterEvent {
    Answered {
        operation: usize,
        outcome: Outcome<Answer>,
        from: (ClientId, NodeId),
        connection: Option<Box<Connection>>,
    },
    Ready(NodeId, u32),
    Leadership(NodeId, u32, Leadership),
    /// The command of the backup with this index has ended, with this error if it failed.
    BackedUp(usize, Option<String>),
}

/// How long nodes may take to start before a run.
const START_MAX: Duration = Duration::from_secs(60);
/// Time between two questions whether a node is ready.
const READY_POLL: Duration = Duration::from_millis(5);

impl ProcessCluster {
    /// Starts a new cluster in this folder, with the data of a backup if there is one, and waits until
    /// all nodes are ready.
    ///
    /// # Errors
    /// A program cannot be started, or a node is not ready in time.
    pub(super) async fn start(
        (system, prepared): (Arc<System>, Arc<OnceLock<PreparedFolder>>),
        folder: &Path,
        schedule: &Schedule<Op>,
        begins_with: Option<PathBuf>,
    ) -> Result<ProcessCluster> {
        let mut watchdog = Watchdog::start()?;
        watchdog.create_folder(folder)?;
        let ports = free_ports(schedule.nodes as usize)?;
        let listened = ports.iter().map(|ports| system.ports_for_nodes(ports));
        let links = Links::new(system.network, &listened.collect::<Vec<_>>()).await?;
        let (sender, events) = unbounded_channel();
        let launcher = Launcher::new(system.program_path(), system.user.as_deref())?;
        let library = fault_that_needs_library(&schedule.claim)
            .map(|_| unpack_library(&launcher, &mut watchdog))
            .transpose()?;
        let node = |(node, ports)| {
            Ok(ProcessNode {
                program: None,
                machine: Machine::new(
                    folder,
                    NodeId::from_index(node),
                    &schedule.claim,
                    library.clone(),
                )?,
                ports,
                elected: None,
                leadership: Leadership::default(),
                observer: None,
            })
        };
        launcher.give(folder)?;
        let mut cluster = ProcessCluster {
            prepared,
            launcher,
            folder: folder.to_owned(),
            nodes: ports.into_iter().enumerate().map(node).collect::<Result<_>>()?,
            links,
            state: ClusterState::new(schedule),
            leader: watch::Sender::new(None),
            term: 0,
            idle_connections: BTreeMap::new(),
            writers: None,
            begins_with,
            backups: Vec::new(),
            backup_error: None,
            sender,
            events,
            watchdog,
            system,
        };
        cluster.start_all().await?;
        Ok(cluster)
    }

    /// Starts the nodes, and waits until all are ready.
    async fn start_all(&mut self) -> Result<()> {
        // Followers need their leader to start. Nodes that elect one start faster if they can reach
        // each other from the first moment on, instead of waiting for a second attempt.
        if self.system.failover.is_some() {
            self.links.accept_connections();
        }
        let all: Vec<NodeId> = self.state.ids().collect();
        for node in all {
            self.start_program(node).await?;
            // The first one leads, and the others may need it to start.
            if self.system.failover.is_some() && *self.leader.borrow() == Some(node) {
                self.wait_until_ready(Instant::now() + START_MAX, &[node]).await?;
            }
        }
        if matches!(self.links, Links::Proxy(_)) {
            self.wait_for_ports(Instant::now() + START_MAX).await;
        }
        self.links.accept_connections();
        let all: Vec<NodeId> = self.state.ids().collect();
        self.wait_until_ready(Instant::now() + START_MAX, &all).await?;
        self.wait_for_leader(Instant::now() + START_MAX).await?;
        self.state.begin_run();
        Ok(())
    }

    fn node_folder(&self, node: NodeId) -> PathBuf {
        self.folder.join(node.to_string())
    }

    /// The output of a node.
    fn log_file(&self, node: NodeId) -> PathBuf {
        self.folder.join(format!("{node}.log"))
    }

    /// Fills in a command for a node. `{follower}` is empty if the node leads.
    fn fill(&self, template: &Template, node: NodeId) -> Vec<String> {
        let leader = *self.leader.borrow();
        let failover = self.system.failover.as_ref();
        let follower = failover.and_then(|failover| failover.follower.as_ref());
        template.fill(
            &Values(&|name| self.value(name, node)),
            follower.filter(|_| leader != Some(node)),
        )
    }

    fn value(&self, name: &str, node: NodeId) -> String {
        let ports = self.nodes[node.index()].ports;
        match name {
            "id" => node.0.to_string(),
            "port" => ports.clients.to_string(),
            "peer_port" => ports.peers.to_string(),
            "public_port" => self.public_port(node).to_string(),
            "sidecar_port" => ports.sidecar.to_string(),
            "public_sidecar_port" => self.links.public_port(ports.sidecar).to_string(),
            "dir" => self.node_folder(node).display().to_string(),
            "nodes" => self.nodes.len().to_string(),
            "host" => self.links.host(node).to_string(),
            "leader_port" => self.public_port(self.current_leader()).to_string(),
            "leader_host" => self.links.host(self.current_leader()).to_string(),
            "members" => {
                let member = |node| {
                    let member = self.system.member.as_ref()?;
                    Some(member.fill(&Values(&|name| self.value(name, node)), None).join(" "))
                };
                self.state.ids().filter_map(member).collect::<Vec<String>>().join(",")
            }
            _ => String::new(),
        }
    }

    /// The leader, or the first node if there is none.
    fn current_leader(&self) -> NodeId {
        let elected = || self.state.ids().find(|node| self.nodes[node.index()].elected.is_some());
        self.leader.borrow().or_else(elected).unwrap_or(NodeId(1))
    }

    /// The address of a node for clients.
    fn client_address(&self, node: NodeId) -> SocketAddr {
        SocketAddr::from((self.links.host(node), self.nodes[node.index()].ports.clients))
    }

    /// The command of a client of this node, if clients are commands.
    fn client_words(&self, node: NodeId) -> Vec<String> {
        let command = self.system.client.command();
        command.map(|command| self.fill(command, node)).unwrap_or_default()
    }

    fn clients(&self) -> Clients {
        let endpoint = |node| Endpoint {
            address: self.client_address(node),
            public_address: (self.links.host(node), self.public_port(node)).into(),
            command: self.client_words(node),
        };
        Clients::new(
            Arc::clone(&self.system),
            self.state.ids().map(endpoint).collect(),
            self.state.timing.client_timeout,
        )
    }

    /// The port at which the other nodes reach this one.
    fn public_port(&self, node: NodeId) -> u16 {
        self.links.public_port(self.system.ports_for_nodes(&self.nodes[node.index()].ports)[0])
    }

    async fn start_program(&mut self, node: NodeId) -> Result<()> {
        if self.nodes[node.index()].program.is_some() {
            return Ok(());
        }
        let folder = self.node_folder(node);
        let is_new = !folder.exists();
        std::fs::create_dir_all(&folder)?;
        self.launcher.give(&folder)?;
        let system = Arc::clone(&self.system);
        if let Some(failover) = &system.failover {
            if self.leader.borrow().is_none() {
                self.set_leader(Some(node));
            }
            if let Some(join) = failover.join.as_ref().filter(|_| !self.leads(node)) {
                self.launcher.run(&self.fill(join, node), &folder).await?;
            }
        }
        let needs_joining = system.failover.as_ref().is_some_and(|f| f.join.is_some());
        if is_new && (self.leads(node) || !needs_joining) {
            if let Some(prepare) = &system.prepare {
                self.prepare_folder(prepare, node, &folder).await?;
            }
            self.restore(node, &folder).await?;
        }
        let mut words = self.fill(&system.start, node);
        if let Some(sidecar) = &system.sidecar {
            words = start_together(&words, &self.fill(sidecar, node));
        }
        let log = self.log_file(node);
        let files = (&*folder, &*log);
        let launcher = self.nodes[node.index()].machine.launcher(&self.launcher);
        let launcher = launcher.in_namespace(self.links.namespace(node));
        let mut program = Program::start(&launcher, &words, files, &mut self.watchdog)?;
        self.links.set_process(node, Some(program.id()));
        program.begin()?;
        let observer = Task::spawn(self.observer(node).run());
        let state = &mut self.nodes[node.index()];
        state.observer = Some(observer);
        state.program = Some(program);
        self.state.node_started(node);
        self.update_nodes();
        Ok(())
    }

    /// Fills the folder of a new node. If the command is the same for all nodes, it runs only once, and
    /// its result is copied.
    async fn prepare_folder(&self, prepare: &Template, node: NodeId, folder: &Path) -> Result<()> {
        let copy = |from: &Path, to: &Path| {
            let words = ["cp", "-a", &format!("{}/.", from.display()), &to.display().to_string()];
            words.map(str::to_owned)
        };
        if let Some(prepared) = self.prepared.get() {
            return self.launcher.run(&copy(&prepared.folder, folder), folder).await.map(|_| ());
        }
        self.launcher.run(&self.fill(prepare, node), folder).await?;
        if prepare.is_constant() {
            let prepared = PreparedFolder::create(folder)?;
            self.launcher.give(&prepared.folder)?;
            self.launcher.run(&copy(folder, &prepared.folder), folder).await?;
            // Another case may have been faster.
            let _ = self.prepared.set(prepared);
        }
        Ok(())
    }

    fn observer(&self, node: NodeId) -> Observer {
        let fill = |template: &Option<Template>| {
            template.as_ref().map(|template| self.fill(template, node))
        };
        Observer {
            node,
            incarnation: self.state.nodes[node.index()].incarnation,
            ready: fill(&self.system.ready),
            leads: fill(&self.system.leads),
            folder: self.node_folder(node),
            addresses: self.state.ids().map(|node| self.client_address(node)).collect(),
            clients: self.clients(),
            leader: self.leader.subscribe(),
            timeout: self.state.timing.client_timeout,
            system: Arc::clone(&self.system),
            launcher: self.launcher.clone(),
            sender: self.sender.clone(),
        }
    }

    /// Whether the operator has made this node the leader.
    fn leads(&self, node: NodeId) -> bool {
        *self.leader.borrow() == Some(node)
    }

    fn set_leader(&mut self, leader: Option<NodeId>) {
        self.term += u64::from(leader.is_some());
        self.leader.send_replace(leader);
    }

    /// Ends a node. If it led, the operator replaces it.
    async fn take_down(&mut self, node: NodeId, cause: DownCause) -> Result<()> {
        let state = &mut self.nodes[node.index()];
        let Some(program) = state.program.take() else { return Ok(()) };
        state.observer = None;
        (state.elected, state.leadership) = (None, Leadership::default());
        state.machine.end_process_faults();
        if cause != DownCause::Stop {
            program.kill(&mut self.watchdog).await?;
        } else if !program.stop(&mut self.watchdog).await? {
            let note = "did not stop in time, and was killed".to_owned();
            self.state.record_event(Some(node), EventKind::Note(note));
        }
        if let DownCause::PowerLoss { kept_percent } = cause {
            self.nodes[node.index()]
                .machine
                .lose_power(kept_percent, &mut self.state.recorder.trace.remarks)?;
            self.launcher.give(&self.node_folder(node))?;
        }
        self.links.set_process(node, None);
        self.idle_connections.retain(|(_, other), _| *other != node);
        self.state.node_ended(node, cause);
        if self.leads(node) {
            self.replace_leader().await?;
        }
        self.update_nodes();
        Ok(())
    }

    /// Makes the most advanced of the other nodes the leader, as an operator would.
    async fn replace_leader(&mut self) -> Result<()> {
        let system = Arc::clone(&self.system);
        let Some(failover) = &system.failover else { return Ok(()) };
        let mut best: Option<(u64, NodeId)> = None;
        for node in self.state.ids() {
            let state = self.state.node(node);
            if state.is_paused || !state.is_ready {
                continue;
            }
            let progress = self.progress(failover, node).await;
            if best.is_none_or(|(most, _)| progress > most) {
                best = Some((progress, node));
            }
        }
        self.set_leader(None);
        let Some((_, leader)) = best else { return Ok(()) };
        let promote = self.fill(&failover.promote, leader);
        self.launcher.run(&promote, &self.node_folder(leader)).await?;
        self.set_leader(Some(leader));
        self.state.recorder.step_began = None;
        self.update_nodes();
        let Some(follow) = &failover.follow else { return Ok(()) };
        for node in self.state.ids().filter(|node| *node != leader) {
            if self.state.is_running(node) {
                let follow = self.fill(follow, node);
                self.launcher.run(&follow, &self.node_folder(node)).await?;
            }
        }
        Ok(())
    }

    /// How much of the data a node has, by its own report.
    async fn progress(&self, failover: &Failover, node: NodeId) -> u64 {
        let Some(progress) = &failover.progress else { return 0 };
        let output = self.launcher.run(&self.fill(progress, node), &self.node_folder(node)).await;
        let output = output.unwrap_or_default();
        let digits = output.split(|c: char| !c.is_ascii_digit()).rfind(|word| !word.is_empty());
        digits.and_then(|digits| digits.parse().ok()).unwrap_or(0)
    }

    /// Waits until each node listens for the others, or has ended. That is reported later, with its
    /// output.
    async fn wait_for_ports(&mut self, deadline: Instant) {
        for (id, node) in self.state.ids().zip(&mut self.nodes) {
            let host = self.links.host(id);
            for port in self.system.ports_for_nodes(&node.ports) {
                while tokio::net::TcpStream::connect((host, port)).await.is_err()
                    && !node.program.as_mut().is_none_or(Program::has_ended)
                    && Instant::now() < deadline
                {
                    sleep(READY_POLL).await;
                }
            }
        }
    }

    /// Waits until these nodes are ready.
    async fn wait_until_ready(&mut self, deadline: Instant, nodes: &[NodeId]) -> Result<()> {
        loop {
            let waiting = nodes.iter().find(|node| !self.state.nodes[node.index()].is_ready);
            let Some(node) = waiting.copied() else { return Ok(()) };
            let program = self.nodes[node.index()].program.as_mut();
            let ended = program.is_none_or(Program::has_ended);
            if ended || Instant::now() >= deadline {
                let what = if ended { "ended while it started" } else { "was not ready in time" };
                let log = last_lines(&self.log_file(node));
                return Err(Error::other(format!("{node} {what}; its last output:\n{log}")));
            }
            self.handle_next_event(deadline.min(Instant::now() + PROBE_PAUSE)).await;
        }
    }

    /// Waits until a node leads, if the system reports that.
    async fn wait_for_leader(&mut self, deadline: Instant) -> Result<()> {
        while self.system.elects_leaders() && self.state.ids().all(|node| !self.is_leader(node)) {
            if Instant::now() >= deadline {
                return Err(Error::other("no node became the leader in time"));
            }
            self.handle_next_event(deadline).await;
        }
        Ok(())
    }

    fn is_leader(&self, node: NodeId) -> bool {
        self.state.node(node).role.leads()
    }

    async fn handle_next_event(&mut self, deadline: Instant) {
        let event = tokio::select! {
            event = self.events.recv() => event,
            () = sleep_until(deadline) => None,
        };
        match event {
            Some(ClusterEvent::Answered { operation, outcome, from, connection }) => {
                let (_, node) = from;
                let now = self.state.now();
                self.state.recorder.complete_operation(operation, outcome, Some(node), now);
                if self.nodes[node.index()].program.is_some() {
                    self.idle_connections.extend(connection.map(|connection| (from, connection)));
                }
            }
            Some(ClusterEvent::Ready(node, incarnation))
                if self.state.node(node).incarnation == incarnation =>
            {
                self.state.node_ready(node);
                self.update_nodes();
            }
            Some(ClusterEvent::Leadership(node, incarnation, leadership))
                if self.state.node(node).incarnation == incarnation =>
            {
                let (leads, led) = (leadership.leads(), self.nodes[node.index()].elected.is_some());
                self.nodes[node.index()].leadership = leadership;
                if leads != led {
                    self.term += u64::from(leads);
                    self.nodes[node.index()].elected = leads.then_some(self.term);
                }
                self.update_nodes();
            }
            Some(ClusterEvent::BackedUp(number, error)) => self.end_backup(number, error),
            Some(ClusterEvent::Ready(..) | ClusterEvent::Leadership(..)) | None => {}
        }
    }

    /// The leader that a node follows, which can be itself.
    fn followed_leader(&self, node: NodeId) -> Option<NodeId> {
        let state = &self.nodes[node.index()];
        state.program.as_ref()?;
        if self.system.failover.is_some() {
            return self
                .leader
                .borrow()
                .filter(|leader| *leader == node || self.state.node(node).is_ready);
        }
        let leader = state.leadership.leader.as_ref()?;
        self.state
            .ids()
            .find(|other| self.nodes[other.index()].leadership.node.as_ref() == Some(leader))
    }

    /// Reports the role of each node to the state, and what the faults of its machine mean for the claim.
    fn update_nodes(&mut self) {
        for node in self.state.ids() {
            let (process, leader) = (&self.nodes[node.index()], self.followed_leader(node));
            let role = match process.elected {
                _ if process.program.is_none() || !self.system.has_leader() => Role::NONE,
                Some(term) => Role::leader(term),
                None if self.leads(node) => Role::leader(self.term),
                None => Role::follower(self.term),
            };
            let state = &mut self.state.nodes[node.index()];
            state.is_threatened = process.machine.threatens_program();
            (state.is_damaged, state.view.leader) = (process.machine.is_damaged, leader);
            self.state.set_role(node, role);
            self.state.record_status(node);
        }
        self.update_writers();
    }

    /// Ends all processes, and returns the record of the run.
    pub(super) async fn finish(mut self) -> Result<Trace<Process>> {
        self.end_programs().await?;
        self.links.verify()?;
        Ok(self.state.into_trace())
    }

    async fn end_programs(&mut self) -> Result<()> {
        for state in &mut self.nodes {
            state.observer = None;
            state.machine.end_process_faults();
            if let Some(program) = state.program.take() {
                program.kill(&mut self.watchdog).await?;
            }
        }
        Ok(())
    }
}

impl Backend for ProcessCluster {
    type Node = Process;

    fn state(&self) -> &ClusterState<Self::Node> {
        &self.state
    }

    fn state_mut(&mut self) -> &mut ClusterState<Self::Node> {
        &mut self.state
    }

    async fn wait(&mut self, deadline: Instant) -> Result<()> {
        let may_exit = self.nodes.iter().any(|node| node.machine.may_exit);
        let look = if may_exit { Instant::now() + PROBE_PAUSE } else { deadline };
        self.handle_next_event(deadline.min(look)).await;
        self.update_nodes();
        self.notice_exits().await
    }

    fn send(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: Op,
    ) -> Result<usize> {
        let now = self.state.now();
        let (operation, _) = self.state.recorder.record_request(step, client, node, op, now);
        if self.nodes[node.index()].program.is_none() {
            self.state.recorder.complete_operation(operation, Outcome::Refused, None, now);
            return Ok(operation);
        }
        let (clients, sender) = (self.clients(), self.sender.clone());
        let connection = self.idle_connections.remove(&(client, node));
        tokio::spawn(async move {
            let reply = clients.request::<PutGet>(node, connection.map(|c| *c), &op).await;
            let (outcome, connection) = (reply.outcome, reply.connection.map(Box::new));
            let from = (client, node);
            // Ignore errors: the receiver is only gone when the cluster ends.
            let _ = sender.send(ClusterEvent::Answered { operation, outcome, from, connection });
        });
        Ok(operation)
    }

    fn server(&self, turn: usize) -> Option<NodeId> {
        if self.system.requests_go_to_leader {
            // A leader that was replaced may not know it yet.
            let leaders = self.state.ids().filter(|node| self.is_leader(*node));
            return leaders.max_by_key(|node| self.state.role(*node).map(|role| role.term));
        }
        Some(NodeId::from_index(turn % self.nodes.len()))
    }

    async fn start(&mut self, node: NodeId) -> Result<()> {
        self.start_program(node).await
    }

    async fn end(&mut self, node: NodeId, cause: DownCause) -> Result<()> {
        self.take_down(node, cause).await
    }

    fn set_paused(&mut self, node: NodeId, paused: bool) {
        let process = &mut self.nodes[node.index()];
        process.machine.end_process_faults();
        if let Some(program) = &process.program {
            program.set_paused(paused);
        }
    }

    fn apply_links(&mut self) {
        self.links.change(|from, to, link| {
            *link =
                LinkSetting { is_cut: !self.state.delivers(from, to), ..LinkSetting::default() };
            for fault in self.state.link_faults(from, to) {
                match fault {
                    LinkFault::Late { by } => link.delay = by,
                    LinkFault::Loses { ratio } => link.loss = Some(ratio),
                    _ => {}
                }
            }
        });
    }

    fn supports(fault: &Fault) -> bool {
        match fault {
            Fault::Link { what, .. } => {
                matches!(what, LinkFault::Late { .. } | LinkFault::Loses { .. })
            }
            _ => true,
        }
    }

    fn apply_own_fault(&mut self, step: usize, fault: &Fault, nodes: &[NodeId]) -> StepEffect {
        let effect = match (fault, nodes) {
            (Fault::Backup { .. }, [node]) => self.begin_backup(*node),
            (Fault::Mend { .. }, [node]) => {
                let ended = self.end_machine_faults(*node);
                ended.map(|()| Some(*node)).map_err(|error| error.to_string())
            }
            (_, [node]) => self.begin_machine_fault(step, fault, *node),
            _ => Err("processes cannot have this fault".to_owned()),
        };
        self.update_nodes();
        effect
    }

    fn end_own_faults(&mut self, step: Option<usize>) -> Result<()> {
        match step {
            Some(step) => {
                self.nodes.iter_mut().try_for_each(|node| node.machine.end_fault(step))?
            }
            None => self.state.ids().try_for_each(|node| self.end_machine_faults(node))?,
        }
        self.update_nodes();
        Ok(())
    }

    async fn read_final_state(&mut self, _: usize) -> Result<FinalState> {
        self.read_data().await
    }
}

/// Finds ports that nobody uses at the moment.
fn free_ports(nodes: usize) -> Result<Vec<Ports>> {
    // All stay open until the last one is found, so that no port comes twice.
    let listeners: Vec<TcpListener> = (0..3 * nodes)
        .map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))
        .collect::<Result<_>>()?;
    let ports: Vec<u16> = listeners
        .iter()
        .map(|listener| Ok(listener.local_addr()?.port()))
        .collect::<Result<_>>()?;
    let node = |ports: &[u16]| Ports { clients: ports[0], peers: ports[1], sidecar: ports[2] };
    Ok(ports.chunks_exact(3).map(node).collect())
}

/// The last lines of a node's output.
pub(crate) fn last_lines(log: &Path) -> String {
    const LINES_MAX: usize = 5;
    let text = std::fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text).into_owned();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LINES_MAX)..].join("\n")
}
