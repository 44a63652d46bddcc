//! Runs real nodes on real networks and records what happens as a [`Trace`](schism::Trace), so that
//! the properties for simulated runs also judge live ones.
//!
//! All nodes of a cluster run in one loop on one thread, which handles one event at a time: a
//! frame, a timer or a request. So the events have a total order, as in the simulator; only their
//! timing comes from the machine. A live run cannot be replayed.

use crate::runner::backend::Backend;
use crate::runner::backend::update_links;
use crate::runner::schedule_run::ScheduleRun;
use crate::runner::state::{ClusterState, DownCause};
use crate::transport::transport_closed;
use crate::{FaultyTransport, Task, Transport};
use schism::check::Check;
use schism::history::Outcome;
use schism::{ClientId, Event, Node, NodeId, Role, Schedule, Seed, Time};
use schism_core::fault::{Fault, LinkFault, Overflow};
use schism_core::schedule::Action;
use schism_simulator::hosted_node::{BootContext, HostEffect, HostedNode};
use schism_simulator::{LinkState, Op, Recording, Ret};
use std::collections::{BTreeMap, VecDeque};
use std::io::Result;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use timers::{DueTimer, TimerQueue};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

pub mod control_socket;
mod end_of_run;
mod host_stall;
mod network;
mod node_files;
pub mod runner;
#[cfg(test)]
mod tests;
mod timers;

pub use host_stall::HostStall;
use node_files::NodeFiles;
pub use schism_core::node::Wire;

/// Settings of a live run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Settings {
    /// Seed for the nodes' random choices and for the network faults.
    pub seed: Seed,
    /// How long a client waits for an answer.
    pub client_timeout: Duration,
    /// How long the quiesce phase may take.
    pub quiesce_timeout: Duration,
    /// If a timer is later than this the host has stalled, and a failure that depends on timing is
    /// not blamed on the nodes.
    pub max_host_stall: Duration,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            seed: Seed(1),
            client_timeout: Duration::from_secs(1),
            quiesce_timeout: Duration::from_secs(10),
            max_host_stall: Duration::from_millis(100),
        }
    }
}

/// A running cluster.
pub struct LiveCluster<N: Node<Message: Wire>, T: Transport> {
    check: Check<N>,
    settings: Settings,
    live_nodes: Vec<LiveNode<N, T>>,
    inbox: UnboundedReceiver<IncomingFrame>,
    timers: TimerQueue<N::Timer>,
    /// Completed syncs that the nodes have not been told of yet: node, incarnation, token.
    completed_syncs: VecDeque<(NodeId, u32, schism::SyncToken)>,
    state: ClusterState<N>,
    /// The records that the properties of the check need.
    recording: Recording,
    /// For each link, whether the state has cut its transport, and which faults it has set there.
    applied_links: BTreeMap<(NodeId, NodeId), (bool, Vec<LinkFault>)>,
    /// When to check next whether the host has stalled.
    next_stall_check: Instant,
    stall: HostStall,
}

impl<N: Node<Message: Wire>, T: Transport> LiveCluster<N, T> {
    /// Starts one node per endpoint, n1 on the first, each with its own subdirectory of `folder`.
    /// Nodes recover from files that an earlier cluster left there.
    ///
    /// # Errors
    /// A node's files cannot be created, read or written.
    pub fn start(
        check: Check<N>,
        endpoints: Vec<T>,
        folder: &Path,
        settings: Settings,
    ) -> Result<LiveCluster<N, T>> {
        let (arrivals, inbox) = unbounded_channel();
        let mut live_nodes = Vec::new();
        for (id, endpoint) in (1..).map(NodeId).zip(endpoints) {
            let seed = settings.seed.fork_by_hash(("network", id));
            let files = NodeFiles::open(&folder.join(id.to_string()))?;
            live_nodes.push(LiveNode::new(id, endpoint, seed, files, &arrivals));
        }
        let mut state = ClusterState::new(&Schedule::new(live_nodes.len() as u32));
        state.timing.settle = settings.quiesce_timeout;
        let mut cluster = LiveCluster {
            recording: check.recording(),
            check,
            settings,
            live_nodes,
            inbox,
            timers: TimerQueue::default(),
            completed_syncs: VecDeque::new(),
            state,
            applied_links: BTreeMap::new(),
            next_stall_check: Instant::now() + settings.max_host_stall / 2,
            stall: HostStall::default(),
        };
        for id in cluster.nodes() {
            cluster.start_node(id)?;
        }
        cluster.state.has_begun = true;
        update_links(&mut cluster);
        Ok(cluster)
    }

