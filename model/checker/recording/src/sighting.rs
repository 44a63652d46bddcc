//! Records when programs first did each kind of thing in a run, so that a search can place faults there.

use schism_core::fault::Seen;
use schism_history::id::NodeId;
use schism_history::time::Time;

/// The first time in a life of a node at which it did a kind of thing in some state of the cluster.
#[derive(Clone, Debug)]
pub struct Sighting {
    pub what: Seen,
    pub node: NodeId,
    /// `None` in the set-up and in the quiesce phase, where no step can happen.
    pub at: Option<Time>,
    /// A digest of the node's role and restarts, and of which nodes are missing.
    pub state: u64,
}

/// The functions of a program that the runs of a search have reached.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CodeReach {
    /// The name of the program's file.
    pub program: String,
    /// Whether the program ran without probes, because they changed its behaviour. It has no areas then.
    pub notices_probes: bool,
    /// The last case that reached another function, from 1; 0 if none did.
    pub last_growth: u64,
    /// In the order of their names. Functions without a name form an area with an empty one.
    pub areas: Vec<CodeArea>,
}

/// The functions of one package, module or type.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CodeArea {
    /// The common start of their names.
    pub name: String,
    /// Number of functions.
    pub functions: u64,
    /// Number of those that ran.
    pub reached: u64,
}

impl CodeReach {
    /// Number of functions.
    #[must_use]
    pub fn functions(&self) -> u64 {
        self.areas.iter().map(|area| area.functions).sum()
    }

    /// Number of functions that ran.
    #[must_use]
    pub fn reached(&self) -> u64 {
        self.areas.iter().map(|area| area.reached).sum()
    }

    /// The areas with a name of which no function ran, the largest first.
    #[must_use]
    pub fn unreached_areas(&self) -> Vec<&CodeArea> {
        let is_unreached = |area: &&CodeArea| area.reached == 0 && !area.name.is_empty();
        let mut areas: Vec<&CodeArea> = self.areas.iter().filter(is_unreached).collect();
        areas.sort_by_key(|area| std::cmp::Reverse(area.functions));
        areas
    }
}
