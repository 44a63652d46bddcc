//! The tables `[actions.NAME]` of a target file, and the keys that limit changes of the members.

use super::errors::KeyErrors;
use super::keys::ActionKeys;
use super::{RoleKeys, Topology, did_you_mean, invalid};
use crate::template::Template;
use schism::{Error, Nemesis, NodeId};
use schism_core::fault::{
    ALL_ACTIONS, ActionSet, ActionTraits, Fault, FaultKind, MemberChange, REMOVE_MEMBER,
    action_of_word,
};
use schism_core::schedule::{Action, Schedule};
use std::sync::Arc;

/// A single member can lose its majority by any join.
const MIN_MEMBERS: u32 = 2;

/// Something that an operator can do with a node.
#[derive(Debug)]
pub struct OperatorAction {
    pub traits: ActionTraits,
    /// Runs on the machine of the node. Only an action that leaves can lack it.
    pub command: Option<Template>,
    /// Runs there, too. It lets a node that has left join again.
    pub undo: Option<Template>,
    /// Runs at another member, and succeeds when a change of the members is complete.
    pub finish: Option<Template>,
}

/// All that a target file says about actions.
#[derive(Clone, Default, Debug)]
pub struct Actions {
    all: Vec<Arc<OperatorAction>>,
    /// The number of nodes that form the cluster, unless all do.
    pub initial_members: Option<u32>,
    /// No node leaves a cluster of this size.
    pub min_members: u32,
}

impl Actions {
    pub fn get(&self, name: &str) -> Option<&Arc<OperatorAction>> {
        self.all.iter().find(|action| action.traits.name == name)
    }

    pub fn commands(&self) -> impl Iterator<Item = &Template> {
        self.all.iter().flat_map(|it| [&it.finish, &it.command, &it.undo]).flatten()
    }
}

impl ActionKeys {
    pub(super) fn texts(&self) -> impl Iterator<Item = &String> {
        [&self.command, &self.undo, &self.finish].into_iter().flatten()
    }

    fn traits(&self, name: &str) -> Result<ActionTraits, String> {
        let role = ["leader", "follower"].into_iter().find(|it| self.on.as_deref() == Some(it));
        let change = match self.change.as_deref() {
            Some("leave") => Some(MemberChange::Leave),
            Some("remove") => Some(MemberChange::Remove),
            Some("join") => Some(MemberChange::Join),
            _ => None,
        };
        let (name, has_undo) = (name.to_owned(), self.undo.is_some());
        let traits =
            ActionTraits { name, role, nodes: Vec::new(), has_undo, is_away: self.away, change };
        self.contradiction(&traits).map_or(Ok(traits), |why| Err(why.to_owned()))
    }

    fn contradiction(&self, traits: &ActionTraits) -> Option<&'static str> {
        Some(match (&self.command, &self.finish) {
            (None, _) if !traits.leaves() => "it needs `command`",
            (_, None) if traits.leaves() => {
                "it needs `finish`, a command for another member that succeeds when the node is out"
            }
            (Some(_), _) if traits.change == Some(MemberChange::Remove) => {
                "a node that is killed runs no `command`; use `finish`"
            }
            _ if traits.joins() && (traits.has_undo || traits.is_away || traits.role.is_some()) => {
                "a join has no `undo`, `away` or `on`"
            }
            _ if traits.leaves() && traits.is_away && !traits.has_undo => {
                "a node that is `away` needs an `undo` to return"
            }
            _ => return None,
        })
    }
}

impl RoleKeys {
    pub(super) fn actions(&self, has_membership: bool) -> Result<Actions, KeyErrors> {
        let mut errors = KeyErrors::default();
        let mut all = Vec::from_iter(errors.or_default(self.removal()).map(Arc::new));
        for (name, keys) in &self.actions {
            let key = &format!("actions.{name}");
            let traits = errors.check(keys.traits(name).map_err(|why| invalid(key, why)));
            let [command, undo, finish] = [&keys.command, &keys.undo, &keys.finish]
                .map(|text| errors.or_default(self.template(key, text)));
            all.extend(
                traits.map(|traits| OperatorAction { traits, command, undo, finish }.into()),
            );
        }
        errors.finish(())?;
        if self.initial_members.is_some() && !all.iter().any(|action| action.traits.joins()) {
            return Err(invalid("initial-members", "it needs an action with `change = \"join\"`"));
        }
        let resizes = |it: &Arc<OperatorAction>| it.traits.change.is_some() && !it.traits.has_undo;
        if has_membership && all.iter().any(resizes) {
            return Err(invalid(
                "membership",
                "it needs all nodes, so each `change` needs an `undo`",
            ));
        }
        let min_members = self.min_members.unwrap_or(MIN_MEMBERS);
        Ok(Actions { all, initial_members: self.initial_members, min_members })
    }

