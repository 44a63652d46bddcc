//! Viewstamped Replication (Liskov and Cowling, 2012), on the main thread. Views and logs are
//! durable, so there is no recovery protocol.
//!
//! The replicas take turns as the primary; n1 leads view 1. Reads rely on the primary's lease.

use crate::bugs::Bug;
use crate::checkpoint::Checkpoint;
use crate::log::{Entry, Log, RequestId};
use crate::message::{Body, Chunk, LogState, Message};
use crate::net::Network;
use crate::report;
use crate::store::Task;
use crate::transfer::{Download, Progress, Uploads};
use crate::wal::{Job, Record, Recovered, Views};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

/// The interval of heartbeats and of repeated messages.
const TICK: Duration = Duration::from_millis(100);
/// A backup waits this long for its primary. A grant of a lease binds it for the same time.
const VIEW_TIMEOUT: Duration = Duration::from_millis(1000);
const LEASE: Duration = Duration::from_millis(800);
/// Limit on the number of uncommitted entries at the primary.
const PIPELINE: usize = 64;
/// A backup with more unacknowledged entries must ask for further ones.
const WINDOW: u64 = 8;
/// Number of entries before the checkpoint that stay in memory.
const TRAILING: u64 = 4;
/// Limit on the number of reads that wait for the primary's answer.
const PENDING_READS: usize = 1024;

pub enum Event {
    Message(Message),
    Write(Entry),
    /// Asks for the op that must be applied before a read.
    Read(RequestId, Sender<u64>),
    /// The disk has completed this number of jobs since the start.
    Durable {
        jobs: u64,
    },
    CheckpointSaved(Checkpoint),
}

#[derive(Default)]
struct Primary {
    /// The last op of the log that the view began with. Any of these can be committed already.
    inherited: u64,
    /// The durable op of each replica, including the primary.
    acknowledged: BTreeMap<u64, u64>,
    /// The end of each backup's grant, on the lease clock.
    grants: BTreeMap<u64, Duration>,
}

enum Status {
    Primary(Primary),
    Backup,
    /// The replica waits for the log of its view. The view's primary collects the others' logs.
    ViewChange(BTreeMap<u64, LogState>),
}

pub struct Replica {
    id: u64,
    status: Status,
    views: Views,
    /// The replica never leads this view: its previous run can have sent entries and lost them.
    recovered_view: u64,
    log: Log,
    commit: u64,
    checkpoint: Checkpoint,
    /// The replicas that want to leave this view.
    votes: BTreeSet<u64>,
    reads: BTreeMap<RequestId, Sender<u64>>,
    uploads: Uploads,
    download: Download,

    started: Instant,
    now: Instant,
    ticks: u32,
    /// From this time on, the replica votes for a view change.
    view_deadline: Instant,
    /// Before this time, the replica helps to form no other view.
    granted_until: Instant,
    /// Before this time, the replica does not ask for missing entries again.
    next_repair: Instant,

    jobs_submitted: u64,
    jobs_durable: u64,
    /// Messages with their receivers, each waiting for a number of durable jobs.
    outbox: VecDeque<(u64, u64, Message)>,
    network: Network,
    disk: Sender<Job>,
    applier: Sender<Task>,
}

