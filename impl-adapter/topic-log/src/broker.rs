//! A broker: a node with a replica of each partition, and a part of the metadata group.

use crate::controller::Controller;
use crate::metadata::{PartitionMetadata, REPLICA_MAX};
use crate::mutants::Bug;
use crate::quorum::Quorum;
use crate::replica::{Replica, ReplicaMessage};
use crate::spec::{Op, PARTITIONS, TopicLog};
use schism::{Event, Io, Node, NodeId, RequestId, Role, Time};
use schism_core::expectation::ClusterView;
use schism_reference::fact::NodeSet;
use std::fmt;
use std::time::Duration;

/// A node of a cluster that stores topic logs.
pub struct Broker {
    me: NodeId,
    /// The nodes that have a replica of each partition.
    replicas: NodeSet,
    quorum: Quorum,
    controller: Controller,
    /// One for each of [`PARTITIONS`]; empty on nodes without replicas.
    partitions: Vec<Replica>,
    /// For each partition, the version of the metadata that this node last proposed to replace, and
    /// when.
    proposals: [(Option<u64>, Time); PARTITIONS.len()],
    /// When the node last asked to confirm that it knows all metadata from before its start; `None`
    /// once it does.
    starting: Option<Time>,
    /// The values of [`IN_SYNC_GAUGES`] that this node last reported; 0 at first.
    gauges: [u64; PARTITIONS.len()],
    bug: Option<Bug>,
}

/// For each partition, the name of the gauge with the number of in-sync replicas. It is 0 on a node
/// that no longer leads the partition, and missing on one that never did.
pub const IN_SYNC_GAUGES: [&str; PARTITIONS.len()] = ["in-sync", "in-sync-t1/1", "in-sync-t2/0"];

/// A message between brokers.
#[derive(Clone)]
pub enum Message {
    /// A message of the metadata group.
    Quorum(schism_raft::Message),
    /// A broker shows the controller that it is connected.
    Heartbeat,
    /// A message between two replicas.
    Replica {
        /// The partition, as an index of [`PARTITIONS`].
        partition: usize,
        /// The sender's epoch.
        epoch: u64,
        /// The content.
        body: ReplicaMessage,
    },
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Quorum(message) => write!(f, "metadata: {message:?}"),
            Message::Heartbeat => f.write_str("heartbeat"),
            Message::Replica { partition, epoch, body } => {
                write!(f, "{} e{epoch} {body:?}", PARTITIONS[*partition])
            }
        }
    }
}

/// The timers of a broker.
#[derive(Clone, Copy, Debug)]
pub enum Timer {
    /// A timer of the metadata group.
    Quorum(schism_raft::Timer),
    /// Heartbeats and repeated messages are due.
    Tick,
}

/// The state of a broker that properties can inspect: that of its replica of each of [`PARTITIONS`].
/// Empty on nodes without replicas.
#[derive(Clone, PartialEq, Eq)]
pub struct Status(pub Vec<ReplicaStatus>);

/// The state of a replica.
#[derive(Clone, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The newest metadata of the partition that the replica follows.
    pub metadata: PartitionMetadata,
    /// Whether it leads the partition.
    pub leads: bool,
    /// The records in its log.
    pub records: Vec<u64>,
    /// Number of records that it knows to be committed.
    pub committed: u64,
}

impl fmt::Debug for Status {
    /// Formats like `Status { t1/0: leads; records 1 2; 1 committed, t1/1: no records }`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Status");
        for (partition, replica) in PARTITIONS.iter().zip(&self.0) {
            fields.field(&partition.to_string(), replica);
        }
        fields.finish()
    }
}

/// Number of records that the text of a status shows.
const RECORDS_MAX: usize = 5;

impl fmt::Debug for ReplicaStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.leads {
            f.write_str("leads; ")?;
        }
        if self.records.is_empty() {
            return f.write_str("no records");
        }
        let omitted = self.records.len().saturating_sub(RECORDS_MAX);
        f.write_str(if omitted > 0 { "records …" } else { "records" })?;
        for record in &self.records[omitted..] {
            write!(f, " {record}")?;
        }
        write!(f, "; {} committed", self.committed)
    }
}

const TICK: Duration = Duration::from_millis(20);
/// A proposal without a visible effect is repeated after this time.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The number of replicas of each partition, if the cluster has enough nodes.
const REPLICATION_FACTOR: u32 = 3;

/// Starts a broker, from what its disk kept.
pub fn boot(io: &mut Io<Broker>) -> Broker {
    Broker::open(None, io)
}

impl Broker {
    pub(crate) fn open(bug: Option<Bug>, io: &mut Io<Broker>) -> Broker {
        let nodes = io.peers().len() as u32 + 1;
        const { assert!(REPLICATION_FACTOR <= REPLICA_MAX) };
        let replicas: NodeSet = (1..=nodes.min(REPLICATION_FACTOR)).map(NodeId).collect();
        let mut quorum = Quorum::open(replicas, io);
        let has_replicas = replicas.contains(io.id());
        let partitions = if has_replicas { 0..PARTITIONS.len() } else { 0..0 };
        let partitions = partitions.map(|at| Replica::open(at, replicas, bug, io)).collect();
        io.every(TICK, Timer::Tick);
        quorum.confirm(io);
        Broker {
            me: io.id(),
            replicas,
            quorum,
            controller: Controller::default(),
            partitions,
            proposals: [(None, Time::ZERO); PARTITIONS.len()],
            starting: Some(io.now()),
            gauges: [0; PARTITIONS.len()],
            bug,
        }
    }

