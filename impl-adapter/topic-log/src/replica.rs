//! A replica of a partition, as leader or follower.
//!
//! A follower fetches the records after its log. The leader answers as soon as it has some, or a new
//! high watermark. An answer repeats what the follower asked for, so the follower ignores answers that
//! its log has overtaken. A follower whose log differs from the leader's truncates it by epochs
//! (KIP-101 and KIP-279).
//!
//! All replicas sync records before others can count on them.

use crate::broker::{Broker, Message, ReplicaStatus};
use crate::journal::{Journal, Record};
use crate::metadata::{PartitionMetadata, insert};
use crate::mutants::Bug;
use crate::replication::Replication;
use crate::spec::{Op, PARTITIONS, Ret};
use schism::{Fact, Io, NodeId, Protocol, RequestId, Time};
use schism_protocols::isr::refines::steps;
use schism_reference::fact::{Config, Entry, NodeSet};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The end of a follower's log. It fetches the records after that.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct FetchPosition {
    /// The length of the follower's log.
    pub end: u64,
    /// The epoch of its last record.
    pub last_epoch: u64,
}

/// A message between two replicas of a partition.
#[derive(Clone, PartialEq, Eq)]
pub enum ReplicaMessage {
    /// A follower fetches.
    Fetch {
        /// The end of its log.
        position: FetchPosition,
        /// The high watermark that it knows.
        high_watermark: u64,
    },
    /// A leader answers a fetch.
    Records {
        /// The position in the fetch.
        position: FetchPosition,
        /// The records that follow: the epoch, request and value of each.
        records: Vec<(u64, RequestId, u64)>,
        /// The leader's high watermark.
        high_watermark: u64,
    },
    /// A leader answers a fetch of a follower whose log differs.
    Diverged {
        /// The position in the fetch.
        position: FetchPosition,
        /// The length to which the follower must truncate its log.
        end: u64,
    },
}

impl fmt::Debug for FetchPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "after {}.e{}", self.end, self.last_epoch)
    }
}

impl fmt::Debug for ReplicaMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplicaMessage::Fetch { position, high_watermark } => {
                write!(f, "fetch {position:?}, committed {high_watermark}")
            }
            ReplicaMessage::Records { position, records, high_watermark } => {
                let count = records.len();
                write!(f, "{count} records {position:?}, committed {high_watermark}")
            }
            ReplicaMessage::Diverged { position, end } => {
                write!(f, "log differs {position:?}, truncate to {end}")
            }
        }
    }
}

/// The replica of one partition on this node.
pub(crate) struct Replica {
    partition: usize,
    me: NodeId,
    replicas: NodeSet,
    journal: Journal,
    pub(crate) metadata: PartitionMetadata,
    /// The offset after the last record that this replica knows to be committed.
    high_watermark: u64,
    leadership: Option<Leadership>,
    /// When a follower last fetched.
    last_fetch: Time,
    /// Whether the process has restarted and the replica may still be in the in-sync set. It leaves the
    /// set, because it may have lost records, unless it is the last one.
    must_leave: bool,
    bug: Option<Bug>,
}

/// The state of a leader.
struct Leadership {
    replication: Replication,
    /// The length of the log at the election. All records of earlier epochs are before it.
    first_offset: u64,
    followers: BTreeMap<NodeId, Follower>,
    /// The replicas that the leader has proposed to add to the in-sync set.
    joining: NodeSet,
    reads: Vec<PendingRead>,
}

/// A leader's view of a follower.
#[derive(Clone, Copy)]
struct Follower {
    /// The fetch that waits for an answer, with the high watermark that the follower knows.
    waiting: Option<(FetchPosition, u64)>,
    last_fetch: Time,
    /// The end of the leader's log at the last fetch.
    leader_end: u64,
    /// When the follower last had the whole log.
    caught_up: Time,
}

struct PendingRead {
    request: RequestId,
    offset: u64,
    /// The request to the metadata group that confirms the leader; `None` once it is confirmed.
    confirmation: Option<RequestId>,
}

/// A follower repeats its fetch after this time without an answer.
const FETCH_INTERVAL: Duration = Duration::from_millis(50);
/// A replica that has not caught up for this time leaves the in-sync set.
pub(crate) const MAX_LAG: Duration = Duration::from_millis(150);

