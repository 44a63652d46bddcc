//! Notices when a run first shows an order of messages and disk effects, so that the generator can
//! inject a fault there. It needs nothing from the nodes, and uses their roles and facts if
//! they report any.

use schism_history::id::NodeId;
use schism_history::seed::Seed;
use std::collections::{BTreeMap, BTreeSet};

/// How an event came about: what began its chain of messages, and how long that chain is. In most
/// protocols this tells the kinds of message apart, even if they are only bytes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Debug)]
pub struct Cause {
    origin: Origin,
    messages: u8,
}

/// The event that begins a chain of messages.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Debug)]
pub enum Origin {
    Read,
    Write,
    Timer,
    #[default]
    Other,
}

impl Cause {
    /// Longer chains are not told apart.
    const MESSAGES_MAX: u8 = 6;

    pub const fn new(origin: Origin) -> Cause {
        Cause { origin, messages: 0 }
    }

    /// The cause of a message that is sent in an event with this cause.
    #[inline]
    pub fn next(self) -> Cause {
        Cause { messages: (self.messages + 1).min(Cause::MESSAGES_MAX), ..self }
    }
}

/// An event in which a node wrote to its disk.
#[derive(Clone, Copy)]
pub struct DiskWrite {
    pub node: NodeId,
    /// Whether the event is a new landmark.
    pub is_new: bool,
}

/// Collects the *landmarks* of a run. A landmark is the digest of an event that changed a node, and of
/// the last such event of that node.
#[derive(Default)]
pub struct LandmarkRecorder {
    landmarks: BTreeSet<u64>,
    /// A digest of the kind of message that is being handled; 0 in other events.
    pub message: u64,
    /// Numbers of writes and syncs in the current event.
    pub writes: u64,
    pub syncs: u64,
    pub last_write: Option<DiskWrite>,
    /// The role of each node, and the digest of the last event that changed the node.
    last: BTreeMap<NodeId, (&'static str, u64)>,
}

impl LandmarkRecorder {
    /// Ends an event. `reaction` is a digest of the node's messages, answers and facts.
    pub(crate) fn end_event(&mut self, node: NodeId, role: &'static str, reaction: u64) {
        let (last_role, last) = self.last.entry(node).or_default();
        if self.writes + self.syncs > 0 || *last_role != role {
            let disk = (self.writes.min(2), self.syncs.min(2));
            let event = Seed(reaction).fork_by_hash((self.message, disk));
            let is_new = self.landmarks.insert(event.fork(*last).0);
            if self.writes > 0 {
                self.last_write = Some(DiskWrite { node, is_new });
            }
            (*last_role, *last) = (role, event.0);
        }
        (self.message, self.writes, self.syncs) = (0, 0, 0);
    }
}
