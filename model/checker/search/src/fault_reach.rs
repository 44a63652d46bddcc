//! Sums up how far the faults of a search went. A pass says little if all faults ended before the nodes
//! noticed them.

use crate::any_node::AnyNode;
use schism_recording::fault_timeline::Span;
use schism_recording::trace::Trace;
use schism_reference::fact::{Fact, MemberFact, MemberStatus};
use std::time::Duration;

/// The length and the effects of the faults in some runs.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct FaultReach {
    /// The longest time for which one fault was active.
    pub longest: Duration,
    /// Whether a run with a fault had more than one node.
    pub hit_cluster: bool,
    /// Whether the nodes reported another leader, other voters or a dead member after a fault.
    pub caused_change: bool,
    /// Whether a node was known to be the leader in a run with a fault.
    pub had_leader: bool,
}

impl FaultReach {
    /// Adds a run that has recorded its timeline of faults.
    pub fn add_run(&mut self, trace: &Trace<AnyNode>, nodes: u32) {
        let timeline = &trace.fault_timeline;
        // In real time, the timeline also has the nodes that were down without a step.
        let spans = timeline.faults.iter().filter_map(|fault| {
            let ran_at = trace.steps.get(fault.step)?.ran_at?;
            (ran_at.time <= fault.span.from).then_some(fault.span)
        });
        let Some(first) = spans.clone().map(|span| span.from).min() else { return };
        self.longest = spans.map(Span::length).fold(self.longest, Duration::max);
        self.hit_cluster |= nodes > 1;
        self.had_leader |= timeline.had_leader;
        if self.caused_change {
            return;
        }
        let mut last_config = None;
        let changes_members = trace.facts.iter().any(|record| match record.fact {
            Fact::Member(MemberFact::Believes { standing: MemberStatus::Down, .. }) => {
                record.time >= first
            }
            // A node reports its configuration again at each start.
            Fact::Configured { config, .. } => {
                last_config.replace(config).is_some_and(|last| last != config)
                    && record.time >= first
            }
            _ => false,
        });
        self.caused_change =
            changes_members || timeline.last_leader_change.is_some_and(|time| time >= first);
    }

    /// Adds the runs of another worker.
    pub fn add(&mut self, other: FaultReach) {
        self.longest = self.longest.max(other.longest);
        self.hit_cluster |= other.hit_cluster;
        self.had_leader |= other.had_leader;
        self.caused_change |= other.caused_change;
    }
}