impl Replica {
    /// Starts the replica of a partition from what its disk kept.
    pub(crate) fn open(
        partition: usize,
        replicas: NodeSet,
        bug: Option<Bug>,
        io: &mut Io<Broker>,
    ) -> Replica {
        let journal = Journal::open(&PARTITIONS[partition].to_string(), io);
        let replica = Replica {
            partition,
            me: io.id(),
            replicas,
            journal,
            metadata: PartitionMetadata::initial(replicas),
            high_watermark: 0,
            leadership: None,
            last_fetch: Time::ZERO,
            must_leave: io.incarnation() > 0,
            bug,
        };
        replica.record_fact(io, |_| Fact::Protocol(Protocol::InSync));
        replica.record_fact(io, |replica| Fact::Booted {
            applied: 0,
            log_last: replica.journal.end(),
        });
        replica.report_appended(0, io);
        replica.report_epoch(io);
        replica.report_in_sync(io);
        replica
    }

    pub(crate) fn status(&self) -> ReplicaStatus {
        ReplicaStatus {
            metadata: self.metadata,
            leads: self.leads(),
            records: self.journal.records().iter().map(|record| record.value).collect(),
            committed: self.high_watermark,
        }
    }

    /// Whether this replica leads the newest epoch that it knows.
    pub(crate) const fn leads(&self) -> bool {
        self.leadership.is_some()
    }

    pub(crate) const fn epoch(&self) -> u64 {
        self.journal.epoch()
    }

    /// Number of replicas that a commit needs: a majority.
    fn min_in_sync(&self) -> u32 {
        self.replicas.len() / 2 + 1
    }

    fn can_commit(&self) -> bool {
        self.metadata.in_sync.len() >= self.min_in_sync()
    }

    fn end(&self) -> u64 {
        self.journal.end()
    }

    fn position(&self) -> FetchPosition {
        FetchPosition { end: self.end(), last_epoch: self.journal.epoch_before(self.end()) }
    }

    /// Whether this replica is the only one that is known to have every committed record.
    fn is_last(&self) -> bool {
        self.metadata.in_sync.0 | self.metadata.eligible.0 == insert(NodeSet(0), self.me).0
    }

    /// Follows new metadata. It must be newer than the start of the process.
    pub(crate) fn learn(&mut self, metadata: PartitionMetadata, io: &mut Io<Broker>) {
        if metadata == self.metadata && metadata.epoch <= self.epoch() {
            return;
        }
        self.metadata = metadata;
        let leader = metadata.leader.map_or(0, |leader| u64::from(leader.0));
        let sets = leader << 32 | metadata.in_sync.0 << 16 | metadata.eligible.0;
        self.record_step(steps::DECISION, [metadata.version, metadata.epoch, sets], io);
        self.report_in_sync(io);
        let can_commit = self.can_commit();
        if !metadata.is_complete(self.me) {
            self.must_leave = false;
        }
        if metadata.epoch > self.epoch() {
            self.resign(io);
            self.journal.set_epoch(metadata.epoch, io);
            self.report_epoch(io);
            if metadata.leader == Some(self.me) && (!self.must_leave || self.is_last()) {
                self.must_leave = false;
                self.lead(io);
            } else {
                if self.bug == Some(Bug::TruncatedToWatermark) {
                    self.truncate(self.high_watermark, io);
                }
                self.fetch(io);
            }
        } else if metadata.leader != Some(self.me) {
            self.resign(io);
        } else if let Some(leadership) = &mut self.leadership {
            leadership.joining = NodeSet(0);
            leadership.replication.set_members(metadata.in_sync, can_commit);
        }
    }

    fn lead(&mut self, io: &mut Io<Broker>) {
        let (epoch, end, now) = (self.epoch(), self.end(), io.now());
        let partition = PARTITIONS[self.partition];
        let mut replication = Replication::new(partition, self.me, epoch, end, self.min_in_sync());
        replication.set_members(self.metadata.in_sync, self.can_commit());
        let follower = Follower { waiting: None, last_fetch: now, leader_end: end, caught_up: now };
        let others = self.replicas.iter().filter(|node| *node != self.me);
        self.leadership = Some(Leadership {
            replication,
            first_offset: end,
            followers: others.map(|node| (node, follower)).collect(),
            joining: NodeSet(0),
            reads: Vec::new(),
        });
        self.record_fact(io, |_| Fact::Elected { term: epoch });
    }

