//! The metadata of all partitions, in a Raft group of all nodes.
//!
//! Each node contains a server of the replicated map of `schism-raft`. The metadata of a partition is
//! the value of a key, and changes by compare-and-set.

use crate::broker::{Broker, Message, Timer};
use crate::metadata::PartitionMetadata;
use schism::history::Outcome;
use schism::spec::map::{Cas, Get, Ret};
use schism::{ClientId, Event, Io, Node, NodeId, RequestId};
use schism_raft::raft_rs::{Server, boot};
use schism_reference::fact::NodeSet;

/// A node's part of the Raft group.
pub(crate) struct Quorum {
    server: Server,
    /// The metadata of a partition that has never changed.
    initial: PartitionMetadata,
    requests: u32,
    /// The confirmed requests; see [`Quorum::confirm`].
    confirmed: Vec<RequestId>,
}

/// Number of requests that a node can send in one life.
const REQUEST_BITS: u32 = 20;

impl Quorum {
    pub(crate) fn open(replicas: NodeSet, io: &mut Io<Broker>) -> Quorum {
        let start = boot(schism_raft::Config::default());
        let (server, _) = io.run_component(Message::Quorum, Timer::Quorum, |io| start(io));
        let initial = PartitionMetadata::initial(replicas);
        Quorum { server, initial, requests: 0, confirmed: Vec::new() }
    }

    /// Handles an event of the Raft group.
    pub(crate) fn handle(&mut self, event: Event<Server>, io: &mut Io<Broker>) {
        let act = |io: &mut Io<Server>| self.server.step(event, io);
        let ((), answers) = io.run_component(Message::Quorum, Timer::Quorum, act);
        // Changes need no answer: the next metadata shows which one was made.
        let reads = answers
            .into_iter()
            .filter(|(_, outcome)| matches!(outcome, Outcome::Ok(Ret::Value(_))));
        self.confirmed.extend(reads.map(|(request, _)| request));
    }

    /// The newest metadata of a partition that this node knows.
    pub(crate) fn metadata(&self, partition: usize) -> PartitionMetadata {
        let value = self.server.applied_value(partition as u64);
        value.map_or(self.initial, PartitionMetadata::decode)
    }

    /// Proposes to replace the metadata that this node knows. It is replaced only if it is still the
    /// newest.
    pub(crate) fn propose(
        &mut self,
        partition: usize,
        new: PartitionMetadata,
        io: &mut Io<Broker>,
    ) {
        let expected = self.server.applied_value(partition as u64);
        let id = self.next_request(partition as u32 + 1, io);
        let op = Cas(partition as u64, expected, new.encode());
        self.handle(Event::Request { id, op }, io);
    }

    /// Asks the group to confirm that this node knows all metadata up to now.
    /// [`Quorum::take_confirmed`] returns the request once it does.
    pub(crate) fn confirm(&mut self, io: &mut Io<Broker>) -> RequestId {
        let id = self.next_request(0, io);
        self.handle(Event::Request { id, op: Get(0) }, io);
        id
    }

    /// The requests that were confirmed since the last call.
    pub(crate) fn take_confirmed(&mut self) -> Vec<RequestId> {
        std::mem::take(&mut self.confirmed)
    }

    /// The leader of the group, which is the controller. `None` if this node has no contact with a
    /// majority.
    pub(crate) fn controller(&self) -> Option<NodeId> {
        self.server.view().leader
    }

    /// The request's numbers only grow, since the group executes no old request. Each partition has
    /// numbers of its own, so that no request makes one for another partition old.
    fn next_request(&mut self, purpose: u32, io: &Io<Broker>) -> RequestId {
        self.requests += 1;
        let number = io.incarnation() << REQUEST_BITS | self.requests;
        RequestId { client: ClientId(io.id().0 << 8 | purpose), number }
    }
}
