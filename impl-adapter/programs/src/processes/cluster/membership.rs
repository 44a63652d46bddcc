//! Plays the operator who removes a member and adds it again, and compares the members that the nodes know.
//!
//! A node is ended before it is removed, and at most one is outside of the cluster at a time. Most systems
//! support no more than that. The commands run in the background, so faults can hit a change.

use super::{ClusterEvent, Hosts, ProcessCluster};
use crate::Task;
use crate::processes::workload::Workload;
use schism::NodeId;
use schism::check::External;
use schism::fault_timeline::recorder::ObservedCluster;
use schism::trace::EventKind;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::run_for;
use schism_real_time::runner::state::Clause;
use std::collections::BTreeSet;
use std::io::{Error, Result};
use std::time::Duration;
use tokio::time::Instant;

/// Time until a command that has failed is repeated, and between two comparisons of the members.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

const DISAGREEMENT: Clause = Clause {
    property: "converges",
    name: "the members disagree",
    rule: "after all faults have ended, each node counts exactly the nodes of the cluster as members",
};

/// The removal of a node, until it is ready again.
pub(super) struct MemberChange {
    node: NodeId,
    stage: Stage,
    /// Whether the node has been restarted, and so is to be added.
    is_wanted: bool,
    command: Option<Task>,
    /// Number of commands so far.
    attempts: usize,
    next_attempt: Instant,
    last_error: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Removing,
    Removed,
    Added,
}

/// The members that a node reports.
#[derive(PartialEq, Eq)]
enum Members {
    Names(BTreeSet<String>),
    Number(u64),
}

impl Members {
    fn count(&self) -> u64 {
        match self {
            Members::Names(names) => names.len() as u64,
            Members::Number(count) => *count,
        }
    }
}

fn describe_members(views: &[(NodeId, Members)]) -> String {
    let describe = |(node, members): &(NodeId, Members)| match members {
        Members::Names(names) => {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            format!("{node} counts {} ({})", names.len(), names.join("; "))
        }
        Members::Number(count) => format!("{node} counts {count}"),
    };
    views.iter().map(describe).collect::<Vec<String>>().join(", ")
}

/// Says why no member can be removed from a cluster of this size, in which `changing` is being replaced.
pub(in crate::processes) fn may_remove_member(
    nodes: usize,
    changing: Option<NodeId>,
) -> std::result::Result<(), String> {
    match changing {
        Some(node) => Err(format!("{node} was removed, and is not ready again")),
        None if nodes < 3 => Err("the other nodes would be no majority".to_owned()),
        None => Ok(()),
    }
}

