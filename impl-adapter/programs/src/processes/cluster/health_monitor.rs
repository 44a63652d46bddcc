//! Runs a health check with the key `health-timing`, by the rules of `monitor` and `handleProbeResult` in Moby's
//! `daemon/health.go`, until it succeeds or its container counts as unhealthy.

use super::background::{Background, without_time_limit};
use super::observer::Check;
use super::{Hosts, ProcessCluster};
use crate::processes::command_result::describe_command;
use crate::processes::operator_protocol::Place;
use crate::processes::system::{HealthTiming, NodeSpec, Role};
use schism::NodeId;
use schism_real_time::runner::backend::Backend;
use schism_search::any_node::AnyNode;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The time between two looks at the results of checks and jobs.
pub(super) const MONITOR_POLL: Duration = Duration::from_millis(100);

/// Watches one container. It begins anew when the container restarts.
pub(super) struct HealthMonitor {
    pub name: String,
    pub node: NodeId,
    place: Place,
    words: Vec<String>,
    timing: HealthTiming,
    /// Checks go on until this time, even if the retries are used up.
    deadline: Instant,
    /// The incarnation that is being checked.
    checks: Option<(u32, Background<Result<(), String>>)>,
    pub is_healthy: bool,
}

/// Returns the last error if the container is unhealthy.
async fn repeat_check(
    (check, place, command): (Check, Place, String),
    timing: HealthTiming,
    deadline: Instant,
    mut is_due: bool,
) -> Result<(), String> {
    let (started, mut failures) = (Instant::now(), 0);
    let is_starting = || started.elapsed() < timing.start_period;
    loop {
        if !std::mem::take(&mut is_due) {
            sleep(if is_starting() { timing.start_interval } else { timing.interval }).await;
        }
        failures += u32::from(!is_starting());
        let is_overdue = started.elapsed() >= timing.start_period + HealthTiming::RETRY_TIME_MAX;
        let is_last = (failures >= timing.retries || is_overdue) && Instant::now() >= deadline;
        let run = async {
            match &check {
                Check::Command(shell, words) => shell.run_in(place.clone(), words).await.map(drop),
                Check::Probe(..) => check.run().await,
            }
        };
        match timeout(timing.timeout, run).await {
            Ok(Ok(())) => return Ok(()),
            _ if !is_last => {}
            Ok(Err(error)) => return Err(error.to_string()),
            Err(_) => {
                return Err(format!("`{command}` exceeded its timeout of {:?}", timing.timeout));
            }
        }
    }
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// `None` if the role has no health check, or one without Docker's timing.
    pub(super) fn health_timing(&self, spec: &NodeSpec) -> Option<HealthTiming> {
        spec.monitoring.health.as_ref()?;
        let own = spec.monitoring.health_timing;
        match spec.is_attached() {
            true => own.or(Some(HealthTiming::DEFAULT)),
            false => own,
        }
    }

    /// A monitor for each container of a role that has such a check. `patience` is the least time that they get, or
    /// `None` if a dependant gives up with the last retry.
    pub(super) fn health_monitors(
        &self,
        role: &Role,
        patience: Option<Duration>,
    ) -> Vec<HealthMonitor> {
        let nodes = role.nodes().filter(|node| self.is_present(*node));
        let nodes = nodes.map(|it| (self.system.name_of(it), it, self.spec_of(it), Place::Node));
        let place = Place::Job { role: role.name.clone(), is_upgraded: false };
        let attached = role.is_job().then(|| (role.name.clone(), role.host, &role.spec, place));
        let monitors = nodes.chain(attached).filter_map(|(name, node, spec, place)| {
            let mut timing = self.health_timing(spec)?;
            if patience.is_some() {
                // No start depends on the check, so hours between two checks would only cost time.
                timing.interval = timing.interval.min(HealthTiming::DEFAULT.interval * 2);
            }
            let words = self.fill(spec.monitoring.health.as_ref()?, node);
            let deadline = Instant::now() + patience.unwrap_or_default();
            let (checks, is_healthy) = (None, false);
            Some(HealthMonitor { name, node, place, words, timing, deadline, checks, is_healthy })
        });
        monitors.collect()
    }

    /// Updates a monitor. Returns the last error of its check if the container is unhealthy.
    pub(super) fn poll_health(&self, monitor: &mut HealthMonitor) -> Result<(), String> {
        let HealthMonitor { node, timing, deadline, .. } = *monitor;
        let state = self.state.node(node);
        match &mut monitor.checks {
            _ if monitor.is_healthy => {}
            Some((incarnation, checks)) if state.is_up && *incarnation == state.incarnation => {
                monitor.is_healthy = checks.take().transpose()?.is_some();
            }
            _ if deadline.elapsed() > timing.start_period + self.system.times.start_timeout * 2 => {
                return Err("it never ran for long enough to pass its check".to_owned());
            }
            checks if state.is_up => {
                let (words, shell) = (&monitor.words, without_time_limit(self.hosts.shell(node)));
                let check =
                    Check::new(words, &shell, &self.system.clients.login.headers, timing.timeout);
                let check = (check, monitor.place.clone(), describe_command(words));
                let work = repeat_check(check, timing, deadline, self.state.has_begun);
                *checks = Some((state.incarnation, Background::spawn(work)));
            }
            checks => *checks = None,
        }
        Ok(())
    }
}