    /// The ids of all nodes, up or down.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<N, T> {
        (0..self.live_nodes.len()).map(NodeId::from_index)
    }

    /// Time since the cluster was started.
    pub fn now(&self) -> Time {
        self.state.now()
    }

    /// When the cluster was started.
    pub const fn started_at(&self) -> Instant {
        self.state.started_at
    }

    /// Starts a node that is down. Does nothing if it is up or the run has ended.
    ///
    /// # Errors
    /// The node's files cannot be read or written.
    pub fn start_node(&mut self, node: NodeId) -> Result<()> {
        let now = self.now();
        let nodes = self.live_nodes.len() as u32;
        let Some(live_node) = self.live_nodes.get_mut(node.index()) else { return Ok(()) };
        if live_node.node.is_some() || self.state.recorder.is_over() {
            return Ok(());
        }
        let (incarnation, seed) = (self.state.node(node).incarnation, self.settings.seed);
        let at = self.state.recorder.next_moment(now);
        let Recording { detailed_facts, gauges, .. } = self.recording;
        let context =
            BootContext { id: node, nodes, incarnation, seed, at, detailed_facts, gauges };
        match self.check.host(&context, live_node.files.read()?) {
            Ok(hosted) => {
                live_node.node = Some(hosted);
                self.state.node_started(node);
                self.state.node_ready(node);
                self.apply_effects(node)
            }
            Err(end) => {
                self.state.recorder.end(end);
                Ok(())
            }
        }
    }

    /// Ends a node as if its process had been killed. Its files stay.
    pub fn kill_node(&mut self, node: NodeId) {
        let Some(live_node) = self.live_nodes.get_mut(node.index()) else { return };
        if live_node.node.take().is_some() {
            live_node.role = Role::NONE;
            self.timers.disarm_all(node);
            let at = self.state.recorder.next_moment(self.now());
            self.state.recorder.trace.gauges.clear(at, node);
            self.state.node_ended(node, DownCause::Crash);
        }
    }

    /// Whether a node is up.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.live_nodes.get(node.index()).is_some_and(|member| member.node.is_some())
    }

    /// The role and the view of a node; `None` while it is down.
    pub fn role_and_view(&self, node: NodeId) -> Option<(Role, N::View)> {
        let hosted = self.live_nodes.get(node.index())?.node.as_ref()?;
        Some((hosted.role(), hosted.view()))
    }

    /// Sends a client's request to a node and returns the index of the operation in the history. A
    /// node that is down refuses it.
    ///
    /// # Errors
    /// The node's files cannot be written.
    pub fn request(&mut self, client: ClientId, node: NodeId, op: Op<N>) -> Result<usize> {
        self.send(None, client, node, op)
    }

    /// The outcome of an operation; `None` while it is open.
    pub fn outcome(&self, operation: usize) -> Option<&Outcome<Ret<N>>> {
        self.state.recorder.outcome(operation)
    }

    /// Waits for the next event and lets its node handle it. Cancelling this future loses no event.
    ///
    /// # Errors
    /// A node's files cannot be written, or the network is closed.
    pub async fn handle_next_event(&mut self) -> Result<()> {
        if let Some((node, incarnation, token)) = self.completed_syncs.pop_front() {
            let same = self.state.node(node).incarnation == incarnation;
            return if same { self.handle_event(node, Event::Synced(token)) } else { Ok(()) };
        }
        let due =
            self.timers.next().map(|due| self.state.started_at + Duration::from_micros(due.0));
        let due = due.map_or(self.next_stall_check, |due| due.min(self.next_stall_check));
        let arrived = tokio::select! {
            biased;
            () = sleep_until(due) => None,
            arrived = self.inbox.recv() => Some(arrived.ok_or_else(transport_closed)?),
        };
        match arrived {
            // Any process on this machine can send to our sockets.
            Some(IncomingFrame { from, .. })
                if from.0 == 0 || from.index() >= self.live_nodes.len() =>
            {
                Ok(())
            }
            Some(IncomingFrame { to, from, frame }) => match N::Message::decode(&frame) {
                Some(body) => {
                    self.state.recorder.trace.counts.delivered += 1;
                    self.handle_event(to, Event::Message { from, body })
                }
                // A message that cannot be decoded is treated as lost.
                None => Ok(()),
            },
            None => {
                self.check_for_stall();
                self.handle_timer()
            }
        }
    }

    /// Checks regularly whether the host has stalled, because the nodes themselves may have no
    /// timer due for a long time.
    fn check_for_stall(&mut self) {
        let now = Instant::now();
        if now >= self.next_stall_check {
            self.record_delay(now - self.next_stall_check);
            self.next_stall_check = now + self.settings.max_host_stall / 2;
        }
    }

    /// Runs a schedule and then the quiesce phase.
    ///
    /// # Errors
    /// A node's files cannot be read or written.
    pub async fn run_schedule(&mut self, schedule: &Schedule<Op<N>>) -> Result<()> {
        self.state.records_status = schedule.has_expectations();
        self.settings.client_timeout = schedule.timing.client_timeout;
        self.state.claim = schedule.claim.clone();
        self.state.idle = schedule.header.idle;
        self.state.timing.settle = self.settings.quiesce_timeout.max(schedule.timing.settle);
        for node in self.nodes() {
            let now = self.now();
            self.record_node(node, now);
        }
        ScheduleRun::new(self, schedule).run().await?;
        self.quiesce().await
    }

    /// Asks a node to stop, lets it handle that event, and ends it.
    ///
    /// # Errors
    /// The node's files cannot be written.
    pub fn stop_node(&mut self, node: NodeId) -> Result<()> {
        if self.is_up(node) {
            self.handle_event(node, Event::Stop)?;
            self.kill_node(node);
        }
        Ok(())
    }

    /// Handles events until `deadline` or the end of the run.
    ///
    /// # Errors
    /// The same as [`LiveCluster::handle_next_event`].
    pub async fn run_until(&mut self, deadline: Instant) -> Result<()> {
        while !self.state.recorder.is_over() {
            tokio::select! {
                biased;
                turned = self.handle_next_event() => turned?,
                () = sleep_until(deadline) => return Ok(()),
            }
            // Events may follow each other without a pause, so the sleep above might never be
            // polled.
            if Instant::now() >= deadline {
                return Ok(());
            }
        }
        Ok(())
    }

    fn handle_timer(&mut self) -> Result<()> {
        let now = self.now();
        let Some((due, due_timer)) = self.timers.pop(now) else { return Ok(()) };
        self.record_delay(now.since(due));
        match due_timer {
            DueTimer::Timer { node, timer } => self.handle_event(node, Event::Timer(timer)),
            DueTimer::ClientTimeout { operation } => {
                self.state.recorder.complete_operation(operation, Outcome::Unknown, None, now);
                Ok(())
            }
        }
    }

    /// Records a delay that the host caused. No leader counts as stable meanwhile.
    fn record_delay(&mut self, late: Duration) {
        if late > self.settings.max_host_stall / 4 {
            let now = self.now();
            self.state.timeline.recorder.interrupt_stable_leader(now);
        }
        self.stall.record_wait(late, self.now());
    }

    pub(crate) fn handle_event(&mut self, node: NodeId, event: Event<N>) -> Result<()> {
        let now = self.now();
        let at = self.state.recorder.next_moment(now);
        let Some(hosted) = &mut self.live_nodes[node.index()].node else { return Ok(()) };
        match hosted.handle(at, event) {
            Ok(()) => {
                let result = self.apply_effects(node);
                // All nodes wait while one of them writes to its disk.
                let after = self.now();
                let work = after.since(now);
                self.record_delay(work);
                if let Some(full) =
                    self.stall.record_work(work, after, self.settings.max_host_stall)
                {
                    self.record_delay(full);
                }
                result
            }
            Err(end) => {
                self.live_nodes[node.index()].node = None;
                self.state.recorder.end(end);
                Ok(())
            }
        }
    }

    /// Carries out what a node requested: messages, answers, timers, writes and facts.
    fn apply_effects(&mut self, node: NodeId) -> Result<()> {
        let now = self.now();
        let live_node = &mut self.live_nodes[node.index()];
        let incarnation = self.state.node(node).incarnation;
        let Some(hosted) = &mut live_node.node else { return Ok(()) };
        let effects = hosted.take_effects();
        let reports = hosted.take_group_reports();
        for effect in effects {
            match effect {
                HostEffect::Send { to, body } => {
                    self.state.recorder.trace.counts.sent += 1;
                    // Ignore errors: the receiver is only gone when the cluster ends.
                    let _ = live_node.outbox.send((to, body.encode()));
                }
                HostEffect::Answer { request, outcome } => {
                    self.state.recorder.record_answer(request, outcome, node, now);
                }
                HostEffect::Arm { id, after, every, timer } => {
                    self.timers.arm(node, id, now, after, every, timer);
                }
                HostEffect::Disarm(id) => self.timers.disarm(node, id),
                HostEffect::Write { file, bytes, is_cell } => {
                    live_node.files.write(&file, &bytes, is_cell)?;
                }
                HostEffect::Sync { file, token } => {
                    if let Some(file) = file {
                        live_node.files.sync(&file)?;
                    }
                    self.completed_syncs.extend(token.map(|token| (node, incarnation, token)));
                }
                HostEffect::RecordFact(fact) => {
                    self.state.recorder.record_fact(node, incarnation, fact, now);
                }
                HostEffect::Gauge { name, value } => {
                    let at = self.state.recorder.next_moment(now);
                    self.state.recorder.trace.gauges.set(at, node, name, value);
                }
            }
        }
        for (group, report) in reports {
            self.state.record_in_group(node, &group, report);
        }
        self.record_node(node, now);
        Ok(())
    }

    /// Records the view, the status and the role of a node.
    fn record_node(&mut self, node: NodeId, now: Time) {
        let live_node = &mut self.live_nodes[node.index()];
        let Some(hosted) = &live_node.node else { return };
        live_node.role = hosted.role();
        if self.recording.views {
            self.state.recorder.record_view(
                node,
                self.state.node(node).incarnation,
                hosted.view(),
                now,
            );
        }
        if self.state.records_status {
            self.state.nodes[node.index()].view = hosted.cluster_view();
        }
        let role = live_node.role;
        if role != self.state.node(node).role {
            // The user may have disturbed a transport directly.
            self.update_transports();
            self.state.set_role(node, role);
        }
        self.state.record_status(node);
    }
}

