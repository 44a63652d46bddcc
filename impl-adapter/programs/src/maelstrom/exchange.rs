//! The messages of one run: creates those of clients and services, and reads those that nodes print. It has
//! no clock and no processes, so runs in real and in virtual time share it.

use super::clients::Clients;
use super::dialect::Dialect;
use super::options::Options;
use super::protocol::ProtocolError;
use super::services::Services;
use super::topology::Topology;
use super::workload::{expect_success, quote_long_numbers, to_number};
use crate::message_labels::label_json;
use schism::history::{Operation, Outcome};
use schism::seed::Draws;
use schism::{ClientId, Node, NodeId, RequestId, Schedule, Spec};
use schism_core::schedule::{Action, Timing};
use schism_recording::trace;
use schism_recording::trace::{ClientError, ClientErrorKind, EventKind, ProgramRemarks, Trace};
use schism_search::any_node::{AnyOp, AnyRet, AnySpec};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};

/// When nodes are read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ReadMode {
    /// Until their answers are complete.
    Repeated,
    /// The same, unless a first read is incomplete and its node sends messages.
    Early,
    /// After the settle time.
    Once,
}

/// The clients and services of one run.
pub(super) struct Exchange {
    pub clients: Box<dyn Clients>,
    pub dialect: Dialect,
    pub timing: Timing,
    /// Replaces the first message of the workload.
    topology: Option<Topology>,
    pub read_mode: ReadMode,
    /// Whether each request must have ended before the checker sends its own.
    pub awaits_all_answers: bool,
    /// Whether a write must succeed for the cluster to count as working.
    pub is_trial: bool,
    services: Services,
    /// Requests without an answer, by the name of the client and the id of the message.
    requests: BTreeMap<(String, u64), Request>,
    /// The id of the last message of each client that has sent one.
    last_ids: BTreeMap<String, u64>,
    /// The operations for which clients wait, each with the error that a node has answered.
    pub open: BTreeMap<usize, (ClientId, Option<String>)>,
    /// Requests of a load that were due while their client waited.
    pub overdue: BTreeMap<ClientId, VecDeque<AnyOp>>,
    /// Number of writes that were acknowledged.
    pub acknowledged: u64,
    /// For each node, its messages to other nodes, and those to and from services.
    pub sent: Vec<u64>,
    /// The errors that clients got, each with the index of its operation.
    pub errors: Vec<(usize, ClientError)>,
    /// The request of each operation with its answer; `None` if no report will quote them.
    pub quoted: Option<BTreeMap<usize, trace::Exchange>>,
    /// The last message that a client ignored, because it answered none of its requests.
    pub stray: Option<String>,
    /// Number of messages so far, from which they get their ids.
    count: u64,
    /// Whether data could take a path that the record does not show: through a service, or through the
    /// files of a node that went down.
    pub has_hidden_path: bool,
}

/// A request that waits for its answer.
struct Request {
    body: Value,
    /// `None` for a message that prepares a node.
    operation: Option<RequestedOperation>,
}

/// The operation of a client.
#[derive(Clone, Copy)]
pub(super) struct RequestedOperation {
    /// Its place in the history.
    pub index: usize,
    pub id: RequestId,
    pub is_read: bool,
}

/// The receiver of a message that a node printed, with the message.
pub(super) enum Route {
    Node(NodeId, String),
    Service(Value),
    Client(Value),
}

/// The meaning of a message to a client.
pub(super) enum Reply {
    /// It answers no request.
    Stray,
    /// The node must get this line before it is ready.
    Continues(String),
    /// The node serves clients from now on.
    Ready,
    Answer(RequestedOperation, Outcome<AnyRet>),
}

/// The name of the client that prepares nodes, and sends requests after all faults have ended.
const CHECKER: &str = "c1000";
/// Number of requests with which a client catches up after slow answers. It skips further ones.
const OVERDUE_MAX: usize = 16;