    fn tick(&mut self, io: &mut Io<Broker>) {
        match self.quorum.controller() {
            Some(controller) if controller != self.me => io.send(controller, Message::Heartbeat),
            _ => self.controller.record_heartbeat(self.me, io.now()),
        }
        if let Some(since) = self.starting
            && io.now().since(since) > RETRY_INTERVAL
        {
            self.quorum.confirm(io);
            self.starting = Some(io.now());
        }
        for replica in &mut self.partitions {
            replica.tick(io);
        }
    }

    /// Follows the decisions of the metadata group, and confirms reads.
    fn follow_metadata(&mut self, io: &mut Io<Broker>) {
        let confirmed = self.quorum.take_confirmed();
        // Any attempt counts: on a slow link, each answer comes after the next attempt.
        if !confirmed.is_empty() {
            self.starting = None;
        }
        if self.starting.is_some() {
            return;
        }
        for (at, replica) in self.partitions.iter_mut().enumerate() {
            replica.learn(self.quorum.metadata(at), io);
            for request in &confirmed {
                replica.confirm(*request);
            }
        }
    }

    /// Proposes the changes that the replicas of this node want, and those of the controller.
    fn propose_metadata(&mut self, io: &mut Io<Broker>) {
        if self.starting.is_some() {
            return;
        }
        let now = io.now();
        self.controller.set_active(self.quorum.controller() == Some(self.me), now);
        for at in 0..PARTITIONS.len() {
            let known = self.quorum.metadata(at);
            let (version, since) = self.proposals[at];
            if version == Some(known.version) && now.since(since) < RETRY_INTERVAL {
                continue;
            }
            let wanted =
                self.partitions.get_mut(at).and_then(|replica| replica.wanted_metadata(io));
            let elected = || self.controller.elect(known, self.replicas, self.bug, now);
            if let Some(new) = wanted.or_else(elected) {
                self.proposals[at] = (Some(known.version), now);
                self.quorum.propose(at, new, io);
            }
        }
    }

    fn request(&mut self, id: RequestId, op: Op, io: &mut Io<Broker>) {
        let (Op::Produce(partition, _) | Op::Fetch(partition, _)) = op;
        let at = PARTITIONS.iter().position(|known| *known == partition);
        let replica = at.and_then(|at| self.partitions.get_mut(at));
        match replica {
            // A leader without contact to the metadata group may have been replaced.
            Some(replica) if self.quorum.controller().is_some() => {
                replica.request(id, op, |io| self.quorum.confirm(io), io);
            }
            _ => io.refused(id),
        }
    }

    fn report_gauges(&mut self, io: &mut Io<Broker>) {
        let is_connected = self.quorum.controller().is_some();
        for (at, replica) in self.partitions.iter().enumerate() {
            let leads = is_connected && replica.leads();
            let value = if leads { replica.metadata.in_sync.len().into() } else { 0 };
            if std::mem::replace(&mut self.gauges[at], value) != value {
                io.gauge(IN_SYNC_GAUGES[at], value);
            }
        }
    }

    /// The newest metadata of the first partition, by which schedules name the leader. `None` if this
    /// node has no contact with the metadata group.
    fn first_partition(&self) -> Option<PartitionMetadata> {
        self.quorum.controller().map(|_| self.quorum.metadata(0))
    }
}

impl Node for Broker {
    type Spec = TopicLog;
    type Message = Message;
    type Timer = Timer;
    type View = Status;

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Broker>, io: &mut Io<Broker>) {
        match event {
            Event::Timer(Timer::Tick) => self.tick(io),
            Event::Timer(Timer::Quorum(timer)) => self.quorum.handle(Event::Timer(timer), io),
            Event::Message { from, body: Message::Quorum(body) } => {
                self.quorum.handle(Event::Message { from, body }, io);
            }
            Event::Message { from, body: Message::Heartbeat } => {
                self.controller.record_heartbeat(from, io.now());
            }
            Event::Message { from, body: Message::Replica { partition, epoch, body } } => {
                if let Some(replica) = self.partitions.get_mut(partition)
                    && replica.epoch() == epoch
                {
                    replica.handle(from, body, io);
                }
            }
            Event::Request { id, op } => self.request(id, op, io),
            _ => {}
        }
        self.follow_metadata(io);
        self.propose_metadata(io);
        for replica in &mut self.partitions {
            replica.answer(io);
        }
        self.report_gauges(io);
    }

    fn view(&self) -> Status {
        Status(self.partitions.iter().map(Replica::status).collect())
    }

    /// The role in the first partition.
    fn role(&self) -> Role {
        match (self.partitions.first(), self.first_partition()) {
            (Some(replica), Some(_)) if replica.leads() => Role::leader(replica.epoch()),
            (Some(replica), _) => Role::follower(replica.epoch()),
            (None, _) => Role::NONE,
        }
    }

    fn cluster_view(&self) -> ClusterView {
        let leader = self.first_partition().and_then(|metadata| metadata.leader);
        ClusterView { leader, members: None }
    }
}
