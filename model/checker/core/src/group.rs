//! Replication groups, for systems with several logs: shards, multi-Raft, or a database beside its coordinator.

use crate::fault::{OLDEST_LEADER, Target};
use crate::node::{Effect, Io, Node, Role};
use crate::schedule::Schedule;
use schism_history::id::NodeId;
use schism_reference::fact::{Fact, NodeSet};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

/// One thing that a node reports about a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum GroupReport {
    /// See [`GroupIo::set_members`].
    Members(NodeSet),
    /// See [`GroupIo::set_role`].
    Role(Role),
    /// See [`GroupIo::record_fact`].
    Fact(Fact),
}

/// The interface through which a node reports about one group.
pub struct GroupIo<'a, N: Node> {
    io: &'a mut Io<N>,
    name: &'a str,
}

impl<N: Node> Io<N> {
    /// Reports about the [replication group](crate::group) with this name, which exists from its first report on.
    pub const fn group<'a>(&'a mut self, name: &'a str) -> GroupIo<'a, N> {
        GroupIo { io: self, name }
    }
}

impl<N: Node> GroupIo<'_, N> {
    /// Declares the initial voters, whose majority is the group's quorum. Only the first call in a run counts; report
    /// changes as [`Fact::Configured`]. Without either, any node may be a voter, so fewer bugs are found.
    pub fn set_members(&mut self, members: impl IntoIterator<Item = NodeId>) {
        self.report(GroupReport::Members(members.into_iter().collect()));
    }

    /// Reports the node's role in this group. It holds until the next call, or until the node goes down.
    pub fn set_role(&mut self, role: Role) {
        self.report(GroupReport::Role(role));
    }

    /// Like [`Io::record_fact`], for the log of this group. A [`Fact::Member`] belongs to the whole cluster.
    pub fn record_fact(&mut self, fact: Fact) {
        match fact {
            Fact::Member(_) => self.io.record_fact(fact),
            _ => self.report(GroupReport::Fact(fact)),
        }
    }

    fn report(&mut self, report: GroupReport) {
        self.io.push(Effect::ReportInGroup(Box::new((self.name.to_owned(), report))));
    }
}

/// The current roles of one node, by the names of their groups.
#[derive(Clone, Default, Debug)]
pub struct GroupRoles(pub BTreeMap<&'static str, Role>);

impl GroupRoles {
    pub const NONE: GroupRoles = GroupRoles(BTreeMap::new());

    #[must_use]
    pub fn get(&self, group: &str) -> Role {
        self.0.get(group).copied().unwrap_or(Role::NONE)
    }
}

/// A text that lives as long as the process. Use it only for few different ones.
#[must_use]
pub fn intern(name: &str) -> &'static str {
    static NAMES: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    let name = names.get(name).copied().unwrap_or_else(|| name.to_owned().leak());
    names.insert(name);
    name
}

/// The name by which schedules and reports call a group.
#[must_use]
pub fn name_of(group: &str) -> &'static str {
    intern(&escape(group))
}

/// Percent-encodes the characters that a word of a schedule cannot hold. A second call changes nothing.
pub fn escape(group: &str) -> Cow<'_, str> {
    let is_plain = |c: char| c.is_alphanumeric() || "_-.:/$%".contains(c);
    let encode = |c: char| match is_plain(c) {
        true => c.to_string(),
        false => c.to_string().bytes().map(|byte| format!("%{byte:02X}")).collect(),
    };
    match group {
        "" => "%".into(),
        _ if group.chars().all(is_plain) => group.into(),
        _ => group.chars().map(encode).collect(),
    }
}

/// Splits `leader@orders` into the role and the group.
pub fn split_role(word: &str) -> (&str, Option<&str>) {
    word.split_once('@').map_or((word, None), |(role, group)| (role, Some(group)))
}

/// The inverse of [`split_role`].
pub fn role_target(role: &str, group: Option<&str>) -> Target {
    Target::Role(group.map_or_else(|| role.to_owned(), |group| format!("{role}@{group}")))
}

/// The position, from 0, of a group that a step selects by number: `#1` is the first by name.
pub fn position_of(group: &str) -> Option<usize> {
    group.strip_prefix('#')?.parse::<usize>().ok()?.checked_sub(1)
}

/// Whether the role in a step is among the roles of a trace.
#[must_use]
pub fn was_reported(word: &str, roles: &[&str]) -> bool {
    let (role, group) = split_role(word);
    let role = if role == OLDEST_LEADER { "leader" } else { role };
    let is_numbered = group.and_then(position_of).is_some();
    let mut reported = roles.iter().map(|word| split_role(word));
    reported.any(|other| other.0 == role && (other.1 == group || is_numbered && other.1.is_some()))
}

#[doc(hidden)]
impl<Op> Schedule<Op> {
    /// The group whose election `@elected` waits for in this step: that of the first role in the step, or else in the
    /// nearest step above it that has a role.
    #[must_use]
    pub fn awaited_group(&self, step: usize) -> Option<&str> {
        let mut targets = self.steps[..=step].iter().rev().flat_map(|step| step.action.targets());
        targets.find_map(|target| match target {
            Target::Role(word) => Some(split_role(word).1),
            Target::Node(_) => None,
        })?
    }

    /// The group of each role in the steps that has one.
    pub fn named_groups(&self) -> impl Iterator<Item = &str> {
        let targets = self.steps.iter().flat_map(|step| step.action.targets());
        targets.filter_map(|target| match target {
            Target::Role(word) => split_role(word).1,
            Target::Node(_) => None,
        })
    }
}