impl<W: Workload, H: Hosts> ProcessCluster<W, H>
where
    Self: Backend<Node = External<W>>,
{
    /// The node that was removed last, unless it is ready again.
    pub(super) fn changing_member(&self) -> Option<NodeId> {
        self.member_change.as_ref().map(|change| change.node)
    }

    /// Begins to remove a node whose program has ended.
    pub(super) fn begin_removal(&mut self, node: NodeId) {
        self.member_change = Some(MemberChange {
            node,
            stage: Stage::Removing,
            is_wanted: false,
            command: None,
            attempts: 0,
            next_attempt: Instant::now(),
            last_error: None,
        });
    }

    fn change_of(&self, node: NodeId) -> Option<&MemberChange> {
        self.member_change.as_ref().filter(|change| change.node == node)
    }

    /// Whether the program of a node must not start before it has been added.
    pub(super) fn is_outside(&self, node: NodeId) -> bool {
        self.change_of(node).is_some_and(|change| change.stage != Stage::Added)
    }

    /// Notes whether the machine of a node waits for its program.
    pub(super) fn set_wanted(&mut self, node: NodeId, is_wanted: bool) {
        if let Some(change) = self.member_change.as_mut().filter(|change| change.node == node) {
            change.is_wanted = is_wanted;
        }
    }

    /// The node that has been added, and whose program is to start now.
    pub(super) fn added_member(&self) -> Option<NodeId> {
        let change = self.member_change.as_ref()?;
        (change.is_wanted && change.stage == Stage::Added).then_some(change.node)
    }

    /// Ends the change of a node that is ready.
    pub(super) fn end_member_change(&mut self, node: NodeId) {
        self.member_change.take_if(|change| change.node == node && change.stage == Stage::Added);
    }

    /// A running member that the next command is to ask, other than this node. They take turns.
    pub(super) fn contact(&self, node: NodeId) -> Option<NodeId> {
        let serves = |other: &NodeId| {
            *other != node && self.state.is_running(*other) && self.state.node(*other).is_ready
        };
        let others: Vec<NodeId> = self.state.ids().filter(serves).collect();
        let turn = self.member_change.as_ref().map_or(0, |change| change.attempts);
        others.get(turn.checked_rem(others.len())?).copied()
    }

    /// Starts the next command of the change, if one is due.
    pub(super) fn advance_member_change(&mut self) {
        let (Some(change), Some(commands)) = (&self.member_change, &self.system.member_commands)
        else {
            return;
        };
        let node = change.node;
        let is_due = change.command.is_none() && Instant::now() >= change.next_attempt;
        let Some(contact) = self.contact(node).filter(|_| is_due) else { return };
        let (words, shell) = match change.stage {
            Stage::Removing => (self.fill(&commands.remove, node), self.hosts.shell(contact)),
            Stage::Removed if change.is_wanted => {
                (self.fill(&commands.add, node), self.hosts.shell(node))
            }
            Stage::Removed | Stage::Added => return,
        };
        let sender = self.sender.clone();
        let command = Task::spawn(async move {
            let error = shell.run(&words).await.err().map(|error| error.to_string());
            // Ignore errors: the receiver is only gone when the cluster ends.
            let _ = sender.send(ClusterEvent::MemberCommandEnded(error));
        });
        if let Some(change) = &mut self.member_change {
            change.command = Some(command);
            change.attempts += 1;
        }
    }

    pub(super) fn end_member_command(&mut self, error: Option<String>) {
        let Some(change) = &mut self.member_change else { return };
        change.command = None;
        change.last_error = error;
        if change.last_error.is_some() {
            change.next_attempt = Instant::now() + RETRY_PAUSE;
            return;
        }
        let note = if change.stage == Stage::Removing {
            change.stage = Stage::Removed;
            "`remove-member` has succeeded"
        } else {
            change.stage = Stage::Added;
            self.nodes[change.node.index()].rejoins += 1;
            "`add-member` has succeeded"
        };
        self.state.record_event(Some(change.node), EventKind::Note(note.to_owned()));
    }

    /// Says why the operator could not bring a node back.
    pub(super) fn member_obstacle(&self, node: NodeId) -> Option<String> {
        let change = self.change_of(node)?;
        let key = match change.stage {
            Stage::Removing => "remove-member",
            Stage::Removed => "add-member",
            Stage::Added => return None,
        };
        let error = change.last_error.as_deref().unwrap_or("it has not ended");
        Some(format!("`{key}` did not succeed: {error}"))
    }

    /// Shows that `list-members` works in a cluster that has had no fault.
    pub(super) async fn try_members(&mut self) -> Result<()> {
        match self.await_agreement().await? {
            Some(views) => Err(Error::other(format!(
                "`list-members` must show the same {} members at each node, but before any fault {}",
                self.nodes.len(),
                describe_members(&views)
            ))),
            None => Ok(()),
        }
    }

    /// Fails the run unless all nodes come to count all nodes, and only those, as members.
    pub(super) async fn compare_members(&mut self) -> Result<()> {
        let Some(views) = self.await_agreement().await? else { return Ok(()) };
        let size = self.nodes.len() as u64;
        let is_wrong = |members: &Members| {
            let equal = views.iter().filter(|(_, other)| other == members).count() as u64;
            members.count() != size || equal * 2 <= size
        };
        let wrong = views.iter().filter(|(_, members)| is_wrong(members)).map(|(node, _)| *node);
        let text = format!(
            "the cluster has {size} nodes, but {:?} after all faults had ended, {}.",
            self.state.timing.settle,
            describe_members(&views)
        );
        self.state.fail_unless_stalled(&DISAGREEMENT, wrong.collect(), text);
        Ok(())
    }

    /// Waits until the nodes agree. Returns their views if they do not within the settle time.
    async fn await_agreement(&mut self) -> Result<Option<Vec<(NodeId, Members)>>> {
        let deadline = Instant::now() + self.state.timing.settle;
        let size = self.nodes.len() as u64;
        while !self.is_over() {
            let is_last = Instant::now() >= deadline;
            let agree = |views: &[(NodeId, Members)]| {
                views.iter().all(|(_, members)| members.count() == size && *members == views[0].1)
            };
            match self.read_members().await {
                Ok(views) if agree(&views) => break,
                result if is_last => return result.map(Some),
                _ => run_for(self, RETRY_PAUSE).await?,
            }
        }
        Ok(None)
    }

    /// The members that each node reports; nothing without the key `list-members`.
    async fn read_members(&self) -> Result<Vec<(NodeId, Members)>> {
        let Some(query) = &self.system.list_members else { return Ok(Vec::new()) };
        let mut views = Vec::new();
        for node in self.state.ids() {
            let reader = self.reader(query, node);
            let members = if reader.is_metric() {
                reader.number().await.map(Members::Number)
            } else {
                reader.lines().await.map(|lines| Members::Names(lines.into_iter().collect()))
            };
            let context = |error| Error::other(format!("`list-members` of {node}: {error}"));
            views.push((node, members.map_err(context)?));
        }
        Ok(views)
    }
}
