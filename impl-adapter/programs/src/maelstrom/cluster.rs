//! A cluster of real processes that speak the Maelstrom protocol: starts and ends them, carries their
//! messages, and records what happens.

use super::checker::{self, Cluster};
use super::clients::Clients;
use super::exchange::{Exchange, Reply, Route, describe_errors, shorten};
use super::network::Network;
use super::options::Options;
use super::options::PRIMARY;
use super::protocol::ProtocolError;
use crate::Task;
use crate::folder::{verify_room, verify_room_in_log};
use crate::output::real_defects::RealDefects;
use crate::output::signal_name;
use crate::output::{keep_logs, last_lines, read_whole};
use crate::processes::program::{Launcher, Program};
use crate::processes::watchdog::Watchdog;
use schism::history::{History, Outcome};
use schism::{ClientId, NodeId, Role, Schedule, Time};
use schism_core::gauge::CLUSTER;
use schism_core::secrets::Secrets;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::program_watch::ProgramWatch;
use schism_real_time::runner::state::{ClusterState, DownCause};
use schism_recording::trace::{End, EventKind, EventRecord, Trace, ViewRecord};
use schism_search::any_node::{AnyNode, AnyOp, AnyRet, AnySpec};
use serde_json::Value;
use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::io::Result;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

/// A running cluster.
pub(super) struct MaelstromCluster {
    pub(super) exchange: RefCell<Exchange>,
    launcher: Launcher,
    /// The command that starts a node.
    command: Vec<String>,
    /// The folder of the cluster, with one for each node.
    folder: PathBuf,
    pub(super) nodes: Vec<NodeProcess>,
    pub(super) network: Network<Message>,
    /// Events that happen later, by time and then in the order in which they were planned.
    queue: BTreeMap<(Instant, u64), QueuedEvent>,
    /// Number of events that were planned so far.
    count: u64,
    sender: UnboundedSender<Output>,
    output: UnboundedReceiver<Output>,
    pub(super) state: ClusterState<AnyNode>,
    /// The node that answered the last write, and how often that has changed. The protocol names no
    /// leaders, but where one exists, it is this node.
    primary: Option<(NodeId, u64)>,
    /// The first violation of the protocol by a node. The run then ends early.
    pub(super) error: Option<ViewRecord<ProtocolError>>,
    defects: RealDefects,
    /// Dropped last, after all programs have been ended.
    watchdog: Watchdog,
}

/// A node of the cluster.
#[derive(Default)]
pub(super) struct NodeProcess {
    pub(super) program: Option<Program>,
    /// Lines for its standard input.
    input: Option<UnboundedSender<String>>,
    /// Read its output and write its input.
    _tasks: Vec<Task>,
}

/// A line that a node printed; `None` if its output ended.
struct Output {
    node: NodeId,
    incarnation: u32,
    line: Option<String>,
}

/// A message on its way to a node.
#[derive(Clone, Debug)]
pub(super) struct Message {
    text: String,
    /// The order number of the event that sent it.
    sent: u64,
}

enum QueuedEvent {
    /// A message between nodes arrives.
    Arrival(NodeId, NodeId, Message),
    /// A node gets a line from a client or a service.
    Input(NodeId, String),
    /// A service gets a message from a node.
    ServiceRequest(NodeId, Value),
    /// A client gets a message from a node.
    Answer(NodeId, Value),
    /// A client stops waiting for an operation.
    GiveUp(usize),
}

/// Time between two looks at a process whose output has ended.
const EXIT_POLL: Duration = Duration::from_millis(10);

