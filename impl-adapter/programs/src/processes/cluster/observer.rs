//! Watches a node from its start on: finds out when it is ready, and then whether it leads.

mod catch_up;
mod check;

use super::super::client::{Clients, Connection, Leadership};
use super::reader::Reader;
use super::{ClusterEvent, READY_POLL, listens};
use crate::processes::shell::Shell;
use crate::processes::system::{NodeSpec, Topology};
pub(super) use check::Check;
use schism::NodeId;
use schism_base::kernel_version::{KernelBehaviour, KernelVersion};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

/// Longest time between two questions whether a node is ready.
const READY_POLL_MAX: Duration = Duration::from_millis(250);
/// In virtual time, it grows to one part in this many of the time since the start or the last fault.
const READY_PARTS: u32 = 16;
/// Time between two questions whether a node leads.
const LEADS_POLL: Duration = Duration::from_millis(30);
/// Longest such time in the seconds after the last fault. Later it is one part in this many of the time since then.
const QUIET_POLL: Duration = Duration::from_millis(500);
const QUIET_PARTS: u32 = 8;

/// Watches one life of a node: finds out when it is ready, and then whether it leads.
pub(super) struct Observer {
    pub node: NodeId,
    pub incarnation: u32,
    /// The index of the group that `leads` and `term` ask about.
    pub group: usize,
    pub ready: Option<Vec<String>>,
    pub leads: Option<Vec<String>>,
    pub term: Option<Reader>,
    pub shell: Shell,
    /// The address of the node for clients.
    pub address: SocketAddr,
    /// Whether the node is expected to listen at that address.
    pub has_port: bool,
    pub clients: Clients,
    pub leader: watch::Receiver<Option<NodeId>>,
    /// The time of the last fault or change of a leader.
    pub last_change: watch::Receiver<Instant>,
    /// Whether facts have named a leader, and so replace the questions.
    pub has_role_facts: Arc<AtomicBool>,
    /// Whether the followers of the group answer reads, once that is known.
    pub followers_serve_reads: Arc<OnceLock<bool>>,
    pub timeout: Duration,
    /// Saved failures depend on the times at which their version asked.
    pub kernel: KernelVersion,
    pub system: Arc<Topology>,
    pub spec: Arc<NodeSpec>,
    pub sender: UnboundedSender<ClusterEvent>,
}

impl Observer {
    fn check(&self, words: &[String]) -> Check {
        Check::new(words, &self.shell, &self.system.clients.login.headers, self.timeout)
    }

    pub(super) async fn run(mut self) {
        let began = Instant::now();
        let ready = self.ready.as_ref().map(|words| self.check(words));
        while let Err(obstacle) = self.check_ready(ready.as_ref()).await {
            self.report(obstacle);
            self.await_next_check(began).await;
        }
        let listens = self.has_port && (self.ready.is_none() || listens(self.address).await);
        // Ignore errors: the receiver is only gone when the cluster ends.
        let _ = self.sender.send(ClusterEvent::Started(self.node, self.incarnation, listens));
        if self.spec.replication.failover.is_some() && self.spec.has_client() {
            self.report("a write at the leader did not reach it".to_owned());
            self.catch_up().await;
        }
        let _ = self.sender.send(ClusterEvent::Ready(self.node, self.incarnation));
        if self.spec.can_ask_for_leader() {
            self.watch_leader().await;
        }
    }

    pub(super) async fn watch_leader(mut self) {
        let leads = self.leads.as_ref().map(|words| self.check(words));
        let leads = leads.as_ref();
        let mut last = Leadership::default();
        let mut connection = None;
        // Another version of the program may print nothing that the patterns match.
        while !self.has_role_facts.load(Ordering::Relaxed) {
            if let Some(leadership) =
                self.leadership(leads, &mut connection).await.filter(|new| *new != last)
            {
                match self.leading_term(leads, &leadership).await {
                    Ok(term) => {
                        last = leadership.clone();
                        let Observer { node, incarnation, group, .. } = self;
                        let event =
                            ClusterEvent::Leadership { node, incarnation, group, leadership, term };
                        let _ = self.sender.send(event);
                    }
                    Err(error) => self.report(format!("`term` of {}: {error}", self.node)),
                }
            }
            self.await_next_question().await;
        }
    }

