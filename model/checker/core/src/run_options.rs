//! The options of one run. They change what it costs, what is kept of it, and how long it waits at its end.

use crate::warning::WarningLevel;
use schism_base::kernel_version::{KernelBehaviour, KernelVersion};

/// Tells the nodes and the harness of a run what it is for.
#[derive(Clone, Copy, Default, Debug)]
pub struct RunOptions {
    /// Whether programs may skip the events that they have had in an earlier run on this thread. Otherwise they share
    /// only their set-up, so that the run shows whether its schedule repeats.
    pub shares_events: bool,
    /// The version that has saved the failure which this run replays, or that its schedule names.
    pub saved_on: KernelVersion,
    /// How the check treats a follower that needs a new write to catch up. If it allows that, the first write of the
    /// quiesce phase does not wait for the followers.
    pub stuck_followers: WarningLevel,
    /// The protocol that the check declares.
    pub protocol: Option<schism_reference::Protocol>,
    /// Whether the run goes on in a livelock, because it replays a failure of another kind.
    pub waits_out_livelocks: bool,
    /// Whether this is a replay, or the run that a report describes.
    pub is_shown: bool,
    /// Whether programs report the places in their code that no earlier case has reached.
    pub has_probes: bool,
    /// Whether machines keep their events for a debugger.
    pub records_machines: bool,
    /// Whether the trace lists the injection points of the run.
    pub lists_points: bool,
    /// Whether the run only shows what its steps do. Nothing judges it, so the data of the nodes is not compared.
    pub is_only_observed: bool,
    /// Whether a final test that fails gets no further run with a pause. Its failure may then be mere lag.
    pub omits_pauses: bool,
    /// Whether this is a control case: after the last step, the services forget all that they stored since the setup.
    pub forgets_data: bool,
    /// The time that a program gets beyond its grace period, to show whether its shutdown ever ends.
    pub extra_grace: std::time::Duration,
}

impl RunOptions {
    /// Whether the quiesce phase has the rules of [`KernelBehaviour::ProgressRules`].
    #[must_use]
    pub const fn has_progress_rules(self) -> bool {
        self.saved_on.has(KernelBehaviour::ProgressRules)
    }

    /// Whether the first write of the quiesce phase waits for the followers.
    #[must_use]
    pub fn awaits_followers(self) -> bool {
        self.has_progress_rules() && self.stuck_followers != WarningLevel::Allow
    }
}