impl MaelstromCluster {
    /// Starts a new cluster with its files in this folder, and waits until it serves clients.
    ///
    /// # Errors
    /// A program cannot be started, or no node serves clients in time.
    pub(super) async fn start(
        command: &[String],
        folder: &Path,
        schedule: &Schedule<AnyOp>,
        options: &Options,
        clients: Box<dyn Clients>,
    ) -> Result<MaelstromCluster> {
        let mut watchdog = Watchdog::default();
        watchdog.create_folder(folder)?;
        let (sender, output) = unbounded_channel();
        let path = schism::internal::env_var("PATH").unwrap_or_default();
        let mut cluster = MaelstromCluster {
            exchange: RefCell::new(Exchange::new(schedule, options, clients)),
            launcher: Launcher::new(path, None)?,
            command: command.to_vec(),
            folder: folder.to_owned(),
            nodes: (0..schedule.nodes).map(|_| NodeProcess::default()).collect(),
            network: Network::new(schedule.timing.latency),
            queue: BTreeMap::new(),
            count: 0,
            sender,
            output,
            state: ClusterState::new(schedule),
            primary: None,
            error: None,
            defects: RealDefects::default(),
            watchdog,
        };
        cluster.network.distribution = options.distribution;
        for node in cluster.state.ids() {
            cluster.start_program(node)?;
        }
        if let Err(error) = checker::set_up(&mut cluster).await {
            let error = verify_room(folder).err().unwrap_or(error);
            return Err(keep_logs(folder, &error, &Secrets::of_command(command)));
        }
        // The run begins here. Messages between the nodes stay on their way.
        cluster.queue.retain(|_, event| !matches!(event, QueuedEvent::GiveUp(_)));
        for event in cluster.queue.values_mut() {
            if let QueuedEvent::Arrival(_, _, message) = event {
                message.sent = 0;
            }
        }
        cluster.state.begin_run();
        let files = cluster.state.ids().map(|node| (node, cluster.log_file(node)));
        let watch = ProgramWatch::start(cluster.state.started_at, files)?;
        cluster.state.recorder.watch = Some(watch);
        Ok(cluster)
    }

    /// The errors that a node printed.
    fn log_file(&self, node: NodeId) -> PathBuf {
        self.folder.join(format!("{node}.log"))
    }

    /// Starts a node and sends it its first message.
    pub(super) fn start_program(&mut self, node: NodeId) -> Result<()> {
        let folder = self.folder.join(node.to_string());
        std::fs::create_dir_all(&folder)?;
        let files = (&*folder, &*self.log_file(node));
        self.defects.begin_life(node, files.1, schism_linux_node::OutputScanner::default())?;
        let (program, input, output) =
            Program::start_connected(&self.launcher, &self.command, files, &mut self.watchdog)?;
        let (lines, lines_to_write) = unbounded_channel();
        let incarnation = self.state.nodes[node.index()].incarnation;
        let reader = BufReader::new(ChildStdout::from_std(output)?);
        let writer = ChildStdin::from_std(input)?;
        let sender = self.sender.clone();
        self.nodes[node.index()] = NodeProcess {
            program: Some(program),
            input: Some(lines),
            _tasks: vec![
                Task::spawn(read_lines(reader, node, incarnation, sender)),
                Task::spawn(write_lines(writer, lines_to_write)),
            ],
        };
        self.state.node_started(node);
        let init = self.exchange.get_mut().init(node);
        self.plan(self.state.timing.client_latency, QueuedEvent::Input(node, init));
        Ok(())
    }

    fn service_latency(&mut self) -> Duration {
        if self.exchange.get_mut().dialect.is_legacy {
            self.state.timing.client_latency
        } else {
            self.network.draw_latency()
        }
    }

    fn plan(&mut self, after: Duration, event: QueuedEvent) {
        self.count += 1;
        self.queue.insert((Instant::now() + after, self.count), event);
    }

    /// Sends a client's request, and returns the index of its operation.
    pub(super) fn send_request(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: AnyOp,
    ) -> usize {
        let now = self.state.now();
        let (operation, _) = self.state.recorder.record_request(step, client, node, op, now);
        self.state.record_event(Some(node), EventKind::Request(operation));
        let begun = &self.state.recorder.trace.history.operations[operation];
        let line = self.exchange.get_mut().begin_operation(operation, begun);
        match line.filter(|_| self.state.node(node).is_ready) {
            Some(line) => {
                self.plan(self.state.timing.client_latency, QueuedEvent::Input(node, line));
                self.plan(self.state.timing.client_timeout, QueuedEvent::GiveUp(operation));
            }
            None => self.complete(operation, Outcome::Refused, None),
        }
        operation
    }

