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
