//! Tells a [`StepPlan`] about the events in a real-time cluster that steps can wait for.

use super::state::ClusterState;
use schism::history::Outcome;
use schism::{Node, NodeId, Role};
use schism_core::schedule::{Anchor, Schedule, When};
use schism_recording::fault_timeline::recorder::ObservedCluster;
use schism_simulator::step_plan::StepPlan;
use schism_simulator::{ClaimGuard, Op};

/// The nodes that lead, each with its term.
type Leaders = Vec<(NodeId, u64)>;

/// The part of a cluster's state that the plan already knows.
pub(super) struct StepEvents {
    /// The steps and operations of the requests that have no outcome yet.
    open_requests: Vec<(usize, usize)>,
    /// The number of starts and ends of nodes that were reported.
    life_changes: usize,
    /// For each step that waits for an election, the last leaders of its replication group.
    leaders: Vec<(usize, Leaders)>,
}

impl StepEvents {
    pub(super) fn new<N: Node>(cluster: &ClusterState<N>, schedule: &Schedule<Op<N>>) -> Self {
        let awaits_election =
            |step: &usize| matches!(schedule.steps[*step].when, When::On(Anchor::Elected(_), _));
        let steps = (0..schedule.steps.len()).filter(awaits_election);
        StepEvents {
            open_requests: Vec::new(),
            life_changes: cluster.recorder.trace.remarks.processes.life_changes.len(),
            leaders: steps.map(|step| (step, leaders(cluster, schedule, step))).collect(),
        }
    }

    pub(super) fn await_answer(&mut self, step: usize, operation: usize) {
        self.open_requests.push((step, operation));
    }

    pub(super) fn has_open_request(&self) -> bool {
        !self.open_requests.is_empty()
    }

    /// Reports the answers, the ends of nodes and the elections since the last call.
    pub(super) fn report<N: Node>(
        &mut self,
        cluster: &ClusterState<N>,
        schedule: &Schedule<Op<N>>,
        plan: &mut StepPlan,
    ) {
        let trace = &cluster.recorder.trace;
        self.open_requests.retain(|&(step, operation)| {
            let Some(outcome) = cluster.recorder.outcome(operation) else { return true };
            let completed = trace.history.operations[operation].completed;
            plan.operation_answered(step, matches!(outcome, Outcome::Ok(_)), completed.time);
            false
        });
        let changes = &trace.remarks.processes.life_changes[self.life_changes..];
        self.life_changes += changes.len();
        for change in changes.iter().filter(|change| change.down.is_some()) {
            plan.node_went_down(change.node, change.at.time);
        }
        for (step, known) in &mut self.leaders {
            let current = leaders(cluster, schedule, *step);
            for (node, _) in current.iter().filter(|leader| !known.contains(leader)) {
                plan.leader_elected(*node, cluster.now(), &|waiting| waiting == *step);
            }
            *known = current;
        }
    }
}

/// If this step refers to a replication group, the leaders are those of that group.
fn leaders<N: Node>(cluster: &ClusterState<N>, schedule: &Schedule<Op<N>>, step: usize) -> Leaders {
    if let Some(group) = schedule.awaited_group(step) {
        return cluster.nodes.leaders_of(group);
    }
    let nodes = (0..cluster.nodes()).map(NodeId::from_index);
    let leading_term = |node| cluster.role(node).filter(Role::leads).map(|role| role.term);
    nodes.filter_map(|node| Some((node, leading_term(node)?))).collect()
}
