//! Describes the faults of a reply: it is lost, ends early, arrives slowly, or is replaced by an error.
//!
//! A *reply* is the first data that the accepting end of a TCP connection writes after it has received some. This needs
//! no knowledge of the protocol, so it also holds for encrypted connections.

use super::{FaultKind, HostFault, LINK_RESETS, Nemesis, ServerError, Target};
use schism_history::id::NodeId;
use std::hash::{Hash, Hasher};
use std::net::SocketAddr;
use std::time::Duration;

/// The disturbance that a fault model names to allow errors, and the faults of replies that no other word implies.
pub const BAD_REPLIES: &str = "bad-replies";

/// The reply that a [`Fault::Intercept`](super::Fault::Intercept) waits for, and how it is lost.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Interception {
    /// Number of the reply among those that match, from 1, counted from the step on.
    pub nth: u32,
    /// The node that replies; `None` for any.
    pub server: Option<Target>,
    /// The receiver of the reply.
    pub caller: Caller,
    /// The kind of the request as reports name it, such as `COMMIT`; `None` for any.
    pub request: Option<String>,
    /// The fault that happens instead of the reply.
    pub loss: ReplyLoss,
    /// The part of the reply that arrives before the fault, if any does.
    pub part: Option<ReplyPart>,
}

/// Random choices depend on the digests of steps, and the steps in stored files have no part.
impl Hash for Interception {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.nth, &self.server, &self.caller, &self.request, self.loss).hash(state);
        self.part.iter().for_each(|part| part.hash(state));
    }
}

/// The start of a reply.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ReplyPart {
    /// Half of its body in HTTP, and otherwise half of its first segment.
    Midway,
    /// This number of bytes.
    Bytes(u32),
}

/// The receiver of a reply.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Caller {
    /// Any other node.
    AnyNode,
    /// This node.
    Node(Target),
    /// A client or a test of a target file.
    Clients,
}

/// The fault that happens instead of a reply.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ReplyLoss {
    /// The caller's connection is reset.
    Reset,
    /// The link to the caller is cut until that closes the connection, but at most for this time.
    Cut(Duration),
    /// The server crashes.
    Crash,
    /// The link to the caller holds its messages back, for as long as a cut would last.
    Hold(Duration),
    /// Like `Hold`, for a fault model with delays.
    Delay(Duration),
    /// Like `Cut`, for a fault model with the loss of messages.
    Lose(Duration),
    /// The server is paused, for as long as a cut would last. The reply arrives afterwards.
    Pause(Duration),
    /// The caller's connection is closed in order.
    Close,
    /// Like `Cut`, but the other connections of the link still work.
    Stall(Duration),
    /// The reply arrives in small pieces.
    Trickle {
        /// The size of each piece.
        bytes: u32,
        /// The time between two pieces.
        every: Duration,
    },
    /// The caller gets an error. The step counts the requests that can get it, as they arrive.
    Error(ServerError),
    /// Like `Error`, and the later requests that match get it for this time, too.
    LastingError(ServerError, Duration),
    /// The server's end of the connection vanishes. The caller learns of that only if it sends something.
    Abandon,
}

impl Interception {
    #[must_use]
    pub const fn new(
        nth: u32,
        server: Option<Target>,
        caller: Caller,
        request: Option<String>,
        loss: ReplyLoss,
    ) -> Interception {
        Interception { nth, server, caller, request, loss, part: None }
    }

