//! The key `restart`: whether a supervisor starts a node again that has ended by itself.

use super::errors::KeyErrors;
use super::{NodeSpec, RoleKeys, Topology, invalid};
use schism_core::schedule::parse_duration;
use std::time::Duration;

/// The default of systemd and of Docker.
const DELAY: Duration = Duration::from_millis(100);

/// The rule of a node's supervisor.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RestartPolicy {
    /// Whether it also restarts a node that has exited with 0.
    pub is_unconditional: bool,
    /// The time until the first restart.
    pub delay: Duration,
    /// The number of restarts in a run after which it gives up.
    limit: Option<u32>,
}

impl RestartPolicy {
    /// Whether a program starts again after an exit, if it has been restarted this number of times.
    pub fn applies(self, has_failed: bool, restarts: u32) -> bool {
        (self.is_unconditional || has_failed) && self.limit.is_none_or(|limit| restarts < limit)
    }

    /// The delay doubles with each earlier exit in a row, up to `longest`.
    pub fn delay_after(self, exits: u32, longest: Duration) -> Duration {
        self.delay.saturating_mul(2_u32.saturating_pow(exits)).min(longest).max(self.delay)
    }
}

impl NodeSpec {
    /// Whether it can be a one-shot service: a container that serves nothing, and stays stopped after an exit with 0.
    pub fn may_complete(&self) -> bool {
        self.source.keys.scope.has_image
            && !self.has_port()
            && self.monitoring.health.is_none()
            && self.monitoring.ready.is_none()
            && self.restart.is_none_or(|policy| !policy.is_unconditional)
    }
}

impl RoleKeys {
    /// Reads the words of systemd and of Compose, which a delay may follow.
    pub(super) fn restart_policy(
        &self,
        settle: &Option<String>,
    ) -> Result<Option<RestartPolicy>, KeyErrors> {
        let Some(written) = &self.restart else { return Ok(None) };
        let text = written.trim().to_lowercase().replace('_', "-").replace("on fail", "on-fail");
        let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((&text, ""));
        let unknown = || {
            let expected =
                "expected `always`, `on-failure` or `no`, and optionally a delay: `always 2s`";
            invalid("restart", format!("{expected}; found `{written}`"))
        };
        // As in Docker, a limit of 0 means none.
        let (word, limit) = match word.strip_prefix("on-failure:") {
            Some(count) => ("on-failure", count.parse().map_err(|_| unknown())?),
            None => (word, 0),
        };
        let is_unconditional = match word {
            "no" | "never" | "false" if rest.is_empty() => return Ok(None),
            "always" | "unless-stopped" | "yes" | "true" => true,
            "on-failure" => false,
            _ => return Err(unknown()),
        };
        let delay = match rest.trim() {
            "" => DELAY,
            delay => parse_duration(delay).map_err(|_| unknown())?,
        };
        // The node would still be down when the run ends.
        if delay > super::time_limit("settle", settle, super::SETTLE)? / 3 * 2 {
            return Err(invalid(
                "restart",
                format!("a delay of {delay:?} needs a longer `settle`"),
            ));
        }
        let (delay, limit) = (delay.max(Duration::from_millis(1)), (limit > 0).then_some(limit));
        Ok(Some(RestartPolicy { is_unconditional, delay, limit }))
    }
}

impl Topology {
    /// Whether any node has the key `restart`.
    pub fn has_restarts(&self) -> bool {
        self.specs().any(|part| part.restart.is_some() && !part.source.keys.once)
    }
}