/// Why a schedule cannot run on a real cluster; `None` if it can.
pub fn unsupported_reason<Op>(schedule: &Schedule<Op>) -> Option<String> {
    let mut actions = schedule.steps.iter().map(|step| &step.action);
    let index = actions
        .position(|action| matches!(action, Action::Fault(fault) if !is_supported(fault)))?;
    Some(format!("step {} is not supported on a real cluster", index + 1))
}

fn is_supported(fault: &Fault) -> bool {
    match fault {
        Fault::Crash { point, .. } => point.is_none(),
        Fault::Region { .. } => fault.kind() != Some(schism_core::fault::FaultKind::PowerLoss),
        Fault::Link { what: LinkFault::Narrow { overflow, .. }, .. } => {
            *overflow != Overflow::DropOldest
        }
        Fault::Link { what, .. } => {
            matches!(what, LinkFault::Loses { .. } | LinkFault::Late { .. })
        }
        Fault::Stop { .. }
        | Fault::Restart { .. }
        | Fault::RestartAll
        | Fault::RollingRestart { .. }
        | Fault::CrashLoop { .. }
        | Fault::Clear { .. } => true,
        Fault::Hold { .. } | Fault::Release { .. } => false,
        _ => LinkState::handles(fault),
    }
}

impl<N: Node<Message: Wire>, T: Transport> Backend for LiveCluster<N, T> {
    type Node = N;
    const WAITS_FOR_ANSWERS: bool = false;

