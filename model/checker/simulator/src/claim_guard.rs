//! Decides which node a step means, and whether the claim allows its fault. The simulator and all
//! clusters that run in real time use these rules.

use super::LinkState;
use schism_core::fault::{
    ActionTraits, DamageKind, Fault, FaultKind, Hazard, MemberChange, Nemesis, OLDEST_LEADER,
    OperatorStep, RegionFault, Target, word_of_action,
};
use schism_core::group::{GroupRoles, position_of, role_target, split_role};
use schism_core::node::Role;
use schism_history::id::NodeId;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The state of a node, as far as a claim depends on it.
pub trait GuardedNode {
    /// Whether the process of the node exists.
    fn is_up(&self) -> bool;
    /// The role that the node reports.
    fn role(&self) -> Role;
    /// Its roles in replication groups.
    fn group_roles(&self) -> &GroupRoles {
        const { &GroupRoles::NONE }
    }
    /// Whether the node is up, but does not have the data of the others yet.
    fn is_recovering(&self) -> bool;
    /// Whether the node counts as down: it is down, paused or recovering, or a fault may end it at any time.
    fn counts_as_down(&self) -> bool;
    /// Whether a fault has damaged its durable data in this run.
    fn is_damaged(&self) -> bool;
}

/// The rules for the nodes of a cluster. Each error is the reason why a step has no effect.
pub trait ClaimGuard {
    /// The node that a target means. If several hold a role, it is the one with the highest term, then
    /// with the lowest id.
    fn resolve(&self, target: &Target) -> Result<NodeId, String>;
    /// The nodes that lead a group, with their terms.
    fn leaders_of(&self, group: &str) -> Vec<(NodeId, u64)>;
    /// Checks that the claim names this kind of fault, for the roles of its targets. No fault begins
    /// after an experiment was aborted.
    fn may_begin(&self, claim: &Nemesis, fault: &Fault, is_aborted: bool) -> Result<(), String>;
    /// Checks that the node is up, and that the claim allows one more node to be down.
    fn may_go_down(&self, claim: &Nemesis, node: NodeId) -> Result<(), String>;
    /// Checks that the claim names an action, and allows it at this node now.
    fn may_act(&self, claim: &Nemesis, action: &ActionTraits, node: NodeId) -> Result<(), String>;
    /// Checks that all nodes may be down at once, and returns those that are up.
    fn may_all_go_down(&self, claim: &Nemesis) -> Result<Vec<NodeId>, String>;
    /// The simple faults that make up a fault of this node's region, if the claim allows them all.
    fn split_region_fault(
        &self,
        claim: &Nemesis,
        node: NodeId,
        what: RegionFault,
    ) -> Result<Vec<Fault>, String>;
    /// Checks that durable data of the node may be damaged. By default, that of a minority may.
    fn may_be_damaged(&self, claim: &Nemesis, node: NodeId) -> Result<(), String>;
}

fn with_ids<T>(nodes: &[T]) -> impl Iterator<Item = (NodeId, &T)> {
    (0..).map(NodeId::from_index).zip(nodes)
}

/// The name of the group that a step means. A number counts through the groups in which nodes have roles, and wraps
/// around.
pub(super) fn resolve_group<'a>(nodes: &[impl GuardedNode], group: &'a str) -> &'a str {
    let Some(position) = position_of(group) else { return group };
    let names = nodes.iter().flat_map(|node| node.group_roles().0.keys().copied());
    let names: BTreeSet<&str> = names.collect();
    names.iter().nth(position % names.len().max(1)).copied().unwrap_or(group)
}

/// The role of each node that is up, in a group or without one.
fn roles_in<T: GuardedNode>(
    nodes: &[T],
    group: Option<&str>,
) -> impl Iterator<Item = (NodeId, Role)> {
    let group = group.map(|group| resolve_group(nodes, group));
    let role = move |node: &T| group.map_or(node.role(), |group| node.group_roles().get(group));
    with_ids(nodes).filter(|(_, node)| node.is_up()).map(move |(id, node)| (id, role(node)))
}

/// Whether a node has this role. Its roles in groups count if it has no other.
fn has_role(node: &impl GuardedNode, name: &str) -> bool {
    match node.role() {
        Role::NONE => node.group_roles().0.values().any(|role| role.name == name),
        role => role.name == name,
    }
}

