//! Decides when a node with the key `restart` starts again after it has ended by itself, and when it has died for
//! too long. Both kinds of time use these rules, each with its own clock.
//!
//! A node may die as often as it likes while faults last, and while the others recover. It keeps dying if none of
//! its lives succeeds within the settle time after the last fault.

use crate::output::abnormal_ends::{AbnormalEnd, Disturbance, Situation};
use crate::output::last_error_of;
use crate::processes::system::Topology;
use schism::{NodeId, Time};
use schism_linux_node::Defect;
use schism_real_time::runner::state::Clause;
use schism_recording::trace::Remarks;
use schism_report::explain::format_count;
use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::time::Duration;

pub(in crate::processes) const KEEPS_DYING: Clause = Clause {
    property: "converges",
    name: schism_history::internal::failure_name::KEEPS_DYING,
    rule: "after all faults have ended, a node that its supervisor restarts stays up",
};

/// The time after all faults for which services must keep running.
pub(in crate::processes) const LATE_EXIT_WATCH: Duration = Duration::from_secs(30);
/// A life has succeeded if it lasts this long, as in Docker.
pub(super) const STABLE_TIME: Duration = Duration::from_secs(10);
/// Fewer exits in a row are never a failure, however slowly they come.
pub(super) const EXITS_MIN: u32 = 3;
/// The delay doubles with each exit in a row, up to one part in this many of the settle time.
pub(super) const DELAY_PARTS: u32 = 8;
/// A node may die for one part in this many of `start-timeout` during the set-up.
const SET_UP_PARTS: u32 = 4;

/// The end of a node's program that no step has caused.
pub(in crate::processes) struct Exit<'a> {
    pub node: NodeId,
    pub status: ExitStatus,
    /// All that the node has printed, or the end of it.
    pub log: &'a str,
    pub is_in_set_up: bool,
    /// Whether the node has become ready in this life.
    pub was_ready: bool,
}

impl<'a> Exit<'a> {
    pub(in crate::processes) fn has_failed(&self) -> bool {
        !self.status.success()
    }

    /// The exit as an end that does not fail the run.
    pub(in crate::processes) const fn tolerated(
        &self,
        at: Time,
        situation: Option<Situation<'a>>,
        disturbance: Disturbance,
        crash: Option<&'a Defect>,
    ) -> AbnormalEnd<'a> {
        let Exit { node, status, log: printed, .. } = *self;
        AbnormalEnd { node, at, situation, disturbance, status, printed, crash }
    }
}

/// The answer of a node's supervisor to an [`Exit`].
pub(in crate::processes) enum Decision {
    /// Holds the delay, and a note for the timeline.
    Restart(Duration, String),
    /// Holds a sentence that says how often the node has died.
    GiveUp(String),
}

/// The exits of one node.
#[derive(Default)]
struct Exits {
    total: u32,
    /// The number of exits since the last life that has succeeded, and the time of the first one.
    in_a_row: u32,
    since: Duration,
    /// When the last restart is due, how long that life must last, and when it has succeeded.
    starts_at: Duration,
    stable_after: Duration,
    stable_at: Duration,
    last_cause: String,
}

/// The exits of the supervised nodes in one run.
#[derive(Default)]
pub(in crate::processes) struct Restarts {
    nodes: BTreeMap<NodeId, Exits>,
    /// When all faults have ended.
    pub calm_since: Option<Duration>,
}

/// The time within which each node either stays up or is found to keep dying.
pub(in crate::processes) fn watch_limit(system: &Topology, settle: Duration) -> Duration {
    let delays = system.specs().filter_map(|part| Some(part.restart?.delay));
    settle
        .max(STABLE_TIME)
        .saturating_add(delays.max().unwrap_or_default())
        .saturating_mul(EXITS_MIN)
}

