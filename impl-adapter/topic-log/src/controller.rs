//! The controller: the leader of the metadata group. It gets a heartbeat from each broker, and elects
//! another leader for a partition whose leader is silent.

use crate::metadata::PartitionMetadata;
use crate::mutants::Bug;
use schism::{NodeId, Time};
use schism_reference::fact::NodeSet;
use std::collections::BTreeMap;
use std::time::Duration;

/// The heartbeats that a node got from other brokers while it is the controller.
#[derive(Default)]
pub(crate) struct Controller {
    since: Option<Time>,
    heartbeats: BTreeMap<NodeId, Time>,
}

/// A broker counts as lost after this time without a heartbeat.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_millis(150);

impl Controller {
    /// Records whether this node is the controller now.
    pub(crate) fn set_active(&mut self, is_active: bool, now: Time) {
        if !is_active {
            *self = Controller::default();
        }
        self.since = self.since.or(is_active.then_some(now));
    }

    pub(crate) fn record_heartbeat(&mut self, from: NodeId, now: Time) {
        self.heartbeats.insert(from, now);
    }

    /// Whether a broker is connected. A new controller first waits for heartbeats.
    fn is_connected(&self, node: NodeId, now: Time) -> bool {
        let last = self.heartbeats.get(&node).copied().max(self.since);
        last.is_some_and(|last| now.since(last) < SESSION_TIMEOUT)
    }

    /// The metadata of a partition after the election of another leader, if it needs one.
    pub(crate) fn elect(
        &self,
        metadata: PartitionMetadata,
        replicas: NodeSet,
        bug: Option<Bug>,
        now: Time,
    ) -> Option<PartitionMetadata> {
        self.since?;
        if metadata.leader.is_some_and(|leader| self.is_connected(leader, now)) {
            return None;
        }
        let min = replicas.len() / 2 + 1;
        let leaderless = metadata.without_leader(min);
        let candidates = match bug {
            Some(Bug::UncleanElection) => replicas,
            _ => leaderless.candidates(),
        };
        let elected = candidates.iter().find(|node| self.is_connected(*node, now))?;
        Some(leaderless.elect(elected))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_leader_is_replaced_by_an_in_sync_replica() {
        let replicas: NodeSet = [1, 2, 3].map(NodeId).into_iter().collect();
        let mut controller = Controller::default();
        let metadata = PartitionMetadata::initial(replicas).elect(NodeId(1));
        let metadata = metadata.without(NodeId(2), 2);
        let elect = |controller: &Controller, bug, at| {
            controller.elect(metadata, replicas, bug, Time::millis(at)).map(|new| new.leader)
        };
        assert_eq!(elect(&controller, None, 900), None, "it is not the controller");
        controller.set_active(true, Time::millis(100));
        assert_eq!(elect(&controller, None, 200), None, "the heartbeat may come");
        for node in [2, 3] {
            controller.record_heartbeat(NodeId(node), Time::millis(240));
        }
        assert_eq!(elect(&controller, None, 260), Some(Some(NodeId(3))));
        assert_eq!(elect(&controller, Some(Bug::UncleanElection), 260), Some(Some(NodeId(2))));
        assert_eq!(elect(&controller, None, 900), None, "nobody is connected");
    }
}