impl Replica {
    pub fn new(
        id: u64,
        recovered: Recovered,
        checkpoint: Checkpoint,
        network: Network,
        disk: Sender<Job>,
        applier: Sender<Task>,
    ) -> Self {
        let (now, Recovered { views, log, .. }) = (Instant::now(), recovered);
        let mut replica = Self {
            id,
            status: Status::ViewChange(BTreeMap::new()),
            views,
            recovered_view: views.view,
            log,
            commit: checkpoint.op,
            checkpoint,
            votes: BTreeSet::new(),
            reads: BTreeMap::new(),
            uploads: Uploads::default(),
            download: Download::default(),
            started: now,
            now,
            ticks: 0,
            view_deadline: now + VIEW_TIMEOUT,
            // The previous run can have granted a lease just before it ended.
            granted_until: now + VIEW_TIMEOUT,
            next_repair: now,
            jobs_submitted: 0,
            jobs_durable: 0,
            outbox: VecDeque::new(),
            network,
            disk,
            applier,
        };
        report(format!(r#""term","term":{},"vote":{}"#, views.view, replica.primary()));
        if views.view > 0 && views.log_view == views.view {
            if replica.primary() != id {
                replica.status = Status::Backup;
            } else if Bug::RESTARTED_PRIMARY_RESUMES.is_on() {
                replica.lead();
            }
        }
        replica
    }

    pub fn run(mut self, inbox: &Receiver<Event>) {
        let mut next_tick = self.now + TICK;
        loop {
            let event = inbox.recv_timeout(next_tick.saturating_duration_since(Instant::now()));
            self.now = Instant::now();
            match event {
                Ok(Event::Message(message)) => self.receive(message),
                Ok(Event::Write(entry)) => self.send(self.primary(), Body::Request(entry)),
                Ok(Event::Read(id, reply)) => self.begin_read(id, reply),
                Ok(Event::Durable { jobs }) => self.on_durable(jobs),
                Ok(Event::CheckpointSaved(checkpoint)) => self.use_checkpoint(checkpoint, TRAILING),
                Err(_) => {}
            }
            if self.now >= next_tick {
                next_tick = self.now + TICK;
                self.tick();
            }
        }
    }

    fn tick(&mut self) {
        self.ticks += 1;
        self.download.expire(self.now);
        match self.status {
            Status::Primary(_) => return self.send_heartbeats(),
            Status::ViewChange(_) if self.outbox.is_empty() => self.send_do_view_change(),
            _ => {}
        }
        if self.now >= self.view_deadline {
            self.replicas().for_each(|to| self.send(to, Body::StartViewChange));
        }
    }

    fn receive(&mut self, Message { from, view, body }: Message) {
        match body {
            Body::Request(entry) => self.on_request(entry),
            Body::GetReadOp(id) => self.on_get_read_op(from, id),
            Body::ReadOp { id, op } => _ = self.reads.remove(&id).map(|reply| reply.send(op)),
            Body::GetChunk { op, index } => self.send_chunk(from, op, index),
            Body::Chunk(chunk) => self.on_chunk(from, chunk),
            body => self.receive_in_view(from, view, body),
        }
    }

    fn receive_in_view(&mut self, from: u64, view: u64, body: Body) {
        let is_from_primary =
            matches!(body, Body::Prepare(_) | Body::Commit { .. } | Body::StartView(_));
        // If a later view has a primary, all leases of this view are over.
        if view > self.views.view && (is_from_primary || self.may_follow_view_change()) {
            self.enter_view(view);
        }
        let is_late_log = view < self.views.view && matches!(body, Body::DoViewChange(_));
        if view != self.views.view && !(is_late_log && Bug::LATE_LOG_COUNTED.is_on()) {
            return;
        }
        if is_from_primary {
            self.view_deadline = self.now + VIEW_TIMEOUT;
            self.votes.clear();
        }
        match (body, &mut self.status) {
            (Body::Prepare(entries), Status::Backup) => self.on_prepare(&entries),
            (Body::Commit { commit, last, stamp }, Status::Backup) => {
                self.on_commit(commit, last, stamp)
            }
            (Body::PrepareOk { op }, Status::Primary(_)) => self.on_prepare_ok(from, op),
            (Body::LeaseGrant { stamp }, Status::Primary(primary)) => {
                let end = primary.grants.entry(from).or_default();
                *end = (Duration::from_micros(stamp) + LEASE).max(*end);
            }
            (Body::GetEntries { op }, Status::Primary(_)) => self.on_get_entries(from, op),
            (Body::StartViewChange, _) => self.on_start_view_change(from),
            (Body::DoViewChange(state), Status::ViewChange(states)) => {
                states.insert(from, state);
                self.try_start_view();
            }
            (Body::DoViewChange(_), Status::Primary(_)) if from != self.id => {
                self.send(from, Body::StartView(self.log_state()));
            }
            (Body::StartView(state), Status::ViewChange(_)) => self.on_start_view(from, &state),
            _ => {}
        }
    }

    // Membership, network and disk.

    fn replicas(&self) -> impl Iterator<Item = u64> {
        1..=self.network.replicas()
    }

    fn others(&self) -> impl Iterator<Item = u64> {
        let id = self.id;
        self.replicas().filter(move |other| *other != id)
    }

    fn quorum(&self) -> usize {
        self.network.replicas() as usize / 2 + 1
    }

    fn primary(&self) -> u64 {
        self.views.view.saturating_sub(1) % self.network.replicas() + 1
    }

    fn send(&self, to: u64, body: Body) {
        self.network.send(to, Message { from: self.id, view: self.views.view, body });
    }

    /// Sends the message once all jobs that were submitted before it are durable.
    fn send_when_durable(&mut self, to: u64, body: Body) {
        if self.jobs_durable == self.jobs_submitted {
            return self.send(to, body);
        }
        let message = Message { from: self.id, view: self.views.view, body };
        self.outbox.push_back((self.jobs_submitted, to, message));
    }

    fn on_durable(&mut self, jobs: u64) {
        self.jobs_durable = jobs;
        let ready = self.outbox.partition_point(|(needed, ..)| *needed <= jobs);
        for (_, to, message) in self.outbox.drain(..ready) {
            // This message is a vote for the view's primary. Its first copy goes to n1.
            if let (1, Body::DoViewChange(_), term @ 1..) = (to, &message.body, message.view) {
                let vote = (term - 1) % self.network.replicas() + 1;
                report(format!(r#""term","term":{term},"vote":{vote}"#));
            }
            self.network.send(to, message);
        }
    }

    fn submit(&mut self, job: Job) {
        self.jobs_submitted += 1;
        let _ = self.disk.send(job);
    }

    fn write_views(&mut self) {
        self.submit(Job::Append(Record { views: self.views, suffix: None }));
    }

    fn write_log(&mut self, suffix: Log) {
        self.log.splice(suffix.clone());
        self.submit(Job::Append(Record { views: self.views, suffix: Some(suffix) }));
    }

    fn acknowledge(&mut self) {
        self.send_when_durable(self.primary(), Body::PrepareOk { op: self.log.last() });
    }

    fn commit_to(&mut self, op: u64) {
        let op = op.min(self.log.last());
        if op > self.commit {
            report(format!(r#""committed","index":{op}"#));
            let entries = self.log.after(self.commit)[..(op - self.commit) as usize].to_vec();
            let _ = self.applier.send(Task::Apply(Log { base: self.commit, entries }));
            self.commit = op;
        }
    }

    // Normal operation: the primary.

    fn on_request(&mut self, entry: Entry) {
        let Status::Primary(primary) = &self.status else { return };
        let uncommitted = self.log.after(self.commit);
        let is_repeated =
            uncommitted.iter().any(|e| (e.session, e.id) == (entry.session, entry.id));
        if is_repeated || uncommitted.len() >= PIPELINE {
            return;
        }
        let suffix = Log { base: self.log.last(), entries: vec![entry] };
        for backup in self.others() {
            if suffix.base
                < primary.acknowledged.get(&backup).unwrap_or(&primary.inherited) + WINDOW
            {
                self.send(backup, Body::Prepare(suffix.clone()));
            }
        }
        self.write_log(suffix);
        self.acknowledge();
    }

    fn on_prepare_ok(&mut self, from: u64, op: u64) {
        let (quorum, op) = (self.quorum(), op.min(self.log.last()));
        let Status::Primary(primary) = &mut self.status else { return };
        let known = primary.acknowledged.entry(from).or_default();
        *known = op.max(*known);
        let mut ops: Vec<u64> = primary.acknowledged.values().copied().collect();
        ops.sort_unstable();
        if let Some(&op) = ops.iter().rev().nth(quorum - 1).filter(|op| **op > self.commit) {
            self.commit_to(op);
            self.send_heartbeats();
        }
    }

    fn send_heartbeats(&self) {
        let (commit, last) = (self.commit, self.log.last());
        let stamp = self.lease_clock().as_micros() as u64;
        self.others().for_each(|to| self.send(to, Body::Commit { commit, last, stamp }));
    }

    fn on_get_entries(&mut self, from: u64, op: u64) {
        if op < self.log.base {
            self.send_chunk(from, 0, 0);
        } else {
            self.send(from, Body::Prepare(self.log.batch(op)));
        }
    }

    // Normal operation: backups. The log of a backup is a prefix of its primary's log.

    fn on_prepare(&mut self, entries: &Log) {
        if entries.base > self.log.last() {
            self.request_repair();
        } else if entries.last() > self.log.last() {
            self.write_log(entries.suffix(self.log.last()));
            self.acknowledge();
        }
    }

    fn on_commit(&mut self, commit: u64, last: u64, stamp: u64) {
        self.granted_until = self.now + VIEW_TIMEOUT;
        self.send(self.primary(), Body::LeaseGrant { stamp });
        self.commit_to(commit);
        if commit < self.log.last() && self.outbox.is_empty() {
            // The previous acknowledgement can be lost.
            self.acknowledge();
        }
        if last > self.log.last() {
            self.request_repair();
        }
    }

    fn request_repair(&mut self) {
        if self.now >= self.next_repair && !self.download.is_active() {
            self.next_repair = self.now + TICK / 2;
            self.send(self.primary(), Body::GetEntries { op: self.log.last() });
        }
    }

    // Reads.

    fn begin_read(&mut self, id: RequestId, reply: Sender<u64>) {
        self.reads.insert(id, reply);
        if self.reads.len() > PENDING_READS {
            self.reads.pop_first();
        }
        self.send(self.primary(), Body::GetReadOp(id));
    }

    fn lease_clock(&self) -> Duration {
        if Bug::LEASE_COUNTS_TICKS.is_on() {
            return self.ticks * TICK;
        }
        self.now - self.started
    }

    fn on_get_read_op(&self, from: u64, id: RequestId) {
        let Status::Primary(primary) = &self.status else { return };
        let grants = primary.grants.values().filter(|end| self.lease_clock() < **end).count();
        if grants + 1 >= self.quorum() {
            let floor = if Bug::NEW_PRIMARY_READS_EARLY.is_on() { 0 } else { primary.inherited };
            self.send(from, Body::ReadOp { id, op: self.commit.max(floor) });
        }
    }

    // View changes.

    /// Whether the replica joins a view change that it has not voted for.
    fn may_follow_view_change(&self) -> bool {
        let is_normal = !matches!(self.status, Status::ViewChange(_));
        self.now >= self.granted_until && !(is_normal && Bug::LATER_VIEW_IGNORED.is_on())
    }

    fn on_start_view_change(&mut self, from: u64) {
        self.votes.insert(from);
        if self.votes.len() >= self.quorum() && self.now >= self.granted_until {
            self.enter_view(self.views.view + 1);
        }
    }

    fn enter_view(&mut self, view: u64) {
        eprintln!("enters view {view}");
        report(r#""follows""#);
        self.views.view = view;
        self.status = Status::ViewChange(BTreeMap::new());
        self.votes.clear();
        self.view_deadline = self.now + VIEW_TIMEOUT;
        self.write_views();
        self.send_do_view_change();
    }

    fn log_state(&self) -> LogState {
        LogState { log_view: self.views.log_view, commit: self.commit, log: self.log.clone() }
    }

    /// All replicas get the message, so that those in earlier views follow.
    fn send_do_view_change(&mut self) {
        for to in self.replicas() {
            self.send_when_durable(to, Body::DoViewChange(self.log_state()));
        }
    }

    fn try_start_view(&mut self) {
        let Status::ViewChange(states) = &self.status else { return };
        let may_lead = self.primary() == self.id && self.views.view > self.recovered_view;
        // The replica's own message shows that its view is durable.
        if !may_lead || !states.contains_key(&self.id) || states.len() < self.quorum() {
            return;
        }
        let rank = |id: &u64| (states[id].log_view, states[id].log.last(), *id == self.id);
        let best = states.keys().copied().max_by_key(rank).unwrap_or(self.id);
        let source = if Bug::NEW_PRIMARY_KEEPS_OWN_LOG.is_on() { self.id } else { best };
        if self.adopt_log(source, &states[&source].clone()) {
            self.others().for_each(|to| self.send(to, Body::StartView(self.log_state())));
            self.lead();
        }
    }

    fn lead(&mut self) {
        eprintln!("leads view {} from op {}", self.views.view, self.log.last());
        report(format!(r#""configured","index":0,"voters":{:?}"#, Vec::from_iter(self.replicas())));
        report(format!(r#""elected","term":{}"#, self.views.view));
        self.status = Status::Primary(Primary { inherited: self.log.last(), ..Primary::default() });
        self.acknowledge();
        self.send_heartbeats();
    }

    fn on_start_view(&mut self, from: u64, state: &LogState) {
        if self.adopt_log(from, state) {
            eprintln!("follows view {} from op {}", self.views.view, self.log.last());
            self.status = Status::Backup;
            self.acknowledge();
        }
    }

    /// Replaces the uncommitted entries by those of `source`. If its log does not reach back far
    /// enough, this asks for its checkpoint and returns `false`.
    fn adopt_log(&mut self, source: u64, state: &LogState) -> bool {
        if state.log.base > self.commit {
            if !self.download.is_active() {
                self.send(source, Body::GetChunk { op: 0, index: 0 });
            }
            return false;
        }
        self.views.log_view = self.views.view;
        if Bug::LOG_VIEW_SAVED_FIRST.is_on() {
            self.write_views();
            self.submit(Job::Sync);
        }
        self.write_log(state.log.suffix(self.commit));
        self.commit_to(state.commit);
        true
    }

    // Checkpoints.

    fn send_chunk(&mut self, to: u64, op: u64, index: u64) {
        let chunk = self.uploads.chunk(to, op, index, &self.checkpoint);
        self.send(to, Body::Chunk(chunk));
    }

    fn on_chunk(&mut self, from: u64, chunk: Chunk) {
        if chunk.op <= self.commit && !Bug::OLD_CHECKPOINT_RESTORED.is_on() {
            return;
        }
        match self.download.receive(from, chunk, self.now) {
            Progress::Ignored => {}
            Progress::Incomplete(request) => self.send(from, request),
            Progress::Complete(checkpoint) => self.install(checkpoint),
        }
    }

    /// Entries after the checkpoint stay, because the replica can have acknowledged them.
    fn install(&mut self, checkpoint: Checkpoint) {
        eprintln!("installs checkpoint {}", checkpoint.op);
        self.commit = self.commit.max(checkpoint.op);
        let _ = self.applier.send(Task::Restore(checkpoint.clone()));
        self.submit(Job::Install(checkpoint.clone()));
        self.use_checkpoint(checkpoint, 0);
    }

    fn use_checkpoint(&mut self, checkpoint: Checkpoint, trailing: u64) {
        if checkpoint.op > self.checkpoint.op {
            eprintln!("compacts to checkpoint {}", checkpoint.op);
            self.log.compact(checkpoint.op.saturating_sub(trailing));
            self.submit(Job::Prune(checkpoint.op));
            self.checkpoint = checkpoint;
        }
    }
}
