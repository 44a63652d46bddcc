//! The actions of an operator, which a target file defines: what the simulator and the generator know of each, and
//! the words with which a claim names them.

use super::{Fault, FaultKind, Nemesis, REMOVE_MEMBER};
use schism_history::id::NodeId;

/// The word of a claim that names all actions of a target file.
pub const ALL_ACTIONS: &str = "actions";
/// The start of a word that names one.
const PREFIX: &str = "action:";
/// The start of each note on the progress of an action. Reports show these up to their first colon.
pub const ACTION_NOTE: &str = "action ";

/// The effect of an action on the members of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum MemberChange {
    /// A node leaves while it runs.
    Leave,
    /// A node is killed, and then removed.
    Remove,
    /// A node that is no member becomes one.
    Join,
}

/// An action without its commands.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ActionTraits {
    /// Its name in steps.
    pub name: String,
    /// The role that its node must have.
    pub role: Option<&'static str>,
    /// The nodes that have it; empty if all do.
    pub nodes: Vec<NodeId>,
    /// Whether it is in force until it is undone.
    pub has_undo: bool,
    /// Whether its node counts as down while it is in force.
    pub is_away: bool,
    /// Its effect on the members.
    pub change: Option<MemberChange>,
}

impl ActionTraits {
    /// Whether its node is no member afterwards.
    #[must_use]
    pub const fn leaves(&self) -> bool {
        matches!(self.change, Some(MemberChange::Leave | MemberChange::Remove))
    }

    /// Whether it lets a node join.
    #[must_use]
    pub const fn joins(&self) -> bool {
        matches!(self.change, Some(MemberChange::Join))
    }
}

/// The actions of a target file.
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
pub struct ActionSet {
    /// Those of all roles.
    pub all: Vec<ActionTraits>,
    /// The number of nodes that form the cluster, unless all do.
    pub initial_members: Option<u32>,
    /// In a system with roles, the nodes that are no members at first.
    pub outsiders: Vec<NodeId>,
}

/// The effects of all actions so far on one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Standing {
    /// It is `false` from the end of a leave until the node is to join.
    pub is_member: bool,
    /// Whether it counts as down, because it leaves or joins, or because an action says so.
    pub is_away: bool,
    /// Whether it is no member, and a restart would not make it one.
    pub stays_out: bool,
}

impl Standing {
    /// That of a node without actions.
    pub const MEMBER: Standing = Standing { is_member: true, is_away: false, stays_out: false };

    /// Whether the cluster has become smaller by this node. It gets no requests, and does not count as down.
    #[must_use]
    pub const fn is_absent(self) -> bool {
        !self.is_member && !self.is_away
    }
}

/// Whether a word of a claim names one action of a target file, or all.
#[must_use]
pub fn is_action_word(word: &str) -> bool {
    word == ALL_ACTIONS || action_of_word(word).is_some()
}

/// The action that a word such as `action:compact` names.
#[must_use]
pub fn action_of_word(word: &str) -> Option<&str> {
    word.strip_prefix(PREFIX).filter(|name| !name.is_empty())
}

/// The word with which a claim names an action.
pub fn word_of_action(name: &str) -> String {
    if name == REMOVE_MEMBER { name.to_owned() } else { format!("{PREFIX}{name}") }
}

impl Fault {
    /// The action that this step begins in a cluster with an operator.
    #[must_use]
    pub fn action_name(&self) -> Option<&str> {
        match self {
            Fault::Act { name, .. } => Some(name),
            _ => self.removes_member().then_some(REMOVE_MEMBER),
        }
    }
}

impl Nemesis {
    fn has_disturbance(&self, word: &str) -> bool {
        self.disturbances().iter().any(|own| own.name == word)
    }
}

#[doc(hidden)]
impl Nemesis {
    /// The same claim for a target file with these actions. It names each of them in place of [`ALL_ACTIONS`].
    #[must_use]
    pub fn with_actions(mut self, actions: ActionSet) -> Nemesis {
        if self.has_disturbance(ALL_ACTIONS) && !actions.all.is_empty() {
            self = self.retain_disturbances(|word| word != ALL_ACTIONS);
            for word in actions.all.iter().map(|action| word_of_action(&action.name)) {
                if !self.has_disturbance(&word) {
                    self = self.disturbance(&word, 1..=1);
                }
            }
        }
        self.actions = actions;
        self
    }

    pub fn allows_action(&self, name: &str) -> bool {
        self.includes(FaultKind::Disturbances)
            && (self.disturbances().is_empty()
                || self.has_disturbance(ALL_ACTIONS)
                || self.has_disturbance(&word_of_action(name)))
    }

    /// The actions of the target file that the claim allows.
    pub fn claimed_actions(&self) -> impl Iterator<Item = &ActionTraits> {
        self.actions.all.iter().filter(|action| self.allows_action(&action.name))
    }

    pub fn action(&self, name: &str) -> Option<&ActionTraits> {
        self.actions.all.iter().find(|action| action.name == name)
    }
}
