//! The keys `depends-on`, `health-timing` and `network-of`, with which roles start by the rules of Docker Compose.

use super::errors::table_of;
use super::errors::{KeyErrors, did_you_mean, invalid};
use super::{NodeSpec, Role, RoleKeys, Topology, optional_duration};
use std::collections::BTreeMap;
use std::time::Duration;

/// The state of another role for which a role waits before its first start.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    Started,
    /// Its health check has succeeded, or its job has ended.
    Healthy,
    /// It also listens at its port, or has passed `ready`.
    Ready,
}

/// The options of Docker's `HEALTHCHECK`.
#[derive(Clone, Copy, Debug)]
pub struct HealthTiming {
    pub interval: Duration,
    pub timeout: Duration,
    pub retries: u32,
    pub start_period: Duration,
    pub start_interval: Duration,
}

impl HealthTiming {
    /// The defaults in Moby's `daemon/health.go`.
    pub const DEFAULT: HealthTiming = HealthTiming {
        interval: Duration::from_secs(30),
        timeout: Duration::from_secs(30),
        retries: 3,
        start_period: Duration::ZERO,
        start_interval: Duration::from_secs(5),
    };
    /// The longest time for retries. Some files allow millions, to wait forever.
    pub const RETRY_TIME_MAX: Duration = Duration::from_secs(1_800);
}

impl RoleKeys {
    /// Whether the role has no nodes, and runs on the machine of another one.
    pub(super) const fn is_hosted(&self) -> bool {
        self.once || self.network_of.is_some()
    }

    /// As in Docker, 0 selects the default.
    pub(super) fn health_timing(&self) -> Result<Option<HealthTiming>, KeyErrors> {
        let Some(keys) = &self.health_timing else { return Ok(None) };
        let time = |name: &str, text, default| {
            let time = optional_duration(&format!("health-timing.{name}"), text);
            time.map(|time| time.filter(|time| !time.is_zero()).unwrap_or(default))
        };
        let usual = HealthTiming::DEFAULT;
        Ok(Some(HealthTiming {
            interval: time("interval", &keys.interval, usual.interval)?,
            timeout: time("timeout", &keys.timeout, usual.timeout)?,
            retries: keys.retries.filter(|count| *count > 0).unwrap_or(usual.retries),
            start_period: time("start-period", &keys.start_period, usual.start_period)?,
            start_interval: time("start-interval", &keys.start_interval, usual.start_interval)?,
        }))
    }
}

impl NodeSpec {
    /// Whether it is a service that keeps running in the network stack of another role.
    pub fn is_attached(&self) -> bool {
        self.source.keys.network_of.is_some() && !self.source.keys.once
    }

    pub fn has_dependencies(&self) -> bool {
        !self.source.keys.depends_on.is_empty()
    }
}

impl Topology {
    /// See [`NodeSpec::is_attached`].
    pub fn is_attached(&self, role: &str) -> bool {
        self.roles.iter().any(|it| it.name == role && it.spec.is_attached())
    }

    /// Whether the setup goes on after a job has failed, because the roles that wait for it need only its end.
    pub fn is_optional(&self, job: &str) -> bool {
        let conditions =
            || self.roles.iter().filter_map(|it| it.spec.source.keys.depends_on.get(job));
        conditions().any(|it| it == "ended")
            && conditions().all(|it| it == "ended" || it == "started")
    }

    /// The indices of the roles for which a role waits.
    pub fn conditions_of(&self, role: &Role) -> BTreeMap<usize, Condition> {
        let keys = &role.spec.source.keys;
        let owner = keys.network_of.iter().map(|name| (name, Condition::Started));
        let written = keys.depends_on.iter().map(|(name, condition)| {
            (name, if condition == "started" { Condition::Started } else { Condition::Healthy })
        });
        let named = owner.chain(written).filter_map(|(name, condition)| {
            Some((self.roles.iter().position(|other| other.name == *name)?, condition))
        });
        role.after.iter().map(|index| (*index, Condition::Ready)).chain(named).collect()
    }

    /// Checks that each dependency exists, and that all roles can start.
    pub(super) fn verify_dependencies(&self) -> Result<(), KeyErrors> {
        let names: Vec<&str> = self.roles.iter().map(|role| &*role.name).collect();
        for role in &self.roles {
            for (name, condition) in &role.spec.source.keys.depends_on {
                let text = match self.roles.iter().find(|other| other.name == *name) {
                    None => format!("there is no role `{name}`{}", did_you_mean(name, &names)),
                    Some(other)
                        if matches!(&**condition, "completed" | "ended")
                            && !other.spec.source.keys.once =>
                    {
                        format!("`{name}` can complete only if it runs `once`")
                    }
                    Some(_) => continue,
                };
                return Err(invalid("depends-on", text).within(&table_of(&role.name)));
            }
        }
        let mut left: Vec<usize> = (0..self.roles.len()).collect();
        while let Some(next) = left.iter().position(|index| {
            self.conditions_of(&self.roles[*index]).keys().all(|other| !left.contains(other))
        }) {
            left.remove(next);
        }
        let names: Vec<&str> = left.iter().map(|index| names[*index]).collect();
        let Some(first) = names.first() else { return Ok(()) };
        let text = format!("{} cannot start, because they wait in a cycle", names.join(", "));
        Err(invalid("depends-on", text).within(&table_of(first)))
    }
}