    /// Stops leading.
    fn resign(&mut self, io: &mut Io<Broker>) {
        let Some(leadership) = self.leadership.take() else { return };
        for read in leadership.reads {
            io.refused(read.request);
        }
        for request in leadership.replication.into_unanswered() {
            io.unknown(request);
        }
    }

    /// The change of the metadata that this replica wants, if there is one.
    pub(crate) fn wanted_metadata(&mut self, io: &mut Io<Broker>) -> Option<PartitionMetadata> {
        let now = io.now();
        let (metadata, min, can_commit) = (self.metadata, self.min_in_sync(), self.can_commit());
        if self.must_leave && metadata.is_complete(self.me) {
            let last = self.is_last();
            return Some(if last {
                metadata.elect(self.me)
            } else {
                metadata.after_restart(self.me)
            });
        }
        let (me, end) = (self.me, self.end());
        let end_of = |leadership: &Leadership, node| {
            if node == me { Some(end) } else { leadership.replication.end_of(node) }
        };
        let leadership = self.leadership.as_mut()?;
        if let Some(node) = leadership.joining.iter().next() {
            return Some(metadata.with(node, min));
        }
        let is_late = |follower: &Follower| now.since(follower.caught_up) > MAX_LAG;
        let is_member = |node: &NodeId| metadata.in_sync.contains(*node);
        let mut late = leadership.followers.iter().filter(|(_, follower)| is_late(follower));
        if let Some((node, _)) = late.find(|(node, _)| is_member(node)) {
            return Some(metadata.without(*node, min));
        }
        // A replica joins if it has every record that may be committed without it.
        let committed = metadata.in_sync.iter().map(|node| end_of(leadership, node)).min()?;
        let needed = committed.max(Some(leadership.first_offset));
        let joins = |(node, follower): &(&NodeId, &Follower)| {
            !is_member(node) && !is_late(follower) && end_of(leadership, **node) >= needed
        };
        let joining = *leadership.followers.iter().find(joins)?.0;
        // The leader must not commit without it from now on, since the proposal may succeed at any
        // time.
        leadership.joining = insert(leadership.joining, joining);
        leadership.replication.set_members(insert(metadata.in_sync, joining), can_commit);
        self.record_step(steps::JOINS, [joining.into(), 0, 0], io);
        Some(metadata.with(joining, min))
    }

    /// Repeats the fetch of a follower that got no answer.
    pub(crate) fn tick(&mut self, io: &mut Io<Broker>) {
        if !self.leads() && io.now().since(self.last_fetch) >= FETCH_INTERVAL {
            self.fetch(io);
        }
    }

    fn fetch(&mut self, io: &mut Io<Broker>) {
        self.last_fetch = io.now();
        if let Some(leader) = self.metadata.leader.filter(|leader| *leader != self.me) {
            let (position, high_watermark) = (self.position(), self.high_watermark);
            self.send(leader, ReplicaMessage::Fetch { position, high_watermark }, io);
        }
    }

    fn send(&self, to: NodeId, body: ReplicaMessage, io: &mut Io<Broker>) {
        let (partition, epoch) = (self.partition, self.epoch());
        io.send(to, Message::Replica { partition, epoch, body });
    }

    /// Handles a message from a replica that is in the same epoch.
    pub(crate) fn handle(&mut self, from: NodeId, message: ReplicaMessage, io: &mut Io<Broker>) {
        match message {
            ReplicaMessage::Fetch { position, high_watermark } => {
                self.handle_fetch(from, position, high_watermark, io);
            }
            ReplicaMessage::Records { position, records, high_watermark }
                if !self.leads() && position == self.position() =>
            {
                let first = self.end();
                self.record_step(steps::REPLICATED, [first, records.len() as u64, 0], io);
                let record = |(epoch, request, value)| Record { epoch, request, value };
                let records: Vec<Record> = records.into_iter().map(record).collect();
                self.append(&records, io);
                self.report_appended(first, io);
                self.commit(high_watermark.min(self.end()), io);
                self.fetch(io);
            }
            ReplicaMessage::Diverged { position, end }
                if !self.leads() && position == self.position() =>
            {
                self.truncate(end, io);
                self.fetch(io);
            }
            _ => {}
        }
    }

