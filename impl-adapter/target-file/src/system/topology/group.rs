//! Replication groups: the sets of nodes within which leaders, facts, members, digests and backups are judged.

use super::{NodeSpec, Role, Topology};
use crate::system::Query;
use crate::template::Template;
use schism::NodeId;
use schism_reference::fact::NodeSet;

/// Nodes that share a leader and a log.
#[derive(Clone, Debug)]
pub struct Group {
    /// Empty for the group of the roles that have no other one.
    pub name: String,
    /// The names of the roles whose nodes belong to it.
    pub roles: Vec<String>,
    pub origin: GroupOrigin,
}

/// The part of a target file that defines a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupOrigin {
    /// Its roles name no group. They may hold different data, so members and digests are compared within each role.
    Inferred,
    /// Its roles name it in their key `group`.
    Roles,
    /// A table `[groups.NAME]`. Its nodes also belong to the group of their role.
    Table,
}

/// The commands that ask a node about one of its groups.
#[derive(Clone, Debug)]
pub struct GroupQueries {
    /// Succeeds at the leader.
    pub leads: Option<Template>,
    /// Reads the term in which a node leads.
    pub term: Option<Query>,
    /// Reads the members that a node knows.
    pub list_members: Option<Query>,
    /// Prints a digest of a node's data.
    pub digest: Option<Template>,
}

impl GroupQueries {
    pub fn commands(&self) -> impl Iterator<Item = &Template> {
        let queries = self.term.iter().chain(&self.list_members).filter_map(Query::command);
        self.digest.iter().chain(&self.leads).chain(queries)
    }
}

impl Group {
    /// The queries about this group for one of its nodes.
    pub fn queries<'a>(&self, spec: &'a NodeSpec) -> &'a GroupQueries {
        spec.replication.group_queries.get(&self.name).unwrap_or(&spec.replication.queries)
    }

    /// The words that name it in a message, after a space; nothing if it has no name.
    pub fn suffix(&self) -> String {
        if self.name.is_empty() { String::new() } else { format!(" of group {}", self.name) }
    }
}

impl Topology {
    pub fn is_in(&self, group: &Group, node: NodeId) -> bool {
        // Comparing the empty name of a single role is slow: `memcmp` gets a pointer to no page.
        let name = &self.role_of(node).name;
        group.roles.iter().any(|it| if name.is_empty() { it.is_empty() } else { it == name })
    }

    /// The index of the group of a node's role. The groups of tables come after those.
    pub fn group_of(&self, node: NodeId) -> usize {
        self.groups
            .iter()
            .position(|group| self.is_in(group, node))
            .expect("each role with nodes has a group")
    }

    /// Each group that has a name, with its initial members in a run with this number of nodes.
    pub fn named_groups(&self, nodes: u32) -> impl Iterator<Item = (&str, NodeSet)> {
        self.groups.iter().filter(|group| !group.name.is_empty()).map(move |group| {
            let is_member =
                |node: &NodeId| self.is_in(group, *node) && self.is_initial_member(*node);
            (group.name.as_str(), (1..=nodes).map(NodeId).filter(is_member).collect())
        })
    }

    /// The group of a node's facts that name none.
    pub fn group_of_facts(&self, node: NodeId) -> Option<&'static str> {
        let name = &self.groups[self.group_of(node)].name;
        (!name.is_empty()).then(|| schism_core::group::name_of(name))
    }

    /// Whether `leader` and `follower` without a group can mean this node. They refer to the first group with a leader
    /// that serves clients, or else to the first with a leader.
    pub fn has_plain_role(&self, node: NodeId) -> bool {
        let mut roles: Vec<&Role> = self.roles.iter().filter(|role| !role.is_job()).collect();
        roles.sort_by_key(|role| (!role.spec.has_leader(), !role.spec.has_client()));
        self.group_of(roles[0].host) == self.group_of(node)
    }

    /// Whether two nodes must have the same members and the same data in a group.
    pub fn are_replicas(&self, group: &Group, [one, other]: [NodeId; 2]) -> bool {
        self.is_in(group, one)
            && self.is_in(group, other)
            && (group.origin != GroupOrigin::Inferred
                || std::ptr::eq(self.role_of(one), self.role_of(other)))
    }

    /// The replicas of a node in the group of its role, including itself, in a run with this number of nodes.
    pub fn replicas_of(&self, node: NodeId, nodes: u32) -> impl Iterator<Item = NodeId> + Clone {
        let group = &self.groups[self.group_of(node)];
        (1..=nodes).map(NodeId).filter(move |other| self.are_replicas(group, [node, *other]))
    }

    /// The number of a node among its replicas, from 1.
    pub fn replica_number(&self, node: NodeId) -> u32 {
        self.replicas_of(node, node.0).count() as u32
    }

    /// Whether a node is a member when its group forms.
    pub fn is_initial_member(&self, node: NodeId) -> bool {
        self.spec_of(node)
            .actions
            .initial_members
            .is_none_or(|count| self.replica_number(node) <= count)
    }
}
