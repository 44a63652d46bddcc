//! Clients that write without a pause while there are faults. Some bugs show only under load.
//!
//! Each write has a key of its own, so it is read back at the end instead of being part of the history. If the
//! workload has deletes, writers also delete some of their keys, which must then have no value.

use super::requests::UNWRITTEN_VALUE;
use super::{Hosts, ProcessCluster};
use crate::processes::client::{Clients, Connection, Problem, Reply};
use crate::processes::system::Promise;
use crate::{Task, lock};
use schism::history::Outcome;
use schism::spec::kv::Answer;
use schism::spec::kv_delete::{Delete, Get, Put, PutGetDelete};
use schism::{NodeId, Spec, Time};
use schism_history::internal::failure_name::LOST_WRITE_OF_WRITER;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::{PROBE_PAUSE, run_for};
use schism_real_time::runner::state::Clause;
use schism_recording::trace::EventKind;
use schism_search::any_node::{AnyNode, AnySpec};
use std::collections::BTreeMap;
use std::io::Result;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Each writer has this number of keys. Those of the first one begin here, after all others.
const KEYS: u64 = 1_000_000_000;
/// The value of every write.
const VALUE: u64 = 1;
/// A writer deletes its oldest value after this number of puts.
const PUTS_PER_DELETE: u64 = 4;
/// The time between two writes of all writers in virtual time. Computing takes no time there, so only the
/// network would limit their number.
const SIMULATED_INTERVAL: Duration = Duration::from_millis(1);

const LOST_WRITE: Clause = Clause {
    property: "keeps writes",
    name: LOST_WRITE_OF_WRITER,
    rule: "an acknowledged write is still there after all faults have ended",
};

/// The writers of a cluster. Dropping this ends them.
pub(super) struct Writers {
    tasks: Vec<Task>,
    /// The nodes that take requests.
    servers: watch::Sender<Vec<NodeId>>,
    writer: Writer,
}

/// A write that a node has acknowledged.
#[derive(Clone, Copy)]
struct Write {
    key: u64,
    is_delete: bool,
    node: NodeId,
    at: Time,
}

/// Why a write was not read back, the most serious reason first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Miss {
    /// This node returned these bytes.
    Changed(NodeId, String),
    Lost,
    /// This node has the deleted value.
    Returned(NodeId),
    Unanswered,
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Starts the writers that the target file asks for.
    pub(super) fn start_writers(&mut self) {
        if self.system.load.writers == 0 || self.set_up.begins_unformed {
            return;
        }
        let servers = watch::Sender::new(self.servers());
        let writer = Writer {
            clients: self.clients.clone(),
            servers: servers.subscribe(),
            acknowledged: Arc::default(),
            deletes: AnySpec::delete_of(&(self.workload.probe)(&self.system, 0)).is_some(),
            pause: H::IS_SIMULATED.then(|| SIMULATED_INTERVAL * self.system.load.writers),
        };
        let start = |number| Task::spawn(writer.clone().write(number, self.state.started_at));
        let tasks = (0..self.system.load.writers).map(start).collect();
        self.writers = Some(Writers { tasks, servers, writer });
    }

    /// Tells the writers which nodes take requests now.
    pub(super) fn update_writers(&self) {
        if let Some(writers) = &self.writers {
            writers.servers.send_replace(self.servers());
        }
    }

    /// Ends the writers, and notes how many writes were acknowledged.
    pub(super) fn end_writers(&mut self) {
        let Some(writers) = &mut self.writers else { return };
        writers.tasks.clear();
        let acknowledged = lock(&writers.writer.acknowledged).len();
        let text =
            format!("{} writers had {acknowledged} writes acknowledged", self.system.load.writers);
        self.state.record_event(None, EventKind::Note(text));
    }

    /// Reads every acknowledged write, if the system promises to keep them.
    pub(super) async fn read_back_writers(&mut self) -> Result<()> {
        let may_lose = matches!(
            self.system.claims.promise,
            Promise::Recovers | Promise::Consistent(_) | Promise::DurableAfterFlush
        );
        let Some(Writers { writer, .. }) = self.writers.as_ref().filter(|_| !may_lose) else {
            return Ok(());
        };
        let settle = self.state.timing.settle;
        let all = lock(&writer.acknowledged).iter().filter(|write| !write.is_delete).count();
        let mut readers: JoinSet<_> =
            (0..self.system.load.writers).map(|_| writer.clone().read_back(settle)).collect();
        let mut misses = Vec::new();
        while !readers.is_empty() && !self.state.recorder.is_over() {
            match readers.try_join_next() {
                Some(more) => misses.extend(more?),
                None => run_for(self, PROBE_PAUSE).await?,
            }
        }
        let lost = misses.iter().filter(|(miss, _)| *miss == Miss::Lost).count();
        let Some((miss, Write { key, node, at, .. })) =
            misses.iter().min_by_key(|(miss, write)| (miss, write.at))
        else {
            return Ok(());
        };
        match miss {
            Miss::Changed(node, value) => {
                let text = format!(
                    "{node} answered get k{key} with `{value}`, but a writer wrote {VALUE}."
                );
                self.state.fail(&UNWRITTEN_VALUE, vec![*node], text);
            }
            Miss::Lost => {
                let percent = 100.0 * lost as f64 / all as f64;
                let text = format!(
                    "after all faults had ended, reads found nothing for {lost} of the {all} acknowledged \
                     writes of `writers` ({percent:.2}%). The first is put k{key} {VALUE}, which {node} \
                     acknowledged at {at}."
                );
                self.state.fail_unless_stalled(&LOST_WRITE, vec![*node], text);
            }
            Miss::Returned(holder) => {
                let text = format!(
                    "a deleted value is back: after all faults had ended, {holder} answered get k{key} \
                     with {VALUE}, although {node} had acknowledged delete k{key} of `writers` at {at}."
                );
                self.state.fail_unless_stalled(&LOST_WRITE, vec![*holder], text);
            }
            Miss::Unanswered => {
                let doubt =
                    format!("no node answered get k{key}, so a write of `writers` may be lost");
                self.state.recorder.trace.remarks.doubts.push(doubt);
            }
        }
        Ok(())
    }
}

