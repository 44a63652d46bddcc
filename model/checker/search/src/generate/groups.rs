//! Aims a case at one or two [replication groups](schism_core::group). The episodes know only roles such as `leader`.

use super::Shape;
use schism_core::fault::{Fault, OLDEST_LEADER, Target};
use schism_core::group::{role_target, split_role};
use schism_core::schedule::{Action, Step};
use schism_history::seed::Draws;

/// A group that is selected by number has one up to this, unless more groups are known.
const NUMBER_MAX: u64 = 12;

/// The steps and the groups that a case may be aimed at.
#[derive(Clone, Copy)]
pub(super) struct Aim {
    /// Whether requests may go to the leader of any group.
    pub moves_requests: bool,
    /// Whether to select some groups by number. That reaches those that the first run has not shown.
    pub has_numbers: bool,
}

/// Adds a group to the roles in these steps. Draws nothing if the system has no groups.
pub(super) fn aim_at_groups<Op>(
    steps: &mut [Step<Op>],
    shape: &Shape,
    aim: Aim,
    draws: &mut Draws,
) {
    let groups: Vec<&str> =
        shape.roles.iter().filter_map(|it| it.strip_prefix("leader@")).collect();
    if groups.is_empty() {
        return;
    }
    let count = groups.len() as u64;
    // In a third of the cases, the later steps have a group of their own.
    let middle = (draws.below(3 * steps.len() as u64 + 1) as usize).min(steps.len());
    let (first, second) = steps.split_at_mut(middle);
    for steps in [first, second] {
        let group = match draws.weighted(&[5, 2 * u64::from(aim.has_numbers), 1]) {
            0 => groups[draws.below(count) as usize].to_owned(),
            1 => format!("#{}", draws.between(1, NUMBER_MAX.max(2 * count))),
            _ => continue,
        };
        let actions = steps.iter_mut().map(|step| &mut step.action);
        for target in
            actions.filter(|it| may_move(it, &group, shape, aim)).flat_map(Action::targets_mut)
        {
            if let Target::Role(word) = target
                && let (role @ ("leader" | "follower" | OLDEST_LEADER), None) = split_role(word)
            {
                *target = role_target(role, Some(&group));
            }
        }
    }
}

/// Whether a step also works at a node that has its role only in this group.
fn may_move<Op>(action: &Action<Op>, group: &str, shape: &Shape, aim: Aim) -> bool {
    let nodes = &shape.claim.named_nodes;
    let serves = nodes.iter().any(|it| it.serves_clients && it.group == Some(group));
    match action {
        Action::Request { .. } | Action::Load(_) => {
            serves
                || aim.moves_requests
                    && nodes.iter().all(|it| it.serves_clients || it.group.is_none())
        }
        Action::Fault(Fault::Backup { .. }) => serves,
        Action::Expect(_) | Action::Fault(Fault::Act { .. } | Fault::Undo { .. }) => false,
        Action::Fault(_) => true,
    }
}
