//! Records what nodes report about [replication groups](schism_core::group), in simulated and in real execution.
//!
//! The facts of a group are not in [`Trace::facts`], so code that assumes a single log never sees a mixture.

use crate::configurations::Configurations;
use crate::trace::{EventKind, EventRecord, Trace};
use schism_core::fault::{Nemesis, Target};
use schism_core::group::{GroupReport, GroupRoles, escape, intern, role_target};
use schism_core::node::{Node, Role};
use schism_core::schedule::is_role;
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_reference::Protocol;
use schism_reference::fact::{Config, Fact, FactRecord, NodeSet};
use std::collections::BTreeMap;

/// The number of a node's roles that are tried in its place when a failure is generalised.
const TRIED_ROLES_MAX: usize = 4;

/// All that the nodes have reported about one replication group.
#[derive(Clone, Default, Debug)]
#[non_exhaustive]
pub struct GroupRecord {
    /// Its name in schedules and reports.
    pub name: &'static str,
    /// The initial voters, if they were declared.
    pub members: Option<NodeSet>,
    /// The facts about its log, in the total order of the run.
    pub facts: Vec<FactRecord>,
    /// Each new role of a node, in order. A node that goes down loses its role without an entry.
    pub roles: Vec<(Moment, NodeId, Role)>,
    configurations: Configurations,
}

impl GroupRecord {
    /// The current voters, if they are known.
    pub fn config(&self) -> Option<Config> {
        let declared = self.members.map(|voters| Config { voters, ..Config::default() });
        self.configurations.newest().or(declared)
    }

    /// The nodes that never were in the group. Empty if its members are unknown.
    pub fn outsiders(&self) -> NodeSet {
        let reporters: NodeSet = self.facts.iter().map(|record| record.node).collect();
        let mut members = self.members.unwrap_or_default().0;
        for record in &self.facts {
            if let Fact::Configured { config, .. } = record.fact {
                members |= config.voters.0 | config.outgoing.0 | config.learners.0;
            }
        }
        NodeSet(if members == 0 { 0 } else { !(members | reporters.0) })
    }

    fn add_fact(&mut self, record: FactRecord) {
        self.facts.push(record);
        if !matches!(record.fact, Fact::Configured { config, .. } if config.voters.is_empty()) {
            self.configurations.observe(&self.facts);
        }
    }
}

/// The groups of one run.
#[derive(Clone, Default, Debug)]
pub struct Groups {
    /// In the order of their first reports.
    pub all: Vec<GroupRecord>,
    /// The protocol that the check declares for all logs, also for the one without a group.
    pub protocol: Option<Protocol>,
    positions: BTreeMap<&'static str, usize>,
    /// The nodes that have been leader, follower or candidate without a group.
    with_plain_role: NodeSet,
}

impl Groups {
    fn entry(&mut self, name: &str) -> &mut GroupRecord {
        let name = escape(name);
        if !self.positions.contains_key(&*name) {
            let name = intern(&name);
            self.positions.insert(name, self.all.len());
            self.all.push(GroupRecord { name, ..GroupRecord::default() });
        }
        &mut self.all[self.positions[&*name]]
    }

    pub fn have_facts(&self) -> bool {
        self.all.iter().any(|group| !group.facts.is_empty())
    }

    /// The group that roles without a group refer to.
    pub fn main(&self) -> Option<&GroupRecord> {
        let plain = self.with_plain_role.0;
        self.all.iter().find(|group| match plain {
            0 => !group.roles.is_empty(),
            _ => group.members.is_some_and(|members| plain & !members.0 == 0),
        })
    }

    /// The voters of the group that roles without a group refer to, if there is one.
    #[must_use]
    pub fn main_config(&self) -> Option<Config> {
        self.main()?.config()
    }

    /// The role of a node that itself names `own`. If no node leads or follows without a group, the default is
    /// its role in the first group.
    #[inline]
    pub fn plain_role(&mut self, node: NodeId, own: Role, roles: &GroupRoles) -> Role {
        if self.all.is_empty() {
            return own;
        }
        if matches!(own.name, "leader" | "follower" | "candidate") {
            self.with_plain_role.0 |= NodeSet::from_iter([node]).0;
        }
        match own == Role::NONE && self.with_plain_role.is_empty() {
            true => self.main().map_or(own, |group| roles.get(group.name)),
            false => own,
        }
    }

