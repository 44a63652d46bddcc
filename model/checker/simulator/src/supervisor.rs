//! Starts nodes at times that no step names: after a program has exited, as systemd or Kubernetes would,
//! and for the first time, if a node joins late.
//!
//! The quiesce phase lasts until such a node has stayed up. Otherwise the other nodes would hide one that
//! can never start again.

use super::panic_guard::CallFailure;
use super::process::DownCause;
use super::{DeferredAction, Simulator};
use schism_base::invariant;
use schism_core::fault::SupervisedExit;
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::trace::{End, EventKind, Panic};
use std::time::Duration;

/// A restart has succeeded if the program runs for this time.
const STABLE_TIME: Duration = Duration::from_secs(10);
/// The delay doubles after each restart that fails, up to this time.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The state of a node's supervisor.
#[derive(Default)]
pub(crate) struct Supervisor {
    /// When it starts the node, which is down.
    pub starts_at: Option<Time>,
    /// Whether that is the first start, which nothing can bring forward.
    pub is_late: bool,
    /// When the last start has succeeded, unless the program exits before.
    stable_at: Time,
    /// The delay of the last restart.
    delay: Duration,
    /// The time and the description of each exit since all faults have ended.
    exits_in_quiesce: Vec<(Time, String)>,
}

impl Supervisor {
    /// Follows the time of the run, which begins anew after this time.
    pub(super) fn restart_time(&mut self, passed: Time) {
        self.starts_at = self.starts_at.map(|at| Time(at.0.saturating_sub(passed.0)));
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Starts a node that is down after a delay, unless a step does so before.
    pub(super) fn start_later(&mut self, id: NodeId, delay: Duration) {
        invariant!(self.process(id).is_down(), "a start is planned for a node that is up");
        self.process(id).supervisor.starts_at = Some(self.now + delay);
        self.defer(delay, DeferredAction::Supervise { node: id });
    }

    /// Leaves a node down that has not started yet. The faults go on until it has.
    pub(crate) fn postpone_start(&mut self, id: NodeId, delay: Duration) {
        let at = self.now + delay;
        self.record(None, Some(id), || EventKind::Note(format!("{id} starts at {at}")));
        self.process(id).supervisor =
            Supervisor { starts_at: Some(at), is_late: true, stable_at: at, ..Default::default() };
        self.plan.extend(at);
        self.defer(delay, DeferredAction::Supervise { node: id });
    }

    /// Takes a node down whose program has exited, and plans its restart.
    pub(crate) fn restart_later(&mut self, id: NodeId, exit: SupervisedExit) {
        invariant!(
            self.process(id).shutdown.is_none(),
            "a supervisor restarts a node that a step has stopped"
        );
        self.go_down(id, DownCause::Exit);
        let now = self.now;
        let is_calm = self.phase.quiesce.is_some();
        let supervisor = &mut self.process(id).supervisor;
        let backoff = if now < supervisor.stable_at { supervisor.delay } else { Duration::ZERO };
        let delay = exit.restart_after.max(backoff.saturating_mul(2).min(BACKOFF_MAX));
        supervisor.delay = delay;
        supervisor.stable_at = now + delay + STABLE_TIME;
        supervisor.exits_in_quiesce.extend(is_calm.then_some((now, exit.description)));
        self.start_later(id, delay);
        self.defer(delay + STABLE_TIME, DeferredAction::Supervise { node: id });
    }

    /// Starts a node if its time has come, and ends the run if that has only waited for the node.
    pub(crate) fn supervise(&mut self, id: NodeId) {
        let now = self.now;
        if self.process(id).supervisor.starts_at.is_some_and(|at| at <= now) {
            self.start(id, None);
        }
        if self.end.is_none() {
            self.check_settled();
        }
    }

    /// Whether all nodes have finished their shutdowns, and have stayed up since their supervisors have started them.
    pub(crate) fn are_nodes_stable(&self) -> bool {
        let is_stopping = self.processes.iter().any(|process| process.shutdown.is_some());
        !is_stopping
            && self.processes.iter().all(|process| process.supervisor.stable_at <= self.now)
    }

    /// The end of a run whose quiesce phase has timed out, if a node keeps exiting or is still down.
    pub(crate) fn end_with_unstable_node(&self) -> Option<End> {
        let unstable = || self.processes.iter().filter(|it| it.supervisor.stable_at > self.now);
        for process in unstable() {
            if let [_, .., (time, description)] = &process.supervisor.exits_in_quiesce[..] {
                let count = process.supervisor.exits_in_quiesce.len();
                let message = format!(
                    "its supervisor gave up after {count} exits without any fault. At {time}, \
                     {description}"
                );
                let failure =
                    CallFailure::Panicked { message, location: Panic::EXIT.to_owned(), site: None };
                return Some(failure.into_end(process.io.id, self.moment()));
            }
        }
        let node = unstable().find(|process| process.is_down())?.io.id;
        Some(End::LimitReached {
            what: format!("{node} had not started when the settle time ended"),
        })
    }
}
