//! Adds the schedule to the report of a [broken invariant](schism_core::invariant), and asserts that the faults of a
//! run stay within its claim. Each fault asks the [`ClaimGuard`](super::ClaimGuard) before it acts; these assertions
//! notice one that does not, which would cause false alarms.

use super::Simulator;
use super::claim_guard::count_units;
use super::process::Process;
use schism_base::invariant;
use schism_core::fault::Fault;
use schism_core::node::Node;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Calls `run`, which runs this schedule. Each way into the simulator goes through here.
pub(crate) fn guard_run<R>(schedule: &dyn Display, run: impl FnOnce() -> R) -> R {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|payload| {
        match invariant::message_of(&*payload) {
            Some(message) => report(message, schedule),
            None => resume_unwind(payload),
        }
    })
}

#[cold]
fn report(message: &str, schedule: &dyn Display) -> ! {
    // A run within this one may have added its own schedule.
    let message = message.lines().next().unwrap_or_default();
    panic!(
        "{message}\nThis says nothing about your system. Please report it, with this schedule:\n\n{schedule}"
    )
}

impl<N: Node> Simulator<'_, N> {
    /// Number of nodes or regions that count against the claim's `down` limit; 0 without a limit.
    pub(super) fn unavailable_units(&self) -> u32 {
        self.count_units(Process::may_be_unavailable)
    }

    fn count_units(&self, counts: fn(&Process<N>) -> bool) -> u32 {
        let claim = &self.schedule.claim;
        let nodes = self.processes.iter().filter(|process| counts(process));
        claim.down_limit().map_or(0, |_| count_units(claim, nodes.map(|process| process.io.id)))
    }

    /// Asserts that no fault is active. A fault in the quiesce phase would make a correct cluster fail to recover.
    pub(super) fn assert_no_faults(&self) {
        let network = &self.transport.network;
        invariant!(
            network.links.has_no_cuts() && !network.links.has_flaps(),
            "a link is cut or flaps in the quiesce phase"
        );
        invariant!(
            network.holds().next().is_none(),
            "a link holds messages back in the quiesce phase"
        );
        invariant!(
            network.has_no_link_faults() && !network.has_pending(),
            "a fault waits for messages in the quiesce phase"
        );
        invariant!(self.transport.noise.is_none(), "noise goes on in the quiesce phase");
        invariant!(
            !self.clients.retries.has_marks(),
            "a fault waits for a request in the quiesce phase"
        );
        for process in &self.processes {
            let id = process.io.id;
            invariant!(!process.paused, "{id} is paused in the quiesce phase");
            invariant!(
                process.pending_crash.is_none(),
                "a crash waits for {id} in the quiesce phase"
            );
            invariant!(
                process.clock.step.is_none(),
                "the clock of {id} has a fault in the quiesce phase"
            );
            invariant!(
                process
                    .slow_node
                    .as_ref()
                    .is_none_or(|slow_node| slow_node.steps().next().is_none()),
                "{id} is slow or has a faulty disk in the quiesce phase"
            );
        }
    }

    /// Asserts that a fault which has just begun exceeds no limit of the claim. `unavailable_before`
    /// can be above the limit, because nodes decide themselves whether they recover or exit.
    pub(super) fn assert_within_claim(&self, fault: &Fault, unavailable_before: u32) {
        let claim = &self.schedule.claim;
        // A manual step is an event of a node, and no fault of its own.
        if let Some(limit) = claim.down_limit().filter(|_| !matches!(fault, Fault::Manual(_))) {
            let down = self.count_units(|process| {
                let is_own_choice =
                    process.reported.recovering || process.supervisor.starts_at.is_some();
                process.may_be_unavailable() && !is_own_choice
            });
            invariant!(
                down <= limit.max(unavailable_before),
                "after `{fault}`, {down} nodes are down, and the fault model is `{claim}`"
            );
        }
        if let Some(limit) = claim.damage_limit() {
            let damaged = self.processes.iter().filter(|process| process.damaged).count();
            invariant!(
                damaged <= limit as usize,
                "after `{fault}`, {damaged} nodes are damaged, and the fault model is `{claim}`"
            );
        }
    }
}
