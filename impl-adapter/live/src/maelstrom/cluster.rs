//! A cluster of nodes that speak the Maelstrom protocol: starts and ends their processes, carries their
//! messages, plays their clients and services, and records what happens.

use super::MaelstromNode;
use super::faults::PRIMARY;
use super::network::Network;
use super::protocol::ProtocolError;
use super::services::Services;
use super::workload::{Workload, expect_success, read_outcome};
use crate::Task;
use crate::processes::cluster::last_lines;
use crate::processes::program::{Launcher, Program};
use crate::processes::watchdog::Watchdog;
use crate::real_time::quiesce::outcome_of;
use crate::real_time::state::{ClusterState, DownCause};
use schism::history::Outcome;
use schism::trace::{EventKind, EventRecord, Trace};
use schism::{ClientId, NodeId, Role, Schedule};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

/// A running cluster.
pub(super) struct MaelstromCluster<W: Workload> {
    launcher: Launcher,
    /// The command that starts a node.
    command: Vec<String>,
    /// The folder of the cluster, with one for each node.
    folder: PathBuf,
    pub(super) nodes: Vec<NodeProcess>,
    pub(super) network: Network<Message>,
    services: Services,
    /// Events that happen later, by time and then in the order in which they were planned.
    queue: BTreeMap<(Instant, u64), QueuedEvent>,
    /// Requests without an answer, by the ids of their messages.
    requests: BTreeMap<u64, Request>,
    /// Number of messages and events so far, from which they get their ids.
    count: u64,
    sender: UnboundedSender<Output>,
    output: UnboundedReceiver<Output>,
    pub(super) state: ClusterState<MaelstromNode<W>>,
    /// The node that answered the last write, and how often that has changed. The protocol names no
    /// leaders, but where one exists, it is this node.
    pub(super) primary: Option<(NodeId, u64)>,
    /// Whether data could take a path that the record does not show: through a service, or through the
    /// files of a node that went down.
    has_hidden_path: bool,
    /// The first violation of the protocol by a node. The run then ends early.
    pub(super) error: Option<ProtocolError>,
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
    /// A service gets a message: its name, the node, and the message.
    ServiceRequest(String, NodeId, Value),
    /// A client gets the body of a message from a node.
    Answer(NodeId, Value),
    /// A client stops waiting for an operation.
    GiveUp(usize),
}

/// A request that waits for its answer.
struct Request {
    body: Value,
    /// The operation of a client; `None` for a message that prepares a node.
    operation: Option<usize>,
}

/// How long nodes may take to start and to serve the first request. Some wait for several seconds before
/// they elect a leader.
const START_MAX: Duration = Duration::from_secs(30);
/// Time between two attempts of a request that must succeed.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// Longest time between two reads of the same kind in the final phase.
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(400);
/// The name of the client that prepares nodes, and sends requests after all faults have ended.
const CHECKER: &str = "c1000";

impl<W: Workload> MaelstromCluster<W> {
    /// Starts a new cluster with its files in this folder, and waits until it serves clients.
    ///
    /// # Errors
    /// A program cannot be started, or no node serves clients in time.
    pub(super) async fn start(
        command: &[String],
        folder: &Path,
        schedule: &Schedule<W::Op>,
    ) -> Result<MaelstromCluster<W>> {
        let mut watchdog = Watchdog::start()?;
        watchdog.create_folder(folder)?;
        let (sender, output) = unbounded_channel();
        let path = schism::check::env_var("PATH").unwrap_or_default();
        let mut cluster = MaelstromCluster {
            launcher: Launcher::new(path, None)?,
            command: command.to_vec(),
            folder: folder.to_owned(),
            nodes: (0..schedule.nodes).map(|_| NodeProcess::default()).collect(),
            network: Network::new(schedule.timing.latency),
            services: Services::new(),
            queue: BTreeMap::new(),
            requests: BTreeMap::new(),
            count: 0,
            sender,
            output,
            state: ClusterState::new(schedule),
            primary: None,
            has_hidden_path: false,
            error: None,
            watchdog,
        };
        for node in cluster.state.ids() {
            cluster.start_program(node)?;
        }
        cluster.wait_until_serving(Instant::now() + START_MAX).await?;
        // The run begins here. Messages between the nodes stay on their way.
        cluster.requests.clear();
        cluster.queue.retain(|_, event| !matches!(event, QueuedEvent::GiveUp(_)));
        for event in cluster.queue.values_mut() {
            if let QueuedEvent::Arrival(_, _, message) = event {
                message.sent = 0;
            }
        }
        cluster.state.begin_run();
        Ok(cluster)
    }

