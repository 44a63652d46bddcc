//! The steps of the small models, and their descriptions.

use super::members;
use std::fmt;

/// One step of one node. Nodes count from 0, and a set of them is a bit mask.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Promise { epoch: u8 },
    Vote { epoch: u8, candidate: u8 },
    Elect { epoch: u8, quorum: u8 },
    Propose { request: u8 },
    Change { voters: u8 },
    Replicate { epoch: u8, last: u8 },
    Commit { index: u8 },
    LearnCommit,
    Snapshot,
    Decide { epoch: u8, leader: u8, voters: u8 },
    LearnDecision { version: u8 },
    AskToAdd { follower: u8 },
    Accept { epoch: u8, slot: u8, value: u8 },
    LearnChoice { slot: u8, value: u8 },
    Tick,
    Acquire,
    ReceiveGrant,
    Release,
    Write { token: u8 },
    Restart,
    Flush,
}

/// A step of a [`FamilyModel`](super::FamilyModel).
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Action {
    pub(super) node: u8,
    pub(super) step: Step,
    /// Whether the node restarts after the writes of this step, before it has reported them.
    pub(super) crashes: bool,
}

impl Action {
    /// The node that takes the step; `None` for the controller and the clock.
    pub(super) fn actor(self) -> Option<u8> {
        (!matches!(self.step, Step::Decide { .. } | Step::Tick)).then_some(self.node)
    }
}

/// The names of a set of nodes.
pub(super) fn names(set: u8) -> String {
    Vec::from_iter(members(set).map(|node| format!("n{}", node + 1))).join(" ")
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(node) = self.actor() {
            write!(f, "n{} ", node + 1)?;
        }
        match self.step {
            Step::Promise { epoch } => write!(f, "promises e{epoch}"),
            Step::Vote { epoch, candidate } => {
                write!(f, "votes for n{} in e{epoch}", candidate + 1)
            }
            Step::Elect { epoch, quorum } => {
                write!(f, "is elected in e{epoch} by {}", names(quorum))
            }
            Step::Propose { request } => write!(f, "appends request {request}"),
            Step::Change { voters } => write!(f, "changes the voters to {}", names(voters)),
            Step::Replicate { epoch, last } => write!(f, "gets the log of e{epoch} up to {last}"),
            Step::Commit { index } => write!(f, "commits up to {index}"),
            Step::LearnCommit => write!(f, "learns the commit index"),
            Step::Snapshot => write!(f, "takes a snapshot"),
            Step::Decide { epoch, leader, voters } => {
                write!(f, "the controller lets n{} lead {} in e{epoch}", leader + 1, names(voters))
            }
            Step::LearnDecision { version } => write!(f, "learns decision {version}"),
            Step::AskToAdd { follower } => {
                write!(f, "asks the controller to add n{}", follower + 1)
            }
            Step::Accept { epoch, slot, value } => {
                write!(f, "accepts {value} for slot {slot} in e{epoch}")
            }
            Step::LearnChoice { slot, value } => write!(f, "learns {value} for slot {slot}"),
            Step::Tick => write!(f, "a second passes"),
            Step::Acquire => write!(f, "is granted the lease"),
            Step::ReceiveGrant => write!(f, "receives its grant"),
            Step::Release => write!(f, "releases the lease"),
            Step::Write { token } => write!(f, "stores a write with token {token}"),
            Step::Restart => write!(f, "crashes and restarts"),
            Step::Flush => write!(f, "reports its facts"),
        }?;
        f.write_str(if self.crashes { ", but crashes before it reports that" } else { "" })
    }
}