    /// Ends an operation, unless it has ended already.
    fn complete(&mut self, operation: usize, outcome: Outcome<AnyRet>, node: Option<NodeId>) {
        let (now, recorder) = (self.state.now(), &mut self.state.recorder);
        recorder.complete_operation(operation, outcome, node, now);
        let ended = &recorder.trace.history.operations[operation];
        let next = self.exchange.get_mut().end_operation(operation, ended);
        if let (Some(node), Some(op)) = (ended.node, next) {
            let (step, client) = (ended.step, ended.request.client);
            self.send_request(step, client, node, op);
        }
    }

    /// Handles events until `deadline`, or until one was handled.
    pub(super) async fn handle_next_event(&mut self, deadline: Instant) -> Result<()> {
        let due = self.queue.first_key_value().map(|((at, _), _)| *at);
        if due.is_some_and(|at| at <= Instant::now()) {
            if let Some((_, event)) = self.queue.pop_first() {
                self.handle_queued_event(event);
            }
            return Ok(());
        }
        let output = tokio::select! {
            output = self.output.recv() => output,
            () = sleep_until(due.map_or(deadline, |at| at.min(deadline))) => None,
        };
        let Some(Output { node, incarnation, line }) = output else {
            return self.defects.scan(&mut self.state, |_| false);
        };
        if self.state.node(node).incarnation != incarnation {
            return Ok(());
        }
        match line {
            Some(line) => self.handle_line(node, &line),
            None => self.handle_exit(node).await?,
        }
        Ok(())
    }

    fn handle_queued_event(&mut self, event: QueuedEvent) {
        match event {
            QueuedEvent::Arrival(from, to, message) => {
                let is_up = self.nodes[to.index()].program.is_some();
                if !is_up || self.state.links.is_cut(from, to) {
                    let why = if is_up { "cut off" } else { "nobody there" };
                    self.state.record_event(Some(from), EventKind::Lost { to, why });
                    return;
                }
                self.state.recorder.trace.counts.delivered += 1;
                let text = shorten(&message.text);
                self.state.record_event(
                    Some(to),
                    EventKind::Delivered { from, sent: message.sent, text },
                );
                self.write(to, message.text);
            }
            QueuedEvent::Input(node, line) => self.write(node, line),
            QueuedEvent::ServiceRequest(node, message) => {
                let line = self.exchange.get_mut().serve(node, &message);
                let latency = self.service_latency();
                self.plan(latency, QueuedEvent::Input(node, line));
            }
            QueuedEvent::Answer(node, message) => self.handle_answer(node, &message),
            QueuedEvent::GiveUp(operation) => self.complete(operation, Outcome::Unknown, None),
        }
    }

    fn write(&self, node: NodeId, line: String) {
        if let Some(input) = &self.nodes[node.index()].input {
            // Ignore errors: the end of the node is noticed by its output.
            let _ = input.send(line);
        }
    }

    /// Passes on a message that a node printed.
    fn handle_line(&mut self, node: NodeId, line: &str) {
        match self.exchange.get_mut().route(node, line) {
            Ok(Route::Node(to, line)) => self.carry(node, to, &line),
            Ok(Route::Service(message)) => {
                let latency = self.service_latency();
                self.plan(latency, QueuedEvent::ServiceRequest(node, message));
            }
            Ok(Route::Client(message)) => {
                self.plan(self.state.timing.client_latency, QueuedEvent::Answer(node, message));
            }
            Err(error) => self.record_error(node, error),
        }
    }