    /// Checks that damage at this node leaves a majority of each group intact, unless the claim has its own limit.
    ///
    /// # Errors
    /// Why the step has no effect.
    pub fn may_be_damaged(
        &self,
        claim: &Nemesis,
        node: NodeId,
        is_damaged: impl Fn(NodeId) -> bool,
    ) -> Result<(), String> {
        for group in self.all.iter().filter(|_| claim.damage_limit().is_none()) {
            let voters = group.config().unwrap_or_default().voters;
            let intact: NodeSet =
                voters.iter().filter(|it| *it != node && !is_damaged(*it)).collect();
            if voters.contains(node) && !intact.has_majority_of(voters) {
                return Err(format!(
                    "the fault model allows damage on a minority of group {}",
                    group.name
                ));
            }
        }
        Ok(())
    }

    /// The moments at which a node began to lead a group.
    pub fn elections(&self, group: &str) -> impl Iterator<Item = Moment> {
        let roles = self.positions.get(group).into_iter().flat_map(|it| &self.all[*it].roles);
        roles.filter(|(.., role)| role.leads()).map(|(at, ..)| *at)
    }

    /// Some roles that a node had in groups at this moment. Leaders come first.
    #[must_use]
    pub fn roles_for(&self, node: NodeId, at: Moment) -> Vec<Target> {
        let role_in = |group: &GroupRecord| {
            let (.., role) = group.roles.iter().rfind(|it| it.0 < at && it.1 == node)?;
            is_role(role.name).then_some((*role, group.name))
        };
        let (leading, others): (Vec<_>, Vec<_>) =
            self.all.iter().filter_map(role_in).partition(|(role, _)| role.leads());
        let roles = leading.into_iter().chain(others).take(TRIED_ROLES_MAX);
        roles.map(|(role, group)| role_target(role.name, Some(group))).collect()
    }
}

impl<N: Node> Trace<N> {
    fn record_group_role(&mut self, group: &str, role: Role) {
        if !role.name.is_empty() {
            self.record_role(intern(&role_target(role.name, Some(group)).to_string()));
        }
    }
}

#[doc(hidden)]
impl<N: Node> Trace<N> {
    /// Records a report of a node, and updates its `roles`. Returns whether the node has begun to lead.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn record_in_group(
        &mut self,
        at: Moment,
        (node, incarnation): (NodeId, u32),
        roles: &mut GroupRoles,
        group: &str,
        report: GroupReport,
    ) -> bool {
        let group = self.remarks.groups.entry(group);
        let name = group.name;
        let is_event = match report {
            GroupReport::Members(members) => {
                group.members = group.members.or((!members.is_empty()).then_some(members));
                false
            }
            GroupReport::Fact(fact) if fact.is_model_step() && !self.recording.detailed_facts => {
                false
            }
            GroupReport::Fact(fact) => {
                group.add_fact(FactRecord {
                    time: at.time,
                    order: at.order,
                    node,
                    incarnation,
                    fact,
                });
                !fact.is_detail() && !matches!(fact, Fact::Program { .. })
            }
            GroupReport::Role(role) if roles.get(name) == role => false,
            GroupReport::Role(role) => {
                let is_first = group.roles.iter().all(|(.., other)| other.name != role.name);
                group.roles.push((at, node, role));
                roles.0.insert(name, role);
                if is_first {
                    self.record_group_role(name, role);
                }
                true
            }
            _ => unreachable!(),
        };
        if is_event && self.recording.events {
            let kind = EventKind::InGroup(name, report);
            self.events.push(EventRecord { at, cause: None, node: Some(node), kind });
        }
        is_event && matches!(report, GroupReport::Role(role) if role.leads())
    }

    /// Takes over the groups of the setup. Their reports so far get the time 0.
    pub fn continue_groups(&mut self, mut groups: Groups, passed: Time) {
        for group in &mut groups.all {
            group.facts.iter_mut().for_each(|record| record.restart_time(passed));
            for (at, _, role) in &mut group.roles {
                at.time = Time::ZERO;
                self.record_group_role(group.name, *role);
            }
        }
        self.remarks.groups = groups;
    }
}
