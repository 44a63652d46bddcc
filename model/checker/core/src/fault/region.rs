//! Regions: groups of nodes that are far from each other and fail together.

use super::{Fault, Target};
use schism_history::id::NodeId;
use std::time::Duration;

/// A step that hits all nodes of a region at once; see [`Nemesis::regions`](crate::fault::Nemesis::regions).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum RegionFault {
    /// All processes die.
    Crash,
    /// All machines lose power, and with it all unsynced data.
    PowerLoss,
    /// The nodes reach only each other.
    Isolate,
    /// The nodes that are down start again.
    Restart,
}

impl RegionFault {
    pub(crate) const ALL: [RegionFault; 4] =
        [RegionFault::Crash, RegionFault::PowerLoss, RegionFault::Isolate, RegionFault::Restart];

    /// The first word of the step.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            RegionFault::Crash => "crash",
            RegionFault::PowerLoss => "power-loss",
            RegionFault::Isolate => "isolate",
            RegionFault::Restart => "restart",
        }
    }

    /// The same step for a single node.
    pub const fn of_node(self, node: Target) -> Fault {
        match self {
            RegionFault::Crash => Fault::Crash { node, point: None },
            RegionFault::PowerLoss => Fault::PowerLoss { node, point: None, kept_percent: 0 },
            RegionFault::Isolate => Fault::Isolate { node },
            RegionFault::Restart => Fault::Restart { node },
        }
    }
}

/// The regions of a claim.
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
pub struct Regions {
    /// Number of nodes in each region, from `n1` on. Further nodes form one more region.
    pub sizes: Vec<u32>,
    /// Added to the latency of a message between two regions.
    pub latency: Duration,
}

impl Regions {
    pub(crate) const NONE: Regions = Regions { sizes: Vec::new(), latency: Duration::ZERO };

    /// Number of nodes in all regions; 0 without regions.
    pub fn nodes(&self) -> u32 {
        self.sizes.iter().fold(0, |sum, size| sum.saturating_add(*size))
    }

    /// Whether two nodes are in the same region.
    pub fn are_together(&self, one: NodeId, other: NodeId) -> bool {
        let mut last = 0_u32;
        self.sizes.iter().all(|size| {
            last = last.saturating_add(*size);
            (one.0 <= last) == (other.0 <= last)
        })
    }
}