    async fn wait_until_serving(&mut self, deadline: Instant) -> Result<()> {
        let mut turn = 0;
        loop {
            if let Some(error) = &self.error {
                return Err(Error::other(error.text.clone()));
            }
            if Instant::now() >= deadline {
                let waiting =
                    self.state.ids().find(|node| !self.state.nodes[node.index()].is_ready);
                let what = match waiting {
                    Some(node) => format!("{node} did not answer the message `init`"),
                    None => format!("no node answered `{}`", W::first_read()),
                };
                let log = last_lines(&self.log_file(waiting.unwrap_or(NodeId(1))));
                let text =
                    format!("{what} within {} s; the last errors:\n{log}", START_MAX.as_secs());
                return Err(Error::other(text));
            }
            if self.state.nodes.iter().all(|node| node.is_ready) {
                let node = NodeId::from_index(turn % self.nodes.len());
                turn += 1;
                let operation = self.send_request(None, ClientId::PROBE, node, W::first_read());
                if matches!(outcome_of(self, operation).await?, Outcome::Ok(_)) {
                    return Ok(());
                }
            }
            self.handle_next_event(Instant::now() + RETRY_PAUSE).await?;
        }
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
        let names: Vec<String> = self.state.ids().map(|node| node.to_string()).collect();
        let body = json!({ "type": "init", "node_id": node.to_string(), "node_ids": names });
        self.request(node, CHECKER, body, None);
        Ok(())
    }

    /// Sends a request to a node.
    fn request(&mut self, node: NodeId, client: &str, mut body: Value, operation: Option<usize>) {
        self.count += 1;
        let id = self.count;
        body["msg_id"] = id.into();
        let message = json!({ "src": client, "dest": node.to_string(), "body": body });
        self.requests.insert(id, Request { body, operation });
        let input = QueuedEvent::Input(node, message.to_string());
        self.plan(self.state.timing.client_latency, input);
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
        op: W::Op,
    ) -> usize {
        let now = self.state.now();
        let body = W::request(&op, &self.state.recorder.trace.history);
        let (operation, _) = self.state.recorder.record_request(step, client, node, op, now);
        self.state.record_event(Some(node), EventKind::Request(operation));
        match body.filter(|_| self.state.node(node).is_ready) {
            Some(body) => {
                let name = client.to_string();
                let name = if client == ClientId::PROBE { CHECKER } else { &name };
                self.request(node, name, body, Some(operation));
                self.plan(self.state.timing.client_timeout, QueuedEvent::GiveUp(operation));
            }
            None => self.state.recorder.complete_operation(operation, Outcome::Refused, None, now),
        }
        operation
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
        let Some(Output { node, incarnation, line }) = output else { return Ok(()) };
        if self.state.node(node).incarnation != incarnation {
            return Ok(());
        }
        match line {
            Some(line) => {
                if let Err(error) = self.handle_line(node, &line) {
                    self.record_error(node, error);
                }
            }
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
            QueuedEvent::ServiceRequest(service, node, message) => {
                self.has_hidden_path = true;
                let client = message["src"].as_str().unwrap_or_default();
                let mut body = self.services.handle(&service, client, &message["body"]);
                body["in_reply_to"] = message["body"]["msg_id"].clone();
                let answer = json!({ "src": service, "dest": node.to_string(), "body": body });
                self.plan(
                    self.state.timing.client_latency,
                    QueuedEvent::Input(node, answer.to_string()),
                );
            }
            QueuedEvent::Answer(node, body) => {
                if let Err(reason) = self.handle_answer(node, &body) {
                    let text = format!("{node} answered {}: {reason}.", shorten(&body.to_string()));
                    self.record_error(
                        node,
                        ProtocolError { clause: "an answer is malformed", text },
                    );
                }
            }
            QueuedEvent::GiveUp(operation) => {
                let now = self.state.now();
                self.state.recorder.complete_operation(operation, Outcome::Unknown, None, now);
            }
        }
    }

