//! The operator and the clients of a cluster whose nodes are programs: forms it, watches its nodes, replaces
//! leaders, and reads what is left. [`real`] runs this code beside real processes, and [`simulated`] on a
//! machine of the simulated kernel.

use super::client::{Clients, Endpoint, Leadership, Reply};
use super::operator_protocol::Order;
use super::shell::Shell;
use super::system::{self, Group, NodeSpec, Topology};
use super::workload::{ClientRet, ErasedWorkload, FIRST_OWN_KEY, RunSoFar};
use crate::Task;
use schism::history::Moment;
use schism::{NodeId, Role, Schedule};
use schism_base::kernel_version::KernelVersion;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::state::{ClusterState, DownCause};
use schism_recording::scrape::Scrape;
use schism_recording::trace::DataDigest;
use schism_search::any_node::{AnyNode, AnyOp, AnyRet};
use schism_target_file::template::{QUOTED_MEMBERS, Template, Values};
use std::io::Result;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

pub(super) mod actions;
mod background;
mod backup;
mod concurrent_start;
mod failover;
mod final_state;
mod group_roles;
#[cfg(all(test, target_os = "linux"))]
mod headline_tests;
mod health;
mod health_monitor;
#[cfg(all(test, target_os = "linux"))]
mod host_fault_tests;
mod hosted_roles;
mod link_evidence;
mod machine_faults;
mod member_changes;
mod membership;
mod monitor;
mod observer;
mod reader;
pub(super) mod real;
mod real_facts;
mod real_ports;
mod requests;
pub(super) mod restarts;
mod service;
mod set_up;
pub(super) mod simulated;
#[cfg(all(test, target_os = "linux"))]
mod tests;
mod upgrade_jobs;
mod writers;

use actions::OpenAction;
use backup::Backup;
use failover::Following;
use member_changes::Member;
use monitor::Monitor;
use observer::Observer;
use requests::{SessionKey, Sessions};
use upgrade_jobs::UpgradeJob;
use writers::Writers;

/// The machines on which the programs of a cluster run.
pub(super) trait Hosts {
    /// Whether they are simulated, and this code with them.
    const IS_SIMULATED: bool;

    /// The address of a node.
    fn host(&self, node: NodeId) -> Ipv4Addr;
    /// The port at which the other nodes reach this port of a node.
    fn public_port(&self, port: u16) -> u16;
    fn folder(&self, node: NodeId) -> PathBuf;
    /// The place for the backup with this index.
    fn backup_path(&self, number: usize) -> PathBuf;
    /// Runs commands in the folder of a node.
    fn shell(&self, node: NodeId) -> Shell;
    /// A sentence with the last lines that a node printed.
    fn last_output(&self, node: NodeId) -> String;