#[derive(Clone)]
struct Writer {
    clients: Clients,
    servers: watch::Receiver<Vec<NodeId>>,
    /// The writes of all writers that have not been read back.
    acknowledged: Arc<Mutex<Vec<Write>>>,
    deletes: bool,
    /// The time after each write, if there is any.
    pause: Option<Duration>,
}

impl Writer {
    /// Writes new keys, one after the other. After a write that failed, the next node has its turn.
    async fn write(self, number: u32, started_at: Instant) {
        let (mut turn, mut current) = (number as usize, None);
        for key in (u64::from(number) + 1) * KEYS..u64::MAX {
            let (node, connection) = match current.take() {
                Some(current) => current,
                None => (self.next_server(&mut turn).await, None),
            };
            let put = Put(key, VALUE);
            let mut reply = self.clients.request::<PutGetDelete>(node, connection, &put).await;
            if reply.problem.is_none() {
                let at = Time::ZERO + started_at.elapsed();
                lock(&self.acknowledged).push(Write {
                    key,
                    is_delete: false,
                    node: reply.node,
                    at,
                });
                if self.deletes && key % PUTS_PER_DELETE == PUTS_PER_DELETE - 1 {
                    reply = self.delete_oldest(key, (node, reply.connection), started_at).await;
                }
            }
            if reply.problem.is_some() {
                sleep(PROBE_PAUSE).await;
                continue;
            }
            current = Some((node, reply.connection));
            if let Some(pause) = self.pause {
                sleep(pause).await;
            }
        }
    }

    /// Deletes the oldest value of the writer that has just put `newest`.
    async fn delete_oldest(
        &self,
        newest: u64,
        (node, connection): (NodeId, Option<Connection>),
        started_at: Instant,
    ) -> Reply<Answer> {
        // Without an answer, which may never come, the key may have a value or not. So it is not read back.
        let is_own = |write: &mut Write| !write.is_delete && write.key / KEYS == newest / KEYS;
        let put = lock(&self.acknowledged).extract_if(.., is_own).next();
        let key = put.map_or(newest, |put| put.key);
        let reply = self.clients.request::<PutGetDelete>(node, connection, &Delete(key)).await;
        let at = Time::ZERO + started_at.elapsed();
        lock(&self.acknowledged).extend(match reply.outcome {
            Outcome::Ok(_) => Some(Write { key, is_delete: true, node: reply.node, at }),
            Outcome::Refused => put,
            Outcome::Unknown => None,
        });
        reply
    }

    /// Waits until a node takes writes, and chooses one.
    async fn next_server(&self, turn: &mut usize) -> NodeId {
        loop {
            *turn += 1;
            let servers = self.servers.borrow().clone();
            if let Some(node) = servers.get(*turn % servers.len().max(1)) {
                return *node;
            }
            sleep(PROBE_PAUSE).await;
        }
    }

    /// Reads writes until none is left, or until a read stays unanswered or finds a deleted value for `patience`.
    async fn read_back(self, patience: Duration) -> Vec<(Miss, Write)> {
        let (mut misses, mut connections) = (Vec::<(Miss, Write)>::new(), BTreeMap::new());
        let next = || lock(&self.acknowledged).pop();
        let may_pass = |miss: &Miss| matches!(miss, Miss::Unanswered | Miss::Returned(_));
        while let Some(write) =
            next().filter(|_| !misses.last().is_some_and(|(miss, _)| may_pass(miss)))
        {
            let deadline = Instant::now() + patience;
            let mut miss = self.read(write, &mut connections).await;
            while miss.as_ref().is_some_and(may_pass) && Instant::now() < deadline {
                sleep(PROBE_PAUSE).await;
                miss = self.read(write, &mut connections).await;
            }
            misses.extend(miss.map(|miss| (miss, write)));
        }
        misses
    }

    /// Asks one node after the other, until one has the value.
    async fn read(
        &self,
        Write { key, is_delete, .. }: Write,
        connections: &mut BTreeMap<NodeId, Connection>,
    ) -> Option<Miss> {
        let (servers, mut miss) = (self.servers.borrow().clone(), Some(Miss::Unanswered));
        for node in servers {
            let reply = self
                .clients
                .request::<PutGetDelete>(node, connections.remove(&node), &Get(key))
                .await;
            connections.extend(reply.connection.map(|connection| (node, connection)));
            match (reply.outcome, reply.problem) {
                (Outcome::Ok(Answer(Some(VALUE))), _) => {
                    return is_delete.then_some(Miss::Returned(node));
                }
                (Outcome::Ok(Answer(None)), _) => miss = (!is_delete).then_some(Miss::Lost),
                (Outcome::Ok(other), _) => return Some(Miss::Changed(node, other.to_string())),
                (_, Some(Problem::Garbage(bytes))) => return Some(Miss::Changed(node, bytes)),
                _ => {}
            }
        }
        miss
    }
}