    /// Sends a message over the network.
    fn carry(&mut self, from: NodeId, to: NodeId, line: &str) {
        let now = self.state.now();
        let at = self.state.recorder.next_moment(now);
        let message = Message { text: line.to_owned(), sent: at.order };
        let sent = self.network.send(
            (from, to),
            &self.state.links,
            self.state.link_effects(from, to),
            message,
        );
        self.state.recorder.trace.counts.sent += 1;
        let kind = EventKind::Sent { to, text: shorten(line), lost: sent.as_ref().err().copied() };
        self.state.recorder.trace.events.push(EventRecord {
            at,
            cause: None,
            node: Some(from),
            kind,
        });
        for (latency, message) in sent.unwrap_or_default() {
            self.plan(latency, QueuedEvent::Arrival(from, to, message));
        }
    }

    /// Delivers messages that a fault has kept back.
    pub(super) fn deliver(&mut self, from: NodeId, to: NodeId, messages: Vec<Message>) {
        for message in messages {
            self.plan(self.state.timing.latency, QueuedEvent::Arrival(from, to, message));
        }
    }

    /// Handles a message to a client.
    fn handle_answer(&mut self, node: NodeId, message: &Value) {
        match self.exchange.get_mut().read_reply(node, message) {
            Ok(Reply::Stray) => {}
            Ok(Reply::Continues(line)) => {
                self.plan(self.state.timing.client_latency, QueuedEvent::Input(node, line));
            }
            Ok(Reply::Ready) => self.state.node_ready(node),
            Ok(Reply::Answer(requested, outcome)) => {
                let is_written = matches!(outcome, Outcome::Ok(_)) && !requested.is_read;
                if is_written || self.primary.is_none() {
                    self.set_primary(node);
                }
                let operation = requested.index;
                let text = shorten(&message["body"].to_string());
                let accepted = checker::is_open(self, operation);
                self.state
                    .record_event(Some(node), EventKind::Answer { operation, text, accepted });
                self.complete(operation, outcome, Some(node));
            }
            Err(error) => self.record_error(node, error),
        }
    }

    fn set_primary(&mut self, node: NodeId) {
        let (last, changes) = self.primary.map_or((None, 0), |(last, n)| (Some(last), n));
        if self.state.node(node).is_up && self.state.node(node).role.name != PRIMARY {
            self.primary = Some((node, changes + 1));
            if let Some(last) = last {
                self.state.set_role(last, Role::NONE);
            }
            self.state.set_role(node, Role::named(PRIMARY, changes + 1));
        }
    }

    /// Checks that the nodes can still write their files.
    pub(super) fn verify_room(&self) -> Result<()> {
        verify_room(&self.folder)
    }

    /// Records that a node has ended by itself.
    async fn handle_exit(&mut self, node: NodeId) -> Result<()> {
        // The output ends a moment before the process does.
        let deadline = Instant::now() + Duration::from_secs(1);
        let mut status = None;
        while status.is_none() && Instant::now() < deadline {
            tokio::time::sleep(EXIT_POLL).await;
            status = self.nodes[node.index()].program.as_mut().and_then(Program::exit_status);
        }
        self.end_program(node, DownCause::Exit).await?;
        self.record_exit(node, status);
        Ok(())
    }

    fn record_exit(&mut self, node: NodeId, status: Option<std::process::ExitStatus>) {
        let what = match status {
            Some(status) => format!("ended by itself ({status})"),
            None => "closed its output".to_owned(),
        };
        let mut error = self.exchange().exit_error(node, &what, &self.last_errors(node));
        let by_signal = status.filter(|status| status.code().is_none());
        error.signal = by_signal.map(|status| signal_name(status).unwrap_or_default());
        self.record_error(node, error);
    }

    fn record_error(&mut self, node: NodeId, error: ProtocolError) {
        let now = self.state.now();
        let incarnation = self.state.nodes[node.index()].incarnation;
        let at = self.state.recorder.next_moment(now);
        self.error.get_or_insert(ViewRecord { at, node, incarnation, view: error });
    }