/// Whether a role in a fault model includes a node. `leader` includes the leaders of all groups.
fn is_claimed_as(node: &impl GuardedNode, word: &str) -> bool {
    match split_role(word) {
        (name, Some(group)) => node.group_roles().get(group).name == name,
        ("leader", None) if node.group_roles().0.values().any(Role::leads) => true,
        (name, None) => has_role(node, name),
    }
}

/// Counts nodes as the claim's `down` limit does: those of one region count as one.
pub(super) fn count_units(claim: &Nemesis, nodes: impl Iterator<Item = NodeId>) -> u32 {
    if claim.regions.sizes.is_empty() {
        return nodes.count() as u32;
    }
    let mut nodes: Vec<NodeId> = nodes.collect();
    nodes.sort_unstable();
    nodes.dedup_by(|one, other| claim.regions.are_together(*one, *other));
    nodes.len() as u32
}

fn describe_down_limit(claim: &Nemesis, limit: u32) -> String {
    let unit = match limit {
        _ if claim.regions.sizes.is_empty() => "",
        1 => " region",
        _ => " regions",
    };
    format!("the fault model allows {limit}{unit} down at once")
}

/// Checks that the claim names the hazard of an operator's step.
fn may_operate<T: GuardedNode>(
    nodes: &[T],
    claim: &Nemesis,
    step: &OperatorStep,
) -> Result<(), String> {
    let hazard = match step {
        OperatorStep::Contact(node) if nodes[nodes.resolve(node)?.index()].counts_as_down() => {
            Some(Hazard::CarelessActions)
        }
        _ => step.hazard(),
    };
    let missing = hazard.filter(|hazard| !claim.has_hazard(*hazard));
    missing.map_or(Ok(()), |hazard| Err(format!("the fault model does not name {}", hazard.word())))
}

impl<T: GuardedNode> ClaimGuard for [T] {
    fn resolve(&self, target: &Target) -> Result<NodeId, String> {
        match target {
            Target::Node(id) if id.0 >= 1 && id.index() < self.len() => Ok(*id),
            Target::Node(id) => Err(format!("there is no {id}")),
            Target::Role(word) => {
                let (written, group) = split_role(word);
                let name = if written == OLDEST_LEADER { "leader" } else { written };
                let holders = roles_in(self, group).filter(|(_, role)| role.name == name);
                let holder = match written {
                    OLDEST_LEADER => holders.min_by_key(|(id, role)| (role.term, *id)),
                    _ => holders.max_by_key(|(id, role)| (role.term, Reverse(*id))),
                };
                let nobody = || format!("nobody is {}", role_target(name, group));
                holder.map(|(id, _)| id).ok_or_else(nobody)
            }
        }
    }

    fn leaders_of(&self, group: &str) -> Vec<(NodeId, u64)> {
        let leaders = roles_in(self, Some(group)).filter(|(_, role)| role.leads());
        leaders.map(|(id, role)| (id, role.term)).collect()
    }

    fn may_begin(&self, claim: &Nemesis, fault: &Fault, is_aborted: bool) -> Result<(), String> {
        if let Fault::Operator(step) = fault {
            let aborted = || Err("the experiment was aborted".to_owned());
            return if is_aborted { aborted() } else { may_operate(self, claim, step) };
        }
        let Some(kind) = fault.kind() else { return Ok(()) };
        if !claim.includes(kind) {
            let word = match fault {
                Fault::Intercept(what) => what.loss.words().first().copied(),
                _ => None,
            };
            return Err(format!("the fault model does not name {}", word.unwrap_or(kind.word())));
        }
        if matches!(fault, Fault::ResetLink { .. }) && !claim.has_link_resets() {
            return Err(format!(
                "the fault model does not name {}",
                schism_core::fault::LINK_RESETS
            ));
        }
        if is_aborted {
            return Err("the experiment was aborted".to_owned());
        }
        if let Some((what, files)) = fault.as_disk_fault().filter(|_| kind == FaultKind::Damage) {
            if files.is_some() && !DamageKind::of(what).is_some_and(DamageKind::hits_one_file) {
                return Err("this fault cannot be limited to files".to_owned());
            }
            if !claim.allows_damage(what, files) {
                return Err(format!(
                    "the fault model names only {}",
                    claim.damage_words().join(" and ")
                ));
            }
        }
        let roles: Vec<&str> = claim.roles(kind).collect();
        let is_allowed = |target: &&Target| {
            self.resolve(target).is_ok_and(|node| {
                roles.iter().any(|role| is_claimed_as(&self[node.index()], role))
                    || roles.iter().any(|role| claim.nodes_called(role).contains(&node))
            })
        };
        let targets = fault.affected_targets();
        // A fault between two nodes concerns both. One that concerns more is not limited to a role.
        if roles.is_empty() || (targets.len() <= 2 && targets.iter().any(is_allowed)) {
            return Ok(());
        }
        Err(format!("the fault model names {} only of {}", kind.word(), roles.join(" and ")))
    }