    fn state(&self) -> &ClusterState<Self::Node> {
        &self.state
    }

    fn state_mut(&mut self) -> &mut ClusterState<Self::Node> {
        &mut self.state
    }

    async fn wait(&mut self, deadline: Instant) -> Result<()> {
        tokio::select! {
            biased;
            turned = self.handle_next_event() => turned,
            () = sleep_until(deadline) => Ok(()),
        }
    }

    fn send(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: Op<N>,
    ) -> Result<usize> {
        let now = self.now();
        let (operation, id) =
            self.state.recorder.record_request(step, client, node, op.clone(), now);
        if self.is_up(node) {
            let deadline = now + self.settings.client_timeout;
            self.timers.arm_client_timeout(deadline, operation);
            self.handle_event(node, Event::Request { id, op })?;
        } else {
            self.state.recorder.complete_operation(operation, Outcome::Refused, None, now);
        }
        Ok(operation)
    }

    fn supports(fault: &Fault) -> bool {
        is_supported(fault)
    }

    async fn start(&mut self, node: NodeId) -> Result<()> {
        self.start_node(node)
    }

    async fn end(&mut self, node: NodeId, cause: DownCause) -> Result<()> {
        if cause == DownCause::Stop {
            return self.stop_node(node);
        }
        self.kill_node(node);
        Ok(())
    }

