//! Clients that write without a pause while there are faults. Some bugs show only under load.
//!
//! Their writes are not part of the history, since judging thousands of them would take too long.

use super::{PROBE_PAUSE, ProcessCluster};
use crate::Task;
use crate::processes::client::Clients;
use crate::real_time::backend::Backend;
use schism::NodeId;
use schism::history::Outcome;
use schism::spec::kv::{Put, PutGet};
use schism::trace::EventKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;
use tokio::time::sleep;

/// Each writer has this number of keys. Those of the first one begin here, after all others.
const KEYS: u64 = 1_000_000_000;

/// The running writers. Dropping this ends them.
pub(super) struct Writers {
    tasks: Vec<Task>,
    /// The nodes that take writes.
    servers: watch::Sender<Vec<NodeId>>,
    acknowledged: Arc<AtomicU64>,
}

impl ProcessCluster {
    /// Starts the writers that the target file asks for.
    pub(in crate::processes) fn start_writers(&mut self) {
        if self.system.writers == 0 {
            return;
        }
        let (servers, acknowledged) = (watch::Sender::new(Vec::new()), Arc::default());
        let clients = self.clients();
        let start = |number| {
            let writer = Writer {
                number,
                clients: clients.clone(),
                servers: servers.subscribe(),
                acknowledged: Arc::clone(&acknowledged),
            };
            Task::spawn(writer.run())
        };
        let tasks = (0..self.system.writers).map(start).collect();
        self.writers = Some(Writers { tasks, servers, acknowledged });
        self.update_writers();
    }

    /// Tells the writers which nodes take writes now.
    pub(super) fn update_writers(&self) {
        let Some(writers) = &self.writers else { return };
        let servers: Vec<NodeId> = if self.system.requests_go_to_leader {
            self.server(0).into_iter().collect()
        } else {
            self.state.ids().filter(|node| self.nodes[node.index()].program.is_some()).collect()
        };
        writers.servers.send_replace(servers);
    }

    /// Ends the writers, and notes how many writes were acknowledged.
    pub(in crate::processes) fn end_writers(&mut self) {
        let Some(writers) = self.writers.take() else { return };
        let acknowledged = writers.acknowledged.load(Ordering::Relaxed);
        let text =
            format!("{} writers had {acknowledged} writes acknowledged", writers.tasks.len());
        self.state.record_event(None, EventKind::Note(text));
    }
}

struct Writer {
    number: u32,
    clients: Clients,
    servers: watch::Receiver<Vec<NodeId>>,
    acknowledged: Arc<AtomicU64>,
}

impl Writer {
    /// Writes new keys, one after the other. After a write that failed, the next node has its turn.
    async fn run(self) {
        let first = (u64::from(self.number) + 1) * KEYS;
        let mut turn = self.number as usize;
        let mut current = None;
        for key in first.. {
            let (node, connection) = match current.take() {
                Some((node, connection)) => (node, connection),
                None => (self.next_server(&mut turn).await, None),
            };
            let reply = self.clients.request::<PutGet>(node, connection, &Put(key, 1)).await;
            match (reply.outcome, reply.connection) {
                (Outcome::Ok(_), connection) => {
                    self.acknowledged.fetch_add(1, Ordering::Relaxed);
                    current = Some((node, connection));
                }
                _ => sleep(PROBE_PAUSE).await,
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
}