    fn write(&self, node: NodeId, line: String) {
        if let Some(input) = &self.nodes[node.index()].input {
            // Ignore errors: the end of the node is noticed by its output.
            let _ = input.send(line);
        }
    }

    /// Passes on a message that a node printed.
    fn handle_line(&mut self, node: NodeId, line: &str) -> std::result::Result<(), ProtocolError> {
        let error = |reason: &str| ProtocolError {
            clause: "a message is malformed",
            text: format!("{node} printed `{}`, {reason}.", shorten(line)),
        };
        let message: Value =
            serde_json::from_str(line).map_err(|_| error("which is no JSON message"))?;
        if !message["body"].is_object() {
            return Err(error("which has no `body`"));
        }
        let receiver = message["dest"].as_str().unwrap_or_default();
        if let Some(to) = self.state.ids().find(|node| node.to_string() == receiver) {
            self.carry(node, to, line);
        } else if Services::contains(receiver) {
            let request = QueuedEvent::ServiceRequest(receiver.to_owned(), node, message);
            self.plan(self.state.timing.client_latency, request);
        } else if receiver.starts_with('c') {
            let answer = QueuedEvent::Answer(node, message["body"].clone());
            self.plan(self.state.timing.client_latency, answer);
        } else {
            return Err(error("but there is no such `dest`"));
        }
        Ok(())
    }

