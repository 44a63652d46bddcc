//! Decides whether the earlier actions allow a further one. In virtual time, the operator sends the simulator this
//! state, so that a step knows its effect at once.

use super::system::Topology;
use schism::{Nemesis, NodeId};
use schism_core::fault::{ActionTraits, Hazard, OperatorStep, Standing};
use serde::{Deserialize, Serialize};

/// The relation of a node to its cluster.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Place {
    #[default]
    Inside,
    Leaving,
    Outside,
    /// It joins, or waits for its turn to do so.
    Joining,
}

/// The effects of all actions so far on one node.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ActionState {
    pub place: Place,
    /// Whether an action with `away` is in force.
    pub is_away: bool,
    /// Whether the node joins as soon as it is outside and its machine is up.
    pub can_return: bool,
    /// Whether its program may end by itself, because it has begun to leave.
    pub may_exit: bool,
    /// Whether it has left, and has not run since.
    pub can_be_revived: bool,
    /// Number of times that it has joined.
    pub rejoins: u32,
    /// The actions that have begun and are not over, each with whether a step can undo it.
    pub open: Vec<(String, bool)>,
}

impl ActionState {
    pub(super) fn standing(&self) -> Standing {
        Standing {
            is_member: self.place != Place::Outside,
            is_away: self.is_away || matches!(self.place, Place::Leaving | Place::Joining),
            stays_out: self.place == Place::Outside && !self.can_return,
        }
    }

    /// Whether the node is out for a while, and keeps its place in the cluster.
    fn is_being_replaced(&self) -> bool {
        self.is_away && self.place != Place::Inside
    }

    /// Says why a step cannot undo this action.
    pub(super) fn may_undo(&self, node: NodeId, name: &str) -> Result<(), String> {
        match self.open.iter().any(|(open, can_undo)| open == name && *can_undo) {
            true => Ok(()),
            false => Err(format!("{node} has no `{name}` to undo")),
        }
    }
}

/// The work that an [`OperatorStep`] leaves to the operator.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Instruction {
    Contact(ChosenContact),
    Revive(u32),
}

/// The contact that a step has chosen for an action.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct ChosenContact {
    pub node: u32,
    pub may_be_down: bool,
}

/// The instruction for a step whose target is this node, or why the step has no effect.
pub(super) fn admit_step(
    (claim, is_unformed): (&Nemesis, bool),
    step: &OperatorStep,
    target: Option<(NodeId, ActionState)>,
) -> Result<Option<Instruction>, String> {
    match (step, target) {
        (OperatorStep::SkipSetupWrite, _) => Ok(None),
        (OperatorStep::Contact(_), Some((node, state))) if state.place == Place::Inside => {
            let may_be_down = claim.has_hazard(Hazard::CarelessActions);
            Ok(Some(Instruction::Contact(ChosenContact { node: node.0, may_be_down })))
        }
        (OperatorStep::Contact(_), Some((node, _))) => Err(format!("{node} is no member")),
        (_, Some((node, state))) if state.can_be_revived => Ok(Some(Instruction::Revive(node.0))),
        (_, Some((node, _))) => Err(format!("{node} has not left, or has started again already")),
        (_, None) if is_unformed => Ok(None),
        (_, None) => Err("other steps of the schedule need a cluster that has formed".to_owned()),
    }
}

/// The action with this name, or why it cannot begin at a node. `states` has those of all nodes.
pub(super) fn admit_action(
    (system, claim): (&Topology, &Nemesis),
    states: &[ActionState],
    node: NodeId,
    name: &str,
) -> Result<ActionTraits, String> {
    let (actions, state) = (&system.spec_of(node).actions, &states[node.index()]);
    let action = actions.get(name).ok_or_else(|| format!("{node} has no action `{name}`"))?;
    let action = action.traits.clone();
    match state.place {
        Place::Leaving | Place::Outside if action.joins() => return Ok(action),
        Place::Inside if action.joins() => return Err(format!("{node} is a member")),
        Place::Inside => {}
        Place::Leaving => return Err(format!("{node} is leaving")),
        Place::Outside => return Err(format!("{node} is no member")),
        Place::Joining => return Err(format!("{node} is joining")),
    }
    let may_overlap = claim.has_hazard(Hazard::CarelessActions) && !action.has_undo;
    let is_in_the_way = |open: &str| open == name && !may_overlap || action.leaves();
    if let Some((open, _)) = state.open.iter().find(|(open, _)| is_in_the_way(open)) {
        return Err(format!("`{open}` is not over at {node}"));
    }
    if action.leaves() {
        let replicas = system.replicas_of(node, states.len() as u32);
        let states: Vec<_> = replicas.map(|other| (other, &states[other.index()])).collect();
        may_lose_member(&states, action.is_away, actions.min_members)?;
    }
    Ok(action)
}

/// Several nodes may leave at once. But a node that joins must be told the members, so these must not change then.
fn may_lose_member(
    states: &[(NodeId, &ActionState)],
    is_replaced: bool,
    min: u32,
) -> Result<(), String> {
    for (other, state) in states {
        match state.place {
            _ if state.is_being_replaced() => {
                return Err(format!("{other} was removed, and is not ready again"));
            }
            Place::Joining => return Err(format!("{other} is joining")),
            Place::Leaving if is_replaced => return Err(format!("{other} is leaving")),
            _ => {}
        }
    }
    let members = states.iter().filter(|(_, state)| state.place == Place::Inside).count();
    if members <= min as usize {
        return Err(format!("the cluster must keep {min} of its nodes (`min-members`)"));
    }
    Ok(())
}
