//! Starts roles as `docker compose up` does: each as soon as its own conditions hold, while jobs and health checks of
//! others go on. See `waitDependencies` in Compose's `pkg/compose/convergence.go`.

use super::health_monitor::{HealthMonitor, MONITOR_POLL};
use super::hosted_roles::HostedRole;
use super::{Hosts, ProcessCluster};
use crate::processes::system::{Condition, Role};
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::run_for;
use schism_search::any_node::AnyNode;
use std::collections::BTreeMap;
use std::io::{Error, Result};
use std::time::Duration;
use tokio::time::Instant;

/// The head start of a dependency. An engine needs some time for each container, so a server that listens at once wins
/// the race with its dependants.
const HEAD_START: Duration = Duration::from_millis(300);

/// The progress of one role.
struct Start {
    role: Role,
    conditions: BTreeMap<usize, Condition>,
    at: Option<Instant>,
    monitors: Vec<HealthMonitor>,
    is_formed: bool,
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Whether a role has a key that needs this kind of start.
    pub(super) fn starts_concurrently(&self) -> bool {
        self.roles.iter().any(|role| {
            let spec = &role.spec;
            let is_repeated = role.is_job() && spec.restart.is_some();
            spec.is_attached()
                || self.health_timing(spec).is_some()
                || spec.has_dependencies()
                || is_repeated
        })
    }

    /// Starts all roles, and waits for their jobs and health checks. Returns the roles that may not be ready yet.
    pub(super) async fn start_concurrently(&mut self) -> Result<Vec<Role>> {
        let new = |role: &Role| Start {
            role: role.clone(),
            conditions: self.system.conditions_of(role),
            at: None,
            monitors: Vec::new(),
            is_formed: false,
        };
        let mut starts: Vec<Start> = self.roles.iter().map(new).collect();
        while !self.is_over() && !starts.iter().all(|start| self.has_succeeded(start)) {
            for index in 0..starts.len() {
                self.start_if_due(&mut starts, index).await?;
            }
            self.supervise_hosted_roles()?;
            if self.set_up.begins_unformed
                && self.hosted.is_empty()
                && starts.iter().all(|it| it.at.is_some())
            {
                break;
            }
            for start in &mut starts {
                self.poll_first_health(start)?;
            }
            // Forming a role blocks this loop, so those that need only a head start come first.
            if starts.iter().filter_map(|it| it.at).all(|at| at.elapsed() > HEAD_START * 2)
                && let Some(index) = (0..starts.len()).find(|it| is_awaited_ready(&starts, *it))
            {
                self.form(&starts[index].role).await?;
                starts[index].is_formed = true;
            }
            run_for(self, MONITOR_POLL).await?;
        }
        Ok(starts.into_iter().filter(|start| !start.is_formed).map(|start| start.role).collect())
    }

    /// Whether a role has started, its monitors report it healthy, and its job has ended.
    fn has_succeeded(&self, start: &Start) -> bool {
        start.at.is_some_and(|at| at.elapsed() >= HEAD_START)
            && start.monitors.iter().all(|monitor| monitor.is_healthy)
            && (start.role.spec.is_attached() || !self.is_hosting(&start.role))
    }

    async fn start_if_due(&mut self, starts: &mut [Start], index: usize) -> Result<()> {
        let is_met = |(other, condition): (&usize, &Condition)| {
            let other = &starts[*other];
            match condition {
                Condition::Started => other.at.is_some_and(|at| at.elapsed() >= HEAD_START),
                _ => self.has_succeeded(other) && (other.is_formed || !other.must_form(*condition)),
            }
        };
        if starts[index].at.is_some() || !starts[index].conditions.iter().all(is_met) {
            return Ok(());
        }
        let is_awaited =
            starts.iter().any(|it| it.conditions.get(&index) == Some(&Condition::Healthy));
        let start = &mut starts[index];
        if start.role.is_job() {
            self.hosted.push(HostedRole::new(&start.role));
        } else {
            self.start_role(&start.role).await?;
        }
        let patience = (!is_awaited).then_some(self.system.times.start_timeout);
        start.monitors = self.health_monitors(&start.role, patience);
        start.at = Some(Instant::now());
        Ok(())
    }

    fn poll_first_health(&self, start: &mut Start) -> Result<()> {
        for monitor in &mut start.monitors {
            if let Err(error) = self.poll_health(monitor) {
                let waited = start.at.map(|at| at.elapsed()).unwrap_or_default();
                let (name, output) = (&monitor.name, self.hosts.last_output(monitor.node));
                return Err(Error::other(format!(
                    "{name} did not become healthy within {waited:.0?}, and is unhealthy after all retries of its \
                     check: {error}. {output}"
                )));
            }
        }
        Ok(())
    }
}

impl Start {
    /// Whether the role meets a condition only when its nodes are ready.
    fn must_form(&self, condition: Condition) -> bool {
        let lacks_monitor = condition == Condition::Healthy && self.monitors.is_empty();
        !self.role.is_job() && (condition == Condition::Ready || lacks_monitor)
    }
}

/// Whether another role, or its own health check, may be waiting for a running role to form.
fn is_awaited_ready(starts: &[Start], index: usize) -> bool {
    let own = &starts[index];
    let mut conditions = starts.iter().filter_map(|other| other.conditions.get(&index));
    let is_healthy = own.monitors.iter().all(|monitor| monitor.is_healthy);
    own.at.is_some()
        && !own.is_formed
        && if is_healthy {
            conditions.any(|condition| own.must_form(*condition))
        } else {
            own.role.spec.preparation.setup.is_some()
        }
}