impl Restarts {
    /// Notes that all faults have ended. Only the first call counts.
    pub(in crate::processes) fn end_faults(&mut self, now: Duration) {
        if self.calm_since.is_none() {
            self.calm_since = Some(now);
            for exits in self.nodes.values_mut() {
                // A step may have ended the life that was to show whether the node recovers.
                exits.stable_at = exits.stable_at.max(now + exits.stable_after);
                exits.in_a_row = 0;
            }
        }
    }

    /// `None` if no supervisor restarts the node after this exit.
    pub(in crate::processes) fn decide(
        &mut self,
        system: &Topology,
        exit: &Exit<'_>,
        now: Duration,
        settle: Duration,
    ) -> Option<Decision> {
        let spec = system.spec_of(exit.node);
        let restarts = self.nodes.get(&exit.node).map_or(0, |exits| exits.total);
        let policy = spec.restart.filter(|policy| policy.applies(exit.has_failed(), restarts))?;
        let (name, status) = (system.name_of(exit.node), exit.status);
        let exits = self.nodes.entry(exit.node).or_default();
        // A worker that serves no clients may end after each batch.
        let has_worked = !exit.has_failed()
            && !exit.is_in_set_up
            && !system.spec_of(exit.node).has_client()
            && exit.was_ready;
        if exits.in_a_row == 0 || now >= exits.stable_at || has_worked {
            (exits.in_a_row, exits.since) = (0, now);
        }
        exits.in_a_row += 1;
        let (count, lasted) = (exits.in_a_row, now.saturating_sub(exits.since));
        let limit = match self.calm_since {
            // Restarts are a usual way to wait for a dependency.
            _ if exit.is_in_set_up && spec.has_dependencies() => system.times.start_timeout,
            _ if exit.is_in_set_up => system.times.start_timeout / SET_UP_PARTS,
            Some(_) => settle,
            None => Duration::MAX,
        };
        if count >= EXITS_MIN && lasted >= limit {
            let when =
                if exit.is_in_set_up { "while it started" } else { "after all faults had ended" };
            return Some(Decision::GiveUp(format!(
                "{name} keeps dying: {when}, it ended by itself {count} times in a row within {lasted:.1?}, \
                 the last time with {status}."
            )));
        }
        let delay = policy.delay_after(count - 1, settle / DELAY_PARTS);
        // A node that fails after a timeout of its own must outlast that. If a step has started it, its life was shorter.
        let life =
            if exit.has_failed() { now.saturating_sub(exits.starts_at) } else { Duration::ZERO };
        exits.starts_at = now + delay;
        exits.stable_after =
            if has_worked { Duration::ZERO } else { (life * 2).min(settle).max(STABLE_TIME) };
        exits.stable_at = exits.starts_at + exits.stable_after;
        exits.total += 1;
        let error = last_error_of(exit.log).map(|line| format!(", after `{}`", line.trim()));
        exits.last_cause = format!("{status}{}", error.unwrap_or_default());
        let note = format!("{name} has ended by itself ({status}), and starts again in {delay:?}");
        Some(Decision::Restart(delay, note))
    }

    /// The time at which the last lives of all nodes have succeeded, unless one ends before.
    pub(in crate::processes) fn stable_at(&self) -> Duration {
        self.nodes.values().map(|exits| exits.stable_at).max().unwrap_or_default()
    }

    /// Adds the restarts to the record of the run.
    pub(in crate::processes) fn record(&self, system: &Topology, remarks: &mut Remarks) {
        for (node, Exits { total, last_cause, .. }) in &self.nodes {
            let (name, times) = (system.name_of(*node), format_count((*total).into(), "time"));
            let text = format!("{name} was started again {times}; it last ended with {last_cause}");
            remarks.notes.push(("restarts", text));
            let role = system.named_roles().iter().find(|role| role.has(*node));
            let role = role.map_or(name, |role| role.name.clone());
            remarks.processes.restarts.extend(std::iter::repeat_n(role, *total as usize));
        }
    }
}
