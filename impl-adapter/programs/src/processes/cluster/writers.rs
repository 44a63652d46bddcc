//! Clients that write without a pause while there are faults. Some bugs show only under load.
//!
//! Each write has a key of its own, so it is read back at the end instead of being part of the history.

use super::requests::UNWRITTEN_VALUE;
use super::{Hosts, ProcessCluster};
use crate::processes::client::{Clients, Connection, Problem};
use crate::processes::system::Promise;
use crate::processes::workload::Workload;
use crate::{Task, lock};
use schism::check::External;
use schism::history::Outcome;
use schism::spec::kv::{Answer, Get, Put, PutGet};
use schism::trace::EventKind;
use schism::{NodeId, Time};
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::{PROBE_PAUSE, run_for};
use schism_real_time::runner::state::Clause;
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
/// The time between two writes of all writers in virtual time. Computing takes no time there, so only the
/// network would limit their number.
const SIMULATED_INTERVAL: Duration = Duration::from_millis(1);

const LOST_WRITE: Clause = Clause {
    property: "keeps writes",
    name: "lost acknowledged write of a writer",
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
    node: NodeId,
    at: Time,
}

/// Why a write was not read back, the most serious reason first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Miss {
    /// This node returned these bytes.
    Changed(NodeId, String),
    Lost,
    Unanswered,
}

impl<W: Workload, H: Hosts> ProcessCluster<W, H>
where
    Self: Backend<Node = External<W>>,
{
    /// Starts the writers that the target file asks for.
    pub(super) fn start_writers(&mut self) {
        if self.system.writers == 0 {
            return;
        }
        let servers = watch::Sender::new(self.servers());
        let writer = Writer {
            clients: self.clients.clone(),
            servers: servers.subscribe(),
            acknowledged: Arc::default(),
            pause: H::IS_SIMULATED.then(|| SIMULATED_INTERVAL * self.system.writers),
        };
        let start = |number| Task::spawn(writer.clone().write(number, self.state.started_at));
        let tasks = (0..self.system.writers).map(start).collect();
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
            format!("{} writers had {acknowledged} writes acknowledged", self.system.writers);
        self.state.record_event(None, EventKind::Note(text));
    }

    /// Reads every acknowledged write, if the system promises to keep them.
    pub(super) async fn read_back_writers(&mut self) -> Result<()> {
        let may_lose = matches!(self.system.promise, Promise::Recovers | Promise::Consistent(_));
        let Some(Writers { writer, .. }) = self.writers.as_ref().filter(|_| !may_lose) else {
            return Ok(());
        };
        let (all, settle) = (lock(&writer.acknowledged).len(), self.state.timing.settle);
        let mut readers: JoinSet<_> =
            (0..self.system.writers).map(|_| writer.clone().read_back(settle)).collect();
        let mut misses = Vec::new();
        while !readers.is_empty() && !self.state.recorder.is_over() {
            match readers.try_join_next() {
                Some(more) => misses.extend(more?),
                None => run_for(self, PROBE_PAUSE).await?,
            }
        }
        let lost = misses.iter().filter(|(miss, _)| *miss == Miss::Lost).count();
        let Some((miss, Write { key, node, at })) =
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
    /// The time after each write, if there is any.
    pause: Option<Duration>,
}

impl Writer {
    /// Writes new keys, one after the other. After a write that failed, the next node has its turn.
    async fn write(self, number: u32, started_at: Instant) {
        let (mut turn, mut current) = (number as usize, None);
        for key in (u64::from(number) + 1) * KEYS.. {
            let (node, connection) = match current.take() {
                Some(current) => current,
                None => (self.next_server(&mut turn).await, None),
            };
            let reply = self.clients.request::<PutGet>(node, connection, &Put(key, VALUE)).await;
            if reply.problem.is_some() {
                sleep(PROBE_PAUSE).await;
                continue;
            }
            let at = Time::ZERO + started_at.elapsed();
            lock(&self.acknowledged).push(Write { key, node: reply.node, at });
            current = Some((node, reply.connection));
            if let Some(pause) = self.pause {
                sleep(pause).await;
            }
        }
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

    /// Reads writes until none is left, or until a read stays unanswered for `patience`.
    async fn read_back(self, patience: Duration) -> Vec<(Miss, Write)> {
        let (mut misses, mut connections) = (Vec::new(), BTreeMap::new());
        let next = || lock(&self.acknowledged).pop();
        while let Some(write) =
            next().filter(|_| !matches!(misses.last(), Some((Miss::Unanswered, _))))
        {
            let deadline = Instant::now() + patience;
            let mut miss = self.read(write.key, &mut connections).await;
            while miss == Some(Miss::Unanswered) && Instant::now() < deadline {
                sleep(PROBE_PAUSE).await;
                miss = self.read(write.key, &mut connections).await;
            }
            misses.extend(miss.map(|miss| (miss, write)));
        }
        misses
    }

    /// Asks one node after the other, until one has the write.
    async fn read(&self, key: u64, connections: &mut BTreeMap<NodeId, Connection>) -> Option<Miss> {
        let (servers, mut miss) = (self.servers.borrow().clone(), Miss::Unanswered);
        for node in servers {
            let reply =
                self.clients.request::<PutGet>(node, connections.remove(&node), &Get(key)).await;
            connections.extend(reply.connection.map(|connection| (node, connection)));
            match (reply.outcome, reply.problem) {
                (Outcome::Ok(Answer(Some(VALUE))), _) => return None,
                (Outcome::Ok(Answer(None)), _) => miss = Miss::Lost,
                (Outcome::Ok(other), _) => return Some(Miss::Changed(node, other.to_string())),
                (_, Some(Problem::Garbage(bytes))) => return Some(Miss::Changed(node, bytes)),
                _ => {}
            }
        }
        Some(miss)
    }
}
