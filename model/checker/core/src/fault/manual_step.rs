//! Manual steps: the schedule chooses which event happens next, instead of the virtual clock.
//!
//! Choosing an order is no fault: without timing guarantees, any pending event may be the next one.
//! Only losing a message, delivering it twice, or letting it overtake another on its link breaks a
//! guarantee, so the claim must name those.

use super::{FaultKind, Target};
use schism_history::id::ClientId;
use std::fmt;

/// One manual step.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ManualStep {
    /// Switches to manual mode: pending events wait until a step selects them, until
    /// [`ManualStep::End`], or until the quiesce phase.
    Begin,
    /// Ends manual mode. Events that are overdue happen at once.
    End,
    /// Runs the next pending events in order, each at its time. Virtual time advances with them.
    Next {
        /// Number of events; at most [`ManualStep::NEXT_MAX`] happen.
        events: u32,
    },
    /// A message, request or answer in transit arrives now.
    Deliver {
        /// Number of the item among those in transit between the two, from 1, in their order.
        nth: u32,
        /// The sender.
        from: Endpoint,
        /// The receiver.
        to: Endpoint,
    },
    /// A message in transit arrives now and also stays in transit, so that it arrives again.
    Repeat {
        /// Number of the message among those in transit on the link, from 1, in their order.
        nth: u32,
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
    },
    /// A message in transit is lost.
    Lose {
        /// Number of the message among those in transit on the link, from 1, in their order.
        nth: u32,
        /// The sender.
        from: Target,
        /// The receiver.
        to: Target,
    },
    /// A timer fires now. Only the clock of its node jumps ahead to the timer's due time.
    Fire {
        /// Number of the timer among the node's, from 1, earliest due first.
        nth: u32,
        /// The node that set the timer.
        node: Target,
    },
    /// Completes the oldest pending background sync of a node.
    Sync {
        /// The node whose data becomes durable.
        node: Target,
    },
    /// A client stops waiting for its oldest unanswered request.
    GiveUp {
        /// The client that gives up.
        client: ClientId,
    },
}

impl ManualStep {
    /// The largest number of events that one step can run.
    pub const NEXT_MAX: u32 = 100_000;

    /// The kind that the claim must name for this step; `None` if the step breaks no guarantee.
    pub const fn kind(&self) -> Option<FaultKind> {
        match self {
            ManualStep::Lose { .. } => Some(FaultKind::Loss),
            ManualStep::Repeat { .. } => Some(FaultKind::Doubles),
            ManualStep::Deliver { nth: 2.., from: Endpoint::Node(_), to: Endpoint::Node(_) } => {
                Some(FaultKind::Overtaking)
            }
            _ => None,
        }
    }
}

/// The sender or receiver of an item in transit.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Endpoint {
    /// A node, by name or role.
    Node(Target),
    /// A client.
    Client(ClientId),
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Endpoint::Node(target) => write!(f, "{target}"),
            Endpoint::Client(client) => write!(f, "{client}"),
        }
    }
}

impl Endpoint {
    pub(super) const fn node(&self) -> Option<&Target> {
        match self {
            Endpoint::Node(target) => Some(target),
            Endpoint::Client(_) => None,
        }
    }

    pub(super) const fn node_mut(&mut self) -> Option<&mut Target> {
        match self {
            Endpoint::Node(target) => Some(target),
            Endpoint::Client(_) => None,
        }
    }
}

impl ManualStep {
    /// Whether the claim allows this manual step.
    pub fn is_within(&self, claim: &super::Nemesis) -> bool {
        let kind = super::Fault::Manual(self.clone()).kind();
        kind.is_none_or(|kind| claim.includes(kind))
    }
}
