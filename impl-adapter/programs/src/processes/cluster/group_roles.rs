//! Reports the roles that the operator finds in named groups, so that steps can aim at `leader@NAME` and the reference
//! model judges the terms of each group separately.

use super::{Change, Hosts, ProcessCluster};
use crate::Task;
use crate::processes::system::GroupOrigin;
use schism::{NodeId, Role};
use schism_core::group::GroupReport;
use schism_real_time::runner::backend::Backend;
use schism_reference::fact::Fact;
use schism_search::any_node::AnyNode;
use tokio::time::Instant;

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    pub(super) fn declare_groups(&mut self) {
        for (name, members) in self.system.named_groups(self.nodes.len() as u32) {
            self.state.record_in_group(NodeId(1), name, GroupReport::Members(members));
        }
    }

    /// Whether a node is asked if it leads the group of a table `[groups.NAME]`.
    pub(super) fn is_polled_in(&self, group: usize, node: NodeId) -> bool {
        let group = &self.system.groups[group];
        group.origin == GroupOrigin::Table
            && self.system.is_in(group, node)
            && group.queries(self.spec_of(node)).leads.is_some()
    }

    /// Starts these polls at a node that has become ready.
    pub(super) fn poll_groups(&mut self, node: NodeId) {
        let groups = (0..self.groups.len()).filter(|group| self.is_polled_in(*group, node));
        let polls = groups.map(|group| Task::spawn(self.observer(node, group).watch_leader()));
        let polls: Vec<Task> = polls.collect();
        self.nodes[node.index()].observers.extend(polls);
    }

    /// Records the result of such a poll. Terms count the leaders so far, unless the nodes report their own.
    pub(super) fn record_poll(
        &mut self,
        group: usize,
        node: NodeId,
        leads: bool,
        term: Option<u64>,
    ) {
        let highest = &mut self.groups[group].term;
        let own = term.unwrap_or(*highest + u64::from(leads));
        *highest = own.max(*highest);
        self.set_role_in(group, node, if leads { Role::leader(own) } else { Role::follower(own) });
        if let Some(term) = term {
            self.record_election(group, node, term);
        }
        self.last_change.send_replace(Instant::now());
    }

    pub(super) fn role_in(&self, group: usize, node: NodeId) -> Role {
        match self.system.group_of(node) == group {
            true => self.state.node(node).role,
            false => self.state.node(node).groups.get(&self.system.groups[group].name),
        }
    }

    pub(super) fn set_role_in(&mut self, group: usize, node: NodeId, role: Role) {
        let name = &self.system.groups[group].name;
        if !name.is_empty() && role != Role::NONE && self.state.node(node).groups.get(name) != role
        {
            self.state.record_in_group(node, name, GroupReport::Role(role));
            self.hosts.publish(Change::GroupRole(node, group, role));
        }
    }

    /// Records that a node leads a group in this term, by its own report.
    pub(super) fn record_election(&mut self, group: usize, node: NodeId, term: u64) {
        let (life, now) = (self.state.node(node).incarnation, self.state.now());
        match &*self.system.groups[group].name {
            "" => self.state.recorder.record_fact(node, life, Fact::Elected { term }, now),
            name => {
                self.state.record_in_group(node, name, GroupReport::Fact(Fact::Elected { term }));
            }
        }
        self.hosts.publish(Change::Elected(node, group, term));
    }
}
