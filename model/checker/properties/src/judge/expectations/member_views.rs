//! Follows which members each node sees. A [`ClusterView`](schism_core::expectation::ClusterView) has room for 64, so the views of a
//! larger cluster come from its [facts](schism_reference::fact::MemberFact). So do those of nodes that report no such view.

use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_recording::observation::Observation;
use schism_reference::fact::{Fact, FactRecord, MemberFact, are_exact};
use schism_reference::membership::Group;

/// The members that each node regards as alive or suspect, according to the facts so far.
#[derive(Clone)]
pub(super) struct MemberViews {
    group: Group,
    /// In ascending order, with the node itself. `None` while it is not a member.
    views: Vec<Option<Vec<NodeId>>>,
}

impl MemberViews {
    /// The views at the start of a run. `None` if they do not come from its facts.
    pub(super) fn of_run<N: Node>(run: &Observation<'_, N>) -> Option<MemberViews> {
        let mut changes = run.expectations.status_changes.iter();
        let are_needed =
            run.nodes > u64::BITS || changes.all(|it| it.status.cluster_view.members.is_none());
        let is_belief =
            |it: &FactRecord| matches!(it.fact, Fact::Member(MemberFact::Believes { .. }));
        (are_needed && run.facts.iter().any(is_belief) && are_exact(run.facts)).then(|| {
            MemberViews { group: Group::new(run.nodes), views: vec![None; run.nodes as usize] }
        })
    }

    pub(super) fn record(&mut self, record: &FactRecord) {
        let (node, group) = (record.node, &mut self.group);
        // The property `membership` reports contradictions.
        let _ = group.check_fact(record);
        match record.fact {
            Fact::Member(MemberFact::Left) => self.forget(node),
            Fact::Member(MemberFact::Joined { .. } | MemberFact::Believes { .. }) => {
                let is_seen = |other: &NodeId| {
                    *other == node
                        || group.believes(node, *other).is_some_and(|it| it.standing.is_active())
                };
                self.views[node.index()] = Some(group.nodes().filter(is_seen).collect());
            }
            _ => {}
        }
    }

    /// Records that a node has left or is down.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.views[node.index()] = None;
    }

    pub(super) fn of(&self, node: NodeId) -> Option<&[NodeId]> {
        self.views[node.index()].as_deref()
    }
}