impl Exchange {
    pub(super) fn new(
        schedule: &Schedule<AnyOp>,
        options: &Options,
        clients: Box<dyn Clients>,
    ) -> Exchange {
        let dialect = Dialect::new(options, schedule.nodes, schedule.timing);
        let has_load = schedule.steps.iter().any(|step| matches!(step.action, Action::Load(_)));
        let read_mode = match clients.is_eventual() {
            true if has_load => ReadMode::Once,
            true => ReadMode::Early,
            false => ReadMode::Repeated,
        };
        Exchange {
            clients,
            dialect,
            timing: schedule.timing,
            topology: options.topology,
            read_mode,
            awaits_all_answers: has_load || options.availability.is_some(),
            is_trial: schedule.steps.is_empty() && !dialect.is_legacy,
            services: Services::new(),
            requests: BTreeMap::new(),
            last_ids: BTreeMap::new(),
            open: BTreeMap::new(),
            overdue: BTreeMap::new(),
            acknowledged: 0,
            sent: vec![0; schedule.nodes as usize],
            errors: Vec::new(),
            quoted: Some(BTreeMap::new()),
            stray: None,
            count: 0,
            has_hidden_path: false,
        }
    }

    /// Forgets the requests of the set-up.
    pub(super) fn begin_run(&mut self) {
        self.requests.clear();
        self.clients.clear();
        self.errors.clear();
        self.quoted.iter_mut().for_each(BTreeMap::clear);
        self.sent.fill(0);
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> + Clone + use<> {
        (0..self.sent.len()).map(NodeId::from_index)
    }

    /// The name of a node in reports, and that in messages if it differs.
    pub(super) fn describe(&self, node: NodeId) -> String {
        if self.dialect.zero == Some(node) { format!("{node} (n0)") } else { node.to_string() }
    }

    /// Number of messages so far that no client sent or got.
    pub(super) fn messages(&self) -> u64 {
        self.sent.iter().sum()
    }

    /// The type of a request without an answer, in quotes.
    pub(super) fn unanswered_type(&self) -> String {
        self.requests.values().next().map(|open| open.body["type"].to_string()).unwrap_or_default()
    }

    /// The first line for a node that has started.
    pub(super) fn init(&mut self, node: NodeId) -> String {
        let (name, names) = (self.dialect.name(node), self.dialect.names());
        let body = json!({ "type": "init", "node_id": name, "node_ids": names });
        self.request(node, CHECKER, body, None)
    }

    /// Records that an operation has begun. Returns the line that requests it, unless there is nothing to
    /// request.
    pub(super) fn begin_operation(
        &mut self,
        index: usize,
        operation: &Operation<AnySpec>,
    ) -> Option<String> {
        let (id, node) = (operation.request, operation.node?);
        let body = self.clients.request(&operation.op, node, self.dialect.is_legacy);
        self.open.insert(index, (id.client, None));
        self.clients.record(index, operation);
        let name = id.client.to_string();
        let name = if id.client == ClientId::PROBE { CHECKER } else { &name };
        let requested = RequestedOperation { index, id, is_read: AnySpec::is_read(&operation.op) };
        Some(self.request(node, name, body?, Some(requested)))
    }

    /// Records that an operation has ended. Returns the overdue one that its client sends now.
    pub(super) fn end_operation(
        &mut self,
        index: usize,
        operation: &Operation<AnySpec>,
    ) -> Option<AnyOp> {
        let (client, answered) = self.open.remove(&index)?;
        let error = match (&operation.outcome, answered) {
            (Outcome::Ok(_), _) => None,
            (_, Some(error)) => Some(error.into()),
            (Outcome::Refused, None) => Some("the request was not sent".to_owned().into()),
            (Outcome::Unknown, None) => {
                let stray = self.stray.as_ref().map(|text| format!("; {text}")).unwrap_or_default();
                let text = format!("no answer within {:?}{stray}", self.timing.client_timeout);
                Some(ClientError { kind: ClientErrorKind::TimedOut, text })
            }
        };
        self.acknowledged += u64::from(error.is_none() && !AnySpec::is_read(&operation.op));
        self.errors.extend(error.map(|error| (index, error)));
        self.clients.record(index, operation);
        self.overdue.get_mut(&client).and_then(VecDeque::pop_front)
    }

    /// The next operation of a load, if it is sent now. Like those of Maelstrom, a client waits for each answer.
    pub(super) fn load_op(
        &mut self,
        client: ClientId,
        draws: &mut Draws,
        unique: u64,
    ) -> Option<AnyOp> {
        let op = self.clients.generate(draws, unique);
        if self.dialect.is_legacy || self.open.values().all(|(other, _)| *other != client) {
            return Some(op);
        }
        let overdue = self.overdue.entry(client).or_default();
        if overdue.len() < OVERDUE_MAX {
            overdue.push_back(op);
        }
        None
    }

    fn request(
        &mut self,
        node: NodeId,
        client: &str,
        mut body: Value,
        operation: Option<RequestedOperation>,
    ) -> String {
        self.count += 1;
        let id = self.last_ids.entry(client.to_owned()).or_default();
        *id = if self.dialect.is_legacy { self.count } else { *id + 1 };
        body["msg_id"] = (*id).into();
        if let Some((quoted, operation)) = self.quoted.as_mut().zip(operation.as_ref()) {
            let (order, sent) = (self.count, shorten(&body.to_string()));
            quoted.insert(operation.index, trace::Exchange { order, node, sent, received: None });
        }
        self.requests.insert((client.to_owned(), *id), Request { body: body.clone(), operation });
        self.line(client, node, &body)
    }

    /// A message from a client or a service to a node.
    fn line(&mut self, sender: &str, node: NodeId, body: &Value) -> String {
        let message = json!({ "src": sender, "dest": self.dialect.name(node), "body": body });
        self.with_id(&message, &message.to_string())
    }

    /// Adds the field `id` to the text of a message, as Maelstrom does. The rest stays as it was written.
    fn with_id(&mut self, message: &Value, line: &str) -> String {
        self.count += 1;
        match line.strip_suffix('}') {
            Some(start) if !self.dialect.is_legacy && message.get("id").is_none() => {
                format!("{start},\"id\":{}}}", self.count)
            }
            _ => line.to_owned(),
        }
    }

    /// Finds the receiver of a line that a node printed.
    pub(super) fn route(&mut self, node: NodeId, line: &str) -> Result<Route, ProtocolError> {
        let error = |reason: &str| ProtocolError {
            signal: None,
            crash: None,
            clause: "a message is malformed",
            text: format!("{} printed `{}`, {reason}.", self.describe(node), shorten(line)),
        };
        let parse = |line: &str| {
            serde_json::from_str::<Value>(line).map_err(|_| error("which is no JSON message"))
        };
        let message = parse(line)?;
        if !message["body"].is_object() {
            return Err(error("which has no `body`"));
        }
        let [sender, receiver] = ["src", "dest"].map(|field| message[field].as_str().unwrap_or(""));
        let exists = |name: &str| {
            self.dialect.node(name).is_some()
                || Services::contains(name)
                || self.last_ids.contains_key(name)
        };
        if !exists(sender) && !self.dialect.is_legacy {
            return Err(error("but there is no such `src`"));
        }
        if let Some(to) = self.dialect.node(receiver) {
            self.sent[node.index()] += 1;
            Ok(Route::Node(to, self.with_id(&message, line)))
        } else if Services::contains(receiver) {
            self.sent[node.index()] += 2;
            Ok(Route::Service(message))
        } else if exists(receiver) {
            let has_id = message["body"]["type"] == "generate_ok";
            Ok(Route::Client(if has_id { parse(&quote_long_numbers(line))? } else { message }))
        } else if self.dialect.zero.is_some_and(|last| last.to_string() == receiver) {
            Err(error("but there is no such `dest`; --first-node n1 counts nodes from 1"))
        } else {
            Err(error("but there is no such `dest`"))
        }
    }

    /// Lets a service handle the message of a node, and returns its answer.
    pub(super) fn serve(&mut self, node: NodeId, message: &Value) -> String {
        self.has_hidden_path = true;
        let [client, service] = ["src", "dest"].map(|field| message[field].as_str().unwrap_or(""));
        let mut body = self.services.handle(service, client, &message["body"]);
        body["in_reply_to"] = message["body"]["msg_id"].clone();
        self.line(service, node, &body)
    }

    /// Reads a message to a client.
    pub(super) fn read_reply(
        &mut self,
        node: NodeId,
        message: &Value,
    ) -> Result<Reply, ProtocolError> {
        let (client, body) = (message["dest"].as_str().unwrap_or_default(), &message["body"]);
        self.try_read_reply(node, client, body).map_err(|reason| {
            let (name, body) = (self.describe(node), shorten(&body.to_string()));
            let text = format!("{name} answered {body}: {reason}.");
            ProtocolError { clause: "an answer is malformed", text, signal: None, crash: None }
        })
    }

    fn try_read_reply(
        &mut self,
        node: NodeId,
        client: &str,
        body: &Value,
    ) -> Result<Reply, String> {
        let id = to_number(&body["in_reply_to"]);
        if id.is_none() && self.dialect.is_legacy {
            return Err("it has no `in_reply_to`".to_owned());
        }
        // Clients ignore all other messages, such as a second answer.
        let Some(request) = id.and_then(|id| self.requests.remove(&(client.to_owned(), id))) else {
            let text = shorten(&body.to_string());
            self.stray = Some(format!("{client} got {text}, which answers none of its requests"));
            return Ok(Reply::Stray);
        };
        if let Some(operation) = request.operation {
            if let Some(exchange) = self.quoted.as_mut().and_then(|it| it.get_mut(&operation.index))
                && self.open.contains_key(&operation.index)
            {
                exchange.received = Some(shorten(&body.to_string()));
            }
            let outcome = self.clients.outcome(operation.index, &request.body, body)?;
            if let Some((_, error)) = self.open.get_mut(&operation.index)
                && !matches!(outcome, Outcome::Ok(_))
            {
                // Without its ids, equal errors can be counted.
                *error = Some(json!({ "code": body["code"], "text": body["text"] }).to_string());
            }
            return Ok(Reply::Answer(operation, outcome));
        }
        expect_success(&request.body, body)?;
        let setup = self.clients.setup(self.sent.len()).filter(|_| request.body["type"] == "init");
        let setup = setup.map(|setup| match self.topology {
            Some(topology) => topology.message(&self.dialect.names()),
            None => setup,
        });
        Ok(setup
            .map_or(Reply::Ready, |body| Reply::Continues(self.request(node, CHECKER, body, None))))
    }

    /// The error of a node that was not asked to end. `errors` is the sentence about its standard error.
    pub(super) fn exit_error(&self, node: NodeId, what: &str, errors: &str) -> ProtocolError {
        let text = format!("{} {what}. {errors}", self.describe(node));
        ProtocolError { clause: super::protocol::EXIT, text, signal: None, crash: None }
    }

    /// Adds what clients know to the record of a run.
    pub(super) fn complete<N: Node<Spec = AnySpec>>(
        &mut self,
        trace: &mut Trace<N>,
        caveats: Vec<String>,
    ) {
        trace.remarks.programs = Some(ProgramRemarks::new(label_json, caveats));
        trace.remarks.clients.errors = std::mem::take(&mut self.errors);
        trace.remarks.clients.exchanges = self.quoted.take().into_iter().flatten().collect();
        if let Some(node) = self.dialect.zero {
            trace.remarks.notes.push(("names", format!("{node} is called n0 in messages")));
        }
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
    }
}

/// The sentence about the last lines of a node's standard error.
pub(super) fn describe_errors(node: NodeId, last_lines: &str) -> String {
    match last_lines {
        "" => format!("{node} printed no errors."),
        _ => format!("The last errors of {node}:\n{last_lines}"),
    }
}

/// The start of a message, for reports.
pub(super) fn shorten(text: &str) -> String {
    const LENGTH_MAX: usize = 200;
    schism_core::quote::shorten(text, LENGTH_MAX)
}
