//! Finds the voters that have not applied the checker's last write, by the facts about each log.

use schism_core::node::Node;
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_recording::trace::{GroupRecord, Trace};
use schism_reference::fact::{Fact, FactRecord, NodeSet};
use std::collections::BTreeSet;

/// The voters of a named group, or else the nodes that have reported on it.
pub(super) fn members_of(group: &GroupRecord) -> BTreeSet<NodeId> {
    if let Some(config) = group.config() {
        return NodeSet(config.voters.0 | config.outgoing.0).iter().collect();
    }
    let with_roles = group.roles.iter().map(|(_, node, _)| *node);
    group.facts.iter().map(|record| record.node).chain(with_roles).collect()
}

#[derive(Default)]
struct Log {
    /// The number of facts that have been read.
    position: usize,
    /// The last index that each node has applied or restored.
    applied: Vec<u64>,
    /// The highest index that any node has applied.
    highest: Option<u64>,
    names_requests: bool,
    /// The index of each of the checker's requests.
    probes: Vec<(RequestId, u64)>,
    /// The index that all voters must reach, unless the log names the request.
    goal: u64,
}

impl Log {
    /// Reads the new facts before the event with this order number.
    fn read(&mut self, facts: &[FactRecord], before: u64) {
        for record in facts[self.position..].iter().take_while(|record| record.order < before) {
            self.position += 1;
            let index = match record.fact {
                Fact::Appended { entry, .. } => {
                    self.names_requests |= entry.request.is_some();
                    continue;
                }
                Fact::Applied { index, entry, .. } => {
                    self.names_requests |= entry.request.is_some();
                    self.highest = self.highest.max(Some(index));
                    let probe = entry.request.filter(|request| request.client == ClientId::PROBE);
                    self.probes.extend(probe.zip(Some(index)));
                    index
                }
                Fact::Booted { applied, .. } => applied,
                _ => continue,
            };
            self.applied.resize(self.applied.len().max(record.node.index() + 1), 0);
            self.applied[record.node.index()] = index;
        }
    }

    fn applied_at(&self, node: NodeId) -> u64 {
        self.applied.get(node.index()).copied().unwrap_or(0)
    }
}

/// The log without a group, followed by those of the named groups.
#[derive(Default)]
pub(super) struct LogProgress {
    logs: Vec<Log>,
    has_groups: bool,
    last_write: Option<RequestId>,
}

impl LogProgress {
    fn read<N: Node>(&mut self, trace: &Trace<N>, before: u64) {
        let groups = &trace.remarks.groups;
        self.has_groups = groups.have_facts();
        self.logs.resize_with(1 + groups.all.len(), Log::default);
        let facts = [&trace.facts].into_iter().chain(groups.all.iter().map(|group| &group.facts));
        self.logs.iter_mut().zip(facts).for_each(|(log, facts)| log.read(facts, before));
    }

    /// Expects all voters to apply the write with this index in the history, which has just been acknowledged.
    pub(super) fn expect<N: Node>(&mut self, trace: &Trace<N>, write: usize) {
        let write = &trace.history.operations[write];
        self.last_write = Some(write.request);
        self.read(trace, write.invoked.order);
        // A node may acknowledge a write before any node applies it.
        let next = self.logs[0].highest.unwrap_or(0) + 1;
        self.read(trace, u64::MAX);
        for log in &mut self.logs {
            log.goal = match write.node {
                Some(node) if !self.has_groups => next.max(log.applied_at(node)),
                // The write may be in any of the logs.
                _ => log.highest.unwrap_or(0),
            };
        }
    }

    /// Whether the facts show which nodes have each write.
    pub(super) fn shows_requests(&self) -> bool {
        !self.has_groups && self.logs.first().is_some_and(|log| log.names_requests)
    }

    /// The nodes that lag in any log. `voters` are those of the log without a group.
    pub(super) fn lagging<N: Node>(&mut self, trace: &Trace<N>, voters: &[NodeId]) -> Vec<NodeId> {
        let Some(request) = self.last_write else { return Vec::new() };
        self.read(trace, u64::MAX);
        let mut lagging = BTreeSet::new();
        for (position, log) in self.logs.iter().enumerate().filter(|it| it.1.highest.is_some()) {
            let goal = match log.probes.iter().find(|(other, _)| *other == request) {
                Some((_, index)) => *index,
                None if self.shows_requests() => u64::MAX,
                // Only some of the nodes may have this log.
                None if position == 0 && self.has_groups => continue,
                None => log.goal,
            };
            let lags = |node: &NodeId| log.applied_at(*node) < goal;
            match position.checked_sub(1).map(|it| &trace.remarks.groups.all[it]) {
                Some(group) => lagging.extend(members_of(group).into_iter().filter(lags)),
                None => lagging.extend(voters.iter().copied().filter(lags)),
            }
        }
        lagging.into_iter().collect()
    }
}