    fn handle_fetch(
        &mut self,
        from: NodeId,
        position: FetchPosition,
        high_watermark: u64,
        io: &mut Io<Broker>,
    ) {
        let (end, now) = (self.end(), io.now());
        if self.leads() {
            let values = [from.into(), position.end, position.last_epoch];
            self.record_step(steps::FETCHED, values, io);
        }
        let Some(leadership) = &mut self.leadership else { return };
        let Some(follower) = leadership.followers.get_mut(&from) else { return };
        let FetchPosition { end: fetched, last_epoch } = position;
        if fetched > end || self.journal.epoch_before(fetched) != last_epoch {
            let end = self.common_end(position);
            return self.send(from, ReplicaMessage::Diverged { position, end }, io);
        }
        if fetched >= end {
            follower.caught_up = now;
        } else if fetched >= follower.leader_end {
            follower.caught_up = follower.caught_up.max(follower.last_fetch);
        }
        (follower.last_fetch, follower.leader_end) = (now, end);
        follower.waiting = Some((position, high_watermark));
        leadership.replication.replica_reached(from, fetched);
    }

    /// The length to which a follower's log may equal this one. It is shorter than the follower's log,
    /// or the follower would repeat the same fetch for ever.
    fn common_end(&self, position: FetchPosition) -> u64 {
        let records = self.journal.records();
        let shared = records.len().min(position.end as usize);
        let not_newer =
            records[..shared].iter().filter(|record| record.epoch <= position.last_epoch);
        (not_newer.count() as u64).min(position.end - 1)
    }

    /// Appends records and makes them durable.
    fn append(&mut self, records: &[Record], io: &mut Io<Broker>) {
        if records.is_empty() {
            return;
        }
        self.journal.append(records, io);
        if self.bug != Some(Bug::LastReplicaTrusted) {
            self.journal.sync(io);
        }
    }

    fn truncate(&mut self, end: u64, io: &mut Io<Broker>) {
        if end < self.end() {
            self.record_step(steps::TRUNCATED, [end, 0, 0], io);
            self.journal.truncate(end, io);
            self.high_watermark = self.high_watermark.min(end);
            if end == 0 {
                self.record_fact(io, |_| Fact::Booted { applied: 0, log_last: 0 });
                self.report_epoch(io);
            } else {
                // The last record that is left shows where the log ends.
                self.report_appended(end - 1, io);
            }
        }
    }

    /// Handles a request of a client. `confirm` asks the metadata group to confirm the leader.
    pub(crate) fn request(
        &mut self,
        id: RequestId,
        op: Op,
        confirm: impl FnOnce(&mut Io<Broker>) -> RequestId,
        io: &mut Io<Broker>,
    ) {
        let (offset, epoch) = (self.end(), self.epoch());
        match (op, &mut self.leadership) {
            (Op::Produce(_, value), Some(leadership)) if leadership.replication.can_commit() => {
                let values = [offset, id.client.0.into(), id.number.into()];
                self.record_step(steps::PRODUCED, values, io);
                self.append(&[Record { epoch, request: id, value }], io);
                self.report_appended(offset, io);
                if let Some(leadership) = &mut self.leadership {
                    leadership.replication.append(id, offset, self.bug);
                }
            }
            (Op::Fetch(_, offset), Some(leadership)) => {
                let confirmation = Some(confirm(io));
                leadership.reads.push(PendingRead { request: id, offset, confirmation });
            }
            _ => io.refused(id),
        }
    }

    /// Records that this node knew the newest metadata after this request was made.
    pub(crate) fn confirm(&mut self, confirmed: RequestId) {
        let reads = self.leadership.iter_mut().flat_map(|leadership| &mut leadership.reads);
        for read in reads.filter(|read| read.confirmation == Some(confirmed)) {
            read.confirmation = None;
        }
    }

