//! Sends the requests of clients, keeps their sessions, and records the answers.

use super::{Change, ClusterEvent, FIRST_OWN_KEY, Hosts, ProcessCluster};
use crate::processes::client::{Connection, Problem, Reply, with_value_size};
use crate::processes::system::Promise;
use crate::processes::workload::{ClientOp, ClientRet};
use schism::history::Outcome;
use schism::spec::workload::{Op, Ret};
use schism::{ClientId, NodeId, Spec, Time};
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::state::Clause;
use schism_recording::trace::{ClientError, ClientErrorKind, EventKind};
use schism_search::any_node::{AnyNode, AnyOp, AnyRet, AnySpec};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const UNWRITTEN_VALUE: Clause = Clause {
    property: "integrity",
    name: "a value that nobody wrote",
    rule: "a read returns only values that a client has written",
};

/// The name of the first session that is not the first one of its client.
const FIRST_LATER_SESSION: u32 = 1_000;

/// A client of the schedule, and the node of its connection; `None` if it reaches all nodes.
pub(super) type SessionKey = (ClientId, Option<NodeId>);

/// The connections of the clients.
#[derive(Default)]
pub(super) struct Sessions {
    /// The connections without an open request, each with the name of its client in the history.
    idle: BTreeMap<SessionKey, (ClientId, Connection)>,
    /// The time by which the first client of each key must have started; `None` once it has answered. Later
    /// ones do not count, or a node that hangs would slow down the schedule.
    first_starts: BTreeMap<SessionKey, Option<Time>>,
    names: BTreeSet<ClientId>,
    /// The size to which clients pad their values.
    pub value_size: u32,
}

impl Sessions {
    pub(super) fn disconnect(&mut self, node: NodeId) {
        self.idle.retain(|(_, other), _| *other != Some(node));
        self.first_starts.retain(|(_, other), _| *other != Some(node));
    }

    /// A name that no session had so far: that of the client, if possible.
    fn new_name(&mut self, client: ClientId) -> ClientId {
        let mut names = [client].into_iter().chain((FIRST_LATER_SESSION..).map(ClientId));
        names.find(|name| self.names.insert(*name)).unwrap_or(client)
    }
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Sends a client's request, and returns the index of its operation.
    pub(super) fn send_request(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        mut op: AnyOp,
    ) -> usize {
        if client == ClientId::PROBE {
            // The operations of steps have been filled in.
            op = AnySpec::fill_in(op, client, &self.state.recorder.trace.history);
        }
        if !self.state.node(node).is_up {
            let operation = self.record_request(step, client, node, &op);
            let now = self.state.now();
            self.state.recorder.complete_operation(operation, Outcome::Refused, None, now);
            let text = "the node was down".to_owned();
            let error = ClientError { kind: ClientErrorKind::NodeDown, text };
            self.state.recorder.trace.remarks.clients.errors.push((operation, error));
            return operation;
        }
        let key = self.session_key(client, node);
        let (name, connection) = self.sessions.idle.remove(&key).unzip();
        let name = name.unwrap_or_else(|| self.begin_session(client));
        let operation = self.record_request(step, name, node, &op);
        if connection.is_none() && !H::IS_SIMULATED {
            let latest = self.state.now() + self.clients.start_max();
            self.sessions.first_starts.entry(key).or_insert(Some(latest));
        }
        let (clients, sender, workload) =
            (self.clients.clone(), self.sender.clone(), self.workload);
        let size = if client == ClientId::PROBE { 0 } else { self.sessions.value_size };
        tokio::spawn(async move {
            let request = clients.request_erased(workload, node, connection, &op);
            let reply = with_value_size(size, request).await;
            // Ignore errors: the receiver is only gone when the cluster ends.
            let _ = sender.send(ClusterEvent::Answered { operation, key, reply });
        });
        operation
    }

    fn session_key(&self, client: ClientId, node: NodeId) -> SessionKey {
        let reaches_all =
            self.system.clients.kind.command().is_some_and(|command| !command.names_node());
        (client, (!reaches_all).then_some(node))
    }

