//! Asserts that the faults of a run stay within its claim. Each fault asks the [`ClaimGuard`](super::ClaimGuard)
//! before it acts; these assertions notice one that does not, which would cause false alarms.

use super::Simulator;
use super::claim_guard::count_units;
use super::process::Process;
use schism_core::fault::Fault;
use schism_core::node::Node;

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
                let is_own_choice = process.recovering || process.supervisor.starts_at.is_some();
                process.may_be_unavailable() && !is_own_choice
            });
            assert!(
                down <= limit.max(unavailable_before),
                "a bug in Schism: after `{fault}`, {down} nodes are down, and the fault model is `{claim}`"
            );
        }
        if let Some(limit) = claim.damage_limit() {
            let damaged = self.processes.iter().filter(|process| process.damaged).count();
            assert!(
                damaged <= limit as usize,
                "a bug in Schism: after `{fault}`, {damaged} nodes are damaged, and the fault model is `{claim}`"
            );
        }
    }
}
