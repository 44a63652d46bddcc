//! Turns some generated faults of single nodes into faults of their whole regions.

use schism_core::fault::{Fault, RegionFault};
use schism_core::schedule::{Action, Schedule};
use schism_history::seed::Seed;

/// Lets one in three crashes, power losses and isolations hit a whole region, if the claim has
/// regions. The next restart after the loss of a region is also one of a region.
pub fn widen_to_regions<Op>(schedule: &mut Schedule<Op>, seed: Seed) {
    if schedule.claim.regions.sizes.is_empty() {
        return;
    }
    let mut draws = seed.fork_by_hash("regions").draws();
    let mut is_region_down = false;
    for step in &mut schedule.steps {
        let Action::Fault(fault) = &mut step.action else { continue };
        let (node, what) = match fault {
            Fault::Restart { node } if is_region_down => (node, RegionFault::Restart),
            _ if draws.chance(2, 3) => continue,
            Fault::Crash { node, .. } => (node, RegionFault::Crash),
            Fault::PowerLoss { node, .. } => (node, RegionFault::PowerLoss),
            Fault::Isolate { node } => (node, RegionFault::Isolate),
            _ => continue,
        };
        if what != RegionFault::Isolate {
            is_region_down = what != RegionFault::Restart;
        }
        *fault = Fault::Region { node: node.clone(), what };
    }
}
