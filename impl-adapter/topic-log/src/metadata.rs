//! The controller's decisions about a partition: its leader and its in-sync replicas.
//!
//! The metadata of a partition is one number under a key of a Raft group. It is only changed by
//! compare-and-set, so every change is based on the previous one. The rules are those of Kafka since
//! KIP-966, and of the model [`Isr`](schism_protocols::isr::Isr).

use schism::NodeId;
use schism_reference::fact::NodeSet;

/// The metadata of a partition. The first one is in force before any change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PartitionMetadata {
    /// Number of changes. It makes each state of the metadata unique, so that a late
    /// compare-and-set never succeeds.
    pub version: u64,
    /// Number of elections.
    pub epoch: u64,
    /// The leader of the epoch; `None` if it is lost.
    pub leader: Option<NodeId>,
    /// The replicas that have every committed record.
    pub in_sync: NodeSet,
    /// The replicas that fell out of sync when nothing more could be committed without them. So they
    /// have every committed record, too.
    pub eligible: NodeSet,
}

/// The highest number of a node that can have a replica.
pub(crate) const REPLICA_MAX: u32 = 10;
const COUNTER_BITS: u32 = 20;
const LEADER_BITS: u32 = 4;

impl PartitionMetadata {
    /// The metadata before the first election: all replicas are empty, so all are in sync.
    #[must_use]
    pub const fn initial(replicas: NodeSet) -> PartitionMetadata {
        let eligible = NodeSet(0);
        PartitionMetadata { version: 0, epoch: 0, leader: None, in_sync: replicas, eligible }
    }

    /// Encodes the metadata as a number. Each counter has 20 bits.
    pub(crate) fn encode(self) -> u64 {
        let leader = self.leader.map_or(0, |leader| u64::from(leader.0));
        let fields = [
            (self.epoch, COUNTER_BITS),
            (leader, LEADER_BITS),
            (self.in_sync.0, REPLICA_MAX),
            (self.eligible.0, REPLICA_MAX),
        ];
        let append = |number, (field, bits): (u64, u32)| {
            assert!(field >> bits == 0, "{self:?} does not fit into a number");
            number << bits | field
        };
        fields.into_iter().fold(self.version, append)
    }

    pub(crate) fn decode(mut number: u64) -> PartitionMetadata {
        let mut take = |bits: u32| {
            let field = number & ((1 << bits) - 1);
            number >>= bits;
            field
        };
        let eligible = NodeSet(take(REPLICA_MAX));
        let in_sync = NodeSet(take(REPLICA_MAX));
        let leader = match take(LEADER_BITS) {
            0 => None,
            id => Some(NodeId(id as u32)),
        };
        let epoch = take(COUNTER_BITS);
        PartitionMetadata { version: number, epoch, leader, in_sync, eligible }
    }

    /// The replicas that may become leader: those in sync or, if there are none, the eligible ones.
    #[must_use]
    pub const fn candidates(self) -> NodeSet {
        if self.in_sync.is_empty() { self.eligible } else { self.in_sync }
    }

    /// Whether a replica is known to have every committed record.
    #[must_use]
    pub const fn is_complete(self, node: NodeId) -> bool {
        NodeSet(self.in_sync.0 | self.eligible.0).contains(node)
    }

    /// The next metadata after a replica fell out of sync. `min` is the number of in-sync replicas
    /// that a commit needs.
    pub(crate) fn without(self, node: NodeId, min: u32) -> PartitionMetadata {
        let in_sync = remove(self.in_sync, node);
        let stays_complete = in_sync.len() < min && self.in_sync.contains(node);
        let eligible = if stays_complete { insert(self.eligible, node) } else { self.eligible };
        PartitionMetadata { version: self.version + 1, in_sync, eligible, ..self }
    }

    /// The next metadata after a replica caught up with the leader.
    pub(crate) fn with(self, node: NodeId, min: u32) -> PartitionMetadata {
        let in_sync = insert(self.in_sync, node);
        // From now on, records can be committed without the eligible replicas.
        let eligible = if in_sync.len() >= min { NodeSet(0) } else { self.eligible };
        PartitionMetadata { version: self.version + 1, in_sync, eligible, ..self }
    }

    /// The next metadata after a replica restarted and may have lost records.
    pub(crate) fn after_restart(self, node: NodeId) -> PartitionMetadata {
        PartitionMetadata {
            version: self.version + 1,
            leader: self.leader.filter(|leader| *leader != node),
            in_sync: remove(self.in_sync, node),
            eligible: remove(self.eligible, node),
            ..self
        }
    }

    /// The next metadata after the controller lost contact with the leader.
    pub(crate) fn without_leader(self, min: u32) -> PartitionMetadata {
        let Some(leader) = self.leader else { return self };
        PartitionMetadata { leader: None, ..self.without(leader, min) }
    }

    /// The next metadata after an election.
    pub(crate) fn elect(self, node: NodeId) -> PartitionMetadata {
        let (mut in_sync, mut eligible) = (self.in_sync, self.eligible);
        if !in_sync.contains(node) {
            in_sync = insert(NodeSet(0), node);
            eligible = remove(eligible, node);
        }
        let (version, epoch) = (self.version + 1, self.epoch + 1);
        PartitionMetadata { version, epoch, leader: Some(node), in_sync, eligible }
    }
}

/// The set with one node more.
pub(crate) fn insert(nodes: NodeSet, node: NodeId) -> NodeSet {
    NodeSet(nodes.0 | 1 << node.index())
}

fn remove(nodes: NodeSet, node: NodeId) -> NodeSet {
    NodeSet(nodes.0 & !(1 << node.index()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(nodes: &[u32]) -> NodeSet {
        nodes.iter().copied().map(NodeId).collect()
    }

    fn sets(metadata: PartitionMetadata) -> (NodeSet, NodeSet) {
        (metadata.in_sync, metadata.eligible)
    }

    #[test]
    fn metadata_is_decoded_as_it_was_encoded() {
        let first = PartitionMetadata::initial(set(&[1, 2, 3]));
        let elected = first.elect(NodeId(2)).without(NodeId(3), 2).without(NodeId(1), 2);
        assert_eq!((elected.version, elected.epoch), (3, 1));
        for metadata in [first, elected, elected.without_leader(2)] {
            assert_eq!(PartitionMetadata::decode(metadata.encode()), metadata);
        }
    }

    #[test]
    fn a_replica_stays_eligible_if_nothing_can_be_committed_without_it() {
        let all = PartitionMetadata::initial(set(&[1, 2, 3])).elect(NodeId(1));
        let two = all.without(NodeId(3), 2);
        assert_eq!(sets(two), (set(&[1, 2]), set(&[])));
        let one = two.without(NodeId(2), 2);
        assert_eq!(sets(one), (set(&[1]), set(&[2])));
        assert_eq!(one.candidates(), set(&[1]));
        let none = one.without_leader(2);
        assert_eq!((none.leader, none.candidates()), (None, set(&[1, 2])));
        assert_eq!(sets(none.elect(NodeId(2))), (set(&[2]), set(&[1])));
        assert_eq!(sets(one.with(NodeId(3), 2)), (set(&[1, 3]), set(&[])));
    }

    #[test]
    fn a_restarted_replica_is_no_longer_trusted() {
        let all = PartitionMetadata::initial(set(&[1, 2])).elect(NodeId(1));
        let left = all.after_restart(NodeId(1));
        assert_eq!((left.leader, sets(left)), (None, (set(&[2]), set(&[]))));
        assert!(!left.is_complete(NodeId(1)) && left.is_complete(NodeId(2)));
    }
}