    /// Whether it changes the bytes of a connection, or their timing within a reply. Only programs support that.
    pub const fn edits_reply(&self) -> bool {
        self.part.is_some() || self.loss.is_edit()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Target> {
        let caller = if let Caller::Node(node) = &self.caller { Some(node) } else { None };
        self.server.iter().chain(caller)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Target> {
        let caller = if let Caller::Node(node) = &mut self.caller { Some(node) } else { None };
        self.server.iter_mut().chain(caller)
    }
}

impl ReplyLoss {
    /// The slow reply of a search. It has a boundary within each delimiter and each character.
    pub const BYTE_BY_BYTE: ReplyLoss =
        ReplyLoss::Trickle { bytes: 1, every: Duration::from_millis(2) };

    pub const fn kind(self) -> FaultKind {
        match self {
            ReplyLoss::Reset
            | ReplyLoss::Close
            | ReplyLoss::Abandon
            | ReplyLoss::Stall(_)
            | ReplyLoss::Trickle { .. }
            | ReplyLoss::Error(_)
            | ReplyLoss::LastingError(..) => FaultKind::Disturbances,
            ReplyLoss::Cut(_) => FaultKind::Partitions,
            ReplyLoss::Crash => FaultKind::Crashes,
            ReplyLoss::Hold(_) => FaultKind::Holds,
            ReplyLoss::Delay(_) => FaultKind::Delays,
            ReplyLoss::Lose(_) => FaultKind::Loss,
            ReplyLoss::Pause(_) => FaultKind::Pauses,
        }
    }

    /// The longest time for which the reply is blocked, if it is.
    pub const fn blocks_for(&mut self) -> Option<&mut Duration> {
        use ReplyLoss::{Cut, Delay, Hold, Lose, Pause, Stall};
        match self {
            Cut(lasts) | Hold(lasts) | Delay(lasts) | Lose(lasts) | Pause(lasts) | Stall(lasts) => {
                Some(lasts)
            }
            _ => None,
        }
    }

    /// Whether a part of the reply can arrive before it.
    pub const fn can_follow_part(self) -> bool {
        !matches!(self, ReplyLoss::Trickle { .. }) && self.error().is_none()
    }

    /// See [`Interception::edits_reply`].
    pub const fn is_edit(self) -> bool {
        matches!(self, ReplyLoss::Close | ReplyLoss::Abandon) || !self.can_follow_part()
    }

    /// The error that the caller gets, if any.
    pub const fn error(self) -> Option<ServerError> {
        match self {
            ReplyLoss::Error(error) | ReplyLoss::LastingError(error, _) => Some(error),
            _ => None,
        }
    }

    /// The disturbances of a fault model that allow it. Empty if it has another kind.
    pub fn words(self) -> Vec<&'static str> {
        match self {
            ReplyLoss::Reset => vec![LINK_RESETS, HostFault::ResetConnections.name(), BAD_REPLIES],
            _ if self.kind() == FaultKind::Disturbances => vec![BAD_REPLIES],
            _ => Vec::new(),
        }
    }

    /// The first of its [words](Self::words) that a fault model has.
    pub fn word_in(self, claim: &Nemesis) -> Option<&'static str> {
        self.words().into_iter().find(|word| names(claim, word))
    }

    /// The losses that a search may generate. One of them blocks the reply for at most the time `cut`, if any fault can.
    ///
    /// Faults of links spare the clients, and tests may rely on that. So clients lose replies only if the fault model
    /// has another fault that leaves them without one.
    pub fn claimed(
        claim: &Nemesis,
        is_for_client: bool,
        cut: Duration,
    ) -> impl Iterator<Item = ReplyLoss> {
        use FaultKind::{Crashes, Pauses, PowerLoss};
        let is_possible = !is_for_client
            || names(claim, HostFault::ResetConnections.name())
            || [Crashes, PowerLoss, Pauses]
                .into_iter()
                .any(|kind| claim.includes(kind) && claim.roles(kind).next().is_none());
        let blocks = [ReplyLoss::Hold, ReplyLoss::Delay, ReplyLoss::Lose, ReplyLoss::Pause];
        let is_unlimited = |kind| claim.includes(kind) && claim.roles(kind).next().is_none();
        let block = blocks.map(|block| block(cut)).into_iter().find(|it| is_unlimited(it.kind()));
        let block = block.filter(|_| !is_for_client && !claim.includes(FaultKind::Partitions));
        let losses = [block.unwrap_or(ReplyLoss::Cut(cut)), ReplyLoss::Reset, ReplyLoss::Crash];
        losses.into_iter().filter(move |loss| {
            claim.includes(loss.kind())
                && (is_possible || *loss == ReplyLoss::Crash)
                && (*loss != ReplyLoss::Reset || loss.word_in(claim).is_some())
        })
    }
}

impl Nemesis {
    /// Whether the fault model has the word [`BAD_REPLIES`].
    #[doc(hidden)]
    pub fn has_bad_replies(&self) -> bool {
        names(self, BAD_REPLIES)
    }
}

fn names(claim: &Nemesis, disturbance: &str) -> bool {
    claim.disturbances().iter().any(|own| own.name == disturbance)
}

/// The fields of a TCP segment on which faults depend.
#[derive(Clone, Copy, Debug)]
pub struct Segment {
    /// The source and the destination.
    pub ends: [SocketAddr; 2],
    /// The number of the reply that it begins on its connection, from 1; otherwise 0.
    pub reply: u32,
    pub size: usize,
    /// If it is the first part of a write that was split at an arbitrary byte, the length of that write.
    pub split_length: Option<usize>,
    /// Whether it is a `FIN` or a `RST`.
    pub closes: bool,
    /// Whether it is a `SYN`.
    pub opens: bool,
}

/// A TCP write that the simulated kernel has split at an arbitrary byte.
#[derive(Clone, Copy, Debug)]
pub struct SplitWrite {
    pub at: schism_history::time::Time,
    /// The sender and the receiver; `None` for a client.
    pub link: [Option<NodeId>; 2],
    pub first_part: usize,
    pub length: usize,
}

/// A kind of reply, as an injection point.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ReplyKind {
    /// A digest of the roles of both ends. For an unknown request, also of the reply's size and number.
    pub digest: u64,
    /// `None` for the clients.
    pub caller: Option<NodeId>,
    /// See [`Interception::request`].
    pub request: Option<String>,
}