    /// Answers clients and followers after an event.
    pub(crate) fn answer(&mut self, io: &mut Io<Broker>) {
        let Some(leadership) = &mut self.leadership else { return };
        for (request, offset) in leadership.replication.take_answered() {
            match offset {
                Some(offset) => io.ok(request, Ret::Offset(offset)),
                None => io.unknown(request),
            }
        }
        let committed = leadership.replication.high_watermark();
        self.commit(committed, io);
        self.answer_reads(io);
        self.answer_followers(io);
    }

    /// Answers reads once the leader is confirmed and all records of earlier epochs are committed.
    fn answer_reads(&mut self, io: &mut Io<Broker>) {
        let Some(leadership) = &mut self.leadership else { return };
        let committed = &self.journal.records()[..self.high_watermark as usize];
        if self.high_watermark < leadership.first_offset {
            return;
        }
        leadership.reads.retain(|read| {
            if read.confirmation.is_none() {
                let found = committed.get(read.offset as usize..).unwrap_or_default();
                io.ok(
                    read.request,
                    Ret::Records(found.iter().map(|record| record.value).collect()),
                );
            }
            read.confirmation.is_some()
        });
    }

    fn answer_followers(&mut self, io: &mut Io<Broker>) {
        let (end, committed) = (self.end(), self.high_watermark);
        let Some(leadership) = &mut self.leadership else { return };
        let mut answers = Vec::new();
        for (node, follower) in &mut leadership.followers {
            let has_news = |(position, known): &(FetchPosition, u64)| {
                position.end < end || *known < committed.min(position.end)
            };
            if let Some((position, _)) = follower.waiting.take_if(|waiting| has_news(waiting)) {
                answers.push((*node, position));
            }
        }
        for (node, position) in answers {
            let records = self.journal.records()[position.end as usize..].iter();
            let records = records.map(|record| (record.epoch, record.request, record.value));
            let (records, high_watermark) = (records.collect(), committed);
            self.send(node, ReplicaMessage::Records { position, records, high_watermark }, io);
        }
    }

    /// Raises the high watermark.
    fn commit(&mut self, upto: u64, io: &mut Io<Broker>) {
        let before = self.high_watermark;
        if upto <= before {
            return;
        }
        self.high_watermark = upto;
        self.record_fact(io, |_| Fact::Committed { index: upto });
        for index in before..upto {
            self.record_fact(io, |replica| {
                let entry = entry_fact(&replica.journal.records()[index as usize]);
                Fact::Applied { index: index + 1, entry, effective: true }
            });
        }
    }

    /// Reports a step of in-sync replication, for comparisons with its model.
    fn record_step(&self, name: &'static str, values: [u64; 3], io: &mut Io<Broker>) {
        if io.wants_detailed_facts() {
            self.record_fact(io, |_| Fact::Custom { name, values });
        }
    }

    /// Reports the in-sync set as the voters, and the other replicas as learners.
    fn report_in_sync(&self, io: &mut Io<Broker>) {
        let PartitionMetadata { version, in_sync: voters, .. } = self.metadata;
        let learners = NodeSet(self.replicas.0 & !voters.0);
        let config = Config { voters, learners, ..Config::default() };
        if !voters.is_empty() {
            self.record_fact(io, |_| Fact::Configured { index: version, config });
        }
    }

    fn report_epoch(&self, io: &mut Io<Broker>) {
        self.record_fact(io, |replica| Fact::Term { term: replica.epoch(), vote: None });
    }

    /// Reports the records from this offset on.
    fn report_appended(&self, first: u64, io: &mut Io<Broker>) {
        for index in first..self.end() {
            self.record_fact(io, |replica| {
                let entry = entry_fact(&replica.journal.records()[index as usize]);
                Fact::Appended { index: index + 1, entry }
            });
        }
    }

    /// Reports a fact about the first partition. Facts do not say which partition they belong to, so
    /// the other partitions report none.
    fn record_fact(&self, io: &mut Io<Broker>, fact: impl FnOnce(&Replica) -> Fact) {
        if self.partition == 0 {
            io.record_fact(fact(self));
        }
    }
}

/// A record as an entry of a replicated log. The request is left out: acknowledged requests may
/// belong to other partitions, whose records are not reported.
const fn entry_fact(record: &Record) -> Entry {
    Entry { term: record.epoch, digest: record.value, request: None }
}