    fn may_go_down(&self, claim: &Nemesis, node: NodeId) -> Result<(), String> {
        if !self[node.index()].is_up() {
            return Err(format!("{node} is down already"));
        }
        let others = || with_ids(self).filter(|(id, _)| *id != node);
        let down = others().filter(|(_, other)| other.counts_as_down()).map(|(id, _)| id);
        let down = count_units(claim, down.chain([node]));
        match claim.down_limit() {
            Some(limit) if down > limit => {
                let recovering = others().find(|(_, other)| other.is_recovering());
                let recovering = recovering
                    .map_or_else(String::new, |(id, _)| format!(", and {id} is still recovering"));
                Err(describe_down_limit(claim, limit) + &recovering)
            }
            _ => Ok(()),
        }
    }

    fn may_act(&self, claim: &Nemesis, action: &ActionTraits, node: NodeId) -> Result<(), String> {
        let state = &self[node.index()];
        match action.role {
            _ if !claim.allows_action(&action.name) => {
                Err(format!("the fault model does not name {}", word_of_action(&action.name)))
            }
            _ if action.joins() => Ok(()),
            None if !state.is_up()
                && action.leaves()
                && claim.has_hazard(Hazard::CarelessActions) =>
            {
                Ok(())
            }
            _ if !state.is_up() => Err(format!("{node} is down")),
            Some(role) if !has_role(state, role) => Err(format!("{node} is no {role}")),
            _ if action.change == Some(MemberChange::Leave) && state.is_recovering() => {
                Err(format!("{node} is still recovering"))
            }
            _ if action.is_away || action.leaves() => self.may_go_down(claim, node),
            _ => Ok(()),
        }
    }

    fn may_all_go_down(&self, claim: &Nemesis) -> Result<Vec<NodeId>, String> {
        let all = count_units(claim, with_ids(self).map(|(id, _)| id));
        if let Some(limit) = claim.down_limit().filter(|limit| *limit < all) {
            return Err(describe_down_limit(claim, limit));
        }
        let up: Vec<NodeId> =
            with_ids(self).filter(|(_, node)| node.is_up()).map(|(id, _)| id).collect();
        if up.is_empty() { Err("all are down already".to_owned()) } else { Ok(up) }
    }

    fn split_region_fault(
        &self,
        claim: &Nemesis,
        node: NodeId,
        what: RegionFault,
    ) -> Result<Vec<Fault>, String> {
        if claim.regions.sizes.is_empty() {
            return Err("the fault model names no regions".to_owned());
        }
        let members = with_ids(self).filter(|(id, _)| claim.regions.are_together(*id, node));
        let mut faults = Vec::new();
        if what == RegionFault::Isolate {
            faults.push(Fault::Partition {
                groups: vec![members.map(|(id, _)| id.into()).collect()],
            });
        } else {
            let goes_down = what != RegionFault::Restart;
            for (id, _) in members.filter(|(_, member)| member.is_up() == goes_down) {
                if goes_down {
                    self.may_go_down(claim, id)?;
                }
                faults.push(what.of_node(id.into()));
            }
        }
        faults.iter().try_for_each(|fault| self.may_begin(claim, fault, false))?;
        if faults.is_empty() { Err(LinkState::NOTE_UNCHANGED.to_owned()) } else { Ok(faults) }
    }

    fn may_be_damaged(&self, claim: &Nemesis, node: NodeId) -> Result<(), String> {
        let limit = claim.damage_limit().unwrap_or((self.len() as u32).saturating_sub(1) / 2);
        let damaged = self.iter().filter(|node| node.is_damaged()).count();
        if !self[node.index()].is_damaged() && damaged as u32 >= limit {
            return Err(format!("the fault model allows damage on {limit} in a run"));
        }
        Ok(())
    }
}
