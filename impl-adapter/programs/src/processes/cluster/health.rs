//! The key `health`: a command or a probe that must succeed for each node when the cluster forms, and again after all
//! faults. Unlike `ready`, it also judges a node that no fault has restarted.

use super::health_monitor::MONITOR_POLL;
use super::observer::Check;
use super::{Hosts, ProcessCluster, READY_POLL, listens};
use crate::processes::command_result::within_time_limit;
use schism::NodeId;
use schism_history::internal::failure_name::NOT_HEALTHY;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::run_for;
use schism_real_time::runner::state::{Clause, NodeState};
use schism_search::any_node::AnyNode;
use std::io::{Error, Result};
use std::time::Duration;
use tokio::time::Instant;

const UNHEALTHY: Clause = Clause {
    property: "converges",
    name: NOT_HEALTHY,
    rule: "after all faults have ended, the health check of each node succeeds",
};

/// The least time between two checks, and the time before the first one. An entrypoint may run a provisional server at
/// first, which the check would take for the real one.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time that one check may take, as in Docker.
const CHECK_MAX: Duration = Duration::from_secs(30);

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Runs the check of a node once, while the operator goes on. Returns why it has failed.
    async fn check_health(&mut self, node: NodeId) -> Result<Option<String>> {
        let Some(health) = &self.spec_of(node).monitoring.health else { return Ok(None) };
        if !self.state.node(node).is_up {
            return Ok(Some("the node is down".to_owned()));
        }
        let words = self.fill(health, node);
        let check = Check::new(
            &words,
            &self.hosts.shell(node),
            &self.system.clients.login.headers,
            CHECK_MAX,
        );
        let mut run = std::pin::pin!(within_time_limit(&words, CHECK_MAX, check.run()));
        let began = Instant::now();
        while !self.is_over() {
            tokio::select! {
                biased;
                result = &mut run => return Ok(result.and_then(|it| it).err().map(|it| it.to_string())),
                () = std::future::ready(()) => {}
            }
            run_for(self, READY_POLL.max(began.elapsed() / 4)).await?;
        }
        Ok(Some("the run has ended".to_owned()))
    }

    /// Repeats the check of a node until it succeeds. Returns its last error if one that began after `deadline` fails.
    async fn await_health(&mut self, node: NodeId, deadline: Instant) -> Result<Option<String>> {
        let began = Instant::now();
        loop {
            let is_last = Instant::now() >= deadline;
            match self.check_health(node).await? {
                Some(_) if !is_last && !self.is_over() => {
                    let pause = (began.elapsed() / 2).min(deadline.duration_since(Instant::now()));
                    run_for(self, pause.max(INTERVAL)).await?;
                }
                result => return Ok(result),
            }
        }
    }

    /// Whether a node has a check that no [monitor](super::health_monitor) runs.
    fn has_plain_check(&self, node: NodeId) -> bool {
        self.spec_of(node).monitoring.health.is_some()
            && self.health_timing(self.spec_of(node)).is_none()
    }

    fn fail_as_unhealthy(&mut self, name: &str, node: NodeId, waited: Duration, error: &str) {
        let text = format!(
            "{name} was not healthy {waited:?} after all faults had ended. When it was last asked: {error}"
        );
        self.state.record_check_error(Some(error.to_owned()));
        self.state.fail(&UNHEALTHY, vec![node], text).headline =
            format!("{name} does not become healthy");
    }

    /// Gives each check with Docker's timing the settle time, and all of its retries.
    async fn judge_monitored_health(&mut self) -> Result<()> {
        let settle = self.state.timing.settle;
        let monitors = self.roles.iter().flat_map(|role| self.health_monitors(role, Some(settle)));
        let mut monitors = Vec::from_iter(monitors);
        while !monitors.is_empty() && !self.is_over() {
            for monitor in &mut monitors {
                if let Err(error) = self.poll_health(monitor) {
                    self.fail_as_unhealthy(&monitor.name, monitor.node, settle, &error);
                    return Ok(());
                }
            }
            self.healthy_nodes += monitors.extract_if(.., |it| it.is_healthy).count() as u64;
            run_for(self, MONITOR_POLL).await?;
        }
        Ok(())
    }

    /// In a smoke test, an open port is the only evidence that a service without a check works.
    async fn count_open_ports(&mut self) {
        if !self.system.is_smoke_test() {
            return;
        }
        for node in Vec::from_iter(self.present()) {
            if self.spec_of(node).monitoring.health.is_none() && self.spec_of(node).has_port() {
                self.healthy_nodes += u64::from(listens(self.client_address(node)).await);
            }
        }
    }

    /// Waits in the set-up until these nodes are healthy.
    pub(super) async fn await_first_health(&mut self, mut nodes: Vec<NodeId>) -> Result<()> {
        nodes.retain(|node| self.has_plain_check(*node));
        if !nodes.is_empty() {
            run_for(self, INTERVAL).await?;
        }
        let limit = self.system.times.start_timeout;
        for node in nodes {
            if let Some(error) = self.await_health(node, Instant::now() + limit).await? {
                let (name, output) = (self.system.name_of(node), self.hosts.last_output(node));
                return Err(Error::other(format!(
                    "{name} did not become healthy within {limit:?} (`start-timeout`): {error}. {output}"
                )));
            }
        }
        Ok(())
    }

    /// Ends the run with a failure if a node does not become healthy within the settle time. A node that is not even
    /// ready has its own verdict, and may be the reason for all others.
    pub(super) async fn judge_health(&mut self) -> Result<()> {
        if !self.state.nodes.iter().all(NodeState::is_settled) {
            return Ok(());
        }
        self.judge_attached_roles().await?;
        self.judge_monitored_health().await?;
        self.count_open_ports().await;
        let settle = self.state.timing.settle;
        let deadline = Instant::now() + settle;
        for node in Vec::from_iter(self.present().filter(|it| self.has_plain_check(*it))) {
            match self.await_health(node, deadline).await? {
                _ if self.is_over() => break,
                None => self.healthy_nodes += 1,
                Some(error) => {
                    self.fail_as_unhealthy(&self.system.name_of(node), node, settle, &error);
                }
            }
        }
        Ok(())
    }
}
