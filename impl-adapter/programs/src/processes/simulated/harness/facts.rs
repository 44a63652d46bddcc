//! The part of the harness that acts on the facts of the nodes: tells the operator who leads, and waits until followers
//! catch up and members agree.

use super::{Progress, ServerRun, SystemHarness, life};
use crate::processes::operator_protocol::{Order, Stage, Status};
use schism::{Fact, NodeId, Role};
use schism_core::group::GroupReport;
use schism_core::warning::WarningLevel;
use schism_recording::trace::End;
use schism_reference::membership::Group;
use std::time::Duration;

/// The time between two looks at the beliefs of the members.
const POLL: Duration = Duration::from_millis(100);
/// The longest wait for followers, unless a stuck one fails the check. A protocol that announces a commit only with the
/// next entry would otherwise spend the whole settle time in each case.
const FOLLOWER_WAIT: Duration = Duration::from_secs(30);

pub(super) fn record_status(run: &mut ServerRun<'_, '_>, node: NodeId, status: Status) {
    let is_current = life(run.machine(node)) == Some(status.life);
    if let Some(server) = run.node_mut(node).filter(|_| is_current) {
        server.status = status;
        run.observe(node);
    }
}

impl SystemHarness {
    pub(super) fn record_election(
        &self,
        run: &mut ServerRun<'_, '_>,
        node: NodeId,
        group: usize,
        term: u64,
    ) {
        match &*self.system.system.groups[group].name {
            "" => run.record_fact(node, Fact::Elected { term }),
            name => run.report_in_group(node, name, GroupReport::Fact(Fact::Elected { term })),
        }
    }

    /// Records the role in a named group that the operator has found, unless the node has gone down since.
    pub(super) fn record_role(
        &self,
        run: &mut ServerRun<'_, '_>,
        (node, incarnation): (NodeId, u32),
        group: usize,
        (leads, term): (bool, u64),
    ) {
        if life(run.machine(node)) == Some(incarnation) {
            let role = if leads { Role::leader(term) } else { Role::follower(term) };
            run.report_in_group(
                node,
                &self.system.system.groups[group].name,
                GroupReport::Role(role),
            );
        }
    }

    pub(super) fn watch_facts(&self, run: &mut ServerRun<'_, '_>) {
        let state = &mut *self.state.borrow_mut();
        for id in self.nodes() {
            if let Some(now) = run.leadership(id)
                && self.system.system.spec_of(id).has_role_facts
                && state.known.leaderships.insert(id, now) != Some(now)
            {
                let leader = now.leader.map(|leader| leader.0);
                state.order(Order::Leadership { node: id.0, leader, term: now.term });
            }
        }
    }

    /// Ends all faults, and lets the followers reach their leader's commit index before any new write can help them.
    pub(super) fn await_followers(&self, run: &mut ServerRun<'_, '_>) {
        if !self.options.awaits_followers() || !run.has_exact_programs() {
            return;
        }
        self.run_until(run, Some(Stage::Recover), Progress::Recovered);
        let limit = match self.options.stuck_followers {
            WarningLevel::Deny => self.header.timing.settle,
            _ => self.header.timing.settle.min(FOLLOWER_WAIT),
        };
        let nodes = std::mem::take(&mut self.state.borrow_mut().recovered);
        run.await_followers(&nodes, limit);
    }

    pub(super) fn note_recovered(&self, nodes: &[u32]) {
        let state = &mut *self.state.borrow_mut();
        state.recovered = nodes.iter().copied().map(NodeId).collect();
        state.progress = Progress::Recovered;
    }

    /// Gives the members of a settled cluster the time to settle once more, to agree on who belongs to it.
    pub(super) fn await_agreement(&self, run: &mut ServerRun<'_, '_>) {
        let is_settled = matches!(self.state.borrow().end, Some(End::Settled { .. }));
        if self.system.system.claims.membership.is_none() || !is_settled || !run.reports_beliefs() {
            return;
        }
        let (mut group, mut known) = (Group::new(self.header.nodes), 0);
        let deadline = run.now() + self.header.timing.settle;
        loop {
            let facts = &run.trace().facts;
            // The property reports the facts that contradict each other.
            facts[known..].iter().for_each(|record| _ = group.check_fact(record));
            known = facts.len();
            if group.disagreement().is_none() || run.is_over() || run.now() >= deadline {
                break;
            }
            run.wait(run.now() + POLL);
        }
        if let Some(End::Settled { disagreeing, .. }) = &mut self.state.borrow_mut().end {
            disagreeing.extend(group.dissenters());
        }
    }
}