    /// See [`Backend::client_start`].
    pub(super) fn session_start(&self, client: ClientId, node: NodeId) -> Option<Time> {
        let start = self.sessions.first_starts.get(&self.session_key(client, node))?;
        start.filter(|start| self.state.now() < *start)
    }

    fn record_request(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: &AnyOp,
    ) -> usize {
        let now = self.state.now();
        let (operation, id) =
            self.state.recorder.record_request(step, client, node, op.clone(), now);
        self.hosts.publish(Change::Invoked(operation, id, node, op));
        operation
    }

    /// The name in the history of a client with a new connection. A new process of a client command cannot
    /// know what the last one saw, so it is another session. Built-in clients have no such state.
    fn begin_session(&mut self, client: ClientId) -> ClientId {
        let judges_sessions = self.system.claims.promise.judges_sessions();
        if !judges_sessions
            || self.system.clients.kind.command().is_none()
            || client == ClientId::PROBE
        {
            return client;
        }
        let name = self.sessions.new_name(client);
        if name != client {
            self.state.record_event(
                None,
                EventKind::Note(format!("{client} starts a new process, the session {name}")),
            );
        }
        name
    }

    pub(super) fn record_reply(&mut self, operation: usize, key: SessionKey, reply: Reply<AnyRet>) {
        let Reply { outcome, answer, node, problem, connection, exchanges } = reply;
        answer.iter().for_each(|it| self.hosts.publish(Change::Answered(operation, it.clone())));
        let now = self.state.now();
        self.sessions.first_starts.entry(key).and_modify(|latest| *latest = None);
        let recorded = &mut self.state.recorder.trace.remarks.clients.exchanges;
        recorded.extend(exchanges.into_iter().map(|exchange| (operation, exchange)));
        let entry = &mut self.state.recorder.trace.history.operations[operation];
        entry.node = Some(node);
        let (name, op) = (entry.request.client, entry.op.clone());
        if key.1.is_none_or(|node| self.state.node(node).is_up) {
            self.sessions.idle.extend(connection.map(|connection| (key, (name, connection))));
        }
        if name == ClientId::PROBE {
            self.state.expected_outage = match &problem {
                Some(Problem::Migrating(error)) => Some(format!(
                    "a migration was not over after all faults had ended, so {node} refused `{op}`: {error}"
                )),
                _ => None,
            };
        }
        let unwritten = match (answer, &problem) {
            (_, Some(Problem::Garbage(bytes))) => Some(bytes.clone()),
            (Some(ClientRet::BuiltIn(Ret::Value(Some(found)))), _) => {
                self.is_unwritten(&op, found).then(|| found.to_string())
            }
            _ => None,
        };
        self.state.recorder.complete_operation(operation, outcome, Some(node), now);
        let remarks = &mut self.state.recorder.trace.remarks;
        remarks.doubts.extend(self.clients.take_unrecorded_problem());
        if let Some(Problem::Unreadable(text)) = &problem {
            remarks.clients.unreadable_answers.push((operation, text.clone()));
        }
        remarks.clients.errors.extend(problem.map(|problem| (operation, problem.into())));
        if let Some(value) = unwritten {
            let text = format!("{node} answered {op} with `{value}`, which nobody wrote.");
            self.state.fail(&UNWRITTEN_VALUE, vec![node], text).operations.push(operation);
        }
    }

    /// Whether a read found a number that no write so far explains. The stronger promises judge all reads
    /// themselves.
    fn is_unwritten(&self, op: &AnyOp, found: i64) -> bool {
        let ClientOp::BuiltIn(Op::Get(key @ ..FIRST_OWN_KEY)) = (self.workload.to_request)(op)
        else {
            return false;
        };
        let explains = |op: &AnyOp| match (self.workload.to_request)(op) {
            ClientOp::BuiltIn(Op::Put(other, value)) => other == key && value == found,
            ClientOp::BuiltIn(Op::Add(other, _)) => other == key,
            ClientOp::Delete(_) => false,
            _ => !AnySpec::is_read(op),
        };
        matches!(self.system.claims.promise, Promise::KeepsWrites | Promise::Recovers)
            && self.backups.restored.is_none()
            && !self
                .state
                .recorder
                .trace
                .history
                .operations
                .iter()
                .rev()
                .any(|earlier| explains(&earlier.op))
    }
}