    /// Sends a message over the network.
    fn carry(&mut self, from: NodeId, to: NodeId, line: &str) {
        let now = self.state.now();
        let at = self.state.recorder.next_moment(now);
        let message = Message { text: line.to_owned(), sent: at.order };
        let sent = self.network.send(
            (from, to),
            &self.state.links,
            self.state.link_faults(from, to),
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
    fn handle_answer(&mut self, node: NodeId, body: &Value) -> std::result::Result<(), String> {
        let id = body["in_reply_to"].as_u64().ok_or("it has no `in_reply_to`")?;
        // Answers that come twice, or after the client has stopped waiting, are dropped.
        let Some(request) = self.requests.remove(&id) else { return Ok(()) };
        let now = self.state.now();
        if let Some(operation) = request.operation {
            let op = &self.state.recorder.trace.history.operations[operation].op;
            let outcome = read_outcome::<W>(op, &request.body, body)?;
            let is_written = matches!(outcome, Outcome::Ok(_)) && !W::is_read(op);
            let text = shorten(&body.to_string());
            let accepted = self.state.recorder.outcome(operation).is_none();
            if is_written || self.primary.is_none() {
                self.set_primary(node);
            }
            self.state.record_event(Some(node), EventKind::Answer { operation, text, accepted });
            self.state.recorder.complete_operation(operation, outcome, Some(node), now);
            return Ok(());
        }
        expect_success(&request.body, body)?;
        let setup = W::setup(self.nodes.len()).filter(|_| request.body["type"] == "init");
        if let Some(setup) = setup {
            self.request(node, CHECKER, setup, None);
            return Ok(());
        }
        self.state.node_ready(node);
        Ok(())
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

    /// Records that a node has ended by itself.
    async fn handle_exit(&mut self, node: NodeId) -> Result<()> {
        self.end_program(node, DownCause::Exit).await?;
        let log = last_lines(&self.log_file(node));
        let log = if log.is_empty() {
            "It had printed no errors.".to_owned()
        } else {
            format!("Its last errors:\n{log}")
        };
        let text = format!("{node} ended by itself. {log}");
        self.record_error(node, ProtocolError { clause: "a node ends by itself", text });
        Ok(())
    }

    fn record_error(&mut self, node: NodeId, error: ProtocolError) {
        let now = self.state.now();
        let incarnation = self.state.nodes[node.index()].incarnation;
        self.state.recorder.record_view(node, incarnation, Some(error.clone()), now);
        self.error.get_or_insert(error);
    }

    /// Ends a node that runs, and all its processes. Only a node that is stopped gets time to end by itself.
    pub(super) async fn end_program(&mut self, node: NodeId, cause: DownCause) -> Result<()> {
        let state = &mut self.nodes[node.index()];
        let Some(program) = state.program.take() else { return Ok(()) };
        *state = NodeProcess::default();
        self.has_hidden_path = true;
        if cause != DownCause::Stop {
            program.kill(&mut self.watchdog).await?;
        } else if !program.stop(&mut self.watchdog).await? {
            let note = "did not stop in time, and was killed".to_owned();
            self.state.record_event(Some(node), EventKind::Note(note));
        }
        self.state.node_ended(node, cause);
        Ok(())
    }

    /// Reads from all nodes at the same time until their answers are complete. Returns the index of a
    /// read that got no answer in time.
    pub(super) async fn read_until_complete(&mut self, deadline: Instant) -> Result<Option<usize>> {
        let mut readers: Vec<FinalReader> = self.state.ids().map(FinalReader::new).collect();
        while self.error.is_none() {
            let mut unanswered = None;
            let mut is_complete = true;
            for reader in &mut readers {
                let last = reader.operation;
                if last.is_some_and(|operation| self.state.recorder.outcome(operation).is_none()) {
                    (is_complete, unanswered) = (false, last);
                    continue;
                }
                let history = &self.state.recorder.trace.history;
                let Some(read) = W::next_final_read(history, reader.node) else { continue };
                is_complete = false;
                let is_ok = |operation: usize| {
                    matches!(history.operations[operation].outcome, Outcome::Ok(_))
                };
                unanswered = last.filter(|operation| !is_ok(*operation)).or(unanswered);
                let repeats = last.is_some_and(|last| history.operations[last].op == read);
                if !repeats || Instant::now() >= reader.due {
                    reader.operation =
                        Some(self.send_request(None, ClientId::PROBE, reader.node, read));
                    reader.pause =
                        if repeats { RETRY_PAUSE_MAX.min(reader.pause * 2) } else { RETRY_PAUSE };
                    reader.due = Instant::now() + reader.pause;
                }
            }
            if is_complete {
                return Ok(None);
            }
            if Instant::now() >= deadline {
                return Ok(unanswered);
            }
            self.handle_next_event(deadline.min(Instant::now() + RETRY_PAUSE)).await?;
        }
        Ok(None)
    }

    /// Ends all processes, and returns the record of the run.
    pub(super) async fn finish(mut self) -> Result<Trace<MaelstromNode<W>>> {
        for state in &mut self.nodes {
            if let Some(program) = state.program.take() {
                program.kill(&mut self.watchdog).await?;
            }
        }
        let mut trace = self.state.into_trace();
        if self.has_hidden_path {
            // Reports follow a request through the messages to find the nodes that cannot have it.
            for record in &mut trace.events {
                if let EventKind::Request(place) = record.kind {
                    let operation = &trace.history.operations[place];
                    let text = format!("is asked: {} {}", operation.request.client, operation.op);
                    record.kind = EventKind::Note(text);
                }
            }
        }
        Ok(trace)
    }
}

/// Reads the final state of one node.
struct FinalReader {
    node: NodeId,
    /// The last read.
    operation: Option<usize>,
    pause: Duration,
    /// When the same read may be repeated.
    due: Instant,
}

impl FinalReader {
    fn new(node: NodeId) -> FinalReader {
        FinalReader { node, operation: None, pause: RETRY_PAUSE, due: Instant::now() }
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

/// The start of a message, for reports.
fn shorten(text: &str) -> String {
    const LENGTH_MAX: usize = 200;
    match text.char_indices().nth(LENGTH_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