    fn apply_links(&mut self) {
        self.update_transports();
    }

    fn end_own_faults(&mut self, _: Option<usize>) -> Result<()> {
        self.heal();
        Ok(())
    }
}

/// A frame that arrived for a node.
struct IncomingFrame {
    pub(crate) to: NodeId,
    pub(crate) from: NodeId,
    pub(crate) frame: Vec<u8>,
}

/// A node and what belongs to it.
struct LiveNode<N: Node, T: Transport> {
    pub(crate) node: Option<HostedNode<N>>,
    /// The role it had last.
    pub role: Role,
    pub(crate) transport: Arc<FaultyTransport<T>>,
    pub(crate) outbox: UnboundedSender<(NodeId, Vec<u8>)>,
    files: NodeFiles,
    _tasks: [Task; 2],
}

impl<N: Node, T: Transport> LiveNode<N, T> {
    /// Prepares a node that is still down.
    fn new(
        id: NodeId,
        endpoint: T,
        seed: Seed,
        files: NodeFiles,
        arrivals: &UnboundedSender<IncomingFrame>,
    ) -> LiveNode<N, T> {
        let transport = Arc::new(FaultyTransport::new(endpoint, seed));
        let (outbox, outgoing) = unbounded_channel();
        let _tasks = [
            Task::spawn(receive(id, Arc::clone(&transport), arrivals.clone())),
            Task::spawn(send(Arc::clone(&transport), outgoing)),
        ];
        LiveNode { node: None, role: Role::NONE, transport, outbox, files, _tasks }
    }
}

/// Passes incoming frames on until the transport is closed.
async fn receive<T: Transport>(
    to: NodeId,
    transport: Arc<FaultyTransport<T>>,
    arrivals: UnboundedSender<IncomingFrame>,
) {
    while let Ok((from, frame)) = transport.receive().await {
        if arrivals.send(IncomingFrame { to, from, frame }).is_err() {
            return;
        }
    }
}

/// Sends the node's frames in order.
async fn send<T: Transport>(
    transport: Arc<FaultyTransport<T>>,
    mut outgoing: UnboundedReceiver<(NodeId, Vec<u8>)>,
) {
    while let Some((to, frame)) = outgoing.recv().await {
        // A frame that cannot be sent is lost: nodes only notice that no answer comes.
        let _ = transport.send(to, frame).await;
    }
}