    /// Makes sure that a node has its folder. Returns whether that is new.
    fn create_folder(&mut self, node: NodeId) -> Result<bool>;
    /// Whether a node with an empty folder still has the result of its `prepare` command, because that wrote elsewhere.
    fn keeps_preparation(&self, _node: NodeId) -> bool {
        false
    }
    /// Fills a new folder with the result of a command that has to run only once.
    async fn copy_prepared(&self, node: NodeId, prepare: &[String]) -> Result<()>;
    /// Starts the program of a node.
    fn launch(&mut self, node: NodeId, words: Launch) -> Result<()>;
    /// Notes that the program of a node has accepted a connection at its port for clients.
    fn note_listening(&mut self, node: NodeId, port: u16);
    /// See [`Judge::rejects`](super::judge::Judge::rejects).
    fn is_rejected_by_judge(&self, run: RunSoFar<'_>, operations: &[usize]) -> bool;
    /// Passes a change on to those who keep a record of their own.
    fn publish(&mut self, _change: Change<'_>) {}

    /// The real process whose descendants are those of a node.
    fn supervisor(&self, _node: NodeId) -> Option<u32> {
        None
    }
    /// Whether the nodes cannot connect to each other before [`Hosts::accept_connections`].
    fn has_proxy(&self) -> bool {
        false
    }
    fn accept_connections(&self) {}
    /// The version of the simulated kernel, if the nodes run on that.
    fn kernel(&self) -> KernelVersion {
        KernelVersion::LATEST
    }
    /// Whether another cluster of this check has formed.
    fn has_formed_before(&self) -> bool {
        false
    }
}

/// The commands with which a node starts.
pub(super) struct Launch {
    program: Vec<String>,
    sidecar: Option<Vec<String>>,
    /// Whether commands of the operator have just filled its folder.
    has_new_files: bool,
}

/// A change that must be recorded at its moment.
pub(super) enum Change<'a> {
    /// A request is about to be sent. Holds its index in the history, its id, its node and its operation.
    Invoked(usize, schism::RequestId, NodeId, &'a dyn std::fmt::Display),
    /// A client has answered the operation with this index.
    Answered(usize, ClientRet),
    /// A backup has begun or ended.
    Moment(Moment),
    Scrape(NodeId, &'a Scrape),
    /// A node leads the group with this index in this term, by its own report.
    Elected(NodeId, usize, u64),
    /// A node has a new role in the named group with this index.
    GroupRole(NodeId, usize, Role),
    /// The operator runs a command, and handles nothing else meanwhile.
    Blocked,
    /// The setup has waited for some time, for the reason in this text.
    Waiting(&'a str),
    /// The setup has stopped waiting for the optional port of a node.
    UnusedPort(NodeId),
    /// The cluster has formed, and the operator is about to find out which nodes serve clients.
    SeeksServing,
    /// These nodes serve clients before the first fault.
    Serving(&'a [NodeId]),
    /// The commands of the action with this name have ended, with this error if they failed.
    Action(&'a str, Option<&'a str>),
    /// The machine of a node has to start, so that the node can join.
    Start(NodeId),
}

/// A running cluster.
pub(super) struct ProcessCluster<H> {
    system: Arc<Topology>,
    /// There is at least one.
    roles: Vec<system::Role>,
    nodes: Vec<ProcessNode>,
    workload: &'static ErasedWorkload,
    state: ClusterState<AnyNode>,
    /// One for each group of the topology.
    groups: Vec<GroupState>,
    /// The time of the last fault or change of a leader.
    last_change: watch::Sender<Instant>,
    actions: ActionProgress,
    set_up: SetUp,
    upgrade_jobs: Vec<UpgradeJob>,
    hosted: Vec<hosted_roles::HostedRole>,
    clients: Clients,
    sessions: Sessions,
    monitor: Monitor,
    /// The clients that write without a pause until all faults have ended.
    writers: Option<Writers>,
    backups: Backups,
    /// The number of nodes whose health checks have succeeded after all faults.
    healthy_nodes: u64,
    sender: UnboundedSender<ClusterEvent>,
    events: UnboundedReceiver<ClusterEvent>,
    /// Dropped last, after all tasks.
    hosts: H,
}

/// The actions of the operator in one run.
#[derive(Default)]
struct ActionProgress {
    /// Number of actions so far that change no members.
    begun: usize,
    next_contact: Option<super::action_state::ChosenContact>,
}

/// The options of the setup, and its findings about a cluster without faults.
#[derive(Default)]
struct SetUp {
    /// Whether the steps begin before the cluster has formed.
    begins_unformed: bool,
    /// Whether the setup leaves the first write to the steps.
    skips_write: bool,
    /// The nodes that do not open their optional port without faults, and so are ready without it.
    unused_ports: Vec<NodeId>,
    /// When the simulator was last told what the setup waits for.
    last_wait_report: Option<Instant>,
    /// The digests before the run, if it is to show that a write changes them.
    first_digests: Vec<Vec<DataDigest>>,
    /// The nodes that serve clients without faults, if several can; `None` until that is known.
    first_serving: Option<Vec<NodeId>>,
}

/// The backups of one run.
#[derive(Default)]
struct Backups {
    /// The backup from which the cluster has its first data, if it has any, and the node at which it was taken.
    restored: Option<(PathBuf, NodeId)>,
    /// The backups that were taken.
    taken: Vec<Backup>,
    /// Why a backup failed that no fault disturbed.
    error: Option<String>,
}

/// The leadership of one group.
#[derive(Default)]
struct GroupState {
    /// The leader that the operator has chosen, if the system leaves that to an operator.
    leader: watch::Sender<Option<NodeId>>,
    /// Whether facts have named a leader.
    has_role_facts: Arc<AtomicBool>,
    /// Whether its followers answer reads. The first one that catches up decides.
    followers_serve_reads: Arc<std::sync::OnceLock<bool>>,
    /// Number of leaders so far.
    term: u64,
    /// Chooses and promotes the next leader.
    promotion: Option<Task>,
}

struct ProcessNode {
    ports: Ports,
    /// Whether its present or last life has the keys of `upgraded`, and whether its next one gets them.
    is_upgraded: bool,
    will_be_upgraded: bool,
    /// Whether the `files` of its version have yet to be written.
    lacks_files: bool,
    /// Whether the program ended by itself when the node last went down.
    has_exited: bool,
    following: Following,
    /// Why the node was not ready when it was last asked.
    obstacle: String,
    /// Whether the node leads, if the system elects its leaders itself, and in which term.
    elected: Option<u64>,
    /// The term in which the node says that it leads, until that is recorded.
    new_term: Option<u64>,
    member: Member,
    actions: Vec<OpenAction>,
    /// Which leader the node follows, by its own report.
    leadership: Leadership,
    /// They find out when the node is ready, and which groups it leads.
    observers: Vec<Task>,
}

/// The ports at which a node listens.
struct Ports {
    clients: u16,
    peers: u16,
    sidecar: u16,
    /// One for each name in the key `ports`.
    named: Vec<u16>,
}

impl Ports {
    /// Takes three ports, and then the named ones.
    fn new(ports: &[u16]) -> Ports {
        Ports { clients: ports[0], peers: ports[1], sidecar: ports[2], named: ports[3..].to_vec() }
    }

    /// The ports at which other nodes reach this one: that of its program, and that of its sidecar if it
    /// has one.
    fn for_nodes(&self, spec: &NodeSpec) -> Vec<u16> {
        let program = if spec.start.mentions("peer_port") { self.peers } else { self.clients };
        [program].into_iter().chain(spec.sidecar.as_ref().map(|_| self.sidecar)).collect()
    }
}

/// A message from a task of the cluster. `R` is the answer to an operation.
enum ClusterEvent {
    Answered {
        operation: usize,
        key: SessionKey,
        reply: Reply<AnyRet>,
    },
    /// The operator has promoted this node in the group with this index.
    Promoted(usize, Result<NodeId>),
    NotReady(NodeId, String),
    /// A node in this life takes commands. The flag says whether its port for clients is open.
    Started(NodeId, u32, bool),
    /// It also has the data of the leader.
    Ready(NodeId, u32),
    /// Holds the term of a leader, if the target file says how to read that.
    Leadership {
        node: NodeId,
        incarnation: u32,
        group: usize,
        leadership: Leadership,
        term: Option<u64>,
    },
    /// A command of an action has ended. One that changes the members has no number here.
    ActionCommandEnded {
        node: NodeId,
        action: Option<usize>,
        error: Option<String>,
    },
    /// The command of the backup with this index has ended, with this error if it failed.
    BackedUp(usize, Option<String>),
    /// A message of the simulator.
    Ordered(Order),
}

/// Time between two questions whether a node is ready.
const READY_POLL: Duration = Duration::from_millis(5);

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// A cluster whose nodes have not started.
    fn new(
        system: &Arc<Topology>,
        workload: &'static ErasedWorkload,
        hosts: H,
        ports: Vec<Ports>,
        schedule: &Schedule<AnyOp>,
    ) -> Self {
        let (sender, events) = unbounded_channel();

        let node = |(number, ports)| ProcessNode {
            ports,
            is_upgraded: false,
            will_be_upgraded: false,
            lacks_files: false,
            has_exited: false,
            following: Following::default(),
            obstacle: String::new(),
            elected: None,
            new_term: None,
            member: Member::new(system.is_initial_member(NodeId(number))),
            actions: Vec::new(),
            leadership: Leadership::default(),
            observers: Vec::new(),
        };
        let timeout = schedule.timing.client_timeout;
        let clients =
            |endpoints| Clients::new(Arc::clone(system), endpoints, timeout, H::IS_SIMULATED);
        let mut cluster = ProcessCluster {
            system: Arc::clone(system),
            roles: system.roles_for(schedule.nodes),
            nodes: (1..).zip(ports).map(node).collect(),
            workload,
            state: ClusterState::new(schedule),
            groups: system.groups.iter().map(|_| GroupState::default()).collect(),
            set_up: SetUp {
                begins_unformed: schedule.begins_unformed(),
                skips_write: schedule.skips_setup_write(),
                ..SetUp::default()
            },
            last_change: watch::Sender::new(Instant::now()),
            actions: ActionProgress::default(),
            upgrade_jobs: UpgradeJob::of_roles(&system.roles),
            hosted: Vec::new(),
            clients: clients(Vec::new()),
            sessions: Sessions::default(),
            monitor: Monitor::default(),
            writers: None,
            backups: Backups::default(),
            healthy_nodes: 0,
            sender,
            events,
            hosts,
        };
        cluster.clients = clients(cluster.state.ids().map(|node| cluster.endpoint(node)).collect());
        cluster.declare_groups();
        cluster
    }

    fn role_of(&self, node: NodeId) -> &system::Role {
        self.roles
            .iter()
            .find(|role| role.has(node))
            .expect("the size of the cluster was validated")
    }

    /// The keys of a node, for its role and its version.
    fn spec_of(&self, node: NodeId) -> &Arc<NodeSpec> {
        self.role_of(node).version(self.nodes[node.index()].is_upgraded)
    }

    fn group_of(&self, node: NodeId) -> &GroupState {
        &self.groups[self.system.group_of(node)]
    }

    /// The nodes of the group with this index.
    fn nodes_of(&self, group: usize) -> impl Iterator<Item = NodeId> {
        self.state.ids().filter(move |node| self.system.is_in(&self.system.groups[group], *node))
    }

    fn replicas_of(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.system.replicas_of(node, self.nodes.len() as u32)
    }

    /// The sets of members that must have the same data and the same member list, each with its group.
    fn replica_sets(&self) -> Vec<(Group, Vec<NodeId>)> {
        let mut sets = Vec::new();
        for node in self.present() {
            for group in &self.system.groups {
                let is_replica = |other: &NodeId| self.system.are_replicas(group, [node, *other]);
                let replicas: Vec<NodeId> = self.present().filter(is_replica).collect();
                if replicas.first() == Some(&node) {
                    sets.push((group.clone(), replicas));
                }
            }
        }
        sets
    }

    /// The leader that the operator has chosen for the group of a node.
    fn chosen_leader(&self, node: NodeId) -> Option<NodeId> {
        *self.group_of(node).leader.borrow()
    }

    /// The members whose roles serve clients.
    fn nodes_with_clients(&self) -> Vec<NodeId> {
        self.present().filter(|node| self.spec_of(*node).has_client()).collect()
    }

    /// Fills in a command for a node. `{follower}` is empty if the node leads.
    fn fill(&self, template: &Template, node: NodeId) -> Vec<String> {
        self.fill_with(template, node, &|name| self.value(name, node))
    }

    fn fill_with(
        &self,
        template: &Template,
        node: NodeId,
        values: &dyn Fn(&str) -> String,
    ) -> Vec<String> {
        let leader = self.chosen_leader(node);
        let failover = self.spec_of(node).replication.failover.as_ref();
        let follower = failover.and_then(|failover| failover.follower.as_ref());
        template.fill(&Values(values), follower.filter(|_| leader != Some(node)))
    }

    fn value(&self, name: &str, node: NodeId) -> String {
        let ports = &self.nodes[node.index()].ports;
        // A node that is to join is told of itself, too.
        let members = || self.replicas_of(node).filter(|it| *it == node || self.is_present(*it));
        match name {
            "id" => self.system.replica_number(node).to_string(),
            "name" => self.system.name_of(node),
            "port" => ports.clients.to_string(),
            "peer_port" => ports.peers.to_string(),
            "public_port" => self.public_port(node).to_string(),
            "sidecar_port" => ports.sidecar.to_string(),
            "public_sidecar_port" => self.hosts.public_port(ports.sidecar).to_string(),
            "dir" => self.hosts.folder(node).display().to_string(),
            "nodes" => members().count().to_string(),
            "host" => self.hosts.host(node).to_string(),
            "leader_port" => self.public_port(self.current_leader(node)).to_string(),
            "leader_host" => self.hosts.host(self.current_leader(node)).to_string(),
            "rejoins" => self.nodes[node.index()].member.rejoins.to_string(),
            "members" | QUOTED_MEMBERS => {
                let member = |node| {
                    let spec = self.spec_of(node);
                    let quoted =
                        spec.replication.quoted_member.as_ref().filter(|_| name == QUOTED_MEMBERS);
                    let member = quoted.or(spec.replication.member.as_ref())?;
                    Some(member.fill(&Values(&|name| self.value(name, node)), None).join(" "))
                };
                members().filter_map(member).collect::<Vec<String>>().join(",")
            }
            _ => {
                let mut named = self.spec_of(node).named_ports.iter().zip(&ports.named);
                let port = named.find_map(|(own, port)| {
                    match name.strip_suffix("_port")?.strip_suffix(own)? {
                        "" => Some(*port),
                        "public_" => Some(self.hosts.public_port(*port)),
                        _ => None,
                    }
                });
                port.map(|port| port.to_string()).unwrap_or_default()
            }
        }
    }

    /// The leader of a node's group, or else the first node that can lead it. A node whose group has no leaders gets that of
    /// the group that has.
    fn current_leader(&self, viewer: NodeId) -> NodeId {
        let mut nodes = self.nodes_of(self.system.group_of(viewer)).chain(self.state.ids());
        let Some(first) = nodes.find(|node| self.spec_of(*node).has_leader()) else {
            return NodeId(1);
        };
        let mut group = self.nodes_of(self.system.group_of(first));
        let elected = group.find(|node| self.nodes[node.index()].elected.is_some());
        self.chosen_leader(first).or(elected).unwrap_or(first)
    }

    /// The address of a node for clients.
    fn client_address(&self, node: NodeId) -> SocketAddr {
        SocketAddr::from((self.hosts.host(node), self.nodes[node.index()].ports.clients))
    }

    fn endpoint(&self, node: NodeId) -> Endpoint {
        let command = self.spec_of(node).client.command();
        Endpoint {
            address: self.client_address(node),
            public_address: SocketAddr::from((self.hosts.host(node), self.public_port(node))),
            command: command.map(|command| self.fill(command, node)).unwrap_or_default(),
            serves_clients: self.spec_of(node).has_client(),
        }
    }

    /// The port at which the other nodes reach this one.
    fn public_port(&self, node: NodeId) -> u16 {
        self.hosts.public_port(self.nodes[node.index()].ports.for_nodes(self.spec_of(node))[0])
    }

    /// Gives the folder of a node the files that its next life needs. Returns whether there are new ones.
    async fn fill_folder(&mut self, node: NodeId) -> Result<bool> {
        let is_new =
            self.hosts.create_folder(node)? || self.nodes[node.index()].member.is_half_prepared;
        let state = &mut self.nodes[node.index()];
        let has_new_version =
            std::mem::replace(&mut state.is_upgraded, state.will_be_upgraded) != state.is_upgraded;
        state.lacks_files |= is_new || has_new_version;
        let spec = Arc::clone(self.spec_of(node));
        if spec.replication.failover.is_some() && self.chosen_leader(node).is_none() {
            self.set_leader(self.system.group_of(node), Some(node));
        }
        let join = spec.replication.failover.as_ref().and_then(|failover| failover.join.as_ref());
        let join = join.filter(|_| !self.leads(node));
        let has_new_files = is_new
            || join.is_some()
            || self.nodes[node.index()].lacks_files && !spec.preparation.files.is_empty();
        if is_new && join.is_none() && spec.preparation.runs_once {
            self.prepare_folder(node).await?;
        }
        self.write_files(node).await?;
        if let Some(join) = join {
            self.hosts.shell(node).run(&self.fill(join, node)).await?;
        } else if is_new {
            if !spec.preparation.runs_once && !self.hosts.keeps_preparation(node) {
                self.prepare_folder(node).await?;
            }
            self.restore(node).await?;
        }
        Ok(has_new_files)
    }

    /// Prepares the folder of a node, and starts its program unless that runs.
    async fn start_program(&mut self, node: NodeId) -> Result<()> {
        if self.state.node(node).is_up {
            return Ok(());
        }
        if self.is_outside(node) {
            self.nodes[node.index()].member.is_wanted = true;
            return Ok(());
        }
        let has_new_files = self.fill_folder(node).await?
            | std::mem::take(&mut self.nodes[node.index()].member.has_new_files);
        let spec = self.spec_of(node);
        let launch = Launch {
            program: self.fill(&spec.start, node),
            sidecar: spec.sidecar.as_ref().map(|sidecar| self.fill(sidecar, node)),
            has_new_files,
        };
        self.hosts.launch(node, launch)?;
        let following = Following::new(self.chosen_leader(node));
        self.observe_readiness(node);
        self.nodes[node.index()].following = following;
        self.state.node_started(node);
        self.update_nodes();
        Ok(())
    }

    /// Replaces the observers of a node by one that waits until it is ready.
    fn observe_readiness(&mut self, node: NodeId) {
        let observer = Task::spawn(self.observer(node, self.system.group_of(node)).run());
        self.nodes[node.index()].observers = vec![observer];
    }

    fn observer(&self, node: NodeId, group: usize) -> Observer {
        let fill = |template: &Option<Template>| {
            template.as_ref().map(|template| self.fill(template, node))
        };
        let spec = self.spec_of(node);
        let queries = self.system.groups[group].queries(spec);
        Observer {
            node,
            group,
            incarnation: self.state.nodes[node.index()].incarnation,
            ready: fill(&spec.monitoring.ready),
            leads: fill(&queries.leads),
            term: queries.term.as_ref().map(|query| self.reader(query, node)),
            shell: self.hosts.shell(node),
            address: self.client_address(node),
            has_port: spec.has_port() && !self.set_up.unused_ports.contains(&node),
            clients: self.clients.clone(),
            leader: self.group_of(node).leader.subscribe(),
            last_change: self.last_change.subscribe(),
            has_role_facts: Arc::clone(&self.groups[group].has_role_facts),
            followers_serve_reads: Arc::clone(&self.groups[group].followers_serve_reads),
            timeout: self.state.timing.client_timeout,
            kernel: self.hosts.kernel(),
            system: Arc::clone(&self.system),
            spec: Arc::clone(spec),
            sender: self.sender.clone(),
        }
    }

    /// Whether the operator has made this node the leader.
    fn leads(&self, node: NodeId) -> bool {
        self.chosen_leader(node) == Some(node)
    }

    fn set_leader(&mut self, group: usize, leader: Option<NodeId>) {
        self.groups[group].term += u64::from(leader.is_some());
        self.groups[group].leader.send_replace(leader);
    }

    /// Records that the program of a node has ended. If the node led, the operator replaces it.
    fn record_end(&mut self, node: NodeId, cause: DownCause) {
        let state = &mut self.nodes[node.index()];
        state.observers.clear();
        state.has_exited = cause == DownCause::Exit;
        state.elected = None;
        state.leadership = Leadership::default();
        state.new_term = None;
        state.member.is_wanted = false;
        self.sessions.disconnect(node);
        self.state.node_ended(node, cause);
        if self.leads(node) && !self.is_over() {
            self.begin_failover(self.system.group_of(node));
        }
        self.update_nodes();
    }

    /// See [`Backend::server`].
    fn choose_server(&self, turn: usize) -> Option<NodeId> {
        if self.system.clients.requests_go_to_leader {
            // A leader that was replaced may not know it yet.
            let leaders = self
                .state
                .ids()
                .filter(|node| self.is_leader(*node) && self.system.has_plain_role(*node));
            return leaders.max_by_key(|node| self.state.node(*node).role.term);
        }
        let servers = self.nodes_with_clients();
        servers.get(turn % servers.len().max(1)).copied()
    }

    /// See [`Backend::is_starting`].
    async fn may_be_starting(&self, node: NodeId) -> bool {
        self.awaits_operator(node)
            || self.is_outside(node)
            || (!self.nodes[node.index()].has_exited && !listens(self.client_address(node)).await)
    }

    /// Whether the program of a node has ended by itself, and its next life is not ready yet.
    fn is_restarting(&self, node: NodeId) -> bool {
        self.spec_of(node).restart.is_some()
            && self.nodes[node.index()].has_exited
            && !self.state.node(node).is_ready
    }

    fn is_leader(&self, node: NodeId) -> bool {
        self.state.node(node).role.leads()
    }

    /// Handles an event, unless it is an order of the simulator. That is returned.
    async fn handle_next_event(&mut self, deadline: Instant) -> Result<Option<Order>> {
        let event = tokio::select! {
            event = self.events.recv() => event,
            () = sleep_until(deadline) => None,
        };
        match event {
            Some(ClusterEvent::Answered { operation, key, reply }) => {
                self.record_reply(operation, key, reply);
            }
            Some(ClusterEvent::Promoted(group, leader)) => self.end_failover(group, leader)?,
            Some(ClusterEvent::NotReady(node, obstacle)) => {
                self.nodes[node.index()].obstacle = obstacle;
            }
            Some(ClusterEvent::Started(node, incarnation, listens))
                if self.state.node(node).incarnation == incarnation =>
            {
                if listens {
                    self.hosts.note_listening(node, self.nodes[node.index()].ports.clients);
                }
                self.nodes[node.index()].following.takes_commands = true;
                self.nodes[node.index()].obstacle.clear();
            }
            Some(ClusterEvent::Ready(node, incarnation))
                if self.state.node(node).incarnation == incarnation =>
            {
                self.state.node_ready(node);
                self.poll_groups(node);
                self.update_nodes();
            }
            Some(ClusterEvent::Leadership { node, incarnation, group, leadership, term })
                if self.state.node(node).incarnation == incarnation
                    && !self.groups[group].has_role_facts.load(Ordering::Relaxed) =>
            {
                match self.is_polled_in(group, node) {
                    true => self.record_poll(group, node, leadership.leads(), term),
                    false => self.record_leadership(node, leadership, term),
                }
            }
            Some(ClusterEvent::ActionCommandEnded { node, action, error }) => match action {
                Some(number) => self.end_action_command(node, number, error),
                None => self.end_member_command(node, error),
            },
            Some(ClusterEvent::BackedUp(number, error)) => self.end_backup(number, error),
            Some(ClusterEvent::Ordered(order)) => return Ok(Some(order)),
            Some(
                ClusterEvent::Started(..)
                | ClusterEvent::Ready(..)
                | ClusterEvent::Leadership { .. },
            )
            | None => {}
        }
        Ok(None)
    }

    /// Terms count the leaders so far, unless the nodes report their own.
    fn record_leadership(&mut self, node: NodeId, leadership: Leadership, term: Option<u64>) {
        let state = &mut self.nodes[node.index()];
        let group = &mut self.groups[self.system.group_of(node)];
        if !leadership.leads() {
            state.elected = None;
        } else if let Some(term) = term {
            group.term = group.term.max(term);
            state.elected = Some(term);
            state.new_term = Some(term);
        } else if state.elected.is_none() {
            group.term += 1;
            state.elected = Some(group.term);
        }
        state.leadership = leadership;
        self.last_change.send_replace(Instant::now());
        self.update_nodes();
    }

    /// Takes the leader and the term that the facts of a node name.
    fn take_leadership(&mut self, node: NodeId, leader: Option<NodeId>, term: u64) {
        if !self.group_of(node).has_role_facts.fetch_or(leader.is_some(), Ordering::Relaxed)
            && leader.is_none()
        {
            return;
        }
        let state = &mut self.nodes[node.index()];
        state.leadership =
            Leadership { node: Some(node.to_string()), leader: leader.map(|it| it.to_string()) };
        state.elected = (leader == Some(node)).then_some(term);
        let group = &mut self.groups[self.system.group_of(node)];
        group.term = group.term.max(term);
        self.update_nodes();
    }

    /// The leader that a node follows, which can be itself.
    fn followed_leader(&self, node: NodeId) -> Option<NodeId> {
        let state = &self.nodes[node.index()];
        self.state.node(node).is_up.then_some(())?;
        if self.spec_of(node).replication.failover.is_some() {
            return self
                .chosen_leader(node)
                .filter(|leader| *leader == node || self.state.node(node).is_ready);
        }
        let leader = state.leadership.leader.as_ref()?;
        self.nodes_of(self.system.group_of(node))
            .find(|other| self.nodes[other.index()].leadership.node.as_ref() == Some(leader))
    }

    /// Reports the role of each node to the state.
    fn update_nodes(&mut self) {
        for node in self.state.ids() {
            let (process, leader) = (&self.nodes[node.index()], self.followed_leader(node));
            let role = match process.elected {
                _ if !self.state.node(node).is_up || !self.spec_of(node).has_leader() => Role::NONE,
                Some(term) => Role::leader(term),
                None if self.leads(node) => Role::leader(self.group_of(node).term),
                None => Role::follower(self.group_of(node).term),
            };
            self.state.nodes[node.index()].view.leader = leader;
            self.state.set_role(node, role);
            self.state.record_status(node);
            let group = self.system.group_of(node);
            // Facts set the role themselves, but a follower may report none.
            let is_first =
                self.state.node(node).groups.get(&self.system.groups[group].name) == Role::NONE;
            if is_first || !self.groups[group].has_role_facts.load(Ordering::Relaxed) {
                self.set_role_in(group, node, role);
            }
            if let Some(term) = self.nodes[node.index()].new_term.take_if(|_| self.state.has_begun)
            {
                self.record_election(group, node, term);
            }
        }
        self.update_writers();
        self.update_monitor();
    }
}

async fn listens(address: SocketAddr) -> bool {
    matches!(timeout(Duration::from_secs(1), TcpStream::connect(address)).await, Ok(Ok(_)))
}