    /// Ends a node that runs, and all its processes. Only a node that is stopped gets time to end by itself.
    pub(super) async fn end_program(&mut self, node: NodeId, cause: DownCause) -> Result<()> {
        let state = &mut self.nodes[node.index()];
        let Some(program) = state.program.take() else { return Ok(()) };
        *state = NodeProcess::default();
        self.exchange.get_mut().has_hidden_path = true;
        if cause != DownCause::Stop {
            // Its streams are closed already, so an exit means nothing.
            program.kill().await?;
            self.defects.scan(&mut self.state, |other| other == node)?;
        } else {
            self.defects.judge_stop(&mut self.state, (node, &program.stop().await?), |_| false)?;
        }
        self.state.node_ended(node, cause);
        Ok(())
    }

    /// Ends all processes, and returns the record of the run.
    pub(super) async fn finish(mut self) -> Result<Trace<AnyNode>> {
        for node in self.state.ids() {
            if let Some(program) = self.nodes[node.index()].program.take()
                && let Some(status) = program.kill().await?
            {
                self.record_exit(node, Some(status));
            }
        }
        for (step, kind) in &self.network.idle_faults {
            self.state.recorder.withdraw_fault(*step, *kind, "no such message was sent".to_owned());
        }
        let logs: Vec<_> =
            self.state.ids().map(|node| (node, read_whole(&self.log_file(node)))).collect();
        logs.iter().try_for_each(|(node, log)| verify_room_in_log(&self.folder, *node, log))?;
        let now = self.state.now();
        let caveats = self.state.recorder.end_watch(now);
        self.defects.scan(&mut self.state, |_| true)?;
        let mut trace = self.state.into_trace();
        self.defects.record(
            |node| [node.to_string(), String::new()],
            trace.ended.time,
            &mut trace.remarks,
        );
        trace.remarks.logs = logs;
        self.exchange.get_mut().complete(&mut trace, caveats);
        Ok(trace)
    }
}

impl Cluster for MaelstromCluster {
    fn exchange(&self) -> RefMut<'_, Exchange> {
        self.exchange.borrow_mut()
    }

    fn history(&self) -> &History<AnySpec> {
        &self.state.recorder.trace.history
    }

    fn now(&self) -> Time {
        self.state.now()
    }

    fn has_ended(&self) -> bool {
        self.is_over()
    }

    fn end_run(&mut self, end: End) {
        self.state.recorder.end(end);
    }

    fn is_ready(&self, node: NodeId) -> bool {
        self.state.node(node).is_ready
    }

    fn protocol_error(&self) -> Option<String> {
        self.error.as_ref().map(|error| error.view.text.clone())
    }

    fn last_errors(&self, node: NodeId) -> String {
        describe_errors(node, &last_lines(&self.log_file(node)))
    }

    fn record_gauge(&mut self, name: &'static str, value: u64) {
        let at = self.state.recorder.next_moment(self.state.now());
        self.state.recorder.trace.gauges.set(at, CLUSTER, name, value);
    }

    fn ask(&mut self, node: NodeId, op: AnyOp) -> usize {
        self.send_request(None, ClientId::PROBE, node, op)
    }

    async fn handle_event(&mut self, deadline: Time) -> Result<()> {
        self.wait(self.state.started_at + Duration::from_micros(deadline.0)).await
    }
}

async fn read_lines(
    mut reader: BufReader<ChildStdout>,
    node: NodeId,
    incarnation: u32,
    sender: UnboundedSender<Output>,
) {
    loop {
        let mut bytes = Vec::new();
        let has_ended = !matches!(reader.read_until(b'\n', &mut bytes).await, Ok(1..));
        let line = String::from_utf8_lossy(&bytes).trim().to_owned();
        if has_ended || !line.is_empty() {
            let line = (!has_ended).then_some(line);
            // Ignore errors: the receiver is only gone when the cluster ends.
            let _ = sender.send(Output { node, incarnation, line });
        }
        if has_ended {
            return;
        }
    }
}

async fn write_lines(mut writer: ChildStdin, mut lines: UnboundedReceiver<String>) {
    while let Some(line) = lines.recv().await {
        if writer.write_all(format!("{line}\n").as_bytes()).await.is_err() {
            // The node has closed its input. The lines are lost, as if it had ignored them.
            return;
        }
    }
}