    /// The action that the keys `remove-member` and `add-member` stand for.
    fn removal(&self) -> Result<Option<OperatorAction>, KeyErrors> {
        let finish = self.template("remove-member", &self.remove_member)?;
        let undo = self.template("add-member", &self.add_member)?;
        let traits = ActionTraits {
            name: REMOVE_MEMBER.to_owned(),
            role: None,
            nodes: Vec::new(),
            has_undo: true,
            is_away: true,
            change: Some(MemberChange::Remove),
        };
        Ok(finish.is_some().then_some(OperatorAction { traits, command: None, undo, finish }))
    }
}

impl Topology {
    /// The actions of all roles.
    pub(super) fn action_set(&self) -> ActionSet {
        let mut all: Vec<ActionTraits> = Vec::new();
        for node in (1..=self.nodes).map(NodeId) {
            for action in &self.spec_of(node).actions.all {
                let known = all.iter().position(|other| other.name == action.traits.name);
                let index = known.unwrap_or(all.len());
                all.extend(known.is_none().then(|| action.traits.clone()));
                all[index].nodes.extend(self.has_named_roles().then_some(node));
            }
        }
        let nodes = self.named_roles().iter().flat_map(super::Role::nodes);
        let outsiders = nodes.filter(|node| !self.is_initial_member(*node)).collect();
        let initial_members =
            self.roles[0].spec.actions.initial_members.filter(|_| !self.has_named_roles());
        ActionSet { all, initial_members, outsiders }
    }

    /// Checks that there is a leader, if an action needs one.
    pub(super) fn verify_action_roles(&self) -> Result<(), KeyErrors> {
        match self.action_set().all.iter().find(|it| it.role.is_some() && !self.has_leader()) {
            Some(action) => Err(invalid(
                &format!("actions.{}", action.name),
                "`on` needs `leads`, a command that succeeds at the leader",
            )),
            None => Ok(()),
        }
    }

    /// Checks that the file has the actions that a claim names.
    pub fn verify_claimed_actions(&self, claim: &Nemesis) -> Result<(), Error> {
        claim.disturbances().iter().try_for_each(|own| match &*own.name {
            ALL_ACTIONS if self.action_set().all.is_empty() => {
                Err(Error::new("the fault model `actions` needs a table [actions.NAME]"))
            }
            REMOVE_MEMBER => self.verify_action(REMOVE_MEMBER, own.is_lasting),
            word => action_of_word(word).map_or(Ok(()), |name| self.verify_action(name, false)),
        })
    }

    /// The same for the steps of a schedule.
    pub fn verify_action_steps<Op>(&self, schedule: &Schedule<Op>) -> Result<(), Error> {
        let is_claimed = schedule.claim.includes(FaultKind::Disturbances);
        schedule.steps.iter().try_for_each(|step| match &step.action {
            Action::Fault(Fault::Act { name, .. } | Fault::Undo { name, .. }) => {
                self.verify_action(name, false)
            }
            Action::Fault(fault @ Fault::Disturb { lasts, .. })
                if is_claimed && fault.removes_member() =>
            {
                self.verify_action(REMOVE_MEMBER, lasts.is_some())
            }
            _ => Ok(()),
        })
    }

    fn verify_action(&self, name: &str, has_length: bool) -> Result<(), Error> {
        let actions = self.action_set().all;
        let known: Vec<&str> = actions.iter().map(|action| action.name.as_str()).collect();
        Err(Error::new(match known.contains(&name) {
            true if has_length => {
                "`remove-member` has no length; `restart` adds the node again".to_owned()
            }
            true => return Ok(()),
            false if name == REMOVE_MEMBER => {
                "the fault `remove-member` needs the keys `remove-member` and `add-member`"
                    .to_owned()
            }
            false => {
                let near = did_you_mean(name, &known);
                format!("the target file has no action `{}`{near}", name.escape_debug())
            }
        }))
    }
}