    /// Which leader the node follows; `None` if it does not answer in time.
    async fn leadership(
        &self,
        leads: Option<&Check>,
        connection: &mut Option<Connection>,
    ) -> Option<Leadership> {
        let Some(leads) = leads else {
            return self.clients.leadership(self.node, connection).await;
        };
        let leads = match leads.run().await {
            Err(error) if leads.is_unanswered(&error) => return None,
            result => result.is_ok(),
        };
        let node = Some(self.node.to_string());
        Some(Leadership { leader: node.clone().filter(|_| leads), node })
    }

    /// The term of a node that says that it leads, if the target file can read that. Terms only grow, so the
    /// node has led in a term if it has that term both before and after it says so again.
    async fn leading_term(
        &self,
        leads: Option<&Check>,
        leadership: &Leadership,
    ) -> std::io::Result<Option<u64>> {
        let Some(reader) = self.term.as_ref().filter(|_| leadership.leads()) else {
            return Ok(None);
        };
        let term = reader.number().await?;
        let still_leads = self.leadership(leads, &mut None).await.is_some_and(|now| now.leads());
        if still_leads && reader.number().await? == term {
            return Ok(Some(term));
        }
        Err(std::io::Error::other("it changed while it was read"))
    }

    /// Frequent commands would slow down a node that takes long to start. In virtual time, they would be most of the
    /// cost of a run in which it never gets ready.
    async fn await_next_check(&mut self, began: Instant) {
        let least = Instant::now() + (began.elapsed() / 4).clamp(READY_POLL, READY_POLL_MAX);
        let quiet = self.last_change.borrow().elapsed().min(began.elapsed());
        if matches!(self.shell, Shell::Simulated(_))
            && self.kernel.has(KernelBehaviour::RarerChecks)
            && quiet / READY_PARTS > READY_POLL_MAX
        {
            self.last_change.mark_unchanged();
            let _ = timeout(quiet / READY_PARTS, self.last_change.changed()).await;
        }
        sleep_until(least).await;
    }

    /// Slow elections need no frequent questions. In virtual time, questions would be most of the cost of a
    /// run, so they also become rare while nothing happens.
    async fn await_next_question(&mut self) {
        let is_simulated = matches!(self.shell, Shell::Simulated(_));
        let questions = if is_simulated && self.leads.is_some() { 10 } else { 30 };
        let least = (self.system.times.longest_pause / questions).clamp(LEADS_POLL, READY_POLL_MAX);
        let asked = Instant::now();
        if is_simulated {
            let quiet = self.last_change.borrow_and_update().elapsed();
            let grows = self.kernel.has(KernelBehaviour::RarerPolls);
            let grown = if grows { quiet / QUIET_PARTS } else { Duration::ZERO };
            let _ =
                timeout((quiet / 2).min(QUIET_POLL).max(grown), self.last_change.changed()).await;
        }
        sleep_until(asked + least).await;
    }

    /// Says why the node does not accept clients.
    async fn check_ready(&self, ready: Option<&Check>) -> Result<(), String> {
        match ready {
            Some(ready) => ready.run().await.map_err(|error| format!("`ready`: {error}")),
            None if !self.has_port || listens(self.address).await => Ok(()),
            None => Err(format!("it does not listen at {}", self.address)),
        }
    }

    fn report(&self, obstacle: String) {
        // Ignore errors: the receiver is only gone when the cluster ends.
        let _ = self.sender.send(ClusterEvent::NotReady(self.node, obstacle));
    }
}
