//! Sends a system's own disturbances in quick succession. They are often requests of an administrator, who seldom makes
//! only one, and the next often comes before all nodes know of the last.

use super::{Walk, spread};
use crate::generate::faults::{FaultPlanner, has_many_disturbances, random_node};
use crate::generate::simple_faults::hits_any_node;
use schism_core::fault::{FaultKind, Target};
use schism_core::schedule::{Action, Step, When};
use schism_history::seed::Seed;
use schism_history::time::Time;

/// Maximum number of disturbances in a row.
const REQUESTS_MAX: u64 = 40;

impl<Op: Clone> Walk<'_, Op> {
    pub(super) fn has_administrator(&self) -> bool {
        self.scales.is_cheap && has_many_disturbances(self.shape)
    }

    /// Returns the time of the last disturbance.
    pub(super) fn administer(&mut self, start: Time) -> Time {
        self.note("administration");
        let mut draws = Seed(self.draws.bits()).draws();
        let mut planner = FaultPlanner::new(self.shape, &mut draws);
        let role = self.scales.focus.main_role.filter(|_| self.draws.chance(1, 2));
        let tears_writes = self.draws.chance(1, 2) && !self.is_bounded;
        let gap = self.tick * self.draws.between(10, 40) as u32;
        let (mut at, mut chain) = (start, Vec::new());
        for _ in 0..spread(&mut self.draws, 2, REQUESTS_MAX) {
            let node = match role {
                _ if !hits_any_node(self.shape, FaultKind::Disturbances) => {
                    planner.fault_target(FaultKind::Disturbances)
                }
                Some(role) => Target::Role(role.to_owned()),
                None => random_node(self.shape.nodes, &mut self.draws).into(),
            };
            let wait = self.draw_within(gap);
            let when = if chain.is_empty() { When::At(at) } else { When::After(wait) };
            chain.push(Step { when, action: Action::Fault(planner.disturbance(node)) });
            at = at + wait;
            if tears_writes && self.draws.chance(1, 10) {
                let node = random_node(self.shape.nodes, &mut self.draws);
                self.tear_write(at, node);
            }
        }
        self.chains.push((start, chain));
        at
    }
}
